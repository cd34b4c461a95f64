//! Who holds the memory of each node.

use serde::{Deserialize, Serialize};

use super::{DiskOwner, Finding};
use crate::cluster::SilentMember;

/// In a cluster, the holders at the top are those of the leader. Without its answer, they are those of the node that
/// was asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MemoryOfNodes {
    #[serde(flatten)]
    pub holders: MemoryHolders,
    /// The members that have answered, beginning with the one whose holders are at the top. Empty on a single node.
    #[serde(default)]
    pub nodes: Vec<NodeMemory>,
    /// The other members.
    #[serde(default)]
    pub silent_nodes: Vec<SilentMember>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeMemory {
    pub name: String,
    pub is_leader: bool,
    #[serde(flatten)]
    pub holders: MemoryHolders,
}

/// The sizes are estimates. Each list of holders has the ten largest.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MemoryHolders {
    /// The measured size of the process.
    pub process_bytes: Option<u64>,
    pub limit_bytes: Option<u64>,
    /// Named `connections`, `uploads`, `output`, `consumers`, `stored` and `messages`. Messages have no holder.
    pub kinds: Vec<HeldMemory>,
    /// The empty name has what belongs to no known user.
    pub users: Vec<HeldMemory>,
    pub vhosts: Vec<HeldMemory>,
    pub connections: Vec<HoldingConnection>,
    /// The non-durable queues. Their sizes include the messages that are spilled to disk.
    #[serde(default)]
    pub queues: Vec<DiskOwner>,
    /// The memory alarm of this node, while it is raised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alarm: Option<Box<Finding>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HeldMemory {
    pub name: String,
    pub bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HoldingConnection {
    /// As in the list of connections.
    pub id: String,
    pub protocol: String,
    /// Empty if a follower has the connection, and the leader has not told its address.
    pub address: String,
    pub user: String,
    pub vhost: Option<String>,
    pub bytes: u64,
}
