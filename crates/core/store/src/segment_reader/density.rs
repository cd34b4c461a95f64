//! Decides whether reading ahead in a segment pays.
//!
//! Each wanted record earns twice its size and one block. Reading ahead pays while the records have
//! earned more than the part of the file that they lie in. Two accounts measure that: one for the
//! latest reads, which notices a single backlog at once, and one for all reads of the segment, which
//! notices many queues that each want a small share of the same bytes.

use crate::disk::ReadAhead;
use crate::segment::BLOCK_BYTES;

/// The unit in which visited parts of the file are counted, and the largest buffered read.
pub(crate) const CHUNK_BYTES: u64 = 64 << 10;
/// Reading ahead begins with this credit, which pays for what is read beyond the last record.
const CREDIT_BYTES_MIN: u64 = 256 << 10;
const RECENT_CREDIT_BYTES_MAX: u64 = 2 * CREDIT_BYTES_MIN;

#[derive(Default)]
pub(super) struct ReadDensity {
    /// What the latest records have earned, less the distance that the reads have advanced.
    recent_credit_bytes: u64,
    /// The end of the latest read.
    position: u64,
    earned_bytes: u64,
    /// For each chunk of the file, whether a read has touched it.
    visited: Vec<bool>,
    visited_bytes: u64,
}

impl ReadDensity {
    /// Counts a read of adjacent records, or a visit to an entry's header if there are none.
    pub fn note(&mut self, offset: u64, bytes: u64, records: u64) {
        let (end, earned) = (offset + bytes, 2 * bytes + records * BLOCK_BYTES);
        // A load that continues in an entry goes back to its header first.
        if records > 0 || offset > self.position {
            let distance = offset.abs_diff(self.position);
            let credit = self.recent_credit_bytes.saturating_sub(distance) + earned - bytes;
            self.recent_credit_bytes = credit.min(RECENT_CREDIT_BYTES_MAX);
            self.position = end;
        }
        self.earned_bytes += earned;
        let (first, last) = (
            (offset / CHUNK_BYTES) as usize,
            (end / CHUNK_BYTES) as usize,
        );
        if self.visited.len() <= last {
            self.visited.resize(last + 1, false);
        }
        for chunk in &mut self.visited[first..=last] {
            if !std::mem::replace(chunk, true) {
                self.visited_bytes += CHUNK_BYTES;
            }
        }
    }

    pub fn read_ahead(&self) -> ReadAhead {
        let overall = self.earned_bytes.saturating_sub(self.visited_bytes);
        if overall.max(self.recent_credit_bytes) >= CREDIT_BYTES_MIN {
            ReadAhead::On
        } else {
            ReadAhead::Off
        }
    }
}
