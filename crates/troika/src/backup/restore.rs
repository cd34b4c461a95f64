//! Puts a backup in the place of a data directory's files. Each step has a [mark](engine::copy_marks), with which a
//! start is refused:
//!
//! | step | a repeated restore |
//! |---|---|
//! | 1. The backup is copied to the draft, and verified. | empties the draft |
//! | 2. The present files move to `replaced`. | moves the others to the same folder |
//! | 3. The files of the draft move into the directory. | deletes those that have arrived |
//!
//! So a repeated restore always begins at step 1, and may name another backup. A restore that fails in step 1 frees its
//! space. It leaves its mark only in a directory without data, where a server would otherwise start empty.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fs, io};

use config::{earlier_dialect, used_settings};
use engine::copy_marks::{RESTORE_COPYING, RESTORE_DRAFT, RESTORE_INSTALLING, RESTORE_REPLACING};
use store::{Disk, FileDisk, LockedDisk, is_backup_file, member};

use super::directory_writer::{SpaceCheck, remove_entries};
use super::error::{BackupError, io_error, store_error};
use super::progress::Progress;
use super::source::Source;

/// The previous contents of a data directory, within it. Later ones have a number, too.
pub const REPLACED: &str = "replaced";
/// The folders that belong to the present data.
const DATA_FOLDERS: [&str; 3] = ["log", store::REWRITE_DRAFT, "damaged"];

/// What to do with the data that a directory has before a restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PresentData {
    Refuse,
    /// Keeps it in the folder `replaced`.
    Replace,
}

pub struct Destination<'a> {
    pub data_dir: &'a Path,
    pub present: PresentData,
    pub space: SpaceCheck,
}

/// Gets the verified draft and the time of the backup. What it writes durably into the draft is restored, too.
pub type PrepareDraft<'a> = &'a mut dyn FnMut(&Path, Option<SystemTime>) -> Result<(), BackupError>;

/// Returns the size of the backup. No server may use the data directory.
pub fn restore(
    source: Source,
    destination: &Destination<'_>,
    progress: &Progress,
    prepare: PrepareDraft<'_>,
) -> Result<u64, BackupError> {
    let data_dir = destination.data_dir;
    let disk: Arc<dyn Disk> = Arc::new(FileDisk::for_owner(data_dir));
    let disk = LockedDisk::hold(disk).map_err(store_error(data_dir))?;
    return_to_first_step(&disk, data_dir).map_err(io_error(data_dir))?;
    // Without a node id, it may be damaged.
    let names = disk.list("").map_err(io_error(data_dir))?;
    let is_data = |name: &String| is_backup_file(name) || name == member::FILE;
    let has_data = names.iter().any(is_data) || data_dir.join("log").exists();
    if has_data && destination.present == PresentData::Refuse {
        return Err(BackupError::HasData {
            path: data_dir.into(),
        });
    }
    let draft = data_dir.join(RESTORE_DRAFT);
    let drafted = begin_draft(&disk, &draft).map_err(io_error(&draft));
    let drafted = drafted.and_then(|()| {
        let unpacked = source.unpack(&draft, destination.space, progress)?;
        prepare(&draft, unpacked.made)?;
        // The present data may be of that release, and not have its mark yet.
        if earlier_dialect::comes_from_it(data_dir) {
            write_mark(&disk, data_dir, earlier_dialect::MARK, "")?;
        }
        Ok(unpacked.bytes)
    });
    if drafted.is_err() {
        // The first error is the cause. If this fails, too, the mark stays.
        let _ = if has_data {
            fs::remove_dir_all(&draft).and_then(|()| disk.sync_dir(""))
        } else {
            begin_draft(&disk, &draft)
        };
        return drafted;
    }
    progress.step("installing", None);
    if has_data {
        write_mark(&disk, data_dir, RESTORE_REPLACING, &unused_folder(data_dir))?;
        set_aside(&disk, data_dir).map_err(io_error(data_dir))?;
    } else {
        write_mark(&disk, data_dir, RESTORE_INSTALLING, "")?;
    }
    disk.create_dir("log").map_err(io_error(data_dir))?;
    store::create_blank_sync_record(&disk).map_err(store_error(data_dir))?;
    install(&disk, &draft).map_err(io_error(data_dir))?;
    drafted
}

fn write_mark(disk: &dyn Disk, data_dir: &Path, name: &str, text: &str) -> Result<(), BackupError> {
    joining::write_mark(disk, name, text.as_bytes()).map_err(store_error(data_dir))
}

