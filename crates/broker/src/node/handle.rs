//! Executes command batches: decides about every command in order and creates the log entries.

use super::Node;
use super::batch_context::{BatchContext, BatchTransaction, ShardWrites};
use super::branches::preparation_of;
use super::pending_barriers::AfterRemovals;
use super::queues::no_queue;
use crate::band::Frontier;
use crate::command_batch::{Command, CommandBatch, DeliveryOutcome, MessageCopies, Positions};
use crate::dispatch::{DemandWatch, PendingGet};
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Effects, Event, Records, ReportedAction, ReportedChange};
use crate::id::{Millis, PartitionId, Position, QueueId, SessionId, ShardId, Token};
use crate::refusal::Refusal;
use crate::shard_state::{Fact, TransactionDecision};
use crate::topology::{TopologyAnswer, TopologyChange};

impl Node {
    /// Executes all commands of a batch. The log entries in `effects` must be appended immediately
    /// and in order. `records` shows the properties of messages.
    pub fn handle(
        &mut self,
        batch: CommandBatch,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        self.flush_republished(now, effects);
        self.shards[ShardId::LOG].await_skipped();
        self.note_congesting(&batch);
        self.note_floods(&batch);
        let CommandBatch {
            commands, batches, ..
        } = batch;
        let mut context = BatchContext {
            writes: batches.map(ShardWrites::new),
            transaction: None,
            records,
            effects,
            now,
        };
        while let Some((session, token, next)) = self.pending_barriers.pop(&self.shards) {
            self.continue_with(session, token, next, &mut context);
        }
        self.run_deferred(&mut context);
        self.take_facts(&mut context);
        let mut commands = commands.into_iter();
        while let Some((session, command)) = commands.next() {
            if let Some(refusal) = self.refusal_of(&command, commands.as_slice(), &mut context) {
                self.refuse(session, command, refusal, &mut commands, &mut context);
                continue;
            }
            if matches!(command, Command::Begin) {
                self.finish_settlement(session, &mut context);
                self.make_room_for_transaction(&mut context);
            }
            // A transaction can have commands of several sessions.
            if context.transaction.is_none() && self.must_wait(session, &command) {
                self.defer_command(session, command);
                continue;
            }
            self.execute(session, command, &mut context);
            self.take_facts(&mut context);
            if context.transaction.is_none() {
                self.run_deferred(&mut context);
            }
        }
        assert!(
            context.transaction.is_none(),
            "a transaction ends in its command batch"
        );
        self.serve_takes(&mut context);
        for shard in self.shards.values_mut() {
            context.writes[shard.id].flush(shard, now, context.effects);
        }
    }

    /// Why a publish or a whole transaction is refused. `rest` has the commands that follow.
    fn refusal_of(
        &mut self,
        command: &Command,
        rest: &[(SessionId, Command)],
        context: &mut BatchContext<'_>,
    ) -> Option<Refusal> {
        if matches!(command, Command::Begin)
            && let Some(preparation) = preparation_of(rest)
        {
            match self.admit_branch(preparation, rest) {
                Ok(true) => {}
                Ok(false) => return None,
                Err(refusal) => return Some(refusal),
            }
        }
        if matches!(command, Command::BeginTooLarge) {
            Some(MessageCopies::refusal())
        } else if self.disk_full && self.needs_disk(command, rest) {
            Some(Refusal::DiskFull)
        } else if matches!(command, Command::Begin) && self.may_refuse() {
            self.refusal_of_transaction(rest, context)
        } else {
            None
        }
    }

    /// Moves the facts of dispatch into the log entries under construction.
    pub(super) fn take_facts(&mut self, context: &mut BatchContext<'_>) {
        let shards = self.shards.values_mut();
        for shard in shards.filter(|shard| shard.dispatch.has_facts()) {
            let (facts, must_sync) = shard.dispatch.take_facts();
            context.writes[shard.id].draft.must_sync |= must_sync;
            facts.for_each(|fact| context.fact(shard.id, fact));
        }
    }

