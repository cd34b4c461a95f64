//! The AMQP 0-9-1 front end: translates between RabbitMQ's clients and the broker, and answers as
//! RabbitMQ does.
//!
//! A connection is one session, shared by its channels. [`AmqpInput`] reads its frames,
//! [`AmqpConnection`] handles them, and [`AmqpCoordinator`] has what all connections share.
//!
//! A method that needs an answer from the broker (declare, get, consume) suspends its channel until
//! the answer arrives, because clients rely on the order of answers. Other channels continue.
//! Publishes, acks and confirms never wait: they are collected during a batch and sent when it
//! ends.
//!
//! Clients of RabbitMQ's dialect of STOMP are served by the same connections: see the module `stomp`.
//!
//! Invariants:
//!
//! - Every refusal is an `AmqpError`; `error.rs` has RabbitMQ's codes and texts. A refused method
//!   changes nothing.
//! - A channel keeps a delivery tag until it has sent the delivery's settlement to the broker.
//! - channel.close-ok and connection.close-ok follow a barrier: the acks before them are durable.
//! - Everything a peer can grow is limited by `settings.rs` or by the protocol crate.
//!
//! Caveat: without a prefetch limit a consumer gets at most a million unsettled deliveries.
//! `docs/reference/limitations.md` lists everything that is missing.

mod answers;
mod channel;
mod client;
mod closing;
mod collecting;
mod confirms;
mod connection;
mod consumer;
mod consumer_timeout;
mod consuming;
mod coordinator;
mod delivery;
mod direct_reply;
mod events;
mod exchange;
mod firehose;
mod handshake;
mod heartbeats;
mod input;
mod operated;
mod parked;
mod pending;
mod publish;
mod queue;
mod refused_change;
mod rehearsal;
mod renewal;
mod report;
mod settings;
mod settling;
mod stomp;
mod tables;
mod token;
mod topology_events;
mod transaction;
mod unsettled;
mod window;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::tables::TABLES;
use amqp::AmqpLimits;
use broker::command_batch::Command;
use broker::event::Event;
use broker::id::NamespaceId;
use broker::id::{Millis, SessionId, Token};
use broker::map::IdMap;
use broker::shared_table::SharedTable;
use broker::shared_table::TableReport;
use broker::topology::Topology;
use broker::topology::TopologyFact;
use declarations::rabbitmq::federation;
use declarations::rabbitmq::parameter::CLUSTER_NAME;
use gateway::access::{Denied, User};
use gateway::clock::Clocks;
use gateway::frontend::{Alarms, Context, Frontend, FrontendHooks, Peer, Protocol};
use gateway::report::ConsumerReport;
use jms::SharedJms;

use connection::{AmqpConnection, AmqpScope};
use consumer_timeout::OverdueDeliveries;
use coordinator::AmqpCoordinator;
use input::AmqpInput;

use crate::stomp::StompAdapter;

pub use crate::stomp::RabbitmqStompSettings;
pub use settings::AmqpSettings;

/// RabbitMQ's text when it stops.
const SHUTDOWN_REASON: &str = "broker forced connection closure with reason 'shutdown'";

/// The state of all AMQP connections.
pub struct AmqpFrontend {
    shared: AmqpCoordinator,
    connections: IdMap<SessionId, AmqpConnectionSlot>,
    timers: BTreeSet<(Millis, SessionId)>,
    /// Connections with something to send when the batch ends.
    collected: Vec<SessionId>,
}

struct AmqpConnectionSlot {
    input: AmqpInput,
    /// Takes the place of `input` if the client speaks STOMP.
    stomp: Option<Box<StompAdapter>>,
    connection: AmqpConnection,
    /// The entry of this connection in `timers`.
    timer: Option<Millis>,
    /// Whether `collected` contains this connection.
    is_collected: bool,
}

impl AmqpFrontend {
    pub fn new(settings: AmqpSettings) -> AmqpFrontend {
        AmqpFrontend {
            shared: AmqpCoordinator::new(settings),
            connections: IdMap::default(),
            timers: BTreeSet::new(),
            collected: Vec::new(),
        }
    }

    /// Sets what STOMP clients need. `jms` is the state that the OpenWire front end has, too.
    pub fn with_stomp(mut self, settings: RabbitmqStompSettings, jms: SharedJms) -> AmqpFrontend {
        (self.shared.stomp, self.shared.jms) = (Arc::new(settings), jms);
        self
    }

    pub fn connection_count(&self) -> usize {
        self.connections.len()
    }

    /// Sorted, because the order of their effects is visible.
    fn sessions(&self) -> Vec<SessionId> {
        let mut sessions: Vec<_> = self.connections.keys().copied().collect();
        sessions.sort_unstable();
        sessions
    }

    /// Closes the connections for which there is a reason.
    fn disconnect_all(
        &mut self,
        cx: &mut Context<'_>,
        reason: impl Fn(&AmqpConnection) -> Option<String>,
    ) {
        for session in self.sessions() {
            self.with(session, cx, |slot, scope| {
                if let Some(reason) = reason(&slot.connection) {
                    slot.connection.disconnect(&reason, scope);
                }
            });
        }
    }

