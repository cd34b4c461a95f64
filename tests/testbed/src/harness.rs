//! A test harness with a node, front ends, an in-memory log that syncs at once, a manual clock, and
//! connections that record their output.
//!
//! All work is done in [`GatewayHarness::run`], which returns when nothing is left to do. Counters
//! replace random numbers, so that every run has the same transcript.

mod turns;

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use broker::command_batch::Command;
use broker::counters::ClientCounters;
use broker::drops::DropReason;
use broker::event::{Effects, Event, QueueStatus};
use broker::id::{AddressId, Millis, NamespaceId, SessionId, Token};
use broker::node::{Node, NodeConfig};
use broker::timeline::TimelineRecorder;
use broker::topology::{
    NamespaceSpec, PermissionSpec, RoutingRules, Topology, TopologyChange, TopologyLimits, UserSpec,
};
use gateway::bridges::{LinkId, LinkOrder, LinkStatus, OrderOutcome};
use gateway::dial::{DialFailure, DialFailureKind, Endpoint};
use gateway::event_loop::{Engine, EventLoop};
use gateway::frontend::{
    Alarms, CloseMode, Frontend, FrontendKind, Peer, ProcessMemory, Protocol, StompDialect,
    TlsIdentity,
};
use gateway::operated::MovedOffsets;
use gateway::refused_change::RefusedChange;
use gateway::report::{ConnectionReport, TrafficReport};

use crate::harness_access::HarnessAccess;
use crate::harness_backend::HarnessBackend;
use crate::harness_connections::{HarnessConnection, HarnessConnections};
use crate::harness_engine::{HarnessEngine, HarnessLog, LogSpeed};
use crate::harness_workers::{CountedEntropy, HarnessWorkers};

pub struct GatewayHarness {
    event_loop: EventLoop<HarnessEngine, HarnessConnections, HarnessAccess>,
    alarms: Alarms,
    connections: u64,
    /// Input stays at the peers until [`GatewayHarness::read_turn`].
    has_sockets: bool,
    workers: Option<HarnessWorkers<HarnessAccess>>,
    entropy: CountedEntropy,
}

impl GatewayHarness {
    /// Starts a new node with these front ends.
    pub fn new(frontends: Vec<(Protocol, Box<dyn Frontend>)>) -> GatewayHarness {
        GatewayHarness::limited(frontends, TopologyLimits::default())
    }

    /// The same with other topology limits.
    pub fn limited(
        frontends: Vec<(Protocol, Box<dyn Frontend>)>,
        limits: TopologyLimits,
    ) -> GatewayHarness {
        let config = NodeConfig {
            addresses: [
                declarations::predeclared::predeclared(),
                declarations::rocketmq::reserved_topics::configured_topics(
                    "DefaultCluster",
                    ["broker-a"],
                ),
            ]
            .concat(),
            implicit_binding: declarations::implicit_binding::implicit_binding,
            limits,
            tag_hash: formats::partition::tag_hash,
            implicit_options: declarations::activemq::names::queue_options,
            partition_age_ms: declarations::rocketmq::attributes::reserved_ms,
            default_age_ms: declarations::rocketmq::changed_settings::default_age_ms,
        };
        let engine = HarnessEngine {
            node: Node::new(config.clone()),
            config,
            rules: declarations::activemq::destination::routing_rules(),
            log: HarnessLog::default(),
            effects: Effects::default(),
            log_speed: LogSpeed::AtOnce,
            unsynced: None,
        };
        let entropy = CountedEntropy::default();
        let count = entropy.source();
        let (connections, access) = (HarnessConnections::default(), HarnessAccess::default());
        let frontends = frontends.into_iter().collect();
        let mut event_loop = EventLoop::new(engine, connections, frontends, access, count);
        event_loop.now = Millis(1_700_000_000_000);
        GatewayHarness {
            event_loop,
            alarms: Alarms::NONE,
            connections: 0,
            has_sockets: false,
            workers: None,
            entropy,
        }
    }

