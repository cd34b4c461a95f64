//! Executes publishes: moves the messages of a command batch into log entries.

use super::Node;
use super::batch_context::BatchContext;
use super::deduplication::MessageKeys;
use super::full_queues::Admission;
use crate::command_batch::{
    BatchSlot, Command, Destination, Destinations, IfDeleted, record_ranges,
};
use crate::drops::DropReason;
use crate::id::{Durability, NamespaceId, QueueId, SessionId, ShardId, Token};
use crate::partition_body;
use crate::per_shard::PerShard;
use crate::record::Record;
use crate::record_parts::replace_queues;
use crate::shard_state::Fact;
use crate::topology::{AddressVisit, QueueSpec, TopologyAnswer, TopologyChange};
use crate::work::cost;

/// A publish that is not refused as a whole.
pub(super) struct DecidedPublish {
    pub session: SessionId,
    pub token: Option<Token>,
    pub omits_confirm: bool,
    pub copies: PerShard<Option<BatchSlot>>,
    pub producer: Option<(Box<str>, u64)>,
    pub if_deleted: IfDeleted,
    /// The message counts as stored even without a destination.
    pub has_extras: bool,
}

impl Node {
    pub(super) fn publish(&mut self, publish: DecidedPublish, context: &mut BatchContext<'_>) {
        let DecidedPublish {
            session,
            mut token,
            omits_confirm,
            copies,
            producer,
            if_deleted,
            has_extras,
        } = publish;
        let again = self.is_duplicate(producer.as_ref())
            || context.branch().is_some_and(|branch| branch.is_repeated());
        // The first step, so that a duplicate is confirmed even if its queue is full.
        let mut found = match again || !self.has_key_windows() {
            true => MessageKeys::default(),
            false => self.drop_duplicates(copies, context),
        };
        let mut is_stored = again || has_extras || found.is_duplicate();
        let may_refuse = !again && self.may_refuse();
        // A transaction was checked as a whole.
        if may_refuse && context.transaction.is_none() {
            match self.admit(session, &mut token, copies, context) {
                Admission::Complete => {}
                Admission::Partial => self.forget_at_address(&mut found),
                Admission::Refused => return,
            }
        }
        let (mut first, mut deleted, mut resent) = (None, 0, 0);
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            first = first.or(Some((shard, copy)));
            self.enter_batch(copy.batch, shard, context);
            let writes = &mut context.writes[shard];
            let head = &mut writes.draft.batch.heads[usize::from(copy.slot)];
            if again {
                resent += head.destinations.as_slice().len() as u64;
                head.destinations = Destinations::none();
                continue;
            }
            deleted += self.deleted_targets.take_from(&mut head.destinations);
            is_stored |= !head.destinations.as_slice().is_empty();
            writes.draft.must_sync |= self.shards[shard].must_sync(head);
            // A prepared message takes no room until its commit.
            if may_refuse
                && context
                    .transaction
                    .as_ref()
                    .is_none_or(|open| open.branch.is_none())
            {
                self.expect_message(shard, head);
            }
            if let [Destination::Timer(_)] = head.destinations.as_slice()
                && head.summary.is_extended
                && context.branch().is_none()
            {
                self.count_published(copy, context);
            }
        }
        // The publisher gets the id of the durable copy, if there is one.
        let (shard, copy) = first.expect("a published message has a copy");
        if again {
            self.count_drops(DropReason::Duplicate, resent);
        }
        if deleted > 0 && if_deleted == IfDeleted::CreateQueuesOfParts {
            deleted -= self.create_queues_of_parts(copies, context);
            is_stored = true;
        }
        if deleted > 0 && (is_stored || if_deleted == IfDeleted::Notify) {
            self.count_drops(DropReason::Deleted, deleted);
        }
        if !is_stored {
            match if_deleted {
                IfDeleted::CreateQueue => self.create_queue_of(copy, shard, context),
                IfDeleted::Notify | IfDeleted::CreateQueuesOfParts => {
                    let notified = token.map(|token| (session, token, copy.slot));
                    context.writes[shard].draft.unroutable.extend(notified);
                    return;
                }
            }
        }
        if !found.keys.is_empty() {
            self.store_keys(found, copies, context);
        }
        let is_logged = copies[ShardId::LOG].is_some();
        if let Some((name, sequence)) = producer.filter(|_| is_logged && !again) {
            self.shards[ShardId::LOG].sent(&name, sequence);
            match &mut context.transaction {
                Some(transaction) => transaction.producers.insert(name, sequence),
                None => context.writes[ShardId::LOG]
                    .producers
                    .insert(name, sequence),
            };
        }
        if is_logged && let Some(transaction) = &mut context.transaction {
            match &mut transaction.branch {
                None => transaction.in_batch = true,
                // A repetition stores nothing that would wait for a decision.
                Some(_) if again => {}
                Some(branch) => {
                    transaction.in_batch = true;
                    branch.add_send(context.writes[shard].head(copy));
                }
            }
        }
        if let Some(token) = token.filter(|_| !omits_confirm) {
            let draft = &mut context.writes[shard].draft;
            draft.notify_stored(session, token, copy.slot);
        }
    }

    /// Whether a publish, or the transaction that begins with this command, has a body that is
    /// [too large](partition_body) for its partitions. `rest` has the commands that follow.
    #[inline(always)]
    pub(super) fn has_large_body(
        &mut self,
        command: &Command,
        rest: &[(SessionId, Command)],
        context: &mut BatchContext<'_>,
    ) -> bool {
        match command {
            // A transaction was checked as a whole.
            Command::Publish { token, copies, .. } if context.transaction.is_none() => {
                let is_large = self.is_large_body(copies[ShardId::LOG], token.is_some(), context);
                if is_large && token.is_none() {
                    self.count_drops(DropReason::Refused, 1);
                }
                is_large
            }
            Command::Begin => {
                let steps = rest.iter().map(|(_, step)| step);
                let mut steps = steps.take_while(|step| !matches!(step, Command::Commit { .. }));
                steps.any(|step| match step {
                    Command::Publish { copies, .. } => {
                        self.is_large_body(copies[ShardId::LOG], true, context)
                    }
                    _ => false,
                })
            }
            _ => false,
        }
    }

    /// A delayed message counts only if its publisher learns of the refusal.
    #[inline(always)]
    fn is_large_body(
        &self,
        copy: Option<BatchSlot>,
        is_answered: bool,
        context: &mut BatchContext<'_>,
    ) -> bool {
        let Some(copy) = copy else { return false };
        let head = context.writes[ShardId::LOG].head(copy);
        if head.summary.body_size as usize <= partition_body::UNCHECKED_BYTES_MAX {
            return false;
        }
        let to = head.destinations.as_slice();
        let is_delayed = is_answered && matches!(to, [Destination::Timer(_)]);
        (is_delayed || partition_body::has_partition(to))
            && self.measure_body(copy, is_delayed, context)
    }

    #[inline(never)]
    fn measure_body(
        &self,
        copy: BatchSlot,
        is_delayed: bool,
        context: &mut BatchContext<'_>,
    ) -> bool {
        let (writes, records) = (&mut context.writes[ShardId::LOG], context.records);
        let may_exceed = Record::decode(writes.record(copy)).is_ok_and(|record| {
            let has_partition = |visit: &AddressVisit| visit.address.spec.partitions.is_some();
            records.may_exceed_partition(&record)
                && (!is_delayed
                    || self.would_visit(record.envelope.address, &record, records, has_partition))
        });
        if !may_exceed {
            return false;
        }
        writes.batch(copy.batch).fill_bodies();
        let Ok(record) = Record::decode(writes.record(copy)) else {
            return false;
        };
        let bytes = records.body_bytes_in_partition(&record);
        self.visible.work().charge(cost::bytes(bytes));
        bytes > partition_body::BYTES_MAX
    }

    /// Creates the queue named by a message's key, and stores the message in it.
    fn create_queue_of(&mut self, copy: BatchSlot, shard: ShardId, context: &mut BatchContext<'_>) {
        let batch = &context.writes[shard].draft.batch;
        let slot = usize::from(copy.slot);
        let record = record_ranges(&batch.heads)
            .nth(slot)
            .expect("it is in this batch");
        let record = Record::decode(&batch.records[record]).expect("laid out by us");
        let (namespace, name) = (record.envelope.namespace, record.envelope.key.to_owned());
        match self.create_again((namespace, &name), shard, context) {
            Some(id) => {
                let head = &mut context.writes[shard].draft.batch.heads[slot];
                head.destinations = Destinations::One(Destination::Queue(id));
            }
            None => self.count_drops(DropReason::Deleted, 1),
        }
    }

    /// Does the same for each part of a message that has lost all its queues. Returns the number of the
    /// deleted queues that are replaced.
    #[cold]
    fn create_queues_of_parts(
        &mut self,
        copies: PerShard<Option<BatchSlot>>,
        context: &mut BatchContext<'_>,
    ) -> u64 {
        let mut replaced = 0;
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let batch = &context.writes[shard].draft.batch;
            let range = record_ranges(&batch.heads).nth(usize::from(copy.slot));
            let record = Record::decode(&batch.records[range.expect("it is in this batch")]);
            let envelope = record.expect("laid out by us").envelope;
            let namespace = envelope.namespace;
            let lost = envelope.listed_parts().filter(|listed| {
                let first_shard = listed.queues().map(QueueId::shard).min();
                listed.part.creates_queue
                    && first_shard == Some(shard)
                    && listed.queues().all(|id| self.deleted_targets.has_queue(id))
            });
            let lost: Vec<_> = lost
                .map(|it| {
                    (
                        it.part.key.to_owned(),
                        it.queues().count(),
                        it.id_range(&batch.records),
                    )
                })
                .collect();
            for (name, count, ids) in lost {
                let id = self.create_again((namespace, &name), shard, context);
                let batch = &mut context.writes[shard].draft.batch;
                let head = &mut batch.heads[usize::from(copy.slot)];
                let Some(id) = id.filter(|id| id.shard() == shard && !head.goes_to(*id)) else {
                    continue;
                };
                let others = head.destinations.as_slice().iter().copied();
                head.destinations = others.chain([Destination::Queue(id)]).collect();
                replace_queues(&mut batch.records[ids], id);
                let must_sync = self.shards[shard].must_sync(head);
                context.writes[shard].draft.must_sync |= must_sync;
                replaced += count as u64;
            }
        }
        replaced
    }

    /// Fails if there are too many queues, or if the queue might be logged after its message. Then the message
    /// is treated as if it was sent before the queue was deleted.
    fn create_again(
        &mut self,
        (namespace, name): (NamespaceId, &str),
        shard: ShardId,
        context: &mut BatchContext<'_>,
    ) -> Option<QueueId> {
        if context.log_draft().has_many_facts() {
            return None;
        }
        let declare = TopologyChange::DeclareQueue(QueueSpec {
            implicit: true,
            // The message is in the volatile shard, and a cluster logs all other shared queues.
            auto_delete: shard == ShardId::VOLATILE && self.planned.is_replicated(),
            options: (self.implicit_options)(name),
            ..QueueSpec::new(name, shard.durability())
        });
        match self.change(namespace, &declare, context) {
            Ok(TopologyAnswer::QueueDeclared { id, .. }) => Some(id),
            Ok(_) | Err(_) => None,
        }
    }

    /// Whether a message with this or a higher sequence number was already stored or accepted.
    pub(super) fn is_duplicate(&self, producer: Option<&(Box<str>, u64)>) -> bool {
        producer.is_some_and(|(name, sequence)| {
            let last = self.shards[ShardId::LOG].last_sequence(name);
            last.is_some_and(|last| *sequence <= last)
        })
    }

    /// Makes a message batch the current one. The previous one and its facts become a log entry.
    pub(super) fn enter_batch(
        &mut self,
        number: u32,
        shard: ShardId,
        context: &mut BatchContext<'_>,
    ) {
        let writes = &mut context.writes[shard];
        if writes.current == Some(number) {
            return;
        }
        if writes.current.is_some() {
            let shard = &mut self.shards[shard];
            if shard.id.durability() == Durability::Durable
                && let Some(transaction) = &mut context.transaction
                && std::mem::take(&mut transaction.in_batch)
            {
                // Numbered by its first log entry, so that the number is unique.
                let first = shard.upcoming().0;
                let number = *transaction.prepared.get_or_insert(first);
                writes.draft.fact(Fact::Prepared {
                    transaction: number,
                });
            }
            writes.flush(shard, context.now, context.effects);
        }
        writes.current = Some(number);
        writes.draft.batch = std::mem::take(&mut writes.batches[number as usize]);
    }
}
