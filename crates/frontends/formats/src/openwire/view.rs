//! Presents an OpenWire message as named properties: its own, and header fields under their
//! selector names.

use std::borrow::Cow;
use std::cell::OnceCell;

use broker::properties::{Properties, Value};
use broker::record::Record;
use openwire::primitive::{OpenwireValueRef, PrimitiveLimits};
use openwire::{CanonicalMessageRef, DestinationRef, JavaStr};

use crate::convert::from_openwire::message_id_text;
use crate::convert::vouched::VouchedName;
use crate::property_index::PropertyIndex;
use crate::view::TIMESTAMP;

/// The sender's connection. Selectors cannot contain this identifier.
pub const SENDER: &str = "@connection";

/// With a broker's id appended, it exists if the message has passed that broker. Durable bindings contain this name
/// and the next one.
pub const PASSED: &str = "@passed:";

/// With a number appended, it exists if the message has passed at least so many brokers.
pub const HOPS: &str = "@hops:";

/// The ids of the brokers that have forwarded a message through a network.
pub fn broker_path(record: &Record<'_>) -> Vec<String> {
    let is_ours =
        crate::language::StoredLanguage::of(record) == crate::language::StoredLanguage::Openwire;
    let message = is_ours.then(|| CanonicalMessageRef::parse(record.native).ok());
    let path = message
        .flatten()
        .into_iter()
        .flat_map(|it| it.broker_path());
    path.map(|id| id.to_string()).collect()
}

/// Calls `look` with the properties of a record.
pub fn with_properties(record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
    look(&OpenwireView::new(record.native));
}

/// Decodes the message on first access: most routes need no properties.
pub struct OpenwireView<'a> {
    native: &'a [u8],
    message: OnceCell<Option<CanonicalMessageRef<'a>>>,
    /// The texts of header fields that the message does not contain as they are.
    rendered: [OnceCell<Box<str>>; 8],
    index: PropertyIndex<Cow<'a, [u8]>, IndexedValue<'a>>,
}

/// The header fields that are texts; an index of [`OpenwireView::rendered`].
#[derive(Clone, Copy)]
enum TextField {
    Destination,
    ReplyTo,
    MessageId,
    CorrelationId,
    Type,
    GroupId,
    UserId,
    Sender,
}

enum IndexedValue<'a> {
    Borrowed(Value<'a>),
    /// Java encodes this text in another way.
    Converted(Box<str>),
}

impl<'a> IndexedValue<'a> {
    fn of(value: OpenwireValueRef<'a>) -> IndexedValue<'a> {
        IndexedValue::Borrowed(match value {
            OpenwireValueRef::Null => Value::Null,
            OpenwireValueRef::Bool(value) => Value::Bool(value),
            OpenwireValueRef::Byte(value) => Value::Int(i64::from(value)),
            OpenwireValueRef::Short(value) => Value::Int(i64::from(value)),
            OpenwireValueRef::Int(value) => Value::Int(i64::from(value)),
            OpenwireValueRef::Long(value) => Value::Long(value),
            OpenwireValueRef::Float(value) => Value::Float(f64::from(value)),
            OpenwireValueRef::Double(value) => Value::Double(value),
            OpenwireValueRef::String(text) => match text.as_str() {
                Some(text) => Value::Text(text),
                None => return IndexedValue::Converted(text.to_str().into()),
            },
            OpenwireValueRef::Bytes(bytes) => Value::Bytes(bytes),
            OpenwireValueRef::Char(_) | OpenwireValueRef::Map(_) | OpenwireValueRef::List(_) => {
                Value::Other
            }
        })
    }
}

impl<'a> OpenwireView<'a> {
    pub fn new(native: &'a [u8]) -> OpenwireView<'a> {
        OpenwireView {
            native,
            message: OnceCell::new(),
            rendered: Default::default(),
            index: PropertyIndex::default(),
        }
    }

    fn render(&self, field: TextField, text: impl FnOnce() -> String) -> Value<'_> {
        Value::Text(self.rendered[field as usize].get_or_init(|| text().into()))
    }

