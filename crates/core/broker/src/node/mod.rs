//! A node combines the topology, one shard with a log and one without, and defines the order
//! between them.
//!
//! In each step, [`Node::handle`] executes a command batch and returns log entries; the caller
//! appends them; [`Node::advance`] applies the durable ones, delivers messages and answers
//! commands. Log entries of the node's own (marks, forwarded messages) are returned by the next
//! `handle`.
//!
//! # Invariants
//!
//! * Log entries are applied in the order of their index, each exactly once. An entry is applied
//!   only when every entry up to it that must be synced is durable; in a cluster, when it is committed.
//! * Topology facts follow the order of the log shard even if they are not logged, so that the
//!   topology has a single history.
//! * `planned` is ahead of `visible` by exactly the pending facts.
//! * Each [`Load`](crate::event::Load) is answered by [`Node::record_loaded`],
//!   [`Node::record_gone`] or [`Node::page_loaded`]. Before that, the same record may be requested
//!   again for another queue. A loaded record can be read in the next step, and for as long as it is
//!   among the [`Node::awaited_records`].
//! * A barrier, a commit and the end of a session are answered only when all messages rejected
//!   before have reached their targets.
//!
//! # Caveats
//!
//! The volatile part of a transaction becomes visible when it is executed, not when its durable
//! part is synced. A message that a transaction sends elsewhere (to a dead-letter address or by a
//! forward) is settled and stored in a log entry after that of the transaction. After a crash
//! between the two, the message is redelivered; the commit was not answered in this case.

mod auto_delete;
mod backlog;
mod batch_context;
mod bookmark;
mod branches;
mod change_all;
mod change_reports;
mod checkpoint;
mod commits;
mod created_objects;
mod created_queues;
mod damage;
mod dead_hand_offs;
mod dead_letters;
mod deduplication;
mod deferred_work;
mod definitions;
mod delayed_scans;
mod deleted_targets;
mod digest;
mod disk_full;
mod due_queues;
mod entry_size;
mod execute;
mod extras;
mod figures;
mod forecast;
mod forgotten;
mod full_namespaces;
mod full_queues;
mod hand_offs;
mod handle;
mod history;
mod holding;
mod incoming_keys;
mod intake;
mod job_index;
mod job_rates;
mod job_shares;
mod jobs;
mod lead;
mod leases;
mod live;
mod loads;
mod local_barriers;
mod local_cursors;
mod memory;
mod named_partitions;
mod namespace_sizes;
mod offline;
mod offsets;
mod omittable_records;
mod owner_passes;
mod owner_sizes;
mod page_cache;
mod pending_barriers;
mod pending_removals;
mod policy_passes;
mod publish;
mod publish_notes;
mod publisher_pace;
mod queue_bookmarks;
mod queue_history;
mod queues;
mod rations;
mod reading;
mod recalls;
mod receipts;
mod recording;
mod removal_reports;
mod reports;
mod republisher;
mod retained;
mod retention;
mod retry_queues;
mod routing;
mod routing_rules;
mod salvage;
mod shard;
mod shared_topology;
mod slice_digest;
mod spill;
mod stream_tracking;
mod streams;
mod subscriptions;
mod tables;
mod temporary_targets;
mod timers;
mod unapplied;
mod undelivered;
mod unqueued_sizes;
mod unsynced_publishers;
mod unsynced_records;
mod waiting_room;
mod workers;

use std::collections::{BTreeMap, BTreeSet};

