//! The history of a queue's settled messages, and replays of it.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::answer::{MessageRow, SearchExtent};
use crate::message_request::PeekRequest;
use crate::question::{NoRow, Question};
use crate::request::{ChangeRequest, ControlRequest, default_vhost};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum HistoryQuery {
    Show {
        vhost: String,
        queue: String,
    },
    /// Returns the first messages that match. The times of the selection are those of their settlement.
    Peek(PeekRequest),
    /// Counts what [`ReplayChange::Start`] would replay.
    Preview(ReplayRequest),
    /// Returns the replays that run, and the last ones that have ended.
    Replays {
        /// Default: all.
        vhost: Option<String>,
        /// Default: all.
        number: Option<u64>,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ReplayChange {
    Start(ReplayRequest),
    Cancel {
        /// Default: that of the replay.
        vhost: Option<String>,
        number: u64,
    },
}

/// Settled messages to store again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReplayRequest {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    #[serde(default)]
    pub queue: String,
    /// Only messages that were settled at this time or later, in milliseconds since 1970. 0 for all.
    pub since_ms: u64,
    /// Only those that were settled before this time. Default: now.
    #[serde(default)]
    pub until_ms: Option<u64>,
    /// A JMS selector. It can be used for messages of all protocols.
    #[serde(default)]
    pub selector: Option<String>,
    /// The queue that gets the copies. Default: the same.
    #[serde(default)]
    pub to: Option<String>,
    /// Copies per second. Default: no limit.
    #[serde(default)]
    pub rate: Option<u32>,
}

/// What a replay would do.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplayPreview {
    /// Those that would be replayed.
    pub messages: u64,
    /// `false` if the selector was not tried on all: `messages` counts those among the first `examined`.
    pub complete: bool,
    pub examined: u64,
    /// The messages between the two times.
    pub total: u64,
    /// With this time, a later request selects no newer message.
    pub until_ms: u64,
    pub to: String,
    /// When the oldest message of the whole history was settled.
    pub oldest_ms: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplayRow {
    /// The copies have it in the header `TROIKA_REPLAY`.
    pub number: u64,
    pub vhost: String,
    pub queue: String,
    pub to: String,
    /// `null` for a command at the control socket.
    pub user: Option<String>,
    pub since_ms: u64,
    pub until_ms: u64,
    pub selector: Option<String>,
    pub rate: Option<u32>,
    pub state: ReplayState,
    /// The messages between the two times, and how many of them it has passed.
    pub total: u64,
    pub examined: u64,
    /// The copies that are stored.
    pub sent: u64,
    /// Messages that had left the history before their turn, are damaged, or can never fit the target.
    pub missed: u64,
    pub started_ms: u64,
    pub ended_ms: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReplayState {
    Running,
    /// It waits for room in the target.
    TargetFull,
    /// It waits for the end of an alarm.
    Alarm,
    Finished,
    Cancelled,
    /// The queue was deleted, or keeps no history any more.
    HistoryDeleted,
    TargetDeleted,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownHistory {
    /// `null` if the queue keeps a history.
    pub absent: Option<HistoryAbsence>,
    pub history_ms: Option<u64>,
    pub history_bytes_max: Option<u64>,
    pub messages: u64,
    pub bytes: u64,
    /// When the oldest message was settled.
    pub oldest_ms: Option<u64>,
    /// Messages that were dropped early, because a disk was filling.
    pub dropped: u64,
    /// Those from this queue, by number.
    pub replays: Vec<ReplayRow>,
}

/// Why a queue keeps no history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HistoryAbsence {
    NotConfigured,
    NotDurable,
    /// It keeps all its messages.
    Stream,
}

/// How a message in a history has left its queue.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageSettlement {
    pub at_ms: u64,
    /// Otherwise it was acknowledged.
    pub rejected: bool,
}

pub fn show(vhost: String, queue: String) -> Question<NoRow, ShownHistory> {
    Question::new(ControlRequest::History(HistoryQuery::Show { vhost, queue }))
}

pub fn peek(request: PeekRequest) -> Question<MessageRow, SearchExtent> {
    Question::new(ControlRequest::History(HistoryQuery::Peek(request)))
}

pub fn preview(request: ReplayRequest) -> Question<NoRow, ReplayPreview> {
    Question::new(ControlRequest::History(HistoryQuery::Preview(request)))
}

pub fn replays(vhost: Option<String>, number: Option<u64>) -> Question<ReplayRow, IgnoredAny> {
    let query = HistoryQuery::Replays { vhost, number };
    Question::new(ControlRequest::History(query))
}

pub fn change(change: ReplayChange) -> Question<NoRow, ReplayRow> {
    Question::new(ControlRequest::Change(ChangeRequest::Replay(change)))
}
