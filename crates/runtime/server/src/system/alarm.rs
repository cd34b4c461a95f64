//! Memory and disk alarms: they block publishers while memory or disk space is short.
//!
//! | alarm | is raised | ends |
//! |---|---|---|
//! | disk | fewer than `limits.disk_free_bytes` are free, or the store reports a full disk | 1.25 times the limit is free, and the store has space, for a second; or the limit itself is free for 30 s |
//! | memory | held bytes exceed `limits.memory_bytes`; or the process exceeds it and held bytes exceed a quarter of it | held bytes are at most three quarters of the limit, and the process is within the limit or held bytes are at most an eighth of it |
//!
//! *Held bytes* grow by publishing and shrink by consuming: records of volatile queues in memory
//! (without those spilled to disk), and log entries that are not synced yet. They are known exactly
//! and checked in every turn. The size of the process and the free disk space are read from the
//! system once a second, and before the memory alarm ends.
//!
//! An operator can change the limits, and raise an alarm whatever is measured, until the next start.
//!
//! The thresholds for raising and ending differ, so that an alarm does not flap. The disk alarm
//! also waits before it ends: compaction frees a small disk in small steps, and publishers would
//! fill each of them at once.
//!
//! During an alarm the broker still moves messages, but makes none by itself: `docs/internals/memory.md` has the
//! table.
//!
//! Caveats:
//! - The size of the process alone never keeps an alarm raised. An allocator may keep freed memory,
//!   and publishers would stay blocked although nothing is left to consume.
//! - Caches, connections and the log's index are bounded elsewhere.
//! - If the system does not report the size of the process, only held bytes count. If it does not report
//!   its memory, there is no default memory limit.
//! - Publishers can write more than `limits.disk_free_bytes` within the second between two checks:
//!   the limit is a safety margin, not a guarantee.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::request::AlarmResource;
use config::ServerConfig;
use engine::megabytes;
use gateway::frontend::{Alarms, DiskUsage, ProcessMemory};

use crate::system::alarm_history::AlarmHistory;
use crate::system::disk_shortage::DiskShortage;
use crate::system::usage::{ResourceUsage, usable_memory_bytes};

/// The system is asked this often.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// During a disk alarm, publishers wait for the next answer.
const ALARM_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The disk must have enough free space for this long before its alarm ends.
const DISK_RECOVERY_TIME: Duration = Duration::from_secs(1);

/// After this time above its limit, the disk alarm ends without the margin. Other files may leave no more.
const DISK_MARGIN_TIME: Duration = Duration::from_secs(30);

/// No server can run in less memory: such a limit means to block publishers.
const MEMORY_LIMIT_MIN: u64 = 8 << 20;

/// What an operator changes until the next start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AlarmChange {
    /// In bytes: of used memory, or of free disk space.
    Limit(AlarmResource, u64),
    /// Raises the alarm whatever is measured, or ends that.
    Force(AlarmResource, bool),
}

/// Thresholds of the alarms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AlarmLimits {
    /// With 0, the alarm is always raised.
    pub memory_bytes: u64,
    pub disk_free_bytes: u64,
}

/// Since when each alarm is raised.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AlarmTimes {
    pub memory: Option<Instant>,
    pub disk: Option<Instant>,
}

impl AlarmTimes {
    fn follow(&mut self, alarms: Alarms, now: Instant) {
        for (since, is_raised) in [
            (&mut self.memory, alarms.memory),
            (&mut self.disk, alarms.disk),
        ] {
            *since = is_raised.then(|| since.unwrap_or(now));
        }
    }
}

/// Measures memory and disk, and raises and ends the alarms.
pub struct ResourceMonitor {
    limits: AlarmLimits,
    data_dir: PathBuf,
    usage: ResourceUsage,
    owns_process: bool,
    /// `usage` was measured and not yet returned by [`ResourceMonitor::take_disk`].
    is_unreported: bool,
    next_check: Option<Instant>,
    store_is_full: bool,
    log_is_waiting: bool,
    /// A follower's lack of space blocks nobody while the others make a majority.
    pub follows: bool,
    shortage: DiskShortage,
    /// Since when the disk has had enough free space while its alarm is still raised.
    disk_recovered_since: Option<Instant>,
    /// Since when only the margin above the limit keeps the disk alarm raised.
    disk_above_limit_since: Option<Instant>,
    /// Raised by an operator.
    forced: Alarms,
    /// Raised by measurements.
    measured: Alarms,
    /// All raised alarms.
    alarms: Alarms,
    raised_since: AlarmTimes,
    history: AlarmHistory,
}

