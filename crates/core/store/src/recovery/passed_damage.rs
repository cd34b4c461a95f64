//! Damage that a start passes over, because its state does not depend on it.
//!
//! That is damage to entries that the checkpoint contains, to records, and to the log's own headers, marks and seals.
//! A reader that needs such a record finds the damage again. A member knows of it from the start, as if it had just
//! found it. If it refused instead, damage on each member would stop the cluster, although each message has a copy.
//!
//! Caveat: only shard 0 may have entries.

use std::ops::Range;

use super::LogScan;
use crate::error::{REMEDY_MEMBER, StoreError};
use crate::file_window::{FileWindow, SegmentLocation};
use crate::format::LogEntryKind;
use crate::ids::{LogIndex, LogShard};
use crate::known_damage::{DamagedPart, KnownDamage};
use crate::record_reader::corrupt;
use crate::recovery::WINDOW_BYTES;
use crate::segment::{LogSegment, SeekTable};
use crate::segment_scan::{Scanned, ScannedEntry, SegmentScan, scan_at};
use crate::sync_record::SHARD;

/// With more places, the start is refused: each costs a search through the rest of its segment.
const PLACES_MAX: usize = 256;

/// The places that a replay must know.
#[derive(Clone, Default)]
pub(crate) struct PassedDamage {
    /// Log positions without an entry that the replay needs.
    skipped: Vec<Range<u64>>,
    /// The entries to replay that have damaged records.
    with_lost_records: Vec<LogIndex>,
    /// For the operator.
    pub notes: Vec<String>,
    /// The first damage of each segment.
    pub known: Vec<KnownDamage>,
}

impl PassedDamage {
    /// The end of a skipped place that begins at this position.
    pub fn skip_from(&self, position: u64) -> Option<u64> {
        let place = self.skipped.iter().find(|place| place.start == position);
        place.map(|place| place.end)
    }

    pub fn has_lost_records(&self, shard: LogShard, index: LogIndex) -> bool {
        shard == SHARD && self.with_lost_records.contains(&index)
    }

    pub fn note(&mut self, damage: &StoreError) {
        let cause = damage.cause();
        self.notes
            .push(format!("{cause}; the start does not depend on that part"));
        let part = damage.segment().map(DamagedPart::Segment);
        if let Some(part) = part.filter(|part| self.known.iter().all(|it| it.part != *part)) {
            let remedy = REMEDY_MEMBER;
            self.known.push(KnownDamage {
                part,
                cause,
                remedy,
            });
        }
    }
}

/// Bytes without a valid header. The next entry shows whether the replay needs one of theirs.
pub(super) struct OpenGap {
    pub damage: StoreError,
    end_position: u64,
}

impl LogScan {
    pub(super) fn may_pass_damage(&self) -> bool {
        let mut others = self.walked.iter().skip(1);
        self.passed.notes.len() < PLACES_MAX && others.all(Option::is_none)
    }

    /// Moves the end of `segment` past the invalid entry there, unless the state may depend on it.
    /// `is_synced`: the log itself shows that it is no torn write.
    pub(super) fn pass_damage(
        &mut self,
        at: &SegmentLocation,
        window: &mut FileWindow,
        segment: &mut LogSegment,
        is_synced: bool,
    ) -> Result<bool, StoreError> {
        let (offset, position) = (segment.end, segment.end_position());
        let is_recorded = self.recorded.is_some_and(|it| it.position > position);
        // A member cuts its damaged end off, and gets those entries from the leader.
        let is_torn = !is_synced && (self.is_member || !is_recorded);
        if is_torn || !self.may_pass_damage() {
            return Ok(false);
        }
        let (what, is_passed) = match scan_at(at, window, offset)? {
            Scanned::Entry(entry) => {
                let is_passed = self.pass_entry(segment, &entry);
                (
                    entry.damage.unwrap_or("the log entry is invalid"),
                    is_passed,
                )
            }
            Scanned::Gap(gap, what) => {
                // A lost truncation would bring back what it has voided. Only the seal follows one.
                let next = (gap.end < u64::MAX).then(|| at.header(window, gap.end).ok());
                let has_next = next
                    .flatten()
                    .is_some_and(|(_, kind)| kind != LogEntryKind::Seal);
                let may_pass = has_next || !self.is_member;
                (what, may_pass && self.pass_gap(at, segment, gap.end, what))
            }
        };
        let damage = corrupt(at, offset, what);
        if is_passed {
            self.passed.note(&damage);
        } else if at.entry_beyond(window, offset + 8)?.is_some() {
            // To cut the end off would also drop intact entries, which a repair saves.
            return Err(damage);
        }
        Ok(is_passed)
    }

    fn pass_entry(&mut self, segment: &mut LogSegment, entry: &ScannedEntry) -> bool {
        let (header, position) = (&entry.header, segment.end_position());
        let (index, length) = (LogIndex::new(header.index), u64::from(header.length));
        let is_own = header.shard == LogShard::LOG.number();
        let is_needless = is_own || index <= self.checkpointed();
        let can_be_replayed = entry.has_sections() && !entry.is_corrected;
        let is_passed = entry.kind != LogEntryKind::Truncate
            && (is_own || header.shard == SHARD.number())
            && (is_needless || can_be_replayed)
            && self.follow(header).is_ok();
        if !is_passed {
            return false;
        }
        if is_needless {
            self.passed.skipped.push(position..position + length);
        } else {
            self.passed.with_lost_records.push(index);
        }
        if entry.kind == LogEntryKind::Seal {
            (segment.seal, segment.seek_table) = (Some(entry.offset), SeekTable::NONE);
        }
        segment.note(if is_own { LogShard::LOG } else { SHARD }, index, length);
        true
    }

