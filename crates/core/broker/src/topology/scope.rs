//! The view of a namespace, which resolves names.

use std::sync::Arc;

use super::namespace::Names;
use super::policy::PolicyLayer;
use super::policy_index::Policy;
use super::{Address, Binding, ConsumerGroup, Queue, Topology};
use crate::id::NamespaceId;

/// Begins the names of the queues in which a migration keeps messages for its source.
pub const MIGRATION_QUEUE_PREFIX: &str = "amq.migrate.";

/// The topology as the clients of one namespace see it: only here, names have a meaning. In a
/// namespace that does not exist, no name does.
#[derive(Clone, Copy)]
pub struct TopologyScope<'t> {
    pub(super) topology: &'t Topology,
    namespace: NamespaceId,
}

impl Topology {
    /// The view of one namespace.
    pub fn scope(&self, namespace: NamespaceId) -> TopologyScope<'_> {
        TopologyScope {
            topology: self,
            namespace,
        }
    }
}

impl<'t> TopologyScope<'t> {
    pub fn namespace(self) -> NamespaceId {
        self.namespace
    }

    /// All namespaces.
    pub fn topology(self) -> &'t Topology {
        self.topology
    }

    pub fn queue_count(self) -> usize {
        self.names().map_or(0, |names| names.queues.size())
    }

    pub(super) fn names(self) -> Option<&'t Names> {
        let namespace = self.topology.namespaces.get(&self.namespace)?;
        namespace.is_open().then_some(&namespace.names)
    }

    pub fn address(self, name: &str) -> Option<&'t Arc<Address>> {
        let id = self.names()?.addresses.get(name)?;
        self.topology.addresses.get(id)
    }

    pub fn queue(self, name: &str) -> Option<&'t Arc<Queue>> {
        let id = self.names()?.queues.get(name)?;
        self.topology.queues.get(id)
    }

    pub fn policy(self, layer: PolicyLayer, name: &str) -> Option<&'t Arc<Policy>> {
        self.names()?.policies.find(layer, name)
    }

    pub fn group(self, name: &str) -> Option<&'t Arc<ConsumerGroup>> {
        let id = self.names()?.groups.get(name)?;
        self.topology.groups.get(id)
    }

    /// Sorted by name.
    pub fn addresses(self) -> impl Iterator<Item = &'t Arc<Address>> {
        let names = self.names().into_iter();
        let ids = names.flat_map(|names| names.addresses.values());
        ids.filter_map(move |id| self.topology.addresses.get(id))
    }

    /// Sorted by name.
    pub fn queues(self) -> impl Iterator<Item = &'t Arc<Queue>> {
        let names = self.names().into_iter();
        let ids = names.flat_map(|names| names.queues.values());
        // Through a function of this crate, because callers may be compiled for size.
        ids.filter_map(move |id| self.topology.queue_by_id(*id))
    }

    /// [`TopologyScope::queues`] without the [last resort](super::DeadLetter::LAST_RESORT_QUEUE) of dead letters,
    /// which other brokers do not have, and without those of a migration.
    pub fn client_queues(self) -> impl Iterator<Item = &'t Arc<Queue>> {
        let queues = self.queues();
        queues.filter(|queue| {
            let name = &*queue.spec.name;
            name != super::DeadLetter::LAST_RESORT_QUEUE
                && !name.starts_with(MIGRATION_QUEUE_PREFIX)
        })
    }

    /// Whether any queue is [made by the broker](super::QueueSpec::made_by_broker). It costs no search.
    pub fn has_broker_made_queues(self) -> bool {
        self.names().is_some_and(|it| it.broker_made_queues > 0)
    }

    /// The queues with this name and all later ones, sorted by name.
    pub fn queues_from(self, first: Arc<str>) -> impl Iterator<Item = &'t Arc<Queue>> {
        let following = self.names().map(|names| names.queues.range(first..));
        following
            .into_iter()
            .flatten()
            .filter_map(move |(_, id)| self.topology.queues.get(id))
    }

    /// Sorted by name.
    pub fn groups(self) -> impl Iterator<Item = &'t Arc<ConsumerGroup>> {
        let names = self.names().into_iter();
        let ids = names.flat_map(|names| names.groups.values());
        ids.filter_map(move |id| self.topology.groups.get(id))
    }

    /// In order of creation.
    pub fn bindings(self) -> impl Iterator<Item = &'t Arc<Binding>> {
        let of_address = move |address: &'t Arc<Address>| self.topology.bindings_from(address);
        let mut bindings: Vec<_> = self.addresses().flat_map(of_address).collect();
        bindings.sort_unstable_by_key(|binding| binding.id);
        bindings.into_iter()
    }

    /// Sorted by layer, then by name.
    pub fn policies(self) -> impl Iterator<Item = &'t Arc<Policy>> {
        let names = self.names().into_iter();
        names.flat_map(|names| names.policies.all())
    }
}
