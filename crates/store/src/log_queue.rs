//! The queue of the log: jobs that wait for the next group commit.
//!
//! - Awaited entries are taken at once: while one group is synced, the next one gathers.
//! - Lazy entries wait for the next group, or at most [`LAZY_WAIT`], so that acknowledgements alone
//!   cause no sync and no thread switch.
//! - Under dense traffic, [`SyncPacer`] keeps a distance between syncs: a sync per few messages
//!   costs CPU time and gains nothing.
//! - On a fast disk, the owner of the store writes small groups itself ([`LogQueue::take_small`]):
//!   waking the log thread and waiting for it would take longer.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::ids::PageFileSlot;
use crate::log_entry::LogEntry;
use crate::log_thread::CheckpointRequest;
use crate::truncation::LogTruncation;

/// A lazy entry is durable after this time at the latest.
pub(crate) const LAZY_WAIT: Duration = Duration::from_millis(10);
/// After this time without work, a mark is written to the log.
const IDLE_WAIT: Duration = Duration::from_millis(10);
/// Limits of a small group: messages, bytes and jobs.
const SMALL_MESSAGES: u32 = 64;
const SMALL_BYTES: u64 = 128 << 10;
const SMALL_JOBS: usize = 256;
/// How often the log thread checks a full disk for free space.
const FULL_WAIT: Duration = Duration::from_secs(1);
/// How often an idle log thread verifies the lock of the data directory.
const QUIET_WAIT: Duration = Duration::from_secs(5);

pub(crate) enum LogJob {
    Append(LogEntry),
    Truncate(LogTruncation),
    Page(PageFileSlot, Arc<[u8]>),
    Checkpoint(Box<CheckpointRequest>),
    /// Seals the log and ends the log thread.
    Close,
}

/// How soon a job must be done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobPriority {
    /// Clients wait for confirms of this many messages.
    Confirms(u32),
    Soon,
    Lazy,
}

#[derive(Default)]
pub(crate) struct LogQueue {
    waiting: Mutex<PendingLogJobs>,
    wakeup: Condvar,
}

#[derive(Default)]
struct PendingLogJobs {
    jobs: Vec<LogJob>,
    /// Messages that clients wait for.
    messages: u32,
    /// Some job must not wait at all.
    urgent: bool,
    /// When the first lazy job was added.
    since: Option<Instant>,
    /// Disk bytes of the entries.
    bytes: u64,
    /// The log thread does not know yet that it has idle work.
    has_idle_work: bool,
    sleep_state: SleepState,
    sync_pacer: SyncPacer,
}

/// What the sleeping log thread waits for.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum SleepState {
    #[default]
    Awake,
    UntilAny,
    UntilUrgent,
    UntilMessages(u32),
}

/// Why the log thread woke.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WakeReason {
    Jobs,
    Idle,
}

