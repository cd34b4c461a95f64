//! The thread of the message path. It owns the listeners, the connections, the front ends, the node
//! and the store.
//!
//! The [`EventLoop`] defines a turn. The reactor adds the system calls:
//! - before it: answer queries of other threads; wait for readiness
//! - for its input: read each ready socket once, with a large buffer; accept connections
//! - after it: write the unsent bytes of each connection at once, close connections, write a
//!   checkpoint if one is due
//!
//! For the sockets that workers have, it exchanges a batch with each [trunk](crate::net::trunk) instead. For the
//! connections that they serve, that batch has commands and events.
//!
//! A node of a cluster also exchanges messages with its peers in each turn (`member`). Without a lead and its
//! lease, it serves no client. Without a lead it still accepts them, for the relay (`routing`).
//!
//! Invariants:
//! - A front end gets `opened` first and `closed` last, each once, for every session.
//! - No step waits for a peer: a full socket delays only its own session. Only the commit of a
//!   sole client's small group waits for the disk, while a sync is faster than waking two threads. All other
//!   answers of the store arrive through the waker. A rest between turns has a limit (`resting`).
//! - The rounds per turn are limited. If work is left, the next turn starts at once.
//!
//! Caveats: there is one reactor; only the log and the workers use other cores. If a sync in the reactor's
//! thread is unexpectedly slow, it delays new connections and operators once. If a peer disconnects while its front
//! end waits for an answer, the commands behind that one are lost. None of them was answered.

mod abandoned;
mod accepting;
mod announcing;
pub(crate) mod background_job;
mod changes;
mod containment;
mod dialling;
mod discovering;
mod drops;
mod exhaustions;
pub mod frontend_panics;
mod grpc;
mod handshakes;
mod held_clients;
mod holding;
mod hosts;
mod lead;
mod limits;
mod lingering;
mod local_clients;
mod member;
mod memory;
mod openings;
mod operated;
mod owning;
pub(crate) mod pauses;
mod ports;
mod proxied;
mod relayed;
mod resting;
mod resuming;
mod routing;
mod serving_nodes;
mod shared_settings;
mod slave;
mod sockets;
mod stopping;
pub(crate) mod stream_rest;
pub(crate) mod sync_rest;
pub(crate) mod turn_pacer;

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token, Waker};

use engine::BrokerEngine;
use engine::clock::{Clock, since_boot};
use gateway::event_loop::{Engine, EventLoop};
use gateway::frontend::Alarms;

use crate::auth::access::{AccessRules, OpenDoors};
use crate::error::ServerError;
use crate::lifecycle::reload::Reload;
use crate::logs::audit::AuditLog;
use crate::logs::blocks::BlockLog;
use crate::logs::throttle::{KeyedThrottle, LogThrottle, SourceThrottle};
use crate::mailbox::ControlMailbox;
use crate::net::closing::{CLOSES_MAX, Closing};
use crate::net::connection::READ_BYTES;
use crate::net::connection_table::ConnectionTable;
use crate::net::dialling::Dials;
use crate::net::discovery::Discovery;
use crate::net::listeners::{ClosedPort, Listener, ReservedPort};
use crate::net::owner::TableOwner;
use crate::net::served::core::{Gathering, HostReports, Moving};
use crate::net::tls::ServerTls;
use crate::net::tls::client::ClientSettings;
use crate::net::waiting_sockets::WaitingSockets;
use crate::nodes::cluster_node::{ClusterNode, Reopening};
use crate::nodes::replication::Replication;
use crate::reactor::stream_rest::StreamRest;
use crate::reactor::sync_rest::SyncRest;
use crate::reactor::turn_pacer::TurnPacer;
use crate::system::alarm::ResourceMonitor;
use containment::PanicContainment;
use drops::ReportedDrops;
use exhaustions::ReportedExhaustions;
use handshakes::HandshakeLimits;
use lead::LeadPhase;
pub(crate) use operated::OperatedState;
pub use ports::PortClosures;
use routing::ClientRouting;

