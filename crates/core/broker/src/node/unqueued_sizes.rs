//! The size of each namespace's messages that are stored but in no queue: delayed ones, and those of prepared
//! transactions.
//!
//! Only the record of a delayed message names its namespace. So the leader reads each such record once, in bounded
//! steps: those that it finds when the first limit of stored bytes appears, and those that arrive later. Nothing is
//! logged, and each lead counts again.
//!
//! Invariant: a delayed message is in exactly one of `uncounted`, `unread` and `bytes`. A message that is removed in an
//! unknown way causes a new count, so an error does not last.
//!
//! Caveats: while a lead counts, its sums lack up to [`UnqueuedSizes::uncounted_bytes`].
//! Without a limit, and on a follower, they are zero.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Node;
use super::shard::PendingEntry;
use crate::command_batch::{Destination, MessageHead};
use crate::dispatch::missing_records;
use crate::event::{DelayedPlace, Effects, Records};
use crate::id::{Index, MessageRef, Millis, NamespaceId, Position, ShardId};
use crate::index_entry::IndexEntry;
use crate::record::Record;
use crate::shard_state::{Bucket, EntryLookup, Fact, ShardState, TransactionDecision};
use crate::work::{WorkAccount, cost};

/// One step counts this many messages.
const STEP_MESSAGES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct UnqueuedSizes {
    is_on: bool,
    bytes: BTreeMap<NamespaceId, u64>,
    /// The positions that the buckets had when the count began, as far as it has not passed them.
    uncounted: BTreeMap<Bucket, Range<Position>>,
    /// What those positions held when the count began, without what it has passed.
    uncounted_bytes: u64,
    /// The sizes of delayed messages that have arrived since, or have moved out of `uncounted`.
    unread: BTreeMap<MessageRef, u64>,
    /// Delayed messages whose `Fired` fact is not applied yet.
    leaving: BTreeMap<(Bucket, Position), LeavingMessage>,
    prepared: BTreeMap<u64, PreparedSizes>,
    /// The transactions that may have more messages than are counted.
    growing: BTreeSet<u64>,
    /// The record for which the count waits, and one that cannot be read.
    pub awaited: Option<MessageRef>,
    gone: Option<MessageRef>,
    must_recount: bool,
    /// The last step has ended at its limit.
    pub needs_step: bool,
}

struct LeavingMessage {
    message: MessageRef,
    bytes: u64,
    namespace: NamespaceId,
}

#[derive(Default)]
struct PreparedSizes {
    /// The number of messages that are counted.
    counted: usize,
    bytes: BTreeMap<NamespaceId, u64>,
}

/// The result of looking at one message.
enum CountStep {
    /// The namespace is `None` if the record is damaged, or there was no message.
    Counted(Option<NamespaceId>, u64),
    /// A page must be loaded, or these records.
    Wait(Vec<MessageRef>),
    Finished,
}

/// The record of a message is not in memory.
struct NotLoaded;

impl UnqueuedSizes {
    pub fn bytes_of(&self, namespace: NamespaceId) -> u64 {
        self.bytes.get(&namespace).copied().unwrap_or(0)
    }

    /// At most this many bytes of delayed messages may still turn out to belong to a namespace.
    pub fn uncounted_bytes(&self) -> u64 {
        if self.uncounted.is_empty() {
            0
        } else {
            self.uncounted_bytes
        }
    }

    /// Begins to count, unless it has.
    pub fn turn_on(&mut self, state: &ShardState, work: &WorkAccount) {
        if self.is_on {
            return;
        }
        let timers = state.timers();
        let buckets = std::iter::successors(timers.before(None), |it| timers.before(Some(*it)));
        let all = |it| Some((it, Position(0)..timers.bucket(it)?.next()));
        let buckets = buckets.filter(|it| it.awaited_queue().is_none());
        let branches = state.branches().map(|(transaction, _)| transaction);
        let uncounted: BTreeMap<_, _> = buckets.filter_map(all).collect();
        let pages = uncounted.keys().filter_map(|it| timers.bucket(*it));
        let uncounted_bytes = pages.map(|it| it.stored_bytes(work)).sum();
        *self = UnqueuedSizes {
            is_on: true,
            uncounted,
            uncounted_bytes,
            growing: branches.chain(state.undecided()).collect(),
            leaving: std::mem::take(&mut self.leaving),
            ..UnqueuedSizes::default()
        };
    }

    /// It is decided that a delayed message leaves its bucket. `size` is that of its index entry.
    pub fn leaves(
        &mut self,
        at: DelayedPlace,
        message: MessageRef,
        size: u32,
        record: &Record<'_>,
    ) {
        if self.is_on {
            let leaving = LeavingMessage {
                message,
                bytes: size.into(),
                namespace: record.envelope.namespace,
            };
            self.leaving.insert((at.bucket, at.position), leaving);
        }
    }

