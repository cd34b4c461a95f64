//! Reports to operators whose messages take the space.

use super::Node;
use crate::id::ShardId;
use crate::shard_state::owner_sizes::{MessageOwner, OwnerSizes, OwnerWalk, STEP_COST_MAX};

impl Node {
    /// One short step of a walk: owners with bytes of their records. The bytes of equal owners add up.
    pub fn owner_sizes(&self, walk: &mut OwnerWalk) -> Vec<(MessageOwner, u64)> {
        let mut sizes = OwnerSizes::default();
        while sizes.cost < STEP_COST_MAX {
            if let Some(queue) = walk.queues.pop() {
                let state = &self.shards[queue.shard()].state;
                state.add_queue_size(queue, &mut sizes);
            } else if let Some(cursor) = walk.cursor {
                let state = &self.shards[ShardId::LOG].state;
                walk.cursor = state.add_size_at(cursor, &mut sizes);
            } else {
                break;
            }
        }
        sizes.found
    }
}
