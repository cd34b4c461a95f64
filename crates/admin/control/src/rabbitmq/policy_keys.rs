//! The keys that the definition of a policy can have.

use std::collections::BTreeMap;

use broker::message_group::GroupBy;
use broker::topology::QueueType;
use declarations::rabbitmq::queue_history::history_ms;
use declarations::rabbitmq::stream::age_ms;
use serde_json::{Map, Value};

/// A key of a definition.
pub(super) struct Key {
    pub name: &'static str,
    pub is_valid: fn(&Value) -> bool,
    /// Completes the text "… is not a valid …".
    pub description: &'static str,
    /// Operator policies have this key, too.
    pub for_operators: bool,
    /// The types of queues that do not have the key.
    pub not_for: &'static [QueueType],
    /// Why the key has no effect here.
    pub without_effect: Option<&'static str>,
}

pub(super) const ONE_COPY_PER_NODE: &str = "every queue has one copy on each node";
const ONE_LEADER: &str = "one node leads all queues, and each node has a copy";
const ONE_LOG: &str = "all queues and streams keep their messages in one log";

const CLASSIC: QueueType = QueueType::Classic;
const QUORUM: QueueType = QueueType::Quorum;
const STREAM: QueueType = QueueType::Stream;

const fn key(name: &'static str, is_valid: fn(&Value) -> bool, description: &'static str) -> Key {
    Key {
        name,
        is_valid,
        description,
        for_operators: false,
        not_for: &[],
        without_effect: None,
    }
}

impl Key {
    const fn for_operators(self) -> Key {
        Key {
            for_operators: true,
            ..self
        }
    }

    const fn not_for(self, not_for: &'static [QueueType]) -> Key {
        Key { not_for, ..self }
    }

    const fn without_effect(self, reason: &'static str) -> Key {
        Key {
            without_effect: Some(reason),
            ..self
        }
    }
}

const SEGMENT_BYTES_MAX: u64 = 3_000_000_000;
/// A key of the plugin for message de-duplication.
pub(super) const DEDUPLICATION: &str = "x-message-deduplication";
pub(super) const GROUP_BY: &str = "message-group-by";
pub(super) const TIMELINE: &str = "timeline";
pub(super) const UPSTREAM_PATTERN: &str = "federation-upstream-pattern";

