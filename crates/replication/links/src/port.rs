//! One listening socket.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use socket2::{Domain, Socket, Type};

pub(crate) struct LinkPort {
    listener: TcpListener,
    pub is_ready: bool,
    /// Accepting has failed, as it does without free file descriptors. No event tells when to retry.
    is_stalled: bool,
}

impl LinkPort {
    /// `all` has the addresses of the other ports, too.
    pub fn open(
        at: SocketAddr,
        all: &[SocketAddr],
        registry: &Registry,
        token: Token,
    ) -> io::Result<LinkPort> {
        let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        // Alone, `::` also accepts IPv4 connections. Beside `0.0.0.0`, it must not.
        if at.is_ipv6() && all.iter().any(SocketAddr::is_ipv4) {
            socket.set_only_v6(true)?;
        }
        socket.set_nonblocking(true)?;
        socket.bind(&at.into())?;
        socket.listen(1024)?;
        let mut listener = TcpListener::from_std(socket.into());
        registry.register(&mut listener, token, Interest::READABLE)?;
        Ok(LinkPort {
            listener,
            is_ready: false,
            is_stalled: false,
        })
    }

    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    pub fn accept(&mut self) -> Option<(TcpStream, SocketAddr)> {
        if !self.is_ready {
            return None;
        }
        let accepted = self.listener.accept();
        match accepted.as_ref().map_err(io::Error::kind) {
            Ok(_) | Err(ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
            Err(kind) => {
                self.is_ready = false;
                self.is_stalled = kind != ErrorKind::WouldBlock;
            }
        }
        accepted.ok()
    }

    pub fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    pub fn retry(&mut self) {
        self.is_ready |= self.is_stalled;
    }
}
