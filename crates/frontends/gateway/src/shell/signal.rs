//! What the shell tells a connection.

use std::fmt;

use crate::access::{Denied, User};
use crate::expiry::EXPIRED;

/// All that happens to a connection besides input and the broker's events. Protocols match it without a `_` arm, so
/// that each must handle a new variant.
pub enum Signal<'a> {
    /// The client has sent something below its protocol, such as a ping of WebSocket. That counts as input.
    ShowedLife,
    /// The answer to a [`Login::Pending`](crate::access::Login::Pending).
    LoginFinished(Result<User, Denied>),
    /// The decisions that a [rehearsal](crate::guard::Rehearsal) has waited for are known, or the
    /// [predecessors](crate::predecessors) of a login have ended.
    RightsDecided,
    /// The user may have lost a right. The connection must end what fails a [review](crate::guard::RightsReview), and
    /// tell its client.
    RightsChanged,
    /// The [timer](super::Connection::timer) is due. The connection must move or stop it.
    Timer,
    /// The batch ends, and the connection [has work](super::Connection::has_work).
    BatchEnd,
    /// The alarms that have [blocked](super::Connection::is_blocked) the connection have ended, or its
    /// [rate](crate::publish_rates) allows more. The other cause may still hold.
    Unblocked,
    /// The connection must tell its client why, as far as the protocol can, and close. It may be closing already.
    Close(CloseReason<'a>),
    /// The socket is closed, by either side. The connection must end its session at the broker.
    Closed,
}

/// Why the server closes a connection. It displays as the text for protocols whose clients expect no other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CloseReason<'a> {
    /// An operator closes this connection, with this text.
    Operator(&'a str),
    /// An operator frees the user's share of a [shared table](broker::shared_table).
    TableFreed,
    /// `state` is "deleted" or "disabled".
    LockedOut {
        user: &'a str,
        state: &'a str,
    },
    VhostDeleted,
    /// The user's [grants](crate::expiry) have expired.
    Expired,
    /// Others need the connection's [memory](crate::client_memory), for this reason.
    Memory(&'a str),
    /// The node is drained or stops, or a login backend decides nothing. Unsettled deliveries must only be released.
    Dismissed(&'a str),
    /// The server stops, and closes each socket once its output is sent.
    Stopping,
}

impl fmt::Display for CloseReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CloseReason::Operator(text)
            | CloseReason::Memory(text)
            | CloseReason::Dismissed(text) => f.write_str(text),
            CloseReason::TableFreed => f.write_str(crate::operated::TABLE_FREED),
            CloseReason::LockedOut { user, state } => write!(f, "user '{user}' is {state}"),
            CloseReason::VhostDeleted => f.write_str("the vhost is deleted"),
            CloseReason::Expired => f.write_str(EXPIRED),
            CloseReason::Stopping => f.write_str("the broker is stopping"),
        }
    }
}
