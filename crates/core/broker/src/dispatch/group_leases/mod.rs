//! Decides about the leases of consumer groups on partitions.
//!
//! The [`table`] is the logged state plus what is decided and not applied. A take [chooses](choice) messages
//! in it, [waits](waiters) for some, or is [`held`] for a ration. Takes run at the end of a command batch, so that they
//! see its acknowledgements and share its log entry. The take of one of the [`subscribers`] chooses among named
//! partitions ([`subscribed`]).
//!
//! An ordered message that is acknowledged before an earlier one keeps its lease, with the expiry 0. It ends with the
//! earlier one, or is delivered again after it. A gap in the leases could not say that, because filters leave gaps,
//! too. The limits count messages and not runs, because an acknowledgement can split a run.
//!
//! # Invariants
//!
//! * A lease is durable before its message is delivered, and an acknowledgement before it is answered.
//! * The cursor of a group never passes a leased message. Setting the cursor voids the leases.
//! * Expiry is not logged and costs no work: an expired lease stays until a take replaces it.
//! * The work of a step is limited by [`STEP_COST_MAX`], and does not depend on the number of leases.
//!
//! # Caveats
//!
//! A take from any partition looks at each of them. A take that waits at a limit of the leases continues when its own
//! partition changes. A checkpoint and the start of a lead copy all runs of leases.

mod choice;
mod held;
mod subscribed;
mod subscribers;
mod table;
mod take;
mod turns;
mod waiters;

use std::collections::VecDeque;

use super::Dispatch;
use super::brakes::GroupReader;
use crate::command_batch::{LeaseSource, LeaseTake, TakeResult};
use crate::event::{Effects, Records};
use crate::id::{Index, Millis, PartitionId, Position, SessionId, Token};
use crate::shard_state::{Fact, LeaseKey, NamedPartitionFact, ShardState};
use crate::topology::{Topology, TopologyFact};
use held::HeldTakes;
use subscribers::Subscribers;
use table::LeaseTable;
use take::TakeStep;
use turns::WakeTurns;
use waiters::WaitingTakes;

/// The work of one step, in partitions and index entries that it looks at: this much for takes that have waited, and
/// as much for the others.
const STEP_COST_MAX: u64 = 16_384;
/// Takes pause while the answers that wait for a sync have this many bytes of records.
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// Takes that have waited for messages pause earlier, so that a large message for many groups does not stop new takes.
const WOKEN_BYTES_MAX: usize = ANSWER_BYTES_MAX / 2;

#[derive(Debug, Default)]
pub(crate) struct GroupLeases {
    pub table: LeaseTable,
    pub waiting: WaitingTakes,
    pub subscribers: Subscribers,
    /// To be tried in the next step.
    ready: VecDeque<PendingTake>,
    /// Waiting for a record or a page.
    loading: Vec<PendingTake>,
    held: HeldTakes,
    /// Partitions with new messages, for which takes may wait.
    grown: WakeTurns<PartitionId>,
    /// Where waiting takes may find something.
    changed: WakeTurns<LeaseKey>,
    /// The log entries whose answers have records, with the size of these.
    answers: VecDeque<(Index, usize)>,
    answer_bytes: usize,
    next_serial: u64,
}

#[derive(Debug)]
struct PendingTake {
    session: SessionId,
    token: Token,
    take: LeaseTake,
    /// In the order of arrival.
    serial: u64,
    /// Selects the partition that is tried first.
    turn: u32,
    /// Set when it is first held: from this time on, it is answered without messages instead.
    held_until: Option<Millis>,
}

/// What decisions about leases look at.
#[derive(Clone, Copy)]
pub(crate) struct LeaseContext<'a> {
    pub state: &'a ShardState,
    /// With all decided changes.
    pub topology: &'a Topology,
    /// The cursor of a group without leases, decided or applied.
    pub cursor: &'a dyn Fn(LeaseKey) -> Option<Position>,
    pub records: &'a dyn Records,
    pub now: Millis,
    /// The log entry that gets the facts.
    pub entry: Index,
}

