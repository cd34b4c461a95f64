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
//! Only a bad frame gets Close. An operator, a revoked right and a stop just close the socket, because the Java
//! client does not connect again after a Close. A member of a group that an alarm holds back gets a heartbeat each
//! second, since only a write finds the end of a socket that is not read.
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
mod signals;
mod subscriptions;
mod token;
mod tracking;

use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::clock::Clocks;
use gateway::frontend::{Context, Frontend, FrontendHooks, Peer, ProcessMemory};
use gateway::operated::FrontendTable;
use gateway::shell::{Connection, Input, Service, Shell, Signal};

use connection::StreamConnection;
use shared::{StreamScope, StreamShared};

pub use settings::StreamSettings;

/// The state of all connections of the stream protocol.
pub struct StreamFrontend {
    shared: StreamShared,
    shell: Shell<StreamConnection>,
}

impl StreamFrontend {
    pub fn new(settings: StreamSettings) -> StreamFrontend {
        StreamFrontend {
            shared: StreamShared::new(settings),
            shell: Shell::default(),
        }
    }

    /// Has the generic shell compiled in this crate, for speed. The caller may be compiled for size.
    pub fn boxed(self) -> Box<dyn Frontend> {
        Box::new(self)
    }

    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut StreamConnection, &mut StreamScope<'_, '_>) -> T,
    ) -> Option<T> {
        let shared = &mut self.shared;
        self.shell.with(session, cx, |connection, shell, cx| {
            let scope = &mut StreamScope { cx, shared, shell };
            let done = work(connection, scope);
            connection.proceed(scope);
            done
        })
    }
}

impl FrontendHooks for StreamFrontend {
    fn memory_measured(&mut self, memory: ProcessMemory) {
        self.shared.room.follow(memory);
    }
}

impl Service for StreamFrontend {
    const TABLES: &'static [FrontendTable<Self>] = &[];

    fn shell(&self) -> &Shell<impl Connection> {
        &self.shell
    }

    fn shell_mut(&mut self) -> &mut Shell<impl Connection> {
        &mut self.shell
    }

    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let (shared, shell) = (&mut self.shared, &mut self.shell.state);
        let scope = &mut StreamScope { cx, shared, shell };
        let connection = StreamConnection::new(session, peer, scope);
        self.shell.insert(session, connection);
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

    fn follow_up(&mut self, cx: &mut Context<'_>) {
        loop {
            if let Some(((session, id), step)) = self.shared.group_steps.pop_front() {
                self.with(session, cx, |it, scope| it.take_step(id, step, scope));
            } else if let Some((session, bytes)) = self.shared.room.admit_next() {
                self.with(session, cx, |it, _| it.admitted(bytes));
            } else {
                return;
            }
        }
    }

    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        if let TopologyFact::QueueRemoved { id } = fact
            && let Some(clients) = self.shared.streams.remove(id)
        {
            for session in clients.uses.into_keys() {
                self.with(session, cx, |it, scope| it.leave_stream(*id, scope));
            }
        }
    }

    fn next_tick(&self, _: Clocks) -> Option<Millis> {
        self.shared.unpacking.is_used_up().then_some(Millis(0))
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.shared.unpacking.refill();
        while let Some(session) = self.shared.unpacking.take_next() {
            self.with(session, cx, StreamConnection::called_to_unpack);
            self.follow_up(cx);
        }
    }

    fn after_batch_end(&mut self, cx: &mut Context<'_>) {
        // Confirms make room for frames that have waited.
        while self.finish_connections(cx) {}
        self.shared.last_chunk.trim();
    }
}
