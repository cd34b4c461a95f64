//! The steps of XA transactions.
//!
//! | step | effect |
//! |---|---|
//! | BEGIN | starts, joins or resumes an [active branch](super::xa_branches) |
//! | END | none; its response shows that all earlier work has arrived |
//! | PREPARE | gives the work of all connections to the broker, which logs and hides it |
//! | COMMIT_ONE_PHASE | stores that work like a local transaction |
//! | COMMIT_TWO_PHASE, ROLLBACK, FORGET | the broker decides the prepared branch |
//! | RECOVER | the broker lists the prepared branches |
//!
//! The guard says which branches of other users a client may use and see. All others are unknown to it.
//!
//! Acknowledged messages stay in the list of their consumer until the decision. The broker tells each
//! connection the outcome, whoever has decided.
//!
//! After a failover, a client repeats all steps of its undecided branches, without the acknowledgements:
//! see [`super::xa_replay`].

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{BranchCommand, BranchDecider, BranchPreparation};
use broker::event::BranchReport;
use broker::id::{NamespaceId, Position, QueueId, Token};
use broker::node::MACHINE_VERSION_SEVENTH;
use broker::refusal::Refusal;
use broker::shard_state::TransactionDecision;
use declarations::activemq::branch::{parts, stored_name};
use declarations::activemq::error::{OpenwireError, XaErrorCode};
use gateway::frontend::Context;
use gateway::guard::Exception;
use jms::ConsumerKey;
use openwire::{
    AnyStructure, BaseCommand, DataArrayResponse, IntegerResponse, OpenwireCommand,
    OpenwireIdentity, TransactionId, TransactionStep, XaTransactionId,
};

use super::transactions::{OpenwireTransaction, OpenwireTransactions, not_started};
use super::xa_acks::{BranchAcks, DetachedDeliveries};
use super::xa_branches::{EndedBranch, is_in_scope};
use super::xid::{branch_name, fingerprint, xid_of};
use crate::consume::consumers::OpenwireConsumers;
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::produce::prepared::PreparedMessage;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// What a connection has asked the broker, by the number of the token.
#[derive(Default)]
pub(crate) struct XaRequests {
    pending: BTreeMap<u64, XaRequest>,
    last: u64,
    /// The sum over all [`XaPart`]s.
    shown_bytes: usize,
    /// Answers that wait until an outside backend has decided about the queues of their branches.
    undecided: Vec<(Token, Vec<BranchReport>)>,
}

/// The answer to PREPARE.
type XaVote = Result<i32, OpenwireError>;

enum XaRequest {
    Prepare {
        base: BaseCommand,
        sends: u64,
        /// The answer if the branch is only asked for, and the broker does not know it.
        unknown: Option<XaVote>,
    },
    CommitOnePhase {
        base: BaseCommand,
        sends: u64,
    },
    Decide {
        base: BaseCommand,
        decision: TransactionDecision,
        /// The answer if the branch is not prepared.
        unknown: Result<(), OpenwireError>,
        /// An active branch with the same Xid, which ends with the prepared one.
        repeated: Option<(TransactionId, Arc<str>)>,
        /// See [`earlier_name`]. It is tried if the branch is unknown.
        earlier: Option<Arc<str>>,
    },
    Recover(BaseCommand),
    Outcome(XaPart),
}

/// What a connection must do when a branch is decided.
#[derive(Default)]
struct XaPart {
    acknowledged: Vec<(ConsumerKey, i64)>,
    detached: DetachedDeliveries,
    /// See [`is_shown_later`].
    shown: Vec<PreparedMessage>,
    shown_bytes: usize,
}

impl XaRequests {
    /// The token of the request that is added next.
    fn next_token(&self) -> Token {
        OpenwireToken::Branch.token(self.last + 1)
    }

    fn add(&mut self, request: XaRequest) -> Token {
        self.last += 1;
        self.pending.insert(self.last, request);
        OpenwireToken::Branch.token(self.last)
    }
}

/// Whether [`PreparedMessage::show_sent`] needs a prepared message at the commit.
fn is_shown_later(send: &PreparedMessage, scope: &OpenwireScope<'_, '_>) -> bool {
    send.retain.is_some() || scope.jms.policy_steps.publishing
}

