//! Finds the namespaces that have reached their limit of stored bytes. Front ends block their publishers.
//!
//! Messages leave in many ways, but all arrive in a log entry. So the leader only counts arrivals. When they could have
//! filled a namespace, it [measures](super::namespace_sizes) it, and only a measurement decides. While a namespace is
//! full, each log entry causes another measurement after a pause. So no way of removing a message can be forgotten.
//!
//! Nothing of this is logged: each lead begins by measuring. Without a limit, a log entry costs one test.
//! Until a lead has [counted](super::unqueued_sizes) the delayed messages, those that are left may belong to any
//! namespace. One that they could fill may only grow by a small part of its limit.
//!
//! Copies that consumers ask for are still stored in a full namespace, until it has used its *margin* above the limit.
//!
//! Caveat: what has been read from the publishers is still stored, so a namespace exceeds its limit by that much.

use std::collections::{BTreeMap, VecDeque};

use super::Node;
use super::namespace_sizes::NamespaceWalk;
use super::unqueued_sizes::UnqueuedSizes;
use crate::command_batch::{Destination, MessageHead};
use crate::id::{AddressId, Millis, NamespaceId, QueueId, ShardId};
use crate::index_entry::IndexEntry;
use crate::limits_met::{Limit, LimitedParty};
use crate::retained::RetainedSet;
use crate::shard_state::Fact;

/// The least pause between two rounds of measurements.
const PAUSE_MS_MIN: u64 = 200;
/// The longest pause between two rounds.
const PAUSE_MS_MAX: u64 = 2_000;
/// Between these bounds, the pause is fifty times as long as the work of the round.
const WORK_PER_PAUSE_MS: u64 = 20_000;
/// Arrivals of less than this part of the limit wait for the next round.
const URGENT_DIVISOR: u64 = 64;
/// A namespace that uncounted messages could fill may grow by this part of its limit.
const UNCERTAIN_DIVISOR: u64 = 64;

#[derive(Default)]
pub(super) struct StorageLimits {
    limited: BTreeMap<NamespaceId, LimitedStorage>,
    waiting: VecDeque<NamespaceId>,
    walk: Option<NamespaceWalk>,
    /// A log entry was applied since the last round began.
    has_changed: bool,
    next_round: Millis,
    round_work: u64,
}

#[derive(Default)]
struct LimitedStorage {
    bytes_max: u64,
    margin_bytes: u64,
    /// The part of the limit that is kept free for uncounted messages.
    reserved_bytes: u64,
    /// The first measurement of the running count.
    first_bytes: Option<u64>,
    measured_bytes: u64,
    /// Since the last measurement began.
    arrived_bytes: u64,
    is_waiting: bool,
}

impl LimitedStorage {
    fn usable_bytes(&self) -> u64 {
        self.bytes_max.saturating_sub(self.reserved_bytes)
    }

    fn is_full(&self) -> bool {
        self.measured_bytes >= self.usable_bytes()
    }

    fn may_be_full(&self) -> bool {
        self.measured_bytes.saturating_add(self.arrived_bytes) >= self.usable_bytes()
    }

    fn margin_end(&self) -> u64 {
        self.usable_bytes().saturating_add(self.margin_bytes)
    }

    fn has_used_margin(&self) -> bool {
        self.measured_bytes >= self.margin_end()
    }

    /// Whether the arrivals may have reached the limit, or the end of the margin.
    fn may_have_crossed(&self) -> bool {
        if self.is_full() {
            let estimate = self.measured_bytes.saturating_add(self.arrived_bytes);
            !self.has_used_margin() && estimate >= self.margin_end()
        } else {
            self.may_be_full()
        }
    }

    fn measured(&mut self, bytes: u64, uncounted_bytes: u64) {
        let first = self.first_bytes.unwrap_or(bytes);
        let allowed = first.saturating_add(self.bytes_max.div_ceil(UNCERTAIN_DIVISOR));
        self.reserved_bytes = uncounted_bytes.min(self.bytes_max.saturating_sub(allowed));
        self.first_bytes = (uncounted_bytes > 0).then_some(first);
        self.measured_bytes = bytes;
    }

    /// Returns whether the namespace must be added to the waiting ones.
    fn begins_to_wait(&mut self) -> bool {
        !std::mem::replace(&mut self.is_waiting, true)
    }
}

impl StorageLimits {
    #[inline]
    pub fn is_used(&self) -> bool {
        !self.limited.is_empty()
    }

    #[inline]
    pub fn is_measuring(&self) -> bool {
        self.is_used() && (self.walk.is_some() || !self.waiting.is_empty())
    }

    #[inline]
    pub fn deadline(&self) -> Option<Millis> {
        (self.has_changed && self.is_used()).then_some(self.next_round)
    }

    pub fn arrived(&mut self, id: NamespaceId, bytes: u64) {
        let Some(it) = self.limited.get_mut(&id) else {
            return;
        };
        self.has_changed = true;
        it.arrived_bytes = it.arrived_bytes.saturating_add(bytes);
        let is_urgent = it.arrived_bytes >= it.bytes_max / URGENT_DIVISOR;
        if is_urgent && it.may_have_crossed() && it.begins_to_wait() {
            self.waiting.push_back(id);
        }
    }

    fn begin_round(&mut self, now: Millis) {
        for (id, it) in &mut self.limited {
            if it.may_be_full() && it.begins_to_wait() {
                self.waiting.push_back(*id);
            }
        }
        // Urgent measurements count, too, but must not delay the end of a block for long.
        let pause_ms = std::mem::take(&mut self.round_work) / WORK_PER_PAUSE_MS;
        self.next_round = now.plus(pause_ms.clamp(PAUSE_MS_MIN, PAUSE_MS_MAX));
        self.has_changed = false;
    }

