//! Three members with their engines, each on its own machine, on a simulated network.
//!
//! The clients of both simulations use the cluster like one node: they are connected to the lead that
//! serves, and its end is a crash for them. So the [judge](super::judge) sees one broker. It knows that
//! every confirmed message of a logged queue is durable.
//!
//! Links are slow, break, and are cut one or both ways. Machines pause, crash and lose writes, one or all;
//! their disks stall, fill up, lose the end of the log and are wiped.
//! `checks` compares the members. Besides:
//! - A cluster without faults keeps its leader.
//! - After the last fault a lead begins within [`RECOVERY_MAX`].
//! - In the end all three have their roles, and those with data have the same state.
//!
//! `TROIKA_SIMULATION=17..18 cargo test -p simulator cluster` repeats a seed.
//!
//! Caveats: the time of consensus passes in ticks of its own, apart from the scenario's time. Every leader
//! gets the latter as the shard's time, so only one of the `cases` uses a member's clock. Clients are connected
//! to one lead at a time, except in [`reattaching`].

mod branches;
mod cases;
mod checks;
mod damage;
mod divergence;
mod failover;
mod faults;
mod joining;
mod machine;
mod network;
mod reattaching;
mod tests;

use std::time::Duration;

use broker::id::Millis;
use cluster::{JoinAnewReason, MemberKind, Standing};
use engine::{EngineError, LeadChange, SHARD};
use gateway::frontend::Alarms;
use store::{LogIndex, Rng};
use testbed::harness_connections::HarnessConnections;

use super::counters::SimCounters;
use super::event_loop::SimEventLoop;
use super::failure::{SimFailure, SimResult, ensure};
use super::node::{InjectedBug, NewFrontends};
use super::small_limits::set_small_limits;
use checks::{ClusterChecks, check_leases};
use machine::SimMachine;
use network::{LANES, SimNetwork};

const MEMBERS: usize = 3;
/// The election timeout.
const T: Duration = Duration::from_millis(100);
/// A lead may end this long after the last fault.
const AFTERMATH: Duration = T.saturating_mul(4);
const RECOVERY_MAX: Duration = T.saturating_mul(10);
/// A tick takes 1 ms to this many.
const TICK_MS_MAX: u64 = 7;

/// From this seed on, followers also lose the ends of their logs.
const DAMAGING_SEEDS_FROM: u64 = 1_000;

/// What the machines join as. The first founds the cluster.
pub(crate) type ClusterLayout = [MemberKind; MEMBERS];

pub(super) const ALL_DATA: ClusterLayout = [MemberKind::Data; MEMBERS];
const WITH_WITNESS: ClusterLayout = [MemberKind::Data, MemberKind::Data, MemberKind::Witness];
const WITH_PAIR: ClusterLayout = [MemberKind::Data, MemberKind::Data, MemberKind::Learner];
const WITH_LEARNERS: ClusterLayout = [MemberKind::Data, MemberKind::Learner, MemberKind::Learner];

pub(super) struct SimCluster {
    pub machines: Vec<SimMachine>,
    /// The machine to which the clients are connected.
    pub serving: usize,
    pub counters: SimCounters,
    /// The scenario's time.
    pub now: Millis,
    pub has_no_faults: bool,
    /// The true time of consensus.
    time: Duration,
    tick_ms_max: u64,
    /// The last time with a fault.
    troubled: Duration,
    /// The clients' lead goes on, and the scenario runs its event loop.
    has_clients: bool,
    damages_ends: bool,
    /// The machine whose log has lost its end, until it has caught up.
    in_doubt: Option<usize>,
    network: SimNetwork,
    checks: ClusterChecks,
    rng: Rng,
    bug: InjectedBug,
    new_frontends: NewFrontends,
}

impl SimCluster {
    /// Founds a cluster on `disk`, and runs it until all three have their roles.
    pub fn new(
        layout: ClusterLayout,
        seed: u64,
        disk: store::SimDisk,
        bug: InjectedBug,
        new_frontends: NewFrontends,
        now: Millis,
    ) -> SimResult<SimCluster> {
        // Digests would remove a member with a planted bug before the checks see it.
        let has_digests = bug == InjectedBug::NoBug;
        SimCluster::founded(layout, seed, disk, bug, new_frontends, now, has_digests)
    }

