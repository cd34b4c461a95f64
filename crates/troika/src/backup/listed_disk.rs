//! A running server's data directory as its backup will be: only the listed files, up to their listed ends.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use store::{BackupFile, DataDirLock, Disk, DiskFile, ReadOnlyDisk};

pub struct ListedDisk {
    disk: ReadOnlyDisk,
    ends: BTreeMap<String, u64>,
}

impl ListedDisk {
    pub fn new(data_dir: &Path, files: &[BackupFile]) -> ListedDisk {
        let ends = files.iter().map(|file| (file.name.clone(), file.bytes));
        ListedDisk {
            disk: ReadOnlyDisk::new(data_dir),
            ends: ends.collect(),
        }
    }
}

fn read_only<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ListedDisk {
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let end = *self.ends.get(name).ok_or(io::ErrorKind::NotFound)?;
        let file = self.disk.open(name)?;
        Ok(Arc::new(ListedFile { file, end }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let paths = self.ends.keys();
        let split = paths.map(|path| path.split_once('/').unwrap_or(("", path)));
        let within = split.filter(|(folder, _)| *folder == dir);
        Ok(within.map(|(_, name)| name.to_owned()).collect())
    }

    fn lock(&self, _name: &str) -> io::Result<Arc<dyn DataDirLock>> {
        read_only()
    }

    fn create_dir(&self, _name: &str) -> io::Result<()> {
        read_only()
    }

    fn create(&self, _name: &str) -> io::Result<Arc<dyn DiskFile>> {
        read_only()
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        read_only()
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        read_only()
    }

    fn remove_dir(&self, _name: &str) -> io::Result<()> {
        read_only()
    }

    fn sync_dir(&self, _dir: &str) -> io::Result<()> {
        read_only()
    }
}

struct ListedFile {
    file: Arc<dyn DiskFile>,
    end: u64,
}

impl DiskFile for ListedFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.len()?.min(self.end))
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let count = self.end.saturating_sub(offset).min(buf.len() as u64);
        self.file.read_at(&mut buf[..count as usize], offset)
    }

    fn write_vectored_at(&self, _bufs: &mut [IoSlice<'_>], _offset: u64) -> io::Result<()> {
        read_only()
    }

    fn sync_data(&self) -> io::Result<()> {
        read_only()
    }

    fn allocate(&self, _len: u64) -> io::Result<()> {
        read_only()
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        read_only()
    }
}
