//! Faults of machines and of the network. Several can overlap, and each ends by itself.

use std::time::Duration;

use cluster::MemberKind;
use engine::SHARD;
use store::{CrashLoss, TailDamage};

use super::super::node::InjectedBug;
use super::{MEMBERS, SimCluster, T};

impl SimCluster {
    /// Injects a random fault.
    pub fn disturb(&mut self) {
        let at = self.rng.below(MEMBERS as u64) as usize;
        let other = (at + 1 + self.rng.below(MEMBERS as u64 - 1) as usize) % MEMBERS;
        let until = self.some_time_later();
        let is_follower = at != self.serving && self.machines[at].process.is_some();
        let what = match self.rng.below(20) {
            0 | 1 => {
                self.network.0[at][other].cut_until = until;
                "cut of one way"
            }
            2 => {
                self.cut(at, other, until);
                "cut of both ways"
            }
            3 => {
                // Long enough to fall below the floor.
                let longer = T * 12 * self.rng.below(2) as u32;
                self.isolate(at, until + longer);
                "isolated member"
            }
            9..15 if is_follower && self.damages_ends && self.can_lose_disk(at) => {
                let kind = TailDamage::ALL[self.rng.below(5) as usize];
                let loss = [CrashLoss::Nothing, CrashLoss::Everything][self.rng.below(2) as usize];
                match self.lose_end(at, loss, kind) {
                    true => "damaged end of a log",
                    false => "crash of a follower",
                }
            }
            4 | 15..19 => {
                self.isolate(self.serving, until);
                "isolated leader"
            }
            5 => {
                self.network.0[at][other].slow_until = until;
                "slow link"
            }
            6 => {
                self.network.0[at][other].links[self.rng.below(2) as usize].reset();
                "broken link"
            }
            7 => {
                self.machines[at].paused_until = until;
                "pause"
            }
            8 => {
                self.machines[at].disk_stalled_until = until;
                "stalled disk"
            }
            9 if is_follower => {
                self.crash_machine(at);
                "crash of a follower"
            }
            10 if is_follower => {
                let steps = 1 + self.rng.below(30);
                self.cut_power_in(at, steps);
                "torn write of a follower"
            }
            11 if is_follower => {
                self.fill_disk(at);
                "full follower"
            }
            12..=14 if is_follower && self.can_lose_disk(at) => {
                self.wipe(at);
                "wiped follower"
            }
            _ => {
                let leader = self.machines[self.serving].engine_mut();
                let begun = leader.and_then(|it| it.with_replica(|it, _| it.hand_over(None)));
                match begun {
                    Some(Ok(())) => "handover",
                    Some(Err(_)) | None => return,
                }
            }
        };
        self.counters.count(what);
        self.troubled = self.time;
    }

    /// After T/4 to 4T.
    fn some_time_later(&mut self) -> Duration {
        self.time + T / 4 * (1 + self.rng.below(16) as u32)
    }

    fn cut(&mut self, one: usize, other: usize, until: Duration) {
        self.network.0[one][other].cut_until = until;
        self.network.0[other][one].cut_until = until;
    }

    pub(super) fn isolate(&mut self, at: usize, until: Duration) {
        (0..MEMBERS).for_each(|other| self.cut(at, other, until));
    }

    /// The process ends at once, and starts again a little later.
    pub(super) fn crash_machine(&mut self, at: usize) {
        let loss = match self.rng.below(4) {
            _ if self.bug != InjectedBug::NoBug => CrashLoss::Everything,
            0 => CrashLoss::Nothing,
            1 => CrashLoss::Everything,
            _ => CrashLoss::Some(self.rng.next_u64()),
        };
        self.kill(at, loss);
        if !self.has_no_faults && self.rng.below(2) == 0 {
            self.machines[at].down_until = self.some_time_later();
        }
    }

