//! Applies topology facts. A fact about a deleted object changes nothing. Facts from the log or a
//! checkpoint are rejected if no node can have written them.

use std::borrow::Cow;
use std::sync::Arc;

use super::address::Address;
use super::bindings::Binding;
use super::namespace::Names;
use super::policy_index::{Policy, PolicyIndex};
use super::spec::*;
use super::{ConsumerGroup, Queue, Topology};
use crate::bytes::Undecodable;
use crate::id::{AddressId, ConsumerGroupId, Durability, NamespaceId, QueueId, SessionId};

/// With each fact, a member of a cluster frees this many bindings of deleted objects.
const SWEPT_PER_FACT: usize = 16;

impl Topology {
    /// Applies a fact from the log or a checkpoint, unless it is invalid.
    pub fn apply_read(&mut self, fact: &TopologyFact) -> Result<(), Undecodable> {
        self.check(fact)?;
        self.apply(fact);
        // A follower must not stall, and every binding took a fact: so the sweep keeps up.
        self.sweep(match self.is_replicated {
            true => SWEPT_PER_FACT,
            false => usize::MAX,
        });
        Ok(())
    }

    /// Whether a node that replays the log would accept these facts as the next ones. One that it refuses
    /// would stop every follower, and every later start.
    pub(super) fn would_read_all(&self, facts: &[TopologyFact]) -> Result<(), Undecodable> {
        let is_logged =
            |it: &TopologyFact| self.logs_volatile || it.durability() == Durability::Durable;
        let Some(last) = facts.iter().rposition(is_logged) else {
            return Ok(());
        };
        let mut reached = Cow::Borrowed(self);
        for fact in &facts[..last] {
            if is_logged(fact) {
                reached.would_read(fact)?;
            }
            reached.to_mut().apply(fact);
        }
        reached.would_read(&facts[last])
    }

    fn would_read(&self, fact: &TopologyFact) -> Result<(), Undecodable> {
        let mut bytes = Vec::new();
        fact.encode(&mut bytes);
        self.check(&TopologyFact::decode(&bytes)?)
    }

    /// Rejects a fact that no node can have written.
    fn check(&self, fact: &TopologyFact) -> Result<(), Undecodable> {
        match fact {
            TopologyFact::AddressSet { id, spec } => {
                match self.addresses.get(id) {
                    Some(known) if known.spec.router != spec.router => {
                        return Err(Undecodable("router"));
                    }
                    // A policy also changes predeclared addresses; only their creation is not logged.
                    Some(_) => {}
                    None => check_id(id.0, AddressId::PREDECLARED)?,
                }
                self.check_namespace(spec.namespace)
            }
            TopologyFact::QueueSet { id, spec } => {
                check_id(id.0, u64::MAX)?;
                self.check_namespace(spec.namespace)
            }
            TopologyFact::GroupSet { id, spec } => {
                check_id(id.0, u64::MAX)?;
                self.check_namespace(spec.namespace)
            }
            TopologyFact::Bound { id, .. } => check_id(id.0, u64::MAX),
            TopologyFact::NamespaceSet { id, spec } => {
                check_id(id.0, NamespaceId::END)?;
                match self.namespaces.get(id) {
                    Some(known) if known.spec.name != spec.name => {
                        Err(Undecodable("name of a namespace"))
                    }
                    Some(_) | None => Ok(()),
                }
            }
            TopologyFact::NamespaceClosed { id } | TopologyFact::NamespaceRemoved { id }
                if *id == NamespaceId::DEFAULT =>
            {
                Err(Undecodable("namespace"))
            }
            TopologyFact::NamespaceRemoved { id } => match self.namespaces.get(id) {
                Some(namespace) if !namespace.names.is_empty() => Err(Undecodable("namespace")),
                Some(_) | None => Ok(()),
            },
            TopologyFact::AddressRemoved { .. }
            | TopologyFact::QueueRemoved { .. }
            | TopologyFact::Unbound { .. }
            | TopologyFact::GroupRemoved { .. }
            | TopologyFact::UserSet(_)
            | TopologyFact::UserRemoved { .. }
            | TopologyFact::NamespaceClosed { .. }
            | TopologyFact::SharedSettingsSet(_)
            | TopologyFact::ParameterSet { .. }
            | TopologyFact::ParameterRemoved { .. } => Ok(()),
            TopologyFact::PolicySet(spec) => self.check_namespace(spec.namespace),
            TopologyFact::PermissionSet(spec) => self.check_namespace(spec.namespace),
            TopologyFact::TopicPermissionSet(spec) => self.check_namespace(spec.namespace),
            TopologyFact::PolicyRemoved { namespace, .. }
            | TopologyFact::ComponentParameterSet { namespace, .. }
            | TopologyFact::ComponentParameterRemoved { namespace, .. }
            | TopologyFact::PermissionRemoved { namespace, .. }
            | TopologyFact::TopicPermissionRemoved { namespace, .. } => {
                self.check_namespace(*namespace)
            }
        }
    }

