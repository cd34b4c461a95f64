//! Walks segment files and continues after damage, for verification and repair. Recovery never does
//! that.

use std::sync::Arc;

use crate::checkpoint::{CheckpointFile, StateUse};
use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::{FileWindow, LogEntryError, SegmentLocation};
use crate::format::{
    LogEntryHeader, LogEntryKind, SEGMENT_HEADER_BYTES, VERSION, decode_segment_header,
};
use crate::ids::{LogShard, LogTime, NodeId, PageFileSlot, SegmentKey};
use crate::log_entry::LogEntry;
use crate::page_file::PageFile;
use crate::record_reader::refuse;
use crate::recovery::WINDOW_BYTES;
use crate::segment::SegmentTable;

/// Limits after which progress is reported.
const PROGRESS_BYTES: u64 = 8 << 20;
const PROGRESS_PAGES: usize = 256;

/// What a walk must know about the log.
#[derive(Clone)]
pub(crate) struct WalkPlan {
    pub disk: Arc<dyn Disk>,
    pub node: NodeId,
    pub files: Vec<SegmentKey>,
    pub is_member: bool,
    /// The highest synced position in the checkpoints.
    pub floor: u64,
    /// Segment bases in the checkpoints.
    pub bases: Vec<(SegmentKey, u64)>,
}

impl WalkPlan {
    fn last_uncompacted(&self) -> Option<SegmentKey> {
        self.files.iter().copied().rfind(|key| !key.is_compacted())
    }
}

struct WalkedSegment {
    at: SegmentLocation,
    window: FileWindow,
    offset: u64,
    length: u64,
    synced: u64,
    /// Damage in this file was reported.
    damaged: bool,
}

/// One step of a walk.
enum WalkStep {
    /// A valid entry was passed to the caller.
    Entry,
    Damage(StoreError),
    /// The end of the file.
    End,
}

struct LogWalk {
    plan: WalkPlan,
    /// The number of files started.
    begun: usize,
    current: Option<WalkedSegment>,
}

impl LogWalk {
    fn new(plan: WalkPlan) -> LogWalk {
        LogWalk {
            plan,
            begun: 0,
            current: None,
        }
    }

    /// The current file, the offset of the walk, and the file's length.
    fn place(&self) -> Option<(SegmentKey, u64, u64)> {
        let current = self.current.as_ref()?;
        Some((current.at.key, current.offset, current.length))
    }

    /// `None`: all files are finished.
    fn step(
        &mut self,
        see: &mut dyn FnMut(&LogEntryHeader, LogEntryKind, &[u8]),
    ) -> Option<WalkStep> {
        let step = match &mut self.current {
            None => {
                let key = *self.plan.files.get(self.begun)?;
                self.begun += 1;
                match self.begin(key) {
                    Ok(damage) => match damage {
                        Some(damage) => return Some(WalkStep::Damage(damage)),
                        None => return self.step(see),
                    },
                    Err(error) => Err(error),
                }
            }
            Some(current) => current.step(&self.plan, see),
        };
        Some(step.unwrap_or_else(|error| {
            self.current = None;
            WalkStep::Damage(error)
        }))
    }

    fn leave(&mut self) {
        self.current = None;
    }

    fn begin(&mut self, key: SegmentKey) -> Result<Option<StoreError>, StoreError> {
        let name = key.file();
        let file = self.plan.disk.open(&name);
        let file = file.map_err(StoreError::io(&name, "open"))?;
        let length = file.len().map_err(StoreError::io(&name, "measure"))?;
        let mut window = FileWindow::new(file, name, WINDOW_BYTES);
        let mut at = SegmentLocation {
            node: self.plan.node,
            key,
            base: 0,
        };
        let header = window.bytes(0, SEGMENT_HEADER_BYTES as usize)?;
        let known = self.plan.bases.iter().find(|(known, _)| *known == key);
        let damage = match header.and_then(decode_segment_header) {
            Some(header) if header.version != u32::from(VERSION) => {
                return Err(StoreError::Unsupported {
                    file: at.file(),
                    offset: 8,
                    what: format!("a segment of version {}", header.version),
                });
            }
            Some(header) if header.node != at.node || header.segment != key => {
                let what = "the segment belongs to another node or place";
                return Err(refuse(&at, 12, LogEntryError::Bad(what)));
            }
            Some(header) => {
                at.base = header.base;
                None
            }
            None => {
                let what = "the checksum of the segment header is wrong";
                let damage = refuse(&at, 0, LogEntryError::Bad(what));
                let Some((_, base)) = known else {
                    // The header of the last segment may never have become durable.
                    let never_synced = Some(key) == self.plan.last_uncompacted();
                    let empty = window.bytes(0, 8)?.is_none_or(|word| word == [0; 8]);
                    return match never_synced && empty {
                        true => Ok(None),
                        false => Err(damage),
                    };
                };
                at.base = *base;
                Some(damage)
            }
        };
        self.current = Some(WalkedSegment {
            synced: at.base + SEGMENT_HEADER_BYTES,
            damaged: damage.is_some(),
            at,
            window,
            offset: SEGMENT_HEADER_BYTES,
            length,
        });
        Ok(damage)
    }
}

