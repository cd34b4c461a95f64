//! The leader's end of relays. A relayed client is an ordinary one whose bytes come through a trunk, or through a
//! link of its own.

use broker::id::SessionId;
use gateway::frontend::Peer;
use links::{LinkErrorKind, LinkIdentity, RelayOffer};

use super::Reactor;
use super::held_clients::LEADER_IS_FULL;
use crate::net::admission::{Entrance, Vacancy};
use crate::net::closing::Closing;
use crate::net::connection::{Connection, ConnectionStage};
use crate::net::connection_table::ConnectionSlot;
use crate::net::socket::Watcher;
use crate::net::tls::stream::TlsStream;
use crate::net::trunk::end::TrunkEnd;
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use crate::net::trunk::receiving::IS_SILENT;
use crate::nodes::relay::RelayOrigin;
use crate::nodes::relay::header::RelayHeader;

const DOES_NOT_LEAD: &str = "this node does not lead";

impl Reactor {
    /// Whether this node leads or is about to, and does not hand over.
    pub(super) fn takes_relays(&self) -> bool {
        let replica = self.event_loop.engine.replica();
        let is_elected =
            replica.is_some_and(|it| it.lease_end().is_some() && !it.is_handing_over());
        is_elected && !self.routing.is_stopping
    }

    /// The links limit the offers of a turn.
    pub(super) fn answer_relay(&mut self, offer: RelayOffer) {
        if !self.takes_relays() {
            return offer.refuse(LinkErrorKind::Busy, DOES_NOT_LEAD);
        }
        match RelayHeader::decode(&offer.header) {
            Ok(header @ RelayHeader::Client { peer, .. }) => self.add_linked(offer, peer, header),
            Ok(RelayHeader::Trunk) => self.add_trunk(offer),
            Ok(RelayHeader::CloseClients { reason }) => {
                let member = offer.from.number;
                self.disconnect_clients(Some(member), &reason);
                drop(offer.accept());
            }
            Err(damage) => {
                if let Some(suppressed) = self.rejected_log.next_line(self.event_loop.now) {
                    tracing::warn!(suppressed, "link with {}: {damage}", offer.from.name);
                }
                offer.refuse(LinkErrorKind::Damaged, &damage.to_string());
            }
        }
    }

    fn add_trunk(&mut self, offer: RelayOffer) {
        let (trunks, from) = (&mut self.event_loop.connections.trunks, offer.from.clone());
        if trunks.is_full() {
            return offer.refuse(LinkErrorKind::Busy, "this node has too many trunks");
        }
        if let Ok(link) = offer.accept()
            && let Err(error) = trunks.add(from, link.into(), Watcher::System(self.poll.registry()))
        {
            tracing::error!("a trunk is closed: the system cannot watch it: {error}");
        }
    }

    /// Answers a member that offers a client through its trunk. At the limit of connections, the client is accepted and
    /// closed, as one with a socket is.
    pub(super) fn answer_offer(
        &mut self,
        from: &LinkIdentity,
        trunk: &TrunkEnd,
        id: CarriedId,
        header: &[u8],
    ) {
        let refuse = |why: &str| trunk.send(id, TrunkFrame::Refused(why.as_bytes().into()));
        let mut peers = (self.event_loop.engine.replica().into_iter()).flat_map(|it| it.peers());
        if !peers.any(|it| it.number.0 == from.number && it.id == from.id) {
            return refuse("this node does not know the other as a member of its cluster");
        }
        if !self.takes_relays() {
            return refuse(DOES_NOT_LEAD);
        }
        let (peer, header) = match RelayHeader::decode(header) {
            Ok(header @ RelayHeader::Client { peer, .. }) if trunk.slot_of(id).is_none() => {
                (peer, header)
            }
            Ok(_) => return refuse("an offer names no new client"),
            Err(damage) => return refuse(&damage.to_string()),
        };
        if !self.makes_place_for(peer) {
            return refuse(LEADER_IS_FULL);
        }
        trunk.send(id, TrunkFrame::Accepted);
        if !self.admits(peer.remote) {
            return trunk.send(id, TrunkFrame::Close);
        }
        let session = (self.event_loop.connections).insert_carried(peer, trunk.clone(), id);
        self.hold_relayed(session, from, header);
    }

