//! The sockets of a host, as its event loop sees them.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::time::{Duration, Instant};

use broker::command_batch::CommandBatch;
use broker::id::SessionId;
use broker::map::IdMap;
use broker::padded_bytes::PaddedBytes;
use broker::shared_bytes::SharedBytes;
use config::LimitsConfig;
use engine::clock::instant;
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::{CloseMode, Connections, TlsIdentity};
use gateway::output_budget::OutputBudget;
use gateway::refused_change::RefusedChange;
use reattach::clients::ClientReport;

use super::unchecked::UncheckedInput;
use crate::net::connection::{Connection, PeerNews, PendingClose, SocketFlush};
use crate::net::connection_table::send::PORTIONS_MAX;
use crate::net::linger::WriteSide;
use crate::net::served::unnoticed_bytes;
use crate::net::socket::Readiness;
use crate::net::spare_buffers::SpareBuffers;
use crate::net::trunk::frame::CarriedId;
use crate::net::workers::{Lease, WorkerPlace};

#[derive(Clone, Copy)]
pub(crate) enum SocketEnd {
    Now,
    Lingering(WriteSide),
}

pub(crate) struct HostedClient {
    pub id: CarriedId,
    pub connection: Connection,
    _place: WorkerPlace,
    /// What the core counts as unsent, as far as this host has its events.
    pub counted_bytes: usize,
    /// The part of that which was left in the socket's buffer at the last report.
    reported_bytes: usize,
    /// The next flush reports its progress, however small that is.
    pub is_asked: bool,
    pub is_input_ended: bool,
    is_broken: bool,
    is_probed: bool,
    deadline: Option<Instant>,
    /// Its upload waits for memory.
    is_in_line: bool,
    pub unchecked: UncheckedInput,
}

#[derive(Default)]
pub(crate) struct HostedClients {
    pub limits: LimitsConfig,
    clients: IdMap<SessionId, Box<HostedClient>>,
    sessions: IdMap<CarriedId, SessionId>,
    /// Have something to read.
    pub ready: Vec<SessionId>,
    /// Have something to send or to report.
    dirty: Vec<SessionId>,
    /// Can send the next portion of a large body, and take turns.
    portions: VecDeque<SessionId>,
    resumed: Vec<SessionId>,
    spare: SpareBuffers,
    /// Output for closed sessions is written here and discarded.
    discarded: Vec<u8>,
    /// It only counts, for the account of memory. The core has the bound.
    output: OutputBudget,
    /// Set in a host that reattaches: the reads that need a question about the topology, with their bytes.
    pub unasked: Option<Vec<(SessionId, usize)>>,
    /// They follow the commands so far.
    pub reports: Vec<ClientReport>,
    pub progress: Vec<ClientReport>,
    /// The core may be waiting for that progress.
    pub is_awaited: bool,
    /// A write has failed.
    pub broken: Vec<SessionId>,
    /// The host must remove these.
    pub ending: VecDeque<(SessionId, SocketEnd)>,
    deadlines: BTreeSet<(Instant, SessionId)>,
}

impl HostedClient {
    pub fn take_progress(&mut self, unsent_bytes: usize) -> ClientReport {
        self.reported_bytes = unsent_bytes;
        ClientReport::Progress {
            session: self.connection.session,
            replaced_bytes: std::mem::replace(&mut self.counted_bytes, unsent_bytes),
            unsent_bytes,
        }
    }

    pub fn is_held(&self) -> bool {
        self.connection.read_paused || self.is_in_line
    }
}

impl HostedClients {
    pub fn new(limits: LimitsConfig) -> HostedClients {
        let mut clients = HostedClients {
            limits,
            ..HostedClients::default()
        };
        clients.output.follow_memory_limit(Some(u64::MAX));
        clients
    }

