//! Converts a stored AMQP 1.0 message to a [`PortableMessage`].
//!
//! | AMQP 1.0 | portable |
//! |---|---|
//! | a string; a binary; a map; a list, an array or sequences; null or no body | text; bytes; map; list; none |
//! | data sections | what `x-opt-jms-msg-type` says, else text or bytes as for AMQP 0-9-1 |
//! | bytes of the type `application/x-java-serialized-object` | object |
//! | any other body | the bytes of its sections |
//! | message-id, correlation-id | texts; other types as Qpid JMS shows them, such as `ID:AMQP_UUID:…` |
//! | subject, creation-time, user-id, group-id, group-sequence | kind, timestamp, user, group, group sequence |
//! | reply-to, in either dialect | queue, topic or address |
//! | durable, priority, ttl | from the envelope |
//! | application properties | properties; `KEYS` is the keys |
//! | a trace context among the annotations | properties |
//!
//! Other annotations, the footer and `reply-to-group-id` reach only some protocols: see `amqp10_extras`. Lost: `to` and
//! descriptors. Unsigned integers become the next wider signed type, UUIDs and the largest ulongs texts, and decimals
//! bytes.

use std::borrow::Cow;

use amqp10::{BodyKind, Items, Map, Message, Value};
use broker::id::Millis;
use broker::record::Record;
use broker::streams::FILTER_VALUE;

use super::from_amqp::{KEYS, plain_body, text_or_bytes};
use super::to_amqp::SERIALIZED;
use super::to_openwire::DROPPED;
use super::{PortableBody, PortableMessage, PortableValue, ReplyDestination, amqp10_extras};
use crate::amqp10::address::{jms_kind, reply_destination};
use crate::amqp10::annotations::{JMS_REPLY_TO, JMS_TYPE, JOB_NOTE, jms_type};
use crate::amqp10::chunks::{added_filter_value, scan_vouched};
use crate::amqp10::ids::{jms_text, uuid_text};
use crate::openwire::job_properties::{CRON, DELAY, JOB_ID, PERIOD, REPEAT};
use crate::trace_context::carrying;

/// The values of a body, or of all properties. One byte can encode a value that takes 56 in memory.
pub const VALUES_MAX: usize = 65_536;
/// The nesting of maps and lists that OpenWire can read.
const DEPTH_MAX: usize = 16;

/// Converts a stored AMQP 1.0 record. An unreadable one becomes its bare bytes.
pub fn portable<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    match scan_vouched(record) {
        Ok(message) => {
            let mut portable = of_scanned(&message, record);
            portable.amqp10_fields = amqp10_extras::for_jms(&message, &portable);
            portable
        }
        Err(_) => of_raw(record),
    }
}

pub(super) fn of_raw<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    let mut portable = super::bare_bytes(record);
    add_filter_value(record.envelope.filter_value, &mut portable);
    portable
}

fn add_filter_value<'a>(value: Option<&'a str>, portable: &mut PortableMessage<'a>) {
    let property = value.map(|it| (FILTER_VALUE.into(), PortableValue::Text(it.into())));
    portable.properties.extend(property);
}

pub(super) fn of_scanned<'a>(message: &Message<'a>, record: &Record<'a>) -> PortableMessage<'a> {
    let (fields, envelope) = (&message.properties, &record.envelope);
    let body = body(message).unwrap_or(PortableBody::Bytes(message.body.encoded.into()));
    let is_object = matches!(body, PortableBody::Object(_));
    let mut portable = PortableMessage {
        body,
        persistent: envelope.persistent,
        mqtt_qos: None,
        amqp10_fields: Vec::new(),
        priority: envelope.priority,
        message_id: jms_text(fields.message_id),
        correlation_id: jms_text(fields.correlation_id),
        reply_to: reply(message),
        kind: fields.subject.map(Cow::Borrowed),
        timestamp: creation_time(message),
        expires: envelope.expires,
        user: fields
            .user_id
            .filter(|user| !user.is_empty())
            .map(String::from_utf8_lossy),
        group: fields.group_id.map(Cow::Borrowed),
        group_sequence: fields
            .group_id
            .and(fields.group_sequence)
            .map(u32::cast_signed),
        keys: None,
        content_type: fields
            .content_type
            .filter(|_| !is_object)
            .map(|it| it.0.into()),
        content_encoding: fields.content_encoding.map(|it| it.0.into()),
        properties: Vec::new(),
    };
    let job = message
        .delivery_annotations
        .get(JOB_NOTE)
        .and_then(Value::as_str);
    // With these, another broker would schedule the message again.
    let is_scheduling =
        |name: &str| job.is_some() && [DELAY, PERIOD, REPEAT, CRON, JOB_ID].contains(&name);
    let entries = message.application_properties.iter();
    add_properties(
        entries.filter(|(name, _)| !name.as_str().is_some_and(is_scheduling)),
        &mut portable,
    );
    if let Some(context) = carrying::of_scanned(message, record) {
        carrying::replace(&context, &mut portable.properties);
    }
    if let Some(job) = job {
        portable
            .properties
            .push((JOB_ID.into(), PortableValue::Text(job.into())));
    }
    let own = [message.message_annotations, message.application_properties];
    add_filter_value(added_filter_value(record, &own), &mut portable);
    portable
}

