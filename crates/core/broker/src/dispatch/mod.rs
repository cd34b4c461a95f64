//! Dispatch: the in-memory state of a shard that only its leader needs. It tracks consumers,
//! credit, outstanding deliveries and waiting requests. It decides which facts are logged, but
//! never changes the shard state. All of it can be lost in a crash; outstanding messages are then
//! redelivered.
//!
//! A live position is in exactly one of three states:
//!
//! * *Outstanding*: delivered, or being settled or returned.
//! * *Returned*: was outstanding, and can be delivered again.
//! * *Fresh*: neither. All fresh positions are at or above the cursor. A consumer with a filter
//!   takes fresh positions in any order and does not move the cursor.
//!
//! A step of a queue visits only consumers that can receive a message, and stops when no message is
//! free. Consumers with filters are parked until a message matches ([`parked`]).
//!
//! Caveat: free messages in message groups of other consumers are examined one by one.

mod ack_deadlines;
mod active_reports;
mod annotations;
mod arrival_order;
mod awaited_records;
mod brakes;
mod consumer_list;
mod consumers;
mod delivery_marks;
mod delivery_step;
mod demand;
mod dismissals;
mod drains;
mod expiry_sweep;
mod filters;
mod group_leases;
mod group_turns;
mod hand_offs;
mod history_entries;
mod lag;
mod leads;
mod lease_ages;
mod length_limits;
mod memory;
mod message_groups;
mod parked;
mod pending_facts;
mod pending_loads;
mod prepared;
mod queue;
mod rations;
mod reads;
mod ready_bytes;
mod redeliveries;
mod reports;
mod restored;
mod retry_delays;
mod returned;
mod rewinds;
mod scan_hashes;
mod selection;
mod serve;
mod settle;
mod sizes;
mod stream;
mod stream_chunks;
mod stream_takeover;
mod visits;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::counters::{QueueCounters, StoredCounters};
use crate::drops::{DropCounters, DropReason};
use crate::event::{Effects, Event, PageSlot, Records};
use crate::hold::Hold;
use crate::id::{ConsumerId, MessageRef, Millis, Position, QueueId, SessionId, ShardId};
use crate::map::IdMap;
use crate::shard_state::{AnnotationTable, Fact, QueueState, ShardState};
use crate::topology::Topology;
use awaited_records::AwaitedRecords;
use brakes::GroupBrakes;
use consumers::{ConsumerTable, SessionDispatch};
use delivery_marks::DeliveryMarks;
use delivery_step::DELIVERED_BYTES_MAX;
pub(crate) use demand::DemandWatch;
use dismissals::Dismissals;
use expiry_sweep::ExpirySweep;
pub(crate) use filters::FilterEvaluator;
use group_leases::GroupLeases;
pub(crate) use group_leases::LeaseContext;
use hand_offs::HandOffTotals;
use lag::DeliveryLag;
use leads::FloodLeads;
pub(crate) use leads::LeadTarget;
pub use length_limits::MessageTotals;
use length_limits::{IncomingMessages, MovedMessages};
use pending_facts::PendingFacts;
pub use pending_facts::{Removal, RemovalReason};
pub(crate) use pending_loads::{PendingLoads, RECORDS_MAX, missing_records};
pub use queue::PendingGet;
use queue::{OutstandingState, QueueDispatch, StallReason};
use rations::DeliveryRations;
pub use rations::{FIRST_RATION_BYTES, RationRequest, Rationing};
pub(crate) use reads::Reads;

/// One step continues at most this many queues that waited because of the backlog of removals.
const RESUMED_QUEUES_MAX: usize = 64;
/// One step looks at most at this many queues whose first message has expired or is due again.
const DUE_QUEUES_MAX: usize = 4096;

