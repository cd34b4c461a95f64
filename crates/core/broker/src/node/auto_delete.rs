//! Deletions that no client asks for: of what a session leaves behind, and of what a lead leaves behind.

use std::collections::BTreeSet;

use super::Node;
use super::batch_context::BatchContext;
use crate::id::{AddressId, Durability, NamespaceId, QueueId, SessionId, ShardId};
use crate::topology::{BindingTarget, TopologyChange, TopologyFact, UnusedCondition};

/// A new lead deletes at most this many addresses, so that it does not stall. Later leads delete the others.
const OUTLIVED_ADDRESSES_MAX: usize = 4096;
/// [`Node::has_names`] looks at so many objects of each kind.
const NAMES_MAX: usize = 64;

impl Node {
    /// Whether another session would meet this one if it used the same names: this one owns a queue, is the exclusive
    /// consumer of one, or keeps an auto-delete queue alive. That lasts until the front ends see the queue's deletion.
    /// Only queues with a name for which `is_chosen` holds count.
    pub fn has_names(&self, session: SessionId, is_chosen: impl Fn(&str) -> bool) -> bool {
        let named = |id| {
            let queue = self.visible.queue_by_id(id);
            queue
                .or_else(|| self.planned.queue_by_id(id))
                .filter(|it| is_chosen(&it.spec.name))
        };
        let mut owned = [&self.visible, &self.planned]
            .into_iter()
            .flat_map(|it| it.owned_by(session).take(NAMES_MAX));
        let shards = self.shards.values();
        let mut consumed = shards.flat_map(|it| it.dispatch.consumed_by(session).take(NAMES_MAX));
        let mut deleted = self.deferred_work.auto_deleted.iter();
        owned.any(|it| matches!(it, BindingTarget::Queue(id) if named(id).is_some()))
            || consumed.any(|(id, is_exclusive)| {
                named(id).is_some_and(|it| is_exclusive || it.spec.ends_with_consumers())
            })
            || deleted.any(|&(last, id)| last == session && named(id).is_some())
    }

    pub(super) fn note_auto_delete(&mut self, queue: QueueId, session: SessionId) {
        let deleted = &mut self.deferred_work.auto_deleted;
        while let Some(&(_, oldest)) = deleted.front()
            && (deleted.len() == NAMES_MAX || self.visible.queue_by_id(oldest).is_none())
        {
            deleted.pop_front();
        }
        deleted.push_back((session, queue));
    }

    /// Executes [`Command::Dismiss`](crate::command_batch::Command::Dismiss).
    pub(super) fn dismiss(&mut self, session: SessionId) {
        // A session that has nothing may have ended already, and would never be forgotten.
        let has_consumed = (self.shards.values()).any(|shard| shard.dispatch.has_session(session));
        if has_consumed || self.planned.owned_by(session).next().is_some() {
            self.shards[ShardId::LOG].dispatch.dismissals.add(session);
        }
    }

    /// Whether an auto-delete queue stays although this session had its last consumer.
    pub(super) fn spares(&self, queue: QueueId, session: SessionId) -> bool {
        queue.durability() == Durability::Durable
            && self.is_dismissed(session)
            && !self.is_logged_temporary(queue)
    }

    fn is_dismissed(&self, session: SessionId) -> bool {
        let log = &self.shards[ShardId::LOG];
        log.dispatch.dismissals.contains(session)
    }

    /// Deletes objects that a session no longer uses, and the auto-delete addresses that lose their last binding by
    /// this. A dismissed session deletes only those that are volatile, or logged for a worker.
    pub(super) fn delete_left_by(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        deletion: &TopologyChange,
        context: &mut BatchContext<'_>,
    ) {
        let Ok(mut plan) = self.planned.scope(namespace).plan(deletion) else {
            return;
        };
        if self.is_dismissed(session) {
            plan.facts.retain(|fact| match fact {
                TopologyFact::QueueRemoved { id } => !self.spares(*id, session),
                other => other.durability() == Durability::Volatile,
            });
        }
        let start = context.log_draft().facts.len();
        self.log_facts(plan.facts, None, context);
        context.log_draft().keep_together(start);
    }

    /// Before a lead drops the volatile queues of the last one: the auto-delete addresses that had no binding in that
    /// one either, if it had workers. A session that reattaches may be about to bind them.
    pub(super) fn unused_addresses_of_workers(&self) -> BTreeSet<AddressId> {
        let had_workers = !self.shards[ShardId::LOG].state.workers.is_empty();
        let unused = self.visible.outlived_addresses().filter(|_| had_workers);
        let unused = unused.filter(|address| self.held_by(address.id) == 0);
        unused.map(|address| address.id).collect()
    }

    /// Deletes the non-durable auto-delete addresses that have neither bindings nor delayed messages when a lead
    /// begins. Their queues have ended with the last lead, so nothing else would delete them.
    pub(super) fn delete_outlived_addresses(&mut self, kept: &BTreeSet<AddressId>) {
        let outlived = self.planned.outlived_addresses();
        let outlived = outlived.filter(|address| !kept.contains(&address.id));
        let outlived = outlived.filter(|address| self.held_by(address.id) == 0);
        let names = outlived.map(|address| {
            (
                address.id,
                address.spec.namespace,
                address.spec.name.clone(),
            )
        });
        for (id, namespace, name) in Vec::from_iter(names.take(OUTLIVED_ADDRESSES_MAX)) {
            let condition = UnusedCondition::Required;
            self.plan(
                namespace,
                &TopologyChange::DeleteAddress { name, condition },
            );
            self.last_outlived = Some(id);
        }
    }

    /// Whether front ends still see an object that this lead deletes at its beginning. Clients must wait:
    /// a declaration of that object would be answered, and have no effect.
    pub fn is_deleting_outlived(&self) -> bool {
        self.last_outlived
            .is_some_and(|id| self.visible.address_by_id(id).is_some())
            || self.is_restoring_workers()
    }
}
