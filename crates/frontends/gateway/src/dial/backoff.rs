//! The pause between two attempts of a bridge.

use crate::clock::SteadyTime;

const PAUSE_MS_MAX: u64 = 30_000;
/// After a connection that has worked for this long, the pauses begin anew.
const STABLE_MS: u64 = 60_000;

/// Doubles with each failure. Each pause is shortened by up to a quarter at random, so that links
/// which have failed together do not retry together.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    first_ms: u64,
    max_ms: u64,
    next_ms: u64,
    working_since: Option<SteadyTime>,
}

impl Backoff {
    /// Doubles up to 30 s. A longer first pause stays as it is.
    pub fn new(first_ms: u64) -> Backoff {
        Backoff::up_to(first_ms, PAUSE_MS_MAX)
    }

    pub fn up_to(first_ms: u64, max_ms: u64) -> Backoff {
        let first_ms = first_ms.max(1);
        Backoff {
            first_ms,
            max_ms: max_ms.max(first_ms),
            next_ms: first_ms,
            working_since: None,
        }
    }

    /// The link works: it has connected and logged in.
    pub fn succeeded(&mut self, now: SteadyTime) {
        self.working_since.get_or_insert(now);
    }

    /// An attempt or a working link has failed. Returns the time of the next attempt.
    pub fn failed(&mut self, now: SteadyTime, entropy: u64) -> SteadyTime {
        let since = self.working_since.take();
        if since.is_some_and(|since| now.since(since) >= STABLE_MS) {
            self.reset();
        }
        let pause_ms = self.next_ms;
        self.next_ms = pause_ms.saturating_mul(2).min(self.max_ms);
        let jitter_ms = entropy % (pause_ms / 4 + 1);
        now.plus(pause_ms - jitter_ms)
    }

    /// The next pause is the first one again.
    pub fn reset(&mut self) {
        self.next_ms = self.first_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pauses<const N: usize>(backoff: &mut Backoff) -> [u64; N] {
        [(); N].map(|()| backoff.failed(SteadyTime(0), 0).0)
    }

    #[test]
    fn pauses_double_up_to_the_limit() {
        let usual = pauses(&mut Backoff::new(5_000));
        assert_eq!(usual, [5_000, 10_000, 20_000, 30_000, 30_000]);
        assert_eq!(pauses(&mut Backoff::new(90_000)), [90_000; 2]);
        assert_eq!(pauses(&mut Backoff::up_to(0, 3)), [1, 2, 3, 3]);
        assert_eq!(pauses(&mut Backoff::new(u64::MAX)), [u64::MAX; 2]);
    }

    #[test]
    fn only_a_minute_without_failure_resets_the_pause() {
        for (worked_ms, pause_ms) in [(59_999, 4_000), (60_000, 1_000)] {
            let mut backoff = Backoff::new(1_000);
            assert_eq!(pauses(&mut backoff), [1_000, 2_000]);
            backoff.succeeded(SteadyTime(7));
            let now = SteadyTime(7 + worked_ms);
            assert_eq!(backoff.failed(now, 0).since(now), pause_ms);
        }
    }

    #[test]
    fn jitter_takes_at_most_a_quarter() {
        let pause = |entropy| Backoff::new(1_000).failed(SteadyTime(0), entropy).0;
        let all = Vec::from_iter((0..1_000).chain([u64::MAX]).map(pause));
        assert_eq!(all.iter().min(), Some(&750));
        assert_eq!(all.iter().max(), Some(&1_000));
    }
}