    /// From now on, searches report that they have skipped a part of the log.
    pub fn lose_key_index(&mut self) {
        self.event_loop.engine.log.is_partly_indexed = true;
    }

    /// Gives every user a signing secret.
    pub fn enable_signing(&mut self) {
        self.event_loop.access.users_sign = true;
    }

    /// Also the resources named `forbidden…`.
    pub fn permit_everything(&mut self) {
        self.event_loop.access.permits_everything = true;
    }

    /// Lets a further user log in, with its name as its password.
    pub fn admit_user(&mut self, name: &str) {
        self.event_loop.access.further_users.push(name.to_owned());
    }

    pub fn admit_all(&mut self) {
        self.event_loop.access.admits_all = true;
    }

    /// For later logins.
    pub fn set_backend(&mut self, backend: Option<HarnessBackend>) {
        self.event_loop.access.backend = backend;
    }

    pub fn has_backend(&self) -> bool {
        self.event_loop.access.backend.is_some()
    }

    pub fn backend(&mut self) -> &mut HarnessBackend {
        self.event_loop.access.backend.as_mut().expect("it is set")
    }

    pub fn take_unrehearsed(&self) -> Option<gateway::access::RightsQuestion> {
        self.event_loop.take_unrehearsed()
    }

    /// Returns whether the backend had any.
    fn pass_decisions(&mut self) -> bool {
        let backend = self.event_loop.access.backend.as_ref();
        let answers = backend
            .map(HarnessBackend::take_answers)
            .unwrap_or_default();
        for (session, question, decision) in &answers {
            self.event_loop
                .rights_decided(*session, question, *decision);
        }
        !answers.is_empty()
    }

    /// Lets all logins wait until [`GatewayHarness::finish_logins`].
    pub fn hold_logins(&mut self) {
        self.event_loop.access.held_logins = RefCell::new(Some(Vec::new()));
    }

    pub fn finish_logins(&mut self) {
        let held = self.event_loop.access.held_logins.take();
        for (session, result) in held.expect("logins are held") {
            self.event_loop.with_frontend(session, |frontend, cx| {
                frontend.login_finished(session, result, cx);
            });
        }
        self.run();
    }

    pub fn recorder(&mut self) -> &mut TimelineRecorder {
        self.event_loop.engine.node.recorder_mut()
    }

    pub fn now(&self) -> Millis {
        self.event_loop.now
    }

    /// Connects from the loopback address.
    pub fn connect(&mut self, protocol: Protocol) -> SessionId {
        self.connect_from(protocol, [127, 0, 0, 1])
    }

    /// Connects from another address.
    pub fn connect_from(&mut self, protocol: Protocol, from: [u8; 4]) -> SessionId {
        self.connect_between(protocol, IpAddr::from(from), Ipv4Addr::LOCALHOST.into())
    }

    /// Connects from one address to another.
    pub fn connect_between(&mut self, protocol: Protocol, from: IpAddr, to: IpAddr) -> SessionId {
        self.connect_at(protocol, from, SocketAddr::new(to, 5_672))
    }

    /// The same, to a certain port.
    pub fn connect_at(&mut self, protocol: Protocol, from: IpAddr, to: SocketAddr) -> SessionId {
        self.connections += 1;
        self.open(protocol, protocol.session(self.connections), from, to)
    }

    /// Connects to a listener of STOMP from the loopback address.
    pub fn connect_stomp(&mut self, dialect: StompDialect) -> SessionId {
        self.connections += 1;
        let session = Protocol::Stomp.session_in(dialect, self.connections);
        let here = IpAddr::from(Ipv4Addr::LOCALHOST);
        self.open(Protocol::Stomp, session, here, SocketAddr::new(here, 5_672))
    }

