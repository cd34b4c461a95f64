//! The rounds of a scenario: their faults, and the calm at their ends.

use std::time::Duration;

use amqp::Table;
use broker::command_batch::Command;
use broker::id::{NamespaceId, SessionId, Token};
use broker::topology::{TopologyChange, UserSpec};
use gateway::frontend::Alarms;
use gateway::frontends::Frontends;
use store::{CrashLoss, Rng, SimDisk};

use super::super::{ClusterLayout, MEMBERS, SimCluster, T};
use super::client::{CARRIED_USER, ClientRole, Subscription};
use super::judge::{LIMITED, SINGLE, STREAM, ServedJudge, WORK};
use super::{Omission, ServedScenario};
use crate::counters::SimCounters;
use crate::failure::{SimFailure, SimResult, ensure};
use crate::node::{InjectedBug, START};

const ROUNDS: usize = 6;
const CALM_MAX: Duration = T.saturating_mul(60);
/// A round without calm has at most this many open connections of each of these.
const POPULATION: [(ClientRole, usize); 14] = [
    (ClientRole::Consumer { queue: WORK }, 2),
    (ClientRole::Consumer { queue: SINGLE }, 3),
    (ClientRole::Consumer { queue: LIMITED }, 1),
    (ClientRole::Publisher { has_confirms: true }, 3),
    (
        ClientRole::Publisher {
            has_confirms: false,
        },
        1,
    ),
    (ClientRole::Transactor, 1),
    (ClientRole::Getter, 1),
    (ClientRole::Purger, 1),
    (ClientRole::Subscriber(Subscription::Exclusive), 3),
    (ClientRole::Subscriber(Subscription::AutoDelete), 1),
    (ClientRole::Subscriber(Subscription::DirectReplies), 1),
    (ClientRole::Subscriber(Subscription::Stream), 2),
    (ClientRole::Subscriber(Subscription::Volatile), 1),
    (ClientRole::Declarer, 1),
];

impl ServedScenario {
    pub(super) fn new(
        layout: ClusterLayout,
        seed: u64,
        omitted: Option<Omission>,
    ) -> SimResult<ServedScenario> {
        let (disk, no_frontends) = (SimDisk::new(), |_| Frontends::default());
        let bug = InjectedBug::NoBug;
        let mut cluster = SimCluster::new(layout, seed, disk, bug, no_frontends, START)?;
        let hash = config::password::fast_hash(b"guest").expect("a short password");
        for (name, channels_max) in [("guest", None), (CARRIED_USER, Some(1_000))] {
            let user = TopologyChange::SetUser(UserSpec {
                channels_max,
                ..UserSpec::configured(name, &hash)
            });
            let add_user = Command::change(Token(0), NamespaceId::DEFAULT, user);
            cluster.event_loop().commands.push(SessionId(1), add_user);
        }
        while cluster.turn(Alarms::NONE)? {}
        cluster.has_clients = false;
        for at in 0..MEMBERS {
            cluster.machines[at].has_server = true;
            cluster.machines[at].admits_workers = true;
            cluster.kill(at, CrashLoss::Nothing);
        }
        Ok(ServedScenario {
            cluster,
            members: Default::default(),
            numbers: [None; MEMBERS],
            requeues: Default::default(),
            sent: Default::default(),
            wires: Vec::new(),
            term: 0,
            clients: Vec::new(),
            judge: ServedJudge::new(),
            rng: Rng(seed ^ 0x7ea << 48),
            omitted,
            is_varied: false,
            is_calm: true,
            may_close_any: true,
            may_close_unserved: true,
            may_close_doubtful: true,
            delay_max: Duration::ZERO,
        })
    }

    /// Gives each member other threads and buffers, and each client its own habits.
    pub(super) fn varied(mut self) -> ServedScenario {
        let reattaches = self.rng.below(6) > 0;
        for (member, machine) in self.members.iter_mut().zip(&mut self.cluster.machines) {
            member.threads = self.rng.below(3) as usize;
            member.limits.outbox_bytes = 1 << (10 + 3 * self.rng.below(4));
            member.buffer_bytes = 1 << (12 + 4 * self.rng.below(3));
            machine.admits_workers = reattaches;
        }
        self.is_varied = true;
        self
    }

