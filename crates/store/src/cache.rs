//! Two caches of records, each with its own budget in bytes: the newest log entries, for consumers
//! that keep up, and records read from disk, for those that lag behind.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::ids::{LogIndex, LogShard, RecordId};
use crate::log_entry::LogEntry;

/// The newest entries of every shard, contiguous per shard.
pub(crate) struct TailCache {
    shards: Vec<VecDeque<LogEntry>>,
    bytes: usize,
    bytes_max: usize,
}

impl TailCache {
    pub fn new(bytes_max: usize) -> TailCache {
        TailCache {
            shards: Vec::new(),
            bytes: 0,
            bytes_max,
        }
    }

    pub fn push(&mut self, entry: LogEntry) {
        let shard = entry.shard().number() as usize;
        if self.shards.len() <= shard {
            self.shards.resize_with(shard + 1, VecDeque::new);
        }
        let entries = &mut self.shards[shard];
        if entries
            .back()
            .is_some_and(|last| last.index().next() != entry.index())
        {
            self.bytes -= entries
                .drain(..)
                .map(|gone| gone.memory_bytes())
                .sum::<usize>();
        }
        self.bytes += entry.memory_bytes();
        entries.push_back(entry);
    }

    /// Evicts entries beyond the budget, but only durable ones: others cannot be read from disk
    /// yet. `durable` returns the last durable index of a shard.
    pub fn trim(&mut self, durable: &dyn Fn(LogShard) -> LogIndex) {
        while self.bytes > self.bytes_max {
            // Evict from the shard whose first entry is the oldest.
            let oldest = self
                .shards
                .iter_mut()
                .filter(|entries| {
                    entries
                        .front()
                        .is_some_and(|entry| entry.index() <= durable(entry.shard()))
                })
                .min_by_key(|entries| entries.front().map(|entry| entry.time()));
            match oldest.and_then(VecDeque::pop_front) {
                Some(gone) => self.bytes -= gone.memory_bytes(),
                None => return,
            }
        }
    }

    /// Evicts the entries of a shard before this one, which must be durable.
    pub fn evict_before(&mut self, shard: LogShard, kept: LogIndex) {
        if let Some(entries) = self.shards.get_mut(shard.number() as usize) {
            while let Some(gone) = entries.pop_front_if(|entry| entry.index() < kept) {
                self.bytes -= gone.memory_bytes();
            }
        }
    }

    pub fn first(&self, shard: LogShard) -> Option<LogIndex> {
        Some(self.shards.get(shard.number() as usize)?.front()?.index())
    }

    pub fn entry(&self, shard: LogShard, index: LogIndex) -> Option<&LogEntry> {
        let entries = self.shards.get(shard.number() as usize)?;
        let first = entries.front()?.index();
        entries.get(index.number().checked_sub(first.number())? as usize)
    }

    pub fn record(&self, id: RecordId) -> Option<&[u8]> {
        self.entry(id.shard(), id.index())?.record(id.slot())
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Overhead of a cached record: map entry, queue entry, reference counts.
const RECORD_OVERHEAD_BYTES: usize = 80;

/// Records that were read from disk; the oldest is evicted first.
pub(crate) struct ReadCache {
    records: HashMap<RecordId, Arc<[u8]>>,
    order: VecDeque<RecordId>,
    bytes: usize,
    bytes_max: usize,
}

impl ReadCache {
    pub fn new(bytes_max: usize) -> ReadCache {
        ReadCache {
            records: HashMap::new(),
            order: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    pub fn insert(&mut self, id: RecordId, record: Arc<[u8]>) {
        let bytes = record.len() + RECORD_OVERHEAD_BYTES;
        if bytes > self.bytes_max || self.records.contains_key(&id) {
            return;
        }
        self.records.insert(id, record);
        self.order.push_back(id);
        self.bytes += bytes;
        while self.bytes > self.bytes_max {
            let Some(oldest) = self.order.pop_front() else {
                break;
            };
            if let Some(gone) = self.records.remove(&oldest) {
                self.bytes -= gone.len() + RECORD_OVERHEAD_BYTES;
            }
        }
    }

    pub fn record(&self, id: RecordId) -> Option<&Arc<[u8]>> {
        self.records.get(&id)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{LogTime, RecordSlot, Term};
    use crate::log_entry::LogEntryBuilder;

    fn entry(index: u64) -> LogEntry {
        let mut builder = LogEntryBuilder::new();
        builder.push_record(&[&[index as u8; 1000]]).unwrap();
        builder.finish(
            LogIndex::new(index),
            LogShard::new(0),
            Term(0),
            LogTime(index),
        )
    }

    #[test]
    fn the_tail_keeps_to_its_budget_but_not_at_the_cost_of_what_is_not_durable() {
        let mut tail = TailCache::new(3000);
        (5..15).for_each(|index| tail.push(entry(index)));
        tail.trim(&|_| LogIndex::new(7));
        let held = |tail: &TailCache| {
            (0..20)
                .filter(|n| {
                    let id = RecordId::new(LogShard::new(0), LogIndex::new(*n), RecordSlot::new(0));
                    tail.record(id).is_some_and(|record| record[0] == *n as u8)
                })
                .collect::<Vec<_>>()
        };
        assert_eq!(held(&tail), (8..15).collect::<Vec<_>>());
        tail.trim(&|_| LogIndex::new(14));
        assert_eq!(held(&tail), [13, 14]);
        tail.evict_before(LogShard::new(0), LogIndex::new(14));
        assert_eq!(
            (held(&tail), tail.bytes()),
            (vec![14], entry(14).memory_bytes())
        );
        tail.push(entry(18));
        assert_eq!(held(&tail), [18]);
    }

    #[test]
    fn the_read_cache_forgets_the_oldest() {
        let mut cache = ReadCache::new(3 * (100 + RECORD_OVERHEAD_BYTES));
        let id = |n| RecordId::new(LogShard::new(0), LogIndex::new(n), RecordSlot::new(0));
        for n in 0..5 {
            cache.insert(id(n), Arc::from(vec![n as u8; 100]));
            cache.insert(id(n), Arc::from(vec![n as u8; 100]));
        }
        let held: Vec<_> = (0..5).filter(|n| cache.record(id(*n)).is_some()).collect();
        assert_eq!(held, [2, 3, 4]);
        assert_eq!(cache.bytes(), 3 * (100 + RECORD_OVERHEAD_BYTES));
    }
}
