//! The [`RoutingRules`] in effect, with what they need to know about queues and consumers. All of it is derived,
//! and no part of the durable state.

use std::collections::BTreeSet;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::pattern::Pattern;
use super::pattern_trie::PatternTrie;
use super::routing_rules::{ForwardSources, RoutingRules, RulePlace, SubscriptionRule};
use super::spec::{BindingSpec, BindingTarget, QueueSpec};
use super::{Binding, Topology, TopologyScope, change_inner};
use crate::filter::Predicate;
use crate::id::{AddressId, BindingId, ConsumerId, NamespaceId, QueueId};

/// The filter of a consumer; `None` takes everything.
pub(crate) type TakenMessages = Option<Arc<Predicate>>;

#[derive(Clone)]
pub(super) struct RuleIndex {
    pub rules: Arc<RoutingRules>,
    pub namespace: NamespaceId,
    pub topics: AddressId,
    pub sources: Arc<ForwardSources>,
    /// A binding for each queue and subscription rule that fits its name. The id has the number of the rule.
    pub subscribers: RedBlackTreeMapSync<NamespaceId, PatternTrie>,
    /// The consumers of the subscribers that need one.
    pub consumers: RedBlackTreeMapSync<QueueId, RedBlackTreeMapSync<ConsumerId, TakenMessages>>,
    targets: Arc<BTreeSet<Arc<str>>>,
    /// The targets that do not exist.
    missing: RedBlackTreeMapSync<Arc<str>, ()>,
}

const RULES_PER_QUEUE: u64 = SubscriptionRule::COUNT_MAX as u64;

impl RoutingRules {
    pub(super) fn subscription_rules(&self) -> &[SubscriptionRule] {
        self.subscriptions.as_deref().unwrap_or_default()
    }

    pub(super) fn is_internal(&self, queue: &str) -> bool {
        queue.is_empty() || queue.starts_with(self.internal_prefix)
    }

    /// The numbers of the rules by which a queue subscribes, each with the topics that its name has.
    fn subscriptions_of(&self, queue: &str) -> Vec<(usize, Pattern)> {
        let rules = self.subscription_rules().iter().enumerate();
        let found = rules.filter_map(|(number, rule)| {
            let topics = Pattern::new((self.pattern_of)(rule.queues.inside(queue)?));
            let may_match = !topics.is_exact() || rule.topics.matches(topics.as_str());
            (may_match && !self.is_internal(queue)).then_some((number, topics))
        });
        found.collect()
    }
}

impl RuleIndex {
    /// The rule of one of the `subscribers`.
    pub fn rule_of(&self, binding: &Binding) -> &SubscriptionRule {
        &self.rules.subscription_rules()[(binding.id.0 % RULES_PER_QUEUE) as usize]
    }

    fn bindings_of(&self, id: QueueId, spec: &QueueSpec) -> Vec<Binding> {
        let binding = |(number, topics): (usize, Pattern)| Binding {
            id: BindingId(id.0.wrapping_mul(RULES_PER_QUEUE) + number as u64),
            spec: BindingSpec::new(self.topics, BindingTarget::Queue(id), topics.as_str()),
            durability: spec.durability,
        };
        let subscriptions = self.rules.subscriptions_of(&spec.name);
        subscriptions.into_iter().map(binding).collect()
    }

    /// The queue is new.
    pub fn add_queue(&mut self, id: QueueId, spec: &QueueSpec) {
        if spec.namespace == self.namespace {
            self.missing.remove_mut(&spec.name);
        }
        for binding in self.bindings_of(id, spec) {
            let known = self.subscribers.get(&spec.namespace);
            let mut subscribers = known.cloned().unwrap_or_default();
            subscribers.insert(Arc::new(binding));
            self.subscribers.insert_mut(spec.namespace, subscribers);
        }
    }

