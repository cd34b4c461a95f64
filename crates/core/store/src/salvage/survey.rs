//! Walks all segments of a damaged log, and notes which entries and records are left.

use super::{LostEnd, Salvage, SalvageProgress, stamp_of};
use crate::checkpoint::CheckpointFile;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::file_window::{FileWindow, SegmentLocation};
use crate::format::{
    LOG_ENTRY_HEADER_BYTES, LOG_ENTRY_MAGIC, LogEntryHeader, LogEntryKind, SEGMENT_HEADER_BYTES,
    VERSION, decode_segment_header,
};
use crate::ids::{EntryStamp, LogIndex, LogShard, SegmentKey};
use crate::record_reader::corrupt;
use crate::segment::LogSegment;
use crate::segment_scan::{Scanned, ScannedEntry, SegmentScan};
use crate::sync_record::{RecordedSync, SHARD};
use crate::truncation::LogTruncation;

/// A segment that the log must have.
struct ExpectedSegment {
    key: SegmentKey,
    /// What the checkpoint knows of it.
    listed: Option<LogSegment>,
    is_there: bool,
}

/// Where the walk is.
struct SurveyPosition {
    /// The last entry whose header was found.
    last: EntryStamp,
    /// The log position after the last header's entry.
    end: u64,
    /// The log is known to have been synced up to this position.
    synced: u64,
    /// Entries may be missing after `last`.
    has_gap: bool,
}

impl Salvage {
    pub(super) fn survey_log(
        &mut self,
        files: &[SegmentKey],
        progress: &mut SalvageProgress<'_>,
    ) -> Result<(), StoreError> {
        let recorded = RecordedSync::read(&*self.disk, self.node)?;
        let checkpoint = self.checkpoint.as_ref();
        let floor = checkpoint.map_or(0, |it| it.synced_to);
        let mut walk = SurveyPosition {
            last: EntryStamp::default(),
            end: 0,
            synced: floor.max(recorded.map_or(0, |it| it.position)),
            has_gap: false,
        };
        self.table.is_replicated = checkpoint.is_some_and(|it| it.is_replicated);
        let expected = expected_segments(checkpoint, files);
        let known = files.iter().chain(expected.iter().map(|it| &it.key));
        let next_number = known.clone().map(|key| key.number).max().unwrap_or(0) + 1;
        self.next_generation = known.map(|key| key.generation).max().unwrap_or(0) + 1;
        let bytes_of = |it: &ExpectedSegment| {
            let file = self.disk.open(&it.key.file());
            file.and_then(|file| file.len()).unwrap_or(0)
        };
        let sizes: Vec<u64> = expected.iter().map(bytes_of).collect();
        let (mut done, total) = (0, sizes.iter().sum());
        progress(done, total);
        for (at, segment) in expected.iter().enumerate() {
            let is_last = at + 1 == expected.len() && !segment.key.is_compacted();
            if segment.is_there {
                self.survey_segment(segment, is_last, &mut walk)?;
            } else {
                let file = segment.key.file();
                self.note_damage(&file, || format!("{file:?} is missing"));
                walk.has_gap = true;
            }
            done += sizes[at];
            progress(done, total);
        }
        self.next_segment = (next_number, walk.end.max(walk.synced));
        self.survey_end(&walk, recorded);
        Ok(())
    }

    /// Compares the end of the walk with what the checkpoint and the sync record know.
    fn survey_end(&mut self, walk: &SurveyPosition, recorded: Option<RecordedSync>) {
        let (applied, replay_from) = self.checkpointed();
        self.last = walk.last;
        if applied.index > walk.last.index {
            self.lost
                .entries
                .push(walk.last.index.next()..=applied.index);
            self.last = applied;
        }
        let listed = self.checkpoint.iter().flat_map(|it| &it.segments);
        let listed = listed.filter_map(|segment| Some(segment.range(SHARD)?.last));
        let synced = listed.chain(recorded.map(|it| it.last.index)).max();
        let entries = synced.map_or(0, |last| last.number());
        let entries = entries.saturating_sub(self.last.index.number());
        let bytes = walk.synced.saturating_sub(walk.end.max(replay_from));
        if entries > 0 && bytes > 0 {
            self.lost_end = Some(LostEnd { entries, bytes });
        }
    }

