//! Requests for the bounds, times and entries of queues: 303, 321, and the second half of 317.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{Command, LeaseAnswer, PartitionRead};
use broker::event::{CommandAnswer, PartitionBounds, ReadResult};
use broker::id::{Millis, PartitionId, Position};
use broker::refusal::Refusal;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use gateway::frontend::Context;
use remoting::ResponseCode;
use remoting::body::{
    ConsumeQueueData, ConsumeStats, ConsumeStatsList, ConsumeTimeSpan, ConsumeTimeSpans,
    MessageQueue, OffsetWrapper, QueryConsumeQueueResponse, to_vec,
};
use remoting::header::Header;
use remoting::header::offset::ConsumeTimeSpan as TimeSpanOf;
use remoting::header::pull::QueryConsumeQueue;
use remoting::java::tag_code;

use super::{ToolRequest, maintenance};
use crate::admin::queue_question::{QueueQuestion, read_one};
use crate::connection::{Request, Responder, RocketmqCaller, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;
use crate::coordinator::token_map;

/// Queues in one answer; they fit a frame.
pub const ROWS_MAX: usize = 50_000;
/// Each time and each entry needs a read of its message.
const READS_MAX: usize = 1024;
const ENTRIES_BYTES_MAX: u32 = 16 << 20;

/// The messages of a queue whose times are reported. They number the parts of a row.
const CONSUMED: usize = 0;
const UNCONSUMED: usize = 1;
const OLDEST: usize = 2;
const NEWEST: usize = 3;
const PARTS: usize = 4;

/// A queue as one group reads it.
#[derive(Debug)]
pub struct SurveyedQueue {
    group: Arc<str>,
    topic: Arc<str>,
    partition: PartitionId,
    cursor: Option<Position>,
    /// The first message that was never popped.
    popped: Option<Position>,
    bounds: PartitionBounds,
    times: [Option<Millis>; PARTS],
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QueuesPurpose {
    /// Request 317.
    Progress,
    /// Request 303.
    TimeSpans,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum QueuesStep {
    Bounds,
    Times,
    Answer,
}

#[derive(Debug)]
pub struct QueueSurvey {
    purpose: QueuesPurpose,
    rows: Vec<SurveyedQueue>,
    next: QueuesStep,
    unanswered: usize,
}

/// Request 321, without what the read finds.
#[derive(Debug)]
pub struct EntriesQuery(QueryConsumeQueueResponse);

impl SurveyedQueue {
    pub fn new(group: &Arc<str>, topic: &Arc<str>, partition: PartitionId) -> SurveyedQueue {
        SurveyedQueue {
            group: Arc::clone(group),
            topic: Arc::clone(topic),
            partition,
            cursor: None,
            popped: None,
            bounds: PartitionBounds::default(),
            times: [None; PARTS],
        }
    }

    /// The offset of one of its messages, if that is stored.
    fn offset(&self, part: usize) -> Option<Position> {
        let PartitionBounds { first, next, .. } = self.bounds;
        let offset = match part {
            CONSUMED => Position(self.cursor?.0.checked_sub(1)?),
            UNCONSUMED => self.cursor.unwrap_or_default().max(first),
            OLDEST => first,
            _ => Position(next.0.checked_sub(1)?),
        };
        (first..next).contains(&offset).then_some(offset)
    }

    fn queue(&self, broker: &str) -> MessageQueue {
        MessageQueue {
            broker_name: broker.to_owned(),
            queue_id: topic::queue_id(self.partition.number),
            topic: self.topic.to_string(),
        }
    }

    fn time_span(&self, broker: &str, now: Millis) -> ConsumeTimeSpan {
        let time = |part: usize| self.times[part].map_or(-1, |time| time.0 as i64);
        let has_consumed = self.cursor.is_some_and(|cursor| cursor.0 > 0);
        ConsumeTimeSpan {
            consume_time_stamp: time(if has_consumed { CONSUMED } else { OLDEST }),
            delay_time: self.times[UNCONSUMED].map_or(0, |time| now.since(time) as i64),
            max_time_stamp: time(NEWEST),
            message_queue: self.queue(broker),
            min_time_stamp: time(OLDEST),
        }
    }
}

impl QueueSurvey {
    pub fn new(purpose: QueuesPurpose, rows: Vec<SurveyedQueue>) -> QueueSurvey {
        QueueSurvey {
            purpose,
            rows,
            next: QueuesStep::Bounds,
            unanswered: 0,
        }
    }

    pub fn is_complete_with(
        &mut self,
        part: usize,
        result: &Result<CommandAnswer, Refusal>,
    ) -> bool {
        match (self.rows.get_mut(part / PARTS), result) {
            (Some(row), Ok(CommandAnswer::Bounds(bounds))) => row.bounds = *bounds,
            (Some(row), Ok(CommandAnswer::Lease(LeaseAnswer::Progress { cursor, next }))) => {
                (row.cursor, row.popped) = (*cursor, *next);
            }
            // A queue that was deleted meanwhile counts as empty.
            (_, _) => {}
        }
        self.is_last()
    }

    pub fn is_complete_with_time(&mut self, part: usize, time: Option<Millis>) -> bool {
        if let Some(row) = self.rows.get_mut(part / PARTS) {
            row.times[part % PARTS] = time;
        }
        self.is_last()
    }

    fn is_last(&mut self) -> bool {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.unanswered == 0
    }

    /// The questions of the next step, each with its part.
    fn take_step(&mut self, cx: &Context<'_>) -> Vec<(usize, PartitionId, QueueQuestion)> {
        let has_spans = self.purpose == QueuesPurpose::TimeSpans;
        let is_first = self.next == QueuesStep::Bounds;
        self.next = if is_first {
            QueuesStep::Times
        } else {
            QueuesStep::Answer
        };
        let mut questions = Vec::new();
        for (at, row) in self.rows.iter().enumerate() {
            let mut ask =
                |part, question| questions.push((at * PARTS + part, row.partition, question));
            if is_first {
                ask(0, QueueQuestion::Bounds);
                if let Some(group) = cx.names.group(&row.group) {
                    ask(1, QueueQuestion::Cursor(group.id));
                }
                continue;
            }
            for part in (0..PARTS).filter(|part| has_spans || *part == CONSUMED) {
                if let Some(offset) = row.offset(part) {
                    ask(part, QueueQuestion::Time(offset));
                }
            }
        }
        if !is_first && questions.len() > READS_MAX {
            questions.clear();
        }
        questions
    }
}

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
    caller: &RocketmqCaller,
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = TimeSpanOf::parse(&request.command.ext)?;
    caller.authorize(Action::Read, Resource::Group(&header.group), scope)?;
    caller.authorize(Action::Read, Resource::Address(&header.topic), scope)?;
    let TopicLookup::Topic(address, partitions) = caller.topic(&header.topic, scope) else {
        let remark = format!("topic[{}] not exist", header.topic);
        return Err(RocketmqError::new(ResponseCode::TopicNotExist, remark).into());
    };
    if partitions.write as usize * PARTS > READS_MAX {
        return Err(RocketmqError::busy("queues in one request").into());
    }
    let group = Arc::from(&*header.group);
    let rows = (0..partitions.write).map(|number| {
        let partition = PartitionId::new(address.id, caller.broker_group, number);
        SurveyedQueue::new(&group, &address.spec.name, partition)
    });
    let survey = QueueSurvey::new(QueuesPurpose::TimeSpans, rows.collect());
    continue_queues(caller, request.responder, survey, scope)
}

/// Asks the next questions, or answers.
pub fn continue_queues(
    caller: &RocketmqCaller,
    responder: Responder,
    mut survey: QueueSurvey,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    if survey.next == QueuesStep::Answer {
        let body = queues_body(caller, &survey, scope);
        responder.body(&body, scope.cx);
        return Ok(());
    }
    let questions = survey.take_step(scope.cx);
    if questions.is_empty() {
        return continue_queues(caller, responder, survey, scope);
    }
    survey.unanswered = questions.len();
    let continuation = RequestContinuation::from(ToolRequest::Queues(survey));
    let command = |token, (part, partition, question): (_, _, QueueQuestion)| {
        question.command(token_map::with_part(token, part), partition)
    };
    let commands = |token| questions.into_iter().map(move |it| command(token, it));
    Ok(scope.ask_broker_all(caller.rights(), responder, continuation, commands)?)
}

fn queues_body(
    caller: &RocketmqCaller,
    survey: &QueueSurvey,
    scope: &RocketmqScope<'_, '_>,
) -> Vec<u8> {
    let (broker, now) = (
        scope.shared.settings.broker_name(caller.broker_group),
        scope.cx.now,
    );
    if survey.purpose == QueuesPurpose::TimeSpans {
        let spans = survey.rows.iter().map(|row| row.time_span(broker, now));
        return to_vec(&ConsumeTimeSpans {
            consume_time_span_set: spans.collect(),
        });
    }
    let traffic = &scope.shared.traffic.of(caller.broker_group).topics;
    let (mut groups, mut total_diff) = (BTreeMap::<String, Vec<ConsumeStats>>::new(), 0);
    let mut total_inflight_diff = 0;
    for rows in survey
        .rows
        .chunk_by(|a, b| a.group == b.group && a.topic == b.topic)
    {
        let mut stats = ConsumeStats::default();
        for row in rows {
            let (end, cursor) = (
                row.bounds.next.0 as i64,
                row.cursor.unwrap_or_default().0 as i64,
            );
            total_diff = (end - cursor).saturating_add(total_diff);
            let popped = row.popped.map_or(cursor, |next| next.0 as i64);
            total_inflight_diff += popped - cursor;
            let offsets = OffsetWrapper {
                broker_offset: end,
                consumer_offset: cursor,
                last_timestamp: row.times[CONSUMED].unwrap_or_default().0 as i64,
                pull_offset: Some(popped),
            };
            stats.offset_table.insert(row.queue(broker), offsets);
        }
        let first = &rows[0];
        if let Some(group) = scope.cx.names.group(&first.group) {
            stats.consume_tps = traffic.pulled_rate(first.partition.address, group.id, now);
        }
        groups
            .entry(first.group.to_string())
            .or_default()
            .push(stats);
    }
    to_vec(&ConsumeStatsList {
        broker_addr: Some(caller.host.to_string()),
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
    caller: &RocketmqCaller,
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = QueryConsumeQueue::parse(&request.command.ext)?;
    let (name, queue_id) = (header.topic.as_deref().unwrap_or_default(), header.queue_id);
    caller.authorize(Action::Read, Resource::Address(name), scope)?;
    let partition = match (caller.topic(name, scope), u32::try_from(queue_id)) {
        (TopicLookup::Topic(address, it), Ok(number)) if number < it.read.max(it.write) => {
            PartitionId::new(address.id, caller.broker_group, number)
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
        answer.subscription_data = maintenance::subscription(caller, group, name, scope)?;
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
    Ok(scope.ask_broker(caller.rights(), request.responder, continuation, command)?)
}
