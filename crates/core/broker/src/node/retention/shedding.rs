//! Plans which messages make room on a filling disk: the oldest of all histories, then the oldest expired ones that
//! partitions keep because they are [unread](super::unread), and then, if a node asks for it, the oldest of all
//! partitions. Expired dead letters are shed only if the other expired messages are too few. Streams are never shed.
//!
//! A plan is a time and a number of bytes. A pass of retention removes the messages up to that time, and stops when it
//! has the bytes. So it exceeds them by less than one message.
//!
//! Caveat: the time assumes that the messages of a page on disk arrived evenly. Where they did not, the next pass
//! removes the rest, or a message goes before an older one on such a page.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use super::{PartitionReaders, time_of_age};
use crate::id::{AddressId, Millis, PartitionId, Position, ShardId};
use crate::node::Node;
use crate::shard_state::{AgedRun, AgingIndex, PageOwner, TrimBounds};

/// Within this time, the shortage that nodes report takes shed messages into account.
const REPORTED_MS: u64 = 4000;
/// The partitions together keep this much, so that consumers can get the newest messages on any disk.
const PARTITION_BYTES_MIN: u64 = 16 << 20;
/// A plan examines this many runs of messages, and one for each partition or history.
const RUNS_MAX: usize = 16_384;
/// A run of messages in memory has about this part of the wanted bytes.
const RUN_PARTS: u64 = 64;

/// What messages must give up for the fullest disk of all nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SpaceDemand {
    /// The bytes that histories must give up, and then the expired messages of partitions.
    pub history_bytes: u64,
    /// The bytes that histories and partitions together must give up.
    pub partition_bytes: u64,
    /// The partitions of these addresses lose only the messages that their groups have passed.
    pub protected: Vec<AddressId>,
}

/// The messages that a lead has removed before their time for lack of disk space.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ShedMessages {
    pub of_histories: u64,
    pub of_partitions: u64,
    /// Expired messages of partitions, which a disk with room would have spared.
    pub expired: u64,
}

#[derive(Debug, Default)]
pub(super) struct SheddingProgress {
    demand: SpaceDemand,
    histories: SheddingPlan,
    /// For the expired messages that are unread. Empty while `partitions` is not.
    expired: SheddingPlan,
    sheds_dead_letters: bool,
    partitions: SheddingPlan,
    /// The bytes that were shed in the last [`REPORTED_MS`], and when.
    unreported: VecDeque<(Millis, u64)>,
    shed: ShedMessages,
}

/// What the running pass has yet to remove.
#[derive(Clone, Copy, Debug, Default)]
struct SheddingPlan {
    before: Millis,
    bytes: u64,
}

/// An index, and the position from which it keeps its messages.
type SheddableIndex<'a> = (AgingIndex<'a>, Position);

impl SheddingProgress {
    pub fn is_demanded(&self) -> bool {
        self.demand.history_bytes > 0 || self.demand.partition_bytes > 0
    }

    /// Whether partitions must give up messages that have not expired.
    pub fn forces_cleaning(&self) -> bool {
        self.demand.partition_bytes > 0
    }
}

impl Node {
    /// The demand holds until the next call.
    pub fn set_space_demand(&mut self, demand: SpaceDemand) {
        let shedding = &mut self.retention.shedding;
        let histories_max = demand.history_bytes.max(demand.partition_bytes);
        shedding.histories.bytes = shedding.histories.bytes.min(histories_max);
        shedding.expired.bytes = shedding.expired.bytes.min(demand.history_bytes);
        shedding.partitions.bytes = shedding.partitions.bytes.min(demand.partition_bytes);
        shedding.demand = demand;
    }

    pub fn shed_messages(&self) -> ShedMessages {
        self.retention.shedding.shed
    }

