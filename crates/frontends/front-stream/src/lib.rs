//! The front end of RabbitMQ's stream protocol.
//!
//! ```text
//! Publish ── publishing ── unpacking ──▶ one append for a run of entries ── confirms ──▶ PublishConfirm
//! Subscribe ── subscriptions ── group ──▶ a consumer whose credit counts chunks ── chunks ──▶ Deliver
//! ```
//!
//! A stream is a queue. Stored offsets and the sequences of publishers are its bookmarks, and the broker drops
//! duplicates. Publishers, subscriptions and groups exist only here: they end with their connection or the lead, and
//! clients restore them.
//!
//! Publish, Credit and StoreOffset need no answer of the broker. A request that needs one holds back the rest of the
//! connection's input, so requests are answered in their order.
//!
//! # Invariants
//!
//! - Each published entry gets one confirm or one error while its connection lasts, in the order of its publisher.
//! - A publisher with a name stores nothing behind a refused entry until it is declared again.
//! - At most one member of a group reads. An open ConsumerUpdate holds back no input.
//! - One batch is unpacked at a time, and a turn unpacks a limited amount.
//! - An idle connection has one timer. Only a stop and the deletion of a virtual host walk all connections.
//!
//! # Caveats
//!
//! During an alarm, a connection is not read beyond its next Publish. Messages are not traced, as in RabbitMQ.

mod allowances;
mod changes;
mod chunks;
mod closing;
mod confirms;
mod connection;
mod group;
mod handshake;
mod input;
mod limits;
mod lookups;
mod membership;
mod observation;
mod operated;
mod publishers;
mod publishing;
mod rehearsal;
mod settings;
mod shared;
mod subscriptions;
mod token;
mod tracking;

use broker::event::Event;
use broker::id::{Millis, QueueId, SessionId};
use broker::map::IdMap;
use broker::topology::TopologyFact;
use gateway::access::{Denied, User, locked_out};
use gateway::clock::Clocks;
use gateway::frontend::{Alarms, Context, Frontend, FrontendHooks, Peer, ProcessMemory};
use gateway::report::ConsumerReport;

use connection::StreamConnection;
use input::StreamWait;
use limits::STEPS_PER_TICK_MAX;
use shared::{StreamScope, StreamShared};

pub use settings::StreamSettings;

/// The state of all connections of the stream protocol.
pub struct StreamFrontend {
    shared: StreamShared,
    /// A connection stays until its socket is closed and its messages are stored.
    connections: IdMap<SessionId, Box<StreamConnection>>,
}

impl StreamFrontend {
    pub fn new(settings: StreamSettings) -> StreamFrontend {
        StreamFrontend {
            shared: StreamShared::new(settings),
            connections: IdMap::default(),
        }
    }

    /// Runs `work` on one connection, and then what that has caused for others.
    fn with(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut StreamConnection, &mut StreamScope<'_, '_>),
    ) {
        self.with_one(session, cx, work);
        loop {
            if let Some(((session, id), step)) = self.shared.group_steps.pop_front() {
                self.with_one(session, cx, |it, scope| it.take_step(id, step, scope));
            } else if let Some((session, bytes)) = self.shared.room.admit_next() {
                self.with_one(session, cx, |it, _| it.admitted(bytes));
            } else {
                return;
            }
        }
    }

    fn with_one(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut StreamConnection, &mut StreamScope<'_, '_>),
    ) {
        let Some(connection) = self.connections.get_mut(&session) else {
            return;
        };
        cx.names = cx.topology.scope(connection.namespace);
        let shared = &mut self.shared;
        let scope = &mut StreamScope { cx, shared };
        work(connection, scope);
        connection.proceed(scope);
        if connection.is_gone() {
            self.connections.remove(&session);
        }
    }

    fn close_all(&mut self, mut sessions: Vec<SessionId>, reason: &str, cx: &mut Context<'_>) {
        sessions.sort_unstable();
        // No member becomes active only to be closed.
        for session in &sessions {
            self.with_one(*session, cx, |it, scope| it.close(reason, scope));
        }
        if let Some(last) = sessions.last() {
            self.with(*last, cx, |_, _| ());
        }
    }

    fn stream_removed(&mut self, stream: QueueId, cx: &mut Context<'_>) {
        if let Some(clients) = self.shared.streams.remove(&stream) {
            for session in clients.uses.into_keys() {
                self.with(session, cx, |it, scope| it.leave_stream(stream, scope));
            }
        }
    }

    fn access_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        if let Some((user, state)) = locked_out(fact) {
            let reason = format!("user \"{user}\" is {state}");
            return self.close_all(self.shared.sessions_of(user), &reason, cx);
        }
        let user = match fact {
            TopologyFact::UserSet(spec) => &spec.name,
            TopologyFact::PermissionSet(spec) => &spec.user,
            TopologyFact::PermissionRemoved { user, .. } => user,
            _ => return,
        };
        let sessions = self.shared.sessions_of(user);
        self.shared.unreviewed.extend(sessions);
    }
}

