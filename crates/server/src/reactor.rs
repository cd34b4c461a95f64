//! The thread of the message path. It owns the listeners, the connections, the front ends, the node
//! and the store.
//!
//! The [`EventLoop`] defines a turn. The reactor adds the system calls:
//! - before it: answer queries of other threads; wait for readiness
//! - for its input: accept connections; read each ready socket once, with a large buffer
//! - after it: write the unsent bytes of each connection at once, close connections, write a
//!   checkpoint if one is due
//!
//! Invariants:
//! - A front end gets `opened` first and `closed` last, each once, for every session.
//! - No step waits for a peer: a full socket delays only its own session. Only the commit of a
//!   small group waits for the disk, while a sync is faster than waking two threads. All other
//!   answers of the store arrive through the waker.
//! - The rounds per turn are limited. If work is left, the next turn starts at once.
//!
//! Caveats: there is one reactor; the log thread uses the second core. If a sync in the reactor's
//! thread is unexpectedly slow, it delays all clients once. If a peer disconnects while its front
//! end waits for an answer, the commands behind that one are lost. None of them was answered.

mod changes;
mod drops;
mod exhaustions;
mod handshakes;
mod lead;
mod lingering;
mod local_clients;
mod ports;
mod proxied;
mod sockets;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token, Waker};

use broker::id::SessionId;
use engine::BrokerEngine;
use engine::clock::Clock;
use gateway::event_loop::{Engine, EventLoop};
use gateway::frontend::{CloseMode, Connections};

use crate::access::AccessRules;
use crate::alarm::ResourceMonitor;
use crate::audit::AuditLog;
use crate::connection::READ_BYTES;
use crate::connection_table::{ConnectionSlot, ConnectionTable};
use crate::error::ServerError;
use crate::linger::LingeringSockets;
use crate::listeners::{ClosedPort, Listener, ReservedPort};
use crate::mailbox::ControlMailbox;
use crate::reload::Reload;
use crate::throttle::{KeyedThrottle, LogThrottle, SourceThrottle};
use crate::tls::ServerTls;
use crate::turn_pacer::{TurnPacer, TurnStats};
use drops::ReportedDrops;
use exhaustions::ReportedExhaustions;
use handshakes::HandshakeLimits;
pub use ports::PortClosures;

pub(crate) use lead::{CreateFrontends, LeadSettings, LoadDefinitions};

/// Wakes the reactor. Connections use the number of their slot as token.
pub(crate) const WAKER: Token = Token(usize::MAX);
/// A signal has set the stop flag.
pub(crate) const SIGNAL: Token = Token(usize::MAX - 1);
const LISTENERS: usize = usize::MAX - LISTENERS_MAX;
/// Seven listeners at every address.
const LISTENERS_MAX: usize = 4096;
const EVENTS_MAX: usize = 1024;

/// Extra polls of the sockets before a group is committed in this thread, as long as they find
/// something: clients that were answered in the last turn send their next request just now.
const EXTRA_POLLS_MAX: usize = 2;

/// At shutdown, clients have this long to receive our last frames and to close.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// Shutdown waits this long for dead letters to reach their queues. The others stay in their old
/// queue and are moved after the next start.
const DEAD_LETTERS_WAIT: Duration = Duration::from_secs(5);
/// Interval of the checks during that wait.
const DEAD_LETTERS_POLL: Duration = Duration::from_millis(10);
/// At shutdown, clients that have sent nothing for this long and have received everything are
/// closed without waiting: no data of theirs is in transit.
const SHUTDOWN_QUIET: Duration = Duration::from_millis(200);

/// The session of the server itself. 0 is the node's.
const SERVER_SESSION: SessionId = SessionId(1);

pub(crate) type ServerEventLoop = EventLoop<BrokerEngine, ConnectionTable, AccessRules>;

struct ActiveListener {
    listener: Listener,
    /// There may be connections to accept. Readiness is reported once.
    ready: bool,
}