use crate::counters::DeadLetterCounters;
use crate::dispatch::{PendingLoads, Reads, Removal};
use crate::drops::DropReason;
use crate::event::{Effects, Event, OrphanedMessages, Records};
use crate::hold::Hold;
use crate::id::{
    AddressId, Durability, Index, MessageRef, Millis, NamespaceId, QueueId, SessionId, ShardId,
    Token,
};
use crate::per_shard::PerShard;
use crate::schedule::JobGuard;
pub use crate::shard_state::Retention;
use crate::shard_state::{Fact, SettleReason};
use crate::timeline::TimelineRecorder;
use crate::topology::{
    AddressSpec, ImplicitBindingRule, PartitionsSpec, QueueOptions, Route, Topology, TopologyFact,
    TopologyLimits,
};
use backlog::Backlog;
use branches::BranchTable;
pub use checkpoint::{NodeCheckpoint, NodeSnapshot};
use created_objects::CreatedObjects;
use created_queues::CreatedQueues;
use deferred_work::DeferredWork;
use definitions::WatchedChanges;
use delayed_scans::DelayedScans;
use deleted_targets::DeletedTargets;
pub use digest::{MACHINE_VERSION, MACHINE_VERSION_SEVENTH, StateDigest};
pub use entry_size::ENTRY_BYTES_MAX;
pub use forecast::StartForecast;
use full_namespaces::StorageLimits;
use full_queues::RefusedMessages;
use history::HistoryCopies;
pub use intake::{ConsumerSides, IntakeReport, SharingRecord};
pub use lead::LeadRemains;
pub use local_cursors::LocalCursor;
use memory::StoredMemory;
pub use named_partitions::NamedExpiry;
pub use namespace_sizes::NamespaceWalk;
use page_cache::PageCache;
use pending_barriers::PendingBarriers;
use pending_removals::PendingRemovals;
use publisher_pace::PacedSessions;
pub use publisher_pace::{PublisherPace, PublisherPaces};
use queue_bookmarks::DecidedBookmarks;
use queue_history::HistoryWork;
use reading::ReadingState;
use recalls::RecallProgress;
use republisher::Republisher;
use retained::RetainedWork;
use retention::RetentionProgress;
pub use retention::{PartitionReaders, ReadersRule, ShedMessages, SpaceDemand};
pub use salvage::{LOST_AND_FOUND, SalvageOutcome, SalvageReplay};
use shard::{PendingEntry, Shard};
use slice_digest::RequestedDigest;
pub use slice_digest::{SliceDigest, StateSlice};
use stream_tracking::TrackingTables;
use temporary_targets::TemporaryTargets;
use timers::TimerProgress;
use undelivered::UndeliveredRemovals;
use unqueued_sizes::UnqueuedSizes;
use waiting_room::WaitingRoom;
use workers::WorkerProgress;

/// The configuration of a node.
#[derive(Clone)]
pub struct NodeConfig {
    /// Addresses that always exist; their ids follow from their order.
    pub addresses: Vec<AddressSpec>,
    /// Which queues get an implicit binding, and to which address.
    pub implicit_binding: ImplicitBindingRule,
    pub limits: TopologyLimits,
    /// The hash of a key that readers of partitions filter by.
    pub tag_hash: fn(&str) -> u32,
    /// The options of queues that are created because a message was sent to them.
    pub implicit_options: fn(&str) -> QueueOptions,
    /// How long these partitions keep their messages, if their attributes say so.
    pub partition_age_ms: fn(&PartitionsSpec) -> Option<u64>,
    /// The same for all other partitions, given the age of the retention: a parameter may replace that.
    pub default_age_ms: fn(&Topology, Option<u64>) -> Option<u64>,
}

