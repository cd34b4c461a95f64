//! A slow background sweep for expired messages behind unexpired ones, which no consumer would
//! find. It loads a spilled page only if the page directory shows that a message on it may have
//! expired. Pages are loaded one at a time, so that the disk stays available for other work.
//!
//! Caveat: a page with both expired and live messages is loaded in every sweep.

use super::{Dispatch, RemovalReason};
use crate::event::Effects;
use crate::id::{Millis, Position, QueueId};
use crate::shard_state::{EntryLookup, ShardState};

/// The time between the end of a sweep and the start of the next.
const INTERVAL_MS: u64 = 30_000;
/// The time between two steps of a sweep.
const STEP_MS: u64 = 10;
/// The time between two page loads.
const PAGE_MS: u64 = 50;
/// One step examines at most this many index entries.
const ENTRIES_EXAMINED_MAX: u32 = 1024;

/// Why the sweep of a queue stopped.
enum SweepStop {
    End,
    /// The limit for one step was reached, or too many removals are pending.
    Step,
    /// A page must be loaded first.
    Page,
}

#[derive(Debug)]
pub(super) struct ExpirySweep {
    next: Option<Millis>,
    /// Where the next step continues.
    at: (QueueId, Position),
}

impl ExpirySweep {
    pub const IDLE: ExpirySweep = ExpirySweep {
        next: None,
        at: (QueueId(0), Position(0)),
    };

    pub fn deadline(&self) -> Option<Millis> {
        self.next
    }
}

impl Dispatch {
    pub(super) fn advance_sweep(
        &mut self,
        shard_state: &ShardState,
        now: Millis,
        effects: &mut Effects,
    ) {
        if shard_state.expiring(QueueId(0)).next().is_none() || self.hold.is_on() {
            self.sweep = ExpirySweep::IDLE;
            return;
        }
        if *self.sweep.next.get_or_insert(now.plus(INTERVAL_MS)) > now {
            return;
        }
        let mut entries_left = ENTRIES_EXAMINED_MAX;
        loop {
            let (from, _) = self.sweep.at;
            let Some(queue) = shard_state.expiring(from).next() else {
                self.sweep.at = ExpirySweep::IDLE.at;
                self.sweep.next = Some(now.plus(INTERVAL_MS));
                return;
            };
            if queue != from {
                self.sweep.at = (queue, Position(0));
            }
            let pause_ms =
                match self.sweep_queue(queue, shard_state, now, &mut entries_left, effects) {
                    SweepStop::End => {
                        self.sweep.at = (QueueId(queue.0 + 1), Position(0));
                        continue;
                    }
                    SweepStop::Step => STEP_MS,
                    SweepStop::Page => PAGE_MS,
                };
            self.sweep.next = Some(now.plus(pause_ms));
            return;
        }
    }

    fn sweep_queue(
        &mut self,
        queue: QueueId,
        shard_state: &ShardState,
        now: Millis,
        entries_left: &mut u32,
        effects: &mut Effects,
    ) -> SweepStop {
        loop {
            let must_wait =
                !self.backlogged.is_empty() || self.pending_facts.is_removal_backlogged();
            if *entries_left == 0 || must_wait {
                return SweepStop::Step;
            }
            *entries_left -= 1;
            let Some(known) = shard_state.queue(queue) else {
                return SweepStop::End;
            };
            let Some(position) = known.next_live(self.sweep.at.1) else {
                return SweepStop::End;
            };
            self.sweep.at.1 = match known.entry(position) {
                EntryLookup::Entry(entry) => {
                    if entry.has_expired(now, self.hold)
                        && !shard_state.queue_bookmarks().pins(queue, position)
                        && self.is_free(queue, position, shard_state)
                    {
                        self.remove(queue, position, RemovalReason::EXPIRED, shard_state);
                    }
                    position.next()
                }
                EntryLookup::Spilled(slot) if known.may_have_expired(position, now) => {
                    self.pending_loads.request_page(slot, now, effects);
                    return SweepStop::Page;
                }
                EntryLookup::Spilled(_) => known.page_range(position).end,
                EntryLookup::Absent => position.next(),
            };
        }
    }

    fn is_free(&mut self, queue: QueueId, position: Position, shard_state: &ShardState) -> bool {
        Self::queue(&mut self.queues, queue, shard_state)
            .is_some_and(|(state, _)| state.is_free(position))
    }
}
