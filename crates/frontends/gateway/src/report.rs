//! What front ends report about their clients, in terms that all protocols share. The server adds
//! what it knows itself: addresses, user, client name, bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::counters::{ClientCounters, DeliveryCounters, ProducerCounters, QueueCounters};
use broker::id::{NamespaceId, QueueId, SessionId};
use broker::topology::QueueType;

#[derive(Clone, PartialEq, Debug, Default)]
pub struct ConnectionReport {
    pub state: ConnectionState,
    pub counters: ClientCounters,
    /// Only AMQP 0-9-1 has channels.
    pub channels: Vec<ChannelReport>,
    /// Without members of RocketMQ groups, which have a [`GroupReport`].
    pub consumers: usize,
    pub amqp: Option<AmqpConnectionReport>,
    /// Only AMQP 1.0 has containers.
    pub container: Option<ContainerReport>,
}

/// Messages of all clients of a protocol since the start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TrafficReport {
    pub producers: ProducerCounters,
    /// Messages to consumers, by type of the queue. Only AMQP has them.
    pub deliveries: Vec<(QueueType, ClientCounters)>,
}

/// Counts the messages of all connections of a protocol, including closed ones.
#[derive(Default)]
pub struct Traffic {
    /// Messages from clients.
    pub published: ClientCounters,
    pub producers: ProducerCounters,
    /// Messages to clients, by type of the queue.
    delivered: [ClientCounters; QueueType::ALL.len()],
}

impl Traffic {
    #[inline]
    pub fn delivered(&mut self, queue_type: QueueType) -> &mut ClientCounters {
        &mut self.delivered[queue_type as usize]
    }

    /// The sum of both directions, and the details.
    pub fn report(&self) -> (ClientCounters, TrafficReport) {
        let (mut total, mut report) = (self.published, TrafficReport::from(self.producers));
        for queue_type in QueueType::ALL {
            let delivered = self.delivered[queue_type as usize];
            total.add(&delivered);
            report.deliveries.push((queue_type, delivered));
        }
        (total, report)
    }
}

impl TrafficReport {
    /// For a protocol whose deliveries all count for one type of queue.
    pub fn with_deliveries(mut self, queue_type: QueueType, total: &ClientCounters) -> Self {
        let delivered = ClientCounters {
            deliveries: total.deliveries,
            methods: total.methods,
            ..ClientCounters::default()
        };
        self.deliveries.push((queue_type, delivered));
        self
    }

    /// Adds the report of another instance of the same front end.
    pub fn add(&mut self, more: &TrafficReport) {
        self.add_producers(&more.producers);
        for ((_, own), (_, more)) in self.deliveries.iter_mut().zip(&more.deliveries) {
            own.add(more);
        }
    }

    pub(crate) fn add_producers(&mut self, more: &ProducerCounters) {
        let own = &mut self.producers;
        own.awaiting_confirm += more.awaiting_confirm;
        own.destinations += more.destinations;
        own.body_sizes.bytes += more.body_sizes.bytes;
        let counts = own.body_sizes.counts.iter_mut().zip(more.body_sizes.counts);
        counts.for_each(|(own, more)| *own += more);
    }
}

impl From<ProducerCounters> for TrafficReport {
    fn from(producers: ProducerCounters) -> TrafficReport {
        let deliveries = Vec::new();
        TrafficReport {
            producers,
            deliveries,
        }
    }
}

/// What clients opened and closed since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ChurnCounters {
    pub channels_opened: u64,
    pub channels_closed: u64,
    /// Also those that existed.
    pub queues_declared: u64,
    /// By clients of all protocols.
    pub queues_deleted: u64,
}

impl ChurnCounters {
    pub fn add(&mut self, more: &ChurnCounters) {
        self.channels_opened += more.channels_opened;
        self.channels_closed += more.channels_closed;
        self.queues_declared += more.queues_declared;
        self.queues_deleted += more.queues_deleted;
    }
}

/// What connections of AMQP and of the stream protocol have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AmqpConnectionReport {
    pub channel_max: u16,
    pub frame_max: u32,
    pub heartbeat_s: u16,
    /// How the client has logged in; empty before.
    pub mechanism: &'static str,
    /// An encoded table.
    pub client_properties: Box<[u8]>,
}

/// The client of an AMQP 1.0 connection.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ContainerReport {
    /// Empty before the client's `open`.
    pub id: Box<str>,
    pub sessions: usize,
    /// Links on which the client sends.
    pub incoming_links: usize,
    pub outgoing_links: usize,
}

/// A session of AMQP 1.0. The ids and windows count transfer frames (section 2.5.6).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AmqpSessionReport {
    pub channel: u16,
    pub handle_max: u32,
    pub next_incoming_id: u32,
    pub incoming_window: u32,
    pub next_outgoing_id: u32,
    pub remote_incoming_window: u32,
    pub remote_outgoing_window: u32,
    /// Deliveries to the client.
    pub unsettled: usize,
    pub incoming_links: Vec<IncomingLinkReport>,
    pub outgoing_links: Vec<OutgoingLinkReport>,
}

/// A link on which the client sends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IncomingLinkReport {
    pub handle: u32,
    pub name: Box<str>,
    /// `None` if each message has an address, and for the coordinator of transactions.
    pub target: Option<Box<str>>,
    /// `unsettled`, `settled` or `mixed`.
    pub settle_mode: &'static str,
    pub message_size_max: u64,
    pub delivery_count: u32,
    pub credit: u32,
    /// Messages that have no outcome yet.
    pub unconfirmed: usize,
}

/// A link on which the client receives.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OutgoingLinkReport {
    pub handle: u32,
    pub name: Box<str>,
    pub source: Box<str>,
    pub queue: Option<QueueId>,
    pub sends_settled: bool,
    /// The client's limit.
    pub message_size_max: Option<u64>,
    pub delivery_count: u32,
    pub credit: u32,
    pub filters: Vec<LinkFilterReport>,
}

