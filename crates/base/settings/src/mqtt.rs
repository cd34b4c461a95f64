//! `[mqtt]`: the settings of MQTT. Keys that RabbitMQ's plugin has, too, have its names.

use crate::{CertLoginFrom, CertLoginSanType, Kind, StorePassword, U32_MAX, list, section};

/// What a CONNECT needs.
const PACKET_BYTES_MIN: u64 = 128;

section! {
    pub struct MqttConfig {
        /// Topics are routing keys of this exchange, which must exist.
        exchange: String = "amq.topic".into();
        /// A client enters this virtual host, which must exist, unless its user name, a parameter or its home names
        /// another.
        vhost: Option<String>, unset("`listeners.openwire_vhost`");
        /// A dot in a topic separates levels for routing. The default is `true` if the server is set up like RabbitMQ.
        dots_separate: bool;
        /// With `mqtt.dots_separate`, a first level such as `spBv1.0` stays one level, as `spBv1___0` in routing keys.
        sparkplug: bool;
        /// Without `mqtt.dots_separate`, the topic `a/b` is the JMS topic `VirtualTopic.a.b`.
        virtual_topics: bool;
        /// A client may omit its credentials. With `false`, every client needs a password or a certificate.
        allow_anonymous: bool = true;
        /// The key `access.activemq_anonymous` also admits MQTT clients.
        activemq_anonymous: bool = true;
        /// A client without credentials logs in as this user. The default is `guest` if the server is set up like
        /// RabbitMQ, without `access.anonymous_networks`.
        default_user: Option<String>;
        /// The default user logs in with this password, which is `guest` where that user defaults to `guest`.
        default_password: Option<StorePassword>;
        /// A client without credentials is the user of its certificate. The default is `false` if the server is set up
        /// like RabbitMQ.
        ssl_cert_login: bool = true;
        /// A client's id must equal this part of its certificate, written as in `tls.cert_login_from`.
        ssl_cert_client_id_from: Option<CertLoginFrom>;
        /// The alternative name that a client's id must equal has this type: `dns`, `ip`, `email` or `uri`.
        ssl_cert_login_san_type: CertLoginSanType;
        /// Among several alternative names of the same type, a client's id must equal the one at this position.
        ssl_cert_login_san_index: usize, range(0..=65_535);
        /// A user name with a colon is not read as `vhost:user`.
        ignore_colons_in_username: bool;
        /// A forbidden subscription or publish closes the connection, even where the protocol has an answer for it.
        disconnect_on_unauthorized: bool;
        /// The server keeps retained messages.
        retain_available: bool = true;
        /// A persistent session expires after at most this time, and in MQTT 3.x after exactly this time. The default
        /// is 86400 if the server is set up like RabbitMQ.
        max_session_expiry: Option<u32>, unit("seconds");
        /// A session is deleted after this time without a connection. Unlike `mqtt.max_session_expiry`, it also applies
        /// to stored sessions whose clients never return.
        offline_session_timeout: Option<u32>, range(1..=U32_MAX), unit("seconds"),
            unset("`activemq.offline_durable_subscriber_timeout`");
        /// A persistent session also keeps the messages that are published with QoS 0 while it has no connection.
        queue_qos0_messages: bool = true;
        /// A client with overlapping filters gets one copy of a message with all subscription identifiers, instead of
        /// a copy for each.
        merge_subscription_ids: bool;
        /// A session may have this many unacknowledged deliveries.
        prefetch: u16 = 128, range(1..=65_535);
        /// A client may have this many unfinished messages with QoS 2, in each direction. A clean session of 3.x
        /// may send more.
        receive_maximum: u16 = 1024, range(1..=1024);
        /// A client may use this many topic aliases.
        topic_alias_maximum: u16 = 16, range(0..=1024);
        /// A client may have this many subscriptions.
        max_subscriptions: usize = 65_535, range(1..=65_535);
        /// A SUBSCRIBE or UNSUBSCRIBE with more topic filters closes the connection.
        max_topic_filters_per_packet: usize = 65_535, range(1..=65_535);
        /// At most this many messages with QoS 0 wait for a session without expiry. With 0, there is no limit.
        max_pending: u32 = 1000;
        /// After its login, a client may send packets up to this size.
        max_packet_size: Option<u64>, range(PACKET_BYTES_MIN..=MqttConfig::PACKET_BYTES_MAX), unit("bytes"),
            unset("`amqp.max_message_size`");
        /// Before its login, a client may send packets up to this size.
        max_packet_size_unauthenticated: usize = 64 << 10, range(PACKET_BYTES_MIN..=1 << 20), unit("bytes");
        /// A client that asks for a keep-alive of 0 gets this one instead.
        default_keep_alive: u16, unit("seconds");
        /// Subscribers of `$SYS/broker` get the statistics that have changed at this interval, or none with 0.
        sys_interval: u16 = 10, unit("seconds");
        /// A client must log in within this time.
        login_timeout: u64 = 10_000, range(1..=U32_MAX), unit("milliseconds");
        /// Only these web pages may open a WebSocket for MQTT.
        #[serde(with = "list")]
        allowed_origins: Vec<String>, kind(Kind::ORIGINS), unset("`listeners.allowed_origins`");
    }
}

impl MqttConfig {
    /// The most that the length of a packet can say.
    pub const PACKET_BYTES_MAX: u64 = (256 << 20) - 1;

    /// The name and the password for a client that sends none.
    pub fn default_login(&self) -> Option<(&str, &str)> {
        Some((
            self.default_user.as_deref()?,
            self.default_password.as_ref()?.0.as_str(),
        ))
    }

    /// Checks what types and ranges cannot express. The error names the key.
    pub fn check(&self) -> Result<(), String> {
        let wrong = |text: &str| Err(format!("mqtt.{text}"));
        if self.default_user.is_some() != self.default_password.is_some() {
            return wrong("default_user and mqtt.default_password need each other");
        }
        if self.vhost.as_deref() == Some("") {
            return wrong("vhost must not be empty");
        }
        if !(1..=255).contains(&self.exchange.len()) {
            return wrong("exchange must have 1 to 255 bytes");
        }
        Ok(())
    }
}
