//! Divides the queues and partitions of a shard into groups, for work that is done in slices.

use std::ops::Range;

use super::ShardState;
use super::owner_table::ALL_GROUPS;

/// Some queues and partitions, by the numbers of their groups.
#[derive(Clone, Debug)]
pub(crate) struct OwnerGroups {
    pub(super) queues: Range<u64>,
    pub(super) partitions: Range<u64>,
}

impl OwnerGroups {
    pub const ALL: OwnerGroups = OwnerGroups {
        queues: ALL_GROUPS,
        partitions: ALL_GROUPS,
    };
    /// It precedes the first group.
    pub const NONE: OwnerGroups = OwnerGroups {
        queues: 0..0,
        partitions: 0..0,
    };
}

impl ShardState {
    /// The single group that follows `last`. Those of queues come first.
    pub(crate) fn next_group(&self, last: &OwnerGroups) -> Option<OwnerGroups> {
        if let Some(next) = self.queues.next_group(last.queues.end) {
            return Some(OwnerGroups {
                queues: next..next + 1,
                partitions: 0..0,
            });
        }
        let next = self.partitions.next_group(last.partitions.end)?;
        Some(OwnerGroups {
            queues: u64::MAX..u64::MAX,
            partitions: next..next + 1,
        })
    }

    /// How many owners have changed since they were last encoded.
    pub(crate) fn changed_owners(&self, groups: &OwnerGroups) -> usize {
        self.queues.changed_count(groups.queues.clone())
            + self.partitions.changed_count(groups.partitions.clone())
    }

    /// The entries of all their tails.
    pub(crate) fn tail_entries(&self, groups: &OwnerGroups) -> usize {
        let queues = self.queues.summary(groups.queues.clone());
        let partitions = self.partitions.summary(groups.partitions.clone());
        queues.tail_entries as usize + partitions.tail_entries as usize
    }
}