impl ResourceMonitor {
    pub fn new(config: &ServerConfig) -> ResourceMonitor {
        let limits = AlarmLimits::of(config);
        limits.log();
        ResourceMonitor {
            limits,
            data_dir: config.data_dir.0.clone(),
            usage: ResourceUsage::default(),
            owns_process: true,
            is_unreported: false,
            next_check: None,
            store_is_full: false,
            log_is_waiting: false,
            follows: false,
            shortage: DiskShortage::new(config.limits.disk_cleaning_percent),
            disk_recovered_since: None,
            disk_above_limit_since: None,
            forced: Alarms::NONE,
            measured: Alarms::NONE,
            alarms: Alarms::NONE,
            raised_since: AlarmTimes::default(),
            history: AlarmHistory::default(),
        }
    }

    /// As of the last check.
    pub fn alarms(&self) -> Alarms {
        self.alarms
    }

    pub fn raised_since(&self) -> AlarmTimes {
        self.raised_since
    }

    pub fn history(&self) -> &AlarmHistory {
        &self.history
    }

    pub fn limits(&self) -> AlarmLimits {
        self.limits
    }

    /// With less free space, the disk alarm is raised or stays so.
    pub fn disk_threshold_bytes(&self) -> u64 {
        self.limits.disk_threshold_bytes(self.measured)
    }

    /// The usage now, not that of the last check.
    pub fn measure(&self) -> ResourceUsage {
        let mut usage = ResourceUsage::measure(&self.data_dir);
        if !self.owns_process {
            (usage.resident_bytes, usage.heap_bytes) = (None, None);
        }
        usage
    }

    /// For a test whose clients share the process: its size counts as unknown from now on.
    pub fn ignore_process_size(&mut self) {
        self.owns_process = false;
        self.usage = self.measure();
    }

    /// What histories and topics must give up, if the disk was measured since the last call.
    pub fn take_disk_shortage(&mut self) -> Option<engine::LackingSpace> {
        self.shortage.take()
    }

    pub fn set_garbage_bytes(&mut self, bytes: u64) {
        self.shortage.garbage_bytes = bytes;
    }

    /// Sets whether the store reports a full disk.
    pub fn store_is_full(&mut self, is_full: bool) {
        self.store_is_full = is_full;
    }

    /// Sets whether the log waits for space. Logs a change.
    pub fn log_is_waiting(&mut self, is_waiting: bool) {
        match (
            std::mem::replace(&mut self.log_is_waiting, is_waiting),
            is_waiting,
        ) {
            (false, true) => tracing::error!(
                "the log waits for disk space, and its reserve is used up: this node stores nothing, not \
                 even acknowledgements; free some space in the file system of {}",
                self.data_dir.display()
            ),
            (true, false) => tracing::warn!("the log is written again"),
            (false, false) | (true, true) => {}
        }
    }

    /// Applies the limits of a configuration that was loaded again. If it has the same as before,
    /// those that an operator has set since stay.
    pub fn reconfigure(&mut self, before: &ServerConfig, config: &ServerConfig) {
        let limits = AlarmLimits::of(config);
        if limits != AlarmLimits::of(before) {
            self.set_limits(limits);
        }
    }

    fn set_limits(&mut self, limits: AlarmLimits) {
        self.limits = limits;
        self.limits.log();
        // The new limits decide alone, without the thresholds for the end of an alarm.
        self.measured = Alarms::NONE;
    }

    /// What an operator has changed, compared with the configuration.
    pub fn changes(&self, config: &ServerConfig) -> Vec<AlarmChange> {
        use AlarmChange::{Force, Limit};
        use AlarmResource::{Disk, Memory};
        let (now, configured) = (self.limits, AlarmLimits::of(config));
        let changes = [
            (now.memory_bytes != configured.memory_bytes)
                .then_some(Limit(Memory, now.memory_bytes)),
            (now.disk_free_bytes != configured.disk_free_bytes)
                .then_some(Limit(Disk, now.disk_free_bytes)),
            self.forced.memory.then_some(Force(Memory, true)),
            self.forced.disk.then_some(Force(Disk, true)),
        ];
        changes.into_iter().flatten().collect()
    }

