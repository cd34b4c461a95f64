//! Assigns blocks to files, and decides which files can be removed.
//!
//! Blocks are appended to the newest file until it is full. A file is removed with its last block.
//! If less than a quarter of a file is live, it is compacted: its blocks are read and written to
//! another file.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct SpillFileId(pub u64);

/// Start of a block.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SpillLocation {
    pub file: SpillFileId,
    pub offset: u64,
}

pub(super) struct SpillFiles {
    files: BTreeMap<SpillFileId, SpillFile>,
    /// The next block is written to this file.
    newest: Option<SpillFileId>,
    next: u64,
    /// Maximum size of a file. A larger block gets its own file.
    file_bytes: u64,
}

#[derive(Default)]
struct SpillFile {
    bytes: u64,
    /// Of the items that are not released.
    live_bytes: u64,
    /// Numbers of the blocks in the file.
    blocks: BTreeSet<u64>,
    compacted: bool,
}

impl SpillFiles {
    pub fn new(file_bytes: u64) -> SpillFiles {
        SpillFiles {
            files: BTreeMap::new(),
            newest: None,
            next: 0,
            file_bytes,
        }
    }

    /// Allocates space for a block.
    pub fn allocate(&mut self, block: u64, bytes: u64) -> SpillLocation {
        let room = |spill_file: &SpillFile| {
            spill_file.bytes == 0 || spill_file.bytes + bytes <= self.file_bytes
        };
        let newest = self
            .newest
            .filter(|file| self.files.get(file).is_some_and(room));
        let file = newest.unwrap_or_else(|| {
            self.next += 1;
            SpillFileId(self.next)
        });
        self.newest = Some(file);
        let spill_file = self.files.entry(file).or_default();
        let offset = spill_file.bytes;
        spill_file.bytes += bytes;
        spill_file.live_bytes += bytes;
        spill_file.blocks.insert(block);
        SpillLocation { file, offset }
    }

    /// Stops writing to a file, after a write has failed.
    pub fn seal(&mut self, file: SpillFileId) {
        if self.newest == Some(file) {
            self.newest = None;
        }
    }

    /// Counts released bytes. Returns the blocks that must be moved if the file is sparse now.
    pub fn release_bytes(&mut self, file: SpillFileId, bytes: u64) -> Vec<u64> {
        let Some(spill_file) = self.files.get_mut(&file) else {
            return Vec::new();
        };
        spill_file.live_bytes = spill_file.live_bytes.saturating_sub(bytes);
        let sparse = spill_file.live_bytes < spill_file.bytes / 4;
        if !sparse || spill_file.compacted || self.newest == Some(file) {
            return Vec::new();
        }
        spill_file.compacted = true;
        spill_file.blocks.iter().copied().collect()
    }

    /// Removes a block with this many live bytes. `true`: the file is empty and can be removed.
    #[must_use]
    pub fn remove_block(&mut self, file: SpillFileId, block: u64, live_bytes: u64) -> bool {
        let Some(spill_file) = self.files.get_mut(&file) else {
            return false;
        };
        spill_file.blocks.remove(&block);
        spill_file.live_bytes = spill_file.live_bytes.saturating_sub(live_bytes);
        let empty = spill_file.blocks.is_empty();
        if empty {
            self.files.remove(&file);
            self.seal(file);
        }
        empty
    }

    /// Size of all files.
    pub fn bytes(&self) -> u64 {
        self.files.values().map(|spill_file| spill_file.bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_filled_in_turn_and_go_when_empty() {
        let mut files = SpillFiles::new(100);
        let location = |file, offset| SpillLocation {
            file: SpillFileId(file),
            offset,
        };
        for (block, bytes, at) in [
            (1, 60, location(1, 0)),
            (2, 40, location(1, 60)),
            (3, 300, location(2, 0)),
            (4, 99, location(3, 0)),
            (5, 1, location(3, 99)),
        ] {
            assert_eq!(files.allocate(block, bytes), at);
        }
        assert_eq!(files.bytes(), 500);
        assert!(!files.remove_block(SpillFileId(1), 1, 60));
        assert!(files.remove_block(SpillFileId(1), 2, 40));
        assert!(files.remove_block(SpillFileId(2), 3, 300));
        assert_eq!(files.bytes(), 100);
        files.seal(SpillFileId(3));
        assert_eq!(files.allocate(6, 1), location(4, 0));
        // The newest file is removed, too, and not used again.
        assert!(files.remove_block(SpillFileId(4), 6, 1));
        assert_eq!(files.allocate(7, 1), location(5, 0));
    }

    #[test]
    fn a_sparse_file_is_compacted_once() {
        let mut files = SpillFiles::new(100);
        files.allocate(1, 50);
        files.allocate(2, 50);
        assert!(
            files.release_bytes(SpillFileId(1), 80).is_empty(),
            "it may still be filled"
        );
        files.allocate(3, 10);
        assert_eq!(files.release_bytes(SpillFileId(1), 1), [1, 2]);
        assert!(files.release_bytes(SpillFileId(1), 1).is_empty());
        assert!(!files.remove_block(SpillFileId(1), 1, 10));
        assert!(files.remove_block(SpillFileId(1), 2, 8));
    }
}