    pub fn add(&mut self, id: CarriedId, connection: Connection, place: WorkerPlace) {
        let session = connection.session;
        let client = HostedClient {
            id,
            connection,
            _place: place,
            is_asked: false,
            counted_bytes: 0,
            reported_bytes: 0,
            is_input_ended: false,
            is_broken: false,
            is_probed: false,
            deadline: None,
            is_in_line: false,
            unchecked: UncheckedInput::default(),
        };
        self.clients.insert(session, Box::new(client));
        self.sessions.insert(id, session);
        self.resumed.push(session);
    }

    pub fn remove(&mut self, session: SessionId) -> Option<HostedClient> {
        let client = *self.clients.remove(&session)?;
        self.sessions.remove(&client.id);
        if let Some(deadline) = client.deadline {
            self.deadlines.remove(&(deadline, session));
        }
        Some(client)
    }

    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    pub fn sessions(&self) -> Vec<SessionId> {
        self.clients.keys().copied().collect()
    }

    pub fn session_of(&self, id: CarriedId) -> Option<SessionId> {
        self.sessions.get(&id).copied()
    }

    pub fn client(&mut self, session: SessionId) -> Option<&mut HostedClient> {
        self.clients.get_mut(&session).map(Box::as_mut)
    }

    /// The next flush visits it.
    pub fn touch(&mut self, session: SessionId) -> Option<&mut HostedClient> {
        let client = self.clients.get_mut(&session)?;
        if !std::mem::replace(&mut client.connection.dirty, true) {
            self.dirty.push(session);
        }
        Some(client)
    }

    /// Adds a connection to those with something to read, if it has.
    pub fn queue_read(&mut self, session: SessionId) {
        if let Some(client) = self.clients.get_mut(&session)
            && client.connection.readable
            && !client.is_input_ended
            && client.unchecked.has_room()
            && client.connection.may_read(&self.limits)
            && !std::mem::replace(&mut client.connection.queued, true)
        {
            self.ready.push(session);
        }
    }

    /// Takes a connection off the ready ones. Returns whether it may be read.
    pub fn begin_read(&mut self, session: SessionId) -> bool {
        self.clients.get_mut(&session).is_some_and(|client| {
            client.connection.queued = false;
            !client.is_input_ended
                && client.unchecked.has_room()
                && client.connection.may_read(&self.limits)
        })
    }

    /// Keeps a copy of the bytes that the front end has not consumed.
    pub fn copy_unread(&mut self, session: SessionId, left: &[u8]) {
        if let Some(client) = self.clients.get_mut(&session) {
            client.connection.copy_unread(left);
            client.connection.note_backpressure(&self.limits);
        }
    }

    /// Its last `count` unread bytes need a newer topology.
    pub fn defer(&mut self, session: SessionId, count: usize) {
        match (&mut self.unasked, self.clients.get_mut(&session)) {
            (Some(unasked), Some(client)) => {
                let bytes = client.connection.split_off_unread(count);
                client.unchecked.push(bytes);
                unasked.push((session, count));
            }
            _ => self.resumed.push(session),
        }
    }

    /// The topology is new enough for its oldest deferred bytes.
    pub fn end_deferral(&mut self, session: SessionId) {
        if let Some(client) = self.clients.get_mut(&session)
            && let Some(bytes) = client.unchecked.pop()
        {
            client.connection.put_behind_unread(bytes);
            if self.resumed.last() != Some(&session) {
                self.resumed.push(session);
            }
            self.queue_read(session);
        }
    }

    /// Whether its socket or its unread bytes are about to be offered.
    pub fn has_input(&self, session: SessionId) -> bool {
        (self.clients.get(&session))
            .is_some_and(|it| it.connection.queued || !it.unchecked.is_empty())
    }

    pub fn note_readiness(&mut self, session: SessionId, event: Readiness) {
        let Some(client) = self.client(session) else {
            return;
        };
        let news = client.connection.note_readiness(event);
        if client.connection.has_output() {
            self.touch(session);
        }
        // Reading must continue even if it was paused, to find the end.
        if news == PeerNews::HungUp {
            self.end_pause(session);
        }
        if news != PeerNews::None {
            self.reports.push(ClientReport::PeerClosed(session));
        }
        self.queue_read(session);
    }

