//! The commands of an AMQP client.

use amqp::client::{PLAIN, bind, consume, declare_with, get, passive, qos};
use amqp::{BasicProperties, ChannelNumber, Method, Table, TableRef, encode};

use super::super::judge::{PRIORITY_MAX, priority_of};
use super::amqp::{
    SimAmqpChannel, SimAmqpConfirms, SimAmqpConsumer, SimAmqpPending, SimAmqpPhase, SimAmqpRequest,
    SimAmqpSession, SimChannelPhase,
};
use super::amqp_replies::REPLIES;
use super::client::SimContext;
use super::message::{
    LATER, NEWS, QUEUES, STORY, ScenarioQueue, ScenarioTarget, TICKS, body, is_delayed,
};

const CHANNELS_MAX: u16 = 3;
const CONSUMERS_MAX: usize = 3;
/// Maximum number of unconfirmed publishes, and of unsettled deliveries when a client uses
/// basic.get.
const WAITING_MAX: usize = 30;

impl SimAmqpSession {
    pub fn send(&self, channel: u16, method: &Method<'_>, context: &mut SimContext<'_>) {
        encode::method(context.out, ChannelNumber(channel), method);
    }

    pub fn open_channel(&mut self, number: u16, context: &mut SimContext<'_>) {
        let mut channel = SimAmqpChannel::new(context);
        channel.expect_reply(SimAmqpRequest::Open);
        self.channels.insert(number, channel);
        self.send(number, &Method::ChannelOpen, context);
        // Most channels have a limit. Without one, a consumer gets all messages.
        if number > 1 || context.once_in(2) {
            self.limit(number, context);
        }
        if number > 1 && context.once_in(3) {
            self.select_transactions(number, context);
        } else if context.once_in(2) {
            self.consume_replies(number, context);
        }
    }

    /// Declares the queues of the scenario, and binds one of them. The dead letters of a quorum queue
    /// stay there until they have arrived.
    pub fn declare_queues(&mut self, is_quorum: bool, context: &mut SimContext<'_>) {
        let mut arguments = Table::new()
            .with("x-dead-letter-exchange", "")
            .with("x-dead-letter-routing-key", ScenarioQueue::Dead.name());
        if is_quorum {
            arguments = arguments
                .with("x-queue-type", "quorum")
                .with("x-delivery-limit", -1)
                .with("x-overflow", "reject-publish")
                .with("x-dead-letter-strategy", "at-least-once");
        } else if context.queues.prioritized.contains(&ScenarioQueue::Jobs) {
            arguments = arguments.with("x-max-priority", i32::from(PRIORITY_MAX));
        }
        let arguments = arguments.to_bytes();
        let dying = TableRef::parse(&arguments).expect("just written");
        for (queue, arguments) in [
            (ScenarioQueue::Orders, TableRef::EMPTY),
            (ScenarioQueue::Invoices, TableRef::EMPTY),
            (ScenarioQueue::Notes, TableRef::EMPTY),
            (ScenarioQueue::Dead, TableRef::EMPTY),
            (ScenarioQueue::Jobs, dying),
        ] {
            self.channel(1).expect_reply(SimAmqpRequest::Declare);
            self.send(1, &declare_with(queue.name(), arguments), context);
        }
        self.declare_stream(context);
        let kind = Table::new()
            .with("x-delayed-type", "x-consistent-hash")
            .to_bytes();
        let declare = Method::ExchangeDeclare {
            exchange: LATER,
            kind: "x-delayed-message",
            passive: false,
            durable: true,
            auto_delete: false,
            internal: false,
            nowait: false,
            arguments: TableRef::parse(&kind).expect("just written"),
        };
        self.channel(1)
            .expect_reply(SimAmqpRequest::DeclareExchange);
        self.send(1, &declare, context);
        for (queue, exchange, routing_key) in [
            (ScenarioQueue::Notes, "amq.topic", "news.#"),
            (ScenarioQueue::Notes, TICKS, "#"),
            (ScenarioQueue::Orders, LATER, "1"),
        ] {
            self.channel(1).expect_reply(SimAmqpRequest::Bind);
            self.send(1, &bind(queue.name(), exchange, routing_key), context);
        }
    }

