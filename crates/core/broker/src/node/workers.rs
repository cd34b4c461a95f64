//! Registers and ends [workers](crate::workers), and restores their sessions when a lead begins.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use super::batch_context::BatchContext;
use super::hand_offs::HandOffProgress;
use super::receipts::Receivers;
use crate::event::{CommandAnswer, Effects, Event};
use crate::hand_off::DeadHandOff;
use crate::id::{ConsumerId, Index, QueueId, ReactorId, SessionId, ShardId, Token};
use crate::shard_state::{HandOffFact, WorkerFact};
use crate::topology::TopologyChange;
use crate::workers::{PublishNotes, RegisteredWorker, WorkerCommand};

/// One slice looks at this many queues that may be abandoned.
const CHECKED_MAX: usize = 8;

#[derive(Default)]
pub(super) struct WorkerProgress {
    /// Their end is decided, and their removal is not.
    pub ending: BTreeSet<ReactorId>,
    /// See [`WorkerCommand::Distant`].
    pub distant: BTreeSet<ReactorId>,
    /// See [`WorkerCommand::Keep`].
    kept: BTreeSet<ReactorId>,
    pub hand_offs: HandOffProgress,
    pub receivers: Receivers,
    /// By the serial numbers of their removals.
    pub dead_hand_offs: BTreeMap<u64, DeadHandOff>,
    /// The last entry of earlier leads.
    inherited: Index,
    /// Other clients must wait until this entry is applied.
    resumed_at: Index,
}

/// Work for workers that waits for other jobs, or runs in slices.
pub(super) enum WorkerJob {
    /// Frees the id when the sessions have ended.
    Remove(ReactorId),
    Resume {
        answer: Option<(SessionId, Token)>,
        /// The auto-delete queues that end unless they have a consumer.
        unchecked: Vec<QueueId>,
    },
    Barrier(SessionId, Token),
}

impl Node {
    /// As of the last applied entry.
    pub fn workers(&self) -> &BTreeMap<ReactorId, RegisteredWorker> {
        &self.shards[ShardId::LOG].state.workers.registered
    }

    /// The notes of a [kept](WorkerCommand::Keep) worker, once its end is durable and its sessions are gone.
    pub fn final_notes(&self, worker: ReactorId) -> Option<&PublishNotes> {
        let is_over = self.workers.kept.contains(&worker) && !self.workers.ending.contains(&worker);
        Some(&self.workers().get(&worker).filter(|_| is_over)?.notes)
    }

    /// Whether front ends still see what the workers of an earlier lead may have left.
    pub(super) fn is_restoring_workers(&self) -> bool {
        self.applied() < self.workers.resumed_at
    }

    /// At the beginning of a lead.
    pub(super) fn restore_workers(&mut self) {
        let admits = self.admits_workers();
        let log = &mut self.shards[ShardId::LOG];
        if !admits && log.state.workers.is_empty() {
            return;
        }
        log.dispatch.is_suspended = admits;
        self.workers.resumed_at = Index(u64::MAX);
        self.workers.inherited = log.state.applied();
        for (id, queue) in &log.state.workers.temporary {
            self.temporary_targets.restore(*id, queue.since);
        }
        let found = self.workers().iter().map(|(id, it)| (*id, it.is_ended));
        for (worker, is_ended) in Vec::from_iter(found) {
            if is_ended {
                self.end_sessions_at(worker);
            } else if !admits {
                self.workers.ending.insert(worker);
                self.republisher.fact(WorkerFact::Ended(worker).into());
            }
        }
        if !admits {
            self.begin_resuming(None, Vec::new());
        }
    }

    #[cold]
    pub(super) fn execute_for_worker(
        &mut self,
        session: SessionId,
        command: WorkerCommand,
        context: &mut BatchContext<'_>,
    ) {
        match command {
            WorkerCommand::Register {
                token,
                worker,
                member,
            } => {
                if self.workers.kept.remove(&worker) {
                    context.fact(ShardId::LOG, WorkerFact::Removed(worker).into());
                }
                let fact = WorkerFact::Registered { worker, member };
                context.fact(ShardId::LOG, fact.into());
                context.answer_when_applied(session, token, Ok(CommandAnswer::Done));
            }
            WorkerCommand::Keep(worker) => {
                self.execute_for_worker(session, WorkerCommand::End(worker), context);
                self.workers.kept.insert(worker);
            }
            WorkerCommand::End(worker) => {
                self.workers.kept.remove(&worker);
                if self.workers.ending.insert(worker) {
                    context.fact(ShardId::LOG, WorkerFact::Ended(worker).into());
                }
            }
            WorkerCommand::Distant(worker) => _ = self.workers.distant.insert(worker),
            WorkerCommand::Hold(held) => {
                let shard = self.shard(held.queue);
                (shard.dispatch).restore_held(session, held, &shard.state, context.now);
            }
            WorkerCommand::Reattach {
                consumer,
                queue,
                options,
            } => match self.attach(session, consumer, queue, options, 0) {
                Ok(_) => self.note_attached(session, consumer, queue, context),
                Err(_) => (context.effects.events).push(Event::Cancelled { session, consumer }),
            },
            WorkerCommand::Resume { token, wanted } => {
                self.begin_resuming(Some((session, token)), wanted);
            }
            WorkerCommand::Barrier { token } => {
                self.defer_for_worker(WorkerJob::Barrier(session, token));
            }
            WorkerCommand::HandOff(command) => {
                if let Some(worker) = session.worker() {
                    self.execute_hand_off(worker, command, context);
                }
            }
        }
    }