    fn optional(&self, field: TextField, text: Option<JavaStr<'a>>) -> Option<Value<'_>> {
        text.map(|text| match text.as_str() {
            Some(text) => Value::Text(text),
            None => self.render(field, || text.to_str().into_owned()),
        })
    }

    fn qualified(&self, field: TextField, named: Option<DestinationRef<'a>>) -> Option<Value<'_>> {
        named.map(|named| self.render(field, || named.to_owned().to_string()))
    }

    fn own(&self, message: &CanonicalMessageRef<'a>, name: &str) -> Option<Value<'_>> {
        let properties = message.properties(PrimitiveLimits::default()).ok()?;
        let bytes = message.marshalled_properties.map_or(0, <[u8]>::len);
        let entries = || {
            properties.map_while(Result::ok).map(|(name, value)| {
                let name = match name.to_str() {
                    Cow::Borrowed(name) => Cow::Borrowed(name.as_bytes()),
                    Cow::Owned(name) => Cow::Owned(name.into_bytes()),
                };
                (name, IndexedValue::of(value))
            })
        };
        let sorted = match self.index.sorted(bytes, entries) {
            Some(sorted) => sorted,
            None => match IndexedValue::of(properties.lookup(name).ok()??) {
                IndexedValue::Borrowed(value) => return Some(value),
                // The index owns such texts.
                IndexedValue::Converted(_) => self.index.build(entries),
            },
        };
        Some(match sorted.find(name.as_bytes())? {
            IndexedValue::Borrowed(value) => *value,
            IndexedValue::Converted(text) => Value::Text(text),
        })
    }

    fn header(&self, message: &CanonicalMessageRef<'a>, name: &str) -> Option<Value<'_>> {
        let int = |value: i32| Some(Value::Int(i64::from(value)));
        match name {
            "JMSDestination" => self.qualified(
                TextField::Destination,
                message.original_destination.or(message.destination),
            ),
            "JMSReplyTo" => self.qualified(TextField::ReplyTo, message.reply_to),
            "JMSDeliveryMode" => Some(Value::Text(if message.persistent {
                "PERSISTENT"
            } else {
                "NON_PERSISTENT"
            })),
            "JMSPriority" => int(i32::from(message.priority)),
            "JMSXGroupSeq" => int(message.group_sequence),
            "JMSXDeliveryCount" => int(message.redelivery_counter.saturating_add(1)),
            "JMSTimestamp" | TIMESTAMP => Some(Value::Long(message.timestamp)),
            "JMSExpiration" => Some(Value::Long(message.expiration)),
            "JMSActiveMQBrokerInTime" => Some(Value::Long(message.broker_in_time)),
            "JMSActiveMQBrokerOutTime" => Some(Value::Long(message.broker_out_time)),
            "JMSMessageID" => message
                .message_id
                .map(|id| self.render(TextField::MessageId, || message_id_text(&id))),
            "JMSCorrelationID" => self.optional(TextField::CorrelationId, message.correlation_id),
            "JMSType" => self.optional(TextField::Type, message.message_type),
            "JMSXGroupID" => self.optional(TextField::GroupId, message.group_id),
            "JMSRedelivered" => Some(Value::Bool(message.redelivery_counter > 0)),
            SENDER => self.optional(
                TextField::Sender,
                message.producer_id.map(|id| id.connection_id),
            ),
            _ => None,
        }
    }
}

/// `None` unless the name asks about the path.
fn path_holds(message: &CanonicalMessageRef<'_>, name: &str) -> Option<bool> {
    if let Some(broker) = name.strip_prefix(PASSED) {
        return Some(message.broker_path().any(|id| id.to_str() == broker));
    }
    let hops: usize = name.strip_prefix(HOPS)?.parse().ok()?;
    Some(message.broker_path().count() >= hops)
}

impl Properties for OpenwireView<'_> {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        let message = self
            .message
            .get_or_init(|| CanonicalMessageRef::parse(self.native).ok())
            .as_ref()?;
        if name.starts_with('@')
            && let Some(holds) = path_holds(message, name)
        {
            return holds.then_some(Value::Bool(true));
        }
        if let Some(value) = self.header(message, name) {
            return Some(value);
        }
        match VouchedName::of(name) {
            Some(vouched) if vouched.is_user => self.optional(TextField::UserId, message.user_id),
            Some(_) => None,
            None => self.own(message, name),
        }
    }
}

#[cfg(test)]
mod tests {
    use openwire::primitive::{OpenwireValue as Written, encode_map};
    use openwire::{Destination, Message, MessageId, MessageKind, ProducerId, encode_canonical};

    use super::*;

    #[test]
    fn headers_and_properties_are_shown_by_name() {
        let mut properties = Vec::new();
        encode_map(
            &[
                ("b".into(), Written::Byte(3)),
                ("s".into(), Written::String("a😀".into())),
                ("JMSType".into(), Written::String("no header".into())),
                ("m".into(), Written::Map(vec![])),
            ],
            &mut properties,
        );
        let producer = ProducerId {
            connection_id: "ID:c".into(),
            value: 2,
            session_id: 1,
        };
        let message = Message {
            kind: MessageKind::Text,
            destination: Some(Destination::queue("q")),
            original_destination: Some(Destination::topic("t")),
            message_id: Some(MessageId {
                producer_id: Some(producer.clone()),
                producer_sequence_id: 9,
                ..MessageId::default()
            }),
            producer_id: Some(producer),
            message_type: Some("news".into()),
            priority: 7,
            marshalled_properties: Some(properties.into()),
            ..Message::default()
        };
        let mut native = Vec::new();
        encode_canonical(&message, &mut native).unwrap();
        let view = OpenwireView::new(&native);
        for (name, value) in [
            ("JMSDestination", Some(Value::Text("topic://t"))),
            ("JMSMessageID", Some(Value::Text("ID:c:1:2:9"))),
            ("JMSDeliveryMode", Some(Value::Text("NON_PERSISTENT"))),
            ("JMSType", Some(Value::Text("news"))),
            ("JMSPriority", Some(Value::Int(7))),
            ("JMSXDeliveryCount", Some(Value::Int(1))),
            ("JMSRedelivered", Some(Value::Bool(false))),
            ("JMSReplyTo", None),
            ("JMSCorrelationID", None),
            (SENDER, Some(Value::Text("ID:c"))),
            ("b", Some(Value::Int(3))),
            ("s", Some(Value::Text("a😀"))),
            ("m", Some(Value::Other)),
            ("missing", None),
        ] {
            // A selector can read a value any number of times.
            for _ in 0..10 {
                assert_eq!(view.property(name), value, "{name}");
            }
        }
        assert_eq!(OpenwireView::new(b"broken").property("b"), None);
    }
}
