//! Returns the unacknowledged messages of a closed consumer to their queues, in order.
//!
//! Messages that the client has seen count as attempts, and this must be in the log before they are
//! available again. Unseen messages could be available at once, but would then overtake the seen
//! ones; so they are returned after the log has the others. The broker itself does not deliver
//! messages of an affected group meanwhile, nor any message after an exclusive consumer has left.

use std::collections::BTreeMap;

use broker::command_batch::{DeliveryOutcome, Exclusivity, Positions};
use broker::id::QueueId;
use gateway::guard::SessionCommand;

use super::consumer::OpenwireConsumer;
use super::dispatched::Dispatched;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

/// Which messages the client has delivered to its application.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LastDelivered {
    /// Unknown; possibly all.
    Unknown,
    /// The client does not report it, as version 5.7 when it closes a connection. As in ActiveMQ, this means all
    /// for a durable subscription. For a queue it means those that it has acknowledged in a transaction.
    Unspecified,
    Nothing,
    /// All up to this dispatch number.
    UpTo(i64),
    /// The last one that several consumers have seen together. The consumer that holds it has seen
    /// all its earlier messages. The others may have seen some, but count as not having seen any:
    /// messages counted without being seen would be dead-lettered in the end.
    LastOfAll(i64),
}

impl LastDelivered {
    pub const UNKNOWN: i64 = -2;

    /// From the last sequence in the removal of one consumer.
    pub fn of_consumer(last: i64) -> LastDelivered {
        match last {
            LastDelivered::UNKNOWN => LastDelivered::Unknown,
            0 => LastDelivered::Unspecified,
            1.. => LastDelivered::UpTo(last),
            _ => LastDelivered::Nothing,
        }
    }

    /// The same for a session or connection, which reports only the largest sequence.
    pub fn of_several(last: i64) -> LastDelivered {
        match LastDelivered::of_consumer(last) {
            LastDelivered::UpTo(last) => LastDelivered::LastOfAll(last),
            other => other,
        }
    }

    fn up_to(self, consumer: &OpenwireConsumer) -> i64 {
        match self {
            LastDelivered::Unknown => i64::MAX,
            LastDelivered::Unspecified if consumer.is_durable() => i64::MAX,
            LastDelivered::Unspecified => consumer.dispatched.last_enlisted(),
            LastDelivered::Nothing => i64::MIN,
            LastDelivered::UpTo(last) => last,
            LastDelivered::LastOfAll(last) if consumer.dispatched.find_sequence(last).is_some() => {
                last
            }
            LastDelivered::LastOfAll(_) => i64::MIN,
        }
    }
}

/// Neighbouring positions of one queue.
pub(crate) type QueuePositions = (QueueId, Positions);

/// Messages to return later, by the number of their barrier, and whether the session ends after
/// them.
#[derive(Default)]
pub(crate) struct PendingRequeues {
    pending: BTreeMap<u64, Vec<QueuePositions>>,
    last: u64,
    ends_session: bool,
}

/// How a message is returned.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequeueMode {
    /// Seen: counts as an attempt.
    Counted,
    /// Unseen, and the broker keeps its order.
    Immediate,
    /// Unseen; must not overtake the seen ones.
    Deferred,
}

impl RequeueMode {
    fn of(one: &Dispatched, seen_up_to: i64, is_exclusive: bool) -> RequeueMode {
        match (one.sequence <= seen_up_to, one.in_group || is_exclusive) {
            (true, _) => RequeueMode::Counted,
            (false, true) => RequeueMode::Immediate,
            (false, false) => RequeueMode::Deferred,
        }
    }
}

/// Returns the seen messages to their queues. The result must be returned after them.
pub(crate) fn requeue(
    consumer: &OpenwireConsumer,
    seen: LastDelivered,
    scope: &mut OpenwireScope<'_, '_>,
) -> Vec<QueuePositions> {
    let up_to = seen.up_to(consumer);
    let is_exclusive = consumer.has_exclusive_queue
        || matches!(consumer.exclusivity(), Exclusivity::SingleActive(_));
    let mut held = consumer
        .dispatched
        .iter()
        .filter_map(|one| {
            one.held
                .map(|(queue, at)| (queue, at, RequeueMode::of(one, up_to, is_exclusive)))
        })
        .peekable();
    let (mut counted, mut grouped, mut rest) = (Vec::new(), Vec::new(), Vec::new());
    while let Some((queue, position, way)) = held.next() {
        let mut positions = vec![position];
        while let Some((_, next, _)) = held.next_if(|(q, _, w)| *q == queue && *w == way) {
            positions.push(next);
        }
        let runs = match way {
            RequeueMode::Counted => &mut counted,
            RequeueMode::Immediate => &mut grouped,
            RequeueMode::Deferred => &mut rest,
        };
        runs.push((queue, Positions::Many(positions)));
    }
    let waits = !counted.is_empty();
    settle(counted, &DeliveryOutcome::ReleaseCounted, scope);
    settle(grouped, &DeliveryOutcome::ReleaseUntouched, scope);
    if waits {
        return rest;
    }
    settle(rest, &DeliveryOutcome::ReleaseUntouched, scope);
    Vec::new()
}

fn settle(runs: Vec<QueuePositions>, outcome: &DeliveryOutcome, scope: &mut OpenwireScope<'_, '_>) {
    for (queue, positions) in runs {
        scope
            .cx
            .settle(scope.session, queue, positions, outcome.clone());
    }
}

impl PendingRequeues {
    /// Returns the rest when all earlier commands are in the log.
    pub fn requeue_later(&mut self, rest: Vec<QueuePositions>, scope: &mut OpenwireScope<'_, '_>) {
        if rest.is_empty() {
            return;
        }
        self.last += 1;
        self.pending.insert(self.last, rest);
        let token = OpenwireToken::Requeued.token(self.last);
        scope.push(SessionCommand::Barrier { token });
    }

    pub fn requeued(&mut self, number: u64, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(rest) = self.pending.remove(&number) {
            settle(rest, &DeliveryOutcome::ReleaseUntouched, scope);
        }
        if self.ends_session {
            self.end(scope);
        }
    }

    /// Ends the broker's session, after all pending returns.
    pub fn end(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        self.ends_session = !self.pending.is_empty();
        if !self.ends_session {
            let can_return = scope.wire.lifecycle.phase() == OpenwirePhase::Removed;
            let token = can_return.then(|| OpenwireToken::Ended.token(0));
            scope.push(SessionCommand::End { token });
        }
    }

    /// Returns everything now: the connection is closed and gets no more answers.
    pub fn requeue_now(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        for rest in std::mem::take(&mut self.pending).into_values() {
            settle(rest, &DeliveryOutcome::ReleaseUntouched, scope);
        }
        if self.ends_session {
            self.end(scope);
        }
    }
}
