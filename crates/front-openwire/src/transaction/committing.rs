//! Local transactions: sends and acknowledgements are buffered until commit, and then written to
//! the log as one batch.
//!
//! A rollback discards them. Delivered messages stay assigned to their consumers: the client
//! redelivers them to its application from its own memory, and acknowledges them in a later
//! transaction.

use broker::command_batch::{DeliveryOutcome, Positions};
use declarations::activemq::error::{OpenwireError, XaErrorCode};
use gateway::frontend::Context;
use jms::ConsumerKey;
use openwire::{BaseCommand, ExceptionClass, TransactionId, TransactionInfo, TransactionStep};

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    pub fn transact(
        &mut self,
        info: &TransactionInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let step = TransactionStep::from_wire(info.step).ok_or_else(|| {
            OpenwireError::jms(format!("Unknown transaction info type: {}", info.step))
        })?;
        if step == TransactionStep::Recover {
            self.recover_branches(info.base, scope)?;
            return Ok(CommandProgress::Done);
        }
        let id = info
            .transaction_id
            .as_ref()
            .ok_or_else(|| OpenwireError::jms("Transaction ID is null"))?;
        if let TransactionId::Xa(xid) = id {
            let progress = self.transact_xa(info.base, step, xid, scope)?;
            if progress == CommandProgress::Done {
                self.await_copies(scope);
            }
            return Ok(progress);
        }
        match step {
            TransactionStep::Begin => {
                self.transactions.begin(id)?;
                self.respond(info.base, scope);
                Ok(CommandProgress::Done)
            }
            TransactionStep::CommitOnePhase | TransactionStep::CommitTwoPhase => {
                self.commit(info.base, id, scope)
            }
            TransactionStep::Rollback | TransactionStep::Forget => {
                let ended = self.transactions.end(id)?;
                for &(key, _) in ended.acknowledged() {
                    self.consumers.touch(key);
                }
                self.respond(info.base, scope);
                Ok(CommandProgress::Done)
            }
            TransactionStep::End => {
                self.respond(info.base, scope);
                Ok(CommandProgress::Done)
            }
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
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let transaction = self.transactions.get(id)?;
        if transaction.is_rollback_only() {
            self.transactions.end(id)?;
            let message = format!("Transaction '{id}' has been rolled back");
            return Err(OpenwireError::new(
                ExceptionClass::TransactionRolledBack,
                message,
            ));
        }
        // A queue may have been deleted since the message was added.
        let missing = transaction
            .sends()
            .iter()
            .find_map(|send| send.missing_queue(scope.cx.names));
        if let Some(name) = missing {
            self.create_queue(&name, scope)?;
            return Ok(CommandProgress::Retry);
        }
        let transaction = self.transactions.end(id)?;
        if transaction.is_empty() {
            self.respond(base, scope);
            return Ok(CommandProgress::Done);
        }
        scope.cx.commands.begin(self.session);
        for send in transaction.sends() {
            self.publish(send, None, scope);
        }
        settle_all(self, transaction.acknowledged(), scope.cx);
        let number =
            u64::from(base.command_id.cast_unsigned()) << 1 | u64::from(base.response_required);
        scope
            .cx
            .commands
            .commit(self.session, OpenwireToken::Commit.token(number));
        self.transactions.commit(number, transaction);
        self.await_copies(scope);
        Ok(CommandProgress::Done)
    }

    /// The batch is in the log, or was refused.
    pub fn committed(
        &mut self,
        number: u64,
        result: Result<(), OpenwireError>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(transaction) = self.transactions.committed(number) else {
            return;
        };
        if result.is_ok() {
            self.count_confirmed(transaction.send_count(), scope);
        }
        self.end_acknowledged(transaction.acknowledged(), &result, scope);
        let base = BaseCommand {
            command_id: ((number >> 1) as u32).cast_signed(),
            response_required: number & 1 == 1,
        };
        match result {
            Ok(()) => self.respond(base, scope),
            Err(failure) => self.fail(base, &failure, scope),
        }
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
            let Some(consumer) = self.consumers.get_mut(key) else {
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
            self.consumers.touch(key);
        }
    }
}

/// Settles the acknowledged messages; neighbours of one queue share a command. Messages that their
/// consumer no longer holds are already back in their queue and are skipped.
fn settle_all(
    conn: &mut OpenwireConnection,
    acknowledged: &[(ConsumerKey, i64)],
    cx: &mut Context<'_>,
) {
    let mut run = None;
    let mut positions = Vec::new();
    for &(key, sequence) in acknowledged {
        let Some(consumer) = conn.consumers.get_mut(key) else {
            continue;
        };
        let Some((queue, position)) = consumer.dispatched.start_commit(sequence) else {
            continue;
        };
        if run.is_some_and(|run| run != queue) {
            flush(conn, &mut run, &mut positions, cx);
        }
        run = Some(queue);
        positions.push(position);
    }
    flush(conn, &mut run, &mut positions, cx);
}

fn flush(
    conn: &OpenwireConnection,
    run: &mut Option<broker::id::QueueId>,
    positions: &mut Vec<broker::id::Position>,
    cx: &mut Context<'_>,
) {
    if let Some(queue) = run.take() {
        let positions = Positions::Many(std::mem::take(positions));
        cx.settle(conn.session, queue, positions, DeliveryOutcome::Accept);
    }
}
