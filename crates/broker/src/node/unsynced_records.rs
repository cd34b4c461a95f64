//! Back pressure for messages that the broker itself publishes. Their records stay in memory until they
//! are synced, and no confirm window limits them.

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
}

impl Default for UnsyncedRecords {
    fn default() -> UnsyncedRecords {
        UnsyncedRecords {
            entries: VecDeque::new(),
            client_bytes: 0,
            republished_bytes: 0,
            republished_bytes_max: REPUBLISHED_BYTES_MAX,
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

    /// Whether another removed or due message may be published in this step.
    pub(super) fn can_republish(&self) -> bool {
        let unsynced = &self.shards[ShardId::LOG].unsynced;
        !self.republisher.is_full() && !unsynced.is_at_limit_with(self.republisher.log_bytes())
    }
}
