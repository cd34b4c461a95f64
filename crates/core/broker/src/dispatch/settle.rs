//! Settles delivered messages, and removes messages for other reasons.

use std::collections::BTreeSet;

use super::queue::Settleable;
use super::{Dispatch, OutstandingState, Removal, RemovalReason};
use crate::command_batch::DeliveryOutcome;
use crate::drops::DropReason;
use crate::id::{ConsumerId, Millis, Position, QueueId, SessionId};
use crate::record::DeathReason;
use crate::shard_state::{EntryLookup, Fact, SettleReason, SettledRange, ShardState};

impl Dispatch {
    /// Settles messages with the given outcome, and skips those that this session cannot settle. The
    /// messages of a stream stay, whatever their consumers decide.
    pub fn settle(
        &mut self,
        session: SessionId,
        queue: QueueId,
        positions: &[Position],
        outcome: &DeliveryOutcome,
        shard_state: &ShardState,
    ) {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return;
        };
        if known.is_stream() {
            if *outcome == DeliveryOutcome::Accept {
                state.counters.deliveries.acknowledged += positions.len() as u64;
            }
            if let (Some(active), Some(readers)) = (state.consumers.active(), &mut state.readers)
                && self.consumers[&active].session == session
            {
                for position in positions {
                    readers.unfinished.settled(*position, outcome);
                }
            }
            return;
        }
        match outcome {
            DeliveryOutcome::Accept => {
                self.finish(
                    session,
                    queue,
                    positions,
                    SettleReason::Accepted,
                    shard_state,
                );
            }
            DeliveryOutcome::Discard => {
                let count = self.finish(
                    session,
                    queue,
                    positions,
                    SettleReason::Dropped,
                    shard_state,
                );
                self.drops.count(DropReason::Purged, count);
            }
            DeliveryOutcome::Release
            | DeliveryOutcome::ReleaseFailed
            | DeliveryOutcome::ReleaseCounted
            | DeliveryOutcome::ReleaseUntouched => {
                let uncounted = &DeliveryOutcome::ReleaseUntouched;
                let is_excused = outcome != uncounted && self.dismissals.contains(session);
                let outcome = if is_excused { uncounted } else { outcome };
                for position in positions {
                    if let Some(Settleable::Leased { redelivered }) =
                        self.settleable(session, queue, *position, shard_state)
                    {
                        let redelivered = redelivered || is_excused;
                        self.return_delivery(queue, *position, outcome, redelivered, shard_state);
                    } else {
                        self.release_prepared(session, queue, *position);
                    }
                }
            }
            DeliveryOutcome::Reject { fallback, cause } => {
                let reason = RemovalReason::DeadLettered {
                    reason: DeathReason::Rejected,
                    fallback: fallback.clone(),
                    cause: cause.clone(),
                };
                self.remove_settled(session, queue, positions, &reason, shard_state);
            }
            // The node has passed the annotations to `annotate`.
            DeliveryOutcome::Annotated(annotated) => {
                let delay_ms = annotated
                    .delay_ms
                    .filter(|_| known.return_rules().is_some());
                let first = self.pending_facts.facts.len();
                self.settle(session, queue, positions, &annotated.outcome, shard_state);
                if let Some(delay_ms) = delay_ms {
                    self.replace_delays(first, delay_ms);
                }
            }
            DeliveryOutcome::Expired => {
                let reason = RemovalReason::EXPIRED;
                self.remove_settled(session, queue, positions, &reason, shard_state);
            }
            DeliveryOutcome::Forward(options) => {
                for position in positions {
                    if let Some(redelivered) =
                        self.would_be_redelivered(session, queue, *position, shard_state)
                    {
                        let reason = RemovalReason::Forward {
                            options: options.clone(),
                            session,
                            redelivered,
                        };
                        self.remove(queue, *position, reason, shard_state);
                    }
                }
            }
        }
    }

    /// Whether a message that this session can settle was delivered before. `None` if it cannot.
    fn would_be_redelivered(
        &self,
        session: SessionId,
        queue: QueueId,
        position: Position,
        shard_state: &ShardState,
    ) -> Option<bool> {
        let (state, known) = (self.queues.get(&queue)?, shard_state.queue(queue)?);
        Some(match state.settleable(known, session, position)? {
            Settleable::Leased { .. } => true,
            Settleable::Free => state.counts_as_redelivered(known, position),
        })
    }

    /// Settles those messages that this session can settle, and returns their number.
    fn finish(
        &mut self,
        session: SessionId,
        queue: QueueId,
        positions: &[Position],
        reason: SettleReason,
        shard_state: &ShardState,
    ) -> u64 {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return 0;
        };
        let mut count = 0;
        for position in positions {
            match state.settleable(known, session, *position) {
                Some(Settleable::Leased { .. }) => state.end_lease(*position),
                Some(Settleable::Free) => {
                    state.mark_outstanding(known, *position, OutstandingState::Settling);
                }
                None => continue,
            }
            let range = *position..position.next();
            self.pending_facts.settle(queue, range, reason);
            count += 1;
        }
        if state.awaits_settlements() {
            self.mark_dirty(queue, shard_state);
        }
        count
    }

    /// Removes those messages that this session can settle.
    fn remove_settled(
        &mut self,
        session: SessionId,
        queue: QueueId,
        positions: &[Position],
        reason: &RemovalReason,
        shard_state: &ShardState,
    ) {
        for position in positions {
            let found = self.settleable(session, queue, *position, shard_state);
            if found.is_some() {
                self.remove(queue, *position, reason.clone(), shard_state);
            }
        }
    }

    pub(crate) fn can_settle(
        &self,
        session: SessionId,
        queue: QueueId,
        position: Position,
        shard_state: &ShardState,
    ) -> bool {
        (self.settleable(session, queue, position, shard_state)).is_some()
    }

    /// Whether the message is delivered to this session, and not settled.
    pub(crate) fn is_held_by(
        &self,
        session: SessionId,
        queue: QueueId,
        position: Position,
        shard_state: &ShardState,
    ) -> bool {
        let found = self.settleable(session, queue, position, shard_state);
        matches!(found, Some(Settleable::Leased { .. }))
    }

    /// Whether a consumer only looks at messages.
    pub(crate) fn is_browser(&self, consumer: ConsumerId) -> bool {
        (self.consumers.get(&consumer)).is_some_and(|it| it.options.ack_mode.browses())
    }

    pub(super) fn settleable(
        &self,
        session: SessionId,
        queue: QueueId,
        position: Position,
        shard_state: &ShardState,
    ) -> Option<Settleable> {
        let state = self.queues.get(&queue)?;
        state.settleable(shard_state.queue(queue)?, session, position)
    }

    /// Returns a delivered message to its queue. If this is counted, the message is free again when
    /// its new counts are logged.
    pub(super) fn return_delivery(
        &mut self,
        queue: QueueId,
        position: Position,
        outcome: &DeliveryOutcome,
        redelivered: bool,
        shard_state: &ShardState,
    ) {
        let (state, known) =
            Self::queue(&mut self.queues, queue, shard_state).expect("a delivery has a queue");
        let rules = known.return_rules();
        let counts = known.release_counts(position);
        let Some(mut counts) = counts.after(outcome, rules.is_some()) else {
            let touched = *outcome != DeliveryOutcome::ReleaseUntouched;
            state.requeue(known, position, redelivered || touched);
            self.mark_dirty(queue, shard_state);
            return;
        };
        if rules.is_some_and(|rules| rules.all_fail) {
            counts.attempts = counts.attempts.max(counts.releases);
        }
        let attempts_max = rules.and_then(|rules| rules.attempts_max);
        if attempts_max.is_some_and(|max| counts.attempts > max) {
            self.remove(queue, position, RemovalReason::EXHAUSTED, shard_state);
            return;
        }
        let has_failed = counts.attempts > known.release_counts(position).attempts;
        let delay_ms = rules.map_or(0, |rules| rules.delay_ms(has_failed, counts));
        let wait = state.begin_return(position, delay_ms);
        if let Some(groups) = &mut state.message_groups {
            groups.returning(position);
        }
        self.pending_facts.facts.push(Fact::Returned {
            queue,
            position,
            counts,
            wait,
        });
    }

    /// Starts the removal of a message, if it is live.
    pub(super) fn remove(
        &mut self,
        queue: QueueId,
        position: Position,
        reason: RemovalReason,
        shard_state: &ShardState,
    ) {
        let (state, known) =
            Self::queue(&mut self.queues, queue, shard_state).expect("a live position has a queue");
        if known.is_live(position) {
            state.mark_outstanding(known, position, OutstandingState::Settling);
            let is_awaited = state.awaits_settlements();
            self.pending_facts
                .remove(queue, position, reason, shard_state);
            if is_awaited {
                self.mark_dirty(queue, shard_state);
            }
        }
    }

    /// Removes all ready messages from a queue, with those that are about to return and the undelivered
    /// dead letters, and returns their number.
    pub fn purge(&mut self, queue: QueueId, shard_state: &ShardState) -> u64 {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return 0;
        };
        state.delayed.clear();
        let outstanding = state.outstanding.iter();
        let waiting =
            outstanding.filter(|(_, state)| state.is_returning() || state.is_undelivered());
        let mut waiting: Vec<Position> = waiting.map(|(position, _)| *position).collect();
        waiting.sort_unstable();
        for position in &waiting {
            let was = state.set_outstanding(*position, Some(OutstandingState::Settling));
            if let Some(groups) = &mut state.message_groups
                && was.is_some_and(OutstandingState::is_returning)
            {
                groups.settled(*position, true);
            }
            let range = *position..position.next();
            self.pending_facts
                .settle(queue, range, SettleReason::Purged);
        }
        let ready = state.ready(known);
        for position in std::mem::take(&mut state.returned).positions() {
            if state.cursor.has_passed(position) {
                self.pending_facts
                    .settle(queue, position..position.next(), SettleReason::Purged);
            }
        }
        let outstanding = state.outstanding.keys().copied();
        let holes: BTreeSet<_> = outstanding
            .filter(|position| !state.cursor.has_passed(*position))
            .collect();
        for end in known.next_positions() {
            let mut start = state.cursor.at(known.band_at(end));
            state.cursor.advance(end);
            for hole in holes.range(start..end).chain([&end]) {
                if start < *hole {
                    self.pending_facts
                        .settle(queue, start..*hole, SettleReason::Purged);
                }
                start = hole.next();
            }
        }
        if let Some(bytes) = &mut state.ready_bytes {
            bytes.clear(known);
        }
        if state.group_turns.is_some() {
            state.reset_turns(known);
        }
        state.purging += ready;
        let purged = ready + waiting.len() as u64;
        self.drops.count(DropReason::Purged, purged);
        purged
    }

    /// A range was settled in the shard state.
    pub fn settled(&mut self, settled: SettledRange) {
        let SettledRange {
            queue,
            range,
            reason,
            count,
        } = settled;
        let Some(state) = self.queues.get_mut(&queue) else {
            return;
        };
        let counters = &mut state.counters;
        match reason {
            SettleReason::Accepted => counters.deliveries.acknowledged += count,
            SettleReason::Rejected => counters.rejected += count,
            SettleReason::Expired => counters.expired += count,
            SettleReason::Purged | SettleReason::Dropped => counters.dropped += count,
            SettleReason::Moved | SettleReason::InTransit => {}
        }
        let was_out = state.outstanding.len();
        state.forget_range(&range);
        if reason == SettleReason::Purged {
            let others = count.saturating_sub((was_out - state.outstanding.len()) as u64);
            state.purging = state.purging.saturating_sub(others);
        }
        state.forget_history_entries(&range);
        state.returned.remove_range(range);
    }

    /// Whether a released message is not free yet in this queue.
    pub fn has_pending_release(&self, queue: QueueId) -> bool {
        let state = self.queues.get(&queue);
        state.is_some_and(|state| state.outstanding.values().any(|out| out.is_returning()))
    }

    /// The serial number of the last removal.
    pub fn last_removal(&self) -> u64 {
        self.pending_facts.last_serial()
    }

    /// Whether the target of this removal, or of an earlier one, is still undecided.
    pub fn is_removing(&self, serial: u64) -> bool {
        self.pending_facts.is_undecided_up_to(serial)
    }

    /// Whether a queue has removals that the node has not taken yet.
    pub fn has_untaken_removals(&self, queue: QueueId) -> bool {
        let mut removals = self.pending_facts.removals.iter();
        removals.any(|removal| removal.queue == queue)
            || self.unread_removals().any(|(of, _)| of == queue)
    }

    /// Whether the first message of a queue has expired, or may have, and is not being removed yet.
    pub fn has_expired_head(&self, queue: QueueId, shard_state: &ShardState, now: Millis) -> bool {
        let (Some(state), Some(known)) = (self.queues.get(&queue), shard_state.queue(queue)) else {
            return false;
        };
        let has_expired = |head| match known.entry(head) {
            EntryLookup::Entry(entry) => {
                entry.has_expired(now, self.hold)
                    && !shard_state.queue_bookmarks().pins(queue, head)
            }
            EntryLookup::Spilled(_) => known.may_have_expired(head, now),
            EntryLookup::Absent => false,
        };
        shard_state.may_expire(queue) && state.first_free(known).is_some_and(has_expired)
    }

    /// The number of messages in a queue that are being settled, removed or purged.
    pub fn leaving(&self, queue: QueueId) -> u64 {
        self.queues.get(&queue).map_or(0, |state| {
            let outstanding = state.outstanding.values();
            let settling = outstanding.filter(|out| **out == OutstandingState::Settling);
            settling.count() as u64 + state.purging
        })
    }

    /// The queue and the serial number of each removal that waits for a page.
    pub fn unread_removals(&self) -> impl Iterator<Item = (QueueId, u64)> + '_ {
        self.pending_facts.unread_removals()
    }

    /// The target of a removed message is decided.
    pub fn removal_decided(&mut self, removal: &Removal) {
        self.pending_facts.decided(removal.serial);
        if self.is_undelivered(removal)
            && let Some(state) = self.queues.get_mut(&removal.queue)
        {
            state.set_outstanding(removal.position, Some(OutstandingState::Settling));
        }
    }

    /// No target has accepted a dead letter, so its message stays. No command waits for it any longer.
    pub fn keep_undelivered(&mut self, removal: &Removal, body_size: u32) {
        self.pending_facts.decided(removal.serial);
        if let Some(state) = self.queues.get_mut(&removal.queue)
            && state.outstanding.contains_key(&removal.position)
        {
            state.set_outstanding(
                removal.position,
                Some(OutstandingState::Undelivered { body_size }),
            );
        }
    }

    pub fn is_undelivered(&self, removal: &Removal) -> bool {
        let state = self.queues.get(&removal.queue);
        state.is_some_and(|state| {
            let outstanding = || state.outstanding.get(&removal.position);
            state.undelivered.messages > 0 && outstanding().is_some_and(|out| out.is_undelivered())
        })
    }

    /// A removed message could not be forwarded, so it is free again.
    pub fn cancel_removal(
        &mut self,
        removal: &Removal,
        redelivered: bool,
        shard_state: &ShardState,
    ) {
        self.removal_decided(removal);
        if let Some((state, known)) = Self::queue(&mut self.queues, removal.queue, shard_state) {
            match redelivered {
                true => state.requeue(known, removal.position, true),
                false => state.put_back(removal.position),
            }
        }
        self.mark_dirty(removal.queue, shard_state);
    }

    /// Settles a removed message that has no target.
    pub fn settle_now(&mut self, removal: &Removal, reason: SettleReason) {
        let range = removal.position..removal.position.next();
        self.pending_facts.settle(removal.queue, range, reason);
    }
}
