//! Delayed messages that are due and wait for room in a full queue. Their publisher has its confirm,
//! so they must not be refused.
//!
//! Such a message is stored in its other queues at once. The same log entry puts it into the
//! [waiting bucket](crate::shard_state::Bucket::waiting_for) of each full queue, so it survives a crash
//! and needs no more memory than a message in a queue. It enters the queue in the order in which it was
//! due. Waiting messages count for the limits of their queue, so that publishers cannot take their room.
//!
//! A message above the size limit of its queue enters when the queue is empty. The messages that wait
//! for a queue are deleted with it.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::Node;
use crate::command_batch::Destination;
use crate::dispatch::{MessageTotals, missing_records};
use crate::drops::DropReason;
use crate::event::{Effects, Records};
use crate::id::{Index, MessageRef, Millis, Position, QueueId, ShardId};
use crate::index_entry::IndexEntry;
use crate::record::Record;
use crate::shard_state::{Bucket, EntryLookup, Fact, IndexPages, ShardState};

/// Each step checks this many queues for room, in turn.
const STEP_QUEUES_MAX: usize = 8;
/// After each interval, one step checks this many.
const CHECK_QUEUES_MAX: usize = 1024;
const CHECK_MS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct WaitingRoom {
    lines: BTreeMap<QueueId, WaitingLine>,
    /// The queue that was checked last.
    checked: Option<QueueId>,
    check_at: Millis,
    /// The record of the next message that has room.
    pub awaited: Option<MessageRef>,
}

/// The messages that wait for one queue.
#[derive(Clone, Copy, Debug)]
struct WaitingLine {
    bucket: Bucket,
    /// The messages before this position have left, although that may not be applied yet.
    from: Position,
    /// The last log entry that adds one.
    last: Index,
}

/// Why the check of a queue has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LineCheck {
    Done,
    /// The queue has room, and the next step must continue with it.
    Interrupted,
}

impl WaitingLine {
    fn new(bucket: Bucket) -> WaitingLine {
        WaitingLine {
            bucket,
            from: Position(0),
            last: Index(0),
        }
    }

    /// The pages of the bucket, and the position of the first message.
    fn first(self, state: &ShardState) -> Option<(&IndexPages, Position)> {
        let pages = state.timers().bucket(self.bucket)?;
        Some((pages, pages.next_live(self.from)?))
    }

    /// Those of a log entry that is not applied count as one.
    fn count(self, state: &ShardState) -> u64 {
        let stored = self.first(state);
        let stored = stored.map_or(0, |(pages, first)| pages.next().0 - first.0);
        stored + u64::from(self.last > state.applied())
    }
}

impl WaitingRoom {
    pub fn deadline(&self) -> Option<Millis> {
        (!self.lines.is_empty()).then_some(self.check_at)
    }

    /// If a removed bucket is created again, its positions start at 0.
    pub fn drop_removed_buckets(&mut self, buckets: &[Bucket], state: &ShardState) {
        for bucket in buckets {
            if let Some(queue) = bucket.awaited_queue()
                && state.timers().bucket(*bucket).is_none()
                && let Some(line) = self.lines.get_mut(&queue)
            {
                line.from = Position(0);
            }
        }
    }

    fn next_queue(&self) -> Option<QueueId> {
        let after = self.checked.map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.lines.range((after, Bound::Unbounded));
        later.chain(&self.lines).next().map(|(queue, _)| *queue)
    }
}

impl Node {
    /// The number of delayed messages that wait for room in any queue.
    pub fn waiting_for_room(&self) -> u64 {
        let waiting = self.shards[ShardId::LOG].state.timers().waiting();
        waiting.map(|(_, pages)| pages.live()).sum()
    }

