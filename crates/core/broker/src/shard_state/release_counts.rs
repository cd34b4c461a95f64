//! How often a message was returned to its queue.

use crate::command_batch::DeliveryOutcome;

/// The counted releases of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReleaseCounts {
    /// Failed attempts to process it.
    pub attempts: u32,
    /// All releases. Only queues with [`ReturnRules`](super::ReturnRules) count these.
    pub releases: u32,
}

impl ReleaseCounts {
    /// The counts after another release; `None` if it is not counted.
    pub fn after(self, outcome: &DeliveryOutcome, counts_all: bool) -> Option<ReleaseCounts> {
        let has_failed = match outcome {
            DeliveryOutcome::ReleaseCounted => true,
            DeliveryOutcome::ReleaseFailed => counts_all,
            DeliveryOutcome::Release => false,
            DeliveryOutcome::Annotated(it) => return self.after(&it.outcome, counts_all),
            DeliveryOutcome::ReleaseUntouched
            | DeliveryOutcome::Accept
            | DeliveryOutcome::Reject { .. }
            | DeliveryOutcome::Discard
            | DeliveryOutcome::Expired
            | DeliveryOutcome::Forward(_) => return None,
        };
        (has_failed || counts_all).then(|| ReleaseCounts {
            attempts: self.attempts.saturating_add(u32::from(has_failed)),
            releases: self.releases.saturating_add(u32::from(counts_all)),
        })
    }
}
