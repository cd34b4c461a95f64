//! Three brokers in a chain, a ring or a mesh, with random clients. Connections break and fall silent, brokers crash
//! and raise alarms. Now and then the faults pause, and these rules are checked:
//!
//! - A queue with a consumer anywhere has delivered all its messages. Without faults, each of them once.
//! - A queue without a consumer has no demand at any broker.
//! - A new message of a topic reaches each subscriber once, from each broker.
//! - A durable subscription has missed nothing.
//!
//! `TROIKA_SIMULATION=17..18 cargo test -p front-openwire network_simulation` repeats a seed.
//!
//! Caveat: the log is in memory, and syncs at once.

use std::collections::BTreeMap;

use front_openwire::BridgeOptions;
use gateway::frontend::Alarms;
use openwire::{ConsumerInfo, Destination, OpenwireCommand};
use support::Rng;

use testbed::broker_network::{BrokerNetwork, NetworkClient, connector};
use testbed::network_tap::MissedAdvisory;
use testbed::openwire_client::{OpenwireTestClient, queue, topic};

const QUEUES: [&str; 2] = ["p", "q"];
const TOPIC: &str = "t";
const DURABLE_TOPIC: &str = "news";
const MESH: u64 = 3;
const PHASES: usize = 5;
const STEPS: usize = 60;
/// Enough for a reconnect, and for a replay over two bridges.
const QUIET_MS: u64 = 1_500;

struct NetworkSimulation {
    network: BrokerNetwork,
    rng: Rng,
    has_faults: bool,
    is_mesh: bool,
    consumers: Vec<(Destination, NetworkClient)>,
    /// The broker of the durable subscription.
    home: usize,
    /// The destination of each confirmed text, and how often it was acknowledged.
    sent: BTreeMap<String, (Destination, u32)>,
}

fn network(shape: u64) -> BrokerNetwork {
    let (duplex, consumer_ttl, bridges): (_, _, &[_]) = match shape {
        0 => (true, 2, &[(0, "b"), (2, "b")]),
        1 => (true, 2, &[(0, "b"), (1, "c"), (2, "a")]),
        2 => (false, 2, &[(0, "b"), (1, "a"), (1, "c"), (2, "b")]),
        _ => (true, 1, &[(0, "b"), (0, "c"), (1, "c")]),
    };
    let options = BridgeOptions {
        duplex,
        consumer_ttl,
        // A message must be able to follow its consumers.
        message_ttl: -1,
        prefetch_size: 3,
        replay_delay_ms: 100,
        ..BridgeOptions::default()
    };
    let connectors = bridges
        .iter()
        .map(|(at, to)| (*at, connector(to, options.clone())));
    BrokerNetwork::new(&Vec::from_iter(connectors))
}

impl NetworkSimulation {
    fn run(seed: u64, planted: Option<MissedAdvisory>) -> Result<(), String> {
        let shape = seed % 4;
        let mut simulation = NetworkSimulation {
            network: network(shape),
            rng: Rng::mmix(seed),
            has_faults: !seed.is_multiple_of(3),
            is_mesh: shape == MESH,
            consumers: Vec::new(),
            home: 0,
            sent: BTreeMap::new(),
        };
        // The tap must see a connection from its beginning.
        simulation.network.cut(|_| true);
        simulation.network.tap.planted = planted;
        simulation.network.advance_time(QUIET_MS);
        simulation.home = simulation.rng.index(3);
        simulation.read_subscription();
        simulation.network.advance_time(QUIET_MS);
        for phase in 0..PHASES {
            (0..STEPS).for_each(|_| simulation.step());
            let checked = simulation.check();
            checked.map_err(|rule| format!("seed {seed}, phase {phase}: {rule}"))?;
        }
        QUEUES.iter().for_each(|it| simulation.open(queue(it)));
        let checked = simulation.check();
        checked.map_err(|rule| format!("seed {seed}, at the end: {rule}"))
    }

    fn step(&mut self) {
        let (at, name) = (self.rng.index(3), QUEUES[self.rng.index(QUEUES.len())]);
        let chosen = self.rng.index(self.consumers.len().max(1));
        let has_consumers = !self.consumers.is_empty();
        match self.rng.index(40) {
            0..=7 => self.send(at, queue(name)),
            8..=9 => self.send(at, topic(DURABLE_TOPIC)),
            10..=11 => self.open(queue(name)),
            12 => self.open(topic(TOPIC)),
            13..=15 if has_consumers => {
                let (_, client) = self.consumers.swap_remove(chosen);
                self.network.close(client);
            }
            16..=18 if has_consumers => drop(self.take(chosen)),
            19..=22 => (self.network.brokers.iter_mut()).for_each(|it| it.advance_time(100)),
            23..=27 if self.has_faults => self.disturb(at),
            _ => drop(self.network.step()),
        }
    }

