//! Resolves which messages an acknowledgement covers.
//!
//! A client sends the first and the last message that its application received, and their count.
//! Usually these messages are contiguous in dispatch order. Three kinds of clients deviate:
//!
//! - After a rollback, Java clients sometimes deliver one prefetched message ahead of its turn.
//!   They acknowledge 13, 0, 1, 2, 3 as first 13, last 3, count 5. If that is rolled back, too,
//!   they keep this order, and another message can get ahead: 14, 13, 0, 1, 2.
//! - After a failover, Java clients may first acknowledge copies that they received over the earlier
//!   connection: see [`super::earlier_copies`].
//! - Clients before ActiveMQ 5.10 drop an expired message without acknowledging it. They
//!   acknowledge 0, 2 as first 0, last 2, count 2.
//!
//! So first and last are not enough: only messages that the count confirms are settled. Settling a
//! message that the client has not processed would lose it.
//!
//! Caveat: on a busy machine, a message sometimes gets into the middle of a batch, or two get ahead
//! at once. Such a batch matches no range: the acknowledgement is refused, and the client rolls
//! back. Guessing would lose messages. [`super::abandoned`] says what becomes of the batch.

use std::ops::Range;

use crate::limits::AHEAD_MAX;

/// The range that a client sends, as indexes in dispatch order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct OpenwireAckRange {
    /// `None` if the client sent only the last message.
    pub first: Option<usize>,
    pub last: usize,
    pub count: usize,
}

/// The messages that an acknowledgement covers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AckedMessages {
    pub range: Range<usize>,
    /// Indexes after the range, ascending.
    pub early: Vec<usize>,
}

impl AckedMessages {
    /// A single message.
    pub fn one(at: usize) -> AckedMessages {
        AckedMessages::contiguous(at..at + 1)
    }

    pub fn none() -> AckedMessages {
        AckedMessages::contiguous(0..0)
    }

    pub fn contiguous(range: Range<usize>) -> AckedMessages {
        let early = Vec::new();
        AckedMessages { range, early }
    }

    pub fn len(&self) -> usize {
        self.range.len() + self.early.len()
    }

    /// All indexes, in dispatch order.
    pub fn indexes(&self) -> impl Iterator<Item = usize> {
        self.range.clone().chain(self.early.iter().copied())
    }
}

/// Resolves a client's range; `None` if the count matches no set of messages. `ahead` has the
/// indexes of messages that got ahead earlier and were rolled back, in the client's order.
/// `expired` counts the expired messages in a range.
pub(crate) fn resolve_range(
    claim: OpenwireAckRange,
    ahead: &[usize],
    expired: impl FnOnce(Range<usize>) -> usize,
) -> Option<AckedMessages> {
    let OpenwireAckRange { first, last, count } = claim;
    let start = match first {
        None if count == 1 => last,
        None => 0,
        Some(first) => first,
    };
    let neighbours = start..last + 1;
    let are_neighbours = neighbours.len() == count;
    if are_neighbours && ahead.is_empty() {
        return Some(AckedMessages::contiguous(neighbours));
    }
    let in_order = in_order_of_client(first, last, ahead);
    if in_order.len() == count {
        return Some(in_order);
    }
    if are_neighbours {
        return Some(AckedMessages::contiguous(neighbours));
    }
    let excess = neighbours.len().saturating_sub(count);
    if excess > 0 && count > 0 && excess <= expired(neighbours.clone()) {
        return Some(AckedMessages::contiguous(neighbours));
    }
    // With a count of 2, first and last are the two messages, wherever they are.
    let pair = first.filter(|first| *first != last && count == 2)?;
    Some(AckedMessages {
        range: 0..0,
        early: vec![pair.min(last), pair.max(last)],
    })
}

/// The messages up to `last` in the client's order: `first`, then `ahead`, then all others.
pub(crate) fn in_order_of_client(
    first: Option<usize>,
    last: usize,
    ahead: &[usize],
) -> AckedMessages {
    let others = ahead.iter().copied().filter(|at| Some(*at) != first);
    let mut ahead: Vec<usize> = first.into_iter().chain(others).collect();
    let range = match ahead.iter().position(|at| *at == last) {
        Some(at) => {
            ahead.truncate(at + 1);
            0..0
        }
        None => 0..last + 1,
    };
    ahead.retain(|at| *at >= range.end);
    ahead.sort_unstable();
    AckedMessages {
        range,
        early: ahead,
    }
}

