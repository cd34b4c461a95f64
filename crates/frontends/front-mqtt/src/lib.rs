//! The front end of MQTT 3.1, 3.1.1 and 5.
//!
//! ```text
//! CONNECT ── login ── directory (takeover) ── opening (queue, bindings, bookmarks) ── CONNACK
//! PUBLISH ── incoming ── router ──▶ exchange ──▶ queue of a session ── feeds ── deliver ── outgoing ──▶ PUBLISH
//! ```
//!
//! A session is a queue, a subscription is a binding, and the packet identifiers of QoS 2 are bookmarks of the queue.
//! CONNECT reads them, so a session without a connection costs nothing here, and a new lead rebuilds only the `wills`
//! and the members of the shared subscriptions (`groups`). `docs/decisions/mqtt.md` has the reasons.
//!
//! PUBLISH and its acknowledgements never wait. CONNECT, SUBSCRIBE and UNSUBSCRIBE wait for the broker, and so does the
//! rest of the connection's input.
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

mod bindings;
mod closing;
mod connection;
mod declined;
mod deliver;
mod directory;
mod fault;
mod feeds;
mod groups;
mod incoming;
mod limits;
mod login;
mod observation;
mod opening;
mod operated;
mod outgoing;
mod rehearsal;
mod router;
mod settings;
mod shared;
mod subscribe;
mod subscriptions;
mod token;
mod wills;

use broker::event::Event;
use broker::id::{Millis, NamespaceId, SessionId};
use broker::map::IdMap;
use broker::shared_table::TableReport;
use broker::topology::Topology;
use broker::topology::TopologyFact;
use gateway::access::{Denied, User, locked_out};
use gateway::clock::Clocks;
use gateway::expiry::EXPIRED;
use gateway::frontend::{Alarms, Context, Frontend, FrontendHooks, Peer};
use gateway::report::ConsumerReport;
use jms::SharedJms;
use mqtt::MqttReason;
use mqtt::Qos;
use operated::WAITING_WILLS;

use connection::MqttConnection;
use fault::MqttFault;
use limits::STEPS_PER_TICK_MAX;
use shared::{MqttOrder, MqttScope, MqttShared, UPKEEP_SESSION};

pub use login::CertifiedClientId;
pub use settings::{MqttLoginSettings, MqttSettings};

/// The state of all MQTT connections.
pub struct MqttFrontend {
    shared: MqttShared,
    /// A connection stays until its socket is closed and the broker has ended its session.
    connections: IdMap<SessionId, Box<MqttConnection>>,
    has_begun: bool,
}

impl MqttFrontend {
    /// `jms` has ActiveMQ's authorization.
    pub fn new(settings: MqttSettings, jms: SharedJms) -> MqttFrontend {
        MqttFrontend {
            shared: MqttShared::new(settings, jms),
            connections: IdMap::default(),
            has_begun: false,
        }
    }

    /// With a reader, a client must have the id that its certificate names.
    pub fn with_certified_ids(mut self, reader: Option<CertifiedClientId>) -> MqttFrontend {
        self.shared.logins.certified_id = reader;
        self
    }

