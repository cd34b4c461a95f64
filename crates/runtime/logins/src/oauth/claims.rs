//! Finds the scopes in the claims of a token, in all places where RabbitMQ looks for them, and in its roles.

use std::collections::{BTreeMap, BTreeSet};

use config::logins::OauthConfig;
use gateway::access::GrantPattern;
use serde_json::Value;

use super::scopes::{ScopeSyntax, check_scope};
use super::token::{Claims, shown};
use crate::Steps;

/// Of a token, after the prefix has selected them. RabbitMQ has the same limit.
const SCOPES_MAX: usize = 2048;
/// Where Keycloak's authorization services put scopes.
const PERMISSIONS_PATH: &str = "authorization.permissions.scopes";
const DETAIL_ACTIONS: [&str; 3] = ["configure", "read", "write"];
const DETAIL_TAGS: [&str; 4] = ["administrator", "management", "monitoring", "policymaker"];

pub(super) struct ScopeFinder {
    audience: String,
    prefix: String,
    scope_paths: Vec<String>,
    aliases: BTreeMap<String, Vec<String>>,
    role_paths: Vec<String>,
    roles: BTreeMap<String, Vec<String>>,
    details_type: Option<String>,
}

/// Without their prefix.
#[derive(Default)]
struct FoundScopes(BTreeSet<String>);

impl FoundScopes {
    fn add(&mut self, scope: &str) -> Result<(), String> {
        if !self.0.contains(scope) {
            self.0.insert(scope.to_owned());
        }
        match self.0.len() > SCOPES_MAX {
            true => Err(format!("the token has more than {SCOPES_MAX} scopes")),
            false => Ok(()),
        }
    }
}

impl ScopeFinder {
    pub fn new(config: &OauthConfig, syntax: ScopeSyntax) -> Result<ScopeFinder, String> {
        let lists = |table: &BTreeMap<String, String>| -> BTreeMap<_, Vec<_>> {
            let split = |scopes: &String| scopes.split_whitespace().map(str::to_owned).collect();
            let entries = table.iter();
            entries
                .map(|(name, it)| (name.clone(), split(it)))
                .collect()
        };
        let roles = lists(&config.roles);
        for (role, scopes) in &roles {
            let checked = scopes.iter().try_for_each(|it| check_scope(it, syntax));
            checked.map_err(|reason| format!("role \"{role}\": {reason}"))?;
        }
        let audience = config.audience.clone().unwrap_or_default();
        let scope_paths = ["scope", PERMISSIONS_PATH].map(str::to_owned).into_iter();
        Ok(ScopeFinder {
            prefix: (config.scope_prefix.clone()).unwrap_or_else(|| format!("{audience}.")),
            audience,
            scope_paths: scope_paths.chain(config.scope_claims.clone()).collect(),
            aliases: lists(&config.aliases),
            role_paths: config.role_claims.clone(),
            roles,
            details_type: config.details_type.clone(),
        })
    }

    pub fn find(&self, claims: &Claims, steps: &Steps) -> Result<BTreeSet<String>, String> {
        let mut found = FoundScopes::default();
        let mut written = BTreeSet::new();
        for value in values_at(claims, &self.scope_paths) {
            match value {
                // The scopes of each audience, without its name.
                Value::Object(by_audience) => {
                    let own = by_audience.get(&self.audience).map(words);
                    let own = own.into_iter().flatten();
                    written.extend(own.map(|scope| format!("{}.{scope}", self.audience)));
                }
                _ => written.extend(words(value).into_iter().map(str::to_owned)),
            }
        }
        let aliased = written.iter().filter_map(|it| self.aliases.get(it));
        let scopes = written.iter().chain(aliased.flatten());
        for scope in scopes
            .clone()
            .filter_map(|it| it.strip_prefix(&self.prefix))
        {
            found.add(scope)?;
        }
        let others = scopes.filter(|it| !it.starts_with(&self.prefix));
        let others = others.filter(|it| !self.aliases.contains_key(*it));
        note_ignored(steps, others.map(String::as_str), || {
            format!("scopes that do not begin with {:?}", self.prefix)
        });
        // The name of a role may have blanks.
        let roles = values_at(claims, &self.role_paths).into_iter();
        let roles: BTreeSet<&str> = roles.flat_map(texts).collect();
        for scope in roles.iter().filter_map(|it| self.roles.get(*it)).flatten() {
            found.add(scope)?;
        }
        let others = roles.into_iter().filter(|it| !self.roles.contains_key(*it));
        note_ignored(steps, others, || {
            "roles that are not in logins.oauth.roles".into()
        });
        let details = claims.get("authorization_details");
        for detail in details.and_then(Value::as_array).into_iter().flatten() {
            self.add_detail(detail, &mut found)?;
        }
        Ok(found.0)
    }