    pub fn change(&mut self, change: AlarmChange) {
        let mut limits = self.limits;
        match change {
            AlarmChange::Limit(AlarmResource::Memory, bytes) => {
                let is_possible = bytes >= MEMORY_LIMIT_MIN;
                limits.memory_bytes = if is_possible { bytes } else { 0 };
            }
            AlarmChange::Limit(AlarmResource::Disk, bytes) => limits.disk_free_bytes = bytes,
            AlarmChange::Force(resource, is_raised) => {
                match resource {
                    AlarmResource::Memory => self.forced.memory = is_raised,
                    AlarmResource::Disk => self.forced.disk = is_raised,
                }
                return;
            }
        }
        self.set_limits(limits);
    }

    /// Returns the raised alarms. Logs changes.
    pub fn check(&mut self, now: Instant, held_bytes: u64) -> Alarms {
        let mut measured = self.next_alarms(held_bytes);
        // The process may have outgrown its last known size, which would raise the alarm again.
        let ends_memory_alarm = self.measured.memory && !measured.memory;
        if ends_memory_alarm || self.next_check.is_none_or(|at| at <= now) {
            let interval = if self.measured.disk {
                ALARM_CHECK_INTERVAL
            } else {
                CHECK_INTERVAL
            };
            self.next_check = Some(now + interval);
            self.usage = self.measure();
            self.is_unreported = true;
            if let Some(disk) = self.usage.disk {
                (self.shortage).measured(disk, self.limits.disk_free_bytes, now);
            }
            measured = self.next_alarms(held_bytes);
        }
        measured.disk |= self.disk_alarm_holds(measured.disk, now);
        measured.disk &= !self.is_margin_overdue(now);
        self.measured = measured;
        let alarms = Alarms {
            memory: measured.memory || self.forced.memory,
            disk: measured.disk || self.forced.disk,
        };
        if alarms != self.alarms {
            for line in self.describe_changes(alarms, held_bytes) {
                tracing::warn!("{line}");
            }
            self.alarms = alarms;
            self.raised_since.follow(alarms, now);
            self.history.follow(alarms, engine::clock::now_ms());
        }
        alarms
    }

    /// Those that an operator has raised.
    pub fn forced_alarms(&self) -> Alarms {
        self.forced
    }

    /// Whether the disk has more than its limit free again, so that its alarm ends within 30 s.
    pub fn is_disk_alarm_ending(&self) -> bool {
        self.disk_above_limit_since.is_some()
    }

    fn next_alarms(&self, held_bytes: u64) -> Alarms {
        self.limits
            .next_alarms(self.measured, self.usage, held_bytes, self.store_is_full)
    }

    /// Whether a raised disk alarm continues although the disk is not `short` now.
    fn disk_alarm_holds(&mut self, short: bool, now: Instant) -> bool {
        if short || !self.measured.disk {
            self.disk_recovered_since = None;
            return false;
        }
        let since = *self.disk_recovered_since.get_or_insert(now);
        now.saturating_duration_since(since) < DISK_RECOVERY_TIME
    }

    fn is_margin_overdue(&mut self, now: Instant) -> bool {
        let is_above = self.measured.disk
            && !self.store_is_full
            && self.usage.disk_free_bytes() >= Some(self.limits.disk_free_bytes);
        let since = self.disk_above_limit_since.unwrap_or(now);
        self.disk_above_limit_since = is_above.then_some(since);
        is_above && now.saturating_duration_since(since) >= DISK_MARGIN_TIME
    }

