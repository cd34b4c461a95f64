//! The counters of queues, and the reports that contain them.

use std::collections::BTreeSet;
use std::iter::successors;

use super::{Dispatch, OutstandingState};
use crate::counters::{MessageState, QueueCounters, QueueHeads, QueueReport, TroublePeriod};
use crate::drops::DropReason;
use crate::event::QueueStatus;
use crate::id::{Millis, Position, QueueId, SessionId};
use crate::shard_state::ShardState;

impl Dispatch {
    pub fn status(&self, queue: QueueId, shard_state: &ShardState) -> Option<QueueStatus> {
        let known = shard_state.queue(queue)?;
        let Some(state) = self.queues.get(&queue) else {
            return Some(QueueStatus {
                ready: known.message_count(),
                ..QueueStatus::default()
            });
        };
        Some(QueueStatus {
            ready: state.ready(known) + state.waiting_hand_offs(),
            unsettled: state.leases.total() + u64::from(state.prepared),
            delayed: state.delayed.len() as u64,
            undelivered: state.undelivered.messages,
            awaiting_room: 0,
            consumers: u32::try_from(state.consumers.receivers()).unwrap_or(u32::MAX),
        })
    }

    pub fn queue_report(&self, queue: QueueId, shard_state: &ShardState) -> Option<QueueReport> {
        let status = self.status(queue, shard_state)?;
        let known = shard_state.queue(queue)?;
        let state = self.queues.get(&queue);
        let mut counters = state.map(|state| state.counters).unwrap_or_default();
        counters.stored.add(&known.stored());
        Some(QueueReport {
            status,
            counters,
            has_waiting_consumer: state
                .is_some_and(|state| state.consumers.has_waiting_receivers()),
            waits_for_keys: state
                .and_then(|state| state.group_turns.as_deref())
                .is_some_and(|turns| turns.is_blocked()),
            returned: state.map_or(0, |state| state.returned.len() as u64),
            held: state.and_then(|state| state.leases.oldest()),
            overflow: state.and_then(|state| state.overflow.as_deref().copied()),
            dead_letter_loss: state.and_then(|state| state.dead_letter_loss.as_deref().copied()),
            redelivery_loop: state.and_then(|state| state.redelivery_loop(known)),
            history: shard_state.history_size(queue),
        })
    }

    /// Reads no index entry.
    pub fn queue_heads(&self, queue: QueueId, shard_state: &ShardState) -> Option<QueueHeads> {
        let known = shard_state.queue(queue)?;
        if known.is_stream() {
            return Some(QueueHeads {
                retained: known.next_live(Position(0)),
                ..QueueHeads::default()
            });
        }
        let state = self.queues.get(&queue);
        let handed_off = state.and_then(|it| it.hand_off_arrival());
        if handed_off.is_some() {
            return Some(QueueHeads {
                handed_off,
                ..QueueHeads::default()
            });
        }
        let next_ready = |from: Position| match state {
            None => known.next_live(from),
            Some(state) if state.ready(known) == 0 => None,
            Some(state) => {
                let fresh = state.next_fresh(known, |at| state.cursor.skip(at.max(from)));
                state.returned.next(from..).into_iter().chain(fresh).min()
            }
        };
        let ready = successors(next_ready(Position(0)), |it| next_ready(it.band().end()));
        Some(QueueHeads {
            first: known.next_live(Position(0)),
            ready: ready.collect(),
            ..QueueHeads::default()
        })
    }

    /// Whether the queue has a consumer, or has delivered to one in this lead. A single get counts unless it returns
    /// its message, as when an operator looks into a queue.
    pub fn is_consumed(&self, queue: QueueId) -> bool {
        self.queues.get(&queue).is_some_and(|state| {
            let counters = &state.counters;
            state.consumers.receivers() > 0
                || counters.deliveries.delivered > counters.methods.fetched
                || counters.deliveries.acknowledged + counters.rejected > 0
        })
    }

    /// The sessions of the consumers of a queue, each once.
    pub fn consuming_sessions(&self, queue: QueueId) -> BTreeSet<SessionId> {
        let state = self.queues.get(&queue);
        let consumers = state.into_iter().flat_map(|state| state.consumers.ids());
        consumers.map(|id| self.consumers[&id].session).collect()
    }

    /// The session of the single active consumer, and how many consumers of the queue that session has.
    pub fn active_session(&self, queue: QueueId) -> Option<(SessionId, usize)> {
        let consumers = &self.queues.get(&queue)?.consumers;
        let session = self.consumers[&consumers.active()?].session;
        let own = consumers
            .ids()
            .filter(|id| self.consumers[id].session == session);
        Some((session, own.count()))
    }

    pub fn message_state(
        &self,
        queue: QueueId,
        position: Position,
        shard_state: &ShardState,
    ) -> MessageState {
        let known = shard_state.queue(queue);
        if !known.is_some_and(|known| known.is_live(position)) {
            return MessageState::Settled;
        }
        let Some(state) = self.queues.get(&queue) else {
            return MessageState::Ready;
        };
        match state.outstanding.get(&position) {
            None if state.is_free(position) => MessageState::Ready,
            // The message is being purged.
            None => MessageState::Settled,
            Some(OutstandingState::Settling | OutstandingState::Prepared { .. }) => {
                MessageState::Settled
            }
            Some(OutstandingState::Undelivered { .. }) => MessageState::Undelivered,
            Some(OutstandingState::Leased { session, .. }) => MessageState::Delivered(*session),
            Some(OutstandingState::Returning { .. } | OutstandingState::Delayed { .. }) => {
                MessageState::Returning
            }
        }
    }

    /// The counters of all deleted queues together.
    pub fn removed_counters(&self) -> &QueueCounters {
        &self.removed
    }

    /// A message was removed from this queue and sent to the dead-letter address.
    pub fn dead_lettered(&mut self, queue: QueueId) {
        if let Some(state) = self.queues.get_mut(&queue) {
            state.counters.dead_lettered += 1;
        }
    }

    /// The last dead letter of this queue is a retry.
    pub fn retried(&mut self, queue: QueueId) {
        if let Some(state) = self.queues.get_mut(&queue) {
            state.counters.retried += 1;
        }
    }

    /// A dead letter of this queue reached no other one.
    pub fn dead_letter_lost(&mut self, queue: QueueId, now: Millis) {
        if let Some(state) = self.queues.get_mut(&queue) {
            state.counters.dead_letters_lost += 1;
            TroublePeriod::extend(&mut state.dead_letter_loss, now);
        }
    }

    /// A message was not stored in this queue, because the queue has received it before.
    pub fn duplicate_dropped(&mut self, queue: QueueId, shard_state: &ShardState) {
        if let Some((state, _)) = Self::queue(&mut self.queues, queue, shard_state) {
            state.counters.dropped += 1;
        }
        self.drops.count(DropReason::Duplicate, 1);
    }
}
