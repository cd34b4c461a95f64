//! RocketMQ consumers with POP: one long poll per topic, and one acknowledgement per message, as
//! Apache's push consumer sends them. A message counts when its acknowledgement is answered.

use std::collections::HashMap;
use std::fmt::Write;

use ::remoting::header::Header;
use ::remoting::header::pop::{AckMessage, PopMessage, PopMessageResponse};
use ::remoting::message::properties::RemotingProperties;
use ::remoting::message::{RemotingRecord, RemotingRecords};
use ::remoting::{CommandRef, Opaque, Prefix, RequestCode, ResponseCode};

use super::CONSUMERS;
use super::setup::{FIRST_MESSAGE_OPAQUE, VERSION, append, decode_all, refusal};
use crate::payload::{Nanos, STAMP_BYTES};
use crate::tally::Tally;
use crate::wall_millis;
use crate::worker::{BenchSession, Context};

/// The default of Apache's push consumer.
pub const INVISIBLE_SECONDS: u64 = 60;
/// The shortest long poll that Apache's proxy allows.
pub const POLL_SECONDS: u64 = 5;
pub const ANY_QUEUE: i32 = -1;

/// What is kept of a message until its acknowledgement is answered.
pub struct PoppedStamp {
    stamp: [u8; STAMP_BYTES],
    is_redelivered: bool,
}

impl PoppedStamp {
    pub fn new(body: &[u8], is_redelivered: bool) -> PoppedStamp {
        PoppedStamp {
            stamp: body.first_chunk().copied().unwrap_or_default(),
            is_redelivered,
        }
    }

    pub fn count(&self, now: Nanos, tally: &mut Tally) {
        tally.delivered(&self.stamp, self.is_redelivered, now);
    }
}

/// One consumer of the group.
pub struct BenchPopConsumer {
    broker_name: String,
    /// The opaque of a poll is the index of its topic plus 1.
    topics: Vec<String>,
    /// The topics without a poll. They wait until at most one batch is unacknowledged.
    idle: Vec<usize>,
    batch: usize,
    /// By the opaque of the acknowledgement.
    unanswered: HashMap<i32, PoppedStamp>,
    next_opaque: i32,
    receipt: String,
}

impl BenchPopConsumer {
    pub fn new(broker_name: String, topics: Vec<String>, batch: usize) -> BenchPopConsumer {
        BenchPopConsumer {
            broker_name,
            idle: (0..topics.len()).collect(),
            topics,
            batch: batch.max(1),
            unanswered: HashMap::new(),
            next_opaque: FIRST_MESSAGE_OPAQUE as i32,
            receipt: String::new(),
        }
    }

    pub fn poll(&mut self, out: &mut Vec<u8>) -> Result<(), String> {
        while self.unanswered.len() <= self.batch
            && let Some(topic) = self.idle.pop()
        {
            let header = PopMessage {
                consumer_group: CONSUMERS.into(),
                topic: self.topics[topic].as_str().into(),
                queue_id: ANY_QUEUE,
                max_msg_nums: self.batch as i32,
                invisible_time: INVISIBLE_SECONDS as i64 * 1000,
                poll_time: POLL_SECONDS as i64 * 1000,
                born_time: wall_millis(),
                exp_type: Some("TAG".into()),
                exp: Some("*".into()),
                order: Some(false),
                ..PopMessage::default()
            };
            let opaque = Opaque(topic as i32 + 1);
            let prefix = Prefix::request(RequestCode::PopMessage, opaque, VERSION);
            append(prefix, &header, &[], out)?;
        }
        Ok(())
    }

