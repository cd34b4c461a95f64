//! Finds out whether consumers fall behind publishers because of the broker.
//!
//! A queue *lags* while a consumer has room for a message, but must wait for a mark, a record or the next
//! step. It is *congested* if it has grown by more than [`LEAD_MESSAGES_MAX`] meanwhile. A consumer that is
//! slow itself has no room, so its queue does not lag: see [`leads`](super::leads).
//!
//! Caveat: streams, partitions and consumers with filters cause no congestion. They may read old
//! messages for any length of time.

use crate::id::{Millis, QueueId};
use crate::map::IdMap;
use crate::shard_state::QueueState;

/// How much a lagging queue may grow.
const LEAD_MESSAGES_MAX: u64 = 8192;
const LEAD_BYTES_MAX: u64 = 16 << 20;
/// A consumer that has got a part of a backlog is expected to ask for more within this time.
const ASKS_AGAIN_MS: u64 = 10;
/// Or within this many turns, if they take longer. Steps with the same time belong to one turn.
const ASKS_AGAIN_TURNS: u8 = 4;

#[derive(Debug, Default)]
pub(crate) struct DeliveryLag {
    /// The fewest ready messages of each lagging queue since its lag began.
    lagging: IdMap<QueueId, u64>,
    congested: IdMap<QueueId, ()>,
    backlog_until: Millis,
    backlog_turns: u8,
    /// The time of the last turn that was counted.
    turn: Millis,
}

impl DeliveryLag {
    /// A step of a queue has ended with a consumer that waits for the broker.
    pub(super) fn lags(&mut self, queue: QueueId, ready: u64, known: &QueueState) {
        let fewest = self.lagging.entry(queue).or_insert(ready);
        *fewest = ready.min(*fewest);
        let (lead, stored) = (ready - *fewest, known.stored());
        let lead_bytes = lead.saturating_mul(stored.bytes / stored.messages.max(1));
        match lead > LEAD_MESSAGES_MAX || lead_bytes > LEAD_BYTES_MAX {
            true => self.congested.insert(queue, ()),
            false => self.congested.remove(&queue),
        };
    }

    /// No consumer of a queue waits for the broker.
    pub(super) fn keeps_up(&mut self, queue: QueueId) {
        if !self.lagging.is_empty() && self.lagging.remove(&queue).is_some() {
            self.congested.remove(&queue);
        }
    }

    /// A consumer has got messages, and more are left for it.
    pub(super) fn served_backlog(&mut self, now: Millis) {
        self.backlog_until = now.plus(ASKS_AGAIN_MS);
        (self.backlog_turns, self.turn) = (ASKS_AGAIN_TURNS, now);
    }

    pub(super) fn advance(&mut self, now: Millis) {
        if self.backlog_turns > 0 && std::mem::replace(&mut self.turn, now) != now {
            self.backlog_turns -= 1;
        }
    }

    pub fn is_lagging(&self, queue: QueueId) -> bool {
        self.lagging.contains_key(&queue)
    }

    pub fn has_congested(&self) -> bool {
        !self.congested.is_empty()
    }

    pub fn is_congested(&self, queue: QueueId) -> bool {
        self.congested.contains_key(&queue)
    }

    /// Whether consumers are working through a backlog.
    pub fn serves_backlog(&self, now: Millis) -> bool {
        self.backlog_turns > 0 || now < self.backlog_until
    }
}
