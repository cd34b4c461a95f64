//! Back pressure for messages that the broker itself publishes. Their records stay in memory until they
//! are synced, and no confirm window limits them. On a full disk, they also wait for the space of their originals.

use std::collections::VecDeque;

use super::Node;
use crate::id::{Index, ShardId};

/// Republished records may exceed those of clients by this. So dead letters keep up with producers.
const REPUBLISHED_BYTES_MAX: usize = 2 << 20;

/// Who has published the messages of a log entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum EntryOrigin {
    #[default]
    Clients,
    Republisher,
}

/// The sizes of the records that are not known to be synced.
#[derive(Debug)]
pub struct UnsyncedRecords {
    entries: VecDeque<(Index, EntryOrigin, usize)>,
    client_bytes: usize,
    republished_bytes: usize,
    republished_bytes_max: usize,
    awaits_space: bool,
    awaits_spill: bool,
}

impl Default for UnsyncedRecords {
    fn default() -> UnsyncedRecords {
        UnsyncedRecords {
            entries: VecDeque::new(),
            client_bytes: 0,
            republished_bytes: 0,
            republished_bytes_max: REPUBLISHED_BYTES_MAX,
            awaits_space: false,
            awaits_spill: false,
        }
    }
}

impl UnsyncedRecords {
    pub fn add(&mut self, index: Index, origin: EntryOrigin, bytes: usize) {
        if bytes > 0 {
            self.entries.push_back((index, origin, bytes));
            *self.bytes_of(origin) += bytes;
        }
    }

    pub fn synced(&mut self, last: Index) {
        while let Some((_, origin, bytes)) = self.entries.pop_front_if(|entry| entry.0 <= last) {
            *self.bytes_of(origin) -= bytes;
        }
    }

    /// Whether more republished bytes can reach the limit. Their entry must then ask for a sync, also
    /// without persistent messages: only a sync ends the pause.
    pub fn needs_sync_with(&self, bytes: usize) -> bool {
        bytes > 0 && self.republished_bytes + bytes >= self.republished_bytes_max
    }

    fn is_at_limit_with(&self, bytes: usize) -> bool {
        self.republished_bytes + bytes >= self.republished_bytes_max + self.client_bytes
    }

    fn bytes_of(&mut self, origin: EntryOrigin) -> &mut usize {
        match origin {
            EntryOrigin::Clients => &mut self.client_bytes,
            EntryOrigin::Republisher => &mut self.republished_bytes,
        }
    }
}

impl Node {
    /// Sets how many republished bytes may wait for a sync.
    pub fn set_republished_bytes_max(&mut self, bytes_max: usize) {
        self.shards[ShardId::LOG].unsynced.republished_bytes_max = bytes_max.max(1);
    }

    /// While this is set and the disk is full, dead letters and due messages stay where they are.
    pub fn pause_republishing(&mut self, is_paused: bool) {
        let awaits_space = &mut self.shards[ShardId::LOG].unsynced.awaits_space;
        self.pending_removals.needs_step |=
            std::mem::replace(awaits_space, is_paused) && !is_paused;
    }

    /// While this is set, the broker publishes nothing itself, because too many volatile records wait for the disk.
    pub fn await_spill(&mut self, is_awaited: bool) {
        let awaits_spill = &mut self.shards[ShardId::LOG].unsynced.awaits_spill;
        self.pending_removals.needs_step |=
            std::mem::replace(awaits_spill, is_awaited) && !is_awaited;
    }

    pub(super) fn is_republishing_paused(&self) -> bool {
        let unsynced = &self.shards[ShardId::LOG].unsynced;
        unsynced.awaits_spill || self.disk_full && unsynced.awaits_space
    }

    /// Whether another removed or due message may be published in this step.
    pub(super) fn can_republish(&self) -> bool {
        self.can_remove() && !self.is_republishing_paused()
    }

    /// Whether another message may be removed in this step, if no copy of it is stored.
    pub(super) fn can_remove(&self) -> bool {
        let unsynced = &self.shards[ShardId::LOG].unsynced;
        !self.republisher.is_full() && !unsynced.is_at_limit_with(self.republisher.log_bytes())
    }
}