    /// It is overdue after this time. That never extends a deadline.
    pub fn limit(&mut self, session: SessionId, time: Duration) {
        let deadline = instant() + time;
        if let Some(client) = self.clients.get_mut(&session)
            && client.deadline.is_none_or(|earlier| deadline < earlier)
        {
            if let Some(later) = client.deadline.replace(deadline) {
                self.deadlines.remove(&(later, session));
            }
            self.deadlines.insert((deadline, session));
        }
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    pub fn take_overdue(&mut self) -> Option<SessionId> {
        self.deadline().filter(|at| *at <= instant())?;
        let (_, session) = self.deadlines.pop_first()?;
        self.client(session)?.deadline = None;
        Some(session)
    }

    pub fn set_in_line(&mut self, session: SessionId, is_in_line: bool) {
        self.change_hold(session, |client| client.is_in_line = is_in_line);
    }

    fn end_pause(&mut self, session: SessionId) {
        self.change_hold(session, |client| client.connection.read_paused = false);
    }

    fn change_hold(&mut self, session: SessionId, change: impl FnOnce(&mut HostedClient)) {
        if let Some(client) = self.clients.get_mut(&session) {
            let was_held = client.is_held();
            change(client);
            if client.is_held() != was_held {
                self.reports.push(ClientReport::Held(session, !was_held));
                // The end of a stream can be stuck behind bytes that are not read.
                if !std::mem::replace(&mut client.is_probed, true) {
                    client.connection.keep_alive();
                }
            }
        }
    }

    pub fn has_resumed(&self) -> bool {
        !self.resumed.is_empty()
    }

    pub fn has_output(&self) -> bool {
        !self.dirty.is_empty() || !self.portions.is_empty()
    }

    /// Sends all unsent bytes, as far as the sockets take them. The lease is checked before each write.
    pub fn flush(&mut self, lease: Lease) {
        for _ in 0..PORTIONS_MAX {
            if let Some(session) = self.portions.pop_front() {
                self.touch(session);
            }
        }
        for session in std::mem::take(&mut self.dirty) {
            self.send(session, lease);
        }
    }

    fn send(&mut self, session: SessionId, lease: Lease) {
        let Some(client) = self.clients.get_mut(&session) else {
            return;
        };
        let connection = &mut client.connection;
        connection.dirty = connection.has_output() && !lease.holds();
        if connection.dirty {
            connection.end_splices(0);
            self.dirty.push(session);
        } else {
            match connection.flush() {
                SocketFlush::All => self.spare.keep(connection.take_drained()),
                SocketFlush::Portion if !self.portions.contains(&session) => {
                    self.portions.push_back(session);
                }
                SocketFlush::Portion | SocketFlush::Partial => {}
                SocketFlush::Broken => {
                    connection.drop_output();
                    connection.is_reset = true;
                    if !std::mem::replace(&mut client.is_broken, true) {
                        self.broken.push(session);
                    }
                }
            }
        }
        let unsent = connection.held_output();
        if connection.backpressured && unsent <= connection.backpressure_bytes(&self.limits) {
            connection.backpressured = false;
            self.resumed.push(session);
        }
        self.output.set_unsent(session, unsent);
        let is_awaited = std::mem::take(&mut client.is_asked)
            || unsent != client.reported_bytes
            || connection.pending_close.is_some() && unsent != client.counted_bytes;
        self.is_awaited |= is_awaited;
        // A report for each small message would cost the reactor a fifteenth of its time.
        let is_due =
            is_awaited || client.counted_bytes - unsent > unnoticed_bytes(&self.limits) / 2;
        // The progress of a broken socket would make the core resume its deliveries.
        if is_due && !client.is_broken {
            self.progress.push(client.take_progress(unsent));
        }
        self.queue_read(session);
    }
}

impl Connections for HostedClients {
    fn out(&mut self, session: SessionId) -> &mut Vec<u8> {
        let Some(client) = self.clients.get_mut(&session) else {
            self.discarded.clear();
            return &mut self.discarded;
        };
        let connection = &mut client.connection;
        if !std::mem::replace(&mut connection.dirty, true) {
            self.dirty.push(session);
        }
        self.spare.prepare(connection, self.dirty.len());
        connection.out_mut()
    }

