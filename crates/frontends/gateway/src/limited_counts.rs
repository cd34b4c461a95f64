//! Counts with a limit: the connections of a user, for example.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::Hash;

/// How many members each owner has. Owners without members need no memory.
#[derive(Debug)]
pub struct LimitedCounts<K>(HashMap<K, u64>);

impl<K> Default for LimitedCounts<K> {
    fn default() -> LimitedCounts<K> {
        LimitedCounts(HashMap::new())
    }
}

impl<K: Clone + Eq + Hash> LimitedCounts<K> {
    pub fn count(&self, owner: &K) -> u64 {
        self.0.get(owner).copied().unwrap_or(0)
    }

    /// In any order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, u64)> {
        self.0.iter().map(|(owner, count)| (owner, *count))
    }

    /// Counts a new member, unless there are `max`. Returns whether it is counted.
    pub fn enter(&mut self, owner: &K, max: u64) -> bool {
        let count = self.count(owner);
        let is_counted = count < max;
        if is_counted {
            self.0.insert(owner.clone(), count + 1);
        }
        is_counted
    }

    /// A counted member has left.
    pub fn leave(&mut self, owner: &K) {
        if let Entry::Occupied(mut count) = self.0.entry(owner.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_leaves_makes_room() {
        let mut counts = LimitedCounts::default();
        assert!(counts.enter(&"ann", 2) && counts.enter(&"ann", 2) && counts.enter(&"bob", 1));
        assert!(!counts.enter(&"ann", 2));
        assert_eq!(counts.count(&"ann"), 2);
        counts.leave(&"ann");
        assert!(counts.enter(&"ann", 2) && !counts.enter(&"cid", 0));
        counts.leave(&"bob");
        assert_eq!(counts.0.len(), 1);
    }
}
