//! The leader's end of relays. A relayed client is an ordinary one whose socket is a link.

use gateway::frontend::{AdvertisedAddress, Connections, Peer};
use links::{LinkErrorKind, RelayOffer};

use super::Reactor;
use super::held_clients::LEADER_IS_FULL;
use crate::net::admission::{Entrance, Vacancy};
use crate::net::connection::{Connection, ConnectionStage};
use crate::net::connection_table::ConnectionSlot;
use crate::net::tls::stream::TlsStream;
use crate::net::transport::ClientTransport;
use crate::nodes::relay::RelayOrigin;
use crate::nodes::relay::header::{ClientTls, RelayHeader};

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
            return offer.refuse(LinkErrorKind::Busy, "this node does not lead");
        }
        match RelayHeader::decode(&offer.header) {
            Ok(RelayHeader::Client {
                peer,
                transport,
                tls,
                advertised,
            }) => self.add_relayed(offer, peer, transport, tls, advertised),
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

    /// Without a place for its login, the client waits at its member. At the limit of connections, the link is
    /// accepted and closed, as a client's own socket is.
    fn add_relayed(
        &mut self,
        offer: RelayOffer,
        peer: Peer,
        transport: ClientTransport,
        tls: Option<ClientTls>,
        advertised: Option<AdvertisedAddress>,
    ) {
        let entrance = Entrance::Relay(peer.protocol);
        match self.vacancy(entrance) {
            Vacancy::Free => {}
            Vacancy::Displacing(slot) => self.displace(slot),
            Vacancy::Full(_) => return offer.refuse(LinkErrorKind::Busy, LEADER_IS_FULL),
        }
        let Some(cluster) = &mut self.cluster else {
            return;
        };
        let member = cluster.relays.member(&offer.from);
        if let Ok(link) = offer.accept()
            && self.admits(peer.remote)
            && let Some(session) = self.add_connection(peer, entrance, None, link.socket)
            && let Some(connection) = self.event_loop.connections.of(session)
        {
            connection.tls = Some(Box::new(TlsStream::of_link(link.session)));
            connection.relayed = Some(Box::new(RelayOrigin {
                member,
                tls,
                advertised,
            }));
            connection.hold();
            let session = (self.event_loop.connections).set_transport(session, transport);
            self.routing.relayed.push(session);
            self.event_loop.connections.pause_login(session);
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

    /// A member ends a link with `close_notify` only if the client has left. Otherwise the member has failed, which
    /// must delete no durable auto-delete queue and count no failed delivery.
    pub(super) fn dismiss_if_relay_failed(&mut self, closed: &Connection) {
        let is_cut = closed.tls.as_ref().is_some_and(|link| link.is_cut);
        if is_cut && closed.relayed.is_some() && closed.stage.is_open() {
            (self.event_loop).dismiss(closed.session, "the node that relays it has failed");
        }
    }

    /// Their messages and exclusive queues must not wait for a heartbeat, which a client may have turned off.
    pub(super) fn drop_clients_of_silent_members(&mut self) {
        while let Some(member) = self.cluster.as_mut().and_then(|it| it.take_silent_relay()) {
            for slot in self.clients_of(Some(member)) {
                let connections = &mut self.event_loop.connections;
                let found = connections.at(slot);
                if let Some((session, is_open)) = found.map(|it| (it.session, it.stage.is_open())) {
                    let reason = "the node that relays it is silent";
                    connections.set_end_reason(session, reason);
                    if is_open {
                        self.event_loop.dismiss(session, reason);
                    }
                }
                self.remove_connection(slot);
            }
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
