//! ACK and NACK, and the acknowledgements that the server makes for `ack:auto`.

use std::ops::Range;

use broker::command_batch::{DeliveryOutcome, Positions};
use declarations::activemq::error::OpenwireError;
use openwire::{AckType, MessageAck, TransactionId};
use stomp::{StompCommand, StompFrame, StompVersion};

use super::headers::flag;
use super::subscriptions::{AckedName, StompAckMode, StompDelivery};
use super::{StompConnection, StompOutput};
use crate::connection::OpenwireConnection;
use crate::consume::ack_range::AckedMessages;
use crate::consume::consumers::OpenwireConsumers;
use crate::produce::sessions::DEFAULT_SESSION;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// Separates the number of a subscription from the dispatch number in the name of a delivery.
pub(super) const ACK_SEPARATOR: char = '-';

fn parse_ack_id(text: &str) -> Option<(i64, i64)> {
    let (number, sequence) = text.split_once(ACK_SEPARATOR)?;
    Some((number.parse().ok()?, sequence.parse().ok()?))
}

impl StompConnection {
    pub(super) fn acknowledge_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let is_nack = frame.command == StompCommand::Nack;
        let transaction = self.transaction_of(frame)?;
        if is_nack && self.decoder.version == StompVersion::V1_0 {
            return Err(OpenwireError::jms(
                "NACK received but connection is in v1.0 mode.",
            ));
        }
        if is_nack && transaction.is_some() {
            return Err(OpenwireError::jms("NACK in a transaction is not supported"));
        }
        if transaction.is_some() {
            self.transactions.check_room()?;
        }
        let stomp = scope.wire.stomp();
        let (text, name) = stomp.name_in(frame)?;
        let Some((number, deliveries)) = stomp.take_named(name, is_nack) else {
            // Workers finish in any order, and an earlier ACK may have covered the message.
            if transaction.is_some_and(|it| self.transactions.has_acknowledged(it, name)) {
                scope.confirm_later(frame);
                return Ok(CommandProgress::Done);
            }
            let command = frame.command.name();
            return Err(OpenwireError::jms(format!(
                "Unexpected {command} received for message-id [{text}]"
            )));
        };
        let id = transaction.map(|transaction| self.transaction_id(transaction));
        if let Some(transaction) = transaction {
            self.transactions.enlist(transaction, number, &deliveries);
        }
        let is_returned = is_nack && flag(frame, "requeue") == Some(true);
        let kind = if is_nack {
            AckType::Poison
        } else {
            AckType::Standard
        };
        // From the end, so that the indexes of the others stay valid.
        for run in conn.consumers.runs(number, &deliveries).into_iter().rev() {
            if is_returned {
                conn.consumers.return_run(number, run, scope);
            } else {
                let (id, transactions) = (id.clone(), &mut conn.transactions);
                (conn.consumers).acknowledge_run(number, run, kind, id, transactions, scope)?;
            }
        }
        scope.confirm_later(frame);
        Ok(CommandProgress::Done)
    }
}

impl StompOutput {
    /// The header by which a frame names a message, and its meaning.
    fn name_in<'f>(
        &self,
        frame: &'f StompFrame<'_>,
    ) -> Result<(&'f str, AckedName), OpenwireError> {
        let command = frame.command.name();
        let required = |name| {
            let missing =
                || OpenwireError::jms(format!("{command} received without the header {name}"));
            frame.header(name).ok_or_else(missing)
        };
        let hashed =
            |subscription, text| AckedName::Hash(self.subscriptions.hash(subscription, text));
        Ok(match self.version {
            StompVersion::V1_0 => {
                let text = required("message-id")?;
                (text, hashed(None, text))
            }
            StompVersion::V1_1 => {
                let text = required("message-id")?;
                (text, hashed(Some(required("subscription")?), text))
            }
            StompVersion::V1_2 => {
                let text = required("id")?;
                // No subscription has the number 0.
                let (number, sequence) = parse_ack_id(text).unwrap_or_default();
                (text, AckedName::Numbers(number, sequence))
            }
        })
    }

    /// Removes the messages that a frame covers. Returns them with the number of their subscription.
    fn take_named(&mut self, name: AckedName, is_nack: bool) -> Option<(i64, Vec<StompDelivery>)> {
        let subscriptions = &mut self.subscriptions;
        let (number, sequence) = match name {
            AckedName::Hash(hash) => subscriptions.find(hash)?,
            AckedName::Numbers(number, sequence) => (number, sequence),
        };
        // ActiveMQ rejects only the named message.
        let mode = match is_nack {
            true => StompAckMode::ClientIndividual,
            false => subscriptions.get(number)?.ack_mode,
        };
        Some((number, subscriptions.take(number, sequence, mode)?))
    }
}

