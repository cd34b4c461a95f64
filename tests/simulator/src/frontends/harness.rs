//! The simulated node with its front ends and clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use broker::command_batch::Command;
use broker::id::{Durability, NamespaceId, SessionId, Token};
use broker::topology::{
    NamespaceSpec, Overflow, PolicyLayer, PolicyOptions, PolicySpec, PolicyTargets, QueueSpec,
    TopologyChange, UserSpec,
};
use engine::EngineError;
use front_mqtt::{MqttFrontend, MqttSettings};
use front_stream::{StreamFrontend, StreamSettings};
use gateway::frontend::{FrontendKind, Peer, Protocol};
use gateway::frontends::Frontends;
use jms::SharedJms;
use settings::StreamConfig;
use store::Rng;
use testbed::harness_connections::HarnessConnection;

use super::super::failure::SimResult;
use super::super::node::{InjectedBug, NewFrontends, SimNode, SimSetup};
use super::super::scenario::SCENARIO_SESSION;
use super::message::ScenarioQueue;
use crate::event_loop::frontends;
use crate::frontends::pipes::InPieces;

/// The virtual host of all clients.
pub(super) const VHOST: &str = "shared";
const NAMESPACE: NamespaceId = NamespaceId(1);

pub(super) struct SimHarness {
    pub node: SimNode,
    sessions: u64,
}

fn in_namespace(identity: u128) -> Frontends {
    let mut frontends = frontends(identity);
    frontends.set_namespace(Protocol::Openwire, NAMESPACE);
    frontends.set_namespace(Protocol::Rocketmq, NAMESPACE);
    frontends
}

fn with_mqtt(identity: u128) -> Frontends {
    let mut frontends = in_namespace(identity);
    let mqtt = MqttFrontend::new(MqttSettings::default(), SharedJms::default());
    frontends.insert(FrontendKind::Mqtt, Box::new(mqtt), NamespaceId::DEFAULT);
    frontends
}

fn with_streams(identity: u128) -> Frontends {
    let mut frontends = in_namespace(identity);
    let stream = StreamFrontend::new(StreamSettings {
        stream: StreamConfig {
            heartbeat: 0,
            ..StreamConfig::default()
        },
        ..StreamSettings::default()
    });
    frontends.insert(FrontendKind::Stream, Box::new(stream), NamespaceId::DEFAULT);
    frontends
}

