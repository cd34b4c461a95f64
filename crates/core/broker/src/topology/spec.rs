//! The specifications of topology objects, and the changes and facts that contain them.

use std::sync::Arc;

use super::component::{ComponentChange, ComponentParameter};
use super::deduplication::DeduplicationSpec;
use super::namespace::NamespaceSpec;
use super::options::UnknownOption;
use super::pauses::PauseTarget;
use super::permission::{PermissionSpec, TopicPermissionSpec};
use super::policy::{AddressPolicies, PolicyLayer, PolicySpec, QueuePolicies};
use super::queue_options::{QueueOptions, QueueType};
use super::subqueues::SubqueueSpec;
use super::user::UserSpec;
use crate::bookmark::BookmarkOwner;
use crate::filter::Predicate;
use crate::id::{
    AddressId, BindingId, BrokerGroup, ConsumerGroupId, Durability, NamespaceId, QueueId, SessionId,
};

/// How an address selects its destinations.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Router {
    /// Bindings whose key equals the key of the message.
    Direct,
    /// All bindings.
    Fanout,
    /// Bindings whose key is a matching [`Pattern`](crate::topology::Pattern).
    Pattern,
    /// Bindings whose filter matches the properties of the message.
    Headers,
    /// A partition, and all bindings whose pattern matches the key.
    Partitioned,
    /// Like `Headers`, for filters that are expressions of a query language.
    Selector,
    /// One binding. Messages with the same key or property get the same one; if a binding is added
    /// or removed, few of them change. The key of a binding is its weight.
    ConsistentHash,
    /// One binding, by the hash of the keys modulo the number of bindings.
    ModulusHash,
    /// One binding at random.
    Random,
    /// One binding at random, of those to queues on this node. These are all queues.
    LocalRandom,
    /// All bindings. Each new binding first gets the latest messages.
    RecentHistory,
    /// All bindings. Duplicates of earlier messages match none.
    Deduplicating,
    /// All bindings. The front end gives each the same filter, which limits how far a message travels
    /// between brokers.
    HopLimited,
}

impl Router {
    pub fn name(self) -> &'static str {
        match self {
            Router::Direct => "direct",
            Router::Fanout => "fanout",
            Router::Pattern => "topic",
            Router::Headers => "headers",
            Router::Partitioned => "partitioned",
            Router::Selector => "selector",
            Router::ConsistentHash => "consistent-hash",
            Router::ModulusHash => "modulus-hash",
            Router::Random => "random",
            Router::LocalRandom => "local-random",
            Router::RecentHistory => "recent-history",
            Router::Deduplicating => "deduplicating",
            Router::HopLimited => "hop-limited",
        }
    }
}

/// The declaration of an address.
#[derive(Clone, PartialEq, Debug)]
pub struct AddressSpec {
    /// Set by the change that creates the object.
    pub namespace: NamespaceId,
    pub name: Arc<str>,
    pub router: Router,
    /// Whether it is logged. Clients and operators see `is_declared_durable`.
    pub durability: Durability,
    /// Declared as volatile, and logged because the node was replicated. Set when a change is planned.
    pub granted_durable: bool,
    /// Deleted with its last outgoing binding, but not before it had one.
    pub auto_delete: bool,
    /// Clients cannot publish to it; it receives messages only through bindings.
    pub internal: bool,
    /// Belongs to the broker and cannot be deleted.
    pub reserved: bool,
    /// The declared address for messages that match no binding. Routing uses
    /// [`AddressSpec::effective_alternate`].
    pub alternate: Option<Arc<str>>,
    /// Set when a change is planned, not by the declaring front end.
    pub policies: Option<Box<AddressPolicies>>,
    /// Those of the policy. Set when a change is planned.
    pub subqueues: Option<Arc<SubqueueSpec>>,
    /// Present if and only if the router is [`Router::Partitioned`]. Those of the first broker group that
    /// has the address.
    pub partitions: Option<PartitionsSpec>,
    /// By broker group. `None` if only group 0 has the address. See [`AddressSpec::set_group_partitions`].
    pub group_partitions: Option<Arc<[Option<PartitionsSpec>]>>,
    /// The property whose value [`Router::ConsistentHash`] hashes, instead of the key.
    pub hash_property: Option<Arc<str>>,
    /// The property with the number of milliseconds for which the address holds a message before it
    /// routes it. Messages without such a number are not held.
    pub delay_property: Option<Arc<str>>,
    /// Present if and only if the router is [`Router::RecentHistory`].
    pub history: Option<HistorySpec>,
    /// The queue that keeps the history. It has no name, so that only the address can use it, and is
    /// created and deleted with the address.
    pub history_queue: Option<QueueId>,
    /// The address routes no duplicates. Present if the router is [`Router::Deduplicating`]; other
    /// routers can have it, too.
    pub deduplication: Option<Arc<DeduplicationSpec>>,
    /// The queue that has the keys of the routed messages, but no messages. It belongs to the address
    /// like `history_queue`.
    pub key_queue: Option<QueueId>,
    /// The session that owns a temporary address; the address is deleted with it.
    pub owner: Option<SessionId>,
    /// Arguments of the declaring front end, not interpreted by the core.
    pub arguments: Arc<[u8]>,
    /// The user who pays for its memory, if nothing else says so. Set when a change is logged.
    pub payer: Option<Arc<str>>,
    pub unknown_options: Box<[UnknownOption]>,
}

