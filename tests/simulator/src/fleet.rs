//! A fleet of idle MQTT connections with a subscription each.
//!
//! `TROIKA_FLEET` sets its size; `cargo xtask test --long` has 100,000. The test runs in a process of its own,
//! because it measures the resident memory. Of times it takes only the shortest of many, which a busy machine does
//! not change.

use std::net::SocketAddr;
use std::ops::Range;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::id::SessionId;
use engine::{BrokerEngine, EngineSettings};
use front_mqtt::{MqttFrontend, MqttSettings};
use gateway::event_loop::EventLoop;
use gateway::frontend::{Alarms, Frontend, Peer, Protocol};
use gateway::frontends::Frontends;
use jms::SharedJms;
use mqtt::{
    MqttClient, MqttConnect, MqttDecoder, MqttPacket, MqttProperties, MqttPublish,
    MqttSubscriptionOptions, MqttVersion, Qos,
};
use store::{CheckedStore, NodeId, SimDisk, StoreOptions};
use testbed::harness_connections::HarnessConnections;

use super::access::SimAccess;
use super::event_loop::SimEngine;
use super::node::{InjectedBug, START};

const SIZE_VARIABLE: &str = "TROIKA_FLEET";
const ALONE_VARIABLE: &str = "TROIKA_FLEET_ALONE";
const SIZE: u64 = 10_000;
/// So many connect in one turn.
const WAVE: usize = 250;
const KEEP_ALIVE_S: u16 = 600;
const IDLE_TURNS: usize = 200;
const BYTES_PER_CONNECTION_MAX: u64 = 7 << 10;
/// A turn visits 1,024 queues before its commit, and as many after it.
const DELIVERIES_PER_TURN_MAX: usize = 2 * 1024;
const TOPIC: &str = "fleet/all";

struct SimFleet(EventLoop<SimEngine, HarnessConnections, SimAccess>);

impl SimFleet {
    fn new() -> SimFleet {
        let options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
        let store = CheckedStore::read_manual(Arc::new(SimDisk::new()), options).unwrap();
        let engine = BrokerEngine::recover(&EngineSettings::default(), store, |it| it.max(START));
        let engine = SimEngine {
            engine: engine.unwrap(),
            bug: InjectedBug::NoBug,
            inline_commits: None,
        };
        let frontend = MqttFrontend::new(MqttSettings::default(), SharedJms::default());
        let frontends = [(Protocol::Mqtt, Box::new(frontend) as Box<dyn Frontend>)];
        let (sockets, frontends) = (
            HarnessConnections::default(),
            Frontends::from_iter(frontends),
        );
        let mut fleet = SimFleet(EventLoop::new(engine, sockets, frontends, SimAccess, || 1));
        fleet.0.now = START;
        fleet
    }

    fn turn(&mut self) -> bool {
        self.0.now = self.0.now.plus(1);
        self.0.turn(|_| Alarms::NONE).unwrap()
    }

