//! Reports how far the log is written, synced, applied and checkpointed.

use std::time::Duration;

use broker::id::Index;
use cluster::Replica;

use super::{BrokerEngine, SHARD};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogProgress {
    pub term: u64,
    /// The last entry.
    pub written: Index,
    /// The last entry that is durable on this node.
    pub synced: Index,
    /// The last entry that the state contains.
    pub applied: Index,
    /// The last entry that is part of the newest checkpoint.
    pub checkpointed: Index,
    /// The average duration of recent syncs; `None` before the first one.
    pub sync_time: Option<Duration>,
    /// This node knows of damage that is not healed.
    pub is_damaged: bool,
    pub upkeep: UpkeepCounts,
    pub disk: store::DiskFigures,
}

/// The background work that this process has completed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct UpkeepCounts {
    pub checkpoints: u64,
    /// The size of the segments that compaction has written.
    pub compacted_bytes: u64,
}

impl BrokerEngine {
    /// For how long the disk of the log has hung.
    pub fn disk_stall(&self) -> Option<Duration> {
        self.records.store.stall()
    }

    /// Whether the log waits for space, because even the reserve of its full disk is used up.
    pub fn is_waiting_for_space(&self) -> bool {
        self.records.store.is_waiting_for_space()
    }

    /// Lets the log wait then. Otherwise the engine fails.
    pub fn set_waits_for_space(&mut self, waits: bool) {
        self.records.store.set_waits_for_space(waits);
    }

    pub fn log_progress(&self) -> LogProgress {
        let store = &self.records.store;
        let term = self.replica().map_or(store.last_term(SHARD), Replica::term);
        LogProgress {
            term: term.0,
            written: Index(store.last_index(SHARD).number()),
            synced: Index(store.synced_index(SHARD).number()),
            applied: self.node.applied(),
            checkpointed: self.checkpointed,
            sync_time: store.sync_time(),
            is_damaged: self.is_damaged(),
            upkeep: self.upkeep,
            disk: store.disk_figures(),
        }
    }
}
