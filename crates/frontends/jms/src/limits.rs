//! Limits for what one client or user can add to the shared tables.

/// Per connection.
pub(crate) const TEMPORARIES_MAX: usize = 10_000;
pub const TRANSACTIONS_MAX: usize = 1_024;
/// Messages of all open transactions of a connection, held in memory until commit.
pub const TRANSACTION_BYTES_MAX: usize = 64 << 20;
/// Acknowledgements and messages per transaction.
pub const TRANSACTION_STEPS_MAX: usize = 1_000_000;

/// The largest share of a user in the topics announced to new watchers. Topics beyond it work, but
/// have no advisories.
pub(crate) const TOPICS_MAX: usize = 10_000;

/// The largest share of a user in the messages that recovery policies keep. Each counts 1 KB more than its size.
pub(crate) const RECOVERY_BUFFER_BYTES_MAX: usize = 32 << 20;

/// Queues attached to one composite or wildcard consumer.
pub const ATTACHMENTS_MAX: usize = 16_384;

/// A user's share of the pairs of such a consumer and a queue. Each needs about 800 bytes.
pub(crate) const WILDCARD_QUEUES_MAX: usize = 100_000;

/// A user's share of the consumers of all connections.
pub(crate) const USER_CONSUMERS_MAX: usize = 1_000_000;

/// Messages waiting for a topic consumer beyond its window, without a policy; older ones are
/// dropped. Same as `pendingMessageLimitStrategy` in ActiveMQ's default configuration.
pub(crate) const PENDING_MAX: u64 = 1_000;

/// The MessageConsumed advisories of one consumer that wait for its acknowledgements.
pub const CONSUMED_ADVISORY_BYTES_MAX: usize = 1 << 20;
