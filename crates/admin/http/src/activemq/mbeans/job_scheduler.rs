//! The MBean of the scheduler. Its times are texts in the time zone of the system.
//!
//! A user sees the jobs whose destination it may read, and the counts of all.
//!
//! Caveat: each request that asks about them reads all delayed messages.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Instant;

use broker::id::Millis;
use broker::topology::Action;
use control::messages::jobs::{self, JobSummary};
use formats::openwire::cron::{local_time, parse_local_time};
use serde_json::{Value, json};
use server::system::time_zone::system_time_zone;

use super::attribute::JavaType::{Int, Table, Text, Void};
use super::attribute::{Attribute, attribute};
use super::budget::{NAME_STEPS, STEP_NANOSECONDS, STEPS_MAX};
use super::operations::{MbeanOperation, OperationCall, operation};
use super::{JmxFailure, MbeanServer, ObjectName, once};

/// To show one job.
const JOB_STEPS: usize = 4 * NAME_STEPS;
/// After one long scan, the request can still show its result.
const SCAN_STEPS_MAX: usize = STEPS_MAX / 2;

pub(in crate::activemq) struct SchedulerMbean;

pub(super) type JobsById = BTreeMap<String, JobSummary>;

pub(super) fn object_name(server: &MbeanServer<'_>) -> ObjectName {
    ObjectName::of_activemq(&[
        ("type", "Broker"),
        ("brokerName", &server.broker.broker_name),
        ("service", "JobScheduler"),
        ("name", "JMS"),
    ])
}

pub(super) static ATTRIBUTES: [Attribute<SchedulerMbean>; 5] = [
    attribute(
        "ScheduledMessageCount",
        Int,
        "Number of jobs",
        |_, server| of_jobs(server, |jobs| Ok(jobs.len().into())),
    ),
    attribute(
        "DelayedMessageCount",
        Int,
        "Number of jobs with AMQ_SCHEDULED_DELAY",
        |_, server| {
            of_jobs(server, |jobs| {
                Ok(jobs.values().filter(|job| job.delay_ms > 0).count().into())
            })
        },
    ),
    attribute(
        "NextScheduleTime",
        Text,
        "When the next job is due; the beginning of 1970 if there is none",
        |_, server| {
            of_jobs(server, |jobs| {
                Ok(local_time(next_second(jobs), &system_time_zone()).into())
            })
        },
    ),
    attribute(
        "NextScheduleJobs",
        Table,
        "The jobs that are due in that second",
        |_, server| {
            of_jobs(server, |jobs| {
                let second = next_second(jobs);
                table(server, jobs, seconds(second, second))
            })
        },
    ),
    attribute("AllJobs", Table, "All jobs", |_, server| {
        of_jobs(server, |jobs| {
            table(server, jobs, Millis(0)..=Millis(u64::MAX))
        })
    }),
];

pub(super) static OPERATIONS: [MbeanOperation; 6] = [
    operation(
        "getAllJobs",
        &[("start", Text), ("finish", Text)],
        Table,
        "Shows the jobs that are due between two times like 2030-12-31 23:59:59",
        |call| {
            let due = seconds(time(call, 0)?, time(call, 1)?);
            table(call.server, all(call.server)?, due)
        },
    ),
    operation(
        "getExecutionCount",
        &[("jobId", Text)],
        Int,
        "How often a job has been due; 0 if it does not exist",
        |call| {
            let job = all(call.server)?.get(&call.text(0));
            let job = job.filter(|job| job.is_readable);
            Ok(job.map_or(0, |job| job.fired).into())
        },
    ),
    operation(
        "removeJob",
        &[("jobId", Text)],
        Void,
        "Removes a job if it exists",
        |call| remove(call.server, Some(&call.text(0)), None),
    ),
    operation("removeAllJobs", &[], Void, "Removes all jobs", |call| {
        remove(call.server, None, None)
    }),
    operation(
        "removeAllJobs",
        &[("start", Text), ("finish", Text)],
        Void,
        "Removes the jobs that are due between two times",
        |call| {
            let due = seconds(time(call, 0)?, time(call, 1)?);
            remove(call.server, None, Some(due))
        },
    ),
    operation(
        "removeAllJobsAtScheduledTime",
        &[("time", Text)],
        Void,
        "Removes the jobs that are due in one second",
        |call| {
            let second = time(call, 0)?;
            remove(call.server, None, Some(seconds(second, second)))
        },
    ),
];

