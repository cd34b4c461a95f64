//! `[jolokia]`: what `jolokia-access.xml` can say. It restricts the users that may use Jolokia, and admits no others.

use serde::{Deserialize, Serialize};
use settings::{Kind, list, section};

use super::ConfigError;
use super::networks::Network;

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

section! {
    /// A list that is not set permits everything.
    pub struct JolokiaConfig {
        /// Jolokia permits only these types of requests, such as `read` and `exec`.
        #[serde(with = "list::optional")]
        commands: Option<Vec<String>>, kind(Kind::NAMES), unset("all");
        /// Jolokia permits only these HTTP methods, of `get` and `post`.
        #[serde(with = "list::optional")]
        methods: Option<Vec<String>>, kind(Kind::NAMES), unset("all");
        /// Jolokia answers only clients from these networks.
        #[serde(with = "list::optional")]
        networks: Option<Vec<Network>>, kind(Kind::NETWORKS), unset("all");
        /// The header `Origin` or `Referer` of a request must match one of these patterns.
        #[serde(with = "list::optional")]
        origins: Option<Vec<String>>, kind(Kind::ORIGINS), unset("all");
        /// Each entry permits `attributes` and `operations` of the MBeans with a `name`, even if `jolokia.commands`
        /// lacks `read` or `exec`.
        allow: Vec<MbeanRuleConfig>, file_only;
        /// Each entry refuses `attributes` and `operations` of the MBeans with a `name`, whatever else permits them.
        deny: Vec<MbeanRuleConfig>, file_only;
    }
}

/// All texts may have `*`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct MbeanRuleConfig {
    pub name: String,
    #[serde(with = "list")]
    pub attributes: Vec<String>,
    #[serde(with = "list")]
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
