//! Makes a dead letter of a message, and finds its targets.
//!
//! A limit that nobody has set destroys no message. If its dead letter has no target, it goes to
//! [`DeadLetter::LAST_RESORT_QUEUE`]. Such limits are the default one for failed attempts, and that of a consumer which
//! gives up on a message of its own fallback queue.

use std::sync::Arc;

use super::Node;
use super::routing::RepublishTargets;
use super::undelivered::Obstacle;
use crate::command_batch::Destination;
use crate::drops::DropReason;
use crate::event::Records;
use crate::id::{Durability, MessageRef, Millis, NamespaceId, QueueId};
use crate::limits_met::{Limit, LimitedParty};
use crate::partition_body;
use crate::record::{CopyKeys, Death, DeathReason, Envelope, Record};
use crate::topology::{
    DeadLetter, QueueOptions, QueueSpec, QueueType, RemovalOptions, TopologyChange,
};

/// The maximum number of deaths in an envelope; the oldest are dropped.
const DEATHS_MAX: usize = 32;

/// The moved messages that an alarm remembers; the oldest are forgotten.
const MOVES_IN_ALARM_MAX: usize = 100_000;
/// The maximum number of routing keys in a death.
const DEATH_KEYS_MAX: usize = 256;

/// Where and why a message is dead-lettered.
pub(super) struct DeathOrigin {
    pub queue: QueueId,
    pub reason: DeathReason,
    /// The text of the consumer that rejected it.
    pub cause: Option<Arc<str>>,
}

