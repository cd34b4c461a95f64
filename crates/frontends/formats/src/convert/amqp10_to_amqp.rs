//! Converts an AMQP 1.0 message to AMQP 0-9-1 directly, as RabbitMQ does.
//!
//! | AMQP 1.0 | AMQP 0-9-1 |
//! |---|---|
//! | annotations `x-…`; `x-cc`; `x-basic-type` | headers `x-…`; `CC`; type |
//! | application properties; a trace context among the annotations | other headers |
//! | durable, priority, ttl, creation-time | delivery-mode, priority, expiration, timestamp |
//! | group-id | app-id |
//! | reply-to `/queues/Q`, or a JMS destination | reply-to as for the common form; other addresses stay |
//! | a UUID, ulong; a binary or long id | `urn:uuid:…` or digits; header `x-message-id` or `x-correlation-id` |
//! | data sections | the body |
//! | a value or sequences, and their footer | their encoding, with the type `amqp-1.0` |
//!
//! The message of a JMS client takes the common form, so that its text arrives as text. The limits of both ways are
//! those of [`to_amqp`].

use std::borrow::Cow;
use std::collections::BTreeSet;

use amqp::error::SHORT_STRING_MAX;
use amqp::{AmqpValueRef, BasicProperties, TableRef};
use amqp10::{BodyKind, Items, Message, Value};
use broker::record::Record;
use broker::streams::FILTER_VALUE;

use super::from_amqp::{LONG_CORRELATION_ID, LONG_MESSAGE_ID};
use super::to_amqp::{self, AmqpMessage, DEPTH_MAX, DROPPED, HEADERS_BYTES_MAX};
use super::vouched::VouchedName;
use super::{PortableMessage, ReplyDestination, from_amqp10};
use crate::amqp10::annotations::{
    BASIC_TYPE, CC, JMS_TYPE, annotations_in, is_vouched_annotation, write_sized,
};
use crate::amqp10::chunks::{added_filter_value, scan_vouched};
use crate::amqp10::ids::{urn, uuid_text};
use crate::interceptors::{RECEIVED_TIME, TIMESTAMP_IN_MS, received_time};
use crate::language::StoredLanguage;
use crate::trace_context::carrying;

/// The type of a message whose body is AMQP 1.0 sections.
pub(super) const ENCODED_TYPE: &[u8] = b"amqp-1.0";

/// `None` if the message takes the [`common_form`].
pub(crate) fn write<'r>(record: &Record<'r>) -> Option<AmqpMessage<'r>> {
    let message = Message::scan(record.native).ok()?;
    let (fields, mut headers, mut kind) = (&message.properties, HeadersWriter::default(), None);
    let context = carrying::of_scanned(&message, record);
    for (name, text) in context.iter().flat_map(carrying::fields) {
        headers.add(name, Value::String(text));
    }
    let is_written = |name| context.is_some_and(|it| carrying::has_field(&it, name));
    let mut received = None;
    for (name, value) in message.message_annotations {
        match name.as_str() {
            Some(RECEIVED_TIME) if received.is_none() && matches!(value, Value::Timestamp(0..)) => {
                received = received_time(message.message_annotations);
                if let Some(at) = received {
                    headers.add(TIMESTAMP_IN_MS, Value::Long(at.0.cast_signed()));
                }
            }
            Some(JMS_TYPE) => return None,
            Some(BASIC_TYPE) => kind = value.as_str(),
            name => name
                .and_then(header_name)
                .into_iter()
                .for_each(|name| headers.add(name, value)),
        }
    }
    let own = [message.message_annotations, message.application_properties];
    if let Some(value) = added_filter_value(record, &own) {
        headers.add(FILTER_VALUE, Value::String(value));
    }
    let message_id = headers.id(LONG_MESSAGE_ID, fields.message_id);
    let correlation_id = headers.id(LONG_CORRELATION_ID, fields.correlation_id);
    let reply = from_amqp10::reply(&message);
    let reply_to = match (&reply, fields.reply_to) {
        (Some(ReplyDestination::Topic(_) | ReplyDestination::Address { .. }), Some(address))
            if address.starts_with('/') =>
        {
            Some(address.into())
        }
        (reply, _) => reply.as_ref().map(to_amqp::reply),
    };
    let (body, kind) = match message.body.kind {
        BodyKind::Absent | BodyKind::Data => {
            (from_amqp10::data(&message), headers.field("x-type", kind))
        }
        BodyKind::Sequence | BodyKind::Value => (
            record.native[message.bounds.body.start..].into(),
            Some(ENCODED_TYPE),
        ),
    };
    let expiration = message.header.ttl.map(|ms| ms.to_string());
    let user = fields.user_id.and_then(|user| str::from_utf8(user).ok());
    let mut properties = BasicProperties {
        content_type: headers.field("x-content-type", fields.content_type.map(|it| it.0)),
        content_encoding: headers
            .field("x-content-encoding", fields.content_encoding.map(|it| it.0)),
        headers: None,
        delivery_mode: Some(if record.envelope.persistent { 2 } else { 1 }),
        priority: message.header.priority,
        correlation_id: correlation_id.as_deref().map(str::as_bytes),
        reply_to: headers.field("x-reply-to", reply_to.as_deref()),
        expiration: expiration.as_deref().map(str::as_bytes),
        message_id: message_id.as_deref().map(str::as_bytes),
        timestamp: from_amqp10::creation_time(&message)
            .or(received)
            .map(|at| at.0 / 1000),
        kind,
        user_id: headers.field("x-user-id", user.filter(|user| !user.is_empty())),
        app_id: headers.field("x-app-id", fields.group_id),
        cluster_id: None,
    };
    for (name, value) in message.application_properties {
        match name.as_str() {
            Some(name) if VouchedName::is_claim_in(StoredLanguage::Amqp, name) => {}
            Some(name) if is_written(name) => {}
            Some(TIMESTAMP_IN_MS) if received.is_some() => {}
            Some(name) => headers.add(name, value),
            None => headers.dropped += 1,
        }
    }
    let table = headers.finish();
    properties.headers = TableRef::parse(&table)
        .ok()
        .filter(|table| !table.is_empty());
    Some(AmqpMessage {
        properties: properties.to_bytes().ok()?,
        body,
    })
}

