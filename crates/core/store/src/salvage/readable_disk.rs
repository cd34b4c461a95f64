//! A view of a failing disk for salvage and loads: a block that the device cannot read has zeros, like other damage.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex};

use rustix::io::Errno;

use crate::disk::{Disk, DiskFile, ReadAhead};
use crate::lock::DataDirLock;

/// The kernel reads whole pages.
const BLOCK_BYTES: u64 = 4096;

/// The numbers of the unreadable blocks of each file.
type FailedBlocks = Arc<Mutex<BTreeMap<String, BTreeSet<u64>>>>;

/// Reads zeros where the device reports an error. Such a block keeps its zeros even if the device could read it later,
/// so that a check sees what a copy has got.
pub struct ReadableDisk {
    disk: Arc<dyn Disk>,
    failed: FailedBlocks,
}

impl ReadableDisk {
    pub fn new(disk: Arc<dyn Disk>) -> ReadableDisk {
        let failed = FailedBlocks::default();
        ReadableDisk { disk, failed }
    }

    /// The files in which a read has failed so far.
    pub fn failed_files(&self) -> BTreeSet<String> {
        let failed = self.failed.lock().expect("no reader panics");
        failed.keys().cloned().collect()
    }
}

pub(crate) struct ReadableFile {
    pub file: Arc<dyn DiskFile>,
    name: String,
    /// `None`: each read asks the device again.
    failed: Option<FailedBlocks>,
}

/// Ext4 and XFS report a wrong checksum of their own with the second one.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

impl ReadableFile {
    /// For a reader that learns of bad blocks from checksums.
    pub fn new(file: Arc<dyn DiskFile>, name: String) -> ReadableFile {
        let failed = None;
        ReadableFile { file, name, failed }
    }

    /// Whether a read has failed in one of the blocks with these bytes.
    fn has_failed(&self, offset: u64, count: usize) -> bool {
        self.failed.as_ref().is_some_and(|failed| {
            let blocks = offset / BLOCK_BYTES..(offset + count as u64).div_ceil(BLOCK_BYTES);
            let failed = failed.lock().expect("no reader panics");
            let own = failed.get(&self.name);
            own.is_some_and(|own| own.range(blocks).next().is_some())
        })
    }

    fn note_failure(&self, offset: u64) {
        if let Some(failed) = &self.failed {
            let mut failed = failed.lock().expect("no reader panics");
            let own = failed.entry(self.name.clone()).or_default();
            own.insert(offset / BLOCK_BYTES);
        }
    }

    fn read_blocks(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let end = self.file.len()?.clamp(offset, offset + buf.len() as u64);
        let mut at = offset;
        while at < end {
            let next = (at + 1).next_multiple_of(BLOCK_BYTES).min(end);
            let part = &mut buf[(at - offset) as usize..(next - offset) as usize];
            match (!self.has_failed(at, 1)).then(|| self.file.read_at(part, at)) {
                Some(Ok(_)) => {}
                Some(Err(error)) if !is_unreadable(&error) => return Err(error),
                Some(Err(_)) | None => {
                    part.fill(0);
                    self.note_failure(at);
                }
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
        if self.has_failed(offset, buf.len()) {
            return self.read_blocks(buf, offset);
        }
        match self.file.read_at(buf, offset) {
            Err(error) if is_unreadable(&error) => self.read_blocks(buf, offset),
            read => read,
        }
    }

    fn read_new(&self, count: usize, offset: u64) -> io::Result<Vec<u8>> {
        if !self.has_failed(offset, count) {
            match self.file.read_new(count, offset) {
                Err(error) if is_unreadable(&error) => {}
                read => return read,
            }
        }
        let mut bytes = vec![0; count];
        let read = self.read_blocks(&mut bytes, offset)?;
        bytes.truncate(read);
        Ok(bytes)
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
            failed: Some(self.failed.clone()),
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
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// Has 10,000 ones. The first two reads of its second block fail.
    struct BadSector(AtomicU32);

    impl DiskFile for BadSector {
        fn len(&self) -> io::Result<u64> {
            Ok(10_000)
        }

        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            let is_hit = offset < 2 * BLOCK_BYTES && offset + buf.len() as u64 > BLOCK_BYTES;
            if is_hit && self.0.fetch_add(1, Ordering::Relaxed) < 2 {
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
    fn only_the_unreadable_block_has_zeros_and_keeps_them() {
        let failed = FailedBlocks::default();
        let file = ReadableFile {
            file: Arc::new(BadSector(AtomicU32::new(0))),
            name: "pages".into(),
            failed: Some(failed.clone()),
        };
        let expected = [vec![1; 96], vec![0; 4096], vec![1; 1808]].concat();
        for _ in 0..2 {
            assert_eq!(file.read_new(20_000, 4000).unwrap(), expected);
        }
        let mut bytes = [7; 2];
        file.read_at(&mut bytes, BLOCK_BYTES - 1).unwrap();
        assert_eq!(bytes, [1, 0]);
        assert!(failed.lock().unwrap().contains_key("pages"));
    }
}