    /// Runs until there is no more work. Returns the receivers of such packets in each turn.
    fn collect(&mut self, is_wanted: fn(&MqttPacket<'_>) -> bool) -> Vec<Vec<SessionId>> {
        let decoder = MqttDecoder::for_client(MqttVersion::V5, u32::MAX);
        let (mut turns, mut idle_turns) = (Vec::new(), 0);
        while idle_turns < 3 {
            let has_worked = self.turn() || self.0.engine.node().has_deferred_work();
            idle_turns = if has_worked { 0 } else { idle_turns + 1 };
            self.0.engine.store_mut().step();
            let mut receivers = Vec::new();
            for (session, bytes) in self.0.connections.take_output() {
                let mut rest = &bytes[..];
                while let Some((packet, length)) = decoder.decode(rest).unwrap() {
                    receivers.extend(is_wanted(&packet).then_some(session));
                    rest = &rest[length..];
                }
            }
            turns.push(receivers);
        }
        turns
    }

    fn connect(&mut self, number: u64, act: impl FnOnce(&mut MqttClient) -> Option<u16>) {
        let mut client = MqttClient::connect(&MqttConnect {
            keep_alive_s: KEEP_ALIVE_S,
            ..MqttConnect::new(MqttVersion::V5, &format!("device-{number}"))
        });
        act(&mut client).expect("it has room");
        let (protocol, address) = (Protocol::Mqtt, SocketAddr::from(([127, 0, 0, 1], 1883)));
        let (session, remote, local) = (protocol.session(number + 1), address, address);
        let connection = self.0.connections.open(session);
        (connection.inbox, connection.has_input) = (std::mem::take(client.output()), true);
        self.0.opened(
            session,
            Peer {
                protocol,
                remote,
                local,
            },
        );
    }

    /// Returns the resident bytes that each of these clients has added.
    fn grow(&mut self, numbers: Range<u64>) -> u64 {
        // The fake sockets are no part of the server.
        for session in numbers.clone().map(|it| Protocol::Mqtt.session(it + 1)) {
            self.0.connections.open(session);
        }
        let (before, count) = (resident_bytes(), numbers.end - numbers.start);
        let filter = [(TOPIC, MqttSubscriptionOptions::new(Qos::AtLeastOnce))];
        for wave in Vec::from_iter(numbers).chunks(WAVE) {
            for number in wave {
                self.connect(*number, |it| it.subscribe(&filter, MqttProperties::EMPTY));
            }
            let granted =
                self.collect(|it| matches!(it, MqttPacket::SubAck(it) if it.reasons == [1]));
            assert_eq!(granted.concat().len(), wave.len());
        }
        resident_bytes().saturating_sub(before) / count
    }

    fn shortest_idle_turn(&mut self) -> Duration {
        let time = |_| {
            let began = Instant::now();
            assert!(!self.turn(), "an idle fleet causes work");
            began.elapsed()
        };
        let shortest = (0..IDLE_TURNS).map(time).min();
        assert!(self.0.connections.take_output().is_empty());
        shortest.expect("there are turns")
    }
}

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
    let kilobytes = line.and_then(|it| it.split_whitespace().next());
    kilobytes.unwrap().parse::<u64>().unwrap() << 10
}

#[test]
fn idle_connections_cost_only_their_memory() {
    if std::env::var_os(ALONE_VARIABLE).is_none() {
        let name = "fleet::idle_connections_cost_only_their_memory";
        let mut alone = Command::new(std::env::current_exe().unwrap());
        alone.args(["--exact", name, "--nocapture"]);
        let output = alone.env(ALONE_VARIABLE, "1").output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        println!("{text}");
        return assert!(output.status.success() && text.contains(" 1 passed"));
    }
    let size = std::env::var(SIZE_VARIABLE).map_or(SIZE, |it| it.parse().expect("a number"));
    let mut fleet = SimFleet::new();
    fleet.grow(0..size / 10);
    let with_few = fleet.shortest_idle_turn();
    let bytes = fleet.grow(size / 10..size);
    let with_many = fleet.shortest_idle_turn();
    println!("{size} connections, {bytes} bytes each; idle turns: {with_few:?}, {with_many:?}");
    assert!(bytes <= BYTES_PER_CONNECTION_MAX);
    assert!(
        with_many <= 4 * with_few,
        "a turn looks at idle connections"
    );

    let (qos, plain) = (Qos::AtLeastOnce, MqttPublish::new(TOPIC, b"update"));
    fleet.connect(size, |it| it.publish(MqttPublish { qos, ..plain }));
    let turns =
        fleet.collect(|it| matches!(it, MqttPacket::Publish(it) if it.payload == b"update"));
    let mut receivers = turns.concat();
    receivers.sort();
    let all = (1..=size).map(|number| Protocol::Mqtt.session(number));
    assert!(all.eq(receivers), "each client gets the message once");
    assert!(fleet.0.connections.each().all(|it| it.closing.is_none()));
    let most = turns.iter().map(Vec::len).max().unwrap_or(0);
    println!("at most {most} deliveries in each of {} turns", turns.len());
    assert!(most <= DELIVERIES_PER_TURN_MAX);
}
