//! Applies durable log entries within the budget of a turn, and reports the work of those that still wait.

use std::collections::VecDeque;

use super::Node;
use crate::event::Effects;
use crate::id::{Index, Millis, ShardId};
use crate::work::TURN;

/// The work that the log shard owes.
#[derive(Default)]
pub(super) struct Backlog {
    /// The work of each command batch, with the first log entry behind that batch.
    batches: VecDeque<(Index, u64)>,
    units: u64,
    /// The last step has left durable entries for the next one.
    is_interrupted: bool,
}

impl Node {
    /// Whether durable entries wait only for the next [`Node::advance`].
    pub fn has_entries_to_apply(&self) -> bool {
        self.backlog.is_interrupted
    }

    /// Must follow the creation of a command batch's log entries.
    pub(super) fn add_backlog(&mut self, units: u64) {
        if units > 0 {
            let end = self.shards[ShardId::LOG].upcoming();
            self.backlog.batches.push_back((end, units));
            self.backlog.units += units;
        }
    }

    /// It stops only before an entry that has waited for the disk, so a pause equals a slower sync.
    pub(super) fn apply_durable(&mut self, now: Millis, effects: &mut Effects) {
        let share = self.visible.work().share_of(TURN);
        self.backlog.is_interrupted = false;
        for id in ShardId::ALL {
            while !(self.is_entry_held(id) || id == ShardId::LOG && self.is_change_held()) {
                let shard = &mut self.shards[id];
                if self.visible.work().has_used(share)
                    && let Some(next) = shard.first_durable()
                    && (next.must_sync || shard.awaits_commits && next.index.is_some())
                {
                    self.backlog.is_interrupted = true;
                    break;
                }
                let Some(pending) = shard.next_to_apply() else {
                    break;
                };
                self.apply(pending, id, now, effects);
            }
        }
        let next = self.shards[ShardId::LOG].state.applied().next();
        while let Some((_, units)) = self.backlog.batches.pop_front_if(|(end, _)| *end <= next) {
            self.backlog.units -= units;
        }
        self.visible.work().set_backlog(self.backlog.units);
        self.visible.work().set_has_keys(self.has_key_windows());
    }
}