pub use holding::HELD;
pub(crate) use lead::LeadSettings;

/// Wakes the reactor. Connections use the number of their slot as token.
pub(crate) const WAKER: Token = Token(usize::MAX);
/// A signal has set the stop flag.
pub(crate) const SIGNAL: Token = Token(usize::MAX - 1);
/// Another server asks for a default port.
const PORT_REQUEST: Token = Token(usize::MAX - 2);
/// A socket of a multicast group.
const DISCOVERY: Token = Token(usize::MAX - 3);
/// The poll of a worker without a thread has events.
pub(crate) const INLINE_WORKER: Token = Token(usize::MAX - 4);
const LISTENERS: usize = usize::MAX - LISTENERS_MAX;
/// Seven listeners at every address.
const LISTENERS_MAX: usize = 4096;
pub(crate) const LINKS: Range<usize> = LISTENERS - links::LINK_TOKENS..LISTENERS;
/// Enough for all workers of all other members.
pub(crate) const TRUNKS: Range<usize> = LINKS.start - 1024..LINKS.start;
/// The events of one poll. A client must not wait for several turns in the kernel's list, behind a fleet that drops.
const EVENTS_MAX: usize = 16_384;

/// Extra polls of the sockets before a group is committed in this thread, as long as they find
/// something: clients that were answered in the last turn send their next request just now.
const EXTRA_POLLS_MAX: usize = 2;

/// At shutdown, clients have this long to receive our last frames and to close.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// At shutdown, clients that have sent nothing for this long and have received everything are
/// closed without waiting: no data of theirs is in transit.
const SHUTDOWN_QUIET: Duration = Duration::from_millis(200);

pub(crate) type ServerEventLoop = EventLoop<BrokerEngine, ConnectionTable, AccessRules>;

struct ActiveListener {
    listener: Listener,
    /// There may be connections to accept. Readiness is reported once.
    ready: bool,
    waiting: WaitingSockets,
}

pub(crate) struct Reactor {
    poll: Poll,
    events: Events,
    listeners: Vec<ActiveListener>,
    /// They open when this server leads or relays.
    closed_ports: Vec<ClosedPort>,
    closures: PortClosures,
    has_port_request: bool,
    routing: ClientRouting,
    own_addresses: serving_nodes::OwnAddresses,
    dials: Dials,
    client_tls: Arc<ClientSettings>,
    discovery: Discovery,
    /// Limits log lines about multicast groups.
    discovery_log: LogThrottle,
    lead: LeadSettings,
    phase: LeadPhase,
    /// This lead is being ended, so that the next one has other front ends.
    is_renewing_lead: bool,
    /// The last lead has begun under a hold whose release is not noticed yet.
    is_held: bool,
    containment: PanicContainment,
    /// `None` on a single node.
    cluster: Option<ClusterNode>,
    /// Set for RocketMQ's master or slave.
    pub replication: Option<Replication>,
    waker: Arc<Waker>,
    accept_retry: Option<Instant>,
    /// Only listeners with a limit have an entry. Each of their connections has a clone.
    listener_places: HashMap<config::ListenerName, Arc<()>>,
    /// Limits log lines about rejected connections.
    rejected_log: LogThrottle,
    /// Limits log lines about ports that do not accept.
    full_port_log: LogThrottle,
    /// Limits log lines about clients at the wrong port.
    foreign: SourceThrottle,
    handshakes: HandshakeLimits,
    tls: Arc<ServerTls>,
    audit: AuditLog,
    drops: ReportedDrops,
    blocks: BlockLog,
    exhaustions: ReportedExhaustions,
    /// Limits log lines about failed TLS connections, by their reason.
    tls_log: KeyedThrottle<String>,
    event_loop: ServerEventLoop,
    clock: Clock,
    monitor: ResourceMonitor,
    pacer: TurnPacer,
    sync_rest: SyncRest,
    stream_rest: StreamRest,
    /// Space for unread bytes and one read behind them.
    scratch: Vec<u8>,
    /// Set if this node's AMQP clients can outlast a lead.
    reattachment: Option<hosts::Reattachment>,
    /// The sockets that this turn has closed because their peers have.
    hang_ups: usize,
    pauses: pauses::PauseDetector,
    /// Queries and commands of other threads.
    mailbox: ControlMailbox,
    requests: Arc<ReactorRequests>,
    reloader: Sender<Reload>,
}

