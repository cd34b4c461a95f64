//! Consumers and sessions: attaching, credit, and which consumers can receive more.

use super::consumer_list::{ConsumerRank, ListMembership};
use super::drains::PendingDrain;
use super::{Dispatch, OutstandingState, PendingGet};
use crate::band::Frontier;
use crate::command_batch::{ConsumerOptions, Credit, Exclusivity, StreamStart, TakeOver};
use crate::compact_map::CompactSet;
use crate::filter::{ConsumerFilter, FilterKeys};
use crate::id::{ConsumerId, Millis, Position, QueueId, SessionId};
use crate::map::IdMap;
use crate::memory::MemoryCharge;
use crate::refusal::{Refusal, ResourceKind};
use crate::shard_state::{QueueState, ShardState};

/// Costs are relative to detaching one consumer. Examining this many outstanding messages, or
/// requeueing this many, costs the same.
const SCANNED_PER_COST: usize = 128;
const RETURNED_PER_COST: usize = 4;

#[derive(Debug, Default)]
pub(super) struct SessionDispatch {
    pub consumers: CompactSet<ConsumerId>,
    /// Queues with unsettled deliveries or pending `Get` commands of this session.
    pub holds: CompactSet<QueueId>,
    /// The session asked to pause deliveries.
    pub is_paused: bool,
    /// The session has ended and receives nothing more.
    pub has_ended: bool,
}

impl SessionDispatch {
    pub fn can_receive(&self) -> bool {
        !(self.is_paused || self.has_ended)
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused
    }
}

/// The result of one slice of ending a session.
#[derive(Debug, Default)]
pub struct EndedSession {
    /// The cost of the slice; detaching a consumer costs 1.
    pub cost: usize,
    /// Queues that lost their last consumer.
    pub idle: Vec<QueueId>,
    /// A queue with too many unsettled deliveries of the session to requeue them at once.
    pub held: Option<(QueueId, Vec<Position>)>,
    /// Another slice is needed.
    pub has_more: bool,
}

/// Boxed, because up to half of a map's slots are empty.
pub(super) type ConsumerTable = IdMap<ConsumerId, Box<Consumer>>;

#[derive(Debug)]
pub(super) struct Consumer {
    pub session: SessionId,
    pub queue: QueueId,
    pub options: ConsumerOptions,
    /// `u64::MAX` is unlimited.
    pub credit: u64,
    pub fetching: u32,
    /// While it has one, its credit is in `fetching`.
    pub drain: Option<PendingDrain>,
    /// It is told when it becomes the active consumer, or ceases to be.
    pub watches_active: bool,
    /// See [`Exclusivity::Independent`].
    pub tolerates_exclusive: bool,
    /// A consumer that fetches was notified that a message is ready; a browser, that it has reached
    /// the end.
    pub notified: bool,
    /// No passed position has a message for this consumer: its filter rejected them, it browsed
    /// them, or they belong to message groups of other consumers.
    pub scan: Frontier,
    /// The end of the queue when it was attached. A browser ends here.
    pub end: Frontier,
    /// A consumer of a stream skips older messages that were stored before this time.
    pub stored_from: Millis,
    /// A consumer of a stream waits for a page or record that it must read next.
    pub awaits_load: bool,
    /// The number of the last rewind that is included in its scan.
    pub rewinds_seen: u64,
    /// `None` for a browser.
    pub filter: Option<ConsumerFilter>,
    /// What a message must have to match the filter in its options.
    pub keys: Option<Box<FilterKeys>>,
    /// Its place in the consumer list of its queue.
    pub rank: ConsumerRank,
    pub lists: ListMembership,
    pub charge: Option<MemoryCharge>,
}

impl Consumer {
    pub fn browses(&self) -> bool {
        self.options.ack_mode.browses()
    }

    /// A browser that starts at an offset has passed all messages before it.
    fn start_browsing(&mut self, known: &QueueState) {
        if let StreamStart::Offset(offset) = self.options.start {
            let ends = known.next_positions();
            self.scan
                .extend(ends.filter(|end| end.band() < offset.band()));
            self.scan.advance(offset);
        }
    }

    /// Whether it takes every message in order, and so leaves no free message behind.
    pub fn takes_all(&self) -> bool {
        self.options.filter.is_none() && !self.browses()
    }

    /// Whether it receives messages only on `Fetch`.
    pub fn fetches(&self) -> bool {
        self.options.credit == Credit::None && !self.browses()
    }

