//! The returned messages of a queue: delivered before, and free again.
//!
//! A returned message keeps its position, and only memory has the order of the returns. Their counts are facts in the
//! log, but no client waits for their sync.
//!
//! Caveats: after a restart, returned messages are in their places. Consumers with filters, and queues with message
//! groups, take them in the order of their positions.

use std::collections::BTreeMap;
use std::ops::{Range, RangeFrom};

use crate::id::Position;
use crate::map::IdMap;

#[derive(Debug, Default)]
pub(super) struct ReturnedMessages {
    /// Whether each counts as redelivered.
    positions: BTreeMap<Position, bool>,
    order: Option<Box<ReturnOrder>>,
}

/// The order of return; empty unless the queue delivers in this order.
#[derive(Debug, Default)]
struct ReturnOrder {
    last: u64,
    positions: BTreeMap<u64, Position>,
    numbers: IdMap<Position, u64>,
}

impl ReturnedMessages {
    /// Adds a message that is delivered in the order of positions.
    pub fn insert(&mut self, position: Position, redelivered: bool) {
        self.positions.insert(position, redelivered);
    }

    /// Adds a message that is delivered before all others, except those returned earlier.
    pub fn insert_first(&mut self, position: Position, redelivered: bool) {
        self.remove(position);
        self.insert(position, redelivered);
        let order = self.order.get_or_insert_default();
        order.last += 1;
        order.positions.insert(order.last, position);
        order.numbers.insert(position, order.last);
    }

    pub fn remove(&mut self, position: Position) {
        if self.positions.remove(&position).is_some()
            && let Some(order) = &mut self.order
            && let Some(number) = order.numbers.remove(&position)
        {
            order.positions.remove(&number);
        }
    }

    pub fn remove_range(&mut self, range: Range<Position>) {
        while let Some((position, _)) = self.positions.range(range.clone()).next() {
            self.remove(*position);
        }
    }

    /// The message that is delivered before all others; `None` if the order of positions counts.
    pub fn first_in_order(&self) -> Option<Position> {
        let first = self.order.as_ref()?.positions.first_key_value();
        first.map(|(_, position)| *position)
    }

    pub fn first(&self) -> Option<Position> {
        let lowest = || self.positions.keys().next().copied();
        self.first_in_order().or_else(lowest)
    }

    /// The lowest position from this one on.
    pub fn next(&self, from: RangeFrom<Position>) -> Option<Position> {
        let next = self.positions.range(from).next();
        next.map(|(position, _)| *position)
    }

    /// Whether a returned message counts as redelivered.
    pub fn is_redelivered(&self, position: Position) -> Option<bool> {
        self.positions.get(&position).copied()
    }

    pub fn contains(&self, position: Position) -> bool {
        self.positions.contains_key(&position)
    }

    pub fn len(&self) -> usize {
        self.positions.len()
    }

    pub fn positions(&self) -> impl Iterator<Item = Position> + '_ {
        self.positions.keys().copied()
    }

    pub fn redelivered(&self) -> impl Iterator<Item = Position> + '_ {
        let redelivered = self
            .positions
            .iter()
            .filter(|(_, redelivered)| **redelivered);
        redelivered.map(|(position, _)| *position)
    }
}
