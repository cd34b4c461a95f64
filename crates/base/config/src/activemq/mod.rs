//! `[activemq]`: what `activemq.xml` can say about destinations. The keys have ActiveMQ's names in snake case, and
//! its units: milliseconds and bytes. The members of a cluster share the whole table.

mod authorization;
pub(crate) mod network_connectors;
mod network_uri;
mod plugins;
mod policies;
mod virtual_destinations;

use settings::{Kind, list, section};

use super::ConfigError;
pub use authorization::{
    ACTIVEMQ_ONLY_TAG, AuthorizationEntryConfig, CONSOLE_SUFFIX, CONSOLE_TAG, GROUP_TAG_PREFIX,
    HTTP_ONLY_TAG, RESTRICTING_TAGS,
};
pub use network_connectors::NetworkConnectorConfig;
pub use network_uri::{BrokerAddress, BrokerTls, MulticastUri, NetworkPeers, NetworkUri};
pub use plugins::{RedeliveryConfig, RedeliveryPolicyConfig, TimeStampingConfig};
pub use policies::{DeadLetterConfig, DeadLetterKind, PolicyEntryConfig, RecoveryConfig};
pub use virtual_destinations::{
    CompositeConfig, CompositeTargetConfig, MirroredQueuesConfig, VirtualTopicConfig,
};

/// In bytes; the limit of the broker for the name of a queue.
const NAME_MAX: usize = 255;
pub(crate) const ADVISORY: &str = "ActiveMQ.Advisory.";

section! {
    pub struct ActivemqConfig {
        /// These entries give groups their permissions on JMS destinations. If the key is set, even to an empty list,
        /// clients may do only what an entry permits.
        #[serde(skip_serializing_if = "Option::is_none")]
        authorization: Option<Vec<AuthorizationEntryConfig>>, file_only;
        /// Clients, other brokers, Jolokia and the metrics see the broker under this name.
        broker_name: String = "localhost".into();
        /// A queue with `vm_queue_cursor` may hold this much, and other messages go to disk at 70 % of it. With 0,
        /// there is no limit.
        memory_usage: u64, unit("bytes");
        /// Persistent sends wait while the waiting persistent messages have this size. With 0, there is no limit.
        store_usage: u64, unit("bytes");
        /// Non-persistent messages may take this much beyond 70 % of `activemq.memory_usage`, and then their sends
        /// wait. With 0, there is no limit.
        temp_usage: u64, unit("bytes");
        /// The server creates these queues when it starts.
        #[serde(with = "list")]
        queues: Vec<String>, kind(Kind::NAMES);
        /// These topics exist from the start.
        #[serde(with = "list")]
        topics: Vec<String>, kind(Kind::NAMES);
        /// A durable subscription is removed after this time without a subscriber, or never with 0.
        offline_durable_subscriber_timeout: u64, unit("milliseconds");
        /// A send that would wait for space fails at once.
        send_fail_if_no_space: bool;
        /// A send that waits for space fails after this time, or never with 0.
        send_fail_if_no_space_after_timeout: u64, unit("milliseconds");
        /// Clients can schedule messages with the properties `AMQ_SCHEDULED_*`.
        scheduler: bool = true;
        /// A message's `AMQ_SCHEDULED_REPEAT` may be at most this number.
        scheduler_repeat_max: u32 = 1000;
        /// The times in `AMQ_SCHEDULED_CRON` are in this IANA time zone, such as `Asia/Shanghai`.
        scheduler_time_zone: Option<String>, unset("that of the system");
        /// Each entry sets a [policy](activemq-destinations.md#policies) for the destinations that match it.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        policies: Vec<PolicyEntryConfig>, file_only;
        /// Each entry defines [virtual topics](activemq-destinations.md#virtual-topics) and their queues.
        #[serde(skip_serializing_if = "Option::is_none")]
        virtual_topics: Option<Vec<VirtualTopicConfig>>, file_only, unset("queues named `Consumer.*.VirtualTopic.>`");
        /// Each entry defines a [composite destination](activemq-destinations.md#composite-destinations).
        #[serde(skip_serializing_if = "Vec::is_empty")]
        composite_destinations: Vec<CompositeConfig>, file_only;
        /// This table turns [mirrored queues](activemq-destinations.md#mirrored-queues) on.
        #[serde(skip_serializing_if = "Option::is_none")]
        mirrored_queues: Option<MirroredQueuesConfig>, file_only;
        /// The server answers requests for [statistics](activemq-destinations.md#statistics).
        statistics_plugin: bool;
        /// Every message of a JMS or STOMP client is persistent.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        force_persistent: bool;
        /// With this table, the broker's clock sets the [time stamps](activemq-destinations.md#time-stamps).
        #[serde(skip_serializing_if = "Option::is_none")]
        time_stamping_plugin: Option<TimeStampingConfig>, file_only;
        /// With this table, the broker [redelivers](activemq-destinations.md#redelivery) messages after a delay.
        #[serde(skip_serializing_if = "Option::is_none")]
        redelivery_plugin: Option<RedeliveryConfig>, file_only;
        /// The broker announces its OpenWire port in this multicast group, such as `multicast://default`.
        discovery_uri: Option<String>;
        /// Each entry defines bridges of a [network of brokers](../bridges/networks.md).
        #[serde(skip_serializing_if = "Vec::is_empty")]
        network_connectors: Vec<NetworkConnectorConfig>, file_only;
    }
}

