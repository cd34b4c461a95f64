//! Whether a server is healthy, and if not, what is wrong.

use serde::{Deserialize, Serialize};

use super::{DiskOwner, DiskRemedy, present};
use crate::advice::NextStep;
use crate::bridge::{BridgeFault, BridgeKind};
use crate::request::AlarmResource;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Diagnosis {
    pub status: DiagnosisStatus,
    /// The most harmful is the first.
    pub findings: Vec<Finding>,
    /// Queues and groups that are left out.
    pub more_findings: usize,
    /// Users who have their default password. They do not change the status.
    #[serde(default)]
    pub default_passwords: Vec<String>,
    /// What `access.trust` admits, in English. Absent if nothing is trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust: Option<String>,
    /// Whether one of `rocketmq.name_servers` lists this broker. Absent without them, and without a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listing: Option<BrokerListing>,
    /// The limits that clients have met in the last hour, the latest first. They do not change the status.
    #[serde(default)]
    pub limits_met: Vec<MetLimitRow>,
    /// The members whose limits are missing from `limits_met`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits_unknown: Vec<crate::cluster::SilentMember>,
    /// The last memory and disk alarms of the nodes that answer, the latest first. A restart forgets those of a node.
    #[serde(default)]
    pub last_alarms: Vec<AlarmRow>,
}

/// The time during which a node had an alarm.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AlarmRow {
    pub resource: AlarmResource,
    /// The member of a cluster; null on a single node.
    pub node: Option<String>,
    pub began_ms: u64,
    /// Null while it lasts.
    pub ended_ms: Option<u64>,
}

/// A limit, and who has met it last.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MetLimitRow {
    /// In English, as in the log and the metric.
    pub limit: String,
    /// The key that raises it; null if it is fixed.
    pub raised_by: Option<String>,
    /// By all clients, since the start of the server. In a cluster, it is the sum of `nodes`.
    pub times: u64,
    pub last_ms: u64,
    pub user: Option<String>,
    pub vhost: Option<String>,
    /// The name of a queue, or the address of a client that has not logged in.
    pub subject: Option<String>,
    /// The members at which it was met, the latest first. Absent on a single node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiagnosisStatus {
    Ok,
    Warning,
    /// No client, or no publisher, can work.
    Critical,
}

/// Whether clients can find a broker through its name servers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BrokerListing {
    Listed,
    /// No name server has listed it yet.
    Unlisted,
    /// Each of them refuses the broker's address.
    Refused,
}

/// It has only the fields that its code needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Finding {
    pub code: FindingCode,
    /// In English.
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    /// When the condition began.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub since_ms: Option<Option<u64>>,
    /// When the oldest waiting message arrived.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub oldest_ms: Option<Option<u64>>,
    /// How many queues send their dead letters to `target`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queues: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub used_bytes: Option<Option<u64>>,
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub free_bytes: Option<Option<u64>>,
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("or_null" = true)))]
    pub limit_bytes: Option<Option<u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Of the bridge that `target` names, like `fault`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bridge_kind: Option<BridgeKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<BridgeFault>,
    /// A table that all users share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// Who holds most of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The command that frees it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// Whose messages take the most space on a disk, or in memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owners: Option<Vec<DiskOwner>>,
    /// What frees that disk, the best first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedies: Option<Vec<DiskRemedy>>,
    /// What an operator can do in the present state.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next_steps: Vec<NextStep>,
    /// The first selectors of the queue's consumers. Long ones are cut.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selectors: Option<Vec<String>>,
    /// The exchange that drops messages. The default exchange has an empty name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exchange: Option<String>,
    /// Of one of the latest dropped messages. Only for a user who may read from the exchange.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_key: Option<String>,
    /// How often a message has returned to its queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub times: Option<u64>,
    /// The id that the sender gave that message, or else its place in the queue. Only for a user who may read from
    /// the queue. A long one is cut.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// How its body begins, if that is text. Only for a user who may read from the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FindingCode {
    MemoryAlarm,
    DiskAlarm,
    DiskNearlyFull,
    DiskStalled,
    PublishersSlowed,
    VhostFull,
    BacklogBlocks,
    Suspended,
    PortTaken,
    FrontendPanic,
    CertificateBroken,
    CertificateExpires,
    GroupWithoutMembers,
    GroupFallsBehind,
    FullDrops,
    FullRefuses,
    DeadLetters,
    DeadLettersLost,
    DeadLettersWait,
    NeverAcknowledged,
    NothingAcknowledged,
    SlowConsumers,
    NoConsumer,
    NoSelectorMatches,
    NoDeadLetterTarget,
    NoDeadLetterBinding,
    DeadLettersNotDurable,
    /// An exchange drops messages for which it has no route.
    UnroutableDropped,
    /// A message is delivered again and again.
    RedeliveryLoop,
    /// A message is rejected again and again, and returns to its queue as a dead letter.
    DeadLetterLoop,
    NoLeader,
    ClusterAtRisk,
    MemberAbsent,
    MemberLags,
    MemberAlarm,
    NameServerFault,
    BridgeFails,
    LoginBackendDown,
    LoginBackendSlow,
    TableNearlyFull,
    JobsPaused,
    /// An operator has paused `queue` or `group`.
    Paused,
    /// Many messages wait in `queue`, because a policy limits its deliveries per second.
    DeliveryRateReached,
    RestoreUnfinished,
    ShortCookie,
    Held,
    DataOnNoVolume,
    DataUnused,
    LogDamaged,
    /// Damage has cost `messages` of `target`, or what the text says.
    DamageReported,
    /// Retention has removed `messages` of `target` that a group or a stream's consumer had yet to read.
    UnreadRemoved,
    /// A code of a newer server.
    #[default]
    #[serde(other)]
    Other,
}

impl Finding {
    pub fn new(code: FindingCode, text: String) -> Finding {
        Finding {
            code,
            text,
            ..Finding::default()
        }
    }

    /// Appends the fields that name a message to the text.
    pub fn show_contents(&mut self) {
        self.text += &self.contents();
    }

    /// Removes the body of a message, also from the text.
    pub fn remove_body(&mut self) {
        if let Some(rest) = self.text.strip_suffix(&self.contents()) {
            self.text.truncate(rest.len());
        }
        self.body = None;
        self.show_contents();
    }

    fn contents(&self) -> String {
        let fields = [
            ("last routing key", &self.routing_key),
            ("id", &self.message_id),
            ("body", &self.body),
        ];
        let shown = fields.map(|(name, it)| it.as_ref().map(|it| format!(", {name} \"{it}\"")));
        shown.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::json::to_json;

    #[test]
    fn null_and_absent_fields_stay_apart() {
        let row = json!({ "code": "memory_alarm", "text": "", "since_ms": null, "used_bytes": 7 });
        let finding: Finding = serde_json::from_value(row.clone()).unwrap();
        assert_eq!((finding.since_ms, finding.oldest_ms), (Some(None), None));
        assert_eq!(to_json(&finding), row);
    }

    #[test]
    fn a_finding_of_a_newer_server_keeps_its_text() {
        let row = json!({ "code": "no_majority", "text": "two nodes are down", "nodes": 2 });
        let finding: Finding = serde_json::from_value(row).unwrap();
        assert_eq!(finding.code, FindingCode::Other);
        assert_eq!(finding.text, "two nodes are down");
    }
}
