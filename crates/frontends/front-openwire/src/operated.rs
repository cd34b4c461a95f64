//! What the OpenWire front end does for operators.

use std::collections::BTreeSet;

use broker::command_batch::Command;
use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, QueueId, SessionId};
use broker::shared_table::{SharedTable, TableReport};
use broker::topology::Topology;
use gateway::bridges::{LinkId, LinkOrder, LinkStatus, OrderOutcome};
use gateway::frontend::{CloseMode, Context, Protocol};
use gateway::operated::{OperatedActivemq, OperatedFrontend};
use gateway::report::{
    ActivemqReport, ConnectionReport, ConsumerReport, NetworkDemandReport, TopicReport,
    TrafficReport,
};
use jms::SystemStore;

use crate::OpenwireFrontend;
use crate::tables::TABLES;

impl OperatedFrontend for OpenwireFrontend {
    fn as_activemq(&mut self) -> Option<&mut dyn OperatedActivemq> {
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

    fn counters(&self, protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let counters = match protocol == Protocol::Stomp {
            true => &self.shared.stomp_counters,
            false => &self.shared.openwire_counters,
        };
        (counters.clients, counters.producers.into())
    }

    fn disconnect(&mut self, session: SessionId, reason: &str, cx: &mut Context<'_>) {
        self.with(session, cx, |_, scope| scope.explain_close(reason));
        cx.connections.set_end_reason(session, reason);
        cx.connections.close(session, CloseMode::AfterFlush);
    }

    fn address_counters(&self, address: AddressId) -> AddressCounters {
        self.shared.routing.cache.counters(address)
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        Some(self.connections.get(session)?.report())
    }

    fn consumer_reports(
        &self,
        session: SessionId,
        skipped: usize,
        count_max: usize,
    ) -> Vec<ConsumerReport> {
        let Some(connection) = self.connections.get(session) else {
            return Vec::new();
        };
        let consumers = connection.consumer_reports();
        consumers.skip(skipped).take(count_max).collect()
    }

    fn link_reports(&self, last: Option<&LinkId>, count_max: usize) -> Vec<LinkStatus> {
        self.network_reports(last, count_max)
    }

    fn order_link(
        &mut self,
        link: &LinkId,
        order: LinkOrder,
        cx: &mut Context<'_>,
    ) -> OrderOutcome {
        self.shared.networks.order(link, order, cx)
    }
}

impl OperatedActivemq for OpenwireFrontend {
    fn activemq_report(&self) -> ActivemqReport {
        let jms = self.jms.state();
        let (settings, usage) = (&jms.settings, &jms.system_usage);
        ActivemqReport {
            broker_name: self.shared.settings.broker_name.clone(),
            authorization: settings.authorization.clone(),
            memory_bytes_max: settings.system_limits.memory,
            store: usage.report(SystemStore::Persistent),
            temp: usage.report(SystemStore::Temporary),
            forwarded: self.shared.networks.forwarded.clone(),
        }
    }

    fn network_demand(&self, queues: &BTreeSet<QueueId>) -> Vec<NetworkDemandReport> {
        self.demand_for(queues)
    }

    fn topic_reports(&self, last: Option<&str>, count_max: usize) -> Vec<TopicReport> {
        let jms = self.jms.state();
        jms.topics.reports(last).take(count_max).collect()
    }
}
