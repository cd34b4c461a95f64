//! Messages that the broker itself publishes: dead letters, due delayed messages and forwarded
//! messages. Each gets a new record (a new envelope with the unchanged native bytes) in the same
//! log entry as the fact that settles the original.
//!
//! No message refers to another, so each segment can be freed on its own. Forwarded messages are numbered one by one,
//! because a source that repeats them may divide them into other log entries. The target keeps the last number of
//! each source, and ignores what it has already.

use super::Node;
use super::dead_letters::DeathOrigin;
use super::deduplication::MessageKeys;
use super::queues::no_queue;
use super::routing::RepublishTargets;
use super::shard::EntryDraft;
use super::undelivered::Obstacle;
use super::unsynced_records::EntryOrigin;
use crate::bytes::Undecodable;
use crate::command_batch::{
    Destination, Destinations, ForwardOptions, IndexSummary, MessageBatch, MessageCopies,
};
use crate::dispatch::{Removal, RemovalReason};
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Effects, Event, Records, RemovedMessage};
use crate::id::{Durability, MessageRef, Millis, QueueId, SessionId, ShardId, Token};
use crate::late_bodies::BodyGap;
use crate::partition_body;
use crate::per_shard::PerShard;
use crate::record::{CopyKeys, DeathReason, Envelope, Record};
use crate::refusal::{Refusal, ResourceKind};
use crate::shard_state::{Fact, SettleReason};
use crate::shared_bytes::SharedBytes;
use crate::topology::DeadLetter;

/// One step publishes at most this many messages.
const REPUBLISHED_MAX: usize = 512;
/// Messages that those of a step cause may bring its entry to this size.
const RESERVE_MESSAGES_MAX: usize = MessageBatch::MESSAGES_MAX / 2;
// The last of them has a slot, with all its copies.
const _: () = assert!(RESERVE_MESSAGES_MAX + MessageCopies::COUNT_MAX < MessageBatch::MESSAGES_MAX);
/// One step decides about at most this many removals.
const DECISIONS_MAX: usize = 4096;

/// Messages and facts for the next log entries.
#[derive(Debug, Default)]
pub struct Republisher {
    entries: PerShard<RepublishedEntry>,
    /// The message that was read last for a new record. Its body is [copied later](crate::late_bodies) if it is large.
    pub(super) original: Option<MessageRef>,
}

/// The native bytes of a new record.
pub(super) struct RepublishedNative<'a> {
    pub native: &'a [u8],
    /// If set, it is stored in place of the body in `native`.
    pub large: Option<SharedBytes>,
}

/// Messages and facts for the next log entry of one shard.
#[derive(Debug, Default)]
struct RepublishedEntry {
    batch: MessageBatch,
    gaps: Vec<BodyGap>,
    /// The source shard of each message in the batch.
    sources: Vec<ShardId>,
    facts: Vec<Fact>,
    stored: Vec<(SessionId, Token, u16)>,
    done: Vec<(SessionId, Token, Result<CommandAnswer, Refusal>)>,
    /// An answer waits until all earlier log entries are synced.
    awaits_sync: bool,
}

impl RepublishedEntry {
    fn push(
        &mut self,
        envelope: &Envelope<'_>,
        bytes: &RepublishedNative<'_>,
        summary: IndexSummary,
        destinations: Destinations,
    ) -> u16 {
        let Some(body) = &bytes.large else {
            return self
                .batch
                .push(envelope, &[bytes.native], summary, destinations);
        };
        let before = [&bytes.native[..envelope.body.start as usize]];
        let behind = [&bytes.native[envelope.body.end as usize..]];
        let parts = (&before[..], body.len(), &behind[..]);
        let (slot, offset) = (self.batch).push_with_gap(envelope, parts, summary, destinations);
        self.gaps.push(BodyGap::of_body(offset, body.clone()));
        slot
    }
}

impl Republisher {
    pub fn is_empty(&self) -> bool {
        let mut entries = self.entries.values();
        entries.all(|entry| {
            entry.batch.heads.is_empty() && entry.facts.is_empty() && entry.done.is_empty()
        })
    }

    /// Answers a command when everything before is applied.
    pub(super) fn answer(&mut self, session: SessionId, token: Token, answer: CommandAnswer) {
        let entry = &mut self.entries[ShardId::LOG];
        entry.done.push((session, token, Ok(answer)));
    }