/// The common form, with the annotations and UUIDs that AMQP 0-9-1 gets of other messages.
pub(crate) fn common_form<'r>(record: &Record<'r>) -> PortableMessage<'r> {
    let Ok(message) = scan_vouched(record) else {
        return from_amqp10::of_raw(record);
    };
    let mut portable = from_amqp10::of_scanned(&message, record);
    for (id, text) in [
        (message.properties.message_id, &mut portable.message_id),
        (
            message.properties.correlation_id,
            &mut portable.correlation_id,
        ),
    ] {
        if let Value::Uuid(uuid) = id {
            *text = Some(urn(uuid).into());
        }
    }
    if portable.kind.is_none() {
        let kind = message.message_annotations.get(BASIC_TYPE);
        portable.kind = kind.and_then(Value::as_str).map(Cow::Borrowed);
    }
    let annotations = message.message_annotations.iter();
    let headers = annotations
        .filter_map(|(name, value)| Some((Value::String(header_name(name.as_str()?)?), value)));
    from_amqp10::add_properties(headers, &mut portable);
    if let Some(at) = received_time(message.message_annotations) {
        (portable.properties).retain(|(name, _)| name != RECEIVED_TIME && name != TIMESTAMP_IN_MS);
        (portable.properties).push((
            TIMESTAMP_IN_MS.into(),
            super::PortableValue::Long(at.0.cast_signed()),
        ));
        portable.timestamp.get_or_insert(at);
    }
    portable
}

/// The encoded headers of a dead letter that `modified` has annotated.
pub(crate) fn annotated_headers(table: TableRef<'_>, annotations: &[u8]) -> Vec<u8> {
    let (mut headers, mut replaced) = (HeadersWriter::default(), BTreeSet::new());
    for (name, value) in annotations_in(annotations) {
        if let Some(name) = name.as_str().and_then(header_name) {
            headers.add(name, value);
            replaced.insert(name.as_bytes());
        }
    }
    let mut bytes = headers.finish();
    for (name, value) in table.entries().filter(|(name, _)| !replaced.contains(name)) {
        write_name(name, &mut bytes);
        value.encode(&mut bytes);
    }
    bytes
}

/// The header that shows an annotation.
fn header_name(annotation: &str) -> Option<&str> {
    let is_internal = ["x-basic-", "x-opt-jms-"]
        .iter()
        .any(|it| annotation.starts_with(it));
    let is_shown =
        annotation.starts_with("x-") && !is_internal && !is_vouched_annotation(annotation);
    is_shown.then_some(if annotation == CC { "CC" } else { annotation })
}

/// Encodes a table, and counts the entries that do not fit.
#[derive(Default)]
struct HeadersWriter {
    bytes: Vec<u8>,
    dropped: i64,
}

impl HeadersWriter {
    fn add(&mut self, name: &str, value: Value<'_>) {
        const BYTES_EXPECTED: usize = 256;
        let start = self.bytes.len();
        if name.len() <= SHORT_STRING_MAX {
            self.bytes.reserve(BYTES_EXPECTED.saturating_sub(start));
            write_name(name.as_bytes(), &mut self.bytes);
            match value {
                // As in RabbitMQ, other binaries become long strings.
                Value::Binary(id) if [LONG_MESSAGE_ID, LONG_CORRELATION_ID].contains(&name) => {
                    AmqpValueRef::Bytes(id).encode(&mut self.bytes);
                }
                _ => write_value(value, 0, &mut self.bytes),
            }
        }
        if name.len() > SHORT_STRING_MAX || self.bytes.len() > HEADERS_BYTES_MAX {
            self.bytes.truncate(start);
            self.dropped += 1;
        }
    }

