//! Settings of the AMQP front end, and its limits.

use amqp::tune::TuneOffer;
use amqp::{AmqpValue, FrameMax, SaslMechanism, Table};
use broker::topology::Topology;
use declarations::rabbitmq::parameter::{RABBITMQ_VERSION, cluster_name};
use gateway::frontend::TlsIdentity;
use gateway::sasl::suits;

/// Maximum consumers per connection.
pub(crate) const CONSUMERS_MAX: usize = 65_536;
/// A user's share of the consumers of all connections.
pub(crate) const USER_CONSUMERS_MAX: usize = 1_000_000;
/// Maximum unsettled deliveries of a consumer without a prefetch limit.
pub(crate) const UNSETTLED_PER_CONSUMER_MAX: u32 = 1_000_000;
/// Maximum unsettled deliveries of a channel; a basic.get beyond it is refused.
pub(crate) const UNSETTLED_PER_CHANNEL_MAX: usize = 2_000_000;
/// Messages of all open transactions of a connection, held in memory until commit.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 64 << 20;
/// Settled deliveries per transaction.
pub(crate) const TRANSACTION_SETTLEMENTS_MAX: usize = 1_000_000;
/// How long the peer may keep reading after the server closed the connection.
pub(crate) const CLOSE_GRACE_MS: u64 = 30_000;
/// Delay before a connection is closed that cannot answer: it is not authenticated, or its framing is lost.
pub(crate) const SILENT_GRACE_MS: u64 = 3_000;

/// Settings of the AMQP front end.
#[derive(Clone, PartialEq, Debug)]
pub struct AmqpSettings {
    /// The product name; clients and test suites depend on it.
    pub product: String,
    /// The version of RabbitMQ reported to clients.
    pub version: String,
    /// Also the name of the cluster, unless an operator sets one.
    pub node_name: String,
    /// The broker's own name and version, in separate server properties.
    pub own_name: String,
    pub own_version: String,
    /// The mechanisms that clients can log in with.
    pub mechanisms: Vec<SaslMechanism>,
    /// The user of clients that log in with [`SaslMechanism::Anonymous`].
    pub anonymous_user: String,
    /// Suggested heartbeat in seconds; 0 for none.
    pub heartbeat_s: u16,
    /// Maximum frame size in bytes; at least 4096 is used.
    pub frame_max: u32,
    /// Clients with a smaller maximum are refused; at least 4096 is used. RabbitMQ 4 requires 8192.
    pub frame_max_floor: u32,
    /// Maximum open channels per connection; 0 for the protocol's limit.
    pub channel_max: u16,
    /// Maximum open channels of all connections.
    pub channels_max: usize,
    /// Maximum connections.
    pub connections_max: usize,
    pub consumers_per_channel_max: usize,
    /// How long consumers of quorum queues may take to settle a delivery.
    pub consumer_timeout_ms: u64,
    /// Maximum unpublished messages of a transaction.
    pub transaction_messages_max: usize,
    /// Time limit from the connect to connection.open.
    pub handshake_limit_ms: u64,
    /// Maximum body size in bytes.
    pub message_size_max: u64,
}

impl Default for AmqpSettings {
    fn default() -> AmqpSettings {
        AmqpSettings {
            product: "RabbitMQ".into(),
            version: RABBITMQ_VERSION.into(),
            node_name: "rabbit@localhost".into(),
            own_name: "Troika".into(),
            own_version: env!("CARGO_PKG_VERSION").into(),
            mechanisms: vec![SaslMechanism::Plain, SaslMechanism::Amqplain],
            anonymous_user: "guest".into(),
            heartbeat_s: 60,
            frame_max: FrameMax::DEFAULT.octets(),
            frame_max_floor: 4096,
            channel_max: 2047,
            channels_max: usize::MAX,
            connections_max: usize::MAX,
            consumers_per_channel_max: 10_000,
            consumer_timeout_ms: 30 * 60 * 1000,
            transaction_messages_max: 10_000,
            handshake_limit_ms: 10_000,
            message_size_max: 16 * 1024 * 1024,
        }
    }
}

impl AmqpSettings {
    pub(crate) fn offer(&self) -> TuneOffer {
        TuneOffer {
            channel_max: self.channel_max,
            frame_max: FrameMax::new(self.frame_max).unwrap_or(FrameMax::DEFAULT),
            frame_max_floor: self.frame_max_floor,
            heartbeat_s: self.heartbeat_s,
        }
    }

    /// The mechanisms for a client, in the format of connection.start.
    pub(crate) fn mechanism_names(&self, identity: &TlsIdentity) -> String {
        let offered = self.mechanisms.iter().filter(|one| suits(**one, identity));
        let names: Vec<_> = offered.map(|one| one.name()).collect();
        names.join(" ")
    }

    /// The server properties of connection.start. Only supported capabilities are announced.
    pub(crate) fn server_properties(&self, topology: &Topology) -> Vec<u8> {
        let capabilities = [
            "publisher_confirms",
            "exchange_exchange_bindings",
            "basic.nack",
            "consumer_cancel_notify",
            "connection.blocked",
            "consumer_priorities",
            "authentication_failure_close",
            "per_consumer_qos",
            "direct_reply_to",
        ]
        .into_iter()
        .fold(Table::new(), |table, name| table.with(name, true));
        Table::new()
            .with("capabilities", capabilities)
            .with("cluster_name", cluster_name(topology))
            .with("copyright", "See the licence of the broker")
            .with(
                "information",
                "One broker and one log for AMQP, OpenWire and RocketMQ",
            )
            .with(
                "platform",
                format!("{} {}", self.own_name, self.own_version),
            )
            .with("product", self.product.clone())
            .with("version", self.version.clone())
            .with("broker", AmqpValue::from(self.own_name.as_str()))
            .with("broker_version", self.own_version.clone())
            .to_bytes()
    }
}
