//! The beginning and the end of a lead.
//!
//! A node that leads decides and delivers. One that does not lead only applies log entries: a start
//! and a follower replay them from the log ([`Node::replay`]), and a single node that has ceased to lead
//! applies those that it had decided before ([`Node::follow`]). All go through the same code, and
//! [`Node::begin_lead`] ends all.
//!
//! Sessions, deliveries, volatile queues and temporary addresses belong to one lead. For clients its
//! end is a crash that lost no durable message, unless a [worker](crate::workers) restores their sessions.

use super::shard::Shard;
use super::{Node, NodeParts};
use crate::bytes::Undecodable;
use crate::command_batch::MessageHead;
use crate::id::{Index, Millis, ShardId};
use crate::shard_state::{Fact, TransactionDecision, WorkerFact};

/// What belonged to a lead that has ended. To drop it takes time in proportion to the number of queues, so
/// a caller that must not stall does that on another thread.
pub struct LeadRemains {
    _leader: Box<Node>,
}

impl Node {
    /// Applies a log entry again. `metas` gives each message's record size and the bytes that
    /// [`MessageHead::encode_meta`] wrote. An entry that the checkpoint covers is skipped.
    pub fn replay(
        &mut self,
        index: Index,
        time: Millis,
        metas: &mut dyn Iterator<Item = (u32, &[u8])>,
        facts: &[u8],
    ) -> Result<(), Undecodable> {
        if index <= self.shards[ShardId::LOG].state.applied() {
            return Ok(());
        }
        let heads = metas
            .map(|(size, meta)| MessageHead::decode_meta(size, meta))
            .collect::<Result<Vec<_>, _>>()?;
        let facts = Fact::decode_all(facts)?;
        let log = &mut self.shards[ShardId::LOG];
        log.synced = log.synced.max(index);
        // Pages must leave the memory as they did in the lead that wrote these entries.
        self.page_cache.stored(&heads);
        self.timer_progress.replayed(&facts);
        for fact in &facts {
            if let Fact::QueueHistory(fact) = fact {
                self.page_cache.kept(fact);
            }
        }
        self.apply_replayed(index, time, &heads, &facts)
    }

    fn apply_replayed(
        &mut self,
        index: Index,
        time: Millis,
        heads: &[MessageHead],
        facts: &[Fact],
    ) -> Result<(), Undecodable> {
        for fact in facts {
            if let Fact::Topology(fact) = fact {
                self.read_definition(index, fact)?;
            } else if matches!(fact, Fact::Worker(it) if **it == WorkerFact::LeadBegan) {
                self.drop_volatile_definitions();
                self.watch_change(index, None);
            }
        }
        let state = &mut self.shards[ShardId::LOG].state;
        let applied = state.apply(index, time, heads, facts);
        self.visible.work().charge(applied.cost(heads.len()));
        if self.reading.is_some() {
            self.replayed_for_readers(facts, &applied.partitions);
        }
        Ok(())
    }

    /// Begins to lead: aborts transactions without a decision, except prepared branches, and starts to look
    /// at all queues.
    pub fn begin_lead(&mut self, now: Millis) {
        assert!(self.has_followed(), "decided entries are applied first");
        let unused = self.unused_addresses_of_workers();
        self.begin_definitions();
        self.shards[ShardId::LOG].begin_lead();
        self.set_hold(self.visible.hold());
        let first = self.shards[ShardId::LOG].upcoming();
        self.recorder.begin_lead(&self.visible, first, now);
        let undecided: Vec<_> = self.shards[ShardId::LOG].state.undecided().collect();
        for transaction in undecided {
            self.republisher.fact(Fact::Decided {
                transaction,
                decision: TransactionDecision::Abort,
            });
            self.republisher.fact(Fact::Finished { transaction });
        }
        // The only participant has each decision that it finds here.
        let unfinished: Vec<_> = self.shards[ShardId::LOG].state.unfinished().collect();
        for (transaction, _) in unfinished {
            self.republisher.fact(Fact::Finished { transaction });
        }
        self.stored_memory.begin_lead(&self.planned);
        self.tracking.lead_began = now;
        self.restore_branches();
        self.restore_storage_limits();
        self.restore_waiting_room();
        self.restore_retained();
        self.restore_replays(now);
        self.restore_workers();
        self.delete_outlived_queues();
        self.delete_outlived_addresses(&unused);
        let closed: Vec<_> = self.planned.closed_namespaces().collect();
        for namespace in closed {
            self.empty_namespace(namespace);
        }
        // The previous lead may have ended before a policy was applied to all objects.
        for namespace in self.planned.namespaces_with_policies() {
            self.apply_policies(namespace, None);
        }
        self.sweep_orphans();
        let Shard {
            state, dispatch, ..
        } = &mut self.shards[ShardId::LOG];
        dispatch.restore_delays(state, now);
        for id in state.refusing_queues() {
            dispatch.configured(id, state);
        }
        let queues = state.queue_ids();
        self.resume_queues(queues.into_iter(), now);
    }

    /// Ceases to lead. Only the shard state and the durable topology are left, and in a single node the
    /// entries that were decided but not applied.
    pub fn cease_lead(&mut self) -> LeadRemains {
        let mut log = std::mem::replace(&mut self.shards[ShardId::LOG], Shard::new(ShardId::LOG));
        std::mem::swap(&mut log.dispatch, &mut self.shards[ShardId::LOG].dispatch);
        log.state.placements = Default::default();
        (self.recorder).cease_lead(log.state.applied(), self.advanced);
        let topology = match self.logged.take() {
            Some(logged) => logged.replacing(&self.visible),
            None => self.visible.durable(),
        };
        let parts = NodeParts {
            topology,
            log: log.cease_lead(),
            tag_hash: self.tag_hash,
            implicit_options: self.implicit_options,
            partition_age_ms: self.partition_age_ms,
            default_age_ms: self.default_age_ms,
        };
        let mut next = Node::of(parts);
        next.page_cache = std::mem::take(&mut self.page_cache);
        next.set_retention(self.retention.retention);
        next.spare_like_files_of(self.retention.sparing.file_bytes);
        next.retention.unread.rule = self.retention.unread.rule;
        next.recorder = std::mem::take(&mut self.recorder);
        next.named_expiry = self.named_expiry;
        next.disk_full = self.disk_full;
        next.set_machine_version(self.visible.machine_version());
        next.watched = self.watched.take();
        // A copy would keep every object that changes while the node follows.
        next.planned = next.visible.emptied();
        LeadRemains {
            _leader: Box::new(std::mem::replace(self, next)),
        }
    }

    /// Applies the entries that were decided before the lead ended, as far as they are durable.
    pub fn follow(&mut self) -> Result<(), Undecodable> {
        while let Some(entry) = self.shards[ShardId::LOG].next_to_apply() {
            let index = entry.index.expect("a lead leaves logged entries only");
            self.apply_replayed(index, entry.time, &entry.heads, &entry.facts)?;
        }
        Ok(())
    }

    /// Whether everything that was decided before is applied, so that a lead can begin.
    pub fn has_followed(&self) -> bool {
        !self.shards[ShardId::LOG].has_pending()
    }
}
