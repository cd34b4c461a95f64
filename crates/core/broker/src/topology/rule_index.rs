//! The [`RoutingRules`] in effect, with what they need to know about queues and consumers. All of it is derived,
//! and no part of the durable state.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::pattern::Pattern;
use super::pattern_trie::PatternTrie;
use super::routing_rules::{
    ForwardRule, ForwardSources, RoutingRules, RulePlace, SubscriptionRule,
};
use super::spec::{BindingSpec, BindingTarget, QueueSpec};
use super::{Binding, Topology, TopologyScope};
use crate::filter::{ConsumerFilter, FilterIndex, FilterKeys, Predicate};
use crate::id::{AddressId, BindingId, ConsumerId, NamespaceId, QueueId};

/// The filter of a consumer; `None` takes everything.
pub(crate) type TakenMessages = Option<Arc<Predicate>>;

#[derive(Clone)]
pub(super) struct RuleIndex {
    pub rules: Arc<RoutingRules>,
    pub namespace: NamespaceId,
    pub topics: AddressId,
    pub sources: Arc<ForwardSources>,
    /// For each forward rule, the numbers of its targets by their filters. The last one comes first.
    pub target_filters: Arc<[FilterIndex<Reverse<usize>, ()>]>,
    pub subscribers: RedBlackTreeMapSync<NamespaceId, Subscribers>,
    /// The consumers of the subscribers that need one.
    pub(super) consumers: RedBlackTreeMapSync<QueueId, QueueConsumers>,
    last_taker: u64,
    targets: Arc<BTreeSet<Arc<str>>>,
    /// The targets that do not exist.
    missing: RedBlackTreeMapSync<Arc<str>, ()>,
}

/// The queues of a namespace that subscribe by their names. The id of each binding has the number of its rule.
#[derive(Clone, Default)]
pub(super) struct Subscribers {
    /// A binding for each queue and rule that fits its name. If the rule needs a consumer, there is one for each
    /// distinct filter of the queue's consumers instead.
    pub routes: PatternTrie,
    /// A binding for each queue and rule that needs a consumer, even if the queue has none.
    pub selective: PatternTrie,
}

#[derive(Clone, Default)]
pub(super) struct QueueConsumers {
    filters: RedBlackTreeMapSync<ConsumerId, Option<ConsumerFilter>>,
    takers: RedBlackTreeMapSync<Option<ConsumerFilter>, Taker>,
}

/// The consumers of a queue that have the same filter.
#[derive(Clone, Copy)]
struct Taker {
    /// Gives its bindings their ids.
    number: u64,
    consumers: usize,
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

impl ForwardRule {
    fn target_filters(&self) -> FilterIndex<Reverse<usize>, ()> {
        let mut index = FilterIndex::default();
        for (number, target) in self.targets.iter().enumerate() {
            let keys = target.filter.as_deref().and_then(FilterKeys::of);
            index.insert(Reverse(number), (), keys.as_ref());
        }
        index
    }
}

impl Subscribers {
    /// The trie for the binding of a queue.
    fn trie(&mut self, rule: &SubscriptionRule) -> &mut PatternTrie {
        if rule.needs_consumer {
            &mut self.selective
        } else {
            &mut self.routes
        }
    }
}

impl Taker {
    /// The id of its binding that corresponds to a binding of its queue.
    fn id(self, of_queue: &Binding) -> BindingId {
        BindingId(self.number * RULES_PER_QUEUE + rule_number(of_queue) as u64)
    }
}

impl RuleIndex {
    /// The rule of one of the `subscribers`.
    pub fn rule_of(&self, binding: &Binding) -> &SubscriptionRule {
        &self.rules.subscription_rules()[rule_number(binding)]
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
            let trie = subscribers.trie(self.rule_of(&binding));
            trie.insert(Arc::new(binding));
            self.subscribers.insert_mut(spec.namespace, subscribers);
        }
    }

    pub fn remove_queue(&mut self, id: QueueId, spec: &QueueSpec) {
        if spec.namespace == self.namespace && self.targets.contains(&spec.name) {
            self.missing.insert_mut(Arc::clone(&spec.name), ());
        }
        let consumers = self.consumers.get(&id).cloned().unwrap_or_default();
        self.consumers.remove_mut(&id);
        for binding in self.bindings_of(id, spec) {
            let rule = &self.rules.subscription_rules()[rule_number(&binding)];
            if let Some(subscribers) = self.subscribers.get_mut(&spec.namespace) {
                let key = &binding.spec.key;
                subscribers.trie(rule).remove(key, binding.id);
                for taker in consumers.takers.values().filter(|_| rule.needs_consumer) {
                    subscribers.routes.remove(key, taker.id(&binding));
                }
            }
        }
    }

    fn set_consumer(
        &mut self,
        queue: QueueId,
        spec: &QueueSpec,
        consumer: ConsumerId,
        takes: Option<TakenMessages>,
    ) {
        let mut bindings = self.bindings_of(queue, spec);
        bindings.retain(|binding| self.rule_of(binding).needs_consumer);
        if bindings.is_empty() {
            return;
        }
        let Some(Subscribers { routes, .. }) = self.subscribers.get_mut(&spec.namespace) else {
            return;
        };
        let mut known = self.consumers.get(&queue).cloned().unwrap_or_default();
        if let Some(filter) = known.filters.get(&consumer).cloned() {
            known.filters.remove_mut(&consumer);
            let taker = known.takers.get_mut(&filter).expect("added with it");
            taker.consumers -= 1;
            if taker.consumers == 0 {
                for binding in &bindings {
                    routes.remove(&binding.spec.key, taker.id(binding));
                }
                known.takers.remove_mut(&filter);
            }
        }
        if let Some(takes) = takes {
            let filter = takes.as_ref().map(ConsumerFilter::of);
            if let Some(taker) = known.takers.get_mut(&filter) {
                taker.consumers += 1;
            } else {
                self.last_taker += 1;
                let taker = Taker {
                    number: self.last_taker,
                    consumers: 1,
                };
                for mut binding in bindings {
                    binding.id = taker.id(&binding);
                    binding.spec.filter.clone_from(&takes);
                    routes.insert(Arc::new(binding));
                }
                known.takers.insert_mut(filter.clone(), taker);
            }
            known.filters.insert_mut(consumer, filter);
        }
        if known.filters.is_empty() {
            self.consumers.remove_mut(&queue);
        } else {
            self.consumers.insert_mut(queue, known);
        }
    }
}

fn rule_number(binding: &Binding) -> usize {
    (binding.id.0 % RULES_PER_QUEUE) as usize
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
            target_filters: rules
                .forwards
                .iter()
                .map(ForwardRule::target_filters)
                .collect(),
            subscribers: RedBlackTreeMapSync::new_sync(),
            consumers: RedBlackTreeMapSync::new_sync(),
            last_taker: 0,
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
        if let (Some(index), Some(known)) = (&mut self.rules, self.queues.get(&queue)) {
            index.set_consumer(queue, &known.spec, consumer, takes);
        }
    }
}
