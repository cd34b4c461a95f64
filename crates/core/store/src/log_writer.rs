//! Writes the active segment: appends log entries, syncs, and rolls to the next segment. It has no
//! thread and no queue; see `log_thread`.
//!
//! Invariants: a segment file gets its name only after the one before it was sealed and synced; its
//! header is durable before its first entry is written. So an invalid entry in any segment but the
//! last is damage, never a torn write.
//!
//! A call that is [refused](crate::refusals) can be repeated. The next call first writes the unsynced entries again,
//! with the same bytes, and completes a roll that has begun.

use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::disk::{Disk, DiskFile, write_at};
use crate::disk_account::DiskAccount;
use crate::error::StoreError;
use crate::format::{
    LOG_ENTRY_HEADER_BYTES, LogEntryKind, SEGMENT_HEADER_BYTES, encode_segment_header,
    log_entry_bytes,
};
use crate::ids::{LogIndex, LogShard, LogTime, NodeId, SegmentKey, Term};
use crate::large_write::{LARGE_WRITE_BYTES, write_in_pieces};
use crate::leftovers::resembles_header;
use crate::log_entry::{LogEntry, LogEntryBuilder, LogEntryLocation};
use crate::segment::{LogSegment, SeekTable, SegmentTable, seal_room};
use crate::spare_segments::{SpareFile, SpareSegments};
use crate::truncation::LogTruncation;
use crate::zeros_ahead::ZerosAhead;

pub(crate) struct LogWriter {
    disk: Arc<dyn Disk>,
    node: NodeId,
    table: Arc<Mutex<SegmentTable>>,
    spares: Arc<SpareSegments>,
    segment_bytes: u64,
    active: ActiveSegment,
    stage: WriterStage,
    /// The entries from `synced` on. The table gets them with the sync, so no reader meets a dropped page.
    unsynced: Vec<LogEntry>,
    /// The last of them, if it voids others.
    truncation: Option<LogTruncation>,
    /// A write or sync has failed, so the file may lack them.
    must_rewrite: bool,
    zeros: ZerosAhead,
    account: Arc<DiskAccount>,
    /// The bytes that were written since the last sync, and the time that this took.
    dirty: (u64, Duration),
    /// Log position below which everything is durable.
    synced: u64,
    /// The highest synced position in any written entry header.
    announced: u64,
    time: LogTime,
}

/// How far the roll to the next segment is.
enum WriterStage {
    Open,
    /// The active segment takes no more entries.
    Ending(UnusedSpace),
    /// Its seal is durable.
    Sealed(UnusedSpace),
    /// The next segment has a file, but no durable header.
    Activating(NextFile),
}

/// What becomes of the rest of a sealed segment.
#[derive(Clone, Copy)]
enum UnusedSpace {
    Keep,
    Free,
}

struct NextFile {
    file: Arc<dyn DiskFile>,
    /// Its name as a spare, until it is renamed.
    spare: Option<String>,
    entries_end_max: u64,
    has_leftovers: bool,
}

struct ActiveSegment {
    file: Arc<dyn DiskFile>,
    number: u32,
    base: u64,
    end: u64,
    /// Entries end at or before this offset; the space after it is for the seal.
    entries_end_max: u64,
    /// Everything before this offset was written, with entries or zeros.
    zeroed_to: u64,
    /// The file has the bytes of an earlier segment from there on.
    has_leftovers: bool,
    is_reusable: bool,
}

/// The segment that a start continues with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextSegment {
    pub number: u32,
    pub base: u64,
    /// The segment exists, with a durable header and no entries; this is its size. It is reused, so
    /// that restarts without writes do not cost a segment each.
    pub empty_bytes: Option<u64>,
}

const PAGE_BYTES: u64 = 4096;
/// A sealed segment is shortened if more than one of this many parts of it is unused. It cannot be reused then.
pub(crate) const UNUSED_PARTS: u64 = 8;

/// Written repeatedly: each page of it counts as memory of the process.
static ZEROS: [u8; 8 << 10] = [0; 8 << 10];

