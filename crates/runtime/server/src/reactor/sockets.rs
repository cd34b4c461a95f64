//! Reads and closes the reactor's sockets.

use broker::id::SessionId;
use broker::limits_met::Limit;
use gateway::first_bytes;
use gateway::frontend::{CloseMode, Connections, Peer};

use super::{
    DISCOVERY, INLINE_WORKER, LISTENERS, PORT_REQUEST, Reactor, SIGNAL, TRUNKS, TurnWork, WAKER,
};
use crate::net::closing::{CLOSES_MAX, Closing};
use crate::net::connection::{ConnectionStage, SocketRead};
use crate::net::connection_table::ConnectionSlot;
use crate::net::owner::TableOwner;
use crate::net::trunk::receiving::TrunkInput;

/// Limit of bytes that all unauthenticated peers together have sent in large frames. This allows
/// four of the largest frames of RocketMQ, whose producers send a signed message first.
const LARGE_FRAMES_BYTES_MAX: usize = 64 << 20;

impl Reactor {
    pub(super) fn note_readiness(&mut self) {
        for event in &self.events {
            let token = event.token();
            if token == WAKER || token == SIGNAL {
                continue;
            }
            if token == PORT_REQUEST {
                self.has_port_request = true;
                continue;
            }
            if token == DISCOVERY {
                self.discovery.is_ready = true;
                continue;
            }
            if token == INLINE_WORKER {
                self.event_loop.connections.workers.note_inline_readiness();
                continue;
            }
            if TRUNKS.contains(&token.0) {
                self.event_loop
                    .connections
                    .trunks
                    .note_readiness(event.into());
                continue;
            }
            if self.cluster.as_mut().is_some_and(|node| node.ready(event)) {
                continue;
            }
            if let Some(number) = token.0.checked_sub(LISTENERS) {
                if let Some(listening) = self.listeners.get_mut(number) {
                    listening.ready = true;
                }
                continue;
            }
            let slot = ConnectionSlot(token.0 as u32);
            if !(self.event_loop.connections).note_readiness(slot, event.into()) {
                self.dials.note_readiness(slot);
            }
        }
        self.receive_batches();
    }

    pub(super) fn read_ready(&mut self) -> TurnWork {
        let mut work = TurnWork::default();
        if self.disk_is_behind() {
            // Input that is in memory already goes on. The sockets wait among the ready ones.
            while let Some(slot) = self.next_to_read() {
                self.event_loop.connections.queue_read(slot);
            }
            return work;
        }
        let mut handshakes = Vec::new();
        for slot in self.event_loop.connections.take_ready() {
            if self.defers_hang_up(slot) || self.defers_handshake(slot, &mut handshakes) {
                self.event_loop.connections.read_later(slot);
                continue;
            }
            work.count_read(self.read(slot));
        }
        while let Some(slot) = self.next_to_read() {
            work.count_read(self.read(slot));
        }
        // The workers read on while these bytes are processed.
        self.event_loop.connections.post_large_batches();
        work
    }

    /// The next socket that has waited for its turn.
    fn next_to_read(&mut self) -> Option<ConnectionSlot> {
        while !self.only_greets() {
            let session = self.event_loop.next_to_read()?;
            if let Some(slot) = self.event_loop.connections.find(session) {
                return Some(slot);
            }
        }
        None
    }

    /// Whether the peer has closed its side, and this turn has closed enough sockets.
    fn defers_hang_up(&mut self, slot: ConnectionSlot) -> bool {
        self.hang_ups >= CLOSES_MAX
            && self
                .event_loop
                .connections
                .at(slot)
                .is_some_and(|it| it.peer_closed)
    }

    /// Reads again from publishers that have waited for consumers.
    pub(super) fn release_held(&mut self) {
        for session in self.event_loop.take_released() {
            if let Some(slot) = self.event_loop.connections.find(session) {
                self.event_loop.connections.queue_read(slot);
            }
        }
    }

    /// Reads once from a connection and passes the bytes to its front end. Returns the number of
    /// new bytes.
    pub(super) fn read(&mut self, slot: ConnectionSlot) -> usize {
        let Some(connection) = self.event_loop.connections.at(slot) else {
            return 0;
        };
        connection.queued = false;
        if !connection.may_read(&self.lead.config.limits) {
            return 0;
        }
        let (session, is_opened) = (connection.session, connection.stage.is_open());
        let bytes_max = match is_opened {
            true if self.event_loop.connections.predecessors.holds(session) => None,
            true => self.event_loop.read_bytes_max(session),
            false => Some(usize::MAX),
        };
        let Some(bytes_max) = bytes_max else {
            return 0;
        };
        let Some(connection) = self.event_loop.connections.at(slot) else {
            return 0;
        };
        let in_front = connection.unread_is_short();
        let before = if in_front { connection.unread_len() } else { 0 };
        let (is_encrypted, is_framed) = (connection.tls.is_some(), connection.websocket.is_some());
        let bytes = match connection.read(&mut self.scratch, bytes_max) {
            SocketRead::WouldBlock => return 0,
            SocketRead::Closed => {
                self.peer_closed(slot);
                return 0;
            }
            SocketRead::TlsFailed(error) => {
                self.tls_failed(session, &error);
                return 0;
            }
            SocketRead::Bytes(bytes) => bytes,
        };
        let has_pong = connection
            .websocket
            .as_ref()
            .is_some_and(|it| it.has_pong());
        if connection.readable && is_opened {
            self.event_loop.left_input(session);
        }
        if is_encrypted || is_framed {
            self.tls_progressed(session);
            if has_pong {
                self.event_loop.connections.mark_dirty(slot);
            }
            if bytes == before {
                if is_framed && is_opened {
                    (self.event_loop).with_frontend(session, |it, cx| it.showed_life(session, cx));
                }
                self.event_loop.connections.queue_read(slot);
                return 0;
            }
        }
        if in_front {
            let scratch = std::mem::take(&mut self.scratch);
            self.offer_and_keep(session, &scratch[..bytes]);
            self.scratch = scratch;
        } else {
            self.event_loop.offer_unread(session);
        }
        if let Some(connection) = self.event_loop.connections.of(session) {
            let exceeds_limit = connection.exceeds_unauthenticated_limit();
            self.event_loop.connections.queue_read(slot);
            if exceeds_limit {
                self.limit_large_frames();
            }
        }
        if !is_opened {
            self.read_opening(session);
        }
        bytes - before
    }