/// What the stored names of this connection's branches say.
fn stored_namespace(scope: &OpenwireScope<'_, '_>) -> Option<NamespaceId> {
    (!scope.vhost.is_default).then_some(scope.client.namespace)
}

/// The stored name of a branch that was prepared before its virtual host became the default.
fn earlier_name(name: &Arc<str>, scope: &OpenwireScope<'_, '_>) -> Option<Arc<str>> {
    (scope.vhost.is_default).then(|| stored_name(Arc::clone(name), Some(scope.client.namespace)))
}

fn rolled_back(id: &TransactionId) -> OpenwireError {
    let text = format!("Transaction '{id}' has been rolled back");
    OpenwireError::xa(XaErrorCode::RolledBack, text)
}

/// The vote on a branch that has nothing to prepare. It counts unless the broker has prepared the branch earlier.
fn vote_without_work(
    ended: Option<EndedBranch>,
    id: &TransactionId,
    cx: &mut Context<'_>,
) -> XaVote {
    match ended {
        None => Err(OpenwireError::illegal_state(format!(
            "Cannot prepare a transaction that had not been started or previously returned \
             XA_RDONLY: {id}"
        ))),
        Some(ended) if ended.is_rollback_only => {
            ended.roll_back(cx);
            Err(rolled_back(id))
        }
        Some(_) => Ok(IntegerResponse::XA_RDONLY),
    }
}

/// The broker has refused the work of a branch.
fn refused(refusal: &Refusal) -> OpenwireError {
    match refusal == &Refusal::AlreadyPrepared {
        true => OpenwireError::xa(XaErrorCode::Protocol, refusal.to_string()),
        false => {
            let text = format!("Transaction rolled back: {refusal}");
            OpenwireError::xa(XaErrorCode::RolledBackOther, text)
        }
    }
}

impl OpenwireTransactions {
    pub fn transact_xa(
        &mut self,
        base: BaseCommand,
        step: TransactionStep,
        xid: &XaTransactionId,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let name = branch_name(xid)?;
        let id = &TransactionId::Xa(xid.clone());
        let is_active = scope.vhost.branches.is_active(&name, scope);
        let stores = matches!(
            step,
            TransactionStep::Prepare | TransactionStep::CommitOnePhase
        );
        if stores && let Some(queue) = self.missing_queue_of_branch(id, &name, scope) {
            return scope.create_queue(&queue);
        }
        // A client does not wait for the answer to BEGIN, so END must fail, too.
        let joins = matches!(step, TransactionStep::Begin | TransactionStep::End);
        if joins && !is_active && scope.vhost.branches.is_taken(&name) {
            let text = format!("Transaction '{id}' belongs to another user");
            return Err(OpenwireError::xa(XaErrorCode::Duplicate, text));
        }
        match step {
            TransactionStep::Begin => {
                self.join_branch(id, name, scope)?;
                scope.respond(base);
            }
            TransactionStep::End => scope.respond(base),
            TransactionStep::Prepare => self.prepare_branch(base, id, name, consumers, scope),
            TransactionStep::CommitOnePhase if is_active => {
                self.commit_in_one_phase(base, id, &name, consumers, scope)?;
            }
            TransactionStep::CommitOnePhase | TransactionStep::CommitTwoPhase => {
                // A prepared branch is active again if a client has repeated its part after a failover.
                let unknown = match is_active {
                    true => OpenwireError::xa(
                        XaErrorCode::Protocol,
                        "Cannot do 2 phase commit if the transaction has not been prepared",
                    ),
                    false => not_started(id),
                };
                let repeated = is_active.then(|| (id.clone(), Arc::clone(&name)));
                let request = XaRequest::Decide {
                    base,
                    decision: TransactionDecision::Commit,
                    unknown: Err(unknown),
                    repeated,
                    earlier: earlier_name(&name, scope).filter(|_| !is_active),
                };
                let name = stored_name(name, stored_namespace(scope));
                self.decide(name, TransactionDecision::Commit, request, scope)?;
            }
            TransactionStep::Rollback | TransactionStep::Forget => {
                let ended = self.end_branch(id, &name, scope);
                // A replayed rollback may have arrived before.
                let is_known = ended.is_some() || self.replay.is_some();
                if let Some(ended) = ended {
                    ended.roll_back(scope.cx);
                }
                let request = XaRequest::Decide {
                    base,
                    decision: TransactionDecision::Abort,
                    unknown: is_known.then_some(()).ok_or_else(|| not_started(id)),
                    repeated: None,
                    earlier: earlier_name(&name, scope).filter(|_| !is_active),
                };
                let name = stored_name(name, stored_namespace(scope));
                self.decide(name, TransactionDecision::Abort, request, scope)?;
            }
            TransactionStep::Recover => self.recover_branches(base, scope)?,
        }
        Ok(CommandProgress::Done)
    }

