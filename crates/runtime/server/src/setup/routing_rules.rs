//! Converts virtual topics, composite destinations and mirrored queues to the broker's routing rules.

use std::sync::Arc;

use broker::topology::{
    ForwardRule, NameAffixes, Pattern, RoutingRules, RulePlace, RuleTarget, SourceKeeps,
    SubscriptionRule,
};
use broker::work::WorkAccount;
use config::ConfigError;
use config::activemq::{ActivemqConfig, CompositeConfig, CompositeTargetConfig};

const KEY: &str = "activemq.composite_destinations";

/// Refuses an invalid selector, and composite destinations that forward in a cycle.
pub(crate) fn routing_rules(config: &ActivemqConfig) -> Result<RoutingRules, ConfigError> {
    let mut rules = declarations::activemq::destination::routing_rules();
    let pattern_of = rules.pattern_of;
    for composite in &config.composite_destinations {
        rules.forwards.push(forward_rule(composite, pattern_of)?);
    }
    if let Some(place) = rules.cycle() {
        let name = place.name();
        let text = format!("{KEY}: the messages for \"{name}\" are forwarded back to it");
        return Err(ConfigError::Value(text));
    }
    let mirrored = config.mirrored_queues.as_ref();
    rules.mirror = mirrored.map(|it| affixes(&it.prefix, &it.postfix));
    rules.subscriptions = config.virtual_topics.as_ref().map(|topics| {
        let rules = topics.iter().map(|topic| SubscriptionRule {
            topics: Pattern::new(pattern_of(&topic.name)),
            queues: affixes(&topic.prefix, &topic.postfix),
            needs_consumer: topic.selector_aware,
        });
        rules.collect()
    });
    Ok(rules)
}

fn affixes(prefix: &str, postfix: &str) -> NameAffixes {
    NameAffixes {
        prefix: prefix.to_owned(),
        postfix: postfix.to_owned(),
    }
}

/// The configuration has checked that exactly one name is set.
fn place(queue: Option<&str>, topic: Option<&str>, name_of: fn(&str) -> String) -> RulePlace {
    match queue {
        Some(name) => RulePlace::Queue(name_of(name).into()),
        None => RulePlace::Topic(name_of(topic.unwrap_or_default()).into()),
    }
}

fn forward_rule(
    config: &CompositeConfig,
    pattern_of: fn(&str) -> String,
) -> Result<ForwardRule, ConfigError> {
    let targets = config.forward_to.iter().map(forward_target);
    Ok(ForwardRule {
        source: place(config.queue.as_deref(), config.topic.as_deref(), pattern_of),
        targets: targets.collect::<Result<_, _>>()?,
        keeps: match (config.send_when_not_matched, config.forward_only) {
            (true, _) => SourceKeeps::Unmatched,
            (false, true) => SourceKeeps::Nothing,
            (false, false) => SourceKeeps::All,
        },
    })
}

fn forward_target(config: &CompositeTargetConfig) -> Result<RuleTarget, ConfigError> {
    let selector = config.selector.as_deref().unwrap_or_default();
    let filter = formats::selector::parse(selector, &WorkAccount::default()).map_err(|error| {
        ConfigError::Value(format!(
            "{KEY}: the selector \"{selector}\" is invalid: {error}"
        ))
    })?;
    Ok(RuleTarget {
        place: place(
            config.queue.as_deref(),
            config.topic.as_deref(),
            str::to_owned,
        ),
        filter: filter.map(Arc::new),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use config::ServerConfig;

    use super::*;

    #[test]
    fn selectors_and_cycles_are_checked() {
        for (target, expected) in [
            ("queue = 'b', selector = 'x = 1'", None),
            ("topic = 'a.copy'", None),
            (
                "queue = 'b', selector = 'x = '",
                Some("selector \"x = \" is invalid"),
            ),
            ("queue = 'a.copy'", Some("\"a.copy\" are forwarded back")),
        ] {
            let text = format!("{KEY} = [{{ queue = 'a.>', forward_to = [{{ {target} }}] }}]");
            let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
            let error = routing_rules(&config.activemq).err();
            let error = error.map(|error| error.to_string());
            assert_eq!(error.is_some(), expected.is_some(), "{target}: {error:?}");
            assert!(
                error
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
    }
}
