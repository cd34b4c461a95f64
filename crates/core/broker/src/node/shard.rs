//! One shard: its state, its dispatch, and the log entries that are decided but not applied.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::ops::Range;
use std::sync::Arc;

use super::entry_size::FactsSize;
use super::incoming_keys::IncomingKeys;
use super::named_partitions::NamedDecisions;
use super::omittable_records::OmittableRecords;
use super::spill::SpillProgress;
use super::unsynced_records::{EntryOrigin, UnsyncedRecords};
use crate::bytes::{ByteReader, Undecodable};
use crate::command_batch::{Destination, MessageBatch, MessageHead};
use crate::deduplication_key::KeyInQueue;
use crate::dispatch::Dispatch;
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Effects, Event, ShardEntry};
use crate::id::{
    ConsumerGroupId, Durability, Index, MessageRef, Millis, PartitionId, Position, QueueId,
    SessionId, ShardId, Token,
};
use crate::index_entry::{EntryFlags, IndexEntry};
use crate::map::IdMap;
use crate::refusal::Refusal;
use crate::shard_state::{AppliedChanges, EntryLookup, Fact, ForgottenEntry, ShardState};
use crate::topology::TopologyFact;

pub struct Shard {
    pub id: ShardId,
    pub state: ShardState,
    pub dispatch: Dispatch,
    /// All log entries up to this one are durable.
    pub synced: Index,
    pub unsynced: UnsyncedRecords,
    pub(super) omittable: OmittableRecords,
    /// By the last entry that was applied, until the node has counted it.
    pub(super) forgotten: Vec<ForgottenEntry>,
    /// The shard belongs to a member of a cluster: see [`commits`](super::commits).
    pub(super) awaits_commits: bool,
    /// This lead also logs volatile [definitions](super::definitions).
    pub(super) logs_volatile: bool,
    pub(super) pending: VecDeque<PendingEntry>,
    pub(super) next: Index,
    /// The last log entry, if it is one of consensus and not among the pending ones. Its time can be below
    /// `time`, which also advances without an entry.
    pub(super) skipped: Option<(Index, Millis)>,
    /// The time of the last log entry; never decreases.
    pub(super) time: Millis,
    /// Producer sequence numbers that are decided but not applied.
    sent: BTreeMap<Box<str>, u64>,
    pub incoming_keys: IncomingKeys,
    /// Cursors that are decided but not applied, each with the last log entry that sets it.
    pub(super) cursors: BTreeMap<(PartitionId, ConsumerGroupId), (Position, Index)>,
    pub(super) named: NamedDecisions,
    /// The sequence number of the last decided forward, by source.
    forwards: BTreeMap<ShardId, u64>,
    /// Messages of the volatile shard that are in several queues, and in how many.
    held: IdMap<MessageRef, u32>,
    pub(super) spilling: SpillProgress,
}

/// A log entry that is decided but not applied.
#[derive(Debug)]
pub struct PendingEntry {
    /// `None` if nothing had to be logged.
    pub index: Option<Index>,
    pub time: Millis,
    pub heads: Arc<[MessageHead]>,
    pub facts: Vec<Fact>,
    pub must_sync: bool,
    /// Publishers to notify that their message is stored, by slot.
    pub stored: Vec<(SessionId, Token, u16)>,
    /// Publishers to notify that their message has no destination, by slot.
    pub unroutable: Vec<(SessionId, Token, u16)>,
    pub done: Vec<(SessionId, Token, Result<CommandAnswer, Refusal>)>,
}

impl PendingEntry {
    /// The logged part only.
    pub fn without_session_parts(mut self) -> PendingEntry {
        self.facts.retain(is_logged);
        self.stored.clear();
        self.unroutable.clear();
        self.done.clear();
        self
    }
}

/// A log entry under construction.
#[derive(Debug, Default)]
pub struct EntryDraft {
    pub batch: MessageBatch,
    pub origin: EntryOrigin,
    pub facts: Vec<Fact>,
    pub facts_size: FactsSize,
    pub must_sync: bool,
    /// Create a log entry even if it is empty.
    pub needs_entry: bool,
    pub stored: Vec<(SessionId, Token, u16)>,
    /// Publishers to notify that their message has no destination, by slot.
    pub unroutable: Vec<(SessionId, Token, u16)>,
    pub done: Vec<(SessionId, Token, Result<CommandAnswer, Refusal>)>,
}

