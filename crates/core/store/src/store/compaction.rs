//! Compaction, for the owner of the store.

use std::time::Duration;

use super::Store;
use crate::ids::{LogIndex, LogShard, RecordId, SegmentKey};
use crate::log_queue::{JobPriority, LogJob};
use crate::segment::{LogSegment, SegmentTable};
use crate::tasks::{CompactionTask, StoreTask};

/// A segment that may be compacted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactionCandidate {
    pub key: SegmentKey,
    /// Bytes of its entries.
    pub bytes: u64,
    /// First and last index per shard.
    pub ranges: Vec<(LogShard, LogIndex, LogIndex)>,
}

impl Store {
    /// Size of a segment file; a larger entry gets its own segment.
    pub fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    /// Bytes of all entries in the log, live or not.
    pub fn log_bytes(&self) -> u64 {
        let table = self.table.lock().expect("no holder of the table panics");
        table.segments.iter().map(|segment| segment.end).sum()
    }

    /// The segments that may be compacted, oldest first: those that neither kept checkpoint
    /// replays, and that are not kept whole.
    pub fn candidates(&self) -> Vec<CompactionCandidate> {
        let kept = self.kept.lock();
        let kept = kept.expect("no holder of the checkpoints panics");
        let table = self.table.lock().expect("no holder of the table panics");
        let below = kept.settled_below().min(self.whole_from(&table));
        let settled = table
            .segments
            .iter()
            .take_while(|segment| segment.seal.is_some() && segment.end_position() <= below);
        let candidate = |segment: &LogSegment| CompactionCandidate {
            key: segment.key,
            bytes: segment.end,
            ranges: segment
                .ranges
                .iter()
                .map(|range| (range.shard, range.first, range.last))
                .collect(),
        };
        settled.map(candidate).collect()
    }

    /// Segments that end after this log position are kept whole.
    pub(super) fn whole_from(&self, table: &SegmentTable) -> u64 {
        if self.full {
            return u64::MAX;
        }
        self.whole.start(table)
    }

    /// Seals this segment if it is the active one, so that it can be compacted.
    pub fn end_segment(&mut self, key: SegmentKey) {
        self.queue.push(LogJob::EndSegment(key), JobPriority::Soon);
    }

    /// No compaction is running.
    pub fn can_compact(&self) -> bool {
        !self.compacting && !self.poisoned
    }

    /// Replaces adjacent segments, all of them candidates, by one compacted segment with the `live`
    /// messages: all that may still be read, in any order. Answered by
    /// [`Compacted`](crate::Completion::Compacted),
    /// [`CompactionAbandoned`](crate::Completion::CompactionAbandoned) or
    /// [`CompactionFailed`](crate::Completion::CompactionFailed).
    ///
    /// # Panics
    /// If a compaction is running.
    pub fn compact(&mut self, run: Vec<SegmentKey>, live: Vec<RecordId>) {
        assert!(!self.compacting, "one compaction at a time");
        self.compacting = true;
        let order = Box::new(CompactionTask::Requested { run, live });
        self.tasks
            .push_slow(StoreTask::Compact(order), Duration::ZERO);
    }
}
