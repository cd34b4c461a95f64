//! Lets the reactor sleep while the log syncs, or puts off its next sync.
//!
//! At a few thousand messages a second, waking up for each costs more than the message, and gains nothing:
//! its answer waits for the sync. So the reactor sleeps, but only while syncs cause all its output. Any
//! other answer shows a client that may wait for a round trip.

use std::time::{Duration, Instant};

/// Time to wake up and read, so that the waiting messages join the sync.
const MARGIN: Duration = Duration::from_micros(200);
/// After an answer that needed no sync, there is no rest for this time.
const BAR: Duration = Duration::from_millis(100);
/// A turn that follows a sync hides such an answer. So syncs are not awaited for this time in each period.
const PROBE: Duration = Duration::from_millis(1);
const PROBE_PERIOD: Duration = Duration::from_millis(16);

#[derive(Default)]
pub struct SyncRest {
    barred_until: Option<Instant>,
    probe_start: Option<Instant>,
}

impl SyncRest {
    /// Records a turn that has written to a client, although no sync has ended.
    pub fn answered_without_sync(&mut self, now: Instant) {
        self.barred_until = Some(now + BAR);
    }

    fn is_barred(&self, now: Instant) -> bool {
        self.barred_until.is_some_and(|end| now < end)
    }

    /// Whether the reactor may sleep until a running sync has ended.
    pub fn may_await_sync(&mut self, now: Instant) -> bool {
        self.probe_start
            .take_if(|start| now >= *start + PROBE_PERIOD);
        now >= *self.probe_start.get_or_insert(now) + PROBE && !self.is_barred(now)
    }

    /// How long to sleep before a sync that is put off. `sync_due` is asked only if that is allowed.
    pub fn pause(
        &self,
        now: Instant,
        sync_due: impl FnOnce() -> Option<Instant>,
    ) -> Option<Duration> {
        if self.is_barred(now) {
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

    #[test]
    fn syncs_are_awaited_except_in_probes_and_after_round_trips() {
        let (start, mut rest) = (Instant::now(), SyncRest::default());
        let awake_ms = |from: u32, rest: &mut SyncRest| -> Vec<u32> {
            let all = from..from + 40;
            all.filter(|ms| !rest.may_await_sync(start + *ms * PROBE))
                .collect()
        };
        assert_eq!(awake_ms(0, &mut rest), [0, 16, 32]);
        rest.answered_without_sync(start + 40 * PROBE);
        assert_eq!(awake_ms(100, &mut rest).len(), 40);
        assert_eq!(awake_ms(140, &mut rest), [148, 164]);
    }
}
