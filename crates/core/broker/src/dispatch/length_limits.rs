//! Enforces the length limits of queues: a full queue drops its oldest messages, or refuses new
//! ones.
//!
//! Only ready messages count, including those that are decided but not applied. Consumers are
//! served first: a message that one of them takes at once is neither dropped nor refused. A queue that
//! refuses messages also counts its undelivered dead letters and its delayed messages.
//!
//! A message that is moved into a full queue is always refused: nothing may be lost by the move.
//!
//! A batch is decided, synced and then delivered together. So a queue refuses messages before they are logged, but
//! drops them after each delivery step, and can exceed its limit by one batch in between.
//!
//! Caveats: requeued messages are offered to waiting consumers before any are dropped. For a move
//! into a queue that drops messages, published ones count when they are applied.

use std::collections::VecDeque;

use super::consumer_list::ConsumerRank;
use super::consumers::ConsumerTable;
use super::delivery_step::DeliveryStep;
use super::ready_bytes::ReadyBytes;
use super::serve::is_served;
use super::{Dispatch, OutstandingState, QueueDispatch, RemovalReason, StallReason};
use crate::counters::StoredCounters;
use crate::drops::DropReason;
use crate::id::{Index, Millis, Position, QueueId};
use crate::index_entry::EntryFlags;
use crate::shard_state::{EntryLookup, LengthLimits, QueueState, SettleReason, ShardState};

/// The number and the total body size of messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MessageTotals {
    pub messages: u64,
    pub body_bytes: u64,
}

impl MessageTotals {
    pub fn add(&mut self, body_size: u32) {
        self.messages += 1;
        self.body_bytes += u64::from(body_size);
    }

    pub(super) fn remove(&mut self, body_size: u32) {
        self.messages -= 1;
        self.body_bytes -= u64::from(body_size);
    }

    pub(crate) fn plus(self, other: MessageTotals) -> MessageTotals {
        MessageTotals {
            messages: self.messages + other.messages,
            body_bytes: self.body_bytes + other.body_bytes,
        }
    }
}

impl LengthLimits {
    /// The limits within which a queue keeps messages that no consumer takes.
    fn for_moved(known: &QueueState) -> LengthLimits {
        let mut limits = known.length_limits().copied().unwrap_or_default();
        let expires_at_once = known.message_ttl_ms() == Some(0);
        let counts = [
            limits.messages_max,
            limits.pending_max,
            expires_at_once.then_some(0),
        ];
        limits.messages_max = counts.into_iter().flatten().min();
        limits
    }

    pub(super) fn is_exceeded_by(&self, totals: MessageTotals) -> bool {
        self.messages_max.is_some_and(|max| totals.messages > max)
            || self
                .body_bytes_max
                .is_some_and(|max| totals.body_bytes > max)
    }
}

impl QueueState {
    /// Whether [`Dispatch::has_room`] is false even while the queue is empty.
    pub(crate) fn never_has_room(&self, body_size: u32) -> bool {
        let mut alone = MessageTotals::default();
        alone.add(body_size);
        LengthLimits::for_moved(self).is_exceeded_by(alone)
    }
}

/// The messages on their way into a queue that refuses messages: decided, but not applied.
#[derive(Debug, Default)]
pub(super) struct IncomingMessages {
    body_sizes: VecDeque<u32>,
    body_bytes: u64,
    /// How many messages the queue has stored when the last of them is applied.
    end: u64,
    /// The last log entry that contains one.
    last: Index,
}

impl IncomingMessages {
    /// Drops the messages that have been applied.
    fn totals(&mut self, stored: StoredCounters, applied: Index) -> MessageTotals {
        let left = match self.last > applied {
            true => self.end.saturating_sub(stored.messages),
            false => 0,
        };
        while self.body_sizes.len() as u64 > left {
            let size = self.body_sizes.pop_front().expect("not empty");
            self.body_bytes -= u64::from(size);
        }
        MessageTotals {
            messages: self.body_sizes.len() as u64,
            body_bytes: self.body_bytes,
        }
    }