/// Requests of other threads. They wake the reactor afterwards.
#[derive(Default)]
pub(crate) struct ReactorRequests {
    pub stop: Arc<AtomicBool>,
    pub reload: Arc<AtomicBool>,
    pub change_lead: AtomicBool,
}

/// Work of a turn, as far as the rest after it depends on it.
#[derive(Clone, Copy, Default)]
struct TurnWork {
    read_bytes: usize,
    reads: usize,
    messages: usize,
    has_output: bool,
}

impl TurnWork {
    fn count_read(&mut self, bytes: usize) {
        self.read_bytes += bytes;
        self.reads += usize::from(bytes > 0);
    }
}

impl Reactor {
    pub fn new(
        poll: Poll,
        waker: Arc<Waker>,
        cluster: Option<ClusterNode>,
        event_loop: ServerEventLoop,
        clock: Clock,
        lead: LeadSettings,
        ports: Vec<ReservedPort>,
        tls: Arc<ServerTls>,
        audit: AuditLog,
        mailbox: ControlMailbox,
        requests: Arc<ReactorRequests>,
        reloader: Sender<Reload>,
    ) -> Self {
        let config = &lead.config;
        let mut reactor = Reactor {
            poll,
            events: Events::with_capacity(EVENTS_MAX),
            listeners: Vec::new(),
            own_addresses: serving_nodes::OwnAddresses::new(config, &ports),
            dials: Dials::default(),
            client_tls: Arc::default(),
            discovery: Discovery::new(config, &ports),
            discovery_log: LogThrottle::default(),
            closed_ports: ports.into_iter().map(ClosedPort::from).collect(),
            closures: PortClosures {
                is_without_lead: true,
                ..PortClosures::default()
            },
            has_port_request: false,
            routing: ClientRouting::default(),
            phase: LeadPhase::Absent,
            is_renewing_lead: false,
            is_held: false,
            containment: PanicContainment::default(),
            cluster,
            replication: None,
            waker,
            accept_retry: None,
            listener_places: HashMap::new(),
            rejected_log: LogThrottle::default(),
            full_port_log: LogThrottle::new(1),
            foreign: SourceThrottle::default(),
            handshakes: HandshakeLimits::default(),
            tls,
            audit,
            drops: ReportedDrops::default(),
            blocks: BlockLog::default(),
            exhaustions: ReportedExhaustions::default(),
            tls_log: KeyedThrottle::new(1),
            event_loop,
            clock,
            monitor: ResourceMonitor::new(config),
            pacer: TurnPacer::new(Instant::now()),
            sync_rest: SyncRest::default(),
            stream_rest: StreamRest::default(),
            scratch: vec![0; 2 * READ_BYTES],
            reattachment: None,
            hang_ups: 0,
            pauses: pauses::PauseDetector::default(),
            lead,
            mailbox,
            requests,
            reloader,
        };
        reactor.event_loop.connections.waker = Some(Arc::clone(&reactor.waker));
        reactor.update_role();
        reactor
    }

    pub fn topology(&self) -> &broker::topology::Topology {
        self.event_loop.engine.topology()
    }

    /// With what was reloaded.
    pub fn config(&self) -> &config::ServerConfig {
        &self.lead.config
    }

