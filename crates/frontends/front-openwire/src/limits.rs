//! Limits for the resources that one peer can use.

pub(crate) use jms::{TRANSACTION_BYTES_MAX, TRANSACTION_STEPS_MAX, TRANSACTIONS_MAX};

/// A connection without a WireFormatInfo is closed after this time.
pub(crate) const HANDSHAKE_MS: u64 = 30_000;
/// Delay before a refused connection is closed, so that the peer can read the error.
pub(crate) const REFUSED_MS: u64 = 2_000;
/// Characters of a refused user name that the error quotes.
pub(crate) const NAME_SHOWN_MAX: usize = 128;
/// Time limit of a pull without waiting, if the broker must search for a message.
pub(crate) const PULL_IMMEDIATE_MS: u64 = 50;

/// Per connection. Closing a connection ends all of them in one step.
pub(crate) const CONSUMERS_MAX: usize = 65_536;
pub(crate) const PRODUCERS_MAX: usize = 50_000;
/// Blocked messages, per connection: with and without a sender that waits for the
/// response. Beyond either limit the socket is not read.
pub(crate) const BLOCKED_AWAITED_BYTES_MAX: usize = 64 << 20;
pub(crate) const BLOCKED_UNAWAITED_BYTES_MAX: usize = 256 << 10;
/// The global id and the branch qualifier of an Xid, each. The XA specification allows 64.
pub(crate) const XID_PART_BYTES_MAX: usize = 128;

/// Messages that one retroactive subscription recovers; held in memory until they are stored again.
pub(crate) const RECOVERED_BYTES_MAX: usize = 64 << 20;

/// Largest window of a consumer; Java clients request no more.
pub(crate) const PREFETCH_MAX: u32 = 32_767;
/// Unacknowledged messages per consumer.
pub(crate) const UNACKNOWLEDGED_MAX: u32 = 1_000_000;
/// Messages per consumer that got ahead of others in the client: at most one per rollback.
pub(crate) const AHEAD_MAX: usize = 64;
/// Replies to one request for statistics, and the queues that it may look at.
pub(crate) const STATISTICS_REPLIES_MAX: usize = 10_000;
pub(crate) const STATISTICS_QUEUES_MAX: usize = 100_000;
/// Waiting pulls per consumer.
pub(crate) const PULLS_MAX: usize = 1_024;

/// With more unsent bytes, a connection gets only the advisories that clients need to work.
pub(crate) const ADVISORY_UNSENT_BYTES_MAX: usize = 1 << 20;
/// With more unsent bytes, a connection is closed.
pub(crate) const UNSENT_BYTES_MAX: usize = 64 << 20;
