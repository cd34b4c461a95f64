//! Access to the segments of the log for the key index, while they are written, compacted and
//! deleted.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use super::entry::KeyLocation;
use crate::api::SearchHit;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::{FileWindow, SegmentLocation};
use crate::format::{LOG_ENTRY_HEADER_BYTES, LogEntryHeader, crc};
use crate::ids::{LogIndex, LogShard, LogTime, NodeId, RecordId, RecordSlot, SegmentKey};
use crate::log_entry::RecordHeads;
use crate::record_reader::refuse;
use crate::segment::{SegmentRange, SegmentTable};
use crate::segment_reader::{SegmentReader, SharedSegmentFile};

/// Read size when searching for a log entry.
const WALK_BYTES: usize = 64 << 10;
/// Read size for one entry header and some heads.
const LOOK_BYTES: usize = 4 << 10;

pub(super) struct IndexedSegments {
    pub disk: Arc<dyn Disk>,
    pub node: NodeId,
    pub table: Arc<Mutex<SegmentTable>>,
}

/// An open segment.
pub(super) struct OpenSegment {
    at: SegmentLocation,
    window: FileWindow,
}

impl IndexedSegments {
    /// The newest segment that holds entries of the shard up to this one.
    pub fn segment_range(&self, shard: LogShard, index: LogIndex) -> Option<SegmentRange> {
        let table = self.table.lock().expect("no holder of the table panics");
        table.segment_range(shard, index)
    }

    pub fn has(&self, key: SegmentKey) -> bool {
        let table = self.table.lock().expect("no holder of the table panics");
        table.segments.iter().any(|segment| segment.key == key)
    }

    /// Notes in the table how large the block of a segment is.
    pub fn measure_block(&self, key: SegmentKey) {
        let bytes = self.disk.open(&key.keys_file()).and_then(|file| file.len());
        let mut table = self.table.lock().expect("no holder of the table panics");
        if let Ok(at) = table
            .segments
            .binary_search_by_key(&key, |segment| segment.key)
        {
            table.segments[at].keys_bytes = bytes.unwrap_or(0);
        }
    }

    /// The segments that have a block. Measures all of them anew.
    pub fn list_blocks(&self) -> BTreeSet<SegmentKey> {
        let mut table = self.table.lock().expect("no holder of the table panics");
        table
            .segments
            .iter_mut()
            .for_each(|segment| segment.keys_bytes = 0);
        drop(table);
        let blocks = super::blocks(&*self.disk);
        blocks.iter().for_each(|key| self.measure_block(*key));
        blocks
    }

    pub fn at(&self, range: &SegmentRange) -> SegmentLocation {
        SegmentLocation {
            node: self.node,
            key: range.key,
            base: range.base,
        }
    }

    fn open_for(&self, range: &SegmentRange, bytes: usize) -> Result<OpenSegment, StoreError> {
        let at = self.at(range);
        let name = at.file();
        let file = self.disk.open(&name);
        let file = file.map_err(StoreError::io(&name, "open"))?;
        let window = FileWindow::new(file, name, bytes);
        Ok(OpenSegment { at, window })
    }

    /// Opens a segment to read single messages.
    pub fn open(&self, range: &SegmentRange) -> Result<OpenSegment, StoreError> {
        self.open_for(range, LOOK_BYTES)
    }

    /// Finds a message by id; `None` if the log does not have it.
    pub fn find(&self, id: RecordId) -> Result<Option<SearchHit>, StoreError> {
        let table = self.table.lock().expect("no holder of the table panics");
        let Some(bounds) = table.locate(id.shard(), id.index()) else {
            return Ok(None);
        };
        drop(table);
        let file = SharedSegmentFile::open(&*self.disk, bounds.segment)?;
        let mut reader = SegmentReader::new(self.node, &bounds, file);
        Ok(reader.entry(&bounds)?.and_then(|entry| {
            let (head, _) = entry.records().find(|(head, _)| head.slot == id.slot())?;
            let meta = head.meta.into();
            Some(SearchHit { message: id, meta })
        }))
    }

    /// The first entry of a shard written at `time` or later; the index after the last entry if
    /// there is none.
    pub fn first_since(&self, shard: LogShard, time: LogTime) -> Result<LogIndex, StoreError> {
        let (mut low, mut high) = {
            let table = self.table.lock().expect("no holder of the table panics");
            match table.bounds(shard) {
                Some((first, last)) => (first, last.next()),
                None => return Ok(LogIndex::ZERO),
            }
        };
        while low < high {
            let middle = LogIndex::new(low.number() + (high.number() - low.number()) / 2);
            match self.entry_from(shard, middle)? {
                Some(header) if LogTime(header.time) < time => {
                    low = LogIndex::new(header.index).next();
                }
                Some(_) | None => high = middle,
            }
        }
        Ok(low)
    }

    /// The entry with this index, or the next existing one.
    fn entry_from(
        &self,
        shard: LogShard,
        index: LogIndex,
    ) -> Result<Option<LogEntryHeader>, StoreError> {
        let mut from = index;
        while let Some(range) = self.segment_range(shard, from) {
            let mut opened = self.open_for(&range, WALK_BYTES)?;
            let OpenSegment { at, window } = &mut opened;
            let mut offset = range.point(from);
            while offset < range.end && index <= range.last {
                let header = at.header(window, offset);
                let (header, _) = header.map_err(|broken| refuse(at, offset, broken))?;
                if header.shard == shard.number() && header.index >= index.number() {
                    return Ok(Some(header));
                }
                offset += u64::from(header.length);
            }
            let table = self.table.lock().expect("no holder of the table panics");
            match table.next_first(shard, from) {
                Some(next) => from = next,
                None => break,
            }
        }
        Ok(None)
    }
}

impl OpenSegment {
    /// The message at a location; `None` if there is none.
    pub fn hit(&mut self, place: KeyLocation) -> Option<SearchHit> {
        let OpenSegment { at, window } = self;
        let (header, _) = at.header(window, place.offset()).ok()?;
        let start = place.offset() + LOG_ENTRY_HEADER_BYTES as u64;
        let heads = window.bytes(start, header.heads_bytes as usize).ok()??;
        if crc(heads) != header.heads_crc {
            return None;
        }
        let mut heads = RecordHeads { rest: heads };
        let head = heads.find(|head| head.slot.number() == place.slot())?;
        Some(SearchHit {
            message: RecordId::new(
                header.shard()?,
                header.index()?,
                RecordSlot::new(place.slot()),
            ),
            meta: head.meta.into(),
        })
    }
}
