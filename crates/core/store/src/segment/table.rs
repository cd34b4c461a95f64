//! All segments of the log, and which of them has an index.

use std::collections::VecDeque;

use super::{EntryBounds, LogSegment, SegmentRange};
use crate::ids::{LogIndex, LogShard, SegmentKey};

/// All segments, oldest first; the last one is active.
#[derive(Clone, Debug, Default)]
pub(crate) struct SegmentTable {
    pub segments: VecDeque<LogSegment>,
    /// Per shard, the segments that have entries of it: (first index, segment number), ascending.
    holders: Vec<Vec<(LogIndex, u32)>>,
    /// The log has had a membership or a truncation.
    pub is_replicated: bool,
}

/// Where to start walking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeekPoint {
    pub segment: SegmentKey,
    pub base: u64,
    pub offset: u64,
    /// The end of the segment.
    pub end: u64,
}

impl SegmentTable {
    pub fn push(&mut self, segment: LogSegment) {
        for range in &segment.ranges {
            Self::hold(
                &mut self.holders,
                range.shard,
                range.first,
                segment.key.number,
            );
        }
        self.segments.push_back(segment);
    }

    fn hold(
        holders: &mut Vec<Vec<(LogIndex, u32)>>,
        shard: LogShard,
        first: LogIndex,
        segment: u32,
    ) {
        let shard = shard.number() as usize;
        if holders.len() <= shard {
            holders.resize(shard + 1, Vec::new());
        }
        holders[shard].push((first, segment));
    }

    /// The active segment.
    pub fn active(&mut self) -> &mut LogSegment {
        self.segments
            .back_mut()
            .expect("an open store has a segment to write to")
    }

    /// Records an entry at the end of the active segment.
    pub fn note(&mut self, shard: LogShard, index: LogIndex, length: u64) {
        let active = self
            .segments
            .back_mut()
            .expect("an open store has a segment to write to");
        let held = shard == LogShard::LOG || active.ranges.iter().any(|range| range.shard == shard);
        active.note(shard, index, length);
        if !held {
            Self::hold(&mut self.holders, shard, index, active.key.number);
        }
    }

    /// Forgets the entries of the shard after `kept`.
    pub fn truncate(&mut self, shard: LogShard, kept: LogIndex) {
        self.is_replicated = true;
        for segment in &mut self.segments {
            segment.truncate(shard, kept);
        }
        if let Some(holders) = self.holders.get_mut(shard.number() as usize) {
            holders.retain(|(first, _)| *first <= kept);
        }
    }

    pub fn segment(&self, number: u32) -> Option<&LogSegment> {
        let first = self.segments.front()?.key.number;
        // Numbers are consecutive, except where segments were deleted or compacted.
        let guess = number.checked_sub(first)? as usize;
        match self.segments.get(guess) {
            Some(segment) if segment.key.number == number => Some(segment),
            Some(_) | None => {
                let at = self
                    .segments
                    .partition_point(|segment| segment.key.number < number);
                self.segments
                    .get(at)
                    .filter(|segment| segment.key.number == number)
            }
        }
    }

    /// The newest segment with entries of the shard at or before this index.
    fn holder(&self, shard: LogShard, index: LogIndex) -> Option<&LogSegment> {
        let holders = self.holders.get(shard.number() as usize)?;
        let after = holders.partition_point(|(first, _)| *first <= index);
        let (_, number) = holders.get(after.checked_sub(1)?)?;
        self.segment(*number)
    }

    /// The shard's range in the newest segment with entries at or before this index.
    pub fn segment_range(&self, shard: LogShard, index: LogIndex) -> Option<SegmentRange> {
        let segment = self.holder(shard, index)?;
        let range = segment.range(shard)?;
        Some(SegmentRange {
            key: segment.key,
            base: segment.base,
            end: segment.end,
            is_sealed: segment.seal.is_some(),
            first: range.first,
            last: range.last,
            points: range.points.clone(),
        })
    }

    /// The shard's first entry in the next segment that has any, after the segment of `index`.
    pub fn next_first(&self, shard: LogShard, index: LogIndex) -> Option<LogIndex> {
        let holders = self.holders.get(shard.number() as usize)?;
        let after = holders.partition_point(|(first, _)| *first <= index);
        holders.get(after).map(|(first, _)| *first)
    }

