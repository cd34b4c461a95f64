//! One machine of the simulated cluster, with its own disk, clocks and settings.

use std::sync::Arc;
use std::time::Duration;

use broker::id::Millis;
use cluster::{MemberKind, MemberNumber, MemberReport, Replica, ReplicaSettings};
use engine::{BrokerEngine, EngineError, EngineRole, EngineSettings, SHARD};
use gateway::event_loop::EventLoop;
use gateway::frontends::Frontends;
use store::{CheckedStore, CrashLoss, LogTime, Rng, SimDisk, StoreOptions};
use testbed::harness_connections::HarnessConnections;

use super::super::access::SimAccess;
use super::super::event_loop::{SimEngine, SimEventLoop};
use super::super::node::InjectedBug;
use super::super::small_limits::{set_small_spill, small_options, small_settings};
use super::T;
use super::joining::SimJoin;

/// A disk that is not stalled works at least once in this many ticks.
const DISK_TICKS_MAX: u64 = 3;

pub(crate) struct SimMachine {
    pub name: String,
    pub kind: MemberKind,
    pub disk: SimDisk,
    pub options: StoreOptions,
    pub settings: EngineSettings,
    pub process: Option<SimEventLoop>,
    /// How often the process has started.
    pub starts: u64,
    /// Then the scenario runs the steps of its leads.
    pub has_server: bool,
    pub admits_workers: bool,
    /// Its disk has no member yet.
    pub(super) join: Option<SimJoin>,
    /// The process starts again at this time.
    pub down_until: Duration,
    pub paused_until: Duration,
    pub disk_stalled_until: Duration,
    pub disk_full_until: Option<Duration>,
    /// A fault of the disk was injected, so the process may fail.
    pub may_fail: bool,
    /// A start has found damage before the end that it has cut off. One after a checkpoint does not read that far back.
    pub has_inner_damage: bool,
    /// How far its system's clock is ahead.
    pub clock_offset_ms: i64,
    /// Its time since the boot runs at this many thousandths of the true one.
    clock_rate: u32,
    booted: Duration,
    disk_percent: u64,
    idle_disk_ticks: u64,
    /// When it last gave its replica a report, and the alarm in that.
    reported: Option<(Duration, bool)>,
}

impl SimMachine {
    pub fn new(name: String, kind: MemberKind, identity: u64, rng: &mut Rng) -> SimMachine {
        let replica = ReplicaSettings {
            whole_bytes_max: 8 << (10 + 2 * rng.below(4)),
            in_flight_bytes_max: 4 << (10 + 2 * rng.below(4)),
            gathered_bytes_max: 1 << 10,
            machine_version: broker::node::MACHINE_VERSION,
            digest_interval: Duration::MAX,
            ..ReplicaSettings::new(SHARD, T, 0)
        };
        SimMachine {
            name,
            kind,
            disk: SimDisk::new(),
            options: small_options(identity, rng),
            settings: EngineSettings {
                cluster: Some(replica),
                ..small_settings()
            },
            process: None,
            starts: 0,
            has_server: false,
            admits_workers: false,
            join: Some(SimJoin::Copies),
            down_until: Duration::ZERO,
            paused_until: Duration::ZERO,
            disk_stalled_until: Duration::ZERO,
            disk_full_until: None,
            may_fail: false,
            has_inner_damage: false,
            clock_offset_ms: rng.below(2_000) as i64 - 1_000,
            clock_rate: 970 + rng.below(61) as u32,
            booted: Duration::from_secs(1 + rng.below(1_000)),
            disk_percent: [40, 70, 100][rng.below(3) as usize],
            idle_disk_ticks: 0,
            reported: None,
        }
    }

    /// As a leader it asks for digests far more often than a server does, and for smaller slices.
    pub fn ask_for_digests(&mut self, rng: &mut Rng) {
        let settings = self.settings.cluster.as_mut().expect("a member");
        // A long round without pauses would leave no moment at which all have applied everything.
        let choices = [(0, 1 << 15), (0, 1000), (10, 500), (50, 100), (50, 7)];
        let (interval_ms, size) = choices[rng.below(5) as usize];
        (settings.digest_interval, settings.digest_size) =
            (Duration::from_millis(interval_ms), size);
    }

    /// What its own clock shows at this true time.
    pub fn boot(&self, time: Duration) -> Duration {
        self.booted + time * self.clock_rate / 1000
    }

    pub fn engine(&self) -> Option<&BrokerEngine> {
        self.process.as_ref().map(|process| &*process.engine)
    }

