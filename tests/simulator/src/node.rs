//! One simulated node: the server's event loop and engine with a disk in memory, pipes instead of
//! sockets, a simulated clock, and random faults. One seed determines everything. A [`SimCluster`] can
//! stand in its place.

mod faults;

use std::sync::Arc;

use broker::command_batch::CommandBatch;
use broker::id::{Millis, Token};
use engine::{BrokerEngine, EngineError, EngineSettings};
use gateway::event_loop::{Engine as _, EventLoop};
use gateway::frontend::Alarms;
use gateway::frontends::Frontends;
use gateway::internal_event::InternalEvent;
use store::{CheckedStore, CrashLoss, Rng, SimDisk, StoreOptions};
use testbed::harness_connections::{HarnessConnection, HarnessConnections};
use testbed::harness_workers::{CountedEntropy, HarnessWorkers};

use super::access::SimAccess;
use super::cluster::{ClusterLayout, SimCluster};
use super::counters::SimCounters;
use super::event_loop::{SimEngine, SimEventLoop};
use super::failure::{SimFailure, SimResult};
use super::follower::{SimFollower, omitted_heads};
use super::small_limits::{set_small_limits, set_small_spill, small_options, small_settings};

/// Start time.
pub(super) const START: Millis = Millis(1_800_000_000_000);
/// More turns without new input mean that the node never becomes idle.
const TURNS_MAX: usize = 20_000;
/// One of this many commits syncs at once.
const INLINE_COMMITS: u64 = 4;
/// How long a read takes, by seed: also longer than marks are kept, and than a load is awaited.
const READ_MS: [u64; 5] = [0, 0, 150, 0, 1100];
/// Maximum number of interrupted starts in a row.
const STARTS_MAX: usize = 8;

/// A bug that is injected to test the checks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InjectedBug {
    NoBug,
    /// Syncs succeed without effect, and every crash is a power failure.
    IgnoredSyncs,
    /// Appended data is confirmed before it is durable.
    EarlyConfirms,
    /// The log omits the records of messages that are not acknowledged.
    EarlyOmissions,
    /// A crash loses a confirmed transaction.
    LostTransactions,
    /// A change of the lead loses log entries that are not durable.
    LossyLeads,
    /// A change of the lead stores a message again.
    RepeatingLeads,
    /// A queue that must recognise duplicates stores them.
    StoredDuplicates,
    /// A follower applies every entry that it has.
    AppliesUncommitted,
    /// A leader takes its own sync for a commit.
    CommitsAlone,
}

/// What the clients of a scenario are connected to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SimSetup {
    Single,
    Cluster(ClusterLayout),
}

/// Creates the front ends of a new process.
pub(crate) type NewFrontends = fn(u128) -> Frontends;

pub(crate) struct SimNode {
    pub rng: Rng,
    pub now: Millis,
    /// Events of sessions without a front end that were not checked yet.
    pub events: Vec<InternalEvent>,
    /// When the oldest of them happened.
    pub events_since: Millis,
    /// Memory alarm.
    pub short_of_memory: bool,
    /// Number of leads: starts and changes of the lead.
    pub generation: u64,
    /// It has its own event loops and disks.
    cluster: Option<SimCluster>,
    event_loop: Option<SimEventLoop>,
    /// With the generator that delays them.
    workers: Option<(HarnessWorkers<SimAccess>, Rng)>,
    follower: SimFollower,
    new_frontends: NewFrontends,
    seed: u64,
    disk: SimDisk,
    settings: EngineSettings,
    options: StoreOptions,
    pub bug: InjectedBug,
    /// A fault was injected, so errors are allowed.
    fault_planned: bool,
    /// The disk has a limit.
    disk_limited: bool,
    /// Starts are not interrupted any more.
    no_faults: bool,
    next_token: u64,
    /// The tag of the last load that the disk has served.
    served_tag: u64,
    pub read_ms: u64,
    /// Reads take no time for the moment.
    pub is_time_stopped: bool,
    /// Whether time has passed during a read.
    pub has_read_slowly: bool,
}

