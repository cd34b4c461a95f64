//! `[activemq]`: what `activemq.xml` can say about destinations. The keys have ActiveMQ's names in snake case, and
//! its units: milliseconds and bytes. The members of a cluster share the whole table.

mod authorization;
pub(crate) mod network_connectors;
mod network_uri;
mod plugins;
mod policies;
mod virtual_destinations;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ConfigError, list};
pub use authorization::{
    ACTIVEMQ_ONLY_TAG, AuthorizationEntryConfig, CONSOLE_TAG, GROUP_TAG_PREFIX,
};
pub use network_connectors::NetworkConnectorConfig;
pub use network_uri::{BrokerAddress, BrokerTls, MulticastUri, NetworkPeers, NetworkUri};
pub use plugins::{RedeliveryConfig, RedeliveryPolicyConfig, TimeStampingConfig};
pub use policies::{DeadLetterConfig, DeadLetterKind, PolicyEntryConfig, RecoveryConfig};
pub use virtual_destinations::{
    CompositeConfig, CompositeTargetConfig, MirroredQueuesConfig, VirtualTopicConfig,
};

/// The keys that hold tables. Only a file sets them, and their types check them.
pub(super) const TABLE_KEYS: &[&str] = &[
    "activemq.authorization",
    "activemq.policies",
    "activemq.virtual_topics",
    "activemq.composite_destinations",
    "activemq.mirrored_queues",
    "activemq.time_stamping_plugin",
    "activemq.redelivery_plugin",
    "activemq.network_connectors",
    "jolokia.allow",
    "jolokia.deny",
];

/// In bytes; the limit of the broker for the name of a queue.
const NAME_MAX: usize = 255;

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct ActivemqConfig {
    /// If it is set, even to an empty list, clients may do only what an entry permits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authorization: Option<Vec<AuthorizationEntryConfig>>,
    /// What clients and tools are told.
    pub broker_name: String,
    /// For messages in memory. Like the next two, 0 is no limit.
    pub memory_usage: u64,
    /// Persistent sends wait while the waiting persistent messages have this size.
    pub store_usage: u64,
    /// The same for the non-persistent messages beyond [`ActivemqConfig::cached_bytes_max`].
    pub temp_usage: u64,
    /// Queues that are created at start.
    #[serde(deserialize_with = "list::one_or_more")]
    pub queues: Vec<String>,
    /// Topics that exist from the start.
    #[serde(deserialize_with = "list::one_or_more")]
    pub topics: Vec<String>,
    /// A durable subscription is removed after this time without a subscriber. 0: never.
    pub offline_durable_subscriber_timeout: u64,
    /// A send that would wait for space fails at once.
    pub send_fail_if_no_space: bool,
    /// It fails after this time. 0: never.
    pub send_fail_if_no_space_after_timeout: u64,
    /// Whether the properties `AMQ_SCHEDULED_*` have an effect.
    pub scheduler: bool,
    /// The highest `AMQ_SCHEDULED_REPEAT`.
    pub scheduler_repeat_max: u32,
    /// For `AMQ_SCHEDULED_CRON`: a name of the IANA database. Default: that of the system.
    pub scheduler_time_zone: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<PolicyEntryConfig>,
    /// `None`: queues named `Consumer.*.VirtualTopic.>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub virtual_topics: Option<Vec<VirtualTopicConfig>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub composite_destinations: Vec<CompositeConfig>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirrored_queues: Option<MirroredQueuesConfig>,
    pub statistics_plugin: bool,
    /// Every message of a JMS or STOMP client is persistent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force_persistent: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_stamping_plugin: Option<TimeStampingConfig>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redelivery_plugin: Option<RedeliveryConfig>,
    /// Where this broker announces its OpenWire port, such as `multicast://default`.
    pub discovery_uri: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub network_connectors: Vec<NetworkConnectorConfig>,
}

impl Default for ActivemqConfig {
    fn default() -> ActivemqConfig {
        ActivemqConfig {
            authorization: None,
            broker_name: "localhost".into(),
            memory_usage: 0,
            store_usage: 0,
            temp_usage: 0,
            queues: Vec::new(),
            topics: Vec::new(),
            offline_durable_subscriber_timeout: 0,
            send_fail_if_no_space: false,
            send_fail_if_no_space_after_timeout: 0,
            scheduler: true,
            scheduler_repeat_max: 1000,
            scheduler_time_zone: None,
            policies: Vec::new(),
            virtual_topics: None,
            composite_destinations: Vec::new(),
            mirrored_queues: None,
            statistics_plugin: false,
            force_persistent: false,
            time_stamping_plugin: None,
            redelivery_plugin: None,
            discovery_uri: None,
            network_connectors: Vec::new(),
        }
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

    /// What a cluster compares; `None` if nothing is set. It leaves out keys of this table that have their
    /// defaults, and unset keys of the tables in it, so that a new key changes nothing.
    pub(super) fn shared_value(&self) -> Option<Value> {
        let to_value = |config: &ActivemqConfig| serde_json::to_value(config).expect("plain data");
        let (mut value, defaults) = (to_value(self), to_value(&ActivemqConfig::default()));
        let keys = value.as_object_mut()?;
        keys.retain(|key, value| defaults.get(key) != Some(&*value));
        if keys.is_empty() {
            return None;
        }
        remove_unset(&mut value);
        Some(value)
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

fn remove_unset(value: &mut Value) {
    match value {
        Value::Object(keys) => {
            keys.retain(|_, value| !value.is_null());
            keys.values_mut().for_each(remove_unset);
        }
        Value::Array(values) => values.iter_mut().for_each(remove_unset),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Refuses what is not the name of one destination.
fn check_name(key: &str, name: &str) -> Result<(), ConfigError> {
    check_pattern(key, name)?;
    let reserved = ["amq.", "ActiveMQ.Advisory."];
    let problem = if name.split('.').any(|word| word == "*" || word == ">") {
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