    /// Runs `work` on one connection, and then what that has ordered for others.
    #[inline]
    fn with(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut MqttConnection, &mut MqttScope<'_, '_>) -> Result<(), MqttFault>,
    ) {
        self.with_one(session, cx, work);
        if !self.shared.orders.is_empty() {
            self.run_orders(cx);
        }
    }

    /// An error closes the connection.
    #[inline]
    fn with_one(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut MqttConnection, &mut MqttScope<'_, '_>) -> Result<(), MqttFault>,
    ) {
        let Some(connection) = self.connections.get_mut(&session) else {
            return;
        };
        cx.names = cx.topology.scope(connection.namespace);
        let shared = &mut self.shared;
        let scope = &mut MqttScope { cx, shared };
        if let Err(fault) = work(connection, scope) {
            connection.fail(&fault, scope);
        }
        connection.resume_input(scope);
        if connection.is_gone() {
            self.connections.remove(&session);
        }
    }

    fn run_orders(&mut self, cx: &mut Context<'_>) {
        while let Some((session, order)) = self.shared.orders.pop_front() {
            match order {
                MqttOrder::Open => self.with_one(session, cx, MqttConnection::open),
                MqttOrder::Close(fault) => self.with_one(session, cx, |_, _| Err(fault)),
                MqttOrder::Decline(message) => self.decline(session, &message, cx),
            }
        }
    }

    fn close_all(&mut self, sessions: Vec<SessionId>, fault: &MqttFault, cx: &mut Context<'_>) {
        for session in sessions {
            self.with(session, cx, |_, _| Err(fault.clone()));
        }
    }

    fn close_namespace(&mut self, id: NamespaceId, why: &'static str, cx: &mut Context<'_>) {
        let fault = MqttFault::new(MqttReason::ADMINISTRATIVE_ACTION, why);
        self.close_all(self.shared.directory.in_namespace(id), &fault, cx);
    }

    fn access_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        if let Some((user, state)) = locked_out(fact) {
            let fault = MqttFault::forbidden(format!("user \"{user}\" is {state}"));
            for session in self.shared.directory.of_user(user) {
                self.with(session, cx, |connection, scope| {
                    connection.discard_will(scope);
                    Err(fault.clone())
                });
            }
            let shared = &mut self.shared;
            return MqttScope { cx, shared }.discard_wills_of(user);
        }
        let user = match fact {
            TopologyFact::UserSet(spec) => &spec.name,
            TopologyFact::PermissionSet(spec) => &spec.user,
            TopologyFact::TopicPermissionSet(spec) => &spec.user,
            TopologyFact::PermissionRemoved { user, .. }
            | TopologyFact::TopicPermissionRemoved { user, .. } => user,
            _ => return,
        };
        let sessions = self.shared.directory.of_user(user);
        self.shared.unreviewed.extend(sessions);
    }
}

impl FrontendHooks for MqttFrontend {}

impl Frontend for MqttFrontend {
    fn opened(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let shared = &mut self.shared;
        let connection = MqttConnection::new(session, peer, &mut MqttScope { cx, shared });
        self.connections.insert(session, Box::new(connection));
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let mut consumed = bytes.len();
        self.with(session, cx, |connection, scope| {
            consumed = connection.read(bytes, scope)?;
            Ok(())
        });
        consumed
    }

    fn showed_life(&mut self, session: SessionId, cx: &mut Context<'_>) {
        if let Some(connection) = self.connections.get_mut(&session) {
            connection.count_input(self.shared.timers.clock(cx.now));
        }
    }

