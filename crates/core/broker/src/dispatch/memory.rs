//! Charges sessions for their consumers and their unsettled deliveries.
//!
//! Deliveries are not charged one by one. A queue counts them again when they have grown by an eighth, and when the
//! node measures it. A session with many of them that may not grow gets no more from this queue until it has settled
//! some, as with a prefetch limit.
//!
//! Caveat: a count looks at a sample, so a session with a small part of very many deliveries is charged only roughly.

use std::collections::BTreeMap;

use super::{Dispatch, OutstandingState, QueueDispatch};
use crate::command_batch::ConsumerOptions;
use crate::id::{ConsumerId, Position, QueueId, SessionId};
use crate::limits_met::Limit;
use crate::memory::{MemoryCharge, MemoryKind};
use crate::shard_state::ShardState;
use crate::topology::Topology;

const DELIVERIES: Limit =
    Limit::set_by("unacknowledged deliveries in memory", "limits.memory_bytes");
const CONSUMER_BYTES: u64 = 450;
/// The place of a filter among the parked consumers, without its keys.
const PARKED_FILTER_BYTES: u64 = 350;
/// Its state, its deadline, and 100 bytes in the tables of a front end.
const DELIVERY_BYTES: u64 = 200;
const RETURNED_BYTES: usize = 40;
/// So many deliveries of a queue cause no count.
const UNCOUNTED_MAX: usize = 32;
const SAMPLE_MAX: usize = 1024;
/// A session can always have so many deliveries from a queue.
const UNPAUSED_MAX: u64 = 256;

/// The last count of the deliveries of a queue.
#[derive(Debug, Default)]
pub(super) struct DeliveryCharges {
    outstanding: usize,
    charges: Vec<MemoryCharge>,
    /// Sorted.
    paused: Vec<SessionId>,
}

impl ConsumerOptions {
    /// The memory of a consumer with these options.
    pub(crate) fn memory_bytes(&self) -> u64 {
        CONSUMER_BYTES
            + self.filter.as_ref().map_or(0, |filter| {
                PARKED_FILTER_BYTES + filter.memory_bytes() + filter.index_bytes()
            })
    }
}

impl QueueDispatch {
    #[inline]
    pub fn lacks_memory(&self, session: SessionId) -> bool {
        self.has_paused_sessions
            && (self.charges.as_ref()).is_some_and(|it| it.paused.binary_search(&session).is_ok())
    }

    #[inline]
    pub fn needs_count(&self) -> bool {
        let (now, counted) = (
            self.outstanding.len(),
            self.charges.as_ref().map_or(0, |it| it.outstanding),
        );
        now > counted + counted / 8 + UNCOUNTED_MAX
            || self.has_paused_sessions && now < counted - counted / 8
    }

    /// Returns the sessions that are no longer paused.
    fn count_deliveries(&mut self, topology: &Topology) -> Vec<SessionId> {
        let account = topology.memory();
        let mut resumed = self.charges.take().map(|it| it.paused).unwrap_or_default();
        let outstanding = self.outstanding.len();
        let mut sample = BTreeMap::<SessionId, u64>::new();
        for state in self.outstanding.values().take(SAMPLE_MAX) {
            if let OutstandingState::Leased { session, .. } = state {
                *sample.entry(*session).or_default() += 1;
            }
        }
        let mut count = DeliveryCharges {
            outstanding,
            ..DeliveryCharges::default()
        };
        for (session, found) in sample {
            let Some(holder) = account.of_session(session) else {
                continue;
            };
            let deliveries = found * outstanding as u64 / outstanding.min(SAMPLE_MAX) as u64;
            count
                .charges
                .push(holder.charge(MemoryKind::Deliveries, deliveries * DELIVERY_BYTES));
            if deliveries > UNPAUSED_MAX {
                count.paused.push(session);
            }
        }
        // Only now does the account have all of them again.
        count.paused.retain(|session| {
            account
                .of_session(*session)
                .is_some_and(|it| it.admits(MemoryKind::Deliveries, it.bytes() / 8).is_err())
        });
        for session in count
            .paused
            .iter()
            .filter(|it| resumed.binary_search(it).is_err())
        {
            topology.limit_met(*session, DELIVERIES);
        }
        resumed.retain(|session| count.paused.binary_search(session).is_err());
        self.has_paused_sessions = !count.paused.is_empty();
        self.charges = (outstanding > 0).then(|| Box::new(count));
        resumed
    }
}

/// What [`Dispatch::measure_memory`] has found.
#[derive(Default)]
pub(crate) struct DispatchMemory {
    /// Without what sessions are charged for.
    pub bytes: u64,
    pub sampled: usize,
    pub has_paused_sessions: bool,
}

impl Dispatch {
    pub(crate) fn limit_awaited_records(&mut self, bytes: usize) {
        self.awaited.set_limit(bytes as u64);
    }

    /// The charge ends with the consumer.
    pub(crate) fn charge_consumer(&mut self, consumer: ConsumerId, charge: Option<MemoryCharge>) {
        if let Some(attached) = self.consumers.get_mut(&consumer) {
            attached.charge = charge;
        }
    }

    /// Counts the deliveries of the queues whose last step has asked for it.
    #[inline]
    pub(crate) fn charge_deliveries(&mut self, topology: &Topology, shard_state: &ShardState) {
        while let Some(id) = self.uncounted.pop() {
            self.count_deliveries(id, topology, shard_state);
        }
    }

    fn count_deliveries(&mut self, id: QueueId, topology: &Topology, shard_state: &ShardState) {
        let Some(queue) = self.queues.get_mut(&id) else {
            return;
        };
        for session in queue.count_deliveries(topology) {
            if self.sessions.contains_key(&session) {
                self.list_consumers(session, shard_state);
            }
        }
    }

    /// Also frees what a burst of deliveries has left.
    pub(crate) fn measure_memory(
        &mut self,
        id: QueueId,
        topology: &Topology,
        shard_state: &ShardState,
    ) -> DispatchMemory {
        self.count_deliveries(id, topology, shard_state);
        let Some(queue) = self.queues.get_mut(&id) else {
            return DispatchMemory::default();
        };
        let used = queue.outstanding.len();
        if used < queue.outstanding.capacity() / 8 {
            queue.outstanding.shrink_to(2 * used);
        }
        let unleased = queue
            .outstanding
            .capacity()
            .saturating_sub(queue.leases.total() as usize);
        let groups = queue
            .message_groups
            .as_ref()
            .map_or(0, |it| it.memory_bytes());
        let turns = queue.group_turns.as_ref().map_or(0, |it| it.memory_bytes());
        let bytes = size_of_val(&**queue)
            + unleased * size_of::<(Position, OutstandingState)>()
            + (queue.returned.len() + queue.delayed.len()) * RETURNED_BYTES;
        DispatchMemory {
            bytes: bytes as u64 + groups + turns,
            sampled: used.min(SAMPLE_MAX),
            has_paused_sessions: queue.has_paused_sessions,
        }
    }
}
