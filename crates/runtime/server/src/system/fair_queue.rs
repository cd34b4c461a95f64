//! Chooses what a full table drops: the oldest entry of the owner who holds the most. So a user or a
//! network that adds ever more entries replaces only its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;

/// The choice among all entries of a small table. Each is an owner, a weight, an age and the result.
/// The least age is the oldest.
pub fn displaced<K: Eq + Hash, A: Ord, T>(
    entries: impl Iterator<Item = (K, usize, A, T)>,
) -> Option<T> {
    let mut entries: Vec<_> = entries.collect();
    let mut weights = HashMap::<&K, usize>::new();
    for (owner, weight, ..) in &entries {
        *weights.entry(owner).or_default() += weight;
    }
    let rank = |at: &usize| (Reverse(weights[&entries[*at].0]), &entries[*at].2);
    let at = (0..entries.len()).min_by_key(rank)?;
    Some(entries.swap_remove(at).3)
}

/// A table that makes the same choice in logarithmic time. Newer entries have higher numbers.
pub(crate) struct FairQueue<K, V> {
    owners: BTreeMap<K, OwnedEntries<V>>,
    /// The last one loses an entry next.
    ranking: BTreeSet<OwnerRank<K>>,
    weight: usize,
}

/// The weight of an owner's entries, and the number of the oldest.
type OwnerRank<K> = (usize, Reverse<u64>, K);

struct OwnedEntries<V> {
    /// By number, with their weights.
    entries: BTreeMap<u64, (usize, V)>,
    weight: usize,
}

impl<V> OwnedEntries<V> {
    fn rank<K: Clone>(&self, owner: &K) -> Option<OwnerRank<K>> {
        let oldest = self.entries.keys().next()?;
        Some((self.weight, Reverse(*oldest), owner.clone()))
    }

    fn remove(&mut self, number: u64) -> Option<V> {
        let (weight, value) = self.entries.remove(&number)?;
        self.weight -= weight;
        Some(value)
    }
}

impl<K, V> Default for FairQueue<K, V> {
    fn default() -> FairQueue<K, V> {
        FairQueue {
            owners: BTreeMap::new(),
            ranking: BTreeSet::new(),
            weight: 0,
        }
    }
}

impl<K: Clone + Ord, V> FairQueue<K, V> {
    pub fn weight(&self) -> usize {
        self.weight
    }

    pub fn weight_of(&self, owner: &K) -> usize {
        self.owners.get(owner).map_or(0, |owned| owned.weight)
    }

    /// The weight of the owner who holds the most.
    pub fn heaviest(&self) -> usize {
        self.ranking.last().map_or(0, |(weight, ..)| *weight)
    }

    /// Replaces the owner's entry with this number, if there is one.
    pub fn insert(&mut self, owner: &K, number: u64, weight: usize, value: V) {
        self.change(owner, |owned| {
            owned.remove(number);
            owned.entries.insert(number, (weight, value));
            owned.weight += weight;
        });
    }

    pub fn remove(&mut self, owner: &K, number: u64) -> Option<V> {
        self.change(owner, |owned| owned.remove(number))
    }

    /// Removes the oldest entry of this owner.
    pub fn pop_of(&mut self, owner: &K) -> Option<V> {
        let oldest = *self.owners.get(owner)?.entries.keys().next()?;
        self.remove(owner, oldest)
    }

    /// The entry that [`FairQueue::pop`] would remove.
    pub fn peek(&self) -> Option<&V> {
        let (.., owner) = self.ranking.last()?;
        let (_, (_, value)) = self.owners.get(owner)?.entries.first_key_value()?;
        Some(value)
    }

    /// Removes the oldest entry of the owner who holds the most.
    pub fn pop(&mut self) -> Option<V> {
        let (.., owner) = self.ranking.last()?.clone();
        self.pop_of(&owner)
    }

    /// The entries from this number on, one owner after the other.
    pub fn entries_from(&self, first: u64) -> impl Iterator<Item = (u64, &V)> {
        let owners = self.owners.values();
        let entries = owners.flat_map(move |owned| owned.entries.range(first..));
        entries.map(|(number, (_, value))| (*number, value))
    }

    fn change<T>(&mut self, owner: &K, change: impl FnOnce(&mut OwnedEntries<V>) -> T) -> T {
        let mut owned = self.owners.remove(owner).unwrap_or(OwnedEntries {
            entries: BTreeMap::new(),
            weight: 0,
        });
        if let Some(rank) = owned.rank(owner) {
            self.ranking.remove(&rank);
        }
        self.weight -= owned.weight;
        let result = change(&mut owned);
        self.weight += owned.weight;
        if let Some(rank) = owned.rank(owner) {
            self.ranking.insert(rank);
            self.owners.insert(owner.clone(), owned);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heaviest_owner_loses_the_oldest_entry() {
        let owners = [
            ("ann", 1),
            ("bob", 3),
            ("cid", 1),
            ("cid", 1),
            ("bob", 1),
            ("cid", 1),
        ];
        let mut table: Vec<_> = (0..).zip(owners).collect();
        let mut queue = FairQueue::default();
        for (number, (owner, weight)) in &table {
            queue.insert(owner, *number, 9, *number);
            queue.insert(owner, *number, *weight, *number);
        }
        assert_eq!((queue.weight(), queue.heaviest()), (8, 4));
        assert_eq!(queue.entries_from(4).count(), 2);
        for expected in [1, 2, 3, 0, 4, 5] {
            let entries = table.iter();
            let entries = entries.map(|&(number, (owner, weight))| (owner, weight, number, number));
            assert_eq!(displaced(entries), Some(expected));
            assert_eq!(queue.pop(), Some(expected));
            table.retain(|(number, _)| *number != expected);
        }
        assert!(queue.pop().is_none() && queue.owners.is_empty() && queue.weight() == 0);
    }
}
