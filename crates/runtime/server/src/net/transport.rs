//! How a listener's clients reach their front end.

use config::{ConfiguredDialect, ListenerName, ListenersConfig, TransportOpening};
use gateway::frontend::StompDialect;

/// What a listener adds to the protocol of its clients. A relay passes it to the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClientTransport {
    pub opening: TransportOpening,
    pub dialect: StompDialect,
}

impl ClientTransport {
    pub(crate) fn of_listener(name: ListenerName, config: &ListenersConfig) -> ClientTransport {
        let dialect = match config.dialect(name).unwrap_or_default() {
            ConfiguredDialect::Activemq => StompDialect::Activemq,
            ConfiguredDialect::Rabbitmq => StompDialect::Rabbitmq,
        };
        let opening = config.opening(name);
        ClientTransport { opening, dialect }
    }
}
