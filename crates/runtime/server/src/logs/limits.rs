//! The log lines about [limits that clients have met](broker::limits_met).

use std::net::SocketAddr;

use broker::limits_met::{Limit, MetLimit};
use broker::topology::{Topology, name_of_user};

/// The key that raises a limit. The broker does not know those of its topology.
pub fn key_of(limit: Limit) -> Option<&'static str> {
    match limit.name {
        "virtual hosts" => Some("amqp.vhost_max"),
        "queues" | "queues of one user" => Some("amqp.cluster_queue_limit"),
        "exchanges and topics" | "addresses of one user" => Some("amqp.cluster_exchange_limit"),
        _ => limit.key,
    }
}

/// `address` is that of the client, if it is still connected.
pub(crate) fn warn(met: &MetLimit, address: Option<SocketAddr>, topology: &Topology) {
    tracing::warn!(
        limit = met.limit.name,
        raised_by = key_of(met.limit).unwrap_or("nothing: it is fixed"),
        user = met.party.user.as_deref().map(name_of_user),
        vhost = met.party.namespace.map(|id| topology.namespace_name(id)),
        subject = met.party.subject.as_deref(),
        address = address.map(tracing::field::display),
        times = met.times,
        "a limit was met"
    );
}
