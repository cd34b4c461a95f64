//! What RabbitMQ's message interceptors add to a message. The values are stored in the sender's own format, so
//! bindings, selectors and conversions treat them like properties of the sender.
//!
//! | value | AMQP 0-9-1 and STOMP: header | AMQP 1.0: annotation; MQTT: user property |
//! |---|---|---|
//! | time of arrival | `timestamp_in_ms`, and the timestamp | `x-opt-rabbitmq-received-time` |
//! | node | `x-routed-by` | the same |
//! | client id | `x-opt-mqtt-client-id` | the same |
//! | time of delivery, which is not stored | `x-opt-rabbitmq-sent-time` | the same; not in MQTT |
//!
//! Caveat: a message of AMQP 1.0 is copied once more, with its body.

use std::borrow::Cow;

use amqp::{AmqpValueRef, BasicProperties, BorrowedTable, PropertiesRef};
use amqp10::{Amqp10Encoder, Message, Value, descriptor};
use broker::id::Millis;
use broker::properties::Value as PropertyValue;
use broker::record::Record;
use mqtt::{MqttProperties, MqttProperty};
use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map, encode_map};

use crate::amqp10::annotations::annotations_in;
use crate::language::StoredLanguage;

pub(crate) const TIMESTAMP_IN_MS: &str = "timestamp_in_ms";
pub(crate) const RECEIVED_TIME: &str = "x-opt-rabbitmq-received-time";
pub(crate) const SENT_TIME: &str = "x-opt-rabbitmq-sent-time";
const ROUTED_BY: &str = "x-routed-by";
const CLIENT_ID: &str = "x-opt-mqtt-client-id";

/// The interceptors that are turned on. The times that the methods take are those of the system's clock.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Interceptors {
    pub timestamp: Option<SenderValue>,
    /// With the name of the node.
    pub routing_node: Option<(SenderValue, Box<str>)>,
    pub mqtt_client_id: bool,
    pub sent_time: bool,
}

/// What becomes of a value that the sender has set itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SenderValue {
    Kept,
    Overwritten,
}

impl Interceptors {
    /// Whether the messages of all senders get a value.
    #[inline]
    pub fn stamps_all(&self) -> bool {
        self.timestamp.is_some() || self.routing_node.is_some()
    }

    #[inline]
    pub fn stamps_mqtt(&self) -> bool {
        self.stamps_all() || self.mqtt_client_id
    }

    #[inline]
    pub fn has_any(&self) -> bool {
        self.stamps_mqtt() || self.sent_time
    }

    fn sets_time(&self, has_own: bool) -> bool {
        self.timestamp
            .is_some_and(|own| own == SenderValue::Overwritten || !has_own)
    }

    /// The value of `x-routed-by`, if it must be set.
    fn node(&self, has_own: bool) -> Option<&str> {
        let (own, name) = self.routing_node.as_ref()?;
        (*own == SenderValue::Overwritten || !has_own).then_some(&**name)
    }

    /// The encoded properties to store for a message of AMQP 0-9-1 or STOMP.
    #[cold]
    pub fn stamp_amqp(&self, sent: PropertiesRef<'_>, now: Millis) -> Option<Vec<u8>> {
        let sent = sent.to_properties();
        let table = sent.headers.unwrap_or_default();
        let mut headers = BorrowedTable::from(table);
        if self.sets_time(table.find(TIMESTAMP_IN_MS).is_some()) {
            headers.set(TIMESTAMP_IN_MS, AmqpValueRef::I64(now.0.cast_signed()));
            headers.remove(RECEIVED_TIME);
        }
        if let Some(node) = self.node(table.find(ROUTED_BY).is_some()) {
            headers.set(ROUTED_BY, AmqpValueRef::LongString(node.as_bytes()));
        }
        let headers = headers.encode();
        let seconds = self
            .sets_time(sent.timestamp.is_some())
            .then_some(now.0 / 1000);
        let stamped = BasicProperties {
            headers: Some(headers.as_table()),
            timestamp: seconds.or(sent.timestamp),
            ..sent
        };
        stamped.to_bytes().ok()
    }

    /// For a message of STOMP that is stored as one of JMS. Such a message always has a timestamp.
    #[cold]
    pub fn stamp_openwire(&self, message: &mut openwire::Message<'_>, now: Millis) {
        let bytes = message.marshalled_properties.as_deref().unwrap_or_default();
        let Ok(mut properties) = decode_map(bytes, PrimitiveLimits::default()) else {
            return;
        };
        let has = |wanted: &str| properties.iter().any(|(name, _)| *name == *wanted);
        let time = self
            .sets_time(has(TIMESTAMP_IN_MS))
            .then_some(OpenwireValue::Long(now.0.cast_signed()));
        let node = self
            .node(has(ROUTED_BY))
            .map(|node| OpenwireValue::String(node.into()));
        for (stamped, value) in [(TIMESTAMP_IN_MS, time), (ROUTED_BY, node)] {
            if let Some(value) = value {
                properties.retain(|(name, _)| *name != *stamped);
                properties.push((stamped.into(), value));
            }
        }
        let mut bytes = Vec::new();
        encode_map(&properties, &mut bytes);
        message.marshalled_properties = Some(Cow::Owned(bytes));
        if self.sets_time(true) {
            message.timestamp = now.0.cast_signed();
        }
    }

