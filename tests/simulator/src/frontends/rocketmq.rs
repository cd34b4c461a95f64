//! A RocketMQ client: it sends, pulls, and commits the offsets of its group.

use std::collections::BTreeMap;

use gateway::frontend::Protocol;
use remoting::client::RemotingClient;
use remoting::message::RemotingRecords;
use remoting::{RequestCode, ResponseCode, Version};

use super::super::failure::{SimFailure, SimResult, ensure};
use super::super::judge::SenderId;
use super::client::{SimClient, SimContext, unexpected};
use super::message::{PARTITIONS, ScenarioQueue, TICKS, number_of};
use super::rocketmq_actions::PULL_NO_WAIT;
use super::rocketmq_half_messages::SimHalfMessage;

pub(super) const CLIENT: &str = "a RocketMQ client";
/// Maximum number of pending requests.
const REQUESTS_MAX: usize = 12;
/// Number of queries by key at the end of the scenario.
const QUERIES_AT_END: usize = 8;

/// A pending request.
#[derive(Clone, Copy, Debug)]
pub(super) enum SimRocketmqRequest {
    Heartbeat,
    /// The first message, which creates the topic. No queue is bound to it yet.
    CreateTopic(u64),
    Send {
        number: u64,
        partition: u32,
    },
    SendHalf {
        number: u64,
    },
    EndTransaction {
        number: u64,
    },
    Pull {
        partition: u32,
        offset: u64,
        /// The offset after the last message that was known when the request was sent.
        end: u64,
    },
    CommitOffset {
        partition: u32,
        place: usize,
    },
    QueryOffset {
        partition: u32,
        since: usize,
    },
    MaxOffset {
        end: u64,
    },
    /// Query for a confirmed message by its key.
    QueryByKey {
        number: u64,
    },
}

pub(super) struct SimRocketmqClient {
    pub group: u64,
    /// Half messages without an answered decision. They survive reconnects.
    pub half_messages: BTreeMap<u64, SimHalfMessage>,
    pub pending: BTreeMap<i32, SimRocketmqRequest>,
    is_open: bool,
    client: RemotingClient,
    pub sender: Option<SenderId>,
    /// The next offset to read.
    pub next: [u64; PARTITIONS as usize],
    /// Its own confirmed messages. Their keys are their numbers.
    pub confirmed: Vec<u64>,
    /// Reads the partitions from the beginning to the end.
    reads_all: bool,
}

impl SimRocketmqClient {
    pub fn new(group: u64) -> SimRocketmqClient {
        SimRocketmqClient {
            group,
            half_messages: BTreeMap::new(),
            pending: BTreeMap::new(),
            is_open: false,
            client: RemotingClient::new(Version::V5_3_3),
            sender: None,
            next: [0; PARTITIONS as usize],
            confirmed: Vec::new(),
            reads_all: false,
        }
    }

    pub fn group(&self) -> String {
        format!("G{}", self.group)
    }

    /// Name of its producer group.
    pub fn producer_group(&self) -> String {
        format!("PG{}", self.group)
    }

    pub fn request(
        &mut self,
        ask: SimRocketmqRequest,
        code: RequestCode,
        fields: &[(&str, &str)],
        body: &[u8],
        context: &mut SimContext<'_>,
    ) {
        let opaque = (self.client).request_fields(code, fields, body, context.out);
        self.pending.insert(opaque.0, ask);
    }

    /// Sends a request that is not answered.
    pub fn send_oneway(
        &mut self,
        code: RequestCode,
        fields: &[(&str, &str)],
        context: &mut SimContext<'_>,
    ) {
        self.client.oneway(code, fields, &[], context.out);
    }

