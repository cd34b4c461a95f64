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
//! A link settles its pre-settled deliveries when it has written them, because the broker would settle them before
//! they wait for the session's window. An alarm withholds new credit but takes none back, because go-amqp would then
//! compute an unlimited credit. A connection that goes on sending is not read.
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
mod signals;

use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::clock::Clocks;
use gateway::frontend::{CloseMode, Context, Frontend, FrontendHooks, Peer};
use gateway::operated::FrontendTable;
use gateway::shell::{Connection, Input, Service, Shell, Signal};
use jms::SharedJms;

use client::Amqp10ClientState;
use connection::Amqp10Connection;
use error::Amqp10Error;
use scope::Amqp10Scope;
use shared::Amqp10Shared;
use signals::Amqp10Slot;

pub use settings::Amqp10Settings;

/// The state of all AMQP 1.0 connections.
pub struct Amqp10Frontend {
    shared: Amqp10Shared,
    shell: Shell<Amqp10Slot>,
}

impl Amqp10Frontend {
    /// `jms` is the state that the OpenWire front end has, too.
    pub fn new(settings: Amqp10Settings, jms: SharedJms) -> Amqp10Frontend {
        Amqp10Frontend {
            shared: Amqp10Shared::new(settings, jms),
            shell: Shell::default(),
        }
    }

    /// Has the generic shell compiled in this crate, for speed. The caller may be compiled for size.
    pub fn boxed(self) -> Box<dyn Frontend> {
        Box::new(self)
    }

    #[inline]
    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut Amqp10Connection, &mut Amqp10Scope<'_, '_>) -> T,
    ) -> Option<T> {
        self.shell.with(session, cx, |slot, shell, cx| {
            let scope = &mut Amqp10Scope {
                cx,
                shared: &mut self.shared,
                shell,
                client: &mut slot.client,
            };
            let done = work(&mut slot.connection, scope);
            slot.connection.update(scope);
            done
        })
    }
}

impl FrontendHooks for Amqp10Frontend {}

impl Service for Amqp10Frontend {
    const TABLES: &'static [FrontendTable<Self>] = operated::TABLES;

    fn shell(&self) -> &Shell<impl Connection> {
        &self.shell
    }

    fn shell_mut(&mut self) -> &mut Shell<impl Connection> {
        &mut self.shell
    }

    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let mut client = Amqp10ClientState::new(session, peer, cx.names.namespace());
        let limit_ms = self.shared.settings.amqp.handshake_timeout;
        client.liveness.check_in(limit_ms, cx);
        let connection = Amqp10Connection::default();
        let slot = Amqp10Slot { connection, client };
        self.shell.insert(session, slot);
        let mut limits = self.shared.settings.port_limits.iter();
        let is_exceeded = |max: usize| {
            let all = self.shell.iter();
            all.len() > max && all.filter(|it| it.client.peer.local == peer.local).count() > max
        };
        if limits.any(|(port, max)| *port == peer.local.port() && is_exceeded(*max)) {
            let reason = "there are as many as listeners.amqp10_connections_of allows";
            cx.connections.set_end_reason(session, reason);
            cx.connections.close(session, CloseMode::Now);
        }
    }

    fn read(
        &mut self,
        session: SessionId,
        input: Input<'_>,
        cx: &mut Context<'_>,
    ) -> Option<usize> {
        self.with(session, cx, |it, scope| it.read(input, scope))
    }

    fn on_event(&mut self, session: SessionId, event: Event, cx: &mut Context<'_>) {
        self.with(session, cx, |it, scope| it.event(event, scope));
    }

    fn on_signal(&mut self, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>) {
        self.with(session, cx, |it, scope| it.signal(signal, scope));
    }

    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        self.follow_queue(fact, cx);
        if let TopologyFact::QueueRemoved { id } = fact {
            for (session, link) in self.shared.queue_senders.of(*id) {
                self.with(session, cx, |connection, scope| {
                    connection.fail_link(link, &Amqp10Error::queue_deleted(), scope);
                });
            }
        }
    }

    fn next_tick(&self, _: Clocks) -> Option<Millis> {
        self.shared.space_timers.deadline()
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.wake_senders(cx);
    }

    fn before_batch_end(&mut self, cx: &mut Context<'_>) {
        self.wake_senders(cx);
    }
}
