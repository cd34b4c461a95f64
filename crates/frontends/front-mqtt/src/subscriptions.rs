//! The subscriptions of one session, and which of them match a key.
//!
//! They are sorted by binding key, so those with the same first levels are neighbours. A match walks this list like a
//! trie: each level costs three binary searches, and the list needs no index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::topology::{BindingSpec, Pattern};
use declarations::mqtt_queues::is_membership_key;
use declarations::mqtt_sessions::StoredSubscription;
use formats::mqtt::topics::TopicMapping;
use gateway::client_memory::ENTRY_BYTES;
use gateway::guard::Rights;
use mqtt::Qos;

use crate::groups::SharedPlace;
use crate::shared::MqttScope;

/// With more changes, one pass over the list costs less than moving its end for each.
const SINGLE_CHANGES_MAX: usize = 32;

pub(crate) struct MqttSubscription {
    /// It identifies the subscription in its session. That of a shared one is its membership key.
    pub key: Arc<str>,
    /// As the binding has them.
    pub arguments: Arc<[u8]>,
    pub stored: StoredSubscription,
    /// A subscription whose right was revoked stays, and gets no messages.
    pub is_permitted: bool,
}

impl MqttSubscription {
    pub fn of(
        binding: &BindingSpec,
        rights: &Rights,
        scope: &MqttScope<'_, '_>,
    ) -> MqttSubscription {
        let mut subscription = MqttSubscription {
            key: Arc::clone(&binding.key),
            arguments: Arc::clone(&binding.arguments),
            stored: StoredSubscription::of(binding),
            is_permitted: false,
        };
        subscription.is_permitted = subscription.check(rights, scope);
        subscription
    }

    pub fn is_shared(&self) -> bool {
        is_membership_key(&self.key)
    }

    /// `None` unless the subscription is shared.
    pub fn place(&self, mapping: TopicMapping) -> Option<SharedPlace> {
        self.is_shared()
            .then(|| SharedPlace::of(&self.stored.filter, mapping))?
    }

    pub fn permitted_place(&self, mapping: TopicMapping) -> Option<SharedPlace> {
        self.place(mapping).filter(|_| self.is_permitted)
    }

    /// Whether the user has the right for it.
    pub fn check(&self, rights: &Rights, scope: &MqttScope<'_, '_>) -> bool {
        let place = self.place(scope.shared.mapping);
        let key = place.as_ref().map_or(&self.key, |place| &place.key);
        rights.check_filter(key, scope.cx).is_ok()
    }
}

/// A migration can leave two bindings with one key.
#[derive(Default)]
pub(crate) struct SessionFilters {
    sorted: Vec<MqttSubscription>,
    /// Of all that this connection has had.
    highest_qos: Option<Qos>,
}

impl FromIterator<MqttSubscription> for SessionFilters {
    fn from_iter<I: IntoIterator<Item = MqttSubscription>>(subscriptions: I) -> SessionFilters {
        let mut sorted = Vec::from_iter(subscriptions);
        sorted.sort_by(|one, other| one.key.cmp(&other.key));
        sorted.shrink_to_fit();
        let highest_qos = sorted.iter().map(|it| it.stored.options.qos).max();
        SessionFilters {
            sorted,
            highest_qos,
        }
    }
}

