//! Applies log entries to the shard state, and reports the changes to dispatch.

use std::ops::Range;

use super::options::EnforcedOptions;
use super::{
    Fact, ForgottenEntry, HolderKey, IndexPages, PageOwner, SettleReason, ShardState,
    TransactionDecision,
};
use crate::band::Band;
use crate::bookmark::BookmarkOwner;
use crate::command_batch::{Destination, MessageHead};
use crate::counters::StoredCounters;
use crate::id::{
    ConsumerGroupId, Durability, Index, Millis, PartitionId, Position, QueueId, ShardId,
};
use crate::index_entry::{EntryFlags, IndexEntry};
use crate::topology::{BindingTargetName, TopologyFact};
use crate::work::cost;

/// The queues and partitions that a log entry changed.
#[derive(Debug, Default)]
pub struct AppliedChanges {
    pub queues: Vec<QueueId>,
    pub partitions: Vec<PartitionId>,
    /// The position of each message of the log entry in its first partition, with its slot.
    pub placed: Vec<(u16, PartitionId, Position)>,
    pub settled: Vec<SettledRange>,
    pub returned: Vec<(QueueId, Position)>,
    /// Deleted queues, with the messages that were ever stored in them.
    pub removed: Vec<(QueueId, StoredCounters)>,
    /// Queues that were created or got other options.
    pub configured: Vec<QueueId>,
    /// The number of messages whose queue or partition was deleted.
    pub deleted: u64,
    /// The number of messages that retention removed.
    pub trimmed: u64,
    pub forgotten: Vec<ForgottenEntry>,
}

/// A settled range, and how many live positions it contained.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledRange {
    pub queue: QueueId,
    pub range: Range<Position>,
    pub reason: SettleReason,
    pub count: u64,
}

impl AppliedChanges {
    /// The work of applying the entry, which had this many messages.
    pub(crate) fn cost(&self, messages: usize) -> u64 {
        let stored = messages as u64 * cost::DESTINATION;
        let changed = self.queues.len() as u64 * cost::CHANGED_QUEUE;
        stored.max(changed) + self.settled.len() as u64 * cost::DESTINATION
    }

    fn touch(&mut self, queue: QueueId) {
        if self.queues.last() != Some(&queue) {
            self.queues.push(queue);
        }
    }

    fn partition_grown(&mut self, slot: u16, partition: PartitionId, position: Position) {
        self.placed.push((slot, partition, position));
        if self.partitions.last() != Some(&partition) {
            self.partitions.push(partition);
        }
    }
}

impl ShardState {
    /// Applies one log entry. Entries must be applied in the order of their index, each once.
    pub fn apply(
        &mut self,
        index: Index,
        time: Millis,
        heads: &[MessageHead],
        facts: &[Fact],
    ) -> AppliedChanges {
        assert!(
            index > self.applied,
            "log entry {index} after {}",
            self.applied
        );
        self.applied = index;
        self.time = self.time.max(time);
        let mut applied = AppliedChanges::default();
        // Some facts must be applied before the messages of this entry are stored: the creation of
        // their queue, a jump of offsets, and the decision on earlier parts of their transaction.
        let mut prepared = None;
        let mut again = Vec::new();
        for fact in facts {
            match fact {
                Fact::Forwarded {
                    source,
                    target,
                    sequence,
                    slots,
                } => {
                    let again_until = self.forward((*source, *target), *sequence, slots.clone());
                    again.push(slots.start..again_until);
                }
                Fact::Topology(fact @ TopologyFact::QueueSet { .. }) => {
                    self.apply_topology(fact, &mut applied);
                }
                Fact::Decided {
                    transaction,
                    decision,
                } => {
                    self.decide(*transaction, *decision, &mut applied);
                }
                Fact::Prepared { transaction } => prepared = Some(*transaction),
                Fact::Worker(fact) => self.workers.apply(index, fact),
                Fact::Offsets(fact) => self.apply_offsets(fact),
                Fact::Settled { .. }
                | Fact::Returned { .. }
                | Fact::Annotated { .. }
                | Fact::Marked { .. }
                | Fact::Fired { .. }
                | Fact::Rescheduled { .. }
                | Fact::Trimmed { .. }
                | Fact::Started { .. }
                | Fact::NamedPartition(_)
                | Fact::Recalled(_)
                | Fact::KeysKept { .. }
                | Fact::Cursor { .. }
                | Fact::Lease { .. }
                | Fact::Producer { .. }
                | Fact::Bookmark(_)
                | Fact::QueueBookmarks(_)
                | Fact::Retained(_)
                | Fact::QueueHistory(_)
                | Fact::Branched { .. }
                | Fact::Finished { .. }
                | Fact::Topology(_) => {}
            }
        }
        if heads.iter().any(|head| head.summary.is_extended) {
            self.last_extended = index;
        }
        let is_again = |slot: &u16| again.iter().any(|slots: &Range<u16>| slots.contains(slot));
        let fresh = (0..).zip(heads).filter(|(slot, _)| !is_again(slot));
        match prepared {
            Some(transaction) => {
                let held = self.prepared.entry(transaction).or_default();
                held.extend(fresh.map(|(slot, head)| (index, slot, head.clone())));
            }
            None => {
                for (slot, head) in fresh {
                    self.store(index, self.time, slot, head, &mut applied);
                }
            }
        }
        for fact in facts {
            self.apply_fact(fact, &mut applied);
        }
        if !applied.partitions.is_empty() {
            self.store_times.stored(index, self.time);
        }
        self.timers.drop_emptied();
        if !self.recalls.is_empty() {
            self.recalls.drop_ended(&self.timers, self.time);
        }
        applied
    }

