//! Reports how many messages were sent and pulled in the last minute, hour and day (request 315). A
//! tool names a statistic, and the topic, group or cluster that it is about.
//!
//! Caveat: latencies are not measured. Their statistics do not exist, as in an idle Apache broker.

use broker::id::{AddressId, ConsumerGroupId};
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use remoting::ResponseCode;
use remoting::header::Header;
use remoting::header::admin::ViewBrokerStats;

use crate::connection::{Request, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::traffic::topics::{MessageHistory, TrafficTotals};

/// Request 315: a statistic.
pub fn broker_stats(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ViewBrokerStats::parse(&request.command.ext)?;
    let (name, key) = (&*header.stats_name, &*header.stats_key);
    let Some(history) = find_stats(name, key, scope)? else {
        // Tools take this as 0.
        let remark = format!("The stats <{name}> <{key}> not exist");
        return Err(RocketmqError::new(ResponseCode::SystemError, remark).into());
    };
    let counted: fn(&TrafficTotals) -> u64 = match name {
        "TOPIC_PUT_SIZE" | "GROUP_GET_SIZE" => |totals| totals.bytes,
        _ => |totals| totals.messages,
    };
    request.answer(&history.report(scope.cx.now, counted), scope)
}

/// `None` if the statistic does not exist, or has counted nothing.
fn find_stats<'s>(
    name: &str,
    key: &str,
    scope: &'s RocketmqScope<'_, '_>,
) -> Result<Option<&'s MessageHistory>, RocketmqError> {
    let traffic = &scope.shared.traffic.of(scope.caller.broker_group).topics;
    let is_cluster = *scope.shared.settings.cluster == *key && scope.sees_totals();
    let history = match name {
        "TOPIC_PUT_NUMS" | "TOPIC_PUT_SIZE" => {
            let topic = find_topic(key, scope)?;
            topic.and_then(|topic| traffic.sent.get(&topic))
        }
        "GROUP_GET_NUMS" | "GROUP_GET_SIZE" => {
            let group = find_group_in_topic(key, scope)?;
            group.and_then(|group| traffic.pulled.get(&group))
        }
        "SNDBCK_PUT_NUMS" => {
            let group = find_group_in_topic(key, scope)?;
            group.and_then(|group| traffic.sent_back.get(&group))
        }
        "BROKER_PUT_NUMS" if is_cluster => Some(&traffic.all_sent),
        "BROKER_GET_NUMS" if is_cluster => Some(&traffic.all_pulled),
        _ => None,
    };
    Ok(history)
}

fn find_topic(
    name: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Result<Option<AddressId>, RocketmqError> {
    scope.authorize(Action::Read, Resource::Address(name))?;
    match topic::find(scope.cx.names, name) {
        TopicLookup::Topic(topic, _) => Ok(Some(topic.id)),
        TopicLookup::Taken | TopicLookup::Absent => Ok(None),
    }
}

/// The key is `topic@group`.
fn find_group_in_topic(
    key: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Result<Option<(AddressId, ConsumerGroupId)>, RocketmqError> {
    let Some((topic, group)) = key.split_once('@') else {
        return Ok(None);
    };
    scope.authorize(Action::Read, Resource::Group(group))?;
    let topic = find_topic(topic, scope)?;
    let group = scope.cx.names.group(group);
    Ok(topic.zip(group.map(|group| group.id)))
}
