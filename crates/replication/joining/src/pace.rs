//! The rate limit of a copy.

use std::time::{Duration, Instant};

use crate::message::CHUNK_BYTES_MAX;

/// A chunk is at most this fraction of a second's bytes, so that no pause looks like a failure.
const CHUNKS_PER_SECOND_MIN: u64 = 10;
/// However fast the log grows, a copy keeps this fraction of its limit.
const YIELDING_DIVISOR_MAX: u64 = 4;

/// Spaces chunks evenly. Time without chunks is not made up for.
pub(crate) struct CopyPace {
    limit: u64,
    bytes_per_second: u64,
    /// When the next chunk may begin.
    next: Instant,
}

impl CopyPace {
    pub fn new(bytes_per_second: u64, now: Instant) -> CopyPace {
        CopyPace {
            limit: bytes_per_second,
            bytes_per_second: bytes_per_second.max(1),
            next: now,
        }
    }

    /// Takes off the limit what the log has grown by in `time`: clients need the same disk and cores.
    pub fn yield_to(&mut self, grown_bytes: u64, time: Duration) {
        let growth = (grown_bytes as f64 / time.as_secs_f64()) as u64;
        let least = (self.limit / YIELDING_DIVISOR_MAX).max(1);
        self.bytes_per_second = self.limit.saturating_sub(growth).max(least);
    }

    /// Adds to the limit twice what the log has grown by in `time`, so that each round of a copy takes less than half
    /// as long as the one before.
    pub fn outrun(&mut self, grown_bytes: u64, time: Duration) {
        let twice = (2.0 * grown_bytes as f64 / time.as_secs_f64()) as u64;
        self.bytes_per_second = self.limit.saturating_add(twice).max(1);
    }

    pub fn chunk_bytes(&self) -> u32 {
        let bytes = self.bytes_per_second / CHUNKS_PER_SECOND_MIN;
        bytes.clamp(1, CHUNK_BYTES_MAX.into()) as u32
    }

    /// Counts a chunk, and returns how long to wait before it.
    pub fn delay(&mut self, bytes: u64, now: Instant) -> Duration {
        let begins = self.next.max(now);
        self.next = begins + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        begins - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_outruns_a_log_that_grows_faster_than_the_limit() {
        let mut pace = CopyPace::new(1000, Instant::now());
        for (grown, rate) in [(5000, 21_000), (0, 1000), (u64::MAX, u64::MAX)] {
            pace.outrun(grown, Duration::from_millis(500));
            assert_eq!(pace.bytes_per_second, rate);
        }
    }

    #[test]
    fn the_growth_of_the_log_is_taken_off_the_limit_down_to_a_quarter() {
        let mut pace = CopyPace::new(1000, Instant::now());
        for (grown, rate) in [(50, 900), (5000, 250), (0, 1000), (u64::MAX, 250)] {
            pace.yield_to(grown, Duration::from_millis(500));
            assert_eq!(pace.bytes_per_second, rate);
        }
    }

    #[test]
    fn chunks_are_spaced_by_the_rate_and_idle_time_is_not_made_up_for() {
        let (start, ms) = (Instant::now(), Duration::from_millis);
        let mut pace = CopyPace::new(1000, start);
        assert_eq!(pace.chunk_bytes(), 100);
        assert_eq!(pace.delay(500, start), ms(0));
        assert_eq!(pace.delay(250, start + ms(100)), ms(400));
        assert_eq!(pace.delay(250, start + ms(500)), ms(250));
        assert_eq!(pace.delay(250, start + ms(9000)), ms(0));
        assert_eq!(pace.delay(250, start + ms(9000)), ms(250));
        assert_eq!(CopyPace::new(0, start).chunk_bytes(), 1);
        assert_eq!(
            CopyPace::new(u64::MAX, start).chunk_bytes(),
            CHUNK_BYTES_MAX
        );
    }
}
