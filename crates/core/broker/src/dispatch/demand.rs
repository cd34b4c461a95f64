//! Demand: a queue has no ready message, and a consumer of priority 0 or more could take one.

use super::Dispatch;
use super::queue::QueueDispatch;
use crate::event::{CommandAnswer, Effects, Event};
use crate::id::{QueueId, SessionId, Token};
use crate::shard_state::{QueueState, ShardState};

/// A [`Command::AwaitDemand`](crate::command_batch::Command::AwaitDemand) without an answer.
#[derive(Clone, Copy, Debug)]
pub struct DemandWatch {
    pub session: SessionId,
    pub token: Token,
    pub has_demand: bool,
}

impl Dispatch {
    /// Replaces the watch of the queue. Returns whether the queue exists.
    pub fn await_demand(&mut self, id: QueueId, watch: DemandWatch, state: &ShardState) -> bool {
        let exists = state.queue(id).is_some();
        if exists {
            self.demand_watches.insert(id, watch);
            self.mark_dirty(id, state);
        }
        exists
    }

    /// Called after each step of a queue.
    pub(super) fn report_demand(
        &mut self,
        id: QueueId,
        queue: &QueueDispatch,
        known: &QueueState,
        effects: &mut Effects,
    ) {
        let Some(&watch) = self.demand_watches.get(&id) else {
            return;
        };
        let is_paused = known.delivery_limits().is_some_and(|it| it.is_paused);
        let has_demand =
            queue.ready(known) == 0 && !is_paused && queue.consumers.has_demand(&self.consumers);
        if has_demand == watch.has_demand {
            self.demand_watches.remove(&id);
            effects.events.push(Event::Done {
                session: watch.session,
                token: watch.token,
                result: Ok(CommandAnswer::Done),
            });
        }
    }
}
