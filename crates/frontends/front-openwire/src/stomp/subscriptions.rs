//! The subscriptions of a connection, with the messages that their client can acknowledge.
//!
//! A subscription has the number of its consumer, and a message its dispatch number. STOMP 1.2
//! names a message by both numbers. 1.0 and 1.1 name it by its
//! id, of which only a keyed hash is kept: senders choose ids, and their length.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use jms::map_forms::StompForm;

use crate::limits::UNACKNOWLEDGED_MAX;

/// The header `ack` of SUBSCRIBE.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum StompAckMode {
    #[default]
    Auto,
    /// An ACK also covers all earlier messages.
    Client,
    ClientIndividual,
}

#[derive(Default)]
pub(super) struct StompSubscription {
    /// Optional in 1.0.
    pub id: Option<Box<str>>,
    /// As the client wrote it.
    pub destination: Box<str>,
    pub ack_mode: StompAckMode,
    pub form: Option<StompForm>,
    /// MESSAGE frames show their exchange and key.
    pub shows_exchange: bool,
    /// The queue of a subscription to an exchange.
    pub bound_queue: Option<Box<str>>,
    /// By dispatch number.
    pub unacknowledged: BTreeMap<i64, StompDelivery>,
}

/// A message that the client can acknowledge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct StompDelivery {
    pub sequence: i64,
    /// The hash of the texts by which the client names the message.
    pub hash: Option<u64>,
    /// The message was acknowledged in a transaction that was aborted.
    pub was_acknowledged: bool,
}

/// How an ACK names a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum AckedName {
    Hash(u64),
    /// The subscription and the dispatch number.
    Numbers(i64, i64),
}

#[derive(Default)]
pub(super) struct StompSubscriptions {
    by_number: BTreeMap<i64, StompSubscription>,
    /// By id, or by destination if they have none. ActiveMQ's clients may repeat an id.
    by_name: BTreeSet<(Box<str>, i64)>,
    /// By the hash of their destination.
    by_destination: BTreeSet<(u64, i64)>,
    /// Hash, dispatch number and subscription.
    by_hash: BTreeSet<(u64, i64, i64)>,
    hasher: RandomState,
    last_number: i64,
    /// Subscriptions without ACKs that got messages since these were last settled.
    pub automatic: BTreeSet<i64>,
}

impl StompSubscription {
    fn name(&self) -> Box<str> {
        self.id.as_ref().unwrap_or(&self.destination).clone()
    }
}

impl StompSubscriptions {
    pub fn next_number(&self) -> i64 {
        self.last_number + 1
    }

    pub fn add(&mut self, subscription: StompSubscription) {
        self.last_number += 1;
        self.by_name.insert((subscription.name(), self.last_number));
        let hash = self.hash(None, &subscription.destination);
        self.by_destination.insert((hash, self.last_number));
        self.by_number.insert(self.last_number, subscription);
    }

    /// Removes the last subscription, whose frame failed or will be executed again.
    pub fn take_back(&mut self) {
        self.remove(self.last_number);
        self.last_number -= 1;
    }

    pub fn remove(&mut self, number: i64) -> Option<StompSubscription> {
        let removed = self.by_number.remove(&number)?;
        self.by_name.remove(&(removed.name(), number));
        let hash = self.hash(None, &removed.destination);
        self.by_destination.remove(&(hash, number));
        self.forget(number, removed.unacknowledged.values());
        Some(removed)
    }

    pub fn get(&self, number: i64) -> Option<&StompSubscription> {
        self.by_number.get(&number)
    }

    /// The latest subscription with this id, or with this destination and no id.
    pub fn named(&self, name: &str) -> Option<i64> {
        let mut named = self
            .by_name
            .range((name.into(), 0)..=(name.into(), i64::MAX));
        named.next_back().map(|(_, number)| *number)
    }

    pub fn of_destination(&self, destination: &str) -> Option<i64> {
        self.named(destination).or_else(|| {
            let hash = self.hash(None, destination);
            let found = self.by_destination.range((hash, 0)..=(hash, i64::MAX));
            let mut numbers = found.map(|(_, number)| *number);
            numbers.find(|number| *self.by_number[number].destination == *destination)
        })
    }

    /// In 1.0 an ACK does not name the subscription.
    pub fn hash(&self, subscription: Option<&str>, message_id: &str) -> u64 {
        self.hasher.hash_one((subscription, message_id))
    }

    /// The subscription and the dispatch number of the oldest message with this hash.
    pub fn find(&self, hash: u64) -> Option<(i64, i64)> {
        let found = self.by_hash.range((hash, i64::MIN, 0)..).next();
        let found = found.filter(|(known, ..)| *known == hash);
        found.map(|(_, sequence, number)| (*number, *sequence))
    }

    pub fn add_delivery(&mut self, number: i64, delivery: StompDelivery) {
        let Some(subscription) = self.by_number.get_mut(&number) else {
            return;
        };
        let known = &mut subscription.unacknowledged;
        known.insert(delivery.sequence, delivery);
        self.by_hash
            .extend(delivery.hash.map(|hash| (hash, delivery.sequence, number)));
        // Only advisories, which ignore the window, can be so many.
        if known.len() > UNACKNOWLEDGED_MAX as usize
            && let Some((_, oldest)) = known.pop_first()
        {
            self.forget(number, [&oldest]);
        }
    }

    /// Removes the messages that an ACK covers, in their order. `None` if it names no message.
    pub fn take(
        &mut self,
        number: i64,
        sequence: i64,
        mode: StompAckMode,
    ) -> Option<Vec<StompDelivery>> {
        let known = &mut self.by_number.get_mut(&number)?.unacknowledged;
        let named = known.remove(&sequence)?;
        let mut taken = Vec::new();
        while mode == StompAckMode::Client
            && let Some(first) = known.first_entry().filter(|first| *first.key() < sequence)
        {
            taken.push(first.remove());
        }
        taken.push(named);
        self.forget(number, &taken);
        Some(taken)
    }

    fn forget<'d>(&mut self, number: i64, deliveries: impl IntoIterator<Item = &'d StompDelivery>) {
        for delivery in deliveries {
            if let Some(hash) = delivery.hash {
                self.by_hash.remove(&(hash, delivery.sequence, number));
            }
        }
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let one = |it: &StompSubscription| {
            size_of_val(it) + it.id.as_deref().map_or(0, str::len) + it.destination.len()
        };
        2 * self.by_number.values().map(one).sum::<usize>()
    }
}
