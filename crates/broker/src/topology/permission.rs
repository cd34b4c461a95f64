//! Permissions: what a user may do in a namespace.
//!
//! A user may configure, write to and read from the resources whose names match a pattern. Topic
//! permissions also restrict the binding and routing keys for one address. Front ends decide which
//! operation needs which permission.
//!
//! Users of the configuration need no permissions: without a record, they have all of them in every
//! namespace, also in later ones.

use std::sync::{Arc, OnceLock};

use fancy_regex::Regex;

use super::name_pattern::{compile_pattern, with_literal};
use super::namespace::Names;
use super::options::UnknownOption;
use super::plan::{TopologyAnswer, TopologyPlan, check_room, missing};
use super::spec::TopologyFact;
use super::{Topology, TopologyScope};
use crate::id::NamespaceId;
use crate::refusal::{Refusal, ResourceKind};

/// What a user wants to do with a resource.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    Configure,
    Write,
    Read,
}

/// The permissions of a user in a namespace. Each is a regular expression that matches anywhere in
/// the name of a resource.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PermissionSpec {
    pub namespace: NamespaceId,
    pub user: Arc<str>,
    pub configure: Arc<str>,
    pub write: Arc<str>,
    pub read: Arc<str>,
    /// The user may not enter the namespace. Only stored for users that need no permissions.
    pub revoked: bool,
    pub unknown_options: Box<[UnknownOption]>,
}

impl PermissionSpec {
    /// Permits nothing but to enter the namespace.
    pub fn new(user: impl Into<Arc<str>>) -> PermissionSpec {
        PermissionSpec {
            namespace: NamespaceId::default(),
            user: user.into(),
            configure: Arc::default(),
            write: Arc::default(),
            read: Arc::default(),
            revoked: false,
            unknown_options: Box::default(),
        }
    }
}

/// The keys that a user may use with one address. Each is a regular expression that matches anywhere
/// in a key. `{username}` and `{namespace}` stand for the names of the user and the namespace.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicPermissionSpec {
    pub namespace: NamespaceId,
    pub user: Arc<str>,
    pub address: Arc<str>,
    pub write: Arc<str>,
    pub read: Arc<str>,
    pub unknown_options: Box<[UnknownOption]>,
}

impl TopicPermissionSpec {
    /// Permits no key but the empty one.
    pub fn new(user: impl Into<Arc<str>>, address: impl Into<Arc<str>>) -> TopicPermissionSpec {
        TopicPermissionSpec {
            namespace: NamespaceId::default(),
            user: user.into(),
            address: address.into(),
            write: Arc::default(),
            read: Arc::default(),
            unknown_options: Box::default(),
        }
    }
}

/// A permission with its patterns.
#[derive(Debug)]
pub struct Permission {
    pub spec: PermissionSpec,
    configure: NamePattern,
    write: NamePattern,
    read: NamePattern,
}

/// What a user may do in a namespace.
#[derive(Clone, Copy, Debug)]
pub enum NamespaceAccess<'t> {
    /// Not even work in it.
    Refused,
    Limited(&'t Permission),
    Full,
}

impl NamespaceAccess<'_> {
    /// Whether the user may do this with a resource of this name.
    pub fn permits(self, action: Action, name: &str) -> bool {
        match self {
            NamespaceAccess::Refused => false,
            NamespaceAccess::Limited(permission) => permission.permits(action, name),
            NamespaceAccess::Full => true,
        }
    }
}

impl Permission {
    pub fn new(spec: PermissionSpec) -> Permission {
        Permission {
            configure: NamePattern::new(Arc::clone(&spec.configure)),
            write: NamePattern::new(Arc::clone(&spec.write)),
            read: NamePattern::new(Arc::clone(&spec.read)),
            spec,
        }
    }

    /// Whether the user may do this with a resource of this name.
    pub fn permits(&self, action: Action, name: &str) -> bool {
        let pattern = match action {
            Action::Configure => &self.configure,
            Action::Write => &self.write,
            Action::Read => &self.read,
        };
        pattern.matches(name)
    }
}

/// A topic permission with its patterns.
#[derive(Debug)]
pub struct TopicPermission {
    pub spec: TopicPermissionSpec,
    write: NamePattern,
    read: NamePattern,
}

impl TopicPermission {
    pub(super) fn new(spec: TopicPermissionSpec, namespace: &str) -> TopicPermission {
        let pattern = |text: &str| {
            let expanded = with_literal(text, "{username}", &spec.user);
            NamePattern::new(with_literal(&expanded, "{namespace}", namespace).into())
        };
        TopicPermission {
            write: pattern(&spec.write),
            read: pattern(&spec.read),
            spec,
        }
    }

