//! Asks the broker about each of many queues, for the requests 202, 208, 300, 303 and 317.
//!
//! The first step finds the bounds and cursors. The second reads the messages whose times the response shows.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::command_batch::{Command, LeaseAnswer, LeaseCommand, PartitionRead};
use broker::event::{CommandAnswer, PartitionBounds};
use broker::id::{BrokerGroup, ConsumerGroupId, Millis, PartitionId, Position, Token};
use broker::offsets::SURE_HOLE_MIN;
use broker::refusal::Refusal;
use broker::topology::Address;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic;
use gateway::frontend::Context;
use remoting::body::{ConsumeTimeSpan, MessageQueue, OffsetWrapper, to_vec};

use super::stats;
use crate::connection::{Responder, RocketmqScope};
use crate::coordinator::pending::RequestContinuation;
use crate::coordinator::token_map;
use crate::tools::queues;

/// The messages that one request may read. A survey that needs more reports no times.
pub const READS_MAX: usize = 1024;

/// The messages of a queue whose times are reported.
const CONSUMED: usize = 0;
const UNCONSUMED: usize = 1;
const OLDEST: usize = 2;
pub const NEWEST: usize = 3;
pub const TIMES: usize = 4;

/// A queue as one group reads it.
#[derive(Debug)]
pub struct SurveyedQueue {
    pub group: Arc<str>,
    pub topic: Arc<str>,
    pub partition: PartitionId,
    pub cursor: Option<Position>,
    /// The first message that was never popped.
    popped: Option<Position>,
    pub bounds: PartitionBounds,
    pub times: [Option<Millis>; TIMES],
}

/// A `rate` is in messages per second.
#[derive(Debug)]
pub enum SurveyPurpose {
    /// Request 202.
    Topic { rate: f64 },
    /// Request 208. Unless it names its topics, it shows those in which the group has an offset.
    Group { rate: f64, names_topics: bool },
    /// Request 300, with its topic.
    Consumers(Box<str>),
    /// Request 303.
    TimeSpans,
    /// Request 317.
    Progress,
}

#[derive(Debug)]
pub struct QueueSurvey {
    purpose: SurveyPurpose,
    rows: Vec<SurveyedQueue>,
    /// The questions of the current step with their rows. The part of a token is an index into them.
    asked: Vec<(usize, Question)>,
    unanswered: usize,
}

#[derive(Clone, Copy, Debug)]
enum Question {
    Bounds,
    Cursor(ConsumerGroupId),
    /// One of the row's times: that of the message at this offset.
    Time(usize, Position),
}

impl SurveyedQueue {
    /// The first `count` queues of a topic in a broker group.
    pub fn all(
        group: &Arc<str>,
        topic: &Address,
        broker: BrokerGroup,
        count: u32,
    ) -> impl Iterator<Item = SurveyedQueue> {
        (0..count).map(move |number| SurveyedQueue {
            group: Arc::clone(group),
            topic: Arc::clone(&topic.spec.name),
            partition: PartitionId::new(topic.id, broker, number),
            cursor: None,
            popped: None,
            bounds: PartitionBounds::default(),
            times: [None; TIMES],
        })
    }

    /// The offset of one of its messages, if that is stored.
    fn offset(&self, which: usize) -> Option<Position> {
        let PartitionBounds {
            first, last, next, ..
        } = self.bounds;
        let offset = match which {
            CONSUMED => {
                Position(self.cursor.filter(|it| *it <= next)?.0.checked_sub(1)?).min(last?)
            }
            UNCONSUMED => self.cursor.unwrap_or_default().max(first),
            OLDEST => first,
            _ => last?,
        };
        (first..next).contains(&offset).then_some(offset)
    }

    pub fn queue(&self, broker: &str) -> MessageQueue {
        MessageQueue {
            broker_name: broker.to_owned(),
            queue_id: topic::queue_id(self.partition.number),
            topic: self.topic.to_string(),
        }
    }

