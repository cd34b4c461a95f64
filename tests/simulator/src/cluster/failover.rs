//! How the clients get from one lead to the next: after a crash, a handover or an orderly stop.

use std::time::Duration;

use broker::command_batch::CommandBatch;
use cluster::MemberKind;
use engine::{BrokerEngine, EngineRole};
use gateway::event_loop::Engine as _;
use store::{CrashLoss, LogIndex};
use testbed::harness_connections::HarnessConnections;

use super::super::failure::{SimResult, ensure};
use super::machine::SimMachine;
use super::{MEMBERS, RECOVERY_MAX, SimCluster, T};

/// No wait takes longer, whatever the faults.
const WAIT_MAX: Duration = T.saturating_mul(100);

impl SimCluster {
    /// Runs until `is_done`. The clients are gone.
    pub(super) fn run_until(
        &mut self,
        what: &str,
        is_done: impl Fn(&SimCluster) -> bool,
    ) -> SimResult {
        self.has_clients = false;
        let start = self.time;
        while !is_done(self) {
            self.tick()?;
            let end = (self.troubled.max(start) + RECOVERY_MAX).min(start + WAIT_MAX);
            ensure(self.time < end, || {
                format!("{what} never comes: {}", self.describe())
            })?;
        }
        Ok(())
    }

    /// The machine that clients can use.
    fn open_lead(&self) -> Option<usize> {
        self.machines.iter().position(|machine| {
            let replica = machine.replica();
            machine.may_serve(self.time)
                && replica.is_some_and(|replica| replica.may_serve() && !replica.is_handing_over())
        })
    }

    /// Connects the clients to the next lead.
    pub(super) fn await_lead(&mut self) -> SimResult {
        self.run_until("a lead", |cluster| cluster.open_lead().is_some())?;
        self.serving = self.open_lead().expect("awaited");
        self.has_clients = true;
        Ok(())
    }

    /// Whether there is no fault, all vote, and all know the same leader in the same term.
    pub(super) fn is_steady(&self) -> bool {
        let view = |machine: &SimMachine| {
            let replica = machine.replica()?;
            Some((replica.term(), replica.leader()?.number))
        };
        let Some(leader) = self.open_lead() else {
            return false;
        };
        let has_all_copies = !self.relies_on_witness(leader);
        let leader = view(&self.machines[leader]);
        !self.has_faults()
            && has_all_copies
            && self.has_all_voters()
            && self.machines.iter().all(|it| view(it) == leader)
    }

    fn engines_with_data(&self) -> impl Iterator<Item = &BrokerEngine> {
        let engines = self.machines.iter().filter_map(SimMachine::engine);
        engines.filter(|it| !it.is_witness())
    }

    fn has_agreed(&self) -> bool {
        let engines = || self.engines_with_data();
        let written = engines().map(|it| it.log_progress().written).max();
        self.is_steady() && engines().all(|it| Some(it.node().applied()) == written)
    }

    /// The newest digest that every member with data has taken.
    fn common_digest(&self) -> Option<LogIndex> {
        let newest = |it: &BrokerEngine| Some(it.replica()?.digests().last()?.0);
        self.engines_with_data().map(newest).min().flatten()
    }

    /// Runs until the cluster is steady and all have applied the whole log, and compares their states.
    pub(super) fn await_agreement(&mut self) -> SimResult {
        let end = self.time + WAIT_MAX;
        self.has_clients = false;
        // A round of digests without pauses keeps the log growing, so each of its digests extends the wait.
        while !self.has_agreed() {
            ensure(self.time < end, || {
                format!("the digests never end: {}", self.describe())
            })?;
            let digest = self.common_digest();
            self.run_until("an agreement", |it| {
                it.has_agreed() || it.time >= end || it.is_steady() && it.common_digest() > digest
            })?;
        }
        for (at, machine) in self.machines.iter().enumerate() {
            self.checks.compare(at, machine.engine().expect("steady"))?;
        }
        if self.checks.comparisons > 0 {
            self.counters.count("equal digests");
        }
        for _ in 0..std::mem::take(&mut self.checks.slice_comparisons) {
            self.counters.count("equal slices");
        }
        Ok(())
    }