    fn handle_batch(
        &mut self,
        topic: usize,
        command: &CommandRef<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        use ResponseCode::{PollingFull, PollingTimeout, PullNotFound, Success, SystemBusy};
        self.idle.push(topic);
        match command.response_code() {
            Some(Success) => {}
            Some(PullNotFound | PollingTimeout | PollingFull | SystemBusy) => return Ok(()),
            Some(_) | None => return Err(refused(command)),
        }
        let answer = PopMessageResponse::parse(&command.ext).map_err(|e| e.to_string())?;
        for record in RemotingRecords::new(command.body) {
            let record = record.map_err(|e| e.to_string())?;
            self.write_receipt(&answer, &record)?;
            // The record of a redelivery has the place of the original.
            let field = |index| self.receipt.split(' ').nth(index);
            let header = AckMessage {
                consumer_group: CONSUMERS.into(),
                topic: self.topic_of_receipt(topic, field(4)),
                queue_id: (field(6).and_then(|it| it.parse().ok())).unwrap_or(record.queue_id),
                extra_info: self.receipt.as_str().into(),
                offset: (field(7).and_then(|it| it.parse().ok())).unwrap_or(record.queue_offset),
            };
            let opaque = Opaque(self.next_opaque);
            let prefix = Prefix::request(RequestCode::AckMessage, opaque, VERSION);
            append(prefix, &header, &[], out)?;
            let stamp = PoppedStamp::new(record.body, record.reconsume_times > 0);
            self.unanswered.insert(opaque.0, stamp);
            self.next_opaque = opaque.0.checked_add(1).ok_or("out of opaques")?;
        }
        Ok(())
    }

    /// The mark in a receipt tells whether the message came from a retry topic.
    fn topic_of_receipt(&self, topic: usize, mark: Option<&str>) -> std::borrow::Cow<'_, str> {
        let topic = &self.topics[topic];
        match mark {
            Some("1") => format!("%RETRY%{CONSUMERS}_{topic}").into(),
            Some("2") => format!("%RETRY%{CONSUMERS}+{topic}").into(),
            Some(_) | None => topic.as_str().into(),
        }
    }

    /// The broker sends the receipt of a redelivery. Clients put the others together.
    fn write_receipt(
        &mut self,
        answer: &PopMessageResponse<'_>,
        record: &RemotingRecord<'_>,
    ) -> Result<(), String> {
        self.receipt.clear();
        if let Some(given) = RemotingProperties::new(record.properties).get("POP_CK") {
            self.receipt.push_str(given);
            return Ok(());
        }
        let starts = answer.start_offset_info.as_deref().unwrap_or_default();
        let start = starts.split(';').find_map(|entry| {
            let (queue, start) = entry.strip_prefix("0 ")?.split_once(' ')?;
            (queue.parse() == Ok(record.queue_id)).then_some(start)
        });
        write!(
            self.receipt,
            "{} {} {} {} 0 {} {} {}",
            start.ok_or("a popped message without a start offset")?,
            answer.pop_time,
            answer.invisible_time,
            answer.revive_qid,
            self.broker_name,
            record.queue_id,
            record.queue_offset
        )
        .map_err(|e| e.to_string())
    }
}

fn refused(command: &CommandRef<'_>) -> String {
    refusal(command.code, command.remark.as_deref().unwrap_or_default())
}

impl BenchSession for BenchPopConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let consumed = decode_all(input, |command| {
            if let Some(stamp) = self.unanswered.remove(&command.opaque.0) {
                stamp.count(cx.now, cx.tally);
                if command.response_code() != Some(ResponseCode::Success) {
                    cx.tally.failed(|| refused(command));
                }
                return Ok(());
            }
            match usize::try_from(command.opaque.0 - 1) {
                Ok(topic) if topic < self.topics.len() => self.handle_batch(topic, command, cx.out),
                Ok(_) | Err(_) => Ok(()),
            }
        })?;
        self.poll(cx.out)?;
        Ok(consumed)
    }

    fn in_flight_max(&self) -> usize {
        self.topics.len() * self.batch
    }

    /// POP needs no membership of the group, and the polls keep the connection open.
    fn heartbeat(&mut self, _: &mut Vec<u8>) {}

    fn close(&mut self, _: &mut Vec<u8>) {}
}
