//! Knows the queues and addresses whose messages a policy has chosen.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{Durability, NamespaceId};
use crate::map::IdMap;
use crate::record::Envelope;
use crate::topology::{
    AppliedPolicies, BindingTarget, PolicyLayer, QueueSpec, Topology, TopologyFact,
};

#[derive(Default)]
pub(crate) struct PolicyChoice {
    /// The policies that ask for timelines.
    policies: BTreeSet<(NamespaceId, PolicyLayer, Arc<str>)>,
    /// Answers since the last change of the topology.
    targets: IdMap<BindingTarget, bool>,
    last_address: Option<(NamespaceId, Box<str>, bool)>,
}

impl PolicyChoice {
    pub fn of(topology: &Topology) -> PolicyChoice {
        let specs = topology.policies().map(|policy| &policy.spec);
        let specs = specs.filter(|spec| spec.options.timeline);
        PolicyChoice {
            policies: (specs.map(|it| (it.namespace, it.layer, Arc::clone(&it.name)))).collect(),
            ..PolicyChoice::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        self.policies.is_empty()
    }

    /// Returns whether the fact can have chosen further queues or addresses.
    pub fn apply(&mut self, fact: &TopologyFact) -> bool {
        (self.targets, self.last_address) = Default::default();
        match fact {
            TopologyFact::PolicySet(spec) => {
                let key = (spec.namespace, spec.layer, Arc::clone(&spec.name));
                match spec.options.timeline {
                    true => self.policies.insert(key),
                    false => self.policies.remove(&key),
                };
                spec.options.timeline
            }
            TopologyFact::PolicyRemoved {
                namespace,
                layer,
                name,
            } => {
                self.policies
                    .remove(&(*namespace, *layer, Arc::clone(name)));
                false
            }
            TopologyFact::NamespaceClosed { id } => {
                self.policies.retain(|(namespace, ..)| namespace != id);
                false
            }
            TopologyFact::QueueSet { spec, .. } => self.names_queue(spec),
            TopologyFact::AddressSet { spec, .. } => {
                (spec.policies.as_ref()).is_some_and(|it| self.has(spec.namespace, &it.applied))
            }
            _ => false,
        }
    }

    fn has(&self, namespace: NamespaceId, applied: &AppliedPolicies) -> bool {
        let has = |layer, name: &Option<Arc<str>>| {
            let key = name.clone().map(|name| (namespace, layer, name));
            key.is_some_and(|key| self.policies.contains(&key))
        };
        has(PolicyLayer::User, &applied.user) || has(PolicyLayer::Operator, &applied.operator)
    }

    fn names_queue(&self, spec: &QueueSpec) -> bool {
        (spec.policies.as_ref()).is_some_and(|it| self.has(spec.namespace, &it.applied))
    }

    #[inline]
    pub fn names(&mut self, topology: &Topology, target: BindingTarget) -> bool {
        if self.is_empty() {
            return false;
        }
        if let Some(known) = self.targets.get(&target) {
            return *known;
        }
        let is_named = self.look_up(topology, target);
        self.targets.insert(target, is_named);
        is_named
    }

    pub fn look_up(&self, topology: &Topology, target: BindingTarget) -> bool {
        match target {
            BindingTarget::Queue(id) => {
                (topology.queue_by_id(id)).is_some_and(|queue| self.names_queue(&queue.spec))
            }
            BindingTarget::Address(id) => topology.address_by_id(id).is_some_and(|address| {
                let policies = address.spec.policies.as_ref();
                policies.is_some_and(|it| self.has(address.spec.namespace, &it.applied))
            }),
        }
    }

    /// Whether a policy names the address to which a message is sent.
    pub fn names_address(&mut self, topology: &Topology, envelope: &Envelope<'_>) -> bool {
        if self.is_empty() || envelope.address.is_empty() {
            return false;
        }
        if let Some((namespace, name, known)) = &self.last_address
            && (*namespace, &**name) == (envelope.namespace, envelope.address)
        {
            return *known;
        }
        let address = topology.scope(envelope.namespace).address(envelope.address);
        let is_named =
            address.is_some_and(|it| self.names(topology, BindingTarget::Address(it.id)));
        self.last_address = Some((envelope.namespace, envelope.address.into(), is_named));
        is_named
    }

    /// The same for the queue that the key names at the default address, whether it exists or not.
    pub fn names_key(&mut self, topology: &Topology, envelope: &Envelope<'_>) -> bool {
        if self.is_empty() || !envelope.address.is_empty() {
            return false;
        }
        let names = topology.scope(envelope.namespace);
        match names.queue(envelope.key) {
            Some(queue) => self.names(topology, BindingTarget::Queue(queue.id)),
            None => names
                .queue_policies(&QueueSpec::new(envelope.key, Durability::Durable))
                .is_some_and(|it| self.has(envelope.namespace, &it.applied)),
        }
    }
}