impl AddressSpec {
    /// A declaration without options.
    pub fn new(name: impl Into<Arc<str>>, router: Router, durability: Durability) -> AddressSpec {
        AddressSpec {
            namespace: NamespaceId::DEFAULT,
            name: name.into(),
            router,
            durability,
            granted_durable: false,
            auto_delete: false,
            internal: false,
            reserved: false,
            alternate: None,
            policies: None,
            subqueues: None,
            partitions: None,
            group_partitions: None,
            hash_property: None,
            delay_property: None,
            history: None,
            history_queue: None,
            deduplication: None,
            key_queue: None,
            owner: None,
            arguments: Arc::default(),
            payer: None,
            unknown_options: Box::default(),
        }
    }
}

impl AddressSpec {
    /// Whether it belongs to a session, or is deleted after its last use.
    pub fn is_temporary(&self) -> bool {
        self.auto_delete || self.owner.is_some()
    }

    /// The queues that belong to the address.
    pub(crate) fn own_queues(&self) -> impl Iterator<Item = QueueId> {
        self.history_queue.into_iter().chain(self.key_queue)
    }

    /// The alternate address, declared or set by a policy. The default address cannot be one: it only routes
    /// what is published to it.
    pub fn effective_alternate(&self) -> Option<&Arc<str>> {
        let policies = self.policies.as_ref();
        let by_policy = policies.and_then(|policies| policies.alternate.as_ref());
        let alternate = self.alternate.as_ref().or(by_policy);
        alternate.filter(|name| !name.is_empty())
    }
}

/// Which messages an address keeps for new bindings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HistorySpec {
    /// The number of messages; the oldest are dropped.
    pub messages_max: u64,
    /// Messages in which this property is true are not kept.
    pub skip_property: Arc<str>,
}

/// The partitions of an address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionsSpec {
    pub read: u32,
    pub write: u32,
    /// Permission bits of the declaring front end, not interpreted by the core.
    pub permissions: u32,
    pub ordered: bool,
    /// Hidden from other front ends: their clients cannot bind or publish to it.
    pub system: bool,
    /// Attributes of the declaring front end, not interpreted by the core.
    pub attributes: Arc<[u8]>,
}

/// The declaration of a queue.
#[derive(Clone, PartialEq, Debug)]
pub struct QueueSpec {
    /// Set by the change that creates the object.
    pub namespace: NamespaceId,
    pub name: Arc<str>,
    pub queue_type: QueueType,
    /// Whether it is logged. Clients and operators see `is_declared_durable`.
    pub durability: Durability,
    /// Declared as volatile, and logged because the node was replicated. Set when a change is planned.
    /// In a declaration, it asks that a temporary queue be logged; only a lead that admits workers grants that.
    pub granted_durable: bool,
    /// Deleted with its last consumer, but not before it had one.
    pub auto_delete: bool,
    /// The session that owns an exclusive queue; the queue is deleted with it.
    pub owner: Option<SessionId>,
    /// Created because it was used, not declared. The first explicit declaration replaces its
    /// options.
    pub implicit: bool,
    /// No client has declared it: it takes the replies to its owner, or is the
    /// [last resort](super::DeadLetter::LAST_RESORT_QUEUE) of dead letters. It has no policies, and does not count for
    /// the limit of its namespace.
    pub made_by_broker: bool,
    /// The parameter whose [intake](ComponentParameter::intake) it is. Set when a change is planned.
    pub intake: Option<Arc<BookmarkOwner>>,
    /// The backlog of its intake has arrived, so later messages get the queue's rules. Set when a change is planned.
    pub has_backlog_arrived: bool,
    /// Logged only for an intake: the first lead after that deletes it. Set when a change is planned.
    ///
    /// In a [`Command::Change`](crate::command_batch::Command::Change), it marks an auto-delete queue that only
    /// sessions of this lead use. Such a queue stays volatile in a cluster.
    pub ends_with_lead: bool,
    /// An operator has paused its deliveries. Set by [`TopologyChange::SetPaused`].
    pub is_paused: bool,
    /// The user whose client created it.
    pub declared_by: Option<Arc<str>>,
    /// The options as declared. Only declarations are compared with them; everything else reads
    /// [`QueueSpec::effective_options`].
    pub options: QueueOptions,
    /// Set when a change is planned, not by the declaring front end.
    pub policies: Option<Box<QueuePolicies>>,
    /// Arguments of the declaring front end, not interpreted by the core.
    pub arguments: Arc<[u8]>,
    /// The user who pays for its memory, if nothing else says so. Set when a change is logged.
    pub payer: Option<Arc<str>>,
    pub unknown_options: Box<[UnknownOption]>,
}