pub struct Node {
    /// Includes all decided changes.
    planned: Topology,
    /// Includes only durable changes; front ends see this one.
    visible: Topology,
    /// `visible` without its volatile objects, while a member of a cluster leads or has [read](definitions) some. It
    /// is what remains of the lead, and would take too long to build then.
    logged: Option<Topology>,
    /// The facts that `visible` has applied since `planned` was made from it.
    unshared_facts: u64,
    tag_hash: fn(&str) -> u32,
    implicit_options: fn(&str) -> QueueOptions,
    partition_age_ms: fn(&PartitionsSpec) -> Option<u64>,
    default_age_ms: fn(&Topology, Option<u64>) -> Option<u64>,
    named_expiry: Option<NamedExpiry>,
    /// Deletions that are decided but not applied; `visible` still has these objects.
    deleted_targets: DeletedTargets,
    created_queues: CreatedQueues,
    shards: PerShard<Shard>,
    pending_removals: PendingRemovals,
    /// The session that is told of the removals in a namespace.
    removal_watchers: BTreeMap<NamespaceId, SessionId>,
    /// The session that is told of the messages that jobs send.
    job_watcher: Option<(SessionId, Token)>,
    /// Repeating jobs with a sender wait until the front end has set it.
    job_guard: Option<JobGuard>,
    temporary_targets: TemporaryTargets,
    created_objects: CreatedObjects,
    stored_memory: StoredMemory,
    storage_limits: StorageLimits,
    unqueued: UnqueuedSizes,
    tracking: TrackingTables,
    undelivered: UndeliveredRemovals,
    branches: BranchTable,
    timer_progress: TimerProgress,
    delayed_scans: DelayedScans,
    recall_progress: RecallProgress,
    waiting_room: WaitingRoom,
    republisher: Republisher,
    history_copies: HistoryCopies,
    retained: RetainedWork,
    histories: HistoryWork,
    decided_bookmarks: DecidedBookmarks,
    /// Selects the partition for messages without one, round-robin.
    next_partition: u64,
    /// The route of the last message that the broker published; kept to reuse its memory.
    latest_route: Route,
    /// The version of `planned` in which the targets of routing rules were last looked for.
    targets_checked: u64,
    /// The last address that this lead has deleted at its beginning.
    last_outlived: Option<AddressId>,
    page_cache: PageCache,
    /// When to check whether a queue has reached its idle limit.
    idle: BTreeSet<(Millis, QueueId)>,
    idle_at: BTreeMap<QueueId, Millis>,
    retention: RetentionProgress,
    /// Commands that wait for earlier removals.
    pending_barriers: PendingBarriers,
    /// Requested records of messages to be forwarded.
    pending_loads: PendingLoads,
    deferred_work: DeferredWork,
    backlog: Backlog,
    /// The time of the last `advance`.
    advanced: Millis,
    /// New messages for the log are refused.
    disk_full: bool,
    /// Jobs that continue wait.
    has_alarm: bool,
    /// The messages of which this alarm has let a dead letter pass.
    moved_in_alarm: BTreeSet<MessageRef>,
    /// Messages that full queues refused and dead-letter.
    refused: RefusedMessages,
    paced: PacedSessions,
    dead_letters: DeadLetterCounters,
    unroutable: crate::unroutable::UnroutableDrops,
    /// For a record of what was lost.
    orphaned: Vec<OrphanedMessages>,
    requested_digest: RequestedDigest,
    recorder: TimelineRecorder,
    /// Set while a follower serves reads.
    reading: Option<Box<ReadingState>>,
    workers: WorkerProgress,
    /// Set if it admits workers.
    watched: Option<WatchedChanges>,
}

/// The parts of a node that outlive a lead.
struct NodeParts {
    topology: Topology,
    log: Shard,
    tag_hash: fn(&str) -> u32,
    implicit_options: fn(&str) -> QueueOptions,
    partition_age_ms: fn(&PartitionsSpec) -> Option<u64>,
    default_age_ms: fn(&Topology, Option<u64>) -> Option<u64>,
}

impl Node {
    pub fn new(config: NodeConfig) -> Node {
        Node::of(NodeParts {
            topology: Topology::new(&config.addresses, config.implicit_binding, config.limits),
            log: Shard::new(ShardId::LOG),
            tag_hash: config.tag_hash,
            implicit_options: config.implicit_options,
            partition_age_ms: config.partition_age_ms,
            default_age_ms: config.default_age_ms,
        })
    }

