//! Shovels and upstreams are parameters of a virtual host, with JSON as their value. Network connectors are
//! settings, so the topology only knows which of them are paused.

use broker::id::NamespaceId;
use broker::topology::{Action, Topology};

use super::BridgeUri;

pub const SHOVEL: &str = "shovel";
/// The key of a shovel that fills its `dest-topic` with the offsets of the source.
pub const MIRROR_KEY: &str = "dest-brokers";
pub const UPSTREAM: &str = "federation-upstream";
pub const UPSTREAM_SET: &str = "federation-upstream-set";
/// A reserved component of the default namespace. It has a parameter for each paused network connector.
pub const PAUSED_NETWORKS: &str = "\0paused-network";

pub fn is_network_paused(topology: &Topology, connector: &str) -> bool {
    let scope = topology.scope(NamespaceId::DEFAULT);
    (scope.component_parameter(PAUSED_NETWORKS, connector)).is_some()
}

/// What a valid definition uses. Its creator must be allowed all of it.
#[derive(Clone, Default, Debug)]
pub struct BridgeNeeds {
    pub local: Vec<LocalAccess>,
    /// The URIs that are dialled.
    pub remote: Vec<BridgeUri>,
    /// The user id that it gives to messages in this broker.
    pub user_id: Option<Vec<u8>>,
    /// The keys that are taken without effect, each with the reason.
    pub idle_keys: Vec<&'static str>,
}

/// One URI of a definition, at which a link logs in and does nothing else.
#[derive(Clone, Debug)]
pub struct PeerTest {
    pub is_source: bool,
    /// As in [`EndStatus::protocol`](super::EndStatus::protocol).
    pub protocol: &'static str,
    pub uri: BridgeUri,
    /// The virtual host with AMQP 0-9-1, the topic with RocketMQ.
    pub place: String,
    /// The user who asks for the test, unless it is an administrator.
    pub restricted_user: Option<String>,
}

/// A permission that a local end needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LocalAccess {
    pub vhost: String,
    pub action: Action,
    /// A queue, topic or exchange; the default exchange is the empty name. `None`: messages or policies choose it,
    /// so the creator needs the permission for every name.
    pub name: Option<String>,
}
