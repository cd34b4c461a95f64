//! Plans changes of addresses.

use std::sync::Arc;

use super::TopologyScope;
use super::draft::TopologyDraft;
use super::equivalence::compare_addresses;
use super::plan::{TopologyAnswer, TopologyPlan, check_room, missing, refuse_default};
use super::queue_options::QueueOptions;
use super::removal_plan::{RemovalPlan, removal_of};
use super::spec::*;
use super::text_limits::check_attributes;
use crate::id::{AddressId, Durability, QueueId, ShardId};
use crate::refusal::{Refusal, ResourceKind};

impl TopologyScope<'_> {
    pub(super) fn plan_declare_address(&self, spec: &AddressSpec) -> Result<TopologyPlan, Refusal> {
        assert_eq!(
            spec.router == Router::Partitioned,
            spec.partitions.is_some()
        );
        assert_eq!(spec.router == Router::RecentHistory, spec.history.is_some());
        assert!(spec.router != Router::Deduplicating || spec.deduplication.is_some());
        refuse_default(&spec.name)?;
        let grant = self.topology.grant_address(spec);
        let spec = AddressSpec {
            namespace: self.namespace(),
            durability: grant.durability,
            granted_durable: grant.exceeds_request,
            reserved: false,
            ..spec.clone()
        };
        match self.address(&spec.name) {
            Some(known) => {
                compare_addresses(known, &spec)?;
                Ok(TopologyPlan::nothing(TopologyAnswer::AddressDeclared {
                    id: known.id,
                    created: false,
                }))
            }
            None => self.create_address(spec),
        }
    }

    pub(super) fn plan_set_partitions(&self, spec: &AddressSpec) -> Result<TopologyPlan, Refusal> {
        assert!(spec.router == Router::Partitioned && spec.partitions.is_some());
        refuse_default(&spec.name)?;
        // Only retention may remove messages from a partition, so its address must be durable.
        let spec = AddressSpec {
            namespace: self.namespace(),
            durability: Durability::Durable,
            auto_delete: false,
            reserved: false,
            owner: None,
            ..spec.clone()
        };
        let Some(known) = self.address(&spec.name) else {
            return self.create_address(spec);
        };
        if known.spec.reserved {
            return Err(Refusal::Reserved {
                kind: ResourceKind::Address,
                name: (*spec.name).into(),
            });
        }
        if known.spec.router != Router::Partitioned {
            return Err(Refusal::AddressTaken {
                name: (*spec.name).into(),
            });
        }
        check_attributes(&spec, Some(&known.spec))?;
        let answer = TopologyAnswer::AddressDeclared {
            id: known.id,
            created: false,
        };
        let spec = AddressSpec {
            policies: known.spec.policies.clone(),
            payer: known.spec.payer.clone(),
            unknown_options: known.spec.unknown_options.clone(),
            ..spec
        };
        if *known.spec == spec {
            return Ok(TopologyPlan::nothing(answer));
        }
        Ok(TopologyPlan::one(
            TopologyFact::AddressSet { id: known.id, spec },
            answer,
        ))
    }

    pub(super) fn plan_configure_address(
        &self,
        wanted: &AddressSpec,
    ) -> Result<TopologyPlan, Refusal> {
        refuse_default(&wanted.name)?;
        let known = self.address(&wanted.name);
        let known = known.ok_or_else(|| missing(ResourceKind::Address, &wanted.name))?;
        let spec = AddressSpec {
            alternate: wanted.alternate.clone(),
            arguments: Arc::clone(&wanted.arguments),
            ..AddressSpec::clone(&known.spec)
        };
        self.topology.check_address_texts(&spec)?;
        let (id, created) = (known.id, false);
        let answer = TopologyAnswer::AddressDeclared { id, created };
        Ok(TopologyPlan::one(
            TopologyFact::AddressSet { id, spec },
            answer,
        ))
    }

    fn create_address(&self, mut spec: AddressSpec) -> Result<TopologyPlan, Refusal> {
        self.open_namespace()?;
        self.topology.check_name(&spec.name)?;
        self.topology.check_address_texts(&spec)?;
        spec.policies = self.address_policies(&spec.name);
        spec.subqueues = self.subqueues_of(&spec, spec.policies.as_deref());
        check_room(
            "exchanges and topics",
            self.topology.address_count(),
            self.topology.limits().addresses,
        )?;
        let id = AddressId(self.topology.counters.address);
        let mut facts = Vec::with_capacity(2);
        if let Some(history) = &spec.history {
            let options = QueueOptions {
                messages_max: Some(history.messages_max),
                ..QueueOptions::default()
            };
            let queue = self.create_own_queue(options, spec.durability, &mut facts)?;
            spec.history_queue = Some(queue);
        }
        if let Some(deduplication) = &spec.deduplication {
            let options = QueueOptions {
                deduplication: Some(Arc::clone(deduplication)),
                ..QueueOptions::default()
            };
            let queue = self.create_own_queue(options, spec.durability, &mut facts)?;
            spec.key_queue = Some(queue);
        }
        let with_subqueues = spec.subqueues.is_some().then(|| spec.clone());
        facts.push(TopologyFact::AddressSet { id, spec });
        if let Some(spec) = with_subqueues {
            let mut plan = TopologyDraft::after(self.topology, facts);
            plan.create_subqueues(&spec)?;
            facts = plan.facts;
        }
        let answer = TopologyAnswer::AddressDeclared { id, created: true };
        Ok(TopologyPlan { facts, answer })
    }

    /// Creates a queue that belongs to a new address. `facts` has those that were created before.
    fn create_own_queue(
        &self,
        options: QueueOptions,
        durability: Durability,
        facts: &mut Vec<TopologyFact>,
    ) -> Result<QueueId, Refusal> {
        let topology = self.topology;
        let count = topology.queue_count() + facts.len();
        check_room("queues", count, topology.limits().queues)?;
        let number = topology.counters.queue + facts.len() as u64;
        let id = QueueId::new(number, ShardId::of(durability));
        let spec = QueueSpec {
            namespace: self.namespace(),
            options,
            ..QueueSpec::new("", durability)
        };
        facts.push(TopologyFact::QueueSet { id, spec });
        Ok(id)
    }

    pub(super) fn plan_delete_address(
        &self,
        name: &str,
        condition: UnusedCondition,
    ) -> Result<TopologyPlan, Refusal> {
        refuse_default(name)?;
        let Some(address) = self.address(name) else {
            return Ok(TopologyPlan::nothing(TopologyAnswer::Deleted {
                existed: false,
            }));
        };
        if address.spec.reserved {
            return Err(Refusal::Reserved {
                kind: ResourceKind::Address,
                name: name.into(),
            });
        }
        match condition {
            UnusedCondition::Required if self.topology.is_bound(address) => {
                return Err(Refusal::InUse {
                    kind: ResourceKind::Address,
                    name: name.into(),
                });
            }
            UnusedCondition::Required | UnusedCondition::NotRequired => {}
        }
        let mut draft = RemovalPlan::new(self.topology);
        draft.remove(removal_of(address));
        Ok(draft.finish(TopologyAnswer::Deleted { existed: true }))
    }
}
