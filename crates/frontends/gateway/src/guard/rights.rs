//! The rights of one connection, by the name of an object.
//!
//! A user's permission holds in all protocols. Each family of protocols adds its original's rules.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use broker::topology::{RuledOperation, UserOrigin};
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};
use declarations::resource::Resource;
use declarations::rocketmq::acl_account::is_account;
use declarations::rocketmq::acl_decision::{
    by_patterns, decide, denies_topic, is_open_to_accounts, operations_of,
};
use declarations::rocketmq::topic::{CHECKED_OUT, HALF, SCHEDULE, TRACE as TRACE_TOPIC};
use formats::openwire::temporary::is_temporary_name;
use remoting::RequestCode;

use super::activemq::{ActivemqRights, AuthorizationEntry};
use super::mqtt::MqttRules;
use super::queues::{is_last_resort, is_shovel_queue};
use super::wanted_right::WantedRight;
use crate::access::{Action, NamespaceAccess, User, UserKind, VhostGrants};
use crate::frontend::Context;

/// Decisions that are kept for a connection.
const DECISIONS_MAX: usize = 16;
pub(super) const ACTIONS: [Action; 3] = [Action::Write, Action::Read, Action::Configure];

/// Whether the lists of a network connector let a destination cross its bridge.
pub type ConnectorLists = Arc<dyn Fn(&JmsObject<'_>) -> bool + Send + Sync>;

/// What a connection may do. It keeps recent decisions, so that a message costs no pattern, until a user or a
/// permission changes.
pub struct Rights {
    /// `None` before the login: nothing is permitted.
    user: Option<User>,
    pub(super) session: SessionId,
    pub(super) rules: ProtocolRules,
    summary: Cell<AccessSummary>,
    /// For the basis of `summary`. Most connections need none.
    matched: RefCell<Option<Box<MatchedRights>>>,
}

#[derive(Default)]
struct MatchedRights {
    permitted: VecDeque<(Action, Box<str>)>,
    grants: Option<VhostGrants>,
}

pub(super) enum ProtocolRules {
    Amqp,
    /// With ActiveMQ's authorization, if there is one.
    Jms(Option<ActivemqRights>),
    /// A broker that this one has dialled. The lists take the place of a permission.
    Connector(ConnectorLists),
    Mqtt(Box<MqttRules>),
    /// The entries of an ACL depend on the address of the client, and on the code of its request.
    Rocketmq {
        source: IpAddr,
        request: i32,
    },
}

#[derive(Clone, Copy, Default)]
struct AccessSummary {
    /// The summary is valid in this namespace, and for this version of all permissions.
    basis: Option<(NamespaceId, u64)>,
    is_unrestricted: bool,
    has_full_access: bool,
    is_refused: bool,
    has_rules: bool,
    is_account: bool,
    has_topic_permissions: bool,
}

impl Rights {
    /// The rights of a connection that has not logged in.
    pub fn none(session: SessionId) -> Rights {
        Rights::new(None, session, ProtocolRules::Amqp)
    }

    pub fn amqp(user: User, session: SessionId) -> Rights {
        Rights::new(Some(user), session, ProtocolRules::Amqp)
    }

    /// `entries` are those of ActiveMQ's authorization.
    pub fn jms(
        user: User,
        session: SessionId,
        entries: Option<Arc<[AuthorizationEntry]>>,
    ) -> Rights {
        let rules = ProtocolRules::Jms(entries.map(ActivemqRights::new));
        Rights::new(Some(user), session, rules)
    }

    /// The rights of the broker that the network connector `name` has dialled.
    pub fn connector(name: &str, session: SessionId, lists: ConnectorLists) -> Rights {
        let name = format!("network connector {name}").into();
        let user = User::new(name, UserKind::Connector, Box::default());
        Rights::new(Some(user), session, ProtocolRules::Connector(lists))
    }

    pub fn rocketmq(user: Option<User>, session: SessionId, source: IpAddr) -> Rights {
        let rules = ProtocolRules::Rocketmq { source, request: 0 };
        Rights::new(user, session, rules)
    }

    pub(super) fn new(user: Option<User>, session: SessionId, rules: ProtocolRules) -> Rights {
        Rights {
            user,
            session,
            rules,
            summary: Cell::default(),
            matched: RefCell::default(),
        }
    }

    /// In RocketMQ, each request can have another user.
    pub fn set_user(&mut self, user: Option<User>) {
        self.user = user;
        self.summary.take();
    }

    /// Replaces the user by a newer login of the same. Returns `false` for another user, and changes nothing then.
    #[must_use]
    pub fn renew(&mut self, user: User) -> bool {
        let is_same = |own: &User| (own.id(), own.kind) == (user.id(), user.kind);
        if !self.user().is_some_and(is_same) {
            return false;
        }
        self.set_user(Some(user));
        true
    }

    /// The following checks are for a RocketMQ request with this code.
    #[inline]
    pub fn set_request(&mut self, code: i32) {
        if let ProtocolRules::Rocketmq { request, .. } = &mut self.rules {
            *request = code;
        }
    }

    /// `None` before the login.
    #[inline]
    pub fn user(&self) -> Option<&User> {
        self.user.as_ref()
    }

    /// Whether the user may work in the namespace of the connection at all.
    pub fn is_admitted(&self, cx: &Context<'_>) -> bool {
        (self.decided(WantedRight::Vhost, cx)).unwrap_or_else(|| !self.summary(cx).is_refused)
    }

    /// Whether the user may do everything with the objects of the connection's namespace.
    #[inline]
    pub fn is_unrestricted(&self, cx: &Context<'_>) -> bool {
        self.summary(cx).is_unrestricted
    }

    /// Whether this is a RocketMQ client with an account of ACL 1.0.
    pub fn is_account(&self, cx: &Context<'_>) -> bool {
        let summary = self.summary(cx);
        matches!(self.rules, ProtocolRules::Rocketmq { .. })
            && summary.is_account
            && !summary.is_refused
    }

    /// Whether the current request is one that ACL 1.0 opens to this user.
    pub(super) fn is_open_request(&self, cx: &Context<'_>) -> bool {
        matches!(self.rules, ProtocolRules::Rocketmq { request, .. }
            if self.is_account(cx) && RequestCode::from_wire(request).is_some_and(is_open_to_accounts))
    }

    /// Whether the user may operate the server. So may a client without credentials, unless a user was created to
    /// limit such clients. So may an [exempt](User::exempt) one.
    pub fn is_administrator(&self, cx: &Context<'_>) -> bool {
        self.user().is_some_and(|user| match user.kind {
            UserKind::Connector => false,
            _ if user.is_exempt() => true,
            UserKind::Anonymous if cx.topology.user(user.id()).is_none() => true,
            UserKind::Stored | UserKind::Anonymous | UserKind::Outside => {
                user.is_administrator(cx.topology)
            }
        })
    }

    /// Whether a RocketMQ client may read the settings and the state of the broker. ACL 2.0 asks for `Get` on the
    /// cluster, which only an entry for `*` gives here. ACL 1.0 lets every account read them.
    pub fn may_inspect_broker(&self, cx: &Context<'_>) -> bool {
        let (Some(user), ProtocolRules::Rocketmq { source, .. }) = (self.user(), &self.rules)
        else {
            return false;
        };
        let by_entry = self.summary(cx).has_rules.then(|| {
            let rules = cx.names.access(user.id()).rules();
            let general = Vec::from_iter(rules.iter().filter(|it| it.kind.is_none()).cloned());
            let source = Some(*source).filter(|it| !it.is_unspecified());
            let (get, any) = ([RuledOperation::Inspect], Resource::Group(""));
            decide(&general, user.id(), &get, any, source, cx.names).map(|rule| rule.allows)
        });
        let by_kind = || self.is_account(cx) || self.is_unrestricted(cx) || self.is_observer(cx);
        self.is_administrator(cx) || by_entry.flatten().unwrap_or_else(by_kind)
    }

    /// Checks a right for a name in the namespace of the connection.
    #[inline]
    pub fn check(
        &self,
        action: Action,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        match self.permits(action, resource, cx) {
            true => Ok(()),
            false => Err(self.lacks(action, resource)),
        }
    }

    /// [`Rights::check`] without the reason, for lists.
    #[inline]
    pub fn permits(&self, action: Action, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        self.is_unrestricted(cx) || self.rules_permit(action, resource, cx)
    }

    /// Whether the user has any of the three rights. That is enough to learn that the object exists.
    fn may_know(&self, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        let mut actions = self.likeliest_first(resource, cx).into_iter();
        actions.any(|action| self.permits(action, resource, cx))
    }

    /// [`Rights::may_know`] with a reason.
    pub fn check_any(&self, resource: Resource<'_>, cx: &Context<'_>) -> Result<(), Forbidden> {
        match self.may_know(resource, cx) {
            true => Ok(()),
            false => Err(self.lacks(Action::Configure, resource)),
        }
    }

    /// Checks the topic permission for a routing or binding key.
    #[inline]
    pub fn check_key(
        &self,
        action: Action,
        address: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        if self.permits_key(action, address, key, cx) {
            return Ok(());
        }
        let (address, key) = (address.into(), key.into());
        Err(self.forbidden(action, ForbiddenObject::Key { address, key }))
    }

    #[inline]
    pub(super) fn has_topic_permissions(&self, cx: &Context<'_>) -> bool {
        self.summary(cx).has_topic_permissions
    }

    #[inline]
    pub(super) fn permits_key(
        &self,
        action: Action,
        address: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> bool {
        let user = self.user().filter(|_| self.has_topic_permissions(cx));
        if user.is_some_and(|user| !user.has_stored_rights()) {
            return self.outside_permits_key(action, address, key, cx);
        }
        let permission = user.and_then(|user| cx.names.topic_permission(user.id(), address));
        permission.is_none_or(|permission| match self.mqtt_rules() {
            Some(rules) => rules.permits_key(permission, action, key, cx),
            None => permission.permits(action, key),
        })
    }

    fn rules_permit(&self, action: Action, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        match (&self.rules, resource) {
            (ProtocolRules::Amqp | ProtocolRules::Jms(None) | ProtocolRules::Mqtt(_), _) => {
                self.permission_permits(action, resource, cx)
            }
            (ProtocolRules::Jms(Some(_)) | ProtocolRules::Connector(_), Resource::Queue(name)) => {
                self.permits_jms(action, &JmsObject::Queue(name), cx)
            }
            // No entry and no list can name an exchange.
            (
                ProtocolRules::Jms(Some(_)) | ProtocolRules::Connector(_),
                Resource::Address(_) | Resource::Group(_),
            ) => false,
            (ProtocolRules::Rocketmq { request, .. }, _) => {
                let operations = operations_of(RequestCode::from_wire(*request), action);
                self.acl_permits(operations, action, resource, cx)
            }
        }
    }

    /// The entries of the ACL that match decide, else the patterns.
    pub(super) fn acl_permits(
        &self,
        operations: &[RuledOperation],
        action: Action,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> bool {
        let (Some(user), ProtocolRules::Rocketmq { source, request }) = (self.user(), &self.rules)
        else {
            return false;
        };
        let is_open = action == Action::Read && self.is_open_request(cx);
        let operations = if is_open {
            // An account has no such entry, unless `createAcl` has added one.
            &[RuledOperation::Inspect][..]
        } else if *request == RequestCode::UpdateConsumerOffset.to_wire() && self.is_account(cx) {
            // An admin has `Update` for all names, but ACL 1.0 asks its lists.
            &[RuledOperation::Consume][..]
        } else {
            operations
        };
        let rule = self.summary(cx).has_rules.then(|| {
            let rules = cx.names.access(user.id()).rules();
            // A proxy has not proved its client's address.
            let source = Some(*source).filter(|it| !it.is_unspecified());
            decide(rules, user.id(), operations, resource, source, cx.names)
        });
        if is_open && !self.reveals_other_topics(action, resource, cx) {
            return rule.flatten().is_none_or(|rule| rule.allows);
        }
        // As in Apache 4, every client may send traces, unless an entry names their topic.
        if (action, resource) == (Action::Write, Resource::Address(TRACE_TOPIC)) {
            let rule = rule.flatten();
            return rule.is_none_or(|rule| rule.allows || rule.is_prefix);
        }
        if self.reveals_other_topics(action, resource, cx) {
            return rule.flatten().is_some_and(|it| it.allows && !it.is_prefix);
        }
        let (action, resource) = by_patterns(action, resource);
        match rule.flatten() {
            Some(rule) => rule.allows,
            None => self.pattern_permits(action, resource, cx),
        }
    }

    /// The topics of delay levels and of transactions have the messages of all topics, so a pattern or a prefix opens
    /// only their figures.
    fn reveals_other_topics(
        &self,
        action: Action,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> bool {
        const FIGURES: [RequestCode; 9] = [
            RequestCode::GetTopicStatsInfo,
            RequestCode::GetMaxOffset,
            RequestCode::GetMinOffset,
            RequestCode::GetEarliestMsgStoreTime,
            RequestCode::SearchOffsetByTimestamp,
            RequestCode::GetConsumeStats,
            RequestCode::QueryConsumeTimeSpan,
            RequestCode::QueryTopicConsumeByWho,
            RequestCode::ViewBrokerStatsData,
        ];
        let is_figure = |request| FIGURES.iter().any(|code| code.to_wire() == request);
        matches!(
            (action, resource),
            (
                Action::Read,
                Resource::Address(SCHEDULE | HALF | CHECKED_OUT)
            )
        ) && !matches!(self.rules, ProtocolRules::Rocketmq { request, .. } if is_figure(request))
            && !self.is_administrator(cx)
    }

    /// What holds outside RocketMQ: the patterns, unless an entry of the ACL denies a topic.
    pub(super) fn permission_permits(
        &self,
        action: Action,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> bool {
        let is_denied = match (self.user(), resource) {
            (Some(user), Resource::Address(name)) if self.summary(cx).has_rules => {
                denies_topic(cx.names, user.id(), action, name)
            }
            _ => false,
        };
        !is_denied
            && !self.reveals_other_topics(action, resource, cx)
            && (action == Action::Write || !self.is_topic_of_another_connection(resource, cx))
            && self.pattern_permits(action, resource, cx)
            && (!is_shovel_queue(resource) || self.opens_shovel_queues(action, cx))
            && (!is_last_resort(resource) || self.permits_everything(action, cx))
            && !matches!((action, resource), (Action::Read, Resource::Queue(name)) if self.hides_queue(name, cx))
    }

    /// The name of a temporary topic has its client's host name, which a pattern can match by chance.
    fn is_topic_of_another_connection(&self, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        let owner = |name| cx.names.address(name).and_then(|it| it.spec.owner);
        matches!(resource, Resource::Address(name)
            if is_temporary_name(name) && owner(name).is_some_and(|it| it != self.session))
    }

    fn pattern_permits(&self, action: Action, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        if let Some(is_permitted) = self.decided(WantedRight::on(action, resource), cx) {
            return is_permitted;
        }
        let (summary, name) = (self.summary(cx), resource.name());
        let Some(user) = self
            .user()
            .filter(|_| !summary.has_full_access && !summary.is_refused)
        else {
            return summary.has_full_access;
        };
        let mut matched = self.matched.borrow_mut();
        let MatchedRights { permitted, grants } = &mut **matched.get_or_insert_default();
        if (permitted.iter()).any(|(known, on)| *known == action && **on == *name) {
            return true;
        }
        let is_permitted = match grants {
            Some(grants) => grants.permit(action, name),
            None => (cx.access.namespace_access(user, cx.names)).permits(action, name),
        };
        if is_permitted {
            if permitted.len() == DECISIONS_MAX {
                permitted.pop_front();
            }
            permitted.push_back((action, name.into()));
        }
        is_permitted
    }

    /// What the grants of the user say; `false` if it has none.
    pub(super) fn granted(&self, cx: &Context<'_>, ask: impl FnOnce(&VhostGrants) -> bool) -> bool {
        self.summary(cx);
        let matched = self.matched.borrow();
        (matched.as_ref().and_then(|it| it.grants.as_ref())).is_some_and(ask)
    }

    /// ActiveMQ's authorization with the groups that the user has now.
    pub(super) fn current_entries(&self, cx: &Context<'_>) -> Option<&ActivemqRights> {
        let entries = self.entries()?;
        self.summary(cx);
        Some(entries)
    }

    #[inline]
    fn summary(&self, cx: &Context<'_>) -> AccessSummary {
        let basis = Some((cx.names.namespace(), cx.topology.access_version()));
        let summary = self.summary.get();
        match summary.basis == basis {
            true => summary,
            false => self.summarize(basis, cx),
        }
    }

    #[cold]
    fn summarize(&self, basis: Option<(NamespaceId, u64)>, cx: &Context<'_>) -> AccessSummary {
        let grants = self.grants_in(cx);
        let user = self.user().filter(|user| user.kind != UserKind::Connector);
        let mut summary = match (&grants, user) {
            (Some(grants), _) => AccessSummary {
                has_full_access: ACTIONS.into_iter().all(|it| grants.permit_every_name(it)),
                is_refused: !grants.admit(),
                has_topic_permissions: grants.limit_keys(),
                ..AccessSummary::default()
            },
            (None, Some(user)) if user.has_stored_rights() => {
                let access = cx.access.namespace_access(user, cx.names);
                let has_full_access = match access {
                    // Such a permission is what an entry without `permissions` gives.
                    NamespaceAccess::Limited(permission) => {
                        let origin = cx.topology.user(user.id()).map(|it| it.origin);
                        origin == Some(UserOrigin::Configuration)
                            && permission.spec.permits_everything()
                    }
                    NamespaceAccess::Full => true,
                    NamespaceAccess::Refused => false,
                };
                AccessSummary {
                    has_full_access,
                    is_refused: matches!(access, NamespaceAccess::Refused),
                    has_rules: !access.rules().is_empty(),
                    is_account: cx.topology.user(user.id()).is_some_and(|it| is_account(it)),
                    has_topic_permissions: cx.names.has_topic_permissions(user.id()),
                    ..AccessSummary::default()
                }
            }
            // Only the decisions of its backend permit something.
            (None, user) => AccessSummary {
                is_refused: true,
                has_topic_permissions: user.is_some(),
                ..AccessSummary::default()
            },
        };
        if let Some(entries) = self.entries() {
            let stored = user.filter(|it| it.kind == UserKind::Stored && it.backend().is_none());
            let spec = stored.and_then(|user| cx.topology.user(user.id()));
            entries.set_stored_tags(spec.map(|spec| &*spec.tags));
        }
        let has_own_rules = self.has_entries() || self.is_connector();
        summary.basis = basis;
        summary.is_unrestricted =
            summary.has_full_access && !summary.has_topic_permissions && !has_own_rules;
        self.summary.set(summary);
        self.matched.replace(grants.map(|grants| {
            Box::new(MatchedRights {
                grants: Some(grants),
                ..MatchedRights::default()
            })
        }));
        summary
    }

    /// RocketMQ names the group where its right counts for a topic.
    #[cold]
    pub(super) fn lacks(&self, action: Action, resource: Resource<'_>) -> Forbidden {
        let (action, resource) = match self.rules {
            ProtocolRules::Rocketmq { .. } => by_patterns(action, resource),
            ProtocolRules::Amqp
            | ProtocolRules::Jms(_)
            | ProtocolRules::Connector(_)
            | ProtocolRules::Mqtt(_) => (action, resource),
        };
        self.forbidden(action, resource.into())
    }

    #[cold]
    pub(super) fn forbidden(&self, action: Action, object: ForbiddenObject) -> Forbidden {
        let user = self.user().map(|user| user.name().into());
        Forbidden {
            user: user.unwrap_or_default(),
            action,
            object,
        }
    }
}