impl LogQueue {
    fn lock(&self) -> MutexGuard<'_, PendingLogJobs> {
        self.waiting.lock().expect("no holder of the queue panics")
    }

    /// Wakes the log thread if the job requires it. [`JobPriority::Confirms`] does not: see
    /// [`LogQueue::wake_if_due`].
    pub fn push(&self, job: LogJob, priority: JobPriority) {
        let mut waiting = self.lock();
        if let LogJob::Append(entry) = &job {
            waiting.bytes += entry.disk_bytes();
        }
        match priority {
            JobPriority::Confirms(messages) => waiting.messages += messages.max(1),
            JobPriority::Soon => waiting.urgent = true,
            JobPriority::Lazy => {
                if waiting.since.is_none() {
                    waiting.since = Some(Instant::now());
                }
            }
        }
        waiting.jobs.push(job);
        if !matches!(priority, JobPriority::Confirms(_)) {
            self.wake(waiting);
        }
    }

    /// Treats the waiting lazy jobs like awaited ones.
    pub fn hurry(&self) {
        let mut waiting = self.lock();
        if waiting.since.is_some() {
            waiting.messages = waiting.messages.max(1);
            self.wake(waiting);
        }
    }

    /// Wakes the log thread if the waiting jobs require it.
    pub fn wake_if_due(&self) {
        self.wake(self.lock());
    }

    fn wake(&self, mut waiting: MutexGuard<'_, PendingLogJobs>) {
        let is_due = match waiting.sleep_state {
            SleepState::Awake => false,
            SleepState::UntilAny => !waiting.jobs.is_empty(),
            SleepState::UntilUrgent => waiting.urgent || waiting.messages > 0,
            SleepState::UntilMessages(messages) => waiting.urgent || waiting.messages >= messages,
        };
        if is_due {
            waiting.sleep_state = SleepState::Awake;
            drop(waiting);
            self.wakeup.notify_one();
        }
    }

    /// The log has work, or had a moment ago.
    pub fn is_busy(&self) -> bool {
        let is_at_work = {
            let waiting = self.lock();
            waiting.sleep_state == SleepState::Awake || !waiting.jobs.is_empty()
        };
        is_at_work || self.is_running()
    }

    /// There was a sync a moment ago.
    pub fn is_running(&self) -> bool {
        let last = self.lock().sync_pacer.last;
        last.is_some_and(|last| last.elapsed() < IDLE_WAIT)
    }

    /// Makes the log thread check for idle work.
    pub fn request_idle_work(&self) {
        self.lock().has_idle_work = true;
        self.wakeup.notify_one();
    }

    /// Takes all waiting jobs. Only the holder of the [`LogThread`](crate::log_thread::LogThread)
    /// may do so.
    pub fn take(&self) -> Vec<LogJob> {
        self.lock().take()
    }

    /// Takes all waiting jobs if they are a small group on a fast disk. `room`: free bytes in the
    /// segment.
    pub fn take_small(&self, room: u64) -> Option<Vec<LogJob>> {
        let mut waiting = self.lock();
        let is_small = waiting.is_small() && waiting.bytes <= room;
        is_small.then(|| waiting.take())
    }

    /// Whether the waiting jobs are a small group on a fast disk.
    pub fn is_small(&self) -> bool {
        self.lock().is_small()
    }

    /// Records the sync of a group: its awaited messages and the duration.
    pub fn synced(&self, messages: u32, took: Duration) {
        self.lock()
            .sync_pacer
            .synced(Instant::now(), messages, took);
    }

    /// The average duration of recent syncs.
    pub fn sync_time(&self) -> Option<Duration> {
        self.lock().sync_pacer.sync
    }

    /// Blocks the log thread until there is work.
    pub fn wait(&self, rest: IdleWork) -> WakeReason {
        let idle_at = Instant::now()
            + match rest {
                IdleWork::Nothing => QUIET_WAIT,
                IdleWork::Unmarked => IDLE_WAIT,
                IdleWork::Full => FULL_WAIT,
            };
        let mut waiting = self.lock();
        let mut paused = false;
        loop {
            let now = Instant::now();
            let (until, sleeper) = if waiting.urgent {
                break;
            } else if waiting.messages > 0 {
                match waiting.sync_pacer.pause(now, waiting.messages) {
                    Some(until) => {
                        paused = true;
                        (until, SleepState::UntilMessages(SyncPacer::DENSE_MESSAGES))
                    }
                    None => break,
                }
            } else if let Some(since) = waiting.since {
                if now >= since + LAZY_WAIT {
                    break;
                }
                (since + LAZY_WAIT, SleepState::UntilUrgent)
            } else if waiting.has_idle_work || now >= idle_at {
                waiting.has_idle_work = false;
                return WakeReason::Idle;
            } else {
                (idle_at, SleepState::UntilAny)
            };
            waiting.sleep_state = sleeper;
            let woken = self
                .wakeup
                .wait_timeout(waiting, until.saturating_duration_since(now));
            waiting = woken.expect("no holder of the queue panics").0;
            waiting.sleep_state = SleepState::Awake;
        }
        if paused {
            let messages = waiting.messages;
            waiting.sync_pacer.paused(Instant::now(), messages);
        }
        WakeReason::Jobs
    }
}

/// Work that the log thread does when no jobs arrive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdleWork {
    Nothing,
    /// The log does not record yet that its last entries were synced.
    Unmarked,
    /// The disk is full.
    Full,
}

impl PendingLogJobs {
    fn is_small(&self) -> bool {
        !self.urgent
            && (1..=SMALL_MESSAGES).contains(&self.messages)
            && self.bytes <= SMALL_BYTES
            && self.jobs.len() <= SMALL_JOBS
            && self.sync_pacer.is_quick()
    }

    fn take(&mut self) -> Vec<LogJob> {
        self.messages = 0;
        self.urgent = false;
        self.since = None;
        self.bytes = 0;
        std::mem::take(&mut self.jobs)
    }
}

/// Keeps syncs [`SyncPacer::DISTANCE`] apart, but only if a group of [`SyncPacer::DENSE_MESSAGES`]
/// gathers in that time. Producers that wait for their confirms would block each other; so after a
/// pause that did not fill its group there are no pauses for [`SyncPacer::BAR`].
#[derive(Default)]
pub(crate) struct SyncPacer {
    last: Option<Instant>,
    window: Option<(Instant, u32)>,
    dense: bool,
    barred_until: Option<Instant>,
    /// Moving average of the duration of a sync.
    sync: Option<Duration>,
}

impl SyncPacer {
    pub const DISTANCE: Duration = Duration::from_millis(1);
    pub const DENSE_MESSAGES: u32 = 100;
    pub const BAR: Duration = Duration::from_millis(64);
    /// A faster sync ends before two threads have woken each other.
    pub const QUICK: Duration = Duration::from_micros(200);

