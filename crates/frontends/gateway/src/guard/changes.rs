//! The rights that each change of the topology needs.

use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::{NamespaceId, Token};
use broker::topology::{
    AddressSpec, BindingTargetName, Pattern, QueueSpec, Router, TopologyChange, covers_pattern,
};
use declarations::activemq::names::{SubscriptionQueue, TOPICS};
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};
use declarations::mqtt_queues::MqttQueue;
use declarations::resource::Resource;
use declarations::rocketmq::acl_decision::by_patterns;

use super::{Exception, PermittedCommand, Rights, StoredRights, Waiver};
use crate::access::{Action, NamespaceAccess};
use crate::frontend::Context;

/// The proof for a change that waits for its turn, and is worked out only then.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChangePermit {
    scope: ChangeScope,
    /// The user in whose shares new objects count.
    creator: Option<Arc<str>>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum ChangeScope {
    /// With the parameters that hold its settings.
    Topic(Box<str>),
    Group(Box<str>),
    /// Users, permissions and parameters.
    Server,
    Exception(Exception),
}

impl ChangePermit {
    pub(super) fn of_exception(exception: Exception) -> ChangePermit {
        ChangePermit {
            scope: ChangeScope::Exception(exception),
            creator: None,
        }
    }

    /// # Panics
    /// If the change is that of another object.
    pub fn command(
        &self,
        token: Token,
        namespace: NamespaceId,
        change: TopologyChange,
    ) -> PermittedCommand {
        use TopologyChange as Change;
        let is_covered = match (&self.scope, &change) {
            (ChangeScope::Exception(exception), _) => {
                return exception.permit(Command::change(token, namespace, change));
            }
            (_, Change::SetParameter { .. } | Change::DeleteParameter { .. }) => true,
            (ChangeScope::Topic(topic), Change::DeleteAddress { name, .. }) => **topic == **name,
            (
                ChangeScope::Topic(topic),
                Change::DeclareAddress(spec) | Change::EditPartitions { spec, .. },
            ) => **topic == *spec.name,
            (ChangeScope::Group(group), Change::SetGroup(spec)) => **group == *spec.name,
            (
                ChangeScope::Group(group),
                Change::DeleteGroup { name }
                | Change::RetireGroup { name }
                | Change::DeleteGroupAt { name, .. },
            ) => **group == **name,
            (
                ChangeScope::Server,
                Change::SetUser(_)
                | Change::DeleteUser { .. }
                | Change::SetPermission(_)
                | Change::DeletePermission { .. },
            ) => true,
            _ => false,
        };
        assert!(is_covered, "a change has the permit of another");
        PermittedCommand(Command::change(token, namespace, change).created_by(self.creator.clone()))
    }

    fn of(resource: Resource<'_>, creator: Option<Arc<str>>) -> ChangePermit {
        let scope = match resource {
            Resource::Address(name) | Resource::Queue(name) => ChangeScope::Topic(name.into()),
            Resource::Group(name) => ChangeScope::Group(name.into()),
        };
        ChangePermit { scope, creator }
    }
}

