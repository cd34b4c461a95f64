//! The protocols, and the front ends that serve them.

use broker::id::{ReactorId, SessionId};

use crate::dial::is_bridge_session;

/// The protocol of a session.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Protocol {
    Amqp,
    Openwire,
    Rocketmq,
    /// Served by the OpenWire front end, which translates it.
    Stomp,
}

/// The original broker whose rules for logins and rights the clients of a protocol expect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProtocolFamily {
    Rabbitmq,
    Activemq,
    Rocketmq,
}

impl Protocol {
    pub fn family(self) -> ProtocolFamily {
        match self {
            Protocol::Amqp => ProtocolFamily::Rabbitmq,
            Protocol::Openwire | Protocol::Stomp => ProtocolFamily::Activemq,
            Protocol::Rocketmq => ProtocolFamily::Rocketmq,
        }
    }

    /// The protocol's usual name.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Amqp => "AMQP",
            Protocol::Openwire => "OpenWire",
            Protocol::Rocketmq => "RocketMQ",
            Protocol::Stomp => "STOMP",
        }
    }

    /// The session of connection `number` of this protocol. Each connection is one session.
    pub const fn session(self, number: u64) -> SessionId {
        let protocol = match self {
            Protocol::Amqp => 1,
            Protocol::Openwire => 2,
            Protocol::Rocketmq => 3,
            Protocol::Stomp => 4,
        };
        SessionId::new(protocol, ReactorId::SINGLE, number)
    }

    /// `None` for the broker's internal sessions, and for those of bridges.
    pub fn of(session: SessionId) -> Option<Protocol> {
        match session.protocol() {
            1 => Some(Protocol::Amqp),
            2 => Some(Protocol::Openwire),
            3 => Some(Protocol::Rocketmq),
            4 => Some(Protocol::Stomp),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FrontendKind {
    Amqp,
    /// It also serves STOMP.
    Openwire,
    Rocketmq,
    Bridges,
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
