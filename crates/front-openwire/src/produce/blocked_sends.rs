//! Holds back sends while an alarm is raised, or while their destination or their store is full.
//!
//! Messages are buffered here in their stored form, and their response (Response or ProducerAck) is
//! delayed. The commit of a transaction with messages waits, too, and so does the removal of a
//! connection with buffered messages. All other commands are executed, above all acknowledgements: a
//! client whose send is blocked must be able to free what it has consumed.
//!
//! When an alarm ends, the buffered commands are executed in order, before later ones. A full
//! destination holds only the client's session that sends to it: another session may have to send
//! before it acknowledges.
//!
//! Senders that wait for no response continue to send, so the buffer is limited. When it is full,
//! the socket is no longer read, as in ActiveMQ.

use std::collections::{BTreeSet, VecDeque};

use declarations::activemq::error::OpenwireError;
use jms::SpaceVerdict;
use openwire::{
    BaseCommand, Message, OpenwireCommand, OpenwireIdentity, RemoveInfo, TransactionId,
    TransactionInfo, TransactionStep, decode_canonical, encode_canonical,
};

use super::flow_control::SendSpace;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::limits::{BLOCKED_AWAITED_BYTES_MAX, BLOCKED_UNAWAITED_BYTES_MAX};

/// Timeouts of sends are checked together, at most this often.
const TIMEOUT_CHECK_MS: u64 = 20;

/// The blocked commands of one connection.
#[derive(Default)]
pub(crate) struct BlockedSends {
    /// They wait for the end of an alarm, or for their turn.
    commands: VecDeque<BlockedSend>,
    /// They wait for room in a destination, and are older than the others.
    held: VecDeque<BlockedSend>,
    held_lanes: BTreeSet<i64>,
    /// Messages whose senders wait for a response.
    awaited_bytes: usize,
    unawaited_bytes: usize,
    /// The blocked commands are being executed.
    is_resuming: bool,
    /// The buffer is full, so the socket is not read.
    is_read_paused: bool,
}

struct BlockedSend {
    command: BlockedCommand,
    space: SendSpace,
}

enum BlockedCommand {
    Message { record: Vec<u8>, base: BaseCommand },
    Commit(TransactionInfo),
    Remove(RemoveInfo),
}

impl BlockedSends {
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty() && self.held.is_empty()
    }

    /// Whether the socket is not read, because the buffer is full.
    pub fn is_read_paused(&self) -> bool {
        self.is_read_paused
    }

    fn hold(&mut self, kept: BlockedSend) {
        self.held_lanes.extend(kept.space.lane);
        self.held.push_back(kept);
    }

    /// The counter for a blocked command, and the command's size.
    fn bytes_of(&mut self, kept: &BlockedCommand) -> Option<(&mut usize, usize)> {
        match kept {
            BlockedCommand::Message { record, base } => {
                let count = match base.response_required {
                    true => &mut self.awaited_bytes,
                    false => &mut self.unawaited_bytes,
                };
                Some((count, record.len()))
            }
            BlockedCommand::Commit(_) | BlockedCommand::Remove(_) => None,
        }
    }

    /// The command has left the buffer.
    fn release(&mut self, kept: &BlockedCommand) {
        if let Some((count, bytes)) = self.bytes_of(kept) {
            *count -= bytes;
        }
    }

    fn is_full(&self) -> bool {
        self.unawaited_bytes > BLOCKED_UNAWAITED_BYTES_MAX
            || self.awaited_bytes > BLOCKED_AWAITED_BYTES_MAX
    }
}

impl OpenwireConnection {
    /// Whether commands that add messages may have to wait.
    pub fn may_block(&self, scope: &OpenwireScope<'_, '_>) -> bool {
        !self.blocked_sends.is_resuming
            && (scope.shared.alarms.any()
                || scope.jms.may_be_full()
                || !self.blocked_sends.is_empty())
    }

