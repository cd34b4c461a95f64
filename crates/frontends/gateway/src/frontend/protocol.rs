//! The table of protocols, and the front ends that serve them. The server knows a protocol only by its row.

use broker::id::{ReactorId, SessionId};

use super::StompDialect;
use crate::dial::{BRIDGE_CONNECTION, BRIDGE_LOCAL};

/// The number in the sessions of RabbitMQ's dialect of STOMP.
const RABBITMQ_STOMP: u8 = 7;

/// The protocol of a session.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Protocol {
    Amqp,
    Openwire,
    Rocketmq,
    /// Translated by the OpenWire front end, and in RabbitMQ's dialect by that of AMQP.
    Stomp,
    /// Shares the ports of AMQP 0-9-1, and those of STOMP over WebSocket.
    Amqp10,
    Mqtt,
    /// RabbitMQ's stream protocol.
    Stream,
}

/// One row of the table of protocols.
pub struct ProtocolSpec {
    /// The usual name, for logs and operators. The table of listeners in `config` refers to it.
    pub name: &'static str,
    /// The label in RabbitMQ's metrics.
    pub metric_label: &'static str,
    /// The number in a [`SessionId`] and in the header of a relay, from 1 to 15. Bridges have 5 and 6, and
    /// the sessions of a dialect have 7.
    pub number: u8,
    pub frontend: FrontendKind,
    pub family: ProtocolFamily,
    /// Clients from `access.anonymous_networks` need no credentials.
    pub has_anonymous_clients: bool,
    /// RabbitMQ's clients use it, at RabbitMQ's port. They expect that a wrong password is refused, also from there.
    pub has_rabbitmq_clients: bool,
    /// Web pages can connect, over WebSocket.
    pub has_browser_clients: bool,
    /// Clients announce their end, so a connection that ends without that is lost.
    pub has_closing_command: bool,
    /// Its brokers can have slaves, which serve its consumers and no other protocol.
    pub has_slaves: bool,
    /// Clients dial the [address](super::AdvertisedAddress) that their node has for them. The header of a relay has it.
    pub has_advertised_address: bool,
}

/// The original broker whose rules for logins and rights the clients of a protocol expect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProtocolFamily {
    Rabbitmq,
    Activemq,
    Rocketmq,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FrontendKind {
    Amqp,
    Openwire,
    Rocketmq,
    Amqp10,
    Mqtt,
    Stream,
    Bridges,
}

impl Protocol {
    pub const ALL: [Protocol; 7] = [
        Protocol::Amqp,
        Protocol::Openwire,
        Protocol::Rocketmq,
        Protocol::Stomp,
        Protocol::Amqp10,
        Protocol::Mqtt,
        Protocol::Stream,
    ];

