//! Transactions. Half messages are stored in [`topic::HALF`], decisions in [`topic::OP_HALF`]. A
//! commit writes the real message and the decision in one log entry, so that a crash leaves both or
//! neither. Producers that do not decide are checked; after too many checks the message goes to
//! [`topic::CHECKED_OUT`]. So does a committed message whose topic was deleted.
//!
//! Producers do not wait for the answer to a commit. So if a full queue refuses the message, it is
//! stored as a delayed message that is due, which waits for room.
//!
//! A start finds the undecided messages by reading both partitions from their last offsets.

mod checks;
pub(crate) mod half_messages;
mod half_record;
mod recovery;
pub(crate) mod vhost_halves;

use broker::command_batch::{Command, Destination, IfDeleted, PublishCommand};
use broker::drops::DropReason;
use broker::event::CommandAnswer;
use broker::id::{MessageRef, Millis, Position, SessionId, Token};
use broker::record::Envelope;
use broker::refusal::Refusal;
use broker::topology::TopologyScope;
use declarations::resource::Resource;
use declarations::rocketmq::decision::DecisionEntry;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group;
use declarations::rocketmq::topic::{self, TopicLookup};
use formats::language::StoredLanguage;
use formats::partition::Order;
use gateway::access::Action;
use gateway::frontend::Context;
use gateway::guard::{Exception, SessionCommand};
use gateway::rocketmq_report::MeteredStep;
use remoting::header::Header;
use remoting::header::send::EndTransaction;
use remoting::message::{RemotingRecord as Stored, sys_flag};
use remoting::{Language, Opaque, ResponseCode, Serialization};

use crate::connection::identity::RequestIdentity;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::SharedContinuation;
use crate::in_vhost;
use crate::produce::message::{DeliveryTime, SystemProperties};
use crate::produce::storing::StoreTarget;
use half_messages::{HalfMessage, HalfMessages, PartitionEnds};
use half_record::HalfRecord;

/// The internal session for half messages.
pub const TRANSACTION_SESSION: SessionId = crate::own_session(2);
/// Delay before a failed step is retried.
const RETRY_MS: u64 = 5_000;

/// A pending step of transaction handling.
#[derive(Clone, Copy, Debug)]
pub enum TransactionTask {
    HalvesCursor,
    DecisionsCursor {
        halves: Position,
    },
    ReadHalves {
        decisions: Position,
    },
    ReadDecisions,
    DecisionsEnd,
    HalvesEnd {
        decisions: Position,
    },
    /// Fetching the half message for its decision.
    Fetch {
        position: Position,
        decision: TransactionOutcome,
    },
    /// Writing a decision without a message.
    Decide {
        position: Position,
    },
    /// Writing a decision with the message that is made from this half message.
    Store {
        position: Position,
        decision: TransactionOutcome,
        message: MessageRef,
    },
    /// Fetching the half message to check its producer.
    Check {
        position: Position,
    },
}

/// The decision about a half message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransactionOutcome {
    Commit,
    /// A commit that a full queue has refused.
    WaitingCommit,
    /// A commit whose topic was deleted.
    UnroutableCommit,
    Rollback,
    CheckedOut,
}

/// Request 37: a producer's decision.
pub fn end_transaction(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = EndTransaction::parse(&request.command.ext)?;
    let responder = request.responder;
    let decision = match header.commit_or_rollback {
        sys_flag::COMMIT => TransactionOutcome::Commit,
        sys_flag::ROLLBACK => TransactionOutcome::Rollback,
        // The producer has not decided yet; it is checked again later.
        _ => {
            responder.done(scope.cx);
            return Ok(());
        }
    };
    let position = Position(u64::try_from(header.tran_state_table_offset).unwrap_or(u64::MAX));
    if let Some(half) = scope.shared.half(position, scope.cx.names) {
        scope.authorize(Action::Write, Resource::Address(half.topic()))?;
    }
    let halves = scope.shared.halves_in(scope.cx);
    // The system's time, because it is compared with a time of the producer.
    let now = Millis(scope.cx.now.0 - scope.cx.ahead_ms);
    let Some(message) = halves.begin_decision(position, &header, now)? else {
        responder.done(scope.cx);
        return Ok(());
    };
    let is_kept = decision == TransactionOutcome::Commit;
    let task = if is_kept {
        TransactionTask::Fetch { position, decision }
    } else {
        TransactionTask::Decide { position }
    };
    let continuation = SharedContinuation::Transaction(task);
    let token = match scope.shared.pending.add(responder, continuation) {
        Ok(token) => token,
        Err(refused) => {
            scope.shared.postpone(task, scope.cx);
            return Err(refused.into());
        }
    };
    if is_kept {
        // Uses the internal session: the decision must continue if the connection is closed.
        let find = Command::Find { token, message };
        scope
            .cx
            .commands
            .push(TRANSACTION_SESSION, Exception::HalfMessages.permit(find));
    } else {
        scope.shared.write_decision(position, Some(token), scope.cx);
    }
    Ok(())
}

