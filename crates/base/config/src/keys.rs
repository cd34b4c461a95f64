//! The declared keys, and the errors for unknown keys and for values of the wrong type or range.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

use settings::{Key, Kind, Setting};
use toml::{Table, Value};

use super::{ConfigError, ConfigOrigin, ServerConfig};

/// These keys belong to one node, so they are no fields of their sections, which a cluster shares.
const FOREIGN_FILES: [(&str, &str); 2] = [
    (
        "activemq.file",
        "The server also reads this [`activemq.xml`](activemq-xml.md), or the one in this directory.",
    ),
    (
        "rocketmq.file",
        "The server also reads this [`broker.conf`](broker-conf.md).",
    ),
];

/// Flags and the settings in effect are listed in the order of their declarations, except that the first key or
/// section of each pair follows the second. A new key needs no entry.
const LISTED_AFTER: &[(&str, &str)] = &[
    ("listeners.grpc", "listeners.remoting_vip"),
    ("listeners.openwire_vhost", "listeners.activemq_api"),
    ("listeners.remoting_vhost", "listeners.openwire_vhost"),
    ("listeners.proxy_protocol", "listeners.remoting_vhost"),
    ("listeners.proxies", "listeners.proxy_protocol"),
    ("listeners.stream", "listeners.web_mqtt_tls"),
    ("listeners.streams", "listeners.stream"),
    ("listeners.auto", "listeners.amqp10s"),
    ("listeners.auto_tls", "listeners.auto"),
    ("activemq.statistics_plugin", "activemq.topics"),
    ("activemq.force_persistent", "activemq.statistics_plugin"),
    ("logins", "rocketmq.file"),
    ("logins.http.tls", "logins.ldap.tag_queries"),
    ("logins.oauth.tls", "logins.http.tls"),
];

pub(super) static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let mut keys = ServerConfig::keys();
    for (name, description) in FOREIGN_FILES {
        keys.extend(Key::of_field(name, description, &None::<PathBuf>));
    }
    for (later, earlier) in LISTED_AFTER {
        let moved = Vec::from_iter(keys.extract_if(.., |key| is_within(&key.name, later)));
        let last = keys.iter().rposition(|key| is_within(&key.name, earlier));
        let place = last.expect("a declared key") + 1;
        keys.splice(place..place, moved);
    }
    keys
});

/// The names of the keys that every source can set.
pub(super) fn all_keys() -> impl Iterator<Item = &'static str> {
    let keys = KEYS.iter().filter(|key| !key.is_file_only);
    keys.map(|key| key.name.as_str())
}

pub(super) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// The lowest and the highest value of a key, if it has a number.
pub(super) fn bounds(key: &str) -> Option<(u64, u64)> {
    find(key)?.bounds()
}

/// Whether `key` is `outer`, or is in the section of that name.
pub(super) fn is_within(key: &str, outer: &str) -> bool {
    let rest = key.strip_prefix(outer);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Refuses a table with an unknown key or a value of the wrong type.
pub(super) fn check_keys(table: &Table, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    for (section, value) in table {
        match (find(section).and_then(|key| key.entries), value) {
            (Some(known), Value::Array(entries)) => {
                let known = Vec::from_iter(known().into_iter().map(|key| key.name));
                let entries = entries.iter().filter_map(Value::as_table);
                for key in entries.flat_map(Table::keys) {
                    if !known.contains(key) {
                        return Err(unknown(key, known, origin));
                    }
                }
            }
            (Some(_), _) => {
                return Err(ConfigError::Value(format!(
                    "{section}{} must be written as [[{section}]], with two brackets, once for each \
                     {}",
                    origin.suffix(),
                    section.trim_end_matches('s')
                )));
            }
            (None, Value::Table(section_table)) => {
                if !is_section(section) {
                    return Err(unknown_key(section, origin));
                }
                check_section(section, section_table, origin)?;
            }
            // The name of a section can also be that of a port.
            (None, Value::Integer(_)) if is_key(&format!("listeners.{section}")) => {
                return Err(unknown_key(section, origin));
            }
            (None, _) if is_section(section) => return Err(no_section(section, origin)),
            (None, _) => {
                check_key(section, origin)?;
                check_value(section, value, origin)?;
            }
        }
    }
    Ok(())
}

fn check_section(section: &str, table: &Table, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    for (key, value) in table {
        let key = format!("{section}.{key}");
        match value {
            _ if find(&key).is_some_and(|key| key.is_file_only) => {}
            Value::Table(inner) if is_section(&key) => check_section(&key, inner, origin)?,
            _ if is_section(&key) => return Err(no_section(&key, origin)),
            _ => {
                check_key(&key, origin)?;
                check_value(&key, value, origin)?;
            }
        }
    }
    Ok(())
}

fn no_section(section: &str, origin: &ConfigOrigin) -> ConfigError {
    ConfigError::Value(format!(
        "{section}{} must be a section, [{section}], with keys of its own",
        origin.suffix()
    ))
}

fn is_section(name: &str) -> bool {
    let mut rests = all_keys().filter_map(|key| key.strip_prefix(name));
    rests.any(|rest| rest.starts_with('.'))
}

pub(super) fn is_key(key: &str) -> bool {
    all_keys().any(|known| known == key)
}

/// Whether a table has a value for a dotted key.
pub(super) fn is_set(table: &Table, key: &str) -> bool {
    value_of(table, key).is_some()
}

pub(super) fn value_of<'t>(table: &'t Table, key: &str) -> Option<&'t Value> {
    let mut parts = key.split('.');
    let outer = table.get(parts.next()?)?;
    parts.try_fold(outer, |value, name| value.get(name))
}