    fn disturb(&mut self, at: usize) {
        match self.rng.index(6) {
            0 | 1 if !self.network.wires.is_empty() => {
                let chosen = self.rng.index(self.network.wires.len());
                let wire = self.network.wires[chosen];
                self.network.cut(|it| *it == wire);
            }
            2 => {
                self.consumers.retain(|(_, client)| client.at != at);
                self.network.crash(at);
            }
            3 => self.network.muted = Some(at),
            4 => {
                self.network.brokers[at].alarm(Alarms {
                    memory: true,
                    disk: false,
                });
                self.network.step();
                self.network.step();
                self.network.brokers[at].alarm(Alarms::NONE);
            }
            _ => self.network.muted = None,
        }
    }

    fn send(&mut self, at: usize, destination: Destination) {
        let text = self.sent.len().to_string();
        self.network.send(at, &destination, &text);
        self.sent.insert(text, (destination, 0));
    }

    /// The network does not know of the consumer yet.
    fn open(&mut self, destination: Destination) {
        let (at, prefetch) = (self.rng.index(3), [1, 100][self.rng.index(2)]);
        let mut client = self.network.client(at);
        let world = &mut self.network.brokers[at];
        client.jms.consume(world, 1, destination.clone(), prefetch);
        self.consumers.push((destination, client));
    }

    fn count(&mut self, texts: &str) {
        for text in texts.split_whitespace() {
            if let Some((_, times)) = self.sent.get_mut(text) {
                *times += 1;
            }
        }
    }

    fn take(&mut self, consumer: usize) -> String {
        let texts = self.network.take_arrived(&mut self.consumers[consumer].1);
        self.count(&texts);
        texts
    }

    /// Creates the subscription if it is missing.
    fn read_subscription(&mut self) {
        let world = &mut self.network.brokers[self.home];
        let mut jms = OpenwireTestClient::open(world, "ID:durable");
        let info = ConsumerInfo {
            subscription_name: Some("s".into()),
            ..jms.consumer(1, topic(DURABLE_TOPIC), 1_000)
        };
        jms.request(world, OpenwireCommand::ConsumerInfo(info));
        let mut client = NetworkClient::new(self.home, jms);
        let texts = self.network.take(&mut client);
        self.count(&texts);
        self.network.close(client);
    }

    /// What each consumer gets until nothing more comes.
    fn drain(&mut self, pause_ms: u64) -> Vec<Vec<String>> {
        let mut all = vec![Vec::new(); self.consumers.len()];
        let mut has_waited = false;
        loop {
            self.network.settle();
            let mut is_quiet = true;
            for (consumer, texts) in all.iter_mut().enumerate() {
                for text in self.take(consumer).split_whitespace() {
                    texts.push(text.to_owned());
                    is_quiet = false;
                }
            }
            if is_quiet && has_waited {
                return all;
            }
            has_waited = is_quiet;
            if is_quiet {
                self.network.advance_time(pause_ms);
            }
        }
    }

    fn is_consumed(&self, destination: &Destination) -> bool {
        self.consumers.iter().any(|(it, _)| it == destination)
    }

    fn check(&mut self) -> Result<(), String> {
        self.network.muted = None;
        self.drain(QUIET_MS);
        self.read_subscription();
        for (text, (destination, times)) in &self.sent {
            let name = &destination.physical_name;
            let is_due = self.is_consumed(destination) || *destination == topic(DURABLE_TOPIC);
            if is_due && *times == 0 {
                return Err(format!("message {text} of {name} has not arrived"));
            }
            if !self.has_faults && *times > 1 {
                return Err(format!("message {text} of {name} has come {times} times"));
            }
        }
        for name in QUEUES.iter().filter(|it| !self.is_consumed(&queue(it))) {
            let brokers = self.network.brokers.iter();
            let mut known = brokers.filter_map(|it| it.queue_status(name));
            if known.any(|status| status.consumers > 0) {
                return Err(format!("the demand for {name} has outlived its consumers"));
            }
        }
        for (at, text) in ["a", "b", "c"].into_iter().enumerate() {
            self.network.send(at, &topic(TOPIC), text);
        }
        for (consumer, mut texts) in self.drain(1).into_iter().enumerate() {
            texts.sort();
            // As in ActiveMQ, a message that may go further than the demand takes each way through subscribers' brokers.
            if self.is_mesh {
                texts.dedup();
            }
            if self.consumers[consumer].0 == topic(TOPIC) && texts != ["a", "b", "c"] {
                return Err(format!("a subscriber has got {texts:?}"));
            }
        }
        Ok(())
    }
}

#[test]
fn networks_lose_nothing_and_follow_their_consumers() {
    let failures =
        support::tiered_seeds(0..8).filter_map(|seed| NetworkSimulation::run(seed, None).err());
    assert_eq!(Vec::from_iter(failures), [""; 0]);
}

#[test]
fn a_missed_advisory_is_detected() {
    for (planted, symptom) in [
        (MissedAdvisory::NewConsumer, "has not arrived"),
        (MissedAdvisory::RemovedConsumer, "has outlived"),
    ] {
        let mut failures = (0..8).filter_map(|it| NetworkSimulation::run(it, Some(planted)).err());
        assert!(failures.any(|it| it.contains(symptom)), "{planted:?}");
    }
}