impl FrontendHooks for StreamFrontend {
    fn memory_measured(&mut self, memory: ProcessMemory) {
        self.shared.room.follow(memory);
    }
}

impl Frontend for StreamFrontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let shared = &mut self.shared;
        let connection = StreamConnection::new(session, peer, &mut StreamScope { cx, shared });
        self.connections.insert(session, Box::new(connection));
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let mut consumed = bytes.len();
        self.with(session, cx, |it, scope| consumed = it.read(bytes, scope));
        consumed
    }

    fn rights_decided(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |it, _| it.end_wait(&input::StreamWait::Rights));
    }

    fn login_finished(
        &mut self,
        session: SessionId,
        result: Result<User, Denied>,
        cx: &mut Context<'_>,
    ) {
        self.with(session, cx, |it, scope| it.login_finished(result, scope));
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        if let Some(session) = event.session() {
            self.with(session, cx, |it, scope| it.event(event, scope));
        }
    }

    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        match fact {
            TopologyFact::QueueRemoved { id } => self.stream_removed(*id, cx),
            TopologyFact::NamespaceClosed { id } => {
                let inside = self
                    .connections
                    .values()
                    .filter(|it| it.is_open() && it.namespace == *id);
                self.close_all(
                    inside.map(|it| it.session).collect(),
                    "the vhost is deleted",
                    cx,
                );
            }
            _ if fact.changes_access() => self.access_changed(fact, cx),
            _ => {}
        }
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, StreamConnection::socket_closed);
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        for _ in 0..STEPS_PER_TICK_MAX {
            if let Some(session) = self.shared.timers.take_due(cx.now) {
                self.with(session, cx, StreamConnection::on_timer);
            } else if let Some(session) = self.shared.unreviewed.pop_first() {
                self.with(session, cx, StreamConnection::review_rights);
            } else {
                break;
            }
        }
        self.shared.lookups.refill();
        for session in self.shared.lookups.take_line() {
            self.with(session, cx, |it, _| it.end_wait(&StreamWait::Lookups));
        }
        self.shared.unpacking.refill();
        while let Some(session) = self.shared.unpacking.take_next() {
            self.with(session, cx, StreamConnection::called_to_unpack);
        }
    }

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        let shared = &self.shared;
        match shared.unpacking.is_used_up()
            || shared.lookups.is_used_up()
            || !shared.unreviewed.is_empty()
        {
            true => Some(Millis(0)),
            false => shared.timers.deadline(None),
        }
    }

    fn time_skipped(&mut self, ms: u64, _cx: &mut Context<'_>) {
        self.shared.timers.time_skipped(ms);
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        while let Some(session) = self.shared.unfinished.pop_front() {
            self.with(session, cx, StreamConnection::finish);
        }
        self.shared.last_chunk.trim();
    }

    fn alarms_changed(&mut self, alarms: Alarms, cx: &mut Context<'_>) {
        self.shared.alarms = alarms;
        if !alarms.any() {
            for session in std::mem::take(&mut self.shared.blocked) {
                self.with(session, cx, |it, _| it.end_wait(&StreamWait::Alarm));
            }
        }
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        let sessions = self.connections.keys().copied().collect();
        self.close_all(sessions, "the broker is stopping", cx);
    }

    fn take_log_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.shared.log_lines)
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.with(session, cx, |it, scope| it.close(reason, scope));
    }

    fn consumer_reports(
        &self,
        session: SessionId,
        skipped: usize,
        count_max: usize,
    ) -> Vec<ConsumerReport> {
        let reports = self.subscription_reports(session, skipped).take(count_max);
        reports.map(|it| it.as_consumer()).collect()
    }
}
