//! Reports queue bounds and group offsets (202, 208), and the groups that consume a topic (300).
//! Each request needs many queries to the broker.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::LeaseAnswer;
use broker::event::{CommandAnswer, PartitionBounds};
use broker::id::{Millis, PartitionId, Position};
use broker::refusal::Refusal;
use broker::topology::Address;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use remoting::ResponseCode;
use remoting::body::{
    ConsumeStats, GroupList, MessageQueue, OffsetWrapper, TopicOffset, TopicStatsTable, to_vec,
};
use remoting::header::Header;
use remoting::header::offset::ConsumeStats as ConsumeStatsOf;
use remoting::header::topic::Topic;

use super::queue_question::QueueQuestion;
use crate::connection::{Request, Responder, RocketmqCaller, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;
use crate::coordinator::token_map;
use crate::coordinator::token_map::PARTS_MAX;

/// With more queues, no message times are reported: each time needs a read.
const TIMES_MAX: usize = 1_024;

/// A response being collected.
#[derive(Debug)]
pub struct StatsRequest {
    kind: StatsKind,
    /// The topic of request 300.
    topic: Box<str>,
    /// Messages per second of the topic or group.
    rate: f64,
    rows: Vec<StatsRow>,
    /// The number of unanswered queries.
    unanswered: usize,
    /// Bounds and cursors are known; only message times are missing.
    is_counted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum StatsKind {
    Topic,
    /// The topics named in the request.
    Group,
    /// The topics in which the group has an offset.
    GroupWithCursor,
    /// Groups of a topic; each row is a group, not a queue.
    Groups,
}

#[derive(Debug)]
struct StatsRow {
    /// The group of the cursor, if there are several groups.
    group: Box<str>,
    queue: MessageQueue,
    partition: PartitionId,
    bounds: PartitionBounds,
    cursor: Option<Position>,
    /// The first message that was never popped.
    popped: Option<Position>,
    /// The time of the last message that the row covers; 0 if unknown.
    time: Millis,
}

impl StatsRequest {
    fn new(kind: StatsKind, topic: &str, rows: Vec<StatsRow>) -> StatsRequest {
        StatsRequest {
            kind,
            topic: topic.into(),
            rate: 0.0,
            rows,
            unanswered: 0,
            is_counted: false,
        }
    }

    /// Records an answer: even parts are queue bounds, odd parts cursors. Returns whether it was
    /// the last.
    pub fn is_complete_with(
        &mut self,
        part: usize,
        result: &Result<CommandAnswer, Refusal>,
    ) -> bool {
        if let Some(row) = self.rows.get_mut(part / 2) {
            match result {
                Ok(CommandAnswer::Bounds(bounds)) => row.bounds = *bounds,
                Ok(CommandAnswer::Lease(LeaseAnswer::Progress { cursor, next })) => {
                    (row.cursor, row.popped) = (*cursor, *next);
                }
                // A queue deleted meanwhile counts as empty.
                Ok(_) | Err(_) => {}
            }
        }
        self.is_last()
    }

    /// Records the time of a message; returns whether it was the last.
    pub fn is_complete_with_time(&mut self, part: usize, time: Option<Millis>) -> bool {
        if let Some(row) = self.rows.get_mut(part / 2) {
            row.time = time.unwrap_or_default();
        }
        self.is_last()
    }

    fn is_last(&mut self) -> bool {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.unanswered == 0
    }

    /// Queries for the time of the newest message in each queue, or of the last one that the group
    /// consumed.
    fn times(&self) -> Vec<(usize, QueueQuestion)> {
        let end = |row: &StatsRow| match self.kind {
            StatsKind::Topic => Some(row.bounds.next),
            StatsKind::Group | StatsKind::GroupWithCursor => row.cursor,
            StatsKind::Groups => None,
        };
        let last = |(at, row): (usize, &StatsRow)| {
            let last = Position(end(row)?.0.checked_sub(1)?);
            let is_there = (row.bounds.first..row.bounds.next).contains(&last);
            is_there.then_some((at, QueueQuestion::Time(last)))
        };
        self.rows.iter().enumerate().filter_map(last).collect()
    }
}

/// A row for each queue of a topic.
fn rows_of(
    (address, count): (&Address, u32),
    group: &str,
    caller: &RocketmqCaller,
    scope: &RocketmqScope<'_, '_>,
) -> Vec<StatsRow> {
    let broker = scope.shared.settings.broker_name(caller.broker_group);
    let row = |number: u32| StatsRow {
        group: group.into(),
        queue: MessageQueue {
            broker_name: broker.to_owned(),
            queue_id: number as i32,
            topic: address.spec.name.to_string(),
        },
        partition: PartitionId::new(address.id, caller.broker_group, number),
        bounds: PartitionBounds::default(),
        cursor: None,
        popped: None,
        time: Millis(0),
    };
    (0..count).map(row).collect()
}

/// Sends queries for the rows; the request continues when all are answered.
fn ask_about_rows(
    caller: &RocketmqCaller,
    responder: Responder,
    mut stats: StatsRequest,
    questions: Vec<(usize, QueueQuestion)>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    if questions.is_empty() {
        stats_answered(caller, responder, stats, scope);
        return Ok(());
    }
    stats.unanswered = questions.len();
    let rows = stats.rows.iter();
    let partitions: Vec<PartitionId> = rows.map(|row| row.partition).collect();
    let continuation = RequestContinuation::Stats(Box::new(stats));
    let command = |token, (at, question): (usize, QueueQuestion)| {
        let part = at * 2 + usize::from(matches!(question, QueueQuestion::Cursor(_)));
        question.command(token_map::with_part(token, part), partitions[at])
    };
    let commands = |token| questions.into_iter().map(move |it| command(token, it));
    scope.ask_broker_all(caller.rights(), responder, continuation, commands)
}

/// Request 202: the bounds of a topic's queues.
pub fn topic_stats(
    caller: &RocketmqCaller,
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Topic::parse(&request.command.ext)?;
    let responder = request.responder;
    caller.authorize(Action::Read, Resource::Address(&header.topic), scope)?;
    let traffic = &scope.shared.traffic.of(caller.broker_group).topics;
    let (rows, rate) = match caller.topic(&header.topic, scope) {
        TopicLookup::Topic(address, partitions) => {
            let count = partitions.read.max(partitions.write);
            let rows = rows_of((address, count), "", caller, scope);
            (rows, traffic.sent_rate(address.id, scope.cx.now))
        }
        TopicLookup::Taken | TopicLookup::Absent => {
            let remark = format!("topic[{}] not exist", header.topic);
            return Err(RocketmqError::new(ResponseCode::TopicNotExist, remark).into());
        }
    };
    let questions = (0..rows.len()).map(|at| (at, QueueQuestion::Bounds));
    let questions = questions.collect();
    let stats = StatsRequest {
        rate,
        ..StatsRequest::new(StatsKind::Topic, "", rows)
    };
    ask_about_rows(caller, responder, stats, questions, scope)?;
    Ok(())
}

/// Request 208: the offsets of a group in the named topics, or in all topics where it has one.
/// While the group is online, only subscribed topics.
pub fn consume_stats(
    caller: &RocketmqCaller,
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumeStatsOf::parse(&request.command.ext)?;
    let responder = request.responder;
    let name: &str = &header.consumer_group;
    caller.authorize(Action::Read, Resource::Group(name), scope)?;
    let named: Vec<String> = [header.topic.as_deref(), header.topic_list.as_deref()]
        .into_iter()
        .flatten()
        .flat_map(|text| text.split(';'))
        .filter(|topic| !topic.is_empty())
        .map(str::to_owned)
        .collect();
    let kind = match named.is_empty() {
        true => StatsKind::GroupWithCursor,
        false => StatsKind::Group,
    };
    let online = scope.shared.clients.consumer_group(name);
    let wants = |topic: &str| {
        header.topic_list.is_some()
            || online.is_none_or(|group| {
                group.subscriptions.is_empty() || group.subscriptions.contains_key(topic)
            })
    };
    let mut topics = match kind {
        StatsKind::GroupWithCursor => topic::all_in(scope.cx.names, caller.broker_group)
            .filter(|(_, partitions)| !partitions.system)
            .map(|(address, _)| address.spec.name.to_string())
            .collect(),
        StatsKind::Group | StatsKind::Topic | StatsKind::Groups => named,
    };
    let may_read = |topic: &str| caller.may_read(Resource::Address(topic), scope);
    topics.retain(|topic| wants(topic) && may_read(topic));
    let group = scope.cx.names.group(name).map(|group| group.id);
    let mut rows = Vec::new();
    let mut rate = 0.0;
    if let Some(group) = group {
        let traffic = &scope.shared.traffic.of(caller.broker_group).topics;
        for topic in topics {
            if let TopicLookup::Topic(address, partitions) = caller.topic(&topic, scope) {
                // A request can name a large topic thousands of times.
                if (rows.len() + partitions.read as usize) * 2 > PARTS_MAX {
                    return Err(RocketmqError::busy("queues in one request").into());
                }
                rate += traffic.pulled_rate(address.id, group, scope.cx.now);
                rows.extend(rows_of((address, partitions.read), "", caller, scope));
            }
        }
    }
    let of_row = |at| {
        let cursor = group.map(|group| (at, QueueQuestion::Cursor(group)));
        [(at, QueueQuestion::Bounds)].into_iter().chain(cursor)
    };
    let questions = (0..rows.len()).flat_map(of_row).collect();
    let stats = StatsRequest {
        rate,
        ..StatsRequest::new(kind, "", rows)
    };
    ask_about_rows(caller, responder, stats, questions, scope)?;
    Ok(())
}

/// Request 300: the groups that have subscribed to a topic or have an offset in it.
pub fn consumers_of_topic(
    caller: &RocketmqCaller,
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = Topic::parse(&request.command.ext)?;
    let responder = request.responder;
    caller.authorize(Action::Read, Resource::Address(&header.topic), scope)?;
    let mut rows = Vec::new();
    let mut questions = Vec::new();
    if let TopicLookup::Topic(address, partitions) = caller.topic(&header.topic, scope) {
        let may_read = |name: &str| caller.may_read(Resource::Group(name), scope);
        for group in scope.cx.names.groups().filter(|it| may_read(&it.spec.name)) {
            if (rows.len() + partitions.read as usize) * 2 > PARTS_MAX {
                return Err(RocketmqError::busy("queues in one request").into());
            }
            let name = &group.spec.name;
            for row in rows_of((address, partitions.read), name, caller, scope) {
                questions.push((rows.len(), QueueQuestion::Cursor(group.id)));
                rows.push(row);
            }
        }
    }
    let stats = StatsRequest::new(StatsKind::Groups, &header.topic, rows);
    ask_about_rows(caller, responder, stats, questions, scope)?;
    Ok(())
}

/// All queries are answered: send the next ones, or the response.
pub fn stats_answered(
    caller: &RocketmqCaller,
    responder: Responder,
    mut stats: StatsRequest,
    scope: &mut RocketmqScope<'_, '_>,
) {
    if !std::mem::replace(&mut stats.is_counted, true) {
        let mut times = stats.times();
        if times.len() > TIMES_MAX {
            times.clear();
        }
        let result = ask_about_rows(caller, responder, stats, times, scope);
        responder.refuse_if_failed(result, scope.cx);
        return;
    }
    let body = match stats.kind {
        StatsKind::Topic => {
            let table: BTreeMap<_, _> = stats
                .rows
                .into_iter()
                .map(|row| {
                    let offset = TopicOffset {
                        last_update_timestamp: row.time.0 as i64,
                        max_offset: row.bounds.next.0 as i64,
                        min_offset: row.bounds.first.0 as i64,
                    };
                    (row.queue, offset)
                })
                .collect();
            to_vec(&TopicStatsTable {
                offset_table: table,
                topic_put_tps: Some(stats.rate),
            })
        }
        StatsKind::Groups => {
            let online = scope.shared.clients.consumer_groups();
            let online =
                online.filter(|(_, group)| group.subscriptions.contains_key(&*stats.topic));
            let mut names: BTreeSet<String> = online.map(|(name, _)| name.to_owned()).collect();
            let standing = stats.rows.into_iter().filter(|row| row.cursor.is_some());
            names.extend(standing.map(|row| row.group.into_string()));
            to_vec(&GroupList {
                group_list: names.into_iter().collect(),
            })
        }
        StatsKind::Group | StatsKind::GroupWithCursor => {
            let stands: BTreeSet<String> = stats
                .rows
                .iter()
                .filter(|row| row.cursor.is_some())
                .map(|row| row.queue.topic.clone())
                .collect();
            let is_named = stats.kind == StatsKind::Group;
            let table: BTreeMap<_, _> = stats
                .rows
                .into_iter()
                .filter(|row| is_named || stands.contains(&row.queue.topic))
                .map(|row| {
                    let cursor = row.cursor.unwrap_or_default().0 as i64;
                    let offset = OffsetWrapper {
                        broker_offset: row.bounds.next.0 as i64,
                        consumer_offset: cursor,
                        last_timestamp: row.time.0 as i64,
                        pull_offset: Some(row.popped.map_or(cursor, |next| next.0 as i64)),
                    };
                    (row.queue, offset)
                })
                .collect();
            to_vec(&ConsumeStats {
                consume_tps: stats.rate,
                offset_table: table,
            })
        }
    };
    responder.body(&body, scope.cx);
}