impl RocketmqCoordinator {
    /// Those of the current virtual host.
    pub fn halves_in(&mut self, cx: &Context<'_>) -> &mut HalfMessages {
        self.halves.of_mut(cx.names.namespace())
    }

    pub fn half(&self, position: Position, names: TopologyScope<'_>) -> Option<&HalfMessage> {
        self.halves.of(names.namespace())?.get(position)
    }

    pub fn transaction_responder(&self, cx: &Context<'_>) -> Responder {
        Responder {
            session: TRANSACTION_SESSION,
            opaque: Opaque(0),
            serialization: Serialization::Json,
            oneway: true,
            version: self.settings.version,
            language: Language::Java,
            claimed_version: self.settings.version,
            identity: RequestIdentity::without_user(cx.names.namespace()),
        }
    }

    /// Sends a command for a transaction step.
    pub fn run_task(
        &mut self,
        task: TransactionTask,
        cx: &mut Context<'_>,
        command: impl FnOnce(Token) -> Command,
    ) {
        let responder = self.transaction_responder(cx);
        let continuation = SharedContinuation::Transaction(task);
        match self.pending.add(responder, continuation) {
            Ok(token) => cx.commands.push(
                TRANSACTION_SESSION,
                Exception::HalfMessages.permit(command(token)),
            ),
            Err(_) => self.postpone(task, cx),
        }
    }

    /// Rolls back the undecided transactions of a user, for an operator.
    pub fn roll_back_sent_by(&mut self, user: &str, cx: &mut Context<'_>) {
        for namespace in self.halves.namespaces() {
            in_vhost(namespace, cx, |cx| self.roll_back_in_vhost(user, cx));
        }
    }

    fn roll_back_in_vhost(&mut self, user: &str, cx: &mut Context<'_>) {
        for position in self.halves_in(cx).begin_decisions_of(user) {
            let task = TransactionTask::Decide { position };
            match self.pending.add(
                self.transaction_responder(cx),
                SharedContinuation::Transaction(task),
            ) {
                Ok(token) => self.write_decision(position, Some(token), cx),
                Err(_) => self.postpone(task, cx),
            }
        }
    }

    /// Schedules a retry of a failed step.
    fn postpone(&mut self, task: TransactionTask, cx: &mut Context<'_>) {
        match task {
            TransactionTask::HalvesCursor
            | TransactionTask::DecisionsCursor { .. }
            | TransactionTask::ReadHalves { .. }
            | TransactionTask::ReadDecisions => self.retry_later(cx),
            TransactionTask::Fetch { position, .. }
            | TransactionTask::Decide { position }
            | TransactionTask::Store { position, .. } => {
                self.halves_in(cx).cancel_decision(position)
            }
            // The next round repeats them.
            TransactionTask::DecisionsEnd
            | TransactionTask::HalvesEnd { .. }
            | TransactionTask::Check { .. } => {}
        }
    }

    pub fn retry_later(&mut self, cx: &Context<'_>) {
        self.halves_in(cx).restart_at(cx.now.plus(RETRY_MS));
    }

    /// Writes a decision without a message.
    fn write_decision(&mut self, position: Position, token: Option<Token>, cx: &mut Context<'_>) {
        self.write_entry(DecisionEntry::Decided(position), token, cx);
    }

