//! The part of a worker that runs the front end of AMQP 0-9-1, on the topology of its own node. In a cluster,
//! it also has the [changes](reattach::topology) that only the leader has applied.
//!
//! A pass takes the core's events and orders, writes their answers, reads each ready socket once, gives the commands to
//! its link, and writes again.
//!
//! Caveat: in a cluster, a large message of another protocol is converted on this thread.

mod clients;
mod orders;
mod reading;
mod reattaching;
mod sockets;
mod transit;
mod unchecked;

use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::id::{ConsumerId, Millis};
use broker::map::IdMap;
use broker::topology::{LoggedChange, TopologyFact};
use config::LimitsConfig;
use engine::clock::{Clock, instant, since_boot};
use gateway::frontend::Alarms;
use gateway::frontend_call::FrontendCall;
use gateway::served::{LoopSeed, ServedEvents};
use reattach::clients::{ClientMove, ClientOrder, ClientReport};
use reattach::topology::NodeTopology;
use reattach::{LinkNotice, TrunkId};

use super::queue::{BatchSlot, HostQueue};
use crate::auth::access::{LoginNews, WorkerLogins};
use crate::net::connection::Connection;
use crate::net::linger::LingeringSockets;
use crate::net::trunk::frame::CarriedId;
use crate::net::workers::{LeaderBatch, Lease, OwnBatch, WorkerPlace};
use crate::nodes::relay::RelayAccount;
use orders::KnownLead;
pub(super) use reading::HostedLoop;
use reattaching::Reattaching;
pub(crate) use reattaching::ReattachingStart;

pub(crate) enum HostOrder {
    /// Precedes all others.
    Begin(Box<(HostStart, NodeState, WorkerLogins)>),
    Node(Box<NodeState>, Arc<NodeChanges>),
    /// A client of this node's lead. The order to serve it follows.
    Socket(CarriedId, Box<ArrivingSocket>),
    /// With the reason, and whether the server stops.
    CloseAll(Box<str>, bool),
    Login(Box<LoginNews>),
    /// For tests: a call of its front end.
    Call(fn()),
    // The others come only through a queue.
    Client(ClientOrder),
    /// `true`: the core waits for the progress that follows.
    Events(Box<ServedEvents>, bool),
    /// The sessions have ended with the lead.
    End,
}

pub(crate) struct HostStart {
    pub clock: Clock,
    pub entropy: fn() -> Box<dyn FnMut() -> u64>,
    pub limits: LimitsConfig,
    pub link: LinkStart,
}

pub(crate) enum LinkStart {
    Queue(LoopSeed, TrunkId, Arc<BatchSlot>),
    Reattaching(ReattachingStart),
}

/// What a host knows of its own node.
#[derive(Clone)]
pub(crate) struct NodeState {
    pub shared: NodeTopology,
    pub alarms: Alarms,
    /// Each lead of this member has another number.
    pub lead: Option<u64>,
}

/// The changes of the topology since the last [`NodeState`].
pub(crate) struct NodeChanges {
    /// For a host with a queue.
    pub facts: Vec<Arc<TopologyFact>>,
    /// For a host that reattaches.
    pub logged: Vec<LoggedChange>,
}

pub(crate) struct ArrivingSocket {
    pub connection: Connection,
    pub place: WorkerPlace,
    /// Counts a socket that can outlast its entry.
    pub account: Option<RelayAccount>,
}

enum CoreLink {
    Queue(HostQueue),
    Reattaching(Box<Reattaching>),
}

impl CoreLink {
    /// It follows the commands so far.
    fn report(&mut self, report: ClientReport) {
        match self {
            CoreLink::Queue(queue) => queue.report(report),
            CoreLink::Reattaching(own) => own.link.report(report),
        }
    }
}

pub(crate) struct Host {
    link: CoreLink,
    clock: Clock,
    entropy: fn() -> Box<dyn FnMut() -> u64>,
    limits: LimitsConfig,
    logins: WorkerLogins,
    node: NodeState,
    /// The event loop does not have these yet.
    news: Option<Vec<Arc<TopologyFact>>>,
    lead: KnownLead,
    /// A host that reattaches has one from each registration to its end.
    hosted: Option<HostedLoop>,
    arrived: IdMap<CarriedId, Box<ArrivingSocket>>,
    lingering: LingeringSockets,
    /// Their sockets are closed at the end of the pass.
    closed: Vec<Connection>,
    is_stopping: bool,
    /// A stop may be waiting for a client that has now left.
    has_released: bool,
    /// That of the own node. Only a host with a queue needs it to write.
    lease: Lease,
    /// The reactor's time.
    reached: Millis,
    /// When the next pass is due, and how far that was ahead.
    pub due: Option<Instant>,
    planned: Option<Duration>,
}

