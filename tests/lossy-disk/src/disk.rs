//! A disk that loses unsynced data when the process is killed, so that SIGKILL has the effect of a
//! power failure.
//!
//! The operating system keeps the writes of a killed process; a power failure does not. This disk
//! holds every write in the memory of the process, where reads find it, and passes it to the
//! operating system only when it is synced. Creating, renaming and removing files takes effect only
//! when their directory is synced.
//!
//! It can also have a small capacity ([`ForgetfulLimits::bytes`]), be slow
//! ([`ForgetfulLimits::sync_time`]), or ignore syncs ([`ForgetfulLimits::ignores_syncs`]), which
//! every test of durability must detect.
//!
//! Caveat: a file that is truncated and grows again before it is synced shows its old contents. The
//! store does not do that.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use store::{DataDirLock, Disk, DiskFile, FileDisk};

/// Additional limits of the disk.
#[derive(Clone, Copy, Default, Debug)]
pub struct ForgetfulLimits {
    /// The capacity for all files together.
    pub bytes: Option<u64>,
    /// The additional time of each sync of a file.
    pub sync_time: Duration,
    /// Syncs succeed without effect.
    pub ignores_syncs: bool,
}

/// The disk of one data directory.
pub struct ForgetfulDisk {
    below: FileDisk,
    limits: ForgetfulLimits,
    names: Mutex<FileNames>,
    quota: Arc<DiskQuota>,
}

#[derive(Default)]
struct FileNames {
    /// Used files by their current name.
    open: BTreeMap<String, Arc<ForgetfulFile>>,
    /// Changes whose directory was not synced yet.
    unsynced: Vec<UnsyncedName>,
}

enum UnsyncedName {
    Create(String, Arc<ForgetfulFile>),
    Rename(String, String),
    Remove(String),
}

/// The size of all files together.
#[derive(Default)]
struct DiskQuota {
    limit: Option<u64>,
    taken: Mutex<u64>,
}

struct ForgetfulFile {
    quota: Arc<DiskQuota>,
    limits: ForgetfulLimits,
    state: Mutex<FileContents>,
}

#[derive(Default)]
struct FileContents {
    /// `None` until the directory of the file was synced.
    below: Option<Arc<dyn DiskFile>>,
    len: u64,
    allocated: u64,
    /// Synced writes that wait for the sync of the directory.
    synced: Vec<BufferedWrite>,
    synced_len: u64,
    unsynced: Vec<BufferedWrite>,
    /// The bytes that count towards the capacity.
    counted: u64,
}

#[derive(Clone)]
struct BufferedWrite {
    offset: u64,
    bytes: Vec<u8>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

fn dir(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(dir, _)| dir)
}

impl ForgetfulDisk {
    pub fn new(root: impl Into<std::path::PathBuf>, limits: ForgetfulLimits) -> ForgetfulDisk {
        ForgetfulDisk {
            below: FileDisk::new(root),
            limits,
            names: Mutex::default(),
            quota: Arc::new(DiskQuota {
                limit: limits.bytes,
                taken: Mutex::new(0),
            }),
        }
    }

    fn file(&self, contents: FileContents) -> io::Result<Arc<ForgetfulFile>> {
        let file = ForgetfulFile {
            quota: Arc::clone(&self.quota),
            limits: self.limits,
            state: Mutex::new(contents),
        };
        locked(&file.state).reserve(&self.quota)?;
        Ok(Arc::new(file))
    }
}

impl FileNames {
    /// Whether an unsynced change has created (`true`) or removed (`false`) this name.
    fn pending(&self, name: &str) -> Option<bool> {
        self.unsynced.iter().rev().find_map(|change| match change {
            UnsyncedName::Create(made, _) if made == name => Some(true),
            UnsyncedName::Rename(_, to) if to == name => Some(true),
            UnsyncedName::Rename(from, _) if from == name => Some(false),
            UnsyncedName::Remove(gone) if gone == name => Some(false),
            UnsyncedName::Create(..) | UnsyncedName::Rename(..) | UnsyncedName::Remove(_) => None,
        })
    }
}

