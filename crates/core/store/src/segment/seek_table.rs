//! The seek table of a segment: the first entry that begins in each block of 4 KB.
//!
//! With it, a reader finds a small entry in one block, without a walk over 64 KB. Only the table of
//! the active segment is in memory. A sealed segment stores it as the facts of an entry of shard 127
//! right before the seal, and the term of the seal is the number of rows:
//!
//! ```text
//! one u64 for each block: shard 7 | index 44 | offset in the block 12; zero if no entry begins there
//! ```
//!
//! So the table is copied and deleted with its segment, and releases that do not know it skip it
//! like a mark. Readers fetch single rows, without the entry's checksum. A row is only a hint: it
//! counts if it leads to a valid header of the shard, at or before the wanted entry.
//!
//! A segment has no table if it is small, has only large entries, or ends with a truncation.

use std::ops::Range;

use crate::format::{LOG_ENTRY_HEADER_BYTES, u64_at};
use crate::ids::{LogIndex, LogShard};

pub(crate) const BLOCK_BYTES: u64 = 4 << 10;
const ROW_BYTES: usize = 8;
/// A segment of at most this many blocks has no table.
const SMALL_SEGMENT_BLOCKS: u64 = 16;

#[derive(Clone, Debug)]
pub(crate) enum SeekTable {
    /// The encoded rows of a segment that is not sealed yet.
    Growing(Vec<u8>),
    /// This many rows lie before the seal; zero if the segment has no table.
    Stored(u64),
}

/// Consecutive rows in the file of a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredSeekRows {
    pub first_block: u64,
    pub offset: u64,
    pub bytes: usize,
}

impl SeekTable {
    pub const NONE: SeekTable = SeekTable::Stored(0);

    /// The most bytes that the table's entry takes in a segment of this size.
    pub fn room(segment_bytes: u64) -> u64 {
        match segment_bytes.div_ceil(BLOCK_BYTES) {
            ..=SMALL_SEGMENT_BLOCKS => 0,
            blocks => LOG_ENTRY_HEADER_BYTES as u64 + blocks * ROW_BYTES as u64,
        }
    }

    /// Records an entry at the end of the segment.
    pub fn note(&mut self, shard: LogShard, index: LogIndex, offset: u64) {
        let start = (offset / BLOCK_BYTES) as usize * ROW_BYTES;
        if let SeekTable::Growing(rows) = self
            && rows.len() <= start
        {
            rows.resize(start, 0);
            let row = row_prefix(shard, index) | (offset % BLOCK_BYTES);
            rows.extend_from_slice(&row.to_le_bytes());
        }
    }

    /// The rows and their number, if they locate more entries than the segment's seek points do.
    pub fn worth_storing(&self, points: usize) -> Option<(&[u8], u64)> {
        let SeekTable::Growing(rows) = self else {
            return None;
        };
        let count = (rows.len() / ROW_BYTES) as u64;
        let mut used = decode(rows).filter(|row| *row != 0);
        (count > SMALL_SEGMENT_BLOCKS && used.nth(points).is_some()).then_some((rows, count))
    }

    /// The rows of these blocks that are in memory.
    pub fn resident(&self, blocks: Range<u64>) -> Option<&[u8]> {
        let SeekTable::Growing(rows) = self else {
            return None;
        };
        let end = rows.len().min(blocks.end as usize * ROW_BYTES);
        rows.get(blocks.start as usize * ROW_BYTES..end)
    }

    /// The rows of these blocks in a file whose seal is at the offset `seal`.
    pub fn stored(&self, blocks: Range<u64>, seal: u64) -> Option<StoredSeekRows> {
        let SeekTable::Stored(count) = *self else {
            return None;
        };
        let start = seal.checked_sub(count.checked_mul(ROW_BYTES as u64)?)?;
        let rows = blocks.end.min(count).saturating_sub(blocks.start);
        (rows > 0).then(|| StoredSeekRows {
            first_block: blocks.start,
            offset: start + blocks.start * ROW_BYTES as u64,
            bytes: rows as usize * ROW_BYTES,
        })
    }

    /// The offset of the shard's last entry up to `index` that these rows name.
    pub fn search(rows: &[u8], first_block: u64, shard: LogShard, index: LogIndex) -> Option<u64> {
        let wanted = row_prefix(shard, LogIndex::new(1))..row_prefix(shard, index) + BLOCK_BYTES;
        let blocks = (first_block..).zip(decode(rows));
        let (block, row) = blocks.filter(|(_, row)| wanted.contains(row)).last()?;
        Some(block * BLOCK_BYTES + row % BLOCK_BYTES)
    }
}

fn row_prefix(shard: LogShard, index: LogIndex) -> u64 {
    u64::from(shard.number()) << 56 | index.number() << 12
}

fn decode(rows: &[u8]) -> impl Iterator<Item = u64> {
    rows.chunks_exact(ROW_BYTES).map(|row| u64_at(row, 0))
}