impl LogWriter {
    /// Starts segment `number` at log position `base`, or continues an empty one.
    pub fn begin(
        disk: Arc<dyn Disk>,
        node: NodeId,
        table: Arc<Mutex<SegmentTable>>,
        spares: Arc<SpareSegments>,
        account: Arc<DiskAccount>,
        segment_bytes: u64,
        upcoming: NextSegment,
    ) -> Result<LogWriter, StoreError> {
        let NextSegment {
            number,
            base,
            empty_bytes,
        } = upcoming;
        let active = match empty_bytes {
            Some(capacity) => resume(&*disk, number, base, capacity)?,
            None => NextFile::claim(&*disk, &spares, segment_bytes, 0)?
                .activate(&*disk, node, number, base)?,
        };
        table
            .lock()
            .expect("no holder of the table panics")
            .push(LogSegment::begin(number, base));
        let synced = base + SEGMENT_HEADER_BYTES;
        let time = LogTime(0);
        let announced = synced;
        Ok(LogWriter {
            disk,
            node,
            table,
            spares,
            segment_bytes,
            active,
            stage: WriterStage::Open,
            unsynced: Vec::new(),
            truncation: None,
            must_rewrite: false,
            zeros: ZerosAhead::new(segment_bytes),
            account,
            dirty: Default::default(),
            synced,
            announced,
            time,
        })
    }

    /// Log position below which everything is durable.
    pub fn synced(&self) -> u64 {
        self.synced
    }

    /// The number of the active segment.
    pub fn segment(&self) -> u32 {
        self.active.number
    }

    /// Free bytes for entries in the active segment.
    pub fn room(&self) -> u64 {
        self.active.entries_end_max.saturating_sub(self.active.end)
    }

    /// Writes the first entries that fit into one segment, and returns their number. Nothing is durable before
    /// [`LogWriter::sync`].
    pub fn write_some(&mut self, entries: &[LogEntry]) -> Result<usize, StoreError> {
        let first_bytes = entries[0].disk_bytes();
        loop {
            self.catch_up(first_bytes)?;
            let mut end = self.active.end;
            let fitting = entries.iter().take_while(|entry| {
                end += entry.disk_bytes();
                end <= self.active.entries_end_max
            });
            let count = fitting.count();
            if count > 0 {
                return self.write_run(&entries[..count]).map(|()| count);
            }
            self.stage = if self.room() > self.segment_bytes / UNUSED_PARTS {
                WriterStage::Ending(UnusedSpace::Free)
            } else {
                WriterStage::Ending(UnusedSpace::Keep)
            };
        }
    }

    /// Completes what earlier calls have begun. A new segment gets space for an entry of `entry_bytes`.
    #[inline]
    pub fn catch_up(&mut self, entry_bytes: u64) -> Result<(), StoreError> {
        if !matches!(self.stage, WriterStage::Open) {
            self.roll(entry_bytes)
        } else if self.must_rewrite {
            self.rewrite()
        } else {
            Ok(())
        }
    }

