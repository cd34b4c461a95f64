//! Reports queue bounds and group offsets (202, 208), and the groups that consume a topic (300).
//! Each request needs many queries to the broker.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::topology::{Address, ConsumerGroup};
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use remoting::ResponseCode;
use remoting::body::{ConsumeStats, GroupList, TopicOffset, TopicStatsTable, to_vec};
use remoting::header::Header;
use remoting::header::offset::ConsumeStats as ConsumeStatsOf;
use remoting::header::topic::Topic;

use super::queue_survey::{NEWEST, QueueSurvey, SurveyPurpose, SurveyedQueue};
use crate::connection::{Request, RocketmqCaller, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::coordinator::token_map::PARTS_MAX;

/// Request 202: the bounds of a topic's queues.
pub fn topic_stats(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Topic::parse(&request.command.ext)?;
    let responder = request.responder;
    scope.authorize(Action::Read, Resource::Address(&header.topic))?;
    let traffic = &scope.shared.traffic.of(scope.caller.broker_group).topics;
    let TopicLookup::Topic(address, partitions) = scope.topic(&header.topic) else {
        let remark = format!("topic[{}] not exist", header.topic);
        return Err(RocketmqError::new(ResponseCode::TopicNotExist, remark).into());
    };
    let count = partitions.read.max(partitions.write);
    let rows =
        SurveyedQueue::all(&Arc::default(), address, scope.caller.broker_group, count).collect();
    let rate = traffic.sent_rate(address.id, scope.cx.now);
    Ok(QueueSurvey::new(SurveyPurpose::Topic { rate }, rows).advance(responder, scope)?)
}

/// Request 208: the offsets of a group in the named topics, or in all topics where it has one.
/// While the group is online, only subscribed topics.
pub fn consume_stats(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumeStatsOf::parse(&request.command.ext)?;
    let responder = request.responder;
    let name: &str = &header.consumer_group;
    scope.authorize(Action::Read, Resource::Group(name))?;
    let named: Vec<String> = [header.topic.as_deref(), header.topic_list.as_deref()]
        .into_iter()
        .flatten()
        .flat_map(|text| text.split(';'))
        .filter(|topic| !topic.is_empty())
        .map(str::to_owned)
        .collect();
    let names_topics = !named.is_empty();
    let online = scope.shared.clients.consumer_group(&scope.key(name));
    let wants = |topic: &str| {
        header.topic_list.is_some()
            || online.is_none_or(|group| {
                group.subscriptions.is_empty() || group.subscriptions.contains_key(topic)
            })
    };
    let mut topics = if names_topics {
        named
    } else {
        topic::all_in(scope.cx.names, scope.caller.broker_group)
            .filter(|(_, partitions)| !partitions.system)
            .map(|(address, _)| address.spec.name.to_string())
            .collect()
    };
    let may_read = |topic: &str| scope.may_read(Resource::Address(topic));
    topics.retain(|topic| wants(topic) && may_read(topic));
    let mut rows = Vec::new();
    let mut rate = 0.0;
    if let Some(group) = scope.cx.names.group(name) {
        let traffic = &scope.shared.traffic.of(scope.caller.broker_group).topics;
        for topic in topics {
            if let TopicLookup::Topic(address, partitions) = scope.topic(&topic) {
                add_rows(scope.caller, &mut rows, group, address, partitions.read)?;
                rate += traffic.pulled_rate(address.id, group.id, scope.cx.now);
            }
        }
    }
    let purpose = SurveyPurpose::Group { rate, names_topics };
    Ok(QueueSurvey::new(purpose, rows).advance(responder, scope)?)
}

/// Request 300: the groups that have subscribed to a topic or have an offset in it.
pub fn consumers_of_topic(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Topic::parse(&request.command.ext)?;
    let responder = request.responder;
    scope.authorize(Action::Read, Resource::Address(&header.topic))?;
    let mut rows = Vec::new();
    if let TopicLookup::Topic(address, partitions) = scope.topic(&header.topic) {
        let may_read = |name: &str| scope.may_read(Resource::Group(name));
        for group in scope.cx.names.groups().filter(|it| may_read(&it.spec.name)) {
            add_rows(scope.caller, &mut rows, group, address, partitions.read)?;
        }
    }
    let purpose = SurveyPurpose::Consumers(header.topic.into());
    Ok(QueueSurvey::new(purpose, rows).advance(responder, scope)?)
}

fn add_rows(
    caller: &RocketmqCaller,
    rows: &mut Vec<SurveyedQueue>,
    group: &ConsumerGroup,
    topic: &Address,
    count: u32,
) -> Result<(), RocketmqError> {
    // A request can name a large topic thousands of times.
    if (rows.len() + count as usize) * 2 > PARTS_MAX {
        return Err(RocketmqError::busy("queues in one request"));
    }
    let queues = SurveyedQueue::all(&group.spec.name, topic, caller.broker_group, count);
    rows.extend(queues);
    Ok(())
}

pub fn topic_body(rows: &[SurveyedQueue], broker: &str, rate: f64) -> Vec<u8> {
    let offsets = |row: &SurveyedQueue| TopicOffset {
        last_update_timestamp: row.times[NEWEST].unwrap_or_default().0 as i64,
        max_offset: row.bounds.next.0 as i64,
        min_offset: row.bounds.first.0 as i64,
    };
    let table = rows.iter().map(|row| (row.queue(broker), offsets(row)));
    to_vec(&TopicStatsTable {
        offset_table: table.collect(),
        topic_put_tps: Some(rate),
    })
}

pub fn progress<'r>(
    rows: impl Iterator<Item = &'r SurveyedQueue>,
    broker: &str,
    rate: f64,
) -> ConsumeStats {
    ConsumeStats {
        consume_tps: rate,
        offset_table: rows.map(|it| (it.queue(broker), it.progress())).collect(),
    }
}

pub fn consumers_body(
    rows: &[SurveyedQueue],
    topic: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Vec<u8> {
    let online = scope.shared.clients.consumer_groups();
    let online = scope.shared.vhosts.only(scope.cx.names.namespace(), online);
    let online = online.filter(|(_, group)| group.subscriptions.contains_key(topic));
    let mut names = BTreeSet::from_iter(online.map(|(name, _)| name));
    names.extend(rows.iter().filter_map(|it| it.cursor.map(|_| &*it.group)));
    to_vec(&GroupList {
        group_list: names.into_iter().map(str::to_owned).collect(),
    })
}
