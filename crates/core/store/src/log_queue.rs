//! The queue of the log: jobs that wait for the next group commit.
//!
//! - Awaited entries are taken at once: while one group is synced, the next one gathers.
//! - Lazy entries wait for the next group. Without one, they are written after [`LAZY_WAIT`], and synced after
//!   [`LAZY_SYNC_WAIT`]. So acknowledgements alone cause hardly any sync.
//! - A lazy entry with [records that may be omitted](crate::omissions) gets its whole [`LAZY_WAIT`]: the write of
//!   older entries ends before it. A sync takes all jobs.
//! - Under steady traffic, [`SyncPacer`] keeps a distance between syncs: a sync per few messages
//!   costs CPU time and gains nothing.
//! - Clients that wait for each confirm are [gathered](crate::gathering) in one group.
//! - On a fast disk, the owner of the store writes small groups itself ([`LogQueue::take_small`]):
//!   waking the log thread and waiting for it would take longer.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::gathering::Gathering;
use crate::ids::{LogIndex, PageFileSlot, RecordId, SegmentKey};
use crate::log_entry::LogEntry;
use crate::log_thread::CheckpointRequest;
use crate::omissions::{Omissions, OmittedRecord};
use crate::refusals::RETRY_PAUSE;
use crate::sync_pacer::SyncPacer;
use crate::truncation::LogTruncation;

/// A lazy entry outlasts the process after this time. A member syncs it then: it applies only committed entries.
const LAZY_WAIT: Duration = Duration::from_millis(10);
/// It outlasts a power failure after this time.
const LAZY_SYNC_WAIT: Duration = Duration::from_millis(500);
/// More lazy bytes are synced when they are written. Otherwise the next confirm would wait for them.
const LAZY_BYTES_MAX: u64 = 128 << 10;
/// After this time without work, a mark is written to the log.
const IDLE_WAIT: Duration = Duration::from_millis(10);
/// Limits of a small group: messages, bytes and jobs.
const SMALL_MESSAGES: u32 = 64;
const SMALL_BYTES: u64 = 128 << 10;
const SMALL_JOBS: usize = 256;
/// How often an idle log thread verifies the lock of the data directory.
const QUIET_WAIT: Duration = Duration::from_secs(5);

pub(crate) enum LogJob {
    Append(LogEntry),
    /// Appends the entry without these records.
    AppendWithout(LogEntry, Vec<OmittedRecord>),
    Truncate(LogTruncation),
    Page(PageFileSlot, Arc<[u8]>),
    /// Gives the space of these ascending slots back to the file system.
    Release(Vec<PageFileSlot>),
    Checkpoint(Box<CheckpointRequest>),
    /// See [`Store::mark_next_as_vital`](crate::Store::mark_next_as_vital).
    Vital(LogIndex),
    /// Begins a new segment if the file of the active one was deleted.
    CheckActiveFile,
    /// Begins a new segment if this is the active one.
    EndSegment(SegmentKey),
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

/// What a group of jobs needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum GroupNeed {
    Write,
    Sync,
}

pub(crate) struct LogQueue {
    waiting: Mutex<PendingLogJobs>,
    wakeup: Condvar,
}

#[derive(Default)]
struct PendingLogJobs {
    jobs: Vec<LogJob>,
    omissions: Omissions,
    /// Messages that clients wait for.
    messages: u32,
    /// The same of the group that is being synced.
    syncing_messages: u32,
    /// Some job must not wait at all.
    urgent: bool,
    /// When the first lazy job was added.
    since: Option<Instant>,
    /// Disk bytes of the entries.
    bytes: u64,
    /// When the lazy entries that were only written must be synced, and their bytes.
    written: Option<(Instant, u64)>,
    is_member: bool,
    /// The log thread does not know yet that it has idle work.
    has_idle_work: bool,
    /// When the log thread last woke for work; `None` while it waits.
    busy_since: Option<Instant>,
    sleep_state: SleepState,
    sync_pacer: SyncPacer,
    gathering: Gathering,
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
    /// A member gathers no clients: they wait for the syncs of its peers, too.
    pub fn new(pause_max: Duration, is_member: bool) -> LogQueue {
        let waiting = PendingLogJobs {
            sync_pacer: SyncPacer::new(pause_max),
            gathering: Gathering::new(if is_member { Duration::ZERO } else { pause_max }),
            is_member,
            ..PendingLogJobs::default()
        };
        LogQueue {
            waiting: Mutex::new(waiting),
            wakeup: Condvar::new(),
        }
    }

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

