//! Whose turn it is in the message groups that a policy forms ([`GroupBy`]).
//!
//! Such a group has no sender that closes it. So it is held from the delivery of a message until its settlement, and
//! any consumer can get the next one. A returned message is the first of its group again.
//!
//! ```text
//!   a1  a2  b1  a3  x1  a4  b2 │ a5  c1 …
//!   ──  ───────────────────        not sorted yet
//! held  a run of a, around b1 and x1, which are offered; b2 is a run of b
//! ```
//!
//! The key is in the record, so one scan for all consumers reads each message, and *sorts* it into a *run* of its
//! group. Consumers look only at the *offered* messages: the first of each group that is not held, and those without a
//! key. Nothing is stored: after a restart or a change of the policy, the outstanding messages are read first.
//!
//! Invariant: a free message that is sorted is offered, or begins a run, or lies inside exactly one run of its group.
//!
//! Caveats: the scan pauses at [`SORTED_MAX`], also for messages that no consumer's filter matches. A consumer with a
//! filter examines those again whenever an earlier message is offered.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::delivery_step::DeliveryStep;
use super::message_groups::MessageRequester;
use super::selection::{FreeEntry, FreeMessage, NextMessage, is_available_to, message_group_of};
use super::{OutstandingState, QueueDispatch, StallReason};
use crate::band::Frontier;
use crate::filter::Predicate;
use crate::id::Position;
use crate::map::IdMap;
use crate::message_group::{GroupBy, MessageGroup, MessageGroupKey, MessageGroupStep};
use crate::shard_state::{EntryLookup, QueueState};

/// The scan pauses while a queue has this many runs and offered messages.
const SORTED_MAX: usize = 1 << 16;
/// Only a group with this many runs extends one. Otherwise each short burst would end the run of a long backlog.
const RUNS_MIN: usize = 8;
/// An entry in one of the trees, and one in `keys`.
const ENTRY_BYTES: usize = 80;

type GroupPosition = (MessageGroupKey, Position);

#[derive(Debug)]
pub(super) struct GroupTurns {
    by: GroupBy,
    /// The outstanding messages whose keys are not known yet, in descending order. `None` before the first request.
    unread: Option<Vec<Position>>,
    sorted: Frontier,
    offered: BTreeSet<Position>,
    /// Messages that are delivered or being returned. A group has several only if they are older than the policy.
    held: BTreeSet<GroupPosition>,
    /// The end of each run, by its first message.
    runs: BTreeMap<GroupPosition, Position>,
    /// The keys of the held messages, and of those that begin a run.
    keys: IdMap<Position, MessageGroupKey>,
    /// The end of the last run that was extended. Runs that end before it cannot grow.
    extended: Frontier,
}

fn all_of(key: MessageGroupKey) -> RangeInclusive<GroupPosition> {
    (key, Position(0))..=(key, Position(u64::MAX))
}

/// A consumer that settles in batches would wait for ever for the next message. It is assigned the group instead.
fn holds_turn(out: OutstandingState) -> bool {
    !matches!(
        out,
        OutstandingState::Settling
            | OutstandingState::Leased {
                is_batched: true,
                ..
            }
    )
}

impl GroupTurns {
    pub fn of(known: &QueueState) -> Option<Box<GroupTurns>> {
        Some(Box::new(GroupTurns {
            by: known.group_by()?.clone(),
            unread: None,
            sorted: Frontier::default(),
            offered: BTreeSet::new(),
            held: BTreeSet::new(),
            runs: BTreeMap::new(),
            keys: IdMap::default(),
            extended: Frontier::default(),
        }))
    }

    pub fn memory_bytes(&self) -> u64 {
        ((self.keys.capacity() + self.offered.len()) * ENTRY_BYTES) as u64
    }

    /// Whether messages are sorted, and all of them wait for their groups.
    pub fn is_blocked(&self) -> bool {
        self.offered.is_empty() && !self.runs.is_empty()
    }

    /// Whether an offered message has a key.
    pub fn has_key(&self, position: Position) -> bool {
        self.keys.contains_key(&position)
    }

    /// The message of a group that can be delivered.
    fn turn(&self, key: MessageGroupKey) -> Option<Position> {
        let ((_, first), _) = self.runs.range(all_of(key)).next()?;
        let is_held = self.held.range(all_of(key)).next().is_some();
        (!is_held).then_some(*first)
    }