    pub fn permits(&self, action: Action, key: &str) -> bool {
        match action {
            Action::Write => self.write.matches(key),
            Action::Read => self.read.matches(key),
            Action::Configure => true,
        }
    }
}

/// A regular expression that is compiled at its first use: most users are not connected, and a
/// compiled one needs kilobytes.
#[derive(Debug)]
struct NamePattern {
    text: Arc<str>,
    compiled: OnceLock<Option<Regex>>,
}

impl NamePattern {
    fn new(text: Arc<str>) -> NamePattern {
        NamePattern {
            text,
            compiled: OnceLock::new(),
        }
    }

    /// An empty pattern matches only the empty name. One that this version cannot compile matches
    /// nothing.
    fn matches(&self, name: &str) -> bool {
        match &*self.text {
            "" => name.is_empty(),
            ".*" => true,
            text => {
                let compiled = self.compiled.get_or_init(|| compile_pattern(text).ok());
                let compiled = compiled.as_ref();
                compiled.is_some_and(|pattern| pattern.is_match(name).unwrap_or(false))
            }
        }
    }
}

/// Decisions.
impl<'t> TopologyScope<'t> {
    /// What the user may do here.
    pub fn access(self, user: &str) -> NamespaceAccess<'t> {
        let (Some(names), Some(user)) = (self.names(), self.topology.user(user)) else {
            return NamespaceAccess::Refused;
        };
        match names.permissions.get(&user.name) {
            Some(permission) if permission.spec.revoked => NamespaceAccess::Refused,
            Some(permission) => NamespaceAccess::Limited(permission),
            None if user.needs_permissions => NamespaceAccess::Refused,
            None => NamespaceAccess::Full,
        }
    }

    /// Restricts the keys that the user may use with an address. `None`: every key is permitted.
    pub fn topic_permission(self, user: &str, address: &str) -> Option<&'t Arc<TopicPermission>> {
        self.names()?.topic_permissions.get(user)?.get(address)
    }

    /// Whether the user has a topic permission for any address.
    pub fn has_topic_permissions(self, user: &str) -> bool {
        let names = self.names();
        names.is_some_and(|names| names.topic_permissions.contains_key(user))
    }

    /// Sorted by user.
    pub fn permissions(self) -> impl Iterator<Item = &'t Arc<Permission>> {
        let names = self.names().into_iter();
        names.flat_map(|names| names.permissions.values())
    }

    /// Sorted by user, then by address.
    pub fn topic_permissions(self) -> impl Iterator<Item = &'t Arc<TopicPermission>> {
        let names = self.names().into_iter();
        let users = names.flat_map(|names| names.topic_permissions.values());
        users.flat_map(|of_user| of_user.values())
    }
}

/// Planning.
impl TopologyScope<'_> {
    pub(super) fn plan_set_permission(
        &self,
        spec: &PermissionSpec,
    ) -> Result<TopologyPlan, Refusal> {
        self.check_grant(&spec.user)?;
        let names = &self.open_namespace()?.names;
        let known = names.permissions.get(&spec.user);
        if known.is_none() {
            self.topology.check_permission_room()?;
        }
        let answer = TopologyAnswer::PermissionSet {
            created: known.is_none(),
        };
        let spec = PermissionSpec {
            namespace: self.namespace(),
            revoked: false,
            unknown_options: known
                .map_or_else(Box::default, |known| known.spec.unknown_options.clone()),
            ..spec.clone()
        };
        if known.is_some_and(|known| known.spec == spec) {
            return Ok(TopologyPlan::nothing(answer));
        }
        Ok(TopologyPlan::one(TopologyFact::PermissionSet(spec), answer))
    }

    pub(super) fn plan_delete_permission(&self, user: &Arc<str>) -> Result<TopologyPlan, Refusal> {
        self.check_grant(user)?;
        if let NamespaceAccess::Refused = self.access(user) {
            let answer = TopologyAnswer::Deleted { existed: false };
            return Ok(TopologyPlan::nothing(answer));
        }
        let (namespace, user) = (self.namespace(), Arc::clone(user));
        let known = self.topology.user(&user);
        let fact = match known.is_some_and(|known| known.needs_permissions) {
            true => TopologyFact::PermissionRemoved { namespace, user },
            // Without a record, the user would have all permissions again.
            false => TopologyFact::PermissionSet(PermissionSpec {
                namespace,
                revoked: true,
                ..PermissionSpec::new(user)
            }),
        };
        let answer = TopologyAnswer::Deleted { existed: true };
        Ok(TopologyPlan::one(fact, answer))
    }

    pub(super) fn plan_set_topic_permission(
        &self,
        spec: &TopicPermissionSpec,
    ) -> Result<TopologyPlan, Refusal> {
        self.check_grant(&spec.user)?;
        if self.address(&spec.address).is_none() {
            return Err(missing(ResourceKind::Address, &spec.address));
        }
        let known = self.topic_permission(&spec.user, &spec.address);
        if known.is_none() {
            self.topology.check_permission_room()?;
        }
        let answer = TopologyAnswer::PermissionSet {
            created: known.is_none(),
        };
        let spec = TopicPermissionSpec {
            namespace: self.namespace(),
            unknown_options: known
                .map_or_else(Box::default, |known| known.spec.unknown_options.clone()),
            ..spec.clone()
        };
        if known.is_some_and(|known| known.spec == spec) {
            return Ok(TopologyPlan::nothing(answer));
        }
        let fact = TopologyFact::TopicPermissionSet(spec);
        Ok(TopologyPlan::one(fact, answer))
    }

    pub(super) fn plan_delete_topic_permissions(
        &self,
        user: &Arc<str>,
        address: Option<&Arc<str>>,
    ) -> Result<TopologyPlan, Refusal> {
        self.check_grant(user)?;
        let is_wanted = |spec: &&TopicPermissionSpec| {
            spec.user == *user && address.is_none_or(|address| spec.address == *address)
        };
        let specs = self.topic_permissions().map(|permission| &permission.spec);
        let facts = specs
            .filter(is_wanted)
            .map(|spec| TopologyFact::TopicPermissionRemoved {
                namespace: spec.namespace,
                user: Arc::clone(&spec.user),
                address: Arc::clone(&spec.address),
            });
        let facts: Vec<_> = facts.collect();
        let existed = !facts.is_empty();
        Ok(TopologyPlan {
            facts,
            answer: TopologyAnswer::Deleted { existed },
        })
    }

    /// Both the namespace and the user must exist.
    fn check_grant(&self, user: &str) -> Result<(), Refusal> {
        self.open_namespace()?;
        match self.topology.user(user) {
            Some(_) => Ok(()),
            None => Err(missing(ResourceKind::User, user)),
        }
    }
}

