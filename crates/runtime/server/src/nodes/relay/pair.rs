//! One relayed client: its socket, its link, and the bytes between them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use gateway::resume::Interruption;
use links::RelayLink;
use mio::event::Event;
use mio::{Interest, Registry, Token};
use socket2::{SockRef, TcpKeepalive};

use super::{PairTracking, RelayCounters};
use crate::net::connection::{Connection, SocketFlush, SocketRead};
use crate::net::linger::LINGER;
use crate::net::tls::stream::TlsStream;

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
    /// The link has ended, and the client waits for the next lead.
    is_parked: bool,
    /// The link has been full, so the end of the client may not get through. A probe finds it.
    is_client_probed: bool,
    account: PairAccount,
}

/// What a pair adds to the counters, until it is dropped.
struct PairAccount {
    counters: Arc<RelayCounters>,
    tracking: Option<PairTracking>,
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
    pub fn new(
        mut client: Connection,
        link: RelayLink,
        mut tracking: Option<PairTracking>,
        counters: Arc<RelayCounters>,
    ) -> Self {
        let probe = TcpKeepalive::new().with_time(LINK_PROBE);
        // Fails only if the link is broken, which the first read finds.
        let _ = SockRef::from(&link.socket).set_tcp_keepalive(&probe);
        let session = TlsStream::of_link(link.session);
        let mut link = Connection::new(client.session, client.peer, link.socket);
        link.tls = Some(Box::new(session));
        let early = client.take_unread().into_vec();
        counters.connections.fetch_add(1, Ordering::Relaxed);
        counters
            .bytes
            .fetch_add(early.len() as u64, Ordering::Relaxed);
        if let Some(tracking) = &mut tracking {
            tracking.tracker.sent_by_client(&early);
        }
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
            is_parked: false,
            is_client_probed: false,
            account: PairAccount { counters, tracking },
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
        if self.is_parked {
            self.to_client.flush(&mut self.client);
            return false;
        }
        let bytes = self.pass_to_leader(scratch) + self.pass_to_client(scratch);
        let counters = &self.account.counters;
        counters.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let is_busy = self.to_leader == RelayFlow::Busy || self.to_client == RelayFlow::Busy;
        is_busy && !self.is_parked
    }

    /// Returns the number of new bytes.
    fn pass_to_leader(&mut self, scratch: &mut [u8]) -> usize {
        let (client, link) = (&mut self.client, &mut self.link);
        let Some(bytes) = self.to_leader.read(client, link, scratch) else {
            link.shut_down_write();
            self.to_leader = RelayFlow::Ended;
            return 0;
        };
        if !bytes.is_empty() {
            link.write_through(bytes);
            self.to_leader.written(client, link);
            if link.has_output() && !std::mem::replace(&mut self.is_client_probed, true) {
                client.keep_alive();
            }
            if let Some(tracking) = &mut self.account.tracking {
                tracking.tracker.sent_by_client(bytes);
                self.check_tracking();
            }
        }
        bytes.len()
    }

    /// Returns the number of new bytes.
    fn pass_to_client(&mut self, scratch: &mut [u8]) -> usize {
        let (client, link) = (&mut self.client, &mut self.link);
        let Some(bytes) = self.to_client.read(link, client, scratch) else {
            self.is_parked = self.can_resume();
            if !self.is_parked {
                self.client.shut_down_write();
                self.to_client = RelayFlow::Ended;
            }
            return 0;
        };
        if !bytes.is_empty() {
            let mut write = |bytes: &[u8]| match client.unsent() {
                0 => client.write_through(bytes),
                _ => client.out_mut().extend_from_slice(bytes),
            };
            match &mut self.account.tracking {
                Some(tracking) => tracking.tracker.sent_by_leader(bytes, &mut write),
                None => write(bytes),
            }
            self.to_client.written(link, client);
            self.check_tracking();
        }
        bytes.len()
    }

    /// Ends a tracking that cannot go on. The connection then ends with the lead.
    fn check_tracking(&mut self) {
        let PairAccount { counters, tracking } = &mut self.account;
        if let Some(mut ended) = tracking.take_if(|it| !it.recount(&counters.tracked_bytes)) {
            ended.release(&counters.tracked_bytes);
            if !self.to_client.is_over() {
                let withheld = ended.tracker.withheld();
                self.client.out_mut().extend_from_slice(withheld);
                self.to_client = RelayFlow::Busy;
            }
        }
    }

    fn can_resume(&self) -> bool {
        let is_open = !self.client.peer_closed
            && self.to_leader != RelayFlow::Ended
            && !self.to_client.is_over();
        let tracking = self.account.tracking.as_ref();
        is_open && tracking.is_some_and(|it| it.tracker.is_worth_resuming())
    }

