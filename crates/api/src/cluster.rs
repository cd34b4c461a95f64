//! A cluster as one of its nodes sees it. Only the leader knows how far the others are.
//!
//! Names are `host:port`. Every field has a default, because the server may be older.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ClusterStatus {
    /// Of the node that answers.
    pub name: String,
    pub role: ClusterRole,
    /// In hexadecimal. `null` until this node is a member.
    pub cluster_id: Option<String>,
    pub leader: Option<String>,
    /// What this node waits for, or how far its copy is. `null` while it simply leads or follows.
    pub progress: Option<String>,
    pub term: u64,
    /// Of the last entry in this node's log.
    pub last_index: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    pub election_timeout_ms: u32,
    /// With this node.
    pub members: Vec<MemberRow>,
    /// What an operator must see to, as sentences. Those of a member are in its row.
    pub alarms: Vec<String>,
    /// The last ones that this node has seen, the oldest first.
    pub leader_changes: Vec<LeaderChangeRow>,
    /// What would happen if one more node failed: [`ClusterStatus::assess_next_failure`].
    pub next_failure: String,
    pub counters: ClusterCounters,
}

/// What a node does in its cluster. A single node is a leader. A standby has no role: it answers no requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ClusterRole {
    /// It decides about all queues.
    Leader,
    Follower,
    /// It asks for votes.
    Candidate,
    /// It is no member: it waits for the founding, or copies the files of a member.
    #[default]
    Waiting,
    /// The cluster has forgotten it.
    Removed,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MemberRow {
    pub name: String,
    /// The index of the entry that added it. A member that replaces another has the same name and a new number.
    pub number: u64,
    pub is_leader: bool,
    /// A new member gets its vote when it has caught up.
    pub is_voter: bool,
    /// Whether the node that answers has a link to it, or is this member.
    pub is_connected: bool,
    /// Entries of the leader's log that it has not synced.
    pub lag_entries: Option<u64>,
    /// Why it lags, or why it is not connected.
    pub lag_reason: Option<String>,
    /// How far its clock is ahead of that of the node that answers.
    pub clock_offset_ms: Option<i64>,
    /// Whether the shared settings in its file are not those in effect.
    pub file_differs: Option<bool>,
    /// `memory`, `disk` or `suspended`.
    pub alarms: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct LeaderChangeRow {
    pub seconds_ago: u64,
    pub term: u64,
    /// `null`: from then on there was none.
    pub leader: Option<String>,
    pub reason: String,
}

/// Since this node was started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ClusterCounters {
    /// In which this node was a candidate.
    pub elections: u64,
    pub leader_changes: u64,
    /// Measured commits of this node's leads.
    pub commits: u64,
    /// The sum of their times from the proposal on, in microseconds.
    pub commit_us: u64,
    /// Of the event loop, in microseconds. It must stay well below the election timeout.
    pub longest_turn_us: u64,
    /// Of files that were copied for new members.
    pub copy_sent_bytes: u64,
    pub copy_received_bytes: u64,
}

impl ClusterRole {
    /// As Raft names it.
    pub fn name(self) -> &'static str {
        match self {
            ClusterRole::Leader => "leader",
            ClusterRole::Follower => "follower",
            ClusterRole::Candidate => "candidate",
            ClusterRole::Waiting => "waiting",
            ClusterRole::Removed => "removed",
        }
    }
}

impl ClusterStatus {
    /// How many more voters can fail while the others go on. `None` if this node reaches no majority.
    pub fn spare_voters(&self) -> Option<usize> {
        let voters = self.members.iter().filter(|member| member.is_voter);
        let connected = voters.clone().filter(|member| member.is_connected).count();
        connected.checked_sub(voters.count() / 2 + 1)
    }

    /// A sentence for `next_failure`. Empty if this node is no member.
    pub fn assess_next_failure(&self) -> String {
        if matches!(self.role, ClusterRole::Waiting | ClusterRole::Removed) {
            return String::new();
        }
        match self.spare_voters() {
            None if self.leader.is_some() => {
                "only the leader can tell: this node reaches no majority".into()
            }
            None => "nothing is served until a majority of the voters is connected".into(),
            Some(0) => "the cluster stops if another voter fails, until one returns".into(),
            Some(1) => "any one node can fail".into(),
            Some(spare) => format!("any {spare} nodes can fail"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connected_voters_are_spare() {
        // A capital letter is connected. `v` is a voter, and `l` has no vote.
        for (members, spare) in [
            ("VVV", Some(1)),
            ("VVv", Some(0)),
            ("VVvL", Some(0)),
            ("Vvv", None),
            ("V", Some(0)),
            ("VVVV", Some(1)),
            ("VVVVV", Some(2)),
        ] {
            let row = |letter: char| MemberRow {
                is_voter: letter.eq_ignore_ascii_case(&'v'),
                is_connected: letter.is_uppercase(),
                ..MemberRow::default()
            };
            let status = ClusterStatus {
                members: members.chars().map(row).collect(),
                ..ClusterStatus::default()
            };
            assert_eq!(status.spare_voters(), spare, "{members}");
        }
    }
}
