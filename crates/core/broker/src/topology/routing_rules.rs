//! Rules that route by the names of queues and topics, in addition to bindings. They are settings: they belong to
//! a lead, and are in no log. A *topic* is a key of one address.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::pattern::{Pattern, first_word};
use crate::filter::Predicate;

/// Forwards and the mirror are for one namespace. Subscriptions are a convention for names, and hold in all.
#[derive(Clone, Debug)]
pub struct RoutingRules {
    /// The name of the address that has the topics as keys.
    pub topics_address: &'static str,
    /// Queues whose names begin with this neither subscribe nor are mirrored.
    pub internal_prefix: &'static str,
    /// Translates the topic in the name of a queue to a [`Pattern`].
    pub pattern_of: fn(&str) -> String,
    pub forwards: Vec<ForwardRule>,
    /// Each message for a queue also goes to the topic that has the queue's name between these.
    pub mirror: Option<NameAffixes>,
    /// If present, these replace the implicit bindings. At most [`SubscriptionRule::COUNT_MAX`].
    pub subscriptions: Option<Vec<SubscriptionRule>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RulePlace {
    Queue(Arc<str>),
    Topic(Arc<str>),
}

/// Sends the messages for some queues or topics on to others.
#[derive(Clone, Debug)]
pub struct ForwardRule {
    /// Its name is a [`Pattern`].
    pub source: RulePlace,
    pub targets: Vec<RuleTarget>,
    pub keeps: SourceKeeps,
}

#[derive(Clone, Debug)]
pub struct RuleTarget {
    pub place: RulePlace,
    pub filter: Option<Arc<Predicate>>,
}

/// Which messages the source of a [`ForwardRule`] gets itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SourceKeeps {
    Nothing,
    All,
    /// Those that match no target.
    Unmatched,
}

/// A queue that has the name of a topic between two affixes gets the messages of that topic.
#[derive(Clone, Debug)]
pub struct SubscriptionRule {
    pub topics: Pattern,
    /// A whole word `*` in these matches any word.
    pub queues: NameAffixes,
    /// The queue gets only messages that one of its attached consumers would take.
    pub needs_consumer: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NameAffixes {
    pub prefix: String,
    pub postfix: String,
}

impl RulePlace {
    pub fn name(&self) -> &Arc<str> {
        match self {
            RulePlace::Queue(name) | RulePlace::Topic(name) => name,
        }
    }

    fn is_queue(&self) -> bool {
        matches!(self, RulePlace::Queue(_))
    }
}

impl SubscriptionRule {
    pub const COUNT_MAX: usize = 64;
}

impl NameAffixes {
    pub(super) fn around(&self, name: &str) -> String {
        [&*self.prefix, name, &*self.postfix].concat()
    }

    /// What a name has between the affixes.
    pub(super) fn inside<'a>(&self, mut name: &'a str) -> Option<&'a str> {
        let fits = |wanted: &str, word: &str| wanted == Pattern::ONE || wanted == word;
        let (mut prefix, mut postfix) = (&*self.prefix, &*self.postfix);
        while let (wanted, Some(rest)) = first_word(prefix) {
            let (word, after) = name.split_once(Pattern::SEPARATOR)?;
            (prefix, name) = fits(wanted, word).then_some((rest, after))?;
        }
        name = name.strip_prefix(prefix)?;
        while let Some((rest, wanted)) = postfix.rsplit_once(Pattern::SEPARATOR) {
            let (before, word) = name.rsplit_once(Pattern::SEPARATOR)?;
            (postfix, name) = fits(wanted, word).then_some((rest, before))?;
        }
        name.strip_suffix(postfix).filter(|name| !name.is_empty())
    }
}

impl RoutingRules {
    /// Whether routing is the same without them.
    pub fn is_empty(&self) -> bool {
        self.forwards.is_empty() && self.mirror.is_none() && self.subscriptions.is_none()
    }

    /// The queues to which messages are forwarded.
    pub(super) fn target_queues(&self) -> BTreeSet<Arc<str>> {
        let targets = self.forwards.iter().flat_map(|rule| &rule.targets);
        let queues = targets.filter(|target| target.place.is_queue());
        queues.map(|target| target.place.name().clone()).collect()
    }

