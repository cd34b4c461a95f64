//! What the status of a cluster means: its condition, what an operator can do, and what the next failure would do.
//!
//! The node that is asked concludes this from the rows that it has, so it needs nothing new from an older leader.

use serde::{Deserialize, Serialize};

use super::{ClusterRole, ClusterStatus, DigestState, MemberRow};
use crate::advice::{ClientEffect, NextStep};
use crate::pair::{PairCondition, PairRow};

/// The same as in the alert rules.
const CLOCK_OFFSET_MS_MAX: u64 = 5000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ClusterOutlook {
    pub condition: ClusterCondition,
    pub votes: VoteCount,
    pub next_steps: Vec<NextStep>,
    /// What clients see if another member is made the leader.
    pub lead_change: Vec<ClientEffect>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClusterCondition {
    /// The node that answers is no member yet.
    Waiting,
    Removed,
    NoMajority,
    /// A member must return that may have the last confirmed messages.
    Awaits,
    PairWaits,
    /// A majority is connected, but too few of its members store entries.
    ConfirmsNothing,
    /// Alarms block the publishers.
    Blocked,
    Electing,
    /// The leader has not told this follower its status.
    Unanswered,
    Forming,
    /// There is only one voter.
    Alone,
    OneCopy,
    NoSpare,
    Attention,
    PairBehind,
    /// A TCP proxy is between the two nodes.
    PairIndirect,
    PairAttention,
    Pair,
    Healthy,
    /// The server is older, or has a newer condition.
    #[default]
    #[serde(other)]
    Unknown,
}

/// Numbers of voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct VoteCount {
    pub all: usize,
    pub needed: usize,
    pub connected: usize,
    /// They are connected, and store entries.
    pub working: usize,
    /// The working ones that store messages.
    pub copies: usize,
    /// This many can fail, whichever they are.
    pub spare: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MemberOutlook {
    /// It lags, and will not catch up by itself.
    pub falls_behind: bool,
    pub has_wrong_clock: bool,
    pub needs_attention: bool,
    /// `null` if it has failed, or the cluster has.
    pub if_it_fails: Option<FailureEffect>,
    /// Those that can work now.
    pub actions: Vec<MemberAction>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FailureEffect {
    Stops,
    /// The voters without an alarm are no majority.
    Blocks,
    Election,
    /// The other node of a pair leads.
    TakeOver,
    OneCopy,
    /// Only its own clients notice it.
    Reconnect,
    Nothing,
    /// An effect of a newer server.
    #[serde(other)]
    Other,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MemberAction {
    Lead,
    Replace,
    Forget,
    /// An action of a newer server.
    #[serde(other)]
    Other,
}

impl ClusterCondition {
    /// Whether a leader commits entries, so that the members can change.
    fn commits(self) -> bool {
        use ClusterCondition::*;
        match self {
            Waiting | Removed | NoMajority | Awaits | PairWaits | ConfirmsNothing | Electing
            | Unanswered | Unknown => false,
            Blocked | Forming | Alone | OneCopy | NoSpare | Attention | PairBehind
            | PairIndirect | PairAttention | Pair | Healthy => true,
        }
    }
}

impl MemberRow {
    fn has_wrong_clock(&self) -> bool {
        self.clock_offset_ms.unwrap_or(0).unsigned_abs() > CLOCK_OFFSET_MS_MAX
    }

    fn needs_attention(&self) -> bool {
        !self.is_connected
            || self.falls_behind()
            || !self.alarms.is_empty()
            || self.file_differs == Some(true)
            || self.has_wrong_clock()
            || matches!(self.digest, DigestState::Differs | DigestState::Disputed)
    }
}

impl ClusterStatus {
    /// Sets the outlook of the cluster, and that of each member.
    pub fn assess(&mut self) {
        let votes = self.votes();
        let condition = self.condition(votes);
        let differs = self.members.iter().any(|it| it.amqp_settings_differ);
        let mut lead_change = vec![ClientEffect::AmqpStays];
        lead_change.extend(differs.then_some(ClientEffect::AmqpClosesAtSome));
        lead_change.extend([ClientEffect::RemotingStays, ClientEffect::OthersReconnect]);
        self.outlook = ClusterOutlook {
            condition,
            votes,
            next_steps: self.next_steps(condition, votes),
            lead_change,
        };
        let outlooks = Vec::from_iter(self.members.iter().map(|it| self.outlook_of(it)));
        for (member, outlook) in self.members.iter_mut().zip(outlooks) {
            member.outlook = outlook;
        }
    }

    /// Only a leader knows how far the members are.
    pub fn is_leaders_view(&self) -> bool {
        self.role == ClusterRole::Leader || self.members_seen_by.is_some()
    }

    fn count_voters(&self, is_counted: impl Fn(&MemberRow) -> bool) -> usize {
        let members = self.members.iter();
        members.filter(|it| it.is_voter && is_counted(it)).count()
    }

    fn votes(&self) -> VoteCount {
        let all = self.count_voters(|_| true);
        let copies = self.count_voters(|it| it.stores() && it.has_data());
        let spare = self.spare_voters().unwrap_or(0);
        VoteCount {
            all,
            needed: all / 2 + 1,
            connected: self.count_voters(|it| it.is_connected),
            working: self.count_voters(MemberRow::stores),
            copies,
            spare: spare.min(copies.saturating_sub(1)),
        }
    }

    /// A node names its last leader until its election timeout has passed.
    fn hears_leader(&self) -> bool {
        let mut members = self.members.iter();
        members.any(|it| it.is_leader && it.is_connected)
    }

    fn is_troubled(&self) -> bool {
        !self.alarms.is_empty()
            || !self.leaders_alarms.is_empty()
            || self.members.iter().any(MemberRow::needs_attention)
    }

    fn condition(&self, votes: VoteCount) -> ClusterCondition {
        use ClusterCondition::*;
        // A follower can hear its leader and nobody else.
        let follows = self.role == ClusterRole::Follower && self.hears_leader();
        let has_majority = votes.connected >= votes.needed
            && self.count_voters(|it| it.is_connected && it.has_data()) > 0;
        match (self.role, &self.pair) {
            (ClusterRole::Waiting, _) => Waiting,
            (ClusterRole::Removed, _) => Removed,
            (_, Some(pair)) => self.condition_of_pair(pair),
            _ if !follows && !has_majority => NoMajority,
            _ if !self.hears_leader() && self.awaits_newer_log => Awaits,
            _ if !self.hears_leader() => Electing,
            _ if self.progress.is_some() => Forming,
            _ if !self.is_leaders_view() => Unanswered,
            _ if votes.connected < votes.needed => NoMajority,
            _ if self.lacks_storing_majority() => ConfirmsNothing,
            _ if self.publishers_blocked => Blocked,
            _ if votes.all == 1 => Alone,
            // The witness stands in until the member that has returned has caught up.
            _ if votes.copies == 1 || (self.relies_on_witness && votes.needed == 2) => OneCopy,
            _ if self.relies_on_witness || votes.working <= votes.needed => NoSpare,
            _ if self.is_troubled() => Attention,
            _ => Healthy,
        }
    }

    /// A pair needs no majority.
    fn condition_of_pair(&self, pair: &PairRow) -> ClusterCondition {
        use ClusterCondition::*;
        match pair.state {
            PairCondition::Waiting => PairWaits,
            PairCondition::Electing => Electing,
            _ if !self.is_leaders_view() => Unanswered,
            _ if self.publishers_blocked => Blocked,
            PairCondition::Alone => OneCopy,
            PairCondition::CatchingUp => PairBehind,
            PairCondition::InStep if !pair.is_direct => PairIndirect,
            PairCondition::InStep if self.is_troubled() => PairAttention,
            PairCondition::InStep => Pair,
        }
    }

    fn next_steps(&self, condition: ClusterCondition, votes: VoteCount) -> Vec<NextStep> {
        use ClusterCondition::{Awaits, Blocked, ConfirmsNothing, Electing, NoMajority, PairWaits};
        if matches!(condition, NoMajority | Awaits | PairWaits) {
            let mut steps = vec![NextStep::StartMembers];
            steps.extend(self.last_resort(condition, votes));
            return steps;
        }
        let lacks_member = self.members.iter().any(|it| !it.is_connected);
        let steps = [
            (condition == Electing, NextStep::AwaitElection),
            (condition == ConfirmsNothing, NextStep::RepairMembers),
            (condition == Blocked, NextStep::FreeMembers),
            (lacks_member, NextStep::StartMembers),
            (lacks_member && condition.commits(), NextStep::ReplaceMember),
        ];
        Vec::from_iter(steps.into_iter().filter(|it| it.0).map(|it| it.1))
    }

    /// What serves again if the missing voters never return. Each can lose confirmed messages.
    fn last_resort(&self, condition: ClusterCondition, votes: VoteCount) -> Option<NextStep> {
        // A leader without a majority steps down first.
        if self.hears_leader() {
            return None;
        }
        let mut learners = self.members.iter().filter(|it| it.is_learner());
        let is_learner = learners.clone().any(|it| it.name == self.name);
        let has_no_majority = condition == ClusterCondition::NoMajority;
        let may_take_over = votes.all <= 2 || (is_learner && has_no_majority);
        Some(if may_take_over && !self.is_witness {
            NextStep::TakeOver
        } else if has_no_majority && learners.any(|it| it.is_connected) {
            NextStep::TakeOverOnLearner
        } else {
            NextStep::ForceRecover
        })
    }

    fn outlook_of(&self, member: &MemberRow) -> MemberOutlook {
        let commits = self.outlook.condition.commits();
        let can_lead = member.is_voter && member.has_data() && !member.falls_behind();
        // A request names a member, and the one that replaces it can have the same name.
        let has_twin = self
            .members
            .iter()
            .filter(|it| it.name == member.name)
            .count()
            > 1;
        let actions = [
            (
                member.is_connected && !member.is_leader && can_lead,
                MemberAction::Lead,
            ),
            (true, MemberAction::Replace),
            (!member.is_connected, MemberAction::Forget),
        ];
        let actions = actions
            .into_iter()
            .filter(|it| it.0 && commits && !has_twin);
        MemberOutlook {
            falls_behind: member.falls_behind(),
            has_wrong_clock: member.has_wrong_clock(),
            needs_attention: member.needs_attention(),
            if_it_fails: (commits && member.is_connected).then(|| self.failure_effect(member)),
            actions: actions.map(|it| it.1).collect(),
        }
    }

    fn failure_effect(&self, member: &MemberRow) -> FailureEffect {
        use FailureEffect::{Blocks, Election, Nothing, OneCopy, Reconnect, Stops, TakeOver};
        if let Some(pair) = self.pair.as_ref().filter(|_| member.is_voter) {
            return match (member.is_leader, pair.state == PairCondition::InStep) {
                (true, true) if pair.is_direct => TakeOver,
                (true, _) => Stops,
                (false, true) => OneCopy,
                (false, false) => Reconnect,
            };
        }
        let votes = self.outlook.votes;
        let has_room = |it: &MemberRow| it.stores() && !it.is_short_of_room();
        let counts = member.is_voter && member.stores();
        let is_copy = counts && member.has_data();
        let is_last_copy = (is_copy && votes.copies == 1)
            || (member.is_leader && self.outlook.condition == ClusterCondition::OneCopy);
        if is_last_copy || (counts && votes.working <= votes.needed) {
            Stops
        } else if counts && has_room(member) && self.count_voters(has_room) == votes.needed {
            Blocks
        } else if member.is_leader {
            Election
        } else if is_copy && votes.copies == 2 {
            OneCopy
        } else if member.has_data() {
            Reconnect
        } else {
            Nothing
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{LagCode, MemberRowKind};
    use crate::json::to_json;

    /// A letter for each member: Leader, Follower, Stuck follower, follower with an Alarm, Witness, Newcomer, or
    /// Reader, which is a learner. A small letter is not connected. The first member answers.
    fn status(letters: &str) -> ClusterStatus {
        let row = |(at, letter): (usize, char)| {
            let kind = letter.to_ascii_uppercase();
            MemberRow {
                name: at.to_string(),
                kind: match kind {
                    'W' => MemberRowKind::Witness,
                    'R' => MemberRowKind::Learner,
                    _ => MemberRowKind::Data,
                },
                is_leader: kind == 'L',
                is_voter: !"NR".contains(kind),
                is_connected: letter == kind,
                lag_code: (kind == 'S').then_some(LagCode::DiskStalled),
                alarms: Vec::from_iter((kind == 'A').then(|| "disk".into())),
                ..MemberRow::default()
            }
        };
        ClusterStatus {
            name: "0".into(),
            role: if letters.starts_with('L') {
                ClusterRole::Leader
            } else {
                ClusterRole::Follower
            },
            is_witness: letters.starts_with('W'),
            members: letters.char_indices().map(row).collect(),
            ..ClusterStatus::default()
        }
    }

    fn words(values: impl IntoIterator<Item = impl Serialize>) -> String {
        let word = |value| to_json(&value).as_str().unwrap_or("-").to_owned();
        Vec::from_iter(values.into_iter().map(word)).join(" ")
    }

    /// The condition, and what the failure of each member would do.
    fn failures(mut status: ClusterStatus) -> String {
        status.assess();
        let effects = status.members.iter().map(|it| it.outlook.if_it_fails);
        format!("{}: {}", words([status.outlook.condition]), words(effects))
    }

    #[test]
    fn the_condition_and_the_effect_of_each_failure() {
        for (letters, expected) in [
            ("LFF", "healthy: election reconnect reconnect"),
            ("LFf", "no_spare: stops stops -"),
            ("LFS", "no_spare: stops stops reconnect"),
            ("LSS", "confirms_nothing: - - -"),
            ("LFA", "attention: blocks blocks reconnect"),
            ("LFfN", "no_spare: stops stops - reconnect"),
            (
                "LFFFf",
                "attention: election reconnect reconnect reconnect -",
            ),
            ("LFW", "healthy: election one_copy nothing"),
            ("LfW", "one_copy: stops - stops"),
            ("LFw", "no_spare: stops stops -"),
            ("LR", "alone: stops reconnect"),
            ("FLF", "unanswered: - - -"),
            ("FlF", "electing: - - -"),
            ("Flf", "no_majority: - - -"),
            ("Lff", "no_majority: - - -"),
        ] {
            assert_eq!(failures(status(letters)), expected, "{letters}");
        }
        let mut told = status("FLF");
        told.members_seen_by = Some("1".into());
        assert_eq!(failures(told), "healthy: reconnect election reconnect");
    }

    #[test]
    fn a_witness_knows_what_the_members_lack() {
        let (mut relying, mut awaiting) = (status("LFW"), status("FlW"));
        (relying.relies_on_witness, awaiting.awaits_newer_log) = (true, true);
        assert_eq!(failures(relying), "one_copy: stops one_copy nothing");
        assert_eq!(failures(awaiting), "awaits: - - -");
    }

    #[test]
    fn a_pair_needs_no_majority() {
        use PairCondition::{Alone, CatchingUp, InStep, Waiting};
        for (letters, state, is_direct, expected) in [
            ("LF", InStep, true, "pair: take_over one_copy"),
            ("LF", InStep, false, "pair_indirect: stops one_copy"),
            ("LF", CatchingUp, true, "pair_behind: stops reconnect"),
            ("Lf", Alone, true, "one_copy: stops -"),
            ("Ff", Waiting, true, "pair_waits: - -"),
        ] {
            let mut status = status(letters);
            status.pair = Some(PairRow {
                state,
                is_direct,
                ..PairRow::default()
            });
            assert_eq!(failures(status), expected);
        }
    }

    #[test]
    fn only_steps_that_work_now_are_advised() {
        for (letters, steps, actions_of_last) in [
            ("LFF", "", "lead replace"),
            ("LFS", "", "replace"),
            ("LFf", "start_members replace_member", "replace forget"),
            ("LSf", "repair_members start_members", ""),
            ("FFl", "await_election start_members", ""),
            ("Lff", "start_members", ""),
            ("Flf", "start_members force_recover", ""),
            ("Wlf", "start_members force_recover", ""),
            ("Fl", "start_members take_over", ""),
            ("Rl", "start_members take_over", ""),
            ("RlffR", "start_members take_over", ""),
            ("RlfF", "start_members take_over", ""),
            ("RlFF", "await_election start_members", ""),
            ("FlfR", "start_members take_over_on_learner", ""),
        ] {
            let mut status = status(letters);
            status.assess();
            let last = &status.members.last().unwrap().outlook;
            assert_eq!(words(&status.outlook.next_steps), steps, "{letters}");
            assert_eq!(words(&last.actions), actions_of_last, "{letters}");
        }
    }

    #[test]
    fn the_status_of_an_older_server_has_no_outlook() {
        let old = serde_json::json!({ "role": "leader", "members": [{ "name": "a" }] });
        let status: ClusterStatus = serde_json::from_value(old).unwrap();
        assert_eq!(status.outlook.condition, ClusterCondition::Unknown);
    }
}
