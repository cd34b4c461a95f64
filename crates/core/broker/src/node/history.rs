//! Copies the latest messages of an address to each new binding, oldest first. The client gets the
//! answer to its bind when they are stored.
//!
//! Caveat: a message that was routed before the binding was visible, but is stored after the copies
//! were made, reaches only later bindings.

use std::collections::VecDeque;

use super::Node;
use crate::band::Band;
use crate::dispatch::{RECORDS_MAX, missing_records};
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Effects, Records};
use crate::id::{BindingId, MessageRef, Millis, Position, QueueId, SessionId, Token};
use crate::record::Record;
use crate::shard_state::EntryLookup;
use crate::topology::{BindingTarget, TopologyAnswer};

/// New bindings that wait for their copies, in the order of the commands.
#[derive(Debug, Default)]
pub(super) struct HistoryCopies {
    copies: VecDeque<HistoryCopy>,
    /// The record that is to be copied next, if it was requested.
    pub awaited: Option<MessageRef>,
}

#[derive(Debug)]
struct HistoryCopy {
    requester: Option<(SessionId, Token)>,
    answer: TopologyAnswer,
    binding: BindingId,
    history: QueueId,
    /// The positions to copy; known when the binding is applied.
    range: Option<(Position, Position)>,
}

/// The next step of a copy.
enum HistoryStep {
    /// The page with the next message must be loaded.
    Loading,
    Message(Position, MessageRef),
    Done,
}

impl Node {
    /// Starts to copy the history if a command created a binding with one. Returns whether the command
    /// is answered later.
    pub(super) fn copy_history(
        &mut self,
        requester: Option<(SessionId, Token)>,
        answer: TopologyAnswer,
    ) -> bool {
        let TopologyAnswer::Bound { id, created: true } = answer else {
            return false;
        };
        let source = self.planned.binding(id).map(|binding| binding.spec.source);
        let source = source.and_then(|source| self.planned.address_by_id(source));
        let Some(history) = source.and_then(|source| source.spec.history_queue) else {
            return false;
        };
        self.history_copies.copies.push_back(HistoryCopy {
            requester,
            answer,
            binding: id,
            history,
            range: None,
        });
        true
    }

    /// Copies messages for applied bindings, as long as their records are in memory.
    pub(super) fn copy_histories(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        while !self.republisher.is_full()
            && let Some(mut copy) = self.history_copies.copies.pop_front()
        {
            let target = self.visible.binding(copy.binding);
            let target = target.map(|binding| binding.spec.target);
            let is_pending = target.is_none() && self.planned.binding(copy.binding).is_some();
            if is_pending || !self.copy_some(&mut copy, target, now, records, effects) {
                self.history_copies.copies.push_front(copy);
                return;
            }
            self.history_copies.awaited = None;
            if let Some((session, token)) = copy.requester {
                let answer = CommandAnswer::Topology(copy.answer);
                self.republisher.answer(session, token, answer);
            }
        }
    }

    /// Returns whether all messages are copied. `target` is `None` if the binding was deleted.
    fn copy_some(
        &mut self,
        copy: &mut HistoryCopy,
        target: Option<BindingTarget>,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> bool {
        let Some(target) = target else { return true };
        while !self.republisher.is_full() {
            match self.next_of_history(copy, now, effects) {
                HistoryStep::Done => return true,
                HistoryStep::Loading => return false,
                HistoryStep::Message(position, message) => {
                    let is_lost = self.shard(copy.history).dispatch.is_record_lost(message);
                    if !is_lost {
                        let Some(bytes) = records.record(message) else {
                            self.history_copies.awaited = Some(message);
                            self.load_history(copy.history, position, now, records, effects);
                            return false;
                        };
                        self.republisher.original = Some(message);
                        if let Ok(record) = Record::decode(bytes) {
                            self.copy_to(target, copy.history, &record, now, records);
                        }
                    }
                    copy.range = copy.range.map(|(_, end)| (position.next(), end));
                }
            }
        }
        false
    }

    fn next_of_history(
        &mut self,
        copy: &mut HistoryCopy,
        now: Millis,
        effects: &mut Effects,
    ) -> HistoryStep {
        let queue = self.visible.queue_by_id(copy.history);
        let max = queue.and_then(|queue| queue.spec.options.messages_max);
        let state = &self.shards[copy.history.shard()].state;
        let Some(history) = state.queue(copy.history) else {
            return HistoryStep::Done;
        };
        // Older messages may not be dropped yet.
        let (from, end) = *copy.range.get_or_insert_with(|| {
            let end = history.next_position(Band::FIRST);
            (Position(end.0.saturating_sub(max.unwrap_or(0))), end)
        });
        let next = history.next_live(from).filter(|position| *position < end);
        let Some(position) = next else {
            return HistoryStep::Done;
        };
        match history.entry(position) {
            EntryLookup::Entry(entry) => {
                let shard = copy.history.shard();
                let message = MessageRef::new(shard, entry.index(), entry.slot());
                HistoryStep::Message(position, message)
            }
            EntryLookup::Spilled(slot) => {
                self.pending_loads.request_page(slot, now, effects);
                HistoryStep::Loading
            }
            EntryLookup::Absent => unreachable!("found live"),
        }
    }

    /// Requests the record of a message and of some that follow.
    fn load_history(
        &mut self,
        history: QueueId,
        from: Position,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let shard = history.shard();
        let Some(queue) = self.shards[shard].state.queue(history) else {
            return;
        };
        let positions = (from.0..).take(RECORDS_MAX);
        let next = positions.filter_map(|number| match queue.entry(Position(number)) {
            EntryLookup::Entry(entry) => Some((entry.message(shard), entry.size())),
            EntryLookup::Spilled(_) | EntryLookup::Absent => None,
        });
        let missing = missing_records(next, records);
        self.pending_loads.request_records(missing, now, effects);
    }

    fn copy_to(
        &mut self,
        target: BindingTarget,
        history: QueueId,
        record: &Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) {
        let mut envelope = record.envelope.clone();
        envelope.received = now;
        let mut targets = match target {
            BindingTarget::Queue(id) => self.route_to(id, &envelope, record.native, records),
            BindingTarget::Address(id) => match self.planned.address_by_id(id).cloned() {
                Some(address) => self.route_from(&address, &envelope, record.native, records),
                None => return,
            },
        };
        let destinations = &mut targets.destinations;
        self.admit_republished(&envelope, record.native, destinations, DropReason::Refused);
        self.store_republished(
            history.shard(),
            &envelope,
            record.native,
            targets,
            None,
            records,
        );
    }
}
