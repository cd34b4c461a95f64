//! What is known about the live bytes of each segment. Nothing of it is stored.
//!
//! A [listing](super::listing) measures a segment exactly. Its live bytes can only fall afterwards, and by no more
//! than its [estimate](super::survey) does.

use std::collections::BTreeMap;

use broker::id::{Index, Millis};
use store::{SegmentHold, SegmentKey, SegmentSpace};

/// The header and the seal of a segment.
pub(super) const FILE_BYTES: u64 = 4096 + 256;
/// A segment that could not be read is tried again after this time.
const RETRY_MS: u64 = 600_000;
/// A change of one of this many parts of a segment is a large one.
const CHANGE_PARTS: u64 = 8;

/// A segment as the planner sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SegmentAccount {
    pub key: SegmentKey,
    pub hold: SegmentHold,
    pub entries: Option<(Index, Index)>,
    /// It is sealed, and the node has applied all its entries.
    pub is_complete: bool,
    pub bytes: u64,
    /// The size of a compacted copy. It equals `bytes` while nothing is known, and while no copy can be made.
    pub live_bytes: u64,
    /// A run with it has failed, so it is compacted alone.
    pub is_suspect: bool,
    /// `None`: its measurement is current. Otherwise whether its estimate is plausible, and the number of its last
    /// measurement. The lowest is measured first.
    pub measure_order: Option<(bool, u64)>,
}

impl SegmentAccount {
    pub fn garbage_bytes(&self) -> u64 {
        self.bytes - self.live_bytes
    }

    /// Whether it takes more than twice its live bytes.
    pub fn is_sparse(&self) -> bool {
        self.live_bytes < self.garbage_bytes()
    }
}

#[derive(Default)]
pub(super) struct SpaceLedger {
    segments: BTreeMap<SegmentKey, SegmentKnowledge>,
    measurements: u64,
    /// The estimated live bytes of the segments that were not complete at the last survey.
    pub newer_bytes: u64,
}

#[derive(Default)]
struct SegmentKnowledge {
    estimate: Option<u64>,
    /// The estimate at the last measurement, or the first one.
    baseline: Option<u64>,
    /// The number of the last measurement, and its result.
    measured: Option<(u64, u64)>,
    /// For a segment that this process has compacted: the measurement of what it has copied. Heads with many
    /// destinations make the file larger than that, and must not look like garbage.
    copied_bytes: Option<u64>,
    is_suspect: bool,
    retry_at: Millis,
}

impl SpaceLedger {
    /// Forgets the segments that are gone.
    pub fn accounts(
        &mut self,
        segments: &[SegmentSpace],
        applied: Index,
        now: Millis,
    ) -> Vec<SegmentAccount> {
        self.segments
            .retain(|key, _| segments.binary_search_by_key(key, |it| it.key).is_ok());
        let account = |segment: &SegmentSpace| {
            let known = self.segments.entry(segment.key).or_default();
            let SegmentSpace {
                key,
                bytes,
                entries,
                hold,
            } = *segment;
            let entries =
                entries.map(|(first, last)| (Index(first.number()), Index(last.number())));
            let is_complete =
                hold != SegmentHold::Active && entries.is_none_or(|(_, last)| last <= applied);
            if is_complete && (entries.is_none() || hold == SegmentHold::Unneeded) {
                known.estimate = Some(0);
            }
            SegmentAccount {
                key,
                hold,
                entries,
                is_complete,
                bytes,
                live_bytes: known.live_bytes(bytes, now),
                is_suspect: known.is_suspect,
                measure_order: known.measure_order(bytes, now),
            }
        };
        segments.iter().map(account).collect()
    }

    pub fn is_estimated(&self, key: SegmentKey) -> bool {
        self.segments
            .get(&key)
            .is_some_and(|it| it.estimate.is_some())
    }

    pub fn estimated(&mut self, key: SegmentKey, bytes: u64) {
        if let Some(known) = self.segments.get_mut(&key) {
            known.estimate = Some(bytes);
            known.baseline.get_or_insert(bytes);
        }
    }

    /// Returns whether the segment has much more garbage than its account said.
    pub fn measured(&mut self, account: &SegmentAccount, bytes: u64, now: Millis) -> bool {
        self.measurements += 1;
        let known = self.segments.entry(account.key).or_default();
        known.measured = Some((self.measurements, bytes));
        known.baseline = known.estimate;
        known.live_bytes(account.bytes, now) + account.bytes / CHANGE_PARTS <= account.live_bytes
    }

    /// Compaction has made this segment of records that measured `bytes`.
    pub fn copied(&mut self, key: SegmentKey, bytes: u64) {
        self.segments.entry(key).or_default().copied_bytes = Some(bytes);
    }

    /// One of these segments, or an index page with their messages, could not be read.
    pub fn failed(&mut self, run: &[SegmentKey], now: Millis) {
        for key in run {
            let known = self.segments.entry(*key).or_default();
            known.is_suspect = true;
            if run.len() == 1 {
                known.retry_at = now.plus(RETRY_MS);
            }
        }
    }

    pub fn forget_failures(&mut self) {
        for known in self.segments.values_mut() {
            (known.is_suspect, known.retry_at) = (false, Millis(0));
        }
    }
}

impl SegmentKnowledge {
    fn live_bytes(&self, file_bytes: u64, now: Millis) -> u64 {
        // A segment without live messages is dropped unread, so damage does not keep it.
        let Some(estimate) = self.estimate.filter(|it| *it == 0 || self.retry_at <= now) else {
            return file_bytes;
        };
        let fall = self.baseline.unwrap_or(0).saturating_sub(estimate);
        let bytes = match self.measured {
            Some((_, measured)) if estimate > 0 || fall == 0 => {
                estimate.clamp(measured.saturating_sub(fall), measured)
            }
            Some(_) | None => estimate,
        };
        if bytes == 0 {
            return 0;
        }
        let scale = |copied: u64| {
            let stored = u128::from(file_bytes.saturating_sub(FILE_BYTES));
            (stored * u128::from(bytes.min(copied)) / u128::from(copied.max(1))) as u64
        };
        file_bytes.min(FILE_BYTES + self.copied_bytes.map_or(bytes, scale))
    }

    fn measure_order(&self, file_bytes: u64, now: Millis) -> Option<(bool, u64)> {
        let estimate = self.estimate.filter(|it| *it > 0 && self.retry_at <= now)?;
        let change = self.baseline.unwrap_or(0).abs_diff(estimate);
        let is_small = change < file_bytes / CHANGE_PARTS;
        match self.measured {
            Some((_, 0)) => None,
            None => Some((is_small && estimate <= file_bytes, 0)),
            Some((number, _)) => (change > 0).then_some((is_small, number)),
        }
    }
}
