//! Transactions by their client's names. The OpenWire connection buffers their messages and
//! acknowledgements. After an ABORT, the client can acknowledge the same messages again; they are not
//! delivered again.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use declarations::activemq::error::OpenwireError;
use gateway::client_memory::ENTRY_BYTES;
use openwire::{
    ConnectionId, LocalTransactionId, OpenwireCommand, TransactionId, TransactionInfo,
    TransactionStep,
};
use stomp::{StompCommand, StompFrame};

use super::StompConnection;
use super::answers::{StompEffect, execute_for};
use super::headers::kept;
use super::subscriptions::{AckedName, StompDelivery};
use crate::connection::OpenwireConnection;
use crate::limits::TRANSACTION_STEPS_MAX;
use crate::produce::sessions::DEFAULT_SESSION;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

#[derive(Default)]
pub(super) struct StompTransactions {
    numbers: HashMap<Box<str>, i64>,
    last_number: i64,
    /// By transaction, until its commit is answered: its messages with their subscriptions.
    acknowledged: BTreeMap<i64, Vec<(i64, StompDelivery)>>,
    /// The names of the same messages.
    names: BTreeMap<i64, BTreeSet<AckedName>>,
    /// The sum over all transactions.
    acknowledged_count: usize,
}

impl StompTransactions {
    /// # Errors
    /// The connection has [`TRANSACTION_STEPS_MAX`] acknowledgements in transactions.
    pub fn check_room(&self) -> Result<(), OpenwireError> {
        let what = "the number of acknowledgements in transactions";
        OpenwireError::check_room(what, self.acknowledged_count, TRANSACTION_STEPS_MAX)
    }

    pub fn enlist(&mut self, transaction: i64, subscription: i64, deliveries: &[StompDelivery]) {
        self.acknowledged_count += deliveries.len();
        let enlisted = self.acknowledged.entry(transaction).or_default();
        enlisted.extend(deliveries.iter().map(|one| (subscription, *one)));
        let name = |one: &StompDelivery| match one.hash {
            Some(hash) => AckedName::Hash(hash),
            None => AckedName::Numbers(subscription, one.sequence),
        };
        let names = self.names.entry(transaction).or_default();
        names.extend(deliveries.iter().map(name));
    }

    pub fn has_acknowledged(&self, transaction: i64, name: AckedName) -> bool {
        (self.names.get(&transaction)).is_some_and(|names| names.contains(&name))
    }

    fn take_acknowledged(&mut self, transaction: i64) -> Vec<(i64, StompDelivery)> {
        let taken = self.acknowledged.remove(&transaction).unwrap_or_default();
        self.names.remove(&transaction);
        self.acknowledged_count -= taken.len();
        taken
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        self.numbers
            .keys()
            .map(|name| name.len() + ENTRY_BYTES)
            .sum()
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

    /// The number of the transaction that a frame names.
    pub(super) fn transaction_of(
        &self,
        frame: &StompFrame<'_>,
    ) -> Result<Option<i64>, OpenwireError> {
        let Some(name) = frame.header("transaction") else {
            return Ok(None);
        };
        match self.transactions.numbers.get(name) {
            Some(number) => Ok(Some(*number)),
            None => Err(OpenwireError::jms(format!(
                "Invalid transaction id: {name}"
            ))),
        }
    }

    pub(super) fn begin_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let name = kept(frame, "transaction")?
            .ok_or_else(|| OpenwireError::jms("Must specify the transaction you are beginning"))?;

        if self.transactions.numbers.contains_key(name) {
            return Err(OpenwireError::jms(format!(
                "The transaction was already started: {name}"
            )));
        }
        self.transactions.last_number += 1;
        let number = self.transactions.last_number;
        let begin = self.transaction_step(number, TransactionStep::Begin);
        let progress = execute_for(frame, StompEffect::Nothing, begin, conn, scope)?;
        self.transactions.numbers.insert(name.into(), number);
        Ok(progress)
    }

    /// COMMIT or ABORT.
    pub(super) fn end_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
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
        let command = self.transaction_step(number, step);
        let progress = execute_for(frame, effect, command, conn, scope);
        if progress != Ok(CommandProgress::Retry) {
            self.transactions.numbers.remove(name);
        }
        if progress.is_err() || step == TransactionStep::Rollback {
            self.undo_transaction(number, conn, scope);
        }
        progress
    }

    /// Ends the transactions whose COMMIT is answered.
    pub fn end_commits(
        &mut self,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for (number, is_committed) in std::mem::take(&mut scope.wire.stomp().ended_commits) {
            match is_committed {
                true => drop(self.transactions.take_acknowledged(number)),
                false => self.undo_transaction(number, conn, scope),
            }
        }
    }

    /// The transaction was aborted, or its commit refused.
    fn undo_transaction(
        &mut self,
        number: i64,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let id = self.transaction_id(number);
        // The transaction is still open if its commit failed early.
        let _ = conn.transactions.end(&id);
        for (subscription, mut delivery) in self.transactions.take_acknowledged(number) {
            delivery.was_acknowledged = true;
            let subscriptions = &mut scope.wire.stomp().subscriptions;
            subscriptions.add_delivery(subscription, delivery);
            let key = (DEFAULT_SESSION, subscription);
            if let Some(consumer) = conn.consumers.get_mut(key) {
                consumer.window.contract(1);
            }
            conn.consumers.touch(key);
        }
    }

    /// A part of a transaction has failed, and its client may not notice: the commit must fail, too.
    pub(super) fn spoil_transaction(
        &self,
        frame: &StompFrame<'_>,
        transactions: &mut OpenwireTransactions,
    ) {
        let is_part = matches!(frame.command, StompCommand::Send | StompCommand::Ack);
        if is_part && let Ok(Some(number)) = self.transaction_of(frame) {
            let id = self.transaction_id(number);
            transactions.mark_rollback_only(&id);
        }
    }
}
