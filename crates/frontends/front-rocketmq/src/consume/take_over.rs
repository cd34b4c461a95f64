//! Brings back the running consumers that have read messages which a take-over has lost.
//!
//! Such a consumer keeps its offset in memory, and new messages get the offsets of the lost ones. So the first pull of
//! each group from each queue must not begin beyond the end that the queue had at the take-over. In a
//! broadcasting group, each member has its own offset, so that holds for the first pull of each connection.
//!
//! Caveat: a consumer that begins at the end of a queue meanwhile is moved, too, and gets earlier messages.

use std::collections::BTreeSet;

use broker::id::{ConsumerGroupId, PartitionId, Position, SessionId};
use gateway::clock::SteadyTime;
use gateway::serving::PartitionEnds;

/// Clients find a new master within 30 s. Later ones have chosen their offsets in its queues.
const RETURN_MS: u64 = 300_000;
/// The pulls of further groups and queues are not checked.
const READERS_MAX: usize = 100_000;

/// A group, with the connection of the member if it broadcasts.
pub type TakeOverReader = (ConsumerGroupId, Option<SessionId>);

#[derive(Debug)]
pub struct RecentTakeOver {
    ends: PartitionEnds,
    /// Their offsets are those of this master. `None` stands for all members of a group.
    readers: BTreeSet<(ConsumerGroupId, PartitionId, Option<SessionId>)>,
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

    /// Notes that the group has an offset of this master.
    pub fn add_reader(&mut self, group: ConsumerGroupId, queue: PartitionId) {
        self.is_new_reader((group, None), queue);
    }

    fn is_new_reader(&mut self, (group, member): TakeOverReader, queue: PartitionId) -> bool {
        self.readers.len() < READERS_MAX
            && !self.readers.contains(&(group, queue, None))
            && self.readers.insert((group, queue, member))
    }

    /// The end of the queue at the take-over, if a pull from `offset` must go back to it.
    pub fn redirect(
        &mut self,
        reader: TakeOverReader,
        queue: PartitionId,
        offset: Position,
        now: SteadyTime,
    ) -> Option<Position> {
        let end = self.ends.get(&queue).copied().unwrap_or_default();
        (!self.is_over(now) && self.is_new_reader(reader, queue) && offset > end).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use broker::id::AddressId;

    use super::*;

    #[test]
    fn a_group_is_moved_once_and_a_broadcasting_one_once_for_each_member() {
        let queue = PartitionId {
            address: AddressId::default(),
            number: 0,
        };
        let (end, now) = (Position(100), SteadyTime(0));
        let mut take_over = RecentTakeOver::new([(queue, end)].into(), now);
        let mut pulls = |group, member: Option<u64>| {
            let reader = (ConsumerGroupId(group), member.map(SessionId));
            [(); 2].map(|()| take_over.redirect(reader, queue, Position(120), now))
        };
        assert_eq!(pulls(1, None), [Some(end), None]);
        assert_eq!(pulls(2, Some(1)), [Some(end), None]);
        assert_eq!(pulls(2, Some(2)), [Some(end), None]);
    }
}
