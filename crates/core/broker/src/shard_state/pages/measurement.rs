//! Measures the messages of a queue for operators: how many bytes they have, and how many are
//! persistent.
//!
//! The messages of the first pages are counted one by one. The bodies of the others are estimated
//! from the sizes of their records, which each page knows. So the result is exact for a queue of up
//! to [`ENTRIES_MAX`] messages whose index is in memory.

use super::{IndexPage, IndexPages, PAGE_ENTRIES};
use crate::index_entry::{EntryFlags, IndexEntry};
use crate::work::{WorkAccount, cost};

/// The number of index entries that one measurement reads.
const ENTRIES_MAX: u64 = 1024;
/// The number of pages that it looks at. Further pages count like the average of these.
const PAGES_MAX: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct IndexMeasurement {
    /// All live messages.
    messages: u64,
    counted: CountedMessages,
    /// Messages of which only the sizes of the records are known.
    estimated: u64,
    estimated_record_bytes: u64,
    /// The memory of the index.
    pub memory_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct CountedMessages {
    messages: u64,
    record_bytes: u64,
    body_bytes: u64,
    persistent: u64,
    persistent_bytes: u64,
}

impl CountedMessages {
    fn add(&mut self, entry: &IndexEntry) {
        let body_size = u64::from(entry.body_size());
        self.messages += 1;
        self.record_bytes += u64::from(entry.size());
        self.body_bytes += body_size;
        if entry.flags().has(EntryFlags::PERSISTENT) {
            self.persistent += 1;
            self.persistent_bytes += body_size;
        }
    }
}

/// `value · part / whole`, or `value` if the whole is 0.
fn scaled(value: u64, part: u64, whole: u64) -> u64 {
    let product = u128::from(value) * u128::from(part);
    product
        .checked_div(u128::from(whole))
        .map_or(value, |scaled| scaled as u64)
}

impl IndexMeasurement {
    /// The total size of the records.
    pub fn record_bytes(&self) -> u64 {
        let known = self.counted.messages + self.estimated;
        let bytes = self.counted.record_bytes + self.estimated_record_bytes;
        scaled(bytes, self.messages, known)
    }

    /// The total size of the bodies.
    pub fn body_bytes(&self) -> u64 {
        let counted = &self.counted;
        let overhead = match counted.messages {
            0 => u64::from(IndexEntry::RECORD_OVERHEAD) * self.estimated,
            messages => {
                let bytes = counted.record_bytes.saturating_sub(counted.body_bytes);
                scaled(bytes, self.estimated, messages)
            }
        };
        let estimated = self.estimated_record_bytes.saturating_sub(overhead);
        let known = counted.messages + self.estimated;
        scaled(counted.body_bytes + estimated, self.messages, known)
    }

    /// The number of persistent messages and the total size of their bodies. If no message could be
    /// counted, all are taken for persistent.
    pub fn persistent(&self) -> (u64, u64) {
        let counted = &self.counted;
        (
            scaled(self.messages, counted.persistent, counted.messages),
            scaled(
                self.body_bytes(),
                counted.persistent_bytes,
                counted.body_bytes,
            ),
        )
    }
}

impl IndexPages {
    /// The size of the live records. Nothing is extrapolated: pages beyond the first [`PAGES_MAX`] count in full.
    pub(crate) fn stored_bytes(&self, work: &WorkAccount) -> u64 {
        let pages = self.closed.values().take(PAGES_MAX);
        work.charge(
            pages.len() as u64 * cost::INDEX_STEP
                + cost::bytes(self.tail.len() * IndexEntry::BYTES),
        );
        let settled: u64 = pages.map(|it| it.bytes - it.live_bytes()).sum();
        let tail: u64 = self.tail_live().map(|it| u64::from(it.size())).sum();
        self.closed_bytes.saturating_sub(settled) + tail
    }

    pub fn measure(&self, measurement: &mut IndexMeasurement) {
        measurement.messages += self.live;
        measurement.memory_bytes += (self.tail.capacity() * IndexEntry::BYTES) as u64;
        self.tail_live()
            .for_each(|entry| measurement.counted.add(entry));
        for page in self.closed.values().take(PAGES_MAX) {
            page.measure(measurement);
        }
        let others = self.closed.len().saturating_sub(PAGES_MAX);
        measurement.memory_bytes += (others * size_of::<IndexPage>()) as u64;
    }
}

impl IndexPage {
    fn measure(&self, measurement: &mut IndexMeasurement) {
        measurement.memory_bytes += size_of::<IndexPage>() as u64;
        if let Some(entries) = &self.entries {
            measurement.memory_bytes += (entries.len() * IndexEntry::BYTES) as u64;
            if measurement.counted.messages + PAGE_ENTRIES as u64 <= ENTRIES_MAX {
                let live = entries.iter().enumerate();
                let live = live.filter(|(at, _)| self.is_live(*at));
                live.for_each(|(_, entry)| measurement.counted.add(entry));
                return;
            }
        }
        measurement.estimated += u64::from(self.live);
        measurement.estimated_record_bytes += self.live_bytes();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Index, Millis, Position};

    /// Messages of 100 bytes, of which every second one is persistent, in records of 150 bytes.
    fn pages(count: u64) -> IndexPages {
        let mut pages = IndexPages::default();
        let size = IndexEntry::split_size(150, 100).unwrap();
        for number in 0..count {
            let flags = match number % 2 {
                0 => EntryFlags::SPLIT_SIZE.with(EntryFlags::PERSISTENT),
                _ => EntryFlags::SPLIT_SIZE,
            };
            pages.push(
                IndexEntry::new(Index(number + 1), 0, flags, size, 0),
                Millis(1),
            );
        }
        pages
    }

    #[test]
    fn bodies_are_measured_whatever_the_number_of_messages() {
        for count in [0, 1, 512, 1000, 5000, 2 * (PAGES_MAX * PAGE_ENTRIES) as u64] {
            let mut pages = pages(count);
            pages.settle_range(Position(0)..Position(count / 10 * 2), &mut Vec::new());
            let live = count - count / 10 * 2;
            let mut measurement = IndexMeasurement::default();
            pages.measure(&mut measurement);
            assert_eq!(measurement.body_bytes(), live * 100, "{count} messages");
            let (persistent, bytes) = measurement.persistent();
            assert_eq!(
                (persistent, bytes),
                (live.div_ceil(2), live.div_ceil(2) * 100)
            );
        }
    }

    #[test]
    fn bodies_are_estimated_if_the_index_is_on_disk() {
        let mut pages = pages(5 * PAGE_ENTRIES as u64);
        pages.close_tail_of(1);
        let mut slots = 0..;
        let spilled = pages.spill(&mut |_| crate::event::PageSlot(slots.next().unwrap()));
        spilled.iter().for_each(|(first, _)| pages.evict(*first));
        let mut measurement = IndexMeasurement::default();
        pages.measure(&mut measurement);
        // 150 bytes less the typical overhead of 128.
        assert_eq!(measurement.body_bytes(), 5 * PAGE_ENTRIES as u64 * 22);
        assert!(measurement.memory_bytes < 5 * 200);
    }
}