/// A filter that is in effect, as text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LinkFilterReport {
    /// Its key in the filter set.
    pub name: Box<str>,
    pub descriptor: Box<str>,
    pub value: Box<str>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ConnectionState {
    /// The client has not logged in yet.
    #[default]
    Opening,
    Running,
    /// An alarm blocks a publish of this client.
    Blocked,
    Closing,
}

#[derive(Clone, PartialEq, Debug)]
pub struct ChannelReport {
    pub number: u16,
    /// For consumers attached later; 0 is no limit.
    pub prefetch: u16,
    /// Publishes are confirmed.
    pub confirms: bool,
    pub consumers: usize,
    pub unsettled: usize,
    /// Publishes that are not confirmed yet.
    pub unconfirmed: usize,
    pub transaction: Option<TransactionReport>,
    pub counters: ClientCounters,
}

/// What an open transaction holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransactionReport {
    pub messages: usize,
    pub settlements: usize,
}

#[derive(Clone, PartialEq, Debug)]
pub struct ConsumerReport {
    /// The consumer tag or id.
    pub name: String,
    pub channel: Option<u16>,
    /// Several for a JMS consumer of a composite destination or a pattern.
    pub queues: Vec<QueueId>,
    /// The client acknowledges messages; otherwise they are settled when they are sent.
    pub acknowledges: bool,
    /// No other consumer may share the queue.
    pub exclusive: bool,
    /// 0 is no limit.
    pub prefetch: u32,
    pub unsettled: u32,
    /// An encoded table: the arguments of AMQP, or the options of a JMS consumer.
    pub arguments: Box<[u8]>,
    /// Only JMS has selectors.
    pub selector: Option<Box<str>>,
    /// The consumer works for another broker of a network.
    pub is_network: bool,
    /// Only the stream protocol has such groups.
    pub membership: Option<SingleActiveMember>,
    pub counters: DeliveryCounters,
}

/// A member of a group in which one consumer is active.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SingleActiveMember {
    pub group: Box<str>,
    pub is_active: bool,
}

/// A topic without a state of its own in the broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicReport {
    pub name: Box<str>,
    pub published: u64,
}

/// The virtual host and the name of a group.
pub type GroupName = (NamespaceId, Box<str>);

/// A consumer group with connected members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupReport {
    pub namespace: NamespaceId,
    pub name: Box<str>,
    pub members: Vec<GroupMemberReport>,
    /// Each member reads all messages, and keeps its own offsets.
    pub is_broadcasting: bool,
    /// `pull`, `push` or `pop`, if its members have said it.
    pub consume_mode: Option<&'static str>,
    pub subscriptions: Vec<SubscriptionReport>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupMemberReport {
    pub session: SessionId,
    pub client_id: Box<str>,
    /// Such as `JAVA`.
    pub language: &'static str,
    /// The release that its requests name, such as 5.3.1.
    pub release: Option<[u8; 3]>,
}

impl GroupReport {
    pub fn topics(&self) -> Vec<&str> {
        let subscriptions = self.subscriptions.iter();
        subscriptions.map(|one| &*one.topic).collect()
    }
}

/// Which messages of a topic a group receives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SubscriptionReport {
    pub topic: Box<str>,
    /// Tags separated by `||`, or a condition. `*` and the empty text are all messages.
    pub expression: Box<str>,
    /// The expression is a condition in SQL92.
    pub is_sql: bool,
}

/// The broker as ActiveMQ's tools see it. The numbers are those of `systemUsage`, and `None` without such a limit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ActivemqReport {
    pub broker_name: String,
    pub authorization: Option<Arc<[crate::guard::AuthorizationEntry]>>,
    pub has_statistics_plugin: bool,
    pub memory_bytes_max: Option<u64>,
    pub store: Option<UsedBytes>,
    pub temp: Option<UsedBytes>,
    /// The messages of each queue that other brokers of a network have confirmed, since the lead began.
    pub forwarded: Arc<BTreeMap<QueueId, u64>>,
}

/// A queue, or a topic with its present subscriptions, as ActiveMQ's statistics count it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct JmsUsageReport {
    /// How many queues were measured.
    pub queues: usize,
    pub counters: QueueCounters,
    /// Producers that have named the destination when they were opened.
    pub producers: u64,
    /// The limit is 0 if there is none.
    pub memory: UsedBytes,
    /// The bodies of the persistent messages.
    pub persistent_bytes: u64,
    /// How long delivered messages have waited, like the next two fields. Only the statistics plugin measures that.
    pub waited_ms_mean: f64,
    pub waited_ms_min: u64,
    pub waited_ms_max: u64,
    /// What the destination's policy says, like `is_prioritized`.
    pub is_retroactive: bool,
    pub is_prioritized: bool,
}

/// A network bridge that consumes a queue for its peer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NetworkDemandReport {
    pub queue: QueueId,
    pub connector: String,
    pub peer_name: String,
    /// As in the path of a message.
    pub peer_id: String,
    /// A message with a path of this length is not forwarded.
    pub message_ttl: Option<usize>,
    /// Messages may return to the peer.
    pub replays: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UsedBytes {
    pub used: u64,
    pub limit: u64,
}

/// Why a name server does not lead clients to this broker as it should.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NameServerFault {
    /// As in the configuration.
    pub name_server: String,
    pub reason: String,
}

/// Whether a name server has listed this broker. Of several name servers, the greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum NameServerListing {
    /// It refuses the broker's address.
    Refused,
    #[default]
    Unlisted,
    /// At some time of this lead.
    Listed,
}
