//! The local transactions of a connection, and its parts of XA branches: sends and acknowledgements are
//! buffered until they are committed or prepared.

use std::collections::BTreeMap;
use std::sync::Arc;

use declarations::activemq::error::{OpenwireError, XaErrorCode};
use jms::ConsumerKey;
use openwire::{TransactionId, TransactionInfo};

use super::xa::XaRequests;
use super::xa_acks::BranchAcks;
use super::xa_replay::FailoverReplay;
use super::xid::branch_name;
use crate::consume::dispatched::DispatchedMessages;
use crate::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_STEPS_MAX, TRANSACTIONS_MAX};
use crate::produce::prepared::PreparedMessage;

/// The memory of a send in a transaction, without its record. A list can have twice the space that it needs.
pub(super) const SEND_BYTES: usize = 2 * size_of::<PreparedMessage>();

/// What counts toward the limits of a transaction.
#[derive(Clone, Copy, Default)]
pub(crate) struct TransactionSize {
    bytes: usize,
    /// Acknowledgements, and sends to one destination.
    steps: usize,
}

impl TransactionSize {
    pub fn of(messages: &[PreparedMessage]) -> TransactionSize {
        let size = |message: &PreparedMessage| {
            let parts = message.further_parts.iter();
            let names = parts.map(|part| size_of_val(part) + part.0.name.len());
            TransactionSize {
                bytes: message.record.len() + names.sum::<usize>(),
                steps: 1 + message.further_parts.len(),
            }
        };
        let sizes = messages.iter().map(size);
        sizes.fold(TransactionSize::default(), TransactionSize::plus)
    }

    pub fn plus(self, other: TransactionSize) -> TransactionSize {
        TransactionSize {
            bytes: self.bytes + other.bytes,
            steps: self.steps + other.steps,
        }
    }

    /// # Errors
    /// The size exceeds a limit.
    pub fn check(self) -> Result<(), OpenwireError> {
        if self.bytes > TRANSACTION_BYTES_MAX {
            let what = "openwire-transaction-bytes";
            return Err(OpenwireError::limit(what, TRANSACTION_BYTES_MAX));
        }
        if self.steps > TRANSACTION_STEPS_MAX {
            let what = "openwire-transaction-steps";
            return Err(OpenwireError::limit(what, TRANSACTION_STEPS_MAX));
        }
        Ok(())
    }
}

/// The buffered operations of one transaction.
#[derive(Default)]
pub(crate) struct OpenwireTransaction {
    sends: Vec<PreparedMessage>,
    /// Only a local transaction has these.
    acknowledged: Vec<(ConsumerKey, i64)>,
    /// The size of `sends`.
    sent: TransactionSize,
    is_rollback_only: bool,
    /// Only an XA branch has these.
    branch_acks: BranchAcks,
    /// For each send of a branch, its place among those of all connections.
    arrivals: Vec<u64>,
    /// In a branch of a failover client, the producer's number of the last persistent message.
    last_sequence: u64,
}

impl OpenwireTransaction {
    pub fn is_empty(&self) -> bool {
        self.steps() == 0
    }

    fn steps(&self) -> usize {
        self.sent.steps + self.acknowledged.len() + self.branch_acks.count()
    }

    pub fn size(&self) -> TransactionSize {
        TransactionSize {
            bytes: self.sent.bytes,
            steps: self.steps(),
        }
    }

    /// A send to a composite counts once for each part.
    pub fn send_count(&self) -> u64 {
        self.sent.steps as u64
    }

    pub fn has_only_sends(&self) -> bool {
        self.steps() == self.sent.steps
    }

    pub fn sends(&self) -> &[PreparedMessage] {
        &self.sends
    }

    /// Acknowledged messages, by consumer and dispatch number.
    pub fn acknowledged(&self) -> &[(ConsumerKey, i64)] {
        &self.acknowledged
    }

    /// The sends of a branch with their arrivals, and its acknowledgements.
    pub fn into_branch_work(self) -> (impl Iterator<Item = (u64, PreparedMessage)>, BranchAcks) {
        (self.arrivals.into_iter().zip(self.sends), self.branch_acks)
    }

