//! Holds back sends while an alarm is raised, while their destination or their store is full, or beyond their rate.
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
//! the socket is no longer read, as in ActiveMQ. A rate stops the reading at the first such send, because its sender
//! may close the socket next.

use std::collections::{BTreeSet, VecDeque};

use jms::SpaceVerdict;
use openwire::{
    BaseCommand, Message, OpenwireCommand, OpenwireIdentity, RemoveInfo, TransactionId,
    TransactionInfo, TransactionStep,
};

use super::flow_control::SendSpace;
use super::sessions::OpenwireSessions;
use crate::consume::consumers::OpenwireConsumers;
use crate::limits::{BLOCKED_AWAITED_BYTES_MAX, BLOCKED_UNAWAITED_BYTES_MAX};
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::ClientWire;
use crate::wire::codec::encode_stored;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// Timeouts of sends are checked together, at most this often.
const TIMEOUT_CHECK_MS: u64 = 20;

/// The blocked commands of one connection.
#[derive(Default)]
pub(crate) struct BlockedSends {
    /// The commands that wait for the end of an alarm, or for their turn.
    commands: VecDeque<BlockedSend>,
    /// The commands that wait for room in a destination. They are older than the others.
    held: VecDeque<BlockedSend>,
    held_lanes: BTreeSet<i64>,
    /// Messages whose senders wait for a response.
    awaited_bytes: usize,
    unawaited_bytes: usize,
    /// The blocked commands are being executed.
    pub is_resuming: bool,
    /// The buffer is full, so the socket is not read.
    is_read_paused: bool,
}

pub(crate) struct BlockedSend {
    pub command: BlockedCommand,
    pub space: SendSpace,
}

pub(crate) enum BlockedCommand {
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
    pub fn release(&mut self, kept: &BlockedCommand) {
        if let Some((count, bytes)) = self.bytes_of(kept) {
            *count -= bytes;
        }
    }

    fn is_full(&self) -> bool {
        self.unawaited_bytes > BLOCKED_UNAWAITED_BYTES_MAX
            || self.awaited_bytes > BLOCKED_AWAITED_BYTES_MAX
    }

    /// Whether commands that add messages may have to wait.
    fn may_block(&self, scope: &OpenwireScope<'_, '_>) -> bool {
        !self.is_resuming
            && (scope.alarms().any()
                || scope.jms.may_be_full()
                || !self.is_empty()
                || scope.cx.lacks_allowance(scope.session))
    }