    /// This node closes the client, whatever becomes of the lead.
    pub fn forgo_resuming(&mut self) {
        if let Some(tracking) = &mut self.account.tracking {
            tracking.patience = Duration::ZERO;
        }
    }

    /// Whether the leader has closed its side. Bytes for the client may be left.
    pub fn is_ending(&self) -> bool {
        self.link.peer_closed || self.is_parked || self.is_lingering()
    }

    /// How long a pair that is ending may still last.
    pub fn time_to_end(&self) -> Duration {
        let tracking = self.account.tracking.as_ref().filter(|_| self.is_parked);
        tracking.map_or(LINGER, |it| it.patience)
    }

    /// Whether the client's socket has taken all that the leader had to say.
    pub fn is_lingering(&self) -> bool {
        self.to_client == RelayFlow::Ended
    }

    pub fn is_over(&self) -> bool {
        self.to_client == RelayFlow::Broken || (self.is_lingering() && self.to_leader.is_over())
    }

    /// Passes on what has arrived, without waiting.
    fn drain(&mut self, scratch: &mut [u8]) {
        // Their events may not have been seen yet.
        (self.client.readable, self.link.readable) = (true, true);
        for _ in 0..LAST_STEPS_MAX {
            if !self.step(scratch) {
                break;
            }
        }
    }

    /// The lead has ended. Returns the client if it can go on with the next one.
    pub fn resume_or_close(mut self, scratch: &mut [u8]) -> Option<Connection> {
        if self.can_resume() {
            // Its further requests are for the next lead.
            self.to_leader = RelayFlow::Broken;
            self.drain(scratch);
        }
        let can_resume = self.can_resume();
        let tracking = self.account.tracking.as_mut();
        let Some(tracking) = tracking.filter(|it| can_resume && !it.patience.is_zero()) else {
            self.close(scratch);
            return None;
        };
        let answers = self.client.out_mut();
        let replay = tracking.tracker.interrupt(Interruption::NextLead, answers);
        self.client.put_before_unread(replay);
        self.link.finish_close(scratch);
        Some(self.client)
    }

    /// Passes on what has arrived, and closes both sockets.
    pub fn close(mut self, scratch: &mut [u8]) {
        self.drain(scratch);
        if self.can_resume()
            && let Some(tracking) = &mut self.account.tracking
        {
            let answers = self.client.out_mut();
            tracking.tracker.interrupt(Interruption::Closing, answers);
            self.client.flush();
        }
        if self.to_client == RelayFlow::Broken {
            self.link.shut_down_write();
            // A reset also reaches a leader that does not read, as while publishers are blocked.
            let _ = SockRef::from(&*self.link.socket_mut()).set_linger(Some(Duration::ZERO));
        } else {
            self.client.finish_close(scratch);
            // If the client has left, `close_notify` is sent already. Without it, the leader blames this node.
            self.link.tls = None;
            self.link.finish_close(scratch);
        }
    }
}

impl Drop for PairAccount {
    fn drop(&mut self) {
        self.counters.connections.fetch_sub(1, Ordering::Relaxed);
        if let Some(tracking) = &mut self.tracking {
            tracking.release(&self.counters.tracked_bytes);
        }
    }
}

impl RelayFlow {
    fn is_over(self) -> bool {
        matches!(self, RelayFlow::Ended | RelayFlow::Broken)
    }

    /// Reads once if `to` has taken all earlier bytes. `None` at the end of `from`.
    fn read<'s>(
        &mut self,
        from: &mut Connection,
        to: &mut Connection,
        scratch: &'s mut [u8],
    ) -> Option<&'s [u8]> {
        if self.is_over() || !self.flush(to) || !from.readable {
            return Some(&[]);
        }
        match from.read(scratch, PIECE_BYTES) {
            SocketRead::Bytes(bytes) => {
                if from.readable {
                    *self = RelayFlow::Busy;
                }
                Some(&scratch[..bytes])
            }
            SocketRead::WouldBlock => Some(&[]),
            SocketRead::Closed | SocketRead::TlsFailed(_) => None,
        }
    }

    /// Must follow a write.
    fn written(&mut self, from: &Connection, to: &mut Connection) {
        if self.flush(to) && from.readable {
            *self = RelayFlow::Busy;
        }
    }

    /// Returns whether the socket has taken everything.
    fn flush(&mut self, to: &mut Connection) -> bool {
        let flushed = to.flush();
        *self = match flushed {
            SocketFlush::All | SocketFlush::Partial => RelayFlow::Idle,
            SocketFlush::Portion => RelayFlow::Busy,
            SocketFlush::Broken => RelayFlow::Broken,
        };
        to.take_drained();
        flushed == SocketFlush::All
    }
}