    /// Must be called before an entry of the log is applied to `state`.
    pub fn applies(&mut self, entry: &PendingEntry, state: &ShardState) {
        let mut is_prepared = false;
        for fact in &entry.facts {
            if let Fact::Fired { bucket, range, .. } = fact
                && bucket.awaited_queue().is_none()
            {
                (range.start.0..range.end.0).for_each(|at| self.fired(*bucket, Position(at)));
            } else if let Fact::Rescheduled {
                bucket,
                first,
                entries,
            } = fact
            {
                for (moved, at) in entries.iter().zip(first.0..) {
                    if self.is_uncounted(*bucket, Position(at)) {
                        *self.unread.entry(state.message(*moved)).or_default() +=
                            u64::from(moved.size());
                    }
                }
            } else if let Fact::Prepared { transaction } = fact {
                is_prepared = true;
                self.growing.insert(*transaction);
            } else if let Fact::Decided {
                transaction,
                decision,
            } = fact
            {
                self.decided(*transaction, *decision, state);
            }
        }
        if let Some(index) = entry.index.filter(|_| !is_prepared) {
            for (head, slot) in entry.heads.iter().zip(0..) {
                self.stored(index, slot, head);
            }
        }
    }

    /// If a removed bucket is created again, its positions start at 0.
    pub fn drop_removed_buckets(&mut self, buckets: &[Bucket], state: &ShardState) {
        for bucket in buckets {
            if self.is_on && state.timers().bucket(*bucket).is_none() {
                self.uncounted.remove(bucket);
            }
        }
    }

    pub fn record_gone(&mut self, message: MessageRef) {
        if self.awaited == Some(message) {
            self.gone = self.awaited.take();
        }
    }

    fn is_uncounted(&self, bucket: Bucket, position: Position) -> bool {
        (self.uncounted.get(&bucket)).is_some_and(|range| range.contains(&position))
    }

    fn stored(&mut self, index: Index, slot: u16, head: &MessageHead) {
        for destination in head.destinations.as_slice() {
            if matches!(destination, Destination::Timer(_)) && destination.awaited_queue().is_none()
            {
                let entry = IndexEntry::new(index, slot, head.summary.flags, head.size, 0);
                let message = entry.message(ShardId::LOG);
                *self.unread.entry(message).or_default() += u64::from(entry.size());
            }
        }
    }

    fn fired(&mut self, bucket: Bucket, position: Position) {
        let leaving = self.leaving.remove(&(bucket, position));
        if self.is_uncounted(bucket, position) {
            return;
        }
        let Some(leaving) = leaving else {
            self.must_recount = true;
            return;
        };
        if self.unread.contains_key(&leaving.message) {
            subtract(&mut self.unread, leaving.message, leaving.bytes);
        } else {
            subtract(&mut self.bytes, leaving.namespace, leaving.bytes);
        }
    }

    fn decided(&mut self, transaction: u64, decision: TransactionDecision, state: &ShardState) {
        self.growing.remove(&transaction);
        for (namespace, bytes) in self.prepared.remove(&transaction).unwrap_or_default().bytes {
            subtract(&mut self.bytes, namespace, bytes);
        }
        if decision == TransactionDecision::Commit {
            for (index, slot, head) in state.prepared_records(transaction) {
                self.stored(*index, *slot, head);
            }
        }
    }

    fn namespace_of(
        &mut self,
        message: MessageRef,
        records: &dyn Records,
    ) -> Result<Option<NamespaceId>, NotLoaded> {
        match records.record(message) {
            Some(bytes) => Ok(Record::decode(bytes).ok().map(|it| it.envelope.namespace)),
            None if self.gone == Some(message) => Ok(None),
            None => {
                self.awaited = Some(message);
                Err(NotLoaded)
            }
        }
    }

    fn count_unread(&mut self, records: &dyn Records) -> Option<CountStep> {
        let (&message, &bytes) = self.unread.first_key_value()?;
        let Ok(namespace) = self.namespace_of(message, records) else {
            let size = |bytes: u64| u32::try_from(bytes).unwrap_or(u32::MAX);
            let next = self.unread.iter().map(|(it, bytes)| (*it, size(*bytes)));
            return Some(CountStep::Wait(missing_records(next, records)));
        };
        self.unread.remove(&message);
        Some(CountStep::Counted(namespace, bytes))
    }
}

fn subtract<K: Ord>(sums: &mut BTreeMap<K, u64>, key: K, bytes: u64) {
    match sums.get_mut(&key) {
        Some(sum) if *sum > bytes => *sum -= bytes,
        Some(_) | None => drop(sums.remove(&key)),
    }
}

