//! Holds deliveries back: for a pause, for a rate, or until enough consumers are attached.
//!
//! Each of these gives an *allowance*: the number of messages that a queue, or a consumer group in one address, may
//! be delivered now. Without an allowance, receivers are served as if no message were ready. Expiry, length limits,
//! settlements and browsers do not ask for it.
//!
//! The limits are in the topology. What was used of a rate belongs to one lead, which begins with a full
//! [`TokenBucket`]. So does a new rate: a low one would need minutes to pay back what a high one has allowed.
//!
//! Caveat: a slave counts the rate of a group apart from its master.

use std::collections::{BTreeMap, BTreeSet};

use super::{Dispatch, QueueDispatch};
use crate::id::{AddressId, ConsumerGroupId, Millis};
use crate::shard_state::{DeliveryLimits, QueueState};
use crate::token_bucket::{BURST_MS, TokenBucket};
use crate::topology::Topology;

pub(super) const UNLIMITED: u64 = u64::MAX;
/// Receivers that wait for a rate continue at multiples of this time, so that a high rate delivers in batches.
const TICK_MS: u64 = 10;
/// Fewer buckets of groups are not searched for unused ones.
const PRUNED_MIN: usize = 64;

/// When a used-up rate allows the next delivery.
fn next_tick(bucket: &TokenBucket, per_second: u64) -> Option<Millis> {
    let ready = bucket.ready_at(per_second)?;
    Some(Millis(ready.0.next_multiple_of(TICK_MS)))
}

/// Takes tokens for deliveries. At a low rate, the first one after an idle time counts as late as the bucket allows.
/// Otherwise the second one would come early, and a rate of 1 would deliver 11 messages in ten seconds.
fn take(bucket: &mut TokenBucket, messages: u64, per_second: u64, now: Millis) {
    let is_low = per_second < 1000 / BURST_MS as u64;
    let is_first = messages > 0 && is_low && bucket.is_full(per_second, now);
    let late_ms = if is_first { BURST_MS as u64 } else { 0 };
    bucket.take(messages, per_second, now.plus(late_ms));
}

/// The state of a queue that has [`DeliveryLimits`].
#[derive(Debug, Default)]
pub(super) struct QueueBrake {
    limits: DeliveryLimits,
    bucket: TokenBucket,
    start: StartPhase,
    allowance: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum StartPhase {
    #[default]
    NoConsumer,
    WaitingUntil(Millis),
    Started,
}

impl QueueBrake {
    fn update(&mut self, limits: DeliveryLimits, consumers: usize, now: Millis) {
        if limits.per_second != self.limits.per_second {
            self.bucket = TokenBucket::default();
        }
        self.limits = limits;
        self.start = match (limits.start, self.start) {
            _ if consumers == 0 => StartPhase::NoConsumer,
            (None, _) | (_, StartPhase::Started) => StartPhase::Started,
            (Some(start), _) if start.is_reached_by(consumers) => StartPhase::Started,
            (Some(start), StartPhase::NoConsumer) => {
                StartPhase::WaitingUntil(now.plus(start.wait_ms.into()))
            }
            (Some(_), StartPhase::WaitingUntil(at)) if at <= now => StartPhase::Started,
            (Some(_), waiting) => waiting,
        };
        self.allowance = match limits.per_second {
            _ if self.is_closed() => 0,
            Some(per_second) => self.bucket.available(per_second, now),
            None => UNLIMITED,
        };
    }

    /// Whether it allows nothing, whatever its rate is.
    fn is_closed(&self) -> bool {
        self.limits.is_paused || matches!(self.start, StartPhase::WaitingUntil(_))
    }

    /// The next consumer is a first one again, even if it is attached before the next step.
    pub fn last_consumer_left(&mut self) {
        self.start = StartPhase::NoConsumer;
    }

    /// When the queue needs a step because its allowance returns.
    pub fn deadline(&self) -> Option<Millis> {
        match self.start {
            _ if self.limits.is_paused || self.allowance > 0 => None,
            StartPhase::WaitingUntil(at) => Some(at),
            StartPhase::NoConsumer | StartPhase::Started => {
                next_tick(&self.bucket, self.limits.per_second?)
            }
        }
    }
}

impl QueueDispatch {
    /// Computes the allowance at the beginning of a step.
    #[inline]
    pub fn update_brake(&mut self, known: &QueueState, now: Millis) {
        match known.delivery_limits() {
            Some(limits) => {
                let brake = self.brake.get_or_insert_default();
                brake.update(*limits, self.consumers.receivers(), now);
            }
            None => self.brake = None,
        }
    }

