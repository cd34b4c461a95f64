//! Converts a [`PortableMessage`] to an OpenWire message, for delivery.
//!
//! | portable | OpenWire |
//! |---|---|
//! | text, none | text message, message without a body |
//! | bytes; object | bytes message; object message |
//! | map | map message |
//! | list | stream message; maps and lists in it become OpenWire maps and lists |
//! | message id | text of the MessageId; its other fields identify the stored record |
//! | correlation id, kind, user, group | JMSCorrelationID, JMSType, JMSXUserID, JMSXGroupID |
//! | reply to a queue, a topic | JMSReplyTo |
//! | reply to a temporary queue or topic of AMQP 1.0 | JMSReplyTo, temporary |
//! | reply to an address | property `TROIKA_REPLY_TO` |
//! | keys, content type and encoding | `KEYS`, `TROIKA_CONTENT_TYPE`, `TROIKA_CONTENT_ENCODING` |
//! | MQTT's QoS | property `ActiveMQ.MQTT.QoS` |
//! | further fields of AMQP 1.0 | properties `JMS_AMQP_…` |
//! | timestamp, else when it was received | JMSTimestamp |
//! | properties | properties, types kept; a timestamp is a long of milliseconds |
//!
//! Texts too long for an OpenWire string are dropped; the property `TROIKA_DROPPED` counts them.

use std::borrow::Cow;

use broker::id::MessageRef;
use broker::record::{Envelope, Record};
use openwire::primitive::{OpenwireValue, encode_map, encode_stream};
use openwire::{
    BaseCommand, Destination, DestinationKind, JavaString, Message, MessageId, MessageKind,
    ProducerId, TIGHT_STRING_BYTES_MAX,
};

use super::from_mqtt::MQTT_QOS;
use super::vouched::VouchedName;
use super::{JMS_PRIORITY_DEFAULT, PortableBody, PortableMessage, PortableValue, ReplyDestination};
use crate::conversions::{Conversion, ConvertedForm};
use crate::language::StoredLanguage;
use crate::openwire::temporary::{is_temporary_name, shown_temporary_name};

pub(super) const DROPPED: &str = "TROIKA_DROPPED";
const REPLY_TO: &str = "TROIKA_REPLY_TO";
pub const CONTENT_TYPE: &str = "TROIKA_CONTENT_TYPE";
pub const CONTENT_ENCODING: &str = "TROIKA_CONTENT_ENCODING";
const KEYS: &str = "KEYS";

/// Producer id of all messages from other protocols. With the record's number it gives a message
/// the same id at every delivery; clients need this to detect duplicates.
pub const FOREIGN_PRODUCER: &str = "ID:troika-foreign";

/// The message without its destination and per-delivery fields.
pub fn message<'a>(
    portable: &PortableMessage<'a>,
    envelope: &Envelope<'_>,
    name: MessageRef,
) -> Message<'a> {
    let (kind, content) = content(&portable.body);
    let mut message = without_content(portable, kind, envelope, name);
    message.content = content;
    message
}