impl WalkedSegment {
    fn step(
        &mut self,
        plan: &WalkPlan,
        see: &mut dyn FnMut(&LogEntryHeader, LogEntryKind, &[u8]),
    ) -> Result<WalkStep, StoreError> {
        let WalkedSegment { at, window, .. } = self;
        let offset = self.offset;
        if self.damaged && offset >= self.length {
            return Ok(WalkStep::End);
        }
        let broken = match at.entry(window, offset) {
            Ok((header, kind, body)) => {
                self.offset += u64::from(header.length);
                self.synced = self.synced.max(header.synced);
                see(&header, kind, body);
                return Ok(match kind {
                    LogEntryKind::Seal => WalkStep::End,
                    _ => WalkStep::Entry,
                });
            }
            Err(LogEntryError::Failed(error)) => return Err(error),
            Err(broken) => broken,
        };
        let later = at.synced_beyond(window, offset)?;
        let known = self.synced.max(plan.floor).max(later.unwrap_or(0));
        let position = at.base + offset;
        if matches!(broken, LogEntryError::Bad(_))
            && Some(at.key) == plan.last_uncompacted()
            && known <= position
        {
            return Ok(WalkStep::End);
        }
        self.damaged = true;
        let damage = refuse(at, offset, broken);
        // Continue after the invalid entry if its header is valid, else at the next entry header.
        let past = match at.header(window, offset) {
            Ok((header, _)) => offset + u64::from(header.length),
            Err(_) => offset + 8,
        };
        self.offset = at.entry_beyond(window, past)?.unwrap_or(self.length);
        Ok(WalkStep::Damage(damage))
    }
}

/// A result of [`LogVerifier`].
#[derive(Debug)]
pub struct VerifyProgress {
    pub file: String,
    /// Of all bytes to read.
    pub bytes_done: u64,
    pub bytes_total: u64,
    /// Valid entries in this file so far.
    pub entries: u64,
    pub messages: u64,
    /// The oldest and the newest of these entries.
    pub times: Option<(LogTime, LogTime)>,
    pub damage: Option<StoreError>,
}

/// Totals of the current file.
#[derive(Clone, Copy, Default)]
struct SegmentTotals {
    /// The number of files started, this one included.
    file: usize,
    entries: u64,
    messages: u64,
    times: Option<(LogTime, LogTime)>,
}

impl SegmentTotals {
    fn note(&mut self, header: &LogEntryHeader) {
        let time = LogTime(header.time);
        let (from, to) = self.times.unwrap_or((time, time));
        self.times = Some((from.min(time), to.max(time)));
        self.entries += 1;
        self.messages += u64::from(header.messages);
    }
}

/// Reads everything and verifies every checksum: checkpoints, their pages, segments. Each item
/// reports progress or one damage; the verification continues after damage.
pub struct LogVerifier {
    walk: LogWalk,
    checkpoints: std::vec::IntoIter<(u64, u64)>,
    pages: Option<PageFile>,
    /// Why the page file cannot be read at all.
    page_damage: Option<StoreError>,
    slots: std::vec::IntoIter<PageFileSlot>,
    page_bytes: u64,
    bytes_before: u64,
    bytes_total: u64,
    /// Files that a start would delete. A crash can leave them half removed, which is no damage.
    unneeded: Vec<String>,
    sum: SegmentTotals,
}

impl LogVerifier {
    /// `checkpoints` has sequence numbers and sizes.
    pub(crate) fn new(
        plan: WalkPlan,
        checkpoints: Vec<(u64, u64)>,
        pages: Result<Option<PageFile>, StoreError>,
        slots: Vec<PageFileSlot>,
        unneeded: Vec<String>,
    ) -> LogVerifier {
        let (pages, page_damage) = match pages {
            Ok(pages) => (pages, None),
            Err(damage) => (None, Some(damage)),
        };
        let segment_bytes = |key: &SegmentKey| {
            let file = plan.disk.open(&key.file());
            file.and_then(|file| file.len()).unwrap_or(0)
        };
        let page_bytes = PageFile::slot_bytes();
        let bytes_total = plan.files.iter().map(segment_bytes).sum::<u64>()
            + checkpoints.iter().map(|(_, bytes)| bytes).sum::<u64>()
            + slots.len() as u64 * page_bytes;
        LogVerifier {
            walk: LogWalk::new(plan),
            unneeded,
            checkpoints: checkpoints.into_iter(),
            pages,
            page_damage,
            slots: slots.into_iter(),
            page_bytes,
            bytes_before: 0,
            bytes_total,
            sum: SegmentTotals::default(),
        }
    }

