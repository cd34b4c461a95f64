//! `auth_oauth2.*` and `management.oauth_*`.
//!
//! RabbitMQ's resource servers inherit from the keys without a name, and refer to a provider. Ours do neither. So each
//! line is checked alone, and [`ConfTranslator::finish_oauth`] makes one whole table for each resource server.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, as_it_is, clear_text, ignored, is_on, omitted,
};
use crate::foreign::rabbitmq::erlang::oauth::{is_empty_group, key_part};
use crate::keys::{all_keys, value_of};
use crate::logins::BackendKind;
use crate::logins::oauth::{ALGORITHMS, check_provider_url};

const ROOT: &str = "auth_oauth2.";
const SERVERS: &str = "auth_oauth2.resource_servers.";
const PROVIDERS: &str = "auth_oauth2.oauth_providers.";
const CONSOLE: &str = "management.";
const CONSOLE_SERVERS: &str = "management.oauth_resource_servers.";
/// Each gets a copy of what it inherits.
const SERVERS_MAX: usize = 64;

/// Their keys and ours, where the value stays a text.
const SERVER_TEXTS: [(&str, &str); 2] = [
    ("scope_prefix", "scope_prefix"),
    ("resource_server_type", "details_type"),
];
const SERVER_CHOICES: [(&str, &str); 2] = [
    ("verify_aud", "verify_audience"),
    ("require_exp", "require_expiry"),
];
const PROVIDER_CHOICES: [(&str, &str); 2] = [
    ("discovery.verify_issuer", "verify_discovered_issuer"),
    (
        "discovery.verify_https_endpoints",
        "verify_discovered_https",
    ),
];
/// The later of two names wins.
const PROVIDER_URLS: [(&str, &str); 6] = [
    ("issuer", "issuer"),
    ("jwks_url", "jwks_uri"),
    ("jwks_uri", "jwks_uri"),
    ("authorization_endpoint", "authorization_endpoint"),
    ("token_endpoint", "token_endpoint"),
    ("end_session_endpoint", "end_session_endpoint"),
];
const CONSOLE_TEXTS: [(&str, &str); 6] = [
    ("oauth_client_id", "client_id"),
    ("oauth_client_secret", "client_secret"),
    ("oauth_scopes", "scopes"),
    ("oauth_provider_url", "issuer"),
    ("oauth_metadata_url", "metadata_url"),
    ("label", "label"),
];
const CONSOLE_TABLES: [(&str, &str); 2] = [
    (
        "oauth_authorization_endpoint_params",
        "authorization_params",
    ),
    ("oauth_token_endpoint_params", "token_params"),
];

