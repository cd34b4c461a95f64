//! Settings of other brokers, translated to ours.
//!
//! Each broker has a module that reads its files and variables into a [`TranslatedSettings`]. That is the
//! lowest source of the configuration, and what `troika import` prints.
//!
//! Invariants:
//! - Every key gets a [`KeyOutcome`]. A key is refused if the server would be less safe or less available without it
//!   than its operator believes.
//! - Time and memory are proportional to the size of the files.

pub mod activemq;
mod catalog;
mod cbc_mode;
mod default_ports;
#[cfg(test)]
mod growth_tests;
mod java_options;
mod java_tls;
pub(crate) mod rabbitmq;
pub mod reasons;
pub(crate) mod regular_file;
pub mod rocketmq;

use std::collections::HashSet;
use std::fmt::{self, Write};
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::ConfigError;

/// What the keys of a user are taken as.
const USER_ENTRY: &str = "a part of [[users]]";
/// Of a value or a name that the outcomes of many keys repeat.
const REPEATED_BYTES_MAX: usize = 255;

/// Our settings for those of another broker.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TranslatedSettings {
    /// By dotted key, with the place that has set each.
    pub(crate) settings: Vec<(&'static str, Value, String)>,
    /// Entries of `[[users]]`.
    pub(crate) users: Vec<Table>,
    /// The users among them who may use only the HTTP APIs, although no tag says so.
    pub(crate) console_users: Vec<String>,
    /// Entries of `[[vhosts]]`.
    pub(crate) vhosts: Vec<Table>,
    /// The file restricts these listeners to an address that no setting has. Trust does not open them.
    pub(crate) bound: Vec<crate::ListenerName>,
    /// The folders that keys or variables name for data, each with that name.
    pub(crate) store_folders: Vec<(&'static str, PathBuf)>,
    /// For `cluster.discovery`: what RabbitMQ's files say about the node's name and cookie, as variables.
    pub(crate) node_variables: Vec<(String, String)>,
    /// The first of RabbitMQ's files that was read.
    pub(crate) rabbitmq_file: Option<PathBuf>,
    /// RabbitMQ's `anonymous_login_user` is `none`.
    pub(crate) refuses_anonymous_login: bool,
    /// The store that an `activemq.xml` names.
    pub(crate) activemq_store: Option<activemq::XmlStore>,
    pub keys: Vec<TranslatedKey>,
    /// What the operator should know about them.
    pub warnings: Vec<String>,
    /// Defaults of the other broker that the file relies on, and that Troika does not share.
    pub differences: Vec<&'static str>,
    /// No client of the original would reach a server with these files.
    pub lacks_connector: bool,
}

/// What has become of one foreign key. It has no value, which could be a password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TranslatedKey {
    /// A file with its line, or an environment variable.
    pub place: String,
    pub key: String,
    pub outcome: KeyOutcome,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyOutcome {
    /// With our setting for it.
    Taken(String),
    /// Taken, but not as it is written. With the difference.
    Changed(String),
    /// With the reason.
    WithoutEffect(String),
    /// Refused, with the reason, but the server is as safe without it, and starts.
    Omitted(String),
    /// With the reason. The server does not start.
    Refused(String),
}

impl fmt::Display for TranslatedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TranslatedKey { place, key, .. } = self;
        match &self.outcome {
            KeyOutcome::Taken(ours) => write!(f, "{place}: {key} is taken as {ours}"),
            KeyOutcome::Changed(how) => write!(f, "{place}: {key} is taken with a change: {how}"),
            KeyOutcome::WithoutEffect(why) => write!(f, "{place}: {key} is without effect: {why}"),
            KeyOutcome::Omitted(why) => write!(f, "{place}: {key} is refused, and left out: {why}"),
            KeyOutcome::Refused(why) => write!(f, "{place}: {key} is refused: {why}"),
        }
    }
}

impl TranslatedSettings {
    /// Translates a file of another broker, or a folder of them.
    pub fn of_file(path: &Path) -> Result<TranslatedSettings, ConfigError> {
        TranslatedSettings::with_variables(path, &[])
    }

