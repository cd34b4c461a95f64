//! The socket of a client or a trunk, and the poll that watches it. A simulation passes in its own.

pub mod memory;

use std::io::{self, IoSlice, Read, Write};
use std::time::Duration;

use mio::event::Event;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use socket2::{SockRef, TcpKeepalive};

use memory::MemorySocket;

/// A peer is probed when it has been silent for this long.
const PROBE_AFTER: Duration = Duration::from_secs(30);

pub enum Socket {
    Tcp(TcpStream),
    Memory(MemorySocket),
}

#[derive(Clone, Copy)]
pub(crate) enum Watcher<'a> {
    System(&'a Registry),
    /// With the number of a worker, or `None` for the reactor.
    Simulated(Option<usize>),
}

/// What a poll says about a socket. It is edge-triggered: each change is reported once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Readiness {
    pub token: Token,
    pub is_readable: bool,
    pub is_writable: bool,
    pub is_read_closed: bool,
    pub is_write_closed: bool,
    pub is_error: bool,
}

impl From<&Event> for Readiness {
    fn from(event: &Event) -> Readiness {
        Readiness {
            token: event.token(),
            is_readable: event.is_readable(),
            is_writable: event.is_writable(),
            is_read_closed: event.is_read_closed(),
            is_write_closed: event.is_write_closed(),
            is_error: event.is_error(),
        }
    }
}

impl From<TcpStream> for Socket {
    fn from(socket: TcpStream) -> Socket {
        Socket::Tcp(socket)
    }
}

impl Socket {
    pub(crate) fn tcp(&mut self) -> Option<&mut TcpStream> {
        match self {
            Socket::Tcp(socket) => Some(socket),
            Socket::Memory(_) => None,
        }
    }

    pub(crate) fn watch(&mut self, watcher: Watcher<'_>, token: Token) -> io::Result<()> {
        match (self, watcher) {
            (Socket::Tcp(socket), Watcher::System(registry)) => {
                registry.register(socket, token, Interest::READABLE | Interest::WRITABLE)
            }
            (Socket::Memory(socket), Watcher::Simulated(worker)) => socket.watch(worker, token),
            _ => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    pub(crate) fn leave_poll(&mut self, watcher: Watcher<'_>) {
        match (self, watcher) {
            // Fails only if it is not registered.
            (Socket::Tcp(socket), Watcher::System(registry)) => _ = registry.deregister(socket),
            (Socket::Memory(socket), _) => socket.leave_poll(),
            (Socket::Tcp(_), Watcher::Simulated(_)) => {}
        }
    }

    /// Turns on TCP's keepalive, for a socket that is not read.
    pub(crate) fn keep_alive(&self) {
        if let Socket::Tcp(socket) = self {
            let probe = TcpKeepalive::new().with_time(PROBE_AFTER);
            // Fails only for a local or broken socket, whose end needs no probe.
            let _ = SockRef::from(socket).set_tcp_keepalive(&probe);
        }
    }

    pub(crate) fn shut_down_write(&mut self) {
        match self {
            // Fails only if the connection is broken, which needs no handling.
            Socket::Tcp(socket) => _ = socket.shutdown(std::net::Shutdown::Write),
            Socket::Memory(socket) => socket.shut_down_write(),
        }
    }
}

impl Read for Socket {
    #[inline]
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        match self {
            Socket::Tcp(socket) => socket.read(room),
            Socket::Memory(socket) => socket.read(room),
        }
    }
}

impl Write for Socket {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Socket::Tcp(socket) => socket.write(bytes),
            Socket::Memory(socket) => socket.write(&[IoSlice::new(bytes)]),
        }
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Socket::Tcp(socket) => socket.write_vectored(parts),
            Socket::Memory(socket) => socket.write(parts),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
