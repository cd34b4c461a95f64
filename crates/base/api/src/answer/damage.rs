//! What damage to the data directory has cost.

use serde::{Deserialize, Serialize};

/// The losses of one node that no operator has acknowledged.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DamageSummary {
    /// The sum of all queues.
    pub messages: u64,
    pub queues: Vec<DamagedQueueRow>,
    /// The causes, and losses other than messages. In English.
    pub notes: Vec<String>,
    /// The paths of the first files with damaged bytes.
    pub files: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DamagedQueueRow {
    /// Empty for messages that are in no queue, such as delayed ones.
    pub vhost: String,
    /// Of a queue, stream or topic. Empty if it is not known.
    pub name: String,
    pub messages: u64,
}
