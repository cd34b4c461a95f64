//! Says in advance what a change of a policy would do.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::answer::{
    DisplacedPolicies, DisplacedPolicy, ExcessMessages, ExpiringQueues, PolicyPreview,
    PreviewedDeadEnd, PreviewedNames, ReleasedObjects,
};
use broker::id::{Durability, NamespaceId, QueueId};
use broker::topology::{
    AppliedPolicies, Overflow, PolicyLayer, Queue, QueueOptions, QueueType, Topology,
    TopologyChange,
};
use server::mailbox::ControlHandle;

use super::messages::dead_letter_path::{DeadEnd, DeadEnds};
use super::policy_overlaps::overlap_warnings;
use super::queries::{self, MEASURED_MAX, SLICE_MAX};
use crate::error::ControlError;

/// The queues and exchanges to which a policy would apply after a change of it, so without those for
/// which another one is more important; those to which it applies now, and would not any more; and
/// the messages that would be lost.
pub(super) fn preview_change(
    handle: &ControlHandle,
    mut topology: Topology,
    namespace: NamespaceId,
    layer: PolicyLayer,
    name: &str,
    change: &TopologyChange,
) -> Result<PolicyPreview, ControlError> {
    let plan = topology.scope(namespace).plan(change)?;
    let mut warnings = overlap_warnings(topology.scope(namespace), layer, name, change);
    plan.facts.iter().for_each(|fact| topology.apply(fact));
    let scope = topology.scope(namespace);
    let policy_of = |applied: Option<&AppliedPolicies>| {
        applied.and_then(|applied| match layer {
            PolicyLayer::User => applied.user.clone(),
            PolicyLayer::Operator => applied.operator.clone(),
        })
    };
    let (mut queues, mut exchanges) = (PolicyReach::new(name), PolicyReach::new(name));
    let mut changed: Vec<(&Queue, QueueOptions)> = Vec::new();
    for queue in scope.queues() {
        let spec = &queue.spec;
        // The topology still has the policies that apply now.
        let (now, then) = (spec.policies.as_ref(), scope.queue_policies(spec));
        let present = policy_of(now.map(|policies| &policies.applied));
        let next = policy_of(then.as_ref().map(|policies| &policies.applied));
        if queues.add(&spec.name, present, next) {
            let options = then.map_or_else(|| spec.options.clone(), |policies| policies.options);
            changed.push((queue, options));
        }
    }
    for exchange in scope.addresses() {
        let spec = &exchange.spec;
        if spec.partitions.is_some() {
            continue;
        }
        let (now, then) = (spec.policies.as_ref(), scope.address_policies(&spec.name));
        let present = policy_of(now.map(|policies| &policies.applied));
        let next = policy_of(then.as_ref().map(|policies| &policies.applied));
        exchanges.add(&spec.name, present, next);
    }
    let options = changed.iter().map(|(queue, options)| (*queue, options));
    warnings.extend(history_warnings(options, "would be"));
    let mut ends = DeadEnds::new(&topology);
    Ok(PolicyPreview {
        queues: queues.gained,
        exchanges: exchanges.gained,
        no_longer: ReleasedObjects {
            queues: queues.lost,
            exchanges: exchanges.lost,
        },
        displaced: DisplacedPolicies {
            queues: rows(queues.displaced),
            exchanges: rows(exchanges.displaced),
        },
        excess: count_excess(handle, &changed, &mut ends)?,
        dead_ends: dead_ends(&changed, &mut ends),
        expiring: find_expiring(handle, &changed)?,
        warnings,
    })
}

/// The messages that a queue would lose by these options. `topology` is as it would be then.
pub(crate) fn count_lost(
    handle: &ControlHandle,
    topology: &Topology,
    queue: &Queue,
    options: &QueueOptions,
) -> Result<u64, ControlError> {
    let changed = [(queue, options.clone())];
    let excess = count_excess(handle, &changed, &mut DeadEnds::new(topology))?;
    if excess.shortened_streams > 0 {
        let report = queries::queue_report(handle, queue.id)?;
        return Ok(report.map_or(0, |it| it.status.lost_with_queue()));
    }
    let dropped = excess.messages - excess.dead_lettered + excess.waiting_dead_letters;
    Ok(dropped.max(find_expiring(handle, &changed)?.messages))
}

