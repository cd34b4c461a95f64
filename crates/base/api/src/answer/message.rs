//! Stored and passing messages, and the numbers of dead letters.

use serde::{Deserialize, Serialize};

use super::present;
use crate::mqtt::MqttMessageFields;
use crate::rabbitmq::RabbitProperties;
use crate::replay::MessageSettlement;

/// A message as a JMS client sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JmsView {
    /// Such as `TextMessage`.
    pub class: String,
    /// Those that are set, such as `JMSCorrelationID`.
    pub headers: Vec<JmsField>,
    pub properties: Vec<JmsField>,
    /// The first entries of a map or a stream. Those of a stream are named by their number, from 1 on.
    pub entries: Vec<JmsField>,
    /// Of the whole body. Unknown for other classes.
    pub entry_count: Option<usize>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JmsField {
    pub name: String,
    /// Java's name, such as `long`; or `time`, for milliseconds since 1970.
    pub r#type: String,
    /// As text, so that numbers stay exact. Bytes are hexadecimal.
    pub value: String,
}

/// A message in the words of RocketMQ. One of another protocol has only its tag and its place.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RocketmqFields {
    pub message_id: Option<String>,
    pub tag: Option<String>,
    pub keys: Vec<String>,
    /// Its place, if it is in a topic.
    pub queue_id: Option<u32>,
    pub queue_offset: Option<u64>,
    pub message_group: Option<String>,
    /// When the producer created it.
    pub born_ms: Option<u64>,
    pub reconsume_times: i32,
    /// Those of the producer.
    pub properties: std::collections::BTreeMap<String, String>,
}

/// A message of any protocol as an AMQP client sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageRow {
    /// Its place in its queue or topic. A passing message has none.
    pub id: Option<String>,
    pub protocol: Option<String>,
    pub received_ms: u64,
    pub exchange: String,
    pub routing_key: String,
    /// The last time is the first.
    pub dead_lettered: Vec<DeathRow>,
    /// Those that it has, with the `headers`.
    pub properties: RabbitProperties,
    /// The size of the whole body.
    pub payload_bytes: u64,
    /// The beginning of the body.
    pub payload: String,
    pub payload_encoding: PayloadEncoding,
    /// Only of a message that a JMS or STOMP client has sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jms: Option<JmsView>,
    /// Only of a message that a RocketMQ client has sent, or that is in a RocketMQ topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rocketmq: Option<RocketmqFields>,
    /// Only of a message that an MQTT client has sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqtt: Option<MqttMessageFields>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redelivered: Option<bool>,
    /// Failed attempts to process it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// Of a message that was found or is passing.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub vhost: Option<Option<String>>,
    /// Where it was found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<FoundState>,
    /// Of a message in the history of its queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settlement: Option<MessageSettlement>,
    /// The id of the connection to which it was delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delayed_until_ms: Option<u64>,
    /// Of a message that ActiveMQ's scheduler holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<ScheduleRow>,
    /// What has happened to a passing message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<PassageEvent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<u64>,
    /// Where a passing message was stored, or from where it was delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queues: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<String>>,
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub held_until_ms: Option<Option<u64>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PayloadEncoding {
    #[default]
    String,
    Base64,
}

/// Who has a message that was found.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FoundState {
    Ready,
    /// A consumer has it, and has not acknowledged it.
    Delivered,
    /// It waits for its next attempt.
    Returning,
    /// It stays until its dead-letter target accepts it.
    WaitingDeadLetter,
    Settled,
    /// It is in no queue yet.
    Delayed,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PassageEvent {
    Stored,
    Delivered,
}

/// When a job of the scheduler is due again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduleRow {
    /// Its `scheduledJobId`.
    pub job: String,
    /// Deliveries after the next one; -1 if they never end. With `cron`, those after each of its times.
    pub repeats: i64,
    pub period_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The job repeats, and its sender is deleted or may not write to the destination. It sends nothing until that
    /// changes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

/// How often a message was dead-lettered in one queue for one reason.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeathRow {
    pub queue: String,
    #[cfg_attr(test, schemars(with = "crate::message_request::DeadLetterReason"))]
    pub reason: String,
    /// What the consumer said.
    pub cause: Option<String>,
    pub count: u64,
    pub first_ms: u64,
    /// Where the message had been sent before the first time.
    pub exchange: String,
    pub routing_keys: Vec<String>,
}

/// How far a search has come.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SearchExtent {
    /// Those that match.
    pub messages: usize,
    /// Only for a search in all queues and topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub examined: Option<u64>,
    /// `false` if more may match.
    pub complete: bool,
}

/// The answer to a search, for the HTTP API.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FoundMessages {
    pub messages: Vec<MessageRow>,
    pub examined: u64,
    /// `false` if more may match.
    pub complete: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OpenedTap {
    pub tap: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TapLoss {
    /// Messages that have passed since the last reading and are left out.
    pub missed: u64,
}

/// The dead letters in a queue or topic with the same origin and reason.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeadLetterRow {
    pub vhost: String,
    pub queue: String,
    /// `queue` or `topic`.
    #[cfg_attr(test, schemars(extend("enum" = ["queue", "topic"])))]
    pub kind: String,
    /// A queue, or a group of RocketMQ.
    pub dead_lettered_in: String,
    #[cfg_attr(test, schemars(with = "crate::message_request::DeadLetterReason"))]
    pub reason: String,
    pub messages: u64,
    /// The queue has messages that were not examined.
    pub has_more: bool,
    pub oldest_ms: Option<u64>,
    pub newest_ms: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeadLetterTotal {
    pub messages: u64,
}