    /// Refuses a command when everything before is applied.
    pub(super) fn refuse(&mut self, session: SessionId, token: Token, refusal: Refusal) {
        let entry = &mut self.entries[ShardId::LOG];
        entry.done.push((session, token, Err(refusal)));
    }

    /// Answers a command when everything before is durable.
    pub(super) fn answer_when_synced(
        &mut self,
        session: SessionId,
        token: Token,
        answer: CommandAnswer,
    ) {
        self.answer(session, token, answer);
        self.entries[ShardId::LOG].awaits_sync = true;
    }

    /// Like [`Republisher::fact`], but merges the fact with the last one if it continues its range.
    pub(super) fn joined_fact(&mut self, fact: Fact) {
        fact.join(&mut self.entries[ShardId::LOG].facts);
    }

    /// Adds a fact to the next entry of the log.
    pub fn fact(&mut self, fact: Fact) {
        self.entries[ShardId::LOG].facts.push(fact);
    }

    /// Like [`Republisher::fact`], but the entry is applied only when it is synced.
    pub(super) fn synced_fact(&mut self, fact: Fact) {
        self.fact(fact);
        self.entries[ShardId::LOG].awaits_sync = true;
    }

    /// Whether the next entry has a message for this queue.
    pub(super) fn has_message_for(&self, queue: QueueId) -> bool {
        let heads = &self.entries[queue.shard()].batch.heads;
        heads.iter().any(|head| head.goes_to(queue))
    }

    pub(super) fn batch(&self, shard: ShardId) -> &MessageBatch {
        &self.entries[shard].batch
    }

    /// The size of the records for the next entry of the log.
    pub(super) fn log_bytes(&self) -> usize {
        let batch = &self.entries[ShardId::LOG].batch;
        batch.records.len() + batch.gap_bytes
    }

    pub(super) fn is_full(&self) -> bool {
        let mut batches = self.entries.values().map(|entry| &entry.batch);
        batches.any(|batch| {
            batch.heads.len() >= REPUBLISHED_MAX
                || batch.bytes() >= MessageBatch::BYTES_MAX
                || batch.fan_out_cost() >= crate::work::TURN
        })
    }

    /// Whether the entries have room for a message that must be stored together with an earlier one.
    pub(super) fn has_reserve(&self) -> bool {
        let mut batches = self.entries.values().map(|entry| &entry.batch);
        batches.all(|batch| {
            batch.heads.len() < RESERVE_MESSAGES_MAX
                && batch.bytes() < MessageBatch::TRANSACTION_BYTES_MAX
        })
    }

    pub fn settled(&mut self, removal: &Removal, reason: SettleReason) {
        let range = removal.position..removal.position.next();
        let fact = Fact::Settled {
            queue: removal.queue,
            range,
            reason,
        };
        fact.join(&mut self.entries[removal.queue.shard()].facts);
    }

    /// Stores a message in all its targets. The sender is answered for the last copy.
    pub(super) fn store(
        &mut self,
        source: ShardId,
        envelope: &Envelope<'_>,
        native: &RepublishedNative<'_>,
        tag_hash: u32,
        targets: &RepublishTargets,
        mut stored: Option<(SessionId, Token)>,
    ) {
        for (number, hold) in targets.holds.iter().enumerate().rev() {
            let envelope = envelope.held(hold);
            let due = [Destination::Timer(envelope.received.plus(hold.ms))];
            let answered = match number {
                0 if targets.destinations.is_empty() => stored.take(),
                _ => None,
            };
            let keys = MessageKeys::default();
            let summary = IndexSummary::held(&envelope, hold.ms);
            self.store_copy(source, &envelope, native, summary, &due, &keys, answered);
        }
        let (destinations, keys) = (&targets.destinations, &targets.found);
        self.store_copy(
            source,
            envelope,
            native,
            IndexSummary::of(envelope, tag_hash),
            destinations,
            keys,
            stored,
        );
    }

