//! What the RocketMQ front end counts for the metrics of Apache's broker.

use broker::id::{AddressId, ConsumerGroupId, NamespaceId};

/// The upper bounds of the classes in [`Meter::sizes`], in bytes.
pub const SIZE_BOUNDS: [u64; 6] = [1 << 10, 4 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20];

/// A topic, and what happened to its messages.
pub type MeterKey = (AddressId, MeteredStep);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MeteredStep {
    /// A producer has sent them. The type is `normal`, `fifo`, `delay` or `transaction`.
    Sent {
        message_type: &'static str,
    },
    Delivered(ConsumerGroupId),
    DeadLettered(ConsumerGroupId),
    Committed,
    RolledBack,
}

/// Totals since the start of the lead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Meter {
    pub messages: u64,
    pub bytes: u64,
    /// The number of sent messages in each class of [`SIZE_BOUNDS`]. Larger ones are in none.
    pub sizes: [u64; SIZE_BOUNDS.len()],
}

/// The present state of the broker.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BrokerGauges {
    /// The bits of `brokerPermission` in the first broker group.
    pub permission: u32,
    /// The number of undecided transactional messages for each topic that has any.
    pub half_messages: Vec<(NamespaceId, Box<str>, u64)>,
}
