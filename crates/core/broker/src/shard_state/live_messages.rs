//! Finds the live messages of the log: compaction must keep them.
//!
//! A walk visits everything that holds messages, at most [`PAGES_EXAMINED_MAX`] pages per step,
//! while the shard state keeps changing. It may report messages that were settled meanwhile: they
//! are harmless garbage. It must not miss messages that moved. So it visits the holders in the
//! order in which messages move: open transactions, timers from the coarsest to the finest, then
//! queues, partitions, histories and retained messages. Any other message that is stored during the walk has a
//! record of its own, in a log entry newer than those the walk covers.
//!
//! Caveat: a [`SpanWalk`] counts a message in several queues once for each.

use std::ops::RangeInclusive;

use super::pages::LiveScanResult;
use super::seen_records::SeenRecords;
use super::{IndexPages, PageOwner, ShardState};
use crate::band::Band;
use crate::event::PageSlot;
use crate::id::{Index, MessageRef, Position, QueueId};
use crate::index_entry::IndexEntry;

/// One step examines at most this many pages.
const PAGES_EXAMINED_MAX: u32 = 256;
/// One step reports at most this many retained messages.
const RETAINED_MAX: usize = 16_384;

/// Gets a holder, a message and the size of its record. Retained messages and open transactions have no pages.
pub type HeldReport<'a> = &'a mut dyn FnMut(Option<PageOwner>, MessageRef, u32);

/// The current position of a walk.
#[derive(Debug, Default)]
struct WalkPosition {
    begun: bool,
    /// The holder of the pages that are being examined; `None` at the end.
    owner: Option<PageOwner>,
    position: Position,
    /// The next retained message, once the walk has reached them.
    retained: Option<MessageRef>,
}

/// A walk that estimates the live bytes per range of log entries, without reading a page.
#[derive(Debug, Default)]
pub struct SpanWalk {
    walk_position: WalkPosition,
}

/// A walk that reports every live message in a range of log entries, for the first of its holders.
#[derive(Debug)]
pub struct LiveWalk {
    walk_position: WalkPosition,
    entries: RangeInclusive<Index>,
    requested_page: Option<PageSlot>,
    seen: SeenRecords,
}

/// The result of one step of a walk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LiveWalkStep {
    /// Call again for the next step.
    More,
    /// This page must be read first; pass it to [`ShardState::live_page`].
    Page(PageSlot),
    Done,
}

impl LiveWalk {
    pub fn new(log_range: RangeInclusive<Index>) -> LiveWalk {
        LiveWalk {
            walk_position: WalkPosition::default(),
            entries: log_range,
            requested_page: None,
            seen: SeenRecords::default(),
        }
    }

    /// All that it has reported, each record once and in no particular order.
    pub fn messages(&self) -> impl Iterator<Item = MessageRef> + '_ {
        self.seen.iter()
    }

    /// Runs a step, and passes on only the records that are new to this walk.
    fn each_once<T>(
        &mut self,
        report: &mut dyn FnMut(MessageRef, u32),
        step: impl FnOnce(&mut LiveWalk, HeldReport<'_>) -> T,
    ) -> T {
        let mut seen = std::mem::take(&mut self.seen);
        let result = step(self, &mut |holder, message, size| {
            if seen.insert(holder, message) {
                report(message, size);
            }
        });
        self.seen = seen;
        result
    }
}

impl ShardState {
    /// The number of pages in the page file that have live entries.
    pub fn stored_pages(&self) -> usize {
        self.spilled.len().saturating_sub(self.freed.len())
    }

    /// Reports ranges of live messages: the first and last log entry, and the size of the records,
    /// estimated from the mean size in their page. Returns `false` at the end.
    pub fn live_spans(
        &self,
        walk: &mut SpanWalk,
        report: &mut dyn FnMut(Index, Index, u64),
    ) -> bool {
        let cursor = &mut walk.walk_position;
        if !cursor.begun {
            for (index, _, head) in self.prepared.values().flatten() {
                report(*index, *index, u64::from(head.size));
            }
        }
        let mut pages_left = PAGES_EXAMINED_MAX;
        while pages_left > 0
            && let Some(owner) = self.owner_at(cursor)
        {
            let result = self.pages(owner).map_or(LiveScanResult::End, |pages| {
                pages.live_spans(cursor.position, &mut pages_left, report)
            });
            match result {
                LiveScanResult::Pause(position) => cursor.position = position,
                LiveScanResult::End | LiveScanResult::Unread(..) => self.next_owner(cursor),
            }
        }
        let report = &mut |message: MessageRef, size: u32| {
            report(message.index(), message.index(), size.into());
        };
        cursor.owner.is_some() || self.live_retained(cursor, &(Index(0)..=self.applied), report)
    }