    #[cold]
    pub(super) fn worker_fact_applied(
        &mut self,
        fact: &WorkerFact,
        index: Option<Index>,
        effects: &mut Effects,
    ) {
        match (fact, index) {
            (WorkerFact::LeadBegan, Some(index)) => self.watch_change(index, None),
            (WorkerFact::Ended(worker), _) => self.end_sessions_at(*worker),
            (WorkerFact::HandOff(HandOffFact::Late(receiver, late)), _) => {
                self.late_hand_off_committed(*receiver, late, effects);
            }
            _ => {}
        }
    }

    /// Their clients have not failed, so they are dismissed.
    fn end_sessions_at(&mut self, worker: ReactorId) {
        let shards = self.shards.values();
        let receivers = shards.flat_map(|it| it.dispatch.sessions_at(worker));
        for session in BTreeSet::from_iter(receivers.chain(self.planned.owners_at(worker))) {
            self.dismiss(session);
            self.end_session(session, None);
        }
        self.workers.ending.insert(worker);
        self.defer_for_worker(WorkerJob::Remove(worker));
    }

    fn begin_resuming(&mut self, answer: Option<(SessionId, Token)>, wanted: Vec<QueueId>) {
        let wanted = BTreeSet::from_iter(wanted);
        // Without a worker of the last lead, no connection has outlasted it. For clients, that is a restart.
        let is_restart = !self.workers().iter().any(|(id, it)| {
            it.since <= self.workers.inherited && !it.is_ended && !self.workers.ending.contains(id)
        });
        let temporary = self.shards[ShardId::LOG].state.workers.temporary.iter();
        let ending =
            temporary.filter(|(id, it)| is_restart || it.is_consumed && !wanted.contains(id));
        let unchecked = ending.map(|(id, _)| *id).collect();
        self.defer_for_worker(WorkerJob::Resume { answer, unchecked });
    }

    /// Returns the job if it must run again.
    pub(super) fn continue_for_worker(
        &mut self,
        mut job: WorkerJob,
        context: &mut BatchContext<'_>,
    ) -> Option<WorkerJob> {
        match &mut job {
            WorkerJob::Remove(worker) if self.is_ending_sessions_at(*worker) => return Some(job),
            WorkerJob::Remove(worker) => {
                self.workers.ending.remove(worker);
                self.workers.distant.remove(worker);
                self.end_hand_offs_of(*worker, context.effects);
                if !self.workers.kept.contains(worker) {
                    context.fact(ShardId::LOG, WorkerFact::Removed(*worker).into());
                }
            }
            WorkerJob::Resume { .. } if !self.workers.ending.is_empty() => return Some(job),
            WorkerJob::Resume { answer, unchecked } => {
                for queue in unchecked.split_off(unchecked.len().saturating_sub(CHECKED_MAX)) {
                    self.delete_if_unused(queue, SessionId::default(), context);
                }
                if !unchecked.is_empty() {
                    return Some(job);
                }
                let log = &mut self.shards[ShardId::LOG];
                log.dispatch.is_suspended = false;
                self.workers.resumed_at = log.upcoming();
                let draft = context.log_draft();
                (draft.needs_entry, draft.must_sync) = (true, true);
                if let Some((session, token)) = *answer {
                    context.answer_when_applied(session, token, Ok(CommandAnswer::Done));
                }
            }
            WorkerJob::Barrier(..) if self.is_settling() => return Some(job),
            WorkerJob::Barrier(session, token) => {
                self.barrier_after_removals(*session, *token, context);
            }
        }
        None
    }

    /// Lets a declaration ask for the log if its queue would be volatile, and the session of a worker may use it.
    /// Returns whether it does.
    pub(super) fn log_temporary(&self, session: SessionId, change: &mut TopologyChange) -> bool {
        let TopologyChange::DeclareQueue(spec) = change else {
            return false;
        };
        let is_private = std::mem::take(&mut spec.ends_with_lead) || spec.owner.is_some();
        spec.granted_durable = (session.worker().is_some() || !is_private)
            && self.admits_workers()
            && self.planned.would_be_volatile(spec);
        spec.granted_durable
    }

    /// Whether a queue is logged only so that it outlasts a lead. Otherwise it ends as a volatile one does.
    pub(super) fn is_logged_temporary(&self, id: QueueId) -> bool {
        let workers = &self.shards[ShardId::LOG].state.workers;
        workers.temporary.contains_key(&id)
            || (self.planned.queue_by_id(id)).is_some_and(|it| it.spec.owner.is_some())
    }

    /// In a lead that admits workers.
    pub(super) fn answer_attached(
        &mut self,
        (session, token): (SessionId, Token),
        consumer: ConsumerId,
        queue: QueueId,
        context: &mut BatchContext<'_>,
    ) {
        let shard = self.shard(queue);
        let answer = match session.worker().is_some() && shard.state.is_stream(queue) {
            true => CommandAnswer::Offset(shard.dispatch.relative_start(consumer, context.now)),
            false => CommandAnswer::Done,
        };
        context.answer(session, token, Ok(answer));
        self.note_attached(session, consumer, queue, context);
    }

    fn note_attached(
        &mut self,
        session: SessionId,
        consumer: ConsumerId,
        queue: QueueId,
        context: &mut BatchContext<'_>,
    ) {
        let known = self.planned.queue_by_id(queue);
        let is_auto_delete = known.is_some_and(|it| it.spec.auto_delete && it.spec.owner.is_none());
        let shard = self.shard(queue);
        if session.worker().is_some() {
            shard.dispatch.watch_active(consumer, context.effects);
        }
        let temporary = shard.state.workers.temporary.get(&queue);
        if is_auto_delete
            && temporary.is_some_and(|it| !it.is_consumed)
            && !shard.dispatch.is_browser(consumer)
        {
            context.fact(ShardId::LOG, WorkerFact::Consumed(queue).into());
        }
    }
}
