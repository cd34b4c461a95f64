//! What an operator can set. The configuration has checked all values.

use settings::{AmqpConfig, StreamConfig};

/// The settings of the stream protocol's front end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamSettings {
    pub stream: StreamConfig,
    /// Its version, its keys for logins and its size of messages apply to this protocol, too.
    pub amqp: AmqpConfig,
    /// A connection with more unsent bytes gets no further answers.
    pub unsent_bytes_max: usize,
}

impl Default for StreamSettings {
    fn default() -> StreamSettings {
        StreamSettings {
            stream: StreamConfig::default(),
            amqp: AmqpConfig::default(),
            unsent_bytes_max: 2 << 20,
        }
    }
}