    #[inline]
    pub const fn spec(self) -> &'static ProtocolSpec {
        match self {
            Protocol::Amqp => &ProtocolSpec {
                name: "AMQP",
                metric_label: "amqp091",
                number: 1,
                frontend: FrontendKind::Amqp,
                family: ProtocolFamily::Rabbitmq,
                has_anonymous_clients: false,
                has_rabbitmq_clients: true,
                has_browser_clients: false,
                has_closing_command: true,
                has_slaves: false,
                has_advertised_address: false,
            },
            Protocol::Openwire => &ProtocolSpec {
                name: "OpenWire",
                metric_label: "openwire",
                number: 2,
                frontend: FrontendKind::Openwire,
                family: ProtocolFamily::Activemq,
                has_anonymous_clients: true,
                has_rabbitmq_clients: false,
                has_browser_clients: false,
                has_closing_command: true,
                has_slaves: false,
                has_advertised_address: false,
            },
            Protocol::Rocketmq => &ProtocolSpec {
                name: "RocketMQ",
                metric_label: "rocketmq",
                number: 3,
                frontend: FrontendKind::Rocketmq,
                family: ProtocolFamily::Rocketmq,
                has_anonymous_clients: true,
                has_rabbitmq_clients: false,
                has_browser_clients: false,
                has_closing_command: false,
                has_slaves: true,
                has_advertised_address: false,
            },
            Protocol::Stomp => &ProtocolSpec {
                name: "STOMP",
                metric_label: "stomp",
                number: 4,
                frontend: FrontendKind::Openwire,
                family: ProtocolFamily::Activemq,
                has_anonymous_clients: true,
                has_rabbitmq_clients: false,
                has_browser_clients: true,
                has_closing_command: true,
                has_slaves: false,
                has_advertised_address: false,
            },
            Protocol::Amqp10 => &ProtocolSpec {
                name: "AMQP 1.0",
                metric_label: "amqp10",
                number: 8,
                frontend: FrontendKind::Amqp10,
                family: ProtocolFamily::Activemq,
                has_anonymous_clients: true,
                has_rabbitmq_clients: true,
                has_browser_clients: true,
                has_closing_command: true,
                has_slaves: false,
                has_advertised_address: false,
            },
            Protocol::Mqtt => &ProtocolSpec {
                name: "MQTT",
                metric_label: "mqtt",
                number: 9,
                frontend: FrontendKind::Mqtt,
                family: ProtocolFamily::Activemq,
                has_anonymous_clients: true,
                has_rabbitmq_clients: true,
                has_browser_clients: true,
                has_closing_command: true,
                has_slaves: false,
                has_advertised_address: false,
            },
            Protocol::Stream => &ProtocolSpec {
                name: "Stream",
                metric_label: "stream",
                number: 10,
                frontend: FrontendKind::Stream,
                family: ProtocolFamily::Rabbitmq,
                has_anonymous_clients: false,
                has_rabbitmq_clients: true,
                has_browser_clients: false,
                has_closing_command: true,
                has_slaves: false,
                has_advertised_address: true,
            },
        }
    }

    pub fn family(self) -> ProtocolFamily {
        self.spec().family
    }

    pub fn name(self) -> &'static str {
        self.spec().name
    }

    pub fn named(name: &str) -> Option<Protocol> {
        Protocol::ALL.into_iter().find(|it| it.name() == name)
    }

    #[inline]
    pub fn numbered(number: u8) -> Option<Protocol> {
        let mut all = Protocol::ALL.into_iter();
        all.find(|it| it.spec().number == number)
    }

    /// The session of connection `number` of this protocol. Each connection is one session.
    pub const fn session(self, number: u64) -> SessionId {
        SessionId::new(self.spec().number, ReactorId::SINGLE, number)
    }

    /// The same for a client of a listener with this dialect.
    pub const fn session_in(self, dialect: StompDialect, number: u64) -> SessionId {
        match (self, dialect) {
            (Protocol::Stomp, StompDialect::Rabbitmq) => {
                SessionId::new(RABBITMQ_STOMP, ReactorId::SINGLE, number)
            }
            _ => self.session(number),
        }
    }

    /// `None` for the broker's internal sessions, and for those of bridges.
    #[inline]
    pub fn of(session: SessionId) -> Option<Protocol> {
        match session.protocol() {
            RABBITMQ_STOMP => Some(Protocol::Stomp),
            number => Protocol::numbered(number),
        }
    }
}

/// The front end for each number of a protocol. A number that is used twice does not compile.
const FRONTEND_BY_NUMBER: [Option<FrontendKind>; 16] = {
    let mut all = [None; 16];
    all[BRIDGE_CONNECTION as usize] = Some(FrontendKind::Bridges);
    all[BRIDGE_LOCAL as usize] = Some(FrontendKind::Bridges);
    all[RABBITMQ_STOMP as usize] = Some(FrontendKind::Amqp);
    let mut index = 0;
    while index < Protocol::ALL.len() {
        let spec = Protocol::ALL[index].spec();
        assert!(spec.number != 0 && all[spec.number as usize].is_none());
        all[spec.number as usize] = Some(spec.frontend);
        index += 1;
    }
    all
};

impl FrontendKind {
    /// In the order of the variants, in which the event loop calls them.
    pub const ALL: [FrontendKind; 7] = [
        FrontendKind::Amqp,
        FrontendKind::Openwire,
        FrontendKind::Rocketmq,
        FrontendKind::Amqp10,
        FrontendKind::Mqtt,
        FrontendKind::Stream,
        FrontendKind::Bridges,
    ];

    #[inline]
    pub fn of_protocol(protocol: Protocol) -> FrontendKind {
        protocol.spec().frontend
    }

    /// `None` if the session belongs to the server itself.
    #[inline]
    pub fn of_session(session: SessionId) -> Option<FrontendKind> {
        FRONTEND_BY_NUMBER[usize::from(session.protocol())]
    }

    pub fn runs_on_slaves(self) -> bool {
        let mut specs = Protocol::ALL.into_iter().map(Protocol::spec);
        specs.any(|spec| spec.has_slaves && spec.frontend == self)
    }

    /// What the front end serves. The members of a cluster exchange these names.
    pub fn name(self) -> &'static str {
        match self {
            FrontendKind::Amqp => "AMQP",
            FrontendKind::Openwire => "OpenWire and STOMP",
            FrontendKind::Rocketmq => "RocketMQ",
            FrontendKind::Amqp10 => "AMQP 1.0",
            FrontendKind::Mqtt => "MQTT",
            FrontendKind::Stream => "the stream protocol",
            FrontendKind::Bridges => "bridges",
        }
    }
}
