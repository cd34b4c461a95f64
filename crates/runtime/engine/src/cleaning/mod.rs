//! Frees the disk space of messages that are gone. The state of the disk drives it, in every role and without traffic.
//!
//! ```text
//! survey ──estimates──▶ ledger ──▶ plan ──▶ a checkpoint
//!                         ▲          ├────▶ the admission of publishers
//!                         └─measures─┴────▶ listing ──▶ compaction
//! ```
//!
//! A plan is made at the start, each second while anything changes, after half a segment of log, and after each step.
//!
//! Invariants:
//! - Only a listing decides which records are dropped. Estimates order the work.
//! - No compaction begins while a checkpoint is being written. That checkpoint could list the new segment beside
//!   a state which is older than the listing.
//! - Publishers wait only while work is under way that pays debt.
//!
//! Caveat: garbage that only a measurement reveals, among messages for many queues, is found some seconds later.

mod admission;
mod ledger;
mod listing;
mod pause;
mod plan;
mod purge;
mod survey;
#[cfg(test)]
mod tests;
mod usage;
mod walks;

use broker::id::{Index, Millis};
use broker::node::Node;
use store::{SegmentHold, SegmentKey, Store};

use crate::SHARD;
use crate::damage::RecordRanges;
use admission::DebtAdmission;
use ledger::SpaceLedger;
use listing::{ListingPurpose, LiveListing};
use pause::WalkPause;
use plan::{SpacePressure, SpaceState};
use purge::DamagePurge;
use survey::SpaceSurvey;
pub use usage::SpaceUsage;

const PLAN_INTERVAL_MS: u64 = 1000;
const HURRIED_PLAN_INTERVAL_MS: u64 = 100;
/// A plan looks at each segment, so a long log has fewer of them.
const SEGMENTS_PER_MS: u64 = 16;
/// Under low pressure, a checkpoint that frees space waits this long: the length of the log may call for one anyway.
const CHECKPOINT_DELAY_MS: u64 = 4000;
/// Otherwise checkpoints follow each other after a millisecond for this much state, and at the latest after a second.
const STATE_BYTES_PER_MS: usize = 4096;
const CHECKPOINT_DISTANCE_MS_MIN: u64 = 20;
const CHECKPOINT_DISTANCE_MS_MAX: u64 = 1000;
/// Near the alarm, a large state is written again after this time, or after a millisecond for each
/// [`STATE_BYTES_PER_MS`] if that is longer. Only that shows whether it has shrunk.
const STATE_RENEWAL_MS: u64 = 10_000;
/// After a copy has failed for lack of space, only smaller ones are tried for this time.
const SMALL_COPIES_MS: u64 = 5000;
/// This much log pays for a unit of a survey's work.
const LOG_BYTES_PER_WORK: u64 = 4096;

/// How the store has ended a compaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CompactionEnd {
    Done,
    Abandoned,
    OutOfSpace,
    Damaged,
}

#[derive(Default)]
pub(crate) struct LogCleaner {
    /// As of the last plan.
    state: SpaceState,
    pressure: SpacePressure,
    ledger: SpaceLedger,
    usage: SpaceUsage,
    admission: DebtAdmission,
    /// On a full disk, the node may move messages until the store has appended this much.
    moves_end: u64,
    /// The disk alarm is raised below this much free space.
    pub alarm_bytes: u64,
    /// `None`: something has happened that calls for a plan at once.
    planned: Option<LogMoment>,
    /// The last plan has left work, or garbage that a member or a backup may release at any time.
    is_unfinished: bool,
    survey: Option<SpaceSurvey>,
    /// When the last survey began.
    surveyed: Option<LogMoment>,
    survey_pause: WalkPause,
    /// At most one for each purpose.
    listings: Vec<LiveListing>,
    measure_pause: WalkPause,
    /// A complete listing whose compaction waits for the end of a checkpoint.
    listed: Option<LiveListing>,
    /// The run that the store compacts, and its measurement.
    copy: Option<(Vec<SegmentKey>, u64)>,
    small_copies_end: Millis,
    purge: DamagePurge,
    /// Records that are set aside. No compaction copies them.
    lost: RecordRanges,
    /// Some were set aside after the running compaction had begun.
    is_copy_outdated: bool,
    /// Since when a checkpoint would free space.
    checkpoint_wanted: Option<Millis>,
    /// The earliest time for such a checkpoint.
    checkpoint_allowed: Millis,
    /// The applied entries of the two last checkpoints of this process, older first.
    checkpointed: [Option<Index>; 2],
    /// The size of the state in the older checkpoint; `None` before the first one of this process.
    older_state_bytes: Option<usize>,
    /// When the last checkpoint began, or else this process.
    state_written: Option<Millis>,
    now: Millis,
}

