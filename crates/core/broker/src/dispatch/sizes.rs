//! The sizes of the messages of a queue, for operators.

use std::mem::size_of;

use super::{Dispatch, OutstandingState, QueueDispatch};
use crate::counters::QueueSizes;
use crate::id::{Position, QueueId};
use crate::shard_state::{QueueState, ShardState};

/// The number of outstanding messages that are measured. Further ones count like their average.
const OUTSTANDING_MAX: usize = 1024;

impl Dispatch {
    /// `None` if the queue does not exist.
    pub fn sizes(&self, queue: QueueId, shard_state: &ShardState) -> Option<QueueSizes> {
        let known = shard_state.queue(queue)?;
        let state = self.queues.get(&queue);
        let measurement = known.measure();
        let (persistent, persistent_bytes) = measurement.persistent();
        let body_bytes = measurement.body_bytes();
        let unsettled_bytes = state.map_or(0, |state| state.unsettled_bytes(known));
        let unsettled_bytes = unsettled_bytes.min(body_bytes);
        let undelivered_bytes = state.map_or(0, |state| state.undelivered.body_bytes);
        let dispatch_bytes = state.map_or(0, |state| state.memory_bytes());
        let mut sizes = QueueSizes {
            body_bytes,
            unsettled_bytes,
            undelivered_bytes: undelivered_bytes.min(body_bytes - unsettled_bytes),
            persistent,
            persistent_bytes,
            memory_bytes: size_of::<QueueState>() as u64
                + measurement.memory_bytes
                + dispatch_bytes,
        };
        self.add_hand_off_sizes(queue, &mut sizes);
        Some(sizes)
    }
}

impl QueueDispatch {
    /// The total body size of the leased messages.
    fn unsettled_bytes(&self, known: &QueueState) -> u64 {
        let measured = self.outstanding.iter().take(OUTSTANDING_MAX);
        let leased = measured.filter(|(_, state)| matches!(state, OutstandingState::Leased { .. }));
        let (count, bytes) = leased.fold((0, 0), |(count, bytes), (position, _)| {
            (count + 1, bytes + known.body_size(*position))
        });
        let total = u128::from(bytes) * u128::from(self.stored_leases());
        total.checked_div(count).unwrap_or(0) as u64
    }

    fn memory_bytes(&self) -> u64 {
        let outstanding = self.outstanding.capacity() * size_of::<(Position, OutstandingState)>();
        (size_of::<QueueDispatch>() + outstanding) as u64
    }
}
