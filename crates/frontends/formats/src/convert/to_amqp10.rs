//! Converts a [`PortableMessage`] to AMQP 1.0, for delivery: the table of [`from_amqp10`](super::from_amqp10) in
//! reverse. Qpid JMS chooses its classes by the annotations `x-opt-jms-…`. RabbitMQ adds none, and its stream client
//! for Node.js cannot decode them, so in its dialect only a map or a list has its JMS type.
//!
//! Application properties cannot hold maps and lists, and symbols only ASCII. The annotation `x-troika-dropped` counts
//! what is left out.

use std::borrow::Cow;

use amqp10::{Amqp10Encoder, Properties, Symbol, Timestamp, Value, descriptor};
use broker::id::ShardId;
use broker::streams::FILTER_VALUE;

use super::amqp10_extras::Amqp10Extras;
use super::from_amqp::KEYS;
use super::from_mqtt::MQTT_QOS;
use super::to_amqp::{DROPPED, SERIALIZED};
use super::to_openwire::FOREIGN_PRODUCER;
use super::vouched::VouchedName;
use super::{PortableBody, PortableMessage, PortableValue};
use crate::amqp10::address::jms_kind_number;
use crate::amqp10::annotations::{DeliveryHead, JMS_DESTINATION, JMS_REPLY_TO, JMS_TYPE, jms_type};
use crate::amqp10::delivery::ConvertedBody;
use crate::amqp10::ids::TypedId;
use crate::language::StoredLanguage;

/// Appends the sections before the body.
pub(crate) fn write<'r>(
    mut portable: PortableMessage<'r>,
    head: &DeliveryHead<'_>,
    out: &mut Vec<u8>,
) -> ConvertedBody<'r> {
    let (kind, body) = body(std::mem::take(&mut portable.body));
    let to = head.destination();
    let extras = match head.envelope.language {
        id if id == StoredLanguage::Openwire.id() => Amqp10Extras::of_jms(&mut portable),
        id if id == StoredLanguage::Mqtt.id() && to.is_none() => Amqp10Extras::of_mqtt(&portable),
        _ => Amqp10Extras::default(),
    };
    let is_mqtt = head.envelope.language == StoredLanguage::Mqtt.id();
    if let Some(name) = head.delivery.name.filter(|_| is_mqtt) {
        // A logged message has the id that OpenWire clients get. The names of the others begin anew with each start.
        let is_volatile = name.shard() == ShardId::VOLATILE;
        let time = if is_volatile {
            head.envelope.received.0
        } else {
            0
        };
        let id = format!("{FOREIGN_PRODUCER}:0:{time}:{}", name.as_u64());
        portable.message_id = Some(id.into());
        portable.timestamp.get_or_insert(head.envelope.received);
    }
    let filter_value = head.envelope.filter_value;
    if filter_value.is_some() {
        portable.properties.retain(|(name, _)| name != FILTER_VALUE);
    }
    if let Some(qos) = portable.mqtt_qos.filter(|_| to.is_some()) {
        (portable.properties).push((MQTT_QOS.into(), PortableValue::Int(qos.into())));
    }
    let reply = portable.reply_to.as_ref().map(|it| head.reply_address(it));
    let content_type = match kind {
        jms_type::OBJECT => Some(SERIALIZED),
        _ => portable.content_type.as_deref(),
    };
    let symbols = [content_type, portable.content_encoding.as_deref()];
    let dropped = portable
        .properties
        .iter()
        .filter(|(_, value)| is_nested(value))
        .count()
        + symbols
            .iter()
            .flatten()
            .filter(|text| !text.is_ascii())
            .count();
    head.write((portable.priority, head.envelope_ttl()), out, |map| {
        if to.is_some() || matches!(kind, jms_type::MAP | jms_type::STREAM) {
            head.add(JMS_TYPE, Value::Byte(kind), map);
        }
        if let Some((_, kind)) = &to {
            head.add(JMS_DESTINATION, *kind, map);
        }
        if let Some(reply) = reply.as_ref().filter(|_| to.is_some()) {
            head.add(JMS_REPLY_TO, jms_kind_number(reply.kind), map);
        }
        if let Some(value) = filter_value {
            head.add(FILTER_VALUE, Value::String(value), map);
        }
        for (name, value) in extras
            .annotations
            .iter()
            .filter(|(name, _)| head.keeps(name))
        {
            write_value(value, map.value(Value::Symbol(name)));
        }
        if dropped > 0 {
            head.add(DROPPED, dropped_count(dropped), map);
        }
    });
    let ids = [&portable.message_id, &portable.correlation_id]
        .map(|id| id.as_deref().map(TypedId::of_jms));
    let [message_id, correlation_id] = ids
        .each_ref()
        .map(|id| id.as_ref().map_or(Value::Null, TypedId::value));
    let [content_type, content_encoding] =
        symbols.map(|text| text.filter(|it| it.is_ascii()).map(Symbol));
    let properties = Properties {
        message_id,
        user_id: portable.user.as_deref().map(str::as_bytes),
        to: to.as_ref().map(|(address, _)| &**address),
        subject: portable.kind.as_deref(),
        reply_to: reply.as_ref().map(|it| &*it.text),
        correlation_id,
        content_type,
        content_encoding,
        absolute_expiry_time: portable.expires.map(|at| Timestamp(at.0.cast_signed())),
        creation_time: portable.timestamp.map(|at| Timestamp(at.0.cast_signed())),
        group_id: portable.group.as_deref(),
        group_sequence: portable
            .group_sequence
            .filter(|it| *it != 0)
            .map(i32::cast_unsigned),
        reply_to_group_id: extras.reply_to_group_id.as_deref(),
    };
    properties.encode(out);
    if portable.keys.is_some() || !portable.properties.is_empty() {
        write_application_properties(&portable, out);
    }
    body
}

