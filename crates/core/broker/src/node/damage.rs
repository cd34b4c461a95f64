//! What the owner of a running node needs to deal with damage: who holds a message, and pages from the log.

use super::Node;
use crate::bytes::Undecodable;
use crate::event::{PageSlot, page_bytes};
use crate::id::ShardId;
use crate::shard_state::{HeldReport, LiveWalk, LiveWalkStep, PageRebuild, entries_from};

impl Node {
    /// One step of reporting the live messages in a range of log entries, each for all its holders.
    pub fn held_messages(&self, walk: &mut LiveWalk, report: HeldReport<'_>) -> LiveWalkStep {
        self.shards[ShardId::LOG].state.held_messages(walk, report)
    }

    /// Processes the page that such a walk has requested. Without bytes, the walk skips it.
    pub fn held_page(
        &self,
        walk: &mut LiveWalk,
        bytes: Option<&[u8]>,
        report: HeldReport<'_>,
    ) -> Result<(), Undecodable> {
        let entries = bytes.map(entries_from).transpose()?.unwrap_or_default();
        let state = &self.shards[ShardId::LOG].state;
        state.held_page(walk, &entries, report);
        Ok(())
    }

    /// Ends a [rebuild](Node::rebuilding) without changing any position. The pages that are certain count as loaded,
    /// and leave their slots. `is_log_intact`: no needed log entry was damaged.
    pub fn rebuild_in_place(&mut self, rebuilding: PageRebuild, is_log_intact: bool) {
        let state = &self.shards[ShardId::LOG].state;
        for (slot, entries) in state.rebuilt_in_place(rebuilding, is_log_intact) {
            let loaded = self.page_loaded(slot, &page_bytes(&entries));
            loaded.expect("it has the length of the page");
            self.leave_damaged_slot(slot);
        }
    }

    /// Gives a page another slot, if it is in memory. Returns whether nothing needs this slot any more.
    pub fn leave_damaged_slot(&mut self, slot: PageSlot) -> bool {
        let shard = &mut self.shards[ShardId::LOG];
        let is_left = shard.state.page_owner(slot).is_none() || shard.state.move_page(slot);
        if is_left {
            self.pending_loads.page_loaded(slot);
            shard.dispatch.page_loaded(slot, &shard.state);
        }
        is_left
    }

    /// Drops the messages of a damaged page if it belongs to a history, and returns their number. No log entry
    /// records that, so only a single node may call it.
    pub fn drop_page_of_history(&mut self, slot: PageSlot) -> u64 {
        self.shards[ShardId::LOG].state.drop_page_of_history(slot)
    }
}
