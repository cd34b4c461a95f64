//! Two brokers with a shovel of each kind between their queues: local, to the peer, from it, and within it. Other
//! shovels read a local stream, a local topic and a topic of the peer. The first broker runs them, alone or as a
//! cluster. Connections break and fall silent, peers send nonsense, targets are full, alarms are raised, operators
//! restart links, and both brokers crash, lose power or change their lead.
//!
//! The rules:
//! - Every message that its source has confirmed arrives.
//! - From a local queue, a stream or a topic to a local queue it arrives once, and in order.
//! - Without faults that holds for all shovels.
//! - While no broker crashes, each reconnect repeats at most one window.
//! - A topic keeps the offset at which it was started.
//! - No line of the log has the password.
//!
//! Caveat: the checks publish and consume without front ends.

mod flow;
mod network;

use bridge::BridgeFrontend;
use broker::command_batch::Command;
use broker::id::{NamespaceId, Token};
use broker::topology::{ComponentChange, ComponentParameter, TopologyChange, UserSpec};
use engine::EngineError;
use gateway::bridges::{LinkOrder, LinkState, LinkStatus, SHOVEL};
use gateway::frontend::FrontendKind;
use gateway::frontends::Frontends;
use store::Rng;

use super::cluster::ALL_DATA;
use super::counters::SimCounters;
use super::failure::{SimFailure, SimResult, ensure};
use super::node::{InjectedBug, SimNode, SimSetup};
use super::run_all;
use super::scenario::SCENARIO_SESSION;
use flow::{FlowSource, SimFlow};
use network::SimWires;

const PASSWORD: &str = "planted-secret";
const STEPS: u64 = 250;
/// After the last fault, at 50 ms each. The longest back-off is 30 s.
const LAST_STEPS_MAX: u64 = 3_000;
const IDLE_STEPS: u64 = 20;
/// A link of RocketMQ looks idle until it has noticed a silent peer, after 30 s. These further steps last 1 s.
const SILENT_STEPS_MAX: u64 = IDLE_STEPS + 40;
const RESTARTS_MAX: usize = 12;