pub(super) fn add_properties<'a>(
    entries: impl Iterator<Item = (Value<'a>, Value<'a>)>,
    portable: &mut PortableMessage<'a>,
) {
    let (mut budget, mut dropped) = (ValueBudget(VALUES_MAX), 0);
    for (name, value) in entries {
        match name.as_str().zip(budget.value(value, 0)) {
            Some((KEYS, PortableValue::Text(keys))) => portable.keys = Some(keys),
            Some((name, value)) => portable.properties.push((name.into(), value)),
            None => dropped += 1,
        }
    }
    if dropped > 0 {
        portable
            .properties
            .push((DROPPED.into(), PortableValue::Int(dropped)));
    }
}

pub(super) fn reply<'a>(message: &Message<'a>) -> Option<ReplyDestination<'a>> {
    let address = message.properties.reply_to.filter(|it| !it.is_empty())?;
    let kind = message
        .message_annotations
        .get(JMS_REPLY_TO)
        .and_then(jms_kind);
    Some(reply_destination(address, kind))
}

/// Proton writes 0 for none.
pub(super) fn creation_time(message: &Message<'_>) -> Option<Millis> {
    let at = u64::try_from(message.properties.creation_time?.0).ok()?;
    (at > 0).then_some(Millis(at))
}

/// The contents of all data sections.
pub(super) fn data<'a>(message: &Message<'a>) -> Cow<'a, [u8]> {
    if let Some(content) = message.body.single_data() {
        return content.into();
    }
    let mut joined = Vec::new();
    for section in message.body.sections().flatten() {
        joined.extend_from_slice(section.as_binary().unwrap_or_default());
    }
    joined.into()
}

/// `None` if the body is malformed, too large to convert, or of a type that the common form lacks.
fn body<'a>(message: &Message<'a>) -> Option<PortableBody<'a>> {
    let mut budget = ValueBudget(VALUES_MAX);
    let jms = message
        .message_annotations
        .get(JMS_TYPE)
        .and_then(Value::as_integer::<i8>);
    let value = match message.body.kind {
        BodyKind::Data => return Some(data_body(message, jms)),
        BodyKind::Sequence => {
            let mut all = Vec::new();
            for section in message.body.sections() {
                if let Value::List(list) = section.ok()? {
                    all.append(&mut budget.items(list.iter(), 0)?);
                }
            }
            return Some(PortableBody::List(all));
        }
        BodyKind::Absent | BodyKind::Value => message.body.value().ok()?.unwrap_or_default(),
    };
    Some(match value {
        Value::Null => match jms {
            Some(jms_type::BYTES) => PortableBody::Bytes(Cow::default()),
            Some(jms_type::MAP) => PortableBody::Map(Vec::new()),
            Some(jms_type::STREAM) => PortableBody::List(Vec::new()),
            _ => PortableBody::None,
        },
        Value::String(text) | Value::Symbol(text) => PortableBody::Text(text.into()),
        Value::Binary(bytes) if is_serialized(message) => PortableBody::Object(bytes.into()),
        Value::Binary(bytes) => PortableBody::Bytes(bytes.into()),
        Value::Map(map) => PortableBody::Map(budget.entries(map, 0)?),
        Value::List(list) => PortableBody::List(budget.items(list.iter(), 0)?),
        Value::Array(array) => PortableBody::List(budget.items(array.iter(), 0)?),
        _ => return None,
    })
}

