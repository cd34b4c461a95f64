//! Policies and operator policies, with the keys and texts of RabbitMQ.

use std::sync::Arc;

use api::rabbitmq::PolicyRule;
use api::request::PolicyChange;
use bridge::federation;
use broker::message_group::GroupBy;
use broker::topology::{
    Overflow, PolicyLayer, PolicyOptions, PolicySpec, PolicyTargets, QueueType, RetryDelay,
    compile_pattern,
};
use declarations::rabbitmq::arguments::{dead_letter_strategy, delayed_returns};
use declarations::rabbitmq::queue_history::history_ms;
use declarations::rabbitmq::sharding::sharded_queues;
use declarations::rabbitmq::stream::age_ms;
use serde::Deserialize;
use serde_json::{Map, Value};
use server::setup::stored_policy::StoredPolicy;

use super::policy_keys::{DEDUPLICATION, GROUP_BY, KEYS, TIMELINE, UPSTREAM_PATTERN};
use super::terms::{JsonTerm, Pairs};

/// A policy as `rabbitmqctl`, the HTTP API and definitions have it.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct PolicyDefinition {
    pub name: String,
    pub pattern: String,
    #[serde(rename = "apply-to", default = "all")]
    pub apply_to: String,
    pub definition: Map<String, Value>,
    #[serde(default)]
    pub priority: i64,
}

fn all() -> String {
    "all".to_owned()
}

impl From<PolicyDefinition> for PolicyChange {
    fn from(policy: PolicyDefinition) -> PolicyChange {
        PolicyChange {
            name: policy.name,
            pattern: policy.pattern,
            apply_to: Some(policy.apply_to),
            definition: policy.definition,
            priority: Some(policy.priority),
        }
    }
}

impl From<PolicyDefinition> for PolicyRule {
    fn from(policy: PolicyDefinition) -> PolicyRule {
        PolicyRule {
            pattern: policy.pattern,
            apply_to: policy.apply_to,
            definition: policy.definition,
            priority: policy.priority,
        }
    }
}

/// Fills the missing fields of a change.
pub fn complete(change: &PolicyChange, present: Option<&PolicySpec>) -> PolicyDefinition {
    let present = present.map(PolicyDefinition::of_spec);
    let (apply_to, priority) =
        present.map_or_else(|| (all(), 0), |policy| (policy.apply_to, policy.priority));
    PolicyDefinition {
        name: change.name.clone(),
        pattern: change.pattern.clone(),
        apply_to: change.apply_to.clone().unwrap_or(apply_to),
        definition: change.definition.clone(),
        priority: change.priority.unwrap_or(priority),
    }
}

impl PolicyDefinition {
    pub(crate) fn has_too_large_pattern(&self) -> bool {
        let upstreams = self
            .definition
            .get(UPSTREAM_PATTERN)
            .and_then(Value::as_str);
        let mut all = upstreams.into_iter().chain([self.pattern.as_str()]);
        all.any(|it| compile_pattern(it).is_err_and(|error| error.is_too_large()))
    }

    /// Checks the policy and translates it for the broker. The error has RabbitMQ's text.
    pub(crate) fn to_spec(&self, layer: PolicyLayer) -> Result<PolicySpec, String> {
        compile_pattern(&self.pattern).map_err(|error| {
            format!("pattern should be regular expression but is invalid: {error}")
        })?;
        let (targets, excluded) = self.targets()?;
        let options = self.options(layer)?;
        if options.group_by.is_some() && !targets.queues {
            return Err(format!(
                "{GROUP_BY} applies only to classic and quorum queues"
            ));
        }
        let stored = StoredPolicy {
            apply_to: self.apply_to.clone(),
            definition: self.definition.clone(),
            creator: None,
        };
        Ok(PolicySpec {
            targets,
            excluded,
            priority: self.priority,
            options,
            arguments: stored.to_bytes().into(),
            ..PolicySpec::new(&*self.name, layer, &self.pattern)
        })
    }

    pub fn of_spec(spec: &PolicySpec) -> PolicyDefinition {
        let stored = StoredPolicy::of(spec);
        PolicyDefinition {
            name: spec.name.to_string(),
            pattern: spec.pattern.to_string(),
            apply_to: stored.apply_to,
            definition: stored.definition,
            priority: spec.priority,
        }
    }

