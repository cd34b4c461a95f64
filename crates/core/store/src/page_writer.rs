//! Writes index pages, and keeps them in memory until they are synced: a [refusal](crate::refusals) may drop them from
//! the file. The log thread writes, and the pool syncs.

use std::sync::{Arc, Mutex, MutexGuard};

use crate::disk_account::{DiskAccount, REQUEST_BYTES};
use crate::error::StoreError;
use crate::ids::PageFileSlot;
use crate::page_file::PageFile;

/// The page file is synced after this many pages, and before each checkpoint.
pub(crate) const UNSYNCED_PAGES_MAX: usize = 128;

pub(crate) struct PageWriter {
    pub file: Arc<PageFile>,
    unsynced: Mutex<UnsyncedPages>,
    /// Held during a sync. Of two concurrent ones, only one would learn of a failure.
    syncing: Mutex<()>,
    account: Arc<DiskAccount>,
}

#[derive(Default)]
struct UnsyncedPages {
    /// Oldest first. A slot may occur twice.
    pages: Vec<(PageFileSlot, Arc<[u8]>)>,
    /// The file has this many of them.
    written: usize,
    failures: u64,
    is_sync_requested: bool,
}

impl PageWriter {
    pub fn new(file: Arc<PageFile>, account: Arc<DiskAccount>) -> PageWriter {
        PageWriter {
            file,
            unsynced: Mutex::default(),
            syncing: Mutex::default(),
            account,
        }
    }

    fn lock(&self) -> MutexGuard<'_, UnsyncedPages> {
        self.unsynced.lock().expect("no holder of the pages panics")
    }

    /// Returns whether the caller must arrange a [`PageWriter::sync`].
    pub fn add(&self, pages: Vec<(PageFileSlot, Arc<[u8]>)>) -> bool {
        let mut unsynced = self.lock();
        unsynced.pages.extend(pages);
        let is_due = unsynced.pages.len() >= UNSYNCED_PAGES_MAX && !unsynced.is_sync_requested;
        unsynced.is_sync_requested |= is_due;
        is_due
    }

    /// Writes the pages that the file does not have.
    pub fn write(&self) -> Result<(), StoreError> {
        self.lock().write(&self.file)
    }

    /// Sends these pages to the disk in slices, and leaves the last one to the sync.
    fn write_back(&self, mut slots: Vec<PageFileSlot>) -> Result<(), StoreError> {
        slots.sort_unstable();
        let (mut first, mut price, slice) = (0, 0, self.account.take_slice());
        for (next, pair) in (1..).zip(slots.windows(2)) {
            let is_adjacent = pair[1].0 <= pair[0].0 + 1;
            price += if is_adjacent {
                PageFile::slot_bytes()
            } else {
                REQUEST_BYTES
            };
            if price >= slice {
                self.file.write_back(slots[first], pair[0])?;
                (first, price) = (next, 0);
            }
        }
        Ok(())
    }

    /// Makes all added pages durable, and returns their slots.
    pub fn sync(&self) -> Result<Vec<PageFileSlot>, StoreError> {
        let _syncing = self.syncing.lock().expect("no holder of the sync panics");
        loop {
            let mut unsynced = self.lock();
            unsynced.is_sync_requested = false;
            unsynced.write(&self.file)?;
            let (count, failures) = (unsynced.written, unsynced.failures);
            let slots = unsynced.pages.iter().map(|(slot, _)| *slot).collect();
            drop(unsynced);
            let synced = self.write_back(slots).and_then(|()| self.file.sync());
            synced.inspect_err(|_| self.lock().fail())?;
            let mut unsynced = self.lock();
            // A write of the log thread may have got the error that concerns these pages.
            if unsynced.failures == failures {
                unsynced.written -= count;
                let later = unsynced.pages.split_off(count);
                let synced = std::mem::replace(&mut unsynced.pages, later);
                return Ok(synced.into_iter().map(|(slot, _)| slot).collect());
            }
        }
    }
}

impl UnsyncedPages {
    fn write(&mut self, file: &PageFile) -> Result<(), StoreError> {
        while let Some((slot, page)) = self.pages.get(self.written) {
            file.write(*slot, page).inspect_err(|_| self.fail())?;
            self.written += 1;
        }
        Ok(())
    }

    fn fail(&mut self) {
        (self.written, self.failures) = (0, self.failures + 1);
    }
}
