//! Leases of consumer groups across crashes and changes of the lead, on one node and on three.
//!
//! One client appends, takes, acknowledges and extends at random, also with stale receipts. It gives
//! [commands](node_client) to the node, or [pops](pop_client) over the RocketMQ front end. One group takes freely,
//! one with a tag, and one in strict order; each has a [`LeaseJudge`]. In the end, every request is answered and
//! every group has passed every confirmed message.

mod node_client;
mod pop_client;

use std::collections::BTreeMap;

use broker::command_batch::Command;
use broker::id::{Durability, Millis, NamespaceId, Token};
use broker::topology::{AddressSpec, ConsumerGroupSpec, PartitionsSpec, Router, TopologyChange};

use super::cluster::ALL_DATA;
use super::counters::SimCounters;
use super::event_loop::frontends;
use super::failure::{SimFailure, SimResult, ensure};
use super::judge::{LeaseJudge, LeasedPlace, UsedReceipt};
use super::node::{InjectedBug, SimNode, SimSetup};
use super::run_all;
use super::scenario::SCENARIO_SESSION;
use node_client::SimLeaseCommands;
use pop_client::SimPopClient;

const STEPS: u64 = 200;
const RESTARTS_MAX: usize = 12;
const TOPIC: &str = "leased";
const PARTITIONS: u32 = 2;
const GROUPS: [&str; 3] = ["free", "tagged", "strict"];
const TAGGED: usize = 1;
const STRICT: usize = 2;
const LEASE_MS: [u64; 4] = [0, 700, 5000, 20_000];

/// The tagged group wants that of 0.
fn tag_of(number: u64) -> &'static str {
    ["even", "odd"][number as usize % 2]
}

/// Its first word is its number.
fn body_of(number: u64) -> String {
    format!("{number} {}", "x".repeat(number as usize * 37 % 900))
}

#[derive(Clone, Copy, Debug)]
enum SimLeaseRequest {
    Append {
        partition: u32,
        number: u64,
    },
    Take {
        partition: Option<u32>,
        messages_max: u32,
        lease_ms: u64,
        wait_ms: u64,
    },
    Acknowledge(UsedReceipt),
    AcknowledgeStale(LeasedPlace, Millis),
    Extend(UsedReceipt, u64),
    Cursor(u32),
}

#[derive(Debug)]
enum SimLeaseAnswer {
    /// The offset of an appended message or of a cursor; `None` if there is none.
    Offset(Option<u64>),
    /// The stamp, and the place, the count and the body of each message.
    Taken(Millis, Vec<(LeasedPlace, u32, Vec<u8>)>),
    /// The stamp of a valid receipt.
    Receipt(Option<Millis>),
    /// An acknowledgement was valid or not.
    Acknowledged,
}

trait SimLeaseClient {
    /// A new lead has begun.
    fn connect(&mut self, node: &mut SimNode);

    /// Returns the number of the request.
    fn send(&mut self, node: &mut SimNode, group: usize, request: SimLeaseRequest) -> u64;

    fn receive(&mut self, node: &mut SimNode) -> SimResult<Vec<(u64, SimLeaseAnswer)>>;
}

struct LeaseScenario {
    node: SimNode,
    client: Box<dyn SimLeaseClient>,
    counters: SimCounters,
    judges: [LeaseJudge; 3],
    /// The number of each message that was confirmed or delivered.
    numbers: BTreeMap<LeasedPlace, u64>,
    appended: u64,
    /// With their groups and times.
    pending: BTreeMap<u64, (usize, SimLeaseRequest, Millis)>,
    /// The last answer about each cursor.
    cursors: BTreeMap<(usize, u32), u64>,
}

