//! An address and its outgoing bindings, indexed for its router.

use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::bindings::{Binding, BindingIdentity, BindingSet};
use super::chooser::{ChoiceRule, TargetChooser};
use super::pattern_trie::PatternTrie;
use super::spec::{AddressSpec, BindingTarget, Router};
use super::visited_set::VisitedSet;
use crate::id::{AddressId, BindingId};

#[derive(Clone)]
pub struct Address {
    pub id: AddressId,
    pub spec: Arc<AddressSpec>,
    outgoing: RedBlackTreeMapSync<BindingIdentity, Arc<Binding>>,
    binding_index: BindingIndex,
}

/// The bindings, indexed for the lookup of the router.
#[derive(Clone)]
enum BindingIndex {
    /// By key.
    Direct(RedBlackTreeMapSync<Arc<str>, BindingSet>),
    Pattern(PatternTrie),
    /// All bindings, whatever the key is.
    Every(BindingSet),
    /// One of the bindings is chosen for each message.
    OneOf(TargetChooser),
}

impl Address {
    pub(super) fn new(id: AddressId, spec: AddressSpec) -> Address {
        let edges = match spec.router {
            Router::Direct => BindingIndex::Direct(RedBlackTreeMapSync::new_sync()),
            Router::Pattern | Router::Partitioned => BindingIndex::Pattern(PatternTrie::default()),
            Router::Fanout
            | Router::Headers
            | Router::Selector
            | Router::RecentHistory
            | Router::Deduplicating
            | Router::HopLimited => BindingIndex::Every(BindingSet::default()),
            Router::ConsistentHash => {
                let property = spec.hash_property.clone();
                BindingIndex::OneOf(TargetChooser::new(ChoiceRule::ConsistentHash { property }))
            }
            Router::ModulusHash => BindingIndex::OneOf(TargetChooser::new(ChoiceRule::ModulusHash)),
            Router::Random | Router::LocalRandom => {
                BindingIndex::OneOf(TargetChooser::new(ChoiceRule::Random))
            }
        };
        Address {
            id,
            spec: Arc::new(spec),
            outgoing: RedBlackTreeMapSync::new_sync(),
            binding_index: edges,
        }
    }

    /// The outgoing bindings with the orphans among them, sorted by key, then by target.
    pub(super) fn linked(&self) -> impl Iterator<Item = &Arc<Binding>> {
        self.outgoing.values()
    }

    pub(super) fn linked_count(&self) -> usize {
        self.outgoing.size()
    }

    /// Whether this is the default address, which routes each message to the queue named by its
    /// key.
    pub fn is_default(&self) -> bool {
        self.spec.name.is_empty()
    }

    pub(super) fn find(&self, identity: &BindingIdentity) -> Option<&Arc<Binding>> {
        self.outgoing.get(identity)
    }

    /// The first binding with this key and target, whatever its arguments.
    pub(super) fn find_any(&self, target: BindingTarget, key: &Arc<str>) -> Option<&Arc<Binding>> {
        let first = BindingIdentity {
            key: Arc::clone(key),
            target,
            arguments: Arc::default(),
        };
        let (found, binding) = self.outgoing.range(first..).next()?;
        (found.target == target && found.key == *key).then_some(binding)
    }

    pub(super) fn link(&mut self, binding: &Arc<Binding>, target_name: &str) {
        self.outgoing
            .insert_mut(BindingIdentity::of(&binding.spec), Arc::clone(binding));
        let binding = Arc::clone(binding);
        match &mut self.binding_index {
            BindingIndex::Direct(keys) => {
                let key = Arc::clone(&binding.spec.key);
                if !keys.contains_key(&key) {
                    keys.insert_mut(Arc::clone(&key), BindingSet::default());
                }
                keys.get_mut(&key).expect("inserted above").insert(binding);
            }
            BindingIndex::Pattern(trie) => trie.insert(binding),
            BindingIndex::Every(set) => set.insert(binding),
            BindingIndex::OneOf(chooser) => chooser.insert(&binding, target_name),
        }
    }

    pub(super) fn unlink(&mut self, binding: &Binding) {
        self.outgoing
            .remove_mut(&BindingIdentity::of(&binding.spec));
        let (key, id): (&str, BindingId) = (&binding.spec.key, binding.id);
        match &mut self.binding_index {
            BindingIndex::Direct(keys) => {
                if let Some(set) = keys.get_mut(key) {
                    set.remove(id);
                    if set.is_empty() {
                        keys.remove_mut(key);
                    }
                }
            }
            BindingIndex::Pattern(trie) => trie.remove(key, id),
            BindingIndex::Every(set) => set.remove(id),
            BindingIndex::OneOf(chooser) => chooser.remove(id),
        }
    }

    /// Chooses the target of a message, if the address sends each message to only one.
    pub(super) fn chooser(&self) -> Option<&TargetChooser> {
        match &self.binding_index {
            BindingIndex::OneOf(chooser) => Some(chooser),
            BindingIndex::Direct(_) | BindingIndex::Pattern(_) | BindingIndex::Every(_) => None,
        }
    }

    /// Visits the bindings that match one of the keys, before filters are evaluated. A binding can be
    /// visited several times, and can be an orphan. Returns the number of index nodes examined.
    pub(super) fn visit(
        &self,
        keys: &[&str],
        entered: &mut VisitedSet<usize>,
        found: &mut dyn FnMut(&BindingSet),
    ) -> u64 {
        match &self.binding_index {
            BindingIndex::Direct(index) => {
                keys.iter()
                    .filter_map(|key| index.get(*key))
                    .for_each(found);
                keys.len() as u64
            }
            BindingIndex::Pattern(trie) => {
                keys.iter().map(|key| trie.visit(key, entered, found)).sum()
            }
            BindingIndex::Every(set) => {
                found(set);
                1
            }
            BindingIndex::OneOf(_) => 0,
        }
    }
}
