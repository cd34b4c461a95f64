//! Settles the deliveries of an OpenWire client.

use std::ops::Range;

use openwire::{AckType, MessageAck, OpenwireCommand, Throwable};

use super::client::SimContext;
use super::message::MessageKey;
use super::openwire::{
    SimConsumerPhase, SimOpenwireAckMode, SimOpenwireConsumer, SimOpenwireRequest,
    SimOpenwireSession,
};
use super::openwire_actions::source;

impl SimOpenwireSession {
    /// Open consumers with a delivery that is not acknowledged in a transaction.
    pub fn consumers_with_unsettled(
        &self,
        wanted: impl Fn(&SimOpenwireConsumer) -> bool,
    ) -> Vec<i64> {
        let holds = |consumer: &SimOpenwireConsumer| {
            consumer.phase == SimConsumerPhase::Open
                && consumer.unsettled.iter().any(|given| !given.enlisted)
                && wanted(consumer)
        };
        let all = self
            .consumers
            .iter()
            .filter(|(_, consumer)| holds(consumer));
        all.map(|(value, _)| *value).collect()
    }

    pub fn acknowledge(&mut self, context: &mut SimContext<'_>) {
        let holding = self
            .consumers_with_unsettled(|consumer| consumer.mode != SimOpenwireAckMode::Transacted);
        let Some(value) = context.pick(&holding) else {
            return;
        };
        let count = self.consumers[&value].unsettled.len() as u64;
        let at = context.rng.below(count) as usize;
        let answered = !context.once_in(4);
        match self.consumers[&value].mode {
            SimOpenwireAckMode::Single => self.settle(value, at..at + 1, answered, context),
            SimOpenwireAckMode::Ranges | SimOpenwireAckMode::Transacted => {
                self.settle(value, 0..at + 1, answered, context)
            }
        }
    }

    pub fn ack(&self, value: i64, places: &Range<usize>, kind: AckType) -> MessageAck {
        let consumer = &self.consumers[&value];
        let (first, last) = (
            &consumer.unsettled[places.start],
            &consumer.unsettled[places.end - 1],
        );
        MessageAck {
            destination: Some(source(consumer.queue)),
            consumer_id: Some(self.wire.consumer_id(value)),
            ack_type: kind.to_wire(),
            first_message_id: Some(first.id.clone()),
            last_message_id: Some(last.id.clone()),
            message_count: places.len() as i32,
            ..MessageAck::default()
        }
    }

    fn settle(
        &mut self,
        value: i64,
        places: Range<usize>,
        answered: bool,
        context: &mut SimContext<'_>,
    ) {
        let kind = match self.consumers[&value].mode {
            SimOpenwireAckMode::Single => AckType::Individual,
            SimOpenwireAckMode::Ranges | SimOpenwireAckMode::Transacted => AckType::Standard,
        };
        let ack = self.ack(value, &places, kind);
        let holder = self.holder.expect("it is connected");
        let consumer = self.consumers.get_mut(&value).expect("it is open");
        let keys: Vec<MessageKey> = consumer
            .unsettled
            .drain(places)
            .map(|given| given.message.key)
            .collect();
        for key in &keys {
            context.queues.settle_requested(*key, holder);
        }
        if answered {
            self.request(
                SimOpenwireRequest::Settle(keys),
                OpenwireCommand::MessageAck(ack),
                context,
            );
        } else {
            self.send(OpenwireCommand::MessageAck(ack), context);
            let command = self.wire.last_command;
            self.unconfirmed_acks
                .extend(keys.into_iter().map(|key| (command, key)));
        }
    }

    /// Sends a poison acknowledgement, which moves the message to the dead-letter queue.
    pub fn reject_as_poison(&mut self, context: &mut SimContext<'_>) {
        let holding = self
            .consumers_with_unsettled(|consumer| consumer.mode != SimOpenwireAckMode::Transacted);
        let Some(value) = context.pick(&holding) else {
            return;
        };
        let key = self.consumers[&value].unsettled[0].message.key;
        let dead_letters = key.0.poison_queue();
        if dead_letters
            .is_some_and(|dead_letters| !context.queues.can_dead_letter(key, dead_letters))
        {
            return;
        }
        let mut ack = self.ack(value, &(0..1), AckType::Poison);
        ack.poison_cause = Some(Box::new(Throwable {
            class: Some("java.lang.Throwable".into()),
            message: Some("it does not taste".into()),
            ..Throwable::default()
        }));
        let holder = self.holder.expect("it is connected");
        let consumer = self.consumers.get_mut(&value).expect("it is open");
        consumer.unsettled.pop_front();
        match dead_letters {
            Some(dead_letters) => {
                context
                    .queues
                    .request_dead_letter(key, dead_letters, true, holder)
            }
            None => context.queues.settle_requested(key, holder),
        }
        context.counters.count("OpenWire dead letter");
        self.request(
            SimOpenwireRequest::Settle(vec![key]),
            OpenwireCommand::MessageAck(ack),
            context,
        );
    }

    pub fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        let holding = self.consumers_with_unsettled(|_| true);
        for value in &holding {
            let consumer = self.consumers.get_mut(value).expect("it is open");
            consumer.mode = SimOpenwireAckMode::Ranges;
            let all = 0..consumer.unsettled.len();
            self.settle(*value, all, true, context);
        }
        !holding.is_empty()
    }
}