pub struct Dispatch {
    shard: ShardId,
    /// Boxed, because a value has 800 bytes: a map has up to twice as many slots, and moves them all when it grows.
    queues: IdMap<QueueId, Box<QueueDispatch>>,
    consumers: ConsumerTable,
    sessions: IdMap<SessionId, SessionDispatch>,
    pub(crate) dismissals: Dismissals,
    /// Nothing is delivered, expires or is dropped, because sessions are being [restored].
    pub(crate) is_suspended: bool,
    pub(crate) hold: Hold,
    /// Queues that may have a message to deliver.
    dirty: VecDeque<QueueId>,
    /// Queues that have got a message together with many others: see [`visits`].
    crowd: visits::Crowd,
    /// The [work](crate::work) of this step so far.
    spent: u64,
    /// Queues whose deliveries must be [charged](memory) again.
    uncounted: Vec<QueueId>,
    /// Queues that wait for a record or a page.
    stalled: Vec<QueueId>,
    /// Queues that wait until others load less.
    waiting: VecDeque<QueueId>,
    /// How many queues were waiting for a load when the step began.
    loading: usize,
    /// Queues that wait until fewer messages are being removed, in turn.
    backlogged: VecDeque<QueueId>,
    /// When a queue needs a step: its first message expires or is due again, or its allowance returns.
    checks: BTreeSet<(Millis, QueueId)>,
    /// When to check whether the deliveries of a queue have paused.
    mark_checks: BTreeSet<(Millis, QueueId)>,
    /// When the first delivery of a queue must be settled.
    ack_checks: BTreeSet<(Millis, QueueId)>,
    rations: DeliveryRations,
    pub(crate) reads: Reads,
    pub(crate) group_leases: GroupLeases,
    group_brakes: GroupBrakes,
    pending_facts: PendingFacts,
    /// Decided, and not in the shard state yet.
    unapplied_annotations: AnnotationTable,
    /// Outstanding messages whose [entries](history_entries) wait for a page.
    unread_history_entries: BTreeMap<PageSlot, Vec<(QueueId, Position)>>,
    pending_loads: PendingLoads,
    awaited: AwaitedRecords,
    pub(crate) lag: DeliveryLag,
    pub(crate) leads: FloodLeads,
    pub(crate) filters: FilterEvaluator,
    /// The consumers that were attached or detached, if routing depends on them.
    pub(crate) changed_consumers: Option<Vec<(QueueId, ConsumerId)>>,
    demand_watches: IdMap<QueueId, DemandWatch>,
    sweep: ExpirySweep,
    /// The queues that refuse messages when they are full.
    refusing: IdMap<QueueId, IncomingMessages>,
    moved: MovedMessages,
    hand_offs: HandOffTotals,
    /// Sums over deleted queues.
    removed: QueueCounters,
    pub(crate) drops: DropCounters,
}

impl Dispatch {
    pub fn new(shard: ShardId) -> Dispatch {
        Dispatch {
            shard,
            queues: IdMap::default(),
            consumers: IdMap::default(),
            sessions: IdMap::default(),
            dismissals: Dismissals::default(),
            is_suspended: false,
            hold: Hold::Off,
            dirty: VecDeque::new(),
            crowd: visits::Crowd::default(),
            spent: 0,
            uncounted: Vec::new(),
            stalled: Vec::new(),
            waiting: VecDeque::new(),
            loading: 0,
            backlogged: VecDeque::new(),
            checks: BTreeSet::new(),
            mark_checks: BTreeSet::new(),
            ack_checks: BTreeSet::new(),
            rations: DeliveryRations::default(),
            reads: Reads::default(),
            group_leases: GroupLeases::default(),
            group_brakes: GroupBrakes::default(),
            pending_facts: PendingFacts::default(),
            unapplied_annotations: AnnotationTable::default(),
            unread_history_entries: BTreeMap::new(),
            pending_loads: PendingLoads::default(),
            awaited: AwaitedRecords::default(),
            lag: DeliveryLag::default(),
            leads: FloodLeads::default(),
            filters: FilterEvaluator::default(),
            changed_consumers: None,
            demand_watches: IdMap::default(),
            sweep: ExpirySweep::IDLE,
            refusing: IdMap::default(),
            moved: MovedMessages::default(),
            hand_offs: HandOffTotals::default(),
            removed: QueueCounters::default(),
            drops: DropCounters::default(),
        }
    }