    /// The answer can be large, so the next command waits for it.
    pub fn recover_branches(
        &mut self,
        base: BaseCommand,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let list = BranchCommand::List {
            token: self.xa.next_token(),
        };
        self.ask_about_branches(list, XaRequest::Recover(base), scope)?;
        scope.wire.waiting.add_barrier();
        Ok(())
    }

    fn decide(
        &mut self,
        name: Arc<str>,
        decision: TransactionDecision,
        request: XaRequest,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let decide = BranchCommand::Decide {
            token: self.xa.next_token(),
            name,
            by: BranchDecider::Owner(scope.client.user()),
            decision,
        };
        self.ask_about_branches(decide, request, scope)
    }

    /// The command must have the next token.
    fn ask_about_branches(
        &mut self,
        command: BranchCommand,
        request: XaRequest,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        scope.ask(command.into())?;
        self.xa.add(request);
        Ok(())
    }

    fn prepare_branch(
        &mut self,
        base: BaseCommand,
        id: &TransactionId,
        name: Arc<str>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let own = self.get(id).ok();
        let last_send = own.map_or(0, OpenwireTransaction::last_sequence);
        // An older leader could not read the name, and so no client could decide the branch.
        let readable = stored_namespace(scope).map_or(Ok(()), |_| {
            let feature = "an XA branch outside the default virtual host";
            (scope.cx.topology).require_version(MACHINE_VERSION_SEVENTH, feature)
        });
        let (work, unknown) = match self.end_branch(id, &name, scope) {
            Some(ended) if !ended.is_rollback_only && !ended.is_empty() => match readable {
                Ok(()) => (Some(ended), None),
                Err(refusal) => {
                    ended.roll_back(scope.cx);
                    return scope.fail(base, &refused(&refusal));
                }
            },
            ended => (None, Some(vote_without_work(ended, id, scope.cx))),
        };
        let info = scope.client.info();
        let fingerprint = info.fault_tolerant.then(|| {
            let connection = scope.client.connection_id().value;
            fingerprint(&[
                name.as_bytes(),
                connection.as_bytes(),
                &last_send.to_le_bytes(),
            ])
        });
        let preparation = BranchPreparation {
            name: stored_name(name, stored_namespace(scope)),
            user: scope.client.user(),
            fingerprint,
            is_reconnected: info.failover_reconnect,
            only_repeats: work.is_none(),
        };
        scope.cx.commands.begin_branch(scope.session, preparation);
        let sends = work.map_or(0, |ended| self.submit_parts(ended, consumers, scope));
        let token = self.xa.add(XaRequest::Prepare {
            base,
            sends,
            unknown,
        });
        scope.cx.commands.commit(scope.session, token);
    }

    fn commit_in_one_phase(
        &mut self,
        base: BaseCommand,
        id: &TransactionId,
        name: &str,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let ended = self.end_branch(id, name, scope);
        let ended = ended.ok_or_else(|| not_started(id))?;
        if ended.is_rollback_only {
            ended.roll_back(scope.cx);
            return Err(rolled_back(id));
        }
        if ended.is_empty() {
            scope.respond(base);
            return Ok(());
        }
        scope.cx.commands.begin(scope.session);
        let sends = self.submit_parts(ended, consumers, scope);
        let token = self.xa.add(XaRequest::CommitOnePhase { base, sends });
        scope.cx.commands.commit(scope.session, token);
        Ok(())
    }

