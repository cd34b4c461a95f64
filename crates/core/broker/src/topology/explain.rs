//! Explains the route of a message: which addresses it reaches, and which of their bindings match.
//!
//! It uses the indexes, filters and choosers of [`Topology::route`], so that both agree. But it
//! continues behind addresses that hold the message or route no duplicates, as if they had let it
//! pass.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::bindings::{Binding, BindingSet};
use super::chooser::RandomSequence;
use super::spec::{BindingTarget, Router};
use super::visited_set::VisitedSet;
use super::{Address, Route, Topology};
use crate::id::{AddressId, BindingId, QueueId};
use crate::properties::{Properties, Released};

/// An address that a message reaches.
#[derive(Clone)]
pub struct AddressVisit {
    pub address: Arc<Address>,
    pub reached_by: AddressArrival,
    /// How long the address holds the message before it routes it.
    pub hold_ms: Option<u64>,
    /// The bindings that lead the message on. If the address chooses one at random, all of them.
    pub matching: Vec<Arc<Binding>>,
    /// The bindings with the right key whose filter rejects the message.
    pub filtered: BTreeSet<BindingId>,
    /// The queues that the default address finds by name. The first visit also has those that routing rules add.
    pub named: Vec<QueueId>,
    /// The queues that a routing rule keeps the message from.
    withheld: BTreeSet<QueueId>,
    /// The address for messages that match no binding, if this is one.
    pub alternate: Option<Arc<Address>>,
}

/// How a message reaches an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AddressArrival {
    Published,
    /// Through a binding of this address.
    Bound(AddressId),
    /// As the alternate of this address.
    Alternate(AddressId),
}

/// Why a binding leads a message on, or not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BindingVerdict {
    Matches,
    OtherKey,
    /// The key is right, but not the headers.
    Filtered,
    /// The address chooses one binding for each message, and this time another one.
    NotChosen,
}

impl AddressVisit {
    /// `binding` is one of this address.
    pub fn verdict(&self, binding: &Binding) -> BindingVerdict {
        if self.matching.iter().any(|other| other.id == binding.id) {
            BindingVerdict::Matches
        } else if self.filtered.contains(&binding.id) {
            BindingVerdict::Filtered
        } else if self.address.chooser().is_some() {
            BindingVerdict::NotChosen
        } else {
            BindingVerdict::OtherKey
        }
    }

    /// The queues in which the message is stored from here.
    pub fn queues(&self) -> impl Iterator<Item = QueueId> + '_ {
        let bound = self.matching.iter();
        let bound = bound.filter_map(|binding| match binding.spec.target {
            BindingTarget::Queue(id) => Some(id),
            BindingTarget::Address(_) => None,
        });
        let queues = bound.chain(self.named.iter().copied());
        queues.filter(|queue| !self.withheld.contains(queue))
    }

    fn next<'t>(
        &'t self,
        topology: &'t Topology,
    ) -> impl Iterator<Item = (&'t Arc<Address>, AddressArrival)> {
        let id = self.address.id;
        let bound = self.matching.iter();
        let bound = bound.filter_map(move |binding| match binding.spec.target {
            BindingTarget::Queue(_) => None,
            BindingTarget::Address(next) => {
                Some((topology.address_by_id(next)?, AddressArrival::Bound(id)))
            }
        });
        let alternate = self.alternate.iter();
        bound.chain(alternate.map(move |next| (next, AddressArrival::Alternate(id))))
    }
}

impl Topology {
    /// The addresses that a message reaches, in this order. `keys` are its own key and additional
    /// ones.
    pub fn explain(
        &self,
        address: &Arc<Address>,
        keys: &[&str],
        properties: &dyn Properties,
    ) -> Vec<AddressVisit> {
        let mut visits = Vec::new();
        let mut reached = BTreeSet::from([address.id]);
        let first = (Arc::clone(address), AddressArrival::Published);
        let mut pending = VecDeque::from([first]);
        while let Some((address, reached_by)) = pending.pop_front() {
            let visit = self.explain_visit(address, reached_by, keys, properties);
            for (next, arrival) in visit.next(self) {
                if reached.insert(next.id) {
                    pending.push_back((Arc::clone(next), arrival));
                }
            }
            visits.push(visit);
        }
        if self.has_rules() {
            self.explain_rules(&mut visits, keys, properties);
        }
        visits
    }

