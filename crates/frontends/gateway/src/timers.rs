//! One timer for each connection, in slots of 100 ms.
//!
//! Input does not move a timer. It fires once in each period of silence, and is set again from the last input.

use std::collections::BTreeSet;

use broker::id::{Millis, SessionId};

/// The timers of a slot share one turn.
const SLOT_MS: u64 = 100;

#[derive(Default)]
pub struct SessionTimers {
    /// In the time of [`SessionTimers::clock`].
    slots: BTreeSet<(Millis, SessionId)>,
    skipped_ms: u64,
}

impl SessionTimers {
    /// The broker's time without its skips, which count for no limit.
    #[inline]
    pub fn clock(&self, now: Millis) -> Millis {
        Millis(now.0.saturating_sub(self.skipped_ms))
    }

    pub fn time_skipped(&mut self, ms: u64) {
        self.skipped_ms += ms;
    }

    /// Replaces the timer that `current` names.
    pub fn set(&mut self, session: SessionId, current: &mut Option<Millis>, at: Option<Millis>) {
        let slot = at.map(|at| Millis(at.0.next_multiple_of(SLOT_MS)));
        if let Some(earlier) = std::mem::replace(current, slot) {
            self.slots.remove(&(earlier, session));
        }
        self.slots.extend(slot.map(|slot| (slot, session)));
    }

    pub fn take_due(&mut self, now: Millis) -> Option<SessionId> {
        self.slots
            .first()
            .filter(|(at, _)| *at <= self.clock(now))?;
        self.slots.pop_first().map(|(_, session)| session)
    }

    /// The broker's time of the first timer, or of `other` if that is earlier.
    pub fn deadline(&self, other: Option<Millis>) -> Option<Millis> {
        let first = self.slots.first().map(|(at, _)| *at);
        Some(first.into_iter().chain(other).min()?.plus(self.skipped_ms))
    }
}