    /// Runs turns until the stop flag is set, or the data directory must be opened again.
    /// [`Reactor::shut_down`] must follow.
    pub fn run(&mut self) -> Result<Option<Reopening>, ServerError> {
        while !self.requests.stop.load(Ordering::Acquire) {
            if let Some(reopening) = self.take_reopening() {
                self.store_local_offsets();
                return Ok(Some(reopening));
            }
            if self.requests.change_lead.swap(false, Ordering::AcqRel) {
                self.change_lead();
            }
            if self.requests.reload.swap(false, Ordering::AcqRel) {
                // Fails only if the thread could not be started, which was logged.
                let _ = self.reloader.send(Reload);
            }
            self.contain_panics(|reactor| {
                reactor.keep_refusals();
                reactor.advance_lead()?;
                reactor.answer_and_turn()
            })?;
        }
        Ok(None)
    }

    fn answer_and_turn(&mut self) -> Result<(), ServerError> {
        self.update_role();
        self.mailbox.answer(
            &mut self.event_loop,
            &mut self.monitor,
            &mut self.closures,
            &mut self.lead.config,
            &mut self.audit,
        );
        self.answer_cluster_requests();
        self.keep_shared_settings()?;
        OpenDoors::keep(&mut self.event_loop);
        self.keep_serving_nodes();
        self.open_or_close_ports()?;
        self.start_reattaching();
        self.route_clients();
        self.share_operated_changes();
        self.mailbox.reply();
        self.add_local_clients();
        self.keep_discovering();
        self.keep_dialling();
        self.check_passwords();
        self.turn()?;
        self.review_kept_clients();
        self.mailbox.deliver(&mut self.event_loop);
        Ok(())
    }

    fn check_passwords(&mut self) {
        let event_loop = &mut self.event_loop;
        event_loop
            .access
            .check_passwords(&mut event_loop.connections);
    }

    fn poll(&mut self, timeout: Option<Duration>) -> Result<(), ServerError> {
        self.poll_for(|_| timeout).map(drop)
    }

    /// Returns the timeout. It is chosen after the batches are posted, because they give work to the inline worker,
    /// which cannot wake this thread.
    fn poll_for(
        &mut self,
        timeout: impl FnOnce(&mut Reactor) -> Option<Duration>,
    ) -> Result<Option<Duration>, ServerError> {
        self.event_loop.connections.post_batches();
        let timeout = timeout(self);
        match self.poll.poll(&mut self.events, timeout) {
            Ok(()) => Ok(timeout),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {
                self.events.clear();
                Ok(timeout)
            }
            Err(e) => Err(ServerError::Poll(e)),
        }
    }

    fn turn(&mut self) -> Result<(), ServerError> {
        let timeout = self.poll_for(|reactor| {
            let timeout = reactor.timeout();
            if timeout != Some(Duration::ZERO) && reactor.cluster.is_none() {
                let topology = reactor.event_loop.engine.topology();
                reactor.mailbox.lend_topology(topology);
            }
            timeout
        });
        self.mailbox.take_topology_back();
        let timeout = timeout?;
        let start = Instant::now();
        self.update_now(timeout);
        self.hang_ups = 0;
        self.note_readiness();
        self.receive_from_peers()?;
        self.keep_hosts();
        let work = match self.may_serve() {
            true => self.serve_clients(start)?,
            false => self.stand_by(start)?,
        };
        // The log's thread syncs meanwhile.
        self.event_loop.connections.workers.run_inline();
        let engine = &mut self.event_loop.engine;
        engine.set_disk_alarm_bytes(self.monitor.disk_threshold_bytes());
        engine.set_unsynced_limit(self.lead.config.limits.unsynced_bytes);
        engine.checkpoint_if_due(self.event_loop.now);
        let end = Instant::now();
        if let Some(cluster) = &mut self.cluster {
            cluster.turn_ended(end - start);
        }
        self.rest(start, end, work);
        Ok(())
    }

