//! The OpenWire front end: translates between ActiveMQ's clients and the broker.
//!
//! # How it works
//!
//! `OpenwireConnection` passes the commands of one client to its parts: sessions, consumers, transactions and blocked
//! sends. These answer the client and ask the broker through an `OpenwireScope`. `OpenwireCoordinator` has what
//! all connections share, `OpenwireVhost` what those of one virtual host share, and [`jms`] what these share with other
//! protocols. A connection runs another one only through `OpenwireScope::with_other`: to send it an advisory, or to
//! close it when its client has reconnected.
//!
//! One connection is one broker session; the client's own sessions inside it are only bookkeeping.
//! Commands are executed in order. If a command needs a resource that does not exist yet, it
//! requests the resource and is *retried* after the answer. Its bytes stay in the server's buffer
//! until then, so each command is written as if everything existed.
//!
//! | in the client's words | inside |
//! |---|---|
//! | queue | queue, created on first use |
//! | topic | key on `amq.topic` |
//! | consumer of topics | own volatile queue, bound by pattern and filter, settled at once |
//! | durable subscription | durable queue `amq.sub.<client>.<name>`, bound likewise |
//! | temporary queue, topic | volatile queue, volatile address of the session |
//! | prefetch, DELIVERED, pull | credit |
//! | local transaction | buffered here, one batch at commit |
//! | destination policy | queue options, and more: see [`jms::policy`] |
//! | scheduled message | job of the broker, routed when it is due |
//! | XA transaction | buffered here until it is prepared, then a branch of the broker |
//! | advisory | created when an event occurs, never stored |
//!
//! Clients of ActiveMQ's dialect of STOMP are served by the same connections: see the module `stomp`.
//! So are other brokers: see `network`.
//!
//! # Invariants
//!
//! - A connection works in the virtual host that its first login has chosen, and learns of no other one.
//! - Every command that requests a response gets one, and only after its effects are durable.
//! - Watchers get a temporary destination's advisory before its creator gets the response.
//! - A delivery is settled at most once, however its connection ends.
//! - Everything a peer can grow is limited in `limits.rs`, or in [`jms`].
//!
//! # Caveats
//!
//! Advisories ignore windows: a client that does not read them gets
//! only those of temporary destinations, and is finally closed. A bridge gets all until it is closed.

mod advisory;
mod connection;
mod consume;
mod coordinator;
mod destination;
mod limits;
mod network;
mod operated;
mod plugins;
mod produce;
mod scheduler;
mod settings;
mod stomp;
mod tables;
mod transaction;
mod vhost;
mod wire;

pub use network::{BridgeOptions, ConnectorPeers, NetworkConnector, NetworkSettings};
pub use settings::OpenwireSettings;

use broker::event::Event;
use broker::id::{Millis, NamespaceId, QueueId, SessionId};
use broker::topology::{BindingTarget, QueueSpec, TopologyFact};
use declarations::activemq::names::SUBSCRIPTION;
use declarations::activemq::sharing::NetworkDefinition;
use gateway::clock::Clocks;
use gateway::dial::{DialFailure, DiscoveryRole, Endpoint, MulticastGroup};
use gateway::frontend::{Context, Frontend, FrontendHooks, Peer, Protocol};
use gateway::operated::FrontendTable;
use gateway::serving::ServingNodes;
use gateway::shell::{Connection, Input, Service, Shell, Signal};
use jms::{HOUSEKEEPING_SESSION, SharedJms, is_followed, namespace_of_answer};

use crate::connection::OpenwireConnection;
use crate::connection::client::OpenwireClientInfo;
use crate::connection::cluster_clients::send_changed_nodes;
use crate::connection::connections::{CoordinatorScope, ServedConnection, listeners};
use crate::coordinator::OpenwireCoordinator;
use crate::stomp::StompConnection;
use crate::vhost::OpenwireVhosts;
use crate::wire::ClientWire;
use crate::wire::scope::OpenwireScope;

/// The state of all OpenWire connections.
pub struct OpenwireFrontend {
    shared: OpenwireCoordinator,
    /// This front end is its host.
    jms: SharedJms,
    vhosts: OpenwireVhosts,
    shell: Shell<ServedConnection>,
    has_begun: bool,
}

