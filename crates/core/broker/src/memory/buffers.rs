//! The parts of the limit for buffers that have no holder.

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
