//! The dispatch state of a queue: the state of each live position, and the consumers that wait for
//! messages.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use super::ack_deadlines::AckDeadlines;
use super::brakes::QueueBrake;
use super::consumer_list::ConsumerList;
use super::delivery_marks::DeliveryMarks;
use super::group_turns::GroupTurns;
use super::hand_offs::QueueHandOffs;
use super::lease_ages::{LeaseAges, LeaseGeneration};
use super::length_limits::MessageTotals;
use super::memory::DeliveryCharges;
use super::message_groups::MessageGroups;
use super::ready_bytes::ReadyBytes;
use super::returned::ReturnedMessages;
use super::rewinds::Rewinds;
use super::stream::StreamReaders;
use crate::band::Frontier;
use crate::command_batch::AckMode;
use crate::counters::{QueueCounters, TroublePeriod};
use crate::event::PageSlot;
use crate::hold::Hold;
use crate::id::{ConsumerId, MessageRef, Millis, Position, SessionId, Token};
use crate::index_entry::{EntryFlags, IndexEntry};
use crate::map::IdMap;
use crate::shard_state::QueueState;

/// One step frees at most this many delayed messages.
const FREED_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct QueueDispatch {
    /// No passed position is fresh.
    pub cursor: Frontier,
    pub returned: ReturnedMessages,
    /// Returned messages that are not free yet, by the time when they are.
    pub delayed: BTreeSet<(Millis, Position)>,
    /// The outstanding positions that are delayed.
    pub delayed_totals: MessageTotals,
    pub outstanding: IdMap<Position, OutstandingState>,
    /// The outstanding positions and the hand-offs that are leased.
    pub leases: LeaseAges,
    pub charges: Option<Box<DeliveryCharges>>,
    /// Whether `charges` pauses a session for lack of memory.
    pub has_paused_sessions: bool,
    /// The number of outstanding positions that are prepared.
    pub prepared: u32,
    /// The outstanding positions that are undelivered dead letters.
    pub undelivered: MessageTotals,
    /// Since when it drops or refuses messages at its limit.
    pub overflow: Option<Box<TroublePeriod>>,
    /// Since when its dead letters reach no queue and are lost.
    pub dead_letter_loss: Option<Box<TroublePeriod>>,
    /// Created with the first redelivery.
    pub redeliveries: Option<Box<super::redeliveries::Redeliveries>>,
    pub marks: DeliveryMarks,
    pub consumers: ConsumerList,
    /// The active consumer, as far as consumers were told.
    pub reported_active: Option<ConsumerId>,
    pub rewinds: Rewinds,
    pub pending_gets: VecDeque<PendingGet>,
    /// The number of purged positions that are not settled yet.
    pub purging: u64,
    pub stall: Option<StallReason>,
    /// Whether it is in [`Dispatch::stalled`](super::Dispatch) or `waiting`.
    pub is_stalled: bool,
    /// Whether it is in [`Dispatch::dirty`](super::Dispatch).
    pub is_dirty: bool,
    /// Whether it is in [`Dispatch::backlogged`](super::Dispatch).
    pub waits_for_removals: bool,
    /// What it waited for can be read in this step, and perhaps not in the next one.
    pub was_loaded: bool,
    /// The queue waits for its turn to load, and has used up what was loaded before.
    pub reads_far: bool,
    /// The number of active pauses; while there are any, nothing is delivered.
    pub paused: u32,
    /// Only for queues with limits on their deliveries, as of the last step.
    pub brake: Option<Box<QueueBrake>>,
    /// Counted returns so far, and those of them that no longer wait for the log.
    pub returns_begun: u64,
    pub returns_ended: u64,
    /// The active consumer has left. Nothing may overtake the messages that it has returned.
    pub awaits_returns: bool,
    /// Its time in [`Dispatch::checks`](super::Dispatch).
    pub check: Option<Millis>,
    /// Messages that it has not passed arrived since the last step. They can be delivered even with
    /// a TTL of zero.
    pub arriving: Frontier,
    /// Only in a queue with priorities, while consumers wait: they were offered the messages that it has
    /// passed.
    pub offered: Option<Box<Frontier>>,
    /// Only in a queue that drops transient messages above its limit: it keeps those that this has passed.
    pub transient_scan: Option<Box<Frontier>>,
    /// Created when the first message in a group is found.
    pub message_groups: Option<Box<MessageGroups>>,
    /// Only if a policy forms message groups.
    pub group_turns: Option<Box<GroupTurns>>,
    /// Of the stored messages it has only the hand-offs. The shard state counts the others.
    pub counters: QueueCounters,
    /// Only for an exclusive queue at a worker.
    pub hand_offs: Option<Box<QueueHandOffs>>,
    /// Only for streams.
    pub readers: Option<Box<StreamReaders>>,
    /// Created with the first delivery that has one.
    pub ack_deadlines: Option<Box<AckDeadlines>>,
    /// Only for queues that limit the size of their messages.
    pub ready_bytes: Option<Box<ReadyBytes>>,
    /// Only for queues with a history: the index entries of the live messages that were delivered. `None` for one
    /// that a replay has taken from this history.
    pub history_entries: Option<Box<IdMap<Position, Option<IndexEntry>>>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OutstandingState {
    Leased {
        session: SessionId,
        redelivered: bool,
        /// Its consumer has [`AckMode::Batched`].
        is_batched: bool,
        /// Distinguishes deliveries with a deadline.
        lease: u32,
        generation: LeaseGeneration,
    },
    Settling,
    /// Acknowledged by a prepared branch.
    Prepared {
        session: SessionId,
        /// The session has not released it.
        is_held: bool,
    },
    /// Free again when its new counts are logged, and after this time.
    Returning {
        delay_ms: u64,
    },
    /// Returned, and free again later.
    Delayed {
        body_size: u32,
    },
    /// A dead letter that its targets have not accepted. The node tries it again.
    Undelivered {
        body_size: u32,
    },
}

impl OutstandingState {
    pub fn is_undelivered(self) -> bool {
        matches!(self, OutstandingState::Undelivered { .. })
    }

    /// Whether the message will be free again. Until then, its message group waits.
    pub fn is_returning(self) -> bool {
        matches!(
            self,
            OutstandingState::Returning { .. } | OutstandingState::Delayed { .. }
        )
    }
}

/// A message that a session can settle.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Settleable {
    /// Delivered to this session.
    Leased {
        redelivered: bool,
    },
    Free,
}