    /// A place from which forwards lead back to it, whatever their filters are.
    pub fn cycle(&self) -> Option<&RulePlace> {
        let sources = ForwardSources::of(&self.forwards);
        let mut is_finished = BTreeMap::new();
        (0..self.forwards.len()).find_map(|rule| self.cycle_from(rule, &sources, &mut is_finished))
    }

    fn cycle_from(
        &self,
        rule: usize,
        sources: &ForwardSources,
        is_finished: &mut BTreeMap<usize, bool>,
    ) -> Option<&RulePlace> {
        if is_finished.contains_key(&rule) {
            return None;
        }
        is_finished.insert(rule, false);
        for target in &self.forwards[rule].targets {
            for next in sources.matching(&target.place) {
                if is_finished.get(&next) == Some(&false) {
                    return Some(&target.place);
                }
                if let Some(place) = self.cycle_from(next, sources, is_finished) {
                    return Some(place);
                }
            }
        }
        is_finished.insert(rule, true);
        None
    }
}

/// Finds the numbers of forward rules by their sources.
#[derive(Default)]
pub(super) struct ForwardSources {
    exact: BTreeMap<RulePlace, Vec<usize>>,
    /// With whether the pattern is for queues.
    patterns: Vec<(bool, Pattern, usize)>,
}

impl ForwardSources {
    pub fn of(rules: &[ForwardRule]) -> ForwardSources {
        let mut sources = ForwardSources::default();
        for (number, ForwardRule { source, .. }) in rules.iter().enumerate() {
            let pattern = Pattern::new(Arc::clone(source.name()));
            if pattern.is_exact() {
                let numbers = sources.exact.entry(source.clone()).or_default();
                numbers.push(number);
            } else {
                sources.patterns.push((source.is_queue(), pattern, number));
            }
        }
        sources
    }

    pub fn matching(&self, place: &RulePlace) -> impl Iterator<Item = usize> {
        let exact = self.exact.get(place).into_iter().flatten().copied();
        let patterns = self.patterns.iter().filter(move |(is_queue, pattern, _)| {
            *is_queue == place.is_queue() && pattern.matches(place.name())
        });
        exact.chain(patterns.map(|(_, _, number)| *number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affixes_match_by_words() {
        for (prefix, postfix, name, expected) in [
            ("C.*.", "", "C.a.x.y", Some("x.y")),
            ("C.*.", "", "C.a.", None),
            ("C.*.", "", "C.a", None),
            ("C.*.", "", "D.a.x", None),
            ("*.*.", "", "a.b.x", Some("x")),
            ("C.*.in-", "", "C.a.in-x", Some("x")),
            ("", ".*", "x.y.a", Some("x.y")),
            ("", "-q.*.end", "x-q.a.end", Some("x")),
            ("", "-q.*.end", "x.a.end", None),
            ("C.", ".C", "C.C", None),
            ("", "", "x", Some("x")),
        ] {
            let (prefix, postfix) = (prefix.to_owned(), postfix.to_owned());
            let affixes = NameAffixes { prefix, postfix };
            assert_eq!(affixes.inside(name), expected, "{affixes:?} {name}");
        }
    }

    #[test]
    fn cycles_are_found_through_patterns() {
        let place = |text: &str| match text.strip_prefix("topic:") {
            Some(name) => RulePlace::Topic(name.into()),
            None => RulePlace::Queue(text.into()),
        };
        for (edges, expected) in [
            (&[("a", "b"), ("a", "c"), ("b", "d"), ("c", "d")][..], None),
            (&[("a", "topic:a")], None),
            (&[("a", "a")], Some("a")),
            (&[("a.#", "a.copy")], Some("a.copy")),
            (&[("x", "a"), ("a", "topic:b"), ("topic:*", "a")], Some("a")),
        ] {
            let rule = |(source, target): &(&str, &str)| ForwardRule {
                source: place(source),
                targets: vec![RuleTarget {
                    place: place(target),
                    filter: None,
                }],
                keeps: SourceKeeps::Nothing,
            };
            let rules = RoutingRules {
                topics_address: "",
                internal_prefix: "",
                pattern_of: str::to_owned,
                forwards: edges.iter().map(rule).collect(),
                mirror: None,
                subscriptions: None,
            };
            assert_eq!(rules.cycle(), expected.map(place).as_ref(), "{edges:?}");
        }
    }
}