    /// Updates the last sequence number of forwarded messages. Returns the end of the slots whose
    /// messages are duplicates.
    fn forward(&mut self, pair: (ShardId, ShardId), sequence: u64, slots: Range<u16>) -> u16 {
        let last = self.forwarded.entry(pair).or_insert(0);
        let count = u64::from(slots.end - slots.start);
        let again = last.saturating_add(1).saturating_sub(sequence).min(count);
        *last = (*last).max(sequence.saturating_add(count).saturating_sub(1));
        slots.start + again as u16
    }

    pub(super) fn store(
        &mut self,
        index: Index,
        time: Millis,
        slot: u16,
        head: &MessageHead,
        applied: &mut AppliedChanges,
    ) {
        if !self.placements.expected.is_empty() {
            self.note_placement(index, slot, head);
        }
        self.store_keys(head, time, &mut applied.forgotten);
        let summary = head.summary;
        for destination in head.destinations.as_slice() {
            match *destination {
                Destination::Queue(id) => {
                    // The queue was deleted after the message was routed.
                    let Some(queue) = self.queues.get_mut(&id) else {
                        applied.deleted += 1;
                        continue;
                    };
                    if queue.store(id, (index, slot), head, time) {
                        self.expiring.insert(id);
                    }
                    // The entry with its acknowledgement may be lost.
                    if summary.is_omitted {
                        let end = queue.next_position(queue.band_of(head));
                        queue.settle(Position(end.0 - 1)..end, &mut self.freed);
                    }
                    if queue.is_stream() {
                        self.store_times.stored(self.applied, time);
                    }
                    applied.touch(id);
                }
                Destination::Partition(id) => {
                    let entry =
                        IndexEntry::new(index, slot, summary.flags, head.size, summary.tag_hash);
                    self.begin_partition(id);
                    let partition = self.partitions.get_or_default(id);
                    let position = partition.pages.push(entry, time);
                    partition.stored.count(head.size);
                    applied.partition_grown(slot, id, position);
                }
                Destination::Timer(due) => {
                    let entry = IndexEntry::new(index, slot, summary.flags, head.size, 0);
                    self.timers.schedule(due, entry, time);
                    if summary.flags.has(EntryFlags::HELD) {
                        self.held.add(HolderKey(summary.tag_hash));
                    }
                }
            }
        }
    }

