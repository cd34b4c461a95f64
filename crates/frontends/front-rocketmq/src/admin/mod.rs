//! Requests of admin tools. This file has those that create, change, show and delete a topic (17, 215, 351) and
//! a consumer group (200, 207, 352).
//!
//! Tools also find messages by id ([`lookup`]) and by key ([`query`]), read statistics ([`stats`], [`runtime`],
//! [`broker_stats`], [`delay_survey`]) and settings ([`broker_settings`]), and move the leader of a cluster
//! ([`controller`]). Expensive requests take turns ([`surveys`]).

pub(crate) mod broker_settings;
pub(crate) mod broker_stats;
pub(crate) mod controller;
pub(crate) mod delay_survey;
pub(crate) mod lookup;
pub(crate) mod query;
pub(crate) mod queue_survey;
mod runtime;
pub(crate) mod stats;
pub(crate) mod surveys;
pub(crate) mod topic_change;

use broker::limits_met::Limit;
use broker::topology::{ConsumerGroupSpec, PartitionsSpec, TopologyChange};
use declarations::resource::Resource;
use declarations::rocketmq::attributes::{RESERVE_TIME, altered};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group;
use declarations::rocketmq::group_attributes;
use declarations::rocketmq::topic::{self, QUEUES_MAX, TopicExtras, TopicLookup};
use remoting::body::{SubscriptionGroupConfig, TopicFilterType, to_vec};
use remoting::header::Header;
use remoting::header::client::{DeleteSubscriptionGroup, Group};
use remoting::header::topic::{CreateTopic, Topic};
use remoting::{ResponseCode, Version};

use crate::connection::{Request, Responder, RocketmqCaller, RocketmqScope};
use crate::coordinator::creation::{PermittedChange, RequestError};
use topic_change::{TopicEdit, WantedChange};

/// All valid permission bits of a topic.
const PERMISSIONS: i32 = 15;

/// Request 17: create or change a topic.
pub fn update_topic(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = CreateTopic::parse(&request.command.ext)?;
    let wanted = wanted_topic(&header, request.responder, scope)?;
    scope.request_change(wanted, request.responder);
    Ok(())
}