    /// So many records of the last job may be omitted, if that is an entry. Call it once, before the next push.
    pub fn expect_omissions(&self, records: usize, now: Instant) {
        let waiting = &mut *self.lock();
        if let Some(LogJob::Append(entry)) = waiting.jobs.last() {
            let job = waiting.jobs.len() - 1;
            waiting.omissions.expect(entry.clone(), job, records, now);
        }
    }

    /// Returns the bytes that this spares; `None` if it is too late.
    pub fn omit(&self, id: RecordId, meta: &[u8]) -> Option<u64> {
        let mut waiting = self.lock();
        let spared = waiting.omissions.omit(id, meta)?;
        waiting.bytes -= spared;
        Some(spared)
    }

    /// Treats the unsynced lazy jobs like awaited ones.
    pub fn hurry(&self) {
        let mut waiting = self.lock();
        if waiting.since.is_some() || waiting.written.is_some() {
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
            SleepState::UntilAny => !waiting.jobs.is_empty() || waiting.messages > 0,
            SleepState::UntilUrgent => waiting.urgent || waiting.messages > 0,
            SleepState::UntilMessages(messages) => waiting.urgent || waiting.messages >= messages,
        };
        if is_due {
            waiting.sleep_state = SleepState::Awake;
            drop(waiting);
            self.wakeup.notify_one();
        }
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
        self.lock().take(Instant::now())
    }

    /// Like [`LogQueue::take`], for a caller that syncs only if the group needs it.
    pub fn take_with_need(&self, now: Instant) -> (Vec<LogJob>, GroupNeed) {
        let mut waiting = self.lock();
        let (due, bytes) = waiting.written.unwrap_or((now + LAZY_SYNC_WAIT, 0));
        // If an open entry has had its time, the consumers do not keep up, and later entries need not wait.
        let open = waiting.omissions.first_open();
        let young = open.filter(|(_, appended)| now < *appended + LAZY_WAIT);
        let end = young.map_or(waiting.jobs.len(), |(job, _)| job);
        let left_bytes = young.map_or(0, |_| waiting.bytes_from(end));
        let bytes = bytes + waiting.bytes - left_bytes;
        let is_awaited = waiting.urgent || waiting.messages > 0 || waiting.is_member;
        if is_awaited || now >= due || bytes >= LAZY_BYTES_MAX {
            return (waiting.take(now), GroupNeed::Sync);
        }
        (waiting.since, waiting.bytes) = (young.map(|(_, appended)| appended), left_bytes);
        waiting.written = (bytes > 0).then_some((due, bytes));
        (waiting.take_first(end), GroupNeed::Write)
    }

    /// Takes all waiting jobs if they are a small group on a fast disk. `room`: free bytes in the
    /// segment.
    pub fn take_small(&self, room: u64) -> Option<Vec<LogJob>> {
        let mut waiting = self.lock();
        let is_small = waiting.is_small() && waiting.bytes <= room;
        is_small.then(|| waiting.take(Instant::now()))
    }

    /// Whether the waiting jobs are a small group on a fast disk.
    pub fn is_small(&self) -> bool {
        self.lock().is_small()
    }

    /// Records the sync of a group: its awaited messages and the duration.
    pub fn synced(&self, messages: u32, took: Duration) {
        let mut waiting = self.lock();
        let now = Instant::now();
        waiting.sync_pacer.synced(now, messages, took);
        let requests = std::mem::take(&mut waiting.syncing_messages) + waiting.messages;
        let usual = waiting.sync_pacer.sync.unwrap_or(took);
        waiting.gathering.synced(now, requests, usual);
    }

    /// Whether a sync that clients wait for runs, or begins at once.
    pub fn is_syncing_awaited(&self) -> bool {
        let (mut waiting, now) = (self.lock(), Instant::now());
        let is_gathering = waiting.gathering_wait(now).is_some();
        let (pacer, messages) = (&waiting.sync_pacer, waiting.messages);
        let is_paused = pacer.steady_pause(now, messages).is_some();
        waiting.syncing_messages > 0 || messages > 0 && !is_paused && !is_gathering
    }

    /// When the next sync is due, if steady traffic has put it off.
    pub fn pause_end(&self) -> Option<Instant> {
        let waiting = self.lock();
        let pacer = &waiting.sync_pacer;
        pacer.steady_pause(Instant::now(), waiting.messages)
    }

    /// The average duration of recent syncs.
    pub fn sync_time(&self) -> Option<Duration> {
        self.lock().sync_pacer.sync
    }

    pub fn busy_since(&self) -> Option<Instant> {
        self.lock().busy_since
    }