    /// In half of the cases, the others can tell that the process has ended.
    pub(super) fn kill(&mut self, at: usize, loss: CrashLoss) {
        let number = self.machines[at].replica().map(|replica| replica.number());
        let departed = number.filter(|_| self.rng.below(2) == 0);
        self.machines[at].crash(loss);
        self.troubled = self.time;
        for other in 0..MEMBERS {
            self.network.0[at][other].departed = departed;
            for lane in 0..2 {
                self.network.0[at][other].links[lane].end();
                self.network.0[other][at].links[lane].reset();
            }
        }
    }

    /// Injects a power failure at a step of a disk. 1 is the next step.
    pub fn cut_power_in(&mut self, at: usize, steps: u64) {
        let machine = &mut self.machines[at];
        machine.disk.cut_power_at(machine.disk.steps() + steps);
        machine.may_fail = true;
    }

    /// Limits a disk to at most three more segments, for up to 8T. While a member is replaced, the others
    /// must keep their floors: a second member below them would leave no majority.
    pub fn fill_disk(&mut self, at: usize) {
        if !self.has_all_voters() {
            return;
        }
        let until = self.some_time_later() + T * self.rng.below(5) as u32;
        let machine = &mut self.machines[at];
        let room = self.rng.below(3 * machine.options.segment_bytes);
        machine
            .disk
            .set_capacity(Some(machine.disk.used_bytes() + room));
        machine.disk_full_until = Some(until);
        machine.may_fail = true;
    }

    /// Whether each machine has a member, and every running one knows these in their roles, and no others.
    /// A member in doubt does not count.
    pub(super) fn has_all_voters(&self) -> bool {
        let voters = self
            .machines
            .iter()
            .filter(|it| it.kind != MemberKind::Learner);
        let votes = voters.count();
        self.in_doubt.is_none()
            && self.machines.iter().all(|machine| {
                let number = machine.replica().map(|replica| replica.number());
                let mut replicas = self.machines.iter().filter_map(|other| other.replica());
                machine.join.is_none()
                    && replicas.all(|replica| {
                        let membership = replica.membership();
                        membership.members.len() == MEMBERS
                            && membership.voters().count() == votes
                            && number.is_none_or(|number| membership.member(number).is_some())
                    })
            })
    }

    /// Whether the other two members can go on together.
    pub(super) fn can_lose_disk(&self, at: usize) -> bool {
        if self.has(MemberKind::Learner) {
            return self.machines[at].kind == MemberKind::Learner;
        }
        if self.has(MemberKind::Witness) {
            return self.has_two_whole_copies();
        }
        let machines = self.machines.iter().enumerate();
        let others = machines.filter(|(other, _)| *other != at);
        let stores = others
            .filter(|(_, machine)| !machine.may_fail)
            .filter_map(|(_, machine)| Some(machine.engine()?.store()));
        let stores: Vec<_> = stores.collect();
        let [one, other] = stores[..] else {
            return false;
        };
        // Entries beyond the applied ones may be truncated.
        let applied = self.machines.iter().filter_map(|machine| machine.engine());
        let applied = applied.map(|engine| engine.node().applied().0).min();
        let floor = one.floor(SHARD).max(other.floor(SHARD)).number();
        self.has_all_voters() && applied.is_some_and(|applied| applied + 1 >= floor)
    }

    /// Whether no fault is pending, and the leader says that any one node can fail.
    fn has_two_whole_copies(&self) -> bool {
        let leader = &self.machines[self.serving];
        let status = leader.replica().map(|it| it.status(leader.boot(self.time)));
        self.is_steady()
            && leader.leads()
            && status.is_some_and(|it| it.failures_tolerated == Some(1))
    }

    /// Ends all faults now.
    pub fn heal(&mut self) {
        for path in self.network.0.iter_mut().flatten() {
            path.cut_until = Duration::ZERO;
            path.slow_until = Duration::ZERO;
        }
        for machine in &mut self.machines {
            machine.free_disk();
            machine.down_until = Duration::ZERO;
            machine.paused_until = Duration::ZERO;
            machine.disk_stalled_until = Duration::ZERO;
        }
    }
}
