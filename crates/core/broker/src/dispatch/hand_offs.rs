//! The [hand-offs](crate::hand_off) in exclusive queues: their order, their leases and their delivery.

use std::collections::BTreeMap;

use super::consumer_list::ConsumerRank;
use super::lease_ages::LeaseGeneration;
use super::serve::{has_turn, is_served};
use super::{Dispatch, MessageTotals, QueueDispatch};
use crate::command_batch::{AckMode, DeliveryOutcome};
use crate::counters::QueueSizes;
use crate::drops::DropReason;
use crate::event::{Effects, Event};
use crate::hand_off::{HandOffCopy, HandOffEvent, HandOffHolder};
use crate::id::{ConsumerId, Index, Millis, Position, QueueId, ReactorId, SessionId};
use crate::record::DeathReason;
use crate::shard_state::{QueueState, ShardState};
use crate::work::cost;

/// A receiver keeps at most this much for one queue, and for all of them. Further messages are logged.
const QUEUE_BYTES_MAX: u64 = 1 << 20;
const RECEIVER_BYTES_MAX: u64 = 4 << 20;
/// What a copy counts without its record.
const COPY_BYTES: u64 = 128;

/// Of all queues.
#[derive(Default)]
pub(super) struct HandOffTotals {
    last_position: Position,
    /// By receiver.
    bytes: BTreeMap<ReactorId, u64>,
}

#[derive(Debug)]
pub(super) struct QueueHandOffs {
    owner: SessionId,
    receiver: ReactorId,
    /// The last log entry that may have a message from a worker.
    logged_until: Index,
    /// Each with the time of its arrival.
    waiting: BTreeMap<Position, (HandOffCopy, Millis)>,
    pub waiting_totals: MessageTotals,
    leased: BTreeMap<Position, LeasedCopy>,
    /// The receiver must be told of these.
    dropped: Vec<(Position, Option<DeathReason>)>,
    /// The queue has had a hand-off, so its receiver knows of them.
    is_used: bool,
    bytes: u64,
}

#[derive(Debug)]
struct LeasedCopy {
    copy: HandOffCopy,
    arrived: Millis,
    /// Distinguishes deliveries with a deadline.
    lease: u32,
    generation: LeaseGeneration,
}

impl HandOffTotals {
    fn release(&mut self, of: &mut QueueHandOffs, copy: &HandOffCopy) {
        let bytes = u64::from(copy.record_bytes) + COPY_BYTES;
        of.bytes -= bytes;
        *self.bytes.entry(of.receiver).or_default() -= bytes;
    }
}

impl QueueHandOffs {
    pub fn contains(&self, position: Position) -> bool {
        self.waiting.contains_key(&position) || self.leased.contains_key(&position)
    }

    fn push_waiting(&mut self, copy: HandOffCopy, arrived: Millis) {
        self.waiting_totals.add(copy.body_bytes);
        self.waiting.insert(copy.position, (copy, arrived));
    }

    fn pop_waiting(&mut self) -> Option<(HandOffCopy, Millis)> {
        let (_, (copy, arrived)) = self.waiting.pop_first()?;
        self.waiting_totals.remove(copy.body_bytes);
        Some((copy, arrived))
    }

    pub fn has_lease(&self, position: Position, lease: u32) -> bool {
        (self.leased.get(&position)).is_some_and(|it| it.lease == lease)
    }
}

impl QueueDispatch {
    /// They count as ready messages.
    pub fn waiting_hand_offs(&self) -> u64 {
        (self.hand_offs.as_ref()).map_or(0, |it| it.waiting.len() as u64)
    }

    /// The unsettled deliveries of messages that are in the shard state.
    pub fn stored_leases(&self) -> u64 {
        self.leases.total() - (self.hand_offs.as_ref()).map_or(0, |it| it.leased.len() as u64)
    }

    /// When the first waiting one expires.
    pub fn hand_off_expiry(&self) -> Option<Millis> {
        self.hand_offs.as_ref()?.waiting.values().next()?.0.expires
    }

    /// When the first waiting one arrived, or this lead learned of it.
    pub fn hand_off_arrival(&self) -> Option<Millis> {
        Some(self.hand_offs.as_ref()?.waiting.values().next()?.1)
    }

    fn hand_offs_of(&mut self, owner: SessionId) -> &mut QueueHandOffs {
        self.hand_offs.get_or_insert_with(|| {
            Box::new(QueueHandOffs {
                owner,
                receiver: owner.worker().expect("only a worker receives hand-offs"),
                logged_until: Index(0),
                waiting: BTreeMap::new(),
                waiting_totals: MessageTotals::default(),
                leased: BTreeMap::new(),
                dropped: Vec::new(),
                is_used: false,
                bytes: 0,
            })
        })
    }

