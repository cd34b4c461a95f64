//! Stores the records of the volatile shard in memory, and spills them to disk beyond a budget.
//!
//! ```text
//! newest                                                                         oldest
//! | recent: a quarter of the budget | in blocks on disk | kept: the rest of the budget |
//! ```
//!
//! An entry is *recent* until a quarter of the budget was published after it. Fast consumers have
//! taken their messages by then and never need the disk, however long other queues are. If an entry
//! still has messages then, it is *kept* while there is space, and spilled otherwise. So the oldest
//! messages stay in memory: they are read next. Spilled records are read back one by one
//! ([`store::Spill`]). The files are worthless after the process has ended.
//!
//! An entry with [late bodies](broker::late_bodies) is filled in slices. Until then, its records count as spilled.
//!
//! Index pages are spilled the same way (`keep_page`), in separate blocks.
//!
//! Invariants:
//! - Entries leave the recent window in the order of their index, so each block covers its own
//!   range of messages.
//! - A record that was read back stays in memory for one step, and while the node awaits it.
//! - The calling thread never waits for the disk.
//!
//! Caveats:
//! - Data that waits to be written may take `limits.unsynced_bytes` in addition to the budget.
//!   While the disk fails, only the memory alarm limits it.
//! - A message larger than the budget is in memory when it is published and when it is read back.
//! - A message in several volatile queues takes up to 60 bytes in `broker`, wherever its record is.

mod entry;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use broker::event::{PageSlot, ShardEntry};
use broker::id::{Index, MessageRef, Millis, ShardId};
use broker::shared_bytes::SharedBuffer;
use store::{Disk, LogTime, ReadBackOutcome, SimDisk, Spill, SpillBlock, SpillOptions, StoreWaker};

use entry::{EntryAge, VolatileEntry};

/// Directory of the spilled messages, inside the data directory.
const SPILL_FOLDER: &str = "volatile";
/// Minimum size of a block of records.
const BLOCK_BYTES_MIN: usize = 256 << 10;
/// Index pages in one block.
const BLOCK_PAGES_MAX: usize = 32;
/// Size of a spill file: small enough to free space soon, large enough to need few files.
const FILE_BYTES: u64 = 16 << 20;
/// Records that were read back may take this fraction of the budget in addition to it: one eighth.
const READ_BACK_PART: usize = 8;
/// Index pages in memory may take this fraction of the budget in addition to it: one eighth.
const PAGES_PART: usize = 8;
const PAGE_BYTES: usize = 8 << 10;
const PAGES_MIN: usize = 2;

/// Sizes in memory and on disk.
#[derive(Clone, Copy)]
pub struct VolatileLimits {
    /// Records in memory.
    pub budget_bytes: usize,
    pub block_bytes_min: usize,
    pub file_bytes: u64,
}

impl VolatileLimits {
    pub fn new(budget_bytes: usize) -> VolatileLimits {
        VolatileLimits {
            budget_bytes,
            block_bytes_min: BLOCK_BYTES_MIN.min(budget_bytes / 8),
            file_bytes: FILE_BYTES,
        }
    }

    fn recent_bytes_max(self) -> usize {
        self.budget_bytes / 4
    }

    fn kept_bytes_max(self) -> usize {
        self.budget_bytes - self.recent_bytes_max()
    }
}

/// A record or page that was requested from disk.
#[derive(Debug)]
pub(crate) enum ReadBackEvent {
    Record(MessageRef),
    /// It was released.
    RecordGone(MessageRef),
    /// It is damaged.
    RecordLost(MessageRef),
    /// The disk cannot read it at present.
    RecordDelayed(MessageRef),
    Page(PageSlot, Vec<u8>),
    /// It was freed.
    PageGone(PageSlot),
    /// It is damaged.
    PageLost(PageSlot),
}

