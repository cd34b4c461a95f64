//! Sets of positions in a key, to match a part of a pattern at all of them at once. Position `n` is
//! before word `n`; the last position is the end of the key.

use std::collections::BTreeMap;

use super::pattern::{Pattern, words};

/// A bit for each position. It is never empty.
pub(super) struct WordPositions(Vec<u64>);

pub(super) struct KeyWords<'k> {
    count: usize,
    /// Where each word occurs: the blocks of 64 positions that have it, with their bits.
    places: BTreeMap<&'k str, Vec<(usize, u64)>>,
}

impl<'k> KeyWords<'k> {
    pub fn new(key: &'k str) -> KeyWords<'k> {
        let (mut count, mut places) = (0, BTreeMap::<_, Vec<(usize, u64)>>::new());
        let all = words(key).into_iter();
        for word in all.flat_map(|text| text.split(Pattern::SEPARATOR)) {
            let (blocks, bit) = (places.entry(word).or_default(), 1 << (count % 64));
            match blocks.last_mut() {
                Some((block, bits)) if *block == count / 64 => *bits |= bit,
                Some(_) | None => blocks.push((count / 64, bit)),
            }
            count += 1;
        }
        KeyWords { count, places }
    }

    pub fn distinct(&self) -> impl ExactSizeIterator<Item = &'k str> {
        self.places.keys().copied()
    }

    pub fn start(&self) -> WordPositions {
        let mut bits = self.no_bits();
        bits[0] = 1;
        WordPositions(bits)
    }

    pub fn has_end(&self, at: &WordPositions) -> bool {
        at.0[self.count / 64] >> (self.count % 64) != 0
    }

    /// The positions after any number of words.
    pub fn after_many(&self, at: &WordPositions) -> WordPositions {
        let mut bits = self.no_bits();
        if let Some(first) = at.0.iter().position(|block| *block != 0) {
            bits[first..].fill(u64::MAX);
            bits[first] <<= at.0[first].trailing_zeros();
        }
        self.cut_off(&mut bits);
        WordPositions(bits)
    }

    /// The positions after one word, if there are any.
    pub fn after_one(&self, at: &WordPositions) -> Option<WordPositions> {
        self.advanced(at.0.clone())
    }

    /// The positions after this word, if there are any.
    pub fn after_word(&self, at: &WordPositions, word: &str) -> Option<WordPositions> {
        let places = self.places.get(word)?;
        let mut bits = self.no_bits();
        for (block, found) in places {
            bits[*block] = at.0[*block] & found;
        }
        self.advanced(bits)
    }

    fn advanced(&self, mut bits: Vec<u64>) -> Option<WordPositions> {
        let mut carry = 0;
        for block in &mut bits {
            (*block, carry) = (*block << 1 | carry, *block >> 63);
        }
        self.cut_off(&mut bits);
        bits.iter()
            .any(|block| *block != 0)
            .then_some(WordPositions(bits))
    }

    fn no_bits(&self) -> Vec<u64> {
        vec![0; self.count / 64 + 1]
    }

    /// Clears the bits after the end.
    fn cut_off(&self, bits: &mut [u64]) {
        bits[self.count / 64] &= u64::MAX >> (63 - self.count % 64);
    }
}
