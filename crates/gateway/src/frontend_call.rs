//! Which front end runs, and for whom. After a panic, that tells the bug of a front end from one of the broker.

use broker::id::SessionId;

use crate::dial::is_bridge_session;
use crate::frontend::Protocol;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FrontendKind {
    Amqp,
    /// It also serves STOMP.
    Openwire,
    Rocketmq,
    Bridges,
}

/// A call of a front end that has not returned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FrontendCall {
    pub frontend: FrontendKind,
    /// `None` if the call concerns all sessions.
    pub session: Option<SessionId>,
}

/// The sessions that have sent bytes in the current command batch.
#[derive(Clone, Copy, Default)]
pub(crate) enum BatchSenders {
    #[default]
    Nobody,
    One(SessionId),
    Several,
}

impl FrontendKind {
    pub const ALL: [FrontendKind; 4] = [
        FrontendKind::Amqp,
        FrontendKind::Openwire,
        FrontendKind::Rocketmq,
        FrontendKind::Bridges,
    ];

    #[inline]
    pub fn of_protocol(protocol: Protocol) -> FrontendKind {
        match protocol {
            Protocol::Amqp => FrontendKind::Amqp,
            Protocol::Openwire | Protocol::Stomp => FrontendKind::Openwire,
            Protocol::Rocketmq => FrontendKind::Rocketmq,
        }
    }

    /// `None` if the session belongs to the server itself.
    #[inline]
    pub fn of_session(session: SessionId) -> Option<FrontendKind> {
        let of_client = Protocol::of(session).map(FrontendKind::of_protocol);
        of_client.or_else(|| is_bridge_session(session).then_some(FrontendKind::Bridges))
    }

    /// What it serves. The members of a cluster exchange these names.
    pub fn name(self) -> &'static str {
        match self {
            FrontendKind::Amqp => "AMQP",
            FrontendKind::Openwire => "OpenWire and STOMP",
            FrontendKind::Rocketmq => "RocketMQ",
            FrontendKind::Bridges => "bridges",
        }
    }
}

impl BatchSenders {
    #[inline]
    pub fn add(&mut self, session: SessionId) {
        *self = match *self {
            BatchSenders::Nobody => BatchSenders::One(session),
            BatchSenders::One(known) if known == session => return,
            BatchSenders::One(_) | BatchSenders::Several => BatchSenders::Several,
        };
    }

    /// The only sender, if it is a session of this front end.
    pub fn only_of(self, frontend: FrontendKind) -> Option<SessionId> {
        match self {
            BatchSenders::One(session) if FrontendKind::of_session(session) == Some(frontend) => {
                Some(session)
            }
            BatchSenders::Nobody | BatchSenders::One(_) | BatchSenders::Several => None,
        }
    }
}
