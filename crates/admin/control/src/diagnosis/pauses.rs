//! Since when the consumers of a queue settle nothing although they hold messages.
//!
//! All queues are sampled every few seconds. Slow consumers have long pauses, too. The longest one that
//! ended shows what is normal for a queue: only a much longer one means that its consumers hang.
//!
//! Caveat: the queue has no pause if only one of several consumers hangs, or if a client returns
//! messages again and again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use broker::counters::QueueReport;
use broker::id::{Millis, QueueId};

/// Few consumers need longer for a message.
const PAUSE_MS_MIN: u64 = 90_000;
/// A pause that does not occur again within this time was no normal one.
const REMEMBERED_MS: u64 = 24 * 3600 * 1000;

#[derive(Default)]
pub struct SettlementPauses {
    queues: Mutex<HashMap<QueueId, SettlementPause>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct SettlementPause {
    since: Millis,
    progress: ConsumerProgress,
    /// The longest one before, and when the last one like it ended.
    longest_ms: u64,
    longest_until: Millis,
    sampled: Millis,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct ConsumerProgress {
    settled: u64,
    redelivered: u64,
}

impl ConsumerProgress {
    fn of(report: &QueueReport) -> ConsumerProgress {
        let deliveries = report.counters.deliveries;
        ConsumerProgress {
            settled: deliveries.acknowledged + report.counters.rejected,
            redelivered: deliveries.redelivered,
        }
    }
}

impl SettlementPauses {
    fn queues(&self) -> MutexGuard<'_, HashMap<QueueId, SettlementPause>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn record(&self, queue: QueueId, report: &QueueReport, now: Millis) {
        let progress = ConsumerProgress::of(report);
        let mut queues = self.queues();
        let before = queues.get(&queue).copied();
        let mut pause = before.unwrap_or(SettlementPause {
            since: now,
            progress,
            longest_ms: 0,
            longest_until: now,
            sampled: now,
        });
        if now.since(pause.longest_until) >= REMEMBERED_MS {
            pause.longest_ms = 0;
        }
        if pause.progress != progress {
            // Redelivered messages can have been those of a consumer that hung and was stopped.
            if pause.progress.redelivered == progress.redelivered {
                let ended_ms = now.since(pause.since);
                pause.longest_ms = pause.longest_ms.max(ended_ms);
                // Almost as long: it has occurred again.
                if ended_ms >= pause.longest_ms / 2 {
                    pause.longest_until = now;
                }
            }
            pause.since = now;
            pause.progress = progress;
        }
        let is_held = report.status.unsettled > 0;
        if !is_held {
            pause.since = now;
        }
        pause.sampled = now;
        match is_held || pause.longest_ms >= PAUSE_MS_MIN / 2 {
            true => drop(queues.insert(queue, pause)),
            false => drop(queues.remove(&queue)),
        }
    }

    /// Forgets queues without a sample since then: they were deleted.
    pub fn forget_before(&self, begun: Millis) {
        self.queues().retain(|_, pause| pause.sampled >= begun);
    }

    /// Since when the consumers of a queue hang, if they do. `report` is the latest one.
    pub fn hang_since(&self, queue: QueueId, report: &QueueReport, now: Millis) -> Option<Millis> {
        let pause = self.queues().get(&queue).copied()?;
        let is_over = pause.progress != ConsumerProgress::of(report);
        let normal_ms = PAUSE_MS_MIN.max(2 * pause.longest_ms);
        (!is_over && now.since(pause.since) >= normal_ms).then_some(pause.since)
    }
}

#[cfg(test)]
mod tests {
    use broker::counters::{DeliveryCounters, QueueCounters};
    use broker::event::QueueStatus;

    use super::*;

    const QUEUE: QueueId = QueueId(7);

    fn report(acknowledged: u64, redelivered: u64, unsettled: u64) -> QueueReport {
        let deliveries = DeliveryCounters {
            acknowledged,
            redelivered,
            ..DeliveryCounters::default()
        };
        QueueReport {
            status: QueueStatus {
                ready: 5,
                unsettled,
                consumers: 1,
                ..QueueStatus::default()
            },
            counters: QueueCounters {
                deliveries,
                ..QueueCounters::default()
            },
            ..QueueReport::default()
        }
    }

    /// Takes a sample every 5 s from `start` on, each with this report, and returns since when the
    /// consumers hang at the end.
    fn sample(
        pauses: &SettlementPauses,
        start_s: u64,
        end_s: u64,
        report: &QueueReport,
    ) -> Option<u64> {
        for at_s in (start_s..=end_s).step_by(5) {
            pauses.record(QUEUE, report, Millis(at_s * 1000));
        }
        let since = pauses.hang_since(QUEUE, report, Millis(end_s * 1000));
        since.map(|since| since.0 / 1000)
    }

    #[test]
    fn a_consumer_that_stops_to_settle_hangs() {
        let pauses = SettlementPauses::default();
        for at_s in (0..100).step_by(5) {
            assert_eq!(sample(&pauses, at_s, at_s, &report(at_s, 0, 10)), None);
        }
        let last = report(95, 0, 10);
        assert_eq!(sample(&pauses, 100, 180, &last), None);
        assert_eq!(sample(&pauses, 185, 185, &last), Some(95));
        let settled = report(96, 0, 9);
        let now = Millis(186_000);
        assert_eq!(pauses.hang_since(QUEUE, &settled, now), None, "no more");
    }

    #[test]
    fn a_slow_consumer_does_not_hang() {
        let pauses = SettlementPauses::default();
        // Each message needs a minute.
        for number in 0..5 {
            let start_s = number * 60;
            let held = report(number, 0, 1);
            assert_eq!(sample(&pauses, start_s, start_s + 55, &held), None);
        }
        // The next ones need four: it was too early for the first one only.
        assert_eq!(sample(&pauses, 300, 535, &report(5, 0, 1)), Some(300));
        for number in 6..9 {
            let start_s = number * 240 - 900;
            let held = report(number, 0, 1);
            assert_eq!(sample(&pauses, start_s, start_s + 235, &held), None);
        }
        // Also after an idle time.
        assert_eq!(sample(&pauses, 1265, 9000, &report(9, 0, 0)), None);
        assert_eq!(sample(&pauses, 9005, 9240, &report(9, 0, 1)), None);
        // But not a day later.
        assert_eq!(sample(&pauses, 9245, 9245, &report(10, 0, 0)), None);
        let day_s = 9245 + REMEMBERED_MS / 1000;
        assert_eq!(sample(&pauses, day_s, day_s, &report(10, 0, 0)), None);
        let held = report(10, 0, 1);
        assert_eq!(
            sample(&pauses, day_s + 5, day_s + 100, &held),
            Some(day_s + 5)
        );
        pauses.forget_before(Millis((day_s + 200) * 1000));
        assert!(pauses.queues().is_empty());
    }

    #[test]
    fn a_consumer_that_hung_and_was_stopped_is_no_slow_one() {
        let pauses = SettlementPauses::default();
        assert_eq!(sample(&pauses, 0, 600, &report(3, 0, 10)), Some(0));
        // Another one gets its messages.
        assert_eq!(sample(&pauses, 605, 605, &report(9, 10, 10)), None);
        assert_eq!(sample(&pauses, 610, 700, &report(9, 10, 10)), Some(605));
    }
}