impl OpenwireConsumers {
    /// The messages as ranges of neighbours in their consumer's list. For a consumer that only counts
    /// its messages, one range has the length that is not counted yet.
    fn runs(&self, number: i64, deliveries: &[StompDelivery]) -> Vec<Range<usize>> {
        let mut runs: Vec<Range<usize>> = Vec::new();
        let Some(consumer) = self.get((DEFAULT_SESSION, number)) else {
            return runs;
        };
        if !consumer.dispatched.is_tracked() {
            let new = deliveries.iter().filter(|one| !one.was_acknowledged);
            runs.push(0..new.count());
            return runs;
        }
        let indexes = deliveries.iter();
        for at in indexes.filter_map(|one| consumer.dispatched.find_sequence(one.sequence)) {
            match runs.last_mut() {
                Some(run) if run.end == at => run.end += 1,
                _ => runs.push(at..at + 1),
            }
        }
        runs
    }

    fn acknowledge_run(
        &mut self,
        number: i64,
        run: Range<usize>,
        kind: AckType,
        transaction_id: Option<TransactionId>,
        transactions: &mut OpenwireTransactions,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let consumer = self.get_mut((DEFAULT_SESSION, number));
        let Some(consumer) = consumer.filter(|_| !run.is_empty()) else {
            return Ok(());
        };
        // The messages stay in the list until the commit, but make room for others.
        if transaction_id.is_some() && consumer.dispatched.is_tracked() {
            consumer.window.extend(run.len() as u32);
        }
        let ack = MessageAck {
            consumer_id: Some(consumer.id.clone()),
            ack_type: kind.to_wire(),
            first_message_id: consumer.dispatched.message_id(run.start),
            last_message_id: consumer.dispatched.message_id(run.end - 1),
            message_count: run.len() as i32,
            transaction_id,
            ..MessageAck::default()
        };
        self.acknowledge(&ack, transactions, scope).map(drop)
    }

    /// Returns messages to their queues. OpenWire has no acknowledgement for that.
    fn return_run(&mut self, number: i64, run: Range<usize>, scope: &mut OpenwireScope<'_, '_>) {
        let key = (DEFAULT_SESSION, number);
        let Some(consumer) = self.get_mut(key) else {
            return;
        };
        if consumer.dispatched.is_tracked() {
            let removed = consumer.dispatched.remove(AckedMessages::contiguous(run));
            for (queue, position) in removed.filter_map(|one| one.to_settle()) {
                let positions = Positions::One(position);
                scope
                    .cx
                    .settle(scope.session, queue, positions, DeliveryOutcome::Release);
            }
        } else {
            consumer.dispatched.remove_untracked(run.len() as u32);
        }
        self.touch(key);
    }

    /// Settles what was sent to subscriptions with `ack:auto`; once per batch.
    pub fn acknowledge_automatically(
        &mut self,
        transactions: &mut OpenwireTransactions,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        while let Some(number) = scope.wire.stomp().subscriptions.automatic.pop_first() {
            let consumer = self.get((DEFAULT_SESSION, number));
            let all = 0..consumer.map_or(0, |consumer| consumer.dispatched.len() as usize);
            let result =
                self.acknowledge_run(number, all, AckType::Standard, None, transactions, scope);
            debug_assert_eq!(result, Ok(()), "the whole list is a range");
        }
    }
}
