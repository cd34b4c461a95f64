//! The index of a queue or partition: index entries ordered by position, in pages of 512.
//!
//! Only the last page, the tail, grows. Closed pages are immutable and can be moved to the page
//! file, so a long queue needs only one directory record in memory per 512 messages. Settling sets
//! a bit and never reads a spilled page. A page without live entries is removed.
//!
//! A tail can be closed before it is full, so that thousands of queues need not each keep a tail in
//! memory ([`IndexPages::close_tail_of`]). Only in timer buckets, every page except the tail is full.

mod bits;
mod body_sizes;
mod canonical;
mod encode;
mod front;
mod holes;
mod live;
mod locate;
mod measurement;
mod packed;
mod rebuild;
mod salvage;
#[cfg(test)]
mod tests;
mod time;
mod timed;
mod trim;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::bytes::Undecodable;
use crate::event::{PageSlot, page_bytes};
use crate::id::{Index, Millis, Position};
use crate::index_entry::IndexEntry;
use bits::PageBits;
pub use encode::entries_from;
pub(super) use encode::entry;
use front::PageRemainder;
pub(super) use live::LiveScanResult;
pub use locate::MessagePosition;
pub use measurement::IndexMeasurement;
pub(crate) use packed::MessageSpan;
pub(crate) use timed::TimedPage;
pub(crate) use trim::{AgedRun, AgingIndex, DueTrim, TrimBounds, TrimSize};

/// The number of entries in a full page.
pub const PAGE_ENTRIES: usize = 512;
/// The tail grows by a quarter of its length, but at least by this many entries.
const TAIL_GROWTH_MIN: usize = 4;
/// What a closed page needs in memory without its entries.
const DIRECTORY_RECORD_BYTES: usize = 256;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IndexPages {
    /// Closed pages by the position of their first entry. They are boxed because keys that only
    /// ascend leave the nodes of a B-tree half empty.
    closed: BTreeMap<Position, Box<IndexPage>>,
    tail_first: Position,
    tail: Vec<IndexEntry>,
    tail_settled: PageBits,
    tail_live: u16,
    tail_time: Millis,
    live: u64,
    /// The total record size of all closed pages.
    closed_bytes: u64,
    remainder: Option<Box<PageRemainder>>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct IndexPage {
    /// The number of entries, from 1 to [`PAGE_ENTRIES`].
    length: u16,
    live: u16,
    /// The lengths of the earlier pages and its own. It is in no checkpoint: only differences are used.
    entries_to_end: u64,
    /// The total record size of its entries, including settled ones.
    bytes: u64,
    /// `None` while all entries are live.
    settled: Option<Box<PageBits>>,
    /// `None` while the page is only in the page file.
    entries: Option<Box<[IndexEntry]>>,
    slot: Option<PageSlot>,
    /// The oldest and the newest log entry to which its index entries refer.
    index_min: Index,
    index_max: Index,
    /// When its first entry was stored.
    time: Millis,
    /// The earliest expiry among its entries.
    expires: Option<Millis>,
}

/// The result of looking up a position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EntryLookup {
    Entry(IndexEntry),
    /// Settled, trimmed, or never assigned.
    Absent,
    /// The page must be loaded first.
    Spilled(PageSlot),
}

impl IndexPage {
    /// The position after its last entry, if the page starts at `first`.
    fn end(&self, first: Position) -> Position {
        Position(first.0 + u64::from(self.length))
    }

    #[inline(always)]
    fn get(&self, at: usize) -> EntryLookup {
        if self.settled.as_ref().is_some_and(|bits| bits.get(at)) {
            return EntryLookup::Absent;
        }
        match (&self.entries, self.slot) {
            (Some(entries), _) => EntryLookup::Entry(entries[at]),
            (None, Some(slot)) => EntryLookup::Spilled(slot),
            (None, None) => unreachable!("a page lies in memory or in the page file"),
        }
    }
}

impl Default for IndexPages {
    fn default() -> IndexPages {
        IndexPages::starting_at(Position(0))
    }
}

