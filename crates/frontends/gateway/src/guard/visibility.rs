//! What a user may learn from lists, advisories and deliveries that no command of its own has named.

use broker::topology::RuledOperation;
use declarations::activemq::names::TOPICS;
use declarations::activemq::object::JmsObject;
use declarations::activemq::wildcard;
use declarations::forbidden::Forbidden;
use declarations::resource::Resource;
use declarations::rocketmq::acl_decision::by_patterns;

use super::rights::ProtocolRules;
use super::{Rights, named_wildcard};
use crate::access::Action;
use crate::frontend::Context;

/// The tags whose users see the connections of all users, as in RabbitMQ.
const OBSERVER_TAGS: [&str; 2] = ["administrator", "monitoring"];

impl Rights {
    /// Whether RocketMQ's lists show a topic or group: any right for it is enough.
    pub fn may_list(&self, resource: Resource<'_>, cx: &Context<'_>) -> bool {
        use RuledOperation::{Consume, Create, Delete, Inspect, List, Publish, Update};
        let (_, owner) = by_patterns(Action::Read, resource);
        let needs = [
            (Action::Read, &[Consume][..]),
            (Action::Read, &[Inspect, List]),
            (Action::Write, &[Publish]),
            (Action::Configure, &[Create, Update, Delete]),
        ];
        let may_use = |resource| {
            let mut needs = needs.into_iter();
            needs.any(|(action, operations)| self.acl_permits(operations, action, resource, cx))
        };
        self.is_unrestricted(cx) || may_use(resource) || (owner != resource && may_use(owner))
    }

    /// [`Rights::may_list`] with a reason.
    pub fn check_listed(&self, resource: Resource<'_>, cx: &Context<'_>) -> Result<(), Forbidden> {
        match self.may_list(resource, cx) {
            true => Ok(()),
            false => Err(self.lacks(Action::Read, resource)),
        }
    }

    /// Whether the user may learn of the connections of the user with the id `other`. With ActiveMQ's authorization,
    /// the right for the advisory topic decides.
    pub fn may_see_clients_of(&self, other: &str, cx: &Context<'_>) -> bool {
        self.user().is_some_and(|user| {
            **user.id() == *other
                || user.tags.iter().any(|tag| OBSERVER_TAGS.contains(&&**tag))
                || self.has_entries()
                || self.is_unrestricted(cx)
                || self.is_open_request(cx)
        })
    }

    /// Whether the user may learn of sums over all virtual hosts: it may monitor the server, or there is only its own.
    pub fn may_see_totals(&self, cx: &Context<'_>) -> bool {
        self.user().is_some() && (cx.topology.namespace_count() == 1 || self.is_observer(cx))
    }

    /// Whether the user has one of the [`OBSERVER_TAGS`].
    pub(super) fn is_observer(&self, cx: &Context<'_>) -> bool {
        let Some(user) = self.user() else {
            return false;
        };
        // A stored user can lose a tag while it is connected.
        let stored = cx
            .topology
            .user(user.id())
            .filter(|_| user.backend().is_none());
        let has_tag = |tag: &str| match stored {
            Some(stored) => stored.tags.iter().any(|own| **own == *tag),
            None => user.has_tag(tag),
        };
        OBSERVER_TAGS.into_iter().any(has_tag)
    }

    /// Whether another broker may learn of the consumers of a destination. It forwards messages only to those that it
    /// knows, so the right to write is enough. For a wildcard, the right to write to a part of it.
    pub fn may_learn_demand(&self, object: &JmsObject<'_>, cx: &Context<'_>) -> bool {
        let may_write_part = || match *object {
            JmsObject::Queue(name) if wildcard::is_wildcard(name) => {
                let names = cx.names.queues().map(|queue| &*queue.spec.name);
                let mut names = names.filter(|queue| wildcard::matches(name, queue));
                names.any(|queue| self.permits_jms(Action::Write, &JmsObject::Queue(queue), cx))
            }
            JmsObject::Topic(name) if wildcard::is_wildcard(name) => {
                self.permission_permits(Action::Write, Resource::Address(TOPICS), cx)
                    && match (&self.rules, self.user()) {
                        (ProtocolRules::Jms(Some(entries)), Some(user)) => {
                            entries.permit_a_topic_of(user, Action::Write, name)
                        }
                        _ => true,
                    }
            }
            _ => false,
        };
        // The lists of a connector are applied to the messages that come.
        self.is_connector()
            || self.permits_jms(Action::Write, object, cx)
            || self.permits_jms(Action::Read, object, cx)
            || may_write_part()
    }

    /// Whether a subscriber with these binding keys may get a message of `topic`.
    ///
    /// A topic permission is matched against the key of a binding, so `^(?!secret)` permits `#`. Each message of a
    /// wildcard then needs the right for its own topic, unless the permission names that wildcard.
    /// A backend that is asked has decided about the wildcard itself, as in RabbitMQ: a delivery cannot wait for it.
    pub fn may_receive(&self, keys: &[String], topic: &str, cx: &Context<'_>) -> bool {
        self.may_receive_from(TOPICS, keys.iter().map(String::as_str), topic, cx)
    }

    pub(super) fn may_receive_from<'k>(
        &self,
        address: &str,
        mut keys: impl Iterator<Item = &'k str>,
        topic: &str,
        cx: &Context<'_>,
    ) -> bool {
        let may_read = |key: &str| self.permits_key(Action::Read, address, key, cx);
        self.is_asked()
            || may_read(topic)
            || keys.any(|key| key == topic || named_wildcard::opens(key, topic, may_read))
    }

    /// Whether [`Rights::may_receive`] can refuse a message.
    #[inline]
    pub fn filters_topics(&self, cx: &Context<'_>) -> bool {
        self.has_topic_permissions(cx) && !self.is_asked()
    }
}
