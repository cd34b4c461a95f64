//! Blocks of spilled items. A block is written to a file at once, and sorted by key.
//!
//! ```text
//! table, 20 bytes for each item:
//!    0  8  key    8  4  start, counted from the first item    12  4  length    16  4  CRC-32C of key and item
//! CRC-32C of the table, 4 bytes
//! then the items, without gaps
//! ```
//!
//! The table is in the file, too, so that the memory for a written block does not grow with the
//! number of its items.

use std::ops::Range;
use std::sync::Arc;

use crate::format::crc_of;
use crate::loaded_record::RecordBuffer;

/// Size of a line in the table.
const LINE_BYTES: usize = 20;
/// Size of a checksum.
const SUM_BYTES: usize = 4;

/// Has at least one item.
pub struct SpillBlock {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) count: u32,
    pub(super) bytes: Vec<u8>,
}

impl SpillBlock {
    /// Builds a block. The keys must ascend. `None`: there are no items.
    pub fn build(items: &[(u64, &[u8])]) -> Option<SpillBlock> {
        let ((first, _), (last, _)) = (items.first()?, items.last()?);
        let items_bytes: usize = items.iter().map(|(_, item)| item.len()).sum();
        let mut bytes = Vec::with_capacity(table_bytes(number(items.len())) + items_bytes);
        write_table(items, &mut bytes);
        items
            .iter()
            .for_each(|(_, item)| bytes.extend_from_slice(item));
        Some(SpillBlock {
            first: *first,
            last: *last,
            count: number(items.len()),
            bytes,
        })
    }
}

/// A block that is not written yet.
#[derive(Clone)]
pub(super) enum UnwrittenBlock {
    /// The table and the items.
    Built(Arc<Vec<u8>>),
    /// One item with its key. The thread that writes it computes the table.
    Single(u64, RecordBuffer),
}

impl UnwrittenBlock {
    pub fn bytes(&self) -> usize {
        match self {
            UnwrittenBlock::Built(bytes) => bytes.len(),
            UnwrittenBlock::Single(_, item) => table_bytes(1) + (**item).as_ref().len(),
        }
    }

    /// `key` is in the range of the block, which has `count` items.
    pub fn item(&self, count: u32, key: u64) -> Option<&[u8]> {
        match self {
            UnwrittenBlock::Built(bytes) => {
                let (table, items) = bytes.split_at(table_bytes(count));
                items.get(find(table, key)?.range())
            }
            UnwrittenBlock::Single(_, item) => Some((**item).as_ref()),
        }
    }

    pub fn buffer(&self) -> RecordBuffer {
        match self {
            UnwrittenBlock::Built(bytes) => bytes.clone(),
            UnwrittenBlock::Single(_, item) => item.clone(),
        }
    }

    /// The bytes in the file, in two parts.
    pub fn encode(&self) -> (Vec<u8>, &[u8]) {
        let mut table = Vec::new();
        match self {
            UnwrittenBlock::Built(bytes) => (table, bytes),
            UnwrittenBlock::Single(key, item) => {
                let item = (**item).as_ref();
                write_table(&[(*key, item)], &mut table);
                (table, item)
            }
        }
    }
}

fn number(n: usize) -> u32 {
    u32::try_from(n).expect("a block is smaller than 4 GB")
}

/// `bytes` must be empty.
fn write_table(items: &[(u64, &[u8])], bytes: &mut Vec<u8>) {
    let mut start = 0;
    for (key, item) in items {
        bytes.extend_from_slice(&key.to_le_bytes());
        bytes.extend_from_slice(&number(start).to_le_bytes());
        bytes.extend_from_slice(&number(item.len()).to_le_bytes());
        bytes.extend_from_slice(&sum(*key, item).to_le_bytes());
        start += item.len();
    }
    let table_sum = crc_of(&[bytes]);
    bytes.extend_from_slice(&table_sum.to_le_bytes());
}

fn sum(key: u64, item: &[u8]) -> u32 {
    crc_of(&[&key.to_le_bytes(), item])
}

/// A line of the table.
#[derive(Clone, Copy)]
pub(super) struct SpilledItem {
    pub key: u64,
    start: u32,
    length: u32,
    sum: u32,
}

