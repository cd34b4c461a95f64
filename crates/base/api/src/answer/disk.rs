//! What the disks of the nodes hold, and whose messages take the most space.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskReport {
    /// The node that was asked is the first.
    pub nodes: Vec<NodeDisk>,
    /// The ten largest, as the node that was asked has stored them.
    pub owners: Vec<DiskOwner>,
    /// The ten largest, and those that have reached their limit.
    #[serde(default)]
    pub vhosts: Vec<VhostDisk>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VhostDisk {
    pub name: String,
    /// The size of its messages. A message counts for each queue that has it.
    pub bytes: u64,
    /// Its limit `max-stored-bytes`.
    pub limit_bytes: Option<u64>,
    /// It has reached the limit, so its publishers are blocked.
    pub is_full: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeDisk {
    /// The member's name; null on a single node.
    pub name: Option<String>,
    /// Null if the member does not answer, or runs an older program.
    pub disk: Option<DiskStatus>,
}

/// The file system with a node's data directory.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskStatus {
    pub state: DiskState,
    pub total_bytes: u64,
    /// Messages that wait or are retained.
    pub live_bytes: u64,
    /// Removed messages whose space is not yet freed.
    pub garbage_bytes: u64,
    /// Allocated in advance, so that consumers and compaction can work on a full disk.
    pub reserve_bytes: u64,
    /// Log that a lagging member, a copy or a backup still needs.
    pub kept_bytes: u64,
    /// Index pages, the key index and checkpoints.
    pub index_bytes: u64,
    /// Everything else: files of other programs, and spilled messages of non-durable queues.
    pub other_bytes: u64,
    pub free_bytes: u64,
    /// The state is `nearly_full` with less free space.
    pub warning_free_bytes: u64,
    /// The disk alarm is raised with less free space.
    pub alarm_free_bytes: u64,
    /// The garbage that is due for compaction.
    pub debt_bytes: u64,
    /// Publishers are slowed while the debt is near this limit, or above it.
    pub debt_bytes_max: u64,
    pub slows_publishers: bool,
    /// Within the last seconds, the log has waited for the disk nearly all the time.
    #[serde(default)]
    pub limits_publishers: bool,
    /// Within the last seconds, a consumer has waited for reads from the disk.
    #[serde(default)]
    pub limits_consumers: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiskState {
    #[default]
    Ok,
    NearlyFull,
    Alarm,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskOwner {
    pub kind: DiskOwnerKind,
    /// Null, like the name, for the kinds that are totals of the server.
    pub vhost: Option<String>,
    pub name: Option<String>,
    /// An estimate. A message that several owners share is stored once, but counts for each.
    pub bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiskOwnerKind {
    Queue,
    Subscription,
    Stream,
    Topic,
    History,
    Scheduled,
    Retained,
    Transactions,
    /// A kind of a newer server.
    #[serde(other)]
    Other,
}

/// What frees a large part of a disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiskRemedy {
    Consume,
    LimitStreams,
    LimitTopics,
    AwaitForcedCleaning,
    LimitHistories,
    CancelScheduled,
    DeleteRetained,
    EndTransactions,
    AwaitMember,
    AwaitCompaction,
    /// Also stands for a remedy of a newer server.
    #[serde(other)]
    AddSpace,
}

impl DiskStatus {
    /// The parts of the total, by the names that commands and metrics use.
    pub fn parts(&self) -> [(&'static str, u64); 7] {
        [
            ("live", self.live_bytes),
            ("garbage", self.garbage_bytes),
            ("reserve", self.reserve_bytes),
            ("kept", self.kept_bytes),
            ("index", self.index_bytes),
            ("other", self.other_bytes),
            ("free", self.free_bytes),
        ]
    }
}

impl DiskOwnerKind {
    /// As in JSON.
    pub fn name(self) -> &'static str {
        match self {
            DiskOwnerKind::Queue => "queue",
            DiskOwnerKind::Subscription => "subscription",
            DiskOwnerKind::Stream => "stream",
            DiskOwnerKind::Topic => "topic",
            DiskOwnerKind::History => "history",
            DiskOwnerKind::Scheduled => "scheduled",
            DiskOwnerKind::Retained => "retained",
            DiskOwnerKind::Transactions => "transactions",
            DiskOwnerKind::Other => "other",
        }
    }
}

impl DiskRemedy {
    /// In English.
    pub fn advice(self) -> &'static str {
        match self {
            DiskRemedy::Consume => {
                "consume or purge the largest queues, and delete subscriptions that nobody reads"
            }
            DiskRemedy::LimitStreams => {
                "give the largest streams a policy with a lower max-age or max-length-bytes"
            }
            DiskRemedy::LimitTopics => {
                "Troika refuses sends rather than delete the messages of topics early: lower \
                 retention.hours, or set limits.disk_cleaning_percent to delete the oldest"
            }
            DiskRemedy::AwaitForcedCleaning => {
                "the oldest messages of topics are deleted above limits.disk_cleaning_percent: \
                 lower it, or enlarge the disk"
            }
            DiskRemedy::LimitHistories => {
                "the oldest history is dropped to make room: a lower history-bytes keeps more free"
            }
            DiskRemedy::CancelScheduled => "`troika scheduled cancel` removes scheduled messages",
            DiskRemedy::DeleteRetained => "`troika mqtt retained delete` removes retained messages",
            DiskRemedy::EndTransactions => {
                "commit or roll back the transactions in `troika transaction list`"
            }
            DiskRemedy::AwaitMember => {
                "log is kept for a member or a backup: let the member catch up, or the backup end"
            }
            DiskRemedy::AwaitCompaction => "wait for compaction to free the garbage",
            DiskRemedy::AddSpace => "remove other files from the disk, or enlarge it",
        }
    }
}
