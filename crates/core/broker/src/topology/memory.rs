//! The memory of the objects that clients create, for the [account](crate::memory). A test compares these estimates
//! with the allocator's count.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use super::pattern_trie::PatternTrie;
use super::spec::*;
use super::{ComponentParameter, PolicySpec, QueuePolicies, Topology};
use crate::id::{AddressId, BindingId, ConsumerGroupId, Durability, NamespaceId, QueueId};
use crate::memory::BlockedPublishers;

/// The nodes of an object in one topology, without its texts.
const QUEUE_BYTES: usize = 650;
const ADDRESS_BYTES: usize = 750;
const BINDING_BYTES: usize = 650;
const GROUP_BYTES: usize = 400;
const POLICY_BYTES: usize = 1000;
const PARAMETER_BYTES: usize = 300;
/// The compiled form of one byte of a policy's pattern.
const PATTERN_FACTOR: usize = 48;
/// What the shard state has for an empty queue. Dispatch has nothing until its first use, which the survey charges.
const QUEUE_STATE_BYTES: usize = 450;
/// The charge itself, the note of the creator, and the headers of the texts.
const BOOKKEEPING_BYTES: usize = 250;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum StoredObject {
    Queue(QueueId),
    Address(AddressId),
    Group(ConsumerGroupId),
    Binding(BindingId),
    /// A policy or a parameter. These have no ids, so this has a hash of the kind and the name.
    Setting(NamespaceId, u64),
}

/// The memory of an object without its contents, and who answers for it unless its creator is known.
pub(crate) struct ObjectSize<'t> {
    pub object: StoredObject,
    pub bytes: u64,
    pub namespace: NamespaceId,
    /// The object itself, or the target of a binding.
    pub queue: Option<&'t QueueSpec>,
    /// The user that the log [names](super::payers).
    pub payer: Option<&'t Arc<str>>,
}

impl StoredObject {
    pub const FIRST: StoredObject = StoredObject::Queue(QueueId(0));

    fn setting(namespace: NamespaceId, kind: impl Hash, name: &str) -> StoredObject {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        StoredObject::Setting(namespace, hasher.hash_one((kind, name)))
    }

    /// Bindings also end with their source and their target, and settings with their namespace.
    pub fn removed_by(fact: &TopologyFact) -> Option<StoredObject> {
        match *fact {
            TopologyFact::PolicyRemoved {
                namespace,
                layer,
                ref name,
            } => Some(StoredObject::setting(namespace, layer, name)),
            TopologyFact::ComponentParameterRemoved {
                namespace,
                ref component,
                ref name,
            } => Some(StoredObject::setting(namespace, component, name)),
            TopologyFact::QueueRemoved { id } => Some(StoredObject::Queue(id)),
            TopologyFact::AddressRemoved { id, .. } => Some(StoredObject::Address(id)),
            TopologyFact::GroupRemoved { id } => Some(StoredObject::Group(id)),
            TopologyFact::Unbound { id, .. } => Some(StoredObject::Binding(id)),
            _ => None,
        }
    }
}

impl Topology {
    /// Only a leader knows them. They are not logged. A clone is a snapshot.
    #[inline]
    pub fn blocked_publishers(&self) -> &Arc<BlockedPublishers> {
        &self.blocked_publishers
    }

    pub(crate) fn blocked_publishers_mut(&mut self) -> &mut BlockedPublishers {
        Arc::make_mut(&mut self.blocked_publishers)
    }

    /// The size of the object that a fact creates or replaces.
    pub(crate) fn size_after<'t>(&'t self, fact: &'t TopologyFact) -> Option<ObjectSize<'t>> {
        match fact {
            TopologyFact::QueueSet { id, spec } => Some(self.queue_size(*id, spec)),
            TopologyFact::AddressSet { id, spec } if !id.is_predeclared() => {
                Some(self.address_size(*id, spec))
            }
            TopologyFact::GroupSet { id, spec } => Some(self.group_size(*id, spec)),
            TopologyFact::Bound {
                id,
                binding,
                durability,
            } => Some(self.binding_size(*id, binding, *durability)),
            TopologyFact::PolicySet(spec) => Some(self.policy_size(spec)),
            TopologyFact::ComponentParameterSet {
                namespace,
                parameter,
            } => self.parameter_size(*namespace, parameter),
            _ => None,
        }
    }