    pub(super) fn plan_shedding(&mut self, now: Millis) {
        let SheddingProgress {
            demand, unreported, ..
        } = &mut self.retention.shedding;
        unreported.retain(|(at, _)| now.since(*at) < REPORTED_MS);
        let unreported: u64 = unreported.iter().map(|(_, bytes)| bytes).sum();
        let of_all = demand.partition_bytes.saturating_sub(unreported);
        let of_histories = demand.history_bytes.saturating_sub(unreported).max(of_all);
        let state = &self.shards[ShardId::LOG].state;
        let owners = state
            .histories_after(None)
            .map(|it| PageOwner::History(it.0));
        let histories = self.plan_for(owners, of_histories, 0);
        let owners = state
            .partitions_after(None)
            .map(|it| PageOwner::Partition(it.0));
        let rest = of_all.saturating_sub(histories.bytes);
        self.retention.shedding.partitions = self.plan_for(owners, rest, PARTITION_BYTES_MIN);
        self.retention.shedding.histories = histories;
        let (expired, sheds_dead_letters) = self.plan_expired(of_histories - histories.bytes, now);
        self.retention.shedding.expired = expired;
        self.retention.shedding.sheds_dead_letters = sheds_dead_letters;
    }

    /// The plan for the expired messages that are unread, and whether it includes dead letters.
    fn plan_expired(&self, wanted_bytes: u64, now: Millis) -> (SheddingPlan, bool) {
        if wanted_bytes == 0 {
            return (SheddingPlan::default(), false);
        }
        let (state, age_ms) = (
            &self.shards[ShardId::LOG].state,
            self.default_partition_age_ms(),
        );
        let expiry = time_of_age(age_ms, now);
        let keeps_expired = |id: &PartitionId| {
            let index = state.aging(PageOwner::Partition(*id));
            let oldest = index.and_then(|it| it.oldest_time());
            oldest.is_some_and(|time| time < expiry) && self.unread_held_from(*id, age_ms).is_some()
        };
        let all = state.partitions_after(None).map(|it| it.0);
        let all = Vec::from_iter(all.filter(keeps_expired));
        let others = all.iter().copied().filter(|id| !self.has_dead_letters(*id));
        let plan = self.plan_for(others.map(PageOwner::Partition), wanted_bytes, 0);
        if plan.bytes == wanted_bytes && plan.before <= expiry {
            return (plan, false);
        }
        let all = all.into_iter().map(PageOwner::Partition);
        (self.plan_for(all, wanted_bytes, 0), true)
    }

    fn has_dead_letters(&self, partition: PartitionId) -> bool {
        self.readers_of(partition) == Some(PartitionReaders::Operator)
    }

    fn plan_for(
        &self,
        owners: impl Iterator<Item = PageOwner>,
        wanted_bytes: u64,
        kept_bytes: u64,
    ) -> SheddingPlan {
        if wanted_bytes == 0 {
            return SheddingPlan::default();
        }
        let state = &self.shards[ShardId::LOG].state;
        let indexes = owners.filter_map(|it| Some((state.aging(it)?, self.unshed_from(it))));
        let indexes = Vec::from_iter(indexes.filter(|(index, held)| index.first() < *held));
        let total: u64 = indexes.iter().map(|(index, _)| index.bytes()).sum();
        let bytes = wanted_bytes.min(total.saturating_sub(kept_bytes));
        let (runs, complete_until) = oldest_runs(&indexes, bytes);
        let before = time_of_bytes(&runs, bytes).min(complete_until).plus(1);
        SheddingPlan { before, bytes }
    }

    /// The position from which no message is shed.
    fn unshed_from(&self, owner: PageOwner) -> Position {
        let protected = &self.retention.shedding.demand.protected;
        match owner {
            PageOwner::Partition(id) if self.is_partition_in_intake(id) => Position(0),
            PageOwner::Partition(id) if protected.contains(&id.address) => {
                let cursor = self.shards[ShardId::LOG].state.lowest_cursor(id);
                cursor.unwrap_or(Position(0))
            }
            PageOwner::Partition(_) | PageOwner::History(_) => Position(u64::MAX),
            PageOwner::Queue(..) | PageOwner::Timer(_) => Position(0),
        }
    }

