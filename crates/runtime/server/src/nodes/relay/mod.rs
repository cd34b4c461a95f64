//! The relay: a node that does not lead passes the bytes of its clients to the leader.
//!
//! ```text
//! client ⇄ reactor: accept, PROXY header, TLS handshake, dial      the node that was dialled
//!        ⇄ relay thread ⇄ link ⇄ reactor: an ordinary client       the leader
//! ```
//!
//! Each client has one link, which begins with a [`header::RelayHeader`]. One thread serves all of them. It starts
//! with the first client.
//!
//! Invariants:
//! - A side is read only when the other side has taken all earlier bytes. So back-pressure passes through, and an
//!   idle client has no buffer.
//! - The end of one direction is passed on, and leaves the other open.
//! - A link ends with TLS's `close_notify` only if its client has left.
//! - A client with a [`PairTracking`] gets only whole frames, and returns to the reactor when the lead ends.
//!
//! Caveats: the relay knows no protocol, so only the leader can tell a client why its connection ends. Source ports
//! limit a node to about 28,000 relayed clients for each port of the leader: see `cluster.relay_ports`. An idle
//! link keeps the 4 KB that rustls reads into.

pub mod header;
mod pair;
mod pump;
mod tracking;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::JoinHandle;
use std::time::Instant;

use links::RelayLink;
use mio::{Poll, Waker};

use crate::net::connection::Connection;
use header::ClientTls;
use pair::RelayedPair;
use pump::RelayPump;

pub(crate) use tracking::PairTracking;

/// What the leader knows of a relayed client, beside its `Peer`.
pub struct RelayOrigin {
    /// The clones count its clients.
    pub member: Arc<RelayingMember>,
    pub tls: Option<ClientTls>,
    pub advertised: Option<gateway::frontend::AdvertisedAddress>,
}

/// The member that a client has dialled.
pub struct RelayingMember {
    pub number: u64,
    /// `host:port`.
    pub name: String,
}

enum RelayOrder {
    Add(Box<RelayedPair>),
    /// Ends the present clients at this time, if they have not ended by then.
    EndAt(Instant),
    /// Returns the clients that can be resumed, and ends the others.
    LeadEnded,
    Stop,
}

#[derive(Default)]
struct RelayCounters {
    connections: AtomicUsize,
    /// In both directions, before encryption.
    bytes: AtomicU64,
    /// What the trackers hold that count toward their common limit.
    tracked_bytes: AtomicUsize,
}

/// The reactor's end of the relay thread. Dropping it ends all clients.
pub(crate) struct Relay {
    counters: Arc<RelayCounters>,
    /// Woken when the last client has ended or returned.
    reactor: Arc<Waker>,
    returns: (Sender<Connection>, Receiver<Connection>),
    thread: Option<RelayThread>,
}

struct RelayThread {
    orders: Sender<RelayOrder>,
    waker: Waker,
    handle: JoinHandle<()>,
}

impl Relay {
    pub fn new(reactor: Arc<Waker>) -> Relay {
        Relay {
            counters: Arc::default(),
            reactor,
            returns: mpsc::channel(),
            thread: None,
        }
    }

    /// Each has two file descriptors.
    pub fn connections(&self) -> usize {
        self.counters.connections.load(Ordering::Relaxed)
    }

    pub fn bytes(&self) -> u64 {
        self.counters.bytes.load(Ordering::Relaxed)
    }

    /// The client's socket must be in no poll.
    pub fn add(
        &mut self,
        client: Connection,
        link: RelayLink,
        tracking: Option<PairTracking>,
    ) -> io::Result<()> {
        if self
            .thread
            .as_ref()
            .is_none_or(|it| it.handle.is_finished())
        {
            self.thread = Some(self.start()?);
        }
        let pair = RelayedPair::new(client, link, tracking, Arc::clone(&self.counters));
        self.send(RelayOrder::Add(Box::new(pair)));
        Ok(())
    }

    /// Ends the present clients at that time. They still get what has arrived, as far as their sockets take it.
    pub fn end_at(&self, time: Instant) {
        self.send(RelayOrder::EndAt(time));
    }

    pub fn lead_ended(&self) {
        self.send(RelayOrder::LeadEnded);
    }

    /// A client whose lead has ended. Its socket is in no poll.
    pub fn returned(&self) -> Option<Connection> {
        self.returns.1.try_recv().ok()
    }

    fn start(&self) -> io::Result<RelayThread> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), pump::ORDERS)?;
        let (orders, received) = mpsc::channel();
        let (reactor, returns) = (Arc::clone(&self.reactor), self.returns.0.clone());
        let run = move || {
            if let Err(error) = RelayPump::new(poll, reactor, returns).run(&received) {
                tracing::error!("all relayed clients are disconnected: {error}");
            }
        };
        let handle = std::thread::Builder::new()
            .name("relay".into())
            .spawn(run)?;
        Ok(RelayThread {
            orders,
            waker,
            handle,
        })
    }

    fn send(&self, order: RelayOrder) {
        // Fails only if the thread has ended, and its clients with it.
        if let Some(thread) = &self.thread
            && thread.orders.send(order).is_ok()
        {
            let _ = thread.waker.wake();
        }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.send(RelayOrder::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.handle.join();
        }
    }
}
