//! Reports about queues, partitions and cursors. They change nothing: unlike
//! [`Command::Status`](crate::command_batch::Command::Status), they are no use of a queue.

use std::collections::BTreeSet;

use super::Node;
use super::deduplication::MessageKeys;
use crate::counters::{
    CursorReport, DeadLetterCounters, MessageState, PartitionReport, QueueCounters, QueueHeads,
    QueueReport, QueueSizes,
};
use crate::drops::DropCounters;
use crate::event::{CommandAnswer, QueueStatus};
use crate::id::{
    AddressId, ConsumerGroupId, Millis, PartitionId, Position, QueueId, SessionId, ShardId,
};
use crate::properties::Properties;
use crate::shard_state::HolderKey;
use crate::unroutable::UnroutableDrops;

impl Node {
    /// `None` if the queue does not exist.
    pub fn queue_report(&self, queue: QueueId) -> Option<QueueReport> {
        let shard = &self.shards[queue.shard()];
        let mut report = shard.dispatch.queue_report(queue, &shard.state)?;
        report.status = self.with_waiting(queue, report.status);
        Some(report)
    }

    /// `None` if the queue does not exist.
    pub fn queue_heads(&self, queue: QueueId) -> Option<QueueHeads> {
        let shard = &self.shards[queue.shard()];
        shard.dispatch.queue_heads(queue, &shard.state)
    }

    /// The number of stored messages, and the position that the next one gets in each band. `None` if the queue
    /// does not exist.
    pub fn queue_ends(&self, queue: QueueId) -> Option<(u64, Vec<Position>)> {
        let known = self.shards[queue.shard()].state.queue(queue)?;
        Some((known.message_count(), known.next_positions().collect()))
    }

    /// The first message of a partition that a group has neither consumed nor leased.
    pub fn first_waiting(
        &self,
        partition: PartitionId,
        group: ConsumerGroupId,
    ) -> Option<Position> {
        self.shards[ShardId::LOG]
            .state
            .first_waiting(partition, group)
    }

    /// The status of a queue, with the messages that wait outside of it.
    pub(super) fn status_for_deletion(&self, queue: QueueId) -> QueueStatus {
        let shard = &self.shards[queue.shard()];
        let status = shard.dispatch.status(queue, &shard.state);
        self.with_waiting(queue, status.unwrap_or_default())
    }

    fn with_waiting(&self, queue: QueueId, status: QueueStatus) -> QueueStatus {
        QueueStatus {
            delayed: status.delayed + self.delayed_for(queue).messages,
            awaiting_room: self.waiting_for(queue).messages,
            ..status
        }
    }

    pub(super) fn measure(&self, queue: QueueId) -> Option<CommandAnswer> {
        let shard = &self.shards[queue.shard()];
        let messages = shard.state.queue(queue)?.message_count();
        let sizes = self.queue_sizes(queue)?;
        Some(CommandAnswer::Measured {
            messages: messages + shard.dispatch.hand_offs_in(queue),
            body_bytes: sizes.body_bytes,
            persistent: (sizes.persistent, sizes.persistent_bytes),
        })
    }

    /// `None` if the queue does not exist.
    pub fn queue_sizes(&self, queue: QueueId) -> Option<QueueSizes> {
        let shard = &self.shards[queue.shard()];
        shard.dispatch.sizes(queue, &shard.state)
    }

    /// The number of messages that an address holds before it routes them.
    pub fn held_by(&self, address: AddressId) -> u64 {
        let found = self.visible.address_by_id(address);
        let holder = found.map(|found| HolderKey::of(found.spec.namespace, &found.spec.name));
        holder.map_or(0, |holder| self.shards[ShardId::LOG].state.held_by(holder))
    }

    /// The sessions of the consumers of a queue, each once.
    pub fn consuming_sessions(&self, queue: QueueId) -> BTreeSet<SessionId> {
        let shard = &self.shards[queue.shard()];
        shard.dispatch.consuming_sessions(queue)
    }

    /// The session of the single active consumer, and how many consumers of the queue that session has.
    pub fn active_session(&self, queue: QueueId) -> Option<(SessionId, usize)> {
        self.shards[queue.shard()].dispatch.active_session(queue)
    }

    pub fn message_state(&self, queue: QueueId, position: Position) -> MessageState {
        let shard = &self.shards[queue.shard()];
        let dispatch = &shard.dispatch;
        dispatch.message_state(queue, position, &shard.state)
    }

    /// Whether a queue has received the message before, so that it would drop it.
    pub fn has_received(&self, queue: QueueId, properties: &dyn Properties, now: Millis) -> bool {
        let mut found = MessageKeys::default();
        self.find_key(queue, properties, (None, now), &mut found)
    }

    /// The counters of all deleted queues together.
    pub fn removed_queue_counters(&self) -> QueueCounters {
        let mut sum = QueueCounters::default();
        for shard in self.shards.values() {
            sum.add(shard.dispatch.removed_counters());
        }
        sum
    }

    pub fn drop_counters(&self) -> DropCounters {
        let mut sum = DropCounters::default();
        for shard in self.shards.values() {
            sum.add(&shard.dispatch.drops);
        }
        sum
    }

    pub fn unroutable_drops(&self) -> &UnroutableDrops {
        &self.unroutable
    }

    pub fn dead_letter_counters(&self) -> DeadLetterCounters {
        self.dead_letters
    }

    /// Empty if the partition never held a message.
    pub fn partition_report(&self, partition: PartitionId) -> PartitionReport {
        let report = self.shards[ShardId::LOG].state.partition_report(partition);
        report.unwrap_or_default()
    }

    /// The groups with a cursor in a partition, and whether each has consumed the message at a position.
    pub fn consumption(
        &self,
        partition: PartitionId,
        position: Position,
    ) -> impl Iterator<Item = (ConsumerGroupId, bool)> + '_ {
        let state = &self.shards[ShardId::LOG].state;
        let cursors = state.cursors_after(Some((partition, ConsumerGroupId(0))));
        let cursors = cursors.take_while(move |it| it.partition == partition);
        cursors.map(move |it| {
            (
                it.group,
                state.has_consumed((partition, it.group), position),
            )
        })
    }

    /// The durable cursors of numbered partitions in order, after `last`; all cursors if it is `None`.
    pub fn cursors_after(
        &self,
        last: Option<(PartitionId, ConsumerGroupId)>,
    ) -> impl Iterator<Item = CursorReport> + '_ {
        self.shards[ShardId::LOG].state.numbered_cursors_after(last)
    }
}