impl Node {
    /// Sends a message to its dead-letter address, and returns whether a target has stored it. Fails if it must
    /// stay in its queue.
    pub(super) fn dead_letter(
        &mut self,
        origin: DeathOrigin,
        dead_letter: &DeadLetter,
        record: Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) -> Result<bool, Obstacle> {
        let DeathOrigin {
            queue,
            reason,
            cause,
        } = origin;
        let Record {
            mut envelope,
            native,
        } = record;
        let mut source = Arc::default();
        let (mut must_arrive, mut queue_type) = (false, QueueType::default());
        let mut removal = RemovalOptions::default();
        let mut is_default_limit = false;
        if let Some(queue) = self.visible.queue_by_id(queue) {
            if let Some(options) = &queue.spec.effective_options().removal {
                removal.clone_from(options);
            }
            source = Arc::clone(&queue.spec.name);
            envelope.namespace = queue.spec.namespace;
            must_arrive = queue.spec.effective_options().keeps_dead_letters();
            is_default_limit = queue.spec.effective_options().is_default_limit(reason);
            queue_type = queue.spec.queue_type;
        }
        if dead_letter.persistent_only && !envelope.persistent {
            self.count_drops(reason.into(), 1);
            return Ok(false);
        }
        let affixed = removal.key_affixes.as_ref();
        let affixed = affixed.map(|(prefix, suffix)| format!("{prefix}{}{suffix}", envelope.key));
        let affixed = affixed.filter(|key| key.len() <= self.planned.limits().name_bytes);
        let key = affixed.as_deref().or(dead_letter.key.as_deref());
        let key = key.unwrap_or(envelope.key);
        let namespace = envelope.namespace;
        let known = self.planned.scope(namespace).queue(key);
        if dead_letter.create_queue && known.is_some_and(|queue| queue.spec.owner.is_some()) {
            // The dead letters of all users would end with that session.
            return Err(Obstacle::Topology);
        }
        if dead_letter.create_queue && known.is_none() {
            let options = QueueOptions::default();
            let change = TopologyChange::DeclareQueue(QueueSpec {
                implicit: true,
                options,
                ..QueueSpec::new(key, Durability::Durable)
            });
            self.plan(namespace, &change);
        }
        // An implicitly created dead-letter queue does not dead-letter into itself.
        let is_own = dead_letter.create_queue && dead_letter.address.is_empty() && *key == *source;
        if is_own && reason != DeathReason::Rejected {
            self.count_drops(reason.into(), 1);
            return Ok(false);
        }
        // No consumer has taken part in this death or in the last one.
        let is_cascade = reason != DeathReason::Rejected
            && (envelope.deaths.first()).is_some_and(|last| last.reason != DeathReason::Rejected);
        let shown = envelope.copy_keys.cc.iter();
        let keys = std::iter::once(&envelope.key).chain(shown);
        let keys = keys.take(DEATH_KEYS_MAX).copied();
        let expires = envelope.expires.take();
        let mut death = Death {
            queue: &source,
            reason,
            count: 1,
            time: now,
            address: envelope.address,
            keys: keys.collect(),
            last_address: envelope.address,
            expires,
            cause: cause.as_deref(),
        };
        let same = |d: &Death<'_>| d.queue == death.queue && d.reason == death.reason;
        if let Some(at) = envelope.deaths.iter().position(same) {
            let earlier = envelope.deaths.remove(at);
            death = Death {
                count: earlier.count + 1,
                last_address: death.last_address,
                expires: death.expires,
                cause: death.cause,
                ..earlier
            };
        }
        envelope.deaths.insert(0, death);
        if envelope.deaths.len() > DEATHS_MAX {
            envelope.deaths.truncate(DEATHS_MAX);
            let party = LimitedParty::in_namespace(envelope.namespace);
            (self.visible.limits_met()).note(Limit::fixed("entries in x-death"), party);
        }
        envelope.received = now;
        envelope.expires = removal.dead_letter_ttl_ms.map(|ms| now.plus(ms));
        envelope.persistent |= removal.makes_persistent;
        envelope.partition = None;
        envelope.attempts = 0;
        envelope.address = &dead_letter.address;
        envelope.key = key;
        // A dead-letter key configured on the queue replaces all keys of the sender.
        if dead_letter.key.is_some() {
            envelope.copy_keys = CopyKeys::default();
        }
        let has_no_target = is_own || dead_letter == DeadLetter::last_resort();
        let mut targets = if has_no_target {
            RepublishTargets::none()
        } else {
            self.route(&envelope, native, records)
        };
        let letter = Record { envelope, native };
        if partition_body::is_refused(&letter, &targets.destinations, records) {
            let party = LimitedParty::in_namespace(namespace).about(&source);
            self.visible.limits_met().note(Limit::PARTITION_BODY, party);
            return Err(Obstacle::Topology);
        }
        if self.closed_address_among(&targets.destinations).is_some() {
            return Err(Obstacle::Topology);
        }
        let mut envelope = letter.envelope;
        let routed = targets.destinations.len();
        self.break_cycles(&envelope, reason, &mut targets.destinations);
        let in_cycles = routed - targets.destinations.len();
        if has_no_target || is_default_limit && !must_arrive && self.is_lost(&envelope, &targets) {
            let target = Destination::Queue(self.last_resort_queue(namespace)?);
            (envelope.persistent, envelope.expires) = (true, None);
            let (from, targets) = (queue.shard(), RepublishTargets::from(target));
            self.shards[from].dispatch.dead_lettered(queue);
            self.store_republished(from, &envelope, native, targets, None, records);
            return Ok(true);
        }
        // Among n queues that all dead-letter to each other, one message has n! paths without a cycle.
        let copies = targets.destinations.len() + targets.holds.len();
        if is_cascade
            && copies > 1
            && (self.is_short_of_room() || self.visible.is_full(envelope.namespace))
        {
            return Err(Obstacle::Alarm);
        }
        // Targets that have received the message before need not accept it. If all targets form a
        // cycle, there is none.
        let is_routed = !targets.is_empty() || targets.found.is_duplicate();
        if must_arrive {
            // An address that holds it would drop it later if it has no route from there.
            let has_route = |hold| self.has_route_after(hold, &envelope, native, records);
            let has_target = !targets.destinations.is_empty()
                || targets.found.is_duplicate()
                || targets.holds.iter().any(has_route);
            if !has_target {
                return Err(Obstacle::Topology);
            }
            self.accept_all(&envelope, &targets.destinations)?;
        }
        let from = queue.shard();
        self.shards[from]
            .dispatch
            .note_deaths(queue, &envelope.deaths, now);
        self.count_drops(DropReason::DeadLetterCycle, in_cycles as u64);
        if !is_routed && in_cycles == 0 {
            self.count_drops(DropReason::DeadLetterUnroutable, 1);
        }
        let destinations = &mut targets.destinations;
        self.admit_republished(
            &envelope,
            native,
            destinations,
            DropReason::DeadLetterRefused,
        );
        if targets.is_empty() && !targets.found.is_duplicate() {
            self.shards[from].dispatch.dead_letter_lost(queue, now);
        }
        let is_stored = !targets.is_empty();
        if is_stored {
            self.shards[from].dispatch.dead_lettered(queue);
            if self.is_retry(queue, reason, &targets.destinations) {
                self.shards[from].dispatch.retried(queue);
            }
            let counters = match queue_type {
                QueueType::Quorum if must_arrive => &mut self.dead_letters.kept,
                QueueType::Quorum => &mut self.dead_letters.quorum,
                QueueType::Classic | QueueType::Stream => &mut self.dead_letters.classic,
            };
            counters.count(reason);
            self.store_republished(from, &envelope, native, targets, None, records);
        }
        Ok(is_stored)
    }

