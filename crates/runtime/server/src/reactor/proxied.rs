//! Connections through a proxy. The front end gets a connection only when its PROXY header is
//! complete.

use std::net::SocketAddr;

use broker::id::SessionId;
use gateway::frontend::{CloseMode, Connections, Peer};

use super::Reactor;
use crate::net::connection::ConnectionStage;
use crate::net::proxy::{self, ProxyAnnouncement};

impl Reactor {
    /// Handles a new connection of a listener that expects PROXY headers.
    pub(super) fn await_proxy_header(&mut self, session: SessionId, peer: Peer) {
        if let Some(connection) = self.event_loop.connections.of(session) {
            connection.stage = ConnectionStage::ProxyHeader(connection.stage.awaited_tls());
        }
        let address = peer.remote.ip();
        let mut proxies = self.lead.config.listeners.proxies.iter();
        if proxies.any(|network| network.contains(address)) {
            self.handshakes.limit(session);
        } else {
            let reason = "connection refused: its address is not in listeners.proxies";
            self.reject(session, peer.remote, reason);
        }
    }

    /// Parses the header at the start of a connection. Returns its length when it is complete.
    pub(super) fn read_proxy_header(&mut self, session: SessionId, bytes: &[u8]) -> Option<usize> {
        let direct = self.event_loop.connections.of(session)?.peer;
        match proxy::read(bytes, direct) {
            ProxyAnnouncement::Incomplete => None,
            ProxyAnnouncement::Missing => {
                let reason = "connection refused: it does not begin with a PROXY header";
                self.reject(session, direct.remote, reason);
                None
            }
            ProxyAnnouncement::Client(peer, length) => {
                let connection = self.event_loop.connections.of(session)?;
                connection.stage = ConnectionStage::before_tls(connection.stage.awaited_tls());
                self.event_loop.connections.set_peer(session, peer);
                self.open(session);
                Some(length)
            }
        }
    }

    /// Closes a connection that no front end knows.
    pub(super) fn reject(&mut self, session: SessionId, remote: SocketAddr, reason: &str) {
        if let Some(suppressed) = self.rejected_log.next_line(self.event_loop.now) {
            tracing::warn!(%remote, suppressed, "{reason}");
        }
        self.event_loop.connections.close(session, CloseMode::Now);
    }
}