    /// Corrects the queues of the visits by what the routing rules do.
    fn explain_rules(
        &self,
        visits: &mut [AddressVisit],
        keys: &[&str],
        properties: &dyn Properties,
    ) {
        let (mut route, properties) = (Route::default(), Released(properties));
        self.enter(&visits[0].address, keys, &properties, &mut route);
        while let Some(address) = route
            .deduplicating
            .pop()
            .and_then(|id| self.address_by_id(id))
        {
            self.pass(address, keys, &properties, &mut route);
        }
        let routed: BTreeSet<QueueId> = route.queues.into_iter().collect();
        let bound: BTreeSet<QueueId> = visits.iter().flat_map(AddressVisit::queues).collect();
        // Another message may go where this one did not.
        if !visits.iter().any(|visit| is_random(&visit.address)) {
            for visit in visits.iter_mut() {
                visit.withheld = visit.queues().filter(|id| !routed.contains(id)).collect();
            }
        }
        visits[0].named.extend(routed.difference(&bound));
    }

    fn explain_visit(
        &self,
        address: Arc<Address>,
        reached_by: AddressArrival,
        keys: &[&str],
        properties: &dyn Properties,
    ) -> AddressVisit {
        let scope = self.scope(address.spec.namespace);
        let delay_property = address.spec.delay_property.as_deref();
        let mut visit = AddressVisit {
            reached_by,
            hold_ms: delay_property.and_then(|name| properties.delay_ms(name)),
            matching: Vec::new(),
            filtered: BTreeSet::new(),
            named: Vec::new(),
            withheld: BTreeSet::new(),
            alternate: None,
            address: Arc::clone(&address),
        };
        if address.is_default() {
            let queues = keys.iter().filter_map(|key| scope.queue(key));
            visit.named = queues.map(|queue| queue.id).collect();
        } else if address.chooser().is_some() {
            visit.matching = chosen(self, &address, keys, properties);
        } else {
            match_bindings(self, &mut visit, keys, properties);
        }
        let is_routed = !visit.matching.is_empty() || !visit.named.is_empty();
        if !is_routed && address.spec.router != Router::Partitioned {
            let name = address.spec.effective_alternate();
            visit.alternate = name.and_then(|name| scope.address(name)).cloned();
        }
        visit
    }
}

fn is_random(address: &Address) -> bool {
    matches!(address.spec.router, Router::Random | Router::LocalRandom)
}

/// The bindings to the target that the address chooses; all that it can choose at random.
fn chosen(
    topology: &Topology,
    address: &Address,
    keys: &[&str],
    properties: &dyn Properties,
) -> Vec<Arc<Binding>> {
    let is_random = is_random(address);
    let chooser = topology.chooser_of(address).expect("checked by the caller");
    let target = chooser.choose(keys, properties, &mut RandomSequence::default());
    let bindings = topology.bindings_from(address);
    let chosen = bindings.filter(|binding| is_random || Some(binding.spec.target) == target);
    chosen.cloned().collect()
}

fn match_bindings(
    topology: &Topology,
    visit: &mut AddressVisit,
    keys: &[&str],
    properties: &dyn Properties,
) {
    let address = Arc::clone(&visit.address);
    let mut seen = BTreeSet::new();
    address.visit(keys, &mut VisitedSet::default(), &mut |set: &BindingSet| {
        set.for_each(&mut |binding: &Arc<Binding>| {
            let filter = binding.spec.filter.as_ref();
            if !seen.insert(binding.id) || topology.is_removed(binding.spec.target) {
                // Another key has matched it already, or it is an orphan.
            } else if filter.is_none_or(|filter| filter.matches(properties)) {
                visit.matching.push(Arc::clone(binding));
            } else {
                visit.filtered.insert(binding.id);
            }
        });
    });
}