#[inline(always)]
fn without_content<'a>(
    portable: &PortableMessage<'_>,
    kind: MessageKind,
    envelope: &Envelope<'_>,
    name: MessageRef,
) -> Message<'a> {
    let mut fields = PropertiesBuilder::default();
    let correlation_id = fields.text(&portable.correlation_id);
    let message_type = fields.text(&portable.kind);
    let user_id = fields.text(&portable.user);
    let group_id = fields.text(&portable.group);
    let text_view = fields.text(&portable.message_id);
    for (key, text) in [
        (KEYS, &portable.keys),
        (CONTENT_TYPE, &portable.content_type),
        (CONTENT_ENCODING, &portable.content_encoding),
    ] {
        if let Some(text) = text {
            fields.add(key, OpenwireValue::String((&**text).into()));
        }
    }
    if let Some(qos) = portable.mqtt_qos {
        fields.add(MQTT_QOS, OpenwireValue::Int(qos.into()));
    }
    let is_temporary =
        |name| envelope.language == StoredLanguage::Amqp10.id() && is_temporary_name(name);
    let reply_to = match &portable.reply_to {
        None => None,
        Some(ReplyDestination::Queue(name)) if is_temporary(name) => Some(Destination::new(
            DestinationKind::TempQueue,
            shown_temporary_name(name),
        )),
        Some(ReplyDestination::Address { address, key })
            if key.is_empty() && is_temporary(address) =>
        {
            Some(Destination::new(
                DestinationKind::TempTopic,
                shown_temporary_name(address),
            ))
        }
        Some(ReplyDestination::Queue(queue)) => Some(Destination::queue(&**queue)),
        Some(ReplyDestination::Topic(topic)) => Some(Destination::topic(&**topic)),
        Some(ReplyDestination::Address { address, key }) if address.is_empty() => {
            Some(Destination::queue(&**key))
        }
        Some(ReplyDestination::Address { address, key }) => {
            fields.add(
                REPLY_TO,
                OpenwireValue::String(format!("address://{address}/{key}").into()),
            );
            None
        }
    };
    for (key, scalar) in portable.amqp10_fields.iter().chain(&portable.properties) {
        if !VouchedName::is_claim_in(StoredLanguage::Openwire, key) {
            fields.add(key, value(scalar));
        }
    }
    let producer_id = ProducerId {
        connection_id: FOREIGN_PRODUCER.into(),
        value: 0,
        session_id: 0,
    };
    Message {
        base: BaseCommand::default(),
        kind,
        producer_id: Some(producer_id.clone()),
        message_id: Some(MessageId {
            text_view,
            producer_id: Some(producer_id),
            producer_sequence_id: name.as_u64().cast_signed(),
            broker_sequence_id: 0,
        }),
        group_id,
        group_sequence: portable.group_sequence.unwrap_or(0),
        correlation_id,
        persistent: portable.persistent,
        expiration: envelope.expires.map_or(0, |at| at.0.cast_signed()),
        priority: portable
            .priority
            .unwrap_or(JMS_PRIORITY_DEFAULT)
            .min(9)
            .cast_signed(),
        reply_to,
        timestamp: portable
            .timestamp
            .unwrap_or(envelope.received)
            .0
            .cast_signed(),
        message_type,
        content: None,
        marshalled_properties: fields.finish(),
        user_id,
        ..Message::default()
    }
}

/// Converts a record like [`message`], for a message that other subscribers may get, too.
pub fn shared<'a>(
    record: &Record<'a>,
    name: MessageRef,
    conversion: Conversion<'a>,
) -> Message<'a> {
    let convert = || message(&super::portable(record), &record.envelope, name);
    let shared = conversion.shared(ConvertedForm::Openwire, record, || {
        let portable = super::portable(record);
        let (kind, content) = content(&portable.body);
        let content = content.map(Cow::into_owned);
        let head = without_content(&portable, kind, &record.envelope, name);
        let bytes = content.as_ref().map_or(0, Vec::len)
            + head.marshalled_properties.as_ref().map_or(0, |it| it.len());
        ((head, content), bytes)
    });
    shared.map_or_else(convert, |(head, content)| Message {
        content: content.as_deref().map(Cow::Borrowed),
        ..head.clone()
    })
}

#[derive(Default)]
struct PropertiesBuilder {
    properties: Vec<(JavaString, OpenwireValue)>,
    dropped: i32,
}

impl PropertiesBuilder {
    /// A field of the message itself; dropped if it is too long.
    fn text(&mut self, text: &Option<Cow<'_, str>>) -> Option<JavaString> {
        let text = JavaString::from(&**text.as_ref()?);
        if text.as_bytes().len() > TIGHT_STRING_BYTES_MAX {
            self.dropped += 1;
            return None;
        }
        Some(text)
    }

