//! Policies: options for all objects of a namespace whose names match a pattern.
//!
//! Patterns are evaluated only when a change is planned. The facts contain the result, so every
//! replay gives the same options, whatever a later version thinks of the pattern.

use std::cmp::Reverse;
use std::sync::Arc;

use super::TopologyScope;
use super::deduplication::DeduplicationSpec;
use super::options::UnknownOption;
use super::policy_index::Policy;
use super::queue_options::{
    DeadLetter, DeadLetterStrategy, Overflow, QueueOptions, QueueType, RetryDelay,
};
use super::spec::QueueSpec;
use super::subqueues::SubqueueSpec;
use crate::id::NamespaceId;
use crate::message_group::GroupBy;

/// The declaration of a policy.
#[derive(Clone, PartialEq, Debug)]
pub struct PolicySpec {
    pub namespace: NamespaceId,
    pub name: Arc<str>,
    pub layer: PolicyLayer,
    /// A regular expression that matches anywhere in a name.
    pub pattern: Arc<str>,
    pub targets: PolicyTargets,
    /// The types of queues to which it does not apply.
    pub excluded: Vec<QueueType>,
    /// Only the matching policy with the highest priority applies to an object.
    pub priority: i64,
    pub options: PolicyOptions,
    /// Arguments of the declaring front end, not interpreted by the core.
    pub arguments: Arc<[u8]>,
    pub unknown_options: Box<[UnknownOption]>,
}

impl PolicySpec {
    /// A policy without options.
    pub fn new(name: impl Into<Arc<str>>, layer: PolicyLayer, pattern: &str) -> PolicySpec {
        PolicySpec {
            namespace: NamespaceId::default(),
            name: name.into(),
            layer,
            pattern: pattern.into(),
            targets: PolicyTargets::default(),
            excluded: Vec::new(),
            priority: 0,
            options: PolicyOptions::default(),
            arguments: Arc::default(),
            unknown_options: Box::default(),
        }
    }

    fn is_for_queues_of(&self, queue_type: QueueType) -> bool {
        self.targets.queues && !self.excluded.contains(&queue_type)
    }
}

/// One policy of each layer applies to an object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum PolicyLayer {
    /// Set by users. What an object declares usually prevails.
    #[default]
    User,
    /// Set by the operator. Its limits hold whatever users declare.
    Operator,
}

/// The kinds of objects to which a policy applies.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PolicyTargets {
    pub queues: bool,
    pub addresses: bool,
}

/// The options that a policy sets. Those of queues are explained at [`QueueOptions`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PolicyOptions {
    pub message_ttl_ms: Option<u64>,
    pub idle_ms: Option<u64>,
    pub messages_max: Option<u64>,
    pub body_bytes_max: Option<u64>,
    /// Only for streams.
    pub age_ms_max: Option<u64>,
    pub overflow: Option<Overflow>,
    pub deduplication: Option<Arc<DeduplicationSpec>>,
    pub group_by: Option<Arc<GroupBy>>,
    pub dead_letter_address: Option<Arc<str>>,
    pub dead_letter_key: Option<Arc<str>>,
    pub dead_letter_strategy: Option<DeadLetterStrategy>,
    /// See [`ReturnOptions`](super::ReturnOptions).
    pub attempts_max: Option<i64>,
    pub retry_delay: RetryDelay,
    pub ack_timeout_ms: Option<u64>,
    pub history_ms: Option<u64>,
    pub history_bytes_max: Option<u64>,
    /// In a partitioned address, it limits each consumer group.
    pub delivery_rate: Option<u64>,
    /// The alternate address of an address.
    pub alternate: Option<Arc<str>>,
    /// The queues that each address gets.
    pub subqueues: Option<Arc<SubqueueSpec>>,
    /// The messages of its queues and addresses get [timelines](crate::timeline).
    pub timeline: bool,
}

impl PolicyOptions {
    pub fn has_history(&self) -> bool {
        self.history_ms.is_some() || self.history_bytes_max.is_some()
    }
}

/// What policies change in a queue.
#[derive(Clone, PartialEq, Debug)]
pub struct QueuePolicies {
    pub applied: AppliedPolicies,
    /// The declared options, merged with those of the policies.
    pub options: QueueOptions,
    pub unknown_options: Box<[UnknownOption]>,
}

/// What policies change in an address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AddressPolicies {
    pub applied: AppliedPolicies,
    /// Used if the address declares no alternate address.
    pub alternate: Option<Arc<str>>,
}

/// The names of the policies that apply to an object.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AppliedPolicies {
    pub user: Option<Arc<str>>,
    pub operator: Option<Arc<str>>,
}

/// Looking at a policy takes as long as so many steps of a pattern.
const CANDIDATE_STEPS: u64 = 4;

/// The policies of one namespace that apply to an object, one per layer.
#[derive(Clone, Copy, Default)]
struct MatchingPolicies<'p> {
    user: Option<&'p PolicySpec>,
    operator: Option<&'p PolicySpec>,
}