    /// Runs `work` on one connection and updates `timers` and `collected`.
    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut AmqpConnectionSlot, &mut AmqpScope<'_, '_>) -> T,
    ) -> Option<T> {
        let slot = self.connections.get_mut(&session)?;
        cx.names = cx.topology.scope(slot.connection.namespace);
        let mut scope = AmqpScope {
            cx,
            shared: &mut self.shared,
        };
        if slot.stomp.is_some() {
            scope.shared.swap_counters();
        }
        let done = work(slot, &mut scope);
        let timer = match &mut slot.stomp {
            None => {
                slot.input.update(&mut slot.connection, &mut scope);
                slot.connection.heartbeats.timer()
            }
            Some(stomp) => {
                stomp.update(&mut slot.connection, &mut scope);
                scope.shared.swap_counters();
                stomp.timer()
            }
        };
        if slot.timer != timer {
            if let Some(at) = slot.timer {
                self.timers.remove(&(at, session));
            }
            slot.timer = timer;
            if let Some(at) = timer {
                self.timers.insert((at, session));
            }
        }
        if slot.connection.collected.has_work() && !slot.is_collected {
            slot.is_collected = true;
            self.collected.push(session);
        }
        Some(done)
    }
}

impl FrontendHooks for AmqpFrontend {
    /// A message that may be returned has a token, too.
    fn is_confirmed(&self, token: Token) -> bool {
        token::is_confirmed(token)
    }
}

