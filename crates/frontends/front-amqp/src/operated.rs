//! What the AMQP front end does for operators.

use broker::command_batch::Command;
use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, NamespaceId, SessionId};
use broker::shared_table::{SharedTable, TableReport};
use broker::topology::Topology;
use gateway::frontend::{Context, Protocol};
use gateway::operated::{OperatedFrontend, OperatedRabbitmq};
use gateway::report::{ChurnCounters, ConnectionReport, ConsumerReport, TrafficReport};

use crate::AmqpFrontend;
use crate::tables::TABLES;

impl OperatedFrontend for AmqpFrontend {
    fn as_rabbitmq(&mut self) -> Option<&mut dyn OperatedRabbitmq> {
        Some(self)
    }

    fn table_reports(&self, topology: &Topology) -> Vec<TableReport> {
        let tables = TABLES.iter();
        tables
            .map(|table| table.report((table.usage)(self, topology)))
            .collect()
    }

    fn free_table(&mut self, table: &str, user: &str, cx: &mut Context<'_>) -> Vec<Command> {
        SharedTable::freeing(TABLES, table).map_or_else(Vec::new, |free| free(self, user, cx))
    }

    fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        match is_on {
            true => self.shared.traced.insert(namespace),
            false => self.shared.traced.remove(&namespace),
        };
    }

    fn is_tracing(&self, namespace: NamespaceId) -> bool {
        self.shared.traced.contains(&namespace)
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.with(session, cx, |slot, scope| {
            slot.connection.disconnect(reason, scope)
        });
    }

    fn counters(&self, protocol: Protocol) -> (ClientCounters, TrafficReport) {
        if protocol == Protocol::Stomp {
            let (clients, producers) = self.shared.stomp_counters();
            return (clients, producers.into());
        }
        let traffic = TrafficReport {
            producers: self.shared.producer_counters,
            deliveries: self.shared.deliveries().collect(),
        };
        (self.shared.total(), traffic)
    }

    fn address_counters(&self, address: AddressId) -> AddressCounters {
        self.shared.routing.cache.counters(address)
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        let slot = self.connections.get(&session)?;
        Some(slot.connection.report())
    }

    fn consumer_reports(
        &self,
        session: SessionId,
        skipped: usize,
        count_max: usize,
    ) -> Vec<ConsumerReport> {
        let Some(slot) = self.connections.get(&session) else {
            return Vec::new();
        };
        let consumers = slot.connection.consumer_reports();
        consumers.skip(skipped).take(count_max).collect()
    }
}

impl OperatedRabbitmq for AmqpFrontend {
    fn set_channel_max(&mut self, channel_max: u16) {
        self.shared.settings.channel_max = channel_max;
    }

    fn churn(&self) -> ChurnCounters {
        self.shared.churn()
    }
}
