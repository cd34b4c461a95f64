//! Handles acknowledgements, which refer to messages in dispatch order.
//!
//! | type | effect |
//! |---|---|
//! | STANDARD | settles the range, now or at commit |
//! | INDIVIDUAL | settles the last message alone |
//! | DELIVERED | extends the window by the count |
//! | REDELIVERED | none; the client rolled back |
//! | POISON | dead-letters the range |
//! | EXPIRED | removes the range as expired |
//!
//! [`super::ack_range`] resolves the range.

use std::sync::Arc;

use broker::command_batch::{DeliveryOutcome, Positions};
use broker::id::Millis;
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::dead_letter;
use gateway::guard::SessionCommand;
use jms::ConsumerKey;
use openwire::{AckType, MessageAck, MessageId, Throwable, TransactionId};

use super::ack_range::AckedMessages;
use super::consumer::OpenwireConsumer;
use super::consumers::OpenwireConsumers;
use super::earlier_copies::NamedMessage;
use crate::connection::commands::required;
use crate::plugins::redelivery::redeliver;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl OpenwireConsumers {
    pub fn acknowledge(
        &mut self,
        ack: &MessageAck,
        transactions: &mut OpenwireTransactions,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let kind = AckType::from_wire(ack.ack_type).ok_or_else(|| {
            OpenwireError::jms(format!("Unknown acknowledgment type: {}", ack.ack_type))
        })?;
        let id = required(&ack.consumer_id, "Consumer")?;
        let key = (id.session_id, id.value);
        // A leftover from before a failover, or from a closed consumer.
        let Some(consumer) = self
            .get_mut(key)
            .filter(|known| known.dispatched.has_received())
        else {
            // The message will be delivered again, so its branch must not be committed.
            if let Some(id @ TransactionId::Xa(_)) = &ack.transaction_id
                && matches!(kind, AckType::Standard | AckType::Individual)
            {
                transactions.mark_rollback_only(id);
            }
            scope.settle_then_respond(ack.base);
            return Ok(CommandProgress::Done);
        };
        if let Some(watch) = &mut consumer.ack_watch {
            watch.acknowledged();
        }
        let count = u32::try_from(ack.message_count).unwrap_or(0);
        if !consumer.dispatched.is_tracked() {
            let acknowledged = acknowledge_count(consumer, kind, count);
            self.count_acknowledged(key, acknowledged, scope);
        } else {
            match kind {
                AckType::Delivered => {
                    consumer.window.extend(count);
                    note_dropped(consumer, ack);
                }
                AckType::Redelivered => rolled_back(consumer, ack, scope),
                AckType::Unmatched => {}
                AckType::Individual => {
                    // An unknown message was already acknowledged.
                    let last = ack.last_message_id.as_ref();
                    let last = last.and_then(|id| consumer.dispatched.find(id));
                    if let Some(NamedMessage::Dispatched(at)) = last {
                        let named = AckedMessages::one(at);
                        if ack.transaction_id.is_some() {
                            consumer.window.extend(1);
                        }
                        self.accept(key, ack, named, transactions, scope)?;
                    }
                }
                AckType::Standard => {
                    if ack.transaction_id.is_some() {
                        consumer.dispatched.set_transacted();
                    }
                    let mut named = cumulative(consumer, ack, scope.cx.now)?;
                    if let Some((passed, cause)) = consumer.dispatched.take_abandoned(&named) {
                        redeliver(consumer, &passed, ack, scope);
                        reject(consumer, passed, cause, scope);
                        named = cumulative(consumer, ack, scope.cx.now)?;
                    }
                    self.accept(key, ack, named, transactions, scope)?;
                }
                AckType::Poison => {
                    if scope.jms.settings.plugins.redelivery.is_some()
                        && ack.transaction_id.is_none()
                        && let Ok(named) = cumulative(consumer, ack, scope.cx.now)
                    {
                        redeliver(consumer, &named, ack, scope);
                    }
                    poison(consumer, ack, scope)?;
                }
                AckType::Expired => {
                    let named = cumulative(consumer, ack, scope.cx.now)?;
                    settle(consumer, named, &DeliveryOutcome::Expired, scope);
                }
            }
        }
        self.touch(key);
        scope.settle_then_respond(ack.base);
        Ok(CommandProgress::Done)
    }

    /// Settles messages, now or when their transaction is committed.
    fn accept(
        &mut self,
        key: ConsumerKey,
        ack: &MessageAck,
        named: AckedMessages,
        transactions: &mut OpenwireTransactions,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        if let Some(id) = &ack.transaction_id {
            let Some(consumer) = self.get_mut(key) else {
                return transactions.get(id).map(drop);
            };
            consumer.dispatched.note_enlisted(&named);
            let messages = consumer.dispatched.sequences(&named);
            return transactions.add_acks(id, key, messages);
        }
        self.count_acknowledged(key, named.len() as u64, scope);
        if let Some(consumer) = self.get_mut(key) {
            settle(consumer, named, &DeliveryOutcome::Accept, scope);
        }
        Ok(())
    }

    /// Counts acknowledged messages of a consumer, which may be closed by now.
    pub fn count_acknowledged(
        &mut self,
        key: ConsumerKey,
        count: u64,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if let Some(consumer) = self.get_mut(key) {
            consumer.counters.acknowledged += count;
        }
        scope.count(|it| it.deliveries.acknowledged += count);
    }

    /// Removes the messages of a committed transaction from their consumers. Otherwise the client can
    /// acknowledge them again.
    pub fn end_acknowledged<E>(
        &mut self,
        acknowledged: &[(ConsumerKey, i64)],
        result: &Result<(), E>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for &(key, sequence) in acknowledged {
            if result.is_ok() {
                self.count_acknowledged(key, 1, scope);
            }
            let Some(consumer) = self.get_mut(key) else {
                continue;
            };
            let is_held = match result {
                Ok(()) => consumer.dispatched.end_commit(sequence),
                Err(_) => consumer.dispatched.abort_commit(sequence),
            };
            if !is_held {
                continue;
            }
            if result.is_ok() {
                consumer.window.contract(1);
            }
            self.touch(key);
        }
    }
}

