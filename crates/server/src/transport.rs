//! How a listener's clients reach their front end.

use config::{ConfiguredDialect, ListenerName, ListenersConfig};
use gateway::frontend::StompDialect;

/// What a listener adds to the protocol of its clients. A relay passes it to the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClientTransport {
    pub opening: TransportOpening,
    pub dialect: StompDialect,
}

/// What the leader reads before a front end gets the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TransportOpening {
    #[default]
    Nothing,
    /// The request to upgrade to WebSocket.
    WebSocket,
    /// Enough bytes to know the protocol.
    Detection,
    /// The preface of HTTP/2. Then the socket goes to the [translation](crate::grpc_clients).
    Grpc,
}

impl ClientTransport {
    pub(crate) fn of_listener(name: ListenerName, config: &ListenersConfig) -> ClientTransport {
        let configured = match config.stomp_dialect {
            ConfiguredDialect::Activemq => StompDialect::Activemq,
            ConfiguredDialect::Rabbitmq => StompDialect::Rabbitmq,
        };
        let (opening, dialect) = match name {
            ListenerName::Stomp | ListenerName::Stomps => (TransportOpening::Nothing, configured),
            ListenerName::StompWs | ListenerName::StompWss => {
                (TransportOpening::WebSocket, configured)
            }
            ListenerName::WebStomp | ListenerName::WebStompTls => {
                (TransportOpening::WebSocket, StompDialect::Rabbitmq)
            }
            ListenerName::Grpc => (TransportOpening::Grpc, StompDialect::default()),
            _ if config.detects_protocol(name) => (TransportOpening::Detection, configured),
            _ => return ClientTransport::default(),
        };
        ClientTransport { opening, dialect }
    }
}
