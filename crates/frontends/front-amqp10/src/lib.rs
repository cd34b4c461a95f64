//! The AMQP 1.0 front end, for the clients of RabbitMQ and of ActiveMQ.
//!
//! ```text
//! connection ── session ──┬── incoming link ──▶ TargetNode ──▶ publish
//!                         └── outgoing link ◀── SourceNode ◀── consumer
//! ```
//!
//! The modules `connection`, `session`, `incoming` and `outgoing` are the protocol, and know no dialect. The address
//! of a link chooses one (`address`), and that gives the link its `node`. A connection is one session of the broker.
//!
//! Transfers, dispositions and credit never wait: they are collected during a batch and sent when it ends. An attach,
//! a detach and an end wait for the broker, and so does the rest of the connection's input.
//!
//! Invariants:
//!
//! - An error ends the smallest thing that can carry it: a delivery, a link, a session or the connection.
//! - The answers to detach, end and close follow a barrier: the outcomes before them are durable.
//! - The server uses the client's numbers for channels and handles.
//! - Everything a peer can grow is limited by `settings.rs`.
//!
//! Caveat: a link cannot be recovered. Its unsettled deliveries get their default outcome when it ends.

mod activemq;
mod address;
mod answers;
mod client;
mod connection;
mod error;
mod incoming;
mod node;
mod observation;
mod operated;
mod outgoing;
mod rabbitmq;
mod scope;
mod session;
mod settings;
mod shared;

use std::collections::BTreeSet;

use amqp10::condition;
use broker::command_batch::Command;
use broker::event::Event;
use broker::id::NamespaceId;
use broker::id::{Millis, QueueId, SessionId};
use broker::map::IdMap;
use broker::shared_table::SharedTable;
use broker::shared_table::TableReport;
use broker::topology::Topology;
use broker::topology::TopologyFact;
use gateway::access::{Denied, User, locked_out};
use gateway::clock::Clocks;
use gateway::expiry::EXPIRED;
use gateway::frontend::{Alarms, Context, Frontend, FrontendHooks, Peer};
use gateway::report::ConsumerReport;
use jms::SharedJms;
use operated::TABLES;

use client::Amqp10ClientState;
use connection::Amqp10Connection;
use error::Amqp10Error;
use scope::Amqp10Scope;
use shared::Amqp10Shared;

pub use settings::Amqp10Settings;

/// The state of all AMQP 1.0 connections.
pub struct Amqp10Frontend {
    shared: Amqp10Shared,
    connections: IdMap<SessionId, Box<Amqp10Slot>>,
    timers: BTreeSet<(Millis, SessionId)>,
    /// Connections with something to do when the batch ends.
    unfinished: Vec<SessionId>,
}

struct Amqp10Slot {
    connection: Amqp10Connection,
    client: Amqp10ClientState,
    /// The entry of this connection in `timers`.
    timer: Option<Millis>,
    /// Whether `unfinished` contains this connection.
    is_listed: bool,
}

impl Amqp10Frontend {
    /// `jms` is the state that the OpenWire front end has, too.
    pub fn new(settings: Amqp10Settings, jms: SharedJms) -> Amqp10Frontend {
        Amqp10Frontend {
            shared: Amqp10Shared::new(settings, jms),
            connections: IdMap::default(),
            timers: BTreeSet::new(),
            unfinished: Vec::new(),
        }
    }

    /// Runs `work` on one connection, and updates `timers` and `unfinished`.
    #[inline]
    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut Amqp10Connection, &mut Amqp10Scope<'_, '_>) -> T,
    ) -> Option<T> {
        let slot = &mut **self.connections.get_mut(&session)?;
        cx.names = cx.topology.scope(slot.client.namespace);
        let mut scope = Amqp10Scope {
            cx,
            shared: &mut self.shared,
            client: &mut slot.client,
        };
        let done = work(&mut slot.connection, &mut scope);
        slot.connection.update(&mut scope);

        let timer = slot.client.idle.timer();
        if slot.timer != timer {
            if let Some(at) = std::mem::replace(&mut slot.timer, timer) {
                self.timers.remove(&(at, session));
            }
            self.timers.extend(timer.map(|at| (at, session)));
        }
        if !slot.is_listed && slot.connection.has_work(&slot.client) {
            slot.is_listed = true;
            self.unfinished.push(session);
        }
        Some(done)
    }

    /// In a fixed order, because the order of the effects is visible.
    fn with_each(
        &mut self,
        cx: &mut Context<'_>,
        work: impl Fn(&mut Amqp10Connection, &mut Amqp10Scope<'_, '_>),
    ) {
        let mut sessions = Vec::from_iter(self.connections.keys().copied());
        sessions.sort_unstable();
        for session in sessions {
            self.with(session, cx, &work);
        }
    }

    /// Closes the connections for which there is a reason.
    fn disconnect_all(
        &mut self,
        cx: &mut Context<'_>,
        reason: impl Fn(&Amqp10ClientState) -> Option<String>,
    ) {
        self.with_each(cx, |_, scope| {
            if let Some(reason) = reason(scope.client) {
                scope
                    .client
                    .fail(Amqp10Error::new(condition::CONNECTION_FORCED, reason));
            }
        });
    }

    fn detach_senders_to(&mut self, queue: QueueId, cx: &mut Context<'_>) {
        for (session, link) in self.shared.queue_senders.of(queue) {
            self.with(session, cx, |connection, scope| {
                connection.fail_link(link, &Amqp10Error::queue_deleted(), scope);
            });
        }
    }
}

