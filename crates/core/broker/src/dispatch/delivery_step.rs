//! One step of one queue: expires messages, delivers messages, drops what exceeds the length limits,
//! requests missing pages and records.

use super::awaited_records::AwaitedRecords;
use super::brakes::UNLIMITED;
use super::filters::FilterEvaluator;
use super::lag::DeliveryLag;
use super::leads::FloodLeads;
use super::rations::DeliveryRations;
use super::scan_hashes::Sieve;
use super::visits::RECEIVERS_MAX;
use super::{Dispatch, PendingFacts, PendingLoads, QueueDispatch, RECORDS_MAX, StallReason};
use crate::command_batch::Destination;
use crate::drops::DropCounters;
use crate::event::{Effects, Event, Records};
use crate::filter::Predicate;
use crate::hold::Hold;
use crate::id::{Millis, Position, QueueId, ShardId};
use crate::index_entry::IndexEntry;
use crate::shard_state::{AnnotationTable, EntryLookup, QueueState, ShardState};
use crate::work::cost;

/// One step of one queue examines at most this many messages.
const ENTRIES_EXAMINED_MAX: u32 = 4096;
/// The steps of all queues together deliver about this much before front ends copy it and serve
/// other clients.
pub(super) const DELIVERED_BYTES_MAX: u64 = 4 << 20;
/// Limits for reading ahead when a queue is read from disk, after its consumers have used up the last
/// load. With much less, a consumer that has fallen behind gets fewer messages in a turn than busy
/// producers send, and never catches up.
const AHEAD_MESSAGES_MAX: usize = 1024;
const AHEAD_BYTES_MAX: u64 = 1 << 20;

/// Like [`DELIVERED_BYTES_MAX`], for messages that were not read from disk. Their copies should reach the
/// sockets while the processor has them cached; but each step also looks at all queues with work.
pub(super) fn fresh_bytes_max(queues: usize) -> u64 {
    (queues as u64 * 1024).clamp(512 << 10, DELIVERED_BYTES_MAX)
}

/// The context of one step of one queue.
pub(super) struct DeliveryStep<'a> {
    pub id: QueueId,
    pub shard: ShardId,
    pub shard_state: &'a ShardState,
    pub known: &'a QueueState,
    pub now: Millis,
    pub hold: Hold,
    pub records: &'a dyn Records,
    pub effects: &'a mut Effects,
    pub pending_facts: &'a mut PendingFacts,
    pub unapplied_annotations: &'a AnnotationTable,
    pub pending_loads: &'a mut PendingLoads,
    pub awaited: &'a mut AwaitedRecords,
    pub lag: &'a mut DeliveryLag,
    pub leads: &'a mut FloodLeads,
    pub rations: &'a mut DeliveryRations,
    pub filters: &'a FilterEvaluator,
    pub drops: &'a mut DropCounters,
    /// How many more messages the step may examine.
    pub entries_left: u32,
    /// How much more this step and those of the next queues may deliver.
    pub bytes_left: &'a mut u64,
    /// A delivery counts at least this much, so that a step serves only a part of a crowd of consumers.
    pub delivery_bytes_min: u64,
    /// How many records and bytes the queue may load at the same time.
    pub ahead_messages_max: usize,
    pub ahead_bytes_max: u64,
    /// Whether the queue must wait for its turn to remove messages.
    pub waits_for_removals: bool,
    /// Whether a receiver waits for a mark.
    pub waits_for_mark: bool,
    /// Whether a consumer without a filter has room, and waits for the broker.
    pub lags: bool,
}

