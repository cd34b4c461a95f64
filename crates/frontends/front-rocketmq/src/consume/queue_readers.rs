//! Which connection has last pulled each queue for a group. Clients divide the queues among themselves, so only their
//! pulls show who has which.

use broker::id::{ConsumerGroupId, PartitionId, SessionId};
use broker::map::IdMap;

/// Further queues have no known member.
const READERS_MAX: usize = 200_000;

#[derive(Debug, Default)]
pub struct QueueReaders(IdMap<(ConsumerGroupId, PartitionId), SessionId>);

impl QueueReaders {
    pub fn pulled(&mut self, group: ConsumerGroupId, partition: PartitionId, by: SessionId) {
        let has_room = self.0.len() < READERS_MAX;
        match self.0.get_mut(&(group, partition)) {
            Some(reader) => *reader = by,
            None if has_room => _ = self.0.insert((group, partition), by),
            None => {}
        }
    }

    pub fn of(&self, group: ConsumerGroupId, partition: PartitionId) -> Option<SessionId> {
        self.0.get(&(group, partition)).copied()
    }

    pub fn keep_open(&mut self, is_open: impl Fn(SessionId) -> bool) {
        self.0.retain(|_, reader| is_open(*reader));
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
