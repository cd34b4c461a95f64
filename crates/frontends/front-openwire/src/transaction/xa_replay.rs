//! Detects XA branches that have lost their acknowledgements in a failover.
//!
//! After a reconnect a client replays the steps and the sends of its branches, but no acknowledgement. It
//! rolls a branch back itself only if the branch has not ended. Committing an ended one would store its sends
//! and deliver its received messages again.
//!
//! A client acknowledges just before END, and a replay keeps the command ids. So an id is missing before the
//! END of such a branch. Threads that share a connection can swap ids, too, so gaps count only during the replay.
//!
//! Caveat: the missing command can be another one, such as the close of a producer. A branch that only sends
//! is then rolled back without need, if its connection has a consumer.

use broker::id::Millis;
use openwire::{
    OpenwireCommand, OpenwireIdentity, TransactionId, TransactionInfo, TransactionStep,
};

use super::transactions::OpenwireTransactions;
use crate::consume::consumers::OpenwireConsumers;

/// A replay has no end mark. It ends with a command that is never replayed, or after this time.
const REPLAY_MS_MAX: u64 = 30_000;

/// Exists while a reconnected client may be replaying its state.
#[derive(Clone, Copy)]
pub(crate) struct FailoverReplay {
    last_command_id: i32,
    deadline: Millis,
}

impl FailoverReplay {
    pub fn after(command_id: i32, now: Millis) -> FailoverReplay {
        FailoverReplay {
            last_command_id: command_id,
            deadline: now.plus(REPLAY_MS_MAX),
        }
    }
}

impl OpenwireTransactions {
    /// Must see each command before it is executed.
    #[cold]
    pub fn follow_replay(
        &mut self,
        command: &OpenwireCommand<'_>,
        consumers: &OpenwireConsumers,
        now: Millis,
    ) {
        let Some(replay) = self.replay.take().filter(|it| now <= it.deadline) else {
            return;
        };
        let id = command.base_command().unwrap_or_default().command_id;
        let next = FailoverReplay {
            last_command_id: id,
            ..replay
        };
        self.replay = match command {
            // A keep-alive has no command id.
            OpenwireCommand::KeepAliveInfo(_) => Some(replay),
            OpenwireCommand::TransactionInfo(info) => {
                if id != replay.last_command_id.wrapping_add(1) {
                    self.gap_before(info, consumers);
                }
                Some(next)
            }
            OpenwireCommand::ConnectionInfo(_)
            | OpenwireCommand::DestinationInfo(_)
            | OpenwireCommand::SessionInfo(_)
            | OpenwireCommand::ProducerInfo(_)
            | OpenwireCommand::ConsumerInfo(_) => Some(next),
            OpenwireCommand::Message(message) => message.transaction_id.is_some().then_some(next),
            OpenwireCommand::RemoveInfo(info) => {
                matches!(info.object_id, Some(OpenwireIdentity::Producer(_))).then_some(next)
            }
            _ => None,
        };
    }

    fn gap_before(&mut self, info: &TransactionInfo, consumers: &OpenwireConsumers) {
        if TransactionStep::from_wire(info.step) == Some(TransactionStep::End)
            && let Some(id @ TransactionId::Xa(_)) = &info.transaction_id
            && consumers.iter().any(|one| one.dispatched.is_tracked())
        {
            self.mark_rollback_only(id);
        }
    }
}
