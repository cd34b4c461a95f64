//! A view of a failing disk for salvage and loads: a block that the device cannot read has zeros, like other damage.

use std::collections::BTreeSet;
use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex};

use rustix::io::Errno;

use crate::disk::{Disk, DiskFile, ReadAhead};
use crate::lock::DataDirLock;

/// The kernel reads whole pages.
const BLOCK_BYTES: u64 = 4096;

type FileNames = Arc<Mutex<BTreeSet<String>>>;

/// Reads zeros where the device reports an error.
pub struct ReadableDisk {
    disk: Arc<dyn Disk>,
    failed: FileNames,
}

impl ReadableDisk {
    pub fn new(disk: Arc<dyn Disk>) -> ReadableDisk {
        let failed = FileNames::default();
        ReadableDisk { disk, failed }
    }

    /// The files in which a read has failed so far.
    pub fn failed_files(&self) -> BTreeSet<String> {
        self.failed.lock().expect("no reader panics").clone()
    }
}

pub(crate) struct ReadableFile {
    pub file: Arc<dyn DiskFile>,
    name: String,
    failed: FileNames,
}

/// Ext4 and XFS report a wrong checksum of their own with the second one.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

impl ReadableFile {
    /// For a reader that learns of bad blocks from checksums.
    pub fn new(file: Arc<dyn DiskFile>, name: String) -> ReadableFile {
        let failed = FileNames::default();
        ReadableFile { file, name, failed }
    }

    fn read_blocks(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let end = self.file.len()?.clamp(offset, offset + buf.len() as u64);
        let mut at = offset;
        while at < end {
            let next = (at + 1).next_multiple_of(BLOCK_BYTES).min(end);
            let part = &mut buf[(at - offset) as usize..(next - offset) as usize];
            match self.file.read_at(part, at) {
                Err(error) if is_unreadable(&error) => {
                    part.fill(0);
                    let mut failed = self.failed.lock().expect("no reader panics");
                    failed.insert(self.name.clone());
                }
                read => _ = read?,
            }
            at = next;
        }
        Ok((end - offset) as usize)
    }
}

impl DiskFile for ReadableFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        match self.file.read_at(buf, offset) {
            Err(error) if is_unreadable(&error) => self.read_blocks(buf, offset),
            read => read,
        }
    }

    fn read_new(&self, count: usize, offset: u64) -> io::Result<Vec<u8>> {
        match self.file.read_new(count, offset) {
            Err(error) if is_unreadable(&error) => {
                let mut bytes = vec![0; count];
                let read = self.read_blocks(&mut bytes, offset)?;
                bytes.truncate(read);
                Ok(bytes)
            }
            read => read,
        }
    }

    fn set_read_ahead(&self, read_ahead: ReadAhead) {
        self.file.set_read_ahead(read_ahead);
    }

    fn write_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.file.write_vectored_at(bufs, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.file.allocate(len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }
}

/// Files that it creates are those of the disk itself.
impl Disk for ReadableDisk {
    fn create_dir(&self, name: &str) -> io::Result<()> {
        self.disk.create_dir(name)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(ReadableFile {
            file: self.disk.open(name)?,
            name: name.to_owned(),
            failed: self.failed.clone(),
        }))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.disk.create(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn remove_dir(&self, name: &str) -> io::Result<()> {
        self.disk.remove_dir(name)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn lock(&self, name: &str) -> io::Result<Arc<dyn DataDirLock>> {
        self.disk.lock(name)
    }

    fn boot_id(&self) -> Option<u128> {
        self.disk.boot_id()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has 10,000 ones, and cannot read its second block.
    struct BadSector;

    impl DiskFile for BadSector {
        fn len(&self) -> io::Result<u64> {
            Ok(10_000)
        }

        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            if offset < 2 * BLOCK_BYTES && offset + buf.len() as u64 > BLOCK_BYTES {
                return Err(Errno::IO.into());
            }
            buf.fill(1);
            Ok(buf.len())
        }

        fn write_vectored_at(&self, _: &mut [IoSlice<'_>], _: u64) -> io::Result<()> {
            unreachable!("it is only read")
        }

        fn sync_data(&self) -> io::Result<()> {
            unreachable!("it is only read")
        }

        fn allocate(&self, _: u64) -> io::Result<()> {
            unreachable!("it is only read")
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            unreachable!("it is only read")
        }
    }

    #[test]
    fn only_the_unreadable_block_has_zeros() {
        let file = ReadableFile {
            file: Arc::new(BadSector),
            name: "pages".into(),
            failed: FileNames::default(),
        };
        let expected = [vec![1; 96], vec![0; 4096], vec![1; 1808]].concat();
        assert_eq!(file.read_new(20_000, 4000).unwrap(), expected);
        assert!(file.failed.lock().unwrap().contains("pages"));
    }
}
