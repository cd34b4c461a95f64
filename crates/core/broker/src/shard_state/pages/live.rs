//! Finds which records the live index entries still need.

use std::ops::RangeInclusive;

use super::{IndexPage, IndexPages};
use crate::event::PageSlot;
use crate::id::{Index, Position};
use crate::index_entry::IndexEntry;

/// How a scan of index entries ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::shard_state) enum LiveScanResult {
    /// All entries were scanned.
    End,
    /// The limit for one step was reached; continue at this position.
    Pause(Position),
    /// The page at this position must be read first.
    Unread(Position, PageSlot),
}

impl IndexPage {
    /// The size of the live records of this page, estimated from its mean record size.
    pub(super) fn live_bytes(&self) -> u64 {
        self.bytes * u64::from(self.live) / u64::from(self.length)
    }

    pub(super) fn is_live(&self, at: usize) -> bool {
        !self.settled.as_ref().is_some_and(|bits| bits.get(at))
    }
}

impl IndexPages {
    /// The first log entry from `from` on that may have a live message. Looks only at the newest pages,
    /// so it can miss the messages of a transaction that was open for long.
    pub fn first_live_index(&self, from: Index) -> Option<Index> {
        let closed = self.closed.values().rev();
        let closed = closed.take_while(|page| page.index_max >= from);
        closed
            .last()
            .map(|page| page.index_min.max(from))
            .or_else(|| {
                let older = self.tail.partition_point(|entry| entry.index() < from);
                let at = (older < self.tail.len()).then(|| self.tail_settled.first_clear(older))?;
                let live = self.tail.get(at)?;
                Some(live.index().max(from))
            })
    }

    /// Reports for each page the first and last log entry of its messages and the estimated size of
    /// its live records. Examines at most `looks` pages, and reads no entry of a closed page.
    pub(in crate::shard_state) fn live_spans(
        &self,
        from: Position,
        pages_left: &mut u32,
        report: &mut dyn FnMut(Index, Index, u64),
    ) -> LiveScanResult {
        for (first, page) in self.closed.range(from..) {
            if *pages_left == 0 {
                return LiveScanResult::Pause(*first);
            }
            *pages_left -= 1;
            let (index_min, bytes) = self.live_part(*first, page);
            report(index_min, page.index_max, bytes);
        }
        *pages_left = pages_left.saturating_sub(1);
        for entry in self.tail_live() {
            report(entry.index(), entry.index(), u64::from(entry.size()));
        }
        LiveScanResult::End
    }

    pub(super) fn tail_live(&self) -> impl Iterator<Item = &IndexEntry> + '_ {
        let tail = self.tail.iter().enumerate();
        tail.filter(|(at, _)| !self.tail_settled.get(*at))
            .map(|(_, entry)| entry)
    }

    /// Reports the live index entries that refer to a range of log entries, starting with the page
    /// at `from`. Each page reduces `looks` by one.
    pub(in crate::shard_state) fn live_between(
        &self,
        from: Position,
        log_range: &RangeInclusive<Index>,
        pages_left: &mut u32,
        report: &mut dyn FnMut(IndexEntry),
    ) -> LiveScanResult {
        for (first, page) in self.closed.range(from..) {
            if *pages_left == 0 {
                return LiveScanResult::Pause(*first);
            }
            *pages_left -= 1;
            if page.index_max < *log_range.start() || page.index_min > *log_range.end() {
                continue;
            }
            match (&page.entries, page.slot) {
                (Some(entries), _) => page.live_of(entries, log_range, report),
                (None, Some(slot)) => return LiveScanResult::Unread(*first, slot),
                (None, None) => unreachable!("a page lies in memory or in the page file"),
            }
        }
        *pages_left = pages_left.saturating_sub(1);
        let tail = self
            .tail_live()
            .filter(|entry| log_range.contains(&entry.index()));
        tail.for_each(|entry| report(*entry));
        LiveScanResult::End
    }

    /// The same for one page that was read. Does nothing if the page was removed or rewritten
    /// meanwhile.
    pub(in crate::shard_state) fn live_in_page(
        &self,
        (first, slot): (Position, PageSlot),
        entries: &[IndexEntry],
        log_range: &RangeInclusive<Index>,
        report: &mut dyn FnMut(IndexEntry),
    ) {
        let page = self
            .closed
            .get(&first)
            .filter(|page| page.slot == Some(slot));
        if let Some(page) = page {
            page.live_of(entries, log_range, report);
        }
    }
}

impl IndexPage {
    fn live_of(
        &self,
        entries: &[IndexEntry],
        log_range: &RangeInclusive<Index>,
        report: &mut dyn FnMut(IndexEntry),
    ) {
        for (at, entry) in entries.iter().enumerate() {
            if self.is_live(at) && log_range.contains(&entry.index()) {
                report(*entry);
            }
        }
    }
}
