//! Limits the share of the processor that walks over the index take.

use broker::id::Millis;

/// Work is counted in index entries and pages. A step of a walk counts this much, whatever it reports.
pub(super) const STEP_WORK: u64 = 256;
/// A unit of work takes less than 0.1 µs, so this is less than 0.5 % of a core.
const WORK_PER_MS: u64 = 50;
const PAUSE_MS_MAX: u64 = 10_000;
/// While space is short, pauses are this many times shorter.
const HURRY: u64 = 10;

/// The pause after a walk.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WalkPause {
    pub began: Millis,
    pub work: u64,
}

impl WalkPause {
    pub fn is_over(self, now: Millis, is_short_of_space: bool) -> bool {
        let ms = (self.work / WORK_PER_MS).min(PAUSE_MS_MAX);
        now.since(self.began) >= if is_short_of_space { ms / HURRY } else { ms }
    }
}
