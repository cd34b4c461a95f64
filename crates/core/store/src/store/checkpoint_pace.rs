//! The least time between two checkpoints.
//!
//! A checkpoint frees segments, and only a few of them can wait [to be reused](crate::spare_segments). A log that
//! fills more in a second would get new files for the rest. So its checkpoints come sooner, if they are cheap.

const DISTANCE_MS: u64 = 1000;
const HURRIED_DISTANCE_MS: u64 = 200;
/// Two segments of the usual size.
const HURRIED_LOG_BYTES: u64 = 128 << 20;
const HURRIED_STATE_BYTES_MAX: usize = 64 << 10;

/// `log_bytes` were appended since the last checkpoint, whose state had `state_bytes`.
pub(super) fn distance_ms(log_bytes: u64, state_bytes: usize) -> u64 {
    match log_bytes >= HURRIED_LOG_BYTES && state_bytes <= HURRIED_STATE_BYTES_MAX {
        true => HURRIED_DISTANCE_MS,
        false => DISTANCE_MS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fast_log_with_a_small_state_hurries() {
        assert_eq!(distance_ms(128 << 20, 2000), 200);
        assert_eq!(distance_ms(100 << 20, 2000), 1000);
        assert_eq!(distance_ms(1 << 30, 1 << 20), 1000);
    }
}