    fn survey_segment(
        &mut self,
        expected: &ExpectedSegment,
        is_last: bool,
        walk: &mut SurveyPosition,
    ) -> Result<(), StoreError> {
        let mut scan = self.scan(&LogSegment::new(expected.key, 0))?;
        let base = self.base_in_header(&mut scan)?;
        let listed_base = expected.listed.as_ref().map(|listed| listed.base);
        scan.at.base = match base.or(listed_base) {
            Some(base) => base,
            None => base_in_entries(&scan.at, &mut scan.window)?.unwrap_or(walk.end),
        };
        let at = scan.at;
        let mut segment = LogSegment::new(at.key, at.base);
        if base.is_none() {
            let is_torn = is_last && is_unsynced(&mut scan, 0, walk)?;
            let what = "the checksum of the segment header is wrong";
            self.note_errors((!is_torn).then(|| corrupt(&at, 0, what)));
        }
        while let Some(scanned) = scan.step()? {
            let (offset, damage, is_complete) = match &scanned {
                Scanned::Entry(it) => (
                    it.offset,
                    it.damage,
                    it.has_sections() && it.lost_slots.is_empty(),
                ),
                Scanned::Gap(gap, what) => (gap.start, Some(*what), false),
            };
            if !is_complete && is_last && is_unsynced(&mut scan, offset, walk)? {
                break;
            }
            self.note_errors(damage.map(|what| corrupt(&at, offset, what)));
            match scanned {
                Scanned::Gap(..) => walk.has_gap = true,
                Scanned::Entry(entry) if self.is_copy(&segment, &entry, walk) => return Ok(()),
                Scanned::Entry(entry) => self.survey_entry(&mut segment, entry, walk)?,
            }
        }
        // Entries that were voided later, in a segment that is gone.
        let sealed = expected.listed.as_ref().filter(|it| it.seal.is_some());
        if let Some(listed) = sealed.filter(|_| self.table.is_replicated) {
            let last = listed.range(SHARD).map(|range| range.last);
            segment.truncate(SHARD, last.unwrap_or(LogIndex::ZERO));
        }
        self.table.push(segment);
        Ok(())
    }

    /// Without a checkpoint, the files include those that the last compacted segment has replaced.
    fn is_copy(&self, segment: &LogSegment, entry: &ScannedEntry, walk: &SurveyPosition) -> bool {
        let before = self.table.segments.back();
        self.checkpoint.is_none()
            && segment.ranges.is_empty()
            && entry.header.shard == SHARD.number()
            && stamp_of(entry).index <= walk.last.index
            && before.is_some_and(|it| it.key.is_compacted())
    }

    fn survey_entry(
        &mut self,
        segment: &mut LogSegment,
        entry: ScannedEntry,
        walk: &mut SurveyPosition,
    ) -> Result<(), StoreError> {
        let (stamp, length) = (stamp_of(&entry), u64::from(entry.header.length));
        segment.end = entry.offset;
        walk.end = walk.end.max(segment.end_position() + length);
        walk.synced = walk.synced.max(entry.header.synced);
        if entry.header.shard == LogShard::LOG.number() {
            let is_truncation = entry.kind == LogEntryKind::Truncate;
            let facts = entry.facts.filter(|_| is_truncation);
            if let Some(truncation) = facts.and_then(|facts| LogTruncation::decode(&facts)) {
                self.void_after(segment, truncation.kept, walk);
            }
            segment.seal = (entry.kind == LogEntryKind::Seal).then_some(entry.offset);
            segment.note(LogShard::LOG, LogIndex::ZERO, length);
            return Ok(());
        }
        if entry.header.shard != SHARD.number() {
            return Err(StoreError::Unsupported {
                file: segment.key.file(),
                offset: entry.offset,
                what: format!("a log entry of shard {}", entry.header.shard),
            });
        }
        let before = LogIndex::new(stamp.index.number().saturating_sub(1));
        if before < walk.last.index {
            // The entry of the truncation is lost.
            let kept = EntryStamp {
                index: before,
                ..stamp
            };
            self.void_after(segment, kept, walk);
        } else if before > walk.last.index && walk.has_gap {
            self.lost.entries.push(walk.last.index.next()..=before);
        }
        (walk.last, walk.has_gap) = (stamp, false);
        if entry.heads.is_none() {
            self.lost.entries.push(stamp.index..=stamp.index);
        } else if !entry.lost_slots.is_empty() {
            self.lost.slots.insert(stamp.index, entry.lost_slots);
        }
        self.table.is_replicated |= entry.kind == LogEntryKind::Membership;
        segment.note(SHARD, stamp.index, length);
        Ok(())
    }

