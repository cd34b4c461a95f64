//! Prepared branches: transactions that wait for the decision of a coordinator outside the broker.
//!
//! The messages of a branch are those of its transaction, in `ShardState::prepared`. The messages that it
//! acknowledges stay live in their queues; the entry with the decision settles them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::forgotten::{ForgottenEntry, REPEAT_MS};
use super::{ShardState, TransactionDecision};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::command_batch::MessageHead;
use crate::id::{Index, Millis, QueueId};
use crate::position_set::PositionSet;
use crate::state_slice::{SliceFlow, SliceKey, SliceWriter, key_within};

/// The fingerprints of this many commits are kept. It belongs to the machine version.
const COMMITTED_MAX: usize = 1 << 16;

/// What the log knows of a branch, apart from its messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PreparedBranch {
    pub name: Arc<str>,
    pub user: Arc<str>,
    pub time: Millis,
    pub fingerprint: Option<u64>,
    /// In durable queues.
    pub acknowledged: Vec<(QueueId, PositionSet)>,
}

#[derive(Default)]
pub(super) struct StoredBranches {
    /// By the number of their transaction.
    prepared: BTreeMap<u64, PreparedBranch>,
    /// The fingerprints of the last committed branches, oldest first.
    committed: VecDeque<u64>,
    /// When a round through `committed` began, and its commits so far. It is not stored.
    round: (Millis, usize),
}

impl PreparedBranch {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_str(&self.name);
        out.put_str(&self.user);
        out.put_number(self.time.0);
        out.put_option(self.fingerprint, |out, number| out.put_number(number));
        out.put_number(self.acknowledged.len() as u64);
        for (queue, positions) in &self.acknowledged {
            out.put_number(queue.0);
            positions.encode(out);
        }
    }

    pub(super) fn decode(reader: &mut ByteReader<'_>) -> Result<PreparedBranch, Undecodable> {
        Ok(PreparedBranch {
            name: reader.str()?.into(),
            user: reader.str()?.into(),
            time: Millis(reader.number()?),
            fingerprint: reader.option(|reader| reader.number())?,
            acknowledged: (0..reader.count()?)
                .map(|_| Ok((QueueId::decode(reader)?, PositionSet::decode(reader)?)))
                .collect::<Result<_, Undecodable>>()?,
        })
    }
}

impl StoredBranches {
    pub fn is_empty(&self) -> bool {
        self.prepared.is_empty() && self.committed.is_empty()
    }

    pub fn contains(&self, transaction: u64) -> bool {
        self.prepared.contains_key(&transaction)
    }

    /// The number of prepared branches.
    pub fn count(&self) -> usize {
        self.prepared.len()
    }

    pub fn insert(&mut self, transaction: u64, branch: PreparedBranch) {
        self.prepared.insert(transaction, branch);
    }

    pub fn decide(
        &mut self,
        transaction: u64,
        decision: TransactionDecision,
        now: Millis,
    ) -> Option<ForgottenEntry> {
        let branch = self.prepared.remove(&transaction);
        if let Some(fingerprint) = branch.and_then(|branch| branch.fingerprint)
            && decision == TransactionDecision::Commit
        {
            if self.committed.len() >= COMMITTED_MAX {
                self.committed.pop_front();
            }
            self.committed.push_back(fingerprint);
            self.round.1 += 1;
            if self.round.1 > COMMITTED_MAX {
                let (began, _) = std::mem::replace(&mut self.round, (now, 0));
                return (now.since(began) < REPEAT_MS).then_some(ForgottenEntry::Commit);
            }
        }
        None
    }

    /// A repair has given the messages of a queue other positions. They are delivered again.
    pub fn forget_acknowledged(&mut self, queue: QueueId) {
        for branch in self.prepared.values_mut() {
            branch.acknowledged.retain(|(id, _)| *id != queue);
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.prepared.len() as u64);
        for (transaction, branch) in &self.prepared {
            out.put_number(*transaction);
            branch.encode(out);
        }
        out.put_number(self.committed.len() as u64);
        self.committed.iter().for_each(|one| out.put_number(*one));
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<StoredBranches, Undecodable> {
        let mut branches = StoredBranches::default();
        for _ in 0..reader.count()? {
            branches.insert(reader.number()?, PreparedBranch::decode(reader)?);
        }
        for _ in 0..reader.count()? {
            branches.committed.push_back(reader.number()?);
        }
        Ok(branches)
    }

    /// The last item of a transaction.
    pub fn slice_one(&self, transaction: u64, out: &mut SliceWriter) -> SliceFlow {
        let mut branch = self.prepared.get(&transaction).into_iter();
        branch.try_for_each(|branch| out.item([transaction, 0, 0], |out| branch.encode(out)))
    }

    /// The items behind all transactions, none of which has the number 0.
    pub fn slice_committed(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let newest_first = self.committed.iter().rev();
        out.counted(key_within(0, from), newest_first, |one, out| {
            out.put_number(*one);
        })
    }
}

impl ShardState {
    /// The prepared branches, with the numbers of their transactions.
    pub fn branches(&self) -> impl Iterator<Item = (u64, &PreparedBranch)> {
        let branches = self.branches.prepared.iter();
        branches.map(|(transaction, branch)| (*transaction, branch))
    }

    /// The messages of an undecided transaction.
    pub fn prepared_messages(&self, transaction: u64) -> impl Iterator<Item = &MessageHead> {
        let held = self.prepared.get(&transaction).into_iter().flatten();
        held.map(|(.., head)| head)
    }

    /// The messages of an undecided transaction, each with its log entry and slot. Further ones are appended.
    pub(crate) fn prepared_records(&self, transaction: u64) -> &[(Index, u16, MessageHead)] {
        self.prepared.get(&transaction).map_or(&[], Vec::as_slice)
    }

    /// Whether one of the last committed branches had this fingerprint. Visits them all.
    pub fn has_committed(&self, fingerprint: u64) -> bool {
        self.branches.committed.contains(&fingerprint)
    }
}
