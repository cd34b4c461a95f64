//! Settings of the AMQP 1.0 front end, and its limits.

use amqp::SaslMechanism;
use declarations::rabbitmq::parameter::RABBITMQ_VERSION;

/// A user's share of the links of all connections.
pub(crate) const USER_LINKS_MAX: usize = 1_000_000;
/// The longest container id, link name and address.
pub(crate) const NAME_BYTES_MAX: usize = 4096;
/// The longest routing key, as in AMQP 0-9-1.
pub(crate) const KEY_BYTES_MAX: usize = 255;
/// A link with this many unsettled deliveries gets no more, whatever its credit.
pub(crate) const UNSETTLED_PER_LINK_MAX: u32 = 1_000_000;
/// The unfinished messages of a connection, unless a single message may be larger.
pub(crate) const UNFINISHED_BYTES_MAX: usize = 64 << 20;
/// While the deliveries that wait for session windows exceed this, no link of the connection gets more.
pub(crate) const BACKLOG_BYTES_MAX: usize = 16 << 20;
/// A connection that sends more than this during an alarm is not read until the alarm ends. Credit cannot be taken
/// back: go-amqp computes an unlimited one if messages are in flight.
pub(crate) const ALARM_BYTES_MAX: usize = 4 << 20;
/// The shortest idle time-out that a client may ask for.
pub(crate) const IDLE_TIMEOUT_MS_MIN: u32 = 100;
/// How long the peer has to answer the server's close, or to read a refusal.
pub(crate) const CLOSE_GRACE_MS: u64 = 3_000;

#[derive(Clone, PartialEq, Debug)]
pub struct Amqp10Settings {
    /// Also the server's container id.
    pub node_name: String,
    /// The version of RabbitMQ reported to clients.
    pub version: String,
    /// Those that AMQP 1.0 does not have are not offered.
    pub mechanisms: Vec<SaslMechanism>,
    /// The user of clients that log in with [`SaslMechanism::Anonymous`].
    pub anonymous_user: String,
    /// A connection is closed after this much silence; 0 for never.
    pub idle_timeout_ms: u32,
    /// In bytes.
    pub frame_max: u32,
    /// Sessions per connection; 0 for the protocol's limit.
    pub channel_max: u16,
    /// Links per connection.
    pub links_max: usize,
    pub links_per_session_max: usize,
    /// How many messages a sender may have on their way to the log.
    pub link_credit: u32,
    pub connections_max: usize,
    /// How long consumers of quorum queues may take to settle a delivery.
    pub consumer_timeout_ms: u64,
    pub transaction_messages_max: usize,
    /// In bytes, with all sections.
    pub message_size_max: u64,
    /// A user's share of the unfinished messages of all connections, unless a single message may be larger.
    pub user_unfinished_bytes_max: usize,
    /// Time limit from the connect to `open`.
    pub handshake_limit_ms: u64,
}

impl Default for Amqp10Settings {
    fn default() -> Amqp10Settings {
        Amqp10Settings {
            node_name: "rabbit@localhost".into(),
            version: RABBITMQ_VERSION.into(),
            mechanisms: vec![SaslMechanism::Plain, SaslMechanism::Amqplain],
            anonymous_user: "guest".into(),
            idle_timeout_ms: 60_000,
            frame_max: 131_072,
            channel_max: 2047,
            links_max: 10_000,
            links_per_session_max: 10_000,
            link_credit: 1000,
            connections_max: usize::MAX,
            consumer_timeout_ms: 30 * 60 * 1000,
            transaction_messages_max: 10_000,
            message_size_max: 16 << 20,
            user_unfinished_bytes_max: 1 << 30,
            handshake_limit_ms: 10_000,
        }
    }
}

impl Amqp10Settings {
    pub(crate) fn highest_channel(&self) -> u16 {
        self.channel_max.wrapping_sub(1)
    }

    pub(crate) fn unfinished_share(&self) -> usize {
        self.user_unfinished_bytes_max
            .max(self.message_size_max as usize)
    }

    pub(crate) fn highest_handle(&self) -> u32 {
        let links_max = self.links_max.min(self.links_per_session_max);
        u32::try_from(links_max.saturating_sub(1)).unwrap_or(u32::MAX)
    }
}
