//! Rebuilds index pages from the log when the page file is damaged.
//!
//! For each page, the checkpoint has its owner, its first position, its live entries and the range
//! of log entries that contain its messages. If all these log entries still exist, the page is
//! rebuilt exactly (see [`page_reconstruction`]). If some were removed from the log because they
//! had no live messages, it is unknown which of the remaining messages are live. Then all of them
//! are restored as live: settled messages may be delivered again, but none is lost.
//!
//! Caveats: the messages of a page that cannot be rebuilt exactly get other positions. Their expiry
//! is computed with the current time to live of the queue. A damaged page of a history is dropped.

mod entry_ranges;
mod in_place;
mod page_reconstruction;
mod schedule;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::{Bucket, Fact, PageOwner, ShardState, TransactionDecision};
use crate::command_batch::{Destination, MessageHead};
use crate::event::PageSlot;
use crate::id::{Index, Millis, Position};
use crate::index_entry::IndexEntry;
use entry_ranges::EntryRanges;
use page_reconstruction::{KnownEntries, PageReconstruction};
pub use schedule::RebuildSchedule;

/// If at most this many positions are missing between a page and its successor, the log entries
/// between them are searched, too.
const GAP_MAX: u64 = 16 << 10;
/// The decision of a transaction is searched for in this many log entries after its messages.
const DECISION_ENTRIES: u64 = 64;

/// The damaged pages, and the messages found for them so far.
#[derive(Debug, Default)]
pub struct PageRebuild {
    owners: BTreeMap<PageOwner, DamagedOwner>,
    needed: EntryRanges,
    /// Log entries that are complete.
    whole: EntryRanges,
    /// Messages of transactions without a decision so far, by transaction.
    prepared: BTreeMap<u64, Vec<PreparedMessages>>,
    /// Transactions with messages in log entries that were skipped.
    missed: BTreeSet<u64>,
    method: RebuildMethod,
}

/// How the pages of a batch may be rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum RebuildMethod {
    /// Only by known positions and complete log entries. Other pages stay damaged.
    Exact,
    /// Only by the order of the messages that are found.
    Fill,
    /// First the one, and then the other.
    #[default]
    Any,
}

type PreparedMessages = (Index, Millis, Vec<(u16, MessageHead)>);
/// The place of a message in the log.
type EntrySlotKey = (Index, u16, u16);
/// Placement order: log entry, stage, ordinal within the stage.
type PlacementOrder = (Index, PlacementStage, u32);

/// The order in which a log entry places messages, as in [`ShardState::apply`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum PlacementStage {
    /// Messages of earlier log entries whose transaction is committed by this one.
    Decided,
    /// The messages of this log entry.
    Stored,
    /// Delayed messages of earlier log entries that move to a finer bucket.
    Rescheduled,
}

/// The damaged pages of one owner, and the messages found for them.
#[derive(Debug, Default)]
struct DamagedOwner {
    damaged: BTreeMap<Position, PageSlot>,
    /// The damaged pages of other batches that have messages in the same log entries.
    deferred: Vec<(Position, RangeInclusive<Index>)>,
    log_ranges: EntryRanges,
    /// The positions of messages on undamaged pages.
    intact: BTreeMap<EntrySlotKey, Position>,
    /// All messages found in the log, including those on undamaged pages.
    found: BTreeMap<EntrySlotKey, FoundEntry>,
    /// Those of them whose records the log has omitted. They are settled.
    omitted: BTreeSet<EntrySlotKey>,
    /// Delayed messages that may have been moved here from a coarser bucket. Each stays here until
    /// the fact that moved it is found.
    possible: BTreeMap<EntrySlotKey, (IndexEntry, Millis)>,
    /// Log entries that placed messages of skipped log entries.
    unattributed: BTreeSet<Index>,
    /// An undamaged page could not be read.
    unreadable: bool,
}

/// A message found for a page.
#[derive(Clone, Copy, Debug)]
struct FoundEntry {
    /// `None` if its log entry is incomplete, so that its placement is unknown.
    placement: Option<PlacementOrder>,
    entry: IndexEntry,
    time: Millis,
}

/// The result of rebuilding the pages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RebuildReport {
    pub pages: u64,
    /// Pages that were rebuilt exactly.
    pub exact: u64,
    /// Messages on the other pages, including settled ones.
    pub incomplete: u64,
    /// Live messages that the log no longer has. A lower bound, computed per owner.
    pub lost: u64,
    /// The messages on the damaged pages of histories. These pages do not count above.
    pub lost_history: u64,
}