    fn founded(
        layout: ClusterLayout,
        seed: u64,
        disk: store::SimDisk,
        bug: InjectedBug,
        new_frontends: NewFrontends,
        now: Millis,
        has_digests: bool,
    ) -> SimResult<SimCluster> {
        let mut rng = Rng(seed ^ 0xc1 << 56);
        let machine =
            |at: usize| SimMachine::new(format!("machine-{at}:25672"), layout[at], seed, &mut rng);
        let mut cluster = SimCluster {
            machines: (0..MEMBERS).map(machine).collect(),
            serving: 0,
            counters: SimCounters::default(),
            now,
            has_no_faults: false,
            time: Duration::ZERO,
            tick_ms_max: TICK_MS_MAX,
            troubled: Duration::ZERO,
            has_clients: false,
            damages_ends: seed >= DAMAGING_SEEDS_FROM,
            in_doubt: None,
            network: SimNetwork::default(),
            checks: ClusterChecks::default(),
            rng,
            bug,
            new_frontends,
        };
        cluster.checks.ignores_digests = bug == InjectedBug::CommitsAlone;
        for machine in cluster.machines.iter_mut().filter(|_| has_digests) {
            machine.ask_for_digests(&mut cluster.rng);
        }
        cluster.machines[0].disk = disk;
        cluster.found()?;
        cluster.await_agreement()?;
        cluster.await_lead()?;
        Ok(cluster)
    }

    /// That of the clients' lead. It stays until the next lead is awaited.
    pub fn event_loop(&mut self) -> &mut SimEventLoop {
        let process = self.machines[self.serving].process.as_mut();
        process.expect("it lives, but between a crash and a start")
    }

    /// Lets a tick pass, or more until the clients' lead has a lease, and runs a turn of it. `false`: there was nothing
    /// to do, and nothing waits for its commit.
    pub fn turn(&mut self, alarms: Alarms) -> SimResult<bool> {
        self.tick()?;
        let at = self.serving;
        let is_paused = |it: &SimCluster| it.machines[at].running(it.time).is_none();
        while is_paused(self) || !self.machines[at].may_serve(self.time) {
            self.tick()?;
            ensure(self.time < self.troubled + RECOVERY_MAX, || {
                format!("a lead has no lease: {}", self.describe())
            })?;
        }
        let has_worked = self.serve(at, alarms)?;
        let engine = &self.event_loop().engine;
        let is_handing_over = engine.replica().is_some_and(|it| it.is_handing_over());
        Ok(has_worked || is_handing_over || !engine.is_all_applied())
    }

    /// A turn of every machine. Leads without clients run their event loops, too.
    fn tick(&mut self) -> SimResult {
        self.time += Duration::from_millis(1 + self.rng.below(self.tick_ms_max));
        if self.has_faults() {
            self.troubled = self.time;
        }
        let first = self.rng.below(MEMBERS as u64) as usize;
        for at in (first..first + MEMBERS).map(|at| at % MEMBERS) {
            self.revive(at)?;
            if self.machines[at].running(self.time).is_some() {
                self.run_member(at)?;
            }
        }
        check_leases(&self.machines, self.time)
    }

    fn has_faults(&self) -> bool {
        let is_linked =
            |from: usize, to: usize| from == to || self.network.0[from][to].is_sound(self.time);
        self.in_doubt.is_some()
            || !(0..MEMBERS).all(|at| {
                self.machines[at].is_sound(self.time) && (0..MEMBERS).all(|to| is_linked(at, to))
            })
    }

    /// Frees a disk, lets a machine join, or starts its process, when that is due.
    fn revive(&mut self, at: usize) -> SimResult {
        let machine = &mut self.machines[at];
        if machine.disk_full_until.is_some_and(|end| end <= self.time) {
            machine.free_disk();
        }
        if machine.process.is_some() || self.time < machine.down_until {
            return Ok(());
        }
        if machine.join.is_some() {
            return self.join(at);
        }
        match machine.start(self.time, self.bug, &mut self.rng) {
            Ok(()) => {
                let store = machine.engine().expect("started").store();
                machine.has_inner_damage |=
                    self.in_doubt == Some(at) && !store.known_damage().is_empty();
                self.checks.compare(at, machine.engine().expect("started"))
            }
            Err(error) => self.failed(at, error),
        }
    }

