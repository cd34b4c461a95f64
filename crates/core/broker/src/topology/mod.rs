//! The topology: namespaces with their addresses, queues, bindings and groups, the users, and the
//! routing of messages.
//!
//! It is a separate state machine. [`TopologyScope::plan`] validates a [`TopologyChange`] and returns
//! facts; [`Topology::apply`] applies them in order. Nothing else changes a topology. It contains
//! no messages and does not know which objects are in use.
//!
//! All data is in persistent maps with shared nodes. So a clone is a snapshot that costs a few
//! reference counts, whatever its size, and a change copies O(log n) nodes. Threads route messages
//! on their own snapshot while the next version is created.
//!
//! # Invariants
//!
//! * Within a namespace, queue names are unique among queues, address names among addresses. A queue
//!   without a name belongs to an address, and lists do not contain it.
//! * A binding does not leave its namespace. Neither do alternate and dead-letter addresses.
//! * Both ends of a binding exist.
//! * Ids are never reused: the counters are part of every checkpoint.
//! * Every namespace has the predeclared addresses, with ids in the order of their list, which no
//!   configuration changes. A new one must be added at the end.
//! * Objects owned by a session are volatile, except the queues of a [worker](crate::workers).
//! * Planning is deterministic: it reads no clock and iterates no hash map.
//!
//! # Caveats
//!
//! If a new version predeclares a name, an existing address with this name is hidden. A durable
//! auto-delete address whose last bindings led to volatile queues comes back after a restart
//! without bindings, and is not deleted. Deleting an object reads each of its bindings once, and
//! deletes all auto-delete addresses that it leaves without bindings at once.

mod access_rule;
mod address;
mod apply;
mod bindings;
mod cache;
mod checkpoint;
mod chooser;
mod component;
mod copies;
mod coverage;
mod deduplication;
mod draft;
mod durability;
mod encode;
mod equivalence;
mod exhausted;
mod explain;
mod grants;
mod intake;
mod limits_met;
mod machine_version;
mod memory;
mod namespace;
mod newer_option;
mod options;
mod orphans;
mod parameter;
mod partitions;
mod parts;
mod pattern;
mod pattern_trie;
mod pauses;
mod payers;
mod permission;
mod plan;
mod plan_address;
mod plan_policy;
mod policy;
mod policy_index;
mod publish_rate;
mod queue_options;
mod reachability;
mod removal_plan;
mod reservation;
mod retired_groups;
mod route;
mod routing_rules;
mod rule_index;
mod rule_routing;
mod salvage;
mod scope;
mod slices;
mod snapshot;
mod spec;
mod subqueues;
mod text_limits;
mod user;
mod visited_set;
mod word_positions;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use crate::exhaustion::Exhaustions;
use crate::id::{
    AddressId, BindingId, ConsumerGroupId, Durability, NamespaceId, QueueId, ReactorId, SessionId,
};
use crate::limits_met::LimitsMet;
use crate::memory::{BlockedPublishers, MemoryAccount};
use crate::work::WorkAccount;

pub use access_rule::{
    ACCESS_RULES_MAX, AccessLayer, AccessRule, RuledKind, RuledOperation, RuledRequest,
    SourceNetwork,
};
pub use address::Address;
pub use bindings::Binding;
pub use cache::{CachedRoute, OtherTargets, RouteCache, is_same_name};
pub use component::{
    COMPONENT_PARAMETERS_MAX, ComponentChange, ComponentParameter, ParameterText,
    progress_component,
};
pub use copies::{LoggedChange, TopologyExport, TopologyVersions};
pub use coverage::covers_pattern;
pub use deduplication::{DeduplicationSpec, KeyRetention, KeyWindowSpec};
pub use explain::{AddressArrival, AddressVisit, BindingVerdict};
pub(crate) use memory::{ObjectSize, StoredObject};
pub use namespace::{FullNamespaces, Namespace, NamespaceSpec};
pub use newer_option::NewerOption;
pub use options::UnknownOption;
pub use pattern::Pattern;
pub use patterns::{InvalidPattern, ListMatcher, NamePattern, compile_pattern};
pub use pauses::PauseTarget;
pub use permission::{
    Action, NamespaceAccess, Permission, PermissionSpec, TopicPermission, TopicPermissionSpec,
};
pub use plan::{TopologyAnswer, TopologyPlan};
pub use policy::*;
pub use policy_index::Policy;
pub use publish_rate::PublishRate;
pub use queue_options::*;
pub use retired_groups::RETIRED_GROUPS_MAX;
pub use route::{Hold, Route};
pub use routing_rules::{
    ForwardRule, NameAffixes, RoutingRules, RulePlace, RuleTarget, SourceKeeps, SubscriptionRule,
};
pub use scope::{MIGRATION_QUEUE_PREFIX, TopologyScope};
pub use spec::*;
pub use subqueues::SubqueueSpec;
pub use text_limits::{ARGUMENTS_BYTES_MAX, PATTERN_BYTES_MAX, PATTERN_WORDS_MAX};
pub use user::{
    SigningSecret, UserOrigin, UserSpec, is_outside_user, name_of_user, outside_user_id,
    outside_user_parts,
};

