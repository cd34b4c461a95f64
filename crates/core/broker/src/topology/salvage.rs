//! Infers lost facts from those that follow them in the log.

use super::bindings::BindingIdentity;
use super::{NamespaceSpec, Topology, TopologyFact};
use crate::id::{AddressId, NamespaceId};

impl Topology {
    /// The lost facts without which `fact` cannot have been logged. A name is used again only after its object was
    /// deleted, and an object is created only in a namespace that exists.
    pub(crate) fn implied_by(&self, fact: &TopologyFact) -> Option<TopologyFact> {
        match fact {
            TopologyFact::QueueSet { id, spec } => {
                self.implied_namespace(spec.namespace).or_else(|| {
                    let old = self.scope(spec.namespace).queue(&spec.name)?;
                    (old.id != *id).then_some(TopologyFact::QueueRemoved { id: old.id })
                })
            }
            TopologyFact::AddressSet { id, spec } => {
                self.implied_namespace(spec.namespace).or_else(|| {
                    let old = self.scope(spec.namespace).address(&spec.name)?;
                    (old.id != *id).then_some(TopologyFact::AddressRemoved {
                        id: old.id,
                        durability: old.spec.durability,
                    })
                })
            }
            TopologyFact::GroupSet { id, spec } => {
                self.implied_namespace(spec.namespace).or_else(|| {
                    let old = self.scope(spec.namespace).group(&spec.name)?;
                    (old.id != *id).then_some(TopologyFact::GroupRemoved { id: old.id })
                })
            }
            TopologyFact::NamespaceSet { id, spec } => {
                let old = self.namespace(&spec.name)?;
                (old.id != *id).then_some(TopologyFact::NamespaceClosed { id: old.id })
            }
            TopologyFact::Bound { id, binding, .. } => {
                let source = self.address_by_id(binding.source)?;
                let old = source.find(&BindingIdentity::of(binding))?;
                (old.id != *id).then_some(TopologyFact::Unbound {
                    id: old.id,
                    durability: old.durability,
                })
            }
            TopologyFact::AddressRemoved { .. }
            | TopologyFact::QueueRemoved { .. }
            | TopologyFact::Unbound { .. }
            | TopologyFact::GroupRemoved { .. }
            | TopologyFact::UserSet(_)
            | TopologyFact::UserRemoved { .. }
            | TopologyFact::NamespaceClosed { .. }
            | TopologyFact::NamespaceRemoved { .. }
            | TopologyFact::PolicySet(_)
            | TopologyFact::PolicyRemoved { .. }
            | TopologyFact::PermissionSet(_)
            | TopologyFact::PermissionRemoved { .. }
            | TopologyFact::TopicPermissionSet(_)
            | TopologyFact::TopicPermissionRemoved { .. }
            | TopologyFact::SharedSettingsSet(_)
            | TopologyFact::ParameterSet { .. }
            | TopologyFact::ParameterRemoved { .. }
            | TopologyFact::ComponentParameterSet { .. }
            | TopologyFact::ComponentParameterRemoved { .. } => None,
        }
    }

    fn implied_namespace(&self, id: NamespaceId) -> Option<TopologyFact> {
        let is_lost = self.namespace_by_id(id).is_none();
        is_lost.then(|| TopologyFact::NamespaceSet {
            id,
            spec: NamespaceSpec::new(format!("recovered-{}", id.0)),
        })
    }

    /// Whether the fact gives a permission to a user whose creation is lost. A later user of that name would get it.
    pub(crate) fn grants_to_nobody(&self, fact: &TopologyFact) -> bool {
        matches!(fact, TopologyFact::PermissionSet(spec) if self.user(&spec.user).is_none())
    }

    /// The number of the next queue, and the id of the next address.
    pub(crate) fn next_ids(&self) -> (u64, AddressId) {
        (self.counters.queue, AddressId(self.counters.address))
    }

    pub(crate) fn next_namespace_id(&self) -> NamespaceId {
        NamespaceId(self.counters.namespace)
    }
}