    /// Reports live messages and the sizes of their records.
    pub fn live_messages(
        &self,
        walk: &mut LiveWalk,
        report: &mut dyn FnMut(MessageRef, u32),
    ) -> LiveWalkStep {
        walk.each_once(report, |walk, report| self.held_messages(walk, report))
    }

    /// Like [`ShardState::live_messages`], but reports a message for each of its holders.
    pub fn held_messages(&self, walk: &mut LiveWalk, report: HeldReport<'_>) -> LiveWalkStep {
        if let Some(slot) = walk.requested_page {
            return LiveWalkStep::Page(slot);
        }
        let cursor = &mut walk.walk_position;
        if !cursor.begun {
            let prepared = self.prepared.values().flatten();
            for (index, slot, head) in prepared.filter(|(index, ..)| walk.entries.contains(index)) {
                report(None, MessageRef::new(self.shard, *index, *slot), head.size);
            }
        }
        let mut pages_left = PAGES_EXAMINED_MAX;
        while pages_left > 0
            && let Some(owner) = self.owner_at(cursor)
        {
            let report = &mut |entry: IndexEntry| {
                report(Some(owner), entry.message(self.shard), entry.size())
            };
            let result = self.pages(owner).map_or(LiveScanResult::End, |pages| {
                pages.live_between(cursor.position, &walk.entries, &mut pages_left, report)
            });
            match result {
                LiveScanResult::Pause(position) => cursor.position = position,
                LiveScanResult::Unread(position, slot) => {
                    cursor.position = position;
                    walk.requested_page = Some(slot);
                    return LiveWalkStep::Page(slot);
                }
                LiveScanResult::End => self.next_owner(cursor),
            }
        }
        let report = &mut |message, size| report(None, message, size);
        match cursor.owner.is_some() || self.live_retained(cursor, &walk.entries, report) {
            true => LiveWalkStep::More,
            false => LiveWalkStep::Done,
        }
    }

    /// Reports the next retained messages in a range of log entries. Returns `false` at the end.
    fn live_retained(
        &self,
        cursor: &mut WalkPosition,
        entries: &RangeInclusive<Index>,
        report: &mut dyn FnMut(MessageRef, u32),
    ) -> bool {
        let first = MessageRef::new(self.shard, *entries.start(), 0);
        let messages = self
            .retained
            .messages_from(cursor.retained.unwrap_or(first));
        let mut messages = messages.take_while(|(message, _)| message.index() <= *entries.end());
        for (message, size) in messages.by_ref().take(RETAINED_MAX) {
            report(message, size);
        }
        cursor.retained = messages.next().map(|(message, _)| message);
        cursor.retained.is_some()
    }

    /// Processes the page that the walk requested, and continues after it.
    pub fn live_page(
        &self,
        walk: &mut LiveWalk,
        entries: &[IndexEntry],
        report: &mut dyn FnMut(MessageRef, u32),
    ) {
        walk.each_once(report, |walk, report| self.held_page(walk, entries, report));
    }

    /// The same for [`ShardState::held_messages`].
    pub fn held_page(&self, walk: &mut LiveWalk, entries: &[IndexEntry], report: HeldReport<'_>) {
        let Some(slot) = walk.requested_page.take() else {
            return;
        };
        let cursor = &mut walk.walk_position;
        let pages = cursor.owner.and_then(|owner| self.pages(owner));
        if let Some(pages) = pages {
            let report = &mut |entry: IndexEntry| {
                report(cursor.owner, entry.message(self.shard), entry.size());
            };
            pages.live_in_page((cursor.position, slot), entries, &walk.entries, report);
        }
        cursor.position = cursor.position.next();
    }

    /// The holder of the current pages.
    fn owner_at(&self, cursor: &mut WalkPosition) -> Option<PageOwner> {
        if !cursor.begun {
            cursor.begun = true;
            self.next_owner(cursor);
        }
        cursor.owner
    }

    fn next_owner(&self, cursor: &mut WalkPosition) {
        cursor.position = Position(0);
        let timer = match cursor.owner {
            None => self.timers.before(None),
            Some(PageOwner::Timer(bucket)) => self.timers.before(Some(bucket)),
            Some(PageOwner::Queue(..) | PageOwner::Partition(_) | PageOwner::History(_)) => None,
        };
        if let Some(bucket) = timer {
            cursor.owner = Some(PageOwner::Timer(bucket));
            return;
        }
        let next = match cursor.owner {
            None | Some(PageOwner::Timer(_)) => {
                self.queues.next_id(None).map(|id| (id, Band::FIRST))
            }
            Some(PageOwner::Queue(id, band)) => self.next_band(id, band),
            Some(PageOwner::Partition(_) | PageOwner::History(_)) => None,
        };
        if let Some((queue, band)) = next {
            cursor.owner = Some(PageOwner::Queue(queue, band));
            return;
        }
        let history_after = |last| Some(PageOwner::History(self.histories_after(last).next()?.0));
        let partition_after = |last| match self.partitions_after(last).next() {
            Some((partition, _)) => Some(PageOwner::Partition(partition)),
            None => history_after(None),
        };
        cursor.owner = match cursor.owner {
            None | Some(PageOwner::Timer(_) | PageOwner::Queue(..)) => partition_after(None),
            Some(PageOwner::Partition(partition)) => partition_after(Some(partition)),
            Some(PageOwner::History(queue)) => history_after(Some(queue)),
        };
    }

