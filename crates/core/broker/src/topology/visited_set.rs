//! Remembers which items were visited while routing a message.

use std::collections::HashSet;
use std::hash::Hash;

/// A set that is cleared and refilled without allocating. It is never iterated, so the order of the
/// hash set has no effect.
pub(super) struct VisitedSet<T> {
    few: Vec<T>,
    many: HashSet<T>,
}

impl<T> Default for VisitedSet<T> {
    fn default() -> VisitedSet<T> {
        VisitedSet {
            few: Vec::new(),
            many: HashSet::new(),
        }
    }
}

impl<T: Copy + Eq + Hash> VisitedSet<T> {
    /// Up to this size, searching a list is faster than hashing.
    const FEW_MAX: usize = 16;

    pub(super) fn clear(&mut self) {
        self.few.clear();
        self.many.clear();
    }

    /// Returns whether the item is new.
    pub(super) fn insert(&mut self, item: T) -> bool {
        if self.few.contains(&item) {
            return false;
        }
        if self.few.len() < Self::FEW_MAX {
            self.few.push(item);
            return true;
        }
        self.many.insert(item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_new_once() {
        let mut seen = VisitedSet::default();
        for _ in 0..2 {
            assert!((0..100).all(|item| seen.insert(item)));
            assert!((0..100).all(|item| !seen.insert(item)));
            seen.clear();
        }
    }
}