    /// Changes a group, and returns the message whose turn it is now.
    fn change(&mut self, key: MessageGroupKey, change: impl FnOnce(&mut Self)) -> Option<Position> {
        if let Some(before) = self.turn(key) {
            self.offered.remove(&before);
        }
        change(self);
        let after = self.turn(key);
        self.offered.extend(after);
        after
    }

    fn begin_run(&mut self, key: MessageGroupKey, first: Position, end: Position) {
        self.runs.insert((key, first), end);
        self.keys.insert(first, key);
    }

    fn hold(&mut self, key: MessageGroupKey, position: Position) {
        self.held.insert((key, position));
        self.keys.insert(position, key);
    }

    fn sort(&mut self, position: Position, key: Option<MessageGroupKey>) {
        self.sorted.advance(position.next());
        let Some(key) = key else {
            self.offered.insert(position);
            return;
        };
        self.offered.remove(&position);
        let earlier = (key, position.band().start())..(key, position);
        if self.runs.range(earlier.clone()).nth(RUNS_MIN - 1).is_some()
            && let Some((_, end)) = self.runs.range_mut(earlier).next_back()
            && (self.extended.at(position.band())..=position).contains(&*end)
        {
            *end = position.next();
            self.extended.advance(position.next());
        } else {
            self.change(key, |turns| turns.begin_run(key, position, position.next()));
        }
    }

    /// The first message that is offered and not passed by `scan`, or that must be sorted.
    fn next(&self, queue: &QueueDispatch, known: &QueueState, scan: &Frontier) -> Option<Position> {
        let offered_from = |from| self.offered.range(scan.skip(from)..).next().copied();
        let mut offered = offered_from(Position(0));
        while let Some(passed) = offered.filter(|it| scan.has_passed(*it)) {
            offered = offered_from(passed);
        }
        let has_room = self.runs.len() + self.offered.len() < SORTED_MAX;
        let unsorted = has_room.then(|| queue.next_free(known, &self.sorted));
        offered.into_iter().chain(unsorted.flatten()).min()
    }

    /// A message is no longer free. If it begins a run, it holds its group.
    fn take(&mut self, queue: &QueueDispatch, known: &QueueState, position: Position) {
        self.offered.remove(&position);
        let key = self.keys.get(&position).copied();
        let run = key.and_then(|key| Some((key, *self.runs.get(&(key, position))?)));
        let Some((key, end)) = run else {
            return;
        };
        let live = std::iter::successors(Some(position), |at| known.next_live(at.next()));
        let mut inside = live.take_while(|at| *at < end);
        let next = inside
            .find(|at| queue.is_free(*at) && !self.has_key(*at) && !self.offered.contains(at));
        self.change(key, |turns| {
            turns.runs.remove(&(key, position));
            turns.hold(key, position);
            if let Some(next) = next {
                turns.begin_run(key, next, end);
            }
        });
    }

    /// A message no longer holds its group. Returns the message whose turn it is.
    fn release(&mut self, position: Position, is_free: bool) -> Option<Position> {
        let waits = is_free && self.sorted.has_passed(position);
        let key = self.keys.get(&position).copied();
        let Some(key) = key.filter(|key| self.held.contains(&(*key, position))) else {
            return (waits && self.offered.insert(position)).then_some(position);
        };
        self.change(key, |turns| {
            turns.held.remove(&(key, position));
            turns.keys.remove(&position);
            if waits {
                turns.begin_run(key, position, position.next());
            }
        })
    }
}

impl QueueDispatch {
    /// Follows the options of the queue.
    pub fn configure_turns(&mut self, known: &QueueState) {
        if self.group_turns.as_ref().map(|turns| &turns.by) != known.group_by() {
            self.reset_turns(known);
        }
    }

    /// Forgets what is sorted, so that all scans begin again.
    pub fn reset_turns(&mut self, known: &QueueState) {
        self.group_turns = GroupTurns::of(known);
        for end in known.next_positions() {
            self.rewinds.push(end.band().start());
        }
        for get in &mut self.pending_gets {
            get.scan = Frontier::default();
        }
    }

    /// A message has got this state.
    #[inline(never)]
    pub fn take_turn(&mut self, known: &QueueState, position: Position, out: OutstandingState) {
        if let Some(mut turns) = self.group_turns.take() {
            turns.take(self, known, position);
            self.group_turns = Some(turns);
        }
        if !holds_turn(out) {
            self.end_turn(position, false);
        }
    }

