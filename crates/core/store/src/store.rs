//! The store's interface to its owner. Only opening and closing block, and [`Store::commit`] for
//! the time of one sync on a fast disk.

mod checked;
mod checkpoint_pace;
mod compaction;
mod completions;
mod driver;
mod examination;
mod member_writer;
mod replication;
mod search;
mod space;

use std::collections::VecDeque;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

pub use self::checked::CheckedStore;
pub use self::compaction::CompactionCandidate;
use self::driver::StoreDriver;
use self::member_writer::MemberWriter;
pub use self::space::{SegmentHold, SegmentSpace, StoreSpace};
use crate::api::{
    AppendDurability, Completion, EntryClass, RecoveredStore, ShardCheckpoint, StoreOptions,
};
use crate::backup::KeptCheckpoints;
use crate::cache::{ReadCache, TailCache};
use crate::checkpoint::CheckpointShard;
use crate::disk::Disk;
use crate::disk_account::{DiskAccount, DiskFigures};
use crate::doubt;
use crate::error::{AppendError, StoreError};
use crate::failed_places::FailedPlacesFile;
use crate::floor::WholeLog;
use crate::format::SEGMENT_HEADER_BYTES;
use crate::ids::{
    EntryStamp, LogIndex, LogShard, LogTime, NodeId, PageFileSlot, RecordId, Term, WriteNumber,
};
use crate::key_index::KeyIndex;
use crate::known_damage::KnownDamage;
use crate::loaded_record::{LoadedRecord, RecordBuffer};
use crate::log_entry::LogEntry;
use crate::log_queue::{JobPriority, LogJob, LogQueue};
use crate::log_thread::{CheckpointRequest, LogGroup, LogThread, StoreEvent, StoreEvents};
use crate::log_writer::LogWriter;
use crate::page_file::{PAGE_BYTES, PageAllocator, PageSlotSet};
use crate::page_writer::PageWriter;
use crate::pool::StorePool;
use crate::readable_disk::ReadableDisk;
use crate::record_reader::RecordReader;
use crate::recovery::CutEnd;
use crate::refusals::SpaceRefusals;
use crate::retired::{RetiredSegment, RetiredSegments};
use crate::scrub::LogScrub;
use crate::segment::{SegmentTable, ShardRange, seal_room};
use crate::spare_segments::SpareSegments;
use crate::sync_record::{self, LastEntry, SyncRecord};
use crate::tasks::{EntriesTicket, StoreTask, StoreTasks};
use crate::truncation::TruncationHistory;

/// Building the key index starts later, so that it does not compete with the other reads of a
/// start.
const KEY_INDEX_DELAY: Duration = Duration::from_secs(1);

#[derive(Default)]
struct ShardLog {
    end: EntryStamp,
    synced: LogIndex,
    /// Awaited entries that are not durable yet.
    awaited: VecDeque<LogIndex>,
    /// A checkpoint contains the entries up to this one.
    checkpointed: LogIndex,
    floor: LogIndex,
    truncations: TruncationHistory,
}

/// The log, its pages and its checkpoints. Owned by one thread.
pub struct Store {
    node: NodeId,
    shards: Vec<ShardLog>,
    last_write: WriteNumber,
    synced_write: WriteNumber,
    last_truncation: WriteNumber,
    whole: Arc<WholeLog>,
    /// `None`: a single node.
    member: Option<MemberWriter>,
    cut_end: Option<CutEnd>,
    doubt: Option<LastEntry>,
    pub(crate) damage: Vec<KnownDamage>,
    pub(crate) failed_places: Arc<FailedPlacesFile>,
    /// See [`Store::entry_without_records`].
    without_records: Vec<LogEntry>,
    account: Arc<DiskAccount>,
    tail: TailCache,
    reads: ReadCache,
    pub(crate) pages: PageAllocator,
    pub(crate) queue: Arc<LogQueue>,
    tasks: Arc<StoreTasks>,
    outbox: Arc<StoreEvents>,
    pub(crate) table: Arc<Mutex<SegmentTable>>,
    pub(crate) kept: Arc<Mutex<KeptCheckpoints>>,
    retired: Arc<RetiredSegments>,
    spares: Arc<SpareSegments>,
    refusals: Arc<SpaceRefusals>,
    disk: Arc<dyn Disk>,
    /// It lies below `disk`.
    readable: ReadableDisk,
    compacting: bool,
    driver: StoreDriver,
    segment_bytes: u64,
    /// Something awaited was appended since the last [`Store::commit`].
    uncommitted: bool,
    full: bool,
    is_short_of_space: bool,
    poisoned: bool,
    checkpoint_bytes: u64,
    bytes_since_checkpoint: u64,
    checkpointing: bool,
    last_checkpoint: Option<LogTime>,
    /// Of the newest checkpoint.
    state_bytes: usize,
    appended_bytes: u64,
}

