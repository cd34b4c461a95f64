//! Writes checkpoints of the node's state.

use broker::id::Millis;
use broker::node::NodeCheckpoint;
use store::ShardCheckpoint;

use super::checkpoint_state::add_replica;
use super::{BrokerEngine, SHARD, from_store, to_store};

impl BrokerEngine {
    /// Between two checkpoints, writes only index pages.
    pub fn checkpoint_if_due(&mut self, now: Millis) {
        let store = &mut self.records.store;
        let is_wanted = self.node.wants_checkpoint() && store.can_checkpoint();
        if is_wanted || store.needs_checkpoint(store::LogTime(now.0)) {
            self.checkpoint(now);
        } else {
            let write = &mut |page: Vec<u8>| from_store(store.write_page(&page));
            for slot in self.node.write_pages_if_due(write) {
                store.free_page(to_store(slot));
            }
        }
    }

    pub(super) fn checkpoint(&mut self, now: Millis) {
        if self.is_witness() {
            return;
        }
        self.expire_backup(now);
        let store = &mut self.records.store;
        let NodeCheckpoint {
            state,
            at,
            pages,
            freed,
            low_water,
        } = self
            .node
            .begin_checkpoint(&mut |page| from_store(store.write_page(&page)));
        for slot in freed {
            store.free_page(to_store(slot));
        }
        let applied = store::LogIndex::new(at.0);
        let low_water = store::LogIndex::new(low_water.0).min(applied.next());
        if self.node.keeps_histories() {
            store.uncache_unneeded(SHARD, low_water);
        }
        self.checkpointed = at;
        let replica = self.member.as_ref().map(|member| &member.replica);
        let term = replica.map_or(store.last_term(SHARD), |replica| {
            replica.applied_stamp().term
        });
        let replica = replica.map(|replica| replica.checkpoint_state(applied));
        let page_count = pages.len();
        let encode = move || {
            let mut state = state.encode();
            let state_bytes = state.len();
            tracing::debug!(
                applied = at.0,
                state_bytes,
                pages = page_count,
                "checkpoint"
            );
            if let Some(replica) = replica {
                add_replica(&mut state, &replica);
            }
            state
        };
        let mark = ShardCheckpoint {
            shard: SHARD,
            applied,
            low_water,
            term,
            time: store::LogTime(self.node.applied_time().0),
        };
        store.checkpoint_with(
            encode,
            &[mark],
            pages.into_iter().map(to_store),
            store::LogTime(now.0),
        );
    }
}