impl EntryDraft {
    pub fn is_empty(&self) -> bool {
        self.batch.heads.is_empty()
            && self.facts.is_empty()
            && self.stored.is_empty()
            && self.unroutable.is_empty()
            && self.done.is_empty()
            && !self.needs_entry
    }

    /// Adds a fact; if it continues the range of the last one, the two are merged.
    pub fn fact(&mut self, fact: Fact) {
        fact.join(&mut self.facts);
    }

    /// Notifies a publisher when its message is stored.
    pub fn notify_stored(&mut self, session: SessionId, token: Token, slot: u16) {
        if self.stored.is_empty() {
            // At most one for each message.
            self.stored.reserve(self.batch.heads.len());
        }
        self.stored.push((session, token, slot));
    }
}

/// Whether every lead writes a fact to the log.
pub(super) fn is_logged(fact: &Fact) -> bool {
    fact.topology()
        .is_none_or(|change| change.durability() == Durability::Durable)
}

impl Shard {
    pub fn new(id: ShardId) -> Shard {
        Shard {
            id,
            state: ShardState::new(id),
            dispatch: Dispatch::new(id),
            synced: Index(0),
            unsynced: UnsyncedRecords::default(),
            omittable: OmittableRecords::default(),
            forgotten: Vec::new(),
            awaits_commits: false,
            logs_volatile: false,
            pending: VecDeque::new(),
            next: Index(1),
            skipped: None,
            time: Millis(0),
            sent: BTreeMap::new(),
            incoming_keys: IncomingKeys::default(),
            cursors: BTreeMap::new(),
            named: NamedDecisions::default(),
            forwards: BTreeMap::new(),
            held: IdMap::default(),
            spilling: SpillProgress::default(),
        }
    }

    /// Records the sequence number of an accepted message.
    pub fn sent(&mut self, producer: &str, sequence: u64) {
        self.sent.insert(producer.into(), sequence);
    }

    /// The next log entry has messages with these keys.
    pub fn expect_keys(&mut self, keys: &[KeyInQueue]) {
        for key in keys {
            self.incoming_keys.insert(key, self.next);
        }
    }

    /// The last sequence number of a producer, decided or applied.
    pub fn last_sequence(&self, producer: &str) -> Option<u64> {
        self.sent
            .get(producer)
            .copied()
            .or_else(|| self.state.last_sequence(producer))
    }

    /// The index of the next log entry.
    pub fn upcoming(&self) -> Index {
        self.next
    }

    /// Assigns sequence numbers to messages that are forwarded to this shard, in the order of their
    /// slots. Consecutive messages from the same source share one fact.
    pub fn number(&mut self, sources: &[ShardId]) -> Vec<Fact> {
        let mut facts = Vec::new();
        let mut start = 0;
        for run in sources.chunk_by(|one, other| one == other) {
            let (source, target) = (run[0], self.id);
            let stored = self.state.forwarded(source, target);
            let last = self.forwards.entry(source).or_insert(stored);
            let slots = start..start + run.len() as u16;
            start = slots.end;
            facts.push(Fact::Forwarded {
                source,
                target,
                sequence: *last + 1,
                slots,
            });
            *last += run.len() as u64;
        }
        facts
    }

    /// Sets a cursor in the log entry under construction.
    pub fn set_cursor(&mut self, group: ConsumerGroupId, partition: PartitionId, offset: Position) {
        self.cursors.insert((partition, group), (offset, self.next));
        self.dispatch.group_leases.void((partition, group));
    }

    /// The cursor of a group, decided or applied. Consumers set it without waiting for an answer,
    /// and the next owner of their partition must not start before it.
    pub fn cursor(&self, group: ConsumerGroupId, partition: PartitionId) -> Option<Position> {
        if let Some(leases) = self.dispatch.group_leases.table.leases((partition, group)) {
            return Some(leases.cursor());
        }
        self.cursors
            .get(&(partition, group))
            .map(|(offset, _)| *offset)
            .or_else(|| self.state.cursor(group, partition))
            .map(|offset| self.state.past_hole(partition, offset))
    }