impl IndexPages {
    /// Empty pages whose first entry gets this position.
    pub fn starting_at(first: Position) -> IndexPages {
        IndexPages {
            closed: BTreeMap::new(),
            tail_first: first,
            tail: Vec::new(),
            tail_settled: PageBits::default(),
            tail_live: 0,
            tail_time: Millis(0),
            live: 0,
            closed_bytes: 0,
            remainder: None,
        }
    }

    /// The position that the next entry gets.
    pub fn next(&self) -> Position {
        Position(self.tail_first.0 + self.tail.len() as u64)
    }

    /// The tail and the directory. The entries of closed pages count as a cache, which has its own limit.
    pub fn memory_bytes(&self) -> u64 {
        (self.tail.capacity() * size_of::<IndexEntry>()
            + self.closed.len() * DIRECTORY_RECORD_BYTES) as u64
    }

    /// The number of unsettled entries.
    pub fn live(&self) -> u64 {
        self.live
    }

    #[inline]
    pub fn push(&mut self, entry: IndexEntry, time: Millis) -> Position {
        self.push_staggered(entry, time, 0)
    }

    /// Like [`IndexPages::push`]. The step in which the memory grows depends on `owner`, so that the queues of a wide
    /// address do not all copy their tails for the same message.
    pub fn push_staggered(&mut self, entry: IndexEntry, time: Millis, owner: u64) -> Position {
        if self.tail.len() == PAGE_ENTRIES {
            self.close_tail();
        }
        let position = self.next();
        if self.tail.is_empty() {
            self.tail_time = time;
        }
        if self.tail.len() == self.tail.capacity() {
            // Does not double the capacity: with thousands of queues, half of that memory would be
            // unused.
            let room = (self.tail.len() * (64 - owner as usize % 32) / 256).max(TAIL_GROWTH_MIN);
            self.tail
                .reserve_exact(room.min(PAGE_ENTRIES - self.tail.len()));
        }
        self.tail.push(entry);
        self.tail_live += 1;
        self.live += 1;
        position
    }

    fn close_tail(&mut self) {
        let next = self.next();
        let entries = std::mem::take(&mut self.tail).into_boxed_slice();
        let settled = std::mem::take(&mut self.tail_settled);
        let live = std::mem::take(&mut self.tail_live);
        if live > 0 {
            let index_min = entries.iter().map(|e| e.index()).min().unwrap_or_default();
            let index_max = entries.iter().map(|e| e.index()).max().unwrap_or_default();
            let bytes = entries.iter().map(|e| u64::from(e.size())).sum();
            let time = self.tail_time;
            let entries_expire = entries.iter().filter_map(|e| e.expires(time)).min();
            self.closed_bytes += bytes;
            let page = IndexPage {
                length: entries.len() as u16,
                live,
                entries_to_end: self.closed_entries() + entries.len() as u64,
                bytes,
                settled: (settled != PageBits::default()).then(|| Box::new(settled)),
                entries: Some(entries),
                slot: None,
                index_min,
                index_max,
                time: self.tail_time,
                expires: entries_expire,
            };
            self.closed.insert(self.tail_first, Box::new(page));
        }
        self.tail_first = next;
    }

    /// The number of entries in the tail, including settled ones.
    pub(super) fn tail_length(&self) -> usize {
        self.tail.len()
    }

    /// Closes the tail if it has at least `entries_min` entries.
    pub(super) fn close_tail_of(&mut self, entries_min: usize) {
        if self.tail.len() >= entries_min.max(1) {
            self.close_tail();
        }
    }

    /// The closed page that contains a position.
    fn page_of(&self, position: Position) -> Option<(Position, &IndexPage)> {
        let (first, page) = self.closed.range(..=position).next_back()?;
        (position < page.end(*first)).then_some((*first, &**page))
    }

