//! The results of changes.

use serde::{Deserialize, Serialize};

use super::ExplainedQueue;

/// The result of a change of an object. Most changes have none of these fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChangeOutcome {
    /// Messages that were deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    /// Those of a deleted queue that no consumer had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<u64>,
    /// Messages in the queues that were removed from a topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hidden_messages: Option<u64>,
    /// Queues of a topic in which a group has a new offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queues: Option<usize>,
    /// The parts of the change that have no effect or lose messages, in English.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Where a message of an operator went.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SentMessage {
    /// The first ones of `queue_count`.
    pub queues: Vec<ExplainedQueue>,
    pub queue_count: usize,
    pub topics: Vec<String>,
    pub held_by: Vec<HoldingExchange>,
    /// With the retain flag: whether the topic has a retained message afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retained: Option<bool>,
}

/// An exchange that holds a message before it routes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HoldingExchange {
    pub exchange: String,
    pub ms: u64,
}

/// The messages that a move, a retry or a deletion would meet.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CountedMessages {
    /// With those that a consumer holds.
    pub messages: u64,
    /// If not, the time was up, and more may match.
    pub complete: bool,
    /// In a selection, it leaves out all messages that have arrived since this count.
    pub as_of: String,
}

/// What became of the messages that were to be moved, retried or deleted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferOutcome {
    /// Those that were.
    pub messages: u64,
    /// A request that continues this one selects only messages that arrived before this time.
    pub until_ms: u64,
    /// A request that continues this one begins behind this message.
    pub after: Option<String>,
    /// Messages that are no dead letters, whose queue is missing, or that are damaged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staying: Option<Vec<StayingMessages>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temporary_targets: Option<Vec<TemporaryTarget>>,
    /// Queues to which dead letters cannot return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_queues: Option<Vec<String>>,
    /// Copies were sent: a RocketMQ topic keeps its messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub originals_stay: Option<bool>,
    /// Messages that were not deleted: they wait for their next attempt or their dead-letter target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u64>,
}

impl TransferOutcome {
    /// `None` if all messages were moved.
    pub fn why_some_stay(&self) -> Option<String> {
        let staying = self.staying.iter().flatten();
        let texts: Vec<&str> = staying.map(|reason| &*reason.text).collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    }
}

/// Why messages were not moved.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StayingMessages {
    /// For programs and translations.
    pub code: String,
    /// In English.
    pub text: String,
    /// The queue that does not accept them.
    pub queue: Option<String>,
    /// Unknown if not all messages were examined.
    pub messages: Option<u64>,
}

/// A queue that has got messages and ends in a way in which their source does not.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TemporaryTarget {
    pub queue: String,
    pub end: QueueEnd,
    pub messages: u64,
}

/// When the broker deletes a queue by itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueEnd {
    Connection,
    LastConsumer,
    Restart,
    /// It was not used for its idle limit.
    Unused,
}