    /// Closes unauthenticated connections whose large frames exceed the common limit;
    /// see `Logins::expect_frame`.
    fn limit_large_frames(&mut self) {
        let now = self.event_loop.now;
        while let Some(slot) = self
            .event_loop
            .connections
            .take_oldest_large_frame(LARGE_FRAMES_BYTES_MAX)
        {
            let remote = (self.event_loop.connections.at(slot)).map(|it| it.peer.remote);
            if let Some(remote) = remote {
                self.note_limit(Limit::fixed("bytes of large frames before login"), remote);
            }
            if let Some(remote) = remote
                && let Some(suppressed) = self.rejected_log.next_line(now)
            {
                let reason =
                    "connection closed: too many large requests of unauthenticated clients";
                tracing::warn!(%remote, suppressed, "{reason}");
            }
            self.remove_connection(slot);
        }
    }

    /// Offers the unread bytes with new ones behind them, and keeps those that are not consumed.
    fn offer_and_keep(&mut self, session: SessionId, bytes: &[u8]) {
        let consumed = self.offer(session, bytes);
        if let Some(connection) = self.event_loop.connections.of(session) {
            connection.copy_unread(&bytes[consumed..]);
            connection.note_backpressure(&self.lead.config.limits);
        }
    }

    /// Passes bytes to the parser of the PROXY header, to TLS or to the front end. Returns how many
    /// were consumed.
    fn offer(&mut self, session: SessionId, bytes: &[u8]) -> usize {
        let Some(connection) = self.event_loop.connections.of(session) else {
            return 0;
        };
        let was_open = connection.pending_close.is_none();
        let stage = connection.stage;
        let (awaits_tls, is_known) = (stage.awaited_tls().is_some(), stage.is_open());
        let header = match stage {
            ConnectionStage::ProxyHeader(_) => self.read_proxy_header(session, bytes),
            _ => Some(0),
        };
        let Some(header) = header else { return 0 };
        let rest = &bytes[header..];
        if awaits_tls && rest.is_empty() {
            return header;
        }
        if awaits_tls && self.begins_tls(session, rest) {
            return bytes.len();
        }
        if !is_known && !self.opens_now(session) {
            return header;
        }
        let consumed = self.event_loop.received(session, rest);
        if was_open
            && let Some(connection) = self.event_loop.connections.of(session)
            && connection.pending_close.is_some()
            && connection.dialled.is_none()
        {
            let peer = connection.peer;
            self.explain_refusal(&peer, rest);
        }
        header + consumed
    }

    /// Opens a connection whose first bytes have arrived. `false`: it is held.
    fn opens_now(&mut self, session: SessionId) -> bool {
        let connection = self.event_loop.connections.of(session);
        if connection.is_some_and(|it| it.stage != ConnectionStage::Held) {
            self.open(session);
        }
        let connection = self.event_loop.connections.of(session);
        connection.is_some_and(|connection| connection.stage.is_open())
    }

    /// Logs the reason if the front end has closed a connection because of a client at the wrong
    /// port.
    fn explain_refusal(&self, peer: &Peer, bytes: &[u8]) {
        if let Some(reason) = first_bytes::explain(bytes, peer)
            && let Some(suppressed) = self.foreign.next_line(self.event_loop.now, peer)
        {
            let (address, protocol) = (peer.remote, peer.protocol.name());
            tracing::warn!(%address, reason, suppressed, "{protocol} client refused");
        }
    }

    fn peer_closed(&mut self, slot: ConnectionSlot) {
        let Some(connection) = self.event_loop.connections.at(slot) else {
            return;
        };
        match &mut connection.pending_close {
            Some(ending) => ending.peer_closed = true,
            None if self.hang_ups >= CLOSES_MAX => {
                let session = connection.session;
                self.event_loop.connections.close(session, CloseMode::Now);
            }
            None => {
                self.hang_ups += 1;
                self.remove_connection(slot);
            }
        }
    }
}
