//! The commands of an OpenWire client.

use std::collections::VecDeque;

use openwire::{
    ConnectionInfo, ConsumerInfo, Destination, DestinationInfo, Message, MessageId, MessageKind,
    MessagePull, OpenwireCommand, RemoveInfo, body,
};

use super::super::judge::priority_of;
use super::client::SimContext;
use super::message::{self, NEWS, QUEUES, SUBSCRIBER, SUBSCRIPTION, ScenarioQueue, ScenarioTarget};
use super::openwire::{
    SimConsumerPhase, SimOpenwireAckMode, SimOpenwireConsumer, SimOpenwirePhase,
    SimOpenwireRequest, SimOpenwireSend, SimOpenwireSession,
};

const CONSUMERS_MAX: usize = 4;
const SENDING_MAX: usize = 6;
const COLLECTED_MAX: usize = 1_000;
/// The client does not know the last message that its application has seen.
const UNKNOWN: i64 = -2;
/// A pull that does not wait.
const NO_WAIT: i64 = -1;

/// Which producer sends: without or with transactions.
#[derive(Clone, Copy)]
pub(super) enum SimOpenwireProducer {
    Direct,
    Transacted,
}

impl SimOpenwireSession {
    /// The first commands after the negotiation.
    pub fn connect(&mut self, context: &mut SimContext<'_>) {
        self.phase = SimOpenwirePhase::Connecting;
        let info = ConnectionInfo {
            client_id: Some(format!("client-{}", self.wire.id).into()),
            fault_tolerant: self.is_failover,
            failover_reconnect: self.is_failover && self.wire.last_command > 0,
            ..self.wire.connection_info()
        };
        self.request(
            SimOpenwireRequest::Connect,
            OpenwireCommand::ConnectionInfo(info),
            context,
        );
        let session = self.wire.session_info();
        self.request(SimOpenwireRequest::Session, session, context);
    }

    /// Sends a command that is answered.
    pub fn request(
        &mut self,
        ask: SimOpenwireRequest,
        command: OpenwireCommand<'_>,
        context: &mut SimContext<'_>,
    ) {
        let id = self.wire.request(command, context.out);
        self.pending.insert(id, ask);
    }

    /// Sends a command that is not answered.
    pub fn send(&mut self, command: OpenwireCommand<'_>, context: &mut SimContext<'_>) {
        self.wire.notify(command, context.out);
    }

    /// Creates a queue with DestinationInfo.
    pub fn create(&mut self, queue: ScenarioQueue, context: &mut SimContext<'_>) {
        let info = DestinationInfo {
            connection_id: Some(self.wire.connection_id()),
            destination: Some(Destination::queue(queue.name())),
            operation_type: DestinationInfo::ADD,
            ..DestinationInfo::default()
        };
        self.request(
            SimOpenwireRequest::Destination,
            OpenwireCommand::DestinationInfo(info),
            context,
        );
    }

    pub fn act(&mut self, context: &mut SimContext<'_>) {
        if self.has_xa && context.once_in(2) {
            return self.transact(context);
        }
        match context.rng.below(100) {
            0 => self.finish(context),
            1..26 => {
                for _ in 0..1 + context.rng.below(3) {
                    self.send_one(context);
                }
            }
            26..58 => {
                for _ in 0..1 + context.rng.below(4) {
                    self.acknowledge(context);
                }
            }
            58..62 => self.reject_as_poison(context),
            62..74 => self.consume(context),
            74..78 => self.close_consumer(context),
            78..84 => self.pull(context),
            _ => self.transact(context),
        }
    }

    fn send_one(&mut self, context: &mut SimContext<'_>) {
        // A failover client waits for each answer, like synchronous producers.
        let most = if self.is_failover { 1 } else { SENDING_MAX };
        let Some(sender) = self.sender.filter(|_| self.sending.len() < most) else {
            return;
        };
        let target = match context.rng.below(9) {
            0 => ScenarioTarget::News,
            1 => ScenarioTarget::Both(ScenarioQueue::Orders, ScenarioQueue::Invoices),
            2 => ScenarioTarget::Queue(ScenarioQueue::Jobs),
            3 | 4 => ScenarioTarget::Queue(ScenarioQueue::Parcels),
            5 => ScenarioTarget::Queue(ScenarioQueue::Invoices),
            _ => ScenarioTarget::Queue(ScenarioQueue::Orders),
        };
        let number = context.queues.number();
        for queue in target.queues() {
            context.queues.sent((queue, number), sender, true);
        }
        self.sequences[0] += 1;
        let sequence = self.sequences[0];
        let again = false;
        let sending = SimOpenwireSend {
            number,
            target,
            is_resent: again,
        };
        self.sending.insert(sequence, sending);
        let message = self.message(number, target, SimOpenwireProducer::Direct, sequence);
        self.request(
            SimOpenwireRequest::Send(sequence),
            OpenwireCommand::Message(message),
            context,
        );
    }