    pub(super) fn execute(
        &mut self,
        session: SessionId,
        command: Command,
        context: &mut BatchContext<'_>,
    ) {
        match command {
            Command::Publish {
                token,
                copies,
                producer,
                if_deleted,
            } => self.publish(session, token, copies, producer, if_deleted, context),
            Command::PublishTooLarge { token } => match token {
                Some(token) => context.answer(session, token, Err(MessageCopies::refusal())),
                None => self.count_drops(DropReason::Refused, 1),
            },
            Command::BeginTooLarge => unreachable!("the transaction was refused"),
            Command::Barrier { token } => self.barrier_after_removals(session, token, context),
            Command::Begin => context.transaction = Some(BatchTransaction::default()),
            Command::Commit { token } => self.commit(session, token, context),
            Command::Branch(command) => self.execute_branch(session, *command, context),
            Command::Change {
                token,
                namespace,
                change,
                requester,
                creator,
            } => {
                let is_temporary = self.is_temporary(namespace, &change);
                let replaced_user = match &*change {
                    TopologyChange::SetUser(spec) => self.planned.user(&spec.name).cloned(),
                    _ => None,
                };
                let result = self.change_for(creator.as_ref(), namespace, &change, context);
                // Redeclaring a queue counts as a use.
                if let Ok(TopologyAnswer::QueueDeclared { id, .. }) = result {
                    self.watch_idle(id, context.now);
                }
                let sets_policies = change.sets_policies();
                context.effects.changes.push(ReportedChange {
                    session: Some(requester.unwrap_or(session)),
                    namespace,
                    action: ReportedAction::Change(*change),
                    is_temporary,
                    messages: 0,
                    replaced_user,
                    result: result.as_ref().map(|_| ()).map_err(Refusal::clone),
                });
                match result {
                    Ok(answer) if sets_policies => {
                        self.apply_policies(namespace, Some((session, token, answer)));
                    }
                    // Answered when the messages are copied.
                    Ok(answer) if self.copy_history(session, token, answer) => {}
                    result => {
                        let result = result.map(CommandAnswer::Topology);
                        context.answer_when_applied(session, token, result);
                    }
                }
            }
            Command::DeleteQueue {
                token,
                namespace,
                name,
                condition,
            } if condition.if_empty || self.is_forwarding_from_named(namespace, &name) => {
                self.run_after_removals(
                    session,
                    token,
                    AfterRemovals::DeleteQueue {
                        namespace,
                        name,
                        condition,
                    },
                    context,
                );
            }
            Command::DeleteQueue {
                token,
                namespace,
                name,
                condition,
            } => self.delete_on_request(session, token, namespace, name, condition, context),
            Command::Purge { token, queue } => {
                let messages = self.purge(queue);
                self.take_facts(context);
                let (by, action) = (Some(session), ReportedAction::Purge);
                self.report_deletion(by, queue, messages, action, context.effects);
                context.answer_when_applied(session, token, Ok(CommandAnswer::Purged { messages }));
                context.log_draft().must_sync = true;
            }
            Command::Status { token, queue } => {
                self.watch_idle(queue, context.now);
                let shard = self.shard(queue);
                let status = shard.dispatch.status(queue, &shard.state);
                let result = status.map(CommandAnswer::Status).ok_or_else(no_queue);
                context.answer(session, token, result);
            }
            Command::Measure { token, queue } => {
                let result = self.measure(queue).ok_or_else(no_queue);
                context.answer(session, token, result);
            }
            Command::AwaitDemand {
                token,
                queue,
                has_demand,
            } => {
                let watch = DemandWatch {
                    session,
                    token,
                    has_demand,
                };
                let shard = self.shard(queue);
                if !shard.dispatch.await_demand(queue, watch, &shard.state) {
                    context.answer(session, token, Err(no_queue()));
                }
            }
            Command::WatchJobs { token, namespace } => {
                self.job_watcher = Some((session, token, namespace));
            }
            Command::GuardJobs(guard) => self.job_guard = Some(guard),
            Command::WatchRemovals(namespace) => {
                self.removal_watcher = namespace.map(|namespace| (session, namespace));
            }
            Command::Attach {
                token,
                consumer,
                queue,
                options,
            } => {
                // Browsing is no use: else operators who look at a queue would keep it.
                let is_use = !options.ack_mode.browses();
                let result = self.attach(session, consumer, queue, options);
                if is_use {
                    self.watch_idle(queue, context.now);
                }
                context.answer(session, token, result);
            }
            Command::Detach { token, consumer } => {
                let idle = self
                    .shards
                    .values_mut()
                    .find_map(|shard| shard.dispatch.detach(consumer, &shard.state));
                self.detached(idle, session, token, context);
            }
            Command::Credit { consumer, credit } => {
                for shard in self.shards.values_mut() {
                    shard.dispatch.credit(consumer, credit, &shard.state);
                }
            }
            Command::Fetch { consumer, count } => {
                for shard in self.shards.values_mut() {
                    shard.dispatch.fetch(consumer, count, &shard.state);
                }
            }
            Command::Get {
                token,
                queue,
                holder,
                ack_mode: mode,
                ack_timeout_ms,
            } => {
                self.watch_idle(queue, context.now);
                let shard = self.shard(queue);
                let get = PendingGet {
                    session,
                    token,
                    mode,
                    holder,
                    ack_timeout_ms,
                    scan: Frontier::default(),
                    after_returns: 0,
                };
                if !shard.dispatch.get(queue, get, &shard.state) {
                    let got = Event::Got {
                        session,
                        token,
                        delivery: None,
                        ready: 0,
                    };
                    context.effects.events.push(got);
                }
            }
            Command::Settle {
                queue,
                positions,
                outcome,
            } => match positions {
                Positions::Many(positions)
                    if context.transaction.is_none() && self.needs_slicing(&positions) =>
                {
                    self.defer_settlement(session, queue, positions, outcome);
                }
                positions => self.settle(session, queue, positions.as_slice(), &outcome, context),
            },
            Command::Read { token, read } => self.reads().read(session, token, read),
            Command::Find { token, message } => {
                let applied = self.shards[ShardId::LOG].state.applied();
                let stored = message.index().0 > 0 && message.index() <= applied;
                if message.shard() == ShardId::LOG && stored {
                    self.reads().find(session, token, message);
                } else {
                    context.answer(session, token, Err(Refusal::NoMessage));
                }
            }
            Command::Locate { token, message } => {
                self.reads().locate(session, token, message);
            }
            Command::ListDelayed {
                token,
                from,
                messages_max,
            } => self
                .reads()
                .list_delayed(session, token, from, messages_max),
            Command::ScanDelayed {
                token,
                selection,
                action,
            } => {
                if let Err(refusal) = self.request_scan(session, token, *selection, *action) {
                    context.answer(session, token, Err(refusal));
                }
            }
            Command::Recall { token, mark, user } => {
                self.recall((session, token), mark, user, context)
            }
            Command::Search { token, search } => {
                let shard = &mut self.shards[ShardId::LOG];
                let reads = &mut shard.dispatch.reads;
                reads.search(session, token, search, &shard.state);
            }
            Command::Bounds { token, partition } => {
                self.reads().request_bounds(session, token, partition);
            }
            Command::StartPartition {
                token,
                partition,
                at,
            } => self.start_partition((session, token), partition, at, context),
            Command::OffsetAt {
                token,
                partition,
                time,
                boundary: side,
            } => {
                let shard = &mut self.shards[ShardId::LOG];
                let reads = &mut shard.dispatch.reads;
                reads.offset_at(session, token, partition, time, side, &shard.state);
            }
            Command::Cursor {
                token,
                group,
                partition,
            } => {
                let cursor = self.shards[ShardId::LOG].cursor(group, partition);
                context.answer(session, token, Ok(CommandAnswer::Offset(cursor)));
            }
            Command::Lease(command) => self.execute_lease(session, *command, context),
            Command::ListCursors { token, after } => {
                let cursors = self.shards[ShardId::LOG].list_cursors(after);
                context.answer(session, token, Ok(CommandAnswer::Cursors(cursors)));
            }
            Command::OldestTime { token } => {
                let partitions = self.shards[ShardId::LOG].state.partitions_after(None);
                let times = partitions.filter_map(|(_, pages)| pages.first_time());
                context.answer(session, token, Ok(CommandAnswer::OldestTime(times.min())));
            }
            Command::Bookmark(change) => self.log_bookmark(change, context),
            Command::ReadBookmark { token, owner } => {
                self.read_bookmark(session, token, &owner, context);
            }
            Command::CountDrop(reason) => self.count_drops(reason, 1),
            Command::SetCursor {
                group,
                partition,
                offset,
            } => {
                if !self.has_partition(partition) {
                    return;
                }
                let fact = Fact::Cursor {
                    group,
                    partition,
                    offset,
                };
                // In a transaction, the cursor is valid only after the commit.
                if context.transaction.is_none() {
                    self.shards[ShardId::LOG].set_cursor(group, partition, offset);
                }
                context.fact(ShardId::LOG, fact);
            }
            Command::Pause => {
                for shard in self.shards.values_mut() {
                    shard.dispatch.pause_session(session);
                }
            }
            Command::Resume => {
                for shard in self.shards.values_mut() {
                    shard.dispatch.resume_session(session, &shard.state);
                }
            }
            Command::End { token } => {
                self.paced.ended(session);
                self.end_session(session, token);
            }
        }
    }

