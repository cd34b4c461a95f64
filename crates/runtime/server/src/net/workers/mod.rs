//! Workers have the sockets and the TLS of clients. They *carry* their bytes through a [trunk](crate::net::trunk), or
//! [*serve*](crate::net::served) them with a front end of their own. The reactor still decides when deliveries pause,
//! and when a carried connection ends.
//!
//! ```text
//! client ⇄ worker ⇄ bytes or commands ⇄ queue ⇄ the reactor of this node       it leads, or is alone
//!                                     ⇄ link  ⇄ the reactor of the leader      it follows
//! ```
//!
//! `io_threads` is their number. With 0, a member runs one between its own steps.
//!
//! The reactor accepts a client, and reads its PROXY header and TLS handshake. A worker gets a client of this node's
//! reactor after its login, and a relayed one when the leader has accepted it. It keeps the socket to the end. Only a
//! connection that [outlasts a lead](gateway::resume) returns, to be routed again.
//!
//! Invariants:
//! - The reactor never waits for a worker, and shares no connection with it.
//! - A worker checks the lease before each write for this node's reactor.
//! - Each side wakes the other at most once for a batch.
//! - A panic of a worker closes its connections, and nothing else.
//!
//! Caveats: a connection stays with one worker, however busy that is. A worker knows no protocol of a carried client,
//! so only the leader can tell it why its connection ends.

mod client;
mod client_link;
mod hosts;
mod inbox;
mod leader_trunk;
mod memory;
mod relaying;
mod tracking;
mod worker;

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use broker::id::Millis;
use broker::map::IdMap;
use engine::clock::since_boot;
use gateway::frontend_call::FrontendCall;
use gateway::served::WorkerReach;
use mio::unix::SourceFd;
use mio::{Interest, Poll, Registry, Waker};
use reattach::TrunkId;
use reattach::clients::ClientReport;
use reattach::frame::{CoreFrame, WorkerFrame};

use crate::net::connection::Connection;
use crate::net::connection_table::ConnectionSlot;
use crate::net::served::host::HostOrder;
use crate::net::socket::Watcher;
use crate::net::splices::Splices;
use crate::net::trunk::end::{TrunkBatch, TrunkEnd};
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use crate::net::trunk::link::TrunkLink;
use crate::net::trunk::parts::Attempt;
use crate::nodes::relay::ClusterTimeouts;
use crate::reactor::INLINE_WORKER;
use inbox::Inbox;
pub(crate) use leader_trunk::LeaderBatch;
use leader_trunk::TrunkSilence;
use memory::LingeringShare;
pub(crate) use relaying::{LeaderWay, RelayedClient};
pub(crate) use tracking::ResumeTracking;
pub(crate) use worker::{OwnBatch, Worker};

/// The poll of a worker, its waker, and its trunk to the leader.
pub(crate) const FILES_PER_WORKER: usize = 3;

/// Until when a node may write to clients, in nanoseconds by [`since_boot`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Lease(u64);

impl Lease {
    /// That of a node that needs none.
    pub const ENDLESS: Lease = Lease(u64::MAX);

    #[inline]
    pub fn holds(self) -> bool {
        self == Lease::ENDLESS || since_boot() < Duration::from_nanos(self.0)
    }
}

/// A worker's clients are counted by the clones of this.
pub(crate) type WorkerPlace = Arc<()>;

