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
//! With I/O threads, each worker has a further instance: see the module `moving`. So has each worker of a
//! cluster: see `exporting`.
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
mod channel_end;
mod client;
mod closing;
mod collecting;
mod confirms;
mod connection;
mod consumer;
mod consumer_timeout;
mod consuming;
mod coordinator;
mod counts;
mod declaring;
mod delivery;
mod direct_reply;
mod events;
mod exchange;
mod firehose;
mod handshake;
mod heartbeats;
mod input;
mod moving;
mod operated;
mod parked;
mod pending;
mod publish;
mod queue;
mod records;
mod refused_change;
mod rehearsal;
mod renewal;
mod report;
mod revocation;
mod settings;
mod settling;
mod slot;
mod stomp;
mod tables;
mod token;
mod topology_events;
mod transaction;
mod unsettled;
mod window;

use std::sync::Arc;

use ::settings::StompConfig;
use amqp::AmqpLimits;
use broker::event::Event;
use broker::id::{SessionId, Token};
use broker::topology::TopologyFact;
use declarations::rabbitmq::federation;
use declarations::rabbitmq::parameter::CLUSTER_NAME;
use gateway::frontend::{Alarms, Context, Frontend, FrontendHooks, Peer, Protocol};
use gateway::operated::FrontendTable;
use gateway::served::{FrontendSeed, WorkerReach};
use gateway::shell::{CloseReason, Connection, Input, Service, Shell, Signal};
use jms::SharedJms;

use connection::{AmqpConnection, AmqpScope};
use coordinator::AmqpCoordinator;
use input::AmqpInput;
use slot::AmqpSlot;

use crate::stomp::StompAdapter;

pub use settings::AmqpSettings;
pub use token::is_confirmed;

/// The state of all AMQP connections.
pub struct AmqpFrontend {
    shared: AmqpCoordinator,
    shell: Shell<AmqpSlot>,
}

impl AmqpFrontend {
    pub fn new(settings: AmqpSettings) -> AmqpFrontend {
        AmqpFrontend {
            shared: AmqpCoordinator::new(settings),
            shell: Shell::default(),
        }
    }

    /// Has the generic shell compiled in this crate, for speed. The caller may be compiled for size.
    pub fn boxed(self) -> Box<dyn Frontend> {
        Box::new(self)
    }

    /// Sets what STOMP clients need. `jms` is the state that the OpenWire front end has, too.
    pub fn with_stomp(mut self, settings: StompConfig, jms: SharedJms) -> AmqpFrontend {
        (self.shared.stomp, self.shared.jms) = (Arc::new(settings), jms);
        self
    }

    fn scope<'a, 'c>(&'a mut self, cx: &'a mut Context<'c>) -> AmqpScope<'a, 'c> {
        let (shared, shell) = (&mut self.shared, &mut self.shell.state);
        AmqpScope { cx, shared, shell }
    }

    #[inline]
    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut AmqpSlot, &mut AmqpScope<'_, '_>) -> T,
    ) -> Option<T> {
        let shared = &mut self.shared;
        self.shell.with(session, cx, |slot, shell, cx| {
            let scope = &mut AmqpScope { cx, shared, shell };
            if slot.stomp.is_some() {
                scope.shared.swap_counters();
            }
            let done = work(slot, scope);
            match &mut slot.stomp {
                None => slot.input.update(&mut slot.connection, scope),
                Some(stomp) => {
                    stomp.update(&mut slot.connection, scope);
                    scope.shared.swap_counters();
                }
            }
            done
        })
    }
}

impl FrontendHooks for AmqpFrontend {
    /// A message that may be returned has a token, too.
    fn confirmed_tokens(&self) -> fn(Token) -> bool {
        token::is_confirmed
    }

    fn seed(&self) -> Option<FrontendSeed> {
        Some(self.seed_for_worker())
    }

    fn export(
        &mut self,
        session: SessionId,
        to: WorkerReach,
        cx: &mut Context<'_>,
    ) -> Option<Vec<u8>> {
        self.remove_for_worker(session, to, cx)
    }

    fn import(&mut self, session: SessionId, peer: Peer, state: &[u8], cx: &mut Context<'_>) {
        self.add_exported(session, peer, state, cx);
    }
}

impl Service for AmqpFrontend {
    const TABLES: &'static [FrontendTable<Self>] = tables::TABLES;

    fn shell(&self) -> &Shell<impl Connection> {
        &self.shell
    }

    fn shell_mut(&mut self) -> &mut Shell<impl Connection> {
        &mut self.shell
    }

    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let settings = &self.shared.settings;
        let limits = AmqpLimits {
            message_size_max: settings.amqp.max_message_size,
            ..AmqpLimits::default()
        };
        let token_bytes = cx.access.token_bytes_max();
        let slot = AmqpSlot {
            input: AmqpInput::new(limits, token_bytes),
            stomp: (peer.protocol == Protocol::Stomp)
                .then(|| Box::new(StompAdapter::new(&self.shared.stomp, token_bytes, cx))),
            connection: AmqpConnection::new(session, peer, settings, cx),
        };
        self.shell.insert(session, slot);
    }

    fn read(
        &mut self,
        session: SessionId,
        input: Input<'_>,
        cx: &mut Context<'_>,
    ) -> Option<usize> {
        self.with(session, cx, |slot, scope| slot.read(input, scope))
    }

    fn on_event(&mut self, session: SessionId, event: Event, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| slot.event(event, scope));
    }

    fn on_run(&mut self, session: SessionId, events: &[Event], cx: &mut Context<'_>) -> usize {
        let taken = self.with(session, cx, |slot, scope| slot.take_run(events, scope));
        taken.unwrap_or(0)
    }

    fn on_signal(&mut self, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| slot.signal(signal, scope));
    }

    /// Caches are keyed by versions of the topology, so nothing must be invalidated.
    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        if self.shared.is_first {
            self.scope(cx).announce_change(fact);
        }
        match fact {
            TopologyFact::QueueRemoved { .. } if self.shared.is_first => {
                self.shared.counts.count_deleted_queue();
            }
            // A downstream reads the name when it connects, and needs it to recognise loops.
            TopologyFact::ParameterSet { name, .. } | TopologyFact::ParameterRemoved { name }
                if &**name == CLUSTER_NAME =>
            {
                let links = self.shell.sessions(|slot| {
                    let name = slot.connection.client.provided_name();
                    name.starts_with(federation::LINK_CONNECTION)
                });
                let reason = CloseReason::Operator("the cluster has a new name");
                self.close_all(&links, reason, cx);
            }
            _ => {}
        }
    }

    fn on_alarms(&mut self, before: Alarms, cx: &mut Context<'_>) {
        let alarms = self.shell.state.server_alarms();
        if self.shared.is_first {
            self.scope(cx).announce_alarms(before, alarms);
        }
    }

    fn before_batch_end(&mut self, cx: &mut Context<'_>) {
        if self.shared.is_first {
            self.scope(cx).remember_topology();
        }
    }
}
