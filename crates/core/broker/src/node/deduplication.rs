//! Drops messages that a queue or an address has received before.
//!
//! The decision is made before a message is logged. The log has the key of each stored message, and no
//! duplicates. So a message that was refused leaves no key, and after a crash exactly the stored
//! messages are known. The publisher of a duplicate is answered like that of a stored message, when
//! its log entry is applied; then the original is as durable as it must be.
//!
//! The keys of an address are in a queue of its own, which is among the destinations of each message
//! that the address routes.
//!
//! Front ends therefore know nothing of duplicates, and other addresses cost nothing.
//!
//! Caveats: the record of a duplicate stays in the log until its segment is compacted. A message that one queue
//! refuses leaves no key at its address, so the other queues get it again.

use super::Node;
use super::batch_context::BatchContext;
use super::republisher::RepublishedNative;
use super::routing::RepublishTargets;
use crate::command_batch::{BatchSlot, Destination, Destinations, MessageHead};
use crate::deduplication_key::KeyInQueue;
use crate::drops::DropReason;
use crate::event::Records;
use crate::id::{Millis, QueueId, SessionId, ShardId, Token};
use crate::per_shard::PerShard;
use crate::properties::Properties;
use crate::record::{Envelope, Record};
use crate::shard_state::KnownKey;
use crate::topology::{Address, Queue, Route};
use crate::work::cost;

/// What de-duplication found about a message.
#[derive(Debug, Default)]
pub(super) struct MessageKeys {
    /// The keys by which queues will recognise the message if they store it.
    pub keys: Vec<KeyInQueue>,
    /// The queues that have received the message before, and those of such addresses.
    duplicates: Vec<QueueId>,
    /// The queues among the destinations that have only keys.
    only_keys: Vec<QueueId>,
}

impl MessageKeys {
    pub fn is_duplicate(&self) -> bool {
        !self.duplicates.is_empty()
    }

    /// Whether an address has received the message before, so that it does not route it.
    fn is_unrouted(&self) -> bool {
        let mut duplicates = self.duplicates.iter();
        duplicates.any(|queue| self.only_keys.contains(queue))
    }

    /// Whether this destination does not store the message.
    pub fn drops(&self, queue: QueueId) -> bool {
        self.duplicates.contains(&queue) || self.only_keys.contains(&queue) || self.is_unrouted()
    }

    /// The keys in queues of this shard.
    pub fn within(&self, shard: ShardId) -> Vec<KeyInQueue> {
        let keys = self.keys.iter().copied();
        keys.filter(|key| key.queue.shard() == shard).collect()
    }
}

impl Node {
    pub(super) fn has_key_windows(&self) -> bool {
        let mut shards = self.shards.values();
        shards.any(|shard| shard.state.has_key_windows())
    }

    fn has_only_keys(&self, queue: QueueId) -> bool {
        let queue = self.planned.queue_by_id(queue);
        queue.is_some_and(|queue| Queue::has_only_keys(queue))
    }

    /// Whether a queue has the message with this key, or remembers it.
    fn knows(&self, key: &KeyInQueue, now: Millis) -> bool {
        let shard = &self.shards[key.queue.shard()];
        shard.incoming_keys.contains(key)
            || match shard.state.known_key(key.queue, key.key, now) {
                KnownKey::New => false,
                KnownKey::Known => true,
                KnownKey::Queued(position) => {
                    shard.dispatch.holds(key.queue, position, &shard.state)
                }
            }
    }

    pub(super) fn count_duplicates(&mut self, found: &MessageKeys) {
        for queue in &found.duplicates {
            let shard = self.shard(*queue);
            shard.dispatch.duplicate_dropped(*queue, &shard.state);
            if self.recorder.subject.is_some() {
                self.note_dropped(Some(*queue), DropReason::Duplicate);
            }
        }
    }

    /// Removes from the destinations of a message the queues that have received it before; all of
    /// them, if its address has. Also removes the queues that have only keys.
    pub(super) fn drop_duplicates(
        &mut self,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> MessageKeys {
        let found = self.find_all_keys(copies, context);
        self.count_duplicates(&found);
        let is_unrouted = found.is_unrouted();
        let mut dropped = found.only_keys.clone();
        dropped.extend(&found.duplicates);
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let destinations = &mut context.writes[shard].head(copy).destinations;
            if is_unrouted {
                *destinations = Destinations::none();
            } else if !dropped.is_empty() {
                *destinations = destinations.without(&dropped);
            }
        }
        found
    }

    /// Looks the keys of a message up in all its queues.
    pub(super) fn find_all_keys(
        &self,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> MessageKeys {
        let mut found = MessageKeys::default();
        if !self.has_key_windows() {
            return found;
        }
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let queues = self.queues_with_keys(context.writes[shard].head(copy));
            if !queues.is_empty() {
                self.find_keys(&queues, copy, shard, context, &mut found);
                let only_keys = queues
                    .into_iter()
                    .filter(|queue| self.has_only_keys(*queue));
                found.only_keys.extend(only_keys);
            }
        }
        found
    }

