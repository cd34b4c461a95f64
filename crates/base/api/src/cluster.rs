//! A cluster as one of its nodes sees it. Only the leader knows how far the others are.
//!
//! Names are `host:port`. Every field has a default, because the server may be older.

pub mod outlook;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::node::rabbitmq_name;
use crate::pair::{PairCondition, PairRow};
use crate::question::{NoRow, Question};
use crate::request::{AlarmResource, ControlRequest};
use outlook::{ClusterOutlook, MemberOutlook};

/// In [`MemberRow::alarms`]: the member knows of damage in its files.
pub const DAMAGE_ALARM: &str = "damage";
/// In [`MemberRow::alarms`]: the end of its log was damaged, and it has not caught up.
pub const DOUBT_ALARM: &str = "damaged_end";
/// In [`ClusterStatus::alarms`].
pub const BLOCKED_ALARM: &str =
    "publishers are blocked: the leader or too many voters have an alarm";

/// The state of [`ClusterStatus::lacks_storing_majority`].
pub const CONFIRMS_NOTHING: &str =
    "nothing is confirmed, and consumers wait, until a majority of the voters stores entries again";

/// Every node tells its status. The leader executes the others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClusterCommand {
    Status,
    /// Removes a member.
    Forget {
        member: String,
        /// Also if it runs.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        force: bool,
    },
    /// Hands the lead over.
    Lead {
        member: String,
    },
    /// Puts the shared settings of the leader's file into effect.
    ApplyConfig,
    /// The asked node leads in place of its silent leader. Returns a
    /// [`TakeOverReport`](crate::take_over::TakeOverReport).
    TakeOver {
        #[serde(default)]
        dry_run: bool,
        /// The members of its site, which become the voters. All others become learners.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        voters: Vec<String>,
    },
    /// Has the leader make these members the voters, and all others with data learners. It is answered when the
    /// change has begun for good; [`ClusterStatus::has_voters`] tells when it is complete.
    SwitchSites {
        voters: Vec<String>,
        #[serde(default)]
        dry_run: bool,
    },
}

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
    /// The most bytes of log that this node keeps for members that lag. One that lags more needs a new copy.
    pub kept_log_bytes: u64,
    /// The one in effect. Programs without it cannot run a member. 0 until this node is a member.
    pub machine_version: u32,
    /// Why the newest machine version of the members' programs is not in effect, as sentences.
    pub upgrade_waits_for: Vec<String>,
    /// The leader has an alarm, or the voters without one are no majority. `alarms` says so, too.
    pub publishers_blocked: bool,
    /// This node is a witness: `last_index` is the last entry that it was told of, and it applies none.
    pub is_witness: bool,
    /// The witness stands in for a member with data, so confirms have one copy less. `alarms` says so, too.
    pub relies_on_witness: bool,
    /// This node confirms without the other one of its pair, or as the only voter without its learners or slaves.
    /// `alarms` says so, too.
    pub serves_alone: bool,
    /// No leader is elected, because the witness or a damaged log knows of entries that the connected members lack.
    pub awaits_newer_log: bool,
    /// `null` unless the voters are this node and one other with data.
    pub pair: Option<PairRow>,
    /// With this node.
    pub members: Vec<MemberRow>,
    /// The files that members send to new nodes at this moment.
    pub copies: Vec<CopyRow>,
    /// The nodes in `cluster.nodes` that are no members and get no copy: they have never joined, or were forgotten.
    pub not_joined: Vec<String>,
    /// The leader's name, if a follower has `members`, `leader_changes` and `next_failure` from it. Links and clocks
    /// are then as the leader sees them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members_seen_by: Option<String>,
    /// What an operator must see to, as sentences. Those of a member are in its row.
    pub alarms: Vec<String>,
    /// On a follower: those that only the leader has.
    pub leaders_alarms: Vec<String>,
    /// The last ones that this node has seen, the oldest first.
    pub leader_changes: Vec<LeaderChangeRow>,
    /// What would happen if one more node failed: [`ClusterStatus::assess_next_failure`].
    pub next_failure: String,
    pub counters: ClusterCounters,
    pub outlook: ClusterOutlook,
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
    /// A new member gets its vote when it has caught up, unless it is a learner.
    pub is_voter: bool,
    pub kind: MemberRowKind,
    /// 1 for the site of the first voters, 2 for that of the first learners, and `null` for a witness.
    pub site: Option<u8>,
    /// Whether it is a learner at another site than the voters.
    pub is_at_other_site: bool,
    /// Whether the node that answers has a link to it, or is this member.
    pub is_connected: bool,
    /// For how long it has not been heard, while it is not connected. `null` if it never was.
    pub silent_ms: Option<u64>,
    /// Entries of the leader's log that it has not synced.
    pub lag_entries: Option<u64>,
    /// For how long the first of them has been committed, counted at most from the start of the node that answers.
    pub lag_ms: Option<u64>,
    /// About their size.
    pub lag_bytes: Option<u64>,
    /// Why it lags, or why it is not connected.
    pub lag_reason: Option<String>,
    pub lag_code: Option<LagCode>,
    /// How far its clock is ahead of that of the node that answers.
    pub clock_offset_ms: Option<i64>,
    /// Whether the shared settings in its file are not those in effect.
    pub file_differs: Option<bool>,
    /// Its `[amqp]` or `[interceptors]` differ, so its AMQP clients end with this leader. Only the leader knows.
    pub amqp_settings_differ: bool,
    /// The clients that it passes to the leader. Only the leader counts them.
    pub relayed_connections: u64,
    /// Of its program, when it was last heard.
    pub version: Option<String>,
    /// The newest one that its program has.
    pub machine_version: Option<u32>,
    pub digest: DigestState,
    /// `memory`, `disk`, `suspended`, `stopped`, `damage` or `damaged_end`.
    pub alarms: Vec<String>,
    pub outlook: MemberOutlook,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MemberRowKind {
    /// It has all data, and votes or is about to.
    #[default]
    Data,
    /// It has all data, and votes only while a change of sites is unfinished.
    Learner,
    /// It votes, has no data, and never leads.
    Witness,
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
    /// The same as a word, such as `leader_silent` or `requested`.
    pub reason_code: String,
}

