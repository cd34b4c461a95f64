//! Reads whole entries from the log, for a member that lags behind.

use super::{RecordReader, refuse};
use crate::error::{LoadError, StoreError};
use crate::file_window::{FileWindow, SegmentLocation};
use crate::ids::{LogIndex, LogShard};
use crate::log_entry::LogEntry;
use crate::recovery::WINDOW_BYTES;
use crate::segment::{POINT_BYTES, SegmentRange};

/// The entries to read.
#[derive(Clone, Copy)]
pub(crate) struct EntryRange {
    pub shard: LogShard,
    pub from: LogIndex,
    pub to: LogIndex,
    /// On the wire. The first entry is read even if it is larger.
    pub bytes_max: usize,
}

impl RecordReader {
    /// The first entry of the range, and those after it in the same segment.
    pub fn entries(&self, wanted: EntryRange) -> Result<Vec<LogEntry>, LoadError> {
        let gone = || LoadError::no_entry(wanted.shard, wanted.from);
        let range = self.whole_range(wanted).ok_or_else(gone)?;
        let mut entries = Vec::new();
        match self.read_entries(&range, wanted, &mut entries) {
            // The next read meets the error again, if it needs that entry.
            _ if !entries.is_empty() => Ok(entries),
            Ok(()) => Err(gone()),
            // A segment that is being deleted looks damaged.
            Err(_) if self.whole_range(wanted).is_none() => Err(gone()),
            Err(error) => Err(LoadError::Failed(error)),
        }
    }

    fn whole_range(&self, wanted: EntryRange) -> Option<SegmentRange> {
        let table = self.table.lock().expect("no holder of the table panics");
        let range = table.segment_range(wanted.shard, wanted.from)?;
        (wanted.from <= range.last && !range.key.is_compacted()).then_some(range)
    }

    fn read_entries(
        &self,
        range: &SegmentRange,
        wanted: EntryRange,
        entries: &mut Vec<LogEntry>,
    ) -> Result<(), StoreError> {
        let at = SegmentLocation {
            node: self.node,
            key: range.key,
            base: range.base,
        };
        let name = at.file();
        let file = self.disk.open(&name);
        let file = file.map_err(StoreError::io(&name, "open"))?;
        let mut window = FileWindow::growing(file, name, POINT_BYTES as usize..=WINDOW_BYTES);
        let mut bytes = 0;
        let (mut offset, mut next) = (range.point(wanted.from), wanted.from);
        while offset < range.end && next <= wanted.to.min(range.last) {
            let header = at.header(&mut window, offset);
            let (header, _) = header.map_err(|broken| refuse(&at, offset, broken))?;
            if header.shard == wanted.shard.number() && header.index == next.number() {
                bytes += header.wire_bytes();
                if bytes > wanted.bytes_max && !entries.is_empty() {
                    break;
                }
                entries.push(at.log_entry(&mut window, offset)?);
                next = next.next();
            }
            offset += u64::from(header.length);
        }
        Ok(())
    }
}
