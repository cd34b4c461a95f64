//! ACK and NACK, and the acknowledgements that the server makes for `ack:auto`.

use std::ops::Range;

use broker::command_batch::{DeliveryOutcome, Positions};
use declarations::activemq::error::OpenwireError;
use openwire::{AckType, MessageAck, TransactionId};
use stomp::{StompCommand, StompFrame, StompVersion};

use super::headers::flag;
use super::subscriptions::{StompAckMode, StompDelivery};
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::consume::ack_range::AckedMessages;
use crate::produce::sessions::DEFAULT_SESSION;

/// Separates the number of a subscription from the dispatch number in the name of a delivery.
pub(super) const ACK_SEPARATOR: char = '-';

fn parse_ack_id(text: &str) -> Option<(i64, i64)> {
    let (number, sequence) = text.split_once(ACK_SEPARATOR)?;
    Some((number.parse().ok()?, sequence.parse().ok()?))
}

impl OpenwireConnection {
    pub(super) fn acknowledge_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let is_nack = frame.command == StompCommand::Nack;
        let (transaction, is_rabbitmq) = (self.transaction_of(frame)?, self.stomp().is_rabbitmq());
        if is_nack && self.stomp().decoder.version == StompVersion::V1_0 && !is_rabbitmq {
            return Err(OpenwireError::jms(
                "NACK received but connection is in v1.0 mode.",
            ));
        }
        if is_nack && transaction.is_some() {
            return Err(OpenwireError::jms("NACK in a transaction is not supported"));
        }
        if transaction.is_some() {
            self.stomp().transactions.check_room()?;
        }
        let (number, deliveries) = self.take_named(frame)?;
        let stomp = self.stomp();
        let id = transaction.map(|transaction| stomp.transaction_id(transaction));
        if let Some(transaction) = transaction {
            stomp.transactions.enlist(transaction, number, &deliveries);
        }
        let outcome = match flag(frame, "requeue") {
            _ if !is_nack => None,
            Some(true) => Some(DeliveryOutcome::Release),
            _ if !is_rabbitmq => None,
            None => Some(DeliveryOutcome::Release),
            Some(false) => Some(DeliveryOutcome::Reject {
                fallback: None,
                cause: None,
            }),
        };
        let kind = if is_nack {
            AckType::Poison
        } else {
            AckType::Standard
        };
        // From the end, so that the indexes of the others stay valid.
        for run in self.runs(number, &deliveries).into_iter().rev() {
            match &outcome {
                Some(outcome) => self.return_run(number, run, outcome, scope),
                None => self.acknowledge_run(number, run, kind, id.clone(), scope)?,
            }
        }
        self.confirm_later(frame, scope);
        Ok(CommandProgress::Done)
    }

    /// Removes the messages that a frame covers. Returns them with the number of their subscription.
    fn take_named(
        &mut self,
        frame: &StompFrame<'_>,
    ) -> Result<(i64, Vec<StompDelivery>), OpenwireError> {
        let (stomp, command) = (self.stomp(), frame.command.name());
        let (version, is_rabbitmq) = (stomp.decoder.version, stomp.is_rabbitmq());
        let required = |name| {
            let missing =
                || OpenwireError::jms(format!("{command} received without the header {name}"));
            frame.header(name).ok_or_else(missing)
        };
        let text = required(if version == StompVersion::V1_2 {
            "id"
        } else {
            "message-id"
        })?;
        let subscriptions = &mut stomp.subscriptions;
        let named = match version {
            StompVersion::V1_0 if !is_rabbitmq => {
                subscriptions.find(subscriptions.hash(None, text))
            }
            StompVersion::V1_1 if !is_rabbitmq => {
                subscriptions.find(subscriptions.hash(Some(required("subscription")?), text))
            }
            _ => parse_ack_id(text),
        };
        let taken = named.and_then(|(number, sequence)| {
            // ActiveMQ rejects only the named message.
            let mode = match frame.command == StompCommand::Nack && !is_rabbitmq {
                true => StompAckMode::ClientIndividual,
                false => subscriptions.get(number)?.ack_mode,
            };
            Some((number, subscriptions.take(number, sequence, mode)?))
        });
        taken.ok_or_else(|| {
            OpenwireError::jms(format!(
                "Unexpected {command} received for message-id [{text}]"
            ))
        })
    }

    /// The messages as ranges of neighbours in their consumer's list. For a consumer that only counts
    /// its messages, one range has the length that is not counted yet.
    fn runs(&self, number: i64, deliveries: &[StompDelivery]) -> Vec<Range<usize>> {
        let mut runs: Vec<Range<usize>> = Vec::new();
        let Some(consumer) = self.consumers.get((DEFAULT_SESSION, number)) else {
            return runs;
        };
        if !consumer.dispatched.is_tracked() {
            runs.push(
                0..deliveries
                    .iter()
                    .filter(|one| !one.was_acknowledged)
                    .count(),
            );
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
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let consumer = self.consumers.get_mut((DEFAULT_SESSION, number));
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
        self.acknowledge(&ack, scope).map(drop)
    }

    /// Settles messages with an outcome for which OpenWire has no acknowledgement.
    fn return_run(
        &mut self,
        number: i64,
        run: Range<usize>,
        outcome: &DeliveryOutcome,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let key = (DEFAULT_SESSION, number);
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        if consumer.dispatched.is_tracked() {
            let removed = consumer.dispatched.remove(AckedMessages::contiguous(run));
            for (queue, position) in removed.filter_map(|one| one.to_settle()) {
                let positions = Positions::One(position);
                scope
                    .cx
                    .settle(self.session, queue, positions, outcome.clone());
            }
        } else {
            consumer.dispatched.remove_untracked(run.len() as u32);
        }
        self.consumers.touch(key);
    }

    /// Settles what was sent to subscriptions with `ack:auto`; once per batch.
    pub fn acknowledge_automatically(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        while let Some(number) = self.stomp().subscriptions.automatic.pop_first() {
            let consumer = self.consumers.get((DEFAULT_SESSION, number));
            let all = 0..consumer.map_or(0, |consumer| consumer.dispatched.len() as usize);
            let result = self.acknowledge_run(number, all, AckType::Standard, None, scope);
            debug_assert_eq!(result, Ok(()), "the whole list is a range");
        }
    }
}
