//! Evicts log entries from the cache when their messages are settled. While consumers keep up, the cache
//! then stays far below its budget.

use broker::id::Index;
use store::LogIndex;

use super::{BrokerEngine, SHARD};

/// The cache grows by at least this between two searches for settled entries.
const INTERVAL_BYTES_MIN: usize = 256 << 10;
/// A search visits each queue, so it also waits for this many bytes per queue.
const INTERVAL_BYTES_PER_QUEUE: usize = 4 << 10;

impl BrokerEngine {
    /// Must be called when no event refers to a record.
    pub(super) fn evict_settled(&mut self) {
        if self.bytes_until_eviction > 0 {
            return;
        }
        let mut visited = 0;
        self.records.store.evict_unneeded(SHARD, |oldest| {
            let live = self.node.first_live_index(Index(oldest.number()));
            visited = live.visited;
            LogIndex::new(live.index.0)
        });
        self.bytes_until_eviction = INTERVAL_BYTES_MIN.max(visited * INTERVAL_BYTES_PER_QUEUE);
    }
}
