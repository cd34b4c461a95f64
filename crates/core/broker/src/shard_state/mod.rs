//! The state of a shard: the facts about its messages. It changes only by applying log entries in
//! order, without a clock or any other input. So a replayed state equals the live one;
//! [`ShardState::encode`] lets tests compare them byte by byte.
//!
//! Messages forwarded by another shard are numbered per source and target, so that a resent one is
//! stored only once. A transaction's decision is kept until every participant knows it.
//!
//! Caveat: there is only one log shard. So forwards come only from that shard or from the volatile
//! one, and the only participant of a transaction is the shard that decides it.

mod aging;
mod annotations;
mod apply;
mod backlog_expiry;
mod bookmark;
mod branches;
mod canonical;
mod checkpoint;
mod fact;
mod forgotten;
mod group_leases;
mod hand_offs;
mod held;
mod holes;
mod key_windows;
mod leases;
mod ledger;
mod live_messages;
mod memory;
mod named_partitions;
mod options;
mod owner_groups;
pub mod owner_sizes;
mod owner_table;
mod pages;
mod placements;
mod producers;
mod queue;
mod queue_bookmarks;
mod queue_history;
mod rebuild;
mod recalls;
mod release_counts;
mod retained;
mod retry_times;
mod salvage;
mod seen_records;
mod slices;
mod spilled;
mod store_times;
mod stored_contents;
#[cfg(test)]
mod tests;
mod timers;
mod workers;

pub(crate) use annotations::AnnotationTable;
pub use apply::{AppliedChanges, SettledRange};
pub use branches::PreparedBranch;
pub use fact::{Fact, SettleReason, TransactionDecision};
pub use forgotten::ForgottenEntry;
pub use group_leases::LeaseKey;
pub(crate) use group_leases::lease_keys_of;
pub use hand_offs::HandOffFact;
pub use held::HolderKey;
pub use holes::OffsetFact;
pub(crate) use key_windows::KEY_BYTES;
pub use key_windows::KnownKey;
pub use leases::{LeaseChange, LeaseTerms, PartitionLeases};
pub use ledger::IntakeLedger;
pub use live_messages::{HeldReport, LiveWalk, LiveWalkStep, SpanWalk};
pub use named_partitions::NamedPartitionFact;
pub use options::{DeliveryLimits, LengthLimits, Retention, ReturnRules};
pub(crate) use owner_groups::OwnerGroups;
pub(crate) use pages::{
    AgedRun, AgingIndex, DueTrim, MessageSpan, TimedPage, TrimBounds, TrimSize,
};
pub use pages::{
    EntryLookup, IndexMeasurement, IndexPages, MessagePosition, PAGE_ENTRIES, entries_from,
};
pub(crate) use placements::Placement;
pub use queue::QueueState;
pub(crate) use queue_bookmarks::QueueBookmarkTable;
pub(crate) use queue_history::QueueHistory;
pub use queue_history::{HistoryTrim, QueueHistoryFact};
pub use rebuild::{PageRebuild, RebuildReport, RebuildSchedule};
pub use recalls::{RecallMark, RecallMarks};
pub use release_counts::ReleaseCounts;
pub use retained::RetainedFact;
pub(crate) use retained::{RetainedSets, RetainedShares, RetainedTable};
pub(crate) use retry_times::RetryTime;
pub use retry_times::RetryWait;
pub(crate) use salvage::ShiftedPositions;
pub use salvage::{LogGap, LostMessages, MessageHolder};
pub use spilled::PageOwner;
pub use stored_contents::{StoredContents, StoredRange};
pub use timers::{Bucket, Timers};
pub use workers::WorkerFact;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::bookmark::{Bookmark, BookmarkOwner};
use crate::command_batch::MessageHead;
use crate::counters::{CursorReport, PartitionReport, StoredCounters};
use crate::event::PageSlot;
use crate::id::{
    AddressId, ConsumerGroupId, Index, MessageRef, Millis, PartitionId, Position, QueueId, ShardId,
};
use crate::index_entry::IndexEntry;
use crate::map::IdMap;
use bookmark::BookmarkTable;
use branches::StoredBranches;
use held::HeldMessages;
use key_windows::KeyWindows;
use ledger::LedgerTable;
use named_partitions::{PartitionName, PartitionNames};
use owner_table::{ChangeMark, OwnerTable};
use placements::Placements;
use producers::ProducerSequences;
use queue_history::ReplayTable;
use store_times::StoreTimes;
use workers::WorkerTable;

/// Among more queues and partitions, [`ShardState::first_live_index`] would take too long for a turn.
const SEARCHED_OWNERS_MAX: usize = 8192;

