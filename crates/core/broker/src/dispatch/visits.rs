//! Chooses the queues that a step visits.
//!
//! Queues with work wait in two lines, each with its own budget. A message for thousands of queues puts them into the
//! second line, the *crowd*, so that the queue of another client does not wait behind them.

use std::collections::VecDeque;

use super::Dispatch;
use super::delivery_step::{DELIVERED_BYTES_MAX, fresh_bytes_max};
use crate::command_batch::{Destination, MessageHead};
use crate::event::{Effects, Records};
use crate::id::{Millis, QueueId};
use crate::map::IdMap;
use crate::shard_state::ShardState;
use crate::work::{TURN, cost};

/// The receivers whose sockets one turn can write to. More are a crowd.
pub(super) const RECEIVERS_MAX: usize = (TURN / cost::WRITE) as usize;

/// A line that has each queue at most once. Joining it does not read the queue, which is rarely in the processor's
/// cache.
#[derive(Default)]
pub(super) struct Crowd {
    line: VecDeque<QueueId>,
    members: IdMap<QueueId, ()>,
}

impl Crowd {
    pub fn is_empty(&self) -> bool {
        self.line.is_empty()
    }

    fn pop(&mut self) -> Option<QueueId> {
        let id = self.line.pop_front()?;
        self.members.remove(&id);
        Some(id)
    }
}

impl Dispatch {
    /// Schedules the queues that a log entry with these messages has changed.
    pub fn mark_changed(&mut self, queues: &[QueueId], heads: &[MessageHead], state: &ShardState) {
        let is_wide = |head: &MessageHead| head.destinations.as_slice().len() > RECEIVERS_MAX;
        if queues.len() <= RECEIVERS_MAX || !heads.iter().any(is_wide) {
            return queues.iter().for_each(|id| self.mark_dirty(*id, state));
        }
        let narrow = heads.iter().filter(|head| !is_wide(head));
        for destination in narrow.flat_map(|head| head.destinations.as_slice()) {
            if let Destination::Queue(id) = destination {
                self.mark_dirty(*id, state);
            }
        }
        for id in queues {
            if !self.queues.contains_key(id) && Self::queue(&mut self.queues, *id, state).is_none()
            {
                continue;
            }
            if self.crowd.members.insert(*id, ()).is_none() {
                self.crowd.line.push_back(*id);
            }
        }
    }

    /// Visits each dirty queue at most once. One that stays dirty continues in the next step, behind those that were
    /// not visited. Returns whether all were visited.
    pub(super) fn visit_dirty(
        &mut self,
        state: &ShardState,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> bool {
        let (mut fresh_left, mut loaded_left) =
            (fresh_bytes_max(self.dirty.len()), DELIVERED_BYTES_MAX);
        let end = self.spent + TURN;
        for _ in 0..self.dirty.len() {
            if fresh_left == 0 || loaded_left == 0 || self.spent >= end {
                return false;
            }
            if let Some(id) = self.dirty.pop_front()
                && let Some(queue) = self.queues.get_mut(&id)
            {
                queue.is_dirty = false;
                let bytes_left = if queue.was_loaded {
                    &mut loaded_left
                } else {
                    &mut fresh_left
                };
                self.deliver_step(id, state, now, records, bytes_left, effects);
            }
        }
        true
    }

    pub(super) fn visit_crowd(
        &mut self,
        state: &ShardState,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let (end, mut bytes_left) = (self.spent + TURN / 2, DELIVERED_BYTES_MAX);
        while self.spent < end
            && bytes_left > 0
            && let Some(id) = self.crowd.pop()
        {
            if self.queues.get(&id).is_some_and(|queue| !queue.is_dirty) {
                self.deliver_step(id, state, now, records, &mut bytes_left, effects);
            }
        }
    }
}
