//! Keeps something to a rate per second: publishes, their bytes, or deliveries.
//!
//! The bucket does not store its rate. Each call names it, so a changed limit applies at once. It lends: while it has
//! any part of a token, the caller may take any number, and then waits until they are paid back. So an item that is
//! larger than the bucket still passes.

use crate::id::Millis;

/// An unused bucket holds the tokens of this time. A caller that comes this late loses nothing of its rate.
pub(crate) const BURST_MS: u128 = 100;
/// Tokens are counted in thousandths, so that a millisecond adds a whole number at each rate.
const PARTS: u128 = 1000;

/// The default is a full bucket. A rate of 0 never has a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TokenBucket {
    /// The thousandths of tokens that were missing at `counted_at`.
    missing: u128,
    counted_at: Millis,
}

impl TokenBucket {
    /// How many single tokens may be taken now.
    pub fn available(&self, per_second: u64, now: Millis) -> u64 {
        let size = u128::from(per_second) * BURST_MS;
        let left = size.saturating_sub(self.missing_at(per_second, now));
        left.div_ceil(PARTS) as u64
    }

    /// Takes tokens, also more than are available.
    pub fn take(&mut self, tokens: u64, per_second: u64, now: Millis) {
        self.missing = self.missing_at(per_second, now) + u128::from(tokens) * PARTS;
        self.counted_at = self.counted_at.max(now);
    }

    /// Returns tokens that were taken and not used.
    pub fn give_back(&mut self, tokens: u64) {
        self.missing = self.missing.saturating_sub(u128::from(tokens) * PARTS);
    }

    /// The first time at which a token is available. It may have passed. `None` at a rate of 0.
    pub fn ready_at(&self, per_second: u64) -> Option<Millis> {
        let paid_ms = self.missing.checked_div(u128::from(per_second))?;
        let wait_ms = (paid_ms + 1).saturating_sub(BURST_MS);
        let wait_ms = u64::try_from(wait_ms).unwrap_or(u64::MAX);
        Some(Millis(self.counted_at.0.saturating_add(wait_ms)))
    }

    /// Whether it equals a new bucket, so that its owner can drop it.
    pub fn is_full(&self, per_second: u64, now: Millis) -> bool {
        self.missing_at(per_second, now) == 0
    }

    fn missing_at(&self, per_second: u64, now: Millis) -> u128 {
        let added = u128::from(now.since(self.counted_at)) * u128::from(per_second);
        self.missing.saturating_sub(added)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greedy_caller_gets_the_rate_also_if_it_comes_late() {
        for (rate, late_ms) in [(1, 0), (10, 0), (10, 70), (1_000, 3), (1_000_000, 90)] {
            let (mut bucket, mut now, mut taken) = (TokenBucket::default(), Millis(5_000), 0);
            while now < Millis(105_000) {
                let tokens = bucket.available(rate, now);
                bucket.take(tokens, rate, now);
                taken += tokens;
                let ready = bucket.ready_at(rate).unwrap();
                assert_eq!(bucket.available(rate, Millis(ready.0 - 1)), 0);
                assert!(bucket.available(rate, ready) > 0);
                now = ready.plus(late_ms);
            }
            assert!(taken.abs_diff(rate * 100) <= rate / 10 + 1, "{taken}");
        }
    }

    #[test]
    fn a_large_item_is_paid_back_at_the_current_rate() {
        let mut bucket = TokenBucket::default();
        bucket.take(5_000, 1_000, Millis(0));
        assert_eq!(bucket.ready_at(1_000), Some(Millis(4_901)));
        assert_eq!(bucket.ready_at(100_000), Some(Millis(0)));
        assert_eq!(bucket.ready_at(0), None);
        assert!(!bucket.is_full(1_000, Millis(4_999)) && bucket.is_full(1_000, Millis(5_000)));
    }
}
