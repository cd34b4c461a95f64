//! RabbitMQ's sharding: the name of a sharded exchange also stands for its queues. The broker creates and
//! binds them as subqueues.

use std::sync::Arc;

use broker::id::QueueId;
use broker::map::IdMap;
use broker::topology::{BindingTarget, SubqueueSpec, TopologyScope};

use super::error::AmqpError;
use crate::frontend::Context;

const PREFIX: &str = "sharding: ";
/// RabbitMQ has the name of a node here. All nodes share one set of queues, whose names must not change
/// with the leader.
const INFIX: &str = " - rabbit@localhost - ";

/// What the policy keys `shards-per-node` and `routing-key` ask for.
pub fn sharded_queues(count: u64, key: &str) -> Arc<SubqueueSpec> {
    Arc::new(SubqueueSpec {
        count,
        key: key.into(),
        prefix: PREFIX.into(),
        infix: INFIX.into(),
    })
}

fn sharding<'t>(names: TopologyScope<'t>, name: &str) -> Option<&'t SubqueueSpec> {
    names.address(name)?.spec.subqueues.as_deref()
}

/// The queue that a declaration of this name means.
pub(super) fn declared(names: TopologyScope<'_>, name: String) -> String {
    match sharding(names, &name) {
        Some(spec) => spec.name(&name, 0),
        None => name,
    }
}

/// The queue that a consumer of this name gets: of a sharded exchange, the first with the fewest consumers.
/// Those of other nodes count, too, because imported definitions have bound them.
///
/// `attaching` counts the consumers that the broker does not know yet.
pub(super) fn consumed(
    name: Arc<str>,
    attaching: &IdMap<QueueId, u32>,
    cx: &Context<'_>,
) -> Result<Arc<str>, AmqpError> {
    let address = cx.names.address(&name);
    let Some(address) = address.filter(|address| address.spec.subqueues.is_some()) else {
        return Ok(name);
    };
    let prefix = format!("{PREFIX}{name} - ");
    let bound = cx.topology.bindings_from(address);
    let queues = bound.filter_map(|binding| match binding.spec.target {
        BindingTarget::Queue(id) => cx.topology.queue_by_id(id),
        BindingTarget::Address(_) => None,
    });
    let shards = queues.filter(|queue| queue.spec.name.starts_with(&prefix));
    let least_used = shards.min_by_key(|queue| {
        let attached = (cx.queue_report)(queue.id).map_or(0, |report| report.status.consumers);
        let attaching = attaching.get(&queue.id).copied().unwrap_or(0);
        (attached + attaching, queue.id)
    });
    let missing =
        || AmqpError::precondition(format!("Error finding sharded queue for: <<\"{name}\">>"));
    let queue = least_used.ok_or_else(missing)?;
    Ok(Arc::clone(&queue.spec.name))
}

/// Refuses a method that needs one queue. `verb` names it.
pub(super) fn refuse(names: TopologyScope<'_>, verb: &str, name: &str) -> Result<(), AmqpError> {
    match sharding(names, name) {
        None => Ok(()),
        Some(_) => Err(AmqpError::precondition(format!(
            "Can't {verb} sharded queue: <<\"{name}\">>"
        ))),
    }
}