    /// The kinds of objects to which the policy applies, and the types of queues to which it does not.
    /// A policy with a key that a type does not have applies to no queue of that type.
    fn targets(&self) -> Result<(PolicyTargets, Vec<QueueType>), String> {
        let (types, addresses): (&[QueueType], bool) = match &*self.apply_to {
            "all" => (&QueueType::ALL, true),
            "queues" => (&QueueType::ALL, false),
            "classic_queues" => (&[QueueType::Classic], false),
            "quorum_queues" => (&[QueueType::Quorum], false),
            "streams" => (&[QueueType::Stream], false),
            "exchanges" => (&[], true),
            other => {
                return Err(format!(
                    "apply-to '{other}' unrecognised; should be one of: 'queues', \
                     'classic_queues',  'quorum_queues', 'streams', 'exchanges', or 'all'"
                ));
            }
        };
        let has_foreign_key = |queue_type: &QueueType| {
            self.definition.keys().any(|key| {
                let known = KEYS.iter().find(|known| known.name == key);
                known.is_some_and(|known| known.not_for.contains(queue_type))
            })
        };
        let mut excluded = QueueType::ALL.to_vec();
        excluded.retain(|queue_type| !types.contains(queue_type) || has_foreign_key(queue_type));
        let targets = PolicyTargets {
            queues: excluded.len() < QueueType::ALL.len(),
            addresses,
        };
        Ok((targets, excluded))
    }

    fn options(&self, layer: PolicyLayer) -> Result<PolicyOptions, String> {
        if self.definition.is_empty() {
            return Err("no policy provided".to_owned());
        }
        let key = |name: &String| {
            let mut keys = KEYS.iter();
            keys.find(|key| key.name == name && (layer == PolicyLayer::User || key.for_operators))
        };
        for (name, value) in &self.definition {
            if let Some(key) = key(name)
                && !(key.is_valid)(value)
            {
                return Err(format!(
                    "{} is not a valid {}",
                    JsonTerm(value),
                    key.description
                ));
            }
        }
        let unknown = || {
            self.definition
                .iter()
                .filter(|(name, _)| key(name).is_none())
        };
        if unknown().next().is_some() {
            let unknown = Pairs(unknown());
            return Err(format!("{unknown} are not recognised policy settings"));
        }
        self.check_mirroring()?;
        self.check_retry_delay()?;
        self.check_federation()?;
        let number = |name| self.definition.get(name).and_then(Value::as_u64);
        let text = |name| self.definition.get(name).and_then(Value::as_str);
        if text("routing-key").is_some() && number("shards-per-node").is_none() {
            return Err("shards-per-node must be specified".to_owned());
        }
        Ok(PolicyOptions {
            message_ttl_ms: number("message-ttl"),
            idle_ms: number("expires"),
            messages_max: number("max-length"),
            body_bytes_max: number("max-length-bytes"),
            age_ms_max: text("max-age").and_then(|age| age_ms(age.as_bytes())),
            overflow: text("overflow").map(|name| match name {
                "reject-publish" => Overflow::Refuse,
                "reject-publish-dlx" => Overflow::RefuseAndDeadLetter,
                _ => Overflow::DropHead,
            }),
            deduplication: (self.definition.get(DEDUPLICATION) == Some(&Value::Bool(true)))
                .then(declarations::rabbitmq::deduplication::queued_deduplication),
            group_by: text(GROUP_BY).and_then(GroupBy::parse).map(Arc::new),
            dead_letter_address: text("dead-letter-exchange").map(Arc::from),
            dead_letter_key: text("dead-letter-routing-key").map(Arc::from),
            dead_letter_strategy: text("dead-letter-strategy").map(dead_letter_strategy),
            attempts_max: self
                .definition
                .get("delivery-limit")
                .and_then(Value::as_i64),
            retry_delay: RetryDelay {
                returns: text("delayed-retry-type").and_then(delayed_returns),
                min_ms: number("delayed-retry-min"),
                max_ms: number("delayed-retry-max"),
            },
            ack_timeout_ms: number("consumer-timeout"),
            history_ms: text("history").and_then(|age| history_ms(age.as_bytes())),
            history_bytes_max: number("history-bytes"),
            delivery_rate: number("max-delivery-rate"),
            alternate: text("alternate-exchange").map(Arc::from),
            subqueues: number("shards-per-node")
                .map(|count| sharded_queues(count, text("routing-key").unwrap_or_default())),
            timeline: self.definition.get(TIMELINE) == Some(&Value::Bool(true)),
        })
    }