/// How far the log was at some time.
#[derive(Clone, Copy)]
struct LogMoment {
    time: Millis,
    applied: Index,
    appended_bytes: u64,
}

impl LogCleaner {
    pub fn new(garbage_bytes_max: u64, segment_bytes: u64) -> LogCleaner {
        let state = SpaceState {
            segment_bytes,
            garbage_bytes_max,
            ..SpaceState::default()
        };
        LogCleaner {
            state,
            ..LogCleaner::default()
        }
    }

    pub fn usage(&self) -> SpaceUsage {
        self.usage
    }

    /// Does a bounded part of the work. Pages are loaded with a new tag. Returns whether a backup must end.
    pub fn advance(
        &mut self,
        node: &Node,
        store: &mut Store,
        next_tag: &mut u64,
        now: Millis,
    ) -> bool {
        self.now = now;
        let is_due = self.planned.is_none_or(|last| {
            now >= last.time.plus(self.plan_interval_ms())
                || store.appended_bytes() >= last.appended_bytes + self.state.segment_bytes / 2
        });
        if is_due {
            self.look(node, store);
            self.begin_survey_if_due(node, store);
        }
        let has_surveyed = self.step_survey(node);
        if has_surveyed {
            self.look(node, store);
        }
        if is_due || has_surveyed {
            self.plan(node, store);
        }
        if self.step_listing(node, store, next_tag) {
            self.look(node, store);
            self.plan(node, store);
        }
        is_due && self.state.must_end_backup()
    }

    /// When [`LogCleaner::advance`] or a checkpoint is due. `None`: not before the log or the store has news.
    pub fn deadline(&self, node: &Node, store: &Store) -> Option<Millis> {
        let has_step =
            self.survey.is_some() || self.listings.iter().any(|it| it.page_tag.is_none());
        let Some(planned) = self.planned.filter(|_| !has_step) else {
            return Some(self.now);
        };
        let has_news = self.is_unfinished
            || self.has_applied_since_survey(node)
            || !store.known_damage().is_empty();
        let plan = has_news.then(|| planned.time.plus(self.plan_interval_ms()));
        plan.into_iter().chain(self.checkpoint_due(store)).min()
    }

    /// When a checkpoint is due for the space that it frees.
    pub fn checkpoint_due(&self, store: &Store) -> Option<Millis> {
        let since = self.checkpoint_wanted.filter(|_| store.can_checkpoint())?;
        let delay_ms = if self.is_hurried(store) {
            0
        } else {
            CHECKPOINT_DELAY_MS
        };
        Some(since.plus(delay_ms).max(self.checkpoint_allowed))
    }

    /// How many pages a checkpoint may write that it can do without. A page that finds no space takes the reserve.
    pub fn optional_pages_max(&self) -> usize {
        (self.state.headroom_bytes / 2 / store::PAGE_BYTES as u64) as usize
    }

    pub fn must_publishers_wait(&self, store: &Store) -> bool {
        self.admission.must_wait(store.appended_bytes())
    }

    /// Whether dead letters and due messages must wait, because they would use up the reserve of a full disk.
    pub fn must_moves_wait(&self, store: &Store) -> bool {
        store.disk_full() && store.appended_bytes() >= self.moves_end
    }