impl QueueSpec {
    /// A declaration without options.
    pub fn new(name: impl Into<Arc<str>>, durability: Durability) -> QueueSpec {
        QueueSpec {
            namespace: NamespaceId::DEFAULT,
            name: name.into(),
            queue_type: QueueType::default(),
            durability,
            granted_durable: false,
            auto_delete: false,
            owner: None,
            implicit: false,
            made_by_broker: false,
            intake: None,
            has_backlog_arrived: false,
            ends_with_lead: false,
            is_paused: false,
            declared_by: None,
            options: QueueOptions::default(),
            policies: None,
            arguments: Arc::default(),
            payer: None,
            unknown_options: Box::default(),
        }
    }
}

impl QueueSpec {
    /// Whether it belongs to a session, or is deleted after its last use.
    pub fn is_temporary(&self) -> bool {
        self.auto_delete || self.owner.is_some()
    }

    /// The declared options, merged with those of policies. What removes messages or the queue reads
    /// [`QueueSpec::enforced_options`].
    pub fn effective_options(&self) -> &QueueOptions {
        match &self.policies {
            Some(policies) => &policies.options,
            None => &self.options,
        }
    }

    /// Whether the queue keeps settled messages. A volatile one has no log for them, and a stream settles none.
    pub fn keeps_history(&self) -> bool {
        self.effective_options().has_history()
            && self.durability == Durability::Durable
            && self.queue_type != QueueType::Stream
    }
}

/// The target of a binding.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum BindingTarget {
    Queue(QueueId),
    Address(AddressId),
}

/// A binding from an address to a queue or another address.
#[derive(Clone, PartialEq, Debug)]
pub struct BindingSpec {
    pub source: AddressId,
    pub target: BindingTarget,
    pub key: Arc<str>,
    /// Only matching messages pass. For a headers binding, this is the complete rule.
    pub filter: Option<Arc<Predicate>>,
    /// Arguments of the declaring front end, not interpreted by the core. They are part of the
    /// binding's identity.
    pub arguments: Arc<[u8]>,
    /// The user who pays for its memory, if nothing else says so. Set when a change is logged.
    pub payer: Option<Arc<str>>,
    pub unknown_options: Box<[UnknownOption]>,
}

impl BindingSpec {
    /// A binding without options.
    pub fn new(source: AddressId, target: BindingTarget, key: impl Into<Arc<str>>) -> BindingSpec {
        BindingSpec {
            source,
            target,
            key: key.into(),
            filter: None,
            arguments: Arc::default(),
            payer: None,
            unknown_options: Box::default(),
        }
    }
}

/// A consumer group: its members share cursors.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerGroupSpec {
    /// Set by the change that creates the object.
    pub namespace: NamespaceId,
    pub name: Arc<str>,
    /// Configuration of the declaring front end, not interpreted by the core.
    pub config: Arc<[u8]>,
    /// Above 0 if the group is deleted and only its cursors are kept; higher for later deletions.
    pub retirement: u64,
    /// An operator has paused its deliveries. Set by [`TopologyChange::SetPaused`].
    pub is_paused: bool,
    /// The user who pays for its memory, if nothing else says so. Set when a change is logged.
    pub payer: Option<Arc<str>>,
    pub unknown_options: Box<[UnknownOption]>,
}

