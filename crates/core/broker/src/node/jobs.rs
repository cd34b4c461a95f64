//! Fires [jobs](crate::schedule): stores the occurrence, and the job again if it continues.
//!
//! One log entry does both, so only the leader computes times.

use std::collections::BTreeSet;

use super::Node;
use crate::command_batch::Destination;
use crate::drops::DropReason;
use crate::event::{CommandAnswer, Records};
use crate::id::{Durability, Index, Millis, ShardId};
use crate::record::{Envelope, Record};
use crate::schedule::{
    JobCopy, JobGuard, JobListing, JobOccurrence, JobUser, Repeats, RewrittenMessage, Schedule,
};
use crate::topology::{Action, QueueSpec, TopologyChange};

/// A repeating job of a [full namespace](super::full_namespaces) is due again after this time.
const FULL_RETRY_MS: u64 = 10_000;
/// A job for a topic or stream that a restore keeps closed is due again after this time.
const CLOSED_RETRY_MS: u64 = 10_000;
/// A paused job is tried again after this time. Each try stores it again, so a large one waits 1 ms for each byte.
const PAUSED_RETRY_MS: u64 = 60_000;

/// The [identities](Schedule::identity) of the jobs that were paused at their last try in this lead.
#[derive(Debug, Default)]
pub(super) struct PausedJobs(BTreeSet<u64>);

impl PausedJobs {
    pub fn remove(&mut self, job: &Schedule<'_>) {
        if !self.0.is_empty() {
            self.0.remove(&job.identity());
        }
    }
}

impl Node {
    /// The number of jobs that are overdue because they are paused.
    pub fn paused_jobs(&self) -> u64 {
        self.timer_progress.paused.0.len() as u64
    }

    /// `None` until the front end of this lead has set it.
    pub fn job_guard(&self) -> Option<JobGuard> {
        self.job_guard.clone()
    }

    /// While an alarm blocks publishers, jobs make no more messages than they remove. Each lead begins
    /// without an alarm.
    pub fn set_alarm(&mut self, is_raised: bool) {
        self.has_alarm = is_raised;
        if !self.is_short_of_room() {
            self.moved_in_alarm.clear();
            self.resume_all_copies();
        }
    }

    pub(super) fn is_short_of_room(&self) -> bool {
        self.disk_full || self.has_alarm
    }

    /// Whether a job that is due must wait.
    pub(super) fn must_postpone(&self, schedule: &Schedule<'_>) -> bool {
        schedule.continues() && self.is_short_of_room()
            || schedule.guarded_sender().is_some() && self.job_guard.is_none()
    }

    /// Whether the user may do this with the destination of a job.
    pub(super) fn permits_job(
        &self,
        user: JobUser<&str>,
        action: Action,
        job: &Envelope<'_>,
    ) -> bool {
        let names = self.planned.scope(job.namespace);
        (self.job_guard.as_ref()).is_some_and(|guard| guard.0(names, user, action, job))
    }