/// `None` if there are too many to read. The scan is charged by its time.
fn scanned<'s>(server: &'s MbeanServer<'_>) -> Result<Option<&'s JobsById>, JmxFailure> {
    let scan = || {
        server.budget.spend(NAME_STEPS)?;
        let begun = Instant::now();
        let (rights, entries) = server.rights();
        let jobs = jobs::list(&server.user.node.control.handle, server.namespace, |job| {
            rights.is_administrator() || rights.permits_job(Action::Read, job, entries)
        });
        let steps = begun.elapsed().as_nanos() as usize / STEP_NANOSECONDS;
        server.budget.note(steps.min(SCAN_STEPS_MAX));
        Ok(jobs?)
    };
    once(&server.jobs, scan).map(Option::as_ref)
}

/// An attribute is null if there are too many jobs: an error would spoil a read of all MBeans.
fn of_jobs(
    server: &MbeanServer<'_>,
    value: impl FnOnce(&JobsById) -> Result<Value, JmxFailure>,
) -> Result<Value, JmxFailure> {
    scanned(server)?.map_or(Ok(Value::Null), value)
}

fn all<'s>(server: &'s MbeanServer<'_>) -> Result<&'s JobsById, JmxFailure> {
    let text = "too many messages are scheduled to read them all; see `troika scheduled list`";
    scanned(server)?.ok_or_else(|| JmxFailure::unsupported(text))
}

fn next_second(jobs: &JobsById) -> Millis {
    let seconds = jobs.values().map(|job| job.due.0 / 1000);
    Millis(seconds.min().unwrap_or(0) * 1000)
}

/// With all of the last second.
fn seconds(first: Millis, last: Millis) -> RangeInclusive<Millis> {
    first..=last.plus(999)
}

fn time(call: &OperationCall<'_>, index: usize) -> Result<Millis, JmxFailure> {
    parse_local_time(&call.text(index), &system_time_zone()).ok_or_else(|| {
        JmxFailure::illegal_argument("a time must have the form 2030-12-31 23:59:59")
    })
}

/// Jolokia shows a table as an object with its keys.
fn table(
    server: &MbeanServer<'_>,
    jobs: &JobsById,
    due: RangeInclusive<Millis>,
) -> Result<Value, JmxFailure> {
    let zone = system_time_zone();
    let wanted = jobs
        .iter()
        .filter(|(_, job)| job.is_readable && due.contains(&job.due));
    server.budget.spend(wanted.clone().count() * JOB_STEPS)?;
    let row = |(id, job): (&String, &JobSummary)| {
        let fields = json!({
            "jobId": id,
            "cronEntry": job.cron.as_deref().unwrap_or_default(),
            "start": local_time(job.since, &zone),
            "next": local_time(job.due, &zone),
            "delay": job.delay_ms,
            "period": job.period_ms,
            "repeat": job.repeats,
        });
        (id.clone(), fields)
    };
    Ok(Value::Object(wanted.map(row).collect()))
}

/// Jobs belong to all users, so it needs the same tag as in the management API.
fn remove(
    server: &MbeanServer<'_>,
    job: Option<&str>,
    due: Option<RangeInclusive<Millis>>,
) -> Result<Value, JmxFailure> {
    let user = server.user;
    if !user.login.is_administrator() {
        let name = &user.login.name;
        let text = format!("user \"{name}\" needs the tag \"administrator\" to remove jobs");
        return Err(JmxFailure::forbidden(text));
    }
    let handle = user.node.control_of(&user.login.identity, user.peer).handle;
    jobs::remove(&handle, server.namespace, job, due)?;
    Ok(Value::Null)
}
