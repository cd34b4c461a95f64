//! Compaction: copies the live messages of a run of adjacent segments into one new file.
//!
//! One unsettled message would keep its whole segment. So runs of sparse segments are compacted
//! once they lie below the older kept checkpoint, where nothing is ever replayed. Live records and
//! their heads are copied byte for byte, in entries of kind compacted that keep shard, index, term
//! and time. Facts are dropped: the checkpoints contain them. Message ids do not change.
//!
//! ```text
//! header | compacted entries, ascending per shard | seek table and seal, as in any segment
//! ```
//!
//! The steps of a compaction, each safe against a crash after it:
//!
//! 1. `log/cold.draft` is written and synced. After a crash it is removed.
//! 2. The draft is renamed, durably. After a crash, a compacted segment that no kept checkpoint
//!    lists is removed, too.
//! 3. In the segment table it replaces its run; reads use it. The old files stay.
//! 4. A checkpoint lists it. The older checkpoint, the fallback, still lists the old files.
//! 5. The next checkpoint lists it, too. No checkpoint lists the old files any more; they are
//!    deleted.
//!
//! A compacted segment is sealed and synced before it is renamed, so an invalid one is damaged,
//! never torn. It has the number and base of the first segment of its run and a new generation, so
//! it can be compacted again.
//!
//! The pool does the work in slices, with pauses between them unless the store
//! is hurried. Memory holds the ids of the live messages and a buffer.
//!
//! # Caveats
//!
//! - A slice ends at an entry boundary: an entry with a very large record is copied in one slice,
//!   through a small buffer, and the pause after it is longer.
//! - The copy needs disk space. On a full disk it uses that of a spare segment, which is returned
//!   when the old files are deleted; one spare is left to the log. If the space is not enough, the
//!   compaction fails and is tried again.

use std::ops::Range;
use std::sync::Arc;

use crate::disk::{Disk, DiskFile, write_at};
use crate::disk_account::DiskAccount;
use crate::error::{REMEDY_LOG, StoreError};
use crate::format::{
    LOG_ENTRY_HEADER_BYTES, LogEntryHeader, LogEntryKind, crc, encode_segment_header,
    log_entry_bytes,
};
use crate::ids::{LogTime, NodeId, RecordId, SegmentKey};
use crate::log_writer::write_seal;
use crate::recovery::DRAFT_NAME;
use crate::segment::{LogSegment, SegmentTable};
use crate::segment_reader::{EntryHeads, RecordExtent, SegmentReader, SharedSegmentFile};
use crate::write_slices::WriteSlices;

/// So many records are fetched at once.
const PREFETCHED_RECORDS: usize = 128;
/// Offsets in a segment have 32 bits; this limit leaves space for the largest entry.
pub(crate) const COMPACTED_BYTES_MAX: u64 = 2 << 30;
/// The result of a slice.
pub(crate) enum CompactionProgress {
    /// Bytes read and written; there is more to do.
    Slice(u64),
    /// The run has changed, or the result would be too large.
    Abandoned,
    /// The compacted segment, durable under its name; `None` if no message was live.
    Finished(Option<LogSegment>),
}

/// A running compaction.
pub(crate) struct SegmentCompaction {
    node: NodeId,
    key: SegmentKey,
    /// With points. All are sealed, so they do not change.
    run: Vec<LogSegment>,
    /// Ascending.
    live: Vec<RecordId>,
    next: usize,
    /// The live records before this one were fetched.
    prefetched: usize,
    account: Arc<DiskAccount>,
    source: Option<SegmentReader>,
    draft: Option<SegmentDraft>,
    time: LogTime,
}

struct SegmentDraft {
    file: Arc<dyn DiskFile>,
    segment: LogSegment,
    buffer: Vec<u8>,
    /// Bytes in the file; the buffer follows them.
    written: u64,
    slices: WriteSlices,
    account: Arc<DiskAccount>,
    /// The buffer is written when it has this many bytes.
    buffer_bytes: usize,
}

