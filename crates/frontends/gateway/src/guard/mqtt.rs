//! Rights for the topics and sessions of MQTT.
//!
//! A topic is a key of one exchange, and a session is a queue, with RabbitMQ's permissions on both. ActiveMQ's
//! authorization applies to the topics in addition.
//!
//! The rights to configure and to read the filters are both needed because, under ActiveMQ's authorization, every
//! user has RabbitMQ's permissions. As in both originals, a client id is enough to end a connection whose session has
//! no queue.
//!
//! Invariants:
//! - A client id proves nothing. The session of another user also needs the rights to configure it, and to read
//!   all its filters.
//! - Whoever sets the expiry of a session can end it, and needs the right to configure it.
//! - The queue of a shared subscription needs only the right for its filter: see [`Waiver::SharedSubscription`].
//!
//! [`Waiver::SharedSubscription`]: super::Waiver::SharedSubscription

use std::cell::RefCell;
use std::sync::Arc;

use broker::id::SessionId;
use broker::topology::{BindingTarget, Queue, TopicPermission, TopologyChange};
use broker::work::cost;
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};
use declarations::mqtt_queues::{
    MqttQueue, is_membership_key, session_queue, transient_session_queue,
};
use declarations::resource::Resource;
use formats::mqtt::topics::TopicMapping;

use super::activemq::{ActivemqRights, AuthorizationEntry};
use super::rights::ProtocolRules;
use super::{Rights, SendPermit};
use crate::access::{Action, CLIENT_ID_VARIABLE, User};
use crate::frontend::Context;

/// What the rights of an MQTT client depend on, besides its user.
pub struct MqttIdentity {
    pub client_id: Box<str>,
    /// How its topics become keys. The values of variables in topic permissions are spelled the same way.
    pub mapping: TopicMapping,
    /// The address that has the topics as keys.
    pub exchange: Arc<str>,
}

/// What a CONNECT does with the session that its client id has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MqttSessionUse {
    Resume,
    /// It ends with the connection.
    ResumeAndEnd,
    Discard,
}

pub(super) struct MqttRules {
    identity: MqttIdentity,
    pub entries: Option<ActivemqRights>,
    expanded: RefCell<Option<ExpandedPermission>>,
}

/// A topic permission for one client id.
struct ExpandedPermission {
    of_user: Arc<TopicPermission>,
    /// `None` if its variables have their usual values. Such clients share the compiled patterns of their user.
    of_client: Option<Box<TopicPermission>>,
}

impl MqttRules {
    pub fn permits_key(
        &self,
        permission: &Arc<TopicPermission>,
        action: Action,
        key: &str,
        cx: &Context<'_>,
    ) -> bool {
        let mut expanded = self.expanded.borrow_mut();
        expanded.take_if(|it| !Arc::ptr_eq(&it.of_user, permission));
        let expanded = expanded.get_or_insert_with(|| ExpandedPermission {
            of_user: Arc::clone(permission),
            of_client: self.expand(permission, cx).map(Box::new),
        });
        let permission = expanded.of_client.as_deref().unwrap_or(permission);
        permission.permits(action, key)
    }

    #[cold]
    fn expand(&self, permission: &TopicPermission, cx: &Context<'_>) -> Option<TopicPermission> {
        let vhost: &str = cx.topology.namespace_name(permission.spec.namespace);
        let names = [&*permission.spec.user, vhost, &*self.identity.client_id];
        let [user, host, client] = names.map(|name| self.identity.mapping.name_in_key(name));
        let differs = permission.has_variable(CLIENT_ID_VARIABLE)
            || permission.has_variable(TopicPermission::USER_VARIABLE) && user != names[0]
            || permission.has_variable(TopicPermission::NAMESPACE_VARIABLE) && host != vhost;
        let variables = [
            (TopicPermission::USER_VARIABLE, user.as_str()),
            (TopicPermission::NAMESPACE_VARIABLE, host.as_str()),
            (CLIENT_ID_VARIABLE, client.as_str()),
        ];
        differs.then(|| permission.with_variables(&variables))
    }

    /// The client id, and how its topics become keys.
    pub fn device(&self) -> (&str, TopicMapping) {
        (&self.identity.client_id, self.identity.mapping)
    }
}

