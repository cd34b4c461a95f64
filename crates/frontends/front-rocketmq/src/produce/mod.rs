//! The requests that store a message.
//!
//! A sent message ([`send`], [`batch`]) is stored ([`storing`]) in the format that a pull returns ([`message`]), with
//! the broker's own fields empty. The physical offset in the protocol is the internal message reference.
//!
//! Messages sent back for a retry ([`retry`]) and delayed messages are new messages, invisible until due. A sender can
//! [`recall`] a timed one, or send its [`cancellation`]. A [`reply`] is also pushed to the producer that waits for it.

pub(crate) mod batch;
pub(crate) mod blocking;
pub(crate) mod cancellation;
pub(crate) mod held;
pub(crate) mod message;
pub(crate) mod mirrored;
pub(crate) mod placement;
pub(crate) mod recall;
pub(crate) mod reply;
pub(crate) mod retry;
mod retry_limit;
pub(crate) mod send;
mod send_target;
pub(crate) mod slowed;
pub(crate) mod storing;
mod unique;

use broker::counters::ClientCounters;
use broker::id::{AddressId, PartitionId};

use crate::connection::RocketmqScope;

/// The part of a connection that stores messages, and counts them.
#[derive(Default)]
pub(crate) struct RocketmqProducer {
    /// Without deliveries.
    counters: ClientCounters,
    held: Option<Box<held::HeldSends>>,
    pub slowed: slowed::SlowedSends,
}

impl RocketmqProducer {
    pub fn counters(&self) -> ClientCounters {
        self.counters
    }

    /// Counts a half message from this producer. It is stored in `half_topic`.
    fn count_half_message(
        &mut self,
        half_topic: AddressId,
        native: &[u8],
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        scope
            .shared
            .meters
            .sent(half_topic, "transaction", native.len());
        let traffic = &mut scope.shared.traffic;
        let user = || scope.shared.connections.user(scope.caller.session);
        let counted = PartitionId::new(half_topic, scope.caller.broker_group, 0);
        traffic.put(counted, native, 1, false, scope.cx.now, user);
        self.counters.publish(native.len());
        scope.count_publish(native.len());
    }

    /// Counts messages that are stored, of which the producer is informed.
    pub fn count_confirmed(&mut self, messages: usize, scope: &mut RocketmqScope<'_, '_>) {
        let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
        traffic.confirmed(messages);
        self.counters.confirmed += messages as u64;
    }
}
