//! Plans topology changes: checks whether a change is allowed, and returns its facts and its
//! answer.

use std::sync::Arc;

use super::bindings::BindingIdentity;
use super::equivalence::redeclare_queue;
use super::removal_plan::RemovalPlan;
use super::spec::*;
use super::text_limits::{check_arguments, check_group_texts};
use super::{Topology, TopologyScope};
use crate::bytes::Undecodable;
use crate::filter;
use crate::id::{
    AddressId, BindingId, ConsumerGroupId, Durability, NamespaceId, QueueId, SessionId, ShardId,
};
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::refusal::{Refusal, ResourceKind};

/// An allowed change.
#[derive(Clone, PartialEq, Debug)]
pub struct TopologyPlan {
    /// To be applied in this order; empty if the change has no effect.
    pub facts: Vec<TopologyFact>,
    pub answer: TopologyAnswer,
}

/// The answer to the client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TopologyAnswer {
    AddressDeclared {
        id: AddressId,
        created: bool,
    },
    /// `created` is false if an implicit queue became an explicit one.
    QueueDeclared {
        id: QueueId,
        created: bool,
    },
    /// Also the answer to a pause of a group.
    QueueConfigured,
    Deleted {
        existed: bool,
    },
    /// `created` is false if only the filter was replaced.
    Bound {
        id: BindingId,
        created: bool,
    },
    Unbound {
        existed: bool,
    },
    GroupSet {
        id: ConsumerGroupId,
        created: bool,
    },
    UserSet {
        created: bool,
    },
    NamespaceSet {
        id: NamespaceId,
        created: bool,
    },
    PolicySet {
        created: bool,
    },
    PermissionSet {
        created: bool,
    },
    ParameterSet {
        created: bool,
    },
    SharedSettingsSet,
    PoliciesApplied {
        /// 1 for each object that was looked at, and more for the steps of patterns.
        cost: usize,
        /// The last object; `None` if no others follow.
        until: Option<BindingTarget>,
    },
    Reserved,
    Ended,
}

impl TopologyPlan {
    pub(super) fn nothing(answer: TopologyAnswer) -> TopologyPlan {
        TopologyPlan {
            facts: Vec::new(),
            answer,
        }
    }

    pub(super) fn one(fact: TopologyFact, answer: TopologyAnswer) -> TopologyPlan {
        TopologyPlan {
            facts: vec![fact],
            answer,
        }
    }
}

