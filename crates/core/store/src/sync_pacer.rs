//! Decides when a group is synced, and by which thread, from the duration of syncs and the traffic.

use std::time::{Duration, Instant};

use crate::steady_pacer::SteadyPacer;

/// Keeps syncs apart while traffic is dense: [`SyncPacer::DENSE_MESSAGES`] arrive in
/// [`SyncPacer::DISTANCE`]. Producers that wait for their confirms would block each other; so after a
/// pause that did not fill its group there are no pauses for [`SyncPacer::BAR`].
/// Thinner traffic is left to the [`SteadyPacer`].
#[derive(Default)]
pub(crate) struct SyncPacer {
    pause_max: Duration,
    steady: SteadyPacer,
    pub last: Option<Instant>,
    window: Option<(Instant, u32)>,
    dense: bool,
    barred_until: Option<Instant>,
    /// Moving average of the duration of a sync.
    pub sync: Option<Duration>,
}

impl SyncPacer {
    pub const DISTANCE: Duration = Duration::from_millis(1);
    pub const DENSE_MESSAGES: u32 = 100;
    pub const BAR: Duration = Duration::from_millis(64);
    /// A faster sync ends before two threads have woken each other.
    pub const QUICK: Duration = Duration::from_micros(200);

    pub fn new(pause_max: Duration) -> SyncPacer {
        SyncPacer {
            pause_max,
            ..SyncPacer::default()
        }
    }

    /// Records the sync of a group: its awaited messages and the duration.
    pub fn synced(&mut self, now: Instant, messages: u32, took: Duration) {
        let sync = *self.sync.insert(match self.sync {
            // One slow sync is enough to treat the disk as slow.
            Some(before) if took < 4 * before => (7 * before + took) / 8,
            Some(_) | None => took,
        });
        self.last = Some(now);
        // Without messages, a client may wait for a commit or a barrier.
        self.steady
            .synced(now, messages.max(1), sync, self.pause_max);
        let (start, before) = self.window.unwrap_or((now, 0));
        let count = before + messages;
        let elapsed = now.saturating_duration_since(start);
        if elapsed >= SyncPacer::DISTANCE {
            // count / elapsed >= DENSE_MESSAGES / DISTANCE, in whole numbers.
            let needed = u128::from(SyncPacer::DENSE_MESSAGES) * elapsed.as_nanos();
            self.dense = u128::from(count) * SyncPacer::DISTANCE.as_nanos() >= needed;
            self.window = Some((now, 0));
        } else {
            self.window = Some((start, count));
        }
    }

    /// Syncs are fast, and only few messages wait for each.
    pub fn is_quick(&self) -> bool {
        let is_paced = self.dense || self.steady.pause_end().is_some();
        !is_paced && self.sync.is_some_and(|sync| sync < SyncPacer::QUICK)
    }

    /// The end of the pause after the last sync, if traffic is steady and this group is small.
    pub fn steady_pause(&self, now: Instant, messages: u32) -> Option<Instant> {
        let is_due = |until: &Instant| now >= *until || messages >= SyncPacer::DENSE_MESSAGES;
        self.steady.pause_end().filter(|until| !is_due(until))
    }

    /// How long a group of this many messages should wait for more.
    pub fn pause(&self, now: Instant, messages: u32) -> Option<Instant> {
        let until = self.last? + SyncPacer::DISTANCE.min(self.pause_max);
        let barred = self.barred_until.is_some_and(|bar| now < bar);
        let pause = self.dense && !barred && messages < SyncPacer::DENSE_MESSAGES && now < until;
        pause.then_some(until)
    }

    /// Records the end of a pause, and how many messages the group has.
    pub fn paused(&mut self, now: Instant, messages: u32) {
        if messages < SyncPacer::DENSE_MESSAGES {
            self.barred_until = Some(now + SyncPacer::BAR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_micros(50);

    #[test]
    fn a_lone_message_never_waits_and_dense_traffic_gathers() {
        let start = Instant::now();
        let at = |micros: u64| start + Duration::from_micros(micros);
        let mut pace = SyncPacer::new(SyncPacer::DISTANCE);
        assert_eq!(pace.pause(at(0), 1), None);
        // One message per 200 µs.
        for n in 0..50 {
            pace.synced(at(n * 200), 1, QUICK);
            assert_eq!(pace.pause(at(n * 200 + 50), 1), None);
            assert!(pace.is_quick());
        }
        // 40 messages per 200 µs.
        for n in 50..100 {
            pace.synced(at(n * 200), 40, QUICK);
        }
        assert!(!pace.is_quick());
        let last = 99 * 200;
        assert_eq!(pace.pause(at(last + 100), 20), Some(at(last + 1000)));
        assert_eq!(pace.pause(at(last + 100), 100), None);
        assert_eq!(pace.pause(at(last + 1000), 20), None);
        // A pause that did not fill its group is not repeated at once.
        pace.paused(at(last + 1000), 64);
        assert_eq!(pace.pause(at(last + 100), 20), None);
    }
}