    pub(super) fn play(mut self) -> SimResult<SimCounters> {
        self.declare_shared_queues()?;
        for _ in 0..ROUNDS {
            (self.is_calm, self.may_close_any) = (false, false);
            (self.may_close_unserved, self.may_close_doubtful) = (false, false);
            let load = T + T / 8 * self.rng.below(8) as u32;
            self.run_for(load)?;
            match self.rng.below(5) {
                // Few kills meet a refusal on its way.
                _ if self.omitted == Some(Omission::RefusedPublishesAreNoted) => {
                    self.kill_leader()?
                }
                0 | 1 => self.kill_leader()?,
                2 => self.hand_over()?,
                _ => self.make_trouble()?,
            }
            self.run_for(3 * T)?;
            self.calm()?;
        }
        self.cluster.counters.add(&self.judge.counters);
        Ok(self.cluster.counters)
    }

    pub(super) fn declare_shared_queues(&mut self) -> SimResult {
        let limited = Table::new().with("x-max-length", 2);
        let queues = [
            (WORK, Table::new()),
            (SINGLE, Table::new().with("x-single-active-consumer", true)),
            (LIMITED, limited.with("x-overflow", "reject-publish")),
            (STREAM, Table::new().with("x-queue-type", "stream")),
        ];
        self.run_until("the workers", |it| it.unsteady().or_else(|| it.leftover()))?;
        let founder = self.connect(ClientRole::Founder).expect("awaited");
        for (queue, arguments) in queues {
            self.clients[founder].declare(&self.judge.queues[queue].name, &arguments);
        }
        self.run_until("the queues", |it| it.clients[founder].unfinished())
    }

    pub(super) fn tick(&mut self) -> SimResult {
        self.cluster.tick()?;
        self.cluster.now = START.plus(self.cluster.time.as_millis() as u64);
        self.run_members()?;
        self.run_sockets()?;
        for number in 0..self.clients.len() {
            (self.clients[number]).act(self.is_calm, &mut self.judge, &mut self.rng);
        }
        if !self.is_calm {
            let (role, most) = POPULATION[self.rng.below(POPULATION.len() as u64) as usize];
            self.populate(role, most);
            self.populate(ClientRole::Publisher { has_confirms: true }, 2);
        }
        Ok(())
    }

    fn populate(&mut self, role: ClientRole, most: usize) {
        let open = self.clients.iter().filter(|it| it.is_connected());
        if open.filter(|it| it.role == role).count() < most {
            self.connect(role);
        }
    }

    pub(super) fn run_for(&mut self, time: Duration) -> SimResult {
        let end = self.cluster.time + time;
        while self.cluster.time < end {
            self.tick()?;
        }
        Ok(())
    }

    /// `missing` says what is not as it should be yet.
    pub(super) fn run_until(
        &mut self,
        what: &str,
        mut missing: impl FnMut(&mut ServedScenario) -> Option<String>,
    ) -> SimResult {
        let end = self.cluster.time + CALM_MAX;
        while let Some(words) = missing(self) {
            ensure(self.cluster.time < end, || {
                format!("{what} never comes: {words}")
            })?;
            self.tick()?;
        }
        Ok(())
    }

    fn kill_leader(&mut self) -> SimResult {
        let Some(leader) = self.leader() else {
            return Ok(());
        };
        self.cluster.counters.count("kill of the leader");
        // Then commands are committed whose answers have not arrived.
        self.delay_max = T / 4 * self.rng.below(3) as u32;
        let time = T / 8 * (1 + self.rng.below(4) as u32);
        self.run_for(time)?;
        (self.may_close_doubtful, self.delay_max) = (true, Duration::ZERO);
        self.may_close_unserved = true;
        self.cluster.crash_machine(leader);
        Ok(())
    }

    pub(super) fn hand_over(&mut self) -> SimResult {
        let Some(leader) = self.leader() else {
            return Ok(());
        };
        let began = self.cluster.time;
        if !self.begin_handover(leader) {
            return Ok(());
        }
        self.may_close_unserved = true;
        self.run_until("the drain", |it| {
            let now = it.cluster.machines[leader].boot(it.cluster.time);
            let core = it.members[leader].node.as_ref()?.core()?;
            (!core.is_drained(now)).then(String::new)
        })?;
        self.may_close_doubtful = self.cluster.time >= began + T / 3;
        self.cluster.counters.count(match self.may_close_doubtful {
            true => "handover after a late drain",
            false => "planned handover",
        });
        Ok(())
    }

    pub(super) fn begin_handover(&mut self, leader: usize) -> bool {
        let engine = self.cluster.machines[leader].engine_mut();
        let begun = engine.and_then(|it| it.with_replica(|it, _| it.hand_over(None)));
        begun.is_some_and(|it| it.is_ok())
    }