impl Node {
    /// The size of each namespace's delayed messages, as far as they are counted.
    pub fn delayed_bytes(&self) -> BTreeMap<NamespaceId, u64> {
        let mut delayed = self.unqueued.bytes.clone();
        for (namespace, bytes) in self.unqueued.prepared.values().flat_map(|it| &it.bytes) {
            subtract(&mut delayed, *namespace, *bytes);
        }
        delayed
    }

    /// Continues the count.
    pub(super) fn count_unqueued(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        (self.unqueued.awaited, self.unqueued.needs_step) = (None, false);
        for _ in 0..STEP_MESSAGES_MAX {
            let step = (self.unqueued.count_unread(records))
                .or_else(|| self.count_prepared(records))
                .unwrap_or_else(|| self.count_in_bucket(now, records, effects));
            match step {
                CountStep::Counted(namespace, bytes) => {
                    self.visible.work().charge(cost::OWNER);
                    if let Some(id) = namespace {
                        *self.unqueued.bytes.entry(id).or_default() += bytes;
                        self.storage_limits.arrived(id, bytes);
                    }
                }
                CountStep::Wait(missing) => {
                    return self.pending_loads.request_records(missing, now, effects);
                }
                CountStep::Finished if self.unqueued.must_recount => {
                    self.unqueued.is_on = false;
                    self.unqueued
                        .turn_on(&self.shards[ShardId::LOG].state, self.visible.work());
                }
                CountStep::Finished => return,
            }
        }
        self.unqueued.needs_step = true;
    }

    fn count_prepared(&mut self, records: &dyn Records) -> Option<CountStep> {
        let transaction = *self.unqueued.growing.first()?;
        let all = self.shards[ShardId::LOG]
            .state
            .prepared_records(transaction);
        let counted = self.unqueued.prepared.get(&transaction);
        let rest = &all[counted.map_or(0, |it| it.counted)..];
        let Some((index, slot, head)) = rest.first() else {
            self.unqueued.growing.remove(&transaction);
            return Some(CountStep::Counted(None, 0));
        };
        let message = |index, slot| MessageRef::new(ShardId::LOG, index, slot);
        let destinations = head.destinations.as_slice();
        let namespace = match self.namespace_of_any(destinations.iter()) {
            Some(id) => Ok(Some(id)),
            None => self.unqueued.namespace_of(message(*index, *slot), records),
        };
        let Ok(namespace) = namespace else {
            let next = (rest.iter()).map(|(index, slot, head)| (message(*index, *slot), head.size));
            return Some(CountStep::Wait(missing_records(next, records)));
        };
        let bytes = u64::from(head.size) * destinations.len().max(1) as u64;
        let sizes = self.unqueued.prepared.entry(transaction).or_default();
        sizes.counted += 1;
        if let Some(id) = namespace {
            *sizes.bytes.entry(id).or_default() += bytes;
        }
        Some(CountStep::Counted(namespace, bytes))
    }

    fn count_in_bucket(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> CountStep {
        let (sizes, state) = (&mut self.unqueued, &self.shards[ShardId::LOG].state);
        let Some((&bucket, Range { start, end })) =
            (sizes.uncounted.first_key_value()).map(|(bucket, range)| (bucket, range.clone()))
        else {
            return CountStep::Finished;
        };
        let pages = state.timers().bucket(bucket);
        let first = pages.and_then(|pages| Some((pages, pages.next_live(start)?)));
        let Some((pages, first)) = first.filter(|(_, first)| *first < end) else {
            sizes.uncounted.remove(&bucket);
            return CountStep::Counted(None, 0);
        };
        let entry = match pages.get(first) {
            EntryLookup::Entry(entry) => entry,
            EntryLookup::Spilled(slot) => {
                self.pending_loads.request_page(slot, now, effects);
                return CountStep::Wait(Vec::new());
            }
            EntryLookup::Absent => unreachable!("found live"),
        };
        let Ok(namespace) = sizes.namespace_of(state.message(entry), records) else {
            let live = std::iter::successors(Some(first), |last| pages.next_live(last.next()));
            let next = live.map_while(|position| match pages.get(position) {
                EntryLookup::Entry(entry) => Some((state.message(entry), entry.size())),
                EntryLookup::Spilled(_) | EntryLookup::Absent => None,
            });
            return CountStep::Wait(missing_records(next, records));
        };
        sizes.uncounted.insert(bucket, first.next()..end);
        sizes.uncounted_bytes = sizes.uncounted_bytes.saturating_sub(entry.size().into());
        CountStep::Counted(namespace, entry.size().into())
    }
}
