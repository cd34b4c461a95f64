//! Sends to the queues of a topic. Each queue has one send or batch under way, so it keeps the order. Only code 0
//! confirms: after the codes for a missed flush or a missing slave, the end fails and the messages are sent again.
//!
//! Messages of one partition stay together, and so do those of one group. The others take turns.

use std::collections::{BTreeSet, VecDeque};

use broker::id::SessionId;
use broker::record::Record;
use remoting::header::send::SendMessageV2;
use remoting::java::java_string_hash;
use remoting::message::BatchItem;
use remoting::message::properties::{RemotingProperties, name};
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::brokers::{BrokerQueues, CREATED_QUEUES, PeerReply, TEMPLATE, TopicBrokers, TopicUse};
use super::message::ProducedMessage;
use crate::end::{EndResult, EndState, LinkEnd, MessageNumber, Target};
use crate::end_context::EndContext;
use crate::ends::RemotePeer;
use crate::limits;
use crate::transport::Transport;

const PRODUCER_GROUP: &str = "troika-bridge";
const BATCH_MESSAGES_MAX: usize = 128;
const BATCH_BYTES_MAX: usize = 256 << 10;
/// Further queues of a topic get no messages.
const QUEUES_MAX: usize = 4096;
const WAITING_BYTES_MAX: usize = 32 << 20;
/// The pause after a broker has said that it is busy or full.
const BUSY_MS: u64 = 1_000;

struct TargetQueue {
    broker: usize,
    id: i32,
    /// The first `sent` are under way.
    messages: VecDeque<ProducedMessage>,
    sent: usize,
}

pub struct RocketmqTarget {
    brokers: TopicBrokers<usize>,
    route: BrokerQueues,
    /// The new route applies when all queues are empty, so that no message overtakes another of its group.
    next_route: Option<BrokerQueues>,
    queues: Vec<TargetQueue>,
    /// Queues that have messages, and none under way.
    sendable: BTreeSet<usize>,
    /// The size of all messages in the queues. No message is empty.
    bytes: usize,
    /// Counts messages without an order. A batch of them goes to each queue in turn.
    turn: usize,
    is_ready: bool,
    busy: Option<String>,
}

impl RocketmqTarget {
    pub fn new(name_servers: Vec<RemotePeer>, topic: &str) -> RocketmqTarget {
        RocketmqTarget {
            brokers: TopicBrokers::new(name_servers, topic, TopicUse::Write),
            route: BrokerQueues::new(),
            next_route: None,
            queues: Vec::new(),
            sendable: BTreeSet::new(),
            bytes: 0,
            turn: 0,
            is_ready: false,
            busy: None,
        }
    }

    fn apply_route(&mut self, cx: &EndContext<'_, '_>) {
        let Some(route) = self.next_route.take_if(|_| self.bytes == 0) else {
            return;
        };
        let queues = route.iter().flat_map(|(broker, count)| {
            (0..*count).map(|id| TargetQueue {
                broker: *broker,
                id: id.cast_signed(),
                messages: VecDeque::new(),
                sent: 0,
            })
        });
        self.queues = queues.take(QUEUES_MAX + 1).collect();
        if self.queues.len() > QUEUES_MAX {
            self.queues.pop();
            cx.limit_met(limits::QUEUES);
        }
        self.route = route;
    }

    /// Ready when each master has been reached once.
    fn connect_all(&mut self, cx: &mut EndContext<'_, '_>) {
        if !self.is_ready && !self.route.is_empty() {
            let route = self.route.iter();
            self.is_ready = route
                .filter(|(broker, _)| !self.brokers.connect(*broker, cx))
                .count()
                == 0;
        }
    }

    fn send_next(&mut self, number: usize, cx: &mut EndContext<'_, '_>) -> EndResult {
        let queue = &mut self.queues[number];
        let first = &queue.messages[0];
        let mut bytes = 0;
        let joins = |message: &&ProducedMessage| {
            bytes += message.bytes();
            !message.is_alone && message.shared == first.shared && bytes <= BATCH_BYTES_MAX
        };
        let count = queue
            .messages
            .iter()
            .take(BATCH_MESSAGES_MAX)
            .take_while(joins)
            .count()
            .max(1);
        let mut batch = Vec::new();
        for message in queue.messages.iter().take(count).filter(|_| count > 1) {
            let item = BatchItem {
                flag: message.flag,
                body: &message.body,
                properties: &message.properties,
            };
            item.encode(&mut batch).expect("its sizes were checked");
        }
        let (code, flag, properties, body) = match count {
            1 => (
                RequestCode::SendMessageV2,
                first.flag,
                &*first.properties,
                &first.body,
            ),
            _ => (RequestCode::SendBatchMessage, 0, "WAIT\u{1}true", &batch),
        };
        let now = cx.cx.now.0.saturating_sub(cx.cx.ahead_ms).cast_signed();
        let header = SendMessageV2 {
            producer_group: PRODUCER_GROUP.into(),
            topic: self.brokers.topic.clone().into(),
            default_topic: TEMPLATE.into(),
            default_topic_queue_nums: CREATED_QUEUES,
            queue_id: queue.id,
            sys_flag: first.shared.sys_flag,
            born_timestamp: first.shared.born_timestamp.unwrap_or(now),
            flag,
            properties: Some(properties.into()),
            reconsume_times: Some(first.shared.reconsume_times),
            batch: Some(count > 1),
            ..SendMessageV2::default()
        };
        self.brokers
            .call(queue.broker, (code, &header, body), number, cx)?;
        queue.sent = count;
        Ok(())
    }

