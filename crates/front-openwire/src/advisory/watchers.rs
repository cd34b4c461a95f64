//! Who watches advisories, and what their advisories contain: the number of consumers and producers
//! per destination, and the names of queues.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use broker::id::{QueueId, SessionId};
use broker::topology::{Pattern, TopologyScope};
use declarations::activemq::destination::{ADVISORY, DestinationName, pattern};
use declarations::activemq::wildcard::{self, is_wildcard};
use openwire::{MessageId, ProducerId};

use super::messages::{DEAD_LETTERED, DISCARDED, EXPIRED};
use crate::advisory::{QUEUE, TEMP_QUEUE, TEMP_TOPIC};
use crate::consume::consumer::ConsumerKey;
use crate::consume::selection::is_followed;

/// Consumers of advisories, by exact topic and by pattern.
pub(crate) struct Watchers {
    exact: HashMap<Box<str>, BTreeSet<(SessionId, ConsumerKey)>>,
    patterns: Vec<(Pattern, SessionId, ConsumerKey)>,
    /// Names of queues, kept while somebody watches queue advisories: the event of a deletion has
    /// only the id.
    queues: BTreeMap<QueueId, Arc<str>>,
    /// The producer of all advisories, and the number of its messages.
    producer: ProducerId,
    sent: i64,
    /// Whether somebody watches the advisories of removed messages, and whether the broker reports them.
    wants_removals: bool,
    gets_removals: bool,
}

impl Watchers {
    pub fn new(broker_id: &str) -> Watchers {
        Watchers {
            exact: HashMap::new(),
            patterns: Vec::new(),
            queues: BTreeMap::new(),
            producer: ProducerId {
                connection_id: format!("{broker_id}:1").into(),
                value: 0,
                session_id: 0,
            },
            sent: 0,
            wants_removals: false,
            gets_removals: false,
        }
    }

    pub fn add(&mut self, name: &str, session: SessionId, key: ConsumerKey) {
        self.wants_removals |= is_about_removals(name);
        if is_wildcard(name) {
            self.patterns
                .push((Pattern::new(pattern(name)), session, key));
        } else {
            self.exact
                .entry(name.into())
                .or_default()
                .insert((session, key));
        }
    }

    pub fn remove(&mut self, session: SessionId, key: ConsumerKey) {
        self.patterns.retain(|(_, s, k)| (*s, *k) != (session, key));
        self.exact.retain(|_, watchers| {
            watchers.remove(&(session, key));
            !watchers.is_empty()
        });
        if self.of(QUEUE).is_empty() {
            self.queues.clear();
        }
        if self.wants_removals {
            let patterns = self.patterns.iter().map(|(pattern, ..)| pattern.as_str());
            let mut names = self.exact.keys().map(|name| &**name).chain(patterns);
            self.wants_removals = names.any(is_about_removals);
        }
    }

    /// Whether the broker must report removed messages, if that has changed since the last call.
    pub fn take_removals_change(&mut self) -> Option<bool> {
        let before = std::mem::replace(&mut self.gets_removals, self.wants_removals);
        (before != self.wants_removals).then_some(self.wants_removals)
    }

    pub fn of(&self, topic: &str) -> Vec<(SessionId, ConsumerKey)> {
        let exact = self.exact.get(topic).into_iter().flatten().copied();
        let patterns = self
            .patterns
            .iter()
            .filter(|(pattern, ..)| pattern.matches(topic));
        exact
            .chain(patterns.map(|(_, session, key)| (*session, *key)))
            .collect()
    }

    /// Whether anybody watches more than the advisories of temporary destinations, which every Java
    /// client watches.
    pub fn watch_others(&self) -> bool {
        let temporaries = [TEMP_QUEUE, TEMP_TOPIC];
        let known = temporaries
            .iter()
            .filter(|name| self.exact.contains_key(**name))
            .count();
        !self.patterns.is_empty() || self.exact.len() > known
    }

    /// All queues, for a new watcher of queue advisories.
    pub fn queues(&mut self, names: TopologyScope<'_>) -> impl Iterator<Item = &str> {
        self.queues = names
            .queues()
            .filter(|queue| is_followed(&queue.spec))
            .map(|queue| (queue.id, queue.spec.name.clone()))
            .collect();
        self.queues.values().map(|name| &**name)
    }

    /// Returns whether a queue must be announced: somebody watches queues and does not know it.
    pub fn add_queue(&mut self, id: QueueId, name: &Arc<str>) -> bool {
        !self.of(QUEUE).is_empty() && self.queues.insert(id, Arc::clone(name)).is_none()
    }

    /// Returns the name of a removed queue if its removal must be announced.
    pub fn remove_queue(&mut self, id: QueueId) -> Option<Arc<str>> {
        self.queues.remove(&id)
    }

    /// The id of the next advisory, with its dispatch number.
    pub fn next_message_id(&mut self, sequence: i64) -> MessageId {
        self.sent += 1;
        MessageId {
            text_view: None,
            producer_id: Some(self.producer.clone()),
            producer_sequence_id: self.sent,
            broker_sequence_id: sequence,
        }
    }
}

/// Whether a name or pattern of advisory topics may match those of removed messages.
fn is_about_removals(name: &str) -> bool {
    let what = name
        .strip_prefix(ADVISORY)
        .and_then(|rest| rest.split('.').next());
    what.is_some_and(|what| {
        [EXPIRED, DEAD_LETTERED, DISCARDED, "*", ">", Pattern::MANY].contains(&what)
    })
}

/// The number of users per destination.
#[derive(Default)]
pub(crate) struct UsageCounts {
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

    pub fn count(&mut self, place: &DestinationName, change: i32) -> i32 {
        let users = self.counts.entry(place.clone()).or_default();
        *users += change;
        let left = *users;
        if left <= 0 {
            self.counts.remove(place);
            self.wildcards.remove(place);
        } else if place.is_wildcard() {
            self.wildcards.insert(place.clone());
        }
        left
    }
}
