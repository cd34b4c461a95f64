//! The rate limit of a copy.

use std::time::{Duration, Instant};

use crate::message::CHUNK_BYTES_MAX;

/// A chunk is at most this fraction of a second's bytes, so that no pause looks like a failure.
const CHUNKS_PER_SECOND_MIN: u64 = 10;

/// Spaces chunks evenly. Time without chunks is not made up for.
pub(crate) struct CopyPace {
    bytes_per_second: u64,
    /// When the next chunk may begin.
    next: Instant,
}

impl CopyPace {
    pub fn new(bytes_per_second: u64, now: Instant) -> CopyPace {
        CopyPace {
            bytes_per_second: bytes_per_second.max(1),
            next: now,
        }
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
