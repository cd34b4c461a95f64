//! Where a message would go, and why not elsewhere.

use serde::{Deserialize, Serialize};

use super::BindingRow;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explanation {
    /// What would refuse the message before it is routed.
    pub refused: Vec<ExplanationNote>,
    pub exchanges: Vec<ExplainedExchange>,
    /// The first ones of `queue_count`.
    pub queues: Vec<ExplainedQueue>,
    pub queue_count: usize,
    pub topics: Vec<ExplainedTopic>,
    /// Whether the selector of the request matches the message.
    pub selector_matches: Option<bool>,
    pub expected: Option<ExpectedQueue>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplanationNote {
    /// For programs and translations.
    pub code: String,
    /// In English.
    pub text: String,
}

/// An exchange that the message reaches.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainedExchange {
    pub name: String,
    pub r#type: String,
    pub reached_by: ExchangeArrival,
    /// The exchange before this one.
    pub from: Option<String>,
    /// It holds the message for this time first.
    pub hold_ms: Option<u64>,
    /// It had the same message before, and drops it.
    pub is_duplicate: bool,
    pub bindings: usize,
    pub matching_count: usize,
    /// The first bindings that match, and the first ones that do not.
    pub matching: Vec<BindingRow>,
    pub others: Vec<BindingRow>,
    /// The exchange that gets the message because no binding matches.
    pub alternate: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ExchangeArrival {
    Publish,
    Binding,
    Alternate,
}

/// Why a message does not take a binding.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BindingMismatch {
    OtherKey,
    Headers,
    /// Each message takes only one binding.
    NotChosen,
    /// The message does not reach the source of the binding.
    NotReached,
}

/// A queue that the message reaches.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainedQueue {
    pub name: String,
    pub ready: u64,
    pub consumers: u32,
    /// The message waits in the queue, or a consumer gets it.
    pub is_accepted: bool,
    /// The worst is the first.
    pub notes: Vec<ExplanationNote>,
}

/// A RocketMQ topic that the message reaches.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainedTopic {
    pub name: String,
    /// The connected groups that read it.
    pub groups: Vec<ExplainedGroup>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainedGroup {
    pub name: String,
    pub members: usize,
    /// What it subscribes to.
    pub expression: String,
    pub receives: bool,
}

/// The queue where the request expects the message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExpectedQueue {
    pub queue: String,
    pub is_reached: bool,
    /// Those to the queue, if the message takes none of them.
    pub bindings: Vec<BindingRow>,
}