    /// All sections to store for a message of AMQP 1.0. `None` if it is malformed.
    #[cold]
    pub fn stamp_amqp10(&self, payload: &[u8], now: Millis) -> Option<Vec<u8>> {
        let message = Message::scan(payload).ok()?;
        let (own, place) = (
            message.message_annotations,
            message.bounds.message_annotations,
        );
        let time = Value::Timestamp(now.0.cast_signed());
        let stamps = [
            (
                RECEIVED_TIME,
                self.sets_time(own.get(RECEIVED_TIME).is_some())
                    .then_some(time),
            ),
            (
                ROUTED_BY,
                self.node(own.get(ROUTED_BY).is_some()).map(Value::String),
            ),
        ];
        let mut stamped = payload[..place.start].to_vec();
        Amqp10Encoder::new(&mut stamped).descriptor(descriptor::MESSAGE_ANNOTATIONS);
        write_annotations(&stamps, own, &mut stamped);
        stamped.extend_from_slice(&payload[place.end..]);
        Some(stamped)
    }

    /// The encoded properties to store for a message of MQTT.
    #[cold]
    pub fn stamp_mqtt(&self, sent: MqttProperties<'_>, client_id: &str, now: Millis) -> Vec<u8> {
        let has = |wanted: &str| sent.users().any(|(name, _)| name == wanted);
        let time = self
            .sets_time(has(TIMESTAMP_IN_MS) || has(RECEIVED_TIME))
            .then(|| now.0.to_string());
        // Subscribers may disconnect for a character that only a client id can have.
        let client_id = self
            .mqtt_client_id
            .then(|| client_id.replace(mqtt::is_disallowed, "\u{fffd}"));
        let stamps = [
            (CLIENT_ID, client_id.as_deref()),
            (RECEIVED_TIME, time.as_deref()),
            (ROUTED_BY, self.node(has(ROUTED_BY))),
        ];
        // They come first, so that no limit of a conversion drops them.
        let mut stamped = Vec::new();
        for (name, value) in stamps {
            if let Some(value) = value {
                MqttProperty::User(name, value).encode(&mut stamped);
            }
        }
        for property in sent.iter() {
            let is_replaced = match property {
                MqttProperty::User(TIMESTAMP_IN_MS, _) => time.is_some(),
                MqttProperty::User(name, _) => {
                    stamps.iter().any(|it| it.0 == name && it.1.is_some())
                }
                _ => false,
            };
            if !is_replaced {
                property.encode(&mut stamped);
            }
        }
        stamped
    }

    /// The value for [`Amqp10Delivery::annotations`](crate::amqp10::delivery::Amqp10Delivery), which would otherwise be
    /// `earlier`. Receivers find the values of other protocols' messages among the annotations, too.
    #[cold]
    pub fn amqp10_annotations(&self, record: &Record<'_>, earlier: &[u8], now: Millis) -> Vec<u8> {
        let (mut encoded, sent) = (Vec::new(), Value::Long(now.0.cast_signed()));
        let is_converted = StoredLanguage::of(record) != StoredLanguage::Amqp10;
        crate::view::with_properties(record, &mut |properties| {
            let stored = |name: &str, is_on: bool| {
                properties.property(name).filter(|_| is_on && is_converted)
            };
            let text =
                |name: &str, is_on: bool| str::from_utf8(stored(name, is_on)?.as_bytes()?).ok();
            let has_time = self.timestamp.is_some();
            let received = match stored(TIMESTAMP_IN_MS, has_time) {
                Some(PropertyValue::Long(ms)) => Some(ms),
                _ => text(RECEIVED_TIME, has_time).and_then(|ms| ms.parse().ok()),
            };
            let stamps = [
                (RECEIVED_TIME, received.map(Value::Timestamp)),
                (
                    ROUTED_BY,
                    text(ROUTED_BY, self.routing_node.is_some()).map(Value::String),
                ),
                (
                    CLIENT_ID,
                    text(CLIENT_ID, self.mqtt_client_id).map(Value::String),
                ),
                (SENT_TIME, self.sent_time.then_some(sent)),
            ];
            write_annotations(&stamps, annotations_in(earlier), &mut encoded);
        });
        encoded
    }
}

/// Appends a map with the stamps that have a value, and with the other entries of `own`.
fn write_annotations(
    stamps: &[(&str, Option<Value<'_>>)],
    own: amqp10::Map<'_>,
    out: &mut Vec<u8>,
) {
    Amqp10Encoder::new(out).map(|map| {
        for (name, value) in stamps {
            if let Some(value) = value {
                map.entry(Value::Symbol(name), *value);
            }
        }
        for (name, value) in own {
            if !stamps
                .iter()
                .any(|it| Some(it.0) == name.as_str() && it.1.is_some())
            {
                map.entry(name, value);
            }
        }
    });
}

/// The time of arrival among the annotations of a message.
pub(crate) fn received_time(annotations: amqp10::Map<'_>) -> Option<Millis> {
    match annotations.get(RECEIVED_TIME)? {
        Value::Timestamp(ms) => ms.try_into().ok().map(Millis),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
