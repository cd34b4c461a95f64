//! Recognises the latest messages of a bridge.

use std::collections::{BTreeMap, VecDeque};

use broker::bookmark::Bookmark;
use broker::deduplication_key::DeduplicationKey;
use openwire::Message;

/// The oldest keys leave first.
#[derive(Default)]
pub(super) struct RecentKeys {
    /// With the id of the command that carried the message.
    commands: BTreeMap<DeduplicationKey, i32>,
    order: VecDeque<DeduplicationKey>,
}

impl RecentKeys {
    pub fn command(&self, key: DeduplicationKey) -> Option<i32> {
        self.commands.get(&key).copied()
    }

    pub fn insert(&mut self, key: DeduplicationKey, command: i32) {
        if self.commands.insert(key, command).is_none() {
            self.order.push_back(key);
        }
        if self.order.len() > Bookmark::KEYS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.commands.remove(&oldest);
        }
    }
}

/// The time of arrival at the sender is the same in a repeat, and new after a replay. `None` without an id.
pub(super) fn key_of(message: &Message<'_>) -> Option<DeduplicationKey> {
    let (id, destination) = (message.message_id.as_ref()?, message.destination.as_ref()?);
    let producer = id.producer_id.as_ref()?;
    let mut bytes = Vec::with_capacity(256);
    let numbers = [
        producer.session_id,
        producer.value,
        id.producer_sequence_id,
        message.broker_in_time,
        destination.kind.code().into(),
    ];
    bytes.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
    // The last broker is the sender, whose id may have changed since the first attempt.
    let path = message
        .broker_path
        .iter()
        .flatten()
        .rev()
        .skip(1)
        .map(|id| &id.value);
    let names = [&producer.connection_id, &destination.physical_name];
    for text in names.into_iter().chain(path) {
        // Java's encoding has no zero byte.
        bytes.extend(text.as_bytes());
        bytes.push(0);
    }
    Some(DeduplicationKey::of_bytes(&bytes))
}
