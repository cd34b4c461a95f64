//! Routing: finds the queues and partitioned addresses for an address and its keys.

use std::sync::Arc;

use super::bindings::{Binding, BindingSet};
use super::chooser::{RandomSequence, TargetChooser};
use super::queue_options::QueueType;
use super::rule_routing::RuleWalk;
use super::spec::{BindingTarget, Router};
use super::visited_set::VisitedSet;
use super::{Address, Topology};
use crate::budget::OutOfSteps;
use crate::bytes::ByteWriter;
use crate::filter::{FilterAllowance, Predicate};
use crate::id::{AddressId, QueueId};
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::properties::{Properties, Value};
use crate::work::cost;

/// The steps that all filters on the way of one message share: some tenths of a second. Beyond, only small ones match.
const SHARED_FILTER_STEPS_MAX: u64 = 1 << 26;
/// How many queues one held copy names. With the limit of copies, this bounds what the names of a message take.
const HOLD_QUEUES_MAX: usize = 256;

/// An address that holds a message before it routes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hold {
    pub address: Arc<str>,
    pub ms: u64,
    /// See [`Envelope::due_queues`](crate::record::Envelope::due_queues).
    pub queues: Option<Arc<[u8]>>,
}

impl Hold {
    pub fn new(address: Arc<str>, ms: u64) -> Hold {
        Hold {
            address,
            ms,
            queues: None,
        }
    }

    /// For a copy whose publisher is confirmed with another one. An empty name forbids its queues to refuse it.
    pub(crate) fn unanswered(&self) -> Hold {
        let queues = self.queues.as_deref();
        Hold {
            queues: queues.map(|names| Arc::from([names, &[0][..]].concat())),
            ..self.clone()
        }
    }
}

/// The destinations of a message. Reused for the next message, to avoid allocations.
#[derive(Default)]
pub struct Route {
    /// Sorted, without duplicates.
    pub queues: Vec<QueueId>,
    /// The partitioned addresses, without duplicates, in the order in which they were reached.
    pub partitioned: Vec<AddressId>,
    /// The addresses that hold the message, in the order in which they were reached.
    pub holds: Vec<Hold>,
    /// The queues that keep the message for later bindings, or its key to recognise duplicates. They
    /// are no destinations: a message that reaches only them is unroutable.
    pub histories: Vec<QueueId>,
    /// Addresses that were reached and route no duplicates. [`Topology::pass`] continues there.
    pub deduplicating: Vec<AddressId>,
    /// Whether another message with the same keys can have another route.
    pub differs_per_message: bool,
    /// How many index nodes and bindings were examined.
    pub steps: u64,
    /// How many of them the account of work has.
    charged_steps: u64,
    /// The steps of the filters that this message has met.
    filter_steps: u64,
    pub(super) by_rules: Option<Box<RuleWalk>>,
    work: Vec<AddressId>,
    visited: VisitedSet<AddressId>,
    entered: VisitedSet<usize>,
    /// Never reset, so that each message gets another number.
    random: RandomSequence,
}

impl Route {
    /// Whether the message has no destination.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.partitioned.is_empty() && self.holds.is_empty()
    }

    pub fn clear(&mut self) {
        self.queues.clear();
        self.partitioned.clear();
        self.holds.clear();
        self.histories.clear();
        self.deduplicating.clear();
        self.differs_per_message = false;
        (self.steps, self.charged_steps) = (0, 0);
        self.filter_steps = 0;
        self.work.clear();
        self.visited.clear();
        if let Some(walk) = &mut self.by_rules {
            walk.clear();
        }
    }

    /// Evaluates a filter on the way of this message.
    pub(super) fn passes(
        &mut self,
        topology: &Topology,
        filter: &Predicate,
        properties: &dyn Properties,
    ) -> Result<bool, OutOfSteps> {
        let allowance = match self.filter_steps < SHARED_FILTER_STEPS_MAX {
            true => FilterAllowance::FULL,
            false => FilterAllowance::SMALL,
        };
        let mut steps = 0;
        let passes = filter.try_matches_within(properties, None, allowance, &mut steps);
        self.filter_steps += steps;
        topology.work.charge(steps * cost::FILTER_STEP);
        passes
    }

    /// Follows a binding if its filter matches.
    pub(super) fn follow(
        &mut self,
        topology: &Topology,
        binding: &Binding,
        properties: &dyn Properties,
    ) -> bool {
        self.steps += 1;
        if let Some(filter) = &binding.spec.filter {
            self.differs_per_message = true;
            match self.passes(topology, filter, properties) {
                Ok(true) => {}
                Ok(false) => return false,
                Err(OutOfSteps) => {
                    topology.note_exhausted_binding(binding);
                    return false;
                }
            }
        }
        self.reach(binding.spec.target);
        true
    }

    fn reach(&mut self, target: BindingTarget) {
        match target {
            BindingTarget::Queue(id) => self.queues.push(id),
            BindingTarget::Address(id) => self.work.push(id),
        }
    }

    /// Follows one binding of an address.
    fn follow_one(
        &mut self,
        chooser: &TargetChooser,
        keys: &[&str],
        properties: &dyn Properties,
    ) -> bool {
        self.steps += 1;
        self.differs_per_message |= chooser.differs_per_message();
        let chosen = chooser.choose(keys, properties, &mut self.random);
        chosen.into_iter().for_each(|target| self.reach(target));
        chosen.is_some()
    }
}

