//! Finds among many filters the few that a message can match.
//!
//! A filter is kept under a set of [keys](super::keys), of which a matching message has at least one. Of the parts of
//! a conjunction, the index takes the one whose keys have the fewest filters so far. A lookup reads each property once
//! that has keys. The filters without keys are candidates for every message.
//!
//! The maps are persistent, so a clone is a snapshot, and a change touches only the keys of its own filter.
//!
//! Caveat: filters that each name another property cost a message one read each.

use rpds::RedBlackTreeMapSync as Map;
use smallvec::SmallVec;

use super::Predicate;
use super::keys::{FilterKeys, Probe, ValueHash};
use crate::properties::Properties;

/// The nodes of the maps for one key of a filter.
const KEY_BYTES: u64 = 256;

/// Items with filters, in the order of their ids.
#[derive(Clone, Debug)]
pub(crate) struct FilterIndex<Id: Ord, T> {
    unkeyed: Map<Id, T>,
    keyed: Map<Id, KeyedItem<T>>,
    probes: Map<Probe, Buckets<Id, T>>,
}

type Buckets<Id, T> = Map<ValueHash, Map<Id, T>>;

#[derive(Clone, Debug)]
struct KeyedItem<T> {
    item: T,
    keys: Box<[(Probe, ValueHash)]>,
}

impl<Id: Ord, T> Default for FilterIndex<Id, T> {
    fn default() -> Self {
        FilterIndex {
            unkeyed: Map::new_sync(),
            keyed: Map::new_sync(),
            probes: Map::new_sync(),
        }
    }
}

impl<Id: Ord + Clone, T: Clone> FilterIndex<Id, T> {
    pub fn len(&self) -> usize {
        self.unkeyed.size() + self.keyed.size()
    }

    /// How many items are not candidates for every message.
    pub fn keyed_len(&self) -> usize {
        self.keyed.size()
    }

    pub fn contains(&self, id: &Id) -> bool {
        self.keyed.contains_key(id) || self.unkeyed.contains_key(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Id, &T)> {
        let keyed = self.keyed.iter().map(|(id, keyed)| (id, &keyed.item));
        merge(self.unkeyed.iter(), keyed)
    }

    pub fn for_each(&self, visit: impl FnMut(&T)) {
        if self.keyed.is_empty() {
            self.unkeyed.values().for_each(visit);
        } else {
            self.iter().map(|(_, item)| item).for_each(visit);
        }
    }

    /// Adds an item, or replaces the one with the same id.
    pub fn insert(&mut self, id: Id, item: T, keys: Option<&FilterKeys>) {
        self.remove(&id);
        let Some(keys) = keys else {
            return self.unkeyed.insert_mut(id, item);
        };
        let keys = self.choose(keys);
        for (probe, hash) in &keys {
            let bucket = entry(entry(&mut self.probes, probe), hash);
            bucket.insert_mut(id.clone(), item.clone());
        }
        let keys = keys.into();
        self.keyed.insert_mut(id, KeyedItem { item, keys });
    }

    pub fn remove(&mut self, id: &Id) {
        let Some(keyed) = self.keyed.get(id) else {
            if self.unkeyed.contains_key(id) {
                self.unkeyed.remove_mut(id);
            }
            return;
        };
        for (probe, hash) in &keyed.keys {
            let buckets = self.probes.get_mut(probe).expect("inserted");
            let bucket = buckets.get_mut(hash).expect("inserted");
            bucket.remove_mut(id);
            if bucket.is_empty() {
                buckets.remove_mut(hash);
            }
            if buckets.is_empty() {
                self.probes.remove_mut(probe);
            }
        }
        self.keyed.remove_mut(id);
    }

    /// The items whose filter can match the message, in order. Adds the number of lookups to `steps`.
    pub fn candidates<'a>(
        &'a self,
        message: &dyn Properties,
        steps: &mut u64,
    ) -> impl Iterator<Item = (&'a Id, &'a T)> + use<'a, Id, T> {
        let mut found = SmallVec::<[(&Id, &T); 8]>::new();
        for (probe, buckets) in &self.probes {
            match probe.hash(message) {
                ValueHash::ANY => found.extend(buckets.values().flatten()),
                hash => found.extend(buckets.get(&hash).into_iter().flatten()),
            }
        }
        *steps += (self.probes.size() + found.len()) as u64;
        found.sort_unstable_by_key(|(id, _)| *id);
        found.dedup_by_key(|(id, _)| *id);
        merge(self.unkeyed.iter(), found.into_iter())
    }

    /// The longest list that a filter with these keys would make longer: that of the filters with the same key or
    /// without keys, or that of the properties.
    pub fn crowding(&self, keys: Option<&FilterKeys>) -> usize {
        let Some(keys) = keys else {
            return self.unkeyed.size();
        };
        let of_key = |(probe, hash): &(Probe, ValueHash)| match self.probes.get(probe) {
            Some(buckets) => buckets.get(hash).map_or(0, Map::size),
            None => self.probes.size(),
        };
        self.choose(keys).iter().map(of_key).fold(0, usize::max)
    }

    fn choose(&self, keys: &FilterKeys) -> Vec<(Probe, ValueHash)> {
        let mut chosen = Vec::new();
        self.add_least_used(keys, &mut chosen);
        chosen.sort_unstable();
        chosen.dedup();
        chosen
    }

    /// Returns how many filters the added keys would have.
    fn add_least_used(&self, keys: &FilterKeys, chosen: &mut Vec<(Probe, ValueHash)>) -> usize {
        match keys {
            FilterKeys::OneOf(probe, hashes) => {
                chosen.extend(hashes.iter().map(|hash| (probe.clone(), *hash)));
                let buckets = self.probes.get(probe);
                let used = hashes.iter().filter_map(|hash| buckets?.get(hash));
                hashes.len() + used.map(Map::size).sum::<usize>()
            }
            FilterKeys::Any(parts) => {
                let uses = parts.iter().map(|part| self.add_least_used(part, chosen));
                uses.sum()
            }
            FilterKeys::All(parts) => {
                let (start, mut least) = (chosen.len(), usize::MAX);
                for part in parts {
                    let end = chosen.len();
                    let uses = self.add_least_used(part, chosen);
                    if uses < least {
                        least = uses;
                        chosen.drain(start..end);
                    } else {
                        chosen.truncate(end);
                    }
                }
                least
            }
        }
    }
}