    /// The number of messages that wait for a queue, and the size of the first one.
    pub(super) fn waiting_for(&self, queue: QueueId) -> MessageTotals {
        let Some(line) = self.waiting_room.lines.get(&queue) else {
            return MessageTotals::default();
        };
        let state = &self.shards[ShardId::LOG].state;
        let body_size = match line.first(state).map(|(pages, first)| pages.get(first)) {
            Some(EntryLookup::Entry(entry)) => entry.aux(),
            Some(EntryLookup::Spilled(_) | EntryLookup::Absent) | None => 0,
        };
        MessageTotals {
            messages: line.count(state),
            body_bytes: body_size.into(),
        }
    }

    /// Finds the waiting messages at the beginning of a lead. Those for volatile queues are dropped
    /// before another queue can get the same id.
    pub(super) fn restore_waiting_room(&mut self) {
        let waiting = self.shards[ShardId::LOG].state.timers().waiting();
        let queues: Vec<QueueId> = waiting.map(|(queue, _)| queue).collect();
        for queue in queues {
            let bucket = Bucket::waiting_for(queue).expect("it was found there");
            let line = WaitingLine::new(bucket);
            self.waiting_room.lines.insert(queue, line);
            if self.planned.queue_by_id(queue).is_none() {
                self.drop_line(queue);
            }
        }
    }

    /// Replaces each full queue among the destinations of a due message by its waiting bucket.
    pub(super) fn await_room(&mut self, body_size: u32, destinations: &mut [Destination]) {
        if !self.may_refuse() && self.waiting_room.lines.is_empty() {
            return;
        }
        for destination in destinations {
            if let Destination::Queue(queue) = *destination
                && self.must_await_room(queue, body_size)
                && let Some(bucket) = Bucket::waiting_for(queue)
            {
                let line = self.waiting_room.lines.entry(queue);
                let line = line.or_insert(WaitingLine::new(bucket));
                line.last = self.shards[ShardId::LOG].upcoming();
                *destination = Destination::Timer(bucket.start().plus(body_size.into()));
            }
        }
    }

    /// A queue that dead-letters what it refuses does so with delayed messages, too.
    fn must_await_room(&mut self, queue: QueueId, body_size: u32) -> bool {
        self.waiting_for(queue).messages > 0
            || self.refuses(queue, body_size) && self.dead_letter_of_refused(queue).is_none()
    }

    /// Moves waiting messages into the queues that have room.
    pub(super) fn admit_waiting(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let room = &mut self.waiting_room;
        room.awaited = None;
        if room.lines.is_empty() {
            return;
        }
        let mut queues_max = STEP_QUEUES_MAX;
        if room.check_at <= now {
            (queues_max, room.check_at) = (CHECK_QUEUES_MAX, now.plus(CHECK_MS));
        }
        for _ in 0..queues_max.min(room.lines.len()) {
            let Some(queue) = self.waiting_room.next_queue() else {
                return;
            };
            if self.check_line(queue, now, records, effects) == LineCheck::Interrupted {
                return;
            }
            self.waiting_room.checked = Some(queue);
        }
    }

