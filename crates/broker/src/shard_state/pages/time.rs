//! Finds pages by time: the start of a search, and the pages that retention may remove.

use super::{IndexPages, PAGE_ENTRIES};
use crate::id::{Millis, Position};

impl IndexPages {
    /// When the first entry of the oldest page was stored; `None` if no entry is left.
    pub fn first_time(&self) -> Option<Millis> {
        let oldest = self.closed.values().next();
        (self.live > 0).then(|| oldest.map_or(self.tail_time, |page| page.time))
    }

    /// The start of the last page whose first entry was stored before `time`, or of the first page
    /// if there is none. A search for the first entry at or after `time` can start there.
    pub fn page_before(&self, time: Millis) -> Position {
        if !self.tail.is_empty() && self.tail_time < time {
            return self.tail_first;
        }
        let Some((oldest, _)) = self.closed.first_key_value() else {
            return self.tail_first;
        };
        // Pages of a partition are ordered by time and without gaps.
        let page = |number: u64| oldest.0 + number * PAGE_ENTRIES as u64;
        let (mut low, mut high) = (0, (self.tail_first.0 - oldest.0) / PAGE_ENTRIES as u64);
        while low + 1 < high {
            let middle = low + (high - low) / 2;
            match self.page_of(Position(page(middle))) {
                Some((_, found)) if found.time < time => low = middle,
                Some(_) | None => high = middle,
            }
        }
        Position(page(low))
    }

    /// The new first position of a partition according to retention, if anything can be removed.
    /// Retention removes whole pages, oldest first: those whose last entry was stored before
    /// `stored_after`, and those without which at least `bytes_max` remain. The tail is always kept.
    /// Examines at most `pages_max` pages.
    pub fn retained_from(
        &self,
        stored_after: Millis,
        bytes_max: u64,
        pages_max: usize,
    ) -> Option<Position> {
        let mut bytes = self.closed_bytes;
        let mut from = None;
        let mut pages = self.closed.iter().peekable();
        for _ in 0..pages_max {
            let Some((first, page)) = pages.next() else {
                break;
            };
            // The last entry of a page is not newer than the first one of the next page.
            let ended = match (pages.peek(), self.tail.is_empty()) {
                (Some((_, next)), _) => next.time,
                (None, false) => self.tail_time,
                (None, true) => Millis(u64::MAX),
            };
            bytes -= page.bytes;
            if ended >= stored_after && bytes < bytes_max {
                break;
            }
            from = Some(Position(first.0 + PAGE_ENTRIES as u64));
        }
        from
    }
}
