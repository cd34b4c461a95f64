//! The encoding of pages for digests: it does not depend on their boundaries.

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
