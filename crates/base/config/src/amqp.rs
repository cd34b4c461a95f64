//! `[amqp]`: what AMQP clients are told, and their limits. Keys of `rabbitmq.conf` have the same name
//! and unit here.

use std::ops::RangeInclusive;

use amqp::{FrameMax, SaslMechanism};
use serde::{Deserialize, Serialize, Serializer};

use super::ConfigError;
use super::list::one_or_more;

/// The version of RabbitMQ whose commands and protocol the server has.
pub const RABBITMQ_VERSION: &str = "4.3.6";

/// From the minimum of the specification. A whole frame is buffered before it is read.
const FRAME_BYTES: RangeInclusive<u64> = 4096..=16 << 20;
/// The links of an AMQP 1.0 connection.
const LINKS_MAX: u64 = 10_000;

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct AmqpConfig {
    /// The version of RabbitMQ that clients see.
    pub version: String,
    /// Replaces the parameter `cluster_name` at a start.
    pub cluster_name: Option<String>,
    #[serde(deserialize_with = "one_or_more", serialize_with = "names")]
    pub auth_mechanisms: Vec<SaslMechanism>,
    /// The user of clients that log in with `ANONYMOUS`.
    pub anonymous_login_user: String,
    /// Whether `access.activemq_anonymous` also admits clients of AMQP 1.0.
    pub activemq_anonymous: bool,
    /// Suggested interval in seconds; 0 for no heartbeats.
    pub heartbeat: u64,
    /// In bytes.
    pub frame_max: u64,
    /// Clients that ask for less are refused.
    pub frame_max_min: u64,
    /// Of AMQP clients; 0 for no limit.
    pub connection_max: u64,
    /// Channels per connection; 0 for no limit.
    pub channel_max: u64,
    /// Channels of all connections; 0 for no limit.
    pub channel_max_per_node: u64,
    pub consumer_max_per_channel: u64,
    /// Of AMQP 1.0; 0 for `channel_max`.
    pub session_max_per_connection: u64,
    pub link_max_per_session: u64,
    /// Messages that an AMQP 1.0 client may send on a link before they are stored.
    pub max_link_credit: u64,
    /// Virtual hosts; 0 for no limit of the operator's.
    pub vhost_max: u64,
    /// Exchanges and topics in all virtual hosts, with those of the broker; 0 as above.
    pub cluster_exchange_limit: u64,
    /// Queues in all virtual hosts; 0 as above.
    pub cluster_queue_limit: u64,
    /// Until consumers of quorum queues must have settled a delivery, in milliseconds.
    pub consumer_timeout: u64,
    /// Messages that a channel may publish in one transaction.
    pub channel_tx_message_max: u64,
    /// Of a message body, in bytes.
    pub max_message_size: u64,
    /// From the connect to connection.open, in milliseconds.
    pub handshake_timeout: u64,
}

fn names<S: Serializer>(mechanisms: &[SaslMechanism], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(mechanisms.iter().map(|one| one.name()))
}

impl Default for AmqpConfig {
    fn default() -> AmqpConfig {
        AmqpConfig {
            version: RABBITMQ_VERSION.into(),
            cluster_name: None,
            auth_mechanisms: vec![SaslMechanism::Plain, SaslMechanism::Amqplain],
            anonymous_login_user: "guest".into(),
            activemq_anonymous: true,
            heartbeat: 60,
            frame_max: FrameMax::DEFAULT.octets().into(),
            frame_max_min: 4096,
            connection_max: 0,
            channel_max: 2047,
            channel_max_per_node: 0,
            consumer_max_per_channel: 10_000,
            session_max_per_connection: 0,
            link_max_per_session: LINKS_MAX,
            max_link_credit: 1000,
            vhost_max: 0,
            cluster_exchange_limit: 0,
            cluster_queue_limit: 0,
            consumer_timeout: 30 * 60 * 1000,
            channel_tx_message_max: 10_000,
            max_message_size: 16 << 20,
            handshake_timeout: 10_000,
        }
    }
}

impl AmqpConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if self.auth_mechanisms.is_empty() {
            let text = "amqp.auth_mechanisms names no mechanism";
            return Err(ConfigError::Value(text.into()));
        }
        let is_name =
            |name: &String| (1..=255).contains(&name.len()) && !name.contains(char::is_control);
        if !self.cluster_name.as_ref().is_none_or(is_name) {
            let text = "amqp.cluster_name must have 1 to 255 bytes of printable text";
            return Err(ConfigError::Value(text.into()));
        }
        for (key, value, range) in self.numbers() {
            if !range.contains(&value) {
                let (min, max) = range.into_inner();
                return Err(ConfigError::Value(format!(
                    "amqp.{key} must be from {min} to {max}, not {value}"
                )));
            }
        }
        Ok(())
    }

    /// The values that a key of this section may have, if it is a number.
    pub(crate) fn range(key: &str) -> Option<RangeInclusive<u64>> {
        let widest = AmqpConfig {
            frame_max: *FRAME_BYTES.end(),
            ..AmqpConfig::default()
        };
        let mut numbers = widest.numbers().into_iter();
        numbers.find_map(|(name, _, range)| (name == key).then_some(range))
    }

    /// Each key with its value, and the values that it may have.
    fn numbers(&self) -> Vec<(&'static str, u64, RangeInclusive<u64>)> {
        let any = u64::from(u32::MAX);
        vec![
            ("heartbeat", self.heartbeat, 0..=u16::MAX.into()),
            ("frame_max", self.frame_max, FRAME_BYTES),
            (
                "frame_max_min",
                self.frame_max_min,
                *FRAME_BYTES.start()..=self.frame_max,
            ),
            ("connection_max", self.connection_max, 0..=any),
            ("channel_max", self.channel_max, 0..=u16::MAX.into()),
            ("channel_max_per_node", self.channel_max_per_node, 0..=any),
            (
                "consumer_max_per_channel",
                self.consumer_max_per_channel,
                1..=any,
            ),
            (
                "session_max_per_connection",
                self.session_max_per_connection,
                0..=u16::MAX.into(),
            ),
            (
                "link_max_per_session",
                self.link_max_per_session,
                1..=LINKS_MAX,
            ),
            ("max_link_credit", self.max_link_credit, 1..=u16::MAX.into()),
            ("vhost_max", self.vhost_max, 0..=any),
            (
                "cluster_exchange_limit",
                self.cluster_exchange_limit,
                0..=any,
            ),
            ("cluster_queue_limit", self.cluster_queue_limit, 0..=any),
            ("consumer_timeout", self.consumer_timeout, 1..=u64::MAX >> 1),
            (
                "channel_tx_message_max",
                self.channel_tx_message_max,
                1..=any,
            ),
            // The log takes messages of up to 512 MB, with their properties.
            ("max_message_size", self.max_message_size, 1..=511 << 20),
            ("handshake_timeout", self.handshake_timeout, 1..=any),
        ]
    }
}