impl Dispatch {
    pub(super) fn deliver_step(
        &mut self,
        id: QueueId,
        shard_state: &ShardState,
        now: Millis,
        records: &dyn Records,
        bytes_left: &mut u64,
        effects: &mut Effects,
    ) {
        let (Some(known), Some(mut queue)) = (shard_state.queue(id), self.queues.remove(&id))
        else {
            return;
        };
        let reads_far = queue.was_loaded || std::mem::take(&mut queue.reads_far);
        let ahead_messages_max = match reads_far {
            true => AHEAD_MESSAGES_MAX,
            false => RECORDS_MAX,
        };
        queue.was_loaded = false;
        if queue.paused > 0 || queue.still_awaits_returns() {
            self.lag.keeps_up(id);
            // Readers of a stream may still wait for a load.
            return self.keep(id, queue, false);
        }
        queue.update_brake(known, now);
        let mut hand_off_expiry = None;
        if queue.hand_offs.is_some() {
            self.serve_hand_offs(id, &mut queue, known, now, effects);
            hand_off_expiry = queue.hand_off_expiry();
        }
        let loading = self.loading.max(self.stalled.len() + self.waiting.len());
        let ahead_bytes_max = AHEAD_BYTES_MAX.min(self.pending_loads.share_of(loading));
        let delivered_before = queue.counters.deliveries.delivered;
        let bytes_before = *bytes_left;
        let (events_before, receivers) = (effects.events.len(), queue.consumers.receivers());
        let is_crowded = receivers > 2 * RECEIVERS_MAX;
        let mut step = DeliveryStep {
            id,
            shard: self.shard,
            shard_state,
            known,
            now,
            hold: self.hold,
            records,
            effects,
            pending_facts: &mut self.pending_facts,
            unapplied_annotations: &self.unapplied_annotations,
            pending_loads: &mut self.pending_loads,
            awaited: &mut self.awaited,
            lag: &mut self.lag,
            leads: &mut self.leads,
            rations: &mut self.rations,
            filters: &self.filters,
            drops: &mut self.drops,
            entries_left: ENTRIES_EXAMINED_MAX,
            bytes_left,
            delivery_bytes_min: u64::from(is_crowded) * bytes_before / (2 * RECEIVERS_MAX as u64),
            ahead_messages_max,
            ahead_bytes_max,
            waits_for_removals: queue.waits_for_removals,
            waits_for_mark: false,
            lags: false,
        };
        if known.is_stream() {
            queue.report_active(&self.consumers, step.effects);
            let must_go_on = step.serve_readers(&mut queue, &mut self.consumers, &self.sessions);
            self.spent += step.cost(events_before, bytes_before, receivers);
            self.set_check(id, &mut queue, None);
            return self.keep(id, queue, must_go_on);
        }
        queue.marks.catch_up(known, now);
        queue.free_delayed(known, now);
        let rewinds_before = queue.rewinds.last();
        let leased = queue.leases.total();
        queue.consumers.hand_over(leased, &mut self.consumers);
        queue.report_active(&self.consumers, step.effects);
        queue.move_cursor(known);
        let may_expire = shard_state.may_expire(id) && !self.hold.is_on();
        if may_expire {
            step.expire_heads(&mut queue);
        }
        step.serve_gets(&mut queue, &self.consumers, &mut self.sessions);
        step.unpark(&mut queue, &mut self.consumers);
        step.serve_consumers(&mut queue, &mut self.consumers, &mut self.sessions);
        step.drop_excess(&mut queue, &self.consumers);
        step.notify_ready(&mut queue, &mut self.consumers, &self.sessions);
        if may_expire && step.has_served_all(&queue) {
            queue.arriving.extend(known.next_positions());
            step.expire_heads(&mut queue);
        }
        if known.has_priorities() {
            step.note_offered(&mut queue);
        }
        step.note_lag(&queue, bytes_before, delivered_before);
        step.mark_ahead(&mut queue);
        let mark_check = step.next_mark_check(&queue);
        // The limit of the step can hide that of the removals.
        let waits_for_removals = step.waits_for_removals
            || step.entries_left == 0 && step.pending_facts.is_removal_backlogged();
        let expiry = may_expire.then(|| step.head_expiry(&queue)).flatten();
        let expiry = expiry.filter(|at| !waits_for_removals || *at > now);
        let delayed = queue.delayed.first().map(|(at, _)| *at);
        let check = expiry.into_iter().chain(delayed.or(hand_off_expiry)).min();
        let must_go_on = step.is_over() || !queue.consumers.parked.has_evaluated_all(known)
            // A group has become free, perhaps for a consumer that this step had passed.
            || queue.group_turns.is_some() && queue.rewinds.last() != rewinds_before;
        self.spent += step.cost(events_before, bytes_before, receivers);
        self.set_check(id, &mut queue, check);
        if waits_for_removals && !std::mem::replace(&mut queue.waits_for_removals, true) {
            self.backlogged.push_back(id);
        }
        // A queue that waits for its turn has requested nothing yet.
        queue.reads_far = reads_far && matches!(queue.stall, Some(StallReason::Turn));
        self.set_mark_check(id, &mut queue, mark_check);
        self.set_ack_check(id, &mut queue);
        if queue.needs_count() {
            self.uncounted.push(id);
        }
        if !self.demand_watches.is_empty() {
            self.report_demand(id, &queue, known, effects);
        }
        self.keep(id, queue, must_go_on);
    }

