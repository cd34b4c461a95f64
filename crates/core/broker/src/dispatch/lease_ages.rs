//! Since when consumers hold messages without settling them.
//!
//! A time for each delivery would cost memory. Instead, each belongs to one of two generations. When
//! all of the older one are settled, the younger one replaces it, and a new one begins with the next
//! delivery. So a single delivery that is never settled stays in the older generation.
//!
//! Deliveries within a second of the older generation belong to it, too: a consumer gets many at once.
//!
//! Caveat: the first delivery of a generation can be older than its time by as much as the consumers
//! need for one generation.

use crate::counters::HeldDeliveries;
use crate::id::Millis;

const AT_ONCE_MS: u64 = 1000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct LeaseGeneration(bool);

#[derive(Debug, Default)]
pub(super) struct LeaseAges {
    /// Unsettled deliveries by generation.
    counts: [u64; 2],
    older: LeaseGeneration,
    /// When the older generation became the older one.
    older_since: Millis,
    /// The last delivery.
    last: Millis,
}

impl LeaseGeneration {
    fn other(self) -> LeaseGeneration {
        LeaseGeneration(!self.0)
    }
}

impl LeaseAges {
    /// The number of unsettled deliveries.
    pub fn total(&self) -> u64 {
        self.counts[0] + self.counts[1]
    }

    fn count(&self, generation: LeaseGeneration) -> u64 {
        self.counts[usize::from(generation.0)]
    }

    /// The generation of a delivery that begins now.
    pub fn begin(&mut self, now: Millis) -> LeaseGeneration {
        if self.count(self.older) == 0 {
            self.older = self.older.other();
            self.older_since = match self.count(self.older) {
                0 => now,
                _ => self.last,
            };
        }
        self.last = now;
        match now.since(self.older_since) < AT_ONCE_MS {
            true => self.older,
            false => self.older.other(),
        }
    }

    pub fn add(&mut self, generation: LeaseGeneration) {
        self.counts[usize::from(generation.0)] += 1;
    }

    pub fn remove(&mut self, generation: LeaseGeneration) {
        self.counts[usize::from(generation.0)] -= 1;
    }

    /// The deliveries that have been unsettled for the longest time.
    pub fn oldest(&self) -> Option<HeldDeliveries> {
        let generations = [
            (self.older, self.older_since),
            (self.older.other(), self.last),
        ];
        let held = generations.map(|(generation, since)| HeldDeliveries {
            messages: self.count(generation),
            since,
        });
        held.into_iter().find(|held| held.messages > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_that_is_never_settled_has_an_age() {
        let mut ages = LeaseAges::default();
        let deliver = |ages: &mut LeaseAges, at| {
            let generation = ages.begin(Millis(at));
            ages.add(generation);
            generation
        };
        assert_eq!(ages.oldest(), None);
        for at in 1..100 {
            let generation = deliver(&mut ages, at);
            ages.remove(generation);
        }
        assert_eq!((ages.total(), ages.oldest()), (0, None));
        deliver(&mut ages, 100);
        // The others are settled, at most ten later.
        let mut prompt: std::collections::VecDeque<_> =
            (101..111).map(|at| deliver(&mut ages, at)).collect();
        for at in 111..10_000 {
            prompt.push_back(deliver(&mut ages, at));
            ages.remove(prompt.pop_front().unwrap());
        }
        let oldest = ages.oldest().unwrap();
        assert_eq!((ages.total(), oldest.messages), (11, 1));
        assert!((100..=120).contains(&oldest.since.0), "{oldest:?}");
    }
}
