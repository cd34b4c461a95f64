//! The records of one log entry of the volatile shard, until they are released.
//!
//! If less than a quarter of an entry is live, the rest is copied to a smaller buffer. Otherwise
//! one remaining message could keep eight megabytes in memory.

use std::sync::Arc;

use broker::command_batch::record_ranges;
use broker::event::ShardEntry;
use broker::late_bodies::LateBodies;
use broker::padded_bytes::PaddedBytes;
use broker::shared_bytes::{SharedBuffer, SharedBytes};

/// Smaller entries are never copied.
const SPARSE_BYTES_MIN: usize = 16 << 10;
/// Memory of an entry without its records.
const ENTRY_MEMORY_BYTES: usize = 128;

/// Position of a record in its entry. The length of a released one is 0.
#[derive(Clone, Copy)]
struct VolatileSpan {
    start: u32,
    length: u32,
}

/// State of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EntryAge {
    /// Published recently: fast consumers still need it.
    Recent,
    /// Older, but within the memory budget.
    Kept,
    /// Will be written to disk with the next block.
    Spilling,
}

pub(super) struct VolatileEntry {
    records: Arc<PaddedBytes>,
    /// No record can be read until these are copied.
    late: LateBodies,
    spans: Box<[VolatileSpan]>,
    live: u32,
    live_bytes: usize,
    pub age: EntryAge,
}

/// Copies to a buffer of the exact size. Shrinking in place would leave a hole behind each entry,
/// too small for the next one.
fn copy_exact(records: &[u8]) -> PaddedBytes {
    records.to_vec().into()
}

impl VolatileEntry {
    pub fn new(shard_entry: ShardEntry) -> VolatileEntry {
        let span = |range: std::ops::Range<usize>| VolatileSpan {
            start: range.start as u32,
            length: (range.end - range.start) as u32,
        };
        let mut records = shard_entry.records;
        if records.capacity() / 2 > records.len() {
            records = copy_exact(&records);
        }
        let spans: Box<[VolatileSpan]> = record_ranges(&shard_entry.heads).map(span).collect();
        VolatileEntry {
            live: spans.len() as u32,
            live_bytes: records.len(),
            records: Arc::new(records),
            late: shard_entry.late,
            spans,
            age: EntryAge::Recent,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.live == 0
    }

    pub fn is_filled(&self) -> bool {
        self.late.is_empty()
    }

    /// Copies a slice of the late bodies, and returns its size.
    pub fn fill_slice(&mut self) -> usize {
        let records = Arc::get_mut(&mut self.records).expect("unfilled records are not shared");
        self.late.fill_slice(records)
    }

    /// Whether the entry consists of one large record, which must not be copied.
    pub fn is_one_large(&self) -> bool {
        self.spans.len() == 1 && self.live_bytes >= SharedBytes::LARGE_BYTES
    }

    /// `None` until it is filled.
    pub fn buffer(&self) -> Option<SharedBuffer> {
        self.is_filled()
            .then(|| self.records.clone() as SharedBuffer)
    }

    pub fn memory_bytes(&self) -> usize {
        self.records.capacity() + size_of_val(&*self.spans) + ENTRY_MEMORY_BYTES
    }

    /// Frees unused capacity, because the entry may stay for long.
    pub fn shrink(&mut self) {
        self.age = EntryAge::Kept;
        if self.records.capacity() > self.records.len() && !self.is_one_large() {
            self.records = Arc::new(copy_exact(&self.records));
        }
    }

    pub fn record(&self, slot: u16) -> Option<&[u8]> {
        let span = self.spans.get(usize::from(slot))?;
        // A record is never empty: it begins with its version.
        (span.length > 0 && self.is_filled())
            .then(|| &self.records[span.start as usize..][..span.length as usize])
    }

    /// The records that are not released, by slot.
    pub fn records(&self) -> impl Iterator<Item = (u16, &[u8])> {
        (0..self.spans.len() as u16).filter_map(|slot| Some((slot, self.record(slot)?)))
    }

    pub fn release(&mut self, slot: u16) {
        let Some(span) = self.spans.get_mut(usize::from(slot)) else {
            return;
        };
        let length = std::mem::take(&mut span.length);
        if length == 0 {
            return;
        }
        self.live -= 1;
        self.live_bytes -= length as usize;
        let is_sparse =
            self.records.len() > SPARSE_BYTES_MIN && self.live_bytes < self.records.len() / 4;
        if is_sparse && self.is_filled() {
            self.compact();
        }
    }

    fn compact(&mut self) {
        let mut records = Vec::with_capacity(self.live_bytes);
        for span in self.spans.iter_mut().filter(|span| span.length > 0) {
            let start = records.len() as u32;
            records.extend_from_slice(&self.records[span.start as usize..][..span.length as usize]);
            span.start = start;
        }
        self.records = Arc::new(records.into());
    }
}
