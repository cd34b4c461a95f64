//! Large jobs run in slices, so that one client cannot stall the others: ending a session, deleting
//! queues that lost their last consumer, emptying a namespace, applying policies, freeing the
//! bindings of a deleted object, settling thousands of messages, and looking at all queues when a lead
//! begins.
//!
//! Each millisecond has a cost budget; work beyond it waits. Small jobs are usually done
//! immediately. While a settlement runs in slices, later commands of its session wait, except
//! publishes. A queue to which messages are returned in slices delivers nothing until all of them
//! are back, to preserve the order.

use std::collections::VecDeque;

use super::Node;
use super::batch_context::BatchContext;
use super::pending_barriers::AfterRemovals;
use super::policy_passes::PolicyPasses;
use super::workers::WorkerJob;
use crate::command_batch::{Command, DeliveryOutcome};
use crate::event::{CommandAnswer, ReportedAction};
use crate::id::{Millis, NamespaceId, Position, QueueId, ReactorId, SessionId, ShardId, Token};
use crate::map::IdMap;
use crate::streams::StreamCommand;
use crate::topology::{BindingTarget, Topology, TopologyChange};

/// The cost budget per millisecond: about 0.1 ms of work on consumers and queues.
const COST_PER_MS_MAX: usize = 256;
/// The cost of deleting a queue or an address and notifying all front ends. Detaching a consumer
/// costs 1.
const DELETE_COST: usize = 8;
/// The limits of one slice of ending a session: the cost for its consumers and deliveries, then the
/// number of its queues and addresses.
const COST_MAX: usize = 32;
const OWNED_MAX: usize = 8;
/// Larger settlements run in slices.
const SETTLED_AT_ONCE_MAX: usize = 4096;
/// The number of messages in one slice.
const SLICE_MAX: usize = 512;
const SETTLED_PER_COST: usize = 8;
/// The bindings of deleted objects that one slice frees in each topology, and the cost of one.
const SWEPT_MAX: usize = 16;
const SWEEP_COST: usize = 4;
/// A slice of policies that changes this many objects uses the budget of a whole millisecond.
const CHANGED_MANY: u64 = 56;
/// The queues that a new lead looks at in one slice; each costs 1.
const RESUMED_MAX: usize = 1024;

pub(super) struct DeferredWork {
    waiting: VecDeque<DeferredJob>,
    /// Commands of sessions that wait for a settlement in slices.
    deferred_commands: IdMap<SessionId, VecDeque<Command>>,
    /// Each has a job in `waiting`.
    policy_passes: IdMap<NamespaceId, PolicyPasses>,
    /// The latest auto-delete queues that have ended with the last consumer of a session.
    pub(super) auto_deleted: VecDeque<(SessionId, QueueId)>,
    /// Whether `waiting` has the job [`DeferredJob::Sweep`].
    is_sweeping: bool,
    spent: usize,
    /// The time up to which the budget was credited.
    budget_time: Millis,
    spent_max: usize,
    settled_max: usize,
}

enum DeferredJob {
    /// Ends a session. Its deliveries have already stopped.
    End(SessionId, Option<Token>),
    /// Deletes a queue that lost its last consumer.
    DeleteUnused(QueueId, SessionId, Token),
    /// Removes the objects of a deleted namespace.
    EmptyNamespace(NamespaceId),
    Settle(DeferredSettlement),
    ApplyPolicies(NamespaceId),
    /// Frees the bindings of deleted queues and addresses.
    Sweep,
    /// Looks at the queues that a new lead has found.
    Resume(std::vec::IntoIter<QueueId>),
    Worker(WorkerJob),
}

struct DeferredSettlement {
    session: SessionId,
    queue: QueueId,
    outcome: DeliveryOutcome,
    positions: VecDeque<Position>,
}

impl DeferredJob {
    fn is_settlement_of(&self, session: SessionId) -> bool {
        matches!(self, DeferredJob::Settle(settlement) if settlement.session == session)
    }
}