    fn push(&mut self, body_size: u32, stored: StoredCounters, index: Index) {
        self.body_sizes.push_back(body_size);
        self.body_bytes += u64::from(body_size);
        self.end = stored.messages + self.body_sizes.len() as u64;
        self.last = index;
    }
}

/// Moved messages on their way into queues that drop messages when they are full, each with its log
/// entry.
#[derive(Debug, Default)]
pub(super) struct MovedMessages(VecDeque<(Index, QueueId, u32)>);

impl MovedMessages {
    /// Drops the messages that have been applied.
    fn totals(&mut self, queue: QueueId, applied: Index) -> MessageTotals {
        while self.0.front().is_some_and(|(index, ..)| *index <= applied) {
            self.0.pop_front();
        }
        let mut totals = MessageTotals::default();
        let incoming = self.0.iter().filter(|(_, id, _)| *id == queue);
        incoming.for_each(|(.., body_size)| totals.add(*body_size));
        totals
    }
}

impl Dispatch {
    /// A queue was created or got other options.
    pub fn configured(&mut self, id: QueueId, shard_state: &ShardState) {
        let Some(known) = shard_state.queue(id) else {
            return;
        };
        if known.length_limits().is_some_and(LengthLimits::refuses) {
            self.refusing.entry(id).or_default();
        } else {
            self.refusing.remove(&id);
        }
        self.configure_history(id, shard_state);
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.count_bytes(known);
            queue.configure_turns(known);
            self.mark_dirty(id, shard_state);
        }
    }

    /// Whether some queue refuses messages when it is full.
    pub fn may_refuse(&self) -> bool {
        !self.refusing.is_empty()
    }

    pub fn may_refuse_in(&self, id: QueueId) -> bool {
        self.refusing.contains_key(&id)
    }

    /// Whether a queue is too full for a message that is stored behind some `earlier` ones. No consumer can take
    /// the `delayed` ones yet.
    pub fn refuses(
        &mut self,
        id: QueueId,
        (earlier, delayed): (MessageTotals, MessageTotals),
        body_size: u32,
        shard_state: &ShardState,
    ) -> bool {
        let Some(incoming) = self.refusing.get_mut(&id) else {
            return false;
        };
        let Some(known) = shard_state.queue(id) else {
            return false;
        };
        let Some(limits) = known.length_limits() else {
            return false;
        };
        let incoming = incoming.totals(known.stored(), shard_state.applied());
        self.is_full(
            id,
            limits,
            (incoming.plus(earlier), delayed),
            body_size,
            shard_state,
        )
    }

    /// Whether a queue keeps a message that is moved there, and all that it has, until a consumer
    /// takes them.
    pub fn has_room(&mut self, id: QueueId, body_size: u32, shard_state: &ShardState) -> bool {
        let Some(known) = shard_state.queue(id) else {
            return true;
        };
        let limits = LengthLimits::for_moved(known);
        let incoming = match self.refusing.get_mut(&id) {
            Some(incoming) => incoming.totals(known.stored(), shard_state.applied()),
            None => self.moved.totals(id, shard_state.applied()),
        };
        !self.is_full(
            id,
            &limits,
            (incoming, MessageTotals::default()),
            body_size,
            shard_state,
        ) && !self.could_drop(id, incoming, body_size, shard_state)
    }

    /// Whether a queue with this message and some `earlier` ones drops any of them if its consumers
    /// return all that they hold.
    fn could_drop(
        &mut self,
        id: QueueId,
        earlier: MessageTotals,
        body_size: u32,
        shard_state: &ShardState,
    ) -> bool {
        let Some((queue, known)) = Self::queue(&mut self.queues, id, shard_state) else {
            return false;
        };
        let limits = known.length_limits().filter(|limits| !limits.refuses());
        let limits = limits.map(|limits| queue.widened(*limits, known));
        let mut totals = queue
            .ready_totals(known)
            .plus(queue.held_totals())
            .plus(earlier);
        totals.add(body_size);
        limits.is_some_and(|limits| limits.is_exceeded_by(totals))
    }

    /// Whether a message behind some `earlier` ones exceeds these limits, if consumers take what they
    /// can.
    fn is_full(
        &mut self,
        id: QueueId,
        limits: &LengthLimits,
        (earlier, delayed): (MessageTotals, MessageTotals),
        body_size: u32,
        shard_state: &ShardState,
    ) -> bool {
        let Some((queue, known)) = Self::queue(&mut self.queues, id, shard_state) else {
            return false;
        };
        let limits = queue.widened(*limits, known);
        let mut totals = queue.ready_totals(known).plus(earlier);
        let waiting = queue.undelivered.plus(queue.delayed_totals).plus(delayed);
        let is_full = |totals: MessageTotals| {
            let mut totals = totals.plus(waiting);
            totals.add(body_size);
            limits.is_exceeded_by(totals)
        };
        if !is_full(totals) {
            return false;
        }
        let taken = match known.delivery_limits() {
            Some(_) => 0,
            None => self.taken_at_once(&self.queues[&id], totals.messages),
        };
        if taken > 0 {
            // The messages have about the same size.
            let left = totals.messages - taken;
            let bytes = u128::from(totals.body_bytes) * u128::from(left);
            totals = MessageTotals {
                messages: left,
                body_bytes: (bytes / u128::from(totals.messages)) as u64,
            };
        }
        is_full(totals)
    }

    /// Counts a message that is on its way into a queue, in the log entry with this index.
    pub fn expect(&mut self, id: QueueId, body_size: u32, index: Index, shard_state: &ShardState) {
        if let Some(incoming) = self.refusing.get_mut(&id)
            && let Some(known) = shard_state.queue(id)
        {
            incoming.totals(known.stored(), shard_state.applied());
            incoming.push(body_size, known.stored(), index);
        }
    }

    /// A queue has refused a message.
    pub fn refused(&mut self, id: QueueId, now: Millis) {
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.overflowed(now);
        }
    }

    /// The same for a message that is moved there.
    pub fn expect_moved(
        &mut self,
        id: QueueId,
        body_size: u32,
        index: Index,
        shard_state: &ShardState,
    ) {
        match self.refusing.contains_key(&id) {
            true => self.expect(id, body_size, index, shard_state),
            false => self.moved.0.push_back((index, id, body_size)),
        }
    }

    /// How many of the next messages consumers without a filter take at once.
    fn taken_at_once(&self, queue: &QueueDispatch, messages_max: u64) -> u64 {
        let mut taken = 0;
        let mut at = ConsumerRank::FIRST;
        while taken < messages_max
            && let Some(id) = queue.consumers.open_from(at)
        {
            let consumer = &self.consumers[&id];
            at = consumer.rank.after();
            if consumer.takes_all() && is_served(queue, id, consumer, &self.sessions) {
                taken = consumer.can_take_now().saturating_add(taken);
            }
        }
        taken.min(messages_max)
    }
}