    fn progress(
        &self,
        file: String,
        bytes_done: u64,
        damage: Option<StoreError>,
    ) -> VerifyProgress {
        let mut damage = damage.filter(|damage| {
            !matches!(damage, StoreError::Corrupt { file, what, .. }
                if what.starts_with("the file ends") && self.unneeded.contains(file))
        });
        if let Some(damage) = damage.as_mut().filter(|_| self.walk.plan.is_member) {
            damage.advise_member();
        }
        VerifyProgress {
            file,
            bytes_done: bytes_done.min(self.bytes_total),
            bytes_total: self.bytes_total,
            entries: self.sum.entries,
            messages: self.sum.messages,
            times: self.sum.times,
            damage,
        }
    }

    fn checkpoint(&mut self, sequence: u64, bytes: u64) -> VerifyProgress {
        let plan = &self.walk.plan;
        let read = CheckpointFile::read_for(StateUse::Verify, &*plan.disk, plan.node, sequence);
        self.bytes_before += bytes;
        let damage = match read {
            Ok(Ok(_)) => None,
            Ok(Err(damage)) | Err(damage) => Some(damage),
        };
        self.progress(CheckpointFile::file(sequence), self.bytes_before, damage)
    }

    fn pages(&mut self, first: PageFileSlot) -> VerifyProgress {
        let file = PageFile::file_name().to_owned();
        let mut next = Some(first);
        for _ in 0..PROGRESS_PAGES {
            let Some(slot) = next else { break };
            self.bytes_before += self.page_bytes;
            if let Some(Err(damage)) = self.pages.as_ref().map(|pages| pages.read(slot)) {
                return self.progress(file, self.bytes_before, Some(damage));
            }
            next = self.slots.next();
        }
        self.progress(file, self.bytes_before, None)
    }

    fn segments(&mut self) -> Option<VerifyProgress> {
        let start = self.walk.place().map_or(0, |(_, offset, _)| offset);
        loop {
            let mut seen = None;
            let step = self.walk.step(&mut |header, kind, _| {
                seen = (kind != LogEntryKind::Seal).then_some(*header);
            })?;
            if self.sum.file != self.walk.begun {
                self.sum = SegmentTotals {
                    file: self.walk.begun,
                    ..SegmentTotals::default()
                };
            }
            if let Some(header) = seen {
                self.sum.note(&header);
            }
            let key = self.walk.plan.files[self.walk.begun - 1];
            let place = self.walk.place();
            let (offset, length) = place.map_or((0, 0), |(_, offset, length)| (offset, length));
            let done = self.bytes_before + offset;
            match step {
                WalkStep::Entry if offset - start < PROGRESS_BYTES => {}
                WalkStep::Entry => return Some(self.progress(key.file(), done, None)),
                WalkStep::Damage(damage) => {
                    return Some(self.progress(key.file(), done, Some(damage)));
                }
                WalkStep::End => {
                    self.bytes_before += length;
                    self.walk.leave();
                    return Some(self.progress(key.file(), self.bytes_before, None));
                }
            }
        }
    }
}

impl Iterator for LogVerifier {
    type Item = VerifyProgress;

    fn next(&mut self) -> Option<VerifyProgress> {
        if let Some((sequence, bytes)) = self.checkpoints.next() {
            return Some(self.checkpoint(sequence, bytes));
        }
        if let Some(damage) = self.page_damage.take() {
            let file = PageFile::file_name().to_owned();
            return Some(self.progress(file, self.bytes_before, Some(damage)));
        }
        if let Some(slot) = self.slots.next() {
            return Some(self.pages(slot));
        }
        self.segments()
    }
}

/// Iterates over every valid entry of every segment, in the order of the files. Damage is reported
/// once and skipped. Entries that were compacted come twice if the old segment still exists.
pub struct LogEntries {
    walk: LogWalk,
    /// If the log may have voided entries: only those in this table count.
    table: Option<SegmentTable>,
}

impl LogEntries {
    pub(crate) fn new(plan: WalkPlan, table: Option<SegmentTable>) -> LogEntries {
        LogEntries {
            walk: LogWalk::new(plan),
            table,
        }
    }

    /// For an entry of the current file.
    fn counts(&self, entry: &LogEntry) -> bool {
        let key = self.walk.plan.files[self.walk.begun - 1];
        self.table.as_ref().is_none_or(|table| {
            let segment = table.segment(key.number);
            segment.is_some_and(|of| of.key == key && of.has(entry.shard(), entry.index()))
        })
    }
}

impl Iterator for LogEntries {
    type Item = Result<LogEntry, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let mut found = None;
            let step = self.walk.step(&mut |header, kind, body| {
                let of_shard = header.shard != LogShard::LOG.number();
                if of_shard && kind != LogEntryKind::Seal {
                    found = LogEntry::from_disk(header, kind, body);
                }
            })?;
            match step {
                WalkStep::Damage(damage) => return Some(Err(damage)),
                WalkStep::End => self.walk.leave(),
                WalkStep::Entry => {}
            }
            if let Some(entry) = found.filter(|entry| self.counts(entry)) {
                return Some(Ok(entry));
            }
        }
    }
}