    fn commit(&mut self, session: SessionId, token: Token, context: &mut BatchContext<'_>) {
        let transaction = context
            .transaction
            .take()
            .expect("a commit follows a begin");
        if transaction.branch.is_some() {
            return self.prepare_branch((session, token), transaction, context);
        }
        let ShardWrites {
            draft, producers, ..
        } = &mut context.writes[ShardId::LOG];
        producers.extend(transaction.producers);
        for fact in transaction.facts {
            if let Fact::Cursor {
                group,
                partition,
                offset,
            } = &fact
            {
                self.shards[ShardId::LOG].set_cursor(*group, *partition, *offset);
            }
            draft.fact(fact);
        }
        if let Some(transaction) = transaction.prepared {
            draft.fact(Fact::Decided {
                transaction,
                decision: TransactionDecision::Commit,
            });
            // This shard is the only participant, so the transaction is finished with this log
            // entry.
            draft.fact(Fact::Finished { transaction });
        }
        draft.must_sync = true;
        draft.needs_entry |= !draft.facts.is_empty();
        for (session, token) in transaction.waiting {
            draft.done.push((session, token, Ok(CommandAnswer::Done)));
        }
        let is_ready = !transaction.has_removals
            || self
                .pending_barriers
                .keep(session, token, AfterRemovals::Answer, &self.shards)
                .is_some();
        if is_ready {
            context.answer_when_applied(session, token, Ok(CommandAnswer::Done));
        }
    }

