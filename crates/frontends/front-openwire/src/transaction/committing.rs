//! Local transactions: sends and acknowledgements are buffered until commit, and then written to
//! the log as one batch.
//!
//! A rollback discards them. Delivered messages stay assigned to their consumers: the client
//! redelivers them to its application from its own memory, and acknowledges them in a later
//! transaction.

use broker::command_batch::{DeliveryOutcome, Positions};
use declarations::activemq::error::{OpenwireError, XaErrorCode};
use jms::ConsumerKey;
use openwire::{BaseCommand, ExceptionClass, TransactionId, TransactionInfo, TransactionStep};

use super::transactions::OpenwireTransactions;
use crate::connection::commands::required;
use crate::consume::consumers::OpenwireConsumers;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl OpenwireTransactions {
    pub fn transact(
        &mut self,
        info: &TransactionInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let step = TransactionStep::from_wire(info.step).ok_or_else(|| {
            OpenwireError::jms(format!("Unknown transaction info type: {}", info.step))
        })?;
        if step == TransactionStep::Recover {
            self.recover_branches(info.base, scope)?;
            return Ok(CommandProgress::Done);
        }
        let id = required(&info.transaction_id, "Transaction")?;
        if let TransactionId::Xa(xid) = id {
            let progress = self.transact_xa(info.base, step, xid, consumers, scope)?;
            if progress == CommandProgress::Done {
                scope.await_copies();
            }
            return Ok(progress);
        }
        match step {
            TransactionStep::Begin => {
                self.begin(id)?;
                scope.complete(info.base)
            }
            TransactionStep::CommitOnePhase | TransactionStep::CommitTwoPhase => {
                self.commit(info.base, id, consumers, scope)
            }
            TransactionStep::Rollback | TransactionStep::Forget => {
                let ended = self.end(id)?;
                for &(key, _) in ended.acknowledged() {
                    consumers.touch(key);
                }
                scope.complete(info.base)
            }
            TransactionStep::End => scope.complete(info.base),
            TransactionStep::Prepare | TransactionStep::Recover => Err(OpenwireError::xa(
                XaErrorCode::Protocol,
                "A local transaction cannot be prepared",
            )),
        }
    }

    fn commit(
        &mut self,
        base: BaseCommand,
        id: &TransactionId,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let transaction = self.get(id)?;
        if transaction.is_rollback_only() {
            self.end(id)?;
            let message = format!("Transaction '{id}' has been rolled back");
            let class = ExceptionClass::TransactionRolledBack;
            return Err(OpenwireError::new(class, message));
        }
        // A queue may have been deleted since the message was added.
        let mut sends = transaction.sends().iter();
        if let Some(name) = sends.find_map(|send| send.missing_queue(scope.cx.names)) {
            return scope.create_queue(&name);
        }
        let transaction = self.end(id)?;
        if transaction.is_empty() {
            return scope.complete(base);
        }
        scope.cx.commands.begin(scope.session);
        for send in transaction.sends() {
            send.publish(None, consumers, scope);
        }
        settle_all(transaction.acknowledged(), consumers, scope);
        let number = OpenwireToken::number_of(base);
        let token = OpenwireToken::Commit.token(number);
        scope.cx.commands.commit(scope.session, token);
        self.start_commit(number, transaction);
        scope.await_copies();
        Ok(CommandProgress::Done)
    }

    /// The batch is in the log, or was refused.
    pub fn committed(
        &mut self,
        number: u64,
        result: Result<(), OpenwireError>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(transaction) = self.end_commit(number) else {
            return;
        };
        if result.is_ok() {
            scope.count(|it| it.confirmed += transaction.send_count());
        }
        consumers.end_acknowledged(transaction.acknowledged(), &result, scope);
        scope.reply(OpenwireToken::command_of(number), result);
    }
}

/// Settles the acknowledged messages; neighbours of one queue share a command. Messages that their
/// consumer no longer holds are already back in their queue and are skipped.
fn settle_all(
    acknowledged: &[(ConsumerKey, i64)],
    consumers: &mut OpenwireConsumers,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let held = acknowledged
        .iter()
        .filter_map(|&(key, sequence)| consumers.get_mut(key)?.dispatched.start_commit(sequence));
    let mut held = held.peekable();
    while let Some((queue, first)) = held.next() {
        let mut run = vec![first];
        while let Some((_, next)) = held.next_if(|(other, _)| *other == queue) {
            run.push(next);
        }
        let (positions, outcome) = (Positions::Many(run), DeliveryOutcome::Accept);
        scope.cx.settle(scope.session, queue, positions, outcome);
    }
}
