//! Copies retained messages into the queue of a binding.
//!
//! A message that was routed before the binding was visible is decided before the job begins, so the job finds it. A
//! later one is routed to the queue. The job then skips its key, because the copy would arrive behind a newer message.
//!
//! A few bytes can ask for many large copies, so they are made only as fast as the consumer settles. A queue with a
//! length limit is filled to half of it, so no copy is dropped.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::work::{AwaitedMessage, JobTurn, RetainedJob};
use crate::command_batch::{BatchSlot, Destination};
use crate::dispatch::FilterEvaluator;
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Effects, Records};
use crate::id::{AddressId, Index, Millis, Position, QueueId, SessionId, ShardId, Token};
use crate::map::IdMap;
use crate::memory::{MemoryCharge, MemoryKind};
use crate::node::Node;
use crate::node::batch_context::BatchContext;
use crate::node::memory::admit;
use crate::per_shard::PerShard;
use crate::record::Record;
use crate::refusal::Refusal;
use crate::retained::{
    RetainedCopy, RetainedKey, RetainedKeys, RetainedScan, RetainedSet, ScanProgress,
};
use crate::shard_state::{EntryLookup, Fact, QueueState};
use crate::topology::{Binding, BindingTarget, Queue, TopologyFact};

/// The jobs for one queue.
const JOBS_MAX: usize = 131_072;
/// Further jobs for a queue are charged to the account of memory, and refused if they do not fit.
const FREE_JOBS_MAX: usize = 2048;
/// The keys that all jobs must skip. Beyond it, the jobs of a queue that needs another one are refused.
const SKIPPED_MAX: usize = 2_000_000;
/// A copy waits while its queue has as many messages as would have this size, if all were like the copy.
const QUEUED_BYTES_MAX: u64 = 8 << 20;
/// It does not wait for at most this many messages that have less than this size together.
const FEW_MESSAGES_MAX: u64 = 128;
const FEW_BYTES_MAX: u64 = 1 << 20;
/// During an alarm, copies fill a queue to this many messages, and a larger record waits for its end.
const ALARM_MESSAGES_MAX: u64 = 16;
const ALARM_RECORD_BYTES_MAX: u32 = 16 << 10;
/// The records that a job loads at once.
const AHEAD_MAX: u64 = 128;

pub(super) struct CopyJob {
    requester: Option<(SessionId, Token)>,
    /// Ascending in the order of the commands.
    number: u64,
    source: AddressId,
    queue: QueueId,
    key: Arc<str>,
    label: u64,
    scan: RetainedScan,
    _charge: Option<MemoryCharge>,
}

/// The queues with jobs.
#[derive(Default)]
pub(in crate::node) struct CopyTargets {
    queues: IdMap<QueueId, CopyTarget>,
    last_number: u64,
    /// The number of keys in all `newer` maps.
    skipped: usize,
}

#[derive(Default)]
struct CopyTarget {
    jobs: usize,
    /// Keys with a newer message in the queue, each with the number of the last job before that message.
    newer: BTreeMap<Arc<str>, u64>,
    /// The jobs up to this number are refused, because `newer` lacks their keys.
    refused: u64,
    /// The last log entry with copies, and the number of copies that may not be applied yet.
    incoming: (Index, u64),
    /// One continues when a message of the queue is settled or another job ends, and all when an alarm ends.
    paused: VecDeque<CopyJob>,
}

impl CopyTargets {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    fn of(&mut self, job: &CopyJob) -> &mut CopyTarget {
        let target = self.queues.get_mut(&job.queue);
        target.expect("it exists as long as its jobs")
    }

    pub(super) fn pause(&mut self, job: CopyJob) {
        self.of(&job).paused.push_back(job);
    }

    fn ended(&mut self, job: &CopyJob) {
        let target = self.of(job);
        target.jobs -= 1;
        if target.jobs == 0 {
            self.skipped -= self.of(job).newer.len();
            self.queues.remove(&job.queue);
        }
    }

    fn note_newer(&mut self, queue: QueueId, key: &Arc<str>) {
        let Some(target) = self.queues.get_mut(&queue) else {
            return;
        };
        self.skipped += usize::from(target.newer.insert(key.clone(), self.last_number).is_none());
        if self.skipped > SKIPPED_MAX {
            self.skipped -= std::mem::take(&mut target.newer).len();
            target.refused = self.last_number;
        }
    }
}

