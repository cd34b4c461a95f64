//! Routing by [rules](super::RoutingRules).
//!
//! A message passes each queue, topic and rule once. So cycles end, and a queue gets one copy, however many ways
//! lead to it. The rules of a queue apply however the message has reached it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::bindings::BindingSet;
use super::route::{Route, visit_bindings};
use super::routing_rules::{RulePlace, SourceKeeps};
use super::rule_index::RuleIndex;
use super::spec::{BindingTarget, QueueSpec};
use super::visited_set::VisitedSet;
use super::{Address, Binding, Topology};
use crate::budget::OutOfSteps;
use crate::command_batch::Destination;
use crate::exhaustion::MatcherKind;
use crate::id::QueueId;
use crate::properties::Properties;

/// What the rules have done with one message.
#[derive(Default)]
pub(super) struct RuleWalk {
    /// The number of the route's first queues whose rules were applied.
    kept: usize,
    queues: VisitedSet<QueueId>,
    /// With the order in which they were reached.
    topics: BTreeMap<Arc<str>, usize>,
    /// The forward rules that were applied, with whether their source keeps the message.
    applied: BTreeMap<usize, bool>,
    /// The sets of subscribers that no further topic can add a queue of, by their place in memory. Each mirror is
    /// a topic of its own, and may have the same subscribers.
    finished: BTreeSet<usize>,
    /// Reached by rules, and not visited yet.
    pending: Vec<RulePlace>,
}

impl RuleWalk {
    pub fn clear(&mut self) {
        self.kept = 0;
        self.queues.clear();
        self.topics.clear();
        self.applied.clear();
        self.finished.clear();
        self.pending.clear();
    }
}

impl Route {
    fn rule_walk(&mut self) -> &mut RuleWalk {
        self.by_rules.get_or_insert_default()
    }

    /// The topics that the message has reached, in this order. Known only in a topology with rules.
    pub fn topics(&self) -> Vec<&str> {
        let mut topics: Vec<_> = self.by_rules.iter().flat_map(|it| &it.topics).collect();
        topics.sort_unstable_by_key(|(_, order)| **order);
        topics.into_iter().map(|(name, _)| &**name).collect()
    }
}

impl RuleIndex {
    /// Whether the keys of this address are names of queues or topics.
    pub fn governs(&self, address: &Address) -> bool {
        if address.spec.namespace == self.namespace {
            address.id == self.topics || address.is_default()
        } else {
            self.rules.subscriptions.is_some() && *address.spec.name == *self.rules.topics_address
        }
    }

    /// Whether the messages of this queue are mirrored and forwarded.
    pub fn applies_to(&self, queue: &QueueSpec) -> bool {
        queue.namespace == self.namespace
            && queue.owner.is_none()
            && !self.rules.is_internal(&queue.name)
    }
}

impl Topology {
    /// Visits an address that the rules govern. Returns whether the message was taken.
    pub(super) fn visit_governed(
        &self,
        index: &RuleIndex,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        let mut taken = false;
        for key in keys {
            taken |= match address.is_default() {
                true => self.visit_named_queue(index, key, properties, out),
                false => self.visit_topic(index, address, key, properties, out),
            };
        }
        taken
    }

    /// Applies the rules of the queues that were reached, and goes on where they lead.
    pub(super) fn follow_rules(
        &self,
        index: &RuleIndex,
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        loop {
            let kept = out.rule_walk().kept.min(out.queues.len());
            for queue in out.queues.split_off(kept) {
                if out.rule_walk().queues.insert(queue) && self.keeps(index, queue, properties, out)
                {
                    out.queues.push(queue);
                }
            }
            out.rule_walk().kept = out.queues.len();
            match out.rule_walk().pending.pop() {
                Some(RulePlace::Queue(name)) => {
                    self.visit_named_queue(index, &name, properties, out);
                }
                Some(RulePlace::Topic(name)) => {
                    if let Some(address) = self.address_by_id(index.topics) {
                        self.visit_topic(index, address, &name, properties, out);
                        self.visit_reached(&[&name], properties, out);
                    }
                }
                None => return,
            }
        }
    }

    /// The rules of a queue apply even if it does not exist.
    fn visit_named_queue(
        &self,
        index: &RuleIndex,
        name: &str,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        out.steps += 1;
        match self.scope(index.namespace).queue(name) {
            Some(queue) => {
                out.queues.push(queue.id);
                true
            }
            None => !self.forward(index, &RulePlace::Queue(name.into()), properties, out),
        }
    }

    /// Mirrors and forwards the message of a queue. Returns whether the queue gets it, too.
    fn keeps(
        &self,
        index: &RuleIndex,
        queue: QueueId,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        let spec = self.queue_by_id(queue).map(|queue| &queue.spec);
        let Some(spec) = spec.filter(|spec| index.applies_to(spec)) else {
            return true;
        };
        if let Some(mirror) = &index.rules.mirror {
            let topic = RulePlace::Topic(mirror.around(&spec.name).into());
            out.rule_walk().pending.push(topic);
        }
        let place = RulePlace::Queue(Arc::clone(&spec.name));
        self.forward(index, &place, properties, out)
    }

