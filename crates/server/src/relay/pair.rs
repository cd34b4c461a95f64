//! One relayed client: its socket, its link, and the bytes between them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use links::RelayLink;
use mio::event::Event;
use mio::{Interest, Registry, Token};
use socket2::{SockRef, TcpKeepalive};

use super::RelayCounters;
use crate::connection::{Connection, SocketFlush, SocketRead};
use crate::tls::stream::TlsStream;

/// The most bytes per read, and so the most that wait for a full socket in each direction.
const PIECE_BYTES: usize = 128 << 10;
/// Steps for what has arrived when a pair is closed.
const LAST_STEPS_MAX: usize = 8;
/// The end of a link can be stuck behind bytes that the client does not read. A probe finds it.
const LINK_PROBE: Duration = Duration::from_secs(60);

pub(super) struct RelayedPair {
    client: Connection,
    link: Connection,
    to_leader: RelayFlow,
    to_client: RelayFlow,
    counters: Arc<RelayCounters>,
}

/// The state of one direction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RelayFlow {
    /// There may be more to read now.
    Busy,
    /// Readiness will be reported.
    Idle,
    /// Its end is passed on.
    Ended,
    /// Its receiver is gone.
    Broken,
}

impl RelayedPair {
    pub fn new(mut client: Connection, link: RelayLink, counters: Arc<RelayCounters>) -> Self {
        let probe = TcpKeepalive::new().with_time(LINK_PROBE);
        // Fails only if the link is broken, which the first read finds.
        let _ = SockRef::from(&link.socket).set_tcp_keepalive(&probe);
        let session = TlsStream::of_link(link.session);
        let mut link = Connection::new(client.session, client.peer, link.socket);
        link.tls = Some(Box::new(session));
        let early = client.take_unread();
        counters.connections.fetch_add(1, Ordering::Relaxed);
        counters
            .bytes
            .fetch_add(early.len() as u64, Ordering::Relaxed);
        link.give_buffer(early);
        for side in [&mut client, &mut link] {
            // The leader limits what an unauthenticated client may send. TLS may have bytes without an event.
            (side.authenticated, side.readable) = (true, true);
        }
        RelayedPair {
            client,
            link,
            to_leader: RelayFlow::Busy,
            to_client: RelayFlow::Busy,
            counters,
        }
    }

    /// Uses two tokens, which [`RelayedPair::slot_of`] leads back to `slot`.
    pub fn register(&mut self, registry: &Registry, slot: usize) -> io::Result<()> {
        let both = Interest::READABLE | Interest::WRITABLE;
        registry.register(self.client.socket_mut(), Token(2 * slot), both)?;
        registry.register(self.link.socket_mut(), Token(2 * slot + 1), both)
    }

    pub fn slot_of(token: Token) -> usize {
        token.0 / 2
    }

    pub fn note_readiness(&mut self, event: &Event) {
        let is_client = event.token().0.is_multiple_of(2);
        let (side, flow_to_it) = match is_client {
            true => (&mut self.client, &mut self.to_client),
            false => (&mut self.link, &mut self.to_leader),
        };
        side.peer_closed |= event.is_read_closed() || event.is_error();
        side.readable |= event.is_readable() || side.peer_closed;
        if event.is_writable() || event.is_write_closed() {
            side.became_writable();
        }
        if event.is_error() {
            *flow_to_it = RelayFlow::Broken;
        }
    }

    /// Reads each side at most once. Returns whether another step can go on without an event.
    pub fn step(&mut self, scratch: &mut [u8]) -> bool {
        let (client, link) = (&mut self.client, &mut self.link);
        let bytes =
            self.to_leader.pass(client, link, scratch) + self.to_client.pass(link, client, scratch);
        self.counters
            .bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
        self.to_leader == RelayFlow::Busy || self.to_client == RelayFlow::Busy
    }

    /// Whether the leader has closed its side. Bytes for the client may be left.
    pub fn is_ending(&self) -> bool {
        self.link.peer_closed || self.is_lingering()
    }

    /// Whether the client's socket has taken all that the leader had to say.
    pub fn is_lingering(&self) -> bool {
        self.to_client == RelayFlow::Ended
    }

    pub fn is_over(&self) -> bool {
        self.to_client == RelayFlow::Broken || (self.is_lingering() && self.to_leader.is_over())
    }

    /// Passes on what has arrived, without waiting, and closes both sockets.
    pub fn close(mut self, scratch: &mut [u8]) {
        // Their events may not have been seen yet.
        (self.client.readable, self.link.readable) = (true, true);
        for _ in 0..LAST_STEPS_MAX {
            if !self.step(scratch) {
                break;
            }
        }
        if self.to_client == RelayFlow::Broken {
            // A reset also reaches a leader that does not read, as while publishers are blocked.
            let _ = SockRef::from(&*self.link.socket_mut()).set_linger(Some(Duration::ZERO));
        } else {
            self.client.finish_close(scratch);
            self.link.finish_close(scratch);
        }
    }
}

impl Drop for RelayedPair {
    fn drop(&mut self) {
        self.counters.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

impl RelayFlow {
    fn is_over(self) -> bool {
        matches!(self, RelayFlow::Ended | RelayFlow::Broken)
    }

    /// Reads once if `to` has taken all earlier bytes. Returns the number of new ones.
    fn pass(&mut self, from: &mut Connection, to: &mut Connection, scratch: &mut [u8]) -> usize {
        if self.is_over() || !self.flush(to) || !from.readable {
            return 0;
        }
        match from.read(scratch, PIECE_BYTES) {
            SocketRead::Bytes(bytes) => {
                to.write_through(&scratch[..bytes]);
                if self.flush(to) && from.readable {
                    *self = RelayFlow::Busy;
                }
                bytes
            }
            SocketRead::WouldBlock => 0,
            SocketRead::Closed | SocketRead::TlsFailed(_) => {
                to.shut_down_write();
                *self = RelayFlow::Ended;
                0
            }
        }
    }

    /// Returns whether the socket has taken everything.
    fn flush(&mut self, to: &mut Connection) -> bool {
        let flushed = to.flush();
        *self = match flushed {
            SocketFlush::All | SocketFlush::Partial => RelayFlow::Idle,
            SocketFlush::Broken => RelayFlow::Broken,
        };
        to.take_drained();
        flushed == SocketFlush::All
    }
}