    /// Like [`TranslatedSettings::of_file`], with RabbitMQ's variables above its files.
    pub fn with_variables(
        path: &Path,
        variables: &[(String, String)],
    ) -> Result<TranslatedSettings, ConfigError> {
        if !path.is_dir() && !rocketmq::find(path).is_empty() {
            return rocketmq::translate(path, None, rocketmq::SettingsAboveConf::default());
        }
        match activemq::find(path) {
            Some(file) => {
                let mut found = activemq::translate(&file, activemq::XmlSurroundings::REAL)?;
                // `troika activemq` reads this file, too.
                let own = regular_file::read_regular(&file.with_file_name("troika.toml"));
                let own = String::from_utf8(own.unwrap_or_default()).unwrap_or_default();
                found.yield_to_own_cluster(&own.parse().unwrap_or_default());
                Ok(found)
            }
            None => {
                let around = rabbitmq::ConfSurroundings {
                    is_trial: true,
                    ..Default::default()
                };
                rabbitmq::translate(Some(path), variables, around)
            }
        }
    }

    /// Translates the text of a `rabbitmq.conf` or an `advanced.config`. `variable` returns the value of an
    /// environment variable.
    pub fn of_text(
        path: &Path,
        text: &str,
        variable: fn(&str) -> Option<String>,
    ) -> Result<TranslatedSettings, ConfigError> {
        rabbitmq::translate_text(path, text, variable)
    }