use bindings::BindingSet;
use orphans::OrphanedBindings;

#[derive(Clone, PartialEq, Debug)]
pub struct Queue {
    pub id: QueueId,
    pub spec: QueueSpec,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerGroup {
    pub id: ConsumerGroupId,
    pub spec: ConsumerGroupSpec,
}

/// A binding that is created together with a queue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImplicitBinding {
    /// The name of the source address. If it does not exist, the queue gets no binding.
    pub source: String,
    pub key: String,
}

/// Returns the implicit binding for the name of a new queue, if it gets one.
pub type ImplicitBindingRule = fn(&str) -> Option<ImplicitBinding>;

/// The maximum number of objects, and the maximum length of names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TopologyLimits {
    pub addresses: usize,
    pub queues: usize,
    pub bindings: usize,
    pub groups: usize,
    pub users: usize,
    pub namespaces: usize,
    pub policies: usize,
    pub permissions: usize,
    pub parameters: usize,
    /// A user's share of the marks of recalled messages, of about 120 bytes each.
    pub recall_marks: usize,
    /// A user's share of the stored jobs.
    pub jobs: usize,
    /// A user's share of the retained messages, and of the wills.
    pub retained: usize,
    /// The maximum length of names, and of binding keys that are no patterns.
    pub name_bytes: usize,
    pub policy_name_bytes: usize,
}

impl Default for TopologyLimits {
    fn default() -> TopologyLimits {
        TopologyLimits {
            addresses: 100_000,
            queues: 1_000_000,
            bindings: 2_000_000,
            groups: 100_000,
            users: 200_000,
            namespaces: 10_000,
            policies: 10_000,
            permissions: 1_000_000,
            parameters: 1_000,
            recall_marks: 500_000,
            jobs: 5_000_000,
            retained: 1_000_000,
            name_bytes: 255,
            policy_name_bytes: 255,
        }
    }
}

/// The next id of each kind of object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct IdCounters {
    namespace: u64,
    address: u64,
    queue: u64,
    binding: u64,
    group: u64,
}

/// All named objects and bindings. A clone is a cheap, immutable snapshot that threads can share.
#[derive(Clone)]
pub struct Topology {
    version: u64,
    access_version: u64,
    implicit_binding: ImplicitBindingRule,
    /// Only while the node leads.
    rules: Option<Box<rule_index::RuleIndex>>,
    limits: TopologyLimits,
    /// Decides which new objects are logged. Applying does not depend on it.
    is_replicated: bool,
    /// The log and checkpoints also have the definitions of volatile objects.
    logs_volatile: bool,
    /// Decides which facts may be logged. Applying does not depend on it.
    machine_version: u32,
    exhaustions: Exhaustions,
    limits_met: LimitsMet,
    full_namespaces: FullNamespaces,
    used_margins: FullNamespaces,
    memory: MemoryAccount,
    blocked_publishers: Arc<BlockedPublishers>,
    work: WorkAccount,
    counters: IdCounters,
    /// Every namespace has these.
    predeclared: Arc<[AddressSpec]>,
    namespaces: RedBlackTreeMapSync<NamespaceId, Namespace>,
    /// Without the closed ones.
    namespace_names: RedBlackTreeMapSync<Arc<str>, NamespaceId>,
    addresses: RedBlackTreeMapSync<AddressId, Arc<Address>>,
    queues: RedBlackTreeMapSync<QueueId, Arc<Queue>>,
    groups: RedBlackTreeMapSync<ConsumerGroupId, Arc<ConsumerGroup>>,
    users: RedBlackTreeMapSync<Arc<str>, Arc<UserSpec>>,
    /// The users that need no permissions.
    unrestricted_users: RedBlackTreeMapSync<Arc<str>, ()>,
    /// There has been a user at some time.
    has_had_users: bool,
    parameters: RedBlackTreeMapSync<Arc<str>, Arc<str>>,
    shared_settings: Option<Arc<str>>,
    /// The parameters of the open namespaces.
    component_counts: component::ParameterCounts,
    /// The policies of the open namespaces.
    policy_count: usize,
    limited_rates: publish_rate::LimitedRates,
    /// Permissions and topic permissions.
    permission_count: usize,
    /// The namespaces in which each user has one of these.
    grants: RedBlackTreeMapSync<Arc<str>, RedBlackTreeMapSync<NamespaceId, ()>>,
    /// With the orphans, like `incoming` and the indexes of the addresses.
    bindings: RedBlackTreeMapSync<BindingId, Arc<Binding>>,
    /// Without the orphans.
    binding_count: usize,
    orphans: OrphanedBindings,
    /// The bindings to each target.
    incoming: RedBlackTreeMapSync<BindingTarget, BindingSet>,
    /// The objects to delete when a session ends.
    owned: RedBlackTreeMapSync<(SessionId, BindingTarget), ()>,
}

