//! Namespaces. Each has its own names, and its own predeclared addresses.
//!
//! Ids are global, so routing, queues and the log do not know namespaces. A deleted namespace is *closed* first: its
//! name is free at once, and nothing in it is found. Its objects are then removed in slices, also across a restart.
//!
//! The default namespace cannot be deleted, because old data directories imply its id 0.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::component::ComponentParameters;
use super::options::UnknownOption;
use super::permission::{Permission, TopicPermission};
use super::plan::{TopologyAnswer, TopologyPlan, check_room, missing};
use super::policy_index::PolicyIndex;
use super::publish_rate::PublishRate;
use super::queue_options::QueueType;
use super::removal_plan::RemovalPlan;
use super::spec::{AddressSpec, QueueSpec, TopologyFact};
use super::text_limits::check_namespace_texts;
use super::{Topology, TopologyScope};
use crate::id::{AddressId, ConsumerGroupId, NamespaceId, QueueId};
use crate::refusal::{Refusal, ResourceKind};

/// The [margin](NamespaceSpec::margin_bytes) is this part of the limit of stored bytes.
const MARGIN_DIVISOR: u64 = 8;
const MARGIN_BYTES_MIN: u64 = 1 << 20;

/// The declaration of a namespace.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NamespaceSpec {
    pub name: Arc<str>,
    pub description: Arc<str>,
    pub tags: Vec<Arc<str>>,
    /// Cannot be deleted.
    pub protected: bool,
    /// The maximum number of connections; checked by the front ends.
    pub connections_max: Option<u64>,
    pub queues_max: Option<u64>,
    /// With this many bytes of messages, it [is full](Topology::is_full).
    pub stored_bytes_max: Option<u64>,
    pub publish_rate: PublishRate,
    /// The type of queues that are declared without one.
    pub queue_type: QueueType,
    pub unknown_options: Box<[UnknownOption]>,
}

impl NamespaceSpec {
    /// A declaration without options.
    pub fn new(name: impl Into<Arc<str>>) -> NamespaceSpec {
        NamespaceSpec {
            name: name.into(),
            description: Arc::default(),
            tags: Vec::new(),
            protected: false,
            connections_max: None,
            queues_max: None,
            stored_bytes_max: None,
            publish_rate: PublishRate::default(),
            queue_type: QueueType::default(),
            unknown_options: Box::default(),
        }
    }
}

/// A namespace and the names in it.
#[derive(Clone)]
pub struct Namespace {
    pub id: NamespaceId,
    pub spec: Arc<NamespaceSpec>,
    pub(super) names: Names,
    state: NamespaceState,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum NamespaceState {
    Open,
    /// It was deleted: its name is free, and nothing in it can be found or created. Its objects are
    /// removed in slices.
    Closed,
}

impl NamespaceSpec {
    /// What consumers and logins may add to a [full](Topology::is_full) namespace. `None` without a limit.
    pub fn margin_bytes(&self) -> Option<u64> {
        let margin = |max: u64| (max / MARGIN_DIVISOR).max(MARGIN_BYTES_MIN);
        self.stored_bytes_max.map(margin)
    }
}

impl Namespace {
    pub fn queue_count(&self) -> usize {
        self.names.queues.size()
    }

    pub fn address_count(&self) -> usize {
        self.names.addresses.size()
    }

    pub fn group_count(&self) -> usize {
        self.names.groups.size()
    }

    pub(crate) fn queue_after(&self, name: Option<&str>) -> Option<(&Arc<str>, &QueueId)> {
        entry_after(&self.names.queues, name)
    }

    pub(crate) fn address_after(&self, name: Option<&str>) -> Option<(&Arc<str>, &AddressId)> {
        entry_after(&self.names.addresses, name)
    }

    /// False once it is deleted.
    pub fn is_open(&self) -> bool {
        self.state == NamespaceState::Open
    }