/// Browsers and non-durable subscriptions only count deliveries. Returns the number of acknowledged
/// messages: a browser leaves them in the queue.
fn acknowledge_count(consumer: &mut OpenwireConsumer, kind: AckType, count: u32) -> u64 {
    match kind {
        AckType::Delivered => {
            consumer.window.extend(count);
            0
        }
        AckType::Redelivered | AckType::Unmatched => 0,
        AckType::Standard | AckType::Individual | AckType::Poison | AckType::Expired => {
            consumer.window.contract(count);
            let removed = consumer.dispatched.remove_untracked(count);
            match consumer.info.browser {
                true => 0,
                false => u64::from(removed),
            }
        }
    }
}

/// After a failover, a client reports each duplicate that it drops. Other reports name the first
/// message, too.
fn note_dropped(consumer: &mut OpenwireConsumer, ack: &MessageAck) {
    if let (None, Some(last)) = (&ack.first_message_id, &ack.last_message_id) {
        consumer.dispatched.drop_duplicate(last.broker_sequence_id);
    }
}

/// Records a rollback: the client redelivers the batch to its application in the same order.
fn rolled_back(
    consumer: &mut OpenwireConsumer,
    ack: &MessageAck,
    scope: &mut OpenwireScope<'_, '_>,
) {
    if cumulative(consumer, ack, scope.cx.now).is_err() {
        return;
    }
    let first = ack.first_message_id.as_ref();
    let first = first.and_then(|first| consumer.dispatched.find(first));
    if let Some(NamedMessage::Dispatched(first)) = first {
        consumer.dispatched.roll_back(first);
        let held = consumer.dispatched.iter().nth(first).and_then(|it| it.held);
        if let Some((queue, position)) = held {
            let redelivered = SessionCommand::Redelivered { queue, position };
            scope.cx.commands.push(scope.session, redelivered);
        }
    }
}

