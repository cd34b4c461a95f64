//! One object with everything that belongs to it.

use serde::{Deserialize, Serialize};

use super::{
    AmqpLinkRow, AmqpSessionRow, BindingRow, ChannelRow, ConnectionRow, ConsumerRow, ExchangeRow,
    GroupRow, QueueRow, TopicRow,
};
use crate::rabbitmq::{MessageStats, QueueTotals, RateDetails};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownQueue {
    pub queue: QueueRow,
    pub bindings: Vec<BindingRow>,
    pub consumers: Vec<ConsumerRow>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownExchange {
    pub exchange: ExchangeRow,
    pub bindings: Vec<BindingRow>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownTopic {
    pub topic: TopicRow,
    pub partitions: Vec<PartitionRow>,
    pub groups: Vec<NamedLag>,
    pub bindings: Vec<BindingRow>,
    /// The topic's own retention, from its attribute `reserve.time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_hours: Option<u64>,
    /// Of a JMS topic.
    #[serde(default)]
    pub subscribers: Vec<SubscriberRow>,
}

/// A queue that gets the messages of a JMS topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SubscriberRow {
    pub queue: String,
    /// The name of a durable subscription.
    pub subscription: Option<String>,
    /// Of a durable subscription, or of the only consumer.
    pub client: Option<String>,
    /// The topic, or a name with wildcards.
    pub pattern: String,
    /// It has a selector.
    pub filtered: bool,
    /// An operator holds its deliveries back.
    #[serde(default)]
    pub paused: bool,
    /// Of the only consumer.
    pub selector: Option<String>,
    /// Of the only consumer.
    pub connection_name: Option<String>,
    pub consumers: usize,
    pub ready: u64,
    /// How long the oldest ready message has waited.
    pub oldest_age_seconds: Option<u64>,
    pub unacknowledged: u64,
}

/// A topic in the HTTP API. One of RocketMQ has its rates in `flow`, one of JMS in the other fields.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RatedTopic {
    #[serde(flatten)]
    pub shown: ShownTopic,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published_details: Option<RateDetails>,
    /// Sums over the queues of its subscribers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_totals: Option<QueueTotals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_stats: Option<MessageStats>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flow: Option<FlowRates>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownGroup {
    pub group: GroupRow,
    pub topics: Vec<NamedLag>,
    pub consumers: Vec<ConsumerRow>,
    #[serde(default)]
    pub offsets: Vec<GroupQueueRow>,
}

/// A consumer group in the HTTP API.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RatedGroup {
    #[serde(flatten)]
    pub shown: ShownGroup,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flow: Option<FlowRates>,
}

/// Sums over the groups of a RocketMQ topic, or over the topics of a group.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlowRates {
    pub published_details: RateDetails,
    pub delivered_details: RateDetails,
    pub lag_details: RateDetails,
}

/// How far a group has read one queue of a topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupQueueRow {
    pub topic: String,
    pub broker: String,
    pub queue: u32,
    /// The offset that the next message gets.
    pub broker_offset: u64,
    /// Unknown until the group commits one.
    pub consumer_offset: Option<u64>,
    /// Without an offset, all messages of the queue, once the group has an offset in the topic.
    pub lag: Option<u64>,
    /// The part of the lag that POP consumers have taken and not acknowledged.
    pub in_flight: u64,
    /// The client id of the connected member that has last pulled the queue.
    pub member: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownConnection {
    pub connection: ConnectionRow,
    pub channels: Vec<ChannelRow>,
    pub sessions: Vec<AmqpSessionRow>,
    pub links: Vec<AmqpLinkRow>,
    pub consumers: Vec<ConsumerRow>,
}

/// A queue of a RocketMQ topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PartitionRow {
    /// Unique among all broker groups.
    pub number: u32,
    /// The broker group, and the number within it.
    #[serde(default)]
    pub broker: String,
    #[serde(default)]
    pub queue: u32,
    pub first_offset: u64,
    pub next_offset: u64,
    pub messages: u64,
    pub published: u64,
    pub published_bytes: u64,
}

/// The messages of a topic that a group has not consumed. The name is that of the other one.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NamedLag {
    pub name: String,
    pub lag: u64,
}