    /// Refuses another queue if the namespace has as many as it may have.
    pub(super) fn check_queue_limit(&self, spec: &QueueSpec) -> Result<(), Refusal> {
        let counted = self.queue_count() - self.names.broker_made_queues;
        match self.spec.queues_max {
            Some(max) if counted as u64 >= max && !spec.made_by_broker => {
                let name = (*spec.name).into();
                Err(Refusal::NamespaceFull { name, max })
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn entry_after<'m, V>(
    map: &'m RedBlackTreeMapSync<Arc<str>, V>,
    name: Option<&str>,
) -> Option<(&'m Arc<str>, &'m V)> {
    let start = name.map_or(Bound::Unbounded, Bound::Excluded);
    map.range::<str, _>((start, Bound::Unbounded)).next()
}

/// The namespaces that have reached their limit of stored bytes. A clone is a snapshot.
pub type FullNamespaces = Arc<BTreeSet<NamespaceId>>;

type TopicPermissions = RedBlackTreeMapSync<Arc<str>, Arc<TopicPermission>>;

/// The objects, policies and permissions in a namespace, by name.
#[derive(Clone, Default)]
pub(super) struct Names {
    pub(super) addresses: RedBlackTreeMapSync<Arc<str>, AddressId>,
    pub(super) queues: RedBlackTreeMapSync<Arc<str>, QueueId>,
    /// How many of them the broker has made for itself.
    pub(super) broker_made_queues: usize,
    pub(super) groups: RedBlackTreeMapSync<Arc<str>, ConsumerGroupId>,
    pub(super) retired_groups: RedBlackTreeMapSync<Arc<str>, ConsumerGroupId>,
    pub(super) policies: PolicyIndex,
    pub(super) parameters: ComponentParameters,
    /// By user.
    pub(super) permissions: RedBlackTreeMapSync<Arc<str>, Arc<Permission>>,
    /// By user, then by address.
    pub(super) topic_permissions: RedBlackTreeMapSync<Arc<str>, TopicPermissions>,
    /// By address, the users whose topic permission does not outlast it.
    pub(super) topic_users: RedBlackTreeMapSync<Arc<str>, RedBlackTreeMapSync<Arc<str>, ()>>,
}

impl Names {
    fn group_count(&self) -> usize {
        self.groups.size() + self.retired_groups.size()
    }

    /// Whether there are no names but those of the predeclared addresses.
    pub(super) fn is_empty(&self) -> bool {
        let mut addresses = self.addresses.values();
        self.queues.is_empty() && self.group_count() == 0 && addresses.all(|id| id.is_predeclared())
    }
}

impl Topology {
    /// The name of the namespace that always exists.
    pub const DEFAULT_NAMESPACE: &str = "/";

    pub fn namespace(&self, name: &str) -> Option<&Namespace> {
        self.namespaces.get(self.namespace_names.get(name)?)
    }

    /// Also finds a deleted namespace while it still has objects.
    pub fn namespace_by_id(&self, id: NamespaceId) -> Option<&Namespace> {
        self.namespaces.get(&id)
    }

    /// The name of a namespace, as long as it has objects.
    pub fn namespace_name(&self, id: NamespaceId) -> &str {
        let namespace = self.namespace_by_id(id);
        namespace.map_or("", |namespace| &namespace.spec.name)
    }

    /// Sorted by name.
    pub fn namespaces(&self) -> impl Iterator<Item = &Namespace> {
        let ids = self.namespace_names.values();
        ids.filter_map(|id| self.namespaces.get(id))
    }

    /// Only a leader knows them. They are not logged.
    #[inline]
    pub fn full_namespaces(&self) -> &FullNamespaces {
        &self.full_namespaces
    }

    /// Whether a namespace has reached its limit of stored bytes, so that its publishers are blocked.
    #[inline]
    pub fn is_full(&self, id: NamespaceId) -> bool {
        self.full_namespaces.contains(&id)
    }

    pub(crate) fn set_full(&mut self, id: NamespaceId, is_full: bool) {
        let full = Arc::make_mut(&mut self.full_namespaces);
        if is_full {
            full.insert(id);
        } else {
            full.remove(&id);
        }
    }

    /// Whether a namespace exceeds its limit by its [margin](NamespaceSpec::margin_bytes). Only a leader knows it.
    #[inline]
    pub fn has_used_margin(&self, id: NamespaceId) -> bool {
        self.used_margins.contains(&id)
    }

    pub(crate) fn set_margin_used(&mut self, id: NamespaceId, is_used: bool) {
        if self.has_used_margin(id) == is_used {
            return;
        }
        let used = Arc::make_mut(&mut self.used_margins);
        if is_used {
            used.insert(id);
        } else {
            used.remove(&id);
        }
    }

    /// Deleted namespaces that still have objects.
    pub fn closed_namespaces(&self) -> impl Iterator<Item = NamespaceId> {
        let namespaces = self.namespaces.values();
        let closed = namespaces.filter(|namespace| !namespace.is_open());
        closed.map(|namespace| namespace.id)
    }

    /// Creates a namespace with its predeclared addresses, or changes its declaration.
    pub(super) fn set_namespace(&mut self, id: NamespaceId, spec: &NamespaceSpec) {
        self.counters.namespace = self.counters.namespace.max(id.0 + 1);
        let old = self.namespaces.get(&id).map(|it| it.spec.publish_rate);
        self.limited_rates.replace(old, Some(spec.publish_rate));
        if let Some(known) = self.namespaces.get_mut(&id) {
            known.spec = Arc::new(spec.clone());
            return;
        }
        self.namespace_names.insert_mut(Arc::clone(&spec.name), id);
        self.namespaces.insert_mut(
            id,
            Namespace {
                id,
                spec: Arc::new(spec.clone()),
                names: Names::default(),
                state: NamespaceState::Open,
            },
        );
        for (number, address) in (1..).zip(Arc::clone(&self.predeclared).iter()) {
            let spec = AddressSpec {
                namespace: id,
                ..address.clone()
            };
            self.set_address(AddressId::predeclared(id, number), &spec);
        }
    }

    pub(super) fn close_namespace(&mut self, id: NamespaceId) {
        if let Some(namespace) = self.namespaces.get_mut(&id) {
            namespace.state = NamespaceState::Closed;
            self.policy_count -= std::mem::take(&mut namespace.names.policies).len();
            // In a checkpoint, a newer namespace may already have the name.
            if self.namespace_names.get(&namespace.spec.name) == Some(&id) {
                self.namespace_names.remove_mut(&namespace.spec.name);
            }
            self.remove_component_parameters(id);
        }
    }

    /// Removes a namespace that has only predeclared addresses.
    pub(super) fn remove_namespace(&mut self, id: NamespaceId) {
        let Some(namespace) = self.namespaces.get(&id).cloned() else {
            return;
        };
        for address in namespace.names.addresses.values() {
            self.remove_address(*address);
        }
        self.policy_count -= namespace.names.policies.len();
        self.remove_component_parameters(id);
        self.remove_grants_in_namespace(id);
        let old = self.namespaces.get(&id).map(|it| it.spec.publish_rate);
        self.limited_rates.replace(old, None);
        self.namespaces.remove_mut(&id);
    }
}

impl<'t> TopologyScope<'t> {
    /// Objects can be created only in a namespace that exists and was not deleted.
    pub(super) fn open_namespace(self) -> Result<&'t Namespace, Refusal> {
        let namespace = self.topology.namespace_by_id(self.namespace());
        namespace.filter(|found| found.is_open()).ok_or_else(|| {
            let name = namespace.map_or("", |closed| &closed.spec.name);
            missing(ResourceKind::Namespace, name)
        })
    }
}

/// Planning.
impl Topology {
    pub(super) fn plan_set_namespace(&self, spec: &NamespaceSpec) -> Result<TopologyPlan, Refusal> {
        let known = self.namespace(&spec.name);
        if known.is_none() {
            self.check_new_name(&spec.name)?;
            check_room(
                "virtual hosts",
                self.namespace_count(),
                self.limits().namespaces,
            )?;
        }
        self.check_publish_rate(spec.publish_rate)?;
        check_namespace_texts(spec, known.map(|known| &*known.spec))?;
        let id = known.map_or(NamespaceId(self.counters.namespace), |known| known.id);
        let created = known.is_none();
        let answer = TopologyAnswer::NamespaceSet { id, created };
        let mut spec = spec.clone();
        if let Some(known) = known {
            spec.unknown_options = known.spec.unknown_options.clone();
            if *known.spec == spec {
                return Ok(TopologyPlan::nothing(answer));
            }
        }
        let fact = TopologyFact::NamespaceSet { id, spec };
        Ok(TopologyPlan::one(fact, answer))
    }

    pub(super) fn plan_delete_namespace(&self, name: &str) -> Result<TopologyPlan, Refusal> {
        let Some(namespace) = self.namespace(name) else {
            let answer = TopologyAnswer::Deleted { existed: false };
            return Ok(TopologyPlan::nothing(answer));
        };
        let (kind, name) = (ResourceKind::Namespace, name.into());
        if namespace.id == NamespaceId::DEFAULT {
            return Err(Refusal::Reserved { kind, name });
        }
        if namespace.spec.protected {
            return Err(Refusal::Protected { kind, name });
        }
        let fact = TopologyFact::NamespaceClosed { id: namespace.id };
        let answer = TopologyAnswer::Deleted { existed: true };
        Ok(TopologyPlan::one(fact, answer))
    }

    /// Removes objects of a closed namespace; with the last ones, the namespace itself.
    pub(super) fn plan_empty_namespace(&self, id: NamespaceId, at_most: usize) -> TopologyPlan {
        let namespace = self.namespaces.get(&id);
        let Some(namespace) = namespace.filter(|namespace| !namespace.is_open()) else {
            return TopologyPlan::nothing(TopologyAnswer::Ended);
        };
        let names = &namespace.names;
        let queues = names.queues.values();
        let queues = queues.map(|id| TopologyFact::QueueRemoved { id: *id });
        let groups = names.groups.values().chain(names.retired_groups.values());
        let groups = groups.map(|id| TopologyFact::GroupRemoved { id: *id });
        let mut draft = RemovalPlan::new(self);
        for removal in queues.chain(groups).take(at_most) {
            draft.remove(removal);
        }
        let rest = at_most.saturating_sub(names.queues.size() + names.group_count());
        let addresses = names.addresses.values();
        for address in addresses.filter(|id| !id.is_predeclared()).take(rest) {
            draft.remove_address(*address);
        }
        let left = draft.topology.namespaces.get(&id);
        if left.is_some_and(|left| left.names.is_empty()) {
            for address in names.addresses.values() {
                draft.remove_address(*address);
            }
            draft.remove(TopologyFact::NamespaceRemoved { id });
        }
        draft.finish(TopologyAnswer::Ended)
    }
}