fn write_application_properties(portable: &PortableMessage<'_>, out: &mut Vec<u8>) {
    Amqp10Encoder::new(out)
        .descriptor(descriptor::APPLICATION_PROPERTIES)
        .map(|map| {
            if let Some(keys) = &portable.keys {
                map.entry(Value::String(KEYS), Value::String(keys));
            }
            for (name, value) in &portable.properties {
                if !is_nested(value) && VouchedName::of(name).is_none() {
                    write_value(value, map.value(Value::String(name)));
                }
            }
        });
}

/// The value of `x-troika-dropped`. RabbitMQ's stream client for Node.js cannot decode a long.
pub(super) fn dropped_count(count: usize) -> Value<'static> {
    Value::Int(i32::try_from(count).unwrap_or(i32::MAX))
}

fn is_nested(value: &PortableValue<'_>) -> bool {
    matches!(value, PortableValue::Map(_) | PortableValue::List(_))
}

pub(crate) fn body(body: PortableBody<'_>) -> (i8, ConvertedBody<'_>) {
    let (kind, section, value) = match body {
        PortableBody::Bytes(bytes) => return (jms_type::BYTES, ConvertedBody::Data(bytes)),
        PortableBody::Object(bytes) => return (jms_type::OBJECT, ConvertedBody::Data(bytes)),
        PortableBody::Text(text) => {
            let bytes = match text {
                Cow::Borrowed(text) => text.as_bytes().into(),
                Cow::Owned(text) => text.into_bytes().into(),
            };
            return (jms_type::TEXT, ConvertedBody::Text(bytes));
        }
        PortableBody::None => (jms_type::PLAIN, descriptor::AMQP_VALUE, PortableValue::Null),
        PortableBody::Map(entries) => (
            jms_type::MAP,
            descriptor::AMQP_VALUE,
            PortableValue::Map(entries),
        ),
        PortableBody::List(items) => (
            jms_type::STREAM,
            descriptor::AMQP_SEQUENCE,
            PortableValue::List(items),
        ),
    };
    let mut bytes = Vec::new();
    write_value(&value, Amqp10Encoder::new(&mut bytes).descriptor(section));
    (kind, ConvertedBody::Encoded(bytes.into()))
}

fn write_value(value: &PortableValue<'_>, encoder: &mut Amqp10Encoder<'_>) {
    match value {
        PortableValue::Null => encoder.value(Value::Null),
        PortableValue::Bool(value) => encoder.value(Value::Bool(*value)),
        PortableValue::Byte(value) => encoder.value(Value::Byte(*value)),
        PortableValue::Short(value) => encoder.value(Value::Short(*value)),
        PortableValue::Int(value) => encoder.value(Value::Int(*value)),
        PortableValue::Long(value) => encoder.value(Value::Long(*value)),
        PortableValue::Float(value) => encoder.value(Value::Float(*value)),
        PortableValue::Double(value) => encoder.value(Value::Double(*value)),
        PortableValue::Char(unit) => encoder.value(Value::Char(
            char::from_u32((*unit).into()).unwrap_or(char::REPLACEMENT_CHARACTER),
        )),
        PortableValue::Text(text) => encoder.value(Value::String(text)),
        PortableValue::Bytes(bytes) => encoder.value(Value::Binary(bytes)),
        PortableValue::Timestamp(at) => encoder.value(Value::Timestamp(at.0.cast_signed())),
        PortableValue::List(items) => {
            encoder.list(|list| items.iter().for_each(|item| write_value(item, list)))
        }
        PortableValue::Map(entries) => encoder.map(|map| {
            for (name, value) in entries {
                write_value(value, map.value(Value::String(name)));
            }
        }),
    };
}
