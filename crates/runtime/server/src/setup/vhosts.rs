//! Creates and changes virtual hosts at start, as the configuration requires.
//!
//! A virtual host that is no longer in the configuration stays: a missing line must not delete
//! messages.
//!
//! An entry with `initial = true`, as for RabbitMQ's `default_vhost`, undoes no command. A reserved parameter records
//! what these entries said when they were last applied, and only a value that differs from it is applied again.

use std::collections::HashSet;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{NamespaceSpec, PublishRate, QueueType, Topology, TopologyChange};
use config::{DefaultQueueType, ServerConfig, VhostConfig};

use crate::mailbox::{ControlHandle, LoopEnded};
use crate::setup::note::SetupNote;

pub(crate) const RECORD: &str = "\0vhosts/initial";
/// The initial entries, as they were last applied.
const APPLIED: SetupNote<Vec<VhostConfig>> = SetupNote::new(RECORD);

/// The changes that make the virtual hosts match the configuration. Those of listeners and of
/// permissions are created, too.
pub fn changes(topology: &Topology, config: &ServerConfig) -> Vec<TopologyChange> {
    let is_listed = |name: &str| config.vhosts.iter().any(|vhost| vhost.name == name);
    let missing = used(config)
        .filter(|name| !is_listed(name) && topology.namespace(name).is_none())
        .map(NamespaceSpec::new);
    let record = APPLIED.read(topology).unwrap_or_default();
    let listed = config.vhosts.iter().filter_map(|vhost| {
        let known = topology.namespace(&vhost.name).map(|known| &*known.spec);
        let applied = record.iter().find(|it| it.name == vhost.name);
        let spec = match known {
            _ if !vhost.initial => spec(vhost, known),
            Some(known) => follow(vhost, applied.unwrap_or(&VhostConfig::default()), known),
            None if applied.is_some() && !config.listeners.vhosts().contains(&&*vhost.name) => {
                return None;
            }
            None => spec(vhost, None),
        };
        (known != Some(&spec)).then_some(spec)
    });
    let mut changes = Vec::from_iter(listed.chain(missing).map(TopologyChange::SetNamespace));
    let initial = Vec::from_iter(config.vhosts.iter().filter(|it| it.initial).cloned());
    if !initial.is_empty() && initial != record {
        changes.push(APPLIED.set(&initial));
    }
    changes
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
        publish_rate: PublishRate {
            messages: vhost.max_publish_rate.or(known.publish_rate.messages),
            bytes: vhost.max_publish_bytes_rate.or(known.publish_rate.bytes),
        },
        queue_type: queue_type(vhost.default_queue_type),
        ..known
    }
}

/// Applies what has changed in an initial entry.
fn follow(vhost: &VhostConfig, applied: &VhostConfig, known: &NamespaceSpec) -> NamespaceSpec {
    fn changed<T: PartialEq>(old: T, new: T, known: T) -> T {
        if old == new { known } else { new }
    }
    let (old, new, known) = (
        spec(applied, Some(known)),
        spec(vhost, Some(known)),
        known.clone(),
    );
    NamespaceSpec {
        description: changed(old.description, new.description, known.description),
        tags: changed(old.tags, new.tags, known.tags),
        protected: changed(old.protected, new.protected, known.protected),
        connections_max: changed(
            old.connections_max,
            new.connections_max,
            known.connections_max,
        ),
        queues_max: changed(old.queues_max, new.queues_max, known.queues_max),
        stored_bytes_max: changed(
            old.stored_bytes_max,
            new.stored_bytes_max,
            known.stored_bytes_max,
        ),
        publish_rate: PublishRate {
            messages: changed(
                old.publish_rate.messages,
                new.publish_rate.messages,
                known.publish_rate.messages,
            ),
            bytes: changed(
                old.publish_rate.bytes,
                new.publish_rate.bytes,
                known.publish_rate.bytes,
            ),
        },
        queue_type: changed(old.queue_type, new.queue_type, known.queue_type),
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
pub fn new_queue_type(handle: &ControlHandle) -> Result<QueueType, LoopEnded> {
    handle.ask_in_any_role(|view| queue_type(view.config.rabbitmq.default_queue_type))
}

/// The virtual host of a listener. If a member could not create it again, the listener's clients are refused as
/// after its deletion.
pub fn find(topology: &Topology, name: &str) -> NamespaceId {
    const MISSING: NamespaceId = NamespaceId(1 << 40);
    let namespace = topology.namespace(name);
    namespace.map_or(MISSING, |namespace| namespace.id)
}
