//! Facts: the decisions about messages, as stored in the log. Their encoding is versioned and
//! written by hand; every fact that was ever written stays readable.

mod encode;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;

use super::{
    Bucket, HolderKey, LeaseChange, NamedPartitionFact, OffsetFact, PreparedBranch,
    QueueHistoryFact, RecallMark, ReleaseCounts, RetainedFact, RetryWait, WorkerFact,
};
use crate::bookmark::BookmarkChange;
use crate::id::{ConsumerGroupId, PartitionId, Position, QueueId, ShardId};
use crate::index_entry::IndexEntry;
use crate::position_set::PositionSet;
use crate::queue_bookmarks::QueueBookmarkChange;
use crate::topology::TopologyFact;
pub(super) use encode::{partition, put_partition, shard};

#[derive(Clone, PartialEq, Debug)]
pub enum Fact {
    /// These positions are settled.
    Settled {
        queue: QueueId,
        range: Range<Position>,
        reason: SettleReason,
    },
    /// A message was released, and this was counted.
    Returned {
        queue: QueueId,
        position: Position,
        counts: ReleaseCounts,
        wait: Option<RetryWait>,
    },
    /// A consumer has replaced the annotations of a message. No effect unless it is live.
    Annotated {
        queue: QueueId,
        position: Position,
        annotations: Arc<[u8]>,
    },
    /// Only these positions may have been delivered. A message is delivered only when its position
    /// is marked.
    Marked {
        queue: QueueId,
        positions: PositionSet,
    },
    /// Delayed messages were due and have been routed, or were cancelled.
    Fired {
        bucket: Bucket,
        range: Range<Position>,
        /// The address that held them, if one did.
        holder: Option<HolderKey>,
    },
    /// Moves consecutive delayed messages from a coarse bucket to finer ones. The fact contains
    /// their index entries, so that applying it reads no page.
    Rescheduled {
        bucket: Bucket,
        first: Position,
        entries: Box<[IndexEntry]>,
    },
    /// The delayed messages with this mark are dropped when they are due.
    Recalled(RecallMark),
    /// A queue keeps only this many de-duplication keys, the newest.
    KeysKept {
        queue: QueueId,
        count: u64,
    },
    /// Retention removed all messages below this position.
    Trimmed {
        partition: PartitionId,
        below: Position,
    },
    /// The partition drops its messages, and continues at this position. No effect unless that is beyond its end.
    Started {
        partition: PartitionId,
        at: Position,
    },
    /// From machine version 7 on.
    Offsets(Box<OffsetFact>),
    NamedPartition(Box<NamedPartitionFact>),
    /// A new cursor voids the leases of the group in the partition.
    Cursor {
        group: ConsumerGroupId,
        partition: PartitionId,
        offset: Position,
    },
    /// A lease also moves the cursor, to the first message that is not done.
    Lease {
        group: ConsumerGroupId,
        partition: PartitionId,
        change: LeaseChange,
    },
    /// The last sequence number of a producer.
    Producer {
        name: Box<str>,
        sequence: u64,
    },
    /// The messages of this log entry, and earlier ones, were copied from a source up to here.
    Bookmark(Box<BookmarkChange>),
    /// No effect unless the queue exists.
    QueueBookmarks(Box<QueueBookmarkChange>),
    /// Its message is in this log entry, or in one of the same transaction.
    Retained(Box<RetainedFact>),
    QueueHistory(Box<QueueHistoryFact>),
    /// The messages of this log entry wait for the decision on their transaction.
    Prepared {
        transaction: u64,
    },
    /// The transaction is complete, and waits for a coordinator outside the broker.
    Branched {
        transaction: u64,
        branch: Box<PreparedBranch>,
    },
    Decided {
        transaction: u64,
        decision: TransactionDecision,
    },
    /// Every participant knows the decision.
    Finished {
        transaction: u64,
    },
    /// The messages in these slots were forwarded by a shard. Each source numbers the messages that
    /// it sends to each target: `sequence` is the number of the first one, the others follow. A
    /// message whose number is not above the last stored one is a duplicate and is not stored.
    /// Numbers belong to messages, not to log entries, so that a source can resend them in batches
    /// of other sizes.
    Forwarded {
        source: ShardId,
        target: ShardId,
        sequence: u64,
        slots: Range<u16>,
    },
    Topology(TopologyFact),
    Worker(Box<WorkerFact>),
}

/// Why a message was settled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SettleReason {
    Accepted,
    Rejected,
    Expired,
    Purged,
    /// Stored elsewhere by the same log entry.
    Moved,
    /// Dropped for lack of space, because it is damaged, or by an operator.
    Dropped,
    /// Removed from its queue and sent to another shard, which has not confirmed it yet. Not
    /// written as long as there is only one log shard.
    InTransit,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransactionDecision {
    Commit,
    Abort,
}

impl From<QueueHistoryFact> for Fact {
    fn from(fact: QueueHistoryFact) -> Fact {
        Fact::QueueHistory(Box::new(fact))
    }
}

impl From<WorkerFact> for Fact {
    fn from(fact: WorkerFact) -> Fact {
        Fact::Worker(Box::new(fact))
    }
}

impl Fact {
    /// Appends the fact to `facts`. If it continues the range of the last one, the two are merged.
    #[inline(always)]
    pub fn join(self, facts: &mut Vec<Fact>) {
        match (facts.last_mut(), &self) {
            (
                Some(Fact::Settled {
                    queue: last,
                    range: open,
                    reason: why,
                }),
                Fact::Settled {
                    queue,
                    range,
                    reason,
                },
            ) if last == queue && open.end == range.start && why == reason => open.end = range.end,
            (
                Some(Fact::Fired {
                    bucket: last,
                    range: open,
                    holder: held,
                }),
                Fact::Fired {
                    bucket,
                    range,
                    holder,
                },
            ) if last == bucket && open.end == range.start && held == holder => {
                open.end = range.end;
            }
            (
                Some(Fact::Lease {
                    group: last,
                    partition: within,
                    change: LeaseChange::Ended(open),
                }),
                Fact::Lease {
                    group,
                    partition,
                    change: LeaseChange::Ended(range),
                },
            ) if last == group && within == partition && open.end == range.start => {
                open.end = range.end;
            }
            _ => facts.push(self),
        }
    }

    /// The topology change, if the fact is one.
    pub fn topology(&self) -> Option<&TopologyFact> {
        match self {
            Fact::Topology(fact) => Some(fact),
            Fact::Settled { .. }
            | Fact::Returned { .. }
            | Fact::Annotated { .. }
            | Fact::Marked { .. }
            | Fact::Fired { .. }
            | Fact::Trimmed { .. }
            | Fact::Started { .. }
            | Fact::Offsets(_)
            | Fact::NamedPartition(_)
            | Fact::Recalled(_)
            | Fact::KeysKept { .. }
            | Fact::Worker(_)
            | Fact::Cursor { .. }
            | Fact::Lease { .. }
            | Fact::Producer { .. }
            | Fact::Bookmark(_)
            | Fact::QueueBookmarks(_)
            | Fact::Retained(_)
            | Fact::QueueHistory(_)
            | Fact::Rescheduled { .. }
            | Fact::Prepared { .. }
            | Fact::Decided { .. }
            | Fact::Branched { .. }
            | Fact::Finished { .. }
            | Fact::Forwarded { .. } => None,
        }
    }
}