/// An answer that must wait until the log entry is applied.
pub(crate) type GrantedTake = (SessionId, Token, Box<TakeResult>);

impl GroupLeases {
    pub fn add(&mut self, session: SessionId, token: Token, take: LeaseTake) {
        assert!(
            take.messages_max > 0 && take.bytes_max > 0,
            "a take has room for a message"
        );
        self.next_serial += 1;
        // Scattered, so that no pattern of requests leaves a partition out.
        let turn = self.next_serial.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        self.ready.push_back(PendingTake {
            session,
            token,
            take,
            serial: self.next_serial,
            turn: turn as u32,
            held_until: None,
        });
    }

    pub fn partition_grown(&mut self, partition: PartitionId) {
        if self.is_awaited(partition) {
            self.grown.push(partition);
        }
    }

    /// Lets the takes that wait for this partition look again.
    pub fn wake(&mut self, key: LeaseKey) {
        if self.is_awaited(key.0) {
            self.changed.push(key);
        }
    }

    /// Lets the waiting takes of a group try again, in the order of their arrival.
    pub(super) fn wake_group(&mut self, (address, group): GroupReader) {
        let mut woken = self.waiting.remove_reader(address, group);
        woken.sort_unstable_by_key(|take| take.serial);
        self.ready.extend(woken);
    }

    #[inline]
    fn is_awaited(&self, partition: PartitionId) -> bool {
        if partition.is_named() {
            !self.subscribers.is_empty()
        } else {
            self.waiting.has_any_at(partition.address)
        }
    }

    /// The cursor of a group is set.
    pub fn void(&mut self, key: LeaseKey) {
        self.table.remove(key);
        self.wake(key);
    }

    /// Follows the facts that end leases without a decision here.
    pub fn applied(&mut self, fact: &Fact, state: &ShardState) {
        if let Fact::Trimmed { partition, .. } | Fact::Started { partition, .. } = fact
            && let Some((_, first)) = state.partition(*partition)
        {
            self.table.trim(*partition, first);
            self.partition_grown(*partition);
        } else if let Fact::NamedPartition(fact) = fact {
            match **fact {
                NamedPartitionFact::Used { partition, .. } => self.partition_grown(partition),
                NamedPartitionFact::Removed { partition } => self.table.remove_partition(partition),
            }
        } else if let Fact::Topology(TopologyFact::GroupRemoved { id }) = fact {
            self.table.remove_all(|(_, group)| group == *id);
            self.ready.extend(self.waiting.remove_group(*id));
        } else if let Fact::Topology(TopologyFact::GroupSet { id, spec }) = fact
            && spec.is_retired()
        {
            self.ready.extend(self.waiting.remove_group(*id));
        } else if let Fact::Topology(TopologyFact::AddressRemoved { id, .. }) = fact {
            self.table.remove_address(*id);
            self.ready.extend(self.waiting.remove_address(*id));
        }
    }

    /// The answers of the log entries up to this one are sent.
    pub fn answered(&mut self, applied: Index) {
        while let Some(&(_, bytes)) = self.answers.front().filter(|(at, _)| *at <= applied) {
            self.answers.pop_front();
            self.answer_bytes -= bytes;
        }
    }

    /// Forgets a take. Returns whether it was still without an answer.
    pub fn cancel(&mut self, session: SessionId, token: Token, source: LeaseSource) -> bool {
        let is_it = |take: &PendingTake| (take.session, take.token) == (session, token);
        if self.waiting.remove_first(source, is_it).is_some()
            || self.held.cancel(session, token).is_some()
        {
            return true;
        }
        let before = self.ready.len() + self.loading.len();
        self.ready.retain(|take| !is_it(take));
        self.loading.retain(|take| !is_it(take));
        self.ready.len() + self.loading.len() < before
    }

    /// The session may get messages again.
    pub fn continue_session(&mut self, session: SessionId) {
        self.ready
            .extend(std::iter::from_fn(|| self.held.pop(session)));
    }

    pub fn end_session(&mut self, session: SessionId) {
        self.continue_session(session);
        self.ready.retain(|take| take.session != session);
        self.loading.retain(|take| take.session != session);
        self.waiting.end_session(session);
        self.subscribers.end_session(session);
    }