impl ConsumerGroupSpec {
    pub fn new(name: impl Into<Arc<str>>, config: impl Into<Arc<[u8]>>) -> ConsumerGroupSpec {
        ConsumerGroupSpec {
            namespace: NamespaceId::DEFAULT,
            name: name.into(),
            config: config.into(),
            retirement: 0,
            is_paused: false,
            payer: None,
            unknown_options: Box::default(),
        }
    }
}

/// What [`TopologyChange::EditPartitions`] changes in an address that exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PartitionsEdit {
    Nothing,
    /// The number of partitions, in each broker group that has the address.
    Count(u32),
    /// This group gets the partitions that it has in the requested specification, or loses the address.
    Group(BrokerGroup),
}

/// A requested topology change. It contains names instead of ids, because only the topology knows
/// names. They are names of the namespace in which the change is made. Users and namespaces belong to none.
#[derive(Clone, PartialEq, Debug)]
pub enum TopologyChange {
    DeclareAddress(AddressSpec),
    /// Sets the partitions of a partitioned address, or creates it.
    SetPartitions(AddressSpec),
    /// Changes a part of an address's partitions and keeps the rest, which others may have changed since the
    /// requester looked. An absent address is created as `spec`.
    EditPartitions {
        spec: AddressSpec,
        edit: PartitionsEdit,
    },
    /// Reserves these partitioned addresses for the broker, and no others but the predeclared ones.
    Reserve(Vec<AddressSpec>),
    DeleteAddress {
        name: Arc<str>,
        condition: UnusedCondition,
    },
    /// Gives the address of this name this alternate address and these arguments.
    ConfigureAddress(AddressSpec),
    /// Deletes a queue or an address, unless it has a message or one is on its way. Only as a change of its own,
    /// because the node checks that.
    DeleteIfEmpty(BindingTargetName),
    DeclareQueue(QueueSpec),
    /// Gives the queue of this name these options and arguments. Does nothing if it is absent, or differs in
    /// `implicit`: a client may have declared it since the requester looked.
    ConfigureQueue(QueueSpec),
    /// Deletes the queue with all its messages. The shard has already checked "if unused" and "if
    /// empty".
    DeleteQueue {
        name: Arc<str>,
    },
    Bind {
        source: Arc<str>,
        target: BindingTargetName,
        key: Arc<str>,
        filter: Option<Arc<Predicate>>,
        arguments: Arc<[u8]>,
    },
    Unbind {
        source: Arc<str>,
        target: BindingTargetName,
        key: Arc<str>,
        arguments: Arc<[u8]>,
    },
    SetGroup(ConsumerGroupSpec),
    DeleteGroup {
        name: Arc<str>,
    },
    /// Deletes a group, but keeps its cursors for the next group with this name.
    RetireGroup {
        name: Arc<str>,
    },
    /// Deletes a group, but keeps its cursors in the other broker groups. Only as a change of its own, because the node
    /// adds them to the plan.
    DeleteGroupAt {
        name: Arc<str>,
        at: BrokerGroup,
    },
    /// Holds back the deliveries of a queue or a group, or lets them go on.
    SetPaused {
        target: PauseTarget,
        is_paused: bool,
    },
    SetUser(UserSpec),
    DeleteUser {
        name: Arc<str>,
    },
    /// Creates a namespace, or changes its declaration.
    SetNamespace(NamespaceSpec),
    /// Deletes a namespace with everything in it. [`TopologyChange::EmptyNamespace`] completes it.
    DeleteNamespace {
        name: Arc<str>,
    },
    /// Removes at most this many objects of a deleted namespace.
    EmptyNamespace {
        id: NamespaceId,
        at_most: usize,
    },
    /// Affects existing objects by the `ApplyPolicies` that follow.
    SetPolicy(PolicySpec),
    DeletePolicy {
        layer: PolicyLayer,
        name: Arc<str>,
    },
    /// Applies the policies of the namespace to its queues, then to its addresses, whose names begin with
    /// `prefix`. Begins after `after`, and stops when the cost reaches `cost_max`.
    ApplyPolicies {
        prefix: Arc<str>,
        after: Option<BindingTargetName>,
        cost_max: usize,
    },
    /// Creates or replaces a parameter. Parameters belong to no namespace.
    SetParameter {
        name: Arc<str>,
        value: Arc<str>,
    },
    DeleteParameter {
        name: Arc<str>,
    },
    /// Changes a parameter of the namespace.
    Component(ComponentChange),
    /// Replaces [`Topology::shared_settings`](super::Topology::shared_settings). An empty text removes them.
    SetSharedSettings(Arc<str>),
    /// Sets the permissions of a user in the namespace.
    SetPermission(PermissionSpec),
    /// Closes the namespace to a user.
    DeletePermission {
        user: Arc<str>,
    },
    SetTopicPermission(TopicPermissionSpec),
    DeleteTopicPermissions {
        user: Arc<str>,
        /// `None`: of all addresses.
        address: Option<Arc<str>>,
    },
    /// Deletes at most this many queues and addresses owned by a session.
    EndSession {
        session: SessionId,
        at_most: usize,
    },
}