    fn serve_clients(&mut self, start: Instant) -> Result<TurnWork, ServerError> {
        let applied = self.event_loop.engine.node().applied();
        self.begin_turn(start)?;
        let mut work = self.read_ready();
        self.time_out_handshakes(start);
        self.sweep_held();
        self.check_passwords();
        self.accept();
        work.messages = self.submit()?;
        work.messages += self.submit_queued()?;
        work.messages += self.submit_reattaching()?;
        if self.may_sync_inline() {
            self.poll_late_arrivals(&mut work)?;
            work.messages += self.event_loop.commit()?.unwrap_or(0);
        } else {
            self.event_loop.engine.commit_in_background();
        }
        self.record_changes();
        self.note_committed_changes();
        self.announce_changes();
        self.send_to_peers()?;
        self.report_drops();
        self.report_exhaustions();
        (self.blocks).follow(self.event_loop.engine.topology(), self.event_loop.now);
        self.report_limits();
        let has_synced = self.event_loop.engine.node().applied() != applied;
        work.has_output = self.event_loop.connections.has_new_output();
        if !has_synced && work.has_output {
            self.sync_rest.answered_without_sync(start);
        }
        self.share_paces();
        self.flush();
        self.move_connections();
        self.release_held();
        self.close_ended(CLOSES_MAX);
        self.linger();
        Ok(work)
    }

    /// The turn of a node without a lead, or without its lease.
    fn stand_by(&mut self, start: Instant) -> Result<TurnWork, ServerError> {
        self.report_limits();
        self.event_loop.complete()?;
        let alarms = check_alarms(&mut self.monitor, &self.event_loop.engine, start);
        self.share_disk_shortage();
        self.follow_for_workers(alarms);
        self.send_to_peers()?;
        if self.only_greets() {
            self.read_ready();
            self.time_out_handshakes(start);
            self.accept();
            self.flush();
            self.close_ended(CLOSES_MAX);
            self.linger();
        }
        Ok(TurnWork::default())
    }

    /// Whether this is a cluster's node without a lead. No front end knows its connections.
    fn only_greets(&self) -> bool {
        self.cluster.is_some() && matches!(self.phase, LeadPhase::Absent)
    }

    /// Must be called at the start of a turn. The time is constant within it. `timeout` is that of the poll.
    fn update_now(&mut self, timeout: Option<Duration>) {
        if self.cluster.is_some() {
            let engine = &self.event_loop.engine;
            engine.adjust_clock(&mut self.clock, since_boot());
        }
        // The batch of a worker can have moved it ahead.
        let now = self.clock.now().max(self.event_loop.now);
        self.event_loop.now = now;
        self.event_loop.connections.workers.set_now(now);
        self.event_loop.ahead_ms = self.clock.ahead_ms();
        self.event_loop.connections.now = now;
        let skipped_ms = self.clock.take_skipped_ms();
        let skipped_ms = skipped_ms + self.pauses.begin_turn(now, skipped_ms, timeout);
        if skipped_ms > 0 {
            self.event_loop.time_skipped(skipped_ms);
        }
    }

    /// How long the next poll may block.
    fn timeout(&mut self) -> Option<Duration> {
        let clients = match self.may_serve() {
            true => self.clients_timeout(),
            false if self.only_greets() => self.sockets_timeout(),
            false => None,
        };
        let cluster = self.cluster_timeout();
        let upkeep = self.event_loop.engine.upkeep_deadline();
        let upkeep = upkeep.map(|at| Duration::from_millis(at.since(self.event_loop.now)));
        let trunks = self.event_loop.connections.trunks_timeout();
        let timeouts = [clients, cluster, upkeep, trunks];
        timeouts.into_iter().flatten().min()
    }