pub(crate) struct Reactor {
    poll: Poll,
    events: Events,
    listeners: Vec<ActiveListener>,
    /// They open when this server leads.
    reserved_ports: Vec<ReservedPort>,
    closed_ports: Vec<ClosedPort>,
    closures: PortClosures,
    lead: LeadSettings,
    accept_retry: Option<Instant>,
    /// Limits log lines about rejected connections.
    rejected_log: LogThrottle,
    /// Limits log lines about clients at the wrong port.
    foreign: SourceThrottle,
    handshakes: HandshakeLimits,
    tls: Arc<ServerTls>,
    audit: AuditLog,
    drops: ReportedDrops,
    exhaustions: ReportedExhaustions,
    /// Limits log lines about failed TLS connections, by their reason.
    tls_log: KeyedThrottle<String>,
    event_loop: ServerEventLoop,
    clock: Clock,
    monitor: ResourceMonitor,
    pacer: TurnPacer,
    /// Space for unread bytes and one read behind them.
    scratch: Vec<u8>,
    lingering: LingeringSockets,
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

/// Work of a turn, for the [`TurnPacer`].
#[derive(Clone, Copy, Default)]
struct TurnWork {
    read_bytes: usize,
    reads: usize,
    messages: usize,
}

impl Reactor {
    pub fn new(
        poll: Poll,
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
        Reactor {
            poll,
            events: Events::with_capacity(EVENTS_MAX),
            listeners: Vec::new(),
            reserved_ports: ports,
            closed_ports: Vec::new(),
            closures: PortClosures::default(),
            accept_retry: None,
            rejected_log: LogThrottle::default(),
            foreign: SourceThrottle::default(),
            handshakes: HandshakeLimits::default(),
            tls,
            audit,
            drops: ReportedDrops::default(),
            exhaustions: ReportedExhaustions::default(),
            tls_log: KeyedThrottle::new(1),
            event_loop,
            clock,
            monitor: ResourceMonitor::new(config),
            pacer: TurnPacer::new(Instant::now()),
            scratch: vec![0; 2 * READ_BYTES],
            lingering: LingeringSockets::default(),
            lead,
            mailbox,
            requests,
            reloader,
        }
    }

    pub fn topology(&self) -> &broker::topology::Topology {
        self.event_loop.engine.topology()
    }

    /// Runs turns until the stop flag is set. [`Reactor::shut_down`] must follow.
    pub fn run(&mut self) -> Result<(), ServerError> {
        while !self.requests.stop.load(Ordering::Acquire) {
            if self.requests.change_lead.swap(false, Ordering::AcqRel) {
                self.change_lead()?;
            }
            if self.requests.reload.swap(false, Ordering::AcqRel) {
                // Fails only if the thread could not be started, which was logged.
                let _ = self.reloader.send(Reload);
            }
            self.mailbox.answer(
                &mut self.event_loop,
                &mut self.monitor,
                &mut self.closures,
                &mut self.lead.config,
                &mut self.audit,
            );
            self.suspend_or_resume()?;
            self.mailbox.reply();
            self.add_local_clients();
            self.turn()?;
            self.event_loop.access.check_next_password();
            self.mailbox.deliver(&mut self.event_loop);
        }
        Ok(())
    }

    fn poll(&mut self, timeout: Option<Duration>) -> Result<(), ServerError> {
        match self.poll.poll(&mut self.events, timeout) {
            Ok(()) => Ok(()),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {
                self.events.clear();
                Ok(())
            }
            Err(e) => Err(ServerError::Poll(e)),
        }
    }

    fn turn(&mut self) -> Result<(), ServerError> {
        let timeout = self.timeout();
        self.poll(timeout)?;
        let start = Instant::now();
        self.update_now();
        self.note_readiness();
        self.begin_turn(start)?;
        self.accept();
        self.time_out_handshakes(start);
        let mut work = self.read_ready();
        work.messages = self.submit()?;
        self.poll_late_arrivals(&mut work)?;
        work.messages += self.event_loop.commit()?.unwrap_or(0);
        self.record_changes();
        self.report_drops();
        self.report_exhaustions();
        self.flush();
        self.release_held();
        self.close_ended();
        self.linger();
        self.event_loop
            .engine
            .checkpoint_if_due(self.event_loop.now);
        let gathered = work.messages.max(work.reads);
        let turn = TurnStats {
            commands: gathered,
            read_bytes: work.read_bytes,
        };
        if let Some(pause) = self.pacer.pause(start, Instant::now(), turn)
            && !self.event_loop.connections.has_ready()
        {
            std::thread::sleep(pause);
        }
        Ok(())
    }

    /// Must be called at the start of a turn. The time is constant within it.
    fn update_now(&mut self) {
        let now = self.clock.now();
        self.event_loop.now = now;
        self.event_loop.ahead_ms = self.clock.ahead_ms();
        self.event_loop.connections.now = now;
        let skipped_ms = self.clock.take_skipped_ms();
        if skipped_ms > 0 {
            self.event_loop.time_skipped(skipped_ms);
        }
    }

