//! The table of commands, and the commands that have no module of their own.

use std::sync::Arc;

use super::Node;
use super::batch_context::{BatchContext, BatchTransaction};
use super::change_reports::is_temporary;
use super::pending_barriers::AfterRemovals;
use super::publish::DecidedPublish;
use super::queues::no_queue;
use crate::band::Frontier;
use crate::command_batch::{
    AckMode, Command, ConsumerOptions, DeleteCondition, MessageCopies, Positions,
};
use crate::dispatch::{DemandWatch, Dispatch, PendingGet};
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Event, QueueStatus, ReportedAction, ReportedChange};
use crate::id::{
    ConsumerGroupId, ConsumerId, MessageRef, Millis, NamespaceId, PartitionId, Position, QueueId,
    SessionId, ShardId, Token,
};
use crate::refusal::Refusal;
use crate::shard_state::{Fact, ShardState, WorkerFact};
use crate::topology::{TopologyAnswer, TopologyChange};

impl Node {
    // Formatted as a table: rustfmt would give each field a line.
    #[rustfmt::skip]
    pub(super) fn execute(&mut self, session: SessionId, command: Command, cx: &mut BatchContext<'_>) {
        use Command::*;
        match command {
            // Publishing and transactions.
            Publish { token, omits_confirm, copies, producer, if_deleted, extras } => {
                let has_extras = extras.is_some();
                let publish =
                    DecidedPublish { session, token, omits_confirm, copies, producer, if_deleted, has_extras };
                let is_recorded = self.recorder.is_on()
                    && extras.as_ref().is_none_or(|it| it.is_for_message())
                    && self.record_publish(session, copies, cx);
                match extras {
                    None => self.publish(publish, cx),
                    Some(extras) => self.publish_with_extras(publish, *extras, cx),
                }
                if is_recorded {
                    self.record_routed(copies, cx);
                }
                if !self.retained.targets.is_empty() {
                    self.note_newer_message(copies, cx);
                }
            }
            Unrouted(record) => self.record_unrouted(session, &record, cx),
            Dropped(dropped) => self.unroutable.note(dropped, cx.now),
            PublishTooLarge { token: Some(token) } => cx.answer(session, token, Err(MessageCopies::refusal())),
            PublishTooLarge { token: None } => self.count_drops(DropReason::Refused, 1),
            BeginTooLarge => unreachable!("the transaction was refused"),
            Barrier { token } => self.barrier_after_removals(session, token, cx),
            Begin => cx.transaction = Some(BatchTransaction::default()),
            Commit { token } => self.commit(session, token, cx),
            Branch(command) => self.execute_branch(session, *command, cx),

            // Queues and the topology.
            Change { token, namespace, change, requester, creator } =>
                self.execute_change(session, token, namespace, change, requester, creator, cx),
            ChangeAll { token, namespace, changes, creator } =>
                self.change_all((session, token), namespace, changes, creator, cx),
            DeclareSeries { token, namespace, steps, creator } =>
                self.declare_series((session, token), namespace, steps, creator, cx),
            DeleteQueue { token, namespace, name, condition } =>
                self.execute_deletion(session, token, namespace, name, condition, cx),
            Purge { token, queue } => self.execute_purge(session, token, queue, cx),
            Status { token, queue } =>
                cx.answer(session, token, self.status_as_use(queue, cx.now).map(CommandAnswer::Status)),
            Measure { token, queue } => cx.answer(session, token, self.measure(queue).ok_or_else(no_queue)),
            AwaitDemand { token, queue, has_demand } =>
                self.await_demand(queue, DemandWatch { session, token, has_demand }, cx),
            WatchRemovals { namespace, is_on: true } => _ = self.removal_watchers.insert(namespace, session),
            WatchRemovals { namespace, is_on: false } => _ = self.removal_watchers.remove(&namespace),
            WatchJobs { token } => self.job_watcher = Some((session, token)),
            GuardJobs(guard) => self.job_guard = Some(guard),

            // Consumers.
            Attach { token, consumer, queue, options } =>
                self.execute_attach(session, token, consumer, queue, options, cx),
            Detach { token, consumer } => self.execute_detach(session, token, consumer, cx),
            Credit { consumer, credit } => self.in_all_shards(|it, state| it.credit(consumer, credit, state)),
            Fetch { consumer, count } => self.in_all_shards(|it, state| it.fetch(consumer, count, state)),
            Drain { token, consumer } => self.in_all_shards(|it, state| it.drain(consumer, token, state, cx.effects)),
            WatchActive { consumer } => self.in_all_shards(|it, _| it.watch_active(consumer, cx.effects)),
            Get { token, queue, holder, ack_mode, ack_timeout_ms } =>
                self.execute_get(session, token, queue, holder, ack_mode, ack_timeout_ms, cx),
            Settle { queue, positions, outcome } => match positions {
                Positions::Many(positions) if cx.transaction.is_none() && self.needs_slicing(&positions) =>
                    self.defer_settlement(session, queue, positions, outcome),
                positions => self.settle(session, queue, positions.as_slice(), &outcome, cx),
            },
            Stream(command) => self.execute_stream(session, *command, cx),

            // Partitions and their cursors.
            Read { token, read } => self.reads().read(session, token, read),
            Bounds { token, partition } => self.reads().request_bounds(session, token, partition),
            StartPartition { token, partition, at } => self.start_partition((session, token), partition, at, cx),
            SkipOffsets { token, owner, to } => self.skip_offsets((session, token), owner, to, cx),
            OffsetAt { token, partition, time, boundary } =>
                self.in_log_shard(|it, state| it.reads.offset_at(session, token, partition, time, boundary, state)),
            Cursor { token, group, partition } => {
                let cursor = self.shards[ShardId::LOG].cursor(group, partition);
                cx.answer(session, token, Ok(CommandAnswer::Offset(cursor)));
            }
            SetCursor { group, partition, offset } => self.log_cursor(group, partition, offset, cx),
            ListCursors { token, after } =>
                cx.answer(session, token, Ok(CommandAnswer::Cursors(self.shards[ShardId::LOG].list_cursors(after)))),
            Lease(command) => self.execute_lease(session, *command, cx),
            Figures { token } => cx.answer(session, token, Ok(self.figures(cx.now))),

            // Stored and delayed messages.
            Find { token, message } if self.is_logged(message) => self.reads().find(session, token, message),
            Find { token, message: _ } => cx.answer(session, token, Err(Refusal::NoMessage)),
            Locate { token, message } => self.reads().locate(session, token, message),
            Search { token, search } => self.in_log_shard(|it, state| it.reads.search(session, token, search, state)),
            ListDelayed { token, from, messages_max } => self.reads().list_delayed(session, token, from, messages_max),
            ListIdentities { token, holder, from } => self.reads().list_identities(session, token, holder, from),
            ScanDelayed { token, selection, action } => self.request_scan(session, token, *selection, *action)
                .unwrap_or_else(|refusal| cx.answer(session, token, Err(refusal))),
            Recall { token, mark, user } => self.recall((session, token), mark, user, cx),
            Retained(command) => self.execute_retained(session, *command, cx),
            QueueHistory { token, command } => self.execute_history((session, token), *command, cx),

            // Bookmarks, counters and the session.
            Bookmark(change) => self.log_bookmark(change, cx),
            ReadBookmark { token, owner } => self.read_bookmark(session, token, &owner, cx),
            SetQueueBookmarks { token, reply, change, accepted } =>
                self.set_bookmarks((session, token), reply, *change, &accepted, cx),
            ReadQueueBookmarks { token, queue, query } => self.read_bookmarks((session, token), queue, query, cx),
            Worker(command) => self.execute_for_worker(session, *command, cx),
            Redelivered { queue, position } => {
                let shard = self.shard(queue);
                shard.dispatch.redelivered_by_client(session, (queue, position), &shard.state, cx.now);
            }
            CountDrop(reason) => self.count_drops(reason, 1),
            Pause => self.in_all_shards(|it, _| it.pause_session(session)),
            Resume => self.in_all_shards(|it, state| it.resume_session(session, state)),
            Dismiss => self.dismiss(session),
            DismissAll => self.in_log_shard(|it, _| it.dismissals.add_all()),
            End { token } => {
                if self.recorder.is_on() {
                    self.record_end(session);
                }
                self.paced.ended(session);
                self.stored_memory.backlogs.session_ended(session);
                self.end_session(session, token);
            }
        }
    }