    /// Records the sync of a group: its awaited messages and the duration.
    pub fn synced(&mut self, now: Instant, messages: u32, took: Duration) {
        self.sync = Some(match self.sync {
            // One slow sync is enough to treat the disk as slow.
            Some(before) if took < 4 * before => (7 * before + took) / 8,
            Some(_) | None => took,
        });
        self.last = Some(now);
        let (start, before) = self.window.unwrap_or((now, 0));
        let count = before + messages;
        let elapsed = now.saturating_duration_since(start);
        if elapsed >= SyncPacer::DISTANCE {
            // count / elapsed >= DENSE_MESSAGES / DISTANCE, in whole numbers.
            let needed = u128::from(SyncPacer::DENSE_MESSAGES) * elapsed.as_nanos();
            self.dense = u128::from(count) * SyncPacer::DISTANCE.as_nanos() >= needed;
            self.window = Some((now, 0));
        } else {
            self.window = Some((start, count));
        }
    }

    /// Syncs are fast, and only few messages wait for each.
    pub fn is_quick(&self) -> bool {
        !self.dense && self.sync.is_some_and(|sync| sync < SyncPacer::QUICK)
    }

    /// How long a group of this many messages should wait for more.
    pub fn pause(&self, now: Instant, messages: u32) -> Option<Instant> {
        let until = self.last? + SyncPacer::DISTANCE;
        let barred = self.barred_until.is_some_and(|bar| now < bar);
        let pause = self.dense && !barred && messages < SyncPacer::DENSE_MESSAGES && now < until;
        pause.then_some(until)
    }

    /// Records the end of a pause, and how many messages the group has.
    pub fn paused(&mut self, now: Instant, messages: u32) {
        if messages < SyncPacer::DENSE_MESSAGES {
            self.barred_until = Some(now + SyncPacer::BAR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{LogIndex, LogShard, LogTime, Term};
    use crate::log_entry::LogEntryBuilder;

    const QUICK: Duration = Duration::from_micros(50);

    fn entry(number: u64, bytes: usize) -> LogEntry {
        let mut builder = LogEntryBuilder::new();
        builder.push_facts(&vec![7; bytes]).expect("it is small");
        builder.finish(LogIndex::new(number), LogShard::new(1), Term(0), LogTime(0))
    }

    #[test]
    fn only_a_small_group_on_a_quick_disk_is_for_the_owner() {
        let queue = LogQueue::default();
        let awaited = |number, bytes| {
            queue.push(
                LogJob::Append(entry(number, bytes)),
                JobPriority::Confirms(1),
            );
        };
        awaited(1, 100);
        // No sync was measured yet.
        assert!(queue.take_small(u64::MAX).is_none());
        queue.synced(1, QUICK);
        assert!(queue.take_small(50).is_none(), "the segment has no room");
        assert_eq!(queue.take_small(u64::MAX).map(|jobs| jobs.len()), Some(1));
        assert!(queue.take_small(u64::MAX).is_none(), "nothing waits");
        queue.push(LogJob::Append(entry(2, 100)), JobPriority::Lazy);
        assert!(queue.take_small(u64::MAX).is_none(), "nobody waits");
        awaited(3, 200 << 10);
        assert!(queue.take_small(u64::MAX).is_none(), "it is large");
        assert_eq!(queue.take().len(), 2);
        // After one slow sync, the log thread writes until syncs are fast again.
        queue.synced(1, Duration::from_millis(5));
        awaited(4, 100);
        assert!(queue.take_small(u64::MAX).is_none(), "the disk is slow");
        (0..40).for_each(|_| queue.synced(1, QUICK));
        assert!(queue.take_small(u64::MAX).is_some());
    }

    #[test]
    fn lazy_entries_that_are_hurried_count_as_awaited() {
        let queue = LogQueue::default();
        queue.synced(1, QUICK);
        queue.hurry();
        assert!(!queue.is_small(), "nothing waits");
        queue.push(LogJob::Append(entry(1, 100)), JobPriority::Lazy);
        queue.lock().sleep_state = SleepState::UntilUrgent;
        queue.hurry();
        assert!(queue.is_small() && queue.lock().sleep_state == SleepState::Awake);
    }

    #[test]
    fn a_lone_message_never_waits_and_dense_traffic_gathers() {
        let start = Instant::now();
        let at = |micros: u64| start + Duration::from_micros(micros);
        let mut pace = SyncPacer::default();
        assert_eq!(pace.pause(at(0), 1), None);
        // One message per 200 µs.
        for n in 0..50 {
            pace.synced(at(n * 200), 1, QUICK);
            assert_eq!(pace.pause(at(n * 200 + 50), 1), None);
            assert!(pace.is_quick());
        }
        // 40 messages per 200 µs.
        for n in 50..100 {
            pace.synced(at(n * 200), 40, QUICK);
        }
        assert!(!pace.is_quick());
        let last = 99 * 200;
        assert_eq!(pace.pause(at(last + 100), 20), Some(at(last + 1000)));
        assert_eq!(pace.pause(at(last + 100), 100), None);
        assert_eq!(pace.pause(at(last + 1000), 20), None);
        // A pause that did not fill its group is not repeated at once.
        pace.paused(at(last + 1000), 64);
        assert_eq!(pace.pause(at(last + 100), 20), None);
    }
}
