//! Changes, attaches to and deletes queues and addresses.

use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use super::memory::ChangeAuthor;
use crate::command_batch::{ConsumerOptions, DeleteCondition, Destination};
use crate::event::{CommandAnswer, Effects, OrphanedMessages, QueueStatus, ReportedAction};
use crate::id::{
    AddressId, BrokerGroup, ConsumerGroupId, ConsumerId, Durability, Millis, NamespaceId,
    PartitionId, Position, QueueId, SessionId, ShardId,
};
use crate::refusal::{Refusal, ResourceKind};
use crate::retained::RetainedSet;
use crate::shard_state::Fact;
use crate::topology::{
    Address, BindingTargetName, QueueType, TopologyAnswer, TopologyChange, TopologyFact,
};

/// An idle queue that still has dead letters to send is checked again after this time.
const IDLE_RETRY_MS: u64 = 100;
/// One step checks at most this many idle queues. A new lead starts the idle time of all at once.
const IDLE_CHECKED_MAX: usize = 256;

impl Node {
    /// Decides a topology change in a namespace.
    pub(super) fn change(
        &mut self,
        namespace: NamespaceId,
        change: &TopologyChange,
        context: &mut BatchContext<'_>,
    ) -> Result<TopologyAnswer, Refusal> {
        self.change_for(None, namespace, change, context)
    }

    /// The same within the shares and the memory of `author`.
    pub(super) fn change_for(
        &mut self,
        author: Option<&ChangeAuthor>,
        namespace: NamespaceId,
        change: &TopologyChange,
        context: &mut BatchContext<'_>,
    ) -> Result<TopologyAnswer, Refusal> {
        let mut plan = self.planned.scope(namespace).plan(change)?;
        if let TopologyChange::DeleteIfEmpty(target) = change {
            self.check_empty(namespace, target, context)?;
        }
        if let Some(author) = author {
            self.admit_facts(author, &plan.facts)?;
        }
        // No fact removes only some cursors, so a retired group inherits the others.
        let mut inherited = None;
        if let TopologyChange::DeleteGroupAt { name, at } = change
            && let Some(&TopologyFact::GroupRemoved { id }) = plan.facts.first()
            && let cursors = self.cursors_outside(id, *at)
            && !cursors.is_empty()
        {
            let (heir, facts) = self.planned.scope(namespace).plan_heir(name);
            plan.facts.extend(facts);
            inherited = Some((heir, cursors));
        }
        // Delayed messages can be meant for an earlier queue of the same name.
        let applied = self.shards[ShardId::LOG].state.applied();
        let mut successors = Vec::new();
        for fact in &plan.facts {
            if let TopologyFact::QueueSet { id, .. } = fact
                && (self.delayed_messages() > 0
                    || self.decided_bookmarks.last_delayed > Some(applied))
                && self.planned.queue_by_id(*id).is_none()
            {
                successors.push(*id);
            }
        }
        let start = context.log_draft().facts.len();
        self.log_facts(plan.facts, author, context);
        for queue in successors {
            self.purge_delayed(queue, context);
        }
        if let Some((group, cursors)) = inherited {
            for (partition, offset) in cursors {
                self.shards[ShardId::LOG].set_cursor(group, partition, offset);
                context.log_draft().fact(Fact::Cursor {
                    group,
                    partition,
                    offset,
                });
            }
        }
        self.log_sequel(namespace, change, context);
        context.log_draft().keep_together(start);
        Ok(plan.answer)
    }