    fn in_all_shards(&mut self, mut act: impl FnMut(&mut Dispatch, &ShardState)) {
        for shard in self.shards.values_mut() {
            act(&mut shard.dispatch, &shard.state);
        }
    }

    fn in_log_shard(&mut self, act: impl FnOnce(&mut Dispatch, &ShardState)) {
        let shard = &mut self.shards[ShardId::LOG];
        act(&mut shard.dispatch, &shard.state);
    }

    fn execute_change(
        &mut self,
        session: SessionId,
        token: Token,
        namespace: NamespaceId,
        change: Box<TopologyChange>,
        requester: Option<SessionId>,
        creator: Option<Arc<str>>,
        cx: &mut BatchContext<'_>,
    ) {
        let sets_policies = change.sets_policies();
        match self.decide_change(session, namespace, change, requester, creator, cx) {
            Ok(answer) if sets_policies => {
                self.apply_policies(namespace, Some((session, token, answer)));
            }
            // Answered when the messages are copied.
            Ok(answer) if self.copy_history(Some((session, token)), answer) => {}
            result => cx.answer_when_applied(session, token, result.map(CommandAnswer::Topology)),
        }
    }

    /// Decides and reports the change of a session.
    pub(super) fn decide_change(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        mut change: Box<TopologyChange>,
        requester: Option<SessionId>,
        creator: Option<Arc<str>>,
        cx: &mut BatchContext<'_>,
    ) -> Result<TopologyAnswer, Refusal> {
        let outlasts_lead = self.log_temporary(session, &mut change);
        let is_temporary = is_temporary(self.planned.scope(namespace), &change);
        let replaced_user = match &*change {
            TopologyChange::SetUser(spec) => self.planned.user(&spec.name).cloned(),
            _ => None,
        };
        let author = self.author(requester.unwrap_or(session), namespace, creator);
        let result = self.change_for(Some(&author), namespace, &change, cx);
        // Redeclaring a queue counts as a use.
        if let Ok(TopologyAnswer::QueueDeclared { id, created }) = result {
            self.watch_idle(id, cx.now);
            if outlasts_lead && created {
                cx.fact(ShardId::LOG, WorkerFact::Temporary(id).into());
            }
        }
        cx.effects.changes.push(ReportedChange {
            session: Some(requester.unwrap_or(session)),
            namespace,
            action: ReportedAction::Change(*change),
            is_temporary,
            messages: 0,
            replaced_user,
            result: result.as_ref().map(|_| ()).map_err(Refusal::clone),
        });
        result
    }

