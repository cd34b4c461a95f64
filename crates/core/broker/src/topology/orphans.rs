//! The bindings of removed queues and addresses.
//!
//! Taking a binding out of the indexes copies paths of several trees. So if a removed object has more
//! than a few, they stay there as *orphans*, and [`Topology::sweep`] takes them out in slices. Nothing
//! outside of the topology can see an orphan: no route, list, count or checkpoint has it. So sweeping
//! is no change, and needs no fact.

use std::borrow::Cow;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::chooser::TargetChooser;
use super::spec::BindingTarget;
use super::{Address, Binding, Topology};
use crate::id::{AddressId, BindingId};

/// So many bindings to or from a removed object are taken out at once.
const UNLINKED_AT_ONCE_MAX: usize = 16;

/// The removed objects that still have bindings.
#[derive(Clone, Default)]
pub(super) struct OrphanedBindings {
    sources: RedBlackTreeMapSync<AddressId, Arc<Address>>,
    targets: RedBlackTreeMapSync<BindingTarget, ()>,
}

/// The bindings without the orphans.
impl Topology {
    pub fn binding(&self, id: BindingId) -> Option<&Arc<Binding>> {
        self.bindings.get(&id).filter(|found| self.is_live(found))
    }

    /// The first binding with these ends and this key, whatever its arguments.
    pub fn binding_with_key(
        &self,
        source: AddressId,
        target: BindingTarget,
        key: &Arc<str>,
    ) -> Option<&Arc<Binding>> {
        let found = self.address_by_id(source)?.find_any(target, key);
        found.filter(|found| self.is_live(found))
    }

    /// In order of creation.
    pub fn bindings(&self) -> impl Iterator<Item = &Arc<Binding>> {
        self.bindings.values().filter(|found| self.is_live(found))
    }

    pub fn binding_count(&self) -> usize {
        self.binding_count
    }

    /// The bindings to a queue or address, in order of creation.
    pub fn bindings_to(&self, target: BindingTarget) -> Vec<Arc<Binding>> {
        let mut found = Vec::new();
        self.for_each_to(target, |binding| found.push(Arc::clone(binding)));
        found
    }

    pub(super) fn for_each_to(&self, target: BindingTarget, mut visit: impl FnMut(&Arc<Binding>)) {
        if let Some(set) = self.incoming.get(&target) {
            set.for_each(&mut |binding| {
                if self.is_live(binding) {
                    visit(binding);
                }
            });
        }
    }

    /// The bindings from an address of this topology, sorted by key, then by target.
    pub fn bindings_from<'t>(
        &'t self,
        address: &'t Address,
    ) -> impl Iterator<Item = &'t Arc<Binding>> {
        address.linked().filter(|found| self.is_live(found))
    }

    pub fn binding_count_from(&self, address: &Address) -> usize {
        match self.has_orphaned_targets() {
            true => self.bindings_from(address).count(),
            false => address.linked_count(),
        }
    }

    /// Whether an address has outgoing bindings.
    pub fn is_bound(&self, address: &Address) -> bool {
        match self.has_orphaned_targets() {
            true => self.bindings_from(address).next().is_some(),
            false => address.linked_count() > 0,
        }
    }

    pub(super) fn chooser_of<'a>(&self, address: &'a Address) -> Option<Cow<'a, TargetChooser>> {
        let chooser = address.chooser()?;
        Some(match self.has_orphaned_targets() {
            true => Cow::Owned(chooser.only(|target| !self.is_removed(target))),
            false => Cow::Borrowed(chooser),
        })
    }

    /// Whether the indexes of existing addresses can have orphans.
    pub(super) fn has_orphaned_targets(&self) -> bool {
        !self.orphans.targets.is_empty()
    }

    /// Whether the bindings to this target are orphans.
    pub(super) fn is_removed(&self, target: BindingTarget) -> bool {
        self.orphans.targets.contains_key(&target)
    }

    pub(super) fn is_live(&self, binding: &Binding) -> bool {
        let spec = &binding.spec;
        !self.has_orphans()
            || !(self.is_removed(spec.target) || self.orphans.sources.contains_key(&spec.source))
    }
}

impl Topology {
    /// Whether [`Topology::sweep`] has work.
    pub fn has_orphans(&self) -> bool {
        self.has_orphaned_targets() || !self.orphans.sources.is_empty()
    }

    /// Frees at most this many bindings of removed queues and addresses.
    pub fn sweep(&mut self, at_most: usize) {
        for _ in 0..at_most {
            let Some(orphan) = self.first_orphan().cloned() else {
                return;
            };
            self.unlink(&orphan);
        }
    }

    fn first_orphan(&self) -> Option<&Arc<Binding>> {
        match self.orphans.sources.first() {
            Some((_, source)) => source.linked().next(),
            None => self.incoming.get(self.orphans.targets.first()?.0)?.first(),
        }
    }

    pub(super) fn unbind(&mut self, id: BindingId) {
        if let Some(binding) = self.binding(id).cloned() {
            self.uncount(1);
            self.unlink(&binding);
        }
    }

    /// Removes the bindings from an address that was just removed.
    pub(super) fn unbind_source(&mut self, address: &Address) {
        self.uncount(self.binding_count_from(address));
        if address.linked_count() > UNLINKED_AT_ONCE_MAX {
            let orphaned = Arc::new(address.clone());
            return self.orphans.sources.insert_mut(address.id, orphaned);
        }
        address.linked().for_each(|binding| self.unlink(binding));
    }

    /// Removes the bindings to a queue or address that was just removed.
    pub(super) fn unbind_target(&mut self, target: BindingTarget) {
        let Some(set) = self.incoming.get(&target).cloned() else {
            return;
        };
        let mut count = 0;
        self.for_each_to(target, |_| count += 1);
        self.uncount(count);
        match set.len() > UNLINKED_AT_ONCE_MAX {
            true => self.orphans.targets.insert_mut(target, ()),
            false => set.for_each(&mut |binding| self.unlink(binding)),
        }
    }

    /// A damaged log can have two bindings with one id, which were counted once.
    fn uncount(&mut self, bindings: usize) {
        self.binding_count = self.binding_count.saturating_sub(bindings);
    }

    /// Takes a binding out of all indexes.
    fn unlink(&mut self, binding: &Binding) {
        let (source, target) = (binding.spec.source, binding.spec.target);
        self.bindings.remove_mut(&binding.id);
        if let Some(address) = self.addresses.get_mut(&source) {
            Arc::make_mut(address).unlink(binding);
        } else if let Some(address) = self.orphans.sources.get_mut(&source) {
            Arc::make_mut(address).unlink(binding);
            if address.linked_count() == 0 {
                self.orphans.sources.remove_mut(&source);
            }
        }
        if let Some(incoming) = self.incoming.get_mut(&target) {
            incoming.remove(binding.id);
            if incoming.is_empty() {
                self.incoming.remove_mut(&target);
                self.orphans.targets.remove_mut(&target);
            }
        }
    }
}