    fn open(
        &mut self,
        protocol: Protocol,
        session: SessionId,
        from: IpAddr,
        to: SocketAddr,
    ) -> SessionId {
        let peer = Peer {
            protocol,
            remote: SocketAddr::from((from, 50_000)),
            local: to,
        };
        self.event_loop.connections.open(session).peer = Some(peer);
        self.event_loop.opened(session, peer);
        self.run();
        session
    }

    /// The dials since the last call.
    pub fn take_dials(&mut self) -> Vec<(SessionId, Endpoint)> {
        self.event_loop.connections.take_dials()
    }

    /// Ends a dial with a connection, or with a failure.
    pub fn finish_dial(&mut self, session: SessionId, outcome: Result<Peer, DialFailure>) {
        match outcome {
            Ok(peer) => self.event_loop.opened(session, peer),
            Err(failure) => {
                self.event_loop.connections.remove(session);
                self.event_loop.dial_failed(session, failure);
            }
        }
        self.run();
    }

    pub fn end_dial(&mut self, session: SessionId, endpoint: &Endpoint, is_connected: bool) {
        let remote = SocketAddr::from((Ipv4Addr::LOCALHOST, endpoint.port));
        let peer = is_connected.then_some(Peer {
            protocol: endpoint.protocol,
            remote,
            local: remote,
        });
        let refused = || DialFailureKind::Unreachable.at(endpoint, "refused");
        self.finish_dial(session, peer.ok_or_else(refused));
    }

    pub fn broker_name(&mut self) -> String {
        let frontend = self.event_loop.frontends.at(Protocol::Openwire);
        frontend
            .and_then(|it| it.as_activemq())
            .expect("it is installed")
            .activemq_report(NamespaceId::DEFAULT)
            .broker_name
    }

    pub fn install_bridges(&mut self, bridges: Box<dyn Frontend>) {
        let frontends = &mut self.event_loop.frontends;
        frontends.insert(FrontendKind::Bridges, bridges, NamespaceId::DEFAULT);
    }

    pub fn link_reports(&mut self) -> Vec<LinkStatus> {
        let frontends = self.event_loop.frontends.each();
        frontends
            .flat_map(|it| it.link_reports(None, usize::MAX))
            .collect()
    }

    /// For a link of a network.
    pub fn order_link(&mut self, link: &LinkId, order: LinkOrder) -> OrderOutcome {
        let session = Protocol::Openwire.session(0);
        self.event_loop
            .with_frontend(session, |it, cx| it.order_link(link, order, cx))
    }

    pub fn take_log_lines(&mut self) -> Vec<String> {
        self.event_loop.take_log_lines().collect()
    }

