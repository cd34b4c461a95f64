//! The encoding of pages for digests: it does not depend on their boundaries.

use super::bits::PageBits;
use super::{IndexPage, IndexPages, entries_from};
use crate::bytes::{ByteWriter, Undecodable};
use crate::event::PageSlot;
use crate::id::Position;
use crate::position_set::PositionSet;

impl IndexPages {
    /// The next position, and the live ones as ranges. Reads no entry.
    pub(in crate::shard_state) fn encode_positions(&self, out: &mut Vec<u8>) {
        out.put_number(self.next().0);
        out.put_number(self.live);
        let first = self.next_live_range(Position(0));
        let ranges = std::iter::successors(first, |last| self.next_live_range(last.end));
        PositionSet::from_sorted(ranges).encode(out);
    }

    /// The first live position, the next one, and the number of live ones. Reads no entry.
    pub(in crate::shard_state) fn encode_summary(&self, out: &mut Vec<u8>) {
        out.put_number(self.next_live(Position(0)).unwrap_or(self.next()).0);
        out.put_number(self.next().0);
        out.put_number(self.live);
    }

    /// The live positions up to `last`, descending. Reads no entry.
    pub(in crate::shard_state) fn live_down_from(
        &self,
        last: Position,
    ) -> impl Iterator<Item = Position> {
        let tail = (self.tail_first, self.tail.len(), self.tail_settled);
        let closed = self.closed.range(..=last).rev().map(|(first, page)| {
            let settled = page.settled.as_deref().copied().unwrap_or_default();
            (*first, usize::from(page.length), settled)
        });
        let pages = [tail].into_iter().chain(closed);
        pages.flat_map(
            move |(first, length, settled): (Position, usize, PageBits)| {
                let end = last.0.saturating_add(1).saturating_sub(first.0);
                let highest = settled.last_clear(end.min(length as u64) as usize);
                let live = std::iter::successors(highest, move |at| settled.last_clear(*at));
                live.map(move |at| Position(first.0 + at as u64))
            },
        )
    }

    /// The live entries in the order of their positions.
    pub(in crate::shard_state) fn encode_live_entries(
        &self,
        read: &mut dyn FnMut(PageSlot) -> Option<Vec<u8>>,
        out: &mut Vec<u8>,
    ) -> Result<(), Undecodable> {
        for page in self.closed.values() {
            page.encode_live_entries(read, out)?;
        }
        out.extend(self.tail_live().flat_map(|entry| entry.to_bytes()));
        Ok(())
    }
}

impl IndexPage {
    fn encode_live_entries(
        &self,
        read: &mut dyn FnMut(PageSlot) -> Option<Vec<u8>>,
        out: &mut Vec<u8>,
    ) -> Result<(), Undecodable> {
        let entries = match &self.entries {
            Some(entries) => entries.clone(),
            None => entries_from(&self.slot.and_then(read).ok_or(Undecodable("page"))?)?,
        };
        let live = (0..).zip(entries).filter(|(at, _)| self.is_live(*at));
        out.extend(live.flat_map(|(_, entry)| entry.to_bytes()));
        Ok(())
    }
}
