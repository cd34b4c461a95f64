//! Records which topics were used, for advisories to new watchers. Elsewhere a topic is only a key
//! without state.
//!
//! Caveat: the record is in memory. After a restart it has the topics of durable subscriptions;
//! others are added when they are used again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use broker::id::Millis;
use broker::limits_met::{Limit, LimitedParty, LimitsMet};
use broker::shared_table::TableUsage;
use broker::topology::{BindingTarget, TopologyScope};
use broker::user_shares::UserShares;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{SUBSCRIPTION, TOPICS};
use declarations::activemq::wildcard::is_wildcard;
use gateway::access::Action;
use gateway::frontend::Context;
use gateway::guard::Rights;
use gateway::report::TopicReport;
use openwire::DestinationKind;

use crate::advisory::Advisory;
use crate::limits::TOPICS_MAX;
use crate::state::JmsState;

/// Topics that were used and not removed since.
#[derive(Default)]
pub struct KnownTopics {
    pub(crate) limits_met: LimitsMet,
    topics: BTreeMap<Box<str>, KnownTopic>,
    shares: UserShares,
}

struct KnownTopic {
    published: u64,
    first_user: Arc<str>,
    /// Since when it has had no users and no messages, as far as sweeps have seen.
    idle_since: Option<Millis>,
}

impl KnownTopics {
    /// Returns whether the topic is new. Topics beyond the user's share are not announced.
    pub(crate) fn add(&mut self, name: &str, user: &Arc<str>) -> bool {
        let is_new = !self.topics.contains_key(name);
        if is_new && !self.shares.has_room(user, 1, TOPICS_MAX) {
            let limit = Limit::fixed("announced topics of one user");
            self.limits_met
                .note(limit, LimitedParty::user(user).about(name));
            return false;
        }
        if is_new {
            self.shares.take(user, 1);
            let topic = KnownTopic {
                published: 0,
                first_user: Arc::clone(user),
                idle_since: None,
            };
            self.topics.insert(name.into(), topic);
        }
        is_new
    }

    /// Returns whether the topic was known.
    fn remove(&mut self, name: &str) -> bool {
        let Some(topic) = self.topics.remove(name) else {
            return false;
        };
        self.shares.release(&topic.first_user, 1);
        true
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.usage(TOPICS_MAX)
    }

    /// Removes the topics that count for a user. They are announced again when they are used.
    pub fn forget_user(&mut self, user: &str) {
        self.topics.retain(|_, topic| *topic.first_user != *user);
        self.shares.release(user, self.shares.held_by(user));
    }

    #[inline]
    pub fn count_published(&mut self, name: &str) {
        if let Some(topic) = self.topics.get_mut(name) {
            topic.published += 1;
            topic.idle_since = None;
        }
    }

    pub fn published(&self, name: &str) -> u64 {
        self.topics.get(name).map_or(0, |topic| topic.published)
    }

    /// All known topics, for a new watcher.
    pub fn all(&self, names: TopologyScope<'_>) -> BTreeSet<Box<str>> {
        let mut known = KnownTopics::subscribed(names);
        known.extend(self.topics.keys().cloned());
        known
    }

    /// Removes the topics that were idle for too long, and returns them. `idle_ms` is `None` for a topic that is in
    /// use or is never removed.
    pub(crate) fn remove_idle(
        &mut self,
        idle_ms: impl Fn(&str) -> Option<u64>,
        names: TopologyScope<'_>,
        now: Millis,
    ) -> Vec<Box<str>> {
        let mut idle = Vec::new();
        for (name, topic) in &mut self.topics {
            match idle_ms(name) {
                Some(ms) if now.since(*topic.idle_since.get_or_insert(now)) < ms => continue,
                Some(_) => idle.push(name.clone()),
                None => {}
            }
            topic.idle_since = None;
        }
        if !idle.is_empty() {
            let subscribed = KnownTopics::subscribed(names);
            idle.retain(|name| !subscribed.contains(name) && self.remove(name));
        }
        idle
    }

    /// The topics that durable subscriptions name.
    pub(crate) fn subscribed(names: TopologyScope<'_>) -> BTreeSet<Box<str>> {
        let mut known = BTreeSet::new();
        let Some(topics) = names.address(TOPICS).map(|address| address.id) else {
            return known;
        };
        let durable = names
            .queues()
            .filter(|queue| queue.spec.name.starts_with(SUBSCRIPTION));
        for queue in durable {
            let bound = names.topology().bindings_to(BindingTarget::Queue(queue.id));
            let keys = bound
                .iter()
                .filter(|binding| binding.spec.source == topics)
                .map(|binding| &*binding.spec.key)
                .filter(|key| !key.contains('#') && !is_wildcard(key));
            known.extend(keys.map(Box::from));
        }
        known
    }

    /// Sorted by name, after `last`.
    pub fn reports(&self, last: Option<&str>) -> impl Iterator<Item = TopicReport> + '_ {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let topics = self.topics.range::<str, _>((from, Bound::Unbounded));
        topics.map(|(name, topic)| TopicReport {
            name: name.clone(),
            published: topic.published,
        })
    }
}

impl JmsState {
    /// Records the use of a destination. Returns the advisory for the first use of a topic.
    #[inline]
    pub fn use_topic(&mut self, place: &DestinationName, user: &Arc<str>) -> Option<Advisory> {
        let is_new = place.kind == DestinationKind::Topic
            && !place.is_wildcard()
            && !place.is_advisory()
            && self.topics.add(&place.name, user);
        is_new.then(|| Advisory::of_added(place.clone()))
    }

    /// Removes a topic. An unused one has no advisory.
    pub fn remove_topic(&mut self, place: &DestinationName) -> Option<Advisory> {
        self.recovery_buffers.remove(&place.name);
        let was_known = self.topics.remove(&place.name);
        was_known.then(|| Advisory::of_removed(place.clone()))
    }

    /// The first use of a queue or topic creates it. With ActiveMQ's authorization, that needs the right `admin`.
    #[inline]
    pub fn permits_use(&self, place: &DestinationName, rights: &Rights, cx: &Context<'_>) -> bool {
        if !rights.has_entries() || place.kind.is_temporary() || place.is_advisory() {
            return true;
        }
        let may_create = || rights.entries_permit(Action::Configure, &place.object(), cx);
        match place.kind {
            DestinationKind::Queue => place.missing_queue(cx.names).is_none() || may_create(),
            // After a restart, only the settings and the durable subscriptions say which topics exist.
            _ => {
                self.topics.topics.contains_key(&*place.name)
                    || may_create()
                    || self.settings.topics.iter().any(|it| **it == *place.name)
                    || KnownTopics::subscribed(cx.names).contains(&*place.name)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topics_of_one_user_hide_no_others() {
        let (mut topics, ann) = (KnownTopics::default(), Arc::from("ann"));
        let added = (0..=TOPICS_MAX).filter(|number| topics.add(&number.to_string(), &ann));
        assert_eq!(added.count(), TOPICS_MAX);
        assert!(topics.add("prices", &"bob".into()));
        assert!(topics.remove("0") && topics.remove("1") && topics.add("new", &ann));
    }
}
