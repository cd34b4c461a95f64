//! Simulates a whole node without threads: topology, shard state, dispatch and store, with a disk
//! in memory and a simulated clock. Random clients send all commands of a session. The disk is
//! slow, loses data, tears writes, fills up and fails. Some messages fit into no cache, and in some
//! scenarios each read takes up to a second.
//!
//! `frontends` adds the protocols. `cluster` runs both kinds of scenarios on three members. `jobs`,
//! `leases`, `omissions` and `retained` have scenarios of their own. `bridges` has two brokers.
//! `fleet` has many idle connections. `fixture` serves the data directories of earlier versions.
//!
//! The crate has only tests. It controls the engine through `engine::simulation`.
//!
//! Both simulations report to the same `judge`, which knows nothing of protocols, pages, log
//! entries and checkpoints. This simulation sees more than clients do: the positions of messages,
//! and the exact contents of all queues after a crash. `checks` and `deliveries` report while the
//! node runs, `recovery` after a crash. They also check what the judge does not know: credit,
//! filters, delays, expiry, the number of attempts, and the prefix of the log that has survived.
//!
//! The rules:
//! - A confirmed message is stored once, in order and at its position, also if it is sent again.
//! - A message never returns after its settlement was answered.
//! - Transactions are atomic.
//! - Unconfirmed messages survive only up to one point of the log.
//! - Only messages that may have been delivered are marked as redelivered.
//! - Partitions and streams have no gaps, and every consumer of a stream reads all of it.
//! - Volatile messages do not survive the process.
//! - A node that replays the log has the same digest after every turn (`follower`).
//!
//! A seed defines a scenario, which is the same on every machine. A failure prints how to repeat
//! it: `TROIKA_SIMULATION=17..18 cargo test -p simulator`. `cargo xtask test --long` runs
//! thousands of scenarios.
//!
//! Caveats: there is one queue of each kind (`queues::SimQueue`). The sessions use
//! the node directly, without front ends. Failing reads of the log are not simulated, because they
//! stop the process. After damage to spilled volatile messages, any of them may be missing until the
//! next start.

#![cfg(test)]

mod access;
mod branch_commands;
mod bridges;
mod checks;
mod clients;
mod cluster;
mod counters;
mod declarations;
mod deliveries;
mod event_loop;
mod failure;
mod fixture;
mod fleet;
mod follower;
mod frontends;
mod jobs;
mod judge;
mod leases;
mod message;
mod node;
mod omissions;
mod partitions;
mod publishers;
mod queues;
mod recovery;
mod replays;
mod retained;
mod scenario;
mod small_limits;
mod streams;

use std::ops::Range;
use std::panic::RefUnwindSafe;

use counters::{EXPECTED, SimCounters};
use failure::SimResult;
use node::{InjectedBug, SimSetup};
use scenario::SimScenario;

/// Scenarios of a default run.
const SEEDS: Range<u64> = 0..48;
/// Seeds that found a bug, in the node or in the checks.
const REGRESSION_SEEDS: [u64; 3] = [428, 816, 3554];
/// Some tests alternate between up to three setups, and each setup needs a seed.
const SEEDS_MIN: u64 = 3;

fn run_on(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimCounters> {
    SimScenario::run(setup, seed, bug).map(|scenario| scenario.counters)
}

fn run(seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    run_on(SimSetup::Single, seed, bug).map_err(|failure| format!("seed {seed}: {failure}"))
}

/// Runs the scenarios of the selected seeds or of `ordinary`. A
/// default run must contain all `expected` events, and goes beyond [`support::tiered_seeds`] only
/// while one is missing. `test` is the test's name for the command that repeats a seed.
fn run_all(
    ordinary: Range<u64>,
    expected: &[&'static str],
    test: &str,
    tell: impl Fn(u64) -> Result<SimCounters, String> + RefUnwindSafe,
) {
    let mut failed = Vec::new();
    let mut counts = SimCounters::default();
    let seeds = support::seeds(ordinary.clone());
    let mut required = support::tiered_seeds(ordinary.clone());
    required.end = required.end.max(required.start + SEEDS_MIN);
    for seed in seeds.clone() {
        if !required.contains(&seed) && counts.missing(expected).is_empty() {
            break;
        }
        // Catches panics, to print the seed.
        let told = std::panic::catch_unwind(|| tell(seed));
        match told.unwrap_or_else(|_| Err(format!("seed {seed}: a panic, see above"))) {
            Ok(seen) => counts.add(&seen),
            Err(words) => {
                let command = support::repeat_command(seed, "simulator", test);
                eprintln!("{words}\nrepeat: {command}");
                failed.push(seed);
            }
        }
    }
    assert!(failed.is_empty(), "failed: {failed:?}");
    // Every expected event has happened.
    if seeds == ordinary {
        assert_eq!(counts.missing(expected), Vec::<&str>::new(), "{counts:?}");
    }
}

/// At least `count` of the seeds must fail with this bug. Once they have, the others need not run.
fn assert_detected(
    bug: InjectedBug,
    count: usize,
    seeds: Range<u64>,
    run: fn(u64, InjectedBug) -> Result<SimCounters, String>,
) {
    let failing = seeds.filter(|seed| run(*seed, bug).is_err());
    let found = Vec::from_iter(failing.take(count));
    assert_eq!(found.len(), count, "{bug:?} is only detected by {found:?}");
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
    run_all(SEEDS, &EXPECTED, "-- --exact random_scenarios", |seed| {
        run(seed, InjectedBug::NoBug)
    });
}

#[test]
fn a_seed_is_deterministic() {
    for seed in 0..4 {
        let told = || run(seed, InjectedBug::NoBug);
        assert_eq!(told(), told(), "seed {seed}");
    }
}

#[test]
fn a_disk_that_ignores_syncs_is_detected() {
    assert_detected(InjectedBug::IgnoredSyncs, 6, 0..8, run);
}

#[test]
fn a_node_that_confirms_too_early_is_detected() {
    assert_detected(InjectedBug::EarlyConfirms, 6, 0..8, run);
}

#[test]
fn a_crash_that_loses_a_transaction_is_detected() {
    assert_detected(InjectedBug::LostTransactions, 6, 0..8, run);
}

#[test]
fn a_queue_that_stores_duplicates_is_detected() {
    assert_detected(InjectedBug::StoredDuplicates, 6, 0..8, run);
}

#[test]
fn a_change_of_the_lead_that_loses_or_repeats_is_detected() {
    for bug in [InjectedBug::LossyLeads, InjectedBug::RepeatingLeads] {
        assert_detected(bug, 8, 0..16, run);
    }
}
