//! Recovers undecided half messages from the log at startup.

use broker::bytes::Undecodable;
use broker::command_batch::{Command, PartitionRead};
use broker::event::{ReadOutcome, ReadResult};
use broker::id::Position;
use broker::record::Record;
use declarations::rocketmq::decision::DecisionEntry;
use declarations::rocketmq::{group, topic};
use gateway::frontend::Context;
use gateway::guard::Exception;
use remoting::message::RemotingRecord as Stored;

use super::half_messages::HalfMessage;
use super::{TRANSACTION_SESSION, TransactionTask};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::{ChangeWaiter, Prerequisite};
use crate::produce::message::SystemProperties;

/// Limits for one read.
const READ_MESSAGES_MAX: u32 = 1024;
const READ_BYTES_MAX: u32 = 4 << 20;

impl RocketmqCoordinator {
    /// Starts the recovery. The group that stores its progress is created if missing.
    pub fn recover_transactions(&mut self, cx: &mut Context<'_>) {
        let known = (
            topic::partition(cx.names, topic::HALF, 0),
            cx.names.group(group::TRANSACTION_GROUP),
        );
        match known {
            (Some(partition), Some(group)) => {
                self.halves_in(cx).begin_recovery();
                let group = group.id;
                self.run_task(TransactionTask::HalvesCursor, cx, |token| Command::Cursor {
                    token,
                    group,
                    partition,
                });
            }
            (Some(_), None) => {
                let wanted = Prerequisite::group(group::TRANSACTION_GROUP);
                if self.changes.check_room(&wanted.key, "", cx).is_ok() {
                    self.halves_in(cx).begin_recovery();
                    let wanted = wanted.with(Exception::HalfMessages.permit_later());
                    self.changes
                        .join(wanted, "".into(), ChangeWaiter::Transactions, cx);
                } else {
                    self.retry_later(cx);
                }
            }
            (None, _) => self.retry_later(cx),
        }
    }

    pub fn read_next_batch(
        &mut self,
        task: TransactionTask,
        name: &str,
        offset: Position,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = topic::partition(cx.names, name, 0) else {
            self.retry_later(cx);
            return;
        };
        let read = PartitionRead {
            group: None,
            partition,
            offset,
            messages_max: READ_MESSAGES_MAX,
            bytes_max: READ_BYTES_MAX,
            tags: None,
            filter: None,
            wait_until: None,
        };
        self.run_task(task, cx, |token| Command::Read { token, read });
    }

    /// Handles a read from one of the two partitions.
    pub fn transaction_read(
        &mut self,
        task: TransactionTask,
        result: &ReadResult,
        cx: &mut Context<'_>,
    ) {
        let records = cx.records;
        let goes_on = match result.outcome {
            ReadOutcome::Found | ReadOutcome::NoneMatched | ReadOutcome::BeforeFirst => true,
            ReadOutcome::AtEnd | ReadOutcome::PastEnd | ReadOutcome::Empty => false,
        };
        let native = result.messages.iter().filter_map(|(position, message)| {
            let record = Record::decode(records.record(*message)?).ok()?;
            Some((*position, *message, record))
        });
        match task {
            TransactionTask::ReadHalves { decisions } => {
                for (position, message, record) in native {
                    if let Ok((stored, _)) = Stored::decode(record.native) {
                        let system = SystemProperties::of(stored.properties);
                        let received = record.envelope.received;
                        let half = HalfMessage::new(
                            stored.topic,
                            &system,
                            stored.born_timestamp,
                            received,
                        );
                        self.halves_in(cx).add(position, message, half);
                    }
                }
                self.halves_in(cx).note_read(result.bounds.next);
                if goes_on {
                    self.read_next_batch(task, topic::HALF, result.next, cx);
                } else {
                    self.read_next_batch(
                        TransactionTask::ReadDecisions,
                        topic::OP_HALF,
                        decisions,
                        cx,
                    );
                }
            }
            TransactionTask::ReadDecisions => {
                for (_, _, record) in native {
                    match DecisionEntry::decode(record.native) {
                        Ok(DecisionEntry::Decided(position)) => {
                            self.halves_in(cx).remove(position);
                        }
                        Ok(DecisionEntry::Checked(position, checks)) => {
                            self.halves_in(cx).set_checks(position, checks)
                        }
                        Err(Undecodable(_)) => {}
                    }
                }
                if goes_on {
                    self.read_next_batch(task, topic::OP_HALF, result.next, cx);
                } else {
                    let interval_ms = self.settings.rocketmq.transaction_check_interval_ms;
                    self.halves_in(cx).end_recovery(cx.now.plus(interval_ms));
                }
            }
            // The other steps do not read.
            TransactionTask::HalvesCursor
            | TransactionTask::DecisionsCursor { .. }
            | TransactionTask::DecisionsEnd
            | TransactionTask::HalvesEnd { .. }
            | TransactionTask::Fetch { .. }
            | TransactionTask::Decide { .. }
            | TransactionTask::Store { .. }
            | TransactionTask::Check { .. } => {}
        }
    }

    pub fn store_cursors(&mut self, cx: &mut Context<'_>) {
        let known = (
            topic::partition(cx.names, topic::HALF, 0),
            topic::partition(cx.names, topic::OP_HALF, 0),
            cx.names.group(group::TRANSACTION_GROUP),
        );
        if let (Some(halves), Some(decisions), Some(group)) = known
            && let Some(ends) = self.halves_in(cx).cursors()
        {
            let group = group.id;
            for (partition, offset) in [(halves, ends.halves), (decisions, ends.decisions)] {
                cx.commands.push(
                    TRANSACTION_SESSION,
                    Exception::HalfMessages.permit(Command::SetCursor {
                        group,
                        partition,
                        offset,
                    }),
                );
            }
            self.halves_in(cx).cursors_stored(ends);
        }
    }
}