    /// Looks up a queue in the shard state and in dispatch, where it is created on first use.
    fn queue<'a, 'b>(
        queues: &'a mut IdMap<QueueId, Box<QueueDispatch>>,
        id: QueueId,
        shard_state: &'b ShardState,
    ) -> Option<(&'a mut QueueDispatch, &'b QueueState)> {
        let known = shard_state.queue(id)?;
        let state = queues.entry(id).or_insert_with(|| {
            let mut state = QueueDispatch {
                marks: DeliveryMarks::of(known),
                group_turns: group_turns::GroupTurns::of(known),
                ..QueueDispatch::default()
            };
            state.count_bytes(known);
            Box::new(state)
        });
        Some((state, known))
    }

    /// Schedules a queue for the next step.
    pub fn mark_dirty(&mut self, queue: QueueId, shard_state: &ShardState) {
        if let Some((state, _)) = Self::queue(&mut self.queues, queue, shard_state)
            && !state.is_dirty
        {
            state.is_dirty = true;
            self.dirty.push_back(queue);
        }
    }

    /// Logs a fact of this shard that no command has caused. It is applied even if no further entry follows.
    pub fn add_fact(&mut self, fact: Fact) {
        self.pending_facts.facts.push(fact);
        self.pending_facts.must_sync = true;
    }

    pub fn has_facts(&self) -> bool {
        !self.pending_facts.facts.is_empty()
    }

    /// Takes the facts to be logged, and whether they must be synced.
    pub fn take_facts(&mut self) -> (impl Iterator<Item = Fact> + '_, bool) {
        let must_sync = std::mem::take(&mut self.pending_facts.must_sync);
        // Drained instead of taken, to keep the allocation: this is called after every command.
        (self.pending_facts.facts.drain(..), must_sync)
    }

    /// Takes the messages to be removed from their queues.
    pub fn take_removals(&mut self) -> Vec<Removal> {
        std::mem::take(&mut self.pending_facts.removals)
    }

    pub fn has_work(&self) -> bool {
        if self.is_suspended {
            return !self.pending_facts.is_empty();
        }
        !self.dirty.is_empty()
            || !self.crowd.is_empty()
            || !self.pending_facts.is_empty()
            || self.reads.has_work()
            || self.group_leases.has_work()
            || self.can_resume_removals()
    }

    pub fn deadline(&self) -> Option<Millis> {
        if self.is_suspended {
            return None;
        }
        let check = self.checks.first().map(|(at, _)| *at);
        let others = [
            self.mark_checks.first().map(|(at, _)| *at),
            self.ack_checks.first().map(|(at, _)| *at),
            self.reads.deadline(),
            self.group_leases.deadline(),
            self.group_brakes.deadline(),
            self.pending_loads.deadline(),
            self.awaited.deadline(),
            self.sweep.deadline(),
            self.filters.deadline(),
        ];
        check.into_iter().chain(others.into_iter().flatten()).min()
    }

    /// Drops the state of a deleted queue and notifies its consumers.
    pub fn removed(&mut self, queue: QueueId, stored: &StoredCounters, effects: &mut Effects) {
        self.refusing.remove(&queue);
        self.demand_watches.remove(&queue);
        self.lag.keeps_up(queue);
        self.leads.drained(queue);
        self.removed.stored.add(stored);
        let Some(mut state) = self.queues.remove(&queue) else {
            return;
        };
        self.removed.add(&state.counters);
        if let Some(own) = &state.hand_offs {
            self.end_hand_offs(queue, own, effects);
        }
        self.set_mark_check(queue, &mut state, None);
        let ack_check = state.ack_deadlines.and_then(|deadlines| deadlines.check);
        if let Some(at) = ack_check {
            self.ack_checks.remove(&(at, queue));
        }
        let cancelled = self.pending_facts.queue_removed(queue);
        self.drops.count(DropReason::Deleted, cancelled);
        if let Some(at) = state.check {
            self.checks.remove(&(at, queue));
        }
        for get in &state.pending_gets {
            effects.events.push(Event::Got {
                session: get.session,
                token: get.token,
                delivery: None,
                ready: 0,
            });
        }
        for consumer in state.consumers.ids() {
            let gone = self
                .consumers
                .remove(&consumer)
                .expect("attached to this queue");
            if let Some(session) = self.sessions.get_mut(&gone.session) {
                session.consumers.remove(&consumer);
            }
            effects.events.push(Event::Cancelled {
                session: gone.session,
                consumer,
            });
        }
    }

