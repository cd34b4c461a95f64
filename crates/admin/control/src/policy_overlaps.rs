//! Says what a change of one policy does, or fails to do, because of another policy.
//!
//! An object has at most one policy and one operator policy. Policies of the same layer are never merged, so a new
//! one can remove a dead-letter exchange that it does not mention. Between the layers, the lower limit applies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::Durability;
use broker::topology::{
    AppliedPolicies, PolicyLayer, PolicyOptions, PolicySpec, QueueSpec, QueueType, TopologyChange,
    TopologyScope,
};
use declarations::rocketmq::definition::is_exported_topic;
use server::setup::stored_policy::StoredPolicy;

/// Further overlaps are only counted. Each warning becomes a header of an HTTP reply.
const WARNINGS_MAX: usize = 8;
/// Each name of a future queue is matched against all policies.
const FUTURE_NAMES_MAX: usize = 16;

/// How the changed policy relates to another one at an object. Losses sort first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PolicyOverlap {
    /// It applies instead of the other one.
    Replaces,
    /// The other one applies instead of it.
    ReplacedBy,
    /// It matches, and the other one stays in effect.
    OutrankedBy,
    /// It applies together with the other one, which is of the other layer.
    CombinedWith,
}

/// The objects of one kind that have the same overlap.
struct OverlappedObjects {
    first: Arc<str>,
    count: usize,
}

struct PolicyOverlaps<'t> {
    before: TopologyScope<'t>,
    after: TopologyScope<'t>,
    layer: PolicyLayer,
    name: &'t str,
    /// By the overlap, the name of the other policy, and the kind of the objects.
    found: BTreeMap<(PolicyOverlap, Arc<str>, &'static str), OverlappedObjects>,
}

/// The warnings for a change that sets or deletes the policy `name`. `before` does not have the change yet.
pub(super) fn overlap_warnings(
    before: TopologyScope<'_>,
    layer: PolicyLayer,
    name: &str,
    change: &TopologyChange,
) -> Vec<String> {
    // The caller reports the refusal when it makes the change.
    let Ok(plan) = before.plan(change) else {
        return Vec::new();
    };
    let mut topology = before.topology().clone();
    for fact in &plan.facts {
        topology.apply(fact);
    }
    let mut overlaps = PolicyOverlaps {
        before,
        after: topology.scope(before.namespace()),
        layer,
        name,
        found: BTreeMap::new(),
    };
    overlaps.find();
    if overlaps.found.is_empty() {
        overlaps.find_future_losses();
    }
    let mut warnings = overlaps.warnings();
    warnings.extend(ungrouped_warning(
        topology.scope(before.namespace()),
        layer,
        name,
    ));
    warnings
}

/// Names the streams and RocketMQ topics that a policy with `message-group-by` matches in vain.
pub(crate) fn ungrouped_warning(
    scope: TopologyScope<'_>,
    layer: PolicyLayer,
    name: &str,
) -> Option<String> {
    let policy = scope.policy(layer, name)?;
    policy.spec.options.group_by.as_ref()?;
    let streams = scope.queues().map(|queue| &queue.spec);
    let streams = streams.filter(|spec| spec.queue_type == QueueType::Stream);
    let topics = scope.addresses().map(|address| &address.spec);
    let topics = topics.filter(|spec| spec.partitions.is_some() && is_exported_topic(spec));
    let streams = streams.map(|spec| ("stream", &spec.name));
    let all = streams.chain(topics.map(|spec| ("RocketMQ topic", &spec.name)));
    let mut matched = all.filter(|(_, name)| scope.policy_matches(policy, name));
    let (kind, first) = matched.next()?;
    let others = match matched.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "no effect of message-group-by on {kind} {first:?}{others}: only classic and quorum queues have message groups"
    ))
}