impl SessionFilters {
    pub fn count(&self) -> usize {
        self.sorted.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &MqttSubscription> {
        self.sorted.iter()
    }

    /// QoS 1 if there was none.
    pub fn highest_qos(&self) -> Qos {
        self.highest_qos.unwrap_or(Qos::AtLeastOnce)
    }

    pub fn with_key(&self, key: &str) -> &[MqttSubscription] {
        let rest = &self.sorted[self.sorted.partition_point(|it| *it.key < *key)..];
        &rest[..rest.partition_point(|it| *it.key == *key)]
    }

    /// The added subscriptions replace those with the same keys.
    pub fn change(
        &mut self,
        removed: &BTreeSet<Arc<str>>,
        added: BTreeMap<Arc<str>, MqttSubscription>,
    ) {
        if removed.len() + added.len() <= SINGLE_CHANGES_MAX {
            removed.iter().for_each(|key| self.remove(key));
            return added.into_values().for_each(|it| self.insert(it));
        }
        (self.sorted).retain(|it| !removed.contains(&it.key) && !added.contains_key(&it.key));
        let qos = added.values().map(|it| it.stored.options.qos).max();
        self.highest_qos = self.highest_qos.max(qos);
        self.sorted.extend(added.into_values());
        // Merges the two runs.
        self.sorted.sort_by(|one, other| one.key.cmp(&other.key));
    }

    fn remove(&mut self, key: &str) {
        let start = self.sorted.partition_point(|it| *it.key < *key);
        self.sorted.drain(start..start + self.with_key(key).len());
    }

    /// Replaces those with the same key.
    fn insert(&mut self, subscription: MqttSubscription) {
        self.remove(&subscription.key);
        self.highest_qos = self.highest_qos.max(Some(subscription.stored.options.qos));
        if self.sorted.is_empty() {
            self.sorted.reserve_exact(1);
        }
        let index = self.sorted.partition_point(|it| it.key < subscription.key);
        self.sorted.insert(index, subscription);
    }

    /// Visits each match once. A `#` that is not the last level of its key matches nothing.
    #[inline]
    pub fn visit_matches(&self, key: &str, visit: &mut impl FnMut(&MqttSubscription)) {
        match &self.sorted[..] {
            [only] if *only.key == *key => visit(only),
            all => visit_level(all, 0, Some(key.as_bytes()), visit),
        }
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        // Keys and arguments are shared with the bindings.
        let filters = self.sorted.iter().map(|it| it.stored.filter.len());
        self.sorted.len() * (size_of::<MqttSubscription>() + 2 * ENTRY_BYTES)
            + filters.sum::<usize>()
    }
}

/// The keys of `range` have their first `offset` bytes in common, which match the levels before `rest`.
fn visit_level(
    mut range: &[MqttSubscription],
    mut offset: usize,
    mut rest: Option<&[u8]>,
    visit: &mut impl FnMut(&MqttSubscription),
) {
    const SEPARATOR: u8 = Pattern::SEPARATOR as u8;
    let [one, many] = [Pattern::ONE, Pattern::MANY].map(str::as_bytes);
    while !range.is_empty() {
        split(range, offset, many).0.iter().for_each(&mut *visit);
        let Some(text) = rest else { return };
        let end = text.iter().position(|byte| *byte == SEPARATOR);
        let word = &text[..end.unwrap_or(text.len())];
        rest = end.map(|end| &text[end + 1..]);

        let (ended, longer) = split(range, offset, one);
        if rest.is_none() {
            ended.iter().for_each(&mut *visit);
        }
        visit_level(longer, offset + one.len() + 1, rest, visit);
        // In a key of another protocol these are words, and the wildcards above have matched them.
        if word == one || word == many {
            return;
        }
        let (ended, longer) = split(range, offset, word);
        if rest.is_none() {
            ended.iter().for_each(&mut *visit);
        }
        (range, offset) = (longer, offset + word.len() + 1);
    }
}

/// The subscriptions whose level at `offset` is `word`: those that end with it, and those that continue.
fn split<'s>(
    range: &'s [MqttSubscription],
    offset: usize,
    word: &[u8],
) -> (&'s [MqttSubscription], &'s [MqttSubscription]) {
    const SEPARATOR: Option<&u8> = Some(&(Pattern::SEPARATOR as u8));
    let range = &range[range.partition_point(|it| it.key.as_bytes()[offset..] < *word)..];
    let range = &range[..range.partition_point(|it| it.key.as_bytes()[offset..].starts_with(word))];
    let next = |it: &MqttSubscription| it.key.as_bytes().get(offset + word.len()).copied();
    let (ended, others) = range.split_at(range.partition_point(|it| next(it).is_none()));
    let others = &others[others.partition_point(|it| next(it).as_ref() < SEPARATOR)..];
    (
        ended,
        &others[..others.partition_point(|it| next(it).as_ref() == SEPARATOR)],
    )
}

#[cfg(test)]
mod tests {
    use mqtt::MqttSubscriptionOptions;

    use super::*;

    /// All texts of up to three of these words.
    fn texts(words: &[&str]) -> Vec<String> {
        let mut all = Vec::from_iter(words.iter().map(|word| word.to_string()));
        for index in 0..words.len() * (1 + words.len()) {
            let longer = Vec::from_iter(words.iter().map(|word| format!("{}.{word}", all[index])));
            all.extend(longer);
        }
        all.retain(|text| !text.is_empty());
        all
    }

    #[test]
    fn the_list_matches_as_the_exchange_does() {
        let mut keys = texts(&["", "a", "a-", "ab", "*", "#"]);
        keys.retain(|key| !key.contains("#."));
        let filters = SessionFilters::from_iter(keys.iter().map(|key| MqttSubscription {
            key: key.as_str().into(),
            arguments: Arc::default(),
            stored: StoredSubscription {
                filter: key.as_str().into(),
                options: MqttSubscriptionOptions::default(),
                id: None,
            },
            is_permitted: true,
        }));
        keys.sort();
        for topic in texts(&["", "a", "a-", "b", "*", "#"]) {
            let mut found = Vec::new();
            filters.visit_matches(&topic, &mut |it| found.push(it.key.to_string()));
            found.sort();
            let expected = keys
                .iter()
                .filter(|key| Pattern::new(key.as_str()).matches(&topic));
            assert_eq!(found, Vec::from_iter(expected.cloned()), "{topic}");
        }
    }
}