/// Records a rollback. The client redelivers the batch to its application in the same order, before
/// all other messages.
pub(crate) fn keep_ahead(ahead: &mut Vec<i64>, first: i64, is_oldest: bool) {
    ahead.retain(|known| *known != first);
    if !(ahead.is_empty() && is_oldest) {
        ahead.insert(0, first);
        ahead.truncate(AHEAD_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a client that rolls back half of its random batches; each time, one message may
    /// get ahead of the others. If two do, some acknowledgements may be refused, but none is
    /// resolved wrongly.
    #[test]
    fn ranges_after_rollbacks_are_resolved() {
        let mut rng = support::Rng::congruential(1, 1);
        for ahead_max in 1..=2 {
            let mut dispatched: Vec<i64> = (0..3_000).collect();
            let mut client = dispatched.clone();
            let mut ahead = Vec::new();
            while client.len() > 40 {
                let mut batch = client[..1 + rng.index(6)].to_vec();
                let place = |message: &i64| dispatched.binary_search(message).expect("held");
                let claim = OpenwireAckRange {
                    first: Some(place(&batch[0])),
                    last: place(&batch[batch.len() - 1]),
                    count: batch.len(),
                };
                let places: Vec<usize> = ahead.iter().map(place).collect();
                let Some(named) = resolve_range(claim, &places, |_| 0) else {
                    assert!(ahead_max > 1, "{claim:?}, {places:?}");
                    continue;
                };
                let found: Vec<i64> = named.indexes().map(|at| dispatched[at]).collect();
                let first = batch[0];
                batch.sort_unstable();
                assert_eq!(found, batch);
                if rng.index(2) == 0 {
                    dispatched.retain(|message| !batch.contains(message));
                    client.retain(|message| !batch.contains(message));
                    ahead.retain(|message| !batch.contains(message));
                    continue;
                }
                keep_ahead(&mut ahead, first, claim.first == Some(0));
                if rng.index(4) == 0 {
                    for _ in 0..=rng.index(ahead_max) {
                        let early = client.remove(rng.index(40));
                        client.insert(0, early);
                    }
                }
            }
        }
    }

    /// The consumer holds messages from 0 on; 5 and 6 have expired.
    #[test]
    fn the_count_decides_which_messages_are_acked() {
        let check =
            |what: &str, ahead: &[usize], first, last, count, expected: Option<&[usize]>| {
                let claim = OpenwireAckRange { first, last, count };
                let expired = |range: Range<usize>| range.filter(|at| (5..7).contains(at)).count();
                let found = resolve_range(claim, ahead, expired).map(|named| {
                    assert_eq!(named.len(), named.indexes().count());
                    named.indexes().collect::<Vec<_>>()
                });
                assert_eq!(found.as_deref(), expected, "{what}");
            };
        check("one", &[], Some(3), 3, 1, Some(&[3]));
        check("one without a first", &[], None, 3, 1, Some(&[3]));
        check("neighbours", &[], Some(0), 2, 3, Some(&[0, 1, 2]));
        check("all up to the last", &[], None, 2, 3, Some(&[0, 1, 2]));
        check(
            "older ones are left",
            &[],
            Some(8),
            10,
            3,
            Some(&[8, 9, 10]),
        );
        check("too few", &[], Some(8), 12, 4, None);
        check("too many", &[], Some(0), 4, 6, None);
        check("none", &[], Some(0), 0, 0, None);
        check("absurd", &[], Some(0), 0, usize::MAX, None);

        check("one ahead", &[], Some(13), 3, 5, Some(&[0, 1, 2, 3, 13]));
        check(
            "ahead by little",
            &[],
            Some(2),
            4,
            5,
            Some(&[0, 1, 2, 3, 4]),
        );
        check("ahead, too few", &[], Some(13), 3, 4, None);
        check("ahead, too many", &[], Some(13), 3, 6, None);
        check(
            "the same again",
            &[13],
            Some(13),
            3,
            5,
            Some(&[0, 1, 2, 3, 13]),
        );
        check(
            "a second one",
            &[13],
            Some(14),
            2,
            5,
            Some(&[0, 1, 2, 13, 14]),
        );
        check(
            "a second one before it",
            &[13],
            Some(9),
            2,
            5,
            Some(&[0, 1, 2, 9, 13]),
        );
        check("two that are named", &[], Some(14), 9, 2, Some(&[9, 14]));
        check("both alone", &[14, 13], Some(14), 13, 2, Some(&[13, 14]));
        check("one of both", &[14, 13], Some(14), 14, 1, Some(&[14]));
        check(
            "the other one first",
            &[14, 13],
            Some(13),
            0,
            3,
            Some(&[0, 13, 14]),
        );
        check("two ahead at once", &[], Some(14), 2, 5, None);

        check(
            "one dropped as expired",
            &[],
            Some(4),
            8,
            4,
            Some(&[4, 5, 6, 7, 8]),
        );
        check("both dropped", &[], Some(4), 8, 3, Some(&[4, 5, 6, 7, 8]));
        check("more than expired", &[], Some(3), 9, 4, None);
    }
}
