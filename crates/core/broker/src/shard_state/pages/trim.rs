//! Finds the messages that a partition, a stream or a history must lose, whatever its pages are.
//!
//! A page is judged by its last message first, so a whole page goes unread. Only the page on which the trim ends is
//! needed in memory, and only if its first live message is due.

use std::ops::Range;

use super::{IndexPages, TimedPage};
use crate::event::PageSlot;
use crate::id::{Index, Millis, Position};
use crate::index_entry::IndexEntry;
use crate::shard_state::store_times::StoreTimes;

/// One trim removes at most this many pages.
const PAGES_MAX: usize = 16_384;
/// No page is loaded for an excess of less than this part of a size limit.
const SIZE_PARTS: u64 = 100;

/// The pages of a partition, stream or history, with the times from which the ages of its messages count.
#[derive(Clone, Copy)]
pub(crate) struct AgingIndex<'a> {
    pub pages: &'a IndexPages,
    /// `None` for a history, whose entries have their times.
    pub(in crate::shard_state) store_times: Option<&'a StoreTimes>,
    /// No message is newer.
    pub(in crate::shard_state) last_time: Millis,
}

/// A message is trimmed if any of these says so, and all before it are.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrimBounds {
    /// Messages from before this time are trimmed.
    pub before: Millis,
    /// The trim by time ends with the message that reaches this size.
    pub old_bytes_max: Option<u64>,
    /// The trim by time ends before this position.
    pub held_from: Option<Position>,
    pub size: Option<TrimSize>,
}

/// The size that a trim leaves, to the nearest message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TrimSize {
    AtLeast(u64),
    AtMost(u64),
}

#[derive(Clone, Debug)]
pub(crate) struct DueTrim {
    /// Empty if nothing is due.
    pub positions: Range<Position>,
    /// The size of the trimmed records.
    pub bytes: u64,
    /// With this page, the trim could go further.
    pub wanted: Option<PageSlot>,
}

/// Consecutive messages on one page.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct AgedRun {
    pub oldest: Millis,
    pub newest: Millis,
    pub end: Position,
    pub bytes: u64,
}

impl TrimBounds {
    /// Whether a message is due that has these of the `total` bytes of its index.
    fn trims(&self, position: Position, time: Millis, bytes: Range<u64>, total: u64) -> bool {
        let is_old = time < self.before
            && self.held_from.is_none_or(|from| position < from)
            && self.old_bytes_max.is_none_or(|max| bytes.start < max);
        is_old
            || self.size.is_some_and(|size| match size {
                TrimSize::AtLeast(kept) => total.saturating_sub(bytes.end) >= kept,
                TrimSize::AtMost(kept) => total.saturating_sub(bytes.start) > kept,
            })
    }
}

impl<'a> AgingIndex<'a> {
    /// The position of the oldest message, or of the next one.
    pub fn first(&self) -> Position {
        (self.pages.next_live(Position(0))).unwrap_or(self.pages.next())
    }

    /// The time of the oldest message. It is earlier while the first page is not measured.
    pub fn oldest_time(&self) -> Option<Millis> {
        let first = self.first();
        Some(self.pages_from(first).next()?.first_time())
    }

    /// The size of the live records.
    pub fn bytes(&self) -> u64 {
        let front = self.pages_from(self.first()).next();
        front.map_or(0, |it| self.pages.bytes() - it.page.bytes() + it.bytes())
    }

    /// The messages from a position on, to the end of their page. In memory they also end when they reach `bytes_max`.
    pub fn run_from(&self, from: Position, bytes_max: u64) -> Option<AgedRun> {
        let part = self.pages_from(self.pages.next_live(from)?).next()?;
        let Ok(entries) = part.entries() else {
            return Some(part.as_run());
        };
        let (mut count, mut bytes) = (0, 0);
        while count < entries.len() && bytes < bytes_max.max(1) {
            bytes += u64::from(entries[count].size());
            count += 1;
        }
        Some(AgedRun {
            oldest: part.first_time(),
            newest: part.time_of(entries[count - 1]),
            end: Position(part.first.0 + count as u64),
            bytes,
        })
    }

    pub fn due_trim(&self, bounds: TrimBounds) -> DueTrim {
        let first = self.first();
        let total = bounds.size.map_or(0, |_| self.bytes());
        let mut trim = DueTrim {
            positions: first..first,
            bytes: 0,
            wanted: None,
        };
        for part in self.pages_from(first).take(PAGES_MAX) {
            match part.entries() {
                Ok(entries) => part.trim_entries(entries, (bounds, total), &mut trim),
                Err(slot) => part.trim_unread(slot, (bounds, total), &mut trim),
            }
            if trim.positions.end < part.page.positions.end {
                break;
            }
        }
        if trim.positions.is_empty() {
            trim.wanted = trim.wanted.or_else(|| self.pages.unmeasured_front());
        }
        trim
    }

