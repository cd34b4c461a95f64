//! Removes damaged segments from a member that no intact one can replace. Their compaction succeeds once the damaged
//! messages are consumed, or set aside. Then the member is intact, and the others can heal from it.

use broker::id::Millis;
use store::{DamagedPart, SegmentKey, Store};

/// A member that can be replaced has left by then. It is also the first pause after a failure.
const DELAY_MS: u64 = 10_000;
const DELAY_MS_MAX: u64 = 60_000;

#[derive(Default)]
pub(super) struct DamagePurge {
    /// The earliest next attempt, and the pause before it. `None` without damage.
    next: Option<(Millis, u64)>,
}

impl DamagePurge {
    /// The segments that should go now.
    pub fn due(&mut self, store: &Store, now: Millis) -> Vec<SegmentKey> {
        let known = store.known_damage().iter().filter_map(|it| match it.part {
            DamagedPart::Segment(key) => Some(key),
            DamagedPart::Page(_) => None,
        });
        let known = Vec::from_iter(known);
        if known.is_empty() {
            self.next = None;
            return known;
        }
        let (at, _) = *self.next.get_or_insert((now.plus(DELAY_MS), DELAY_MS / 2));
        if at <= now { known } else { Vec::new() }
    }

    /// A compaction has met damage.
    pub fn failed(&mut self, now: Millis) {
        if let Some((at, pause_ms)) = &mut self.next {
            *pause_ms = DELAY_MS_MAX.min(2 * *pause_ms);
            *at = now.plus(*pause_ms);
        }
    }
}
