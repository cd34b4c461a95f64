//! Converts a [`PortableMessage`] to RocketMQ's stored message format, for delivery.
//!
//! | portable | RocketMQ |
//! |---|---|
//! | text | UTF-8 bytes |
//! | bytes, object | bytes |
//! | map, list | JSON text; bytes in it as base64 |
//! | key of the message | `TAGS` |
//! | name of the message | `UNIQ_KEY`, made from it: the same at every delivery |
//! | keys | `KEYS` |
//! | group | `__SHARDINGKEY` |
//! | correlation id | `CORRELATION_ID` |
//! | timestamp, else when it was received | born timestamp |
//! | message id, kind, reply-to, user, content type and encoding | `TROIKA_MESSAGE_ID` … |
//! | properties | properties, as texts |
//!
//! The properties of a message are one text of at most 32,767 bytes. What does not fit is dropped,
//! the sender's last property first, then the converted fields; `TROIKA_DROPPED` counts them. A
//! name that RocketMQ reserves gets the prefix `TROIKA_`, so that no foreign message is taken for a
//! delayed or transactional one. A body is never changed to fit: see [`broker::partition_body`].

use std::borrow::Cow;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use broker::id::{MessageRef, Millis};
use broker::record::{Envelope, Record};
use remoting::message::properties::{self, name};
use remoting::message::{PROPERTIES_BYTES_MAX, RemotingRecord as Stored, UniqueKey, body_crc};

use super::vouched::{ROCKETMQ_USER, VouchedName};
use super::{
    PortableBody, PortableMessage, PortableValue, ReplyDestination, character, from_rocketmq, json,
};
use crate::conversions::{Conversion, ConvertedForm};
use crate::language::StoredLanguage;

/// Space reserved for the marker that counts dropped properties.
const MARKER_BYTES: usize = 48;

const DROPPED: &str = "TROIKA_DROPPED";
const MESSAGE_ID: &str = "TROIKA_MESSAGE_ID";
const KIND: &str = "TROIKA_TYPE";
pub(super) const REPLY_TO: &str = "TROIKA_REPLY_TO";
const CONTENT_TYPE: &str = "TROIKA_CONTENT_TYPE";
const CONTENT_ENCODING: &str = "TROIKA_CONTENT_ENCODING";
const GROUP_SEQUENCE: &str = "TROIKA_GROUP_SEQUENCE";

/// The queue position from which a message is read.
#[derive(Clone, Copy, Debug)]
pub struct RocketmqLocation<'a> {
    pub topic: &'a str,
    pub queue_id: i32,
    pub queue_offset: i64,
    pub message: MessageRef,
    /// The address at which this client can query the message.
    pub host: SocketAddr,
    /// The broker's address for message ids; the same for all clients.
    pub own_host: SocketAddr,
}

/// What is the same for all readers of a message.
struct ConvertedFields<'a> {
    body: Cow<'a, [u8]>,
    body_crc: i32,
    born: Millis,
    properties: String,
}

pub fn write(
    portable: &PortableMessage<'_>,
    envelope: &Envelope<'_>,
    location: &RocketmqLocation<'_>,
    out: &mut Vec<u8>,
) {
    encode(
        &convert(portable, envelope, location),
        envelope,
        location,
        out,
    );
}

/// Converts a record like [`write()`], for a message that other groups may read, too.
pub fn write_shared(
    record: &Record<'_>,
    location: &RocketmqLocation<'_>,
    conversion: Conversion<'_>,
    out: &mut Vec<u8>,
) {
    let envelope = &record.envelope;
    let shared = conversion.shared(ConvertedForm::Rocketmq, record, || {
        let portable = super::portable(record);
        let fields = convert(&portable, envelope, location);
        let bytes = fields.body.len() + fields.properties.len();
        let owned = ConvertedFields {
            body: Cow::Owned(fields.body.into_owned()),
            body_crc: fields.body_crc,
            born: fields.born,
            properties: fields.properties,
        };
        ((location.own_host, owned), bytes)
    });
    match shared.filter(|(own_host, _)| *own_host == location.own_host) {
        Some((_, fields)) => encode(fields, envelope, location, out),
        None => write(&super::portable(record), envelope, location, out),
    }
}