    /// The cursors of a group in the partitions of all broker groups but one.
    fn cursors_outside(
        &self,
        group: ConsumerGroupId,
        outside: BrokerGroup,
    ) -> Vec<(PartitionId, Position)> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let listed = self.shards[ShardId::LOG].list_cursors(after);
            let Some(last) = listed.last() else {
                return found;
            };
            after = Some((last.0, last.1));
            for (partition, owner, offset) in listed {
                if owner == group
                    && partition.broker_group() != outside
                    && self.has_partition(partition)
                {
                    found.push((partition, offset));
                }
            }
        }
    }

    pub(super) fn log_sequel(
        &mut self,
        namespace: NamespaceId,
        change: &TopologyChange,
        context: &mut BatchContext<'_>,
    ) {
        let sequel = self.sequel_of(namespace, change, context);
        self.log_facts(sequel.unwrap_or_default(), None, context);
    }

    /// What follows a decided change if a queue is vacant, which the topology does not know.
    fn sequel_of(
        &mut self,
        namespace: NamespaceId,
        change: &TopologyChange,
        context: &mut BatchContext<'_>,
    ) -> Option<Vec<TopologyFact>> {
        let names = self.planned.scope(namespace);
        if let Some(id) = names.replaced_subqueue(change) {
            return (self.is_vacant(id, context)).then(|| vec![TopologyFact::QueueRemoved { id }]);
        }
        let queue = Arc::clone(names.volatile_intake(change)?);
        (self.is_vacant(queue.id, context)).then(|| self.planned.plan_logging(&queue).ok())?
    }

    /// Whether a queue has neither consumers nor messages, and none is on its way.
    fn is_vacant(&mut self, id: QueueId, context: &mut BatchContext<'_>) -> bool {
        self.status_for_deletion(id).consumers == 0 && self.is_empty(id, context)
    }

    fn is_empty(&mut self, id: QueueId, context: &mut BatchContext<'_>) -> bool {
        self.status_for_deletion(id).lost_with_queue() == 0
            && !self.has_incoming(id, context)
            && !self.has_prepared(id)
            && !self.is_removing_from(id)
            && !self.republisher.has_message_for(id)
    }

    fn check_empty(
        &mut self,
        namespace: NamespaceId,
        target: &BindingTargetName,
        context: &mut BatchContext<'_>,
    ) -> Result<(), Refusal> {
        let names = self.planned.scope(namespace);
        let (name, is_empty) = match target {
            BindingTargetName::Queue(name) => {
                let id = names.queue(name).map(|it| it.id);
                (name, id.is_none_or(|id| self.is_empty(id, context)))
            }
            BindingTargetName::Address(name) => {
                let address = names.address(name);
                (
                    name,
                    address.is_none_or(|it| !self.has_messages(it, context)),
                )
            }
        };
        let name = (**name).into();
        is_empty.then_some(()).ok_or(Refusal::NotEmpty { name })
    }

    /// Whether an address holds or stores a message, or may be about to. The head of a delayed message does not name
    /// its address.
    fn has_messages(&self, address: &Address, context: &BatchContext<'_>) -> bool {
        let decided = self.shards[ShardId::LOG].pending.iter();
        let heads = (decided.flat_map(|pending| pending.heads.iter()))
            .chain(&context.writes[ShardId::LOG].draft.batch.heads)
            .chain(&self.republisher.batch(ShardId::LOG).heads);
        let mut destinations = heads.flat_map(|head| head.destinations.as_slice());
        let mut partitions = address.spec.partition_groups().flat_map(|(group, spec)| {
            (0..spec.count()).map(move |number| PartitionId::new(address.id, group, number))
        });
        self.held_by(address.id) > 0
            || partitions.any(|it| self.partition_report(it).messages > 0)
            || destinations.any(|destination| match destination {
                Destination::Partition(partition) => partition.address == address.id,
                Destination::Timer(_) => address.spec.delay_property.is_some(),
                Destination::Queue(_) => false,
            })
    }

    pub(super) fn log_facts(
        &mut self,
        facts: Vec<TopologyFact>,
        author: Option<&ChangeAuthor>,
        context: &mut BatchContext<'_>,
    ) {
        for mut fact in facts {
            self.planned
                .name_payer(&mut fact, author.and_then(ChangeAuthor::paying_user));
            let trims = self.trims_of_removed_groups(&fact);
            self.void_retired_leases(&fact, context);
            if let Some(user) = author.and_then(|it| it.creator.as_ref()) {
                self.created_objects.count(user, &fact, &self.planned);
            }
            self.decide(&fact, author);
            let draft = context.log_draft();
            trims.into_iter().for_each(|trim| draft.fact(trim));
            draft.must_sync |= fact.durability() == Durability::Durable;
            draft.fact(Fact::Topology(fact));
        }
    }

    fn decide(&mut self, fact: &TopologyFact, author: Option<&ChangeAuthor>) {
        if let TopologyFact::AddressRemoved { id, .. } = fact {
            self.note_orphaned(*id);
            self.clear_retained(RetainedSet::Address(*id));
        }
        self.note_policy(fact);
        self.created_queues.decided(fact, &self.planned);
        self.created_objects.release(fact, &self.planned);
        self.stored_memory.decided(fact, author, &self.planned);
        if let TopologyFact::QueueRemoved { id } = fact {
            self.tracking.remove_stream(*id);
        }
        self.planned.apply(fact);
        self.note_policy(fact);
        self.sweep_orphans();
        self.deleted_targets.decided(fact, &self.shards);
        if let TopologyFact::NamespaceClosed { id } = fact {
            self.empty_namespace(*id);
            self.clear_retained(RetainedSet::Wills(*id));
        }
    }

    fn note_orphaned(&mut self, address: AddressId) {
        let messages = self.held_by(address);
        if let Some(known) = self.planned.address_by_id(address).filter(|_| messages > 0) {
            let namespace = self.planned.namespace_by_id(known.spec.namespace);
            self.orphaned.push(OrphanedMessages {
                is_final: namespace.is_none_or(|namespace| !namespace.is_open()),
                namespace: known.spec.namespace,
                address: Arc::clone(&known.spec.name),
                messages,
            });
        }
    }

    /// The delayed messages whose address was deleted since the last call.
    pub fn take_orphaned(&mut self) -> Vec<OrphanedMessages> {
        std::mem::take(&mut self.orphaned)
    }

    /// Decides a change for which no command waits; it is logged with the next command batch.
    pub(super) fn plan(&mut self, namespace: NamespaceId, change: &TopologyChange) {
        if let Ok(plan) = self.planned.scope(namespace).plan(change) {
            for mut fact in plan.facts {
                self.planned.name_payer(&mut fact, None);
                self.decide(&fact, None);
                self.republisher.fact(Fact::Topology(fact));
            }
        }
    }

    pub(super) fn delete_queue(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        name: &str,
        condition: DeleteCondition,
        context: &mut BatchContext<'_>,
    ) -> Result<CommandAnswer, Refusal> {
        let Some(queue) = self.planned.scope(namespace).queue(name).cloned() else {
            return Ok(CommandAnswer::Deleted(QueueStatus::default()));
        };
        if queue.spec.owner.is_some_and(|owner| owner != session) {
            return Err(Refusal::Locked { name: name.into() });
        }
        let status = self.status_for_deletion(queue.id);
        if condition.if_unused && status.consumers > 0 {
            return Err(Refusal::InUse {
                kind: ResourceKind::Queue,
                name: name.into(),
            });
        }
        if condition.if_empty
            && (status.ready + status.delayed + status.undelivered + status.awaiting_room > 0
                || self.has_incoming(queue.id, context)
                || self.has_prepared(queue.id)
                || self.is_removing_from(queue.id))
        {
            return Err(Refusal::NotEmpty { name: name.into() });
        }
        let name = queue.spec.name.clone();
        self.change(namespace, &TopologyChange::DeleteQueue { name }, context)?;
        Ok(CommandAnswer::Deleted(status))
    }

    pub(super) fn is_forwarding_from_named(&self, namespace: NamespaceId, name: &str) -> bool {
        let queue = self.planned.scope(namespace).queue(name);
        queue.is_some_and(|queue| self.is_forwarding_from(queue.id))
    }

    /// Whether a message is about to enter a queue: stored there by a decision that is not applied
    /// yet, or being returned to it.
    fn has_incoming(&mut self, queue: QueueId, context: &mut BatchContext<'_>) -> bool {
        let heads = &context.writes[queue.shard()].draft.batch.heads;
        heads.iter().any(|head| head.goes_to(queue)) || self.shard(queue).has_incoming(queue)
    }

    /// `extra_bytes` is the memory of the consumer beyond its options.
    pub(super) fn attach(
        &mut self,
        session: SessionId,
        consumer: ConsumerId,
        id: QueueId,
        options: ConsumerOptions,
        extra_bytes: u64,
    ) -> Result<CommandAnswer, Refusal> {
        let queue = self.planned.queue_by_id(id).ok_or_else(no_queue)?;
        let name = queue.spec.name.clone();
        if queue.spec.owner.is_some_and(|owner| owner != session) && !options.ignores_owner() {
            return Err(Refusal::Locked {
                name: name.as_ref().into(),
            });
        }
        if !options.ack_mode.browses() {
            self.check_open(id)?;
        }
        // A consumer id is unique across all shards.
        let mut shards = self.shards.values();
        if shards.any(|shard| shard.dispatch.has_consumer(consumer)) {
            return Err(Refusal::ExclusiveUse {
                name: name.as_ref().into(),
            });
        }
        let charge = self.admit_consumer(session, options.memory_bytes() + extra_bytes)?;
        let shard = self.shard(id);
        shard
            .dispatch
            .attach(session, consumer, id, options, &name, &shard.state)?;
        shard.dispatch.charge_consumer(consumer, charge);
        Ok(CommandAnswer::Done)
    }

    /// Restarts the idle limit of a queue after a use, or when its options were set.
    pub(super) fn watch_idle(&mut self, id: QueueId, now: Millis) {
        let Some(queue) = self.visible.queue_by_id(id) else {
            return;
        };
        let idle_ms = queue.spec.enforced_options().idle_ms;
        if let Some(before) = self.idle_at.remove(&id) {
            self.idle.remove(&(before, id));
        }
        if let Some(idle_ms) = idle_ms {
            let at = now.plus(idle_ms);
            self.idle_at.insert(id, at);
            self.idle.insert((at, id));
        }
    }

    /// Deletes queues that have reached their idle limit, after their expired messages are dead-lettered.
    pub(super) fn expire_idle(&mut self, now: Millis, effects: &mut Effects) {
        for _ in 0..IDLE_CHECKED_MAX {
            let Some(&(_, id)) = self.idle.first().filter(|(at, _)| *at <= now) else {
                return;
            };
            self.idle.pop_first();
            self.idle_at.remove(&id);
            // The end of an intake or a pause starts the idle time anew.
            let queue = self.planned.queue_by_id(id);
            let Some(queue) = queue.filter(|it| it.spec.intake.is_none() && !it.spec.is_paused)
            else {
                continue;
            };
            let (namespace, name) = (queue.spec.namespace, queue.spec.name.clone());
            let is_quorum = queue.spec.queue_type == QueueType::Quorum;
            let options = queue.spec.effective_options();
            let has_target = options.dead_letter.is_some();
            let must_be_empty = options.has_removal(|it| it.is_idle_only_if_empty);
            let shard = &self.shards[id.shard()];
            let has_dead_letters = self.is_forwarding_from(id)
                || has_target && shard.dispatch.has_expired_head(id, &shard.state, now);
            let status = self.status_for_deletion(id);
            let keeps_messages = self.has_prepared(id)
                || must_be_empty
                    && (status.lost_with_queue() > 0
                        || shard.has_incoming(id)
                        || self.republisher.has_message_for(id));
            // A quorum queue is also used by a client that holds one of its messages.
            if keeps_messages || status.consumers > 0 || is_quorum && status.unsettled > 0 {
                self.watch_idle(id, now);
            } else if has_dead_letters {
                let at = now.plus(IDLE_RETRY_MS);
                self.idle_at.insert(id, at);
                self.idle.insert((at, id));
            } else {
                let lost = status.lost_with_queue();
                self.report_deletion(None, id, lost, ReportedAction::Expire, effects);
                self.plan(namespace, &TopologyChange::DeleteQueue { name });
            }
        }
    }
}

/// The queue does not exist any more: it was deleted after the client had looked up its name.
pub(super) fn no_queue() -> Refusal {
    Refusal::NotFound {
        kind: ResourceKind::Queue,
        name: "".into(),
    }
}