    /// The last closed page for which `is_early` holds. It must hold for all pages before that one.
    fn last_page_where(
        &self,
        is_early: impl Fn(&IndexPage) -> bool,
    ) -> Option<(Position, &IndexPage)> {
        let oldest = self.closed.first_key_value()?.0;
        let (mut low, mut high, mut found) = (oldest.0, self.tail_first.0, None);
        while low < high {
            let middle = low.midpoint(high);
            match self.closed.range(Position(middle)..).next() {
                Some((first, page)) if is_early(page) => {
                    (low, found) = (page.end(*first).0, Some((*first, &**page)));
                }
                Some(_) | None => high = middle,
            }
        }
        found
    }

    pub fn get(&self, position: Position) -> EntryLookup {
        if position >= self.tail_first {
            let at = (position.0 - self.tail_first.0) as usize;
            return match self.tail.get(at) {
                Some(entry) if !self.tail_settled.get(at) => EntryLookup::Entry(*entry),
                _ => EntryLookup::Absent,
            };
        }
        let Some((first, page)) = self.page_of(position) else {
            return EntryLookup::Absent;
        };
        page.get((position.0 - first.0) as usize)
    }

    pub fn is_live(&self, position: Position) -> bool {
        self.get(position) != EntryLookup::Absent
    }

    /// The first live position at or after `from`. Reads no entry.
    pub fn next_live(&self, from: Position) -> Option<Position> {
        if from < self.tail_first {
            let live_in = |(first, page): (Position, &IndexPage)| {
                let at = from.0.saturating_sub(first.0) as usize;
                let clear = match &page.settled {
                    Some(bits) => bits.first_clear(at),
                    None => at,
                };
                (clear < usize::from(page.length)).then_some(Position(first.0 + clear as u64))
            };
            let found = self.page_of(from).and_then(live_in).or_else(|| {
                let mut later = self.closed.range(from..);
                later.find_map(|(first, page)| live_in((*first, page)))
            });
            if found.is_some() {
                return found;
            }
        }
        let at = from.0.saturating_sub(self.tail_first.0) as usize;
        let clear = if at < PAGE_ENTRIES {
            self.tail_settled.first_clear(at)
        } else {
            at
        };
        (clear < self.tail.len()).then(|| Position(self.tail_first.0 + clear as u64))
    }

    /// Settles one position; false if it was not live.
    pub fn settle(&mut self, position: Position, freed: &mut Vec<PageSlot>) -> bool {
        self.settle_range(position..position.next(), freed) == 1
    }

    /// Settles all live positions in a range and returns their number. Pages that are entirely in
    /// the range are removed without checking their bits.
    pub fn settle_range(&mut self, range: Range<Position>, freed: &mut Vec<PageSlot>) -> u64 {
        let mut settled = 0;
        if range.is_empty() {
            return 0;
        }
        if range.start < self.tail_first {
            let start = self
                .page_of(range.start)
                .map_or(range.start, |(first, _)| first);
            let mut emptied = Vec::new();
            for (first, page) in self.closed.range_mut(start..range.end) {
                let from = range.start.0.saturating_sub(first.0) as usize;
                let to = (range.end.0 - first.0).min(u64::from(page.length)) as usize;
                if from == 0 && to == usize::from(page.length) {
                    settled += u64::from(std::mem::take(&mut page.live));
                } else {
                    let bits = page.settled.get_or_insert_default();
                    let count = (from..to).filter(|at| bits.set(*at)).count();
                    page.live -= count as u16;
                    settled += count as u64;
                }
                if page.live == 0 {
                    emptied.push(*first);
                }
            }
            for first in emptied {
                let page = self.closed.remove(&first).expect("found above");
                self.closed_bytes -= page.bytes;
                freed.extend(page.slot);
            }
        }
        if range.end > self.tail_first {
            let from = range.start.0.saturating_sub(self.tail_first.0) as usize;
            let to = ((range.end.0 - self.tail_first.0) as usize).min(self.tail.len());
            let count = (from..to).filter(|at| self.tail_settled.set(*at)).count();
            self.tail_live -= count as u16;
            settled += count as u64;
            if self.tail_live == 0 && !self.tail.is_empty() {
                self.tail_first = self.next();
                self.tail.clear();
                self.tail_settled = PageBits::default();
            }
        }
        self.live -= settled;
        settled
    }

