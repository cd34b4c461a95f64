//! RocketMQ consumers: one long poll per message queue; each pull also commits the offset.

use ::remoting::body::to_vec;
use ::remoting::header::Header;
use ::remoting::header::client::UnregisterClient;
use ::remoting::header::offset::UpdateConsumerOffset;
use ::remoting::header::pull::{PullMessage, PullMessageResponse, pull_flag};
use ::remoting::message::RemotingRecords;
use ::remoting::{CommandRef, Opaque, Prefix, RequestCode, ResponseCode};

use super::CONSUMERS;
use super::setup::{VERSION, append, consumer_heartbeat, decode_all, refusal};
use crate::payload::Nanos;
use crate::tally::Tally;
use crate::worker::{BenchSession, Context};

/// How long a broker holds a pull without messages; the default of Apache's client.
const SUSPEND_MILLIS: i64 = 15_000;

/// A message queue and the next offset to read.
pub struct PullPosition {
    pub topic: String,
    pub queue_id: i32,
    pub offset: i64,
}

/// One consumer of the group.
pub struct BenchRocketmqConsumer {
    id: String,
    topics: Vec<String>,
    /// With the next offset to read. The opaque of a pull is its index here plus 1.
    queues: Vec<PullPosition>,
    messages_max: i32,
}

impl BenchRocketmqConsumer {
    pub fn new(
        id: String,
        topics: Vec<String>,
        queues: Vec<PullPosition>,
        messages_max: i32,
    ) -> BenchRocketmqConsumer {
        BenchRocketmqConsumer {
            id,
            topics,
            queues,
            messages_max: messages_max.max(1),
        }
    }

    /// Starts a pull for every queue.
    pub fn begin(&self, out: &mut Vec<u8>) -> Result<(), String> {
        (0..self.queues.len()).try_for_each(|place| self.pull(place, out))
    }

    fn pull(&self, place: usize, out: &mut Vec<u8>) -> Result<(), String> {
        let queue = &self.queues[place];
        let opaque = Opaque(place as i32 + 1);
        let prefix = Prefix::request(RequestCode::PullMessage, opaque, VERSION);
        let header = PullMessage {
            consumer_group: CONSUMERS.into(),
            topic: queue.topic.as_str().into(),
            queue_id: queue.queue_id,
            queue_offset: queue.offset,
            max_msg_nums: self.messages_max,
            sys_flag: pull_flag::COMMIT_OFFSET | pull_flag::SUSPEND | pull_flag::SUBSCRIPTION,
            commit_offset: queue.offset,
            suspend_timeout_millis: SUSPEND_MILLIS,
            subscription: Some("*".into()),
            expression_type: Some("TAG".into()),
            ..PullMessage::default()
        };
        append(prefix, &header, &[], out)
    }

    /// Handles the answer to a pull; returns the next offset.
    fn handle_pull(
        command: &CommandRef<'_>,
        offset: i64,
        now: Nanos,
        tally: &mut Tally,
    ) -> Result<i64, String> {
        use ResponseCode::{
            FlowControl, PullNotFound, PullOffsetMoved, PullRetryImmediately, Success, SystemBusy,
        };
        match command.response_code() {
            Some(Success) => {
                for record in RemotingRecords::new(command.body) {
                    let record = record.map_err(|e| e.to_string())?;
                    tally.delivered(record.body, record.reconsume_times > 0, now);
                }
            }
            Some(PullNotFound | PullRetryImmediately | PullOffsetMoved) => {}
            // The broker is overloaded; the next pull tries again.
            Some(SystemBusy | FlowControl) => return Ok(offset),
            Some(_) | None => {
                let remark = command.remark.as_deref().unwrap_or_default();
                return Err(refusal(command.code, remark));
            }
        }
        let answer = PullMessageResponse::parse(&command.ext).map_err(|e| e.to_string())?;
        Ok(answer.next_begin_offset)
    }
}

impl BenchSession for BenchRocketmqConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        decode_all(input, |command| {
            let place = usize::try_from(command.opaque.0 - 1);
            let Some(place) = place.ok().filter(|place| *place < self.queues.len()) else {
                return Ok(());
            };
            let offset = self.queues[place].offset;
            self.queues[place].offset =
                BenchRocketmqConsumer::handle_pull(command, offset, cx.now, cx.tally)?;
            self.pull(place, cx.out)
        })
    }

    fn in_flight_max(&self) -> usize {
        self.queues.len() * self.messages_max as usize
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        let prefix = Prefix::request(RequestCode::HeartBeat, Opaque(0), VERSION);
        let beat = to_vec(&consumer_heartbeat(&self.id, &self.topics));
        append(prefix, &super::setup::EmptyHeader, &beat, out).expect("a heartbeat of one group");
    }

    fn close(&mut self, out: &mut Vec<u8>) {
        for queue in &self.queues {
            let prefix = Prefix::oneway(RequestCode::UpdateConsumerOffset, Opaque(0), VERSION);
            let header = UpdateConsumerOffset {
                consumer_group: CONSUMERS.into(),
                topic: queue.topic.as_str().into(),
                queue_id: queue.queue_id,
                commit_offset: queue.offset,
            };
            append(prefix, &header, &[], out).expect("four short fields");
        }
        let prefix = Prefix::request(RequestCode::UnregisterClient, Opaque(0), VERSION);
        let header = UnregisterClient {
            client_id: self.id.as_str().into(),
            producer_group: None,
            consumer_group: Some(CONSUMERS.into()),
        };
        append(prefix, &header, &[], out).expect("three short fields");
    }
}
