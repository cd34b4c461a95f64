//! Why a client cannot continue, or refuses a call.

use std::fmt;

use crate::{Amqp10Malformed, SaslCode};

/// No text quotes bytes of the peer. A refused call writes nothing, and leaves the connection usable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Amqp10ClientError {
    NotAmqp10,
    SaslRequired,
    /// With the name of the mechanism.
    NoMechanism(&'static str),
    LoginRefused(SaslCode),
    Malformed(Amqp10Malformed),
    /// With what the peer sent.
    Unexpected(&'static str),
    Silent,
    /// The connection, session or link is not open, or the link has the other role.
    NotOpen,
    /// The link has no credit, or the session's window is closed.
    Blocked,
    /// With what exceeds a limit of either side.
    Limit(&'static str),
    LinkNameInUse,
}

impl fmt::Display for Amqp10ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAmqp10 => write!(f, "the peer does not speak AMQP 1.0"),
            Self::SaslRequired => write!(f, "the peer requires a login"),
            Self::NoMechanism(name) => write!(f, "the peer does not offer the mechanism {name}"),
            Self::LoginRefused(SaslCode::Auth) => write!(f, "the peer refused the credentials"),
            Self::LoginRefused(_) => write!(f, "the peer could not check the credentials"),
            Self::Malformed(malformed) => write!(f, "the peer sent a malformed frame: {malformed}"),
            Self::Unexpected(what) => write!(f, "the peer sent an unexpected {what}"),
            Self::Silent => write!(f, "the peer missed its heartbeats"),
            Self::NotOpen => write!(f, "the connection, session or link is not open"),
            Self::Blocked => write!(f, "the peer has granted no credit"),
            Self::Limit(what) => write!(f, "{what} exceeds the limit"),
            Self::LinkNameInUse => write!(f, "the session has a link with that name and role"),
        }
    }
}

impl std::error::Error for Amqp10ClientError {}

impl From<Amqp10Malformed> for Amqp10ClientError {
    fn from(malformed: Amqp10Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

impl From<Amqp10ClientError> for String {
    fn from(error: Amqp10ClientError) -> String {
        error.to_string()
    }
}
