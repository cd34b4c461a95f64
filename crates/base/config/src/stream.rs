//! `[stream]`: the settings of the stream protocol, under the names of RabbitMQ's plugin.

use serde::{Deserialize, Serialize};

use super::ConfigError;

/// The most for a frame, and for a batch once it is unpacked.
const BYTES_MAX: u64 = 256 << 20;
const HOST_BYTES_MAX: usize = 255;

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct StreamConfig {
    /// Where the clients of this node are told to connect. Default: the address that each has reached.
    pub advertised_host: Option<String>,
    pub advertised_port: Option<u64>,
    /// Default: `advertised_host`.
    pub advertised_tls_host: Option<String>,
    pub advertised_tls_port: Option<u64>,
    pub frame_max: u64,
    /// Before a connection is open.
    pub initial_frame_max: u64,
    /// In seconds.
    pub heartbeat: u64,
    /// A connection with this many unconfirmed messages is not read.
    pub initial_credits: u64,
    /// It is read again when more than this many of them are confirmed.
    pub credits_required_for_unblocking: u64,
    pub max_super_stream_partitions: u64,
    pub max_uncompressed_sub_entry_batch_size: u64,
}

impl Default for StreamConfig {
    fn default() -> StreamConfig {
        StreamConfig {
            advertised_host: None,
            advertised_port: None,
            advertised_tls_host: None,
            advertised_tls_port: None,
            frame_max: 1 << 20,
            initial_frame_max: 8 << 10,
            heartbeat: 60,
            initial_credits: 50_000,
            credits_required_for_unblocking: 12_500,
            max_super_stream_partitions: 1000,
            max_uncompressed_sub_entry_batch_size: 64 << 20,
        }
    }
}

impl StreamConfig {
    /// The lowest and the highest value of a key; `None` if it has no number.
    pub(crate) fn range(key: &str) -> Option<(u64, u64)> {
        Some(match key.strip_prefix("stream.")? {
            "advertised_port" | "advertised_tls_port" => (1, u16::MAX.into()),
            "frame_max" => (8 << 10, BYTES_MAX),
            "initial_frame_max" => (1 << 10, 1 << 20),
            "heartbeat" => (0, u16::MAX.into()),
            "initial_credits" => (1, u32::MAX.into()),
            "credits_required_for_unblocking" => (0, u32::MAX.into()),
            // One change of the topology holds this many streams with their bindings.
            "max_super_stream_partitions" => (0, 2000),
            "max_uncompressed_sub_entry_batch_size" => (0, BYTES_MAX),
            _ => return None,
        })
    }

    /// Whether a client could dial this.
    pub(crate) fn is_host(text: &str) -> bool {
        let is_of_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        text.parse::<std::net::IpAddr>().is_ok()
            || ((1..=HOST_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_of_name))
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let values = serde_json::to_value(self).expect("plain data");
        for (name, value) in values.as_object().into_iter().flatten() {
            let key = format!("stream.{name}");
            let wanted = match (StreamConfig::range(&key), value.as_u64(), value.as_str()) {
                (Some((min, max)), Some(number), _) if !(min..=max).contains(&number) => {
                    format!("from {min} to {max}")
                }
                (.., Some(host)) if !StreamConfig::is_host(host) => {
                    "a host name or an IP address, without a port".into()
                }
                _ => continue,
            };
            return Err(ConfigError::Value(format!("{key} must be {wanted}")));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::ServerConfig;

    fn parse(text: &str) -> Result<ServerConfig, String> {
        ServerConfig::parse("troika.toml".as_ref(), text, [], []).map_err(|it| it.to_string())
    }

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("advertised_host = 'a:5552'", "without a port"),
            ("advertised_tls_host = ''", "a host name"),
            ("advertised_port = 0", "must be from 1 to 65535"),
            ("frame_max = 100", "stream.frame_max must be from 8192"),
            ("heartbeat = '1s'", "must be a whole number"),
        ] {
            let found = parse(&format!("[stream]\n{text}")).unwrap_err();
            assert!(found.contains(expected), "{found}");
        }
    }

    #[test]
    fn the_default_ports_give_way_and_follow_the_demand_for_tls() {
        let tls = "tls.certificate = 'a.pem'\n";
        for (text, expected) in [
            ("", "5552"),
            ("listeners.amqp = 5673", ""),
            ("listeners.management = 5552", ""),
            ("rocketmq.name_server_only = true", ""),
            (tls, "5552 5551!"),
            (
                &format!("{tls}listeners.tls_required = 'amqp'"),
                "5552! 5551!",
            ),
        ] {
            let config = parse(text).unwrap().listeners;
            let open = config.open().filter(|(name, _)| name.is_of_streams());
            let words = open.map(|(name, port)| {
                assert!(config.may_be_skipped(name), "{text}");
                format!("{port}{}", config.tls_mode(name).map_or("", |_| "!"))
            });
            assert_eq!(Vec::from_iter(words).join(" "), expected, "{text}");
        }
    }
}