impl Default for DeferredWork {
    fn default() -> DeferredWork {
        DeferredWork {
            waiting: VecDeque::new(),
            deferred_commands: IdMap::default(),
            policy_passes: IdMap::default(),
            auto_deleted: VecDeque::new(),
            is_sweeping: false,
            spent: 0,
            budget_time: Millis(0),
            spent_max: COST_PER_MS_MAX,
            settled_max: SETTLED_AT_ONCE_MAX,
        }
    }
}

impl DeferredWork {
    fn refill_budget(&mut self, now: Millis) {
        let paid = usize::try_from(now.since(self.budget_time)).unwrap_or(usize::MAX);
        self.spent = self
            .spent
            .saturating_sub(paid.saturating_mul(self.spent_max));
        self.budget_time = self.budget_time.max(now);
    }

    /// The next job, if the budget allows it.
    fn next(&mut self) -> Option<DeferredJob> {
        let has_room = self.spent < self.spent_max;
        has_room.then(|| self.waiting.pop_front()).flatten()
    }

    /// The passes of a namespace; starts their job if there is none.
    pub fn policy_passes(&mut self, namespace: NamespaceId) -> &mut PolicyPasses {
        self.policy_passes.entry(namespace).or_insert_with(|| {
            self.waiting
                .push_back(DeferredJob::ApplyPolicies(namespace));
            PolicyPasses::default()
        })
    }

    /// When the budget allows the next job.
    pub fn deadline(&self) -> Option<Millis> {
        let after_ms = (self.spent / self.spent_max) as u64;
        (!self.waiting.is_empty()).then(|| self.budget_time.plus(after_ms))
    }
}

impl Node {
    /// Sets the largest settlement that runs at once, and the cost budget per millisecond.
    /// Detaching a consumer costs 1.
    pub fn set_slice_limits(&mut self, settled_max: usize, spent_max: usize) {
        self.deferred_work.settled_max = settled_max.max(1);
        self.deferred_work.spent_max = spent_max.max(1);
    }

    /// Whether a job waits for budget.
    pub fn has_deferred_work(&self) -> bool {
        !self.deferred_work.waiting.is_empty()
    }

    /// Whether a settlement runs in slices.
    pub fn is_settling(&self) -> bool {
        let mut jobs = self.deferred_work.waiting.iter();
        jobs.any(|job| matches!(job, DeferredJob::Settle(_)))
    }

    pub(super) fn defer_for_worker(&mut self, job: WorkerJob) {
        let waiting = &mut self.deferred_work.waiting;
        waiting.push_back(DeferredJob::Worker(job));
    }

    /// Whether the end of one of these sessions is not complete.
    pub(super) fn is_ending_sessions_at(&self, worker: ReactorId) -> bool {
        let ending = self
            .deferred_work
            .waiting
            .iter()
            .filter_map(|job| match job {
                DeferredJob::End(session, _) => Some(session),
                _ => None,
            });
        let mut sessions = ending.chain(self.deferred_work.deferred_commands.keys());
        sessions.any(|it| it.worker() == Some(worker))
    }

    /// Starts ending a session. `token` is answered when the job is complete.
    pub(super) fn end_session(&mut self, session: SessionId, token: Option<Token>) {
        self.stop_deliveries(session);
        self.deferred_work
            .waiting
            .push_back(DeferredJob::End(session, token));
    }

    /// Answers a detach. If the queue lost its last consumer and is auto-delete, deletes it first.
    pub(super) fn detached(
        &mut self,
        idle: Option<QueueId>,
        session: SessionId,
        token: Token,
        context: &mut BatchContext<'_>,
    ) {
        let goes = |queue: &QueueId| {
            let queue = self.planned.queue_by_id(*queue);
            queue.is_some_and(|queue| queue.spec.ends_with_consumers())
        };
        match idle {
            Some(queue) if goes(&queue) => {
                let unused = DeferredJob::DeleteUnused(queue, session, token);
                self.deferred_work.waiting.push_back(unused);
            }
            Some(queue) => {
                self.watch_idle(queue, context.now);
                context.answer(session, token, Ok(CommandAnswer::Done));
            }
            None => context.answer(session, token, Ok(CommandAnswer::Done)),
        }
    }