    /// The next cursors after this one, decided or applied.
    pub fn list_cursors(
        &self,
        after: Option<(PartitionId, ConsumerGroupId)>,
    ) -> Vec<(PartitionId, ConsumerGroupId, Position)> {
        const LISTED_MAX: usize = 4096;
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let decided = self.cursors.range((from, Bound::Unbounded));
        let decided = decided
            .map(|(key, _)| *key)
            .filter(|key| !key.0.is_named())
            .take(LISTED_MAX);
        let applied = self.state.numbered_cursors_after(after).take(LISTED_MAX);
        let mut keys: Vec<_> = applied.map(|it| (it.partition, it.group)).collect();
        keys.extend(decided);
        keys.sort();
        keys.dedup();
        let row = |(partition, group)| Some((partition, group, self.cursor(group, partition)?));
        keys.into_iter().take(LISTED_MAX).filter_map(row).collect()
    }

    pub fn begin_lead(&mut self) {
        self.state.begin_lead();
        self.dispatch.group_leases.table.restore(&self.state);
        self.next = self.state.applied().next();
        self.time = self.state.time();
    }

    /// The state, and the logged entries that are not applied yet. Nobody waits for their answers.
    /// A member keeps none of them, since they may be truncated.
    pub fn cease_lead(self) -> Shard {
        let logged = self.pending.into_iter();
        let logged = logged.filter(|entry| entry.index.is_some() && !self.awaits_commits);
        Shard {
            state: self.state,
            synced: self.synced,
            awaits_commits: self.awaits_commits,
            pending: logged.map(PendingEntry::without_session_parts).collect(),
            ..Shard::new(self.id)
        }
    }

    fn has_log(&self) -> bool {
        self.id.durability() == Durability::Durable
    }

    pub fn restore(&mut self, reader: &mut ByteReader<'_>) -> Result<(), Undecodable> {
        self.state = ShardState::decode(self.id, reader)?;
        self.synced = self.state.applied();
        Ok(())
    }

    /// Closes a log entry: assigns its index and adds it to the effects. Facts beyond the
    /// [limit](super::entry_size) get further entries.
    pub fn flush(&mut self, mut draft: EntryDraft, now: Millis, effects: &mut Effects) {
        if draft.is_empty() {
            return;
        }
        if self.state.keeps_histories() {
            (self.dispatch).add_history_facts(&mut draft.facts, &self.state);
        }
        self.flush_complete(draft, now, effects);
    }

    fn flush_complete(&mut self, mut draft: EntryDraft, now: Millis, effects: &mut Effects) {
        if self.awaits_commits {
            self.hurry(&mut draft);
        }
        if !draft.batch.late.is_empty() {
            draft.must_sync = true;
            // Such a message is returned as soon as its entry is applied.
            if !self.has_log() && !draft.unroutable.is_empty() {
                draft.batch.fill_bodies();
            }
        }
        let EntryDraft {
            batch,
            origin,
            mut facts,
            facts_size,
            must_sync,
            needs_entry,
            stored,
            unroutable,
            mut done,
        } = draft;
        let mut rest = None;
        self.time = self.time.max(now);
        let heads: Arc<[MessageHead]> = batch.heads.into();
        let logged = facts.iter().any(|it| self.logs_volatile || is_logged(it));
        let index = if !heads.is_empty() || logged || needs_entry {
            let index = self.next;
            self.next = index.next();
            self.skipped = None;
            let mut encoded = Vec::new();
            if self.has_log() {
                self.unsynced.add(index, origin, batch.records.len());
                if !must_sync && !self.awaits_commits {
                    self.omittable.add(index, &heads, &facts, &self.state);
                }
                if let Some(draft) = facts_size.encode(&mut facts, self.logs_volatile, &mut encoded)
                {
                    let done = std::mem::take(&mut done);
                    rest = Some(Box::new(EntryDraft {
                        must_sync,
                        done,
                        ..draft
                    }));
                }
            } else {
                self.count_holders(index, &heads);
            }
            if self.has_log() || !heads.is_empty() {
                effects.entries.push(ShardEntry {
                    shard: self.id,
                    index,
                    time: self.time,
                    records: batch.records,
                    late: batch.late,
                    essential: heads.is_empty(),
                    heads: heads.clone(),
                    facts: encoded,
                    must_sync: must_sync && self.has_log(),
                });
            }
            Some(index)
        } else {
            None
        };
        let must_sync = must_sync && self.has_log() && index.is_some();
        let time = self.time;
        self.pending.push_back(PendingEntry {
            index,
            time,
            heads,
            facts,
            must_sync,
            stored,
            unroutable,
            done,
        });
        if let Some(rest) = rest {
            self.flush_complete(*rest, now, effects);
        }
    }

