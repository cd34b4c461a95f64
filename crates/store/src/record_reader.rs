//! Reads records from the log, for consumers that lag behind.
//!
//! Nearby records of one load share their reads, and neighbours in a log entry share a buffer: a backlog
//! read in order costs one `pread` and one allocation per 64 KB, not one per message.

mod entries;

use std::cmp::Ordering;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

pub(crate) use self::entries::EntryRange;
use crate::disk::{Disk, DiskFile};
use crate::error::{LoadError, REMEDY_LOG, StoreError};
use crate::file_window::{FileWindow, LogEntryError, SegmentLocation};
use crate::format::{LOG_ENTRY_HEADER_BYTES, LogEntryHeader, crc};
use crate::ids::{LogIndex, LogShard, NodeId, RecordId, SegmentKey};
use crate::loaded_record::LoadedRecord;
use crate::log_entry::RecordHeads;
use crate::segment::{SeekPoint, SegmentTable};

/// The first read of a load is small: in a large log entry, only header and heads are needed of it.
const WINDOW_BYTES: RangeInclusive<usize> = 4 << 10..=64 << 10;
/// Neighbours share a buffer of at most this size.
const SHARED_BUFFER_BYTES_MAX: usize = 64 << 10;
/// Segment files kept open for reading.
const FILES_MAX: usize = 32;

pub(crate) struct RecordReader {
    disk: Arc<dyn Disk>,
    node: NodeId,
    table: Arc<Mutex<SegmentTable>>,
    files: Mutex<Vec<(SegmentKey, Arc<dyn DiskFile>)>>,
}

/// The last entry whose heads were read.
struct FoundLogEntry {
    shard: LogShard,
    index: u64,
    /// The offset after the entry.
    next: u64,
    /// By ascending slot, without gaps between them.
    records: Vec<RecordExtent>,
}

/// Where a record is in its file.
struct RecordExtent {
    slot: u16,
    offset: u64,
    bytes: usize,
    crc: u32,
}

impl FoundLogEntry {
    fn has(&self, id: RecordId) -> bool {
        self.shard == id.shard() && self.index == id.index().number()
    }

    /// The first of `ids`, and those after it that can share its buffer. Empty if the entry lacks
    /// the first.
    fn neighbours(&self, ids: &[RecordId]) -> &[RecordExtent] {
        let slot = ids[0].slot().number();
        let Ok(first) = self
            .records
            .binary_search_by_key(&slot, |record| record.slot)
        else {
            return &[];
        };
        let records = &self.records[first..];
        let mut bytes = records[0].bytes;
        let more = records.iter().zip(ids).skip(1).take_while(|(record, id)| {
            bytes += record.bytes;
            self.has(**id) && id.slot().number() == record.slot && bytes <= SHARED_BUFFER_BYTES_MAX
        });
        &records[..1 + more.count()]
    }
}

type LoadOutcome = Result<LoadedRecord, LoadError>;

impl RecordReader {
    pub fn new(disk: Arc<dyn Disk>, node: NodeId, table: Arc<Mutex<SegmentTable>>) -> RecordReader {
        RecordReader {
            disk,
            node,
            table,
            files: Mutex::new(Vec::new()),
        }
    }

    /// Reads the records in the requested order; ascending order is fastest.
    pub fn load(&self, ids: &[RecordId], mut deliver: impl FnMut(RecordId, LoadOutcome)) {
        let mut rest = ids;
        while let Some(first) = rest.first() {
            let Some(point) = self.find(*first) else {
                deliver(*first, Err(LoadError::Gone(*first)));
                rest = &rest[1..];
                continue;
            };
            let file = match self.file(point.segment) {
                Ok(file) => file,
                Err(error) => {
                    // The segment may have been compacted between the lookup and the opening.
                    if error.is_none()
                        && self
                            .find(*first)
                            .is_some_and(|now| now.segment != point.segment)
                    {
                        continue;
                    }
                    deliver(
                        *first,
                        Err(error.map_or(LoadError::Gone(*first), LoadError::Failed)),
                    );
                    rest = &rest[1..];
                    continue;
                }
            };
            // All following records in the same segment use this window.
            let name = point.segment.file();
            let mut window = FileWindow::growing(file, name, WINDOW_BYTES);
            let mut found = None;
            while let Some(id) = rest.first() {
                match self.find(*id) {
                    Some(here) if here.segment == point.segment => {
                        let read = self.read(&mut window, here, rest, &mut found, &mut deliver);
                        let count = read.unwrap_or_else(|error| {
                            deliver(*id, Err(error));
                            1
                        });
                        rest = &rest[count..];
                    }
                    Some(_) | None => break,
                }
            }
        }
    }

    fn find(&self, id: RecordId) -> Option<SeekPoint> {
        self.table
            .lock()
            .expect("no holder of the table panics")
            .find(id.shard(), id.index())
    }

