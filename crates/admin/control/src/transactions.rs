//! Lists prepared XA transactions, and decides those that their transaction manager has forgotten.

use api::answer::TransactionRow;
use api::missing::ObjectKind;
use broker::command_batch::{BranchCommand, BranchDecider};
use broker::event::{BranchReport, CommandAnswer, Event};
use broker::id::{NamespaceId, Token};
use broker::refusal::Refusal;
use broker::shard_state::TransactionDecision;
use broker::topology::Topology;
use declarations::activemq::branch::parts;
use engine::clock::since_1970;
use gateway::frontend::Protocol;
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use super::page::Page;
use crate::error::ControlError;
use crate::lists::scope;
use crate::queries::namespace_of;

/// The queues that a row names.
const SHOWN_QUEUES_MAX: usize = 16;

/// The oldest is the first.
pub(crate) fn list(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let default = namespace_of(handle, Protocol::Openwire)?;
    let mut branches = match &page.request.vhost {
        Some(vhost) => prepared_in(handle, scope(&topology, vhost)?.namespace())?,
        None => prepared(handle)?,
    };
    branches.retain(|branch| page.matches(&[&branch.name]));
    branches.sort_by_key(|branch| branch.time);
    page.emit(&branches, |branch| row(branch, default, &topology))
}

/// All prepared transactions, in no order.
pub fn prepared(handle: &ControlHandle) -> Result<Vec<BranchReport>, ControlError> {
    let answer = ask(handle, BranchCommand::List { token: Token(0) })??;
    let CommandAnswer::Branches(branches) = answer else {
        unreachable!("{answer:?} is no list of branches");
    };
    Ok(branches)
}

/// Those of one virtual host.
pub fn prepared_in(
    handle: &ControlHandle,
    namespace: NamespaceId,
) -> Result<Vec<BranchReport>, ControlError> {
    let (mut branches, default) = (prepared(handle)?, namespace_of(handle, Protocol::Openwire)?);
    branches.retain(|branch| parts(&branch.name).1.unwrap_or(default) == namespace);
    Ok(branches)
}

pub(crate) fn decide(
    handle: &ControlHandle,
    xid: &str,
    decision: TransactionDecision,
) -> Result<(), ControlError> {
    let command = BranchCommand::Decide {
        token: Token(0),
        name: xid.to_ascii_lowercase().into(),
        by: BranchDecider::Operator,
        decision,
    };
    let missing = |_| ControlError::missing(ObjectKind::Other, "prepared transaction", xid);
    ask(handle, command)?.map(drop).map_err(missing)
}

fn ask(
    handle: &ControlHandle,
    command: BranchCommand,
) -> Result<Result<CommandAnswer, Refusal>, LoopEnded> {
    let mut answers = ControlSession::open(handle)?.run(vec![command.into()])?;
    let Some(Event::Done { result, .. }) = answers.pop() else {
        unreachable!("a command for branches is answered by `Done`");
    };
    Ok(result)
}

fn row(branch: &BranchReport, default: NamespaceId, topology: &Topology) -> TransactionRow {
    let queues = branch.queues.iter().take(SHOWN_QUEUES_MAX);
    let queues = queues.filter_map(|id| topology.queue_by_id(*id));
    TransactionRow {
        xid: branch.name.to_string(),
        vhost: topology
            .namespace_name(parts(&branch.name).1.unwrap_or(default))
            .to_owned(),
        user: gateway::access::name_of_user(&branch.user).to_owned(),
        prepared_ms: branch.time.0,
        age_s: since_1970().as_secs().saturating_sub(branch.time.0 / 1000),
        sends: branch.sends,
        acknowledgements: branch.acknowledgements,
        queues: queues.map(|queue| queue.spec.name.to_string()).collect(),
    }
}
