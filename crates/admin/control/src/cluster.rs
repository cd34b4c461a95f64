//! Operators' requests about the cluster, and what is wrong with it.

use api::answer::{Finding, FindingCode};
use api::cluster::{CONFIRMS_NOTHING, ClusterCommand, ClusterStatus, MemberRow};
use api::json::to_json;
use api::take_over::TakeOverAnswer;
use config::NodeAddress;
use serde_json::{Value, json};
use server::logs::audit::AuditedAction;
use server::mailbox::{ClusterAnswer, ClusterRequest, NodeRole};

use crate::error::ControlError;
use crate::forgetting;
use crate::operations::record_action;
use crate::service::ControlState;

pub(super) fn answer(
    state: &ControlState,
    command: &ClusterCommand,
) -> Result<Value, ControlError> {
    let name = |text: &str| {
        let address = text.parse::<NodeAddress>().map_err(ControlError::Invalid);
        address.map(|address| address.to_string())
    };
    let request = match command {
        ClusterCommand::Status => match state.cluster_view()? {
            Some(status) => return Ok(to_json(&status)),
            // A single node refuses it.
            None => ClusterRequest::Status,
        },
        ClusterCommand::Forget { member, .. } => ClusterRequest::Forget(name(member)?),
        ClusterCommand::Lead { member } => ClusterRequest::Lead(name(member)?),
        ClusterCommand::SwitchSites { voters, dry_run } => {
            let voters = voters.iter().map(|it| name(it)).collect::<Result<_, _>>()?;
            if *dry_run {
                ClusterRequest::CheckSites(voters)
            } else {
                ClusterRequest::SwitchSites(voters)
            }
        }
        ClusterCommand::TakeOver { dry_run, voters } => {
            let report = server::nodes::affiliation::take_over(&state.handle, *dry_run, voters);
            let report = report.map_err(ControlError::Refused)?;
            return Ok(to_json(&TakeOverAnswer::from(report)));
        }
        ClusterCommand::ApplyConfig => match state.handle.role().leader() {
            Some(leader) => return Err(whose_file(leader)),
            None => ClusterRequest::ApplyConfig,
        },
    };
    let refusal = match command {
        ClusterCommand::Forget {
            member,
            force: false,
        } => forgetting::refusal(&state.handle, &name(member)?)?,
        _ => None,
    };
    let answer = match refusal {
        Some(why) => ClusterAnswer::Refused(why),
        None => state.handle.cluster(request)?,
    };
    record(state, command, &answer);
    match answer {
        ClusterAnswer::Status(status) => Ok(to_json(&*status)),
        ClusterAnswer::Done => Ok(json!({})),
        ClusterAnswer::Refused(why) => Err(ControlError::Refused(why)),
    }
}

fn record(state: &ControlState, command: &ClusterCommand, answer: &ClusterAnswer) {
    let (action, name) = match command {
        ClusterCommand::Forget { member, .. } => ("forget member", member.clone()),
        ClusterCommand::Lead { member } => ("pass lead to", member.clone()),
        ClusterCommand::SwitchSites {
            voters,
            dry_run: false,
        } => ("move votes to", voters.join(", ")),
        ClusterCommand::Status
        | ClusterCommand::ApplyConfig
        | ClusterCommand::TakeOver { .. }
        | ClusterCommand::SwitchSites { dry_run: true, .. } => return,
    };
    let refused = match answer {
        ClusterAnswer::Refused(why) => Some(why.clone()),
        ClusterAnswer::Status(_) | ClusterAnswer::Done => None,
    };
    let done = AuditedAction {
        action,
        name,
        refused,
        ..AuditedAction::default()
    };
    record_action(&state.handle, done);
}

fn whose_file(leader: &str) -> ControlError {
    ControlError::Refused(format!(
        "this node does not lead; the leader is {leader}. To apply the leader's file, run this command there; to \
         apply this node's file, first make it the leader with `troika cluster lead`"
    ))
}

/// Why no client is served, as far as this node knows.
pub(super) fn outage(status: &ClusterStatus, role: &NodeRole) -> Option<Finding> {
    let is_elected = status.leader.as_ref() == Some(&status.name) && !role.serves();
    let text = status.outage().or_else(|| {
        let mut text =
            is_elected.then(|| "this node is elected, but does not serve yet".to_owned())?;
        text.extend(status.progress.iter().map(|why| format!(": {why}")));
        Some(text)
    })?;
    Some(Finding {
        next_steps: status.outlook.next_steps.clone(),
        ..Finding::new(FindingCode::NoLeader, text)
    })
}

/// What makes the cluster less safe.
pub(super) fn warnings(status: &ClusterStatus, now_ms: u64) -> Vec<Finding> {
    let about = |member: &MemberRow, code, fault: &str| Finding {
        target: Some(member.name.clone()),
        ..Finding::new(code, format!("member {} {fault}", member.name))
    };
    let absent = status.members.iter().filter(|member| !member.is_connected);
    let absent = absent.map(|member| Finding {
        since_ms: (member.silent_ms).map(|ms| Some(now_ms.saturating_sub(ms))),
        ..about(member, FindingCode::MemberAbsent, "is not connected")
    });
    let knows_lags = status.is_leaders_view();
    let behind = status.members.iter();
    let behind = behind.filter(|it| knows_lags && it.falls_behind());
    let behind = behind.map(|member| {
        let why = member.lag_reason.as_deref().unwrap_or_default();
        about(member, FindingCode::MemberLags, &format!("lags: {why}"))
    });
    let short = status.alarms_of_others().map(|(member, resource)| {
        let fault = format!("has a {} alarm", resource.name());
        about(member, FindingCode::MemberAlarm, &fault)
    });
    let alarms = status.alarms.iter().chain(&status.leaders_alarms);
    let alarms = alarms.filter(|alarm| status.progress.as_ref() != Some(alarm));
    let alarms = alarms.map(|text| Finding::new(FindingCode::ClusterAtRisk, text.clone()));
    let stopped = (knows_lags && status.lacks_storing_majority())
        .then(|| Finding::new(FindingCode::ClusterAtRisk, CONFIRMS_NOTHING.to_owned()));
    let of_members = stopped.into_iter().chain(absent).chain(behind).chain(short);
    // Then an alarm says so.
    let mut found: Vec<_> = if status.publishers_blocked {
        alarms.chain(of_members).collect()
    } else {
        of_members.chain(alarms).collect()
    };
    // The steps are about the whole cluster, so only its first finding has them.
    if let Some(first) = found.first_mut().filter(|_| status.outage().is_none()) {
        first.next_steps.clone_from(&status.outlook.next_steps);
    }
    found
}

#[cfg(test)]
mod tests {
    use api::cluster::{ClusterRole, LagCode};

    use super::*;

    #[test]
    fn a_member_that_catches_up_is_no_finding() {
        let member = |name: &str, lag| MemberRow {
            name: name.into(),
            is_connected: lag != LagCode::Disconnected,
            lag_code: Some(lag),
            ..MemberRow::default()
        };
        let status = ClusterStatus {
            role: ClusterRole::Leader,
            members: vec![
                member("b", LagCode::CatchingUp),
                member("c", LagCode::DiskStalled),
                member("d", LagCode::Disconnected),
            ],
            leaders_alarms: vec!["e keeps its data".into()],
            ..ClusterStatus::default()
        };
        let found = warnings(&status, 0);
        let found = found.iter().map(|it| (it.code, it.target.as_deref()));
        let expected = [
            (FindingCode::MemberAbsent, Some("d")),
            (FindingCode::MemberLags, Some("c")),
            (FindingCode::ClusterAtRisk, None),
        ];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