    fn rights_decided(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, MqttConnection::rights_decided);
    }

    /// With RabbitMQ's reason code.
    fn grants_expired(&mut self, session: SessionId, cx: &mut Context<'_>) {
        let fault = MqttFault::new(MqttReason::MAXIMUM_CONNECT_TIME, EXPIRED);
        self.with(session, cx, |_, _| Err(fault));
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
        match event.session() {
            Some(UPKEEP_SESSION) => {
                let shared = &mut self.shared;
                MqttScope { cx, shared }.wills_read(event);
                self.run_orders(cx);
            }
            Some(session) => self.with(session, cx, |it, scope| it.event(event, scope)),
            None => {}
        }
    }

    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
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
                    self.close_all(members, &subscribe::subscription_deleted(), cx);
                }
            }
            TopologyFact::QueueRemoved { id } => {
                shared.groups.queue_removed(*id);
                shared.bindings.forget_share(*id);
                shared.parked.remove(id);
                MqttScope { cx, shared }.session_ended(*id);
            }
            TopologyFact::AddressRemoved { id, .. } => {
                shared.groups.address_removed(*id);
                if let Some(namespace) = shared.exchanges.remove(id) {
                    self.close_namespace(namespace, "the exchange of the topics is deleted", cx);
                }
            }
            TopologyFact::NamespaceClosed { id } => {
                shared.exchanges.retain(|_, namespace| namespace != id);
                self.close_namespace(*id, "the vhost is deleted", cx);
            }
            _ if fact.changes_access() => self.access_changed(fact, cx),
            _ => {}
        }
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.with(session, cx, |connection, scope| {
            connection.socket_closed(scope);
            Ok(())
        });
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        for _ in 0..STEPS_PER_TICK_MAX {
            if let Some(session) = self.shared.timers.take_due(cx.now) {
                self.with(session, cx, MqttConnection::on_timer);
            } else if let Some(session) = self.shared.unreviewed.pop_first() {
                self.with(session, cx, MqttConnection::review_rights);
            } else {
                break;
            }
        }
        let shared = &mut self.shared;
        MqttScope { cx, shared }.publish_due_wills();
    }

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        let shared = &self.shared;
        match shared.unreviewed.is_empty() {
            true => shared.timers.deadline(shared.wills.next_due()),
            false => Some(Millis(0)),
        }
    }

    fn time_skipped(&mut self, ms: u64, _cx: &mut Context<'_>) {
        self.shared.timers.time_skipped(ms);
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        if !std::mem::replace(&mut self.has_begun, true) {
            let shared = &mut self.shared;
            shared.groups.rebuild(&shared.exchange, cx.topology);
            MqttScope { cx, shared }.read_wills();
        }
        let mut unfinished = std::mem::take(&mut self.shared.unfinished);
        for session in unfinished.drain(..) {
            self.with_one(session, cx, MqttConnection::finish);
        }
        unfinished.append(&mut self.shared.unfinished);
        self.shared.unfinished = unfinished;
        self.run_orders(cx);
        self.shared.groups.delete_abandoned(cx);
    }

    /// During an alarm, a connection is not read beyond its next PUBLISH.
    fn alarms_changed(&mut self, alarms: Alarms, cx: &mut Context<'_>) {
        self.shared.alarms = alarms;
        if !alarms.any() {
            for session in std::mem::take(&mut self.shared.blocked) {
                self.with(session, cx, |connection, _| {
                    connection.awaits_alarm = false;
                    Ok(())
                });
            }
        }
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        self.shared.is_stopping = true;
        let mut sessions = Vec::from_iter(self.connections.keys().copied());
        sessions.sort_unstable();
        let fault = MqttFault::new(MqttReason::SERVER_SHUTTING_DOWN, "the broker is stopping");
        self.close_all(sessions, &fault, cx);
    }

    fn take_log_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.shared.log_lines)
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        let fault = MqttFault::new(MqttReason::ADMINISTRATIVE_ACTION, reason.to_owned());
        self.with(session, cx, |_, _| Err(fault));
    }

    /// Each consumer has the client id as its name.
    fn consumer_reports(
        &self,
        session: SessionId,
        skipped: usize,
        count_max: usize,
    ) -> Vec<ConsumerReport> {
        let Some(connection) = self.running(session) else {
            return Vec::new();
        };
        let feeds = connection.feeds.iter().skip(skipped).take(count_max);
        let reports = feeds.map(|feed| {
            let share = feed.share.as_ref();
            let qos = share.map_or(connection.filters.highest_qos(), |share| share.options.qos);
            ConsumerReport {
                name: connection.client_id.to_string(),
                channel: None,
                queues: vec![feed.queue],
                acknowledges: qos > Qos::AtMostOnce,
                exclusive: false,
                prefetch: connection.terms.window.into(),
                unsettled: connection.outgoing.unsettled_in(feed.queue),
                arguments: Box::default(),
                selector: None,
                is_network: false,
                membership: None,
                counters: feed.counters,
            }
        });
        reports.collect()
    }

    fn table_reports(&self, topology: &Topology) -> Vec<TableReport> {
        vec![WAITING_WILLS.report((WAITING_WILLS.usage)(self, topology))]
    }

    fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        match is_on {
            true => self.shared.traced.insert(namespace),
            false => self.shared.traced.remove(&namespace),
        };
    }
}
