//! The rows of connections and their parts.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConnectionRow {
    /// How requests name the connection.
    pub id: String,
    pub protocol: String,
    pub address: String,
    pub local_address: String,
    /// The member of the cluster that the client has dialled.
    #[serde(default)]
    pub node: Option<String>,
    pub vhost: Option<String>,
    pub user: String,
    pub client: String,
    /// `opening`, `running`, `blocked` or `closing`.
    pub state: String,
    /// Since it was opened.
    pub seconds: u64,
    pub channels: usize,
    pub consumers: usize,
    /// The version of TLS.
    pub tls: Option<String>,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    pub published: u64,
    pub published_bytes: u64,
    pub confirmed: u64,
    pub returned: u64,
    pub dropped: u64,
    pub delivered: u64,
    pub redelivered: u64,
    pub acknowledged: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChannelRow {
    /// The id of the connection.
    pub connection: String,
    pub address: String,
    pub user: String,
    pub client: String,
    pub number: u16,
    pub prefetch: u16,
    pub confirms: bool,
    pub consumers: usize,
    pub unacknowledged: usize,
    pub published: u64,
    pub published_bytes: u64,
    pub confirmed: u64,
    pub returned: u64,
    pub dropped: u64,
    pub delivered: u64,
    pub redelivered: u64,
    pub acknowledged: u64,
}

/// A consumer of queues, or a member of a group. A member acknowledges nothing: its group has a lag
/// instead.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsumerRow {
    pub name: String,
    /// The id of the connection.
    pub connection: String,
    pub protocol: String,
    pub client: String,
    pub channel: Option<u16>,
    /// For a member, the topics of its group.
    pub queues: Vec<String>,
    pub group: Option<String>,
    pub acknowledges: Option<bool>,
    pub prefetch: Option<u32>,
    pub unacknowledged: Option<u32>,
    pub delivered: Option<u64>,
    pub redelivered: Option<u64>,
    pub acknowledged: Option<u64>,
}
