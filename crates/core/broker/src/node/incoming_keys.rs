//! The keys of messages that are decided but not applied. A duplicate can arrive before its original
//! is durable.

use std::collections::{BTreeMap, VecDeque};

use crate::deduplication_key::{DeduplicationKey, KeyInQueue};
use crate::id::{Index, QueueId};

#[derive(Debug, Default)]
pub struct IncomingKeys {
    /// The last log entry with a message that has the key.
    entries: BTreeMap<(QueueId, DeduplicationKey), Index>,
    order: VecDeque<(Index, QueueId, DeduplicationKey)>,
}

impl IncomingKeys {
    pub fn insert(&mut self, key: &KeyInQueue, index: Index) {
        self.entries.insert((key.queue, key.key), index);
        self.order.push_back((index, key.queue, key.key));
    }

    pub fn contains(&self, key: &KeyInQueue) -> bool {
        self.entries.contains_key(&(key.queue, key.key))
    }

    /// All log entries up to this one are applied.
    pub fn applied(&mut self, applied: Index) {
        while let Some((index, queue, key)) = self.order.front().copied()
            && index <= applied
        {
            self.order.pop_front();
            if self.entries.get(&(queue, key)) == Some(&index) {
                self.entries.remove(&(queue, key));
            }
        }
    }
}
