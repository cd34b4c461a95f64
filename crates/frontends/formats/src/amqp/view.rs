//! Presents an AMQP message as named properties, for filters and header bindings.

use amqp::properties::Property;
use amqp::{AmqpValueRef, PropertiesRef, TableRef};
use broker::properties::{Properties, Value};
use broker::record::{Envelope, Record};

use crate::convert::JMS_PRIORITY_DEFAULT;
use crate::convert::from_amqp::{LONG_CORRELATION_ID, LONG_MESSAGE_ID, decimal};
use crate::convert::vouched::VouchedName;
use crate::language::StoredLanguage;
use crate::property_index::PropertyIndex;
use crate::view::{DELIVERY_TIME, TIMESTAMP, due_in_ms};

/// Headers by their names. If there is no such header: fields by their JMS selector names, and the
/// routing key as RocketMQ's `TAGS`.
pub struct AmqpView<'a> {
    properties: PropertiesRef<'a>,
    headers: TableRef<'a>,
    envelope: &'a Envelope<'a>,
    index: PropertyIndex<&'a [u8], Value<'a>>,
}

impl<'a> AmqpView<'a> {
    pub fn new(properties: PropertiesRef<'a>, envelope: &'a Envelope<'a>) -> AmqpView<'a> {
        let headers = properties.headers().unwrap_or(TableRef::EMPTY);
        AmqpView {
            properties,
            headers,
            envelope,
            index: PropertyIndex::default(),
        }
    }

    fn header(&self, name: &str) -> Option<Value<'a>> {
        let entries = || {
            self.headers
                .entries()
                .map(|(name, value)| (name, value_of(value)))
        };
        match self.index.sorted(self.headers.as_bytes().len(), entries) {
            Some(sorted) => sorted.find(name.as_bytes()).copied(),
            None => self.headers.find(name).map(value_of),
        }
    }

    fn text(&self, property: Property) -> Option<Value<'_>> {
        self.properties.find(property).map(text_or_bytes)
    }

    /// A field, or the header that replaces a field too long for the protocol.
    fn long_text(&self, property: Property, header: &str) -> Option<Value<'_>> {
        self.text(property).or_else(|| self.header(header))
    }

    fn field(&self, name: &str) -> Option<Value<'_>> {
        let millis = |at: broker::id::Millis| Value::Long(at.0 as i64);
        match name {
            "JMSMessageID" => self.long_text(Property::MessageId, LONG_MESSAGE_ID),
            "JMSCorrelationID" => self.long_text(Property::CorrelationId, LONG_CORRELATION_ID),
            "JMSType" => self.text(Property::Type),
            "JMSReplyTo" => self.text(Property::ReplyTo),
            "JMSXAppID" => self.text(Property::AppId),
            "JMSPriority" => {
                let priority = self.envelope.priority.unwrap_or(JMS_PRIORITY_DEFAULT);
                Some(Value::Int(i64::from(priority)))
            }
            "JMSDeliveryMode" => Some(Value::Text(if self.envelope.persistent {
                "PERSISTENT"
            } else {
                "NON_PERSISTENT"
            })),
            "JMSTimestamp" => Some(match self.properties.timestamp() {
                Some(seconds) => Value::Long(seconds.saturating_mul(1000) as i64),
                None => millis(self.envelope.received),
            }),
            "JMSExpiration" => Some(self.envelope.expires.map_or(Value::Long(0), millis)),
            TIMESTAMP => {
                let seconds = self.properties.timestamp()?;
                Some(Value::Long(seconds.saturating_mul(1000) as i64))
            }
            "TAGS" => Some(Value::Text(self.envelope.key)),
            _ => super::path::path_property(name, self.headers),
        }
    }
}

