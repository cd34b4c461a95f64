//! Connections, channels and consumers.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{FreeFields, MessageStats, NoItems, RateDetails, TypedFields, present};
use crate::mqtt::MqttConnectionFields;

/// A connection of any protocol. Without TLS, the fields `ssl_*` and `peer_cert_*` are `null`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitConnection {
    /// Both addresses.
    pub name: String,
    pub node: String,
    pub r#type: String,
    pub protocol: String,
    /// `opening`, `running`, `blocked` or `closing`.
    pub state: String,
    pub user: String,
    /// The same user.
    #[serde(default)]
    pub user_who_performed_action: String,
    /// The outside backend that has checked the login: `oauth`, `ldap` or `http`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
    /// `null` until the client has chosen one.
    pub vhost: Option<String>,
    pub host: String,
    pub port: u16,
    pub peer_host: String,
    pub peer_port: u16,
    /// Milliseconds since 1970.
    pub connected_at: u64,
    /// With AMQP 1.0, the sessions.
    pub channels: usize,
    pub recv_oct: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub recv_oct_details: Option<RateDetails>,
    pub send_oct: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub send_oct_details: Option<RateDetails>,
    pub ssl: bool,
    pub ssl_protocol: Option<String>,
    pub ssl_key_exchange: Option<String>,
    pub ssl_cipher: Option<String>,
    pub ssl_hash: Option<String>,
    pub peer_cert_issuer: Option<String>,
    pub peer_cert_serial_number: Option<String>,
    pub peer_cert_subject: Option<String>,
    pub peer_cert_validity: Option<String>,
    pub client_properties: FreeFields,
    /// Of AMQP connections, like all further fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_mechanism: Option<String>,
    /// The client's property `connection_name`.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_provided_name: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel_max: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frame_max: Option<u32>,
    /// Of heartbeats, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u16>,
    /// Only of AMQP 1.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_id: Option<String>,
    /// Only of the stream protocol: its consumers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscriptions: Option<usize>,
    /// Only of MQTT.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqtt: Option<MqttConnectionFields>,
    /// Only for `rabbitmqctl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typed_client_properties: Option<TypedFields>,
    /// Only for `rabbitmqctl`; of all protocols.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<String>,
}

/// A connection in the list of a user.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitUserConnection {
    pub name: String,
    pub vhost: Option<String>,
    pub user: String,
    pub node: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitChannel {
    /// That of the connection, and the number.
    pub name: String,
    pub number: u16,
    pub node: String,
    pub user: String,
    /// The same user.
    #[serde(default)]
    pub user_who_performed_action: String,
    pub vhost: Option<String>,
    pub state: String,
    pub transactional: bool,
    pub messages_uncommitted: usize,
    pub acks_uncommitted: usize,
    pub messages_unconfirmed: usize,
    pub confirm: bool,
    pub consumer_count: usize,
    pub prefetch_count: u16,
    pub messages_unacknowledged: usize,
    pub connection_details: ChannelConnection,
    pub message_stats: MessageStats,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub idle_since: Option<String>,
    /// Only for `rabbitmqctl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<String>,
    /// Only for `rabbitmqctl`: the process id of the connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChannelConnection {
    pub name: String,
    pub peer_host: String,
    pub peer_port: u16,
}

/// A channel with its consumers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitChannelDetails {
    #[serde(flatten)]
    pub channel: RabbitChannel,
    pub consumer_details: Vec<RabbitConsumer>,
    pub publishes: NoItems,
    pub deliveries: NoItems,
}

/// A consumer of several queues has a row for each.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitConsumer {
    pub queue: ConsumedQueue,
    pub channel_details: ConsumerChannel,
    /// The client's name for itself.
    pub client: String,
    pub consumer_tag: String,
    pub ack_required: bool,
    pub exclusive: bool,
    /// In milliseconds.
    pub consumer_timeout: u64,
    pub prefetch_count: u32,
    /// `null` if its connection has several consumers of the queue, of which one is the single active one.
    pub active: Option<bool>,
    pub activity_status: Option<String>,
    pub arguments: FreeFields,
    /// Of a JMS consumer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Not in the lists of the HTTP API, like `typed_arguments`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel_pid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typed_arguments: Option<TypedFields>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsumedQueue {
    pub name: String,
    pub vhost: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsumerChannel {
    pub name: String,
    pub number: u16,
    pub user: String,
    pub node: String,
    pub connection_name: String,
    pub peer_host: String,
    pub peer_port: u16,
}