fn ours(pairs: &[(&str, &'static str)], theirs: &str) -> Option<&'static str> {
    let pair = pairs.iter().find(|(known, _)| *known == theirs);
    pair.map(|(_, ours)| *ours)
}

fn taken(key: &str) -> KeyResult {
    Ok(KeyOutcome::Taken(format!("logins.oauth.{key}")))
}

fn provider_prefix(id: &str) -> String {
    format!("{PROVIDERS}{}.", key_part(id))
}

/// `''` is the empty text.
fn unquoted(value: &str) -> &str {
    let inner = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    inner('\'').or_else(|| inner('"')).unwrap_or(value)
}

impl<'a> ConfTranslator<'a> {
    pub(super) fn take_oauth(&mut self, line: &ConfLine) -> KeyResult {
        let parts: Vec<&str> = line.key.split('.').skip(1).collect();
        let value = unquoted(&line.value);
        let outcome = match parts[..] {
            _ if is_empty_group(line) => as_it_is("it is empty"),
            ["resource_server_id"] | ["resource_servers", _, "id"] => taken("audience"),
            ["default_oauth_provider"] | ["resource_servers", _, "oauth_provider_id"] => {
                match self.has_keys(&provider_prefix(value)) {
                    true => Ok(KeyOutcome::Taken("the provider in logins.oauth".into())),
                    false => Err(format!("no key begins with {PROVIDERS}{value}")),
                }
            }
            ["resource_servers", _, ref rest @ ..] => self.server_outcome(rest, line),
            ["oauth_providers", _, ref rest @ ..] => provider_outcome(rest, value),
            _ => match self.server_outcome(&parts, line) {
                Ok(outcome) if outcome == ignored::unknown() => provider_outcome(&parts, value),
                other => other,
            },
        };
        match outcome {
            Ok(outcome) if outcome == ignored::unknown() => Ok(outcome),
            _ if !self.uses_backend(BackendKind::Oauth) => Self::unused_backend(BackendKind::Oauth),
            other => other,
        }
    }

    fn server_outcome(&self, parts: &[&str], line: &ConfLine) -> KeyResult {
        let value = unquoted(&line.value);
        match *parts {
            [name] if let Some(key) = ours(&SERVER_TEXTS, name) => taken(key),
            [name] if let Some(key) = ours(&SERVER_CHOICES, name) => is_on(value).and(taken(key)),
            ["additional_scopes_key"] => taken("scope_claims"),
            ["preferred_username_claims", _] => taken("user_claims"),
            ["scope_pattern_syntax"] if ["wildcard", "regex"].contains(&value) => {
                taken("regex_scopes")
            }
            ["scope_pattern_syntax"] => Err("it must be wildcard or regex".into()),
            ["scope_aliases", _] => taken("aliases"),
            ["scope_aliases", _, half @ ("alias" | "scope")] => {
                let other = if half == "alias" { "scope" } else { "alias" };
                let other = format!("{}{other}", &line.key[..line.key.len() - half.len()]);
                match self.value(&other) {
                    Some(_) => taken("aliases"),
                    None => omitted(&format!("it needs {other}")),
                }
            }
            _ => Ok(ignored::unknown()),
        }
    }

    /// For the keys that begin with `management.oauth_`.
    pub(super) fn take_sign_on(&mut self, line: &ConfLine) -> KeyResult {
        let parts: Vec<&str> = line.key.split('.').skip(1).collect();
        let value = unquoted(&line.value);
        let own = match parts[..] {
            ["oauth_resource_servers", _, ref rest @ ..] => rest,
            ref all => all,
        };
        let outcome = match *own {
            _ if is_empty_group(line) => as_it_is("it is empty"),
            ["oauth_enabled"] if is_on(value)? && !self.uses_backend(BackendKind::Oauth) => {
                return Err("it needs oauth2 in auth_backends".into());
            }
            ["oauth_enabled" | "disabled"] => is_on(value).and(taken("console")),
            ["id"] => taken("console"),
            ["index"] => omitted("the buttons are in the order of the resource servers"),
            ["oauth_disable_basic_auth"] => is_on(value).and(taken("console.passwords")),
            ["oauth_response_type"] if value == "code" => as_it_is("the console asks for a code"),
            ["oauth_response_type"] => Err("it must be code: the console uses PKCE".into()),
            ["oauth_initiated_logon_type"] if value == "sp_initiated" => {
                as_it_is("the console starts the sign-on")
            }
            ["oauth_initiated_logon_type"] => omitted(
                "the console takes no token that another site posts; it starts the sign-on itself \
                 if oauth_client_id is set",
            ),
            [name] if let Some(key) = ours(&CONSOLE_TEXTS, name) => {
                clear_text(value).and(taken(&format!("console.{key}")))
            }
            [name, _, ..] if let Some(key) = ours(&CONSOLE_TABLES, name) => {
                taken(&format!("console.{key}"))
            }
            _ => return Ok(ignored::unknown()),
        };
        match self.is_set_to_on("management.oauth_enabled") {
            true => outcome,
            false => as_it_is("as in RabbitMQ, it applies only with management.oauth_enabled"),
        }
    }

    /// Whether the HTTP APIs stay open although they take no password.
    pub(super) fn takes_only_tokens(&self) -> bool {
        self.is_set_to_on("management.disable_basic_auth") && !self.api_token_steps().is_empty()
    }

    pub(super) fn finish_oauth(&mut self) {
        let first = self.first_line(ROOT);
        let Some(first) = first.filter(|_| self.uses_backend(BackendKind::Oauth)) else {
            return;
        };
        let names = self.names_under(SERVERS);
        if names.len() > SERVERS_MAX {
            let why = format!("Troika takes at most {SERVERS_MAX} resource servers");
            let key = SERVERS.trim_end_matches('.');
            return (self.translation).note(&first.place, key, KeyOutcome::Refused(why));
        }
        let root_id = self.text(&[ROOT], "resource_server_id");
        let root = (root_id.is_some() || names.is_empty()).then(|| self.audience(root_id, &[ROOT]));
        let named = names.iter().map(|name| {
            let own = format!("{SERVERS}{name}.");
            self.audience(self.text(&[&own], "id").or(Some(name)), &[&own, ROOT])
        });
        let mut tables: Vec<Table> = root.into_iter().chain(named).collect();
        for table in tables.iter_mut().filter(|it| lacks_sign_on_page(it)) {
            table.remove("console");
            let why = "the console's sign-on needs auth_oauth2.issuer or management.oauth_provider_url; \
                       tokens are checked without it";
            let line = self
                .first_line("management.oauth_client_id")
                .unwrap_or(first);
            let outcome = KeyOutcome::Omitted(why.into());
            (self.translation).note(&line.place, "management.oauth_client_id", outcome);
        }
        if self.takes_only_tokens() {
            let backends = self.api_token_steps().into();
            (self.translation).set("logins.api_backends", backends, &first.place);
        }
        let mut main = tables.remove(0);
        if !tables.is_empty() {
            main.insert("more".into(), tables.into());
        }
        for key in all_keys() {
            let inner = key.strip_prefix("logins.oauth.");
            if let Some(value) = inner.and_then(|inner| value_of(&main, inner)) {
                self.translation.set(key, value.clone(), &first.place);
            }
        }
    }

    /// `prefixes`: where the keys of a resource server are, and from where it inherits.
    fn audience(&self, id: Option<&str>, prefixes: &[&str]) -> Table {
        let provider = self.text(prefixes, "oauth_provider_id");
        let provider = provider.or(self.text(&[ROOT], "default_oauth_provider"));
        let provider = provider.map_or(ROOT.to_owned(), provider_prefix);
        let mut table = self.provider(&provider);
        put(&mut table, "audience", id);
        for (theirs, ours) in SERVER_TEXTS {
            put(&mut table, ours, self.text(prefixes, theirs));
        }
        for (theirs, ours) in SERVER_CHOICES {
            let choice = self.text(prefixes, theirs).and_then(|it| is_on(it).ok());
            put(&mut table, ours, choice);
        }
        let syntax = self.text(prefixes, "scope_pattern_syntax");
        put(&mut table, "regex_scopes", syntax.map(|it| it == "regex"));
        let paths = self.text(prefixes, "additional_scopes_key");
        let paths = paths.map(|paths| Vec::from_iter(paths.split_whitespace()));
        put(&mut table, "scope_claims", paths);
        let claims = self.list(prefixes, "preferred_username_claims");
        put(&mut table, "user_claims", claims);
        let aliases = self.entries(prefixes, "scope_aliases").map(|entries| {
            let pairs = entries.iter().filter_map(|(name, value)| {
                let Some((index, half)) = name.split_once('.') else {
                    return Some((name.clone(), value.clone()));
                };
                let scopes = entries.get(&format!("{index}.scope"));
                let alias = value.as_str().filter(|_| half == "alias");
                Some((alias?.to_owned(), scopes?.clone()))
            });
            Table::from_iter(pairs)
        });
        put(&mut table, "aliases", aliases);
        put(&mut table, "console", id.and_then(|id| self.console(id)));
        table
    }

    fn provider(&self, prefix: &str) -> Table {
        let (mut table, mut tls, own) = (Table::new(), Table::new(), &[prefix]);
        for (theirs, ours) in PROVIDER_URLS {
            put(&mut table, ours, self.text(own, theirs));
        }
        for (theirs, ours) in PROVIDER_CHOICES {
            let choice = self.text(own, theirs).and_then(|it| is_on(it).ok());
            put(&mut table, ours, choice);
        }
        put(&mut table, "default_key", self.text(own, "default_key"));
        put(&mut table, "keys", self.entries(own, "signing_keys"));
        let algorithms = self.list(own, "algorithms");
        put(&mut table, "algorithms", algorithms);
        let path = self.text(own, "discovery_endpoint_path").map(str::to_owned);
        let params = self.entries(own, "discovery_endpoint_params");
        let path = match params.filter(|it| !it.is_empty()) {
            None => path,
            Some(entries) => {
                let pairs = entries
                    .iter()
                    .filter_map(|(name, it)| Some((name, it.as_str()?)));
                let mut query = form_urlencoded::Serializer::new(String::new());
                let path = path
                    .as_deref()
                    .unwrap_or(".well-known/openid-configuration");
                Some(format!("{path}?{}", query.extend_pairs(pairs).finish()))
            }
        };
        put(&mut table, "discovery_path", path);
        let verify = self.text(own, "https.verify");
        let verify = verify.or(self.text(own, "https.peer_verification"));
        put(&mut tls, "verify", verify.map(|it| it != "verify_none"));
        let depth = self.text(own, "https.depth");
        put(
            &mut tls,
            "chain_depth",
            depth.and_then(|it| it.parse::<u8>().ok()),
        );
        put(&mut tls, "ca", self.text(own, "https.cacertfile"));
        put(&mut table, "tls", (!tls.is_empty()).then_some(tls));
        table
    }

    /// `None` if the console has no sign-on for this resource server.
    fn console(&self, id: &str) -> Option<Table> {
        let names = self.names_under(CONSOLE_SERVERS).into_iter();
        let mut prefixes = names.map(|name| (format!("{CONSOLE_SERVERS}{name}."), name));
        let own = prefixes.find(|(own, name)| self.text(&[own], "id").unwrap_or(name) == id);
        let own = own.map_or(CONSOLE.to_owned(), |(own, _)| own);
        let prefixes = &[&*own, CONSOLE];
        let is_off = !self.is_set_to_on("management.oauth_enabled")
            || self.is_set_to_on(&format!("{own}disabled"));
        (self.text(prefixes, "oauth_client_id")).filter(|_| !is_off)?;
        let mut table = Table::new();
        for (theirs, ours) in CONSOLE_TEXTS {
            put(&mut table, ours, self.text(prefixes, theirs));
        }
        for (theirs, ours) in CONSOLE_TABLES {
            put(&mut table, ours, self.entries(prefixes, theirs));
        }
        let hides_form = self.text(&[CONSOLE], "oauth_disable_basic_auth").map(is_on);
        put(&mut table, "passwords", Some(hides_form == Some(Ok(false))));
        Some(table)
    }

    fn names_under(&self, prefix: &str) -> BTreeSet<&'a str> {
        let rests = self.lines_under(prefix).map(|it| &it.key[prefix.len()..]);
        rests.filter_map(|rest| rest.split('.').next()).collect()
    }

    /// From the first of the prefixes that has it.
    fn text(&self, prefixes: &[&str], name: &str) -> Option<&'a str> {
        let mut keys = prefixes.iter().map(|prefix| format!("{prefix}{name}"));
        keys.find_map(|key| self.value(&key)).map(unquoted)
    }

    fn entries(&self, prefixes: &[&str], name: &str) -> Option<Table> {
        let mut groups = prefixes.iter().map(|prefix| format!("{prefix}{name}."));
        let is_empty = |group: &str| self.value(group.trim_end_matches('.')).is_some();
        let group = groups.find(|group| self.has_keys(group) || is_empty(group))?;
        let entries = self.lines_under(&group).map(|line| {
            let name = line.key[group.len()..].to_owned();
            (name, unquoted(&line.value).into())
        });
        Some(entries.collect())
    }

    /// Sorted by the numbers in the keys.
    fn list(&self, prefixes: &[&str], name: &str) -> Option<Vec<Value>> {
        let mut entries = Vec::from_iter(self.entries(prefixes, name)?);
        entries.sort_by_key(|(index, _)| index.parse::<u64>().unwrap_or(u64::MAX));
        Some(entries.into_iter().map(|(_, value)| value).collect())
    }
}

/// Whether a resource server has a sign-on, but nothing says where the provider's page is. RabbitMQ starts with that.
fn lacks_sign_on_page(audience: &Table) -> bool {
    let has = |key: &str| value_of(audience, key).is_some();
    let sources = ["issuer", "console.issuer", "console.metadata_url"];
    let has_endpoints = has("authorization_endpoint") && has("token_endpoint");
    let is_known = has_endpoints || sources.into_iter().any(has);
    audience.contains_key("console") && !is_known
}

fn put(table: &mut Table, key: &str, value: Option<impl Into<Value>>) {
    table.extend(value.map(|value| (key.to_owned(), value.into())));
}

fn provider_outcome(parts: &[&str], value: &str) -> KeyResult {
    match *parts {
        [name] if let Some(key) = ours(&PROVIDER_URLS, name) => {
            check_provider_url(value, false).and(taken(key))
        }
        ["discovery", _] if let Some(key) = ours(&PROVIDER_CHOICES, &parts.join(".")) => {
            is_on(value).and(taken(key))
        }
        ["default_key"] => taken("default_key"),
        ["signing_keys", _, ..] => taken("keys"),
        ["algorithms", _] if ALGORITHMS.contains(&value) => taken("algorithms"),
        ["algorithms", _] => Err(format!("it must be one of {}", ALGORITHMS.join(", "))),
        ["discovery_endpoint_path"] | ["discovery_endpoint_params", _, ..] => {
            taken("discovery_path")
        }
        ["https", "cacertfile"] => taken("tls.ca"),
        ["https", "verify" | "peer_verification"] => match value {
            "verify_peer" | "verify_none" => taken("tls.verify"),
            _ => Err("it must be verify_peer or verify_none".into()),
        },
        ["https", "hostname_verification"] => {
            as_it_is("the provider's name is checked, and its certificate may have a wildcard")
        }
        ["https", "fail_if_no_peer_cert"] => as_it_is("a server always has a certificate"),
        ["https", "depth"] => match value.parse::<u8>() {
            Ok(_) => taken("tls.chain_depth"),
            Err(_) => Err("it must be a number from 0 to 255".into()),
        },
        ["https", "crl_check"] if value == "false" => as_it_is("no revocation list is read"),
        ["https", "crl_check"] => {
            Err("Troika reads no revocation list for a provider; remove the key".into())
        }
        _ => Ok(ignored::unknown()),
    }
}