impl Disk for ForgetfulDisk {
    fn create_dir(&self, name: &str) -> io::Result<()> {
        self.below.create_dir(name)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut names = locked(&self.names);
        if let Some(file) = names.open.get(name) {
            return Ok(Arc::clone(file) as Arc<dyn DiskFile>);
        }
        if names.pending(name) == Some(false) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let below = self.below.open(name)?;
        let len = below.len()?;
        let file = self.file(FileContents {
            below: Some(below),
            len,
            synced_len: len,
            ..FileContents::default()
        })?;
        names.open.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut names = locked(&self.names);
        let there = match names.pending(name) {
            Some(there) => there,
            None => self.below.list(dir(name))?.iter().any(|file| {
                let folder = dir(name);
                folder.is_empty() && file == name || format!("{folder}/{file}") == name
            }),
        };
        if there {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = self.file(FileContents::default())?;
        names
            .unsynced
            .push(UnsyncedName::Create(name.to_owned(), Arc::clone(&file)));
        names.open.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        // Open the file here, so that its unsynced writes are renamed with it.
        self.open(from)?;
        let mut names = locked(&self.names);
        let file = names.open.remove(from).ok_or(io::ErrorKind::NotFound)?;
        if let Some(replaced) = names.open.insert(to.to_owned(), file) {
            replaced.release();
        }
        names
            .unsynced
            .push(UnsyncedName::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.open(name)?;
        let mut names = locked(&self.names);
        if let Some(file) = names.open.remove(name) {
            file.release();
        }
        names.unsynced.push(UnsyncedName::Remove(name.to_owned()));
        Ok(())
    }

    fn remove_dir(&self, name: &str) -> io::Result<()> {
        self.below.remove_dir(name)
    }

    fn sync_dir(&self, folder: &str) -> io::Result<()> {
        if self.limits.ignores_syncs {
            return Ok(());
        }
        let mut names = locked(&self.names);
        let (here, elsewhere): (Vec<_>, Vec<_>) = std::mem::take(&mut names.unsynced)
            .into_iter()
            .partition(|change| match change {
                UnsyncedName::Create(name, _)
                | UnsyncedName::Rename(name, _)
                | UnsyncedName::Remove(name) => dir(name) == folder,
            });
        names.unsynced = elsewhere;
        for change in here {
            match change {
                UnsyncedName::Create(name, file) => {
                    let below = self.below.create(&name)?;
                    locked(&file.state).persist(below)?;
                }
                UnsyncedName::Rename(from, to) => self.below.rename(&from, &to)?,
                UnsyncedName::Remove(name) => self.below.remove(&name)?,
            }
        }
        self.below.sync_dir(folder)
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let names = locked(&self.names);
        let mut found: BTreeSet<String> = self.below.list(folder)?.into_iter().collect();
        for change in &names.unsynced {
            let mut put = |name: &str, there: bool| {
                if dir(name) == folder {
                    let last = name.rsplit('/').next().unwrap_or(name);
                    if there {
                        found.insert(last.to_owned());
                    } else {
                        found.remove(last);
                    }
                }
            };
            match change {
                UnsyncedName::Create(name, _) => put(name, true),
                UnsyncedName::Rename(from, to) => {
                    put(from, false);
                    put(to, true);
                }
                UnsyncedName::Remove(name) => put(name, false),
            }
        }
        Ok(found.into_iter().collect())
    }

    fn lock(&self, name: &str) -> io::Result<Arc<dyn DataDirLock>> {
        self.below.lock(name)
    }
}

impl FileContents {
    /// Counts the file's size towards the capacity; fails if the disk is full.
    fn reserve(&mut self, room: &DiskQuota) -> io::Result<()> {
        let size = self.len.max(self.allocated);
        let mut taken = locked(&room.taken);
        let after = *taken - self.counted + size;
        if size > self.counted && room.limit.is_some_and(|limit| after > limit) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        *taken = after;
        self.counted = size;
        Ok(())
    }

    /// The directory was synced: passes all synced writes to the operating system.
    fn persist(&mut self, below: Arc<dyn DiskFile>) -> io::Result<()> {
        if self.allocated > 0 {
            below.allocate(self.allocated)?;
        }
        for write in self.synced.drain(..) {
            below.write_vectored_at(&mut [IoSlice::new(&write.bytes)], write.offset)?;
        }
        if below.len()? < self.synced_len {
            below.set_len(self.synced_len)?;
        }
        below.sync_data()?;
        self.below = Some(below);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.synced_len = self.len;
        let Some(below) = &self.below else {
            self.synced.append(&mut self.unsynced);
            return Ok(());
        };
        for write in self.unsynced.drain(..) {
            below.write_vectored_at(&mut [IoSlice::new(&write.bytes)], write.offset)?;
        }
        if below.len()? != self.len {
            below.set_len(self.len)?;
        }
        below.sync_data()
    }
}

impl ForgetfulFile {
    /// The file was removed: frees its space.
    fn release(&self) {
        let mut state = locked(&self.state);
        *locked(&self.quota.taken) -= std::mem::take(&mut state.counted);
    }
}

impl DiskFile for ForgetfulFile {
    fn len(&self) -> io::Result<u64> {
        Ok(locked(&self.state).len)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let state = locked(&self.state);
        let len = (state.len.saturating_sub(offset) as usize).min(buf.len());
        let buf = &mut buf[..len];
        buf.fill(0);
        if let Some(below) = &state.below {
            below.read_at(buf, offset)?;
        }
        for write in state.synced.iter().chain(&state.unsynced) {
            let start = write.offset.max(offset);
            let end = (write.offset + write.bytes.len() as u64).min(offset + len as u64);
            if start < end {
                let from =
                    &write.bytes[(start - write.offset) as usize..(end - write.offset) as usize];
                buf[(start - offset) as usize..(end - offset) as usize].copy_from_slice(from);
            }
        }
        Ok(len)
    }

    fn write_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        let bytes: Vec<u8> = bufs.iter().flat_map(|buf| buf.iter().copied()).collect();
        let mut state = locked(&self.state);
        let before = state.len;
        state.len = state.len.max(offset + bytes.len() as u64);
        if let Err(full) = state.reserve(&self.quota) {
            state.len = before;
            return Err(full);
        }
        state.unsynced.push(BufferedWrite { offset, bytes });
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        if self.limits.ignores_syncs {
            return Ok(());
        }
        thread::sleep(self.limits.sync_time);
        locked(&self.state).sync()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let mut state = locked(&self.state);
        let before = (state.len, state.allocated);
        state.allocated = state.allocated.max(len);
        state.len = state.len.max(len);
        if let Err(full) = state.reserve(&self.quota) {
            (state.len, state.allocated) = before;
            return Err(full);
        }
        // An ordinary server that continues with these files relies on the space.
        let below = state.below.as_ref();
        below.map_or(Ok(()), |below| below.allocate(len))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = locked(&self.state);
        let state = &mut *state;
        for writes in [&mut state.synced, &mut state.unsynced] {
            writes.retain_mut(|write| {
                write
                    .bytes
                    .truncate(len.saturating_sub(write.offset) as usize);
                !write.bytes.is_empty()
            });
        }
        state.len = len;
        state.allocated = state.allocated.min(len);
        state.reserve(&self.quota)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct ForgetfulTestDir(std::path::PathBuf);

    impl ForgetfulTestDir {
        fn new(name: &str) -> ForgetfulTestDir {
            let path = std::env::temp_dir().join(format!("troika-{name}-{}", std::process::id()));
            std::fs::create_dir_all(&path).expect("a temporary folder");
            ForgetfulTestDir(path)
        }

        fn disk(&self, limits: ForgetfulLimits) -> ForgetfulDisk {
            ForgetfulDisk::new(&self.0, limits)
        }
    }

    impl Drop for ForgetfulTestDir {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }

    fn write(file: &Arc<dyn DiskFile>, text: &str, offset: u64) {
        file.write_vectored_at(&mut [IoSlice::new(text.as_bytes())], offset)
            .expect("there is room");
    }

    fn read(file: &Arc<dyn DiskFile>) -> String {
        let mut bytes = vec![0; file.len().expect("a length") as usize];
        let read = file.read_at(&mut bytes, 0).expect("it reads");
        String::from_utf8_lossy(&bytes[..read]).replace('\0', ".")
    }

    #[test]
    fn what_was_not_synced_is_gone_and_what_was_is_not() {
        let folder = ForgetfulTestDir::new("forgets");
        let disk = folder.disk(ForgetfulLimits::default());
        let file = disk.create("log").expect("a new file");
        write(&file, "one", 0);
        file.sync_data().expect("synced");
        assert_eq!(read(&file), "one");
        assert!(folder.disk(ForgetfulLimits::default()).open("log").is_err());
        disk.sync_dir("").expect("synced");
        write(&file, "two", 3);
        assert_eq!(read(&file), "onetwo");
        let after = folder.disk(ForgetfulLimits::default());
        assert_eq!(read(&after.open("log").expect("a file")), "one");
        file.sync_data().expect("synced");
        let after = folder.disk(ForgetfulLimits::default());
        assert_eq!(read(&after.open("log").expect("a file")), "onetwo");
    }

    #[test]
    fn a_rename_counts_when_its_directory_is_synced() {
        let folder = ForgetfulTestDir::new("renames");
        let disk = folder.disk(ForgetfulLimits::default());
        for (name, text) in [("old", "old"), ("new", "newer")] {
            let file = disk.create(name).expect("a new file");
            write(&file, text, 0);
            file.sync_data().expect("synced");
        }
        disk.sync_dir("").expect("synced");
        disk.rename("new", "old").expect("renamed");
        assert_eq!(disk.list("").expect("a list"), ["old"]);
        assert_eq!(read(&disk.open("old").expect("a file")), "newer");
        let after = folder.disk(ForgetfulLimits::default());
        assert_eq!(after.list("").expect("a list"), ["new", "old"]);
        assert_eq!(read(&after.open("old").expect("a file")), "old");
        disk.sync_dir("").expect("synced");
        let after = folder.disk(ForgetfulLimits::default());
        assert_eq!(after.list("").expect("a list"), ["old"]);
        assert_eq!(read(&after.open("old").expect("a file")), "newer");
        disk.remove("old").expect("removed");
        assert!(disk.open("old").is_err() && disk.create("old").is_ok());
    }

    #[test]
    fn a_small_disk_is_full_until_a_file_is_removed() {
        let folder = ForgetfulTestDir::new("small");
        let limits = ForgetfulLimits {
            bytes: Some(100),
            ..ForgetfulLimits::default()
        };
        let disk = folder.disk(limits);
        let file = disk.create("a").expect("a new file");
        file.allocate(80).expect("there is room");
        let other = disk.create("b").expect("a new file");
        let full = other.allocate(30).expect_err("no room");
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
        write(&other, "x", 19);
        assert_eq!(read(&other), "...................x");
        disk.remove("a").expect("removed");
        other.allocate(90).expect("there is room again");
    }

    #[test]
    fn ignored_syncs_keep_nothing() {
        let folder = ForgetfulTestDir::new("lies");
        let limits = ForgetfulLimits {
            ignores_syncs: true,
            ..ForgetfulLimits::default()
        };
        let disk = folder.disk(limits);
        let file = disk.create("log").expect("a new file");
        write(&file, "one", 0);
        file.sync_data().expect("it says so");
        disk.sync_dir("").expect("it says so");
        assert!(folder.disk(ForgetfulLimits::default()).open("log").is_err());
    }
}
