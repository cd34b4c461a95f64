//! Assigns the messages found in the log to their pages and positions.
//!
//! The messages of an owner have consecutive positions in the order in which they were placed. So
//! in a range of complete log entries, one known position determines all others: that of a message
//! on an undamaged page, the first position or the next one. If none is known, the page itself may
//! match only one place, by its range of log entries and its total record size. A page counts as
//! rebuilt exactly only if no other result is possible.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::entry_ranges::EntryRanges;
use super::{
    DECISION_ENTRIES, DamagedOwner, EntrySlotKey, FoundEntry, GAP_MAX, PlacementOrder,
    PlacementStage, RebuildMethod,
};
use crate::id::{Index, Millis, Position};
use crate::index_entry::IndexEntry;
use crate::shard_state::{EntryLookup, IndexPages};

/// What is known about the log.
pub(super) struct KnownEntries<'a> {
    /// Log entries that are complete.
    pub whole: &'a EntryRanges,
    /// Log entries with messages that may or may not have been stored.
    pub undecided: &'a BTreeSet<Index>,
    pub applied: Index,
}

/// Reconstructs the damaged pages of one owner from the messages found for them.
pub(super) struct PageReconstruction<'a> {
    pages: &'a mut IndexPages,
    damaged: DamagedOwner,
    known: &'a KnownEntries<'a>,
    /// Pages that are not rebuilt yet.
    open: BTreeSet<Position>,
    /// The owner loses only its oldest messages, and the others must keep their offsets.
    pub is_aging: bool,
}

#[derive(Default)]
pub(super) struct RebuiltPages {
    pub exact: u64,
    pub still_damaged: BTreeSet<Position>,
    /// The live messages on the pages that are not exact: before, and now.
    pub lived: u64,
    pub redelivered: u64,
}

/// Adjacent pages.
type PageRun = Vec<Position>;