    /// The bridges read these keys from the stored definition.
    fn check_federation(&self) -> Result<(), String> {
        let keys = federation::POLICY_KEYS.iter();
        if keys
            .filter(|key| self.definition.contains_key(**key))
            .count()
            > 1
        {
            let text = "cannot specify federation-upstream, federation-upstream-set or \
                        federation-upstream-pattern together";
            return Err(text.to_owned());
        }
        let Some(pattern) = self
            .definition
            .get(UPSTREAM_PATTERN)
            .and_then(Value::as_str)
        else {
            return Ok(());
        };
        compile_pattern(pattern).map(|_| ()).map_err(|error| {
            format!("could not compile pattern {pattern} to a regular expression. Error: {error}")
        })
    }

    fn check_retry_delay(&self) -> Result<(), String> {
        let number = |name| self.definition.get(name).and_then(Value::as_u64);
        let returns = self.definition.get("delayed-retry-type");
        let returns = returns.and_then(Value::as_str);
        match (number("delayed-retry-min"), number("delayed-retry-max")) {
            (None, _) if let Some(name) = returns.filter(|name| *name != "disabled") => Err(
                format!("delayed-retry-min is required when delayed-retry-type is {name}"),
            ),
            (Some(min), Some(max)) if max < min => Err(format!(
                "delayed-retry-max ({max}) must not be smaller than delayed-retry-min ({min})"
            )),
            _ => Ok(()),
        }
    }

