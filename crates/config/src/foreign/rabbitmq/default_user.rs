//! The user that `default_user` and `default_pass` describe. What is missing is `guest`, as in RabbitMQ.
//!
//! Invariant: the password `guest` works from other machines only if the operator has chosen it.

use std::collections::HashMap;

use toml::{Table, Value};

use super::keys::{is_on, table};
use super::sources::ConfLine;
use super::variables::DEFAULT_USER;
use crate::foreign::{KeyOutcome, REPEATED_BYTES_MAX, USER_ENTRY};

pub(super) const GUEST: &str = "guest";

/// With one of these keys RabbitMQ creates no default user. With `management.load_definitions` it does.
pub(super) const REPLACING_KEYS: [&str; 2] = ["load_definitions", "definitions.local.path"];

pub(super) struct ConfUser {
    /// For `[[users]]`. `None` if the user is not created.
    pub entry: Option<Table>,
    /// Of `default_user` and `default_pass`.
    pub outcome: KeyOutcome,
}

/// `lines` has the last line of each key.
pub(super) fn translate(lines: &HashMap<&str, &ConfLine>, is_image: bool) -> ConfUser {
    let value = |key: &str| lines.get(key).map(|line| &*line.value);
    let none = |reason: &str| ConfUser {
        entry: None,
        outcome: KeyOutcome::WithoutEffect(reason.into()),
    };
    let written = (value("default_user"), value("default_pass"));
    if written == (None, None) {
        return none("default_user and default_pass are not set");
    }
    let (name, password) = (written.0.unwrap_or(GUEST), written.1.unwrap_or(GUEST));
    let is_in_variable = lines
        .get("default_user")
        .is_some_and(|line| line.place == DEFAULT_USER);
    let is_guest = name == GUEST && password == GUEST;
    let is_chosen = match name {
        GUEST => !is_guest || is_in_variable,
        _ => written.1.is_some(),
    };
    if !is_chosen && REPLACING_KEYS.iter().any(|key| lines.contains_key(key)) {
        return none("the definitions replace a user with the default password");
    }
    // RabbitMQ's image lets `guest` in from other machines.
    let is_restricted = !(is_chosen || (is_image && written == (Some(GUEST), Some(GUEST))));
    let is_released = value("loopback_users") == Some("none")
        || value("loopback_users.guest").map(is_on) == Some(Ok(false));
    let restricted = |remedy: &str| {
        KeyOutcome::Changed(format!(
            "user {name:.REPEATED_BYTES_MAX$} has the default password, and logs in from this machine only; {remedy}"
        ))
    };
    let outcome = match is_guest {
        true if is_restricted && !is_released => {
            restricted("set another default_pass, or loopback_users.guest = false")
        }
        false if is_restricted => restricted("set default_pass or RABBITMQ_DEFAULT_PASS"),
        true | false => KeyOutcome::Taken(USER_ENTRY.into()),
    };
    let fields: [(&str, Value); 4] = [
        ("name", name.into()),
        ("password", password.into()),
        ("tags", tags(lines).into()),
        ("loopback_only", is_restricted.into()),
    ];
    ConfUser {
        entry: Some(table(fields)),
        outcome,
    }
}

fn tags<'a>(lines: &HashMap<&'a str, &ConfLine>) -> Vec<&'a str> {
    let tags = lines.iter().filter_map(|(&key, line)| {
        let tag = key.strip_prefix("default_user_tags.")?;
        (is_on(&line.value) == Ok(true)).then_some(tag)
    });
    let mut tags: Vec<&str> = tags.collect();
    if !lines.contains_key("default_user_tags.administrator") {
        tags.push("administrator");
    }
    tags.sort_unstable();
    tags
}