impl SegmentCompaction {
    /// `None`: the table does not have this run.
    pub fn new(
        node: NodeId,
        table: &SegmentTable,
        run: &[SegmentKey],
        generation: u32,
        mut live: Vec<RecordId>,
        account: Arc<DiskAccount>,
    ) -> Option<SegmentCompaction> {
        let range = table.run(run)?;
        let run: Vec<_> = table.segments.range(range).cloned().collect();
        let first = run.first()?;
        let key = SegmentKey {
            number: first.key.number,
            generation,
        };
        live.sort_unstable();
        live.dedup();
        Some(SegmentCompaction {
            node,
            key,
            run,
            live,
            next: 0,
            prefetched: 0,
            account,
            source: None,
            draft: None,
            time: LogTime(0),
        })
    }

    pub fn run(&self) -> Vec<SegmentKey> {
        self.run.iter().map(|segment| segment.key).collect()
    }

    pub fn bytes_before(&self) -> u64 {
        self.run.iter().map(|segment| segment.end).sum()
    }

    /// The name of the compacted segment.
    pub fn file(&self) -> String {
        self.key.file()
    }

    /// The next slice begins a new draft.
    pub fn restart(&mut self) {
        (self.next, self.prefetched, self.draft) = (0, 0, None);
    }

    /// Does a slice of the work.
    pub fn slice(
        &mut self,
        disk: &dyn Disk,
        bytes: usize,
    ) -> Result<CompactionProgress, StoreError> {
        if self.live.is_empty() {
            return Ok(CompactionProgress::Finished(None));
        }
        let mut spent = 0;
        if self.draft.is_none() {
            let header = encode_segment_header(self.node, self.key, self.run[0].base);
            let segment = LogSegment::new(self.key, self.run[0].base);
            self.draft = Some(SegmentDraft::begin(
                disk,
                segment,
                header,
                bytes,
                self.account.clone(),
            )?);
        }
        while spent < bytes as u64 {
            let Some(first) = self.live.get(self.next).copied() else {
                return self
                    .finish(disk)
                    .map(|segment| CompactionProgress::Finished(Some(segment)));
            };
            let group = self.live[self.next..]
                .iter()
                .take_while(|id| (id.shard(), id.index()) == (first.shard(), first.index()))
                .count();
            spent += self.copy(disk, self.next..self.next + group)?;
            self.next += group;
            let draft = self.draft.as_ref().expect("begun above");
            if draft.segment.end > COMPACTED_BYTES_MAX {
                return Ok(CompactionProgress::Abandoned);
            }
        }
        Ok(CompactionProgress::Slice(spent))
    }

    /// Copies the live part of an entry; returns the bytes read and written.
    fn copy(&mut self, disk: &dyn Disk, group: Range<usize>) -> Result<u64, StoreError> {
        let first = self.live[group.start];
        let (shard, index) = (first.shard(), first.index());
        let missing = |key: SegmentKey| StoreError::Corrupt {
            file: key.file(),
            offset: 0,
            what: format!("message {first:?} is wanted, but it is not here"),
            remedy: REMEDY_LOG,
        };
        let bounds = self.run.iter().find_map(|it| it.locate(shard, index));
        let bounds = bounds.ok_or_else(|| missing(self.run[0].key))?;
        let source = match &mut self.source {
            Some(source) if source.at.key == bounds.segment => source,
            other => {
                let file = SharedSegmentFile::open(disk, bounds.segment)?;
                other.insert(SegmentReader::new(self.node, &bounds, file))
            }
        };
        if self.prefetched <= group.start {
            let next =
                &self.live[group.start..self.live.len().min(group.start + PREFETCHED_RECORDS)];
            let segment = self.run.iter().find(|it| it.key == bounds.segment);
            let locate = |id: RecordId| segment?.locate(id.shard(), id.index());
            self.prefetched = group.start + source.prefetch(next, locate, &self.account);
        }
        let read_before = source.read_bytes();
        let entry = source.entry(&bounds)?;
        let entry = entry.ok_or_else(|| missing(bounds.segment))?;
        let (header, wanted) = (entry.header, &self.live[group]);
        let (heads, records) = live_heads(&entry, wanted);
        if records.len() != wanted.len() {
            return Err(missing(bounds.segment));
        }
        let draft = self.draft.as_mut().expect("begun before the first copy");
        let written_before = draft.segment.end;
        let cold = compacted_header(&header, draft, &heads, &records);
        self.time = self.time.max(LogTime(header.time));
        draft.push(&cold.encode())?;
        draft.push(&heads)?;
        for record in &records {
            source.stream(record, |part| draft.push(part))?;
        }
        draft.pad(u64::from(cold.length), &cold)?;
        draft.segment.note(shard, index, u64::from(cold.length));
        Ok(source.read_bytes() - read_before + draft.segment.end - written_before)
    }

