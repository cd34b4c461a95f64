//! Lets a front end see where the messages of a batch go, and put messages of its own before them.
//!
//! The messages of a log entry keep their order. So those that are moved get log entries of their own.

use super::tally::RecordCursor;
use super::{Command, CommandBatch, MessageBatch};
use crate::id::{NamespaceId, SessionId, ShardId};
use crate::per_shard::PerShard;

/// Where a session has sent a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CollectedSend<'a> {
    pub session: SessionId,
    pub namespace: NamespaceId,
    pub address: &'a str,
    pub key: &'a str,
}

/// The first of the commands that [`CommandBatch::move_to_front`] moves.
#[must_use]
pub struct PrecedingCommands(usize);

impl CommandBatch {
    /// Visits each publish, and each of its [parts](crate::record_parts). A log entry with an
    /// [uploaded body](super::UploadedBody) cannot be read yet, and is left out.
    pub fn visit_sends(&self, visit: &mut dyn FnMut(CollectedSend<'_>)) {
        let mut cursors = PerShard::<RecordCursor>::default();
        for (session, command) in &self.commands {
            let Command::Publish { copies, .. } = command else {
                continue;
            };
            let first = ShardId::ALL
                .into_iter()
                .find_map(|shard| Some((shard, copies[shard]?)));
            let Some(record) = first
                .filter(|(shard, copy)| self.batches[*shard][copy.batch as usize].gap_bytes == 0)
                .and_then(|(shard, copy)| cursors[shard].read(self, shard, copy))
            else {
                continue;
            };
            let envelope = &record.envelope;
            let parts = envelope.shared_parts().map(|it| (it.address, it.key));
            for (address, key) in parts.chain([(envelope.address, envelope.key)]) {
                visit(CollectedSend {
                    session: *session,
                    namespace: envelope.namespace,
                    address,
                    key,
                });
            }
        }
    }

    /// The next commands must not depend on the earlier ones of this batch.
    ///
    /// # Panics
    /// In a transaction.
    pub fn begin_preceding(&mut self) -> PrecedingCommands {
        assert!(
            self.transaction_start.is_none(),
            "a transaction keeps its place"
        );
        self.close_batches();
        PrecedingCommands(self.commands.len())
    }

    pub fn move_to_front(&mut self, PrecedingCommands(first): PrecedingCommands) {
        self.close_batches();
        let count = self.commands.len() - first;
        self.commands.rotate_right(count);
        for flood in &mut self.floods {
            *flood = flood.start + count..flood.end + count;
        }
    }

    fn close_batches(&mut self) {
        for batches in self.batches.values_mut() {
            if batches.last().is_some_and(|batch| !batch.heads.is_empty()) {
                batches.push(MessageBatch::default());
            }
        }
    }
}
