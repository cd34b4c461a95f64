//! What operators call the kinds of queues and addresses, and which topics and groups the broker
//! creates itself.

use std::sync::Arc;

use broker::topology::{Address, Queue, QueueType, TopologyScope};
use declarations::activemq::names::SubscriptionQueue;

/// How the names of RocketMQ's own topics and groups begin.
const BUILT_IN: [&str; 3] = ["%RETRY%", "%DLQ%", "CID_RMQ_SYS_"];

/// Whether RocketMQ clients cause the broker to create a topic or a group of this name.
pub fn is_built_in(name: &str) -> bool {
    BUILT_IN.iter().any(|one| name.starts_with(one))
}

/// RocketMQ's topics are no exchanges.
pub fn is_exchange(address: &Address) -> bool {
    address.spec.partitions.is_none()
}

pub fn find_exchange<'t>(scope: TopologyScope<'t>, name: &str) -> Option<&'t Arc<Address>> {
    scope.address(name).filter(|address| is_exchange(address))
}

pub fn queue_kind(queue: &Queue) -> &'static str {
    match queue.spec.queue_type {
        QueueType::Stream => "stream",
        QueueType::Classic | QueueType::Quorum
            if SubscriptionQueue::of(&queue.spec.name).is_some() =>
        {
            "subscription"
        }
        QueueType::Classic | QueueType::Quorum => "queue",
    }
}
