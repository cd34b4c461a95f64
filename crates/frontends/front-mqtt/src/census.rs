//! Counts clients and sessions for the [statistics](crate::statistics), for each virtual host and for all.
//!
//! Connections are counted as they come and go. Sessions exist only in the topology, so they are counted in slices,
//! and only while a subscriber asks.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{BindingTarget, Topology};
use broker::work::{SHARE, cost};
use declarations::mqtt_queues::SESSION_PREFIX;
use declarations::mqtt_sessions::session_client_id;
use gateway::clock::SteadyTime;

use crate::directory::ClientDirectory;

/// The key `None` stands for all virtual hosts.
type ByVhost<T> = BTreeMap<Option<NamespaceId>, T>;

#[derive(Clone, Copy, Default)]
pub(crate) struct ClientCounts {
    pub connected: u64,
    /// The most that were connected at once.
    pub maximum: u64,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct SessionCounts {
    /// Sessions without a connection.
    pub absent: u64,
    /// Those of all sessions.
    pub subscriptions: u64,
}

#[derive(Default)]
pub(crate) struct Census {
    /// When this node began to lead.
    pub began: SteadyTime,
    clients: ByVhost<ClientCounts>,
    sessions: ByVhost<SessionCounts>,
    /// When `sessions` was complete.
    counted: Option<SteadyTime>,
    unfinished: ByVhost<SessionCounts>,
    /// The virtual hosts that are still to be counted, each with the name of the queue to continue at.
    places: Vec<(NamespaceId, Arc<str>)>,
}

impl Census {
    pub fn clients(&self, vhost: Option<NamespaceId>) -> ClientCounts {
        self.clients.get(&vhost).copied().unwrap_or_default()
    }

    pub fn sessions(&self, vhost: Option<NamespaceId>) -> SessionCounts {
        self.sessions.get(&vhost).copied().unwrap_or_default()
    }

    pub fn connected(&mut self, vhost: NamespaceId) {
        for key in [None, Some(vhost)] {
            let counts = self.clients.entry(key).or_default();
            counts.connected += 1;
            counts.maximum = counts.maximum.max(counts.connected);
        }
    }

    pub fn disconnected(&mut self, vhost: NamespaceId) {
        for key in [None, Some(vhost)] {
            self.clients.entry(key).and_modify(|it| it.connected -= 1);
        }
    }

    pub fn vhost_closed(&mut self, vhost: NamespaceId) {
        self.clients.remove(&Some(vhost));
    }

    /// Counts a slice of the sessions, unless the last count is younger than `age_ms`. Returns whether a count is
    /// complete and that young.
    pub fn count_sessions(
        &mut self,
        (now, age_ms): (SteadyTime, u64),
        directory: &ClientDirectory,
        topology: &Topology,
    ) -> bool {
        if self.counted.is_some_and(|at| now.since(at) < age_ms) {
            return true;
        }
        if self.places.is_empty() {
            let first: Arc<str> = SESSION_PREFIX.into();
            self.places
                .extend(topology.namespaces().map(|it| (it.id, Arc::clone(&first))));
        }
        let work = topology.work();
        let share = work.share_of(SHARE);
        while let Some((vhost, first)) = self.places.pop() {
            if work.has_used(share) {
                self.places.push((vhost, first));
                return false;
            }
            work.charge(cost::QUEUE_VISIT);
            let queues = topology.scope(vhost).queues_from(first);
            for queue in queues.take_while(|it| it.spec.name.starts_with(SESSION_PREFIX)) {
                if work.has_used(share) {
                    self.places.push((vhost, Arc::clone(&queue.spec.name)));
                    return false;
                }
                let subscriptions =
                    topology.bindings_to(BindingTarget::Queue(queue.id)).len() as u64;
                work.charge(cost::QUEUE_VISIT + subscriptions * cost::INDEX_STEP);
                let is_absent = session_client_id(&queue.spec)
                    .is_some_and(|id| directory.holder_of(&(vhost, id.into())).is_none());
                for key in [None, Some(vhost)] {
                    let counts = self.unfinished.entry(key).or_default();
                    counts.absent += u64::from(is_absent);
                    counts.subscriptions += subscriptions;
                }
            }
        }
        (self.sessions, self.counted) = (std::mem::take(&mut self.unfinished), Some(now));
        true
    }
}
