//! Delivery marks: the positions that count as delivered after a crash.
//!
//! A message is delivered only when its position is marked and the mark is durable. Marks run ahead
//! of fast deliveries, so that a sync is needed only once in thousands of messages. They stay close
//! to slow deliveries: a consumer that takes one message marks one. When deliveries pause, the
//! marks of undelivered messages are removed; at an orderly stop, all of them are. Deliveries have not
//! paused while a receiver waits for a mark or a record, however long that takes.
//!
//! In a queue with priorities, the marks of each band run ahead on their own: the next message can
//! have any priority. A receiver that can take more than one band has gets marks in the next ones,
//! too, so that it does not wait for a sync per priority.
//!
//! Caveat: while a queue is in use, its marks are stored in at most [`RANGES_MAX`] ranges, or one for
//! each band. So undelivered messages between them, such as those that a filter skipped, may be
//! marked.

use std::ops::Range;

use super::awaited_records::KEPT_MS;
use super::delivery_step::DeliveryStep;
use super::{Dispatch, QueueDispatch};
use crate::band::{Band, Frontier, PerBand};
use crate::id::{Millis, Position, QueueId, ShardId};
use crate::position_set::PositionSet;
use crate::shard_state::{QueueState, ShardState};

/// Marks run at most this many positions ahead of the deliveries, unless these would wait for syncs.
const AHEAD_MAX: u64 = 4096;
/// Marks also run ahead by the messages that are delivered during this many syncs, up to a limit.
const AHEAD_SYNCS: u64 = 4;
const AHEAD_OF_SYNCS_MAX: u64 = 1 << 20;
/// Marks run ahead by the number of messages that are delivered in this time at the current rate.
const AHEAD_MS: u64 = 50;
/// The distance grows at most by this factor from one mark to the next.
const AHEAD_GROWTH: u64 = 4;
/// Deliveries count as paused after this time without one.
const PAUSE_MS: u64 = 100;
/// The maximum number of ranges while a queue is in use, unless it has more bands.
const RANGES_MAX: usize = 64;
/// The maximum number of ranges at an orderly stop.
const FINAL_RANGES_MAX: usize = 1 << 16;
/// With more outstanding and returned messages than this, a pause removes only the marks after the
/// last delivered message.
const DELIVERED_MAX: usize = 4096;

/// The marks of one queue that are not applied yet. The shard state has the applied ones.
#[derive(Debug, Default)]
pub(super) struct DeliveryMarks {
    /// Marks that are decided but not applied.
    pending: Option<PositionSet>,
    pace: PerBand<MarkPace>,
    /// When the pending marks were decided, unless they only remove marks.
    decided: Option<Millis>,
    /// How long the last marks took to become durable.
    sync_ms: u64,
    /// Deliveries count as paused from this time on.
    busy_until: Millis,
    /// Marks may cover messages that were not delivered.
    pub are_ahead: bool,
    /// When to check whether deliveries have paused.
    check: Option<Millis>,
}

/// The last mark in a band.
#[derive(Clone, Copy, Debug, Default)]
struct MarkPace {
    /// The distance by which it ran ahead.
    ahead: u64,
    from: Position,
    time: Millis,
}

impl MarkPace {
    /// Chooses the range of the next mark for a receiver that can take `credit` messages.
    fn mark_from(
        &mut self,
        position: Position,
        credit: u64,
        next: Position,
        sync_ms: u64,
        now: Millis,
    ) -> Range<Position> {
        let credit = credit.clamp(1, AHEAD_MAX);
        let elapsed_ms = now.since(self.time).max(1);
        let delivered = position.0.saturating_sub(self.from.0);
        let grown = self.ahead * AHEAD_GROWTH;
        let delivered_in = |ms: u64| grown.min(delivered.saturating_mul(ms) / elapsed_ms);
        let ahead = if position.0 + credit >= next.0 {
            // The receiver can take all messages in the band, so no undelivered one is marked.
            AHEAD_MAX
        } else {
            delivered_in(AHEAD_MS).clamp(credit, AHEAD_MAX)
        };
        self.ahead = ahead.max(delivered_in(AHEAD_SYNCS * sync_ms).min(AHEAD_OF_SYNCS_MAX));
        self.from = position;
        self.time = now;
        position..Position(position.0 + self.ahead)
    }
}

impl DeliveryMarks {
    /// The marks of a queue that is used for the first time since the process started.
    pub fn of(known: &QueueState) -> DeliveryMarks {
        DeliveryMarks {
            are_ahead: !known.marked().is_empty(),
            ..DeliveryMarks::default()
        }
    }

    pub fn delivered(&mut self, now: Millis) {
        self.busy_until = Millis(now.0 + PAUSE_MS);
    }

    /// The distance by which the last marks of a band ran ahead.
    fn ahead(&self, band: Band) -> u64 {
        self.pace.get(band).map_or(0, |pace| pace.ahead)
    }

