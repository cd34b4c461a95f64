//! Chooses one target per message, for addresses that distribute messages.
//!
//! The consistent hash is weighted rendezvous hashing: each target gets a score from the hash of the
//! message and its own name, and the highest score wins. The choice does not depend on ids or the order
//! of the bindings, so it is the same if the targets are created again, also on another server.
//! If a target is added or removed, only messages to or from this target change.
//!
//! Caveat: its cost grows with the number of targets, by about 10 ns each.

use std::sync::Arc;

use super::bindings::Binding;
use super::spec::BindingTarget;
use crate::id::BindingId;
use crate::properties::{Properties, Value};

/// How a target is chosen.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ChoiceRule {
    /// By the hash of a property, or of the first key. The key of a binding is its weight; further
    /// bindings to the same target do not count.
    ConsistentHash {
        property: Option<Arc<str>>,
    },
    /// By the hash of all keys, modulo the number of bindings.
    ModulusHash,
    Random,
}

/// The bindings of an address that sends each message to one target.
#[derive(Clone)]
pub(super) struct TargetChooser {
    rule: ChoiceRule,
    /// In order of creation.
    candidates: Arc<Vec<Candidate>>,
}

#[derive(Clone, Copy, Debug)]
struct Candidate {
    binding: BindingId,
    target: BindingTarget,
    /// Stands for the target in its score.
    seed: u64,
    weight: u32,
    /// Whether this is the first binding to its target.
    is_first: bool,
}

impl TargetChooser {
    /// The maximum weight of a binding.
    const WEIGHT_MAX: u32 = 10_000;

    pub fn new(rule: ChoiceRule) -> TargetChooser {
        TargetChooser {
            rule,
            candidates: Arc::default(),
        }
    }

    /// Whether messages with the same keys can have different targets.
    pub fn differs_per_message(&self) -> bool {
        match &self.rule {
            ChoiceRule::ConsistentHash { property } => property.is_some(),
            ChoiceRule::ModulusHash => false,
            ChoiceRule::Random => true,
        }
    }

    pub fn insert(&mut self, binding: &Binding, target_name: &str) {
        let (id, target) = (binding.id, binding.spec.target);
        let candidates = Arc::make_mut(&mut self.candidates);
        let place = candidates.partition_point(|other| other.binding < id);
        if candidates.get(place).is_some_and(|next| next.binding == id) {
            return;
        }
        // Front ends check the key. Any other key counts as the smallest weight.
        let weight = binding.spec.key.parse().unwrap_or(1);
        let candidate = Candidate {
            binding: id,
            target,
            seed: seed(target, target_name),
            weight: weight.clamp(1, Self::WEIGHT_MAX),
            is_first: candidates.iter().all(|other| other.target != target),
        };
        candidates.insert(place, candidate);
    }

    pub fn remove(&mut self, id: BindingId) {
        let candidates = Arc::make_mut(&mut self.candidates);
        let Ok(place) = candidates.binary_search_by_key(&id, |other| other.binding) else {
            return;
        };
        let removed = candidates.remove(place);
        let mut same = candidates
            .iter_mut()
            .filter(|other| other.target == removed.target);
        if removed.is_first
            && let Some(next) = same.next()
        {
            next.is_first = true;
        }
    }

    /// A copy with the bindings to some targets.
    pub fn only(&self, is_kept: impl Fn(BindingTarget) -> bool) -> TargetChooser {
        let kept = self.candidates.iter().filter(|one| is_kept(one.target));
        TargetChooser {
            rule: self.rule.clone(),
            candidates: Arc::new(kept.copied().collect()),
        }
    }

    /// The target of a message; `None` if there are no bindings.
    pub fn choose(
        &self,
        keys: &[&str],
        properties: &dyn Properties,
        random: &mut RandomSequence,
    ) -> Option<BindingTarget> {
        let number = match &self.rule {
            ChoiceRule::ConsistentHash { property } => {
                let hash = match property {
                    Some(name) => hash_value(properties.property(name)),
                    None => hash_texts(keys.first()),
                };
                return self.highest_score(hash);
            }
            ChoiceRule::ModulusHash => hash_texts(keys),
            ChoiceRule::Random => random.next(),
        };
        let count = self.candidates.len() as u64;
        let place = number.checked_rem(count)?;
        Some(self.candidates[place as usize].target)
    }

    fn highest_score(&self, hash: u64) -> Option<BindingTarget> {
        let candidates = self.candidates.iter().filter(|one| one.is_first);
        let best = candidates.max_by(|a, b| a.score(hash).total_cmp(&b.score(hash)));
        best.map(|candidate| candidate.target)
    }
}

impl Candidate {
    /// Exponentially distributed with the weight as its rate: so the probability to have the
    /// highest score is in proportion to the weight.
    fn score(&self, hash: u64) -> f64 {
        // 53 bits, between 0 and 1 and never 0.
        let uniform = ((mix(hash ^ self.seed) >> 11) as f64 + 0.5) / (1_u64 << 53) as f64;
        uniform.ln() / f64::from(self.weight)
    }
}

/// A queue and an address can have the same name. A queue without a name has only its id.
fn seed(target: BindingTarget, name: &str) -> u64 {
    match target {
        BindingTarget::Queue(id) if name.is_empty() => mix(id.0),
        BindingTarget::Queue(_) => hash_texts(&["queue", name]),
        BindingTarget::Address(_) => hash_texts(&["address", name]),
    }
}