    /// Whether a queue has a message that is not being settled or removed.
    pub fn holds(&self, queue: QueueId, position: Position, shard_state: &ShardState) -> bool {
        let known = shard_state.queue(queue);
        known.is_some_and(|known| known.is_live(position))
            && self
                .queues
                .get(&queue)
                .is_none_or(|state| match state.outstanding.get(&position) {
                    Some(OutstandingState::Settling | OutstandingState::Undelivered { .. }) => {
                        false
                    }
                    Some(_) => true,
                    None => state.is_free(position),
                })
    }

    /// A page was loaded, or no longer exists. Continues what waits for it.
    pub fn page_loaded(&mut self, slot: PageSlot, shard_state: &ShardState) {
        self.pending_loads.page_loaded(slot);
        self.pending_facts.page_loaded(slot, shard_state);
        self.history_entries_loaded(slot, shard_state);
    }

    /// A requested record can be read now.
    pub fn record_loaded(&mut self, message: MessageRef) {
        self.pending_loads.record_loaded(message);
    }

    pub fn record_delayed(&mut self, message: MessageRef) {
        self.pending_loads.record_delayed(message);
    }

    pub fn conversion_ended(&mut self) {
        self.pending_loads.wake();
    }

    /// A requested record is no longer in the log.
    pub fn record_gone(&mut self, message: MessageRef) {
        self.pending_loads.record_loaded(message);
        self.reads.record_gone(message);
    }

    /// A record is damaged. Each queue drops the message when it would deliver it.
    pub fn record_lost(&mut self, message: MessageRef) {
        self.pending_loads.record_lost(message);
    }

    pub fn is_record_lost(&self, message: MessageRef) -> bool {
        self.pending_loads.is_lost(message)
    }