    fn add(&mut self, key: &str, value: OpenwireValue) {
        let key = JavaString::from(key);
        if key.is_empty() || key.as_bytes().len() > TIGHT_STRING_BYTES_MAX {
            self.dropped += 1;
        } else {
            self.properties.push((key, value));
        }
    }

    fn finish<'a>(mut self) -> Option<Cow<'a, [u8]>> {
        if self.dropped > 0 {
            self.properties
                .push((DROPPED.into(), OpenwireValue::Int(self.dropped)));
        }
        if self.properties.is_empty() {
            return None;
        }
        let mut bytes = Vec::new();
        encode_map(&self.properties, &mut bytes);
        Some(Cow::Owned(bytes))
    }
}

/// The kind and the content of a message with this body.
pub fn content<'a>(body: &PortableBody<'a>) -> (MessageKind, Option<Cow<'a, [u8]>>) {
    match body {
        PortableBody::None => (MessageKind::Plain, None),
        PortableBody::Text(text) => (
            MessageKind::Text,
            Some(Cow::Owned(openwire::body::encode_text(text))),
        ),
        PortableBody::Bytes(bytes) => (MessageKind::Bytes, Some(bytes.clone())),
        PortableBody::Object(bytes) => (MessageKind::Object, Some(bytes.clone())),
        PortableBody::Map(members) => {
            let mut bytes = Vec::new();
            encode_map(&entries(members), &mut bytes);
            (MessageKind::Map, Some(Cow::Owned(bytes)))
        }
        PortableBody::List(items) => {
            let mut bytes = Vec::new();
            encode_stream(&items.iter().map(value).collect::<Vec<_>>(), &mut bytes);
            (MessageKind::Stream, Some(Cow::Owned(bytes)))
        }
    }
}

/// Drops entries whose key is too long for an OpenWire map.
fn entries(members: &[(Cow<'_, str>, PortableValue<'_>)]) -> Vec<(JavaString, OpenwireValue)> {
    members
        .iter()
        .map(|(key, scalar)| (JavaString::from(&**key), value(scalar)))
        .filter(|(key, _)| key.as_bytes().len() <= TIGHT_STRING_BYTES_MAX)
        .collect()
}

fn value(scalar: &PortableValue<'_>) -> OpenwireValue {
    match scalar {
        PortableValue::Null => OpenwireValue::Null,
        PortableValue::Bool(value) => OpenwireValue::Bool(*value),
        PortableValue::Byte(value) => OpenwireValue::Byte(*value),
        PortableValue::Short(value) => OpenwireValue::Short(*value),
        PortableValue::Int(value) => OpenwireValue::Int(*value),
        PortableValue::Long(value) => OpenwireValue::Long(*value),
        PortableValue::Float(value) => OpenwireValue::Float(*value),
        PortableValue::Double(value) => OpenwireValue::Double(*value),
        PortableValue::Char(value) => OpenwireValue::Char(*value),
        PortableValue::Text(text) => OpenwireValue::String((&**text).into()),
        PortableValue::Bytes(bytes) => OpenwireValue::Bytes(bytes.to_vec()),
        PortableValue::Map(members) => OpenwireValue::Map(entries(members)),
        PortableValue::List(items) => OpenwireValue::List(items.iter().map(value).collect()),
        PortableValue::Timestamp(at) => OpenwireValue::Long(at.0.cast_signed()),
    }
}

#[cfg(test)]
mod tests {
    use broker::id::{Index, Millis, ShardId};
    use broker::record::Record;

    use super::*;
    use crate::convert::from_openwire;

    fn name() -> MessageRef {
        MessageRef::new(ShardId::LOG, Index(9), 2)
    }

