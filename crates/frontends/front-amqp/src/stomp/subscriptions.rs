//! The subscriptions of a connection, with the deliveries that their client can settle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gateway::client_memory::ENTRY_BYTES;
use jms::map_forms::StompForm;

use super::jms_deliveries::UnconsumedAdvisories;

/// RabbitMQ's consumer tag is one of these, with the id or else the destination.
const WITH_ID: &str = "T_";
const WITHOUT_ID: &str = "Q_";

/// What an ACK or NACK covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum SettledScope {
    /// The messages are settled when they are sent.
    #[default]
    Automatic,
    /// Also the earlier messages of the subscription.
    Cumulative,
    Individual,
    /// A browser's messages stay in their queue.
    Nothing,
}

#[derive(Default)]
pub(super) struct AdapterSubscription {
    pub tag: Box<str>,
    /// As the client wrote it.
    pub destination: Box<str>,
    pub queue: Arc<str>,
    /// The exchange and the key to which its queue is bound, unless it has named the queue itself.
    pub source: Option<(Box<str>, Box<str>)>,
    /// UNSUBSCRIBE can delete its queue.
    pub is_of_topic: bool,
    /// It also gets advisories.
    pub is_watcher: bool,
    pub settled_scope: SettledScope,
    pub form: Option<StompForm>,
    /// Delivery tags.
    pub unsettled: BTreeSet<u64>,
    pub unconsumed: UnconsumedAdvisories,
    /// The number of its ACK and NACK frames in open transactions.
    pub enlisted: usize,
    /// It has no consumer and no name, and is kept for those transactions.
    pub is_ended: bool,
}

/// Each has a number that is not used again.
#[derive(Default)]
pub(super) struct AdapterSubscriptions {
    by_number: BTreeMap<u64, AdapterSubscription>,
    by_tag: BTreeMap<Box<str>, u64>,
    by_destination: BTreeSet<(Box<str>, u64)>,
    last_number: u64,
}

pub(super) fn tag_of(id: Option<&str>, destination: &str) -> String {
    match id {
        Some(id) => format!("{WITH_ID}{id}"),
        None => format!("{WITHOUT_ID}{destination}"),
    }
}

impl AdapterSubscription {
    pub fn id(&self) -> Option<&str> {
        self.tag.strip_prefix(WITH_ID)
    }
}

impl AdapterSubscriptions {
    /// The tag must be free. Returns the number.
    pub fn add(&mut self, subscription: AdapterSubscription) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        self.by_tag.insert(subscription.tag.clone(), number);
        (self.by_destination).insert((subscription.destination.clone(), number));
        self.by_number.insert(number, subscription);
        number
    }

    /// How many get advisories.
    pub fn watchers(&self) -> usize {
        self.by_number.values().filter(|it| it.is_watcher).count()
    }

    /// Those that have not ended.
    pub fn open(&self) -> impl Iterator<Item = &AdapterSubscription> {
        self.by_number.values().filter(|it| !it.is_ended)
    }

    pub fn get_mut(&mut self, number: u64) -> Option<&mut AdapterSubscription> {
        self.by_number.get_mut(&number)
    }

    pub fn tagged(&mut self, tag: &str) -> Option<(u64, &mut AdapterSubscription)> {
        let number = *self.by_tag.get(tag)?;
        Some((number, self.by_number.get_mut(&number)?))
    }

    /// The subscription without an id, or else the oldest one.
    pub fn of_destination(&mut self, destination: &str) -> Option<(u64, &mut AdapterSubscription)> {
        let without_id = self.by_tag.get(&*tag_of(None, destination));
        let all = (destination.into(), 0)..=(destination.into(), u64::MAX);
        let oldest = self.by_destination.range(all).next();
        let number = *without_id.or(oldest.map(|(_, number)| number))?;
        Some((number, self.by_number.get_mut(&number)?))
    }

    /// Frees the tag.
    pub fn end(&mut self, number: u64) {
        if let Some(ended) = self.by_number.get_mut(&number).filter(|it| !it.is_ended) {
            ended.is_ended = true;
            self.by_tag.remove(&ended.tag);
            (self.by_destination).remove(&(std::mem::take(&mut ended.destination), number));
        }
    }

    /// Removes a subscription that has ended, unless a transaction names it. Returns its deliveries.
    pub fn remove_if_unused(&mut self, number: u64) -> BTreeSet<u64> {
        let is_unused = |it: &AdapterSubscription| it.is_ended && it.enlisted == 0;
        let removed = self.by_number.get(&number).is_some_and(is_unused);
        let removed = removed.then(|| self.by_number.remove(&number)).flatten();
        removed.map(|it| it.unsettled).unwrap_or_default()
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let one = |it: &AdapterSubscription| {
            2 * (size_of_val(it) + it.tag.len() + it.destination.len() + ENTRY_BYTES)
                + it.source
                    .as_ref()
                    .map_or(0, |(exchange, key)| exchange.len() + key.len())
                + it.unconsumed.bytes
        };
        self.by_number.values().map(one).sum()
    }
}