impl Topology {
    /// A clone shares it.
    #[inline]
    pub fn work(&self) -> &WorkAccount {
        &self.work
    }

    /// Creates a topology that contains only the default namespace with the predeclared addresses.
    /// These are stored in no log and no checkpoint. The one with the empty name is the default
    /// address: it routes to the queue named by the key, and has no bindings.
    pub fn new(
        predeclared: &[AddressSpec],
        implicit_binding: ImplicitBindingRule,
        limits: TopologyLimits,
    ) -> Topology {
        let mut names = BTreeSet::new();
        for spec in predeclared {
            assert!(spec.durability == Durability::Durable && spec.owner.is_none());
            let name = &*spec.name;
            assert!(names.insert(name), "\"{name}\" is predeclared twice");
        }
        let reserved = |spec: &AddressSpec| AddressSpec {
            reserved: true,
            ..spec.clone()
        };
        let mut topology = Topology {
            exhaustions: Exhaustions::default(),
            limits_met: LimitsMet::default(),
            full_namespaces: FullNamespaces::default(),
            used_margins: FullNamespaces::default(),
            memory: MemoryAccount::default(),
            blocked_publishers: Arc::default(),
            work: WorkAccount::default(),
            version: 0,
            access_version: 0,
            implicit_binding,
            rules: None,
            limits,
            is_replicated: false,
            logs_volatile: false,
            machine_version: crate::node::MACHINE_VERSION,
            counters: IdCounters {
                namespace: 1,
                address: AddressId::FIRST_DECLARED.0,
                queue: 1,
                binding: 1,
                group: 1,
            },
            predeclared: predeclared.iter().map(reserved).collect(),
            namespaces: RedBlackTreeMapSync::new_sync(),
            namespace_names: RedBlackTreeMapSync::new_sync(),
            addresses: RedBlackTreeMapSync::new_sync(),
            queues: RedBlackTreeMapSync::new_sync(),
            groups: RedBlackTreeMapSync::new_sync(),
            users: RedBlackTreeMapSync::new_sync(),
            unrestricted_users: RedBlackTreeMapSync::new_sync(),
            has_had_users: false,
            parameters: RedBlackTreeMapSync::new_sync(),
            shared_settings: None,
            component_counts: Default::default(),
            policy_count: 0,
            limited_rates: publish_rate::LimitedRates::default(),
            permission_count: 0,
            grants: RedBlackTreeMapSync::new_sync(),
            bindings: RedBlackTreeMapSync::new_sync(),
            binding_count: 0,
            orphans: OrphanedBindings::default(),
            incoming: RedBlackTreeMapSync::new_sync(),
            owned: RedBlackTreeMapSync::new_sync(),
        };
        topology.set_namespace(
            NamespaceId::DEFAULT,
            &NamespaceSpec::new(Topology::DEFAULT_NAMESPACE),
        );
        topology
    }

    /// Increases with every applied fact, to invalidate data derived from an earlier version.
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn limits(&self) -> TopologyLimits {
        self.limits
    }