impl SpilledItem {
    fn read(line: &[u8; LINE_BYTES]) -> SpilledItem {
        let number = |at: usize| {
            let [a, b, c, d] = [line[at], line[at + 1], line[at + 2], line[at + 3]];
            u32::from_le_bytes([a, b, c, d])
        };
        SpilledItem {
            key: key_of(line),
            start: number(8),
            length: number(12),
            sum: number(16),
        }
    }

    /// Its position, counted from the first item.
    pub fn range(self) -> Range<usize> {
        let start = self.start as usize;
        start..start + self.length as usize
    }

    /// Whether these bytes are the item. `false`: they are damaged.
    pub fn is_intact(self, item: &[u8]) -> bool {
        sum(self.key, item) == self.sum
    }
}

fn key_of(line: &[u8; LINE_BYTES]) -> u64 {
    let (key, _) = line.split_first_chunk().expect("a line is longer");
    u64::from_le_bytes(*key)
}

/// Size of the table for `count` items, with its checksum.
pub(super) fn table_bytes(count: u32) -> usize {
    count as usize * LINE_BYTES + SUM_BYTES
}

/// `false`: the table is damaged.
pub(super) fn is_table_intact(table: &[u8]) -> bool {
    let parts = table.split_last_chunk::<SUM_BYTES>();
    parts.is_some_and(|(lines, sum)| crc_of(&[lines]).to_le_bytes() == *sum)
}

pub(super) fn find(table: &[u8], key: u64) -> Option<SpilledItem> {
    let (lines, _) = table.as_chunks::<LINE_BYTES>();
    let at = lines.binary_search_by_key(&key, key_of).ok()?;
    Some(SpilledItem::read(&lines[at]))
}

/// The intact items of a block, with their keys.
pub(super) fn items(block: &[u8], count: u32) -> impl Iterator<Item = (u64, &[u8])> {
    let (table, items) = block.split_at(table_bytes(count).min(block.len()));
    let (lines, _) = table.as_chunks::<LINE_BYTES>();
    lines.iter().map(SpilledItem::read).filter_map(|line| {
        let item = items.get(line.range())?;
        line.is_intact(item).then_some((line.key, item))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_found_where_they_were_laid() {
        assert!(SpillBlock::build(&[]).is_none());
        let long = [7; 300];
        let laid: [(u64, &[u8]); 4] = [
            (3, b"abc"),
            (4, b""),
            (u64::MAX - 1, &long),
            (u64::MAX, b"z"),
        ];
        let block = SpillBlock::build(&laid).unwrap();
        assert_eq!((block.first, block.last, block.count), (3, u64::MAX, 4));
        let (table, rest) = block.bytes.split_at(table_bytes(block.count));
        for (key, item) in laid {
            let found = find(table, key).unwrap();
            assert_eq!(&rest[found.range()], item, "{key}");
            assert!(found.is_intact(item));
        }
        assert!(find(table, 2).is_none() && find(table, 5).is_none());
        assert!(items(&block.bytes, block.count).eq(laid));
        // A truncated block returns its complete items.
        let cut = &block.bytes[..block.bytes.len() - 1];
        assert!(items(cut, block.count).eq(laid[..3].iter().copied()));
    }

    #[test]
    fn a_flipped_bit_never_gives_other_items() {
        let laid: [(u64, &[u8]); 3] = [(3, b"abc"), (4, b"de"), (9, b"fgh")];
        let block = SpillBlock::build(&laid).unwrap();
        let lines_end = table_bytes(block.count) - SUM_BYTES;
        for bit in 0..block.bytes.len() * 8 {
            let mut bytes = block.bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let (table, _) = bytes.split_at(table_bytes(block.count));
            assert_eq!(is_table_intact(table), bit / 8 >= table.len(), "bit {bit}");
            let is_sum = (lines_end..table.len()).contains(&(bit / 8));
            let left: Vec<_> = items(&bytes, block.count).collect();
            assert_eq!(left.len(), if is_sum { 3 } else { 2 }, "bit {bit}");
            assert!(left.iter().all(|item| laid.contains(item)), "bit {bit}");
        }
    }
}
