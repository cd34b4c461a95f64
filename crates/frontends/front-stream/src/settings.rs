//! What an operator can set. The configuration has checked all values.

use amqp::SaslMechanism;
use declarations::rabbitmq::parameter::RABBITMQ_VERSION;
use stream::{BATCH_BYTES_MAX, FRAME_BYTES_BEFORE_OPEN, FRAME_BYTES_DEFAULT};

/// The settings of the stream protocol's front end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamSettings {
    /// That of RabbitMQ. Clients enable features by it.
    pub version: String,
    pub mechanisms: Vec<SaslMechanism>,
    /// The user of the mechanism ANONYMOUS.
    pub anonymous_user: String,
    /// From the start of a connection until Open.
    pub handshake_limit_ms: u64,
    /// Offered in Tune. 0: none.
    pub heartbeat_s: u16,
    /// Offered in Tune.
    pub frame_bytes_max: u32,
    pub frame_bytes_before_open: u32,
    pub message_bytes_max: usize,
    /// An unpacked sub-entry batch.
    pub batch_bytes_max: u32,
    /// A connection with this many unconfirmed entries is not read.
    pub unconfirmed_max: usize,
    /// It is read again when it is more than this many below the limit.
    pub unblocking_margin: usize,
    /// A connection with more unsent bytes gets no further answers.
    pub unsent_bytes_max: usize,
    /// Of a super stream.
    pub partitions_max: usize,
}

impl Default for StreamSettings {
    fn default() -> StreamSettings {
        StreamSettings {
            version: RABBITMQ_VERSION.into(),
            mechanisms: vec![SaslMechanism::Plain, SaslMechanism::Amqplain],
            anonymous_user: "guest".into(),
            handshake_limit_ms: 10_000,
            heartbeat_s: 60,
            frame_bytes_max: FRAME_BYTES_DEFAULT,
            frame_bytes_before_open: FRAME_BYTES_BEFORE_OPEN,
            message_bytes_max: 16 << 20,
            batch_bytes_max: BATCH_BYTES_MAX,
            unconfirmed_max: 50_000,
            unblocking_margin: 12_500,
            unsent_bytes_max: 2 << 20,
            partitions_max: 1000,
        }
    }
}
