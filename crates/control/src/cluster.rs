//! Operators' requests about the cluster, and what is wrong with it.

use api::answer::{Finding, FindingCode};
use api::cluster::{ClusterCommand, ClusterStatus};
use api::json::to_json;
use config::NodeAddress;
use serde_json::{Value, json};
use server::mailbox::{ClusterAnswer, ClusterRequest, ControlHandle, NodeRole};

use crate::error::ControlError;

pub(super) fn answer(
    handle: &ControlHandle,
    command: &ClusterCommand,
) -> Result<Value, ControlError> {
    let name = |text: &str| {
        let address = text.parse::<NodeAddress>().map_err(ControlError::Invalid);
        address.map(|address| address.to_string())
    };
    let request = match command {
        ClusterCommand::Status => ClusterRequest::Status,
        ClusterCommand::Forget { member } => ClusterRequest::Forget(name(member)?),
        ClusterCommand::Lead { member } => ClusterRequest::Lead(name(member)?),
        ClusterCommand::ApplyConfig => ClusterRequest::ApplyConfig,
    };
    match handle.cluster(request)? {
        ClusterAnswer::Status(status) => Ok(to_json(&*status)),
        ClusterAnswer::Done => Ok(json!({})),
        ClusterAnswer::Refused(why) => Err(ControlError::Refused(why)),
    }
}

/// Why no client is served, as far as this node knows.
pub(super) fn outage(status: &ClusterStatus, role: &NodeRole) -> Option<Finding> {
    let mut text = match (status.is_member(), &status.leader) {
        (false, _) => "this node is no member of a cluster",
        (true, None) => "this node knows no leader of its cluster",
        (true, Some(leader)) if *leader == status.name && !role.serves() => {
            "this node is elected, but does not serve yet"
        }
        (true, Some(_)) => return None,
    }
    .to_owned();
    text.extend(status.progress.iter().map(|why| format!(": {why}")));
    Some(Finding::new(FindingCode::NoLeader, text))
}

/// What makes the cluster less safe.
pub(super) fn warnings(status: &ClusterStatus) -> Vec<Finding> {
    let absent = status.members.iter().filter(|member| !member.is_connected);
    let absent = absent.map(|member| format!("member {} is not connected", member.name));
    let short = status.alarms_of_others();
    let short = short.map(|(member, resource)| {
        format!("member {} has a {} alarm", member.name, resource.name())
    });
    let alarms = status
        .alarms
        .iter()
        .filter(|alarm| status.progress.as_ref() != Some(alarm));
    let texts = alarms.cloned().chain(absent).chain(short);
    texts
        .map(|text| Finding::new(FindingCode::ClusterAtRisk, text))
        .collect()
}
