//! A bitmap of the settled entries of a page.

use super::PAGE_ENTRIES;
use crate::bytes::{ByteReader, ByteWriter, Undecodable};

const WORDS: usize = PAGE_ENTRIES / 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct PageBits([u64; WORDS]);

impl PageBits {
    pub fn get(&self, at: usize) -> bool {
        self.0[at / 64] >> (at % 64) & 1 == 1
    }

    /// Sets a bit; returns false if it was already set.
    pub fn set(&mut self, at: usize) -> bool {
        let was = self.get(at);
        self.0[at / 64] |= 1 << (at % 64);
        !was
    }

    /// The first clear bit at or after `from`.
    pub fn first_clear(&self, from: usize) -> usize {
        let mut word = from / 64;
        let mut taken = if word < WORDS {
            self.0[word] | !(u64::MAX << (from % 64))
        } else {
            0
        };
        while word < WORDS {
            if taken != u64::MAX {
                return word * 64 + taken.trailing_ones() as usize;
            }
            word += 1;
            taken = if word < WORDS { self.0[word] } else { 0 };
        }
        PAGE_ENTRIES
    }

    /// The last clear bit before `end`.
    pub fn last_clear(&self, end: usize) -> Option<usize> {
        (0..end.div_ceil(64)).rev().find_map(|word| {
            let inside = u64::MAX >> ((word + 1) * 64).saturating_sub(end);
            let highest = (!self.0[word] & inside).checked_ilog2()?;
            Some(word * 64 + highest as usize)
        })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        for word in self.0 {
            out.put_number(word);
        }
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<PageBits, Undecodable> {
        let mut bits = PageBits::default();
        for word in &mut bits.0 {
            *word = reader.number()?;
        }
        Ok(bits)
    }
}
