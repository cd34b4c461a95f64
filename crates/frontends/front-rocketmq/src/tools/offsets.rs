//! Requests that go through the offsets of all groups: 43, 308, 314, 317 and 343. The broker lists its cursors in
//! parts, and other work continues between them.
//!
//! Caveat: 308 does not delete the offsets of `filterGroups`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::{ConsumerGroupId, PartitionId, Position};
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use remoting::RequestCode;
use remoting::body::{ConsumerOffsets, CorrectionOffsets, DataVersion, TopicList, to_vec};
use remoting::header::Header;
use remoting::header::admin::BrokerConsumeStats;
use remoting::header::client::Group;
use remoting::header::offset::{CloneGroupOffset, CorrectionOffset};

use super::ToolRequest;
use super::queues::ROWS_MAX;
use crate::admin::queue_survey::{QueueSurvey, SurveyPurpose, SurveyedQueue};
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;

/// Offsets in one answer.
const OFFSETS_MAX: usize = 250_000;

/// The offsets by group, topic and queue.
type OffsetTable = BTreeMap<(Arc<str>, Arc<str>), BTreeMap<PartitionId, Position>>;

#[derive(Debug)]
pub struct OffsetSurvey {
    purpose: OffsetsPurpose,
    /// Decided at the start: later requests of the connection may have other users.
    groups: BTreeSet<ConsumerGroupId>,
    /// `None` for all topics.
    topic: Option<Box<str>>,
    found: OffsetTable,
    count: usize,
}

#[derive(Debug)]
enum OffsetsPurpose {
    All,
    Topics,
    Progress {
        only_ordered: bool,
    },
    Correction,
    Clone {
        to: ConsumerGroupId,
        only_subscribed: bool,
    },
}

pub fn survey_offsets(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let (fields, names) = (&request.command.ext, scope.cx.names);
    let may_read = |name: &str| scope.authorize(Action::Read, Resource::Group(name));
    let one = |name: &str| {
        may_read(name).map(|()| BTreeSet::from_iter(names.group(name).map(|it| it.id)))
    };
    let all_but = |skipped: &str| {
        let skipped: BTreeSet<&str> = skipped.split(',').collect();
        let groups = names.groups().filter(|it| {
            let name = &*it.spec.name;
            !group::is_internal_group(name) && !skipped.contains(name) && may_read(name).is_ok()
        });
        BTreeSet::from_iter(groups.map(|it| it.id))
    };
    let (purpose, groups, topic) = match request.code {
        RequestCode::GetAllConsumerOffset => (OffsetsPurpose::All, all_but(""), None),
        RequestCode::QueryTopicsByConsumer => (
            OffsetsPurpose::Topics,
            one(&Group::parse(fields)?.group)?,
            None,
        ),
        RequestCode::GetBrokerConsumeStats => {
            let only_ordered = BrokerConsumeStats::parse(fields)?.is_order;
            (OffsetsPurpose::Progress { only_ordered }, all_but(""), None)
        }
        RequestCode::QueryCorrectionOffset => {
            let header = CorrectionOffset::parse(fields)?;
            scope.authorize(Action::Read, Resource::Address(&header.topic))?;
            may_read(&header.compare_group)?;
            let groups = all_but(header.filter_groups.as_deref().unwrap_or_default());
            (OffsetsPurpose::Correction, groups, Some(header.topic))
        }
        _ => {
            let header = CloneGroupOffset::parse(fields)?;
            let source = one(&header.src_group)?;
            may_read(&header.dest_group)?;
            let to = scope.group(&header.dest_group)?.id;
            let only_subscribed = header.offline != Some(true);
            let topic = header.topic.filter(|name| !name.is_empty());
            (
                OffsetsPurpose::Clone {
                    to,
                    only_subscribed,
                },
                source,
                topic,
            )
        }
    };
    let survey = OffsetSurvey {
        purpose,
        groups,
        topic: topic.map(Box::from),
        found: OffsetTable::new(),
        count: 0,
    };
    let question = |token| Command::ListCursors { token, after: None };
    let continuation = ToolRequest::Offsets(survey).into();
    let asked = scope.ask_unchecked(request.responder, continuation, question);
    Ok(asked?)
}