    pub fn has_work(&self) -> bool {
        let has_woken = !self.grown.is_empty() || !self.changed.is_empty();
        !self.ready.is_empty() && self.answer_bytes < ANSWER_BYTES_MAX
            || has_woken && self.answer_bytes < WOKEN_BYTES_MAX
    }

    /// Whether [`Dispatch::serve_takes`] has nothing to do, now or at a later time.
    pub fn is_idle(&self) -> bool {
        !self.has_work() && self.loading.is_empty() && self.deadline().is_none()
    }

    pub fn deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.waiting.deadline(),
            self.table.deadline(),
            self.held.deadline(),
            self.subscribers.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Wakes the groups that wait for one of the partitions with new messages. `false`: there is none.
    fn wake_next_grown(&mut self, state: &ShardState) -> bool {
        let Some(partition) = self.grown.pop() else {
            return false;
        };
        if partition.is_named() {
            for (_, group, _) in self.subscribers.of_partition(partition, None, state) {
                self.changed.push((partition, group));
            }
        } else {
            for group in self.waiting.groups_at(partition.address) {
                self.changed.push((partition, group));
            }
        }
        true
    }

    /// Collects the takes and partitions that need a look.
    fn collect_due(&mut self, now: Millis) {
        for _ in 0..STEP_COST_MAX {
            let overdue = self.waiting.pop_overdue(now);
            if let Some(take) = overdue.or_else(|| self.held.pop_overdue(now)) {
                self.ready.push_back(take);
            } else if let Some(key) = self.table.pop_expired(now) {
                self.wake(key);
            } else {
                break;
            }
        }
        self.subscribers.end_overdue(now);
        // Their records may be gone after this step.
        for take in self.loading.drain(..).rev() {
            self.ready.push_front(take);
        }
    }
}

impl Dispatch {
    /// Runs the takes that can continue. Their facts are among those of dispatch.
    pub(crate) fn serve_takes(
        &mut self,
        context: LeaseContext<'_>,
        effects: &mut Effects,
    ) -> Vec<GrantedTake> {
        self.pending_loads.advance(context.now);
        self.group_leases.collect_due(context.now);
        let mut step = TakeStep::new(context, effects);
        self.group_leases.wake_next_grown(context.state);
        while self.may_take(&step, WOKEN_BYTES_MAX) {
            let leases = &mut self.group_leases;
            step.cost += 1;
            if let Some(key) = leases.changed.pop() {
                self.serve_waiting(key, context, &mut step);
            } else if !leases.wake_next_grown(context.state) {
                break;
            }
        }
        step.cost = 0;
        for _ in 0..self.group_leases.ready.len() {
            if self.may_take(&step, ANSWER_BYTES_MAX)
                && let Some(take) = self.group_leases.ready.pop_front()
            {
                self.run_take(take, &mut step);
            } else {
                break;
            }
        }
        self.let_wait(&mut step);
        step.granted
    }

    fn may_take(&self, step: &TakeStep<'_, '_>, answer_bytes_max: usize) -> bool {
        step.cost < STEP_COST_MAX && self.group_leases.answer_bytes < answer_bytes_max
    }

    /// Wakes the takes that wait for a partition, until it has nothing for one of them.
    fn serve_waiting(
        &mut self,
        key: LeaseKey,
        context: LeaseContext<'_>,
        step: &mut TakeStep<'_, '_>,
    ) {
        if key.0.is_named() {
            step.cost += self.group_leases.wake_subscribers(key, context);
            return;
        }
        for is_strict in [false, true] {
            while step.unserved.is_empty()
                && self
                    .group_leases
                    .table
                    .is_available(key, is_strict, context)
            {
                if !self.may_take(step, WOKEN_BYTES_MAX) {
                    self.group_leases.changed.push(key);
                    break;
                }
                let Some(mut take) = self.group_leases.waiting.pop(key, is_strict) else {
                    break;
                };
                take.turn = key.0.within_group();
                self.run_take(take, step);
            }
            self.let_wait(step);
        }
    }
}
