//! Permissions: what a user may do in a namespace.
//!
//! A user may configure, write to and read from the resources whose names match a pattern. Topic
//! permissions also restrict the binding and routing keys for one address. Front ends decide which
//! operation needs which permission.
//!
//! Some users need no permissions: without a record, they have all of them in every namespace, also in
//! later ones. The server allows that only for administrators.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use patterns::{NamePattern, with_literal};

use super::access_rule::{ACCESS_RULES_MAX, AccessRule, RuledOperation};
use super::options::UnknownOption;
use super::pattern::Pattern;
use super::plan::{TopologyAnswer, TopologyPlan, check_room, missing};
use super::spec::TopologyFact;
use super::user::UserSpec;
use super::{Topology, TopologyScope};
use crate::budget::{OutOfSteps, StepBudget};
use crate::exhaustion::{Exhaustions, MatcherKind};
use crate::id::NamespaceId;
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::refusal::{Refusal, ResourceKind};

/// What a user wants to do with a resource.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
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
    /// They are stored together with the patterns. See [`TopologyScope::with_kept_rules`].
    pub rules: Vec<AccessRule>,
    /// The user may not enter the namespace. Only stored for users that need no permissions, or to keep the rules
    /// that deny.
    pub revoked: bool,
    pub unknown_options: Box<[UnknownOption]>,
}

impl PermissionSpec {
    /// Permits all actions on all names in this namespace.
    pub fn everything(user: impl Into<Arc<str>>, namespace: NamespaceId) -> PermissionSpec {
        PermissionSpec {
            namespace,
            configure: ".*".into(),
            write: ".*".into(),
            read: ".*".into(),
            ..PermissionSpec::new(user)
        }
    }

    /// Whether it is like [`PermissionSpec::everything`].
    pub fn permits_everything(&self) -> bool {
        let patterns = [&*self.configure, &*self.write, &*self.read];
        patterns == [".*"; 3] && self.rules.is_empty()
    }

    /// Permits nothing but to enter the namespace.
    pub fn new(user: impl Into<Arc<str>>) -> PermissionSpec {
        PermissionSpec {
            namespace: NamespaceId::default(),
            user: user.into(),
            configure: Arc::default(),
            write: Arc::default(),
            read: Arc::default(),
            rules: Vec::new(),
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
    /// It stays when its address is deleted. Each one does that is logged at [`MACHINE_VERSION_SEVENTH`]. In a change,
    /// this lets the address be absent.
    pub outlasts_address: bool,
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
            outlasts_address: false,
            unknown_options: Box::default(),
        }
    }
}

/// A permission with its patterns.
#[derive(Debug)]
pub struct Permission {
    pub spec: PermissionSpec,
    configure: LazyPattern,
    write: LazyPattern,
    read: LazyPattern,
    exhaustions: Exhaustions,
}

/// What a user may do in a namespace.
#[derive(Clone, Copy, Debug)]
pub enum NamespaceAccess<'t> {
    /// Not even work in it.
    Refused,
    Limited(&'t Permission),
    Full,
}

impl<'t> NamespaceAccess<'t> {
    pub fn rules(self) -> &'t [AccessRule] {
        match self {
            NamespaceAccess::Limited(permission) => &permission.spec.rules,
            NamespaceAccess::Refused | NamespaceAccess::Full => &[],
        }
    }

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
    pub fn new(spec: PermissionSpec, exhaustions: Exhaustions) -> Permission {
        Permission {
            exhaustions,
            configure: LazyPattern::new(Arc::clone(&spec.configure)),
            write: LazyPattern::new(Arc::clone(&spec.write)),
            read: LazyPattern::new(Arc::clone(&spec.read)),
            spec,
        }
    }

    /// `None` if the patterns permit nothing of what the rule allows.
    fn narrowed(&self, rule: &AccessRule) -> Option<AccessRule> {
        use RuledOperation::{All, Consume, Create, Delete, Inspect, List, Publish, Update};
        let covers = |action, pattern: &str| {
            pattern == ".*" || (!rule.is_prefix && self.permits(action, &rule.name))
        };
        let configures = covers(Action::Configure, &self.spec.configure);
        let writes = covers(Action::Write, &self.spec.write);
        let reads = covers(Action::Read, &self.spec.read);
        let is_permitted = |operation: &RuledOperation| match operation {
            All => configures && writes && reads,
            Create | Update | Delete => configures,
            Publish => writes,
            Consume | Inspect => reads,
            List => configures || writes || reads,
        };
        if !rule.allows || rule.operations.iter().all(is_permitted) {
            return Some(rule.clone());
        }
        let mut operations = RuledOperation::each_of(&rule.operations);
        operations.retain(is_permitted);
        (!operations.is_empty()).then(|| AccessRule {
            operations,
            ..rule.clone()
        })
    }

    /// Whether the user may do this with a resource of this name.
    pub fn permits(&self, action: Action, name: &str) -> bool {
        let pattern = match action {
            Action::Configure => &self.configure,
            Action::Write => &self.write,
            Action::Read => &self.read,
        };
        pattern.matches(name).unwrap_or_else(|OutOfSteps| {
            let (namespace, user) = (self.spec.namespace, &self.spec.user);
            self.exhaustions
                .note(MatcherKind::Permission, namespace, user, name);
            false
        })
    }
}