impl Topology {
    /// Increases with every change of users and permissions, to invalidate cached decisions.
    pub fn access_version(&self) -> u64 {
        self.access_version
    }

    fn check_permission_room(&self) -> Result<(), Refusal> {
        let names = self.namespaces.values().map(|namespace| &namespace.names);
        let found = names.map(|names| {
            let topics = names.topic_permissions.values();
            names.permissions.size() + topics.map(|of_user| of_user.size()).sum::<usize>()
        });
        check_room("permissions", found.sum(), self.limits().permissions)
    }

    /// Removes all permissions of a deleted user.
    pub(super) fn remove_permissions(&mut self, user: &str) {
        let has_some = |names: &Names| {
            names.permissions.contains_key(user) || names.topic_permissions.contains_key(user)
        };
        let namespaces = self.namespaces.values();
        let found = namespaces.filter(|namespace| has_some(&namespace.names));
        for id in found.map(|namespace| namespace.id).collect::<Vec<_>>() {
            let names = self.names_of(id);
            names.permissions.remove_mut(user);
            names.topic_permissions.remove_mut(user);
        }
    }

    /// A topic permission is removed with its address. So it is ignored if that was volatile and a
    /// restart replays the log.
    pub(super) fn set_topic_permission(&mut self, spec: &TopicPermissionSpec) {
        let namespace = self.namespaces.get_mut(&spec.namespace);
        let Some(namespace) =
            namespace.filter(|found| found.names.addresses.contains_key(&spec.address))
        else {
            return;
        };
        let permission = TopicPermission::new(spec.clone(), &namespace.spec.name);
        let users = &mut namespace.names.topic_permissions;
        let mut of_user = users.get(&spec.user).cloned().unwrap_or_default();
        of_user.insert_mut(Arc::clone(&spec.address), Arc::new(permission));
        users.insert_mut(Arc::clone(&spec.user), of_user);
    }

    /// Removes the topic permissions of all users for a deleted address.
    pub(super) fn remove_topic_permissions_for(&mut self, namespace: NamespaceId, address: &str) {
        let users = &self.names_of(namespace).topic_permissions;
        let concerned = users
            .iter()
            .filter(|(_, of_user)| of_user.contains_key(address));
        let concerned: Vec<_> = concerned.map(|(user, _)| Arc::clone(user)).collect();
        for user in concerned {
            self.remove_topic_permission(namespace, &user, address);
        }
    }

    pub(super) fn remove_topic_permission(
        &mut self,
        namespace: NamespaceId,
        user: &str,
        address: &str,
    ) {
        let users = &mut self.names_of(namespace).topic_permissions;
        let Some(of_user) = users.get_mut(user) else {
            return;
        };
        of_user.remove_mut(address);
        if of_user.is_empty() {
            users.remove_mut(user);
        }
    }
}
