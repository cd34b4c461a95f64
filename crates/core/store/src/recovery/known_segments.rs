//! The segments before the replay, which a start knows from the checkpoint and from their seals.

use super::LogScan;
use crate::checkpoint::CheckpointFile;
use crate::error::StoreError;
use crate::file_window::{FileWindow, LogEntryError, SegmentLocation};
use crate::format::LogEntryKind;
use crate::ids::SegmentKey;
use crate::record_reader::refuse;
use crate::segment::{LogSegment, SeekTable, ShardRange};

impl LogScan {
    /// Loads the segments before the replay: their indexes are in their seals.
    pub(super) fn known_segments(&mut self, files: &[SegmentKey]) -> Result<(), StoreError> {
        let Some(chosen) = self.kept.last() else {
            self.leftovers = files
                .iter()
                .copied()
                .filter(|key| key.is_compacted())
                .collect();
            return Ok(());
        };
        let mut known = Vec::new();
        for listed in chosen
            .segments
            .iter()
            .filter(|s| s.key.number < self.from.0)
        {
            if !files.contains(&listed.key) {
                if chosen.needs_segment(listed) {
                    return Err(LogScan::missing(listed.key));
                }
                continue;
            }
            // The older checkpoint replays even segments that have no entries.
            let is_needed = |kept: &CheckpointFile| {
                kept.needs_segment(listed) || listed.end_position() > kept.replay_from
            };
            // So does the fallback of the first checkpoint: a replay from the first segment.
            let is_for_fallback = chosen.sequence == 1 && listed.ranges.is_empty();
            if is_for_fallback || self.kept.iter().any(is_needed) {
                let segment = match self.sealed_segment(listed) {
                    Err(damage) if damage.is_corrupt() && self.may_rescan(listed) => {
                        self.passed.note(&damage);
                        self.rescanned(listed)?
                    }
                    segment => segment?,
                };
                known.push(segment);
            } else if self.is_member && !listed.key.is_compacted() {
                // It may lie above the floor. Damage to it only raises the floor.
                match self.sealed_segment(listed) {
                    Err(error) if error.is_corrupt() => {}
                    segment => known.push(segment?),
                }
            }
        }
        let is_walked = |key: &SegmentKey| !key.is_compacted() && key.number >= self.from.0;
        let is_known = |key: &SegmentKey| known.iter().any(|segment| segment.key == *key);
        let others = files.iter().copied();
        let others = others.filter(|key| !is_walked(key) && !is_known(key));
        (self.retired, self.leftovers) =
            others.partition(|key| self.kept.iter().any(|kept| kept.needs_file(*key)));
        for segment in known {
            self.end_position = segment.end_position();
            self.table.push(segment);
        }
        Ok(())
    }

    /// The segment with the points of its seal, but without the entries that were voided since.
    fn sealed_segment(&self, listed: &LogSegment) -> Result<LogSegment, StoreError> {
        let mut segment = listed.clone();
        (segment.ranges, segment.seek_table) = self.read_seal(listed)?;
        if self.table.is_replicated {
            segment
                .ranges
                .retain(|range| listed.range(range.shard).is_some());
            for range in &listed.ranges {
                segment.truncate(range.shard, range.last);
            }
        }
        Ok(segment)
    }

    fn read_seal(&self, segment: &LogSegment) -> Result<(Vec<ShardRange>, SeekTable), StoreError> {
        let at = SegmentLocation {
            node: self.node,
            key: segment.key,
            base: segment.base,
        };
        let mut window = FileWindow::new(self.open(segment.key)?, at.file(), 4096);
        let offset = segment.seal.unwrap_or(0);
        match at.entry(&mut window, offset) {
            Ok((header, LogEntryKind::Seal, body)) => {
                let facts = &body[..header.facts_bytes as usize];
                let table = SeekTable::Stored(header.term);
                let ranges = LogSegment::decode_index(facts);
                ranges.map(|ranges| (ranges, table)).ok_or_else(|| {
                    refuse(
                        &at,
                        offset,
                        LogEntryError::Bad("the index in the seal makes no sense"),
                    )
                })
            }
            Ok(_) => Err(refuse(
                &at,
                offset,
                LogEntryError::Bad("the seal is not where it was"),
            )),
            Err(broken) => Err(refuse(&at, offset, broken)),
        }
    }
}