    fn void_after(
        &mut self,
        segment: &mut LogSegment,
        kept: EntryStamp,
        walk: &mut SurveyPosition,
    ) {
        segment.truncate(SHARD, kept.index);
        self.table.truncate(SHARD, kept.index);
        self.lost.slots.split_off(&kept.index.next());
        self.lost.entries.retain(|it| *it.start() <= kept.index);
        if let Some(last) = self.lost.entries.last_mut() {
            *last = *last.start()..=kept.index.min(*last.end());
        }
        if kept.index < walk.last.index {
            walk.last = kept;
        }
    }

    /// `None`: the header is damaged, or belongs to another segment.
    fn base_in_header(&self, scan: &mut SegmentScan) -> Result<Option<u64>, StoreError> {
        let header = scan.window.bytes(0, SEGMENT_HEADER_BYTES as usize)?;
        match header.and_then(decode_segment_header) {
            Some(header) if header.version != u32::from(VERSION) => Err(StoreError::Unsupported {
                file: scan.at.file(),
                offset: 8,
                what: format!("a segment of version {}", header.version),
            }),
            Some(header) if header.node == self.node && header.segment == scan.at.key => {
                Ok(Some(header.base))
            }
            Some(_) | None => Ok(None),
        }
    }
}

/// Whether nothing shows that the last segment was synced beyond `offset`: then the log ends there, as at a start.
fn is_unsynced(
    scan: &mut SegmentScan,
    offset: u64,
    walk: &mut SurveyPosition,
) -> Result<bool, StoreError> {
    let position = scan.at.base + offset;
    if walk.synced <= position {
        let later = scan.at.synced_beyond(&mut scan.window, offset)?;
        walk.synced = walk.synced.max(later.unwrap_or(0));
    }
    Ok(walk.synced <= position)
}

/// Each entry has its log position, so any valid header gives the base of its segment.
fn base_in_entries(
    at: &SegmentLocation,
    window: &mut FileWindow,
) -> Result<Option<u64>, StoreError> {
    let mut offset = SEGMENT_HEADER_BYTES;
    while let Some(bytes) = window.bytes(offset, LOG_ENTRY_HEADER_BYTES)? {
        if bytes.starts_with(&LOG_ENTRY_MAGIC)
            && let Ok(header) = LogEntryHeader::decode(bytes)
            && header.belongs(at.node, at.key, header.position)
        {
            return Ok(header.position.checked_sub(offset));
        }
        offset += 8;
    }
    Ok(None)
}

/// Oldest first: those that the checkpoint lists before its replay, and all numbers from there on.
fn expected_segments(
    checkpoint: Option<&CheckpointFile>,
    files: &[SegmentKey],
) -> Vec<ExpectedSegment> {
    let expect = |key: SegmentKey, listed: Option<&LogSegment>| ExpectedSegment {
        key,
        listed: listed.cloned(),
        is_there: files.binary_search(&key).is_ok(),
    };
    let Some(checkpoint) = checkpoint else {
        // A replay needs the whole segment. Of compacted ones, the newest has replaced the others.
        let of_numbers = files.chunk_by(|a, b| a.number == b.number);
        let best =
            of_numbers.map(|same| same.iter().rfind(|it| !it.is_compacted()).or(same.last()));
        return best.flatten().map(|key| expect(*key, None)).collect();
    };
    let (first, _) = checkpoint.replay_start();
    let (before, replayed): (Vec<_>, Vec<_>) = checkpoint
        .segments
        .iter()
        .partition(|segment| segment.key.number < first);
    let needed = before.into_iter().filter_map(|listed| {
        let segment = expect(listed.key, Some(listed));
        (segment.is_there || checkpoint.needs_segment(listed)).then_some(segment)
    });
    let mut expected: Vec<_> = needed.collect();
    let is_replayed = |key: &SegmentKey| !key.is_compacted() && key.number >= first;
    let mut keys: Vec<_> = files.iter().copied().filter(is_replayed).collect();
    // Of several missing numbers in a row, the first stands for all.
    let after = keys.iter().rev().skip(1).map(|key| key.number + 1);
    let after: Vec<_> = after.map(SegmentKey::uncompacted).collect();
    keys.extend(after.into_iter().chain(replayed.iter().map(|it| it.key)));
    keys.sort_unstable();
    keys.dedup();
    let listed = |key: SegmentKey| replayed.iter().copied().find(|it| it.key == key);
    expected.extend(keys.into_iter().map(|key| expect(key, listed(key))));
    expected
}