    /// `None` if the running pass sheds nothing of this owner. `usual` has the bounds of its retention.
    pub(super) fn shedding_bounds(
        &self,
        owner: PageOwner,
        usual: TrimBounds,
    ) -> Option<TrimBounds> {
        let shedding = &self.retention.shedding;
        let plan = match owner {
            PageOwner::Partition(id) if shedding.expired.bytes > 0 => {
                let is_spared = !shedding.sheds_dead_letters && self.has_dead_letters(id);
                if usual.held_from.is_none() || is_spared {
                    return None;
                }
                SheddingPlan {
                    before: shedding.expired.before.min(usual.before),
                    ..shedding.expired
                }
            }
            PageOwner::Partition(_) => shedding.partitions,
            PageOwner::History(_) => shedding.histories,
            PageOwner::Queue(..) | PageOwner::Timer(_) => return None,
        };
        (plan.bytes > 0).then(|| TrimBounds {
            before: plan.before,
            old_bytes_max: Some(plan.bytes),
            held_from: Some(self.unshed_from(owner)),
            size: None,
        })
    }

    pub(super) fn count_unspared(&mut self, messages: u64) {
        self.retention.shedding.shed.expired += messages;
    }

    /// A trim frees these bytes for the plan, and removes so many messages before their time.
    pub(super) fn count_shed(&mut self, owner: PageOwner, messages: u64, bytes: u64, now: Millis) {
        let shedding = &mut self.retention.shedding;
        let (plan, count) = if let PageOwner::History(queue) = owner {
            let shard = &mut self.shards[ShardId::LOG];
            shard.dispatch.history_shed(queue, messages, &shard.state);
            (&mut shedding.histories, &mut shedding.shed.of_histories)
        } else if shedding.expired.bytes > 0 {
            (&mut shedding.expired, &mut shedding.shed.expired)
        } else {
            (&mut shedding.partitions, &mut shedding.shed.of_partitions)
        };
        plan.bytes = plan.bytes.saturating_sub(bytes);
        *count += messages;
        match shedding.unreported.back_mut() {
            Some((at, sum)) if *at == now => *sum += bytes,
            Some(_) | None => shedding.unreported.push_back((now, bytes)),
        }
    }
}

/// The runs that contain the oldest `bytes` of all indexes, and the time before which no other run begins.
fn oldest_runs(indexes: &[SheddableIndex<'_>], bytes: u64) -> (Vec<AgedRun>, Millis) {
    let run_from = |number: usize, from: Position| {
        let (index, held_from) = indexes[number];
        let run = index.run_from(from, bytes / RUN_PARTS)?;
        (from < held_from).then_some(Reverse((run, number)))
    };
    let first_runs = (0..indexes.len()).filter_map(|number| run_from(number, Position(0)));
    let mut next = BinaryHeap::from_iter(first_runs);
    let (mut runs, mut open, mut ended_bytes) = (Vec::new(), BinaryHeap::new(), 0);
    while let Some(Reverse((run, number))) = next.pop() {
        while let Some(&Reverse((newest, run_bytes))) = open.peek()
            && newest <= run.oldest
        {
            ended_bytes += run_bytes;
            open.pop();
        }
        if ended_bytes >= bytes || runs.len() == RUNS_MAX + indexes.len() {
            return (runs, run.oldest);
        }
        runs.push(run);
        open.push(Reverse((run.newest, run.bytes)));
        next.extend(run_from(number, run.end));
    }
    (runs, Millis(u64::MAX))
}

/// The first time up to which the runs have so many bytes, or that of their last message.
fn time_of_bytes(runs: &[AgedRun], bytes: u64) -> Millis {
    let bytes_until = |run: &AgedRun, time: Millis| {
        let length = run.newest.since(run.oldest) + 1;
        let passed = time.plus(1).since(run.oldest).min(length);
        (u128::from(run.bytes) * u128::from(passed) / u128::from(length)) as u64
    };
    let mut low = runs.first().map_or(0, |run| run.oldest.0);
    let mut high = runs.iter().map(|run| run.newest.0).max().unwrap_or(0);
    while low < high {
        let middle = low.midpoint(high);
        let found = runs.iter().map(|run| bytes_until(run, Millis(middle)));
        if found.sum::<u64>() >= bytes {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Millis(low)
}