impl LeaseScenario {
    /// Odd seeds use the front end.
    fn run(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimCounters> {
        let mut scenario = LeaseScenario {
            node: SimNode::new(setup, seed, bug, frontends)?,
            client: match seed % 2 {
                0 => Box::new(SimLeaseCommands),
                _ => Box::new(SimPopClient::default()),
            },
            counters: SimCounters::default(),
            judges: [
                LeaseJudge::default(),
                LeaseJudge::default(),
                LeaseJudge::of_strict_order(),
            ],
            numbers: BTreeMap::new(),
            appended: 0,
            pending: BTreeMap::new(),
            cursors: BTreeMap::new(),
        };
        // The client sends no heartbeats, so it must not wait for minutes.
        scenario.node.read_ms = scenario.node.read_ms.min(150);
        scenario.declare()?;
        for _ in 0..STEPS {
            if let Err(failure) = scenario.step() {
                scenario.restart_after(failure)?;
            }
        }
        scenario.finish()?;
        scenario.node.report(&mut scenario.counters);
        Ok(scenario.counters)
    }

    fn declare(&mut self) -> SimResult {
        let topic = TopologyChange::SetPartitions(AddressSpec {
            partitions: Some(PartitionsSpec {
                read: PARTITIONS,
                write: PARTITIONS,
                permissions: 6,
                ordered: false,
                system: false,
                attributes: [].into(),
            }),
            ..AddressSpec::new(TOPIC, Router::Partitioned, Durability::Durable)
        });
        let groups = GROUPS.map(|name| TopologyChange::SetGroup(ConsumerGroupSpec::new(name, [])));
        for change in groups.into_iter().chain([topic]) {
            let command = Command::change(Token(0), NamespaceId::DEFAULT, change);
            self.node.batch().push(SCENARIO_SESSION, command);
            self.node.run_until_idle()?;
        }
        self.node.events.clear();
        self.client.connect(&mut self.node);
        Ok(())
    }

    fn send(&mut self, group: usize, request: SimLeaseRequest) {
        let number = self.client.send(&mut self.node, group, request);
        self.pending.insert(number, (group, request, self.node.now));
    }

    fn act(&mut self) {
        let (rng, now) = (&mut self.node.rng, self.node.now);
        let (group, partition) = (rng.below(3) as usize, rng.below(PARTITIONS.into()) as u32);
        let (lease_ms, judge) = (LEASE_MS[rng.below(4) as usize], &mut self.judges[group]);
        let held = judge.held();
        let place = held
            .get(rng.below(held.len().max(1) as u64) as usize)
            .copied();
        let request = match (rng.below(20), place) {
            (0..3, _) => {
                self.appended += 1;
                let number = self.appended;
                SimLeaseRequest::Append { partition, number }
            }
            (3..11, Some(place)) => SimLeaseRequest::Acknowledge(judge.acknowledging(place)),
            (11..13, Some(place)) => {
                SimLeaseRequest::Extend(judge.extending(place, now.plus(lease_ms)), lease_ms)
            }
            (13..15, _) if !judge.stale.is_empty() => {
                let (place, stamp) = judge.stale.pop().expect("not empty");
                SimLeaseRequest::AcknowledgeStale(place, stamp)
            }
            (15, _) => SimLeaseRequest::Cursor(partition),
            _ if self.pending.len() > 20 => return,
            _ => SimLeaseRequest::Take {
                partition: (rng.below(2) == 0).then_some(partition),
                messages_max: 1 + rng.below(6) as u32,
                lease_ms,
                wait_ms: rng.below(2) * rng.below(3000),
            },
        };
        self.send(group, request);
    }

    fn step(&mut self) -> SimResult {
        self.node.disturb();
        for _ in 0..self.node.rng.below(9) {
            self.act();
        }
        for _ in 0..3 {
            self.node.turn()?;
            self.check_answers()?;
            if !self.node.once_in(3) {
                self.node.disk_works();
            }
        }
        self.node.checkpoint_if_due();
        match self.node.rng.below(100) {
            0..5 => self.node.checkpoint(),
            5..8 => {
                self.counters.count("crash");
                self.pending.clear();
                self.node.crash()?;
                self.client.connect(&mut self.node);
            }
            8..10 => self.node.cut_power_soon(),
            10 => self.node.fail_sync_soon(),
            11 => self.node.fill_disk(),
            12..20 => self.node.free_disk(),
            20..24 if !self.node.may_fail() => {
                self.counters.count("change of the lead");
                self.pending.clear();
                self.node.change_lead()?;
                self.client.connect(&mut self.node);
            }
            24..60 => self.node.now = self.node.now.plus(self.node.rng.below(1200)),
            _ => {}
        }
        Ok(())
    }

    fn restart_after(&mut self, mut failure: SimFailure) -> SimResult {
        self.pending.clear();
        for _ in 0..RESTARTS_MAX {
            self.node.excuse(failure)?;
            self.node.free_disk();
            match self.node.crash() {
                Ok(()) => {
                    self.client.connect(&mut self.node);
                    return Ok(());
                }
                Err(next) => failure = next,
            }
        }
        Err(SimFailure::Violation("it never starts again".into()))
    }

    fn check_answers(&mut self) -> SimResult {
        for (number, answer) in self.client.receive(&mut self.node)? {
            let (group, request, sent) = self
                .pending
                .remove(&number)
                .expect("one answer to a request");
            self.check(group, (request, sent), answer)?;
        }
        Ok(())
    }

    fn note_number(&mut self, place: LeasedPlace, number: u64) -> SimResult {
        let known = *self.numbers.entry(place).or_insert(number);
        ensure(known == number, || {
            format!("{place:?} was {known} and is {number}")
        })
    }

    fn check(
        &mut self,
        group: usize,
        (request, sent): (SimLeaseRequest, Millis),
        answer: SimLeaseAnswer,
    ) -> SimResult {
        let (judge, now) = (&mut self.judges[group], self.node.now);
        match (request, answer) {
            (SimLeaseRequest::Append { partition, number }, SimLeaseAnswer::Offset(offset)) => {
                offset.map_or(Ok(()), |offset| {
                    self.note_number((partition, offset), number)
                })
            }
            (SimLeaseRequest::Take { lease_ms, .. }, SimLeaseAnswer::Taken(stamp, messages)) => {
                for (place, count, body) in &messages {
                    let word = body.split(|byte| *byte == b' ').next().unwrap_or_default();
                    let number = String::from_utf8_lossy(word).parse().unwrap_or(0);
                    let is_right = *body == body_of(number).as_bytes()
                        && (group != TAGGED || tag_of(number) == tag_of(0));
                    ensure(is_right, || {
                        format!("{place:?} is no message for group {group}")
                    })?;
                    self.note_number(*place, number)?;
                    self.counters
                        .count(if *count > 0 { "redelivery" } else { "delivery" });
                    let judge = &mut self.judges[group];
                    judge.delivered(*place, *count, stamp, sent.plus(lease_ms), now)?;
                    if group == STRICT {
                        let is_left_out = |earlier| messages.iter().all(|one| one.0 != earlier);
                        judge.passed(*place, is_left_out)?;
                        judge.left_out(*place, is_left_out);
                    }
                }
                Ok(())
            }
            (SimLeaseRequest::Acknowledge(used), SimLeaseAnswer::Receipt(stamp)) => {
                self.counters.count("acknowledged");
                judge.acknowledged(used, Some(stamp.is_some()), now)
            }
            (SimLeaseRequest::Acknowledge(used), SimLeaseAnswer::Acknowledged) => {
                self.counters.count("acknowledged over POP");
                judge.acknowledged(used, None, now)
            }
            (
                SimLeaseRequest::AcknowledgeStale(..),
                SimLeaseAnswer::Receipt(None) | SimLeaseAnswer::Acknowledged,
            ) => {
                self.counters.count("stale receipt");
                Ok(())
            }
            (SimLeaseRequest::Extend(used, lease_ms), SimLeaseAnswer::Receipt(stamp)) => {
                self.counters.count("extended");
                judge.extended(used, stamp, sent.plus(lease_ms), now)
            }
            (SimLeaseRequest::Cursor(partition), SimLeaseAnswer::Offset(offset)) => {
                self.cursors.insert((group, partition), offset.unwrap_or(0));
                let has_tag = |place| {
                    self.numbers
                        .get(&place)
                        .is_some_and(|number| tag_of(*number) == tag_of(0))
                };
                judge.passed((partition, offset.unwrap_or(0)), |place| {
                    group != TAGGED || has_tag(place)
                })
            }
            (request, answer) => Err(format!("{request:?} is answered with {answer:?}").into()),
        }
    }

    fn settle(&mut self) -> SimResult {
        self.node.run_until_idle()?;
        self.check_answers()?;
        ensure(self.pending.is_empty(), || {
            format!("unanswered: {:?}", self.pending)
        })
    }

    fn finish(&mut self) -> SimResult {
        self.node.disable_faults();
        self.node.is_time_stopped = true;
        self.restart_after(SimFailure::LeadEnded)?;
        self.node.now = self.node.now.plus(LEASE_MS[3]);
        for group in 0..GROUPS.len() {
            loop {
                let take = SimLeaseRequest::Take {
                    partition: None,
                    messages_max: 32,
                    lease_ms: 1000,
                    wait_ms: 0,
                };
                self.send(group, take);
                self.settle()?;
                if group == TAGGED && self.judges[group].held().is_empty() {
                    // A take that may not wait is also empty if it has only passed messages with other tags.
                    self.send(group, take);
                    self.settle()?;
                }
                let held = self.judges[group].held();
                if held.is_empty() {
                    break;
                }
                for place in held {
                    let used = self.judges[group].acknowledging(place);
                    self.send(group, SimLeaseRequest::Acknowledge(used));
                }
                self.settle()?;
            }
            (0..PARTITIONS)
                .for_each(|partition| self.send(group, SimLeaseRequest::Cursor(partition)));
            self.settle()?;
            let left = self
                .numbers
                .keys()
                .find(|(partition, offset)| self.cursors[&(group, *partition)] <= *offset);
            ensure(left.is_none(), || {
                format!("group {group} never gets past {left:?}")
            })?;
        }
        Ok(())
    }
}

/// Every third seed has a cluster.
#[test]
fn random_scenarios() {
    let expected = [
        "acknowledged",
        "acknowledged over POP",
        "change of the lead",
        "crash",
        "extended",
        "lead",
        "redelivery",
        "stale receipt",
    ];
    run_all(0..12, &expected, "leases", |seed| {
        let setup = match seed % 3 {
            0 => SimSetup::Cluster(ALL_DATA),
            _ => SimSetup::Single,
        };
        LeaseScenario::run(setup, seed, InjectedBug::NoBug)
            .map_err(|failure| format!("seed {seed}: {failure}"))
    });
}

#[test]
fn a_lease_that_is_answered_too_early_is_detected() {
    let texts = [
        "comes after its",
        "comes while",
        "without a higher count",
        "is lost",
    ];
    let is_detected = |seed| {
        let result = LeaseScenario::run(SimSetup::Single, seed, InjectedBug::EarlyConfirms);
        result.is_err_and(|failure| texts.iter().any(|text| failure.to_string().contains(text)))
    };
    for first in [0, 1] {
        assert!((first..24).step_by(2).any(is_detected), "client {first}");
    }
}
