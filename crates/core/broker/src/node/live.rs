//! Reports the live messages of the log to compaction and to the cache of the log.

use super::Node;
use crate::bytes::Undecodable;
use crate::id::{Index, MessageRef, ShardId};
use crate::shard_state::{LiveIndexEstimate, LiveWalk, LiveWalkStep, SpanWalk, entries_from};

impl Node {
    /// Estimates the first log entry from `from` on that has a live message.
    pub fn first_live_index(&self, from: Index) -> LiveIndexEstimate {
        self.shards[ShardId::LOG].state.first_live_index(from)
    }

    /// The number of pages in the page file that have live entries.
    pub fn stored_pages(&self) -> usize {
        self.shards[ShardId::LOG].state.stored_pages()
    }

    /// One step of estimating the live bytes per range of log entries; `false` at the end.
    pub fn live_spans(
        &self,
        walk: &mut SpanWalk,
        report: &mut dyn FnMut(Index, Index, u64),
    ) -> bool {
        self.shards[ShardId::LOG].state.live_spans(walk, report)
    }

    /// One step of reporting the live messages in a range of log entries, with the sizes of their
    /// records.
    pub fn live_messages(
        &self,
        walk: &mut LiveWalk,
        report: &mut dyn FnMut(MessageRef, u32),
    ) -> LiveWalkStep {
        self.shards[ShardId::LOG].state.live_messages(walk, report)
    }

    /// Processes the page that a walk requested.
    pub fn live_page(
        &self,
        walk: &mut LiveWalk,
        bytes: &[u8],
        report: &mut dyn FnMut(MessageRef, u32),
    ) -> Result<(), Undecodable> {
        let entries = entries_from(bytes)?;
        self.shards[ShardId::LOG]
            .state
            .live_page(walk, &entries, report);
        Ok(())
    }
}
