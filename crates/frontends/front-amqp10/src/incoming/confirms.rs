//! Joins the accepted transfers of a batch to ranged dispositions.

use amqp10::{DeliveryState, Role, write_disposition};

use crate::scope::Amqp10Scope;

/// Ranges of delivery ids, each with its first and last.
#[derive(Default)]
pub(crate) struct AcceptedTransfers(Vec<(u32, u32)>);

impl AcceptedTransfers {
    #[inline]
    pub fn add(&mut self, id: u32) {
        match self.0.last_mut() {
            // A range never wraps, because clients walk it with plain integers.
            Some((_, last)) if last.checked_add(1) == Some(id) => *last = id,
            Some(_) | None => self.0.push((id, id)),
        }
    }

    pub fn send(&mut self, channel: u16, scope: &mut Amqp10Scope<'_, '_>) {
        // Durable and volatile queues answer at different times.
        self.0.sort_unstable();
        self.0.dedup_by(|next, range| {
            let is_adjacent = range.1.checked_add(1) == Some(next.0);
            if is_adjacent {
                range.1 = next.1;
            }
            is_adjacent
        });
        for (first, last) in self.0.drain(..) {
            write_disposition(
                channel,
                Role::Receiver,
                first,
                last,
                DeliveryState::ACCEPTED,
                scope.out(),
            );
        }
    }
}
