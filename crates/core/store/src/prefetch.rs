//! Brings scattered records into the page cache with few requests, of which several are in flight.
//!
//! ```text
//! rows of the seek table ─▶ headers ─▶ heads ─▶ records      each step for all entries at once
//! ```
//!
//! A gap that is cheaper than [a request](REQUEST_BYTES) is read, too. Where the seek points already show such gaps,
//! the steps are left out, and everything between two points is read.
//!
//! Invariant: this is only advice. It ignores errors, which the read that follows finds again.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::disk::DiskFile;
use crate::disk_account::{DiskAccount, REQUEST_BYTES};
use crate::file_window::{FileWindow, SegmentLocation};
use crate::format::{LOG_ENTRY_HEADER_BYTES, LogEntryHeader};
use crate::ids::RecordId;
use crate::log_entry::RecordHeads;
use crate::segment::{BLOCK_BYTES, EntryBounds, SeekTable};

/// Cloud volumes count a larger request as several.
const REQUEST_BYTES_MAX: u64 = 256 << 10;
/// The page cache is asked about so many places before any work is done.
const PROBES: usize = 3;

/// An entry, and its wanted records in ascending order.
pub(crate) type WantedEntry<'a> = (EntryBounds, &'a [RecordId]);

pub(crate) struct Prefetch<'a> {
    file: Arc<dyn DiskFile>,
    at: SegmentLocation,
    account: &'a DiskAccount,
    /// The last byte of each request in flight, and its price.
    in_flight: VecDeque<(u64, u64)>,
}

impl<'a> Prefetch<'a> {
    pub fn new(file: Arc<dyn DiskFile>, at: SegmentLocation, account: &'a DiskAccount) -> Self {
        Prefetch {
            file,
            at,
            account,
            in_flight: VecDeque::new(),
        }
    }