/// Dead-letters a batch that the client has given up.
fn poison(
    consumer: &mut OpenwireConsumer,
    ack: &MessageAck,
    scope: &mut OpenwireScope<'_, '_>,
) -> Result<(), OpenwireError> {
    if ack.transaction_id.is_some() {
        return Err(OpenwireError::jms("Poison ack cannot be transacted"));
    }
    let cause = ack.poison_cause.as_deref().map(cause);
    match cumulative(consumer, ack, scope.cx.now) {
        Ok(named) => {
            reject(consumer, named, cause, scope);
            Ok(())
        }
        Err(unmatched) => {
            let last = ack.last_message_id.as_ref();
            if last.is_some_and(|id| consumer.dispatched.find(id).is_some()) {
                let count = usize::try_from(ack.message_count).unwrap_or(0);
                consumer.dispatched.abandon(count, cause);
            }
            Err(unmatched)
        }
    }
}

fn reject(
    consumer: &mut OpenwireConsumer,
    named: AckedMessages,
    cause: Option<Arc<str>>,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let fallback = Some(dead_letter());
    let outcome = DeliveryOutcome::Reject { fallback, cause };
    settle(consumer, named, &outcome, scope);
}

/// Resolves the messages of a cumulative acknowledgement. If the range matches nothing, the error
/// has ActiveMQ's text.
fn cumulative(
    consumer: &OpenwireConsumer,
    ack: &MessageAck,
    now: Millis,
) -> Result<AckedMessages, OpenwireError> {
    let find = |id: &Option<MessageId>, end: &str| {
        let found = id.as_ref().and_then(|id| consumer.dispatched.find(id));
        found.ok_or_else(|| {
            let id = named_id(id);
            let why = format!("Could not find Message-ID {id} in dispatched-list ({end} of ack)");
            unmatched(ack, &why)
        })
    };
    let last = find(&ack.last_message_id, "end")?;
    let first = match &ack.first_message_id {
        None => None,
        first => Some(find(first, "start")?),
    };
    let count = usize::try_from(ack.message_count).unwrap_or(0);
    let acked = consumer.dispatched.resolve(first, last, count, now);
    acked.ok_or_else(|| {
        let why = format!("Expected message count ({count}) differs from count in dispatched-list");
        unmatched(ack, &why)
    })
}

/// Removes messages from the list and the window and settles them. Neighbours of one queue share a
/// command.
fn settle(
    consumer: &mut OpenwireConsumer,
    named: AckedMessages,
    outcome: &DeliveryOutcome,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let (session, cx) = (scope.session, &mut *scope.cx);
    consumer.window.contract(named.len() as u32);
    let removed = consumer.dispatched.remove(named);
    let mut taken = removed.filter_map(|one| one.to_settle()).peekable();
    while let Some((queue, position)) = taken.next() {
        let mut positions = Positions::One(position);
        while let Some((_, next)) = taken.next_if(|(other, _)| *other == queue) {
            positions = match positions {
                Positions::One(first) => Positions::Many(vec![first, next]),
                Positions::Many(mut many) => {
                    many.push(next);
                    Positions::Many(many)
                }
            };
        }
        cx.settle(session, queue, positions, outcome.clone());
    }
}

/// The client's reason for a poison message.
fn cause(throwable: &Throwable) -> Arc<str> {
    let class = throwable.class.as_ref().map(|text| text.to_str());
    let class = class.unwrap_or("java.lang.Throwable".into());
    match throwable.message.as_ref().map(|text| text.to_str()) {
        Some(message) => format!("{class}: {message}").into(),
        None => class.into(),
    }
}

fn unmatched(ack: &MessageAck, why: &str) -> OpenwireError {
    let shown = shown(ack);
    OpenwireError::jms(if ack.ack_type == AckType::Standard.to_wire() {
        format!("Unmatched acknowledge: {shown}; {why}")
    } else {
        format!("Could not correlate acknowledgment with dispatched message: {shown}")
    })
}

fn named_id(id: &Option<MessageId>) -> String {
    id.as_ref()
        .map_or_else(|| "null".to_owned(), ToString::to_string)
}

fn shown(ack: &MessageAck) -> String {
    let consumer = String::from_iter(ack.consumer_id.iter().map(ToString::to_string));
    format!(
        "MessageAck {{commandId = {}, ackType = {}, consumerId = {consumer}, firstMessageId = {}, \
         lastMessageId = {}, messageCount = {}}}",
        ack.base.command_id,
        ack.ack_type,
        named_id(&ack.first_message_id),
        named_id(&ack.last_message_id),
        ack.message_count
    )
}
