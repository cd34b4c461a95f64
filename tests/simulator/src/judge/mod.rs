//! The judge of all simulations: it decides whether what clients observe is correct.
//!
//! A simulation reports what was sent, answered, delivered and settled, and when the process
//! crashed or stopped. The judge knows nothing of protocols or of the broker's implementation.
//! `queues` judges queues, `restarts` what is lost in a crash, `groups` transactions and dead
//! letters, `partitions` offsets, and `recalls` recalled messages. `violations` proves that each kind of
//! violation is found.
//!
//! A message may be delivered unless it is known to be settled, refused or uncommitted. It must be
//! delivered in the end if it was confirmed or seen, and not settled. If a client has settled a
//! message without an answer, its state is unknown. After a crash, so is the state of every
//! settlement that was not answered as durable.
//!
//! Caveats: the judge knows no time, so a simulation with expiry or delays must check those itself
//! and report the moves that they cause. Nor does it know attributes of messages, filters, credit
//! and the number of attempts.

mod branches;
mod exactly_once;
mod groups;
mod leases;
mod partitions;
mod positions;
mod queues;
mod recalls;
mod restarts;
mod streams;
mod violations;

pub(super) use exactly_once::ExactlyOnceJudge;
pub(super) use groups::{AtomicGroup, AtomicGroupState};
pub(super) use leases::{LeaseJudge, LeasedPlace, UsedReceipt};
pub(super) use partitions::{OffsetCommit, PartitionJudge, PartitionListing};
pub(super) use queues::{ExpectedState, JudgedDelivery, QueueJudge, ReceivedMessage};
pub(super) use recalls::RecallJudge;
pub(super) use streams::StreamJudge;

/// The highest priority of a message.
pub(super) const PRIORITY_MAX: u8 = 3;

/// The priority of each message follows from its number.
pub(super) fn priority_of(number: u64) -> u8 {
    (number % (u64::from(PRIORITY_MAX) + 1)) as u8
}

/// A channel, connection or session. Its unsettled deliveries return when it closes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct HolderId(pub u64);

/// Gets the messages of each sender in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ReceiverId(pub u64);

/// Its messages must stay in order, in some queues only those of one priority.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct SenderId(pub u64);
