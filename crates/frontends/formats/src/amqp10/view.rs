//! Presents an AMQP 1.0 message as named properties, and any message as the sections of one.
//!
//! | name | value |
//! |---|---|
//! | `@p.subject`, … | a field of the properties |
//! | `@h.priority` | the priority of the header |
//! | `@a.NAME` | an application property |
//! | any other | an application property; else an annotation `x-…`, or a field under its JMS name |

use std::borrow::Cow;
use std::cell::OnceCell;

use amqp10::{Map, Message, Value as Amqp10Value};
use broker::properties::{Properties, Value};
use broker::record::{Envelope, Record};
use broker::streams::FILTER_VALUE;

use super::annotations::{SENDER_NOTE, is_vouched_annotation};
use super::chunks::scan_vouched;
use super::delivery::{Amqp10Delivery, write_before_body};
use super::ids::jms_text;
use crate::convert::JMS_PRIORITY_DEFAULT;
use crate::convert::vouched::VouchedName;
use crate::openwire::view::SENDER;
use crate::property_index::PropertyIndex;
use crate::view::{DELIVERY_TIME, TIMESTAMP, due_in_ms};

/// Calls `look` with the properties of a stored AMQP 1.0 record. An unreadable one has none.
pub(crate) fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    let message = scan_vouched(record).unwrap_or_default();
    let sender = message
        .delivery_annotations
        .get(SENDER_NOTE)
        .and_then(Amqp10Value::as_str);
    look(&Amqp10View::new(&message, &record.envelope, sender));
}

/// Calls `look` with the properties of another protocol's record, and with the sections that it converts to.
pub(crate) fn with_sections(
    record: &Record<'_>,
    own: &dyn Properties,
    look: &mut dyn FnMut(&dyn Properties),
) {
    let converted = OnceCell::new();
    look(&ConvertedView {
        record,
        own,
        converted: &converted,
        sections: OnceCell::new(),
    });
}

/// Converts the message when a filter first names a section.
struct ConvertedView<'a> {
    record: &'a Record<'a>,
    own: &'a dyn Properties,
    converted: &'a OnceCell<Vec<u8>>,
    sections: OnceCell<SectionsView<'a>>,
}

impl Properties for ConvertedView<'_> {
    fn due_in_ms(&self) -> Option<u64> {
        self.own.due_in_ms()
    }

    fn property(&self, name: &str) -> Option<Value<'_>> {
        if !names_section(name) {
            return self.own.property(name);
        }
        let sections = self.sections.get_or_init(|| {
            let converted = self.converted.get_or_init(|| {
                let mut bytes = Vec::new();
                write_before_body(self.record, &Amqp10Delivery::default(), &mut bytes);
                bytes
            });
            SectionsView::of(&Message::scan(converted).unwrap_or_default())
        });
        sections.find(name)
    }
}

fn names_section(name: &str) -> bool {
    matches!(name.as_bytes(), [b'@', _, b'.', ..])
}

/// What filter expressions read.
struct SectionsView<'a> {
    priority: Option<u8>,
    fields: amqp10::Properties<'a>,
    application: IndexedMap<'a>,
}

impl<'a> SectionsView<'a> {
    fn of(message: &Message<'a>) -> SectionsView<'a> {
        SectionsView {
            priority: message.header.priority,
            fields: message.properties,
            application: IndexedMap::new(
                message.application_properties,
                message.bounds.application_properties.len(),
            ),
        }
    }

    fn find(&self, name: &str) -> Option<Value<'_>> {
        let fields = &self.fields;
        let id = |id| Some(held_value(id)).filter(|id| *id != Value::Null);
        match name {
            "@h.priority" => Some(Value::Int(
                self.priority.unwrap_or(JMS_PRIORITY_DEFAULT).into(),
            )),
            "@p.message-id" => id(&fields.message_id),
            "@p.user-id" => fields.user_id.map(Value::Bytes),
            "@p.to" => fields.to.map(Value::Text),
            "@p.subject" => fields.subject.map(Value::Text),
            "@p.reply-to" => fields.reply_to.map(Value::Text),
            "@p.correlation-id" => id(&fields.correlation_id),
            "@p.content-type" => fields.content_type.map(|it| Value::Text(it.0)),
            "@p.content-encoding" => fields.content_encoding.map(|it| Value::Text(it.0)),
            "@p.absolute-expiry-time" => fields.absolute_expiry_time.map(|at| Value::Long(at.0)),
            "@p.creation-time" => fields.creation_time.map(|at| Value::Long(at.0)),
            "@p.group-id" => fields.group_id.map(Value::Text),
            "@p.group-sequence" => fields.group_sequence.map(|it| Value::Long(it.into())),
            "@p.reply-to-group-id" => fields.reply_to_group_id.map(Value::Text),
            _ => self.application.find(name.strip_prefix("@a.")?),
        }
    }
}

struct IndexedMap<'a> {
    map: Map<'a>,
    bytes: usize,
    index: PropertyIndex<&'a str, Amqp10Value<'a>>,
}

impl<'a> IndexedMap<'a> {
    fn new(map: Map<'a>, bytes: usize) -> IndexedMap<'a> {
        IndexedMap {
            map,
            bytes,
            index: PropertyIndex::default(),
        }
    }

    fn find(&self, name: &str) -> Option<Value<'_>> {
        let entries = || {
            self.map
                .iter()
                .filter_map(|(key, value)| Some((key.as_str()?, value)))
        };
        let sorted = match self.index.sorted(self.bytes, entries) {
            Some(sorted) => sorted,
            None => match self.map.get(name)? {
                // The index holds its bytes.
                Amqp10Value::Uuid(_) => self.index.build(entries),
                value => return Some(value_of(value)),
            },
        };
        sorted.find(name.as_bytes()).map(held_value)
    }
}

