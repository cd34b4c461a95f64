//! A drain is a fetch of all the credit of a consumer, with an answer after its last delivery.

use super::Dispatch;
use super::consumers::Consumer;
use super::queue::QueueDispatch;
use crate::event::{Effects, Event};
use crate::id::{ConsumerId, Token};
use crate::shard_state::ShardState;

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingDrain {
    token: Token,
    /// As in [`PendingGet`](super::PendingGet).
    after_returns: u64,
}

impl Dispatch {
    pub fn drain(
        &mut self,
        id: ConsumerId,
        token: Token,
        shard_state: &ShardState,
        effects: &mut Effects,
    ) {
        let Some(consumer) = self.consumers.get_mut(&id) else {
            return;
        };
        let queue = consumer.queue;
        let state = self.queues.get_mut(&queue).expect("a consumer has a queue");
        consumer.fetching = u32::try_from(consumer.can_take_now()).unwrap_or(u32::MAX);
        consumer.credit = 0;
        consumer.drain = Some(PendingDrain {
            token,
            after_returns: state.returns_begun,
        });
        consumer.answer_drain(id, effects);
        state.consumers.list(id, consumer);
        self.mark_dirty(queue, shard_state);
    }
}

impl Consumer {
    /// Answers its drain, if it has one and has nothing left to fetch.
    #[inline]
    pub fn answer_drain(&mut self, id: ConsumerId, effects: &mut Effects) {
        if let Some(PendingDrain { token, .. }) = self.drain.take_if(|_| self.fetching == 0) {
            effects.events.push(Event::Drained {
                session: self.session,
                consumer: id,
                token,
            });
        }
    }

    /// Ends its drain, if it has one, because no message is available to it.
    pub fn end_drain(&mut self, id: ConsumerId, effects: &mut Effects) {
        if self.drain.is_some() {
            self.fetching = 0;
            self.answer_drain(id, effects);
        }
    }

    /// What the drain has not used is credit again.
    pub fn cancel_drain(&mut self) {
        if self.drain.take().is_some() {
            self.credit = std::mem::take(&mut self.fetching).into();
        }
    }

    /// Whether messages that were released before its drain still wait for the log.
    pub fn drain_awaits_returns(&self, queue: &QueueDispatch) -> bool {
        (self.drain).is_some_and(|drain| drain.after_returns > queue.returns_ended)
    }
}
