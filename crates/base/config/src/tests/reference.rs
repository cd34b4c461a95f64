//! Checks that `docs/reference/configuration.md` agrees with the declarations. With `TROIKA_RENEW=1`, it writes the
//! page.
//!
//! The prose is edited in the page. The paragraph after each of these comments is generated:
//!
//! - `<!-- keys: mqtt log.level -->`: the table of these sections and keys. The longest name that matches a key gets
//!   it, and `*` gets the keys that no name matches.
//! - `<!-- reloaded -->` and `<!-- shared -->`: the list of the settings with that option.

use std::path::Path;
use std::{env, fs};

use serde_json::{Value, json};
use settings::{Key, Kind};

use crate::keys::{KEYS, is_within};
use crate::user::RawUserConfig;
use crate::{ClusterConfig, ListenerName, ServerConfig, VhostConfig};

/// All keys, with those in the entries of `[[users]]` and `[[vhosts]]`.
fn documented_keys() -> Vec<Key> {
    let mut keys = KEYS.clone();
    keys.extend(Key::of_field("users", "", &RawUserConfig::default()));
    keys.extend(Key::of_field("vhosts", "", &VhostConfig::default()));
    keys
}

fn defaults() -> Value {
    let mut all = json!(ServerConfig::default());
    all["cluster"] = json!(ClusterConfig::default());
    all["users"] = json!(RawUserConfig::default());
    all["vhosts"] = json!(VhostConfig::default());
    all
}

/// A number as it is typed. A size also gets its megabytes.
fn number(key: &Key, number: u64) -> String {
    let is_size = key.unit.is_some_and(|unit| unit.starts_with("bytes"));
    if is_size && number > 0 && number.is_multiple_of(1 << 20) {
        format!("{number} ({} MB)", number >> 20)
    } else {
        number.to_string()
    }
}

fn shown(key: &Key, value: &Value) -> Option<String> {
    match value {
        Value::Bool(choice) => Some(format!("`{choice}`")),
        Value::Number(_) => Some(number(key, value.as_u64()?)),
        Value::String(text) if !text.is_empty() => Some(format!("`{text}`")),
        Value::Array(list) if !list.is_empty() => {
            Some(Vec::from_iter(list.iter().filter_map(|it| shown(key, it))).join(", "))
        }
        _ => None,
    }
}

fn default_cell(key: &Key, defaults: &Value) -> String {
    let listener = ListenerName::of_key(&key.name);
    if listener == Some(ListenerName::RemotingVip) {
        return "`listeners.remoting` − 2".into();
    }
    if let Some(port) = listener.and_then(|it| it.spec().port_with_certificate) {
        return format!("{port} if `tls.certificate` is set");
    }
    let value = defaults.pointer(&format!("/{}", key.name.replace('.', "/")));
    let value = shown(key, value.unwrap_or(&key.omitted));
    assert!(
        value.is_none() || key.unset.is_none(),
        "{} has two defaults",
        key.name
    );
    value.unwrap_or_else(|| key.unset.unwrap_or("none").into())
}

fn value_cell(key: &Key) -> String {
    let kind = match key.kind {
        Kind::Number(_) => key.unit.unwrap_or("number"),
        Kind::Port => "port",
        Kind::PortOrFalse => "port or `false`",
        Kind::Boolean => "boolean",
        Kind::IpAddress => "IP address",
        Kind::Text => "text",
        Kind::Secret => "secret",
        Kind::List(_) => "list",
        Kind::Tables => "tables",
    };
    match key.bounds() {
        Some((min, max)) if max < i64::MAX as u64 => {
            format!("{kind}, {min} to {}", number(key, max))
        }
        Some((min @ 1.., _)) => format!("{kind}, at least {min}"),
        Some(_) | None => kind.into(),
    }
}

