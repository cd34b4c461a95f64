//! The facts that dispatch wants to log, and the messages that are being removed from their queues.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use crate::command_batch::ForwardOptions;
use crate::event::PageSlot;
use crate::id::{MessageRef, Position, QueueId, SessionId};
use crate::position_set::PositionSet;
use crate::record::DeathReason;
use crate::shard_state::{EntryLookup, Fact, SettleReason, ShardState};
use crate::topology::DeadLetter;

/// The maximum number of messages being removed; above it, no further messages expire.
const REMOVALS_MAX: usize = 4096;
/// Below this number, the next messages may expire. Their records are read while the last ones are
/// sent.
const REMOVALS_RESUMED: usize = REMOVALS_MAX / 2;

#[derive(Debug, Default)]
pub(super) struct PendingFacts {
    pub facts: Vec<Fact>,
    /// A client or a delivery waits for one of the facts.
    pub must_sync: bool,
    pub removals: Vec<Removal>,
    /// Removals that wait for a page, because the reference to the message is on it.
    unread_removals: Vec<UnreadRemoval>,
    last_serial: u64,
    /// Serial numbers of removals whose target is not decided yet.
    undecided: BTreeSet<u64>,
}

/// A message that is removed from its queue, to be sent elsewhere or dropped.
#[derive(Clone, PartialEq, Debug)]
pub struct Removal {
    /// Ascending in the order of removal.
    pub serial: u64,
    pub queue: QueueId,
    pub position: Position,
    pub message: MessageRef,
    /// As its queue counts it: see [`IndexEntry::size`](crate::index_entry::IndexEntry::size).
    pub size: u32,
    pub reason: RemovalReason,
}

#[derive(Clone, PartialEq, Debug)]
pub enum RemovalReason {
    DeadLettered {
        reason: DeathReason,
        fallback: Option<DeadLetter>,
        cause: Option<Arc<str>>,
    },
    Forward {
        options: ForwardOptions,
        /// This session receives the answer.
        session: SessionId,
        /// Whether the message counts as redelivered if it must stay.
        redelivered: bool,
    },
}

impl RemovalReason {
    pub(crate) const EXPIRED: RemovalReason = RemovalReason::DeadLettered {
        reason: DeathReason::Expired,
        fallback: None,
        cause: None,
    };
    pub(super) const EXHAUSTED: RemovalReason = RemovalReason::DeadLettered {
        reason: DeathReason::AttemptsExhausted,
        fallback: None,
        cause: None,
    };
    pub(super) const OVERFLOW: RemovalReason = RemovalReason::DeadLettered {
        reason: DeathReason::Overflow,
        fallback: None,
        cause: None,
    };
}

/// A removal of which only the position is in memory.
#[derive(Debug)]
struct UnreadRemoval {
    slot: PageSlot,
    serial: u64,
    queue: QueueId,
    position: Position,
    reason: RemovalReason,
}

impl PendingFacts {
    pub fn is_empty(&self) -> bool {
        self.facts.is_empty() && self.removals.is_empty()
    }

    /// Marks additional positions. Their messages can be delivered when this fact is applied, so it
    /// must be synced first.
    pub fn mark(&mut self, queue: QueueId, positions: PositionSet) {
        self.facts.push(Fact::Marked { queue, positions });
        self.must_sync = true;
    }

    /// Removes marks. Needs no sync, because no delivery waits for it.
    pub fn take_back_marks(&mut self, queue: QueueId, positions: PositionSet) {
        self.facts.push(Fact::Marked { queue, positions });
    }

    pub fn settle(&mut self, queue: QueueId, range: Range<Position>, reason: SettleReason) {
        Fact::Settled {
            queue,
            range,
            reason,
        }
        .join(&mut self.facts);
    }

    pub fn next_serial(&mut self) -> u64 {
        self.last_serial += 1;
        self.undecided.insert(self.last_serial);
        self.last_serial
    }

    /// Starts the removal of a live message; the node decides about its target. If its page is not
    /// in memory, the message is identified when the page is loaded.
    pub fn remove(
        &mut self,
        queue: QueueId,
        position: Position,
        reason: RemovalReason,
        shard_state: &ShardState,
    ) {
        let serial = self.next_serial();
        let known = shard_state.queue(queue);
        match known.map(|known| known.entry(position)) {
            Some(EntryLookup::Entry(entry)) => self.removals.push(Removal {
                serial,
                queue,
                position,
                message: shard_state.message(entry),
                size: entry.size(),
                reason,
            }),
            Some(EntryLookup::Spilled(slot)) => self.unread_removals.push(UnreadRemoval {
                slot,
                serial,
                queue,
                position,
                reason,
            }),
            Some(EntryLookup::Absent) | None => unreachable!("the message is live"),
        }
    }

    /// The pages for which removals wait.
    pub fn unread_pages(&self) -> impl Iterator<Item = PageSlot> + '_ {
        self.unread_removals.iter().map(|unread| unread.slot)
    }

    /// The queue and the serial number of each removal that waits for a page.
    pub fn unread_removals(&self) -> impl Iterator<Item = (QueueId, u64)> + '_ {
        let unread = self.unread_removals.iter();
        unread.map(|unread| (unread.queue, unread.serial))
    }

    /// A page was loaded, or no longer exists.
    pub fn page_loaded(&mut self, slot: PageSlot, shard_state: &ShardState) {
        for unread in self
            .unread_removals
            .extract_if(.., |unread| unread.slot == slot)
        {
            let UnreadRemoval {
                slot: _,
                serial,
                queue,
                position,
                reason,
            } = unread;
            let entry = shard_state.queue(queue).map(|known| known.entry(position));
            if let Some(EntryLookup::Entry(entry)) = entry {
                self.removals.push(Removal {
                    serial,
                    queue,
                    position,
                    message: shard_state.message(entry),
                    size: entry.size(),
                    reason,
                });
            } else {
                self.undecided.remove(&serial);
            }
        }
    }

    /// Cancels the removals that wait for a page of this queue, and returns their number.
    pub fn queue_removed(&mut self, queue: QueueId) -> u64 {
        let before = self.unread_removals.len();
        for gone in self
            .unread_removals
            .extract_if(.., |unread| unread.queue == queue)
        {
            self.undecided.remove(&gone.serial);
        }
        (before - self.unread_removals.len()) as u64
    }

    /// The target of a removed message is decided.
    pub fn decided(&mut self, serial: u64) {
        self.undecided.remove(&serial);
    }

    pub fn last_serial(&self) -> u64 {
        self.last_serial
    }

    pub fn is_undecided_up_to(&self, serial: u64) -> bool {
        self.undecided.first().is_some_and(|first| *first <= serial)
    }

    /// Whether too many removals are pending for more messages to expire.
    pub fn is_removal_backlogged(&self) -> bool {
        self.undecided.len() >= REMOVALS_MAX
    }

    /// Whether queues that waited because of the backlog can go on.
    pub fn has_room_for_removals(&self) -> bool {
        self.undecided.len() < REMOVALS_RESUMED
    }
}
