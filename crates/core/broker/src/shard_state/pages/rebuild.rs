//! Access to pages for rebuilding damaged ones.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::bits::PageBits;
use super::{IndexPage, IndexPages};
use crate::event::PageSlot;
use crate::id::{Index, Position};
use crate::index_entry::{EntryFlags, IndexEntry};

impl IndexPages {
    /// The range of log entries that contain the messages of the page at `first`.
    pub(in crate::shard_state) fn log_range_of(
        &self,
        first: Position,
    ) -> Option<RangeInclusive<Index>> {
        let page = self.closed.get(&first)?;
        Some(page.index_min..=page.index_max)
    }

    /// The first position of the page that ends at `first`.
    pub(in crate::shard_state) fn before(&self, first: Position) -> Option<Position> {
        let (before, page) = self.closed.range(..first).next_back()?;
        (page.end(*before) == first).then_some(*before)
    }

    /// The number of entries in the page at `first`.
    pub(in crate::shard_state) fn length_of(&self, first: Position) -> usize {
        let page = self.closed.get(&first);
        page.map_or(0, |page| usize::from(page.length))
    }

    pub(in crate::shard_state) fn live_on(&self, first: Position) -> u64 {
        self.closed
            .get(&first)
            .map_or(0, |page| u64::from(page.live))
    }

    /// The live positions of the page at `first`.
    pub(in crate::shard_state) fn live_positions(
        &self,
        first: Position,
    ) -> impl Iterator<Item = Position> + '_ {
        let all = (first.0..).map(Position).take(self.length_of(first));
        all.filter(|at| self.is_live(*at))
    }

    /// The page at `first`, if `known` has all its live entries. Other entries refer to no record, and share the
    /// rest of the page's size.
    pub(in crate::shard_state) fn assembled(
        &self,
        first: Position,
        known: &BTreeMap<Position, IndexEntry>,
    ) -> Option<Vec<IndexEntry>> {
        let page = self.closed.get(&first)?;
        let at = |position| {
            let entry = known.get(&position).copied();
            entry.filter(|it| (page.index_min..=page.index_max).contains(&it.index()))
        };
        let live = self
            .live_positions(first)
            .map(|it| Some(u64::from(at(it)?.size())));
        let rest = page.bytes.checked_sub(live.sum::<Option<u64>>()?)?;
        let share = rest / u64::from(page.length - page.live).max(1);
        let settled = IndexEntry::new(Index(0), 0, EntryFlags::default(), share as u32, 0);
        let entry = |position| at(position).filter(|_| self.is_live(position));
        let all = (first.0..page.end(first).0).map(Position);
        Some(all.map(|it| entry(it).unwrap_or(settled)).collect())
    }

    /// If the page at `first` is in memory, forgets its slot and returns `true`. It is then written again.
    pub(in crate::shard_state) fn forget_slot(&mut self, first: Position) -> bool {
        let page = self.closed.get_mut(&first);
        let page = page.filter(|page| page.entries.is_some());
        page.is_some_and(|page| page.slot.take().is_some())
    }

    /// Whether these can be the entries of the page at `first`: their number, total size and range
    /// of log entries match.
    pub(in crate::shard_state) fn resembles(
        &self,
        first: Position,
        entries: &[IndexEntry],
    ) -> bool {
        let Some(page) = self.closed.get(&first) else {
            return false;
        };
        let bytes: u64 = entries.iter().map(|e| u64::from(e.size())).sum();
        let indexes = || entries.iter().map(|e| e.index());
        entries.len() == usize::from(page.length)
            && bytes == page.bytes
            && indexes().min() == Some(page.index_min)
            && indexes().max() == Some(page.index_max)
    }

    /// The first position after the page at `first` that is still known: the next page, the tail or
    /// the next message. Also returns the oldest log entry there.
    pub(in crate::shard_state) fn follows(&self, first: Position) -> (Position, Option<Index>) {
        match self.closed.range(first.next()..).next() {
            Some((next, page)) => (*next, Some(page.index_min)),
            None if self.tail.is_empty() => (self.next(), None),
            None => (self.tail_first, self.tail.iter().map(|e| e.index()).min()),
        }
    }

    /// Spilled pages with messages in a range of log entries.
    pub(in crate::shard_state) fn slots_between(
        &self,
        log_range: &RangeInclusive<Index>,
    ) -> Vec<PageSlot> {
        let touches = |page: &&IndexPage| {
            page.index_min <= *log_range.end() && page.index_max >= *log_range.start()
        };
        let pages = self.closed.values().map(Box::as_ref).filter(touches);
        pages
            .filter(|page| page.entries.is_none())
            .filter_map(|page| page.slot)
            .collect()
    }

    /// All entries in memory, including settled ones, with their positions.
    pub(in crate::shard_state) fn in_memory(
        &self,
    ) -> impl Iterator<Item = (Position, &IndexEntry)> + '_ {
        let closed = self.closed.iter();
        let closed = closed.filter_map(|(first, page)| Some((*first, page.entries.as_deref()?)));
        let all = closed.chain([(self.tail_first, &self.tail[..])]);
        all.flat_map(|(first, entries)| (first.0..).map(Position).zip(entries))
    }

    /// Restores a page with its original entries.
    ///
    /// # Panics
    ///
    /// If the length differs.
    pub(in crate::shard_state) fn put(&mut self, first: Position, entries: Box<[IndexEntry]>) {
        if let Some(page) = self.closed.get_mut(&first) {
            let length = usize::from(page.length);
            assert_eq!(entries.len(), length, "a page keeps its length");
            page.entries = Some(entries);
            page.slot = None;
        }
    }

    /// Lets the page at `first` begin at a later position. Its content must be replaced next.
    pub(in crate::shard_state) fn shorten(&mut self, first: Position, later: Position) {
        if let Some(mut page) = self.closed.remove(&first) {
            page.length -= (later.0 - first.0) as u16;
            self.closed.insert(later, page);
        }
    }

    /// Replaces the content of a page with these entries, all of them live.
    pub(in crate::shard_state) fn put_live(&mut self, first: Position, entries: &[IndexEntry]) {
        let Some(mut page) = self.closed.remove(&first) else {
            return;
        };
        self.remainder = None;
        self.live -= u64::from(page.live);
        self.closed_bytes -= page.bytes;
        let Some(last) = entries.last() else {
            return;
        };
        let length = usize::from(page.length);
        let mut settled = PageBits::default();
        (entries.len()..length).for_each(|at| {
            settled.set(at);
        });
        let mut filled = entries.to_vec();
        filled.resize(length, *last);
        page.live = entries.len() as u16;
        page.index_min = entries.iter().map(|e| e.index()).min().unwrap_or_default();
        page.index_max = entries.iter().map(|e| e.index()).max().unwrap_or_default();
        page.bytes = filled.iter().map(|entry| u64::from(entry.size())).sum();
        page.settled = (entries.len() < length).then(|| Box::new(settled));
        page.entries = Some(filled.into());
        page.slot = None;
        self.live += u64::from(page.live);
        self.closed_bytes += page.bytes;
        self.closed.insert(first, page);
    }

    /// The total size of the records to which the pages refer, including settled ones.
    pub fn bytes(&self) -> u64 {
        let tail = self.tail.iter().map(|entry| u64::from(entry.size()));
        self.closed_bytes + tail.sum::<u64>()
    }
}