impl PageRebuild {
    /// Whether this log entry is needed.
    pub fn needs_entry(&self, index: Index) -> bool {
        self.needed.contains(index)
    }

    /// The first log entry at or after `from` that must be noted. Those up to the decision of a transaction must.
    pub fn next_needed(&self, from: Index) -> Option<Index> {
        if !self.prepared.is_empty() {
            return Some(from);
        }
        self.needed_from(from).map(|range| *range.start())
    }

    /// This log entry placed messages that were not recorded, so the positions after them are
    /// unknown.
    fn note_unattributed(&mut self, at: Index) {
        for owned in self.owners.values_mut() {
            if owned.log_ranges.contains(at) {
                owned.unattributed.insert(at);
            }
        }
    }
}

impl DamagedOwner {
    /// Records the positions of index entries. An entry can occur twice, because an earlier repair
    /// filled up a page with copies; the first position counts.
    fn note_intact<'e>(&mut self, entries: impl Iterator<Item = (Position, &'e IndexEntry)>) {
        for (position, entry) in entries {
            let key = entry.place();
            self.intact.entry(key).or_insert(position);
        }
    }

    fn note(&mut self, placement: Option<PlacementOrder>, entry: IndexEntry, time: Millis) {
        let key = entry.place();
        let placed = placement.is_some_and(|(index, _, _)| self.log_ranges.contains(index));
        if !placed && !self.log_ranges.contains(key.0) {
            return;
        }
        let known = self.found.get(&key);
        if known.is_none_or(|known| known.placement.is_none()) {
            self.found.insert(
                key,
                FoundEntry {
                    placement,
                    entry,
                    time,
                },
            );
        }
        self.possible.remove(&key);
    }

    fn note_possible(&mut self, entry: IndexEntry, time: Millis) {
        let key = entry.place();
        let is_known = self.found.contains_key(&key) || self.intact.contains_key(&key);
        if self.log_ranges.contains(key.0) && !is_known {
            self.possible.insert(key, (entry, time));
        }
    }
}

impl ShardState {
    /// The owner of a page in the page file; `None` if the page is no longer used.
    pub fn page_owner(&self, slot: PageSlot) -> Option<PageOwner> {
        let (owner, _) = self.spilled.get(&slot)?;
        (!self.freed.contains(&slot)).then_some(*owner)
    }

    /// Starts rebuilding the damaged pages. `read` returns the undamaged ones.
    pub fn rebuilding(
        &self,
        damaged: &BTreeSet<PageSlot>,
        read: &mut dyn FnMut(PageSlot) -> Option<Box<[IndexEntry]>>,
    ) -> PageRebuild {
        self.rebuilding_batch(damaged, damaged, RebuildMethod::Any, read)
    }

    /// The same for a `batch` of the `damaged` pages.
    fn rebuilding_batch(
        &self,
        batch: &BTreeSet<PageSlot>,
        damaged: &BTreeSet<PageSlot>,
        method: RebuildMethod,
        read: &mut dyn FnMut(PageSlot) -> Option<Box<[IndexEntry]>>,
    ) -> PageRebuild {
        let mut rebuilding = PageRebuild {
            method,
            ..PageRebuild::default()
        };
        for slot in batch {
            let Some((owner, first)) = self.spilled.get(slot).copied() else {
                continue;
            };
            let Some(pages) = self.pages(owner) else {
                continue;
            };
            let Some(log_range) = pages.log_range_of(first) else {
                continue;
            };
            let owned = rebuilding.owners.entry(owner).or_default();
            owned.damaged.insert(first, *slot);
            let log_range = match owner {
                // Messages can arrive from coarser buckets until the last moment.
                PageOwner::Timer(_) if method != RebuildMethod::Exact => {
                    *log_range.start()..=self.applied
                }
                PageOwner::Queue(..) | PageOwner::Partition(_) | PageOwner::Timer(_) => {
                    page_reconstruction::relevant_entries(pages, first, self.applied)
                        .unwrap_or(log_range)
                }
                PageOwner::History(_) => continue,
            };
            owned.log_ranges.insert(&log_range);
            rebuilding.needed.insert(&log_range);
        }
        for (owner, owned) in &mut rebuilding.owners {
            let Some(pages) = self.pages(*owner) else {
                continue;
            };
            let slots = owned.log_ranges.iter();
            let slots = slots.flat_map(|log_range| pages.slots_between(&log_range));
            let slots: BTreeSet<PageSlot> = slots.collect();
            for slot in slots.difference(batch).copied() {
                let (_, first) = self.spilled[&slot];
                if damaged.contains(&slot) {
                    let log_range = pages.log_range_of(first);
                    owned.deferred.extend(log_range.map(|it| (first, it)));
                } else if let Some(entries) = read(slot) {
                    owned.note_intact((first.0..).map(Position).zip(entries.iter()));
                } else {
                    owned.unreadable = true;
                }
            }
            // No message of a later log entry is found.
            let last = owned.log_ranges.iter().last().map(|it| *it.end());
            owned.note_intact(pages.in_memory().filter(|(_, it)| Some(it.index()) <= last));
        }
        rebuilding
    }