    pub(super) fn apply_fact(&mut self, fact: &Fact, applied: &mut AppliedChanges) {
        match fact {
            Fact::Settled {
                queue,
                range,
                reason,
            } => {
                let Some(state) = self.queues.get_mut(queue) else {
                    return;
                };
                let count = state.settle(range.clone(), &mut self.freed);
                if *reason == SettleReason::Dropped && state.is_stream() {
                    applied.trimmed += count;
                }
                self.keys.settled(*queue, range.clone());
                self.annotations.remove_range(*queue, range);
                let fate = match *reason {
                    SettleReason::Dropped if state.length_limits().is_some() => {
                        SettleReason::Expired
                    }
                    other => other,
                };
                self.ledgers.settled(*queue, fate, count);
                if state.message_count() == 0 && !self.expiring.is_empty() {
                    state.backlog_expiry = None;
                    self.expiring.remove(queue);
                }
                if state.is_stream() {
                    self.measure_front(PageOwner::Queue(*queue, Band::FIRST));
                }
                let (queue, range, reason) = (*queue, range.clone(), *reason);
                applied.settled.push(SettledRange {
                    queue,
                    range,
                    reason,
                    count,
                });
            }
            Fact::Returned {
                queue,
                position,
                counts,
                wait,
            } => {
                let Some(state) = self.queues.get_mut(queue) else {
                    return;
                };
                let retry = wait.map(|wait| wait.after(self.time));
                if state.count_releases(*position, *counts, retry) {
                    applied.returned.push((*queue, *position));
                }
            }
            Fact::Annotated {
                queue,
                position,
                annotations,
            } => {
                if self.queue(*queue).is_some_and(|it| it.is_live(*position)) {
                    self.annotations
                        .insert(*queue, *position, annotations.clone());
                }
            }
            Fact::Marked { queue, positions } => {
                let Some(state) = self.queues.get_mut(queue) else {
                    return;
                };
                state.mark(positions.clone());
                applied.touch(*queue);
            }
            Fact::Fired {
                bucket,
                range,
                holder,
            } => {
                let fired = self.timers.fired(*bucket, range.clone(), &mut self.freed);
                if let Some(holder) = holder {
                    self.held.release(*holder, fired);
                }
            }
            Fact::Rescheduled {
                bucket,
                first,
                entries,
            } => {
                self.timers
                    .reschedule(*bucket, *first, entries, &mut self.freed);
            }
            Fact::Branched {
                transaction,
                branch,
            } => {
                self.prepared.entry(*transaction).or_default();
                self.branches.insert(*transaction, (**branch).clone());
            }
            Fact::Finished { transaction } => {
                self.decided.remove(transaction);
            }
            Fact::Recalled(mark) => self.recalls.insert(*mark),
            Fact::KeysKept { queue, count } => self.keys.keep_newest(*queue, *count),
            Fact::Worker(_) => {}
            Fact::Trimmed { partition, below } => {
                let Some(state) = self.partitions.get_mut(partition) else {
                    return;
                };
                let below = (*below).min(state.pages.next());
                applied.trimmed += state
                    .pages
                    .settle_range(state.first..below, &mut self.freed);
                state.first = state.first.max(below);
                self.trim_leases(*partition, below);
                self.measure_front(PageOwner::Partition(*partition));
            }
            Fact::Started { partition, at } => {
                let state = self.partitions.get_or_default(*partition);
                if *at > state.pages.next() {
                    applied.trimmed += state.pages.settle_range(state.first..*at, &mut self.freed);
                    (state.pages, state.first) = (IndexPages::starting_at(*at), *at);
                    self.trim_leases(*partition, *at);
                }
            }
            Fact::NamedPartition(fact) => self.apply_named(fact, applied),
            Fact::Cursor { partition, .. } | Fact::Lease { partition, .. }
                if self.is_removed(*partition) => {}
            Fact::Cursor {
                group,
                partition,
                offset,
            } => {
                self.cursors.insert((*partition, *group), *offset);
                self.leases.remove(&(*partition, *group));
            }
            Fact::Lease {
                group,
                partition,
                change,
            } => self.change_leases((*partition, *group), change),
            Fact::Producer { name, sequence } => {
                if let Some(forgotten) = self.producers.stored(name, *sequence, self.time) {
                    applied.forgotten.push(forgotten);
                }
            }
            Fact::Bookmark(change) => self.bookmarks.apply(change),
            Fact::QueueBookmarks(change) => {
                if self.queues.contains_key(&change.queue) {
                    self.queue_bookmarks.apply(change);
                }
            }
            Fact::Retained(retained) => self.retained.apply(retained),
            Fact::QueueHistory(fact) => self.apply_history(fact),
            // Already applied, before the messages of the entry were stored.
            Fact::Prepared { .. }
            | Fact::Offsets(_)
            | Fact::Decided { .. }
            | Fact::Forwarded { .. }
            | Fact::Topology(TopologyFact::QueueSet { .. }) => {}
            Fact::Topology(fact) => self.apply_topology(fact, applied),
        }
    }

    /// Stores the prepared messages with the time of the decision, or discards them.
    pub(super) fn decide(
        &mut self,
        transaction: u64,
        decision: TransactionDecision,
        applied: &mut AppliedChanges,
    ) {
        self.decided.insert(transaction, decision);
        (applied.forgotten).extend(self.branches.decide(transaction, decision, self.time));
        let held = self.prepared.remove(&transaction).unwrap_or_default();
        match decision {
            TransactionDecision::Commit => {
                let time = self.time;
                for (index, slot, head) in held {
                    self.store(index, time, slot, &head, applied);
                }
                // These messages are in other log entries, so their slots mean nothing to the
                // caller.
                applied.placed.clear();
            }
            TransactionDecision::Abort => {}
        }
    }