impl Topology {
    /// Finds the destinations of a message. `keys` are its own key and additional ones. Each
    /// address is visited once, even if bindings form a cycle. If no binding of an address matches,
    /// the message goes to its alternate address, if that exists.
    ///
    /// Only the node knows duplicates. It decides about those of the first address when it stores the
    /// message. Other addresses that route no duplicates hold the message for 0 ms, so that the node
    /// routes it from there. If the first address is one, and there are others behind it or some that
    /// hold messages, then it holds the message itself.
    pub fn route(
        &self,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        self.enter(address, keys, properties, out);
        if out.deduplicating == [address.id] {
            out.deduplicating.clear();
            self.pass(address, keys, properties, out);
            let must_wait = self.wait_ms(properties, out).is_some();
            if out.holds.is_empty() && out.deduplicating.is_empty() && !must_wait {
                return out.histories.extend(address.spec.key_queue);
            }
            let differs_per_message = out.differs_per_message || must_wait;
            out.clear();
            out.differs_per_message = differs_per_message;
            out.deduplicating.push(address.id);
        }
        let deduplicating = std::mem::take(&mut out.deduplicating).into_iter();
        let addresses = deduplicating.filter_map(|id| self.address_by_id(id));
        out.holds
            .extend(addresses.map(|address| Hold::new(Arc::clone(&address.spec.name), 0)));
        self.hold_until_due(address, properties, out);
    }

    pub(crate) fn is_quorum_queue(&self, id: QueueId) -> bool {
        self.queue_by_id(id)
            .is_some_and(|queue| queue.spec.queue_type == QueueType::Quorum)
    }

    /// How long the quorum queues of a route wait for the message. An older member could not read their names in a
    /// held copy, and routing it again could lose it, so they get it at once while there is one.
    fn wait_ms(&self, properties: &dyn Properties, route: &Route) -> Option<u64> {
        properties.due_in_ms().filter(|_| {
            self.machine_version() >= MACHINE_VERSION_SEVENTH
                && route.queues.iter().any(|id| self.is_quorum_queue(*id))
        })
    }

    /// Replaces the quorum queues of a route by holds that name them, if the message is not due yet.
    pub(crate) fn hold_until_due(
        &self,
        address: &Address,
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        let Some(ms) = self.wait_ms(properties, out) else {
            return;
        };
        out.differs_per_message = true;
        let waiting = Vec::from_iter(out.queues.extract_if(.., |id| self.is_quorum_queue(*id)));
        for ids in waiting.chunks(HOLD_QUEUES_MAX) {
            let mut names: Vec<u8> = Vec::new();
            for queue in ids.iter().filter_map(|id| self.queue_by_id(*id)) {
                names.put_str(&queue.spec.name);
            }
            out.holds.push(Hold {
                address: Arc::clone(&address.spec.name),
                ms,
                queues: Some(names.into()),
            });
        }
    }

    /// Finds the destinations up to the addresses in [`Route::deduplicating`].
    pub fn enter(
        &self,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        out.clear();
        out.visited.insert(address.id);
        self.visit(address, keys, properties, out);
        self.walk(keys, properties, out);
    }

    /// Adds the destinations behind an address from [`Route::deduplicating`].
    pub fn pass(
        &self,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        self.follow_bindings(address, keys, properties, out);
        self.walk(keys, properties, out);
    }