    /// Log lines for changed alarms.
    fn describe_changes(&self, now: Alarms, held_bytes: u64) -> Vec<String> {
        let before = self.alarms;
        let mut lines = Vec::new();
        for (is_raised, name) in [
            (self.forced.memory && !before.memory, "memory"),
            (self.forced.disk && !before.disk, "disk"),
        ] {
            if is_raised {
                let text = "alarm, publishers blocked: raised by an operator";
                lines.push(format!("{name} {text}"));
            }
        }
        if now.memory && !before.memory && !self.forced.memory {
            let (held, limit) = (megabytes(held_bytes), megabytes(self.limits.memory_bytes));
            let process = self.usage.resident_bytes.map(megabytes);
            let process = process.unwrap_or("an unknown size".into());
            lines.push(format!(
                "memory alarm, publishers blocked: messages take {held} of memory and the process \
                 {process}; limits.memory_bytes is {limit}"
            ));
        }
        if now.disk && !before.disk && !self.forced.disk {
            let free = self.usage.disk_free_bytes().map(megabytes);
            let free = free.unwrap_or("an unknown size".into());
            let limit = megabytes(self.limits.disk_free_bytes);
            let folder = self.data_dir.display();
            let reason = match self.store_is_full {
                true => "too little for another segment of the log".to_owned(),
                false => format!("limits.disk_free_bytes is {limit}"),
            };
            let kept = match self.shortage.cleaning_percent {
                0 => {
                    "; RocketMQ topics lose no message to make room unless limits.disk_cleaning_percent is set"
                }
                _ => "",
            };
            let condition = match self.follows {
                true => " if the other members make no majority",
                false => "",
            };
            lines.push(format!(
                "disk alarm, publishers blocked{condition}: {free} are free in {folder}; {reason}{kept}"
            ));
        }
        for (is_over, name) in [
            (before.memory && !now.memory, "memory"),
            (before.disk && !now.disk, "disk"),
        ] {
            if is_over {
                let rest = match now.any() {
                    true => "publishers stay blocked by the other alarm",
                    false => "publishers unblocked",
                };
                lines.push(format!("{name} alarm over, {rest}"));
            }
        }
        lines
    }

    /// While an alarm is raised, it can end without any event in the process.
    pub fn deadline(&self) -> Option<Instant> {
        self.next_check.filter(|_| self.alarms.any())
    }

    /// As of the last measurement.
    pub fn memory(&self) -> ProcessMemory {
        ProcessMemory {
            resident_bytes: self.usage.resident_bytes.unwrap_or(0),
            bytes_max: self.limits.memory_max(),
        }
    }

    /// As of the last check; 0 if it is unknown.
    pub fn heap_bytes(&self) -> u64 {
        self.usage.heap_bytes.unwrap_or(0)
    }

    /// The disk usage, if it was measured since the last call.
    pub fn take_disk(&mut self) -> Option<DiskUsage> {
        let disk = self.usage.disk;
        disk.filter(|_| std::mem::take(&mut self.is_unreported))
    }
}

impl AlarmLimits {
    /// As they are until an operator changes them.
    pub fn of(config: &ServerConfig) -> AlarmLimits {
        let memory_bytes = config.limits.memory_bytes;
        let share = |usable: u64| usable / 10 * config.limits.memory_percent / 10;
        let memory_bytes = memory_bytes.or_else(|| usable_memory_bytes().map(share));
        let percent = config.limits.disk_free_memory_percent;
        let memory = (percent > 0).then(usable_memory_bytes).flatten();
        let by_memory = memory.map_or(0, |usable| (usable / 100).saturating_mul(percent));
        AlarmLimits {
            memory_bytes: memory_bytes.unwrap_or(u64::MAX),
            disk_free_bytes: config.limits.disk_free_bytes.max(by_memory),
        }
    }

    /// `None` if there is no limit.
    pub fn memory_max(self) -> Option<u64> {
        (self.memory_bytes != u64::MAX).then_some(self.memory_bytes)
    }

    fn log(self) {
        let disk = megabytes(self.disk_free_bytes);
        match self.memory_bytes {
            u64::MAX => tracing::info!("publishers are blocked below {disk} of free disk"),
            memory => tracing::info!(
                "publishers are blocked above {} of memory and below {disk} of free disk",
                megabytes(memory)
            ),
        }
    }

    fn disk_threshold_bytes(self, raised: Alarms) -> u64 {
        let margin = if raised.disk {
            self.disk_free_bytes / 4
        } else {
            0
        };
        self.disk_free_bytes.saturating_add(margin)
    }

