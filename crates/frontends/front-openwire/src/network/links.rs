//! The links of all connectors and accepted peers: when they are dialled, and why they have failed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use broker::id::{MessageRef, Millis, QueueId, SessionId};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::sharing::NETWORK;
use gateway::bridges::{
    BridgeUri, LinkId, LinkKind, LinkOrder, LinkState, LinkStatus, OrderOutcome, is_network_paused,
};
use gateway::clock::{Clocks, SteadyTime};
use gateway::dial::{Backoff, Dialler, DiscoveryRole, Endpoint, MulticastGroup};
use gateway::frontend::{CloseMode, Context, Protocol};
use openwire::ConsumerInfo;

use super::local_demand::LocalDemand;
use super::migration::MigrationNetwork;
use super::options::{BridgeOptions, ConnectorPeers, NetworkConnector, NetworkSettings};
use super::receiving::SENDERS_MAX;
use super::recent_keys::RecentKeys;
use super::topic_routes::TopicRoutes;
use super::{NetworkPeer, PeerUrl};
use crate::limits::HANDSHAKE_MS;

/// What the bridges of a virtual host share.
#[derive(Default)]
pub(crate) struct Networks {
    settings: NetworkSettings,
    must_check: bool,
    pub(super) links: BTreeMap<LinkId, NetworkLink>,
    sessions: BTreeMap<SessionId, LinkId>,
    /// No link is due before.
    next_due: Option<SteadyTime>,
    /// By sender, with the time of its last message.
    received: BTreeMap<Arc<str>, (Millis, RecentKeys)>,
    /// The messages of each queue that peers have confirmed.
    pub forwarded: Arc<BTreeMap<QueueId, u64>>,
    pub(super) routes: TopicRoutes,
    pub(super) local: LocalDemand,
    pub migration: MigrationNetwork,
}

pub(super) struct NetworkLink {
    pub status: LinkStatus,
    pub session: Option<SessionId>,
    /// `None` for an accepted peer.
    dialling: Option<Dialling>,
    /// Why the current connection ends.
    failure: Option<String>,
    pub refused: Option<MessageRef>,
    pub skips_refused: bool,
}

struct Dialling {
    options: Arc<BridgeOptions>,
    endpoints: Vec<Endpoint>,
    current: usize,
    backoff: Backoff,
    /// The next attempt, or the end of the handshake.
    due: Option<SteadyTime>,
    is_restarting: bool,
}

impl NetworkLink {
    fn new(id: LinkId, dialling: Option<Dialling>, now: Millis) -> NetworkLink {
        let mut status = LinkStatus::new(id, LinkState::Starting, now);
        (status.source.protocol, status.target.protocol) = ("local", "openwire");
        NetworkLink {
            status,
            session: None,
            dialling,
            failure: None,
            refused: None,
            skips_refused: false,
        }
    }

    fn enter(&mut self, state: LinkState, now: Millis) {
        (self.status.state, self.status.since) = (state, now);
    }

    /// Closes the connection, if there is one.
    fn close(&mut self, why: &str, cx: &mut Context<'_>) {
        if let Some(session) = self.session {
            self.failure.get_or_insert_with(|| why.into());
            cx.connections.set_end_reason(session, why);
            cx.connections.close(session, CloseMode::Now);
        }
    }
}

fn link_id(bridge: &str, link: &str, cx: &Context<'_>) -> LinkId {
    LinkId {
        kind: LinkKind::Network,
        namespace: cx.names.namespace(),
        bridge: bridge.into(),
        link: link.into(),
    }
}

impl NetworkSettings {
    pub(crate) fn multicast_groups(&self) -> Vec<(MulticastGroup, DiscoveryRole)> {
        let announced = self.discovery.iter().cloned();
        let mut groups = Vec::from_iter(announced.map(|it| (it, DiscoveryRole::Announces)));
        for connector in &self.connectors {
            if let ConnectorPeers::Discovered(group) = &connector.peers {
                let listened = (group.clone(), DiscoveryRole::Listens);
                groups.retain(|known| *known != listened);
                groups.push(listened);
            }
        }
        groups
    }
}

impl Networks {
    pub fn new(settings: NetworkSettings) -> Networks {
        Networks {
            settings,
            must_check: true,
            ..Networks::default()
        }
    }

    pub fn deadline(&self, clocks: Clocks) -> Option<Millis> {
        match self.must_check {
            true => Some(Millis(0)),
            false => {
                let timers = [self.local.next_sweep, self.migration.deadline()];
                clocks.earliest(self.next_due, timers.into_iter().flatten().min())
            }
        }
    }

    /// A connector may have been paused or resumed, the hold released, or a migration or its creator changed.
    pub fn parameters_changed(&mut self) {
        self.must_check = true;
    }

