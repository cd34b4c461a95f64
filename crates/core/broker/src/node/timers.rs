//! Fires delayed messages: moves them from their buckets to their destinations.
//!
//! A step does three things. It reads finest buckets that have been reached into a set ordered by
//! due time. If this set has room, it reschedules coarse buckets that have been reached into finer
//! ones, earliest first; even after a long downtime it opens only as many as are needed next. Then
//! it takes due messages from the front of the set, routes them and stores them like any message
//! that the broker moves. Each of these is bounded, requests the pages and records that it needs,
//! and continues in the next step.
//!
//! Messages fire in the order of their due times, as long as at most [`READY_MAX`] are due within
//! 64 ms; otherwise page by page. No message fires before it is due, or before an earlier one that
//! may still be in an unread bucket.
//!
//! A message for a full queue goes to the [waiting room](super::waiting_room). A [job](super::jobs) may be
//! stored again, and a [scan](super::delayed_scans) may cancel a message in any bucket. A
//! [recalled](super::recalls) message is dropped when it is due.
//!
//! Invariant: only one fact removes a message from its bucket. A second one could hit another message,
//! if the bucket is removed and created again in between.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::Node;
use super::figures::FiringRate;
use super::jobs::PausedJobs;
use super::routing::RepublishTargets;
use crate::command_batch::Destination;
use crate::dispatch::missing_records;
use crate::drops::DropReason;
use crate::event::{DelayedPlace, Effects, Records};
use crate::id::{Index, MessageRef, Millis, Position, ShardId};
use crate::index_entry::{EntryFlags, IndexEntry};
use crate::record::{Envelope, Record};
use crate::schedule::Schedule;
use crate::shard_state::{
    Bucket, EntryLookup, Fact, HolderKey, IndexPages, PAGE_ENTRIES, ShardState,
};
use crate::unroutable::DroppedMessages;

/// The maximum number of messages in the ordered set: 1 MB.
const READY_MAX: usize = 32 * PAGE_ENTRIES;
/// The maximum number of messages that are being rescheduled.
const RESCHEDULED_MAX: usize = 16 * PAGE_ENTRIES;
/// The maximum number of messages to reschedule before a checkpoint spills the pages that they
/// filled: 4 MB.
const OPENED_MAX: usize = 512 * PAGE_ENTRIES;
/// The maximum number of messages that have fired but are not stored at their destination yet.
const FIRED_MAX: usize = 4096;
/// How long a due message waits until it looks again whether a restore has opened its topic or stream.
const RESTORE_RETRY_MS: RangeInclusive<u64> = 1_000..=60_000;
/// The maximum number of messages whose cancellation is not applied yet.
const CANCELLED_MAX: usize = 4096;
/// The maximum number of pages of one bucket to request at a time.
const PAGES_AHEAD: usize = 8;

#[derive(Debug, Default)]
pub(super) struct TimerProgress {
    ready: BTreeMap<DueMessage, TimerPosition>,
    /// Due jobs for which [`Node::must_postpone`] holds.
    postponed: BTreeMap<DueMessage, TimerPosition>,
    pub paused: PausedJobs,
    pub job_rates: super::job_rates::JobRates,
    /// Whether room was short and a guard was set at the last step. A change ends the postponement.
    conditions: (bool, bool),
    /// Cancelled messages whose `Fired` fact is not applied yet.
    cancelled: BTreeSet<(Bucket, Position)>,
    /// How far each reached bucket has been read.
    read: BTreeMap<Bucket, Position>,
    /// The numbers of messages whose `Fired` or `Rescheduled` fact is not applied yet.
    fired: usize,
    rescheduling: usize,
    /// The number of messages rescheduled since the last checkpoint.
    opened: usize,
    pub rate: FiringRate,
}

/// A delayed message; ordered as they fire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct DueMessage {
    at: Millis,
    index: Index,
    slot: u16,
}

#[derive(Clone, Copy, Debug)]
struct TimerPosition {
    bucket: Bucket,
    position: Position,
    size: u32,
    /// Whether the message counts for a [`HolderKey`].
    is_held: bool,
}

/// What is decided about a message that the state has in a bucket.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum TimerStage {
    Stored,
    /// To a finer bucket.
    Moving,
    /// The timer has fired, or was cancelled.
    Removed,
}