fn is_serialized(message: &Message<'_>) -> bool {
    message
        .properties
        .content_type
        .is_some_and(|it| it.0 == SERIALIZED)
}

fn data_body<'a>(message: &Message<'a>, jms: Option<i8>) -> PortableBody<'a> {
    let (fields, content) = (&message.properties, data(message));
    let [kind, encoding] =
        [fields.content_type, fields.content_encoding].map(|it| Some(it?.0.as_bytes()));
    match jms {
        Some(jms_type::BYTES) => PortableBody::Bytes(content),
        Some(jms_type::TEXT) => text_or_bytes(content),
        _ if is_serialized(message) => PortableBody::Object(content),
        _ => plain_body(content, kind, encoding),
    }
}

/// `None` for a map, a list or an array.
pub(super) fn simple_value(value: Value<'_>) -> Option<PortableValue<'_>> {
    ValueBudget(2).value(value, DEPTH_MAX)
}

/// How many more values may be converted.
struct ValueBudget(usize);

impl ValueBudget {
    fn value<'a>(&mut self, value: Value<'a>, depth: usize) -> Option<PortableValue<'a>> {
        self.0 = self.0.checked_sub(1)?;
        Some(match value {
            Value::Null => PortableValue::Null,
            Value::Bool(value) => PortableValue::Bool(value),
            Value::Byte(value) => PortableValue::Byte(value),
            Value::Ubyte(value) => PortableValue::Short(value.into()),
            Value::Short(value) => PortableValue::Short(value),
            Value::Ushort(value) => PortableValue::Int(value.into()),
            Value::Int(value) => PortableValue::Int(value),
            Value::Uint(value) => PortableValue::Long(value.into()),
            Value::Long(value) => PortableValue::Long(value),
            Value::Ulong(value) => match i64::try_from(value) {
                Ok(value) => PortableValue::Long(value),
                Err(_) => PortableValue::Text(value.to_string().into()),
            },
            Value::Float(value) => PortableValue::Float(value),
            Value::Double(value) => PortableValue::Double(value),
            Value::Decimal32(bytes) => PortableValue::Bytes(bytes.to_vec().into()),
            Value::Decimal64(bytes) => PortableValue::Bytes(bytes.to_vec().into()),
            Value::Decimal128(bytes) => PortableValue::Bytes(bytes.to_vec().into()),
            Value::Char(value) => match u16::try_from(value) {
                Ok(unit) => PortableValue::Char(unit),
                Err(_) => PortableValue::Text(value.to_string().into()),
            },
            Value::Timestamp(ms) => match u64::try_from(ms) {
                Ok(ms) => PortableValue::Timestamp(Millis(ms)),
                Err(_) => PortableValue::Long(ms),
            },
            Value::Uuid(uuid) => PortableValue::Text(uuid_text("", uuid).into()),
            Value::Binary(bytes) => PortableValue::Bytes(bytes.into()),
            Value::String(text) | Value::Symbol(text) => PortableValue::Text(text.into()),
            Value::List(_) | Value::Array(_) | Value::Map(_) if depth >= DEPTH_MAX => return None,
            Value::List(list) => PortableValue::List(self.items(list.iter(), depth + 1)?),
            Value::Array(array) => PortableValue::List(self.items(array.iter(), depth + 1)?),
            Value::Map(map) => PortableValue::Map(self.entries(map, depth + 1)?),
            Value::Described(described) => self.value(described.value(), depth)?,
        })
    }

    fn items<'a>(&mut self, items: Items<'a>, depth: usize) -> Option<Vec<PortableValue<'a>>> {
        items.map(|item| self.value(item, depth)).collect()
    }

    fn entries<'a>(
        &mut self,
        map: Map<'a>,
        depth: usize,
    ) -> Option<Vec<(Cow<'a, str>, PortableValue<'a>)>> {
        let entries = map.iter().map(|(key, value)| {
            let key = key.as_str().filter(|it| is_jms_key(it))?;
            Some((key.into(), self.value(value, depth)?))
        });
        entries.collect()
    }
}

/// Whether an OpenWire map can have this key. Java's UTF-8 takes at most twice the bytes.
fn is_jms_key(key: &str) -> bool {
    let max = openwire::TIGHT_STRING_BYTES_MAX;
    key.len() <= max / 2 || openwire::JavaString::from(key).as_bytes().len() <= max
}
