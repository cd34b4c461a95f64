//! Settles the deliveries of an AMQP client.

use amqp::{DeliveryTag, Method};

use super::amqp::{SimAmqpChannel, SimAmqpRequest, SimAmqpSession};
use super::client::SimContext;

/// Ways to settle a delivery.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SimAckAction {
    Ack,
    AckAll,
    Requeue,
    Reject,
}

impl SimAmqpSession {
    pub fn recover(&mut self, number: u16, context: &mut SimContext<'_>) {
        let channel = self.channel(number);
        // Deliveries at the same time could be before or after the recovery, so the client waits
        // until there are none.
        if !channel.pending.is_empty() || !channel.consumers.is_empty() {
            return;
        }
        let tags: Vec<u64> = channel.unsettled.keys().copied().collect();
        for tag in tags {
            let got = channel.remove_delivery(tag).expect("it is unsettled");
            context.queues.released(got.key);
        }
        channel.expect_reply(SimAmqpRequest::Recover);
        self.send(number, &Method::BasicRecover { requeue: true }, context);
    }

    pub fn settle(&mut self, number: u16, context: &mut SimContext<'_>) {
        let channel = self.channel(number);
        let tags: Vec<u64> = channel.unsettled.keys().copied().collect();
        let Some(tag) = context.pick(&tags) else {
            return;
        };
        let way = match context.rng.below(10) {
            0 => SimAckAction::AckAll,
            1 => SimAckAction::Requeue,
            2 | 3 => SimAckAction::Reject,
            _ => SimAckAction::Ack,
        };
        self.settle_with(number, tag, way, context);
    }

    fn settle_with(
        &mut self,
        number: u16,
        tag: u64,
        way: SimAckAction,
        context: &mut SimContext<'_>,
    ) {
        let channel = self.channel(number);
        let key = channel.unsettled[&tag].message.key;
        let holder = channel.holder;
        let dead_letters = key.0.dead_letter_queue();
        if way == SimAckAction::Reject
            && dead_letters.is_some_and(|to| !context.queues.can_dead_letter(key, to))
        {
            return;
        }
        let first = if way == SimAckAction::AckAll { 0 } else { tag };
        let tags: Vec<u64> = channel
            .unsettled
            .range(first..=tag)
            .map(|(tag, _)| *tag)
            .collect();
        for tag in tags {
            let key = channel.remove_delivery(tag).expect("it is unsettled").key;
            match (way, dead_letters) {
                (SimAckAction::Requeue, _) => {
                    context.queues.released(key);
                    continue;
                }
                (SimAckAction::Reject, Some(dead_letters)) => {
                    context.counters.count("AMQP dead letter");
                    context
                        .queues
                        .request_dead_letter(key, dead_letters, true, holder);
                }
                _ => context.queues.settle_requested(key, holder),
            }
            channel.settled.push(key);
        }
        let delivery_tag = DeliveryTag(tag);
        let method = match way {
            SimAckAction::Ack | SimAckAction::AckAll => Method::BasicAck {
                delivery_tag,
                multiple: way == SimAckAction::AckAll,
            },
            SimAckAction::Requeue => Method::BasicNack {
                delivery_tag,
                multiple: false,
                requeue: true,
            },
            SimAckAction::Reject => Method::BasicReject {
                delivery_tag,
                requeue: false,
            },
        };
        self.send(number, &method, context);
    }

    pub fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        let last = |channel: &SimAmqpChannel| channel.unsettled.keys().next_back().copied();
        let all: Vec<(u16, u64)> = self
            .channels
            .iter()
            .filter_map(|(number, channel)| Some((*number, last(channel)?)))
            .collect();
        for (number, tag) in &all {
            match self.channel(*number).transaction {
                Some(group) => self.commit(*number, group, context),
                None => self.settle_with(*number, *tag, SimAckAction::AckAll, context),
            }
        }
        !all.is_empty()
    }
}
