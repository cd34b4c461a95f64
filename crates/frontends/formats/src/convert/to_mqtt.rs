//! Converts a message of another protocol to MQTT, for delivery.
//!
//! | portable | MQTT |
//! |---|---|
//! | bytes, object | the payload |
//! | text; map, list | UTF-8; JSON, with the content type `application/json`. Both with the payload format indicator |
//! | persistent | QoS 1, else 0, unless the property `ActiveMQ.MQTT.QoS` names one |
//! | property `ActiveMQ.Retain` | the retain flag as published |
//! | content type, expires | the same |
//! | correlation id | correlation data: the bytes that its text form stands for |
//! | reply to a topic; property `x-reply-to-topic`; `TROIKA_REPLY_TO` with `topic://` | response topic |
//! | group, group sequence, keys | user properties `JMSXGroupID`, `JMSXGroupSeq`, `KEYS` |
//! | texts, numbers, booleans; timestamps; null | user properties; in seconds; empty |
//! | annotations of AMQP 1.0 | user properties |
//! | a number or a boolean as the body of AMQP 1.0 | its text |
//!
//! The user property `x-troika-dropped` counts other properties, texts that MQTT cannot hold, and a reply address that
//! is no topic. Lost: message id, kind, user, timestamp, priority and content encoding.

use std::borrow::Cow;

use amqp::PropertiesRef;
use amqp::properties::Property;
use broker::record::Record;
use mqtt::{FIELD_BYTES_MAX, MqttProperty, Qos, check_topic};

use super::from_amqp::{self, GROUP, GROUP_SEQUENCE, KEYS, LONG_CORRELATION_ID};
use super::from_mqtt::{MQTT_QOS, REPLY_TO_TOPIC};
use super::to_amqp::{DROPPED, JSON, LONG_REPLY_TO, SERIALIZED};
use super::to_rocketmq::{REPLY_TO, scalar_text};
use super::vouched::VouchedName;
use super::{PortableBody, PortableMessage, PortableValue, ReplyDestination, amqp10_extras, json};
use crate::amqp10::address::{TOPICS, reply_destination};
use crate::amqp10::ids::TypedId;
use crate::language::StoredLanguage;
use crate::mqtt::delivery::MqttDelivery;
use crate::mqtt::topics::TopicMapping;

const RETAIN: &str = "ActiveMQ.Retain";

/// Never fails: what MQTT cannot represent is dropped.
pub(crate) fn delivery<'r>(
    record: &Record<'r>,
    mapping: TopicMapping,
    exchange: &str,
) -> MqttDelivery<'r> {
    of_portable(super::portable(record), record, mapping, exchange)
}

/// The same, if the caller has the common form of the record.
#[inline]
pub(crate) fn of_portable<'r>(
    mut portable: PortableMessage<'r>,
    record: &Record<'r>,
    mapping: TopicMapping,
    exchange: &str,
) -> MqttDelivery<'r> {
    if StoredLanguage::of(record) == StoredLanguage::Amqp10 {
        amqp10_extras::add_for_mqtt(record, &mut portable);
        if let Some(value) = amqp10_extras::scalar_body(record, &portable.body) {
            portable.body = PortableBody::Text(text_of(&value).into_owned().into());
        }
    }
    let mut writer = MqttPropertiesWriter::default();
    let payload = writer.payload(
        std::mem::take(&mut portable.body),
        portable.content_type.as_deref(),
    );
    writer.correlation_data(record, &portable);
    let mut qos = if portable.persistent {
        Qos::AtLeastOnce
    } else {
        Qos::AtMostOnce
    };
    let (mut retain, mut reply) = (false, portable.reply_to.clone());
    let mut reply_key = None;
    let sequence = portable
        .group_sequence
        .filter(|number| *number != 0)
        .map(|number| number.to_string());
    let fields = [
        (GROUP, portable.group.as_deref()),
        (GROUP_SEQUENCE, sequence.as_deref()),
        (KEYS, portable.keys.as_deref()),
    ];
    for (name, text) in fields {
        text.into_iter().for_each(|text| writer.user(name, text));
    }
    for (name, value) in &portable.properties {
        match (&**name, value) {
            (REPLY_TO_TOPIC, PortableValue::Text(key)) => reply_key = Some(key.clone()),
            (REPLY_TO | LONG_REPLY_TO, PortableValue::Text(address)) if reply.is_none() => {
                reply = Some(from_amqp::reply(address.as_bytes()));
            }
            (MQTT_QOS, _) => {
                qos = scalar_text(value)
                    .parse()
                    .ok()
                    .and_then(Qos::of)
                    .unwrap_or(qos)
            }
            (RETAIN, _) => retain = scalar_text(value) == "true",
            (LONG_CORRELATION_ID, PortableValue::Bytes(_)) if writer.has_correlation_data => {}
            _ if VouchedName::of(name).is_some() => {}
            (_, PortableValue::Bytes(_) | PortableValue::Map(_) | PortableValue::List(_)) => {
                writer.dropped += 1;
            }
            _ => writer.user(name, &text_of(value)),
        }
    }
    match reply_key.or_else(|| key_in(exchange, reply.as_ref()?)) {
        Some(key) => writer.response_topic(&mapping.filter(&key)),
        None => writer.dropped += usize::from(reply.is_some()),
    }
    MqttDelivery {
        qos,
        retain,
        client_id: None,
        topic: mapping.topic(record.envelope.key).into(),
        properties: writer.finish().into(),
        payload,
        expires: record.envelope.expires,
    }
}

