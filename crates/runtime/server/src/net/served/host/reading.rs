//! The event loop of a host, and how it reads its sockets.

use std::time::{Duration, Instant};

use broker::command_batch::CommandBatch;
use broker::id::{ConsumerId, Millis, SessionId};
use config::LimitsConfig;
use engine::clock::Clock;
use gateway::client_memory::SWEEP_MS;
use gateway::event_loop::EventLoop;
use gateway::frontend::Connections;
use gateway::served::{LoopSeed, ServedEvents, TrunkEngine};
use reattach::clients::ClientReport;

use super::clients::{HostedClients, SocketEnd};
use super::transit::LinkTransit;
use crate::auth::access::WorkerLogins;
use crate::net::connection::SocketRead;
use crate::net::workers::Lease;
use crate::reactor::pauses::PauseDetector;

/// How soon a host looks again at what nobody tells it of: the lease, and the backlog of the log.
pub(super) const RETRY: Duration = Duration::from_millis(2);

pub(crate) struct HostedLoop {
    pub event_loop: EventLoop<TrunkEngine, HostedClients, WorkerLogins>,
    /// The link has no room for more commands.
    pub is_held_back: bool,
    /// Only a reattaching host uses it.
    pub(super) transit: LinkTransit,
    next_excuse: Millis,
    clock: Clock,
    pauses: PauseDetector,
    /// The uploads that wait for memory, as the core knows them, and when they are compared again.
    in_line: Vec<SessionId>,
    next_line_check: Millis,
}

impl HostedLoop {
    pub fn new(
        seed: LoopSeed,
        (clock, entropy): (Clock, Box<dyn FnMut() -> u64>),
        limits: LimitsConfig,
        logins: WorkerLogins,
        last_consumer: ConsumerId,
    ) -> HostedLoop {
        let clients = HostedClients::new(limits);
        let mut event_loop = EventLoop::of_worker(seed, clients, logins, entropy);
        event_loop.last_consumer = last_consumer;
        HostedLoop {
            transit: LinkTransit::new(event_loop.transit_charge()),
            event_loop,
            is_held_back: false,
            next_excuse: Millis(0),
            clock,
            pauses: PauseDetector::default(),
            in_line: Vec::new(),
            next_line_check: Millis(0),
        }
    }

    /// `reached` is the reactor's time, and `timeout` that of the poll.
    pub fn update_now(&mut self, reached: Millis, timeout: Option<Duration>) {
        self.clock.follow(reached);
        let event_loop = &mut self.event_loop;
        event_loop.now = self.clock.now().max(reached).max(event_loop.now);
        event_loop.ahead_ms = self.clock.ahead_ms();
        let skipped_ms = self.clock.take_skipped_ms();
        let paused_ms = (self.pauses).begin_turn(event_loop.now, skipped_ms, timeout);
        event_loop.time_skipped(skipped_ms + paused_ms);
    }

    /// Whether the link has something to take.
    pub fn has_batch(&self) -> bool {
        !self.event_loop.commands.is_empty() || !self.event_loop.connections.reports.is_empty()
    }

    /// How long the next pass may be put off, if the link has nothing to take.
    pub fn timeout(&self, lease: Lease, now: Instant) -> Option<Duration> {
        let (event_loop, may_read) = (&self.event_loop, !self.is_held_back);
        let clients = &event_loop.connections;
        if clients.has_resumed()
            || !clients.ending.is_empty()
            || clients.has_output() && lease.holds()
            || may_read && !clients.ready.is_empty()
        {
            return Some(Duration::ZERO);
        }
        let deadline = event_loop.deadline();
        let left = deadline.map(|at| Duration::from_millis(at.since(event_loop.now)));
        let left = left.map(|it| if may_read { it } else { it.max(RETRY) });
        let retry = (clients.has_output() || event_loop.has_deferred_input()).then_some(RETRY);
        let closing = (clients.deadline()).map(|at| at.saturating_duration_since(now));
        [left, retry, closing].into_iter().flatten().min()
    }

    /// Returns the work that they have cost.
    pub fn receive_events(&mut self, events: ServedEvents) -> u64 {
        let clients = &mut self.event_loop.connections;
        for &(session, bytes) in events.expected_output() {
            if let Some(client) = clients.touch(session) {
                client.counted_bytes += bytes;
            }
        }
        let spent = self.event_loop.work().spent();
        self.event_loop.receive_events(events);
        self.event_loop.work().spent() - spent
    }

    /// A client may write a burst and close at once. Its frames still get their turns.
    pub fn has_last_input(&mut self, session: SessionId) -> bool {
        let event_loop = &mut self.event_loop;
        let waits = event_loop.awaits_turn(session) || event_loop.connections.has_input(session);
        let client = event_loop.connections.client(session);
        waits && client.is_some_and(|it| it.connection.pending_close.is_none())
    }

