//! Simulates the whole server without sockets and threads. Clients of all protocols exchange
//! bytes with the front ends, and the node uses a disk in memory and a simulated clock.
//!
//! Clients publish, consume, settle, commit, roll back, read partitions and store offsets at
//! random. Bytes arrive in pieces, connections break, the process crashes, and the node ceases to lead
//! and begins again. The disk loses data, tears writes, fills up and fails. Everything that clients
//! receive is decoded and checked.
//!
//! The clients report to the [judge](super::judge) of both simulations. The rules:
//! - A message that was confirmed or delivered stays available until it is settled.
//! - A message never returns after its settlement was answered by channel.close-ok,
//!   connection.close-ok, the Response to an acknowledgement or commit, or a disposition, detach or close.
//! - Only sent messages are delivered, with the same bytes, whatever protocol sent them.
//! - The messages of a sender stay in order. In AMQP a sender is a channel.
//! - Redelivered messages are marked, and no others.
//! - Transactions and dead letters are atomic.
//! - A prepared XA branch stays until it is decided, and hides what it sends and acknowledges.
//! - Prefetch limits and link credit hold. A drain ends, and not before its last message.
//! - A message that returns has the annotations of its last outcome `modified`.
//! - MQTT's sessions stay, and a message with QoS 2 arrives exactly once.
//! - A stream has each confirmed entry of a named publisher once, and keeps its stored offsets.
//! - Offsets have no gaps, and their messages do not change.
//! - Every request is answered.
//!
//! A seed defines a scenario. The same variable as in the simulation of the node selects them:
//! `TROIKA_SIMULATION=17..18 cargo test -p simulator frontends`.
//!
//! Caveats: clients send only valid requests, which are refused only if the disk or a queue is full,
//! or memory is short. There are no expiring messages, volatile queues, `no_ack`, selectors, shared
//! RocketMQ consumer groups, retries or POP: scripts and the other simulations test those. An
//! orderly stop does not wait for dead letters: they stay in their old queue.

mod amqp;
mod amqp10;
mod amqp_actions;
mod amqp_channel;
mod amqp_replies;
mod amqp_settling;
mod amqp_stream;
mod amqp_transactions;
mod client;
mod harness;
mod message;
pub(super) mod mqtt;
mod openwire;
mod openwire_actions;
mod openwire_settling;
mod openwire_transactions;
mod openwire_xa;
pub(crate) mod pipes;
mod rocketmq;
mod rocketmq_actions;
mod rocketmq_half_messages;
pub(super) mod rocketmq_recalls;
mod scenario;
mod stomp;
pub(super) mod stream;

use std::ops::Range;

use super::counters::SimCounters;
use super::failure::SimResult;
use super::node::{InjectedBug, SimSetup};
use super::{assert_detected, run_all};
use scenario::FrontendScenario;

/// Scenarios of a default run.
const SEEDS: Range<u64> = 0..48;
/// Seeds that found a bug. 5: a half message was committed twice, over a broken connection and a
/// new one. The second commit was answered before the first was on disk.
/// 780: after an alarm, a JMS send stayed blocked because a pull was unanswered when the alarm ended.
/// 2449: after an orderly stop, new messages were marked as redelivered in a queue that nobody had used
/// since a crash.
const REGRESSION_SEEDS: [u64; 5] = [5, 234, 780, 1733, 2449];

/// In these scenarios, two workers serve the clients of AMQP 0-9-1, and their batches and events are often late.
const SERVED_SEEDS: Range<u64> = 100_000..200_000;
/// A message goes to a consumer whose end is still on its way to the broker.
const LATE_CLOSE_SEEDS: [u64; 2] = [100_095, 100_126];

/// From this seed on, every other scenario has XA transactions.
const FIRST_XA_SEED: u64 = 1_000;

