//! Keeps a body out of a partition if its readers could not get it whole.
//!
//! | the message | what happens |
//! |---|---|
//! | is published, also with a delay or in a transaction | It is refused for all its destinations. |
//! | is a dead letter | It waits in its queue, as for a missing target. |
//! | is moved from a queue | The move is refused. |
//!
//! Caveat: a delayed message can gain a route to a partition after its publish. It is then stored there, like the
//! bodies of releases up to 0.6.0. Readers skip and report those that fit no frame.

use crate::command_batch::Destination;
use crate::event::Records;
use crate::limits_met::Limit;
use crate::record::Record;
use crate::refusal::Refusal;

/// The size of a body as the readers of a partition get it.
pub const BYTES_MAX: usize = 15 << 20;
/// No stored body up to this size exceeds [`BYTES_MAX`], even if it is inflated and then becomes JSON.
pub const UNCHECKED_BYTES_MAX: usize = BYTES_MAX / (1032 * 8);

pub fn refusal() -> Refusal {
    Refusal::LimitReached {
        limit: Limit::PARTITION_BODY.name,
        max: BYTES_MAX as u64,
    }
}

pub fn has_partition(destinations: &[Destination]) -> bool {
    destinations
        .iter()
        .any(|it| matches!(it, Destination::Partition(_)))
}

/// Whether a record whose body is in place must not be stored in these destinations.
pub(crate) fn is_refused(record: &Record<'_>, to: &[Destination], records: &dyn Records) -> bool {
    has_partition(to)
        && records.may_exceed_partition(record)
        && records.body_bytes_in_partition(record) > BYTES_MAX
}
