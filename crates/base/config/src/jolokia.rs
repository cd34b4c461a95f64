//! `[jolokia]`: what `jolokia-access.xml` can say. It restricts the users that may use Jolokia, and admits no others.

use serde::{Deserialize, Serialize};

use super::networks::Network;
use super::{ConfigError, list};

const COMMANDS: [&str; 7] = [
    "read",
    "write",
    "exec",
    "list",
    "search",
    "version",
    "notification",
];
const METHODS: [&str; 2] = ["get", "post"];
/// Of the MBeans, attributes and operations of all rules. Each attribute that is read is compared with them.
const PATTERNS_MAX: usize = 1000;

/// A list that is not set permits everything.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct JolokiaConfig {
    /// The types of requests.
    #[serde(deserialize_with = "list::optional")]
    pub commands: Option<Vec<String>>,
    /// Of HTTP.
    #[serde(deserialize_with = "list::optional")]
    pub methods: Option<Vec<String>>,
    #[serde(
        deserialize_with = "list::optional",
        serialize_with = "list::optional_texts"
    )]
    pub networks: Option<Vec<Network>>,
    /// Patterns for the header `Origin` or `Referer`.
    #[serde(deserialize_with = "list::optional")]
    pub origins: Option<Vec<String>>,
    /// Permitted although `commands` lacks `read` or `exec`.
    pub allow: Vec<MbeanRuleConfig>,
    /// Refused in any case.
    pub deny: Vec<MbeanRuleConfig>,
}

/// All texts may have `*`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct MbeanRuleConfig {
    pub name: String,
    #[serde(deserialize_with = "list::one_or_more")]
    pub attributes: Vec<String>,
    #[serde(deserialize_with = "list::one_or_more")]
    pub operations: Vec<String>,
}

impl JolokiaConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: String| Err(ConfigError::Value(text));
        let lists = [
            ("commands", &self.commands, &COMMANDS[..]),
            ("methods", &self.methods, &METHODS[..]),
        ];
        for (key, list, known) in lists {
            if let Some(other) = list
                .iter()
                .flatten()
                .find(|it| !known.contains(&it.as_str()))
            {
                return wrong(format!(
                    "jolokia.{key} has {other:?}; it may have {}",
                    known.join(", ")
                ));
            }
        }
        let rules = self.allow.iter().chain(&self.deny);
        let counts = rules.map(|rule| 1 + rule.attributes.len() + rule.operations.len());
        match counts.sum::<usize>() > PATTERNS_MAX {
            true => wrong(format!(
                "jolokia.allow and jolokia.deny may have {PATTERNS_MAX} names together"
            )),
            false => Ok(()),
        }
    }
}
