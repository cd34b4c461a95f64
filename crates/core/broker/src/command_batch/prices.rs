//! What commands cost beyond [`cost::COMMAND`]. They are executed later, so their sender pays when it gives them.

use super::{Command, CommandBatch, Destination};
use crate::id::ShardId;
use crate::topology::Topology;
use crate::work::cost;

impl Command {
    /// The price of its execution beyond that of an ordinary command.
    #[inline]
    pub fn surcharge(&self) -> u64 {
        match self {
            Command::ChangeAll { changes, .. } => changes.len() as u64 * cost::CHANGE,
            Command::DeclareSeries { steps, .. } => steps.len() as u64 * cost::CHANGE,
            Command::Change { .. } | Command::DeleteQueue { .. } => cost::CHANGE,
            Command::SetQueueBookmarks { change, .. } => {
                change.values.len() as u64 * cost::BOOKMARK
            }
            Command::Bookmark(_) => cost::BOOKMARK,
            Command::ReadBookmark { .. }
            | Command::ReadQueueBookmarks { .. }
            | Command::SetCursor { .. }
            | Command::Lease(_)
            | Command::Attach { .. }
            | Command::Get { .. }
            | Command::Purge { .. } => cost::REQUEST,
            // The others are ordinary, or work in slices that charge themselves.
            _ => 0,
        }
    }
}

impl CommandBatch {
    /// The price of the de-duplication keys of the messages behind the first `skipped` commands.
    #[inline]
    pub fn price_of_keys(&self, skipped: usize, topology: &Topology) -> u64 {
        if topology.work().has_keys() {
            self.count_keys(skipped, topology) * cost::KEY
        } else {
            0
        }
    }

    #[cold]
    fn count_keys(&self, skipped: usize, topology: &Topology) -> u64 {
        // Consecutive messages mostly have the same queue.
        let (mut count, mut last, mut has_keys) = (0, None, false);
        for (_, command) in self.commands.iter().skip(skipped) {
            let Command::Publish { copies, .. } = command else {
                continue;
            };
            for shard in ShardId::ALL {
                let Some(copy) = copies[shard] else { continue };
                for destination in self.head(shard, copy).destinations.as_slice() {
                    let Destination::Queue(id) = *destination else {
                        continue;
                    };
                    if last.replace(id) != Some(id) {
                        let queue = topology.queue_by_id(id);
                        has_keys = queue
                            .is_some_and(|it| it.spec.effective_options().deduplication.is_some());
                    }
                    count += u64::from(has_keys);
                }
            }
        }
        count
    }
}
