//! Converts an AMQP 0-9-1 message to AMQP 1.0 directly: the table of `amqp10_to_amqp` in reverse.
//!
//! On a link in ActiveMQ's dialect, the fields are those of the common form, which selectors see: the type is also the
//! subject, app-id is the property `JMSXAppID`, and the header `JMSXGroupID` is the group.
//!
//! Application properties cannot hold tables and arrays, and symbols only ASCII. The annotation `x-troika-dropped`
//! counts what is left out.

use amqp::{AmqpValueRef, BasicProperties, PropertiesRef};
use amqp10::{Amqp10Encoder, Message, Properties, Symbol, Timestamp, Value, descriptor};
use broker::record::Record;

use super::PortableBody;
use super::amqp10_to_amqp::ENCODED_TYPE;
use super::from_amqp::{
    self, APPLICATION, GROUP, GROUP_SEQUENCE, LONG_CORRELATION_ID, LONG_MESSAGE_ID,
};
use super::to_amqp::{DEPTH_MAX, DROPPED, SERIALIZED};
use super::to_amqp10::dropped_count;
use super::vouched::VouchedName;
use crate::amqp10::address::jms_kind_number;
use crate::amqp10::annotations::{
    BASIC_TYPE, CC, DeliveryHead, JMS_DESTINATION, JMS_REPLY_TO, JMS_TYPE, jms_type,
};
use crate::amqp10::delivery::ConvertedBody;
use crate::amqp10::ids::TypedId;
use crate::trace_context::carrying;

/// Where a header goes.
#[derive(Clone, Copy)]
enum HeaderPlace<'a> {
    Annotation(&'a str),
    Property(&'a str),
    /// It has become a field, or it imitates what the broker vouches for.
    Nowhere,
    Dropped,
}

/// Appends the sections before the body. `is_text` is set if the body has been checked already.
pub(crate) fn write<'r>(
    record: &Record<'r>,
    is_text: Option<bool>,
    head: &DeliveryHead<'_>,
    out: &mut Vec<u8>,
) -> ConvertedBody<'r> {
    let raw = record.native.get(..record.envelope.body.start as usize);
    let basic = PropertiesRef::trusted(raw.unwrap_or_default()).to_properties();
    let is_encoded = basic.kind == Some(ENCODED_TYPE) && is_body(record.body());
    let to = head.destination();
    let is_jms = to.is_some();
    let reply = basic.reply_to.filter(|it| !it.is_empty());
    let reply = reply.map(|it| head.reply_address(&from_amqp::reply(it)));
    let jms_type =
        (is_jms && !is_encoded).then(|| Value::Byte(jms_type_of(record, is_text, &basic)));
    let added = [
        (BASIC_TYPE, text(basic.kind).map(Value::String)),
        (JMS_TYPE, jms_type),
        (JMS_DESTINATION, to.as_ref().map(|(_, kind)| *kind)),
        (
            JMS_REPLY_TO,
            reply
                .as_ref()
                .filter(|_| is_jms)
                .map(|it| jms_kind_number(it.kind)),
        ),
    ];
    let headers = || {
        let entries = basic.headers.unwrap_or_default().entries();
        entries.map(|(name, value)| (place_of(name, value, &basic, is_jms), value))
    };
    let symbols = [basic.content_type, basic.content_encoding];
    let mut dropped = symbols.iter().flatten().filter(|it| !it.is_ascii()).count();
    let application = text(basic.app_id).filter(|_| is_jms);
    let mut has_properties = application.is_some();
    let ttl = text(basic.expiration).and_then(|ms| ms.parse().ok());
    head.write((basic.priority, ttl), out, |map| {
        for (place, value) in headers() {
            match place {
                HeaderPlace::Annotation(name)
                    if added.iter().any(|it| it.0 == name && it.1.is_some()) => {}
                HeaderPlace::Annotation(name) => match scalar(value) {
                    Some(value) => head.add(name, value, map),
                    None if head.keeps(name) => {
                        write_value(value, 0, map.value(Value::Symbol(name)))
                    }
                    None => {}
                },
                HeaderPlace::Property(_) => has_properties = true,
                HeaderPlace::Nowhere => {}
                HeaderPlace::Dropped => dropped += 1,
            }
        }
        let count = (DROPPED, (dropped > 0).then(|| dropped_count(dropped)));
        for (name, value) in added.into_iter().chain([count]) {
            value
                .into_iter()
                .for_each(|value| head.add(name, value, map));
        }
    });
    let addresses = [
        to.as_ref().map(|it| &*it.0),
        reply.as_ref().map(|it| &*it.text),
    ];
    write_properties(&basic, addresses, out);
    if has_properties {
        Amqp10Encoder::new(out)
            .descriptor(descriptor::APPLICATION_PROPERTIES)
            .map(|map| {
                if let Some(application) = application {
                    map.entry(Value::String(APPLICATION), Value::String(application));
                }
                for (place, value) in headers() {
                    if let HeaderPlace::Property(name) = place {
                        let value = carrying::header_as_text(name, value);
                        write_value(value, 0, map.value(Value::String(name)));
                    }
                }
            });
    }
    match is_encoded {
        true => ConvertedBody::Encoded(record.body().into()),
        false => ConvertedBody::Data(record.body().into()),
    }
}

