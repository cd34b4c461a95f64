//! Creates and changes virtual hosts at start, as the configuration requires.
//!
//! A virtual host that is no longer in the configuration stays: a missing line must not delete
//! messages.

use std::collections::HashSet;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{NamespaceSpec, QueueType, Topology, TopologyChange};
use config::{DefaultQueueType, ServerConfig, VhostConfig};

use crate::mailbox::{LoopQuery, LoopView};

/// The changes that make the virtual hosts match the configuration. Those of listeners and of
/// permissions are created, too.
pub fn changes(topology: &Topology, config: &ServerConfig) -> Vec<TopologyChange> {
    let is_listed = |name: &str| config.vhosts.iter().any(|vhost| vhost.name == name);
    let missing = used(config)
        .filter(|name| !is_listed(name) && topology.namespace(name).is_none())
        .map(NamespaceSpec::new);
    let listed = config.vhosts.iter().filter_map(|vhost| {
        let known = topology.namespace(&vhost.name).map(|known| &*known.spec);
        let spec = spec(vhost, known);
        (known != Some(&spec)).then_some(spec)
    });
    let wanted = listed.chain(missing);
    wanted.map(TopologyChange::SetNamespace).collect()
}

/// The virtual hosts that listeners and permissions name, each once.
pub(crate) fn used(config: &ServerConfig) -> impl Iterator<Item = &str> {
    let permissions = config
        .users
        .iter()
        .flat_map(|user| user.permissions.iter().flatten());
    let names = config.listeners.vhosts().into_iter();
    let mut seen = HashSet::new();
    names
        .chain(permissions.map(|it| &*it.vhost))
        .filter(move |name| seen.insert(*name))
}

/// A limit that is not configured stays as an operator has set it.
fn spec(vhost: &VhostConfig, known: Option<&NamespaceSpec>) -> NamespaceSpec {
    let known = known.cloned();
    let known = known.unwrap_or_else(|| NamespaceSpec::new(&*vhost.name));
    NamespaceSpec {
        description: vhost.description.as_str().into(),
        tags: vhost.tags.iter().map(|tag| Arc::from(&**tag)).collect(),
        protected: vhost.protected,
        connections_max: vhost.max_connections.or(known.connections_max),
        queues_max: vhost.max_queues.or(known.queues_max),
        stored_bytes_max: vhost.max_stored_bytes.or(known.stored_bytes_max),
        queue_type: queue_type(vhost.default_queue_type),
        ..known
    }
}

/// The broker's type for a configured one.
pub fn queue_type(configured: DefaultQueueType) -> QueueType {
    match configured {
        DefaultQueueType::Classic => QueueType::Classic,
        DefaultQueueType::Quorum => QueueType::Quorum,
        DefaultQueueType::Stream => QueueType::Stream,
    }
}

/// The queue type of a new virtual host that names none.
pub struct TakeNewQueueType;

impl LoopQuery for TakeNewQueueType {
    type Answer = QueueType;
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) -> QueueType {
        queue_type(view.config.rabbitmq.default_queue_type)
    }
}

/// The virtual host of a listener. If a member could not create it again, the listener's clients are refused as
/// after its deletion.
pub fn find(topology: &Topology, name: &str) -> NamespaceId {
    const MISSING: NamespaceId = NamespaceId(1 << 40);
    let namespace = topology.namespace(name);
    namespace.map_or(MISSING, |namespace| namespace.id)
}