    /// An outstanding message is settled, or free again.
    #[inline]
    pub fn end_turn(&mut self, position: Position, is_free: bool) {
        if let Some(turns) = &mut self.group_turns
            && let Some(next) = turns.release(position, is_free)
        {
            self.rewinds.push(next);
        }
    }

    fn turns(&mut self) -> &mut GroupTurns {
        let turns = self.group_turns.as_deref_mut();
        turns.expect("a policy forms the groups")
    }

    /// The next message that may hold a group, and whose key is not known.
    fn next_unread(&mut self) -> Option<Position> {
        let outstanding = &self.outstanding;
        let unread = self.group_turns.as_mut()?.unread.get_or_insert_with(|| {
            let mut all = Vec::from_iter(outstanding.keys().copied());
            all.sort_unstable_by(|one, other| other.cmp(one));
            all
        });
        let is_over = |position: &mut Position| {
            let state = outstanding.get(&*position);
            state.is_none_or(|it| !holds_turn(*it) || it.is_undelivered())
        };
        while unread.pop_if(is_over).is_some() {}
        if unread.is_empty() {
            unread.shrink_to_fit();
        }
        unread.last().copied()
    }
}

impl<'a> DeliveryStep<'a> {
    /// The next message of a queue whose groups a policy forms. Moves `scan` past the offered ones that are not for
    /// this receiver.
    #[inline(never)]
    pub fn next_by_key(
        &mut self,
        queue: &mut QueueDispatch,
        requester: MessageRequester,
        (scan, filter): (&mut Frontier, Option<&Predicate>),
        credit: u64,
    ) -> NextMessage<'a> {
        if self.read_outstanding(queue).is_none() {
            return NextMessage::Stalled;
        }
        let mut rewinds_seen = queue.rewinds.last();
        while self.entries_left > 0 {
            // The removal of an expired message has offered the next one of its group.
            queue.rewinds.rewind(scan, rewinds_seen);
            rewinds_seen = queue.rewinds.last();
            let turns = queue.group_turns.as_deref();
            let Some(position) = turns.and_then(|it| it.next(queue, self.known, scan)) else {
                return NextMessage::Nothing;
            };
            if !(self.known.is_live(position) && queue.is_free(position)) {
                self.entries_left -= 1;
                queue.take_turn(self.known, position, OutstandingState::Settling);
                continue;
            }
            let entry = match self.free_entry(queue, position) {
                FreeEntry::Removed => {
                    queue.turns().sorted.advance(position.next());
                    continue;
                }
                FreeEntry::Stalled => return NextMessage::Stalled,
                FreeEntry::Entry(entry) => entry,
            };
            let Some(bytes) = self.record(queue, position, entry) else {
                return NextMessage::Stalled;
            };
            let turns = queue.turns();
            if !turns.has_key(position) {
                turns.sort(position, turns.by.key_of(bytes, self.records));
            }
            if !turns.offered.contains(&position) {
                continue;
            }
            let group = match turns.keys.get(&position) {
                Some(&key) => Some(MessageGroup {
                    key,
                    step: MessageGroupStep::Continues,
                }),
                None => message_group_of(entry, bytes),
            };
            if !(filter.is_none_or(|filter| self.matches(filter, bytes, None))
                && is_available_to(queue, requester, group, position))
            {
                scan.advance(position.next());
                continue;
            }
            if !self.is_marked(queue, position, credit) {
                return NextMessage::Stalled;
            }
            return NextMessage::Found(FreeMessage {
                position,
                entry,
                record: bytes,
                bytes: entry.size().into(),
                message_group: group,
                is_scanned: true,
            });
        }
        NextMessage::Stalled
    }

    /// Finds the groups that earlier deliveries hold. `None` if a later step must continue.
    fn read_outstanding(&mut self, queue: &mut QueueDispatch) -> Option<()> {
        while let Some(position) = queue.next_unread() {
            self.entries_left = self.entries_left.checked_sub(1)?;
            match self.known.entry(position) {
                EntryLookup::Entry(entry) if !self.is_lost(entry) => {
                    let bytes = self.record(queue, position, entry)?;
                    let turns = queue.turns();
                    if let Some(key) = turns.by.key_of(bytes, self.records) {
                        turns.hold(key, position);
                    }
                }
                EntryLookup::Spilled(slot) => {
                    self.stall(queue, StallReason::Page(slot), position);
                    return None;
                }
                EntryLookup::Entry(_) | EntryLookup::Absent => {}
            }
            queue.turns().unread.as_mut()?.pop();
        }
        Some(())
    }
}