    /// Records a complete log entry: its facts, and its messages with their slots.
    pub fn note_whole(
        &self,
        rebuilding: &mut PageRebuild,
        index: Index,
        time: Millis,
        heads: Vec<(u16, MessageHead)>,
        facts: &[Fact],
    ) {
        rebuilding.whole.insert(&(index..=index));
        // The same order as in [`ShardState::apply`]: decided, stored, rescheduled.
        let placements = |stage| (0..).map(move |rank| Some((index, stage, rank)));
        let mut decided = placements(PlacementStage::Decided);
        let mut moved = placements(PlacementStage::Rescheduled);
        let mut prepared = None;
        let mut rescheduled = Vec::new();
        for fact in facts {
            match fact {
                Fact::Prepared { transaction } => prepared = Some(*transaction),
                Fact::Decided {
                    transaction,
                    decision,
                } => {
                    let parts = rebuilding.prepared.remove(transaction).unwrap_or_default();
                    // The number of a transaction is the index of its first log entry.
                    let log_range = Index(*transaction)..=index;
                    let is_missed = rebuilding.missed.remove(transaction);
                    match decision {
                        TransactionDecision::Commit => {
                            if is_missed || !rebuilding.whole.covers(&log_range) {
                                rebuilding.note_unattributed(index);
                            }
                            for (index, _, heads) in parts {
                                self.note(rebuilding, &mut decided, (index, time), &heads);
                            }
                        }
                        TransactionDecision::Abort => {}
                    }
                }
                Fact::Rescheduled {
                    bucket, entries, ..
                } => rescheduled.push((*bucket, entries)),
                // The positions before a hole tell nothing about those after it.
                Fact::Offsets(_) => rebuilding.note_unattributed(index),
                Fact::Topology(_)
                | Fact::Settled { .. }
                | Fact::Returned { .. }
                | Fact::Annotated { .. }
                | Fact::Marked { .. }
                | Fact::Fired { .. }
                | Fact::Forwarded { .. }
                | Fact::Branched { .. }
                | Fact::Finished { .. }
                | Fact::Trimmed { .. }
                | Fact::Started { .. }
                | Fact::NamedPartition(_)
                | Fact::Recalled(_)
                | Fact::KeysKept { .. }
                | Fact::Worker(_)
                | Fact::Cursor { .. }
                | Fact::Lease { .. }
                | Fact::Bookmark(_)
                | Fact::QueueBookmarks(_)
                | Fact::Retained(_)
                | Fact::QueueHistory(_)
                | Fact::Producer { .. } => {}
            }
        }
        match prepared {
            Some(transaction) if !rebuilding.needs_entry(index) => {
                rebuilding.missed.insert(transaction);
            }
            Some(transaction) => {
                let parts = rebuilding.prepared.entry(transaction).or_default();
                parts.push((index, time, heads));
            }
            None => {
                let mut stored = placements(PlacementStage::Stored);
                self.note(rebuilding, &mut stored, (index, time), &heads);
            }
        }
        for (bucket, entries) in rescheduled {
            for entry in entries.iter() {
                let (to, entry) = bucket.rescheduled(*entry);
                let placement = moved.next().flatten();
                if let Some(owned) = rebuilding.owners.get_mut(&PageOwner::Timer(to)) {
                    owned.note(placement, entry, bucket.start());
                }
            }
        }
    }

    /// Records the remaining messages of an incomplete log entry.
    pub fn note_partial(
        &self,
        rebuilding: &mut PageRebuild,
        index: Index,
        time: Millis,
        heads: &[(u16, MessageHead)],
    ) {
        let mut nowhere = std::iter::repeat(None);
        self.note(rebuilding, &mut nowhere, (index, time), heads);
    }