    fn check_namespace(&self, id: NamespaceId) -> Result<(), Undecodable> {
        match self.namespaces.contains_key(&id) {
            true => Ok(()),
            false => Err(Undecodable("namespace")),
        }
    }

    /// Applies a fact. A topology changes in no other way.
    pub fn apply(&mut self, fact: &TopologyFact) {
        self.version += 1;
        if fact.changes_access() {
            self.access_version += 1;
        }
        match fact {
            TopologyFact::AddressSet { id, spec } => self.set_address(*id, spec),
            TopologyFact::AddressRemoved { id, durability: _ } => self.remove_address(*id),
            TopologyFact::QueueSet { id, spec } => self.set_queue(*id, spec),
            TopologyFact::QueueRemoved { id } => self.remove_queue(*id),
            TopologyFact::Bound {
                id,
                binding,
                durability,
            } => {
                let binding = Binding {
                    id: *id,
                    spec: binding.clone(),
                    durability: *durability,
                };
                self.bind(Arc::new(binding));
            }
            TopologyFact::Unbound { id, durability: _ } => self.unbind(*id),
            TopologyFact::GroupSet { id, spec } => self.set_group(*id, spec),
            TopologyFact::GroupRemoved { id } => self.remove_group(*id),
            TopologyFact::UserSet(spec) => {
                let old = self.user(&spec.name).map(|it| it.publish_rate);
                self.limited_rates.replace(old, Some(spec.publish_rate));
                self.users
                    .insert_mut(Arc::clone(&spec.name), Arc::new(spec.clone()));
                match spec.needs_permissions {
                    true => _ = self.unrestricted_users.remove_mut(&spec.name),
                    false => self
                        .unrestricted_users
                        .insert_mut(Arc::clone(&spec.name), ()),
                }
                self.has_had_users = true;
            }
            TopologyFact::UserRemoved { name } => {
                self.has_had_users = true;
                let old = self.user(name).map(|it| it.publish_rate);
                self.limited_rates.replace(old, None);
                self.users.remove_mut(name);
                self.unrestricted_users.remove_mut(name);
                self.remove_grants_of_user(name);
            }
            TopologyFact::NamespaceSet { id, spec } => self.set_namespace(*id, spec),
            TopologyFact::NamespaceClosed { id } => self.close_namespace(*id),
            TopologyFact::NamespaceRemoved { id } => {
                if let Some(rules) = &mut self.rules {
                    rules.subscribers.remove_mut(id);
                }
                self.remove_namespace(*id);
            }
            TopologyFact::PolicySet(spec) => {
                let policy = Policy::new(spec.clone());
                self.change_policies(spec.namespace, |policies| policies.insert(policy));
            }
            TopologyFact::PolicyRemoved {
                namespace,
                layer,
                name,
            } => {
                let key = (*layer, Arc::clone(name));
                self.change_policies(*namespace, |policies| policies.remove(&key));
            }
            TopologyFact::PermissionSet(spec) => self.set_permission(spec),
            TopologyFact::PermissionRemoved { namespace, user } => {
                self.remove_permission(*namespace, user);
            }
            TopologyFact::TopicPermissionSet(spec) => self.set_topic_permission(spec),
            TopologyFact::TopicPermissionRemoved {
                namespace,
                user,
                address,
            } => self.remove_topic_permission(*namespace, user, address),
            TopologyFact::ParameterSet { name, value } => {
                self.parameters
                    .insert_mut(Arc::clone(name), Arc::clone(value));
            }
            TopologyFact::ParameterRemoved { name } => {
                self.parameters.remove_mut(name);
            }
            TopologyFact::ComponentParameterSet {
                namespace,
                parameter,
            } => self.set_component_parameter(*namespace, parameter),
            TopologyFact::ComponentParameterRemoved {
                namespace,
                component,
                name,
            } => self.remove_component_parameter(*namespace, component, name),
            TopologyFact::SharedSettingsSet(text) => {
                self.shared_settings = (!text.is_empty()).then(|| Arc::clone(text));
            }
        }
    }

    pub(super) fn names_of(&mut self, namespace: NamespaceId) -> &mut Names {
        let namespace = self.namespaces.get_mut(&namespace);
        &mut namespace.expect("it exists as long as its objects").names
    }

    fn change_policies(&mut self, namespace: NamespaceId, change: impl FnOnce(&mut PolicyIndex)) {
        let policies = &mut self.names_of(namespace).policies;
        let before = policies.len();
        change(policies);
        let after = policies.len();
        self.policy_count = self.policy_count - before + after;
    }

    pub(super) fn set_address(&mut self, id: AddressId, spec: &AddressSpec) {
        self.skip_address_id(id);
        if let Some(known) = self.addresses.get_mut(&id) {
            assert_eq!(
                known.spec.router, spec.router,
                "the router of \"{}\"",
                spec.name
            );
            Arc::make_mut(known).spec = Arc::new(spec.clone());
            return;
        }
        self.names_of(spec.namespace)
            .addresses
            .insert_mut(Arc::clone(&spec.name), id);
        self.addresses
            .insert_mut(id, Arc::new(Address::new(id, spec.clone())));
        if let Some(session) = spec.owner {
            self.own(session, BindingTarget::Address(id));
        }
    }