    /// A node that does not lead.
    fn of(parts: NodeParts) -> Node {
        let mut shards = PerShard::new(Shard::new);
        shards[ShardId::LOG] = parts.log;
        Node {
            planned: parts.topology.clone(),
            visible: parts.topology,
            logged: None,
            unshared_facts: 0,
            tag_hash: parts.tag_hash,
            implicit_options: parts.implicit_options,
            partition_age_ms: parts.partition_age_ms,
            default_age_ms: parts.default_age_ms,
            named_expiry: None,
            deleted_targets: DeletedTargets::default(),
            created_queues: CreatedQueues::default(),
            shards,
            pending_removals: PendingRemovals::default(),
            removal_watchers: BTreeMap::new(),
            job_watcher: None,
            job_guard: None,
            temporary_targets: TemporaryTargets::default(),
            created_objects: CreatedObjects::default(),
            stored_memory: StoredMemory::default(),
            storage_limits: StorageLimits::default(),
            unqueued: UnqueuedSizes::default(),
            tracking: TrackingTables::default(),
            undelivered: UndeliveredRemovals::default(),
            branches: BranchTable::default(),
            timer_progress: TimerProgress::default(),
            delayed_scans: DelayedScans::default(),
            recall_progress: RecallProgress::default(),
            waiting_room: WaitingRoom::default(),
            republisher: Republisher::default(),
            dead_letters: DeadLetterCounters::default(),
            unroutable: Default::default(),
            history_copies: HistoryCopies::default(),
            retained: RetainedWork::default(),
            histories: HistoryWork::default(),
            decided_bookmarks: DecidedBookmarks::default(),
            next_partition: 0,
            latest_route: Route::default(),
            targets_checked: 0,
            last_outlived: None,
            page_cache: PageCache::default(),
            idle: BTreeSet::new(),
            idle_at: BTreeMap::new(),
            retention: RetentionProgress::default(),
            pending_barriers: PendingBarriers::default(),
            pending_loads: PendingLoads::default(),
            deferred_work: DeferredWork::default(),
            backlog: Backlog::default(),
            advanced: Millis(0),
            disk_full: false,
            has_alarm: false,
            moved_in_alarm: BTreeSet::new(),
            refused: RefusedMessages::default(),
            paced: PacedSessions::default(),
            orphaned: Vec::new(),
            requested_digest: RequestedDigest::default(),
            recorder: TimelineRecorder::default(),
            reading: None,
            workers: WorkerProgress::default(),
            watched: None,
        }
    }

    /// The topology that front ends use for routing.
    pub fn topology(&self) -> &Topology {
        &self.visible
    }

    /// The node is a member of a cluster, where the end of a lead must not lose what applications share.
    /// From now on only objects with an owner, and non-durable auto-delete queues, are volatile, and every
    /// log entry waits for its commit.
    pub fn set_replicated(&mut self) {
        self.planned.set_replicated();
        self.visible.set_replicated();
        self.shards[ShardId::LOG].awaits_commits = true;
    }

    /// The version that the cluster has logged. A member sets it before it leads, and when it rises.
    pub fn set_machine_version(&mut self, version: u32) {
        self.planned.set_machine_version(version);
        self.visible.set_machine_version(version);
    }

    /// All log entries up to this one are durable. In a cluster they are committed, too.
    pub fn synced(&mut self, index: Index) {
        let shard = &mut self.shards[ShardId::LOG];
        shard.synced = shard.synced.max(index);
        shard.unsynced.synced(index);
        shard.omittable.synced(index);
        self.paced.unsynced.synced(index);
    }

    /// The time has skipped ahead. No client could act meanwhile, so their time limits are extended.
    pub fn time_skipped(&mut self, ms: u64) {
        self.idle_at.values_mut().for_each(|at| *at = at.plus(ms));
        self.idle = self.idle_at.iter().map(|(id, at)| (*at, *id)).collect();
        for shard in self.shards.values_mut() {
            shard.dispatch.postpone_ack_deadlines(ms);
        }
    }

    fn count_drops(&mut self, reason: DropReason, messages: u64) {
        let drops = &mut self.shards[ShardId::LOG].dispatch.drops;
        drops.count(reason, messages);
        if self.recorder.subject.is_some() && messages > 0 {
            self.note_dropped(None, reason);
        }
    }

    /// Settles a removed message in its queue.
    fn removal_decided(&mut self, removal: &Removal, reason: SettleReason) {
        self.republisher.settled(removal, reason);
        self.shard(removal.queue).dispatch.removal_decided(removal);
    }

