//! The scenarios that run rounds of faults against one cluster with all clients: each fault once, or random pairs.
//!
//! A seed repeats the choice of faults and of their times. Which node leads is up to the cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use support::Rng;

use super::faults::FaultTarget::{Follower, Leader, Same};
use super::faults::NodeFault::*;
use super::faults::{FaultLength, FaultRound, FaultTarget, NodeFault};
use super::kept::KeptObjects;
use super::load::{self, ClientWay};
use super::machine::{ELECTION_TIMEOUT, MachineRole};
use super::member_changes::{ChangePlan, MemberChange};
use super::nodes::{CLIENTS, NODES, PROXY, expect, others};
use super::{ClusterCase, ClusterTrial, shown_times};
use crate::case::ServerSetup;
use crate::network::BridgedNetwork;
use crate::toolchain::ScenarioNeed;

const ALL_WAYS: &[ClientWay] = &[ClientWay::List, ClientWay::Proxy, ClientWay::EachNode];

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        setup: ServerSetup::Forgetful,
        clients: load::ALL_CLIENTS,
        ways: ALL_WAYS,
        needs: &[ScenarioNeed::Vde],
        ..ClusterCase::new("faults", tour)
    },
    ClusterCase {
        setup: ServerSetup::Forgetful,
        is_long: true,
        clients: load::LONG_CLIENTS,
        ways: ALL_WAYS,
        needs: &[ScenarioNeed::Vde],
        ..ClusterCase::new("rounds", random_rounds)
    },
    ClusterCase {
        clients: &[load::ROCKETMQ, load::GO],
        ways: &[ClientWay::Proxy],
        ..ClusterCase::new("for clients that reach only the proxy", only_the_proxy)
    },
    ClusterCase {
        clients: &[load::ROCKETMQ],
        ..ClusterCase::new("checks find the loss of a majority's data", planted_loss)
    },
];

/// The requirements have the other partitions, and a follower's full disk. A node that was killed or stopped starts
/// on a forgetful disk, ready for the power failure.
const TOUR: [&[(NodeFault, FaultTarget)]; 12] = [
    &[(Kill, Leader)],
    &[(Stop, Leader), (Kill, Follower)],
    &[(Deaf, Follower), (PowerFailure, Leader)],
    &[(Pause, Leader)],
    &[(ClockAhead, Leader), (Pause, Follower)],
    &[(CutOff, Leader)],
    &[(Slow, Leader), (Wipe, Follower)],
    &[(ClockBehind, Follower), (Mute, Leader)],
    &[(FlippedByte, Leader)],
    &[(FlippedByte, Follower), (Kill, Leader)],
    &[(Wipe, Leader)],
    &[(FullDisk, Leader)],
];

const ALL_FAULTS: [NodeFault; 15] = [
    FullDisk,
    ClockAhead,
    ClockBehind,
    Slow,
    Kill,
    Stop,
    Pause,
    FlippedByte,
    Wipe,
    CutOff,
    Isolated,
    Mute,
    Deaf,
    HalfCut,
    PowerFailure,
];

const ROUNDS: u32 = 1000;

/// After so many rounds the clients' records are checked, and new clients start with new queues and topics. So a loss
/// ends the run early, and the small disks do not fill.
const ROUNDS_PER_LOAD: u32 = 50;

/// On average, the members change before one round of so many.
const ROUNDS_PER_CHANGE: u64 = 5;

/// A load's own partitions stay far below this. It trims those with the half messages of all loads.
const SETTINGS: &str = "[retention]\npartition_bytes = 4000000\n";

/// Longer than the usual pause of the clients, so that a run leaves the processor to others.
const PAUSE_MS: u32 = 200;

fn tour(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.cluster.add_machine()?;
    trial.found_with_load()?;
    let mut note = String::from("\n    all clients had gone on after:");
    for faults in TOUR {
        let time = FaultRound::new(faults).run(trial);
        if let Some(time) = time.map_err(|reason| format!("{faults:?}: {reason}"))? {
            note += &format!("\n    {faults:?}: {}", shown_times(&[time]));
        }
    }
    let plan = ChangePlan {
        change: MemberChange::NewName,
        choice: 0,
        is_old_node_dead: false,
        kills_leader_after: None,
    };
    plan.run(trial, "").map(|()| note)
}

pub fn random_rounds(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.cluster.add_machine()?;
    trial.cluster.configure_all(SETTINGS)?;
    trial.load.pause_ms = PAUSE_MS;
    trial.found_with_load()?;
    repeat(trial, "cluster rounds", ROUNDS, next_round)
}

