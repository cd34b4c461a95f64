//! A simulated disk with a page cache and read-ahead, which counts what the device has to read. Its reads wait
//! in one line, as on a cloud volume.

use std::collections::HashMap;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use store::{DataDirLock, Disk, DiskFile, DiskSpeed, ReadAhead, SimDisk};

const PAGE_BYTES: u64 = 4096;
/// A miss right after a cached page reads this many pages, as Linux does by default.
const READ_AHEAD_PAGES: u64 = 32;

#[derive(Default)]
pub struct DeviceReads {
    /// With the time at which each arrives.
    pages: HashMap<(Arc<str>, u64), Duration>,
    pub requests: u64,
    /// For how long the requests have kept the device from others.
    pub busy: Duration,
    /// For how long the reader has waited.
    pub now: Duration,
    /// The longest that the request of another would have waited in the line.
    pub longest_line: Duration,
    free_at: Duration,
}

impl DeviceReads {
    pub fn bytes(&self) -> u64 {
        self.pages.len() as u64 * PAGE_BYTES
    }

    fn has(&self, name: &Arc<str>, page: u64) -> bool {
        self.pages.contains_key(&(name.clone(), page))
    }

    fn request(&mut self, name: &Arc<str>, pages: Range<u64>) {
        let missing = Vec::from_iter(pages.filter(|page| !self.has(name, *page)));
        for run in missing.chunk_by(|a, b| a + 1 == *b) {
            let time = DiskSpeed::CLOUD.time_of(run.len() as u64 * PAGE_BYTES);
            (self.requests, self.busy) = (self.requests + 1, self.busy + time);
            self.free_at = self.free_at.max(self.now) + time;
            self.longest_line = self.longest_line.max(self.free_at - self.now);
            let arrival = self.free_at + DiskSpeed::CLOUD.latency;
            (self.pages).extend(run.iter().map(|page| ((name.clone(), *page), arrival)));
        }
    }
}

#[derive(Clone, Default)]
pub struct ColdDisk {
    pub below: SimDisk,
    reads: Arc<Mutex<DeviceReads>>,
}

impl ColdDisk {
    /// Empties the page cache, and returns the reads since the last call.
    pub fn evict(&self) -> DeviceReads {
        std::mem::take(&mut self.reads.lock().unwrap())
    }
}

impl Disk for ColdDisk {
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(ColdFile {
            below: self.below.open(name)?,
            name: name.into(),
            read_ahead: Mutex::new(ReadAhead::On),
            reads: self.reads.clone(),
        }))
    }

    fn now(&self) -> Duration {
        self.below.now()
    }

    fn create_dir(&self, name: &str) -> io::Result<()> {
        self.below.create_dir(name)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.below.create(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.below.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.below.remove(name)
    }

    fn remove_dir(&self, name: &str) -> io::Result<()> {
        self.below.remove_dir(name)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.below.sync_dir(dir)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.below.list(dir)
    }

    fn lock(&self, name: &str) -> io::Result<Arc<dyn DataDirLock>> {
        self.below.lock(name)
    }
}

struct ColdFile {
    below: Arc<dyn DiskFile>,
    name: Arc<str>,
    read_ahead: Mutex<ReadAhead>,
    reads: Arc<Mutex<DeviceReads>>,
}

impl DiskFile for ColdFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let read = self.below.read_at(buf, offset)?;
        let mut reads = self.reads.lock().unwrap();
        let wanted = offset / PAGE_BYTES..(offset + read as u64).div_ceil(PAGE_BYTES);
        if let Some(miss) = wanted.clone().find(|page| !reads.has(&self.name, *page)) {
            let is_sequential = reads.has(&self.name, miss.max(1) - 1);
            let mut end = wanted.end;
            if *self.read_ahead.lock().unwrap() == ReadAhead::On && is_sequential {
                let pages = self.len()?.div_ceil(PAGE_BYTES);
                end = end.max(miss + READ_AHEAD_PAGES).min(pages);
            }
            reads.request(&self.name, miss..end);
        }
        let arrivals = wanted.map(|page| reads.pages[&(self.name.clone(), page)]);
        reads.now = arrivals.fold(reads.now, Duration::max);
        Ok(read)
    }

    fn announce_read(&self, offset: u64, len: u64) {
        let end = (offset + len).min(self.len().unwrap());
        let pages = offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES);
        self.reads.lock().unwrap().request(&self.name, pages);
    }

    fn is_cached(&self, offset: u64) -> bool {
        self.reads
            .lock()
            .unwrap()
            .has(&self.name, offset / PAGE_BYTES)
    }

    fn write_back(&self, offset: u64, len: u64) -> io::Result<()> {
        self.below.write_back(offset, len)
    }

    fn set_read_ahead(&self, read_ahead: ReadAhead) {
        *self.read_ahead.lock().unwrap() = read_ahead;
    }

    fn len(&self) -> io::Result<u64> {
        self.below.len()
    }

    fn write_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.below.write_vectored_at(bufs, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.below.sync_data()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.below.allocate(len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.below.set_len(len)
    }
}