impl ActivemqConfig {
    pub fn is_default(&self) -> bool {
        *self == ActivemqConfig::default()
    }

    /// As in ActiveMQ, messages go to disk when they have 70 % of `memory_usage`.
    pub fn cached_bytes_max(&self) -> Option<u64> {
        (self.memory_usage > 0).then(|| self.memory_usage.div_ceil(10) * 7)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let name = &self.broker_name;
        if !(1..=NAME_MAX).contains(&name.len()) || !name.chars().all(fits_broker_name) {
            return Err(ConfigError::Value(format!(
                "activemq.broker_name must have 1 to {NAME_MAX} ASCII letters, digits or signs of . _ - :"
            )));
        }
        authorization::check(self.authorization.as_deref().unwrap_or_default())?;
        for (key, names) in [("queues", &self.queues), ("topics", &self.topics)] {
            let key = format!("activemq.{key}");
            names.iter().try_for_each(|name| check_name(&key, name))?;
        }
        virtual_destinations::check(self)?;
        self.redelivery_plugin
            .iter()
            .try_for_each(RedeliveryConfig::check)?;
        if let Some(name) = &self.scheduler_time_zone
            && jiff::tz::TimeZone::get(name).is_err()
        {
            return Err(ConfigError::Value(format!(
                "activemq.scheduler_time_zone: \"{name}\" is no time zone, such as Europe/Berlin"
            )));
        }
        policies::check(&self.policies)
    }
}

pub(crate) fn fits_broker_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | ':')
}

pub(crate) fn has_wildcard(name: &str) -> bool {
    name.split('.').any(|word| word == "*" || word == ">")
}

/// Refuses what is not the name of one destination.
fn check_name(key: &str, name: &str) -> Result<(), ConfigError> {
    check_pattern(key, name)?;
    let reserved = ["amq.", ADVISORY];
    let problem = if has_wildcard(name) {
        "has a wildcard"
    } else if reserved.iter().any(|prefix| name.starts_with(prefix)) {
        "is reserved"
    } else {
        return Ok(());
    };
    Err(ConfigError::Value(format!("{key}: \"{name}\" {problem}")))
}

/// Refuses what is neither a name nor a pattern with `*` and `>`.
fn check_pattern(key: &str, pattern: &str) -> Result<(), ConfigError> {
    let problem = if pattern.is_empty() || pattern.len() > NAME_MAX {
        format!("must have 1 to {NAME_MAX} bytes")
    } else if pattern.contains([',', '?']) || pattern.contains("://") || pattern.trim() != pattern {
        "must be one name, without options, a prefix such as queue:// or blanks around it"
            .to_owned()
    } else {
        return Ok(());
    };
    let text = format!("{key}: \"{pattern}\" {problem}");
    Err(ConfigError::Value(text))
}