    fn store_copy(
        &mut self,
        source: ShardId,
        envelope: &Envelope<'_>,
        native: &RepublishedNative<'_>,
        summary: IndexSummary,
        destinations: &[Destination],
        keys: &MessageKeys,
        mut stored: Option<(SessionId, Token)>,
    ) {
        // The copy of a restored message is a new message.
        let renamed = envelope.first_name.map(|_| Envelope {
            first_name: None,
            ..envelope.clone()
        });
        let envelope = renamed.as_ref().unwrap_or(envelope);
        for shard in ShardId::ALL {
            let keys = keys.within(shard);
            let destinations = match Destinations::within(destinations, shard) {
                Some(destinations) => destinations,
                None if keys.is_empty() => continue,
                None => Destinations::none(),
            };
            let entry = &mut self.entries[shard];
            let destinations = destinations.with_keys(keys);
            let slot = entry.push(envelope, native, summary, destinations);
            entry.sources.push(source);
            // The sender gets the id of the durable copy, if there is one.
            if let Some((session, token)) = stored.take() {
                entry.stored.push((session, token, slot));
            }
        }
    }
}

impl Node {
    /// Creates log entries from the prepared messages and facts.
    pub(super) fn flush_republished(&mut self, now: Millis, effects: &mut Effects) {
        if self.republisher.is_empty() {
            return;
        }
        if self.recorder.is_on() {
            self.record_flush();
        }
        let mut entries = std::mem::take(&mut self.republisher).entries;
        for shard in self.shards.values_mut() {
            let RepublishedEntry {
                mut batch,
                gaps,
                sources,
                facts,
                stored,
                done,
                awaits_sync,
            } = std::mem::take(&mut entries[shard.id]);
            if !gaps.is_empty() {
                batch.close_gaps_late(gaps);
            }
            let changes = facts
                .iter()
                .filter_map(Fact::topology)
                .any(|change| change.durability() == Durability::Durable);
            let must_sync = changes
                || awaits_sync
                || shard.unsynced.needs_sync_with(batch.records.len())
                || batch.heads.iter().any(|head| shard.must_sync(head));
            let mut numbered = shard.number(&sources);
            numbered.extend(facts);
            let draft = EntryDraft {
                batch,
                origin: EntryOrigin::Republisher,
                facts: numbered,
                must_sync,
                needs_entry: awaits_sync && shard.has_unsynced_entries(),
                stored,
                done,
                ..EntryDraft::default()
            };
            shard.flush(draft, now, effects);
        }
    }

    /// Processes removals in order, as long as their records are in memory.
    pub(super) fn process_removals(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let mut needs_records = false;
        let mut decisions = 0;
        while decisions < DECISIONS_MAX && self.can_remove() {
            decisions += 1;
            let Some(removal) = self.pending_removals.pop() else {
                break;
            };
            if self.is_republishing_paused() && self.needs_record(&removal) {
                self.pending_removals.put_back(removal, false);
                break;
            }
            if removal.position.is_handed_off() {
                self.dead_letter_hand_off(&removal, now, records);
                continue;
            }
            if self.recorder.is_on() {
                self.record_removal(&removal);
            }
            if !self.needs_record(&removal) {
                self.drop_without_target(&removal, now);
                continue;
            }
            let shard = &self.shards[removal.message.shard()];
            if shard.dispatch.is_record_lost(removal.message) {
                self.drop_lost(&removal, effects);
                continue;
            }
            let Some(bytes) = records.record(removal.message) else {
                let is_pending = self.pending_loads.is_record_pending(removal.message);
                self.pending_removals.put_back(removal, is_pending);
                needs_records = true;
                break;
            };
            needs_records = true;
            self.republisher.original = Some(removal.message);
            let sent = Record::decode_in(bytes, removal.queue)
                .map(|record| self.republish(&removal, record, now, records, effects));
            if let Err(Undecodable(_)) = sent {
                self.count_drops(DropReason::Damaged, 1);
                self.removal_decided(&removal, removal.reason.reason());
            }
        }
        self.recorder.end_subject();
        self.pending_removals.needs_step = decisions == DECISIONS_MAX;
        if needs_records {
            self.load_removed_records(now, records, effects);
        }
    }

    fn drop_without_target(&mut self, removal: &Removal, now: Millis) {
        // A policy has removed the target for which it waited.
        let dispatch = &mut self.shard(removal.queue).dispatch;
        if dispatch.is_undelivered(removal) {
            dispatch.dead_letter_lost(removal.queue, now);
        }
        self.count_without_target(removal);
        self.removal_decided(removal, removal.reason.reason());
    }