    /// After a reconnect, resends the messages without an answer in order.
    pub fn resend(&mut self, context: &mut SimContext<'_>) {
        for (sequence, sent) in self.sending.clone() {
            context.counters.count("OpenWire sent again");
            let message = self.message(
                sent.number,
                sent.target,
                SimOpenwireProducer::Direct,
                sequence,
            );
            self.request(
                SimOpenwireRequest::Send(sequence),
                OpenwireCommand::Message(message),
                context,
            );
        }
    }

    pub fn message(
        &self,
        number: u64,
        target: ScenarioTarget,
        producer: SimOpenwireProducer,
        sequence: i64,
    ) -> Message<'static> {
        let destination = match target {
            ScenarioTarget::Queue(queue) => Destination::queue(queue.name()),
            ScenarioTarget::Both(one, other) => {
                Destination::queue(format!("{},queue://{}", one.name(), other.name()))
            }
            ScenarioTarget::News => Destination::topic(NEWS),
            ScenarioTarget::Ticks | ScenarioTarget::Later | ScenarioTarget::Story => {
                unreachable!("JMS knows neither partitions nor exchanges")
            }
        };
        let value = match producer {
            SimOpenwireProducer::Direct => 1,
            SimOpenwireProducer::Transacted => 2,
        };
        let producer = self.wire.producer_id(value);
        // Other protocols convert it to text or to bytes.
        let text = message::body(number);
        let (kind, content) = match number % 2 {
            0 => (MessageKind::Text, body::encode_text(&text)),
            _ => (MessageKind::Bytes, text.into_bytes()),
        };
        Message {
            kind,
            producer_id: Some(producer.clone()),
            destination: Some(destination),
            message_id: Some(MessageId {
                producer_id: Some(producer),
                producer_sequence_id: sequence,
                ..MessageId::default()
            }),
            persistent: true,
            priority: priority_of(number) as i8,
            timestamp: 1,
            content: Some(content.into()),
            ..Message::default()
        }
    }

    fn consume(&mut self, context: &mut SimContext<'_>) {
        if self.consumers.len() >= CONSUMERS_MAX {
            return;
        }
        let Some(queue) = context.pick(&QUEUES) else {
            return;
        };
        let mut known = self.consumers.values();
        let is_free = known.all(|known| known.queue != ScenarioQueue::Forecasts);
        let subscribes = self.wire.id == SUBSCRIBER && is_free && context.once_in(2);
        let queue = if subscribes {
            ScenarioQueue::Forecasts
        } else {
            queue
        };
        let modes = [
            SimOpenwireAckMode::Ranges,
            SimOpenwireAckMode::Single,
            SimOpenwireAckMode::Transacted,
        ];
        let Some(mode) = context.pick(&modes) else {
            return;
        };
        let prefetch = match context.rng.below(6) {
            0 => COLLECTED_MAX,
            1 if queue != ScenarioQueue::Forecasts => 0,
            _ => 1 + context.rng.below(12) as usize,
        };
        self.attach(queue, mode, prefetch, context);
    }

    fn attach(
        &mut self,
        queue: ScenarioQueue,
        mode: SimOpenwireAckMode,
        prefetch: usize,
        context: &mut SimContext<'_>,
    ) {
        self.next_consumer += 1;
        let value = self.next_consumer;
        let consumer = SimOpenwireConsumer {
            queue,
            receiver: context.queues.receiver(),
            mode,
            prefetch,
            pulls: 0,
            earlier: VecDeque::new(),
            earlier_enlisted: 0,
            unsettled: VecDeque::new(),
            phase: SimConsumerPhase::Opening,
        };
        self.consumers.insert(value, consumer);
        self.open_consumer(value, context);
    }

    /// Opens the consumers again that a failover client had before.
    pub fn reopen_consumers(&mut self, context: &mut SimContext<'_>) {
        for value in Vec::from_iter(self.consumers.keys().copied()) {
            let consumer = self.consumers.get_mut(&value).expect("it is known");
            consumer.receiver = context.queues.receiver();
            self.open_consumer(value, context);
        }
    }

    fn open_consumer(&mut self, value: i64, context: &mut SimContext<'_>) {
        let SimOpenwireConsumer {
            queue, prefetch, ..
        } = self.consumers[&value];
        context.queues.consumed(queue);
        let subscription = (queue == ScenarioQueue::Forecasts).then(|| SUBSCRIPTION.into());
        let info = ConsumerInfo {
            consumer_id: Some(self.wire.consumer_id(value)),
            destination: Some(source(queue)),
            prefetch_size: prefetch as i32,
            subscription_name: subscription,
            ..ConsumerInfo::default()
        };
        self.request(
            SimOpenwireRequest::Consume(value),
            OpenwireCommand::ConsumerInfo(info),
            context,
        );
    }

    /// Creates the durable subscription.
    pub fn subscribe(&mut self, context: &mut SimContext<'_>) {
        self.attach(
            ScenarioQueue::Forecasts,
            SimOpenwireAckMode::Single,
            1,
            context,
        );
    }

    /// Requests messages for a consumer with prefetch 0.
    fn pull(&mut self, context: &mut SimContext<'_>) {
        let pulls = |known: &SimOpenwireConsumer| {
            known.prefetch == 0 && known.phase == SimConsumerPhase::Open
        };
        let all = self.consumers.iter().filter(|(_, known)| pulls(known));
        let all: Vec<i64> = all.map(|(value, _)| *value).collect();
        let Some(value) = context.pick(&all) else {
            return;
        };
        for _ in 0..1 + context.rng.below(3) {
            let consumer = self.consumers.get_mut(&value).expect("it is open");
            consumer.pulls += 1;
            let destination = Some(source(consumer.queue));
            let wait = context.rng.below(2_000) as i64;
            let timeout = if context.once_in(2) {
                NO_WAIT
            } else {
                1 + wait
            };
            let consumer_id = Some(self.wire.consumer_id(value));
            let pull = MessagePull {
                consumer_id,
                destination,
                timeout,
                ..MessagePull::default()
            };
            self.send(OpenwireCommand::MessagePull(pull), context);
        }
    }

    fn close_consumer(&mut self, context: &mut SimContext<'_>) {
        let is_free = |consumer: &SimOpenwireConsumer| {
            consumer.phase == SimConsumerPhase::Open
                && consumer.earlier_enlisted == 0
                && consumer.unsettled.iter().all(|given| !given.enlisted)
        };
        let free = self
            .consumers
            .iter()
            .filter(|(_, consumer)| is_free(consumer));
        let free: Vec<i64> = free.map(|(value, _)| *value).collect();
        let Some(value) = context.pick(&free) else {
            return;
        };
        let consumer = self.consumers.get_mut(&value).expect("it is open");
        consumer.phase = SimConsumerPhase::Closing;
        consumer.pulls = 0;
        // Number of deliveries that the application has seen.
        let seen = context.rng.below(consumer.unsettled.len() as u64 + 1) as usize;
        let is_unknown = seen == consumer.unsettled.len() && context.rng.below(2) == 0;
        let last = match seen {
            _ if is_unknown => UNKNOWN,
            0 => 0,
            some => consumer.unsettled[some - 1].sequence,
        };
        for (place, given) in std::mem::take(&mut consumer.unsettled)
            .into_iter()
            .enumerate()
        {
            match place < seen {
                true => context.queues.released(given.message.key),
                false => context.queues.released_unseen(given.message),
            }
        }
        context
            .queues
            .detach_requested(consumer.receiver, &[consumer.queue]);
        let object_id = Some(self.wire.consumer_id(value).into());
        let remove = OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id,
            last_delivered_sequence_id: last,
            ..RemoveInfo::default()
        });
        self.request(SimOpenwireRequest::CloseConsumer(value), remove, context);
    }

    /// The subscriber reads its subscription. Other clients cannot.
    pub fn drain_queues(&mut self, context: &mut SimContext<'_>) {
        let queues = match self.wire.id == SUBSCRIBER {
            true => &[ScenarioQueue::Forecasts][..],
            false => &QUEUES,
        };
        for queue in queues.iter().copied() {
            self.attach(queue, SimOpenwireAckMode::Single, COLLECTED_MAX, context);
        }
    }

    pub fn finish(&mut self, context: &mut SimContext<'_>) {
        self.phase = SimOpenwirePhase::Closing;
        for consumer in self.consumers.values_mut() {
            consumer.phase = SimConsumerPhase::Closing;
            consumer.pulls = 0;
            for given in std::mem::take(&mut consumer.unsettled) {
                context.queues.released(given.message.key);
            }
            context
                .queues
                .detach_requested(consumer.receiver, &[consumer.queue]);
        }
        let object_id = Some(self.wire.connection_id().into());
        let remove = OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id,
            last_delivered_sequence_id: UNKNOWN,
            ..RemoveInfo::default()
        });
        self.request(SimOpenwireRequest::Shutdown, remove, context);
    }
}

/// The destination of a consumer for this queue.
pub(super) fn source(queue: ScenarioQueue) -> Destination {
    match queue {
        ScenarioQueue::Forecasts => Destination::topic("news.>"),
        ScenarioQueue::Orders
        | ScenarioQueue::Invoices
        | ScenarioQueue::Notes
        | ScenarioQueue::Jobs
        | ScenarioQueue::Dead
        | ScenarioQueue::Parcels
        | ScenarioQueue::DeadLetters => Destination::queue(queue.name()),
    }
}