    /// The next band of this queue, or else the first one of the next queue.
    fn next_band(&self, id: QueueId, last: Band) -> Option<(QueueId, Band)> {
        let bands = self.queue(id).into_iter().flat_map(|it| it.pages.lower());
        match bands.map(|(band, _)| band).filter(|it| *it > last).min() {
            Some(band) => Some((id, band)),
            None => Some((self.queues.next_id(Some(id))?, Band::FIRST)),
        }
    }

    pub(super) fn pages(&self, of: PageOwner) -> Option<&IndexPages> {
        match of {
            PageOwner::Queue(id, band) => self.queues.get(&id)?.pages.get(band),
            PageOwner::Partition(id) => self.partitions.get(&id).map(|p| &p.pages),
            PageOwner::Timer(bucket) => self.timers.bucket(bucket),
            PageOwner::History(id) => self.histories.get(&id).map(|it| &it.pages),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::command_batch::{Destinations, IndexSummary, MessageHead};
    use crate::id::{AddressId, Millis, PartitionId, ShardId};
    use crate::index_entry::EntryFlags;
    use crate::shard_state::{PAGE_ENTRIES, QueueState, entries_from};

    fn entry(index: u64) -> IndexEntry {
        let size = 100 + index as u32 % 7;
        IndexEntry::new(Index(index), 0, EntryFlags::PERSISTENT, size, 0)
    }

    fn first_band(queue: &mut QueueState) -> &mut IndexPages {
        queue.pages.get_mut(Band::FIRST).unwrap()
    }

    /// Queues that share messages, a partition, timers on several levels and an open transaction.
    /// Full pages are in the page file.
    fn filled(pages: &mut BTreeMap<PageSlot, Vec<u8>>) -> ShardState {
        let mut state = ShardState::new(ShardId::LOG);
        for index in 1..=6_000 {
            let entry = entry(index);
            for queue in [3, 900].into_iter().filter(|queue| index % queue == 0) {
                let queue = state.queues.get_or_default(QueueId(queue));
                first_band(queue).push(entry, Millis(index));
            }
            let partition = PartitionId {
                address: AddressId(4),
                number: 1,
            };
            if index % 5 == 0 {
                let partition = state.partitions.get_or_default(partition);
                partition.pages.push(entry, Millis(index));
            }
            if index % 11 == 0 {
                state
                    .timers
                    .schedule(Millis(index * index * index), entry, Millis(index));
            }
        }
        let head = MessageHead {
            size: 120,
            summary: IndexSummary::default(),
            destinations: Destinations::none(),
        };
        state
            .prepared
            .insert(1, vec![(Index(2), 0, head.clone()), (Index(4000), 0, head)]);
        let mut next = 0;
        state.spill(&mut |bytes| {
            next += 1;
            pages.insert(PageSlot(next), bytes);
            PageSlot(next)
        });
        let all: Vec<_> = state.spilled.values().copied().collect();
        all.into_iter()
            .for_each(|(owner, first)| state.evict(owner, first));
        state
    }

    /// Walks to the end; `change` modifies the shard state between the steps.
    fn walk(
        state: &mut ShardState,
        pages: &BTreeMap<PageSlot, Vec<u8>>,
        log_range: RangeInclusive<Index>,
        mut change: impl FnMut(&mut ShardState),
    ) -> (BTreeSet<u64>, usize) {
        let mut walk = LiveWalk::new(log_range);
        let (mut found, mut read) = (BTreeSet::new(), 0);
        loop {
            let report = &mut |message: MessageRef, _| {
                found.insert(message.index().0);
            };
            match state.live_messages(&mut walk, report) {
                LiveWalkStep::More => {}
                LiveWalkStep::Page(slot) => {
                    read += 1;
                    let entries = entries_from(&pages[&slot]).unwrap();
                    state.live_page(&mut walk, &entries, report);
                }
                LiveWalkStep::Done => return (found, read),
            }
            change(state);
        }
    }

    #[test]
    fn exactly_the_live_messages_of_the_range_are_found() {
        let mut pages = BTreeMap::new();
        let mut state = filled(&mut pages);
        let is_live = |index: &u64| {
            [2, 4000].contains(index) || [3, 5, 11].iter().any(|part| index.is_multiple_of(*part))
        };
        for (first, last) in [(1, 6000), (1, 1), (3, 3), (2500, 3100), (5990, 9000)] {
            let (found, read) = walk(&mut state, &pages, Index(first)..=Index(last), |_| ());
            let wanted: BTreeSet<u64> = (first..=last.min(6000)).filter(is_live).collect();
            assert_eq!(found, wanted, "{first} to {last}");
            assert!(
                read < pages.len() || last - first > 5000,
                "{read} pages were read"
            );
        }
    }

    #[test]
    fn settled_messages_are_skipped_and_moved_ones_are_found() {
        let mut pages = BTreeMap::new();
        let mut state = filled(&mut pages);
        let mut freed = Vec::new();
        let queue = state.queues.get_mut(&QueueId(3)).unwrap();
        first_band(queue).settle_range(Position(0)..Position(1000), &mut freed);
        let id = *state.partitions.keys().next().unwrap();
        let partition = state.partitions.get_mut(&id).unwrap();
        partition
            .pages
            .settle_range(Position(0)..Position(1200), &mut freed);
        let carry = |state: &mut ShardState| {
            // An open transaction is committed, and coarse buckets are rescheduled to finer ones.
            for (index, _, head) in state.prepared.remove(&1).unwrap_or_default() {
                let entry = IndexEntry::new(index, 0, EntryFlags::PERSISTENT, head.size, 0);
                let queue = state.queues.get_or_default(QueueId(3));
                first_band(queue).push(entry, Millis(9999));
            }
            let buckets: Vec<_> = state.timers.all().map(|(bucket, _)| bucket).collect();
            for bucket in buckets.into_iter().filter(|bucket| !bucket.is_finest()) {
                let entries = state
                    .timers
                    .bucket(bucket)
                    .map_or(0, |pages| pages.next().0);
                for at in 0..entries.min(PAGE_ENTRIES as u64) {
                    let of = state
                        .timers
                        .bucket(bucket)
                        .map(|pages| pages.get(Position(at)));
                    if let Some(crate::shard_state::EntryLookup::Entry(entry)) = of {
                        let (timers, freed) = (&mut state.timers, &mut state.freed);
                        timers.reschedule(bucket, Position(at), &[entry], freed);
                    }
                }
            }
        };
        let (found, _) = walk(&mut state, &pages, Index(1)..=Index(6000), carry);
        let stays = |index: &u64| {
            [2, 4000].contains(index)
                || index.is_multiple_of(11)
                || index.is_multiple_of(900)
                || index.is_multiple_of(3) && *index > 3000
        };
        let wanted: BTreeSet<u64> = (1..=6000).filter(stays).collect();
        assert_eq!(&found & &wanted, wanted);
        assert!(
            !found.contains(&3) && !found.contains(&5),
            "settled before the walk"
        );
    }

    #[test]
    fn a_walk_takes_the_bands_of_many_queues_in_steps_even_if_its_queue_is_deleted() {
        let mut state = ShardState::new(ShardId::LOG);
        for index in 3..3003 {
            let band = Band((index % 3 * 2) as u8);
            let bands = &mut state.queues.get_or_default(QueueId(index / 3 * 5)).pages;
            let pages = bands.get_or_insert_with(band, || IndexPages::starting_at(band.start()));
            pages.push(entry(index), Millis(1));
        }
        let (mut walk, mut left) = (SpanWalk::default(), BTreeSet::from_iter(3..3003));
        let mut before = left.len();
        while state.live_spans(&mut walk, &mut |first, _, _| assert!(left.remove(&first.0))) {
            assert!(before - left.len() <= PAGES_EXAMINED_MAX as usize);
            if let Some(PageOwner::Queue(id, _)) = walk.walk_position.owner {
                state.queues.remove(&id);
                left.retain(|index| index / 3 * 5 != id.0);
            }
            before = left.len();
        }
        assert_eq!(left, BTreeSet::new());
    }

    #[test]
    fn live_bytes_are_estimated_without_reading_pages() {
        let mut pages = BTreeMap::new();
        let state = filled(&mut pages);
        let (mut walk, mut total, mut steps) = (SpanWalk::default(), 0, 1);
        while state.live_spans(&mut walk, &mut |first, last, bytes| {
            assert!(first <= last);
            total += bytes;
        }) {
            steps += 1;
        }
        // Full pages are estimated by their mean record size, which is exact while all of their
        // messages are live.
        let sizes = (1..=6000u64).map(|index| {
            let parts = [3, 900, 5, 11].iter().filter(|part| index % **part == 0);
            parts.count() as u64 * (100 + index % 7)
        });
        assert_eq!((total, steps), (sizes.sum::<u64>() + 240, 2));
    }
}