    /// How many more messages this step may deliver.
    #[inline]
    pub fn allowance(&self) -> u64 {
        self.brake.as_ref().map_or(UNLIMITED, |it| it.allowance)
    }

    /// Whether messages are ready, and only the rate holds them back.
    pub fn awaits_rate(&self, known: &QueueState) -> bool {
        let is_used_up = |brake: &QueueBrake| brake.allowance == 0 && !brake.is_closed();
        self.brake.as_deref().is_some_and(is_used_up)
            && self.ready(known) + self.waiting_hand_offs() > 0
    }

    #[inline]
    pub fn use_allowance(&mut self, messages: u64, now: Millis) {
        if let Some(brake) = &mut self.brake
            && let Some(per_second) = brake.limits.per_second
        {
            take(&mut brake.bucket, messages, per_second, now);
            brake.allowance = brake.allowance.saturating_sub(messages);
        }
    }
}

/// A consumer group in one address.
pub(super) type GroupReader = (AddressId, ConsumerGroupId);

/// The brakes of all consumer groups. Their reads and takes wait among those that wait for messages.
#[derive(Debug, Default)]
pub(super) struct GroupBrakes {
    /// With the rate at the last use.
    buckets: BTreeMap<GroupReader, (TokenBucket, u64)>,
    /// The number of buckets after the last search for unused ones.
    kept_buckets: usize,
    /// The readers that wait for their rate.
    wakes: BTreeSet<(Millis, GroupReader)>,
    /// The readers that have asked during a pause.
    paused: BTreeSet<GroupReader>,
    topology_version: u64,
}

impl GroupBrakes {
    /// If it is 0, [`Dispatch::wake_groups`] continues the reader when that changes.
    pub fn allowance(&mut self, reader: GroupReader, topology: &Topology, now: Millis) -> u64 {
        if is_paused(reader, topology) {
            self.paused.insert(reader);
            return 0;
        }
        let Some(per_second) = topology.group_delivery_rate(reader.0) else {
            return UNLIMITED;
        };
        if self.buckets.len() >= PRUNED_MIN.max(2 * self.kept_buckets) {
            self.buckets
                .retain(|_, (bucket, rate)| !bucket.is_full(*rate, now));
            self.kept_buckets = self.buckets.len();
        }
        let (bucket, rate) = self.buckets.entry(reader).or_default();
        if std::mem::replace(rate, per_second) != per_second {
            *bucket = TokenBucket::default();
        }
        let allowance = bucket.available(per_second, now);
        if allowance == 0 {
            let wake = next_tick(bucket, per_second).map(|at| (at, reader));
            self.wakes.extend(wake);
        }
        allowance
    }

    /// Follows an [allowance](GroupBrakes::allowance) that is not [`UNLIMITED`].
    pub fn use_allowance(&mut self, reader: GroupReader, messages: usize, now: Millis) {
        if let Some((bucket, per_second)) = self.buckets.get_mut(&reader) {
            take(bucket, messages as u64, *per_second, now);
        }
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.wakes.first().map(|(at, _)| *at)
    }
}

fn is_paused((_, group): GroupReader, topology: &Topology) -> bool {
    let group = topology.group_by_id(group);
    group.is_some_and(|group| group.spec.is_paused)
}

impl Dispatch {
    /// Continues the reads and takes of the groups that have an allowance again.
    #[inline]
    pub(super) fn wake_groups(&mut self, topology: &Topology, now: Millis) {
        let brakes = &mut self.group_brakes;
        let mut woken = Vec::new();
        while let Some(&(_, reader)) = brakes.wakes.first().filter(|(at, _)| *at <= now) {
            brakes.wakes.pop_first();
            woken.push(reader);
        }
        let version = topology.version();
        if std::mem::replace(&mut brakes.topology_version, version) != version {
            let has_ended = |reader: &GroupReader| {
                !is_paused(*reader, topology) || topology.address_by_id(reader.0).is_none()
            };
            woken.extend(brakes.paused.extract_if(.., has_ended));
            // Their rates may have risen.
            woken.extend(brakes.wakes.iter().map(|(_, reader)| *reader));
        }
        for reader in woken {
            self.reads.wake_group(reader);
            self.group_leases.wake_group(reader);
        }
    }
}
