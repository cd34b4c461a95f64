//! Tells retry queues from other queues with a dead-letter target, for counters and alerts.
//!
//! ```text
//! work queue ──rejected──▶ retry queue ──expired──▶ work queue
//! ```
//!
//! No option marks a retry queue. It has no consumer, and its dead letters reach a *work queue*: one that has consumers,
//! or a dead-letter target of its own.
//!
//! Caveat: a new lead knows no earlier consumers. Until one attaches, a work queue whose dead letters are consumed looks
//! like a retry queue.

use super::Node;
use crate::command_batch::Destination;
use crate::id::QueueId;
use crate::record::DeathReason;
use crate::topology::{DeadLetter, Queue};

impl Node {
    /// Whether messages that expire in this queue are meant to wait there.
    pub fn is_retry_queue(&self, queue: QueueId) -> bool {
        let mut accepts = |target| target != queue && self.is_work_queue(target);
        !self.is_consumed(queue) && self.dead_letters_reach(queue, &mut accepts)
    }

    /// Whether a dead letter goes into a retry queue that returns it, or back from one.
    pub(super) fn is_retry(&self, from: QueueId, reason: DeathReason, to: &[Destination]) -> bool {
        to.iter().any(|destination| {
            let Destination::Queue(to) = *destination else {
                return false;
            };
            match reason {
                DeathReason::Expired => !self.is_consumed(from) && self.is_work_queue(to),
                DeathReason::Rejected => {
                    let queue = self.visible.queue_by_id(to);
                    queue.is_some_and(|it| it.spec.effective_options().message_ttl_ms.is_some())
                        && self.dead_letters_reach(to, &mut |target| target == from)
                }
                DeathReason::Overflow | DeathReason::AttemptsExhausted => false,
            }
        })
    }

    fn is_consumed(&self, queue: QueueId) -> bool {
        self.shards[queue.shard()].dispatch.is_consumed(queue)
    }

    fn is_work_queue(&self, id: QueueId) -> bool {
        let queue = self.visible.queue_by_id(id);
        self.is_consumed(id) || queue.is_some_and(|it| chosen_target(it).is_some())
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

/// The dead-letter target, unless it is the queue that a protocol creates for all dead letters.
fn chosen_target(queue: &Queue) -> Option<&DeadLetter> {
    let target = queue.spec.effective_options().dead_letter.as_ref();
    target.filter(|it| !it.create_queue)
}
