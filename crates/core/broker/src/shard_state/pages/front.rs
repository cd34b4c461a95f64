//! The front of an index that loses only its oldest messages: that of a partition, a stream or a history.
//!
//! Trimmed entries leave the tail. A closed page never changes, so the rest of the first one is measured whenever its
//! entries are in memory. That measurement is in no checkpoint. Until it is repeated, it is an upper bound.

use super::bits::PageBits;
use super::{EntryLookup, IndexPage, IndexPages};
use crate::event::PageSlot;
use crate::id::{Index, Position};
use crate::index_entry::IndexEntry;

/// The live entries of the first closed page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PageRemainder {
    /// The position of the first of them.
    pub first: Position,
    pub first_entry: IndexEntry,
    pub index_min: Index,
    pub bytes: u64,
}

impl IndexPages {
    /// Call it after a trim, and when the first page was loaded.
    pub(in crate::shard_state) fn measure_front(&mut self) {
        let Some((first, page)) = self.closed.first_key_value() else {
            self.remainder = None;
            return self.drop_trimmed_of_tail();
        };
        let entries = page.entries.iter().flatten().enumerate();
        let live = entries.filter(|(at, _)| page.is_live(*at));
        let each = live.map(|(at, entry)| PageRemainder {
            first: Position(first.0 + at as u64),
            first_entry: *entry,
            index_min: entry.index(),
            bytes: entry.size().into(),
        });
        let all = each.reduce(|all, next| PageRemainder {
            index_min: all.index_min.min(next.index_min),
            bytes: all.bytes + next.bytes,
            ..all
        });
        if let Some(all) = all {
            self.remainder = Some(Box::new(all));
        }
    }

    fn drop_trimmed_of_tail(&mut self) {
        let trimmed = self.tail.len() - usize::from(self.tail_live);
        if trimmed == self.tail_settled.first_clear(0) {
            self.tail.drain(..trimmed);
            self.tail_first.0 += trimmed as u64;
            self.tail_settled = PageBits::default();
        }
    }

    /// The first page, if it was trimmed on disk and must be loaded to measure its rest.
    pub(in crate::shard_state) fn unmeasured_front(&self) -> Option<PageSlot> {
        let first = self.next_live(Position(0))?;
        let EntryLookup::Spilled(slot) = self.get(first) else {
            return None;
        };
        (!self.is_whole(first) && self.remainder_from(first).is_none()).then_some(slot)
    }

    /// The measurement, if the first live entry was at this position then.
    pub(super) fn remainder_from(&self, first: Position) -> Option<&PageRemainder> {
        self.remainder.as_deref().filter(|it| it.first == first)
    }

    /// The oldest log entry and the size of the live records of a closed page, as far as they are known.
    pub(super) fn live_part(&self, first: Position, page: &IndexPage) -> (Index, u64) {
        match self.remainder_of(first, page) {
            Some(rest) => (rest.index_min, rest.bytes),
            None => (page.index_min, page.live_bytes()),
        }
    }

    /// The last measurement of the page at `first`.
    pub(super) fn remainder_of(&self, first: Position, page: &IndexPage) -> Option<&PageRemainder> {
        let remainder = self.remainder.as_deref();
        remainder.filter(|it| (first..page.end(first)).contains(&it.first))
    }
}
