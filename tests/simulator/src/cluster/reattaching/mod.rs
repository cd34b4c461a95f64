//! AMQP clients at all members, whose connections outlast elections. Each member with data runs the server's
//! [workers and trunks](server::testing), on sockets in memory. A client logs in at the lead, and moves to a worker,
//! which [reattaches](reattach) its sessions to the next lead.
//!
//! A round has load, some faults, and then calm, in which the `judge` decides. After one kill of the leader or one
//! planned handover, only the connections that the rules allow may be closed. After other faults any may be, but those
//! that stay open must have missed nothing. `omissions` takes the rules away, one at a time.
//!
//! `TROIKA_SIMULATION=17..18 cargo test -p simulator reattaching::random` repeats a seed.

mod client;
mod endings;
mod hand_offs;
mod judge;
mod members;
mod omissions;
mod rounds;
mod sockets;
mod topology;
mod wires;

use std::time::Duration;

use cluster::MemberNumber;
use store::Rng;

use super::{ALL_DATA, ClusterLayout, MEMBERS, SimCluster, WITH_PAIR, WITH_WITNESS};
use crate::counters::SimCounters;
use crate::run_all;
use client::ServedClient;
use judge::ServedJudge;
use members::SimMember;
use omissions::{LastRequeues, Omission};
use topology::SentFrames;
use wires::SimWire;

/// Seeds that found a bug.
const REGRESSION_SEEDS: [u64; 2] = [26, 47];

/// Events that a default run must contain.
const EXPECTED: [&str; 19] = [
    "closed in doubt",
    "closed with its lead",
    "closed with its worker",
    "commit",
    "confirm",
    "direct reply",
    "fan-out",
    "get",
    "kill of the leader",
    "negative confirm",
    "outlasted a lead",
    "planned handover",
    "power failure of all",
    "requeue in an exclusive queue",
    "second election",
    "stream delivery",
    "volatile delivery",
    "while held across a lead",
    "while unconfirmed across a lead",
];

struct ServedScenario {
    cluster: SimCluster,
    /// By machine.
    members: [SimMember; MEMBERS],
    numbers: [Option<MemberNumber>; MEMBERS],
    requeues: LastRequeues,
    sent: [SentFrames; MEMBERS],
    wires: Vec<SimWire>,
    /// That of the newest lead that has taken clients.
    term: u64,
    /// A client's place is its number.
    clients: Vec<ServedClient>,
    judge: ServedJudge,
    rng: Rng,
    omitted: Option<Omission>,
    is_varied: bool,
    /// Clients begin nothing new.
    is_calm: bool,
    /// The round allows any connection to be closed.
    may_close_any: bool,
    /// The round ends a lead, and so the connections that have not moved to a worker that reattaches.
    may_close_unserved: bool,
    /// The round allows a connection to be closed for an unanswered commit, purge or deletion.
    may_close_doubtful: bool,
    /// The longest time of a frame on its way to a worker.
    delay_max: Duration,
}

fn run(layout: ClusterLayout, seed: u64, omitted: Option<Omission>) -> Result<SimCounters, String> {
    let played = ServedScenario::new(layout, seed, omitted).and_then(|it| match omitted {
        // Random rounds seldom meet this race.
        Some(Omission::LeasesLapse | Omission::LeaseHoldersAreWarned) => {
            it.play_steadily(ServedScenario::race_bindings)
        }
        Some(_) => it.play(),
        None => it.varied().play(),
    });
    played.map_err(|failure| format!("seed {seed}: {failure}"))
}

#[test]
fn regression_seeds() {
    for seed in REGRESSION_SEEDS {
        println!("seed {seed}");
        run(ALL_DATA, seed, None).unwrap();
    }
}

#[test]
fn random_scenarios() {
    run_all(0..12, &EXPECTED, "reattaching::random", |seed| {
        run(ALL_DATA, seed, None)
    });
}

#[test]
fn scenarios_with_two_copies() {
    let expected = ["outlasted a lead"];
    run_all(0..4, &expected, "reattaching::scenarios", |seed| {
        run([WITH_WITNESS, WITH_PAIR][seed as usize % 2], seed, None)
    });
}

#[test]
fn each_omitted_rule_is_detected() {
    let mut undetected = Vec::new();
    for omitted in Omission::ALL {
        let mut failures = (0..40).filter_map(|seed| run(ALL_DATA, seed, Some(omitted)).err());
        let failure = failures.next().unwrap_or_default();
        println!("{omitted:?}: {failure}");
        if !omitted.symptoms().iter().any(|it| failure.contains(it)) {
            undetected.push(omitted);
        }
    }
    assert_eq!(undetected, []);
}
