//! The topology in [slices](crate::state_slice). They have what a checkpoint has, without the id counters.
//!
//! Only for a topology without volatile objects: that of a follower, or the logged one of a leader.

use std::ops::ControlFlow;

use super::Topology;
use super::component::ComponentParameter;
use super::namespace::{Namespace, NamespaceSpec};
use super::permission::{Permission, TopicPermission};
use super::policy_index::Policy;
use super::spec::{AddressSpec, TopologyFact};
use super::user::UserSpec;
use crate::bytes::ByteWriter;
use crate::id::{AddressId, BindingId, ConsumerGroupId, NamespaceId, QueueId};
use crate::state_slice::{SliceFlow, SliceKey, SliceWriter, key_within};

/// An item of a namespace. It is not copied while it is skipped.
enum NamespaceItem<'t> {
    Own(&'t Namespace),
    Policy(&'t Policy),
    Permission(&'t Permission),
    TopicPermission(&'t TopicPermission),
    Parameter(NamespaceId, &'t ComponentParameter),
}

impl Topology {
    /// What is in no list.
    pub(crate) fn encode_singles(&self, out: &mut Vec<u8>) {
        out.put_flag(self.has_had_users);
        out.put_str(self.shared_settings.as_deref().unwrap_or_default());
    }

    pub(crate) fn slice_namespaces(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        for (id, namespace) in self.namespaces.range(..=NamespaceId(from[0])).rev() {
            let scope = self.scope(*id);
            let policies = scope.policies().map(|it| NamespaceItem::Policy(it));
            let permissions = scope.permissions().map(|it| NamespaceItem::Permission(it));
            let topics = scope.topic_permissions();
            let parameters = scope.component_parameters();
            let rules = policies
                .chain(permissions)
                .chain(topics.map(|it| NamespaceItem::TopicPermission(it)))
                .chain(parameters.map(|it| NamespaceItem::Parameter(*id, it)));
            // A checkpoint lacks those of a deleted namespace.
            let rules = namespace.is_open().then_some(rules).into_iter().flatten();
            let items = [NamespaceItem::Own(namespace)].into_iter().chain(rules);
            out.counted(key_within(id.0, from), items, NamespaceItem::encode)?;
        }
        ControlFlow::Continue(())
    }

    pub(crate) fn slice_addresses(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let addresses = self.addresses.range(..=AddressId(from[0])).rev();
        addresses
            .filter(|(id, address)| !id.is_predeclared() || address.spec.policies.is_some())
            .try_for_each(|(&id, address)| {
                out.item([id.0, 0, 0], |out| {
                    let spec = AddressSpec::clone(&address.spec);
                    TopologyFact::AddressSet { id, spec }.encode(out);
                })
            })
    }

    pub(crate) fn slice_queues(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let mut queues = self.queues.range(..=QueueId(from[0])).rev();
        queues.try_for_each(|(id, queue)| out.item([id.0, 0, 0], |out| queue.encode(out)))
    }

    /// Descending.
    pub(crate) fn queue_ids_from(&self, from: QueueId) -> impl Iterator<Item = QueueId> {
        self.queues.range(..=from).rev().map(|(id, _)| *id)
    }

    pub(crate) fn slice_bindings(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let bindings = self.bindings.range(..=BindingId(from[0])).rev();
        bindings
            .filter(|(_, binding)| self.is_live(binding))
            .try_for_each(|(id, binding)| out.item([id.0, 0, 0], |out| binding.encode(out)))
    }

    pub(crate) fn slice_groups(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let mut groups = self.groups.range(..=ConsumerGroupId(from[0])).rev();
        groups.try_for_each(|(&id, group)| {
            out.item([id.0, 0, 0], |out| {
                let spec = group.spec.clone();
                TopologyFact::GroupSet { id, spec }.encode(out);
            })
        })
    }

    pub(crate) fn slice_users(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        out.counted(from, self.users(), |user, out| {
            TopologyFact::UserSet(UserSpec::clone(user)).encode(out);
        })
    }

    pub(crate) fn slice_parameters(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        out.counted(from, self.parameters(), |(name, value), out| {
            out.put_str(name);
            out.put_str(value);
        })
    }
}

impl NamespaceItem<'_> {
    fn encode(self, out: &mut Vec<u8>) {
        let fact = match self {
            NamespaceItem::Own(namespace) => {
                out.put_flag(namespace.is_open());
                TopologyFact::NamespaceSet {
                    id: namespace.id,
                    spec: NamespaceSpec::clone(&namespace.spec),
                }
            }
            NamespaceItem::Policy(it) => TopologyFact::PolicySet(it.spec.clone()),
            NamespaceItem::Permission(it) => TopologyFact::PermissionSet(it.spec.clone()),
            NamespaceItem::TopicPermission(it) => TopologyFact::TopicPermissionSet(it.spec.clone()),
            NamespaceItem::Parameter(namespace, it) => TopologyFact::ComponentParameterSet {
                namespace,
                parameter: it.clone(),
            },
        };
        fact.encode(out);
    }
}
