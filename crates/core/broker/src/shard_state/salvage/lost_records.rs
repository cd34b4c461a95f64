//! Removes the messages whose records are lost from everything that holds them.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use crate::event::PageSlot;
use crate::id::{AddressId, Index, Position, QueueId};
use crate::index_entry::IndexEntry;
use crate::shard_state::{
    AppliedChanges, Fact, HistoryTrim, PageOwner, QueueHistoryFact, RetainedFact, SettleReason,
    ShardState,
};

/// The records that the log no longer has.
pub struct LostMessages<'a> {
    /// By log entry and slot.
    pub contains: &'a dyn Fn(Index, u16) -> bool,
    /// Whether some of them may be in these log entries.
    pub touches: &'a dyn Fn(RangeInclusive<Index>) -> bool,
}

/// Where a lost message was.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MessageHolder {
    Queue(QueueId),
    Partitions(AddressId),
    Delayed,
    /// Wills, too.
    Retained,
    /// A prepared branch.
    Transaction,
    /// The message was settled.
    History,
}

impl ShardState {
    /// Returns how many messages each holder has lost. `read` returns a page of the page file.
    pub(crate) fn drop_lost(
        &mut self,
        lost: &LostMessages<'_>,
        read: &mut dyn FnMut(PageSlot) -> Option<Box<[IndexEntry]>>,
    ) -> BTreeMap<MessageHolder, u64> {
        let mut counts = BTreeMap::new();
        let mut count = |holder, messages: u64| {
            if messages > 0 {
                *counts.entry(holder).or_default() += messages;
            }
        };
        for owner in self.page_owners() {
            let pages = self.pages(owner).map(|it| it.lost_positions(lost, read));
            for range in pages.unwrap_or_default() {
                let messages = range.end.0 - range.start.0;
                count(self.drop_positions(owner, range), messages);
            }
        }
        self.timers.drop_emptied();
        for (transaction, heads) in &mut self.prepared {
            let before = heads.len();
            heads.retain(|(index, slot, _)| !(lost.contains)(*index, *slot));
            // A start aborts the others.
            if self.branches.contains(*transaction) {
                count(MessageHolder::Transaction, (before - heads.len()) as u64);
            }
        }
        for (set, index) in self.retained.sets().0.clone() {
            for (key, entry) in &index.0 {
                if (lost.contains)(entry.message.index(), entry.message.slot()) {
                    let (key, entry) = (Arc::clone(&key.0), None);
                    self.retained.apply(&RetainedFact { set, key, entry });
                    count(MessageHolder::Retained, 1);
                }
            }
        }
        counts
    }

    fn page_owners(&self) -> Vec<PageOwner> {
        let queues = self.queues.iter().flat_map(|(id, queue)| {
            let bands = queue.pages.iter();
            bands.map(move |(band, _)| PageOwner::Queue(*id, band))
        });
        queues
            .chain(self.partition_ids().map(PageOwner::Partition))
            .chain(self.timers.all().map(|(it, _)| PageOwner::Timer(it)))
            .chain(self.histories.keys().copied().map(PageOwner::History))
            .collect()
    }

    fn drop_positions(&mut self, owner: PageOwner, range: Range<Position>) -> MessageHolder {
        match owner {
            PageOwner::Queue(queue, _) => {
                let dropped = Fact::Settled {
                    queue,
                    range,
                    reason: SettleReason::Dropped,
                };
                self.apply_fact(&dropped, &mut AppliedChanges::default());
                MessageHolder::Queue(queue)
            }
            PageOwner::Timer(bucket) => {
                self.timers.fired(bucket, range, &mut self.freed);
                MessageHolder::Delayed
            }
            PageOwner::Partition(id) => {
                if let Some(partition) = self.partitions.get_mut(&id) {
                    partition.pages.settle_range(range, &mut self.freed);
                }
                MessageHolder::Partitions(id.address)
            }
            PageOwner::History(queue) => {
                if let Some(history) = self.histories.get_mut(&queue) {
                    history.pages.settle_range(range, &mut self.freed);
                }
                // This resets the size of a history that is empty now.
                let (below, bytes) = (Position(0), 0);
                let trim = HistoryTrim { below, bytes };
                self.apply_history(&QueueHistoryFact::Trimmed { queue, trim });
                MessageHolder::History
            }
        }
    }
}