    /// Leases a copy to its holder, or lets it wait.
    fn place(&mut self, owner: SessionId, copy: HandOffCopy, arrived: Millis, now: Millis) {
        let Some(holder) = copy.holder else {
            return self.hand_offs_of(owner).push_waiting(copy, arrived);
        };
        let lease = holder.ack_timeout_ms.map_or(0, |timeout_ms| {
            let deadlines = self.ack_deadlines.get_or_insert_default();
            deadlines.add((copy.position, owner, holder.consumer), timeout_ms, now)
        });
        let generation = self.leases.begin(now);
        self.leases.add(generation);
        let leased = LeasedCopy {
            copy,
            arrived,
            lease,
            generation,
        };
        (self.hand_offs_of(owner).leased).insert(copy.position, leased);
    }
}

impl Dispatch {
    /// Whether a consumer can take a message at once, and no stored message must precede it. A stored one that is
    /// unsettled may not have reached the receiver, so the next lead may have to deliver it first.
    pub(crate) fn admits_hand_off(
        &mut self,
        (id, owner): (QueueId, SessionId),
        record_bytes: u32,
        shard_state: &ShardState,
    ) -> bool {
        let (Some(queue), Some(known)) = (self.queues.get(&id), shard_state.queue(id)) else {
            return false;
        };
        let (logged_until, bytes) =
            (queue.hand_offs.as_ref()).map_or((Index(0), 0), |it| (it.logged_until, it.bytes));
        let has_credit = |id| self.consumers[&id].credit > queue.waiting_hand_offs();
        logged_until <= shard_state.applied()
            && queue.ready(known) + queue.stored_leases() == 0
            && queue.returns_begun == queue.returns_ended
            && queue.paused == 0
            && bytes + u64::from(record_bytes) + COPY_BYTES <= QUEUE_BYTES_MAX
            && self.next_receiver(queue, owner).is_some_and(has_credit)
            && self.rations.take(owner, record_bytes.into())
    }

    /// Whether a receiver may keep so many further copies of a record. `bytes_max` is its part of the memory.
    pub(crate) fn has_room_at(
        &self,
        receiver: ReactorId,
        (copies, record_bytes): (usize, u32),
        bytes_max: u64,
    ) -> bool {
        let kept = self.hand_offs.bytes.get(&receiver).copied();
        kept.unwrap_or(0) + copies as u64 * (u64::from(record_bytes) + COPY_BYTES)
            <= RECEIVER_BYTES_MAX.min(bytes_max)
    }

    /// No hand-off may overtake the messages that this log entry and earlier ones have for the queue.
    pub(crate) fn expect_logged(
        &mut self,
        (id, owner): (QueueId, SessionId),
        until: Index,
        shard_state: &ShardState,
    ) {
        if let Some((queue, _)) = Self::queue(&mut self.queues, id, shard_state) {
            queue.hand_offs_of(owner).logged_until = until;
        }
    }

    pub(crate) fn next_hand_off_position(&mut self) -> Position {
        let last = &mut self.hand_offs.last_position;
        *last = Position::BEFORE_HAND_OFFS.max(*last).next();
        *last
    }

    pub(crate) fn skip_hand_off_positions(&mut self, through: Position) {
        self.hand_offs.last_position = self.hand_offs.last_position.max(through);
    }

    pub(crate) fn add_hand_off(
        &mut self,
        owner: SessionId,
        copy: HandOffCopy,
        shard_state: &ShardState,
        now: Millis,
    ) {
        self.restore_hand_off(owner, copy, shard_state, now);
        if let Some(queue) = self.queues.get_mut(&copy.queue) {
            queue.counters.stored.count(copy.record_bytes);
        }
    }

    pub(crate) fn restore_hand_off(
        &mut self,
        owner: SessionId,
        copy: HandOffCopy,
        shard_state: &ShardState,
        now: Millis,
    ) {
        let Some((queue, _)) = Self::queue(&mut self.queues, copy.queue, shard_state) else {
            return;
        };
        let (own, bytes) = (
            queue.hand_offs_of(owner),
            u64::from(copy.record_bytes) + COPY_BYTES,
        );
        (own.bytes, own.is_used) = (own.bytes + bytes, true);
        *self.hand_offs.bytes.entry(own.receiver).or_default() += bytes;
        queue.place(owner, copy, now, now);
        self.mark_dirty(copy.queue, shard_state);
    }

    fn next_receiver(&self, queue: &QueueDispatch, owner: SessionId) -> Option<ConsumerId> {
        let mut at = ConsumerRank::FIRST;
        loop {
            let id = queue.consumers.open_from(at)?;
            let consumer = &self.consumers[&id];
            if consumer.session == owner
                && consumer.takes_all()
                && is_served(queue, id, consumer, &self.sessions)
            {
                return Some(id);
            }
            at = consumer.rank.after();
        }
    }