impl TopologyScope<'_> {
    /// Validates a change of this namespace without applying it. The facts are valid only for this version of the
    /// topology. A replay accepts them.
    pub fn plan(&self, change: &TopologyChange) -> Result<TopologyPlan, Refusal> {
        let plan = (self.plan_bind_replaced(change)).unwrap_or_else(|| self.plan_facts(change))?;
        match self.topology.would_read_all(&plan.facts) {
            Ok(()) => Ok(plan),
            Err(Undecodable(part)) => Err(Refusal::NotStorable { part }),
        }
    }

    fn plan_facts(&self, change: &TopologyChange) -> Result<TopologyPlan, Refusal> {
        match change {
            TopologyChange::DeclareAddress(spec) => self.plan_declare_address(spec),
            TopologyChange::SetPartitions(spec) => self.plan_set_partitions(spec),
            TopologyChange::EditPartitions { spec, edit } => {
                let known = self.address(&spec.name);
                let edited = known.and_then(|known| edit.applied(&known.spec, spec));
                self.plan_set_partitions(edited.as_ref().unwrap_or(spec))
            }
            TopologyChange::Reserve(specs) => Ok(self.plan_reserve(specs)),
            TopologyChange::DeleteAddress { name, condition } => {
                self.plan_delete_address(name, *condition)
            }
            TopologyChange::ConfigureAddress(spec) => self.plan_configure_address(spec),
            TopologyChange::DeleteIfEmpty(BindingTargetName::Address(name)) => {
                self.plan_delete_address(name, UnusedCondition::NotRequired)
            }
            TopologyChange::DeleteIfEmpty(BindingTargetName::Queue(name)) => {
                Ok(self.plan_delete_queue(name))
            }
            TopologyChange::DeclareQueue(spec) => self.plan_declare_queue(spec),
            TopologyChange::ConfigureQueue(spec) => self.plan_configure_queue(spec),
            TopologyChange::DeleteQueue { name } => Ok(self.plan_delete_queue(name)),
            TopologyChange::Bind {
                source,
                target,
                key,
                filter,
                arguments,
            } => self.plan_bind(source, target, key, filter.as_ref(), arguments),
            TopologyChange::Unbind {
                source,
                target,
                key,
                arguments,
            } => self.plan_unbind(source, target, key, arguments),
            TopologyChange::SetGroup(spec) => self.plan_set_group(spec),
            TopologyChange::DeleteGroup { name } | TopologyChange::DeleteGroupAt { name, .. } => {
                Ok(self.plan_delete_group(name))
            }
            TopologyChange::RetireGroup { name } => Ok(self.plan_retire_group(name)),
            TopologyChange::SetPaused { target, is_paused } => self.plan_pause(target, *is_paused),
            TopologyChange::SetUser(spec) => self.topology.plan_set_user(spec),
            TopologyChange::DeleteUser { name } => Ok(self.topology.plan_delete_user(name)),
            TopologyChange::SetNamespace(spec) => self.topology.plan_set_namespace(spec),
            TopologyChange::DeleteNamespace { name } => self.topology.plan_delete_namespace(name),
            TopologyChange::EmptyNamespace { id, at_most } => {
                Ok(self.topology.plan_empty_namespace(*id, *at_most))
            }
            TopologyChange::SetPolicy(spec) => self.plan_set_policy(spec),
            TopologyChange::DeletePolicy { layer, name } => {
                Ok(self.plan_delete_policy(*layer, name))
            }
            TopologyChange::ApplyPolicies {
                prefix,
                after,
                cost_max,
            } => Ok(self.plan_apply_policies(prefix, after.as_ref(), *cost_max)),
            TopologyChange::SetParameter { name, value } => {
                self.topology.plan_set_parameter(name, value)
            }
            TopologyChange::DeleteParameter { name } => {
                Ok(self.topology.plan_delete_parameter(name))
            }
            TopologyChange::Component(change) => self.plan_component_change(change),
            TopologyChange::SetSharedSettings(text) => {
                Ok(self.topology.plan_set_shared_settings(text))
            }
            TopologyChange::SetPermission(spec) => self.plan_set_permission(spec),
            TopologyChange::DeletePermission { user } => self.plan_delete_permission(user),
            TopologyChange::SetTopicPermission(spec) => self.plan_set_topic_permission(spec),
            TopologyChange::DeleteTopicPermissions { user, address } => {
                self.plan_delete_topic_permissions(user, address.as_ref())
            }
            TopologyChange::EndSession { session, at_most } => {
                Ok(self.plan_end_session(*session, *at_most))
            }
        }
    }

    fn plan_declare_queue(&self, spec: &QueueSpec) -> Result<TopologyPlan, Refusal> {
        if spec.options.needs_seventh_version() {
            let feature = "an argument of this queue";
            self.topology
                .require_version(MACHINE_VERSION_SEVENTH, feature)?;
        }
        let grant = self.topology.grant_queue(spec);
        let spec = QueueSpec {
            namespace: self.namespace(),
            durability: grant.durability,
            granted_durable: grant.exceeds_request,
            ..spec.clone()
        };
        match self.queue(&spec.name) {
            Some(known) => redeclare_queue(self, known, spec),
            None => self.create_queue(spec),
        }
    }

    fn plan_configure_queue(&self, wanted: &QueueSpec) -> Result<TopologyPlan, Refusal> {
        let answer = TopologyAnswer::QueueConfigured;
        let differs = |known: &QueueSpec| {
            known.implicit == wanted.implicit
                && (known.options != wanted.options || known.arguments != wanted.arguments)
        };
        let Some(known) = self
            .queue(&wanted.name)
            .filter(|known| differs(&known.spec))
        else {
            return Ok(TopologyPlan::nothing(answer));
        };
        let mut spec = QueueSpec {
            options: wanted.options.clone(),
            arguments: Arc::clone(&wanted.arguments),
            ..known.spec.clone()
        };
        self.topology.check_queue_texts(&spec)?;
        spec.policies = self.queue_policies(&spec);
        Ok(TopologyPlan::one(
            TopologyFact::QueueSet { id: known.id, spec },
            answer,
        ))
    }

    fn create_queue(&self, spec: QueueSpec) -> Result<TopologyPlan, Refusal> {
        if spec.name.is_empty() {
            return Err(Refusal::Reserved {
                kind: ResourceKind::Queue,
                name: "".into(),
            });
        }
        self.open_namespace()?.check_queue_limit(&spec)?;
        self.topology.check_name(&spec.name)?;
        self.topology.check_queue_texts(&spec)?;
        let spec = QueueSpec {
            policies: self.queue_policies(&spec),
            ..self.with_intake(spec)
        };
        check_room(
            "queues",
            self.topology.queue_count(),
            self.topology.limits().queues,
        )?;
        let id = QueueId::new(self.topology.counters.queue, ShardId::of(spec.durability));
        let implicit_binding = (self.topology.implicit_binding)(&spec.name)
            .and_then(|implicit_binding| {
                Some((
                    self.address(&implicit_binding.source)?,
                    implicit_binding.key,
                ))
            })
            .filter(|(source, _)| !source.is_default());
        let mut facts = Vec::with_capacity(2);
        if let Some((source, key)) = implicit_binding {
            check_room(
                "bindings",
                self.topology.binding_count(),
                self.topology.limits().bindings,
            )?;
            self.topology.check_name(&key)?;
            let durability = match source.spec.durability {
                Durability::Durable => spec.durability,
                Durability::Volatile => Durability::Volatile,
            };
            let binding = BindingSpec::new(source.id, BindingTarget::Queue(id), key);
            facts.push(TopologyFact::QueueSet { id, spec });
            let binding_id = BindingId(self.topology.counters.binding);
            facts.push(TopologyFact::Bound {
                id: binding_id,
                binding,
                durability,
            });
        } else {
            facts.push(TopologyFact::QueueSet { id, spec });
        }
        Ok(TopologyPlan {
            facts,
            answer: TopologyAnswer::QueueDeclared { id, created: true },
        })
    }

    fn plan_delete_queue(&self, name: &str) -> TopologyPlan {
        let Some(queue) = self.queue(name) else {
            return TopologyPlan::nothing(TopologyAnswer::Deleted { existed: false });
        };
        let mut draft = RemovalPlan::new(self.topology);
        draft.remove(TopologyFact::QueueRemoved { id: queue.id });
        draft.finish(TopologyAnswer::Deleted { existed: true })
    }

    fn plan_bind(
        &self,
        source: &str,
        target: &BindingTargetName,
        key: &Arc<str>,
        filter: Option<&Arc<filter::Predicate>>,
        arguments: &Arc<[u8]>,
    ) -> Result<TopologyPlan, Refusal> {
        refuse_default_edge(source, target)?;
        let source = self
            .address(source)
            .ok_or_else(|| missing(ResourceKind::Address, source))?;
        let target = self.target(target).ok_or_else(|| match target {
            BindingTargetName::Queue(name) => missing(ResourceKind::Queue, name),
            BindingTargetName::Address(name) => missing(ResourceKind::Address, name),
        })?;
        self.topology.check_binding_key(source.spec.router, key)?;
        if let Some(filter) = filter {
            filter.check(filter::FilterLimits::STORED)?;
        }
        let mut binding = BindingSpec {
            filter: filter.cloned(),
            arguments: Arc::clone(arguments),
            ..BindingSpec::new(source.id, target, Arc::clone(key))
        };
        let durability = self.topology.edge_durability(source.id, target);
        let (id, created) = match source.find(&BindingIdentity::of(&binding)) {
            Some(known) if known.spec.filter == binding.filter => {
                let (id, created) = (known.id, false);
                return Ok(TopologyPlan::nothing(TopologyAnswer::Bound { id, created }));
            }
            // The new filter replaces the old one.
            Some(known) => {
                binding.unknown_options = known.spec.unknown_options.clone();
                (known.id, false)
            }
            None => {
                check_arguments(arguments)?;
                check_room(
                    "bindings",
                    self.topology.binding_count(),
                    self.topology.limits().bindings,
                )?;
                (BindingId(self.topology.counters.binding), true)
            }
        };
        let bound = TopologyFact::Bound {
            id,
            binding,
            durability,
        };
        Ok(TopologyPlan::one(
            bound,
            TopologyAnswer::Bound { id, created },
        ))
    }

    fn plan_unbind(
        &self,
        source: &str,
        target: &BindingTargetName,
        key: &Arc<str>,
        arguments: &Arc<[u8]>,
    ) -> Result<TopologyPlan, Refusal> {
        refuse_default_edge(source, target)?;
        let known = self
            .address(source)
            .zip(self.target(target))
            .and_then(|(source, target)| {
                let (key, arguments) = (Arc::clone(key), Arc::clone(arguments));
                source.find(&BindingIdentity {
                    key,
                    target,
                    arguments,
                })
            });
        let Some(known) = known else {
            return Ok(TopologyPlan::nothing(TopologyAnswer::Unbound {
                existed: false,
            }));
        };
        let mut draft = RemovalPlan::new(self.topology);
        draft.remove(TopologyFact::Unbound {
            id: known.id,
            durability: known.durability,
        });
        Ok(draft.finish(TopologyAnswer::Unbound { existed: true }))
    }

    fn plan_set_group(&self, spec: &ConsumerGroupSpec) -> Result<TopologyPlan, Refusal> {
        let known = self.group(&spec.name);
        if known.is_none() {
            self.open_namespace()?;
            self.topology.check_new_name(&spec.name)?;
            // Retired groups have a limit of their own.
            let retired = self.names().map_or(0, |names| names.retired_groups.size());
            check_room(
                "groups",
                self.topology.group_count() - retired,
                self.topology.limits().groups,
            )?;
        }
        check_group_texts(spec, known.map(|known| &known.spec))?;
        let earlier = known.or_else(|| self.retired_group(&spec.name));
        let id = earlier.map_or(ConsumerGroupId(self.topology.counters.group), |it| it.id);
        let answer = TopologyAnswer::GroupSet {
            id,
            created: known.is_none(),
        };
        let mut spec = ConsumerGroupSpec {
            namespace: self.namespace(),
            ..spec.clone()
        };
        if let Some(group) = known {
            spec.payer.clone_from(&group.spec.payer);
            spec.is_paused = group.spec.is_paused;
            spec.unknown_options = group.spec.unknown_options.clone();
            if group.spec == spec {
                return Ok(TopologyPlan::nothing(answer));
            }
        }
        Ok(TopologyPlan::one(
            TopologyFact::GroupSet { id, spec },
            answer,
        ))
    }

    fn plan_delete_group(&self, name: &str) -> TopologyPlan {
        match self.group(name).or_else(|| self.retired_group(name)) {
            Some(group) => TopologyPlan::one(
                TopologyFact::GroupRemoved { id: group.id },
                TopologyAnswer::Deleted {
                    existed: !group.spec.is_retired(),
                },
            ),
            None => TopologyPlan::nothing(TopologyAnswer::Deleted { existed: false }),
        }
    }

    fn plan_end_session(&self, session: SessionId, at_most: usize) -> TopologyPlan {
        let mut draft = RemovalPlan::new(self.topology);
        for target in self.topology.owned_by(session).take(at_most) {
            match target {
                BindingTarget::Queue(id) => draft.remove(TopologyFact::QueueRemoved { id }),
                BindingTarget::Address(id) => draft.remove_address(id),
            }
        }
        draft.finish(TopologyAnswer::Ended)
    }

    fn target(&self, name: &BindingTargetName) -> Option<BindingTarget> {
        match name {
            BindingTargetName::Queue(name) => {
                self.queue(name).map(|queue| BindingTarget::Queue(queue.id))
            }
            BindingTargetName::Address(name) => self
                .address(name)
                .map(|address| BindingTarget::Address(address.id)),
        }
    }
}