/// Pseudo-random numbers from SplitMix64, the same in each run.
#[derive(Clone, Debug, Default)]
pub(super) struct RandomSequence(u64);

impl RandomSequence {
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(Self::STEP);
        mix(self.0)
    }
}

/// The output function of SplitMix64: each input bit changes about half of the output bits.
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// FNV-1a, which must never change: messages with one key must keep their queue after an upgrade.
fn hash_bytes(start: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(start, step)
}

const HASH_START: u64 = 0xcbf2_9ce4_8422_2325;

fn hash_texts<'a>(texts: impl IntoIterator<Item = &'a &'a str>) -> u64 {
    let add = |hash, text: &&str| hash_bytes(hash_bytes(hash, text.as_bytes()), &[0xff]);
    mix(texts.into_iter().fold(HASH_START, add))
}

/// Whole numbers of all widths have the same hash. All messages without the property have one hash.
fn hash_value(value: Option<Value<'_>>) -> u64 {
    let hash = |bytes: &[u8]| mix(hash_bytes(HASH_START, bytes));
    match value {
        None | Some(Value::Null | Value::Other) => hash(&[]),
        Some(Value::Bool(value)) => hash(&[value.into()]),
        Some(Value::Int(number) | Value::Long(number)) => hash(&number.to_le_bytes()),
        Some(Value::Float(number) | Value::Double(number)) => hash(&number.to_le_bytes()),
        Some(Value::Text(text)) => hash(text.as_bytes()),
        Some(Value::Bytes(bytes) | Value::Structure(bytes)) => hash(bytes),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::id::{AddressId, Durability, QueueId};
    use crate::topology::BindingSpec;

    fn binding(id: u64, queue: u64, key: &str) -> Binding {
        let target = BindingTarget::Queue(QueueId(queue));
        Binding {
            id: BindingId(id),
            spec: BindingSpec::new(AddressId(1), target, key),
            durability: Durability::Durable,
        }
    }

    fn chooser(rule: ChoiceRule, weights: &[&str]) -> TargetChooser {
        let mut chooser = TargetChooser::new(rule);
        for (queue, weight) in (1..).zip(weights) {
            chooser.insert(&binding(queue, queue, weight), &format!("q{queue}"));
        }
        chooser
    }

    const BY_KEY: ChoiceRule = ChoiceRule::ConsistentHash { property: None };
    const MESSAGES: usize = 30_000;

    fn choices(chooser: &TargetChooser) -> Vec<BindingTarget> {
        let mut random = RandomSequence::default();
        let mut choose = |number: usize| {
            let key = format!("key-{number}");
            let chosen = chooser.choose(&[&key], &(), &mut random);
            chosen.expect("there are bindings")
        };
        (0..MESSAGES).map(&mut choose).collect()
    }

    /// The share of each queue, in percent.
    fn shares(chooser: &TargetChooser) -> Vec<usize> {
        let mut counts = BTreeMap::new();
        for chosen in choices(chooser) {
            *counts.entry(chosen).or_default() += 1;
        }
        let percent = |count: usize| (count * 100 + MESSAGES / 2) / MESSAGES;
        counts.into_values().map(percent).collect()
    }

    #[test]
    fn messages_are_distributed_by_weight() {
        for (rule, expected) in [
            (BY_KEY, [10, 20, 70]),
            (ChoiceRule::ModulusHash, [33, 33, 33]),
            (ChoiceRule::Random, [33, 33, 33]),
        ] {
            let found = shares(&chooser(rule.clone(), &["1", "2", "7"]));
            let close = |(a, b): (&usize, &usize)| a.abs_diff(*b) <= 1;
            assert!(found.iter().zip(&expected).all(close), "{rule:?} {found:?}");
        }
    }

    #[test]
    fn a_new_or_removed_queue_moves_only_its_own_messages() {
        let mut chooser = chooser(BY_KEY, &["1", "1", "1", "1"]);
        let before = choices(&chooser);
        let removed = BindingTarget::Queue(QueueId(2));
        chooser.remove(BindingId(2));
        for (old, new) in before.iter().zip(choices(&chooser)) {
            assert!(new != removed && (*old == new || *old == removed));
        }
        chooser.insert(&binding(9, 2, "1"), "q2");
        assert_eq!(choices(&chooser), before);
    }

    #[test]
    fn only_the_first_binding_to_a_queue_has_a_weight() {
        let mut chooser = chooser(BY_KEY, &["1", "1"]);
        chooser.insert(&binding(3, 1, "8"), "q1");
        assert_eq!(shares(&chooser), [50, 50]);
        chooser.remove(BindingId(1));
        assert_eq!(shares(&chooser), [89, 11]);
        chooser.remove(BindingId(3));
        assert_eq!(shares(&chooser), [100]);
    }

    #[test]
    fn each_binding_counts_for_the_other_rules() {
        let mut chooser = chooser(ChoiceRule::Random, &["a", "b"]);
        chooser.insert(&binding(3, 1, "c"), "q1");
        let found = shares(&chooser);
        assert!(found[0].abs_diff(67) <= 1, "{found:?}");
    }
}
