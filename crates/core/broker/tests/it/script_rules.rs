//! The verbs for routing rules. Each adds a rule, which then holds in every lead of the script.

use broker::topology::{
    ForwardRule, NameAffixes, Pattern, RoutingRules, RulePlace, RuleTarget, SourceKeeps,
    SubscriptionRule,
};

use super::script_words::{ScriptWords, equals};
use super::test_node::TestNode;

impl TestNode {
    /// `rule forward q a topic:t,color:red keeps=all`, `rule mirror prefix=m.`,
    /// `rule subscribe t.# prefix=c.*. needs-consumer`, or `rule none`.
    pub fn add_rule(&mut self, words: &ScriptWords<'_>) {
        let none = RoutingRules {
            topics_address: "keys",
            internal_prefix: "own.",
            pattern_of: str::to_owned,
            forwards: Vec::new(),
            mirror: None,
            subscriptions: None,
        };
        let rules = self.rules.get_or_insert(none.clone());
        let affixes = NameAffixes {
            prefix: words.value("prefix").unwrap_or_default().into(),
            postfix: words.value("postfix").unwrap_or_default().into(),
        };
        match words.plain[1] {
            "forward" => rules.forwards.push(ForwardRule {
                source: place(words.plain[2]),
                targets: words.plain[3..].iter().copied().map(target).collect(),
                keeps: match words.value("keeps") {
                    None => SourceKeeps::Nothing,
                    Some("all") => SourceKeeps::All,
                    Some("unmatched") => SourceKeeps::Unmatched,
                    Some(other) => panic!("a source cannot keep {other}"),
                },
            }),
            "mirror" => rules.mirror = Some(affixes),
            "subscribe" => {
                let subscriptions = rules.subscriptions.get_or_insert_default();
                subscriptions.push(SubscriptionRule {
                    topics: Pattern::new(words.plain[2]),
                    queues: affixes,
                    needs_consumer: words.has("needs-consumer"),
                });
            }
            "none" => *rules = none,
            other => panic!("no rule {other}"),
        }
        self.use_rules();
    }

    pub fn use_rules(&mut self) {
        if let Some(rules) = self.rules.clone() {
            self.node.set_routing_rules(self.namespace, rules);
        }
    }
}

fn place(text: &str) -> RulePlace {
    match text.strip_prefix("topic:") {
        Some(name) => RulePlace::Topic(name.into()),
        None => RulePlace::Queue(text.into()),
    }
}

fn target(text: &str) -> RuleTarget {
    let parts = text.split_once(',');
    RuleTarget {
        place: place(parts.map_or(text, |(name, _)| name)),
        filter: parts.map(|(_, filter)| equals(filter)),
    }
}