/// Checks the configuration of a topic, and returns the change that sets it.
pub fn wanted_topic(
    header: &CreateTopic<'_>,
    responder: Responder,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<PermittedChange, RequestError> {
    topic::check_name(&header.topic, responder.version)?;
    let permit = scope.permit_changes(Resource::Address(&header.topic))?;
    if topic::is_system(scope.cx.names, &header.topic) {
        return Err(conflict(responder.version, &header.topic).into());
    }
    let known = match scope.topic(&header.topic) {
        TopicLookup::Topic(_, partitions) => Some(partitions),
        TopicLookup::Taken => return Err(scope.shared.name_taken(&header.topic).into()),
        TopicLookup::Absent => None,
    };
    let queues = |count: i32| {
        u32::try_from(count)
            .ok()
            .filter(|_| count <= QUEUES_MAX)
            .ok_or_else(|| {
                let remark = format!("{count} queues: a topic has 0 to {QUEUES_MAX}");
                RocketmqError::invalid(responder.version, remark)
                    .at_if(count > QUEUES_MAX, Limit::fixed("queues of a topic"))
            })
    };
    if header.perm & !PERMISSIONS != 0 {
        let remark = format!("the permission {} does not exist", header.perm);
        return Err(RocketmqError::invalid(responder.version, remark).into());
    }
    let mut extras = known.map(TopicExtras::of).unwrap_or_default();
    if let Some(attributes) = header.attributes.as_deref() {
        let current = known.is_some().then_some(&extras.attributes);
        extras.attributes = altered(current, attributes)
            .map_err(|remark| RocketmqError::new(ResponseCode::SystemError, remark))?;
        extras.has_dormant_reserve &= !attributes.contains(RESERVE_TIME);
    }
    let filter = TopicFilterType::from_name(&header.topic_filter_type).ok_or_else(|| {
        let remark = format!("there is no filter type {}", header.topic_filter_type);
        RocketmqError::new(ResponseCode::SystemError, remark)
    })?;
    extras.multi_tag = filter == TopicFilterType::MultiTag;
    extras.sys_flag = header.topic_sys_flag.unwrap_or(0);
    let partitions = PartitionsSpec {
        read: queues(header.read_queue_nums)?,
        write: queues(header.write_queue_nums)?,
        permissions: header.perm as u32,
        ordered: header.order,
        system: false,
        attributes: extras.encode(),
    };
    let change = topic_change(scope.caller, &header.topic, TopicEdit::Set(partitions));
    let key = format!("update {}", header.topic).into();
    Ok(PermittedChange::new(key, change, permit))
}

fn topic_change(caller: &RocketmqCaller, name: &str, edit: TopicEdit) -> WantedChange {
    let (name, group) = (name.into(), caller.broker_group);
    WantedChange::Topic { name, group, edit }
}

/// Request 215: delete a topic in this broker group. Its consumer offsets are deleted with its last
/// group: a new topic of the same name is another address.
pub fn delete_topic(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Topic::parse(&request.command.ext)?;
    match topic_deletion(&header.topic, request.responder, scope)? {
        Some(wanted) => scope.request_change(wanted, request.responder),
        None => request.responder.done(scope.cx),
    }
    Ok(())
}

/// `None` if there is no such topic.
pub fn topic_deletion(
    name: &str,
    responder: Responder,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<Option<PermittedChange>, RequestError> {
    if name.is_empty() {
        return Err(
            RocketmqError::invalid(responder.version, "The specified topic is blank.").into(),
        );
    }
    let permit = scope.permit_changes(Resource::Address(name))?;
    if topic::is_system(scope.cx.names, name) {
        return Err(conflict(responder.version, name).into());
    }
    match scope.topic(name) {
        TopicLookup::Topic(..) => {
            let change = topic_change(scope.caller, name, TopicEdit::Delete);
            let key = format!("delete {name}").into();
            Ok(Some(PermittedChange::new(key, change, permit)))
        }
        // RocketMQ tools cannot delete an AMQP exchange.
        TopicLookup::Taken => Err(scope.shared.name_taken(name).into()),
        TopicLookup::Absent => Ok(None),
    }
}

/// Request 351: the configuration of a topic.
pub fn topic_config(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Topic::parse(&request.command.ext)?;
    if !topic::is_system(scope.cx.names, &header.topic) {
        scope
            .caller
            .rights()
            .check_listed(Resource::Address(&header.topic), scope.cx)?;
    }
    match scope.topic(&header.topic) {
        TopicLookup::Topic(_, partitions) => {
            request.answer(&topic::config(&header.topic, partitions), scope)
        }
        TopicLookup::Taken | TopicLookup::Absent => {
            let remark = format!("No topic in this broker. topic: {}", header.topic);
            Err(RocketmqError::new(ResponseCode::TopicNotExist, remark).into())
        }
    }
}

/// Request 200: create or change a consumer group.
pub fn update_group(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let responder = request.responder;
    let config: SubscriptionGroupConfig = request.body()?;
    let wanted = wanted_group(config, responder, scope)?;
    scope.request_change(wanted, responder);
    Ok(())
}

/// Checks the configuration of a group, and returns the change that sets it.
pub fn wanted_group(
    mut config: SubscriptionGroupConfig,
    responder: Responder,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<PermittedChange, RequestError> {
    if !group::is_legal(&config.group_name) {
        let remark = "the specified group is blank, too long or contains illegal characters, \
                      allowing only ^[%|a-zA-Z0-9_-]+$";
        let error = RocketmqError::invalid(responder.version, remark);
        return Err(error
            .at_if(group::is_too_long(&config.group_name), Limit::NAME)
            .into());
    }
    let permit = scope.permit_changes(Resource::Group(&config.group_name))?;
    let known = scope.cx.names.group(&config.group_name);
    let known = known.map(|group| scope.shared.configs.of(group));
    let current = known.as_ref().map(|known| &known.attributes);
    config.attributes = group_attributes::altered(current, &config.attributes)
        .map_err(|remark| RocketmqError::new(ResponseCode::SystemError, remark))?;
    let name = config.group_name.as_str();
    let spec = ConsumerGroupSpec::new(name, to_vec(&config));
    let key = format!("update group {name}").into();
    let change = TopologyChange::SetGroup(spec).into();
    Ok(PermittedChange::new(key, change, permit))
}

/// Request 207: delete a consumer group. Its offsets are kept unless `cleanOffset` is set, which the tools
/// of RocketMQ 4.9 call `removeOffset`. Even then, those in other broker groups are kept.
pub fn delete_group(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = DeleteSubscriptionGroup::parse(&request.command.ext)?;
    let cleans_offsets = header.clean_offset.or(header.remove_offset);
    let wanted = group_deletion(&header.group_name, cleans_offsets, scope)?;
    scope.request_change(wanted, request.responder);
    Ok(())
}

pub fn group_deletion(
    name: &str,
    cleans_offsets: Option<bool>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<PermittedChange, RequestError> {
    let permit = scope.permit_changes(Resource::Group(name))?;
    if name == group::TRANSACTION_GROUP {
        let remark = format!("group[{}] belongs to the broker", group::TRANSACTION_GROUP);
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    let at = scope.caller.broker_group;
    let key = format!("delete group {name} at {}", at.0).into();
    let name = name.into();
    let change = match cleans_offsets {
        Some(true) if scope.shared.groups.count() > 1 => TopologyChange::DeleteGroupAt { name, at },
        Some(true) => TopologyChange::DeleteGroup { name },
        Some(false) | None => TopologyChange::RetireGroup { name },
    };
    Ok(PermittedChange::new(key, change.into(), permit))
}

/// Request 352: the configuration of a group.
pub fn group_config(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Group::parse(&request.command.ext)?;
    scope
        .caller
        .rights()
        .check_listed(Resource::Group(&header.group), scope.cx)?;
    let group = scope.group(&header.group)?;
    request.answer(&*scope.shared.configs.of(group), scope)
}

fn conflict(version: Version, topic: &str) -> RocketmqError {
    let remark = format!("The topic[{topic}] is conflict with system topic.");
    RocketmqError::invalid(version, remark)
}