/// Records of volatile messages that are still referenced.
pub(crate) struct VolatileRecords {
    sizes: VolatileLimits,
    entries: HashMap<Index, VolatileEntry>,
    /// With the size that each entry had when it was inserted, even if parts were released since.
    recent: VecDeque<(Index, usize)>,
    recent_bytes: usize,
    /// Of the entries that are kept.
    kept_bytes: usize,
    spilling: Vec<Index>,
    spilling_bytes: usize,
    /// The last large record that was spilled.
    last_large: Option<MessageRef>,
    /// The entries with late bodies, oldest first.
    unfilled: VecDeque<Index>,
    /// The requested records of these entries.
    awaited_unfilled: Vec<MessageRef>,
    /// Of all entries.
    bytes: usize,
    spill: Spill,
    next_page: u64,
    /// Pages for the next blocks, by key.
    pages: Vec<(u64, Vec<u8>)>,
}

impl VolatileRecords {
    /// Without a disk: everything stays in memory.
    pub fn in_memory() -> VolatileRecords {
        let disk = Arc::new(SimDisk::new());
        VolatileRecords::new(disk, 0, VolatileLimits::new(usize::MAX), None)
    }

    /// How many index pages may stay in memory. `None`: there is no disk for the others.
    pub fn pages_max(&self) -> Option<usize> {
        let budget_bytes = self.sizes.budget_bytes;
        let pages_max = (budget_bytes / PAGES_PART / PAGE_BYTES).max(PAGES_MIN);
        (budget_bytes < usize::MAX).then_some(pages_max)
    }

    /// Files that an earlier process left are removed at once. `owner` is a random number. Other
    /// threads call `waker` when [`VolatileRecords::poll`] has something to return. Without it there
    /// are no threads, and `VolatileRecords::step` accesses the disk.
    pub fn new(
        disk: Arc<dyn Disk>,
        owner: u64,
        sizes: VolatileLimits,
        waker: Option<StoreWaker>,
    ) -> VolatileRecords {
        let options = SpillOptions {
            disk,
            folder: SPILL_FOLDER,
            owner,
            file_bytes: sizes.file_bytes,
            read_back_bytes_max: sizes.budget_bytes / READ_BACK_PART,
            waker,
        };
        VolatileRecords::with(sizes, options)
    }

