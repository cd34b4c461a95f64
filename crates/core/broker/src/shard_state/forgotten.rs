//! What a full table of the state has forgotten although a client may still need it. It is no part of the state: a
//! leader counts it among the [limits that were met](crate::limits_met).

use crate::id::QueueId;

/// A client repeats its sends and commits within this time after a failover.
pub(super) const REPEAT_MS: u64 = 60_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ForgottenEntry {
    /// A de-duplication key that had not expired. `is_by_total`: the limit of all windows has removed it.
    Key { queue: QueueId, is_by_total: bool },
    /// A producer of this user that has sent in the last [`REPEAT_MS`].
    Producer(Box<str>),
    /// The fingerprint of an XA commit of about the last [`REPEAT_MS`].
    Commit,
}
