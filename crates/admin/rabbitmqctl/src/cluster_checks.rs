//! Health checks that every single node passes, and a member of a cluster may fail.

use api::cluster::{ClusterStatus, MemberRow};
use api::rabbitmq::{RabbitPolicy, RabbitVhost};
use api::request::ListedObjects;

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::output::{Answer, Cell};
use super::status::alarm_lines;

/// Why a node fails a check.
type ClusterCheck = fn(&ClusterStatus) -> Option<String>;

fn is_in_cluster(call: &Call) -> bool {
    call.status().is_ok_and(|status| status.cluster.is_some())
}

/// The banner of a command that RabbitMQ has retired, and that checks something only in a cluster.
pub(super) fn retired(call: &Call, subject: &str) -> String {
    match is_in_cluster(call) {
        true => format!("Checking {subject} of node {} ...", call.node()),
        false => "RabbitMQ has retired this command; it does nothing.".to_owned(),
    }
}

fn failed(call: &Call, why: &str) -> CtlError {
    let text = format!("Node {} fails the check: {why}", call.node());
    CtlError::plain(ExitStatus::Unavailable, text)
}

pub(super) fn require(call: &Call, check: ClusterCheck) -> Result<(), CtlError> {
    let failure = call.status()?.cluster.as_ref().and_then(check);
    failure.map_or(Ok(()), |why| Err(failed(call, &why)))
}

/// `NODE` in the text of the answer stands for the node's name.
pub(super) fn passed_unless(
    call: &Call,
    check: ClusterCheck,
    text: &str,
) -> Result<Answer, CtlError> {
    require(call, check)?;
    Ok(Answer::ok(&text.replace("NODE", call.node())))
}

pub(super) fn no_member(cluster: &ClusterStatus) -> Option<String> {
    cluster.outage().filter(|_| !cluster.is_member())
}

/// The node waits for the founding, or the new cluster for its voters.
pub(super) fn incomplete(cluster: &ClusterStatus) -> Option<String> {
    cluster.progress.clone()
}

pub(super) fn only_copy(cluster: &ClusterStatus) -> Option<String> {
    let why = "no other member has all its messages";
    cluster.is_only_copy().then(|| why.to_owned())
}

/// The node copies a member, or catches up to get its vote.
pub(super) fn promotable(cluster: &ClusterStatus) -> Option<String> {
    let is_new = |member: &MemberRow| {
        member.name == cluster.name && member.rabbitmq_membership() == "promotable"
    };
    let waits = cluster.members.iter().any(is_new);
    no_member(cluster).or_else(|| waits.then(|| "it has no vote yet".to_owned()))
}

pub(super) fn local_alarms(call: &Call) -> Result<Answer, CtlError> {
    let status = call.status()?;
    let alarms = alarm_lines(call, &status);
    match alarms.is_empty() || status.cluster.is_none() {
        true => Ok(Answer::ok(&format!(
            "Node {} reported no local alarms",
            call.node()
        ))),
        false => Err(CtlError::plain(ExitStatus::Unavailable, alarms.join("\n"))),
    }
}

/// Those with `ha-mode`, in all virtual hosts. On a single node, no policy makes mirrors.
fn mirroring(call: &Call, layer: ListedObjects) -> Result<Vec<RabbitPolicy>, CtlError> {
    if call.status()?.cluster.is_none() {
        return Ok(Vec::new());
    }
    let mut policies: Vec<RabbitPolicy> = Vec::new();
    for vhost in call.all::<RabbitVhost>()? {
        policies.extend(call.list_in(layer, &vhost.name)?);
    }
    policies.retain(|policy| policy.definition.contains_key("ha-mode"));
    Ok(policies)
}

pub(super) fn list_mirroring(call: &Call, layer: ListedObjects) -> Result<Answer, CtlError> {
    let policies = mirroring(call, layer)?;
    let rows = policies
        .iter()
        .map(|policy| vec![Cell::of(&policy.vhost), Cell::of(&policy.name)]);
    Ok(Answer::rows_or_blank(
        call,
        &["vhost", "name"],
        rows.collect(),
    ))
}

pub(super) fn no_mirroring(call: &Call) -> Result<Answer, CtlError> {
    for layer in [ListedObjects::Policies, ListedObjects::OperatorPolicies] {
        if let Some(policy) = mirroring(call, layer)?.first() {
            let why = format!("the policy \"{}\" has ha-mode", policy.name);
            return Err(failed(call, &why));
        }
    }
    Ok(Answer::ok(
        "Cluster reported no policies that enable classic queue mirroring",
    ))
}
