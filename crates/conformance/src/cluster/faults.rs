//! The faults, and the scenario that runs them in turn against one cluster with all clients.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use super::load::{self, ClientWay};
use super::machine::{ELECTION_TIMEOUT, ServerProgram};
use super::nodes::{CLIENTS, NODES, PROXY, expect, others};
use super::status::SeenCluster;
use super::{ClusterCase, ClusterTrial, shown_times};
use crate::case::ServerSetup;
use crate::network::BridgedNetwork;
use crate::random::SplitMix;
use crate::stall::{STALL_LIMIT, StallClock};

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        setup: ServerSetup::Forgetful,
        clients: load::ALL_CLIENTS,
        ways: &[ClientWay::List, ClientWay::Proxy],
        ..ClusterCase::new("faults", all_faults)
    },
    ClusterCase {
        clients: &[load::ROCKETMQ, load::GO],
        ways: &[ClientWay::Proxy],
        ..ClusterCase::new("for clients that reach only the proxy", only_the_proxy)
    },
];

/// Longer than the retention of topics, and than the life of the kept messages.
const CLOCK_DAYS: i32 = 30;

/// More than the segments that a log has in reserve.
const FILLING_MEGABYTES: u64 = 10;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum NodeFault {
    Kill,
    /// SIGTERM.
    Stop,
    /// SIGSTOP.
    Pause,
    /// It reaches only the clients.
    CutOff,
    /// It reaches nothing.
    Isolated,
    /// Its packets to the other nodes are lost.
    Mute,
    /// Their packets to it are lost.
    Deaf,
    /// It reaches only one of the other nodes. A follower loses its leader.
    HalfCut,
    FullDisk,
    FlippedByte,
    Wipe,
    ClockAhead,
    ClockBehind,
    /// Of all nodes.
    PowerFailure,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FaultTarget {
    Leader,
    Follower,
}

/// When a fault ends.
#[derive(Clone, Copy)]
pub enum FaultLength {
    /// When all clients have gone on, and the other nodes have had time to notice it.
    Whole,
    /// After this time, which may be in the middle of an election.
    Brief(Duration),
}

use FaultTarget::{Follower, Leader};
use NodeFault::*;

/// Each fault once. A node that was killed or stopped starts on a forgetful disk, ready for the power failure.
const TOUR: [(NodeFault, FaultTarget); 17] = [
    (Kill, Leader),
    (Kill, Follower),
    (Stop, Leader),
    (PowerFailure, Leader),
    (Pause, Leader),
    (Pause, Follower),
    (CutOff, Leader),
    (Mute, Leader),
    (Deaf, Follower),
    (ClockAhead, Leader),
    (ClockBehind, Follower),
    (FlippedByte, Leader),
    (FlippedByte, Follower),
    (Wipe, Leader),
    (Wipe, Follower),
    (FullDisk, Leader),
    (FullDisk, Follower),
];

const ALL_FAULTS: [NodeFault; 14] = [
    Kill,
    Stop,
    Pause,
    CutOff,
    Isolated,
    Mute,
    Deaf,
    HalfCut,
    FullDisk,
    FlippedByte,
    Wipe,
    ClockAhead,
    ClockBehind,
    PowerFailure,
];

fn all_faults(trial: &mut ClusterTrial) -> Result<String, String> {
    let seed = trial.seed;
    let mut random = SplitMix::new(seed);
    let mut rounds = Vec::from(TOUR.map(|(fault, target)| (fault, target, FaultLength::Whole)));
    rounds.extend((0..trial.rounds).map(|_| random_round(&mut random)));
    trial.found_with_load()?;
    let mut times: BTreeMap<_, Vec<Duration>> = BTreeMap::new();
    for (round, (fault, target, length)) in rounds.iter().copied().enumerate() {
        let shown = format!(
            "round {}, {fault:?} of a {target:?}, seed {seed}",
            round + 1
        );
        trial.cluster.tell(&shown);
        let time =
            strike(trial, fault, target, length).map_err(|reason| format!("{shown}: {reason}"))?;
        times.entry((fault, target)).or_default().extend(time);
    }
    let mut note = format!(
        "\n    {} rounds, seed {seed}; all clients had gone on after:",
        rounds.len()
    );
    for ((fault, target), times) in times {
        note += &format!("\n    {fault:?} of a {target:?}: {}", shown_times(&times));
    }
    Ok(note)
}

fn random_round(random: &mut SplitMix) -> (NodeFault, FaultTarget, FaultLength) {
    let fault = ALL_FAULTS[random.between(0, ALL_FAULTS.len() as u64) as usize];
    let target = [Leader, Leader, Follower][random.between(0, 3) as usize];
    let length = match random.between(0, 2) {
        0 => FaultLength::Whole,
        _ => FaultLength::Brief(ELECTION_TIMEOUT * random.between(0, 300) as u32 / 100),
    };
    (fault, target, length)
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

/// One round in a whole cluster, which is whole again afterwards. Returns the time until all clients had gone on, if
/// the fault has waited for that.
pub fn strike(
    trial: &mut ClusterTrial,
    fault: NodeFault,
    target: FaultTarget,
    length: FaultLength,
) -> Result<Option<Duration>, String> {
    let body = trial.keep_more()?;
    if fault == PowerFailure {
        run_everywhere(trial, ServerProgram::Forgetful)?;
    } else if fault == FullDisk {
        // A forgetful disk learns only at a sync that the file system below it is full.
        run_everywhere(trial, ServerProgram::Ordinary)?;
    } else if fault == FlippedByte {
        // The damaged entry is then not the last one, which a crash may have torn.
        trial.keep_more()?;
        trial.cluster.wait_until_whole()?;
    }
    let leader = trial.cluster.wait_for_leader()?;
    let [node, neighbour] = match target {
        Leader => [leader, others(leader)[0]],
        Follower => [others(leader)[0], leader],
    };
    trial
        .cluster
        .tell(&format!("{fault:?} of {}", trial.cluster.nodes[node].name));
    let mut round = FaultRound {
        trial,
        node,
        length,
    };
    let time = match fault {
        Kill | Stop => round.restart(fault),
        Pause => round.pause(),
        CutOff | Isolated | Mute | Deaf | HalfCut => round.partition(fault, neighbour),
        FullDisk => round.fill_disk(),
        FlippedByte => round.flip_byte(&body),
        Wipe => round.wipe(),
        ClockAhead => round.move_clock(CLOCK_DAYS),
        ClockBehind => round.move_clock(-CLOCK_DAYS),
        PowerFailure => round.cut_power(),
    }?;
    trial.wait_for_recovery()?;
    Ok(time)
}

/// Restarts the nodes that run the other program, one at a time.
fn run_everywhere(trial: &mut ClusterTrial, program: ServerProgram) -> Result<(), String> {
    for node in NODES {
        let machine = &mut trial.cluster.nodes[node];
        if machine.program != program {
            machine.stop()?;
            machine.start(program)?;
            trial.cluster.wait_until_whole()?;
        }
    }
    trial.load.wait_for_answers(&mut trial.cluster)
}

struct FaultRound<'a> {
    trial: &'a mut ClusterTrial,
    node: usize,
    length: FaultLength,
}

type RoundResult = Result<Option<Duration>, String>;

impl FaultRound<'_> {
    fn endure(&mut self) -> RoundResult {
        let began = Instant::now();
        let (time, length) = match self.length {
            FaultLength::Whole => (Some(self.trial.wait_for_clients()?), 2 * ELECTION_TIMEOUT),
            FaultLength::Brief(length) => (None, length),
        };
        thread::sleep(length.saturating_sub(began.elapsed()));
        self.trial.cluster.tell("the fault ends");
        Ok(time)
    }

    fn restart(&mut self, fault: NodeFault) -> RoundResult {
        match fault {
            Stop => self.trial.cluster.nodes[self.node].stop()?,
            _ => self.trial.cluster.kill(self.node),
        }
        let time = self.endure()?;
        self.trial.cluster.nodes[self.node].start(ServerProgram::Forgetful)?;
        Ok(time)
    }

    fn pause(&mut self) -> RoundResult {
        self.trial.cluster.nodes[self.node].pause();
        let time = self.endure()?;
        self.trial.cluster.nodes[self.node].resume();
        Ok(time)
    }

    fn partition(&mut self, fault: NodeFault, neighbour: usize) -> RoundResult {
        let (cluster, node) = (&mut self.trial.cluster, self.node);
        let [one, other] = others(node);
        match fault {
            Mute => [one, other]
                .iter()
                .try_for_each(|to| cluster.network.cut(node, *to)),
            Deaf => [one, other]
                .iter()
                .try_for_each(|from| cluster.network.cut(*from, node)),
            HalfCut => cluster.separate(node, &[neighbour]),
            Isolated => cluster.separate(node, &[one, other, CLIENTS, PROXY]),
            _ => cluster.separate(node, &[one, other]),
        }?;
        let time = self.endure()?;
        self.trial.cluster.network.heal()?;
        Ok(time)
    }

    fn fill_disk(&mut self) -> RoundResult {
        let (cluster, node) = (&mut self.trial.cluster, self.node);
        cluster.wait("the leader knows of the full disk", |cluster| {
            // The node frees what it can.
            cluster.nodes[node].fill_disk()?;
            let view = cluster.leader_view()?;
            let alarms = view.member(&cluster.nodes[node].name)["alarms"].to_string();
            expect(alarms.contains("disk"), &view.0)
        })?;
        cluster.add_ballast(FILLING_MEGABYTES)?;
        let time = self.endure()?;
        self.trial.cluster.nodes[node].free_disk()?;
        self.trial.cluster.drop_ballast()?;
        Ok(time)
    }

    /// The node must not serve the damaged message, but join anew.
    fn flip_byte(&mut self, body: &str) -> RoundResult {
        let (node, name) = (self.node, self.trial.cluster.nodes[self.node].name.clone());
        let number = |view: &SeenCluster| view.member(&name)["number"].as_u64();
        let before = number(&self.trial.cluster.wait_until_whole()?);
        self.trial.cluster.kill(node);
        self.trial.cluster.nodes[node].flip_byte(body)?;
        let time = self.endure()?;
        self.trial.cluster.start(node)?;
        // A start does not read what a checkpoint covers. The node then finds the damage when it leads.
        let mut clock = StallClock::new(STALL_LIMIT);
        while number(&self.trial.cluster.wait_until_whole()?) == before {
            expect(!clock.has_expired(), "the damaged node does not join anew")?;
            self.trial.cluster.make_leader(node)?;
            self.trial.check_kept()?;
        }
        Ok(time)
    }

    fn wipe(&mut self) -> RoundResult {
        self.trial.cluster.kill(self.node);
        self.trial.cluster.nodes[self.node].wipe()?;
        let time = self.endure()?;
        self.trial.cluster.start(self.node)?;
        Ok(time)
    }

    fn move_clock(&mut self, days: i32) -> RoundResult {
        self.set_clock(days)?;
        let time = self.endure()?;
        self.trial.check_kept()?;
        self.set_clock(0)?;
        Ok(time)
    }

    /// Returns when the leader has seen the change.
    fn set_clock(&mut self, days: i32) -> Result<(), String> {
        self.trial.cluster.nodes[self.node].move_clock(days)?;
        self.trial.cluster.wait("the clock has moved", |cluster| {
            let view = cluster.leader_view()?;
            let followers = view
                .members()
                .iter()
                .filter(|member| member["is_leader"] == false);
            let offsets = followers.map(|member| Some(member["clock_offset_ms"].as_i64()?.abs()));
            let offsets: Vec<i64> = offsets.collect::<Option<_>>().ok_or(view.0.to_string())?;
            let differs = offsets.iter().any(|offset| *offset > 86_400_000);
            expect(differs == (days != 0), &view.0)
        })
    }

    fn cut_power(&mut self) -> RoundResult {
        self.trial.cluster.kill_all();
        self.trial.cluster.start_all()?;
        self.trial.wait_for_clients().map(Some)
    }
}
