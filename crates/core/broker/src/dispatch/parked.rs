//! Parked consumers: consumers with a filter that matches no message in the queue. A parked
//! consumer is opened again when a matching message arrives or is returned. So thousands of
//! consumers that each wait for their own reply on one queue add almost no cost to a publish.
//!
//! Consumers with equal filters are parked together: a filter is evaluated once per message, and
//! one of its consumers is opened. A [`FilterIndex`] finds the filters that a message can match.
//!
//! Invariant: every free message that was evaluated and matches the filter of a parked consumer
//! will be examined by an open consumer with the same filter.
//!
//! With few consumers it is faster to offer them each message. So consumers are parked only if the
//! queue has more than [`FEW_MAX`] with a filter.
//!
//! Caveat: filters without keys, or all with the same key, are evaluated one by one. Beyond
//! [`CROWDING_MAX`] such filters, consumers with further ones are not parked and are offered each
//! message.

use std::collections::{BTreeMap, BTreeSet};

use super::QueueDispatch;
use super::consumer_list::ConsumerRank;
use super::consumers::{Consumer, ConsumerTable};
use super::delivery_step::DeliveryStep;
use crate::band::Frontier;
use crate::command_batch::Destination;
use crate::filter::{ConsumerFilter, FilterIndex, FilterKeys, Predicate};
use crate::id::{ConsumerId, Position};
use crate::properties::Properties;
use crate::record::Record;
use crate::shard_state::{EntryLookup, QueueState};

pub(super) const FEW_MAX: usize = 8;
/// The maximum number of filters without keys, or with the same key; also the maximum number of
/// properties in the index.
const CROWDING_MAX: usize = 1024;
/// One step of a queue evaluates at most this many filters and messages.
const EVALUATIONS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct ParkedConsumers {
    /// Created with the first one.
    index: Option<Box<ParkedIndex>>,
    /// Messages that it has passed were evaluated, or were in the queue before the consumers were
    /// parked.
    evaluated: Frontier,
    /// Returned messages that `evaluated` has passed. The lowest is evaluated first, because the
    /// consumer opened for it examines all later ones, too.
    returned: BTreeSet<Position>,
}

#[derive(Debug, Default)]
struct ParkedIndex {
    consumers: BTreeMap<(ConsumerFilter, ConsumerRank), ConsumerId>,
    /// A filter stays here while its consumers are open, so that a delivery does not change the index.
    filters: FilterIndex<ConsumerFilter, ()>,
}

impl ParkedIndex {
    /// The first consumer with this filter.
    fn first(&self, filter: &ConsumerFilter) -> Option<ConsumerId> {
        let from = (filter.clone(), ConsumerRank::FIRST);
        let ((found, _), id) = self.consumers.range(from..).next()?;
        (found == filter).then_some(*id)
    }

    /// Adds the filters that match a message. Returns the number of lookups and evaluations.
    fn find(
        &self,
        properties: &dyn Properties,
        matches: impl Fn(&Predicate) -> bool,
        found: &mut Vec<ConsumerFilter>,
    ) -> usize {
        let mut steps = 0;
        for (filter, ()) in self.filters.candidates(properties, &mut steps) {
            steps += 1;
            if self.first(filter).is_some() && matches(&filter.predicate) {
                found.push(filter.clone());
            }
        }
        steps as usize
    }
}

impl ParkedConsumers {
    pub fn is_empty(&self) -> bool {
        self.index.as_ref().is_none_or(|it| it.consumers.is_empty())
    }

    /// Adds a filter to the index. Returns false if it has no room, so that its consumers cannot be parked.
    pub fn admit(&mut self, filter: &ConsumerFilter, keys: Option<&FilterKeys>) -> bool {
        let filters = &mut self.index.get_or_insert_default().filters;
        if filters.contains(filter) {
            return true;
        }
        let has_room = filters.crowding(keys) < CROWDING_MAX;
        if has_room {
            filters.insert(filter.clone(), (), keys);
        }
        has_room
    }

    /// A consumer with this filter was detached. Those that are left admit the filter again.
    pub fn release(&mut self, filter: &ConsumerFilter) {
        if let Some(index) = &mut self.index
            && index.first(filter).is_none()
        {
            index.filters.remove(filter);
        }
    }

    pub fn insert(&mut self, filter: &ConsumerFilter, at: ConsumerRank, id: ConsumerId) {
        let index = self.index.as_mut().expect("admitted");
        index.consumers.insert((filter.clone(), at), id);
    }

    pub fn remove(&mut self, filter: &ConsumerFilter, at: ConsumerRank) {
        let index = self.index.as_mut().expect("admitted");
        index.consumers.remove(&(filter.clone(), at));
    }

    fn first_of_all(&self) -> Option<ConsumerId> {
        self.index.as_ref()?.consumers.values().next().copied()
    }

    /// Records a message that is free again.
    pub fn returned(&mut self, position: Position) {
        if !self.is_empty() && self.evaluated.has_passed(position) {
            self.returned.insert(position);
        }
    }