/// As in RabbitMQ, a timestamp has seconds.
fn text_of<'v>(value: &'v PortableValue<'_>) -> Cow<'v, str> {
    if let PortableValue::Timestamp(at) = value {
        return (at.0 / 1000).to_string().into();
    }
    scalar_text(value)
}

/// The key of a reply address, if it is one of this exchange.
fn key_in<'a>(exchange: &str, reply: &'a ReplyDestination<'_>) -> Option<Cow<'a, str>> {
    let named = match reply {
        // AMQP 0-9-1 and STOMP have only a text, which may be an address such as `/topic/a.b`.
        ReplyDestination::Queue(text) => reply_destination(text, None),
        ReplyDestination::Topic(_) | ReplyDestination::Address { .. } => reply.clone(),
    };
    match named {
        ReplyDestination::Queue(_) => None,
        ReplyDestination::Topic(key) => (exchange == TOPICS).then_some(key),
        ReplyDestination::Address { address, key } => (exchange == address).then_some(key),
    }
}

/// The correlation id of an AMQP 0-9-1 message. The common form has replaced its bytes if they are not UTF-8.
fn raw_correlation_id<'r>(record: &Record<'r>) -> Option<&'r [u8]> {
    if StoredLanguage::of(record) != StoredLanguage::Amqp {
        return None;
    }
    let properties =
        PropertiesRef::trusted(record.native.get(..record.envelope.body.start as usize)?);
    let header = || match properties.headers()?.find(LONG_CORRELATION_ID)? {
        amqp::AmqpValueRef::LongString(octets) | amqp::AmqpValueRef::Bytes(octets) => Some(octets),
        _ => None,
    };
    properties.find(Property::CorrelationId).or_else(header)
}

#[derive(Default)]
struct MqttPropertiesWriter {
    bytes: Vec<u8>,
    has_correlation_data: bool,
    dropped: usize,
}

impl MqttPropertiesWriter {
    /// Adds the property if MQTT can hold its texts.
    fn add(&mut self, property: MqttProperty<'_>, texts: &[&str]) {
        match texts
            .iter()
            .all(|text| text.len() <= FIELD_BYTES_MAX && !mqtt::has_disallowed(text))
        {
            true => property.encode(&mut self.bytes),
            false => self.dropped += 1,
        }
    }

    fn user(&mut self, name: &str, value: &str) {
        self.add(MqttProperty::User(name, value), &[name, value]);
    }

    fn response_topic(&mut self, topic: &str) {
        match check_topic(topic) {
            Ok(()) => self.add(MqttProperty::ResponseTopic(topic), &[topic]),
            Err(_) => self.dropped += 1,
        }
    }

    /// Adds the payload format indicator and the content type.
    fn payload<'r>(&mut self, body: PortableBody<'r>, content_type: Option<&str>) -> Cow<'r, [u8]> {
        let is_text = matches!(
            body,
            PortableBody::Text(_) | PortableBody::Map(_) | PortableBody::List(_)
        );
        let (payload, default_type) = match body {
            PortableBody::None => (Cow::default(), None),
            PortableBody::Bytes(bytes) => (bytes, None),
            PortableBody::Object(bytes) => (bytes, Some(SERIALIZED)),
            PortableBody::Text(Cow::Borrowed(text)) => (text.as_bytes().into(), None),
            PortableBody::Text(Cow::Owned(text)) => (text.into_bytes().into(), None),
            PortableBody::Map(entries) => (json::of_map(&entries).into_bytes().into(), Some(JSON)),
            PortableBody::List(items) => (json::of_list(&items).into_bytes().into(), Some(JSON)),
        };
        if is_text {
            self.add(MqttProperty::PayloadFormat(1), &[]);
        }
        if let Some(text) = content_type.or(default_type) {
            self.add(MqttProperty::ContentType(text), &[text]);
        }
        payload
    }

    fn correlation_data(&mut self, record: &Record<'_>, portable: &PortableMessage<'_>) {
        let text = portable.correlation_id.as_deref();
        let Some(written) = raw_correlation_id(record).or(text.map(str::as_bytes)) else {
            return;
        };
        let typed = text.map(TypedId::of_jms);
        let data = match &typed {
            Some(TypedId::Binary(bytes)) => bytes,
            Some(TypedId::Borrowed(_)) | None => written,
        };
        self.has_correlation_data = true;
        match data.len() <= FIELD_BYTES_MAX {
            true => self.add(MqttProperty::CorrelationData(data), &[]),
            false => self.dropped += 1,
        }
    }

    fn finish(mut self) -> Vec<u8> {
        if self.dropped > 0 {
            self.user(DROPPED, &self.dropped.to_string());
        }
        self.bytes
    }
}
