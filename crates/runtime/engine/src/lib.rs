//! Connects the broker to the store: writes the broker's log entries, reports completions to the
//! node, and reads records and pages back. All effects of the node are executed here.
//!
//! The engine is a single node or a member of a cluster ([`EngineRole`]).
//!
//! [`offline`] reads and repairs a data directory that no server uses. The crate `simulator` runs
//! whole nodes and their clients on a simulated disk, through [`simulation`].
//!
//! Invariant: the engine opens no socket and reads no configuration. It gets [`EngineSettings`] and
//! a [`store::Disk`].
//!
//! Caveats:
//! - While the disk is full the node refuses new messages. Messages that it accepted before,
//!   and messages whose refusal could not be reported use the log's
//!   space that is reserved for settlements. If that is used up, too, the process stops. Messages
//!   that it moves itself take only a part of that space.
//! - A message that is no longer in the log when it is read back is skipped: it was settled in the
//!   meantime, or is set aside as damaged (`damage`).

// These macros panic if the stream is closed: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod backup;
pub mod backup_reader;
mod checkpoint_state;
mod checkpoints;
mod cleaning;
pub mod clock;
mod conversions;
pub mod copy_marks;
mod damage;
pub mod damage_report;
mod disk_shortage;
mod error;
mod eviction;
pub mod hold;
mod inflated_sizes;
mod lead;
mod lookup;
mod member;
pub mod offline;
mod omissions;
mod open;
mod pending_jump;
pub mod progress;
mod read_back;
mod repair;
mod restore;
mod settings;
pub mod simulation;
pub mod sizes;
mod stored_records;
pub mod taps;
#[cfg(test)]
mod testing;
mod unapplied_users;
mod units;
mod unsynced;
mod upgrade;
mod volatile;

use std::cell::LazyCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use broker::command_batch::{CommandBatch, MessageBatch};
use broker::event::{
    Effects, Event, OrphanedMessages, PageSlot, Records, ReportedChange, ShardEntry,
};
use broker::id::{Index, Millis, SessionId, ShardId};
use broker::memory::BufferLimits;
use broker::node::{Node, PublisherPace};
use broker::timeline::TimelineRecorder;
use broker::topology::Topology;
use broker::work::cost;
use gateway::event_loop::Engine;
use store::{AppendDurability, Completion, EntryClass, LogEntryBuilder, LogShard};

pub use cleaning::SpaceUsage;
pub use disk_shortage::LackingSpace;
pub use error::EngineError;
pub use member::{EngineRole, LeadChange};
pub use open::has_clusters;
pub use settings::{EngineSettings, node_config};
pub use store::{DiskFigures, SYNC_BUCKETS_US};
pub use unapplied_users::UnappliedUsers;
pub use units::megabytes;
pub use upgrade::UpgradeError;

use backup::RunningBackup;
use cleaning::{CompactionEnd, LogCleaner};
use member::EngineMember;
use stored_records::StoredRecords;
use taps::MessageTaps;

/// The only log shard.
pub const SHARD: LogShard = LogShard::new(ShardId::LOG.0);

// No command makes an entry too large. Its last message is the largest one and goes to 1,000,000 queues, and the
// rest is left for its last change of the topology.
const _: () = assert!(
    broker::node::ENTRY_BYTES_MAX
        + store::RECORD_BYTES_MAX
        + 1_000_000 * MessageBatch::DESTINATION_BYTES_MAX
        + (64 << 20)
        <= store::LOG_ENTRY_BYTES_MAX
        && MessageBatch::MESSAGES_MAX <= store::LOG_ENTRY_MESSAGES_MAX
);

/// Gets the stored topology before a start changes the data directory, and may refuse the start.
pub type StartCheck<'a> = &'a dyn Fn(&Topology) -> Result<(), String>;