    /// Stores the entries of a page that was loaded from the page file. Fails if the length is
    /// wrong.
    pub fn loaded(
        &mut self,
        first: Position,
        entries: Box<[IndexEntry]>,
    ) -> Result<(), Undecodable> {
        if let Some(page) = self.closed.get_mut(&first) {
            if entries.len() != usize::from(page.length) {
                return Err(Undecodable("page of another length"));
            }
            page.entries = Some(entries);
        }
        Ok(())
    }

    /// The positions of the page that contains `position`.
    pub fn page_range(&self, position: Position) -> Range<Position> {
        match self.page_of(position) {
            Some((first, page)) => first..page.end(first),
            None => self.tail_first..self.next(),
        }
    }

    /// The first live position at or after `from`, and the rest of its page if all entries of that
    /// page are live. Reads no entry.
    pub fn next_live_range(&self, from: Position) -> Option<Range<Position>> {
        let start = self.next_live(from)?;
        let end = match self.is_whole(start) {
            true => self.page_range(start).end,
            false => start.next(),
        };
        Some(start..end)
    }

    /// Whether all entries of the page that contains `position` are live; always false for the
    /// tail.
    pub(super) fn is_whole(&self, position: Position) -> bool {
        self.page_of(position)
            .is_some_and(|(_, page)| page.live == page.length)
    }

    /// Drops the entries of a page from memory if the page file has them.
    pub fn evict(&mut self, first: Position) {
        if let Some(page) = self.closed.get_mut(&first)
            && page.slot.is_some()
        {
            page.entries = None;
        }
    }

    /// Whether an entry on the page of this position may have expired. Reads no entry.
    pub fn may_have_expired(&self, position: Position, now: Millis) -> bool {
        match self.page_of(position) {
            Some((_, page)) => page.expires.is_some_and(|at| at <= now),
            None => true,
        }
    }

    /// The number of closed pages whose entries are in memory.
    pub fn resident(&self) -> usize {
        self.closed
            .values()
            .filter(|page| page.entries.is_some())
            .count()
    }

    /// The pages from `from` on that must be loaded before they can be read.
    pub fn unread_from(&self, from: Position) -> impl Iterator<Item = PageSlot> + '_ {
        let start = self.page_of(from).map_or(from, |(first, _)| first);
        self.closed
            .range(start..)
            .filter(|(_, page)| page.entries.is_none())
            .filter_map(|(_, page)| page.slot)
    }

    /// Passes every closed page that is not in the page file to `write`. Returns the first position
    /// and the slot of each.
    pub fn spill(
        &mut self,
        write: &mut dyn FnMut(Vec<u8>) -> PageSlot,
    ) -> Vec<(Position, PageSlot)> {
        let mut spilled = Vec::new();
        for (first, page) in &mut self.closed {
            if page.slot.is_none()
                && let Some(entries) = &page.entries
            {
                let slot = write(page_bytes(entries));
                page.slot = Some(slot);
                spilled.push((*first, slot));
            }
        }
        self.tail.shrink_to_fit();
        spilled
    }

    /// The slots of all pages in the page file.
    pub fn slots(&self) -> impl Iterator<Item = PageSlot> + '_ {
        self.spilled().map(|(_, slot)| slot)
    }

    /// The same, with the first position of each page.
    pub fn spilled(&self) -> impl Iterator<Item = (Position, PageSlot)> + '_ {
        self.closed
            .iter()
            .filter_map(|(first, page)| Some((*first, page.slot?)))
    }

    /// The oldest log entry to which a live index entry may refer.
    pub fn index_min(&self) -> Option<Index> {
        let closed = self.closed.iter();
        let closed = closed.map(|(first, page)| {
            self.remainder_of(*first, page)
                .map_or(page.index_min, |it| it.index_min)
        });
        closed
            .chain(self.tail.iter().map(|entry| entry.index()))
            .min()
    }
}