/// Why a member lags.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LagCode {
    Disconnected,
    DiskFull,
    BelowFloor,
    DiskStalled,
    LinkStalled,
    TooSlow,
    CatchingUp,
    Applying,
    /// A code of a newer server.
    #[serde(other)]
    Other,
}

/// A member whose part of an answer is missing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SilentMember {
    pub name: String,
    pub reason: MemberSilence,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MemberSilence {
    /// Its release does not know the question.
    OlderRelease,
    /// No leader has checked the user, so the node that answers shows only itself.
    NotAsked,
    #[serde(other)]
    NoAnswer,
}

impl MemberSilence {
    /// It follows the name of the member.
    pub fn text(self) -> &'static str {
        match self {
            MemberSilence::OlderRelease => "runs an older release",
            MemberSilence::NotAsked => "is not asked, because no leader has checked this login",
            MemberSilence::NoAnswer => "does not answer",
        }
    }
}

/// A copy of a member's files for a node that joins.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct CopyRow {
    pub to: String,
    pub from: String,
    /// With those that the node had from an earlier attempt.
    pub sent_bytes: u64,
    pub total_bytes: u64,
}

/// How the state of a member compares with that of the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DigestState {
    /// The node that answers has compared none of its digests. A witness has none.
    #[default]
    Unknown,
    Equal,
    /// From the majority. It joins anew.
    Differs,
    /// From another member, and no majority says which is right.
    Disputed,
}

impl DigestState {
    pub fn name(self) -> &'static str {
        match self {
            DigestState::Unknown => "unknown",
            DigestState::Equal => "equal",
            DigestState::Differs => "differs",
            DigestState::Disputed => "disputed",
        }
    }
}

