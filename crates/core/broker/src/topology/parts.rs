//! The facts that recreate a topology, in an order in which an object follows those to which it belongs.

use std::ops::Bound;
use std::sync::Arc;

use super::component::ComponentParameter;
use super::namespace::{Namespace, NamespaceSpec};
use super::permission::{PermissionSpec, TopicPermissionSpec};
use super::policy_index::Policy;
use super::spec::{AddressSpec, TopologyFact};
use super::user::UserSpec;
use super::{Address, Binding, ConsumerGroup, Queue, Topology, TopologyScope};
use crate::id::{AddressId, BindingId, Durability, NamespaceId, QueueId};

/// One fact. It is not copied while it is skipped.
pub(super) enum TopologyPart<'t> {
    Namespace(&'t Namespace),
    Address(&'t Address),
    Queue(&'t Queue),
    Binding(&'t Binding),
    Group(&'t ConsumerGroup),
    User(&'t UserSpec),
    Policy(&'t Policy),
    Permission(&'t PermissionSpec),
    TopicPermission(&'t TopicPermissionSpec),
    Component(NamespaceId, &'t ComponentParameter),
    Other(Box<TopologyFact>),
}

/// The parts that were visited. Addresses, queues and bindings are found by their ids, and the others are counted.
#[derive(Clone, Copy, Default)]
pub(super) struct PartCursor {
    namespaces: usize,
    address: Option<AddressId>,
    queue: Option<QueueId>,
    binding: Option<BindingId>,
    others: usize,
}

impl PartCursor {
    pub fn pass(&mut self, part: &TopologyPart<'_>) {
        match part {
            TopologyPart::Namespace(_) => self.namespaces += 1,
            TopologyPart::Address(address) => self.address = Some(address.id),
            TopologyPart::Queue(queue) => self.queue = Some(queue.id),
            TopologyPart::Binding(binding) => self.binding = Some(binding.id),
            TopologyPart::Group(_)
            | TopologyPart::User(_)
            | TopologyPart::Policy(_)
            | TopologyPart::Permission(_)
            | TopologyPart::TopicPermission(_)
            | TopologyPart::Component(..)
            | TopologyPart::Other(_) => self.others += 1,
        }
    }
}

impl TopologyPart<'_> {
    pub fn encode(self, out: &mut Vec<u8>) {
        match self {
            TopologyPart::Queue(queue) => queue.encode(out),
            TopologyPart::Binding(binding) => binding.encode(out),
            other => other.into_fact().encode(out),
        }
    }

    pub fn into_fact(self) -> TopologyFact {
        match self {
            TopologyPart::Namespace(it) => TopologyFact::NamespaceSet {
                id: it.id,
                spec: NamespaceSpec::clone(&it.spec),
            },
            TopologyPart::Address(it) => TopologyFact::AddressSet {
                id: it.id,
                spec: AddressSpec::clone(&it.spec),
            },
            TopologyPart::Queue(it) => TopologyFact::QueueSet {
                id: it.id,
                spec: it.spec.clone(),
            },
            TopologyPart::Binding(it) => TopologyFact::Bound {
                id: it.id,
                binding: it.spec.clone(),
                durability: it.durability,
            },
            TopologyPart::Group(it) => TopologyFact::GroupSet {
                id: it.id,
                spec: it.spec.clone(),
            },
            TopologyPart::User(it) => TopologyFact::UserSet(it.clone()),
            TopologyPart::Policy(it) => TopologyFact::PolicySet(it.spec.clone()),
            TopologyPart::Permission(it) => TopologyFact::PermissionSet(it.clone()),
            TopologyPart::TopicPermission(it) => TopologyFact::TopicPermissionSet(it.clone()),
            TopologyPart::Component(namespace, it) => TopologyFact::ComponentParameterSet {
                namespace,
                parameter: it.clone(),
            },
            TopologyPart::Other(fact) => *fact,
        }
    }
}

fn following<Id>(last: Option<Id>) -> (Bound<Id>, Bound<Id>) {
    let start = last.map_or(Bound::Unbounded, Bound::Excluded);
    (start, Bound::Unbounded)
}

impl Topology {
    /// The parts behind `cursor`.
    pub(super) fn parts(
        &self,
        with_volatile: bool,
        cursor: PartCursor,
    ) -> impl Iterator<Item = TopologyPart<'_>> {
        let is_logged = move |durability| with_volatile || durability == Durability::Durable;
        let unchanged = NamespaceSpec::new(Topology::DEFAULT_NAMESPACE);
        let namespaces = self
            .namespaces
            .values()
            .filter(move |it| it.id != NamespaceId::DEFAULT || *it.spec != unchanged)
            .map(TopologyPart::Namespace);
        let addresses = self
            .addresses
            .range(following(cursor.address))
            .filter(|(id, it)| !id.is_predeclared() || it.spec.policies.is_some())
            .filter(move |(_, it)| is_logged(it.spec.durability))
            .map(|(_, it)| TopologyPart::Address(it));
        let queues = self
            .queues
            .range(following(cursor.queue))
            .filter(move |(id, _)| is_logged(id.durability()))
            .map(|(_, it)| TopologyPart::Queue(it));
        let bindings = self
            .bindings
            .range(following(cursor.binding))
            .filter(move |(_, it)| self.is_live(it) && is_logged(it.durability))
            .map(|(_, it)| TopologyPart::Binding(it));
        namespaces
            .skip(cursor.namespaces)
            .chain(addresses)
            .chain(queues)
            .chain(bindings)
            .chain(self.other_parts(with_volatile).skip(cursor.others))
    }

    fn other_parts(&self, with_volatile: bool) -> impl Iterator<Item = TopologyPart<'_>> {
        let other = |fact| TopologyPart::Other(Box::new(fact));
        let groups = self.groups.values().map(|it| TopologyPart::Group(it));
        let users = self.users.values().map(|it| TopologyPart::User(it));
        // Older versions can read this mark: they remove a user that does not exist.
        let no_users_left = self.has_had_users && self.users.is_empty();
        let no_users_left = no_users_left.then(|| TopologyFact::UserRemoved {
            name: Arc::default(),
        });
        let policies = self.policies().map(|it| TopologyPart::Policy(it));
        let scopes = || self.namespaces().map(|namespace| self.scope(namespace.id));
        let permissions = scopes()
            .flat_map(TopologyScope::permissions)
            .map(|it| TopologyPart::Permission(&it.spec));
        let topic_permissions = scopes()
            .flat_map(TopologyScope::topic_permissions)
            .filter(move |it| with_volatile || self.outlives_lead(&it.spec))
            .map(|it| TopologyPart::TopicPermission(&it.spec));
        let parameters = self
            .parameters()
            .map(|(name, value)| TopologyFact::ParameterSet {
                name: Arc::clone(name),
                value: Arc::clone(value),
            });
        let components = scopes().flat_map(|scope| {
            let parameters = scope.component_parameters();
            parameters.map(move |it| TopologyPart::Component(scope.namespace(), it))
        });
        let shared_settings = self.shared_settings.clone();
        let shared_settings = shared_settings.map(TopologyFact::SharedSettingsSet);
        let closed = self
            .closed_namespaces()
            .map(|id| TopologyFact::NamespaceClosed { id });
        groups
            .chain(users)
            .chain(no_users_left.map(other))
            .chain(policies)
            .chain(permissions)
            .chain(topic_permissions)
            .chain(parameters.map(other))
            .chain(components)
            .chain(shared_settings.map(other))
            .chain(closed.map(other))
    }
}