/// Only a JMS link has `to`.
fn write_properties(
    basic: &BasicProperties<'_>,
    [to, reply_to]: [Option<&str>; 2],
    out: &mut Vec<u8>,
) {
    let is_jms = to.is_some();
    let header = |name| basic.headers?.find(name);
    let ids = [
        (basic.message_id, LONG_MESSAGE_ID),
        (basic.correlation_id, LONG_CORRELATION_ID),
    ];
    let ids = ids.map(|(field, long)| match field {
        Some(octets) => TypedId::of_amqp(octets),
        None => TypedId::Borrowed(header(long).and_then(long_id).unwrap_or_default()),
    });
    let symbol = |octets| text(octets).filter(|it| it.is_ascii()).map(Symbol);
    let milliseconds = |seconds: u64| i64::try_from(seconds.checked_mul(1000)?).ok();
    let properties = Properties {
        message_id: ids[0].value(),
        user_id: basic.user_id,
        to,
        subject: text(basic.kind).filter(|_| is_jms),
        reply_to,
        correlation_id: ids[1].value(),
        content_type: symbol(basic.content_type),
        content_encoding: symbol(basic.content_encoding),
        creation_time: basic.timestamp.and_then(milliseconds).map(Timestamp),
        group_id: text(match is_jms {
            true => header(GROUP).and_then(|it| it.as_long_string()),
            false => basic.app_id,
        }),
        group_sequence: is_jms.then(|| sequence(header(GROUP_SEQUENCE)?)).flatten(),
        ..Properties::default()
    };
    properties.encode(out);
}

fn place_of<'a>(
    name: &'a [u8],
    value: AmqpValueRef<'_>,
    basic: &BasicProperties<'_>,
    is_jms: bool,
) -> HeaderPlace<'a> {
    let Ok(name) = str::from_utf8(name) else {
        return HeaderPlace::Dropped;
    };
    match name {
        LONG_MESSAGE_ID if basic.message_id.is_none() && long_id(value).is_some() => {
            HeaderPlace::Nowhere
        }
        LONG_CORRELATION_ID if basic.correlation_id.is_none() && long_id(value).is_some() => {
            HeaderPlace::Nowhere
        }
        GROUP if is_jms && text(value.as_long_string()).is_some() => HeaderPlace::Nowhere,
        GROUP_SEQUENCE if is_jms && sequence(value).is_some() => HeaderPlace::Nowhere,
        APPLICATION if is_jms && basic.app_id.is_some() => HeaderPlace::Nowhere,
        "CC" => HeaderPlace::Annotation(CC),
        // The key would be there twice.
        CC | DROPPED => HeaderPlace::Dropped,
        _ if VouchedName::of(name).is_some() => HeaderPlace::Nowhere,
        _ if name.starts_with("x-") && name.is_ascii() => HeaderPlace::Annotation(name),
        _ if matches!(value, AmqpValueRef::Table(_) | AmqpValueRef::Array(_)) => {
            HeaderPlace::Dropped
        }
        _ => HeaderPlace::Property(name),
    }
}