    /// Counts a removed message that has no dead-letter target.
    pub(super) fn count_without_target(&mut self, removal: &Removal) {
        let reason = match (&removal.reason, self.visible.queue_by_id(removal.queue)) {
            (RemovalReason::DeadLettered { reason, .. }, Some(_)) => DropReason::from(*reason),
            (RemovalReason::DeadLettered { .. }, None) => DropReason::Deleted,
            (RemovalReason::Forward { .. }, _) => unreachable!("a forward has a target"),
        };
        self.count_drops(reason, 1);
    }

    /// Removes a message whose record is damaged.
    fn drop_lost(&mut self, removal: &Removal, effects: &mut Effects) {
        self.count_drops(DropReason::Damaged, 1);
        self.removal_decided(removal, SettleReason::Dropped);
        if removal.message.shard() == ShardId::VOLATILE {
            effects.damaged.push(removal.queue);
        }
        if let RemovalReason::Forward {
            options, session, ..
        } = &removal.reason
        {
            answer_refused(options, *session, Refusal::NoMessage, effects);
        }
    }

    /// The dead-letter target of a removed message; `None` if its queue was deleted.
    pub(super) fn dead_letter_of<'a>(&'a self, removal: &'a Removal) -> Option<&'a DeadLetter> {
        match &removal.reason {
            RemovalReason::DeadLettered {
                reason, fallback, ..
            } => {
                let queue = self.visible.queue_by_id(removal.queue)?;
                let options = queue.spec.effective_options();
                if *reason == DeathReason::Expired && options.has_removal(|it| it.drops_expired) {
                    return None;
                }
                let takes_fallback = !options.has_removal(|it| it.ignores_fallback);
                let fallback = fallback.as_ref().filter(|_| takes_fallback);
                let target = options.dead_letter.as_ref().or(fallback);
                let is_default_limit = options.is_default_limit(*reason);
                target.or_else(|| is_default_limit.then(DeadLetter::last_resort))
            }
            RemovalReason::Forward { .. } => None,
        }
    }

    pub(super) fn needs_record(&self, removal: &Removal) -> bool {
        match &removal.reason {
            RemovalReason::DeadLettered { .. } => {
                self.dead_letter_of(removal).is_some() || self.is_drop_watched(removal)
            }
            RemovalReason::Forward { .. } => true,
        }
    }

    fn republish(
        &mut self,
        removal: &Removal,
        record: Record<'_>,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let shard = &self.shards[removal.queue.shard()];
        let annotations =
            (shard.dispatch).annotations(removal.queue, removal.position, &shard.state);
        let annotations = annotations.cloned();
        let mut record: Record<'_> = record;
        record.envelope.annotations = annotations.as_deref().or(record.envelope.annotations);
        record.envelope.copy_label = None;
        match &removal.reason {
            RemovalReason::DeadLettered {
                reason,
                cause,
                fallback: _,
            } => {
                let removed = |is_dead_lettered| RemovedMessage {
                    queue: removal.queue,
                    message: removal.message,
                    reason: *reason,
                    is_dead_lettered,
                };
                let Some(dead_letter) = self.dead_letter_of(removal).cloned() else {
                    self.report_removal(removed(false), effects);
                    self.drop_without_target(removal, now);
                    return;
                };
                let origin = DeathOrigin {
                    queue: removal.queue,
                    reason: *reason,
                    cause: cause.clone(),
                };
                let body_size = record.envelope.body.end - record.envelope.body.start;
                let is_limited = *reason != DeathReason::Rejected && self.is_short_of_room();
                let sent = match is_limited && self.moved_in_alarm.contains(&removal.message) {
                    true => Err(Obstacle::Alarm),
                    false => self.dead_letter(origin, &dead_letter, record, now, records),
                };
                match sent {
                    Ok(is_stored) => {
                        if is_limited && is_stored {
                            self.note_move_in_alarm(removal.message);
                        }
                        self.report_removal(removed(is_stored), effects);
                        self.removal_decided(removal, removal.reason.reason());
                    }
                    Err(obstacle) => self.keep_undelivered(removal, obstacle, body_size, now),
                }
            }
            RemovalReason::Forward {
                options, session, ..
            } => {
                self.forward(removal, options, *session, record, now, records, effects);
            }
        }
    }