    fn run_member(&mut self, at: usize) -> SimResult {
        self.watch_doubt(at);
        self.watch_links(at);
        self.receive(at)?;
        self.note_departures(at);
        self.machines[at].report(self.time, self.now);
        self.drive(at)?;
        if self.machines[at].run_disk(self.time, &mut self.rng) {
            self.drive(at)?;
        }
        if self.is_attended(at) {
            return Ok(());
        }
        if self.machines[at].may_serve(self.time) && !self.machines[at].has_server {
            self.serve(at, Alarms::NONE)?;
        }
        let (now, is_early) = (self.now, self.rng.below(100) == 0);
        let Some(process) = &mut self.machines[at].process else {
            return Ok(());
        };
        process.internal_events.clear();
        match is_early && process.engine.can_close() {
            true => process.engine.checkpoint(now),
            false => process.engine.checkpoint_if_due(now),
        }
        let replica = process.engine.replica().expect("a member");
        if let Standing::MustJoinAnew(reason) = replica.standing(Duration::ZERO) {
            let differs = matches!(reason, JoinAnewReason::StateDiffers { .. });
            ensure(!differs || self.checks.ignores_digests, || {
                format!("machine {at} joins anew: {reason}")
            })?;
            self.counters.count("member below the floor");
            self.wipe(at);
        }
        Ok(())
    }

    fn is_attended(&self, at: usize) -> bool {
        self.has_clients && at == self.serving
    }

    fn relies_on_witness(&self, at: usize) -> bool {
        let machine = &self.machines[at];
        let replica = machine.replica().filter(|_| self.has(MemberKind::Witness));
        replica.is_some_and(|it| it.status(machine.boot(self.time)).relies_on_witness)
    }

    fn has(&self, kind: MemberKind) -> bool {
        self.machines.iter().any(|machine| machine.kind == kind)
    }

    /// Tells a member which of its links have come up or ended. Two members are linked if one knows the other.
    fn watch_links(&mut self, at: usize) {
        for to in (0..MEMBERS).filter(|to| *to != at) {
            let knows = |one: usize, other: usize| {
                let replicas = self.machines[one]
                    .replica()
                    .zip(self.machines[other].replica());
                replicas.is_some_and(|(one, other)| {
                    one.peers().iter().any(|peer| peer.number == other.number())
                })
            };
            let is_known = knows(at, to) || knows(to, at);
            let path = &mut self.network.0[at][to];
            let is_open = is_known && self.time >= path.cut_until;
            let reachable = self.machines[to].running(self.time).filter(|_| is_open);
            for (link, lane) in path.links.iter_mut().zip(LANES) {
                if let Some((peer, is_up)) = link.watch(reachable, self.time, &mut self.rng) {
                    let engine = self.machines[at].engine_mut().expect("it runs");
                    engine.with_replica(|replica, _| replica.link_changed(peer, lane, is_up));
                }
            }
        }
    }

    fn receive(&mut self, at: usize) -> SimResult {
        let boot = self.machines[at].boot(self.time);
        let engine = self.machines[at].engine_mut().expect("it runs");
        let first = self.rng.below(2 * MEMBERS as u64) as usize;
        for link in first..first + 2 * MEMBERS {
            let path = &mut self.network.0[link / 2 % MEMBERS][at];
            while let Some((from, frame)) = path.receive(link % 2, self.time) {
                let received = engine.receive(from, frame.to_vec().into(), boot);
                received.map_err(|error| format!("machine {at} refuses member {from}: {error}"))?;
            }
        }
        Ok(())
    }

    /// Tells a member of peers whose process has ended, unless they run again.
    fn note_departures(&mut self, at: usize) {
        let boot = self.machines[at].boot(self.time);
        for from in 0..MEMBERS {
            let departed = self.network.0[from][at].take_departed(self.time);
            let Some(peer) = departed.filter(|_| self.machines[from].process.is_none()) else {
                continue;
            };
            self.counters.count("known end of a process");
            let engine = self.machines[at].engine_mut().expect("it runs");
            engine.with_replica(|replica, store| {
                replica.link_ended(peer, boot);
                replica.peer_gone(peer, boot, store);
            });
        }
    }

    /// One turn of the event loop of a member that may serve.
    fn serve(&mut self, at: usize, alarms: Alarms) -> SimResult<bool> {
        let process = self.machines[at].process.as_mut().expect("it serves");
        process.now = self.now;
        let is_blocked = process
            .engine
            .replica()
            .is_some_and(|it| it.publishers_blocked());
        let alarms = Alarms {
            disk: alarms.disk && is_blocked,
            ..alarms
        };
        match process.turn(|_| alarms) {
            Ok(has_worked) => {
                if has_worked {
                    self.drive(at)?;
                }
                Ok(has_worked)
            }
            Err(error) => self.failed(at, error).map(|()| true),
        }
    }