    pub fn checkpoint_begun(&mut self, applied: Index, store: &Store, now: Millis) {
        let distance_ms = (store.state_bytes() / STATE_BYTES_PER_MS) as u64;
        self.checkpoint_allowed =
            now.plus(distance_ms.clamp(CHECKPOINT_DISTANCE_MS_MIN, CHECKPOINT_DISTANCE_MS_MAX));
        self.checkpointed = [self.checkpointed[1], Some(applied)];
        (self.older_state_bytes, self.state_written) = (Some(store.state_bytes()), Some(now));
        self.checkpoint_wanted = None;
    }

    pub fn checkpoint_failed(&mut self) {
        self.checkpoint_allowed = self.now.plus(CHECKPOINT_DISTANCE_MS_MAX);
        self.checkpointed = [None; 2];
        self.plan_again();
    }

    /// Must be called when the files of the store have changed.
    pub fn plan_again(&mut self) {
        self.planned = None;
    }

    /// Compactions that have failed at damage may succeed now.
    pub fn damage_contained(&mut self, lost: &RecordRanges) {
        (self.lost, self.is_copy_outdated) = (lost.clone(), self.copy.is_some());
        self.ledger.forget_failures();
        self.plan_again();
    }

    pub fn compaction_ended(&mut self, end: CompactionEnd, store: &Store) {
        self.plan_again();
        let Some((run, bytes)) = self.copy.take() else {
            return;
        };
        let is_outdated = std::mem::take(&mut self.is_copy_outdated);
        if end != CompactionEnd::Done {
            self.purge.failed(self.now);
        }
        match end {
            CompactionEnd::Damaged if is_outdated => {}
            CompactionEnd::Done => {
                if let Some(made) = store.segment_key(run[0].number) {
                    self.ledger.copied(made, bytes);
                }
            }
            // The segments were deleted meanwhile.
            CompactionEnd::Abandoned
                if run
                    .iter()
                    .any(|key| store.segment_key(key.number).is_none()) => {}
            CompactionEnd::Abandoned | CompactionEnd::Damaged => self.ledger.failed(&run, self.now),
            CompactionEnd::OutOfSpace => {
                self.state.copy_bytes_max = bytes.min(self.state.copy_bytes_max) / 2;
                self.small_copies_end = self.now.plus(SMALL_COPIES_MS);
            }
        }
    }

    /// Reads the state of the disk.
    fn look(&mut self, node: &Node, store: &Store) {
        let state = &mut self.state;
        state.files = store.space(SHARD);
        state.damaged = self.purge.due(store, self.now);
        state.segments = self
            .ledger
            .accounts(&state.files.segments, node.applied(), self.now);
        let headroom = state
            .files
            .free_bytes
            .map(|free| free.saturating_sub(self.alarm_bytes));
        state.headroom_bytes = if store.disk_full() {
            0
        } else {
            headroom.unwrap_or(u64::MAX)
        };
        let is_checkpointed = self.checkpointed[0] == Some(node.applied());
        let dead_pages = state.files.used_pages.saturating_sub(node.stored_pages());
        state.dead_pages = if is_checkpointed || state.files.has_backup {
            0
        } else {
            dead_pages
        };
        let written = *self.state_written.get_or_insert(self.now);
        let pause_ms = STATE_RENEWAL_MS.max((store.state_bytes() / STATE_BYTES_PER_MS) as u64);
        state.stale_state_bytes = match is_checkpointed || self.now < written.plus(pause_ms) {
            true => 0,
            false => {
                (self.older_state_bytes).map_or(u64::MAX, |it| it.max(store.state_bytes()) as u64)
            }
        };
        if self.small_copies_end <= self.now {
            state.copy_bytes_max = u64::MAX;
        }
        self.pressure = state.pressure();
    }

