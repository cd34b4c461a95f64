//! Whether the push consumers of a group pull or pop a topic (401, 402), and which queues they pop (400).
//!
//! A mode is a parameter of the topology, common to all broker groups. Each change also deletes some
//! parameters of deleted topics and groups.

use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{Topology, TopologyChange, TopologyScope};
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::stored_entries::modes::{self, FOLDER, mode_of, parameter_name};
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use remoting::ResponseCode;
use remoting::body::{AssignmentMode, MessageRequestModes, SetMessageRequestModeBody};

use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::{PermittedChange, RequestError};

/// How many outdated parameters a change deletes.
const OUTDATED_MAX: usize = 8;

/// The names of all parameters, each with its setting if topic and group still exist.
fn all_modes(
    topology: &Topology,
) -> impl Iterator<Item = (&Arc<str>, Option<(NamespaceId, SetMessageRequestModeBody)>)> {
    let setting = move |name: &str, value: &str| {
        let (address, group) = modes::parse(name)?;
        let address = topology.address_by_id(address)?;
        let group = topology.group_by_id(group)?;
        let (mode, pop_share_queue_num) = mode_of(value)?;
        Some((
            group.spec.namespace,
            SetMessageRequestModeBody {
                consumer_group: group.spec.name.to_string(),
                mode: Some(mode),
                pop_share_queue_num,
                topic: address.spec.name.to_string(),
            },
        ))
    };
    let parameters = topology.parameters_under(FOLDER);
    parameters.map(move |(name, value)| (name, setting(name, value)))
}

/// `popShareQueueNum`, if the group pops the topic.
pub fn pop_shares(names: TopologyScope<'_>, topic: &str, group: &str) -> Option<i32> {
    let name = parameter_name(names.address(topic)?.id, names.group(group)?.id);
    let (mode, shares) = mode_of(names.topology().parameter(&name)?)?;
    (mode == AssignmentMode::Pop).then_some(shares)
}

/// The queues that member number `member` pops; `None` for any queue of each broker. `allocate` gives the queues
/// that a member would pull.
pub fn popped_queues(
    shares: i32,
    (member, members): (Option<u32>, u32),
    queues: u32,
    allocate: impl Fn(u32) -> Vec<u32>,
) -> Option<Vec<u32>> {
    let shares = u32::try_from(shares).ok();
    let shares = shares.filter(|shares| *shares > 0 && shares + 1 < members)?;
    Some(match member {
        Some(member) if members <= queues => (0..=shares)
            .flat_map(|later| allocate((member + later) % members))
            .collect(),
        Some(member) => member.checked_rem(queues).into_iter().collect(),
        None => Vec::new(),
    })
}

/// Request 401.
pub fn set_consume_mode(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let body: SetMessageRequestModeBody = request.body()?;
    let (responder, names) = (request.responder, scope.cx.names);
    let permit = scope.permit_changes(Resource::Group(&body.consumer_group))?;
    if !scope.caller.rights().is_account(scope.cx) {
        scope.authorize(Action::Read, Resource::Address(&body.topic))?;
    }
    if body.topic.starts_with(topic::RETRY_PREFIX) {
        let remark = "retry topic is not allowed to set mode";
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    let TopicLookup::Topic(address, _) =
        topic::find_in(names, &body.topic, scope.caller.broker_group)
    else {
        return Err(RocketmqError::no_topic(&body.topic).into());
    };
    let Some(mode) = body.mode else {
        return Err(RocketmqError::invalid(responder.version, "the mode is PULL or POP").into());
    };
    let group = scope.group(&body.consumer_group)?;
    let change = |change: TopologyChange, responder, scope: &mut RocketmqScope<'_, '_>| {
        let (key, change, permit) = ("consume mode".into(), change.into(), permit.clone());
        scope.request_change(PermittedChange::new(key, change, permit), responder);
    };
    let outdated = all_modes(names.topology()).filter(|(_, setting)| setting.is_none());
    for (name, _) in outdated.take(OUTDATED_MAX) {
        let unanswered = Responder {
            oneway: true,
            ..responder
        };
        let name = Arc::clone(name);
        change(TopologyChange::DeleteParameter { name }, unanswered, scope);
    }
    let name = parameter_name(address.id, group.id).into();
    let value = modes::value(mode, body.pop_share_queue_num);
    let wanted = match mode {
        AssignmentMode::Pop => scope.owned_parameter(scope.caller.session, FOLDER, name, &value)?,
        AssignmentMode::Pull => TopologyChange::DeleteParameter { name },
    };
    change(wanted, responder, scope);
    Ok(())
}

/// Request 402. It lists the groups that the user may read.
pub fn consume_modes(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let mut modes = MessageRequestModes::default();
    for (namespace, setting) in
        all_modes(scope.cx.names.topology()).filter_map(|(_, setting)| setting)
    {
        let group = Resource::Group(&setting.consumer_group);
        if namespace == scope.cx.names.namespace() && scope.authorize(Action::Read, group).is_ok() {
            let of_topic = modes.message_request_mode_map.entry(setting.topic.clone());
            of_topic
                .or_default()
                .insert(setting.consumer_group.clone(), setting);
        }
    }
    request.answer(&modes, scope)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_pops_its_own_queues_and_those_of_the_next_members() {
        let popped =
            |shares, member, queues| popped_queues(shares, (member, 4), queues, |one| vec![one]);
        assert_eq!(
            [0, -1, 3].map(|shares| popped(shares, Some(1), 4)),
            [None, None, None]
        );
        assert_eq!(popped(2, Some(3), 4), Some(vec![3, 0, 1]));
        assert_eq!(popped(1, Some(3), 2), Some(vec![1]));
        assert_eq!(
            [popped(1, None, 4), popped(1, Some(0), 0)],
            [Some(vec![]), Some(vec![])]
        );
    }
}
