//! `[[activemq.policies]]`: ActiveMQ's `policyEntry`. An unset key has ActiveMQ's default.

use serde::{Deserialize, Serialize};

use super::{check_name, check_pattern};
use crate::ConfigError;

/// Each new destination is compared with all entries.
const POLICIES_MAX: usize = 1000;

/// With neither `queue` nor `topic`, it is for the destinations that no other entry matches.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct PolicyEntryConfig {
    pub queue: Option<String>,
    pub topic: Option<String>,
    pub prioritized_messages: Option<bool>,
    pub all_consumers_exclusive_by_default: Option<bool>,
    pub memory_limit: Option<u64>,
    pub producer_flow_control: Option<bool>,
    /// `memory_limit` applies to a queue.
    pub vm_queue_cursor: Option<bool>,
    pub send_fail_if_no_space: Option<bool>,
    pub send_fail_if_no_space_after_timeout: Option<u64>,
    pub gc_inactive_destinations: Option<bool>,
    pub inactive_timeout_before_gc: Option<u64>,
    /// The messages that wait for a non-durable subscriber beyond its prefetch.
    pub pending_message_limit: Option<u64>,
    /// The same, in percent of its prefetch.
    pub pending_message_limit_percent: Option<u64>,
    pub always_retroactive: Option<bool>,
    pub subscription_recovery: Option<RecoveryConfig>,
    pub dead_letter: Option<DeadLetterConfig>,
    pub send_advisory_if_no_consumers: Option<bool>,
    pub advisory_for_delivery: Option<bool>,
    pub advisory_for_dispatched: Option<bool>,
    pub advisory_for_consumed: Option<bool>,
    pub advisory_for_discarding_messages: Option<bool>,
    pub advisory_for_slow_consumers: Option<bool>,
    pub advisory_for_fast_producers: Option<bool>,
    pub advisory_when_full: Option<bool>,
    pub include_body_for_advisory: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_prefetch: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_browser_prefetch: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_prefetch: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durable_topic_prefetch: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub use_prefetch_extension: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub use_consumer_priority: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict_order_dispatch: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumers_before_dispatch_starts: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_before_dispatch_starts: Option<u32>,
    /// A consumer that holds messages and acknowledges none for this time is closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow_ack_timeout: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow_ack_closes_connection: Option<bool>,
}

/// What a topic keeps for retroactive consumers.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(tag = "policy", rename_all = "snake_case", deny_unknown_fields)]
pub enum RecoveryConfig {
    /// In bytes.
    FixedSize {
        maximum_size: Option<u64>,
    },
    FixedCount {
        maximum_size: Option<u64>,
    },
    Timed {
        recover_duration: Option<u64>,
    },
    LastImage {},
    None {},
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DeadLetterKind {
    #[default]
    Shared,
    Individual,
    Discarding,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeadLetterConfig {
    pub strategy: DeadLetterKind,
    /// Of the shared strategy.
    pub dead_letter_queue: Option<String>,
    pub queue_prefix: Option<String>,
    pub queue_suffix: Option<String>,
    pub topic_prefix: Option<String>,
    pub topic_suffix: Option<String>,
    pub destination_per_durable_subscriber: Option<bool>,
    pub process_expired: Option<bool>,
    pub process_non_persistent: Option<bool>,
    /// The time to live of a dead letter. 0: none.
    pub expiration: Option<u64>,
}

pub(super) fn check(entries: &[PolicyEntryConfig]) -> Result<(), ConfigError> {
    if entries.len() > POLICIES_MAX {
        return wrong(&format!("there may be at most {POLICIES_MAX} entries"));
    }
    entries.iter().try_for_each(PolicyEntryConfig::check)
}

fn wrong(problem: &str) -> Result<(), ConfigError> {
    Err(ConfigError::Value(format!("activemq.policies: {problem}")))
}

impl PolicyEntryConfig {
    fn check(&self) -> Result<(), ConfigError> {
        if self.queue.is_some() && self.topic.is_some() {
            return wrong("an entry has either queue or topic");
        }
        for pattern in self.queue.iter().chain(&self.topic) {
            check_pattern("activemq.policies", pattern)?;
        }
        if self.pending_message_limit.is_some() && self.pending_message_limit_percent.is_some() {
            return wrong(
                "pending_message_limit and pending_message_limit_percent exclude each other",
            );
        }
        self.dead_letter
            .iter()
            .try_for_each(DeadLetterConfig::check)
    }
}

impl DeadLetterConfig {
    fn check(&self) -> Result<(), ConfigError> {
        let key = "activemq.policies.dead_letter";
        if let Some(queue) = &self.dead_letter_queue {
            if self.strategy != DeadLetterKind::Shared {
                return wrong("dead_letter_queue needs strategy = \"shared\"");
            }
            check_name(key, queue)?;
        }
        let affixes = [
            (&self.queue_prefix, &self.queue_suffix),
            (&self.topic_prefix, &self.topic_suffix),
        ];
        let mut is_individual = self.destination_per_durable_subscriber.is_some();
        for (prefix, suffix) in affixes {
            is_individual |= prefix.is_some() || suffix.is_some();
            let [prefix, suffix] = [prefix, suffix].map(|it| it.as_deref().unwrap_or_default());
            check_name(key, &format!("{prefix}NAME{suffix}"))?;
        }
        if is_individual && self.strategy != DeadLetterKind::Individual {
            return wrong(
                "prefixes, suffixes and destination_per_durable_subscriber need strategy = \"individual\"",
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    #[test]
    fn a_wrong_entry_is_refused_by_name() {
        let parse = |keys: &str| {
            let text = format!("[[activemq.policies]]\n{keys}");
            ServerConfig::parse(Path::new("troika.toml"), &text, [], [])
        };
        for (keys, expected) in [
            ("queue = 'a'\ntopic = 'b'", "either queue or topic"),
            ("queue = 'a,b'", "must be one name"),
            ("lazy_dispatch = true", "lazy_dispatch"),
            ("subscription_recovery.policy = 'query'", "query"),
            (
                "subscription_recovery = { policy = 'last_image', maximum_size = 1 }",
                "maximum_size",
            ),
            ("dead_letter.queue_prefix = 'DLQ.'", "\"individual\""),
            ("dead_letter.dead_letter_queue = 'a.>'", "has a wildcard"),
            ("dead_letter.dead_letter_queue = 'amq.x'", "is reserved"),
        ] {
            let error = parse(keys).unwrap_err().to_string();
            assert!(error.contains(expected), "{keys}: {error}");
        }
        let valid = "topic = 'a.>'\nsubscription_recovery.policy = 'timed'\n\
            dead_letter = { strategy = 'individual', topic_suffix = '.DLQ' }";
        assert_eq!(parse(valid).unwrap().activemq.policies.len(), 1);
    }
}
