//! Plans changes of policies, and applies policies to existing objects in slices.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::draft::TopologyDraft;
use super::plan::{TopologyAnswer, TopologyPlan, check_room};
use super::policy::{PolicyLayer, PolicySpec};
use super::policy_index::Policy;
use super::spec::*;
use super::subqueues::SubqueueSpec;
use super::{Topology, TopologyScope};
use crate::id::{AddressId, NamespaceId, QueueId};
use crate::refusal::Refusal;

/// So many steps of patterns cost as much as looking at an object.
const STEPS_PER_COST: u64 = 256;
/// The steps for finding the name of a queue.
const QUEUE_STEPS: u64 = 16;

impl Topology {
    /// Those of all namespaces.
    pub fn policies(&self) -> impl Iterator<Item = &Arc<Policy>> {
        self.namespaces()
            .flat_map(|namespace| namespace.names.policies.all())
    }

    /// The namespaces that have policies, or objects with the options of a deleted one.
    pub fn namespaces_with_policies(&self) -> Vec<NamespaceId> {
        let queues = self.queues.values().map(|queue| &queue.spec);
        let queues = queues.filter_map(|spec| spec.policies.as_ref().map(|_| spec.namespace));
        let addresses = self.addresses.values().map(|address| &address.spec);
        let addresses = addresses.filter_map(|spec| spec.policies.as_ref().map(|_| spec.namespace));
        let mut found = BTreeSet::new();
        found.extend(self.policies().map(|policy| policy.spec.namespace));
        found.extend(queues.chain(addresses));
        found.into_iter().collect()
    }
}

