//! Warns of dropped messages that no option of their queue asks for. The metrics have all drops.

use broker::drops::{DropCounters, DropReason};
use broker::id::Millis;

use super::Reactor;

/// The least time between two warnings.
const QUIET_MS: u64 = 60_000;

#[derive(Default)]
pub(super) struct ReportedDrops {
    counters: DropCounters,
    quiet_until: Millis,
}

/// `None` for a reason that needs no warning.
fn warning(reason: DropReason) -> Option<&'static str> {
    match reason {
        DropReason::DeadLetterUnroutable => Some("dead letters were dropped: they reach no queue"),
        DropReason::DeadLetterRefused => Some("dead letters were dropped: their target is full"),
        DropReason::DeadLetterCycle => Some("dead letters were dropped: their queues form a cycle"),
        DropReason::DelayedUnroutable => Some("delayed messages were dropped: they reach no queue"),
        DropReason::Alarm => Some("events or traces were dropped: an alarm is raised"),
        DropReason::TransactionUndecided => Some(
            "half messages were moved to TRANS_CHECK_MAX_TIME_TOPIC: no producer has decided about them",
        ),
        DropReason::TransactionUnroutable => Some(
            "committed messages were moved to TRANS_CHECK_MAX_TIME_TOPIC: their topic was deleted",
        ),
        DropReason::Damaged => Some("messages were dropped: they cannot be read"),
        DropReason::Expired
        | DropReason::Rejected
        | DropReason::DeliveryLimit
        | DropReason::LengthLimit
        | DropReason::Refused
        | DropReason::Duplicate
        | DropReason::Purged
        | DropReason::JobForbidden
        | DropReason::Deleted
        | DropReason::Retention => None,
    }
}

impl Reactor {
    pub(super) fn report_drops(&mut self) {
        let now = self.event_loop.now;
        let counters = self.event_loop.engine.node().drop_counters();
        if now < self.drops.quiet_until || counters == self.drops.counters {
            return;
        }
        let before = std::mem::replace(&mut self.drops.counters, counters);
        for reason in DropReason::ALL {
            // The counters begin again with each lead.
            let messages = counters.of(reason).saturating_sub(before.of(reason));
            if let Some(text) = warning(reason).filter(|_| messages > 0) {
                tracing::warn!(messages, "{text}");
                self.drops.quiet_until = now.plus(QUIET_MS);
            }
        }
    }
}
