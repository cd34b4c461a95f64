//! Keeps the records of small retained messages in memory. Most are a few bytes of state, and reading one from the log
//! costs as much as the rest of a subscription.
//!
//! A record is added when its message is applied or copied, and removed with its message. Beyond the budget none is
//! added: evicting others would not help a fleet that asks for each key in turn.

use std::sync::Arc;

use crate::event::Records;
use crate::id::MessageRef;
use crate::map::IdMap;
use crate::node::Node;
use crate::retained::{RetainedKey, RetainedKind, RetainedSet};
use crate::shard_state::RetainedFact;

const RECORD_BYTES_MAX: usize = 512;
const BYTES_MAX: usize = 32 << 20;
/// The slot in the map, and the header of the allocation.
const OVERHEAD_BYTES: usize = 72;

#[derive(Default)]
pub(super) struct SmallRecords {
    records: IdMap<MessageRef, Arc<[u8]>>,
    bytes: usize,
    /// The messages that were applied in this step.
    applied: Vec<(RetainedSet, RetainedKey, MessageRef)>,
}

impl SmallRecords {
    fn has_room(&self, size: usize) -> bool {
        size <= RECORD_BYTES_MAX && self.bytes + size + OVERHEAD_BYTES <= BYTES_MAX
    }

    pub fn record(&self, message: MessageRef) -> Option<Arc<[u8]>> {
        self.records.get(&message).cloned()
    }

    /// The message must be the decided one of its key.
    pub fn offer(&mut self, message: MessageRef, record: &[u8]) {
        if self.has_room(record.len()) && !self.records.contains_key(&message) {
            self.records.insert(message, record.into());
            self.bytes += record.len() + OVERHEAD_BYTES;
        }
    }

    pub fn remove(&mut self, message: MessageRef) {
        if let Some(record) = self.records.remove(&message) {
            self.bytes -= record.len() + OVERHEAD_BYTES;
        }
    }

    pub fn applied(&mut self, fact: &RetainedFact) {
        if let Some(entry) = &fact.entry
            && fact.set.kind() == RetainedKind::Message
            && self.has_room(entry.size as usize)
        {
            let key = RetainedKey(Arc::clone(&fact.key));
            self.applied.push((fact.set, key, entry.message));
        }
    }
}

impl Node {
    /// Copies the records of the messages that this step has applied, while the log's cache has them.
    #[inline]
    pub(super) fn keep_small_records(&mut self, records: &dyn Records) {
        while let Some((set, key, message)) = self.retained.small.applied.pop() {
            if (self.decided_entry(set, &key)).is_some_and(|entry| entry.message == message)
                && let Some(record) = records.record(message)
            {
                self.retained.small.offer(message, record);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_stay_within_the_budget() {
        let message = |number: usize| MessageRef::from_u64(1 << 16 | number as u64).unwrap();
        let (mut small, record) = (SmallRecords::default(), [0; RECORD_BYTES_MAX]);
        small.offer(message(0), &[0; RECORD_BYTES_MAX + 1]);
        assert_eq!(small.record(message(0)), None);
        let fitting = BYTES_MAX / (RECORD_BYTES_MAX + OVERHEAD_BYTES);
        (0..=fitting).for_each(|number| small.offer(message(number), &record));
        assert_eq!(small.records.len(), fitting);
        small.remove(message(0));
        small.offer(message(fitting), &record);
        assert!(small.record(message(0)).is_none() && small.record(message(fitting)).is_some());
    }
}
