//! The subscriptions of one session, and which of them match a key.
//!
//! They are sorted by binding key, so those with the same first levels are neighbours. A match walks this list like a
//! trie: each level costs three binary searches, and the list needs no index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use broker::memory::{MemoryCharge, MemoryHolder, MemoryKind};
use broker::topology::{BindingSpec, Pattern};
use broker::work::cost;
use declarations::mqtt_queues::{MEMBERSHIP_PREFIX, is_membership_key};
use declarations::mqtt_sessions::{SubscriptionTerms, filter_in};
use formats::mqtt::topics::TopicMapping;
use gateway::client_memory::ENTRY_BYTES;
use gateway::guard::Rights;
use mqtt::Qos;

use crate::groups::SharedPlace;
use crate::shared::MqttScope;

/// With more changes, one pass over the list costs less than moving its end for each.
const SINGLE_CHANGES_MAX: usize = 32;
/// An item of the list, and the watch of its binding. Key and arguments are shared with the binding.
const SUBSCRIPTION_BYTES: usize = size_of::<MqttSubscription>() + 2 * ENTRY_BYTES;
/// The work to read a subscription and to check its right, without the bytes of its key.
const SUBSCRIPTION_COST: u64 = 1_000;
/// So many subscriptions of a durable session count for its connection, which then needs no second holder.
const FEW_MAX: usize = 16;

pub(crate) struct MqttSubscription {
    /// It identifies the subscription in its session. That of a shared one is its membership key.
    pub key: Arc<str>,
    /// As the binding has them.
    pub arguments: Arc<[u8]>,
    pub stored: SubscriptionTerms,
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
            stored: SubscriptionTerms::of(&binding.arguments),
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
            .then(|| SharedPlace::of(filter_in(&self.arguments)?, mapping))?
    }

    pub fn permitted_place(&self, mapping: TopicMapping) -> Option<SharedPlace> {
        self.place(mapping).filter(|_| self.is_permitted)
    }

    /// Whether the user has the right for it.
    pub fn check(&self, rights: &Rights, scope: &MqttScope<'_, '_>) -> bool {
        let place = self.place(scope.shared.mapping);
        let key = place.as_ref().map_or(&self.key, |place| &place.key);
        let work = SUBSCRIPTION_COST + cost::FILTER_STEP * key.len() as u64;
        scope.cx.topology.work().charge(work);
        rights.check_filter(key, scope.cx).is_ok()
    }
}

/// A migration can leave two bindings with one key.
#[derive(Default)]
pub(crate) struct SessionFilters {
    sorted: Vec<MqttSubscription>,
    /// Of all that this connection has had.
    highest_qos: Option<Qos>,
    /// Set if the list counts as stored data.
    charge: Option<Box<MemoryCharge>>,
}

impl SessionFilters {
    /// The subscriptions must be sorted by key.
    pub fn of_sorted(sorted: Vec<MqttSubscription>) -> SessionFilters {
        SessionFilters {
            highest_qos: sorted.iter().map(|it| it.stored.options.qos).max(),
            sorted,
            charge: None,
        }
    }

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
        &self.sorted[self.range_of(key)]
    }

    fn range_of(&self, key: &str) -> Range<usize> {
        let start = self.sorted.partition_point(|it| *it.key < *key);
        let equal = self.sorted[start..].iter().take_while(|it| *it.key == *key);
        start..start + equal.count()
    }

    /// The subscriptions whose keys begin like that of a shared one.
    pub fn shared(&self) -> &[MqttSubscription] {
        let start = (self.sorted).partition_point(|it| *it.key < *MEMBERSHIP_PREFIX);
        let rest = &self.sorted[start..];
        &rest[..rest.partition_point(|it| it.key.starts_with(MEMBERSHIP_PREFIX))]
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
        let qos = added.values().map(|it| it.stored.options.qos).max();
        self.highest_qos = self.highest_qos.max(qos);
        let mut edits = BTreeMap::from_iter(removed.iter().map(|key| (Arc::clone(key), None)));
        edits.extend(added.into_iter().map(|(key, it)| (key, Some(it))));
        // Keys can be long, so the pass compares none.
        let places = Vec::from_iter(edits.keys().map(|key| self.range_of(key)));
        let (mut old, mut at) = (std::mem::take(&mut self.sorted).into_iter(), 0);
        self.sorted.reserve_exact(old.len() + edits.len());
        for (place, new) in places.into_iter().zip(edits.into_values()) {
            self.sorted.extend(old.by_ref().take(place.start - at));
            old.by_ref().take(place.len()).for_each(drop);
            self.sorted.extend(new);
            at = place.end;
        }
        self.sorted.extend(old);
    }

    fn remove(&mut self, key: &str) {
        self.sorted.drain(self.range_of(key));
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

    /// Counts a long list as stored data, like its bindings. So the connection stays small enough to consume and to
    /// unsubscribe while its user has its share of the memory.
    pub fn charge_as_stored(&mut self, holder: impl FnOnce() -> MemoryHolder) {
        let bytes = (self.sorted.len() * SUBSCRIPTION_BYTES) as u64;
        if let Some(charge) = &mut self.charge {
            charge.set(bytes);
        } else if self.sorted.len() > FEW_MAX {
            self.charge = Some(Box::new(holder().charge(MemoryKind::Stored, bytes)));
        }
    }

    /// What counts for the connection in the account of memory.
    pub fn state_bytes(&self) -> usize {
        usize::from(self.charge.is_none()) * self.sorted.len() * SUBSCRIPTION_BYTES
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
    use super::*;

    fn subscription(key: &str, id: u32) -> MqttSubscription {
        MqttSubscription {
            key: key.into(),
            arguments: Arc::default(),
            stored: SubscriptionTerms {
                id: Some(id),
                ..SubscriptionTerms::default()
            },
            is_permitted: true,
        }
    }

    #[test]
    fn few_and_many_changes_keep_the_list_sorted() {
        let (mut filters, mut model) =
            (SessionFilters::default(), BTreeMap::<Arc<str>, u32>::new());
        for (round, count) in (1_u32..).zip([100_u32, 3, 70, 10, 200]) {
            let keys =
                |step: u32| (0..count).map(move |it| Arc::<str>::from((it * step).to_string()));
            let removed: BTreeSet<Arc<str>> = keys(round + 1).collect();
            model.retain(|key, _| !removed.contains(key));
            model.extend(keys(round).map(|key: Arc<str>| (key, round)));
            let added = keys(round).map(|key| (Arc::clone(&key), subscription(&key, round)));
            filters.change(&removed, added.collect());
            let found = filters.iter().map(|it| (&it.key, it.stored.id));
            assert!(found.eq(model.iter().map(|(key, id)| (key, Some(*id)))));
        }
    }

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
        keys.sort();
        let filters =
            SessionFilters::of_sorted(keys.iter().map(|it| subscription(it, 1)).collect());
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
