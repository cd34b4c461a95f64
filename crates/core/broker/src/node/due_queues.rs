//! Counts the messages that wait outside of their quorum queues for a delivery time.
//!
//! Only the record of such a message names its [queues](Envelope::due_queues). So the leader logs their totals as
//! bookmarks of each queue, in the entry that stores or removes the message. The totals count toward the length limits:
//! a message takes its room when it is published.
//!
//! Caveats: a message whose record is damaged stays counted until a purge. A queue accepts a message beyond its limit
//! if no publisher could learn of the refusal; that message [waits for room](super::waiting_room) when it is due.

use super::Node;
use super::batch_context::BatchContext;
use crate::bytes::ByteWriter;
use crate::command_batch::{BatchSlot, Destination};
use crate::dispatch::MessageTotals;
use crate::id::{Index, QueueId, ShardId};
use crate::queue_bookmarks::{DELAYED_BYTES, DELAYED_MESSAGES, QueueBookmarkChange};
use crate::record::{Envelope, Record};
use crate::work::cost;

impl Node {
    /// The messages that a queue gets when they are due.
    pub(super) fn delayed_for(&self, queue: QueueId) -> MessageTotals {
        let Some(messages) = self.decided_bookmark(queue, DELAYED_MESSAGES) else {
            return MessageTotals::default();
        };
        MessageTotals {
            messages,
            body_bytes: self.decided_bookmark(queue, DELAYED_BYTES).unwrap_or(0),
        }
    }

    /// Those of the [queues](Envelope::due_queues) of a message that exist, and were not purged since its log entry.
    pub fn due_queues(&self, envelope: &Envelope<'_>, stored: Index) -> Vec<QueueId> {
        let names = self.planned.scope(envelope.namespace);
        let queues = envelope.due_queue_names();
        queues
            .filter_map(|name| Some(names.queue(name)?.id))
            .filter(|id| self.planned.is_quorum_queue(*id) && !self.has_purged_delayed(*id, stored))
            .collect()
    }

    /// The queues that can refuse the delayed copy of a publish. None can if it is restored, or
    /// [is not answered](crate::topology::Hold::unanswered).
    #[inline]
    pub(super) fn refusable_queues(
        &self,
        copy: Option<BatchSlot>,
        context: &mut BatchContext<'_>,
    ) -> Vec<QueueId> {
        let writes = &mut context.writes[ShardId::LOG];
        if let Some(copy) = copy
            && let [Destination::Timer(_)] = writes.head(copy).destinations.as_slice()
            && let Ok(Record { envelope, .. }) = Record::decode(writes.record(copy))
            && envelope.first_name.is_none()
            && !envelope.due_queue_names().any(str::is_empty)
        {
            return self.due_queues(&envelope, self.shards[ShardId::LOG].upcoming());
        }
        Vec::new()
    }

    /// Replaces the names of the queues in a delayed copy by some of them. Empty names keep the size of the record.
    pub(super) fn keep_due_queues(
        &self,
        kept: &[QueueId],
        copy: BatchSlot,
        context: &mut BatchContext<'_>,
    ) {
        let writes = &mut context.writes[ShardId::LOG];
        let record = Record::decode(writes.record(copy)).expect("laid out by us");
        let old = record.envelope.due_queues.expect("it names these queues");
        let (address, mut names) = (old.as_ptr().addr(), Vec::<u8>::new());
        for queue in kept.iter().filter_map(|id| self.planned.queue_by_id(*id)) {
            names.put_str(&queue.spec.name);
        }
        names.resize(old.len(), 0);
        let records = &mut writes.batch(copy.batch).records[..];
        let start = address - records.as_ptr().addr();
        records[start..start + names.len()].copy_from_slice(&names);
    }

    /// Counts the delayed copy of a publish, which is in the log entry under construction.
    #[inline(never)]
    pub(super) fn count_published(&mut self, copy: BatchSlot, context: &mut BatchContext<'_>) {
        let stored = self.shards[ShardId::LOG].upcoming();
        if let Ok(record) = Record::decode(context.writes[ShardId::LOG].record(copy)) {
            for change in self.recount(&record.envelope, stored, 1) {
                self.log_bookmarks(change, context);
            }
        }
    }

    /// Counts a delayed message that the broker itself stores (1) or removes (-1).
    pub(super) fn count_delayed(&mut self, envelope: &Envelope<'_>, stored: Index, step: i64) {
        for change in self.recount(envelope, stored, step) {
            let fact = self.decide_bookmarks(change);
            self.republisher.fact(fact);
        }
    }

    fn recount(
        &mut self,
        envelope: &Envelope<'_>,
        stored: Index,
        step: i64,
    ) -> Vec<QueueBookmarkChange> {
        if envelope.due_queues.is_none() {
            return Vec::new();
        }
        if step > 0 {
            self.decided_bookmarks.last_delayed = Some(stored);
        }
        let body_size = i64::from(envelope.body.end - envelope.body.start);
        let change = |queue| {
            self.visible.work().charge(cost::CHANGED_QUEUE);
            let before = self.delayed_for(queue);
            let messages = Some(before.messages.saturating_add_signed(step)).filter(|it| *it > 0);
            let bytes = messages.and(Some(
                before.body_bytes.saturating_add_signed(step * body_size),
            ));
            let values = vec![
                (DELAYED_MESSAGES.into(), messages),
                (DELAYED_BYTES.into(), bytes),
            ];
            QueueBookmarkChange { queue, values }
        };
        Vec::from_iter(self.due_queues(envelope, stored).into_iter().map(change))
    }
}
