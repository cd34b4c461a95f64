//! The [histories](crate::queue_history) of the queues of the log shard.
//!
//! A history loses messages only at its front. Its size is the difference of two sums that only grow, so it does not
//! depend on where pages begin.
//!
//! Caveat: a repair drops a damaged page. Its messages count in the size until they would have been trimmed.

mod fact;
mod replays;

use std::ops::Bound;

use super::{AgingIndex, DueTrim, IndexPages, PageOwner, ShardState, TimedPage};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::event::PageSlot;
use crate::id::{Millis, Position, QueueId};
use crate::queue_history::HistorySize;
pub use fact::{HistoryTrim, QueueHistoryFact};
pub(crate) use replays::ReplayTable;

#[derive(Default)]
pub(crate) struct QueueHistory {
    pub(super) pages: IndexPages,
    /// When the newest message was settled.
    last_time: Millis,
    /// The sizes of all records that were ever added, and trimmed.
    added_bytes: u64,
    trimmed_bytes: u64,
}

impl QueueHistory {
    /// The position of the oldest message, or of the next one.
    pub fn first(&self) -> Position {
        self.next_from(Position(0))
    }

    /// The position that the next message gets.
    pub fn end(&self) -> Position {
        self.pages.next()
    }

    /// The first message at or after this position, or the end.
    pub fn next_from(&self, from: Position) -> Position {
        self.pages.next_live(from).unwrap_or(self.end())
    }

    /// The page with this position, and the later ones.
    pub fn pages_from(&self, from: Position) -> impl Iterator<Item = TimedPage<'_>> {
        self.pages.timed_pages(from)
    }

    pub fn is_empty(&self) -> bool {
        self.pages.live() == 0
    }

    pub fn bytes(&self) -> u64 {
        self.added_bytes.saturating_sub(self.trimmed_bytes)
    }

    pub fn size(&self) -> HistorySize {
        HistorySize {
            messages: self.pages.live(),
            bytes: self.bytes(),
            oldest: self.aging().oldest_time(),
        }
    }

    /// The first message that was settled at this time or later, or the end. Fails with the page to load.
    pub fn position_at(&self, time: Millis) -> Result<Position, PageSlot> {
        if time > self.last_time {
            return Ok(self.end());
        }
        let Some(page) = self.pages.timed_page_before(time) else {
            return Ok(self.first());
        };
        let earlier = page.entries?.partition_point(|it| page.time_of(*it) < time);
        Ok(self.next_from(Position(page.positions.start.0 + earlier as u64)))
    }

    pub(super) fn aging(&self) -> AgingIndex<'_> {
        AgingIndex {
            pages: &self.pages,
            store_times: None,
            last_time: self.last_time,
        }
    }

    pub(super) fn logged_trim(&self, trim: &DueTrim) -> HistoryTrim {
        let left = self.aging().bytes() - trim.bytes;
        HistoryTrim {
            below: trim.positions.end,
            bytes: self.added_bytes.saturating_sub(left),
        }
    }

    fn trim(&mut self, trim: HistoryTrim, freed: &mut Vec<PageSlot>) {
        self.pages.settle_range(Position(0)..trim.below, freed);
        self.trimmed_bytes = match self.is_empty() {
            true => self.added_bytes,
            false => self.trimmed_bytes.max(trim.bytes),
        };
    }

    /// Positions continue, so that a page that is being read for the old messages fits no new ones.
    fn clear(&mut self, freed: &mut Vec<PageSlot>) {
        let (below, bytes) = (self.end(), self.added_bytes);
        self.trim(HistoryTrim { below, bytes }, freed);
    }

    fn encode_sums(&self, out: &mut Vec<u8>) {
        out.put_number(self.last_time.0);
        out.put_number(self.added_bytes);
        out.put_number(self.trimmed_bytes);
    }

    /// For digests.
    pub(super) fn encode_summary(&self, out: &mut Vec<u8>) {
        self.pages.encode_summary(out);
        self.encode_sums(out);
    }
}

