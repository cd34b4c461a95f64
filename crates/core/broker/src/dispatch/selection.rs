//! Selects the next message for a consumer without a filter, a consumer with a filter, or a
//! browser.

use super::consumers::Consumer;
use super::delivery_step::DeliveryStep;
use super::message_groups::MessageRequester;
use super::scan_hashes::Sieve;
use super::{OutstandingState, QueueDispatch, RemovalReason, StallReason};
use crate::band::{Band, Frontier};
use crate::command_batch::{AckMode, Destination};
use crate::drops::DropReason;
use crate::event::{CONVERTED_AHEAD_BYTES_MIN, INFLATED_IN_TURN_BYTES_MAX};
use crate::filter::{FilterKeys, Predicate};
use crate::id::SessionId;
use crate::id::{ConsumerId, Position, ShardId};
use crate::index_entry::{EntryFlags, IndexEntry};
use crate::message_group::MessageGroup;
use crate::record::Record;
use crate::shard_state::{EntryLookup, QueueState, SettleReason};

/// A queue with fewer messages and few filters does not remember its scans.
const REMEMBERED_MESSAGES_MIN: u64 = 256;

pub(super) enum NextMessage<'a> {
    Found(FreeMessage<'a>),
    Nothing,
    /// Must wait for a record, a page, a mark or the next step.
    Stalled,
}

/// A free message that can be delivered.
#[derive(Clone, Copy)]
pub(super) struct FreeMessage<'a> {
    pub position: Position,
    pub entry: IndexEntry,
    pub record: &'a [u8],
    /// What its delivery counts. [`DeliveryStep::once_converted`] adds the size of an inflated body.
    pub bytes: u64,
    pub message_group: Option<MessageGroup>,
    /// Found by the scan of the consumer, which may have left free messages behind.
    pub is_scanned: bool,
}

pub(super) enum FreeEntry {
    Entry(IndexEntry),
    /// Expired or lost: its removal was started.
    Removed,
    Stalled,
}