pub fn continue_offsets(
    responder: Responder,
    mut survey: OffsetSurvey,
    cursors: &[(PartitionId, ConsumerGroupId, Position)],
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let Some(&(partition, group, _)) = cursors.last() else {
        return offsets_listed(responder, survey, scope);
    };
    let after = Some((partition, group));
    let topology = scope.cx.topology;
    for &(partition, group, offset) in cursors {
        if partition.broker_group() == scope.caller.broker_group
            && survey.groups.contains(&group)
            && let Some(group) = topology.group_by_id(group)
            && let Some(address) = topology.address_by_id(partition.address)
            && address
                .spec
                .partitions_in(scope.caller.broker_group)
                .is_some()
            && scope.may_read(Resource::Address(&address.spec.name))
            && survey
                .topic
                .as_ref()
                .is_none_or(|name| **name == *address.spec.name)
        {
            let key = (Arc::clone(&group.spec.name), Arc::clone(&address.spec.name));
            survey
                .found
                .entry(key)
                .or_default()
                .insert(partition, offset);
            survey.count += 1;
        }
    }
    if survey.count > OFFSETS_MAX {
        return Err(RocketmqError::busy("offsets in one request").into());
    }
    let question = |token| Command::ListCursors { token, after };
    let continuation = ToolRequest::Offsets(survey).into();
    Ok(scope.ask_unchecked(responder, continuation, question)?)
}

fn offsets_listed(
    responder: Responder,
    survey: OffsetSurvey,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let mut found = survey.found;
    let clients = &scope.shared.clients;
    let is_subscribed = |(group, topic): &(Arc<str>, Arc<str>)| {
        let online = clients
            .consumer_group(&scope.key(group))
            .map(|it| &it.subscriptions);
        online.is_none_or(|all| all.is_empty() || all.contains_key(&**topic))
    };
    let body = match survey.purpose {
        OffsetsPurpose::All => all_offsets(&found),
        OffsetsPurpose::Topics => to_vec(&TopicList {
            broker_addr: Some(scope.caller.host.to_string()),
            topic_list: found.keys().map(|(_, topic)| topic.to_string()).collect(),
        }),
        OffsetsPurpose::Correction => corrections(&found),
        OffsetsPurpose::Progress { only_ordered } => {
            found.retain(|key, _| is_subscribed(key));
            let rows = progress_rows(&found, only_ordered, scope)?;
            let survey = QueueSurvey::new(SurveyPurpose::Progress, rows);
            return Ok(survey.advance(responder, scope)?);
        }
        OffsetsPurpose::Clone {
            to,
            only_subscribed,
        } => {
            found.retain(|key, _| !only_subscribed || is_subscribed(key));
            // Setting a group's own offsets again would void its leases.
            let target = scope.cx.topology.group_by_id(to);
            found.retain(|(group, _), _| target.is_none_or(|it| it.spec.name != *group));
            let cursors = found.into_values().flatten();
            let copies = cursors.map(|(partition, offset)| Command::SetCursor {
                group: to,
                partition,
                offset,
            });
            let commands = |token| copies.chain([Command::Barrier { token }]);
            let continuation = ToolRequest::Durable.into();
            return Ok(scope.ask_broker_all(responder, continuation, commands)?);
        }
    };
    responder.body(&body, scope.cx);
    Ok(())
}

/// All queues of the topics in which a group has an offset.
fn progress_rows(
    found: &OffsetTable,
    only_ordered: bool,
    scope: &RocketmqScope<'_, '_>,
) -> Result<Vec<SurveyedQueue>, RocketmqError> {
    let mut rows = Vec::new();
    for (group, name) in found.keys() {
        if let TopicLookup::Topic(address, partitions) = scope.topic(name)
            && (partitions.ordered || !only_ordered)
        {
            if rows.len() + partitions.write as usize > ROWS_MAX {
                return Err(RocketmqError::busy("queues in one request"));
            }
            let queues =
                SurveyedQueue::all(group, address, scope.caller.broker_group, partitions.write);
            rows.extend(queues);
        }
    }
    Ok(rows)
}

fn all_offsets(found: &OffsetTable) -> Vec<u8> {
    let (mut offset_table, mut topics) = (BTreeMap::new(), BTreeMap::<String, Vec<String>>::new());
    for ((group, name), offsets) in found {
        let rows = offsets
            .iter()
            .map(|(queue, offset)| (topic::queue_id(queue.number), offset.0 as i64));
        offset_table.insert(format!("{name}@{group}"), rows.collect());
        topics
            .entry(group.to_string())
            .or_default()
            .push(name.to_string());
    }
    to_vec(&ConsumerOffsets {
        data_version: Some(DataVersion::default()),
        group_topic_map: Some(topics),
        offset_table,
    })
}

/// The lowest offset of all groups in each queue. `compareGroup` has no effect in Apache either: it is one of them.
fn corrections(found: &OffsetTable) -> Vec<u8> {
    let mut lowest = BTreeMap::new();
    for (queue, offset) in found.values().flatten() {
        let known = lowest
            .entry(topic::queue_id(queue.number))
            .or_insert(i64::MAX);
        *known = (offset.0 as i64).min(*known);
    }
    to_vec(&CorrectionOffsets {
        correction_offsets: lowest,
    })
}