/// What a queue waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StallReason {
    Record(MessageRef),
    Page(PageSlot),
    /// See [`Records::awaits_conversion`](crate::event::Records::awaits_conversion).
    Conversion,
    /// Other queues load too much at the moment.
    Turn,
}

#[derive(Clone, Debug)]
pub struct PendingGet {
    pub session: SessionId,
    pub token: Token,
    pub mode: AckMode,
    pub holder: ConsumerId,
    pub ack_timeout_ms: Option<u64>,
    /// Free messages that it has passed belong to message groups of consumers.
    pub scan: Frontier,
    /// The get waits until this number of counted returns have ended: a client expects what it has just returned.
    pub after_returns: u64,
}

impl QueueDispatch {
    /// Counts the size of the messages if the queue limits it.
    pub fn count_bytes(&mut self, known: &QueueState) {
        self.ready_bytes = known.limits_bytes().then(|| {
            let outstanding = self.outstanding.keys().copied();
            Box::new(ReadyBytes::of(known, outstanding))
        });
    }

    /// The number of messages that can be delivered.
    pub fn ready(&self, known: &QueueState) -> u64 {
        known
            .message_count()
            .saturating_sub(self.outstanding.len() as u64 + self.purging)
    }

    /// The first free position.
    pub fn first_free(&self, known: &QueueState) -> Option<Position> {
        if let Some(first) = self.returned.first_in_order() {
            return Some(first);
        }
        let returned = self.returned.first();
        let fresh = self.next_fresh(known, |position| self.cursor.skip(position));
        returned.into_iter().chain(fresh).min()
    }

    /// The first free position that `scan` has not passed.
    pub fn next_free(&self, known: &QueueState, scan: &Frontier) -> Option<Position> {
        let fresh = self.next_fresh(known, |position| scan.skip(self.cursor.skip(position)));
        self.next_returned(scan).into_iter().chain(fresh).min()
    }

    /// The first fresh position that `skip` returns unchanged.
    pub fn next_fresh(
        &self,
        known: &QueueState,
        skip: impl Fn(Position) -> Position,
    ) -> Option<Position> {
        known.next_live_after(skip(Position(0)), |position| {
            let next = skip(position);
            match next == position && self.outstanding.contains_key(&position) {
                true => position.next(),
                false => next,
            }
        })
    }

