//! The work of the log thread: [`LogThread::drain`] is one group commit. It runs on its own thread,
//! or in the caller for simulations. The owner of the store may commit small groups itself
//! ([`LogThread::commit_small`]). A group that [finds no space](crate::refusals) stays here, and later jobs join it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::api::SearchAnswer;
use crate::checkpoint::{CheckpointFile, CheckpointShard};
use crate::error::{LoadError, StoreError};
use crate::ids::{EntryStamp, LogIndex, LogShard, PageFileSlot, WriteNumber};
use crate::key_index::KeyIndexRequest;
use crate::known_damage::DamagedPart;
use crate::loaded_record::LoadedRecords;
use crate::log_entry::LogEntry;
use crate::log_queue::{GroupNeed, IdleWork, LogJob, LogQueue, WakeReason};
use crate::log_writer::LogWriter;
use crate::page_file::PageSlotSet;
use crate::page_writer::PageWriter;
use crate::refusals::SpaceRefusals;
use crate::segment::SegmentTable;
use crate::spare_segments::SpareSegments;
use crate::sync_record::{self, LastEntry, SyncRecord};
use crate::tasks::{EntriesTicket, StateEncoder, StoreTask, StoreTasks};
use crate::truncation::LogTruncation;

/// Called from a thread of the store when there are events to poll.
pub type StoreWaker = Arc<dyn Fn() + Send + Sync>;

/// Events from the store's threads to its owner.
pub(crate) enum StoreEvent {
    /// The last durable write, and the last index that it left in each shard that changed.
    Synced(WriteNumber, Vec<(LogShard, LogIndex)>),
    MemberWritten,
    Entries {
        ticket: EntriesTicket,
        entries: Result<Vec<LogEntry>, LoadError>,
    },
    PagesWritten(Vec<PageFileSlot>),
    Loaded {
        ticket: EntriesTicket,
        records: LoadedRecords,
    },
    PageLoaded {
        tag: u64,
        slot: PageFileSlot,
        page: Result<Arc<[u8]>, LoadError>,
    },
    Found {
        ticket: EntriesTicket,
        found: Result<SearchAnswer, StoreError>,
    },
    KeyIndexFailed(StoreError),
    Checkpointed {
        state_bytes: usize,
    },
    CheckpointFailed(StoreError),
    Compacted {
        bytes_before: u64,
        bytes_after: u64,
    },
    CompactionAbandoned,
    CompactionFailed(StoreError),
    Damaged(DamagedPart, StoreError),
    /// Sectors of a file that the device cannot read.
    GivenUp(String, Vec<u64>),
    PageUnwritable(PageFileSlot),
    Examined,
    DiskFull,
    DiskFreed,
    Fault(StoreError),
}

/// Events that the owner has not polled yet.
pub(crate) struct StoreEvents {
    events: Mutex<Vec<StoreEvent>>,
    waker: StoreWaker,
    /// Set while the owner waits for `arrived`. Changed only under the lock of `events`.
    is_awaited: AtomicBool,
    arrived: Condvar,
}