    pub fn act(&mut self, context: &mut SimContext<'_>) {
        if context.once_in(90) {
            return self.close(context);
        }
        let open = |(number, channel): (&u16, &SimAmqpChannel)| {
            (channel.phase == SimChannelPhase::Open).then_some(*number)
        };
        let numbers: Vec<u16> = self.channels.iter().filter_map(open).collect();
        let Some(number) = context.pick(&numbers) else {
            let free = (1..=CHANNELS_MAX).find(|number| !self.channels.contains_key(number));
            if let Some(number) = free {
                self.open_channel(number, context);
            }
            return;
        };
        if let Some(group) = self.channel(number).transaction {
            return self.transact(number, group, context);
        }
        match context.rng.below(100) {
            0..36 => {
                for _ in 0..1 + context.rng.below(4) {
                    self.publish(number, context);
                }
            }
            36..66 => {
                for _ in 0..1 + context.rng.below(12) {
                    self.settle(number, context);
                }
            }
            66..74 => self.consume(number, context),
            74..82 => self.get(number, context),
            82..85 => self.cancel(number, context),
            85..88 => self.limit(number, context),
            88..90 => self.recover(number, context),
            90..93 => self.count(number, context),
            93..96 => {
                // Settlements before the close must be durable when it is answered.
                for _ in 0..context.rng.below(8) {
                    self.settle(number, context);
                }
                self.close_channel(number, context);
            }
            _ => {
                let number = 1 + context.rng.below(u64::from(CHANNELS_MAX)) as u16;
                if !self.channels.contains_key(&number) {
                    self.open_channel(number, context);
                }
            }
        }
    }

    pub fn channel(&mut self, number: u16) -> &mut SimAmqpChannel {
        self.channels.get_mut(&number).expect("it is open")
    }

    fn publish(&mut self, number: u16, context: &mut SimContext<'_>) {
        let target = match context.rng.below(11) {
            0 | 1 => ScenarioTarget::News,
            2 => ScenarioTarget::Ticks,
            3 | 4 => ScenarioTarget::Queue(ScenarioQueue::Jobs),
            5 => ScenarioTarget::Queue(ScenarioQueue::Parcels),
            6 => ScenarioTarget::Queue(ScenarioQueue::Invoices),
            7 => ScenarioTarget::Story,
            _ => ScenarioTarget::Queue(ScenarioQueue::Orders),
        };
        let mut select = context.once_in(3);
        let channel = self.channel(number);
        if let Some(confirms) = &channel.confirms {
            select = false;
            if confirms.waiting.len() >= WAITING_MAX {
                return;
            }
        }
        if select {
            channel.confirms = Some(SimAmqpConfirms::default());
            channel.expect_reply(SimAmqpRequest::Select);
            self.send(number, &Method::ConfirmSelect { nowait: false }, context);
        }
        let persistent = target == ScenarioTarget::Ticks || !context.once_in(6);
        let message = context.queues.number();
        let mut sender = self.channel(number).sender;
        let mut target = target;
        let mut headers = Vec::new();
        if target == ScenarioTarget::Queue(ScenarioQueue::Orders) && is_delayed(message) {
            target = ScenarioTarget::Later;
            // Delayed messages are in no order.
            sender = context.queues.sender();
            let ms = 1 + (message % 400) as i64;
            headers = Table::new().with("x-delay", ms).to_bytes();
        }
        for queue in target.queues() {
            context.queues.sent((queue, message), sender, persistent);
        }
        if let Some(partition) = target.partition() {
            context.partitions.sent(message, sender, partition);
        }
        if let Some(confirms) = &mut self.channel(number).confirms {
            confirms.last += 1;
            confirms.waiting.insert(confirms.last, (message, target));
        }
        let (exchange, routing_key) = match target {
            ScenarioTarget::Queue(queue) => ("", queue.name()),
            ScenarioTarget::News => ("amq.topic", NEWS),
            ScenarioTarget::Ticks => (TICKS, "tag"),
            ScenarioTarget::Later => (LATER, "any"),
            ScenarioTarget::Story => ("", STORY),
            ScenarioTarget::Both(..) => unreachable!("AMQP has no such thing"),
        };
        let method = Method::BasicPublish {
            exchange,
            routing_key,
            mandatory: true,
            immediate: false,
        };
        let asks = self.channel(number).awaits_replies && context.once_in(3);
        if asks {
            self.channel(number).requests.insert(message);
        }
        let properties = BasicProperties {
            reply_to: asks.then_some(REPLIES.as_bytes()),
            delivery_mode: persistent.then_some(2),
            priority: Some(priority_of(message)),
            // Other protocols convert it to text or to bytes.
            content_type: message.is_multiple_of(2).then_some(&b"text/plain"[..]),
            headers: TableRef::parse(&headers).ok(),
            ..PLAIN
        };
        let properties = properties.to_bytes().expect("short");
        let (channel, body) = (ChannelNumber(number), body(message));
        let frame_max = self.frame_max;
        encode::content(
            context.out,
            channel,
            &method,
            &properties,
            body.as_bytes(),
            frame_max,
        );
    }

