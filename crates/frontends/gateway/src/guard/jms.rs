//! Rights for the destinations of JMS and STOMP.
//!
//! A queue is a queue, and a topic is a key of `amq.topic`. ActiveMQ's authorization applies in addition.

use broker::id::SessionId;
use declarations::activemq::destination::pattern as topic_pattern;
use declarations::activemq::names::TOPICS;
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};
use declarations::resource::Resource;
use formats::openwire::temporary::is_temporary_name;

use super::activemq::ActivemqRights;
use super::queues::is_last_resort;
use super::rights::ProtocolRules;
use super::{Rights, Waiver};
use crate::access::Action;
use crate::frontend::{Context, Protocol, ProtocolFamily};

impl Rights {
    /// Whether the user has a right for a destination.
    #[inline]
    pub fn permits_jms(&self, action: Action, object: &JmsObject<'_>, cx: &Context<'_>) -> bool {
        self.is_unrestricted(cx) || self.jms_rules_permit(action, object, cx)
    }

    /// What ActiveMQ's authorization alone says. It is asked earlier than the permission, as in ActiveMQ, and also
    /// about advisory topics.
    pub fn entries_permit(&self, action: Action, object: &JmsObject<'_>, cx: &Context<'_>) -> bool {
        match (self.current_entries(cx), self.user()) {
            (Some(entries), Some(user)) => entries.permit(user, action, object),
            _ => true,
        }
    }

    /// Whether ActiveMQ's authorization applies.
    #[inline]
    pub fn has_entries(&self) -> bool {
        self.entries().is_some()
    }

    #[inline]
    pub(super) fn entries(&self) -> Option<&ActivemqRights> {
        match &self.rules {
            ProtocolRules::Jms(entries) => entries.as_ref(),
            ProtocolRules::Mqtt(rules) => rules.entries.as_ref(),
            ProtocolRules::Amqp | ProtocolRules::Connector(_) | ProtocolRules::Rocketmq { .. } => {
                None
            }
        }
    }

    pub(super) fn check_jms(
        &self,
        action: Action,
        object: &JmsObject<'_>,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        if self.permits_jms(action, object, cx) {
            return Ok(());
        }
        let keyed = |address: &str, key: &str| ForbiddenObject::Key {
            address: address.into(),
            key: key.into(),
        };
        let object = match object {
            JmsObject::Queue(name) | JmsObject::TemporaryQueue(name) => {
                Resource::Queue(name).into()
            }
            JmsObject::TemporaryTopic(name) => Resource::Address(name).into(),
            JmsObject::Topic(name) => keyed(TOPICS, name),
            JmsObject::Exchange { name, key } => keyed(name, key),
        };
        Err(self.forbidden(action, object))
    }

    /// Whether the connection names topics and temporary destinations.
    #[inline]
    pub(super) fn is_jms(&self) -> bool {
        match self.rules {
            ProtocolRules::Jms(_) | ProtocolRules::Connector(_) => true,
            ProtocolRules::Amqp | ProtocolRules::Mqtt(_) | ProtocolRules::Rocketmq { .. } => false,
        }
    }

    /// The waiver for a queue or address with this name and owner, if it is a temporary destination. An exclusive
    /// queue of another kind is none.
    pub(super) fn temporary_waiver(&self, name: &str, owner: Option<SessionId>) -> Option<Waiver> {
        let family = owner.and_then(Protocol::of).map(Protocol::family);
        let is_temporary =
            self.is_jms() && is_temporary_name(name) && family == Some(ProtocolFamily::Activemq);
        is_temporary.then_some(Waiver::TemporaryDestination {
            is_own: owner == Some(self.session),
        })
    }

    fn jms_rules_permit(&self, action: Action, object: &JmsObject<'_>, cx: &Context<'_>) -> bool {
        let (resource, owner) = match *object {
            JmsObject::TemporaryQueue(name) => {
                let queue = cx.names.queue(name);
                (Resource::Queue(name), queue.map(|it| it.spec.owner))
            }
            JmsObject::TemporaryTopic(name) => {
                let address = cx.names.address(name);
                (Resource::Address(name), address.map(|it| it.spec.owner))
            }
            JmsObject::Queue(_) | JmsObject::Topic(_) | JmsObject::Exchange { .. } => {
                let is_shared = matches!(*object, JmsObject::Queue(name) if is_last_resort(Resource::Queue(name)));
                return self.own_rules_permit(action, object, cx)
                    && (self.is_connector() && !is_shared
                        || self.jms_permission_permits(action, object, cx));
            }
        };
        // One that does not exist would be the connection's own.
        let owner = owner.unwrap_or(Some(self.session));
        match self.temporary_waiver(resource.name(), owner) {
            Some(Waiver::TemporaryDestination { is_own }) if is_own || action == Action::Write => {
                self.is_entitled(cx) && self.own_rules_permit(action, object, cx)
            }
            Some(_) | None => !self.has_entries() && self.permission_permits(action, resource, cx),
        }
    }

    /// Whether the connection may use what needs no permission: its user must still be admitted.
    pub(super) fn is_entitled(&self, cx: &Context<'_>) -> bool {
        self.is_connector() || self.is_admitted(cx)
    }

    pub(super) fn is_connector(&self) -> bool {
        matches!(self.rules, ProtocolRules::Connector(_))
    }

    fn own_rules_permit(&self, action: Action, object: &JmsObject<'_>, cx: &Context<'_>) -> bool {
        match &self.rules {
            ProtocolRules::Connector(lists) => lists(object),
            ProtocolRules::Amqp
            | ProtocolRules::Jms(_)
            | ProtocolRules::Mqtt(_)
            | ProtocolRules::Rocketmq { .. } => self.entries_permit(action, object, cx),
        }
    }

    fn jms_permission_permits(
        &self,
        action: Action,
        object: &JmsObject<'_>,
        cx: &Context<'_>,
    ) -> bool {
        let keyed = |address: &str, key: &str| {
            self.permission_permits(action, Resource::Address(address), cx)
                && self.permits_key(action, address, key, cx)
        };
        match object {
            JmsObject::Queue(name) => {
                self.permission_permits(action, Resource::Queue(name), cx)
                    && (action != Action::Read || !self.has_hidden_topics(name, cx))
            }
            JmsObject::Topic(name) if action == Action::Read && self.has_topic_permissions(cx) => {
                keyed(TOPICS, &topic_pattern(name))
            }
            JmsObject::Topic(name) => keyed(TOPICS, name),
            JmsObject::Exchange { name, key } => keyed(name, key),
            JmsObject::TemporaryQueue(_) | JmsObject::TemporaryTopic(_) => false,
        }
    }
}