    pub fn peers_discovered(
        &mut self,
        group: &MulticastGroup,
        peers: &[Endpoint],
        cx: &mut Context<'_>,
    ) {
        let wanted = ConnectorPeers::Discovered(group.clone());
        let connectors = self.settings.connectors.clone();
        for connector in connectors.iter().filter(|it| it.peers == wanted) {
            self.links.retain(|id, link| {
                let is_gone = |it: &Dialling| {
                    !peers
                        .iter()
                        .any(|peer| peer.to_string() == it.endpoints[0].to_string())
                };
                let is_gone = *id.bridge == connector.options.name
                    && link.dialling.as_ref().is_some_and(is_gone);
                if is_gone {
                    link.close("the peer no longer announces itself", cx);
                }
                !is_gone
            });
            for peer in peers {
                // Anybody can announce an address.
                let endpoint = Endpoint {
                    needs_allow_list: true,
                    ..peer.clone()
                };
                self.add_link(connector, &[endpoint], cx);
            }
        }
        self.must_check = true;
    }

    fn add_link(&mut self, connector: &NetworkConnector, endpoints: &[Endpoint], cx: &Context<'_>) {
        let names = Vec::from_iter(endpoints.iter().map(ToString::to_string));
        let id = link_id(&connector.options.name, &names.join(","), cx);
        let dialling = Dialling {
            options: Arc::clone(&connector.options),
            endpoints: endpoints.to_vec(),
            current: 0,
            backoff: Backoff::up_to(connector.first_delay_ms, connector.delay_ms_max),
            due: Some(cx.steady_now()),
            is_restarting: false,
        };
        self.links
            .entry(id.clone())
            .or_insert_with(|| NetworkLink::new(id, Some(dialling), cx.now));
    }

