//! Addresses that always exist, for every protocol.

use broker::id::Durability;
use broker::topology::{AddressSpec, Router};

/// Clients cannot declare names that begin with it, as in RabbitMQ.
const RESERVED_PREFIX: &str = "amq.";
/// Queues have such a name if their client has left the choice to the server.
pub const GENERATED_PREFIX: &str = "amq.gen-";
/// A shovel reads an exchange of its own cluster through a queue with such a name.
pub const SHOVEL_PREFIX: &str = "amq.shovel-";
/// Gets copies of all messages while an operator traces them.
pub const TRACE: &str = "amq.rabbitmq.trace";
/// Gets a message for each event, such as a new queue or connection.
pub const EVENTS: &str = "amq.rabbitmq.event";

/// AMQP clients wait for replies without a queue of their own by consuming from this name.
pub const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// Whether only the broker may create a queue or an exchange of this name.
pub fn is_reserved_name(name: &str) -> bool {
    name.is_empty() || name.starts_with(RESERVED_PREFIX)
}

/// Whether this is the name of a queue for direct replies. Such a queue exists only while its client
/// waits, so it must never be created by sending to it.
pub fn is_reply_queue(name: &str) -> bool {
    let rest = name.strip_prefix(DIRECT_REPLY_TO);
    rest.is_some_and(|rest| rest.starts_with('.'))
}

/// All predeclared addresses. Their order is part of every data directory: append new ones at the
/// end.
pub fn predeclared() -> Vec<AddressSpec> {
    let mut addresses = exchanges();
    addresses.extend(crate::rocketmq::reserved_topics::predeclared());
    addresses.extend(observed());
    addresses
}

/// The exchanges to which the broker itself publishes.
fn observed() -> [AddressSpec; 2] {
    [TRACE, EVENTS].map(|name| AddressSpec {
        internal: true,
        ..AddressSpec::new(name, Router::Pattern, Durability::Durable)
    })
}

/// The address with the empty name routes to
/// the queue named by the key. JMS topics are keys on `amq.topic`.
fn exchanges() -> Vec<AddressSpec> {
    let named = |(name, router): (&str, Router)| AddressSpec {
        reserved: true,
        ..AddressSpec::new(name, router, Durability::Durable)
    };
    [
        ("", Router::Direct),
        ("amq.direct", Router::Direct),
        ("amq.fanout", Router::Fanout),
        ("amq.topic", Router::Pattern),
        ("amq.headers", Router::Headers),
        ("amq.match", Router::Headers),
    ]
    .map(named)
    .into()
}
