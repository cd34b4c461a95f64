//! The user that `default_user` and `default_pass` describe. What is missing is `guest`, as in RabbitMQ.
//!
//! Invariant: the password `guest` works from other machines only if the operator has chosen it.

use std::collections::BTreeMap;

use toml::{Table, Value};

use super::ignored::{fulfilled, unknown};
use super::keys::{clear_text, is_on, table};
use super::sources::{ConfLine, LineSyntax};
use super::variables::{BITNAMI_PASSWORD, DEFAULT_USER};
use crate::foreign::{KeyOutcome, REPEATED_BYTES_MAX, USER_ENTRY};
use crate::password_rule::check_pattern;

pub(super) const GUEST: &str = "guest";
const ADMINISTRATOR: &str = "administrator";
const RIGHTS: [&str; 3] = ["configure", "write", "read"];
const EVERYTHING: &str = ".*";

/// These keys end the default logins, whatever their file has. RabbitMQ also creates no default user with
/// `management.load_definitions`, but did until 3.8. So there the server decides, by whether the file has users.
pub(super) const REPLACING_KEYS: [&str; 2] = ["load_definitions", "definitions.local.path"];

pub(super) struct ConfUser {
    /// For `[[users]]`. `None` if the user is not created.
    pub entry: Option<Table>,
    /// Of `default_user` and `default_pass`.
    outcome: KeyOutcome,
    is_swapped: bool,
}

impl ConfUser {
    /// For one of the keys that describe the user. The error is the reason for a refusal.
    pub fn outcome_of(&self, line: &ConfLine) -> Result<KeyOutcome, String> {
        let name = match line.key.split_once('.') {
            None => return clear_text(&line.value).map(|_| self.outcome.clone()),
            Some(("default_user_tags", _)) => is_on(&line.value).map(|_| "")?,
            Some((_, name)) if RIGHTS.contains(&name) => {
                check_pattern(&line.value).map_err(|why| format!("it {why}"))?;
                name
            }
            Some(_) => return Ok(unknown()),
        };
        let swapped = |other: &str| {
            KeyOutcome::Changed(format!(
                "it is the right to {other}, because RabbitMQ swaps these two keys"
            ))
        };
        Ok(match name {
            _ if self.entry.is_none() => self.outcome.clone(),
            "read" if self.is_swapped => swapped("write"),
            "write" if self.is_swapped => swapped("read"),
            _ => KeyOutcome::Taken(USER_ENTRY.into()),
        })
    }
}

/// `lines` has the last line of each key.
pub(super) fn translate(lines: &BTreeMap<&str, &ConfLine>, is_image: bool) -> ConfUser {
    let value = |key: &str| lines.get(key).map(|line| &*line.value);
    let none = |reason: &str| ConfUser {
        entry: None,
        outcome: fulfilled(reason),
        is_swapped: false,
    };
    let tags = tags(lines);
    let [configure, mut write, mut read] =
        RIGHTS.map(|name| value(&format!("default_permissions.{name}")).unwrap_or(EVERYTHING));
    // The schemas of RabbitMQ 3.10 and 4.3 pass the two on in the wrong order. The user must get the rights
    // that it has there.
    let is_of_conf = |key: &str| {
        lines
            .get(key)
            .is_some_and(|line| line.syntax == LineSyntax::Conf)
    };
    let is_swapped = write != read
        && is_of_conf("default_permissions.write")
        && is_of_conf("default_permissions.read");
    if is_swapped {
        std::mem::swap(&mut write, &mut read);
    }
    let is_unlimited = tags.contains(&ADMINISTRATOR) && [configure, write, read] == [EVERYTHING; 3];
    let written = (value("default_user"), value("default_pass"));
    if written == (None, None) && is_unlimited && tags.len() == 1 {
        return none("guest is an administrator with all rights");
    }
    let (name, password) = (written.0.unwrap_or(GUEST), written.1.unwrap_or(GUEST));
    if clear_text(name).and(clear_text(password)).is_err() {
        return none("the user is left out, because a value is encrypted");
    }
    let named = ["default_user", "default_pass"].map(|key| lines.get(key));
    if named.iter().flatten().any(|line| line.outcome.is_some()) {
        return none("the user is left out, because a value is not known");
    }
    let is_in_variable = lines
        .get("default_user")
        .is_some_and(|line| line.place == DEFAULT_USER);
    let is_guest = name == GUEST && password == GUEST;
    let is_of_bitnami = lines
        .get("default_pass")
        .is_some_and(|line| line.place == BITNAMI_PASSWORD);
    let is_chosen = match name {
        _ if is_of_bitnami => false,
        GUEST => !is_guest || is_in_variable,
        _ => written.1.is_some(),
    };
    if !is_chosen && REPLACING_KEYS.iter().any(|key| lines.contains_key(key)) {
        return none("the definitions replace a user with the default password");
    }
    // RabbitMQ's image lets `guest` in from other machines.
    let is_restricted = !(is_chosen || (is_image && written == (Some(GUEST), Some(GUEST))));
    let is_released = value("loopback_users") == Some("none")
        || value("loopback_users.guest").is_some_and(|it| is_on(it) != Ok(true));
    let restricted = |remedy: &str| {
        let start = if is_guest { "as in RabbitMQ, " } else { "" };
        KeyOutcome::Changed(format!(
            "{start}user {name:.REPEATED_BYTES_MAX$} has the default password, and logs in from this machine only; \
             {remedy}"
        ))
    };
    let outcome = match is_guest {
        true if is_restricted && !is_released => {
            restricted("set another default_pass, or loopback_users.guest = false")
        }
        false if is_restricted => restricted("set default_pass or RABBITMQ_DEFAULT_PASS"),
        true | false => KeyOutcome::Taken(USER_ENTRY.into()),
    };
    let fields: [(&str, Value); 5] = [
        ("name", name.into()),
        ("initial", true.into()),
        ("password", password.into()),
        ("tags", tags.into()),
        ("loopback_only", is_restricted.into()),
    ];
    // An administrator can give itself the rights in other virtual hosts.
    let vhost = value("default_vhost").unwrap_or("/");
    let permission = [
        ("vhost", vhost),
        ("configure", configure),
        ("write", write),
        ("read", read),
    ];
    let permission = table(permission.map(|(name, text)| (name, text.into())));
    let permissions = (!is_unlimited).then(|| ("permissions", vec![permission].into()));
    ConfUser {
        entry: Some(table(fields.into_iter().chain(permissions))),
        outcome,
        is_swapped,
    }
}

/// Any key of `default_user_tags` replaces the default.
fn tags<'a>(lines: &BTreeMap<&'a str, &ConfLine>) -> Vec<&'a str> {
    let named = lines
        .iter()
        .filter_map(|(&key, line)| Some((key.strip_prefix("default_user_tags.")?, line)));
    let named: Vec<_> = named.collect();
    if named.is_empty() {
        return vec![ADMINISTRATOR];
    }
    let given = named
        .into_iter()
        .filter(|(_, line)| is_on(&line.value) == Ok(true));
    given.map(|(tag, _)| tag).collect()
}
