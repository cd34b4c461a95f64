//! A consumer that waits at a queue with priorities gets new messages in the order of their arrival.
//!
//! Each of them would have been delivered at once. It must make no difference that several are synced
//! together, or that the first one waits for its mark. Priorities order the messages that no consumer
//! has room for.

use super::QueueDispatch;
use super::delivery_step::DeliveryStep;
use crate::band::Frontier;
use crate::id::Position;
use crate::shard_state::{EntryLookup, QueueState};

impl QueueDispatch {
    /// The next free position for a consumer that `scan` has not passed.
    pub fn next_in_turn(&self, known: &QueueState, scan: &Frontier) -> Option<Position> {
        let first = self.next_free(known, scan)?;
        let arrived = match &self.offered {
            Some(offered) => self.first_arrived(known, scan, offered, first),
            None => None,
        };
        Some(arrived.unwrap_or(first))
    }

    /// The oldest among the first messages of all bands. `None` if the consumer has not taken one that
    /// was offered before: then it has not waited.
    fn first_arrived(
        &self,
        known: &QueueState,
        scan: &Frontier,
        offered: &Frontier,
        first: Position,
    ) -> Option<Position> {
        let heads = std::iter::successors(Some(first), |head| {
            let skip = |at: Position| scan.skip(self.cursor.skip(at.max(head.band().end())));
            self.next_fresh(known, skip)
        });
        let mut oldest = None;
        for head in heads {
            let EntryLookup::Entry(entry) = known.entry(head) else {
                return None;
            };
            if offered.has_passed(head) || self.returned.contains(head) {
                return None;
            }
            let arrival = (entry.index(), entry.slot(), head);
            oldest = Some(oldest.map_or(arrival, |oldest| arrival.min(oldest)));
        }
        oldest.map(|(_, _, position)| position)
    }
}

impl DeliveryStep<'_> {
    /// Notes at the end of a step whether consumers wait for the next messages.
    pub fn note_offered(&self, queue: &mut QueueDispatch) {
        if !queue.consumers.has_waiting_receivers() {
            queue.offered = None;
        } else if self.has_served_all(queue) {
            let offered = queue.offered.get_or_insert_default();
            offered.extend(self.known.next_positions());
        }
    }
}
