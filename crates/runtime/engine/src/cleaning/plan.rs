//! Decides from the state of the disk what frees space next. Everything here is a pure function of [`SpaceState`].

use std::ops::Range;

use store::{PAGE_BYTES, SegmentHold, SegmentKey, StoreSpace};

use super::ledger::{FILE_BYTES, SegmentAccount};
use super::listing::entries_of;

/// The most segments that are measured or copied together.
const RUN_SEGMENTS_MAX: usize = 8;
/// Fewer small segments are not merged.
const MERGED_SEGMENTS_MIN: usize = 4;
/// The most segments without live messages that are dropped together.
const DROPPED_SEGMENTS_MAX: usize = 1024;
/// Garbage is on its way through at least this many segments, however small the limit is.
const LIMIT_SEGMENTS_MIN: u64 = 4;

/// How urgently space must be freed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum SpacePressure {
    /// Compaction keeps its rate, and a checkpoint may wait for seconds.
    #[default]
    Low,
    /// Half of the allowed debt is reached. Nothing waits.
    High,
    /// The alarm is near or raised. Segments are compacted up to seven eighths live.
    Critical,
}

#[derive(Debug, Default)]
pub(super) struct SpaceState {
    /// Oldest first.
    pub segments: Vec<SegmentAccount>,
    pub files: StoreSpace,
    pub segment_bytes: u64,
    /// `compaction.garbage_bytes_min`, or less on a small disk.
    pub garbage_bytes_max: u64,
    /// What can be written before the alarm is raised.
    pub headroom_bytes: u64,
    /// The index pages that only kept checkpoints name, and that further ones would free.
    pub dead_pages: usize,
    /// The state in the larger of the kept checkpoints, if it has changed and may be written again.
    pub stale_state_bytes: u64,
    /// A larger copy has just failed for lack of space.
    pub copy_bytes_max: u64,
    /// The segments that go whatever they hold: see [`purge`](super::purge).
    pub damaged: Vec<SegmentKey>,
}

impl SpaceState {
    /// The garbage that must go, and that nothing keeps. Without it, the log is at most twice its live bytes.
    pub fn debt_bytes(&self) -> u64 {
        use SegmentHold::{Messages, Replayed, Unneeded};
        let in_table = self.sparse_garbage(&[Replayed, Messages, Unneeded]);
        in_table + self.files.retired_bytes + self.files.removing_bytes
    }

    /// The debt that is allowed. It shrinks when live messages fill the disk.
    pub fn debt_bytes_max(&self) -> u64 {
        let room = self.headroom_bytes.saturating_add(self.debt_bytes());
        self.garbage_bytes_max
            .min(room / 2)
            .max(LIMIT_SEGMENTS_MIN * self.segment_bytes)
    }

    pub fn pressure(&self) -> SpacePressure {
        if self.headroom_bytes < 2 * self.segment_bytes {
            SpacePressure::Critical
        } else if self.debt_bytes() >= self.debt_bytes_max() / 2 {
            SpacePressure::High
        } else {
            SpacePressure::Low
        }
    }

    /// Whether a checkpoint brings enough garbage nearer to its deletion or its compaction.
    pub fn wants_checkpoint(&self) -> bool {
        let wanted = self.wanted_segments();
        let gain = |it: &SegmentAccount| match it.hold {
            SegmentHold::Unneeded => it.bytes,
            SegmentHold::Replayed if it.live_bytes == 0 || wanted(it) => it.garbage_bytes(),
            SegmentHold::Replayed
            | SegmentHold::Active
            | SegmentHold::Member
            | SegmentHold::Backup
            | SegmentHold::Messages => 0,
        };
        let pages = (self.dead_pages * PAGE_BYTES) as u64;
        let may_have_shrunk = self.stale_state_bytes >= self.segment_bytes / 4;
        let holds_damage = |it: &SegmentAccount| {
            matches!(it.hold, SegmentHold::Replayed | SegmentHold::Unneeded)
                && self.damaged.contains(&it.key)
        };
        self.files.retired_bytes > 0
            || self.segments.iter().any(holds_damage)
            || may_have_shrunk && self.pressure() == SpacePressure::Critical
            || self.segments.iter().map(gain).sum::<u64>() + pages >= self.gain_bytes_min()
    }

    /// Whether the page file has far more free slots than it will need soon.
    pub fn wants_page_release(&self) -> bool {
        let needed = match self.pressure() {
            SpacePressure::Low | SpacePressure::High => {
                (self.files.used_pages / 2 * PAGE_BYTES) as u64
            }
            SpacePressure::Critical => 0,
        };
        (self.files.unused_pages * PAGE_BYTES) as u64 > needed + self.segment_bytes / 4
    }

