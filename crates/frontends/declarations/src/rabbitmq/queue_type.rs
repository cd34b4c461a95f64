//! RabbitMQ's queue types: which arguments and properties each of them has.

use amqp::{AmqpValueRef, TableRef};
use broker::topology::{QueueType, TopologyScope};

use super::arguments::unacceptable;
use super::error::AmqpError;
use super::queue_history::{HISTORY, HISTORY_BYTES};

pub const QUEUE_TYPE: &str = "x-queue-type";

/// The name by which RabbitMQ's errors and events call a type.
pub fn module_name(queue_type: QueueType) -> &'static str {
    match queue_type {
        QueueType::Classic => "rabbit_classic_queue",
        QueueType::Quorum => "rabbit_quorum_queue",
        QueueType::Stream => "rabbit_stream_queue",
    }
}

/// The arguments of each type, in the order in which RabbitMQ compares them when a queue is
/// declared again.
pub(super) fn arguments(queue_type: QueueType) -> &'static [&'static str] {
    match queue_type {
        QueueType::Classic => &[
            "x-expires",
            "x-message-ttl",
            "x-dead-letter-exchange",
            "x-dead-letter-routing-key",
            "x-max-length",
            "x-max-length-bytes",
            "x-max-priority",
            "x-overflow",
            "x-queue-mode",
            "x-queue-version",
            "x-single-active-consumer",
            QUEUE_TYPE,
            "x-queue-master-locator",
            "x-queue-leader-locator",
            HISTORY,
            HISTORY_BYTES,
        ],
        QueueType::Quorum => &[
            "x-dead-letter-exchange",
            "x-dead-letter-routing-key",
            "x-dead-letter-strategy",
            "x-expires",
            "x-max-length",
            "x-max-length-bytes",
            "x-max-in-memory-length",
            "x-max-in-memory-bytes",
            "x-overflow",
            "x-single-active-consumer",
            QUEUE_TYPE,
            "x-quorum-initial-group-size",
            "x-delivery-limit",
            "x-message-ttl",
            "x-queue-leader-locator",
            "x-consumer-disconnected-timeout",
            "x-consumer-timeout",
            "x-delayed-retry-type",
            "x-delayed-retry-min",
            "x-delayed-retry-max",
            "x-member-placement-tag",
            HISTORY,
            HISTORY_BYTES,
        ],
        QueueType::Stream => &[
            "x-max-length-bytes",
            QUEUE_TYPE,
            "x-max-age",
            "x-stream-max-segment-size-bytes",
            "x-stream-filter-size-bytes",
            "x-stream-initial-offset",
            "x-initial-cluster-size",
            "x-queue-leader-locator",
            // RabbitMQ has single active consumers of streams only in its stream protocol.
            "x-single-active-consumer",
        ],
    }
}

/// Whether queues of the type can be transient, exclusive, auto-deleted or named by the server.
pub fn can_be_temporary(queue_type: QueueType) -> bool {
    match queue_type {
        QueueType::Classic => true,
        QueueType::Quorum | QueueType::Stream => false,
    }
}

/// The type that a declaration names, or the default one. `thing` is the queue in RabbitMQ's words.
pub(super) fn declared(
    thing: &str,
    table: TableRef<'_>,
    default: QueueType,
) -> Result<QueueType, AmqpError> {
    let refuse = |detail: &str| Err(AmqpError::invalid_argument(QUEUE_TYPE, thing, detail));
    let Some(value) = named(table) else {
        return Ok(default);
    };
    let Some(name) = value.as_long_string().map(String::from_utf8_lossy) else {
        return refuse(&unacceptable(value));
    };
    match QueueType::from_name(&name) {
        Some(queue_type) => Ok(queue_type),
        None => refuse(&format!("\"unsupported queue type '{name}'\"")),
    }
}

/// The value that names a type. RabbitMQ accepts two texts for "the default type".
pub(super) fn named(table: TableRef<'_>) -> Option<AmqpValueRef<'_>> {
    let value = table.find(QUEUE_TYPE)?;
    let is_default = matches!(value, AmqpValueRef::LongString(b"" | b"undefined"));
    (!is_default).then_some(value)
}

/// The type of queues in a virtual host that are declared without one. Queues that are not durable
/// and shared are classic.
pub fn default_of(names: TopologyScope<'_>, is_shared: bool) -> QueueType {
    let vhost = names.topology().namespace_by_id(names.namespace());
    vhost
        .filter(|_| is_shared)
        .map_or(QueueType::Classic, |vhost| vhost.spec.queue_type)
}
