//! The commands for a prepared branch, for tests that drive an engine without front ends.

use broker::command_batch::{
    BranchCommand, BranchDecider, BranchPreparation, Command, CommandBatch,
};
use broker::id::{Position, QueueId, SessionId, Token};
use broker::shard_state::TransactionDecision;

/// Begins a branch that acknowledges a delivery. Publishes can follow, and a commit prepares it.
pub fn begin(
    commands: &mut CommandBatch,
    session: SessionId,
    name: &str,
    (queue, position): (QueueId, Position),
) {
    let preparation = BranchPreparation {
        name: name.into(),
        user: "ann".into(),
        fingerprint: None,
        is_reconnected: false,
        only_repeats: false,
    };
    commands.begin_branch(session, preparation);
    let acknowledge = BranchCommand::Acknowledge {
        token: Token(u64::MAX),
        deliveries: vec![(queue, vec![position])],
    };
    commands.push(session, acknowledge.into());
}

pub fn decide(token: Token, name: &str, decision: TransactionDecision) -> Command {
    let decide = BranchCommand::Decide {
        token,
        name: name.into(),
        by: BranchDecider::Operator,
        decision,
    };
    decide.into()
}
