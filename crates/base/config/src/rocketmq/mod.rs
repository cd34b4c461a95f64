//! `[rocketmq]`: what `broker.conf` can say about topics, messages and name servers. The members of a cluster share
//! the whole table.

mod delay_levels;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::networks::Network;
use super::{ConfigError, list};
pub use delay_levels::DelayLevels;

/// A message with such a body still fits a frame, which has 16 MiB.
pub(crate) const MESSAGE_SIZE_MAX: u64 = 15 << 20;
/// The most queues that a topic can have.
pub(crate) const DEFAULT_QUEUES_MAX: u64 = 16_384;
/// Ten years: for each delay and interval.
pub(crate) const DURATION_MS_MAX: u64 = 3650 * 24 * 3600 * 1000;
/// Each round of checks visits all undecided messages.
pub(crate) const CHECK_INTERVAL_MS_MIN: u64 = 100;
pub(crate) const CHECKS_MAX: u64 = i32::MAX as u64;
/// A broker has a connection to each.
const NAME_SERVERS_MAX: usize = 16;

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RocketmqConfig {
    /// The first send to a topic creates it.
    pub auto_create_topics: bool,
    /// The first use of a consumer group creates it.
    pub auto_create_groups: bool,
    /// The most queues of a topic that a send creates. Producers ask for 4 by default.
    pub default_queues: u64,
    /// Of a body, in bytes. Stored messages are not affected.
    pub max_message_size: u64,
    pub delay_levels: DelayLevels,
    /// The age of an undecided message at which its producer is first asked.
    pub transaction_timeout_ms: u64,
    pub transaction_check_interval_ms: u64,
    /// After this many checks, an undecided message is discarded.
    pub transaction_check_max: u64,
    /// How far ahead a timed message may be due.
    pub timer_max_delay_ms: u64,
    /// Routes contain the order configuration of their topic.
    pub order_messages: bool,
    /// The name servers with which this broker registers, as `HOST:PORT`.
    #[serde(deserialize_with = "list::one_or_more")]
    pub name_servers: Vec<String>,
    /// Brokers in these networks may register with this name server.
    #[serde(deserialize_with = "list::one_or_more", serialize_with = "list::texts")]
    pub allowed_brokers: Vec<Network>,
    /// Routes contain only the brokers that have registered.
    pub name_server_only: bool,
    /// `None`: the broker registers without TLS. Older members cannot read this key and the next ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_server_tls: Option<NameServerTls>,
    /// The settings that tools may not change, by Apache's names.
    #[serde(
        deserialize_with = "list::one_or_more",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub fixed_settings: Vec<String>,
    /// The name server lists all topics on request.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub all_topic_list: bool,
    /// It lists the topics of a cluster or of a unit.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub topic_list: bool,
}

/// Whether the certificate of a name server is checked, with `[bridges.tls]`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NameServerTls {
    Verified,
    Unverified,
}

impl Default for RocketmqConfig {
    fn default() -> RocketmqConfig {
        RocketmqConfig {
            auto_create_topics: true,
            auto_create_groups: true,
            default_queues: 8,
            max_message_size: 4 << 20,
            delay_levels: DelayLevels::default(),
            transaction_timeout_ms: 6_000,
            transaction_check_interval_ms: 30_000,
            transaction_check_max: 15,
            timer_max_delay_ms: 3 * 24 * 3600 * 1000,
            order_messages: false,
            name_servers: Vec::new(),
            allowed_brokers: Vec::new(),
            name_server_only: false,
            name_server_tls: None,
            fixed_settings: Vec::new(),
            all_topic_list: true,
            topic_list: true,
        }
    }
}

impl RocketmqConfig {
    pub fn is_default(&self) -> bool {
        *self == RocketmqConfig::default()
    }

    /// What a cluster compares; `None` if nothing is set. It leaves out keys that have their defaults, so that a
    /// new key changes nothing.
    pub(super) fn shared_value(&self) -> Option<Value> {
        let to_value = |config: &RocketmqConfig| serde_json::to_value(config).expect("plain data");
        let (mut value, defaults) = (to_value(self), to_value(&RocketmqConfig::default()));
        let keys = value.as_object_mut()?;
        keys.retain(|key, value| defaults.get(key) != Some(&*value));
        (!keys.is_empty()).then_some(value)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: String| Err(ConfigError::Value(text));
        let numbers = [
            ("default_queues", self.default_queues, 1, DEFAULT_QUEUES_MAX),
            (
                "max_message_size",
                self.max_message_size,
                1,
                MESSAGE_SIZE_MAX,
            ),
            (
                "transaction_timeout_ms",
                self.transaction_timeout_ms,
                0,
                DURATION_MS_MAX,
            ),
            (
                "transaction_check_interval_ms",
                self.transaction_check_interval_ms,
                CHECK_INTERVAL_MS_MIN,
                DURATION_MS_MAX,
            ),
            (
                "transaction_check_max",
                self.transaction_check_max,
                1,
                CHECKS_MAX,
            ),
            (
                "timer_max_delay_ms",
                self.timer_max_delay_ms,
                0,
                DURATION_MS_MAX,
            ),
        ];
        for (key, number, min, max) in numbers {
            if !(min..=max).contains(&number) {
                return wrong(format!(
                    "rocketmq.{key} must be from {min} to {max}, not {number}"
                ));
            }
        }
        if self.name_servers.len() > NAME_SERVERS_MAX {
            return wrong(format!(
                "rocketmq.name_servers has at most {NAME_SERVERS_MAX} addresses"
            ));
        }
        if let Some(text) = self.name_servers.iter().find(|it| !is_host_and_port(it)) {
            return wrong(format!(
                "rocketmq.name_servers has {text:?}; each entry needs a host and a port, such as \"ns1:9876\""
            ));
        }
        if self.name_server_only && !self.name_servers.is_empty() {
            return wrong(
                "rocketmq.name_servers has no effect with rocketmq.name_server_only: there is no broker to register"
                    .into(),
            );
        }
        Ok(())
    }
}

/// `ns1:9876`, `10.0.0.1:9876` or `[fd00::1]:9876`.
pub(crate) fn is_host_and_port(text: &str) -> bool {
    let is_name = |host: &str| {
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        (1..=253).contains(&host.len()) && host.chars().all(fits)
    };
    text.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok_and(|port| port != 0)
            && (is_name(host) || text.parse::<std::net::SocketAddr>().is_ok())
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    fn parse(line: &str) -> Result<ServerConfig, String> {
        let text = format!("[rocketmq]\n{line}");
        ServerConfig::parse(Path::new("troika.toml"), &text, [], []).map_err(|it| it.to_string())
    }

    #[test]
    fn a_wrong_value_is_named() {
        for (line, error) in [
            ("default_queues = 0", "default_queues must be from 1 to"),
            ("max_message_size = 16777216", "from 1 to 15728640"),
            ("transaction_check_interval_ms = 0", "must be from 100"),
            ("auto_create_topics = 1", "true or false"),
            ("delay_levels = '1s 5x'", "\"5x\" is no delay"),
            ("name_servers = 'ns1'", "a host and a port"),
            ("name_servers = 'a:1;b:2'", "a host and a port"),
            ("allowed_brokers = 'ns1'", "is not a network"),
            ("name_server_only = true\nname_servers = 'a:1'", "no broker"),
            ("default_queue = 1", "\"rocketmq.default_queues\"?"),
        ] {
            let found = parse(line).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
        let config = parse("name_servers = 'ns-1.example:9876, [fd00::1]:9876'").unwrap();
        assert_eq!(config.rocketmq.name_servers.len(), 2);
    }
}
