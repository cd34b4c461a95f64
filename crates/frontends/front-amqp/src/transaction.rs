//! Transactions of a channel, after tx.select: publishes, acks, nacks and rejects are held until
//! tx.commit, which gives them to the broker as one transaction.
//!
//! Other methods take effect at once. A message is checked and routed when it is published, and its
//! lifetime starts at the commit, as in RabbitMQ.
//!
//! A held delivery keeps its share of the prefetch window. After a rollback its tag is valid again,
//! and nothing is redelivered.
//!
//! In RabbitMQ a commit is not atomic: if a full queue refuses one message, the others are stored.
//! Here a refused commit changes nothing. The client gets the same error.

use std::collections::BTreeMap;

use amqp::Method;
use broker::command_batch::{Destination, MessageCopies, Positions, UploadedBody};
use broker::event::CommandAnswer;
use broker::id::{Position, QueueId};
use broker::limits_met::Limit;
use broker::record::{Envelope, Record};
use broker::refusal::Refusal;
use broker::topology::{OtherTargets, Topology};
use declarations::rabbitmq::error::AmqpError;
use gateway::common_limits;
use gateway::guard::SendPermit;
use gateway::report::TransactionReport;

use crate::connection::{AmqpConnection, AmqpScope, MethodRef};
use crate::pending::{AmqpContinuation, PendingMethod};
use crate::publish::RoutedMessage;
use crate::settings::{TRANSACTION_BYTES_MAX, TRANSACTION_SETTLEMENTS_MAX};
use crate::settling::{Settlement, take_many};
use crate::unsettled::UnsettledDelivery;

/// What a channel does at its next commit.
#[derive(Default)]
pub(crate) struct AmqpTransaction {
    messages: Vec<UncommittedMessage>,
    settlements: Vec<HeldSettlement>,
}

/// A message that was published in a transaction.
struct UncommittedMessage {
    /// As the log stores it. Its body is empty if `large` is set.
    record: Box<[u8]>,
    large: Option<Box<UploadedBody>>,
    permit: SendPermit,
    /// With its further destinations, and the copies that the commit makes.
    counted_bytes: usize,
    destinations: Box<[Destination]>,
    tag_hash: u32,
    mandatory: bool,
    others: OtherTargets,
    is_held: bool,
}

/// A delivery that was settled in a transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldSettlement {
    tag: u64,
    delivery: UnsettledDelivery,
    settlement: Settlement,
}

impl AmqpTransaction {
    pub fn report(&self) -> TransactionReport {
        TransactionReport {
            messages: self.messages.len(),
            settlements: self.settlements.len(),
        }
    }

    /// The deliveries that the channel still holds.
    pub fn held_deliveries(&self) -> impl Iterator<Item = UnsettledDelivery> + '_ {
        self.settlements.iter().map(|held| held.delivery)
    }

    /// The number of deliveries to consumers, without those of basic.get.
    pub fn delivered(&self) -> u32 {
        let is_delivered = |held: &UnsettledDelivery| held.consumer.is_some();
        let count = self.held_deliveries().filter(is_delivered).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// The size of the held messages.
    pub fn bytes(&self) -> usize {
        self.messages.iter().map(|held| held.counted_bytes).sum()
    }

    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.settlements.is_empty()
    }
}

impl UncommittedMessage {
    /// `large` is the body, if that can stay in its upload.
    fn new(
        message: &RoutedMessage<'_>,
        large: Option<UploadedBody>,
        destinations: &[Destination],
    ) -> UncommittedMessage {
        let (mut record, start) = (Vec::new(), message.envelope.body.start);
        if large.is_some() {
            let body = start..start;
            Envelope {
                body,
                ..message.envelope.clone()
            }
            .encode(&mut record);
            record.extend_from_slice(message.properties);
        } else {
            message.envelope.encode(&mut record);
            record.extend_from_slice(message.properties);
            record.extend_from_slice(message.body);
        }
        record.extend_from_slice(message.mark.as_slice());
        let bytes = record.len() + large.as_ref().map_or(0, |body| body.len());
        let further = destinations.len().saturating_sub(1) * MessageCopies::DESTINATION_BYTES;
        UncommittedMessage {
            counted_bytes: bytes + further + message.copied_bytes(destinations),
            record: record.into(),
            large: large.map(Box::new),
            permit: message.permit,
            destinations: destinations.into(),
            tag_hash: message.tag_hash,
            mandatory: message.mandatory,
            others: message.others.clone(),
            is_held: message.is_held,
        }
    }
}

