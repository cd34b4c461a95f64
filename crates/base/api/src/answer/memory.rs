//! Who holds the memory of the server that leads.

use serde::{Deserialize, Serialize};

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
    pub address: String,
    pub user: String,
    pub vhost: Option<String>,
    pub bytes: u64,
}
