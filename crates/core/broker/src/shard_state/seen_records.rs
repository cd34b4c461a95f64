//! The records that a walk has reported, one bit each.

use super::PageOwner;
use crate::id::MessageRef;
use crate::map::IdMap;

/// The lowest six bits of a message's log index. A word has the same slot of 64 adjacent log entries, so the set is
/// dense whether entries have one message or thousands.
const INDEX_SHIFT: u32 = MessageRef::SLOT_MAX.count_ones();
const INDEX_BITS: u64 = 63 << INDEX_SHIFT;

#[derive(Debug, Default)]
pub(super) struct SeenRecords {
    words: IdMap<u64, u64>,
    /// The last new record, if pages hold it.
    last: Option<(PageOwner, MessageRef)>,
}

impl SeenRecords {
    /// Adds a record. Returns whether it is new, or a packed one that goes on in the same holder.
    pub fn insert(&mut self, holder: Option<PageOwner>, message: MessageRef) -> bool {
        let held = holder.map(|holder| (holder, message));
        if held.is_some() && held == self.last {
            return true;
        }
        let word = self
            .words
            .entry(message.as_u64() & !INDEX_BITS)
            .or_default();
        let bit = 1 << (message.index().0 % 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        self.last = held.filter(|_| is_new);
        is_new
    }

    /// In no particular order.
    pub fn iter(&self) -> impl Iterator<Item = MessageRef> + '_ {
        self.words.iter().flat_map(|(first, word)| {
            let bits = (0..64u64).filter(move |bit| word >> bit & 1 == 1);
            bits.filter_map(move |bit| MessageRef::from_u64(first | bit << INDEX_SHIFT))
        })
    }
}
