//! Random scenarios on three members, and the bugs that they must detect.

use std::ops::Range;

use super::super::counters::SimCounters;
use super::super::node::{InjectedBug, SimSetup};
use super::super::{frontends, run_all};
use super::{ALL_DATA, ClusterLayout, DAMAGING_SEEDS_FROM, WITH_LEARNERS, WITH_PAIR, WITH_WITNESS};

/// Scenarios of a default run.
const SEEDS: Range<u64> = 0..8;
/// Seeds that found a bug.
const REGRESSION_SEEDS: [u64; 3] = [1523, 1779, 2602];

/// Events that a default run must contain.
const EXPECTED: [&str; 26] = [
    "AMQP 1.0 confirm",
    "AMQP 1.0 delivery",
    "AMQP confirm",
    "OpenWire commit",
    "RocketMQ read",
    "STOMP message",
    "STOMP receipt",
    "broken link",
    "change of the lead",
    "confirmed",
    "crash of a follower",
    "cut of both ways",
    "cut of one way",
    "equal digests",
    "equal slices",
    "isolated leader",
    "known end of a process",
    "lead ended with uncommitted entries",
    "lead lost",
    "orderly stop",
    "pause",
    "power failure of all",
    "slow link",
    "stalled disk",
    "wiped follower",
    "wiped leader",
];

/// Even seeds have the clients of the protocols, odd ones those of the node.
fn run(seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    run_with(ALL_DATA, seed, bug)
}

fn run_with(layout: ClusterLayout, seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    let counters = match seed % 2 {
        0 => frontends::run_on(SimSetup::Cluster(layout), seed / 2, bug),
        _ => super::super::run_on(SimSetup::Cluster(layout), seed / 2, bug),
    };
    counters.map_err(|failure| format!("seed {seed}: {failure}"))
}

#[test]
fn regression_seeds() {
    for seed in REGRESSION_SEEDS {
        println!("seed {seed}");
        run(seed, InjectedBug::NoBug).unwrap();
    }
}

#[test]
fn random_scenarios() {
    let test = "cluster";
    run_all(SEEDS, &EXPECTED, test, |seed| run(seed, InjectedBug::NoBug));
}

#[test]
fn xa_branches_survive_elections() {
    let expected = [
        "XA branch at a change of the lead",
        "XA branch at a crash",
        "XA commit",
        "XA recovery",
        "XA rollback",
        "lead lost",
    ];
    frontends::run_with_xa(SimSetup::Cluster(ALL_DATA), 4, &expected);
}

#[test]
fn recalls_survive_elections() {
    let setup = SimSetup::Cluster(ALL_DATA);
    frontends::rocketmq_recalls::run_with_recalls(setup, 4, &["lead lost"]);
}

#[test]
fn qos_2_is_exactly_once_across_elections() {
    let expected = ["lead lost", "power failure of all"];
    frontends::mqtt::run_with_mqtt(SimSetup::Cluster(ALL_DATA), 4, &expected);
}

#[test]
fn stream_entries_are_stored_once_across_elections() {
    let expected = ["lead lost", "power failure of all", "wiped follower"];
    frontends::stream::run_with_streams(SimSetup::Cluster(ALL_DATA), 4, &expected);
}

#[test]
fn random_scenarios_with_a_witness() {
    let expected = [
        "confirmed",
        "confirms with one copy",
        "power failure of all",
    ];
    run_all(0..4, &expected, "cluster", |seed| {
        run_with(WITH_WITNESS, seed, InjectedBug::NoBug)
    });
}

#[test]
fn random_scenarios_with_a_pair() {
    let expected = [
        "confirmed",
        "one of a pair is alone",
        "known end of a process",
    ];
    run_all(0..4, &expected, "cluster", |seed| {
        run_with(WITH_PAIR, seed, InjectedBug::NoBug)
    });
}

#[test]
fn random_scenarios_with_damaged_ends() {
    let (first, expected) = (
        2 * DAMAGING_SEEDS_FROM,
        ["confirmed", "damaged end of a log"],
    );
    run_all(first..first + 18, &expected, "cluster", |seed| {
        let layout = [ALL_DATA, ALL_DATA, WITH_WITNESS][seed as usize % 3];
        run_with(layout, seed, InjectedBug::NoBug)
    });
}

#[test]
fn random_scenarios_with_learners() {
    run_all(0..2, &["confirmed", "equal digests"], "cluster", |seed| {
        run_with(WITH_LEARNERS, seed, InjectedBug::NoBug)
    });
}

#[test]
fn a_seed_is_deterministic() {
    for seed in 0..2 {
        assert_eq!(run(seed, InjectedBug::NoBug), run(seed, InjectedBug::NoBug));
    }
}

/// Whether some seed ends with a violation that has one of these texts. A planted bug also trips assertions
/// of the product: those do not count.
fn is_detected(bug: InjectedBug, texts: &[&str]) -> bool {
    (0..64).any(|seed| {
        let violation = std::panic::catch_unwind(|| run(seed, bug).err());
        let violation = violation.unwrap_or_default().unwrap_or_default();
        texts.iter().any(|text| violation.contains(text))
    })
}

#[test]
fn a_follower_that_applies_uncommitted_entries_is_detected() {
    let texts = ["differs at index"];
    assert!(is_detected(InjectedBug::AppliesUncommitted, &texts));
}

#[test]
fn a_leader_that_commits_on_its_own_sync_is_detected() {
    let texts = ["is lost", "gone for good", "without a mark"];
    assert!(is_detected(InjectedBug::CommitsAlone, &texts));
}