impl SimNode {
    pub fn new(
        setup: SimSetup,
        seed: u64,
        bug: InjectedBug,
        new_frontends: NewFrontends,
    ) -> SimResult<SimNode> {
        let mut rng = Rng(seed);
        let options = small_options(seed, &mut rng);
        let mut node = SimNode {
            rng,
            now: START,
            events: Vec::new(),
            events_since: START,
            short_of_memory: false,
            generation: 0,
            cluster: None,
            event_loop: None,
            workers: None,
            follower: SimFollower::new(),
            new_frontends,
            seed,
            disk: SimDisk::new(),
            settings: small_settings(),
            options,
            bug,
            fault_planned: false,
            disk_limited: false,
            no_faults: false,
            next_token: 0,
            served_tag: 0,
            read_ms: READ_MS[seed as usize % READ_MS.len()],
            is_time_stopped: false,
            has_read_slowly: false,
        };
        match setup {
            SimSetup::Single => node.start()?,
            SimSetup::Cluster(layout) => {
                let disk = SimDisk::new();
                node.cluster = Some(SimCluster::new(
                    layout,
                    seed,
                    disk,
                    bug,
                    new_frontends,
                    START,
                )?);
                node.generation = 1;
            }
        }
        Ok(node)
    }

    pub fn is_cluster(&self) -> bool {
        self.cluster.is_some()
    }

    fn cluster(&mut self) -> Option<&mut SimCluster> {
        let cluster = self.cluster.as_mut()?;
        cluster.now = self.now;
        Some(cluster)
    }

    /// In a cluster: that of the clients' lead.
    fn disk(&self) -> &SimDisk {
        let cluster = self.cluster.as_ref();
        cluster.map_or(&self.disk, |it| &it.machines[it.serving].disk)
    }

    /// Adds what has happened in the cluster, or to the follower.
    pub(super) fn report(&self, counters: &mut SimCounters) {
        if let Some(cluster) = &self.cluster {
            counters.add(&cluster.counters);
        }
        counters.add(&self.follower.counters);
    }

    /// Lets a cluster get to its next lead.
    fn fail_over<R>(&mut self, how: fn(&mut SimCluster) -> SimResult<R>) -> SimResult<R> {
        self.events.clear();
        self.let_time_pass();
        self.generation += 1;
        how(self.cluster().expect("only a cluster fails over"))
    }

