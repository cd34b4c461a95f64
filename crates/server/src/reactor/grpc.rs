//! Gives the socket of a gRPC client to the [translation](crate::grpc_clients).

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use mio::net::TcpStream;
use mio::{Interest, Token};

use broker::id::SessionId;
use gateway::frontend::Peer;

use super::Reactor;
use crate::grpc_clients::GrpcClient;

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
        let replaced = connections.replace_for_grpc(slot, ours);
        let (mut socket, tls) = replaced.ok_or(io::ErrorKind::NotFound)?;
        registry.deregister(&mut socket)?;
        (self.lead.grpc)(GrpcClient {
            peer,
            socket: socket.into(),
            tls,
            unread,
            frontend,
        })
    }
}