    /// Drops the pending marks once they are applied.
    pub fn catch_up(&mut self, known: &QueueState, now: Millis) {
        if self.pending.as_ref() == Some(known.marked()) {
            self.pending = None;
            if let Some(decided) = self.decided.take() {
                self.sync_ms = now.since(decided);
                // A receiver that has waited gets its time after the sync.
                if self.busy_until > decided.plus(PAUSE_MS) {
                    self.busy_until = self.busy_until.max(now.plus(PAUSE_MS));
                }
            }
        }
    }
}

impl QueueDispatch {
    /// Whether the first free message waits for pending marks.
    pub fn waits_for_marks(&self, known: &QueueState) -> bool {
        let is_pending = |marks: &PositionSet| marks != known.marked();
        self.marks.pending.as_ref().is_some_and(is_pending)
            && self
                .first_free(known)
                .is_some_and(|head| !known.marked().contains(head))
    }

    /// Has passed every message that this process delivered.
    fn after_delivered(&self) -> Frontier {
        let mut after = self.cursor.clone();
        let outstanding = self.outstanding.keys().copied();
        let delivered = self.returned.positions().chain(outstanding);
        after.extend(delivered.map(|position| position.next()));
        after
    }

    /// Live positions that were delivered, by this process or an earlier one.
    fn delivered(&self, known: &QueueState) -> PositionSet {
        let outstanding = self.outstanding.keys().copied();
        let positions = self.returned.redelivered().chain(outstanding);
        let single = positions.map(|position| position..position.next());
        let before = known.marked_before().ranges().iter().cloned();
        let mut ranges: Vec<_> = single.chain(before).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let is_live = |range: Range<Position>| {
            let live = known.next_live(range.start);
            live.is_some_and(|live| live < range.end)
        };
        // Two ranges of a band are joined if all positions between them are settled.
        let joins = |last: &Range<Position>, next: &Range<Position>| {
            next.start <= last.end
                || next.start.band() == last.start.band() && !is_live(last.end..next.start)
        };
        let mut joined: Vec<Range<Position>> = Vec::new();
        for range in ranges {
            match joined.last_mut() {
                _ if !is_live(range.clone()) => {}
                Some(last) if joins(last, &range) => last.end = last.end.max(range.end),
                Some(_) | None => joined.push(range),
            }
        }
        PositionSet::from_sorted(joined)
    }
}

impl DeliveryStep<'_> {
    /// Whether the mark of a message allows its delivery; adds marks if necessary. `credit` is the
    /// number of messages that the receiver can take.
    pub fn is_marked(
        &mut self,
        queue: &mut QueueDispatch,
        position: Position,
        credit: u64,
    ) -> bool {
        if self.shard == ShardId::VOLATILE {
            return true;
        }
        let left = marked_after(self.known, position);
        let is_marked = match &queue.marks.pending {
            Some(pending) => left > 0 && pending.contains(position),
            None => {
                if left <= queue.marks.ahead(position.band()) / 2 {
                    self.mark_from(queue, deliverable(self.known, position, credit));
                }
                left > 0
            }
        };
        if !is_marked {
            // A receiver that gives up before the sync finds the mark when it asks again.
            queue.marks.busy_until = self.now.plus(KEPT_MS);
            self.waits_for_mark = true;
        }
        is_marked
    }

    /// Marks positions starting with some that are about to be delivered, each in another band.
    /// With them is how many messages the receiver can take from there on.
    fn mark_from(
        &mut self,
        queue: &mut QueueDispatch,
        positions: impl IntoIterator<Item = (Position, u64)>,
    ) {
        let marks = &mut queue.marks;
        let mut marked = self.known.marked().clone();
        for (position, credit) in positions {
            let band = position.band();
            let pace = marks.pace.get_or_insert_with(band, MarkPace::default);
            let next = self.known.next_position(band);
            marked = marked.with(pace.mark_from(position, credit, next, marks.sync_ms, self.now));
        }
        let marked = marked.coarsen(ranges_max(self.known));
        self.pending_facts.mark(self.id, marked.clone());
        marks.are_ahead = true;
        marks.decided = Some(self.now);
        // Marks that change nothing are not waited for.
        marks.pending = Some(marked).filter(|marked| marked != self.known.marked());
    }

    /// Marks the next positions before their messages arrive if a consumer waits for them.
    pub fn mark_ahead(&mut self, queue: &mut QueueDispatch) {
        let is_awaited = queue.consumers.has_waiting_receivers();
        if !is_awaited || self.shard == ShardId::VOLATILE || queue.first_free(self.known).is_some()
        {
            return;
        }
        let marks = &queue.marks;
        let ends_soon =
            |next: Position| marked_after(self.known, next) <= marks.ahead(next.band()) / 2;
        if marks.pending.is_none() && self.known.next_positions().any(ends_soon) {
            let next = self.known.next_positions();
            self.mark_from(queue, next.map(|position| (position, 1)));
        }
    }

    /// When to check whether deliveries have paused; `None` if no undelivered message can be
    /// marked.
    pub fn next_mark_check(&self, queue: &QueueDispatch) -> Option<Millis> {
        let may_cover = queue.marks.are_ahead && queue.ready(self.known) > 0;
        let is_logged = self.shard != ShardId::VOLATILE;
        let at = || queue.marks.check.unwrap_or(self.now.plus(PAUSE_MS));
        (may_cover && is_logged).then(at)
    }
}

