//! An AMQP client that reads a stream, and continues after its last offset when it reconnects.

use amqp::client::{AmqpClient, AmqpClientOptions, declare_with, qos};
use amqp::{AmqpEvent, ChannelNumber, DeliveryTag, Method, Table, TableRef, encode};
use gateway::frontend::Protocol;

use super::super::failure::{SimResult, ensure};
use super::amqp::{SimAmqpPhase, SimAmqpRequest, SimAmqpSession};
use super::client::{SimClient, SimContext, unexpected};
use super::harness::VHOST;
use super::message::{STORY, STORY_PARTITION, ScenarioQueue, check_body};

const CLIENT: &str = "a reader of the stream";
const PREFETCH_MAX: u64 = 40;

pub(super) struct SimStreamReader {
    client: AmqpClient,
    session: SimStreamSession,
}

/// State of one connection, and how far the client has read.
struct SimStreamSession {
    phase: SimAmqpPhase,
    /// The offset of the next message.
    next_offset: u64,
    prefetch: u16,
    /// Delivery tags that are not acknowledged.
    unsettled: Vec<u64>,
}

impl SimStreamReader {
    pub fn new() -> SimStreamReader {
        SimStreamReader {
            client: AmqpClient::connect(AmqpClientOptions::default(), &mut Vec::new()),
            session: SimStreamSession {
                phase: SimAmqpPhase::Disconnected,
                next_offset: 0,
                prefetch: 0,
                unsettled: Vec::new(),
            },
        }
    }
}

impl SimStreamSession {
    /// Starts to read when the connection is open.
    fn consume(&mut self, context: &mut SimContext<'_>) {
        self.prefetch = 1 + context.rng.below(PREFETCH_MAX) as u16;
        let arguments = Table::new()
            .with("x-stream-offset", self.next_offset as i64)
            .to_bytes();
        let consume = Method::BasicConsume {
            queue: STORY,
            consumer_tag: "reader",
            no_local: false,
            no_ack: false,
            exclusive: false,
            nowait: false,
            arguments: TableRef::parse(&arguments).expect("just written"),
        };
        for method in [Method::ChannelOpen, qos(self.prefetch, false), consume] {
            encode::method(context.out, ChannelNumber(1), &method);
        }
    }

    fn event(&mut self, event: &AmqpEvent<'_>, context: &mut SimContext<'_>) -> SimResult {
        match event {
            _ if self.phase == SimAmqpPhase::Closed => {}
            AmqpEvent::Method { method, .. } => match method {
                Method::ConnectionStart { .. }
                | Method::ConnectionTune { .. }
                | Method::ChannelOpenOk
                | Method::BasicQosOk => {}
                Method::ConnectionOpenOk => self.consume(context),
                Method::BasicConsumeOk { .. } => self.phase = SimAmqpPhase::Open,
                Method::ConnectionClose { .. } => self.phase = SimAmqpPhase::Closed,
                _ => return Err(unexpected(CLIENT, method)),
            },
            AmqpEvent::Content(content) => {
                let Method::BasicDeliver {
                    delivery_tag,
                    redelivered: false,
                    ..
                } = content.method
                else {
                    return Err(unexpected(CLIENT, content.method));
                };
                let headers = content.properties.to_properties().headers;
                let offset = headers.and_then(|headers| headers.find("x-stream-offset")?.as_int());
                let expected = self.next_offset as i64;
                ensure(offset == Some(expected), || {
                    format!("{CLIENT} gets {offset:?}, not {expected}")
                })?;
                let number = check_body(content.body)?;
                (context.partitions).check_offset(STORY_PARTITION, self.next_offset, number)?;
                self.next_offset += 1;
                self.unsettled.push(delivery_tag.0);
                ensure(self.unsettled.len() <= usize::from(self.prefetch), || {
                    format!("{CLIENT} gets more than {}", self.prefetch)
                })?;
                context.counters.count("AMQP stream");
            }
            AmqpEvent::Heartbeat => {}
            AmqpEvent::ProtocolHeader(_)
            | AmqpEvent::MessageTooLarge(_)
            | AmqpEvent::Suspended(_)
            | AmqpEvent::Malformed(_) => return Err(unexpected(CLIENT, event)),
        }
        Ok(())
    }

    /// Settles its first deliveries, up to this one.
    fn settle(&mut self, last: usize, context: &mut SimContext<'_>) {
        let delivery_tag = DeliveryTag(self.unsettled[last]);
        self.unsettled.drain(..=last);
        let method = match context.once_in(3) {
            true => Method::BasicNack {
                delivery_tag,
                multiple: true,
                requeue: context.once_in(2),
            },
            false => Method::BasicAck {
                delivery_tag,
                multiple: true,
            },
        };
        encode::method(context.out, ChannelNumber(1), &method);
    }
}

impl SimClient for SimStreamReader {
    fn wire(&self) -> Protocol {
        Protocol::Amqp
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        let options = AmqpClientOptions {
            vhost: VHOST.into(),
            ..AmqpClientOptions::default()
        };
        self.client = AmqpClient::connect(options, context.out);
        self.session.phase = SimAmqpPhase::Opening;
        if context.once_in(3) {
            self.session.next_offset = context.rng.below(self.session.next_offset + 1);
        }
    }

    fn is_open(&self) -> bool {
        self.session.phase == SimAmqpPhase::Open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        if !self.session.unsettled.is_empty() {
            let last = context.rng.below(self.session.unsettled.len() as u64);
            self.session.settle(last as usize, context);
        }
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        let (session, mut answers) = (&mut self.session, Vec::new());
        (self.client).receive(bytes, &mut answers, |event, _| {
            session.event(event, context)
        })?;
        // Until the handshake is complete, the session sends nothing.
        context.out.extend(answers);
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.session.phase == SimAmqpPhase::Closed
    }

    fn disconnected(&mut self, _: &mut SimContext<'_>) {
        self.session.unsettled.clear();
        self.session.phase = SimAmqpPhase::Disconnected;
    }

    fn unanswered(&self) -> Option<String> {
        (self.session.phase == SimAmqpPhase::Opening).then(|| "basic.consume".to_owned())
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        Vec::new()
    }

    fn drain_queues(&mut self, _: &mut SimContext<'_>) {}

    fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        let last = self.session.unsettled.len().checked_sub(1);
        last.map(|last| self.session.settle(last, context))
            .is_some()
    }

    fn finish(&mut self, _: &mut SimContext<'_>) {}
}

impl SimAmqpSession {
    pub fn declare_stream(&mut self, context: &mut SimContext<'_>) {
        let arguments = Table::new().with("x-queue-type", "stream").to_bytes();
        let arguments = TableRef::parse(&arguments).expect("just written");
        self.channel(1).expect_reply(SimAmqpRequest::Declare);
        self.send(1, &declare_with(STORY, arguments), context);
    }
}
