//! The faults, and a round of one or two of them. [`super::rounds`] chooses the rounds.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use super::ClusterTrial;
use super::machine::{ELECTION_TIMEOUT, MachineRole, ServerProgram};
use super::nodes::{CLIENTS, PROXY, expect};
use super::status::SeenCluster;
use crate::stall::{STALL_LIMIT, StallClock};

/// Longer than the retention of topics, and than the life of the kept messages.
const CLOCK_DAYS: i32 = 30;

/// More than the segments that a log has in reserve.
const FILLING_MEGABYTES: u64 = 10;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum NodeFault {
    FullDisk,
    ClockAhead,
    ClockBehind,
    /// All its packets are delayed, and some are lost.
    Slow,
    Kill,
    /// SIGTERM.
    Stop,
    /// SIGSTOP.
    Pause,
    FlippedByte,
    Wipe,
    /// It reaches only the clients.
    CutOff,
    /// It reaches nothing.
    Isolated,
    /// Its packets to the other nodes are lost.
    Mute,
    /// Their packets to it are lost.
    Deaf,
    /// It does not reach one of the other nodes. A follower loses its leader.
    HalfCut,
    /// Of all nodes.
    PowerFailure,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FaultTarget {
    /// For a second fault, it may be the successor. If no other node leads by then, it is a follower.
    Leader,
    /// For a second fault, not the node of the first.
    Follower,
    /// The node of the first fault.
    Same,
}

/// When the faults of a round end.
#[derive(Clone, Copy, Debug)]
pub enum FaultLength {
    /// When the other nodes have had time to notice them. If they leave a majority, all clients must go on first.
    Whole,
    /// After this time, which may be in the middle of an election.
    Brief(Duration),
}

use NodeFault::*;

impl NodeFault {
    /// A fault cannot follow one of a higher rank. The first ones need a cluster that serves.
    pub fn rank(self) -> u8 {
        match self {
            FullDisk => 0,
            ClockAhead | ClockBehind => 1,
            Slow => 2,
            Kill | Stop | Pause | FlippedByte | Wipe => 3,
            CutOff | Isolated | Mute | Deaf | HalfCut => 3,
            PowerFailure => 4,
        }
    }

    pub fn moves_clock(self) -> bool {
        matches!(self, ClockAhead | ClockBehind)
    }

    /// Whether the node still counts for a majority.
    fn is_mild(self) -> bool {
        self.moves_clock() || self == Slow
    }
}

#[derive(Clone, Debug)]
pub struct FaultRound {
    /// In the order in which they begin.
    pub faults: Vec<(NodeFault, FaultTarget)>,
    /// Between their beginnings, and between their ends.
    pub gap: Duration,
    pub length: FaultLength,
    pub ends_in_reverse: bool,
    /// Chooses among the followers.
    pub choice: usize,
    /// Whether an operator adds something before, and looks for all of it after. That is a third of a round's work.
    pub has_operator: bool,
}

/// A round of one fault.
pub fn strike(
    trial: &mut ClusterTrial,
    fault: NodeFault,
    target: FaultTarget,
    length: FaultLength,
) -> Result<Option<Duration>, String> {
    let round = FaultRound::new(&[(fault, target)]);
    FaultRound { length, ..round }.run(trial)
}

impl FaultRound {
    pub fn new(faults: &[(NodeFault, FaultTarget)]) -> FaultRound {
        FaultRound {
            faults: faults.into(),
            gap: Duration::ZERO,
            length: FaultLength::Whole,
            ends_in_reverse: false,
            choice: 0,
            has_operator: true,
        }
    }

    /// The cluster is whole before and after. Returns the time until all clients had gone on, if the round has
    /// waited for that.
    pub fn run(&self, trial: &mut ClusterTrial) -> Result<Option<Duration>, String> {
        let mut scene = self.prepare(trial)?;
        let mut struck: Vec<(NodeFault, usize)> = Vec::new();
        for (fault, target) in self.faults.iter().copied() {
            let first = struck.first().map(|(_, node)| *node);
            if first.is_some() {
                thread::sleep(self.gap);
            }
            let node = scene.choose(target, first, self.choice);
            scene.begin(fault, node)?;
            struck.push((fault, node));
        }
        let time = scene.endure(&struck, self.length)?;
        if self.ends_in_reverse {
            struck.reverse();
        }
        for (number, (fault, node)) in struck.iter().enumerate() {
            thread::sleep(self.gap * number as u32);
            scene.end(*fault, *node)?;
        }
        for (fault, node) in struck {
            scene.clean_up(fault, node)?;
        }
        trial.cluster.wait_until_whole()?;
        if self.has_operator {
            trial.check_kept()?;
        }
        trial.load.wait_for_all_nodes(&mut trial.cluster)?;
        Ok(time)
    }

    fn has(&self, wanted: NodeFault) -> bool {
        self.faults.iter().any(|(fault, _)| *fault == wanted)
    }

    pub fn prepare<'a>(&self, trial: &'a mut ClusterTrial) -> Result<FaultScene<'a>, String> {
        let body = match self.has_operator || self.has(FlippedByte) {
            true => trial.keep_more()?,
            false => String::new(),
        };
        // A forgetful disk learns only at a sync that the file system below it is full.
        let program = match self.has(FullDisk) {
            true => ServerProgram::Ordinary,
            false => ServerProgram::Forgetful,
        };
        if self.has(FullDisk) || self.has(PowerFailure) {
            run_everywhere(trial, program)?;
        }
        let mut before = None;
        if self.has(FlippedByte) {
            // The damaged entry is then not the last one, which a crash may have torn.
            trial.keep_more()?;
            before = Some(trial.cluster.wait_until_whole()?);
        }
        Ok(FaultScene {
            leader: trial.cluster.wait_for_leader()?,
            trial,
            program,
            body,
            before,
            has_ballast: false,
        })
    }
}

