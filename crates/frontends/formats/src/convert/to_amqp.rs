//! Converts a [`PortableMessage`] to AMQP properties and body, for delivery.
//!
//! | portable | AMQP |
//! |---|---|
//! | text | UTF-8; content-type `text/plain`, content-encoding `utf-8`, if none is given |
//! | bytes | bytes |
//! | object | bytes; content-type `application/x-java-serialized-object` |
//! | map, list | JSON; content-type `application/json`; bytes in it as base64 |
//! | message id, correlation id, kind, user | message-id, correlation-id, type, user-id |
//! | reply to a queue; a topic; an address | reply-to: its name; `amq.topic/key`; `address/key` |
//! | persistent | delivery-mode 2, else 1 |
//! | expires | expiration: what was left when the broker received it, in ms |
//! | timestamp | timestamp, in whole seconds |
//! | group, group sequence, keys | headers `JMSXGroupID`, `JMSXGroupSeq`, `KEYS` |
//! | property `JMSXAppID` | app-id |
//! | properties | headers, types kept; a character as text, a timestamp in whole seconds |
//!
//! A field holds 255 bytes. A longer text becomes a header, such as `x-correlation-id`, as in
//! RabbitMQ. Headers are limited to [`HEADERS_BYTES_MAX`], so that a content header fits the
//! smallest frame limit that clients negotiate in practice. Properties that do not fit are left
//! out, and the header `x-troika-dropped` counts them.

use std::borrow::Cow;

use amqp::error::SHORT_STRING_MAX;
use amqp::{AmqpValue, BasicProperties, ShortString, Table, TableRef};
use broker::id::Millis;
use broker::record::Envelope;

use super::from_amqp::{
    APPLICATION, GROUP, GROUP_SEQUENCE, KEYS, LONG_CORRELATION_ID, LONG_MESSAGE_ID, TOPIC_PREFIX,
};
use super::vouched::VouchedName;
use super::{PortableBody, PortableMessage, PortableValue, ReplyDestination, character, json};
use crate::language::StoredLanguage;

/// Maximum encoded size of all headers.
pub const HEADERS_BYTES_MAX: usize = 64 << 10;
/// Maximum nesting of maps and lists in a header.
pub(super) const DEPTH_MAX: usize = 32;

pub(super) const DROPPED: &str = "x-troika-dropped";
/// Replaces a reply-to that is too long for its field.
pub(super) const LONG_REPLY_TO: &str = "x-reply-to";
pub(super) const JSON: &str = "application/json";
pub(super) const SERIALIZED: &str = "application/x-java-serialized-object";

/// A message in AMQP's format.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AmqpMessage<'a> {
    /// Property flags and values, as on the wire.
    pub properties: Vec<u8>,
    pub body: Cow<'a, [u8]>,
}

/// Never fails: what AMQP cannot represent is dropped.
pub fn write<'p>(portable: &'p PortableMessage<'_>, envelope: &Envelope<'_>) -> AmqpMessage<'p> {
    write_with_headers(portable, envelope, &[])
}

/// The same with further headers, which are long strings of any bytes.
pub(super) fn write_with_headers<'p>(
    portable: &'p PortableMessage<'_>,
    envelope: &Envelope<'_>,
    further: &[(&str, &[u8])],
) -> AmqpMessage<'p> {
    let (body, default_type, default_encoding) = match &portable.body {
        PortableBody::None => (Cow::Borrowed(&b""[..]), None, None),
        PortableBody::Text(text) => (
            Cow::Borrowed(text.as_bytes()),
            Some("text/plain"),
            Some("utf-8"),
        ),
        PortableBody::Bytes(bytes) => (Cow::Borrowed(&**bytes), None, None),
        PortableBody::Object(bytes) => (Cow::Borrowed(&**bytes), Some(SERIALIZED), None),
        PortableBody::Map(entries) => {
            let text = json::of_map(entries).into_bytes();
            (Cow::Owned(text), Some(JSON), Some("utf-8"))
        }
        PortableBody::List(items) => {
            let text = json::of_list(items).into_bytes();
            (Cow::Owned(text), Some(JSON), Some("utf-8"))
        }
    };
    let mut long = Vec::new();
    let mut field = |header: &'static str, text: Option<Cow<'p, str>>| {
        let text = text?;
        if text.len() <= SHORT_STRING_MAX {
            return Some(text);
        }
        long.push((header, text));
        None
    };
    let borrowed = |text: &'p Option<Cow<'_, str>>| text.as_deref().map(Cow::Borrowed);
    let content_type = field(
        "x-content-type",
        borrowed(&portable.content_type).or(default_type.map(Cow::Borrowed)),
    );
    let content_encoding = field(
        "x-content-encoding",
        borrowed(&portable.content_encoding).or(default_encoding.map(Cow::Borrowed)),
    );
    let correlation_id = field(LONG_CORRELATION_ID, borrowed(&portable.correlation_id));
    let reply_to = field(LONG_REPLY_TO, portable.reply_to.as_ref().map(reply));
    let message_id = field(LONG_MESSAGE_ID, borrowed(&portable.message_id));
    let kind = field("x-type", borrowed(&portable.kind));
    let user_id = field("x-user-id", borrowed(&portable.user));
    let application = portable
        .properties
        .iter()
        .find_map(|(name, value)| match value {
            PortableValue::Text(text) if name == APPLICATION => Some(Cow::Borrowed(&**text)),
            _ => None,
        });
    let app_id = field("x-app-id", application);
    let expiration = portable
        .expires
        .map(|at| at.since(envelope.received).to_string());
    let long = long.iter().map(|(name, text)| (*name, text.as_bytes()));
    let headers = headers(portable, long.chain(further.iter().copied())).to_bytes();
    fn octets<'t>(text: &'t Option<Cow<'_, str>>) -> Option<&'t [u8]> {
        text.as_deref().map(str::as_bytes)
    }
    let properties = BasicProperties {
        content_type: octets(&content_type),
        content_encoding: octets(&content_encoding),
        headers: TableRef::parse(&headers)
            .ok()
            .filter(|table| !table.is_empty()),
        delivery_mode: Some(if portable.persistent { 2 } else { 1 }),
        priority: portable.priority,
        correlation_id: octets(&correlation_id),
        reply_to: octets(&reply_to),
        expiration: expiration.as_ref().map(String::as_bytes),
        message_id: octets(&message_id),
        timestamp: portable.timestamp.map(seconds),
        kind: octets(&kind),
        user_id: octets(&user_id),
        app_id: octets(&app_id),
        cluster_id: None,
    };
    // Cannot fail: the length of every text was checked above.
    let properties = properties.to_bytes().unwrap_or_else(|_| vec![0, 0]);
    AmqpMessage { properties, body }
}