    fn on_response(
        &mut self,
        answer: &SimRocketmqResponse,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let Some(ask) = self.pending.remove(&answer.opaque) else {
            return Err(unexpected(CLIENT, answer));
        };
        let code = |code: ResponseCode| answer.code == code.to_wire();
        let is_refused = code(ResponseCode::SystemBusy) || code(ResponseCode::ServiceNotAvailable);
        match ask {
            SimRocketmqRequest::Heartbeat if answer.code == 0 => {
                self.is_open = true;
                self.resend_decisions(context);
                Ok(())
            }
            SimRocketmqRequest::CreateTopic(number) if answer.code == 0 => context
                .partitions
                .answered(number, 0, answer.number("queueOffset")?),
            SimRocketmqRequest::Send { number, partition } if answer.code == 0 => {
                context.counters.count("RocketMQ answer");
                let told = answer.number("queueId")?;
                ensure(told == u64::from(partition), || {
                    format!("{ask:?}: {answer:?}")
                })?;
                context.queues.confirmed(number, &[ScenarioQueue::Notes])?;
                self.confirmed.push(number);
                context
                    .partitions
                    .answered(number, partition, answer.number("queueOffset")?)
            }
            SimRocketmqRequest::Send { number, .. } if is_refused => {
                context.counters.count("RocketMQ refusal");
                context.partitions.refused(number)?;
                context.queues.refused(number)
            }
            SimRocketmqRequest::SendHalf { number } if answer.code == 0 || is_refused => {
                self.half_stored(number, answer, context)
            }
            SimRocketmqRequest::EndTransaction { number } if answer.code == 0 => {
                self.on_decided(number, context)
            }
            // The client retries.
            SimRocketmqRequest::EndTransaction { .. } if is_refused => Ok(()),
            SimRocketmqRequest::Pull {
                partition, offset, ..
            } if answer.code == 0 => {
                context.counters.count("RocketMQ read");
                let next = check_pull(answer, partition, offset, context)?;
                self.next[partition as usize] = next;
                if self.reads_all {
                    self.pull_from(partition, next, PULL_NO_WAIT, context);
                }
                Ok(())
            }
            SimRocketmqRequest::Pull { offset, end, .. } if code(ResponseCode::PullNotFound) => {
                ensure(offset >= end, || format!("{ask:?}: {answer:?}"))
            }
            SimRocketmqRequest::Pull { offset, end, .. } if code(ResponseCode::PullOffsetMoved) => {
                ensure(offset > end, || format!("{ask:?}: {answer:?}"))
            }
            SimRocketmqRequest::CommitOffset { partition, place } if answer.code == 0 => {
                context.counters.count("RocketMQ offset kept");
                context
                    .partitions
                    .offset_acknowledged((self.group, partition, place));
                Ok(())
            }
            SimRocketmqRequest::QueryOffset { partition, since } if answer.code == 0 => {
                let offset = answer.number("offset")?;
                let mut check = |offset| {
                    let places = since..=usize::MAX;
                    let partitions = &mut context.partitions;
                    partitions.check_group_offset(self.group, partition, places, offset)
                };
                // A group without an offset starts at the first message.
                if offset == 0 && check(None).is_ok() {
                    return Ok(());
                }
                check(Some(offset))
            }
            SimRocketmqRequest::QueryOffset { partition, since }
                if code(ResponseCode::QueryNotFound) =>
            {
                context.partitions.check_group_offset(
                    self.group,
                    partition,
                    since..=usize::MAX,
                    None,
                )
            }
            SimRocketmqRequest::MaxOffset { end } if answer.code == 0 => {
                let told = answer.number("offset")?;
                ensure(told >= end, || format!("{ask:?}: {answer:?}"))
            }
            SimRocketmqRequest::QueryByKey { number } if answer.code == 0 => {
                context.counters.count("RocketMQ message by key");
                check_query(answer, number, context)
            }
            ask => Err(unexpected(CLIENT, (ask, answer))),
        }
    }
}

/// The answer must contain only the message with this key, at its offset.
fn check_query(
    answer: &SimRocketmqResponse,
    number: u64,
    context: &mut SimContext<'_>,
) -> SimResult {
    let records: Result<Vec<_>, _> = RemotingRecords::new(&answer.body).collect();
    let records = records.map_err(|broken| unexpected(CLIENT, broken))?;
    let [record] = &records[..] else {
        return Err(unexpected(CLIENT, (number, records.len())));
    };
    ensure(number_of(record.body) == Some(number), || {
        format!("another message than {number} is found by its key")
    })?;
    let (partition, offset) = (record.queue_id as u32, record.queue_offset as u64);
    context.partitions.check_offset(partition, offset, number)
}