    /// The first part of a queue's step. If hand-offs still wait afterwards, the owner can take no other message.
    #[inline(never)]
    pub(super) fn serve_hand_offs(
        &mut self,
        id: QueueId,
        queue: &mut QueueDispatch,
        known: &QueueState,
        now: Millis,
        effects: &mut Effects,
    ) {
        let Some(owner) = queue.hand_offs.as_ref().map(|it| it.owner) else {
            return;
        };
        let earlier_events = effects.events.len();
        while self.expire_hand_offs(queue, known, now) {
            let Some(event) = self.deliver_hand_off(queue, owner, known, now) else {
                self.drop_excess_hand_offs(queue, known, now);
                if queue.waiting_hand_offs() > 0 && queue.allowance() > 0 {
                    self.notify_of_hand_offs(queue, owner, effects);
                }
                break;
            };
            effects.events.push(event.for_session(owner));
        }
        let own = queue.hand_offs_of(owner);
        if !own.dropped.is_empty() {
            let dropped = HandOffEvent::Dropped(id, std::mem::take(&mut own.dropped));
            effects.events.push(dropped.for_worker(own.receiver));
        }
        self.spent += u64::from(effects.events.len() > earlier_events) * cost::WRITE;
    }

    /// Returns whether one still waits.
    fn expire_hand_offs(
        &mut self,
        queue: &mut QueueDispatch,
        known: &QueueState,
        now: Millis,
    ) -> bool {
        while queue.hand_off_expiry().is_some_and(|at| at <= now) {
            queue.counters.expired += 1;
            self.drop_hand_off(queue, known, DeathReason::Expired);
        }
        queue.waiting_hand_offs() > 0
    }

    /// For a length limit that a policy has added. Hand-offs are the oldest messages, so they are dropped first.
    fn drop_excess_hand_offs(
        &mut self,
        queue: &mut QueueDispatch,
        known: &QueueState,
        now: Millis,
    ) {
        let Some(limits) = known.length_limits().filter(|it| !it.refuses()) else {
            return;
        };
        while queue.waiting_hand_offs() > 0 && limits.is_exceeded_by(queue.ready_totals(known)) {
            queue.counters.dropped += 1;
            queue.overflowed(now);
            self.drop_hand_off(queue, known, DeathReason::Overflow);
        }
    }

    /// Removes the first waiting one. If the queue has a dead-letter target, the receiver answers with the record.
    fn drop_hand_off(
        &mut self,
        queue: &mut QueueDispatch,
        known: &QueueState,
        reason: DeathReason,
    ) {
        let own = queue.hand_offs.as_mut().expect("one waits");
        let (copy, _) = own.pop_waiting().expect("one waits");
        own.dropped.push((copy.position, Some(reason)));
        self.hand_offs.release(own, &copy);
        if !known.has_dead_letter() {
            self.drops.count(reason.into(), 1);
        }
    }

    /// Gives the first waiting one to a get, or else to a consumer.
    fn deliver_hand_off(
        &mut self,
        queue: &mut QueueDispatch,
        owner: SessionId,
        known: &QueueState,
        now: Millis,
    ) -> Option<HandOffEvent> {
        if queue.allowance() == 0 {
            return None;
        }
        let get = queue.pending_gets.iter().position(|get| {
            let holder = self.consumers.get(&get.holder);
            get.session == owner && holder.is_none_or(|it| has_turn(queue, get.holder, it))
        });
        let get = get.and_then(|at| queue.pending_gets.remove(at));
        let (consumer, mode, ack_timeout_ms) = match &get {
            Some(get) => (get.holder, get.mode, get.ack_timeout_ms),
            None => {
                let id = self.next_receiver(queue, owner)?;
                let consumer = self.consumers.get_mut(&id).expect("attached to this queue");
                consumer.count_delivered();
                queue.consumers.move_to_back(id, consumer);
                let options = &consumer.options;
                (id, options.ack_mode, options.ack_timeout_ms)
            }
        };
        let own = queue.hand_offs_of(owner);
        let (mut copy, arrived) = own.pop_waiting().expect("one waits");
        if mode == AckMode::Auto {
            self.hand_offs.release(own, &copy);
            queue.counters.deliveries.acknowledged += 1;
        } else {
            copy.holder = Some(HandOffHolder {
                consumer,
                ack_timeout_ms,
            });
            queue.place(owner, copy, arrived, now);
        }
        if copy.is_redelivered {
            queue.note_redelivery(known, (copy.position, None), now);
        }
        queue.use_allowance(1, now);
        let counters = &mut queue.counters;
        counters.deliveries.delivered += 1;
        counters.deliveries.redelivered += u64::from(copy.is_redelivered);
        match self.consumers.contains_key(&consumer) {
            true => counters.methods.consume(mode),
            false => counters.methods.fetch(mode),
        }
        self.spent += cost::DELIVERY + cost::bytes(copy.record_bytes as usize);
        Some(HandOffEvent::Delivery {
            copy,
            consumer,
            get: get.map(|it| (it.token, queue.ready(known) + queue.waiting_hand_offs())),
        })
    }