impl<'a> PageReconstruction<'a> {
    pub fn new(
        pages: &'a mut IndexPages,
        owned: DamagedOwner,
        known: &'a KnownEntries<'a>,
    ) -> PageReconstruction<'a> {
        let open = owned.damaged.keys().copied().collect();
        PageReconstruction {
            pages,
            damaged: owned,
            known,
            open,
            is_aging: false,
        }
    }

    pub fn reconstruct(mut self, method: RebuildMethod) -> RebuiltPages {
        let pages = self.open.len() as u64;
        let complete = (method != RebuildMethod::Fill).then(|| self.complete_ranges());
        for log_range in complete.unwrap_or_default() {
            let sequence = self.placed_entries(&log_range);
            while self.align(&sequence, &log_range) || self.place_unique_page(&sequence, &log_range)
            {
            }
        }
        if method == RebuildMethod::Exact {
            return RebuiltPages {
                exact: pages - self.open.len() as u64,
                still_damaged: self.open,
                ..RebuiltPages::default()
            };
        }
        for run in runs(self.pages, &self.open) {
            self.leave_surplus(&run);
            if let Some(entries) = self.all_of(&run) {
                for (first, entries) in split_by_page(self.pages, &run, &entries) {
                    self.put(first, entries.into());
                }
            } else if self.is_aging {
                self.restore_trimmed(&run);
            }
        }
        let exact = pages - self.open.len() as u64;
        let (redelivered, lived) = self.fill_remaining();
        RebuiltPages {
            exact,
            still_damaged: BTreeSet::new(),
            lived,
            redelivered,
        }
    }

    /// The first log entries of these pages may also have messages of earlier ones, which a later batch rebuilds.
    /// Leaves it the oldest messages that do not fit here. It finds them again, because they are in its log entries.
    fn leave_surplus(&mut self, run: &PageRun) {
        if self.damaged.deferred.is_empty() || !self.is_known_after(run[run.len() - 1]) {
            return;
        }
        let found = self.found_for(run);
        let surplus = found.len().saturating_sub(entry_count(self.pages, run));
        for FoundEntry { entry, .. } in &found[..surplus] {
            let mut deferred = self.damaged.deferred.iter();
            if deferred.any(|(first, range)| *first < run[0] && range.contains(&entry.index())) {
                self.damaged.found.remove(&entry.place());
            }
        }
    }

    /// The entries at the live positions of the damaged pages, as far as they are certain. No position changes.
    /// `is_log_intact`: damage hides no live message.
    pub fn certain_entries(mut self, is_log_intact: bool) -> BTreeMap<Position, IndexEntry> {
        let (damaged, mut certain) = (self.open.clone(), BTreeMap::new());
        for log_range in self.complete_ranges() {
            let sequence = self.placed_entries(&log_range);
            while self.align(&sequence, &log_range) || self.place_unique_page(&sequence, &log_range)
            {
            }
            if let Some(start) = self.start(&sequence, &log_range) {
                certain.extend((start..).map(Position).zip(sequence));
            }
        }
        for first in damaged.difference(&self.open) {
            certain.extend(self.pages.live_positions(*first).filter_map(|at| {
                match self.pages.get(at) {
                    EntryLookup::Entry(entry) => Some((at, entry)),
                    EntryLookup::Absent | EntryLookup::Spilled(_) => None,
                }
            }));
        }
        let is_plain = self.damaged.possible.is_empty() && self.known.undecided.is_empty();
        for run in runs(self.pages, &self.open) {
            let live = run.iter().flat_map(|it| self.pages.live_positions(*it));
            let (live, found) = (Vec::from_iter(live), self.found_for(&run));
            // The log has all live messages. So they are known if it has no others, or only trimmed ones.
            let is_known = found.len() == live.len()
                || found.len() > live.len()
                    && self.is_aging
                    && self.pages.before(run[0]).is_none()
                    && self.is_known_after(run[run.len() - 1])
                    && !self.damaged.unreadable;
            if is_known && is_plain && is_log_intact && !found.iter().any(FoundEntry::has_moved) {
                for (at, found) in live.into_iter().rev().zip(found.into_iter().rev()) {
                    certain.entry(at).or_insert(found.entry);
                }
            }
        }
        certain
    }

    fn put(&mut self, first: Position, entries: Box<[IndexEntry]>) {
        for (entry, at) in entries.iter().zip(first.0..) {
            let key = entry.place();
            self.damaged.intact.insert(key, Position(at));
        }
        self.open.remove(&first);
        self.pages.put(first, entries);
    }

    /// Ranges of log entries whose placements are all known.
    fn complete_ranges(&self) -> Vec<RangeInclusive<Index>> {
        if self.damaged.unreadable {
            return Vec::new();
        }
        let mut log_ranges = Vec::new();
        for log_range in self.damaged.log_ranges.iter() {
            for whole in self.known.whole.within(&log_range) {
                let mut from = *whole.start();
                for stray in self.damaged.unattributed.range(whole.clone()) {
                    if from < *stray {
                        log_ranges.push(from..=Index(stray.0 - 1));
                    }
                    from = Index(stray.0 + 1);
                }
                if from <= *whole.end() {
                    log_ranges.push(from..=*whole.end());
                }
            }
        }
        log_ranges
    }

    /// The index entries that these log entries placed, in order.
    fn placed_entries(&self, log_range: &RangeInclusive<Index>) -> Vec<IndexEntry> {
        let placed = |found: &FoundEntry| Some((found.placement?, found.entry));
        let sequence = self.damaged.found.values().filter_map(placed);
        let mut sequence: Vec<(PlacementOrder, IndexEntry)> = sequence
            .filter(|(placement, _)| log_range.contains(&placement.0))
            .collect();
        sequence.sort_unstable_by_key(|(placement, entry)| (*placement, entry.packed_at()));
        sequence.into_iter().map(|(_, entry)| entry).collect()
    }

    /// Rebuilds the pages in a sequence of index entries if one position in it is known. Returns
    /// whether there were any.
    fn align(&mut self, sequence: &[IndexEntry], log_range: &RangeInclusive<Index>) -> bool {
        let Some(start) = self.start(sequence, log_range) else {
            return false;
        };
        let mut made = Vec::new();
        for first in &self.open {
            let from = first
                .0
                .checked_sub(start)
                .and_then(|at| usize::try_from(at).ok());
            let to = from.and_then(|from| from.checked_add(self.pages.length_of(*first)));
            let window = from.zip(to).and_then(|(from, to)| sequence.get(from..to));
            made.extend(window.filter(|w| self.fits(*first, w)).map(|w| (*first, w)));
        }
        for (first, window) in &made {
            self.put(*first, (*window).into());
        }
        !made.is_empty()
    }

    /// The position of the first entry in the sequence; `None` if it is unknown or the known
    /// positions contradict each other.
    fn start(&self, sequence: &[IndexEntry], log_range: &RangeInclusive<Index>) -> Option<u64> {
        let standing = sequence.iter().zip(0..).filter_map(|(entry, at)| {
            let position = self.damaged.intact.get(&entry.place())?;
            Some((*position, at))
        });
        let front = self.pages.next().band().start();
        let is_first = |first: &Position| {
            let of = self.pages.log_range_of(*first);
            of.is_some_and(|of| log_range.contains(of.start()))
        };
        let front = self.open.get(&front).filter(|first| is_first(first));
        let front = front.map(|first| (*first, 0));
        let is_last = self.pages.tail_length() == 0 && log_range.contains(&self.known.applied);
        let next = is_last.then(|| (self.pages.next(), sequence.len() as u64));
        let mut starts = standing
            .chain(front)
            .chain(next)
            .map(|(position, at)| position.0.checked_sub(at));
        let start = starts.next()??;
        starts.all(|other| other == Some(start)).then_some(start)
    }

    /// Rebuilds one page that matches exactly one place in the sequence. Returns whether there was
    /// one.
    fn place_unique_page(
        &mut self,
        sequence: &[IndexEntry],
        log_range: &RangeInclusive<Index>,
    ) -> bool {
        let found = self.open.iter().find_map(|first| {
            let of = self.pages.log_range_of(*first)?;
            if !log_range.contains(of.start()) || !log_range.contains(of.end()) {
                return None;
            }
            let keys = (*of.start(), 0, 0)..=(*of.end(), u16::MAX, u16::MAX);
            let mut found = self.damaged.found.range(keys.clone());
            // A message that may belong to this page was placed by a log entry outside the range.
            let strayed = found.any(|(_, found)| {
                let placement = found.placement;
                placement.is_none_or(|placement| !log_range.contains(&placement.0))
            });
            if strayed || self.damaged.possible.range(keys).next().is_some() {
                return None;
            }
            let from = sequence.iter().position(|e| of.contains(&e.index()))?;
            let to = sequence.iter().rposition(|e| of.contains(&e.index()))?;
            let windows = sequence[from..=to].windows(self.pages.length_of(*first));
            let mut fitting = windows.filter(|window| self.fits(*first, window));
            let only = fitting.next()?;
            fitting.next().is_none().then_some((*first, only))
        });
        if let Some((first, window)) = found {
            self.put(first, window.into());
        }
        found.is_some()
    }

    /// Whether these can be the entries of the page: they match its summary, and none of them is on
    /// another page.
    fn fits(&self, first: Position, window: &[IndexEntry]) -> bool {
        let key = |entry: &IndexEntry| entry.place();
        let stands = |entry: &IndexEntry| self.damaged.intact.contains_key(&key(entry));
        self.pages.resembles(first, window) && !window.iter().any(stands)
    }

    /// The entries of adjacent pages with missing log entries. They are known only if both
    /// neighbours of the pages are known, all their entries are live, and the number of messages
    /// found equals the number of entries.
    fn all_of(&self, run: &PageRun) -> Option<Vec<IndexEntry>> {
        let (front, last) = (run.first()?, run.last()?);
        let is_anchored = self.is_known_before(*front) && self.is_known_after(*last);
        if !is_anchored || self.damaged.unreadable {
            return None;
        }
        let found = self.found_for(run);
        if found.len() != entry_count(self.pages, run) {
            return None;
        }
        // If all entries are live, a wrong order cannot make a live message appear settled.
        let mut firsts = run.iter();
        let all_live = firsts.all(|first| self.pages.is_whole(*first));
        let is_plain = !found.iter().any(FoundEntry::has_moved)
            && self.damaged.possible.is_empty()
            && self.known.undecided.is_empty();
        let entries: Vec<IndexEntry> = found.into_iter().map(|found| found.entry).collect();
        let mut pages = split_by_page(self.pages, run, &entries).into_iter();
        let fits = pages.all(|(first, entries)| self.pages.resembles(first, entries));
        (fits && all_live && is_plain).then_some(entries)
    }

    /// Rebuilds the first pages of a partition or stream, whose trimmed messages the log may have lost. The live
    /// ones are the last that were found.
    fn restore_trimmed(&mut self, run: &PageRun) {
        let (front, last) = (run[0], run[run.len() - 1]);
        let first = self.pages.next_live(Position(0)).unwrap_or(front);
        let end = self.pages.page_range(last).end;
        let live: u64 = run.iter().map(|first| self.pages.live_on(*first)).sum();
        let found = self.found_for(run);
        let is_known = self.is_known_after(last) && !self.damaged.unreadable;
        if first < front || first.0 + live != end.0 || (found.len() as u64) < live || !is_known {
            return;
        }
        let found = &found[found.len() - live as usize..];
        let entries: Vec<IndexEntry> = found.iter().map(|found| found.entry).collect();
        self.open.retain(|first| !(front..end).contains(first));
        self.pages.shorten(front, first);
        let run = [&[first], &run[1..]].concat();
        for (first, entries) in split_by_page(self.pages, &run, &entries) {
            self.pages.put_live(first, entries);
            self.put(first, entries.into());
        }
    }

    /// Whether the entries before this page are known, so that none of them is among the messages
    /// found.
    fn is_known_before(&self, first: Position) -> bool {
        match self.pages.before(first) {
            None => first == first.band().start(),
            Some(before) => !self.open.contains(&before),
        }
    }

    /// The same for the entries after this page.
    fn is_known_after(&self, first: Position) -> bool {
        let (next, _) = self.pages.follows(first);
        next == self.pages.page_range(first).end && !self.open.contains(&next)
    }

    /// The messages found in the log entries of these pages, in order.
    fn found_for(&self, run: &PageRun) -> Vec<FoundEntry> {
        let mut found = messages_in(self.pages, run, &self.damaged.found);
        found.retain(|key, _| !self.damaged.intact.contains_key(key));
        let mut found: Vec<FoundEntry> = found.into_values().collect();
        found.sort_unstable_by_key(FoundEntry::order);
        found
    }

    /// Fills the remaining pages with the messages found for them, all of them live. Messages that
    /// do not fit are appended to the end of the queue. Returns the number of these messages, and
    /// how many were live before.
    fn fill_remaining(self) -> (u64, u64) {
        let PageReconstruction {
            pages,
            damaged: mut owned,
            open,
            known: _,
            is_aging: _,
        } = self;
        let runs = runs(pages, &open);
        let (mut redelivered, mut lived) = (0, 0);
        let mut overflow = Vec::new();
        for run in &runs {
            let possible = messages_in(pages, run, &owned.possible);
            let mut found = messages_in(pages, run, &owned.found);
            for (key, (entry, time)) in possible {
                found
                    .entry(key)
                    .or_insert(FoundEntry::without_placement(entry, time));
            }
            found.retain(|key, _| !owned.intact.contains_key(key));
            for key in found.keys() {
                owned.found.remove(key);
                owned.possible.remove(key);
            }
            found.retain(|key, _| !owned.omitted.contains(key));
            let mut found: Vec<FoundEntry> = found.into_values().collect();
            found.sort_unstable_by_key(FoundEntry::order);
            redelivered += found.len() as u64;
            let spare = found.split_off(found.len().min(entry_count(pages, run)));
            overflow.extend(spare);
            let entries: Vec<IndexEntry> = found.into_iter().map(|found| found.entry).collect();
            for (first, entries) in split_by_page(pages, run, &entries) {
                lived += pages.live_on(first);
                pages.put_live(first, entries);
            }
        }
        overflow.sort_unstable_by_key(FoundEntry::order);
        for found in overflow {
            pages.push(found.entry, found.time);
        }
        (redelivered, lived)
    }
}

