//! Reads a segment and collects the index entries of its messages.

use super::KeyExtractor;
use super::entry::{KeyHash, KeyIndexEntry, KeyLocation};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::{FileWindow, SegmentLocation};
use crate::format::{
    LOG_ENTRY_HEADER_BYTES, LogEntryHeader, LogEntryKind, SEGMENT_HEADER_BYTES, crc,
};
use crate::ids::SegmentKey;
use crate::log_entry::RecordHeads;
use crate::record_reader::{corrupt, refuse};

/// The most index entries in memory, plus those of one log entry: 6 MB.
pub(super) const ENTRIES_MAX: usize = 512 << 10;
/// Larger records are not read for their keys.
const RECORD_BYTES_MAX: u32 = 16 << 20;
const WINDOW_BYTES: usize = 64 << 10;

/// Index entries of a part of a segment, in log order.
pub(super) struct CollectedKeys {
    pub segment: SegmentKey,
    /// The offset where this part starts.
    pub start: u64,
    /// The offset where it ends so far.
    pub next: u64,
    pub entries: Vec<KeyIndexEntry>,
}

/// How far a call of [`CollectedKeys::extend`] came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CollectProgress {
    /// The byte limit was reached; there is more to read.
    Part,
    /// [`ENTRIES_MAX`] was reached.
    Full,
    End,
}

impl CollectedKeys {
    pub fn new(segment: SegmentKey) -> CollectedKeys {
        CollectedKeys {
            segment,
            start: SEGMENT_HEADER_BYTES,
            next: SEGMENT_HEADER_BYTES,
            entries: Vec::new(),
        }
    }

    /// Whether it has the segment from its start.
    pub fn is_whole(&self) -> bool {
        self.start == SEGMENT_HEADER_BYTES
    }

    /// Continues at the current offset with an empty list.
    pub fn restart(&mut self) {
        self.start = self.next;
        self.entries.clear();
    }

    /// Reads on until `end`, or until at least `bytes` were read. Skips damaged log entries: the
    /// damage is reported when their messages are read.
    pub fn extend(
        &mut self,
        disk: &dyn Disk,
        at: &SegmentLocation,
        end: u64,
        bytes: u64,
        keys: &KeyExtractor,
    ) -> Result<CollectProgress, StoreError> {
        let name = at.file();
        let file = disk.open(&name).map_err(StoreError::io(&name, "open"))?;
        let mut window = FileWindow::new(file, name, WINDOW_BYTES);
        let stop = self.next.saturating_add(bytes).min(end);
        while self.next < stop && self.entries.len() < ENTRIES_MAX {
            self.next = match self.collect_next(at, &mut window, keys) {
                Ok(Some(length)) => self.next + length,
                Ok(None) => end,
                Err(error) if error.is_corrupt() => {
                    let next = at.entry_beyond(&mut window, self.next + 8)?;
                    next.unwrap_or(end)
                }
                Err(error) => return Err(error),
            };
        }
        Ok(match self.next >= end {
            true => CollectProgress::End,
            false if self.entries.len() >= ENTRIES_MAX => CollectProgress::Full,
            false => CollectProgress::Part,
        })
    }

    /// Collects the keys of the next log entry and returns its length; `None` for the seal.
    fn collect_next(
        &mut self,
        at: &SegmentLocation,
        window: &mut FileWindow,
        keys: &KeyExtractor,
    ) -> Result<Option<u64>, StoreError> {
        let (header, kind) = at
            .header(window, self.next)
            .map_err(|broken| refuse(at, self.next, broken))?;
        if kind == LogEntryKind::Seal {
            return Ok(None);
        }
        if header.messages > 0 {
            self.collect(at, window, &header, keys)?;
        }
        Ok(Some(u64::from(header.length)))
    }

    /// Collects the keys of a log entry. Record checksums are not verified here but when the record
    /// is read.
    fn collect(
        &mut self,
        at: &SegmentLocation,
        window: &mut FileWindow,
        header: &LogEntryHeader,
        keys: &KeyExtractor,
    ) -> Result<(), StoreError> {
        let start = self.next + LOG_ENTRY_HEADER_BYTES as u64;
        let heads = window.bytes(start, header.heads_bytes as usize)?;
        let Some(heads) = heads.filter(|bytes| crc(bytes) == header.heads_crc) else {
            let what = "the checksum of the message heads is wrong";
            return Err(corrupt(at, start, what));
        };
        if !(RecordHeads { rest: heads }).any(|head| (keys.has_any)(head.meta)) {
            return Ok(());
        }
        let heads = heads.to_vec();
        let mut record = start + u64::from(header.heads_bytes) + u64::from(header.facts_bytes);
        for head in (RecordHeads { rest: &heads }) {
            if (keys.has_any)(head.meta) && head.record_bytes <= RECORD_BYTES_MAX {
                let Some(bytes) = window.bytes(record, head.record_bytes as usize)? else {
                    return Err(corrupt(at, record, "the file ends inside a record"));
                };
                let place = KeyLocation::new(self.next, head.slot.number());
                (keys.for_each)(head.meta, bytes, &mut |scope, word| {
                    let hash = KeyHash::of(at.node, scope, word);
                    self.entries.push(KeyIndexEntry::new(hash, place));
                });
            }
            record += u64::from(head.record_bytes);
        }
        Ok(())
    }

    /// The newest messages with this hash, newest first.
    pub fn newest(&self, hash: KeyHash, most: usize) -> Vec<KeyLocation> {
        let wanted = KeyIndexEntry::new(hash, KeyLocation::new(0, 0))
            ..KeyIndexEntry::new(hash, KeyLocation::END);
        let entries = self.entries.iter().rev().copied();
        let mut places: Vec<_> = entries
            .filter(|entry| wanted.contains(entry))
            .map(KeyIndexEntry::place)
            .take(most)
            .collect();
        // A message may have a key twice.
        places.dedup();
        places
    }
}