#[inline]
fn convert<'p>(
    portable: &'p PortableMessage<'_>,
    envelope: &Envelope<'_>,
    location: &RocketmqLocation<'_>,
) -> ConvertedFields<'p> {
    let mut text = PropertiesText::default();
    let unique = unique_key(location.message, location.own_host).to_string();
    text.add(name::UNIQ_KEY, &unique);
    text.add(name::TAGS, envelope.key);
    let body = body_bytes(&portable.body);
    translated(portable, &mut text);
    for (key, value) in &portable.properties {
        // The tag is the message key; a property of that name is ignored.
        if key == name::TAGS || VouchedName::is_claim_in(StoredLanguage::Rocketmq, key) {
            continue;
        }
        let value = scalar_text(value);
        if from_rocketmq::is_reserved(key) {
            text.add(&format!("TROIKA_{key}"), &value);
        } else {
            text.add(key, &value);
        }
    }
    ConvertedFields {
        body_crc: body_crc(&body),
        body,
        born: portable.timestamp.unwrap_or(envelope.received),
        properties: text.finish(),
    }
}

fn encode(
    fields: &ConvertedFields<'_>,
    envelope: &Envelope<'_>,
    location: &RocketmqLocation<'_>,
    out: &mut Vec<u8>,
) {
    let stored = Stored {
        body_crc: fields.body_crc,
        queue_id: location.queue_id,
        flag: 0,
        queue_offset: location.queue_offset,
        physical_offset: location.message.as_u64() as i64,
        sys_flag: 0,
        born_timestamp: fields.born.0 as i64,
        born_host: location.host,
        store_timestamp: envelope.received.0 as i64,
        store_host: location.host,
        reconsume_times: i32::try_from(envelope.attempts).unwrap_or(i32::MAX),
        prepared_transaction_offset: 0,
        body: &fields.body,
        topic: location.topic,
        properties: &fields.properties,
    };
    // All lengths were checked above; a topic name has at most 255 bytes.
    let written = stored.encode(out);
    debug_assert!(written.is_ok(), "{written:?}");
}

/// The unique key of a message from another protocol, made of its reference.
pub fn unique_key(message: MessageRef, host: SocketAddr) -> UniqueKey {
    let raw = message.as_u64();
    UniqueKey {
        ip: host.ip(),
        process: host.port(),
        class_loader: (raw >> 32) as i32,
        month_ms: raw as i32,
        counter: 0,
    }
}

/// The message that such a key refers to; `None` for keys of RocketMQ producers.
pub fn message_of_key(key: &UniqueKey) -> Option<MessageRef> {
    let raw = u64::from(key.class_loader as u32) << 32 | u64::from(key.month_ms as u32);
    MessageRef::from_u64(raw).filter(|_| key.counter == 0)
}

fn translated(portable: &PortableMessage<'_>, text: &mut PropertiesText) {
    let mut add = |key: &str, value: &Option<Cow<'_, str>>| {
        if let Some(value) = value {
            text.add(key, value);
        }
    };
    add(name::KEYS, &portable.keys);
    add(name::SHARDING_KEY, &portable.group);
    add(name::CORRELATION_ID, &portable.correlation_id);
    add(MESSAGE_ID, &portable.message_id);
    add(KIND, &portable.kind);
    add(ROCKETMQ_USER, &portable.user);
    add(CONTENT_TYPE, &portable.content_type);
    add(CONTENT_ENCODING, &portable.content_encoding);
    if let Some(sequence) = portable.group_sequence {
        text.add(GROUP_SEQUENCE, &sequence.to_string());
    }
    match &portable.reply_to {
        None => {}
        Some(ReplyDestination::Queue(queue)) => text.add(REPLY_TO, &format!("queue://{queue}")),
        Some(ReplyDestination::Topic(topic)) => text.add(REPLY_TO, &format!("topic://{topic}")),
        Some(ReplyDestination::Address { address, key }) => {
            text.add(REPLY_TO, &format!("address://{address}/{key}"));
        }
    }
}