fn check_key(key: &str, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    if is_key(key) || crate::secret_files::secret_of(key).is_some() {
        Ok(())
    } else {
        Err(unknown_key(key, origin))
    }
}

fn unknown_key(key: &str, origin: &ConfigOrigin) -> ConfigError {
    // The most likely mistake is a key without its section.
    let in_section = format!(".{key}");
    if let Some(whole) = all_keys().find(|known| known.ends_with(&in_section)) {
        let suggestion = Some(whole.into());
        return ConfigError::UnknownKey {
            key: key.into(),
            origin: origin.clone(),
            suggestion,
        };
    }
    let sections = all_keys()
        .filter_map(|key| key.split_once('.'))
        .map(|(section, _)| section);
    let known = KEYS.iter().map(|key| key.name.as_str()).chain(sections);
    unknown(key, known.map(String::from), origin)
}

fn unknown(
    key: &str,
    known: impl IntoIterator<Item = String>,
    origin: &ConfigOrigin,
) -> ConfigError {
    let suggestion = crate::spelling::closest(key, known);
    ConfigError::UnknownKey {
        key: key.into(),
        origin: origin.clone(),
        suggestion,
    }
}

/// The keys that name the file of a secret are not declared, and have a text.
fn kind(key: &str) -> Kind {
    find(key).map_or(Kind::Text, |key| key.kind)
}

/// Describes the expected value of a key if this one has the wrong type. The parsers of the fields' types report
/// invalid texts.
pub(super) fn mismatch(key: &str, value: &Value) -> Option<&'static str> {
    match (kind(key), value) {
        (Kind::Number(_), Value::Integer(0..))
        | (Kind::Port | Kind::PortOrFalse, Value::Integer(0..=65_535))
        | (Kind::PortOrFalse, Value::Boolean(false))
        | (Kind::Boolean, Value::Boolean(_))
        | (Kind::Text | Kind::Secret | Kind::List(_), Value::String(_))
        | (Kind::Tables, Value::Table(_) | Value::Array(_)) => None,
        (Kind::IpAddress, Value::String(text)) if text.parse::<IpAddr>().is_ok() => None,
        (Kind::List(_), Value::Array(list)) if list.iter().all(Value::is_str) => None,
        (Kind::Number(_), _) => Some("a whole number"),
        (Kind::Port, _) => Some("a port, from 0 to 65535"),
        (Kind::PortOrFalse, _) => Some("a port, from 0 to 65535, or false"),
        (Kind::Boolean, _) => Some("true or false"),
        (Kind::IpAddress, _) => Some("an IP address in quotes"),
        (Kind::Text | Kind::Secret, _) => Some("a text in quotes"),
        (Kind::List(wanted), _) => Some(wanted),
        (Kind::Tables, _) => Some("a table, or a list of tables"),
    }
}

/// Refuses a number outside its range. `table` has all sources merged: a value that is overridden does not count.
pub(super) fn check_ranges(table: &Table) -> Result<(), ConfigError> {
    let fault = KEYS.iter().find_map(|key| range_fault(key, table));
    fault.map_or(Ok(()), |text| Err(ConfigError::Value(text)))
}