impl AmqpConnection {
    pub fn transaction_method(
        &mut self,
        at: MethodRef,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match *method {
            Method::TxSelect => {
                let channel = self.channels.get(at.channel)?;
                if channel.confirms.is_some() {
                    let text = "cannot switch from confirm to tx mode";
                    return Err(AmqpError::precondition(text));
                }
                channel.transaction.get_or_insert_default();
                self.send(at.channel, &Method::TxSelectOk, scope);
                Ok(())
            }
            Method::TxCommit => self.commit(at, scope),
            Method::TxRollback => {
                let transaction = self.take_transaction(at.channel)?;
                self.restore(at.channel, &transaction.settlements);
                self.send(at.channel, &Method::TxRollbackOk, scope);
                Ok(())
            }
            _ => unreachable!("the caller gives methods of this class only"),
        }
    }

    fn transaction(&mut self, number: u16) -> Result<&mut AmqpTransaction, AmqpError> {
        let not_selected = || AmqpError::precondition("channel is not transactional");
        let transaction = self.channels.get(number)?.transaction.as_deref_mut();
        transaction.ok_or_else(not_selected)
    }

    /// Replaces the channel's transaction by an empty one.
    fn take_transaction(&mut self, number: u16) -> Result<AmqpTransaction, AmqpError> {
        let taken = std::mem::take(self.transaction(number)?);
        self.channels.transaction_bytes -= taken.bytes();
        Ok(taken)
    }

    /// Holds a message until the commit. Its destinations are in `scope`.
    pub fn hold_message(
        &mut self,
        number: u16,
        message: &RoutedMessage<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let messages_max = scope.shared.settings.amqp.channel_tx_message_max;
        let large = scope.cx.commands.uploaded(message.body);
        let held = UncommittedMessage::new(message, large, &scope.shared.routing.destinations);
        let bytes = self.channels.transaction_bytes + held.counted_bytes;
        if bytes > TRANSACTION_BYTES_MAX {
            return Err(AmqpError::precondition(format!(
                "transactions of the connection have reached the maximum of \
                 {TRANSACTION_BYTES_MAX} bytes"
            ))
            .at(Limit::fixed("bytes in the transactions of a connection")));
        }
        let admitted = scope.cx.admit_memory(self.session, held.counted_bytes);
        admitted.map_err(|it| AmqpError::precondition(it.to_string()))?;
        let transaction = self.transaction(number)?;
        if transaction.messages.len() >= messages_max {
            return Err(AmqpError::precondition(format!(
                "transaction has reached the maximum of {messages_max} uncommitted publishes"
            ))
            .at(common_limits::TRANSACTION_MESSAGES));
        }
        transaction.messages.push(held);
        self.channels.transaction_bytes = bytes;
        Ok(())
    }

    /// Holds a basic.ack, basic.nack or basic.reject until the commit.
    pub fn hold_settlement(&mut self, number: u16, method: &Method<'_>) -> Result<(), AmqpError> {
        let (tag, multiple, settlement) = match *method {
            Method::BasicAck {
                delivery_tag,
                multiple,
            } => (delivery_tag, multiple, Settlement::Acknowledge),
            Method::BasicNack {
                delivery_tag,
                multiple,
                requeue,
            } => (delivery_tag, multiple, Settlement::nack(requeue)),
            Method::BasicReject {
                delivery_tag,
                requeue,
            } => (delivery_tag, false, Settlement::reject(requeue)),
            _ => unreachable!("the caller gives methods of this kind only"),
        };
        let mut settlements = Vec::new();
        let mut hold = |tag, delivery| {
            settlements.push(HeldSettlement {
                tag,
                delivery,
                settlement,
            });
        };
        match multiple {
            false => hold(tag.0, self.take(number, tag)?),
            true => take_many(&mut self.channels.get(number)?.unsettled, tag, hold)?,
        }
        let held = &mut self.transaction(number)?.settlements;
        held.append(&mut settlements);
        if held.len() > TRANSACTION_SETTLEMENTS_MAX {
            return Err(AmqpError::precondition(format!(
                "transaction has reached the maximum of {TRANSACTION_SETTLEMENTS_MAX} uncommitted \
                 acknowledgements"
            ))
            .at(common_limits::TRANSACTION_STEPS));
        }
        Ok(())
    }