    /// Counts the queues that hold each message of the volatile shard; the message is released when
    /// none is left. Messages in a single queue need no counter.
    fn count_holders(&mut self, index: Index, heads: &[MessageHead]) {
        for (slot, head) in heads.iter().enumerate() {
            let count = head.destinations.as_slice().len() as u32;
            self.spilling.grown(count);
            if count > 1 {
                self.held
                    .insert(MessageRef::new(self.id, index, slot as u16), count);
            }
        }
    }

    /// The next log entry, if it and all entries before it are as durable as they must be.
    pub fn first_durable(&self) -> Option<&PendingEntry> {
        let first = self.pending.front()?;
        let waits = (first.must_sync || self.awaits_commits) && first.index > Some(self.synced);
        (!waits).then_some(first)
    }

    pub fn next_to_apply(&mut self) -> Option<PendingEntry> {
        self.first_durable()?;
        self.pending.pop_front()
    }

    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether a message is on its way into a queue: decided and not applied, or returned to it.
    pub fn has_incoming(&self, queue: QueueId) -> bool {
        let mut decided = self.pending.iter().flat_map(|pending| pending.heads.iter());
        decided.any(|head| head.goes_to(queue))
            || self.state.is_prepared(queue)
            || self.dispatch.has_pending_release(queue)
    }

    /// Whether a publisher is answered only after a sync. That of an intake gives up the only other copy.
    pub fn must_sync(&self, head: &MessageHead) -> bool {
        let mut destinations = head.destinations.as_slice().iter();
        head.summary.flags.has(EntryFlags::PERSISTENT)
            || destinations.any(|destination| match destination {
                Destination::Queue(queue) => {
                    self.has_log()
                        && (self.state.syncs_all(*queue) || self.state.is_in_intake(*queue))
                }
                Destination::Partition(_) | Destination::Timer(_) => true,
            })
    }

    /// Whether some log entries are not known to be synced.
    pub fn has_unsynced_entries(&self) -> bool {
        self.has_log() && self.next.0 > self.synced.0 + 1
    }

    /// Returns the cost of the work.
    pub fn apply(&mut self, pending: PendingEntry, effects: &mut Effects) -> u64 {
        let mut units = 0;
        let PendingEntry {
            index,
            time,
            heads,
            facts,
            must_sync: _,
            stored,
            unroutable,
            done,
        } = pending;
        if let Some(index) = index {
            let released = self.released_by(index, &heads, &facts);
            if !self.omittable.is_empty() {
                self.omittable
                    .acknowledge(&facts, &self.state, &mut effects.omitted);
            }
            let applied = self.state.apply(index, time, &heads, &facts);
            units = applied.cost(heads.len());
            // The messages of an undecided transaction are not stored yet.
            if !self.state.has_undecided() {
                self.incoming_keys.applied(index);
            }
            self.apply_removed(&applied, effects);
            for queue in applied.configured {
                self.dispatch.configured(queue, &self.state);
            }
            for settled in applied.settled {
                self.dispatch.settled(settled);
            }
            for (queue, position) in applied.returned {
                self.dispatch.returned(queue, position, &self.state);
            }
            self.dispatch
                .mark_changed(&applied.queues, &heads, &self.state);
            for partition in applied.partitions {
                self.dispatch.reads.partition_grown(partition);
                self.dispatch.group_leases.partition_grown(partition);
            }
            if !applied.forgotten.is_empty() {
                self.forgotten = applied.forgotten;
            }
            let placed = applied.placed;
            self.forget_decided(index, &facts);
            self.release(released, effects);
            for (session, token, slot) in stored {
                let at = placement_of(&placed, slot);
                let message = MessageRef::new(self.id, index, slot);
                effects.events.push(Event::Stored {
                    session,
                    token,
                    message,
                    at,
                });
            }
            for (session, token, slot) in unroutable {
                let message = MessageRef::new(self.id, index, slot);
                effects.events.push(Event::Unroutable {
                    session,
                    token,
                    message,
                });
            }
        } else {
            let is_answered = stored.is_empty() && unroutable.is_empty();
            assert!(is_answered, "a published message has a log entry");
        }
        for (session, token, result) in done {
            effects.events.push(Event::Done {
                session,
                token,
                result,
            });
        }
        units
    }