    pub(super) fn remove_address(&mut self, id: AddressId) {
        let Some(address) = self.addresses.get(&id).cloned() else {
            return;
        };
        // Removes the address first, so that its index is not updated for each binding.
        self.addresses.remove_mut(&id);
        let names = &mut self.names_of(address.spec.namespace).addresses;
        if names.get(&address.spec.name) == Some(&id) {
            names.remove_mut(&address.spec.name);
            self.remove_grants_for_address(address.spec.namespace, &address.spec.name);
        }
        self.unbind_source(&address);
        self.remove_target(BindingTarget::Address(id), address.spec.owner);
    }

    pub(super) fn set_queue(&mut self, id: QueueId, spec: &QueueSpec) {
        self.counters.queue = self.counters.queue.max(id.number() + 1);
        if let Some(rules) = &mut self.rules
            && !self.queues.contains_key(&id)
        {
            rules.add_queue(id, spec);
        }
        if !spec.name.is_empty() {
            let names = self.names_of(spec.namespace);
            if spec.made_by_broker && !names.queues.contains_key(&spec.name) {
                names.broker_made_queues += 1;
            }
            names.queues.insert_mut(Arc::clone(&spec.name), id);
        }
        self.queues.insert_mut(
            id,
            Arc::new(Queue {
                id,
                spec: spec.clone(),
            }),
        );
        if let Some(session) = spec.owner {
            self.own(session, BindingTarget::Queue(id));
        }
    }

    fn remove_queue(&mut self, id: QueueId) {
        let Some(queue) = self.queues.get(&id).cloned() else {
            return;
        };
        self.queues.remove_mut(&id);
        if let Some(rules) = &mut self.rules {
            rules.remove_queue(id, &queue.spec);
        }
        let names = self.names_of(queue.spec.namespace);
        if names.queues.get(&queue.spec.name) == Some(&id) {
            names.queues.remove_mut(&queue.spec.name);
            names.broker_made_queues -= usize::from(queue.spec.made_by_broker);
        }
        self.remove_target(BindingTarget::Queue(id), queue.spec.owner);
    }

    fn remove_target(&mut self, target: BindingTarget, owner: Option<SessionId>) {
        self.unbind_target(target);
        if let Some(session) = owner {
            self.owned.remove_mut(&(session, target));
        }
    }

    fn own(&mut self, session: SessionId, target: BindingTarget) {
        self.owned.insert_mut((session, target), ());
    }

    pub(super) fn bind(&mut self, binding: Arc<Binding>) {
        self.counters.binding = self.counters.binding.max(binding.id.0 + 1);
        let target = binding.spec.target;
        let target_name = match target {
            BindingTarget::Queue(id) => self.queues.get(&id).map(|queue| &queue.spec.name),
            BindingTarget::Address(id) => self.addresses.get(&id).map(|known| &known.spec.name),
        };
        let Some(target_name) = target_name.cloned() else {
            return;
        };
        let Some(source) = self.addresses.get_mut(&binding.spec.source) else {
            return;
        };
        Arc::make_mut(source).link(&binding, &target_name);
        if !self.incoming.contains_key(&target) {
            self.incoming.insert_mut(target, Default::default());
        }
        let incoming = self.incoming.get_mut(&target).expect("inserted above");
        incoming.insert_unindexed(Arc::clone(&binding));
        self.binding_count += usize::from(!self.bindings.contains_key(&binding.id));
        self.bindings.insert_mut(binding.id, binding);
    }

    fn set_group(&mut self, id: ConsumerGroupId, spec: &ConsumerGroupSpec) {
        self.counters.group = self.counters.group.max(id.0 + 1);
        let names = self.names_of(spec.namespace);
        let (old, new) = match spec.is_retired() {
            true => (&mut names.groups, &mut names.retired_groups),
            false => (&mut names.retired_groups, &mut names.groups),
        };
        old.remove_mut(&spec.name);
        new.insert_mut(Arc::clone(&spec.name), id);
        self.groups.insert_mut(
            id,
            Arc::new(ConsumerGroup {
                id,
                spec: spec.clone(),
            }),
        );
    }

    fn remove_group(&mut self, id: ConsumerGroupId) {
        let Some(group) = self.groups.get(&id).cloned() else {
            return;
        };
        self.groups.remove_mut(&id);
        let names = self.names_of(group.spec.namespace);
        for names in [&mut names.groups, &mut names.retired_groups] {
            if names.get(&group.spec.name) == Some(&id) {
                names.remove_mut(&group.spec.name);
            }
        }
    }
}

/// The counter must be able to advance past every id.
fn check_id(id: u64, end: u64) -> Result<(), Undecodable> {
    match id < end {
        true => Ok(()),
        false => Err(Undecodable("id")),
    }
}