    /// They are few enough for one step.
    pub(crate) fn sizes_of_settings(&self) -> impl Iterator<Item = ObjectSize<'_>> {
        let parameters = self.namespaces().flat_map(move |namespace| {
            let all = self.scope(namespace.id).component_parameters();
            all.filter_map(move |it| self.parameter_size(namespace.id, it))
        });
        (self.policies().map(|it| self.policy_size(&it.spec))).chain(parameters)
    }

    /// The sizes of all objects with ids from this one on, in order.
    pub(crate) fn sizes_from(&self, first: StoredObject) -> impl Iterator<Item = ObjectSize<'_>> {
        const PASSED: u64 = u64::MAX;
        let [queue, address, group, binding] = match first {
            StoredObject::Queue(id) => [id.0, 0, 0, 0],
            StoredObject::Address(id) => [PASSED, id.0, 0, 0],
            StoredObject::Group(id) => [PASSED, PASSED, id.0, 0],
            StoredObject::Binding(id) => [PASSED, PASSED, PASSED, id.0],
            StoredObject::Setting(..) => [PASSED; 4],
        };
        let queues = self.queues.range(QueueId(queue)..);
        let addresses = self
            .addresses
            .range(AddressId(address)..)
            .filter(|(id, _)| !id.is_predeclared());
        let groups = self.groups.range(ConsumerGroupId(group)..);
        let bindings = self
            .bindings
            .range(BindingId(binding)..)
            .filter(|(_, it)| self.is_live(it));
        (queues.map(|(id, it)| self.queue_size(*id, &it.spec)))
            .chain(addresses.map(|(id, it)| self.address_size(*id, &it.spec)))
            .chain(groups.map(|(id, it)| self.group_size(*id, &it.spec)))
            .chain(bindings.map(|(id, it)| self.binding_size(*id, &it.spec, it.durability)))
    }

    /// Appends the bindings to and from an object.
    pub(crate) fn list_bindings_of(&self, end: BindingTarget, found: &mut Vec<BindingId>) {
        self.for_each_to(end, |binding| found.push(binding.id));
        if let BindingTarget::Address(id) = end
            && let Some(address) = self.address_by_id(id)
        {
            found.extend(address.linked().map(|binding| binding.id));
        }
    }

    fn queue_size<'t>(&self, id: QueueId, spec: &'t QueueSpec) -> ObjectSize<'t> {
        let policies = spec
            .policies
            .as_ref()
            .map_or(0, |_| size_of::<QueuePolicies>());
        let target = spec.options.dead_letter.as_ref();
        let target = target.map_or(0, |it| {
            it.address.len() + it.key.as_deref().map_or(0, str::len)
        });
        let once = QUEUE_STATE_BYTES + spec.name.len() + spec.arguments.len() + target;
        ObjectSize {
            object: StoredObject::Queue(id),
            bytes: self.object_bytes(QUEUE_BYTES + policies, once, spec.durability),
            namespace: spec.namespace,
            queue: Some(spec),
            payer: spec.paying_user(),
        }
    }

    fn address_size<'t>(&self, id: AddressId, spec: &'t AddressSpec) -> ObjectSize<'t> {
        let of_groups = spec.group_partitions.as_deref().unwrap_or_default();
        let partitions = of_groups.iter().flatten().chain(&spec.partitions);
        let names = [&spec.alternate, &spec.hash_property, &spec.delay_property];
        let once = spec.name.len()
            + spec.arguments.len()
            + size_of_val(of_groups)
            + partitions.map(|it| it.attributes.len()).sum::<usize>()
            + names
                .into_iter()
                .flatten()
                .map(|it| it.len())
                .sum::<usize>();
        ObjectSize {
            object: StoredObject::Address(id),
            bytes: self.object_bytes(ADDRESS_BYTES, once, spec.durability),
            namespace: spec.namespace,
            queue: None,
            payer: spec.payer.as_ref(),
        }
    }

    fn group_size<'t>(&self, id: ConsumerGroupId, spec: &'t ConsumerGroupSpec) -> ObjectSize<'t> {
        ObjectSize {
            object: StoredObject::Group(id),
            bytes: self.object_bytes(
                GROUP_BYTES,
                spec.name.len() + spec.config.len(),
                Durability::Durable,
            ),
            namespace: spec.namespace,
            queue: None,
            payer: spec.payer.as_ref(),
        }
    }

    fn binding_size<'t>(
        &'t self,
        id: BindingId,
        spec: &'t BindingSpec,
        durability: Durability,
    ) -> ObjectSize<'t> {
        let source = self.address_by_id(spec.source).map(|it| &it.spec);
        let is_pattern =
            source.is_none_or(|it| matches!(it.router, Router::Pattern | Router::Partitioned));
        let index = if is_pattern {
            PatternTrie::memory_bytes(&spec.key)
        } else {
            0
        };
        let filter = spec.filter.as_ref().map_or(0, |it| it.memory_bytes());
        let keys = spec.filter.as_ref().map_or(0, |it| it.index_bytes());
        let queue: Option<&QueueSpec> = match spec.target {
            BindingTarget::Queue(id) => self.queue_by_id(id).map(|it| &it.spec),
            BindingTarget::Address(_) => None,
        };
        ObjectSize {
            object: StoredObject::Binding(id),
            bytes: filter
                + self.object_bytes(
                    BINDING_BYTES + index + keys as usize,
                    spec.key.len() + spec.arguments.len(),
                    durability,
                ),
            namespace: source.map_or(NamespaceId::DEFAULT, |it| it.namespace),
            queue,
            payer: spec.payer.as_ref().or_else(|| queue?.paying_user()),
        }
    }

    fn policy_size(&self, spec: &PolicySpec) -> ObjectSize<'_> {
        let nodes = POLICY_BYTES + PATTERN_FACTOR * spec.pattern.len();
        let once = spec.name.len() + spec.arguments.len();
        ObjectSize {
            object: StoredObject::setting(spec.namespace, spec.layer, &spec.name),
            bytes: self.object_bytes(nodes, once, Durability::Durable),
            namespace: spec.namespace,
            queue: None,
            payer: None,
        }
    }

    /// `None` for the server's own parameters.
    fn parameter_size<'t>(
        &self,
        namespace: NamespaceId,
        parameter: &'t ComponentParameter,
    ) -> Option<ObjectSize<'t>> {
        let once = parameter.name.len() + parameter.value.expose().len();
        (!parameter.is_reserved()).then(|| ObjectSize {
            object: StoredObject::setting(namespace, &parameter.component, &parameter.name),
            bytes: self.object_bytes(PARAMETER_BYTES, once, Durability::Durable),
            namespace,
            queue: None,
            payer: parameter.creator.as_ref(),
        })
    }

    /// The leader of a cluster has the `nodes` of a durable object in a second topology.
    fn object_bytes(&self, nodes: usize, once: usize, durability: Durability) -> u64 {
        let copies = 1 + usize::from(self.is_replicated && durability == Durability::Durable);
        (copies * nodes + once + BOOKKEEPING_BYTES) as u64
    }
}