    /// The thresholds depend on which alarms are raised `before`.
    fn next_alarms(
        self,
        before: Alarms,
        measured: ResourceUsage,
        held_bytes: u64,
        store_is_full: bool,
    ) -> Alarms {
        let memory = self.memory_bytes;
        let is_large = measured.resident_bytes.is_some_and(|bytes| bytes > memory);
        let memory = if memory == 0 {
            true
        } else if before.memory {
            let held_is_low = held_bytes <= memory / 4 * 3;
            !(held_is_low && (!is_large || held_bytes <= memory / 8))
        } else {
            held_bytes > memory || is_large && held_bytes > memory / 4
        };
        let enough = self.disk_threshold_bytes(before);
        let is_short = measured.disk_free_bytes().is_some_and(|free| free < enough);
        Alarms {
            memory,
            disk: store_is_full || is_short,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: AlarmLimits = AlarmLimits {
        memory_bytes: 800,
        disk_free_bytes: 1000,
    };
    const fn disk(free_bytes: u64) -> DiskUsage {
        DiskUsage {
            total_bytes: u64::MAX,
            free_bytes,
        }
    }

    const PLENTY: ResourceUsage = ResourceUsage {
        resident_bytes: Some(10),
        heap_bytes: None,
        disk: Some(disk(u64::MAX)),
    };

    #[test]
    fn an_alarm_keeps_the_time_at_which_it_was_raised() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let raised = |memory, disk| Alarms { memory, disk };
        let mut times = AlarmTimes::default();
        times.follow(raised(true, false), at(1));
        times.follow(raised(true, true), at(2));
        assert_eq!((times.memory, times.disk), (Some(at(1)), Some(at(2))));
        times.follow(raised(false, true), at(3));
        assert_eq!((times.memory, times.disk), (None, Some(at(2))));
    }

    #[test]
    fn memory_alarm_follows_tracked_bytes_with_hysteresis() {
        // Held bytes, size of the process, and whether the alarm is raised then.
        let mut alarms = Alarms::NONE;
        for (held, resident, holds) in [
            (800, Some(10), false),
            (801, Some(10), true),
            (601, Some(10), true),
            (600, Some(10), false),
            (800, Some(10), false),
            // A large process alone raises no alarm: consuming could not end it.
            (200, Some(801), false),
            (201, Some(801), true),
            (201, Some(800), false),
            (201, Some(801), true),
            (101, Some(801), true),
            (100, Some(801), false),
            (0, Some(u64::MAX), false),
            (801, None, true),
            (600, None, false),
        ] {
            let measured = ResourceUsage {
                resident_bytes: resident,
                ..PLENTY
            };
            alarms = LIMITS.next_alarms(alarms, measured, held, false);
            assert_eq!(
                (alarms.memory, alarms.disk),
                (holds, false),
                "{held} {resident:?}"
            );
        }
    }

    #[test]
    fn disk_alarm_follows_free_space_and_the_store() {
        let mut alarms = Alarms::NONE;
        for (free, store_is_full, holds) in [
            (Some(1000), false, false),
            (Some(999), false, true),
            (Some(1249), false, true),
            (Some(1250), false, false),
            (Some(1000), false, false),
            (Some(u64::MAX), true, true),
            (Some(1249), false, true),
            (Some(1250), false, false),
            (None, true, true),
            (None, false, false),
        ] {
            let measured = ResourceUsage {
                disk: free.map(disk),
                ..PLENTY
            };
            alarms = LIMITS.next_alarms(alarms, measured, 0, store_is_full);
            assert_eq!(
                (alarms.memory, alarms.disk),
                (false, holds),
                "{free:?} {store_is_full}"
            );
        }
    }

    #[test]
    fn the_disk_alarm_ends_although_the_margin_never_becomes_free() {
        let (mut monitor, start) = (
            ResourceMonitor::new(&ServerConfig::default()),
            Instant::now(),
        );
        monitor.set_limits(LIMITS);
        monitor.next_check = Some(start + Duration::from_secs(1000));
        for (second, free, is_raised) in [
            (0, 999, true),
            (1, 1100, true),
            (20, 999, true),
            (21, 1100, true),
            (50, 1100, true),
            (51, 1100, false),
            (52, 1100, false),
            (53, 999, true),
            (54, 1100, true),
        ] {
            monitor.usage.disk = Some(disk(free));
            let alarms = monitor.check(start + Duration::from_secs(second), 0);
            assert_eq!(alarms.disk, is_raised, "at {second} s");
        }
    }

    #[test]
    fn no_limit_is_never_reached() {
        let none = AlarmLimits {
            memory_bytes: u64::MAX,
            disk_free_bytes: 0,
        };
        let worst = ResourceUsage {
            resident_bytes: Some(u64::MAX),
            disk: Some(disk(0)),
            ..PLENTY
        };
        assert_eq!(
            none.next_alarms(Alarms::NONE, worst, u64::MAX, false),
            Alarms::NONE
        );
    }

    #[test]
    fn an_alarm_is_checked_until_it_ends() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = ServerConfig::default();
        config.data_dir.0 = dir.path().into();
        config.limits.memory_bytes = Some(u64::MAX / 2);
        config.limits.disk_free_bytes = u64::MAX;
        let mut monitor = ResourceMonitor::new(&config);
        let mut now = Instant::now();
        let disk = Alarms {
            disk: true,
            memory: false,
        };
        assert_eq!(monitor.check(now, 0), disk);
        assert_eq!(monitor.deadline(), monitor.next_check);
        monitor.limits.disk_free_bytes = 0;
        // Free space for less than the recovery time does not end the alarm.
        for is_full in [false, true, false] {
            monitor.store_is_full(is_full);
            now += DISK_RECOVERY_TIME - Duration::from_millis(1);
            assert_eq!(monitor.check(now, 0), disk);
        }
        now += DISK_RECOVERY_TIME;
        assert_eq!(monitor.check(now, 0), Alarms::NONE);
        assert_eq!(monitor.deadline(), None);
        monitor.store_is_full(true);
        assert_eq!(monitor.check(now, 0), disk);
        assert_eq!(
            monitor.check(now, u64::MAX),
            Alarms {
                memory: true,
                disk: true
            }
        );
    }

