//! The parts of the limit for buffers that have no holder.

use std::sync::atomic::Ordering::Relaxed;

use super::MemoryAccount;

/// In bytes. Most of these buffers also have a fixed size, and the smaller of the two applies. One message can exceed
/// each of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BufferLimits {
    /// Log entries that wait for the disk, or for the other members.
    pub unsynced: usize,
    /// The newest log entries, while a follower still needs them.
    pub kept_entries: usize,
    /// Log entries that a follower was sent and has not synced.
    pub replication_window: usize,
    /// Records that were loaded for queues which cannot deliver them yet.
    pub awaited_records: usize,
}

impl MemoryAccount {
    /// The bytes of [hand-offs](crate::hand_off) for one worker, if its node has as many workers as this one.
    pub(crate) fn hand_off_bytes_max(&self) -> u64 {
        self.limit_bytes().unwrap_or(u64::MAX) / 16 / self.0.workers.load(Relaxed).max(1)
    }

    #[inline]
    pub fn buffer_limits(&self) -> BufferLimits {
        let limit = self.limit_bytes().and_then(|it| usize::try_from(it).ok());
        let limit = limit.unwrap_or(usize::MAX);
        BufferLimits {
            unsynced: limit / 8,
            kept_entries: limit / 16,
            replication_window: limit / 16,
            awaited_records: limit / 8,
        }
    }
}