/// Builds the properties text and counts what does not fit.
#[derive(Default)]
struct PropertiesText {
    text: String,
    dropped: usize,
}

impl PropertiesText {
    fn add(&mut self, key: &str, value: &str) {
        // RocketMQ's format has no empty keys or values, and neither may contain the separators.
        let is_separator = |byte: u8| byte == 1 || byte == 2;
        if key.is_empty() || value.is_empty() {
            return;
        }
        let room = PROPERTIES_BYTES_MAX - MARKER_BYTES - self.text.len();
        if key.len() + value.len() + 2 > room
            || key.bytes().any(is_separator)
            || value.bytes().any(is_separator)
        {
            self.dropped += 1;
            return;
        }
        properties::append(&mut self.text, key, value);
    }

    fn finish(mut self) -> String {
        if self.dropped > 0 {
            properties::append(&mut self.text, DROPPED, &self.dropped.to_string());
        }
        self.text
    }
}

pub(crate) fn body_bytes<'b>(body: &'b PortableBody<'_>) -> Cow<'b, [u8]> {
    match body {
        PortableBody::None => Cow::Borrowed(&[]),
        PortableBody::Text(text) => Cow::Borrowed(text.as_bytes()),
        PortableBody::Bytes(bytes) | PortableBody::Object(bytes) => Cow::Borrowed(bytes),
        PortableBody::Map(members) => Cow::Owned(json::of_map(members).into_bytes()),
        PortableBody::List(items) => Cow::Owned(json::of_list(items).into_bytes()),
    }
}

pub(super) fn scalar_text<'s>(scalar: &'s PortableValue<'_>) -> Cow<'s, str> {
    match scalar {
        PortableValue::Null => Cow::Borrowed(""),
        PortableValue::Bool(value) => Cow::Borrowed(if *value { "true" } else { "false" }),
        PortableValue::Byte(value) => value.to_string().into(),
        PortableValue::Short(value) => value.to_string().into(),
        PortableValue::Int(value) => value.to_string().into(),
        PortableValue::Long(value) => value.to_string().into(),
        // Convert through text, so that 1.1 stays 1.1.
        PortableValue::Float(value) => {
            java_double(value.to_string().parse().unwrap_or(f64::NAN)).into()
        }
        PortableValue::Double(value) => java_double(*value).into(),
        PortableValue::Char(unit) => character(*unit).into(),
        PortableValue::Text(text) => Cow::Borrowed(text),
        PortableValue::Bytes(bytes) => STANDARD.encode(bytes).into(),
        PortableValue::Map(members) => json::of_map(members).into(),
        PortableValue::List(items) => json::of_list(items).into(),
        PortableValue::Timestamp(at) => at.0.to_string().into(),
    }
}

