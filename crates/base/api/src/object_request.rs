//! Requests about exchanges, bindings and groups.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::request::default_vhost;

/// A binding of an exchange.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BindingChange {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub source: String,
    /// A queue, or an exchange if `to_exchange` is set.
    pub target: String,
    #[serde(default)]
    pub to_exchange: bool,
    #[serde(default)]
    pub key: String,
    /// As AMQP clients give them, such as `x-match` and headers.
    #[serde(default)]
    pub arguments: Map<String, Value>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupReset {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    /// In the HTTP API, the path names it and the virtual host.
    #[cfg_attr(test, schemars(default))]
    pub group: String,
    pub topic: String,
    pub start: GroupStart,
}

/// The message with which a group goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum GroupStart {
    /// The oldest stored one.
    First,
    /// The next one that arrives.
    Next,
    /// The first one that arrived at this time or later, in milliseconds since 1970.
    Time(u64),
}

/// A durable exchange.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewExchange {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub name: String,
    /// RabbitMQ's name of the type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Delete it when its last binding is removed.
    pub auto_delete: bool,
    /// Refuse messages from clients: it gets them from other exchanges.
    pub internal: bool,
    /// As AMQP clients give them, such as `alternate-exchange`.
    #[serde(default)]
    pub arguments: Map<String, Value>,
}

/// Creates a RocketMQ topic, or changes its number of queues.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicDeclaration {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub name: String,
    /// Default: as many as it has; 8 for a new topic.
    #[serde(default)]
    pub queues: Option<u32>,
    /// Remove queues even if they hold messages; consumers will not receive those.
    #[serde(default)]
    pub hide_messages: bool,
}