fn range_fault(key: &Key, table: &Table) -> Option<String> {
    let (name, value) = (&key.name, value_of(table, &key.name)?);
    let inner = key.entries.map_or_else(Vec::new, |keys| keys());
    let in_entry = |entry: &Value| {
        inner
            .iter()
            .find_map(|key| range_fault(key, entry.as_table()?))
    };
    match value {
        Value::Array(entries) => entries
            .iter()
            .zip(1..)
            .find_map(|(entry, at)| Some(format!("{name}, entry {at}: {}", in_entry(entry)?))),
        Value::Table(entries) => entries
            .iter()
            .find_map(|(at, entry)| Some(format!("{name}.{at}.{}", in_entry(entry)?))),
        _ => {
            let (number, (min, max)) = (value.as_integer()?, key.bounds()?);
            let fits = u64::try_from(number).is_ok_and(|it| (min..=max).contains(&it));
            (!fits).then(|| match (key.min, key.max, number) {
                (Some(1), None, 0) => format!("{name} must not be 0"),
                (None, Some(_), 0..) => format!("{name} must be at most {max}"),
                _ => format!("{name} must be from {min} to {max}, not {number}"),
            })
        }
    }
}

/// Whether a table has a key that only our files have, and RabbitMQ's do not.
pub(super) fn has_ours(table: &Table) -> bool {
    let mut keys = KEYS.iter().map(|key| key.name.as_str()).chain(["activemq"]);
    let is_theirs = |key: &str| {
        matches!(
            key,
            "definitions.skip_if_unchanged" | "listeners.startup_delay"
        ) || key.starts_with("stomp.")
            || key.starts_with("mqtt.")
            || key.starts_with("stream.")
    };
    keys.any(|key| !is_theirs(key) && is_set(table, key))
}

/// Whether no message may show the value of this key.
pub(super) fn is_secret(key: &str) -> bool {
    // The table of a single listener has the keys of `[tls]`.
    let of_listener = key.strip_prefix("tls.listeners.");
    let in_tls = of_listener.and_then(|rest| Some(format!("tls.{}", rest.split_once('.')?.1)));
    kind(in_tls.as_deref().unwrap_or(key)) == Kind::Secret
}

/// Refuses a value of the wrong type. The message must not contain type names of TOML or Rust.
fn check_value(key: &str, value: &Value, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    let Some(wanted) = mismatch(key, value) else {
        return Ok(());
    };
    let found = match value {
        _ if is_secret(key) => value.type_str().to_owned(),
        Value::String(text) => format!("{text:?}"),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => number.to_string(),
        Value::Boolean(choice) => choice.to_string(),
        Value::Datetime(_) | Value::Array(_) | Value::Table(_) => value.type_str().to_owned(),
    };
    let origin = origin.suffix();
    Err(ConfigError::Value(format!(
        "{key}{origin} must be {wanted}, not {found}"
    )))
}

/// Converts the text of an environment variable to the type of the key. Text that cannot be
/// converted stays a string, which [`check_value`] refuses.
pub(super) fn plain_value(key: &str, text: &str) -> Value {
    let value = match kind(key) {
        Kind::PortOrFalse if text == "false" => Some(Value::Boolean(false)),
        Kind::Number(_) | Kind::Port | Kind::PortOrFalse => text.parse().map(Value::Integer).ok(),
        Kind::Boolean => text.parse().map(Value::Boolean).ok(),
        Kind::IpAddress | Kind::Text | Kind::Secret | Kind::List(_) | Kind::Tables => None,
    };
    value.unwrap_or_else(|| Value::String(text.into()))
}

pub(super) fn set(
    table: &mut Table,
    key: &str,
    value: Value,
    origin: &ConfigOrigin,
) -> Result<(), ConfigError> {
    check_key(key, origin)?;
    check_value(key, &value, origin)?;
    let (mut table, mut name) = (table, key);
    while let Some((section, rest)) = name.split_once('.') {
        let entry = table
            .entry(section)
            .or_insert_with(|| Value::Table(Table::new()));
        let Value::Table(inner) = entry else {
            return Err(ConfigError::Value(format!(
                "\"{section}\" must be a section"
            )));
        };
        (table, name) = (inner, rest);
    }
    table.insert(name.into(), value);
    Ok(())
}
