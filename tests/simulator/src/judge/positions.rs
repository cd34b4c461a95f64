//! The messages at the positions of a queue, or at the offsets of a partition.

use std::collections::BTreeMap;
use std::fmt::Debug;

use super::super::failure::{SimResult, ensure};

/// The number of the message at each position.
#[derive(Default)]
pub(super) struct PositionTable(BTreeMap<u64, u64>);

impl PositionTable {
    /// A message was seen at a position. The position belongs to this message for ever, and the
    /// messages of its sender are in the order of their numbers. `place` describes the position.
    pub fn check(
        &mut self,
        position: u64,
        number: u64,
        is_of_sender: impl Fn(u64) -> bool,
        place: impl Debug,
    ) -> SimResult {
        if let Some(other) = self.0.insert(position, number) {
            return ensure(other == number, || {
                format!("{other} and {number} stand at {place:?}")
            });
        }
        let of_sender = |number: &u64| is_of_sender(*number);
        let before = self.0.range(..position).rev().map(|(_, number)| *number);
        let behind = self.0.range(position + 1..).map(|(_, number)| *number);
        let (before, behind) = (
            before.clone().find(of_sender),
            behind.clone().find(of_sender),
        );
        let sorted = before.is_none_or(|n| n < number) && behind.is_none_or(|n| n > number);
        ensure(sorted, || {
            format!("{number} at {place:?} stands between {before:?} and {behind:?}")
        })
    }

    pub fn number(&self, position: u64) -> Option<u64> {
        self.0.get(&position).copied()
    }

    /// The position after the last known message.
    pub fn end(&self) -> u64 {
        self.0.keys().next_back().map_or(0, |last| last + 1)
    }

    pub fn is_dense(&self) -> bool {
        self.0.keys().copied().eq(0..self.0.len() as u64)
    }

    pub fn retain(&mut self, stays: impl Fn(u64) -> bool) {
        self.0.retain(|_, number| stays(*number));
    }
}