/// The name, the source, and the brokers of source and target.
type FlowPlan = (&'static str, FlowSource, usize, usize);

const FROM_QUEUES: &[FlowPlan] = &[
    ("local", FlowSource::Queue, 0, 0),
    ("push", FlowSource::Queue, 0, 1),
    ("pull", FlowSource::Queue, 1, 0),
    ("remote", FlowSource::Queue, 1, 1),
];
const FROM_OFFSETS: &[FlowPlan] = &[
    ("stream", FlowSource::Stream, 0, 0),
    ("topic", FlowSource::Topic, 0, 0),
    ("rocketmq", FlowSource::Topic, 1, 0),
];

/// A fault in a bridge that the rules must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BridgeBug {
    None,
    /// The source is settled before the target has confirmed.
    EarlySettlement,
    /// An acknowledgement includes earlier messages that are not confirmed.
    AckOverGap,
    /// This flow logs a message in one entry, and its settlement or its source's offset in another: it reaches its
    /// local target over a connection.
    SeparateEntries(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Weather {
    Calm,
    /// All faults but the end of a lead.
    Cuts,
    Crashes,
}

struct BridgeScenario {
    brokers: [SimNode; 2],
    wires: SimWires,
    flows: Vec<SimFlow>,
    weather: Weather,
    /// Of links, by an operator.
    restarts: u64,
    rng: Rng,
    counters: SimCounters,
}

fn frontends(identity: u128) -> Frontends {
    let mut frontends = super::event_loop::frontends(identity);
    let bridges = Box::new(BridgeFrontend::new(1 << 20));
    frontends.insert(FrontendKind::Bridges, bridges, NamespaceId::DEFAULT);
    frontends
}

fn change(node: &mut SimNode, change: TopologyChange) -> SimResult {
    let command = Command::change(Token(0), NamespaceId::DEFAULT, change);
    node.batch().push(SCENARIO_SESSION, command);
    node.run_until_idle()
}

impl BridgeScenario {
    /// Boxed, because unoptimized code keeps several copies of its two nodes on a test's stack.
    fn new(
        seed: u64,
        plans: &[FlowPlan],
        weather: Weather,
        planted: BridgeBug,
    ) -> SimResult<Box<BridgeScenario>> {
        let mut rng = Rng(seed ^ 0xb1 << 56);
        let first = match seed % 4 {
            3 => SimSetup::Cluster(ALL_DATA),
            _ => SimSetup::Single,
        };
        let start = |setup, seed| SimNode::new(setup, seed, InjectedBug::NoBug, frontends);
        let mut brokers = [start(first, seed)?, start(SimSetup::Single, !seed)?];
        let hash = config::password::fast_hash(PASSWORD.as_bytes()).map_err(EngineError::from)?;
        for node in &mut brokers {
            node.read_ms = 0;
            change(
                node,
                TopologyChange::SetUser(UserSpec::configured("app", &hash)),
            )?;
        }
        let mut flows = Vec::new();
        for &(name, source, from, to) in plans {
            let flow = SimFlow::new(name, source, [from, to], weather != Weather::Calm, &mut rng);
            flow.declare(&mut brokers)?;
            flows.push(flow);
        }
        for flow in &flows {
            let shovel = ComponentParameter::new(SHOVEL, flow.name, &flow.definition(planted));
            change(
                &mut brokers[0],
                TopologyChange::Component(ComponentChange::Set(shovel)),
            )?;
        }
        Ok(Box::new(BridgeScenario {
            brokers,
            wires: SimWires::new(planted == BridgeBug::AckOverGap),
            flows,
            weather,
            restarts: 0,
            rng,
            counters: SimCounters::default(),
        }))
    }

    fn run(
        seed: u64,
        plans: &[FlowPlan],
        weather: Weather,
        planted: BridgeBug,
    ) -> SimResult<SimCounters> {
        let mut scenario = BridgeScenario::new(seed, plans, weather, planted)?;
        for _ in 0..STEPS {
            scenario.disturb()?;
            for flow in &mut scenario.flows {
                flow.publish(&mut scenario.brokers, &mut scenario.rng);
            }
            scenario.step(20)?;
        }
        scenario.finish()
    }

    fn links(&mut self) -> Vec<LinkStatus> {
        let frontends = &mut self.brokers[0].event_loop().frontends;
        frontends
            .bridges()
            .expect("it is set")
            .link_reports(None, usize::MAX)
    }

    fn disturb(&mut self) -> SimResult {
        if self.weather == Weather::Calm {
            return Ok(());
        }
        let (at, may_crash) = (self.rng.below(2) as usize, self.weather == Weather::Crashes);
        let what = match self.rng.below(120) {
            0..=3 if self.wires.cut(&mut self.brokers, &mut self.rng) => "cut",
            4 if self.wires.silence(&mut self.rng) => "silence",
            5 => {
                self.brokers[at].short_of_memory = true;
                "alarm"
            }
            6..=20 => {
                self.brokers[at].short_of_memory = false;
                return Ok(());
            }
            21 => {
                let links = self.links();
                let Some(link) = links.get(self.rng.below(self.flows.len() as u64) as usize) else {
                    return Ok(());
                };
                self.brokers[0]
                    .event_loop()
                    .for_each_frontend(|frontend, cx| {
                        frontend.order_link(&link.id, LinkOrder::Restart, cx);
                    });
                self.restarts += 1;
                "restart"
            }
            22 | 23 if self.wires.inject(&mut self.brokers, &mut self.rng) => "nonsense",
            24 | 25 if may_crash => {
                self.restart_after(at, SimFailure::LeadEnded)?;
                ["crash", "election"][usize::from(self.brokers[at].is_cluster())]
            }
            26 if may_crash => {
                self.brokers[at].cut_power_soon();
                "power failure"
            }
            27 if may_crash && !self.brokers[at].may_fail() => {
                if let Err(failure) = self.brokers[at].change_lead() {
                    self.restart_after(at, failure)?;
                }
                "new lead"
            }
            _ => return Ok(()),
        };
        self.counters.count(what);
        Ok(())
    }

    /// Crashes a broker, unless no injected fault explains the failure.
    fn restart_after(&mut self, at: usize, mut failure: SimFailure) -> SimResult {
        if self.weather != Weather::Crashes {
            return Err(failure);
        }
        for _ in 0..RESTARTS_MAX {
            self.brokers[at].excuse(failure)?;
            match self.brokers[at].crash() {
                Ok(()) => return Ok(()),
                Err(next) => failure = next,
            }
        }
        Err(SimFailure::Violation("it never starts again".into()))
    }

    fn step(&mut self, ms: u64) -> SimResult {
        self.wires.transfer(&mut self.brokers, &mut self.rng);
        for at in 0..2 {
            let node = &mut self.brokers[at];
            node.now = node.now.plus(ms);
            if self.rng.below(3) > 0 {
                node.disk_works();
            }
            node.checkpoint_if_due();
            let turned = node.turn();
            let events = std::mem::take(&mut node.events);
            for flow in &mut self.flows {
                flow.consume(at, node, &events, &mut self.rng)?;
            }
            for line in node.event_loop().take_log_lines() {
                ensure(!line.contains(PASSWORD), || format!("the log has: {line}"))?;
            }
            if let Err(failure) = turned {
                self.restart_after(at, failure)?;
            }
        }
        if self
            .links()
            .iter()
            .any(|link| link.refused_message.is_some())
        {
            self.counters.count("refusal");
        }
        Ok(())
    }

    fn finish(mut self) -> SimResult<SimCounters> {
        for at in 0..2 {
            self.brokers[at].short_of_memory = false;
            // The power may have failed unnoticed.
            if self.brokers[at].disable_faults() && self.weather == Weather::Crashes {
                self.restart_after(at, SimFailure::LeadEnded)?;
            }
        }
        if self.wires.has_seen_gap {
            self.counters.count("gap");
        }
        let mut idle_steps = 0;
        for _ in 0..LAST_STEPS_MAX {
            self.step(if idle_steps < IDLE_STEPS { 50 } else { 1_000 })?;
            let links = self.links();
            let is_idle =
                |link: &LinkStatus| link.state == LinkState::Running && link.unconfirmed == 0;
            let is_empty = self
                .flows
                .iter()
                .all(|flow| flow.is_empty(&mut self.brokers));
            idle_steps = (idle_steps + 1) * u64::from(is_empty && links.iter().all(is_idle));
            let is_complete = || self.flows.iter().all(SimFlow::is_complete);
            if idle_steps < IDLE_STEPS || (idle_steps < SILENT_STEPS_MAX && !is_complete()) {
                continue;
            }
            for flow in &self.flows {
                let link = links.iter().find(|link| *link.id.bridge == *flow.name);
                let link = link.ok_or_else(|| format!("{} has no link", flow.name))?;
                flow.check(self.weather, self.restarts, link, &mut self.counters)?;
                flow.check_offsets(&mut self.brokers)?;
            }
            return Ok(self.counters);
        }
        let links = self.links();
        Err(SimFailure::Violation(format!(
            "messages are stuck: {links:#?}"
        )))
    }
}

/// These crash a cluster. Of the ordinary seeds, only 7 does.
#[test]
fn regression_seeds() {
    for seed in [15, 19] {
        run(seed, FROM_QUEUES).unwrap();
    }
}

#[test]
fn shovels_lose_nothing() {
    let expected = [
        "cut",
        "silence",
        "alarm",
        "restart",
        "crash",
        "election",
        "new lead",
        "refusal",
        "repeat",
        "nonsense",
        "power failure",
        "gap",
    ];
    run_all(0..12, &expected, "bridges", |seed| run(seed, FROM_QUEUES));
}

#[test]
fn streams_and_topics_arrive_exactly_once() {
    let expected = [
        "cut",
        "restart",
        "crash",
        "election",
        "refusal",
        "power failure",
    ];
    run_all(0..8, &expected, "bridges", |seed| run(seed, FROM_OFFSETS));
}

fn run(seed: u64, plans: &[FlowPlan]) -> Result<SimCounters, String> {
    use Weather::{Calm, Crashes, Cuts};
    let weather = [Crashes, Cuts, Crashes, Calm, Crashes][(seed % 5) as usize];
    BridgeScenario::run(seed, plans, weather, BridgeBug::None)
        .map_err(|failure| format!("seed {seed}: {failure}"))
}

fn assert_detected(plans: &[FlowPlan], planted: BridgeBug, symptom: &str) {
    let run = |seed| BridgeScenario::run(seed, plans, Weather::Crashes, planted).err();
    let mut failures = (0..12).filter_map(run).map(|failure| failure.to_string());
    assert!(failures.any(|words| words.contains(symptom)), "{planted:?}");
}

#[test]
fn planted_faults_are_detected() {
    for (planted, symptom) in [
        (BridgeBug::EarlySettlement, "has lost"),
        (BridgeBug::AckOverGap, "has lost"),
        (BridgeBug::SeparateEntries("local"), "local has repeated"),
    ] {
        assert_detected(FROM_QUEUES, planted, symptom);
    }
}

#[test]
fn an_offset_logged_apart_from_its_message_is_detected() {
    for plan in FROM_OFFSETS {
        assert_detected(&[*plan], BridgeBug::SeparateEntries(plan.0), "has repeated");
    }
}