impl QueueDispatch {
    pub(super) fn ready_totals(&mut self, known: &QueueState) -> MessageTotals {
        let body_bytes = self.ready_bytes.as_mut().map(|bytes| bytes.total(known));
        let stored = MessageTotals {
            messages: self.ready(known),
            body_bytes: body_bytes.unwrap_or(0),
        };
        (self.hand_offs.as_ref()).map_or(stored, |it| stored.plus(it.waiting_totals))
    }

    /// The limits with room for the protected backlog of an intake.
    fn widened(&mut self, mut limits: LengthLimits, known: &QueueState) -> LengthLimits {
        let messages = known.protected_count();
        if messages == 0 {
            return limits;
        }
        for max in [&mut limits.messages_max, &mut limits.pending_max] {
            *max = max.map(|max| max.saturating_add(messages));
        }
        // Sizes on disk are estimates. As the rest of the total, the backlog's size cancels out of the comparison.
        if let Some(max) = &mut limits.body_bytes_max
            && let Some(after) = known.after_protected()
        {
            let all = self.ready_totals(known).body_bytes + self.held_totals().body_bytes;
            let bands = known.next_positions().map(Position::band);
            let later: u64 = bands.map(|band| known.body_bytes(after.at(band))).sum();
            *max = max.saturating_add(all).saturating_sub(later.min(all));
        }
        limits
    }

