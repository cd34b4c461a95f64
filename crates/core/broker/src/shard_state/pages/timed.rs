//! The index of a queue's history, in which each entry has its time.
//!
//! `aux` is the time in milliseconds modulo 2³². No page spans more, so the time of its first entry decides the rest.

use std::ops::Range;

use super::{IndexPage, IndexPages};
use crate::event::PageSlot;
use crate::id::{Millis, Position};
use crate::index_entry::IndexEntry;

/// A closed page or the tail, with the entries that were trimmed from it.
pub(crate) struct TimedPage<'p> {
    pub positions: Range<Position>,
    /// That of the first entry.
    pub time: Millis,
    /// The slot if the page must be loaded.
    pub entries: Result<&'p [IndexEntry], PageSlot>,
    /// `None` for the tail.
    closed_bytes: Option<u64>,
}

impl<'p> TimedPage<'p> {
    fn closed(first: Position, page: &'p IndexPage) -> TimedPage<'p> {
        let slot = || {
            page.slot
                .expect("a page lies in memory or in the page file")
        };
        TimedPage {
            positions: first..page.end(first),
            time: page.time,
            entries: page.entries.as_deref().ok_or_else(slot),
            closed_bytes: Some(page.bytes),
        }
    }

    /// The size of the records.
    pub fn bytes(&self) -> u64 {
        let sizes = self.entries.unwrap_or_default().iter();
        let sum = || sizes.map(|entry| u64::from(entry.size())).sum();
        self.closed_bytes.unwrap_or_else(sum)
    }

    pub fn time_of(&self, entry: IndexEntry) -> Millis {
        let later_ms = entry.aux().wrapping_sub(self.time.0 as u32);
        self.time.plus(later_ms.into())
    }

    /// The entry at one of its positions.
    pub fn entry(&self, position: Position) -> Result<IndexEntry, PageSlot> {
        Ok(self.entries?[(position.0 - self.positions.start.0) as usize])
    }
}

impl IndexPages {
    /// Times must not decrease.
    pub(in crate::shard_state) fn push_timed(
        &mut self,
        entries: impl ExactSizeIterator<Item = IndexEntry>,
        time: Millis,
    ) {
        if time.since(self.tail_time) > u64::from(u32::MAX) {
            self.close_tail_of(1);
        }
        self.push_all(entries.map(|entry| entry.with_aux(time.0 as u32)), time);
    }

    /// The page with this position, and the later ones.
    pub(crate) fn timed_pages(&self, from: Position) -> impl Iterator<Item = TimedPage<'_>> {
        let start = self.page_of(from).map_or(from, |(first, _)| first);
        let closed = self.closed.range(start..);
        let closed = closed.map(|(first, page)| TimedPage::closed(*first, page));
        closed.chain(self.timed_tail())
    }

    fn timed_tail(&self) -> Option<TimedPage<'_>> {
        (!self.tail.is_empty()).then(|| TimedPage {
            positions: self.tail_first..self.next(),
            time: self.tail_time,
            entries: Ok(&self.tail),
            closed_bytes: None,
        })
    }

    /// The last page that begins before this time.
    pub(in crate::shard_state) fn timed_page_before(&self, time: Millis) -> Option<TimedPage<'_>> {
        if let Some(tail) = self.timed_tail().filter(|tail| tail.time < time) {
            return Some(tail);
        }
        let (first, page) = self.last_page_where(|page| page.time < time)?;
        Some(TimedPage::closed(first, page))
    }
}