    /// Like [`Reactor::answer_offer`], for a client with a link of its own.
    fn add_linked(&mut self, offer: RelayOffer, peer: Peer, header: RelayHeader) {
        if !self.makes_place_for(peer) {
            return offer.refuse(LinkErrorKind::Busy, LEADER_IS_FULL);
        }
        let (from, entrance) = (offer.from.clone(), Entrance::Relay(peer.protocol));
        if let Ok(link) = offer.accept()
            && self.admits(peer.remote)
            && let Some(session) = self.add_connection(peer, entrance, None, link.socket)
            && let Some(connection) = self.event_loop.connections.of(session)
        {
            connection.tls = Some(Box::new(TlsStream::of_link(link.session)));
            self.hold_relayed(session, &from, header);
        }
    }

    /// Without a place for its login, the client waits at its member.
    fn makes_place_for(&mut self, peer: Peer) -> bool {
        match self.vacancy(Entrance::Relay(peer.protocol)) {
            Vacancy::Free => {}
            Vacancy::Displacing(slot) => self.displace(slot),
            Vacancy::Full(_) => return false,
        }
        true
    }

    /// It is opened when this lead serves.
    fn hold_relayed(&mut self, session: SessionId, from: &LinkIdentity, header: RelayHeader) {
        let connections = &mut self.event_loop.connections;
        if let Some((cluster, connection)) = self.cluster.as_mut().zip(connections.of(session))
            && let RelayHeader::Client {
                transport,
                tls,
                advertised,
                ..
            } = header
        {
            connection.relayed = Some(Box::new(RelayOrigin {
                member: cluster.relays.member(from),
                tls,
                advertised,
            }));
            connection.hold();
            let session = connections.set_transport(session, transport);
            self.routing.relayed.push(session);
            connections.pause_login(session);
        }
    }

    /// Dismisses the clients that came through a member, or with `None` those that dialled this node.
    pub(super) fn disconnect_clients(&mut self, member: Option<u64>, reason: &str) {
        for slot in self.clients_of(member) {
            match self.event_loop.connections.at(slot) {
                Some(&mut Connection {
                    session,
                    stage: ConnectionStage::Open { .. },
                    ..
                }) => self.event_loop.dismiss(session, reason),
                _ => self.remove_connection(slot),
            }
        }
        self.event_loop.must_advance = true;
    }

    /// Their node can only cut their sockets, so the reason is written before that node is told of its removal.
    pub(super) fn dismiss_clients_of_removed_members(&mut self) {
        while let Some(cluster) = &mut self.cluster
            && let Some(member) = cluster.take_removed_relay(&self.event_loop.engine)
        {
            self.disconnect_clients(Some(member), "this node is removed from the cluster");
            self.flush();
        }
    }

    /// Their messages and exclusive queues must not wait for a heartbeat, which a client may have turned off.
    pub(super) fn drop_clients_of_silent_members(&mut self) {
        while let Some(member) = self.cluster.as_mut().and_then(|it| it.take_silent_relay()) {
            for slot in self.clients_of(Some(member)) {
                if let Some(session) = self.event_loop.connections.blame_silence(slot) {
                    self.event_loop.dismiss(session, IS_SILENT);
                }
                self.remove_connection(slot);
            }
            self.event_loop.connections.end_trunks_of(member);
        }
    }

    pub(super) fn clients_of(&mut self, member: Option<u64>) -> Vec<ConnectionSlot> {
        let connections = &mut self.event_loop.connections;
        let is_of_member = |connection: &mut Connection| {
            let through = connection.relayed.as_ref().map(|it| it.member.number);
            through == member && connection.local_user.is_none() && !connection.is_internal()
        };
        let slots = connections.slots();
        slots
            .filter(|slot| connections.at(*slot).is_some_and(is_of_member))
            .collect()
    }
}
