//! Message groups: messages of one queue that go to one consumer at a time, in order. Other groups
//! go to other consumers in parallel. The sender names the group, or a policy takes the name from the message
//! ([`GroupBy`]). The name itself stays in the message.

use std::fmt;
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::event::Records;
use crate::properties::Value;
use crate::record::Record;

/// The hash of a group's name, so that the state of a group has a fixed size. Two names with the
/// same hash share a consumer: this costs parallelism, never order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MessageGroupKey(pub u64);

impl MessageGroupKey {
    /// FNV-1a. The hash is stored in the log, so it must not change.
    pub fn of(name: &[u8]) -> MessageGroupKey {
        let start = 0xcbf2_9ce4_8422_2325u64;
        MessageGroupKey(name.iter().fold(start, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
        }))
    }

    /// A value is its text, because some protocols have no other type. An empty one is no key.
    fn of_value(value: Value<'_>) -> Option<MessageGroupKey> {
        let text = match value {
            Value::Null | Value::Other | Value::Structure(_) => return None,
            Value::Text(_) | Value::Bytes(_) => {
                let name = value.as_bytes().filter(|name| !name.is_empty());
                return name.map(MessageGroupKey::of);
            }
            Value::Bool(value) => value.to_string(),
            Value::Int(value) | Value::Long(value) => value.to_string(),
            Value::Float(value) => (value as f32).to_string(),
            Value::Double(value) => value.to_string(),
        };
        Some(MessageGroupKey::of(text.as_bytes()))
    }
}

/// The part of a message that names its group in a queue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupBy {
    RoutingKey,
    Header(Arc<str>),
}

impl GroupBy {
    const HEADER_BYTES_MAX: usize = 255;

    /// Reads `routing-key` or `header:NAME`. This text is also stored.
    pub fn parse(text: &str) -> Option<GroupBy> {
        match text.strip_prefix("header:") {
            Some(name) => (name == name.trim()
                && (1..=Self::HEADER_BYTES_MAX).contains(&name.len()))
            .then(|| GroupBy::Header(name.into())),
            None => (text == "routing-key").then_some(GroupBy::RoutingKey),
        }
    }

    /// `None` if the message has no key, or if its record is undecodable.
    pub(crate) fn key_of(&self, record: &[u8], records: &dyn Records) -> Option<MessageGroupKey> {
        let record = Record::decode(record).ok()?;
        let GroupBy::Header(name) = self else {
            return MessageGroupKey::of_value(Value::Text(record.envelope.key));
        };
        let mut key = None;
        records.with_properties(&record, &mut |properties| {
            key = properties
                .property(name)
                .and_then(MessageGroupKey::of_value);
        });
        key
    }
}

impl fmt::Display for GroupBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroupBy::RoutingKey => f.write_str("routing-key"),
            GroupBy::Header(name) => write!(f, "header:{name}"),
        }
    }
}

/// How the delivery of a message changes the assignment of its group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MessageGroupStep {
    /// Assigns the group to any available consumer, even if another one has it.
    Opens,
    Continues,
    /// Ends the assignment after this message is delivered.
    Closes,
}

/// The group of one message, and what the message does to the group's assignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessageGroup {
    pub key: MessageGroupKey,
    pub step: MessageGroupStep,
}

impl MessageGroup {
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.put_number(self.key.0);
        out.put_u8(match self.step {
            MessageGroupStep::Opens => 1,
            MessageGroupStep::Continues => 2,
            MessageGroupStep::Closes => 3,
        });
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<MessageGroup, Undecodable> {
        let key = MessageGroupKey(reader.number()?);
        let step = match reader.u8()? {
            1 => MessageGroupStep::Opens,
            2 => MessageGroupStep::Continues,
            3 => MessageGroupStep::Closes,
            _ => return Err(Undecodable("message group step")),
        };
        Ok(MessageGroup { key, step })
    }
}

/// What a consumer learns about the group of a delivered message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InMessageGroup {
    /// The message is in no group.
    No,
    /// The first message since the group was assigned to this consumer.
    First,
    Later,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_the_same_key_in_every_type() {
        for (value, text) in [
            (Value::Int(42), Some("42")),
            (Value::Long(-42), Some("-42")),
            (Value::Double(42.0), Some("42")),
            (Value::Float(0.1f32.into()), Some("0.1")),
            (Value::Bytes(b"42"), Some("42")),
            (Value::Bool(true), Some("true")),
            (Value::Text(""), None),
            (Value::Null, None),
        ] {
            let expected = text.map(|text| MessageGroupKey::of(text.as_bytes()));
            assert_eq!(MessageGroupKey::of_value(value), expected, "{value:?}");
        }
    }

    #[test]
    fn message_group_keys_never_change() {
        assert_eq!(
            MessageGroupKey::of(b""),
            MessageGroupKey(0xcbf2_9ce4_8422_2325)
        );
        assert_eq!(
            MessageGroupKey::of(b"a"),
            MessageGroupKey(0xaf63_dc4c_8601_ec8c)
        );
    }
}
