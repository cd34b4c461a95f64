//! Virtual topics, composite destinations and mirrored queues.

use serde::{Deserialize, Serialize};
use settings::Setting;

use super::{ActivemqConfig, ConfigError, check_name, check_pattern};

const VIRTUAL_TOPICS_MAX: usize = 64;
const COMPOSITES_MAX: usize = 1_000;
/// Of all composite destinations together.
const TARGETS_MAX: usize = 10_000;

/// A queue named `prefix`, a topic, `postfix` gets the messages of that topic, if `name` matches it.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct VirtualTopicConfig {
    pub name: String,
    pub prefix: String,
    pub postfix: String,
    /// A queue gets only the messages that one of its connected consumers selects.
    pub selector_aware: bool,
}

/// Has either `queue` or `topic`.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompositeConfig {
    pub queue: Option<String>,
    pub topic: Option<String>,
    pub forward_only: bool,
    /// The destination itself gets only the messages that match no target, whatever `forward_only` says.
    pub send_when_not_matched: bool,
    pub forward_to: Vec<CompositeTargetConfig>,
}

/// Has either `queue` or `topic`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompositeTargetConfig {
    pub queue: Option<String>,
    pub topic: Option<String>,
    pub selector: Option<String>,
}

/// The messages of each queue also go to the topic named `prefix`, the queue, `postfix`.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct MirroredQueuesConfig {
    pub prefix: String,
    pub postfix: String,
}

impl Setting for MirroredQueuesConfig {}

impl Default for VirtualTopicConfig {
    fn default() -> VirtualTopicConfig {
        VirtualTopicConfig {
            name: ">".into(),
            prefix: "Consumer.*.".into(),
            postfix: String::new(),
            selector_aware: false,
        }
    }
}

impl Default for CompositeConfig {
    fn default() -> CompositeConfig {
        CompositeConfig {
            queue: None,
            topic: None,
            forward_only: true,
            send_when_not_matched: false,
            forward_to: Vec::new(),
        }
    }
}

impl Default for MirroredQueuesConfig {
    fn default() -> MirroredQueuesConfig {
        MirroredQueuesConfig {
            prefix: "VirtualTopic.Mirror.".into(),
            postfix: String::new(),
        }
    }
}

/// Selectors and cycles are checked by the server, which knows their syntax.
pub(super) fn check(config: &ActivemqConfig) -> Result<(), ConfigError> {
    let topics = config.virtual_topics.as_deref().unwrap_or_default();
    check_count("virtual_topics", topics.len(), VIRTUAL_TOPICS_MAX)?;
    for topic in topics {
        const KEY: &str = "activemq.virtual_topics";
        check_pattern(KEY, &topic.name)?;
        let queue = format!("{}NAME{}", topic.prefix, topic.postfix);
        check_pattern(KEY, &queue)?;
        if queue.split('.').any(|word| word == ">") {
            let text = format!("{KEY}: prefix and postfix may have `*`, but not `>`: \"{queue}\"");
            return Err(ConfigError::Value(text));
        }
    }
    if let Some(MirroredQueuesConfig { prefix, postfix }) = &config.mirrored_queues {
        check_name(
            "activemq.mirrored_queues",
            &format!("{prefix}NAME{postfix}"),
        )?;
    }
    let composites = &config.composite_destinations;
    check_count("composite_destinations", composites.len(), COMPOSITES_MAX)?;
    let targets = composites.iter().map(|it| it.forward_to.len()).sum();
    check_count("composite_destinations.forward_to", targets, TARGETS_MAX)?;
    for composite in composites {
        const KEY: &str = "activemq.composite_destinations";
        let name = one_of(KEY, &composite.queue, &composite.topic)?;
        check_pattern(KEY, name)?;
        let key = format!("{KEY}, forward_to of \"{name}\"");
        for target in &composite.forward_to {
            check_name(&key, one_of(&key, &target.queue, &target.topic)?)?;
        }
    }
    Ok(())
}

pub(super) fn check_count(key: &str, count: usize, max: usize) -> Result<(), ConfigError> {
    match count > max {
        true => Err(ConfigError::Value(format!(
            "activemq.{key} has {count} entries, and may have {max}"
        ))),
        false => Ok(()),
    }
}

fn one_of<'a>(
    key: &str,
    queue: &'a Option<String>,
    topic: &'a Option<String>,
) -> Result<&'a str, ConfigError> {
    match (queue, topic) {
        (Some(name), None) | (None, Some(name)) => Ok(name),
        (Some(_), Some(_)) | (None, None) => Err(ConfigError::Value(format!(
            "{key}: an entry needs either `queue` or `topic`"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    #[test]
    fn mistakes_are_named() {
        let many = format!("virtual_topics = [{}]", "{},".repeat(65));
        for (text, expected) in [
            (&*many, "65 entries"),
            ("virtual_topics = [{ prefix = 'a.>.' }]", "not `>`"),
            ("virtual_topics = [{ name = 'a,b' }]", "one name"),
            ("virtual_topics = [{ local = true }]", "local"),
            ("mirrored_queues.prefix = '*.'", "wildcard"),
            ("composite_destinations = [{}]", "either"),
            (
                "composite_destinations = [{ queue = 'a', forward_to = [{}] }]",
                "either",
            ),
            (
                "composite_destinations = [{ topic = 'a', forward_to = [{ queue = 'b.*' }] }]",
                "wildcard",
            ),
            (
                "redelivery_plugin.policies = [{ queue = 'a', topic = 'b' }]",
                "not both",
            ),
            (
                "redelivery_plugin.policies = [{ maximum_redeliveries = -2 }]",
                "-1",
            ),
            (
                "redelivery_plugin.policies = [{ redelivery_delay = 0 }]",
                "at least 1",
            ),
            (
                "redelivery_plugin.policies = [{ back_off_multiplier = -1.5 }]",
                "negative",
            ),
            (
                "redelivery_plugin.policies = [{ collision_avoidance_percent = 101 }]",
                "100",
            ),
        ] {
            let text = format!("[activemq]\n{text}");
            let error = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap_err();
            assert!(error.to_string().contains(expected), "{text}: {error}");
        }
    }
}
