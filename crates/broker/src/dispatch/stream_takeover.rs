//! Streams with a single active consumer: the next one continues at the first message that the
//! previous one has not settled.
//!
//! Caveat: this is not logged. If no consumer waits, or the lead ends, the next one starts where it wants.

use std::collections::BTreeSet;

use super::consumers::Consumer;
use crate::band::{Band, Frontier};
use crate::command_batch::DeliveryOutcome;
use crate::id::Position;

/// The deliveries to the active consumer that it has not finished.
#[derive(Debug, Default)]
pub(super) struct UnfinishedReads {
    unsettled: BTreeSet<Position>,
    /// The first one that it has released, as it does with all when it ends. Forgotten if it finishes a
    /// later one: a stream does not deliver a message to the same consumer again.
    released: Option<Position>,
}

impl UnfinishedReads {
    pub fn delivered(&mut self, position: Position) {
        self.unsettled.insert(position);
    }

    pub fn settled(&mut self, position: Position, outcome: &DeliveryOutcome) {
        if !self.unsettled.remove(&position) {
            return;
        }
        self.released = match outcome {
            DeliveryOutcome::Release
            | DeliveryOutcome::ReleaseFailed
            | DeliveryOutcome::ReleaseCounted
            | DeliveryOutcome::ReleaseUntouched => {
                Some(self.released.map_or(position, |first| first.min(position)))
            }
            DeliveryOutcome::Accept
            | DeliveryOutcome::Reject { .. }
            | DeliveryOutcome::Expired
            | DeliveryOutcome::Forward(_) => self.released.filter(|first| *first > position),
        };
    }

    /// Lets `next` read on where `previous` has stopped.
    pub fn hand_over(self, previous: &Consumer, next: &mut Consumer) {
        let unfinished = self.unsettled.first().copied().into_iter();
        let first = unfinished.chain(self.released).min();
        next.scan = Frontier::default();
        next.scan
            .advance(first.unwrap_or(previous.scan.at(Band::FIRST)));
        next.stored_from = previous.stored_from;
        next.end = previous.end.clone();
    }
}