    fn consume(&mut self, number: u16, context: &mut SimContext<'_>) {
        let Some(queue) = context.pick(&QUEUES) else {
            return;
        };
        let receiver = context.queues.receiver();
        let channel = self.channel(number);
        // A consumer uses the limit at the time of basic.consume, so pending limits must be
        // answered first.
        let limits = |asked: &SimAmqpPending| {
            matches!(
                asked.request,
                SimAmqpRequest::Qos(_) | SimAmqpRequest::Window(_)
            )
        };
        let is_settled = !channel.pending.iter().any(limits);
        if channel.consumers.len() >= CONSUMERS_MAX || !is_settled {
            return;
        }
        channel.consumer_count += 1;
        let tag = format!("c{}", channel.consumer_count);
        let consumer = SimAmqpConsumer {
            queue,
            receiver,
            prefetch: channel.prefetch,
            unsettled: 0,
        };
        channel.consumers.insert(tag.clone(), consumer);
        channel.queues.push(queue);
        context.queues.consumed(queue);
        channel.expect_reply(SimAmqpRequest::Consume(tag.clone()));
        self.send(number, &consume(queue.name(), &tag), context);
    }

    pub fn get(&mut self, number: u16, context: &mut SimContext<'_>) {
        let Some(queue) = context.pick(&QUEUES) else {
            return;
        };
        let channel = self.channel(number);
        if channel.unsettled.len() >= WAITING_MAX {
            return;
        }
        channel.queues.push(queue);
        context.queues.consumed(queue);
        channel.expect_reply(SimAmqpRequest::Get(queue));
        self.send(number, &get(queue.name()), context);
    }

    fn cancel(&mut self, number: u16, context: &mut SimContext<'_>) {
        let channel = self.channel(number);
        let is_asked = |tag: &String| {
            channel
                .pending
                .iter()
                .any(|a| a.request == SimAmqpRequest::Cancel(tag.clone()))
        };
        let tags: Vec<String> = channel
            .consumers
            .keys()
            .filter(|t| !is_asked(t))
            .cloned()
            .collect();
        let Some(tag) = context.pick(&tags) else {
            return;
        };
        let channel = self.channel(number);
        channel.expect_reply(SimAmqpRequest::Cancel(tag.clone()));
        let consumer = &channel.consumers[&tag];
        context
            .queues
            .detach_requested(consumer.receiver, &[consumer.queue]);
        let method = Method::BasicCancel {
            consumer_tag: &tag,
            nowait: false,
        };
        self.send(number, &method, context);
    }