/// Events that a default run must contain.
const EXPECTED: [&str; 59] = [
    "AMQP dead letter",
    "AMQP channel closed",
    "AMQP confirm",
    "AMQP delivery",
    "AMQP get",
    "AMQP close",
    "AMQP redelivery",
    "AMQP refusal",
    "AMQP commit",
    "AMQP commit refused",
    "AMQP rollback",
    "AMQP direct reply",
    "AMQP stream",
    "AMQP 1.0 annotations",
    "AMQP 1.0 close",
    "AMQP 1.0 confirm",
    "AMQP 1.0 dead letter",
    "AMQP 1.0 delivery",
    "AMQP 1.0 detach",
    "AMQP 1.0 drain",
    "AMQP 1.0 redelivery",
    "AMQP 1.0 refusal",
    "AMQP 1.0 second settlement",
    "OpenWire answer",
    "OpenWire dead letter",
    "OpenWire commit",
    "OpenWire commit refused",
    "OpenWire dispatch",
    "OpenWire earlier copy",
    "OpenWire empty pull",
    "OpenWire full queue",
    "OpenWire close",
    "OpenWire redelivery",
    "OpenWire refusal",
    "OpenWire rollback",
    "OpenWire sent again",
    "RocketMQ answer",
    "RocketMQ transaction check",
    "RocketMQ commit",
    "RocketMQ half",
    "RocketMQ half refused",
    "RocketMQ message by key",
    "RocketMQ offset kept",
    "RocketMQ read",
    "RocketMQ refusal",
    "STOMP abort",
    "STOMP commit",
    "STOMP message",
    "STOMP receipt",
    "STOMP redelivery",
    "STOMP refusal",
    "alarm",
    "break",
    "change of a policy",
    "change of the lead",
    "crash",
    "fault",
    "disconnect",
    "orderly stop",
];

pub(super) fn run_on(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimCounters> {
    FrontendScenario::run(setup, seed, bug).map(|scenario| scenario.counters)
}

fn run(seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    run_on(SimSetup::Single, seed, bug).map_err(|failure| format!("seed {seed}: {failure}"))
}

#[test]
fn regression_seeds() {
    for seed in REGRESSION_SEEDS.into_iter().chain(LATE_CLOSE_SEEDS) {
        println!("seed {seed}");
        run(seed, InjectedBug::NoBug).unwrap();
    }
}

#[test]
fn random_scenarios() {
    run_all(SEEDS, &EXPECTED, "frontends", |seed| {
        run(seed, InjectedBug::NoBug)
    });
}

#[test]
fn workers_serve_amqp() {
    let of_amqp = |it: &&str| it.starts_with("AMQP ") && !it.starts_with("AMQP 1.0");
    let mut expected = Vec::from_iter(EXPECTED.into_iter().filter(of_amqp));
    expected.extend(["served", "crash", "change of the lead", "orderly stop"]);
    let seeds = SERVED_SEEDS.start..SERVED_SEEDS.start + SEEDS.end / 2;
    run_all(seeds, &expected, "workers_serve_amqp", |seed| {
        run(seed, InjectedBug::NoBug)
    });
}

/// Runs the first scenarios with XA transactions, which must contain these events. Any change of the server
/// shifts the random choices, so up to eight times as many run while an event is missing.
pub(super) fn run_with_xa(setup: SimSetup, scenarios: usize, expected: &[&'static str]) {
    let mut counts = SimCounters::default();
    let seeds = (FIRST_XA_SEED..).step_by(2).take(8 * scenarios);
    for (done, seed) in seeds.enumerate() {
        if done >= support::seed_count(scenarios) && counts.missing(expected).is_empty() {
            break;
        }
        let seen = run_on(setup, seed, InjectedBug::NoBug);
        counts.add(&seen.unwrap_or_else(|failure| panic!("seed {seed}: {failure}")));
    }
    assert_eq!(counts.missing(expected), Vec::<&str>::new(), "{counts:?}");
}

#[test]
fn xa_branches_survive_crashes() {
    let expected = [
        "XA branch at a change of the lead",
        "XA branch at a crash",
        "XA commit",
        "XA read-only",
        "XA recovery",
        "XA rollback",
    ];
    run_with_xa(SimSetup::Single, 8, &expected);
}

#[test]
fn a_seed_is_deterministic() {
    for seed in 0..3 {
        let told = || run(seed, InjectedBug::NoBug);
        assert_eq!(told(), told(), "seed {seed}");
    }
}

#[test]
fn a_disk_that_ignores_syncs_is_detected() {
    assert_detected(InjectedBug::IgnoredSyncs, 4, 0..6, run);
}

#[test]
fn a_node_that_confirms_too_early_is_detected() {
    assert_detected(InjectedBug::EarlyConfirms, 4, 0..6, run);
}