    /// Schedules the next step of a queue for `check`, or earlier if its allowance returns.
    #[inline]
    fn set_check(&mut self, id: QueueId, queue: &mut QueueDispatch, mut check: Option<Millis>) {
        if let Some(brake) = &queue.brake {
            check = check.into_iter().chain(brake.deadline()).min();
        }
        if check != queue.check {
            if let Some(at) = queue.check {
                self.checks.remove(&(at, id));
            }
            if let Some(at) = check {
                self.checks.insert((at, id));
            }
            queue.check = check;
        }
    }

    /// Puts a queue back after its step.
    fn keep(&mut self, id: QueueId, mut queue: Box<QueueDispatch>, must_go_on: bool) {
        if must_go_on && !std::mem::replace(&mut queue.is_dirty, true) {
            self.dirty.push_back(id);
        }
        let waits = queue.stall.is_some() || queue.is_loading();
        if waits && !std::mem::replace(&mut queue.is_stalled, true) {
            match queue.stall {
                Some(StallReason::Turn) => self.waiting.push_back(id),
                _ => self.stalled.push(id),
            }
        }
        self.queues.insert(id, queue);
    }
}

impl DeliveryStep<'_> {
    /// The work of this step, with the writes to sockets that it causes.
    fn cost(&self, events_before: usize, bytes_before: u64, receivers: usize) -> u64 {
        let (earlier, own) = self.effects.events.split_at(events_before);
        // The queues of one connection share a write.
        let is_shared = earlier.last().map(Event::session) == own.first().map(Event::session);
        let writes = own.len().min(receivers).saturating_sub(is_shared.into());
        cost::QUEUE_VISIT
            + u64::from(ENTRIES_EXAMINED_MAX - self.entries_left) * cost::DELIVERY
            + writes as u64 * cost::WRITE
            + cost::bytes((bytes_before - *self.bytes_left) as usize)
            + self.filters.take_cost()
    }

    /// Whether the rest must wait for the next step.
    pub fn is_over(&self) -> bool {
        self.entries_left == 0 || *self.bytes_left == 0
    }

    /// Whether no message may be removed now, because too many are on their way, or because other
    /// queues have waited longer.
    pub fn must_wait_for_removals(&mut self) -> bool {
        self.waits_for_removals |= self.pending_facts.is_removal_backlogged();
        self.waits_for_removals
    }

    /// Whether a record of this queue matches the filter of a consumer.
    pub fn matches(
        &mut self,
        filter: &Predicate,
        record: &[u8],
        sieved: Option<(Sieve<'_>, Position)>,
    ) -> bool {
        let (of, start) = (Destination::Queue(self.id), self.filters.spent());
        let matches = (self.filters).matches_record(filter, of, record, sieved, self.records);
        self.count_filter_steps(start);
        matches
    }

    /// Counts the steps since [`FilterEvaluator::spent`] was `start` like as many delivered bytes.
    pub fn count_filter_steps(&mut self, start: u64) {
        self.count_bytes(self.filters.spent() - start);
        if *self.bytes_left == 0 {
            self.entries_left = 0;
        }
    }

    /// Counts records that were delivered.
    pub fn count_bytes(&mut self, bytes: u64) {
        *self.bytes_left = self.bytes_left.saturating_sub(bytes);
    }

    /// Records what the queue waits for, and requests it. Does nothing if the queue already waits.
    pub fn stall(&mut self, queue: &mut QueueDispatch, stall: StallReason, position: Position) {
        if queue.stall.is_some() {
            return;
        }
        queue.stall = Some(stall);
        match stall {
            StallReason::Page(slot) => {
                self.pending_loads
                    .request_page(slot, self.now, self.effects)
            }
            StallReason::Record(message) if self.pending_loads.must_wait() => {
                // A record that is already requested can be read in the step after its load.
                if !self.pending_loads.is_record_pending(message) {
                    queue.stall = Some(StallReason::Turn);
                }
            }
            StallReason::Record(_) => self.read_ahead(position),
            StallReason::Conversion => {}
            StallReason::Turn => unreachable!("only set here"),
        }
    }

    /// Requests the record at a position and the following ones. It notes those that are lost.
    pub fn read_ahead(&mut self, mut from: Position) {
        let (mut messages, mut bytes) = (0, 0);
        while let Some(ahead) = self.known.next_live(from)
            && let EntryLookup::Entry(entry) = self.known.entry(ahead)
            && messages < self.ahead_messages_max
            && let size = PendingLoads::counted_bytes(entry.size())
            && (bytes == 0 || bytes + u64::from(size) <= self.ahead_bytes_max)
        {
            let message = self.shard_state.message(entry);
            if self.records.record(message).is_none() && !self.pending_loads.is_lost(message) {
                messages += 1;
                bytes += u64::from(size);
                if self.records.is_lost(message) {
                    self.pending_loads.record_lost(message);
                } else if !self.pending_loads.is_record_pending(message) {
                    self.pending_loads
                        .request_for_queue(message, size, self.now);
                }
            }
            from = ahead.next();
        }
    }

    /// Whether every consumer was offered every message, so that none waits for a page, a record or
    /// a mark.
    pub fn has_served_all(&self, queue: &QueueDispatch) -> bool {
        !self.is_over()
            && !self.waits_for_mark
            && queue.stall.is_none()
            && queue.consumers.parked.has_evaluated_all(self.known)
            && !queue.waits_for_marks(self.known)
    }

    /// `bytes_before` is what the step was allowed to deliver, `delivered_before` the queue's count before it.
    fn note_lag(&mut self, queue: &QueueDispatch, bytes_before: u64, delivered_before: u64) {
        let ready = queue.ready(self.known);
        if ready > 0 && *self.bytes_left < bytes_before {
            self.lag.served_backlog(self.now);
        }
        let delivered = queue.counters.deliveries.delivered - delivered_before;
        // A consumer that has room and does not wait for the broker wants none of the ready messages.
        let consumers = &queue.consumers;
        // Publishers do not wait for consumers that are held back.
        let is_braked = queue.allowance() != UNLIMITED;
        if ready == 0
            || is_braked
            || consumers.receivers() == 0
            || !self.lags && consumers.has_waiting_receivers()
        {
            self.leads.drained(self.id);
        } else if delivered > 0 {
            self.leads.delivered(self.id, delivered);
        }
        match self.lags && !is_braked {
            true => self.lag.lags(self.id, ready, self.known),
            false => self.lag.keeps_up(self.id),
        }
    }

    #[inline(always)]
    pub fn must_expire(
        &self,
        queue: &QueueDispatch,
        position: Position,
        entry: IndexEntry,
    ) -> bool {
        queue.has_expired(position, entry, self.now, self.hold) && !self.is_pinned(position)
    }

    fn is_pinned(&self, position: Position) -> bool {
        self.shard_state.queue_bookmarks().pins(self.id, position)
    }

    fn expire_heads(&mut self, queue: &mut QueueDispatch) {
        while self.entries_left > 0
            && let Some(position) = queue.first_free(self.known)
            && let EntryLookup::Entry(entry) = self.known.entry(position)
            && self.must_expire(queue, position, entry)
        {
            if self.must_wait_for_removals() {
                break;
            }
            queue.pass_first(position);
            self.free_entry(queue, position);
        }
        // The expiry of the first message is needed to schedule the next check.
        if let Some(position) = queue.first_free(self.known)
            && let EntryLookup::Spilled(slot) = self.known.entry(position)
        {
            self.stall(queue, StallReason::Page(slot), position);
        }
    }

    /// When the first free message expires.
    fn head_expiry(&self, queue: &QueueDispatch) -> Option<Millis> {
        let head = queue.first_free(self.known)?;
        match self.known.entry(head) {
            // The sweep removes the expired messages behind a pinned one.
            EntryLookup::Entry(entry) => entry
                .expires(self.now)
                .filter(|at| *at > self.now || !self.is_pinned(head)),
            EntryLookup::Spilled(_) | EntryLookup::Absent => None,
        }
    }
}
