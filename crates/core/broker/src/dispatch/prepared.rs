//! Deliveries that a prepared branch has acknowledged.
//!
//! They stay outstanding until the decision, so they are not delivered, browsed, purged, expired or dropped
//! by a length limit. An abort gives them back to their session, because its client redelivers them from its own
//! memory. If the session has released them or has ended, they return to their queue, and this is counted.

use super::{Dispatch, OutstandingState};
use crate::command_batch::DeliveryOutcome;
use crate::id::{Millis, Position, QueueId, SessionId};
use crate::shard_state::{SettleReason, ShardState};

impl Dispatch {
    /// Returns the positions that were delivered to this session, and are now prepared.
    pub fn prepare(
        &mut self,
        session: SessionId,
        queue: QueueId,
        mut positions: Vec<Position>,
        shard_state: &ShardState,
    ) -> Vec<Position> {
        let Some(state) = self.queues.get_mut(&queue) else {
            return Vec::new();
        };
        positions.retain(|position| {
            let is_leased = matches!(
                state.outstanding.get(position),
                Some(OutstandingState::Leased { session: holder, .. }) if *holder == session
            );
            if is_leased {
                let prepared = OutstandingState::Prepared {
                    session,
                    is_held: true,
                };
                state.set_outstanding(*position, Some(prepared));
                state.prepared += 1;
            }
            is_leased
        });
        if state.consumers.has_successor() {
            self.mark_dirty(queue, shard_state);
        }
        positions
    }

    /// The same for a branch of an earlier lead, before anything is delivered.
    pub fn restore_prepared(
        &mut self,
        queue: QueueId,
        positions: impl Iterator<Item = Position>,
        shard_state: &ShardState,
    ) -> Vec<Position> {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return Vec::new();
        };
        let prepared = OutstandingState::Prepared {
            session: SessionId::default(),
            is_held: false,
        };
        let mut restored = Vec::new();
        for position in positions {
            if known.is_live(position) && state.is_free(position) {
                state.mark_outstanding(known, position, prepared);
                state.prepared += 1;
                restored.push(position);
            }
        }
        for position in &restored {
            self.remember_outstanding(queue, *position, shard_state);
        }
        restored
    }

    /// The session does not want a prepared delivery back.
    pub(super) fn release_prepared(&mut self, by: SessionId, queue: QueueId, position: Position) {
        if let Some(state) = self.queues.get_mut(&queue)
            && let Some(OutstandingState::Prepared { session, is_held }) =
                state.outstanding.get_mut(&position)
            && *session == by
        {
            *is_held = false;
        }
    }

    pub fn commit_prepared(&mut self, queue: QueueId, positions: &[Position]) {
        let Some(state) = self.queues.get_mut(&queue) else {
            return;
        };
        for position in positions {
            if let Some(out @ OutstandingState::Prepared { .. }) =
                state.outstanding.get_mut(position)
            {
                *out = OutstandingState::Settling;
                state.prepared -= 1;
                let range = *position..position.next();
                self.pending_facts
                    .settle(queue, range, SettleReason::Accepted);
                state.end_turn(*position, false);
            }
        }
        if state.group_turns.is_some() && !std::mem::replace(&mut state.is_dirty, true) {
            self.dirty.push_back(queue);
        }
    }

    pub fn abort_prepared(
        &mut self,
        queue: QueueId,
        positions: &[Position],
        shard_state: &ShardState,
        now: Millis,
    ) {
        for position in positions {
            let Some(state) = self.queues.get_mut(&queue) else {
                return;
            };
            let Some(&OutstandingState::Prepared { session, is_held }) =
                state.outstanding.get(position)
            else {
                continue;
            };
            state.prepared -= 1;
            // The end of a session releases its deliveries only in these queues.
            let holder = self.sessions.get(&session);
            if is_held && holder.is_some_and(|holder| holder.holds.contains(&queue)) {
                let leased = OutstandingState::Leased {
                    session,
                    redelivered: true,
                    is_batched: false,
                    lease: 0,
                    generation: state.leases.begin(now),
                };
                state.set_outstanding(*position, Some(leased));
            } else {
                let outcome = DeliveryOutcome::ReleaseCounted;
                self.return_delivery(queue, *position, &outcome, true, shard_state);
            }
        }
    }
}
