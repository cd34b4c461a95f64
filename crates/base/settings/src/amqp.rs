//! `[amqp]`: what AMQP clients are told, and their limits. Keys of `rabbitmq.conf` have the same name
//! and unit here.

use std::num::NonZero;
use std::ops::RangeInclusive;

use amqp::{FrameMax, SaslMechanism};
use serde::Serializer;

use crate::{Kind, StorePassword, U32_MAX, list, section};

/// The version of RabbitMQ whose commands and protocol the server has.
pub const RABBITMQ_VERSION: &str = "4.3.6";

/// From the minimum of the specification. A whole frame is buffered before it is read.
const FRAME_BYTES: RangeInclusive<u64> = 4096..=16 << 20;

section! {
    pub struct AmqpConfig {
        /// The server reports this version of RabbitMQ to clients.
        version: String = RABBITMQ_VERSION.into();
        /// Each start sets the parameter `cluster_name` to this name.
        cluster_name: Option<String>, unset("the first node's name"), shared;
        /// Clients can log in with these SASL mechanisms. `EXTERNAL`, `ANONYMOUS` and `RABBIT-CR-DEMO` exist, too.
        #[serde(deserialize_with = "list::deserialize", serialize_with = "names")]
        auth_mechanisms: Vec<SaslMechanism> = vec![SaslMechanism::Plain, SaslMechanism::Amqplain],
            kind(Kind::List("a list of SASL mechanisms, such as [\"PLAIN\"]"));
        /// A client that logs in with `ANONYMOUS` is this user.
        anonymous_login_user: String = "guest".into();
        /// Such a client gets in only while this is the password of that user.
        anonymous_login_password: Option<StorePassword>, unset("no password is checked");
        /// A user's AMQP 1.0 connection that names no virtual host enters this one, which must exist, unless the user
        /// has a home.
        default_vhost: Option<String>, unset("`listeners.openwire_vhost`");
        /// The key `access.activemq_anonymous` also admits AMQP 1.0 clients.
        activemq_anonymous: bool = true;
        /// An AMQP 1.0 client may leave out SASL. It is then treated like one that has chosen `ANONYMOUS`.
        sasl_optional: bool;
        /// An AMQP 1.0 address that is only a name is a queue in [RabbitMQ's dialect](../protocols/amqp10.md#names).
        bare_names_like_rabbitmq: Option<bool>, unset("`true` if the server is set up like RabbitMQ");
        /// The server suggests this heartbeat interval, or no heartbeats with 0.
        heartbeat: u16 = 60, unit("seconds");
        /// A client may choose a maximum frame size up to this one.
        frame_max: u32 = FrameMax::DEFAULT.octets(), range(FRAME_BYTES), unit("bytes");
        /// A client that chooses a smaller maximum frame size is refused. The value must be from 4096 to
        /// `amqp.frame_max`.
        frame_max_min: u64 = 4096, unit("bytes");
        /// Each version of AMQP may have this many connections. With 0, only `limits.connections` applies.
        connection_max: usize, range(0..=U32_MAX);
        /// A connection may have this many channels. With 0, there is no limit.
        channel_max: u16 = 2047;
        /// All connections together may have this many channels. With 0, there is no limit.
        channel_max_per_node: usize, range(0..=U32_MAX);
        /// A channel may have this many consumers.
        consumer_max_per_channel: usize = 65_536, range(1..=U32_MAX);
        /// A consumer has this prefetch until its channel sets one with `basic.qos`. With 0, there is no limit.
        default_consumer_prefetch: u16;
        /// An AMQP 1.0 connection may have this many sessions. With 0, `amqp.channel_max` applies.
        session_max_per_connection: u16;
        /// An AMQP 1.0 session may have this many links.
        link_max_per_session: usize = 65_536, range(1..=65_536);
        /// An AMQP 1.0 client may send this many messages on a link before they are stored.
        max_link_credit: u32 = 1000, range(1..=65_535);
        /// The server holds at most this many virtual hosts, or 10,000 with 0.
        vhost_max: usize, range(0..=U32_MAX);
        /// All protocols together may have this many exchanges and topics, including built-in ones, or 100,000 with 0.
        cluster_exchange_limit: usize, range(0..=U32_MAX);
        /// All protocols together may have this many queues, or 1,000,000 with 0.
        cluster_queue_limit: usize, range(0..=U32_MAX);
        /// A consumer of a quorum queue must acknowledge a delivery within this time.
        consumer_timeout: u64 = 30 * 60 * 1000, range(1..), unit("milliseconds");
        /// A transaction may publish this many messages.
        channel_tx_message_max: usize = 10_000, range(1..=U32_MAX);
        /// The server refuses a message with a larger body. With its properties, a message must fit the log's 512 MB.
        max_message_size: u64 = AmqpConfig::USUAL_MESSAGE_BYTES, range(1..=511 << 20), unit("bytes");
        /// A client must log in and open its connection within this time.
        handshake_timeout: u64 = 10_000, range(1..=U32_MAX), unit("milliseconds");
    }
}

fn names<S: Serializer>(mechanisms: &[SaslMechanism], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(mechanisms.iter().map(|one| one.name()))
}

impl AmqpConfig {
    /// The default of `max_message_size`.
    pub const USUAL_MESSAGE_BYTES: u64 = 16 << 20;

    /// The user of the mechanism `ANONYMOUS`, and its password if that is checked.
    pub fn anonymous_login(&self) -> (String, Option<String>) {
        let password = self.anonymous_login_password.as_ref();
        (
            self.anonymous_login_user.clone(),
            password.map(|it| it.0.clone()),
        )
    }

    /// `connection_max`, with the highest number for no limit.
    pub fn connection_limit(&self) -> usize {
        NonZero::new(self.connection_max).map_or(usize::MAX, NonZero::get)
    }

    /// `channel_max_per_node`, with the highest number for no limit.
    pub fn channel_limit(&self) -> usize {
        NonZero::new(self.channel_max_per_node).map_or(usize::MAX, NonZero::get)
    }

    /// Checks what types and ranges cannot express. The error names the key.
    pub fn check(&self) -> Result<(), String> {
        if self.auth_mechanisms.is_empty() {
            return Err("amqp.auth_mechanisms names no mechanism".into());
        }
        let is_name =
            |name: &String| (1..=255).contains(&name.len()) && !name.contains(char::is_control);
        if !self.cluster_name.as_ref().is_none_or(is_name) {
            return Err("amqp.cluster_name must have 1 to 255 bytes of printable text".into());
        }
        let (min, max, found) = (
            *FRAME_BYTES.start(),
            u64::from(self.frame_max),
            self.frame_max_min,
        );
        if !(min..=max).contains(&found) {
            return Err(format!(
                "amqp.frame_max_min must be from {min} to amqp.frame_max, which is {max}, not {found}"
            ));
        }
        Ok(())
    }
}