    /// The entries ascend, and lie in this segment. It returns while the last requests are in flight.
    /// `may_be_dense`: the latest reads were. Then the size of the first record counts as that of all.
    pub fn run(mut self, entries: &[WantedEntry<'_>], may_be_dense: bool) {
        if requests(entries) < 2 || self.is_cached(entries) {
            return;
        }
        let sample = may_be_dense.then(|| self.locate(&[&entries[0]]).into_iter().next());
        let record_bytes = sample.flatten().map_or(0, |it| it.end - it.start);
        let price = |entries: &[WantedEntry<'_>]| {
            let records: usize = entries.iter().map(|(_, ids)| ids.len()).sum();
            requests(entries) * REQUEST_BYTES + records as u64 * record_bytes
        };
        let (mut ranges, mut scattered) = (Vec::new(), Vec::new());
        let mut points = entries.chunk_by(|a, b| a.0.offset == b.0.offset).peekable();
        while let Some(of_point) = points.next() {
            let start = of_point[0].0.offset;
            let next = points.peek().map(|next| next[0].0.offset);
            match next.filter(|next| next.abs_diff(start) <= price(of_point)) {
                Some(next) => ranges.push(start..next),
                None => scattered.extend(of_point),
            }
        }
        ranges.extend(self.locate(&scattered));
        self.fetch(ranges);
    }

    /// Other readers have cached the seek points and the heads, so this asks for places behind them.
    fn is_cached(&self, entries: &[WantedEntry<'_>]) -> bool {
        let mut probed = entries.iter().rev().step_by(entries.len().div_ceil(PROBES));
        probed.all(|(bounds, ids)| {
            let behind = (3 + ids[0].number() % 13) * BLOCK_BYTES;
            self.file
                .is_cached((bounds.offset + behind).min(bounds.end.saturating_sub(1)))
        })
    }

    /// The places of the wanted records.
    fn locate(&mut self, entries: &[&WantedEntry<'_>]) -> Vec<Range<u64>> {
        let window =
            &mut FileWindow::aligned(self.file.clone(), self.at.file(), BLOCK_BYTES as usize);
        let rows = entries.iter().filter_map(|(bounds, _)| bounds.rows);
        self.fetch(
            rows.map(|it| it.offset..it.offset + it.bytes as u64)
                .collect(),
        );
        let starts = Vec::from_iter(entries.iter().map(|(bounds, _)| start_of(bounds, window)));
        self.fetch(starts.iter().map(|at| *at..at + BLOCK_BYTES).collect());
        let found = entries
            .iter()
            .zip(starts)
            .filter_map(|((bounds, ids), start)| {
                let (offset, header) = self.header_of(bounds, start, window)?;
                let start = offset + LOG_ENTRY_HEADER_BYTES as u64;
                Some((
                    start..start + u64::from(header.heads_bytes),
                    header.facts_bytes,
                    *ids,
                ))
            });
        let found = Vec::from_iter(found);
        self.fetch(found.iter().map(|(heads, ..)| heads.clone()).collect());
        let mut records = Vec::new();
        for (heads, facts_bytes, ids) in found {
            let Ok(Some(rest)) = window.bytes(heads.start, (heads.end - heads.start) as usize)
            else {
                continue;
            };
            let (mut end, mut ids) = (heads.end + u64::from(facts_bytes), ids.iter().peekable());
            for head in (RecordHeads { rest }) {
                let start = end;
                end += u64::from(head.record_bytes);
                while ids.next_if(|id| id.slot() < head.slot).is_some() {}
                match ids.peek() {
                    Some(id) if id.slot() == head.slot => records.push(start..end),
                    Some(_) => {}
                    None => break,
                }
            }
        }
        // The heads are not verified.
        let end = entries.first().map_or(0, |(bounds, _)| bounds.end);
        records.retain(|record| record.end <= end);
        records
    }

    /// A longer walk is left to the reader.
    fn header_of(
        &self,
        bounds: &EntryBounds,
        start: u64,
        window: &mut FileWindow,
    ) -> Option<(u64, LogEntryHeader)> {
        let mut offset = start;
        while offset < start + BLOCK_BYTES {
            let (header, _) = self.at.header(window, offset).ok()?;
            if (header.shard, header.index) == (bounds.shard.number(), bounds.index.number()) {
                return Some((offset, header));
            }
            offset += u64::from(header.length);
        }
        None
    }

    fn fetch(&mut self, ranges: Vec<Range<u64>>) {
        for range in joined(ranges) {
            for start in range.clone().step_by(REQUEST_BYTES_MAX as usize) {
                self.announce(start, REQUEST_BYTES_MAX.min(range.end - start));
            }
        }
    }

    /// Waits for earlier requests until this one fits into the window. Two always fit.
    fn announce(&mut self, offset: u64, bytes: u64) {
        let (price, window) = (bytes.max(REQUEST_BYTES), self.account.take_read_window());
        let prices = |all: &VecDeque<(u64, u64)>| all.iter().map(|it| it.1).sum::<u64>();
        while self.in_flight.len() > 1
            && prices(&self.in_flight) + price > window
            && let Some((last, _)) = self.in_flight.pop_front()
        {
            let _ = self.file.read_at(&mut [0], last);
        }
        self.file.announce_read(offset, bytes);
        self.in_flight.push_back((offset + bytes - 1, price));
    }
}

/// The runs of adjacent records.
fn requests(entries: &[WantedEntry<'_>]) -> u64 {
    let runs = |ids: &[RecordId]| ids.chunk_by(|a, b| a.number() + 1 == b.number()).count();
    entries.iter().map(|(_, ids)| runs(ids) as u64).sum()
}

/// The offset of the entry, or of an earlier one that begins in its block.
fn start_of(bounds: &EntryBounds, window: &mut FileWindow) -> u64 {
    let found = bounds.rows.and_then(|rows| {
        let bytes = window.bytes(rows.offset, rows.bytes).ok()??;
        SeekTable::search(bytes, rows.first_block, bounds.shard, bounds.index)
    });
    found.map_or(bounds.offset, |found| found.max(bounds.offset))
}

/// Whole blocks in ascending order, without the gaps that are cheaper than a request.
fn joined(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    ranges.retain(|range| !range.is_empty());
    for range in &mut ranges {
        *range = range.start / BLOCK_BYTES * BLOCK_BYTES..range.end.next_multiple_of(BLOCK_BYTES);
    }
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let joins = next.start <= last.end + REQUEST_BYTES;
        if joins {
            last.end = last.end.max(next.end);
        }
        joins
    });
    ranges
}
