//! What the OpenWire front end does for operators.

use std::collections::BTreeSet;

use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, QueueId, SessionId};
use gateway::bridges::{LinkId, LinkOrder, LinkStatus, OrderOutcome};
use gateway::frontend::{Context, Protocol};
use gateway::operated::{OperatedActivemq, OperatedFrontend};
use gateway::report::{
    ActivemqReport, ConnectionReport, NetworkDemandReport, TopicReport, TrafficReport,
};
use jms::SystemStore;

use crate::OpenwireFrontend;

impl OperatedFrontend for OpenwireFrontend {
    fn as_activemq(&mut self) -> Option<&mut dyn OperatedActivemq> {
        Some(self)
    }

    fn counters(&self, protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let counters = match protocol == Protocol::Stomp {
            true => &self.shared.stomp_counters,
            false => &self.shared.openwire_counters,
        };
        (counters.clients, counters.producers.into())
    }

    fn address_counters(&self, address: AddressId) -> AddressCounters {
        self.shared.routing.cache.counters(address)
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        Some(self.shell.get(session)?.report())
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