    fn forward(
        &mut self,
        removal: &Removal,
        forward: &ForwardOptions,
        session: SessionId,
        record: Record<'_>,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let mut envelope = record.envelope.clone();
        envelope.address = &forward.address;
        envelope.key = &forward.key;
        envelope.copy_keys = CopyKeys::default();
        envelope.partition = forward.partition;
        envelope.received = now;
        envelope.delivery_time = forward.due.or(envelope.delivery_time);
        envelope.attempts = forward.attempts;
        envelope.origin = Some(removal.message);
        let targets = match (forward.due, forward.queue) {
            (Some(due), _) => RepublishTargets::from(Destination::Timer(due)),
            (None, Some(queue)) => self.existing_queue(queue, &envelope, record.native, records),
            (None, None) => self.route(&envelope, record.native, records),
        };
        if targets.is_empty() && targets.found.is_duplicate() {
            self.removal_decided(removal, SettleReason::Moved);
            if let Some(token) = forward.token {
                self.republisher.answer(session, token, CommandAnswer::Done);
            }
            return;
        }
        if targets.is_empty() {
            let refusal = match forward.queue {
                Some(_) => no_queue(),
                None => Refusal::NotFound {
                    kind: ResourceKind::Address,
                    name: forward.address.as_ref().into(),
                },
            };
            self.keep_forwarded(removal, refusal, effects);
            return;
        }
        if partition_body::is_refused(&record, &targets.destinations, records) {
            return self.keep_forwarded(removal, partition_body::refusal(), effects);
        }
        if let Some(closed) = self.closed_address_among(&targets.destinations) {
            return self.keep_forwarded(removal, closed, effects);
        }
        if let Some(queue) = forward.queue.filter(|_| forward.due.is_none()) {
            let body_size = envelope.body.end - envelope.body.start;
            if let Some(refusal) = self.refusal_of_moved(queue, body_size) {
                self.keep_all_moved(removal, queue, session, &refusal, effects);
                return;
            }
            let shard = self.shard(queue);
            let (index, state) = (shard.upcoming(), &shard.state);
            shard.dispatch.expect_moved(queue, body_size, index, state);
        }
        self.removal_decided(removal, SettleReason::Moved);
        let stored = forward.token.map(|token| (session, token));
        let from = removal.queue.shard();
        self.store_republished(from, &envelope, record.native, targets, stored, records);
    }

    /// A message was refused, so it stays in its queue. Later ones that the session moves to the same
    /// queue stay, too, or their order would change.
    fn keep_all_moved(
        &mut self,
        first: &Removal,
        target: QueueId,
        by: SessionId,
        refusal: &Refusal,
        effects: &mut Effects,
    ) {
        let is_later = |removal: &Removal| match &removal.reason {
            RemovalReason::Forward {
                options, session, ..
            } => options.queue == Some(target) && *session == by,
            RemovalReason::DeadLettered { .. } => false,
        };
        self.keep_forwarded(first, refusal.clone(), effects);
        for removal in &self.pending_removals.take(is_later) {
            self.keep_forwarded(removal, refusal.clone(), effects);
        }
    }

    /// A message that could not be forwarded returns to its queue.
    fn keep_forwarded(&mut self, removal: &Removal, refusal: Refusal, effects: &mut Effects) {
        let RemovalReason::Forward {
            options,
            session,
            redelivered,
        } = &removal.reason
        else {
            unreachable!("dead letters are not forwarded");
        };
        if self.recorder.is_on() {
            self.record_kept(removal, &refusal);
        }
        let shard = self.shard(removal.queue);
        let dispatch = &mut shard.dispatch;
        dispatch.cancel_removal(removal, *redelivered, &shard.state);
        answer_refused(options, *session, refusal, effects);
    }
}

fn answer_refused(
    forward: &ForwardOptions,
    session: SessionId,
    refusal: Refusal,
    effects: &mut Effects,
) {
    if let Some(token) = forward.token {
        effects.events.push(Event::Done {
            session,
            token,
            result: Err(refusal),
        });
    }
}

impl RemovalReason {
    pub(super) fn reason(&self) -> SettleReason {
        match self {
            RemovalReason::DeadLettered { reason, .. } => match reason {
                DeathReason::Rejected | DeathReason::AttemptsExhausted => SettleReason::Rejected,
                DeathReason::Expired => SettleReason::Expired,
                DeathReason::Overflow => SettleReason::Dropped,
            },
            RemovalReason::Forward { .. } => SettleReason::Moved,
        }
    }
}