    /// Applies durable log entries, fires delayed messages and delivers messages. Call it after
    /// each of the other methods. While [`Node::has_work`], call [`Node::handle`] again.
    pub fn advance(&mut self, now: Millis, records: &dyn Records, effects: &mut Effects) {
        self.recorder.now = now;
        if self.planned.has_rules() {
            self.keep_routing_rules();
        }
        self.take_removals();
        let version = self.visible.version();
        self.apply_durable(now, effects);
        if self.visible.version() != version {
            self.share_topology();
        }
        self.advanced = now;
        if self.storage_limits.is_used() {
            self.count_unqueued(now, records, effects);
            self.check_storage_limits(now);
        }
        self.pending_loads.advance(now);
        self.trim(now, effects);
        for shard in self.shards.values_mut() {
            let units = shard
                .dispatch
                .advance(&shard.state, &self.visible, now, records, effects);
            self.visible.work().charge(units);
            while let Some(source) = shard.dispatch.filters.next_exhausted() {
                self.visible.note_exhausted_consumer(source);
            }
        }
        if self.recorder.is_on() {
            self.record_events(&effects.events, records);
        }
        self.take_removals();
        self.copy_histories(now, records, effects);
        self.run_retained_jobs(now, records, effects);
        if !self.workers.receivers.is_empty() {
            self.log_late_hand_offs(now);
        }
        self.retry_undelivered(now);
        self.prefer_held_removals();
        self.process_removals(now, records, effects);
        self.process_refused(now, records);
        self.admit_waiting(now, records, effects);
        self.run_timers(now, records, effects);
        self.scan_delayed(now, records, effects);
        self.process_own_refused(now, records);
        self.advance_histories(now, records, effects);
        self.release_spilled(now, effects);
        self.update_charges(now);
        self.page_cache.evict(&mut self.shards[ShardId::LOG].state);
    }

    /// Whether the next entry of a shard must wait although it is durable.
    fn is_entry_held(&self, shard: ShardId) -> bool {
        match shard == ShardId::LOG {
            true => self.is_deletion_held(),
            false => self.awaits_creation(),
        }
    }

    fn take_removals(&mut self) {
        for shard in self.shards.values_mut() {
            self.pending_removals.extend(shard.dispatch.take_removals());
        }
    }

    fn apply(
        &mut self,
        pending: PendingEntry,
        source: ShardId,
        now: Millis,
        effects: &mut Effects,
    ) {
        if source == ShardId::LOG {
            self.digest_before(pending.index);
            self.retained.jobs.applied_entries += 1;
        }
        if !self.retained.targets.is_empty() {
            self.resume_copies(&pending.facts);
        }
        if self.recorder.is_on() {
            self.record_facts(pending.index, &pending.facts);
        }
        for fact in &pending.facts {
            match fact {
                Fact::Topology(change) => {
                    self.record_topology(change, now);
                    if let TopologyFact::AddressRemoved { id, .. } = change {
                        self.cancel_held_by(*id);
                    }
                    self.visible.apply(change);
                    self.visible.work().charge(crate::work::cost::CHANGE);
                    self.unshared_facts += 1;
                    if let Some(logged) = &mut self.logged
                        && change.durability() == Durability::Durable
                    {
                        logged.apply(change);
                    }
                    self.sweep_orphans();
                    self.deleted_targets.applied(change, self.visible.version());
                    let last = self.shards[ShardId::LOG].state.applied();
                    let last = pending.index.unwrap_or(last);
                    self.temporary_targets.applied(change, last);
                    self.watch_change(last, Some(change));
                    for shard in self.shards.values_mut() {
                        // The shard of a log entry applies the change with the entry.
                        if shard.id != source || pending.index.is_none() {
                            if shard.id == ShardId::VOLATILE {
                                shard.state.advance_time(pending.time);
                            }
                            shard.apply_topology(change, effects);
                        }
                    }
                    if let TopologyFact::QueueSet { id, .. } = change {
                        self.created_queues.applied(*id);
                        self.watch_idle(*id, now);
                    } else if let TopologyFact::NamespaceSet { id, .. }
                    | TopologyFact::NamespaceClosed { id } = change
                    {
                        self.follow_storage_limit(*id);
                    } else if Hold::is_released_by(change) {
                        self.release_hold(now);
                    }
                    effects
                        .events
                        .push(Event::Changed(std::sync::Arc::new(change.clone())));
                }
                Fact::QueueBookmarks(change) => self.decided_bookmarks.applied(change),
                Fact::Retained(retained) => self.retained.applied(retained),
                Fact::QueueHistory(fact) => self.page_cache.kept(fact),
                Fact::Recalled(mark) => self.recall_progress.decided.remove(*mark),
                Fact::Decided { transaction, .. } => self.branches.applied(*transaction),
                Fact::Worker(fact) => self.worker_fact_applied(fact, pending.index, effects),
                Fact::Settled { .. }
                | Fact::Returned { .. }
                | Fact::Annotated { .. }
                | Fact::Marked { .. }
                | Fact::Cursor { .. }
                | Fact::Lease { .. }
                | Fact::Producer { .. }
                | Fact::Bookmark(_)
                | Fact::Trimmed { .. }
                | Fact::Started { .. }
                | Fact::Offsets(_)
                | Fact::NamedPartition(_)
                | Fact::KeysKept { .. }
                | Fact::Fired { .. }
                | Fact::Rescheduled { .. }
                | Fact::Prepared { .. }
                | Fact::Branched { .. }
                | Fact::Finished { .. }
                | Fact::Forwarded { .. } => {}
            }
        }
        if self.storage_limits.is_used() {
            self.count_arrivals(&pending.heads, &pending.facts);
            if source == ShardId::LOG {
                self.unqueued.applies(&pending, &self.shards[source].state);
            }
        }
        let buckets = self.timer_progress.applied(&pending.facts);
        if source == ShardId::LOG {
            self.page_cache.stored(&pending.heads);
        }
        let shard = &mut self.shards[source];
        let units = shard.apply(pending, effects);
        let survey = &mut self.stored_memory.survey;
        let entries = shard.keys_and_shared_messages();
        survey.note_entries(source, entries, self.visible.memory());
        self.visible.work().charge(units);
        if !self.shards[source].forgotten.is_empty() {
            self.count_forgotten(source);
        }
        if self.recorder.is_on() {
            self.record_stored(source);
        }
        let state = &self.shards[ShardId::LOG].state;
        self.timer_progress.drop_removed_buckets(&buckets, state);
        self.waiting_room.drop_removed_buckets(&buckets, state);
        self.delayed_scans.drop_removed_buckets(&buckets, state);
        self.unqueued.drop_removed_buckets(&buckets, state);
    }