    /// Blocks the log thread until there is work.
    pub fn wait(&self, rest: IdleWork) -> WakeReason {
        let idle_at = Instant::now()
            + match rest {
                IdleWork::Nothing => QUIET_WAIT,
                IdleWork::Unmarked => IDLE_WAIT,
                IdleWork::Full => RETRY_PAUSE,
            };
        let mut waiting = self.lock();
        waiting.busy_since = None;
        loop {
            let now = Instant::now();
            let (until, sleeper) = if waiting.urgent {
                break;
            } else if let Some(until) = waiting.sync_pacer.steady_pause(now, waiting.messages) {
                // Also without messages, so that the first one need not wake this thread.
                (until, SleepState::UntilMessages(SyncPacer::DENSE_MESSAGES))
            } else if let Some((until, messages)) = waiting.gathering_wait(now) {
                (until, SleepState::UntilMessages(messages))
            } else if waiting.messages > 0 {
                break;
            } else if let Some(since) = waiting.since {
                // An acknowledgement often follows a sync, whose idle time ends just before its own.
                if now >= since + LAZY_WAIT
                    || now >= since + LAZY_WAIT / 2 && waiting.omissions.is_empty()
                {
                    break;
                }
                (since + LAZY_WAIT, SleepState::UntilUrgent)
            } else if waiting.written.is_some_and(|(due, _)| now >= due) {
                break;
            } else if waiting.has_idle_work || now >= idle_at {
                (waiting.has_idle_work, waiting.busy_since) = (false, Some(now));
                return WakeReason::Idle;
            } else if idle_at <= now + LAZY_WAIT {
                // That is soon enough for a lazy job, so none needs to wake this thread.
                (idle_at, SleepState::UntilUrgent)
            } else {
                let sync_due = waiting.written.map_or(idle_at, |(due, _)| due);
                (idle_at.min(sync_due), SleepState::UntilAny)
            };
            waiting.sleep_state = sleeper;
            let woken = self
                .wakeup
                .wait_timeout(waiting, until.saturating_duration_since(now));
            waiting = woken.expect("no holder of the queue panics").0;
            waiting.sleep_state = SleepState::Awake;
        }
        waiting.busy_since = Some(Instant::now());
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
    /// Large groups gain more if the disk works while the next ones arrive.
    fn gathering_wait(&mut self, now: Instant) -> Option<(Instant, u32)> {
        let may_wait = !self.urgent && self.bytes <= SMALL_BYTES;
        may_wait.then(|| self.gathering.wait(now, self.messages))?
    }

    fn is_small(&mut self) -> bool {
        !self.urgent
            && (1..=SMALL_MESSAGES).contains(&self.messages)
            && self.bytes <= SMALL_BYTES
            && self.jobs.len() <= SMALL_JOBS
            && self.sync_pacer.is_quick()
            && self.gathering_wait(Instant::now()).is_none()
    }

    fn take(&mut self, now: Instant) -> Vec<LogJob> {
        self.syncing_messages = std::mem::take(&mut self.messages);
        self.gathering.taken(now, self.syncing_messages);
        self.urgent = false;
        (self.since, self.written) = (None, None);
        self.bytes = 0;
        self.take_first(self.jobs.len())
    }

    fn take_first(&mut self, count: usize) -> Vec<LogJob> {
        let later = self.jobs.split_off(count);
        let mut jobs = std::mem::replace(&mut self.jobs, later);
        self.omissions.taken(&mut jobs);
        jobs
    }

    /// The part of `bytes` that belongs to this job and the later ones.
    fn bytes_from(&self, first: usize) -> u64 {
        let entry_bytes = |job: &LogJob| match job {
            LogJob::Append(entry) => entry.disk_bytes(),
            _ => 0,
        };
        let whole: u64 = self.jobs[first..].iter().map(entry_bytes).sum();
        whole - self.omissions.spared_from(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{LogShard, LogTime, Term};
    use crate::log_entry::LogEntryBuilder;

    const QUICK: Duration = Duration::from_micros(50);

    fn entry(number: u64, bytes: usize) -> LogEntry {
        let mut builder = LogEntryBuilder::new();
        builder.push_facts(&vec![7; bytes]).expect("it is small");
        builder.finish(LogIndex::new(number), LogShard::new(1), Term(0), LogTime(0))
    }

    #[test]
    fn the_log_thread_is_busy_from_one_wait_to_the_next() {
        let queue = LogQueue::new(Duration::ZERO, false);
        assert!(queue.busy_since().is_none());
        queue.push(LogJob::Append(entry(1, 100)), JobPriority::Soon);
        assert!(queue.wait(IdleWork::Nothing) == WakeReason::Jobs);
        queue.take();
        assert!(queue.busy_since().is_some());
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| queue.wait(IdleWork::Nothing));
            while queue.busy_since().is_some() {
                assert!(!thread.is_finished());
            }
            queue.request_idle_work();
        });
        assert!(queue.busy_since().is_some());
    }