impl TopologyChange {
    /// Whether the change can affect the options of existing objects.
    pub fn sets_policies(&self) -> bool {
        matches!(
            self,
            TopologyChange::SetPolicy(_) | TopologyChange::DeletePolicy { .. }
        )
    }
}

/// Whether the object must be unused to be deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UnusedCondition {
    Required,
    NotRequired,
}

impl UnusedCondition {
    /// Reads the flag `if-unused` of a request.
    pub fn from_flag(if_unused: bool) -> UnusedCondition {
        match if_unused {
            true => UnusedCondition::Required,
            false => UnusedCondition::NotRequired,
        }
    }
}

/// The target of a binding by name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum BindingTargetName {
    Queue(Arc<str>),
    Address(Arc<str>),
}

/// A decided topology change. A topology changes only by applying facts in order; facts about
/// durable objects are logged.
#[derive(Clone, PartialEq, Debug)]
pub enum TopologyFact {
    /// The address was created, or its partitions were changed.
    AddressSet {
        id: AddressId,
        spec: AddressSpec,
    },
    /// Also removes its incoming and outgoing bindings.
    AddressRemoved {
        id: AddressId,
        durability: Durability,
    },
    /// The queue was created or got other options.
    QueueSet {
        id: QueueId,
        spec: QueueSpec,
    },
    /// Also removes its bindings.
    QueueRemoved {
        id: QueueId,
    },
    Bound {
        id: BindingId,
        binding: BindingSpec,
        durability: Durability,
    },
    Unbound {
        id: BindingId,
        durability: Durability,
    },
    GroupSet {
        id: ConsumerGroupId,
        spec: ConsumerGroupSpec,
    },
    GroupRemoved {
        id: ConsumerGroupId,
    },
    UserSet(UserSpec),
    UserRemoved {
        name: Arc<str>,
    },
    NamespaceSet {
        id: NamespaceId,
        spec: NamespaceSpec,
    },
    /// The namespace was deleted: its name is free, and its objects are being removed.
    NamespaceClosed {
        id: NamespaceId,
    },
    /// The last object of a closed namespace was removed.
    NamespaceRemoved {
        id: NamespaceId,
    },
    PolicySet(PolicySpec),
    PolicyRemoved {
        namespace: NamespaceId,
        layer: PolicyLayer,
        name: Arc<str>,
    },
    PermissionSet(PermissionSpec),
    PermissionRemoved {
        namespace: NamespaceId,
        user: Arc<str>,
    },
    TopicPermissionSet(TopicPermissionSpec),
    TopicPermissionRemoved {
        namespace: NamespaceId,
        user: Arc<str>,
        address: Arc<str>,
    },
    ParameterSet {
        name: Arc<str>,
        value: Arc<str>,
    },
    ParameterRemoved {
        name: Arc<str>,
    },
    ComponentParameterSet {
        namespace: NamespaceId,
        parameter: ComponentParameter,
    },
    ComponentParameterRemoved {
        namespace: NamespaceId,
        component: Arc<str>,
        name: Arc<str>,
    },
    /// Only the log of a cluster has it. An empty text removes the settings.
    SharedSettingsSet(Arc<str>),
}

impl TopologyFact {
    /// Whether the fact changes users or permissions.
    pub fn changes_access(&self) -> bool {
        matches!(
            self,
            TopologyFact::UserSet(_)
                | TopologyFact::UserRemoved { .. }
                | TopologyFact::PermissionSet(_)
                | TopologyFact::PermissionRemoved { .. }
                | TopologyFact::TopicPermissionSet(_)
                | TopologyFact::TopicPermissionRemoved { .. }
        )
    }

    /// The queue or address that the fact removes.
    pub fn removed_target(&self) -> Option<BindingTarget> {
        match self {
            TopologyFact::QueueRemoved { id } => Some(BindingTarget::Queue(*id)),
            TopologyFact::AddressRemoved { id, .. } => Some(BindingTarget::Address(*id)),
            _ => None,
        }
    }
}
