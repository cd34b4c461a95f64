//! Converts a stored MQTT message to a [`PortableMessage`].
//!
//! | MQTT | portable | AMQP 0-9-1, as in RabbitMQ |
//! |---|---|---|
//! | payload | bytes | |
//! | QoS, message expiry | from the envelope; the QoS itself for JMS clients | |
//! | content type | the same | |
//! | correlation data | correlation id: a plain text, else `ID:AMQP_BINARY:` and hex digits | correlation-id if it is a short text, else the header `x-correlation-id` |
//! | response topic | reply to a topic, or to a key of another exchange | header `x-reply-to-topic` |
//! | user properties `JMSXGroupID`, `KEYS` | group, keys | |
//! | user property `x-opt-rabbitmq-received-time` | timestamp, and the number `timestamp_in_ms` | |
//! | other user properties | properties, as texts; of equal names the first | |
//!
//! Lost: the retain flag, the payload format indicator, and the client id.

use std::borrow::Cow;
use std::collections::BTreeSet;

use amqp::error::SHORT_STRING_MAX;
use broker::id::Millis;
use broker::record::Record;

use super::from_amqp::{GROUP, KEYS, LONG_CORRELATION_ID};
use super::from_amqp10::VALUES_MAX;
use super::to_amqp::{self, AmqpMessage};
use super::to_openwire::DROPPED;
use super::{PortableBody, PortableMessage, PortableValue};
use crate::amqp10::ids::{JMS_BINARY, jms_text};
use crate::interceptors::{RECEIVED_TIME, TIMESTAMP_IN_MS};
use crate::mqtt::stored::StoredMqtt;
use crate::trace_context::carrying;

/// ActiveMQ's property with the QoS.
pub const MQTT_QOS: &str = "ActiveMQ.MQTT.QoS";
/// RabbitMQ's header with the response topic, as a routing key.
pub(super) const REPLY_TO_TOPIC: &str = "x-reply-to-topic";

/// An unreadable record, which only a newer version could have written, becomes its bare bytes.
pub fn portable<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    match StoredMqtt::of(record) {
        Some(message) => of_stored(&message, record),
        None => super::bare_bytes(record),
    }
}

fn of_stored<'a>(message: &StoredMqtt<'a>, record: &Record<'a>) -> PortableMessage<'a> {
    let properties = message.properties;
    let mut portable = PortableMessage {
        body: PortableBody::Bytes(message.payload.into()),
        persistent: record.envelope.persistent,
        mqtt_qos: Some(message.qos.number()),
        correlation_id: properties.correlation_data().map(correlation_text),
        reply_to: message.reply(),
        expires: record.envelope.expires,
        content_type: properties.content_type().map(Cow::Borrowed),
        ..PortableMessage::default()
    };
    let (mut users, mut seen) = (properties.users(), BTreeSet::new());
    for (name, value) in users.by_ref().take(VALUES_MAX) {
        match name {
            _ if !seen.insert(name) => {}
            MQTT_QOS => {}
            RECEIVED_TIME if value.parse::<u64>().is_ok() => {
                let ms: u64 = value.parse().unwrap_or_default();
                portable.timestamp = Some(Millis(ms));
                if seen.insert(TIMESTAMP_IN_MS) {
                    (portable.properties).push((
                        TIMESTAMP_IN_MS.into(),
                        PortableValue::Long(ms.cast_signed()),
                    ));
                }
            }
            GROUP => portable.group = Some(value.into()),
            KEYS => portable.keys = Some(value.into()),
            _ => (portable.properties).push((name.into(), PortableValue::Text(value.into()))),
        }
    }
    if let dropped @ 1.. = users.count() {
        (portable.properties).push((DROPPED.into(), PortableValue::Int(dropped as i32)));
    }
    portable
}

/// A text that every protocol can carry, and that converts back to the same bytes. STOMP trims blanks, and RocketMQ
/// separates with control characters.
pub(crate) fn correlation_text(data: &[u8]) -> Cow<'_, str> {
    let is_plain = |text: &&str| {
        !text.is_empty()
            && text.trim() == *text
            && !text.contains(char::is_control)
            && !text.starts_with(JMS_BINARY)
    };
    match str::from_utf8(data).ok().filter(is_plain) {
        Some(text) => text.into(),
        None => jms_text(amqp10::Value::Binary(data)).unwrap_or_default(),
    }
}

/// Calls `look` with the message in AMQP 0-9-1.
pub(crate) fn with_amqp(record: &Record<'_>, look: impl FnOnce(&AmqpMessage<'_>)) {
    let Some(message) = StoredMqtt::of(record) else {
        return look(&to_amqp::write(
            &super::bare_bytes(record),
            &record.envelope,
        ));
    };
    let mut portable = of_stored(&message, record);
    portable.reply_to = None;
    carrying::put_first(&mut portable.properties);
    let reply_key = message.reply_key();
    let mut headers = Vec::from_iter(reply_key.iter().map(|key| (REPLY_TO_TOPIC, key.as_bytes())));
    // Data that looks like the text form of binary data keeps its own text form.
    let data = message.properties.correlation_data();
    if let Some(data) = data.filter(|data| !data.starts_with(JMS_BINARY.as_bytes())) {
        let is_short = |text: &&str| text.len() <= SHORT_STRING_MAX && !text.contains('\0');
        portable.correlation_id = str::from_utf8(data)
            .ok()
            .filter(is_short)
            .map(Cow::Borrowed);
        if portable.correlation_id.is_none() {
            headers.push((LONG_CORRELATION_ID, data));
        }
    }
    (portable.properties).retain(|(name, _)| headers.iter().all(|(own, _)| name != own));
    look(&to_amqp::write_with_headers(
        &portable,
        &record.envelope,
        &headers,
    ));
}