    /// Whether a full disk has more of its reserve left than settlements need.
    pub fn has_room_for_moves(&self) -> bool {
        let active = self
            .segments
            .last()
            .map_or(0, |it| self.segment_bytes.saturating_sub(it.bytes));
        // A quota can make a disk full that reports free space.
        let free = self.files.free_bytes.unwrap_or(0).min(self.segment_bytes);
        active + self.files.spare_bytes + free >= self.segment_bytes / 2 * 3
    }

    /// Whether a backup keeps the only garbage that could avert the alarm.
    pub fn must_end_backup(&self) -> bool {
        let kept = self.files.backup_bytes + self.sparse_garbage(&[SegmentHold::Backup]);
        self.headroom_bytes.saturating_add(self.debt_bytes()) < 2 * self.segment_bytes
            && kept >= self.segment_bytes
    }

    /// The segments to compact next, among those in `within`.
    pub fn run_to_compact(&self, within: Range<usize>) -> Option<Range<usize>> {
        let is_damaged = |at: &usize| {
            let it = &self.segments[*at];
            it.hold == SegmentHold::Messages && self.damaged.contains(&it.key)
        };
        if let Some(at) = within.clone().find(is_damaged) {
            return Some(at..at + 1);
        }
        if let Some(empty) = self.empty_run(within.clone()) {
            return Some(empty);
        }
        if self.pressure() != SpacePressure::Critical {
            // Merges come first, because they are rare: a steady load would always have a sparse run.
            return self
                .small_run(within.clone())
                .or_else(|| self.sparse_run(within));
        }
        // There is room for one copy only, and deletions may make it needless.
        let is_deleting = self.files.retired_bytes
            + self.files.removing_bytes
            + self.sparse_garbage(&[SegmentHold::Unneeded])
            >= self.gain_bytes_min();
        self.sparse_run(within).filter(|_| !is_deleting)
    }

    /// The segments whose estimate is the least trustworthy, and of those the newest.
    pub fn run_to_measure(&self) -> Option<Range<usize>> {
        let order = |at: usize| Some((self.segments[at].measure_order?, at));
        let (_, last) = (0..self.segments.len())
            .rev()
            .filter_map(order)
            .min_by_key(|(order, _)| *order)?;
        let earlier = self.segments[..=last].iter().rev().take(RUN_SEGMENTS_MAX);
        let count = earlier
            .take_while(|it| it.measure_order.is_some() && !it.is_suspect)
            .count();
        Some(last + 1 - count.max(1)..last + 1)
    }

    /// Less is not worth a checkpoint.
    fn gain_bytes_min(&self) -> u64 {
        match self.pressure() {
            SpacePressure::Low | SpacePressure::High => self.segment_bytes / 4,
            SpacePressure::Critical => self.segment_bytes / 64,
        }
    }

    fn sparse_garbage(&self, holds: &[SegmentHold]) -> u64 {
        let sparse = self
            .segments
            .iter()
            .filter(|it| holds.contains(&it.hold) && it.is_sparse());
        sparse.map(SegmentAccount::garbage_bytes).sum()
    }

    /// Says of a segment whether it is worth a copy. A small debt stays, because consumers often pay it: the oldest
    /// segment of a backlog is sparse only for a moment.
    fn wanted_segments(&self) -> impl Fn(&SegmentAccount) -> bool + use<> {
        let is_critical = self.pressure() == SpacePressure::Critical;
        let pinned = self.segments.iter().filter(|it| {
            matches!(it.hold, SegmentHold::Replayed | SegmentHold::Messages)
                && it.is_sparse()
                && it.live_bytes > 0
        });
        let pinned_bytes: u64 = pinned.map(SegmentAccount::garbage_bytes).sum();
        let is_in_debt = pinned_bytes > self.debt_bytes_max() / 4;
        move |it| is_critical && it.garbage_bytes() >= it.bytes / 8 || is_in_debt && it.is_sparse()
    }

    /// The largest run without live messages.
    fn empty_run(&self, within: Range<usize>) -> Option<Range<usize>> {
        let is_empty = |it: &SegmentAccount| it.hold == SegmentHold::Messages && it.live_bytes == 0;
        let all = self.segments.iter().filter(|it| is_empty(it));
        if all.map(|it| it.bytes).sum::<u64>() < self.gain_bytes_min() {
            return None;
        }
        let mut end = within.start;
        let runs = self.segments[within].chunk_by(|one, next| is_empty(one) && is_empty(next));
        let runs = runs.filter_map(|run| {
            let start = end;
            end += run.len();
            is_empty(&run[0]).then(|| start..end.min(start + DROPPED_SEGMENTS_MAX))
        });
        runs.max_by_key(|run| self.sum(run, |it| it.bytes))
    }

    /// The run that frees the most for each byte that it copies.
    fn sparse_run(&self, within: Range<usize>) -> Option<Range<usize>> {
        let wanted = self.wanted_segments();
        // The walk and the syncs of a run cost as much as to copy this.
        let fixed_bytes = self.segment_bytes / 16;
        let runs = self.copyable_runs(within, &wanted);
        runs.max_by_key(|run| {
            let gain = self.sum(run, SegmentAccount::garbage_bytes);
            (gain << 16) / (self.sum(run, |it| it.live_bytes) + fixed_bytes)
        })
    }

