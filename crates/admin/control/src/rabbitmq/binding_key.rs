//! The properties key of a binding: one word for its routing key and arguments, which is part of its
//! address in the HTTP API.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};

use super::arguments;

/// Bytes of the hash in a key. Only bindings with the same ends and routing key must differ.
const HASH_BYTES: usize = 9;

/// `arguments` are encoded.
pub fn properties_key(routing_key: &str, arguments: &[u8]) -> String {
    let key = quoted(routing_key);
    if arguments.is_empty() {
        return match routing_key.is_empty() {
            true => "~".to_owned(),
            false => key,
        };
    }
    // As JSON, because clients encode equal numbers in different ways.
    let arguments = serde_json::Value::from(arguments::to_json(arguments)).to_string();
    let hash = URL_SAFE_NO_PAD.encode(&Sha256::digest(arguments)[..HASH_BYTES]);
    format!("{key}~{hash}")
}

/// As a value in a query: a space is `+`.
pub fn quoted(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// As a part of a path, where `~` is an ordinary character.
pub fn quoted_part(text: &str) -> String {
    quoted(text).replace("%7E", "~")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_those_of_rabbitmq_except_the_hash() {
        assert_eq!(properties_key("", b""), "~");
        assert_eq!(properties_key("k", b""), "k");
        assert_eq!(properties_key("k/~ é", b""), "k%2F%7E+%C3%A9");
        let key = |number: i64| {
            let table = amqp::Table::new().with("a", number).to_bytes();
            properties_key("k", &table)
        };
        assert!(key(1).starts_with("k~") && key(1) != key(2), "{}", key(1));
    }
}
