//! Queues, exchanges and bindings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    ChannelConnection, ExchangeStats, FreeFields, MessageStats, NoItems, RabbitConsumer,
    RateDetails, TypedFields, present,
};
use crate::answer::BindingTargetKind;

/// Streams have no capacity of consumers, and no numbers of bytes or of persistent messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitQueue {
    pub name: String,
    pub vhost: String,
    /// `classic`, `quorum` or `stream`.
    pub r#type: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub exclusive: bool,
    pub arguments: FreeFields,
    pub node: String,
    pub state: String,
    pub user_who_performed_action: Option<String>,
    pub internal: bool,
    pub internal_owner: bool,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    pub effective_policy_definition: FreeFields,
    pub consumers: u32,
    pub messages: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub messages_details: Option<RateDetails>,
    pub messages_ready: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub messages_ready_details: Option<RateDetails>,
    pub messages_unacknowledged: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub messages_unacknowledged_details: Option<RateDetails>,
    /// In bytes.
    pub memory: u64,
    pub message_stats: MessageStats,
    /// Of quorum queues and streams, like `members` and `online`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub online: Option<Vec<String>>,
    /// Of classic queues of a cluster with an `ha-mode` policy: the other members that are connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slave_nodes: Option<Vec<String>>,
    /// Those of them that do not lag.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub synchronised_slave_nodes: Option<Vec<String>>,
    /// Of streams: their consumers by node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readers: Option<BTreeMap<String, u32>>,
    /// Of quorum queues, like `messages_dlx` and `message_bytes_dlx`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_delayed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_dlx: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_bytes_dlx: Option<u64>,
    /// Of quorum queues: the limit that is in force. NServiceBus takes a missing field for no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery_limit: Option<RabbitLimit>,
    /// Of quorum queues: ready messages that consumers have returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_ready_returned: Option<u64>,
    /// Of quorum queues: `disabled`, or such as `failed (min: 1000ms, max: 5000ms)`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delayed_retry: Option<String>,
    /// How long the oldest ready message has waited. RabbitMQ has no such field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_age_seconds: Option<u64>,
    /// The time that the sender has given to the first message, in seconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub head_message_timestamp: Option<Option<u64>>,
    /// When the oldest message of a stream has arrived, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_timestamp: Option<u64>,
    /// From 0 to 1: how often a consumer can take another message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_capacity: Option<f64>,
    /// The former name of `consumer_capacity`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_utilisation: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_bytes_ready: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_bytes_unacknowledged: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_persistent: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_bytes_persistent: Option<u64>,
    /// Only for `rabbitmqctl`, like the fields below.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slave_pids: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub synchronised_slave_pids: Option<Vec<String>>,
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub owner_pid: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typed_arguments: Option<TypedFields>,
}

/// A number, or the word `unlimited`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum RabbitLimit {
    Number(u32),
    Word(String),
}

impl From<Option<u32>> for RabbitLimit {
    fn from(limit: Option<u32>) -> RabbitLimit {
        limit.map_or_else(
            || RabbitLimit::Word("unlimited".to_owned()),
            RabbitLimit::Number,
        )
    }
}

/// A queue with its consumers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitQueueDetails {
    #[serde(flatten)]
    pub queue: RabbitQueue,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_since: Option<String>,
    pub exclusive_consumer_tag: Option<String>,
    pub single_active_consumer_tag: Option<String>,
    /// The connection of an exclusive queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner_pid_details: Option<ChannelConnection>,
    pub consumer_details: Vec<RabbitConsumer>,
    pub incoming: NoItems,
    pub deliveries: NoItems,
}

/// A replica of a quorum queue.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitReplica {
    #[serde(rename = "Node Name")]
    pub node: String,
    #[serde(rename = "Raft State")]
    pub state: &'static str,
    #[serde(rename = "Membership")]
    pub membership: &'static str,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitExchange {
    pub name: String,
    pub vhost: String,
    pub r#type: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    pub arguments: FreeFields,
    pub policy: Option<String>,
    /// The user who has declared it, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_who_performed_action: Option<String>,
    pub message_stats: ExchangeStats,
    /// Of exchanges that hold messages until they are due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_delayed: Option<u64>,
    /// Only for `rabbitmqctl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typed_arguments: Option<TypedFields>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitExchangeDetails {
    #[serde(flatten)]
    pub exchange: RabbitExchange,
    pub incoming: NoItems,
    pub outgoing: NoItems,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitBinding {
    pub source: String,
    pub vhost: String,
    pub destination: String,
    pub destination_type: BindingTargetKind,
    /// Names the routing key and the arguments in a path.
    pub properties_key: String,
    pub routing_key: String,
    pub arguments: FreeFields,
    /// Only for `rabbitmqctl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typed_arguments: Option<TypedFields>,
}
