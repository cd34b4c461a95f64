//! Where any message can get to, by bindings and routing rules. Its properties are unknown, so filters count as
//! matching.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::bindings::{Binding, BindingSet};
use super::routing_rules::{RulePlace, SourceKeeps};
use super::rule_index::RuleIndex;
use super::spec::{BindingTarget, Router};
use super::visited_set::VisitedSet;
use super::{Address, Topology};
use crate::id::{AddressId, QueueId};

/// One search for a queue that is accepted.
struct QueueSearch<'a> {
    topology: &'a Topology,
    accepts: &'a mut dyn FnMut(QueueId) -> bool,
    /// Addresses, with the key that a message has there if it is known.
    pending: Vec<(AddressId, Option<Arc<str>>)>,
}

impl Topology {
    /// Whether any message can get from an address to a queue or topic: one with this key, or with any.
    pub fn can_route(&self, address: &Address, key: Option<&str>) -> bool {
        self.can_route_to(address, key, &mut |_| true)
    }

    /// The same, but only queues count that are accepted. The default address without a key can reach
    /// any queue, so none is asked for.
    pub fn can_route_to(
        &self,
        address: &Address,
        key: Option<&str>,
        accepts: &mut dyn FnMut(QueueId) -> bool,
    ) -> bool {
        let mut search = QueueSearch {
            topology: self,
            accepts,
            pending: vec![(address.id, key.map(Arc::from))],
        };
        let mut reached = BTreeSet::new();
        while let Some((id, key)) = search.pending.pop() {
            if reached.insert((id, key.clone()))
                && let Some(address) = self.address_by_id(id)
                && search.visit(address, key.as_ref())
            {
                return true;
            }
        }
        false
    }

    /// The queues whose own bindings can match a key.
    pub fn queues_bound(&self, address: &Address, key: &str) -> impl Iterator<Item = QueueId> {
        let bindings = possible_bindings(address, Some(key));
        bindings.filter_map(|binding| match binding.spec.target {
            BindingTarget::Queue(id) => self.queue_by_id(id).map(|_| id),
            BindingTarget::Address(_) => None,
        })
    }
}

