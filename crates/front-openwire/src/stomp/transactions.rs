//! Transactions by their client's names. The OpenWire connection buffers their messages and
//! acknowledgements. After an ABORT, the client can acknowledge the same messages again; they are not
//! delivered again.

use std::collections::{BTreeMap, HashMap};

use declarations::activemq::error::OpenwireError;
use openwire::{
    ConnectionId, LocalTransactionId, OpenwireCommand, TransactionId, TransactionInfo,
    TransactionStep,
};
use stomp::{StompCommand, StompFrame};

use super::StompConnection;
use super::answers::StompEffect;
use super::headers::kept;
use super::subscriptions::StompDelivery;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::limits::TRANSACTION_STEPS_MAX;
use crate::produce::sessions::DEFAULT_SESSION;

#[derive(Default)]
pub(super) struct StompTransactions {
    numbers: HashMap<Box<str>, i64>,
    last_number: i64,
    /// By transaction, until its commit is answered: its messages with their subscriptions.
    acknowledged: BTreeMap<i64, Vec<(i64, StompDelivery)>>,
    /// Of all transactions.
    acknowledged_count: usize,
}

impl StompTransactions {
    /// # Errors
    /// The connection has [`TRANSACTION_STEPS_MAX`] acknowledgements in transactions.
    pub fn check_room(&self) -> Result<(), OpenwireError> {
        if self.acknowledged_count >= TRANSACTION_STEPS_MAX {
            let what = "the number of acknowledgements in transactions";
            return Err(OpenwireError::limit(what, TRANSACTION_STEPS_MAX));
        }
        Ok(())
    }

    pub fn enlist(&mut self, transaction: i64, subscription: i64, deliveries: &[StompDelivery]) {
        self.acknowledged_count += deliveries.len();
        let enlisted = self.acknowledged.entry(transaction).or_default();
        enlisted.extend(deliveries.iter().map(|one| (subscription, *one)));
    }

    pub fn committed(&mut self, transaction: i64) {
        self.take_acknowledged(transaction);
    }

    fn take_acknowledged(&mut self, transaction: i64) -> Vec<(i64, StompDelivery)> {
        let taken = self.acknowledged.remove(&transaction).unwrap_or_default();
        self.acknowledged_count -= taken.len();
        taken
    }
}

impl StompConnection {
    pub(super) fn transaction_id(&self, value: i64) -> TransactionId {
        let connection = ConnectionId {
            value: self.id.clone(),
        };
        TransactionId::Local(LocalTransactionId {
            value,
            connection_id: Some(connection),
        })
    }

    fn transaction_step(&self, number: i64, step: TransactionStep) -> OpenwireCommand<'static> {
        OpenwireCommand::TransactionInfo(TransactionInfo {
            transaction_id: Some(self.transaction_id(number)),
            step: step.to_wire(),
            ..TransactionInfo::default()
        })
    }
}

impl OpenwireConnection {
    /// The number of the transaction that a frame names.
    pub(super) fn transaction_of(
        &mut self,
        frame: &StompFrame<'_>,
    ) -> Result<Option<i64>, OpenwireError> {
        let Some(name) = frame.header("transaction") else {
            return Ok(None);
        };
        match self.stomp().transactions.numbers.get(name) {
            Some(number) => Ok(Some(*number)),
            None => Err(OpenwireError::jms(format!(
                "Invalid transaction id: {name}"
            ))),
        }
    }

    pub(super) fn begin_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let name = kept(frame, "transaction")?
            .ok_or_else(|| OpenwireError::jms("Must specify the transaction you are beginning"))?;
        let stomp = self.stomp();
        if stomp.transactions.numbers.contains_key(name) {
            return Err(OpenwireError::jms(format!(
                "The transaction was already started: {name}"
            )));
        }
        stomp.transactions.last_number += 1;
        let number = stomp.transactions.last_number;
        let begin = stomp.transaction_step(number, TransactionStep::Begin);
        let progress = self.execute_for(frame, StompEffect::Nothing, begin, scope)?;
        self.stomp()
            .transactions
            .numbers
            .insert(name.into(), number);
        Ok(progress)
    }

    /// COMMIT or ABORT.
    pub(super) fn end_frame(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let (Some(number), Some(name)) = (self.transaction_of(frame)?, frame.header("transaction"))
        else {
            return Err(OpenwireError::jms(
                "Must specify the transaction you are committing",
            ));
        };
        let (step, effect) = match frame.command {
            StompCommand::Commit => (TransactionStep::CommitOnePhase, StompEffect::Commit(number)),
            _ => (TransactionStep::Rollback, StompEffect::Nothing),
        };
        let command = self.stomp().transaction_step(number, step);
        let progress = self.execute_for(frame, effect, command, scope);
        if progress != Ok(CommandProgress::Retry) {
            self.stomp().transactions.numbers.remove(name);
        }
        if progress.is_err() || step == TransactionStep::Rollback {
            self.undo_transaction(number);
        }
        progress
    }

    /// The transaction was aborted, or its commit refused.
    pub(super) fn undo_transaction(&mut self, number: i64) {
        let id = self.stomp().transaction_id(number);
        // It is still open if its commit failed early.
        let _ = self.transactions.end(&id);
        for (subscription, mut delivery) in self.stomp().transactions.take_acknowledged(number) {
            delivery.was_acknowledged = true;
            self.stomp()
                .subscriptions
                .add_delivery(subscription, delivery);
            let key = (DEFAULT_SESSION, subscription);
            if let Some(consumer) = self.consumers.get_mut(key) {
                consumer.window.contract(1);
            }
            self.consumers.touch(key);
        }
    }

    /// A part of a transaction has failed, and its client may not notice: the commit must fail, too.
    pub(super) fn spoil_transaction(&mut self, frame: &StompFrame<'_>) {
        let is_part = matches!(frame.command, StompCommand::Send | StompCommand::Ack);
        if is_part && let Ok(Some(number)) = self.transaction_of(frame) {
            let id = self.stomp().transaction_id(number);
            self.transactions.mark_rollback_only(&id);
        }
    }
}