    /// `Err(None)`: the segment was deleted.
    fn file(&self, key: SegmentKey) -> Result<Arc<dyn DiskFile>, Option<StoreError>> {
        let mut files = self.files.lock().expect("no holder of the files panics");
        if let Some(at) = files.iter().position(|(k, _)| *k == key) {
            let entry = files.remove(at);
            files.push(entry.clone());
            return Ok(entry.1);
        }
        let name = key.file();
        let file = self.disk.open(&name).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => None,
            _ => Some(StoreError::io(&name, "open")(error)),
        })?;
        if files.len() >= FILES_MAX {
            files.remove(0);
        }
        files.push((key, file.clone()));
        Ok(file)
    }

    /// Closes deleted segments.
    pub fn forget(&self, gone: &[SegmentKey]) {
        let mut files = self.files.lock().expect("no holder of the files panics");
        files.retain(|(key, _)| !gone.contains(key));
    }

    /// Delivers the first of `ids` and its neighbours, and returns their number. An error concerns the
    /// first; then nothing was delivered.
    fn read(
        &self,
        window: &mut FileWindow,
        point: SeekPoint,
        ids: &[RecordId],
        found: &mut Option<FoundLogEntry>,
        deliver: &mut impl FnMut(RecordId, LoadOutcome),
    ) -> Result<usize, LoadError> {
        let id = ids[0];
        let at = SegmentLocation {
            node: self.node,
            key: point.segment,
            base: point.base,
        };
        if !found.as_ref().is_some_and(|entry| entry.has(id)) {
            let start = match found.as_ref() {
                Some(before)
                    if before.shard == id.shard() && before.index < id.index().number() =>
                {
                    before.next.max(point.offset)
                }
                Some(_) | None => point.offset,
            };
            *found = walk(&at, window, start, point.end, id).map_err(LoadError::Failed)?;
        }
        let records = found
            .as_ref()
            .map_or(&[][..], |entry| entry.neighbours(ids));
        let start = records.first().ok_or(LoadError::Gone(id))?.offset;
        let bytes = records.iter().map(|record| record.bytes).sum();
        let buffer = Arc::new(window.copy(start, bytes).map_err(LoadError::Failed)?);
        for (id, record) in ids.iter().zip(records) {
            let from = (record.offset - start) as usize;
            let range = from..from + record.bytes;
            let checked = match buffer.get(range.clone()) {
                Some(bytes) if crc(bytes) == record.crc => {
                    Ok(LoadedRecord::new(buffer.clone(), range))
                }
                Some(_) => Err("the checksum of a record is wrong"),
                None => Err("the file ends inside a record"),
            };
            let failed = |what| LoadError::Failed(corrupt(&at, record.offset, what));
            deliver(*id, checked.map_err(failed));
        }
        Ok(records.len())
    }
}

/// Finds the entry of `id` and reads its heads.
fn walk(
    at: &SegmentLocation,
    window: &mut FileWindow,
    start: u64,
    end: u64,
    id: RecordId,
) -> Result<Option<FoundLogEntry>, StoreError> {
    let (shard, index) = (id.shard(), id.index());
    let Some((offset, header)) = find_entry(at, window, start, end, shard, index)? else {
        return Ok(None);
    };
    Ok(Some(FoundLogEntry {
        shard,
        index: index.number(),
        next: offset + u64::from(header.length),
        records: heads(at, window, offset, &header)?,
    }))
}

/// Walks the entry headers from `start` to an entry.
pub(crate) fn find_entry(
    at: &SegmentLocation,
    window: &mut FileWindow,
    start: u64,
    end: u64,
    shard: LogShard,
    index: LogIndex,
) -> Result<Option<(u64, LogEntryHeader)>, StoreError> {
    let mut offset = start;
    while offset < end {
        let (header, _) = at
            .header(window, offset)
            .map_err(|broken| refuse(at, offset, broken))?;
        if header.shard == shard.number() {
            match header.index.cmp(&index.number()) {
                Ordering::Less => {}
                Ordering::Equal => return Ok(Some((offset, header))),
                // Compaction removed the entry.
                Ordering::Greater => return Ok(None),
            }
        }
        offset += u64::from(header.length);
    }
    Ok(None)
}

fn heads(
    at: &SegmentLocation,
    window: &mut FileWindow,
    offset: u64,
    header: &LogEntryHeader,
) -> Result<Vec<RecordExtent>, StoreError> {
    let start = offset + LOG_ENTRY_HEADER_BYTES as u64;
    let bytes = window.bytes(start, header.heads_bytes as usize)?;
    let Some(bytes) = bytes.filter(|bytes| crc(bytes) == header.heads_crc) else {
        return Err(corrupt(
            at,
            start,
            "the checksum of the message heads is wrong",
        ));
    };
    let mut record = start + u64::from(header.heads_bytes) + u64::from(header.facts_bytes);
    let mut records = Vec::with_capacity(header.messages as usize);
    for head in (RecordHeads { rest: bytes }) {
        records.push(RecordExtent {
            slot: head.slot.number(),
            offset: record,
            bytes: head.record_bytes as usize,
            crc: head.record_crc,
        });
        record += u64::from(head.record_bytes);
    }
    Ok(records)
}

pub(crate) fn corrupt(at: &SegmentLocation, offset: u64, what: &str) -> StoreError {
    StoreError::Corrupt {
        file: at.file(),
        offset,
        what: what.to_owned(),
        remedy: REMEDY_LOG,
    }
}

/// Converts an error where the entry is known to have been durable: an invalid one is damage.
pub(crate) fn refuse(at: &SegmentLocation, offset: u64, broken: LogEntryError) -> StoreError {
    match broken {
        LogEntryError::Bad(what) => corrupt(at, offset, what),
        LogEntryError::Unknown(what) => StoreError::Unsupported {
            file: at.file(),
            offset,
            what,
        },
        LogEntryError::Failed(error) => error,
    }
}