pub(crate) enum WorkerOrder {
    /// A client of this node's reactor.
    Carry(CarriedId, Box<Connection>, WorkerPlace),
    Frame(CarriedId, TrunkFrame<'static>),
    /// Data, with the bodies that belong between its bytes.
    Output(CarriedId, Vec<u8>, Option<Box<Splices>>),
    Host(HostOrder),
    /// For a host that reattaches. An empty frame ends that attempt.
    Reattach(Attempt, WorkerFrame),
    /// Gives the socket back.
    Release(CarriedId),
    /// A link to the leader, for a new trunk or a silent one.
    Trunk(Box<TrunkLink>, ClusterTimeouts, Arc<TrunkSilence>),
    /// Asks the leader to take a client with this header. `Relay` or `Withdraw` follows unless it refuses.
    Offer(CarriedId, Vec<u8>),
    Withdraw(CarriedId),
    Relay(CarriedId, Box<RelayedClient>, WorkerPlace),
    /// Ends the relayed clients at this time, if they have not ended by then.
    EndAt(Instant),
    /// The trunk ends. The worker returns the relayed clients that can be resumed, and ends the others. That lead was
    /// silent from this time since the boot.
    LeadEnded(Duration),
    /// Closes the sockets of the clients whose certificate is revoked.
    EndRevoked,
    Stop,
}

pub(crate) enum WorkerReport {
    Frame(CarriedId, TrunkFrame<'static>),
    /// From a host that reattaches. An empty frame ends that attempt.
    Reattach(Attempt, CoreFrame),
    /// An empty buffer for output.
    Spare(Vec<u8>),
    /// `None` if the worker has given it up.
    Released(CarriedId, Option<Box<Connection>>),
    /// What the leader has said to an offer.
    Answered(CarriedId, Result<(), links::LinkError>),
    /// A relayed client whose lead has ended. Its socket is in no poll.
    Returned(Box<Connection>),
    /// Those of a host with a queue that do not wait for its batch.
    Host(TrunkId, Vec<ClientReport>),
    /// It has panicked, perhaps in a front end, and closed all its connections.
    Failed(Box<WorkerPanic>),
}

pub(crate) struct WorkerPanic {
    pub call: Option<FrontendCall>,
    /// The address and the user of that call's client, if only a leader has an entry for it.
    pub client: Option<(SocketAddr, Arc<str>)>,
    pub payload: Box<dyn Any + Send>,
}

/// What the reactor sets for all workers.
#[derive(Default)]
struct ReactorTimes {
    /// A [`Lease`].
    lease_end: AtomicU64,
    /// The broker's time.
    now: AtomicU64,
    memory: memory::WorkerMemory,
}

/// The reactor's end of the workers. Dropping it ends them and their clients.
#[derive(Default)]
pub(crate) struct Workers {
    workers: Vec<WorkerHandle>,
    /// The only worker, if it has no thread.
    inline: Option<Box<Worker>>,
    /// The last poll has found that worker's sockets ready.
    is_inline_ready: bool,
    has_threads: bool,
    /// That of the reactor's poll, if there are threads.
    registry: Option<Registry>,
    times: Arc<ReactorTimes>,
    last_id: CarriedId,
    own: hosts::SharedNode,
    /// The offers that the leader has not answered.
    offers: IdMap<CarriedId, relaying::Offer>,
}

/// What a worker shares with the reactor.
struct WorkerTies {
    number: usize,
    orders: Arc<Inbox<WorkerOrder>>,
    reports: Arc<Inbox<WorkerReport>>,
    times: Arc<ReactorTimes>,
    lingering: Arc<LingeringShare>,
}

struct WorkerHandle {
    end: TrunkEnd,
    orders: Arc<Inbox<WorkerOrder>>,
    reports: Arc<Inbox<WorkerReport>>,
    place: WorkerPlace,
    leader_trunk: Weak<TrunkSilence>,
    host: Option<WorkerReach>,
    lingering: Arc<LingeringShare>,
    thread: Option<JoinHandle<()>>,
}

impl Workers {
    /// `registry` and `waker` are the reactor's.
    pub fn start(
        threads: usize,
        is_member: bool,
        registry: &Registry,
        waker: &Arc<Waker>,
    ) -> io::Result<Workers> {
        let mut started = Workers::default();
        started.set_lease_end(None);
        started.has_threads = threads > 0;
        started.registry = (threads > 0).then(|| registry.try_clone()).transpose()?;
        for number in 0..threads.max(is_member.into()) {
            let poll = Poll::new()?;
            if threads == 0 {
                let descriptor = poll.as_raw_fd();
                registry.register(
                    &mut SourceFd(&descriptor),
                    INLINE_WORKER,
                    Interest::READABLE,
                )?;
            }
            let own_waker = Arc::new(Waker::new(poll.registry(), worker::ORDERS)?);
            let ties = started.add(Some(own_waker), Some(Arc::clone(waker)));
            // A front end cannot leave its thread.
            let create = move || Worker::new(Some(poll), ties);
            if threads == 0 {
                started.inline = Some(Box::new(create()));
            } else {
                let named = thread::Builder::new().name(format!("io-{number}"));
                started.workers[number].thread = Some(named.spawn(move || create().run())?);
            }
        }
        Ok(started)
    }

    /// The same for a member of a simulation, which runs the workers itself.
    pub fn simulated(threads: usize) -> (Workers, Vec<Worker>) {
        let mut started = Workers::default();
        started.set_lease_end(None);
        started.has_threads = threads > 0;
        let workers = (0..threads.max(1)).map(|_| Worker::new(None, started.add(None, None)));
        let workers = workers.collect();
        (started, workers)
    }

