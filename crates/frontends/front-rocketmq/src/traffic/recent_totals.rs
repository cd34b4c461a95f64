//! Totals of the recent past. Their difference from the current totals is the sum of a sliding window.

use std::collections::VecDeque;

use broker::id::Millis;

/// The totals at the beginning of each recent interval in which they changed. Remembers `INTERVALS`
/// intervals of `INTERVAL_MS` each, the current one included.
#[derive(Debug, Default)]
pub struct RecentTotals<T, const INTERVAL_MS: u64, const INTERVALS: usize> {
    totals: VecDeque<(u64, T)>,
}

impl<T: Copy, const INTERVAL_MS: u64, const INTERVALS: usize>
    RecentTotals<T, INTERVAL_MS, INTERVALS>
{
    /// Must be called before the totals change. Returns whether that is their first change in this
    /// interval.
    pub fn remember(&mut self, now: Millis, total: &T) -> bool {
        let interval = now.0 / INTERVAL_MS;
        let is_first = self.totals.back().is_none_or(|(last, _)| *last != interval);
        if is_first {
            if self.totals.len() >= INTERVALS {
                self.totals.pop_front();
            }
            self.totals.push_back((interval, *total));
        }
        is_first
    }

    /// The totals before the last `intervals`, the current one included; `None` if they have not
    /// changed since.
    pub fn before(&self, now: Millis, intervals: usize) -> Option<T> {
        let current = now.0 / INTERVAL_MS;
        let mut totals = self.totals.iter();
        let first = totals.find(|(interval, _)| interval + intervals as u64 > current);
        first.map(|(_, total)| *total)
    }

    /// The totals before all remembered intervals.
    pub fn oldest(&self, now: Millis) -> Option<T> {
        self.before(now, INTERVALS)
    }

    /// The time from the beginning of the oldest interval until now.
    pub fn elapsed_ms(&self, now: Millis) -> u64 {
        (INTERVALS as u64 - 1) * INTERVAL_MS + now.0 % INTERVAL_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_begins_with_an_interval() {
        let mut recent = RecentTotals::<u64, 10, 3>::default();
        assert_eq!(recent.oldest(Millis(5)), None);
        for (now, total) in [(5, 0), (9, 1), (10, 2), (35, 3), (40, 4), (50, 5)] {
            recent.remember(Millis(now), &total);
        }
        assert_eq!(recent.totals, [(3, 3), (4, 4), (5, 5)]);
        assert_eq!(recent.oldest(Millis(59)), Some(3));
        assert_eq!(recent.before(Millis(59), 1), Some(5));
        assert_eq!(recent.oldest(Millis(60)), Some(4));
        assert_eq!(recent.oldest(Millis(80)), None);
        assert_eq!(recent.elapsed_ms(Millis(59)), 29);
    }
}
