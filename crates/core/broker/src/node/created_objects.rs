//! The shares of users in the limits of queues, addresses, bindings and groups.
//!
//! A user may have created as many of a kind as remain free. Only the changes that name a creator count: see
//! [`Command::Change`].
//!
//! Caveat: the log has no creators, so a new lead begins to count again. A user can then take half of what is left.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::command_batch::{Command, DeleteCondition};
use crate::id::{AddressId, BindingId, ConsumerGroupId, QueueId, Token};
use crate::refusal::Refusal;
use crate::shared_table::{HolderKind, TableHolder, TableUsage};
use crate::topology::{
    BindingTarget, BindingTargetName, Topology, TopologyChange, TopologyFact, UnusedCondition,
};
use crate::user_shares::UserShares;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CreatedKind {
    Queue,
    Address,
    Binding,
    Group,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum CreatedObject {
    Queue(QueueId),
    Address(AddressId),
    Binding(BindingId),
    Group(ConsumerGroupId),
}

#[derive(Debug, Default)]
pub(super) struct CreatedObjects {
    creators: BTreeMap<CreatedObject, Arc<str>>,
    /// By kind.
    shares: [UserShares; 4],
    /// Each counted binding under its source and its target: it ends with either, without a fact of its own.
    binding_ends: BTreeSet<(BindingTarget, BindingId)>,
}

impl CreatedKind {
    fn free_room(self, topology: &Topology) -> usize {
        let limits = topology.limits();
        match self {
            CreatedKind::Queue => limits.queues.saturating_sub(topology.queue_count()),
            CreatedKind::Address => limits.addresses.saturating_sub(topology.address_count()),
            CreatedKind::Binding => limits.bindings.saturating_sub(topology.binding_count()),
            CreatedKind::Group => limits.groups.saturating_sub(topology.group_count()),
        }
    }

    fn limit(self) -> &'static str {
        match self {
            CreatedKind::Queue => "queues of one user",
            CreatedKind::Address => "addresses of one user",
            CreatedKind::Binding => "bindings of one user",
            CreatedKind::Group => "groups of one user",
        }
    }
}

impl CreatedObject {
    /// The object that a fact adds to this topology.
    fn added_by(fact: &TopologyFact, topology: &Topology) -> Option<CreatedObject> {
        match *fact {
            TopologyFact::QueueSet { id, .. } if topology.queue_by_id(id).is_none() => {
                Some(CreatedObject::Queue(id))
            }
            TopologyFact::AddressSet { id, .. } if topology.address_by_id(id).is_none() => {
                Some(CreatedObject::Address(id))
            }
            TopologyFact::Bound { id, .. } if topology.binding(id).is_none() => {
                Some(CreatedObject::Binding(id))
            }
            TopologyFact::GroupSet { id, .. } if topology.group_by_id(id).is_none() => {
                Some(CreatedObject::Group(id))
            }
            _ => None,
        }
    }

    fn kind(self) -> CreatedKind {
        match self {
            CreatedObject::Queue(_) => CreatedKind::Queue,
            CreatedObject::Address(_) => CreatedKind::Address,
            CreatedObject::Binding(_) => CreatedKind::Binding,
            CreatedObject::Group(_) => CreatedKind::Group,
        }
    }

    /// `None` if it ends with its connection, or belongs to an address.
    fn deletion(self, topology: &Topology) -> Option<Command> {
        let token = Token(0);
        let (namespace, change) = match self {
            CreatedObject::Queue(id) => {
                let spec = &topology.queue_by_id(id)?.spec;
                return (spec.owner.is_none() && !spec.name.is_empty()).then(|| {
                    Command::DeleteQueue {
                        token,
                        namespace: spec.namespace,
                        name: Arc::clone(&spec.name),
                        condition: DeleteCondition::default(),
                    }
                });
            }
            CreatedObject::Address(id) => {
                let spec = &topology
                    .address_by_id(id)
                    .filter(|it| it.spec.owner.is_none())?
                    .spec;
                let (name, condition) = (Arc::clone(&spec.name), UnusedCondition::NotRequired);
                (
                    spec.namespace,
                    TopologyChange::DeleteAddress { name, condition },
                )
            }
            CreatedObject::Binding(id) => {
                let spec = &topology.binding(id)?.spec;
                let source = &topology.address_by_id(spec.source)?.spec;
                let target = match spec.target {
                    BindingTarget::Queue(id) => {
                        BindingTargetName::Queue(topology.queue_by_id(id)?.spec.name.clone())
                    }
                    BindingTarget::Address(id) => {
                        BindingTargetName::Address(topology.address_by_id(id)?.spec.name.clone())
                    }
                };
                let change = TopologyChange::Unbind {
                    source: Arc::clone(&source.name),
                    target,
                    key: Arc::clone(&spec.key),
                    arguments: Arc::clone(&spec.arguments),
                };
                (source.namespace, change)
            }
            CreatedObject::Group(id) => {
                let spec = &topology.group_by_id(id)?.spec;
                let name = Arc::clone(&spec.name);
                (spec.namespace, TopologyChange::DeleteGroup { name })
            }
        };
        Some(Command::change(token, namespace, change))
    }
}

