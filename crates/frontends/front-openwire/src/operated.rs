//! What the OpenWire front end does for operators.

use std::collections::BTreeSet;

use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, NamespaceId, QueueId, SessionId};
use declarations::activemq::destination::DestinationName;
use gateway::bridges::{LinkId, LinkOrder, LinkStatus, OrderOutcome};
use gateway::frontend::{Context, Protocol};
use gateway::operated::{OperatedActivemq, OperatedFrontend};
use gateway::report::{
    ActivemqReport, ConnectionReport, JmsUsageReport, NetworkDemandReport, TopicReport,
    TrafficReport,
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
        self.scoped(link.namespace, cx, |scope| {
            scope.vhost.networks.order(link, order, scope.cx)
        })
    }
}

impl OperatedActivemq for OpenwireFrontend {
    fn activemq_report(&self, namespace: NamespaceId) -> ActivemqReport {
        let (settings, vhost) = (&self.jms.settings, self.vhosts.all.get(&namespace));
        let usage = |store| self.jms.find(namespace)?.system_usage.report(store);
        ActivemqReport {
            broker_name: self.shared.settings.broker_name.clone(),
            authorization: settings.authorization.clone(),
            has_statistics_plugin: settings.plugins.statistics,
            memory_bytes_max: settings.system_limits.memory,
            store: usage(SystemStore::Persistent),
            temp: usage(SystemStore::Temporary),
            forwarded: vhost
                .map(|it| it.networks.forwarded.clone())
                .unwrap_or_default(),
        }
    }

    fn usage_reports(
        &mut self,
        namespace: NamespaceId,
        places: &[DestinationName],
        cx: &mut Context<'_>,
    ) -> Vec<JmsUsageReport> {
        self.scoped(namespace, cx, |scope| {
            places
                .iter()
                .map(|place| scope.usage_report(place))
                .collect()
        })
    }

    fn network_demand(&self, queues: &BTreeSet<QueueId>) -> Vec<NetworkDemandReport> {
        self.demand_for(queues)
    }

    fn jms_namespaces(&self) -> Vec<NamespaceId> {
        self.vhosts.all.keys().copied().collect()
    }

    fn topic_reports(
        &self,
        namespace: NamespaceId,
        last: Option<&str>,
        count_max: usize,
    ) -> Vec<TopicReport> {
        let jms = self.jms.find(namespace);
        jms.map_or_else(Vec::new, |jms| {
            jms.topics.reports(last).take(count_max).collect()
        })
    }
}
