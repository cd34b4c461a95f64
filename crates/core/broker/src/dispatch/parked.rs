//! Parked consumers: consumers with a filter that matches no message in the queue. A parked
//! consumer is opened again when a matching message arrives or is returned. So thousands of
//! consumers that each wait for their own reply on one queue add almost no cost to a publish.
//!
//! Consumers with equal filters are parked together: a filter is evaluated once per message, and
//! one of its consumers is opened. A filter that requires a certain text in a property, such as
//! `JMSCorrelationID = 'x'`, is evaluated only for messages with that text.
//!
//! Invariant: every free message that was evaluated and matches the filter of a parked consumer
//! will be examined by an open consumer with the same filter.
//!
//! With few consumers it is faster to offer them each message. So consumers are parked only if the
//! queue has more than [`FEW_MAX`] with a filter.
//!
//! Caveat: filters that require no text, or all the same text, are evaluated one by one. Beyond
//! [`SAME_TEXT_FILTERS_MAX`] such filters, consumers with further ones are not parked and are
//! offered each message.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::QueueDispatch;
use super::consumer_list::ConsumerRank;
use super::consumers::{Consumer, ConsumerTable};
use super::delivery_step::DeliveryStep;
use crate::band::Frontier;
use crate::command_batch::Destination;
use crate::filter::Predicate;
use crate::id::{ConsumerId, Position};
use crate::properties::Properties;
use crate::record::Record;
use crate::shard_state::{EntryLookup, QueueState};

pub(super) const FEW_MAX: usize = 8;
/// The maximum number of filters that require no text, or the same text; also the maximum number of
/// properties in the text index.
const SAME_TEXT_FILTERS_MAX: usize = 1024;
/// One step of a queue evaluates at most this many filters and messages.
const EVALUATIONS_MAX: usize = 4096;
/// So much of the encoding of a filter is kept.
const ENCODED_BYTES_MAX: usize = 96;

/// The filter of a consumer that is not a browser. Filters are equal if their encodings are.
#[derive(Clone, Debug)]
pub(super) struct ConsumerFilter {
    /// The end of a long encoding is replaced by a hash.
    encoded: Arc<[u8]>,
    predicate: Arc<Predicate>,
}

impl ConsumerFilter {
    pub fn of(predicate: &Arc<Predicate>) -> ConsumerFilter {
        let mut encoded = Vec::new();
        predicate.encode(&mut encoded);
        if encoded.len() > ENCODED_BYTES_MAX {
            let end = encoded.split_off(ENCODED_BYTES_MAX);
            encoded.extend(Sha256::digest(end));
        }
        ConsumerFilter {
            encoded: encoded.into(),
            predicate: Arc::clone(predicate),
        }
    }
}

impl Ord for ConsumerFilter {
    fn cmp(&self, other: &ConsumerFilter) -> Ordering {
        self.encoded.cmp(&other.encoded)
    }
}

impl PartialOrd for ConsumerFilter {
    fn partial_cmp(&self, other: &ConsumerFilter) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ConsumerFilter {
    fn eq(&self, other: &ConsumerFilter) -> bool {
        self.encoded == other.encoded
    }
}

impl Eq for ConsumerFilter {}

/// Filters by the text that they require.
type ByText = BTreeMap<Box<[u8]>, Vec<ConsumerFilter>>;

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
    /// Filters that require a text in a property: by property, then by text.
    by_text: BTreeMap<Box<str>, ByText>,
    others: BTreeSet<ConsumerFilter>,
}

impl ParkedIndex {
    fn has_room_for(&self, filter: &ConsumerFilter) -> bool {
        let Some((name, text)) = filter.predicate.required_text() else {
            return self.others.len() < SAME_TEXT_FILTERS_MAX || self.others.contains(filter);
        };
        let Some(texts) = self.by_text.get(name) else {
            return self.by_text.len() < SAME_TEXT_FILTERS_MAX;
        };
        let alike = texts.get(text.as_bytes());
        alike.is_none_or(|alike| alike.len() < SAME_TEXT_FILTERS_MAX || alike.contains(filter))
    }

    fn insert(&mut self, filter: &ConsumerFilter, at: ConsumerRank, id: ConsumerId) {
        let is_first = self.first(filter).is_none();
        self.consumers.insert((filter.clone(), at), id);
        if !is_first {
            return;
        }
        let Some((name, text)) = filter.predicate.required_text() else {
            self.others.insert(filter.clone());
            return;
        };
        let texts = self.by_text.entry(name.into()).or_default();
        let filters = texts.entry(text.as_bytes().into()).or_default();
        filters.push(filter.clone());
    }

    fn remove(&mut self, filter: &ConsumerFilter, at: ConsumerRank) {
        self.consumers.remove(&(filter.clone(), at));
        if self.first(filter).is_some() {
            return;
        }
        let Some((name, text)) = filter.predicate.required_text() else {
            self.others.remove(filter);
            return;
        };
        let texts = self.by_text.get_mut(name).expect("inserted");
        let filters = texts.get_mut(text.as_bytes()).expect("inserted");
        filters.retain(|other| other != filter);
        if filters.is_empty() {
            texts.remove(text.as_bytes());
        }
        if texts.is_empty() {
            self.by_text.remove(name);
        }
    }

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
        let indexed = self.by_text.iter().filter_map(|(name, texts)| {
            let value = properties.property(name)?;
            texts.get(value.as_bytes()?)
        });
        let mut evaluated = self.by_text.len();
        for filter in indexed.flatten().chain(&self.others) {
            evaluated += 1;
            if matches(&filter.predicate) {
                found.push(filter.clone());
            }
        }
        evaluated
    }
}

impl ParkedConsumers {
    pub fn is_empty(&self) -> bool {
        self.index.as_ref().is_none_or(|it| it.consumers.is_empty())
    }

    /// Whether a consumer with this filter can be parked.
    pub fn has_room_for(&self, filter: &ConsumerFilter) -> bool {
        self.index.as_ref().is_none_or(|it| it.has_room_for(filter))
    }

    pub fn insert(&mut self, filter: &ConsumerFilter, at: ConsumerRank, id: ConsumerId) {
        self.index.get_or_insert_default().insert(filter, at, id);
    }

    pub fn remove(&mut self, filter: &ConsumerFilter, at: ConsumerRank) {
        self.index.as_mut().expect("inserted").remove(filter, at);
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