impl PolicyOverlaps<'_> {
    /// Only objects that have a policy already can have an overlap.
    fn find(&mut self) {
        let (before, after) = (self.before, self.after);
        let policy = after.policy(self.layer, self.name);
        for spec in before.queues().map(|queue| &queue.spec) {
            if let Some(now) = &spec.policies
                && (self.applies(&now.applied)
                    || policy.is_some_and(|it| after.policy_matches_queue(it, spec)))
                && let Some(then) = after.queue_policies(spec)
            {
                self.add("queue", &spec.name, &now.applied, &then.applied);
            }
        }
        for spec in before.addresses().map(|address| &address.spec) {
            if let Some(now) = spec.policies.as_ref().filter(|_| spec.partitions.is_none())
                && (self.applies(&now.applied)
                    || policy.is_some_and(|it| after.policy_matches_address(it, &spec.name)))
                && let Some(then) = after.address_policies(&spec.name)
            {
                self.add("exchange", &spec.name, &now.applied, &then.applied);
            }
        }
    }

    /// Policies are often set before their queues exist. The beginnings of the patterns stand in for their names.
    fn find_future_losses(&mut self) {
        let (before, after, layer) = (self.before, self.after, self.layer);
        let Some(policy) = after.policy(layer, self.name) else {
            return;
        };
        let has_target = |spec: &PolicySpec| spec.options.dead_letter_address.is_some();
        let others = after.policies().filter(|it| {
            it.spec.layer == layer && has_target(&it.spec) != has_target(&policy.spec)
        });
        let names = [policy]
            .into_iter()
            .chain(others)
            .map(|it| literal_start(&it.spec.pattern));
        for name in BTreeSet::from_iter(names.take(FUTURE_NAMES_MAX)) {
            let spec = QueueSpec::new(&*name, Durability::Durable);
            if before.queue(&name).is_none()
                && after.policy_matches_queue(policy, &spec)
                && let (Some(now), Some(then)) =
                    (before.queue_policies(&spec), after.queue_policies(&spec))
            {
                let gives_target = |applied| {
                    let policy = name_in(applied, layer).and_then(|name| after.policy(layer, name));
                    policy.is_some_and(|it| has_target(&it.spec))
                };
                if !gives_target(&then.applied)
                    && (gives_target(&now.applied) || has_target(&policy.spec))
                {
                    self.add("a future queue", &spec.name, &now.applied, &then.applied);
                }
            }
        }
    }

    fn applies(&self, applied: &AppliedPolicies) -> bool {
        name_in(applied, self.layer).is_some_and(|name| **name == *self.name)
    }

    /// Adds an object that the policy matches, or has applied to.
    fn add(
        &mut self,
        kind: &'static str,
        object: &Arc<str>,
        now: &AppliedPolicies,
        then: &AppliedPolicies,
    ) {
        let (applied, applies) = (self.applies(now), self.applies(then));
        let (present, next) = (name_in(now, self.layer), name_in(then, self.layer));
        let beside = name_in(then, other_layer(self.layer));
        for (overlap, other, holds) in [
            (PolicyOverlap::Replaces, present, !applied && applies),
            (PolicyOverlap::ReplacedBy, next, applied && !applies),
            (PolicyOverlap::OutrankedBy, next, !applied && !applies),
            (
                PolicyOverlap::CombinedWith,
                beside,
                applies && kind == "queue",
            ),
        ] {
            if let Some(other) = other.filter(|_| holds) {
                let first = Arc::clone(object);
                let objects = self.found.entry((overlap, Arc::clone(other), kind));
                objects
                    .or_insert(OverlappedObjects { first, count: 0 })
                    .count += 1;
            }
        }
    }

    fn warnings(&self) -> Vec<String> {
        let found = self.found.iter();
        let mut all = found.filter_map(|((overlap, other, kind), objects)| {
            let queue = self
                .after
                .queue(&objects.first)
                .filter(|_| *kind == "queue");
            let then = queue.and_then(|queue| self.after.queue_policies(&queue.spec));
            let keeps_history = then.is_some_and(|then| then.options.has_history());
            let objects = match objects.count - 1 {
                0 => format!("{kind} {:?}", objects.first),
                more => format!("{kind} {:?} and {more} more", objects.first),
            };
            self.warning(*overlap, other, &objects, keeps_history)
        });
        let mut warnings = Vec::from_iter(all.by_ref().take(WARNINGS_MAX));
        let more = all.count();
        if more > 0 {
            warnings.push(format!("further overlaps with other policies: {more}"));
        }
        warnings
    }

    /// `None` if the overlap has no consequence.
    fn warning(
        &self,
        overlap: PolicyOverlap,
        other: &str,
        objects: &str,
        keeps_history: bool,
    ) -> Option<String> {
        let old = |name| Some(&self.before.policy(self.layer, name)?.spec);
        let new = |layer, name| Some(&self.after.policy(layer, name)?.spec);
        let changed = new(self.layer, self.name);
        match overlap {
            PolicyOverlap::Replaces => {
                Some(replacement(old(other)?, changed?, objects, keeps_history))
            }
            PolicyOverlap::ReplacedBy => Some(replacement(
                old(self.name)?,
                old(other)?,
                objects,
                keeps_history,
            )),
            PolicyOverlap::OutrankedBy => Some(outranking(changed?, old(other)?, objects)),
            PolicyOverlap::CombinedWith => {
                prevailing_keys(changed?, new(other_layer(self.layer), other)?, objects)
            }
        }
    }
}

