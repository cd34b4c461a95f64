//! Preallocated segments: one for the next segment, and two more so that a full disk can be
//! drained. When the disk is full, the key index is deleted first, since it can be rebuilt.
//!
//! The file of an unneeded segment takes the place of a zeroed spare. Its blocks are mapped and its
//! pages cached, so writing it again costs half the CPU time. It has the name of a draft: a start
//! removes it, and trusts only zeroed spares.
//!
//! A full file system may also refuse to remove a file. The disk then counts as full until the removal succeeds.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::disk::{Disk, DiskFile, remove_in_pieces, write_at};
use crate::error::{StoreError, is_full};
use crate::format::SEGMENT_HEADER_BYTES;
use crate::key_index;
use crate::log_thread::{StoreEvent, StoreEvents};
use crate::recovery::DRAFT_ENDING;

/// One for the next segment; two for essential entries and checkpoints while the disk is full.
const SPARES: usize = 3;
/// A new spare leaves free space of one of this many parts of its size, for names and small files.
const MARGIN_PARTS: u64 = 64;
pub(crate) const SPARE_PREFIX: &str = "spare-";

/// Files with the size of a segment.
pub(crate) struct SpareSegments {
    disk: Arc<dyn Disk>,
    segment_bytes: u64,
    state: Mutex<SpareSegmentsState>,
    /// Files whose removal was refused, oldest first.
    unremoved: Mutex<VecDeque<String>>,
    /// Two threads that refill at once would both create the last spare.
    refilling: Mutex<()>,
    /// Changed only under the lock of `state`.
    full: AtomicBool,
    /// The key index has blocks.
    has_index: AtomicBool,
}

#[derive(Default)]
struct SpareSegmentsState {
    /// The files `log/spare-<n>`.
    zeroed: Vec<String>,
    /// Former segments.
    used: Vec<String>,
    next: u64,
    /// Further spares, whose space a large checkpoint may need.
    extra: usize,
}

impl SpareSegmentsState {
    fn count(&self) -> usize {
        self.zeroed.len() + self.used.len()
    }

    fn take(&mut self) -> Option<SpareFile> {
        let is_used = !self.used.is_empty();
        let name = self.used.pop().or_else(|| self.zeroed.pop())?;
        Some(SpareFile { name, is_used })
    }
}

pub(crate) struct SpareFile {
    pub name: String,
    /// Only the header and the word after it are zeroed.
    pub is_used: bool,
}

impl SpareSegments {
    /// Uses the spares in `log/`; deletes those of another size.
    pub fn open(disk: Arc<dyn Disk>, segment_bytes: u64) -> Result<SpareSegments, StoreError> {
        let mut state = SpareSegmentsState::default();
        let has_index = AtomicBool::new(key_index::is_there(&*disk));
        for name in disk.list("log").map_err(StoreError::io("log", "list"))? {
            let Some(number) = name.strip_prefix(SPARE_PREFIX) else {
                continue;
            };
            let name = format!("log/{name}");
            state.next = state.next.max(number.parse().map_or(0, |n: u64| n + 1));
            let length = disk.open(&name).and_then(|file| file.len());
            if length.map_err(StoreError::io(&name, "open"))? == segment_bytes {
                state.zeroed.push(name);
            } else {
                disk.remove(&name)
                    .map_err(StoreError::io(&name, "remove"))?;
            }
        }
        Ok(SpareSegments {
            disk,
            segment_bytes,
            state: Mutex::new(state),
            unremoved: Mutex::default(),
            refilling: Mutex::default(),
            full: AtomicBool::new(false),
            has_index,
        })
    }

    /// Records that the key index has a block.
    pub fn index_grew(&self) {
        self.has_index.store(true, Ordering::Relaxed);
    }

    /// The key index was deleted since its last block was built.
    pub fn is_index_gone(&self) -> bool {
        !self.has_index.load(Ordering::Relaxed)
    }

    fn release_index(&self) -> bool {
        self.has_index.swap(false, Ordering::Relaxed) && key_index::remove(&*self.disk)
    }

