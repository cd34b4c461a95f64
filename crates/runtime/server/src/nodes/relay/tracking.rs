//! The relay's use of a [`ConversationTracker`], within a limit of memory.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use gateway::resume::ConversationTracker;

/// What a tracker may hold in any case.
const UNCOUNTED_BYTES_MAX: usize = 64 << 10;
/// What the larger ones may hold together.
const COUNTED_BYTES_MAX: usize = 256 << 20;

pub(crate) struct PairTracking {
    pub(super) tracker: Box<dyn ConversationTracker>,
    /// How long the client is kept after the end of its link. The leader may have closed only this one, or be gone.
    pub(super) patience: Duration,
    counted_bytes: usize,
}

impl PairTracking {
    pub fn new(tracker: Box<dyn ConversationTracker>, patience: Duration) -> PairTracking {
        PairTracking {
            tracker,
            patience,
            counted_bytes: 0,
        }
    }

    /// Updates `total`. Returns whether the tracking can go on.
    pub(super) fn recount(&mut self, total: &AtomicUsize) -> bool {
        let held = Some(self.tracker.held_bytes()).filter(|held| *held > UNCOUNTED_BYTES_MAX);
        let held = held.unwrap_or(0);
        let has_grown = held > self.counted_bytes;
        if held != self.counted_bytes {
            self.release(total);
            total.fetch_add(held, Ordering::Relaxed);
            self.counted_bytes = held;
        }
        let is_too_large = has_grown && total.load(Ordering::Relaxed) > COUNTED_BYTES_MAX;
        !is_too_large && !self.tracker.is_lost()
    }

    pub(super) fn release(&mut self, total: &AtomicUsize) {
        total.fetch_sub(std::mem::take(&mut self.counted_bytes), Ordering::Relaxed);
    }
}