/// Sorted by name.
pub(super) static KEYS: &[Key] = &[
    key("alternate-exchange", is_text, "alternate exchange name"),
    key(
        "consumer-disconnected-timeout",
        is_count,
        "consumer disconnected timeout",
    )
    .not_for(&[CLASSIC])
    .without_effect(ONE_LEADER),
    key("consumer-timeout", is_count, "consumer timeout"),
    key("dead-letter-exchange", is_text, "dead letter exchange name").not_for(&[STREAM]),
    key(
        "dead-letter-routing-key",
        is_text,
        "dead letter routing key",
    )
    .not_for(&[STREAM]),
    key(
        "dead-letter-strategy",
        |value| is_one_of(value, &["at-most-once", "at-least-once"]),
        "dead letter strategy",
    )
    .not_for(&[CLASSIC, STREAM]),
    key(
        "delayed-retry-max",
        is_positive,
        "delayed retry maximum delay. Must be a positive integer",
    )
    .for_operators(),
    key(
        "delayed-retry-min",
        is_positive,
        "delayed retry minimum delay. Must be a positive integer",
    )
    .for_operators(),
    key(
        "delayed-retry-type",
        |value| is_one_of(value, &["all", "failed", "returned", "disabled"]),
        "delayed retry type. Must be one of: all, failed, returned, disabled",
    )
    .for_operators(),
    key("delivery-limit", Value::is_i64, "delivery limit")
        .for_operators()
        .not_for(&[CLASSIC, STREAM]),
    key("expires", is_positive, "queue expiry")
        .for_operators()
        .not_for(&[STREAM]),
    key("federation-upstream", is_text, "federation upstream name"),
    key(
        UPSTREAM_PATTERN,
        is_text,
        "federation upstream pattern name",
    ),
    key(
        "federation-upstream-set",
        is_text,
        "federation upstream set name",
    ),
    key(
        "ha-mode",
        |value| is_one_of(value, &["all", "exactly", "nodes"]),
        "ha-mode value",
    )
    .for_operators()
    .not_for(&[QUORUM, STREAM])
    .without_effect(ONE_COPY_PER_NODE),
    key("ha-params", |_| true, "ha-params value")
        .for_operators()
        .not_for(&[QUORUM, STREAM])
        .without_effect(ONE_COPY_PER_NODE),
    key(
        "ha-promote-on-failure",
        is_promotion,
        "ha-promote-on-failure value",
    )
    .not_for(&[QUORUM, STREAM])
    .without_effect(ONE_COPY_PER_NODE),
    key(
        "ha-promote-on-shutdown",
        is_promotion,
        "ha-promote-on-shutdown value",
    )
    .not_for(&[QUORUM, STREAM])
    .without_effect(ONE_COPY_PER_NODE),
    key(
        "ha-sync-batch-size",
        is_positive,
        "ha-sync-batch-size value",
    )
    .without_effect(ONE_COPY_PER_NODE),
    key(
        "ha-sync-mode",
        |value| is_one_of(value, &["manual", "automatic"]),
        "ha-sync-mode value",
    )
    .for_operators()
    .not_for(&[QUORUM, STREAM])
    .without_effect(ONE_COPY_PER_NODE),
    key("history", is_history, "history. Must be a text such as 1h").for_operators(),
    key("history-bytes", is_positive, "size of a history in bytes").for_operators(),
    key("initial-cluster-size", is_count, "cluster size")
        .not_for(&[CLASSIC, QUORUM])
        .without_effect(ONE_COPY_PER_NODE),
    key("max-age", is_age, "max age").not_for(&[CLASSIC, QUORUM]),
    key(
        "max-delivery-rate",
        is_positive,
        "number of deliveries per second",
    )
    .for_operators(),
    key("max-in-memory-bytes", is_count, "maximum memory in bytes")
        .for_operators()
        .not_for(&[CLASSIC, STREAM])
        .without_effect(ONE_LOG),
    key("max-in-memory-length", is_count, "maximum memory in bytes")
        .for_operators()
        .not_for(&[CLASSIC, STREAM])
        .without_effect(ONE_LOG),
    key("max-length", is_count, "maximum length")
        .for_operators()
        .not_for(&[STREAM]),
    key("max-length-bytes", is_count, "maximum length in bytes").for_operators(),
    key(
        GROUP_BY,
        |value| value.as_str().and_then(GroupBy::parse).is_some(),
        "key of message groups. Must be routing-key or header:NAME",
    )
    .not_for(&[STREAM]),
    key("message-ttl", is_count, "message TTL")
        .for_operators()
        .not_for(&[STREAM]),
    key(
        "overflow",
        |value| {
            is_one_of(
                value,
                &["drop-head", "reject-publish", "reject-publish-dlx"],
            )
        },
        "overflow value",
    )
    .for_operators()
    .not_for(&[STREAM]),
    key(
        "queue-leader-locator",
        |value| {
            is_one_of(
                value,
                &["client-local", "balanced", "random", "least-leaders"],
            )
        },
        "queue leader locator value",
    )
    .without_effect(ONE_LEADER),
    key(
        "queue-master-locator",
        |value| {
            let old = ["min-masters", "random", "least-leaders"];
            is_one_of(value, &old) || is_one_of(value, &["client-local", "balanced"])
        },
        "master locator",
    )
    .for_operators()
    .not_for(&[QUORUM, STREAM])
    .without_effect(ONE_LEADER),
    key(
        "queue-mode",
        |value| is_one_of(value, &["default", "lazy"]),
        "queue-mode value",
    )
    .not_for(&[QUORUM, STREAM])
    .without_effect(ONE_LOG),
    key(
        "queue-version",
        |value| matches!(value.as_u64(), Some(1 | 2)),
        "queue-version value",
    )
    .for_operators()
    .without_effect(ONE_LOG),
    key("routing-key", is_text, "routing key of shards"),
    key("shards-per-node", is_positive, "number of shards"),
    key(
        "stream-filter-size-bytes",
        |value| matches!(value.as_u64(), Some(16..=255)),
        "filter size. Valid range is 16-255",
    )
    .without_effect("filters of streams are exact"),
    key(
        "stream-max-segment-size-bytes",
        |value| {
            value
                .as_u64()
                .is_some_and(|bytes| bytes <= SEGMENT_BYTES_MAX)
        },
        "segment size",
    )
    .not_for(&[CLASSIC, QUORUM])
    .without_effect(ONE_LOG),
    key("target-group-size", is_positive, "qq target count value")
        .for_operators()
        .not_for(&[CLASSIC, STREAM])
        .without_effect(ONE_COPY_PER_NODE),
    key(
        "member-placement-tag",
        is_text,
        "member-placement-tag value",
    )
    .for_operators()
    .not_for(&[CLASSIC, STREAM])
    .without_effect(ONE_COPY_PER_NODE),
    key(TIMELINE, Value::is_boolean, "timeline value").for_operators(),
    key(
        DEDUPLICATION,
        Value::is_boolean,
        "x-message-deduplication value",
    )
    .not_for(&[STREAM]),
];

/// Whether a policy can set what this argument of a queue or an exchange sets.
pub(crate) fn has_key_for(argument: &str) -> bool {
    let names = [argument, argument.strip_prefix("x-").unwrap_or(argument)];
    KEYS.iter().any(|key| names.contains(&key.name))
}

fn is_text(value: &Value) -> bool {
    value.is_string()
}

fn is_count(value: &Value) -> bool {
    value.is_u64()
}

fn is_positive(value: &Value) -> bool {
    value.as_u64() > Some(0)
}

fn is_age(value: &Value) -> bool {
    value
        .as_str()
        .is_some_and(|age| age_ms(age.as_bytes()).is_some())
}

fn is_history(value: &Value) -> bool {
    value
        .as_str()
        .is_some_and(|age| history_ms(age.as_bytes()).is_some())
}

fn is_one_of(value: &Value, names: &[&str]) -> bool {
    value.as_str().is_some_and(|value| names.contains(&value))
}

fn is_promotion(value: &Value) -> bool {
    is_one_of(value, &["always", "when-synced"])
}

/// A warning for each reason for which some of these keys have no effect.
pub(crate) fn warnings(definition: &Map<String, Value>) -> Vec<String> {
    let mut by_reason = BTreeMap::<&str, Vec<&Key>>::new();
    for key in KEYS.iter().filter(|key| definition.contains_key(key.name)) {
        if let Some(reason) = key.without_effect {
            by_reason.entry(reason).or_default().push(key);
        }
    }
    let warning = |(reason, keys): (&str, Vec<&Key>)| {
        let names: Vec<_> = keys.iter().map(|key| key.name).collect();
        let mut text = format!("no effect of {}: {reason}", names.join(", "));
        let is_excluded = |one: &QueueType| keys.iter().any(|key| key.not_for.contains(one));
        let excluded = QueueType::ALL.into_iter().filter(is_excluded);
        let excluded: Vec<_> = excluded.map(|one| one.name()).collect();
        if !excluded.is_empty() {
            let types = excluded.join(" or ");
            text += &format!(" (as in RabbitMQ, such a policy applies to no {types} queue)");
        }
        text
    };
    by_reason.into_iter().map(warning).collect()
}
