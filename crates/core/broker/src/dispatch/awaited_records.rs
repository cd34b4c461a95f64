//! The records that queues have waited for and have not delivered yet. The owner of the node keeps
//! them in memory.
//!
//! A loaded record can be read for one step; a large one fits into no cache. In that step its queue may
//! be unable to deliver it: the mark is not durable, the socket is full, or the pull has timed out. If it
//! had to be loaded again each time, a delivery would depend on luck.
//!
//! Caveat: a record that was only browsed, or that matched no filter, stays for [`KEPT_MS`].

use std::collections::BTreeMap;

use super::PendingLoads;
use crate::id::{MessageRef, Millis, Position, QueueId};

/// How long a record stays after its load, and a mark after a receiver has waited for it.
pub(super) const KEPT_MS: u64 = 30_000;
/// The total size of the records, unless the memory is small; exceeded only by a single one. Earlier records keep their
/// place.
const BYTES_MAX: u64 = 32 << 20;
/// A small record keeps the buffer of its neighbours in memory.
const RECORD_BYTES_MIN: u32 = 64 << 10;

/// At most one record for each queue.
#[derive(Debug, Default)]
pub(super) struct AwaitedRecords {
    records: BTreeMap<QueueId, AwaitedRecord>,
    bytes: u64,
    /// Replaces [`BYTES_MAX`].
    bytes_max: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct AwaitedRecord {
    position: Position,
    message: MessageRef,
    bytes: u64,
    /// `None` until it is loaded.
    until: Option<Millis>,
}

impl AwaitedRecords {
    pub fn set_limit(&mut self, bytes: u64) {
        self.bytes_max = Some(bytes.min(BYTES_MAX));
    }

    /// A queue waits for this record, instead of an earlier one.
    pub fn insert(&mut self, queue: QueueId, position: Position, message: MessageRef, size: u32) {
        self.remove(queue);
        let bytes = u64::from(size.max(RECORD_BYTES_MIN));
        if self.records.is_empty() || self.bytes + bytes <= self.bytes_max.unwrap_or(BYTES_MAX) {
            self.bytes += bytes;
            let record = AwaitedRecord {
                position,
                message,
                bytes,
                until: None,
            };
            self.records.insert(queue, record);
        }
    }

    /// A reader of a stream has got the messages in this range.
    pub fn read(&mut self, queue: QueueId, range: std::ops::Range<Position>) {
        let record = self.records.get(&queue);
        if record.is_some_and(|record| range.contains(&record.position)) {
            self.remove(queue);
        }
    }

    fn remove(&mut self, queue: QueueId) {
        if let Some(record) = self.records.remove(&queue) {
            self.bytes -= record.bytes;
        }
    }

    /// Forgets the records whose time is over, or whose message is not free any more.
    pub fn advance(
        &mut self,
        now: Millis,
        loads: &PendingLoads,
        is_free: impl Fn(QueueId, Position) -> bool,
    ) {
        if self.records.is_empty() {
            return;
        }
        self.records.retain(|queue, record| {
            if record.until.is_none() && !loads.is_record_pending(record.message) {
                record.until = Some(now.plus(KEPT_MS));
            }
            record.until.is_none_or(|until| until > now) && is_free(*queue, record.position)
        });
        self.bytes = self.records.values().map(|record| record.bytes).sum();
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.records.values().filter_map(|one| one.until).min()
    }

    pub fn messages(&self) -> impl Iterator<Item = MessageRef> + '_ {
        self.records.values().map(|record| record.message)
    }
}
