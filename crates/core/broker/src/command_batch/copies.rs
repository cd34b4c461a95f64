//! Limits the copies of messages.
//!
//! A message has one record, however many queues it reaches. It has a further one for each address that holds it,
//! and for some [parts](crate::record_parts). These records are copies. In a transaction, each further destination of
//! a record counts as a small copy, too.
//!
//! The limit is for one transaction. Outside of one, it is for the consecutive messages of a session in a command
//! batch. It is checked before a copy is made.

use super::{CommandBatch, Destination};
use crate::id::SessionId;
use crate::limits_met::Limit;
use crate::record::Envelope;
use crate::refusal::Refusal;
use crate::work::cost;

/// The copies that a command batch has made.
#[derive(Debug, Default)]
pub struct MessageCopies {
    session: Option<SessionId>,
    /// The bytes copied for that session, or for the open transaction.
    bytes: usize,
    /// See [`CommandBatch::backlog`].
    backlog: u64,
    /// The open transaction has exceeded the limit, and takes no more messages.
    pub(super) is_exceeded: bool,
}

impl MessageCopies {
    pub const BYTES_MAX: usize = 64 << 20;
    /// The copies of one message.
    pub const COUNT_MAX: usize = 256;
    /// What a further destination counts.
    pub const DESTINATION_BYTES: usize = size_of::<Destination>();
    /// What each quorum queue of a message with a delivery time counts. The log gets a fact with its new totals.
    pub const DUE_QUEUE_BYTES: usize = 256;
    /// What the envelope of a copy counts: an address, a key and some numbers.
    const ENVELOPE_BYTES: usize = 600;

    /// What `count` copies of a message count. Too many count as more than [`MessageCopies::BYTES_MAX`].
    pub fn bytes(count: usize, message_bytes: usize) -> usize {
        match count <= Self::COUNT_MAX {
            true => count * (message_bytes + Self::ENVELOPE_BYTES),
            false => Self::BYTES_MAX + 1,
        }
    }

    /// The same for a message whose envelope may be large.
    pub fn of_message(count: usize, envelope: &Envelope<'_>, native: &[&[u8]]) -> usize {
        let mut encoded = Vec::new();
        envelope.encode(&mut encoded);
        let native: usize = native.iter().map(|part| part.len()).sum();
        Self::bytes(
            count,
            native + encoded.len().saturating_sub(Self::ENVELOPE_BYTES),
        )
    }

    pub fn refusal() -> Refusal {
        Refusal::LimitReached {
            limit: Limit::COPIES.name,
            max: (Self::BYTES_MAX >> 20) as u64,
        }
    }

    /// A transaction begins or ends.
    pub(super) fn restart(&mut self) {
        (self.bytes, self.is_exceeded) = (0, false);
    }
}

impl CommandBatch {
    /// The copies that count toward the limit for the next message of a session.
    pub fn copied_bytes(&self, session: SessionId) -> usize {
        match self.transaction_start.is_some() || self.copies.session == Some(session) {
            true => self.copies.bytes,
            false => 0,
        }
    }

    /// What this batch adds to the [backlog](crate::work::WorkAccount::backlog).
    #[inline]
    pub fn backlog(&self) -> u64 {
        self.copies.backlog
    }

    pub(super) fn add_backlog(&mut self, units: u64) {
        self.copies.backlog += units;
    }

    /// Charges the sender for work that its commands will cause.
    pub fn charge(&self, units: u64) {
        if let Some(work) = &self.work {
            work.charge(units);
        }
    }

    /// The first destination of a message is in the price of its command.
    pub(super) fn charge_destinations(&mut self, count: usize, is_logged: bool) {
        let units = (count as u64 - 1) * cost::DESTINATION;
        self.charge(units);
        if is_logged {
            self.copies.backlog += units;
        }
    }

    /// Counts copies before they are made. If they exceed the limit, returns false; an open transaction is then
    /// refused at its commit.
    pub fn count_copies(&mut self, session: SessionId, bytes: usize) -> bool {
        let total = self.copied_bytes(session) + bytes;
        if total > MessageCopies::BYTES_MAX || self.copies.is_exceeded {
            self.copies.is_exceeded = self.transaction_start.is_some();
            return false;
        }
        (self.copies.session, self.copies.bytes) = (Some(session), total);
        self.copies.backlog += cost::bytes(bytes);
        self.charge(cost::bytes(bytes));
        true
    }
}