impl<'p> MatchingPolicies<'p> {
    /// With equal priorities, the first name wins.
    fn find(
        scope: TopologyScope<'p>,
        is_target: impl Fn(&PolicySpec) -> bool,
        name: &str,
        steps: &mut u64,
    ) -> MatchingPolicies<'p> {
        let mut found = MatchingPolicies::default();
        let Some(names) = scope.names().filter(|names| names.policies.len() > 0) else {
            return found;
        };
        let rank = |spec: &'p PolicySpec| (spec.priority, Reverse(&*spec.name));
        for policy in names.policies.candidates(name) {
            *steps += CANDIDATE_STEPS;
            let best = match policy.spec.layer {
                PolicyLayer::User => &mut found.user,
                PolicyLayer::Operator => &mut found.operator,
            };
            if best.is_none_or(|best| rank(&policy.spec) > rank(best))
                && is_target(&policy.spec)
                && policy.matches(name, steps, scope.topology().exhaustions())
            {
                *best = Some(&policy.spec);
            }
        }
        found
    }

    fn applied(self) -> Option<AppliedPolicies> {
        let name = |policy: Option<&PolicySpec>| policy.map(|policy| Arc::clone(&policy.name));
        let applied = AppliedPolicies {
            user: name(self.user),
            operator: name(self.operator),
        };
        (applied != AppliedPolicies::default()).then_some(applied)
    }

    fn merge_queue(self, declared: &QueueSpec) -> Option<Box<QueuePolicies>> {
        self.applied().map(|applied| {
            let mut options = declared.options.clone();
            if declared.queue_type == QueueType::Stream {
                self.merge_stream(&mut options);
            } else {
                if let Some(policy) = self.user {
                    add_policy(&mut options, &policy.options, declared.queue_type);
                }
                if let Some(policy) = self.operator {
                    add_operator_policy(&mut options, &policy.options);
                }
            }
            Box::new(QueuePolicies {
                applied,
                options,
                unknown_options: Box::default(),
            })
        })
    }

    /// The retention of a policy prevails over the declared one.
    fn merge_stream(self, options: &mut QueueOptions) {
        let policies = self.user.into_iter().chain(self.operator);
        let rates = policies.clone().filter_map(|it| it.options.delivery_rate);
        options.delivery_rate = rates.min();
        let bytes_max = policies.filter_map(|policy| policy.options.body_bytes_max);
        options.body_bytes_max = bytes_max.min().or(options.body_bytes_max);
        let age_ms_max = self.user.and_then(|policy| policy.options.age_ms_max);
        options.age_ms_max = age_ms_max.or(options.age_ms_max);
    }

    fn merge_address(self) -> Option<Box<AddressPolicies>> {
        self.applied().map(|applied| {
            let policy = self.user.map(|policy| &policy.options);
            let alternate = policy.and_then(|options| options.alternate.clone());
            Box::new(AddressPolicies { applied, alternate })
        })
    }
}

/// Limits of both are valid, so the lower one is effective. Otherwise the declared option prevails.
/// Only quorum queues take the dead-letter strategy of a policy.
fn add_policy(options: &mut QueueOptions, policy: &PolicyOptions, queue_type: QueueType) {
    add_limits(options, policy);
    match queue_type {
        QueueType::Classic | QueueType::Stream => {
            options.overflow = options.overflow.or(policy.overflow);
        }
        QueueType::Quorum => {
            options.overflow = policy.overflow.or(options.overflow);
            let declared = options.dead_letter_strategy;
            options.dead_letter_strategy = declared.or(policy.dead_letter_strategy);
        }
    }
    options.returns.delay.returns = policy.retry_delay.returns.or(options.returns.delay.returns);
    options.group_by = policy.group_by.clone();
    let deduplication = options.deduplication.take();
    options.deduplication = deduplication.or_else(|| policy.deduplication.clone());
    let declared = options.dead_letter.take();
    let declared_address = declared.as_ref().map(|declared| &declared.address);
    let address = declared_address.or(policy.dead_letter_address.as_ref());
    options.dead_letter = address.cloned().map(|address| match declared {
        Some(declared) => DeadLetter {
            key: declared.key.or_else(|| policy.dead_letter_key.clone()),
            ..declared
        },
        None => DeadLetter {
            address,
            key: policy.dead_letter_key.clone(),
            persistent_only: false,
            create_queue: false,
        },
    });
}

fn add_operator_policy(options: &mut QueueOptions, policy: &PolicyOptions) {
    add_limits(options, policy);
    options.overflow = policy.overflow.or(options.overflow);
    options.returns.delay.returns = policy.retry_delay.returns.or(options.returns.delay.returns);
}