    pub fn engine_mut(&mut self) -> Option<&mut BrokerEngine> {
        self.process.as_mut().map(|process| &mut *process.engine)
    }

    pub fn replica(&self) -> Option<&Replica> {
        self.engine()?.replica()
    }

    /// Its number, if its process runs and is not paused.
    pub fn running(&self, time: Duration) -> Option<MemberNumber> {
        let replica = self.replica().filter(|_| time >= self.paused_until);
        replica.map(Replica::number)
    }

    /// Whether a checkpoint may know of the last entry.
    pub fn is_checkpointed(&self) -> bool {
        let survey = store::inspect(Arc::new(self.disk.crash(CrashLoss::Nothing)));
        let survey = survey.expect("the disk works");
        let checkpoints = survey.checkpoints.iter().flat_map(|row| &row.contents);
        let applied = checkpoints
            .flat_map(|it| &it.shards)
            .map(|row| row.1.number())
            .max();
        let written = self.engine().map(|it| it.log_progress().written.0);
        applied.map(|applied| applied + 3) >= written
    }

    pub fn leads(&self) -> bool {
        self.engine().map(BrokerEngine::role) == Some(EngineRole::Leads)
    }

    pub fn may_serve(&self, time: Duration) -> bool {
        let boot = self.boot(time);
        self.engine().is_some_and(|engine| engine.may_serve(boot))
    }

    pub fn start(
        &mut self,
        time: Duration,
        bug: InjectedBug,
        rng: &mut Rng,
    ) -> Result<(), EngineError> {
        if let Some(replica) = &mut self.settings.cluster {
            replica.seed = rng.next_u64();
        }
        let checked = CheckedStore::read_manual(Arc::new(self.disk.clone()), self.options.clone())?;
        let mut engine =
            BrokerEngine::recover_checked(&self.settings, checked, None, self.boot(time))?;
        set_small_spill(&mut engine, &self.disk, rng.next_u64(), rng);
        engine.node_mut().set_cached_pages_max(1);
        if self.admits_workers {
            engine.node_mut().admit_workers();
        }
        self.starts += 1;
        let engine = SimEngine {
            engine,
            bug,
            inline_commits: None,
        };
        let mut entropy = Rng(rng.next_u64());
        self.process = Some(EventLoop::new(
            engine,
            HarnessConnections::with_latency(),
            Frontends::default(),
            SimAccess,
            move || entropy.next_u64(),
        ));
        self.reported = None;
        Ok(())
    }

    /// Ends the process. The disk keeps its limit, and no other fault.
    pub fn crash(&mut self, loss: CrashLoss) {
        self.process = None;
        self.disk = self.disk.crash(loss);
        self.may_fail = self.disk_full_until.is_some();
        self.paused_until = Duration::ZERO;
    }

    pub fn free_disk(&mut self) {
        self.disk.set_capacity(None);
        self.disk_full_until = None;
    }

    /// Reports its clock once in T, and a change of its alarm at once.
    pub fn report(&mut self, time: Duration, now: Millis) {
        let (boot, offset_ms) = (self.boot(time), self.clock_offset_ms);
        let Some(process) = &mut self.process else {
            return;
        };
        let has_alarm = process.engine.disk_full();
        if self
            .reported
            .is_some_and(|(at, alarm)| time < at + T && alarm == has_alarm)
        {
            return;
        }
        self.reported = Some((time, has_alarm));
        let report = MemberReport {
            has_alarm,
            wall_clock: LogTime(now.0.saturating_add_signed(offset_ms)),
            ..MemberReport::default()
        };
        let engine = &mut process.engine;
        engine.with_replica(|replica, _| replica.set_report(report, boot));
    }

    /// Lets the disk work in some ticks. `true`: it has.
    pub fn run_disk(&mut self, time: Duration, rng: &mut Rng) -> bool {
        self.idle_disk_ticks += 1;
        let is_due = self.idle_disk_ticks >= DISK_TICKS_MAX || rng.below(100) < self.disk_percent;
        let works = is_due && time >= self.disk_stalled_until;
        let Some(process) = self.process.as_mut().filter(|_| works) else {
            return false;
        };
        self.idle_disk_ticks = 0;
        let store = process.engine.store_mut();
        match rng.below(16) {
            0 => store.idle(),
            _ => store.step(),
        }
        true
    }

    /// Whether it runs without a fault.
    pub fn is_sound(&self, time: Duration) -> bool {
        self.running(time).is_some()
            && time >= self.disk_stalled_until
            && !self.may_fail
            && self.engine().is_some_and(|engine| !engine.disk_full())
    }
}
