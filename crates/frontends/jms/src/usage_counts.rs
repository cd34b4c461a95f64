//! Counts the consumers and producers of each destination.

use std::collections::{BTreeMap, BTreeSet};

use declarations::activemq::destination::DestinationName;
use declarations::activemq::wildcard;

use crate::advisory::{Advisory, AdvisorySubject, AdvisoryValue, topic_of};
use crate::state::JmsState;

/// The number of users per destination.
#[derive(Default)]
pub struct UsageCounts {
    counts: BTreeMap<DestinationName, i32>,
    wildcards: BTreeSet<DestinationName>,
}

impl UsageCounts {
    pub fn of(&self, place: &DestinationName) -> i32 {
        self.counts.get(place).copied().unwrap_or(0)
    }

    /// Whether the destination has a user, by its name or by a wildcard.
    pub fn covers(&self, place: &DestinationName) -> bool {
        let matches = |used: &DestinationName| {
            used.kind == place.kind && wildcard::matches(&used.name, &place.name)
        };
        self.counts.contains_key(place) || self.wildcards.iter().any(matches)
    }

    /// The destinations that have users, sorted.
    pub fn places(&self) -> impl Iterator<Item = &DestinationName> {
        self.counts.keys()
    }

    pub fn count(&mut self, place: &DestinationName, change: i32) {
        let users = self.counts.entry(place.clone()).or_default();
        *users += change;
        if *users <= 0 {
            self.counts.remove(place);
            self.wildcards.remove(place);
        } else if place.is_wildcard() {
            self.wildcards.insert(place.clone());
        }
    }
}

impl JmsState {
    /// A destination has one consumer more (1) or less (-1). Returns the advisory, if anybody may watch it.
    pub fn count_consumer(&mut self, place: &DestinationName, change: i32) -> Option<Advisory> {
        self.consumers.count(place, change);
        (self.watchers.watch_others()).then(|| self.advisory_of_consumer(place))
    }

    /// The same for a producer.
    pub fn count_producer(&mut self, place: &DestinationName, change: i32) -> Option<Advisory> {
        self.producers.count(place, change);
        (self.watchers.watch_others()).then(|| self.advisory_of_producer(place))
    }

    pub fn advisory_of_consumer(&self, place: &DestinationName) -> Advisory {
        let count = AdvisoryValue::Int(self.consumers.of(place));
        Advisory::of_subscription(place).with("consumerCount", count)
    }

    pub fn advisory_of_producer(&self, place: &DestinationName) -> Advisory {
        let count = AdvisoryValue::Int(self.producers.of(place));
        let topic = topic_of("Producer", place);
        Advisory::about(topic, place, AdvisorySubject::Client).with("producerCount", count)
    }
}