impl StoreEvents {
    pub fn new(waker: StoreWaker) -> StoreEvents {
        StoreEvents {
            events: Mutex::new(Vec::new()),
            waker,
            is_awaited: AtomicBool::new(false),
            arrived: Condvar::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<StoreEvent>> {
        self.events.lock().expect("no holder of the outbox panics")
    }

    pub fn push(&self, event: StoreEvent) {
        let mut events = self.lock();
        let first = events.is_empty();
        events.push(event);
        let is_awaited = self.is_awaited.load(Ordering::Relaxed);
        drop(events);
        if first {
            (self.waker)();
        }
        if is_awaited {
            self.arrived.notify_one();
        }
    }

    /// Blocks until there is an event, at most for `limit`.
    pub fn wait(&self, limit: Duration) {
        let events = self.lock();
        self.is_awaited.store(true, Ordering::Relaxed);
        let waited = self
            .arrived
            .wait_timeout_while(events, limit, |events| events.is_empty());
        let _events = waited.expect("no holder of the outbox panics");
        self.is_awaited.store(false, Ordering::Relaxed);
    }

    /// For an owner that polls next anyway.
    fn push_without_wake(&self, event: StoreEvent) {
        self.lock().push(event);
    }

    pub fn take(&self) -> Vec<StoreEvent> {
        std::mem::take(&mut *self.lock())
    }
}

/// The owner's part of a checkpoint.
pub(crate) struct CheckpointRequest {
    pub encode: StateEncoder,
    pub shards: Vec<CheckpointShard>,
    pub pages: PageSlotSet,
}

/// The jobs that were taken from the queue, until they are durable.
#[derive(Default)]
pub(crate) struct LogGroup {
    entries: Vec<LogEntry>,
    /// The log writer has this many of the entries.
    written: usize,
    /// Those that the log writer does not have, each with the number of entries before it.
    truncations: VecDeque<(usize, LogTruncation)>,
    /// The number of entries and truncations.
    writes: u64,
    messages: u32,
    lasts: BTreeMap<LogShard, EntryStamp>,
    /// The active segment before the group.
    segment: Option<u32>,
    checkpoint: Option<Box<CheckpointRequest>>,
}

impl LogGroup {
    fn push(&mut self, entry: LogEntry) {
        self.writes += 1;
        self.messages += entry.messages() as u32;
        self.lasts.insert(entry.shard(), entry.stamp());
        self.entries.push(entry);
    }
}

/// The state of the log thread. Jobs may be taken from the queue only while holding it.
pub(crate) struct LogThread {
    pub log: LogWriter,
    pub group: LogGroup,
    pub pages: Arc<PageWriter>,
    pub spares: Arc<SpareSegments>,
    pub refusals: Arc<SpaceRefusals>,
    pub table: Arc<Mutex<SegmentTable>>,
    pub queue: Arc<LogQueue>,
    pub tasks: Arc<StoreTasks>,
    pub outbox: Arc<StoreEvents>,
    pub next_checkpoint: u64,
    pub last_write: WriteNumber,
    /// `None`: the disk had no space for it.
    pub record: Option<Arc<SyncRecord>>,
    /// What the record has: the position of the last group commit, and the last entry.
    pub recorded: (u64, LastEntry),
    pub unmarked: bool,
    /// After a failure: nothing more is written.
    pub failed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogThreadNext {
    Continue,
    End,
}

impl LogThread {
    /// The main loop of the log thread.
    pub fn run(engine: &Mutex<LogThread>) {
        let lock = || engine.lock().expect("no holder of the log panics");
        let (queue, outbox) = {
            let engine = lock();
            (engine.queue.clone(), engine.outbox.clone())
        };
        let mut rest = lock().idle_work();
        loop {
            let wake = queue.wait(rest);
            let mut engine = lock();
            if engine.failed {
                return;
            }
            let outcome = match wake {
                WakeReason::Jobs => {
                    let (jobs, need) = queue.take_with_need(Instant::now());
                    engine.drain_for(need, jobs, &|event| outbox.push(event))
                }
                // The owner committed a small group in the meantime: the idle time starts again.
                WakeReason::Idle if queue.is_running() => Ok(LogThreadNext::Continue),
                WakeReason::Idle => engine.idle().map(|()| LogThreadNext::Continue),
            };
            match outcome {
                Ok(LogThreadNext::Continue) => rest = engine.idle_work(),
                Ok(LogThreadNext::End) => return,
                Err(fault) => {
                    engine.failed = true;
                    return outbox.push(StoreEvent::Fault(fault));
                }
            }
        }
    }

    fn idle_work(&self) -> IdleWork {
        match (self.unmarked, self.spares.is_full()) {
            _ if self.is_waiting() => IdleWork::Full,
            (true, _) => IdleWork::Unmarked,
            (false, true) => IdleWork::Full,
            (false, false) => IdleWork::Nothing,
        }
    }

    fn is_waiting(&self) -> bool {
        self.refusals.is_log_waiting.load(Ordering::Relaxed)
    }

    /// Commits the waiting jobs if they are a small group; `false` leaves them to the log thread.
    pub fn commit_small(&mut self) -> bool {
        if self.failed || self.is_waiting() {
            return false;
        }
        let Some(jobs) = self.queue.take_small(self.log.room()) else {
            return false;
        };
        let outbox = self.outbox.clone();
        let was_marked = !self.unmarked;
        if let Err(fault) = self.drain(jobs, &|event| outbox.push_without_wake(event)) {
            self.failed = true;
            outbox.push_without_wake(StoreEvent::Fault(fault));
        }
        if was_marked || self.is_waiting() {
            // The log thread sleeps without a deadline, but must write a mark when traffic pauses.
            self.queue.request_idle_work();
        }
        true
    }

    /// One group commit: writes all jobs, syncs once, reports to the owner, prepares the next
    /// segment.
    pub fn drain(
        &mut self,
        jobs: Vec<LogJob>,
        report: &dyn Fn(StoreEvent),
    ) -> Result<LogThreadNext, StoreError> {
        self.drain_for(GroupNeed::Sync, jobs, report)
    }

    /// Entries that are only written stay in the group.
    fn drain_for(
        &mut self,
        need: GroupNeed,
        jobs: Vec<LogJob>,
        report: &dyn Fn(StoreEvent),
    ) -> Result<LogThreadNext, StoreError> {
        let mut pages = Vec::new();
        let mut next = LogThreadNext::Continue;
        let group = &mut self.group;
        for job in jobs {
            match job {
                LogJob::Append(entry) => group.push(entry),
                LogJob::AppendWithout(entry, omitted) => group.push(entry.without(omitted)),
                LogJob::Truncate(truncation) => {
                    group.writes += 1;
                    group.lasts.insert(truncation.shard, truncation.kept);
                    let before = group.entries.len();
                    group.truncations.push_back((before, truncation));
                }
                LogJob::Page(slot, bytes) => pages.push((slot, bytes)),
                LogJob::Release(slots) => self.pages.file.release(&slots),
                LogJob::Checkpoint(order) => group.checkpoint = Some(order),
                LogJob::Vital(index) => {
                    (self.record.iter()).for_each(|record| record.set_vital(index));
                }
                LogJob::CheckActiveFile => self.log.leave_deleted_file(),
                LogJob::EndSegment(key) => self.log.leave_segment(key),
                LogJob::Close => next = LogThreadNext::End,
            }
        }
        if next == LogThreadNext::End {
            self.refusals.may_wait.store(false, Ordering::Relaxed);
        }
        // A group that has waited for space may have awaited entries.
        if need == GroupNeed::Sync || self.is_waiting() {
            self.write_or_wait(|this| this.commit(report))?;
        } else {
            self.write_or_wait(LogThread::write)?;
        }
        if !pages.is_empty() {
            self.write_pages(pages)?;
        }
        self.order_checkpoint();
        if next == LogThreadNext::End {
            self.write_or_wait(LogThread::close)?;
        } else if self.spares.is_short() && !self.spares.is_full() {
            self.tasks.push(StoreTask::Refill);
        }
        Ok(next)
    }

    /// Runs a step that can be repeated. If it finds no space, the log waits.
    fn write_or_wait(
        &mut self,
        mut step: impl FnMut(&mut LogThread) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        // The first attempt is apart, so that it costs no clone.
        let outcome = match step(self) {
            Err(error) if error.is_full() => {
                let (refusals, mut first) = (self.refusals.clone(), Some(error));
                refusals.with_reserve(|| first.take().map_or_else(|| step(self), Err))
            }
            outcome => outcome,
        };
        let waits = matches!(&outcome, Err(error) if self.refusals.may_wait_after(error));
        self.refusals.is_log_waiting.store(waits, Ordering::Relaxed);
        if waits { Ok(()) } else { outcome }
    }

    /// Writes the part of the group that the log writer does not have.
    fn write(&mut self) -> Result<(), StoreError> {
        let group = &mut self.group;
        if group.writes > 0 {
            group.segment.get_or_insert(self.log.segment());
        }
        loop {
            let truncation = group.truncations.front();
            let end = truncation.map_or(group.entries.len(), |(end, _)| *end);
            while group.written < end {
                group.written += self.log.write_some(&group.entries[group.written..end])?;
                // Each header says what a mark would.
                self.unmarked = false;
            }
            let Some((_, truncation)) = truncation else {
                // Even without entries, a mark may have been refused.
                return self.log.catch_up(0);
            };
            self.log.truncate(*truncation)?;
            group.truncations.pop_front();
        }
    }

    /// Writes and syncs the group.
    fn commit(&mut self, report: &dyn Fn(StoreEvent)) -> Result<(), StoreError> {
        self.write()?;
        let group = &mut self.group;
        let Some(segment) = group.segment else {
            return Ok(());
        };
        let start = Instant::now();
        self.log.sync()?;
        self.queue.synced(group.messages, start.elapsed());
        let last = group.lasts.get(&sync_record::SHARD).copied();
        self.record_sync(last.map(LastEntry::from))?;
        if self.log.segment() > segment {
            self.tasks.request_key_index(KeyIndexRequest::Build);
        }
        self.unmarked = true;
        let group = &mut self.group;
        self.last_write.0 += group.writes;
        let lasts = std::mem::take(&mut group.lasts).into_iter();
        let lasts = lasts.map(|(shard, last)| (shard, last.index));
        report(StoreEvent::Synced(self.last_write, lasts.collect()));
        group.entries.clear();
        (group.written, group.writes, group.messages, group.segment) = (0, 0, 0, None);
        Ok(())
    }

    fn close(&mut self) -> Result<(), StoreError> {
        self.log.close()?;
        match &self.record {
            Some(record) => record.close(self.recorded.0, self.recorded.1),
            None => Ok(()),
        }
    }

    fn record_sync(&mut self, last: Option<LastEntry>) -> Result<(), StoreError> {
        self.recorded = (self.log.synced(), last.unwrap_or(self.recorded.1));
        if let Some(record) = &self.record
            && record.write(self.recorded.0, self.recorded.1)?
        {
            let task = StoreTask::SyncRecord(record.clone());
            self.tasks.push_timed(task, sync_record::SYNC_DELAY);
        }
        Ok(())
    }

    /// Does idle work.
    pub fn idle(&mut self) -> Result<(), StoreError> {
        // Without work there is no sync that notices a lost lock, and clients would stay connected
        // here.
        self.log.verify()?;
        let outbox = self.outbox.clone();
        let has_waited = self.is_waiting();
        self.write_or_wait(|this| {
            if has_waited {
                this.commit(&|event| outbox.push(event))?;
            }
            if this.record.as_ref().is_some_and(|record| record.is_lost()) {
                this.record_sync(None)?;
            }
            if this.unmarked {
                this.log.mark()?;
                this.unmarked = false;
            }
            Ok(())
        })?;
        self.order_checkpoint();
        if self.spares.is_full() {
            self.tasks.push(StoreTask::Refill);
        }
        Ok(())
    }

    /// Pages that find no space stay in memory, and checkpoints fail meanwhile.
    fn write_pages(&self, pages: Vec<(PageFileSlot, Arc<[u8]>)>) -> Result<(), StoreError> {
        let needs_sync = self.pages.add(pages);
        let written = self.refusals.with_reserve(|| self.pages.write());
        if needs_sync {
            self.tasks.push(StoreTask::SyncPages);
        }
        match written {
            Err(error) if error.is_full() => Ok(()),
            written => written,
        }
    }

    fn order_checkpoint(&mut self) {
        if !self.is_waiting()
            && let Some(order) = self.group.checkpoint.take()
        {
            self.prepare_checkpoint(*order);
        }
    }

    /// Everything that the state contains is durable: lazy entries were written and synced with
    /// the same group.
    fn prepare_checkpoint(&mut self, order: CheckpointRequest) {
        let synced_to = self.log.synced();
        let table = self.table.lock().expect("no holder of the table panics");
        let mut replay_from = synced_to;
        for (shard, last) in table.lasts() {
            let row = order.shards.iter().find(|row| row.shard == shard);
            let applied = row.map_or(LogIndex::ZERO, |row| row.applied);
            if applied >= last {
                continue;
            }
            // The first entry that replay needs; missing indexes below it were applied long ago.
            let from = table.find(shard, applied.next());
            replay_from = replay_from.min(from.map_or(0, |point| point.base + point.offset));
        }
        let mut segments: Vec<_> = table.segments.iter().cloned().collect();
        let is_replicated = table.is_replicated;
        drop(table);
        for segment in &mut segments {
            segment.forget_points();
        }
        let CheckpointRequest {
            encode,
            shards,
            pages,
        } = order;
        let sequence = self.next_checkpoint;
        self.next_checkpoint += 1;
        let file = Box::new(CheckpointFile {
            sequence,
            is_replicated,
            replay_from,
            synced_to,
            shards,
            segments,
            pages,
            state: Vec::new(),
        });
        self.tasks.push(StoreTask::Checkpoint(file, encode));
    }
}
