//! Tells clients the addresses of all nodes, and of the peers in a network of brokers, in a ConnectionControl. Their
//! `failover:` transport tries these before those of its own URL; other transports ignore them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use broker::id::{NamespaceId, SessionId};
use broker::topology::{NamePattern, compile_pattern};
use gateway::frontend::{Peer, TlsIdentity};
use gateway::serving::{ServingNode, ServingNodes};
use openwire::{ConnectionControl, OpenwireCommand};
use settings::OpenwireConfig;

use super::client::OpenwireClientInfo;
use crate::network::PeerUrl;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;

/// Further peers are not listed.
const LISTED_PEERS_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct ClusterClients {
    options: OpenwireConfig,
    peer_patterns: Vec<NamePattern>,
    nodes: ServingNodes,
    /// By the session of the bridge. Only the clients of its virtual host are told of a peer.
    peers: BTreeMap<SessionId, (NamespaceId, PeerUrl)>,
    /// Clients ignore an empty list, so one without peers must still have this broker.
    had_peers: bool,
    /// Connected clients must get a new list.
    is_changed: bool,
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
    pub fn new(options: &OpenwireConfig) -> ClusterClients {
        let patterns = options.peer_patterns().into_iter();
        ClusterClients {
            options: options.clone(),
            // The configuration has checked them.
            peer_patterns: patterns.flat_map(|it| compile_pattern(&it)).collect(),
            ..ClusterClients::default()
        }
    }

    pub fn set_nodes(&mut self, nodes: &ServingNodes) {
        let before = std::mem::replace(&mut self.nodes, nodes.clone());
        let has_more = |one: &ServingNodes, other: &ServingNodes| {
            reachable(one).any(|node| reachable(other).all(|it| it.addresses != node.addresses))
        };
        self.is_changed |= has_more(nodes, &before)
            || (self.options.update_cluster_clients_on_remove && has_more(&before, nodes));
    }

    /// A bridge on which this broker sends messages has started.
    pub fn add_peer(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        name: &str,
        url: &PeerUrl,
    ) {
        let is_wanted = self.peer_patterns.is_empty()
            || (self.peer_patterns.iter()).any(|it| it.matches(name) == Ok(true));
        if self.options.update_cluster_clients && is_wanted {
            let peer = (namespace, url.clone());
            self.is_changed |= !self.has_peer(&peer);
            self.peers.insert(session, peer);
            self.had_peers = true;
        }
    }

    pub fn remove_peer(&mut self, session: SessionId) {
        if let Some(peer) = self.peers.remove(&session) {
            self.is_changed |=
                self.options.update_cluster_clients_on_remove && !self.has_peer(&peer);
        }
    }

    fn has_peer(&self, peer: &(NamespaceId, PeerUrl)) -> bool {
        self.peers.values().any(|known| known == peer)
    }

    /// Whether connected clients must get a new list.
    #[inline]
    pub fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.is_changed) && self.options.update_cluster_clients
    }

    /// Where the clients of a dialled peer reach this broker. The local port of that connection takes no clients.
    pub fn url_for_peer(&self, peer: &Peer) -> Option<String> {
        let node = &self.nodes.nodes[self.nodes.leader()?];
        let ip = node.ip_for(peer).unwrap_or_else(|| peer.reached_ip());
        let plain = node.addresses.openwire_port.map(|port| ("tcp", port));
        let (scheme, port) =
            plain.or(node.addresses.openwire_tls_port.map(|port| ("ssl", port)))?;
        Some(format!("{scheme}://{}", SocketAddr::new(ip, port)))
    }

    /// The nodes first. A client with TLS is never sent to a port without it.
    fn urls_for(&self, client: &OpenwireClientInfo, tls: &TlsIdentity) -> Vec<String> {
        let peer = client.peer();
        let is_encrypted = *tls != TlsIdentity::Plain;
        let mut nodes = Vec::new();
        if self.options.update_cluster_clients && self.nodes.are_shown_to(peer) {
            nodes.extend(reachable(&self.nodes).filter_map(|node| url(node, peer, tls)));
        }
        let is_alone = self.options.update_cluster_clients && self.nodes.nodes.len() <= 1;
        if nodes.is_empty() && (is_alone || self.had_peers) {
            let scheme = if is_encrypted { "ssl" } else { "tcp" };
            let dialled = SocketAddr::new(peer.reached_ip(), peer.local.port());
            nodes.push(format!("{scheme}://{dialled}"));
        }
        let peers = self.peers.values().filter(|(namespace, url)| {
            *namespace == client.namespace && url.is_encrypted == is_encrypted
        });
        let peers = BTreeSet::from_iter(
            peers
                .take(LISTED_PEERS_MAX)
                .map(|(_, url)| url.shown_to(peer)),
        );
        let mut urls = Vec::new();
        for url in nodes.into_iter().chain(peers) {
            if !urls.contains(&url) {
                urls.push(url);
            }
        }
        urls
    }

    fn control_for(
        &mut self,
        client: &OpenwireClientInfo,
        tls: &TlsIdentity,
        occasion: ListOccasion,
    ) -> ConnectionControl {
        let mut urls = self.urls_for(client, tls);
        let rebalances = self.options.rebalance_cluster_clients
            && urls.len() > 1
            && occasion != ListOccasion::Reconnected;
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
    let control = clients.control_for(scope.client, &tls, occasion);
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
