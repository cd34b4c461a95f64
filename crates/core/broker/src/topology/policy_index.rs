//! The policies of a namespace, indexed by the text with which their patterns begin. So a name is not
//! matched against `^orders\.` unless it begins with `orders.`, and seldom against `\.dlq$` unless it
//! contains `.dlq`.

use std::collections::BTreeSet;
use std::sync::Arc;

use patterns::NamePattern;
use rpds::RedBlackTreeMapSync;

use super::policy::{PolicyLayer, PolicySpec};
use crate::budget::{OutOfSteps, StepBudget};
use crate::exhaustion::{Exhaustions, MatcherKind};

/// A policy with its pattern compiled.
#[derive(Debug)]
pub struct Policy {
    pub spec: PolicySpec,
    /// A stored pattern that this version cannot compile matches nothing.
    pattern: Option<NamePattern>,
    /// Every matching name begins with it.
    pub(super) prefix: Arc<str>,
    /// Every matching name contains it.
    part: Arc<str>,
}

impl Policy {
    /// The steps that the patterns of all policies share for one name.
    pub(super) const SHARED_STEPS_MAX: u64 = 2 * NamePattern::STEPS_MAX;
    /// The steps that each pattern gets even if others have used up the shared ones.
    pub(super) const OWN_STEPS: u64 = 1024;

    pub(super) fn new(spec: PolicySpec) -> Policy {
        let pattern = NamePattern::stored(&spec.pattern);
        let prefix = pattern.as_ref().map(NamePattern::prefix);
        let part = pattern.as_ref().map(NamePattern::part);
        Policy {
            spec,
            pattern,
            prefix: prefix.unwrap_or_default().into(),
            part: part.unwrap_or_default().into(),
        }
    }

    /// `steps` counts those of all policies for this name.
    pub(super) fn matches(&self, name: &str, steps: &mut u64, exhaustions: &Exhaustions) -> bool {
        let left = Policy::SHARED_STEPS_MAX.saturating_sub(*steps);
        let mut budget = StepBudget::new(left.clamp(Policy::OWN_STEPS, NamePattern::STEPS_MAX));
        let pattern = self.pattern.as_ref();
        let found = pattern.map(|pattern| pattern.search(name, &mut budget));
        *steps += budget.spent();
        if found == Some(Err(OutOfSteps)) {
            exhaustions.note(
                MatcherKind::Policy,
                self.spec.namespace,
                &self.spec.name,
                name,
            );
        }
        found == Some(Ok(true))
    }
}

type PolicyKey = (PolicyLayer, Arc<str>);
type PolicyMap = RedBlackTreeMapSync<PolicyKey, Arc<Policy>>;
/// By the length of a text, then by the text.
type PoliciesByText = RedBlackTreeMapSync<usize, RedBlackTreeMapSync<Arc<str>, PolicyMap>>;

#[derive(Clone, Default)]
pub(super) struct PolicyIndex {
    by_name: PolicyMap,
    by_prefix: PoliciesByText,
    /// The policies without a prefix.
    by_part: PoliciesByText,
}

impl PolicyIndex {
    pub fn len(&self) -> usize {
        self.by_name.size()
    }

    pub fn find(&self, layer: PolicyLayer, name: &str) -> Option<&Arc<Policy>> {
        self.by_name.get(&(layer, Arc::from(name)))
    }

    /// Sorted by layer, then by name.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Policy>> {
        self.by_name.values()
    }

    /// The policies that can match a name.
    pub fn candidates<'i>(&'i self, name: &str) -> impl Iterator<Item = &'i Arc<Policy>> {
        let lengths = self.by_prefix.range(..=name.len());
        let found = lengths.filter_map(|(length, prefixes)| prefixes.get(name.get(..*length)?));
        let mut found: Vec<&PolicyMap> = found.collect();
        for (length, parts) in self.by_part.range(..=name.len()) {
            let starts = 0..name.len() + 1 - length;
            if parts.size() <= starts.len() {
                found.extend(parts.values());
            } else {
                let texts = starts.filter_map(|start| name.get(start..start + length));
                let texts: BTreeSet<&str> = texts.collect();
                found.extend(texts.into_iter().filter_map(|text| parts.get(text)));
            }
        }
        found.into_iter().flat_map(PolicyMap::values)
    }

    /// Adds a policy, or replaces the one with its layer and name.
    pub fn insert(&mut self, policy: Policy) {
        let key = (policy.spec.layer, Arc::clone(&policy.spec.name));
        self.remove(&key);
        let policy = Arc::new(policy);
        self.by_name.insert_mut(key.clone(), Arc::clone(&policy));
        self.change_same_text(&policy, |same| {
            same.insert_mut(key, Arc::clone(&policy));
        });
    }

    pub fn remove(&mut self, key: &PolicyKey) {
        if let Some(policy) = self.by_name.get(key).cloned() {
            self.by_name.remove_mut(key);
            self.change_same_text(&policy, |same| {
                same.remove_mut(key);
            });
        }
    }

    /// Changes the policies that are indexed by the same text as this one.
    fn change_same_text(&mut self, policy: &Policy, change: impl FnOnce(&mut PolicyMap)) {
        let index = match policy.prefix.is_empty() {
            true => &mut self.by_part,
            false => &mut self.by_prefix,
        };
        super::change_inner(index, &policy.part.len(), |texts| {
            super::change_inner(texts, &policy.part, change);
        });
    }
}
