//! Writes the files of a backup or a restore into a directory. Another thread syncs each file while the next one is
//! written, so the disk works from the start.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, SyncSender};
use std::thread::{self, JoinHandle};
use std::{fs, panic};

use store::{Disk, DiskFile, FileDisk};

use super::error::{BackupError, io_error};
use super::write_back::WriteBack;

/// The writer waits while this many files are not synced. That limits open files, and unwritten data in the system.
const UNSYNCED_FILES_MAX: usize = 4;

/// Whether a copy is refused if it does not fit. A file system that compresses takes more than it has free.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpaceCheck {
    On,
    Off,
}

impl SpaceCheck {
    /// Fails unless the disk of `dir` can take this many bytes more.
    pub fn check(self, dir: &Path, needed_bytes: u64) -> Result<(), BackupError> {
        match FileDisk::new(dir).free_bytes() {
            Some(free_bytes) if self == SpaceCheck::On && free_bytes < needed_bytes => {
                Err(BackupError::NoSpace {
                    path: dir.into(),
                    needed_bytes,
                    free_bytes,
                })
            }
            Some(_) | None => Ok(()),
        }
    }
}

struct WrittenFile {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    bytes: u64,
}

/// The files belong to the owner of the directory, so that an administrator can write them for a server that runs as
/// another user.
pub struct DirectoryWriter {
    dir: PathBuf,
    disk: FileDisk,
    space: SpaceCheck,
    current: Option<WrittenFile>,
    unsynced: SyncSender<WrittenFile>,
    syncer: JoinHandle<Result<(), BackupError>>,
}

impl DirectoryWriter {
    pub fn new(dir: &Path, space: SpaceCheck) -> Result<DirectoryWriter, BackupError> {
        let disk = FileDisk::for_owner(dir);
        disk.create_dir("log").map_err(io_error(dir))?;
        let (unsynced, files) = mpsc::sync_channel::<WrittenFile>(UNSYNCED_FILES_MAX);
        let mut back = WriteBack::default();
        let sync = move |WrittenFile { path, file, bytes }| {
            let sent = back.advance(0, bytes, |offset, len| file.write_back(offset, len));
            sent.and_then(|_| file.sync_data()).map_err(io_error(&path))
        };
        Ok(DirectoryWriter {
            dir: dir.into(),
            disk,
            space,
            current: None,
            unsynced,
            syncer: thread::spawn(move || files.into_iter().try_for_each(sync)),
        })
    }

    /// Fails unless the disk can take this many bytes more.
    pub fn check_space(&self, bytes: u64) -> Result<(), BackupError> {
        self.space.check(&self.dir, bytes)
    }

    /// Ends the current file, and creates one that will get this many bytes.
    pub fn begin_file(&mut self, name: &str, bytes: u64) -> Result<(), BackupError> {
        self.end_file();
        self.check_space(bytes)?;
        let path = self.dir.join(name);
        let file = self.disk.create(name).map_err(io_error(&path))?;
        self.current = Some(WrittenFile {
            path,
            file,
            bytes: 0,
        });
        Ok(())
    }

    /// Appends to the current file.
    pub fn write(&mut self, chunk: &[u8]) -> Result<(), BackupError> {
        let WrittenFile { path, file, bytes } = self.current.as_mut().expect("a file has begun");
        let written = file.write_vectored_at(&mut [IoSlice::new(chunk)], *bytes);
        *bytes += chunk.len() as u64;
        written.map_err(io_error(path))
    }

    fn end_file(&mut self) {
        if let Some(file) = self.current.take() {
            // This fails after a failed sync, which `finish` reports.
            let _ = self.unsynced.send(file);
        }
    }

    /// Calls `meanwhile` while the last files are synced. Afterwards, all files are durable.
    pub fn finish<T>(
        mut self,
        meanwhile: impl FnOnce() -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        self.end_file();
        drop(self.unsynced);
        let result = meanwhile();
        let synced = self.syncer.join();
        synced.unwrap_or_else(|panic| panic::resume_unwind(panic))?;
        for folder in ["log", ""] {
            self.disk.sync_dir(folder).map_err(io_error(&self.dir))?;
        }
        result
    }
}

/// Removes the files and folders in `dir` whose names are chosen.
pub fn remove_entries(dir: &Path, is_chosen: impl Fn(&str) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if !is_chosen(&entry.file_name().to_string_lossy()) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
