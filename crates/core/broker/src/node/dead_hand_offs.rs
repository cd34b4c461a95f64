//! Dead-letters [hand-offs](crate::hand_off) whose queue has got a target from a policy after their publish.
//!
//! The receiver sends the record, and repeats it until a barrier is answered. It becomes an ordinary removal, so that
//! barriers and the deletion of its queue wait for it.

use super::Node;
use super::batch_context::BatchContext;
use super::dead_letters::DeathOrigin;
use crate::dispatch::{Removal, RemovalReason};
use crate::drops::DropReason;
use crate::event::Records;
use crate::hand_off::DeadHandOff;
use crate::id::{Index, MessageRef, Millis, Position, ReactorId, ShardId};
use crate::record::Record;
use crate::shard_state::HandOffFact;

impl Node {
    pub(super) fn take_dead_hand_off(
        &mut self,
        receiver: ReactorId,
        dead: DeadHandOff,
        context: &mut BatchContext<'_>,
    ) {
        let log = &mut self.shards[ShardId::LOG];
        let stored = log.state.workers.hand_offs.dead_letters.get(&dead.queue);
        if stored.is_some_and(|last| dead.number <= *last) {
            return;
        }
        let owner = (self.visible.queue_by_id(dead.queue)).and_then(|it| it.spec.owner);
        if owner.is_none_or(|it| it.worker() != Some(receiver)) {
            return self.count_drops(DropReason::Deleted, 1);
        }
        let serial = log.dispatch.begin_removal();
        self.pending_removals.extend([Removal {
            serial,
            queue: dead.queue,
            position: Position::BEFORE_HAND_OFFS.next(),
            // No volatile shard reaches this index.
            message: MessageRef::new(ShardId::VOLATILE, Index(MessageRef::INDEX_MAX), 0),
            size: 0,
            reason: RemovalReason::DeadLettered {
                reason: dead.reason,
                fallback: None,
                cause: None,
            },
        }]);
        self.workers.dead_hand_offs.insert(serial, dead);
        if let Some(transaction) = &mut context.transaction {
            transaction.has_removals = true;
        }
    }

    #[cold]
    pub(super) fn dead_letter_hand_off(
        &mut self,
        removal: &Removal,
        now: Millis,
        records: &dyn Records,
    ) {
        let dead = self.workers.dead_hand_offs.remove(&removal.serial);
        let dead = dead.expect("it has come with its removal");
        self.recorder.end_subject();
        self.republisher.original = None;
        let target = self.dead_letter_of(removal).cloned();
        match (target, Record::decode_in(&dead.record, dead.queue)) {
            (None, _) => self.count_without_target(removal),
            (Some(_), Err(_)) => self.count_drops(DropReason::Damaged, 1),
            (Some(target), Ok(mut record)) => {
                record.envelope.copy_label = None;
                let body_size = record.envelope.body.end - record.envelope.body.start;
                let origin = DeathOrigin {
                    queue: dead.queue,
                    reason: dead.reason,
                    cause: None,
                };
                if let Err(obstacle) = self.dead_letter(origin, &target, record, now, records) {
                    self.workers.dead_hand_offs.insert(removal.serial, dead);
                    return self.keep_undelivered(removal, obstacle, body_size, now);
                }
            }
        }
        (self.republisher).fact(HandOffFact::DeadLettered(dead.queue, dead.number).into());
        self.shard(dead.queue).dispatch.removal_decided(removal);
    }
}