    /// One entry of a rich authorization request (RFC 9396).
    fn add_detail(&self, detail: &Value, found: &mut FoundScopes) -> Result<(), String> {
        if self.details_type.is_none() || detail["type"].as_str() != self.details_type.as_deref() {
            return Ok(());
        }
        let actions = BTreeSet::from_iter(texts(&detail["actions"]));
        let locations = texts(&detail["locations"]).into_iter();
        for resource in locations.filter_map(|location| self.resource_at(location)) {
            for action in DETAIL_ACTIONS.iter().filter(|it| actions.contains(*it)) {
                found.add(&format!("{action}:{resource}"))?;
            }
            for tag in DETAIL_TAGS.iter().filter(|it| actions.contains(*it)) {
                found.add(&format!("tag:{tag}"))?;
            }
        }
        Ok(())
    }

    /// Converts `cluster:A/vhost:B/queue:C/routing-key:D` to `B/C/D`. `None` if it is not for this audience.
    fn resource_at(&self, location: &str) -> Option<String> {
        let attribute = |name: &str| {
            let mut parts = location.rsplit('/').map(|part| part.split(':'));
            parts.find_map(|mut part| part.next().filter(|it| *it == name).and(part.next()))
        };
        let clusters = GrantPattern::wildcard(attribute("cluster")?).ok()?;
        if !clusters.is_match(&self.audience) {
            return None;
        }
        let name = match (attribute("queue"), attribute("exchange")) {
            (Some(queue), Some(exchange)) if queue != exchange => return None,
            (queue, exchange) => queue.or(exchange),
        };
        let parts = [attribute("vhost"), name, attribute("routing-key")];
        Some(parts.map(|part| part.unwrap_or("*")).join("/"))
    }
}

fn note_ignored<'a>(
    steps: &Steps,
    names: impl Iterator<Item = &'a str>,
    what: impl FnOnce() -> String,
) {
    if !steps.is_recorded() {
        return;
    }
    let names = Vec::from_iter(names.map(shown));
    if !names.is_empty() {
        steps.note(|| format!("ignored the {}: {}", what(), names.join(", ")));
    }
}

/// A path has names with dots between them, and passes through lists. A claim whose own name has dots, such as a URL,
/// is found, too.
fn values_at<'a>(claims: &'a Claims, paths: &[String]) -> Vec<&'a Value> {
    let mut found = Vec::new();
    for path in paths {
        collect(claims, path, &mut found);
    }
    found
}

/// The parser of JSON has limited the depth.
fn collect<'a>(object: &'a Claims, path: &str, found: &mut Vec<&'a Value>) {
    found.extend(object.get(path));
    for (at, _) in path.match_indices('.') {
        let inner = match object.get(&path[..at]) {
            Some(Value::Array(list)) => list.as_slice(),
            Some(one) => std::slice::from_ref(one),
            None => continue,
        };
        for inner in inner.iter().filter_map(Value::as_object) {
            collect(inner, &path[at + 1..], found);
        }
    }
}

/// The texts of a list, or one text.
fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(list) => list.iter().filter_map(Value::as_str).collect(),
        one => Vec::from_iter(one.as_str()),
    }
}

/// The texts of a list, or the words of one text.
fn words(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => text.split(' ').filter(|it| !it.is_empty()).collect(),
        other => texts(other),
    }
}