impl Rights {
    /// `entries` are those of ActiveMQ's authorization.
    pub fn mqtt(
        user: User,
        session: SessionId,
        identity: MqttIdentity,
        entries: Option<Arc<[AuthorizationEntry]>>,
    ) -> Rights {
        let rules = MqttRules {
            identity,
            entries: entries.map(ActivemqRights::new),
            expanded: RefCell::default(),
        };
        Rights::new(Some(user), session, ProtocolRules::Mqtt(Box::new(rules)))
    }

    /// Checks the rights for the session of the client id, if it has a queue.
    pub fn check_session(&self, wanted: MqttSessionUse, cx: &Context<'_>) -> Result<(), Forbidden> {
        let name = session_queue(&self.mqtt_identity()?.client_id);
        let Some(queue) = cx.names.queue(&name) else {
            return Ok(());
        };
        let actions: &[Action] = match wanted {
            // A migrated session has no recorded user.
            MqttSessionUse::Resume
                if queue.spec.declared_by.is_none() || self.has_declared(queue) =>
            {
                &[Action::Read]
            }
            MqttSessionUse::Resume | MqttSessionUse::ResumeAndEnd => {
                &[Action::Read, Action::Configure]
            }
            MqttSessionUse::Discard => &[Action::Configure],
        };
        let mut actions = actions.iter();
        actions.try_for_each(|action| self.check_queue(*action, queue, cx))
    }

    fn has_declared(&self, queue: &Queue) -> bool {
        self.user().map(User::id) == queue.spec.declared_by.as_ref()
    }

    /// Whether the user may create and consume the queue of its session. RabbitMQ demands that only of subscribers.
    pub fn may_keep_session(&self, cx: &Context<'_>) -> bool {
        self.check_own_session(&[Action::Configure, Action::Read], cx)
            .is_ok()
    }

    /// For a message or a will with this key.
    #[inline]
    pub fn permit_mqtt_publish(
        &self,
        key: &str,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        let exchange = &self.mqtt_identity()?.exchange;
        if !self.is_unrestricted(cx) {
            self.check_mqtt_topic(Action::Write, exchange, key, cx)?;
        }
        Ok(self.send_permit(exchange, Some(key), cx))
    }

    /// Checks all that a subscription with this binding key needs, also a shared one.
    pub fn check_filter(&self, key: &str, cx: &Context<'_>) -> Result<(), Forbidden> {
        if self.is_unrestricted(cx) {
            return Ok(());
        }
        let identity = self.mqtt_identity()?;
        let name = session_queue(&identity.client_id);
        let actions: &[Action] = match cx.names.queue(&name) {
            Some(_) => &[Action::Write, Action::Read],
            None => &[Action::Configure, Action::Write, Action::Read],
        };
        self.check_own_session(actions, cx)?;
        self.check_mqtt_topic(Action::Read, &identity.exchange, key, cx)
    }

    /// Whether [`Rights::may_receive_mqtt`] can refuse a message.
    #[inline]
    pub fn filters_deliveries(&self, cx: &Context<'_>) -> bool {
        self.filters_topics(cx) || self.has_entries()
    }