/// Runs `rounds` rounds under the load, unless the options have other limits. `name` begins each line of progress.
pub fn repeat(
    trial: &mut ClusterTrial,
    name: &str,
    rounds: u32,
    mut next_round: impl FnMut(&mut ClusterTrial, &mut Rng, &mut RoundTally) -> Result<(), String>,
) -> Result<String, String> {
    let (seed, began) = (trial.seed, Instant::now());
    let rounds = trial.rounds.unwrap_or(rounds);
    println!(
        "{name}: TROIKA_CLUSTER_SEED={seed}, files in {}",
        trial.cluster.dir.display()
    );
    let (mut random, mut tally, mut done) = (Rng::new(seed), RoundTally::default(), 0);
    loop {
        done += 1;
        let at_round = |reason| format!("round {done} of TROIKA_CLUSTER_SEED={seed}: {reason}");
        trial.cluster.tell(&format!("round {done}"));
        next_round(trial, &mut random, &mut tally).map_err(at_round)?;
        let is_last = done >= rounds || began.elapsed() >= trial.duration;
        if is_last || done % ROUNDS_PER_LOAD == 0 {
            let summary = trial.load.finish(&mut trial.cluster).map_err(at_round)?;
            let minutes = began.elapsed().as_secs() / 60;
            println!("{name}: {done} passed in {minutes} min; the last clients had:{summary}");
            if is_last {
                return Ok(format!(", {done} rounds, seed {seed}{}", tally.shown()));
            }
            trial.load.renew(&mut trial.cluster).map_err(at_round)?;
            trial.start_load().map_err(at_round)?;
        }
    }
}

fn next_round(
    trial: &mut ClusterTrial,
    random: &mut Rng,
    tally: &mut RoundTally,
) -> Result<(), String> {
    if random.between(0, ROUNDS_PER_CHANGE) == 0 {
        let plan = ChangePlan::random(&trial.cluster, random);
        let changed = plan.run(trial, SETTINGS);
        changed.map_err(|reason| format!("{plan:?}: {reason}"))?;
        tally.count(plan.change);
    }
    let round = random_round(random, trial.cluster.special_member().map(|(_, role)| role));
    trial.cluster.tell(&format!("{round:?}"));
    let began = Instant::now();
    let time = round.run(trial);
    let time = time.map_err(|reason| format!("{round:?}: {reason}"))?;
    tally.note_times(began.elapsed(), time);
    (round.faults.iter()).for_each(|(fault, _)| tally.count(fault));
    Ok(())
}

#[derive(Default)]
pub struct RoundTally {
    /// Of faults and changes, by their names.
    counts: BTreeMap<String, u32>,
    rounds: Vec<Duration>,
    interruptions: Vec<Duration>,
}

impl RoundTally {
    /// `interruption` is the time until the clients had gone on, if the round has waited for that.
    pub fn note_times(&mut self, round: Duration, interruption: Option<Duration>) {
        self.rounds.push(round);
        self.interruptions.extend(interruption);
    }

    pub fn count(&mut self, what: impl std::fmt::Debug) {
        *self.counts.entry(format!("{what:?}")).or_default() += 1;
    }

    fn shown(&self) -> String {
        let counts = self.counts.iter();
        let counts = Vec::from_iter(counts.map(|(name, count)| format!("{count} {name}")));
        let [rounds, interruptions] =
            [&self.rounds, &self.interruptions].map(|all| shown_times(all));
        format!(
            "\n    {}\n    a round took {rounds}\n    \
             where service is promised, the clients had gone on after {interruptions}",
            counts.join(", ")
        )
    }
}

/// `special` is the role of the member that is no ordinary voter, if there is one.
fn random_round(random: &mut Rng, special: Option<MachineRole>) -> FaultRound {
    let faults = loop {
        let mut pair = [random.choose(&ALL_FAULTS), random.choose(&ALL_FAULTS)];
        pair.sort_by_key(|fault| fault.rank());
        let faults = [
            (pair[0], random.choose(&[Leader, Leader, Follower])),
            (pair[1], random.choose(&[Leader, Follower, Same])),
        ];
        if is_promised(pair, special) && is_possible(faults) {
            break faults;
        }
    };
    let mut time = |percent_max| ELECTION_TIMEOUT * random.between(0, percent_max) as u32 / 100;
    let (gap, brief) = (time(200), FaultLength::Brief(time(300)));
    FaultRound {
        gap,
        length: random.choose(&[FaultLength::Whole, brief]),
        ends_in_reverse: random.choose(&[false, true]),
        choice: random.between(0, 6) as usize,
        has_operator: random.between(0, 4) == 0,
        ..FaultRound::new(&faults)
    }
}

