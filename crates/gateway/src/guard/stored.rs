//! The rights of a user without a connection: for the HTTP API, and for what acts later in a user's name.
//!
//! They follow from the topology alone, so other threads and the broker itself can ask. The rules are those of
//! [`Rights`](super::Rights) for a client of AMQP or JMS that owns nothing.

use std::sync::Arc;

use broker::topology::{Pattern, Queue, TopologyScope, covers_pattern};
use declarations::activemq::names::TOPICS;
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};
use declarations::resource::Resource;
use declarations::rocketmq::acl_decision::{denies, is_administrator};

use super::activemq::{ActivemqRights, AuthorizationEntry};
use crate::access::{Action, NamespaceAccess, User, UserKind};

/// What a user may do in one namespace.
pub struct StoredRights<'t> {
    user: User,
    pub(super) names: TopologyScope<'t>,
    access: NamespaceAccess<'t>,
}

impl<'t> StoredRights<'t> {
    /// A user who is deleted or disabled may do nothing.
    pub fn of(names: TopologyScope<'t>, user: &str) -> StoredRights<'t> {
        let unknown = || User {
            name: user.into(),
            tags: Vec::new(),
            kind: UserKind::Stored,
        };
        let known = names.topology().user(user);
        StoredRights::of_user(names, known.map_or_else(unknown, |it| User::stored(it)))
    }

    pub(super) fn of_user(names: TopologyScope<'t>, user: User) -> StoredRights<'t> {
        let access = user.access(names);
        StoredRights {
            user,
            names,
            access,
        }
    }

    pub fn user_name(&self) -> &str {
        &self.user.name
    }

    /// Such a user can grant itself every right.
    pub fn is_administrator(&self) -> bool {
        let known = self.names.topology().user(&self.user.name);
        known.is_some_and(|it| !it.is_disabled && is_administrator(it))
    }

    pub fn is_admitted(&self) -> bool {
        !matches!(self.access, NamespaceAccess::Refused)
    }

    /// Whether the user has entries of RocketMQ's ACL, which can depend on the address of a client.
    pub(super) fn has_acl(&self) -> bool {
        !self.access.rules().is_empty()
    }

    /// An address counts as a topic of RocketMQ unless it is an exchange.
    pub fn check(&self, action: Action, resource: Resource<'_>) -> Result<(), Forbidden> {
        let is_exchange = match resource {
            Resource::Address(name) => {
                (self.names.address(name)).is_some_and(|it| it.spec.partitions.is_none())
            }
            Resource::Queue(_) | Resource::Group(_) => false,
        };
        let is_denied = !is_exchange && denies(self.names, &self.user.name, action, resource);
        let is_permitted = !is_denied && self.access.permits(action, resource.name());
        self.require(is_permitted, action, || resource.into())
    }

    /// The messages of an exclusive queue are only for its connection.
    pub fn check_queue(&self, action: Action, queue: &Queue) -> Result<(), Forbidden> {
        let resource = Resource::Queue(&queue.spec.name);
        self.check(action, resource)?;
        self.require(queue.spec.owner.is_none(), action, || resource.into())
    }

    /// Checks the topic permission for a routing or binding key.
    pub fn check_key(&self, action: Action, address: &str, key: &str) -> Result<(), Forbidden> {
        let permission = self.names.topic_permission(&self.user.name, address);
        let is_permitted = permission.is_none_or(|it| it.permits(action, key));
        self.require(is_permitted, action, || ForbiddenObject::Key {
            address: address.into(),
            key: key.into(),
        })
    }

    /// Whether the user may read an address, and has no topic permission for it.
    pub fn reads_every_key(&self, address: &str) -> bool {
        let by_key = self.names.topic_permission(&self.user.name, address);
        by_key.is_none() && self.check(Action::Read, Resource::Address(address)).is_ok()
    }

    /// Checks that no topic permission excludes a key of messages to this address.
    pub fn check_every_key(&self, address: &str) -> Result<(), Forbidden> {
        let limited = self.address_with_forbidden_keys(Action::Write, Some(address));
        self.require(limited.is_none(), Action::Write, || ForbiddenObject::Key {
            address: address.into(),
            key: Pattern::MANY.into(),
        })
    }

    /// Whether the user has the right for all names that a regular expression matches, now and later.
    pub fn permits_all(&self, action: Action, pattern: &str) -> bool {
        let spec = match self.access {
            NamespaceAccess::Refused => return false,
            NamespaceAccess::Full => return true,
            NamespaceAccess::Limited(permission) => &permission.spec,
        };
        let permitted = match action {
            Action::Configure => &spec.configure,
            Action::Write => &spec.write,
            Action::Read => &spec.read,
        };
        covers_pattern(permitted, pattern)
    }

    /// An address for which a topic permission excludes some keys. With `None`, any address counts.
    pub(super) fn address_with_forbidden_keys(
        &self,
        action: Action,
        address: Option<&str>,
    ) -> Option<&'t str> {
        let permissions = self.names.topic_permissions_of(&self.user.name);
        let mut specs = permissions.map(|permission| &permission.spec);
        let found = specs.find(|spec| {
            let keys = match action {
                Action::Configure => return false,
                Action::Write => &spec.write,
                Action::Read => &spec.read,
            };
            address.is_none_or(|name| *spec.address == *name) && !covers_pattern(keys, ".*")
        });
        found.map(|spec| &*spec.address)
    }

    /// Whether the user has a right for a destination. `entries` are those of ActiveMQ's authorization.
    pub fn permits_jms(
        &self,
        action: Action,
        object: &JmsObject<'_>,
        entries: Option<&Arc<[AuthorizationEntry]>>,
    ) -> bool {
        let has = |resource| self.check(action, resource).is_ok();
        let keyed = |address, key| {
            has(Resource::Address(address)) && self.check_key(action, address, key).is_ok()
        };
        let is_permitted = match object {
            JmsObject::Queue(name) => has(Resource::Queue(name)),
            JmsObject::Topic(name) => keyed(TOPICS, name),
            JmsObject::Exchange { name, key } => keyed(name, key),
            JmsObject::TemporaryQueue(name) | JmsObject::TemporaryTopic(name) => match action {
                Action::Write => self.is_admitted(),
                Action::Read | Action::Configure => entries.is_none() && has(Resource::Queue(name)),
            },
        };
        is_permitted && self.entries_permit(action, object, entries)
    }

    /// What ActiveMQ's authorization alone says.
    pub fn entries_permit(
        &self,
        action: Action,
        object: &JmsObject<'_>,
        entries: Option<&Arc<[AuthorizationEntry]>>,
    ) -> bool {
        let entries = entries.map(|entries| ActivemqRights::new(Arc::clone(entries)));
        entries.is_none_or(|entries| entries.permit(&self.user, action, object))
    }

    fn require(
        &self,
        is_permitted: bool,
        action: Action,
        object: impl FnOnce() -> ForbiddenObject,
    ) -> Result<(), Forbidden> {
        is_permitted.then_some(()).ok_or_else(|| Forbidden {
            user: Arc::clone(&self.user.name),
            action,
            object: object(),
        })
    }
}
