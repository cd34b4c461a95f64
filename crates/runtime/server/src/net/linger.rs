//! Connections that their front end has closed. Unsent bytes are still sent, and received bytes are
//! discarded until both sides are closed. Closing a socket with unread bytes would send a reset: it
//! fails the writes of a peer that is still sending, and can destroy our last frames before the
//! peer has read them.
//!
//! A lingering socket has no session and only the buffer of unsent bytes. It counts as a
//! connection. It is closed early if a new connection needs its place or its file descriptor.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::{Duration, Instant};

use gateway::output_sum::OutputSum;

use crate::net::connection::{Connection, SocketFlush};
use crate::net::connection_table::ConnectionSlot;
use crate::net::trunk::frame::{DamagedTrunkFrame, TrunkFrame};

/// A peer that has not closed its side by then is disconnected. RabbitMQ waits as long.
pub(crate) const LINGER: Duration = Duration::from_secs(30);
/// An unauthenticated peer that sends more than this is disconnected.
const UNAUTHENTICATED_DISCARD_BYTES_MAX: usize = 1 << 20;

struct LingeringSocket {
    connection: Connection,
    until: Instant,
    discarded_bytes: usize,
    write_side: WriteSide,
}

/// State of our side of the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WriteSide {
    /// We close it when everything is sent.
    ClosesAfterFlush,
    Closed,
    /// We close it after the peer has closed its side.
    WaitsForPeer,
}

/// All lingering sockets of a reactor.
#[derive(Default)]
pub(crate) struct LingeringSockets {
    sockets: BTreeMap<ConnectionSlot, LingeringSocket>,
    /// In order of their deadlines. Some are closed by now, and their slots may be in use again.
    by_deadline: VecDeque<(Instant, ConnectionSlot)>,
    /// May have something to read, or can be written to again.
    ready: Vec<ConnectionSlot>,
    unsent: OutputSum,
}

/// Result of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LingerProgress {
    /// There may be more to read now.
    Busy,
    /// Readiness will be reported.
    Idle,
    /// The socket can be closed.
    Done,
}

impl LingeringSockets {
    pub fn len(&self) -> usize {
        self.sockets.len()
    }

    /// Whether any socket has unsent bytes.
    pub fn has_unsent(&self) -> bool {
        self.unsent.bytes() > 0
    }

    pub fn unsent_bytes(&self) -> usize {
        self.unsent.bytes()
    }

    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub fn insert(
        &mut self,
        slot: ConnectionSlot,
        mut connection: Connection,
        our_side: WriteSide,
        now: Instant,
    ) {
        let until = now + LINGER;
        connection.take_unread();
        connection.relayed = None;
        connection.leave_line();
        count(&mut self.unsent, &connection);
        let lingering = LingeringSocket {
            connection,
            until,
            discarded_bytes: 0,
            write_side: our_side,
        };
        self.sockets.insert(slot, lingering);
        self.by_deadline.push_back((until, slot));
        self.ready.push(slot);
    }

    /// Notes that a socket is readable or writable. Ignores slots that do not linger.
    pub fn note_readiness(&mut self, slot: ConnectionSlot) {
        if let Some(lingering) = self.sockets.get_mut(&slot) {
            lingering.connection.became_writable();
            self.ready.push(slot);
        }
    }

    /// Takes a frame of the worker that has the socket. Ignores slots that do not linger.
    pub fn receive(
        &mut self,
        slot: ConnectionSlot,
        frame: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        let received = self.change(slot, |connection| connection.receive(frame));
        received.transpose().map(drop)
    }

    /// Lets a worker's report change a connection. `None` if the slot does not linger.
    pub fn change<T>(
        &mut self,
        slot: ConnectionSlot,
        change: impl FnOnce(&mut Connection) -> T,
    ) -> Option<T> {
        let connection = &mut self.sockets.get_mut(&slot)?.connection;
        uncount(&mut self.unsent, connection);
        let result = change(connection);
        count(&mut self.unsent, connection);
        self.ready.push(slot);
        Some(result)
    }

    /// Sends and discards without blocking. Returns the sockets that must be closed.
    pub fn work(&mut self, now: Instant, scratch: &mut [u8]) -> Vec<(ConnectionSlot, Connection)> {
        let mut over = Vec::new();
        for slot in std::mem::take(&mut self.ready) {
            let Some(lingering) = self.sockets.get_mut(&slot) else {
                continue;
            };
            uncount(&mut self.unsent, &lingering.connection);
            let progress = lingering.step(scratch);
            count(&mut self.unsent, &lingering.connection);
            match progress {
                LingerProgress::Busy => self.ready.push(slot),
                LingerProgress::Idle => {}
                LingerProgress::Done => over.extend(self.remove(slot)),
            }
        }
        while self.deadline().is_some_and(|until| until <= now) {
            over.extend(self.take_oldest());
        }
        over
    }

