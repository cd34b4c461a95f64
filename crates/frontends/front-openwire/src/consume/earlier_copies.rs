//! Copies of messages that a client still has from an earlier connection.
//!
//! After a failover, the server delivers all unacknowledged messages again. A transacted Java
//! consumer that was interrupted in a batch, or soon after a rollback, also redelivers its own
//! copies to the application, before all new ones. There are three cases:
//!
//! - The client recognizes the new copies as duplicates. It drops them, reports each with DELIVERED,
//!   and acknowledges its own copies instead.
//! - It drops them without a report. With `jms.checkForDuplicates=false`, this happens if the
//!   application received both copies in one batch, which the client then rolled back. It
//!   acknowledges 0 and 1 as earlier copies, with 2 to 4: first earlier 0, last 4, count 5.
//! - The application gets both copies, in different batches. After four earlier copies, the client
//!   acknowledges 0 to 2 as first earlier, last 2, count 7. Only 0 to 2 are settled: it will
//!   acknowledge the others again, as new ones, and fail if they are settled.
//!
//! The dispatch number in a message id tells the copies apart. The client acknowledges ranges in
//! transactions only if it delivers in order, so everything before a new message was delivered, too.
//!
//! Caveat: a batch that consists only of earlier copies settles nothing. In the second case its
//! messages stay held until the consumer closes, and are then redelivered.

use super::ack_range::{AckedMessages, in_order_of_client};

/// What is known of a client that has reconnected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct EarlierCopies {
    /// The last dispatch number of the earlier connection.
    last: i64,
    /// Whether the consumer acknowledges ranges in transactions. Others never name both copies.
    pub is_transacted: bool,
}

impl EarlierCopies {
    /// `last` is the last dispatch number before this connection.
    pub fn new(last: i64) -> EarlierCopies {
        EarlierCopies {
            last,
            is_transacted: false,
        }
    }

    /// Whether the client names an earlier copy and will name the new one, too.
    pub fn contains(&self, sequence: i64) -> bool {
        self.is_transacted && (1..=self.last).contains(&sequence)
    }
}

/// A message that a client names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NamedMessage {
    /// The index in dispatch order.
    Dispatched(usize),
    /// An earlier copy, and the index of the new one if the consumer has it.
    Earlier(Option<usize>),
}

/// Resolves a range that begins or ends with an earlier copy. `ahead` is that of
/// [`super::ack_range::resolve_range`].
pub(crate) fn resolve_earlier(
    first: Option<NamedMessage>,
    last: NamedMessage,
    count: usize,
    ahead: &[usize],
) -> AckedMessages {
    match (first, last) {
        // The first one got ahead of the earlier copies.
        (Some(NamedMessage::Dispatched(first)), NamedMessage::Earlier(_)) => {
            AckedMessages::one(first)
        }
        (_, NamedMessage::Earlier(_)) => AckedMessages::none(),
        (first, NamedMessage::Dispatched(last)) => {
            if let Some(NamedMessage::Earlier(Some(dropped))) = first
                && dropped + count == last + 1
            {
                return AckedMessages::contiguous(dropped..last + 1);
            }
            up_to_last(None, last, count, ahead).unwrap_or(AckedMessages::one(last))
        }
    }
}

/// Everything up to `last`, if the count leaves room for earlier copies before it. With a count of
/// 2, the last message may have got ahead of the others.
pub(crate) fn up_to_last(
    first: Option<usize>,
    last: usize,
    count: usize,
    ahead: &[usize],
) -> Option<AckedMessages> {
    let named = in_order_of_client(first, last, ahead);
    (count > 2 && named.len() < count).then_some(named)
}

#[cfg(test)]
mod tests {
    use super::NamedMessage::{Dispatched, Earlier};
    use super::*;

    #[test]
    fn only_new_copies_are_settled() {
        let check = |first, last, count, expected: &[usize]| {
            let named = resolve_earlier(first, last, count, &[]);
            let found: Vec<usize> = named.indexes().collect();
            assert_eq!(found, expected, "{first:?} to {last:?}, {count}");
        };
        check(Some(Earlier(Some(0))), Earlier(Some(4)), 5, &[]);
        check(None, Earlier(Some(0)), 1, &[]);
        // Three earlier copies, then 0 and 1.
        check(Some(Earlier(Some(2))), Dispatched(1), 5, &[0, 1]);
        check(Some(Earlier(None)), Dispatched(1), 3, &[0, 1]);
        check(Some(Earlier(None)), Dispatched(0), 2, &[0]);
        // The new copies of 0 and 1, or of 2, were dropped.
        check(Some(Earlier(Some(0))), Dispatched(4), 5, &[0, 1, 2, 3, 4]);
        check(Some(Earlier(Some(2))), Dispatched(4), 3, &[2, 3, 4]);
        // One got ahead of all others, or of all but the first.
        check(Some(Dispatched(13)), Earlier(Some(3)), 5, &[13]);
        check(Some(Earlier(Some(0))), Dispatched(13), 2, &[13]);
        // Nothing is known of the messages between them.
        check(Some(Earlier(None)), Dispatched(7), 3, &[7]);
    }
}
