//! Full queues that refuse new messages.
//!
//! A refused message is still stored in its other queues, but its publisher gets the refusal. A
//! message for a partition, and a transaction, are stored as a whole or not at all, except for
//! [optional queues](crate::command_batch::PublishExtras::optional_queues). A dead letter is
//! dropped if its target refuses it, unless its queue keeps it. A delayed message waits for room. A
//! message that is moved into one queue stays where it is if the queue has no room for it, whether it
//! refuses or drops messages.
//!
//! A stream that a restore keeps [closed](crate::offsets::stream_restore_mark) counts as full, except for the restored
//! messages. Another one would get an offset that consumers have passed. A message for a closed partitioned address is
//! refused as a whole. So is one for a partitioned address in an intake, unless it names its partition, as a copy does.
//!
//! Caveat: only the memory alarm limits how many refused messages wait to be dead-lettered.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use super::dead_letters::DeathOrigin;
use crate::command_batch::{BatchSlot, Command, Destination, MessageHead, record_ranges};
use crate::dispatch::MessageTotals;
use crate::drops::DropReason;
use crate::event::Records;
use crate::id::{Millis, QueueId, SessionId, ShardId, Token};
use crate::per_shard::PerShard;
use crate::record::{DeathReason, Envelope, Record};
use crate::refusal::Refusal;
use crate::timeline::TimelineId;
use crate::topology::{DeadLetter, Overflow, QueueSpec};

/// Messages that their queues refused and dead-letter.
#[derive(Default)]
pub(super) struct RefusedMessages {
    of_clients: VecDeque<RefusedMessage>,
    /// Published by the broker itself. Their dead letters belong into the log entry that settles the
    /// originals.
    own: VecDeque<RefusedMessage>,
}

impl RefusedMessages {
    pub fn is_empty(&self) -> bool {
        self.of_clients.is_empty() && self.own.is_empty()
    }
}

struct RefusedMessage {
    queue: QueueId,
    dead_letter: DeadLetter,
    /// Shared by all queues that have refused the message.
    record: Arc<[u8]>,
    timeline: Option<TimelineId>,
}

/// Which queues of a message refuse it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Admission {
    Complete,
    /// Some queues refuse it; the others store it.
    Partial,
    Refused,
}

impl Node {
    /// Whether some queue refuses messages when it is full.
    pub(super) fn may_refuse(&self) -> bool {
        let mut shards = self.shards.values();
        shards.any(|shard| shard.dispatch.may_refuse()) || self.has_closed_targets()
    }

    #[inline]
    fn has_closed_targets(&self) -> bool {
        self.planned.has_restore_marks() || self.planned.has_closing_intakes()
    }

    #[inline]
    pub(super) fn is_closed(&self, queue: QueueId) -> bool {
        self.planned.has_restore_marks() && self.check_open(queue).is_err()
    }

    /// Whether a queue is too full for a message that the broker has already, behind those that wait for room.
    pub(super) fn refuses(&mut self, queue: QueueId, body_size: u32) -> bool {
        self.refuses_behind(queue, Default::default(), body_size)
    }

    /// Whether a queue is too full for a client's message, which must also leave room for the delayed ones. `earlier`
    /// are the ready and the delayed messages of its transaction.
    fn refuses_new(
        &mut self,
        queue: QueueId,
        earlier: (MessageTotals, MessageTotals),
        body_size: u32,
    ) -> bool {
        let delayed = match self.shard(queue).dispatch.may_refuse_in(queue) {
            true => earlier.1.plus(self.delayed_for(queue)),
            false => earlier.1,
        };
        self.refuses_behind(queue, (earlier.0, delayed), body_size)
    }

    fn refuses_behind(
        &mut self,
        queue: QueueId,
        (ready, delayed): (MessageTotals, MessageTotals),
        body_size: u32,
    ) -> bool {
        if self.is_closed(queue) {
            return true;
        }
        let earlier = (ready.plus(self.waiting_for(queue)), delayed);
        let shard = self.shard(queue);
        let state = &shard.state;
        shard.dispatch.refuses(queue, earlier, body_size, state)
    }

    fn note_refusal(&mut self, queue: QueueId, now: Millis) {
        self.shard(queue).dispatch.refused(queue, now);
        if self.recorder.subject.is_some() {
            self.note_refused(Some(queue), &self.queue_full(queue));
        }
    }