    fn finish(&mut self, disk: &dyn Disk) -> Result<LogSegment, StoreError> {
        let draft = self.draft.take().expect("begun before the first copy");
        let segment = draft.finish(self.node, self.time)?;
        let (from, to) = (format!("log/{DRAFT_NAME}"), self.key.file());
        disk.rename(&from, &to)
            .map_err(StoreError::io(&to, "rename a draft to"))?;
        disk.sync_dir("log")
            .map_err(StoreError::io("log", "sync"))?;
        Ok(segment)
    }
}

/// Removes the draft, if there is one.
pub(crate) fn discard(disk: &dyn Disk) -> Result<(), StoreError> {
    let names = disk.list("log").map_err(StoreError::io("log", "list"))?;
    match names.iter().any(|name| name == DRAFT_NAME) {
        true => {
            let draft = format!("log/{DRAFT_NAME}");
            disk.remove(&draft)
                .map_err(StoreError::io(&draft, "remove"))
        }
        false => Ok(()),
    }
}

/// The heads of the wanted messages, unchanged, and the locations of their records.
fn live_heads(entry: &EntryHeads<'_>, wanted: &[RecordId]) -> (Vec<u8>, Vec<RecordExtent>) {
    let (mut heads, mut records) = (Vec::new(), Vec::with_capacity(wanted.len()));
    let mut all = entry.records();
    for id in wanted {
        if let Some((head, extent)) = all.find(|(head, _)| head.slot == id.slot()) {
            head.encode(&mut heads);
            records.push(extent);
        }
    }
    (heads, records)
}

fn compacted_header(
    header: &LogEntryHeader,
    draft: &SegmentDraft,
    heads: &[u8],
    records: &[RecordExtent],
) -> LogEntryHeader {
    let records_bytes: u32 = records.iter().map(|record| record.bytes as u32).sum();
    let length = log_entry_bytes(heads.len() as u64, 0, u64::from(records_bytes));
    let LogSegment { key, base, end, .. } = draft.segment;
    LogEntryHeader {
        kind: LogEntryKind::Compacted as u8,
        segment: key.number,
        generation: key.generation,
        length: length as u32,
        position: base + end,
        // Everything copied was synced.
        synced: base,
        messages: records.len() as u16,
        heads_bytes: heads.len() as u32,
        heads_crc: crc(heads),
        facts_bytes: 0,
        facts_crc: crc(&[]),
        facts: 0,
        records_bytes,
        ..*header
    }
}

impl SegmentDraft {
    fn begin(
        disk: &dyn Disk,
        segment: LogSegment,
        header: Vec<u8>,
        buffer_bytes: usize,
        account: Arc<DiskAccount>,
    ) -> Result<SegmentDraft, StoreError> {
        discard(disk)?;
        let name = format!("log/{DRAFT_NAME}");
        let file = disk
            .create(&name)
            .map_err(StoreError::io(&name, "create"))?;
        Ok(SegmentDraft {
            file,
            segment,
            buffer: header,
            written: 0,
            slices: WriteSlices::default(),
            account,
            buffer_bytes,
        })
    }

    fn push(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= self.buffer_bytes {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        write_at(&*self.file, &self.buffer, self.written)
            .map_err(StoreError::io(DRAFT_NAME, "write"))?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        let sent = self
            .slices
            .advance(&*self.file, self.written, &self.account);
        sent.map_err(StoreError::io(DRAFT_NAME, "write"))
    }

    fn pad(&mut self, length: u64, header: &LogEntryHeader) -> Result<(), StoreError> {
        let sections = u64::from(header.heads_bytes) + u64::from(header.records_bytes);
        let padding = length - LOG_ENTRY_HEADER_BYTES as u64 - sections;
        self.push(&[0; 8][..padding as usize])
    }

    fn finish(mut self, node: NodeId, time: LogTime) -> Result<LogSegment, StoreError> {
        self.flush()?;
        assert_eq!(
            self.written, self.segment.end,
            "what was noted is what was written"
        );
        let synced = self.segment.base;
        write_seal(&*self.file, node, &mut self.segment, synced, time)?;
        let synced = self.file.sync_data();
        synced.map_err(StoreError::io(DRAFT_NAME, "sync"))?;
        Ok(self.segment)
    }
}
