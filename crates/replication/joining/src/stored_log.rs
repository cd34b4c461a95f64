//! Reads the end of a log that no store has open.

use std::sync::Arc;

use cluster::Membership;
use store::{Disk, EntryStamp, Inspection, LogEntryKind, LogShard, StoreError};

/// The shard that a cluster replicates.
pub(crate) const SHARD: LogShard = LogShard::new(0);

pub(crate) struct LogEnding {
    /// All zero if the log is empty.
    pub last: EntryStamp,
    /// The cluster of the last membership entry after the checkpoint.
    pub cluster: Option<u128>,
}

impl LogEnding {
    /// Fails if a store would refuse the directory.
    pub fn of_directory(disk: &Arc<dyn Disk>) -> Result<LogEnding, StoreError> {
        LogEnding::read(&mut store::inspect(disk.clone())?)
    }

    pub fn read(survey: &mut Inspection) -> Result<LogEnding, StoreError> {
        if let Some(refusal) = survey.refusal.take() {
            return Err(refusal);
        }
        let checkpoint = survey.checkpoint();
        let mut ending = LogEnding {
            last: checkpoint.map_or_else(EntryStamp::default, |root| root.stamp(SHARD)),
            cluster: None,
        };
        for entry in survey.replay() {
            let entry = entry?;
            ending.last = entry.stamp();
            if entry.kind() == LogEntryKind::Membership {
                let membership = Membership::of_entry(&entry).ok();
                ending.cluster = membership.map(|membership| membership.cluster);
            }
        }
        Ok(ending)
    }
}