    /// Whether a handover may lose entries, or has no successor.
    pub fn may_fail(&self) -> bool {
        !self.is_steady() || self.has(MemberKind::Learner)
    }

    /// The clients' lead has ended, or its machine crashes now: alone, for good, or with all others.
    pub fn crash(&mut self) -> SimResult {
        if std::mem::take(&mut self.has_clients) {
            let at = self.serving;
            match self.rng.below(8) {
                0 | 1 => {
                    self.counters.count("power failure of all");
                    (0..MEMBERS).for_each(|at| self.crash_machine(at));
                }
                2 if !self.has_no_faults && self.can_lose_disk(at) => {
                    self.counters.count("wiped leader");
                    self.wipe(at);
                }
                _ => self.crash_machine(at),
            }
        } else {
            self.counters.count("lead lost");
            // A lead that has not noticed its end keeps no client.
            let stale = self.event_loop();
            stale.connections = HarnessConnections::with_latency();
        }
        if self.has_no_faults {
            // Injected faults of disks may be pending or unnoticed.
            let doubtful = (0..MEMBERS).filter(|at| self.machines[*at].may_fail);
            let doubtful: Vec<usize> = doubtful.collect();
            doubtful.into_iter().for_each(|at| self.crash_machine(at));
            self.await_agreement()?;
            // It would give up its lead at the first read of the damage.
            while let Some(at) = self.machines.iter().position(|it| it.has_inner_damage) {
                self.wipe(at);
                self.await_agreement()?;
            }
        }
        self.await_lead()
    }

    /// The leader of a steady cluster hands over. Nothing that it has decided is lost.
    pub fn hand_over(&mut self) -> SimResult {
        let (at, start) = (self.serving, self.time);
        self.event_loop().commands = CommandBatch::default();
        loop {
            let engine = &mut self.event_loop().engine;
            match engine.with_replica(|replica, _| replica.hand_over(None)) {
                Some(Ok(())) => break,
                refusal => ensure(self.time < start + RECOVERY_MAX, || {
                    format!("no handover: {refusal:?} {}", self.describe())
                })?,
            }
            self.tick()?;
        }
        self.troubled = self.time;
        self.run_until("a handover", |cluster| !cluster.machines[at].leads())?;
        self.await_lead()
    }

    /// The leader stops in order, followed by a power failure. Returns whether all its entries were
    /// committed, and the last of them settled its marks.
    pub fn stop(&mut self) -> SimResult<bool> {
        let (at, now, time) = (self.serving, self.now, self.time);
        let may_serve = self.machines[at].running(time).is_some() && self.open_lead() == Some(at);
        let process = self.event_loop();
        process.commands = CommandBatch::default();
        process.engine.settle_marks();
        let has_settled = may_serve && process.engine.step(CommandBatch::default(), now).is_ok();
        let (term, written) = {
            let progress = process.engine.log_progress();
            (progress.term, progress.written)
        };
        process
            .engine
            .with_replica(|replica, _| replica.begin_stop());
        self.troubled = time;
        let is_over = |cluster: &SimCluster| {
            let machine = &cluster.machines[at];
            !machine.leads() || machine.replica().is_some_and(|replica| replica.may_stop())
        };
        self.run_until("the end of a lead", is_over)?;
        let is_whole = self.machines[at].engine().is_some_and(|engine| {
            let progress = engine.log_progress();
            (progress.written, progress.applied) == (written, written)
                && engine.store().last_term(engine::SHARD).0 == term
        });
        self.run_until("a stop", |cluster| {
            let engine = cluster.machines[at].engine();
            engine.is_none_or(|engine| {
                engine.role() != EngineRole::Leads && engine.can_close()
                    || engine.replica().is_some_and(|replica| replica.may_stop())
            })
        })?;
        if let Some(process) = self.machines[at].process.take()
            && let Err(error) = process.engine.engine.close(now)
        {
            self.failed(at, error)?;
        }
        self.kill(at, CrashLoss::Everything);
        self.await_lead()?;
        Ok(has_settled && is_whole)
    }
}
