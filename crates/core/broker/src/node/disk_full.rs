//! When the disk is full, the node refuses new messages for the log. Everything else continues.
//!
//! Settlements, cursors and topology changes are small and use the space that the log reserves for
//! them. So do messages that the broker itself moves, because the original is settled with them. A
//! transaction that publishes is refused as a whole: what it settles stays unsettled.
//!
//! A publish without a confirm is still stored: its client does not wait for an answer, and
//! an accepted message is never dropped. There are few of these, because front ends stop reading
//! from such publishers as soon as the disk is full.
//!
//! Caveat: these publishes, and refused or resent ones in the same batch, use the space reserved
//! for settlements.

use std::vec::IntoIter;

use super::Node;
use super::batch_context::BatchContext;
use crate::command_batch::{BatchSlot, BranchCommand, Command, Destinations};
use crate::id::{Durability, SessionId, ShardId};
use crate::per_shard::PerShard;
use crate::refusal::Refusal;

impl Node {
    /// Refuses new messages for the log, or accepts them again, from the next command batch on.
    pub fn disk_full(&mut self, is_full: bool) {
        if std::mem::replace(&mut self.disk_full, is_full) && !is_full {
            self.pause_republishing(false);
            self.resume_all_copies();
        }
    }

    /// Refuses a publish, or the whole transaction that starts with this command.
    pub(super) fn refuse(
        &mut self,
        session: SessionId,
        command: Command,
        refusal: Refusal,
        rest: &mut IntoIter<(SessionId, Command)>,
        context: &mut BatchContext<'_>,
    ) {
        if self.recorder.is_on() {
            self.record_refusal((session, &command), rest.as_slice(), &refusal, context);
        }
        if let Command::Publish { token, copies, .. } = command {
            self.drop_copies(copies, context);
            if let Some(token) = token {
                context.answer(session, token, Err(refusal));
            }
            return;
        }
        for (session, command) in rest.by_ref() {
            if let Command::Commit { token } = command {
                return context.answer(session, token, Err(refusal));
            }
            if let Command::Branch(command) = &command
                && let BranchCommand::Acknowledge { token, .. } = **command
            {
                context.answer(session, token, Err(refusal.clone()));
            }
            if let Command::Publish { copies, .. } = command {
                self.drop_copies(copies, context);
            }
        }
    }

    /// Whether a command adds messages to the log and its refusal can be reported. `rest` has the
    /// commands that follow in the batch: for a transaction, all of its commands count. A message
    /// that a producer sends again adds nothing; it is answered as stored.
    pub(super) fn needs_disk(&self, command: &Command, rest: &[(SessionId, Command)]) -> bool {
        let is_stored = |command: &Command| match command {
            Command::Publish {
                copies, producer, ..
            } => copies[ShardId::LOG].is_some() && !self.is_duplicate(producer.as_ref()),
            _ => false,
        };
        let is_answered = matches!(
            command,
            Command::Publish {
                token: Some(_),
                omits_confirm: false,
                ..
            }
        );
        is_stored(command) && is_answered
            || matches!(command, Command::Begin)
                && rest
                    .iter()
                    .take_while(|(_, part)| !matches!(part, Command::Commit { .. }))
                    .any(|(_, part)| is_stored(part))
    }

    /// The copies are already in message batches, so their destinations are removed. A batch for
    /// the log is not entered: it is logged only if it has other messages.
    pub(super) fn drop_copies(
        &mut self,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) {
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            if shard.durability() == Durability::Volatile {
                self.enter_batch(copy.batch, shard, context);
            }
            context.writes[shard].head(copy).destinations = Destinations::none();
        }
    }
}