/// A received command.
#[derive(Debug)]
pub(super) struct SimRocketmqResponse {
    pub code: i32,
    pub opaque: i32,
    pub fields: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl SimRocketmqResponse {
    pub fn text(&self, field: &str) -> &str {
        self.fields.get(field).map_or("", String::as_str)
    }

    pub fn number(&self, field: &str) -> SimResult<u64> {
        let text = self.fields.get(field).and_then(|text| text.parse().ok());
        text.ok_or_else(|| unexpected(CLIENT, (field, self)))
    }
}

/// Checks the messages of a pull. Returns the next offset.
fn check_pull(
    answer: &SimRocketmqResponse,
    partition: u32,
    offset: u64,
    context: &mut SimContext<'_>,
) -> SimResult<u64> {
    let mut next = offset;
    for record in RemotingRecords::new(&answer.body) {
        let record = record.map_err(|broken| unexpected(CLIENT, broken))?;
        let place = (record.queue_id, record.queue_offset);
        ensure(place == (partition as i32, next as i64), || {
            format!("{place:?} comes where {next} of {partition} is due")
        })?;
        let Some(number) = number_of(record.body) else {
            return Err(unexpected(CLIENT, "other bytes than were sent"));
        };
        context.partitions.check_offset(partition, next, number)?;
        // The copies in the partition and in the queue are stored atomically.
        if let Some(copy) = context
            .queues
            .copies
            .get_mut(&(ScenarioQueue::Notes, number))
        {
            copy.confirm();
        }
        next += 1;
    }
    ensure(
        next > offset && answer.number("nextBeginOffset")? == next,
        || format!("read {offset}..{next} of {partition}: {:?}", answer.fields),
    )?;
    Ok(next)
}

impl SimClient for SimRocketmqClient {
    fn wire(&self) -> Protocol {
        Protocol::Rocketmq
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        self.client = RemotingClient::new(Version::V5_3_3);
        self.sender = Some(context.queues.sender());
        let body = format!(
            r#"{{"clientID":"c{0}","producerDataSet":[{{"groupName":"PG{0}"}}],"consumerDataSet":[{{
            "groupName":"G{0}","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",
            "consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET","subscriptionDataSet":[{{
            "topic":"{TICKS}","subString":"*","subVersion":1,"expressionType":"TAG"}}]}}]}}"#,
            self.group
        );
        self.request(
            SimRocketmqRequest::Heartbeat,
            RequestCode::HeartBeat,
            &[],
            body.as_bytes(),
            context,
        );
    }

    fn is_open(&self) -> bool {
        self.is_open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        if self.pending.len() >= REQUESTS_MAX {
            return;
        }
        match context.rng.below(100) {
            0..36 => {
                for _ in 0..1 + context.rng.below(4) {
                    self.send(context);
                }
            }
            36..40 => self.send_half(context),
            40..48 => self.decide(context),
            48..70 => self.pull(context),
            70..82 => self.commit_offset(context),
            82..92 => self.query_offset(context),
            92..96 => self.query(context),
            _ => self.query_max_offset(context),
        }
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        let mut all = Vec::new();
        self.client.receive(bytes, |command| {
            let fields = command.ext.iter();
            let received = SimRocketmqResponse {
                code: command.code,
                opaque: command.opaque.0,
                fields: fields
                    .map(|(key, value)| (key.into_owned(), value.into_owned()))
                    .collect(),
                body: command.body.to_vec(),
            };
            all.push((command.is_response(), received));
            Ok::<_, SimFailure>(())
        })?;
        for (is_answer, received) in all {
            // The broker also sends requests: checks of half messages, and changes of the consumer
            // group.
            if is_answer {
                self.on_response(&received, context)?;
            } else if received.code == RequestCode::CheckTransactionState.to_wire() {
                self.on_check(&received, context)?;
            }
        }
        Ok(())
    }

    /// RocketMQ clients close the connection without a closing command.
    fn is_done(&self) -> bool {
        false
    }

    fn disconnected(&mut self, _scene: &mut SimContext<'_>) {
        self.is_open = false;
        self.pending.clear();
    }

    fn unanswered(&self) -> Option<String> {
        (!self.pending.is_empty()).then(|| format!("{:?}", self.pending))
    }

    /// It reads only partitions.
    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        Vec::new()
    }

    fn drain_queues(&mut self, context: &mut SimContext<'_>) {
        self.reads_all = true;
        for partition in 0..PARTITIONS {
            self.pull_from(partition, 0, PULL_NO_WAIT, context);
        }
        for _ in 0..QUERIES_AT_END {
            self.query(context);
        }
    }

    fn settle_all(&mut self, _scene: &mut SimContext<'_>) -> bool {
        false
    }

    fn finish(&mut self, _scene: &mut SimContext<'_>) {}
}
