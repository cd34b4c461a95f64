//! Runs the jobs on retained messages in turn, within a budget for each step.
//!
//! A job begins when all log entries that were decided before it are applied. So it follows the answers to the earlier
//! commands of its session.

use std::collections::VecDeque;

use super::copies::CopyJob;
use super::reads::PageRead;
use super::removals::RetainedRemoval;
use crate::dispatch::missing_records;
use crate::drops::DropReason;
use crate::event::{Effects, Records};
use crate::id::{MessageRef, Millis, ShardId};
use crate::node::Node;
use crate::retained::{RetainedKey, RetainedScan, RetainedSet};

/// The searches in the index that all jobs may make in one step of the node, and one job in its turn.
const STEPS_MAX: usize = 4096;
pub(super) const TURN_STEPS_MAX: usize = 256;
/// While this many jobs wait for a record, no other one runs.
const LOADING_MAX: usize = 16;

pub(super) enum RetainedJob {
    Copy(CopyJob),
    Read(PageRead),
    Remove(RetainedRemoval),
}

/// How the turn of a job has ended.
pub(super) enum JobTurn {
    Finished,
    Continues,
    Awaits(AwaitedMessage),
    /// Its queue has no room.
    Paused,
}

/// A message that is not applied, or whose record is not in memory.
pub(super) struct AwaitedMessage {
    pub set: RetainedSet,
    pub key: RetainedKey,
    pub message: MessageRef,
}

#[derive(Default)]
pub(in crate::node) struct RetainedJobs {
    /// Since the last step.
    requested: Vec<RetainedJob>,
    /// Each begins when `applied_entries` has this value.
    held: VecDeque<(u64, RetainedJob)>,
    /// Counts the entries of the log shard, also those without an index.
    pub applied_entries: u64,
    runnable: VecDeque<RetainedJob>,
    loading: VecDeque<(AwaitedMessage, RetainedJob)>,
}

impl RetainedJobs {
    pub(super) fn request(&mut self, job: RetainedJob) {
        self.requested.push(job);
    }

    pub(super) fn resume(&mut self, job: RetainedJob) {
        self.runnable.push_back(job);
    }

    pub fn awaited(&self) -> impl Iterator<Item = MessageRef> + '_ {
        self.loading.iter().map(|(awaited, _)| awaited.message)
    }

    fn can_run(&self) -> bool {
        !self.runnable.is_empty() && self.loading.len() < LOADING_MAX
    }
}

impl Node {
    pub(in crate::node) fn has_retained_work(&self) -> bool {
        let jobs = &self.retained.jobs;
        !jobs.requested.is_empty() || jobs.can_run() && self.can_republish()
    }

    #[inline]
    pub(in crate::node) fn run_retained_jobs(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        self.keep_small_records(records);
        let jobs = &mut self.retained.jobs;
        let begin = jobs.applied_entries + self.shards[ShardId::LOG].pending.len() as u64;
        (jobs.held).extend(jobs.requested.drain(..).map(|job| (begin, job)));
        while let Some((_, job)) = jobs
            .held
            .pop_front_if(|(at, _)| *at <= jobs.applied_entries)
        {
            jobs.runnable.push_back(job);
        }
        let (mut loaded, mut steps) = (jobs.loading.len(), STEPS_MAX);
        let start = self.copy_filters().spent();
        while steps > 0 && self.can_republish() && !self.copy_filters().is_turn_over(start) {
            let jobs = &mut self.retained.jobs;
            let job = match loaded.checked_sub(1) {
                Some(left) => {
                    loaded = left;
                    jobs.loading.pop_front().map(|(_, job)| job)
                }
                None => jobs.can_run().then(|| jobs.runnable.pop_front()).flatten(),
            };
            let Some(job) = job else { break };
            steps = steps.saturating_sub(self.run_turn(job, now, records, effects));
        }
    }

    /// Returns the steps that the job has taken.
    fn run_turn(
        &mut self,
        mut job: RetainedJob,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> usize {
        let mut steps = TURN_STEPS_MAX;
        let turn = match &mut job {
            RetainedJob::Copy(copy) => self.copy_retained(copy, &mut steps, now, records, effects),
            RetainedJob::Read(read) => self.read_retained(read, &mut steps, now, records, effects),
            RetainedJob::Remove(removal) => self.remove_some(removal, &mut steps),
        };
        let work = &mut self.retained;
        match (turn, job) {
            (JobTurn::Finished, _) => {}
            (JobTurn::Awaits(awaited), job) => work.jobs.loading.push_back((awaited, job)),
            (JobTurn::Paused, RetainedJob::Copy(copy)) => work.targets.pause(copy),
            (JobTurn::Continues | JobTurn::Paused, job) => work.jobs.resume(job),
        }
        (TURN_STEPS_MAX - steps).max(1)
    }

    /// The record of a retained message, if it is applied and in memory.
    pub(super) fn retained_record<'r>(
        &self,
        message: MessageRef,
        records: &'r dyn Records,
    ) -> Option<&'r [u8]> {
        records.record(message).filter(|_| self.is_logged(message))
    }

    /// Requests the records of the next messages of a scan, unless the first one is already on its way.
    pub(super) fn load_retained(
        &mut self,
        awaited: &AwaitedMessage,
        (mut scan, count): (RetainedScan, usize),
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        if !self.is_logged(awaited.message) || self.pending_loads.is_record_pending(awaited.message)
        {
            return;
        }
        let mut steps = TURN_STEPS_MAX;
        let next = std::iter::from_fn(|| {
            let (key, entry) = self
                .next_retained(awaited.set, &mut scan, &mut steps)
                .ok()?;
            scan.pass(&key);
            Some((entry.message, entry.size))
        });
        let next = next.filter(|(message, _)| self.is_logged(*message));
        let missing = missing_records(next.take(count), records);
        self.pending_loads.request_records(missing, now, effects);
    }

    /// A requested record is not in the log. If a key still has that message, a repair has skipped it.
    pub(in crate::node) fn retained_record_gone(&mut self, message: MessageRef) {
        let mut loading = self.retained.jobs.loading.iter();
        let Some((awaited, _)) = loading.find(|(awaited, _)| awaited.message == message) else {
            return;
        };
        let (set, key) = (awaited.set, awaited.key.clone());
        if (self.decided_entry(set, &key)).is_some_and(|entry| entry.message == message) {
            self.count_drops(DropReason::Damaged, 1);
            self.forget_retained(set, key);
        }
    }
}