impl Rights {
    /// For changes of a RocketMQ topic or group, and of its settings.
    pub fn permit_changes_of(
        &self,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> Result<ChangePermit, Forbidden> {
        self.check(Action::Configure, resource, cx)?;
        Ok(ChangePermit::of(resource, self.creator(cx)))
    }

    /// For the creation of a RocketMQ topic or group by its first use. Any right for it is enough, and for the topics
    /// of a group, the right for the group.
    pub fn permit_first_use(
        &self,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> Result<ChangePermit, Forbidden> {
        let (_, owner) = by_patterns(Action::Write, resource);
        self.check_any(resource, cx)
            .or_else(|_| self.check_any(owner, cx))?;
        Ok(ChangePermit::of(resource, self.creator(cx)))
    }

    /// For changes of users and settings. `None` unless the user is an administrator.
    pub fn permit_administration(&self, cx: &Context<'_>) -> Option<ChangePermit> {
        self.is_administrator(cx).then_some(ChangePermit {
            scope: ChangeScope::Server,
            creator: None,
        })
    }

    /// The user in whose shares new objects count. One who may configure every name has no share: it could delete
    /// the objects of all others, and RabbitMQ lets it use a limit in full.
    pub(super) fn creator(&self, cx: &Context<'_>) -> Option<Arc<str>> {
        let user = self.user().filter(|_| !self.is_connector())?;
        let configures_all = match cx.access.namespace_access(user, cx.names) {
            _ if !user.has_stored_rights() => {
                self.granted(cx, |it| it.permit_every_name(Action::Configure))
                    && !self.has_entries()
            }
            NamespaceAccess::Full => !self.has_entries(),
            NamespaceAccess::Limited(permission) => {
                covers_pattern(&permission.spec.configure, ".*") && !self.has_entries()
            }
            NamespaceAccess::Refused => false,
        };
        (!configures_all).then(|| Arc::clone(user.id()))
    }

    pub(super) fn check_change(
        &self,
        change: &TopologyChange,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        use TopologyChange as Change;
        if let Some(checked) = self.check_mqtt_change(change, cx) {
            return checked;
        }
        match change {
            Change::DeclareQueue(spec) => self.check_new_queue(spec, cx),
            Change::ConfigureQueue(QueueSpec { name, .. }) | Change::DeleteQueue { name } => {
                self.check_queue_by_name(Action::Configure, name, cx)
            }
            Change::DeclareAddress(spec)
            | Change::SetPartitions(spec)
            | Change::EditPartitions { spec, .. } => self.check_new_address(spec, cx),
            Change::DeleteAddress { name, .. } => match self.is_temporary_topic(name, cx) {
                true => self.check_jms(Action::Configure, &JmsObject::TemporaryTopic(name), cx),
                false => self.check(Action::Configure, Resource::Address(name), cx),
            },
            Change::Bind {
                source,
                target,
                key,
                ..
            }
            | Change::Unbind {
                source,
                target,
                key,
                ..
            } => {
                self.check_binding_target(target, cx)?;
                if let (Change::Bind { .. }, BindingTargetName::Address(name)) = (change, target) {
                    self.check_every_key(name, cx)?;
                }
                self.check_binding_source(source, key, cx)
            }
            Change::SetGroup(spec) => {
                self.check(Action::Configure, Resource::Group(&spec.name), cx)
            }
            Change::DeleteGroup { name }
            | Change::RetireGroup { name }
            | Change::DeleteGroupAt { name, .. } => {
                self.check(Action::Configure, Resource::Group(name), cx)
            }
            // They are for operators, or need a `ChangePermit`.
            Change::Reserve(_)
            | Change::ConfigureAddress(_)
            | Change::DeleteIfEmpty(_)
            | Change::SetPaused { .. }
            | Change::SetUser(_)
            | Change::DeleteUser { .. }
            | Change::SetNamespace(_)
            | Change::DeleteNamespace { .. }
            | Change::EmptyNamespace { .. }
            | Change::SetPolicy(_)
            | Change::DeletePolicy { .. }
            | Change::ApplyPolicies { .. }
            | Change::SetParameter { .. }
            | Change::DeleteParameter { .. }
            | Change::Component(_)
            | Change::SetSharedSettings(_)
            | Change::SetPermission(_)
            | Change::DeletePermission { .. }
            | Change::SetTopicPermission(_)
            | Change::DeleteTopicPermissions { .. }
            | Change::EndSession { .. } => self.refuse_command(),
        }
    }

    fn check_new_queue(&self, spec: &QueueSpec, cx: &Context<'_>) -> Result<(), Forbidden> {
        let (name, resource) = (&*spec.name, Resource::Queue(&spec.name));
        // The options of these queues come from the configuration, not from the client.
        if spec.implicit && self.is_jms() {
            return self.check_first_use(name, cx);
        }
        match self.queue_waiver(spec) {
            Some(Waiver::OwnQueue | Waiver::DurableSubscription) if self.is_entitled(cx) => {
                return Ok(());
            }
            Some(Waiver::TemporaryDestination { is_own: true })
                if spec.options.dead_letter.is_none() =>
            {
                return self.check_jms(Action::Configure, &JmsObject::TemporaryQueue(name), cx);
            }
            Some(_) | None => {}
        }
        self.check(Action::Configure, resource, cx)?;
        if let Some(dead_letter) = &spec.options.dead_letter {
            self.check(Action::Read, resource, cx)?;
            self.check(Action::Write, Resource::Address(&dead_letter.address), cx)?;
            match &dead_letter.key {
                Some(key) => self.check_key(Action::Write, &dead_letter.address, key, cx)?,
                None => self.check_every_key(&dead_letter.address, cx)?,
            }
        }
        Ok(())
    }

    /// Whoever may use a JMS queue creates it by that, unless ActiveMQ's authorization demands `admin`.
    fn check_first_use(&self, name: &str, cx: &Context<'_>) -> Result<(), Forbidden> {
        // The operator has named it as the target of a virtual destination.
        if cx.topology.is_missing_target(cx.names.namespace(), name) {
            return Ok(());
        }
        let resource = Resource::Queue(name);
        // Otherwise a sender could take the name of a later subscription.
        let may_create = SubscriptionQueue::of(name).is_none()
            && MqttQueue::of(name).is_none()
            && self.entries_permit(Action::Configure, &JmsObject::Queue(name), cx);
        match may_create {
            true => self.check_any(resource, cx),
            false => Err(self.lacks(Action::Configure, resource)),
        }
    }

    fn check_new_address(&self, spec: &AddressSpec, cx: &Context<'_>) -> Result<(), Forbidden> {
        let (name, resource) = (&*spec.name, Resource::Address(&spec.name));
        let own = Some(Waiver::TemporaryDestination { is_own: true });
        if self.temporary_waiver(name, spec.owner) == own && spec.alternate.is_none() {
            return self.check_jms(Action::Configure, &JmsObject::TemporaryTopic(name), cx);
        }
        self.check(Action::Configure, resource, cx)?;
        if let Some(alternate) = &spec.alternate {
            self.check(Action::Read, resource, cx)?;
            self.check(Action::Write, Resource::Address(alternate), cx)?;
            self.check_every_key(alternate, cx)?;
        }
        Ok(())
    }

    /// For an address that gets messages with keys that are not known in advance.
    pub(super) fn check_every_key(&self, address: &str, cx: &Context<'_>) -> Result<(), Forbidden> {
        match self.user().filter(|_| self.has_topic_permissions(cx)) {
            Some(user) if user.has_stored_rights() => {
                StoredRights::of_user(cx.names, user.clone()).check_every_key(address)
            }
            Some(_) if !self.outside_writes_every_key(address, cx) => {
                let (address, key) = (address.into(), Pattern::MANY.into());
                Err(self.forbidden(Action::Write, ForbiddenObject::Key { address, key }))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn check_binding_target(
        &self,
        target: &BindingTargetName,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        let name = match target {
            BindingTargetName::Address(name) => {
                return self.check(Action::Write, Resource::Address(name), cx);
            }
            BindingTargetName::Queue(name) => name,
        };
        if !self.is_jms() || SubscriptionQueue::of(name).is_none() {
            return self.check(Action::Write, Resource::Queue(name), cx);
        }
        // A new subscription is bound in the batch that creates its queue.
        let queue = cx.names.queue(name);
        queue.map_or(Ok(()), |queue| {
            self.check_queue(Action::Configure, queue, cx)
        })
    }

    pub(super) fn check_binding_source(
        &self,
        source: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        if self.is_temporary_topic(source, cx) {
            return self.check_jms(Action::Read, &JmsObject::TemporaryTopic(source), cx);
        }
        if self.is_jms() && source == TOPICS {
            return match self.is_connector() {
                // Its lists have other wildcards than a binding. They are applied to each message.
                true => Ok(()),
                false => self.check_jms(Action::Read, &JmsObject::Topic(key), cx),
            };
        }
        self.check(Action::Read, Resource::Address(source), cx)?;
        match cx.names.address(source).map(|it| it.spec.router) {
            Some(Router::Pattern) => self.check_key(Action::Read, source, key, cx),
            Some(_) | None => Ok(()),
        }
    }

    fn is_temporary_topic(&self, name: &str, cx: &Context<'_>) -> bool {
        let owner = cx.names.address(name).and_then(|it| it.spec.owner);
        self.temporary_waiver(name, owner).is_some()
    }
}
