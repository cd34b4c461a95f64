//! What a follower adds to its own status and diagnosis: totals, lag and findings that only the leader has. If the
//! leader does not answer in time, the follower tells what it knows itself.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use api::answer::ServerStatus;
use api::cluster::{BLOCKED_ALARM, ClusterCommand, ClusterRole, ClusterStatus, MemberSilence};
use api::question::Question;
use api::request::ControlRequest;
use serde::de::DeserializeOwned;
use server::nodes::forwarding::{ExchangeFrame, encode_head};

use super::{ControlHead, encode_request, read_answer, receive_answer};
use crate::diagnosis::LeadFindings;
use crate::error::ControlError;
use crate::page::EmitRow;
use crate::service::ControlState;

/// Health checks wait 5 seconds for a status.
const STATUS_PATIENCE: Duration = Duration::from_secs(1);

impl ControlState {
    fn ask_leader<Done: DeserializeOwned>(&self, request: &ControlRequest) -> Option<Done> {
        let (forwarding, leader) = self.to_leader()?;
        let payload = encode_request(request, None);
        let asked =
            forwarding.ask_member(&leader, ExchangeFrame::Control, &payload, STATUS_PATIENCE);
        serde_json::from_value(read_answer(asked.ok()?, &mut |_| {}).ok()?).ok()
    }

    /// The result of another member, for the same author.
    pub(crate) fn ask_member<Row, Done: DeserializeOwned>(
        &self,
        member: &str,
        question: &Question<Row, Done>,
        patience: Duration,
        emit: EmitRow<'_>,
    ) -> Result<Done, MemberSilence> {
        let payload = encode_request(&question.request, self.handle.author());
        let forwarding = self.members.as_deref().ok_or(MemberSilence::NotAsked)?;
        let asked = forwarding.ask_member(member, ExchangeFrame::Control, &payload, patience);
        let result = asked.and_then(|exchange| receive_answer(exchange, emit));
        let result = result.map_err(|error| error.silence())?.ok();
        let done = result.and_then(|result| question.read_result(result).ok());
        done.ok_or(MemberSilence::NoAnswer)
    }

    /// Calls `ask` with the names of all other members at the same time, and returns the results in the order of the
    /// names. A member that is not connected costs no time.
    pub fn ask_others<Done: Send>(
        cluster: &ClusterStatus,
        ask: impl Fn(&str) -> Result<Done, MemberSilence> + Sync,
    ) -> Vec<(String, Result<Done, MemberSilence>)> {
        // A member and the one that replaces it have the same name.
        let mut others = BTreeMap::new();
        for member in cluster.others() {
            *others.entry(&*member.name).or_default() |= member.is_connected;
        }
        thread::scope(|scope| {
            let asking =
                Vec::from_iter(others.into_iter().map(|(name, is_connected): (_, bool)| {
                    let ask = &ask;
                    let spawn = || thread::Builder::new().spawn_scoped(scope, move || ask(name));
                    (name, is_connected.then(spawn).and_then(Result::ok))
                }));
            Vec::from_iter(asking.into_iter().map(|(name, thread)| {
                let result = thread.and_then(|thread| thread.join().ok());
                (
                    name.to_owned(),
                    result.unwrap_or(Err(MemberSilence::NoAnswer)),
                )
            }))
        })
    }

    /// `None` on a single node.
    pub fn cluster_view(&self) -> Result<Option<ClusterStatus>, ControlError> {
        let leaders = self.ask_leader(&ControlRequest::Cluster(ClusterCommand::Status));
        let mut status = self.handle.cluster_status()?;
        add_members(&mut status, leaders);
        Ok(status)
    }

    pub(crate) fn with_leaders_totals(&self, mut own: ServerStatus) -> ServerStatus {
        let Some(leaders) = self.ask_leader::<ServerStatus>(&ControlRequest::Status) else {
            return own;
        };
        add_members(&mut own.cluster, leaders.cluster);
        ServerStatus {
            lacks_totals: leaders.lacks_totals,
            connections: leaders.connections,
            vhosts: leaders.vhosts,
            queues: leaders.queues,
            exchanges: leaders.exchanges,
            topics: leaders.topics,
            bindings: leaders.bindings,
            groups: leaders.groups,
            users: leaders.users,
            protocols: leaders.protocols,
            rates: leaders.rates,
            last_backup: leaders.last_backup.or(own.last_backup),
            ..own
        }
    }

    /// `None` if no other member leads.
    pub(crate) fn leaders_findings(&self) -> Option<Result<LeadFindings, ControlError>> {
        let (forwarding, _) = self.to_leader()?;
        let payload = encode_head(&ControlHead::Findings, &[]);
        let ask = || {
            let exchange = forwarding.ask_leader(ExchangeFrame::Control, &payload)?;
            let found = serde_json::from_value(read_answer(exchange, &mut |_| {})?);
            found.map_err(|error| ControlError::Refused(error.to_string()))
        };
        Some(ask())
    }
}

/// Takes the members as the leader sees them, if both nodes are in the same term.
fn add_members(own: &mut Option<ClusterStatus>, leaders: Option<ClusterStatus>) {
    let (Some(own), Some(leaders)) = (own, leaders) else {
        return;
    };
    if leaders.role != ClusterRole::Leader || leaders.term != own.term {
        return;
    }
    // A follower has only guessed that from its own alarm.
    (own.alarms).retain(|it| leaders.publishers_blocked || it != BLOCKED_ALARM);
    own.leaders_alarms = leaders.alarms;
    own.leaders_alarms.retain(|it| !own.alarms.contains(it));
    own.copies = leaders.copies;
    own.members = leaders.members;
    own.set_not_joined([own.not_joined.clone(), leaders.not_joined].concat());
    own.leader_changes = leaders.leader_changes;
    own.next_failure = leaders.next_failure;
    own.publishers_blocked = leaders.publishers_blocked;
    own.members_seen_by = Some(leaders.name);
    own.assess();
}