impl TopologyScope<'_> {
    /// The text with which the names begin that a policy matches.
    pub(crate) fn policy_prefix(self, layer: PolicyLayer, name: &str) -> Option<Arc<str>> {
        Some(Arc::clone(&self.policy(layer, name)?.prefix))
    }

    /// The queues whose names a policy matches. Adds the work to `steps`, and ends early once they exceed `steps_max`.
    pub fn queues_matching(
        &self,
        policy: &Policy,
        steps: &mut u64,
        steps_max: u64,
    ) -> Vec<QueueId> {
        let (mut found, topology) = (Vec::new(), self.topology);
        for target in self.targets_with_prefix(&policy.prefix, None) {
            let (BindingTarget::Queue(id), true) = (target, *steps <= steps_max) else {
                break;
            };
            let mut spent = QUEUE_STEPS;
            let name = topology.queue_by_id(id).map(|it| &it.spec.name);
            if name.is_some_and(|it| policy.matches(it, &mut spent, topology.exhaustions())) {
                found.push(id);
            }
            *steps += spent;
        }
        found
    }

    pub(super) fn plan_set_policy(&self, spec: &PolicySpec) -> Result<TopologyPlan, Refusal> {
        self.open_namespace()?;
        let topology = self.topology;
        let known = self.policy(spec.layer, &spec.name);
        if known.is_none() {
            topology.check_new_name(&spec.name)?;
            if spec.name.len() > topology.limits.policy_name_bytes {
                let bytes_max = topology.limits.policy_name_bytes as u64;
                let what = Refusal::POLICY_NAME;
                return Err(Refusal::TooLong { what, bytes_max });
            }
            check_room("policies", topology.policy_count, topology.limits.policies)?;
        }
        topology.check_policy_texts(spec, known.map(|known| &known.spec))?;
        if spec.options.group_by.is_some() {
            topology.require_version(crate::node::MACHINE_VERSION_SEVENTH, "order by key")?;
        }
        if spec.options.delivery_rate.is_some() {
            topology.require_version(crate::node::MACHINE_VERSION_SEVENTH, "a delivery rate")?;
        }
        if let Some(subqueues) = &spec.options.subqueues {
            subqueues.check(topology)?;
        }
        let answer = TopologyAnswer::PolicySet {
            created: known.is_none(),
        };
        let spec = PolicySpec {
            namespace: self.namespace(),
            ..spec.clone()
        };
        Ok(TopologyPlan::one(TopologyFact::PolicySet(spec), answer))
    }

    pub(super) fn plan_delete_policy(&self, layer: PolicyLayer, name: &Arc<str>) -> TopologyPlan {
        let existed = self.policy(layer, name).is_some();
        let answer = TopologyAnswer::Deleted { existed };
        if !existed {
            return TopologyPlan::nothing(answer);
        }
        let removed = TopologyFact::PolicyRemoved {
            namespace: self.namespace(),
            layer,
            name: Arc::clone(name),
        };
        TopologyPlan::one(removed, answer)
    }

    pub(super) fn plan_apply_policies(
        &self,
        prefix: &str,
        after: Option<&BindingTargetName>,
        cost_max: usize,
    ) -> TopologyPlan {
        let (mut facts, mut cost, mut until) = (Vec::new(), 0, None);
        let mut with_subqueues = Vec::new();
        for target in self.targets_with_prefix(prefix, after) {
            let mut steps = 0;
            match target {
                BindingTarget::Queue(id) => facts.extend(self.reapply_to_queue(id, &mut steps)),
                BindingTarget::Address(id) => {
                    let fact = self.reapply_to_address(id, &mut steps);
                    if let Some((spec, earlier)) = self.subqueue_change(id, fact.as_ref()) {
                        let both = spec.subqueues.iter().chain(&earlier);
                        cost += both.map(|it| it.count as usize).sum::<usize>();
                        with_subqueues.push((spec, earlier));
                    }
                    facts.extend(fact);
                }
            }
            cost += 1 + (steps / STEPS_PER_COST) as usize;
            if cost >= cost_max {
                until = Some(target);
                break;
            }
        }
        if !with_subqueues.is_empty() {
            let mut plan = TopologyDraft::after(self.topology, facts);
            for (spec, earlier) in with_subqueues {
                if let Some(earlier) = earlier {
                    plan.unbind_subqueues(&spec, &earlier);
                }
                // A limit must not keep the policies from the other objects.
                _ = plan.create_subqueues(&spec);
            }
            facts = plan.facts;
        }
        let answer = TopologyAnswer::PoliciesApplied { cost, until };
        TopologyPlan { facts, answer }
    }

    /// The address after `fact` and its subqueues before, if it has or had any.
    fn subqueue_change(
        &self,
        id: AddressId,
        fact: Option<&TopologyFact>,
    ) -> Option<(AddressSpec, Option<Arc<SubqueueSpec>>)> {
        let known = &*self.topology.address_by_id(id)?.spec;
        let spec = match fact {
            Some(TopologyFact::AddressSet { spec, .. }) => spec,
            _ => known,
        };
        let has_any = spec.subqueues.is_some() || known.subqueues.is_some();
        has_any.then(|| (spec.clone(), known.subqueues.clone()))
    }

    /// The queues, then the addresses, each sorted by name.
    pub fn targets_with_prefix<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a BindingTargetName>,
    ) -> impl Iterator<Item = BindingTarget> {
        let first = Bound::Included(prefix);
        let (queues, addresses) = match after {
            None => (Some(first), first),
            Some(BindingTargetName::Queue(name)) => (Some(Bound::Excluded(&**name)), first),
            Some(BindingTargetName::Address(name)) => (None, Bound::Excluded(&**name)),
        };
        self.names().into_iter().flat_map(move |names| {
            let queues = queues.into_iter();
            let queues = queues.flat_map(move |from| with_prefix(&names.queues, prefix, from));
            let addresses = with_prefix(&names.addresses, prefix, addresses);
            let queues = queues.map(BindingTarget::Queue);
            queues.chain(addresses.map(BindingTarget::Address))
        })
    }

    fn reapply_to_queue(&self, id: QueueId, steps: &mut u64) -> Option<TopologyFact> {
        let spec = &self.topology.queue_by_id(id)?.spec;
        let policies = self.match_queue(spec, steps);
        (policies != spec.policies).then(|| TopologyFact::QueueSet {
            id,
            spec: QueueSpec {
                policies,
                ..spec.clone()
            },
        })
    }

    fn reapply_to_address(&self, id: AddressId, steps: &mut u64) -> Option<TopologyFact> {
        let address = self.topology.address_by_id(id);
        let spec = &address.filter(|address| !address.is_default())?.spec;
        let policies = self.match_address(&spec.name, steps);
        let subqueues = self.subqueues_of(spec, policies.as_deref());
        let differs = policies != spec.policies || subqueues != spec.subqueues;
        differs.then(|| TopologyFact::AddressSet {
            id,
            spec: AddressSpec {
                policies,
                subqueues,
                ..AddressSpec::clone(spec)
            },
        })
    }
}

fn with_prefix<'a, Id: Copy>(
    names: &'a RedBlackTreeMapSync<Arc<str>, Id>,
    prefix: &'a str,
    from: Bound<&'a str>,
) -> impl Iterator<Item = Id> {
    let following = names.range::<str, _>((from, Bound::Unbounded));
    let found = following.take_while(move |(name, _)| name.starts_with(prefix));
    found.map(|(_, id)| *id)
}