    fn execute_deletion(
        &mut self,
        session: SessionId,
        token: Token,
        namespace: NamespaceId,
        name: Arc<str>,
        condition: DeleteCondition,
        cx: &mut BatchContext<'_>,
    ) {
        if condition.if_empty || self.is_forwarding_from_named(namespace, &name) {
            let next = AfterRemovals::DeleteQueue {
                namespace,
                name,
                condition,
            };
            self.run_after_removals(session, token, next, cx);
        } else {
            self.delete_on_request(session, token, namespace, name, condition, cx);
        }
    }

    fn execute_purge(
        &mut self,
        session: SessionId,
        token: Token,
        queue: QueueId,
        cx: &mut BatchContext<'_>,
    ) {
        let messages = self.purge(queue) + self.delayed_for(queue).messages;
        self.take_facts(cx);
        self.purge_delayed(queue, cx);
        let (by, action) = (Some(session), ReportedAction::Purge);
        self.report_deletion(by, queue, messages, action, cx.effects);
        cx.answer_when_applied(session, token, Ok(CommandAnswer::Purged { messages }));
        cx.log_draft().must_sync = true;
    }

    /// Also restarts the idle limit of the queue.
    pub(super) fn status_as_use(
        &mut self,
        queue: QueueId,
        now: Millis,
    ) -> Result<QueueStatus, Refusal> {
        self.watch_idle(queue, now);
        let shard = self.shard(queue);
        let status = shard.dispatch.status(queue, &shard.state);
        status.ok_or_else(no_queue)
    }

    fn await_demand(&mut self, queue: QueueId, watch: DemandWatch, cx: &mut BatchContext<'_>) {
        let (session, token, shard) = (watch.session, watch.token, self.shard(queue));
        if !shard.dispatch.await_demand(queue, watch, &shard.state) {
            cx.answer(session, token, Err(no_queue()));
        }
    }

    fn execute_attach(
        &mut self,
        session: SessionId,
        token: Token,
        consumer: ConsumerId,
        queue: QueueId,
        options: ConsumerOptions,
        cx: &mut BatchContext<'_>,
    ) {
        // Browsing does not count as a use, or an operator who looks at an idle queue would keep it.
        let is_use = !options.ack_mode.browses();
        let result = self.attach(session, consumer, queue, options, 0);
        if is_use {
            self.watch_idle(queue, cx.now);
        }
        if result.is_ok() && self.admits_workers() {
            return self.answer_attached((session, token), consumer, queue, cx);
        }
        cx.answer(session, token, result);
    }

    fn execute_detach(
        &mut self,
        session: SessionId,
        token: Token,
        consumer: ConsumerId,
        cx: &mut BatchContext<'_>,
    ) {
        let idle =
            (self.shards.values_mut()).find_map(|it| it.dispatch.detach(consumer, &it.state));
        self.detached(idle, session, token, cx);
    }

    fn execute_get(
        &mut self,
        session: SessionId,
        token: Token,
        queue: QueueId,
        holder: ConsumerId,
        mode: AckMode,
        ack_timeout_ms: Option<u64>,
        cx: &mut BatchContext<'_>,
    ) {
        self.watch_idle(queue, cx.now);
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
            cx.effects.events.push(Event::Got {
                session,
                token,
                delivery: None,
                ready: 0,
            });
        }
    }

    fn log_cursor(
        &mut self,
        group: ConsumerGroupId,
        partition: PartitionId,
        offset: Position,
        cx: &mut BatchContext<'_>,
    ) {
        if !self.has_partition(partition) {
            return;
        }
        let log = &self.shards[ShardId::LOG];
        let is_behind = |cursor| cursor < offset;
        if log.state.is_foreign(partition, offset)
            && log.cursor(group, partition).is_some_and(is_behind)
        {
            return;
        }
        // In a transaction, the cursor is valid only after the commit.
        if cx.transaction.is_none() {
            self.shards[ShardId::LOG].set_cursor(group, partition, offset);
        }
        let fact = Fact::Cursor {
            group,
            partition,
            offset,
        };
        cx.fact(ShardId::LOG, fact);
    }

    /// Whether the reference points into the applied part of the log.
    pub(super) fn is_logged(&self, message: MessageRef) -> bool {
        let applied = self.shards[ShardId::LOG].state.applied();
        message.shard() == ShardId::LOG && message.index().0 > 0 && message.index() <= applied
    }
}
