//! Transactions of an AMQP client. A transactional channel has no consumers: it gets messages,
//! publishes, and settles everything at its next commit.
//!
//! So it holds nothing when a refused commit closes it: other clients could receive such messages
//! before it learns of the refusal.

use amqp::{BasicProperties, ChannelNumber, DeliveryTag, Method, encode};

use super::super::failure::SimResult;
use super::amqp::{CLIENT, SimAmqpChannel, SimAmqpRequest, SimAmqpSession, SimChannelPhase};
use super::client::{SimContext, unexpected};
use super::message::{MessageKey, ScenarioQueue, body};

const PRECONDITION_FAILED: u16 = 406;
/// Messages that a channel holds at most.
const HELD_MAX: usize = 8;

impl SimAmqpSession {
    pub fn select_transactions(&mut self, number: u16, context: &mut SimContext<'_>) {
        let group = context.queues.open_group();
        let channel = self.channel(number);
        channel.transaction = Some(group);
        channel.expect_reply(SimAmqpRequest::SelectTransactions);
        self.send(number, &Method::TxSelect, context);
    }

    /// A random step of a transactional channel.
    pub fn transact(&mut self, number: u16, group: usize, context: &mut SimContext<'_>) {
        if self.channel(number).is_committing() {
            return;
        }
        match context.rng.below(12) {
            0..4 => self.publish_in(number, group, context),
            4..8 if self.channel(number).unsettled.len() < HELD_MAX => self.get(number, context),
            8 => self.acknowledge_in(number, context),
            9 => self.roll_back(number, group, context),
            10 => self.close_channel(number, context),
            _ => self.commit(number, group, context),
        }
    }

    fn publish_in(&mut self, number: u16, group: usize, context: &mut SimContext<'_>) {
        let queues = [
            ScenarioQueue::Orders,
            ScenarioQueue::Invoices,
            ScenarioQueue::Jobs,
            ScenarioQueue::Parcels,
        ];
        for _ in 0..1 + context.rng.below(3) {
            let Some(queue) = context.pick(&queues) else {
                return;
            };
            let message = context.queues.number();
            let sender = self.channel(number).sender;
            context.queues.sent((queue, message), sender, true);
            context.queues.add_to_group(group, (queue, message));
            let method = amqp::client::publish("", queue.name());
            let properties = BasicProperties {
                delivery_mode: Some(2),
                ..amqp::client::PLAIN
            };
            let properties = properties.to_bytes().expect("short");
            let (channel, body) = (ChannelNumber(number), body(message));
            let (out, frame_max) = (&mut *context.out, self.frame_max);
            encode::content(
                out,
                channel,
                &method,
                &properties,
                body.as_bytes(),
                frame_max,
            );
        }
    }

    /// Acknowledges one delivery. The commit or a rollback decides about it.
    fn acknowledge_in(&mut self, number: u16, context: &mut SimContext<'_>) {
        let channel = self.channel(number);
        let held = channel.unsettled.keys().copied();
        let tags: Vec<u64> = held.filter(|tag| !channel.enlisted.contains(tag)).collect();
        let Some(tag) = context.pick(&tags) else {
            return;
        };
        self.channel(number).enlisted.insert(tag);
        self.acknowledge(number, tag, false, context);
    }

    fn acknowledge(&self, number: u16, tag: u64, multiple: bool, context: &mut SimContext<'_>) {
        let method = Method::BasicAck {
            delivery_tag: DeliveryTag(tag),
            multiple,
        };
        self.send(number, &method, context);
    }

    fn roll_back(&mut self, number: u16, group: usize, context: &mut SimContext<'_>) {
        context.counters.count("AMQP rollback");
        let undone = context.queues.group_discarded(group);
        assert!(undone.is_ok(), "nobody has asked for it");
        let next = context.queues.open_group();
        let channel = self.channel(number);
        channel.enlisted.clear();
        channel.transaction = Some(next);
        channel.expect_reply(SimAmqpRequest::RollBack);
        self.send(number, &Method::TxRollback, context);
    }

    /// Settles all deliveries and commits.
    pub fn commit(&mut self, number: u16, group: usize, context: &mut SimContext<'_>) {
        let channel = self.channel(number);
        // A message that is still on its way would not belong to the transaction.
        if !channel.pending.is_empty() {
            return;
        }
        let tags: Vec<u64> = channel.unsettled.keys().copied().collect();
        let takes = tags.iter().filter_map(|tag| channel.remove_delivery(*tag));
        let takes: Vec<MessageKey> = takes.map(|taken| taken.key).collect();
        channel.enlisted.clear();
        let holder = channel.holder;
        context.queues.request_group(group, takes, holder);
        // 0 means all.
        self.acknowledge(number, 0, true, context);
        let next = context.queues.open_group();
        let channel = self.channel(number);
        channel.transaction = Some(next);
        channel.expect_reply(SimAmqpRequest::Commit(group));
        self.send(number, &Method::TxCommit, context);
    }

    /// The server has closed a channel: on a full disk, it refuses commits.
    pub fn commit_refused(
        &mut self,
        number: u16,
        code: u16,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let Some(mut channel) = self.channels.remove(&number) else {
            return Err(unexpected(CLIENT, (number, code)));
        };
        let asked = channel.pending.pop_front().map(|asked| asked.request);
        let Some(SimAmqpRequest::Commit(group)) = asked.filter(|_| code == PRECONDITION_FAILED)
        else {
            return Err(unexpected(CLIENT, (number, code)));
        };
        context.counters.count("AMQP commit refused");
        context.queues.group_discarded(group)?;
        self.send(number, &Method::ChannelCloseOk, context);
        if channel.phase == SimChannelPhase::Closing {
            // The answer to the client's own channel.close follows.
            self.channels.insert(number, channel);
            return Ok(());
        }
        channel.discard_transaction(context);
        context.queues.holder_closed(channel.holder);
        context.queues.detached(channel.getter, &channel.queues);
        Ok(())
    }
}

impl SimAmqpChannel {
    fn is_committing(&self) -> bool {
        let mut asked = self.pending.iter();
        asked.any(|asked| matches!(asked.request, SimAmqpRequest::Commit(_)))
    }

    /// The channel is closed without a commit.
    pub fn discard_transaction(&mut self, context: &mut SimContext<'_>) {
        if let Some(group) = self.transaction.take() {
            let undone = context.queues.group_discarded(group);
            assert!(undone.is_ok(), "nobody has asked for it");
        }
    }
}