/// The result of reading finest buckets.
enum BucketRead {
    Done,
    /// The ordered set is full.
    Full,
    /// A page must be loaded first; messages due before this time can fire.
    Loading {
        before: Millis,
    },
}

impl DueMessage {
    const fn not_before(at: Millis) -> DueMessage {
        DueMessage {
            at,
            index: Index(0),
            slot: 0,
        }
    }

    fn of(bucket: Bucket, entry: IndexEntry) -> DueMessage {
        DueMessage {
            at: bucket.due(entry),
            index: entry.index(),
            slot: entry.slot(),
        }
    }

    fn message(self) -> MessageRef {
        MessageRef::new(ShardId::LOG, self.index, self.slot)
    }
}

impl TimerPosition {
    fn of(bucket: Bucket, position: Position, entry: IndexEntry) -> TimerPosition {
        TimerPosition {
            bucket,
            position,
            size: entry.size(),
            is_held: entry.flags().has(EntryFlags::HELD),
        }
    }

    /// `None` for a record that cannot be read.
    fn fired(self, record: Option<&Record<'_>>) -> Fact {
        let envelope = record.filter(|_| self.is_held).map(|one| &one.envelope);
        Fact::Fired {
            bucket: self.bucket,
            range: self.position..self.position.next(),
            holder: envelope.map(HolderKey::of_delayed),
        }
    }
}

impl TimerProgress {
    /// When the next step is due. Messages that were due at the last step are already being
    /// processed.
    pub fn deadline(&self, shard_state: &ShardState, advanced: Millis) -> Option<Millis> {
        let time = advanced.max(shard_state.time());
        let later = DueMessage::not_before(time.plus(1));
        let ready = self.ready.range(later..).next().map(|(due, _)| due.at);
        let reached = shard_state.timers().next_start_after(time);
        ready.into_iter().chain(reached).min()
    }

    /// Counts applied facts. Returns the buckets from which they remove messages.
    pub fn applied(&mut self, facts: &[Fact]) -> Vec<Bucket> {
        let mut buckets = Vec::new();
        for fact in facts {
            let bucket = match fact {
                Fact::Fired { bucket, range, .. } => {
                    if bucket.is_finest() {
                        self.fired -= (range.end.0 - range.start.0) as usize;
                    }
                    let cancelled = (*bucket, range.start)..(*bucket, range.end);
                    while let Some(&place) = self.cancelled.range(cancelled.clone()).next() {
                        self.cancelled.remove(&place);
                    }
                    bucket
                }
                Fact::Rescheduled {
                    bucket, entries, ..
                } => {
                    self.rescheduling -= entries.len();
                    self.opened += entries.len();
                    bucket
                }
                Fact::Settled { .. }
                | Fact::Returned { .. }
                | Fact::Annotated { .. }
                | Fact::Marked { .. }
                | Fact::Trimmed { .. }
                | Fact::Started { .. }
                | Fact::Offsets(_)
                | Fact::NamedPartition(_)
                | Fact::Recalled(_)
                | Fact::KeysKept { .. }
                | Fact::Worker(_)
                | Fact::Cursor { .. }
                | Fact::Lease { .. }
                | Fact::Producer { .. }
                | Fact::Bookmark(_)
                | Fact::QueueBookmarks(_)
                | Fact::Retained(_)
                | Fact::QueueHistory(_)
                | Fact::Prepared { .. }
                | Fact::Decided { .. }
                | Fact::Branched { .. }
                | Fact::Finished { .. }
                | Fact::Forwarded { .. }
                | Fact::Topology(_) => continue,
            };
            buckets.push(*bucket);
        }
        buckets
    }

    /// Counts facts that another lead has decided.
    pub fn replayed(&mut self, facts: &[Fact]) {
        for fact in facts {
            if let Fact::Rescheduled { entries, .. } = fact {
                self.opened += entries.len();
            }
        }
    }

    /// Drops the read positions of removed buckets: if such a bucket is created again, its
    /// positions start at 0.
    pub fn drop_removed_buckets(&mut self, buckets: &[Bucket], shard_state: &ShardState) {
        for bucket in buckets {
            if shard_state.timers().bucket(*bucket).is_none() {
                self.read.remove(bucket);
            }
        }
    }