/// Names the queues that cannot keep the history that they get, and those that lose theirs. Each queue has its new
/// options.
pub(super) fn history_warnings<'q>(
    queues: impl Iterator<Item = (&'q Queue, &'q QueueOptions)>,
    verb: &str,
) -> Vec<String> {
    let (mut volatile, mut losing) = (Vec::new(), Vec::new());
    for (queue, options) in queues {
        match (options.has_history(), queue.spec.keeps_history()) {
            (true, _) if queue.spec.durability == Durability::Volatile => volatile.push(queue),
            (false, true) => losing.push(queue),
            (true, _) | (false, false) => {}
        }
    }
    let warning = |(text, queues): (&str, Vec<&Queue>)| {
        let first = &queues.first()?.spec.name;
        Some(match queues.len() - 1 {
            0 => format!("{text}: \"{first}\""),
            more => format!("{text}: \"{first}\" and {more} more"),
        })
    };
    let deleted = format!("the histories of these queues {verb} deleted");
    let texts = [
        ("queues that are not durable keep no history", volatile),
        (&deleted, losing),
    ];
    texts.into_iter().filter_map(warning).collect()
}

/// The objects of one kind to which a policy would apply, and those to which it would not any more.
struct PolicyReach<'t> {
    policy: &'t str,
    gained: PreviewedNames,
    lost: PreviewedNames,
    /// The gained ones that have another policy now, by its name. Nothing of it stays in effect.
    displaced: BTreeMap<Arc<str>, PreviewedNames>,
}