impl Frontend for AmqpFrontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let settings = &self.shared.settings;
        let limits = AmqpLimits {
            message_size_max: settings.message_size_max,
            ..AmqpLimits::default()
        };
        let token_bytes = cx.access.token_bytes_max();
        let slot = AmqpConnectionSlot {
            input: AmqpInput::new(limits, token_bytes),
            stomp: (peer.protocol == Protocol::Stomp)
                .then(|| Box::new(StompAdapter::new(&self.shared.stomp, token_bytes, cx.now))),
            connection: AmqpConnection::new(session, peer, settings, cx.now),
            timer: None,
            is_collected: false,
        };
        self.connections.insert(session, slot);
        self.with(session, cx, |_, _| ());
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let consumed = self.with(session, cx, |slot, scope| {
            if let Some(stomp) = &mut slot.stomp {
                return stomp.read(bytes, &mut slot.connection, scope);
            }
            if slot.connection.passes_on(bytes, scope) {
                return 0;
            }
            slot.connection.heartbeats.count_input(scope.cx.now);
            slot.input.read(bytes, &mut slot.connection, scope)
        });
        consumed.unwrap_or(bytes.len())
    }

    fn showed_life(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| match &mut slot.stomp {
            None => slot.connection.heartbeats.count_input(scope.cx.now),
            Some(stomp) => stomp.count_input(scope.cx.now),
        });
    }

    fn rights_decided(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| match &mut slot.stomp {
            None => slot.input.rights_decided(&mut slot.connection, scope),
            Some(stomp) => stomp.rights_decided(&mut slot.connection, scope),
        });
    }

    fn login_finished(
        &mut self,
        session: SessionId,
        result: Result<User, Denied>,
        cx: &mut Context<'_>,
    ) {
        self.with(session, cx, |slot, scope| match &mut slot.stomp {
            None => slot.connection.login_finished(result, scope),
            Some(stomp) => stomp.login_finished(result, &mut slot.connection, scope),
        });
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        match event {
            Event::Deliver(delivery) => {
                self.with(delivery.session, cx, |slot, scope| match &mut slot.stomp {
                    None => slot.connection.deliver(&delivery, scope),
                    Some(stomp) => stomp.deliver(&delivery, &mut slot.connection, scope),
                });
            }
            Event::Stored { session, token, .. } => {
                self.with(session, cx, |slot, _| slot.connection.stored(token));
            }
            Event::Unroutable {
                session,
                token,
                message,
            } => {
                self.with(session, cx, |slot, scope| {
                    slot.connection.lost_route(token, message, scope);
                });
            }
            Event::Done {
                session,
                token,
                result,
            } => {
                self.with(session, cx, |slot, scope| {
                    slot.connection.answered(token, result, scope);
                });
            }
            Event::Got {
                session,
                token,
                delivery,
                ready,
            } => {
                self.with(session, cx, |slot, scope| {
                    slot.connection.get_answered(token, delivery, ready, scope);
                });
            }
            Event::Ready { session, consumer } => {
                self.with(session, cx, |slot, _| slot.connection.ready(consumer));
            }
            Event::Cancelled { session, consumer } => {
                self.with(session, cx, |slot, scope| {
                    slot.connection.cancelled(consumer, scope);
                });
            }
            Event::TimedOut {
                session,
                consumer,
                queue,
                positions,
                timeout_ms,
            } => {
                let overdue = OverdueDeliveries {
                    queue,
                    positions,
                    timeout_ms,
                };
                self.with(session, cx, |slot, scope| {
                    slot.connection.timed_out(consumer, overdue, scope);
                });
            }
            Event::BrowseEnded { session, consumer } => {
                self.with(session, cx, |slot, scope| {
                    if let Some(stomp) = &mut slot.stomp {
                        stomp.browse_ended(consumer, &slot.connection, scope);
                    }
                });
            }
            // This front end reads no partitions; changes arrive through `topology_changed`.
            Event::Read { .. } | Event::Removed { .. } | Event::Changed(_) => {}
            // It shows no annotations, drains no consumer and watches none.
            Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. } => {}
        }
    }

    /// Closes the connections of a deleted virtual host or user. Caches are keyed by versions of the
    /// topology, so nothing must be invalidated.
    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        let (shared, events) = (&mut self.shared, &mut *cx);
        AmqpScope { cx: events, shared }.announce_change(fact);
        if let TopologyFact::QueueRemoved { .. } = fact {
            self.shared.opened.queues_deleted += 1;
        }
        if let TopologyFact::NamespaceClosed { id } = fact {
            self.disconnect_all(cx, |connection| {
                let vhost = &connection.vhost;
                (connection.namespace == *id).then(|| format!("vhost '{vhost}' is deleted"))
            });
        }
        // A downstream reads the name when it connects, and needs it to recognise loops.
        if let TopologyFact::ParameterSet { name, .. } | TopologyFact::ParameterRemoved { name } =
            fact
            && &**name == CLUSTER_NAME
        {
            self.disconnect_all(cx, |connection| {
                let name = connection.client.provided_name();
                let is_link = name.starts_with(federation::LINK_CONNECTION);
                is_link.then(|| "the cluster has a new name".to_owned())
            });
        }
        if let Some((name, state)) = gateway::access::locked_out(fact) {
            self.disconnect_all(cx, |connection| {
                (*connection.client.user_id() == *name).then(|| format!("user '{name}' is {state}"))
            });
        }
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| {
            if let Some(stomp) = &mut slot.stomp {
                stomp.closed(&mut slot.connection, scope);
            }
            slot.connection.heartbeats.stop();
            slot.connection.end(None, scope);
        });
        self.connections.remove(&session);
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        while let Some((at, session)) = self.timers.first().copied()
            && at <= now
        {
            self.with(session, cx, |slot, scope| {
                if let Some(stomp) = &mut slot.stomp {
                    return stomp.on_timer(&mut slot.connection, scope);
                }
                // While the server does not read the socket, heartbeats are missing.
                if slot.input.is_read_paused() || slot.connection.is_paused() {
                    slot.connection.heartbeats.count_input(scope.cx.now);
                }
                slot.connection.on_timer(scope);
            });
        }
    }

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        self.timers.first().map(|(at, _)| *at)
    }

    fn time_skipped(&mut self, ms: u64, cx: &mut Context<'_>) {
        for session in self.sessions() {
            self.with(session, cx, |slot, _| match &mut slot.stomp {
                None => slot.connection.heartbeats.time_skipped(ms),
                Some(stomp) => stomp.time_skipped(ms),
            });
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        let shared = &mut self.shared;
        shared.attaching.clear();
        AmqpScope { cx, shared }.remember_topology();
        for session in std::mem::take(&mut self.collected) {
            self.with(session, cx, |slot, scope| {
                slot.is_collected = false;
                slot.connection.finish(scope);
            });
        }
    }

    /// During an alarm, a connection is blocked at its next publish, which stays in its socket;
    /// connections that only consume continue. A blocked client is not notified again if the reason
    /// changes.
    fn alarms_changed(&mut self, alarms: Alarms, cx: &mut Context<'_>) {
        let before = std::mem::replace(&mut self.shared.alarms, alarms);
        let shared = &mut self.shared;
        AmqpScope { cx, shared }.announce_alarms(before, alarms);
        if alarms.any() {
            return;
        }
        for session in self.sessions() {
            self.with(session, cx, |slot, scope| slot.connection.unblock(scope));
        }
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        for session in self.sessions() {
            self.disconnect(session, SHUTDOWN_REASON, cx);
        }
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| {
            slot.connection.disconnect(reason, scope)
        });
    }

    fn consumer_reports(
        &self,
        session: SessionId,
        skipped: usize,
        count_max: usize,
    ) -> Vec<ConsumerReport> {
        let Some(slot) = self.connections.get(&session) else {
            return Vec::new();
        };
        let consumers = slot.connection.consumer_reports();
        consumers.skip(skipped).take(count_max).collect()
    }

    fn table_reports(&self, topology: &Topology) -> Vec<TableReport> {
        let tables = TABLES.iter();
        tables
            .map(|table| table.report((table.usage)(self, topology)))
            .collect()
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

    fn is_tracing(&self, namespace: NamespaceId) -> bool {
        self.shared.traced.contains(&namespace)
    }
}