    pub fn write_entry(
        &mut self,
        written: DecisionEntry,
        token: Option<Token>,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = topic::partition(cx.names, topic::OP_HALF, 0) else {
            return;
        };
        let mut note = Vec::new();
        written.encode(&mut note);
        let envelope = Envelope {
            persistent: true,
            namespace: cx.names.namespace(),
            partition: Some(0),
            body: 0..note.len() as u32,
            ..Envelope::new(StoredLanguage::Note.id(), topic::OP_HALF, "", cx.now)
        };
        let destinations = [Destination::Partition(partition)];
        let publish = PublishCommand {
            token,
            envelope: &envelope,
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let permit = Exception::HalfMessages.permit_send();
        cx.commands
            .publish(TRANSACTION_SESSION, permit, publish, &[&note]);
    }

    /// A decision without a message was stored.
    pub fn transaction_stored(
        &mut self,
        responder: Responder,
        task: TransactionTask,
        cx: &mut Context<'_>,
    ) {
        if let TransactionTask::Decide { position } = task {
            self.meter_decision(position, MeteredStep::RolledBack, cx.names);
            self.halves_in(cx).remove(position);
            responder.done(cx);
        }
    }

    pub fn transaction_done(
        &mut self,
        responder: Responder,
        task: TransactionTask,
        result: Result<CommandAnswer, Refusal>,
        cx: &mut Context<'_>,
    ) {
        match (task, result) {
            (TransactionTask::HalvesCursor, Ok(CommandAnswer::Offset(halves))) => {
                let halves = halves.unwrap_or_default();
                let known = (
                    topic::partition(cx.names, topic::OP_HALF, 0),
                    cx.names.group(group::TRANSACTION_GROUP),
                );
                let (Some(partition), Some(group)) = known else {
                    self.retry_later(cx);
                    return;
                };
                let group = group.id;
                self.run_task(TransactionTask::DecisionsCursor { halves }, cx, |token| {
                    Command::Cursor {
                        token,
                        group,
                        partition,
                    }
                });
            }
            (TransactionTask::DecisionsCursor { halves }, Ok(CommandAnswer::Offset(decisions))) => {
                let decisions = decisions.unwrap_or_default();
                self.halves_in(cx)
                    .cursors_stored(PartitionEnds { decisions, halves });
                self.read_next_batch(
                    TransactionTask::ReadHalves { decisions },
                    topic::HALF,
                    halves,
                    cx,
                );
            }
            (TransactionTask::DecisionsEnd, Ok(CommandAnswer::Bounds(bounds))) => {
                if let Some(partition) = topic::partition(cx.names, topic::HALF, 0) {
                    let task = TransactionTask::HalvesEnd {
                        decisions: bounds.next,
                    };
                    self.run_task(task, cx, |token| Command::Bounds { token, partition });
                }
            }
            (TransactionTask::HalvesEnd { decisions }, Ok(CommandAnswer::Bounds(bounds))) => {
                self.halves_in(cx).note_ends(PartitionEnds {
                    decisions,
                    halves: bounds.next,
                });
                self.store_cursors(cx);
            }
            (
                TransactionTask::Fetch { position, decision },
                Ok(CommandAnswer::Message(message)),
            ) => {
                self.decide(responder, position, decision, message, cx);
            }
            // The half message was deleted by retention: nothing is left to decide.
            (
                TransactionTask::Fetch { position, .. } | TransactionTask::Check { position },
                Err(Refusal::NoMessage),
            ) => {
                self.halves_in(cx).remove(position);
                self.write_decision(position, None, cx);
                let remark = "Find prepared transaction message failed";
                responder.refuse(&RocketmqError::new(ResponseCode::SystemError, remark), cx);
            }
            (TransactionTask::Decide { position }, Ok(_)) => {
                self.meter_decision(position, MeteredStep::RolledBack, cx.names);
                self.halves_in(cx).remove(position);
                responder.done(cx);
            }
            (
                TransactionTask::Store {
                    position, decision, ..
                },
                Ok(_),
            ) => {
                self.decision_stored(responder, position, decision, cx);
            }
            (
                TransactionTask::Store {
                    position,
                    decision: TransactionOutcome::Commit,
                    message,
                },
                Err(Refusal::QueueFull { .. }),
            ) => self.commit_again(responder, position, message, cx),
            (TransactionTask::Check { position }, Ok(CommandAnswer::Message(message))) => {
                self.check_producer(position, message, cx);
            }
            (task, Err(refusal)) => {
                self.postpone(task, cx);
                responder.refuse(&(&refusal).into(), cx);
            }
            // Unreachable: each step has one kind of answer.
            (task, Ok(_)) => self.postpone(task, cx),
        }
    }

    /// A decision with a message was stored.
    fn decision_stored(
        &mut self,
        responder: Responder,
        position: Position,
        decision: TransactionOutcome,
        cx: &mut Context<'_>,
    ) {
        let mut count = |reason| {
            cx.commands
                .push(TRANSACTION_SESSION, SessionCommand::CountDrop(reason))
        };
        match decision {
            TransactionOutcome::UnroutableCommit => {
                count(DropReason::TransactionUnroutable);
                let name = self.half(position, cx.names).map_or("", HalfMessage::topic);
                responder.refuse(&RocketmqError::no_topic(name), cx);
            }
            TransactionOutcome::CheckedOut => {
                count(DropReason::TransactionUndecided);
                responder.done(cx);
            }
            TransactionOutcome::Commit | TransactionOutcome::WaitingCommit => {
                self.meter_decision(position, MeteredStep::Committed, cx.names);
                responder.done(cx);
            }
            TransactionOutcome::Rollback => responder.done(cx),
        }
        self.halves_in(cx).remove(position);
    }

    /// Fetches the half message of a commit that a full queue has refused.
    fn commit_again(
        &mut self,
        responder: Responder,
        position: Position,
        message: MessageRef,
        cx: &mut Context<'_>,
    ) {
        let decision = TransactionOutcome::WaitingCommit;
        let task = TransactionTask::Fetch { position, decision };
        match self
            .pending
            .add(responder, SharedContinuation::Transaction(task))
        {
            Ok(token) => cx.commands.push(
                TRANSACTION_SESSION,
                Exception::HalfMessages.permit(Command::Find { token, message }),
            ),
            Err(refused) => {
                self.postpone(task, cx);
                responder.refuse(&refused, cx);
            }
        }
    }

    /// Writes the real message and the decision atomically.
    fn decide(
        &mut self,
        responder: Responder,
        position: Position,
        decision: TransactionOutcome,
        message: MessageRef,
        cx: &mut Context<'_>,
    ) {
        match self.write_decided(responder, position, decision, message, cx) {
            Ok(()) => {}
            Err(refused) => {
                self.postpone(TransactionTask::Decide { position }, cx);
                responder.refuse(&refused, cx);
            }
        }
    }

    fn write_decided(
        &mut self,
        responder: Responder,
        position: Position,
        decision: TransactionOutcome,
        message: MessageRef,
        cx: &mut Context<'_>,
    ) -> Result<(), RocketmqError> {
        let unreadable = || {
            let remark = "Find prepared transaction message failed";
            RocketmqError::new(ResponseCode::SystemError, remark)
        };
        let record = cx.record(message).ok_or_else(unreadable)?;
        let (stored, _) = Stored::decode(record.native).map_err(|_| unreadable())?;
        let known = self.half(position, cx.names);
        let half = HalfRecord::new(stored, message, known.map_or(0, HalfMessage::checks));
        let system = SystemProperties::of(stored.properties);
        let mut native = Vec::with_capacity(record.native.len());
        let decision = match (decision, topic::find(cx.names, stored.topic)) {
            (_, TopicLookup::Topic(..)) | (TransactionOutcome::CheckedOut, _) => decision,
            (_, TopicLookup::Taken | TopicLookup::Absent) => TransactionOutcome::UnroutableCommit,
        };
        let (target, number, due) = match decision {
            // A rollback writes only its decision and never gets here.
            TransactionOutcome::Commit
            | TransactionOutcome::WaitingCommit
            | TransactionOutcome::Rollback => {
                let number = u32::try_from(stored.queue_id).unwrap_or(0);
                let due = system
                    .due(&self.settings, cx.now, cx.ahead_ms)
                    .unwrap_or(DeliveryTime::Now);
                half.write_committed(due, &mut native)?;
                let due = match (decision, due) {
                    (TransactionOutcome::WaitingCommit, DeliveryTime::Now) => {
                        DeliveryTime::Timed(cx.now)
                    }
                    _ => due,
                };
                (stored.topic, number, due)
            }
            TransactionOutcome::CheckedOut | TransactionOutcome::UnroutableCommit => {
                half.write_checked_out(&mut native)?;
                (topic::CHECKED_OUT, 0, DeliveryTime::Now)
            }
        };
        let TopicLookup::Topic(address, _) = topic::find(cx.names, target) else {
            return Err(RocketmqError::no_topic(target));
        };
        let token = self.pending.add(
            responder,
            SharedContinuation::Transaction(TransactionTask::Store {
                position,
                decision,
                message,
            }),
        )?;
        cx.commands.begin(TRANSACTION_SESSION);
        let store_target = StoreTarget {
            session: TRANSACTION_SESSION,
            permit: Exception::HalfMessages.permit_send(),
            address,
            partition: address.spec.remaining_partition(address.id, number),
            key: system.key(),
            order: system.sharding_key.map_or(Order::Free, Order::Key),
            due,
            origin: Some(message),
            lite_topic: None,
        };
        self.store(&store_target, None, &native, cx);
        self.write_decision(position, None, cx);
        cx.commands.commit(TRANSACTION_SESSION, token);
        Ok(())
    }
}
