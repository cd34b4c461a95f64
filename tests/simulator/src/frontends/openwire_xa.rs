//! The two phases of an OpenWire client's XA transaction. The client is its own transaction manager: it remembers its
//! branch and its decision across connections, and repeats the decision until it is answered.

use openwire::{
    AnyStructure, DataArrayResponse, IntegerResponse, OpenwireCommand, OpenwireIdentity,
    TransactionInfo, TransactionStep,
};

use super::super::failure::{SimResult, ensure};
use super::client::{SimContext, unexpected};
use super::message::MessageKey;
use super::openwire::{SimOpenwireRequest, SimOpenwireSession, SimOpenwireTransaction};

const CLIENT: &str = "a transaction manager";

/// A branch from its PREPARE on.
pub(super) struct SimBranch {
    transaction: SimOpenwireTransaction,
    takes: Vec<MessageKey>,
    phase: SimBranchPhase,
    /// The broker may have a decision, or may never have prepared the branch.
    may_be_unknown: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SimBranchPhase {
    Preparing,
    Prepared,
    Committing,
    RollingBack,
}

impl SimOpenwireSession {
    pub fn prepare(&mut self, transaction: SimOpenwireTransaction, context: &mut SimContext<'_>) {
        let takes = self.enlisted();
        context.queues.prepare_requested(&takes);
        self.transaction = None;
        self.branch = Some(SimBranch {
            transaction,
            takes,
            phase: SimBranchPhase::Preparing,
            may_be_unknown: false,
        });
        let step = TransactionStep::Prepare;
        self.step(SimOpenwireRequest::Prepare, transaction, step, context);
    }

    pub fn on_vote(&mut self, vote: &IntegerResponse, context: &mut SimContext<'_>) -> SimResult {
        let ask = self.pending.remove(&vote.correlation_id);
        let (Some(SimOpenwireRequest::Prepare), Some(branch)) = (ask, &mut self.branch) else {
            return Err(unexpected(CLIENT, vote));
        };
        let adds = &context.queues.groups[branch.transaction.group].adds;
        let is_empty = adds.is_empty() && branch.takes.is_empty();
        ensure(
            is_empty == (vote.result == IntegerResponse::XA_RDONLY),
            || format!("a branch that adds {adds:?} gets {vote:?}"),
        )?;
        if is_empty {
            context.counters.count("XA read-only");
            return self.branch_discarded(context);
        }
        branch.phase = SimBranchPhase::Prepared;
        context.queues.prepared(&branch.takes);
        Ok(())
    }

    /// A new connection asks whether a prepared branch is still there.
    pub fn recover(&mut self, context: &mut SimContext<'_>) {
        if self.is_prepared() {
            let info = TransactionInfo {
                step: TransactionStep::Recover.to_wire(),
                ..TransactionInfo::default()
            };
            let command = OpenwireCommand::TransactionInfo(info);
            self.request(SimOpenwireRequest::Recover, command, context);
        }
    }

    fn is_prepared(&self) -> bool {
        let branch = self.branch.as_ref();
        branch.is_some_and(|branch| branch.phase == SimBranchPhase::Prepared)
    }

    pub fn on_recovered(
        &mut self,
        listed: &DataArrayResponse<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let ask = self.pending.remove(&listed.correlation_id);
        let (Some(SimOpenwireRequest::Recover), Some(branch)) = (ask, &self.branch) else {
            return Err(unexpected(CLIENT, listed));
        };
        context.counters.count("XA recovery");
        let own = self.transaction_id(branch.transaction);
        let is_listed = matches!(
            listed.data.as_deref(),
            Some([AnyStructure::Identity(OpenwireIdentity::Transaction(id))]) if own.as_ref() == Some(id)
        );
        ensure(is_listed, || {
            format!("{own:?} alone is prepared: {listed:?}")
        })
    }

    /// Decides the branch, or repeats the decision. A branch without a vote is rolled back.
    pub fn decide(&mut self, context: &mut SimContext<'_>) {
        let is_waiting = self.is_committing();
        let Some(branch) = self.branch.as_mut().filter(|_| !is_waiting) else {
            return;
        };
        let group = branch.transaction.group;
        branch.may_be_unknown = branch.phase != SimBranchPhase::Prepared;
        if branch.phase == SimBranchPhase::Prepared && !context.once_in(3) {
            branch.phase = SimBranchPhase::Committing;
            let holder = self.holder.expect("it is connected");
            let takes = branch.takes.clone();
            context.queues.request_group(group, takes, holder);
        }
        let step = match branch.phase {
            SimBranchPhase::Committing => TransactionStep::CommitTwoPhase,
            SimBranchPhase::Preparing | SimBranchPhase::Prepared | SimBranchPhase::RollingBack => {
                branch.phase = SimBranchPhase::RollingBack;
                context.queues.abort_requested(&branch.takes);
                TransactionStep::Rollback
            }
        };
        let transaction = branch.transaction;
        self.step(SimOpenwireRequest::Decide, transaction, step, context);
    }

    /// The broker does not know the branch.
    pub fn on_unknown(&mut self, context: &mut SimContext<'_>) -> SimResult {
        let branch = self.branch.as_ref().expect("it was decided");
        ensure(branch.may_be_unknown, || {
            format!("the prepared branch {:?} is lost", branch.transaction)
        })?;
        self.on_decided(context)
    }

    pub fn on_decided(&mut self, context: &mut SimContext<'_>) -> SimResult {
        let is_commit = |branch: &mut SimBranch| branch.phase == SimBranchPhase::Committing;
        let Some(branch) = self.branch.take_if(is_commit) else {
            context.counters.count("XA rollback");
            return self.branch_discarded(context);
        };
        context.counters.count("XA commit");
        context.queues.branch_ended(&branch.takes);
        for consumer in self.consumers.values_mut() {
            consumer.committed();
        }
        context.queues.group_applied(branch.transaction.group)
    }

    /// The client still holds what it has acknowledged on this connection.
    pub fn branch_discarded(&mut self, context: &mut SimContext<'_>) -> SimResult {
        let branch = self.branch.take().expect("it was being prepared");
        context.queues.branch_ended(&branch.takes);
        let consumers = self.consumers.values_mut();
        for given in consumers.flat_map(|consumer| &mut consumer.unsettled) {
            given.enlisted = false;
        }
        context.queues.group_discarded(branch.transaction.group)
    }
}
