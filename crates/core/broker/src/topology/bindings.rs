//! Bindings, and small persistent sets of them.

use std::sync::Arc;

use super::spec::{BindingSpec, BindingTarget};
use crate::filter::{FilterIndex, FilterKeys, Predicate};
use crate::id::{BindingId, Durability};
use crate::properties::Properties;

/// A binding from an address to a queue or to another address.
#[derive(Clone, PartialEq, Debug)]
pub struct Binding {
    pub id: BindingId,
    pub spec: BindingSpec,
    /// Durable only if both ends are.
    pub durability: Durability,
}

/// Identifies a binding within its source address. Sorted by key first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct BindingIdentity {
    pub(super) key: Arc<str>,
    pub(super) target: BindingTarget,
    pub(super) arguments: Arc<[u8]>,
}

impl BindingIdentity {
    pub(super) fn of(spec: &BindingSpec) -> BindingIdentity {
        BindingIdentity {
            key: Arc::clone(&spec.key),
            target: spec.target,
            arguments: Arc::clone(&spec.arguments),
        }
    }
}

/// Bindings in the order of their ids. Most keys and queues have few bindings; these are stored in
/// a list, which is iterated without allocating. Iterating a tree allocates one stack of its
/// height. Several bindings with filters are always in a tree, which has an index of the filters.
#[derive(Clone, Default)]
pub(super) enum BindingSet {
    #[default]
    Empty,
    One(Arc<Binding>),
    Few(Arc<[Arc<Binding>]>),
    Many(Arc<FilterIndex<BindingId, Arc<Binding>>>),
}

impl BindingSet {
    const FEW_MAX: usize = 16;
    /// A tree becomes a list again at this size. It is well below [`BindingSet::FEW_MAX`], to avoid
    /// frequent conversions.
    const FEW_AGAIN: usize = 8;
    /// A list has at most so many filters. A tree with more than half as many in its index stays a tree.
    const FILTERS_MAX: usize = 4;

    pub(super) fn is_empty(&self) -> bool {
        match self {
            BindingSet::Empty => true,
            BindingSet::One(_) | BindingSet::Few(_) | BindingSet::Many(_) => false,
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            BindingSet::Empty => 0,
            BindingSet::One(_) => 1,
            BindingSet::Few(list) => list.len(),
            BindingSet::Many(tree) => tree.len(),
        }
    }

    pub(super) fn first(&self) -> Option<&Arc<Binding>> {
        match self {
            BindingSet::Empty => None,
            BindingSet::One(binding) => Some(binding),
            BindingSet::Few(list) => list.first(),
            BindingSet::Many(tree) => tree.iter().next().map(|(_, binding)| binding),
        }
    }

    pub(super) fn for_each(&self, visit: &mut impl FnMut(&Arc<Binding>)) {
        match self {
            BindingSet::Empty => {}
            BindingSet::One(binding) => visit(binding),
            BindingSet::Few(list) => list.iter().for_each(visit),
            BindingSet::Many(tree) => tree.for_each(visit),
        }
    }

    /// Whether [`BindingSet::for_each_candidate`] can leave out bindings.
    pub(super) fn is_indexed(&self) -> bool {
        matches!(self, BindingSet::Many(tree) if tree.keyed_len() > 0)
    }

    /// Visits the bindings whose filter can match a message, in order. Returns the number of lookups.
    pub(super) fn for_each_candidate(
        &self,
        message: &dyn Properties,
        visit: &mut impl FnMut(&Arc<Binding>),
    ) -> u64 {
        let mut steps = 0;
        match self {
            BindingSet::Many(tree) if self.is_indexed() => {
                let candidates = tree.candidates(message, &mut steps);
                candidates.for_each(|(_, binding)| visit(binding));
            }
            BindingSet::Empty | BindingSet::One(_) | BindingSet::Few(_) | BindingSet::Many(_) => {
                self.for_each(visit);
            }
        }
        steps
    }

    /// Adds a binding, or replaces the one with the same id.
    pub(super) fn insert(&mut self, binding: Arc<Binding>) {
        self.add(binding, |binding| binding.spec.filter.as_deref());
    }

    /// Adds a binding to a set that routes no messages.
    pub(super) fn insert_unindexed(&mut self, binding: Arc<Binding>) {
        self.add(binding, |_| None);
    }

    fn add(&mut self, binding: Arc<Binding>, filter_of: fn(&Binding) -> Option<&Predicate>) {
        let index = |tree: &mut FilterIndex<_, _>, binding: Arc<Binding>| {
            let keys = filter_of(&binding).and_then(FilterKeys::of);
            tree.insert(binding.id, binding, keys.as_ref());
        };
        match self {
            BindingSet::Empty => *self = BindingSet::One(binding),
            BindingSet::One(_) | BindingSet::Few(_) => {
                let mut list = self.others(binding.id);
                let place = list.partition_point(|other| other.id < binding.id);
                list.insert(place, binding);
                let filters = list.iter().filter_map(|it| filter_of(it)).count();
                *self = if list.len() <= Self::FEW_MAX && filters <= Self::FILTERS_MAX {
                    BindingSet::from_list(list)
                } else {
                    let mut tree = FilterIndex::default();
                    list.into_iter().for_each(|it| index(&mut tree, it));
                    BindingSet::Many(Arc::new(tree))
                };
            }
            BindingSet::Many(tree) => index(Arc::make_mut(tree), binding),
        }
    }

    pub(super) fn remove(&mut self, id: BindingId) {
        if let BindingSet::Many(tree) = self {
            Arc::make_mut(tree).remove(&id);
            if tree.len() > Self::FEW_AGAIN || tree.keyed_len() > Self::FILTERS_MAX / 2 {
                return;
            }
        }
        *self = BindingSet::from_list(self.others(id));
    }

    fn others(&self, id: BindingId) -> Vec<Arc<Binding>> {
        let mut list = Vec::new();
        self.for_each(&mut |binding| {
            if binding.id != id {
                list.push(Arc::clone(binding));
            }
        });
        list
    }

    fn from_list(mut list: Vec<Arc<Binding>>) -> BindingSet {
        match list.len() {
            0 => BindingSet::Empty,
            1 => list.pop().map_or(BindingSet::Empty, BindingSet::One),
            _ => BindingSet::Few(list.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{AddressId, QueueId};

    fn binding(id: u64) -> Arc<Binding> {
        Arc::new(Binding {
            id: BindingId(id),
            spec: BindingSpec::new(AddressId(1), BindingTarget::Queue(QueueId(id)), "k"),
            durability: Durability::Durable,
        })
    }

    fn ids(set: &BindingSet) -> Vec<u64> {
        let mut found = Vec::new();
        set.for_each(&mut |binding| found.push(binding.id.0));
        found
    }

    #[test]
    fn a_set_grows_and_shrinks_in_order() {
        let mut set = BindingSet::default();
        for id in (0..40).rev() {
            set.insert(binding(id));
            set.insert(binding(id));
            assert_eq!(ids(&set), (id..40).collect::<Vec<_>>());
        }
        let snapshot = set.clone();
        for id in 0..40 {
            set.remove(BindingId(id));
            set.remove(BindingId(id));
            assert_eq!(ids(&set), (id + 1..40).collect::<Vec<_>>());
        }
        assert!(set.is_empty());
        assert_eq!(ids(&snapshot).len(), 40);
    }
}