    /// RabbitMQ 3 requires the mode for all other settings of mirrored queues.
    fn check_mirroring(&self) -> Result<(), String> {
        let has = |name: &str| self.definition.contains_key(name);
        let others = self.definition.keys().any(|name| name.starts_with("ha-"));
        if others && !has("ha-mode") {
            return Err("ha-mode must be specified to specify the other ha settings".to_owned());
        }
        let params = self.definition.get("ha-params");
        let is_valid = match self.definition.get("ha-mode").and_then(Value::as_str) {
            Some("exactly") => params.is_some_and(|count| count.as_u64() > Some(0)),
            Some("nodes") => params.is_some_and(|nodes| {
                let nodes = nodes.as_array();
                nodes.is_some_and(|nodes| !nodes.is_empty() && nodes.iter().all(Value::is_string))
            }),
            _ => params.is_none(),
        };
        match is_valid {
            true => Ok(()),
            false => {
                let params = params.unwrap_or(&Value::Null);
                Err(format!(
                    "{} is not a valid ha-params for this ha-mode",
                    JsonTerm(params)
                ))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rabbitmq::policy_keys::warnings;

    fn policy(definition: Value) -> PolicyDefinition {
        let Value::Object(definition) = definition else {
            panic!("a definition is an object");
        };
        PolicyDefinition {
            name: "p".to_owned(),
            pattern: "^q".to_owned(),
            apply_to: all(),
            definition,
            priority: 3,
        }
    }

    #[test]
    fn definitions_become_options() {
        let definition = json!({
            "max-length": 5,
            "overflow": "reject-publish",
            "dead-letter-exchange": "",
            "queue-mode": "lazy",
            "x-message-deduplication": true,
        });
        let policy = policy(definition);
        let spec = policy.to_spec(PolicyLayer::User).unwrap();
        let expected = PolicyOptions {
            messages_max: Some(5),
            overflow: Some(Overflow::Refuse),
            deduplication: Some(declarations::rabbitmq::deduplication::queued_deduplication()),
            dead_letter_address: Some("".into()),
            ..PolicyOptions::default()
        };
        assert_eq!(spec.options, expected);
        assert!(spec.targets.queues && spec.targets.addresses);
        assert_eq!(PolicyDefinition::of_spec(&spec), policy);
    }

    #[test]
    fn each_key_has_an_effect_or_a_warning() {
        #[rustfmt::skip]
        let values = json!([
            true, "all", "7D", "lazy", "always", "manual", "balanced", "at-least-once", "reject-publish",
            "routing-key", 16, 2,
        ]);
        for key in KEYS {
            let mut values = values.as_array().unwrap().iter();
            let value = values.find(|value| (key.is_valid)(value)).unwrap();
            // What some keys require.
            let mut required = policy(
                json!({"delayed-retry-min": 1, "ha-mode": "exactly", "ha-params": 1, "shards-per-node": 1}),
            );
            let before = required.options(PolicyLayer::User).unwrap();
            if !["ha-mode", "ha-params"].contains(&key.name) {
                required.definition.insert(key.name.into(), value.clone());
            }
            let has_effect = required.options(PolicyLayer::User).unwrap() != before
                || federation::POLICY_KEYS.contains(&key.name);
            let is_named = warnings(&required.definition).concat().contains(key.name);
            assert_ne!(has_effect, is_named, "{}", key.name);
        }
    }

    #[test]
    fn wrong_definitions_get_the_texts_of_rabbitmq() {
        use PolicyLayer::{Operator, User};
        for (layer, definition, text) in [
            (User, json!({}), "no policy provided"),
            (
                User,
                json!({"message-group-by": "customer"}),
                r#"<<"customer">> is not a valid key of message groups. Must be routing-key or header:NAME"#,
            ),
            (
                User,
                json!({"max-length": "x"}),
                r#"<<"x">> is not a valid maximum length"#,
            ),
            (User, json!({"expires": 0}), "0 is not a valid queue expiry"),
            (
                User,
                json!({"overflow": "zz"}),
                r#"<<"zz">> is not a valid overflow value"#,
            ),
            (
                User,
                json!({"alternate-exchange": 5}),
                "5 is not a valid alternate exchange name",
            ),
            (
                User,
                json!({"foo": 1, "bar": 2}),
                r#"[{<<"bar">>,2},{<<"foo">>,1}] are not recognised policy settings"#,
            ),
            (
                Operator,
                json!({"dead-letter-exchange": "x"}),
                r#"[{<<"dead-letter-exchange">>,<<"x">>}] are not recognised policy settings"#,
            ),
            (
                User,
                json!({"delayed-retry-type": "all"}),
                "delayed-retry-min is required when delayed-retry-type is all",
            ),
            (
                Operator,
                json!({"delayed-retry-min": 5, "delayed-retry-max": 4}),
                "delayed-retry-max (4) must not be smaller than delayed-retry-min (5)",
            ),
            (
                User,
                json!({"ha-mode": "exactly"}),
                "null is not a valid ha-params for this ha-mode",
            ),
        ] {
            assert_eq!(policy(definition).to_spec(layer), Err(text.to_owned()));
        }
    }

    #[test]
    fn a_policy_applies_to_the_types_that_have_all_its_keys() {
        use QueueType::{Classic, Quorum, Stream};
        for (apply_to, definition, types) in [
            (
                "all",
                json!({"max-length-bytes": 1}),
                &[Classic, Quorum, Stream][..],
            ),
            ("all", json!({"max-age": "7D"}), &[Stream]),
            ("queues", json!({"max-length": 1}), &[Classic, Quorum]),
            ("queues", json!({"delivery-limit": 1, "max-age": "7D"}), &[]),
            ("streams", json!({"max-length-bytes": 1}), &[Stream]),
            ("quorum_queues", json!({"expires": 1}), &[Quorum]),
            ("exchanges", json!({"max-length-bytes": 1}), &[]),
        ] {
            let policy = PolicyDefinition {
                apply_to: apply_to.to_owned(),
                ..policy(definition)
            };
            let spec = policy.to_spec(PolicyLayer::User).unwrap();
            let applies = |one: &QueueType| spec.targets.queues && !spec.excluded.contains(one);
            let found: Vec<_> = QueueType::ALL.into_iter().filter(applies).collect();
            assert_eq!(found, types, "{policy:?}");
        }
    }

    #[test]
    fn an_unknown_target_or_pattern_is_refused() {
        let mut streams = policy(json!({"max-age": "7D"}));
        let options = streams.to_spec(PolicyLayer::User).unwrap().options;
        assert_eq!(options.age_ms_max, Some(7 * 24 * 3600 * 1000));
        streams.apply_to = "elsewhere".to_owned();
        let text = streams.to_spec(PolicyLayer::User).unwrap_err();
        assert!(
            text.starts_with("apply-to 'elsewhere' unrecognised"),
            "{text}"
        );
        streams.pattern = "^q(".to_owned();
        let text = streams.to_spec(PolicyLayer::User).unwrap_err();
        assert!(
            text.starts_with("pattern should be regular expression"),
            "{text}"
        );
    }
}
