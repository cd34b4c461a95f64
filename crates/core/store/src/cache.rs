//! Two caches of records, each with its own budget in bytes: the newest log entries, for consumers
//! that keep up, and records read from disk, for those that lag behind.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::ids::{LogIndex, LogShard, RecordId};
use crate::loaded_record::LoadedRecord;
use crate::log_entry::LogEntry;

/// The newest entries of every shard, contiguous per shard.
pub(crate) struct TailCache {
    shards: Vec<VecDeque<LogEntry>>,
    bytes: usize,
    bytes_max: usize,
    /// Per shard, the first entry that is evicted only beyond `kept_bytes_max`.
    kept: Vec<LogIndex>,
    kept_bytes_max: usize,
    kept_limit_bytes: usize,
    /// Per shard, the newest consecutive entries that were evicted because nobody needs them.
    unneeded: Vec<Range<LogIndex>>,
}

impl TailCache {
    pub fn new(bytes_max: usize, kept_bytes_max: usize) -> TailCache {
        TailCache {
            shards: Vec::new(),
            bytes: 0,
            bytes_max,
            kept: vec![LogIndex::MAX; 128],
            kept_bytes_max,
            kept_limit_bytes: usize::MAX,
            unneeded: vec![LogIndex::ZERO..LogIndex::ZERO; 128],
        }
    }

    /// Lowers the budget for kept entries, until the next call.
    pub fn limit_kept(&mut self, bytes: usize) {
        self.kept_limit_bytes = bytes;
    }

    pub fn keep_from(&mut self, shard: LogShard, index: LogIndex) {
        self.kept[shard.number() as usize] = index;
    }

    /// Evicts the entries of a shard after this one.
    pub fn truncate(&mut self, shard: LogShard, kept: LogIndex) {
        if let Some(entries) = self.shards.get_mut(shard.number() as usize) {
            while let Some(gone) = entries.pop_back_if(|entry| entry.index() > kept) {
                self.bytes -= gone.memory_bytes();
            }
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
            let is_evictable = |entry: &LogEntry| {
                let is_kept = entry.index() >= self.kept[entry.shard().number() as usize];
                entry.index() <= durable(entry.shard())
                    && (!is_kept || self.bytes > self.kept_bytes_max.min(self.kept_limit_bytes))
            };
            let oldest = self
                .shards
                .iter_mut()
                .filter(|entries| entries.front().is_some_and(is_evictable))
                .min_by_key(|entries| entries.front().map(|entry| entry.time()));
            match oldest.and_then(VecDeque::pop_front) {
                Some(gone) => self.bytes -= gone.memory_bytes(),
                None => return,
            }
        }
    }

    /// Evicts the entries of a shard before this one, which must be durable, unless they are kept.
    pub fn evict_before(&mut self, shard: LogShard, kept: LogIndex) {
        let kept = kept.min(self.kept[shard.number() as usize]);
        if let Some(entries) = self.shards.get_mut(shard.number() as usize) {
            while let Some(gone) = entries.pop_front_if(|entry| entry.index() < kept) {
                self.bytes -= gone.memory_bytes();
                let run = &mut self.unneeded[shard.number() as usize];
                if run.end != gone.index() {
                    run.start = gone.index();
                }
                run.end = gone.index().next();
            }
        }
    }

    pub fn unneeded_run(&mut self, shard: LogShard) -> &mut Range<LogIndex> {
        &mut self.unneeded[shard.number() as usize]
    }

    pub fn first(&self, shard: LogShard) -> Option<LogIndex> {
        Some(self.shards.get(shard.number() as usize)?.front()?.index())
    }

    pub fn entry(&self, shard: LogShard, index: LogIndex) -> Option<&LogEntry> {
        let entries = self.shards.get(shard.number() as usize)?;
        let first = entries.front()?.index();
        entries.get(index.number().checked_sub(first.number())? as usize)
    }

    /// Empty unless the entry `from` is cached.
    pub fn entries_from(&self, shard: LogShard, from: LogIndex) -> impl Iterator<Item = &LogEntry> {
        let indexes = from.number()..=LogIndex::MAX.number();
        indexes.map_while(move |index| self.entry(shard, LogIndex::new(index)))
    }