    /// Buffers a message or lets it fail. `None`: it may be sent.
    pub fn block_send(
        &mut self,
        message: &Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Option<Result<CommandProgress, OpenwireError>> {
        // Messages of a transaction are buffered anyway; the commit waits instead.
        if message.transaction_id.is_some() || !self.may_block(scope) {
            return None;
        }
        let mut space = self.space_for_message(message, scope);
        match self.judge_new(&mut space, scope) {
            SpaceVerdict::Go => return None,
            SpaceVerdict::Fail => return Some(Err(space.request.error())),
            SpaceVerdict::Wait(_) => {}
        }
        let (mut record, base) = (Vec::new(), message.base);
        if let Err(error) = encode_canonical(message, &mut record) {
            return Some(Err(OpenwireError::jms(format!(
                "The message cannot be stored: {error}"
            ))));
        }
        self.keep_blocked(BlockedCommand::Message { record, base }, space, scope);
        if self.blocked_sends.is_full() && !self.blocked_sends.is_read_paused {
            self.blocked_sends.is_read_paused = true;
            scope.cx.connections.pause_reading(self.session);
        }
        Some(Ok(CommandProgress::Done))
    }

    /// Buffers a command that adds messages or must not overtake buffered sends. Returns whether it
    /// did.
    pub fn block_command(
        &mut self,
        command: &OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        if !self.may_block(scope) {
            return false;
        }
        match command {
            OpenwireCommand::TransactionInfo(info) if commits_sends(self, info) => {
                let mut space = self.space_for_commit(info, scope);
                let verdict = self.judge_new(&mut space, scope);
                match verdict {
                    SpaceVerdict::Go => {}
                    SpaceVerdict::Fail => self.doom_commit(info),
                    SpaceVerdict::Wait(_) => {
                        self.keep_blocked(BlockedCommand::Commit(info.clone()), space, scope)
                    }
                }
                matches!(verdict, SpaceVerdict::Wait(_))
            }
            OpenwireCommand::RemoveInfo(info)
                if (!self.blocked_sends.commands.is_empty() || self.removal_awaits_held())
                    && matches!(info.object_id, Some(OpenwireIdentity::Connection(_))) =>
            {
                self.keep_blocked(
                    BlockedCommand::Remove(info.clone()),
                    SendSpace::default(),
                    scope,
                );
                true
            }
            _ => false,
        }
    }

    /// A JMS sender that waits for its response learns of a removal. A STOMP client may disconnect with
    /// receipts outstanding.
    fn removal_awaits_held(&self) -> bool {
        self.blocked_sends.unawaited_bytes > 0
            || (self.stomp.is_some() && !self.blocked_sends.is_empty())
    }

    fn judge_new(
        &mut self,
        space: &mut SendSpace,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        if scope.shared.alarms.any() {
            self.judge_space(space, scope)
        } else if self.blocked_sends.commands.is_empty() {
            self.judge_next(space, scope)
        } else {
            SpaceVerdict::Wait(None)
        }
    }

    /// Judges the command whose turn it is.
    fn judge_next(
        &mut self,
        space: &mut SendSpace,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        let lanes = &self.blocked_sends.held_lanes;
        match space.lane.is_some_and(|lane| lanes.contains(&lane)) {
            true => SpaceVerdict::Wait(None),
            false => self.judge_space(space, scope),
        }
    }

    fn keep_blocked(
        &mut self,
        command: BlockedCommand,
        space: SendSpace,
        scope: &OpenwireScope<'_, '_>,
    ) {
        if let Some(at) = space.request.fails_at {
            self.keep_alive.check_at(at);
        }
        let blocked = &mut self.blocked_sends;
        if let Some((count, bytes)) = blocked.bytes_of(&command) {
            *count += bytes;
        }
        match scope.shared.alarms.any() || !blocked.commands.is_empty() {
            true => blocked.commands.push_back(BlockedSend { command, space }),
            false => blocked.hold(BlockedSend { command, space }),
        }
    }

    /// The commit fails when it is executed.
    fn doom_commit(&mut self, info: &TransactionInfo) {
        if let Some(id) = &info.transaction_id {
            self.transactions.mark_rollback_only(id);
        }
    }

    /// A destination may have room, or a send may have timed out.
    pub fn wake_blocked(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.blocked_sends.is_empty() || self.lifecycle.is_closing() {
            return;
        }
        let now = scope.cx.now;
        // To fail, a commit is executed. That must not come between another command and its answer.
        let may_execute = !self.waiting.is_blocked() && !self.waiting.is_retrying();
        let mut all = std::mem::take(&mut self.blocked_sends.held);
        all.append(&mut self.blocked_sends.commands);
        self.blocked_sends.held_lanes.clear();
        for kept in all {
            match kept.space.request.fails_at {
                Some(at) if at <= now && may_execute => self.fail_blocked(&kept, scope),
                Some(at) => {
                    self.keep_alive.check_at(at.max(now.plus(TIMEOUT_CHECK_MS)));
                    self.blocked_sends.commands.push_back(kept);
                }
                None => self.blocked_sends.commands.push_back(kept),
            }
        }
        self.resume_blocked(scope);
    }

    fn fail_blocked(&mut self, kept: &BlockedSend, scope: &mut OpenwireScope<'_, '_>) {
        self.blocked_sends.release(&kept.command);
        match &kept.command {
            BlockedCommand::Message { base, .. } => {
                self.fail(*base, &kept.space.request.error(), scope)
            }
            BlockedCommand::Commit(info) => {
                self.doom_commit(info);
                self.execute_blocked(&kept.command, scope);
            }
            BlockedCommand::Remove(_) => unreachable!("a removal needs no space"),
        }
    }

    /// Executes blocked commands until one must wait for an answer. A command that is being retried
    /// goes first.
    pub fn resume_blocked(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        while !self.blocked_sends.commands.is_empty()
            && !scope.shared.alarms.any()
            && !self.waiting.is_blocked()
            && !self.waiting.is_retrying()
            && !self.lifecycle.is_closing()
            && let Some(mut kept) = self.blocked_sends.commands.pop_front()
        {
            let verdict = match kept.command {
                BlockedCommand::Remove(_)
                    if self.removal_awaits_held() && !self.blocked_sends.held.is_empty() =>
                {
                    SpaceVerdict::Wait(None)
                }
                _ => self.judge_next(&mut kept.space, scope),
            };
            match verdict {
                SpaceVerdict::Wait(_) => self.blocked_sends.hold(kept),
                SpaceVerdict::Fail => self.fail_blocked(&kept, scope),
                SpaceVerdict::Go => match self.execute_blocked(&kept.command, scope) {
                    CommandProgress::Done => self.blocked_sends.release(&kept.command),
                    CommandProgress::Retry => self.blocked_sends.commands.push_front(kept),
                },
            }
        }
        let blocked = &mut self.blocked_sends;
        if blocked.is_read_paused && blocked.commands.is_empty() && !blocked.is_full() {
            blocked.is_read_paused = false;
            scope.cx.connections.resume_reading(self.session);
        }
    }

    fn execute_blocked(
        &mut self,
        kept: &BlockedCommand,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandProgress {
        let command = match kept {
            BlockedCommand::Message { record, .. } => match decode_canonical(record) {
                Ok(message) => OpenwireCommand::Message(message),
                // Cannot fail: the record was encoded by this process.
                Err(_) => return CommandProgress::Done,
            },
            BlockedCommand::Commit(info) => OpenwireCommand::TransactionInfo(info.clone()),
            BlockedCommand::Remove(info) => OpenwireCommand::RemoveInfo(info.clone()),
        };
        self.blocked_sends.is_resuming = true;
        let step = self.handle_command(command, scope);
        self.blocked_sends.is_resuming = false;
        step
    }
}

/// Whether this commits or prepares a transaction that contains messages.
fn commits_sends(conn: &OpenwireConnection, info: &TransactionInfo) -> bool {
    let id = info.transaction_id.as_ref();
    let commits = match TransactionStep::from_wire(info.step) {
        Some(TransactionStep::CommitOnePhase | TransactionStep::Prepare) => true,
        // The messages of a prepared branch are stored already.
        Some(TransactionStep::CommitTwoPhase) => matches!(id, Some(TransactionId::Local(_))),
        Some(
            TransactionStep::Begin
            | TransactionStep::Rollback
            | TransactionStep::Recover
            | TransactionStep::Forget
            | TransactionStep::End,
        )
        | None => false,
    };
    let transaction = id.and_then(|id| conn.transactions.get(id).ok());
    commits && transaction.is_some_and(|transaction| !transaction.sends().is_empty())
}
