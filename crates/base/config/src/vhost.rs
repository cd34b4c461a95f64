//! `[[vhosts]]`: virtual hosts that exist from the start.

use serde::Deserialize;

/// A virtual host. The values apply at each start.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VhostConfig {
    pub name: String,
    #[serde(default)]
    pub description: String,
    #[serde(default)]
    pub tags: Vec<String>,
    /// Cannot be deleted by a command.
    #[serde(default)]
    pub protected: bool,
    /// Default: no limit.
    pub max_connections: Option<u64>,
    /// Default: no limit.
    pub max_queues: Option<u64>,
    /// The type of queues that clients declare without one.
    #[serde(default)]
    pub default_queue_type: DefaultQueueType,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DefaultQueueType {
    #[default]
    Classic,
    Quorum,
    Stream,
}
