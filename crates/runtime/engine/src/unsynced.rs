//! The bytes in memory that wait for the disk, and their two limits.
//!
//! | above | what happens |
//! |---|---|
//! | what the disk writes in a short time, or a third of the setting | The heaviest publishers to the log are held. |
//! | the setting | No client is read. If that much is volatile, the broker republishes nothing either. |
//!
//! An [omitted](crate::omissions) record takes no time of the disk, but it stays in memory until its entry is synced.

use std::collections::VecDeque;

use broker::id::Index;
use broker::shared_bytes::SharedBytes;

use crate::BrokerEngine;

/// Log entries that are not known to be synced, or in a member to be committed.
pub(crate) struct UnsyncedEntries {
    /// With their size in bytes, and the part of it that is omitted.
    entries: VecDeque<(Index, usize, usize)>,
    bytes: usize,
    omitted_bytes: usize,
    /// See [`BrokerEngine::set_unsynced_limit`].
    bytes_max: usize,
}

impl Default for UnsyncedEntries {
    fn default() -> UnsyncedEntries {
        UnsyncedEntries {
            entries: VecDeque::new(),
            bytes: 0,
            omitted_bytes: 0,
            bytes_max: usize::MAX,
        }
    }
}

impl UnsyncedEntries {
    pub fn push(&mut self, index: Index, bytes: usize) {
        self.entries.push_back((index, bytes, 0));
        self.bytes += bytes;
    }

    pub fn omitted(&mut self, index: Index, bytes: usize) {
        if let Ok(at) = self.entries.binary_search_by_key(&index, |it| it.0) {
            self.entries[at].2 += bytes;
            self.omitted_bytes += bytes;
        }
    }

    pub fn clear(&mut self) {
        self.entries.clear();
        (self.bytes, self.omitted_bytes) = (0, 0);
    }
}

impl BrokerEngine {
    pub(crate) fn synced(&mut self, index: Index) {
        self.node.synced(index);
        let unsynced = &mut self.unsynced;
        while let Some((_, bytes, omitted)) = unsynced.entries.pop_front_if(|it| it.0 <= index) {
            unsynced.bytes -= bytes;
            unsynced.omitted_bytes -= omitted;
        }
        self.admit_publishers();
    }

    /// Call it whenever the bytes have changed.
    #[inline]
    pub(crate) fn admit_publishers(&mut self) {
        let store = &mut self.records.store;
        let (bytes, omitted) = (self.unsynced.bytes, self.unsynced.omitted_bytes);
        let (admitted, held_max) = (store.admitted_bytes(), self.unsynced.bytes_max / 3);
        let bytes_max = admitted.saturating_add(omitted).min(held_max);
        self.node.set_unsynced_bytes(bytes, bytes_max);
        if bytes - omitted > admitted / 2 || bytes > held_max / 2 {
            store.sync_soon();
        }
    }

    /// The broker's own copies for volatile queues stop at the limit at which clients do. Call it in each step.
    pub(crate) fn limit_republishing(&mut self) {
        let is_behind = self.records.volatile.backlog_bytes() > self.unsynced.bytes_max;
        self.node.await_spill(is_behind);
    }

    /// Whether the log is synced up to this entry. If not, it soon will be.
    pub fn sync_up_to(&mut self, last: Index) -> bool {
        let store = &mut self.records.store;
        store.sync_soon();
        store.synced_index(crate::SHARD).number() >= last.0
    }

    /// Those of log entries and of spilled volatile messages.
    pub fn unsynced_bytes(&self) -> usize {
        self.unsynced.bytes + self.records.volatile.unwritten_bytes()
    }

    /// The caller reads from no client above this many [`BrokerEngine::unsynced_bytes`]. A small limit of memory
    /// lowers it.
    pub fn set_unsynced_limit(&mut self, bytes: usize) {
        self.unsynced.bytes_max = bytes.min(self.buffer_limits().unsynced);
    }

    /// Whether more than the limit waits for the disk. The largest message does not count if it has more than half of
    /// that: otherwise it would stop all clients until it is written.
    #[inline]
    pub fn is_disk_behind(&self) -> bool {
        let bytes_max = self.unsynced.bytes_max;
        let exempt = || {
            let logged = self.unsynced.entries.iter().map(|(_, bytes, _)| *bytes);
            let largest = logged.fold(self.records.volatile.large_unwritten_bytes(), usize::max);
            if largest > SharedBytes::LARGE_BYTES.max(bytes_max / 2) {
                largest
            } else {
                0
            }
        };
        self.unsynced_bytes() > bytes_max
            && self.unsynced_bytes().saturating_sub(exempt()) > bytes_max
    }

    /// Bytes in memory that grow by publishing and shrink by consuming or syncing.
    pub fn held_bytes(&self) -> usize {
        self.records.volatile.bytes() + self.unsynced.bytes
    }
}