    /// The messages that consumers hold.
    fn held_totals(&self) -> MessageTotals {
        let body_bytes = self
            .ready_bytes
            .as_deref()
            .map(ReadyBytes::outstanding_total);
        MessageTotals {
            messages: self.leases.total() + u64::from(self.prepared),
            body_bytes: body_bytes.unwrap_or(0),
        }
    }
}

impl DeliveryStep<'_> {
    /// Drops the first ready messages above the limits of the queue.
    pub fn drop_excess(&mut self, queue: &mut QueueDispatch, consumers: &ConsumerTable) {
        let Some(&limits) = self.known.length_limits() else {
            return;
        };
        let mut limits = queue.widened(limits, self.known);
        if limits.transient_needs_consumer && queue.consumers.ids().next().is_none() {
            self.drop_transient(queue, 0, limits.has_dead_letter);
        }
        if limits.refuses() || queue.ready(self.known) == 0 {
            return;
        }
        let parked = &queue.consumers.parked;
        let are_offered = !self.is_over() && parked.has_evaluated_all(self.known);
        if !are_offered || self.waits_for_mark || queue.waits_for_marks(self.known) {
            return;
        }
        if let Some(pending_max) = limits.pending_max {
            let credits = queue.consumers.ids().map(|id| consumers[&id].credit);
            let max = credits.fold(pending_max, u64::saturating_add);
            if limits.pending_keeps_persistent {
                self.drop_transient(queue, max, limits.has_dead_letter);
            } else {
                limits.messages_max = Some(limits.messages_max.map_or(max, |other| other.min(max)));
            }
        }
        let mut unprotected = self.known.after_protected();
        while self.entries_left > 0 && limits.is_exceeded_by(queue.ready_totals(self.known)) {
            if limits.has_dead_letter && self.must_wait_for_removals() {
                return;
            }
            let head = match &unprotected {
                None => queue.first_free(self.known),
                Some(scan) => queue.next_free(self.known, scan),
            };
            let Some(head) = head else {
                return;
            };
            match &mut unprotected {
                None => queue.pass_first(head),
                Some(scan) => scan.advance(head.next()),
            }
            queue.overflowed(self.now);
            self.drop_free(queue, head, limits.has_dead_letter);
        }
    }

    /// Drops the oldest transient messages while more than `max` are ready.
    fn drop_transient(&mut self, queue: &mut QueueDispatch, max: u64, has_dead_letter: bool) {
        if queue.ready(self.known) <= max {
            return;
        }
        let scan = queue.transient_scan.take();
        let scan = scan.or_else(|| self.known.after_protected().map(Box::new));
        let mut scan = scan.unwrap_or_default();
        while self.entries_left > 0
            && queue.ready(self.known) > max
            && !(has_dead_letter && self.must_wait_for_removals())
            && let Some(position) = queue.next_free(self.known, &scan)
        {
            match self.known.entry(position) {
                EntryLookup::Entry(entry) if !entry.flags().has(EntryFlags::PERSISTENT) => {
                    // A queue that keeps none without a consumer is not too full.
                    if max > 0 {
                        queue.overflowed(self.now);
                    }
                    self.drop_free(queue, position, has_dead_letter);
                }
                EntryLookup::Entry(_) | EntryLookup::Absent => self.entries_left -= 1,
                EntryLookup::Spilled(slot) => {
                    self.stall(queue, StallReason::Page(slot), position);
                    break;
                }
            }
            scan.advance(position.next());
        }
        queue.transient_scan = Some(scan);
    }

    /// Drops a free message of a queue.
    fn drop_free(&mut self, queue: &mut QueueDispatch, head: Position, has_dead_letter: bool) {
        self.entries_left -= 1;
        queue.mark_outstanding(self.known, head, OutstandingState::Settling);
        if has_dead_letter {
            let reason = RemovalReason::OVERFLOW;
            self.pending_facts
                .remove(self.id, head, reason, self.shard_state);
        } else {
            let range = head..head.next();
            self.pending_facts
                .settle(self.id, range, SettleReason::Dropped);
            let messages = u64::from(!self.known.is_history());
            self.drops.count(DropReason::LengthLimit, messages);
        }
    }
}
