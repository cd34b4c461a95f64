//! What a node does by time alone, unless it is [held](crate::hold).

use super::Node;
use crate::event::{Effects, Records};
use crate::hold::Hold;
use crate::id::{Millis, ShardId};

impl Node {
    /// That of this lead.
    #[inline]
    pub fn hold(&self) -> Hold {
        self.shards[ShardId::LOG].dispatch.hold
    }

    pub(super) fn set_hold(&mut self, hold: Hold) {
        for shard in self.shards.values_mut() {
            shard.dispatch.hold = hold;
        }
    }

    /// Goes on as at the beginning of a lead: idle times start anew, and all queues look for expired messages.
    pub(super) fn release_hold(&mut self, now: Millis) {
        self.set_hold(Hold::Off);
        self.idle.clear();
        self.idle_at.clear();
        let volatile = &mut self.shards[ShardId::VOLATILE];
        let queues = volatile.state.queue_ids();
        for id in &queues {
            volatile.dispatch.mark_dirty(*id, &volatile.state);
        }
        queues.into_iter().for_each(|id| self.watch_idle(id, now));
        let queues = self.shards[ShardId::LOG].state.queue_ids();
        self.resume_queues(queues.into_iter(), now);
    }

    #[inline]
    pub(super) fn run_timers(&mut self, now: Millis, records: &dyn Records, effects: &mut Effects) {
        if self.hold().is_on() {
            return;
        }
        self.expire_retained(now);
        self.fire(now, records, effects);
        if !self.shards[ShardId::LOG].dispatch.is_suspended {
            self.expire_idle(now, effects);
        }
    }

    /// When [`Node::run_timers`] has something to do.
    #[inline]
    pub(super) fn timers_deadline(&self) -> Option<Millis> {
        let log = &self.shards[ShardId::LOG];
        if log.dispatch.hold.is_on() {
            return None;
        }
        // Messages that were due at the last step are already being processed.
        let delayed = self.timer_progress.deadline(&log.state, self.advanced);
        let idle = self.idle.first().filter(|_| !log.dispatch.is_suspended);
        let all = [delayed, idle.map(|it| it.0), self.retained_deadline()];
        all.into_iter().flatten().min()
    }
}