/// Leaves a draft that has only its mark.
fn begin_draft(disk: &dyn Disk, draft: &Path) -> io::Result<()> {
    disk.create_dir(RESTORE_DRAFT)?;
    // This comes first, because a full disk may have no room for the mark.
    remove_entries(draft, |name| !is_draft_mark(name))?;
    disk.open(RESTORE_COPYING)
        .or_else(|_| disk.create(RESTORE_COPYING))?;
    disk.sync_dir(RESTORE_DRAFT)
}

fn is_draft_mark(name: &str) -> bool {
    Path::new(RESTORE_COPYING).ends_with(name)
}

fn is_spare(name: &str) -> bool {
    name.starts_with("spare-")
}

/// After a restore that was killed in step 2 or 3.
fn return_to_first_step(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    if data_dir.join(RESTORE_REPLACING).exists() {
        set_aside(disk, data_dir)?;
    }
    if data_dir.join(RESTORE_INSTALLING).exists() {
        begin_draft(disk, &data_dir.join(RESTORE_DRAFT))?;
        remove_entries(data_dir, |name| is_backup_file(name) || name == "log")?;
        disk.sync_dir("")?;
        disk.remove(RESTORE_INSTALLING)?;
        disk.sync_dir("")?;
    }
    Ok(())
}

fn unused_folder(data_dir: &Path) -> String {
    let numbered = (2..).map(|number| format!("{REPLACED}-{number}"));
    let names = [REPLACED.to_owned()].into_iter().chain(numbered);
    let unused = names.skip_while(|name| data_dir.join(name).exists());
    unused.take(1).collect()
}

/// Step 2. The node id moves first: without it, even a release that knows no marks refuses what is left. A member's
/// identity goes even before that, durably: with another log, it could vote twice, or deny entries that it has
/// acknowledged.
fn set_aside(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    let replaced = fs::read_to_string(data_dir.join(RESTORE_REPLACING))?;
    if !replaced.starts_with(REPLACED) || replaced.contains('/') {
        let text =
            format!("{RESTORE_REPLACING} is damaged: it must name a folder for the old data");
        return Err(io::Error::other(text));
    }
    disk.create_dir(&replaced)?;
    let mut names = disk.list("")?;
    if names.iter().any(|name| name == member::FILE) {
        disk.rename(member::FILE, &format!("{replaced}/{}", member::FILE))?;
        disk.sync_dir(&replaced)?;
        disk.sync_dir("")?;
    }
    if data_dir.join("log").is_dir() {
        remove_entries(&data_dir.join("log"), is_spare)?;
    }
    let staying = [
        "lock",
        member::FILE,
        earlier_dialect::MARK,
        // A backup of 0.6.0 has none to replace it.
        used_settings::FILE,
        RESTORE_REPLACING,
    ];
    names.retain(|name| !staying.contains(&&**name));
    names.sort_by_key(|name| name != "node" && name != store::REWRITE_MARK);
    let folders = DATA_FOLDERS.map(String::from).into_iter();
    names.extend(folders.filter(|folder| data_dir.join(folder).exists()));
    for name in names {
        disk.rename(&name, &format!("{replaced}/{name}"))?;
    }
    disk.sync_dir(&replaced)?;
    disk.sync_dir("")?;
    disk.rename(RESTORE_REPLACING, RESTORE_INSTALLING)?;
    disk.sync_dir("")
}

/// Step 3. The node id moves last.
fn install(disk: &dyn Disk, draft: &Path) -> io::Result<()> {
    let move_in = |name: &str| disk.rename(&format!("{RESTORE_DRAFT}/{name}"), name);
    for folder in DATA_FOLDERS.iter().filter(|it| draft.join(it).exists()) {
        disk.create_dir(folder)?;
        for name in disk.list(&format!("{RESTORE_DRAFT}/{folder}"))? {
            let name = format!("{folder}/{name}");
            if *folder != "log" || is_backup_file(&name) || name == store::EARLIER_WRITER_MARK {
                move_in(&name)?;
            }
        }
        disk.sync_dir(folder)?;
    }
    let mut names = disk.list(RESTORE_DRAFT)?;
    names.retain(|name| name != "lock" && !is_draft_mark(name));
    names.sort_by_key(|name| name == "node");
    names.iter().try_for_each(|name| move_in(name))?;
    disk.sync_dir("")?;
    fs::remove_dir_all(draft)?;
    disk.sync_dir("")?;
    disk.remove(RESTORE_INSTALLING)?;
    disk.sync_dir("")
}
