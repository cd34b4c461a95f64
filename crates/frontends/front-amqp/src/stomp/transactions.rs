//! Transactions by their client's names. The channel has one of them while a frame of it is executed.
//!
//! As in RabbitMQ, an ACK or NACK takes effect at the COMMIT, in the order of the frames. Unlike there, the commit is
//! atomic, and a frame whose message is settled by then has no effect.

use std::collections::HashMap;

use amqp::Method;
use gateway::client_memory::ENTRY_BYTES;
use gateway::common_limits;
use stomp::{StompCommand, StompFrame};

use super::acknowledge::NamedSettlement;
use super::error::{AdapterError, AdapterResult};
use super::headers::kept;
use super::jms_message::SentToTopic;
use super::steps::AdapterStep;
use super::{CHANNEL, StompAdapter, call};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::settings::TRANSACTION_SETTLEMENTS_MAX;
use crate::transaction::AmqpTransaction;

const OPEN_MAX: usize = 1_024;
const BAD_TRANSACTION: &str = "Bad transaction";

#[derive(Default)]
pub(super) struct AdapterTransaction {
    /// `None` while the channel has it.
    pub messages: Option<Box<AmqpTransaction>>,
    /// Copies of the messages that have effects outside their queues.
    pub sent: Vec<SentToTopic>,
    settlements: Vec<NamedSettlement>,
}

#[derive(Default)]
pub(super) struct AdapterTransactions {
    open: HashMap<Box<str>, AdapterTransaction>,
    /// The sum over all transactions.
    settlements: usize,
}

impl AdapterTransactions {
    pub fn is_named_by(&self, frame: &StompFrame<'_>) -> bool {
        (frame.header("transaction")).is_some_and(|name| self.open.contains_key(name))
    }

    /// The transaction that a frame names.
    pub fn of(&mut self, frame: &StompFrame<'_>) -> AdapterResult<Option<&mut AdapterTransaction>> {
        let name = frame.header("transaction");
        let found = name.map(|name| self.open.get_mut(name).ok_or_else(|| unknown(name)));
        found.transpose()
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let names = self.open.keys().map(|name| name.len() + 4 * ENTRY_BYTES);
        names.sum::<usize>() + self.settlements * size_of::<NamedSettlement>()
    }
}

fn unknown(name: &str) -> AdapterError {
    AdapterError::frame(BAD_TRANSACTION, format!("There is no transaction '{name}'"))
}

fn name_of<'f>(frame: &'f StompFrame<'_>) -> AdapterResult<&'f str> {
    kept(frame, "transaction")?.ok_or_else(|| {
        let detail = format!("{} needs the header transaction", frame.command.name());
        AdapterError::frame("Missing transaction", detail)
    })
}

/// Runs `work` with a transaction on the channel. Its messages get no confirms.
pub(super) fn within<T>(
    transaction: &mut AdapterTransaction,
    conn: &mut AmqpConnection,
    work: impl FnOnce(&mut AmqpConnection) -> T,
) -> T {
    let confirms = conn.channels.find(CHANNEL).and_then(|channel| {
        channel.transaction = Some(transaction.messages.take().unwrap_or_default());
        channel.confirms.take()
    });
    let done = work(conn);
    if let Some(channel) = conn.channels.find(CHANNEL) {
        transaction.messages = channel.transaction.take();
        channel.confirms = confirms;
    }
    done
}

impl StompAdapter {
    pub(super) fn begin(&mut self, frame: &StompFrame<'_>) -> AdapterResult<()> {
        let (name, open) = (name_of(frame)?, &mut self.transactions.open);
        let detail = if open.contains_key(name) {
            format!("The transaction '{name}' is already open")
        } else if open.len() == OPEN_MAX {
            let detail = format!("The connection has {OPEN_MAX} open transactions");
            return Err(
                AdapterError::frame(BAD_TRANSACTION, detail).at(common_limits::TRANSACTIONS)
            );
        } else {
            open.insert(name.into(), AdapterTransaction::default());
            self.steps.push_back(AdapterStep::Finish);
            return Ok(());
        };
        Err(AdapterError::frame(BAD_TRANSACTION, detail))
    }

    /// Adds an ACK or NACK to the transaction that its frame names. Returns whether it names one.
    pub(super) fn enlist(
        &mut self,
        frame: &StompFrame<'_>,
        named: NamedSettlement,
    ) -> AdapterResult<bool> {
        let is_full = self.transactions.settlements >= TRANSACTION_SETTLEMENTS_MAX;
        let Some(transaction) = self.transactions.of(frame)? else {
            return Ok(false);
        };
        if is_full {
            let detail =
                format!("Transactions have {TRANSACTION_SETTLEMENTS_MAX} acknowledgements");
            return Err(
                AdapterError::frame(BAD_TRANSACTION, detail).at(common_limits::TRANSACTION_STEPS)
            );
        }
        transaction.settlements.push(named);
        self.transactions.settlements += 1;
        if let Some(subscription) = self.subscriptions.get_mut(named.subscription) {
            subscription.enlisted += 1;
        }
        Ok(true)
    }

    /// COMMIT or ABORT.
    pub(super) fn end_transaction(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        let name = name_of(frame)?;
        let mut transaction = (self.transactions.open.remove(name)).ok_or_else(|| unknown(name))?;
        let settlements = std::mem::take(&mut transaction.settlements);
        self.transactions.settlements -= settlements.len();
        within(&mut transaction, conn, |conn| {
            if frame.command == StompCommand::Abort {
                return call(Method::TxRollback, conn, scope);
            }
            for named in &settlements {
                self.settle(*named, conn, scope);
            }
            call(Method::TxCommit, conn, scope);
        });
        for named in settlements {
            if let Some(subscription) = self.subscriptions.get_mut(named.subscription) {
                subscription.enlisted -= 1;
            }
            self.release_if_ended(named.subscription, conn, scope);
        }
        // Not after the answer: the client may close its socket before that.
        if frame.command == StompCommand::Commit {
            transaction.sent.iter().for_each(|it| it.apply(conn, scope));
        }
        self.steps.push_back(AdapterStep::Finish);
        Ok(())
    }
}