/// Restarts the members that run the other program, one at a time.
fn run_everywhere(trial: &mut ClusterTrial, program: ServerProgram) -> Result<(), String> {
    for node in trial.cluster.members.clone() {
        let machine = &mut trial.cluster.nodes[node];
        if machine.program != program {
            machine.stop()?;
            machine.start(program)?;
            trial.cluster.wait_until_whole()?;
        }
    }
    trial.load.wait_for_answers(&mut trial.cluster)
}

/// What a round acts on.
pub struct FaultScene<'a> {
    pub trial: &'a mut ClusterTrial,
    /// The last one that was seen.
    pub leader: usize,
    /// What nodes start with.
    program: ServerProgram,
    /// Of the message in which a byte is flipped, and the members before that.
    body: String,
    before: Option<SeenCluster>,
    has_ballast: bool,
}

impl FaultScene<'_> {
    fn choose(&mut self, target: FaultTarget, first: Option<usize>, choice: usize) -> usize {
        if first.is_some() {
            self.leader = self.trial.cluster.leader().unwrap_or(self.leader);
        }
        let mut followers = self.others(self.leader);
        followers.retain(|node| Some(*node) != first);
        match (target, first) {
            (FaultTarget::Same, Some(first)) => first,
            (FaultTarget::Leader, _) if first != Some(self.leader) => self.leader,
            _ => followers[choice % followers.len()],
        }
    }

    fn others(&self, node: usize) -> Vec<usize> {
        let members = self.trial.cluster.members.iter().copied();
        members.filter(|other| *other != node).collect()
    }

    pub fn begin(&mut self, fault: NodeFault, node: usize) -> Result<(), String> {
        let others = self.others(node);
        let cluster = &mut self.trial.cluster;
        cluster.tell(&format!("{fault:?} of {}", cluster.nodes[node].name));
        match fault {
            FullDisk => self.fill_disk(node)?,
            ClockAhead | ClockBehind => {
                let sign = if fault == ClockAhead { 1 } else { -1 };
                cluster.nodes[node].move_clock(sign * CLOCK_DAYS)?;
                self.wait_for_clocks(true)?;
            }
            Slow => cluster.network.slow_down(node, CLIENTS)?,
            Kill => cluster.kill(node),
            Stop => cluster.nodes[node].stop()?,
            Pause => cluster.nodes[node].pause(),
            FlippedByte => {
                cluster.kill(node);
                cluster.nodes[node].flip_byte(&self.body)?;
            }
            Wipe => {
                cluster.kill(node);
                cluster.nodes[node].wipe()?;
            }
            CutOff => cluster.separate(node, &others)?,
            Isolated => cluster.separate(node, &[&others[..], &[CLIENTS, PROXY]].concat())?,
            Mute => (others.iter()).try_for_each(|to| cluster.network.cut(node, *to))?,
            Deaf => (others.iter()).try_for_each(|from| cluster.network.cut(*from, node))?,
            HalfCut if node == self.leader => cluster.separate(node, &others[..1])?,
            HalfCut => cluster.separate(node, &[self.leader])?,
            PowerFailure => cluster.kill_all(),
        }
        Ok(())
    }

    /// Whether the leader fails after it has confirmed with only the witness. The others must then wait for it.
    fn takes_only_copy(&self, struck: &[(NodeFault, usize)]) -> bool {
        let [(HalfCut, first), (_, second)] = *struck else {
            return false;
        };
        let Some((witness, MachineRole::Witness)) = self.trial.cluster.special_member() else {
            return false;
        };
        first == self.leader && second == first && self.others(first)[0] != witness
    }

    fn endure(
        &mut self,
        struck: &[(NodeFault, usize)],
        length: FaultLength,
    ) -> Result<Option<Duration>, String> {
        let began = Instant::now();
        let grave = || struck.iter().filter(|(fault, _)| !fault.is_mild());
        let failed: BTreeSet<usize> = grave().map(|(_, node)| *node).collect();
        let has_power = grave().all(|(fault, _)| *fault != PowerFailure);
        let can_serve = has_power && failed.len() < 2 && !self.takes_only_copy(struck);
        let (time, length) = match length {
            FaultLength::Whole if can_serve => {
                let time = self.trial.wait_for_clients()?;
                if struck.iter().any(|(fault, _)| fault.moves_clock()) {
                    self.trial.check_kept()?;
                }
                (Some(time), 2 * ELECTION_TIMEOUT)
            }
            FaultLength::Whole => (None, 4 * ELECTION_TIMEOUT),
            FaultLength::Brief(length) => (None, length),
        };
        thread::sleep(length.saturating_sub(began.elapsed()));
        Ok(time)
    }

    /// Does not wait for the cluster, which may still have the other fault. Two partitions end together.
    pub fn end(&mut self, fault: NodeFault, node: usize) -> Result<(), String> {
        let cluster = &mut self.trial.cluster;
        cluster.tell(&format!("{fault:?} ends"));
        match fault {
            FullDisk => cluster.nodes[node].free_disk()?,
            ClockAhead | ClockBehind => cluster.nodes[node].move_clock(0)?,
            Slow => cluster.network.speed_up(node),
            Kill | Stop | FlippedByte | Wipe => self.start(node)?,
            Pause => cluster.nodes[node].resume(),
            CutOff | Isolated | Mute | Deaf | HalfCut => cluster.network.heal()?,
            PowerFailure => {
                let members = cluster.members.clone();
                members.into_iter().try_for_each(|node| self.start(node))?;
            }
        }
        Ok(())
    }

    fn start(&mut self, node: usize) -> Result<(), String> {
        let machine = &mut self.trial.cluster.nodes[node];
        match machine.is_awake() {
            true => Ok(()),
            false => machine.start(self.program),
        }
    }

    fn clean_up(&mut self, fault: NodeFault, node: usize) -> Result<(), String> {
        match fault {
            FullDisk => self.trial.cluster.drop_ballast(),
            ClockAhead | ClockBehind => self.wait_for_clocks(false),
            FlippedByte => self.wait_for_new_member(node),
            _ => Ok(()),
        }
    }

    fn fill_disk(&mut self, node: usize) -> Result<(), String> {
        let cluster = &mut self.trial.cluster;
        cluster.wait("the leader knows of the full disk", |cluster| {
            // The node frees what it can.
            cluster.nodes[node].fill_disk()?;
            let view = cluster.leader_view()?;
            let alarms = view.member(&cluster.nodes[node].name)["alarms"].to_string();
            expect(alarms.contains("disk"), &view.0)
        })?;
        // The second full disk blocks publishers.
        match std::mem::replace(&mut self.has_ballast, true) {
            true => Ok(()),
            false => cluster.add_ballast(FILLING_MEGABYTES),
        }
    }

    /// The node must not serve the damaged message, but join anew.
    fn wait_for_new_member(&mut self, node: usize) -> Result<(), String> {
        let name = self.trial.cluster.nodes[node].name.clone();
        let number = |view: &SeenCluster| view.member(&name)["number"].as_u64();
        let before = self.before.as_ref().and_then(number);
        // A start does not read what a checkpoint covers. The node then finds the damage when it leads or scrubs.
        let mut clock = StallClock::new(STALL_LIMIT);
        while number(&self.trial.cluster.wait_until_whole()?) == before {
            expect(!clock.has_expired(), "the damaged node does not join anew")?;
            // Once it knows of the damage, it refuses the lead, and leaves by itself.
            let asked = self.trial.cluster.at_leader(&["cluster", "lead", &name]);
            if asked.is_ok() {
                self.trial.check_kept()?;
            }
        }
        Ok(())
    }

    /// Waits until the leader sees that a clock is wrong, or that none is.
    fn wait_for_clocks(&mut self, is_one_wrong: bool) -> Result<(), String> {
        self.trial.cluster.wait("the clock has moved", |cluster| {
            let view = cluster.leader_view()?;
            let followers = view
                .members()
                .iter()
                .filter(|member| member["is_leader"] == false);
            let offsets = followers.map(|member| Some(member["clock_offset_ms"].as_i64()?.abs()));
            let offsets: Vec<i64> = offsets.collect::<Option<_>>().ok_or(view.0.to_string())?;
            let differs = offsets.iter().any(|offset| *offset > 86_400_000);
            expect(differs == is_one_wrong, &view.0)
        })
    }
}
