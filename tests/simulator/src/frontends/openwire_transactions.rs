//! Transactions of an OpenWire client. There is one at a time, with its own producer and consumers.

use openwire::{
    AckType, LocalTransactionId, MessageAck, OpenwireCommand, TransactionId, TransactionInfo,
    TransactionStep, XaTransactionId,
};

use super::client::SimContext;
use super::message::{MessageKey, ScenarioQueue, ScenarioTarget};
use super::openwire::{
    SimOpenwireAckMode, SimOpenwireRequest, SimOpenwireSession, SimOpenwireTransaction,
};
use super::openwire_actions::{SimOpenwireProducer, source};

impl SimOpenwireSession {
    pub fn is_committing(&self) -> bool {
        self.pending.values().any(|ask| {
            matches!(
                ask,
                SimOpenwireRequest::Commit(_)
                    | SimOpenwireRequest::Prepare
                    | SimOpenwireRequest::Recover
                    | SimOpenwireRequest::Decide
            )
        })
    }

    pub fn transact(&mut self, context: &mut SimContext<'_>) {
        if self.is_committing() {
            return;
        }
        if self.branch.is_some() {
            if context.once_in(3) {
                self.decide(context);
            }
            return;
        }
        let Some(transaction) = self.transaction else {
            return self.begin(context);
        };
        match context.rng.below(10) {
            0..3 => self.send_in(transaction, context),
            3..6 => self.acknowledge_in(transaction, context),
            6 => self.roll_back(transaction, context),
            7 | 8 if transaction.is_xa => self.prepare(transaction, context),
            _ => self.commit(transaction, context),
        }
    }

    pub fn transaction_id(&self, transaction: SimOpenwireTransaction) -> Option<TransactionId> {
        if transaction.is_xa {
            return Some(TransactionId::Xa(XaTransactionId {
                format_id: 1,
                global_transaction_id: Some(transaction.number.to_be_bytes().into()),
                branch_qualifier: Some(self.wire.id.as_bytes().into()),
            }));
        }
        Some(TransactionId::Local(LocalTransactionId {
            value: transaction.number,
            connection_id: Some(self.wire.connection_id()),
        }))
    }

    pub fn step(
        &mut self,
        ask: SimOpenwireRequest,
        of: SimOpenwireTransaction,
        step: TransactionStep,
        context: &mut SimContext<'_>,
    ) {
        let info = TransactionInfo {
            connection_id: Some(self.wire.connection_id()),
            transaction_id: self.transaction_id(of),
            step: step.to_wire(),
            ..TransactionInfo::default()
        };
        self.request(ask, OpenwireCommand::TransactionInfo(info), context);
    }

    fn begin(&mut self, context: &mut SimContext<'_>) {
        self.next_transaction += 1;
        let transaction = SimOpenwireTransaction {
            number: self.next_transaction,
            group: context.queues.open_group(),
            sender: context.queues.sender(),
            is_xa: self.has_xa,
        };
        self.transaction = Some(transaction);
        self.step(
            SimOpenwireRequest::Begin,
            transaction,
            TransactionStep::Begin,
            context,
        );
    }

