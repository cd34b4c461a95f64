//! Gives the socket of a gRPC client to the [translation](crate::net::grpc_clients).

use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use mio::net::TcpStream;
use mio::{Interest, Token};

use broker::id::SessionId;
use config::{ListenerName, TlsMode, TransportOpening};
use gateway::frontend::Peer;

use super::Reactor;
use crate::net::admission::Entrance;
use crate::net::closing::Closing;
use crate::net::grpc_clients::{GRPC_UPGRADE, GrpcClient, GrpcMemory};
use crate::net::socket::Watcher;

/// The first bytes of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

impl Reactor {
    pub(super) fn open_grpc(&mut self, session: SessionId, peer: Peer, bytes: Vec<u8>) {
        if bytes.starts_with(PREFACE) {
            match self.divert(session, peer, bytes) {
                Ok(()) => self.finish_opening(session),
                Err(error) => {
                    let reason = format!("connection closed: gRPC cannot be served: {error}");
                    self.reject(session, peer.remote, &reason);
                }
            }
        } else if PREFACE.starts_with(&bytes) {
            self.keep_for_later(session, bytes);
        } else {
            let reason = "it does not speak HTTP/2, and this port is for RocketMQ's gRPC clients";
            self.refuse_opening(session, peer, reason, b"");
        }
    }

    /// Accepts a connection again, as if at the gRPC port. It gets a new session, because a front end may know the
    /// old one. `None`: its protocol has no such port, or the system refuses.
    pub(super) fn upgrade_to_grpc(&mut self, session: SessionId, tls: TlsMode) -> Option<()> {
        let slot = self.event_loop.connections.find(session)?;
        let old = self.event_loop.connections.at(slot)?;
        let (peer, mut transport) = (old.peer, old.transport);
        let mut specs = ListenerName::ALL.into_iter().map(ListenerName::spec);
        let port = specs.find(|spec| spec.opening == TransportOpening::Grpc)?;
        if port.protocol != Some(peer.protocol.name())
            || transport.opening != TransportOpening::Nothing
        {
            return None;
        }
        let socket = old.socket_mut().tcp()?.as_fd().try_clone_to_owned().ok()?;
        let mut socket = TcpStream::from_std(socket.into());
        socket.write_all(&[GRPC_UPGRADE]).ok()?;
        let entrance = old.listener.map_or(Entrance::Inside, Entrance::Listener);
        let new = self.add_connection(peer, entrance, Some(tls), socket)?;
        // Without the shutdown of an ordinary close, which would end both.
        let mut old = self.event_loop.connections.remove(slot)?;
        old.leave_poll(Watcher::System(self.poll.registry()));
        self.notify_closed(&old);
        if let Some(connection) = self.event_loop.connections.of(new) {
            // The TLS settings stay those of the broker's port.
            connection.listener = old.listener;
            transport.opening = TransportOpening::Grpc;
            (connection.transport, connection.listener_place) =
                (transport, old.listener_place.take());
        }
        self.open(new);
        Some(())
    }

    fn divert(&mut self, session: SessionId, peer: Peer, unread: Vec<u8>) -> io::Result<()> {
        let (ours, frontend) = UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        frontend.set_nonblocking(true)?;
        let mut ours = TcpStream::from_std(OwnedFd::from(ours).into());
        let connections = &mut self.event_loop.connections;
        let slot = connections.find(session).ok_or(io::ErrorKind::NotFound)?;
        let registry = self.poll.registry();
        let both = Interest::READABLE | Interest::WRITABLE;
        registry.register(&mut ours, Token(slot.0 as usize), both)?;
        let output_bytes = Arc::default();
        let replaced = connections.replace_for_grpc(slot, ours, Arc::clone(&output_bytes));
        let (mut socket, tls) = replaced.ok_or(io::ErrorKind::NotFound)?;
        registry.deregister(&mut socket)?;
        let account = self.topology().memory().clone();
        let limits_met = self.topology().limits_met().clone();
        (self.lead.grpc)(GrpcClient {
            peer,
            socket: socket.into(),
            tls,
            unread,
            frontend,
            memory: GrpcMemory {
                account,
                session,
                limits_met,
                output_bytes,
            },
        })
    }
}
