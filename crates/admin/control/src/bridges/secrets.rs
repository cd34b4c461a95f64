//! The passwords in the URIs of a definition. Answers have `****` in their place, and a definition that comes back in
//! this form keeps them.

use broker::topology::{ComponentParameter, Topology};
use gateway::bridges::{BridgeUri, PASSWORD_MASK};
use serde_json::Value;
use sha2::{Digest, Sha256};

/// Each has one URI, or a list of them.
const URI_KEYS: [&str; 3] = ["src-uri", "dest-uri", "uri"];

/// The texts of all URIs. A set of upstreams is a list of objects.
fn uris(value: &mut Value) -> Vec<&mut String> {
    fn items(value: &mut Value) -> &mut [Value] {
        match value {
            Value::Array(items) => items,
            one => std::slice::from_mut(one),
        }
    }
    let fields = items(value).iter_mut().filter_map(Value::as_object_mut);
    let fields = fields
        .flatten()
        .filter(|(key, _)| URI_KEYS.contains(&&***key));
    let texts = fields.flat_map(|(_, value)| items(value));
    let text = |value| match value {
        &mut Value::String(ref mut text) => Some(text),
        _ => None,
    };
    texts.filter_map(text).collect()
}

pub(super) fn stored(parameter: &ComponentParameter) -> Value {
    serde_json::from_str(parameter.value.expose()).unwrap_or_default()
}

fn parsed_uris(mut value: Value) -> Vec<BridgeUri> {
    let texts = uris(&mut value).into_iter();
    texts
        .filter_map(|text| BridgeUri::parse(text).ok())
        .collect()
}

/// The value for answers and exports.
pub(crate) fn masked(parameter: &ComponentParameter) -> Value {
    let mut value = stored(parameter);
    for text in uris(&mut value) {
        let uri = BridgeUri::parse(text);
        *text = uri.map_or_else(|_| PASSWORD_MASK.to_owned(), |uri| uri.to_string());
    }
    value
}

/// The value with its passwords, for the user who has given them. Terraform replaces a bridge that reads back
/// otherwise.
pub fn for_creator(
    parameter: &ComponentParameter,
    user_id: &str,
    topology: &Topology,
) -> Option<Value> {
    let digest = creator_digest(user_id, topology)?;
    (parameter.creator.as_deref() == Some(user_id) && parameter.creator_digest == Some(digest))
        .then(|| stored(parameter))
}

/// It changes with the user's password. So neither a later user of that name nor an administrator who has reset the
/// password has it. `None` for a user without a password.
pub(super) fn creator_digest(user_id: &str, topology: &Topology) -> Option<u64> {
    let user = topology
        .user(user_id)
        .filter(|it| !it.password_hash.is_empty())?;
    let digest = Sha256::digest(user.password_hash.as_bytes());
    digest.first_chunk().copied().map(u64::from_be_bytes)
}

/// Whether `value` has a mask for a password of `known`.
pub(super) fn keeps_password(value: &Value, known: &ComponentParameter) -> bool {
    let mut restored = value.clone();
    restore(&mut restored, known);
    restored != *value
}

/// Only for a comparison. `None` if it has none.
pub(crate) fn passwords(parameter: &ComponentParameter) -> Option<String> {
    let uris = parsed_uris(stored(parameter));
    let passwords = Vec::from_iter(uris.iter().filter_map(|it| Some(it.password()?.expose())));
    (!passwords.is_empty()).then(|| Value::from(passwords).to_string())
}

/// The URIs of a definition, with masked passwords.
pub fn shown_uris(parameter: &ComponentParameter) -> Vec<String> {
    let uris = parsed_uris(stored(parameter));
    let mut shown = Vec::from_iter(uris.iter().map(ToString::to_string));
    shown.dedup();
    shown
}

/// The URL to which the [watch](super::watch) of a migration sends the password, and the authorities that it trusts.
fn watched_api(value: &Value) -> Option<[&Value; 2]> {
    let record = &value["migration"];
    let watch = &record["watch"];
    (!watch.is_null()).then(|| [&record["source"], &watch["ca"]])
}

/// Replaces each mask by the password that `known` has for the same scheme, user, host and port.
pub(super) fn restore(value: &mut Value, known: &ComponentParameter) {
    let known = stored(known);
    if watched_api(value).is_some_and(|api| Some(api) != watched_api(&known)) {
        return;
    }
    let known = parsed_uris(known);
    for (place, text) in uris(value).into_iter().enumerate() {
        let Some(uri) = BridgeUri::parse(text).ok().filter(BridgeUri::is_masked) else {
            continue;
        };
        // Two URIs of one user can have different passwords while these are being changed.
        let mut candidates = known.get(place).into_iter().chain(&known);
        if let Some(whole) = candidates.find_map(|known| uri.exposed_with_password_of(known)) {
            *text = whole;
        }
    }
}

/// The first URI that was stored with a mask in place of its password.
pub(crate) fn lacking_password(parameter: &ComponentParameter) -> Option<BridgeUri> {
    let mut uris = parsed_uris(stored(parameter)).into_iter();
    uris.find(BridgeUri::is_masked)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parameter(value: &Value) -> ComponentParameter {
        ComponentParameter::new("shovel", "s", &value.to_string())
    }

    #[test]
    fn a_masked_definition_comes_back_whole() {
        for value in [
            json!({"src-uri": ["amqp://u:secret1@a", "amqp://u:secret2@a"], "dest-uri": "amqp://"}),
            json!([{"upstream": "a", "uri": "amqps://u:secret%40@b/v?heartbeat=5"}]),
        ] {
            let known = parameter(&value);
            let mut shown = masked(&known);
            assert!(!shown.to_string().contains("secret"), "{shown}");
            assert!(lacking_password(&parameter(&shown)).is_some());
            restore(&mut shown, &known);
            assert_eq!(shown, value);
        }
    }

    #[test]
    fn a_password_does_not_reach_another_management_api() {
        let defined = |password: &str, source: &str, watch: &Value| {
            let uri = format!("amqp://u:{password}@a");
            json!({"src-uri": uri, "migration": {"source": source, "watch": watch}})
        };
        let (watch, trusting) = (json!({}), json!({"ca": "other"}));
        for (known_watch, source, new_watch, password) in [
            (&watch, "https://a", &watch, "secret"),
            (&watch, "https://b", &watch, PASSWORD_MASK),
            (&watch, "https://a", &trusting, PASSWORD_MASK),
            (&Value::Null, "https://a", &watch, PASSWORD_MASK),
        ] {
            let known = parameter(&defined("secret", "https://a", known_watch));
            let mut value = defined(PASSWORD_MASK, source, new_watch);
            restore(&mut value, &known);
            assert_eq!(value, defined(password, source, new_watch));
        }
    }

    #[test]
    fn a_password_does_not_follow_its_uri_to_another_host() {
        let known = parameter(&json!({"uri": "amqp://u:secret@a"}));
        let mut moved = json!({"uri": "amqp://u:****@b"});
        restore(&mut moved, &known);
        assert_eq!(moved, json!({"uri": "amqp://u:****@b"}));
        let malformed = parameter(&json!({"uri": "amqp://u:sec/ret@a"}));
        assert_eq!(masked(&malformed), json!({"uri": "****"}));
    }
}