    /// Adds the work of all connections to the broker's transaction. Returns the number of sends.
    fn submit_parts(
        &mut self,
        ended: EndedBranch,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> u64 {
        let (mut sends, mut acks) = (Vec::new(), Vec::new());
        let count = ended.parts.iter().map(|(_, part)| part.send_count()).sum();
        for (session, part) in ended.parts {
            let (own_sends, own_acks) = part.into_branch_work();
            sends.extend(own_sends.map(|(arrival, send)| (arrival, session, send)));
            acks.push((session, own_acks));
        }
        sends.sort_unstable_by_key(|(arrival, ..)| *arrival);
        let mut sends = sends.into_iter().peekable();
        while let Some((_, session, first)) = sends.next() {
            let rest = std::iter::from_fn(|| sends.next_if(|(_, of, _)| *of == session));
            let run = std::iter::once(first).chain(rest.map(|(.., send)| send));
            match session == scope.session {
                true => self.submit_sends(run, consumers, scope),
                false => scope.with_other(session, |it, scope| {
                    it.transactions.submit_sends(run, &mut it.consumers, scope)
                }),
            }
        }
        for (session, acks) in acks.into_iter().filter(|(_, acks)| acks.count() > 0) {
            match session == scope.session {
                true => self.submit_acks(acks, consumers, scope),
                false => scope.with_other(session, |it, scope| {
                    it.transactions.submit_acks(acks, &mut it.consumers, scope)
                }),
            }
        }
        count
    }

    fn submit_sends(
        &mut self,
        sends: impl Iterator<Item = PreparedMessage>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let mut part = XaPart::default();
        for send in sends {
            send.publish(None, consumers, scope);
            let bytes = part.shown_bytes + send.record.len();
            // Like all retaining, it ends at a limit.
            if scope.cx.commands.is_preparing()
                && is_shown_later(&send, scope)
                && self.xa.shown_bytes + bytes <= TRANSACTION_BYTES_MAX
            {
                part.shown_bytes = bytes;
                part.shown.push(send);
            }
        }
        if !part.shown.is_empty() {
            self.xa.shown_bytes += part.shown_bytes;
            self.await_outcome(part, Vec::new(), scope);
        }
    }

    fn submit_acks(
        &mut self,
        acks: BranchAcks,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let mut deliveries: BTreeMap<QueueId, Vec<Position>> = BTreeMap::new();
        for (_, queue, position) in &acks.detached.0 {
            deliveries.entry(*queue).or_default().push(*position);
        }
        let mut part = XaPart {
            detached: acks.detached,
            ..XaPart::default()
        };
        for (key, sequences) in acks.by_consumer {
            let Some(consumer) = consumers.get_mut(key) else {
                continue;
            };
            for sequence in sequences {
                // A client acknowledges a message at each end of a branch, until one is committed.
                if !consumer.dispatched.can_commit(sequence) {
                    continue;
                }
                if let Some((queue, position)) = consumer.dispatched.start_commit(sequence) {
                    deliveries.entry(queue).or_default().push(position);
                }
                part.acknowledged.push((key, sequence));
            }
        }
        self.await_outcome(part, deliveries.into_iter().collect(), scope);
    }

    fn await_outcome(
        &mut self,
        part: XaPart,
        deliveries: Vec<(QueueId, Vec<Position>)>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let token = self.xa.add(XaRequest::Outcome(part));
        let acknowledge = BranchCommand::Acknowledge { token, deliveries };
        scope.push(Exception::HeldDelivery.permit(acknowledge.into()));
    }

    /// The broker has answered a request other than RECOVER.
    pub fn branch_answered(
        &mut self,
        number: u64,
        result: Result<(), Refusal>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(request) = self.xa.pending.remove(&number) else {
            return;
        };
        match request {
            XaRequest::Prepare {
                base,
                sends,
                unknown,
            } => {
                let vote = match (result, unknown) {
                    (Ok(()), _) => {
                        scope.count(|it| it.confirmed += sends);
                        Ok(IntegerResponse::XA_OK)
                    }
                    (Err(_), Some(unknown)) => unknown,
                    (Err(refusal), None) => Err(refused(&refusal)),
                };
                match vote {
                    Ok(vote) if base.response_required => {
                        let response = IntegerResponse::to(base.command_id, vote);
                        scope.send(&OpenwireCommand::IntegerResponse(response));
                    }
                    Ok(_) => {}
                    Err(failure) => scope.fail(base, &failure),
                }
            }
            XaRequest::CommitOnePhase { base, sends } => match result {
                Ok(()) => {
                    scope.count(|it| it.confirmed += sends);
                    scope.respond(base);
                }
                Err(refusal) => scope.fail(base, &refused(&refusal)),
            },
            XaRequest::Decide {
                base,
                decision,
                unknown,
                repeated,
                earlier: Some(name),
            } if result == Err(Refusal::NoTransaction) => {
                let earlier = None;
                let again = XaRequest::Decide {
                    base,
                    decision,
                    unknown,
                    repeated,
                    earlier,
                };
                if let Err(failure) = self.decide(name, decision, again, scope) {
                    scope.fail(base, &failure);
                }
            }
            XaRequest::Decide {
                base,
                unknown,
                repeated,
                ..
            } => {
                if let Some((id, name)) = repeated.filter(|_| result.is_ok())
                    && let Some(ended) = self.end_branch(&id, &name, scope)
                {
                    ended.roll_back(scope.cx);
                }
                scope.reply(base, result.or(unknown));
            }
            XaRequest::Outcome(part) => {
                self.xa.shown_bytes -= part.shown_bytes;
                if result.is_ok() {
                    for sent in &part.shown {
                        sent.show_sent(consumers, scope);
                    }
                    for (key, ..) in part.detached.0 {
                        consumers.count_acknowledged(key, 1, scope);
                    }
                } else {
                    part.detached.release(scope.session, scope.cx);
                }
                consumers.end_acknowledged(&part.acknowledged, &result, scope);
            }
            XaRequest::Recover(_) => unreachable!("a list is never refused"),
        }
    }

    /// For [`OpenwireTransactions::branches_listed`].
    pub fn take_undecided_branches(&mut self) -> Vec<(Token, Vec<BranchReport>)> {
        std::mem::take(&mut self.xa.undecided)
    }

    /// The broker has listed the prepared branches, or has answered a decision with the branch of another user.
    /// Returns whether the next command has waited for the answer.
    pub fn branches_listed(
        &mut self,
        token: Token,
        branches: &[BranchReport],
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let (_, number) = OpenwireToken::of(token);
        let own = branches.iter().filter(|it| {
            (parts(&it.name).1).map_or(scope.vhost.is_default, |id| id == scope.client.namespace)
        });
        let own = own.filter(|it| is_in_scope(&it.user, scope));
        let branches = &Vec::from_iter(own.cloned())[..];
        let (rights, cx) = (scope.client.rights(), &*scope.cx);
        if rights.must_wait(cx, |_| {
            let visible = rights.visible_branches(branches, cx);
            if let (Some(&XaRequest::Decide { decision, .. }), [branch]) =
                (self.xa.pending.get(&number), &visible[..])
            {
                drop(rights.permit_decision(token, branch, decision, cx));
            }
        }) {
            self.xa.undecided.push((token, branches.to_vec()));
            return false;
        }
        let visible = scope.client.rights().visible_branches(branches, scope.cx);
        match (self.xa.pending.get(&number), &visible[..]) {
            (Some(&XaRequest::Recover(base)), _) => {
                self.xa.pending.remove(&number);
                let xids = visible
                    .iter()
                    .filter_map(|branch| xid_of(parts(&branch.name).0));
                let ids = xids.map(|xid| OpenwireIdentity::Transaction(TransactionId::Xa(xid)));
                let response = DataArrayResponse::to(
                    base.command_id,
                    ids.map(AnyStructure::Identity).collect(),
                );
                scope.send(&OpenwireCommand::DataArrayResponse(response));
                return true;
            }
            (Some(&XaRequest::Decide { base, decision, .. }), [branch]) => {
                match (scope.client.rights()).permit_decision(token, branch, decision, scope.cx) {
                    Ok(decide) => scope.push(decide),
                    // With XAER_NOTA, a transaction manager would forget the branch.
                    Err(forbidden) => {
                        self.xa.pending.remove(&number);
                        let text = format!(
                            "User {} is not authorized to decide another user's transaction",
                            forbidden.user
                        );
                        scope.fail(base, &OpenwireError::xa(XaErrorCode::Failed, text));
                    }
                }
            }
            _ => self.branch_answered(number, Err(Refusal::NoTransaction), consumers, scope),
        }
        false
    }
}