    #[test]
    fn only_a_small_group_on_a_quick_disk_is_for_the_owner() {
        let queue = LogQueue::new(Duration::ZERO, false);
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
    fn a_sync_is_awaited_from_the_first_confirm_in_its_group_to_its_end() {
        let queue = LogQueue::new(Duration::ZERO, false);
        for (priority, is_awaited) in [(JobPriority::Lazy, false), (JobPriority::Confirms(1), true)]
        {
            queue.push(LogJob::Append(entry(1, 100)), priority);
            assert_eq!(queue.is_syncing_awaited(), is_awaited);
            queue.take();
            assert_eq!(queue.is_syncing_awaited(), is_awaited);
            queue.synced(1, QUICK);
            assert!(!queue.is_syncing_awaited());
        }
    }

    #[test]
    fn lazy_entries_are_synced_with_the_next_group_or_when_they_are_old_or_many() {
        use GroupNeed::{Sync, Write};
        let (queue, start) = (LogQueue::new(Duration::ZERO, false), Instant::now());
        let need = |queue: &LogQueue, priority, bytes, ms| {
            queue.push(LogJob::Append(entry(1, bytes)), priority);
            queue.take_with_need(start + Duration::from_millis(ms)).1
        };
        let lazy = |bytes, ms| need(&queue, JobPriority::Lazy, bytes, ms);
        assert_eq!(
            [lazy(9, 0), lazy(9, 499), lazy(9, 500)],
            [Write, Write, Sync]
        );
        assert_eq!([lazy(100_000, 501), lazy(100_000, 502)], [Write, Sync]);
        assert_eq!(lazy(9, 503), Write);
        assert_eq!(need(&queue, JobPriority::Confirms(1), 9, 504), Sync);
        assert_eq!(lazy(9, 1003), Write);
        queue.hurry();
        assert_eq!(queue.take_with_need(start).1, Sync);
        let of_member = LogQueue::new(Duration::ZERO, true);
        assert_eq!(need(&of_member, JobPriority::Lazy, 9, 0), Sync);
    }

    #[test]
    fn a_write_ends_before_a_young_entry_whose_record_may_be_omitted() {
        let (queue, start) = (LogQueue::new(Duration::ZERO, false), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let (shard, slot) = (LogShard::new(1), crate::ids::RecordSlot::new(0));
        let push = |number, ms| {
            let mut builder = LogEntryBuilder::new();
            builder.push_record(&[&[7; 70_000]]).expect("it is small");
            let entry = builder.finish(LogIndex::new(number), shard, Term(0), LogTime(0));
            queue.push(LogJob::Append(entry), JobPriority::Lazy);
            queue.expect_omissions(1, at(ms));
        };
        let omit = |number| {
            let id = RecordId::new(shard, LogIndex::new(number), slot);
            queue.omit(id, b"gone").is_some()
        };
        // Whether each entry has an omission.
        let take = |ms| {
            let (jobs, need) = queue.take_with_need(at(ms));
            let omits = |job: &LogJob| matches!(job, LogJob::AppendWithout(..));
            (Vec::from_iter(jobs.iter().map(omits)), need)
        };
        (1..=5).for_each(|number| push(number, number));
        assert!(omit(1) && omit(2) && omit(4));
        assert_eq!(take(11), (vec![true, true], GroupNeed::Write));
        assert!(!omit(2) && omit(3));
        assert_eq!(take(13), (vec![true, true], GroupNeed::Write));
        push(6, 14);
        assert_eq!(take(15), (vec![false, false], GroupNeed::Sync));
        assert!(!omit(6));
        // No confirm waits for an omission.
        push(7, 20);
        queue.push(LogJob::Append(entry(8, 9)), JobPriority::Confirms(1));
        assert_eq!(take(20), (vec![false, false], GroupNeed::Sync));
    }

    #[test]
    fn lazy_entries_that_are_hurried_count_as_awaited() {
        let queue = LogQueue::new(Duration::ZERO, false);
        queue.synced(1, QUICK);
        queue.hurry();
        assert!(!queue.is_small(), "nothing waits");
        queue.push(LogJob::Append(entry(1, 100)), JobPriority::Lazy);
        queue.lock().sleep_state = SleepState::UntilUrgent;
        queue.hurry();
        assert!(queue.is_small() && queue.lock().sleep_state == SleepState::Awake);
    }
}