    /// Whether it has credit or a pending fetch, and waits for nothing else.
    pub fn can_take(&self) -> bool {
        (self.credit > 0 || self.fetching > 0) && !self.awaits_load
    }

    /// How many messages it can receive now.
    pub fn can_take_now(&self) -> u64 {
        self.credit.saturating_add(u64::from(self.fetching))
    }

    /// Subtracts a delivered message from what it can take.
    pub fn count_delivered(&mut self) {
        if self.fetching > 0 {
            self.fetching -= 1;
        } else if self.credit != u64::MAX {
            self.credit -= 1;
        }
        self.notified = false;
    }

    /// Whether it can be parked until a message matches its filter. A consumer with a pending fetch
    /// cannot: it must be notified when there is no message.
    pub fn can_park(&self) -> bool {
        self.filter.is_some() && self.credit > 0 && self.fetching == 0
    }

    /// Whether it waits for a notification that a fetch would return a message.
    pub fn watches(&self) -> bool {
        self.fetches() && self.fetching == 0 && !self.notified
    }

    /// Whether it refuses other consumers that receive messages.
    pub fn is_exclusive(&self) -> bool {
        self.options.exclusivity == Exclusivity::Exclusive && !self.browses()
    }

    /// Whether it belongs to the consumers of which only one is served.
    pub fn is_single_active(&self) -> bool {
        matches!(self.options.exclusivity, Exclusivity::SingleActive(_)) && !self.browses()
    }

    /// Whether it replaces the active consumer when all deliveries are settled.
    pub fn succeeds(&self, active: &Consumer) -> bool {
        self.options.exclusivity == Exclusivity::SingleActive(TakeOver::WhenSettled)
            && self.options.priority > active.options.priority
    }

    /// Whether it replaces the active consumer at once.
    pub fn replaces_active(&self, active: &Consumer) -> bool {
        match self.options.exclusivity {
            Exclusivity::Shared
            | Exclusivity::Independent
            | Exclusivity::Exclusive
            | Exclusivity::SingleActive(TakeOver::Never | TakeOver::WhenSettled) => false,
            Exclusivity::SingleActive(TakeOver::FromLowerPriority) => {
                self.options.priority > active.options.priority
            }
            Exclusivity::SingleActive(TakeOver::Always) => true,
        }
    }
}

impl Credit {
    /// The new credit of a consumer that had `left` before.
    fn applied_to(self, left: u64) -> u64 {
        match self {
            Credit::None => 0,
            Credit::Set(count) => u64::from(count),
            Credit::Add(count) => left.saturating_add(u64::from(count)),
            Credit::Unlimited => u64::MAX,
        }
    }
}

impl Dispatch {
    pub fn has_consumer(&self, consumer: ConsumerId) -> bool {
        self.consumers.contains_key(&consumer)
    }

    /// The options of an attached consumer that is no browser.
    pub fn receiver(&self, consumer: ConsumerId) -> Option<&ConsumerOptions> {
        let attached = self.consumers.get(&consumer)?;
        (!attached.browses()).then_some(&attached.options)
    }

    fn note_changed(&mut self, queue: QueueId, consumer: ConsumerId) {
        if let Some(changed) = &mut self.changed_consumers {
            changed.push((queue, consumer));
        }
    }

    fn session(&mut self, session: SessionId) -> &mut SessionDispatch {
        self.sessions.entry(session).or_default()
    }