/// A topic permission with its patterns.
#[derive(Debug)]
pub struct TopicPermission {
    pub spec: TopicPermissionSpec,
    write: LazyPattern,
    read: LazyPattern,
    exhaustions: Exhaustions,
}

impl TopicPermission {
    pub const USER_VARIABLE: &'static str = "{username}";
    pub const NAMESPACE_VARIABLE: &'static str = "{namespace}";

    pub(super) fn new(
        spec: TopicPermissionSpec,
        namespace: &str,
        exhaustions: Exhaustions,
    ) -> TopicPermission {
        let user = Arc::clone(&spec.user);
        let variables = [
            (Self::USER_VARIABLE, &*user),
            (Self::NAMESPACE_VARIABLE, namespace),
        ];
        TopicPermission::expanded(spec, &variables, exhaustions)
    }

    /// A value stays text: it is no part of the regular expression, and no wildcard in a binding key.
    fn expanded(
        spec: TopicPermissionSpec,
        variables: &[(&str, &str)],
        exhaustions: Exhaustions,
    ) -> TopicPermission {
        let (mut write, mut read) = (spec.write.to_string(), spec.read.to_string());
        for (variable, value) in variables {
            write = with_literal(&write, variable, value);
            read = with_literal(&read, variable, &Pattern::without_wildcards(value));
        }
        TopicPermission {
            write: LazyPattern::new(write.into()),
            read: LazyPattern::new(read.into()),
            exhaustions,
            spec,
        }
    }

    pub fn has_variable(&self, variable: &str) -> bool {
        self.spec.write.contains(variable) || self.spec.read.contains(variable)
    }

    /// The same permission with these values of all its variables.
    pub fn with_variables(&self, variables: &[(&str, &str)]) -> TopicPermission {
        TopicPermission::expanded(self.spec.clone(), variables, self.exhaustions.clone())
    }

    pub fn permits(&self, action: Action, key: &str) -> bool {
        let pattern = match action {
            Action::Write => &self.write,
            Action::Read => &self.read,
            Action::Configure => return true,
        };
        pattern.matches(key).unwrap_or_else(|OutOfSteps| {
            let (namespace, user) = (self.spec.namespace, &self.spec.user);
            self.exhaustions
                .note(MatcherKind::Permission, namespace, user, key);
            false
        })
    }
}

/// A regular expression that is compiled at its first use: most users are not connected.
#[derive(Debug)]
struct LazyPattern {
    text: Arc<str>,
    compiled: OnceLock<Option<Box<NamePattern>>>,
}

impl LazyPattern {
    fn new(text: Arc<str>) -> LazyPattern {
        LazyPattern {
            text,
            compiled: OnceLock::new(),
        }
    }