    /// Buffers a message or lets it fail. `None`: it may be sent.
    pub fn block_send(
        &mut self,
        message: &Message<'_>,
        sessions: &OpenwireSessions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Option<CommandResult> {
        // Messages of a transaction are buffered anyway; the commit waits instead.
        if message.transaction_id.is_some() || !self.may_block(scope) {
            return None;
        }
        let mut space = SendSpace::of_message(message, sessions, scope);
        match self.judge_new(&mut space, sessions, consumers, scope) {
            SpaceVerdict::Go => return None,
            SpaceVerdict::Fail => return Some(Err(space.request.error())),
            SpaceVerdict::Wait(_) => {}
        }
        let (mut record, base) = (Vec::new(), message.base);
        if let Err(failure) = encode_stored(message, &mut record) {
            return Some(Err(failure));
        }
        self.keep_blocked(BlockedCommand::Message { record, base }, space, scope);
        let may_leave = !base.response_required || scope.wire.stomp.is_some();
        let is_slowed = may_leave && scope.cx.lacks_allowance(scope.session);
        if (is_slowed || self.is_full()) && !self.is_read_paused {
            self.is_read_paused = true;
            scope.cx.connections.pause_reading(scope.session);
        }
        Some(Ok(CommandProgress::Done))
    }

    /// Buffers a command that adds messages or must not overtake buffered sends. Returns whether it
    /// did.
    pub fn block_command(
        &mut self,
        command: &OpenwireCommand<'_>,
        transactions: &mut OpenwireTransactions,
        sessions: &OpenwireSessions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        if !self.may_block(scope) {
            return false;
        }
        match command {
            OpenwireCommand::TransactionInfo(info) if commits_sends(transactions, info) => {
                let mut space = SendSpace::of_commit(info, transactions, scope);
                let verdict = self.judge_new(&mut space, sessions, consumers, scope);
                match verdict {
                    SpaceVerdict::Go => {}
                    SpaceVerdict::Fail => transactions.doom_commit(info),
                    SpaceVerdict::Wait(_) => {
                        self.keep_blocked(BlockedCommand::Commit(info.clone()), space, scope)
                    }
                }
                matches!(verdict, SpaceVerdict::Wait(_))
            }
            OpenwireCommand::RemoveInfo(info)
                if (!self.commands.is_empty() || self.removal_awaits_held(scope.wire))
                    && matches!(info.object_id, Some(OpenwireIdentity::Connection(_))) =>
            {
                let removal = BlockedCommand::Remove(info.clone());
                self.keep_blocked(removal, SendSpace::default(), scope);
                true
            }
            _ => false,
        }
    }

    /// A JMS sender that waits for its response learns of a removal. A STOMP client may disconnect with
    /// receipts outstanding.
    fn removal_awaits_held(&self, wire: &ClientWire) -> bool {
        self.unawaited_bytes > 0 || (wire.stomp.is_some() && !self.is_empty())
    }

    fn judge_new(
        &mut self,
        space: &mut SendSpace,
        sessions: &OpenwireSessions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        if scope.alarms().any() {
            space.judge(sessions, consumers, scope)
        } else if self.commands.is_empty() && scope.cx.may_publish(scope.session) {
            self.judge_next(space, sessions, consumers, scope)
        } else {
            SpaceVerdict::Wait(None)
        }
    }

    /// Judges the command whose turn it is.
    fn judge_next(
        &mut self,
        space: &mut SendSpace,
        sessions: &OpenwireSessions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        let lanes = &self.held_lanes;
        match space.lane.is_some_and(|lane| lanes.contains(&lane)) {
            true => SpaceVerdict::Wait(None),
            false => space.judge(sessions, consumers, scope),
        }
    }

    fn keep_blocked(
        &mut self,
        command: BlockedCommand,
        space: SendSpace,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if let Some(at) = space.request.fails_at {
            scope.wire.liveness.check_at(scope.cx.clocks.to_steady(at));
        }

        if let Some((count, bytes)) = self.bytes_of(&command) {
            *count += bytes;
        }
        match scope.alarms().any()
            || !self.commands.is_empty()
            || scope.cx.lacks_allowance(scope.session)
        {
            true => self.commands.push_back(BlockedSend { command, space }),
            false => self.hold(BlockedSend { command, space }),
        }
    }

    /// Removes the commands that have timed out. All others are judged again.
    pub fn take_timed_out(&mut self, scope: &mut OpenwireScope<'_, '_>) -> Vec<BlockedSend> {
        let (now, wire, mut timed_out) = (scope.cx.now, &mut *scope.wire, Vec::new());
        // To fail, a commit is executed. That must not come between another command and its answer.
        let may_execute = !wire.waiting.is_blocked() && !wire.waiting.is_retrying();
        let mut all = std::mem::take(&mut self.held);
        all.append(&mut self.commands);
        self.held_lanes.clear();
        for kept in all {
            match kept.space.request.fails_at {
                Some(at) if at <= now && may_execute => timed_out.push(kept),
                Some(at) => {
                    wire.liveness.check_at(
                        scope
                            .cx
                            .clocks
                            .to_steady(at.max(now.plus(TIMEOUT_CHECK_MS))),
                    );
                    self.commands.push_back(kept);
                }
                None => self.commands.push_back(kept),
            }
        }
        timed_out
    }

    pub fn may_resume(&self) -> bool {
        !self.commands.is_empty() || self.is_read_paused
    }

    /// The next command that need not wait any longer, and whether it may go on. Otherwise it fails.
    pub fn next(
        &mut self,
        sessions: &OpenwireSessions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Option<(BlockedSend, bool)> {
        while !scope.alarms().any()
            && !scope.wire.waiting.is_blocked()
            && !scope.wire.waiting.is_retrying()
            && !scope.wire.lifecycle.is_closing()
        {
            let is_removal = matches!(self.commands.front()?.command, BlockedCommand::Remove(_));
            if !is_removal && !scope.cx.may_publish(scope.session) {
                return None;
            }
            let mut kept = self.commands.pop_front()?;
            let verdict = match kept.command {
                BlockedCommand::Remove(_)
                    if self.removal_awaits_held(scope.wire) && !self.held.is_empty() =>
                {
                    SpaceVerdict::Wait(None)
                }
                _ => self.judge_next(&mut kept.space, sessions, consumers, scope),
            };
            match verdict {
                SpaceVerdict::Wait(_) => self.hold(kept),
                SpaceVerdict::Go | SpaceVerdict::Fail => {
                    return Some((kept, verdict == SpaceVerdict::Go));
                }
            }
        }
        None
    }

    /// The command must be retried.
    pub fn put_back(&mut self, kept: BlockedSend) {
        self.commands.push_front(kept);
    }

    /// Reads the socket again if the buffer has room.
    pub fn resume_reading(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.is_read_paused && self.commands.is_empty() && !self.is_full() {
            self.is_read_paused = false;
            scope.cx.connections.resume_reading(scope.session);
        }
    }

    /// The size of all waiting commands.
    pub fn bytes(&self) -> usize {
        self.awaited_bytes + self.unawaited_bytes
    }
}

/// Whether this commits or prepares a transaction that contains messages.
fn commits_sends(transactions: &OpenwireTransactions, info: &TransactionInfo) -> bool {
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
    let transaction = id.and_then(|id| transactions.get(id).ok());
    commits && transaction.is_some_and(|transaction| !transaction.sends().is_empty())
}