impl OpenwireFrontend {
    pub fn new(settings: OpenwireSettings, jms: SharedJms) -> OpenwireFrontend {
        OpenwireFrontend {
            vhosts: OpenwireVhosts::new(settings.networks.clone()),
            shared: OpenwireCoordinator::new(settings),
            jms,
            shell: Shell::default(),
            has_begun: false,
        }
    }

    /// Has the generic shell compiled in this crate, for speed. The caller may be compiled for size.
    pub fn boxed(self) -> Box<dyn Frontend> {
        Box::new(self)
    }

    /// Runs `work` with the state of a virtual host. Before and after, `cx` has the names of the default one.
    #[inline]
    fn scoped<T>(
        &mut self,
        namespace: NamespaceId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut CoordinatorScope<'_, '_>) -> T,
    ) -> T {
        let (default, names) = (cx.names, cx.topology.scope(namespace));
        cx.names = names;
        let done = work(&mut CoordinatorScope {
            cx,
            shared: &mut self.shared,
            vhost: self.vhosts.enter(namespace, default.namespace()),
            jms: &mut self.jms.state(names),
            others: &mut self.shell,
        });
        cx.names = default;
        done
    }

    /// A connection or an attempt to dial has ended.
    fn ended(&mut self, session: SessionId, namespace: Option<NamespaceId>, cx: &mut Context<'_>) {
        self.shared.cluster_clients.remove_peer(session);
        let Some(namespace) = self.vhosts.dialled.remove(&session).or(namespace) else {
            return;
        };
        self.scoped(namespace, cx, |scope| {
            scope.vhost.sessions.remove(&session);
            if let Some(reason) = scope.cx.connections.core().loss_reason(session) {
                scope.vhost.networks.note_failure(session, reason);
            }
            if let Some(line) = scope.vhost.networks.ended(session, scope.cx) {
                scope.jms.log(line);
            }
        });
    }

    /// Starts the default virtual host, and those with the bridge of a migration.
    fn begin_lead(&mut self, cx: &mut Context<'_>) {
        self.scoped(cx.names.namespace(), cx, |scope| {
            scope.jms.begin_lead(scope.cx)
        });
        let topology = cx.topology;
        for namespace in topology.namespaces() {
            self.follow_migration(namespace.id, cx);
        }
    }

    fn follow_migration(&mut self, namespace: NamespaceId, cx: &mut Context<'_>) {
        if NetworkDefinition::find(cx.topology.scope(namespace)).is_some() {
            self.scoped(namespace, cx, |scope| {
                scope.vhost.networks.parameters_changed()
            });
        }
    }

    fn check_links(&mut self, cx: &mut Context<'_>) {
        let linked = self
            .vhosts
            .all
            .iter()
            .filter(|(_, it)| it.is_default || it.networks.has_links());
        for namespace in Vec::from_iter(linked.map(|(namespace, _)| *namespace)) {
            self.scoped(namespace, cx, |scope| {
                scope.vhost.networks.parameters_changed()
            });
        }
    }

    /// Passes on a fact about a queue. Only one that is subject to destination policies gives its virtual host a state.
    fn follow_queue(
        &mut self,
        id: QueueId,
        spec: &QueueSpec,
        fact: &TopologyFact,
        cx: &mut Context<'_>,
    ) {
        let has_policy = spec.implicit || spec.name.starts_with(SUBSCRIPTION);
        if !has_policy && self.jms.find(spec.namespace).is_none() {
            return;
        }
        self.scoped(spec.namespace, cx, |scope| {
            let advisory = scope.jms.follow_topology(fact, scope.cx);
            scope.advise_all(advisory);
            if matches!(fact, TopologyFact::QueueSet { .. }) && is_followed(spec) {
                scope.bridges_follow(id, &spec.name);
                for (session, key) in scope.vhost.followers.clone() {
                    scope.with_other(session, |connection, scope| {
                        connection.consumers.follow(key, id, &spec.name, scope);
                    });
                }
            }
        });
    }

    fn forget_queue(&mut self, id: QueueId, fact: &TopologyFact, cx: &mut Context<'_>) {
        for vhost in self.vhosts.all.values_mut() {
            vhost.enqueue_times.forget(id);
            vhost.networks.forget_queue(id);
        }
        let mut own = None;
        self.jms.for_each(|namespace, jms| {
            if jms.knows_queue(id) {
                own = Some(namespace);
            }
        });
        if let Some(namespace) = own {
            self.scoped(namespace, cx, |scope| {
                let advisory = scope.jms.follow_topology(fact, scope.cx);
                scope.advise_all(advisory);
            });
        }
    }

    fn update_cluster_clients(&mut self, cx: &mut Context<'_>) {
        if self.shared.cluster_clients.take_change() {
            for session in self.shell.sessions(|_| true) {
                self.with(session, cx, |_, scope| send_changed_nodes(scope));
            }
        }
    }

    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut OpenwireConnection, &mut OpenwireScope<'_, '_>) -> T,
    ) -> Option<T> {
        let default = cx.names;
        let done = self.shell.with_others(session, cx, |it, others, cx| {
            let (connection, names) = (&mut it.connection, cx.names);
            let scope = &mut OpenwireScope {
                session,
                client: &mut it.client,
                wire: &mut it.wire,
                cx,
                shared: &mut self.shared,
                vhost: self.vhosts.enter(names.namespace(), default.namespace()),
                jms: &mut self.jms.state(names),
                others,
            };
            let done = work(connection, scope);
            if (scope.wire.stomp.as_ref()).is_some_and(|it| it.has_ended_commits()) {
                connection.with_stomp(|stomp, conn| stomp.end_commits(conn, scope));
            }
            done
        });
        cx.names = default;
        done
    }
}

