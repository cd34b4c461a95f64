//! The front end of MQTT 3.1, 3.1.1 and 5.
//!
//! ```text
//! CONNECT ── login ── directory (takeover) ── opening ── resuming (bookmarks, bindings) ── CONNACK
//! PUBLISH ── incoming ── router ──▶ exchange ──▶ queue of a session ── feeds ── deliver ── outgoing ──▶ PUBLISH
//! ```
//!
//! A session is a queue, a subscription is a binding, and the packet identifiers of QoS 2 are bookmarks of the queue.
//! CONNECT reads them, so a session without a connection costs nothing here, and a new lead rebuilds only the `wills`
//! and the members of the shared subscriptions (`groups`). `docs/internals/protocols.md` has the reasons.
//!
//! PUBLISH and its acknowledgements never wait for the broker. CONNECT, SUBSCRIBE and UNSUBSCRIBE do, and so does the
//! rest of the connection's input. A PUBLISH that a failing login backend has not decided is `deferred`.
//!
//! # Invariants
//!
//! - A client id has one connection. The next one gets its session when the broker has ended the one before.
//! - In a durable session, each packet of QoS 2 is sent after the state that it announces is durable.
//! - Answers to PUBLISH and PUBREL keep the order of their packets.
//! - An idle connection has one timer and no buffer. Only a stop of the server walks all connections.
//!
//! # Caveats
//!
//! The identifiers of deliveries with QoS 1 last for one lead. There is no extended authentication, and the server
//! sends no topic aliases.

mod absent_sessions;
mod bindings;
mod census;
mod closing;
mod connection;
mod declined;
mod deferred;
mod deliver;
mod directory;
mod fault;
mod feeds;
mod forbidden_topics;
mod groups;
mod incoming;
mod limits;
mod login;
mod observation;
mod opening;
mod operated;
mod outgoing;
mod payloads;
mod rehearsal;
mod resuming;
mod retained;
mod router;
mod settings;
mod shared;
mod signals;
mod statistics;
mod subscribe;
mod subscriptions;
mod token;
mod will_order;
mod wills;

use broker::event::Event;
use broker::id::{Millis, NamespaceId, SessionId};
use broker::topology::{Topology, TopologyFact};
use gateway::access::locked_out;
use gateway::clock::Clocks;
use gateway::frontend::{Context, Frontend, FrontendHooks, Peer};
use gateway::operated::FrontendTable;
use gateway::shell::{Connection, Input, Service, Shell, Signal};
use jms::SharedJms;
use mqtt::MqttReason;

use absent_sessions::OutdatedSessions;
use connection::MqttConnection;
use fault::MqttFault;
use shared::{MqttOrder, MqttScope, MqttShared, UPKEEP_SESSION};
use token::MqttToken;

pub use login::CertifiedClientId;
pub use settings::MqttSettings;

/// The state of all MQTT connections.
pub struct MqttFrontend {
    shared: MqttShared,
    shell: Shell<MqttConnection>,
    has_begun: bool,
}

impl MqttFrontend {
    /// `jms` has ActiveMQ's authorization.
    pub fn new(settings: MqttSettings, jms: SharedJms) -> MqttFrontend {
        MqttFrontend {
            shared: MqttShared::new(settings, jms),
            shell: Shell::default(),
            has_begun: false,
        }
    }

    /// Has the generic shell compiled in this crate, for speed. The caller may be compiled for size.
    pub fn boxed(self) -> Box<dyn Frontend> {
        Box::new(self)
    }

    /// With a reader, a client must have the id that its certificate names.
    pub fn with_certified_ids(mut self, reader: Option<CertifiedClientId>) -> MqttFrontend {
        self.shared.logins.certified_id = reader;
        self
    }

    fn scope<'a, 'c>(&'a mut self, cx: &'a mut Context<'c>) -> MqttScope<'a, 'c> {
        let (shared, shell) = (&mut self.shared, &mut self.shell.state);
        MqttScope { cx, shared, shell }
    }

    /// Runs `work` on one connection. An error closes it.
    #[inline]
    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut MqttConnection, &mut MqttScope<'_, '_>) -> Result<T, MqttFault>,
    ) -> Option<T> {
        let shared = &mut self.shared;
        self.shell.with(session, cx, |connection, shell, cx| {
            let scope = &mut MqttScope { cx, shared, shell };
            let done = work(connection, scope).map_err(|fault| connection.fail(&fault, scope));
            connection.resume_input(scope);
            done.ok()
        })?
    }

    /// Kept out of [`Service::follow_up`], which runs for each message.
    #[cold]
    fn run_orders(&mut self, cx: &mut Context<'_>) {
        while let Some((session, order)) = self.shared.orders.pop_front() {
            match order {
                MqttOrder::Open => _ = self.with(session, cx, MqttConnection::open),
                MqttOrder::Close(fault) => _ = self.with::<()>(session, cx, |_, _| Err(fault)),
                MqttOrder::Decline(message) => self.decline(session, &message, cx),
            }
        }
    }

    fn fail_all(&mut self, sessions: Vec<SessionId>, fault: &MqttFault, cx: &mut Context<'_>) {
        for session in sessions {
            self.with::<()>(session, cx, |_, _| Err(fault.clone()));
        }
    }
}