    /// Whether a subscriber with these binding keys may get a message with `key`, as in [`Rights::may_receive`].
    pub fn may_receive_mqtt<'k>(
        &self,
        keys: impl Iterator<Item = &'k str>,
        key: &str,
        cx: &Context<'_>,
    ) -> bool {
        self.mqtt_identity().is_ok_and(|identity| {
            self.entries_permit(Action::Read, &JmsObject::Topic(key), cx)
                && self.may_receive_from(&identity.exchange, keys, key, cx)
        })
    }

    #[inline]
    pub(super) fn mqtt_rules(&self) -> Option<&MqttRules> {
        match &self.rules {
            ProtocolRules::Mqtt(rules) => Some(rules),
            ProtocolRules::Amqp
            | ProtocolRules::Jms(_)
            | ProtocolRules::Connector(_)
            | ProtocolRules::Rocketmq { .. } => None,
        }
    }

    #[inline]
    fn mqtt_identity(&self) -> Result<&MqttIdentity, Forbidden> {
        let identity = self.mqtt_rules().map(|rules| &rules.identity);
        identity.ok_or_else(|| self.forbidden(Action::Configure, ForbiddenObject::Server))
    }

    /// `None` unless an MQTT client names a queue of MQTT.
    pub(super) fn mqtt_queue(&self, name: &str) -> Option<MqttQueue> {
        self.mqtt_rules().and_then(|_| MqttQueue::of(name))
    }

    /// `None` if the rules of all protocols decide.
    pub(super) fn check_mqtt_change(
        &self,
        change: &TopologyChange,
        cx: &Context<'_>,
    ) -> Option<Result<(), Forbidden>> {
        use broker::topology::BindingTargetName::Queue as ToQueue;
        let by_name = |action, name: &str| match self.mqtt_queue(name)? {
            MqttQueue::Session => Some(self.check_session_name(action, name, cx)),
            MqttQueue::Shared if self.is_entitled(cx) => Some(Ok(())),
            MqttQueue::Shared => Some(Err(self.lacks(action, Resource::Queue(name)))),
        };
        match change {
            TopologyChange::DeclareQueue(spec) if spec.options.dead_letter.is_none() => {
                by_name(Action::Configure, &spec.name)
            }
            TopologyChange::Bind {
                source,
                target: ToQueue(name),
                key,
                ..
            } => by_name(Action::Write, name)
                .map(|checked| checked.and_then(|()| self.check_mqtt_binding(source, key, cx))),
            // A client can end a subscription whose right it has lost.
            TopologyChange::Unbind {
                target: ToQueue(name),
                ..
            } if self.mqtt_queue(name) == Some(MqttQueue::Session) => by_name(Action::Write, name),
            _ => None,
        }
    }

    pub(super) fn check_session_queue(
        &self,
        action: Action,
        queue: &Queue,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        let name = &*queue.spec.name;
        self.check_session_name(action, name, cx)?;
        let is_own = self.has_declared(queue);
        // With ActiveMQ's authorization, all users have all permissions, so these protect nothing.
        let needs_filters = action == Action::Read || self.has_entries();
        match is_own || !needs_filters || self.may_read_filters(queue, cx) {
            true => Ok(()),
            false => Err(self.lacks(action, Resource::Queue(name))),
        }
    }

    pub(super) fn may_read_filters(&self, queue: &Queue, cx: &Context<'_>) -> bool {
        if self.is_unrestricted(cx) {
            return true;
        }
        let bindings = cx.topology.bindings_to(BindingTarget::Queue(queue.id));
        bindings.iter().all(|binding| {
            let steps = cost::FILTER_STEP * binding.spec.key.len() as u64;
            cx.topology.work().charge(cost::FILTER + steps);
            let source = cx.topology.address_by_id(binding.spec.source);
            source.is_none_or(|source| {
                self.check_mqtt_binding(&source.spec.name, &binding.spec.key, cx)
                    .is_ok()
            })
        })
    }

    fn check_own_session(&self, actions: &[Action], cx: &Context<'_>) -> Result<(), Forbidden> {
        let name = session_queue(&self.mqtt_identity()?.client_id);
        let mut actions = actions.iter();
        actions.try_for_each(|action| self.check_session_name(*action, &name, cx))
    }

    /// One queue takes the place of RabbitMQ's two, so the permission for either counts.
    fn check_session_name(
        &self,
        action: Action,
        name: &str,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        let permits = |name: &str| self.permits(action, Resource::Queue(name), cx);
        match permits(name) || transient_session_queue(name).is_some_and(|it| permits(&it)) {
            true => Ok(()),
            false => Err(self.lacks(action, Resource::Queue(name))),
        }
    }

    /// A membership stands for no topic. The binding of the shared queue has its filter.
    fn check_mqtt_binding(
        &self,
        exchange: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        match is_membership_key(key) {
            true => self.check(Action::Read, Resource::Address(exchange), cx),
            false => self.check_mqtt_topic(Action::Read, exchange, key, cx),
        }
    }

    fn check_mqtt_topic(
        &self,
        action: Action,
        exchange: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        self.check(action, Resource::Address(exchange), cx)?;
        self.check_key(action, exchange, key, cx)?;
        if self.entries_permit(action, &JmsObject::Topic(key), cx) {
            return Ok(());
        }
        let (address, key) = (exchange.into(), key.into());
        Err(self.forbidden(action, ForbiddenObject::Key { address, key }))
    }
}
