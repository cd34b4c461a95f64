//! Spares expired messages of partitions while the disk has room, so that none goes earlier than in Apache's broker.
//!
//! Apache deletes whole files of its commit log, once a day. A file goes when its last message has expired, and the
//! newest file never goes. So a message stays until a file's worth of later messages has expired, too, and for up to
//! a day more. Nobody knows where Apache's files would end, so each message here is treated as the first of its file.
//!
//! Caveats: the messages of a page on disk count only when all of them have expired, which spares more than Apache
//! does. A disk that is short of space ends the sparing of all messages at once.

use std::cmp::Reverse;

use crate::id::{Millis, PartitionId, Position, ShardId};
use crate::node::Node;
use crate::shard_state::{PageOwner, ShardState};

/// Apache deletes only in one hour of the day, unless its disk is filling.
const DAY_MS: u64 = 24 * 3_600_000;
/// A record with its envelope has less than twice the size that it has in Apache's log.
const RECORD_FACTOR: u64 = 2;
/// The boundary moves this often.
const INTERVAL_MS: u64 = 60_000;
/// The search for the boundary examines at most this many runs of messages. Those that it leaves out count for nothing.
const RUNS_MAX: usize = 65_536;
/// A run of messages in memory has about this part of the spared bytes.
const RUN_PARTS: u64 = 64;

#[derive(Debug, Default)]
pub(in crate::node) struct Sparing {
    /// The size of a file of Apache's commit log. With 0, no message is spared.
    pub file_bytes: u64,
    boundary: Option<SparedBoundary>,
}

#[derive(Clone, Copy, Debug)]
struct SparedBoundary {
    /// Messages from this time on are spared.
    from: Millis,
    found_at: Millis,
    /// The retention for which it holds.
    age_ms: u64,
}

impl Node {
    /// Lets partitions keep expired messages as Apache does with files of this size, or none with 0.
    pub fn spare_like_files_of(&mut self, file_bytes: u64) {
        self.retention.sparing = Sparing {
            file_bytes,
            boundary: None,
        };
    }

    /// Finds the boundary again, unless it is recent. `age_ms` is the retention of partitions without their own.
    pub(in crate::node) fn move_spared_boundary(&mut self, age_ms: Option<u64>, now: Millis) {
        let sparing = &mut self.retention.sparing;
        let Some(age_ms) = age_ms.filter(|_| sparing.file_bytes > 0) else {
            return;
        };
        let is_recent =
            |it: SparedBoundary| it.age_ms == age_ms && now.since(it.found_at) < INTERVAL_MS;
        if !sparing.boundary.is_some_and(is_recent) {
            let before = Millis(now.0.saturating_sub(age_ms.saturating_add(DAY_MS)));
            let bytes = sparing.file_bytes.saturating_mul(RECORD_FACTOR);
            sparing.boundary = Some(SparedBoundary {
                from: start_of_last(&self.shards[ShardId::LOG].state, bytes, before),
                found_at: now,
                age_ms,
            });
        }
    }

    /// Whether a disk is so full that no message is spared.
    pub(super) fn sparing_lacks_space(&self) -> bool {
        self.retention.sparing.file_bytes > 0
            && (self.disk_full || self.retention.shedding.is_demanded())
    }

    /// The time from which the messages of a partition with the default retention stay, although they have expired.
    pub(super) fn spared_from(
        &self,
        partition: PartitionId,
        age_ms: Option<u64>,
    ) -> Option<Millis> {
        let sparing = &self.retention.sparing;
        let address = self.planned.address_by_id(partition.address)?;
        if sparing.file_bytes == 0
            || self.sparing_lacks_space()
            || self.visible.is_full(address.spec.namespace)
        {
            return None;
        }
        let boundary = sparing.boundary.filter(|it| Some(it.age_ms) == age_ms);
        Some(boundary.map_or(Millis(0), |it| it.from))
    }
}

/// A time after which all partitions have got at least `bytes` before the time `before`; 0 if they have fewer.
fn start_of_last(state: &ShardState, bytes: u64, before: Millis) -> Millis {
    // The messages of a named partition are also in a numbered one.
    let owners = state
        .partitions_after(None)
        .filter(|(id, _)| !id.is_named());
    let indexes = owners.filter_map(|(id, _)| state.aging(PageOwner::Partition(id)));
    let runs = indexes.flat_map(|index| {
        let is_old = index.oldest_time().is_some_and(|oldest| oldest < before);
        let run_from = move |from| index.run_from(from, bytes / RUN_PARTS);
        let first = is_old.then(|| run_from(Position(0))).flatten();
        std::iter::successors(first, move |run| run_from(run.end))
            .take_while(move |run| run.newest < before)
    });
    let mut runs = Vec::from_iter(runs.take(RUNS_MAX).map(|run| (run.oldest, run.bytes)));
    runs.sort_unstable_by_key(|(oldest, _)| Reverse(*oldest));
    let mut sum = 0;
    let last = runs.into_iter().find(|(_, run_bytes)| {
        sum += run_bytes;
        sum >= bytes
    });
    last.map_or(Millis(0), |(oldest, _)| oldest)
}
