//! Executes the commands that [`BlockedSends`](crate::produce::blocked_sends::BlockedSends) has held back.

use openwire::{OpenwireCommand, decode_canonical};

use super::OpenwireConnection;
use crate::produce::blocked_sends::{BlockedCommand, BlockedSend};
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::CommandProgress;

impl OpenwireConnection {
    /// A destination may have room, or a send may have timed out.
    pub fn wake_blocked(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.blocked_sends.is_empty() || scope.wire.lifecycle.is_closing() {
            return;
        }
        for kept in self.blocked_sends.take_timed_out(scope) {
            self.fail_blocked(&kept, scope);
        }
        self.resume_blocked(scope);
    }

    /// Executes blocked commands until one must wait for an answer. A command that is being retried
    /// goes first.
    #[inline]
    pub fn resume_blocked(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.blocked_sends.may_resume() {
            self.resume_waiting(scope);
        }
    }

    fn resume_waiting(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        while let Some((kept, may_go)) =
            (self.blocked_sends).next(&self.sessions, &mut self.consumers, scope)
        {
            if !may_go {
                self.fail_blocked(&kept, scope);
            } else if self.execute_blocked(&kept.command, scope) == CommandProgress::Retry {
                self.blocked_sends.put_back(kept);
            } else {
                self.blocked_sends.release(&kept.command);
            }
        }
        self.blocked_sends.resume_reading(scope);
    }

    fn fail_blocked(&mut self, kept: &BlockedSend, scope: &mut OpenwireScope<'_, '_>) {
        self.blocked_sends.release(&kept.command);
        match &kept.command {
            BlockedCommand::Message { base, .. } => scope.fail(*base, &kept.space.request.error()),
            BlockedCommand::Commit(info) => {
                self.transactions.doom_commit(info);
                self.execute_blocked(&kept.command, scope);
            }
            BlockedCommand::Remove(_) => unreachable!("a removal needs no space"),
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
