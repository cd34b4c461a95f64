//! Checks and finishes the files of a backup.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use engine::backup::{Index, make_single};
use engine::offline::{OfflineDataDir, SegmentState};
use engine::{EngineError, EngineSettings};
use store::{BackupFile, Disk, FileDisk, ReadOnlyDisk, StoreError};
use troika::backup_format::LogEnd;

use super::error::{BackupError, store_error};
use super::progress::Progress;

/// A killed server leaves at least this many zeros in its last segment: the room for the seal is larger.
const ROOM_BYTES_MIN: usize = 128;

fn damaged(dir: &Path, damage: impl ToString) -> BackupError {
    BackupError::Damaged {
        path: dir.into(),
        damage: damage.to_string(),
    }
}

fn open(dir: &Path, disk: Arc<dyn Disk>) -> Result<OfflineDataDir, BackupError> {
    let mut directory = OfflineDataDir::inspect(dir, disk)?;
    match directory.take_refusal() {
        Some(EngineError::Store(damage)) if damage.is_corrupt() => {
            Err(damaged(dir, cause_in(dir, &damage)))
        }
        Some(refusal) => Err(refusal.within(dir).into()),
        None => Ok(directory),
    }
}

/// Checks that a server would start with the files of `disk`, which is `dir` or a view of it. It reads the checkpoint,
/// its pages and the log after it, but no older entries.
pub fn check_start(
    dir: &Path,
    disk: Arc<dyn Disk>,
    end: LogEnd,
) -> Result<OfflineDataDir, BackupError> {
    let directory = open(dir, disk)?;
    let survey = directory.survey();
    // A start could do without the checkpoint if the log has its first segment, but a restore refuses that.
    let mut checkpoints = survey.checkpoints.iter();
    if let Some(damage) = checkpoints.find_map(|row| row.contents.as_ref().err()) {
        return Err(damaged(dir, damage.cause()));
    }
    if let LogEnd::Member(index) = end {
        let ranges = survey.segments.iter().flat_map(|row| &row.ranges);
        let summaries = survey.checkpoints.iter().flat_map(|row| &row.contents);
        let applied = summaries.flat_map(|it| &it.shards).map(|shard| shard.1);
        let last = ranges.map(|range| range.2).chain(applied).max();
        if last.map_or(0, |last| last.number()) < index {
            return Err(EngineError::IncompleteBackup { index }.into());
        }
    }
    let contents = directory.contents(&EngineSettings::default())?;
    if contents.is_some_and(|contents| !contents.damaged.is_empty()) {
        let slots = directory.damaged_pages().into_iter();
        if let Some(damage) = slots.filter_map(|slot| survey.page(slot).err()).next() {
            return Err(damaged(dir, damage));
        }
    }
    Ok(directory)
}

/// Accepts damage to the segments of a single node if a restore would lose nothing that the server has not set aside.
/// `directory` has the listed `files` of the server in `dir`. Returns a warning, unless there is no `damage`.
pub fn accept_damage(
    dir: &Path,
    directory: &OfflineDataDir,
    files: &[BackupFile],
    damage: &[StoreError],
) -> Result<Option<String>, BackupError> {
    let (Some(first), Some(last)) = (damage.first(), damage.last()) else {
        return Ok(None);
    };
    // A copy has no record of its last sync, so a start would take a damaged end for a torn write.
    let listed = files.iter().rfind(|file| file.name.starts_with("log/"));
    let is_whole = listed.zip(directory.survey().segments.last()).is_some_and(
        |(file, row)| matches!(row.state, SegmentState::Needed { end, .. } if end == file.bytes),
    );
    if !is_whole {
        return Err(damaged(dir, cause_in(dir, last)));
    }
    let segments = Vec::from_iter(damage.iter().filter_map(StoreError::segment));
    let cause = cause_in(dir, first);
    match directory.unreported_losses(&segments, &ReadOnlyDisk::new(dir))? {
        0 => Ok(Some(format!(
            "{cause}; the damage was copied, and hits no message but those that are settled or set aside"
        ))),
        messages => Err(damaged(
            dir,
            format!("{cause}; lost messages that the server has not set aside yet: {messages}"),
        )),
    }
}

/// The copy of a missing segment is empty.
fn cause_in(dir: &Path, damage: &StoreError) -> String {
    if dir.join(damage.file()).exists() {
        return damage.cause();
    }
    format!("{:?} is missing", damage.file())
}

/// Why the log of files without a manifest may lack its end. Every backup and every orderly stop ends with a seal.
/// `None` also if other damage hides the end.
pub fn missing_end(dir: &Path) -> Option<String> {
    let directory = OfflineDataDir::open(dir).ok()?;
    let survey = directory.survey();
    if let Some(cut) = &survey.cut_end {
        return Some(format!(
            "its log is cut short after offset {} of {:?}",
            cut.offset, cut.file
        ));
    }
    let Some(last) = survey.segments.last() else {
        return Some("it has no log".to_owned());
    };
    let SegmentState::Needed { end, sealed: false } = last.state else {
        return None;
    };
    let mut tail = [0; ROOM_BYTES_MIN];
    let start = last
        .bytes
        .checked_sub(ROOM_BYTES_MIN as u64)
        .filter(|start| *start >= end);
    let read = |start| File::open(dir.join(&last.file))?.read_exact_at(&mut tail, start);
    let has_room = start.map(read).is_some_and(|read| read.is_ok()) && tail == [0; ROOM_BYTES_MIN];
    (!has_room).then(|| format!("its log is cut short after offset {end} of {:?}", last.file))
}

/// Fails with the reason of [`missing_end`].
pub fn check_log_end(dir: &Path) -> Result<(), BackupError> {
    missing_end(dir).map_or(Ok(()), |reason| Err(damaged(dir, reason)))
}

/// For files without a manifest: checks every checksum, and that a server would start.
pub fn verify(dir: &Path, progress: &Progress) -> Result<(), BackupError> {
    progress.step("verifying", None);
    check_log_end(dir)?;
    let directory = open(dir, Arc::new(ReadOnlyDisk::new(dir)))?;
    let mut counted_bytes = 0;
    for step in directory.survey().verify() {
        if let Some(damage) = step.damage {
            return Err(damaged(dir, damage));
        }
        progress.set_total(Some(step.bytes_total));
        progress.add(step.bytes_done.saturating_sub(counted_bytes));
        counted_bytes = counted_bytes.max(step.bytes_done);
    }
    directory.contents(&EngineSettings::default())?;
    Ok(())
}

/// Makes the copied log that of a single node that was stopped. It changes only the last segment, and may add others.
pub fn finish_log(dir: &Path, end: LogEnd) -> Result<(), BackupError> {
    let seal = || {
        let sealed = store::seal_backup(Arc::new(FileDisk::for_owner(dir)));
        let damage = sealed.map_err(store_error(dir))?.pop();
        damage.map_or(Ok(()), |damage| Err(damaged(dir, damage)))
    };
    match end {
        LogEnd::Sealed => Ok(()),
        LogEnd::Open => seal(),
        LogEnd::Member(index) => seal().and_then(|()| leave_cluster(dir, Index(index))),
    }
}

/// Makes a member's files those of a single node whose log ends with entry `end`.
pub fn leave_cluster(dir: &Path, end: Index) -> Result<(), BackupError> {
    let made = make_single(Arc::new(FileDisk::for_owner(dir)), end);
    Ok(made.map_err(|error| error.within(dir))?)
}