    /// Whether so many messages were rescheduled that their pages should be spilled.
    pub fn wants_checkpoint(&self) -> bool {
        self.opened >= OPENED_MAX
    }

    pub fn checkpointed(&mut self) {
        self.opened = 0;
    }

    /// The message that fires next.
    pub fn next_message(&self) -> Option<MessageRef> {
        self.ready.first_key_value().map(|(due, _)| due.message())
    }

    pub fn stage(&self, place: DelayedPlace, entry: IndexEntry) -> TimerStage {
        let DelayedPlace { bucket, position } = place;
        let due = DueMessage::of(bucket, entry);
        if self.cancelled.contains(&(bucket, position)) {
            TimerStage::Removed
        } else if self.read.get(&bucket).is_none_or(|read| *read <= position) {
            TimerStage::Stored
        } else if !bucket.is_finest() {
            TimerStage::Moving
        } else if self.ready.contains_key(&due) || self.postponed.contains_key(&due) {
            TimerStage::Stored
        } else {
            TimerStage::Removed
        }
    }

    pub fn can_cancel(&self) -> bool {
        self.cancelled.len() < CANCELLED_MAX
    }

    /// Returns the fact that removes a message whose stage is [`TimerStage::Stored`].
    pub fn cancel(&mut self, place: DelayedPlace, entry: IndexEntry, record: &Record<'_>) -> Fact {
        let DelayedPlace { bucket, position } = place;
        self.cancelled.insert((bucket, position));
        if bucket.is_finest() {
            let due = DueMessage::of(bucket, entry);
            self.ready.remove(&due);
            self.postponed.remove(&due);
            self.fired += 1;
        }
        TimerPosition::of(bucket, position, entry).fired(Some(record))
    }

    /// Removes a message that cannot be read any more.
    fn take(&mut self, message: MessageRef) -> Option<TimerPosition> {
        let (due, _) = self
            .ready
            .iter()
            .find(|(due, _)| due.message() == message)?;
        let due = *due;
        self.ready.remove(&due)
    }
}

impl Node {
    /// Fires the delayed messages that are due.
    pub(super) fn fire(&mut self, now: Millis, records: &dyn Records, effects: &mut Effects) {
        let time = now.max(self.shards[ShardId::LOG].state.time());
        self.recall_progress.fired_until = self.recall_progress.fired_until.max(time);
        let conditions = (self.is_short_of_room(), self.job_guard.is_some());
        let progress = &mut self.timer_progress;
        if std::mem::replace(&mut progress.conditions, conditions) != conditions {
            progress.ready.append(&mut progress.postponed);
        }
        let timers = self.shards[ShardId::LOG].state.timers();
        let mut coarse: Vec<_> = timers
            .coarse_reached(time)
            .map(|(bucket, _)| bucket)
            .collect();
        coarse.sort_unstable_by_key(|bucket| bucket.start());
        // Messages in a coarse bucket fire before messages that are due after its start.
        let coarse_start = coarse.first().map_or(time.plus(1), |bucket| bucket.start());
        let before = match self.read_reached(time, coarse_start, now, effects) {
            BucketRead::Done => {
                self.reschedule_coarse(&coarse, now, effects);
                coarse_start
            }
            BucketRead::Full => coarse_start,
            BucketRead::Loading { before } => before,
        };
        while let Some((due, timer_position)) = self.timer_progress.ready.first_key_value()
            && due.at < before
            && self.timer_progress.fired < FIRED_MAX
            && self.can_republish()
        {
            let (due, timer_position) = (*due, *timer_position);
            self.recorder.end_subject();
            let Some(bytes) = records.record(due.message()) else {
                return self.load_due_records(before, now, records, effects);
            };
            self.republisher.original = Some(due.message());
            self.timer_progress.ready.remove(&due);
            let record = Record::decode(bytes).ok();
            let schedule = record.as_ref().and_then(|one| Schedule::of(&one.envelope));
            if schedule.is_some_and(|schedule| self.must_postpone(&schedule)) {
                self.timer_progress.postponed.insert(due, timer_position);
                continue;
            }
            self.timer_progress.fired += 1;
            self.timer_progress.rate.count(now);
            self.republisher.fact(timer_position.fired(record.as_ref()));
            if self.recorder.is_on() {
                self.record_due(due.message());
            }
            let Some(record) = record else {
                self.count_drops(DropReason::Damaged, 1);
                continue;
            };
            let TimerPosition {
                bucket,
                position,
                size,
                ..
            } = timer_position;
            let place = DelayedPlace { bucket, position };
            self.unqueued.leaves(place, due.message(), size, &record);
            self.count_delayed(&record.envelope, due.index, -1);
            if self.examine_due((due.message(), due.at), &record, now, records) {
                continue;
            }
            match schedule {
                Some(schedule) => self.fire_job((&record, due.index), schedule, now, records),
                None if self.is_recalled(due.at, &record, records) => {
                    self.count_drops(DropReason::Purged, 1);
                }
                None if self.is_name_taken(&record.envelope, due.index) => {
                    self.count_drops(DropReason::DelayedUnroutable, 1);
                }
                None => self.route_due((&record, due.index), now, records),
            }
        }
        self.recorder.end_subject();
    }