    /// `next` is the offset of the next valid header, if there is one.
    fn pass_gap(
        &mut self,
        at: &SegmentLocation,
        segment: &mut LogSegment,
        next: u64,
        what: &str,
    ) -> bool {
        let position = segment.end_position();
        let end_position = match next {
            u64::MAX => self.replay_from(),
            next => at.base + next,
        };
        if end_position <= position {
            return false;
        }
        let before = self.open_gap.take().map(|gap| gap.damage);
        self.open_gap = Some(OpenGap {
            damage: before.unwrap_or_else(|| corrupt(at, segment.end, what)),
            end_position,
        });
        self.passed.skipped.push(position..end_position);
        let listed = self.listed(segment);
        note_gap(segment, listed, end_position - position);
        true
    }

    /// Lets the walk continue with `next`, if the open gap has only entries that the checkpoint contains.
    pub(super) fn close_gap_before(&mut self, next: LogIndex) {
        let checkpointed = self.checkpointed();
        if let Some((_, last)) = &mut self.walked[0] {
            let is_covered = last.index < next && next <= checkpointed.next();
            if is_covered {
                last.index = LogIndex::new(next.number() - 1);
            }
            self.open_gap.take_if(|_| last.index.next() == next);
        } else {
            self.open_gap.take_if(|_| next <= checkpointed.next());
        }
    }

    /// Call it after the walk: no entry follows a gap that is still open.
    pub(super) fn close_last_gap(&mut self) -> Result<(), StoreError> {
        let Some(gap) = self.open_gap.take() else {
            return Ok(());
        };
        let checkpointed = self.ends[0];
        let found = self.walked[0].map_or(LogIndex::ZERO, |(_, last)| last.index);
        let exact = self.recorded.filter(|record| record.is_exact);
        let is_last = exact.is_some_and(|it| it.last.index == found.max(checkpointed.index));
        if !is_last && gap.end_position > self.replay_from() {
            return Err(gap.damage);
        }
        if let Some((_, last)) = self.walked[0]
            .as_mut()
            .filter(|_| found < checkpointed.index)
        {
            *last = checkpointed;
        }
        Ok(())
    }

    /// Gives a walked segment the last entries that only the checkpoint knows of.
    pub(super) fn cover_lost_entries(&self, segment: &mut LogSegment) {
        if self.open_gap.is_some() {
            cover_listed(segment, self.listed(segment), self.checkpointed());
        }
    }

    pub(super) fn may_rescan(&self, listed: &LogSegment) -> bool {
        // The entries of a member do not show which of them are voided.
        let has_truncations = self.table.is_replicated && self.is_member;
        !has_truncations
            && self.may_pass_damage()
            && listed.ranges.iter().all(|range| range.shard == SHARD)
    }

    /// A segment before the replay whose seal is damaged, with the index that its entries give.
    pub(super) fn rescanned(&self, listed: &LogSegment) -> Result<LogSegment, StoreError> {
        let at = SegmentLocation {
            node: self.node,
            key: listed.key,
            base: listed.base,
        };
        let window = FileWindow::new(self.open(at.key)?, at.file(), WINDOW_BYTES);
        let mut scan = SegmentScan::new(at, window);
        let mut segment = LogSegment::new(at.key, at.base);
        while let Some(scanned) = scan.step()? {
            match scanned {
                Scanned::Entry(ScannedEntry { offset, header, .. }) => {
                    let index = LogIndex::new(header.index);
                    if header.shard == SHARD.number() && listed.has(SHARD, index) {
                        segment.end = offset;
                        segment.note(SHARD, index, header.length.into());
                    }
                }
                Scanned::Gap(..) => note_gap(&mut segment, Some(listed), 0),
            }
        }
        cover_listed(&mut segment, Some(listed), LogIndex::MAX);
        Ok(LogSegment {
            ranges: segment.ranges,
            seek_table: SeekTable::NONE,
            ..listed.clone()
        })
    }

    fn listed(&self, segment: &LogSegment) -> Option<&LogSegment> {
        let mut listed = self.kept.last()?.segments.iter();
        listed.find(|listed| listed.key == segment.key)
    }

    /// During the walk.
    fn checkpointed(&self) -> LogIndex {
        self.ends[0].index
    }

    fn replay_from(&self) -> u64 {
        self.kept.last().map_or(0, |chosen| chosen.replay_from)
    }
}

/// The range of a segment includes its lost entries. Otherwise a reader would take their messages for settled ones.
fn note_gap(segment: &mut LogSegment, listed: Option<&LogSegment>, bytes: u64) {
    let range = listed.and_then(|listed| listed.range(SHARD));
    match range.filter(|_| segment.ranges.is_empty()) {
        Some(range) => segment.note(SHARD, range.first, bytes),
        None => segment.note(LogShard::LOG, LogIndex::ZERO, bytes),
    }
}

/// Like [`note_gap`], for the entries up to `last_max` at the end of a segment.
fn cover_listed(segment: &mut LogSegment, listed: Option<&LogSegment>, last_max: LogIndex) {
    let listed = listed.and_then(|listed| listed.range(SHARD));
    let mut ranges = segment.ranges.iter_mut();
    if let Some((listed, range)) = listed.zip(ranges.find(|range| range.shard == SHARD)) {
        range.last = range.last.max(listed.last.min(last_max));
    }
}