impl Predicate {
    /// The most memory that the keys of this filter and their places in an index take.
    pub(crate) fn index_bytes(&self) -> u64 {
        FilterKeys::of(self).map_or(0, |keys| {
            keys.memory_bytes() + keys.width() as u64 * KEY_BYTES
        })
    }
}

fn entry<'a, K: Ord + Clone, V: Clone + Default>(map: &'a mut Map<K, V>, key: &K) -> &'a mut V {
    if !map.contains_key(key) {
        map.insert_mut(key.clone(), V::default());
    }
    map.get_mut(key).expect("inserted above")
}

/// Merges two sequences that are sorted by id.
fn merge<'a, Id: Ord + 'a, T: 'a>(
    left: impl Iterator<Item = (&'a Id, &'a T)>,
    right: impl Iterator<Item = (&'a Id, &'a T)>,
) -> impl Iterator<Item = (&'a Id, &'a T)> {
    let (mut left, mut right) = (left.peekable(), right.peekable());
    std::iter::from_fn(move || match (left.peek(), right.peek()) {
        (Some((a, _)), Some((b, _))) if b < a => right.next(),
        (Some(_), _) => left.next(),
        (None, _) => right.next(),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use support::Rng;

    use super::super::samples::{SampleMessage, random_filter};
    use super::super::{Comparison, Literal, Operand, TextComparison};
    use super::*;
    use crate::properties::Value;

    fn candidates(index: &FilterIndex<u64, ()>, message: &SampleMessage) -> Vec<u64> {
        let found = index.candidates(message, &mut 0);
        found.map(|(id, ())| *id).collect()
    }

    #[test]
    fn the_index_finds_what_trying_every_filter_finds() {
        let (mut rng, mut index) = (Rng::new(1), FilterIndex::default());
        let mut filters = BTreeMap::new();
        let (mut matched, mut spared) = (0, 0);
        for _ in 0..6000 {
            let id = rng.below(60);
            if rng.below(4) == 0 {
                index.remove(&id);
                filters.remove(&id);
            } else {
                let filter = random_filter(&mut rng, 2);
                index.insert(id, (), FilterKeys::of(&filter).as_ref());
                filters.insert(id, filter);
            }
            let message = SampleMessage::random(&mut rng);
            let mut found = candidates(&index, &message);
            spared += filters.len() - found.len();
            found.retain(|id| filters[id].matches(&message));
            let expected = filters.keys().filter(|id| filters[*id].matches(&message));
            assert_eq!(found, Vec::from_iter(expected.copied()), "{message:?}");
            assert!(index.iter().map(|(id, ())| id).eq(filters.keys()));
            matched += found.len();
        }
        assert!(matched > 10_000 && spared > 50_000, "{matched} {spared}");
        filters.keys().for_each(|id| index.remove(id));
        assert!(index.len() == 0 && index.probes.is_empty());
    }

    #[test]
    fn equal_values_of_all_types_find_each_other() {
        for filter in super::super::samples::equalities() {
            let mut index = FilterIndex::default();
            index.insert(0, (), FilterKeys::of(&filter).as_ref());
            for message in SampleMessage::of_each_value().filter(|it| filter.matches(it)) {
                assert_eq!(candidates(&index, &message), [0], "{filter:?} {message:?}");
            }
        }
    }

    #[test]
    fn a_message_meets_few_of_a_thousand_filters() {
        let equal = |name, literal, text_comparison| Predicate::Compare {
            left: Operand::property(name),
            comparison: Comparison::Equal,
            right: Operand::Literal(literal),
            text_comparison,
        };
        let text = |number: u64| Literal::Text(number.to_string().into());
        let long = |number: u64| Literal::Long(number as i64);
        let strict = |name, literal| equal(name, literal, TextComparison::Strict);
        let converted = |name, literal| equal(name, literal, TextComparison::Converted);
        let list = |number: u64| Predicate::In {
            operand: Operand::property("a"),
            texts: [number, number + 5000].iter().map(u64::to_string).collect(),
        };
        let shapes: [&dyn Fn(u64) -> Predicate; 8] = [
            &|n| strict("a", text(n)),
            &|n| strict("b", long(n)),
            &|n| converted("a", long(n)),
            &|n| converted("b", text(n)),
            &list,
            &|n| strict("a", text(n + 5000)).or(strict("b", long(n))),
            &|n| strict("c", long(1)).and(strict("a", text(n))),
            &|n| converted("a", text(n)).and(converted("c", text(1))),
        ];
        let values = [Value::Text("777"), Value::Int(777), Value::Int(1)];
        let message = SampleMessage(values.map(Some));
        for shape in shapes {
            let mut index = FilterIndex::default();
            for id in 0..1000 {
                index.insert(id, (), FilterKeys::of(&shape(id)).as_ref());
            }
            let found = candidates(&index, &message);
            assert!(found.contains(&777) && found.len() <= 3, "{:?}", shape(777));
        }
    }
}
