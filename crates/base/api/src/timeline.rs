//! What has happened to messages: requests for their timelines, and the answers.

use serde::{Deserialize, Serialize};

use crate::answer::{FoundState, MessageRow};

/// The timelines to look for: those of `id`, and those of the `stored` messages.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TimelineRequest {
    /// A message id of any protocol, a correlation id, a key, or the id of a trace.
    pub id: Option<String>,
    /// Default: all.
    pub vhost: Option<String>,
    /// Only messages that were sent to this queue or topic.
    pub queue: Option<String>,
    pub stored: Vec<StoredMessageId>,
    /// Looks for `id` among the stored messages, too, unless complete timelines have it.
    pub searches_stored: bool,
    pub limit: usize,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredMessageId {
    pub vhost: String,
    /// A queue or topic.
    pub name: String,
    /// That of its row, such as `@1f`.
    pub id: String,
}

impl StoredMessageId {
    /// `None` unless a search has found the message in a queue, its history, or a topic.
    pub fn of(row: &MessageRow) -> Option<StoredMessageId> {
        // The id of a delayed message names no position.
        let is_position = |id: &String| id.starts_with('@');
        Some(StoredMessageId {
            vhost: row.vhost.clone().flatten()?,
            name: row.queue.as_ref().or(row.topic.as_ref())?.clone(),
            id: row.id.clone().filter(is_position)?,
        })
    }
}

/// What the node that answers a [`TimelineRequest`] asks of the members of its cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum TimelinePart {
    /// What a node has recorded, in this lead or an earlier one.
    Recorded {
        request: TimelineRequest,
        /// Further messages, as in [`TimelineRow::records`].
        records: Vec<String>,
    },
    /// What the leader can derive from stored messages.
    Stored(TimelineRequest),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FoundTimelines {
    /// The newest ones, the oldest of them first.
    pub timelines: Vec<TimelineRow>,
    /// `false` if more may match.
    pub complete: bool,
    /// Why the timeline of a message may be missing.
    pub gaps: Vec<TimelineGap>,
}

/// One message, with the dead letters, retries and replays that were made of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimelineRow {
    pub vhost: String,
    /// That of its stored format.
    pub protocol: Option<String>,
    pub message_id: Option<String>,
    pub correlation_id: Option<String>,
    /// RocketMQ's keys.
    pub keys: Vec<String>,
    pub trace_id: Option<String>,
    pub exchange: String,
    pub routing_key: String,
    pub payload_bytes: u64,
    /// The broker's numbers for it and its copies, in hexadecimal.
    pub records: Vec<String>,
    pub steps: Vec<TimelineStepRow>,
    /// Empty if the timeline is complete.
    pub gaps: Vec<TimelineGap>,
    /// Where a search of the stored messages has found it.
    pub stored_in: Vec<TimelinePlace>,
    /// RocketMQ's groups, by their present offsets and the steps.
    pub groups: Vec<GroupConsumption>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimelineStepRow {
    pub at_ms: u64,
    pub step: TimelineStepKind,
    /// It was not recorded, but follows from the stored message.
    pub derived: bool,
    /// For `dead_lettered` to `copied`, the place that the message comes from.
    pub places: Vec<TimelinePlace>,
    /// Further ones that the timeline does not follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_places: Option<u32>,
    /// Where the message is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exchange: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_key: Option<String>,
    /// For `unroutable`: `no_exchange`, `no_queue`, `no_bindings` or `no_match`. For `removed`, `dropped` and a derived
    /// `dead_lettered`: a reason of the metric of dropped messages. For `passed`: `skipped` or `sent_back`. For
    /// `refused`: a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For `delayed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// How long it took to store the message, how long it has waited for a delivery, or how long a consumer had it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// None if the broker or an operator has acted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<TimelineClient>,
}

impl TimelineStepRow {
    pub fn new(at_ms: u64, step: TimelineStepKind) -> TimelineStepRow {
        TimelineStepRow {
            at_ms,
            step,
            derived: false,
            places: Vec::new(),
            more_places: None,
            exchange: None,
            routing_key: None,
            reason: None,
            until_ms: None,
            took_ms: None,
            group: None,
            client: None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TimelineStepKind {
    Published,
    PublishedInTransaction,
    DeadLettered,
    Moved,
    Retried,
    Committed,
    Replayed,
    Copied,
    Routed,
    Unroutable,
    Refused,
    Delayed,
    Due,
    AwaitsRoom,
    Prepared,
    RolledBack,
    Stored,
    Delivered,
    Redelivered,
    Acknowledged,
    Rejected,
    Returned,
    TimedOut,
    ConnectionLost,
    /// A consumer has found it expired.
    Expired,
    Deleted,
    /// It is moved next.
    Taken,
    Consumed,
    /// A group is done with it, and has not consumed it.
    Passed,
    Removed,
    DeadLetterWaits,
    Dropped,
}

/// A queue, or a queue of a RocketMQ topic.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimelinePlace {
    pub name: String,
    pub is_topic: bool,
    /// The queue belongs to a connection.
    pub is_exclusive: bool,
    /// Only in a topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_id: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_offset: Option<u64>,
    /// Only in [`TimelineRow::stored_in`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<FoundState>,
}

/// Without the tag `monitoring`, a user sees only the protocol of the connections of others.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimelineClient {
    /// None for a bridge.
    pub protocol: Option<String>,
    pub user: Option<String>,
    /// What the client calls itself, or the name of the bridge.
    pub name: Option<String>,
    pub connection: Option<String>,
    pub connection_name: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupConsumption {
    pub group: String,
    pub topic: String,
    pub consumed: bool,
}

/// What an answer lacks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimelineGap {
    pub gap: TimelineGapKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TimelineGapKind {
    /// No policy has the key `timeline` for it, and no trace is sampled.
    NotRecorded,
    /// It was published before a policy named it.
    BeganLater,
    /// Timelines were evicted by `timeline.bytes`: in a search, those that began until `at_ms`.
    Evicted,
    /// There was a restart or an election at `at_ms`. What was recorded before is lost.
    LeadBegan,
    /// The node that has recorded it ceased to lead at `at_ms`.
    LeadEnded,
    /// There was an election at `at_ms`. The steps around it can be missing.
    Election,
    /// The last policy was removed at `at_ms`.
    Stopped,
    /// `count` steps before `at_ms`.
    StepsOmitted,
    /// `count` queues.
    PlacesOmitted,
    /// The user may not read some of its queues.
    Hidden,
    /// `node` did not answer. It may have led before.
    NodeSilent,
}

impl TimelineGapKind {
    pub fn at(self, at_ms: Option<u64>) -> TimelineGap {
        TimelineGap {
            gap: self,
            at_ms,
            count: None,
            node: None,
        }
    }
}