impl Host {
    /// `last_consumer` is that of the earlier hosts with a queue on this worker.
    pub fn new(
        start: HostStart,
        node: NodeState,
        logins: WorkerLogins,
        last_consumer: ConsumerId,
    ) -> Host {
        let HostStart {
            clock,
            entropy,
            limits,
            link,
        } = start;
        let (link, hosted) = match link {
            LinkStart::Queue(seed, trunk, batches) => {
                let hosted = HostedLoop::new(
                    seed,
                    (clock.copy(), entropy()),
                    limits.clone(),
                    logins.clone(),
                    last_consumer,
                );
                (
                    CoreLink::Queue(HostQueue::new(trunk, batches)),
                    Some(hosted),
                )
            }
            LinkStart::Reattaching(start) => (
                CoreLink::Reattaching(Reattaching::new(node.shared.clone(), start, entropy()())),
                None,
            ),
        };
        Host {
            link,
            clock,
            entropy,
            limits,
            logins,
            node,
            news: None,
            lead: KnownLead::default(),
            hosted,
            arrived: IdMap::default(),
            lingering: LingeringSockets::default(),
            closed: Vec::new(),
            is_stopping: false,
            has_released: false,
            lease: Lease::ENDLESS,
            reached: Millis(0),
            due: None,
            planned: None,
        }
    }

    /// `None` unless the next host of this worker must continue behind it.
    pub fn last_consumer(&self) -> Option<ConsumerId> {
        let hosted = self.hosted.as_ref().filter(|_| self.has_queue());
        hosted.map(|it| it.event_loop.last_consumer)
    }

    /// After a panic.
    pub fn unfinished_call(&self) -> Option<FrontendCall> {
        self.hosted.as_ref()?.event_loop.frontends.unfinished_call()
    }

    pub fn has_queue(&self) -> bool {
        matches!(self.link, CoreLink::Queue(_))
    }

    /// [`Host::next_move`] must follow.
    pub fn execute(&mut self, order: HostOrder) {
        match (order, &mut self.link) {
            (HostOrder::Node(node, changes), link) => {
                let news = self.news.get_or_insert_default();
                match link {
                    CoreLink::Queue(_) => news.extend_from_slice(&changes.facts),
                    CoreLink::Reattaching(own) => {
                        own.link.follow_node(node.shared.clone(), &changes.logged);
                    }
                }
                self.node = *node;
            }
            // The order to serve it belongs to an attempt that has ended.
            (HostOrder::Socket(_, socket), CoreLink::Reattaching(own)) if !own.is_ready() => {
                self.closed.push(socket.connection);
            }
            (HostOrder::Socket(id, socket), _) => _ = self.arrived.insert(id, socket),
            (HostOrder::CloseAll(reason, is_stopping), _) => {
                self.is_stopping |= is_stopping;
                self.close_all(&reason);
            }
            (HostOrder::Login(news), _) => {
                self.share_news();
                if let Some(hosted) = &mut self.hosted {
                    news.deliver(&mut hosted.event_loop);
                }
            }
            (HostOrder::Call(call), _) => {
                if let Some(hosted) = &mut self.hosted {
                    hosted.event_loop.for_each_frontend(|_, _| call());
                }
            }
            (HostOrder::Client(order), CoreLink::Queue(queue)) => {
                queue.notices.push_back(LinkNotice::Order(order));
            }
            (HostOrder::Events(events, is_awaited), CoreLink::Queue(queue)) => {
                queue.is_awaited |= is_awaited;
                queue.notices.push_back(LinkNotice::Events(*events));
            }
            (HostOrder::Begin(_) | HostOrder::End, _)
            | (HostOrder::Client(_) | HostOrder::Events(..), CoreLink::Reattaching(_)) => {
                unreachable!("it is for the worker, or for another link")
            }
        }
    }

    pub fn take_arrived(&mut self, id: CarriedId) -> Option<ArrivingSocket> {
        self.arrived.remove(&id).map(|it| *it)
    }

    /// Must follow each poll. `reached` is the reactor's time.
    pub fn begin_pass(&mut self, reached: Millis, lease: Lease) {
        (self.reached, self.lease) = (reached, lease);
        if let Some(hosted) = &mut self.hosted {
            hosted.update_now(reached, self.planned);
        }
    }

    /// A host that reattaches gets its frames only from a core that has checked its own lease.
    fn lease_for_writing(&self) -> Lease {
        match self.link {
            CoreLink::Queue(_) => self.lease,
            CoreLink::Reattaching(_) => Lease::ENDLESS,
        }
    }