/// Whether the bytes are body sections, with at most a footer. Properties among them could claim another user.
fn is_body(bytes: &[u8]) -> bool {
    Message::scan(bytes).is_ok_and(|it| it.bounds.body.start == 0 && !it.bounds.body.is_empty())
}

fn jms_type_of(record: &Record<'_>, is_text: Option<bool>, basic: &BasicProperties<'_>) -> i8 {
    let check = || matches!(from_amqp::marked_body(record, basic), PortableBody::Text(_));
    if is_text.unwrap_or_else(check) {
        jms_type::TEXT
    } else if basic.content_type == Some(SERIALIZED.as_bytes()) {
        jms_type::OBJECT
    } else {
        jms_type::BYTES
    }
}

fn text(octets: Option<&[u8]>) -> Option<&str> {
    str::from_utf8(octets?).ok()
}

fn long_id(header: AmqpValueRef<'_>) -> Option<Value<'_>> {
    scalar(header).filter(|id| matches!(id, Value::String(_) | Value::Binary(_)))
}

fn sequence(header: AmqpValueRef<'_>) -> Option<u32> {
    i32::try_from(header.as_int()?).ok().map(i32::cast_unsigned)
}

/// `None` for a table or an array.
fn scalar(value: AmqpValueRef<'_>) -> Option<Value<'_>> {
    Some(match value {
        AmqpValueRef::Void => Value::Null,
        AmqpValueRef::Bool(value) => Value::Bool(value),
        AmqpValueRef::I8(value) => Value::Byte(value),
        AmqpValueRef::U8(value) => Value::Ubyte(value),
        AmqpValueRef::I16(value) => Value::Short(value),
        AmqpValueRef::U16(value) => Value::Ushort(value),
        AmqpValueRef::I32(value) => Value::Int(value),
        AmqpValueRef::U32(value) => Value::Uint(value),
        AmqpValueRef::I64(value) => Value::Long(value),
        AmqpValueRef::F32(value) => Value::Float(value),
        AmqpValueRef::F64(value) => Value::Double(value),
        AmqpValueRef::Decimal { scale, value } => Value::Double(from_amqp::decimal(scale, value)),
        AmqpValueRef::LongString(octets) => {
            str::from_utf8(octets).map_or(Value::Binary(octets), Value::String)
        }
        AmqpValueRef::Bytes(octets) => Value::Binary(octets),
        AmqpValueRef::Timestamp(seconds) => {
            Value::Timestamp(seconds.cast_signed().saturating_mul(1000))
        }
        AmqpValueRef::Table(_) | AmqpValueRef::Array(_) => return None,
    })
}

fn write_value(value: AmqpValueRef<'_>, depth: usize, encoder: &mut Amqp10Encoder<'_>) {
    match value {
        AmqpValueRef::Array(array) if depth < DEPTH_MAX => encoder.list(|list| {
            array
                .values()
                .for_each(|item| write_value(item, depth + 1, list))
        }),
        AmqpValueRef::Table(table) if depth < DEPTH_MAX => encoder.map(|map| {
            for (name, value) in table.entries() {
                let name = String::from_utf8_lossy(name);
                let key = if name.is_ascii() {
                    Value::Symbol(&name)
                } else {
                    Value::String(&name)
                };
                write_value(value, depth + 1, map.value(key));
            }
        }),
        _ => encoder.value(scalar(value).unwrap_or_default()),
    };
}
