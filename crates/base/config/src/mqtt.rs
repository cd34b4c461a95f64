//! `[mqtt]`: the settings of MQTT. Keys that RabbitMQ's plugin has, too, have its names.

use serde::{Deserialize, Serialize};

use super::listeners::check_origins;
use super::{CertLoginFrom, CertLoginSanType, ConfigError, ServerConfig, StorePassword};

/// What a CONNECT needs.
const PACKET_BYTES_MIN: u64 = 128;
const SHORT_MAX: u64 = u16::MAX as u64;

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct MqttConfig {
    /// Has the topics as keys.
    pub exchange: String,
    /// Default: `listeners.openwire_vhost`.
    pub vhost: Option<String>,
    /// A dot in a topic separates levels for routing.
    pub dots_separate: bool,
    /// `false`: no client is admitted without a password or a certificate.
    pub allow_anonymous: bool,
    /// Whether `access.activemq_anonymous` includes MQTT.
    pub activemq_anonymous: bool,
    /// For a CONNECT without credentials.
    pub default_user: Option<String>,
    pub default_password: Option<StorePassword>,
    /// A client without credentials is the user of its certificate.
    pub ssl_cert_login: bool,
    /// The part of a client's certificate that its client id must equal.
    pub ssl_cert_client_id_from: Option<CertLoginFrom>,
    /// Which alternative name that is.
    pub ssl_cert_login_san_type: CertLoginSanType,
    pub ssl_cert_login_san_index: usize,
    /// A user name is never `vhost:user`.
    pub ignore_colons_in_username: bool,
    pub disconnect_on_unauthorized: bool,
    pub retain_available: bool,
    /// In seconds. Default: a session need not expire.
    pub max_session_expiry: Option<u64>,
    pub prefetch: u64,
    pub receive_maximum: u64,
    pub topic_alias_maximum: u64,
    pub max_subscriptions: u64,
    /// 0: no limit.
    pub max_pending: u64,
    /// Default: `amqp.max_message_size`.
    pub max_packet_size: Option<u64>,
    pub max_packet_size_unauthenticated: u64,
    /// In seconds, for a client that asks for none.
    pub default_keep_alive: u64,
    /// In milliseconds.
    pub login_timeout: u64,
    /// Replaces `listeners.allowed_origins`, unless it is empty.
    #[serde(deserialize_with = "crate::list::one_or_more")]
    pub allowed_origins: Vec<String>,
}

impl Default for MqttConfig {
    fn default() -> MqttConfig {
        MqttConfig {
            exchange: "amq.topic".into(),
            vhost: None,
            dots_separate: false,
            allow_anonymous: true,
            activemq_anonymous: true,
            default_user: None,
            default_password: None,
            ssl_cert_login: true,
            ssl_cert_client_id_from: None,
            ssl_cert_login_san_type: CertLoginSanType::default(),
            ssl_cert_login_san_index: 0,
            ignore_colons_in_username: false,
            disconnect_on_unauthorized: false,
            retain_available: true,
            max_session_expiry: None,
            prefetch: 128,
            receive_maximum: 1024,
            topic_alias_maximum: 16,
            max_subscriptions: 1024,
            max_pending: 1000,
            max_packet_size: None,
            max_packet_size_unauthenticated: 64 << 10,
            default_keep_alive: 0,
            login_timeout: 10_000,
            allowed_origins: Vec::new(),
        }
    }
}

impl MqttConfig {
    /// The most that the length of a packet can say.
    pub const PACKET_BYTES_MAX: u64 = (256 << 20) - 1;

    /// How RabbitMQ treats topics and sessions.
    pub(crate) fn rabbitmq_dialect() -> [(&'static str, toml::Value); 2] {
        [
            ("mqtt.dots_separate", true.into()),
            ("mqtt.max_session_expiry", 86_400.into()),
        ]
    }

    /// The lowest and the highest value of a key; `None` if it has no number.
    pub(crate) fn range(key: &str) -> Option<(u64, u64)> {
        Some(match key {
            "mqtt.max_session_expiry" | "mqtt.max_pending" => (0, u32::MAX.into()),
            "mqtt.prefetch" | "mqtt.max_subscriptions" => (1, SHORT_MAX),
            "mqtt.receive_maximum" => (1, 1024),
            "mqtt.topic_alias_maximum" => (0, 1024),
            "mqtt.default_keep_alive" | "mqtt.ssl_cert_login_san_index" => (0, SHORT_MAX),
            "mqtt.max_packet_size" => (PACKET_BYTES_MIN, MqttConfig::PACKET_BYTES_MAX),
            "mqtt.max_packet_size_unauthenticated" => (PACKET_BYTES_MIN, 1 << 20),
            "mqtt.login_timeout" => (1, u32::MAX.into()),
            _ => return None,
        })
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: &str| Err(ConfigError::Value(format!("mqtt.{text}")));
        if self.default_user.is_some() != self.default_password.is_some() {
            return wrong("default_user and mqtt.default_password need each other");
        }
        if self.vhost.as_deref() == Some("") {
            return wrong("vhost must not be empty");
        }
        if !(1..=255).contains(&self.exchange.len()) {
            return wrong("exchange must have 1 to 255 bytes");
        }
        check_origins("mqtt.allowed_origins", &self.allowed_origins)?;
        let values = serde_json::to_value(self).expect("plain data");
        for (name, value) in values.as_object().into_iter().flatten() {
            if let Some((min, max)) = MqttConfig::range(&format!("mqtt.{name}"))
                && value.as_u64().is_some_and(|it| !(min..=max).contains(&it))
            {
                return wrong(&format!("{name} must be from {min} to {max}"));
            }
        }
        Ok(())
    }
}

impl ServerConfig {
    /// The only web pages that may open a WebSocket for a protocol, by its name in `gateway`. Empty: any.
    pub fn allowed_origins(&self, protocol: &str) -> &[String] {
        match protocol == "MQTT" && !self.mqtt.allowed_origins.is_empty() {
            true => &self.mqtt.allowed_origins,
            false => &self.listeners.allowed_origins,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("default_user = 'a'", "need each other"),
            ("vhost = ''", "must not be empty"),
            ("exchange = ''", "1 to 255 bytes"),
            ("prefetch = 0", "mqtt.prefetch must be from 1 to 65535"),
            ("max_session_expiry = 4294967296", "from 0 to 4294967295"),
            ("max_packet_size = 268435456", "from 128 to 268435455"),
            ("dots_separate = 1", "must be true or false"),
            ("login_timeout = '1s'", "must be a whole number"),
        ] {
            let text = format!("[mqtt]\n{text}");
            let found = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap_err();
            assert!(found.to_string().contains(expected), "{found}");
        }
    }
}
