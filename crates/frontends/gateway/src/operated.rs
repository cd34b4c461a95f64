//! What operators ask of a front end: reports about its clients, and a few interventions. No
//! message passes through these calls.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::Command;
use broker::counters::{AddressCounters, ClientCounters};
use broker::id::{
    AddressId, ConsumerGroupId, NamespaceId, PartitionId, Position, QueueId, SessionId,
};
use broker::shared_table::{SharedTable, TableUsage};
use broker::topology::{ConsumerGroup, Topology};

use crate::bridges::{
    DisabledBridges, LinkId, LinkOrder, LinkStatus, OrderOutcome, PeerTest, SourceReport,
};
use crate::frontend::{Context, Protocol};
use crate::mqtt_report::OperatedMqtt;
use crate::report::{
    ActivemqReport, AmqpSessionReport, ChurnCounters, ConnectionReport, GroupName, GroupReport,
    NameServerFault, NetworkDemandReport, TopicReport, TrafficReport,
};
use crate::rocketmq_report::{BrokerGauges, Meter, MeterKey};
use crate::stream_report::OperatedStreams;

/// From where a consumer group reads a topic on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MovedOffsets {
    pub namespace: NamespaceId,
    pub group: Box<str>,
    pub topic: Box<str>,
    pub offsets: BTreeMap<PartitionId, Position>,
}