    /// Drives an engine, sends its messages, and checks its state.
    fn drive(&mut self, at: usize) -> SimResult {
        let boot = self.machines[at].boot(self.time);
        let is_replacing = !self.has_all_voters();
        let Some(process) = &mut self.machines[at].process else {
            return Ok(());
        };
        let change = match process.engine.drive(boot, self.now) {
            Ok(change) => change,
            Err(error) => return self.failed(at, error),
        };
        if is_replacing {
            // The floors are tiny here. A second member below them would leave no majority.
            let store = process.engine.store_mut();
            store.keep_whole(SHARD, LogIndex::ZERO, u64::MAX);
        }
        process.engine.plant_bug();
        let replica = |replica: &mut cluster::Replica, _: &mut store::Store| {
            replica.set_partner_direct(true);
            replica.pair_status(boot).map(|pair| pair.state)
        };
        if process.engine.with_replica(replica).flatten() == Some(cluster::PairState::Alone) {
            self.counters.count("one of a pair is alone");
        }
        self.checks.applied(at, &process.engine)?;
        if self.is_attended(at) && self.relies_on_witness(at) {
            self.counters.count("confirms with one copy");
        }
        let process = self.machines[at].process.as_mut().expect("it runs");
        let from = process.engine.replica().expect("a member").number();
        for message in process.engine.take_outgoing() {
            let mut paths = self.network.0[at].iter_mut();
            let path = paths.find(|it| it.links.iter().any(|link| link.peer == Some(message.to)));
            if let Some(path) = path {
                path.send(from, message, self.time, &mut self.rng);
            }
        }
        match change {
            None => Ok(()),
            Some(LeadChange::Begun) => self.lead_begun(at),
            Some(LeadChange::Ceased) => {
                let engine = self.machines[at].engine().expect("it runs");
                if !engine.is_all_applied() {
                    self.counters.count("lead ended with uncommitted entries");
                }
                self.lose_clients(self.is_attended(at))
            }
        }
    }

    fn lead_begun(&mut self, at: usize) -> SimResult {
        let process = self.machines[at].process.as_mut().expect("it leads");
        self.checks
            .lead_begun(process.engine.store().last_term(SHARD))?;
        self.checks.compare(at, &process.engine)?;
        let is_sliced = self.rng.below(2) == 0;
        set_small_limits(process.engine.node_mut(), is_sliced, &mut self.rng);
        process.connections = HarnessConnections::with_latency();
        process.begin_lead((self.new_frontends)(process.engine.identity()));
        self.counters.count("lead");
        self.lose_clients(self.has_clients)
    }

    /// Fails if the clients' lead is over.
    fn lose_clients(&mut self, is_over: bool) -> SimResult {
        if !is_over {
            return Ok(());
        }
        ensure(self.time < self.troubled + AFTERMATH, || {
            format!("a lead ends without a fault: {}", self.describe())
        })?;
        self.has_clients = false;
        Err(SimFailure::LeadEnded)
    }

    /// A process has failed. That of the clients stays until they have read its output.
    fn failed(&mut self, at: usize, error: EngineError) -> SimResult {
        ensure(self.machines[at].may_fail, || {
            format!("an unexpected error of machine {at}: {error}")
        })?;
        self.counters.count("fault");
        if self.is_attended(at) {
            return Err(error.into());
        }
        // Each start uses another segment, so on a full disk no start would succeed in the end.
        self.machines[at].free_disk();
        self.crash_machine(at);
        Ok(())
    }

    /// For the text of a violation.
    fn describe(&self) -> String {
        let describe = |machine: &SimMachine| match machine.engine().zip(machine.replica()) {
            Some((engine, replica)) => format!(
                "\n{}: {:?} {:?} {:?}",
                machine.name,
                replica.standing(machine.boot(self.time)),
                engine.log_progress(),
                replica.membership().members,
            ),
            None => format!(
                "\n{}: down, joins: {}",
                machine.name,
                machine.join.is_some()
            ),
        };
        let machines: String = self.machines.iter().map(describe).collect();
        format!(
            "at {:?}, {:?} after a fault{machines}",
            self.time,
            self.time - self.troubled
        )
    }
}
