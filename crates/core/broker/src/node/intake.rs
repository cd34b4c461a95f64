//! What the node does for an [intake](crate::topology::ComponentParameter::intake), beyond the plans of the topology.

use super::Node;
use crate::bookmark::{Bookmark, BookmarkOwner};
use crate::id::ShardId;
use crate::shard_state::IntakeLedger;
use crate::topology::TopologyChange;

/// The state of an intake as of one log entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IntakeReport {
    /// What the owner's bookmark counts.
    pub moved: u64,
    /// The messages in the queue, also those that are delivered and not settled.
    pub waiting: u64,
    pub ledger: IntakeLedger,
}

impl Node {
    /// `None` if the parameter has no intake of a queue.
    pub fn intake_report(&self, owner: &BookmarkOwner) -> Option<IntakeReport> {
        let log = &self.shards[ShardId::LOG].state;
        let mut ledger = log.ledger(owner)?;
        let volatile = self.shards[ShardId::VOLATILE].state.ledger(owner);
        ledger.add(volatile.unwrap_or_default());
        let queue = (ledger.queue).and_then(|id| self.shards[id.shard()].state.queue(id));
        Some(IntakeReport {
            moved: log.bookmark(owner).map_or(0, Bookmark::moved),
            waiting: queue.map_or(0, |queue| queue.message_count()),
            ledger,
        })
    }

    /// At the beginning of a lead.
    pub(super) fn delete_outlived_queues(&mut self) {
        for (namespace, name) in self.planned.outlived_queues() {
            self.plan(namespace, &TopologyChange::DeleteQueue { name });
        }
    }
}
