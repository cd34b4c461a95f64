//! Decides whether zeros are written ahead of the log's entries.
//!
//! The first write to preallocated space changes the file's block map. Its sync then also commits the file system's
//! journal, and waits for the disk three times. Zeros that are written ahead spare the next writes that cost. But
//! those bytes are written twice, so it pays only while a write takes less time than the disk's latency.

/// Zeros for so many usual writes at once, within these bounds, and at most 1/[`AHEAD_PER_SEGMENT`] of a segment.
const AHEAD_WRITES: u64 = 16;
const AHEAD_BYTES_MIN: u64 = 128 << 10;
const AHEAD_PER_SEGMENT: u64 = 128;
/// It pays for such writes on every disk, because the journal also costs CPU time.
const SMALL_WRITE_BYTES: u64 = 32 << 10;
/// A larger write counts as this, so that a single one is soon forgotten.
const COUNTED_BYTES_MAX: u64 = 256 << 10;

pub(crate) struct ZerosAhead {
    bytes_max: u64,
    last: u64,
    /// Moving average of the bytes of a write.
    usual: u64,
}

impl ZerosAhead {
    pub fn new(segment_bytes: u64) -> ZerosAhead {
        ZerosAhead {
            bytes_max: segment_bytes / AHEAD_PER_SEGMENT,
            last: 0,
            usual: 0,
        }
    }

    pub fn note_write(&mut self, bytes: u64) {
        self.last = bytes;
        self.usual = (15 * self.usual + bytes.min(COUNTED_BYTES_MAX)) / 16;
    }

    /// How many zeros should follow that write if it reaches unwritten space.
    pub fn wanted(&self, bytes_within_latency: u64) -> u64 {
        let small = SMALL_WRITE_BYTES.max(bytes_within_latency / 2);
        match self.last.max(self.usual) <= small {
            true => self
                .bytes_max
                .min(AHEAD_BYTES_MIN.max(AHEAD_WRITES * self.usual)),
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_write(zeros: &mut ZerosAhead, bytes: u64) -> u64 {
        zeros.note_write(bytes);
        zeros.wanted(0)
    }

    #[test]
    fn zeros_follow_small_writes_unless_large_ones_prevail() {
        let zeros = &mut ZerosAhead::new(64 << 20);
        assert_eq!(after_write(zeros, 1 << 10), AHEAD_BYTES_MIN);
        assert_eq!(after_write(zeros, 16 << 20), 0);
        assert!(after_write(zeros, 1 << 10) > 0, "after one large");
        let mut mixed = || after_write(zeros, 120 << 10) + after_write(zeros, 1 << 10);
        assert_eq!((0..20).map(|_| mixed()).last(), Some(0));
        let small = (0..20).map(|_| after_write(zeros, 1 << 10));
        assert!(small.last() > Some(0));
    }

    #[test]
    fn a_disk_with_more_latency_gets_them_for_larger_writes() {
        let zeros = &mut ZerosAhead::new(64 << 20);
        (0..50).for_each(|_| zeros.note_write(60 << 10));
        assert_eq!(
            [zeros.wanted(50_000), zeros.wanted(160_000)],
            [0, 512 << 10]
        );
    }
}
