//! Removals whose target is not decided yet. Most need the record of their message to be sent
//! elsewhere, so the next records are read while earlier messages are sent.

use std::collections::VecDeque;

use super::Node;
use crate::dispatch::{RECORDS_MAX, Removal};
use crate::event::{Effects, Records};
use crate::id::{MessageRef, Millis};

/// Records of this total size are read ahead. They must fit into the cache together.
const AHEAD_BYTES_MAX: u32 = 1 << 20;
/// Smaller records count like one of this size, which limits their number.
const AHEAD_RECORD_BYTES_MIN: u32 = 1 << 10;

#[derive(Debug, Default)]
pub(super) struct PendingRemovals {
    removals: VecDeque<Removal>,
    /// This many of the first removals were considered for reading ahead.
    ahead: usize,
    ahead_bytes: u32,
    /// The last step has made as many decisions as it may.
    pub needs_step: bool,
}

impl PendingRemovals {
    pub fn extend(&mut self, removals: impl IntoIterator<Item = Removal>) {
        self.removals.extend(removals);
    }

    pub fn pop(&mut self) -> Option<Removal> {
        let removal = self.removals.pop_front()?;
        if self.ahead > 0 {
            self.ahead -= 1;
            self.ahead_bytes -= counted_bytes(&removal);
        }
        Some(removal)
    }

    /// Returns a removal whose record is not in memory. Unless it is being read, it must be requested
    /// again, like those that follow.
    pub fn put_back(&mut self, removal: Removal, is_being_read: bool) {
        if is_being_read {
            self.ahead += 1;
            self.ahead_bytes += counted_bytes(&removal);
        } else {
            (self.ahead, self.ahead_bytes) = (0, 0);
        }
        self.removals.push_front(removal);
    }

    /// Takes out the removals for which `is_taken` returns true.
    pub fn take(&mut self, mut is_taken: impl FnMut(&Removal) -> bool) -> Vec<Removal> {
        let mut taken = Vec::new();
        let removals = std::mem::take(&mut self.removals);
        for removal in removals {
            match is_taken(&removal) {
                true => taken.push(removal),
                false => self.removals.push_back(removal),
            }
        }
        (self.ahead, self.ahead_bytes) = (0, 0);
        taken
    }

    /// Moves some removals to the front, in their order, unless one of them is there.
    pub fn prefer(&mut self, is_preferred: impl Fn(&Removal) -> bool) {
        if self.removals.iter().position(&is_preferred) > Some(0) {
            for removal in self.take(is_preferred).into_iter().rev() {
                self.removals.push_front(removal);
            }
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Removal> {
        self.removals.iter()
    }

    /// The removals whose records are to be read next: none until half of the last ones are done.
    fn next_ahead(&mut self) -> impl Iterator<Item = &Removal> {
        let from = self.ahead;
        if self.ahead_bytes <= AHEAD_BYTES_MAX / 2 {
            while self.ahead_bytes < AHEAD_BYTES_MAX
                && let Some(removal) = self.removals.get(self.ahead)
            {
                self.ahead += 1;
                self.ahead_bytes += counted_bytes(removal);
            }
        }
        self.removals.range(from..self.ahead)
    }
}

fn counted_bytes(removal: &Removal) -> u32 {
    // A single record may be larger than all others together.
    removal.size.clamp(AHEAD_RECORD_BYTES_MIN, AHEAD_BYTES_MAX)
}

impl Node {
    /// Requests the records of the next removals.
    pub(super) fn load_removed_records(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let mut pending = std::mem::take(&mut self.pending_removals);
        let next = pending.next_ahead().filter(|removal| {
            !removal.position.is_handed_off()
                && records.record(removal.message).is_none()
                && self.needs_record(removal)
        });
        let missing: Vec<MessageRef> = next.map(|removal| removal.message).collect();
        self.pending_removals = pending;
        for missing in missing.chunks(RECORDS_MAX) {
            self.pending_loads
                .request_records(missing.to_vec(), now, effects);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dispatch::RemovalReason;
    use crate::id::{Index, Position, QueueId, ShardId};

    fn removal(number: u64) -> Removal {
        Removal {
            serial: number,
            queue: QueueId(1),
            position: Position(number),
            message: MessageRef::new(ShardId::LOG, Index(number), 0),
            size: AHEAD_BYTES_MAX / 4,
            reason: RemovalReason::EXPIRED,
        }
    }

    fn next(pending: &mut PendingRemovals) -> Vec<u64> {
        pending.next_ahead().map(|removal| removal.serial).collect()
    }

    #[test]
    fn records_are_read_ahead_when_half_of_the_last_ones_are_done() {
        let mut pending = PendingRemovals::default();
        pending.extend((0..10).map(removal));
        assert_eq!(next(&mut pending), [0, 1, 2, 3]);
        pending.pop();
        assert_eq!(next(&mut pending), []);
        pending.pop();
        assert_eq!(next(&mut pending), [4, 5]);
        // The next one is still being read.
        let third = pending.pop().unwrap();
        pending.put_back(third, true);
        assert_eq!(next(&mut pending), []);
        // The third message was evicted.
        let third = pending.pop().unwrap();
        pending.put_back(third, false);
        assert_eq!(next(&mut pending), [2, 3, 4, 5]);
        pending.take(|removal| removal.serial == 3);
        assert_eq!(next(&mut pending), [2, 4, 5, 6]);
    }
}
