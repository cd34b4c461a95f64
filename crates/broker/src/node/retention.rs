//! Retention: removes old messages from partitions and streams, by age and size, in whole pages.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use crate::id::{Millis, PartitionId, Position, QueueId, ShardId};
use crate::shard_state::{Fact, IndexPages, Retention, SettleReason};
use crate::topology::TopologyFact;

/// The minimum time between two checks.
const INTERVAL_MS: u64 = 1000;
/// The maximum time between two checks.
const IDLE_INTERVAL_MS: u64 = 60_000;
/// One check visits at most this many partitions, and as many streams.
const CHECKED_MAX: usize = 1024;
/// One check removes at most this many pages of a partition or stream.
const PAGES_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct RetentionProgress {
    /// That of all partitions, unless their address has an age of its own. Each stream has its own.
    pub retention: Retention,
    last_checked: Option<Millis>,
    /// Where the next check continues.
    after: Option<PartitionId>,
    after_stream: Option<QueueId>,
    /// Trims that are decided but not applied.
    trimming: BTreeMap<PartitionId, Position>,
}

impl RetentionProgress {
    pub fn trimmed(&mut self, partition: PartitionId) {
        self.trimming.remove(&partition);
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.last_checked.map(|at| at.plus(IDLE_INTERVAL_MS))
    }
}

impl Node {
    /// Sets the retention of all partitions.
    pub fn set_retention(&mut self, retention: Retention) {
        self.retention.retention = retention;
    }

    /// Removes the messages of the broker groups that lose an address by this fact. The partitions keep their
    /// positions, which are never reused.
    pub(super) fn trims_of_removed_groups(&self, fact: &TopologyFact) -> Vec<Fact> {
        let TopologyFact::AddressSet { id, spec } = fact else {
            return Vec::new();
        };
        let known = self.planned.address_by_id(*id).into_iter();
        let groups = known.flat_map(|known| known.spec.partition_groups());
        let mut removed = BTreeSet::new();
        for (group, partitions) in groups.filter(|(group, _)| spec.partitions_in(*group).is_none())
        {
            // The state lacks partitions whose first message is not applied, the declaration those that it hides.
            let declared =
                (0..partitions.count().max(1)).map(|within| PartitionId::new(*id, group, within));
            let state = &self.shards[ShardId::LOG].state;
            let stored = state.partitions_after(Some(PartitionId::new(*id, group, 0)));
            let stored = stored.map(|(partition, _)| partition);
            removed.extend(declared);
            removed.extend(stored.take_while(|it| it.address == *id && it.broker_group() == group));
        }
        let below = Position(u64::MAX);
        let trim = |partition| Fact::Trimmed { partition, below };
        removed.into_iter().map(trim).collect()
    }

    pub(super) fn trim(&mut self, now: Millis) {
        let last = self.retention.last_checked;
        if last.is_some_and(|at| now.since(at) < INTERVAL_MS) {
            return;
        }
        let checked = self.trim_partitions(now) + self.trim_streams(now);
        let has_any = checked > 0 || last.is_some();
        self.retention.last_checked = has_any.then_some(now);
    }

    /// Returns the number of partitions that were checked.
    fn trim_partitions(&mut self, now: Millis) -> usize {
        let retaining = &mut self.retention;
        let default_age_ms = (self.default_age_ms)(&self.planned, retaining.retention.age_ms);
        let partitions = self.shards[ShardId::LOG]
            .state
            .partitions_after(retaining.after);
        let (mut checked, mut last) = (0, None);
        for (partition, pages) in partitions.take(CHECKED_MAX) {
            checked += 1;
            last = Some(partition);
            // A longer age holds as soon as it is decided. Its log entry precedes the trim of a shorter one.
            let address = self.planned.address_by_id(partition.address);
            if address.is_some_and(|it| self.planned.is_in_intake(&it.spec)) {
                continue;
            }
            let spec = address.and_then(|it| it.spec.partitions_in(partition.broker_group()));
            let age_ms = spec.and_then(self.partition_age_ms);
            let retention = Retention {
                age_ms: age_ms.or(default_age_ms),
                ..retaining.retention
            };
            if !retaining.trimming.contains_key(&partition)
                && let Some(below) = retention.start(pages, now)
            {
                retaining.trimming.insert(partition, below);
                self.republisher.fact(Fact::Trimmed { partition, below });
            }
        }
        retaining.after = last.filter(|_| checked == CHECKED_MAX);
        checked
    }

    /// Returns the number of streams that were checked. If a decision is not applied until the next
    /// check, it is made again, without effect.
    fn trim_streams(&mut self, now: Millis) -> usize {
        let retaining = &mut self.retention;
        let streams = self.shards[ShardId::LOG]
            .state
            .streams_after(retaining.after_stream);
        let (mut checked, mut last) = (0, None);
        for (queue, stream) in streams.take(CHECKED_MAX) {
            checked += 1;
            last = Some(queue);
            let retention = stream.retention().unwrap_or_default();
            if let Some(first) = stream.log().next_live(Position(0))
                && let Some(below) = retention.start(stream.log(), now)
            {
                self.republisher.fact(Fact::Settled {
                    queue,
                    range: first..below,
                    reason: SettleReason::Dropped,
                });
            }
        }
        retaining.after_stream = last.filter(|_| checked == CHECKED_MAX);
        checked
    }
}

impl Retention {
    /// The first message to retain, if older ones can be removed now.
    fn start(self, pages: &IndexPages, now: Millis) -> Option<Position> {
        let stored_after = self.age_ms.map_or(0, |age| now.0.saturating_sub(age));
        let bytes_max = self.bytes_max.unwrap_or(u64::MAX);
        pages.retained_from(Millis(stored_after), bytes_max, PAGES_MAX)
    }
}