    /// A job ends early if its address or its queue is gone for good.
    /// `stored` is the log entry of the record.
    pub(super) fn fire_job(
        &mut self,
        (record, stored): (&Record<'_>, Index),
        schedule: Schedule<'_>,
        now: Millis,
        records: &dyn Records,
    ) {
        let envelope = &record.envelope;
        self.timer_progress.paused.remove(&schedule);
        let target = self.named_target(envelope.namespace, envelope.address, envelope.key);
        let has_lost_target = match target {
            Some(target) => schedule.is_temporary && !target.is_temporary,
            None => !schedule.creates_queue,
        };
        if has_lost_target || self.is_name_taken(envelope, stored) {
            return self.count_drops(DropReason::DelayedUnroutable, 1);
        }
        if self
            .job_guard
            .as_ref()
            .is_some_and(|it| it.pauses(&self.planned, envelope))
        {
            self.timer_progress.paused.0.insert(schedule.identity());
            let due = now.plus(PAUSED_RETRY_MS.max(record.native.len() as u64));
            return self.arm(record, schedule, (now, due), records);
        }
        if target.is_none() {
            let change = TopologyChange::DeclareQueue(QueueSpec {
                implicit: true,
                declared_by: schedule.sender.map(|sender| sender.name.into()),
                options: (self.implicit_options)(envelope.key),
                ..QueueSpec::new(envelope.key, Durability::Durable)
            });
            self.plan(envelope.namespace, &change);
        }
        if !self.has_target(envelope) {
            return self.count_drops(DropReason::DelayedUnroutable, 1);
        }
        if schedule.continues() && self.visible.is_full(envelope.namespace) {
            // Postponed jobs would take the places of the due messages of other namespaces.
            return self.arm(record, schedule, (now, now.plus(FULL_RETRY_MS)), records);
        }
        if schedule.continues() && self.visible.has_publish_rates() {
            let job = (record, schedule.sender.map(|it| it.name));
            if let Err(due) = self.timer_progress.job_rates.pay(job, &self.visible, now) {
                return self.arm(record, schedule, (now, due), records);
            }
        }
        let next = Schedule {
            fired: schedule.fired + 1,
            ..schedule
        };
        let Some(rule) = schedule.cron else {
            if self.send_occurrence(record, schedule, now, records)
                && let Some(repeats) = schedule.repeats.after_one()
            {
                let due = now.plus(schedule.period_ms);
                self.arm(record, Schedule { repeats, ..next }, (now, due), records);
            }
            return;
        };
        if schedule.repeats == Repeats::Never {
            if !self.send_occurrence(record, schedule, now, records) {
                return;
            }
        } else {
            let series = Schedule {
                job: &format!("{}:{}", schedule.job, next.fired),
                fired: 0,
                cron: None,
                ..schedule
            };
            self.arm(record, series, (now, now.plus(schedule.delay_ms)), records);
        }
        match records.next_cron_time(rule, now) {
            Some(due) => self.arm(record, next, (now, due), records),
            None => self.count_drops(DropReason::Damaged, 1),
        }
    }

    fn has_target(&self, envelope: &Envelope<'_>) -> bool {
        let target = self.named_target(envelope.namespace, envelope.address, envelope.key);
        target.is_some()
    }

    fn arm(
        &mut self,
        record: &Record<'_>,
        schedule: Schedule<'_>,
        (now, due): (Millis, Millis),
        records: &dyn Records,
    ) {
        let schedule = schedule.encode();
        let envelope = Envelope {
            received: now,
            delivery_time: Some(due),
            schedule: Some(&schedule),
            ..record.envelope.clone()
        };
        let timer = Destination::Timer(due).into();
        self.store_republished(ShardId::LOG, &envelope, record.native, timer, None, records);
    }

    /// An address without a matching binding drops it, like a message that is published now.
    /// `false`: a restore keeps a target closed, so the job is stored again with all its occurrences.
    fn send_occurrence(
        &mut self,
        record: &Record<'_>,
        schedule: Schedule<'_>,
        now: Millis,
        records: &dyn Records,
    ) -> bool {
        let rewritten = records.copy_of_job(record, &schedule, JobCopy::Due(now));
        let mut copy = copy_of(record, rewritten.as_ref(), now);
        let expires = schedule.ttl_ms.map(|ms| now.plus(ms));
        copy.envelope.expires = expires.or(copy.envelope.expires);
        let targets = self.route(&copy.envelope, copy.native, records);
        if self.awaits_restore(&copy.envelope, &targets.destinations) {
            self.arm(record, schedule, (now, now.plus(CLOSED_RETRY_MS)), records);
            return false;
        }
        let (is_routed, expires) = (!targets.is_empty(), copy.envelope.expires);
        self.store_due(&copy.envelope, copy.native, targets, records);
        if let Some((session, token)) = self.job_watcher
            && let Some(message) = rewritten
        {
            let occurrence = JobOccurrence {
                namespace: record.envelope.namespace,
                address: record.envelope.address.into(),
                key: record.envelope.key.into(),
                message,
                expires,
                is_routed,
            };
            let answer = CommandAnswer::Occurred(Box::new(occurrence));
            self.republisher.answer(session, token, answer);
        }
        true
    }

    /// Sends a copy of a job for a listing.
    pub(super) fn list_job(
        &mut self,
        record: &Record<'_>,
        schedule: Schedule<'_>,
        (listing, number): (&JobListing, u64),
        now: Millis,
        records: &dyn Records,
    ) {
        let request = &listing.request;
        let rewritten = records.copy_of_job(record, &schedule, JobCopy::Listed { request, number });
        let Record { envelope, native } = copy_of(record, rewritten.as_ref(), now);
        let envelope = Envelope {
            address: &listing.address,
            key: &listing.key,
            persistent: false,
            expires: None,
            ..envelope
        };
        let mut targets = self.route(&envelope, native, records);
        let destinations = &mut targets.destinations;
        self.admit_republished(&envelope, native, destinations, DropReason::Refused);
        if !targets.is_empty() {
            self.store_republished(ShardId::LOG, &envelope, native, targets, None, records);
        }
    }
}

/// The message of a job as an ordinary message that arrives now.
fn copy_of<'a>(
    job: &Record<'a>,
    rewritten: Option<&'a RewrittenMessage>,
    now: Millis,
) -> Record<'a> {
    let (native, body) = match rewritten {
        Some(message) => (&message.native[..], &message.body),
        None => (job.native, &job.envelope.body),
    };
    let envelope = Envelope {
        received: now,
        delivery_time: None,
        schedule: None,
        body: body.clone(),
        ..job.envelope.clone()
    };
    Record { envelope, native }
}
