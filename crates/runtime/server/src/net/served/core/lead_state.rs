//! Keeps the [`LeadState`] up to date, at a cost that does not grow with the topology.

use std::sync::Arc;

use broker::event::Event;
use broker::id::{NamespaceId, QueueId};
use broker::memory::BlockedPublishers;
use broker::node::Node;
use broker::topology::{FullNamespaces, Topology, TopologyFact};
use declarations::rabbitmq::sharding::PREFIX;
use gateway::served::CoreView;
use reattach::clients::LeadState;

#[derive(Default)]
pub(super) struct SharedLeadState {
    pub told: LeadState,
    /// What it was made of.
    full: FullNamespaces,
    blocked: Arc<BlockedPublishers>,
    has_changed: bool,
}

impl SharedLeadState {
    pub fn find_shards(&mut self, topology: &Topology) {
        for namespace in topology.namespaces() {
            let following = topology.scope(namespace.id).queues_from(PREFIX.into());
            for queue in following.take_while(|it| it.spec.name.starts_with(PREFIX)) {
                self.add_shard(queue.id);
            }
        }
    }

    fn add_shard(&mut self, queue: QueueId) {
        let shards = &mut self.told.shard_consumers;
        if let Err(place) = shards.binary_search_by_key(&queue, |(id, _)| *id) {
            shards.insert(place, (queue, 0));
        }
    }

    pub fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        self.told.traced.retain(|it| *it != namespace);
        self.told.traced.extend(is_on.then_some(namespace));
        self.has_changed = true;
    }

    /// Returns whether the workers must be told.
    pub fn follow(&mut self, view: CoreView<'_>, node: &Node, events: &[Event]) -> bool {
        for event in events {
            if let Event::Changed(fact) = event
                && let TopologyFact::QueueSet { id, spec } = &**fact
                && spec.name.starts_with(PREFIX)
            {
                self.add_shard(*id);
            }
        }
        let (told, mut has_changed) = (&mut self.told, std::mem::take(&mut self.has_changed));
        told.shard_consumers.retain_mut(|(queue, known)| {
            let consumers = node.queue_report(*queue).map(|it| it.status.consumers);
            has_changed |= consumers.is_some_and(|it| std::mem::replace(known, it) != it);
            consumers.is_some()
        });
        if (told.alarms, told.is_recording) != (view.alarms, view.is_recording) {
            (told.alarms, told.is_recording, has_changed) = (view.alarms, view.is_recording, true);
        }
        let (full, blocked) = (
            view.topology.full_namespaces(),
            view.topology.blocked_publishers(),
        );
        if !Arc::ptr_eq(full, &self.full) || !Arc::ptr_eq(blocked, &self.blocked) {
            (self.full, self.blocked, has_changed) = (Arc::clone(full), Arc::clone(blocked), true);
            told.full = full.iter().copied().collect();
            told.blocked_sessions = blocked.sessions.iter().copied().collect();
            told.blocked_users = blocked.users.iter().cloned().collect();
        }
        has_changed
    }
}
