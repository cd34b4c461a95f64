//! Subqueues: numbered queues that a policy creates for an address, and binds to it.
//!
//! They are planned together with the address, or with the policy's pass over it. So no message can
//! reach the address before they exist. Afterwards they are ordinary queues: only clients and operators
//! delete them.
//!
//! Caveat: a pass skips a subqueue that a limit refuses. The next pass tries again.

use std::sync::Arc;

use super::bindings::BindingIdentity;
use super::plan::TopologyPlan;
use super::policy::{AddressPolicies, PolicyLayer};
use super::spec::*;
use super::{Topology, TopologyScope};
use crate::id::Durability;
use crate::refusal::Refusal;

/// The subqueues of each address to which a policy applies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SubqueueSpec {
    /// At most [`SubqueueSpec::COUNT_MAX`].
    pub count: u64,
    /// The key of the subqueues' bindings.
    pub key: Arc<str>,
    /// A name consists of the prefix, the name of the address, the infix, and a number from 0.
    pub prefix: Arc<str>,
    pub infix: Arc<str>,
}

impl SubqueueSpec {
    pub const COUNT_MAX: u64 = 1000;

    pub fn name(&self, address: &str, number: u64) -> String {
        format!("{}{address}{}{number}", self.prefix, self.infix)
    }

    /// Refuses what an older version cannot apply, and too much work.
    pub(super) fn check(&self, topology: &Topology) -> Result<(), Refusal> {
        topology.require_version(crate::node::MACHINE_VERSION_THIRD, "this policy")?;
        topology.check_name(&self.key)?;
        match self.count <= Self::COUNT_MAX {
            true => Ok(()),
            false => Err(Refusal::LimitReached {
                limit: "queues that a policy creates for one name",
                max: Self::COUNT_MAX,
            }),
        }
    }
}

/// A plan that grows by changes, each of which sees the facts before it.
pub(super) struct SubqueuePlan {
    topology: Topology,
    pub facts: Vec<TopologyFact>,
}

impl SubqueuePlan {
    pub fn after(topology: &Topology, facts: Vec<TopologyFact>) -> SubqueuePlan {
        let mut topology = topology.clone();
        facts.iter().for_each(|fact| topology.apply(fact));
        SubqueuePlan { topology, facts }
    }

    fn add(&mut self, facts: Vec<TopologyFact>) {
        facts.iter().for_each(|fact| self.topology.apply(fact));
        self.facts.extend(facts);
    }

    /// Creates and binds what is missing. Returns the first refusal, after it has tried all.
    pub fn create(&mut self, address: &AddressSpec) -> Result<(), Refusal> {
        let Some(spec) = &address.subqueues else {
            return Ok(());
        };
        let each = (0..spec.count).map(|number| self.create_one(address, spec, number));
        let refusals: Vec<Refusal> = each.filter_map(Result::err).collect();
        refusals.into_iter().next().map_or(Ok(()), Err)
    }

    fn create_one(
        &mut self,
        address: &AddressSpec,
        spec: &SubqueueSpec,
        number: u64,
    ) -> Result<(), Refusal> {
        let name: Arc<str> = spec.name(&address.name, number).into();
        if self.scope(address).queue(&name).is_none() {
            let durability = match address.is_declared_durable() {
                true => Durability::Durable,
                false => Durability::Volatile,
            };
            let queue = QueueSpec::new(Arc::clone(&name), durability);
            self.change(address, &TopologyChange::DeclareQueue(queue))?;
        }
        let binding = TopologyChange::Bind {
            source: Arc::clone(&address.name),
            target: BindingTargetName::Queue(name),
            key: Arc::clone(&spec.key),
            filter: None,
            arguments: Arc::default(),
        };
        self.change(address, &binding)
    }

    fn change(&mut self, address: &AddressSpec, change: &TopologyChange) -> Result<(), Refusal> {
        let TopologyPlan { facts, .. } = self.scope(address).plan(change)?;
        self.add(facts);
        Ok(())
    }

    fn scope(&self, address: &AddressSpec) -> TopologyScope<'_> {
        self.topology.scope(address.namespace)
    }

    /// Removes the bindings of `earlier` that the address no longer wants. That deletes no auto-delete
    /// address.
    pub fn unbind(&mut self, address: &AddressSpec, earlier: &SubqueueSpec) {
        let is_alike = |now: &&SubqueueSpec| {
            (&now.key, &now.prefix, &now.infix) == (&earlier.key, &earlier.prefix, &earlier.infix)
        };
        let kept = address.subqueues.as_deref().filter(is_alike);
        let scope = self.scope(address);
        let unbound = |number| {
            let queue = scope.queue(&earlier.name(&address.name, number))?;
            let binding = scope.address(&address.name)?.find(&BindingIdentity {
                key: Arc::clone(&earlier.key),
                target: BindingTarget::Queue(queue.id),
                arguments: Arc::default(),
            })?;
            Some(TopologyFact::Unbound {
                id: binding.id,
                durability: binding.durability,
            })
        };
        let numbers = kept.map_or(0, |kept| kept.count)..earlier.count;
        let facts = numbers.filter_map(unbound).collect();
        self.add(facts);
    }
}

impl TopologyScope<'_> {
    /// What the address gets from the user's policy among `policies`.
    pub(super) fn subqueues_of(
        &self,
        spec: &AddressSpec,
        policies: Option<&AddressPolicies>,
    ) -> Option<Arc<SubqueueSpec>> {
        if spec.router == Router::Partitioned || spec.owner.is_some() {
            return None;
        }
        let name = policies?.applied.user.as_ref()?;
        let policy = self.policy(PolicyLayer::User, name)?;
        policy.spec.options.subqueues.clone()
    }
}
