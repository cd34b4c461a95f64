//! Compaction, for the owner of the store.

use std::sync::atomic::Ordering;
use std::time::Instant;

use super::Store;
use crate::compaction_choice::CompactionCandidate;
use crate::ids::{RecordId, SegmentKey};
use crate::segment::LogSegment;
use crate::tasks::{CompactionTask, StoreTask};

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
        let below = self.settled_below.load(Ordering::Relaxed);
        let table = self.table.lock().expect("no holder of the table panics");
        let below = match self.full {
            true => below,
            false => below.min(self.whole.start(&table)),
        };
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
            .push_slow(StoreTask::Compact(order), Instant::now());
    }
}
