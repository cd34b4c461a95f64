//! A TCP connection that this server dials and keeps, for any protocol. It never blocks, and runs on the caller's
//! poll. Names are resolved and attempts are paced as for the links of a cluster.
//!
//! Caveats: no TLS. The caller limits its output, and notices a peer that is silent. Front ends use
//! [`dialling`](crate::dialling) instead.

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use links::LaneDialler;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use store::StoreWaker;

/// The longest pause between two attempts.
const RETRY: Duration = Duration::from_secs(1);
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A socket that reports readiness when [`connected_ends`] has an answer.
pub(crate) fn begin_connecting(
    address: SocketAddr,
    registry: &Registry,
    token: Token,
) -> io::Result<TcpStream> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    registry.register(&mut socket, token, Interest::READABLE | Interest::WRITABLE)?;
    Ok(socket)
}

/// The local and the remote address. `None` while the socket is connecting.
pub(crate) fn connected_ends(socket: &TcpStream) -> io::Result<Option<(SocketAddr, SocketAddr)>> {
    if let Some(error) = socket.take_error()? {
        return Err(error);
    }
    let Ok(remote) = socket.peer_addr() else {
        return Ok(None);
    };
    match socket.local_addr()? {
        // A socket can meet itself at a closed port of this machine.
        local if local == remote => Err(ErrorKind::ConnectionRefused.into()),
        local => Ok(Some((local, remote))),
    }
}

#[derive(Debug)]
pub(crate) enum OutgoingEvent {
    Connected {
        local: SocketAddr,
        remote: SocketAddr,
    },
    /// This many bytes are in the caller's buffer.
    Received(usize),
    /// An attempt has failed, or the connection has ended. The next attempt follows.
    Down(String),
}

pub(crate) struct OutgoingConnection {
    /// `HOST:PORT`.
    name: String,
    token: Token,
    /// Wakes the caller's poll when the name is resolved.
    waker: StoreWaker,
    dialler: LaneDialler,
    state: OutgoingState,
    /// The bytes to send; append to it. Cleared when the connection ends.
    pub out: Vec<u8>,
    sent: usize,
}

enum OutgoingState {
    Closed,
    /// Until this time.
    Connecting(TcpStream, Duration),
    Open(TcpStream),
}

impl OutgoingConnection {
    pub fn new(name: &str, token: Token, waker: StoreWaker) -> OutgoingConnection {
        OutgoingConnection {
            name: name.to_owned(),
            token,
            waker,
            dialler: LaneDialler::default(),
            state: OutgoingState::Closed,
            out: Vec::new(),
            sent: 0,
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// When [`OutgoingConnection::next_event`] has something to do without readiness.
    pub fn deadline(&self) -> Option<Duration> {
        match &self.state {
            OutgoingState::Closed => self.dialler.due_at(),
            OutgoingState::Connecting(_, until) => Some(*until),
            OutgoingState::Open(_) => None,
        }
    }

    /// The next attempt follows in time.
    pub fn close(&mut self) {
        (self.state, self.out, self.sent) = (OutgoingState::Closed, Vec::new(), 0);
    }

    /// Dials, writes and reads. Readiness is reported once, so call it until it returns `None`.
    pub fn next_event(
        &mut self,
        registry: &Registry,
        now: Duration,
        buffer: &mut [u8],
    ) -> Option<OutgoingEvent> {
        let was_open = matches!(self.state, OutgoingState::Open(_));
        let result = match self.state {
            OutgoingState::Closed => self.dial(registry, now),
            OutgoingState::Connecting(..) => self.finish_connecting(now),
            OutgoingState::Open(_) => self.exchange(buffer),
        };
        let error = match result {
            Ok(event) => return event,
            Err(error) => error,
        };
        self.close();
        match (was_open, self.dialler.has_untried()) {
            (true, _) => Some(OutgoingEvent::Down(format!("connection lost: {error}"))),
            (false, false) => Some(OutgoingEvent::Down(format!("cannot connect: {error}"))),
            (false, true) => None,
        }
    }

    fn dial(&mut self, registry: &Registry, now: Duration) -> io::Result<Option<OutgoingEvent>> {
        let next = self
            .dialler
            .next_address(&self.name, now, RETRY, &self.waker);
        if let Some(address) = next.map_err(io::Error::other)? {
            let socket = begin_connecting(address, registry, self.token)?;
            self.state = OutgoingState::Connecting(socket, now + CONNECT_TIMEOUT);
        }
        Ok(None)
    }

    fn finish_connecting(&mut self, now: Duration) -> io::Result<Option<OutgoingEvent>> {
        let state = std::mem::replace(&mut self.state, OutgoingState::Closed);
        let OutgoingState::Connecting(socket, until) = state else {
            return Ok(None);
        };
        let Some((local, remote)) = connected_ends(&socket)? else {
            self.state = OutgoingState::Connecting(socket, until);
            return match until <= now {
                true => Err(ErrorKind::TimedOut.into()),
                false => Ok(None),
            };
        };
        self.state = OutgoingState::Open(socket);
        Ok(Some(OutgoingEvent::Connected { local, remote }))
    }

    fn exchange(&mut self, buffer: &mut [u8]) -> io::Result<Option<OutgoingEvent>> {
        let OutgoingState::Open(socket) = &mut self.state else {
            return Ok(None);
        };
        while self.sent < self.out.len() {
            match socket.write(&self.out[self.sent..]) {
                Ok(bytes) => self.sent += bytes,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        if self.sent == self.out.len() {
            (self.out, self.sent) = (Vec::new(), 0);
        }
        match socket.read(buffer) {
            Ok(0) => Err(io::Error::other("closed by the peer")),
            Ok(bytes) => Ok(Some(OutgoingEvent::Received(bytes))),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }
}
