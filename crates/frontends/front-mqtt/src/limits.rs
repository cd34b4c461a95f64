//! The limits that no setting changes.

/// Also of a filter.
pub(crate) const TOPIC_BYTES_MAX: usize = 4096;
/// As in Mosquitto. Each level costs a node in the index of the exchange.
pub(crate) const FILTER_LEVELS_MAX: usize = 200;
pub(crate) const CLIENT_ID_BYTES_MAX: usize = 1024;
/// So many filters of a packet are one change of the topology.
pub(crate) const FILTER_SLICE: usize = 512;
/// A connection is not read while this many of its packets wait for their answers.
pub(crate) const ANSWERS_MAX: usize = 16_384;
/// The same with more unfinished messages of QoS 2 than this, because the refusal of one searches the later answers.
pub(crate) const QOS_2_ANSWERS_MAX: usize = 1024;
/// A connection is not read once this much of its messages waits for a login backend that fails.
pub(crate) const DEFERRED_BYTES_MAX: usize = 1 << 20;
/// Unacknowledged deliveries. Twice as many, and one for each shared subscription, need a packet identifier.
pub(crate) const WINDOW_MAX: u16 = 16_384;
/// The packets of one message for different subscription identifiers. The last has all further identifiers. Each may
/// need a packet identifier, for twice the largest `mqtt.receive_maximum` of messages.
pub(crate) const COPIES_MAX: usize = 16;
/// Shared subscriptions of a session. Each has a consumer, whose credit is renewed in every batch.
pub(crate) const SHARES_MAX: usize = 4096;
/// A connection holds this many shared messages that it may not read, and passes on as many in [`PACE_CHECK_MS`].
pub(crate) const DECLINED_MAX: usize = 1024;
/// While a connection keeps this much of deliveries that it cannot send yet, it takes no more.
pub(crate) const BACKLOG_BYTES_MAX: usize = 4 << 20;
/// A client does not keep up if this much is still unsent after [`PACE_CHECK_MS`].
pub(crate) const STALL_BYTES: usize = 64 << 10;
pub(crate) const PACE_CHECK_MS: u64 = 500;
/// A user's share of the memory for wills that wait.
pub(crate) const WILL_BYTES_MAX: usize = 256 << 20;
/// A new lead waits at least this long for a client before it publishes its will.
pub(crate) const RETURN_S_MIN: u32 = 30;
/// An empty list of a connection keeps its memory up to this many items.
pub(crate) const KEPT_ITEMS_MAX: usize = 8;
