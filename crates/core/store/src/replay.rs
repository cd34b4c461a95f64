//! Replay: reads the log entries after the checkpoint in order.

use std::sync::Arc;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::{FileWindow, SegmentLocation};
use crate::format::{LOG_ENTRY_HEADER_BYTES, SEGMENT_HEADER_BYTES};
use crate::ids::{LogIndex, LogShard, NodeId};
use crate::log_entry::LogEntry;
use crate::record_reader::refuse;
use crate::recovery::{PassedDamage, WINDOW_BYTES};
use crate::segment::LogSegment;

/// Iterates over the entries that the checkpoint does not contain, in log order, without the
/// voided ones. Ends after an error. Memory holds a read buffer and the current entry.
///
/// Records can be damaged. Read them from the open store, which verifies each.
pub struct LogReplay {
    disk: Arc<dyn Disk>,
    node: NodeId,
    segments: std::vec::IntoIter<LogSegment>,
    applied: Vec<(LogShard, LogIndex)>,
    current: Option<(LogSegment, FileWindow)>,
    /// Of the next entry in the current segment.
    offset: u64,
    passed: PassedDamage,
}

impl LogReplay {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        node: NodeId,
        segments: Vec<LogSegment>,
        applied: Vec<(LogShard, LogIndex)>,
    ) -> LogReplay {
        LogReplay {
            disk,
            node,
            segments: segments.into_iter(),
            applied,
            current: None,
            offset: 0,
            passed: PassedDamage::default(),
        }
    }

    /// For a log with damage that the start passes over.
    pub(crate) fn passing(self, passed: PassedDamage) -> LogReplay {
        LogReplay { passed, ..self }
    }

    fn step(&mut self) -> Result<Option<LogEntry>, StoreError> {
        loop {
            let offset = self.offset;
            let current = self.current.as_mut();
            let Some((segment, window)) =
                current.filter(|(segment, _)| offset < segment.seal.unwrap_or(segment.end))
            else {
                let Some(segment) = self.segments.next() else {
                    return Ok(None);
                };
                let name = segment.key.file();
                let file = self
                    .disk
                    .open(&name)
                    .map_err(StoreError::io(&name, "open"))?;
                self.current = Some((segment, FileWindow::new(file, name, WINDOW_BYTES)));
                self.offset = SEGMENT_HEADER_BYTES;
                continue;
            };
            let at = SegmentLocation {
                node: self.node,
                key: segment.key,
                base: segment.base,
            };
            if let Some(end) = self.passed.skip_from(at.base + offset) {
                self.offset = end - at.base;
                continue;
            }
            let (header, kind) = at
                .header(window, offset)
                .map_err(|broken| refuse(&at, offset, broken))?;
            self.offset += u64::from(header.length);
            let (Some(shard), Some(index)) = (header.shard(), header.index()) else {
                continue;
            };
            let applied = self.applied.iter().find(|(s, _)| *s == shard);
            let old = applied.is_some_and(|(_, applied)| index <= *applied);
            if old || !segment.has(shard, index) {
                continue;
            }
            if self.passed.has_lost_records(shard, index) {
                // The file can end among the records.
                let mut bytes = window.copy(offset, header.length as usize)?;
                bytes.resize(header.length as usize, 0);
                let body = &bytes[LOG_ENTRY_HEADER_BYTES..];
                if let Some(entry) = LogEntry::from_disk(&header, kind, body) {
                    return Ok(Some(entry));
                }
            }
            return at.log_entry(window, offset).map(Some);
        }
    }
}

impl Iterator for LogReplay {
    type Item = Result<LogEntry, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        let step = self.step().transpose();
        if matches!(step, Some(Err(_))) {
            self.segments = Vec::new().into_iter();
            self.current = None;
        }
        step
    }
}
