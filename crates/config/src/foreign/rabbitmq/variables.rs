//! RabbitMQ's environment variables. Each one is read, or reported.

use std::collections::BTreeMap;

use super::sources::ConfLine;
use crate::foreign::{KeyOutcome, TranslatedKey};

pub(crate) const VARIABLE_PREFIX: &str = "RABBITMQ_";
pub(super) const DEFAULT_USER: &str = "RABBITMQ_DEFAULT_USER";
const ERLANG_ARGUMENTS: &str = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS";

/// Variables that stand for a key of `rabbitmq.conf`.
const KEYS: [(&str, &str); 3] = [
    (DEFAULT_USER, "default_user"),
    ("RABBITMQ_DEFAULT_PASS", "default_pass"),
    ("RABBITMQ_DEFAULT_VHOST", "default_vhost"),
];

/// How the variables begin with which RabbitMQ's image does not start, and the keys that replace them.
const REMOVED: [(&str, &str); 5] = [
    ("RABBITMQ_DEFAULT_USER_FILE", "default_user"),
    ("RABBITMQ_DEFAULT_PASS_FILE", "default_pass"),
    ("RABBITMQ_SSL_", "ssl_options"),
    ("RABBITMQ_MANAGEMENT_SSL_", "management.ssl"),
    (
        "RABBITMQ_VM_MEMORY_HIGH_WATERMARK",
        "vm_memory_high_watermark",
    ),
];
/// The options of TLS among them. Applications have other variables that begin alike.
const TLS_OPTIONS: [&str; 6] = [
    "CACERTFILE",
    "CERTFILE",
    "DEPTH",
    "FAIL_IF_NO_PEER_CERT",
    "KEYFILE",
    "VERIFY",
];

/// Those that are not read yet.
pub(super) struct RabbitmqVariables<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> RabbitmqVariables<'a> {
    /// An empty variable is not set: Compose passes unknown ones on like that.
    pub fn new(environment: &'a [(String, String)]) -> RabbitmqVariables<'a> {
        let all = environment.iter().map(|(name, value)| (&**name, &**value));
        let set =
            all.filter(|(name, value)| name.starts_with(VARIABLE_PREFIX) && !value.is_empty());
        RabbitmqVariables(set.collect())
    }

    pub fn take(&mut self, name: &str) -> Option<&'a str> {
        self.0.remove(name)
    }

    pub fn take_line(&mut self, name: &str, key: &str) -> Option<ConfLine> {
        Some(ConfLine::new(name, key, self.take(name)?))
    }

    /// The settings that apply with or without a file.
    pub fn take_settings(&mut self) -> Vec<ConfLine> {
        let mut lines = self
            .take(ERLANG_ARGUMENTS)
            .map_or(Vec::new(), of_erlang_arguments);
        lines.extend(
            KEYS.iter()
                .filter_map(|(name, key)| self.take_line(name, key)),
        );
        lines
    }

    /// Outside the image none is refused: it may be meant for another program.
    pub fn unread(self, is_image: bool) -> impl Iterator<Item = TranslatedKey> {
        self.0.into_keys().map(move |name| {
            let replacement = REMOVED.iter().find_map(|(start, key)| {
                let rest = name.strip_prefix(start)?;
                (rest.is_empty() || TLS_OPTIONS.contains(&rest)).then_some(key)
            });
            let advice = |key| {
                format!("RabbitMQ's image does not take it either; set {key} in rabbitmq.conf")
            };
            let outcome = match replacement.map(advice) {
                Some(advice) if is_image => KeyOutcome::Refused(advice),
                Some(advice) => KeyOutcome::WithoutEffect(advice),
                None => KeyOutcome::WithoutEffect("Troika does not read this variable here".into()),
            };
            TranslatedKey {
                place: "environment".into(),
                key: name.into(),
                outcome,
            }
        })
    }
}

/// Reads `-rabbit KEY VALUE`. The other arguments are for Erlang's runtime.
fn of_erlang_arguments(text: &str) -> Vec<ConfLine> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let line = |words: &[&str]| {
        let [application, key, value] = *words else {
            return None;
        };
        let value = value.trim_matches(['"', '\'', '\\']);
        let (key, value) = match (application, key, value) {
            ("-rabbit", "load_definitions", _) => (key.into(), value),
            ("-rabbitmq_management", "load_definitions", _) => (format!("management.{key}"), value),
            ("-rabbit", "loopback_users", "[]") => (key.into(), "none"),
            _ if application.starts_with("-rabbit") => (format!("{application} {key}"), ""),
            _ => return None,
        };
        Some(ConfLine::new(ERLANG_ARGUMENTS, &key, value))
    };
    words.windows(3).filter_map(line).collect()
}