/// The log entries that determine the content of a page: those of its messages, those between it
/// and the next known position if the gap is at most [`GAP_MAX`], and [`DECISION_ENTRIES`] more for
/// decisions on transactions, unless those have more than [`GAP_MAX`] further messages of the owner.
pub(super) fn relevant_entries(
    pages: &IndexPages,
    first: Position,
    applied: Index,
) -> Option<RangeInclusive<Index>> {
    let log_range = pages.log_range_of(first)?;
    let (next, log_entry) = pages.follows(first);
    let gap = next.0.saturating_sub(pages.page_range(first).end.0);
    let last = match gap <= GAP_MAX {
        true => log_entry.unwrap_or(applied).max(*log_range.end()),
        false => *log_range.end(),
    };
    let horizon = Position(first.0 + GAP_MAX);
    let far = pages.follows(horizon).1.filter(|_| horizon < pages.next());
    let end = Index(last.0.saturating_add(DECISION_ENTRIES)).min(far.unwrap_or(applied));
    Some(*log_range.start()..=end.max(last).min(applied))
}

/// The items whose messages are in the log entries of these pages.
fn messages_in<T: Clone>(
    pages: &IndexPages,
    run: &PageRun,
    of: &BTreeMap<EntrySlotKey, T>,
) -> BTreeMap<EntrySlotKey, T> {
    let mut named = BTreeMap::new();
    for log_range in run.iter().filter_map(|first| pages.log_range_of(*first)) {
        let keys = (*log_range.start(), 0, 0)..=(*log_range.end(), u16::MAX, u16::MAX);
        named.extend(of.range(keys).map(|(key, what)| (*key, what.clone())));
    }
    named
}