    /// A deleted file still takes writes, but no reader and no start finds them. The next call starts a new segment.
    #[cold]
    pub fn leave_deleted_file(&mut self) {
        let key = SegmentKey::uncompacted(self.active.number);
        let opened = self.disk.open(&key.file());
        if opened.is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            self.leave_segment(key);
        }
    }

    /// If this is the active segment, the next call starts a new one.
    pub fn leave_segment(&mut self, key: SegmentKey) {
        if key.number == self.active.number && matches!(self.stage, WriterStage::Open) {
            self.stage = WriterStage::Ending(UnusedSpace::Free);
        }
    }

    /// Voids entries. The next call makes that durable, and starts the next segment. On a full disk, the unused
    /// space of the closed segment makes up for the spare that this takes.
    pub fn truncate(&mut self, truncation: LogTruncation) -> Result<(), StoreError> {
        self.catch_up(0)?;
        // If the segment is full, the entry uses the seal's room for other shards.
        self.write_run(&[truncation.entry()])?;
        self.truncation = Some(truncation);
        self.stage = WriterStage::Ending(UnusedSpace::Free);
        Ok(())
    }

    /// Writes entries that fit into the active segment.
    fn write_run(&mut self, entries: &[LogEntry]) -> Result<(), StoreError> {
        self.write_bytes(entries)?;
        self.unsynced.extend_from_slice(entries);
        // The file of an entry that is larger than a segment cannot become a spare, so it needs no search.
        self.active.is_reusable &= self.active.end <= self.segment_bytes
            && !entries.iter().any(|one| resembles_header(&one.sections()));
        Ok(())
    }

    #[cold]
    fn rewrite(&mut self) -> Result<(), StoreError> {
        if !self.unsynced.is_empty() {
            let entries = std::mem::take(&mut self.unsynced);
            let start = self.synced - self.active.base;
            (self.active.end, self.active.zeroed_to) = (start, start);
            let written = self.write_bytes(&entries);
            self.unsynced = entries;
            written?;
        }
        self.must_rewrite = false;
        Ok(())
    }

    fn write_bytes(&mut self, entries: &[LogEntry]) -> Result<(), StoreError> {
        let mut position = self.active.base + self.active.end;
        let mut headers: Vec<[u8; LOG_ENTRY_HEADER_BYTES]> = Vec::with_capacity(entries.len());
        for entry in entries {
            let ActiveSegment {
                number: segment, ..
            } = self.active;
            let place = LogEntryLocation {
                node: self.node,
                segment: SegmentKey::uncompacted(segment),
                position,
                synced: self.synced,
            };
            headers.push(entry.header(place));
            position += entry.disk_bytes();
            self.time = entry.time();
        }
        let mut slices = Vec::with_capacity(entries.len() * 5);
        for (entry, header) in entries.iter().zip(&headers) {
            let mut length = header.len();
            slices.push(IoSlice::new(header));
            for section in entry.sections() {
                if !section.is_empty() {
                    length += section.len();
                    slices.push(IoSlice::new(section));
                }
            }
            let padding = length.next_multiple_of(8) - length;
            if padding > 0 {
                slices.push(IoSlice::new(&ZEROS[..padding]));
            }
        }
        let end = position - self.active.base;
        let ahead = self.ahead(end);
        let mut left = ahead as usize;
        while left > 0 {
            let part = left.min(ZEROS.len());
            slices.push(IoSlice::new(&ZEROS[..part]));
            left -= part;
        }
        let (file, start) = (&*self.active.file, self.active.end);
        let began = self.disk.now();
        let written = if end - start < LARGE_WRITE_BYTES {
            file.write_vectored_at(&mut slices, start)
        } else {
            write_in_pieces(file, &slices, start)
        };
        written.map_err(|error| self.fail("write", error))?;
        self.dirty.0 += end - start + ahead;
        self.dirty.1 += self.disk.now() - began;
        self.announced = self.synced;
        self.active.end = end;
        self.active.zeroed_to = self.active.zeroed_to.max(end + ahead);
        Ok(())
    }

    /// How many zeros to write after entries that end at `end`.
    fn ahead(&mut self, end: u64) -> u64 {
        let active = &self.active;
        self.zeros.note_write(end - active.end);
        if active.has_leftovers {
            // A zero word tells the end of the log from a torn entry. Whole pages need not be read first.
            let zeroed_to = (end + 8).next_multiple_of(PAGE_BYTES);
            return match end < active.zeroed_to {
                true => 0,
                false => zeroed_to.min(active.entries_end_max.max(end) + 8) - end,
            };
        }
        if end <= active.zeroed_to {
            return 0;
        }
        let wanted = self.zeros.wanted(self.account.bytes_within_latency());
        wanted.min(active.entries_end_max.saturating_sub(end))
    }

    /// Makes everything written durable.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.catch_up(0)?;
        self.sync_active()
    }

    fn sync_active(&mut self) -> Result<(), StoreError> {
        let began = self.disk.now();
        let synced = self.active.file.sync_data();
        synced.map_err(|error| self.fail("sync", error))?;
        let (bytes, took) = std::mem::take(&mut self.dirty);
        let now = self.disk.now();
        self.account.synced(bytes, took + (now - began), now);
        self.synced = self.active.base + self.active.end;
        let mut table = self.table.lock().expect("no holder of the table panics");
        table.active().is_reusable &= self.active.is_reusable;
        for entry in &self.unsynced {
            table.note(entry.shard(), entry.index(), entry.disk_bytes());
            table.active().has_keys |= entry.has_keys();
            table.is_replicated |= entry.kind() == LogEntryKind::Membership;
        }
        if let Some(truncation) = self.truncation.take() {
            table.truncate(truncation.shard, truncation.kept.index);
        }
        drop(table);
        self.unsynced.clear();
        Ok(())
    }

    #[cold]
    fn fail(&mut self, what: &'static str, error: io::Error) -> StoreError {
        self.must_rewrite = true;
        StoreError::io(&SegmentKey::uncompacted(self.active.number).file(), what)(error)
    }

    /// Fails if another process has taken over the data directory.
    pub fn verify(&self) -> Result<(), StoreError> {
        self.disk.verify().map_err(StoreError::io("lock", "read"))
    }

    /// After a pause: writes a mark, which records that the last entries were synced, so that
    /// damage to them does not look like a torn write. The mark itself is not synced.
    pub fn mark(&mut self) -> Result<(), StoreError> {
        if self.announced < self.synced {
            let mark = LogEntryBuilder::new().finish_as(
                LogEntryKind::Noop,
                LogIndex::ZERO,
                LogShard::LOG,
                Term(0),
                self.time,
            );
            self.write_some(&[mark])?;
        }
        Ok(())
    }

    /// Seals the active segment and frees its unused space.
    pub fn close(&mut self) -> Result<(), StoreError> {
        if matches!(self.stage, WriterStage::Open) {
            self.stage = WriterStage::Ending(UnusedSpace::Free);
        }
        self.end_segment()
    }

    fn end_segment(&mut self) -> Result<(), StoreError> {
        if let WriterStage::Ending(unused) = self.stage {
            self.seal()?;
            self.stage = WriterStage::Sealed(unused);
        }
        if let WriterStage::Sealed(UnusedSpace::Free) = self.stage {
            let shortened = self.active.file.set_len(self.active.end);
            shortened.map_err(|error| self.fail("shorten", error))?;
            self.stage = WriterStage::Sealed(UnusedSpace::Keep);
        }
        Ok(())
    }

    /// The table gets the seal only when it is durable.
    fn seal(&mut self) -> Result<(), StoreError> {
        if self.must_rewrite {
            self.rewrite()?;
        }
        let mut table = self.table.lock().expect("no holder of the table panics");
        let mut sealed = table.active().clone();
        drop(table);
        for entry in &self.unsynced {
            sealed.note(entry.shard(), entry.index(), entry.disk_bytes());
        }
        if let Some(truncation) = self.truncation {
            sealed.truncate(truncation.shard, truncation.kept.index);
        }
        let file = &*self.active.file;
        let end = write_seal(file, self.node, &mut sealed, self.synced, self.time);
        let end = end.inspect_err(|_| self.must_rewrite = true)?;
        self.sync_active()?;
        (self.active.end, self.synced) = (end, self.active.base + end);
        let mut table = self.table.lock().expect("no holder of the table panics");
        let active = table.active();
        (sealed.has_keys, sealed.is_reusable) = (active.has_keys, active.is_reusable);
        *active = sealed;
        Ok(())
    }

    #[cold]
    fn roll(&mut self, entry_bytes: u64) -> Result<(), StoreError> {
        self.end_segment()?;
        if let WriterStage::Sealed(_) = self.stage {
            let next = NextFile::claim(&*self.disk, &self.spares, self.segment_bytes, entry_bytes)?;
            self.stage = WriterStage::Activating(next);
        }
        let WriterStage::Activating(next) = &mut self.stage else {
            unreachable!("an open segment does not roll");
        };
        let (number, base) = (self.active.number + 1, self.active.base + self.active.end);
        self.active = next.activate(&*self.disk, self.node, number, base)?;
        (self.stage, self.must_rewrite) = (WriterStage::Open, false);
        self.synced = base + SEGMENT_HEADER_BYTES;
        self.announced = self.synced;
        let mut table = self.table.lock().expect("no holder of the table panics");
        table.push(LogSegment::begin(number, base));
        Ok(())
    }
}