    /// Drops decided values that are now applied, unless a newer value was decided since.
    fn forget_decided(&mut self, index: Index, facts: &[Fact]) {
        for fact in facts {
            match fact {
                Fact::Producer { name, sequence } if self.sent.get(name) == Some(sequence) => {
                    self.sent.remove(name);
                }
                Fact::Cursor {
                    group, partition, ..
                } => {
                    let key = (*partition, *group);
                    if self.cursors.get(&key).is_some_and(|(_, at)| *at <= index) {
                        self.cursors.remove(&key);
                    }
                }
                Fact::Annotated {
                    queue,
                    position,
                    annotations,
                } => self
                    .dispatch
                    .annotations_applied(*queue, *position, annotations),
                Fact::NamedPartition(named) => {
                    self.named.applied(named, index);
                    self.dispatch.group_leases.applied(fact, &self.state);
                }
                Fact::Topology(_) | Fact::Trimmed { .. } | Fact::Started { .. } => {
                    self.dispatch.group_leases.applied(fact, &self.state);
                }
                Fact::Lease {
                    group, partition, ..
                } => {
                    if partition.is_named() {
                        let table = &mut self.dispatch.group_leases.table;
                        table.forget_if_idle((*partition, *group), &self.state);
                    }
                }
                Fact::Settled { .. }
                | Fact::Returned { .. }
                | Fact::Marked { .. }
                | Fact::Fired { .. }
                | Fact::Rescheduled { .. }
                | Fact::Offsets(_)
                | Fact::Recalled(_)
                | Fact::KeysKept { .. }
                | Fact::Worker(_)
                | Fact::Producer { .. }
                | Fact::Bookmark(_)
                | Fact::QueueBookmarks(_)
                | Fact::Retained(_)
                | Fact::QueueHistory(_)
                | Fact::Prepared { .. }
                | Fact::Decided { .. }
                | Fact::Branched { .. }
                | Fact::Finished { .. }
                | Fact::Forwarded { .. } => {}
            }
        }
    }

    /// Applies a topology change that is not in a log entry of this shard.
    pub fn apply_topology(&mut self, fact: &TopologyFact, effects: &mut Effects) {
        let gone = if let TopologyFact::QueueRemoved { id } = fact
            && !self.has_log()
        {
            self.live_messages(*id)
        } else {
            Vec::new()
        };
        let mut applied = AppliedChanges::default();
        self.state.apply_topology(fact, &mut applied);
        self.apply_removed(&applied, effects);
        for queue in applied.configured {
            self.dispatch.configured(queue, &self.state);
        }
        self.release(gone, effects);
    }

    /// Counts the messages that the shard state has dropped, and ends the deleted queues.
    fn apply_removed(&mut self, applied: &AppliedChanges, effects: &mut Effects) {
        let mut deleted = applied.deleted;
        for (queue, stored) in &applied.removed {
            deleted = deleted.saturating_sub(self.dispatch.leaving(*queue));
            self.dispatch.removed(*queue, stored, effects);
        }
        let drops = &mut self.dispatch.drops;
        drops.count(DropReason::Deleted, deleted);
        drops.count(DropReason::Retention, applied.trimmed);
    }