    /// Converts a message to OpenWire and back, and shows the result.
    fn round_trip(portable: &PortableMessage<'_>, look: impl FnOnce(&PortableMessage<'_>)) {
        let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(77));
        envelope.persistent = portable.persistent;
        envelope.expires = portable.expires;
        envelope.priority = portable.priority;
        let message = message(portable, &envelope, name());
        let mut native = Vec::new();
        let body = openwire::encode_canonical(&message, &mut native).unwrap();
        envelope.body = body.start as u32..body.end as u32;
        look(&from_openwire::portable(&Record {
            envelope,
            native: &native,
        }));
    }

    #[test]
    fn what_both_languages_have_survives() {
        let scalars = vec![
            ("null".into(), PortableValue::Null),
            ("bool".into(), PortableValue::Bool(true)),
            ("byte".into(), PortableValue::Byte(-1)),
            ("short".into(), PortableValue::Short(-2)),
            ("int".into(), PortableValue::Int(3)),
            ("long".into(), PortableValue::Long(i64::MIN)),
            ("float".into(), PortableValue::Float(1.5)),
            ("double".into(), PortableValue::Double(-0.1)),
            ("char".into(), PortableValue::Char(0xD83D)),
            ("text".into(), PortableValue::Text("a\0é😀".into())),
            (
                "bytes".into(),
                PortableValue::Bytes(Cow::Borrowed(b"\x00\xFF")),
            ),
            (
                "list".into(),
                PortableValue::List(vec![PortableValue::Int(1), PortableValue::Null]),
            ),
            (
                "map".into(),
                PortableValue::Map(vec![("k".into(), PortableValue::Bool(false))]),
            ),
        ];
        let items = scalars.iter().map(|(_, scalar)| scalar.clone()).collect();
        for body in [
            PortableBody::None,
            PortableBody::Text("a\0é😀".into()),
            PortableBody::Bytes(Cow::Borrowed(b"\x00\x01")),
            PortableBody::Map(scalars.clone()),
            PortableBody::List(items),
        ] {
            let portable = PortableMessage {
                body,
                persistent: true,
                priority: Some(7),
                message_id: Some("ID:m".into()),
                correlation_id: Some("c".into()),
                reply_to: Some(ReplyDestination::Queue("r".into())),
                kind: Some("news".into()),
                timestamp: Some(Millis(5)),
                expires: Some(Millis(99)),
                user: Some("u".into()),
                group: Some("g".into()),
                group_sequence: Some(3),
                properties: scalars.clone(),
                ..PortableMessage::default()
            };
            round_trip(&portable, |back| assert_eq!(*back, portable));
        }
    }

    #[test]
    fn what_has_no_place_is_shown_as_a_property_or_counted() {
        let long = "x".repeat(40_000);
        let portable = PortableMessage {
            body: PortableBody::Object(Cow::Borrowed(b"obj")),
            reply_to: Some(ReplyDestination::Address {
                address: "ex".into(),
                key: "k".into(),
            }),
            correlation_id: Some(long.as_str().into()),
            keys: Some("k1".into()),
            content_type: Some("text/x".into()),
            properties: vec![
                (long.as_str().into(), PortableValue::Int(1)),
                ("when".into(), PortableValue::Timestamp(Millis(8))),
            ],
            ..PortableMessage::default()
        };
        round_trip(&portable, |back| {
            assert_eq!(back.body, PortableBody::Object(Cow::Borrowed(b"obj")));
            assert_eq!((&back.correlation_id, &back.reply_to), (&None, &None));
            assert_eq!(back.timestamp, Some(Millis(77)), "when it was received");
            assert_eq!(
                back.message_id.as_deref(),
                Some(&*format!("{FOREIGN_PRODUCER}:0:0:{}", name().as_u64())),
                "named after our record"
            );
            let shown: Vec<_> = back
                .properties
                .iter()
                .map(|(key, value)| (&**key, value.clone()))
                .collect();
            assert_eq!(
                shown,
                [
                    ("KEYS", PortableValue::Text("k1".into())),
                    ("TROIKA_CONTENT_TYPE", PortableValue::Text("text/x".into())),
                    (
                        "TROIKA_REPLY_TO",
                        PortableValue::Text("address://ex/k".into())
                    ),
                    ("when", PortableValue::Long(8)),
                    ("TROIKA_DROPPED", PortableValue::Int(2)),
                ]
            );
        });
    }
}