/// Writes the seek table and the seal at `segment.end`, and returns the offset after them. The
/// caller syncs.
pub(crate) fn write_seal(
    file: &dyn DiskFile,
    node: NodeId,
    segment: &mut LogSegment,
    synced: u64,
    time: LogTime,
) -> Result<u64, StoreError> {
    let name = segment.key.file();
    let push = |bytes: &mut Vec<u8>, kind, term, facts: &[u8]| {
        let mut builder = LogEntryBuilder::new();
        let pushed = builder.push_facts(facts);
        pushed.expect("a segment's index is small");
        let entry = builder.finish_as(kind, LogIndex::ZERO, LogShard::LOG, term, time);
        let start = bytes.len();
        bytes.extend_from_slice(&entry.header(LogEntryLocation {
            node,
            segment: segment.key,
            position: segment.end_position() + start as u64,
            synced,
        }));
        bytes.extend_from_slice(facts);
        bytes.resize(start + entry.disk_bytes() as usize, 0);
    };
    let index = segment.encode_index();
    let (mut bytes, mut row_count) = (Vec::new(), 0);
    if let Some((rows, count)) = segment.seek_rows() {
        let entry_bytes = |facts: &[u8]| log_entry_bytes(0, facts.len() as u64, 0);
        let end = segment.end + entry_bytes(rows) + entry_bytes(&index);
        // An earlier release has left no room for the table, and on a full disk no file can grow.
        let has_room = end <= file.len().map_err(StoreError::io(&name, "measure"))?;
        let kind = if segment.key.is_compacted() {
            Some(LogEntryKind::Compacted)
        } else {
            has_room.then_some(LogEntryKind::Noop)
        };
        if let Some(kind) = kind {
            push(&mut bytes, kind, Term(0), rows);
            row_count = count;
        }
    }
    let seal = segment.end + bytes.len() as u64;
    push(&mut bytes, LogEntryKind::Seal, Term(row_count), &index);
    write_at(file, &bytes, segment.end).map_err(StoreError::io(&name, "write"))?;
    segment.seal = Some(seal);
    segment.seek_table = SeekTable::Stored(row_count);
    segment.note(LogShard::LOG, LogIndex::ZERO, bytes.len() as u64);
    Ok(segment.end)
}

