//! Decides whether zeros are written ahead of the log's entries.
//!
//! The first write to preallocated space changes the file's block map, which doubles the cost of its
//! sync. Zeros that are written ahead spare the next writes that cost. But those bytes are written
//! twice, so it pays only while writes are small.

/// So many zeros at once, or 1/[`AHEAD_PER_SEGMENT`] of a segment if that is less.
const AHEAD_BYTES: u64 = 128 << 10;
const AHEAD_PER_SEGMENT: u64 = 512;
const SMALL_WRITE_BYTES: u64 = 32 << 10;
/// A larger write counts as this, so that a single one is soon forgotten.
const COUNTED_BYTES_MAX: u64 = 256 << 10;

pub(crate) struct ZerosAhead {
    bytes: u64,
    /// Moving average of the bytes of a write.
    usual: u64,
}

impl ZerosAhead {
    pub fn new(segment_bytes: u64) -> ZerosAhead {
        let bytes = AHEAD_BYTES.min(segment_bytes / AHEAD_PER_SEGMENT);
        ZerosAhead { bytes, usual: 0 }
    }

    /// Records a write. Returns how many zeros should follow it if it reaches unwritten space.
    pub fn after_write(&mut self, bytes: u64) -> u64 {
        self.usual = (15 * self.usual + bytes.min(COUNTED_BYTES_MAX)) / 16;
        match bytes.max(self.usual) <= SMALL_WRITE_BYTES {
            true => self.bytes,
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros_follow_small_writes_unless_large_ones_prevail() {
        let mut zeros = ZerosAhead::new(64 << 20);
        assert_eq!(zeros.after_write(1 << 10), AHEAD_BYTES);
        assert_eq!(zeros.after_write(16 << 20), 0);
        assert_eq!(zeros.after_write(1 << 10), AHEAD_BYTES, "after one large");
        let mut mixed = || zeros.after_write(120 << 10) + zeros.after_write(1 << 10);
        assert_eq!((0..20).map(|_| mixed()).last(), Some(0));
        let small = (0..20).map(|_| zeros.after_write(1 << 10));
        assert_eq!(small.last(), Some(AHEAD_BYTES));
    }
}
