//! Messages that a client has given up without saying which they are.
//!
//! After a rollback, Java clients sometimes deliver a prefetched message in the middle of a batch:
//! 0, 13, 1, 2, 3. Their acknowledgement (first 0, last 3, count 5) does not name it and is refused.
//! The client retries, and at last sends POISON for the batch, which is refused, too. It will never
//! mention these messages again. If they stayed, they would spoil the count of later ranges, whose
//! messages would then be abandoned as well.
//!
//! The client goes on in dispatch order, so its next range shows what it has passed over.

use std::sync::Arc;

use super::ack_range::AckedMessages;

/// What is known of the batches whose POISON acknowledgement was refused.
#[derive(Default, Debug)]
pub(crate) struct AbandonedMessages {
    count: usize,
    /// The client's reason for the last batch.
    cause: Option<Arc<str>>,
}

impl AbandonedMessages {
    pub fn add(&mut self, count: usize, cause: Option<Arc<str>>) {
        self.count = self.count.saturating_add(count);
        self.cause = cause;
    }

    /// Takes the messages before an acknowledged range, and their cause, if the client has
    /// abandoned that many.
    pub fn take_before(
        &mut self,
        acked: &AckedMessages,
    ) -> Option<(AckedMessages, Option<Arc<str>>)> {
        let passed = acked.range.start;
        // A single message may have got ahead of the others.
        if passed == 0 || acked.range.len() < 2 {
            return None;
        }
        self.count = self.count.checked_sub(passed)?;
        Some((AckedMessages::contiguous(0..passed), self.cause.clone()))
    }
}