fn add_limits(options: &mut QueueOptions, policy: &PolicyOptions) {
    let returns = &mut *options.returns;
    for (limit, other) in [
        (&mut options.message_ttl_ms, policy.message_ttl_ms),
        (&mut options.idle_ms, policy.idle_ms),
        (&mut options.messages_max, policy.messages_max),
        (&mut options.body_bytes_max, policy.body_bytes_max),
        (&mut options.ack_timeout_ms, policy.ack_timeout_ms),
        (&mut options.history_ms, policy.history_ms),
        (&mut options.history_bytes_max, policy.history_bytes_max),
        (&mut options.delivery_rate, policy.delivery_rate),
        (&mut returns.delay.min_ms, policy.retry_delay.min_ms),
        (&mut returns.delay.max_ms, policy.retry_delay.max_ms),
    ] {
        *limit = match (*limit, other) {
            (Some(limit), Some(other)) => Some(limit.min(other)),
            (limit, other) => limit.or(other),
        };
    }
    let attempts_max = &mut returns.attempts_max;
    *attempts_max = match (*attempts_max, policy.attempts_max) {
        // A negative number is no limit.
        (Some(max), Some(other)) if max < 0 || other < 0 => Some(max.max(other)),
        (Some(max), Some(other)) => Some(max.min(other)),
        (max, other) => max.or(other),
    };
}

impl TopologyScope<'_> {
    /// The policies that apply to a queue. A queue without a name belongs to an address and has none.
    pub fn queue_policies(&self, spec: &QueueSpec) -> Option<Box<QueuePolicies>> {
        self.match_queue(spec, &mut 0)
    }

    /// The policies that apply to an address.
    pub fn address_policies(&self, name: &str) -> Option<Box<AddressPolicies>> {
        self.match_address(name, &mut 0)
    }

    /// Whether a policy matches the type and the name of a queue, whatever its priority.
    pub fn policy_matches_queue(&self, policy: &Policy, spec: &QueueSpec) -> bool {
        policy.spec.is_for_queues_of(spec.queue_type) && self.policy_matches(policy, &spec.name)
    }

    /// Whether a policy matches an address, whatever its priority.
    pub fn policy_matches_address(&self, policy: &Policy, name: &str) -> bool {
        policy.spec.targets.addresses && self.policy_matches(policy, name)
    }

    /// Whether the pattern of a policy matches a name.
    pub fn policy_matches(&self, policy: &Policy, name: &str) -> bool {
        name.starts_with(&*policy.prefix)
            && policy.matches(name, &mut 0, self.topology().exhaustions())
    }

    /// Adds the steps of the patterns to `steps`.
    pub fn match_queue(&self, spec: &QueueSpec, steps: &mut u64) -> Option<Box<QueuePolicies>> {
        if spec.name.is_empty() || spec.made_by_broker {
            return None;
        }
        let is_target = |policy: &PolicySpec| policy.is_for_queues_of(spec.queue_type);
        let mut found =
            MatchingPolicies::find(*self, is_target, &spec.name, steps).merge_queue(spec)?;
        // To outrank a policy is no order to delete the history that it has kept.
        if spec.keeps_history() && !found.options.has_history() {
            let keeps = |policy: &PolicySpec| is_target(policy) && policy.options.has_history();
            let outranked = MatchingPolicies::find(*self, keeps, &spec.name, steps);
            if let Some(kept) = outranked.merge_queue(spec) {
                found.options.history_ms = kept.options.history_ms;
                found.options.history_bytes_max = kept.options.history_bytes_max;
            }
        }
        Some(found)
    }

    pub(super) fn match_address(
        &self,
        name: &str,
        steps: &mut u64,
    ) -> Option<Box<AddressPolicies>> {
        let is_target = |policy: &PolicySpec| policy.targets.addresses;
        MatchingPolicies::find(*self, is_target, name, steps).merge_address()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_are_merged_with_declared_options() {
        let merged = |declared: QueueOptions, policy: PolicyOptions, queue_type| {
            let mut options = declared;
            add_policy(&mut options, &policy, queue_type);
            options
        };
        for (declared, policy, expected) in [
            (None, Some(100), Some(100)),
            (Some(5), None, Some(5)),
            (Some(5), Some(3), Some(3)),
            (Some(3), Some(5), Some(3)),
            (Some(-1), Some(5), Some(5)),
            (Some(5), Some(-1), Some(5)),
            (Some(-1), Some(-2), Some(-1)),
        ] {
            let mut options = QueueOptions::default();
            options.returns.attempts_max = declared;
            let limit = PolicyOptions {
                attempts_max: policy,
                ..PolicyOptions::default()
            };
            let merged = merged(options, limit, QueueType::Quorum);
            assert_eq!(merged.returns.attempts_max, expected);
        }
        let declared = QueueOptions {
            overflow: Some(Overflow::DropHead),
            ..QueueOptions::default()
        };
        let policy = PolicyOptions {
            overflow: Some(Overflow::Refuse),
            ..PolicyOptions::default()
        };
        for (queue_type, expected) in [
            (QueueType::Classic, Overflow::DropHead),
            (QueueType::Quorum, Overflow::Refuse),
        ] {
            let merged = merged(declared.clone(), policy.clone(), queue_type);
            assert_eq!(merged.overflow, Some(expected));
        }
    }
}
