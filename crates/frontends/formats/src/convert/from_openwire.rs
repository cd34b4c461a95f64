//! Converts a stored OpenWire message to a [`PortableMessage`].
//!
//! | OpenWire | portable |
//! |---|---|
//! | text | text |
//! | bytes | bytes |
//! | map | map |
//! | stream | list |
//! | object | object |
//! | message without a body, blob | none |
//! | JMSMessageID | message id |
//! | JMSCorrelationID, JMSType, JMSXUserID | correlation id, kind, user |
//! | JMSReplyTo a queue, a topic, a temporary topic | queue, topic, address |
//! | JMSXGroupID, JMSXGroupSeq | group, group sequence |
//! | JMSTimestamp, if not 0 | timestamp |
//! | delivery mode, priority, expiration | from the envelope |
//! | properties | properties, types kept |
//! | headers `content-type`, `content-encoding`, `amqp-message-id`, `app-id` of STOMP | their fields |
//!
//! Caveat: a compressed body that is not zlib, or inflates to more than [`INFLATED_BYTES_MAX`], is
//! delivered compressed, as bytes with the property `JMS_COMPRESSED`.

use std::borrow::Cow;

use broker::id::Millis;
use broker::record::Record;
use openwire::primitive::{Items, OpenwireValueRef, PrimitiveLimits};
use openwire::{
    CanonicalMessageRef, DestinationKind, DestinationRef, JavaStr, MessageIdRef, MessageKind,
};

use super::from_amqp::APPLICATION;
use super::owned::owned_body;
use super::{PortableBody, PortableMessage, PortableValue, ReplyDestination};
use crate::language::StoredLanguage;
use crate::openwire::temporary::stored_name;

/// Maximum inflated size of a compressed body.
pub const INFLATED_BYTES_MAX: usize = 64 << 20;
/// Marks a body that is delivered compressed.
pub const COMPRESSED: &str = "JMS_COMPRESSED";

/// Converts a stored OpenWire record. An unreadable one, which only a newer version could have
/// written, becomes its bare bytes.
pub fn portable<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    let envelope = &record.envelope;
    let Ok(message) = CanonicalMessageRef::parse(record.native) else {
        return super::bare_bytes(record);
    };
    let mut properties = properties(&message);
    let body = body(&message, &mut properties);
    let mut portable = PortableMessage {
        body,
        persistent: envelope.persistent,
        mqtt_qos: None,
        amqp10_fields: Vec::new(),
        priority: envelope.priority,
        message_id: message
            .message_id
            .map(|id| Cow::Owned(message_id_text(&id))),
        correlation_id: message.correlation_id.map(JavaStr::to_str),
        reply_to: message.reply_to.map(reply),
        kind: message.message_type.map(JavaStr::to_str),
        timestamp: u64::try_from(message.timestamp)
            .ok()
            .filter(|at| *at > 0)
            .map(Millis),
        expires: envelope.expires,
        user: message.user_id.map(JavaStr::to_str),
        group: message.group_id.map(JavaStr::to_str),
        group_sequence: message.group_id.map(|_| message.group_sequence),
        keys: None,
        content_type: None,
        content_encoding: None,
        properties,
    };
    let sender = message.producer_id.map(|id| id.connection_id.as_bytes());
    if sender.is_some_and(|id| id.starts_with(STOMP_CONNECTION.as_bytes())) {
        lift_stomp_headers(&mut portable);
    }
    portable
}

/// Some headers of STOMP are fields in the other protocols.
fn lift_stomp_headers(portable: &mut PortableMessage<'_>) {
    for (name, value) in std::mem::take(&mut portable.properties) {
        match (&*name, value) {
            ("content-type", PortableValue::Text(text)) => portable.content_type = Some(text),
            ("content-encoding", PortableValue::Text(text)) => {
                portable.content_encoding = Some(text)
            }
            ("amqp-message-id", PortableValue::Text(text)) => portable.message_id = Some(text),
            ("app-id", value) => portable.properties.push((APPLICATION.into(), value)),
            (_, value) => portable.properties.push((name, value)),
        }
    }
}

/// What operators are shown of a message beside its [`portable`] form.
pub struct JmsHeading {
    /// The interface of JMS, such as `MapMessage`.
    pub class: &'static str,
    pub destination: Option<String>,
    pub reply_to: Option<String>,
}

/// `None` if the record is unreadable.
pub fn heading(record: &Record<'_>) -> Option<JmsHeading> {
    let message = CanonicalMessageRef::parse(record.native).ok()?;
    let text = |destination: DestinationRef<'_>| DestinationRef::to_owned(destination).to_string();
    let part = crate::openwire::part_label::destination_of_part(&record.envelope);
    Some(JmsHeading {
        class: match message.kind {
            MessageKind::Plain => "Message",
            MessageKind::Bytes => "BytesMessage",
            MessageKind::Map => "MapMessage",
            MessageKind::Object => "ObjectMessage",
            MessageKind::Stream => "StreamMessage",
            MessageKind::Text => "TextMessage",
            MessageKind::Blob => "BlobMessage",
        },
        destination: part.or(message.destination).map(text),
        reply_to: message.reply_to.map(text),
    })
}