pub struct ShardState {
    shard: ShardId,
    /// Boxed, because a map has up to twice as many slots, and moves them all when it grows.
    queues: OwnerTable<IdMap<QueueId, Box<QueueState>>>,
    /// Boxed, because keys that only ascend leave the nodes of a B-tree half empty.
    partitions: OwnerTable<BTreeMap<PartitionId, Box<PartitionState>>>,
    names: PartitionNames,
    /// See [`ShardState::offset_floor`].
    offset_floor: Position,
    cursors: BTreeMap<(PartitionId, ConsumerGroupId), Position>,
    leases: BTreeMap<LeaseKey, PartitionLeases>,
    timers: Timers,
    recalls: RecallMarks,
    /// The sequence number of the last stored forward, by source and target.
    forwarded: BTreeMap<(ShardId, ShardId), u64>,
    producers: ProducerSequences,
    bookmarks: BookmarkTable,
    ledgers: LedgerTable,
    keys: KeyWindows,
    held: HeldMessages,
    annotations: AnnotationTable,
    queue_bookmarks: QueueBookmarkTable,
    retained: RetainedTable,
    histories: BTreeMap<QueueId, QueueHistory>,
    replays: ReplayTable,
    store_times: StoreTimes,
    pub(crate) workers: WorkerTable,
    /// The owners whose first page was trimmed while it was on disk. Not part of the encoded state.
    unmeasured: BTreeSet<PageOwner>,
    /// Messages of open transactions, by transaction.
    prepared: BTreeMap<u64, Vec<(Index, u16, MessageHead)>>,
    /// Each has an entry in `prepared`.
    branches: StoredBranches,
    /// Decisions that some participant does not know yet.
    decided: BTreeMap<u64, TransactionDecision>,
    applied: Index,
    /// Never decreases.
    time: Millis,
    /// Slots of pages without live messages, since they were last taken.
    freed: Vec<PageSlot>,
    /// The owner and first position of each page in the page file.
    spilled: BTreeMap<PageSlot, (PageOwner, Position)>,
    pub(crate) placements: Placements,
    /// Queues with messages that may expire. It is encoded with each queue, so it changes only together with that.
    expiring: BTreeSet<QueueId>,
    /// Not part of the encoded state: the topology has it.
    streams: BTreeSet<QueueId>,
    /// The queues that keep a history. Like `streams`, it follows from the topology.
    keeping_history: BTreeSet<QueueId>,
    /// The last log entry with an [extended](crate::record::Envelope::is_extended) record, or 0. It only decides the
    /// version of a checkpoint, and is not part of the encoded state.
    pub(crate) last_extended: Index,
}

/// The result of [`ShardState::first_live_index`].
pub struct LiveIndexEstimate {
    pub index: Index,
    /// The cost of the search: the number of queues, partitions, timer buckets and transactions.
    pub visited: usize,
}

#[derive(Default)]
struct PartitionState {
    pages: IndexPages,
    /// Retention has removed the messages before this position. A hole may follow.
    first: Position,
    /// Messages stored since the node began to lead.
    stored: StoredCounters,
    name: Option<Box<PartitionName>>,
    change_mark: ChangeMark,
}

impl ShardState {
    pub fn new(shard: ShardId) -> ShardState {
        ShardState {
            shard,
            queues: OwnerTable::default(),
            partitions: OwnerTable::default(),
            names: PartitionNames::default(),
            offset_floor: Position(0),
            cursors: BTreeMap::new(),
            leases: BTreeMap::new(),
            timers: Timers::default(),
            recalls: RecallMarks::default(),
            forwarded: BTreeMap::new(),
            producers: ProducerSequences::default(),
            bookmarks: BookmarkTable::default(),
            ledgers: LedgerTable::default(),
            keys: KeyWindows::default(),
            held: HeldMessages::default(),
            annotations: AnnotationTable::default(),
            queue_bookmarks: QueueBookmarkTable::default(),
            retained: RetainedTable::default(),
            histories: BTreeMap::new(),
            replays: ReplayTable::default(),
            store_times: StoreTimes::default(),
            workers: WorkerTable::default(),
            unmeasured: BTreeSet::new(),
            prepared: BTreeMap::new(),
            branches: StoredBranches::default(),
            decided: BTreeMap::new(),
            applied: Index(0),
            time: Millis(0),
            freed: Vec::new(),
            spilled: BTreeMap::new(),
            placements: Placements::default(),
            expiring: BTreeSet::new(),
            streams: BTreeSet::new(),
            keeping_history: BTreeSet::new(),
            last_extended: Index(0),
        }
    }

    /// Ends the replay. Messages at positions marked so far may have been delivered before. Messages
    /// stored from now on were not, even if their positions are already marked.
    pub fn begin_lead(&mut self) {
        for (_, queue) in self.queues.all_unencoded_mut() {
            queue.begin_lead();
        }
        for (_, partition) in self.partitions.all_unencoded_mut() {
            partition.stored = StoredCounters::default();
        }
    }