    fn visit_topic(
        &self,
        index: &RuleIndex,
        address: &Address,
        topic: &str,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        let topics = &mut out.rule_walk().topics;
        if topics.contains_key(topic) {
            return true;
        }
        let name = Arc::<str>::from(topic);
        let order = topics.len();
        topics.insert(Arc::clone(&name), order);
        let keeps = address.id != index.topics
            || self.forward(index, &RulePlace::Topic(name), properties, out);
        let mut rules = index.rules.subscription_rules().iter();
        if !keeps && !rules.any(|rule| rule.topics.matches(topic)) {
            return true;
        }
        let is_bound = visit_bindings(address, &[topic], properties, out, |out, binding| {
            !self.is_removed(binding.spec.target)
                && !self.is_replaced(index, binding)
                && out.follow(self, binding, properties)
        });
        self.visit_subscribers(index, address, topic, properties, out) || is_bound
    }

    /// Whether it is an implicit binding, and the rules replace those. It stays, for a lead without such rules.
    pub(super) fn is_replaced(&self, index: &RuleIndex, binding: &Binding) -> bool {
        let (Some(_), BindingTarget::Queue(id)) = (&index.rules.subscriptions, binding.spec.target)
        else {
            return false;
        };
        let queue = self.queue_by_id(id);
        let implicit = queue.and_then(|queue| (self.implicit_binding)(&queue.spec.name));
        binding.spec.arguments.is_empty() && implicit.is_some_and(|it| *it.key == *binding.spec.key)
    }

    fn visit_subscribers(
        &self,
        index: &RuleIndex,
        address: &Address,
        topic: &str,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        let Some(subscribers) = index.subscribers.get(&address.spec.namespace) else {
            return false;
        };
        let before = out.queues.len();
        let mut visit = |set: &BindingSet| {
            let place = std::ptr::from_ref(set).addr();
            if out.rule_walk().finished.contains(&place) {
                return;
            }
            let (mut is_finished, first) = (true, out.queues.len());
            let visit = &mut |binding: &Arc<Binding>| {
                out.steps += 1;
                if !index.rule_of(binding).topics.matches(topic) {
                    is_finished = false;
                } else if let BindingTarget::Queue(queue) = binding.spec.target
                    && self.is_taken(queue, binding, properties, out)
                {
                    out.queues.push(queue);
                }
            };
            let lookups = set.for_each_candidate(properties, visit);
            out.steps += lookups;
            // The order in which consumers were attached must not decide that of the queues' rules.
            out.queues[first..].sort_unstable();
            if is_finished {
                out.rule_walk().finished.insert(place);
            }
        };
        let entered = &mut VisitedSet::default();
        let steps = subscribers.routes.visit(topic, entered, &mut visit);
        out.steps += steps;
        let mut rules = index.rules.subscription_rules().iter();
        if rules.any(|rule| rule.needs_consumer && rule.topics.matches(topic)) {
            let visit = &mut |set: &BindingSet| out.differs_per_message |= !set.is_empty();
            let steps = subscribers.selective.visit(topic, entered, visit);
            out.steps += steps;
        }
        out.queues.len() > before
    }

    /// Whether the consumers for which a subscriber has this binding would take the message.
    fn is_taken(
        &self,
        queue: QueueId,
        binding: &Binding,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        binding.spec.filter.as_ref().is_none_or(|filter| {
            out.passes(self, filter, properties)
                .unwrap_or_else(|OutOfSteps| {
                    self.note_exhausted_consumer(Destination::Queue(queue));
                    false
                })
        })
    }

    /// Applies the forward rules of a place. Returns whether the place gets the message, too.
    fn forward(
        &self,
        index: &RuleIndex,
        place: &RulePlace,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        let mut keeps = None;
        for number in index.sources.matching(place) {
            let known = out.rule_walk().applied.get(&number).copied();
            let by_rule = known.unwrap_or_else(|| self.apply_rule(index, number, properties, out));
            out.rule_walk().applied.insert(number, by_rule);
            keeps = Some(by_rule || keeps == Some(true));
        }
        keeps.unwrap_or(true)
    }

    fn apply_rule(
        &self,
        index: &RuleIndex,
        number: usize,
        properties: &dyn Properties,
        out: &mut Route,
    ) -> bool {
        let (rule, filters) = (&index.rules.forwards[number], &index.target_filters[number]);
        out.differs_per_message |= filters.keyed_len() > 0;
        let mut is_matched = false;
        // The last pending place is visited first.
        for (Reverse(place), ()) in filters.candidates(properties, &mut out.steps) {
            let target = &rule.targets[*place];
            out.steps += 1;
            out.differs_per_message |= target.filter.is_some();
            let matches = target.filter.as_ref().is_none_or(|filter| {
                out.passes(self, filter, properties)
                    .unwrap_or_else(|OutOfSteps| {
                        let (source, target) = (rule.source.name(), target.place.name());
                        self.exhaustions.note(
                            MatcherKind::Binding,
                            index.namespace,
                            source,
                            target,
                        );
                        false
                    })
            });
            if matches {
                is_matched = true;
                out.rule_walk().pending.push(target.place.clone());
            }
        }
        match rule.keeps {
            SourceKeeps::Nothing => false,
            SourceKeeps::All => true,
            SourceKeeps::Unmatched => !is_matched,
        }
    }
}
