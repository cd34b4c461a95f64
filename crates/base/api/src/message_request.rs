//! Requests about messages: which ones, and what to do with them.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::request::default_vhost;

/// Messages that match all given fields. Without any, all messages.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct MessageSelection {
    /// The id that the sender gave the message, or the one in its row.
    pub id: Option<String>,
    /// Only messages behind the one with this id in its row.
    pub after: Option<String>,
    /// A routing key, one of RocketMQ's keys, or a correlation id.
    pub key: Option<String>,
    /// A JMS selector. It can be used for messages of all protocols.
    pub selector: Option<String>,
    /// A text in the body.
    pub text: Option<String>,
    /// A text in the body, or the id or a key of the message.
    pub anywhere: Option<String>,
    /// The exchange or topic to which the message was sent.
    pub exchange: Option<String>,
    /// Only messages that were dead-lettered. RocketMQ's dead letters are all messages of a topic, and
    /// do not match.
    pub dead_letters: bool,
    /// Why the message was dead-lettered last.
    pub reason: Option<DeadLetterReason>,
    /// The queue in which the message was dead-lettered last.
    pub dead_lettered_in: Option<String>,
    /// Only messages that arrived at this time or later, in milliseconds since 1970.
    pub since_ms: Option<u64>,
    /// Only messages that arrived before this time.
    pub until_ms: Option<u64>,
    /// Only the messages with these ids in their rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<Vec<String>>,
    /// Only messages that the queue or topic had at the count that has returned this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
}

impl MessageSelection {
    /// Whether no field leaves any message out. Every message has an empty text and matches a blank
    /// selector.
    pub fn selects_all(&self) -> bool {
        let is_blank =
            |text: &Option<String>| text.as_ref().is_none_or(|text| text.trim().is_empty());
        is_blank(&self.selector)
            && is_blank(&self.text)
            && is_blank(&self.anywhere)
            && MessageSelection {
                selector: None,
                text: None,
                anywhere: None,
                ..self.clone()
            } == MessageSelection::default()
    }
}

/// With RabbitMQ's names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeadLetterReason {
    /// A consumer refused the message.
    Rejected,
    Expired,
    /// The queue was full.
    Maxlen,
    /// Consumers failed too often.
    DeliveryLimit,
}

impl DeadLetterReason {
    pub const ALL: [DeadLetterReason; 4] = [
        DeadLetterReason::Rejected,
        DeadLetterReason::Expired,
        DeadLetterReason::Maxlen,
        DeadLetterReason::DeliveryLimit,
    ];

    pub fn name(self) -> &'static str {
        match self {
            DeadLetterReason::Rejected => "rejected",
            DeadLetterReason::Expired => "expired",
            DeadLetterReason::Maxlen => "maxlen",
            DeadLetterReason::DeliveryLimit => "delivery_limit",
        }
    }
}

/// Messages to look at.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeekRequest {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    /// A queue, or a topic of RocketMQ.
    pub name: String,
    #[serde(default)]
    pub selection: MessageSelection,
    /// Only for a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<TopicRange>,
    pub limit: usize,
    /// Longer bodies are cut.
    pub body_bytes_max: usize,
}

/// The part of a RocketMQ topic that is read, and the direction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TopicRange {
    /// The number of one of its queues.
    pub partition: Option<u32>,
    /// Where the reading begins in each queue.
    pub offset: Option<u64>,
    /// The reading goes back in time, through all queues at once.
    pub newest_first: bool,
    /// With `newest_first`: ids of rows. The queue of each is read from the message before it.
    pub before: Vec<String>,
}

/// Messages to look for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FindRequest {
    /// Default: all.
    #[serde(default)]
    pub vhost: Option<String>,
    /// A queue or topic. Default: all.
    #[serde(default)]
    pub queue: Option<String>,
    pub selection: MessageSelection,
    pub limit: usize,
    /// Longer bodies are cut.
    pub body_bytes_max: usize,
}

/// Scheduled or delayed messages of any protocol that match all given fields.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct ScheduledSelection {
    /// Default: all.
    pub vhost: Option<String>,
    /// Where they were sent: an exchange, a RocketMQ topic, `queue://NAME` or `topic://NAME`.
    pub to: Option<String>,
    /// The id in the row of a message, or that of a job.
    pub id: Option<String>,
    /// Needed to cancel messages without `to` or `id`.
    pub all: bool,
}

/// Scheduled messages to list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduledRequest {
    #[serde(default)]
    pub selection: ScheduledSelection,
    pub limit: usize,
    /// Longer bodies are cut.
    pub body_bytes_max: usize,
}

/// Messages to show while they pass.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FollowRequest {
    /// Default: all.
    #[serde(default)]
    pub vhost: Option<String>,
    /// A queue or topic. Default: all.
    #[serde(default)]
    pub queue: Option<String>,
    #[serde(default)]
    pub selection: MessageSelection,
}

/// Messages of a queue to count, move or delete. Those that a consumer holds are only counted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SelectedMessages {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub queue: String,
    #[serde(default)]
    pub selection: MessageSelection,
    /// Default: all that are there now.
    #[serde(default)]
    pub limit: Option<u64>,
}

/// One message of a queue or of its history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredRow {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    pub queue: String,
    /// The id in its row.
    pub row: String,
}

/// A message to send. It is persistent, unless it has QoS 0.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SendRequest {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    /// As in [`ExplainRequest`].
    pub destination: String,
    #[serde(default)]
    pub key: String,
    #[serde(default)]
    pub headers: Map<String, Value>,
    #[serde(default)]
    pub body: String,
    /// Only for a topic of MQTT. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub qos: Option<u8>,
    /// Only for a topic of MQTT. With an empty body, its retained message is deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retain: bool,
}

/// The contents of a message must not be printed.
impl fmt::Debug for SendRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SendRequest {
            vhost,
            destination,
            key,
            ..
        } = self;
        write!(f, "to {destination:?} in {vhost:?} with key {key:?}")
    }
}

/// A message that was not sent yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExplainRequest {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    /// An exchange or a RocketMQ topic. `queue://NAME` and `topic://NAME` are those of JMS; the first
    /// is also the default exchange with this key. `mqtt://TOPIC` is a topic of MQTT.
    pub destination: String,
    /// The routing key, or RocketMQ's tag.
    #[serde(default)]
    pub key: String,
    #[serde(default)]
    pub headers: Map<String, Value>,
    /// The size of the body.
    #[serde(default)]
    pub body_bytes: u64,
    /// The sender, to check its permissions.
    #[serde(default)]
    pub user: Option<String>,
    /// The queue where the message is expected.
    #[serde(default)]
    pub expected: Option<String>,
    /// A JMS selector of a consumer, to test whether it matches.
    #[serde(default)]
    pub selector: Option<String>,
}