    fn next_walk(&mut self) -> Option<NamespaceWalk> {
        self.walk.take().or_else(|| {
            let id = self.waiting.pop_front()?;
            if let Some(it) = self.limited.get_mut(&id) {
                (it.is_waiting, it.arrived_bytes) = (false, 0);
            }
            Some(NamespaceWalk::new(id))
        })
    }
}

impl Node {
    pub(super) fn restore_storage_limits(&mut self) {
        for id in Vec::from_iter(self.visible.namespaces().map(|it| it.id)) {
            self.follow_storage_limit(id);
        }
    }

    /// Call it when a namespace was changed or deleted.
    pub(super) fn follow_storage_limit(&mut self, id: NamespaceId) {
        let namespace = self.visible.namespace_by_id(id).filter(|it| it.is_open());
        let limits = &mut self.storage_limits;
        let bounds = namespace.and_then(|it| it.spec.stored_bytes_max.zip(it.spec.margin_bytes()));
        let Some((bytes_max, margin_bytes)) = bounds else {
            limits.limited.remove(&id);
            if !limits.is_used() {
                self.unqueued = UnqueuedSizes::default();
            }
            self.visible.set_margin_used(id, false);
            return self.set_full(id, false);
        };
        self.unqueued
            .turn_on(&self.shards[ShardId::LOG].state, self.visible.work());
        let it = limits.limited.entry(id).or_default();
        (it.bytes_max, it.margin_bytes) = (bytes_max, margin_bytes);
        if it.begins_to_wait() {
            limits.waiting.push_back(id);
        }
    }

    /// Counts the messages of a log entry. All destinations of a message are in one namespace.
    pub(super) fn count_arrivals(&mut self, heads: &[MessageHead], facts: &[Fact]) {
        self.storage_limits.has_changed = true;
        let first = |head: &MessageHead| head.destinations.as_slice().first().copied();
        for run in heads.chunk_by(|one, next| first(one) == first(next)) {
            let destinations = run.iter().flat_map(|it| it.destinations.as_slice());
            if let Some(id) = self.namespace_of_any(destinations) {
                let bytes = |it: &MessageHead| {
                    // An index may only estimate the size.
                    let size = it.size.max(
                        it.summary
                            .body_size
                            .saturating_add(IndexEntry::RECORD_OVERHEAD),
                    );
                    u64::from(size) * it.destinations.as_slice().len() as u64
                };
                self.storage_limits.arrived(id, run.iter().map(bytes).sum());
            }
        }
        for fact in facts {
            if let Fact::Retained(fact) = fact
                && let Some(entry) = &fact.entry
                && let Some(id) = match fact.set {
                    RetainedSet::Address(id) => self.namespace_of_address(id),
                    RetainedSet::Wills(id) => Some(id),
                }
            {
                self.storage_limits.arrived(id, entry.size.into());
            } else if let Fact::Decided { transaction, .. } = fact {
                // A measurement may have passed while its messages were in no queue.
                let heads = self.shards[ShardId::LOG].state.prepared_heads(*transaction);
                self.count_arrivals(&heads, &[]);
            }
        }
    }

    /// `None` for delayed messages, whose [records](super::unqueued_sizes) name the namespace.
    pub(super) fn namespace_of_any<'d>(
        &self,
        mut destinations: impl Iterator<Item = &'d Destination>,
    ) -> Option<NamespaceId> {
        destinations.find_map(|it| match it {
            Destination::Queue(id) => self.namespace_of_queue(*id),
            Destination::Partition(id) => self.namespace_of_address(id.address),
            Destination::Timer(_) => self.namespace_of_queue(it.awaited_queue()?),
        })
    }

    fn namespace_of_queue(&self, id: QueueId) -> Option<NamespaceId> {
        Some(self.visible.queue_by_id(id)?.spec.namespace)
    }

    fn namespace_of_address(&self, id: AddressId) -> Option<NamespaceId> {
        Some(self.visible.address_by_id(id)?.spec.namespace)
    }

    /// Whether the broker must not make further messages for a queue.
    pub(super) fn is_short_of_room_for(&self, queue: QueueId) -> bool {
        let is_full = || {
            self.namespace_of_queue(queue)
                .is_some_and(|id| self.visible.is_full(id))
        };
        self.is_short_of_room() || self.storage_limits.is_used() && is_full()
    }

    pub(super) fn check_storage_limits(&mut self, now: Millis) {
        if self.storage_limits.deadline().is_some_and(|at| at <= now) {
            self.storage_limits.begin_round(now);
        }
        let (before, share) = (self.visible.work().spent(), self.visible.work().share());
        while let Some(mut walk) = self.storage_limits.next_walk() {
            if !self.measure_namespace(&mut walk, share) {
                self.storage_limits.walk = Some(walk);
                break;
            }
            if let Some(it) = self.storage_limits.limited.get_mut(&walk.namespace) {
                it.measured(walk.bytes, self.unqueued.uncounted_bytes());
                let is_full = it.is_full();
                self.visible
                    .set_margin_used(walk.namespace, it.has_used_margin());
                // The walk may have missed what arrived meanwhile, and the count ends without a log entry.
                self.storage_limits.has_changed |= it.arrived_bytes > 0 || it.reserved_bytes > 0;
                self.set_full(walk.namespace, is_full);
            }
        }
        self.storage_limits.round_work += self.visible.work().spent() - before;
    }

    fn set_full(&mut self, id: NamespaceId, is_full: bool) {
        if self.visible.is_full(id) == is_full {
            return;
        }
        self.visible.set_full(id, is_full);
        if is_full {
            let party = LimitedParty::in_namespace(id);
            self.visible.limits_met().note(Limit::STORED_BYTES, party);
        } else {
            self.resume_all_copies();
        }
    }
}