    /// Dials, pauses and resumes the links that are due.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.must_check) {
            if self.migration.follow(cx) {
                let is_ours = |id: &LinkId, it: &mut NetworkLink| {
                    *id.bridge == *NETWORK && it.dialling.is_some()
                };
                for (_, mut link) in self.links.extract_if(.., is_ours) {
                    link.close("the migration has ended", cx);
                }
            }
            let connectors = self.settings.connectors.clone().into_iter();
            for connector in connectors.chain(self.migration.connector()) {
                if let ConnectorPeers::Listed(lists) = &connector.peers {
                    lists
                        .iter()
                        .for_each(|list| self.add_link(&connector, list, cx));
                }
            }
        } else if self.next_due.is_none_or(|at| at > cx.steady_now()) {
            return;
        }
        for (id, link) in &mut self.links {
            let Some(dialling) = &mut link.dialling else {
                continue;
            };
            let is_paused = is_network_paused(cx.topology, &id.bridge)
                || cx.topology.hold().is_on()
                || (*id.bridge == *NETWORK && self.migration.is_paused());
            let was_paused = link.status.state == LinkState::Paused;
            let is_due = dialling.due.take_if(|at| *at <= cx.steady_now()).is_some();
            match link.session {
                Some(_) if is_paused => link.close("the connector is paused", cx),
                Some(_) if is_due => link.close("the peer has not answered in time", cx),
                None if is_paused && !was_paused => {
                    dialling.due = None;
                    (link.status.reason, link.status.next_attempt) = (None, None);
                    link.enter(LinkState::Paused, cx.now);
                }
                None if !is_paused && (is_due || was_paused) => {
                    let endpoint = &dialling.endpoints[dialling.current];
                    let session = cx
                        .connections
                        .core_mut()
                        .dial(Dialler::Frontend(Protocol::Openwire), endpoint);
                    let scheme = if endpoint.tls.is_some() { "ssl" } else { "tcp" };
                    link.status.target.uri =
                        BridgeUri::parse(&format!("{scheme}://{endpoint}")).ok();
                    dialling.due = Some(cx.steady_now().plus(HANDSHAKE_MS));
                    (link.session, link.status.next_attempt) = (Some(session), None);
                    link.enter(LinkState::Starting, cx.now);
                    self.sessions.insert(session, id.clone());
                }
                Some(_) | None => {}
            }
        }
        let links = self.links.values();
        self.next_due = links.filter_map(|link| link.dialling.as_ref()?.due).min();
    }

    pub(super) fn link(&mut self, session: SessionId) -> Option<&mut NetworkLink> {
        let link = self.links.get_mut(self.sessions.get(&session)?)?;
        (link.session == Some(session)).then_some(link)
    }

    /// Counts a message in either direction.
    pub fn count_forwarded(&mut self, session: SessionId, body_bytes: usize) {
        if let Some(link) = self.link(session) {
            link.status.counters.forwarded += 1;
            link.status.counters.forwarded_bytes += body_bytes as u64;
        }
    }

    pub fn bridge_sessions(&self) -> Vec<SessionId> {
        self.sessions.keys().copied().collect()
    }

    pub fn forget_queue(&mut self, queue: QueueId) {
        self.migration.consumed.remove(&queue);
        if self.forwarded.contains_key(&queue) {
            Arc::make_mut(&mut self.forwarded).remove(&queue);
        }
    }

    pub fn has_links(&self) -> bool {
        !self.links.is_empty()
    }

    pub fn has_bridges(&self) -> bool {
        !self.sessions.is_empty()
    }

    /// The peer of a new connection, if this broker has dialled it.
    pub fn dialled_peer(&mut self, session: SessionId) -> Option<Box<NetworkPeer>> {
        let dialling = self.link(session)?.dialling.as_ref()?;
        let options = Arc::clone(&dialling.options);
        Some(Box::new(NetworkPeer {
            url: PeerUrl::of_encrypted(&dialling.endpoints[dialling.current]),
            is_dialled: true,
            is_duplex: options.duplex,
            options,
            ..NetworkPeer::default()
        }))
    }

    pub(super) fn accept(
        &mut self,
        session: SessionId,
        (bridge, name): (&str, &str),
        peer: SocketAddr,
        cx: &Context<'_>,
    ) {
        let id = link_id(bridge, name, cx);
        let mut link = NetworkLink::new(id.clone(), None, cx.now);
        std::mem::swap(&mut link.status.source, &mut link.status.target);
        link.status.source.uri = BridgeUri::parse(&format!("tcp://{peer}")).ok();
        (link.session, link.status.is_accepted) = (Some(session), true);
        self.links.insert(id.clone(), link);
        self.sessions.insert(session, id);
    }

    /// The handshake is done.
    pub(super) fn started(&mut self, session: SessionId, cx: &Context<'_>) {
        if let Some(link) = self.link(session) {
            link.enter(LinkState::Running, cx.now);
            link.status.reason = None;
            if let Some(dialling) = &mut link.dialling {
                dialling.due = None;
                dialling.backoff.succeeded(cx.steady_now());
            }
        }
        self.local.next_sweep.get_or_insert(cx.now);
    }

    /// The first reason counts.
    pub fn note_failure(&mut self, session: SessionId, reason: &str) {
        if let Some(link) = self.link(session) {
            link.failure.get_or_insert_with(|| reason.to_owned());
        }
    }

    /// A connection or an attempt has ended. Returns a line for the log if the reason is new.
    pub fn ended(&mut self, session: SessionId, cx: &mut Context<'_>) -> Option<String> {
        let id = self.sessions.remove(&session)?;
        let link = self.links.get_mut(&id);
        let link = link.filter(|link| link.session == Some(session))?;
        let Some(dialling) = &mut link.dialling else {
            self.links.remove(&id);
            return None;
        };
        let was_running = link.status.state == LinkState::Running;
        dialling.current = match was_running {
            true => 0,
            false => (dialling.current + 1) % dialling.endpoints.len(),
        };
        let due = match std::mem::take(&mut dialling.is_restarting) || dialling.current > 0 {
            true => cx.steady_now(),
            false => dialling.backoff.failed(cx.steady_now(), (cx.entropy)()),
        };
        (dialling.due, link.session) = (Some(due), None);
        link.status.next_attempt = Some(cx.clocks.to_broker(due));
        link.status.counters.reconnects += 1;
        link.enter(LinkState::Retrying, cx.now);
        self.must_check = true;
        let reason = link.failure.take();
        let reason = reason.unwrap_or_else(|| "the connection has ended".into());
        let is_new = link.status.reason.replace(reason.clone()).as_ref() != Some(&reason);
        is_new.then(|| format!("network connector {} to {}: {reason}", id.bridge, id.link))
    }

    /// The keys of the messages that a peer has sent, also on earlier connections.
    pub(super) fn received_from(&mut self, peer: &Arc<str>, now: Millis) -> &mut RecentKeys {
        if self.received.len() >= SENDERS_MAX && !self.received.contains_key(peer) {
            let oldest = self.received.iter().min_by_key(|(_, (used, _))| *used);
            if let Some(oldest) = oldest.map(|(peer, _)| peer.clone()) {
                self.received.remove(&oldest);
            }
        }
        let (used, keys) = self.received.entry(Arc::clone(peer)).or_default();
        *used = now;
        keys
    }

    pub fn order(&mut self, id: &LinkId, order: LinkOrder, cx: &mut Context<'_>) -> OrderOutcome {
        let Some(link) = self.links.get_mut(id) else {
            return OrderOutcome::UnknownLink;
        };
        match order {
            LinkOrder::Skip if link.refused.is_none() => return OrderOutcome::NothingToSkip,
            LinkOrder::Skip => link.skips_refused = true,
            LinkOrder::Restart => {}
        }
        if let Some(dialling) = &mut link.dialling {
            dialling.backoff.reset();
            dialling.is_restarting = link.session.is_some();
            dialling.due = link.session.is_none().then_some(cx.steady_now());
        }
        link.close("an operator has restarted the bridge", cx);
        self.must_check = true;
        OrderOutcome::Done
    }

    /// The advised consumers of other protocols, by their destinations.
    pub fn local_demand(&self) -> impl Iterator<Item = (DestinationName, &ConsumerInfo)> {
        (self.local.advised.iter()).map(|(place, info)| (place.clone(), info))
    }
}