    fn make_trouble(&mut self) -> SimResult {
        (self.may_close_any, self.may_close_doubtful) = (true, true);
        self.delay_max = T / 4 * self.rng.below(2) as u32;
        for _ in 0..1 + self.rng.below(3) {
            self.disturb()?;
            let pause = T / 4 * self.rng.below(8) as u32;
            self.run_for(pause)?;
        }
        Ok(())
    }

    fn disturb(&mut self) -> SimResult {
        let at = self.rng.below(MEMBERS as u64) as usize;
        let other = (at + 1 + self.rng.below(MEMBERS as u64 - 1) as usize) % MEMBERS;
        let leader = self.leader().unwrap_or(at);
        let until = self.cluster.time + T / 4 * (1 + self.rng.below(16) as u32);
        let cluster = &mut self.cluster;
        match self.rng.below(12) {
            0 => cluster.isolate(at, until),
            1 => cluster.isolate(leader, until),
            2 => cluster.network.0[at][other].cut_until = until,
            3 => cluster.machines[at].paused_until = until,
            4 | 5 => cluster.machines[at].disk_stalled_until = until,
            6 => cluster.crash_machine(at),
            7 => {
                cluster.counters.count("power failure of all");
                (0..MEMBERS).for_each(|at| cluster.crash_machine(at));
            }
            8 if other < at => self.stall_trunks(at, until - self.cluster.time),
            8 => self.break_trunks(at, false),
            9 => _ = self.begin_handover(leader),
            _ => return self.elect_twice(leader),
        }
        Ok(())
    }

    /// Ends the next lead while the workers reattach to it, or repeat their commands.
    fn elect_twice(&mut self, leader: usize) -> SimResult {
        if !self.begin_handover(leader) {
            return Ok(());
        }
        for _ in 0..50 {
            self.tick()?;
            let is_new = |at: &usize| *at != leader && self.members[*at].lead.is_some();
            if let Some(next) = (0..MEMBERS).find(is_new) {
                for _ in 0..self.rng.below(8) {
                    self.tick()?;
                }
                self.cluster.counters.count("second election");
                self.cluster.crash_machine(next);
                break;
            }
        }
        Ok(())
    }

    fn unsteady(&self) -> Option<String> {
        let is_steady = self.cluster.is_steady() && self.leader().is_some();
        (!is_steady).then(|| format!("no steady lead {}", self.cluster.describe()))
    }

    pub(super) fn calm(&mut self) -> SimResult {
        (self.is_calm, self.delay_max) = (true, Duration::ZERO);
        self.cluster.heal();
        self.run_until("calm", |it| {
            it.unsteady().or_else(|| {
                for queue in [WORK, SINGLE, LIMITED] {
                    it.populate(ClientRole::Consumer { queue }, 1);
                }
                let unfinished = it.clients.iter().find_map(|it| it.unfinished());
                let missing = unfinished.or_else(|| it.judge.missing());
                missing.or_else(|| it.leftover().or_else(|| it.misbooked()))
            })
        })?;
        self.judge.verdict().map_err(SimFailure::Violation)?;
        self.judge.end_round();
        Ok(())
    }

    /// What the broker should no longer have.
    pub(super) fn leftover(&self) -> Option<String> {
        let node = self.cluster.machines[self.leader()?].engine()?.node();
        let nodes = self.members.iter().filter_map(|it| it.node.as_ref());
        let workers: usize = nodes.map(|it| it.worker_count()).sum();
        if node.admits_workers() && node.workers().len() != workers {
            return Some(format!("the workers are left: {:?}", node.workers()));
        }
        let mut queues = node.topology().scope(NamespaceId::DEFAULT).queues();
        queues.find_map(|queue| {
            let (name, status) = (&*queue.spec.name, node.queue_report(queue.id)?.status);
            let mut clients = self.clients.iter().filter(|it| it.is_connected());
            let is_abandoned = match queue.spec.owner {
                Some(owner) => !clients.any(|it| it.session == Some(owner)),
                None => self.judge.is_abandoned(name),
            };
            if is_abandoned {
                return Some(format!("queue {name} is left"));
            }
            let is_shared = [WORK, SINGLE, LIMITED].map(|it| self.judge.queues[it].name == name);
            let is_consumed = is_shared.contains(&true) || self.judge.is_subscribed(name);
            (is_consumed && status.messages() > 0)
                .then(|| format!("messages are left in {name}: {status:?}"))
        })
    }
}