    pub fn attach(
        &mut self,
        session: SessionId,
        consumer: ConsumerId,
        queue: QueueId,
        mut options: ConsumerOptions,
        name: &str,
        shard_state: &ShardState,
    ) -> Result<(), Refusal> {
        assert!(
            !self.consumers.contains_key(&consumer),
            "consumer {consumer} is attached twice"
        );
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return Err(Refusal::NotFound {
                kind: ResourceKind::Queue,
                name: name.into(),
            });
        };
        let is_independent = known.is_stream() && options.exclusivity == Exclusivity::Independent;
        let tolerates_exclusive = options.exclusivity == Exclusivity::Independent;
        if tolerates_exclusive && !is_independent {
            options.exclusivity = Exclusivity::Shared;
        }
        if known.is_single_active() && !is_independent {
            options.exclusivity = match options.exclusivity {
                Exclusivity::Shared | Exclusivity::Independent => {
                    Exclusivity::SingleActive(match known.return_rules() {
                        None => TakeOver::Never,
                        Some(_) => TakeOver::WhenSettled,
                    })
                }
                Exclusivity::SingleActive(take_over) => Exclusivity::SingleActive(take_over),
                Exclusivity::Exclusive => return Err(Refusal::ExclusiveUse { name: name.into() }),
            };
        }
        if known.is_stream() && !is_independent {
            // Only the stream decides whether consumers read side by side.
            options.exclusivity = match known.is_single_active() {
                true => Exclusivity::SingleActive(TakeOver::Never),
                false => Exclusivity::Shared,
            };
        }
        let keys = options.filter.as_deref().and_then(FilterKeys::of);
        let mut attached = Consumer {
            session,
            queue,
            credit: options.credit.applied_to(0),
            options,
            fetching: 0,
            drain: None,
            watches_active: false,
            tolerates_exclusive,
            notified: false,
            scan: Frontier::default(),
            end: known.next_positions().collect(),
            stored_from: Millis(0),
            awaits_load: false,
            rewinds_seen: state.rewinds.last(),
            filter: None,
            keys: keys.map(Box::new),
            rank: ConsumerRank::FIRST,
            lists: ListMembership::default(),
            charge: None,
        };
        if known.is_stream() {
            attached.start_reading(known);
        } else if attached.browses() {
            attached.start_browsing(known);
        } else {
            attached.filter = attached.options.filter.as_ref().map(ConsumerFilter::of);
        }
        if state.consumers.conflicts_with(&attached) {
            return Err(Refusal::ExclusiveUse { name: name.into() });
        }
        state
            .consumers
            .add(consumer, &mut attached, &self.consumers);
        if attached.can_park() && state.first_free(known).is_none() {
            state.park(consumer, &mut attached);
        }
        self.consumers.insert(consumer, Box::new(attached));
        self.session(session).consumers.insert(consumer);
        self.note_changed(queue, consumer);
        self.mark_dirty(queue, shard_state);
        Ok(())
    }

    /// Detaches a consumer. Returns its queue if it was the last consumer there.
    pub fn detach(&mut self, consumer: ConsumerId, shard_state: &ShardState) -> Option<QueueId> {
        let mut gone = self.consumers.remove(&consumer)?;
        self.note_changed(gone.queue, consumer);
        if let Some(session) = self.sessions.get_mut(&gone.session) {
            session.consumers.remove(&consumer);
        }
        let state = self.queues.get_mut(&gone.queue)?;
        if let Some(readers) = &mut state.readers {
            readers.forget(consumer);
        }
        if let Some(groups) = &mut state.message_groups {
            groups.consumer_detached(consumer);
            state.rewind();
        }
        let was_active = state.consumers.active() == Some(consumer);
        let last = state
            .consumers
            .remove(consumer, &mut gone, &mut self.consumers);
        state.awaits_returns |= was_active;
        if let Some(brake) = state.brake.as_mut().filter(|_| last) {
            brake.last_consumer_left();
        }
        if was_active && shard_state.is_stream(gone.queue) {
            let readers = state.readers.get_or_insert_default();
            let unfinished = std::mem::take(&mut readers.unfinished);
            if let Some(next) = state.consumers.active() {
                let next = self.consumers.get_mut(&next);
                unfinished.hand_over(&gone, next.expect("attached to this queue"));
            }
        }
        self.mark_dirty(gone.queue, shard_state);
        last.then_some(gone.queue)
    }

    pub fn credit(&mut self, consumer: ConsumerId, credit: Credit, shard_state: &ShardState) {
        let Some(attached) = self.consumers.get_mut(&consumer) else {
            return;
        };
        attached.cancel_drain();
        attached.credit = credit.applied_to(attached.credit);
        // A consumer can switch between credit and fetching while it is attached.
        attached.options.credit = credit;
        let queue = attached.queue;
        if let Some(state) = self.queues.get_mut(&queue) {
            if !attached.can_take() {
                state.consumers.close(consumer, attached);
            }
            state.consumers.list(consumer, attached);
        }
        self.mark_dirty(queue, shard_state);
    }

    pub fn fetch(&mut self, consumer: ConsumerId, count: u32, shard_state: &ShardState) {
        let Some(attached) = self.consumers.get_mut(&consumer) else {
            return;
        };
        attached.fetching = attached.fetching.saturating_add(count);
        attached.notified = false;
        let queue = attached.queue;
        if let Some(state) = self.queues.get_mut(&queue) {
            state.consumers.list(consumer, attached);
        }
        self.mark_dirty(queue, shard_state);
    }

    /// Requests one message for a holder that need not be attached. Returns false if the queue does
    /// not exist, or is a stream: it has no next message.
    pub fn get(&mut self, queue: QueueId, mut get: PendingGet, shard_state: &ShardState) -> bool {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return false;
        };
        if known.is_stream() {
            return false;
        }
        let session = get.session;
        get.after_returns = state.returns_begun;
        state.pending_gets.push_back(get);
        self.session(session).holds.insert(queue);
        self.mark_dirty(queue, shard_state);
        true
    }

    pub fn pause_session(&mut self, session: SessionId) {
        self.session(session).is_paused = true;
    }

    pub fn resume_session(&mut self, session: SessionId, shard_state: &ShardState) {
        self.session(session).is_paused = false;
        self.continue_answers(session);
        self.list_consumers(session, shard_state);
    }

    /// Lets the next step serve the consumers that were closed because their session could not receive.
    pub(super) fn list_consumers(&mut self, session: SessionId, shard_state: &ShardState) {
        for consumer in self.session(session).consumers.clone() {
            let attached = self
                .consumers
                .get_mut(&consumer)
                .expect("a session's consumer is attached");
            let queue = attached.queue;
            if let Some(state) = self.queues.get_mut(&queue) {
                state.consumers.list(consumer, attached);
            }
            self.mark_dirty(queue, shard_state);
        }
    }

    /// Stops all deliveries to the session.
    pub fn stop_deliveries(&mut self, session: SessionId) {
        self.rations.forget(session);
        self.reads.end_session(session);
        self.group_leases.end_session(session);
        if let Some(state) = self.sessions.get_mut(&session) {
            state.has_ended = true;
        }
    }

    /// Ends a session in slices of about `cost_max`: first detaches its consumers, then requeues
    /// its unsettled deliveries.
    pub fn end_session(
        &mut self,
        session: SessionId,
        cost_max: usize,
        settled_max: usize,
        shard_state: &ShardState,
    ) -> EndedSession {
        let mut ended = EndedSession::default();
        let Some(state) = self.sessions.get(&session) else {
            return ended;
        };
        let gone: Vec<_> = state.consumers.iter().take(cost_max).copied().collect();
        ended.cost = gone.len();
        let idle = gone
            .into_iter()
            .filter_map(|id| self.detach(id, shard_state));
        ended.idle = idle.collect();
        ended.idle.sort_unstable();
        ended.idle.dedup();
        while ended.cost < cost_max
            && ended.held.is_none()
            && let Some(queue) = self.session(session).holds.pop_first()
        {
            ended.cost += 1;
            self.release(session, queue, settled_max, shard_state, &mut ended);
        }
        let state = self.session(session);
        ended.has_more = !(state.consumers.is_empty() && state.holds.is_empty());
        if !ended.has_more && ended.held.is_none() {
            self.sessions.remove(&session);
        }
        ended
    }

    /// Requeues the deliveries of an ended session in one queue. If there are more than
    /// `settled_max`, returns them in `ended` instead.
    fn release(
        &mut self,
        session: SessionId,
        queue: QueueId,
        settled_max: usize,
        shard_state: &ShardState,
        ended: &mut EndedSession,
    ) {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return;
        };
        state.pending_gets.retain(|get| get.session != session);
        let is_held = |out: &OutstandingState| match out {
            OutstandingState::Leased {
                session: holder, ..
            } => *holder == session,
            OutstandingState::Settling
            | OutstandingState::Prepared { .. }
            | OutstandingState::Returning { .. }
            | OutstandingState::Delayed { .. }
            | OutstandingState::Undelivered { .. } => false,
        };
        let outstanding = state.outstanding.iter().filter(|(_, out)| is_held(out));
        let mut held: Vec<_> = outstanding.map(|(position, _)| *position).collect();
        held.sort_unstable();
        ended.cost += state.outstanding.len() / SCANNED_PER_COST;
        if held.len() > settled_max {
            ended.held = Some((queue, held));
            return;
        }
        ended.cost += held.len() / RETURNED_PER_COST;
        for position in held {
            state.requeue(known, position, true);
        }
        self.mark_dirty(queue, shard_state);
    }

    /// Stops deliveries from this queue. Pauses are counted.
    pub fn pause_queue(&mut self, queue: QueueId) {
        if let Some(state) = self.queues.get_mut(&queue) {
            state.paused += 1;
        }
    }

    /// Ends one pause.
    pub fn resume_queue(&mut self, queue: QueueId, shard_state: &ShardState) {
        if let Some(state) = self.queues.get_mut(&queue) {
            state.paused = state.paused.saturating_sub(1);
        }
        self.mark_dirty(queue, shard_state);
    }
}
