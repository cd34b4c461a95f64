//! The last step before a front end gets a connection: the upgrade to WebSocket, the detection of the
//! protocol, or the start of gRPC. Only the leader takes it; a relay passes these bytes like all others.

use std::net::Ipv4Addr;

use broker::id::SessionId;
use broker::limits_met::Limit;
use config::TransportOpening;
use gateway::first_bytes::{self, DetectedProtocol};
use gateway::frontend::{
    CloseMode, Connections, Logins, Peer, Protocol, StompDialect, UNAUTHENTICATED_BYTES_MAX,
};

use super::Reactor;
use crate::net::connection::ConnectionStage;
use crate::net::websocket::WebSocketStream;
use crate::net::websocket::handshake::{self, REQUEST_BYTES_MAX, UpgradeOutcome};

impl Reactor {
    /// Continues with the unread bytes of a connection that awaits its opening. Its session may change.
    pub(super) fn read_opening(&mut self, session: SessionId) {
        let opens = self.opens_clients();
        let connections = &mut self.event_loop.connections;
        let Some(connection) = connections.of(session) else {
            return;
        };
        let is_opening = matches!(connection.stage, ConnectionStage::Opening { .. });
        if !is_opening || connection.pending_close.is_some() {
            return;
        }
        if !opens {
            return connections.close(session, CloseMode::Now);
        }
        let (peer, transport) = (connection.peer, connection.transport);
        let bytes = connection.take_unread().into_vec();
        match transport.opening {
            TransportOpening::WebSocket => self.upgrade(session, peer, transport.dialect, bytes),
            TransportOpening::Detection => self.detect(session, peer, bytes),
            TransportOpening::Grpc => self.open_grpc(session, peer, bytes),
            TransportOpening::Nothing => unreachable!("such a connection awaits no opening"),
        }
    }

    fn detect(&mut self, session: SessionId, peer: Peer, bytes: Vec<u8>) {
        match first_bytes::detect(&bytes) {
            DetectedProtocol::Incomplete => self.keep_for_later(session, bytes),
            DetectedProtocol::Served(protocol) if self.lacks_plugin(protocol) => {
                self.refuse_opening(session, peer, "the plugin of its protocol is disabled", b"");
            }
            DetectedProtocol::Served(protocol) => {
                self.keep_for_later(session, bytes);
                self.open_as(session, protocol);
            }
            DetectedProtocol::Refused { reason, answer } => {
                self.refuse_opening(session, peer, reason, answer);
            }
        }
    }

    fn lacks_plugin(&self, protocol: Protocol) -> bool {
        let mut own = config::plugins::PROTOCOL_LISTENERS.into_iter();
        own.any(|it| it.spec().protocol == Some(protocol.name()) && self.has_disabled(it))
    }

    /// Moves the connections that a front end has [passed on](Logins::pass_on). The first front end has them
    /// from the start, so that its clients wait for nothing and its time limits apply to silent ones.
    pub(super) fn pass_on_connections(&mut self) {
        for (session, protocol) in self.event_loop.connections.take_passed_on() {
            let connection = self.event_loop.connections.of(session);
            if connection.is_none_or(|it| it.pending_close.is_some()) {
                continue;
            }
            // It must not be held and relayed under its new protocol, which an older leader does not know.
            if !self.opens_clients() {
                self.event_loop.connections.close(session, CloseMode::Now);
                continue;
            }
            self.event_loop.closed(session);
            self.open_as(session, protocol);
        }
    }

    fn open_as(&mut self, session: SessionId, protocol: Protocol) {
        let session = self.event_loop.connections.set_protocol(session, protocol);
        self.finish_opening(session);
    }