    pub fn token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }

    /// `true` with probability 1 / `times`.
    pub fn once_in(&mut self, times: u64) -> bool {
        self.rng.below(times) == 0
    }

    pub fn event_loop(&mut self) -> &mut SimEventLoop {
        let event_loop = match &mut self.cluster {
            Some(cluster) => Some(cluster.event_loop()),
            None => self.event_loop.as_mut(),
        };
        let event_loop = event_loop.expect("it lives, but between a crash and a start");
        event_loop.now = self.now;
        event_loop
    }

    pub fn engine(&mut self) -> &mut BrokerEngine {
        &mut self.event_loop().engine.engine
    }

    /// The commands of sessions without a front end.
    pub fn batch(&mut self) -> &mut CommandBatch {
        &mut self.event_loop().commands
    }

    /// Runs the store's pending work.
    pub fn disk_works(&mut self) {
        let tag = self.engine().reads_begun();
        let has_read = std::mem::replace(&mut self.served_tag, tag) != tag;
        if has_read && self.read_ms > 0 && !self.is_time_stopped {
            self.now = self.now.plus(self.read_ms);
            self.has_read_slowly = true;
        }
        self.engine().store_mut().step();
        self.engine().step_spill();
    }

    /// A search by key needs another read.
    pub fn is_searching(&mut self) -> bool {
        self.engine().store().is_searching()
    }

    /// Runs the store's idle work.
    pub fn disk_idles(&mut self) {
        self.engine().store_mut().idle();
    }

    /// Runs one turn. `false`: there was nothing to do.
    pub fn turn(&mut self) -> SimResult<bool> {
        let memory = self.short_of_memory;
        // Every other node gets the disk alarm before it refuses messages.
        let watches_disk = self.seed.is_multiple_of(2);
        let alarms = |is_full| Alarms {
            memory,
            disk: watches_disk && is_full,
        };
        let worked = match self.cluster() {
            Some(cluster) => cluster.turn(alarms(true)),
            None => {
                let worked = self.event_loop().turn(|engine| alarms(engine.disk_full()));
                worked.map_err(SimFailure::from)
            }
        };
        let worked = worked.and_then(|worked| Ok(self.turn_workers(true)? || worked));
        let event_loop = self.event_loop();
        let has_input = event_loop.connections.has_input();
        let mut events = std::mem::take(&mut event_loop.internal_events);
        if self.events.is_empty() {
            self.events_since = self.now;
        }
        self.events.append(&mut events);
        if let Some(single) = &self.event_loop {
            self.follower.follow(single.engine.node());
        }
        Ok(worked? || has_input)
    }

    /// From now on, workers serve the connections that can move. Only for a single node.
    pub fn use_workers(&mut self) {
        let workers = HarnessWorkers::new(CountedEntropy::default());
        self.workers = Some((workers, Rng(!self.seed)));
    }

    fn turn_workers(&mut self, may_be_late: bool) -> SimResult<bool> {
        match (&mut self.workers, &mut self.event_loop) {
            (Some((workers, rng)), Some(core)) => {
                Ok(workers.turn(core, || may_be_late && rng.below(3) > 0)?)
            }
            _ => Ok(false),
        }
    }

    /// Lets nothing be on its way between the node and its workers, as at a stop.
    pub fn await_workers(&mut self) -> SimResult {
        while self.have_workers_work() {
            self.turn_workers(false)?;
            self.turn()?;
        }
        Ok(())
    }

    pub fn have_workers_work(&self) -> bool {
        let both = self.workers.as_ref().zip(self.event_loop.as_ref());
        both.is_some_and(|((workers, _), core)| workers.has_work(core))
    }

    /// Runs until everything is durable and there is no more work. Clients may still have bytes to
    /// read. Time advances only for slow reads, and for jobs that run in slices.
    pub fn run_until_idle(&mut self) -> SimResult {
        self.turn()?;
        for _ in 0..TURNS_MAX {
            let pipes = self.event_loop().connections.each();
            pipes.for_each(HarnessConnection::transfer_all);
            self.disk_works();
            if self.engine().node().has_deferred_work() {
                self.now = self.now.plus(1);
                self.turn()?;
            } else if !self.turn()? && !self.is_searching() {
                self.disk_idles();
                if !self.turn()? {
                    return Ok(());
                }
            }
        }
        panic!("the node and its disk never become idle");
    }

    pub fn checkpoint_if_due(&mut self) {
        let now = self.now;
        self.engine().checkpoint_if_due(now);
    }

    /// Writes a checkpoint even if none is due.
    pub fn checkpoint(&mut self) {
        let now = self.now;
        if self.engine().can_close() {
            self.engine().checkpoint(now);
        }
    }

    /// Waits for a running checkpoint, which a stop requires.
    pub fn finish_checkpoint(&mut self) -> SimResult {
        for _ in 0..TURNS_MAX {
            if self.engine().can_close() {
                return Ok(());
            }
            self.disk_works();
            self.turn()?;
        }
        panic!("a checkpoint never ends");
    }

    /// Stops in order, followed by a power failure. Returns whether the stop was completed.
    pub fn close(&mut self) -> SimResult<bool> {
        if self.is_cluster() {
            return self.fail_over(SimCluster::stop);
        }
        let now = self.now;
        let event_loop = self.event_loop.take().expect("it lives");
        let closed = event_loop.engine.engine.close(now);
        let trouble = self.fault_planned;
        self.restart(CrashLoss::Everything)?;
        match closed {
            Err(fault) if !trouble => {
                Err(SimFailure::Violation(format!("it does not stop: {fault}")))
            }
            closed => Ok(closed.is_ok()),
        }
    }

    /// The process or the machine crashes and restarts.
    pub fn crash(&mut self) -> SimResult {
        if self.is_cluster() {
            return self.fail_over(SimCluster::crash);
        }
        let loss = match self.rng.below(4) {
            _ if self.bug != InjectedBug::NoBug => CrashLoss::Everything,
            0 => CrashLoss::Nothing,
            1 => CrashLoss::Everything,
            _ => CrashLoss::Some(self.rng.next_u64()),
        };
        self.event_loop = None;
        self.restart(loss)
    }

    /// Whether there are commands that are not decided yet: the end of a lead loses them.
    pub fn has_undecided_commands(&mut self) -> bool {
        self.have_workers_work()
            || self.event_loop().has_work()
            || self.engine().node().has_deferred_work()
    }

    /// The node ceases to lead and begins again.
    pub fn change_lead(&mut self) -> SimResult {
        if self.is_cluster() {
            return self.fail_over(SimCluster::hand_over);
        }
        if self.bug == InjectedBug::LossyLeads {
            self.event_loop = None;
            return self.restart(CrashLoss::Everything);
        }
        self.events.clear();
        self.let_time_pass();
        self.engine().cease_lead();
        let checkpoints = self.once_in(2);
        for _ in 0..TURNS_MAX {
            if self.engine().follow() {
                let now = self.now;
                self.engine().begin_lead(now);
                self.set_node_limits();
                let identity = self.engine().identity();
                let frontends = (self.new_frontends)(identity);
                let event_loop = self.event_loop();
                event_loop.connections = HarnessConnections::with_latency();
                event_loop.begin_lead(frontends);
                self.generation += 1;
                return Ok(());
            }
            if checkpoints {
                self.checkpoint();
            }
            self.disk_works();
            self.engine().complete()?;
        }
        panic!("a node that has ceased to lead never begins again");
    }

    fn set_node_limits(&mut self) {
        let is_sliced = !self.generation.is_multiple_of(2);
        let event_loop = self.event_loop.as_mut().expect("it leads");
        set_small_limits(event_loop.engine.node_mut(), is_sliced, &mut self.rng);
    }

    fn restart(&mut self, loss: CrashLoss) -> SimResult {
        self.disk = self.disk.crash(loss);
        self.fault_planned = self.disk_limited;
        self.events.clear();
        self.start()
    }

    /// Between two leads. No client can connect, be served and connect again within a millisecond.
    fn let_time_pass(&mut self) {
        self.now = self.now.plus(1);
    }

    fn start(&mut self) -> SimResult {
        self.let_time_pass();
        for attempt in 0..STARTS_MAX {
            if self.bug == InjectedBug::IgnoredSyncs {
                self.disk.ignore_syncs();
            }
            let cut = self.generation > 0
                && !self.no_faults
                && attempt + 1 < STARTS_MAX
                && self.once_in(5);
            if cut {
                self.cut_power_soon();
            }
            let now = self.now;
            let mut omitted = Vec::new();
            let opened =
                CheckedStore::read_manual(Arc::new(self.disk.clone()), self.options.clone())
                    .map_err(EngineError::from)
                    .and_then(|opened| {
                        omitted = omitted_heads(&opened);
                        BrokerEngine::recover(&self.settings, opened, |floor| floor.max(now))
                    });
            match opened {
                Ok(mut engine) => {
                    set_small_spill(&mut engine, &self.disk, self.generation, &mut self.rng);
                    self.follower.attach(&mut engine, omitted);
                    let frontends = (self.new_frontends)(engine.identity());
                    let seed = self.seed ^ self.generation << 32;
                    let mut entropy = Rng(!seed);
                    let engine = SimEngine {
                        engine,
                        bug: self.bug,
                        inline_commits: Some((INLINE_COMMITS, Rng(seed))),
                    };
                    self.event_loop = Some(EventLoop::new(
                        engine,
                        HarnessConnections::with_latency(),
                        frontends,
                        SimAccess,
                        move || entropy.next_u64(),
                    ));
                    self.set_node_limits();
                    self.generation += 1;
                    return Ok(());
                }
                Err(_) if cut => {
                    let loss = CrashLoss::Some(self.rng.next_u64());
                    self.disk = self.disk.crash(loss);
                    self.fault_planned = self.disk_limited;
                }
                Err(EngineError::Store(error)) if error.is_full() => self.free_disk(),
                Err(fault) => {
                    return Err(SimFailure::Violation(format!("it does not start: {fault}")));
                }
            }
        }
        Err(SimFailure::Violation("it never starts".into()))
    }

    /// Whether a record or page was read from disk since the last start.
    pub fn has_read_back(&mut self) -> bool {
        self.engine().reads_begun() > 0
    }

    /// Whether an index page was written.
    pub fn has_pages(&self) -> bool {
        let pages = self.disk().bytes("pages");
        pages.is_some_and(|bytes| bytes.len() > store::PAGE_BYTES)
    }

    /// Whether segments were compacted.
    pub fn has_compacted(&self) -> bool {
        self.files().iter().any(|name| name.ends_with(".cold"))
    }

    /// The names of all files.
    pub fn files(&self) -> Vec<String> {
        self.disk().names()
    }
}
