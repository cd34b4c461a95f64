//! What a server says about itself: status, settings, certificates, logs and backups.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::DiskStatus;
use crate::cluster::{ClusterStatus, SilentMember};
use crate::rabbitmq::RabbitEnvironment;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerStatus {
    /// The id of the data directory.
    pub node: String,
    pub version: String,
    /// The version that AMQP clients see.
    pub rabbitmq_version: String,
    pub cluster_name: String,
    pub process: u32,
    pub data_dir: String,
    /// Since the start.
    pub seconds: u64,
    pub memory_alarm: bool,
    pub disk_alarm: bool,
    pub memory_bytes: Option<u64>,
    pub memory_limit_bytes: Option<u64>,
    pub usable_memory_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    pub disk_free_limit_bytes: u64,
    /// Absent if the system does not report the size of the disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskStatus>,
    /// An operator has suspended the listeners.
    pub is_suspended: bool,
    /// Absent unless the server is held since a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldStatus>,
    /// No leader has answered, so the following totals and `protocols` are not those of the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_totals: bool,
    /// Like the other totals, those of the whole cluster.
    pub connections: usize,
    pub vhosts: usize,
    pub queues: usize,
    pub exchanges: usize,
    pub topics: usize,
    pub bindings: usize,
    pub groups: usize,
    pub users: usize,
    pub protocols: Vec<ProtocolRow>,
    pub listeners: Vec<ListenerStatus>,
    /// That of all listeners.
    pub certificate: Option<CertificateExpiry>,
    /// The settings that RabbitMQ has, too, under its names.
    pub environment: RabbitEnvironment,
    /// Absent on a single node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterStatus>,
    /// Absent if none is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<LastBackup>,
    /// Absent until the leader has measured them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<MessageRates>,
    /// The last memory and disk alarms of this node, the latest first.
    #[serde(default)]
    pub last_alarms: Vec<super::AlarmRow>,
}

/// Messages per second of all protocols, between the last two samples.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageRates {
    pub published: f64,
    pub delivered: f64,
    /// Those that reached no queue, and were dropped or returned.
    pub unroutable: f64,
    pub redelivered: f64,
}

/// The last backup that was completed and verified. In a cluster, that of any member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LastBackup {
    /// In milliseconds since 1970.
    pub completed_ms: u64,
    pub age_seconds: u64,
}

/// Bridges, registrations, timers and expiry wait for `troika hold release`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HoldStatus {
    /// The time of the restore.
    pub since_ms: u64,
}

/// What the clients of a protocol have done.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProtocolRow {
    pub name: String,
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
pub struct ListenerStatus {
    /// Its key in the section `[listeners]`.
    pub name: String,
    pub address: IpAddr,
    pub port: u16,
    pub is_open: bool,
    /// `activemq` or `rabbitmq`, if it serves STOMP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stomp_dialect: Option<String>,
}

/// The times are unknown if the file cannot be read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CertificateExpiry {
    pub file: String,
    pub expires: Option<String>,
    /// In seconds since 1970.
    pub expires_s: Option<u64>,
}

/// A certificate, or a file that cannot be read.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CertificateRow {
    /// The setting that names the file.
    #[cfg_attr(test, schemars(extend("enum" = ["tls.certificate", "tls.client_ca"])))]
    pub key: String,
    pub file: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_from_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
    /// Why the file cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A key of the configuration in use.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SettingRow {
    pub key: String,
    /// `null` if it is not set and has no default.
    pub value: Value,
    pub source: SettingSource,
    /// The file or the variable that sets it.
    pub place: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SettingSource {
    Default,
    File,
    Environment,
    Flag,
    /// An operator has changed it since the start.
    Command,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogLine {
    pub line: String,
}

/// Where a reading of the log has ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogPosition {
    /// The number of the next line.
    pub next: u64,
}

/// Lines of the log, for the HTTP API.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogExcerpt {
    pub lines: Vec<String>,
    /// The number of the next line.
    pub next: u64,
}

/// A line of the audit log: who changed what, and when.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditRow {
    /// In the format of RFC 3339.
    pub time: String,
    /// The protocol, `HTTP`, `operator` or `broker`.
    pub way: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The outside backend that has checked the login: `oauth`, `ldap` or `http`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub action: String,
    /// The object.
    pub name: String,
    /// What was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// Messages that were deleted or moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    /// Why the change was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// The object exists only as long as a client uses it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temporary: Option<bool>,
    /// Lines before this one that are missing in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<u64>,
    /// In a cluster, the node that has written the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The term of that node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The id of the virtual host whose users may see the line. Only nodes exchange it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(skip))]
    pub vhost_id: Option<u64>,
}

/// What a list of changes lacks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditGaps {
    pub silent_nodes: Vec<SilentMember>,
}

impl AuditGaps {
    pub fn warnings(&self) -> Vec<String> {
        let warning = |node: &SilentMember| {
            let (name, reason) = (&node.name, node.reason.text());
            format!("the list lacks the changes that node {name} has recorded: it {reason}")
        };
        self.silent_nodes.iter().map(warning).collect()
    }
}

/// A file to copy for a backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupFileRow {
    /// Within the data directory.
    pub name: String,
    pub bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BegunBackup {
    pub id: u64,
    /// From a member of a cluster: the last log entry of the backup. The files may have later ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
    /// Why a forced backup may lack what was confirmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
}
