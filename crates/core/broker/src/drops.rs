//! Counts the messages that the broker drops, by reason.
//!
//! A message is dropped if it leaves the broker, or misses one of its queues, although no consumer has
//! accepted it. Each copy counts: a message that two queues drop counts twice. A dead letter that
//! reaches its targets is not dropped.
//!
//! Caveats: the counters begin with each lead, so they do not have the messages of volatile queues that
//! end with the process. Front ends count the published messages that have no route.

use crate::record::DeathReason;

/// Why a message was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DropReason {
    /// Its time to live has ended, and it has no dead-letter target.
    Expired,
    /// A consumer has rejected it, and it has no dead-letter target.
    Rejected,
    /// Too many of its deliveries have failed, and it has no dead-letter target.
    DeliveryLimit,
    /// The message was the first in a full queue, and has no dead-letter target.
    LengthLimit,
    /// A full queue has refused a new message. A publisher that wants a confirm gets the refusal.
    Refused,
    /// Its queue or address has received it before.
    Duplicate,
    Purged,
    /// Its queue or partition was deleted.
    Deleted,
    /// A stream or partition has retained it for as long as it must.
    Retention,
    /// The dead-letter address has no route for it.
    DeadLetterUnroutable,
    /// A full queue has refused the dead letter.
    DeadLetterRefused,
    /// The dead letter would return to a queue that has dead-lettered it.
    DeadLetterCycle,
    /// A delayed message has no route when it is due.
    DelayedUnroutable,
    /// Only releases up to 0.6.0 drop the job of a sender without the right. The metrics keep its name.
    JobForbidden,
    /// The message is an event or a copy for the firehose, and an alarm is raised.
    Alarm,
    /// Its producer has not decided about its transaction, however often it was asked.
    TransactionUndecided,
    /// Its address was deleted before its transaction was committed.
    TransactionUnroutable,
    /// Its record cannot be read.
    Damaged,
}

impl DropReason {
    pub const ALL: [DropReason; 18] = [
        DropReason::Expired,
        DropReason::Rejected,
        DropReason::DeliveryLimit,
        DropReason::LengthLimit,
        DropReason::Refused,
        DropReason::Duplicate,
        DropReason::Purged,
        DropReason::Deleted,
        DropReason::Retention,
        DropReason::DeadLetterUnroutable,
        DropReason::DeadLetterRefused,
        DropReason::DeadLetterCycle,
        DropReason::DelayedUnroutable,
        DropReason::JobForbidden,
        DropReason::Alarm,
        DropReason::TransactionUndecided,
        DropReason::TransactionUnroutable,
        DropReason::Damaged,
    ];

    pub fn name(self) -> &'static str {
        match self {
            DropReason::Expired => "expired",
            DropReason::Rejected => "rejected",
            DropReason::DeliveryLimit => "delivery_limit",
            DropReason::LengthLimit => "length_limit",
            DropReason::Refused => "refused",
            DropReason::Duplicate => "duplicate",
            DropReason::Purged => "purged",
            DropReason::Deleted => "deleted",
            DropReason::Retention => "retention",
            DropReason::DeadLetterUnroutable => "dead_letter_unroutable",
            DropReason::DeadLetterRefused => "dead_letter_refused",
            DropReason::DeadLetterCycle => "dead_letter_cycle",
            DropReason::DelayedUnroutable => "delayed_unroutable",
            DropReason::JobForbidden => "job_forbidden",
            DropReason::Alarm => "alarm",
            DropReason::TransactionUndecided => "transaction_undecided",
            DropReason::TransactionUnroutable => "transaction_unroutable",
            DropReason::Damaged => "damaged",
        }
    }
}

/// Why a message is dropped that would be dead-lettered for this reason if it had a target.
impl From<DeathReason> for DropReason {
    fn from(reason: DeathReason) -> DropReason {
        match reason {
            DeathReason::Rejected => DropReason::Rejected,
            DeathReason::Expired => DropReason::Expired,
            DeathReason::Overflow => DropReason::LengthLimit,
            DeathReason::AttemptsExhausted => DropReason::DeliveryLimit,
        }
    }
}

/// The number of dropped messages for each reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DropCounters([u64; DropReason::ALL.len()]);

impl DropCounters {
    pub fn of(&self, reason: DropReason) -> u64 {
        self.0[reason as usize]
    }

    pub(crate) fn count(&mut self, reason: DropReason, messages: u64) {
        self.0[reason as usize] += messages;
    }

    pub(crate) fn add(&mut self, more: &DropCounters) {
        for reason in DropReason::ALL {
            self.count(reason, more.of(reason));
        }
    }
}
