//! Backups of the running node. Their files are copied by another process, which reports regularly:
//! if it does not, the backup expires with the next checkpoint, the first moment at which it would
//! cost disk space.
//!
//! The files of a member may end with entries that are not committed. [`make_single`] removes them from
//! the copy, and its members, too.

use std::sync::Arc;

use broker::id::Millis;
use cluster::Membership;
use store::{AppendDurability, BackupFile, CheckedStore, Disk, EntryClass, NodeId, StoreOptions};

use super::{BrokerEngine, EngineError, SHARD, lookup};

pub use broker::id::Index;
pub use cluster::ReadTicket;

/// The longest time between two reports of the process that copies.
const REPORT_INTERVAL_MAX_MS: u64 = 60_000;

/// A backup whose files are being copied.
pub(super) struct RunningBackup {
    id: u64,
    expires: Millis,
}

/// Why no backup can begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BackupRefusal {
    #[error("another backup is running")]
    Running,
    #[error("the disk is full: a backup would keep the log from freeing space")]
    DiskFull,
    #[error("this node is a witness and has no messages; back up a member with data")]
    Witness,
}

impl BrokerEngine {
    /// Returns the number of the backup, and its files.
    pub fn begin_backup(&mut self, now: Millis) -> Result<(u64, Vec<BackupFile>), BackupRefusal> {
        self.expire_backup(now);
        if self.is_witness() {
            return Err(BackupRefusal::Witness);
        }
        if self.backup.is_some() {
            return Err(BackupRefusal::Running);
        }
        if self.disk_full() {
            return Err(BackupRefusal::DiskFull);
        }
        let id = self.next_tag;
        self.next_tag += 1;
        self.backup = Some(RunningBackup {
            id,
            expires: now.plus(REPORT_INTERVAL_MAX_MS),
        });
        Ok((id, self.records.store.begin_backup()))
    }

    /// In a member: the last entry of a backup that begins now, for [`make_single`].
    pub fn backup_end(&self) -> Option<Index> {
        self.member.is_some().then(|| self.node.applied())
    }

    /// The backup is still being copied. `false`: it has ended, and the copies may be incomplete.
    pub fn extend_backup(&mut self, id: u64, now: Millis) -> bool {
        let running = self.backup.as_mut().filter(|backup| backup.id == id);
        if let Some(backup) = running {
            backup.expires = now.plus(REPORT_INTERVAL_MAX_MS);
            return true;
        }
        false
    }

    /// The first `count` files of the backup are copied, and may be deleted.
    pub fn release_backup_files(&mut self, id: u64, count: usize) {
        if self.backup.as_ref().is_some_and(|backup| backup.id == id) {
            self.records.store.release_backup_files(count);
        }
    }

    /// The backup has found damage in the file at this place of its list. A single node sets aside what is lost, and
    /// writes a checkpoint, so that the next backup does not depend on the damaged part.
    pub fn contain_backup_damage(&mut self, id: u64, place: usize) {
        if self.member.is_none() && self.backup.as_ref().is_some_and(|backup| backup.id == id) {
            self.records.store.note_backup_damage(place);
            self.take_known_damage();
            self.damage.wants_checkpoint = true;
        }
    }

    /// Whether the running backup should hurry, because this node needs the space of its files.
    pub fn is_backup_costly(&self) -> bool {
        let kept_bytes_max = self.replica().map_or(u64::MAX, |it| it.whole_bytes_max());
        self.records.store.needs_space() || self.space().kept_bytes > kept_bytes_max
    }

    /// The position of the log's end. It grows with the bytes that are written.
    pub fn log_end(&self) -> u64 {
        self.records.store.log_end()
    }

    pub fn end_backup(&mut self, id: u64) {
        if self.backup.as_ref().is_some_and(|backup| backup.id == id) {
            self.abandon_backup();
        }
    }

    pub(super) fn expire_backup(&mut self, now: Millis) {
        if self
            .backup
            .as_ref()
            .is_some_and(|backup| backup.expires <= now)
        {
            self.abandon_backup();
        }
    }

    pub(super) fn abandon_backup(&mut self) {
        if self.backup.take().is_some() {
            self.records.store.end_backup();
        }
    }
}

/// Turns the copied files of a member into the data directory of a single node, whose log ends after entry
/// `end`.
pub fn make_single(copy: Arc<dyn Disk>, end: Index) -> Result<(), EngineError> {
    let mut options = StoreOptions::new(NodeId(0), Arc::new(|| {}));
    options.keys = lookup::KEYS;
    // The new segments hold two small entries.
    options.segment_bytes = 64 << 10;
    let checked = CheckedStore::read_manual(copy, options)?;
    let mut kept = checked.stamp(SHARD);
    let mut entries = checked.replay();
    while kept.index.number() < end.0
        && let Some(entry) = entries.next()
    {
        kept = entry?.stamp();
    }
    if kept.index.number() != end.0 {
        return Err(EngineError::IncompleteBackup { index: end.0 });
    }
    let (mut store, _) = checked.open()?;
    let no_members = Membership::default().entry(SHARD, kept.index.next(), kept.term, kept.time);
    store.truncate(SHARD, kept).map_err(EngineError::Append)?;
    store
        .append(no_members, AppendDurability::Awaited, EntryClass::Essential)
        .map_err(EngineError::Append)?;
    Ok(store.close()?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use store::{NodeId, SimDisk, StoreOptions};

    use super::*;
    use crate::EngineSettings;
    use crate::clock::Clock;

    #[test]
    fn a_backup_without_reports_ends_when_the_next_one_begins() {
        let mut options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
        options.segment_bytes = 64 << 10;
        let disk = Arc::new(SimDisk::new());
        let settings = EngineSettings::default();
        let opened = BrokerEngine::open_with(&settings, disk, options, &mut Clock::default(), None);
        let mut engine = opened.unwrap();
        let begin = |engine: &mut BrokerEngine, now| engine.begin_backup(Millis(now));
        let (first, files) = begin(&mut engine, 0).unwrap();
        assert_eq!(files.last().map(|file| &*file.name), Some("node"));
        assert!(engine.extend_backup(first, Millis(50_000)));
        assert_eq!(begin(&mut engine, 100_000), Err(BackupRefusal::Running));
        let (second, _) = begin(&mut engine, 110_000).unwrap();
        assert!(!engine.extend_backup(first, Millis(110_000)));
        // The first one must not end the second.
        engine.end_backup(first);
        assert!(engine.extend_backup(second, Millis(110_000)));
        engine.end_backup(second);
        begin(&mut engine, 110_000).unwrap();
    }
}
