//! Outgoing connections, as a front end sees them.
//!
//! [`Dials::dial`](crate::frontend::Dials::dial) returns a session at once. The server
//! resolves the name, checks the address, connects and runs the TLS handshake.
//!
//! Invariants:
//! - A dial ends in exactly one call: `dial_failed`, or `opened`. After `opened` the session is an
//!   ordinary, authenticated one, and ends with `closed`. No such call happens within `dial`.
//! - Output before `opened` is discarded. `close` before `opened` ends in `dial_failed`.
//! - Only a leader dials. The end of a lead drops its dials and connections with its front ends.
//!
//! Caveats: the server neither retries nor sends heartbeats. The front end does, with a [`Backoff`].

mod backoff;
mod discovery;
mod endpoint;
mod tls_options;

use std::fmt;

use broker::id::{ReactorId, SessionId};

use crate::frontend::Protocol;

pub use backoff::Backoff;
pub use discovery::{DiscoveryRole, MulticastGroup};
pub use endpoint::{ChosenLogin, Endpoint};
pub use tls_options::{EndpointTls, HandshakeOptions, TlsVersionChoice};

/// The kinds of sessions that follow those of [`Protocol::session`].
pub(crate) const BRIDGE_CONNECTION: u8 = 5;
pub(crate) const BRIDGE_LOCAL: u8 = 6;

/// The front end that gets a dialled connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dialler {
    /// The front end of the sessions for which [`is_bridge_session`] holds.
    Bridges,
    /// The front end that also serves this protocol's clients.
    Frontend(Protocol),
}

impl Dialler {
    /// The session of connection `number`.
    pub const fn session(self, number: u64) -> SessionId {
        match self {
            Dialler::Bridges => SessionId::new(BRIDGE_CONNECTION, ReactorId::SINGLE, number),
            Dialler::Frontend(protocol) => protocol.session(number),
        }
    }
}

/// A session of the bridges' front end that has no connection. That front end chooses the number,
/// gets the session's events, and ends it with `Command::End`.
pub const fn local_bridge_session(number: u64) -> SessionId {
    SessionId::new(BRIDGE_LOCAL, ReactorId::SINGLE, number)
}

/// Whether a session belongs to the bridges' front end, with or without a connection.
pub fn is_bridge_session(session: SessionId) -> bool {
    matches!(session.protocol(), BRIDGE_CONNECTION | BRIDGE_LOCAL)
}

/// Why there is no connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DialFailure {
    pub kind: DialFailureKind,
    /// For the status of a bridge. It names the endpoint, and quotes no bytes of the peer.
    pub reason: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DialFailureKind {
    /// The settings forbid the address, or the TLS options.
    NotAllowed,
    /// The name has no address.
    Unresolved,
    /// No address has accepted the connection in time, or this server has no room for it.
    Unreachable,
    /// The handshake has failed, or a file for it cannot be used.
    Tls,
    /// The front end has closed the session.
    Cancelled,
}

impl DialFailureKind {
    pub fn at(self, endpoint: &Endpoint, why: impl fmt::Display) -> DialFailure {
        DialFailure {
            kind: self,
            reason: format!("cannot connect to {endpoint}: {why}"),
        }
    }
}

impl DialFailure {
    /// The reason without the endpoint.
    pub fn cause(&self) -> &str {
        self.reason
            .split_once(": ")
            .map_or(&self.reason, |(_, why)| why)
    }
}

impl fmt::Display for DialFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}