impl QueueSearch<'_> {
    /// Returns whether the search is over.
    fn visit(&mut self, address: &Address, key: Option<&Arc<str>>) -> bool {
        let topology = self.topology;
        let scope = topology.scope(address.spec.namespace);
        let index = topology.rules.as_deref().filter(|it| it.governs(address));
        if address.spec.partitions.is_some() {
            return true;
        }
        if address.is_default() {
            let Some(name) = key else { return true };
            if let Some(queue) = scope.queue(name) {
                return self.visit_queue(queue.id);
            }
            if let Some(index) = index {
                self.forward(index, &RulePlace::Queue(Arc::clone(name)));
            }
        } else if let Some(index) = index {
            if address.id == index.topics && !self.forward_topic(index, key) {
                return false;
            }
            if self.visit_subscribers(index, address, key) {
                return true;
            }
        }
        for binding in possible_bindings(address, key.map(|key| &**key)) {
            match binding.spec.target {
                target if topology.is_removed(target) => {}
                _ if index.is_some_and(|index| topology.is_replaced(index, &binding)) => {}
                BindingTarget::Queue(id) if self.visit_queue(id) => return true,
                BindingTarget::Queue(_) => {}
                BindingTarget::Address(id) => self.pending.push((id, key.cloned())),
            }
        }
        let alternate = address.spec.effective_alternate();
        let alternate = alternate.and_then(|name| scope.address(name));
        self.pending
            .extend(alternate.map(|it| (it.id, key.cloned())));
        false
    }

    fn visit_queue(&mut self, id: QueueId) -> bool {
        if let Some(index) = self.topology.rules.as_deref()
            && let Some(queue) = self.topology.queue_by_id(id)
            && index.applies_to(&queue.spec)
        {
            let name = &queue.spec.name;
            if let Some(mirror) = &index.rules.mirror {
                self.reach(index, &RulePlace::Topic(mirror.around(name).into()));
            }
            if !self.forward(index, &RulePlace::Queue(Arc::clone(name))) {
                return false;
            }
        }
        (self.accepts)(id)
    }

    fn visit_subscribers(
        &mut self,
        index: &RuleIndex,
        address: &Address,
        topic: Option<&Arc<str>>,
    ) -> bool {
        let topology = self.topology;
        let Some(topic) = topic else {
            let queues = topology.scope(address.spec.namespace).queues();
            let mut subscribers = queues.filter(|it| topology.subscribes_by_name(&it.spec.name));
            return subscribers.any(|queue| self.visit_queue(queue.id));
        };
        let mut is_over = false;
        let mut visit = |binding: &Arc<Binding>| {
            if let BindingTarget::Queue(id) = binding.spec.target {
                let is_matched = index.rule_of(binding).topics.matches(topic);
                is_over = is_over || is_matched && self.visit_queue(id);
            }
        };
        let entered = &mut VisitedSet::default();
        if let Some(subscribers) = index.subscribers.get(&address.spec.namespace) {
            for trie in [&subscribers.routes, &subscribers.selective] {
                trie.visit(topic, entered, &mut |set| set.for_each(&mut visit));
            }
        }
        is_over
    }

    /// Follows the forward rules of a topic, or of all. Returns whether its subscribers can get a message, too.
    fn forward_topic(&mut self, index: &RuleIndex, topic: Option<&Arc<str>>) -> bool {
        let Some(topic) = topic else {
            let rules = index.rules.forwards.iter();
            let rules = rules.filter(|rule| matches!(rule.source, RulePlace::Topic(_)));
            for target in rules.flat_map(|rule| &rule.targets) {
                self.reach(index, &target.place);
            }
            return true;
        };
        let mut virtual_topics = index.rules.subscription_rules().iter();
        self.forward(index, &RulePlace::Topic(Arc::clone(topic)))
            || virtual_topics.any(|rule| rule.topics.matches(topic))
    }

    /// Follows the forward rules of a place. Returns whether the place can get a message, too.
    fn forward(&mut self, index: &RuleIndex, place: &RulePlace) -> bool {
        let mut keeps = None;
        for number in index.sources.matching(place) {
            let rule = &index.rules.forwards[number];
            for target in &rule.targets {
                self.reach(index, &target.place);
            }
            let by_rule = match rule.keeps {
                SourceKeeps::Nothing => false,
                SourceKeeps::All => true,
                SourceKeeps::Unmatched => rule.targets.iter().all(|it| it.filter.is_some()),
            };
            keeps = Some(by_rule || keeps == Some(true));
        }
        keeps.unwrap_or(true)
    }

    fn reach(&mut self, index: &RuleIndex, place: &RulePlace) {
        let address = match place {
            RulePlace::Queue(_) => {
                let scope = self.topology.scope(index.namespace);
                scope.address("").map(|address| address.id)
            }
            RulePlace::Topic(_) => Some(index.topics),
        };
        let key = Some(Arc::clone(place.name()));
        self.pending.extend(address.map(|id| (id, key)));
    }
}

/// The bindings that can match a message with this key, or with any.
fn possible_bindings<'a>(
    address: &'a Address,
    key: Option<&str>,
) -> Box<dyn Iterator<Item = Arc<Binding>> + 'a> {
    let has_keys = matches!(address.spec.router, Router::Direct | Router::Pattern);
    let Some(key) = key.filter(|_| has_keys) else {
        return Box::new(address.linked().cloned());
    };
    let mut bindings = Vec::new();
    address.visit(
        &[key],
        &mut VisitedSet::default(),
        &mut |set: &BindingSet| {
            set.for_each(&mut |binding: &Arc<Binding>| bindings.push(Arc::clone(binding)));
        },
    );
    Box::new(bindings.into_iter())
}