impl Topology {
    /// Checks the name of a new object that cannot be without one.
    pub(super) fn check_new_name(&self, name: &str) -> Result<(), Refusal> {
        match name.is_empty() {
            true => Err(Refusal::NameMissing),
            false => self.check_name(name),
        }
    }

    pub(super) fn check_name(&self, name: &str) -> Result<(), Refusal> {
        let max = self.limits().name_bytes;
        if name.len() > max {
            return Err(Refusal::NameTooLong {
                bytes_max: max as u64,
            });
        }
        Ok(())
    }
}

pub(super) fn missing(kind: ResourceKind, name: &str) -> Refusal {
    Refusal::NotFound {
        kind,
        name: name.into(),
    }
}

pub(super) fn check_room(limit: &'static str, count: usize, max: usize) -> Result<(), Refusal> {
    if count >= max {
        Err(Refusal::LimitReached {
            limit,
            max: max as u64,
        })
    } else {
        Ok(())
    }
}

/// The default address cannot be declared, deleted or bound.
pub(super) fn refuse_default(name: &str) -> Result<(), Refusal> {
    if name.is_empty() {
        return Err(Refusal::Reserved {
            kind: ResourceKind::Address,
            name: name.into(),
        });
    }
    Ok(())
}

fn refuse_default_edge(source: &str, target: &BindingTargetName) -> Result<(), Refusal> {
    refuse_default(source)?;
    match target {
        BindingTargetName::Address(name) => refuse_default(name),
        BindingTargetName::Queue(_) => Ok(()),
    }
}