impl<'t> PolicyReach<'t> {
    fn new(policy: &'t str) -> PolicyReach<'t> {
        PolicyReach {
            policy,
            gained: PreviewedNames::default(),
            lost: PreviewedNames::default(),
            displaced: BTreeMap::new(),
        }
    }

    /// Adds an object with its present and its next policy. Returns whether the change concerns it.
    fn add(&mut self, name: &str, present: Option<Arc<str>>, next: Option<Arc<str>>) -> bool {
        let applies = |policy: &Option<Arc<str>>| policy.as_deref() == Some(self.policy);
        match (applies(&present), applies(&next)) {
            (true, true) => self.gained.add(name),
            (false, true) => {
                self.gained.add(name);
                if let Some(other) = present {
                    self.displaced.entry(other).or_default().add(name);
                }
            }
            (true, false) => self.lost.add(name),
            (false, false) => return false,
        }
        true
    }
}

fn rows(displaced: BTreeMap<Arc<str>, PreviewedNames>) -> Vec<DisplacedPolicy> {
    let row = |(policy, objects): (Arc<str>, _)| DisplacedPolicy {
        policy: policy.to_string(),
        objects,
    };
    displaced.into_iter().map(row).collect()
}

/// The targets from which dead letters would reach no queue. Each queue has its new options.
fn dead_ends(queues: &[(&Queue, QueueOptions)], ends: &mut DeadEnds<'_>) -> Vec<PreviewedDeadEnd> {
    let mut senders: BTreeMap<DeadEnd, PreviewedNames> = BTreeMap::new();
    for (queue, options) in queues {
        if let Some(end) = ends.of(queue.spec.namespace, options) {
            senders
                .entry(end.clone())
                .or_default()
                .add(&queue.spec.name);
        }
    }
    let row = |(end, queues): (DeadEnd, _)| PreviewedDeadEnd {
        target: end.target().to_owned(),
        text: end.to_string(),
        queues,
    };
    senders
        .into_iter()
        .take(PreviewedNames::NAMES_MAX)
        .map(row)
        .collect()
}

/// Each queue has its new options.
fn find_expiring(
    handle: &ControlHandle,
    queues: &[(&Queue, QueueOptions)],
) -> Result<ExpiringQueues, ControlError> {
    let mut found = ExpiringQueues::default();
    let limited = queues.iter().filter_map(|(queue, options)| {
        let old = queue.spec.effective_options().idle_ms;
        let idle_ms = options.idle_ms.filter(|_| is_lower(options.idle_ms, old))?;
        Some((*queue, idle_ms))
    });
    let limited: Vec<(&Queue, u64)> = limited.collect();
    for slice in limited.chunks(SLICE_MAX) {
        let ids = slice.iter().map(|(queue, _)| queue.id).collect();
        for ((queue, idle_ms), report) in slice.iter().zip(queries::queue_reports(handle, ids)?) {
            let unused = report.filter(|report| report.status.consumers == 0);
            if let Some(report) = unused {
                found.queues.add(&queue.spec.name);
                found.messages += report.status.lost_with_queue();
                let first = found.after_ms.map_or(*idle_ms, |first| first.min(*idle_ms));
                found.after_ms = Some(first);
            }
        }
    }
    Ok(found)
}

/// Each queue has its new options.
fn count_excess(
    handle: &ControlHandle,
    queues: &[(&Queue, QueueOptions)],
    ends: &mut DeadEnds<'_>,
) -> Result<ExcessMessages, ControlError> {
    let mut excess = ExcessMessages::default();
    let is_stream = |queue: &Queue| queue.spec.queue_type == QueueType::Stream;
    for (queue, options) in queues.iter().filter(|(queue, _)| is_stream(queue)) {
        let old = queue.spec.effective_options();
        let is_shorter = is_lower(options.body_bytes_max, old.body_bytes_max)
            || is_lower(options.age_ms_max, old.age_ms_max);
        excess.shortened_streams += u64::from(is_shorter);
    }
    let keeps =
        |options: &QueueOptions| options.keeps_dead_letters() && options.dead_letter.is_some();
    let ceasing = queues
        .iter()
        .filter(|(queue, options)| keeps(queue.spec.effective_options()) && !keeps(options));
    let ceasing: Vec<QueueId> = ceasing.map(|(queue, _)| queue.id).collect();
    for slice in ceasing.chunks(SLICE_MAX) {
        let reports = queries::queue_reports(handle, slice.to_vec())?;
        for report in reports.iter().flatten() {
            excess.waiting_dead_letters += report.status.undelivered;
        }
    }
    // Full queues of the other kinds refuse new messages and keep the old ones.
    let drops = |options: &QueueOptions| {
        let is_limited = options.messages_max.is_some() || options.body_bytes_max.is_some();
        is_limited && options.overflow.unwrap_or_default() == Overflow::DropHead
    };
    let dropping = queues.iter();
    let dropping = dropping.filter(|(queue, options)| !is_stream(queue) && drops(options));
    let dropping: Vec<_> = dropping.collect();
    for slice in dropping.chunks(MEASURED_MAX) {
        let ids: Vec<QueueId> = slice.iter().map(|(queue, _)| queue.id).collect();
        let reports = queries::queue_reports(handle, ids.clone())?;
        let ready = reports
            .iter()
            .map(|report| report.map_or(0, |report| report.status.ready));
        let ready: Vec<u64> = ready.collect();
        let is_measured = |((_, options), ready): (&&(&Queue, QueueOptions), &u64)| {
            options.body_bytes_max.is_some() && *ready > 0
        };
        let sizes = match slice.iter().zip(&ready).any(is_measured) {
            true => queries::queue_sizes(handle, ids)?,
            false => vec![None; ids.len()],
        };
        for (((queue, options), report), sizes) in slice.iter().zip(reports).zip(sizes) {
            let status = report.unwrap_or_default().status;
            let bytes = sizes.map_or(0, |sizes| {
                sizes.body_bytes.saturating_sub(sizes.unsettled_bytes)
            });
            // Delayed messages may all enter before a consumer takes one. They count like the average ready one.
            let waiting = status.awaiting_room + status.delayed;
            let bytes = bytes + bytes.checked_div(status.ready).unwrap_or(0) * waiting;
            let messages = excess_of(options, status.ready + waiting, bytes);
            excess.messages += messages;
            if options.dead_letter.is_some() && ends.of(queue.spec.namespace, options).is_none() {
                excess.dead_lettered += messages;
            }
        }
    }
    Ok(excess)
}

fn is_lower(limit: Option<u64>, than: Option<u64>) -> bool {
    limit.is_some_and(|limit| than.is_none_or(|other| limit < other))
}

/// How many of the ready messages exceed the limits. Their sizes are taken as equal.
fn excess_of(options: &QueueOptions, ready: u64, ready_bytes: u64) -> u64 {
    let by_count = options.messages_max.map(|max| ready.saturating_sub(max));
    let by_size = options.body_bytes_max.map(|max| {
        let excess = u128::from(ready_bytes.saturating_sub(max)) * u128::from(ready);
        excess.div_ceil(u128::from(ready_bytes.max(1))) as u64
    });
    by_count.max(by_size).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_above_either_limit_are_counted() {
        for (messages_max, body_bytes_max, expected) in [
            (None, None, 0),
            (Some(10), None, 0),
            (Some(4), None, 6),
            (None, Some(100), 0),
            (None, Some(95), 1),
            (None, Some(0), 10),
            (Some(4), Some(50), 6),
            (Some(9), Some(50), 5),
        ] {
            let options = QueueOptions {
                messages_max,
                body_bytes_max,
                ..QueueOptions::default()
            };
            assert_eq!(excess_of(&options, 10, 100), expected, "{options:?}");
        }
    }
}