impl Properties for AmqpView<'_> {
    fn due_in_ms(&self) -> Option<u64> {
        due_in_ms(self.header(DELIVERY_TIME)?, self.envelope)
    }

    fn property(&self, name: &str) -> Option<Value<'_>> {
        match VouchedName::foreign_to(StoredLanguage::Amqp, name) {
            Some(vouched) => self.text(Property::UserId).filter(|_| vouched.is_user),
            None => self.header(name).or_else(|| self.field(name)),
        }
    }
}

/// Calls `look` with the properties of a stored AMQP record.
pub(crate) fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    let start = record.envelope.body.start as usize;
    let raw = record.native.get(..start).unwrap_or_default();
    look(&AmqpView::new(
        PropertiesRef::trusted(raw),
        &record.envelope,
    ));
}

fn text_or_bytes(octets: &[u8]) -> Value<'_> {
    str::from_utf8(octets).map_or(Value::Bytes(octets), Value::Text)
}

pub(super) fn value_of(value: AmqpValueRef<'_>) -> Value<'_> {
    match value {
        AmqpValueRef::Bool(value) => Value::Bool(value),
        AmqpValueRef::I8(value) => Value::Int(value.into()),
        AmqpValueRef::U8(value) => Value::Int(value.into()),
        AmqpValueRef::I16(value) => Value::Int(value.into()),
        AmqpValueRef::U16(value) => Value::Int(value.into()),
        AmqpValueRef::I32(value) => Value::Int(value.into()),
        AmqpValueRef::U32(value) => Value::Long(value.into()),
        AmqpValueRef::I64(value) => Value::Long(value),
        AmqpValueRef::F32(value) => Value::Float(value.into()),
        AmqpValueRef::F64(value) => Value::Double(value),
        AmqpValueRef::LongString(octets) => text_or_bytes(octets),
        AmqpValueRef::Bytes(octets) => Value::Bytes(octets),
        AmqpValueRef::Void => Value::Null,
        AmqpValueRef::Decimal { scale, value } => Value::Double(decimal(scale, value)),
        AmqpValueRef::Timestamp(seconds) => Value::Long(seconds.saturating_mul(1000) as i64),
        AmqpValueRef::Table(table) => Value::Structure(table.as_bytes()),
        AmqpValueRef::Array(array) => Value::Structure(array.as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use amqp::{BasicProperties, Table};
    use broker::id::Millis;

    use super::*;

    #[test]
    fn the_first_of_many_headers_is_found_with_and_without_the_index() {
        let mut headers = Table::new();
        for number in 0..2000 {
            let name = format!("h{}", number % 1000);
            headers.0.push((
                amqp::ShortString::new(name).unwrap(),
                amqp::AmqpValue::I32(number),
            ));
        }
        let headers = headers.to_bytes();
        let properties = BasicProperties {
            headers: TableRef::parse(&headers).ok(),
            ..BasicProperties::default()
        };
        let bytes = properties.to_bytes().unwrap();
        let envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(0));
        let view = AmqpView::new(PropertiesRef::trusted(&bytes), &envelope);
        for number in 0..1000 {
            assert_eq!(
                view.property(&format!("h{number}")),
                Some(Value::Int(number))
            );
            assert_eq!(view.property("missing"), None);
        }
    }

    #[test]
    fn ids_that_were_too_long_are_found_in_their_headers() {
        let long = "🙂".repeat(100);
        let headers = Table::new().with(LONG_CORRELATION_ID, &*long).to_bytes();
        let properties = BasicProperties {
            message_id: Some(b"short"),
            headers: TableRef::parse(&headers).ok(),
            ..BasicProperties::default()
        };
        let bytes = properties.to_bytes().unwrap();
        let envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "q", Millis(0));
        let view = AmqpView::new(PropertiesRef::trusted(&bytes), &envelope);
        for (name, value) in [
            ("JMSCorrelationID", Some(Value::Text(&long))),
            ("JMSMessageID", Some(Value::Text("short"))),
            ("JMSType", None),
        ] {
            assert_eq!(view.property(name), value, "{name}");
        }
    }
}