    /// The messages from an offset on. As in Apache's broker, those that retention has removed count.
    fn lag_from(&self, offset: Position) -> u64 {
        let removed = self.bounds.first.0.saturating_sub(offset.0);
        self.bounds.estimate_from(offset) + if removed < SURE_HOLE_MIN { removed } else { 0 }
    }

    /// Tools subtract the group's offset from the others, so these leave out the holes that follow it.
    pub fn progress(&self) -> OffsetWrapper {
        let start = self.bounds.start_if_fewer(u64::MAX);
        let cursor = self.cursor.or(start).unwrap_or_default();
        let end = cursor.0 + self.lag_from(cursor);
        let popped = self.popped.map(|it| end.saturating_sub(self.lag_from(it)));
        OffsetWrapper {
            broker_offset: end.min(self.bounds.next.0) as i64,
            consumer_offset: cursor.0 as i64,
            last_timestamp: self.times[CONSUMED].unwrap_or_default().0 as i64,
            pull_offset: Some(popped.unwrap_or(0).max(cursor.0) as i64),
        }
    }

    pub fn time_span(&self, broker: &str, now: Millis) -> ConsumeTimeSpan {
        let time = |which: usize| self.times[which].map_or(-1, |time| time.0 as i64);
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
    pub fn new(purpose: SurveyPurpose, rows: Vec<SurveyedQueue>) -> QueueSurvey {
        QueueSurvey {
            purpose,
            rows,
            asked: Vec::new(),
            unanswered: 0,
        }
    }

    /// Asks the questions of the next step. If there are none, it answers the request.
    pub fn advance(
        mut self,
        responder: Responder,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RocketmqError> {
        self.asked = match self.asked.first() {
            None => self.offset_questions(scope.cx),
            Some((_, Question::Bounds | Question::Cursor(_))) => self.time_questions(),
            Some((_, Question::Time(..))) => Vec::new(),
        };
        if self.asked.is_empty() {
            responder.body(&self.body(scope), scope.cx);
            return Ok(());
        }
        self.unanswered = self.asked.len();
        let asked = self.asked.iter();
        let asked = Vec::from_iter(asked.map(|(row, it)| (self.rows[*row].partition, *it)));
        let commands = |token| {
            let parts = asked.into_iter().enumerate();
            parts.map(move |(at, (queue, it))| it.command(token_map::with_part(token, at), queue))
        };
        let continuation = RequestContinuation::Queues(Box::new(self));
        scope.ask_broker_all(responder, continuation, commands)
    }

    /// Records an answer; returns whether it was the last of its step.
    pub fn is_complete_with(
        &mut self,
        part: usize,
        result: &Result<CommandAnswer, Refusal>,
    ) -> bool {
        let row = &mut self.rows[self.asked[part].0];
        match result {
            Ok(CommandAnswer::Bounds(bounds)) => row.bounds = *bounds,
            Ok(CommandAnswer::Lease(LeaseAnswer::Progress { cursor, next })) => {
                (row.cursor, row.popped) = (*cursor, *next);
            }
            // A queue that was deleted meanwhile counts as empty.
            Ok(_) | Err(_) => {}
        }
        self.is_last()
    }

    /// Records the time of a message; returns whether it was the last.
    pub fn is_complete_with_time(&mut self, part: usize, time: Option<Millis>) -> bool {
        if let (row, Question::Time(which, _)) = self.asked[part] {
            self.rows[row].times[which] = time;
        }
        self.is_last()
    }

    fn is_last(&mut self) -> bool {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.unanswered == 0
    }

    fn offset_questions(&self, cx: &Context<'_>) -> Vec<(usize, Question)> {
        let mut questions = Vec::new();
        for (at, row) in self.rows.iter().enumerate() {
            if !matches!(self.purpose, SurveyPurpose::Consumers(_)) {
                questions.push((at, Question::Bounds));
            }
            if !matches!(self.purpose, SurveyPurpose::Topic { .. })
                && let Some(group) = cx.names.group(&row.group)
            {
                questions.push((at, Question::Cursor(group.id)));
            }
        }
        questions
    }

    fn time_questions(&self) -> Vec<(usize, Question)> {
        let wanted: &[usize] = match self.purpose {
            SurveyPurpose::Topic { .. } => &[NEWEST],
            SurveyPurpose::Group { .. } | SurveyPurpose::Progress => &[CONSUMED],
            SurveyPurpose::TimeSpans => &[CONSUMED, UNCONSUMED, OLDEST, NEWEST],
            SurveyPurpose::Consumers(_) => &[],
        };
        let mut questions = Vec::new();
        for (at, row) in self.rows.iter().enumerate() {
            let question = |which: &usize| Some((at, Question::Time(*which, row.offset(*which)?)));
            questions.extend(wanted.iter().filter_map(question));
        }
        if questions.len() > READS_MAX {
            questions.clear();
        }
        questions
    }

    fn body(&self, scope: &RocketmqScope<'_, '_>) -> Vec<u8> {
        let rows = &self.rows;
        let broker = scope.shared.settings.broker_name(scope.caller.broker_group);
        match self.purpose {
            SurveyPurpose::Topic { rate } => stats::topic_body(rows, broker, rate),
            SurveyPurpose::Group { rate, names_topics } => {
                let used =
                    BTreeSet::from_iter(rows.iter().filter_map(|it| it.cursor.map(|_| &it.topic)));
                let shown = rows
                    .iter()
                    .filter(|it| names_topics || used.contains(&it.topic));
                to_vec(&stats::progress(shown, broker, rate))
            }
            SurveyPurpose::Consumers(ref topic) => stats::consumers_body(rows, topic, scope),
            SurveyPurpose::TimeSpans => queues::time_spans_body(rows, broker, scope.cx.now),
            SurveyPurpose::Progress => queues::progress_body(rows, broker, scope),
        }
    }
}

impl Question {
    fn command(self, token: Token, partition: PartitionId) -> Command {
        match self {
            Question::Bounds => Command::Bounds { token, partition },
            Question::Cursor(group) => Command::from(LeaseCommand::Progress {
                token,
                group,
                partition,
            }),
            Question::Time(_, offset) => {
                let read = read_one(partition, offset);
                Command::Read { token, read }
            }
        }
    }
}

/// Reads the message at an offset, without waiting for one.
pub fn read_one(partition: PartitionId, offset: Position) -> PartitionRead {
    PartitionRead {
        group: None,
        partition,
        offset,
        messages_max: 1,
        bytes_max: 1,
        tags: None,
        filter: None,
        wait_until: None,
    }
}

#[cfg(test)]
mod tests {
    use broker::id::AddressId;

    use super::*;

    #[test]
    fn differences_of_offsets_leave_out_a_hole() {
        const T: u64 = 1_274_688_000_000_000;
        for (case, (first, last, next, messages), cursor, popped, expected) in [
            ("no hole", (10, 99, 100, 90), 4, 20, (96, 16)),
            ("before it", (0, T + 4, T + 5, 105), 40, T + 2, (65, 62)),
            ("after it", (0, T + 4, T + 5, 105), T + 1, T + 2, (4, 1)),
            ("nothing follows it", (0, 99, T, 100), 40, 40, (60, 0)),
            (
                "trimmed beyond it",
                (T + 2, T + 4, T + 5, 3),
                40,
                40,
                (3, 0),
            ),
        ] {
            let queue = SurveyedQueue {
                group: "group".into(),
                topic: "topic".into(),
                partition: PartitionId::new(AddressId(1), BrokerGroup::FIRST, 0),
                cursor: Some(Position(cursor)),
                popped: Some(Position(popped)),
                bounds: PartitionBounds {
                    first: Position(first),
                    last: Some(Position(last)),
                    next: Position(next),
                    messages,
                    ..PartitionBounds::default()
                },
                times: [None; TIMES],
            };
            let (shown, cursor) = (queue.progress(), cursor as i64);
            assert_eq!(shown.consumer_offset, cursor, "{case}");
            let inflight = shown.pull_offset.unwrap() - cursor;
            assert_eq!((shown.broker_offset - cursor, inflight), expected, "{case}");
        }
    }
}
