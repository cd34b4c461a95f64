//! Tells retry queues from other queues with a dead-letter target, for counters and alerts.
//!
//! ```text
//! work queue ──rejected──▶ retry queue ──expired──▶ work queue
//! ```
//!
//! No option marks a retry queue. It has no consumer, and the dead letters of its target can return to it.
//!
//! An application may also publish to a retry queue itself. That has the shape of a work queue whose consumers are
//! missing and whose dead letters are consumed, which needs an alert. Only the name tells the two apart.

use super::Node;
use crate::command_batch::Destination;
use crate::id::QueueId;
use crate::record::DeathReason;
use crate::topology::{DeadLetter, Queue};

/// One of them is in the name of a retry queue to which no dead letters lead, in any case of letters.
const NAME_PARTS: [&[u8]; 2] = [b"retry", b"delay"];

impl Node {
    /// Whether messages that expire in this queue are meant to wait there.
    pub fn is_retry_queue(&self, queue: QueueId) -> bool {
        let mut accepts = |target| target != queue && self.is_way_back(queue, target);
        !self.is_consumed(queue) && self.dead_letters_reach(queue, &mut accepts)
    }

    /// Whether a dead letter goes into a retry queue that returns it, or back from one.
    pub(super) fn is_retry(&self, from: QueueId, reason: DeathReason, to: &[Destination]) -> bool {
        to.iter().any(|destination| {
            let Destination::Queue(to) = *destination else {
                return false;
            };
            match reason {
                DeathReason::Expired => !self.is_consumed(from) && self.is_way_back(from, to),
                DeathReason::Rejected => {
                    // A dead letter has lost its own TTL, so only that of the queue sends it back.
                    self.has_ttl(to) && self.dead_letters_reach(to, &mut |target| target == from)
                }
                DeathReason::Overflow | DeathReason::AttemptsExhausted => false,
            }
        })
    }

    fn is_consumed(&self, queue: QueueId) -> bool {
        self.shards[queue.shard()].dispatch.is_consumed(queue)
    }

    fn has_ttl(&self, queue: QueueId) -> bool {
        let queue = self.visible.queue_by_id(queue);
        queue.is_some_and(|it| it.spec.effective_options().message_ttl_ms.is_some())
    }

    /// Whether a message that expires in a queue without consumers goes to its work queue.
    fn is_way_back(&self, from: QueueId, to: QueueId) -> bool {
        let queue = |id| self.visible.queue_by_id(id).map(|queue| &**queue);
        if queue(from).is_some_and(is_named_for_retries) {
            return self.is_consumed(to) || queue(to).and_then(chosen_target).is_some();
        }
        // In a circle, the queue with a TTL and without consumers is the one to wait in.
        (self.is_consumed(to) || !self.has_ttl(to))
            && self.dead_letters_reach(to, &mut |target| target == from)
    }

    fn dead_letters_reach(&self, queue: QueueId, accepts: &mut dyn FnMut(QueueId) -> bool) -> bool {
        let target = self.visible.queue_by_id(queue).and_then(|queue| {
            let to = chosen_target(queue)?;
            let scope = self.visible.scope(queue.spec.namespace);
            Some((scope.address(&to.address)?, to.key.as_deref()))
        });
        target.is_some_and(|(address, key)| self.visible.can_route_to(address, key, accepts))
    }
}

fn is_named_for_retries(queue: &Queue) -> bool {
    let has = |part: &&[u8]| {
        let mut windows = queue.spec.name.as_bytes().windows(part.len());
        windows.any(|it| it.eq_ignore_ascii_case(part))
    };
    NAME_PARTS.iter().any(has)
}

/// The dead-letter target, unless it is the queue that a protocol creates for all dead letters.
fn chosen_target(queue: &Queue) -> Option<&DeadLetter> {
    let target = queue.spec.effective_options().dead_letter.as_ref();
    target.filter(|it| !it.create_queue)
}
