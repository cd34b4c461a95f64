//! What the MQTT front end does for operators.

use std::sync::Arc;

use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, NamespaceId, SessionId};
use broker::shared_table::{SharedTable, TableRelease};
use broker::topology::QueueType;
use gateway::frontend::Protocol;
use gateway::mqtt_report::{MqttClientReport, MqttCounters, OperatedMqtt};
use gateway::operated::{FrontendTable, OperatedFrontend};
use gateway::report::{ConnectionReport, ConnectionState, TrafficReport};

use crate::MqttFrontend;
use crate::connection::{MqttConnection, MqttPhase};
use crate::limits::WILL_BYTES_MAX;

pub(crate) const WAITING_WILLS: FrontendTable<MqttFrontend> = SharedTable {
    name: "waiting-wills",
    unit: "bytes",
    usage: |frontend, _| frontend.shared.wills.shares.usage(WILL_BYTES_MAX),
    release: TableRelease::Advice(
        "a will stops waiting when its delay ends, or when its session is deleted",
    ),
};

impl MqttFrontend {
    fn running(&self, session: SessionId) -> Option<&MqttConnection> {
        let connection = self.shell.get(session)?;
        (connection.phase == MqttPhase::Running).then_some(connection)
    }
}

impl OperatedFrontend for MqttFrontend {
    fn as_mqtt(&mut self) -> Option<&mut dyn OperatedMqtt> {
        Some(self)
    }

    fn counters(&self, _protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let total = self.shared.traffic;
        let traffic = TrafficReport::from(self.shared.router.producers);
        (total, traffic.with_deliveries(QueueType::Classic, &total))
    }

    fn address_counters(&self, address: AddressId) -> AddressCounters {
        self.shared.router.routing.cache.counters(address)
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        let connection = self.shell.get(session)?;
        Some(ConnectionReport {
            state: match connection.phase {
                MqttPhase::Greeting
                | MqttPhase::Authenticating
                | MqttPhase::Queued
                | MqttPhase::Opening => ConnectionState::Opening,
                MqttPhase::Running if connection.awaits_alarm => ConnectionState::Blocked,
                MqttPhase::Running => ConnectionState::Running,
                MqttPhase::Ending | MqttPhase::Ended => ConnectionState::Closing,
            },
            counters: connection.counters,
            channels: Vec::new(),
            consumers: connection.feeds.iter().len(),
            amqp: None,
            container: None,
        })
    }
}

impl OperatedMqtt for MqttFrontend {
    fn client_report(&self, session: SessionId) -> Option<MqttClientReport> {
        let connection = self.running(session)?;
        Some(MqttClientReport {
            client_id: Arc::clone(&connection.client_id),
            version: connection.version().name(),
            keep_alive_s: connection.terms.keep_alive_s,
            session_expiry_s: connection.terms.expiry_s,
            clean_start: connection.terms.clean_start,
            queue: connection.queue,
            subscriptions: connection.filters.count(),
            window: connection.terms.window,
            unacknowledged: connection.outgoing.unacknowledged(),
            unreleased: connection.incoming.unreleased(),
            will_topic: connection.will.as_ref().map(|it| it.will().topic.into()),
        })
    }

    fn connection_of(&self, namespace: NamespaceId, client_id: &str) -> Option<SessionId> {
        let holder = self
            .shared
            .directory
            .holder_of(&(namespace, client_id.into()))?;
        self.running(holder).map(|connection| connection.session)
    }

    fn mqtt_counters(&self) -> MqttCounters {
        MqttCounters {
            waiting_wills: self.shared.wills.count() as u64,
            ..self.shared.counters
        }
    }
}