    fn lock(&self) -> MutexGuard<'_, SpareSegmentsState> {
        self.state.lock().expect("no holder of the spares panics")
    }

    pub fn take(&self) -> Option<SpareFile> {
        self.lock().take()
    }

    /// Makes an unneeded, reusable segment a spare. `false`: the caller must remove the file.
    pub fn reuse(&self, name: &str) -> Result<bool, StoreError> {
        if self.is_full() || self.lock().used.len() >= SPARES {
            return Ok(false);
        }
        let file = self.disk.open(name).map_err(StoreError::io(name, "open"))?;
        if file.len().map_err(StoreError::io(name, "measure"))? != self.segment_bytes {
            return Ok(false);
        }
        let draft = format!("{name}{DRAFT_ENDING}");
        let renamed = self.disk.rename(name, &draft);
        renamed
            .and_then(|()| self.disk.sync_dir("log"))
            .map_err(StoreError::io(name, "rename"))?;
        // The old header must be gone before the file gets the name of another segment.
        let zeros = vec![0; SEGMENT_HEADER_BYTES as usize + 8];
        let surplus = match write_at(&*file, &zeros, 0).and_then(|()| file.sync_data()) {
            Ok(()) => {
                let mut state = self.lock();
                state.used.push(draft);
                let is_surplus = state.count() > SPARES + state.extra;
                state.zeroed.pop_if(|_| is_surplus)
            }
            // A file system that copies on write.
            Err(error) if is_full(&error) => Some(draft),
            Err(error) => return Err(StoreError::io(&draft, "write")(error)),
        };
        if let Some(name) = surplus {
            // A start removes a spare that is too short. If this is refused, the rest is discarded.
            let _ = remove_in_pieces(&*self.disk, &name, Duration::ZERO);
            self.discard(name)?;
        }
        Ok(true)
    }

    /// Removes a file if it is there: now, or when the file system allows it. Its name must not be used again.
    pub fn discard(&self, name: String) -> Result<(), StoreError> {
        self.remove_discarded(Some(name)).map(drop)
    }

    /// Whether a discarded file is still there.
    pub fn has_discarded(&self) -> bool {
        !self.unremoved().is_empty()
    }

    fn unremoved(&self) -> MutexGuard<'_, VecDeque<String>> {
        let names = self.unremoved.lock();
        names.expect("no holder of the spares panics")
    }

    /// Removes those files, and then `next`. Returns whether all are gone.
    fn remove_discarded(&self, next: Option<String>) -> Result<bool, StoreError> {
        let mut names = self.unremoved();
        names.extend(next);
        while let Some(name) = names.front() {
            match self.disk.remove(name) {
                Err(error) if is_full(&error) => return Ok(false),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.map_err(StoreError::io(name, "remove"))?,
            }
            names.pop_front();
        }
        Ok(true)
    }

    fn take_beyond(&self, kept: usize) -> Option<String> {
        let mut state = self.lock();
        match state.count() > kept {
            true => state.take().map(|spare| spare.name),
            false => None,
        }
    }

    /// Frees some disk space: deletes the key index, else one spare, but leaves at least `kept` spares.
    pub fn release_beyond(&self, kept: usize) -> Result<bool, StoreError> {
        if self.release_index() {
            return Ok(true);
        }
        if self.has_discarded() {
            return self.remove_discarded(None);
        }
        match self.take_beyond(kept) {
            Some(name) => self.remove_discarded(Some(name)),
            None => Ok(false),
        }
    }

    pub fn is_short(&self) -> bool {
        let state = self.lock();
        state.count() < SPARES + state.extra
    }

    /// Keeps room for the next checkpoint, even if it is larger than a segment. Frees what a larger one has needed.
    pub fn reserve_for_checkpoint(&self, bytes: u64) -> Result<(), StoreError> {
        let extra = (bytes / self.segment_bytes) as usize;
        self.lock().extra = extra;
        while let Some(name) = self.take_beyond(SPARES + extra) {
            self.discard(name)?;
        }
        Ok(())
    }

    pub fn bytes(&self) -> u64 {
        self.lock().count() as u64 * self.segment_bytes
    }

    /// The disk has refused a call, or another spare, and the spares have not been complete since.
    pub fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Tells the owner if the disk has become full, or has space again. Returns whether that is news.
    pub fn report(&self, is_full: bool, outbox: &StoreEvents) -> bool {
        // The lock keeps the events of two threads in order.
        let _state = self.lock();
        let is_news = self.full.swap(is_full, Ordering::Relaxed) != is_full;
        if is_news && is_full {
            outbox.push(StoreEvent::DiskFull);
        } else if is_news {
            outbox.push(StoreEvent::DiskFreed);
        }
        is_news
    }

    /// Creates the missing spares. Returns whether the disk is full.
    pub fn refill(&self) -> Result<bool, StoreError> {
        let _alone = self.refilling.lock().expect("no refill panics");
        let mut full = !self.remove_discarded(None)?;
        let needed = self.segment_bytes + self.segment_bytes / MARGIN_PARTS;
        while self.is_short() && !full {
            // An attempt that fails would take the last free blocks from the log for a moment.
            if self.disk.free_bytes().is_some_and(|free| free < needed) {
                full = !self.release_index();
                continue;
            }
            match self.make(self.segment_bytes) {
                Ok((name, _)) => self.lock().zeroed.push(name),
                Err(error) if error.is_full() => full = !self.release_index(),
                Err(error) => return Err(error),
            }
        }
        Ok(full || self.has_discarded())
    }

    /// Creates a zeroed file of `bytes`, durable with its name.
    pub fn make(&self, bytes: u64) -> Result<(String, Arc<dyn DiskFile>), StoreError> {
        let name = {
            let mut state = self.lock();
            state.next += 1;
            format!("log/{SPARE_PREFIX}{}", state.next - 1)
        };
        let file = self
            .disk
            .create(&name)
            .map_err(StoreError::io(&name, "create"))?;
        let made = file
            .allocate(bytes)
            .map_err(StoreError::io(&name, "allocate"))
            .and_then(|()| file.sync_data().map_err(StoreError::io(&name, "sync")))
            .and_then(|()| {
                let synced = self.disk.sync_dir("log");
                synced.map_err(StoreError::io("log", "sync"))
            });
        match made {
            Ok(()) => Ok((name, file)),
            Err(error) if error.is_full() => {
                drop(file);
                self.discard(name).and(Err(error))
            }
            Err(error) => Err(error),
        }
    }
}