    /// An empty pattern matches only the empty name. One that this version cannot compile matches
    /// nothing.
    fn matches(&self, name: &str) -> Result<bool, OutOfSteps> {
        match &*self.text {
            "" => Ok(name.is_empty()),
            ".*" => Ok(true),
            text => {
                let compiled = self
                    .compiled
                    .get_or_init(|| NamePattern::stored(text).map(Box::new));
                let compiled = compiled.as_ref();
                let mut budget = StepBudget::new(NamePattern::STEPS_MAX);
                compiled.map_or(Ok(false), |pattern| pattern.search(name, &mut budget))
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

    /// The rules of a user, also those that outlast its permission.
    pub fn stored_rules(self, user: &str) -> &'t [AccessRule] {
        let permission = self.names().and_then(|names| names.permissions.get(user));
        permission.map_or(&[], |it| &it.spec.rules)
    }

    /// For a command that names only the patterns. Each rule that denies stays. A rule that allows stays as far as the
    /// new patterns permit the same, so the user gets no more than they say.
    pub fn with_kept_rules(self, spec: PermissionSpec) -> PermissionSpec {
        let new = Permission::new(spec.clone(), self.topology.exhaustions.clone());
        let rules = self.stored_rules(&spec.user).iter();
        let rules = rules.filter_map(|rule| new.narrowed(rule)).collect();
        PermissionSpec { rules, ..spec }
    }

    /// The users that may enter, sorted by name. It looks at no others.
    pub fn admitted_users(self) -> impl Iterator<Item = &'t Arc<UserSpec>> {
        let granted = self.permissions().map(|permission| &permission.spec.user);
        let names: BTreeSet<_> = granted
            .chain(self.topology.unrestricted_users.keys())
            .collect();
        let may_enter =
            move |name: &&Arc<str>| !matches!(self.access(name), NamespaceAccess::Refused);
        let admitted = names.into_iter().filter(may_enter);
        admitted.filter_map(move |name| self.topology.user(name))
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

    /// Sorted by address.
    pub fn topic_permissions_of(
        self,
        user: &str,
    ) -> impl Iterator<Item = &'t Arc<TopicPermission>> + use<'t> {
        let found = self
            .names()
            .and_then(|names| names.topic_permissions.get(user));
        found.into_iter().flat_map(|of_user| of_user.values())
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
        if let Some(last) = spec.rules.len().checked_sub(1) {
            check_room("access rules", last, ACCESS_RULES_MAX)?;
        }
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
        let mut rules = self.stored_rules(&user).to_vec();
        rules.retain(|rule| !rule.allows);
        let fact = if rules.is_empty() && known.is_some_and(|known| known.needs_permissions) {
            TopologyFact::PermissionRemoved { namespace, user }
        } else {
            // Without a record, the user would have all permissions again, or the next one would lack the denials.
            TopologyFact::PermissionSet(PermissionSpec {
                namespace,
                rules,
                revoked: true,
                ..PermissionSpec::new(user)
            })
        };
        let answer = TopologyAnswer::Deleted { existed: true };
        Ok(TopologyPlan::one(fact, answer))
    }

    pub(super) fn plan_set_topic_permission(
        &self,
        spec: &TopicPermissionSpec,
    ) -> Result<TopologyPlan, Refusal> {
        self.check_grant(&spec.user)?;
        let known = self.topic_permission(&spec.user, &spec.address);
        let outlasts_address = self.topology.machine_version() >= MACHINE_VERSION_SEVENTH;
        let may_be_absent = outlasts_address && (spec.outlasts_address || known.is_some());
        if self.address(&spec.address).is_none() && !may_be_absent {
            return Err(missing(ResourceKind::Address, &spec.address));
        }
        if known.is_none() {
            self.topology.check_permission_room()?;
        }
        let answer = TopologyAnswer::PermissionSet {
            created: known.is_none(),
        };
        let spec = TopicPermissionSpec {
            namespace: self.namespace(),
            outlasts_address,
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
        let specs: Vec<_> = match address {
            Some(address) => self.topic_permission(user, address).into_iter().collect(),
            None => self.topic_permissions_of(user).collect(),
        };
        let facts = specs
            .iter()
            .map(|found| TopologyFact::TopicPermissionRemoved {
                namespace: found.spec.namespace,
                user: Arc::clone(user),
                address: Arc::clone(&found.spec.address),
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

    /// Whether a user may enter any namespace.
    pub fn admits_anywhere(&self, user: &UserSpec) -> bool {
        self.namespaces_of(user).next().is_some()
    }

    /// The namespaces that a user may enter. It skips only those in which the user has a record.
    pub fn namespaces_of(&self, user: &UserSpec) -> impl Iterator<Item = NamespaceId> {
        let granted = user
            .needs_permissions
            .then(|| self.namespaces_with_grants(&user.name));
        let all = (!user.needs_permissions).then(|| self.namespaces().map(|it| it.id));
        let candidates = granted
            .into_iter()
            .flatten()
            .chain(all.into_iter().flatten());
        candidates.filter(move |id| {
            !matches!(self.scope(*id).access(&user.name), NamespaceAccess::Refused)
        })
    }

    fn check_permission_room(&self) -> Result<(), Refusal> {
        check_room(
            "permissions",
            self.permission_count,
            self.limits.permissions,
        )
    }
}