/// Whether a cluster promises to come through these faults by itself, without a loss. A majority of the voters must
/// keep their data and the right time:
/// - At most one node loses its data. A node with a full disk counts as a second one, since it can fall so far behind
///   that it needs a new copy.
/// - At most one clock is wrong.
/// - With a witness, a confirmed message can have a single copy, so no disk fails.
///
/// A learner never leads, and so would not find a flipped byte.
fn is_promised(pair: [NodeFault; 2], special: Option<MachineRole>) -> bool {
    let count = |kinds: &[NodeFault]| pair.iter().filter(|fault| kinds.contains(fault)).count();
    let (destroyed, full) = (count(&[FlippedByte, Wipe]), count(&[FullDisk]));
    let suits_members = match special {
        Some(MachineRole::Witness) => destroyed + full == 0,
        Some(MachineRole::Learner) => count(&[FlippedByte]) == 0,
        Some(MachineRole::Voter) | None => true,
    };
    suits_members && destroyed + full.min(1) < 2 && count(&[ClockAhead, ClockBehind]) < 2
}

/// One node cannot have the same fault twice, nor its process two faults.
fn is_possible([(first, _), (second, target)]: [(NodeFault, FaultTarget); 2]) -> bool {
    let hits_process = |fault| matches!(fault, Kill | Stop | Pause | FlippedByte | Wipe);
    let collide = first == second || hits_process(first) && hits_process(second);
    first != PowerFailure && !(collide && target == Same)
}

/// RocketMQ's routes must name the proxy then.
fn only_the_proxy(trial: &mut ClusterTrial) -> Result<String, String> {
    let proxy = BridgedNetwork::address(PROXY);
    trial
        .cluster
        .configure_all(&format!("[broker]\nadvertised_host = \"{proxy}\"\n"))?;
    trial.cluster.separate(CLIENTS, &NODES)?;
    trial.found_with_load()?;
    let leader = trial.cluster.wait_for_leader()?;
    trial.cluster.kill(leader);
    let time = trial.wait_for_clients()?;
    Ok(format!(", clients went on after {}", shown_times(&[time])))
}

/// Goes beyond the promise, to show that the checks can fail: only a node that was away keeps its data.
fn planted_loss(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    trial.cluster.wait_until_whole()?;
    let stale = others(trial.cluster.wait_for_leader()?)[0];
    trial.cluster.kill(stale);
    trial.keep_more()?;
    trial.wait_for_clients()?;
    let cluster = &mut trial.cluster;
    cluster.kill_all();
    cluster.nodes[stale].operate(&["cluster", "force-recover", "--yes"])?;
    cluster.start(stale)?;
    for (verdict, words) in [
        (trial.check_kept(), "was confirmed and is lost"),
        (
            trial.load.finish(&mut trial.cluster).map(drop),
            "confirmed at",
        ),
    ] {
        let is_found = verdict.as_ref().is_err_and(|text| text.contains(words));
        expect(is_found, format!("the loss is not found: {verdict:?}"))?;
    }
    trial.kept = KeptObjects::default();
    Ok(String::new())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn random_rounds_have_every_pair_but_those_beyond_the_promise() {
        let mut random = Rng::new(1);
        let mut missing = BTreeSet::new();
        for (at, first) in ALL_FAULTS.iter().enumerate() {
            missing.extend(ALL_FAULTS[at..].iter().map(|second| [*first, *second]));
        }
        for _ in 0..5000 {
            let faults = random_round(&mut random, None).faults;
            let mut pair = [faults[0].0, faults[1].0];
            pair.sort();
            missing.remove(&pair);
        }
        let left_out = [
            [FullDisk, FlippedByte],
            [FullDisk, Wipe],
            [ClockAhead, ClockAhead],
            [ClockAhead, ClockBehind],
            [ClockBehind, ClockBehind],
            [FlippedByte, FlippedByte],
            [FlippedByte, Wipe],
            [Wipe, Wipe],
            [PowerFailure, PowerFailure],
        ];
        assert_eq!(missing, left_out.into());
    }

    #[test]
    fn a_seed_repeats_its_rounds() {
        let shown = |seed| format!("{:?}", random_round(&mut Rng::new(seed), None));
        assert_eq!(shown(7), shown(7));
        assert_ne!(shown(7), shown(8));
    }
}
