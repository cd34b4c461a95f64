//! The owners of the stored messages. The event loop measures a few in each turn; this thread sorts and names them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::answer::{DiskOwner, DiskOwnerKind};
use broker::id::{NamespaceId, QueueId, ShardId};
use broker::shard_state::owner_sizes::{MessageOwner, OwnerWalk};
use broker::topology::{Queue, QueueType, Topology};
use declarations::activemq::names::SubscriptionQueue;
use declarations::mqtt_queues::SESSION_PREFIX;
use server::mailbox::{ControlHandle, LoopEnded};

const LISTED_MAX: usize = 10;

/// The delayed messages of each virtual host. Only a leader knows them, while some virtual host has a limit.
pub(crate) fn delayed_bytes(
    handle: &ControlHandle,
) -> Result<BTreeMap<NamespaceId, u64>, LoopEnded> {
    handle.ask_in_any_role(|view| view.event_loop.engine.node().delayed_bytes())
}

/// The ten largest owners of all virtual hosts. Only operators and users with the tag `monitoring` may see them.
pub fn largest(handle: &ControlHandle) -> Result<Vec<DiskOwner>, LoopEnded> {
    Ok(all(handle)?.take(LISTED_MAX).collect())
}

/// The ten largest queues that keep their messages in memory.
pub(crate) fn largest_in_memory(handle: &ControlHandle) -> Result<Vec<DiskOwner>, LoopEnded> {
    let topology = handle.topology_in_any_role()?;
    let queues = Vec::from_iter(queue_ids(&topology).filter(|id| id.shard() == ShardId::VOLATILE));
    if queues.is_empty() {
        return Ok(Vec::new());
    }
    let mut sizes = Vec::from_iter(measure(handle, queues)?);
    sizes.retain(|(owner, _)| matches!(owner, MessageOwner::Queue(_)));
    sizes.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let rows = sizes.into_iter().take(LISTED_MAX);
    Ok(Vec::from_iter(rows.filter_map(|(owner, bytes)| {
        named(&topology, owner, bytes)
    })))
}

fn queue_ids(topology: &Topology) -> impl Iterator<Item = QueueId> {
    let namespaces = topology.namespaces();
    let queues = namespaces.flat_map(|namespace| topology.scope(namespace.id).queues());
    queues.map(|queue| queue.id)
}

/// The sizes of these queues, and of all owners that are no queues.
fn measure(
    handle: &ControlHandle,
    queues: Vec<QueueId>,
) -> Result<BTreeMap<MessageOwner, u64>, LoopEnded> {
    let mut walk = OwnerWalk::new(queues);
    let mut totals = BTreeMap::<MessageOwner, u64>::new();
    while !walk.is_done() {
        let (sizes, rest) = handle.ask_in_any_role(move |view| {
            let sizes = view.event_loop.engine.node().owner_sizes(&mut walk);
            (sizes, walk)
        })?;
        walk = rest;
        for (owner, bytes) in sizes {
            *totals.entry(owner).or_default() += bytes;
        }
    }
    Ok(totals)
}

/// Every owner that has messages, the largest first.
pub(super) fn all(handle: &ControlHandle) -> Result<impl Iterator<Item = DiskOwner>, LoopEnded> {
    let topology = handle.topology_in_any_role()?;
    let mut totals = measure(handle, queue_ids(&topology).collect())?;
    let mut found = Vec::new();
    if let Some(rest) = totals.get_mut(&MessageOwner::Timers) {
        for (id, bytes) in delayed_bytes(handle)? {
            *rest = rest.saturating_sub(bytes);
            found.push((MessageOwner::Timers, Some(id), bytes));
        }
    }
    totals.retain(|owner, bytes| *owner != MessageOwner::Timers || *bytes > 0);
    found.extend(
        totals
            .into_iter()
            .map(|(owner, bytes)| (owner, None, bytes)),
    );
    found.sort_by_key(|(_, _, bytes)| Reverse(*bytes));
    Ok(found
        .into_iter()
        .filter_map(move |(owner, namespace, bytes)| {
            let mut row = named(&topology, owner, bytes)?;
            if let Some(id) = namespace {
                row.vhost = Some(topology.namespace_name(id).to_owned());
            }
            Some(row)
        }))
}

/// `None` if the owner is newer than the topology.
fn named(topology: &Topology, owner: MessageOwner, bytes: u64) -> Option<DiskOwner> {
    let place_of = |queue: &Queue| Some((queue.spec.namespace, queue.spec.name.to_string()));
    let (kind, place) = match owner {
        MessageOwner::Queue(id) => {
            let queue = topology.queue_by_id(id)?;
            (kind_of(queue), place_of(queue))
        }
        MessageOwner::History(id) => (DiskOwnerKind::History, place_of(topology.queue_by_id(id)?)),
        MessageOwner::Topic(id) => {
            let spec = &topology.address_by_id(id)?.spec;
            let place = (spec.namespace, spec.name.to_string());
            (DiskOwnerKind::Topic, Some(place))
        }
        MessageOwner::Timers => (DiskOwnerKind::Scheduled, None),
        MessageOwner::Retained => (DiskOwnerKind::Retained, None),
        MessageOwner::Transactions => (DiskOwnerKind::Transactions, None),
    };
    let (namespace, name) = place.unzip();
    Some(DiskOwner {
        kind,
        vhost: namespace.map(|id| topology.namespace_name(id).to_owned()),
        name,
        bytes,
    })
}

fn kind_of(queue: &Queue) -> DiskOwnerKind {
    let name = &*queue.spec.name;
    if queue.spec.queue_type == QueueType::Stream {
        DiskOwnerKind::Stream
    } else if name.starts_with(SESSION_PREFIX) || SubscriptionQueue::of(name).is_some() {
        DiskOwnerKind::Subscription
    } else {
        DiskOwnerKind::Queue
    }
}