    /// Fails with all keys that are refused.
    pub fn check(&self) -> Result<(), ConfigError> {
        let is_refused = |key: &&TranslatedKey| matches!(key.outcome, KeyOutcome::Refused(_));
        let refused = self.keys.iter().filter(is_refused);
        let lines: Vec<String> = refused.map(ToString::to_string).collect();
        match lines.is_empty() {
            true => Ok(()),
            false => Err(ConfigError::Value(lines.join("\n"))),
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Value> {
        let found = self.settings.iter().find(|(known, ..)| *known == key);
        found.map(|(_, value, _)| value)
    }

    /// Where the files have set one of our keys.
    pub fn place_of(&self, key: &str) -> Option<&str> {
        let found = self.settings.iter().find(|(known, ..)| *known == key);
        found.map(|(.., place)| place.as_str())
    }

    pub(crate) fn set(&mut self, key: &'static str, value: Value, place: &str) {
        self.settings.retain(|(known, ..)| *known != key);
        self.settings.push((key, value, place.to_owned()));
    }

    /// Tells the image where a volume may be. Returns the outcome of the key.
    pub(crate) fn add_store_folder(&mut self, key: &'static str, folder: &str) -> KeyOutcome {
        if !folder.starts_with('/') || folder.contains('$') {
            let why = "the image looks for a volume only at an absolute path without variables";
            return KeyOutcome::Omitted(why.into());
        }
        self.store_folders.push((key, folder.into()));
        KeyOutcome::Taken("a place for data_dir".into())
    }

    /// Reports what has become of a key.
    pub(crate) fn note(&mut self, place: &str, key: &str, outcome: KeyOutcome) {
        let (place, key) = (place.into(), key.into());
        self.keys.push(TranslatedKey {
            place,
            key,
            outcome,
        });
    }

    /// Adds to a list, which is set even if `values` is empty.
    pub(crate) fn append(
        &mut self,
        key: &'static str,
        values: impl Iterator<Item = Value>,
        place: &str,
    ) {
        match self.settings.iter_mut().find(|(known, ..)| *known == key) {
            Some((_, Value::Array(list), _)) => list.extend(values),
            Some(_) | None => self.set(key, Value::Array(values.collect()), place),
        }
    }

    /// Corrects the outcome of the keys for which a configuration has other values of its own.
    pub(crate) fn note_overrides(&mut self, table: &Table) {
        // A list of one may be written without brackets.
        let as_list = |value: &Value| value.as_array().cloned().unwrap_or(vec![value.clone()]);
        for (ours, value, _) in &self.settings {
            let own = crate::keys::value_of(table, ours);
            let differs = |own: &&Value| match (own, value) {
                (Value::Table(own), Value::Table(entries)) => own
                    .iter()
                    .any(|(name, own)| entries.get(name).is_some_and(|it| it != own)),
                _ => as_list(own) != as_list(value),
            };
            let Some(own) = own.filter(differs) else {
                continue;
            };
            let is_shown =
                !crate::keys::is_secret(ours) && !as_list(own).iter().any(Value::is_table);
            let own = is_shown.then(|| format!(" = {}", inline(own)));
            let own = own.filter(|own| own.len() <= REPEATED_BYTES_MAX);
            let own = own.unwrap_or_default();
            let reason = || format!("Troika's own setting {ours}{own} overrides it");
            for key in &mut self.keys {
                let KeyOutcome::Taken(taken) = &key.outcome else {
                    continue;
                };
                if taken == ours {
                    key.outcome = KeyOutcome::WithoutEffect(reason());
                } else if taken.split([' ', ',', ';']).any(|word| word == *ours) {
                    key.outcome = KeyOutcome::Changed(format!("{} in part", reason()));
                }
            }
        }
        let own = table.get("users").and_then(Value::as_array);
        let names = names_of(own.map_or(&[], Vec::as_slice));
        if self.users.iter().any(|user| names.contains(name_of(user))) {
            let taken = KeyOutcome::Taken(USER_ENTRY.into());
            for key in self.keys.iter_mut().filter(|key| key.outcome == taken) {
                key.outcome = KeyOutcome::WithoutEffect("[[users]] has this user, too".into());
            }
        }
    }

    /// Adds to a configuration what it does not set itself.
    pub(crate) fn fill(&self, table: &mut Table) {
        for (key, value, _) in &self.settings {
            fill_key(table, key, value);
        }
        for (section, entries) in [("users", &self.users), ("vhosts", &self.vhosts)] {
            if !entries.is_empty()
                && let Value::Array(own) = table.entry(section).or_insert(Value::Array(Vec::new()))
            {
                let mut names = names_of(own);
                let new = entries
                    .iter()
                    .filter(|entry| names.insert(name_of(entry).into()));
                own.extend(new.map(|entry| entry.clone().into()));
            }
        }
    }

    /// The text of a `troika.toml` with these settings.
    pub fn to_toml(&self) -> String {
        let mut table = Table::new();
        self.fill(&mut table);
        let mut text = String::new();
        // The only key outside a section.
        if let Some(data_dir) = table.remove("data_dir") {
            let _ = writeln!(text, "data_dir = {}\n", inline(&data_dir));
        }
        for (section, value) in &table {
            let (head, entries) = match value {
                Value::Array(entries) => (format!("[[{section}]]"), entries.as_slice()),
                one => (format!("[{section}]"), std::slice::from_ref(one)),
            };
            for entry in entries.iter().filter_map(Value::as_table) {
                let _ = writeln!(text, "{head}");
                for (key, value) in entry {
                    let value = match value.as_array() {
                        Some(tables) if tables.iter().any(Value::is_table) => {
                            let lines = tables.iter().map(|it| format!("  {},\n", inline(it)));
                            format!("[\n{}]", String::from_iter(lines))
                        }
                        Some(_) | None => inline(value),
                    };
                    let _ = writeln!(text, "{key} = {value}");
                }
                text.push('\n');
            }
        }
        text
    }
}

/// Sets a dotted key, unless it has a value.
fn fill_key(table: &mut Table, key: &str, value: &Value) {
    if let Some((section, rest)) = key.split_once('.') {
        if let Value::Table(section) = table.entry(section).or_insert(Table::new().into()) {
            fill_key(section, rest, value);
        }
        return;
    }
    let own = table.entry(key).or_insert(value.clone());
    // An entry for one listener must not remove the restrictions of the others.
    if let (Value::Table(own), Value::Table(entries)) = (own, value) {
        for (name, entry) in entries {
            own.entry(name).or_insert(entry.clone());
        }
    }
}

/// Of a user or a virtual host.
fn name_of(entry: &Table) -> &str {
    entry
        .get("name")
        .and_then(Value::as_str)
        .unwrap_or_default()
}

fn names_of(entries: &[Value]) -> HashSet<String> {
    let tables = entries.iter().filter_map(Value::as_table);
    tables.map(|entry| name_of(entry).to_owned()).collect()
}

/// A key of an inline table, which may be any text.
fn inline_key(key: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    match !key.is_empty() && key.chars().all(is_bare) {
        true => key.to_owned(),
        false => inline(&Value::String(key.to_owned())),
    }
}

/// A value in TOML, on one line.
fn inline(value: &Value) -> String {
    match value {
        Value::Table(table) if table.is_empty() => "{}".into(),
        Value::Table(table) => {
            let pairs = table
                .iter()
                .map(|(key, it)| format!("{} = {}", inline_key(key), inline(it)));
            format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
        }
        Value::Array(list) => format!("[{}]", Vec::from_iter(list.iter().map(inline)).join(",")),
        // For texts and numbers, TOML has the syntax of JSON.
        _ => {
            let json = serde_json::to_string(value).expect("plain data");
            json.replace('\u{7f}', "\\u007f")
        }
    }
}
