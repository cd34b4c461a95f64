//! The command batch as front ends see it: it takes only proofs.

use std::sync::Arc;

use broker::command_batch::{
    BranchPreparation, CollectedSend, Command, CommandBatch, Credit, LeaseCommand, LeaseSource,
    PrecedingCommands, PublishCommand, UploadedBody,
};
use broker::drops::DropReason;
use broker::id::{AddressId, ConsumerId, Position, QueueId, SessionId, Token};
use broker::record::Envelope;
use broker::streams::{AppendedEntry, StreamAppend};
use broker::topology::Hold;

use super::SendPermit;

/// A command that its user may give.
#[derive(Clone, PartialEq, Debug)]
#[must_use]
pub struct PermittedCommand(pub(super) Command);

/// The commands that name no object, but at most a consumer or a request of their own session. They need no
/// right. [`Command`] describes them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SessionCommand {
    Barrier {
        token: Token,
    },
    Detach {
        token: Token,
        consumer: ConsumerId,
    },
    Credit {
        consumer: ConsumerId,
        credit: Credit,
    },
    Fetch {
        consumer: ConsumerId,
        count: u32,
    },
    Drain {
        token: Token,
        consumer: ConsumerId,
    },
    WatchActive {
        consumer: ConsumerId,
    },
    CancelTake {
        take: Token,
        source: LeaseSource,
    },
    CountDrop(DropReason),
    /// The broker ignores it unless the session holds the message.
    Redelivered {
        queue: QueueId,
        position: Position,
    },
    Pause,
    Resume,
    End {
        token: Option<Token>,
    },
}

impl From<SessionCommand> for PermittedCommand {
    #[inline]
    fn from(command: SessionCommand) -> PermittedCommand {
        PermittedCommand(match command {
            SessionCommand::Barrier { token } => Command::Barrier { token },
            SessionCommand::Detach { token, consumer } => Command::Detach { token, consumer },
            SessionCommand::Credit { consumer, credit } => Command::Credit { consumer, credit },
            SessionCommand::Fetch { consumer, count } => Command::Fetch { consumer, count },
            SessionCommand::Drain { token, consumer } => Command::Drain { token, consumer },
            SessionCommand::WatchActive { consumer } => Command::WatchActive { consumer },
            SessionCommand::CancelTake { take, source } => {
                LeaseCommand::CancelTake { take, source }.into()
            }
            SessionCommand::CountDrop(reason) => Command::CountDrop(reason),
            SessionCommand::Redelivered { queue, position } => {
                Command::Redelivered { queue, position }
            }
            SessionCommand::Pause => Command::Pause,
            SessionCommand::Resume => Command::Resume,
            SessionCommand::End { token } => Command::End { token },
        })
    }
}

impl PermittedCommand {
    /// See [`Command::requested_by`].
    pub fn requested_by(self, session: Option<SessionId>) -> PermittedCommand {
        PermittedCommand(self.0.requested_by(session))
    }
}

/// A [`CommandBatch`], whose methods describe these.
pub struct GuardedCommands<'a>(pub(super) &'a mut CommandBatch);

/// Permitted commands that the broker gets together, in a later turn.
pub struct StagedCommands(CommandBatch);

impl StagedCommands {
    pub fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }
}

impl<'a> GuardedCommands<'a> {
    pub fn new(batch: &'a mut CommandBatch) -> GuardedCommands<'a> {
        GuardedCommands(batch)
    }

    #[inline]
    pub fn push(&mut self, session: SessionId, command: impl Into<PermittedCommand>) {
        let command = command.into().0;
        if let units @ 1.. = command.surcharge() {
            self.0.charge(units);
        }
        self.0.push(session, command);
    }

    /// # Panics
    /// If the permit is for another address or key than the envelope.
    #[inline]
    pub fn publish(
        &mut self,
        session: SessionId,
        permit: SendPermit,
        publish: PublishCommand<'_>,
        native: &[&[u8]],
    ) {
        permit.assert_covers(publish.envelope);
        self.0.publish(session, publish, native);
    }

    /// See [`CommandBatch::omit_confirm`].
    #[inline]
    pub fn omit_confirm(&mut self) {
        self.0.omit_confirm();
    }

    /// # Panics
    /// As [`GuardedCommands::publish`], and in a transaction.
    #[inline]
    pub fn append<'e>(
        &mut self,
        session: SessionId,
        permit: SendPermit,
        append: StreamAppend<'_>,
        entries: impl IntoIterator<Item = AppendedEntry<'e>>,
    ) {
        permit.assert_covers(append.envelope);
        self.0.append(session, append, entries);
    }

    /// # Panics
    /// As [`GuardedCommands::publish`].
    #[inline]
    pub fn publish_and_hold(
        &mut self,
        session: SessionId,
        permit: SendPermit,
        publish: PublishCommand<'_>,
        holds: &[Hold],
        native: &[&[u8]],
    ) {
        permit.assert_covers(publish.envelope);
        self.0.publish_and_hold(session, publish, holds, native);
    }

    /// It stores nothing, so it needs no permit. Call it after the rights are checked.
    #[inline]
    pub fn note_unrouted(&mut self, session: SessionId, envelope: &Envelope<'_>, native: &[&[u8]]) {
        self.0.note_unrouted(session, envelope, native);
    }

    /// `routed_at` is the version of the topology.
    pub fn begin_staging(&self, routed_at: u64) -> StagedCommands {
        StagedCommands(self.0.for_staging(routed_at))
    }

    /// The next commands are staged, until a second call with the same argument.
    pub fn swap_staged(&mut self, staged: &mut StagedCommands) {
        std::mem::swap(self.0, &mut staged.0);
    }

    /// No other command is executed between these.
    pub fn add_staged(&mut self, staged: StagedCommands) {
        self.0.add_staged(staged.0);
    }

    /// It stores nothing, so it needs no permit. Call it after the rights are checked.
    pub fn note_dropped(&mut self, session: SessionId, address: AddressId, key: &str) {
        self.0.note_dropped(session, address, key);
    }

    pub fn lend_upload(&mut self, upload: &Arc<Vec<u8>>) {
        self.0.lend_upload(upload);
    }

    #[inline]
    pub fn uploaded(&self, body: &[u8]) -> Option<UploadedBody> {
        self.0.uploaded(body)
    }

    #[inline]
    pub fn uploaded_together(&self, parts: &[&[u8]]) -> Option<UploadedBody> {
        self.0.uploaded_together(parts)
    }

    pub fn visit_sends(&self, visit: &mut dyn FnMut(CollectedSend<'_>)) {
        self.0.visit_sends(visit);
    }

    pub fn begin_preceding(&mut self) -> PrecedingCommands {
        self.0.begin_preceding()
    }

    pub fn move_to_front(&mut self, commands: PrecedingCommands) {
        self.0.move_to_front(commands);
    }

    /// Each command of a transaction has its own proof.
    pub fn begin(&mut self, session: SessionId) {
        self.0.begin(session);
    }

    pub fn begin_branch(&mut self, session: SessionId, preparation: BranchPreparation) {
        self.0.begin_branch(session, preparation);
    }

    pub fn commit(&mut self, session: SessionId, token: Token) {
        self.0.commit(session, token);
    }

    #[inline]
    pub fn is_preparing(&self) -> bool {
        self.0.is_preparing()
    }
}
