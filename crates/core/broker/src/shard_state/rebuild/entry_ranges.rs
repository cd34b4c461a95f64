//! A set of log entries, stored as ranges, because most of them are consecutive.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::id::Index;

/// Log entries by their index; adjacent ones share a range.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct EntryRanges {
    /// The last index of each range, by its first index.
    ranges: BTreeMap<u64, u64>,
}

impl EntryRanges {
    pub fn insert(&mut self, log_range: &RangeInclusive<Index>) {
        let (mut from, mut to) = (log_range.start().0, log_range.end().0);
        while let Some((first, last)) = self.last_begun(to.saturating_add(1)) {
            if last.saturating_add(1) < from {
                break;
            }
            self.ranges.remove(&first);
            from = from.min(first);
            to = to.max(last);
        }
        self.ranges.insert(from, to);
    }

    fn last_begun(&self, index: u64) -> Option<(u64, u64)> {
        let (first, last) = self.ranges.range(..=index).next_back()?;
        Some((*first, *last))
    }

    pub fn contains(&self, index: Index) -> bool {
        self.covers(&(index..=index))
    }

    /// Whether the set contains the whole range.
    pub fn covers(&self, log_range: &RangeInclusive<Index>) -> bool {
        let begun = self.last_begun(log_range.start().0);
        begun.is_some_and(|(_, last)| last >= log_range.end().0)
    }

    /// The parts of the range that the set contains.
    pub fn within(&self, log_range: &RangeInclusive<Index>) -> Vec<RangeInclusive<Index>> {
        let (from, to) = (log_range.start().0, log_range.end().0);
        let begun = self.last_begun(from).map_or(from, |(first, _)| first);
        let ranges = self.ranges.range(begun..=to);
        let within = ranges.map(|(first, last)| (*first).max(from)..=(*last).min(to));
        let within = within.filter(|log_range| !log_range.is_empty());
        within
            .map(|f| Index(*f.start())..=Index(*f.end()))
            .collect()
    }

    pub fn iter(&self) -> impl Iterator<Item = RangeInclusive<Index>> + '_ {
        let ranges = self.ranges.iter();
        ranges.map(|(first, last)| Index(*first)..=Index(*last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ranges: &[(u64, u64)]) -> EntryRanges {
        let mut log_range = EntryRanges::default();
        for (first, last) in ranges {
            log_range.insert(&(Index(*first)..=Index(*last)));
        }
        log_range
    }

    #[test]
    fn adjacent_ranges_are_merged() {
        for (given, kept) in [
            (&[(5, 9), (1, 2)][..], &[(1, 2), (5, 9)][..]),
            (&[(5, 9), (10, 12)], &[(5, 12)]),
            (&[(5, 9), (2, 4)], &[(2, 9)]),
            (&[(1, 2), (5, 6), (9, 10), (2, 9)], &[(1, 10)]),
            (&[(1, 9), (3, 4)], &[(1, 9)]),
            (
                &[(1, 1), (u64::MAX, u64::MAX)],
                &[(1, 1), (u64::MAX, u64::MAX)],
            ),
        ] {
            let log_range = set(given);
            let found: Vec<_> = log_range.iter().map(|f| (f.start().0, f.end().0)).collect();
            assert_eq!(found, kept);
        }
        let log_range = set(&[(3, 5), (8, 8)]);
        let inside: Vec<_> = (0..10)
            .filter(|at| log_range.contains(Index(*at)))
            .collect();
        assert_eq!(inside, [3, 4, 5, 8]);
        for (from, to, within) in [
            (4, 8, &[(4, 5), (8, 8)][..]),
            (6, 7, &[]),
            (0, 9, &[(3, 5), (8, 8)]),
        ] {
            let found = log_range.within(&(Index(from)..=Index(to)));
            let found: Vec<_> = found.iter().map(|f| (f.start().0, f.end().0)).collect();
            assert_eq!(found, within);
        }
        assert!(
            log_range.covers(&(Index(3)..=Index(5))) && !log_range.covers(&(Index(3)..=Index(6)))
        );
    }
}