pub struct BrokerEngine {
    node: Node,
    member: Option<Box<EngineMember>>,
    /// See [`EngineRole::Waits`].
    waits: bool,
    unapplied_users: UnappliedUsers,
    jump: pending_jump::PendingJump,
    records: StoredRecords,
    cleaner: LogCleaner,
    damage: damage::DamageContainment,
    backup: Option<RunningBackup>,
    effects: Effects,
    next_tag: u64,
    /// The node's number of each running search, by tag. Numbers start again with each lead.
    searches: HashMap<u64, u64>,
    /// When the log may next say that a search has skipped segments.
    next_search_warning: Millis,
    unsynced: unsynced::UnsyncedEntries,
    /// When this many more are appended, settled log entries leave the cache.
    bytes_until_eviction: usize,
    /// The last entry that is part of the newest checkpoint.
    checkpointed: Index,
    upkeep: progress::UpkeepCounts,
    /// Buffer that is reused for the metadata of each record.
    meta: Vec<u8>,
    shed_warning: disk_shortage::ShedWarning,
    pub taps: MessageTaps,
}

impl BrokerEngine {
    /// Random number that was created with the data directory.
    pub fn identity(&self) -> u128 {
        self.records.store.node().0
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn recorder(&mut self) -> &mut TimelineRecorder {
        self.node.recorder_mut()
    }

    pub fn topology(&self) -> &Topology {
        self.node.topology()
    }

    /// Spills volatile messages and pages beyond the memory budget to disk.
    fn spill(&mut self, now: Millis) {
        let volatile = &mut self.records.volatile;
        for slot in self.effects.freed.drain(..) {
            volatile.free_page(slot);
        }
        if let Some(pages_max) = volatile.pages_max() {
            let write = &mut |page| volatile.keep_page(page);
            self.node.spill(pages_max, write);
            volatile.pages_kept();
        }
        volatile.work(now);
        if let bytes @ 1.. = volatile.fill_slice() {
            self.node.topology().work().charge(cost::bytes(bytes));
        }
        self.limit_republishing();
    }

    fn append(&mut self, entry: ShardEntry) -> Result<(), EngineError> {
        if entry.shard == ShardId::VOLATILE {
            self.records.volatile.insert(entry);
            return Ok(());
        }
        let (index, bytes) = (entry.index.0, entry.records.len());
        let too_large = |_| EngineError::FrameTooLarge { index, bytes };
        let sizes = entry.heads.iter().map(|head| head.size);
        let mut builder = LogEntryBuilder::with_padded_records(entry.records.into_parts(), sizes)
            .map_err(too_large)?;
        if !entry.late.is_empty() {
            let mut late = entry.late;
            builder.fill_late(move |records| late.fill(records));
        }
        if entry.heads.iter().any(lookup::has_keys) {
            builder.mark_keys();
        }
        for (slot, head) in (0..).zip(entry.heads.iter()) {
            self.meta.clear();
            head.encode_meta(&mut self.meta);
            builder
                .set_meta(store::RecordSlot::new(slot), &self.meta)
                .map_err(too_large)?;
        }
        if !entry.facts.is_empty() {
            builder.push_facts(&entry.facts).map_err(too_large)?;
        }
        let time = store::LogTime(entry.time.0);
        // A lead begins after its term's first entry, and a single node has no elections.
        let term = self.records.store.last_term(SHARD);
        let finished = builder.finish(store::LogIndex::new(index), SHARD, term, time);
        let durability = if entry.must_sync {
            AppendDurability::Awaited
        } else {
            AppendDurability::Lazy
        };
        let bytes = finished.memory_bytes();
        self.unsynced.push(entry.index, bytes);
        self.bytes_until_eviction = self.bytes_until_eviction.saturating_sub(bytes);
        if let Some(member) = &mut self.member {
            return member.propose(finished, durability, &mut self.records.store);
        }
        // The node relies on this log entry; perhaps it was created before the node learned that
        // the disk is full.
        let class = if entry.essential || self.records.store.disk_full() {
            EntryClass::Essential
        } else {
            EntryClass::Ordinary
        };
        self.records
            .store
            .append(finished, durability, class)
            .map_err(EngineError::Append)?;
        if let records @ 1.. = self.node.omittable_records(entry.index).count() {
            self.records.store.expect_omissions(records);
        }
        Ok(())
    }

    /// Whether [`BrokerEngine::commit`] would probably sync in the calling thread.
    pub fn commits_inline(&self) -> bool {
        self.member.is_none() && self.records.store.commits_itself()
    }

    /// When the next sync is due, if it is put off.
    pub fn sync_pause_end(&self) -> Option<Instant> {
        self.records.store.sync_pause_end()
    }

    /// Whether a sync that clients wait for runs, or begins at once.
    pub fn is_syncing_awaited(&self) -> bool {
        self.records.store.is_syncing_awaited()
    }

    /// Blocks until the store has finished something, at most for `limit`.
    pub fn await_completion(&self, limit: Duration) {
        self.records.store.await_completion(limit);
    }

    /// `None` during a handover: the node could not act on it.
    fn node_deadline(&self) -> Option<Millis> {
        if self.node.is_reading() {
            return self.node.reads_deadline();
        }
        let may_decide = self.member.as_deref().is_none_or(EngineMember::may_decide);
        self.node.deadline().filter(|_| may_decide)
    }

    #[inline]
    fn buffer_limits(&self) -> BufferLimits {
        self.node.topology().memory().buffer_limits()
    }

    /// Fits the caches and the window of replication to the limit of memory. Must be called in each turn of a lead.
    #[inline]
    pub fn fit_buffers(&mut self) {
        let limits = self.buffer_limits();
        self.node.limit_awaited_records(limits.awaited_records);
        if let Some(member) = &mut self.member {
            member.replica.limit_window(limits.replication_window);
            self.records.store.limit_kept_tail(limits.kept_entries);
        }
    }

    /// Whether the store has no space for new messages.
    pub fn disk_full(&self) -> bool {
        self.records.store.disk_full()
    }

    /// What the disk holds, as of the last second in which something has changed.
    pub fn space(&self) -> SpaceUsage {
        let mut usage = self.cleaner.usage();
        if let Some(replica) = self.replica() {
            let is_behind = usage.slows_publishers || replica.awaits_compaction();
            usage.slows_publishers = is_behind && self.role() == EngineRole::Leads;
        }
        usage
    }

    /// The disk alarm is raised below this much free space.
    pub fn set_disk_alarm_bytes(&mut self, free_bytes: u64) {
        self.cleaner.alarm_bytes = free_bytes;
    }

    /// See [`Node::set_routing_rules`](broker::node::Node::set_routing_rules).
    pub fn set_routing_rules(
        &mut self,
        namespace: broker::id::NamespaceId,
        rules: broker::topology::RoutingRules,
    ) {
        self.node.set_routing_rules(namespace, rules);
    }

    /// Replaces the retention of the settings.
    pub fn set_retention(&mut self, retention: broker::node::Retention) {
        self.node.set_retention(retention);
    }

    /// While the disk has room, age removes no message of a partition that has the default retention.
    pub fn spare_all_expired(&mut self) {
        self.node.spare_like_files_of(u64::MAX);
    }

    /// Replaces [`EngineSettings::lite_topic_idle_ms_min`].
    pub fn set_lite_topic_idle_ms_min(&mut self, ms: u64) {
        self.node.set_named_expiry(settings::named_expiry(ms));
    }

    /// Runs large jobs in one piece from now on: before a stop there are no other clients to stall.
    pub fn disable_slicing(&mut self) {
        self.node.set_slice_limits(usize::MAX, usize::MAX);
    }

    /// Whether no checkpoint is being written, so that [`BrokerEngine::close`] can write the last
    /// one.
    pub fn can_close(&self) -> bool {
        self.records.store.can_checkpoint()
    }

    /// Whether dead letters are still being moved to their dead-letter queues.
    pub fn is_dead_lettering(&self) -> bool {
        self.node.is_forwarding()
    }

    /// Removes the delivery marks of undelivered messages with the next step. All sessions must have
    /// ended. A member that leads calls it before its handover, and steps until
    /// [`BrokerEngine::is_all_applied`].
    pub fn settle_marks(&mut self) {
        self.node.settle_marks();
    }

    /// Writes a last checkpoint and all pending data. All sessions must have ended.
    pub fn close(mut self, now: Millis) -> Result<(), EngineError> {
        if self.role() == EngineRole::Single {
            self.settle_marks();
            self.step(CommandBatch::default(), now)?;
        }
        if self.can_close() && !self.waits {
            self.checkpoint(now);
        }
        let examiner = self.records.store.examiner();
        self.records.store.close()?;
        self.damage.close(&examiner, now);
        Ok(())
    }

    /// The changes that were reported since the last call.
    pub fn take_changes(&mut self) -> Vec<ReportedChange> {
        std::mem::take(&mut self.effects.changes)
    }

    /// The delayed messages whose exchange was deleted since the last call.
    pub fn take_orphaned(&mut self) -> Vec<OrphanedMessages> {
        self.node.take_orphaned()
    }
}

impl Engine for BrokerEngine {
    type Error = EngineError;

