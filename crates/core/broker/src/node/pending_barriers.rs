//! Commands that wait until the targets of all earlier removals are decided.

use std::collections::VecDeque;
use std::sync::Arc;

use super::shard::Shard;
use crate::command_batch::DeleteCondition;
use crate::id::{NamespaceId, QueueId, SessionId, Token};
use crate::per_shard::PerShard;

#[derive(Debug, Default)]
pub(super) struct PendingBarriers(VecDeque<PendingBarrier>);

/// What to do after the removals.
#[derive(Debug)]
pub(super) enum AfterRemovals {
    Answer,
    /// The dead letters of the queue must precede its deletion in the log. One may also still arrive
    /// in the queue, so whether it is empty can be checked only then.
    DeleteQueue {
        namespace: NamespaceId,
        name: Arc<str>,
        condition: DeleteCondition,
    },
    /// An auto-delete queue has lost its last consumer. The command is not answered.
    DeleteUnused(QueueId),
}

/// The command, and the last removal of each shard before it.
#[derive(Debug)]
struct PendingBarrier {
    session: SessionId,
    token: Token,
    next: AfterRemovals,
    last_removals: PerShard<u64>,
}

impl PendingBarrier {
    fn is_done(&self, shards: &PerShard<Shard>) -> bool {
        let mut shards = shards.values();
        !shards.any(|shard| shard.dispatch.is_removing(self.last_removals[shard.id]))
    }
}

impl PendingBarriers {
    /// Queues the command if it must wait; otherwise returns it.
    pub fn keep(
        &mut self,
        session: SessionId,
        token: Token,
        next: AfterRemovals,
        shards: &PerShard<Shard>,
    ) -> Option<AfterRemovals> {
        let barrier = PendingBarrier {
            session,
            token,
            next,
            last_removals: PerShard::new(|shard| shards[shard].dispatch.last_removal()),
        };
        if barrier.is_done(shards) {
            return Some(barrier.next);
        }
        self.0.push_back(barrier);
        None
    }

    pub fn is_ready(&self, shards: &PerShard<Shard>) -> bool {
        self.0
            .front()
            .is_some_and(|barrier| barrier.is_done(shards))
    }

    /// The next command that need not wait any more.
    pub fn pop(&mut self, shards: &PerShard<Shard>) -> Option<(SessionId, Token, AfterRemovals)> {
        if !self.is_ready(shards) {
            return None;
        }
        let barrier = self.0.pop_front()?;
        Some((barrier.session, barrier.token, barrier.next))
    }
}
