//! Queues and addresses whose deletion is decided but not applied. Front ends still route messages
//! to them. The deletion of a queue is applied after its earlier dead letters are sent, because they need
//! its options and its records.
//!
//! Caveat: these dead letters follow the deletion in the log, so a crash between the two loses them.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use super::shard::Shard;
use crate::command_batch::{Destination, Destinations};
use crate::id::{AddressId, QueueId, ShardId};
use crate::per_shard::PerShard;
use crate::shard_state::Fact;
use crate::topology::{BindingTarget, TopologyFact};

#[derive(Debug, Default)]
pub(super) struct DeletedTargets {
    /// Each with the serial number of the last removal before its deletion.
    queues: BTreeMap<QueueId, u64>,
    addresses: BTreeSet<AddressId>,
}

impl DeletedTargets {
    pub fn decided(&mut self, fact: &TopologyFact, shards: &PerShard<Shard>) {
        match fact.removed_target() {
            Some(BindingTarget::Queue(id)) => {
                let last_removal = shards[id.shard()].dispatch.last_removal();
                self.queues.insert(id, last_removal).is_none()
            }
            Some(BindingTarget::Address(id)) => self.addresses.insert(id),
            None => false,
        };
    }

    pub fn applied(&mut self, fact: &TopologyFact) {
        match fact.removed_target() {
            Some(BindingTarget::Queue(id)) => self.queues.remove(&id).is_some(),
            Some(BindingTarget::Address(id)) => self.addresses.remove(&id),
            None => false,
        };
    }

    /// Removes deleted queues and addresses from the destinations of a message.
    pub fn take_from(&self, destinations: &mut Destinations) {
        if self.queues.is_empty() && self.addresses.is_empty() {
            return;
        }
        let is_removed = |destination: &Destination| match destination {
            Destination::Queue(id) => self.queues.contains_key(id),
            Destination::Partition(id) => self.addresses.contains(&id.address),
            Destination::Timer(_) => false,
        };
        if destinations.as_slice().iter().any(is_removed) {
            let rest = destinations
                .as_slice()
                .iter()
                .filter(|one| !is_removed(one));
            *destinations = Destinations::Many(rest.copied().collect());
        }
    }
}

impl Node {
    /// Whether the next entry of the log deletes a queue whose earlier removals are not decided.
    pub(super) fn is_deletion_held(&self) -> bool {
        let queues = self.next_deleted_queues();
        if queues.is_empty() {
            return false;
        }
        // Dead letters that no target accepts are deleted with their queue.
        let pending = self.pending_removals.iter().filter(|removal| {
            let dispatch = &self.shards[removal.queue.shard()].dispatch;
            queues.contains_key(&removal.queue) && !dispatch.is_undelivered(removal)
        });
        let shards = self.shards.values();
        pending
            .map(|removal| (removal.queue, removal.serial))
            .chain(shards.flat_map(|shard| shard.dispatch.unread_removals()))
            .any(|(queue, serial)| queues.get(&queue).is_some_and(|last| serial <= *last))
    }

    /// Whether the removals for which a deletion was held are decided.
    pub(super) fn is_deletion_released(&self) -> bool {
        !self.next_deleted_queues().is_empty() && !self.is_deletion_held()
    }

    /// All later log entries wait for a held deletion, so its removals do not wait for other queues.
    pub(super) fn prefer_held_removals(&mut self) {
        let queues = self.next_deleted_queues();
        if !queues.is_empty() {
            self.pending_removals
                .prefer(|removal| queues.contains_key(&removal.queue));
        }
    }

    /// The queues that the next entry of the log deletes, each with its last earlier removal.
    fn next_deleted_queues(&self) -> BTreeMap<QueueId, u64> {
        let deleted = &self.deleted_targets.queues;
        if deleted.is_empty() {
            return BTreeMap::new();
        }
        let queue_of = |fact: &Fact| match fact.topology()?.removed_target()? {
            BindingTarget::Queue(id) => Some((id, *deleted.get(&id)?)),
            BindingTarget::Address(_) => None,
        };
        let entry = self.shards[ShardId::LOG].first_durable();
        let facts = entry.into_iter().flat_map(|entry| &entry.facts);
        facts.filter_map(queue_of).collect()
    }
}