/// Since this node was started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ClusterCounters {
    /// In which this node was a candidate.
    pub elections: u64,
    pub leader_changes: u64,
    /// Digests that it has compared with another member's.
    pub digests: u64,
    /// Those at which the members were not all equal.
    pub digest_mismatches: u64,
    /// How often it has learned that a member's log is damaged, its own included.
    pub damage_reports: u64,
    /// Measured commits of this node's leads.
    pub commits: u64,
    /// The sum of their times from the proposal on, in microseconds.
    pub commit_us: u64,
    /// Of the event loop, in microseconds. It must stay well below the election timeout.
    pub longest_turn_us: u64,
    /// Of files that were copied for new members.
    pub copy_sent_bytes: u64,
    pub copy_received_bytes: u64,
    /// The clients that this node passes to the leader at present.
    pub relayed_connections: u64,
    /// In both directions, before encryption.
    pub relayed_bytes: u64,
}

impl ClusterCommand {
    pub fn question(self) -> Question<NoRow, IgnoredAny> {
        Question::new(ControlRequest::Cluster(self))
    }
}

impl MemberRow {
    /// Connected, and not stopped by `stop_app`.
    pub fn is_running(&self) -> bool {
        self.is_connected && !self.has_alarm("stopped")
    }

    /// As RabbitMQ shows a replica of a quorum queue.
    pub fn rabbitmq_state(&self) -> &'static str {
        match (self.is_connected, self.is_leader) {
            (false, _) => "noproc",
            (true, true) => "leader",
            (true, false) => "follower",
        }
    }

    pub fn rabbitmq_membership(&self) -> &'static str {
        match self.is_voter {
            true if !self.has_data() => "witness",
            true => "voter",
            false if self.kind == MemberRowKind::Learner => "non_voter",
            false => "promotable",
        }
    }

    /// RabbitMQ's node without data on disk is a RAM node.
    pub fn rabbitmq_type(&self) -> &'static str {
        if self.has_data() { "disc" } else { "ram" }
    }

    /// Whether it is connected and lags for a reason that does not pass by itself.
    pub fn falls_behind(&self) -> bool {
        use LagCode::{Applying, CatchingUp, Disconnected};
        let passes = matches!(
            self.lag_code,
            None | Some(Disconnected | CatchingUp | Applying)
        );
        self.is_connected && !passes
    }

    pub fn has_data(&self) -> bool {
        self.kind != MemberRowKind::Witness
    }

    /// Whether it has data, and no lag. Only the leader knows.
    pub fn is_in_sync(&self) -> bool {
        self.has_data() && self.is_connected && self.lag_reason.is_none()
    }

    /// Whether it stores no further entries.
    fn is_stuck(&self) -> bool {
        use LagCode::{BelowFloor, DiskFull, DiskStalled, LinkStalled};
        matches!(
            self.lag_code,
            Some(DiskFull | BelowFloor | DiskStalled | LinkStalled)
        )
    }

    /// Whether a confirm can count on it.
    fn stores(&self) -> bool {
        self.is_connected && !self.has_alarm(DOUBT_ALARM) && !self.is_stuck()
    }

    /// Whether it has a memory or disk alarm. Publishers need a majority without one.
    fn is_short_of_room(&self) -> bool {
        let resources = [AlarmResource::Memory, AlarmResource::Disk];
        resources.iter().any(|it| self.has_alarm(it.name()))
    }

    /// Whether it has reported damage that is not healed.
    pub fn is_damaged(&self) -> bool {
        self.has_alarm(DAMAGE_ALARM) || self.has_alarm(DOUBT_ALARM)
    }

    pub fn has_alarm(&self, name: &str) -> bool {
        self.alarms.iter().any(|alarm| alarm == name)
    }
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
    pub fn question() -> Question<NoRow, ClusterStatus> {
        Question::new(ControlRequest::Cluster(ClusterCommand::Status))
    }

    pub fn is_member(&self) -> bool {
        !matches!(self.role, ClusterRole::Waiting | ClusterRole::Removed)
    }

    /// The members without the node that answers.
    pub fn others(&self) -> impl Iterator<Item = &MemberRow> {
        self.members
            .iter()
            .filter(|member| member.name != self.name)
    }

    /// Sets `not_joined` to those of `listed` that are neither members nor get a copy. A label makes no other node.
    pub fn set_not_joined(&mut self, listed: impl IntoIterator<Item = String>) {
        fn address(name: &str) -> &str {
            name.split_once('@').map_or(name, |(_, address)| address)
        }
        let members = self.members.iter().map(|member| &member.name);
        let present = members.chain(self.copies.iter().map(|copy| &copy.to));
        let mut present = Vec::from_iter(present.map(|name| address(name)));
        present.push(address(&self.name));
        let mut absent = Vec::from_iter(listed);
        // A node that knows no members cannot tell.
        absent.retain(|name| !self.members.is_empty() && !present.contains(&address(name)));
        absent.sort();
        absent.dedup();
        self.not_joined = absent;
    }

    /// The last alarms that the other members have reported.
    pub fn alarms_of_others(&self) -> impl Iterator<Item = (&MemberRow, AlarmResource)> {
        self.others().flat_map(|member| {
            let resources = [AlarmResource::Memory, AlarmResource::Disk].into_iter();
            let raised = resources.filter(|resource| member.has_alarm(resource.name()));
            raised.map(move |resource| (member, resource))
        })
    }

    /// The chosen members as RabbitMQ's tools name them: sorted, and each name once.
    pub fn rabbitmq_names(&self, is_wanted: fn(&MemberRow) -> bool) -> Vec<String> {
        let wanted = self.members.iter().filter(|member| is_wanted(member));
        let mut names: Vec<_> = wanted.map(|member| rabbitmq_name(&member.name)).collect();
        names.sort();
        names.dedup();
        names
    }

    /// Whether the node that answers leads, and no other member has all its messages.
    pub fn is_only_copy(&self) -> bool {
        let is_alone = self
            .pair
            .as_ref()
            .is_some_and(|pair| pair.state == PairCondition::Alone);
        is_alone || (self.role == ClusterRole::Leader && !self.others().any(MemberRow::is_in_sync))
    }

    /// Why the cluster serves no client, as far as the node that answers knows.
    pub fn outage(&self) -> Option<String> {
        let mut text = match (self.is_member(), &self.leader) {
            (false, _) => "this node is no member of a cluster",
            (true, None) => "this node knows no leader of its cluster",
            (true, Some(_)) => return None,
        }
        .to_owned();
        text.extend(self.progress.iter().map(|why| format!(": {why}")));
        Some(text)
    }

    /// Whether the others would be no majority without the node that answers.
    pub fn is_critical(&self) -> bool {
        let mut own = self
            .members
            .iter()
            .filter(|member| member.name == self.name);
        let voters = self.members.iter().filter(|member| member.is_voter);
        let reliable = self.reliable_voters();
        let has_majority =
            self.pair.is_none() && !self.relies_on_witness && reliable.len() > voters.count() / 2;
        let is_dispensable = |it: &MemberRow| {
            has_majority && (it.is_stuck() || it.is_short_of_room() && !reliable.contains(&it))
        };
        own.any(|it| it.is_voter && it.is_connected && !is_dispensable(it))
            && self.spare_voters().unwrap_or(0) == 0
    }

    /// How many more voters can fail while the others go on. `None` if this node reaches no majority that can elect.
    pub fn spare_voters(&self) -> Option<usize> {
        if let Some(pair) = &self.pair {
            return pair.spare_nodes();
        }
        let voters = self.members.iter().filter(|member| member.is_voter);
        let counts = |member: &&MemberRow| member.is_connected && !member.has_alarm(DOUBT_ALARM);
        let connected = voters.clone().filter(counts).count();
        let majority = voters.count() / 2 + 1;
        let spare = match self.relies_on_witness {
            true => 0,
            false => self.reliable_voters().len().saturating_sub(majority),
        };
        (connected >= majority && !self.awaits_newer_log).then_some(spare)
    }

    /// The voters that store entries and have no alarm. Alarms are left out of account if they block the publishers
    /// already: then a restart makes nothing worse, and may be the way to a larger disk.
    fn reliable_voters(&self) -> Vec<&MemberRow> {
        let voters = self.members.iter().filter(|it| it.is_voter);
        let storing = voters.clone().filter(|it| it.stores());
        let with_room = Vec::from_iter(storing.clone().filter(|it| !it.is_short_of_room()));
        match with_room.len() > voters.count() / 2 {
            true => with_room,
            false => storing.collect(),
        }
    }

    /// Whether a majority is connected, and too many of its members are stuck.
    pub fn lacks_storing_majority(&self) -> bool {
        let voters = self.members.iter().filter(|it| it.is_voter);
        let has_quorum = self.pair.is_none() && self.spare_voters().is_some();
        has_quorum && self.reliable_voters().len() <= voters.count() / 2
    }

    fn has_alarmed_voter(&self) -> bool {
        (self.members.iter()).any(|it| it.is_voter && it.stores() && it.is_short_of_room())
    }

    /// How many disks have a confirm that counts the witness, in words.
    pub fn copies_with_witness(&self) -> String {
        match self.members.iter().filter(|member| member.is_voter).count() / 2 {
            ..2 => "one copy".into(),
            copies => format!("{copies} copies"),
        }
    }

    /// The voters with data that are not connected, in words.
    pub fn awaited_members(&self) -> String {
        let absent = self
            .members
            .iter()
            .filter(|it| it.is_voter && it.has_data() && !it.is_connected);
        let names: Vec<_> = absent.map(|member| &*member.name).collect();
        match names.is_empty() {
            true => "the last leader".into(),
            false => names.join(" or "),
        }
    }

    fn only_voter(&self) -> Option<&str> {
        let mut voters = self.members.iter().filter(|member| member.is_voter);
        let first = voters.next()?;
        voters.next().is_none().then_some(&*first.name)
    }

    /// What `take-over` can promote if the only voter is lost, in words.
    fn heir_of_only_voter(&self) -> Option<&'static str> {
        self.only_voter()?;
        let mut members = self.members.iter();
        let heir = members.find(|it| !it.is_voter && it.has_data() && it.is_connected)?;
        Some(match heir.kind {
            MemberRowKind::Learner => "a learner",
            _ => "a member without a vote",
        })
    }

    /// A sentence for `next_failure`. Empty if this node is no member.
    pub fn assess_next_failure(&self) -> String {
        if !self.is_member() {
            return String::new();
        }
        let leader = self.leader.as_deref().unwrap_or("the leader");
        if let Some(pair) = &self.pair {
            return pair.next_failure(leader);
        }
        let spare = self.spare_voters();
        match (spare, self.only_voter(), self.heir_of_only_voter()) {
            _ if self.awaits_newer_log || self.relies_on_witness => {}
            (Some(_), Some(voter), Some(heir)) => {
                return format!(
                    "the cluster stops if {voter} fails, until it returns or `troika cluster take-over` promotes \
                     {heir}, which may lack the last confirms"
                );
            }
            (Some(_), Some(voter), None) => {
                return format!(
                    "the cluster stops if {voter} fails, until it returns: it is the only voter"
                );
            }
            (None, _, Some(heir)) if self.leader.is_none() => {
                return format!(
                    "nothing is served until the voter returns, or `troika cluster take-over` promotes {heir}"
                );
            }
            _ => {}
        }
        match spare {
            None if self.awaits_newer_log => {
                format!("nothing is served until {} returns", self.awaited_members())
            }
            Some(_) if self.relies_on_witness => format!(
                "confirms have only {}; the cluster can stop if another voter fails, and then waits for {leader}",
                self.copies_with_witness()
            ),
            None if self.leader.is_some() => {
                "only the leader can tell: this node reaches no majority".into()
            }
            None => "nothing is served until a majority of the voters is connected".into(),
            Some(0) if self.lacks_storing_majority() => CONFIRMS_NOTHING.into(),
            Some(0) if self.has_alarmed_voter() && !self.publishers_blocked => {
                "publishers are blocked if a voter without an alarm fails, until it returns".into()
            }
            Some(0) => "the cluster stops if another voter fails, until one returns".into(),
            Some(1) => "any one node can fail".into(),
            Some(spare) => format!("any {spare} nodes can fail"),
        }
    }
}

#[cfg(test)]
mod tests;
