//! The log shard of a member of a cluster, whose entries can be truncated until they are committed.
//!
//! - No entry is applied before [`Node::synced`] reports its commit.
//! - Every entry asks for a sync, unless it has only settlements, cursors and bookmarks of queues. An answer
//!   behind such an entry gets an empty entry that does.
//! - Entries of consensus take indexes, too ([`Node::skip`]). They change only the index and the time of
//!   the state.

use super::Node;
use super::shard::{EntryDraft, PendingEntry, Shard};
use crate::id::{Index, Millis, ShardId};
use crate::shard_state::Fact;

impl Node {
    /// Consensus has put an entry into the log during this lead.
    ///
    /// # Panics
    /// If the entry does not follow the last one.
    pub fn skip(&mut self, index: Index, time: Millis) {
        let shard = &mut self.shards[ShardId::LOG];
        assert_eq!(
            index, shard.next,
            "entries of consensus use the same counter"
        );
        shard.next = index.next();
        shard.time = shard.time.max(time);
        shard.skipped = Some((index, time));
    }

    /// Lets the skipped entries be applied without [`Node::handle`]. `true`: there were some, and this lead
    /// must not decide again.
    pub fn apply_skipped_alone(&mut self) -> bool {
        let shard = &mut self.shards[ShardId::LOG];
        let has_skipped = shard.skipped.is_some();
        shard.await_skipped();
        has_skipped
    }

    /// The highest index that [`Node::synced`] has reported, or that was replayed.
    pub fn last_synced(&self) -> Index {
        self.shards[ShardId::LOG].synced
    }

    /// The time of the last log entry that the state contains.
    pub fn applied_time(&self) -> Millis {
        self.shards[ShardId::LOG].state.time()
    }

    /// The last log entry that the state contains.
    pub fn applied(&self) -> Index {
        self.shards[ShardId::LOG].state.applied()
    }
}

impl Shard {
    /// Makes a draft ask for a sync, unless nothing waits for it.
    pub(super) fn hurry(&self, draft: &mut EntryDraft) {
        let is_lazy = |fact: &Fact| {
            matches!(
                fact,
                Fact::Settled { .. } | Fact::Cursor { .. } | Fact::QueueBookmarks(_)
            ) || matches!(fact, Fact::QueueHistory(fact) if fact.new_entries() > 0)
        };
        let is_awaited = !draft.batch.heads.is_empty()
            || !draft.done.is_empty()
            || !draft.facts.iter().all(is_lazy);
        draft.must_sync |= is_awaited;
        draft.needs_entry |= is_awaited && self.ends_lazily();
    }

    /// Whether the last log entry is not committed, and has not asked for a sync.
    fn ends_lazily(&self) -> bool {
        let last = self.pending.back();
        last.is_some_and(|last| !last.must_sync && last.index > Some(self.synced))
    }

    /// Lets the last skipped index be applied, if no entry has followed it.
    ///
    /// Call it only after the republished messages have their entry. They expect the index that was next
    /// when they were decided, so that index must not be applied without them.
    pub(super) fn await_skipped(&mut self) {
        if let Some((index, time)) = self.skipped.take() {
            self.pending.push_back(PendingEntry {
                index: Some(index),
                time,
                heads: [].into(),
                facts: Vec::new(),
                must_sync: true,
                stored: Vec::new(),
                unroutable: Vec::new(),
                done: Vec::new(),
            });
        }
    }
}