/// A [shared table](broker::shared_table) of the front end `F`. Freeing returns the commands that the operator's
/// session must still give. Each must be answered by one event.
pub type FrontendTable<F> = SharedTable<
    fn(&F, &Topology) -> TableUsage,
    fn(&mut F, &str, &mut Context<'_>) -> Vec<Command>,
>;

/// Why the connections of a user are closed, for the client and the log.
pub const TABLE_FREED: &str = "an operator has freed the user's share of a table";

/// One [`Frontend`](crate::frontend::Frontend), as operators see it. The defaults suit a protocol
/// that has no such objects. No method blocks.
pub trait OperatedFrontend {
    fn as_rabbitmq(&mut self) -> Option<&mut dyn OperatedRabbitmq> {
        None
    }

    fn as_activemq(&mut self) -> Option<&mut dyn OperatedActivemq> {
        None
    }

    fn as_rocketmq(&mut self) -> Option<&mut dyn OperatedRocketmq> {
        None
    }

    fn as_mqtt(&mut self) -> Option<&mut dyn OperatedMqtt> {
        None
    }

    fn as_streams(&mut self) -> Option<&mut dyn OperatedStreams> {
        None
    }

    fn as_bridges(&mut self) -> Option<&mut dyn OperatedBridges> {
        None
    }

    /// The name of the bridge for which a session works.
    fn bridge_of(&self, _session: SessionId) -> Option<&str> {
        None
    }

    /// The configured retention has changed. `None`: no limit.
    fn set_retention_hours(&mut self, _hours: Option<u64>, _cx: &mut Context<'_>) {}

    /// The messages of all connections of a protocol since the start, including closed ones.
    fn counters(&self, _protocol: Protocol) -> (ClientCounters, TrafficReport) {
        Default::default()
    }

    /// The messages that clients of this protocol sent to an address.
    fn address_counters(&self, _address: AddressId) -> AddressCounters {
        AddressCounters::default()
    }

    /// `None` if the connection is unknown.
    fn connection_report(&self, _session: SessionId) -> Option<ConnectionReport> {
        None
    }

    /// The sessions of an AMQP 1.0 connection, sorted by channel, with their links sorted by handle.
    fn session_reports(&self, _session: SessionId) -> Vec<AmqpSessionReport> {
        Vec::new()
    }

    /// At most `count_max` links of bridges, sorted by id, after `last`. Paused ones are included.
    fn link_reports(&self, _last: Option<&LinkId>, _count_max: usize) -> Vec<LinkStatus> {
        Vec::new()
    }

    /// The operator restarts a link, or skips its refused message.
    fn order_link(
        &mut self,
        _link: &LinkId,
        _order: LinkOrder,
        _cx: &mut Context<'_>,
    ) -> OrderOutcome {
        OrderOutcome::UnknownLink
    }
}

/// What operators ask of the front end of shovels and federation alone.
pub trait OperatedBridges {
    /// Starts a link that makes one attempt. No list has it. The caller must end it.
    fn begin_test(&mut self, test: PeerTest) -> LinkId;

    /// `None` while it connects. The error is the reason that a bridge would have.
    fn test_result(&self, test: &LinkId) -> Option<Result<(), String>>;

    fn end_test(&mut self, test: &LinkId);

    /// Passes on what a round of polling has found at the source of the migration into a virtual host.
    fn report_source(&mut self, namespace: NamespaceId, report: &SourceReport, cx: &Context<'_>);

    /// Pauses the links of these kinds, and lets the others run. Their definitions stay.
    fn set_disabled(&mut self, disabled: DisabledBridges);
}

/// What operators ask of the AMQP 0-9-1 front end alone.
pub trait OperatedRabbitmq {
    /// The operator limits the channels of each new connection; 0 for the protocol's limit.
    fn set_channel_max(&mut self, channel_max: u16);

    fn churn(&self) -> ChurnCounters;

    /// This instance outlasts a lead, and counters begin again with each.
    fn reset_traffic(&mut self);

    /// The same for what all instances share. The open channels count as opened.
    fn reset_churn(&mut self);
}

/// What operators ask of the OpenWire front end alone.
pub trait OperatedActivemq {
    fn activemq_report(&self, namespace: NamespaceId) -> ActivemqReport;

    /// Measures these destinations, which takes as long as [`Context::queue_sizes`] for each of their queues.
    fn usage_reports(
        &mut self,
        namespace: NamespaceId,
        places: &[declarations::activemq::destination::DestinationName],
        cx: &mut Context<'_>,
    ) -> Vec<crate::report::JmsUsageReport>;

    /// The network bridges that consume these queues.
    fn network_demand(&self, queues: &BTreeSet<QueueId>) -> Vec<NetworkDemandReport>;

    /// The virtual hosts that JMS clients have used in this lead.
    fn jms_namespaces(&self) -> Vec<NamespaceId>;

    /// At most `count_max` topics that exist only in this front end, sorted by name, after `last`.
    fn topic_reports(
        &self,
        namespace: NamespaceId,
        last: Option<&str>,
        count_max: usize,
    ) -> Vec<TopicReport>;
}

/// What operators ask of the RocketMQ front end alone.
pub trait OperatedRocketmq {
    /// The number of broker groups over which a new topic spreads.
    fn broker_group_count(&self) -> usize;

    /// The foreign name servers with which the broker registers.
    fn name_servers(&self) -> Vec<String>;

    /// Those of them that list the broker as it wants.
    fn registered_at(&self) -> Vec<String>;

    /// The name of the cluster and the settings that tools may change, with the keys of Apache's broker.
    fn broker_settings(&self) -> Vec<(&'static str, String)>;

    /// At most `count_max` meters, sorted by key, after `last`. Without the port for metrics there are none.
    fn meters(&self, last: Option<MeterKey>, count_max: usize) -> Vec<(MeterKey, Meter)>;

    fn gauges(&self) -> BrokerGauges;

    /// The offset after the messages that a connected member of a group has pulled.
    fn pulled_until(&self, group: ConsumerGroupId, partition: PartitionId) -> Option<Position>;

    /// At most `count_max` producer groups of all virtual hosts, after `last`. They have only names and members.
    fn producer_reports(&self, last: Option<&GroupName>, count_max: usize) -> Vec<GroupReport>;

    /// What is wrong with the registrations at foreign name servers.
    fn name_server_faults(&self) -> Vec<NameServerFault>;

    /// `None` without foreign name servers.
    fn listing(&self) -> Option<crate::report::NameServerListing>;

    /// The names of the broker groups.
    fn broker_names(&self) -> Vec<Box<str>>;

    /// The messages of an address that the members of a group have received.
    fn delivered_to(&self, group: ConsumerGroupId, address: AddressId) -> u64;

    /// The client id of the connected member that reads a partition for its group, if only one does.
    fn member_of(&self, group: &ConsumerGroup, partition: PartitionId) -> Option<Box<str>>;

    /// The operator is going to store other offsets of a group. Those that its members report from
    /// before are to be ignored. `false`: too many offsets are being moved.
    fn expect_offsets(&mut self, moved: &MovedOffsets, cx: &mut Context<'_>) -> bool;

    /// The offsets are stored: members must read on from them.
    fn offsets_moved(&mut self, moved: &MovedOffsets, cx: &mut Context<'_>);

    /// At most `count_max` consumer groups with connected members, of one virtual host or of all, after `last`. Those
    /// of a virtual host are sorted by name.
    fn group_reports(
        &self,
        only: Option<NamespaceId>,
        last: Option<&GroupName>,
        count_max: usize,
    ) -> Vec<GroupReport>;
}