impl FrontendHooks for Amqp10Frontend {}

impl Frontend for Amqp10Frontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let login_deadline = cx.now.plus(self.shared.settings.handshake_limit_ms);
        let slot = Amqp10Slot {
            connection: Amqp10Connection::default(),
            client: Amqp10ClientState::new(session, peer, cx.names.namespace(), login_deadline),
            timer: None,
            is_listed: false,
        };
        self.connections.insert(session, Box::new(slot));
        self.with(session, cx, |_, _| ());
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let consumed = self.with(session, cx, |connection, scope| {
            connection.read(bytes, scope)
        });
        consumed.unwrap_or(bytes.len())
    }

    fn showed_life(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |_, scope| {
            scope.client.idle.count_input(scope.cx.now)
        });
    }

    fn rights_decided(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |connection, scope| {
            connection.rights_decided();
            connection.follow_undecided(scope);
        });
    }

    fn grants_expired(&mut self, session: SessionId, cx: &mut Context<'_>) {
        let error = Amqp10Error::new(condition::UNAUTHORIZED_ACCESS, EXPIRED);
        self.with(session, cx, |_, scope| scope.client.fail(error));
    }

    fn login_finished(
        &mut self,
        session: SessionId,
        result: Result<User, Denied>,
        cx: &mut Context<'_>,
    ) {
        self.with(session, cx, |connection, scope| {
            connection.login_finished(result, scope)
        });
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        if let Some(session) = event.session() {
            self.with(session, cx, |connection, scope| {
                connection.event(event, scope)
            });
        }
    }

    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        self.follow_queue(fact, cx);
        if let TopologyFact::QueueRemoved { id } = fact {
            self.detach_senders_to(*id, cx);
        }
        if let TopologyFact::NamespaceClosed { id } = fact {
            self.disconnect_all(cx, |client| {
                let is_inside = client.namespace == *id && !client.vhost.is_empty();
                is_inside.then(|| format!("vhost '{}' is deleted", client.vhost))
            });
        }
        if let Some((name, state)) = locked_out(fact) {
            self.disconnect_all(cx, |client| {
                (*client.user_id() == *name).then(|| format!("user '{name}' is {state}"))
            });
        }
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |connection, scope| connection.closed(scope));
        self.connections.remove(&session);
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        self.wake_senders(cx);
        while let Some((at, session)) = self.timers.first().copied()
            && at <= cx.now
        {
            self.with(session, cx, |connection, scope| connection.on_timer(scope));
        }
    }

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        let idle = self.timers.first().map(|(at, _)| *at);
        idle.into_iter()
            .chain(self.shared.space_timers.deadline())
            .min()
    }

    fn time_skipped(&mut self, ms: u64, cx: &mut Context<'_>) {
        self.with_each(cx, |_, scope| scope.client.idle.time_skipped(ms));
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        self.wake_senders(cx);
        let mut unfinished = std::mem::take(&mut self.unfinished);
        for session in unfinished.drain(..) {
            self.with(session, cx, |connection, scope| connection.finish(scope));
            if let Some(slot) = self.connections.get_mut(&session) {
                slot.is_listed = false;
            }
        }
        self.unfinished = unfinished;
    }

    /// During an alarm, senders get no more credit. Input is still read, so consumers continue, until the
    /// connection has used its earlier credit for [`settings::ALARM_BYTES_MAX`].
    fn alarms_changed(&mut self, alarms: Alarms, cx: &mut Context<'_>) {
        self.shared.alarms = alarms;
        if !alarms.any() {
            self.with_each(cx, |connection, scope| {
                scope.client.bytes_during_alarm = 0;
                connection.review_credit(scope);
            });
        }
    }

    fn dismiss(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.with(session, cx, |_, scope| scope.client.dismiss(reason));
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        self.with_each(cx, |_, scope| {
            scope.client.dismiss("the broker is stopping")
        });
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        // Tests of RabbitMQ's clients look for these words. The log gets the reason alone.
        cx.connections.set_end_reason(session, reason);
        let text = format!("Connection forced: \"{reason}\"");
        let error = Amqp10Error::new(condition::CONNECTION_FORCED, text);
        self.with(session, cx, |_, scope| scope.client.fail(error));
    }

    fn consumer_reports(
        &self,
        session: SessionId,
        skipped: usize,
        count_max: usize,
    ) -> Vec<ConsumerReport> {
        let links = self
            .sessions_of(session)
            .flat_map(|it| it.outgoing.values());
        let links = links
            .filter(|link| link.consumer.is_some())
            .skip(skipped)
            .take(count_max);
        Vec::from_iter(links.map(|link| link.consumer_report()))
    }

    fn table_reports(&self, topology: &Topology) -> Vec<TableReport> {
        Vec::from_iter(
            TABLES
                .iter()
                .map(|table| table.report((table.usage)(self, topology))),
        )
    }

    fn free_table(&mut self, table: &str, user: &str, cx: &mut Context<'_>) -> Vec<Command> {
        SharedTable::freeing(TABLES, table).map_or_else(Vec::new, |free| free(self, user, cx))
    }

    fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        match is_on {
            true => self.shared.traced.insert(namespace),
            false => self.shared.traced.remove(&namespace),
        };
    }
}