    /// Tells the consumers that fetch of a waiting one.
    fn notify_of_hand_offs(
        &mut self,
        queue: &mut QueueDispatch,
        session: SessionId,
        effects: &mut Effects,
    ) {
        let mut at = ConsumerRank::FIRST;
        while let Some(id) = queue.consumers.watching_from(at) {
            let consumer = self.consumers.get_mut(&id).expect("attached to this queue");
            at = consumer.rank.after();
            if consumer.session == session && is_served(queue, id, consumer, &self.sessions) {
                consumer.notified = true;
                queue.consumers.list(id, consumer);
                effects.events.push(Event::Ready {
                    session,
                    consumer: id,
                });
            }
        }
    }

    /// Skips the positions of stored messages, and those that the session does not hold.
    #[inline(never)]
    pub(crate) fn settle_hand_offs(
        &mut self,
        session: SessionId,
        (id, positions): (QueueId, &[Position]),
        outcome: &DeliveryOutcome,
        shard_state: &ShardState,
    ) {
        let Some(queue) = self.queues.get_mut(&id) else {
            return;
        };
        let Some(own) = queue.hand_offs.as_mut().filter(|it| it.owner == session) else {
            return;
        };
        for position in positions {
            let Some(LeasedCopy {
                mut copy,
                arrived,
                generation,
                ..
            }) = own.leased.remove(position)
            else {
                continue;
            };
            queue.leases.remove(generation);
            if outcome.requeues() {
                copy.holder = None;
                copy.is_redelivered |= *outcome != DeliveryOutcome::ReleaseUntouched;
                own.push_waiting(copy, arrived);
                continue;
            }
            self.hand_offs.release(own, &copy);
            if *outcome == DeliveryOutcome::Accept {
                queue.counters.deliveries.acknowledged += 1;
            } else {
                queue.counters.rejected += 1;
                if !shard_state
                    .queue(id)
                    .is_some_and(QueueState::has_dead_letter)
                {
                    self.drops.count(DropReason::Rejected, 1);
                }
            }
        }
        if !own.waiting.is_empty() || queue.consumers.has_successor() {
            self.mark_dirty(id, shard_state);
        }
    }

    /// The serial number for the removal of a hand-off whose receiver has sent its record.
    pub(crate) fn begin_removal(&mut self) -> u64 {
        self.pending_facts.next_serial()
    }

    /// Returns the number of the removed ones.
    pub(crate) fn purge_hand_offs(&mut self, id: QueueId, shard_state: &ShardState) -> u64 {
        let Some(queue) = self.queues.get_mut(&id) else {
            return 0;
        };
        let Some(own) = &mut queue.hand_offs else {
            return 0;
        };
        let purged = own.waiting.len() as u64;
        while let Some((copy, _)) = own.pop_waiting() {
            own.dropped.push((copy.position, None));
            self.hand_offs.release(own, &copy);
        }
        queue.counters.dropped += purged;
        self.drops.count(DropReason::Purged, purged);
        self.mark_dirty(id, shard_state);
        purged
    }

    pub(crate) fn hand_offs_in(&self, id: QueueId) -> u64 {
        let own = self.queues.get(&id).and_then(|it| it.hand_offs.as_ref());
        own.map_or(0, |it| (it.leased.len() + it.waiting.len()) as u64)
    }

    pub(super) fn add_hand_off_sizes(&self, id: QueueId, sizes: &mut QueueSizes) {
        let Some(own) = self.queues.get(&id).and_then(|it| it.hand_offs.as_ref()) else {
            return;
        };
        let leased = own.leased.values().map(|it| &it.copy);
        for copy in leased.chain(own.waiting.values().map(|it| &it.0)) {
            let bytes = u64::from(copy.body_bytes);
            sizes.body_bytes += bytes;
            sizes.unsettled_bytes += bytes * u64::from(copy.holder.is_some());
            sizes.persistent += u64::from(copy.is_persistent);
            sizes.persistent_bytes += bytes * u64::from(copy.is_persistent);
        }
    }

    /// The queue is deleted.
    pub(super) fn end_hand_offs(
        &mut self,
        id: QueueId,
        own: &QueueHandOffs,
        effects: &mut Effects,
    ) {
        if !own.is_used {
            return;
        }
        *self.hand_offs.bytes.entry(own.receiver).or_default() -= own.bytes;
        let lost = own.waiting.len() + own.leased.len();
        self.drops.count(DropReason::Deleted, lost as u64);
        (effects.events).push(HandOffEvent::Deleted(id).for_worker(own.receiver));
    }
}