/// Continues a segment that has a durable header and no entries.
fn resume(
    disk: &dyn Disk,
    number: u32,
    base: u64,
    capacity: u64,
) -> Result<ActiveSegment, StoreError> {
    let name = SegmentKey::uncompacted(number).file();
    Ok(ActiveSegment {
        file: disk.open(&name).map_err(StoreError::io(&name, "open"))?,
        number,
        base,
        end: SEGMENT_HEADER_BYTES,
        entries_end_max: capacity - seal_room(capacity),
        zeroed_to: SEGMENT_HEADER_BYTES,
        has_leftovers: false,
        is_reusable: true,
    })
}

impl NextFile {
    /// Takes a spare. If there is neither a spare nor disk space for a whole segment, the file is smaller, but has
    /// space for an entry of `entry_bytes`.
    fn claim(
        disk: &dyn Disk,
        spares: &SpareSegments,
        segment_bytes: u64,
        entry_bytes: u64,
    ) -> Result<NextFile, StoreError> {
        let own_bytes = SEGMENT_HEADER_BYTES + entry_bytes + seal_room(entry_bytes);
        let least = own_bytes.next_multiple_of(SEGMENT_HEADER_BYTES);
        let mut capacity = least.max(segment_bytes);
        let ready = if capacity == segment_bytes {
            spares.take()
        } else {
            None
        };
        let has_leftovers = ready.as_ref().is_some_and(|spare| spare.is_used);
        let (spare, file) = match ready {
            Some(SpareFile { name: spare, .. }) => {
                let file = disk.open(&spare).map_err(StoreError::io(&spare, "open"))?;
                (spare, file)
            }
            None => loop {
                match spares.make(capacity) {
                    // An accepted large entry must be written: use the space of the spares.
                    Err(error) if error.is_full() && spares.release_beyond(0)? => {}
                    Err(error) if error.is_full() && capacity > least => {
                        let half = (capacity / 2).next_multiple_of(SEGMENT_HEADER_BYTES);
                        capacity = half.min(capacity - SEGMENT_HEADER_BYTES).max(least);
                    }
                    Ok(made) => break made,
                    Err(error) => return Err(error),
                }
            },
        };
        let entries_end_max =
            (capacity - seal_room(capacity)).max(SEGMENT_HEADER_BYTES + entry_bytes);
        Ok(NextFile {
            file,
            spare: Some(spare),
            entries_end_max,
            has_leftovers,
        })
    }

    /// Makes the file segment `number`, with a durable header.
    fn activate(
        &mut self,
        disk: &dyn Disk,
        node: NodeId,
        number: u32,
        base: u64,
    ) -> Result<ActiveSegment, StoreError> {
        let key = SegmentKey::uncompacted(number);
        let name = key.file();
        if let Some(spare) = &self.spare {
            disk.rename(spare, &name)
                .map_err(StoreError::io(&name, "rename a spare to"))?;
            self.spare = None;
        }
        // Rename first: after a crash, a file with a header must not be found as a spare.
        disk.sync_dir("log")
            .map_err(StoreError::io("log", "sync"))?;
        write_at(&*self.file, &encode_segment_header(node, key, base), 0)
            .map_err(StoreError::io(&name, "write"))?;
        let synced = self.file.sync_data();
        synced.map_err(StoreError::io(&name, "sync"))?;
        Ok(ActiveSegment {
            file: self.file.clone(),
            number,
            base,
            end: SEGMENT_HEADER_BYTES,
            entries_end_max: self.entries_end_max,
            zeroed_to: SEGMENT_HEADER_BYTES,
            has_leftovers: self.has_leftovers,
            is_reusable: true,
        })
    }
}