    /// Begins what the state of the disk calls for.
    fn plan(&mut self, node: &Node, store: &mut Store) {
        store.set_hurried(self.pressure > SpacePressure::Low);
        if let Some(active) = self
            .state
            .segments
            .last()
            .filter(|it| self.state.damaged.contains(&it.key))
        {
            store.end_segment(active.key);
        }
        if store.can_checkpoint() {
            self.compact_listed(store);
            let since = self.checkpoint_wanted.unwrap_or(self.now);
            self.checkpoint_wanted = self.state.wants_checkpoint().then_some(since);
        }
        let has_listing_work = self.begin_listing_if_due(store);
        let releases_pages = self.state.wants_page_release();
        if releases_pages {
            store.release_pages();
        }
        self.usage = SpaceUsage::of(&self.state, &self.ledger);
        self.admit(store);
        let is_kept = |hold| matches!(hold, SegmentHold::Member | SegmentHold::Backup);
        self.is_unfinished = has_listing_work
            || self.small_copies_end > self.now
            || releases_pages
            || self.lacks_estimate()
            || self.pressure > SpacePressure::Low
            || self.state.files.has_backup
            || self
                .state
                .segments
                .iter()
                .any(|it| is_kept(it.hold) || it.is_suspect);
        self.planned = Some(self.progress(node, store));
    }

    /// Decides how much may be appended. During an alarm, publishers get its answer instead of a delay.
    fn admit(&mut self, store: &Store) {
        let is_paying = self.is_listing(ListingPurpose::Compact)
            || self.copy.is_some()
            || self.checkpoint_wanted.is_some()
            || !store.can_checkpoint();
        // A moved message frees its original. So the next ones follow when all that the last have left is freed.
        let has_seen_moves = self.survey.is_none()
            && self
                .surveyed
                .is_some_and(|it| it.appended_bytes >= self.moves_end);
        if !store.disk_full() || has_seen_moves && !is_paying && self.state.has_room_for_moves() {
            self.moves_end = store.appended_bytes() + self.state.segment_bytes / 4;
        }
        let usage = &mut self.usage;
        let debt_bytes = if is_paying && self.state.headroom_bytes > 0 {
            usage.debt_bytes
        } else {
            0
        };
        self.admission
            .update(debt_bytes, usage.garbage_bytes_max, store.appended_bytes());
        usage.slows_publishers = self.admission.is_limited();
    }

    fn begin_survey_if_due(&mut self, node: &Node, store: &Store) {
        if self.survey.is_some() || !(self.has_applied_since_survey(node) || self.lacks_estimate())
        {
            return;
        }
        let price =
            (self.survey_pause.work * LOG_BYTES_PER_WORK).min(self.usage.garbage_bytes_max / 8);
        let is_paid = self
            .surveyed
            .is_none_or(|last| store.appended_bytes() >= last.appended_bytes + price);
        if is_paid || self.survey_pause.is_over(self.now, self.is_hurried(store)) {
            self.survey = Some(SpaceSurvey::new(&self.state.segments));
            self.surveyed = Some(self.progress(node, store));
        }
    }

    fn has_applied_since_survey(&self, node: &Node) -> bool {
        self.surveyed
            .is_none_or(|last| last.applied != node.applied())
    }

    fn lacks_estimate(&self) -> bool {
        let mut segments = self.state.segments.iter();
        segments.any(|it| it.is_complete && !self.ledger.is_estimated(it.key))
    }

    fn is_hurried(&self, store: &Store) -> bool {
        self.pressure > SpacePressure::Low || store.needs_space()
    }

    fn plan_interval_ms(&self) -> u64 {
        let cost_ms = self.state.segments.len() as u64 / SEGMENTS_PER_MS;
        match self.pressure {
            SpacePressure::Low => PLAN_INTERVAL_MS,
            SpacePressure::High | SpacePressure::Critical => {
                cost_ms.clamp(HURRIED_PLAN_INTERVAL_MS, PLAN_INTERVAL_MS)
            }
        }
    }

    fn progress(&self, node: &Node, store: &Store) -> LogMoment {
        LogMoment {
            time: self.now,
            applied: node.applied(),
            appended_bytes: store.appended_bytes(),
        }
    }
}
