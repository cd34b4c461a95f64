//! The total body size of the ready messages, for queues that limit it.

use crate::band::Frontier;
use crate::id::Position;
use crate::map::IdMap;
use crate::shard_state::QueueState;

#[derive(Debug, Default)]
pub(super) struct ReadyBytes {
    total: u64,
    /// Messages that it has not passed are not counted yet.
    counted: Frontier,
    /// The body sizes of outstanding messages, which may return.
    outstanding: IdMap<Position, u64>,
    outstanding_total: u64,
}

impl ReadyBytes {
    /// Counts a queue with these outstanding messages.
    pub fn of(known: &QueueState, outstanding: impl Iterator<Item = Position>) -> ReadyBytes {
        let mut bytes = ReadyBytes::default();
        outstanding.for_each(|position| bytes.take(known, position));
        bytes
    }

    /// The total size of the ready messages.
    pub fn total(&mut self, known: &QueueState) -> u64 {
        for end in known.next_positions() {
            let from = self.counted.at(end.band());
            if from < end {
                self.total += known.body_bytes(from);
                self.counted.advance(end);
            }
        }
        self.total
    }

    /// The total size of the outstanding messages.
    pub fn outstanding_total(&self) -> u64 {
        self.outstanding_total
    }

    /// A message is no longer ready.
    pub fn take(&mut self, known: &QueueState, position: Position) {
        let size = known.body_size(position);
        self.total = self.total(known).saturating_sub(size);
        self.forget(position);
        self.outstanding.insert(position, size);
        self.outstanding_total += size;
    }

    /// An outstanding message is ready again.
    pub fn put_back(&mut self, position: Position) {
        self.total += self.forget(position);
    }

    /// An outstanding message is settled. Returns its size.
    pub fn forget(&mut self, position: Position) -> u64 {
        let size = self.outstanding.remove(&position).unwrap_or(0);
        self.outstanding_total -= size;
        size
    }

    /// No message is ready. This also ends the error of estimated sizes.
    pub fn clear(&mut self, known: &QueueState) {
        self.counted.extend(known.next_positions());
        self.total = 0;
    }
}
