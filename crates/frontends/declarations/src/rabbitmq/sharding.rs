//! RabbitMQ's sharding: the name of a sharded exchange also stands for its queues. The broker creates and
//! binds them as subqueues.

use std::sync::Arc;

use broker::topology::{SubqueueSpec, TopologyScope};

use super::error::AmqpError;

pub const PREFIX: &str = "sharding: ";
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
pub fn declared(names: TopologyScope<'_>, name: String) -> String {
    (names.first_subqueue(&name)).map_or(name, |first| first.to_string())
}

/// Refuses a method that needs one queue. `verb` names it.
pub fn refuse(names: TopologyScope<'_>, verb: &str, name: &str) -> Result<(), AmqpError> {
    match sharding(names, name) {
        None => Ok(()),
        Some(_) => Err(AmqpError::precondition(format!(
            "Can't {verb} sharded queue: <<\"{name}\">>"
        ))),
    }
}