    /// The number of delayed messages that an address holds.
    pub fn held_by(&self, holder: HolderKey) -> u64 {
        self.held.count(holder)
    }

    pub fn held_by_all(&self) -> u64 {
        self.held.total
    }

    /// Queues with messages that may expire, in order, starting at `from`.
    pub fn expiring(&self, from: QueueId) -> impl Iterator<Item = QueueId> + '_ {
        self.expiring.range(from..).copied()
    }

    pub fn may_expire(&self, queue: QueueId) -> bool {
        self.expiring.contains(&queue)
    }

    /// Partitions that have held messages, in order, after `last`; all partitions if it is `None`.
    pub fn partitions_after(
        &self,
        last: Option<PartitionId>,
    ) -> impl Iterator<Item = (PartitionId, &IndexPages)> + '_ {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        self.partitions
            .range((from, Bound::Unbounded))
            .map(|(id, state)| (*id, &state.pages))
    }

    /// The last applied log entry.
    pub fn applied(&self) -> Index {
        self.applied
    }

    pub fn time(&self) -> Millis {
        self.time
    }

    /// For a shard without a log, before it applies a fact of another shard's entry.
    pub(crate) fn advance_time(&mut self, time: Millis) {
        self.time = self.time.max(time);
    }

    pub fn queue(&self, queue: QueueId) -> Option<&QueueState> {
        self.queues.get(&queue).map(Box::as_ref)
    }

    #[inline(always)]
    pub fn message(&self, entry: IndexEntry) -> MessageRef {
        entry.message(self.shard)
    }

    /// The pages of a partition, and the end of what retention has removed; `None` if it never held a message.
    pub fn partition(&self, partition: PartitionId) -> Option<(&IndexPages, Position)> {
        self.partitions
            .get(&partition)
            .map(|state| (&state.pages, state.first))
    }

    /// `None` if the partition never held a message.
    pub fn partition_report(&self, partition: PartitionId) -> Option<PartitionReport> {
        let state = self.partitions.get(&partition)?;
        Some(PartitionReport {
            first: state.pages.live_or_next(state.first),
            next: state.pages.next(),
            messages: state.pages.live(),
            stored: state.stored,
        })
    }

    /// Cursors in order of partition and group, after `last`; all cursors if it is `None`.
    pub fn cursors_after(
        &self,
        last: Option<(PartitionId, ConsumerGroupId)>,
    ) -> impl Iterator<Item = CursorReport> + '_ {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let cursors = self.cursors.range((from, Bound::Unbounded));
        cursors.map(|((partition, group), offset)| {
            let state = self.partitions.get(partition).map(Box::as_ref);
            let leases = self.leases.get(&(*partition, *group));
            let (next, leased) = leases.map_or((*offset, 0), |it| (it.next(), it.messages()));
            let unread = |state: &PartitionState| state.pages.count_from(next) + leased;
            CursorReport {
                partition: *partition,
                group: *group,
                offset: self.past_hole(*partition, *offset),
                is_committed: true,
                end: state.map_or(Position(0), |state| state.pages.next()),
                lag: state.map_or(0, unread),
                leased,
            }
        })
    }

    /// The first message after a group's cursor and leases. Without a cursor, it is the oldest one.
    pub fn first_waiting(
        &self,
        partition: PartitionId,
        group: ConsumerGroupId,
    ) -> Option<Position> {
        let cursor = self.cursors.get(&(partition, group));
        let offset = cursor.copied().unwrap_or(Position(0));
        let leases = self.leases.get(&(partition, group));
        let pages = &self.partitions.get(&partition)?.pages;
        pages.next_live(leases.map_or(offset, |it| it.next()))
    }

    /// Like [`ShardState::cursors_after`], without those in named partitions.
    pub fn numbered_cursors_after(
        &self,
        last: Option<LeaseKey>,
    ) -> impl Iterator<Item = CursorReport> + '_ {
        let mut cursors = self.cursors_after(last);
        std::iter::from_fn(move || {
            loop {
                let cursor = cursors.next()?;
                if !cursor.partition.is_named() {
                    return Some(cursor);
                }
                let end = PartitionId::last_of(cursor.partition.address);
                cursors = self.cursors_after(Some((end, ConsumerGroupId(u64::MAX))));
            }
        })
    }

    /// Like [`ShardState::partitions_after`], without the named ones.
    pub fn numbered_partitions_after(
        &self,
        last: Option<PartitionId>,
    ) -> impl Iterator<Item = (PartitionId, &IndexPages)> + '_ {
        let mut partitions = self.partitions_after(last);
        std::iter::from_fn(move || {
            loop {
                let (id, pages) = partitions.next()?;
                if !id.is_named() {
                    return Some((id, pages));
                }
                partitions = self.partitions_after(Some(PartitionId::last_of(id.address)));
            }
        })
    }

    /// The oldest log entry with a message in a numbered partition of this address.
    pub fn first_index(&self, address: AddressId) -> Option<Index> {
        let numbered = PartitionId { address, number: 0 }..PartitionId::first_named(address);
        let partitions = self.partitions.range(numbered);
        partitions
            .filter_map(|(_, state)| state.pages.first_index())
            .min()
    }

    pub fn cursor(&self, group: ConsumerGroupId, partition: PartitionId) -> Option<Position> {
        self.cursors.get(&(partition, group)).copied()
    }

    pub fn last_sequence(&self, producer: &str) -> Option<u64> {
        self.producers.last(producer)
    }

    pub fn bookmark(&self, owner: &BookmarkOwner) -> Option<&Bookmark> {
        self.bookmarks.of(owner)
    }

    /// The delayed messages.
    pub fn timers(&self) -> &Timers {
        &self.timers
    }

    pub(crate) fn annotations(&self) -> &AnnotationTable {
        &self.annotations
    }

    pub(crate) fn queue_bookmarks(&self) -> &QueueBookmarkTable {
        &self.queue_bookmarks
    }

    pub(crate) fn retained(&self) -> &RetainedTable {
        &self.retained
    }

    pub fn recalls(&self) -> &RecallMarks {
        &self.recalls
    }

    /// The sequence number of the last stored forward between two shards; 0 if there is none.
    pub fn forwarded(&self, source: ShardId, target: ShardId) -> u64 {
        self.forwarded.get(&(source, target)).copied().unwrap_or(0)
    }

    /// Transactions that are decided but not finished.
    pub fn unfinished(&self) -> impl Iterator<Item = (u64, TransactionDecision)> + '_ {
        self.decided
            .iter()
            .map(|(number, decision)| (*number, *decision))
    }

    /// Transactions without a decision, except prepared branches: their messages are in no queue.
    pub fn undecided(&self) -> impl Iterator<Item = u64> + '_ {
        let transactions = self.prepared.keys().copied();
        transactions.filter(|transaction| !self.branches.contains(*transaction))
    }

    /// Whether [`ShardState::undecided`] has any.
    pub fn has_undecided(&self) -> bool {
        self.prepared.len() > self.branches.count()
    }

    /// Whether one of [`ShardState::undecided`] has a message for this queue.
    pub fn is_prepared(&self, queue: QueueId) -> bool {
        let mut prepared = self.undecided().flat_map(|one| self.prepared_messages(one));
        self.has_undecided() && prepared.any(|head| head.goes_to(queue))
    }

    /// All queues, ordered by id.
    pub fn queue_ids(&self) -> Vec<QueueId> {
        let mut ids: Vec<_> = self.queues.keys().copied().collect();
        ids.sort_unstable();
        ids
    }

    /// The oldest log entry with a live message.
    pub fn index_min(&self) -> Index {
        let (queues, partitions) = (
            self.queues.index_min().into_iter(),
            self.partitions.index_min(),
        );
        let prepared = self.prepared.values().flatten().map(|(index, ..)| *index);
        queues
            .chain(partitions)
            .chain(
                self.histories
                    .values()
                    .filter_map(|it| it.pages.index_min()),
            )
            .chain(self.timers.index_min())
            .chain(prepared)
            .chain(self.retained.first_index(Index(0)))
            .min()
            .unwrap_or(self.applied.next())
    }

    /// Estimates the first log entry from `from` on that has a live message, for a cache. Histories do not count.
    /// Among more than 8,192 queues and partitions it returns `from`, so that only its budget limits the cache.
    pub fn first_live_index(&self, from: Index) -> LiveIndexEstimate {
        if self.queues.len() + self.partitions.len() > SEARCHED_OWNERS_MAX {
            return LiveIndexEstimate {
                index: from,
                visited: 0,
            };
        }
        let prepared = self.prepared.values().filter_map(|held| {
            let older = held.partition_point(|(index, ..)| *index < from);
            held.get(older).map(|(index, ..)| *index)
        });
        let unqueued = prepared.chain(self.retained.first_index(from));
        let mut estimate = LiveIndexEstimate {
            index: unqueued.min().unwrap_or(self.applied.next()),
            visited: self.prepared.len(),
        };
        for pages in self.unsettled_pages() {
            estimate.visited += 1;
            estimate.index = estimate
                .index
                .min(pages.first_live_index(from).unwrap_or(estimate.index));
        }
        estimate
    }
}