    pub fn remove_queue(&mut self, id: QueueId, spec: &QueueSpec) {
        if spec.namespace == self.namespace && self.targets.contains(&spec.name) {
            self.missing.insert_mut(Arc::clone(&spec.name), ());
        }
        self.consumers.remove_mut(&id);
        for binding in self.bindings_of(id, spec) {
            if let Some(subscribers) = self.subscribers.get_mut(&spec.namespace) {
                subscribers.remove(&binding.spec.key, binding.id);
            }
        }
    }
}

impl TopologyScope<'_> {
    /// Whether a rule forwards the messages of a place.
    pub fn is_forwarded(self, place: &RulePlace) -> bool {
        let rules = self.topology.rules.as_ref();
        let rules = rules.filter(|rules| rules.namespace == self.namespace());
        rules.is_some_and(|rules| rules.sources.matching(place).next().is_some())
    }
}

impl Topology {
    /// Replaces the rules. Reads each queue once.
    pub(crate) fn set_rules(&mut self, namespace: NamespaceId, rules: &Arc<RoutingRules>) {
        assert!(rules.subscription_rules().len() <= SubscriptionRule::COUNT_MAX);
        let topics = self.scope(namespace).address(rules.topics_address);
        let Some(topics) = topics.filter(|_| !rules.is_empty()).map(|it| it.id) else {
            self.version += u64::from(self.rules.take().is_some());
            return;
        };
        let targets = rules.target_queues();
        let mut index = RuleIndex {
            rules: Arc::clone(rules),
            namespace,
            topics,
            sources: Arc::new(ForwardSources::of(&rules.forwards)),
            subscribers: RedBlackTreeMapSync::new_sync(),
            consumers: RedBlackTreeMapSync::new_sync(),
            missing: targets.iter().map(|name| (name.clone(), ())).collect(),
            targets: Arc::new(targets),
        };
        for queue in self.queues.values() {
            index.add_queue(queue.id, &queue.spec);
        }
        self.rules = Some(Box::new(index));
        self.version += 1;
    }

    pub fn has_rules(&self) -> bool {
        self.rules.is_some()
    }

    /// The queues to which rules forward, and that do not exist.
    pub fn missing_targets(&self) -> impl Iterator<Item = (NamespaceId, &Arc<str>)> {
        let rules = self.rules.iter().filter(|rules| !rules.missing.is_empty());
        rules.flat_map(|rules| rules.missing.keys().map(|name| (rules.namespace, name)))
    }

    pub fn is_missing_target(&self, namespace: NamespaceId, name: &str) -> bool {
        let rules = self.rules.as_ref();
        rules.is_some_and(|rules| rules.namespace == namespace && rules.missing.contains_key(name))
    }

    /// Whether a queue gets messages of topics by its name alone.
    pub fn subscribes_by_name(&self, queue: &str) -> bool {
        match self.rules.as_ref().map(|index| &index.rules) {
            Some(rules) if rules.subscriptions.is_some() => {
                !rules.subscriptions_of(queue).is_empty()
            }
            Some(_) | None => (self.implicit_binding)(queue).is_some(),
        }
    }

    /// Whether a queue has consumers that decide which messages it gets.
    pub fn routes_by_consumers(&self, queue: QueueId) -> bool {
        let rules = self.rules.as_ref();
        rules.is_some_and(|rules| rules.consumers.contains_key(&queue))
    }

    /// A consumer was attached, or with `None` detached. Routes that depend on consumers are never cached, so the
    /// version stays.
    pub(crate) fn set_consumer(
        &mut self,
        queue: QueueId,
        consumer: ConsumerId,
        takes: Option<TakenMessages>,
    ) {
        let (Some(index), Some(known)) = (&mut self.rules, self.queues.get(&queue)) else {
            return;
        };
        let bindings = index.bindings_of(queue, &known.spec);
        let is_asked = bindings.iter().any(|it| index.rule_of(it).needs_consumer);
        if is_asked {
            change_inner(&mut index.consumers, &queue, |consumers| match takes {
                Some(takes) => consumers.insert_mut(consumer, takes),
                None => _ = consumers.remove_mut(&consumer),
            });
        }
    }
}