impl SimHarness {
    pub fn new(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimHarness> {
        let new_frontends: NewFrontends = match seed {
            _ if super::mqtt::SEEDS.contains(&seed) => with_mqtt,
            _ if super::stream::SEEDS.contains(&seed) => with_streams,
            _ => in_namespace,
        };
        let mut harness = SimHarness {
            node: SimNode::new(setup, seed, bug, new_frontends)?,
            sessions: 0,
        };
        if super::SERVED_SEEDS.contains(&seed) {
            harness.node.use_workers();
        }
        // The clients send no heartbeats, so they must not wait for minutes.
        harness.node.read_ms = harness.node.read_ms.min(150);
        let vhost = TopologyChange::SetNamespace(NamespaceSpec::new(VHOST));
        harness.change(vhost)?;
        harness.add_user("guest")?;
        // Lets the timers of the front ends run.
        harness.node.now = harness.node.now.plus(1);
        harness.node.turn()?;
        Ok(harness)
    }

    /// Creates a user whose password is the name.
    fn add_user(&mut self, name: &str) -> SimResult {
        let hash = config::password::fast_hash(name.as_bytes()).map_err(EngineError::from)?;
        let change = TopologyChange::SetUser(UserSpec {
            loopback_only: true,
            ..UserSpec::configured(name, &hash)
        });
        self.change(change)
    }

    /// Changes the default namespace, in which no client works.
    fn change(&mut self, change: TopologyChange) -> SimResult {
        let token = Token(0);
        self.node.batch().push(
            SCENARIO_SESSION,
            Command::change(token, NamespaceId::DEFAULT, change),
        );
        self.node.run_until_idle()
    }

    /// Limits a queue by a policy; `None` ends it. If the queue is full, it refuses messages. The change
    /// takes effect in between the commands of the clients. The policy also applies to a predeclared
    /// exchange, so that one of them changes, too.
    pub fn limit(&mut self, queue: ScenarioQueue, messages_max: Option<u64>) {
        let (layer, name) = (PolicyLayer::User, "limit");
        let change = match messages_max {
            None => TopologyChange::DeletePolicy {
                layer,
                name: name.into(),
            },
            Some(_) => TopologyChange::SetPolicy(PolicySpec {
                targets: PolicyTargets {
                    queues: true,
                    addresses: true,
                },
                options: PolicyOptions {
                    messages_max,
                    overflow: Some(Overflow::Refuse),
                    ..PolicyOptions::default()
                },
                ..PolicySpec::new(name, layer, &format!("^{}$|^amq.topic$", queue.name()))
            }),
        };
        let command = Command::change(Token(0), NAMESPACE, change);
        self.node.batch().push(SCENARIO_SESSION, command);
    }

    /// Declares queues with these names in the default namespace, where no client works.
    pub fn declare_decoys(&mut self, names: impl Iterator<Item = &'static str>) -> SimResult {
        for name in names {
            let spec = QueueSpec::new(name, Durability::Durable);
            self.change(TopologyChange::DeclareQueue(spec))?;
        }
        Ok(())
    }

    /// A decoy that a message has reached.
    pub fn find_message_in_decoy(&mut self) -> Option<String> {
        let engine = self.node.engine();
        let scope = engine.topology().scope(NamespaceId::DEFAULT);
        let mut decoys = scope.queues();
        let found = decoys.find(|queue| {
            let report = engine.node().queue_report(queue.id);
            report.is_none_or(|report| report.status.ready > 0)
        });
        found.map(|queue| queue.spec.name.to_string())
    }

    pub fn connect(&mut self, protocol: Protocol) -> SessionId {
        self.sessions += 1;
        let session = protocol.session(self.sessions);
        let end = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let peer = Peer {
            protocol,
            remote: end(50_000),
            local: end(5_672),
        };
        let event_loop = self.node.event_loop();
        event_loop.connections.open(session).peer = Some(peer);
        event_loop.opened(session, peer);
        session
    }

    /// The pipe of a connected session.
    pub fn pipe(&mut self, session: SessionId) -> Option<&mut HarnessConnection> {
        self.node.event_loop().connections.of(session)
    }

    pub fn disconnect(&mut self, session: SessionId) {
        let event_loop = self.node.event_loop();
        event_loop.connections.remove(session);
        event_loop.closed(session);
    }

    /// Transfers random parts of the sent bytes.
    pub fn transfer(&mut self, rng: &mut Rng) {
        let pipes = self.node.event_loop().connections.each();
        pipes.for_each(|pipe| pipe.transfer(rng));
    }

    pub fn has_moved_clients(&mut self) -> bool {
        self.node.event_loop().connections.workers.moved() > 0
    }

    /// Whether no client has anything to read or to send.
    pub fn is_quiet(&mut self) -> bool {
        self.node.event_loop().connections.is_quiet()
    }

    /// Closes all pipes. Returns a random part of the unread bytes.
    pub fn take_final_output(&mut self, rng: &mut Rng) -> BTreeMap<SessionId, Vec<u8>> {
        let connections = &mut self.node.event_loop().connections;
        let sessions = connections.sessions().into_iter();
        sessions
            .filter_map(|it| Some((it, connections.remove(it)?.receive(rng))))
            .collect()
    }

    /// The process or the machine crashes and restarts.
    pub fn crash(&mut self) -> SimResult {
        self.node.crash()?;
        self.node.turn()?;
        Ok(())
    }

    /// The node ceases to lead and begins again, with new front ends.
    pub fn change_lead(&mut self) -> SimResult {
        self.node.change_lead()?;
        self.node.turn()?;
        Ok(())
    }

    /// Informs the front ends that the server stops.
    pub fn stop_frontends(&mut self) -> SimResult {
        self.node.engine().disable_slicing();
        self.node.event_loop().stopping();
        self.node.event_loop().connections.workers.stopping();
        self.node.turn()?;
        self.node.await_workers()
    }

    /// Stops in order after all clients have disconnected, followed by a power failure. Returns
    /// whether the stop was completed.
    pub fn close(&mut self, sessions: Vec<SessionId>) -> SimResult<bool> {
        sessions
            .into_iter()
            .for_each(|session| self.disconnect(session));
        self.node.turn()?;
        self.node.await_workers()?;
        self.node.finish_checkpoint()?;
        let closed = self.node.close()?;
        self.node.turn()?;
        Ok(closed)
    }
}