    fn pages_from(self, from: Position) -> impl Iterator<Item = AgingPage<'a>> {
        let mut pages = self.pages.timed_pages(from).peekable();
        std::iter::from_fn(move || {
            let page = pages.next()?;
            Some(AgingPage {
                index: self,
                first: from.max(page.positions.start),
                time_max: pages.peek().map_or(self.last_time, |next| next.time),
                page,
            })
        })
    }
}

/// A page from one of its positions on.
struct AgingPage<'a> {
    index: AgingIndex<'a>,
    page: TimedPage<'a>,
    first: Position,
    /// When the next page began.
    time_max: Millis,
}

impl AgingPage<'_> {
    fn entries(&self) -> Result<&[IndexEntry], PageSlot> {
        Ok(&self.page.entries?[(self.first.0 - self.page.positions.start.0) as usize..])
    }

    fn first_entry(&self) -> Option<IndexEntry> {
        let measured = || Some(self.index.pages.remainder_from(self.first)?.first_entry);
        self.page.entry(self.first).ok().or_else(measured)
    }

    fn bytes(&self) -> u64 {
        match (self.entries(), self.index.pages.page_of(self.first)) {
            _ if self.first == self.page.positions.start => self.page.bytes(),
            (Ok(entries), _) => entries.iter().map(|it| u64::from(it.size())).sum(),
            (Err(_), Some((first, page))) => self.index.pages.live_part(first, page).1,
            (Err(_), None) => unreachable!("the tail is in memory"),
        }
    }

    /// `None` in a history.
    fn store_time(&self, index: Index) -> Option<Millis> {
        let time = self.index.store_times?.time_of(index);
        Some(time.map_or(self.time_max, |it| {
            it.min(self.time_max).max(self.page.time)
        }))
    }

    fn time_of(&self, entry: IndexEntry) -> Millis {
        (self.store_time(entry.index())).unwrap_or_else(|| self.page.time_of(entry))
    }

    fn first_time(&self) -> Millis {
        let unread = || self.store_time(self.index.pages.page_of(self.first)?.1.index_min);
        let known = self.first_entry().map(|entry| self.time_of(entry));
        known.or_else(unread).unwrap_or(self.page.time)
    }

    fn as_run(&self) -> AgedRun {
        let closed = self.index.pages.page_of(self.first);
        let newest = closed.and_then(|(_, page)| self.store_time(page.index_max));
        AgedRun {
            oldest: self.first_time(),
            newest: newest.unwrap_or(self.time_max),
            end: self.page.positions.end,
            bytes: self.bytes(),
        }
    }

    /// Extends the trim by the whole page, if its last message is due.
    fn trim_all(&self, (bounds, total): (TrimBounds, u64), trim: &mut DueTrim) -> bool {
        let run = self.as_run();
        let (last, end) = (Position(run.end.0 - 1), trim.bytes + run.bytes);
        let is_due = bounds.trims(last, run.newest, end.saturating_sub(1)..end, total);
        if is_due {
            (trim.positions.end, trim.bytes) = (run.end, end);
        }
        is_due
    }

    fn trim_entries(
        &self,
        entries: &[IndexEntry],
        (bounds, total): (TrimBounds, u64),
        trim: &mut DueTrim,
    ) {
        for (position, entry) in (self.first.0..).map(Position).zip(entries) {
            let end = trim.bytes + u64::from(entry.size());
            if !bounds.trims(position, self.time_of(*entry), trim.bytes..end, total)
                || position == self.first && self.trim_all((bounds, total), trim)
            {
                return;
            }
            (trim.positions.end, trim.bytes) = (position.next(), end);
        }
    }

    fn trim_unread(&self, slot: PageSlot, (bounds, total): (TrimBounds, u64), trim: &mut DueTrim) {
        if self.trim_all((bounds, total), trim) {
            return;
        }
        let margin = match bounds.size {
            Some(TrimSize::AtLeast(kept) | TrimSize::AtMost(kept)) => kept / SIZE_PARTS,
            None => 0,
        };
        let size = self.first_entry().map_or(1, |entry| entry.size().into());
        let (bytes, total) = (trim.bytes..trim.bytes + size, total.saturating_sub(margin));
        let is_due = bounds.trims(self.first, self.first_time(), bytes, total);
        trim.wanted = is_due.then_some(slot);
    }
}