    fn walk(&self, keys: &[&str], properties: &dyn Properties, out: &mut Route) {
        self.visit_reached(keys, properties, out);
        if let Some(rules) = &self.rules {
            self.follow_rules(rules, properties, out);
        }
        let steps = out.steps - std::mem::replace(&mut out.charged_steps, out.steps);
        self.work.charge(steps * cost::INDEX_STEP);
        if out.queues.len() > 1 {
            out.queues.sort_unstable();
            out.queues.dedup();
        }
    }

    /// Visits the addresses that bindings have reached.
    pub(super) fn visit_reached(
        &self,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        while let Some(id) = out.work.pop() {
            if out.visited.insert(id)
                && let Some(next) = self.address_by_id(id)
            {
                self.visit(next, keys, properties, out);
            }
        }
    }

    fn visit(
        &self,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        if let Some(property) = &address.spec.delay_property {
            out.differs_per_message = true;
            if let Some(ms) = properties.delay_ms(property) {
                let address = Arc::clone(&address.spec.name);
                out.holds.push(Hold::new(address, ms));
                return;
            }
        }
        if address.spec.key_queue.is_some() {
            return out.deduplicating.push(address.id);
        }
        self.follow_bindings(address, keys, properties, out);
    }

    fn follow_bindings(
        &self,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        out: &mut Route,
    ) {
        let taken = if let Some(rules) = self.rules.as_ref().filter(|it| it.governs(address)) {
            self.visit_governed(rules, address, keys, properties, out)
        } else if address.is_default() {
            self.visit_default(address, keys, out)
        } else if let Some(chooser) = self.chooser_of(address) {
            out.follow_one(&chooser, keys, properties)
        } else if self.has_orphaned_targets() {
            visit_bindings(address, keys, properties, out, |out, binding| {
                !self.is_removed(binding.spec.target) && out.follow(self, binding, properties)
            })
        } else {
            visit_bindings(address, keys, properties, out, |out, binding| {
                out.follow(self, binding, properties)
            })
        };
        let into_partition = match address.spec.router {
            Router::Partitioned => {
                out.partitioned.push(address.id);
                true
            }
            Router::Direct
            | Router::Fanout
            | Router::Pattern
            | Router::Headers
            | Router::Selector
            | Router::ConsistentHash
            | Router::ModulusHash
            | Router::Random
            | Router::LocalRandom
            | Router::RecentHistory
            | Router::Deduplicating
            | Router::HopLimited => false,
        };
        out.histories.extend(history_for(address, properties));
        out.differs_per_message |= address.spec.history.is_some();
        if !taken
            && !into_partition
            && let Some(name) = address.spec.effective_alternate()
            && let Some(alternate) = self.scope(address.spec.namespace).address(name)
        {
            out.work.push(alternate.id);
        }
    }

    fn visit_default(&self, address: &Address, keys: &[&str], out: &mut Route) -> bool {
        let scope = self.scope(address.spec.namespace);
        let before = out.queues.len();
        out.steps += keys.len() as u64;
        let queues = keys.iter().filter_map(|key| scope.queue(key));
        out.queues.extend(queues.map(|queue| queue.id));
        out.queues.len() > before
    }
}

/// The queue that keeps the message for later bindings of the address.
fn history_for(address: &Address, properties: &dyn Properties) -> Option<QueueId> {
    let history = address.spec.history.as_ref()?;
    match properties.property(&history.skip_property) {
        Some(Value::Bool(true)) => None,
        _ => address.spec.history_queue,
    }
}

/// Returns whether a binding was followed.
pub(super) fn visit_bindings(
    address: &Address,
    keys: &[&str],
    properties: &dyn Properties,
    out: &mut Route,
    follow: impl Fn(&mut Route, &Binding) -> bool,
) -> bool {
    let mut taken = false;
    let mut entered = std::mem::take(&mut out.entered);
    let steps = address.visit(keys, &mut entered, &mut |set: &BindingSet| {
        out.differs_per_message |= set.is_indexed();
        let visit = &mut |binding: &Arc<Binding>| taken |= follow(out, binding);
        let lookups = set.for_each_candidate(properties, visit);
        out.steps += lookups;
    });
    out.entered = entered;
    out.steps += steps;
    taken
}