impl Dispatch {
    pub(super) fn set_mark_check(
        &mut self,
        id: QueueId,
        queue: &mut QueueDispatch,
        check: Option<Millis>,
    ) {
        if check == queue.marks.check {
            return;
        }
        if let Some(at) = queue.marks.check {
            self.mark_checks.remove(&(at, id));
        }
        if let Some(at) = check {
            self.mark_checks.insert((at, id));
        }
        queue.marks.check = check;
    }

    /// Removes the marks of undelivered messages in queues whose deliveries have paused.
    pub(super) fn check_marks(&mut self, shard_state: &ShardState, now: Millis) {
        while let Some((at, id)) = self.mark_checks.first().copied()
            && at <= now
        {
            self.mark_checks.pop_first();
            let (Some(queue), Some(known)) = (self.queues.get_mut(&id), shard_state.queue(id))
            else {
                continue;
            };
            queue.marks.check = None;
            queue.marks.catch_up(known, now);
            let is_busy = now < queue.marks.busy_until || queue.stall.is_some();
            if is_busy || queue.marks.pending.is_some() {
                let again = now.plus(PAUSE_MS);
                queue.marks.check = Some(again);
                self.mark_checks.insert((again, id));
                continue;
            }
            let marked = if queue.outstanding.len() + queue.returned.len() <= DELIVERED_MAX {
                queue.delivered(known).coarsen(ranges_max(known))
            } else {
                known.marked().passed(&queue.after_delivered())
            };
            queue.marks.pace = PerBand::default();
            queue.marks.are_ahead = false;
            queue.marks.decided = None;
            if covers_more(known, &marked) {
                queue.marks.pending = Some(marked.clone());
                self.pending_facts.take_back_marks(id, marked);
            }
        }
    }

    /// Removes the marks of all undelivered messages, for an orderly stop.
    pub fn settle_marks(&mut self, shard_state: &ShardState) {
        for id in shard_state.queue_ids() {
            let Some(known) = shard_state.queue(id) else {
                continue;
            };
            let Some(queue) = self.queues.get_mut(&id) else {
                // Nobody has used this queue since the start: the marks are those of an earlier
                // process, which may have crashed.
                let marked = known.marked_before();
                if covers_more(known, marked) {
                    self.pending_facts.take_back_marks(id, marked.clone());
                }
                continue;
            };
            let marked = queue.delivered(known).coarsen(FINAL_RANGES_MAX);
            if queue.marks.pending.is_some() || covers_more(known, &marked) {
                queue.marks.pending = Some(marked.clone());
                self.pending_facts.take_back_marks(id, marked);
            }
        }
    }
}

/// The first position in each band that a receiver with this credit reaches, beginning with one that
/// it gets now, and its credit there.
fn deliverable(
    known: &QueueState,
    position: Position,
    credit: u64,
) -> impl Iterator<Item = (Position, u64)> + '_ {
    std::iter::successors(Some((position, credit)), |(position, credit)| {
        let end = known.next_position(position.band());
        let left = credit.saturating_sub(end.0 - position.0);
        let next = known.next_live(end).filter(|_| left > 0);
        next.map(|next| (next, left))
    })
}

/// The number of marked positions from this one on, without a gap.
fn marked_after(known: &QueueState, position: Position) -> u64 {
    let range = known.marked().range_of(position);
    range.map_or(0, |range| range.end.0 - position.0)
}

/// No range may reach into another band.
fn ranges_max(known: &QueueState) -> usize {
    RANGES_MAX.max(known.next_positions().count())
}

/// Whether the applied marks of a queue cover live or future messages that `marked` does not.
fn covers_more(known: &QueueState, marked: &PositionSet) -> bool {
    let is_more = |from: Position, to: Position| {
        let live = known.next_live(from);
        to > known.next_position(from.band()) || live.is_some_and(|live| live < to)
    };
    known.marked().ranges().iter().any(|range| {
        let mut from = range.start;
        while from < range.end {
            let next = marked.ranges().partition_point(|kept| kept.end <= from);
            let kept = marked.ranges().get(next);
            let to = kept.map_or(range.end, |kept| kept.start.min(range.end));
            if from < to && is_more(from, to) {
                return true;
            }
            from = kept.map_or(range.end, |kept| kept.end);
        }
        false
    })
}
