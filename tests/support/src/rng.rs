//! Seeded random numbers.

/// A seed gives the same sequence on every machine and in every version, so a failure can be repeated.
///
/// Tests around the simulated disk use `store::Rng`, which the disk takes as an argument. It has the sequence of
/// [`Rng::new`].
#[derive(Clone, Debug)]
pub struct Rng {
    state: u64,
    algorithm: Algorithm,
}

#[derive(Clone, Copy, Debug)]
enum Algorithm {
    SplitMix64,
    Congruential { increment: u64 },
}

impl Rng {
    /// SplitMix64, which new tests should use.
    pub fn new(seed: u64) -> Rng {
        Rng {
            state: seed,
            algorithm: Algorithm::SplitMix64,
        }
    }

    /// A linear congruential generator, for tests whose seeds or expected counts were chosen with it.
    /// Its numbers have only 31 bits.
    pub fn congruential(seed: u64, increment: u64) -> Rng {
        Rng {
            state: seed,
            algorithm: Algorithm::Congruential { increment },
        }
    }

    /// [`Rng::congruential`] with the increment of Knuth's MMIX.
    pub fn mmix(seed: u64) -> Rng {
        Rng::congruential(seed, 1_442_695_040_888_963_407)
    }

    pub fn next_u64(&mut self) -> u64 {
        match self.algorithm {
            Algorithm::SplitMix64 => {
                self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
                let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
                let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
                mixed ^ (mixed >> 31)
            }
            Algorithm::Congruential { increment } => {
                let multiplied = self.state.wrapping_mul(6_364_136_223_846_793_005);
                self.state = multiplied.wrapping_add(increment);
                self.state >> 33
            }
        }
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

    /// `true` with a probability of `1 / chances`.
    pub fn one_in(&mut self, chances: u64) -> bool {
        self.below(chances) == 0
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
    fn the_sequences_are_fixed() {
        let mut rng = Rng::new(0);
        assert_eq!(rng.next_u64(), 0xe220_a839_7b1d_cdaf);
        assert_eq!(rng.next_u64(), 0x6e78_9e6a_a1b9_65f4);
        assert_eq!(rng.below(1000), 0x06c4_5d18_8009_454f % 1000);
        assert_eq!(Rng::mmix(1).next_u64(), 908_834_774);
        assert_eq!(Rng::congruential(1, 1).next_u64(), 740_882_966);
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
