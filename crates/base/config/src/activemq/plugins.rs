//! The time-stamping and redelivery plugins.

use serde::{Deserialize, Serialize};
use serde_json::Number;
use settings::Setting;

use super::virtual_destinations::check_count;
use super::{ConfigError, check_pattern};

const POLICIES_MAX: usize = 1_000;

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct TimeStampingConfig {
    /// The time to live of messages without one. 0: none.
    pub zero_expiration_override: u64,
    /// The longest time to live. 0: no limit.
    pub ttl_ceiling: u64,
    pub future_only: bool,
}

impl Setting for TimeStampingConfig {}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedeliveryConfig {
    pub fallback_to_dead_letter: bool,
    pub send_to_dlq_if_max_retries_exceeded: bool,
    pub policies: Vec<RedeliveryPolicyConfig>,
}

impl Setting for RedeliveryConfig {}

/// Without `queue` and `topic`, it is for all destinations that no other one matches.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedeliveryPolicyConfig {
    pub queue: Option<String>,
    pub topic: Option<String>,
    /// -1: no limit.
    pub maximum_redeliveries: i32,
    pub initial_redelivery_delay: u64,
    pub redelivery_delay: u64,
    pub use_exponential_back_off: bool,
    pub back_off_multiplier: Number,
    /// -1: no limit.
    pub maximum_redelivery_delay: i64,
    pub use_collision_avoidance: bool,
    pub collision_avoidance_percent: u8,
}

impl Default for RedeliveryConfig {
    fn default() -> RedeliveryConfig {
        RedeliveryConfig {
            fallback_to_dead_letter: true,
            send_to_dlq_if_max_retries_exceeded: true,
            policies: Vec::new(),
        }
    }
}

impl Default for RedeliveryPolicyConfig {
    fn default() -> RedeliveryPolicyConfig {
        RedeliveryPolicyConfig {
            queue: None,
            topic: None,
            maximum_redeliveries: 6,
            initial_redelivery_delay: 1000,
            redelivery_delay: 1000,
            use_exponential_back_off: false,
            back_off_multiplier: 5.into(),
            maximum_redelivery_delay: -1,
            use_collision_avoidance: false,
            collision_avoidance_percent: 15,
        }
    }
}

impl RedeliveryConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let count = self.policies.len();
        check_count("redelivery_plugin.policies", count, POLICIES_MAX)?;
        self.policies.iter().try_for_each(|policy| policy.check())
    }
}

impl RedeliveryPolicyConfig {
    fn check(&self) -> Result<(), ConfigError> {
        const KEY: &str = "activemq.redelivery_plugin.policies";
        let mut patterns = self.queue.iter().chain(&self.topic);
        patterns.try_for_each(|pattern| check_pattern(KEY, pattern))?;
        let problem = if self.queue.is_some() && self.topic.is_some() {
            "an entry has `queue` or `topic`, not both"
        } else if self.maximum_redeliveries < -1 || self.maximum_redelivery_delay < -1 {
            "a maximum is -1 for no limit, and not less"
        } else if self.initial_redelivery_delay == 0 || self.redelivery_delay == 0 {
            "a delay must be at least 1"
        } else if self.back_off_multiplier.as_f64().is_none_or(|it| it < 0.0) {
            "back_off_multiplier must not be negative"
        } else if self.collision_avoidance_percent > 100 {
            "collision_avoidance_percent is at most 100"
        } else {
            return Ok(());
        };
        Err(ConfigError::Value(format!("{KEY}: {problem}")))
    }
}
