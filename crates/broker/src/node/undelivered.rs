//! Dead letters that no queue accepts at the moment, although their queue must not lose them. Their
//! messages stay where they are, and are tried again.
//!
//! Caveat: after a crash, such a message is delivered again by its queue instead.

use std::collections::VecDeque;

use super::Node;
use crate::dispatch::Removal;
use crate::id::{Millis, QueueId};

const RETRY_MS: u64 = 1000;
/// One retry tries at most this many messages.
const RETRIED_MAX: usize = 1024;
/// Above this number, messages return to their queues after a while. They expire or are rejected
/// again.
const UNDELIVERED_MAX: usize = 100_000;
const RETURN_MS: u64 = 60_000;

#[derive(Debug)]
pub(super) struct UndeliveredRemovals {
    waiting: VecDeque<Removal>,
    waiting_max: usize,
    retry_at: Option<Millis>,
}

impl Default for UndeliveredRemovals {
    fn default() -> UndeliveredRemovals {
        UndeliveredRemovals {
            waiting: VecDeque::new(),
            waiting_max: UNDELIVERED_MAX,
            retry_at: None,
        }
    }
}

impl UndeliveredRemovals {
    pub fn deadline(&self) -> Option<Millis> {
        self.retry_at
    }

    /// The removals to try again now.
    fn take_due(&mut self, now: Millis) -> impl Iterator<Item = Removal> + '_ {
        let is_due = self.retry_at.is_some_and(|at| at <= now);
        let count = match is_due {
            true => self.waiting.len().min(RETRIED_MAX),
            false => 0,
        };
        if is_due {
            self.retry_at = (self.waiting.len() > count).then(|| now.plus(RETRY_MS));
        }
        self.waiting.drain(..count)
    }
}

impl Node {
    /// Sets how many dead letters without a target are kept before others return to their queues.
    pub fn set_undelivered_max(&mut self, messages_max: usize) {
        self.undelivered.waiting_max = messages_max;
    }

    /// Whether a queue still has messages that are to be sent elsewhere. A retry takes them off the
    /// waiting ones before their targets are decided.
    pub(super) fn has_undelivered(&self, queue: QueueId) -> bool {
        let waiting = self.undelivered.waiting.iter();
        let mut removals = waiting.chain(self.pending_removals.iter());
        removals.any(|removal| removal.queue == queue)
    }

    /// Keeps a removal whose message reaches no target.
    pub(super) fn keep_undelivered(&mut self, removal: &Removal, now: Millis) {
        let shard = &mut self.shards[removal.queue.shard()];
        if self.undelivered.waiting.len() >= self.undelivered.waiting_max {
            let until = now.plus(RETURN_MS);
            return shard
                .dispatch
                .postpone_removal(removal, until, &shard.state);
        }
        shard.dispatch.keep_undelivered(removal);
        self.undelivered.waiting.push_back(removal.clone());
        let retry_at = &mut self.undelivered.retry_at;
        retry_at.get_or_insert(now.plus(RETRY_MS));
    }

    /// Removes all messages of a queue that no consumer holds, and returns their number.
    pub(super) fn purge(&mut self, queue: QueueId) -> u64 {
        let shard = &mut self.shards[queue.shard()];
        let status = shard.dispatch.status(queue, &shard.state);
        if status.is_some_and(|status| status.undelivered > 0) {
            let is_purged = |removal: &Removal| {
                removal.queue == queue && shard.dispatch.is_undelivered(removal)
            };
            self.undelivered
                .waiting
                .retain(|removal| !is_purged(removal));
            self.pending_removals.take(is_purged);
        }
        shard.dispatch.purge(queue, &shard.state)
    }

    pub(super) fn retry_undelivered(&mut self, now: Millis) {
        self.pending_removals.extend(self.undelivered.take_due(now));
    }
}