    fn clients_timeout(&mut self) -> Option<Duration> {
        let of_hosts = self.hosts_timeout();
        let event_loop = &self.event_loop;
        if event_loop.has_work()
            || event_loop.connections.has_resumed()
            || event_loop.connections.hosts.has_batch() && !self.disk_is_behind()
        {
            return Some(Duration::ZERO);
        }
        let clocked = event_loop.deadline();
        let clocked = clocked.map(|at| Duration::from_millis(at.since(event_loop.now)));
        let outgoing = [
            self.dials.deadline(),
            self.discovery.deadline(),
            self.held_deadline(),
        ];
        let outgoing = outgoing.into_iter().flatten().min();
        let outgoing = outgoing.map(|at| at.saturating_duration_since(Instant::now()));
        let timeouts = [
            clocked,
            outgoing,
            self.refusal_timeout(),
            of_hosts,
            self.event_loop
                .connections
                .predecessors
                .timeout(Instant::now()),
            self.sockets_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }

    fn sockets_timeout(&mut self) -> Option<Duration> {
        if self.event_loop.connections.has_ready() && !self.disk_is_behind()
            || self.event_loop.connections.lingering.has_ready()
            || self.event_loop.connections.has_portions()
        {
            return Some(Duration::ZERO);
        }
        let timed = self
            .event_loop
            .connections
            .closing_deadline()
            .into_iter()
            .chain(self.event_loop.connections.lingering.deadline())
            .chain(self.accept_deadline())
            .chain(self.closures.retry_at)
            .chain(self.handshakes.deadline())
            .chain(self.monitor.deadline())
            .min();
        timed.map(|at| at.saturating_duration_since(Instant::now()))
    }

    fn begin_turn(&mut self, start: Instant) -> Result<(), ServerError> {
        let monitor = &mut self.monitor;
        (self.event_loop).begin_turn(|engine| blocking_alarms(monitor, engine, start))?;
        self.share_disk_shortage();
        self.update_memory_account();
        if let Some(disk) = self.monitor.take_disk() {
            self.event_loop.disk_measured(disk);
            let memory = self.monitor.memory();
            self.event_loop.memory_measured(memory);
        }
        Ok(())
    }

    /// Whether this thread may wait for the disk. Even a fast disk can hesitate for seconds, so there must be no other
    /// client. With threads for workers, there are cores to spare for the log thread.
    fn may_sync_inline(&self) -> bool {
        let connections = &self.event_loop.connections;
        !connections.workers.has_threads() && connections.count() <= 1
    }

    /// Polls once more before a small group commit in this thread, to batch late arrivals.
    fn poll_late_arrivals(&mut self, work: &mut TurnWork) -> Result<(), ServerError> {
        for _ in 0..EXTRA_POLLS_MAX {
            if work.messages < 2
                || self.event_loop.is_turn_used()
                || !self.event_loop.engine.commits_inline()
            {
                return Ok(());
            }
            self.poll(Some(Duration::ZERO))?;
            if self.events.is_empty() {
                return Ok(());
            }
            self.note_readiness();
            self.event_loop.complete()?;
            let more = self.read_ready();
            work.reads += more.reads;
            work.read_bytes += more.read_bytes;
            work.messages += self.submit()?;
        }
        Ok(())
    }

    /// Sends all unsent bytes, and writes the front ends' log lines.
    fn flush(&mut self) {
        let EventLoop {
            connections,
            commands,
            ..
        } = &mut self.event_loop;
        connections.flush(commands);
        for line in self.event_loop.take_log_lines() {
            tracing::warn!("{line}");
        }
    }
}

fn check_alarms(monitor: &mut ResourceMonitor, engine: &BrokerEngine, now: Instant) -> Alarms {
    monitor.follows = engine.role() == engine::EngineRole::Follows;
    monitor.store_is_full(engine.disk_full());
    monitor.log_is_waiting(engine.is_waiting_for_space());
    monitor.set_garbage_bytes(engine.space().garbage_bytes);
    monitor.check(now, engine.held_bytes() as u64)
}

/// Those of this node, or else those of the other members.
fn blocking_alarms(monitor: &mut ResourceMonitor, engine: &BrokerEngine, now: Instant) -> Alarms {
    match check_alarms(monitor, engine, now) {
        Alarms::NONE => member::alarms_of_peers(engine),
        own => own,
    }
}

/// The store wakes the reactor with it when it has completions.
pub(crate) fn waker(poll: &Poll) -> io::Result<Arc<Waker>> {
    Ok(Arc::new(Waker::new(poll.registry(), WAKER)?))
}