    fn limit(&mut self, number: u16, context: &mut SimContext<'_>) {
        let prefetch_count = context.rng.below(12) as u16;
        let channel = self.channel(number);
        // Earlier deliveries may exceed a new limit.
        let mut asks = channel.pending.iter();
        let has_none =
            channel.consumers.is_empty() && asks.all(|a| a.request == SimAmqpRequest::Open);
        let global = has_none && context.once_in(2);
        channel.expect_reply(match global {
            true => SimAmqpRequest::Window(prefetch_count),
            false => SimAmqpRequest::Qos(prefetch_count),
        });
        self.send(number, &qos(prefetch_count, global), context);
    }

    fn count(&mut self, number: u16, context: &mut SimContext<'_>) {
        let Some(queue) = context.pick(&QUEUES) else {
            return;
        };
        self.channel(number).expect_reply(SimAmqpRequest::Count);
        self.send(number, &passive(queue.name()), context);
    }

    pub fn close_channel(&mut self, number: u16, context: &mut SimContext<'_>) {
        let channel = self.channel(number);
        channel.abandon(context);
        channel.expect_reply(SimAmqpRequest::Close);
        let close = Method::ChannelClose {
            reply_code: 200,
            reply_text: "",
            class_id: 0,
            method_id: 0,
        };
        self.send(number, &close, context);
    }

    fn close(&mut self, context: &mut SimContext<'_>) {
        let close = Method::ConnectionClose {
            reply_code: 200,
            reply_text: "",
            class_id: 0,
            method_id: 0,
        };
        for channel in self.channels.values_mut() {
            channel.abandon(context);
        }
        self.phase = SimAmqpPhase::Closing;
        self.send(0, &close, context);
    }

    pub fn drain_queues(&mut self, context: &mut SimContext<'_>) {
        let Some(channel) = self.channels.get_mut(&1) else {
            return;
        };
        for queue in QUEUES {
            channel.consumer_count += 1;
            let tag = format!("c{}", channel.consumer_count);
            let consumer = SimAmqpConsumer {
                queue,
                receiver: context.queues.receiver(),
                prefetch: 0,
                unsettled: 0,
            };
            channel.consumers.insert(tag.clone(), consumer);
            channel.queues.push(queue);
            context.queues.consumed(queue);
            channel.expect_reply(SimAmqpRequest::Consume(tag.clone()));
            encode::method(context.out, ChannelNumber(1), &consume(queue.name(), &tag));
        }
    }

    pub fn finish(&mut self, context: &mut SimContext<'_>) {
        let numbers: Vec<u16> = self.channels.keys().copied().collect();
        for number in numbers {
            self.close_channel(number, context);
        }
        // The client waits only for channel.close-ok and then disconnects.
    }
}

impl SimAmqpChannel {
    fn new(context: &mut SimContext<'_>) -> SimAmqpChannel {
        SimAmqpChannel {
            phase: SimChannelPhase::Opening,
            sender: context.queues.sender(),
            holder: context.queues.holder(),
            getter: context.queues.receiver(),
            confirms: None,
            consumers: std::collections::BTreeMap::new(),
            unsettled: std::collections::BTreeMap::new(),
            last_tag: 0,
            settled: Vec::new(),
            pending: std::collections::VecDeque::new(),
            prefetch: 0,
            window: 0,
            queues: Vec::new(),
            consumer_count: 0,
            transaction: None,
            enlisted: std::collections::BTreeSet::new(),
            awaits_replies: false,
            requests: std::collections::BTreeSet::new(),
        }
    }

    /// Unsettled deliveries return to their queues, and later ones are ignored.
    fn abandon(&mut self, context: &mut SimContext<'_>) {
        self.phase = SimChannelPhase::Closing;
        self.discard_transaction(context);
        let tags: Vec<u64> = self.unsettled.keys().copied().collect();
        for tag in tags {
            let got = self.remove_delivery(tag).expect("it is unsettled");
            context.queues.released(got.key);
        }
        context.queues.detach_requested(self.getter, &self.queues);
    }

    pub fn expect_reply(&mut self, what: SimAmqpRequest) {
        let settled = self.settled.len();
        self.pending.push_back(SimAmqpPending {
            request: what,
            settled,
        });
    }
}