fn table<'k>(keys: impl Iterator<Item = &'k Key>) -> String {
    let defaults = defaults();
    let mut table = "| key | default | value | meaning |\n|---|---|---|---|".to_owned();
    for key in keys {
        let cells = [
            format!("`{}`", key.name),
            default_cell(key, &defaults),
            value_cell(key),
            key.description.into(),
        ];
        let cells = cells.map(|cell| cell.replace('|', "\\|"));
        table += &format!("\n| {} |", cells.join(" | "));
    }
    table
}

/// Names a section in place of its keys if all of them have the option.
fn list(has_option: fn(&Key) -> bool) -> String {
    let item = |key: &Key| {
        let Some((section, _)) = key.name.split_once('.') else {
            return format!("- `{}`", key.name);
        };
        let others = KEYS
            .iter()
            .filter(|it| is_within(&it.name, section) && !has_option(it));
        match Vec::from_iter(others)[..] {
            [] => format!("- `[{section}]`"),
            [other] if other.name.ends_with(".file") => {
                format!("- `[{section}]`, except `{}`", other.name)
            }
            _ => format!("- `{}`", key.name),
        }
    };
    let mut items = Vec::from_iter(KEYS.iter().filter(|key| has_option(key)).map(item));
    items.dedup();
    items.join("\n")
}

/// The names in a comment `<!-- keys: … -->`.
fn marked_names(paragraph: &str) -> Option<Vec<&str>> {
    let names = paragraph
        .strip_prefix("<!-- keys: ")?
        .strip_suffix(" -->")?;
    Some(names.split(' ').collect())
}

fn renewed(page: &str) -> String {
    let keys = documented_keys();
    let marked = Vec::from_iter(page.split("\n\n").filter_map(marked_names).flatten());
    let place = |key: &Key| {
        let matching = marked.iter().filter(|name| is_within(&key.name, name));
        *matching.max_by_key(|name| name.len()).unwrap_or(&"*")
    };
    let mut paragraphs = Vec::new();
    let mut previous = "";
    for paragraph in page.split("\n\n") {
        paragraphs.push(match (previous, marked_names(previous)) {
            ("<!-- reloaded -->", _) => list(|key| key.is_reloaded),
            ("<!-- shared -->", _) => list(|key| key.is_shared),
            (_, Some(names)) => table(keys.iter().filter(|key| names.contains(&place(key)))),
            (_, None) => paragraph.into(),
        });
        previous = paragraph;
    }
    paragraphs.join("\n\n")
}

#[test]
fn the_reference_has_one_row_for_every_key() {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/configuration.md");
    let page = renewed(&fs::read_to_string(&path).unwrap());
    if env::var_os("TROIKA_RENEW").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page,
        "docs/reference/configuration.md is outdated; type: TROIKA_RENEW=1 cargo test -p config --lib reference"
    );
    for Key { name, .. } in documented_keys() {
        assert_eq!(
            page.matches(&format!("\n| `{name}` |")).count(),
            1,
            "{name}"
        );
    }
}

/// Finds the usual forms of a fragment. It cannot find a missing verb.
fn is_sentence(text: &str) -> bool {
    let is_whole = |sentence: &str| {
        let starts = ["Of ", "Whether ", "How ", "The same ", "Default", "0"];
        sentence.split(' ').count() >= 4 && !starts.iter().any(|it| sentence.starts_with(it))
    };
    text.trim_start_matches('[').starts_with(char::is_uppercase)
        && text.ends_with('.')
        && !text.contains(';')
        && text.split(". ").all(is_whole)
}

#[test]
fn every_description_is_a_sentence() {
    for key in documented_keys() {
        assert!(
            is_sentence(key.description),
            "{}: {}",
            key.name,
            key.description
        );
    }
    for fragment in [
        "",
        "In bytes.",
        "the largest frame of a client",
        "Whether clients can resume a session.",
        "A client may send this much. 0: no limit.",
    ] {
        assert!(!is_sentence(fragment), "{fragment}");
    }
}