    /// With the wakers of the worker, and of the reactor.
    fn add(&mut self, own: Option<Arc<Waker>>, reactor: Option<Arc<Waker>>) -> WorkerTies {
        let ties = WorkerTies {
            number: self.workers.len(),
            orders: Arc::new(Inbox::new(own)),
            reports: Arc::new(Inbox::new(reactor)),
            times: Arc::clone(&self.times),
            lingering: Arc::default(),
        };
        self.workers.push(WorkerHandle {
            end: TrunkEnd::new(TrunkBatch::Orders(Vec::new())),
            orders: Arc::clone(&ties.orders),
            reports: Arc::clone(&ties.reports),
            place: Arc::default(),
            leader_trunk: Weak::new(),
            host: None,
            lingering: Arc::clone(&ties.lingering),
            thread: None,
        });
        ties
    }

    /// Only then do they carry the clients of this node's reactor.
    pub fn has_threads(&self) -> bool {
        self.has_threads
    }

    pub fn numbers(&self) -> Range<usize> {
        0..self.workers.len()
    }

    /// `None`: no lease is needed. A worker that sees it has all batches that were posted before.
    pub fn set_lease_end(&self, end: Option<Duration>) {
        let nanos = end.map_or(Lease::ENDLESS.0, |end| end.as_nanos() as u64);
        self.times.lease_end.store(nanos, Ordering::Release);
    }

    /// `is_rationing`: the output of all connections is near its bound.
    pub fn set_memory(&self, limit_bytes: Option<u64>, is_rationing: bool) {
        if self.has_threads() {
            (self.times.memory).set(self.workers.len(), limit_bytes, is_rationing);
        }
    }

    pub fn set_now(&self, now: Millis) {
        self.times.now.store(now.0, Ordering::Relaxed);
    }

    /// The number of the worker with the fewest clients.
    pub fn least_busy(&self) -> usize {
        let count = |number: &usize| Arc::strong_count(&self.workers[*number].place);
        self.numbers().min_by_key(count).expect("there is a worker")
    }

    fn next_id(&mut self) -> CarriedId {
        self.last_id += 1;
        self.last_id
    }

    /// Moves a socket from the reactor's poll to a thread.
    pub fn carry(&mut self, slot: ConnectionSlot, connection: &mut Connection) {
        let id = self.next_id();
        let watcher = (self.registry.as_ref()).map_or(Watcher::Simulated(None), Watcher::System);
        connection.leave_poll(watcher);
        let worker = &self.workers[self.least_busy()];
        let socket = connection.part_with_socket(slot, worker.end.clone(), id);
        let order = WorkerOrder::Carry(id, Box::new(socket), Arc::clone(&worker.place));
        worker.end.state().order(order);
    }

    pub fn end_revoked_clients(&self) {
        for worker in self.numbers() {
            self.order(worker, WorkerOrder::EndRevoked);
        }
    }

    /// Gives each worker its batch.
    pub fn post(&mut self, only_large: bool) {
        for worker in &mut self.workers {
            let state = &mut *worker.end.state();
            if (!only_large || state.is_large())
                && let TrunkBatch::Orders(orders) = &mut state.batch
                && !orders.is_empty()
            {
                match &mut self.inline {
                    Some(inline) => {
                        worker.orders.post(orders);
                        inline.has_events = true;
                    }
                    None => worker.orders.post_and_wake(orders),
                }
                state.weight = 0;
            }
        }
    }

    /// `reports` must be empty. Returns the trunk that their frames belong to.
    ///
    /// The worker without a thread first reads its ready sockets, so that a request and its answer take one turn.
    pub fn take_reports(&mut self, number: usize, reports: &mut Vec<WorkerReport>) -> TrunkEnd {
        if std::mem::take(&mut self.is_inline_ready) {
            self.workers[number].reports.skip_wake();
            self.run_inline();
        }
        self.workers[number].reports.take(reports);
        self.workers[number].end.clone()
    }

    pub fn trunk_end(&self, worker: usize) -> TrunkEnd {
        self.workers[worker].end.clone()
    }

    pub fn note_inline_readiness(&mut self) {
        if let Some(worker) = &mut self.inline {
            (worker.has_events, self.is_inline_ready) = (true, true);
        }
    }

    pub fn inline_timeout(&self) -> Option<Duration> {
        self.inline.as_ref()?.timeout()
    }

    /// Gives the worker without a thread one pass, if it has work.
    pub fn run_inline(&mut self) {
        if let Some(worker) = &mut self.inline
            && worker.timeout() == Some(Duration::ZERO)
        {
            worker.pass(Some(Duration::ZERO));
        }
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        for worker in &self.workers {
            worker.end.state().order(WorkerOrder::Stop);
        }
        self.post(false);
        if let Some(worker) = &mut self.inline {
            worker.pass(Some(Duration::ZERO));
        }
        for thread in self.workers.drain(..).filter_map(|it| it.thread) {
            // A panic has been printed already.
            let _ = thread.join();
        }
    }
}
