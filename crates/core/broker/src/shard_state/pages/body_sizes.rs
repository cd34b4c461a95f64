//! The body sizes of the messages of a queue that limits them.
//!
//! Caveat: on a page that is not in memory, the size of a message is the mean of the page.

use super::{EntryLookup, IndexPage, IndexPages};
use crate::id::Position;
use crate::index_entry::IndexEntry;

impl IndexPage {
    /// The mean body size, estimated from the mean record size.
    fn body_size_mean(&self) -> u64 {
        let mean = self.bytes / u64::from(self.length);
        mean.saturating_sub(u64::from(IndexEntry::RECORD_OVERHEAD))
    }

    /// The total body size of the live entries from `at` on.
    fn body_bytes(&self, at: usize) -> u64 {
        let live = (at..usize::from(self.length)).filter(|at| self.is_live(*at));
        match &self.entries {
            Some(entries) => live.map(|at| u64::from(entries[at].body_size())).sum(),
            None => live.count() as u64 * self.body_size_mean(),
        }
    }
}

impl IndexPages {
    /// The total body size of the live messages from a position on.
    pub fn body_bytes(&self, from: Position) -> u64 {
        let start = self.page_of(from).map_or(from, |(first, _)| first);
        let closed = self.closed.range(start..);
        let closed =
            closed.map(|(first, page)| page.body_bytes(from.0.saturating_sub(first.0) as usize));
        let at = from.0.saturating_sub(self.tail_first.0) as usize;
        let tail = self.tail.iter().enumerate().skip(at);
        let tail = tail.filter(|(at, _)| !self.tail_settled.get(*at));
        closed.sum::<u64>()
            + tail
                .map(|(_, entry)| u64::from(entry.body_size()))
                .sum::<u64>()
    }

    /// The body size of the message at a live position.
    pub fn body_size(&self, position: Position) -> u64 {
        match (self.get(position), self.page_of(position)) {
            (EntryLookup::Entry(entry), _) => u64::from(entry.body_size()),
            (EntryLookup::Spilled(_), Some((_, page))) => page.body_size_mean(),
            (EntryLookup::Spilled(_) | EntryLookup::Absent, _) => 0,
        }
    }
}