/// The plain text at the beginning of a pattern.
fn literal_start(pattern: &str) -> String {
    let text = pattern.trim_start_matches('^').replace("\\.", ".");
    text.chars()
        .take_while(|it| !"$*+?()[]{}|\\".contains(*it))
        .collect()
}

fn replacement(old: &PolicySpec, new: &PolicySpec, objects: &str, keeps_history: bool) -> String {
    let (had, has) = (
        StoredPolicy::of(old).definition,
        StoredPolicy::of(new).definition,
    );
    let stays =
        |key: &str| key.starts_with("history") && keeps_history && !new.options.has_history();
    let lost = had
        .keys()
        .filter(|key| !has.contains_key(*key) && !stays(key.as_str()));
    let set = has.keys().filter(|key| had.get(*key) != has.get(*key));
    let mut text = format!("{} replaces {} for {objects}", title(new), title(old));
    for (label, keys) in [
        ("removes", Vec::from_iter(lost.map(String::as_str))),
        ("sets", Vec::from_iter(set.map(String::as_str))),
    ] {
        if !keys.is_empty() {
            text += &format!("; this {label} {}", keys.join(", "));
        }
    }
    text
}

fn outranking(policy: &PolicySpec, winner: &PolicySpec, objects: &str) -> String {
    let reason = if winner.priority > policy.priority {
        format!("has the higher priority {}", winner.priority)
    } else {
        "has the same priority and sorts first".to_owned()
    };
    let (policy, winner) = (title(policy), title(winner));
    format!("{policy} has no effect on {objects}: {winner} {reason}")
}

fn prevailing_keys(policy: &PolicySpec, other: &PolicySpec, objects: &str) -> Option<String> {
    let pairs = limits(&policy.options)
        .into_iter()
        .zip(limits(&other.options));
    let keys = pairs.filter_map(|((key, own), (_, theirs))| (theirs? < own?).then_some(key));
    let overflows = policy.options.overflow.zip(other.options.overflow);
    let is_overruled = other.layer == PolicyLayer::Operator
        && overflows.is_some_and(|(own, theirs)| own != theirs);
    let keys = Vec::from_iter(keys.chain(is_overruled.then_some("overflow"))).join(", ");
    let other = title(other);
    (!keys.is_empty()).then(|| format!("for {objects}, {other} prevails with its {keys}"))
}

/// The limits that policies of both layers can set.
fn limits(options: &PolicyOptions) -> [(&'static str, Option<u64>); 8] {
    // A negative number is no limit.
    let attempts_max = (options.attempts_max).map(|max| u64::try_from(max).unwrap_or(u64::MAX));
    [
        ("delivery-limit", attempts_max),
        ("expires", options.idle_ms),
        ("history", options.history_ms),
        ("history-bytes", options.history_bytes_max),
        ("max-delivery-rate", options.delivery_rate),
        ("max-length", options.messages_max),
        ("max-length-bytes", options.body_bytes_max),
        ("message-ttl", options.message_ttl_ms),
    ]
}

fn title(policy: &PolicySpec) -> String {
    match policy.layer {
        PolicyLayer::User => format!("policy {:?}", policy.name),
        PolicyLayer::Operator => format!("operator policy {:?}", policy.name),
    }
}

fn name_in(applied: &AppliedPolicies, layer: PolicyLayer) -> Option<&Arc<str>> {
    match layer {
        PolicyLayer::User => applied.user.as_ref(),
        PolicyLayer::Operator => applied.operator.as_ref(),
    }
}

fn other_layer(layer: PolicyLayer) -> PolicyLayer {
    match layer {
        PolicyLayer::User => PolicyLayer::Operator,
        PolicyLayer::Operator => PolicyLayer::User,
    }
}