    fn upgrade(
        &mut self,
        session: SessionId,
        peer: Peer,
        dialect: StompDialect,
        mut bytes: Vec<u8>,
    ) {
        // A member of a later version may relay such a client.
        let bindings = (self.lead.find_websocket)(peer.protocol, dialect);
        if bindings.is_empty() {
            let reason = "its protocol is not served over WebSocket";
            return self.refuse_opening(session, peer, reason, b"");
        }
        let listeners = &self.lead.config.listeners;
        let mut outcome = handshake::upgrade(&bytes, bindings, &listeners.web_origins);
        if let UpgradeOutcome::Accepted { binding, .. } = outcome {
            let allowed = self
                .lead
                .config
                .allowed_origins(bindings[binding].protocol.name());
            outcome = handshake::refuse_unlisted_page(&bytes, allowed).unwrap_or(outcome);
        }
        match outcome {
            UpgradeOutcome::Incomplete => {
                if bytes.len() >= UNAUTHENTICATED_BYTES_MAX {
                    let connections = &mut self.event_loop.connections;
                    connections.expect_frame(session, REQUEST_BYTES_MAX);
                }
                self.keep_for_later(session, bytes);
            }
            UpgradeOutcome::Accepted {
                request_bytes,
                answer,
                binding,
                is_foreign_page,
            } => {
                let (binding, connections) = (&bindings[binding], &mut self.event_loop.connections);
                let protocol = binding.protocol;
                let session = connections.set_protocol(session, protocol);
                let peer = Peer { protocol, ..peer };
                connections.out(session).extend(answer.bytes());
                // A browser connects wherever a page tells it to. As behind a proxy that names no client, no
                // trusted network matches the unspecified address.
                if is_foreign_page && self.event_loop.access.trusts_address(peer.remote.ip()) {
                    let remote = (Ipv4Addr::UNSPECIFIED, peer.remote.port()).into();
                    connections.set_peer(session, Peer { remote, ..peer });
                }
                if is_foreign_page {
                    self.event_loop.access.foreign_pages.insert(session);
                }
                let mut stream = WebSocketStream::new(binding, is_foreign_page, answer.len());
                stream.sends_binary =
                    dialect == StompDialect::Rabbitmq && self.lead.config.stomp.binary_websocket;
                let mut early = bytes.split_off(request_bytes);
                stream.credentials =
                    handshake::basic_credentials(&bytes).filter(|_| !is_foreign_page);
                let length = stream.decode(&mut early);
                early.truncate(length);
                if let Some(connection) = connections.of(session) {
                    connection.readable |= stream.is_ended();
                    connection.websocket = Some(Box::new(stream));
                }
                self.keep_for_later(session, early);
                self.finish_opening(session);
            }
            UpgradeOutcome::Refused { reason, answer } => {
                if reason == handshake::TOO_LARGE {
                    self.note_limit(Limit::fixed("size of a WebSocket handshake"), peer.remote);
                }
                self.refuse_opening(session, peer, &reason, answer.as_bytes());
            }
        }
    }

    pub(super) fn keep_for_later(&mut self, session: SessionId, bytes: Vec<u8>) {
        if let Some(connection) = self.event_loop.connections.of(session) {
            connection.keep_unread(bytes.into(), 0);
        }
    }

    pub(super) fn finish_opening(&mut self, session: SessionId) {
        if let Some(connection) = self.event_loop.connections.of(session) {
            connection.stage = ConnectionStage::Accepted;
            connection.transport.opening = TransportOpening::Nothing;
        }
        self.open(session);
        self.event_loop.offer_unread(session);
    }

    pub(super) fn refuse_opening(
        &mut self,
        session: SessionId,
        peer: Peer,
        reason: &str,
        answer: &[u8],
    ) {
        if let Some(suppressed) = self.foreign.next_line(self.event_loop.now, &peer) {
            let (address, port) = (peer.remote, peer.local.port());
            tracing::warn!(%address, port, reason, suppressed, "client refused");
        }
        let connections = &mut self.event_loop.connections;
        connections.out(session).extend_from_slice(answer);
        connections.close(session, CloseMode::AfterFlush);
    }
}