fn seconds(at: Millis) -> u64 {
    at.0 / 1000
}

pub(super) fn reply<'p>(reply: &'p ReplyDestination<'_>) -> Cow<'p, str> {
    match reply {
        ReplyDestination::Queue(name) => Cow::Borrowed(name),
        ReplyDestination::Topic(key) => Cow::Owned(format!("{TOPIC_PREFIX}{key}")),
        ReplyDestination::Address { address, key } => Cow::Owned(format!("{address}/{key}")),
    }
}

fn headers<'h>(
    portable: &PortableMessage<'_>,
    long: impl Iterator<Item = (&'h str, &'h [u8])>,
) -> Table {
    let mut table = Table::new();
    let mut bytes = 0;
    let mut dropped = 0_i64;
    let mut push = |name: &str, value: AmqpValue| {
        let Ok(key) = ShortString::new(name) else {
            dropped += 1;
            return;
        };
        let mut size = Vec::new();
        value.encode(&mut size);
        if bytes + size.len() + name.len() + 1 > HEADERS_BYTES_MAX {
            dropped += 1;
            return;
        }
        bytes += size.len() + name.len() + 1;
        table.push(key, value);
    };
    for (header, octets) in long {
        push(header, AmqpValue::LongString(octets.into()));
    }
    if let Some(group) = &portable.group {
        push(GROUP, AmqpValue::from(&**group));
    }
    if let Some(number) = portable.group_sequence {
        push(GROUP_SEQUENCE, AmqpValue::I32(number));
    }
    if let Some(keys) = &portable.keys {
        push(KEYS, AmqpValue::from(&**keys));
    }
    for (name, property) in &portable.properties {
        let is_field = name == APPLICATION && matches!(property, PortableValue::Text(_));
        if !is_field && !VouchedName::is_claim_in(StoredLanguage::Amqp, name) {
            push(name, value(property, 0));
        }
    }
    if dropped > 0 {
        table.push(ShortString::literal(DROPPED), AmqpValue::I64(dropped));
    }
    table
}

