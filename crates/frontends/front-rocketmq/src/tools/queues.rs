//! Requests for the bounds, times and entries of queues: 303, 321, and the second half of 317.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{Command, PartitionRead};
use broker::event::ReadResult;
use broker::id::{Millis, PartitionId, Position};
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::TopicLookup;
use gateway::access::Action;
use gateway::frontend::Context;
use remoting::ResponseCode;
use remoting::body::{
    ConsumeQueueData, ConsumeStats, ConsumeStatsList, ConsumeTimeSpans, QueryConsumeQueueResponse,
    to_vec,
};
use remoting::header::Header;
use remoting::header::offset::ConsumeTimeSpan as TimeSpanOf;
use remoting::header::pull::QueryConsumeQueue;
use remoting::java::tag_code;

use super::{ToolRequest, maintenance};
use crate::admin::queue_survey::{
    QueueSurvey, READS_MAX, SurveyPurpose, SurveyedQueue, TIMES, read_one,
};
use crate::admin::stats;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;

/// Queues in one answer; they fit a frame.
pub const ROWS_MAX: usize = 50_000;
const ENTRIES_BYTES_MAX: u32 = 16 << 20;

/// Request 321, without what the read finds.
#[derive(Debug)]
pub struct EntriesQuery(QueryConsumeQueueResponse);

impl EntriesQuery {
    pub fn respond(self, responder: Responder, result: &ReadResult, cx: &mut Context<'_>) {
        let entries = result.messages.iter().filter_map(|(_, message)| {
            let record = cx.record(*message)?;
            Some(ConsumeQueueData {
                physic_offset: message.as_u64() as i64,
                physic_size: record.native.len() as i32,
                tags_code: tag_code(Some(record.envelope.key)),
                ..ConsumeQueueData::default()
            })
        });
        let body = to_vec(&QueryConsumeQueueResponse {
            max_queue_index: result.bounds.next.0 as i64,
            min_queue_index: result.bounds.first.0 as i64,
            queue_data: entries.collect(),
            ..self.0
        });
        responder.body(&body, cx);
    }
}

/// Request 303: how old the messages of a topic are, and how far a group is behind in time.
pub fn time_spans(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = TimeSpanOf::parse(&request.command.ext)?;
    scope.authorize(Action::Read, Resource::Group(&header.group))?;
    scope.authorize(Action::Read, Resource::Address(&header.topic))?;
    let TopicLookup::Topic(address, partitions) = scope.topic(&header.topic) else {
        let remark = format!("topic[{}] not exist", header.topic);
        return Err(RocketmqError::new(ResponseCode::TopicNotExist, remark).into());
    };
    if partitions.write as usize * TIMES > READS_MAX {
        return Err(RocketmqError::busy("queues in one request").into());
    }
    let group = Arc::from(&*header.group);
    let rows = SurveyedQueue::all(&group, address, scope.caller.broker_group, partitions.write);
    let survey = QueueSurvey::new(SurveyPurpose::TimeSpans, rows.collect());
    Ok(survey.advance(request.responder, scope)?)
}

pub fn time_spans_body(rows: &[SurveyedQueue], broker: &str, now: Millis) -> Vec<u8> {
    to_vec(&ConsumeTimeSpans {
        consume_time_span_set: rows.iter().map(|row| row.time_span(broker, now)).collect(),
    })
}

pub fn progress_body(
    rows: &[SurveyedQueue],
    broker: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Vec<u8> {
    let traffic = &scope.shared.traffic.of(scope.caller.broker_group).topics;
    let (mut groups, mut total_diff) = (BTreeMap::<String, Vec<ConsumeStats>>::new(), 0);
    let mut total_inflight_diff = 0;
    for rows in rows.chunk_by(|a, b| a.group == b.group && a.topic == b.topic) {
        let first = &rows[0];
        let rate = scope.cx.names.group(&first.group).map_or(0.0, |group| {
            traffic.pulled_rate(first.partition.address, group.id, scope.cx.now)
        });
        let stats = stats::progress(rows.iter(), broker, rate);
        for offsets in stats.offset_table.values() {
            let cursor = offsets.consumer_offset;
            total_diff = (offsets.broker_offset - cursor).saturating_add(total_diff);
            total_inflight_diff += offsets.pull_offset.map_or(0, |popped| popped - cursor);
        }
        groups
            .entry(first.group.to_string())
            .or_default()
            .push(stats);
    }
    to_vec(&ConsumeStatsList {
        broker_addr: Some(scope.caller.host.to_string()),
        consume_stats_list: groups
            .into_iter()
            .map(|row| BTreeMap::from([row]))
            .collect(),
        total_diff,
        total_inflight_diff,
    })
}

/// Request 321: where the messages of a queue are in the log.
pub fn queue_entries(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = QueryConsumeQueue::parse(&request.command.ext)?;
    let (name, queue_id) = (header.topic.as_deref().unwrap_or_default(), header.queue_id);
    scope.authorize(Action::Read, Resource::Address(name))?;
    let partition = match (scope.topic(name), u32::try_from(queue_id)) {
        (TopicLookup::Topic(address, it), Ok(number)) if number < it.read.max(it.write) => {
            PartitionId::new(address.id, scope.caller.broker_group, number)
        }
        (_, _) => {
            let remark = format!("{queue_id}@{name} is not exist!");
            return Err(RocketmqError::new(ResponseCode::SystemError, remark).into());
        }
    };
    let count = u32::try_from(header.count)
        .ok()
        .filter(|count| (1..=READS_MAX as u32).contains(count));
    let (Ok(index), Some(count)) = (u64::try_from(header.index), count) else {
        let remark =
            format!("the index must not be negative, and the count must be from 1 to {READS_MAX}");
        return Err(RocketmqError::invalid(request.responder.version, remark).into());
    };
    let mut answer = QueryConsumeQueueResponse::default();
    if let Some(group) = header.consumer_group.as_deref() {
        answer.subscription_data = maintenance::subscription(group, name, scope)?;
        let is_offline = answer.subscription_data.is_none();
        answer.filter_data = is_offline.then(|| format!("{group}@{name} is not online!"));
    }
    let read = PartitionRead {
        messages_max: count,
        bytes_max: ENTRIES_BYTES_MAX,
        ..read_one(partition, Position(index))
    };
    let continuation = ToolRequest::Entries(EntriesQuery(answer)).into();
    let command = |token| Command::Read { token, read };
    Ok(scope.ask_broker(request.responder, continuation, command)?)
}
