//! The memory of what queues, partitions and timers contain, for the [account](crate::memory). No entry is read.

use super::ShardState;
use crate::id::QueueId;

impl ShardState {
    /// The index of a queue, its history, its keys of duplicates, and its bookmarks unless it is a stream.
    pub(crate) fn queue_memory_bytes(&self, id: QueueId) -> u64 {
        let Some(queue) = self.queue(id) else {
            return 0;
        };
        let history = self
            .histories
            .get(&id)
            .map_or(0, |it| it.pages.memory_bytes());
        let bookmarks = if queue.is_stream() {
            0
        } else {
            self.queue_bookmarks.usage_of(id).1
        };
        queue.memory_bytes() + history + self.keys.memory_bytes(id) + bookmarks as u64
    }

    /// The index of all delayed messages and jobs.
    pub(crate) fn timer_memory_bytes(&self) -> u64 {
        let buckets = self.timers.all();
        buckets
            .map(|(_, pages)| 2 * size_of_val(pages) as u64 + pages.memory_bytes())
            .sum()
    }
}