    fn send_in(&mut self, transaction: SimOpenwireTransaction, context: &mut SimContext<'_>) {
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
            let number = context.queues.number();
            let key = (queue, number);
            context.queues.sent(key, transaction.sender, true);
            context.queues.add_to_group(transaction.group, key);
            self.sequences[1] += 1;
            let sequence = self.sequences[1];
            let mut message = self.message(
                number,
                ScenarioTarget::Queue(queue),
                SimOpenwireProducer::Transacted,
                sequence,
            );
            message.transaction_id = self.transaction_id(transaction);
            self.send(OpenwireCommand::Message(message), context);
        }
    }

    fn acknowledge_in(
        &mut self,
        transaction: SimOpenwireTransaction,
        context: &mut SimContext<'_>,
    ) {
        let holding = self
            .consumers_with_unsettled(|consumer| consumer.mode == SimOpenwireAckMode::Transacted);
        let Some(value) = context.pick(&holding) else {
            return;
        };
        if !self.consumers[&value].earlier.is_empty() {
            return self.acknowledge_earlier(value, transaction, context);
        }
        let given = &self.consumers[&value].unsettled;
        let first = given.iter().position(|given| !given.enlisted);
        let first = first.expect("it holds something");
        let more = context.rng.below((given.len() - first) as u64) as usize;
        let places = first..first + more + 1;
        let mut ack = self.ack(value, &places, AckType::Standard);
        ack.transaction_id = self.transaction_id(transaction);
        let consumer = self.consumers.get_mut(&value).expect("it is open");
        for given in consumer.unsettled.range_mut(places) {
            given.enlisted = true;
        }
        self.send(OpenwireCommand::MessageAck(ack), context);
    }

    /// Acknowledges deliveries of an earlier connection, and perhaps new ones after them. Like a
    /// Java client, it does so once per transaction.
    fn acknowledge_earlier(
        &mut self,
        value: i64,
        transaction: SimOpenwireTransaction,
        context: &mut SimContext<'_>,
    ) {
        let transaction_id = self.transaction_id(transaction);
        let consumer_id = Some(self.wire.consumer_id(value));
        let consumer = self.consumers.get_mut(&value).expect("it is open");
        if consumer.earlier_enlisted > 0 {
            return;
        }
        context.counters.count("OpenWire earlier copy");
        let all = consumer.earlier.len() + consumer.unsettled.len();
        let count = 1 + context.rng.below(all as u64) as usize;
        consumer.earlier_enlisted = count.min(consumer.earlier.len());
        let new = count - consumer.earlier_enlisted;
        for given in consumer.unsettled.range_mut(..new) {
            given.enlisted = true;
        }
        let last = match new {
            0 => &consumer.earlier[count - 1],
            _ => &consumer.unsettled[new - 1].id,
        };
        let ack = MessageAck {
            destination: Some(source(consumer.queue)),
            consumer_id,
            transaction_id,
            ack_type: AckType::Standard.to_wire(),
            first_message_id: consumer.earlier.front().cloned(),
            last_message_id: Some(last.clone()),
            message_count: count as i32,
            ..MessageAck::default()
        };
        self.send(OpenwireCommand::MessageAck(ack), context);
    }

    /// The messages that the open transaction has acknowledged.
    pub fn enlisted(&self) -> Vec<MessageKey> {
        let all = self
            .consumers
            .values()
            .flat_map(|consumer| &consumer.unsettled);
        let enlisted = all.filter(|given| given.enlisted);
        enlisted.map(|given| given.message.key).collect()
    }

    fn commit(&mut self, transaction: SimOpenwireTransaction, context: &mut SimContext<'_>) {
        let takes = self.enlisted();
        let holder = self.holder.expect("it is connected");
        context
            .queues
            .request_group(transaction.group, takes, holder);
        let step = TransactionStep::CommitOnePhase;
        self.step(
            SimOpenwireRequest::Commit(transaction.group),
            transaction,
            step,
            context,
        );
        // Only the broker decides about it now.
        self.transaction = None;
    }

    fn roll_back(&mut self, transaction: SimOpenwireTransaction, context: &mut SimContext<'_>) {
        context.counters.count("OpenWire rollback");
        let undone = context.queues.group_discarded(transaction.group);
        assert!(undone.is_ok(), "nobody has asked for it");
        for consumer in self.consumers.values_mut() {
            consumer.earlier_enlisted = 0;
            consumer
                .unsettled
                .iter_mut()
                .for_each(|given| given.enlisted = false);
        }
        self.transaction = None;
        self.step(
            SimOpenwireRequest::Rollback,
            transaction,
            TransactionStep::Rollback,
            context,
        );
    }
}
