//! Policies, parameters and limits.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::FreeFields;

/// The limits that are set, by name: `max-connections`, `max-queues`, `max-stored-bytes`, `max-channels`,
/// `max-publish-rate` or `max-publish-bytes-rate`.
/// -1 is no limit.
pub type RabbitLimits = BTreeMap<String, i64>;

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitVhostLimits {
    pub vhost: String,
    pub value: RabbitLimits,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitUserLimits {
    pub user: String,
    pub value: RabbitLimits,
}

/// A policy or an operator policy.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitPolicy {
    pub name: String,
    pub vhost: String,
    pub pattern: String,
    #[serde(rename = "apply-to")]
    pub apply_to: String,
    pub definition: FreeFields,
    pub priority: i64,
}

impl RabbitPolicy {
    /// The key of `apply_to`. [`field!`](crate::field) does not know of renamed fields.
    pub const APPLY_TO: &str = {
        let _ = crate::field!(RabbitPolicy, apply_to);
        "apply-to"
    };
}

/// A policy without its names.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PolicyRule {
    pub pattern: String,
    #[serde(rename = "apply-to")]
    pub apply_to: String,
    pub definition: FreeFields,
    pub priority: i64,
}

impl PolicyRule {
    pub const KEYS: [&str; 4] = [
        crate::field!(PolicyRule, pattern),
        RabbitPolicy::APPLY_TO,
        crate::field!(PolicyRule, definition),
        crate::field!(PolicyRule, priority),
    ];
}

/// A value that applications and tools store for all virtual hosts.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitParameter {
    pub name: String,
    pub value: Value,
}

/// The limits of a virtual host, or one of its operator policies, shovels or upstreams.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitVhostParameter {
    /// Absent in the definitions of a single virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    /// `vhost-limits`, `operator_policy`, `shovel`, `federation-upstream` or `federation-upstream-set`.
    pub component: &'static str,
    pub name: String,
    pub value: ComponentValue,
    /// Only for a bridge that was paused. RabbitMQ ignores it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum ComponentValue {
    Limits(RabbitLimits),
    OperatorPolicy(PolicyRule),
    /// With `****` for each password, unless its creator reads this one parameter.
    Bridge(Value),
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitClusterName {
    pub name: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::to_json;

    #[test]
    fn the_key_of_apply_to_is_the_one_in_answers() {
        let policy = RabbitPolicy {
            name: String::new(),
            vhost: String::new(),
            pattern: String::new(),
            apply_to: "queues".to_owned(),
            definition: FreeFields::new(),
            priority: 0,
        };
        assert_eq!(to_json(&policy)[RabbitPolicy::APPLY_TO], "queues");
    }
}