    pub fn has_work(&self) -> bool {
        self.shards.values().any(Shard::has_work)
            || self.has_entries_to_apply()
            || !self.republisher.is_empty()
            || !self.refused.is_empty() && self.can_republish()
            || self.pending_barriers.is_ready(&self.shards)
            || self.pending_removals.needs_step
            || self.delayed_scans.needs_step
            || self.is_deletion_released()
            || self.has_retained_work()
            || self.histories.needs_step
            || self.storage_limits.is_measuring()
            || self.unqueued.needs_step
            || self.stored_memory.is_behind()
    }

    /// Whether messages that were removed from their queues have not reached their targets yet.
    pub fn is_forwarding(&self) -> bool {
        let mut shards = self.shards.values();
        !self.republisher.is_empty()
            || !self.refused.is_empty()
            || shards.any(|shard| shard.dispatch.is_removing(u64::MAX))
    }

    /// Removes the delivery marks of undelivered messages. Call it at a shutdown after all sessions
    /// have ended; the next command batch logs it.
    pub fn settle_marks(&mut self) {
        let shard = &mut self.shards[ShardId::LOG];
        shard.dispatch.settle_marks(&shard.state);
    }

    /// The latest time for the next call of [`Node::advance`].
    pub fn deadline(&self) -> Option<Millis> {
        let shards = self.shards.values().map(|shard| shard.dispatch.deadline());
        let others = [
            self.timers_deadline(),
            self.retention_deadline(),
            self.pending_loads.deadline(),
            self.deferred_work.deadline(),
            self.undelivered.deadline(),
            self.waiting_room.deadline(),
            self.histories.deadline(),
            self.storage_limits.deadline(),
            self.survey_deadline(),
            self.receipt_deadline(),
        ];
        shards.chain(others).flatten().min()
    }

    /// The shard of a queue.
    fn shard(&mut self, queue: QueueId) -> &mut Shard {
        &mut self.shards[queue.shard()]
    }

    /// Reads of partitions, which are all in the log shard.
    fn reads(&mut self) -> &mut Reads {
        &mut self.shards[ShardId::LOG].dispatch.reads
    }
}