impl CreatedObjects {
    /// Refuses the facts of a change if they add an object beyond the user's share.
    pub fn check(
        &self,
        user: &str,
        facts: &[TopologyFact],
        topology: &Topology,
    ) -> Result<(), Refusal> {
        let mut added = [0; 4];
        for object in facts
            .iter()
            .filter_map(|it| CreatedObject::added_by(it, topology))
        {
            let kind = object.kind();
            let earlier = added[kind as usize];
            added[kind as usize] += 1;
            let held = self.shares[kind as usize].held_by(user) + earlier;
            if held + earlier >= kind.free_room(topology) {
                let (limit, max) = (kind.limit(), held as u64);
                return Err(Refusal::LimitReached { limit, max });
            }
        }
        Ok(())
    }

    /// Must be called before `topology` applies the fact.
    pub fn count(&mut self, user: &Arc<str>, fact: &TopologyFact, topology: &Topology) {
        let Some(object) = CreatedObject::added_by(fact, topology) else {
            return;
        };
        self.creators.insert(object, Arc::clone(user));
        self.shares[object.kind() as usize].take(user, 1);
        if let TopologyFact::Bound { id, binding, .. } = fact {
            let ends = [BindingTarget::Address(binding.source), binding.target];
            self.binding_ends.extend(ends.map(|end| (end, *id)));
        }
    }

    /// Must be called for each decided fact, before `topology` applies it.
    pub fn release(&mut self, fact: &TopologyFact, topology: &Topology) {
        if self.creators.is_empty() {
            return;
        }
        match *fact {
            TopologyFact::QueueRemoved { id } => self.forget(CreatedObject::Queue(id)),
            TopologyFact::AddressRemoved { id, .. } => self.forget(CreatedObject::Address(id)),
            TopologyFact::Unbound { id, .. } => self.forget_binding(id, topology),
            TopologyFact::GroupRemoved { id } => self.forget(CreatedObject::Group(id)),
            TopologyFact::GroupSet { id, ref spec } if spec.retirement > 0 => {
                self.forget(CreatedObject::Group(id))
            }
            _ => {}
        }
        if let Some(end) = fact.removed_target() {
            let ended = self
                .binding_ends
                .range((end, BindingId(0))..=(end, BindingId(u64::MAX)));
            for (_, id) in Vec::from_iter(ended.copied()) {
                self.forget_binding(id, topology);
            }
        }
    }

    fn forget_binding(&mut self, id: BindingId, topology: &Topology) {
        if let Some(binding) = topology.binding(id) {
            for end in [
                BindingTarget::Address(binding.spec.source),
                binding.spec.target,
            ] {
                self.binding_ends.remove(&(end, id));
            }
        }
        self.forget(CreatedObject::Binding(id));
    }

    fn forget(&mut self, object: CreatedObject) {
        if let Some(user) = self.creators.remove(&object) {
            self.shares[object.kind() as usize].release(&user, 1);
        }
    }

    pub fn usage(&self, kind: CreatedKind, topology: &Topology) -> TableUsage {
        let (shares, free) = (&self.shares[kind as usize], kind.free_room(topology));
        let holders = shares.usage(0).holders.into_iter().map(|it| TableHolder {
            room: free.saturating_sub(it.held).div_ceil(2),
            ..it
        });
        TableUsage {
            used: shares.total(),
            limit: shares.total() + free,
            kind: HolderKind::User,
            holders: holders.collect(),
        }
    }

    /// The commands that delete what a user has created of a kind.
    pub fn deletions(&self, kind: CreatedKind, user: &str, topology: &Topology) -> Vec<Command> {
        let own = self
            .creators
            .iter()
            .filter(|(object, creator)| object.kind() == kind && ***creator == *user);
        own.filter_map(|(object, _)| object.deletion(topology))
            .collect()
    }
}
