//! Segments that have left the table, but not yet the disk.

use std::sync::{Mutex, MutexGuard};

use crate::ids::SegmentKey;
use crate::segment::LogSegment;

#[derive(Clone, Copy, Debug)]
pub(crate) struct RetiredSegment {
    pub key: SegmentKey,
    pub bytes: u64,
    /// Its file may become a spare.
    pub is_reusable: bool,
}

impl From<&LogSegment> for RetiredSegment {
    fn from(segment: &LogSegment) -> RetiredSegment {
        RetiredSegment {
            key: segment.key,
            bytes: segment.end,
            is_reusable: segment.is_reusable,
        }
    }
}

#[derive(Default)]
pub(crate) struct RetiredFiles {
    /// Compaction has replaced these, but a kept checkpoint still lists them.
    pub listed: Vec<RetiredSegment>,
    /// The size of the files that are being deleted.
    pub removing_bytes: u64,
}

/// Locked after the kept checkpoints and the table.
#[derive(Default)]
pub(crate) struct RetiredSegments(Mutex<RetiredFiles>);

impl RetiredSegments {
    pub fn lock(&self) -> MutexGuard<'_, RetiredFiles> {
        self.0.lock().expect("no holder of the retired panics")
    }
}