    pub fn run_timers(&mut self) {
        self.excuse_unread();
        let Ok(()) = self.event_loop.begin_turn(TrunkEngine::alarms);
    }

    /// Input stays unparsed from the moment that `has_news` is true.
    pub fn read_ready(&mut self, scratch: &mut [u8], has_news: impl Fn() -> bool) {
        if self.is_held_back {
            return;
        }
        for session in std::mem::take(&mut self.event_loop.connections.ready) {
            self.read(session, scratch, &has_news);
        }
        while let Some(session) = self.event_loop.next_to_read() {
            self.read(session, scratch, &has_news);
        }
    }

    /// While the link takes no batch, the heartbeats of clients stay in their sockets.
    fn excuse_unread(&mut self) {
        if !self.is_held_back || self.event_loop.now < self.next_excuse {
            return;
        }
        let event_loop = &mut self.event_loop;
        self.next_excuse = event_loop.now.plus(SWEEP_MS);
        event_loop.excuse_uploads();
        for session in event_loop.connections.ready.clone() {
            event_loop.with_frontend(session, |it, cx| it.showed_life(session, cx));
        }
    }

    fn read(&mut self, session: SessionId, scratch: &mut [u8], has_news: impl Fn() -> bool) {
        let event_loop = &mut self.event_loop;
        if !event_loop.connections.begin_read(session) {
            return;
        }
        let Some(bytes_max) = event_loop.read_bytes_max(session) else {
            return;
        };
        let Some(client) = event_loop.connections.touch(session) else {
            return;
        };
        let connection = &mut client.connection;
        let (in_front, unread_bytes) = (connection.unread_is_short(), connection.unread_len());
        let before = if in_front { unread_bytes } else { 0 };
        let is_deferred = !client.unchecked.is_empty();
        let end = match connection.read(scratch, bytes_max) {
            SocketRead::WouldBlock => return,
            // TLS has no whole record yet.
            SocketRead::Bytes(count) if count == before => return,
            SocketRead::Bytes(count) => Ok(count),
            SocketRead::Closed if is_deferred => {
                connection.readable = true;
                return client.unchecked.note_end();
            }
            SocketRead::Closed => Err(None),
            SocketRead::TlsFailed(error) => Err(Some(error)),
        };
        let count = match end {
            Ok(count) => count,
            Err(error) => {
                client.is_input_ended = true;
                let clients = &mut event_loop.connections;
                error.inspect(|it| clients.set_end_reason(session, &it.to_string()));
                return clients.ending.push_back((session, SocketEnd::Now));
            }
        };
        if connection.readable {
            event_loop.left_input(session);
        }
        match (
            in_front.then(|| &scratch[..count]),
            is_deferred || has_news(),
        ) {
            (Some(bytes), false) => {
                let consumed = event_loop.received(session, bytes);
                (event_loop.connections).copy_unread(session, &bytes[consumed..]);
            }
            (None, false) => _ = event_loop.offer_unread(session),
            (bytes, true) => {
                if let Some(bytes) = bytes {
                    event_loop.connections.copy_unread(session, bytes);
                }
                let clients = &mut event_loop.connections;
                let unread = clients.client(session).map(|it| it.connection.unread_len());
                let count = unread.unwrap_or(unread_bytes) - unread_bytes;
                clients.defer(session, count);
                if event_loop.connections.unasked.is_some() {
                    self.transit.add(count);
                }
            }
        }
    }

    /// Lets the front end finish the commands so far. They go on collecting until they are taken.
    pub fn collect(&mut self) {
        self.event_loop.collect();
        let requests = self.event_loop.take_rate_requests();
        let reports = &mut self.event_loop.connections.reports;
        reports.extend(requests.into_iter().map(ClientReport::Rate));
        self.note_line();
    }

    pub fn take_batches(&mut self) -> Vec<CommandBatch> {
        let Ok(_) = self.event_loop.submit();
        self.event_loop.engine.take_batches()
    }

    /// Must follow each offer of a batch.
    pub fn end_batch(&mut self) {
        let event_loop = &mut self.event_loop;
        for session in event_loop.take_released() {
            event_loop.connections.queue_read(session);
        }
        for line in event_loop.take_log_lines() {
            tracing::warn!("{line}");
        }
    }

    /// Tells the core whose uploads wait, so that it can find those that are abandoned.
    fn note_line(&mut self) {
        let event_loop = &mut self.event_loop;
        if event_loop.has_upload_line() && event_loop.now < self.next_line_check {
            return;
        }
        self.next_line_check = event_loop.now.plus(SWEEP_MS);
        let before = std::mem::replace(&mut self.in_line, event_loop.waiting_uploads());
        for session in before.iter().chain(&self.in_line) {
            let is_in_line = self.in_line.binary_search(session).is_ok();
            event_loop.connections.set_in_line(*session, is_in_line);
        }
    }
}
