//! Tells clients the addresses of all nodes, in a ConnectionControl. Their `failover:` transport tries these
//! before those of its own URL; other transports ignore them.

use std::net::SocketAddr;

use gateway::frontend::{Peer, TlsIdentity};
use gateway::serving::{ServingNode, ServingNodes};
use openwire::{ConnectionControl, OpenwireCommand};

use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;

/// ActiveMQ's options of a transport connector.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClusterClientOptions {
    /// `updateClusterClients`; the others need it.
    pub update: bool,
    /// `updateClusterClientsOnRemove`.
    pub update_on_remove: bool,
    /// `rebalanceClusterClients`.
    pub rebalance: bool,
}

#[derive(Default)]
pub(crate) struct ClusterClients {
    options: ClusterClientOptions,
    nodes: ServingNodes,
    /// A client that rebalances moves to the first address, so each list begins with another one.
    lists_sent: usize,
}

/// Why a client gets the list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ListOccasion {
    Connected,
    /// The client has just moved, and must not use up another node's turn.
    Reconnected,
    Changed,
}

impl ClusterClients {
    pub fn new(options: ClusterClientOptions) -> ClusterClients {
        ClusterClients {
            options,
            ..ClusterClients::default()
        }
    }

    /// Returns whether connected clients must get a new list.
    pub fn set_nodes(&mut self, nodes: &ServingNodes) -> bool {
        if !self.options.update {
            return false;
        }
        let before = std::mem::replace(&mut self.nodes, nodes.clone());
        let has_more = |one: &ServingNodes, other: &ServingNodes| {
            reachable(one).any(|node| reachable(other).all(|it| it.addresses != node.addresses))
        };
        has_more(nodes, &before) || (self.options.update_on_remove && has_more(&before, nodes))
    }

    fn control_for(
        &mut self,
        peer: &Peer,
        tls: &TlsIdentity,
        occasion: ListOccasion,
    ) -> ConnectionControl {
        let mut urls: Vec<String> = Vec::new();
        if self.nodes.are_shown_to(peer) {
            for url in reachable(&self.nodes).filter_map(|node| url(node, peer, tls)) {
                if !urls.contains(&url) {
                    urls.push(url);
                }
            }
        }
        let rebalances =
            self.options.rebalance && urls.len() > 1 && occasion != ListOccasion::Reconnected;
        if rebalances {
            let first = self.lists_sent % urls.len();
            urls.rotate_left(first);
            self.lists_sent += 1;
        }
        ConnectionControl {
            connected_brokers: Some(urls.join(",").as_str().into()),
            reconnect_to: Some("".into()),
            rebalance_connection: rebalances,
            ..ConnectionControl::default()
        }
    }
}

fn reachable(nodes: &ServingNodes) -> impl Iterator<Item = &ServingNode> {
    nodes.nodes.iter().filter(|node| node.is_reachable)
}

/// A client with TLS is never sent to a port without it.
fn url(node: &ServingNode, peer: &Peer, tls: &TlsIdentity) -> Option<String> {
    let (addresses, ip) = (&node.addresses, node.ip_for(peer)?);
    if *tls == TlsIdentity::Plain {
        return Some(format!(
            "tcp://{}",
            SocketAddr::new(ip, addresses.openwire_port?)
        ));
    }
    let port = addresses.openwire_tls_port?;
    Some(match (&addresses.host_name, addresses.advertised_ip) {
        (Some(name), None) => format!("ssl://{name}:{port}"),
        (None, _) | (_, Some(_)) => format!("ssl://{}", SocketAddr::new(ip, port)),
    })
}

/// Sends the list, which is empty without the option.
pub(crate) fn send_nodes(scope: &mut OpenwireScope<'_, '_>) {
    let occasion = match scope.client.info().failover_reconnect {
        true => ListOccasion::Reconnected,
        false => ListOccasion::Connected,
    };
    send_list(occasion, scope);
}

fn send_list(occasion: ListOccasion, scope: &mut OpenwireScope<'_, '_>) {
    let tls = scope.cx.connections.tls_identity(scope.session);
    let clients = &mut scope.shared.cluster_clients;
    let control = clients.control_for(scope.client.peer(), &tls, occasion);
    scope.send(&OpenwireCommand::ConnectionControl(control));
}

/// Sends a changed list to a client that can use it.
pub(crate) fn send_changed_nodes(scope: &mut OpenwireScope<'_, '_>) {
    let info = scope.client.info();
    if scope.wire.lifecycle.phase() == OpenwirePhase::Open && info.manageable && info.fault_tolerant
    {
        send_list(ListOccasion::Changed, scope);
    }
}
