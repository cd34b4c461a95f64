//! Values that are decided but not applied. They lie over those of the shard state.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Bound;

/// The last decided value of each key, `None` if it is removed, and the number of its pending changes.
#[derive(Debug)]
pub(super) struct UnappliedValues<K, V>(BTreeMap<K, (Option<V>, u32)>);

impl<K, V> Default for UnappliedValues<K, V> {
    fn default() -> Self {
        UnappliedValues(BTreeMap::new())
    }
}

impl<K: Ord, V> UnappliedValues<K, V> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `None` if the shard state has the value.
    pub fn value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<Option<&V>>
    where
        K: Borrow<Q>,
    {
        self.0.get(key).map(|(value, _)| value.as_ref())
    }

    pub fn following(
        &self,
        from: Bound<&K>,
    ) -> impl Iterator<Item = (&K, Option<&V>)> + use<'_, K, V> {
        let following = self.0.range((from, Bound::Unbounded));
        following.map(|(key, (value, _))| (key, value.as_ref()))
    }

    pub fn decided(&mut self, key: K, value: Option<V>) {
        let (last, pending) = self.0.entry(key).or_insert((None, 0));
        *last = value;
        *pending += 1;
    }

    pub fn applied(&mut self, key: &K) {
        match self.0.get_mut(key) {
            Some((_, pending)) if *pending > 1 => *pending -= 1,
            Some(_) | None => _ = self.0.remove(key),
        }
    }
}
