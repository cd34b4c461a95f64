//! Tells whether the log comes straight from release 0.4.0 or earlier. No file names its writer, but those releases
//! have sealed segments without seek tables.
//!
//! The first start seals another segment, which ends that proof. So it first leaves [`MARK`], which moves with the log.

use std::io;

use super::{LogScan, WINDOW_BYTES};
use crate::disk::Disk;
use crate::file_window::{FileWindow, SegmentLocation};
use crate::segment::{LogSegment, SeekTable};

/// An empty file.
pub const MARK: &str = "log/from-0.4.0";
/// A start reads at most so much for the answer.
const READ_BYTES_MAX: u64 = 8 << 20;

pub(super) fn write_mark(disk: &dyn Disk) -> io::Result<()> {
    disk.open(MARK).or_else(|_| disk.create(MARK))?;
    disk.sync_dir("log")
}

impl LogScan {
    /// `false` proves nothing.
    pub(super) fn has_earlier_writer(&self, disk: &dyn Disk) -> bool {
        disk.open(MARK).is_ok() || self.lacks_seek_table()
    }

    /// Whether the last sealed segment lacks a seek table that this program would have stored.
    fn lacks_seek_table(&self) -> bool {
        let mut newest_first = self.table.segments.iter().rev();
        let sealed = newest_first.find(|it| it.seal.is_some());
        // In a cluster, a truncation also leaves a segment without one.
        !self.table.is_replicated
            && sealed.is_some_and(|it| {
                matches!(it.seek_table, SeekTable::Stored(0))
                    && !it.key.is_compacted()
                    && self.deserves_seek_table(it) == Some(true)
            })
    }

    /// `None` if the segment cannot be read, which a reader or the scrubber reports.
    fn deserves_seek_table(&self, segment: &LogSegment) -> Option<bool> {
        let at = SegmentLocation {
            node: self.node,
            key: segment.key,
            base: segment.base,
        };
        let mut window = FileWindow::new(self.open(at.key).ok()?, at.file(), WINDOW_BYTES);
        let mut walked = LogSegment::new(at.key, at.base);
        while walked.end < segment.seal?.min(READ_BYTES_MAX) {
            let (header, ..) = at.entry(&mut window, walked.end).ok()?;
            walked.note(header.shard()?, header.index()?, header.length.into());
        }
        // Further entries cannot make a table needless: each of their seek points is in a further block.
        Some(walked.seek_rows().is_some())
    }
}