    fn next_returned(&self, scan: &Frontier) -> Option<Position> {
        let mut from = scan.skip(Position(0));
        loop {
            let position = self.returned.next(from..)?;
            from = scan.skip(position);
            if from == position {
                return Some(from);
            }
        }
    }

    /// Whether a message has expired, so that it must not be delivered any more.
    pub fn has_expired(
        &self,
        position: Position,
        entry: IndexEntry,
        now: Millis,
        hold: Hold,
    ) -> bool {
        let is_arriving =
            entry.flags().has(EntryFlags::ZERO_TTL) && !self.arriving.has_passed(position);
        entry.has_expired(now, hold) && !is_arriving
    }

    /// Whether a live position is not outstanding.
    pub fn is_free(&self, position: Position) -> bool {
        let fresh = !self.cursor.has_passed(position) && !self.outstanding.contains_key(&position);
        fresh || self.returned.contains(position)
    }

    /// Whether a free message was delivered before.
    pub fn counts_as_redelivered(&self, known: &QueueState, position: Position) -> bool {
        let returned = self.returned.is_redelivered(position);
        returned.unwrap_or_else(|| known.marked_before().contains(position))
    }

    /// `None` if another session has the message, or if it is being settled, returned or purged.
    pub fn settleable(
        &self,
        known: &QueueState,
        session: SessionId,
        position: Position,
    ) -> Option<Settleable> {
        match self.outstanding.get(&position) {
            Some(OutstandingState::Leased {
                session: holder,
                redelivered,
                ..
            }) => (*holder == session).then_some(Settleable::Leased {
                redelivered: *redelivered,
            }),
            Some(
                OutstandingState::Settling
                | OutstandingState::Prepared { .. }
                | OutstandingState::Returning { .. }
                | OutstandingState::Delayed { .. }
                | OutstandingState::Undelivered { .. },
            ) => None,
            None => (known.is_live(position) && self.is_free(position)).then_some(Settleable::Free),
        }
    }

    /// Moves the cursor past the first free position, which leaves the queue now. Else each search for
    /// the next one would begin there again.
    pub fn pass_first(&mut self, first: Position) {
        if !self.returned.contains(first) {
            self.cursor.advance(first.next());
        }
    }

    /// Moves the cursor past outstanding positions, such as those delivered to consumers with
    /// filters, so that they are not scanned again.
    pub fn move_cursor(&mut self, known: &QueueState) {
        for end in known.next_positions() {
            let band = end.band();
            while let Some(position) = known.next_live(self.cursor.at(band))
                && position < end
                && self.outstanding.contains_key(&position)
            {
                self.cursor.advance(position.next());
            }
        }
    }

    pub fn mark_outstanding(
        &mut self,
        known: &QueueState,
        position: Position,
        out: OutstandingState,
    ) {
        if let Some(bytes) = &mut self.ready_bytes
            && !self.outstanding.contains_key(&position)
        {
            bytes.take(known, position);
        }
        self.returned.remove(position);
        self.set_outstanding(position, Some(out));
        if self.group_turns.is_some() {
            self.take_turn(known, position, out);
        }
    }

    /// Whether a settlement can let another message be delivered.
    pub fn awaits_settlements(&self) -> bool {
        self.consumers.has_successor() || self.group_turns.is_some()
    }

    pub fn has_message_groups(&self) -> bool {
        self.message_groups.is_some() || self.group_turns.is_some()
    }

    /// Whether messages of the last active consumer wait for the log before they are free again.
    pub fn still_awaits_returns(&mut self) -> bool {
        self.awaits_returns &= self.returns_ended < self.returns_begun;
        self.awaits_returns
    }

    /// Begins to settle a leased message.
    pub fn end_lease(&mut self, position: Position) {
        if let Some(out) = self.outstanding.get_mut(&position)
            && let OutstandingState::Leased { generation, .. } = *out
        {
            *out = OutstandingState::Settling;
            self.leases.remove(generation);
            self.end_turn(position, false);
        }
    }

