//! One value per shard, addressed by the id of the shard.

use std::ops::{Index, IndexMut};
use std::slice;

use crate::id::ShardId;

/// One value for each shard of a node, in the order of their ids.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PerShard<T>([T; ShardId::ALL.len()]);

impl<T> PerShard<T> {
    pub fn new(value_of: impl FnMut(ShardId) -> T) -> PerShard<T> {
        PerShard(ShardId::ALL.map(value_of))
    }

    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> PerShard<U> {
        PerShard(self.0.map(convert))
    }

    pub fn values(&self) -> slice::Iter<'_, T> {
        self.0.iter()
    }

    pub fn values_mut(&mut self) -> slice::IterMut<'_, T> {
        self.0.iter_mut()
    }
}

/// The volatile shard has the highest id and is the last one; the others are numbered from 0.
fn place(shard: ShardId) -> usize {
    let place = usize::from(shard.0).min(ShardId::ALL.len() - 1);
    debug_assert_eq!(ShardId::ALL[place], shard, "a shard of this node");
    place
}

impl<T> Index<ShardId> for PerShard<T> {
    type Output = T;

    fn index(&self, shard: ShardId) -> &T {
        &self.0[place(shard)]
    }
}

impl<T> IndexMut<ShardId> for PerShard<T> {
    fn index_mut(&mut self, shard: ShardId) -> &mut T {
        &mut self.0[place(shard)]
    }
}
