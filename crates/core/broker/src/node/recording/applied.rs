//! Records what a log entry does to messages when it is applied.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::drops::DropReason;
use crate::id::{
    AddressId, ConsumerGroupId, Index, MessageRef, Millis, PartitionId, Position, QueueId, ShardId,
};
use crate::node::Node;
use crate::per_shard::PerShard;
use crate::shard_state::{Fact, LeaseChange, Placement, SettleReason, TransactionDecision};
use crate::timeline::{
    GroupOutcome, PlaceKey, PlaceState, PlaceStore, RepublishCause, StepKind, StepOutcome,
    StepPlace, Timeline, TimelineId,
};
use crate::topology::TopologyFact;

/// The cursors of one log entry add at most this many steps. A group can move its cursor back and forth.
const CONSUMED_MAX: usize = 8192;

const ALL_POSITIONS: Range<Position> = Position(0)..Position(u64::MAX);

impl Node {
    /// Call it for every applied change, also while the recorder is off.
    pub(in crate::node) fn record_topology(&mut self, fact: &TopologyFact, now: Millis) {
        let was_on = self.recorder.is_on();
        let upcoming = PerShard::new(|shard| self.shards[shard].upcoming());
        self.recorder.topology_changed(fact, upcoming, now);
        if was_on && !self.recorder.is_on() {
            for shard in self.shards.values_mut() {
                shard.state.placements = Default::default();
            }
        }
        match fact {
            _ if self.recorder.tracked.places.is_empty() => {}
            TopologyFact::QueueRemoved { id } => {
                let keys = keys_of(PlaceStore::Queue(*id), &ALL_POSITIONS);
                self.note_gone(keys, DropReason::Deleted);
            }
            TopologyFact::AddressRemoved { id, .. } => {
                let first = |address| {
                    let partition = PartitionId { address, number: 0 };
                    (PlaceStore::Partition(partition), Position(0))
                };
                self.note_gone(first(*id)..first(AddressId(id.0 + 1)), DropReason::Deleted);
            }
            _ => {}
        }
    }

    /// Call it before the entry is applied.
    #[inline(never)]
    pub(in crate::node) fn record_facts(&mut self, index: Option<Index>, facts: &[Fact]) {
        let (mut cursors, mut budget) = (BTreeMap::new(), CONSUMED_MAX);
        for fact in facts {
            match fact {
                Fact::Prepared { transaction } => self.note_held(*transaction, index),
                Fact::Branched { transaction, .. } => {
                    let held = self.recorder.tracked.prepared.get(transaction).cloned();
                    self.note_each(&held.unwrap_or_default(), &StepKind::Prepared);
                }
                Fact::Decided {
                    transaction,
                    decision,
                } => self.note_decided(*transaction, *decision),
                _ if self.recorder.tracked.places.is_empty() => {}
                Fact::Settled {
                    queue,
                    range,
                    reason,
                } => self.note_settled(*queue, range, *reason),
                Fact::Trimmed {
                    partition,
                    below: end,
                }
                | Fact::Started { partition, at: end } => {
                    let keys = keys_of(PlaceStore::Partition(*partition), &(Position(0)..*end));
                    self.note_gone(keys, DropReason::Retention);
                }
                Fact::Cursor {
                    group,
                    partition,
                    offset,
                } => {
                    let state = &self.shards[ShardId::LOG].state;
                    let from = cursors.insert((*group, *partition), *offset);
                    let from = from.or_else(|| state.cursor(*group, *partition));
                    self.note_consumed((*group, *partition), from, *offset, &mut budget);
                }
                Fact::Lease {
                    group,
                    partition,
                    change: LeaseChange::Ended(range),
                } => {
                    self.note_consumed(
                        (*group, *partition),
                        Some(range.start),
                        range.end,
                        &mut budget,
                    );
                }
                _ => {}
            }
        }
    }

    /// The records of this entry wait for the decision on their transaction.
    fn note_held(&mut self, transaction: u64, index: Option<Index>) {
        let Some(index) = index else { return };
        let first = |index| MessageRef::new(ShardId::LOG, index, 0);
        let expected = &self.shards[ShardId::LOG].state.placements.expected;
        for (record, _) in expected.range(first(index)..first(index.next())) {
            let held = self.recorder.tracked.prepared.entry(transaction);
            held.or_default().push(*record);
        }
    }

    fn note_decided(&mut self, transaction: u64, decision: TransactionDecision) {
        let held = self.recorder.tracked.prepared.remove(&transaction);
        if let (Some(held), TransactionDecision::Abort) = (held, decision) {
            self.note_each(&held, &StepKind::RolledBack);
            let expected = &mut self.shards[ShardId::LOG].state.placements.expected;
            for record in &held {
                expected.remove(record);
            }
        }
    }

    fn note_each(&mut self, records: &[MessageRef], step: &StepKind) {
        for record in records {
            if let Some(id) = self.recorder.timeline_of(*record) {
                self.recorder.note(id, step.clone());
            }
        }
    }

    fn note_settled(&mut self, queue: QueueId, range: &Range<Position>, reason: SettleReason) {
        let keys = keys_of(PlaceStore::Queue(queue), range);
        let reason = match reason {
            SettleReason::Accepted => return self.note_accepted(keys),
            SettleReason::Purged => DropReason::Purged,
            // Without a dead-letter target, no removal precedes these.
            SettleReason::Dropped => match self.shard(queue).state.queue(queue) {
                Some(known) if known.is_stream() => DropReason::Retention,
                Some(known) if known.length_limits().is_some() => DropReason::LengthLimit,
                Some(_) | None => DropReason::Damaged,
            },
            // Their removals have told why.
            SettleReason::Rejected
            | SettleReason::Expired
            | SettleReason::Moved
            | SettleReason::InTransit => {
                for key in Vec::from_iter(self.recorder.tracked.places.between(keys)) {
                    self.recorder.untrack(key);
                }
                return;
            }
        };
        self.note_gone(keys, reason);
    }