    pub fn record(&self, id: RecordId) -> Option<&[u8]> {
        self.entry(id.shard(), id.index())?.record(id.slot())
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Overhead of a cached run: map entry, queue entry, reference counts, allocations.
const RUN_OVERHEAD_BYTES: usize = 144;

/// Records that were read from disk; the oldest are evicted first.
pub(crate) struct ReadCache {
    /// By the id of their first record. They do not overlap.
    runs: BTreeMap<RecordId, RecordRun>,
    order: VecDeque<RecordId>,
    bytes: usize,
    bytes_max: usize,
}

/// Records with consecutive ids in one buffer; at least one.
struct RecordRun(Vec<LoadedRecord>);

impl RecordRun {
    /// The whole buffer counts, even if the run has only some of its records.
    fn memory_bytes(&self) -> usize {
        self.0[0].buffer_bytes() + size_of_val(self.0.as_slice()) + RUN_OVERHEAD_BYTES
    }
}

impl ReadCache {
    pub fn new(bytes_max: usize) -> ReadCache {
        ReadCache {
            runs: BTreeMap::new(),
            order: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    pub fn clear(&mut self) {
        *self = ReadCache::new(self.bytes_max);
    }

    /// Adds the records of a load, except those that are cached.
    pub fn insert<'r>(&mut self, records: impl Iterator<Item = (RecordId, &'r LoadedRecord)>) {
        let mut new: Vec<_> = records
            .filter(|(id, _)| self.record(*id).is_none())
            .collect();
        new.sort_by_key(|(id, _)| *id);
        new.dedup_by_key(|(id, _)| *id);
        let runs = new.chunk_by(|(id, record), (next_id, next)| {
            id.number() + 1 == next_id.number() && record.shares_buffer_with(next)
        });
        for run in runs {
            let records = run.iter().map(|(_, record)| (*record).clone());
            self.insert_run(run[0].0, RecordRun(records.collect()));
        }
    }

    fn insert_run(&mut self, first: RecordId, run: RecordRun) {
        if run.memory_bytes() > self.bytes_max {
            return;
        }
        self.bytes += run.memory_bytes();
        self.runs.insert(first, run);
        self.order.push_back(first);
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.order.pop_front()
            && let Some(gone) = self.runs.remove(&oldest)
        {
            self.bytes -= gone.memory_bytes();
        }
    }

    pub fn record(&self, id: RecordId) -> Option<&LoadedRecord> {
        let (first, run) = self.runs.range(..=id).next_back()?;
        run.0
            .get(usize::try_from(id.number() - first.number()).ok()?)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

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
        let mut tail = TailCache::new(3000, 0);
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

    fn id(index: u64, slot: u16) -> RecordId {
        RecordId::new(
            LogShard::new(0),
            LogIndex::new(index),
            RecordSlot::new(slot),
        )
    }

    #[test]
    fn the_read_cache_forgets_the_oldest() {
        let each = 100 + size_of::<LoadedRecord>() + RUN_OVERHEAD_BYTES;
        let mut cache = ReadCache::new(3 * each);
        for n in 0..5 {
            let record = LoadedRecord::from(&[n as u8; 100][..]);
            cache.insert([(id(n, 0), &record), (id(n, 0), &record)].into_iter());
            cache.insert([(id(n, 0), &record)].into_iter());
        }
        let held = (0..5).filter(|n| cache.record(id(*n, 0)).is_some());
        assert_eq!(held.collect::<Vec<_>>(), [2, 3, 4]);
        assert_eq!(cache.bytes(), 3 * each);
    }

    #[test]
    fn loads_that_overlap_are_cached_completely_and_count_their_whole_buffers() {
        let mut cache = ReadCache::new(1 << 20);
        let mut load = |slots: std::ops::Range<u16>| {
            let buffer = Arc::new((0..=255).collect::<Vec<u8>>());
            let record = |at| LoadedRecord::new(buffer.clone(), at..at + 1);
            let records: Vec<_> = slots.clone().map(|slot| record(slot.into())).collect();
            cache.insert(slots.map(|slot| id(1, slot)).zip(&records));
        };
        load(4..6);
        load(1..9);
        let held: Vec<_> = (0..12)
            .filter_map(|slot| Some((slot, cache.record(id(1, slot))?[0])))
            .collect();
        assert_eq!(held, (1..9).map(|n| (n, n as u8)).collect::<Vec<_>>());
        assert!(cache.record(id(2, 0)).is_none());
        assert!(cache.bytes() > 2 * 256);
    }
}
