//! Random scenarios on three members.

use super::super::counters::SimCounters;
use super::super::frontends;
use super::super::node::{InjectedBug, SimSetup};

/// Even seeds have the clients of the three protocols, odd ones those of the node.
fn run(seed: u64, bug: InjectedBug) -> Result<SimCounters, String> {
    let counters = match seed % 2 {
        0 => frontends::run_on(SimSetup::Cluster, seed / 2, bug),
        _ => super::super::run_on(SimSetup::Cluster, seed / 2, bug),
    };
    counters.map_err(|failure| format!("seed {seed}: {failure}"))
}

#[test]
fn a_seed_is_deterministic() {
    for seed in 0..2 {
        assert_eq!(run(seed, InjectedBug::NoBug), run(seed, InjectedBug::NoBug));
    }
}