    fn topology(&self) -> &Topology {
        self.node.served_topology()
    }

    fn queue_report(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueReport> {
        self.node.queue_report(queue)
    }

    fn queue_sizes(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueSizes> {
        self.node.queue_sizes(queue)
    }

    fn records(&self) -> &dyn Records {
        &self.records
    }

    fn complete(&mut self) -> Result<bool, EngineError> {
        let mut must_advance = self.take_spilled()?;
        if self.records.conversions.collect() {
            self.node.conversion_ended();
            must_advance = true;
        }
        for completion in self.records.store.poll_keeping_synced() {
            let completion = match &mut self.member {
                Some(member) => member.replica.completed(completion),
                None => Some(completion),
            };
            let Some(completion) = completion else {
                continue;
            };
            match completion {
                Completion::Synced { shard, index } => {
                    if shard == SHARD {
                        self.synced(Index(index.number()));
                        must_advance = true;
                    }
                }
                Completion::Loaded { tag: _, records } => {
                    must_advance = true;
                    for (id, record) in records {
                        self.record_loaded(id, record)?;
                    }
                }
                Completion::PageLoaded { tag, slot, page } => {
                    must_advance = true;
                    self.stored_page_loaded((tag, from_store(slot)), page)?;
                }
                Completion::Found { tag, found } => {
                    must_advance = true;
                    self.search_finished(tag, found);
                    self.take_known_damage();
                }
                Completion::KeyIndexFailed(error) => {
                    tracing::warn!(%error, "a part of the key index could not be made");
                    self.take_known_damage();
                }
                Completion::Checkpointed => {
                    tracing::debug!("checkpoint written");
                    self.upkeep.checkpoints += 1;
                    self.cleaner.plan_again();
                    must_advance = true;
                }
                Completion::CheckpointFailed(error) => {
                    tracing::warn!("checkpoint not written, it will be tried again: {error}");
                    self.cleaner.checkpoint_failed();
                }
                Completion::Compacted {
                    bytes_before,
                    bytes_after,
                } => {
                    let (before, after) = (megabytes(bytes_before), megabytes(bytes_after));
                    tracing::debug!("segments compacted: {before} became {after}");
                    self.upkeep.compacted_bytes += bytes_after;
                    self.cleaner
                        .compaction_ended(CompactionEnd::Done, &self.records.store);
                    must_advance = true;
                }
                Completion::CompactionAbandoned => {
                    tracing::debug!("compaction abandoned: its segments have changed");
                    self.cleaner
                        .compaction_ended(CompactionEnd::Abandoned, &self.records.store);
                    must_advance = true;
                }
                Completion::CompactionFailed(error) => {
                    self.compaction_failed(error);
                    must_advance = true;
                }
                Completion::Damaged(error) => self.damage_found(&error),
                Completion::DiskFull => {
                    tracing::error!(
                        "the disk is full: new persistent messages are refused, consumers continue"
                    );
                    self.node.disk_full(true);
                    self.cleaner.plan_again();
                    self.abandon_backup();
                }
                Completion::DiskFreed => {
                    tracing::warn!("the disk has room again: persistent messages are accepted");
                    self.node.disk_full(false);
                    self.cleaner.plan_again();
                }
                // The replica has taken these.
                Completion::Entries { .. } | Completion::MemberWritten => {}
                Completion::Fault(error) => return Err(error.into()),
            }
        }
        self.move_unwritable_pages()?;
        Ok(self.complete_damage_steps() || must_advance)
    }

    fn has_work(&self) -> bool {
        let has_node_work = match &self.member {
            Some(member) if self.node.is_reading() => {
                return member.has_loaded || self.node.has_reads();
            }
            Some(member) => member.has_work || self.node.has_work() && member.may_decide(),
            None => self.node.has_work(),
        };
        has_node_work || self.records.volatile.has_work()
    }

    fn deadline(&self) -> Option<Millis> {
        let spill = self.records.volatile.deadline();
        let own = spill.into_iter().chain(self.records.conversions.deadline());
        self.node_deadline().into_iter().chain(own).min()
    }

    fn publisher_pace(&self, session: SessionId, now: Millis) -> PublisherPace {
        self.node.publisher_pace(session, now)
    }

    fn time_skipped(&mut self, ms: u64) {
        self.node.time_skipped(ms);
    }

    fn has_room_for_job(&self, user: &str) -> bool {
        self.node.has_room_for_job(user)
    }

    fn log_end(&self) -> Index {
        self.node.applied()
    }

    fn own_node(&self) -> Option<&Node> {
        Some(&self.node)
    }

    fn rationed_node(&mut self) -> Option<&mut Node> {
        Some(&mut self.node)
    }

    fn timeline_recorder(&mut self) -> Option<&mut TimelineRecorder> {
        Some(self.node.recorder_mut())
    }

    fn set_alarm(&mut self, is_raised: bool) {
        self.node.set_alarm(is_raised);
    }

    fn step(&mut self, batch: CommandBatch, now: Millis) -> Result<usize, EngineError> {
        self.take_spilled()?;
        let mut is_vital = false;
        match self.member {
            Some(_) if self.node.is_reading() => {
                self.step_reading(batch, now);
                return Ok(0);
            }
            Some(_) => self.decide_as_member(batch, now),
            None => {
                let reported = self.effects.changes.len();
                (self.node).handle(batch, now, &self.records, &mut self.effects);
                let mut changes = self.effects.changes[reported..].iter();
                is_vital = changes.any(|it| damage::may_narrow_access(it, self.node.topology()));
            }
        }
        let mut messages = 0;
        self.taps.advance(now);
        for mut entry in std::mem::take(&mut self.effects.entries) {
            messages += entry.heads.len();
            self.taps.stored(&mut entry);
            if is_vital && entry.shard == ShardId::LOG {
                self.records.store.mark_next_as_vital();
            }
            self.append(entry)?;
        }
        self.node.advance(now, &self.records, &mut self.effects);
        self.omit_records();
        self.admit_publishers();
        assert!(
            self.effects.entries.is_empty(),
            "only handling a batch creates log entries"
        );
        // A repair that lost the entry of the jump would give all later messages offsets before the hole.
        self.damage.wants_checkpoint |= self.jump.advance(&mut self.node, &self.records.store, now);
        if let Some(member) = &mut self.member {
            member.collect_digest(&mut self.node);
            member.stepped(self.node.applied(), &mut self.effects.events);
            // A handover waits for them, although the node may not decide.
            member.has_work |= self.node.has_entries_to_apply();
        }
        for load in std::mem::take(&mut self.effects.loads) {
            self.load(load);
        }
        if !self.effects.damaged.is_empty() {
            self.report_dropped();
        }
        let memory_limit_bytes = self.node.topology().memory().limit_bytes();
        self.records.conversions.advance(now, memory_limit_bytes);
        self.spill(now);
        Ok(messages)
    }

    fn take_events(&mut self) -> Vec<Event> {
        self.taps.delivered(&self.effects.events, &self.records);
        std::mem::take(&mut self.effects.events)
    }

    fn events_delivered(&mut self, emptied: Vec<Event>) {
        debug_assert!(emptied.is_empty() && self.effects.events.is_empty());
        self.effects.events = emptied;
        for message in self.effects.released.drain(..) {
            self.records.volatile.release(message);
        }
        let awaited = LazyCell::new(|| self.node.awaited_records());
        if !self.records.loaded.is_empty() {
            self.records
                .loaded
                .retain(|message, _| awaited.contains(message));
        }
        self.records
            .volatile
            .trim(|message| awaited.contains(&message));
        self.records.conversions.trim();
        self.evict_settled();
    }

    fn commit(&mut self) -> bool {
        if self.member.is_some() {
            self.commit_in_background();
            return false;
        }
        self.records.store.commit()
    }

    fn commit_in_background(&mut self) {
        self.records.store.commit_in_background();
    }
}

fn to_store(slot: PageSlot) -> store::PageFileSlot {
    store::PageFileSlot(u32::try_from(slot.0).expect("page slots come from the store"))
}

fn from_store(slot: store::PageFileSlot) -> PageSlot {
    PageSlot(u64::from(slot.0))
}
