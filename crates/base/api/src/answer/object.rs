//! The rows of queues, exchanges and other declared objects.

use serde::{Deserialize, Serialize};

use super::BindingMismatch;

#[cfg(test)]
const DESTINATION_KINDS: [&str; 6] = [
    "queue",
    "stream",
    "subscription",
    "exchange",
    "topic",
    "group",
];

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueRow {
    pub name: String,
    /// `classic`, `quorum` or `stream`.
    pub r#type: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub exclusive: bool,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    pub message_ttl_ms: Option<u64>,
    pub priority_max: Option<u8>,
    /// The queue is deleted if it is not used for this time.
    pub expires_ms: Option<u64>,
    pub single_active_consumer: bool,
    /// `routing-key` or `header:NAME`, if messages with the same key are delivered one at a time.
    pub message_group_by: Option<String>,
    pub messages_max: Option<u64>,
    pub body_bytes_max: Option<u64>,
    pub pending_max: Option<u64>,
    /// `drop-head`, `reject-publish` or `reject-publish-dlx`.
    pub overflow: String,
    pub deduplication_property: Option<String>,
    pub dead_letter_exchange: Option<String>,
    pub dead_letter_key: Option<String>,
    /// Dead letters stay until their target accepts them.
    pub keeps_dead_letters: bool,
    pub delivery_limit: Option<u32>,
    /// A nack counts towards the delivery limit, as before RabbitMQ 4.3.
    #[serde(default)]
    pub nack_counts: bool,
    pub retry_delay_ms: Option<u64>,
    pub consumer_timeout_ms: Option<u64>,
    /// An operator holds its deliveries back.
    #[serde(default)]
    pub paused: bool,
    /// The deliveries per second that its policies allow.
    pub max_delivery_rate: Option<u64>,
    /// How long settled messages are kept, and how many bytes of them.
    pub history_ms: Option<u64>,
    pub history_bytes_max: Option<u64>,
    /// `null` if the queue keeps no history.
    pub history_messages: Option<u64>,
    pub history_bytes: Option<u64>,
    /// Only if a policy asks for a history that the queue cannot keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_absent: Option<crate::replay::HistoryAbsence>,
    pub ready: u64,
    /// How long the oldest ready message has waited. `null` if none waits, and in a stream.
    pub oldest_age_seconds: Option<u64>,
    pub unacknowledged: u64,
    pub delayed: u64,
    pub waiting_dead_letters: u64,
    /// Delayed messages that are due and wait for room in the queue.
    #[serde(default)]
    pub waiting_for_room: u64,
    pub consumers: u32,
    pub published: u64,
    pub published_bytes: u64,
    pub rejected: u64,
    pub expired: u64,
    pub dropped: u64,
    pub dead_lettered: u64,
    pub dead_letters_lost: u64,
    pub delivered: u64,
    pub redelivered: u64,
    pub acknowledged: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExchangeRow {
    pub name: String,
    pub r#type: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    pub bindings: usize,
    pub published: u64,
    pub unroutable: u64,
    /// Messages that it holds until they are due.
    pub delayed: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BindingRow {
    pub source: String,
    pub target: String,
    pub target_type: BindingTargetKind,
    pub key: String,
    /// It has headers or a selector.
    pub filtered: bool,
    pub durable: bool,
    /// Only in an explanation: why the message does not take this binding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<BindingMismatch>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BindingTargetKind {
    Queue,
    Exchange,
}

impl BindingTargetKind {
    pub fn name(self) -> &'static str {
        match self {
            BindingTargetKind::Queue => "queue",
            BindingTargetKind::Exchange => "exchange",
        }
    }
}

/// A topic of RocketMQ or JMS. The second stores no messages: each subscription has a queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TopicRow {
    /// Only in the lists of the HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub name: String,
    pub protocol: String,
    pub queues: Option<u32>,
    pub messages: Option<u64>,
    pub published: u64,
    pub published_bytes: Option<u64>,
}

/// A consumer group of RocketMQ.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupRow {
    /// Only in the lists of the HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub name: String,
    /// Those that are connected.
    pub members: usize,
    pub topics: Vec<String>,
    /// Messages that it has not consumed. Unknown if it has never consumed.
    pub lag: Option<u64>,
    /// How long the oldest message has waited that it has neither consumed nor taken by POP. `null` if there is none.
    pub oldest_age_seconds: Option<u64>,
    pub retries: Option<i32>,
    /// An operator holds its deliveries back.
    #[serde(default)]
    pub paused: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VhostRow {
    pub name: String,
    pub description: String,
    pub tags: Vec<String>,
    /// It cannot be deleted.
    pub protected: bool,
    pub queues: usize,
    pub max_queues: Option<u64>,
    pub max_connections: Option<u64>,
    pub max_stored_bytes: Option<u64>,
    /// In messages per second.
    #[serde(default)]
    pub max_publish_rate: Option<u64>,
    /// In bytes per second.
    #[serde(default)]
    pub max_publish_bytes_rate: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UserRow {
    pub name: String,
    pub tags: Vec<String>,
    /// The virtual host of the user's clients that name none.
    #[serde(default)]
    pub home: Option<String>,
    pub has_password: bool,
    pub has_secret_key: bool,
    pub loopback_only: bool,
    pub from_configuration: bool,
    pub max_connections: Option<u64>,
    pub max_channels: Option<u64>,
    /// In messages per second.
    #[serde(default)]
    pub max_publish_rate: Option<u64>,
    /// In bytes per second.
    #[serde(default)]
    pub max_publish_bytes_rate: Option<u64>,
    /// RabbitMQ's names of the limits that its tools have set to -1, which is no limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unlimited: Vec<String>,
    /// Only for a user that RocketMQ's tools have disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
}

/// What a user may do with one object.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RightsRow {
    /// `queue`, `stream`, `subscription`, `exchange` or `topic`.
    #[cfg_attr(test, schemars(extend("enum" = DESTINATION_KINDS)))]
    pub kind: String,
    pub name: String,
    pub configure: bool,
    pub write: bool,
    pub read: bool,
    pub keys: Option<PermittedKeys>,
}

/// Regular expressions for the routing keys that a user may use with an exchange.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PermittedKeys {
    pub write: String,
    pub read: String,
}

/// Whether a user may enter a virtual host at all.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VhostAdmission {
    pub may_enter: bool,
}

/// Anything that messages are sent to or read from. It has only the fields of its kind.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DestinationRow {
    /// `queue`, `stream`, `subscription`, `exchange`, `topic` or `group`.
    #[cfg_attr(test, schemars(extend("enum" = DESTINATION_KINDS)))]
    pub kind: String,
    pub vhost: String,
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub policy: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_ready: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_unacknowledged: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumers: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitions: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// How long the oldest waiting message of a queue, subscription or group has waited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_age_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<String>>,
    /// Only for queues, streams, subscriptions and groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
    /// Messages per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_rate: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub out_rate: Option<f64>,
}
