//! Reads records from the log, for consumers that lag behind.
//!
//! Nearby records of one load share their reads, and neighbours in a log entry share a buffer: a backlog
//! read in order costs one `pread` and one allocation per 64 KB, not one per message.

mod entries;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};

pub(crate) use self::entries::EntryRange;
use crate::disk::Disk;
use crate::disk_account::DiskAccount;
use crate::error::{LoadError, REMEDY_LOG, StoreError};
use crate::examination::missing;
use crate::file_window::{LogEntryError, SegmentLocation};
use crate::format::crc;
use crate::ids::{NodeId, RecordId, SegmentKey};
use crate::loaded_record::LoadedRecord;
use crate::segment::{EntryBounds, SegmentTable};
use crate::segment_reader::{RecordExtent, SegmentReader, SharedSegmentFile};

/// Neighbours share a buffer of at most this size.
const SHARED_BUFFER_BYTES_MAX: usize = 64 << 10;
/// Segment files kept open for reading.
const FILES_MAX: usize = 32;

pub(crate) struct RecordReader {
    disk: Arc<dyn Disk>,
    node: NodeId,
    table: Arc<Mutex<SegmentTable>>,
    files: Mutex<Vec<(SegmentKey, Arc<SharedSegmentFile>)>>,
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

    /// Lets the next load of these ascending records find them in the page cache.
    pub fn prefetch(&self, mut ids: &[RecordId], account: &DiskAccount) {
        while let [first, _, ..] = *ids
            && let Ok((reader, _)) = self.reader_for(first, &mut None)
        {
            let done = reader.prefetch(ids, |id| self.locate(id).ok(), account);
            ids = &ids[done..];
        }
    }

    /// Reads the records in the requested order; ascending order is fastest.
    pub fn load(&self, ids: &[RecordId], mut deliver: impl FnMut(RecordId, LoadOutcome)) {
        let mut reader = None;
        let is_same_entry =
            |a: &RecordId, b: &RecordId| (a.shard(), a.index()) == (b.shard(), b.index());
        for mut rest in ids.chunk_by(is_same_entry) {
            while !rest.is_empty()
                && let Err(error) = self.load_of_entry(&mut reader, &mut rest, &mut deliver)
            {
                // Compaction may have moved the record, and the old file may be cut or reused by now.
                let read = reader.take().map(|it| it.at.key);
                let error = match self.locate(rest[0]) {
                    Ok(now) if read.is_some_and(|key| key != now.segment) => continue,
                    Ok(_) => error,
                    Err(gone) => gone,
                };
                deliver(rest[0], Err(error));
                rest = &rest[1..];
            }
        }
    }

    /// Delivers records of one entry, and removes them from `ids`. An error concerns the first one
    /// that is left.
    fn load_of_entry(
        &self,
        reader: &mut Option<SegmentReader>,
        ids: &mut &[RecordId],
        deliver: &mut impl FnMut(RecordId, LoadOutcome),
    ) -> Result<(), LoadError> {
        let (reader, bounds) = self.reader_for(ids[0], reader)?;
        let heads = reader.entry(&bounds).map_err(LoadError::Failed)?;
        let heads = heads.ok_or(LoadError::Gone(ids[0]))?;
        let mut records = Vec::with_capacity(heads.header.messages.into());
        records.extend(heads.records().map(|(_, extent)| extent));
        while let Some(first) = ids.first().copied() {
            let records = neighbours(&records, ids);
            let Some(start) = records.first().map(|record| record.offset) else {
                deliver(first, Err(LoadError::Gone(first)));
                *ids = &ids[1..];
                continue;
            };
            let buffer = Arc::new(reader.copy(records).map_err(LoadError::Failed)?);
            for record in records {
                let from = (record.offset - start) as usize;
                let range = from..from + record.bytes;
                let checked = match buffer.get(range.clone()) {
                    Some(bytes) if crc(bytes) == record.crc => {
                        Ok(LoadedRecord::new(buffer.clone(), range))
                    }
                    Some(_) => Err("the checksum of a record is wrong"),
                    None => Err("the file ends inside a record"),
                };
                let failed = |what| LoadError::Failed(corrupt(&reader.at, record.offset, what));
                deliver(ids[0], Ok(checked.map_err(failed)?));
                *ids = &ids[1..];
            }
        }
        Ok(())
    }

    /// Locates the entry of a record. `reader` is replaced if it has another segment.
    fn reader_for<'r>(
        &self,
        id: RecordId,
        reader: &'r mut Option<SegmentReader>,
    ) -> Result<(&'r mut SegmentReader, EntryBounds), LoadError> {
        let mut bounds = self.locate(id)?;
        while reader.as_ref().is_none_or(|it| it.at.key != bounds.segment) {
            match self.file(bounds.segment) {
                Ok(file) => *reader = Some(SegmentReader::new(self.node, &bounds, file)),
                // The segment may have been compacted between the lookup and the opening.
                Err(error) if error.is_missing() => {
                    let key = bounds.segment;
                    bounds = self.locate(id)?;
                    if bounds.segment == key {
                        return Err(LoadError::Failed(missing(key)));
                    }
                }
                Err(error) => return Err(LoadError::Failed(error)),
            }
        }
        Ok((reader.as_mut().expect("opened above"), bounds))
    }

    fn locate(&self, id: RecordId) -> Result<EntryBounds, LoadError> {
        let table = self.table.lock().expect("no holder of the table panics");
        let bounds = table.locate(id.shard(), id.index());
        bounds.ok_or(LoadError::Gone(id))
    }

    fn file(&self, key: SegmentKey) -> Result<Arc<SharedSegmentFile>, StoreError> {
        let mut files = self.files.lock().expect("no holder of the files panics");
        if let Some(at) = files.iter().position(|(k, _)| *k == key) {
            let entry = files.remove(at);
            files.push(entry.clone());
            return Ok(entry.1);
        }
        let file = SharedSegmentFile::open(&*self.disk, key)?;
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
}

/// Of the records of an entry: the first of `ids`, and those after it that can share its buffer.
/// Empty if the entry lacks the first.
fn neighbours<'r>(records: &'r [RecordExtent], ids: &[RecordId]) -> &'r [RecordExtent] {
    let slot = ids[0].slot().number();
    let Ok(first) = records.binary_search_by_key(&slot, |record| record.slot) else {
        return &[];
    };
    let records = &records[first..];
    let mut bytes = records[0].bytes;
    let more = records.iter().zip(ids).skip(1).take_while(|(record, id)| {
        bytes += record.bytes;
        id.slot().number() == record.slot && bytes <= SHARED_BUFFER_BYTES_MAX
    });
    &records[..1 + more.count()]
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