impl Store {
    /// Opens the store with a log thread and a small pool.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: StoreOptions,
    ) -> Result<(Store, RecoveredStore), StoreError> {
        CheckedStore::read(disk, options)?.open()
    }

    /// Opens the store without threads: the caller runs its work with [`Store::step`].
    pub fn open_manual(
        disk: Arc<dyn Disk>,
        options: StoreOptions,
    ) -> Result<(Store, RecoveredStore), StoreError> {
        CheckedStore::read_manual(disk, options)?.open()
    }

    fn start(checked: CheckedStore) -> Result<(Store, RecoveredStore), StoreError> {
        let CheckedStore {
            log,
            readable,
            member,
            options,
            tail,
            without_records,
            drive,
        } = checked;
        let segment_bytes = options.segment_bytes.next_multiple_of(SEGMENT_HEADER_BYTES);
        assert!(
            segment_bytes > SEGMENT_HEADER_BYTES + 2 * seal_room(segment_bytes),
            "a segment has room for log entries beside its header and its seal"
        );
        // The log, the pool and their files share this disk, and keep the lock until the store
        // ends.
        let disk = log.disk();
        let cut_end = log.cut_end().cloned();
        let doubt = match &member {
            Some(file) => doubt::recover(&*disk, &file.record(), cut_end.as_ref())?,
            None => None,
        };
        let damage = (member.as_ref()).map_or_else(Vec::new, |_| log.passed_damage().to_vec());
        let failed = log.failed.clone();
        let mut opened = log.recover(options.new_node_id)?;
        if let Some(file) = &member {
            file.repair()?;
        }
        let whole = Arc::new(WholeLog::new(member.is_some()));
        let node = opened.node;
        let pages = Arc::new(opened.pages);
        let account = Arc::new(DiskAccount::default());
        let outbox = Arc::new(StoreEvents::new(options.waker));
        let page_writer = Arc::new(PageWriter::new(
            pages.clone(),
            account.clone(),
            outbox.clone(),
        ));
        let spares = Arc::new(SpareSegments::open(disk.clone(), segment_bytes)?);
        let table = Arc::new(Mutex::new(opened.table));
        let log = LogWriter::begin(
            disk.clone(),
            node,
            table.clone(),
            spares.clone(),
            account.clone(),
            segment_bytes,
            opened.upcoming,
        )?;
        let last = opened.ends[sync_record::SHARD.number() as usize].into();
        let record = SyncRecord::begin(&*disk, node, opened.upcoming.base, last)?;
        let checkpoint = opened.kept.last_mut().map(|checkpoint| {
            let state = std::mem::take(&mut checkpoint.state);
            checkpoint.recovered(state)
        });
        let page_maps = opened
            .kept
            .iter()
            .map(|checkpoint| checkpoint.pages.clone())
            .collect();
        let state_bytes = checkpoint.as_ref().map_or(0, |newest| newest.state.len());
        let retired = Arc::new(RetiredSegments::default());
        for key in opened.retired {
            let mut listed = opened.kept.iter().flat_map(|kept| &kept.segments);
            let segment = listed.find(|segment| segment.key == key);
            (retired.lock().listed).extend(segment.map(RetiredSegment::from));
        }
        let kept = Arc::new(Mutex::new(KeptCheckpoints::new(opened.kept)));
        let slots = PageAllocator::recovered(pages.slots()?, page_maps);
        let queue = Arc::new(LogQueue::new(options.sync_pause_max, member.is_some()));
        let tasks = Arc::new(StoreTasks::default());
        let refusals = Arc::new(SpaceRefusals::new(spares.clone(), outbox.clone()));
        tasks.push(StoreTask::Refill);
        if let Some(pace) = options.scrub {
            let scrub = Box::new(LogScrub::new(pace));
            tasks.push_timed(StoreTask::Scrub(scrub), pace.first_delay());
        }
        let index = KeyIndex::new(
            disk.clone(),
            node,
            table.clone(),
            spares.clone(),
            options.keys,
        );
        tasks.return_index(Box::new(index), Some(KEY_INDEX_DELAY));
        let engine = LogThread {
            log,
            group: LogGroup::default(),
            pages: page_writer.clone(),
            refusals: refusals.clone(),
            spares: spares.clone(),
            table: table.clone(),
            queue: queue.clone(),
            tasks: tasks.clone(),
            outbox: outbox.clone(),
            next_checkpoint: opened.next_checkpoint,
            last_write: WriteNumber(0),
            record: record.map(Arc::new),
            recorded: (opened.upcoming.base, last),
            unmarked: false,
            failed: false,
        };
        let pool = StorePool {
            disk: disk.clone(),
            readable: readable.clone(),
            node,
            reader: RecordReader::new(disk.clone(), node, table.clone()),
            account: account.clone(),
            pages,
            page_writer,
            spares: spares.clone(),
            refusals: refusals.clone(),
            table: table.clone(),
            tasks: tasks.clone(),
            outbox: outbox.clone(),
            kept: kept.clone(),
            whole: whole.clone(),
            retired: retired.clone(),
            next_generation: AtomicU32::new(opened.next_generation),
            compaction_bytes_per_second: options.compaction_bytes_per_second,
            compaction_slice_bytes: options.compaction_slice_bytes,
        };
        let shard = |end: &EntryStamp| ShardLog {
            end: *end,
            synced: end.index,
            ..ShardLog::default()
        };
        let mut shards: Vec<_> = opened.ends.iter().map(shard).collect();
        for (shard, applied) in checkpoint.iter().flat_map(|newest| &newest.applied) {
            shards[shard.number() as usize].checkpointed = *applied;
        }
        let mut store = Store {
            node,
            shards,
            last_write: WriteNumber(0),
            synced_write: WriteNumber(0),
            last_truncation: WriteNumber(0),
            whole,
            member: None,
            cut_end,
            doubt,
            damage,
            failed_places: FailedPlacesFile::new(failed.clone()),
            without_records,
            account,
            tail,
            reads: ReadCache::new(options.read_bytes_max),
            pages: slots,
            queue,
            tasks,
            outbox,
            table,
            kept,
            retired,
            spares,
            refusals: refusals.clone(),
            disk,
            readable,
            compacting: false,
            driver: drive(engine, pool)?,
            segment_bytes,
            uncommitted: false,
            full: false,
            poisoned: false,
            checkpoint_bytes: options.checkpoint_bytes,
            bytes_since_checkpoint: opened.replay_bytes,
            checkpointing: false,
            last_checkpoint: None,
            state_bytes,
            appended_bytes: 0,
            is_short_of_space: false,
        };
        store.update_floors();
        let record = member.as_ref().map(|file| file.record());
        let writer = |file| match store.driver {
            StoreDriver::Threads(..) => MemberWriter::thread(file, store.outbox.clone(), refusals),
            StoreDriver::Manual(..) => Ok(MemberWriter::Manual(file, Vec::new(), refusals)),
        };
        store.member = member.map(writer).transpose()?;
        store.recall_failures(failed);
        Ok((
            store,
            RecoveredStore {
                node,
                member: record,
                checkpoint,
                replay: opened.replay,
                notes: opened.notes,
            },
        ))
    }

    pub fn node(&self) -> NodeId {
        self.node
    }

    /// What this start has cut off, unless that was a torn write.
    pub fn cut_end(&self) -> Option<&CutEnd> {
        self.cut_end.as_ref()
    }

    /// The index of the last appended or recovered entry.
    pub fn last_index(&self, shard: LogShard) -> LogIndex {
        self.state(shard).end.index
    }

    /// New entries of the shard must not have an earlier time.
    pub fn last_time(&self, shard: LogShard) -> LogTime {
        self.state(shard).end.time
    }

    pub fn last_term(&self, shard: LogShard) -> Term {
        self.state(shard).end.term
    }

    /// The average duration of recent syncs; `None` before the first one.
    pub fn sync_time(&self) -> Option<Duration> {
        self.queue.sync_time()
    }

    /// So many unsynced bytes keep the disk busy. More would only delay the confirms of others.
    #[inline]
    pub fn admitted_bytes(&self) -> usize {
        self.account.admitted_bytes()
    }

    pub fn disk_figures(&self) -> DiskFigures {
        self.account.figures(self.disk.now())
    }

    /// Concerns the next entry of shard 0. If a single node later loses it with the end of its log, the start is
    /// refused.
    pub fn mark_next_as_vital(&mut self) {
        let next = self.last_index(sync_record::SHARD).next();
        self.queue.push(LogJob::Vital(next), JobPriority::Lazy);
    }

    /// For how long the log thread has waited for its disk, if that is so long that the disk hangs.
    pub fn stall(&self) -> Option<Duration> {
        const STALL_MIN: Duration = Duration::from_secs(5);
        Some(self.queue.busy_since()?.elapsed()).filter(|it| *it >= STALL_MIN)
    }

    /// The last entry of the shard that may be applied: all awaited entries up to it are durable.
    pub fn ready(&self, shard: LogShard) -> LogIndex {
        let state = self.state(shard);
        match state.awaited.front() {
            Some(first) => LogIndex::new(first.number() - 1),
            None => state.end.index,
        }
    }

    fn state(&self, shard: LogShard) -> &ShardLog {
        &self.shards[shard.number() as usize]
    }

    /// Appends an entry. Its records can be read at once. Awaited entries become durable after the
    /// next [`Store::commit`], lazy ones without it.
    ///
    /// # Panics
    /// If the entry does not follow the shard's last one in index, term and time, or if its kind
    /// is not [appendable](crate::LogEntryKind::is_appendable).
    pub fn append(
        &mut self,
        entry: LogEntry,
        durability: AppendDurability,
        class: EntryClass,
    ) -> Result<(), AppendError> {
        if self.poisoned {
            return Err(AppendError::Poisoned);
        }
        if self.full && class == EntryClass::Ordinary {
            return Err(AppendError::DiskFull);
        }
        let state = &mut self.shards[entry.shard().number() as usize];
        let follows = entry.index() == state.end.index.next()
            && entry.time() >= state.end.time
            && entry.term() >= state.end.term;
        assert!(follows, "{entry:?} does not follow {:?}", state.end);
        assert!(entry.kind().is_appendable(), "{entry:?} is the store's own");
        state.end = entry.stamp();
        self.last_write.0 += 1;
        self.bytes_since_checkpoint += entry.disk_bytes();
        self.appended_bytes += entry.disk_bytes();
        let priority = match durability {
            AppendDurability::Awaited => {
                self.uncommitted = true;
                state.awaited.push_back(entry.index());
                JobPriority::Confirms(entry.messages() as u32)
            }
            AppendDurability::Lazy => JobPriority::Lazy,
        };
        self.tail.push(entry.clone());
        self.queue.push(LogJob::Append(entry), priority);
        Ok(())
    }

    /// So many records of the lazy entry that was just appended may be [omitted](Store::omit).
    pub fn expect_omissions(&mut self, records: usize) {
        self.queue.expect_omissions(records, Instant::now());
    }

    /// Writes this record without bytes, and with another meta. Returns the bytes that this spares. `None`: it is too
    /// late, because the log thread has the entry, or because a checkpoint may name the record.
    pub fn omit(&mut self, id: RecordId, meta: &[u8]) -> Option<u64> {
        if id.index() <= self.state(id.shard()).checkpointed {
            return None;
        }
        let spared = self.queue.omit(id, meta)?;
        self.bytes_since_checkpoint = self.bytes_since_checkpoint.saturating_sub(spared);
        Some(spared)
    }

    fn trim(&mut self) {
        let shards = &self.shards;
        self.tail
            .trim(&|shard| shards[shard.number() as usize].synced);
    }

    /// Evicts the durable entries of a shard that nobody will read. `first_needed` gets the oldest cached
    /// entry, and returns the first one to keep.
    pub fn evict_unneeded(
        &mut self,
        shard: LogShard,
        first_needed: impl FnOnce(LogIndex) -> LogIndex,
    ) {
        if let Some(oldest) = self.tail.first(shard) {
            let unsynced = self.shards[shard.number() as usize].synced.next();
            self.tail
                .evict_before(shard, first_needed(oldest).min(unsynced));
        }
    }

    /// Takes the segments out of the page cache that stay on the disk, since they have entries from `low_water` on,
    /// although [nobody will read](Store::evict_unneeded) any of them soon. New segments then get their pages.
    pub fn uncache_unneeded(&mut self, shard: LogShard, low_water: LogIndex) {
        let table = self.table.lock().expect("no holder of the table panics");
        let unneeded = self.tail.unneeded_run(shard);
        for segment in table.segments.iter().filter(|one| one.seal.is_some()) {
            let is_unneeded =
                |own: &&ShardRange| unneeded.start <= own.first && own.last < unneeded.end;
            if let Some(own) = segment.range(shard).filter(is_unneeded) {
                unneeded.start = own.last.next();
                if own.last >= low_water {
                    self.tasks.push(StoreTask::DropCached(segment.key));
                }
            }
        }
    }

    /// A cached record.
    #[inline]
    pub fn record(&self, id: RecordId) -> Option<&[u8]> {
        self.tail
            .record(id)
            .or_else(|| self.reads.record(id).map(|record| &**record))
    }

    /// The memory in which [`Store::record`] finds it.
    pub fn record_buffer(&self, id: RecordId) -> Option<RecordBuffer> {
        let entry = self.tail.entry(id.shard(), id.index());
        (entry.map(LogEntry::record_buffer)).or_else(|| Some(self.reads.record(id)?.buffer()))
    }

    /// Reads records; answered by [`Completion::Loaded`]. Ascending ids share reads.
    pub fn load(&mut self, ids: Vec<RecordId>, tag: u64) {
        let held = |id: RecordId| match self.reads.record(id) {
            Some(record) => Some(record.clone()),
            None => self.tail.record(id).map(LoadedRecord::from),
        };
        let wanted: Vec<_> = ids.into_iter().map(|id| (id, held(id))).collect();
        let ticket = EntriesTicket {
            tag,
            as_of: self.last_write,
        };
        let kept = self.unsynced_truncations();
        self.tasks.push(StoreTask::Load {
            ticket,
            wanted,
            kept,
        });
    }

    /// Writes an index page to a free slot. Durable with the checkpoint that lists it.
    ///
    /// # Panics
    /// If the page has more than [`PAGE_BYTES`] bytes.
    pub fn write_page(&mut self, page: &[u8]) -> PageFileSlot {
        assert!(page.len() <= PAGE_BYTES, "a page has at most 8192 bytes");
        let page: Arc<[u8]> = Arc::from(page);
        let slot = self.pages.take(page.clone());
        self.queue.push(LogJob::Page(slot, page), JobPriority::Lazy);
        slot
    }

    /// Reads a page; answered by [`Completion::PageLoaded`].
    pub fn load_page(&mut self, slot: PageFileSlot, tag: u64) {
        self.pages.read_begun(slot);
        match self.pages.unwritten(slot) {
            Some(page) => {
                let page = Ok(page.clone());
                self.outbox.push(StoreEvent::PageLoaded { tag, slot, page });
            }
            None => self.tasks.push(StoreTask::Page { tag, slot }),
        }
    }

    /// The pages that could not be written. The owner must write them anew and free these slots. Until then, a
    /// checkpoint that names them fails.
    pub fn unwritable_pages(&self) -> Vec<(PageFileSlot, Arc<[u8]>)> {
        self.pages.unwritable()
    }

    /// Frees a page; its slot is reused when no kept checkpoint lists it, and nobody reads it.
    pub fn free_page(&mut self, slot: PageFileSlot) {
        self.pages.free(slot);
    }

    /// Whether [`Store::checkpoint`] should be called now.
    pub fn needs_checkpoint(&self, now: LogTime) -> bool {
        self.checkpoint_due().is_some_and(|at| at <= now)
    }

    /// When the length of the replay calls for a checkpoint. The owner adds those that free [space](Store::space).
    pub fn checkpoint_due(&self) -> Option<LogTime> {
        let is_due = self.bytes_since_checkpoint >= self.checkpoint_bytes;
        let distance_ms =
            checkpoint_pace::distance_ms(self.bytes_since_checkpoint, self.state_bytes);
        let earliest = |last: LogTime| LogTime(last.0 + distance_ms);
        (is_due && self.can_checkpoint()).then(|| self.last_checkpoint.map_or(LogTime(0), earliest))
    }

    /// No checkpoint is being written.
    pub fn can_checkpoint(&self) -> bool {
        !self.checkpointing && !self.poisoned
    }

    /// Writes a checkpoint: `state` contains every entry up to `applied` of each shard, and uses
    /// `pages`. Answered by [`Completion::Checkpointed`] or [`Completion::CheckpointFailed`].
    ///
    /// # Panics
    /// If a checkpoint is being written, or a shard's `applied` lies after its last entry.
    pub fn checkpoint(
        &mut self,
        state: Vec<u8>,
        marks: &[ShardCheckpoint],
        pages: impl IntoIterator<Item = PageFileSlot>,
        now: LogTime,
    ) {
        self.checkpoint_with(move |out| out(&state), marks, pages, now);
    }

    /// Like [`Store::checkpoint`], but the thread that writes the checkpoint also encodes its state.
    /// `encode` passes it on in consecutive parts. It is called again if the disk was full.
    pub fn checkpoint_with(
        &mut self,
        encode: impl Fn(&mut dyn FnMut(&[u8])) + Send + 'static,
        marks: &[ShardCheckpoint],
        pages: impl IntoIterator<Item = PageFileSlot>,
        now: LogTime,
    ) {
        assert!(!self.checkpointing, "one checkpoint at a time");
        let row = |mark: &ShardCheckpoint| {
            let state = &mut self.shards[mark.shard.number() as usize];
            let end = state.end;
            assert!(mark.applied <= end.index, "{mark:?} lies beyond {end:?}");
            state.checkpointed = state.checkpointed.max(mark.applied);
            let ShardCheckpoint {
                shard,
                applied,
                low_water,
                term,
                time,
            } = *mark;
            CheckpointShard {
                shard,
                applied,
                low_water,
                term,
                time,
            }
        };
        let shards = marks.iter().map(row).collect();
        let pages: PageSlotSet = pages.into_iter().collect();
        self.pages.checkpoint_begun(pages.clone());
        self.checkpointing = true;
        self.last_checkpoint = Some(now);
        self.bytes_since_checkpoint = 0;
        let order = CheckpointRequest {
            encode: Box::new(encode),
            shards,
            pages,
        };
        self.queue
            .push(LogJob::Checkpoint(Box::new(order)), JobPriority::Soon);
    }

    /// Memory of the two caches in bytes: newest entries, and records read from disk.
    pub fn cached_bytes(&self) -> (usize, usize) {
        (self.tail.bytes(), self.reads.bytes())
    }

    /// Writes all waiting jobs, seals the log and ends the threads.
    pub fn close(mut self) -> Result<(), StoreError> {
        self.end();
        let faults = self
            .poll()
            .into_iter()
            .find_map(|completion| match completion {
                Completion::Fault(error) => Some(error),
                Completion::Synced { .. }
                | Completion::Entries { .. }
                | Completion::MemberWritten
                | Completion::Loaded { .. }
                | Completion::PageLoaded { .. }
                | Completion::Found { .. }
                | Completion::KeyIndexFailed(_)
                | Completion::Checkpointed
                | Completion::CheckpointFailed(_)
                | Completion::Compacted { .. }
                | Completion::CompactionAbandoned
                | Completion::CompactionFailed(_)
                | Completion::Damaged(_)
                | Completion::DiskFull
                | Completion::DiskFreed => None,
            });
        faults.map_or(Ok(()), Err)
    }
}

impl Drop for Store {
    /// With threads, the same as [`Store::close`]; without, the same as a crash.
    fn drop(&mut self) {
        if let StoreDriver::Threads(_, threads) = &self.driver
            && !threads.is_empty()
        {
            self.end();
        }
    }
}
