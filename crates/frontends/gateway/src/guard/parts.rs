//! Messages with [parts](broker::record_parts), and the limit of [copies](broker::command_batch::MessageCopies).

use broker::command_batch::PublishCommand;
use broker::id::SessionId;

use super::{GuardedCommands, SendPermit};

impl GuardedCommands<'_> {
    /// Stores one record for the parts that its envelope lists.
    ///
    /// # Panics
    /// Unless each part has its permit, in the same order, and the envelope has the address and key of the first.
    pub fn publish_parts(
        &mut self,
        session: SessionId,
        permits: &[SendPermit],
        publish: PublishCommand<'_>,
        native: &[&[u8]],
    ) {
        let envelope = publish.envelope;
        permits[0].assert_is_for(envelope.namespace, envelope.address, envelope.key);
        let mut permits = permits.iter();
        for part in envelope.shared_parts() {
            let permit = permits.next().expect("each part has a permit");
            permit.assert_is_for(envelope.namespace, part.address, part.key);
        }
        self.0.publish(session, publish, native);
    }

    pub fn count_copies(&mut self, session: SessionId, bytes: usize) -> bool {
        self.0.count_copies(session, bytes)
    }

    pub fn copied_bytes(&self, session: SessionId) -> usize {
        self.0.copied_bytes(session)
    }

    /// Whether this batch alone fills the [backlog](broker::work::WorkAccount::backlog). Sends that a front end has
    /// kept must then wait until it is stored.
    pub fn fills_backlog(&self) -> bool {
        self.0.backlog() >= broker::work::BACKLOG_MAX
    }
}
