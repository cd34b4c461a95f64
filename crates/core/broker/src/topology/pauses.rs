//! Pauses of queues and consumer groups, and the delivery rate of groups. Dispatch enforces both.

use std::sync::Arc;

use super::plan::{TopologyAnswer, TopologyPlan, missing};
use super::policy::PolicyLayer;
use super::spec::{ConsumerGroupSpec, QueueSpec, TopologyFact};
use super::{Topology, TopologyScope};
use crate::id::AddressId;
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::refusal::{Refusal, ResourceKind};

/// What an operator can pause.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PauseTarget {
    Queue(Arc<str>),
    Group(Arc<str>),
}

impl TopologyScope<'_> {
    pub(super) fn plan_pause(
        &self,
        target: &PauseTarget,
        is_paused: bool,
    ) -> Result<TopologyPlan, Refusal> {
        if is_paused {
            self.topology
                .require_version(MACHINE_VERSION_SEVENTH, "a pause")?;
        }
        let (was_paused, fact) = match target {
            PauseTarget::Queue(name) => {
                let known = self.queue(name);
                let known = known.ok_or_else(|| missing(ResourceKind::Queue, name))?;
                let spec = QueueSpec {
                    is_paused,
                    ..known.spec.clone()
                };
                let id = known.id;
                (known.spec.is_paused, TopologyFact::QueueSet { id, spec })
            }
            PauseTarget::Group(name) => {
                let known = self.group(name);
                let known = known.ok_or_else(|| missing(ResourceKind::ConsumerGroup, name))?;
                let spec = ConsumerGroupSpec {
                    is_paused,
                    ..known.spec.clone()
                };
                let id = known.id;
                (known.spec.is_paused, TopologyFact::GroupSet { id, spec })
            }
        };
        Ok(TopologyPlan {
            facts: Vec::from_iter((was_paused != is_paused).then_some(fact)),
            answer: TopologyAnswer::QueueConfigured,
        })
    }
}

impl Topology {
    /// The messages per second that the policies of a partitioned address allow each of its groups.
    pub fn group_delivery_rate(&self, address: AddressId) -> Option<u64> {
        let spec = &self.address_by_id(address)?.spec;
        let applied = &spec.policies.as_ref()?.applied;
        let rate = |layer, name: &Option<Arc<str>>| {
            let policy = self.scope(spec.namespace).policy(layer, name.as_ref()?)?;
            policy.spec.options.delivery_rate
        };
        let rates = [
            rate(PolicyLayer::User, &applied.user),
            rate(PolicyLayer::Operator, &applied.operator),
        ];
        rates.into_iter().flatten().min()
    }
}
