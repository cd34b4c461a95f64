//! Estimates the live bytes of all segments, without reading an index page.
//!
//! Caveats: the bytes of a page are spread over all segments between its first and its last message, and a message
//! counts once for each queue. So an estimate can be far too high or too low. Only 0 is exact.

use broker::id::Index;
use broker::node::Node;
use broker::shard_state::SpanWalk;
use store::SegmentKey;

use super::ledger::SegmentAccount;
use super::pause::STEP_WORK;

/// Shares are fixed-point numbers, so that the same spans always give the same estimate.
const SHARE_BITS: u32 = 40;

pub(super) struct SpaceSurvey {
    walk: SpanWalk,
    /// The complete segments that have entries, with the first and the last one.
    segments: Vec<(SegmentKey, Index, Index)>,
    /// For each of them the entries of all earlier ones, and at the end those of all.
    before: Vec<u64>,
    /// The live bytes per entry in each of them, minus those of the one before.
    steps: Vec<i128>,
    /// The live bytes after the last of them.
    pub newer_bytes: u64,
    pub work: u64,
}

impl SpaceSurvey {
    pub fn new(accounts: &[SegmentAccount]) -> SpaceSurvey {
        let (mut segments, mut before) = (Vec::new(), vec![0]);
        for account in accounts.iter().filter(|it| it.is_complete) {
            if let Some((first, last)) = account.entries {
                before.push(before[segments.len()] + last.0 + 1 - first.0);
                segments.push((account.key, first, last));
            }
        }
        SpaceSurvey {
            walk: SpanWalk::default(),
            steps: vec![0; before.len()],
            segments,
            before,
            newer_bytes: 0,
            work: 0,
        }
    }

    /// Does a bounded part of the work. Returns whether the survey is complete.
    pub fn step(&mut self, node: &Node) -> bool {
        let mut walk = std::mem::take(&mut self.walk);
        let has_more = node.live_spans(&mut walk, &mut |first, last, bytes| {
            self.add(first, last, bytes)
        });
        self.walk = walk;
        self.work += u64::from(has_more) * STEP_WORK;
        !has_more
    }

    /// Takes two searches, whatever the length of the span.
    fn add(&mut self, first: Index, last: Index, mut bytes: u64) {
        self.work += 1;
        let end = self.segments.last().map_or(0, |(.., last)| last.0 + 1);
        if last.0 >= end {
            let newer = u128::from(last.0 + 1 - end.max(first.0));
            let part = (u128::from(bytes) * newer / u128::from(last.0 + 1 - first.0)) as u64;
            self.newer_bytes += part;
            bytes -= part;
        }
        let from = self.segments.partition_point(|(.., end)| *end < first);
        let to = self
            .segments
            .partition_point(|(_, start, _)| *start <= last);
        if from < to {
            let size = self.before[to] - self.before[from];
            let share = ((i128::from(bytes) << SHARE_BITS) / i128::from(size)).max(1);
            self.steps[from] += share;
            self.steps[to] -= share;
        }
    }

    pub fn estimates(&self) -> impl Iterator<Item = (SegmentKey, u64)> + '_ {
        let mut share = 0;
        self.segments
            .iter()
            .enumerate()
            .map(move |(at, (key, ..))| {
                share += self.steps[at];
                let size = u128::from(self.before[at + 1] - self.before[at]);
                (
                    *key,
                    (share as u128 * size).div_ceil(1 << SHARE_BITS) as u64,
                )
            })
    }
}