    pub fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    /// A command failed that requested no response, so the transaction cannot be committed.
    pub fn is_rollback_only(&self) -> bool {
        self.is_rollback_only
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum TransactionKey {
    Local(i64),
    Branch(Arc<str>),
}

fn key(id: &TransactionId) -> Result<TransactionKey, OpenwireError> {
    match id {
        TransactionId::Local(local) => Ok(TransactionKey::Local(local.value)),
        TransactionId::Xa(xid) => branch_name(xid).map(TransactionKey::Branch),
    }
}

pub(crate) fn not_started(id: &TransactionId) -> OpenwireError {
    let text = format!("Transaction '{id}' has not been started.");
    match id {
        TransactionId::Local(_) => OpenwireError::jms(text),
        TransactionId::Xa(_) => OpenwireError::xa(XaErrorCode::Unknown, text),
    }
}

#[derive(Default)]
pub(crate) struct OpenwireTransactions {
    open: BTreeMap<TransactionKey, OpenwireTransaction>,
    /// Bytes buffered by all open transactions.
    bytes: usize,
    /// Transactions being written to the log, by the number of their commit.
    committing: BTreeMap<u64, OpenwireTransaction>,
    pub(super) xa: XaRequests,
    pub replay: Option<FailoverReplay>,
}

impl OpenwireTransactions {
    /// Opens a transaction. A failover client may begin one again.
    ///
    /// # Errors
    /// The client has [`TRANSACTIONS_MAX`] transactions, or the Xid is too long.
    pub fn begin(&mut self, id: &TransactionId) -> Result<(), OpenwireError> {
        let key = key(id)?;
        if self.open.len() >= TRANSACTIONS_MAX && !self.open.contains_key(&key) {
            let what = "openwire-transactions";
            return Err(OpenwireError::limit(what, TRANSACTIONS_MAX));
        }
        self.open.entry(key).or_default();
        Ok(())
    }

    /// # Errors
    /// The transaction is not open.
    pub fn get(&self, id: &TransactionId) -> Result<&OpenwireTransaction, OpenwireError> {
        let transaction = self.open.get(&key(id)?);
        transaction.ok_or_else(|| not_started(id))
    }

    fn get_mut(&mut self, id: &TransactionId) -> Result<&mut OpenwireTransaction, OpenwireError> {
        let transaction = self.open.get_mut(&key(id)?);
        transaction.ok_or_else(|| not_started(id))
    }

    /// Adds the copies of one message; all or none.
    ///
    /// # Errors
    /// The transaction is not open, or a limit is reached.
    pub fn add_send(
        &mut self,
        id: &TransactionId,
        copies: impl AsRef<[PreparedMessage]> + IntoIterator<Item = PreparedMessage>,
        arrival: u64,
    ) -> Result<(), OpenwireError> {
        let (size, bytes) = (TransactionSize::of(copies.as_ref()), self.bytes);
        let transaction = self.get_mut(id)?;
        let steps = transaction.steps();
        TransactionSize { bytes, steps }.plus(size).check()?;
        for (arrival, mut message) in (arrival..).zip(copies) {
            if matches!(id, TransactionId::Xa(_)) {
                transaction.arrivals.push(arrival);
                // Branches end in any order, so a producer's numbers cannot tell their duplicates.
                if let Some((_, sequence)) = message.producer.take() {
                    transaction.last_sequence = sequence;
                }
            }
            message.record.shrink();
            transaction.sends.push(message);
        }
        transaction.sent = transaction.sent.plus(size);
        self.bytes += size.bytes;
        Ok(())
    }

    /// Adds acknowledged messages of a consumer, by dispatch number.
    ///
    /// # Errors
    /// The transaction is not open, or it is full; then it has only the first messages.
    pub fn add_acks(
        &mut self,
        id: &TransactionId,
        consumer: ConsumerKey,
        sequences: impl Iterator<Item = i64>,
    ) -> Result<(), OpenwireError> {
        let transaction = self.get_mut(id)?;
        for sequence in sequences {
            let steps = transaction.steps() + 1;
            TransactionSize { bytes: 0, steps }.check()?;
            match id {
                TransactionId::Local(_) => transaction.acknowledged.push((consumer, sequence)),
                TransactionId::Xa(_) => transaction.branch_acks.add(consumer, sequence),
            }
        }
        Ok(())
    }

    /// A consumer closes. The branches keep what it has acknowledged in them.
    pub fn detach_acks(&mut self, consumer: ConsumerKey, dispatched: &mut DispatchedMessages) {
        for transaction in self.open.values_mut() {
            transaction.branch_acks.detach(consumer, dispatched);
        }
    }

    /// Adds the sends of another connection to this one's part of a branch. Returns whether they fit.
    pub fn adopt(&mut self, name: &Arc<str>, mut other: OpenwireTransaction) -> bool {
        let Some(own) = self.open.get_mut(&TransactionKey::Branch(Arc::clone(name))) else {
            return false;
        };
        if self.bytes + other.sent.bytes > TRANSACTION_BYTES_MAX
            || own.steps() + other.steps() > TRANSACTION_STEPS_MAX
        {
            return false;
        }
        self.bytes += other.sent.bytes;
        own.sent = own.sent.plus(other.sent);
        own.sends.append(&mut other.sends);
        own.arrivals.append(&mut other.arrivals);
        true
    }

    /// A failed command without a response makes the commit fail.
    pub fn mark_rollback_only(&mut self, id: &TransactionId) {
        if let Ok(transaction) = self.get_mut(id) {
            transaction.is_rollback_only = true;
        }
    }

    /// # Errors
    /// The transaction is not open.
    pub fn end(&mut self, id: &TransactionId) -> Result<OpenwireTransaction, OpenwireError> {
        let ended = self.open.remove(&key(id)?);
        let ended = ended.ok_or_else(|| not_started(id))?;
        self.bytes -= ended.sent.bytes;
        Ok(ended)
    }

    /// Keeps an ended transaction until it is in the log.
    pub fn start_commit(&mut self, number: u64, transaction: OpenwireTransaction) {
        self.committing.insert(number, transaction);
    }

    /// The commit is answered.
    pub fn end_commit(&mut self, number: u64) -> Option<OpenwireTransaction> {
        self.committing.remove(&number)
    }

    /// Ends all open transactions, and returns the parts of XA branches with their names.
    pub fn end_all(&mut self) -> Vec<(Arc<str>, OpenwireTransaction)> {
        self.bytes = 0;
        let open = std::mem::take(&mut self.open).into_iter();
        let parts = open.filter_map(|(key, part)| match key {
            TransactionKey::Branch(name) => Some((name, part)),
            TransactionKey::Local(_) => None,
        });
        parts.collect()
    }

    /// Lets this commit fail when it is executed.
    pub fn doom_commit(&mut self, info: &TransactionInfo) {
        if let Some(id) = &info.transaction_id {
            self.mark_rollback_only(id);
        }
    }

    /// The memory of the messages in open transactions.
    pub fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let one = |it: &OpenwireTransaction| 2 * size_of_val(it) + it.sends.len() * SEND_BYTES;
        self.open.values().map(one).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use declarations::activemq::destination::DestinationName;
    use openwire::{ConnectionId, DestinationKind, LocalTransactionId};

    fn id(value: i64) -> TransactionId {
        TransactionId::Local(LocalTransactionId {
            value,
            connection_id: Some(ConnectionId {
                value: "ID:1".into(),
            }),
        })
    }

    fn message(bytes: usize) -> [PreparedMessage; 1] {
        [PreparedMessage {
            permit: gateway::guard::SendPermit::NOWHERE,
            destination: DestinationName::new(DestinationKind::Queue, "q"),
            further_parts: Vec::new(),
            record: vec![0; bytes].into(),
            body: 0..bytes,
            persistent: true,
            priority: 4,
            expires: None,
            producer: None,
            group: None,
            message_group: None,
            retain: None,
            job: None,
        }]
    }

    #[test]
    fn open_transactions_share_the_limit_of_bytes() {
        let mut transactions = OpenwireTransactions::default();
        assert!(transactions.add_send(&id(1), message(1), 0).is_err());
        for number in [1, 2] {
            transactions.begin(&id(number)).unwrap();
            let half = message(TRANSACTION_BYTES_MAX / 2);
            transactions.add_send(&id(number), half, 0).unwrap();
        }
        assert!(transactions.add_send(&id(1), message(1), 0).is_err());
        let ended = transactions.end(&id(2)).unwrap();
        assert_eq!(ended.sends().len(), 1);
        transactions.add_send(&id(1), message(1), 0).unwrap();
        // A transaction that is being committed no longer counts.
        transactions.start_commit(7, ended);
        assert!(transactions.end_all().is_empty());
        assert!(transactions.get(&id(1)).is_err());
        assert_eq!(transactions.bytes, 0);
        assert!(transactions.end_commit(7).is_some() && transactions.end_commit(7).is_none());
    }
}