    /// No new address gets this id. Only the retained messages of a volatile address put its id into the log.
    pub(crate) fn skip_address_id(&mut self, id: AddressId) {
        if !id.is_predeclared() {
            self.counters.address = self.counters.address.max(id.0 + 1);
        }
    }

    /// Makes the same topology again from an earlier one and the facts since then, so that both share their nodes.
    pub(crate) fn rebuild_from(&mut self, earlier: &Topology, facts: &[&TopologyFact]) {
        let mut rebuilt = Topology {
            rules: None,
            ..earlier.clone()
        };
        facts.iter().for_each(|fact| rebuilt.apply(fact));
        // These do not follow from facts alone.
        (rebuilt.rules, rebuilt.counters) = (self.rules.take(), self.counters);
        *self = rebuilt;
    }

    pub fn address_by_id(&self, id: AddressId) -> Option<&Arc<Address>> {
        self.addresses.get(&id)
    }

    pub fn queue_by_id(&self, id: QueueId) -> Option<&Arc<Queue>> {
        self.queues.get(&id)
    }

    /// The paused queues of the open namespaces, in order of their ids.
    pub fn paused_queues(&self) -> Vec<&Arc<Queue>> {
        let paused = self.queues.values().filter(|queue| queue.spec.is_paused);
        let is_open = |queue: &&Arc<Queue>| self.scope(queue.spec.namespace).names().is_some();
        paused.filter(is_open).collect()
    }

    pub fn group_by_id(&self, id: ConsumerGroupId) -> Option<&Arc<ConsumerGroup>> {
        self.groups
            .get(&id)
            .filter(|group| !group.spec.is_retired())
    }

    pub fn user(&self, name: &str) -> Option<&Arc<UserSpec>> {
        self.users.get(name)
    }

    /// Whether there has been a user at some time, even if there is none now.
    pub fn has_had_users(&self) -> bool {
        self.has_had_users
    }

    /// The addresses of all namespaces, in order of creation.
    pub fn all_addresses(&self) -> impl Iterator<Item = &Arc<Address>> {
        self.addresses.values()
    }

    /// Sorted by name.
    pub fn users(&self) -> impl Iterator<Item = &Arc<UserSpec>> {
        self.users.values()
    }

    /// The objects owned by a session, queues before addresses.
    pub fn owned_by(&self, session: SessionId) -> impl Iterator<Item = BindingTarget> {
        let first = (session, BindingTarget::Queue(QueueId(0)));
        let following = self.owned.range(first..).map(|(key, ())| *key);
        following.map_while(move |(owner, target)| (owner == session).then_some(target))
    }

    /// The sessions of a worker that own something, once for each object.
    pub(crate) fn owners_at(&self, worker: ReactorId) -> impl Iterator<Item = SessionId> {
        (0..16).flat_map(move |protocol| {
            let first = SessionId::new(protocol, worker, 0);
            let following = self
                .owned
                .range((first, BindingTarget::Queue(QueueId(0)))..);
            let owners = following.map(|((owner, _), ())| *owner);
            owners.take_while(move |it| it.0 <= first.0 + SessionId::NUMBER_MAX)
        })
    }

    pub fn address_count(&self) -> usize {
        self.addresses.size()
    }

    pub fn queue_count(&self) -> usize {
        self.queues.size()
    }

    pub fn group_count(&self) -> usize {
        self.groups.size()
    }

    pub fn namespace_count(&self) -> usize {
        self.namespace_names.size()
    }

    pub fn user_count(&self) -> usize {
        self.users.size()
    }

    /// All snapshots share it.
    #[inline]
    pub fn memory(&self) -> &MemoryAccount {
        &self.memory
    }
}

/// Changes a map in a map. The outer one has no empty maps.
fn change_inner<Outer: Ord + Clone, Key: Ord, Value>(
    outer: &mut RedBlackTreeMapSync<Outer, RedBlackTreeMapSync<Key, Value>>,
    key: &Outer,
    change: impl FnOnce(&mut RedBlackTreeMapSync<Key, Value>),
) {
    let mut inner = outer.get(key).cloned().unwrap_or_default();
    change(&mut inner);
    match inner.is_empty() {
        true => _ = outer.remove_mut(key),
        false => outer.insert_mut(key.clone(), inner),
    }
}
