//! Finds the position of a message in a partition by its place in the log, so that positions need
//! not be stored per message.

use super::{EntryLookup, IndexPages};
use crate::event::PageSlot;
use crate::id::{Index, Position};
use crate::index_entry::IndexEntry;

/// The position of a message in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MessagePosition {
    At(Position),
    /// Removed by retention, or never stored in this partition.
    Absent,
    /// This page must be loaded first.
    Spilled(PageSlot),
}

impl IndexPages {
    /// Finds the position of a message. The index entries of a partition are in log order. This
    /// holds even for a transaction in several log entries, which is stored when it is decided,
    /// because no other message is stored between them.
    pub fn locate(&self, index: Index, slot: u16) -> MessagePosition {
        let place = |entry: &IndexEntry| (entry.index(), entry.slot());
        let position = |first: Position, entries: &[IndexEntry]| {
            let at = entries.binary_search_by_key(&(index, slot), place);
            let at = at.map(|at| Position(first.0 + at as u64));
            match at {
                Ok(at) if self.get(at) != EntryLookup::Absent => MessagePosition::At(at),
                Ok(_) | Err(_) => MessagePosition::Absent,
            }
        };
        if self
            .tail
            .first()
            .is_some_and(|first| place(first) <= (index, slot))
        {
            return position(self.tail_first, &self.tail);
        }
        // The messages of one log entry may be on several pages.
        for (first, page) in self.closed.range(self.page_up_to(index)..) {
            if page.index_min > index {
                break;
            }
            let entries = match (&page.entries, page.slot) {
                (Some(entries), _) => entries,
                (None, Some(slot)) => return MessagePosition::Spilled(slot),
                (None, None) => unreachable!("a page lies in memory or in the page file"),
            };
            if entries
                .last()
                .is_some_and(|last| place(last) >= (index, slot))
            {
                return position(*first, entries);
            }
        }
        MessagePosition::Absent
    }

    /// The end of the pages whose last log entry is before `index`.
    fn page_up_to(&self, index: Index) -> Position {
        let earlier = self.last_page_where(|page| page.index_max < index);
        earlier.map_or(Position(0), |(first, page)| page.end(first))
    }

    /// The oldest log entry with a message in this partition.
    pub fn first_index(&self) -> Option<Index> {
        let closed = self
            .closed
            .first_key_value()
            .map(|(_, page)| page.index_min);
        closed.or_else(|| self.tail.first().map(|entry| entry.index()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Millis;
    use crate::index_entry::EntryFlags;

    /// Log entries of 300 messages; every third message is in another partition.
    fn filled(log_entries: u64) -> IndexPages {
        let mut pages = IndexPages::default();
        for index in 1..=log_entries {
            for slot in (0..300).filter(|slot| slot % 3 > 0) {
                let entry = IndexEntry::new(Index(index), slot, EntryFlags::default(), 1, 0);
                pages.push(entry, Millis(index));
            }
        }
        pages
    }

    #[test]
    fn every_message_is_found_at_its_position() {
        let mut pages = filled(40);
        let mut position = 0;
        for index in 1..=40 {
            for slot in 0..300 {
                let found = pages.locate(Index(index), slot);
                if slot % 3 == 0 {
                    assert_eq!(found, MessagePosition::Absent, "{index} {slot}");
                    continue;
                }
                assert_eq!(
                    found,
                    MessagePosition::At(Position(position)),
                    "{index} {slot}"
                );
                position += 1;
            }
        }
        assert_eq!(pages.locate(Index(41), 1), MessagePosition::Absent);
        assert_eq!(pages.first_index(), Some(Index(1)));

        // Retention removes whole pages, then part of one.
        pages.settle_range(Position(0)..Position(1030), &mut Vec::new());
        assert_eq!(pages.locate(Index(1), 1), MessagePosition::Absent);
        assert_eq!(pages.locate(Index(6), 44), MessagePosition::Absent);
        assert_eq!(
            pages.locate(Index(6), 46),
            MessagePosition::At(Position(1030))
        );
        assert_eq!(pages.first_index(), Some(Index(6)));
    }

    #[test]
    fn a_spilled_page_is_requested() {
        let mut pages = filled(40);
        let mut written = Vec::new();
        let spilled = pages.spill(&mut |page| {
            written.push(page);
            PageSlot(written.len() as u64)
        });
        for (first, _) in &spilled {
            pages.evict(*first);
        }
        // This page has the last messages of the log entry; its first messages are on the page
        // before.
        assert_eq!(
            pages.locate(Index(3), 1),
            MessagePosition::Spilled(PageSlot(1))
        );
        let Some((first, slot)) = spilled.first().copied() else {
            panic!("there were full pages");
        };
        let entries = super::super::entries_from(&written[slot.0 as usize - 1]).unwrap();
        pages.loaded(first, entries).unwrap();
        assert_eq!(
            pages.locate(Index(3), 1),
            MessagePosition::At(Position(400))
        );
        assert_eq!(
            pages.locate(Index(3), 299),
            MessagePosition::Spilled(PageSlot(2))
        );
    }
}
