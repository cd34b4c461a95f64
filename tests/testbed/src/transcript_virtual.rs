//! Virtual destinations and ActiveMQ's plugins in transcripts.

use std::sync::Arc;

use broker::topology::{
    ForwardRule, NameAffixes, Pattern, RoutingRules, RulePlace, RuleTarget, SourceKeeps,
    SubscriptionRule,
};
use broker::work::WorkAccount;
use jms::{ActivemqPlugins, RedeliveryPlugin, RedeliveryPolicy, TimeStampingPlugin};

use crate::transcript_words::{TranscriptWords, duration};

/// `composite queue://in queue://a "topic://b where x = 'y'" keeps`, `mirror PREFIX`, or
/// `topics NAME PREFIX selector-aware`.
pub fn add_rule(rules: &mut RoutingRules, words: &mut TranscriptWords<'_>) {
    let affixes = |prefix: &str| NameAffixes {
        prefix: prefix.into(),
        postfix: String::new(),
    };
    match words.word() {
        "composite" => rules.forwards.push(ForwardRule {
            keeps: match words.has("keeps") {
                true => SourceKeeps::All,
                false => SourceKeeps::Nothing,
            },
            source: place(words.word()),
            targets: words.rest().into_iter().map(target).collect(),
        }),
        "mirror" => rules.mirror = Some(affixes(words.word())),
        "topics" => {
            let rule = SubscriptionRule {
                topics: Pattern::new((rules.pattern_of)(words.word())),
                queues: affixes(words.word()),
                needs_consumer: words.has("selector-aware"),
            };
            rules.subscriptions.get_or_insert_default().push(rule);
        }
        other => panic!("unknown word {other:?}"),
    }
}

/// `statistics`, or `redelivery delay=1s max=2 queue=PATTERN topic=PATTERN discarding`. Delays double.
pub fn plugins(words: &mut TranscriptWords<'_>) -> ActivemqPlugins {
    let redelivery = words.has("redelivery").then(|| {
        let delay_ms = duration(words.value("delay").expect("delay="));
        let policy = RedeliveryPolicy {
            redeliveries_max: words.numbered("max"),
            first_delay_ms: delay_ms,
            delay_ms,
            growth_permille: 2000,
            delay_ms_max: None,
            spread_percent: 0,
        };
        let is_discarding = words.has("discarding");
        let mut entries = |kind| Vec::from_iter(words.value(kind).map(|it| (it.into(), policy)));
        RedeliveryPlugin {
            queues: entries("queue"),
            topics: entries("topic"),
            default: None,
            dead_letters_unmatched: !is_discarding,
            dead_letters_exhausted: !is_discarding,
        }
    });
    ActivemqPlugins {
        statistics: words.has("statistics"),
        forces_persistence: words.has("persistent"),
        time_stamping: words.value("ttl").map(|time| TimeStampingPlugin {
            default_ttl_ms: duration(time),
            ..TimeStampingPlugin::default()
        }),
        redelivery,
    }
}

fn place(text: &str) -> RulePlace {
    match text.split_once("://") {
        Some(("queue", name)) => RulePlace::Queue(name.into()),
        Some(("topic", name)) => RulePlace::Topic(name.into()),
        _ => panic!("{text:?} is no qualified name"),
    }
}

fn target(text: &str) -> RuleTarget {
    let (name, selector) = text.split_once(" where ").unwrap_or((text, ""));
    let filter = formats::selector::parse(selector, &WorkAccount::default()).expect("a selector");
    RuleTarget {
        place: place(name),
        filter: filter.map(Arc::new),
    }
}