    fn with(sizes: VolatileLimits, options: SpillOptions) -> VolatileRecords {
        VolatileRecords {
            sizes,
            entries: HashMap::new(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            kept_bytes: 0,
            spilling: Vec::new(),
            spilling_bytes: 0,
            last_large: None,
            unfilled: VecDeque::new(),
            awaited_unfilled: Vec::new(),
            bytes: 0,
            spill: Spill::new(options),
            next_page: 0,
            pages: Vec::new(),
        }
    }

    /// Drops all records and pages, with their files.
    pub fn clear(&mut self) {
        let options = self.spill.stop();
        *self = VolatileRecords::with(self.sizes, options);
    }

    pub fn insert(&mut self, shard_entry: ShardEntry) {
        if shard_entry.heads.is_empty() {
            return;
        }
        let index = shard_entry.index;
        let entry = VolatileEntry::new(shard_entry);
        let bytes = entry.memory_bytes();
        if !entry.is_filled() {
            self.unfilled.push_back(index);
        }
        self.entries.insert(index, entry);
        self.bytes += bytes;
        self.recent_bytes += bytes;
        self.recent.push_back((index, bytes));
        self.limit_recent();
    }

    fn limit_recent(&mut self) {
        // The newest entry stays, whatever its size.
        while self.recent_bytes > self.sizes.recent_bytes_max()
            && self.recent.len() > 1
            && let Some((index, bytes)) =
                (self.recent).pop_front_if(|(index, _)| self.unfilled.front() != Some(&*index))
        {
            self.recent_bytes -= bytes;
            self.leave_recent(index);
        }
    }

    /// Copies a slice of the oldest late body, and returns its size. Must be called in each step.
    #[inline]
    pub fn fill_slice(&mut self) -> usize {
        let Some(index) = self.unfilled.front() else {
            return 0;
        };
        let mut entry = self.entries.get_mut(index);
        let bytes = entry.as_mut().map_or(0, |entry| entry.fill_slice());
        if entry.is_none_or(|entry| entry.is_filled()) {
            self.unfilled.pop_front();
            let awaited = std::mem::take(&mut self.awaited_unfilled);
            self.limit_recent();
            self.request(&awaited);
        }
        bytes
    }

    fn leave_recent(&mut self, index: Index) {
        let Some(entry) = self.entries.get_mut(&index) else {
            return;
        };
        let bytes = entry.memory_bytes();
        if self.kept_bytes + bytes <= self.sizes.kept_bytes_max() {
            entry.shrink();
            let kept_bytes = entry.memory_bytes();
            self.bytes -= bytes - kept_bytes;
            self.kept_bytes += kept_bytes;
            return;
        }
        if entry.is_one_large()
            && let Some(record) = entry.buffer()
        {
            let message = MessageRef::new(ShardId::VOLATILE, index, 0);
            self.entries.remove(&index);
            self.bytes -= bytes;
            // The ranges of blocks must not overlap.
            self.spill_block();
            self.last_large = Some(message);
            return self.spill.insert_single(message.as_u64(), record);
        }
        entry.age = EntryAge::Spilling;
        self.spilling.push(index);
        self.spilling_bytes += bytes;
        if self.spilling_bytes >= self.sizes.block_bytes_min {
            self.spill_block();
        }
    }

    /// Writes the rest of the spilling entries as a block.
    fn spill_block(&mut self) {
        let mut spilled = Vec::new();
        for index in self.spilling.drain(..) {
            if let Some(entry) = self.entries.remove(&index) {
                self.bytes -= entry.memory_bytes();
                spilled.push((index, entry));
            }
        }
        self.spilling_bytes = 0;
        let items: Vec<(u64, &[u8])> = spilled
            .iter()
            .flat_map(|(index, entry)| {
                let name = |slot| MessageRef::new(ShardId::VOLATILE, *index, slot).as_u64();
                entry
                    .records()
                    .map(move |(slot, record)| (name(slot), record))
            })
            .collect();
        if let Some(block) = SpillBlock::build(&items) {
            self.spill.insert(block);
        }
    }

    pub fn record(&self, message: MessageRef) -> Option<&[u8]> {
        match self.entries.get(&message.index()) {
            Some(entry) => entry.record(message.slot()),
            None => self.spill.item(message.as_u64()),
        }
    }

    /// The memory in which [`VolatileRecords::record`] finds a record.
    pub fn record_buffer(&self, message: MessageRef) -> Option<SharedBuffer> {
        match self.entries.get(&message.index()) {
            Some(entry) => entry.buffer(),
            None => self.spill.item_buffer(message.as_u64()),
        }
    }

    /// Frees the record of a message. Must be called once, after the last reference is gone.
    pub fn release(&mut self, message: MessageRef) {
        let Some(entry) = self.entries.get_mut(&message.index()) else {
            return self.spill.release(message.as_u64());
        };
        let before = entry.memory_bytes();
        entry.release(message.slot());
        let (age, after) = (entry.age, entry.memory_bytes());
        let freed = if entry.is_empty() {
            self.entries.remove(&message.index());
            before
        } else {
            before - after
        };
        self.bytes -= freed;
        match age {
            // The recent window is measured by published bytes, so released ones still count.
            EntryAge::Recent => {}
            EntryAge::Kept => self.kept_bytes -= freed,
            EntryAge::Spilling => self.spilling_bytes -= freed,
        }
    }

    /// Takes an index page. [`VolatileRecords::pages_kept`] must be the next call after the last
    /// page.
    pub fn keep_page(&mut self, page: Vec<u8>) -> PageSlot {
        self.next_page += 1;
        let slot = PageSlot::volatile(self.next_page);
        self.pages.push((slot.0, page));
        slot
    }

    /// Writes the pages of [`VolatileRecords::keep_page`] as blocks.
    pub fn pages_kept(&mut self) {
        for pages in std::mem::take(&mut self.pages).chunks(BLOCK_PAGES_MAX) {
            let items: Vec<_> = pages.iter().map(|(key, page)| (*key, &**page)).collect();
            if let Some(block) = SpillBlock::build(&items) {
                self.spill.insert(block);
            }
        }
    }

    pub fn free_page(&mut self, slot: PageSlot) {
        self.spill.release(slot.0);
    }

    /// Requests records that are not in memory. [`VolatileRecords::poll`] returns the answers.
    pub fn request(&mut self, messages: &[MessageRef]) {
        let mut unread = Vec::with_capacity(messages.len());
        for message in messages {
            let key = message.as_u64();
            match self.entries.get(&message.index()) {
                Some(entry) if !entry.is_filled() => self.awaited_unfilled.push(*message),
                Some(_) => self.spill.request_again(key),
                None => unread.push(key),
            }
        }
        self.spill.request(unread);
    }

    pub fn request_page(&mut self, slot: PageSlot) {
        self.spill.request([slot.0]);
    }

    pub fn poll(&mut self) -> Vec<ReadBackEvent> {
        let answers = self.spill.poll();
        for note in self.spill.take_notes() {
            tracing::warn!("volatile messages: {note}");
        }
        answers
            .into_iter()
            .filter_map(|answer| self.event(answer))
            .collect()
    }

    fn event(&self, answer: ReadBackOutcome) -> Option<ReadBackEvent> {
        let (key, is_lost) = match answer {
            ReadBackOutcome::Available(key) | ReadBackOutcome::Released(key) => (key, false),
            ReadBackOutcome::Lost(key) => (key, true),
            ReadBackOutcome::Delayed(key) => {
                return MessageRef::from_u64(key).map(ReadBackEvent::RecordDelayed);
            }
        };
        Some(match MessageRef::from_u64(key) {
            Some(message) => match self.record(message) {
                Some(_) => ReadBackEvent::Record(message),
                None if is_lost => ReadBackEvent::RecordLost(message),
                None => ReadBackEvent::RecordGone(message),
            },
            None => match self.spill.item(key) {
                Some(page) => ReadBackEvent::Page(PageSlot(key), page.to_vec()),
                None if is_lost => ReadBackEvent::PageLost(PageSlot(key)),
                None => ReadBackEvent::PageGone(PageSlot(key)),
            },
        })
    }

    /// Without threads: does the waiting work on the disk.
    pub fn step(&mut self) {
        self.spill.step();
    }

    /// Whether a body must be copied, or [`VolatileRecords::poll`] has answers for which `wake` is not called.
    pub fn has_work(&self) -> bool {
        self.spill.has_answers() || !self.unfilled.is_empty()
    }

    /// Starts pending writes. Must be called in each step.
    pub fn work(&mut self, now: Millis) {
        self.spill.work(LogTime(now.0));
    }

    /// When [`VolatileRecords::work`] must be called at the latest.
    pub fn deadline(&self) -> Option<Millis> {
        self.spill.deadline().map(|at| Millis(at.0))
    }

    /// Must be called at the end of a step. Evicts records that were read back, beyond their
    /// budget, except those that the node awaits.
    pub fn trim(&mut self, is_awaited: impl Fn(MessageRef) -> bool) {
        let is_kept = |key| MessageRef::from_u64(key).is_some_and(&is_awaited);
        self.spill.trim(is_kept);
    }

    /// Bytes that wait to be written. 0 while the disk fails, because they may stay in memory then.
    pub fn unwritten_bytes(&self) -> usize {
        self.spill.unwritten_bytes()
    }

    /// Bytes beyond the budget: those that wait to be written, or that wait for a late body before that.
    pub fn backlog_bytes(&self) -> usize {
        let newest = self.recent.back().map_or(0, |(_, bytes)| *bytes);
        let overdue = (self.recent_bytes - newest).saturating_sub(self.sizes.recent_bytes_max());
        overdue + self.unwritten_bytes()
    }

    /// The size of the last large record, if that still waits to be written.
    pub fn large_unwritten_bytes(&self) -> usize {
        self.last_large.map_or(0, |message| {
            self.spill.unwritten_bytes_with(message.as_u64())
        })
    }

    /// Memory of all records, including those that wait to be written or were read back.
    pub fn bytes(&self) -> usize {
        self.bytes + self.spill.memory_bytes()
    }
}