    fn answered(
        &mut self,
        number: usize,
        response: &CommandRef<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let queue = &mut self.queues[number];
        let sent = std::mem::take(&mut queue.sent);
        let fault = || self.brokers.fault(queue.broker, response.refusal());
        match response.response_code() {
            Some(ResponseCode::Success) => {
                for message in queue.messages.drain(..sent) {
                    self.bytes -= message.bytes();
                    cx.confirm(message.number);
                }
            }
            // Single sends find the message that is at fault.
            Some(ResponseCode::MessageIllegal) if sent > 1 => {
                queue
                    .messages
                    .iter_mut()
                    .take(sent)
                    .for_each(|message| message.is_alone = true);
            }
            // The link also takes back those behind it, so that they do not overtake it.
            Some(ResponseCode::MessageIllegal) => {
                let reason = fault().reason;
                for message in queue.messages.drain(..) {
                    self.bytes -= message.bytes();
                    cx.refuse(message.number, &reason);
                }
            }
            // With a new route, the next attempt may find another broker for these messages.
            Some(ResponseCode::SystemBusy | ResponseCode::ServiceNotAvailable)
                if self.next_route.is_none() =>
            {
                self.busy = Some(fault().reason);
                cx.cancel_timer();
                cx.start_timer(BUSY_MS);
            }
            _ => return Err(fault()),
        }
        match queue.messages.is_empty() {
            true => queue.messages.shrink_to(0),
            false => _ = self.sendable.insert(number),
        }
        Ok(())
    }
}

impl LinkEnd for RocketmqTarget {
    fn transport(&mut self) -> Option<&mut dyn Transport> {
        Some(&mut self.brokers)
    }

    fn state(&self) -> EndState<'_> {
        EndState::new(self.is_ready, self.busy.as_deref())
    }

    fn opened(&mut self, session: SessionId, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.brokers.opened(session, cx)?;
        self.connect_all(cx);
        Ok(())
    }

    fn received(
        &mut self,
        session: SessionId,
        bytes: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<usize> {
        let mut done = 0;
        while let Some((size, reply)) = self.brokers.read(session, &bytes[done..], cx)? {
            done += size;
            match reply {
                PeerReply::Nothing => {}
                PeerReply::Route(route) => self.next_route = (route != self.route).then_some(route),
                PeerReply::Answer(queue, response) => self.answered(queue, &response, cx)?,
            }
        }
        self.apply_route(cx);
        self.connect_all(cx);
        Ok(done)
    }

    fn tick(&mut self, _: &mut EndContext<'_, '_>) -> EndResult {
        self.busy = None;
        Ok(())
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.turn = self.turn.next_multiple_of(BATCH_MESSAGES_MAX);
        if self.busy.is_some() {
            return Ok(());
        }
        for number in std::mem::take(&mut self.sendable) {
            match self.brokers.connect(self.queues[number].broker, cx) {
                true => self.send_next(number, cx)?,
                false => _ = self.sendable.insert(number),
            }
        }
        Ok(())
    }
}

impl Target for RocketmqTarget {
    fn has_room(&self, _record: &Record<'_>, _cx: &EndContext<'_, '_>) -> bool {
        self.next_route.is_none() && self.bytes < WAITING_BYTES_MAX
    }

    fn send(
        &mut self,
        number: MessageNumber,
        record: &Record<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let message = match ProducedMessage::of(number, record, cx.origin()) {
            Ok(message) => message,
            Err(reason) => {
                cx.refuse(number, &reason);
                return Ok(());
            }
        };
        let group = || RemotingProperties::new(&message.properties).get(name::SHARDING_KEY);
        let ordered =
            (record.envelope.partition).or_else(|| Some(java_string_hash(group()?).unsigned_abs()));
        let chosen = ordered.map(|number| number as usize).unwrap_or_else(|| {
            self.turn += 1;
            (self.turn - 1) / BATCH_MESSAGES_MAX
        }) % self.queues.len();
        self.bytes += message.bytes();
        self.queues[chosen].messages.push_back(message);
        if self.queues[chosen].sent == 0 {
            self.sendable.insert(chosen);
        }
        Ok(())
    }
}