    /// Whether a command must wait for a settlement of its session. Publishes, `Pause`, `Resume`
    /// and dismissals never wait.
    pub(super) fn must_wait(&self, session: SessionId, command: &Command) -> bool {
        !matches!(
            command,
            Command::Publish { .. }
                | Command::Pause
                | Command::Resume
                | Command::Dismiss
                | Command::DismissAll
        ) && self.deferred_work.deferred_commands.contains_key(&session)
            && !matches!(command, Command::Stream(it) if matches!(**it, StreamCommand::Append(_)))
    }

    /// Defers a command until the settlements of its session are complete.
    pub(super) fn defer_command(&mut self, session: SessionId, command: Command) {
        if matches!(command, Command::End { .. }) {
            self.stop_deliveries(session);
        }
        let deferred = &mut self.deferred_work.deferred_commands;
        deferred.entry(session).or_default().push_back(command);
    }

    fn stop_deliveries(&mut self, session: SessionId) {
        for shard in self.shards.values_mut() {
            shard.dispatch.stop_deliveries(session);
        }
    }

    /// Whether a settlement is so large that it must run in slices.
    pub(super) fn needs_slicing(&self, positions: &[Position]) -> bool {
        positions.len() > self.deferred_work.settled_max
    }

    /// Settles in slices; later commands of the session wait.
    pub(super) fn defer_settlement(
        &mut self,
        session: SessionId,
        queue: QueueId,
        positions: Vec<Position>,
        outcome: DeliveryOutcome,
    ) {
        if outcome.requeues() {
            self.shard(queue).dispatch.pause_queue(queue);
        }
        self.deferred_work
            .deferred_commands
            .entry(session)
            .or_default();
        self.deferred_work
            .waiting
            .push_back(DeferredJob::Settle(DeferredSettlement {
                session,
                queue,
                outcome,
                positions: positions.into(),
            }));
    }

    /// Completes the settlements of a session immediately, so that a transaction that follows is
    /// not deferred.
    pub(super) fn finish_settlement(&mut self, session: SessionId, context: &mut BatchContext<'_>) {
        while self.deferred_work.deferred_commands.contains_key(&session) {
            let mut waiting = self.deferred_work.waiting.iter();
            let at = waiting.position(|job| job.is_settlement_of(session));
            let job = at.and_then(|at| self.deferred_work.waiting.remove(at));
            let Some(DeferredJob::Settle(settlement)) = job else {
                unreachable!("deferred commands wait for a settlement");
            };
            self.settle_slice(settlement, usize::MAX, context);
        }
    }

    /// Runs deferred jobs while the budget allows it.
    pub(super) fn run_deferred(&mut self, context: &mut BatchContext<'_>) {
        if self.deferred_work.waiting.is_empty() {
            return;
        }
        self.deferred_work.refill_budget(context.now);
        while let Some(job) = self.deferred_work.next() {
            match job {
                DeferredJob::DeleteUnused(queue, session, token) => {
                    let is_delayed = self.is_forwarding_from(queue);
                    self.delete_unused(queue, session, context);
                    match is_delayed {
                        true => self.barrier_after_removals(session, token, context),
                        false => {
                            context.answer_when_applied(session, token, Ok(CommandAnswer::Done))
                        }
                    }
                }
                DeferredJob::End(session, token) => self.end_session_slice(session, token, context),
                DeferredJob::EmptyNamespace(id) => self.empty_namespace_slice(id, context),
                DeferredJob::Settle(settlement) => {
                    self.settle_slice(settlement, SLICE_MAX, context)
                }
                DeferredJob::ApplyPolicies(namespace) => self.continue_policies(namespace, context),
                DeferredJob::Sweep => self.sweep_slice(),
                DeferredJob::Resume(queues) => {
                    self.deferred_work.spent += queues.len().min(RESUMED_MAX);
                    self.resume_queues(queues, context.now);
                }
                DeferredJob::Worker(job) => {
                    if let Some(rest) = self.continue_for_worker(job, context) {
                        self.deferred_work.spent += DELETE_COST;
                        self.defer_for_worker(rest);
                    }
                }
            }
            self.take_facts(context);
        }
    }