impl Node {
    pub(super) fn request_copies(
        &mut self,
        session: SessionId,
        copy: RetainedCopy,
        cx: &mut BatchContext<'_>,
    ) {
        let requester = copy.token.map(|token| (session, token));
        let names = self.planned.scope(copy.namespace);
        let ends = names.address(&copy.source).zip(names.queue(&copy.queue));
        let admitted =
            ends.map(|(source, queue)| (source, queue, self.admit_job(queue, &copy.key)));
        let targets = &mut self.retained.targets;
        let result = match admitted {
            None => Ok(CommandAnswer::Done),
            Some((_, _, Err(refusal))) => Err(refusal),
            Some((source, queue, Ok(charge))) => {
                targets.queues.entry(queue.id).or_default().jobs += 1;
                targets.last_number += 1;
                let keys = RetainedKeys::of_binding(&copy.key);
                return self.retained.jobs.request(RetainedJob::Copy(CopyJob {
                    requester,
                    number: targets.last_number,
                    source: source.id,
                    queue: queue.id,
                    key: copy.key,
                    label: copy.label,
                    scan: RetainedScan::new(keys, None),
                    _charge: charge,
                }));
            }
        };
        match requester {
            Some((session, token)) => cx.answer_when_applied(session, token, result),
            None => self.count_drops(DropReason::Refused, result.is_err().into()),
        }
    }

    /// The charge for one more job. It counts as stored data, because the job outlasts its connection.
    fn admit_job(&self, queue: &Queue, key: &str) -> Result<Option<MemoryCharge>, Refusal> {
        let target = self.retained.targets.queues.get(&queue.id);
        let jobs = target.map_or(0, |it| it.jobs);
        if jobs < FREE_JOBS_MAX {
            return Ok(None);
        } else if jobs >= JOBS_MAX {
            let (limit, max) = ("waiting requests for retained messages", JOBS_MAX as u64);
            return Err(Refusal::LimitReached { limit, max });
        }
        let user = queue.spec.declared_by.as_deref().unwrap_or_default();
        let holder = self.planned.memory().holder(user, queue.spec.namespace);
        let bytes = 3 * (size_of::<CopyJob>() + key.len()) as u64;
        admit(&holder, MemoryKind::Stored, bytes)?;
        Ok(Some(holder.charge(MemoryKind::Stored, bytes)))
    }