fn java_double(value: f64) -> String {
    if value.is_nan() {
        return "NaN".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    let mut text = Vec::new();
    remoting::java::append_double(value, &mut text);
    String::from_utf8(text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use broker::id::{Index, Millis, ShardId};

    use super::*;

    fn location() -> RocketmqLocation<'static> {
        RocketmqLocation {
            topic: "T",
            queue_id: 3,
            queue_offset: 5,
            message: MessageRef::new(ShardId::LOG, Index(9), 2),
            host: "10.0.0.1:10911".parse().unwrap(),
            own_host: "127.0.0.1:10911".parse().unwrap(),
        }
    }

    fn written(portable: &PortableMessage<'_>) -> Vec<u8> {
        let envelope = Envelope::new(StoredLanguage::Amqp.id(), "T", "TagA", Millis(77));
        let mut out = Vec::new();
        write(portable, &envelope, &location(), &mut out);
        out
    }

    #[test]
    fn a_foreign_message_reads_as_one_of_rocketmq() {
        let portable = PortableMessage {
            body: PortableBody::Map(vec![
                ("a".into(), PortableValue::Int(1)),
                (
                    "b".into(),
                    PortableValue::List(vec![
                        PortableValue::Text("q\"".into()),
                        PortableValue::Null,
                    ]),
                ),
                ("c".into(), PortableValue::Bytes(Cow::Borrowed(b"hi!!"))),
            ]),
            keys: Some("k1 k2".into()),
            group: Some("g".into()),
            message_id: Some("ID:1".into()),
            properties: vec![
                ("n".into(), PortableValue::Double(1.5)),
                ("DELAY".into(), PortableValue::Text("3".into())),
                ("bad".into(), PortableValue::Text("\u{1}".into())),
            ],
            ..PortableMessage::default()
        };
        let bytes = written(&portable);
        let (stored, size) = Stored::decode(&bytes).unwrap();
        assert_eq!(size, bytes.len());
        assert_eq!(stored.body, br#"{"a":1,"b":["q\"",null],"c":"aGkhIQ=="}"#);
        assert_eq!(
            (stored.topic, stored.queue_id, stored.queue_offset),
            ("T", 3, 5)
        );
        let properties = stored.properties();
        for (key, value) in [
            ("TAGS", "TagA"),
            ("KEYS", "k1 k2"),
            ("__SHARDINGKEY", "g"),
            ("TROIKA_MESSAGE_ID", "ID:1"),
            ("n", "1.5"),
            ("TROIKA_DELAY", "3"),
            ("TROIKA_DROPPED", "1"),
            ("UNIQ_KEY", "7F0000012A9F00000000000090020000"),
        ] {
            assert_eq!(properties.get(key), Some(value), "{key}");
        }
        assert_eq!(properties.get("DELAY"), None);
        assert_eq!(bytes, written(&portable), "the same at every delivery");
    }

    #[test]
    fn properties_that_do_not_fit_are_dropped_and_counted() {
        let properties = (0..40)
            .map(|n| {
                (
                    format!("p{n}").into(),
                    PortableValue::Text("x".repeat(1000).into()),
                )
            })
            .collect();
        let bytes = written(&PortableMessage {
            properties,
            ..PortableMessage::default()
        });
        let (stored, _) = Stored::decode(&bytes).unwrap();
        assert!(stored.properties.len() <= PROPERTIES_BYTES_MAX);
        assert!(stored.properties().get("p0").is_some());
        assert_eq!(stored.properties().get("p39"), None);
        let dropped: usize = stored.properties().get(DROPPED).unwrap().parse().unwrap();
        assert_eq!(
            stored
                .properties()
                .iter()
                .filter(|(k, _)| k.starts_with('p'))
                .count(),
            40 - dropped
        );
    }

    #[test]
    fn what_goes_out_and_comes_back_keeps_its_meaning() {
        let portable = PortableMessage {
            body: PortableBody::Text("hello".into()),
            correlation_id: Some("c".into()),
            timestamp: Some(Millis(5)),
            properties: vec![("own".into(), PortableValue::Text("kept".into()))],
            ..PortableMessage::default()
        };
        let native = written(&portable);
        let envelope = Envelope::new(StoredLanguage::Rocketmq.id(), "T", "TagA", Millis(77));
        let record = broker::record::Record {
            envelope,
            native: &native,
        };
        let back = from_rocketmq::portable(&record);
        assert_eq!(back.body, PortableBody::Bytes(Cow::Borrowed(b"hello")));
        assert_eq!(back.correlation_id, portable.correlation_id);
        assert_eq!(back.timestamp, portable.timestamp);
        assert!(
            back.properties
                .contains(&("own".into(), PortableValue::Text("kept".into())))
        );
        assert!(
            back.properties
                .contains(&("TAGS".into(), PortableValue::Text("TagA".into())))
        );
    }
}