    fn continue_policies(&mut self, namespace: NamespaceId, context: &mut BatchContext<'_>) {
        let passes = self.deferred_work.policy_passes.remove(&namespace);
        let passes = passes.expect("they exist as long as their job");
        let version = self.planned.version();
        let (mut cost, rest) = self.apply_policies_slice(namespace, passes, context);
        if self.planned.version() - version >= CHANGED_MANY {
            cost = cost.max(COST_PER_MS_MAX);
        }
        self.deferred_work.spent += cost;
        if let Some(rest) = rest {
            *self.deferred_work.policy_passes(namespace) = rest;
        }
    }

    /// Lets the messages of these queues expire, and starts their idle time; one slice at once. A queue
    /// that is used before its slice needs neither.
    pub(super) fn resume_queues(&mut self, mut queues: std::vec::IntoIter<QueueId>, now: Millis) {
        for id in queues.by_ref().take(RESUMED_MAX) {
            let shard = &mut self.shards[ShardId::LOG];
            let queue = shard.state.queue(id);
            if queue.is_some_and(|queue| queue.message_count() > 0) {
                shard.dispatch.mark_dirty(id, &shard.state);
            }
            if !self.idle_at.contains_key(&id) {
                self.watch_idle(id, now);
            }
        }
        if queues.len() > 0 {
            let rest = DeferredJob::Resume(queues);
            self.deferred_work.waiting.push_back(rest);
        }
    }

    /// Starts to free the bindings of deleted objects, if there are any.
    pub(super) fn sweep_orphans(&mut self) {
        let has_orphans = self.planned.has_orphans()
            || self.visible.has_orphans()
            || self.logged.as_ref().is_some_and(Topology::has_orphans);
        if has_orphans && !self.deferred_work.is_sweeping {
            self.deferred_work.is_sweeping = true;
            self.deferred_work.waiting.push_back(DeferredJob::Sweep);
        }
    }

    fn sweep_slice(&mut self) {
        self.deferred_work.spent += 2 * SWEPT_MAX * SWEEP_COST;
        self.planned.sweep(SWEPT_MAX);
        self.visible.sweep(SWEPT_MAX);
        if let Some(logged) = &mut self.logged {
            self.deferred_work.spent += SWEPT_MAX * SWEEP_COST;
            logged.sweep(SWEPT_MAX);
        }
        self.deferred_work.is_sweeping = false;
        self.sweep_orphans();
    }

    fn settle_slice(
        &mut self,
        mut settlement: DeferredSettlement,
        most: usize,
        context: &mut BatchContext<'_>,
    ) {
        let rest = settlement.positions.len().saturating_sub(most);
        let count = settlement.positions.len() - rest;
        let part: Vec<_> = settlement.positions.drain(..count).collect();
        self.deferred_work.spent += 1 + part.len() / SETTLED_PER_COST;
        let DeferredSettlement {
            session,
            queue,
            ref outcome,
            ..
        } = settlement;
        self.settle(session, queue, &part, outcome, context);
        if rest > 0 {
            return self
                .deferred_work
                .waiting
                .push_back(DeferredJob::Settle(settlement));
        }
        if outcome.requeues() {
            let shard = self.shard(queue);
            shard.dispatch.resume_queue(queue, &shard.state);
        }
        let mut commands = self
            .deferred_work
            .deferred_commands
            .remove(&session)
            .unwrap_or_default();
        while let Some(command) = commands.pop_front() {
            self.execute(session, command, context);
            self.take_facts(context);
            if let Some(behind) = self.deferred_work.deferred_commands.get_mut(&session) {
                behind.append(&mut commands);
            }
        }
    }