/// The total number of entries in these pages.
fn entry_count(pages: &IndexPages, run: &PageRun) -> usize {
    run.iter().map(|first| pages.length_of(*first)).sum()
}

/// Splits the entries into consecutive pages, filling each one.
fn split_by_page<'e>(
    pages: &IndexPages,
    run: &PageRun,
    entries: &'e [IndexEntry],
) -> Vec<(Position, &'e [IndexEntry])> {
    let mut rest = entries;
    let deal = run.iter().map(|first| {
        let (page, behind) = rest.split_at(pages.length_of(*first).min(rest.len()));
        rest = behind;
        (*first, page)
    });
    deal.collect()
}

fn runs(pages: &IndexPages, open: &BTreeSet<Position>) -> Vec<PageRun> {
    let mut runs: Vec<PageRun> = Vec::new();
    for first in open {
        let follows = |last: &Position| pages.page_range(*last).end == *first;
        match runs
            .last_mut()
            .filter(|run| run.last().is_some_and(follows))
        {
            Some(run) => run.push(*first),
            None => runs.push(vec![*first]),
        }
    }
    runs
}

impl FoundEntry {
    fn without_placement(entry: IndexEntry, time: Millis) -> FoundEntry {
        FoundEntry {
            placement: None,
            entry,
            time,
        }
    }

    /// Whether the message was placed by a later log entry than its own.
    fn has_moved(&self) -> bool {
        self.placement
            .is_some_and(|(index, _, _)| index != self.entry.index())
    }

    /// The placement order if it is known, else the order in the log.
    fn order(&self) -> (PlacementOrder, u16) {
        let written = (
            self.entry.index(),
            PlacementStage::Stored,
            u32::from(self.entry.slot()),
        );
        (self.placement.unwrap_or(written), self.entry.packed_at())
    }
}