impl ShardState {
    /// `None` unless the queue has ever kept a message.
    pub(crate) fn history(&self, queue: QueueId) -> Option<&QueueHistory> {
        self.histories.get(&queue)
    }

    /// In order, after `last`; all if it is `None`.
    pub(crate) fn histories_after(
        &self,
        last: Option<QueueId>,
    ) -> impl Iterator<Item = (QueueId, &QueueHistory)> {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let histories = self.histories.range((from, Bound::Unbounded));
        histories.map(|(queue, history)| (*queue, history))
    }

    /// Whether any queue keeps a history.
    #[inline]
    pub(crate) fn keeps_histories(&self) -> bool {
        !self.keeping_history.is_empty()
    }

    /// `None` if the queue keeps no history.
    pub fn history_size(&self, queue: QueueId) -> Option<HistorySize> {
        let size = || self.history(queue).map(QueueHistory::size);
        let keeps = self.keeping_history.contains(&queue);
        keeps.then(|| size().unwrap_or_default())
    }

    pub(crate) fn replays(&self) -> &ReplayTable {
        &self.replays
    }

    pub(super) fn apply_history(&mut self, fact: &QueueHistoryFact) {
        match fact {
            QueueHistoryFact::Kept { queue, entries } => {
                if self.keeping_history.contains(queue) {
                    let history = self.histories.entry(*queue).or_default();
                    let sizes = entries.iter().map(|entry| u64::from(entry.size()));
                    history.added_bytes += sizes.sum::<u64>();
                    history.last_time = self.time;
                    history.pages.push_timed(entries.iter().copied(), self.time);
                }
            }
            QueueHistoryFact::Trimmed { queue, trim } => {
                if let Some(history) = self.histories.get_mut(queue) {
                    history.trim(*trim, &mut self.freed);
                    self.measure_front(PageOwner::History(*queue));
                }
            }
            QueueHistoryFact::ReplayStarted { number, order } => {
                self.replays.started(*number, order, self.time);
            }
            QueueHistoryFact::ReplayAdvanced { number, progress } => {
                self.replays.advanced(*number, *progress);
            }
            QueueHistoryFact::ReplayEnded { number, end } => {
                self.replays.ended(*number, *end, self.time);
            }
        }
    }

    /// A queue has got other options, or was deleted.
    pub(super) fn configure_history(&mut self, id: QueueId) {
        let queue = self.queues.get(&id);
        if queue.is_some_and(|queue| queue.keeps_history()) {
            self.keeping_history.insert(id);
            return;
        }
        self.keeping_history.remove(&id);
        if let Some(history) = self.histories.get_mut(&id) {
            history.clear(&mut self.freed);
        }
        if queue.is_none() {
            self.histories.remove(&id);
        }
    }

    /// Drops the messages of a damaged page, and returns their number.
    pub(super) fn drop_history_page(&mut self, queue: QueueId, first: Position) -> u64 {
        self.histories.get_mut(&queue).map_or(0, |history| {
            let positions = history.pages.page_range(first);
            let dropped = history.pages.settle_range(positions, &mut self.freed);
            if history.is_empty() {
                history.clear(&mut self.freed);
            }
            dropped
        })
    }

    pub(super) fn encode_histories(&self, out: &mut Vec<u8>) {
        out.put_number(self.histories.len() as u64);
        for (queue, history) in &self.histories {
            out.put_number(queue.0);
            history.pages.encode(out);
            history.encode_sums(out);
        }
    }

    pub(super) fn decode_histories(
        &mut self,
        reader: &mut ByteReader<'_>,
    ) -> Result<(), Undecodable> {
        for _ in 0..reader.count()? {
            let queue = QueueId::decode(reader)?;
            let history = QueueHistory {
                pages: IndexPages::decode(reader)?,
                last_time: Millis(reader.number()?),
                added_bytes: reader.number()?,
                trimmed_bytes: reader.number()?,
            };
            let (owner, pages) = (PageOwner::History(queue), history.pages.spilled());
            self.spilled
                .extend(pages.map(|(at, slot)| (slot, (owner, at))));
            self.histories.insert(queue, history);
        }
        Ok(())
    }
}
