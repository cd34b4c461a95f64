//! What the RocketMQ front end does for operators.

use std::sync::Arc;

use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{AddressId, ConsumerGroupId, NamespaceId, PartitionId, Position, SessionId};
use broker::topology::ConsumerGroup;
use gateway::frontend::{Context, Protocol};
use gateway::operated::{MovedOffsets, OperatedFrontend, OperatedRocketmq};
use gateway::report::{
    ConnectionReport, GroupName, GroupReport, NameServerFault, NameServerListing, TrafficReport,
};
use gateway::rocketmq_report::{BrokerGauges, Meter, MeterKey};
use remoting::header::offset::ResetClientOffset;

use crate::connection::RocketmqConnection;
use crate::registry::Registrar;
use crate::tools::BROKER_KEYS;
use crate::{RocketmqFrontend, in_vhost};

impl OperatedFrontend for RocketmqFrontend {
    fn as_rocketmq(&mut self) -> Option<&mut dyn OperatedRocketmq> {
        Some(self)
    }

    fn set_retention_hours(&mut self, hours: Option<u64>, cx: &mut Context<'_>) {
        self.shared.configure_retention(hours, cx);
    }

    fn counters(&self, _protocol: Protocol) -> (ClientCounters, TrafficReport) {
        let traffic = &self.shared.traffic;
        (traffic.clients(), traffic.producer_counters.into())
    }

    fn address_counters(&self, address: AddressId) -> AddressCounters {
        self.shared.routing.cache.counters(address)
    }

    fn connection_report(&self, session: SessionId) -> Option<ConnectionReport> {
        self.shell.get(session).map(RocketmqConnection::report)
    }
}

impl OperatedRocketmq for RocketmqFrontend {
    fn broker_group_count(&self) -> usize {
        self.shared.groups.count().into()
    }

    fn name_servers(&self) -> Vec<String> {
        self.shared.settings.rocketmq.name_servers.clone()
    }

    fn registered_at(&self) -> Vec<String> {
        let registrar = self.registrar.as_ref();
        registrar.map(Registrar::registered_at).unwrap_or_default()
    }

    fn broker_settings(&self) -> Vec<(&'static str, String)> {
        let settings = &self.shared.settings;
        let changeable = BROKER_KEYS.iter().map(|it| (it.name, (it.get)(settings)));
        let cluster = ("brokerClusterName", settings.cluster.to_string());
        changeable.chain([cluster]).collect()
    }

    fn meters(&self, last: Option<MeterKey>, count_max: usize) -> Vec<(MeterKey, Meter)> {
        self.shared.meters.after(last).take(count_max).collect()
    }

    fn gauges(&self) -> BrokerGauges {
        self.shared.gauges()
    }

    fn pulled_until(&self, group: ConsumerGroupId, partition: PartitionId) -> Option<Position> {
        Some(self.shared.readers.of(group, partition)?.next)
    }

    fn producer_reports(&self, last: Option<&GroupName>, count_max: usize) -> Vec<GroupReport> {
        self.shared
            .clients
            .producer_reports(self.shared.vhosts, last)
            .take(count_max)
            .collect()
    }

    fn name_server_faults(&self) -> Vec<NameServerFault> {
        self.shared.registry.faults.clone()
    }

    fn listing(&self) -> Option<NameServerListing> {
        self.registrar.as_ref()?.listing()
    }

    fn broker_names(&self) -> Vec<Box<str>> {
        self.shared.settings.broker_names().map(Box::from).collect()
    }

    fn delivered_to(&self, group: ConsumerGroupId, address: AddressId) -> u64 {
        let all = self.shared.groups.all();
        let pulled = all.map(|broker| &self.shared.traffic.of(broker).topics.pulled);
        let histories = pulled.filter_map(|pulled| pulled.get(&(address, group)));
        histories.map(|history| history.messages()).sum()
    }

    fn member_of(&self, group: &ConsumerGroup, partition: PartitionId) -> Option<Box<str>> {
        let key = self
            .shared
            .vhosts
            .key(group.spec.namespace, &group.spec.name);
        let connected = self.shared.clients.consumer_group(&key)?;
        let reader = self.shared.readers.of(group.id, partition)?;
        let member = connected.members.get(&reader.session)?;
        (!connected.is_broadcasting()).then(|| member.id.clone())
    }

    fn expect_offsets(&mut self, moved: &MovedOffsets, cx: &mut Context<'_>) -> bool {
        let group = cx.topology.scope(moved.namespace).group(&moved.group);
        group.is_none_or(|group| {
            self.shared
                .expect_offsets(group.id, moved, &Arc::default(), cx.steady_now())
                .is_ok()
        })
    }

    fn offsets_moved(&mut self, moved: &MovedOffsets, cx: &mut Context<'_>) {
        let header = ResetClientOffset {
            topic: (&*moved.topic).into(),
            group: (&*moved.group).into(),
            timestamp: cx.now.0 as i64,
            is_force: true,
        };
        in_vhost(moved.namespace, cx, |cx| {
            self.shared.send_offsets(moved, &header, cx)
        });
    }

    fn group_reports(
        &self,
        only: Option<NamespaceId>,
        last: Option<&GroupName>,
        count_max: usize,
    ) -> Vec<GroupReport> {
        self.shared
            .clients
            .reports(self.shared.vhosts, only, last)
            .take(count_max)
            .collect()
    }
}
