//! Lets the reactor sleep while the log puts off its next sync.
//!
//! At a few thousand messages a second, waking up for each costs more than the message, and gains nothing:
//! its answer waits for the sync. So the reactor sleeps, but only while syncs cause all its output. Any
//! other answer shows a client that may wait for a round trip.

use std::time::{Duration, Instant};

/// Time to wake up and read, so that the waiting messages join the sync.
const MARGIN: Duration = Duration::from_micros(200);
/// After an answer that needed no sync, there is no rest for this time.
const BAR: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct SyncRest {
    barred_until: Option<Instant>,
}

impl SyncRest {
    /// Records a turn that has written to a client, although no sync has ended.
    pub fn answered_without_sync(&mut self, now: Instant) {
        self.barred_until = Some(now + BAR);
    }

    /// How long to sleep after a turn. `sync_due` is asked only if that is allowed.
    pub fn pause(
        &self,
        now: Instant,
        sync_due: impl FnOnce() -> Option<Instant>,
    ) -> Option<Duration> {
        if self.barred_until.is_some_and(|end| now < end) {
            return None;
        }
        sync_due()?.checked_duration_since(now + MARGIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_ends_before_the_sync_and_yields_to_round_trips() {
        let (now, mut rest) = (Instant::now(), SyncRest::default());
        assert_eq!(rest.pause(now, || None), None);
        assert_eq!(rest.pause(now, || Some(now + MARGIN / 2)), None);
        assert_eq!(rest.pause(now, || Some(now + 4 * MARGIN)), Some(3 * MARGIN));
        rest.answered_without_sync(now);
        let pause = |at| rest.pause(at, || Some(at + 4 * MARGIN));
        assert_eq!(pause(now + BAR / 2), None);
        assert_eq!(pause(now + BAR), Some(3 * MARGIN));
    }
}
