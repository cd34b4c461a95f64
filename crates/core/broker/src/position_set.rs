//! A set of positions, stored as ranges: small when the positions are close together.

use std::ops::Range;

use crate::band::Frontier;
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::Position;

/// Ranges in ascending order. None is empty, and they neither touch nor overlap.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PositionSet(Box<[Range<Position>]>);

impl PositionSet {
    pub fn range(range: Range<Position>) -> PositionSet {
        PositionSet(
            [range]
                .into_iter()
                .filter(|range| !range.is_empty())
                .collect(),
        )
    }

    /// Builds the set from ranges in ascending order of their starts; they may touch and overlap.
    pub fn from_sorted(ranges: impl IntoIterator<Item = Range<Position>>) -> PositionSet {
        let mut joined: Vec<Range<Position>> = Vec::new();
        for range in ranges {
            match joined.last_mut() {
                _ if range.is_empty() => {}
                Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
                Some(_) | None => joined.push(range),
            }
        }
        PositionSet(joined.into())
    }

    pub fn ranges(&self) -> &[Range<Position>] {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The range that contains a position.
    pub fn range_of(&self, position: Position) -> Option<&Range<Position>> {
        let behind = self.0.partition_point(|range| range.end <= position);
        self.0.get(behind).filter(|range| range.start <= position)
    }

    pub fn contains(&self, position: Position) -> bool {
        self.range_of(position).is_some()
    }

    /// The position after the last one; 0 if the set is empty.
    pub fn end(&self) -> Position {
        self.0.last().map_or(Position(0), |range| range.end)
    }

    /// A copy of the set with another range added.
    pub fn with(&self, added: Range<Position>) -> PositionSet {
        let before = self.0.partition_point(|range| range.start <= added.start);
        let (lower, upper) = self.0.split_at(before);
        let ranges = lower.iter().chain([&added]).chain(upper);
        PositionSet::from_sorted(ranges.cloned())
    }

    /// The positions that the frontier has passed. No range may reach into another band.
    pub fn passed(&self, frontier: &Frontier) -> PositionSet {
        let cut = |range: &Range<Position>| {
            let end = frontier.at(range.start.band());
            range.start..range.end.min(end.max(range.start))
        };
        PositionSet::from_sorted(self.0.iter().map(cut))
    }

    /// Closes the smallest gaps until at most `ranges_max` ranges are left. The set can only gain
    /// positions by this, never lose any.
    pub fn coarsen(&self, ranges_max: usize) -> PositionSet {
        if self.0.len() <= ranges_max {
            return self.clone();
        }
        let gap = |pair: &[Range<Position>]| pair[1].start.0 - pair[0].end.0;
        let mut gaps: Vec<u64> = self.0.windows(2).map(gap).collect();
        let closed = self.0.len() - ranges_max.max(1);
        let (_, largest_closed, _) = gaps.select_nth_unstable(closed - 1);
        let limit = *largest_closed;
        let mut joined: Vec<Range<Position>> = Vec::new();
        for range in &self.0 {
            match joined.last_mut() {
                Some(last) if range.start.0 - last.end.0 <= limit => last.end = range.end,
                Some(_) | None => joined.push(range.clone()),
            }
        }
        PositionSet(joined.into())
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.0.len() as u64);
        let mut last = Position(0);
        for range in &self.0 {
            out.put_number(range.start.0 - last.0);
            out.put_number(range.end.0 - range.start.0);
            last = range.end;
        }
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<PositionSet, Undecodable> {
        let count = reader.count()?;
        let mut ranges = Vec::with_capacity(count);
        let mut last = Position(0);
        for _ in 0..count {
            let gap = reader.number()?;
            let length = reader.number()?;
            let start = last.0.checked_add(gap);
            let end = start.and_then(|start| start.checked_add(length));
            let (Some(start), Some(end)) = (start, end) else {
                return Err(Undecodable("position set"));
            };
            if length == 0 || (gap == 0 && !ranges.is_empty()) {
                return Err(Undecodable("position set"));
            }
            last = Position(end);
            ranges.push(Position(start)..last);
        }
        Ok(PositionSet(ranges.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ranges: &[(u64, u64)]) -> PositionSet {
        let ranges = ranges
            .iter()
            .map(|(start, end)| Position(*start)..Position(*end));
        PositionSet::from_sorted(ranges)
    }

    #[test]
    fn adjacent_ranges_are_joined() {
        let three = set(&[(2, 4), (4, 6), (8, 9), (20, 30)]);
        assert_eq!(three, set(&[(2, 6), (8, 9), (20, 30)]));
        assert_eq!(three.ranges().len(), 3);
        let held = (0..32).filter(|at| three.contains(Position(*at)));
        assert_eq!(held.count(), 4 + 1 + 10);
        assert_eq!(
            three.with(Position(6)..Position(8)),
            set(&[(2, 9), (20, 30)])
        );
        assert_eq!(three.with(Position(0)..Position(99)), set(&[(0, 99)]));
        assert_eq!(three.with(Position(7)..Position(7)), three);
        let below = |end| three.passed(&[Position(end)].into_iter().collect());
        assert_eq!(below(21), set(&[(2, 6), (8, 9), (20, 21)]));
        assert_eq!(below(8), set(&[(2, 6)]));
        assert_eq!(three.end(), Position(30));
        assert!(set(&[]).is_empty() && set(&[(5, 5)]).is_empty());
    }

    #[test]
    fn a_coarser_set_closes_the_smallest_gaps() {
        let many = set(&[(0, 1), (3, 4), (100, 101), (104, 105), (1000, 1001)]);
        assert_eq!(many.coarsen(5), many);
        assert_eq!(many.coarsen(3), set(&[(0, 4), (100, 105), (1000, 1001)]));
        assert_eq!(many.coarsen(1), set(&[(0, 1001)]));
    }

    #[test]
    fn a_position_set_round_trips() {
        for one in [
            set(&[]),
            set(&[(0, 1)]),
            set(&[(7, 9), (10, 4000), (1 << 50, 1 << 51)]),
        ] {
            let mut bytes = Vec::new();
            one.encode(&mut bytes);
            assert_eq!(PositionSet::decode(&mut ByteReader::new(&bytes)), Ok(one));
        }
        for broken in [&[1, 0, 0][..], &[2, 0, 1, 0, 1], &[1, 5]] {
            assert!(PositionSet::decode(&mut ByteReader::new(broken)).is_err());
        }
    }
}