    fn live_messages(&mut self, queue: QueueId) -> Vec<MessageRef> {
        self.messages_in(queue, Position(0)..Position(u64::MAX))
    }

    /// The live messages in a range. Those on spilled pages are recorded, and released when the
    /// page is read.
    fn messages_in(&mut self, queue: QueueId, range: Range<Position>) -> Vec<MessageRef> {
        let Some(known) = self.state.queue(queue) else {
            return Vec::new();
        };
        let mut messages = Vec::new();
        let mut from = range.start;
        while let Some(position) = known.next_live(from)
            && position < range.end
        {
            match known.entry(position) {
                EntryLookup::Entry(entry) => {
                    messages.push(self.state.message(entry));
                    from = position.next();
                }
                EntryLookup::Spilled(slot) => {
                    from = self
                        .spilling
                        .settle_unread(slot, known, position..range.end);
                }
                EntryLookup::Absent => unreachable!("found live"),
            }
        }
        messages
    }

    /// The messages of the volatile shard that this entry releases, once for each queue.
    fn released_by(
        &mut self,
        index: Index,
        heads: &[MessageHead],
        facts: &[Fact],
    ) -> Vec<MessageRef> {
        if self.has_log() {
            return Vec::new();
        }
        let mut released = Vec::new();
        for (slot, head) in heads.iter().enumerate() {
            if head.destinations.as_slice().is_empty() {
                released.push(MessageRef::new(self.id, index, slot as u16));
            }
            for destination in head.destinations.as_slice() {
                match destination {
                    Destination::Queue(queue) if self.state.queue(*queue).is_some() => {}
                    // The queue was deleted after the message was routed.
                    Destination::Queue(_) => {
                        released.push(MessageRef::new(self.id, index, slot as u16));
                    }
                    Destination::Partition(_) | Destination::Timer(_) => {
                        unreachable!("partitions and timers are durable")
                    }
                }
            }
        }
        let settled = |fact: &Fact| {
            let Fact::Settled { queue, range, .. } = fact else {
                return None;
            };
            Some((*queue, range.start, range.end))
        };
        let mut settled: Vec<_> = facts.iter().filter_map(settled).collect();
        settled.sort_unstable();
        // Ranges can overlap; a message that one of them settles is not released again by the next.
        let mut done = None;
        for (queue, start, end) in settled {
            let start = match done {
                Some((of, below)) if of == queue => start.max(below),
                Some(_) | None => start,
            };
            if start < end {
                released.extend(self.messages_in(queue, start..end));
                done = Some((queue, end));
            }
        }
        released
    }

    /// The number of volatile messages that are in several queues.
    pub(super) fn shared_messages(&self) -> usize {
        self.held.len()
    }

    #[inline]
    pub(super) fn keys_and_shared_messages(&self) -> usize {
        self.state.key_count() + self.incoming_keys.count() + self.held.len()
    }

    /// Frees what a backlog has left.
    pub(super) fn shrink_shared_messages(&mut self) {
        if self.held.len() < self.held.capacity() / 8 {
            self.held.shrink_to(2 * self.held.len());
        }
    }

    pub(super) fn release(&mut self, messages: Vec<MessageRef>, effects: &mut Effects) {
        for message in messages {
            match self.held.get_mut(&message) {
                // The ids of the messages on a damaged page are unknown.
                None if message.index() == IndexEntry::LOST.index() => {}
                None => {
                    self.dispatch.message_released(message);
                    effects.released.push(message);
                }
                Some(count) if *count > 2 => *count -= 1,
                Some(_) => {
                    self.held.remove(&message);
                }
            }
        }
    }

    pub fn has_work(&self) -> bool {
        self.dispatch.has_work() || self.skipped.is_some()
    }
}

fn placement_of(
    placed: &[(u16, PartitionId, Position)],
    slot: u16,
) -> Option<(PartitionId, Position)> {
    let at = placed.partition_point(|(s, ..)| *s < slot);
    placed
        .get(at)
        .filter(|(s, ..)| *s == slot)
        .map(|(_, partition, position)| (*partition, *position))
}