    pub(super) fn settle(
        &mut self,
        session: SessionId,
        queue: QueueId,
        positions: &[Position],
        outcome: &DeliveryOutcome,
        context: &mut BatchContext<'_>,
    ) {
        let shard = self.shard(queue);
        shard
            .dispatch
            .settle(session, queue, positions, outcome, &shard.state);
        // Messages without a target are settled in this batch.
        for removal in shard.dispatch.take_removals() {
            if self.needs_record(&removal) {
                if let Some(transaction) = &mut context.transaction {
                    transaction.has_removals = true;
                }
                self.pending_removals.extend([removal]);
                continue;
            }
            self.count_without_target(&removal);
            let shard = self.shard(queue);
            shard.dispatch.removal_decided(&removal);
            shard.dispatch.settle_now(&removal, removal.reason.reason());
        }
    }

    /// Answers when all earlier commands are executed and durable.
    pub(super) fn barrier_after_removals(
        &mut self,
        session: SessionId,
        token: Token,
        context: &mut BatchContext<'_>,
    ) {
        self.run_after_removals(session, token, AfterRemovals::Answer, context);
    }

    /// Continues with `next` when the targets of all earlier removals are decided.
    pub(super) fn run_after_removals(
        &mut self,
        session: SessionId,
        token: Token,
        next: AfterRemovals,
        context: &mut BatchContext<'_>,
    ) {
        let next = self
            .pending_barriers
            .keep(session, token, next, &self.shards);
        if let Some(next) = next {
            self.continue_with(session, token, next, context);
        }
    }

    fn continue_with(
        &mut self,
        session: SessionId,
        token: Token,
        next: AfterRemovals,
        context: &mut BatchContext<'_>,
    ) {
        match next {
            AfterRemovals::Answer => self.barrier_after_facts(session, token, context),
            AfterRemovals::DeleteQueue {
                namespace,
                name,
                condition,
            } => self.delete_on_request(session, token, namespace, name, condition, context),
            AfterRemovals::DeleteUnused(queue) => self.delete_if_unused(queue, session, context),
        }
    }

    /// Answers when all earlier decisions are durable.
    fn barrier_after_facts(
        &mut self,
        session: SessionId,
        token: Token,
        context: &mut BatchContext<'_>,
    ) {
        let draft = context.log_draft();
        draft.done.push((session, token, Ok(CommandAnswer::Done)));
        if !draft.facts.is_empty() || self.shards[ShardId::LOG].has_unsynced_entries() {
            draft.must_sync = true;
            draft.needs_entry = true;
        }
    }

    pub(super) fn has_partition(&self, partition: PartitionId) -> bool {
        self.planned
            .address_by_id(partition.address)
            .and_then(|address| address.spec.partitions_in(partition.broker_group()))
            .is_some_and(|partitions| partition.within_group() < partitions.count())
    }
}
