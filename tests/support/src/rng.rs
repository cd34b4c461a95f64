//! Seeded random numbers.

/// SplitMix64. A seed gives the same sequence on every machine and in every version, so a failure can be repeated.
///
/// The product has the same generator as `store::Rng`. Tests around the simulated disk use that one, because the
/// disk takes it as an argument.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    pub fn new(seed: u64) -> Rng {
        Rng(seed)
    }

    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number in `0..limit`. Panics if `limit` is zero.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.next_u64() % limit
    }

    /// A number in `0..length`. Panics if `length` is zero.
    pub fn index(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }

    /// A number in `low..high`, or `low` if both are equal.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below((high - low).max(1))
    }

    /// One of the items. Panics if there are none.
    pub fn choose<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.index(items.len())]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Recorded seeds lose their meaning if this changes.
    #[test]
    fn the_sequence_is_that_of_splitmix64() {
        let mut rng = Rng::new(0);
        assert_eq!(rng.next_u64(), 0xe220_a839_7b1d_cdaf);
        assert_eq!(rng.next_u64(), 0x6e78_9e6a_a1b9_65f4);
        assert_eq!(rng.below(1000), 0x06c4_5d18_8009_454f % 1000);
    }

    #[test]
    fn draws_cover_exactly_their_range() {
        let drawn = |draw: fn(&mut Rng) -> u64| {
            let mut rng = Rng::new(1);
            Vec::from_iter(BTreeSet::from_iter((0..100).map(|_| draw(&mut rng))))
        };
        assert_eq!(drawn(|rng| rng.below(3)), [0, 1, 2]);
        assert_eq!(drawn(|rng| rng.between(5, 7)), [5, 6]);
        assert_eq!(drawn(|rng| rng.between(5, 5)), [5]);
        assert_eq!(drawn(|rng| rng.choose(&[4, 9])), [4, 9]);
    }
}