    /// Returns the previous state.
    #[inline(always)]
    pub fn set_outstanding(
        &mut self,
        position: Position,
        out: Option<OutstandingState>,
    ) -> Option<OutstandingState> {
        if let Some(OutstandingState::Leased { generation, .. }) = out {
            self.leases.add(generation);
        }
        let was = match out {
            Some(out) => self.outstanding.insert(position, out),
            None => self.outstanding.remove(&position),
        };
        if let Some(OutstandingState::Leased { generation, .. }) = was {
            self.leases.remove(generation);
        }
        let is_unlogged = |state| matches!(state, Some(OutstandingState::Returning { .. }));
        self.returns_begun += u64::from(is_unlogged(out));
        self.returns_ended += u64::from(is_unlogged(was));
        if let Some((totals, body_size)) = self.totals_of(out) {
            totals.add(body_size);
        }
        if let Some((totals, body_size)) = self.totals_of(was) {
            totals.remove(body_size);
        }
        was
    }

    /// The totals that count a message in this state, and its body size.
    fn totals_of(&mut self, state: Option<OutstandingState>) -> Option<(&mut MessageTotals, u32)> {
        match state? {
            OutstandingState::Undelivered { body_size } => Some((&mut self.undelivered, body_size)),
            OutstandingState::Delayed { body_size } => Some((&mut self.delayed_totals, body_size)),
            _ => None,
        }
    }

    /// A message was dropped or refused because the queue is full.
    pub fn overflowed(&mut self, now: Millis) {
        TroublePeriod::extend(&mut self.overflow, now);
    }

    /// Makes an outstanding position free again.
    pub fn requeue(&mut self, known: &QueueState, position: Position, redelivered: bool) {
        match known.return_rules() {
            None => self.returned.insert(position, redelivered),
            Some(_) => self.returned.insert_first(position, redelivered),
        }
        self.free(position);
    }

    /// The same for a message that no consumer has had: it keeps its place.
    pub fn put_back(&mut self, position: Position) {
        self.returned.insert(position, false);
        self.free(position);
    }

    fn free(&mut self, position: Position) {
        let was = self.set_outstanding(position, None);
        if let Some(bytes) = &mut self.ready_bytes {
            bytes.put_back(position);
        }
        if let Some(groups) = &mut self.message_groups {
            groups.returned(position, was.is_some_and(OutstandingState::is_returning));
        }
        self.end_turn(position, true);
        self.rewinds.push(position);
        self.consumers.parked.returned(position);
        self.rewind();
    }

    /// Frees delayed messages whose time has come. The next step continues if there are more.
    pub fn free_delayed(&mut self, known: &QueueState, now: Millis) {
        for _ in 0..FREED_MAX {
            let first = self.delayed.first().copied();
            let Some((_, position)) = first.filter(|(at, _)| *at <= now) else {
                return;
            };
            self.delayed.pop_first();
            if let Some(OutstandingState::Delayed { .. }) = self.outstanding.get(&position) {
                self.requeue(known, position, true);
            }
        }
    }

    /// Drops the state of settled positions.
    pub fn forget_range(&mut self, range: &Range<Position>) {
        let (length, before) = (range.end.0 - range.start.0, self.outstanding.len());
        // One pass over the table is cheaper than a search for each of many.
        if length.saturating_mul(8) >= self.outstanding.capacity() as u64
            && self.ready_bytes.is_none()
            && self.message_groups.is_none()
        {
            self.outstanding.retain(|position, out| {
                !(matches!(out, OutstandingState::Settling) && range.contains(position))
            });
            if (before - self.outstanding.len()) as u64 == length {
                return;
            }
        }
        if length <= self.outstanding.len() as u64 {
            (range.start.0..range.end.0).for_each(|at| self.forget(Position(at)));
        } else {
            let mut gone: Vec<_> = self.outstanding.keys().copied().collect();
            gone.retain(|position| range.contains(position));
            gone.into_iter().for_each(|at| self.forget(at));
        }
    }

    fn forget(&mut self, position: Position) {
        let was = self.set_outstanding(position, None);
        if let Some(bytes) = &mut self.ready_bytes {
            bytes.forget(position);
        }
        if let Some(groups) = &mut self.message_groups {
            groups.settled(position, was.is_some_and(OutstandingState::is_returning));
        }
    }

    /// Moves scans back to skipped messages of message groups that are free again. Returns whether
    /// there were any.
    pub fn rewind(&mut self) -> bool {
        let groups = self.message_groups.as_deref_mut();
        let left_behind = groups.map(MessageGroups::take_rewinds).unwrap_or_default();
        let is_rewound = !left_behind.is_empty();
        left_behind
            .into_iter()
            .for_each(|position| self.rewinds.push(position));
        is_rewound
    }
}