    fn check_line(
        &mut self,
        queue: QueueId,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> LineCheck {
        if self.planned.queue_by_id(queue).is_none() {
            self.drop_line(queue);
        }
        // A queue that has got messages must not keep the others waiting.
        let mut unfinished = LineCheck::Interrupted;
        loop {
            let (line, state) = (
                self.waiting_room.lines[&queue],
                &self.shards[ShardId::LOG].state,
            );
            let Some((pages, first)) = line.first(state) else {
                if line.last <= state.applied() && state.timers().bucket(line.bucket).is_none() {
                    self.waiting_room.lines.remove(&queue);
                }
                return LineCheck::Done;
            };
            let entry = match pages.get(first) {
                EntryLookup::Entry(entry) => entry,
                EntryLookup::Spilled(slot) => {
                    self.pending_loads.request_page(slot, now, effects);
                    return unfinished;
                }
                EntryLookup::Absent => unreachable!("found live"),
            };
            let message = state.message(entry);
            if !self.has_room_for_waiting(queue, entry) {
                return LineCheck::Done;
            }
            if !self.can_republish() {
                return unfinished;
            }
            let Some(bytes) = records.record(message) else {
                self.waiting_room.awaited = Some(message);
                self.load_line(line, now, records, effects);
                return unfinished;
            };
            self.republisher.original = Some(message);
            self.leave_line(queue, first..first.next());
            if self.recorder.is_on() {
                self.record_about(message, None, None);
            }
            match Record::decode(bytes) {
                Ok(record) => self.store_waiting(queue, record, now, records),
                Err(_) => self.count_drops(DropReason::Damaged, 1),
            }
            self.recorder.end_subject();
            unfinished = LineCheck::Done;
        }
    }

    fn has_room_for_waiting(&mut self, queue: QueueId, entry: IndexEntry) -> bool {
        if self.is_closed(queue) {
            return false;
        }
        let shard = self.shard(queue);
        let known = shard.state.queue(queue);
        let bytes_max = known.and_then(|known| known.length_limits()?.body_bytes_max);
        let bytes_max = bytes_max.and_then(|max| u32::try_from(max).ok());
        let body_size = entry.aux().min(bytes_max.unwrap_or(u32::MAX));
        let (earlier, state) = (Default::default(), &shard.state);
        !shard.dispatch.refuses(queue, earlier, body_size, state)
    }

    /// Requests the record of the first message and of some that follow.
    fn load_line(
        &mut self,
        line: WaitingLine,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let state = &self.shards[ShardId::LOG].state;
        let Some((pages, first)) = line.first(state) else {
            return;
        };
        let next = (first.0..).map_while(|number| match pages.get(Position(number)) {
            EntryLookup::Entry(entry) => Some((state.message(entry), entry.size())),
            EntryLookup::Spilled(_) | EntryLookup::Absent => None,
        });
        let missing = missing_records(next, records);
        self.pending_loads.request_records(missing, now, effects);
    }

    fn store_waiting(
        &mut self,
        queue: QueueId,
        record: Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) {
        let Record {
            mut envelope,
            native,
        } = record;
        envelope.received = now;
        let targets = self.route_to(queue, &envelope, native, records);
        if !targets.is_empty() {
            let shard = self.shard(queue);
            let (body_size, index) = (envelope.body.end - envelope.body.start, shard.upcoming());
            shard.dispatch.expect(queue, body_size, index, &shard.state);
            self.store_republished(ShardId::LOG, &envelope, native, targets, None, records);
        }
    }

    /// Drops the messages that wait for a deleted queue.
    fn drop_line(&mut self, queue: QueueId) {
        let line = self.waiting_room.lines[&queue];
        if let Some((pages, first)) = line.first(&self.shards[ShardId::LOG].state) {
            let end = pages.next();
            self.count_drops(DropReason::Deleted, end.0 - first.0);
            self.leave_line(queue, first..end);
        }
    }

    /// Drops the first message that has room, if it is this one: it is no longer in the log.
    pub(super) fn drop_waiting_message(&mut self, message: MessageRef) {
        let state = &self.shards[ShardId::LOG].state;
        let place = |(queue, line): (&QueueId, &WaitingLine)| {
            let (pages, first) = line.first(state)?;
            let is_gone = matches!(pages.get(first), EntryLookup::Entry(entry) if state.message(entry) == message);
            is_gone.then_some((*queue, first))
        };
        if self.waiting_room.awaited == Some(message)
            && let Some((queue, first)) = self.waiting_room.lines.iter().find_map(place)
        {
            self.count_drops(DropReason::Damaged, 1);
            self.leave_line(queue, first..first.next());
        }
    }

    fn leave_line(&mut self, queue: QueueId, range: std::ops::Range<Position>) {
        let line = self.waiting_room.lines.get_mut(&queue);
        let line = line.expect("messages wait for this queue");
        line.from = range.end;
        self.republisher.fact(Fact::Fired {
            bucket: line.bucket,
            range,
            holder: None,
        });
    }
}