    /// The text, if it fits a field. Else it becomes this header.
    fn field<'t>(&mut self, header: &str, text: Option<&'t str>) -> Option<&'t [u8]> {
        let text = text?;
        if text.len() > SHORT_STRING_MAX {
            self.add(header, Value::String(text));
            return None;
        }
        Some(text.as_bytes())
    }

    fn id<'t>(&mut self, header: &str, id: Value<'t>) -> Option<Cow<'t, str>> {
        match id {
            Value::Null => None,
            Value::String(text) => self.field(header, Some(text)).map(|_| text.into()),
            Value::Uuid(uuid) => Some(urn(uuid).into()),
            Value::Ulong(number) => Some(number.to_string().into()),
            other => {
                self.add(header, other);
                None
            }
        }
    }

    fn finish(mut self) -> Vec<u8> {
        if self.dropped > 0 {
            write_name(DROPPED.as_bytes(), &mut self.bytes);
            AmqpValueRef::I64(self.dropped).encode(&mut self.bytes);
        }
        self.bytes
    }
}

fn write_name(name: &[u8], out: &mut Vec<u8>) {
    out.push(name.len() as u8);
    out.extend_from_slice(name);
}

fn write_value(value: Value<'_>, depth: usize, out: &mut Vec<u8>) {
    let mut put = |value: AmqpValueRef<'_>| value.encode(out);
    match value {
        Value::Null => put(AmqpValueRef::Void),
        Value::Bool(value) => put(AmqpValueRef::Bool(value)),
        Value::Byte(value) => put(AmqpValueRef::I8(value)),
        Value::Ubyte(value) => put(AmqpValueRef::U8(value)),
        Value::Short(value) => put(AmqpValueRef::I16(value)),
        Value::Ushort(value) => put(AmqpValueRef::U16(value)),
        Value::Int(value) => put(AmqpValueRef::I32(value)),
        Value::Uint(value) => put(AmqpValueRef::U32(value)),
        Value::Long(value) => put(AmqpValueRef::I64(value)),
        Value::Ulong(value) => match i64::try_from(value) {
            Ok(value) => put(AmqpValueRef::I64(value)),
            Err(_) => put(AmqpValueRef::LongString(value.to_string().as_bytes())),
        },
        Value::Float(value) => put(AmqpValueRef::F32(value)),
        Value::Double(value) => put(AmqpValueRef::F64(value)),
        Value::Decimal32(bytes) => put(AmqpValueRef::Bytes(&bytes)),
        Value::Decimal64(bytes) => put(AmqpValueRef::Bytes(&bytes)),
        Value::Decimal128(bytes) => put(AmqpValueRef::Bytes(&bytes)),
        Value::Char(value) => put(AmqpValueRef::LongString(
            value.encode_utf8(&mut [0; 4]).as_bytes(),
        )),
        Value::Timestamp(ms) => match u64::try_from(ms) {
            Ok(ms) => put(AmqpValueRef::Timestamp(ms / 1000)),
            Err(_) => put(AmqpValueRef::I64(ms)),
        },
        Value::Uuid(uuid) => put(AmqpValueRef::LongString(uuid_text("", uuid).as_bytes())),
        Value::Binary(bytes) => put(AmqpValueRef::LongString(bytes)),
        Value::String(text) | Value::Symbol(text) => put(AmqpValueRef::LongString(text.as_bytes())),
        Value::List(_) | Value::Array(_) | Value::Map(_) if depth >= DEPTH_MAX => {
            put(AmqpValueRef::Void)
        }
        Value::Described(described) => write_value(described.value(), depth, out),
        Value::List(list) => write_array(list.iter(), depth, out),
        Value::Array(array) => write_array(array.iter(), depth, out),
        Value::Map(map) => {
            out.push(b'F');
            write_sized(out, |out| {
                for (name, value) in map {
                    let name = name.as_str().filter(|name| name.len() <= SHORT_STRING_MAX);
                    if let Some(name) = name.filter(|_| out.len() <= HEADERS_BYTES_MAX) {
                        write_name(name.as_bytes(), out);
                        write_value(value, depth + 1, out);
                    }
                }
            });
        }
    }
}

fn write_array(items: Items<'_>, depth: usize, out: &mut Vec<u8>) {
    out.push(b'A');
    write_sized(out, |out| {
        for item in items {
            // The whole header will be dropped.
            if out.len() > HEADERS_BYTES_MAX {
                return;
            }
            write_value(item, depth + 1, out);
        }
    });
}