    /// Removes full queues from the destinations of a message. If there are any, answers the
    /// publisher and takes its token.
    pub(super) fn admit(
        &mut self,
        session: SessionId,
        token: &mut Option<Token>,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> Admission {
        if let Some(closed) = self.refusal_of_closed_address(copies, context) {
            if let Some(token) = token.take() {
                context.answer(session, token, Err(closed));
            }
            self.count_drops(DropReason::Refused, 1);
            self.drop_copies(copies, context);
            return Admission::Refused;
        }
        let due_queues = self.refusable_queues(copies[ShardId::LOG], context);
        if !due_queues.is_empty() {
            return self.admit_delayed(due_queues, session, token, copies, context);
        }
        let (full, has_partition) = self.full_destinations(copies, context);
        let Some(first) = full.first() else {
            return Admission::Complete;
        };
        if let Some(token) = token.take() {
            context.answer(session, token, Err(self.queue_full(*first)));
        }
        if self.remove_destinations(&full, copies, context) && !has_partition {
            return Admission::Partial;
        }
        self.drop_copies(copies, context);
        Admission::Refused
    }

    /// [`Node::admit`] for a message that waits for its delivery time.
    #[inline(never)]
    fn admit_delayed(
        &mut self,
        queues: Vec<QueueId>,
        session: SessionId,
        token: &mut Option<Token>,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> Admission {
        let copy = copies[ShardId::LOG].expect("a delayed message is logged");
        let body_size = context.writes[ShardId::LOG].head(copy).summary.body_size;
        // A queue that dead-letters what it refuses decides when the message is due.
        let is_full = |queue: &QueueId| {
            self.dead_letter_of_refused(*queue).is_none()
                && self.refuses_new(*queue, Default::default(), body_size)
        };
        let (full, kept): (Vec<_>, Vec<_>) = queues.into_iter().partition(is_full);
        let Some(first) = full.first() else {
            return Admission::Complete;
        };
        if let Some(token) = token.take() {
            context.answer(session, token, Err(self.queue_full(*first)));
        }
        for queue in &full {
            self.note_refusal(*queue, context.now);
        }
        self.count_drops(DropReason::Refused, full.len() as u64);
        if kept.is_empty() {
            self.drop_copies(copies, context);
            return Admission::Refused;
        }
        self.keep_due_queues(&kept, copy, context);
        Admission::Partial
    }

    #[inline]
    fn refusal_of_closed_address(
        &self,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> Option<Refusal> {
        let copy = copies[ShardId::LOG].filter(|_| self.has_closed_targets())?;
        let writes = &mut context.writes[ShardId::LOG];
        let closed = self.closed_address_among(writes.head(copy).destinations.as_slice())?;
        let is_copy = matches!(closed, Refusal::Migrating { .. })
            && Record::decode(writes.record(copy)).is_ok_and(|it| it.envelope.partition.is_some());
        (!is_copy).then_some(closed)
    }

    pub(super) fn closed_address_among(&self, destinations: &[Destination]) -> Option<Refusal> {
        destinations.iter().find_map(|it| {
            let Destination::Partition(partition) = it else {
                return None;
            };
            let spec = &self.planned.address_by_id(partition.address)?.spec;
            let names = self.planned.scope(spec.namespace);
            let name = || Box::<str>::from(&*spec.name);
            if names.is_restoring_address(&spec.name) {
                return Some(Refusal::Restoring { name: name() });
            }
            let is_filled = self.planned.has_closing_intakes() && self.planned.is_in_intake(spec);
            is_filled.then(|| Refusal::Migrating { name: name() })
        })
    }

    /// Removes those of the sorted `optional` queues that are full from the destinations of a message.
    pub(super) fn skip_full(
        &mut self,
        optional: &[QueueId],
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) {
        let (mut full, _) = self.full_destinations(copies, context);
        full.retain(|queue| optional.binary_search(queue).is_ok());
        if !full.is_empty() {
            self.remove_destinations(&full, copies, context);
        }
    }

    /// The queues that refuse a message, and whether it is also for a partition.
    #[inline]
    fn full_destinations(
        &mut self,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> (Vec<QueueId>, bool) {
        let mut full = Vec::new();
        let mut has_partition = false;
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let head = context.writes[shard].head(copy);
            let body_size = head.summary.body_size;
            for destination in head.destinations.as_slice() {
                match *destination {
                    Destination::Queue(queue) => {
                        if self.refuses_new(queue, Default::default(), body_size) {
                            full.push(queue);
                        }
                    }
                    Destination::Partition(_) => has_partition = true,
                    Destination::Timer(_) => {}
                }
            }
        }
        (full, has_partition)
    }

    /// Drops or dead-letters a message for these queues. Returns whether it has another destination.
    fn remove_destinations(
        &mut self,
        full: &[QueueId],
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> bool {
        full.iter()
            .for_each(|queue| self.note_refusal(*queue, context.now));
        let mut is_stored = false;
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let batch = context.writes[shard].batch(copy.batch);
            let mut shared = None;
            for queue in full.iter().filter(|queue| queue.shard() == shard) {
                let kept = self.keep_refused(*queue, DropReason::Refused, &mut shared, || {
                    batch.fill_bodies();
                    let record = record_ranges(&batch.heads).nth(usize::from(copy.slot));
                    batch.records[record.expect("it is in this batch")].into()
                });
                self.refused.of_clients.extend(kept);
            }
            let head = &mut batch.heads[usize::from(copy.slot)];
            head.destinations = head.destinations.without(full);
            is_stored |= !head.destinations.as_slice().is_empty();
        }
        is_stored
    }

    /// Counts a message on its way into queues that refuse messages when they are full.
    pub(super) fn expect_message(&mut self, shard: ShardId, head: &MessageHead) {
        let shard = &mut self.shards[shard];
        let index = shard.upcoming();
        for destination in head.destinations.as_slice() {
            if let Destination::Queue(queue) = *destination {
                let (state, body_size) = (&shard.state, head.summary.body_size);
                shard.dispatch.expect(queue, body_size, index, state);
            }
        }
    }

    /// The first queue that refuses a message of a transaction. `rest` begins with its commands.
    /// Queues that have received the message before do not store it. But if the transaction settles
    /// messages of such a queue, their keys may leave with them, so there each message counts.
    pub(super) fn refusal_of_transaction<'c>(
        &mut self,
        rest: impl Iterator<Item = &'c Command>,
        context: &mut BatchContext<'_>,
    ) -> Option<Refusal> {
        let mut earlier: BTreeMap<QueueId, (MessageTotals, MessageTotals)> = BTreeMap::new();
        let mut settled = BTreeSet::new();
        for command in rest {
            let (copies, extras) = match command {
                Command::Publish { producer, .. } if self.is_duplicate(producer.as_ref()) => {
                    continue;
                }
                Command::Publish { copies, extras, .. } => {
                    (copies, extras.as_ref().map(|it| &it.extras))
                }
                Command::Settle { queue, .. } => {
                    settled.insert(*queue);
                    continue;
                }
                Command::Commit { .. } => break,
                _ => continue,
            };
            let found = self.find_all_keys(*copies, context);
            let optional = extras.map_or(&[][..], |it| &it.optional_queues[..]);
            let (mut skipped, mut has_effect) =
                (None, extras.is_some_and(|it| it.retain.is_some()));
            for shard in ShardId::ALL {
                let Some(copy) = copies[shard] else { continue };
                let is_restored = self.planned.has_restore_marks()
                    && Record::decode(context.writes[shard].record(copy))
                        .is_ok_and(|record| record.envelope.first_name.is_some());
                if !is_restored
                    && let Some(closed) = self.refusal_of_closed_address(*copies, context)
                {
                    return Some(closed);
                }
                let logged = (shard == ShardId::LOG).then_some(copy);
                let due = self.refusable_queues(logged, context).into_iter();
                let is_delayed = due.len() > 0;
                let head = context.writes[shard].head(copy);
                let body_size = head.summary.body_size;
                let destinations = head.destinations.as_slice().iter().copied();
                for destination in destinations.chain(due.map(Destination::Queue)) {
                    let Destination::Queue(queue) = destination else {
                        has_effect = true;
                        continue;
                    };
                    if found.drops(queue) && !settled.contains(&queue) {
                        continue;
                    }
                    let earlier = earlier.entry(queue).or_default();
                    if is_restored && self.is_closed(queue)
                        || !self.refuses_new(queue, *earlier, body_size)
                    {
                        match is_delayed {
                            true => earlier.1.add(body_size),
                            false => earlier.0.add(body_size),
                        }
                        has_effect = true;
                    } else if optional.binary_search(&queue).is_ok() {
                        skipped = skipped.or(Some(queue));
                    } else {
                        self.note_refusal(queue, context.now);
                        return Some(self.queue_full(queue));
                    }
                }
            }
            if let Some(queue) = skipped.filter(|_| !has_effect) {
                self.note_refusal(queue, context.now);
                return Some(self.queue_full(queue));
            }
        }
        None
    }

    /// Why a message must not be moved into a queue: it, or another one, would be lost.
    pub(super) fn refusal_of_moved(&mut self, id: QueueId, body_size: u32) -> Option<Refusal> {
        if self.is_closed(id) {
            return Some(self.queue_full(id));
        }
        let shard = self.shard(id);
        if shard.dispatch.has_room(id, body_size, &shard.state) {
            return None;
        }
        let spec = self.planned.queue_by_id(id).map(|queue| &queue.spec);
        let expires_at_once = |spec: &&QueueSpec| spec.enforced_options().message_ttl_ms == Some(0);
        Some(match spec.filter(expires_at_once) {
            Some(spec) => Refusal::KeepsNothing {
                name: (*spec.name).into(),
            },
            None => self.queue_full(id),
        })
    }

    fn queue_full(&self, id: QueueId) -> Refusal {
        if let Err(closed) = self.check_open(id) {
            return closed;
        }
        let queue = self.planned.queue_by_id(id);
        let name = queue.map_or("", |queue| &queue.spec.name);
        Refusal::QueueFull { name: name.into() }
    }

    /// Where a queue sends the messages that it refuses.
    pub(super) fn dead_letter_of_refused(&self, queue: QueueId) -> Option<&DeadLetter> {
        let options = self.planned.queue_by_id(queue)?.spec.effective_options();
        let dead_letter = options.dead_letter.as_ref();
        dead_letter.filter(|_| options.overflow == Some(Overflow::RefuseAndDeadLetter))
    }

    /// Copies the record of a refused message if its queue dead-letters it. Otherwise counts it as dropped.
    fn keep_refused(
        &mut self,
        queue: QueueId,
        reason: DropReason,
        shared: &mut Option<Arc<[u8]>>,
        record: impl FnOnce() -> Arc<[u8]>,
    ) -> Option<RefusedMessage> {
        let Some(dead_letter) = self.dead_letter_of_refused(queue).cloned() else {
            self.count_drops(reason, 1);
            return None;
        };
        Some(RefusedMessage {
            queue,
            dead_letter,
            record: Arc::clone(shared.get_or_insert_with(record)),
            timeline: self.recorder.subject.as_ref().and_then(|it| it.timeline),
        })
    }

    /// Removes full queues from the destinations of a message that the broker itself publishes. The
    /// copies for them are dead-lettered, or dropped for `reason`.
    pub(super) fn admit_republished(
        &mut self,
        envelope: &Envelope<'_>,
        native: &[u8],
        destinations: &mut Vec<Destination>,
        reason: DropReason,
    ) {
        if !self.may_refuse() {
            return;
        }
        let body_size = envelope.body.end - envelope.body.start;
        let mut shared = None;
        destinations.retain(|destination| {
            let Destination::Queue(queue) = *destination else {
                return true;
            };
            if !self.refuses(queue, body_size) {
                let shard = self.shard(queue);
                let (index, state) = (shard.upcoming(), &shard.state);
                shard.dispatch.expect(queue, body_size, index, state);
                return true;
            }
            // The broker dates a message that it publishes.
            self.note_refusal(queue, envelope.received);
            let kept = self.keep_refused(queue, reason, &mut shared, || {
                let mut record = Vec::new();
                envelope.encode(&mut record);
                record.extend_from_slice(native);
                record.into()
            });
            self.refused.own.extend(kept);
            false
        });
    }

    /// Dead-letters the refused messages of clients.
    pub(super) fn process_refused(&mut self, now: Millis, records: &dyn Records) {
        while self.can_republish()
            && let Some(refused) = self.refused.of_clients.pop_front()
        {
            self.dead_letter_refused(&refused, now, records);
        }
    }

    /// Dead-letters the refused messages that the broker has published in this step. Those that an earlier
    /// step had no room for wait for the disk.
    pub(super) fn process_own_refused(&mut self, now: Millis, records: &dyn Records) {
        if self.refused.own.is_empty() || self.republisher.is_empty() && !self.can_republish() {
            return;
        }
        while self.republisher.has_reserve()
            && let Some(refused) = self.refused.own.pop_front()
        {
            self.dead_letter_refused(&refused, now, records);
        }
    }

    fn dead_letter_refused(
        &mut self,
        refused: &RefusedMessage,
        now: Millis,
        records: &dyn Records,
    ) {
        let record = Record::decode_in(&refused.record, refused.queue).expect("written by us");
        let origin = DeathOrigin {
            queue: refused.queue,
            reason: DeathReason::Overflow,
            cause: None,
        };
        // Fails only during an alarm, or if a policy has just made the queue keep its dead letters. The queue
        // does not have this one.
        if self.recorder.is_on() {
            self.record_overflow(refused.timeline, refused.queue);
        }
        let sent = self.dead_letter(origin, &refused.dead_letter, record, now, records);
        self.recorder.end_subject();
        self.count_drops(DropReason::Refused, u64::from(sent.is_err()));
    }
}