    /// Looks the keys of a message up in these queues.
    fn find_keys(
        &self,
        queues: &[QueueId],
        copy: BatchSlot,
        shard: ShardId,
        context: &mut BatchContext<'_>,
        found: &mut MessageKeys,
    ) {
        let (records, now) = (context.records, context.now);
        let expires = context.writes[shard].head(copy).summary.expires;
        // In one format, the properties are found only if all sections of the body can be skipped.
        context.writes[shard].batch(copy.batch).fill_bodies();
        let record = Record::decode(context.writes[shard].record(copy));
        records.with_properties(&record.expect("laid out by us"), &mut |properties| {
            for queue in queues {
                self.find_key(*queue, properties, (expires, now), found);
            }
        });
    }

    /// Looks the key of a message up in a queue. Returns whether the queue has received the message
    /// before.
    pub(super) fn find_key(
        &self,
        queue: QueueId,
        properties: &dyn Properties,
        (expires, now): (Option<Millis>, Millis),
        found: &mut MessageKeys,
    ) -> bool {
        let state = &self.shards[queue.shard()].state;
        let Some(key) = state.key_in_queue(queue, properties, expires, now) else {
            return false;
        };
        let is_known = self.knows(&key, now);
        match is_known {
            true => found.duplicates.push(queue),
            false => found.keys.push(key),
        }
        is_known
    }

    fn queues_with_keys(&self, head: &MessageHead) -> Vec<QueueId> {
        let destinations = head.destinations.as_slice().iter();
        let queues = destinations.filter_map(|destination| match destination {
            Destination::Queue(queue) => Some(*queue),
            Destination::Partition(_) | Destination::Timer(_) => None,
        });
        queues
            .filter(|queue| self.shards[queue.shard()].state.has_key_window(*queue))
            .collect()
    }

    /// A queue refused the message, so its publisher will send it again. The address must route it
    /// then.
    pub(super) fn forget_at_address(&self, found: &mut MessageKeys) {
        found.keys.retain(|key| !self.has_only_keys(key.queue));
    }

    /// Logs the keys of a stored message with it.
    pub(super) fn store_keys(
        &mut self,
        mut found: MessageKeys,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) {
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let head = context.writes[shard].head(copy);
            found.keys.retain(|key| {
                key.queue.shard() != shard
                    || head.goes_to(key.queue)
                    || self.has_only_keys(key.queue)
            });
            let keys = found.within(shard);
            self.shards[shard].expect_keys(&keys);
            let entries = self.shards[shard].keys_and_shared_messages();
            let survey = &mut self.stored_memory.survey;
            survey.note_entries(shard, entries, self.visible.memory());
            let destinations = std::mem::replace(&mut head.destinations, Destinations::none());
            head.destinations = destinations.with_keys(keys);
        }
    }

    /// Finds the destinations of a message that the broker itself publishes, without those that have
    /// received it before. `times` are the expiry of the message and the current time.
    pub(super) fn route_once(
        &self,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
        times: (Option<Millis>, Millis),
        route: &mut Route,
    ) -> MessageKeys {
        let mut found = MessageKeys::default();
        self.planned.enter(address, keys, properties, route);
        while let Some(id) = route.deduplicating.pop() {
            let Some(address) = self.planned.address_by_id(id) else {
                continue;
            };
            let queue = address.spec.key_queue;
            let find = |queue| self.find_key(queue, properties, times, &mut found);
            if !queue.is_some_and(find) {
                self.planned.pass(address, keys, properties, route);
            }
        }
        let is_new = |queue: &QueueId| !self.find_key(*queue, properties, times, &mut found);
        route.queues.retain(is_new);
        found
    }

    /// Stores a message of the broker itself in all its targets, with the next log entries.
    pub(super) fn store_republished(
        &mut self,
        source: ShardId,
        envelope: &Envelope<'_>,
        native: &[u8],
        targets: RepublishTargets,
        stored: Option<(SessionId, Token)>,
        records: &dyn Records,
    ) {
        let body = native.get(envelope.body.start as usize..envelope.body.end as usize);
        let original = self.republisher.original.zip(body);
        let large = original.and_then(|(message, body)| records.large_body(message, body));
        let native = RepublishedNative { native, large };
        self.store_republished_native(source, envelope, &native, targets, stored, records);
    }

    /// The same, if the caller knows where a large body is.
    pub(super) fn store_republished_native(
        &mut self,
        source: ShardId,
        envelope: &Envelope<'_>,
        bytes: &RepublishedNative<'_>,
        mut targets: RepublishTargets,
        stored: Option<(SessionId, Token)>,
        records: &dyn Records,
    ) {
        let native = bytes.native;
        let RepublishTargets {
            destinations,
            found,
            ..
        } = &mut targets;
        found.keys.retain(|key| {
            destinations.contains(&Destination::Queue(key.queue)) || self.has_only_keys(key.queue)
        });
        for shard in self.shards.values_mut() {
            shard.expect_keys(&found.within(shard.id));
        }
        self.visible
            .work()
            .charge(cost::REPUBLISH + cost::bytes(native.len()));
        for hold in &targets.holds {
            let stored = self.shards[ShardId::LOG].upcoming();
            self.count_delayed(&envelope.held(hold), stored, 1);
        }
        let tag_hash = (self.tag_hash)(envelope.key);
        let first = PerShard::new(|shard| self.republisher.batch(shard).heads.len());
        self.republisher
            .store(source, envelope, bytes, tag_hash, &targets, stored);
        if self.recorder.is_on() {
            let envelope = envelope.clone();
            self.record_republished(&Record { envelope, native }, first, records);
        }
    }
}