    /// A message was published while some queues have jobs.
    #[cold]
    pub(in crate::node) fn note_newer_message(
        &mut self,
        copies: PerShard<Option<BatchSlot>>,
        cx: &mut BatchContext<'_>,
    ) {
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let destinations = cx.writes[shard].head(copy).destinations.as_slice().iter();
            let queues = destinations.filter_map(|destination| match destination {
                Destination::Queue(id) => self.retained.targets.queues.get(id).map(|_| *id),
                Destination::Partition(_) | Destination::Timer(_) => None,
            });
            let queues: Vec<_> = queues.collect();
            if queues.is_empty() {
                continue;
            }
            let record = Record::decode(cx.writes[shard].record(copy));
            let envelope = record.expect("laid out by us").envelope;
            let address = self
                .planned
                .scope(envelope.namespace)
                .address(envelope.address);
            let key = RetainedKey(envelope.key.into());
            let set = address.map(|address| RetainedSet::Address(address.id));
            if set.is_some_and(|set| self.decided_entry(set, &key).is_some()) {
                (queues.into_iter()).for_each(|id| self.retained.targets.note_newer(id, &key.0));
            }
        }
    }

    /// Continues a paused job of each queue that these facts concern.
    #[cold]
    pub(in crate::node) fn resume_copies(&mut self, facts: &[Fact]) {
        for fact in facts {
            if let Fact::Settled { queue: id, .. }
            | Fact::Topology(
                TopologyFact::QueueSet { id, .. } | TopologyFact::QueueRemoved { id },
            ) = fact
            {
                self.resume_next_copy(*id);
            }
        }
    }

    fn resume_next_copy(&mut self, queue: QueueId) {
        let target = self.retained.targets.queues.get_mut(&queue);
        if let Some(job) = target.and_then(|target| target.paused.pop_front()) {
            self.retained.jobs.resume(RetainedJob::Copy(job));
        }
    }

    /// Continues all paused jobs, in the order of their commands.
    pub(in crate::node) fn resume_all_copies(&mut self) {
        let targets = self.retained.targets.queues.values_mut();
        let mut paused = Vec::from_iter(targets.flat_map(|target| target.paused.drain(..)));
        paused.sort_unstable_by_key(|job| job.number);
        for job in paused {
            self.retained.jobs.resume(RetainedJob::Copy(job));
        }
    }

    pub(super) fn copy_retained(
        &mut self,
        job: &mut CopyJob,
        steps: &mut usize,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> JobTurn {
        if job.number <= self.retained.targets.of(job).refused {
            let (limit, max) = ("messages that overtake retained ones", SKIPPED_MAX as u64);
            return self.finish_copies(job, Some(Refusal::LimitReached { limit, max }));
        }
        let target = BindingTarget::Queue(job.queue);
        let Some(binding) = self
            .planned
            .binding_with_key(job.source, target, &job.key)
            .cloned()
        else {
            return self.finish_copies(job, None);
        };
        let set = RetainedSet::Address(job.source);
        let start = self.copy_filters().spent();
        while self.can_republish() && !self.copy_filters().is_turn_over(start) {
            let (key, message, size, has_expired) =
                match self.next_retained(set, &mut job.scan, steps) {
                    Ok((key, entry)) => (
                        key,
                        entry.message,
                        entry.size,
                        entry.has_expired(now, self.hold()),
                    ),
                    Err(ScanProgress::End) => return self.finish_copies(job, None),
                    Err(_) => break,
                };
            let newer = self.retained.targets.of(job).newer.get(&key.0);
            if !has_expired && newer.is_none_or(|last| *last < job.number) {
                let room = self.room_for_copies(job, size);
                if room == 0 {
                    return JobTurn::Paused;
                }
                let small = self.retained.small.record(message);
                let record = small.as_deref();
                let Some(record) = record.or_else(|| self.retained_record(message, records)) else {
                    let awaited = AwaitedMessage { set, key, message };
                    let ahead = (job.scan.clone(), room.min(AHEAD_MAX) as usize);
                    self.load_retained(&awaited, ahead, now, records, effects);
                    return JobTurn::Awaits(awaited);
                };
                self.retained.small.offer(message, record);
                self.republisher.original = Some(message);
                match Record::decode(record) {
                    Ok(record) => self.store_copy(job, &binding, record, now, records),
                    Err(_) => self.count_drops(DropReason::Damaged, 1),
                }
            }
            job.scan.pass(&key);
        }
        JobTurn::Continues
    }

    pub(super) fn copy_filters(&self) -> &FilterEvaluator {
        &self.shards[ShardId::LOG].dispatch.filters
    }

    fn finish_copies(&mut self, job: &CopyJob, refusal: Option<Refusal>) -> JobTurn {
        self.retained.targets.ended(job);
        self.resume_next_copy(job.queue);
        match (job.requester, refusal) {
            (Some((session, token)), None) => {
                self.republisher.answer(session, token, CommandAnswer::Done);
            }
            (Some((session, token)), Some(refusal)) => {
                self.republisher.refuse(session, token, refusal);
            }
            (None, refusal) => self.count_drops(DropReason::Refused, refusal.is_some().into()),
        }
        JobTurn::Finished
    }

    /// How many copies of this size the queue takes now. Half of its limit is left for other messages, so that it
    /// drops none.
    fn room_for_copies(&mut self, job: &CopyJob, size: u32) -> u64 {
        let is_short_of_room = self.is_short_of_room_for(job.queue);
        if is_short_of_room && size > ALARM_RECORD_BYTES_MAX {
            return 0;
        }
        let state = &self.shards[job.queue.shard()].state;
        let (last, incoming) = &mut self.retained.targets.of(job).incoming;
        if *last <= state.applied() {
            *incoming = 0;
        }
        let Some(queue) = state.queue(job.queue) else {
            return u64::MAX;
        };
        let limit = queue.length_limits().and_then(|limits| {
            let of_bytes = limits.body_bytes_max.map(|_| 1);
            let counts = [limits.messages_max, limits.pending_max, of_bytes];
            counts.into_iter().flatten().min()
        });
        let count = queue.message_count() + *incoming;
        let mut max = QUEUED_BYTES_MAX / u64::from(size.max(1));
        if count >= max && *incoming == 0 && has_few_bytes(queue) {
            max = count + 1;
        }
        if is_short_of_room {
            max = max.min(ALARM_MESSAGES_MAX);
        }
        let max = limit.map_or(max, |limit| max.min(limit / 2));
        max.max(1).saturating_sub(count)
    }

    fn store_copy(
        &mut self,
        job: &CopyJob,
        binding: &Binding,
        mut record: Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) {
        if let Some(filter) = &binding.spec.filter {
            let (filters, mut matches) = (self.copy_filters(), false);
            let of = Destination::Queue(job.queue);
            records.with_properties(&record, &mut |it| matches = filters.matches(filter, of, it));
            if !matches {
                return;
            }
        }
        (record.envelope.received, record.envelope.copy_label) = (now, Some(job.label));
        let Record { envelope, native } = record;
        let mut targets = self.route_to(job.queue, &envelope, native, records);
        self.admit_republished(
            &envelope,
            native,
            &mut targets.destinations,
            DropReason::Refused,
        );
        if !targets.is_empty() {
            let (last, incoming) = &mut self.retained.targets.of(job).incoming;
            (*last, *incoming) = (self.shards[job.queue.shard()].upcoming(), *incoming + 1);
            self.store_republished(ShardId::LOG, &envelope, native, targets, None, records);
        }
    }
}

/// Without this exception, a steady flow of small messages would hold back a large copy for ever.
fn has_few_bytes(queue: &QueueState) -> bool {
    let first = queue.next_live(Position(0));
    let mut live = std::iter::successors(first, |at| queue.next_live(at.next()));
    let mut bytes = 0;
    queue.message_count() <= FEW_MESSAGES_MAX
        && live.all(|position| {
            if let EntryLookup::Entry(entry) = queue.entry(position) {
                bytes += u64::from(entry.size());
            }
            bytes < FEW_BYTES_MAX
        })
}