pub(super) struct Amqp10View<'a> {
    sections: SectionsView<'a>,
    annotations: IndexedMap<'a>,
    envelope: &'a Envelope<'a>,
    sender: Option<&'a str>,
    message_id: OnceCell<Option<Cow<'a, str>>>,
    correlation_id: OnceCell<Option<Cow<'a, str>>>,
}

impl<'a> Amqp10View<'a> {
    pub fn new(message: &Message<'a>, envelope: &'a Envelope<'a>, sender: Option<&'a str>) -> Self {
        Amqp10View {
            sections: SectionsView::of(message),
            annotations: IndexedMap::new(
                message.message_annotations,
                message.bounds.message_annotations.len(),
            ),
            envelope,
            sender,
            message_id: OnceCell::new(),
            correlation_id: OnceCell::new(),
        }
    }

    fn jms_field(&self, name: &str) -> Option<Value<'_>> {
        let (fields, envelope) = (&self.sections.fields, self.envelope);
        let text = match name {
            "JMSMessageID" => self
                .message_id
                .get_or_init(|| jms_text(fields.message_id))
                .as_deref(),
            "JMSCorrelationID" => (self
                .correlation_id
                .get_or_init(|| jms_text(fields.correlation_id)))
            .as_deref(),
            "JMSType" => fields.subject,
            "JMSDestination" => fields.to,
            "JMSReplyTo" => fields.reply_to,
            "JMSXGroupID" => fields.group_id,
            "JMSDeliveryMode" if envelope.persistent => Some("PERSISTENT"),
            "JMSDeliveryMode" => Some("NON_PERSISTENT"),
            "TAGS" => Some(envelope.key),
            _ => return self.jms_number(name),
        };
        text.map(Value::Text)
    }

    fn jms_number(&self, name: &str) -> Option<Value<'a>> {
        let (fields, envelope) = (&self.sections.fields, self.envelope);
        Some(match name {
            "JMSPriority" => Value::Int(envelope.priority.unwrap_or(JMS_PRIORITY_DEFAULT).into()),
            "JMSXGroupSeq" => Value::Int(fields.group_sequence.unwrap_or(0).cast_signed().into()),
            "JMSExpiration" => Value::Long(envelope.expires.map_or(0, |at| at.0.cast_signed())),
            "JMSTimestamp" => Value::Long(
                fields
                    .creation_time
                    .map_or(envelope.received.0.cast_signed(), |at| at.0),
            ),
            _ => return None,
        })
    }
}

impl Properties for Amqp10View<'_> {
    fn due_in_ms(&self) -> Option<u64> {
        due_in_ms(self.annotations.find(DELIVERY_TIME)?, self.envelope)
    }

    fn property(&self, name: &str) -> Option<Value<'_>> {
        match name {
            FILTER_VALUE if self.envelope.filter_value.is_some() => {
                return self.envelope.filter_value.map(Value::Text);
            }
            SENDER => return self.sender.map(Value::Text),
            TIMESTAMP => return self.sections.find("@p.creation-time"),
            _ if names_section(name) => return self.sections.find(name),
            _ => {}
        }
        if let Some(vouched) = VouchedName::of(name) {
            let user = self.sections.fields.user_id.filter(|_| vouched.is_user)?;
            return str::from_utf8(user).ok().map(Value::Text);
        }
        self.sections.application.find(name).or_else(|| {
            match name.starts_with("x-") && !is_vouched_annotation(name) {
                true => self.annotations.find(name),
                false => self.jms_field(name),
            }
        })
    }
}

/// As in RabbitMQ, a UUID compares as its bytes.
fn held_value<'v>(value: &'v Amqp10Value<'_>) -> Value<'v> {
    match value {
        Amqp10Value::Uuid(bytes) => Value::Bytes(bytes),
        other => value_of(*other),
    }
}

/// As in RabbitMQ, a timestamp compares as a number.
pub(crate) fn value_of(value: Amqp10Value<'_>) -> Value<'_> {
    match value {
        Amqp10Value::Null => Value::Null,
        Amqp10Value::Bool(value) => Value::Bool(value),
        Amqp10Value::Ubyte(value) => Value::Int(value.into()),
        Amqp10Value::Ushort(value) => Value::Int(value.into()),
        Amqp10Value::Byte(value) => Value::Int(value.into()),
        Amqp10Value::Short(value) => Value::Int(value.into()),
        Amqp10Value::Int(value) => Value::Int(value.into()),
        Amqp10Value::Char(value) => Value::Int(u32::from(value).into()),
        Amqp10Value::Uint(value) => Value::Long(value.into()),
        Amqp10Value::Ulong(value) => {
            i64::try_from(value).map_or(Value::Double(value as f64), Value::Long)
        }
        Amqp10Value::Long(value) | Amqp10Value::Timestamp(value) => Value::Long(value),
        Amqp10Value::Float(value) => Value::Float(value.into()),
        Amqp10Value::Double(value) => Value::Double(value),
        Amqp10Value::Binary(bytes) => Value::Bytes(bytes),
        Amqp10Value::String(text) | Amqp10Value::Symbol(text) => Value::Text(text),
        Amqp10Value::Uuid(_)
        | Amqp10Value::Decimal32(_)
        | Amqp10Value::Decimal64(_)
        | Amqp10Value::Decimal128(_)
        | Amqp10Value::List(_)
        | Amqp10Value::Map(_)
        | Amqp10Value::Array(_)
        | Amqp10Value::Described(_) => Value::Other,
    }
}