impl FrontendHooks for OpenwireFrontend {
    fn dial_failed(&mut self, session: SessionId, failure: DialFailure, cx: &mut Context<'_>) {
        let namespace = self.vhosts.dialled.get(&session);
        if let Some(vhost) = namespace.and_then(|it| self.vhosts.all.get_mut(it)) {
            vhost.networks.note_failure(session, &failure.reason);
        }
        self.ended(session, None, cx);
    }

    fn multicast_groups(&self) -> Vec<(MulticastGroup, DiscoveryRole)> {
        self.vhosts.network_settings.multicast_groups()
    }

    fn peers_discovered(
        &mut self,
        group: &MulticastGroup,
        peers: &[Endpoint],
        cx: &mut Context<'_>,
    ) {
        self.scoped(cx.names.namespace(), cx, |scope| {
            scope
                .vhost
                .networks
                .peers_discovered(group, peers, scope.cx);
        });
    }

    fn nodes_changed(&mut self, nodes: &ServingNodes, cx: &mut Context<'_>) {
        self.shared.cluster_clients.set_nodes(nodes);
        self.update_cluster_clients(cx);
    }

    fn disk_measured(&mut self, disk: gateway::frontend::DiskUsage) {
        self.shared.disk = Some(disk);
    }

    fn memory_measured(&mut self, memory: gateway::frontend::ProcessMemory) {
        self.shared.memory = memory;
    }
}

impl Service for OpenwireFrontend {
    const TABLES: &'static [FrontendTable<Self>] = tables::TABLES;

    fn shell(&self) -> &Shell<impl Connection> {
        &self.shell
    }

