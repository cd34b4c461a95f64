//! Commands for branches: transactions that a coordinator outside the broker prepares and decides.

use std::sync::Arc;

use super::{Command, CommandBatch, Destination, PublishCommand};
use crate::id::{Durability, Position, QueueId, SessionId, Token};
use crate::shard_state::TransactionDecision;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BranchCommand {
    /// Created by [`CommandBatch::begin_branch`].
    Prepare(BranchPreparation),
    /// Only in a transaction: accepts deliveries of this session with it. Answered by `Done` when the
    /// transaction is committed. Refused if it is refused or aborted; the session then has the
    /// deliveries again, unless it has released them.
    Acknowledge {
        token: Token,
        deliveries: Vec<(QueueId, Vec<Position>)>,
    },
    /// Commits or aborts a prepared branch. Answered by `Done` when this is durable, or refused with
    /// `NoTransaction`. A branch that `by` may not decide stays, and is the answer, as in a list.
    Decide {
        token: Token,
        name: Arc<str>,
        by: BranchDecider,
        decision: TransactionDecision,
    },
    /// Answered with [`CommandAnswer::Branches`](crate::event::CommandAnswer::Branches).
    List { token: Token },
}

/// Who decides a prepared branch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BranchDecider {
    /// Any branch.
    Operator,
    /// Only a branch that this user has prepared.
    Owner(Arc<str>),
    /// Only the branch with this [number](crate::event::BranchReport::transaction), for whose queues the rights are
    /// checked. A later branch can have the same name.
    Checked { transaction: u64 },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BranchPreparation {
    /// Unique among the prepared branches. The front end limits its length.
    pub name: Arc<str>,
    pub user: Arc<str>,
    /// Identifies the work of a client that repeats its branches after a failover.
    pub fingerprint: Option<u64>,
    /// The client has reconnected, so the branch may be committed already.
    pub is_reconnected: bool,
    /// The branch has no work, and is refused with `NoTransaction` unless this user has prepared it before.
    pub only_repeats: bool,
}

impl CommandBatch {
    /// Starts a transaction that [`CommandBatch::commit`] only prepares. It may contain publishes and
    /// [`BranchCommand::Acknowledge`].
    pub fn begin_branch(&mut self, session: SessionId, preparation: BranchPreparation) {
        self.begin(session);
        self.is_preparing = true;
        self.push(session, BranchCommand::Prepare(preparation).into());
    }

    /// Whether published messages stay hidden until their branch is committed.
    pub fn is_preparing(&self) -> bool {
        self.is_preparing
    }

    /// Stores a message of a branch as a delayed one that is due, if the commit could not store it as it
    /// is: a volatile queue cannot refer to the log, and a partition is in the order of the log. So the
    /// broker routes it after the commit. Returns whether it did.
    #[cold]
    pub(super) fn route_after_commit(
        &mut self,
        session: SessionId,
        publish: PublishCommand<'_>,
        native: &[&[u8]],
    ) -> bool {
        let needs_copy = |destination: &Destination| match destination {
            Destination::Queue(queue) => queue.durability() == Durability::Volatile,
            Destination::Partition(_) => true,
            Destination::Timer(_) => false,
        };
        if !publish.destinations.iter().any(needs_copy) {
            return false;
        }
        let delayed = PublishCommand {
            destinations: &[Destination::Timer(publish.envelope.received)],
            ..publish
        };
        self.publish(session, delayed, native);
        true
    }
}

impl From<BranchCommand> for Command {
    fn from(command: BranchCommand) -> Command {
        Command::Branch(Box::new(command))
    }
}
