//! A follower that serves reads: RocketMQ's slave. It has steps as a leader has, but they create no entries.

use broker::command_batch::CommandBatch;
use broker::event::Effects;
use broker::id::Millis;
use broker::node::LocalCursor;
use broker::refusal::Refusal;

use super::member_of;
use crate::{BrokerEngine, EngineRole};

impl BrokerEngine {
    /// Whether this follower has applied all that it may.
    pub fn may_begin_reading(&self) -> bool {
        let applied = self.node.applied().0;
        self.role() == EngineRole::Follows
            && (self.replica()).is_some_and(|replica| applied >= replica.durable().number())
    }

    /// Only for a member that never leads. The caller creates its front ends.
    pub fn begin_reading(&mut self, cursors: Vec<LocalCursor>) {
        self.node.begin_reading(cursors);
    }

    /// The local cursors, unless they are durable. [`BrokerEngine::end_storing_cursors`] must follow.
    pub fn begin_storing_cursors(&mut self) -> Option<Vec<LocalCursor>> {
        self.node.begin_storing_cursors()
    }

    pub fn end_storing_cursors(&mut self, result: &Result<(), Refusal>) {
        self.node.end_storing_cursors(result);
    }

    /// The caller drops its front ends and connections.
    pub fn cease_reading(&mut self) {
        self.effects = Effects::default();
        self.searches.clear();
        self.node.cease_reading();
    }

    pub(crate) fn step_reading(&mut self, batch: CommandBatch, now: Millis) {
        member_of(&mut self.member).has_loaded = false;
        self.node.read(batch, now, &self.records, &mut self.effects);
        for load in std::mem::take(&mut self.effects.loads) {
            self.load(load);
        }
    }
}