    /// Applies the parts of a topology change that concern queues and partitions of this shard.
    pub fn apply_topology(&mut self, fact: &TopologyFact, applied: &mut AppliedChanges) {
        match fact {
            TopologyFact::QueueSet { id, spec } => {
                if self.owns_queue(*id) {
                    let queue = self.queues.get_or_default(*id);
                    let before = std::mem::replace(&mut queue.options, EnforcedOptions::of(spec));
                    if queue.is_stream()
                        && self.streams.insert(*id)
                        && let Some(pages) = queue.pages.get_mut(Band::FIRST)
                    {
                        pages.skip_to(self.offset_floor);
                    }
                    (self.keys).configure(*id, spec.enforced_options().deduplication.as_ref());
                    self.follow_intake(*id, spec, &before);
                    self.configure_history(*id);
                    applied.configured.push(*id);
                }
            }
            TopologyFact::QueueRemoved { id } => {
                if let Some(queue) = self.queues.remove(id) {
                    self.expiring.remove(id);
                    self.streams.remove(id);
                    self.workers.remove_queue(*id);
                    self.keys.configure(*id, None);
                    self.queue_bookmarks.remove_queue(*id);
                    self.configure_history(*id);
                    self.annotations
                        .remove_range(*id, &(Position(0)..Position(u64::MAX)));
                    let pages = queue.pages.iter().flat_map(|(_, pages)| pages.slots());
                    self.freed.extend(pages);
                    applied.removed.push((*id, queue.stored()));
                    if let Some(ledger) = self.ledgers.release(*id) {
                        ledger.deleted += queue.message_count();
                    }
                    if !queue.is_history() {
                        applied.deleted += queue.message_count();
                    }
                }
            }
            // A volatile address has no partitions.
            TopologyFact::AddressRemoved {
                id: _,
                durability: Durability::Volatile,
            } => {}
            TopologyFact::AddressRemoved {
                id,
                durability: Durability::Durable,
            } => {
                let first = PartitionId {
                    address: *id,
                    number: 0,
                };
                let last = PartitionId {
                    address: *id,
                    number: u32::MAX,
                };
                let gone: Vec<_> = self
                    .partitions
                    .range(first..=last)
                    .map(|(p, _)| *p)
                    .collect();
                for partition in gone {
                    let state = self.partitions.remove(&partition).expect("found above");
                    self.freed.extend(state.pages.slots());
                    applied.deleted += state.pages.live();
                }
                self.names.remove_address(*id);
                let cursors = (first, ConsumerGroupId(0))..=(last, ConsumerGroupId(u64::MAX));
                while let Some((&cursor, _)) = self.cursors.range(cursors.clone()).next() {
                    self.cursors.remove(&cursor);
                    self.leases.remove(&cursor);
                }
            }
            TopologyFact::GroupRemoved { id } => {
                self.cursors.retain(|(_, group), _| group != id);
                self.leases.retain(|(_, group), _| group != id);
            }
            TopologyFact::ComponentParameterRemoved {
                namespace,
                component,
                name,
            } => {
                let owner = BookmarkOwner {
                    namespace: *namespace,
                    component: component.clone(),
                    name: name.clone(),
                };
                self.bookmarks.remove(&owner);
                self.ledgers.remove(&owner);
            }
            TopologyFact::ComponentParameterSet {
                namespace,
                parameter,
            } => {
                if matches!(parameter.intake, Some(BindingTargetName::Queue(_))) {
                    self.open_ledger(&parameter.as_owner(*namespace));
                }
            }
            TopologyFact::NamespaceClosed { id } => {
                self.bookmarks.remove_namespace(*id);
                self.ledgers.remove_namespace(*id);
            }
            TopologyFact::AddressSet { .. }
            | TopologyFact::Bound { .. }
            | TopologyFact::Unbound { .. }
            | TopologyFact::GroupSet { .. }
            | TopologyFact::UserSet(_)
            | TopologyFact::UserRemoved { .. }
            | TopologyFact::NamespaceSet { .. }
            | TopologyFact::NamespaceRemoved { .. }
            | TopologyFact::PolicySet(_)
            | TopologyFact::PolicyRemoved { .. }
            | TopologyFact::PermissionSet(_)
            | TopologyFact::PermissionRemoved { .. }
            | TopologyFact::TopicPermissionSet(_)
            | TopologyFact::TopicPermissionRemoved { .. }
            | TopologyFact::SharedSettingsSet(_)
            | TopologyFact::ParameterSet { .. }
            | TopologyFact::ParameterRemoved { .. } => {}
        }
    }

    fn owns_queue(&self, queue: QueueId) -> bool {
        queue.durability() == self.shard.durability()
    }
}
