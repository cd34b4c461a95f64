//! Lists the live records of adjacent segments. That measures them exactly, and tells compaction what to copy.

use broker::bytes::Undecodable;
use broker::id::{Index, MessageRef};
use broker::node::Node;
use broker::shard_state::{LiveWalk, LiveWalkStep, PAGE_ENTRIES};
use store::{RecordId, SegmentKey};

use super::ledger::SegmentAccount;
use super::pause::STEP_WORK;

/// The head of a record that has one destination.
const HEAD_BYTES: u64 = 24;
/// The header of a log entry, and its padding.
const ENTRY_BYTES: u64 = 108;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ListingPurpose {
    Measure,
    Compact,
}

pub(super) struct LiveListing {
    pub purpose: ListingPurpose,
    pub run: Vec<SegmentKey>,
    /// The tag of the page that it waits for.
    pub page_tag: Option<u64>,
    walk: LiveWalk,
    sizes: ListedSizes,
}

struct ListedSizes {
    /// For each segment the last entry up to its end, and what a copy of its live records would take.
    segments: Vec<(Index, u64)>,
    last: Option<MessageRef>,
    work: u64,
}

impl LiveListing {
    pub fn new(run: &[SegmentAccount], purpose: ListingPurpose) -> LiveListing {
        let (first, last) = entries_of(run);
        let ends = run.iter().scan(Index(0), |end, account| {
            *end = account.entries.map_or(*end, |(_, last)| last);
            Some((*end, 0))
        });
        LiveListing {
            purpose,
            run: run.iter().map(|account| account.key).collect(),
            page_tag: None,
            walk: LiveWalk::new(first..=last),
            sizes: ListedSizes {
                segments: ends.collect(),
                last: None,
                work: 0,
            },
        }
    }

    pub fn step(&mut self, node: &Node) -> LiveWalkStep {
        let step = node.live_messages(&mut self.walk, &mut |message, bytes| {
            self.sizes.add(message, bytes)
        });
        self.sizes.work += match step {
            LiveWalkStep::More => STEP_WORK,
            LiveWalkStep::Page(_) => PAGE_ENTRIES as u64,
            LiveWalkStep::Done => 0,
        };
        step
    }

    /// Takes the page that the last step has asked for.
    pub fn page_loaded(&mut self, node: &Node, page: &[u8]) -> Result<(), Undecodable> {
        node.live_page(&mut self.walk, page, &mut |message, bytes| {
            self.sizes.add(message, bytes)
        })
    }

    pub fn work(&self) -> u64 {
        self.sizes.work
    }

    pub fn sizes(&self) -> impl Iterator<Item = (SegmentKey, u64)> + '_ {
        let sizes = self.sizes.segments.iter().map(|(_, bytes)| *bytes);
        self.run.iter().copied().zip(sizes)
    }

    /// The live records of some of the listed segments.
    pub fn records(&self, part: &[SegmentAccount]) -> Vec<RecordId> {
        assert!(
            part.iter().all(|it| self.run.contains(&it.key)),
            "only listed segments are compacted"
        );
        let (first, last) = entries_of(part);
        let messages = self
            .walk
            .messages()
            .filter(|it| (first..=last).contains(&it.index()));
        messages
            .filter_map(|it| RecordId::from_number(it.as_u64()))
            .collect()
    }
}

impl ListedSizes {
    fn add(&mut self, message: MessageRef, bytes: u32) {
        // The messages of a packed record follow each other, each with its share of the size.
        let overhead = match self.last.replace(message) {
            Some(last) if last == message => 0,
            Some(last) if last.index() == message.index() => HEAD_BYTES,
            Some(_) | None => HEAD_BYTES + ENTRY_BYTES,
        };
        let at = self
            .segments
            .partition_point(|(end, _)| *end < message.index());
        self.segments[at].1 += u64::from(bytes) + overhead;
        self.work += 1;
    }
}

/// The first and the last entry of adjacent segments. No entry has the index 0.
pub(super) fn entries_of(run: &[SegmentAccount]) -> (Index, Index) {
    let entries = || run.iter().filter_map(|account| account.entries);
    let ends = entries().next().zip(entries().next_back());
    ends.map_or((Index(0), Index(0)), |((first, _), (_, last))| {
        (first, last)
    })
}