    /// Notes the messages that no command has accepted: their delivery or a branch did.
    fn note_accepted(&mut self, keys: Range<PlaceKey>) {
        for key in Vec::from_iter(self.recorder.tracked.places.between(keys)) {
            let left = self.recorder.untrack(key);
            if let Some(left) = left.filter(|it| it.state != PlaceState::Leaving) {
                let step = StepKind::Settled {
                    place: left.named(key),
                    outcome: StepOutcome::Acknowledged,
                };
                (self.recorder).note_since(left.timeline, left.since, left.client, step);
            }
        }
    }

    fn note_gone(&mut self, keys: Range<PlaceKey>, reason: DropReason) {
        for key in Vec::from_iter(self.recorder.tracked.places.between(keys)) {
            let left = self.recorder.untrack(key);
            if let Some(left) = left.filter(|it| it.state != PlaceState::Leaving) {
                let place = Some(left.named(key));
                (self.recorder).note(left.timeline, StepKind::Dropped { place, reason });
            }
        }
    }

    /// The first cursor of a group has no `from`. It may skip messages, so only those count that were read.
    fn note_consumed(
        &mut self,
        (group, partition): (ConsumerGroupId, PartitionId),
        from: Option<Position>,
        end: Position,
        budget: &mut usize,
    ) {
        let positions = from.unwrap_or_default()..end;
        let keys = keys_of(PlaceStore::Partition(partition), &positions);
        let keys = Vec::from_iter(self.recorder.tracked.places.between(keys).take(*budget));
        *budget -= keys.len();
        let Some(group) = keys.first().and_then(|_| self.visible.group_by_id(group)) else {
            return;
        };
        for key in keys {
            let place = self.recorder.tracked.places.find(key);
            if let Some(place) = place.filter(|it| from.is_some() || it.client.is_some()) {
                let (named, group) = (place.named(key), Arc::clone(&group.spec.name));
                let timeline = self.recorder.timeline(place.timeline);
                let outcome = timeline.map(|it| group_outcome(it, &named, &group));
                let step = StepKind::Consumed {
                    place: named,
                    group,
                    outcome: outcome.unwrap_or(GroupOutcome::Consumed),
                };
                (self.recorder).note_since(place.timeline, place.since, None, step);
            }
        }
    }

    /// Call it after an entry of the shard is applied.
    #[inline(never)]
    pub(in crate::node) fn record_stored(&mut self, shard: ShardId) {
        for (record, placement) in std::mem::take(&mut self.shards[shard].state.placements.stored) {
            for (at, id) in Vec::from_iter(self.recorder.timelines_in(record, 0..u16::MAX)) {
                self.note_placed(id, (record, at), &placement);
            }
        }
    }

    fn note_placed(&mut self, id: TimelineId, (record, at): (MessageRef, u16), placed: &Placement) {
        let offset = u64::from(at - placed.first);
        let (mut places, mut lost) = (Vec::new(), Vec::new());
        for place in &placed.places {
            let exists = match place.store {
                PlaceStore::Queue(id) => self.shard(id).state.queue(id).is_some(),
                PlaceStore::Partition(id) => self.visible.address_by_id(id.address).is_some(),
            };
            let place = StepPlace {
                position: place.position.map(|first| Position(first.0 + offset)),
                ..place.clone()
            };
            match exists {
                true => places.push(place),
                false => lost.push(place),
            }
        }
        let recorder = &mut self.recorder;
        for place in &places {
            recorder.track(id, place, recorder.now);
        }
        if !places.is_empty() || lost.is_empty() {
            let step = StepKind::Stored {
                message: record.name_at(at),
                places: places.into(),
                total: placed.total - lost.len() as u32,
            };
            recorder.note_stored(id, step);
        }
        for place in lost {
            let (place, reason) = (Some(place), DropReason::Deleted);
            recorder.note(id, StepKind::Dropped { place, reason });
        }
    }
}

/// What the earlier steps tell about a group that is done with the message in this place.
fn group_outcome(timeline: &Timeline, place: &StepPlace, group: &str) -> GroupOutcome {
    let mut steps = timeline.steps.iter().map(|step| &step.kind);
    if !steps.any(|step| matches!(step, StepKind::Delivered { place: from, .. } if from == place)) {
        return match timeline.late.is_none() && timeline.omitted_steps == 0 {
            true => GroupOutcome::Skipped,
            false => GroupOutcome::Consumed,
        };
    }
    // The addresses of a group's retries and dead letters end with its name.
    let is_own = |address: &str| {
        address
            .strip_suffix(group)
            .is_some_and(|it| it.ends_with('%'))
    };
    let is_sent_back = steps.any(|step| {
        matches!(step, StepKind::Republished { cause: RepublishCause::Retried, address, .. } if is_own(address))
    });
    match is_sent_back {
        true => GroupOutcome::SentBack,
        false => GroupOutcome::Consumed,
    }
}

fn keys_of(store: PlaceStore, positions: &Range<Position>) -> Range<PlaceKey> {
    (store, positions.start)..(store, positions.end)
}