fn value(scalar: &PortableValue<'_>, depth: usize) -> AmqpValue {
    match scalar {
        PortableValue::Null => AmqpValue::Void,
        PortableValue::Bool(value) => AmqpValue::Bool(*value),
        PortableValue::Byte(value) => AmqpValue::I8(*value),
        PortableValue::Short(value) => AmqpValue::I16(*value),
        PortableValue::Int(value) => AmqpValue::I32(*value),
        PortableValue::Long(value) => AmqpValue::I64(*value),
        PortableValue::Float(value) => AmqpValue::F32(*value),
        PortableValue::Double(value) => AmqpValue::F64(*value),
        PortableValue::Char(unit) => AmqpValue::from(character(*unit)),
        PortableValue::Text(text) => AmqpValue::from(&**text),
        PortableValue::Bytes(bytes) => AmqpValue::Bytes(bytes.to_vec()),
        PortableValue::Timestamp(at) => AmqpValue::Timestamp(seconds(*at)),
        PortableValue::Map(_) | PortableValue::List(_) if depth >= DEPTH_MAX => AmqpValue::Void,
        PortableValue::Map(entries) => {
            let mut table = Table::new();
            for (name, entry) in entries {
                if let Ok(key) = ShortString::new(name.as_bytes()) {
                    table.push(key, value(entry, depth + 1));
                }
            }
            AmqpValue::Table(table)
        }
        PortableValue::List(items) => {
            AmqpValue::Array(items.iter().map(|item| value(item, depth + 1)).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use amqp::PropertiesRef;
    use broker::record::Record;

    use super::super::from_amqp;
    use super::*;

    fn sample() -> PortableMessage<'static> {
        PortableMessage {
            body: PortableBody::Text("grüße".into()),
            persistent: true,
            mqtt_qos: None,
            amqp10_fields: Vec::new(),
            priority: Some(7),
            message_id: Some("id".into()),
            correlation_id: Some("corr".into()),
            reply_to: Some(ReplyDestination::Topic("a.b".into())),
            kind: Some("kind".into()),
            timestamp: Some(Millis(5_000)),
            expires: Some(Millis(61_000)),
            user: Some("guest".into()),
            group: Some("g".into()),
            group_sequence: Some(3),
            keys: Some("k1 k2".into()),
            content_type: Some("text/plain".into()),
            content_encoding: Some("utf-8".into()),
            properties: vec![
                ("JMSXAppID".into(), PortableValue::Text("app".into())),
                ("bool".into(), PortableValue::Bool(true)),
                ("byte".into(), PortableValue::Byte(-1)),
                ("short".into(), PortableValue::Short(-2)),
                ("int".into(), PortableValue::Int(-3)),
                ("long".into(), PortableValue::Long(-4)),
                ("float".into(), PortableValue::Float(1.5)),
                ("double".into(), PortableValue::Double(2.5)),
                ("text".into(), PortableValue::Text("t".into())),
                ("bytes".into(), PortableValue::Bytes(vec![0, 255].into())),
                ("null".into(), PortableValue::Null),
                (
                    "list".into(),
                    PortableValue::List(vec![
                        PortableValue::Int(1),
                        PortableValue::Text("x".into()),
                    ]),
                ),
                (
                    "map".into(),
                    PortableValue::Map(vec![("y".into(), PortableValue::Bool(false))]),
                ),
            ],
        }
    }

    fn envelope(written: &AmqpMessage<'_>) -> Envelope<'static> {
        let start = written.properties.len() as u32;
        Envelope {
            persistent: true,
            expires: Some(Millis(61_000)),
            body: start..start + written.body.len() as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(1_000))
        }
    }

    #[test]
    fn what_is_written_is_read_back() {
        let sample = sample();
        let written = write(
            &sample,
            &Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(1_000)),
        );
        let properties = PropertiesRef::parse(&written.properties).unwrap();
        assert_eq!(properties.expiration(), Some(&b"60000"[..]));
        let native = [&written.properties[..], &written.body].concat();
        let record = Record {
            envelope: envelope(&written),
            native: &native,
        };
        assert_eq!(from_amqp::portable(&record), sample);
    }

    #[test]
    fn maps_and_lists_become_json() {
        let entries = vec![
            ("a\"\n".into(), PortableValue::Int(1)),
            ("b".into(), PortableValue::Bytes(vec![1, 2, 3, 4].into())),
            (
                "c".into(),
                PortableValue::List(vec![
                    PortableValue::Double(f64::NAN),
                    PortableValue::Float(0.5),
                ]),
            ),
            ("d".into(), PortableValue::Char(0x61)),
        ];
        let portable = PortableMessage {
            body: PortableBody::Map(entries),
            ..PortableMessage::default()
        };
        let written = write(
            &portable,
            &Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(0)),
        );
        let json = str::from_utf8(&written.body).unwrap();
        assert_eq!(json, r#"{"a\"\n":1,"b":"AQIDBA==","c":[null,0.5],"d":"a"}"#);
    }

    #[test]
    fn what_does_not_fit_moves_to_headers_or_is_counted() {
        let long = "x".repeat(256);
        let large = "y".repeat(HEADERS_BYTES_MAX);
        let portable = PortableMessage {
            message_id: Some(long.as_str().into()),
            reply_to: Some(ReplyDestination::Queue("🙂".repeat(64).into())),
            properties: vec![
                ("large".into(), PortableValue::Text(large.as_str().into())),
                ("small".into(), PortableValue::Int(1)),
                (long.as_str().into(), PortableValue::Int(2)),
            ],
            ..PortableMessage::default()
        };
        let written = write(
            &portable,
            &Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(0)),
        );
        let properties = PropertiesRef::parse(&written.properties)
            .unwrap()
            .to_properties();
        let expected = Table::new()
            .with("x-reply-to", &*"🙂".repeat(64))
            .with("x-message-id", &*long)
            .with("small", 1)
            .with("x-troika-dropped", 2_i64);
        assert_eq!(properties.headers.unwrap().to_table(), expected);
        assert_eq!(properties.message_id, None);
    }
}