    fn append_shared(&mut self, session: SessionId, bytes: SharedBytes) {
        if let Some(client) = self.touch(session) {
            client.connection.append_shared(bytes);
        }
    }

    fn tls_identity(&self, session: SessionId) -> TlsIdentity {
        let client = self.clients.get(&session);
        client.map_or(TlsIdentity::Plain, |it| it.connection.tls_identity())
    }

    fn set_end_reason(&mut self, session: SessionId, reason: &str) {
        (self.reports).push(ClientReport::EndReason(session, reason.into()));
    }

    fn log_refusal(&mut self, session: SessionId, reason: fmt::Arguments<'_>) {
        (self.reports).push(ClientReport::Refusal(session, reason.to_string()));
    }

    fn change_refused(&mut self, session: SessionId, change: RefusedChange) {
        (self.reports).push(ClientReport::RefusedChange(session, change));
    }

    fn unsent(&self, session: SessionId) -> usize {
        let client = self.clients.get(&session);
        client.map_or(0, |it| it.connection.unsent())
    }

    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        Some(&mut self.output)
    }

    fn close(&mut self, session: SessionId, closing: CloseMode) {
        if let Some(client) = self.touch(session) {
            // The mode decides whether it is still read.
            client.connection.pending_close = Some(PendingClose {
                closing,
                deadline: instant(),
                peer_closed: false,
            });
            let end = match closing {
                CloseMode::Now => SocketEnd::Now,
                CloseMode::AfterFlush => SocketEnd::Lingering(WriteSide::ClosesAfterFlush),
                CloseMode::AwaitPeer => SocketEnd::Lingering(WriteSide::WaitsForPeer),
                CloseMode::Grace { limit_ms } => {
                    return self.limit(session, Duration::from_millis(limit_ms));
                }
            };
            self.ending.push_back((session, end));
        }
    }

    fn resume(&mut self, session: SessionId) {
        self.resumed.push(session);
    }

    fn pause_reading(&mut self, session: SessionId) {
        self.change_hold(session, |client| client.connection.read_paused = true);
    }

    fn resume_reading(&mut self, session: SessionId) {
        self.end_pause(session);
        self.resumed.push(session);
    }
}

impl ConnectionBuffers for HostedClients {
    fn take_resumed(&mut self) -> Vec<SessionId> {
        std::mem::take(&mut self.resumed)
    }

    fn take_unread(&mut self, session: SessionId) -> PaddedBytes {
        let client = self.client(session);
        client.map_or_else(PaddedBytes::default, |it| it.connection.take_unread())
    }

    fn keep_unread(&mut self, session: SessionId, bytes: PaddedBytes, consumed: usize) {
        if let Some(client) = self.clients.get_mut(&session) {
            client.connection.keep_unread(bytes, consumed);
            client.connection.note_backpressure(&self.limits);
            self.queue_read(session);
        }
    }

    /// The core pauses deliveries before they are sent here.
    fn relieve(&mut self, _commands: &mut CommandBatch) {}

    fn output_budget(&self) -> Option<&OutputBudget> {
        Some(&self.output)
    }

    fn measure_unsent(&mut self, session: SessionId) -> Option<usize> {
        Some(self.client(session)?.connection.held_output())
    }

    fn is_reset(&self, session: SessionId) -> bool {
        let client = self.clients.get(&session);
        client.is_some_and(|it| it.connection.is_reset)
    }

    fn is_read_paused(&self, session: SessionId) -> bool {
        let client = self.clients.get(&session);
        client.is_some_and(|it| it.connection.read_paused)
    }
}
