//! The node and its totals.
//!
//! Caveat: fields about Erlang's processes and memory have the values of a node without any, because
//! clients require them.

use serde::{Deserialize, Serialize};

use super::{ChurnRates, MessageStats, NoFields, NoItems, QueueTotals, RateDetails};

/// The totals are those of the objects that the user may see.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitOverview {
    pub management_version: String,
    pub rates_mode: &'static str,
    pub sample_retention_policies: SampleRetention,
    pub exchange_types: Vec<RabbitCapability>,
    pub product_version: &'static str,
    pub product_name: &'static str,
    pub rabbitmq_version: String,
    pub cluster_name: String,
    pub cluster_tags: NoFields,
    pub node_tags: NoFields,
    pub erlang_version: &'static str,
    pub erlang_full_version: &'static str,
    pub crypto_lib_version: &'static str,
    pub disable_stats: bool,
    pub default_queue_type: &'static str,
    pub is_op_policy_updating_enabled: bool,
    pub enable_queue_totals: bool,
    pub require_definition_json_extension: bool,
    pub object_totals: ObjectTotals,
    pub queue_totals: QueueTotals,
    pub message_stats: MessageStats,
    pub churn_rates: ChurnRates,
    pub statistics_db_event_queue: u64,
    pub node: String,
    pub listeners: Vec<RabbitListener>,
    pub contexts: Vec<HttpContext>,
}

/// For how many seconds samples are kept.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SampleRetention {
    pub global: &'static [u64],
    pub basic: &'static [u64],
    pub detailed: &'static [u64],
}

/// A type of exchanges, or a mechanism of logins.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitCapability {
    pub name: String,
    pub description: String,
    pub enabled: bool,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ObjectTotals {
    pub connections: usize,
    pub channels: usize,
    pub consumers: usize,
    /// The members of RocketMQ's groups, if there are any. `consumers` does not count them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_members: Option<usize>,
    pub queues: usize,
    pub exchanges: usize,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitListener {
    pub node: String,
    pub protocol: String,
    pub ip_address: String,
    pub port: u16,
    pub socket_opts: NoItems,
    pub tls: bool,
}

/// A listener of the management API.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HttpContext {
    pub node: String,
    pub description: &'static str,
    pub path: &'static str,
    pub ip: String,
    pub port: String,
}

/// Memory and disk space are in bytes.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitNode {
    pub name: String,
    pub r#type: &'static str,
    pub running: bool,
    /// Its listeners are suspended.
    pub being_drained: bool,
    pub partitions: NoItems,
    pub os_pid: String,
    /// In milliseconds.
    pub uptime: u64,
    pub run_queue: u64,
    pub processors: usize,
    pub fd_used: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fd_used_details: Option<RateDetails>,
    pub fd_total: u64,
    pub sockets_used: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sockets_used_details: Option<RateDetails>,
    pub sockets_total: u64,
    pub proc_used: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proc_used_details: Option<RateDetails>,
    pub proc_total: u64,
    pub mem_used: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_used_details: Option<RateDetails>,
    pub mem_limit: u64,
    pub mem_alarm: bool,
    pub mem_calculation_strategy: &'static str,
    pub disk_free: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_details: Option<RateDetails>,
    pub disk_free_limit: u64,
    pub disk_free_alarm: bool,
    pub rates_mode: &'static str,
    pub net_ticktime: u64,
    pub exchange_types: Vec<RabbitCapability>,
    pub auth_mechanisms: Vec<RabbitCapability>,
    pub applications: Vec<RabbitApplication>,
    pub contexts: Vec<HttpContext>,
    pub enabled_plugins: Vec<&'static str>,
    pub db_dir: String,
    pub config_files: NoItems,
    pub log_files: Vec<&'static str>,
    pub cluster_links: NoItems,
    pub metrics_gc_queue_length: NoFields,
    pub ra_open_file_metrics: RaftOpenFiles,
    pub rabbitmq_version: String,
    pub erlang_version: &'static str,
    pub erlang_full_version: &'static str,
    pub crypto_lib_version: &'static str,
    #[serde(flatten)]
    pub churn: ChurnRates,
}

/// A member that tells no statistics, with what it has reported to the leader.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitPeer {
    pub name: String,
    pub r#type: &'static str,
    /// The leader hears it.
    pub running: bool,
    pub being_drained: bool,
    pub mem_alarm: bool,
    pub disk_free_alarm: bool,
}

/// Only a node that runs has statistics.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum RabbitMember {
    Measured(Box<RabbitNode>),
    Silent(RabbitPeer),
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitApplication {
    pub name: &'static str,
    pub description: &'static str,
    pub version: String,
}

#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RaftOpenFiles {
    pub ra_log_wal: u64,
    pub ra_log_segment_writer: u64,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitMemory {
    pub memory: MemoryBreakdown,
}

/// The parts that RabbitMQ tells apart. All memory of this process is in `other_system`.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MemoryBreakdown {
    pub strategy: &'static str,
    pub total: MemoryTotal,
    pub other_system: u64,
    pub connection_readers: u64,
    pub connection_writers: u64,
    pub connection_channels: u64,
    pub connection_other: u64,
    pub queue_procs: u64,
    pub quorum_queue_procs: u64,
    pub quorum_queue_dlx_procs: u64,
    pub stream_queue_procs: u64,
    pub stream_queue_replica_reader_procs: u64,
    pub stream_queue_coordinator_procs: u64,
    pub plugins: u64,
    pub metadata_store: u64,
    pub other_proc: u64,
    pub metrics: u64,
    pub mgmt_db: u64,
    pub mnesia: u64,
    pub quorum_ets: u64,
    pub metadata_store_ets: u64,
    pub other_ets: u64,
    pub binary: u64,
    pub msg_index: u64,
    pub code: u64,
    pub atom: u64,
    pub allocated_unused: u64,
    pub reserved_unallocated: u64,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum MemoryTotal {
    Percent(u64),
    Bytes {
        rss: u64,
        allocated: u64,
        erlang: u64,
    },
}

impl Default for MemoryTotal {
    fn default() -> MemoryTotal {
        MemoryTotal::Percent(100)
    }
}

/// The settings that RabbitMQ has, too, with its names.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitEnvironment {
    pub anonymous_login_user: String,
    pub auth_mechanisms: Vec<String>,
    pub channel_max: u64,
    pub default_vhost: String,
    pub frame_max: u64,
    /// In milliseconds.
    pub handshake_timeout: u64,
    /// In seconds.
    pub heartbeat: u64,
    pub max_message_size: u64,
    pub proxy_protocol: bool,
}
