//! Lets `planned` share its memory with `visible`.
//!
//! Each of them applies every fact, and so allocates its own nodes for each queue and binding: 1.8 KB for one of both.
//! So `planned` is replaced from time to time by a clone of `visible` that has applied the pending facts.

use super::Node;
use crate::id::ShardId;
use crate::shard_state::Fact;

/// The applied facts between two replacements. After one, each change copies the shared nodes on its path.
const FACTS_MIN: u64 = 256;
/// It also waits for this many applied facts for each pending one, which it must apply again.
const FACTS_PER_PENDING: u64 = 4;

impl Node {
    /// Call it after a log entry with changes of the topology was applied.
    pub(super) fn share_topology(&mut self) {
        let pending = self
            .planned
            .version()
            .saturating_sub(self.visible.version());
        if self.unshared_facts < FACTS_MIN.max(FACTS_PER_PENDING * pending) {
            return;
        }
        let entries = self.shards[ShardId::LOG].pending.iter();
        let facts = entries.flat_map(|entry| &entry.facts);
        let facts = Vec::from_iter(facts.filter_map(|fact| match fact {
            Fact::Topology(change) => Some(change),
            _ => None,
        }));
        // The node's own changes are decided before they are in an entry.
        if self.visible.version() + facts.len() as u64 == self.planned.version() {
            self.planned.rebuild_from(&self.visible, &facts);
            self.unshared_facts = 0;
            self.sweep_orphans();
        }
    }
}