    /// Whether one is a topic or stream that a restore keeps closed. There a message would get an offset that belongs
    /// to the backup, or that consumers have passed.
    pub(super) fn awaits_restore(
        &self,
        envelope: &Envelope<'_>,
        destinations: &[Destination],
    ) -> bool {
        // Those that a cutover brings name their partitions.
        let may_wait = self.planned.has_restore_marks()
            || self.planned.has_closing_intakes() && envelope.partition.is_none();
        let is_closed =
            |it: &Destination| matches!(*it, Destination::Queue(id) if self.is_closed(id));
        may_wait
            && (destinations.iter().any(is_closed)
                || self.closed_address_among(destinations).is_some())
    }

    /// For twice its last delay, within [`RESTORE_RETRY_MS`].
    fn delay_again(&mut self, record: &Record<'_>, now: Millis, records: &dyn Records) {
        let last = &record.envelope;
        let last_ms = last.delivery_time.map_or(0, |at| at.since(last.received));
        let (ms_min, ms_max) = RESTORE_RETRY_MS.into_inner();
        let due = now.plus(last_ms.saturating_mul(2).clamp(ms_min, ms_max));
        let envelope = Envelope {
            received: now,
            delivery_time: Some(due),
            ..last.clone()
        };
        let timer = Destination::Timer(due).into();
        self.store_republished(ShardId::LOG, &envelope, record.native, timer, None, records);
    }

