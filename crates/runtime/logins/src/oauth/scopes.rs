//! RabbitMQ's scopes, as tags and grants.
//!
//! ```text
//! tag:NAME
//! ACTION:VHOST/NAME          ACTION is configure, write or read
//! ACTION:VHOST/NAME/KEY      also for these routing keys of a topic exchange
//! ```
//!
//! `{CLAIM}` in a pattern stands for the text of that claim, and `{vhost}` for the virtual host. Unlike in RabbitMQ,
//! a claim stays text: a user named `*` gets no wildcard. A scope with an empty claim gives nothing, because
//! `{team}*` would be every name.

use gateway::access::{Action, Grant, GrantPattern, Grants};
use serde_json::Value;

use super::token::{Claims, shown};

/// Of all patterns of a token, after claims were put in. It limits the cost of compiling them.
const PATTERN_BYTES_MAX: usize = 128 << 10;
const TAGS_MAX: usize = 256;
/// The guard replaces it.
const VHOST: &str = "{vhost}";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ScopeSyntax {
    Wildcard,
    Regex,
}

pub(super) struct ScopeRights {
    pub tags: Vec<String>,
    pub grants: Grants,
    /// Why scopes were left out. As in RabbitMQ, the others count.
    pub ignored: Vec<String>,
}

enum Scope {
    Tag(String),
    Grant(Grant),
}

struct ScopeReader<'a> {
    syntax: ScopeSyntax,
    claims: &'a Claims,
    /// Of the patterns so far.
    bytes: usize,
}

pub(super) fn rights_of<'s>(
    scopes: impl IntoIterator<Item = &'s str>,
    syntax: ScopeSyntax,
    claims: &Claims,
) -> Result<ScopeRights, String> {
    let mut reader = ScopeReader {
        syntax,
        claims,
        bytes: 0,
    };
    let (mut tags, mut grants, mut ignored) = (Vec::new(), Vec::new(), Vec::new());
    for scope in scopes {
        match reader.read(scope) {
            Ok(Scope::Tag(tag)) => tags.push(tag),
            Ok(Scope::Grant(grant)) => grants.push(grant),
            Err(reason) if reader.bytes > PATTERN_BYTES_MAX => return Err(reason),
            Err(reason) => ignored.push(format!("{}: {reason}", shown(scope))),
        }
    }
    if tags.len() > TAGS_MAX {
        return Err(format!("the token has more than {TAGS_MAX} tags"));
    }
    Ok(ScopeRights {
        tags,
        grants: Grants::new(grants)?,
        ignored,
    })
}

/// For a scope in the configuration.
pub(super) fn check_scope(scope: &str, syntax: ScopeSyntax) -> Result<(), String> {
    let mut rights = rights_of([scope], syntax, &Claims::new())?;
    rights.ignored.pop().map_or(Ok(()), Err)
}

impl ScopeReader<'_> {
    fn read(&mut self, scope: &str) -> Result<Scope, String> {
        let (action, resource) = match scope.split_once(':') {
            Some(("tag", tag)) if !tag.is_empty() => return Ok(Scope::Tag(tag.to_owned())),
            Some(("configure", resource)) => (Action::Configure, resource),
            Some(("write", resource)) => (Action::Write, resource),
            Some(("read", resource)) => (Action::Read, resource),
            _ => return Err("a scope must begin with configure:, write:, read: or tag:".into()),
        };
        let (vhost, name, key) = match resource.splitn(4, '/').collect::<Vec<_>>()[..] {
            [vhost, name] => (vhost, name, None),
            [vhost, name, key] => (vhost, name, Some(key)),
            _ => return Err("it must have VHOST/NAME or VHOST/NAME/KEY; a slash is %2F".into()),
        };
        Ok(Scope::Grant(Grant {
            vhost: self.pattern(vhost)?,
            action,
            name: self.pattern(name)?,
            key: key.map(|key| self.key_pattern(key)).transpose()?,
        }))
    }

    fn pattern(&mut self, written: &str) -> Result<GrantPattern, String> {
        let pattern = self.with_claims(written)?;
        self.compiled(&pattern)
    }

    fn key_pattern(&mut self, written: &str) -> Result<GrantPattern, String> {
        let pattern = self.pattern(written)?;
        let parts = written.split('{').skip(1);
        let names = parts.filter_map(|part| Some(part.split_once('}')?.0));
        let values = names.filter(|name| *name != "vhost").map(|name| {
            let value = self.claims.get(name).and_then(Value::as_str);
            (format!("{{{name}}}"), value.unwrap_or(name).to_owned())
        });
        pattern.made_from(|| self.compiled(written), values.collect())
    }

    fn compiled(&self, pattern: &str) -> Result<GrantPattern, String> {
        match self.syntax {
            ScopeSyntax::Wildcard => GrantPattern::wildcard(pattern),
            ScopeSyntax::Regex if pattern == ".*" => Ok(GrantPattern::any()),
            ScopeSyntax::Regex => {
                // Alone first: `a)|(b` would escape from the anchors.
                GrantPattern::regex(pattern)?;
                GrantPattern::regex(&format!(r"\A(?:{pattern})\z"))
            }
        }
    }

    /// As in RabbitMQ, a variable without a claim stands for its own name.
    fn with_claims(&mut self, written: &str) -> Result<String, String> {
        let mut parts = written.split('{');
        let mut pattern = parts.next().unwrap_or_default().to_owned();
        self.spend(written.len())?;
        for part in parts {
            let (name, rest) = part.split_once('}').ok_or("a { has no }")?;
            let value = self.claims.get(name).and_then(Value::as_str);
            let value = value.unwrap_or(name);
            self.spend(value.len())?;
            pattern += &match self.syntax {
                _ if name == "vhost" => VHOST.to_owned(),
                _ if value.is_empty() => return Err(format!("the claim {} is empty", shown(name))),
                ScopeSyntax::Wildcard => GrantPattern::wildcard_literal(value),
                ScopeSyntax::Regex => patterns::with_literal(VHOST, VHOST, value),
            };
            pattern += rest;
        }
        Ok(pattern)
    }

    fn spend(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        match self.bytes > PATTERN_BYTES_MAX {
            true => Err(format!(
                "the token's scopes have more than {PATTERN_BYTES_MAX} bytes"
            )),
            false => Ok(()),
        }
    }
}
