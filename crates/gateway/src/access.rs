//! Authentication and authorization, shared by all front ends.

use std::cell::{RefCell, RefMut};
use std::collections::VecDeque;
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
pub use broker::topology::{Action, NamespaceAccess};
use broker::topology::{TopologyFact, TopologyScope};

use crate::frontend::{Context, Peer};
use crate::rocketmq::denies_topic;

/// The name under which RabbitMQ's permissions apply to the default exchange.
pub const DEFAULT_EXCHANGE: &str = "amq.default";
/// Decisions that are kept for a connection.
const DECISIONS_MAX: usize = 16;

/// An authenticated user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    pub name: Arc<str>,
    pub tags: Vec<Box<str>>,
}

#[derive(Clone, Copy)]
pub enum Credentials<'a> {
    /// None were sent.
    Missing,
    Password {
        name: &'a str,
        password: &'a [u8],
    },
    /// The front end has verified who the client is.
    Verified {
        name: &'a str,
    },
    /// A signed request; both sides know the secret.
    Signature {
        name: &'a str,
        /// Whether this secret produces the request's signature.
        is_signed_with: &'a dyn Fn(&str) -> bool,
    },
    /// An unsupported mechanism, or malformed credentials.
    Unreadable,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource<'a> {
    Address(&'a str),
    Queue(&'a str),
    Group(&'a str),
}

impl<'a> Resource<'a> {
    /// The name that permissions are compared with.
    fn name(self) -> &'a str {
        match self {
            Resource::Address("") => DEFAULT_EXCHANGE,
            Resource::Address(name) | Resource::Queue(name) | Resource::Group(name) => name,
        }
    }
}

/// The variable of topic permissions for the virtual host, in RabbitMQ's word and in the core's.
const NAMESPACE_VARIABLES: [&str; 2] = ["{vhost}", "{namespace}"];

/// The pattern of a topic permission for the core.
pub fn stored_topic_pattern(shown: &str) -> String {
    let [ours, stored] = NAMESPACE_VARIABLES;
    shown.replace(ours, stored)
}

/// The pattern of a topic permission, as operators and clients know it.
pub fn shown_topic_pattern(stored: &str) -> String {
    let [ours, core] = NAMESPACE_VARIABLES;
    stored.replace(core, ours)
}

/// The user whose connections end with this fact, and what it is from then on.
pub fn locked_out(fact: &TopologyFact) -> Option<(&str, &'static str)> {
    if let TopologyFact::UserSet(user) = fact {
        return user.is_disabled.then_some((&user.name, "disabled"));
    }
    let TopologyFact::UserRemoved { name } = fact else {
        return None;
    };
    Some((name, "deleted"))
}

/// The credentials are wrong, or the user may not log in from this address. The log says which; the
/// peer is not told.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Denied;

/// The answer to a login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Login {
    Finished(Result<User, Denied>),
    /// The password is being checked. The front end gets
    /// [`Frontend::login_finished`](crate::frontend::Frontend::login_finished), unless the connection
    /// is closed before.
    Pending,
}

/// Checks credentials and permissions for every front end.
pub trait Access {
    /// Returns the user for these credentials at once. Logs each denial. Passwords need
    /// [`Access::log_in`], because their check can take long.
    fn authenticate(&self, peer: &Peer, credentials: Credentials<'_>) -> Result<User, Denied>;

    /// Like [`Access::authenticate`], but the answer can follow later. Simulations answer at once.
    fn log_in(&self, _session: SessionId, peer: &Peer, credentials: Credentials<'_>) -> Login {
        Login::Finished(self.authenticate(peer, credentials))
    }

    /// The user of a peer that sent no credentials; `None` if credentials are required. For
    /// protocols without a login. Logs nothing.
    fn anonymous(&self, peer: &Peer) -> Option<User>;

    /// Whether any user can sign requests. Otherwise an unauthenticated peer's large request need
    /// not be buffered to check its signature.
    fn has_signing_users(&self) -> bool;

    /// What the user may do in a namespace.
    fn namespace_access<'t>(&self, user: &User, names: TopologyScope<'t>) -> NamespaceAccess<'t>;
}

/// Decides what a connected user may do. Keeps recent decisions, so that a message costs no pattern,
/// until a user or a permission changes.
#[derive(Default)]
pub struct PermissionCache(RefCell<RecentDecisions>);

#[derive(Default)]
struct RecentDecisions {
    /// They are valid for this user in this namespace, and for this version of all permissions.
    basis: Option<(Arc<str>, NamespaceId, u64)>,
    has_full_access: bool,
    is_refused: bool,
    has_rules: bool,
    has_topic_permissions: bool,
    permitted: VecDeque<(Action, Box<str>)>,
}

impl PermissionCache {
    /// Whether the user may do this in the namespace of the connection.
    pub fn permits(
        &self,
        user: &User,
        action: Action,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> bool {
        let ruled = || match resource {
            Resource::Address(name) => {
                denies_topic(cx.names, &user.name, action, name).then_some(false)
            }
            Resource::Queue(_) | Resource::Group(_) => None,
        };
        self.permits_unless(ruled, user, action, resource, cx)
    }

    /// Whether the user may work in the namespace of the connection at all.
    pub fn admits(&self, user: &User, cx: &Context<'_>) -> bool {
        !self.recent(user, cx).is_refused
    }

    /// What the patterns permit, unless the user has access rules and `ruled` returns their decision.
    pub fn permits_unless(
        &self,
        ruled: impl FnOnce() -> Option<bool>,
        user: &User,
        action: Action,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> bool {
        let mut recent = self.recent(user, cx);
        if recent.has_full_access {
            return true;
        }
        if recent.has_rules
            && let Some(is_allowed) = ruled()
        {
            return is_allowed;
        }
        let name = resource.name();
        let mut permitted = recent.permitted.iter();
        if permitted.any(|(known, on)| *known == action && **on == *name) {
            return true;
        }
        let access = cx.access.namespace_access(user, cx.names);
        let is_permitted = access.permits(action, name);
        if is_permitted {
            if recent.permitted.len() == DECISIONS_MAX {
                recent.permitted.pop_front();
            }
            recent.permitted.push_back((action, name.into()));
        }
        is_permitted
    }

    /// Whether the user may use this key with an address whose keys are patterns.
    pub fn permits_key(
        &self,
        user: &User,
        action: Action,
        address: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> bool {
        if !self.recent(user, cx).has_topic_permissions {
            return true;
        }
        let permission = cx.names.topic_permission(&user.name, address);
        permission.is_none_or(|permission| permission.permits(action, key))
    }

    /// The decisions that are still valid.
    fn recent(&self, user: &User, cx: &Context<'_>) -> RefMut<'_, RecentDecisions> {
        let mut recent = self.0.borrow_mut();
        let (namespace, version) = (cx.names.namespace(), cx.topology.access_version());
        let is_valid = recent.basis.as_ref().is_some_and(|basis| {
            (basis.1, basis.2) == (namespace, version) && basis.0 == user.name
        });
        if !is_valid {
            let access = cx.access.namespace_access(user, cx.names);
            *recent = RecentDecisions {
                basis: Some((Arc::clone(&user.name), namespace, version)),
                has_full_access: matches!(access, NamespaceAccess::Full),
                is_refused: matches!(access, NamespaceAccess::Refused),
                has_rules: !access.rules().is_empty(),
                has_topic_permissions: cx.names.has_topic_permissions(&user.name),
                permitted: VecDeque::new(),
            };
        }
        recent
    }
}