    /// The lines of the operator's log that are no warnings.
    pub fn take_info_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.event_loop.connections.info_lines)
    }

    /// The status of a queue in the default namespace.
    pub fn queue_status(&self, name: &str) -> Option<QueueStatus> {
        let queue = self.topology().scope(NamespaceId::DEFAULT).queue(name)?;
        Some(self.event_loop.engine.queue_report(queue.id)?.status)
    }

    /// The client uses TLS, and this is its certificate.
    pub fn set_tls_identity(&mut self, session: SessionId, identity: TlsIdentity) {
        let connection = self.event_loop.connections.of(session);
        connection.expect("connected").tls_identity = identity;
    }

    /// Sends bytes to the front end.
    pub fn send(&mut self, session: SessionId, bytes: &[u8]) {
        if self.send_later(session, bytes) {
            self.run();
        }
    }

    /// Leaves bytes for the next turn. Returns whether the server has read them.
    pub fn send_later(&mut self, session: SessionId, bytes: &[u8]) -> bool {
        let Some(connection) = self.event_loop.connections.of(session) else {
            return false;
        };
        if connection.read_paused || self.has_sockets {
            connection.at_peer.extend_from_slice(bytes);
            return false;
        }
        connection.inbox.extend_from_slice(bytes);
        connection.has_input = true;
        true
    }

    /// The output since the last call.
    pub fn take(&mut self, session: SessionId) -> Vec<u8> {
        let connection = self.event_loop.connections.of(session);
        connection.map_or_else(Vec::new, |connection| std::mem::take(&mut connection.out))
    }

    /// The peer stops reading.
    pub fn stop_receiving(&mut self, session: SessionId) {
        if let Some(connection) = self.event_loop.connections.of(session) {
            connection.is_stuck = true;
        }
    }

    /// The number of unread input bytes and of unsent output bytes.
    pub fn kept(&self, session: SessionId) -> (usize, usize) {
        let connection = self.connection(session);
        connection.map_or((0, 0), |connection| {
            (connection.inbox.len(), connection.out.len())
        })
    }

    /// How the front end asked to close the connection, if it did.
    pub fn closing(&self, session: SessionId) -> Option<CloseMode> {
        self.connection(session)?.closing
    }

    /// What the front ends have reported for the audit log since the last call.
    pub fn take_refused_changes(&mut self) -> Vec<RefusedChange> {
        let connections = self.event_loop.connections.each();
        connections
            .flat_map(|one| std::mem::take(&mut one.refused_changes))
            .collect()
    }

    /// The messages of all clients of a protocol.
    pub fn counters(&mut self, protocol: Protocol) -> ClientCounters {
        self.event_loop.frontends.counters(protocol).0
    }

    pub fn traffic(&mut self, protocol: Protocol) -> TrafficReport {
        self.event_loop.frontends.counters(protocol).1
    }

    /// Whether the front end has paused reading from a peer.
    pub fn is_read_paused(&self, session: SessionId) -> bool {
        let connection = self.connection(session);
        connection.is_some_and(|connection| connection.read_paused)
    }

    pub fn connection(&self, session: SessionId) -> Option<&HarnessConnection> {
        self.event_loop.connections.get(session)
    }

    /// Closes the connection from the peer's side.
    pub fn disconnect(&mut self, session: SessionId) {
        self.event_loop.connections.remove(session);
        self.event_loop.closed(session);
        self.run();
    }

    /// Advances the clock from deadline to deadline.
    pub fn advance_time(&mut self, ms: u64) {
        let end = self.event_loop.now.plus(ms);
        while self.event_loop.now < end {
            let of_workers = self.workers.as_ref().and_then(HarnessWorkers::deadline);
            let next = self.event_loop.deadline().into_iter().chain(of_workers);
            let next = next.filter(|at| *at > self.event_loop.now).min();
            self.event_loop.now = next.map_or(end, |at| at.min(end));
            self.run();
        }
    }

    /// The system's clock is set forward.
    pub fn set_clock_forward(&mut self, ms: u64) {
        self.event_loop.now = self.event_loop.now.plus(ms);
        self.event_loop.time_skipped(ms);
        self.run();
    }

    /// The system's clock is set back.
    pub fn set_clock_back(&mut self, ms: u64) {
        self.event_loop.ahead_ms += ms;
    }

    /// Restarts the process: connections and volatile state are lost, and the log is replayed.
    pub fn crash(&mut self, frontends: Vec<(Protocol, Box<dyn Frontend>)>) {
        self.event_loop.engine.restart(self.event_loop.now);
        self.event_loop.connections = HarnessConnections::default();
        self.event_loop.begin_lead(frontends.into_iter().collect());
        self.run();
    }

    /// Makes a change as an operator does.
    pub fn change(&mut self, change: TopologyChange) {
        self.change_in(NamespaceId::DEFAULT, change);
    }

    /// Creates a virtual host, and a signing user of the same name who is at home there.
    pub fn add_team(&mut self, name: &str, tags: &[&str]) {
        self.enable_signing();
        self.admit_user(name);
        self.change(TopologyChange::SetNamespace(NamespaceSpec::new(name)));
        self.change(TopologyChange::SetUser(UserSpec {
            home: Some(name.into()),
            tags: tags.iter().map(|tag| (*tag).into()).collect(),
            ..UserSpec::created(name)
        }));
        let id = self.topology().namespace(name).expect("it was created").id;
        let permission = PermissionSpec::everything(name, id);
        self.change_in(id, TopologyChange::SetPermission(permission));
    }

    fn change_in(&mut self, namespace: NamespaceId, change: TopologyChange) {
        let command = Command::change(Token(0), namespace, change);
        self.event_loop.commands.push(SessionId(1), command);
        self.run();
        let answers = self.event_loop.internal_events.drain(..);
        for answer in answers {
            if let Event::Done { result, .. } = answer.event {
                result.expect("an allowed change");
            }
        }
    }

    /// Changes the routing rules of this lead and all later ones.
    pub fn change_rules(&mut self, change: impl FnOnce(&mut RoutingRules)) {
        change(&mut self.event_loop.engine.rules);
        self.event_loop.engine.use_rules();
        self.run();
    }

    /// Lets this lead act as that of a cluster with older members.
    pub fn set_machine_version(&mut self, version: u32) {
        self.event_loop.engine.node.set_machine_version(version);
    }

    /// Lets the front end of a protocol work in this namespace.
    pub fn place(&mut self, protocol: Protocol, name: &str) {
        let namespace = self.event_loop.engine.topology().namespace(name);
        let id = namespace.expect("an existing namespace").id;
        self.event_loop.frontends.set_namespace(protocol, id);
    }

    pub fn set_slaves(&mut self, progress: gateway::serving::SlaveProgress) {
        self.event_loop
            .for_each_frontend(|frontend, _| frontend.slaves_advanced(progress));
    }

    pub fn set_nodes(&mut self, nodes: &gateway::serving::ServingNodes) {
        self.event_loop
            .for_each_frontend(|frontend, cx| frontend.nodes_changed(nodes, cx));
        self.run();
    }

    pub fn take_wanted_leader(&mut self) -> Option<String> {
        let now = self.now();
        self.event_loop
            .frontends
            .at(Protocol::Rocketmq)?
            .take_wanted_leader(now)
    }

    pub fn memory_measured(&mut self, memory: ProcessMemory) {
        let budget = &mut self.event_loop.connections.budget;
        budget.follow_memory_limit(memory.bytes_max);
        self.event_loop.memory_measured(memory);
    }

    /// Sets the alarms.
    pub fn alarm(&mut self, alarms: Alarms) {
        self.alarms = alarms;
        self.run();
    }

    /// Lets a group read a topic from these offsets on, as an operator does.
    pub fn move_offsets(&mut self, moved: &MovedOffsets) {
        let names = self.event_loop.engine.topology();
        let group = names.scope(NamespaceId::DEFAULT).group(&moved.group);
        let group = group.expect("an existing group").id;
        self.event_loop.for_each_frontend(|frontend, cx| {
            assert!(
                frontend
                    .as_rocketmq()
                    .is_none_or(|it| it.expect_offsets(moved, cx))
            )
        });
        for (partition, offset) in &moved.offsets {
            let command = Command::SetCursor {
                group,
                partition: *partition,
                offset: *offset,
            };
            self.event_loop.commands.push(SessionId(1), command);
        }
        self.run();
        self.event_loop.for_each_frontend(|frontend, cx| {
            if let Some(rocketmq) = frontend.as_rocketmq() {
                rocketmq.offsets_moved(moved, cx);
            }
        });
        self.run();
    }

    /// Who holds how much of a shared table, as `name=amount` with spaces.
    pub fn holders(&mut self, table: &str) -> String {
        let mut reports = self.event_loop.engine.node.table_reports();
        self.event_loop
            .for_each_frontend(|frontend, cx| reports.extend(frontend.table_reports(cx.topology)));
        let report = reports.iter().find(|report| report.name == table);
        let holders = report.expect("a known table").usage.holders.iter();
        let mut holders = Vec::from_iter(holders.map(|one| format!("{}={}", one.name, one.held)));
        holders.sort();
        holders.join(" ")
    }

    /// Removes a user's entries from a shared table, as an operator does.
    pub fn free_table(&mut self, table: &str, user: &str) {
        let mut commands = self.event_loop.engine.node.table_freeing(table, user);
        self.event_loop.for_each_frontend(|frontend, cx| {
            commands.extend(frontend.free_table(table, user, cx))
        });
        for command in commands {
            self.event_loop.commands.push(SessionId(1), command);
        }
        self.run();
        self.event_loop.internal_events.clear();
    }

    pub fn dropped(&self, reason: DropReason) -> u64 {
        self.event_loop.engine.node.drop_counters().of(reason)
    }

    pub fn topology(&self) -> &Topology {
        self.event_loop.engine.topology()
    }

    /// The id of an address in the default namespace.
    pub fn address(&self, name: &str) -> AddressId {
        let names = self
            .event_loop
            .engine
            .topology()
            .scope(NamespaceId::DEFAULT);
        names.address(name).expect("an existing address").id
    }

    /// Starts or stops to trace messages.
    pub fn trace(&mut self, is_on: bool) {
        let served = self.workers.iter_mut().flat_map(HarnessWorkers::frontends);
        for frontend in self.event_loop.frontends.each().chain(served) {
            frontend.set_tracing(NamespaceId::DEFAULT, is_on);
        }
    }

    /// Lets retention know who reads each topic, as a server does. It holds until the next crash.
    pub fn keep_unread(&mut self) {
        let node = &mut self.event_loop.engine.node;
        node.set_readers_rule(declarations::rocketmq::topic::readers);
    }

    pub fn retain_for(&mut self, ms: u64) {
        let retention = broker::node::Retention {
            age_ms: Some(ms),
            bytes_max: None,
            keeps_unread: false,
        };
        self.event_loop.engine.node.set_retention(retention);
    }

    /// Sets whether the disk is full.
    pub fn disk_full(&mut self, is_full: bool) {
        self.event_loop.engine.node.disk_full(is_full);
    }

    /// Makes the node decide as a member of a cluster.
    pub fn replicate(&mut self) {
        self.event_loop.engine.node.set_replicated();
    }

    /// The number of entries in the log. Each is a commit.
    pub fn logged_entries(&self) -> usize {
        self.event_loop.engine.log.entries.len()
    }

    /// The number of records in the log.
    pub fn logged_records(&self) -> usize {
        let entries = self.event_loop.engine.log.entries.iter();
        entries.map(|entry| entry.heads.len()).sum()
    }

    /// Makes log entries durable one step later.
    pub fn slow_log(&mut self) {
        self.event_loop.engine.log_speed = LogSpeed::Slow;
    }

    /// Lets no log entry become durable until [`GatewayHarness::continue_log`].
    pub fn stop_log(&mut self) {
        self.event_loop.engine.log_speed = LogSpeed::Stopped;
    }

    pub fn continue_log(&mut self) {
        self.event_loop.engine.log_speed = LogSpeed::AtOnce;
        self.run();
    }

    /// Stops the server; the front ends notify their peers.
    pub fn stop(&mut self) {
        self.event_loop.stopping();
        self.event_loop.connections.workers.stopping();
        self.run();
    }

    /// Closes a connection as an operator does.
    pub fn force_close(&mut self, session: SessionId, reason: &str) {
        self.event_loop.disconnect(session, reason);
        self.run();
    }

    /// `None` if the front end does not know the connection.
    pub fn connection_report(&mut self, session: SessionId) -> Option<ConnectionReport> {
        let own = (self.event_loop).with_frontend(session, |it, _| it.connection_report(session));
        let mut at_workers = self.workers.iter_mut().flat_map(HarnessWorkers::frontends);
        own.or_else(|| at_workers.find_map(|it| it.connection_report(session)))
    }

    /// Closes a connection as a drain of its node does.
    pub fn dismiss(&mut self, session: SessionId) {
        self.event_loop.dismiss(session, "maintenance");
        self.run();
    }
}