impl<'a> DeliveryStep<'a> {
    pub fn next_for(
        &mut self,
        queue: &mut QueueDispatch,
        id: ConsumerId,
        consumer: &mut Consumer,
    ) -> NextMessage<'a> {
        if !consumer.browses() {
            queue.rewinds.catch_up(consumer);
        }
        let requester = match queue.consumers.active() {
            Some(active) if active == id => MessageRequester::OnlyConsumer(id),
            Some(_) | None => MessageRequester::Consumer(id),
        };
        if consumer.takes_all() {
            let credit = consumer.can_take_now();
            self.next_unfiltered(queue, requester, &mut consumer.scan, credit)
        } else if consumer.browses() {
            self.next_browsed(queue, consumer)
        } else {
            self.next_filtered(queue, requester, consumer)
        }
    }

    /// The next message for a receiver without a filter. Moves `scan` past messages in groups of
    /// other consumers. The receiver can take `credit` messages.
    pub fn next_unfiltered(
        &mut self,
        queue: &mut QueueDispatch,
        requester: MessageRequester,
        scan: &mut Frontier,
        credit: u64,
    ) -> NextMessage<'a> {
        if queue.group_turns.is_some() {
            return self.next_by_key(queue, requester, (scan, None), credit);
        }
        while self.entries_left > 0 {
            // A scan cannot skip messages of other groups if they are not in the order of positions.
            let returned = match queue.message_groups {
                None => queue.returned.first_in_order(),
                Some(_) => None,
            };
            let next = || match requester {
                MessageRequester::Detached => queue.next_free(self.known, scan),
                MessageRequester::Consumer(_) | MessageRequester::OnlyConsumer(_) => {
                    queue.next_in_turn(self.known, scan)
                }
            };
            let Some(position) = returned.or_else(next) else {
                return NextMessage::Nothing;
            };
            let is_scanned = returned.is_none() && scan.is_ahead_of(&queue.cursor, position.band());
            match self.free_entry(queue, position) {
                FreeEntry::Removed if returned.is_some() => {}
                FreeEntry::Removed if is_scanned => scan.advance(position.next()),
                FreeEntry::Removed => queue.cursor.advance(position.next()),
                FreeEntry::Stalled => return NextMessage::Stalled,
                FreeEntry::Entry(entry) => {
                    let Some(bytes) = self.record(queue, position, entry) else {
                        return NextMessage::Stalled;
                    };
                    let group = message_group_of(entry, bytes);
                    if !is_available_to(queue, requester, group, position) {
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
                        is_scanned,
                    });
                }
            }
        }
        NextMessage::Stalled
    }

    /// The next message for a consumer with a filter. Moves its scan up to the message.
    fn next_filtered(
        &mut self,
        queue: &mut QueueDispatch,
        requester: MessageRequester,
        consumer: &mut Consumer,
    ) -> NextMessage<'a> {
        let filter = consumer.options.filter.as_deref();
        let filter = filter.expect("only filtered consumers come here");
        let credit = consumer.can_take_now();
        if queue.group_turns.is_some() {
            return self.next_by_key(queue, requester, (&mut consumer.scan, Some(filter)), credit);
        }
        let sieve = self.sieve(queue, Some(filter), consumer.keys.as_deref());
        while self.entries_left > 0 {
            let Some(position) = queue.next_in_turn(self.known, &consumer.scan) else {
                return NextMessage::Nothing;
            };
            if self.skip(sieve, position, &mut consumer.scan) {
                continue;
            }
            match self.free_entry(queue, position) {
                FreeEntry::Removed => consumer.scan.advance(position.next()),
                FreeEntry::Stalled => return NextMessage::Stalled,
                FreeEntry::Entry(entry) => {
                    let Some(bytes) = self.record(queue, position, entry) else {
                        return NextMessage::Stalled;
                    };
                    let group = message_group_of(entry, bytes);
                    if self.matches(filter, bytes, sieve.zip(Some(position)))
                        && is_available_to(queue, requester, group, position)
                    {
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
                    consumer.scan.advance(position.next());
                }
            }
        }
        NextMessage::Stalled
    }

    /// The next message for a browser, even if it is delivered to another consumer.
    fn next_browsed(
        &mut self,
        queue: &mut QueueDispatch,
        consumer: &mut Consumer,
    ) -> NextMessage<'a> {
        let filter = consumer.options.filter.as_deref();
        let sieve = self.sieve(queue, filter, consumer.keys.as_deref());
        while self.entries_left > 0 {
            let Some(position) = next_browsed(self.known, consumer) else {
                return NextMessage::Nothing;
            };
            if self.skip(sieve, position, &mut consumer.scan) {
                continue;
            }
            self.entries_left = self.entries_left.saturating_sub(1);
            let entry = match self.known.entry(position) {
                EntryLookup::Entry(entry) => entry,
                EntryLookup::Spilled(slot) => {
                    self.stall(queue, StallReason::Page(slot), position);
                    return NextMessage::Stalled;
                }
                EntryLookup::Absent => unreachable!("found live"),
            };
            if self.is_lost(entry) {
                consumer.scan.advance(position.next());
                continue;
            }
            let Some(bytes) = self.record(queue, position, entry) else {
                return NextMessage::Stalled;
            };
            let is_shown = match queue.outstanding.get(&position) {
                Some(OutstandingState::Settling | OutstandingState::Prepared { .. }) => false,
                Some(OutstandingState::Undelivered { .. }) => {
                    consumer.options.ack_mode == AckMode::Inspect
                }
                Some(_) | None => !entry.has_expired(self.now, self.hold),
            };
            if is_shown
                && filter
                    .is_none_or(|filter| self.matches(filter, bytes, sieve.zip(Some(position))))
            {
                return NextMessage::Found(FreeMessage {
                    position,
                    entry,
                    record: bytes,
                    bytes: entry.size().into(),
                    message_group: None,
                    is_scanned: true,
                });
            }
            consumer.scan.advance(position.next());
        }
        NextMessage::Stalled
    }

    /// `None` if it is not worth remembering a scan with this filter.
    fn sieve<'k>(
        &self,
        queue: &QueueDispatch,
        filter: Option<&Predicate>,
        keys: Option<&'k FilterKeys>,
    ) -> Option<Sieve<'k>> {
        let sieve = Sieve::in_queue(Destination::Queue(self.id), keys?);
        let is_worth = queue.consumers.has_many_filters()
            || self.known.message_count() >= REMEMBERED_MESSAGES_MIN;
        (is_worth && filter.is_some_and(Sieve::suits)).then_some(sieve)
    }

    /// Moves a scan past this position and following ones, if earlier scans have shown that they cannot match.
    fn skip(&mut self, sieve: Option<Sieve<'_>>, position: Position, scan: &mut Frontier) -> bool {
        let start = self.filters.spent();
        let next = self.filters.skip(sieve, position);
        if next > position {
            scan.advance(next);
            self.entries_left -= 1;
        }
        self.count_filter_steps(start);
        next > position
    }

    /// The index entry at a free position. If the message has expired, starts its removal.
    pub fn free_entry(&mut self, queue: &mut QueueDispatch, position: Position) -> FreeEntry {
        self.entries_left = self.entries_left.saturating_sub(1);
        match self.known.entry(position) {
            EntryLookup::Entry(entry) if self.is_lost(entry) => {
                queue.mark_outstanding(self.known, position, OutstandingState::Settling);
                let range = position..position.next();
                self.pending_facts
                    .settle(self.id, range, SettleReason::Dropped);
                self.drops.count(DropReason::Damaged, 1);
                if self.shard == ShardId::VOLATILE {
                    self.effects.damaged.push(self.id);
                } else {
                    self.pending_loads.released(self.shard_state.message(entry));
                }
                FreeEntry::Removed
            }
            EntryLookup::Entry(entry) if !self.must_expire(queue, position, entry) => {
                FreeEntry::Entry(entry)
            }
            EntryLookup::Entry(_) if self.must_wait_for_removals() => FreeEntry::Stalled,
            EntryLookup::Entry(_) => {
                queue.mark_outstanding(self.known, position, OutstandingState::Settling);
                let reason = RemovalReason::EXPIRED;
                self.pending_facts
                    .remove(self.id, position, reason, self.shard_state);
                FreeEntry::Removed
            }
            EntryLookup::Spilled(slot) => {
                self.stall(queue, StallReason::Page(slot), position);
                FreeEntry::Stalled
            }
            EntryLookup::Absent => unreachable!("a free position is live"),
        }
    }

    /// Stalls the queue while a large message is converted for its receiver.
    #[inline(always)]
    pub fn once_converted(
        &mut self,
        queue: &mut QueueDispatch,
        mut next: NextMessage<'a>,
        receiver: SessionId,
    ) -> NextMessage<'a> {
        if let NextMessage::Found(found) = &mut next {
            let message = self.shard_state.message(found.entry);
            let inflated = self.records.inflated_bytes(message, found.record, receiver);
            let is_large = found.bytes >= CONVERTED_AHEAD_BYTES_MIN as u64
                || inflated > INFLATED_IN_TURN_BYTES_MAX;
            if is_large && self.records.awaits_conversion(message, receiver) {
                self.stall(queue, StallReason::Conversion, found.position);
                return NextMessage::Stalled;
            }
            found.bytes += inflated;
        }
        next
    }

    pub fn is_lost(&self, entry: IndexEntry) -> bool {
        self.pending_loads.is_lost(self.shard_state.message(entry))
    }

    /// The record of a message. If it is not in memory, the queue stalls until it is loaded.
    pub fn record(
        &mut self,
        queue: &mut QueueDispatch,
        position: Position,
        entry: IndexEntry,
    ) -> Option<&'a [u8]> {
        let message = self.shard_state.message(entry);
        let record = self.records.record(message);
        if record.is_none() && self.records.is_lost(message) {
            // The next step drops it, and the lost ones behind it.
            self.pending_loads.record_lost(message);
            if !self.pending_loads.must_wait() {
                self.read_ahead(position);
            }
            self.entries_left = 0;
        } else if record.is_none() && queue.stall.is_none() {
            self.stall(queue, StallReason::Record(message), position);
            if queue.stall != Some(StallReason::Turn) {
                let size = entry.size();
                self.awaited.insert(self.id, position, message, size);
            }
        }
        record
    }
}

/// The next position for a browser. Messages that arrived after it are not for it.
fn next_browsed(known: &QueueState, browser: &Consumer) -> Option<Position> {
    known.next_live_after(browser.scan.at(Band::FIRST), |position| {
        let next = browser.scan.skip(position);
        match browser.end.has_passed(next) {
            true => next,
            false => next.band().end(),
        }
    })
}

/// The group of a message; `None` if the record is undecodable.
#[inline(always)]
pub(super) fn message_group_of(entry: IndexEntry, bytes: &[u8]) -> Option<MessageGroup> {
    if !entry.flags().has(EntryFlags::MESSAGE_GROUP) {
        return None;
    }
    Record::decode(bytes).ok()?.envelope.message_group
}

/// Whether the group of a message allows its delivery to the requester.
#[inline(always)]
pub(super) fn is_available_to(
    queue: &mut QueueDispatch,
    requester: MessageRequester,
    group: Option<MessageGroup>,
    position: Position,
) -> bool {
    match (group, &mut queue.message_groups) {
        (Some(group), Some(groups)) => groups.is_available_to(requester, group, position),
        (None, _) | (Some(_), None) => true,
    }
}
