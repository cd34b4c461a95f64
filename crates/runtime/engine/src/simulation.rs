//! What the crate `simulator` needs to take the place of the engine's threads, to inspect its log, and to plant bugs.
//!
//! A server calls none of this: changes of the node or the store from outside can break the engine's invariants.
//! The module is not behind a feature, because that would build the engine and all crates above it twice.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use broker::event::ShardEntry;
use broker::node::Node;
use store::{Disk, LogEntry, Store};

pub use crate::lookup::KEYS;
pub use crate::volatile::VolatileLimits;
use crate::volatile::VolatileRecords;
use crate::{BrokerEngine, EngineError, restore};

#[doc(hidden)]
impl BrokerEngine {
    pub fn node_mut(&mut self) -> &mut Node {
        &mut self.node
    }

    pub fn store(&self) -> &Store {
        &self.records.store
    }

    pub fn store_mut(&mut self) -> &mut Store {
        &mut self.records.store
    }

    /// Spills volatile messages to `disk`, which only [`Self::step_spill`] accesses. Call it before the first message.
    pub fn spill_without_threads(
        &mut self,
        disk: Arc<dyn Disk>,
        owner: u64,
        limits: VolatileLimits,
    ) {
        self.records.volatile = VolatileRecords::new(disk, owner, limits, None);
    }

    pub fn step_spill(&mut self) {
        self.records.volatile.step();
    }

    /// The number of reads and searches on disk since the start.
    pub fn reads_begun(&self) -> u64 {
        self.next_tag
    }

    /// Sends a copy of each new log entry. The receiver must outlive the engine.
    pub fn copy_entries_to(&mut self, follower: Sender<ShardEntry>) {
        self.taps.entries = Some(follower);
    }

    /// Applies an entry to the node, even if it is not committed.
    pub fn replay(&mut self, entry: &LogEntry) -> Result<(), EngineError> {
        restore::apply(&mut self.node, entry)
    }

    /// Omits all records that only an acknowledgement may let the log omit.
    pub fn omit_early(&mut self) {
        for index in self.node.last_synced().0..=self.node.applied().0 {
            for (message, head) in self.node.omittable_records(broker::id::Index(index)) {
                let mut head = head.clone();
                head.summary.is_omitted = true;
                self.effects.omitted.push((*message, head));
            }
        }
        self.omit_records();
    }

    /// Makes a member advance its node in the next turn.
    pub fn request_step(&mut self) {
        self.member.as_mut().expect("a member").has_work = true;
    }
}
