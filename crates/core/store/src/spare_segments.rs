//! Preallocated segments: one for the next segment, and two more so that a full disk can be
//! drained. When the disk is full, the key index is deleted first, since it can be rebuilt.
//!
//! The file of an unneeded segment takes the place of a zeroed spare. Its blocks are mapped and its
//! pages cached, so writing it again costs half the CPU time. It has the name of a draft: a start
//! removes it, and trusts only zeroed spares.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::disk::{Disk, DiskFile, write_at};
use crate::error::{StoreError, is_full};
use crate::format::SEGMENT_HEADER_BYTES;
use crate::key_index;
use crate::recovery::DRAFT_ENDING;

/// One for the next segment; two for essential entries and checkpoints while the disk is full.
const SPARES: usize = 3;

/// Files with the size of a segment.
pub(crate) struct SpareSegments {
    disk: Arc<dyn Disk>,
    segment_bytes: u64,
    state: Mutex<SpareSegmentsState>,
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
            let Some(number) = name.strip_prefix("spare-") else {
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
            let removed = self.disk.remove(&name);
            removed.map_err(StoreError::io(&name, "remove"))?;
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

    /// Frees some disk space: deletes the key index, else one spare.
    pub fn release_one(&self) -> Result<bool, StoreError> {
        self.release_beyond(0)
    }

    /// The same, but leaves at least `kept` spares.
    pub fn release_beyond(&self, kept: usize) -> Result<bool, StoreError> {
        if self.release_index() {
            return Ok(true);
        }
        match self.take_beyond(kept) {
            Some(name) => {
                self.disk
                    .remove(&name)
                    .map_err(StoreError::io(&name, "remove"))?;
                Ok(true)
            }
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
            let removed = self.disk.remove(&name);
            removed.map_err(StoreError::io(&name, "remove"))?;
        }
        Ok(())
    }

    pub fn bytes(&self) -> u64 {
        self.lock().count() as u64 * self.segment_bytes
    }

    /// The disk had no space for another spare at the last try.
    pub fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Creates the missing spares. `Some(true)`: the disk has become full; `Some(false)`: it has
    /// space again.
    pub fn refill(&self) -> Result<Option<bool>, StoreError> {
        let mut full = false;
        while self.is_short() && !full {
            match self.make(self.segment_bytes) {
                Ok((name, _)) => self.lock().zeroed.push(name),
                Err(error) if error.is_full() => full = !self.release_index(),
                Err(error) => return Err(error),
            }
        }
        let was_full = self.full.swap(full, Ordering::Relaxed);
        Ok((full != was_full).then_some(full))
    }

    /// Creates a zeroed file of `bytes`, durable with its name.
    pub fn make(&self, bytes: u64) -> Result<(String, Arc<dyn DiskFile>), StoreError> {
        let name = {
            let mut state = self.lock();
            state.next += 1;
            format!("log/spare-{}", state.next - 1)
        };
        let file = self
            .disk
            .create(&name)
            .map_err(StoreError::io(&name, "create"))?;
        if let Err(error) = file.allocate(bytes) {
            if is_full(&error) {
                self.disk
                    .remove(&name)
                    .map_err(StoreError::io(&name, "remove"))?;
            }
            return Err(StoreError::io(&name, "allocate")(error));
        }
        file.sync_data().map_err(StoreError::io(&name, "sync"))?;
        self.disk
            .sync_dir("log")
            .map_err(StoreError::io("log", "sync"))?;
        Ok((name, file))
    }
}
