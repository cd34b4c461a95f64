//! Returns deliveries that were not settled in time, and stops their consumers.

use std::collections::{BTreeMap, VecDeque};

use super::{Dispatch, OutstandingState, QueueDispatch};
use crate::command_batch::{Credit, DeliveryOutcome};
use crate::event::{Effects, Event};
use crate::id::{ConsumerId, Millis, Position, QueueId, SessionId};
use crate::shard_state::ShardState;

/// One step returns at most this many deliveries of a queue.
const RETURNED_MAX: usize = 1024;
/// Up to this number, deadlines of settled deliveries are kept.
const SWEEP_MIN: usize = 1024;

/// The deadlines of the deliveries of one queue.
#[derive(Debug, Default)]
pub(super) struct AckDeadlines {
    /// By timeout, so that the deadlines in each list ascend.
    lists: BTreeMap<u64, VecDeque<AckDeadline>>,
    last_lease: u32,
    /// When to check the first deadline.
    pub check: Option<Millis>,
}

#[derive(Clone, Copy, Debug)]
struct AckDeadline {
    at: Millis,
    position: Position,
    /// Distinguishes the delivery from later ones of the same message.
    lease: u32,
    session: SessionId,
    consumer: ConsumerId,
    timeout_ms: u64,
}

impl AckDeadlines {
    /// Adds a delivery and returns the number of its lease.
    pub fn add(
        &mut self,
        (position, session, consumer): (Position, SessionId, ConsumerId),
        timeout_ms: u64,
        now: Millis,
    ) -> u32 {
        self.last_lease = self.last_lease.wrapping_add(1).max(1);
        let deadline = AckDeadline {
            at: now.plus(timeout_ms),
            position,
            lease: self.last_lease,
            session,
            consumer,
            timeout_ms,
        };
        self.lists
            .entry(timeout_ms)
            .or_default()
            .push_back(deadline);
        self.last_lease
    }

    /// Forgets settled deliveries, and returns the first deadline that is left. Those behind it are
    /// forgotten when they are the majority. `leased` is the number of unsettled deliveries.
    fn first(&mut self, leased: u64, is_leased: impl Fn(&AckDeadline) -> bool) -> Option<Millis> {
        for list in self.lists.values_mut() {
            while list.front().is_some_and(|first| !is_leased(first)) {
                list.pop_front();
            }
        }
        let count: usize = self.lists.values().map(VecDeque::len).sum();
        if count > SWEEP_MIN && count as u64 > 2 * leased {
            self.lists
                .values_mut()
                .for_each(|list| list.retain(&is_leased));
        }
        self.lists.retain(|_, list| !list.is_empty());
        let firsts = self.lists.values().filter_map(VecDeque::front);
        firsts.map(|first| first.at).min()
    }

    /// Takes some of the deadlines that have passed.
    fn take_due(&mut self, now: Millis) -> Vec<AckDeadline> {
        let mut due = Vec::new();
        for list in self.lists.values_mut() {
            while due.len() < RETURNED_MAX
                && let Some(first) = list.pop_front_if(|first| first.at <= now)
            {
                due.push(first);
            }
        }
        due
    }
}

impl QueueDispatch {
    fn is_leased(&self, deadline: &AckDeadline) -> bool {
        match self.outstanding.get(&deadline.position) {
            Some(OutstandingState::Leased { lease, .. }) => *lease == deadline.lease,
            Some(_) => false,
            None => (self.hand_offs.as_ref())
                .is_some_and(|it| it.has_lease(deadline.position, deadline.lease)),
        }
    }

    fn first_ack_deadline(&mut self) -> Option<Millis> {
        let mut deadlines = std::mem::take(&mut self.ack_deadlines)?;
        let first = deadlines.first(self.leases.total(), |deadline| self.is_leased(deadline));
        self.ack_deadlines = Some(deadlines);
        first
    }
}

impl Dispatch {
    pub(super) fn set_ack_check(&mut self, id: QueueId, queue: &mut QueueDispatch) {
        let check = queue.first_ack_deadline();
        let Some(deadlines) = &mut queue.ack_deadlines else {
            return;
        };
        if check == deadlines.check {
            return;
        }
        if let Some(at) = deadlines.check {
            self.ack_checks.remove(&(at, id));
        }
        if let Some(at) = check {
            self.ack_checks.insert((at, id));
        }
        deadlines.check = check;
    }

    /// Moves all deadlines by the time that the clock has skipped.
    pub fn postpone_ack_deadlines(&mut self, ms: u64) {
        for (_, id) in &self.ack_checks {
            let queue = self.queues.get_mut(id);
            if let Some(deadlines) = queue.and_then(|queue| queue.ack_deadlines.as_mut()) {
                for deadline in deadlines.lists.values_mut().flatten() {
                    deadline.at = deadline.at.plus(ms);
                }
            }
        }
    }

    /// Returns overdue deliveries to their queues.
    pub(super) fn return_overdue(
        &mut self,
        shard_state: &ShardState,
        now: Millis,
        effects: &mut Effects,
    ) {
        while let Some((at, id)) = self.ack_checks.first().copied()
            && at <= now
        {
            self.ack_checks.pop_first();
            let Some(queue) = self.queues.get_mut(&id) else {
                continue;
            };
            let Some(deadlines) = &mut queue.ack_deadlines else {
                continue;
            };
            deadlines.check = None;
            let mut due = deadlines.take_due(now);
            due.retain(|deadline| queue.is_leased(deadline));
            let mut overdue: BTreeMap<_, Vec<Position>> = BTreeMap::new();
            for deadline in due {
                let holder = (deadline.session, deadline.consumer, deadline.timeout_ms);
                overdue.entry(holder).or_default().push(deadline.position);
                // A receiver returns a hand-off itself, since it may have dropped the record meanwhile.
                if !deadline.position.is_handed_off() {
                    let released = DeliveryOutcome::Release;
                    self.return_delivery(id, deadline.position, &released, true, shard_state);
                }
            }
            for ((session, consumer, timeout_ms), positions) in overdue {
                self.credit(consumer, Credit::Set(0), shard_state);
                effects.events.push(Event::TimedOut {
                    session,
                    consumer,
                    queue: id,
                    positions,
                    timeout_ms,
                });
            }
            // The next step schedules the next check.
            self.mark_dirty(id, shard_state);
        }
    }
}
