//! Finds the index entries that settlements add to [histories](crate::queue_history).
//!
//! The page of a delivered message can leave the memory before the message is settled, and a settlement never waits
//! for a page. So each delivery from a queue with a history keeps its entry here.
//!
//! Caveat: a message that this lead has neither delivered nor found in a prepared branch is not kept if it is settled
//! while its page is on disk.

use std::ops::Range;

use super::Dispatch;
use super::delivery_step::DeliveryStep;
use super::queue::QueueDispatch;
use crate::event::{Effects, PageSlot};
use crate::id::{Millis, Position, QueueId};
use crate::index_entry::IndexEntry;
use crate::record::Record;
use crate::shard_state::{EntryLookup, Fact, QueueHistoryFact, SettleReason, ShardState};

impl DeliveryStep<'_> {
    #[inline(never)]
    pub fn remember_for_history(
        &self,
        queue: &mut QueueDispatch,
        position: Position,
        entry: IndexEntry,
    ) {
        let mark = match self.shard_state.replays().is_empty() {
            true => None,
            false => {
                (self.records.record(self.shard_state.message(entry))).and_then(Record::replay_mark)
            }
        };
        let is_new = mark.is_none_or(|mark| mark.source != self.id);
        let entries = queue.history_entries.get_or_insert_default();
        entries.insert(position, is_new.then_some(entry));
    }
}

impl QueueDispatch {
    /// These positions are settled.
    pub fn forget_history_entries(&mut self, range: &Range<Position>) {
        let Some(entries) = &mut self.history_entries else {
            return;
        };
        if range.end.0 - range.start.0 <= entries.len() as u64 {
            (range.start.0..range.end.0).for_each(|at| _ = entries.remove(&Position(at)));
        } else {
            entries.retain(|position, _| !range.contains(position));
        }
    }
}

impl Dispatch {
    /// Adds a fact for the messages that these facts settle in queues with a history.
    pub fn add_history_facts(&self, facts: &mut Vec<Fact>, shard_state: &ShardState) {
        let mut kept: Vec<(QueueId, Vec<IndexEntry>)> = Vec::new();
        for fact in facts.iter() {
            let Fact::Settled {
                queue,
                range,
                reason: reason @ (SettleReason::Accepted | SettleReason::Rejected),
            } = fact
            else {
                continue;
            };
            let known = shard_state.queue(*queue);
            let Some(known) = known.filter(|known| known.keeps_history()) else {
                continue;
            };
            let state = self.queues.get(queue);
            let delivered = state.and_then(|state| state.history_entries.as_deref());
            let entry = |position| match delivered.and_then(|all| all.get(&position)) {
                Some(entry) => *entry,
                None => match known.entry(position) {
                    EntryLookup::Entry(entry) => Some(entry),
                    EntryLookup::Spilled(_) | EntryLookup::Absent => None,
                },
            };
            let entries = (range.start.0..range.end.0).map(Position).filter_map(entry);
            let entries = entries.map(|it| it.for_history(*reason == SettleReason::Rejected));
            match kept.last_mut() {
                Some((last, earlier)) if last == queue => earlier.extend(entries),
                Some(_) | None => kept.push((*queue, entries.collect())),
            }
        }
        kept.retain(|(_, entries)| !entries.is_empty());
        let fact = |(queue, entries)| Fact::from(QueueHistoryFact::Kept { queue, entries });
        facts.extend(kept.into_iter().map(fact));
    }

    pub fn history_shed(&mut self, queue: QueueId, messages: u64, shard_state: &ShardState) {
        if let Some((state, _)) = Self::queue(&mut self.queues, queue, shard_state) {
            state.counters.history_shed += messages;
        }
    }

    /// For a message that is outstanding without a delivery from a queue with a history.
    pub(super) fn remember_outstanding(
        &mut self,
        queue: QueueId,
        position: Position,
        shard_state: &ShardState,
    ) {
        let Some((state, known)) = Self::queue(&mut self.queues, queue, shard_state) else {
            return;
        };
        match known.keeps_history().then(|| known.entry(position)) {
            Some(EntryLookup::Entry(entry)) => {
                let entries = state.history_entries.get_or_insert_default();
                entries.entry(position).or_insert(Some(entry));
            }
            Some(EntryLookup::Spilled(slot)) => {
                let unread = self.unread_history_entries.entry(slot).or_default();
                unread.push((queue, position));
            }
            Some(EntryLookup::Absent) | None => {}
        }
    }

    /// A queue has got other options. If they add a history, it gets the messages that consumers hold.
    pub(super) fn configure_history(&mut self, id: QueueId, shard_state: &ShardState) {
        let (Some(state), Some(known)) = (self.queues.get_mut(&id), shard_state.queue(id)) else {
            return;
        };
        if !known.keeps_history() {
            state.history_entries = None;
        } else if state.history_entries.is_none() {
            state.history_entries = Some(Box::default());
            for position in Vec::from_iter(state.outstanding.keys().copied()) {
                self.remember_outstanding(id, position, shard_state);
            }
        }
    }

    pub(super) fn request_history_entries(
        &mut self,
        shard_state: &ShardState,
        now: Millis,
        effects: &mut Effects,
    ) {
        // A page without live messages is not loaded again.
        let unread = &mut self.unread_history_entries;
        unread.retain(|slot, _| shard_state.page_owner(*slot).is_some());
        for slot in unread.keys() {
            self.pending_loads.request_page(*slot, now, effects);
        }
    }

    pub(super) fn history_entries_loaded(&mut self, slot: PageSlot, shard_state: &ShardState) {
        let unread = self.unread_history_entries.remove(&slot);
        for (queue, position) in unread.unwrap_or_default() {
            self.remember_outstanding(queue, position, shard_state);
        }
    }
}
