//! The consumers that watch advisories, and the names of the queues that they know.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use broker::id::{QueueId, SessionId};
use broker::topology::{Pattern, TopologyScope};
use declarations::activemq::destination::{ADVISORY, DestinationName, pattern};
use declarations::activemq::wildcard::is_wildcard;
use openwire::DestinationKind;

use super::messages::MessageEvent;
use super::{Advisory, QUEUE, TEMP_QUEUE, TEMP_TOPIC, TOPIC, is_followed};
use crate::state::JmsState;
use crate::subscription::ConsumerKey;

/// Consumers of advisories, by exact topic and by pattern.
#[derive(Default)]
pub struct Watchers {
    exact: HashMap<Box<str>, BTreeSet<(SessionId, ConsumerKey)>>,
    patterns: Vec<(Pattern, SessionId, ConsumerKey)>,
    /// Names of queues, kept while somebody watches queue advisories: the event of a deletion has
    /// only the id.
    queues: BTreeMap<QueueId, Arc<str>>,

    /// Whether somebody watches the advisories of removed messages, and whether the broker reports them.
    wants_removals: bool,
    gets_removals: bool,
}

impl Watchers {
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

    /// Like [`Watchers::add`], for a name in which `#` is a wildcard, too.
    pub fn add_binding_key(&mut self, name: &str, session: SessionId, key: ConsumerKey) {
        if !name.split('.').any(|word| word == Pattern::MANY) {
            return self.add(name, session, key);
        }
        self.wants_removals |= is_about_removals(name);
        (self.patterns).push((Pattern::new(pattern(name)), session, key));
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
    #[inline]
    pub(crate) fn take_removals_change(&mut self) -> Option<bool> {
        let before = std::mem::replace(&mut self.gets_removals, self.wants_removals);
        (before != self.wants_removals).then_some(self.wants_removals)
    }

    pub fn of(&self, topic: &str) -> Vec<(SessionId, ConsumerKey)> {
        let exact = self.exact.get(topic).into_iter().flatten().copied();
        let patterns = self.patterns.iter();
        let patterns = patterns.filter(|(pattern, ..)| pattern.matches(topic));
        exact
            .chain(patterns.map(|(_, session, key)| (*session, *key)))
            .collect()
    }

    /// Whether anybody watches more than the advisories of temporary destinations, which every Java
    /// client watches.
    pub fn watch_others(&self) -> bool {
        let is_watched = |topic: &str| usize::from(self.exact.contains_key(topic));
        let temporaries = is_watched(TEMP_QUEUE) + is_watched(TEMP_TOPIC);
        !self.patterns.is_empty() || self.exact.len() > temporaries
    }

    /// All queues, for a new watcher of queue advisories.
    pub(crate) fn queues(&mut self, names: TopologyScope<'_>) -> impl Iterator<Item = &str> {
        self.queues = names
            .queues()
            .filter(|queue| is_followed(&queue.spec))
            .map(|queue| (queue.id, queue.spec.name.clone()))
            .collect();
        self.queues.values().map(|name| &**name)
    }

    /// Returns whether a queue must be announced: somebody watches queues and does not know it.
    pub(crate) fn add_queue(&mut self, id: QueueId, name: &Arc<str>) -> bool {
        !self.of(QUEUE).is_empty() && self.queues.insert(id, Arc::clone(name)).is_none()
    }

    pub(crate) fn knows_queue(&self, id: QueueId) -> bool {
        self.queues.contains_key(&id)
    }

    /// Returns the name of a removed queue if its removal must be announced.
    pub(crate) fn remove_queue(&mut self, id: QueueId) -> Option<Arc<str>> {
        self.queues.remove(&id)
    }
}

const REMOVALS: [MessageEvent; 3] = [
    MessageEvent::Expired,
    MessageEvent::DeadLettered,
    MessageEvent::Discarded,
];

/// Whether a name or pattern of advisory topics may match those of removed messages.
fn is_about_removals(name: &str) -> bool {
    let what = name
        .strip_prefix(ADVISORY)
        .and_then(|rest| rest.split('.').next());
    what.is_some_and(|what| {
        REMOVALS.iter().any(|event| event.name() == what)
            || ["*", ">", Pattern::MANY].contains(&what)
    })
}

impl JmsState {
    /// The advisories of the existing topics and queues, for a new watcher that `wants` their advisory topics.
    pub fn existing_destinations(
        &mut self,
        wants: impl Fn(&str) -> bool,
        names: TopologyScope<'_>,
    ) -> Vec<Advisory> {
        let added = |kind, name: &str| Advisory::of_added(DestinationName::new(kind, name));
        let mut all = Vec::new();
        if wants(TOPIC) {
            let topics = self.topics.all(names);
            all.extend(topics.iter().map(|it| added(DestinationKind::Topic, it)));
        }
        if wants(QUEUE) {
            let queues = self.watchers.queues(names);
            all.extend(queues.map(|it| added(DestinationKind::Queue, it)));
        }
        all
    }
}