    #[test]
    fn an_operator_changes_limits_and_raises_alarms() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = ServerConfig::default();
        config.data_dir.0 = dir.path().into();
        let mut monitor = ResourceMonitor::new(&config);
        let (memory, disk) = (AlarmResource::Memory, AlarmResource::Disk);
        for (change, is_raised) in [
            (AlarmChange::Limit(memory, 24), (true, false)),
            (AlarmChange::Limit(disk, u64::MAX), (true, true)),
            // Both end at once.
            (AlarmChange::Limit(memory, u64::MAX), (false, true)),
            (AlarmChange::Limit(disk, 0), (false, false)),
            (AlarmChange::Force(memory, true), (true, false)),
            (AlarmChange::Force(disk, true), (true, true)),
            (AlarmChange::Force(memory, false), (false, true)),
        ] {
            monitor.change(change);
            let alarms = monitor.check(Instant::now(), 0);
            assert_eq!((alarms.memory, alarms.disk), is_raised, "{change:?}");
        }
    }

    #[test]
    fn the_memory_alarm_does_not_end_by_an_outdated_size_of_the_process() {
        const LIMIT: u64 = 4096;
        let mut monitor = ResourceMonitor::new(&ServerConfig::default());
        monitor.limits.memory_bytes = LIMIT;
        let now = Instant::now();
        assert!(monitor.check(now, LIMIT + 1).memory);
        monitor.usage.resident_bytes = Some(LIMIT / 2);
        assert!(monitor.check(now, LIMIT / 2).memory);
        assert!(!monitor.check(now, LIMIT / 8).memory);
    }

    #[test]
    fn changes_are_described_for_operators() {
        let config = ServerConfig {
            data_dir: config::DataDir("/srv/troika".into()),
            ..ServerConfig::default()
        };
        let mut monitor = ResourceMonitor::new(&config);
        monitor.limits = AlarmLimits {
            memory_bytes: 800_000_000,
            disk_free_bytes: 50_000_000,
        };
        monitor.usage = ResourceUsage {
            resident_bytes: Some(900_000_000),
            disk: Some(disk(1_234_567)),
            ..PLENTY
        };
        let alarms = |memory, disk| Alarms { memory, disk };
        for (before, now, lines) in [
            (
                alarms(false, false),
                alarms(true, false),
                &[
                    "memory alarm, publishers blocked: messages take 810 MB of memory and the process \
                   900 MB; limits.memory_bytes is 800 MB",
                ][..],
            ),
            (
                alarms(true, false),
                alarms(true, true),
                &[
                    "disk alarm, publishers blocked: 1.2 MB are free in /srv/troika; \
                   limits.disk_free_bytes is 50 MB; RocketMQ topics lose no message to make room unless \
                   limits.disk_cleaning_percent is set",
                ],
            ),
            (
                alarms(true, true),
                alarms(true, false),
                &["disk alarm over, publishers stay blocked by the other alarm"],
            ),
            (
                alarms(true, false),
                alarms(false, false),
                &["memory alarm over, publishers unblocked"],
            ),
        ] {
            monitor.alarms = before;
            assert_eq!(monitor.describe_changes(now, 810_000_000), lines);
        }
    }
}