/// The JMSMessageID.
pub fn message_id_text(id: &MessageIdRef<'_>) -> String {
    MessageIdRef::to_owned(*id).to_string()
}

fn reply(destination: DestinationRef<'_>) -> ReplyDestination<'_> {
    let name = stored_name(destination.kind, destination.physical_name.to_str());
    match destination.kind {
        DestinationKind::Queue | DestinationKind::TempQueue => ReplyDestination::Queue(name),
        DestinationKind::Topic => ReplyDestination::Topic(name),
        DestinationKind::TempTopic => ReplyDestination::Address {
            address: name,
            key: Cow::Borrowed(""),
        },
    }
}

type Members<'a> = Vec<(Cow<'a, str>, PortableValue<'a>)>;

/// Stops at the first unreadable property.
fn properties<'a>(message: &CanonicalMessageRef<'a>) -> Members<'a> {
    let Ok(entries) = message.properties(PrimitiveLimits::default()) else {
        return Vec::new();
    };
    entries
        .map_while(Result::ok)
        .map(|(key, value)| (key.to_str(), scalar(value)))
        .collect()
}

pub(super) fn may_inflate(record: &Record<'_>) -> bool {
    CanonicalMessageRef::parse(record.native).is_ok_and(|message| message.compressed)
}

/// Whether the common form has a compressed body as it is stored.
pub(crate) fn stays_compressed(record: &Record<'_>, body: &PortableBody<'_>) -> bool {
    StoredLanguage::of(record) == StoredLanguage::Openwire
        && matches!(body, PortableBody::Bytes(Cow::Borrowed(_)))
        && may_inflate(record)
}

fn body<'a>(message: &CanonicalMessageRef<'a>, properties: &mut Members<'a>) -> PortableBody<'a> {
    let plain = match message.plain_content(INFLATED_BYTES_MAX) {
        Ok(None) => return PortableBody::None,
        Ok(Some(plain)) => plain,
        Err(_) => {
            properties.push((Cow::Borrowed(COMPRESSED), PortableValue::Bool(true)));
            return PortableBody::Bytes(Cow::Borrowed(message.content.unwrap_or_default()));
        }
    };
    let raw = match plain {
        Cow::Borrowed(plain) => return plain_body(message.kind, plain),
        Cow::Owned(inflated) => inflated,
    };
    // `raw` is a local buffer, so the body must own its data.
    owned_body(plain_body(message.kind, &raw))
}

pub fn plain_body(kind: MessageKind, plain: &[u8]) -> PortableBody<'_> {
    let limits = PrimitiveLimits::default();
    let read = match kind {
        MessageKind::Text => {
            openwire::body::decode_text(plain).map(|text| PortableBody::Text(text.to_str()))
        }
        MessageKind::Bytes => Ok(PortableBody::Bytes(Cow::Borrowed(plain))),
        MessageKind::Object => Ok(PortableBody::Object(Cow::Borrowed(plain))),
        MessageKind::Map => {
            openwire::primitive::PrimitiveMap::parse(plain, limits).and_then(|map| {
                map.map(|entry| entry.map(|(key, value)| (key.to_str(), scalar(value))))
                    .collect::<Result<_, _>>()
                    .map(PortableBody::Map)
            })
        }
        MessageKind::Stream => Items::stream(plain, limits)
            .map(|item| item.map(scalar))
            .collect::<Result<_, _>>()
            .map(PortableBody::List),
        MessageKind::Plain | MessageKind::Blob => Ok(PortableBody::None),
    };
    read.unwrap_or(PortableBody::Bytes(Cow::Borrowed(plain)))
}

pub fn scalar(value: OpenwireValueRef<'_>) -> PortableValue<'_> {
    match value {
        OpenwireValueRef::Null => PortableValue::Null,
        OpenwireValueRef::Bool(value) => PortableValue::Bool(value),
        OpenwireValueRef::Byte(value) => PortableValue::Byte(value),
        OpenwireValueRef::Char(value) => PortableValue::Char(value),
        OpenwireValueRef::Short(value) => PortableValue::Short(value),
        OpenwireValueRef::Int(value) => PortableValue::Int(value),
        OpenwireValueRef::Long(value) => PortableValue::Long(value),
        OpenwireValueRef::Double(value) => PortableValue::Double(value),
        OpenwireValueRef::Float(value) => PortableValue::Float(value),
        OpenwireValueRef::String(value) => PortableValue::Text(value.to_str()),
        OpenwireValueRef::Bytes(value) => PortableValue::Bytes(Cow::Borrowed(value)),
        OpenwireValueRef::Map(entries) => PortableValue::Map(
            entries
                .map_while(Result::ok)
                .map(|(key, value)| (key.to_str(), scalar(value)))
                .collect(),
        ),
        OpenwireValueRef::List(items) => {
            PortableValue::List(items.map_while(Result::ok).map(scalar).collect())
        }
    }
}

/// The connection ids of STOMP clients begin with it, and so do the ids of their messages.
pub const STOMP_CONNECTION: &str = "ID:troika-stomp-";