    /// Runs one slice of ending a session: first its consumers, then its deliveries, then its
    /// queues and addresses.
    fn end_session_slice(
        &mut self,
        session: SessionId,
        token: Option<Token>,
        context: &mut BatchContext<'_>,
    ) {
        let mut has_more = false;
        for shard in ShardId::ALL {
            let settled_max = self.deferred_work.settled_max;
            let shard = &mut self.shards[shard];
            let ended = shard
                .dispatch
                .end_session(session, COST_MAX, settled_max, &shard.state);
            self.deferred_work.spent += ended.cost;
            for queue in ended.idle {
                self.delete_unused(queue, session, context);
            }
            if let Some((queue, held)) = ended.held {
                self.defer_settlement(session, queue, held, DeliveryOutcome::Release);
                let behind = self
                    .deferred_work
                    .deferred_commands
                    .entry(session)
                    .or_default();
                return behind.push_back(Command::End { token });
            }
            has_more |= ended.has_more;
        }
        if !has_more {
            let owned: Vec<_> = self.planned.owned_by(session).take(OWNED_MAX).collect();
            self.deferred_work.spent += owned.len() * DELETE_COST;
            for target in owned {
                if let BindingTarget::Queue(queue) = target {
                    self.report_auto_delete(queue, session, context);
                }
            }
            let change = TopologyChange::EndSession {
                session,
                at_most: OWNED_MAX,
            };
            self.delete_left_by(session, NamespaceId::DEFAULT, &change, context);
            has_more = self.planned.owned_by(session).next().is_some();
        }
        if has_more {
            self.deferred_work
                .waiting
                .push_back(DeferredJob::End(session, token));
            return;
        }
        self.shards[ShardId::LOG]
            .dispatch
            .dismissals
            .session_ended(session);
        if let Some(token) = token {
            self.barrier_after_removals(session, token, context);
        }
    }

    /// Starts to remove the objects of a deleted namespace.
    pub(super) fn empty_namespace(&mut self, id: NamespaceId) {
        self.deferred_work
            .waiting
            .push_back(DeferredJob::EmptyNamespace(id));
    }

    fn empty_namespace_slice(&mut self, id: NamespaceId, context: &mut BatchContext<'_>) {
        self.deferred_work.spent += OWNED_MAX * DELETE_COST;
        let change = TopologyChange::EmptyNamespace {
            id,
            at_most: OWNED_MAX,
        };
        // Removing its objects is never refused.
        let _ = self.change(id, &change, context);
        if self.planned.namespace_by_id(id).is_some() {
            self.empty_namespace(id);
        }
    }

    /// A queue has lost its last consumer. If it is auto-delete, deletes it after its dead letters.
    fn delete_unused(&mut self, id: QueueId, session: SessionId, context: &mut BatchContext<'_>) {
        let queue = self.planned.queue_by_id(id);
        if queue.is_some_and(|queue| queue.spec.ends_with_consumers())
            && !self.spares(id, session)
            && self.is_forwarding_from(id)
        {
            let next = AfterRemovals::DeleteUnused(id);
            return self.run_after_removals(session, Token(0), next, context);
        }
        self.delete_if_unused(id, session, context);
    }

    /// Deletes an auto-delete queue that lost its last consumer, unless it has a new one.
    pub(super) fn delete_if_unused(
        &mut self,
        id: QueueId,
        session: SessionId,
        context: &mut BatchContext<'_>,
    ) {
        let Some(queue) = self.planned.queue_by_id(id).cloned() else {
            return;
        };
        let shard = self.shard(id);
        let status = shard.dispatch.status(id, &shard.state);
        if !queue.spec.ends_with_consumers() || self.spares(id, session) {
            self.watch_idle(id, context.now);
        } else if status.is_none_or(|status| status.consumers == 0) {
            self.deferred_work.spent += DELETE_COST;
            self.report_auto_delete(id, session, context);
            self.note_auto_delete(id, session);
            let (namespace, name) = (queue.spec.namespace, queue.spec.name.clone());
            self.delete_left_by(
                session,
                namespace,
                &TopologyChange::DeleteQueue { name },
                context,
            );
        }
    }

    /// Reports that a queue is deleted, if it has messages.
    fn report_auto_delete(
        &mut self,
        queue: QueueId,
        session: SessionId,
        context: &mut BatchContext<'_>,
    ) {
        let messages = self.status_for_deletion(queue).lost_with_queue();
        if messages > 0 {
            let (by, action) = (Some(session), ReportedAction::AutoDelete);
            self.report_deletion(by, queue, messages, action, context.effects);
        }
    }
}
