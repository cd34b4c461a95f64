//! Brings back the running consumers that have read messages which a take-over has lost.
//!
//! Such a consumer keeps its offset in memory, and new messages get the offsets of the lost ones. So the first pull of
//! each group from each queue must not begin beyond the end that the queue had at the take-over.
//!
//! Caveat: of the members of a broadcasting group, only the first one is moved.

use std::collections::BTreeSet;

use broker::id::{ConsumerGroupId, PartitionId, Position};
use gateway::clock::SteadyTime;
use gateway::serving::PartitionEnds;

/// Clients find a new master within 30 s. Later ones have chosen their offsets in its queues.
const RETURN_MS: u64 = 300_000;
/// The pulls of further groups and queues are not checked.
const READERS_MAX: usize = 100_000;

#[derive(Debug)]
pub struct RecentTakeOver {
    ends: PartitionEnds,
    /// Their offsets are those of this master.
    readers: BTreeSet<(ConsumerGroupId, PartitionId)>,
    until: SteadyTime,
}

impl RecentTakeOver {
    pub fn new(ends: PartitionEnds, now: SteadyTime) -> RecentTakeOver {
        RecentTakeOver {
            ends,
            readers: BTreeSet::new(),
            until: now.plus(RETURN_MS),
        }
    }

    pub fn is_over(&self, now: SteadyTime) -> bool {
        self.until <= now
    }

    /// Notes that the group has an offset of this master. Returns whether that is new.
    pub fn add_reader(&mut self, group: ConsumerGroupId, queue: PartitionId) -> bool {
        self.readers.len() < READERS_MAX && self.readers.insert((group, queue))
    }

    /// The end of the queue at the take-over, if a pull from `offset` must go back to it.
    pub fn redirect(
        &mut self,
        group: ConsumerGroupId,
        queue: PartitionId,
        offset: Position,
        now: SteadyTime,
    ) -> Option<Position> {
        let end = self.ends.get(&queue).copied().unwrap_or_default();
        (!self.is_over(now) && self.add_reader(group, queue) && offset > end).then_some(end)
    }
}