    /// Routes a message that is due.
    fn route_due(
        &mut self,
        (record, stored): (&Record<'_>, Index),
        now: Millis,
        records: &dyn Records,
    ) {
        let mut envelope = record.envelope.clone();
        envelope.received = now;
        let targets = if envelope.due_queues.take().is_some() {
            let targets = self.route_to_due_queues((record, stored), now, records);
            if targets.is_empty() && !targets.found.is_duplicate() {
                return self.count_drops(DropReason::Purged, 1);
            }
            targets
        } else if let Some(queue) = self.queue_of_redelivery(&envelope) {
            self.route_to(queue, &envelope, record.native, records)
        } else {
            self.route(&envelope, record.native, records)
        };
        if self.awaits_restore(&envelope, &targets.destinations) {
            return self.delay_again(record, now, records);
        }
        if targets.is_empty() && !targets.found.is_duplicate() {
            self.count_drops(DropReason::DelayedUnroutable, 1);
            let address = self
                .visible
                .scope(envelope.namespace)
                .address(envelope.address);
            if let Some(address) = address {
                self.unroutable
                    .note(DroppedMessages::one(address.id, envelope.key), now);
            }
        }
        self.store_due(&envelope, record.native, targets, records);
    }

    /// Stores a message that is due in its targets, or lets it wait for room in them.
    pub(super) fn store_due(
        &mut self,
        envelope: &Envelope<'_>,
        native: &[u8],
        mut targets: RepublishTargets,
        records: &dyn Records,
    ) {
        let destinations = &mut targets.destinations;
        self.await_room(envelope.body.end - envelope.body.start, destinations);
        self.admit_republished(envelope, native, destinations, DropReason::Refused);
        if !targets.is_empty() {
            if self.stored_memory.backlogs.has_overfull() {
                let keyed = targets
                    .found
                    .keys
                    .iter()
                    .map(|it| Destination::Queue(it.queue));
                self.note_fired_into(&Vec::from_iter(keyed));
            }
            self.store_republished(ShardId::LOG, envelope, native, targets, None, records);
        }
    }

    /// Requests the record of the next message and of some that follow.
    fn load_due_records(
        &mut self,
        before: Millis,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let due = self
            .timer_progress
            .ready
            .range(..DueMessage::not_before(before));
        let next = due.map(|(due, place)| (due.message(), place.size));
        let missing = missing_records(next, records);
        self.pending_loads.request_records(missing, now, effects);
    }

    /// Drops a delayed message that is no longer in the log.
    pub(super) fn drop_due_message(&mut self, message: MessageRef) {
        if let Some(timer_position) = self.timer_progress.take(message) {
            self.timer_progress.fired += 1;
            self.republisher.fact(timer_position.fired(None));
            self.count_drops(DropReason::Damaged, 1);
        }
    }

    /// Reschedules coarse buckets that have been reached into finer ones, earliest first.
    fn reschedule_coarse(&mut self, reached: &[Bucket], now: Millis, effects: &mut Effects) {
        for bucket in reached {
            let Some(pages) = self.shards[ShardId::LOG].state.timers().bucket(*bucket) else {
                continue;
            };
            let from = self.timer_progress.read.entry(*bucket).or_default();
            while let Some(first) = pages.next_live(*from)
                && self.timer_progress.rescheduling < RESCHEDULED_MAX
            {
                let mut entries_max = RESCHEDULED_MAX - self.timer_progress.rescheduling;
                let later = (*bucket, first)..(*bucket, pages.next());
                if let Some((_, cancelled)) = self.timer_progress.cancelled.range(later).next() {
                    entries_max = entries_max.min((cancelled.0 - first.0) as usize);
                }
                if entries_max == 0 {
                    *from = first.next();
                    continue;
                }
                let entries = run(pages, first, entries_max);
                if entries.is_empty() {
                    for slot in pages.unread_from(first).take(PAGES_AHEAD) {
                        self.pending_loads.request_page(slot, now, effects);
                    }
                    return;
                }
                *from = Position(first.0 + entries.len() as u64);
                self.timer_progress.rescheduling += entries.len();
                self.republisher.fact(Fact::Rescheduled {
                    bucket: *bucket,
                    first,
                    entries: entries.into(),
                });
            }
        }
    }

    /// Reads the finest buckets that have been reached and that start before `before`.
    fn read_reached(
        &mut self,
        time: Millis,
        before: Millis,
        now: Millis,
        effects: &mut Effects,
    ) -> BucketRead {
        for (bucket, pages) in self.shards[ShardId::LOG]
            .state
            .timers()
            .finest_reached(time)
        {
            if bucket.start() >= before {
                break;
            }
            let from = self.timer_progress.read.entry(bucket).or_default();
            while let Some(position) = pages.next_live(*from) {
                let waiting = self.timer_progress.ready.len() + self.timer_progress.postponed.len();
                if waiting >= READY_MAX {
                    return BucketRead::Full;
                }
                if self.timer_progress.cancelled.contains(&(bucket, position)) {
                    *from = position.next();
                    continue;
                }
                match pages.get(position) {
                    EntryLookup::Entry(entry) => {
                        let due = DueMessage::of(bucket, entry);
                        let timer_position = TimerPosition::of(bucket, position, entry);
                        self.timer_progress.ready.insert(due, timer_position);
                        *from = position.next();
                    }
                    EntryLookup::Spilled(_) => {
                        for slot in pages.unread_from(position).take(PAGES_AHEAD) {
                            self.pending_loads.request_page(slot, now, effects);
                        }
                        let before = bucket.start();
                        return BucketRead::Loading { before };
                    }
                    EntryLookup::Absent => unreachable!("found live"),
                }
            }
        }
        BucketRead::Done
    }
}

/// Live entries that stand one behind the other, as far as they are in memory; of one page at most.
fn run(pages: &IndexPages, first: Position, entries_max: usize) -> Vec<IndexEntry> {
    let mut entries = Vec::new();
    let end = pages
        .page_range(first)
        .end
        .min(Position(first.0 + entries_max as u64));
    for number in first.0..end.0 {
        match pages.get(Position(number)) {
            EntryLookup::Entry(entry) => entries.push(entry),
            EntryLookup::Absent | EntryLookup::Spilled(_) => break,
        }
    }
    entries
}