    /// How long the next poll may block.
    fn timeout(&mut self) -> Option<Duration> {
        let event_loop = &self.event_loop;
        if event_loop.has_work()
            || event_loop.connections.has_ready() && !self.disk_is_behind()
            || event_loop.connections.has_resumed()
            || self.lingering.has_ready()
            || self.listeners.iter().any(|listening| listening.ready)
        {
            return Some(Duration::ZERO);
        }
        let clocked = event_loop.deadline();
        let clocked = clocked.map(|at| Duration::from_millis(at.since(event_loop.now)));
        let timed = self
            .event_loop
            .connections
            .closing_deadline()
            .into_iter()
            .chain(self.lingering.deadline())
            .chain(self.accept_retry)
            .chain(self.closures.retry_at)
            .chain(self.handshakes.deadline())
            .chain(self.monitor.deadline())
            .min();
        let timed = timed.map(|at| at.saturating_duration_since(Instant::now()));
        clocked.into_iter().chain(timed).min()
    }

    fn begin_turn(&mut self, start: Instant) -> Result<(), ServerError> {
        let monitor = &mut self.monitor;
        self.event_loop.begin_turn(|engine| {
            monitor.store_is_full(engine.disk_full());
            monitor.check(start, engine.held_bytes() as u64)
        })?;
        if let Some(disk) = self.monitor.take_disk() {
            self.event_loop.disk_measured(disk);
        }
        Ok(())
    }

    /// Polls once more before a small group commit in this thread, to batch late arrivals.
    fn poll_late_arrivals(&mut self, work: &mut TurnWork) -> Result<(), ServerError> {
        for _ in 0..EXTRA_POLLS_MAX {
            if work.messages < 2 || !self.event_loop.engine.commits_inline() {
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

    /// Executes the commands of the clients. Returns the number of stored messages.
    fn submit(&mut self) -> Result<usize, ServerError> {
        let messages = self.event_loop.submit()?;
        // The next read may find that a client has closed its connection.
        self.record_changes();
        Ok(messages.unwrap_or(0))
    }

    /// Submits the remaining commands and commits the log.
    fn finish_commands(&mut self) -> Result<(), ServerError> {
        self.event_loop.submit()?;
        self.event_loop.commit()?;
        self.record_changes();
        self.flush();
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

    /// Stops in order: the front ends close their sessions, unsent bytes are sent, everything
    /// appended is synced, and a checkpoint is written for the next start.
    pub fn shut_down(mut self) -> Result<(), ServerError> {
        self.listeners.clear();
        self.event_loop.engine.disable_slicing();
        self.event_loop.must_advance = true;
        self.event_loop.stopping();
        self.finish_commands()?;
        let slots: Vec<ConnectionSlot> = self.event_loop.connections.slots().collect();
        for slot in slots {
            if let Some(connection) = self.event_loop.connections.at(slot) {
                let session = connection.session;
                self.event_loop
                    .connections
                    .set_end_reason(session, "the server stops");
                self.event_loop
                    .connections
                    .close(session, CloseMode::AfterFlush);
            }
        }
        self.close_ended();
        self.linger_before_stop()?;
        self.update_now();
        self.finish_commands()?;
        self.finish_dead_letters()?;
        while !self.event_loop.engine.can_close() {
            self.poll(None)?;
            self.event_loop.engine.complete()?;
        }
        // The next server reads the last changes as soon as the data directory is unlocked.
        drop(self.audit);
        let EventLoop { engine, now, .. } = self.event_loop;
        Ok(engine.close(now)?)
    }

    /// Waits until dead letters have reached their queues, including those that must be read from
    /// disk first.
    fn finish_dead_letters(&mut self) -> Result<(), ServerError> {
        let limit = Instant::now() + DEAD_LETTERS_WAIT;
        while self.event_loop.engine.is_dead_lettering() && Instant::now() < limit {
            self.poll(Some(DEAD_LETTERS_POLL))?;
            self.update_now();
            self.event_loop.complete()?;
            self.event_loop.must_advance = true;
            self.finish_commands()?;
        }
        Ok(())
    }
}

/// The store wakes the reactor with it when it has completions.
pub(crate) fn waker(poll: &Poll) -> io::Result<Arc<Waker>> {
    Ok(Arc::new(Waker::new(poll.registry(), WAKER)?))
}
