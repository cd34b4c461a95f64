//! Volatile queues whose creation is decided but not applied.
//!
//! The creation follows the order of the log, so it may wait for a sync. Messages of the volatile shard
//! wait for none, and the node routes its own with all decided changes. So an entry of the volatile shard
//! waits until its queues exist.

use std::collections::BTreeSet;

use super::Node;
use crate::command_batch::Destination;
use crate::id::{Durability, QueueId, ShardId};
use crate::topology::{Topology, TopologyFact};

#[derive(Debug, Default)]
pub(super) struct CreatedQueues(BTreeSet<QueueId>);

impl CreatedQueues {
    /// `planned` does not have the fact yet.
    pub fn decided(&mut self, fact: &TopologyFact, planned: &Topology) {
        if let TopologyFact::QueueSet { id, .. } = fact
            && id.durability() == Durability::Volatile
            && planned.queue_by_id(*id).is_none()
        {
            self.0.insert(*id);
        }
    }

    pub fn applied(&mut self, queue: QueueId) {
        self.0.remove(&queue);
    }
}

impl Node {
    /// Whether the next entry of the volatile shard has a message for a queue that does not exist yet.
    pub(super) fn awaits_creation(&self) -> bool {
        let CreatedQueues(created) = &self.created_queues;
        let entry = self.shards[ShardId::VOLATILE].first_durable();
        let Some(entry) = entry.filter(|_| !created.is_empty()) else {
            return false;
        };
        let mut destinations = entry
            .heads
            .iter()
            .flat_map(|head| head.destinations.as_slice());
        destinations.any(|destination| match destination {
            Destination::Queue(queue) => created.contains(queue),
            Destination::Partition(_) | Destination::Timer(_) => false,
        })
    }
}
