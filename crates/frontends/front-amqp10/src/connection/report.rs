//! A connection as operators see it.

use amqp::{AmqpValue, ShortString, Table};
use amqp10::Map;
use gateway::frontend::Alarms;
use gateway::report::{AmqpConnectionReport, ConnectionReport, ConnectionState, ContainerReport};

use super::{Amqp10Connection, Amqp10Phase};
use crate::client::Amqp10ClientState;
use crate::shared::Amqp10Shared;

/// Operators see this many properties of a client.
const PROPERTIES_MAX: usize = 64;

impl Amqp10Connection {
    pub fn report(
        &self,
        client: &Amqp10ClientState,
        shared: &Amqp10Shared,
        alarms: Alarms,
    ) -> ConnectionReport {
        let container = ContainerReport {
            id: client.container_id.clone(),
            sessions: self.sessions.len(),
            incoming_links: self.sessions().map(|session| session.incoming.len()).sum(),
            outgoing_links: self.sessions().map(|session| session.outgoing.len()).sum(),
        };
        let state = match self.phase {
            Amqp10Phase::Greeting
            | Amqp10Phase::Offered
            | Amqp10Phase::Challenged
            | Amqp10Phase::Authenticating
            | Amqp10Phase::Authenticated
            | Amqp10Phase::Opening => ConnectionState::Opening,
            Amqp10Phase::Running
                if self.is_blocked(client)
                    || (alarms.any() && self.sessions().any(|it| it.withholds_credit)) =>
            {
                ConnectionState::Blocked
            }
            Amqp10Phase::Running => ConnectionState::Running,
            Amqp10Phase::Flushing(_)
            | Amqp10Phase::Ending(_)
            | Amqp10Phase::CloseSent
            | Amqp10Phase::Closed => ConnectionState::Closing,
        };
        let settings = &shared.settings;
        ConnectionReport {
            state,
            counters: client.counters,
            channels: Vec::new(),
            consumers: client.links.by_consumer.len(),
            amqp: Some(AmqpConnectionReport {
                channel_max: settings.sessions_max(),
                frame_max: settings.amqp.frame_max,
                heartbeat_s: settings.amqp.heartbeat,
                mechanism: self.mechanism,
                client_properties: self.properties.clone(),
            }),
            container: Some(container),
        }
    }
}

/// The texts, booleans and integers among the properties of `open`, as an encoded table of AMQP 0-9-1.
pub(super) fn properties_table(properties: Map<'_>) -> Box<[u8]> {
    let mut table = Table::new();
    for (key, value) in properties.iter().take(PROPERTIES_MAX) {
        let key = key.as_str().and_then(|key| ShortString::new(key).ok());
        let shown = (value.as_str().map(AmqpValue::from))
            .or(value.as_bool().map(AmqpValue::from))
            .or(value.as_integer::<i64>().map(AmqpValue::from));
        if let (Some(key), Some(shown)) = (key, shown) {
            table.push(key, shown);
        }
    }
    table.to_bytes().into()
}
