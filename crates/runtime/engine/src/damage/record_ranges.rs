//! A set of record ids, as ranges.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use store::RecordId;

/// The last id of each range by its first. Ranges neither overlap nor touch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RecordRanges(BTreeMap<u64, u64>);

impl RecordRanges {
    pub fn insert(&mut self, ids: &RangeInclusive<RecordId>) {
        let (mut first, mut last) = (ids.start().number(), ids.end().number());
        while let Some((start, end)) = self.last_from(last + 1).filter(|(_, end)| end + 1 >= first)
        {
            self.0.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.0.insert(first, last);
    }

    pub fn contains(&self, id: RecordId) -> bool {
        self.covers(&(id..=id))
    }

    pub fn covers(&self, ids: &RangeInclusive<RecordId>) -> bool {
        let range = self.last_from(ids.start().number());
        range.is_some_and(|(_, last)| last >= ids.end().number())
    }

    /// The last range that begins at or before `id`.
    fn last_from(&self, id: u64) -> Option<(u64, u64)> {
        let (first, last) = self.0.range(..=id).next_back()?;
        Some((*first, *last))
    }

    /// The newest ranges, at most so many.
    pub fn newest(&self, count: usize) -> Vec<(u64, u64)> {
        let ranges = self.0.iter().rev().take(count);
        ranges.map(|(first, last)| (*first, *last)).collect()
    }
}

/// Leaves out pairs that are no range of ids.
impl FromIterator<(u64, u64)> for RecordRanges {
    fn from_iter<T: IntoIterator<Item = (u64, u64)>>(pairs: T) -> RecordRanges {
        let mut ranges = RecordRanges::default();
        for (first, last) in pairs.into_iter().filter(|(first, last)| first <= last) {
            if let Some((first, last)) =
                RecordId::from_number(first).zip(RecordId::from_number(last))
            {
                ranges.insert(&(first..=last));
            }
        }
        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_touch_are_joined() {
        let pairs = [
            (5, 6),
            (20, 30),
            (9, 9),
            (7, 8),
            (15, 22),
            (3, 1),
            (0, u64::MAX),
        ];
        let ranges = RecordRanges::from_iter(pairs);
        assert_eq!(ranges.newest(9), [(15, 30), (5, 9)]);
        let has = |id| ranges.contains(RecordId::from_number(id).unwrap());
        assert_eq!([4, 5, 9, 10].map(has), [false, true, true, false]);
    }
}