    /// Takes the notices of the link, until one needs a socket.
    pub fn next_move(&mut self) -> Option<Box<ClientMove>> {
        loop {
            let notice = match &mut self.link {
                CoreLink::Queue(queue) => queue.notices.pop_front(),
                CoreLink::Reattaching(own) => own.link.next_notice(since_boot()),
            };
            self.share_news();
            match notice? {
                LinkNotice::Events(events) => self.receive_events(events),
                LinkNotice::Order(order) => {
                    if let Some(moved) = self.take_order(order) {
                        return Some(moved);
                    }
                }
                LinkNotice::Registered(id) => self.begin_registration(id),
                LinkNotice::InDoubt(session) => {
                    self.dismiss(session, "the cluster has a new leader");
                }
                LinkNotice::Ended(reason) => self.end_registration(reason),
            }
        }
    }

    fn receive_events(&mut self, events: ServedEvents) {
        if let Some(hosted) = &mut self.hosted {
            let spent = hosted.receive_events(events);
            if let CoreLink::Queue(queue) = &mut self.link {
                queue.spent_before += spent;
            }
        }
    }

    /// `has_news`: the reactor has posted a state that the host has not taken.
    pub fn read(&mut self, scratch: &mut [u8], has_news: impl Fn() -> bool) {
        self.limit_reading();
        let (lease, for_writing) = (self.lease, self.lease_for_writing());
        let Some(hosted) = &mut self.hosted else {
            return;
        };
        hosted.event_loop.connections.flush(for_writing);
        match &mut self.link {
            CoreLink::Queue(_) => {
                hosted.run_timers();
                hosted.read_ready(scratch, has_news);
            }
            CoreLink::Reattaching(own) => own.read(hosted, scratch, lease, has_news),
        }
    }

    fn limit_reading(&mut self) {
        if let Some(hosted) = &mut self.hosted {
            hosted.is_held_back = match &self.link {
                CoreLink::Queue(queue) => queue.holds_back(hosted),
                CoreLink::Reattaching(own) => own.holds_back(),
            };
        }
    }

    /// Returns whether the reactor has a new batch.
    pub fn submit(&mut self) -> bool {
        if let Some(hosted) = &mut self.hosted {
            hosted.collect();
        }
        self.close_ended();
        let Some(hosted) = &mut self.hosted else {
            return false;
        };
        let reports = hosted.event_loop.connections.reports.drain(..);
        reports.for_each(|it| self.link.report(it));
        let has_batch = match &mut self.link {
            CoreLink::Queue(queue) => queue.offer_batch(hosted),
            CoreLink::Reattaching(own) => {
                own.submit(hosted);
                false
            }
        };
        hosted.end_batch();
        has_batch
    }

    /// Writes to the clients, and to the core. `trunk` leads to another node.
    pub fn end_pass(
        &mut self,
        scratch: &mut [u8],
        own: &mut OwnBatch,
        trunk: Option<&mut LeaderBatch>,
    ) {
        self.write_to_clients(scratch);
        let clients = (self.hosted.as_mut()).map(|it| &mut it.event_loop.connections);
        match &mut self.link {
            CoreLink::Queue(queue) => {
                queue.is_awaited |= clients.is_some_and(|it| std::mem::take(&mut it.is_awaited));
                queue.post_reports(own);
            }
            CoreLink::Reattaching(link) => {
                let has_clients = clients.is_some_and(|it| !it.is_empty());
                link.send(has_clients, own, trunk);
            }
        }
        own.is_urgent |= std::mem::take(&mut self.has_released);
        self.plan_next_pass();
    }

    fn plan_next_pass(&mut self) {
        self.limit_reading();
        let (now, lease) = (instant(), self.lease_for_writing());
        let (of_link, has_room, has_reports) = match &self.link {
            CoreLink::Queue(queue) => (None, queue.has_room(), queue.has_reports()),
            CoreLink::Reattaching(own) => (own.timeout(self.is_stopping), true, false),
        };
        let of_loop = self.hosted.as_ref().and_then(|hosted| {
            let is_due = has_room && (has_reports || hosted.has_batch());
            (is_due.then_some(Duration::ZERO)).or_else(|| hosted.timeout(lease, now))
        });
        let lingering = match self.lingering.deadline() {
            Some(_) if !lease.holds() => Some(reading::RETRY),
            _ if self.lingering.has_ready() => Some(Duration::ZERO),
            deadline => deadline.map(|at| at.saturating_duration_since(now)),
        };
        self.planned = [of_link, of_loop, lingering].into_iter().flatten().min();
        self.due = self.planned.map(|it| now + it);
    }
}