    /// The earliest deadline.
    pub fn deadline(&mut self) -> Option<Instant> {
        while let Some((until, slot)) = self.by_deadline.front() {
            match self.sockets.get(slot) {
                Some(lingering) if lingering.until == *until => return Some(*until),
                _ => self.by_deadline.pop_front(),
            };
        }
        None
    }

    /// The socket that lingers longest.
    pub fn take_oldest(&mut self) -> Option<(ConnectionSlot, Connection)> {
        self.deadline()?;
        let (_, slot) = self.by_deadline.pop_front()?;
        self.remove(slot)
    }

    fn remove(&mut self, slot: ConnectionSlot) -> Option<(ConnectionSlot, Connection)> {
        let lingering = self.sockets.remove(&slot)?;
        uncount(&mut self.unsent, &lingering.connection);
        Some((slot, lingering.connection))
    }
}

fn count(sum: &mut OutputSum, connection: &Connection) {
    sum.add(connection.held_output(), &connection.held_bodies());
}

fn uncount(sum: &mut OutputSum, connection: &Connection) {
    sum.remove(connection.held_output(), &connection.held_bodies());
}

impl LingeringSocket {
    fn step(&mut self, scratch: &mut [u8]) -> LingerProgress {
        match self.connection.flush() {
            SocketFlush::Broken => return LingerProgress::Done,
            SocketFlush::Partial => {}
            SocketFlush::Portion => return LingerProgress::Busy,
            SocketFlush::All => {
                self.connection.take_drained();
                if self.write_side == WriteSide::ClosesAfterFlush {
                    self.connection.shut_down_write();
                    self.write_side = WriteSide::Closed;
                }
            }
        }
        match self.connection.discard(scratch) {
            // A peer that has closed its side may still read the unsent bytes.
            Ok(0) if self.connection.unsent() > 0 => LingerProgress::Idle,
            Ok(0) => LingerProgress::Done,
            Ok(bytes) => {
                self.discarded_bytes = self.discarded_bytes.saturating_add(bytes);
                let is_abuse = self.discarded_bytes > UNAUTHENTICATED_DISCARD_BYTES_MAX;
                match is_abuse && !self.connection.authenticated {
                    true => LingerProgress::Done,
                    false => LingerProgress::Busy,
                }
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => LingerProgress::Idle,
            Err(_) => LingerProgress::Done,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use gateway::frontend::{Peer, Protocol};
    use mio::net::TcpStream;

    use super::*;

    const SLOT: ConnectionSlot = ConnectionSlot(7);

    /// An unauthenticated connection and its peer.
    fn pair() -> (Connection, std::net::TcpStream) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let local = listener.local_addr().unwrap();
        let theirs = std::net::TcpStream::connect(local).unwrap();
        let (ours, remote) = listener.accept().unwrap();
        ours.set_nonblocking(true).unwrap();
        let peer = Peer {
            protocol: Protocol::Amqp,
            remote,
            local,
        };
        let session = Protocol::Amqp.session(1);
        let connection = Connection::new(session, peer, TcpStream::from_std(ours));
        (connection, theirs)
    }

    fn slots(over: Vec<(ConnectionSlot, Connection)>) -> Vec<ConnectionSlot> {
        over.into_iter().map(|(slot, _)| slot).collect()
    }

    #[test]
    fn a_peer_that_never_closes_is_cut_off() {
        let (connection, _theirs) = pair();
        let mut sockets = LingeringSockets::default();
        let start = Instant::now();
        sockets.insert(SLOT, connection, WriteSide::WaitsForPeer, start);
        let mut scratch = vec![0; 1 << 16];
        assert!(sockets.work(start, &mut scratch).is_empty());
        assert_eq!(sockets.deadline(), Some(start + LINGER));
        let over = sockets.work(start + LINGER, &mut scratch);
        assert_eq!(slots(over), [SLOT]);
        assert_eq!((sockets.len(), sockets.deadline()), (0, None));
    }

    #[test]
    fn little_is_discarded_for_an_unauthenticated_peer() {
        let (connection, mut theirs) = pair();
        let mut sockets = LingeringSockets::default();
        let start = Instant::now();
        sockets.insert(SLOT, connection, WriteSide::ClosesAfterFlush, start);
        let mut scratch = vec![0; 1 << 16];
        let mut sent = 0;
        loop {
            // Does not block: all earlier bytes were read.
            theirs.write_all(&[0; 1000]).unwrap();
            sent += 1000;
            sockets.note_readiness(SLOT);
            let over = sockets.work(start, &mut scratch);
            if !over.is_empty() {
                break;
            }
            assert!(
                sent < 2 * UNAUTHENTICATED_DISCARD_BYTES_MAX,
                "it is still read"
            );
        }
        assert!(sent > UNAUTHENTICATED_DISCARD_BYTES_MAX);
    }
}