    /// Records messages of a log entry that were stored at `time`, each with its placement.
    fn note(
        &self,
        rebuilding: &mut PageRebuild,
        placements: &mut dyn Iterator<Item = Option<PlacementOrder>>,
        (index, time): (Index, Millis),
        heads: &[(u16, MessageHead)],
    ) {
        let owners = &mut rebuilding.owners;
        for (slot, head) in heads {
            let placement = placements.next().flatten();
            let summary = head.summary;
            let entry = |flags, aux| IndexEntry::new(index, *slot, flags, head.size, aux);
            for destination in head.destinations.as_slice() {
                match *destination {
                    Destination::Queue(id) => {
                        if let Some(queue) = self.queues.get(&id)
                            && let owner = PageOwner::Queue(id, queue.band_of(head))
                            && let Some(owned) = owners.get_mut(&owner)
                        {
                            let entry = queue.entry_for((index, *slot), head, time);
                            owned
                                .omitted
                                .extend(summary.is_omitted.then(|| entry.place()));
                            for entry in entry.of_each_message() {
                                owned.note(placement, entry, time);
                            }
                        }
                    }
                    Destination::Partition(id) => {
                        if let Some(owned) = owners.get_mut(&PageOwner::Partition(id)) {
                            owned.note(placement, entry(summary.flags, summary.tag_hash), time);
                        }
                    }
                    Destination::Timer(due) => {
                        for bucket in Bucket::path(due, time) {
                            let aux = due.since(bucket.start()) as u32;
                            let entry = entry(summary.flags, aux);
                            match owners.get_mut(&PageOwner::Timer(bucket)) {
                                Some(owned) if bucket == Bucket::of(due, time) => {
                                    owned.note(placement, entry, time);
                                }
                                Some(owned) => owned.note_possible(entry, time),
                                None => {}
                            }
                        }
                    }
                }
            }
        }
    }

    /// Handles prepared messages whose decision was not found: they may have been stored.
    fn note_undecided(&self, rebuilding: &mut PageRebuild) -> BTreeSet<Index> {
        let mut doubtful = BTreeSet::new();
        for (transaction, parts) in std::mem::take(&mut rebuilding.prepared) {
            // Still prepared, so it was not stored.
            if self.prepared.contains_key(&transaction) {
                continue;
            }
            for (index, time, heads) in parts {
                self.note_partial(rebuilding, index, time, &heads);
                doubtful.insert(index);
            }
        }
        doubtful
    }

    /// Writes the rebuilt pages into the index.
    pub fn rebuild_batch(&mut self, schedule: &mut RebuildSchedule, mut rebuilding: PageRebuild) {
        let doubtful = self.note_undecided(&mut rebuilding);
        let known = KnownEntries {
            whole: &rebuilding.whole,
            undecided: &doubtful,
            applied: self.applied,
        };
        for (owner, owned) in rebuilding.owners {
            let mut damaged = owned.damaged.clone();
            if let PageOwner::History(queue) = owner {
                for (first, slot) in damaged {
                    schedule.report.lost_history += self.drop_history_page(queue, first);
                    schedule.damaged.remove(&slot);
                }
                continue;
            }
            let is_aging = self.aging(owner).is_some();
            let Some(pages) = self.pages_mut(owner) else {
                continue;
            };
            let next = pages.next();
            let mut reconstruction = PageReconstruction::new(pages, owned, &known);
            reconstruction.is_aging = is_aging;
            let rebuilt = reconstruction.reconstruct(rebuilding.method);
            damaged.retain(|first, _| !rebuilt.still_damaged.contains(first));
            for slot in damaged.values() {
                self.spilled.remove(slot);
                self.freed.push(*slot);
                schedule.damaged.remove(slot);
            }
            schedule.report.pages += damaged.len() as u64;
            schedule.report.exact += rebuilt.exact;
            schedule.report.incomplete += rebuilt.redelivered;
            *schedule.shortfalls.entry(owner).or_default() +=
                rebuilt.lived as i64 - rebuilt.redelivered as i64;
            let PageOwner::Queue(id, _) = owner else {
                continue;
            };
            if rebuilt.exact < damaged.len() as u64 {
                self.branches.forget_acknowledged(id);
            }
            if let Some(queue) = self.queues.get_mut(&id)
                && let Some(front) = damaged.keys().next()
            {
                queue.mark_moved(*front, next);
            }
        }
    }
}