impl FrontendHooks for MqttFrontend {}

impl Service for MqttFrontend {
    const TABLES: &'static [FrontendTable<Self>] = &[operated::WAITING_WILLS];

    fn charge_tables(&mut self, topology: &Topology) {
        self.shared.wills.shares.charge_to(topology, 1);
    }

    fn shell(&self) -> &Shell<impl Connection> {
        &self.shell
    }

    fn shell_mut(&mut self) -> &mut Shell<impl Connection> {
        &mut self.shell
    }

    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let connection = MqttConnection::new(session, peer, &mut self.scope(cx));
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
        if session == UPKEEP_SESSION {
            return self.scope(cx).wills_read(event);
        }
        // The copying for a durable session outlasts its connection.
        if let Event::Done { token, .. } = &event
            && let MqttToken::Retained(number) = MqttToken::from(*token)
        {
            self.shared.copies.answered(number);
        }
        self.with(session, cx, |it, scope| it.event(event, scope));
    }

    fn on_signal(&mut self, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>) {
        if matches!(signal, Signal::RightsDecided) {
            self.scope(cx).will_decided(session);
        }
        self.with(session, cx, |it, scope| it.signal(signal, scope));
    }

    fn follow_up(&mut self, cx: &mut Context<'_>) {
        if !self.shared.orders.is_empty() {
            self.run_orders(cx);
        }
    }

    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        let shared = &mut self.shared;
        match fact {
            TopologyFact::Bound { id, binding, .. } => {
                shared.groups.bound(*id, binding, cx.topology)
            }
            TopologyFact::Unbound { id, .. } => {
                shared.groups.unbound(*id);
                if let Some(session) = shared.bindings.remove(*id) {
                    self.with(session, cx, |connection, _| connection.binding_removed());
                } else if let Some(queue) = shared.bindings.remove_share(*id) {
                    let members = (queue, SessionId(0))..=(queue, SessionId(u64::MAX));
                    let members =
                        Vec::from_iter(shared.share_consumers.range(members).map(|it| it.1));
                    self.fail_all(members, &subscribe::subscription_deleted(), cx);
                }
            }
            TopologyFact::QueueRemoved { id } => {
                shared.groups.queue_removed(*id);
                shared.bindings.forget_share(*id);
                shared.parked.remove(id);
                self.scope(cx).session_ended(*id);
            }
            TopologyFact::AddressRemoved { id, .. } => {
                shared.groups.address_removed(*id);
                if let Some(namespace) = shared.exchanges.remove(id) {
                    let text = "the exchange of the topics is deleted";
                    let fault = MqttFault::new(MqttReason::ADMINISTRATIVE_ACTION, text);
                    self.fail_all(self.sessions_in(namespace, cx), &fault, cx);
                }
            }
            TopologyFact::NamespaceClosed { id } => {
                shared.exchanges.retain(|_, namespace| namespace != id);
                shared.census.vhost_closed(*id);
            }
            _ => {}
        }
        if let Some((user, _)) = locked_out(fact) {
            self.scope(cx).discard_wills_of(user);
        }
    }

    fn sessions_in(&self, namespace: NamespaceId, _: &Context<'_>) -> Vec<SessionId> {
        self.shared.directory.in_namespace(namespace)
    }

    fn next_tick(&self, clocks: Clocks) -> Option<Millis> {
        if self.shared.bindings.needs_sweep() {
            return Some(Millis(0));
        }
        let due = [
            self.shared.wills.next_due(),
            self.shared.outdated.next_due(),
        ];
        due.into_iter()
            .flatten()
            .min()
            .map(|at| clocks.to_broker(at))
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.shared.bindings.sweep();
        self.scope(cx).publish_due_wills();
        self.scope(cx).update_absent_sessions();
    }

    fn before_batch_end(&mut self, cx: &mut Context<'_>) {
        if !std::mem::replace(&mut self.has_begun, true) {
            let shared = &mut self.shared;
            shared.census.began = cx.steady_now();
            shared.outdated = OutdatedSessions::find(&shared.settings, cx.topology);
            shared.groups.rebuild(&shared.exchange, cx.topology);
            self.scope(cx).read_wills();
            self.follow_up(cx);
        }
    }

    fn after_batch_end(&mut self, cx: &mut Context<'_>) {
        self.shared.groups.delete_abandoned(cx);
        self.shared.copies.remove_marks(cx);
        if self.shared.wills.may_precede() {
            self.scope(cx).precede_other_senders();
        }
    }
}