    fn commit(&mut self, at: MethodRef, scope: &mut AmqpScope<'_, '_>) -> Result<(), AmqpError> {
        let transaction = self.take_transaction(at.channel)?;
        if transaction.is_empty() {
            self.send(at.channel, &Method::TxCommitOk, scope);
            return Ok(());
        }
        self.flush_accepted(scope);
        scope.cx.commands.begin(self.session);
        for held in &transaction.messages {
            self.store_held(at.channel, held, scope);
        }
        for ((queue, settlement), positions) in grouped(&transaction.settlements) {
            let positions = Positions::Many(positions);
            scope
                .cx
                .settle(self.session, queue, positions, settlement.outcome());
        }
        let token = self.pending.new_token(at.channel);
        scope.cx.commands.commit(self.session, token);
        self.wait(PendingMethod {
            first: token,
            unanswered: 1,
            method: at,
            continuation: AmqpContinuation::Commit {
                has_messages: !transaction.messages.is_empty(),
                settlements: transaction.settlements,
            },
        });
        Ok(())
    }

    fn store_held(
        &mut self,
        number: u16,
        held: &UncommittedMessage,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let Record { envelope, native } = Record::decode(&held.record).expect("encoded here");
        let (now, published) = (scope.cx.now, envelope.received);
        let mut envelope = Envelope {
            received: now,
            expires: envelope.expires.map(|at| now.plus(at.since(published))),
            ..envelope
        };
        let (properties, mut body) = native.split_at(envelope.body.start as usize);
        let mut mark = None;
        if let Some(large) = held.large.as_deref() {
            scope.cx.commands.lend_upload(large.upload());
            envelope.body.end += large.len() as u32;
            (mark, body) = (body.first().copied(), &large[..]);
        }
        let (topology, destinations) = (scope.cx.topology, &mut scope.shared.routing.destinations);
        destinations.clear();
        let remaining = held.destinations.iter().filter(|to| exists(**to, topology));
        // The time of a job starts at the commit, too.
        match jms::set_first_time(&mut envelope) {
            None => destinations.extend(remaining),
            Some(due) => destinations.push(Destination::Timer(due)),
        }
        let message = RoutedMessage {
            envelope: &envelope,
            permit: held.permit,
            properties,
            body,
            mark,
            tag_hash: held.tag_hash,
            mandatory: held.mandatory,
            others: &held.others,
            is_held: held.is_held,
        };
        self.store(number, &message, scope);
    }

    /// The transaction is durable, or was refused as a whole.
    pub fn committed(
        &mut self,
        number: u16,
        settlements: &[HeldSettlement],
        result: Result<CommandAnswer, Refusal>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if result.is_err() {
            self.restore(number, settlements);
            return Err(AmqpError::precondition("partial tx completion"));
        }
        let mut acknowledged = 0;
        for held in settlements {
            let consumer = self.settled(number, held.delivery);
            if held.settlement == Settlement::Acknowledge {
                acknowledged += 1;
                scope.count_acknowledged(held.delivery.queue, 1);
                if let Some(consumer) = consumer {
                    consumer.counters.acknowledged += 1;
                }
            }
        }
        self.count_acknowledged(number, acknowledged)?;
        self.send(number, &Method::TxCommitOk, scope);
        Ok(())
    }

    /// Makes the tags of held deliveries valid again.
    fn restore(&mut self, number: u16, settlements: &[HeldSettlement]) {
        if let Some(channel) = self.channels.find(number) {
            let deliveries = settlements.iter().map(|held| (held.tag, held.delivery));
            channel.unsettled.restore(deliveries);
        }
    }
}

/// A destination can be deleted between publish and commit.
fn exists(destination: Destination, topology: &Topology) -> bool {
    match destination {
        Destination::Queue(queue) => topology.queue_by_id(queue).is_some(),
        Destination::Partition(partition) => topology.address_by_id(partition.address).is_some(),
        Destination::Timer(_) => true,
    }
}

fn grouped(settlements: &[HeldSettlement]) -> BTreeMap<(QueueId, Settlement), Vec<Position>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for held in settlements {
        let group = (held.delivery.queue, held.settlement);
        groups
            .entry(group)
            .or_default()
            .push(held.delivery.position);
    }
    groups
}