    fn shell_mut(&mut self) -> &mut Shell<impl Connection> {
        &mut self.shell
    }

    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        let dialled = self.vhosts.dialled.get(&session).copied();
        let vhost = dialled.and_then(|it| self.vhosts.all.get_mut(&it));
        let network = vhost.and_then(|vhost| {
            vhost.sessions.insert(session);
            vhost.networks.dialled_peer(session)
        });
        let namespace = dialled.unwrap_or(cx.names.namespace());
        let mut wire = ClientWire::new(&peer, network);
        let token_bytes = cx.access.token_bytes_max();
        wire.codec.expect_token(token_bytes);
        let stomp =
            (peer.protocol == Protocol::Stomp).then(|| Box::new(StompConnection::new(token_bytes)));
        let served = ServedConnection {
            client: OpenwireClientInfo::new(session, peer, namespace),
            wire,
            connection: OpenwireConnection {
                stomp,
                ..OpenwireConnection::default()
            },
        };
        self.shell.insert(session, served);
        self.with(session, cx, |_, scope| scope.open());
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
        match event {
            Event::Deliver(delivery) => {
                self.with(session, cx, |it, scope| it.deliver(&delivery, scope));
            }
            Event::Done {
                session: HOUSEKEEPING_SESSION,
                token,
                result,
            } => {
                let woken = self.scoped(namespace_of_answer(token, &result), cx, |scope| {
                    let listeners =
                        |topic: &_| listeners(scope.vhost.connections(scope.others), topic);
                    let (woken, advisories) =
                        scope.jms.answered(token, result, listeners, scope.cx);
                    scope.advise_all(advisories);
                    woken
                });
                for session in woken {
                    if Protocol::of(session) == Some(Protocol::Amqp10) {
                        self.jms.woken().insert(session);
                    }
                    self.with(session, cx, OpenwireConnection::wake_blocked);
                }
            }
            Event::Removed { removed, .. } => {
                let queue = cx.topology.queue_by_id(removed.queue);
                if let Some(namespace) = queue.map(|it| it.spec.namespace) {
                    self.scoped(namespace, cx, |scope| scope.advise_removed(&removed));
                }
            }
            event => _ = self.with(session, cx, |it, scope| it.event(event, scope)),
        }
    }

    fn on_signal(&mut self, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>) {
        let is_closed = matches!(signal, Signal::Closed);
        let namespace = self.with(session, cx, |it, scope| {
            it.signal(signal, scope);
            scope.client.namespace
        });
        if is_closed {
            self.ended(session, namespace, cx);
        }
    }

    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        let topology = cx.topology;
        match fact {
            TopologyFact::QueueSet { id, spec } => self.follow_queue(*id, spec, fact, cx),
            TopologyFact::Bound { binding, .. } => {
                if let BindingTarget::Queue(id) = binding.target
                    && let Some(queue) = topology.queue_by_id(id)
                {
                    self.follow_queue(id, &queue.spec, fact, cx);
                }
            }
            TopologyFact::QueueRemoved { id } => self.forget_queue(*id, fact, cx),
            TopologyFact::ComponentParameterSet { namespace, .. } => {
                self.follow_migration(*namespace, cx);
                self.check_links(cx);
            }
            TopologyFact::ComponentParameterRemoved { .. }
            | TopologyFact::UserSet(_)
            | TopologyFact::UserRemoved { .. }
            | TopologyFact::ParameterRemoved { .. } => self.check_links(cx),
            // The end of the batch drops its state.
            TopologyFact::NamespaceClosed { id } => {
                self.scoped(*id, cx, |scope| scope.vhost.networks.parameters_changed());
            }
            TopologyFact::AddressSet { .. }
            | TopologyFact::AddressRemoved { .. }
            | TopologyFact::Unbound { .. }
            | TopologyFact::GroupSet { .. }
            | TopologyFact::GroupRemoved { .. }
            | TopologyFact::NamespaceSet { .. }
            | TopologyFact::NamespaceRemoved { .. }
            | TopologyFact::PolicySet(_)
            | TopologyFact::PolicyRemoved { .. }
            | TopologyFact::PermissionSet(_)
            | TopologyFact::PermissionRemoved { .. }
            | TopologyFact::TopicPermissionSet(_)
            | TopologyFact::TopicPermissionRemoved { .. }
            | TopologyFact::SharedSettingsSet(_)
            | TopologyFact::ParameterSet { .. } => {}
        }
    }

    fn next_tick(&self, clocks: Clocks) -> Option<Millis> {
        if self.has_begun {
            self.vhosts.deadline(&self.jms, clocks)
        } else {
            Some(Millis(0))
        }
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.begin_lead(cx);
        }
        for namespace in self.vhosts.take_due(&self.jms, cx) {
            let bridges = self.scoped(namespace, cx, |scope| {
                scope.vhost.networks.tick(scope.cx);
                scope.sweep_networks();
                let advisories = scope.jms.tick(scope.cx);
                scope.advise_all(advisories);
                scope.vhost.networks.bridge_sessions()
            });
            let unopened = bridges
                .into_iter()
                .filter(|it| self.shell.get(*it).is_none());
            self.vhosts
                .dialled
                .extend(unopened.map(|session| (session, namespace)));
        }
    }

    fn before_batch_end(&mut self, cx: &mut Context<'_>) {
        let mut index = 0;
        while let Some(namespace) = self.jms.used(index) {
            if self
                .jms
                .find(namespace)
                .is_some_and(|it| !it.notices.is_empty())
            {
                self.scoped(namespace, cx, |scope| scope.take_notices());
            }
            index += 1;
        }
    }

    fn after_batch_end(&mut self, cx: &mut Context<'_>) {
        self.update_cluster_clients(cx);
        self.vhosts.settle(&self.jms, cx);
    }

    fn drain_log(&mut self, lines: &mut Vec<String>) {
        lines.append(&mut self.vhosts.log_lines);
    }
}