    /// The first and the last entry of a shard.
    pub fn bounds(&self, shard: LogShard) -> Option<(LogIndex, LogIndex)> {
        let first = self.next_first(shard, LogIndex::ZERO)?;
        let last = self.segment_range(shard, LogIndex::MAX)?.last;
        Some((first, last))
    }

    pub fn find(&self, shard: LogShard, index: LogIndex) -> Option<SeekPoint> {
        let segment = self.holder(shard, index)?;
        Some(SeekPoint {
            segment: segment.key,
            base: segment.base,
            offset: segment.point(shard, index)?,
            end: segment.end,
        })
    }

    /// Where a reader looks for an entry.
    pub fn locate(&self, shard: LogShard, index: LogIndex) -> Option<EntryBounds> {
        self.holder(shard, index)?.locate(shard, index)
    }

    /// The highest index of every shard in the table.
    pub fn lasts(&self) -> Vec<(LogShard, LogIndex)> {
        let mut lasts = vec![LogIndex::ZERO; 128];
        for range in self.segments.iter().flat_map(|segment| &segment.ranges) {
            let last = &mut lasts[range.shard.number() as usize];
            *last = range.last.max(*last);
        }
        let held = lasts
            .into_iter()
            .enumerate()
            .filter(|(_, last)| *last > LogIndex::ZERO);
        held.filter_map(|(shard, last)| Some((LogShard::from_disk(shard as u8)?, last)))
            .collect()
    }

    /// The positions of these segments, if they are adjacent and sealed.
    pub fn run(&self, keys: &[SegmentKey]) -> Option<std::ops::Range<usize>> {
        let first = keys.first()?;
        let start = self
            .segments
            .iter()
            .position(|segment| segment.key == *first)?;
        let run = start..start + keys.len();
        let found = self.segments.iter().skip(start).take(keys.len());
        let sealed = found.clone().all(|segment| segment.seal.is_some());
        (sealed && found.map(|segment| &segment.key).eq(keys)).then_some(run)
    }

    /// Replaces these segments by a compacted one, or by none; `false` if they are no longer in the
    /// table.
    pub fn replace(&mut self, keys: &[SegmentKey], compacted: Option<LogSegment>) -> bool {
        let Some(run) = self.run(keys) else {
            return false;
        };
        let after = self.segments.split_off(run.end);
        self.segments.truncate(run.start);
        let segments = std::mem::take(&mut self.segments);
        self.holders.clear();
        segments
            .into_iter()
            .chain(compacted)
            .chain(after)
            .for_each(|segment| self.push(segment));
        true
    }

    pub fn end_position(&self) -> u64 {
        self.segments.back().map_or(0, LogSegment::end_position)
    }

    /// Removes segments, wherever they lie.
    pub fn take_unneeded(&mut self, is_unneeded: &dyn Fn(&LogSegment) -> bool) -> Vec<SegmentKey> {
        let mut gone = Vec::new();
        self.segments.retain(|segment| {
            let keep = !is_unneeded(segment);
            if !keep {
                gone.push(segment.key);
            }
            keep
        });
        for holders in &mut self.holders {
            holders.retain(|(_, number)| !gone.iter().any(|key| key.number == *number));
        }
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unneeded_segments_go_wherever_they_lie() {
        let mut table = SegmentTable::default();
        for number in 1..=4 {
            let mut segment =
                LogSegment::new(SegmentKey::uncompacted(number), u64::from(number) * 100_000);
            segment.note(LogShard::new(0), LogIndex::new(u64::from(number)), 1000);
            segment.seal = (number < 4).then_some(segment.end);
            table.push(segment);
        }
        let gone = table.take_unneeded(&|segment| {
            let is_needed = segment
                .ranges
                .iter()
                .any(|range| range.last == LogIndex::new(1));
            segment.seal.is_some() && segment.end_position() <= 400_000 && !is_needed
        });
        assert_eq!(gone, [2, 3].map(SegmentKey::uncompacted));
        assert_eq!(table.find(LogShard::new(0), LogIndex::new(2)), None);
        assert_eq!(
            table
                .find(LogShard::new(0), LogIndex::new(1))
                .map(|p| p.segment),
            Some(SegmentKey::uncompacted(1))
        );
        assert_eq!(
            table
                .find(LogShard::new(0), LogIndex::new(4))
                .map(|p| p.segment),
            Some(SegmentKey::uncompacted(4))
        );
        assert_eq!(table.lasts(), [(LogShard::new(0), LogIndex::new(4))]);
    }
}
