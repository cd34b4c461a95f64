//! Keeps [extended](crate::record::Envelope::is_extended) records out of a cluster whose members cannot all read them.

use super::Node;
use super::batch_context::BatchContext;
use crate::command_batch::Command;
use crate::drops::DropReason;
use crate::id::{SessionId, ShardId};

impl Node {
    /// Whether a publish, or the transaction that begins with this command, has such a record, and must be refused.
    /// A refused message is logged with its batch, so its head is made readable for those members.
    ///
    /// Volatile queues count, too: their dead letters can reach the log.
    #[cold]
    pub(super) fn withdraw_extended(
        &mut self,
        command: &Command,
        rest: &[(SessionId, Command)],
        context: &mut BatchContext<'_>,
    ) -> bool {
        let is_begin = matches!(command, Command::Begin | Command::BeginTooLarge);
        let steps = rest.iter().map(|(_, step)| step);
        let steps = steps.take_while(|step| is_begin && !matches!(step, Command::Commit { .. }));
        let mut is_found = false;
        for step in std::iter::once(command).chain(steps) {
            let Command::Publish { copies, .. } = step else {
                continue;
            };
            for shard in ShardId::ALL {
                let Some(copy) = copies[shard] else { continue };
                let head = context.writes[shard].head(copy);
                is_found |= std::mem::take(&mut head.summary.is_extended);
            }
        }
        if is_found && matches!(command, Command::Publish { token: None, .. }) {
            self.count_drops(DropReason::Refused, 1);
        }
        is_found
    }
}
