//! Consumers over gRPC: one long poll per topic. A message counts when its acknowledgement is answered.

use std::collections::VecDeque;
use std::net::SocketAddr;

use super::http2::{BenchHttp2, messages};
use super::protobuf::{BenchProto, bytes, number, proto};
use super::{HEARTBEAT, check, code, connect, resource, seconds};
use crate::options::BenchOptions;
use crate::rocketmq::CONSUMERS;
use crate::rocketmq::popping::{ANY_QUEUE, INVISIBLE_SECONDS, POLL_SECONDS, PoppedStamp};
use crate::worker::{BenchConnection, BenchSession, Context};

const RECEIVE: &str = "/apache.rocketmq.v2.MessagingService/ReceiveMessage";
const ACK: &str = "/apache.rocketmq.v2.MessagingService/AckMessage";
const SIMPLE_CONSUMER: u64 = 3;
const TAG: u64 = 1;
const MESSAGE_NOT_FOUND: u64 = 40_401;
const TOO_MANY_REQUESTS: u64 = 42_900;

enum BenchGrpcCall {
    /// With the index of its topic.
    Receive(usize),
    Ack(Vec<PoppedStamp>),
    Other,
}

/// The requests for one topic.
struct BenchGrpcTopic {
    receive: BenchProto,
    /// Without entries.
    ack: BenchProto,
}

/// One consumer of the group.
struct BenchGrpcConsumer {
    http: BenchHttp2<BenchGrpcCall>,
    topics: Vec<BenchGrpcTopic>,
    /// The topics without a poll. They wait until at most one batch is unacknowledged.
    idle: Vec<usize>,
    /// Acknowledgements that wait for a free stream.
    acks: VecDeque<(BenchProto, Vec<PoppedStamp>)>,
    unacknowledged: usize,
    batch: usize,
    ack_every: usize,
}

pub fn consumer(
    target: SocketAddr,
    client: String,
    broker_name: &str,
    topics: &[String],
    options: &BenchOptions,
) -> Result<BenchConnection, String> {
    let all = proto().number(1, TAG).bytes(2, "*");
    let of_group = proto().bytes(1, resource(CONSUMERS));
    let subscription = topics.iter().fold(of_group.clone(), |subscription, topic| {
        subscription.bytes(2, proto().bytes(1, resource(topic)).bytes(2, &all))
    });
    let subscription = subscription.bytes(5, seconds(POLL_SECONDS));
    let settings = proto().number(1, SIMPLE_CONSUMER).bytes(6, subscription);
    let (mut socket, http) = connect(target, client, settings, BenchGrpcCall::Other)?;
    let batch = usize::from(options.prefetch().max(1));
    let requests = |topic: &String| {
        let queue = (proto().bytes(1, resource(topic)))
            .number(2, i64::from(ANY_QUEUE) as u64)
            .bytes(4, proto().bytes(1, broker_name));
        BenchGrpcTopic {
            receive: (of_group.clone().bytes(2, queue).bytes(3, &all))
                .number(4, batch as u64)
                .bytes(5, seconds(INVISIBLE_SECONDS))
                .bytes(7, seconds(POLL_SECONDS)),
            ack: of_group.clone().bytes(2, resource(topic)),
        }
    };
    let mut session = BenchGrpcConsumer {
        http,
        topics: topics.iter().map(requests).collect(),
        idle: (0..topics.len()).collect(),
        acks: VecDeque::new(),
        unacknowledged: 0,
        batch,
        ack_every: options.ack_every as usize,
    };
    session.start_calls(&mut socket.out);
    BenchConnection::new(socket, Box::new(session))
}

impl BenchGrpcConsumer {
    fn start_calls(&mut self, out: &mut Vec<u8>) {
        while self.http.has_room() {
            if let Some((request, stamps)) = self.acks.pop_front() {
                let call = BenchGrpcCall::Ack(stamps);
                self.http.call(ACK, call, &[&request.0], out);
            } else if self.unacknowledged <= self.batch
                && let Some(topic) = self.idle.pop()
            {
                let request = &self.topics[topic].receive;
                let call = BenchGrpcCall::Receive(topic);
                self.http.call(RECEIVE, call, &[&request.0], out);
            } else {
                return;
            }
        }
    }
}

/// The messages in the responses to a receive.
fn received(body: &[u8]) -> Result<Vec<&[u8]>, String> {
    let status = messages(body).find(|response| code(response) != 0);
    if !matches!(
        status.map(code),
        Some(MESSAGE_NOT_FOUND | TOO_MANY_REQUESTS)
    ) {
        check(status)?;
    }
    let found = messages(body).filter_map(|response| bytes(response, 2));
    Ok(found.collect())
}

/// Adds the entries for `received` to an acknowledgement.
fn acknowledge(mut request: BenchProto, received: &[&[u8]]) -> (BenchProto, Vec<PoppedStamp>) {
    let mut stamps = Vec::with_capacity(received.len());
    for message in received {
        let system = bytes(message, 3).unwrap_or_default();
        let [id, receipt] = [3, 12].map(|field| bytes(system, field).unwrap_or_default());
        let entry = BenchProto(Vec::with_capacity(id.len() + receipt.len() + 8));
        request = request.bytes(3, entry.bytes(1, id).bytes(2, receipt));
        let body = bytes(message, 4).unwrap_or_default();
        stamps.push(PoppedStamp::new(body, number(system, 16) > 1));
    }
    (request, stamps)
}

impl BenchSession for BenchGrpcConsumer {
    fn receive(&mut self, input: &[u8], cx: Context<'_>) -> Result<usize, String> {
        let consumed = self.http.receive(input, cx.out, |call, body| {
            match call {
                BenchGrpcCall::Receive(topic) => {
                    let batch = received(body)?;
                    self.unacknowledged += batch.len();
                    let ack = |some| acknowledge(self.topics[topic].ack.clone(), some);
                    self.acks.extend(batch.chunks(self.ack_every).map(ack));
                    self.idle.push(topic);
                }
                BenchGrpcCall::Ack(stamps) => {
                    self.unacknowledged -= stamps.len();
                    stamps
                        .iter()
                        .for_each(|stamp| stamp.count(cx.now, cx.tally));
                    if let Err(why) = check(messages(body).next()) {
                        cx.tally.failed(|| why);
                    }
                }
                BenchGrpcCall::Other => {}
            }
            Ok(())
        })?;
        self.start_calls(cx.out);
        Ok(consumed)
    }

    fn in_flight_max(&self) -> usize {
        self.topics.len() * self.batch
    }

    fn heartbeat(&mut self, out: &mut Vec<u8>) {
        if self.http.has_room() {
            let beat = proto().bytes(1, resource(CONSUMERS));
            let beat = beat.number(2, SIMPLE_CONSUMER);
            (self.http).call(HEARTBEAT, BenchGrpcCall::Other, &[&beat.0], out);
        }
    }

    fn close(&mut self, _: &mut Vec<u8>) {}
}
