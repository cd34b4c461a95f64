//! Retained messages: a retroactive consumer gets the last message of a topic that its sender
//! marked as retained. This is ActiveMQ's default behaviour.
//!
//! As in ActiveMQ, retained messages are kept in memory only.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use broker::shared_table::TableUsage;
use broker::user_shares::UserShares;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map, encode_map};
use openwire::{JavaString, Message, encode_canonical};

use crate::limits::RETAINED_BYTES_MAX;

/// The property set by the sender, and the one set on a retained message when it is delivered.
pub const RETAIN: &str = "ActiveMQ.Retain";
const RETAINED: &str = "ActiveMQ.Retained";

/// How a message changes the retained message of its topic.
#[derive(Clone, PartialEq, Debug)]
pub enum RetainAction {
    Nothing,
    /// Retain this record.
    Keep(Box<RetainedRecord>),
    /// A message without a body removes the retained one.
    Clear,
}

#[derive(Clone, PartialEq, Debug)]
pub struct RetainedRecord {
    bytes: Box<[u8]>,
    sender: Arc<str>,
}

#[derive(Default)]
pub struct RetainedMessages {
    records: BTreeMap<Box<str>, RetainedRecord>,
    /// In bytes.
    shares: UserShares,
}

impl RetainedMessages {
    /// Returns the action that a message requests, and removes the property, which is only for the
    /// broker.
    pub fn retain_action(
        &self,
        message: &mut Message<'_>,
        place: &DestinationName,
        sender: Option<&Arc<str>>,
    ) -> Result<RetainAction, OpenwireError> {
        let Some(mut properties) = marked(message, place) else {
            return Ok(RetainAction::Nothing);
        };

        properties.retain(|(name, _)| *name != *RETAIN);
        let without_mark = encoded_map(&properties);
        if message.content.as_ref().is_none_or(|body| body.is_empty()) {
            message.marshalled_properties = without_mark;
            return Ok(RetainAction::Clear);
        }
        properties.push((RETAINED.into(), OpenwireValue::Bool(true)));
        message.marshalled_properties = encoded_map(&properties);
        let mut record = Vec::new();
        encode_canonical(message, &mut record).map_err(|error| {
            OpenwireError::jms(format!("The message cannot be stored: {error}"))
        })?;
        message.marshalled_properties = without_mark;
        let record = RetainedRecord {
            bytes: record.into(),
            sender: sender.cloned().unwrap_or_default(),
        };
        if !self.has_room(&place.name, &record) {
            let what = "openwire-retained-bytes";
            return Err(OpenwireError::limit(what, RETAINED_BYTES_MAX));
        }
        Ok(RetainAction::Keep(Box::new(record)))
    }

    /// Applies the action of a message that is being sent. It is not retained if the memory limit
    /// was reached since the check.
    pub fn apply(&mut self, topic: &str, retain: &RetainAction) {
        let record = match retain {
            RetainAction::Nothing => return,
            RetainAction::Keep(record) => Some(record).filter(|new| self.has_room(topic, new)),
            RetainAction::Clear => None,
        };
        if let Some(before) = self.records.remove(topic) {
            self.shares.release(&before.sender, before.bytes.len());
        }
        if let Some(record) = record {
            self.shares.take(&record.sender, record.bytes.len());
            self.records.insert(topic.into(), (**record).clone());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The topics with their records.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        (self.records.iter()).map(|(topic, record)| (&**topic, &*record.bytes))
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.usage(RETAINED_BYTES_MAX)
    }

    pub fn drop_sent_by(&mut self, user: &str) {
        self.records.retain(|_, record| *record.sender != *user);
        self.shares.release(user, self.shares.held_by(user));
    }

    /// Whether the record fits its sender's share, in place of the topic's present one.
    fn has_room(&self, topic: &str, record: &RetainedRecord) -> bool {
        let before = self.records.get(topic);
        let own = before.filter(|before| before.sender == record.sender);
        let freed = own.map_or(0, |own| own.bytes.len());
        let added = record.bytes.len().saturating_sub(freed);
        self.shares
            .has_room(&record.sender, added, RETAINED_BYTES_MAX)
    }
}

/// Whether the sender wants a message to be retained.
pub fn is_marked(message: &Message<'_>, place: &DestinationName) -> bool {
    marked(message, place).is_some()
}

/// The properties of a message to be retained; `None` for other messages.
fn marked(
    message: &Message<'_>,
    place: &DestinationName,
) -> Option<Vec<(JavaString, OpenwireValue)>> {
    let bytes = message.marshalled_properties.as_deref()?;
    // Search the raw bytes first: most messages do not contain the name, and need no decoding.
    let names = |bytes: &[u8]| bytes == RETAIN.as_bytes();
    if !place.kind.is_topic() || !bytes.windows(RETAIN.len()).any(names) {
        return None;
    }
    let properties = decode_map(bytes, PrimitiveLimits::default()).ok()?;
    let (_, value) = properties.iter().find(|(name, _)| *name == *RETAIN)?;
    let is_true = match value {
        OpenwireValue::Bool(value) => *value,
        OpenwireValue::String(text) => text.to_str().eq_ignore_ascii_case("true"),
        _ => false,
    };
    is_true.then_some(properties)
}

fn encoded_map(entries: &[(JavaString, OpenwireValue)]) -> Option<Cow<'static, [u8]>> {
    let mut bytes = Vec::new();
    encode_map(entries, &mut bytes);
    Some(Cow::Owned(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_leaves_room_for_the_messages_of_others() {
        let mut retained = RetainedMessages::default();
        let mut keep = |topic: &str, sender: &str, size: usize| {
            let (bytes, sender) = (vec![0; size].into(), sender.into());
            let record = RetainedRecord { bytes, sender };
            retained.apply(topic, &RetainAction::Keep(Box::new(record)));
            retained.records.contains_key(topic)
        };
        assert!(keep("a", "ann", RETAINED_BYTES_MAX) && !keep("b", "ann", 1));
        assert!(keep("c", "bob", 1000));
        assert!(keep("a", "ann", RETAINED_BYTES_MAX), "it replaces her own");
        assert!(keep("a", "bob", 1) && keep("b", "ann", 1));
    }
}