    /// The records that must stay in memory after their load.
    pub fn awaited_records(&self) -> impl Iterator<Item = MessageRef> + '_ {
        self.awaited.messages()
    }

    pub fn is_loading(&self) -> bool {
        self.pending_loads.deadline().is_some()
    }

    /// No queue has this message any more.
    pub fn message_released(&mut self, message: MessageRef) {
        self.pending_loads.released(message);
    }

    /// Delivers messages and handles everything that is due. Returns the cost of that [work](crate::work).
    pub fn advance(
        &mut self,
        shard_state: &ShardState,
        topology: &Topology,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> u64 {
        if self.is_suspended {
            return 0;
        }
        self.pending_loads.advance(now);
        self.filters.now = Some(now);
        self.lag.advance(now);
        self.leads.advance(now);
        self.group_leases.answered(shard_state.applied());
        self.check_marks(shard_state, now);
        self.return_overdue(shard_state, now, effects);
        self.loading = self.stalled.len() + self.waiting.len();
        let has_loaded = self.wake_stalled(shard_state, records);
        for _ in 0..DUE_QUEUES_MAX {
            let Some(&(_, queue)) = self.checks.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.checks.pop_first();
            if let Some(state) = self.queues.get_mut(&queue) {
                state.check = None;
            }
            self.mark_dirty(queue, shard_state);
        }
        // Queues that have just got their records load more only behind those that wait.
        self.pending_loads.has_waiting = !self.waiting.is_empty();
        if !self.visit_dirty(shard_state, now, records, effects) && has_loaded {
            self.deliver_loaded(shard_state, now, records, effects);
        }
        self.visit_crowd(shard_state, now, records, effects);
        self.pending_loads.has_waiting = false;
        // These queues mostly request records. Others must not use up their share.
        let mut bytes_left = DELIVERED_BYTES_MAX;
        while !self.pending_loads.is_full()
            && let Some(queue) = self.waiting.pop_front()
        {
            if let Some(state) = self.queues.get_mut(&queue) {
                (state.stall, state.is_stalled) = (None, false);
                self.deliver_step(queue, shard_state, now, records, &mut bytes_left, effects);
            }
        }
        for _ in 0..RESUMED_QUEUES_MAX {
            if !self.can_resume_removals() {
                break;
            }
            let queue = self.backlogged.pop_front().expect("one waits");
            if let Some(state) = self.queues.get_mut(&queue) {
                state.waits_for_removals = false;
                self.deliver_step(queue, shard_state, now, records, &mut bytes_left, effects);
            }
        }
        self.advance_sweep(shard_state, now, effects);
        if !self.unread_history_entries.is_empty() {
            self.request_history_entries(shard_state, now, effects);
        }
        for slot in self.pending_facts.unread_pages() {
            self.pending_loads.request_page(slot, now, effects);
        }
        let earlier = effects.events.len();
        let served = self.serve_reads(shard_state, topology, now, records, effects);
        if served.is_behind {
            self.lag.served_backlog(now);
        }
        self.spent += crate::work::cost::bytes(served.bytes as usize);
        let answered =
            effects.events[earlier..].chunk_by(|one, next| one.session() == next.session());
        self.spent += answered.count() as u64 * crate::work::cost::WRITE;
        let is_free = |id, position| match (self.queues.get(&id), shard_state.queue(id)) {
            (Some(queue), Some(known)) => known.is_live(position) && queue.is_free(position),
            (None, _) | (_, None) => false,
        };
        self.awaited.advance(now, &self.pending_loads, is_free);
        self.pending_loads.send_requests(effects);
        self.filters.maintain(shard_state, topology.memory(), now);
        std::mem::take(&mut self.spent) + self.filters.take_cost()
    }

    /// [`Dispatch::advance`] for a node that only serves reads of partitions.
    pub fn advance_reads(
        &mut self,
        shard_state: &ShardState,
        topology: &Topology,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        self.pending_loads.advance(now);
        self.leads.advance(now);
        self.serve_reads(shard_state, topology, now, records, effects);
        self.pending_loads.send_requests(effects);
        self.filters.maintain(shard_state, topology.memory(), now);
    }

    /// When [`Dispatch::advance_reads`] is due.
    pub fn reads_deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.reads.deadline(),
            self.pending_loads.deadline(),
            self.group_brakes.deadline(),
            self.filters.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Visits the other queues whose records were loaded for this step. Otherwise busy queues could
    /// keep them waiting forever.
    fn deliver_loaded(
        &mut self,
        shard_state: &ShardState,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let queues = &self.queues;
        let was_loaded = |id: &QueueId| queues.get(id).is_some_and(|queue| queue.was_loaded);
        let (loaded, others) = self.dirty.iter().copied().partition(was_loaded);
        self.dirty = others;
        // Loads are limited, so most of this is not needed.
        let mut bytes_left = DELIVERED_BYTES_MAX;
        for queue in loaded {
            if let Some(state) = self.queues.get_mut(&queue) {
                state.is_dirty = false;
                self.deliver_step(queue, shard_state, now, records, &mut bytes_left, effects);
            }
        }
    }

    /// Whether the next queue can go on that waits until fewer messages are being removed.
    fn can_resume_removals(&self) -> bool {
        !self.backlogged.is_empty() && self.pending_facts.has_room_for_removals()
    }

    /// Continues queues whose record or page was loaded, or must be requested again. Returns whether there are any.
    fn wake_stalled(&mut self, shard_state: &ShardState, records: &dyn Records) -> bool {
        if !self.pending_loads.take_ended() {
            return false;
        }
        let mut has_woken = false;
        for queue in std::mem::take(&mut self.stalled) {
            let Some(state) = self.queues.get_mut(&queue) else {
                continue;
            };
            let is_pending = |stall| match stall {
                StallReason::Record(message) => {
                    self.pending_loads.is_record_pending(message)
                        && records.record(message).is_none()
                }
                StallReason::Page(slot) => self.pending_loads.is_page_pending(slot),
                StallReason::Conversion => false,
                StallReason::Turn => true,
            };
            let can_continue = match state.stall {
                Some(stall) => !is_pending(stall),
                None => state.wake_readers(&mut self.consumers, is_pending),
            };
            if can_continue {
                (state.stall, state.is_stalled) = (None, false);
                (state.was_loaded, has_woken) = (true, true);
                self.mark_dirty(queue, shard_state);
            } else {
                self.stalled.push(queue);
            }
        }
        has_woken
    }
}
