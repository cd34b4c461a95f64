//! MQTT's sessions, subscriptions and retained messages: requests and answers.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::answer::MessageRow;
use crate::question::Question;
use crate::request::{ControlRequest, default_vhost};

/// Begins a destination that is a topic of MQTT.
pub const MQTT_SCHEME: &str = "mqtt://";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum MqttQuery {
    /// Returns the name of the virtual host of clients that choose none.
    Vhost,
    /// Returns a session with its subscriptions.
    Session {
        #[serde(default = "default_vhost")]
        vhost: String,
        client_id: String,
    },
    /// Returns the retained message of a topic.
    Retained {
        #[serde(default = "default_vhost")]
        vhost: String,
        topic: String,
        /// A longer body is cut.
        body_bytes_max: usize,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MqttDeletion {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub object: DeletedMqttObject,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DeletedMqttObject {
    /// With its subscriptions and messages. Its client is disconnected.
    Session { client_id: String },
    /// Its client is disconnected, since MQTT has no other way to notify it.
    Subscription { client_id: String, filter: String },
    /// The retained messages that a subscriber with this filter would get.
    Retained { filter: String },
}

/// A session that has an expiry or a subscription.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MqttSessionRow {
    pub vhost: String,
    pub client_id: String,
    /// The queue that stores it.
    pub queue: String,
    /// The user who has created it.
    pub user: Option<String>,
    pub connected: bool,
    /// Of a connected client: `3.1`, `3.1.1` or `5.0`.
    pub version: Option<String>,
    /// How long it outlasts its connection; `null` for ever.
    pub expiry_s: Option<u64>,
    pub subscriptions: usize,
    pub ready: u64,
    pub unacknowledged: u64,
    /// Messages that its length limit has removed.
    pub dropped: u64,
    /// An operator holds its deliveries back.
    #[serde(default)]
    pub paused: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MqttSubscriptionRow {
    pub vhost: String,
    pub client_id: String,
    pub filter: String,
    pub qos: u8,
    pub no_local: bool,
    pub retain_as_published: bool,
    /// The subscription identifier.
    pub id: Option<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownMqttSession {
    pub session: MqttSessionRow,
    pub subscriptions: Vec<MqttSubscriptionRow>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RetainedRow {
    pub vhost: String,
    /// With `mqtt.dots_separate`, its dots are shown as `/`.
    pub topic: String,
    /// Of payload, topic and properties.
    pub stored_bytes: u32,
    /// The user who has published it; empty for an operator.
    pub user: String,
    /// In milliseconds since 1970.
    pub expires_ms: Option<u64>,
    pub expires_in_s: Option<u64>,
}

/// A message as an MQTT client has published it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MqttMessageFields {
    pub topic: String,
    pub qos: u8,
    pub retain: bool,
    /// Empty for an operator.
    pub client_id: String,
}

/// What only a connection of MQTT has.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MqttConnectionFields {
    pub client_id: String,
    /// `3.1`, `3.1.1` or `5.0`.
    pub version: String,
    pub keep_alive_s: u16,
    /// The session began with the connection, and ends with it.
    pub clean_session: bool,
    /// How many deliveries may be unacknowledged.
    pub window: u16,
    pub unacknowledged: usize,
    pub will_topic: Option<String>,
}

pub fn usual_vhost() -> Question<IgnoredAny, String> {
    Question::new(ControlRequest::Mqtt(MqttQuery::Vhost))
}

pub fn show_session(vhost: String, client_id: String) -> Question<IgnoredAny, ShownMqttSession> {
    Question::new(ControlRequest::Mqtt(MqttQuery::Session {
        vhost,
        client_id,
    }))
}

pub fn show_retained(
    vhost: String,
    topic: String,
    body_bytes_max: usize,
) -> Question<IgnoredAny, MessageRow> {
    Question::new(ControlRequest::Mqtt(MqttQuery::Retained {
        vhost,
        topic,
        body_bytes_max,
    }))
}