    /// Whether all messages were evaluated.
    pub fn has_evaluated_all(&self, known: &QueueState) -> bool {
        self.returned.is_empty() && self.evaluated.has_reached(known.next_positions())
    }

    /// Where the scan of a consumer starts that is opened for this message: all messages that it
    /// skips were evaluated.
    fn scan_from(&self, position: Position) -> Frontier {
        let mut scan = self.evaluated.clone();
        scan.rewind(position);
        let mut next = self.returned.range(position..).next();
        while let Some(returned) = next {
            scan.rewind(*returned);
            next = self.returned.range(returned.band().end()..).next();
        }
        scan
    }
}

impl QueueDispatch {
    /// Parks a consumer without a matching message, if possible. Not possible with message groups
    /// or single active consumers: there, a message can become available without any message
    /// arriving.
    pub fn park(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        if !self.has_message_groups() && self.consumers.active().is_none() {
            self.consumers.park(id, consumer);
        }
    }

    /// Opens a parked consumer with this filter.
    fn unpark(&mut self, filter: &ConsumerFilter, scan: &Frontier, consumers: &mut ConsumerTable) {
        let Some(id) = self
            .consumers
            .parked
            .index
            .as_ref()
            .and_then(|it| it.first(filter))
        else {
            return;
        };
        let consumer = consumers.get_mut(&id).expect("attached to this queue");
        consumer.scan.clone_from(scan);
        consumer.rewinds_seen = self.rewinds.last();
        self.consumers.relist(id, consumer);
    }

    fn unpark_all(&mut self, consumers: &mut ConsumerTable) {
        while let Some(id) = self.consumers.parked.first_of_all() {
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            self.consumers.relist(id, consumer);
        }
    }

    /// Gives the unfinished scans of closed consumers to others with the same filter, open or
    /// parked. Returns whether there were any.
    pub fn transfer_closed_scans(
        &mut self,
        known: &QueueState,
        consumers: &mut ConsumerTable,
    ) -> bool {
        let closed = std::mem::take(&mut self.consumers.closed);
        let has_closed = !closed.is_empty();
        for mut left in closed {
            self.rewinds.rewind(&mut left.scan, left.rewinds_seen);
            for end in known.next_positions() {
                self.rewinds.push(left.scan.at(end.band()));
            }
            self.unpark(&left.filter, &left.scan, consumers);
        }
        has_closed
    }
}

impl DeliveryStep<'_> {
    /// Opens parked consumers that match messages which arrived or were returned since the last
    /// step.
    pub fn unpark(&mut self, queue: &mut QueueDispatch, consumers: &mut ConsumerTable) {
        if queue.has_message_groups() {
            queue.unpark_all(consumers);
        }
        queue.transfer_closed_scans(self.known, consumers);
        let mut evaluations = 0;
        while !queue.consumers.parked.is_empty() && evaluations < EVALUATIONS_MAX {
            let position = match queue.consumers.parked.returned.pop_first() {
                Some(position) if queue.is_free(position) => position,
                Some(_) => continue,
                None => match queue.next_free(self.known, &queue.consumers.parked.evaluated) {
                    Some(position) => position,
                    None => break,
                },
            };
            let start = self.filters.spent();
            let found = self.matching_filters(queue, position, &mut evaluations);
            self.count_filter_steps(start);
            if self.filters.spent() > start && *self.bytes_left == 0 {
                evaluations = EVALUATIONS_MAX;
            }
            let Some(found) = found else {
                // The record is not in memory, so each consumer must scan for itself.
                queue.unpark_all(consumers);
                break;
            };
            queue.consumers.parked.evaluated.advance(position.next());
            if !found.is_empty() {
                let scan = queue.consumers.parked.scan_from(position);
                for filter in found {
                    queue.unpark(&filter, &scan, consumers);
                }
            }
        }
        let parked = &mut queue.consumers.parked;
        if parked.is_empty() || evaluations < EVALUATIONS_MAX {
            parked.evaluated.extend(self.known.next_positions());
            parked.returned.clear();
        }
    }

    /// The filters of parked consumers that match a message; `None` if the message is not in
    /// memory. Once that has taken too long, the other filters count as matching: their consumers scan in turn.
    fn matching_filters(
        &self,
        queue: &QueueDispatch,
        position: Position,
        evaluations: &mut usize,
    ) -> Option<Vec<ConsumerFilter>> {
        let (index, mut found) = (queue.consumers.parked.index.as_ref()?, Vec::new());
        *evaluations += 1;
        let EntryLookup::Entry(entry) = self.known.entry(position) else {
            return None;
        };
        if queue.has_expired(position, entry, self.now, self.hold) {
            return Some(found);
        }
        let bytes = self.records.record(self.shard_state.message(entry))?;
        if let Ok(record) = Record::decode(bytes) {
            self.records.with_properties(&record, &mut |properties| {
                let (of, filters) = (Destination::Queue(self.id), self.filters);
                let start = filters.spent();
                let matches = |filter: &Predicate| {
                    filters.is_turn_over(start) || filters.matches(filter, of, properties)
                };
                *evaluations += index.find(properties, matches, &mut found);
            });
        }
        Some(found)
    }
}