    /// Small compacted segments of which none has more than half of their bytes. So a merge doubles the file of each
    /// record that it copies.
    fn small_run(&self, within: Range<usize>) -> Option<Range<usize>> {
        let is_small = |it: &SegmentAccount| it.key.is_compacted() || it.live_bytes == 0;
        self.copyable_runs(within, &is_small).find(|run| {
            let half = self.sum(run, |it| it.live_bytes) / 2;
            run.len() >= MERGED_SEGMENTS_MIN
                && half > 0
                && self.segments[run.clone()]
                    .iter()
                    .all(|it| it.live_bytes <= half)
        })
    }

    /// All runs of wanted segments whose live records fit into one file.
    fn copyable_runs<'a>(
        &'a self,
        within: Range<usize>,
        wanted: &'a dyn Fn(&SegmentAccount) -> bool,
    ) -> impl Iterator<Item = Range<usize>> + 'a {
        let fits = move |run: &Range<usize>| {
            let (segments, last) = (&self.segments[run.clone()], &self.segments[run.end - 1]);
            if last.hold != SegmentHold::Messages || !wanted(last) {
                return false;
            }
            let live_bytes = self.sum(run, |it| it.live_bytes.saturating_sub(FILE_BYTES));
            let (first, last) = entries_of(segments);
            // On a full disk, the copy has the space of a spare. Seek points count entries in 32 bits.
            let may_join = live_bytes <= self.segment_bytes / 8 * 7
                && last.0 - first.0 < u64::from(u32::MAX)
                && !segments.iter().any(|it| it.is_suspect);
            live_bytes <= self.copy_bytes_max && (segments.len() == 1 || may_join)
        };
        within.clone().flat_map(move |start| {
            let ends = start + 1..=within.end.min(start + RUN_SEGMENTS_MAX);
            ends.map(move |end| start..end).take_while(fits)
        })
    }

    fn sum(&self, run: &Range<usize>, bytes: impl Fn(&SegmentAccount) -> u64) -> u64 {
        self.segments[run.clone()].iter().map(bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use broker::id::Index;
    use store::SegmentKey;

    use super::*;

    const MB: u64 = 1 << 20;

    /// Segments of 100 MB with so many live ones.
    fn state(live: &[u64], headroom: u64) -> SpaceState {
        let account = |(number, live): (u32, &u64)| SegmentAccount {
            key: SegmentKey {
                number,
                generation: 0,
            },
            hold: SegmentHold::Messages,
            entries: Some((Index(u64::from(number)), Index(u64::from(number)))),
            is_complete: true,
            bytes: 100 * MB,
            live_bytes: live * MB,
            is_suspect: false,
            measure_order: None,
        };
        SpaceState {
            segments: (1..).zip(live).map(account).collect(),
            segment_bytes: 100 * MB,
            garbage_bytes_max: 400 * MB,
            headroom_bytes: headroom * MB,
            copy_bytes_max: u64::MAX,
            ..SpaceState::default()
        }
    }

    #[test]
    fn the_run_with_the_best_gain_is_chosen() {
        for (live, headroom, run) in [
            (&[1, 0, 0, 90, 0][..], 9000, Some(1..3)),
            (&[90, 51, 51, 51], 9000, None),
            (&[10, 100], 9000, None),
            (&[40, 90, 1, 2, 90, 1], 9000, Some(2..4)),
            (&[49, 49, 90], 9000, Some(1..2)),
            (&[95, 80, 85], 0, Some(1..2)),
            (&[95, 90], 0, None),
        ] {
            assert_eq!(
                state(live, headroom).run_to_compact(0..live.len()),
                run,
                "{live:?}"
            );
        }
    }

    #[test]
    fn a_run_ends_at_a_suspect_and_where_seek_points_would_overflow() {
        let (mut wide, mut suspect) = (state(&[1, 2], 9000), state(&[1, 2], 9000));
        assert_eq!(wide.run_to_compact(0..2), Some(0..2));
        wide.segments[1].entries = Some((Index(1 << 32), Index(1 << 33)));
        suspect.segments[1].is_suspect = true;
        assert_eq!(wide.run_to_compact(0..2), Some(0..1));
        assert_eq!(suspect.run_to_compact(0..2), Some(0..1));
    }

    #[test]
    fn a_backup_ends_only_as_the_last_resort() {
        for (live, headroom, must_end) in [
            ([0, 100], 150, true),
            ([0, 100], 250, false),
            ([0, 0], 150, false),
            ([100, 100], 0, false),
        ] {
            let mut state = state(&live, headroom);
            state.segments[0].hold = SegmentHold::Backup;
            assert_eq!(state.must_end_backup(), must_end, "{live:?} {headroom}");
        }
    }
}