    /// No target would keep the dead letter, or pass it on.
    fn is_lost(&mut self, envelope: &Envelope<'_>, targets: &RepublishTargets) -> bool {
        let body_size = envelope.body.end - envelope.body.start;
        let drops = |destination: &Destination| {
            let Destination::Queue(queue) = *destination else {
                return false;
            };
            self.dead_letter_of_refused(queue).is_none() && self.refuses(queue, body_size)
        };
        targets.holds.is_empty()
            && !targets.found.is_duplicate()
            && targets.destinations.iter().all(drops)
    }

    /// Creates the queue if it is missing. Fails at the limit for the queues of all namespaces.
    fn last_resort_queue(&mut self, namespace: NamespaceId) -> Result<QueueId, Obstacle> {
        let name = DeadLetter::LAST_RESORT_QUEUE;
        if self.planned.scope(namespace).queue(name).is_none() {
            let spec = QueueSpec {
                made_by_broker: true,
                ..QueueSpec::new(name, Durability::Durable)
            };
            self.plan(namespace, &TopologyChange::DeclareQueue(spec));
        }
        let queue = self.planned.scope(namespace).queue(name);
        let queue = queue.filter(|it| it.spec.owner.is_none());
        queue.map(|it| it.id).ok_or(Obstacle::Topology)
    }

    /// A message is stored once for all its queues, but each of them makes a dead letter of its own. During an alarm,
    /// the first one moves the message, and the others wait.
    pub(super) fn note_move_in_alarm(&mut self, message: MessageRef) {
        self.moved_in_alarm.insert(message);
        if self.moved_in_alarm.len() > MOVES_IN_ALARM_MAX {
            self.moved_in_alarm.pop_first();
        }
    }

    /// Fails if one of the destinations is full.
    fn accept_all(
        &mut self,
        envelope: &Envelope<'_>,
        destinations: &[Destination],
    ) -> Result<(), Obstacle> {
        let body_size = envelope.body.end - envelope.body.start;
        for destination in destinations {
            if let Destination::Queue(queue) = *destination
                && self.refuses(queue, body_size)
            {
                let spec = self.visible.queue_by_id(queue).map(|queue| &queue.spec);
                let bytes_max = spec.and_then(|spec| spec.effective_options().body_bytes_max);
                return Err(
                    match bytes_max.is_some_and(|max| max < u64::from(body_size)) {
                        true => Obstacle::Topology,
                        false => Obstacle::Full(queue),
                    },
                );
            }
        }
        Ok(())
    }

    /// Prevents dead-letter cycles: a message that was not rejected does not return to a queue
    /// where it has already been dead-lettered, unless a consumer rejected it since.
    fn break_cycles(
        &self,
        envelope: &Envelope<'_>,
        reason: DeathReason,
        destinations: &mut Vec<Destination>,
    ) {
        if reason == DeathReason::Rejected {
            return;
        }
        destinations.retain(|destination| match destination {
            Destination::Queue(id) => {
                let Some(queue) = self.planned.queue_by_id(*id) else {
                    return false;
                };
                let Some(at) = envelope
                    .deaths
                    .iter()
                    .position(|d| *d.queue == *queue.spec.name)
                else {
                    return true;
                };
                envelope.deaths[..=at]
                    .iter()
                    .any(|d| d.reason == DeathReason::Rejected)
            }
            Destination::Partition(_) | Destination::Timer(_) => true,
        });
    }
}
