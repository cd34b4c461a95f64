//! An ordered map and set that need no allocation for one entry. A B-tree allocates room for eleven, and most
//! queues have one consumer, as most sessions do.

use std::collections::BTreeMap;

#[derive(Clone, Debug)]
pub(crate) enum CompactMap<K, V> {
    Inline(Option<(K, V)>),
    /// It stays a tree, so that entries that come and go cause no allocations.
    Tree(BTreeMap<K, V>),
}

#[derive(Clone, Debug)]
pub(crate) struct CompactSet<K>(CompactMap<K, ()>);

impl<K, V> Default for CompactMap<K, V> {
    fn default() -> Self {
        CompactMap::Inline(None)
    }
}

impl<K> Default for CompactSet<K> {
    fn default() -> Self {
        CompactSet(CompactMap::default())
    }
}

impl<K: Ord + Copy, V: Copy> CompactMap<K, V> {
    pub fn len(&self) -> usize {
        match self {
            CompactMap::Inline(only) => usize::from(only.is_some()),
            CompactMap::Tree(tree) => tree.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn contains_key(&self, key: &K) -> bool {
        match self {
            CompactMap::Inline(only) => only.is_some_and(|(own, _)| own == *key),
            CompactMap::Tree(tree) => tree.contains_key(key),
        }
    }

    pub fn insert(&mut self, key: K, value: V) {
        match self {
            CompactMap::Inline(Some(other)) if other.0 != key => {
                *self = CompactMap::Tree(BTreeMap::from([*other, (key, value)]));
            }
            CompactMap::Inline(only) => *only = Some((key, value)),
            CompactMap::Tree(tree) => _ = tree.insert(key, value),
        }
    }

    pub fn remove(&mut self, key: &K) {
        match self {
            CompactMap::Inline(only) => _ = only.take_if(|(own, _)| own == key),
            CompactMap::Tree(tree) => _ = tree.remove(key),
        }
    }

    pub fn first(&self) -> Option<(K, V)> {
        match self {
            CompactMap::Inline(only) => *only,
            CompactMap::Tree(tree) => tree.first_key_value().map(|(key, value)| (*key, *value)),
        }
    }

    /// The value of the first key at or after this one.
    pub fn value_from(&self, from: K) -> Option<V> {
        // Callers nearly always get the first of all, which takes no search.
        match (self.first()?, self) {
            ((key, value), _) if key >= from => Some(value),
            (_, CompactMap::Inline(_)) => None,
            (_, CompactMap::Tree(tree)) => tree.range(from..).next().map(|(_, value)| *value),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        let (only, tree) = match self {
            CompactMap::Inline(only) => (only.as_ref(), None),
            CompactMap::Tree(tree) => (None, Some(tree)),
        };
        let only = only.map(|(key, value)| (key, value));
        only.into_iter().chain(tree.into_iter().flatten())
    }
}

impl<K: Ord + Copy> CompactSet<K> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }

    pub fn insert(&mut self, key: K) {
        self.0.insert(key, ());
    }

    pub fn remove(&mut self, key: &K) {
        self.0.remove(key);
    }

    pub fn pop_first(&mut self) -> Option<K> {
        let (first, ()) = self.0.first()?;
        self.remove(&first);
        Some(first)
    }

    pub fn iter(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|(key, ())| key)
    }
}

impl<K> IntoIterator for CompactSet<K> {
    type Item = K;
    type IntoIter =
        std::iter::Chain<std::option::IntoIter<K>, std::collections::btree_map::IntoKeys<K, ()>>;

    fn into_iter(self) -> Self::IntoIter {
        let (only, tree) = match self.0 {
            CompactMap::Inline(only) => (only.map(|(key, ())| key), BTreeMap::new()),
            CompactMap::Tree(tree) => (None, tree),
        };
        only.into_iter().chain(tree.into_keys())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_behaves_like_a_tree() {
        // All sequences of four insertions and removals of three keys.
        for sequence in 0..6_u32.pow(4) {
            let (mut map, mut model) = (CompactMap::default(), BTreeMap::new());
            for step in 0..4 {
                let action = sequence / 6_u32.pow(step) % 6;
                let key = action % 3;
                if action < 3 {
                    map.insert(key, step);
                    model.insert(key, step);
                } else {
                    map.remove(&key);
                    model.remove(&key);
                }
                assert!(map.iter().eq(&model) && map.len() == model.len());
                for key in 0..4 {
                    let next = model.range(key..).next().map(|(_, value)| *value);
                    assert_eq!(map.value_from(key), next);
                    assert_eq!(map.contains_key(&key), model.contains_key(&key));
                }
            }
        }
    }
}
