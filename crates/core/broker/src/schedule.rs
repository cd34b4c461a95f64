//! Jobs: delayed messages that have a name and may be due more than once.
//!
//! The [`Schedule`] of a job is a part of its envelope. When the job is due, one log entry removes it
//! from its bucket, stores a copy in its destinations, and stores the job again with its next due time.
//! So only the leader computes times, and a crash neither loses nor repeats an occurrence.
//!
//! A job that is due once was permitted when it was sent. A repeating one is *paused* while the [`JobGuard`] does not
//! let its sender write to the destination: it keeps its occurrences, and is stored again for a later try.
//!
//! The broker knows neither calendars nor message formats: it asks [`Records`](crate::event::Records).
//!
//! # Caveats
//!
//! Each occurrence writes the message twice. The next one is counted from the time when the last one
//! fired, so occurrences that fall into a downtime are not made up at once.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{MessageRef, Millis, NamespaceId};
use crate::message_group::MessageGroupKey;
use crate::record::Envelope;
use crate::topology::{Action, Topology, TopologyScope};

/// The only name of a sender that needs no stored user.
pub const ANONYMOUS_SENDER: &str = "anonymous";

/// When a job is due again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Schedule<'a> {
    /// Names the job for its whole life.
    pub job: &'a str,
    /// How often it has been due.
    pub fired: u64,
    /// The occurrences after the next one. With `cron`, those of each series.
    pub repeats: Repeats,
    /// The time before the first occurrence of a series.
    pub delay_ms: u64,
    pub period_ms: u64,
    /// The time to live of each occurrence. Without it, the expiry of the envelope holds for all.
    pub ttl_ms: Option<u64>,
    /// The job is due at these times for ever. If it repeats, each starts a series: a job of its own.
    pub cron: Option<CronRule<'a>>,
    /// The key of the envelope names a queue, which is created if it is missing.
    pub creates_queue: bool,
    /// A session owns its queue or address. No lasting one with that name gets its messages.
    pub is_temporary: bool,
    /// `None` for a job of the configuration, and for one that was stored before machine version 4.
    pub sender: Option<JobUser<&'a str>>,
}

/// The user who has sent a job, or asks about jobs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct JobUser<Name> {
    pub name: Name,
    /// What the front end must know of the login to find the user's rights again.
    pub login: Name,
}

impl JobUser<Box<str>> {
    pub fn borrowed(&self) -> JobUser<&str> {
        JobUser {
            name: &self.name,
            login: &self.login,
        }
    }
}

/// Whether the user may do this with the destination of the job that has this envelope.
pub type JobDecision =
    dyn Fn(TopologyScope<'_>, JobUser<&str>, Action, &Envelope<'_>) -> bool + Send + Sync;

/// The rules of the front end that makes jobs.
#[derive(Clone)]
pub struct JobGuard(pub Arc<JobDecision>);

impl JobGuard {
    /// Whether the envelope is that of a repeating job whose sender may not write to its destination.
    pub fn pauses(&self, topology: &Topology, job: &Envelope<'_>) -> bool {
        let sender = Schedule::of(job).and_then(|it| it.guarded_sender());
        // The jobs of a deleted namespace end.
        topology.namespace_by_id(job.namespace).is_some()
            && sender
                .is_some_and(|it| !self.0(topology.scope(job.namespace), it, Action::Write, job))
    }
}

impl PartialEq for JobGuard {
    fn eq(&self, other: &JobGuard) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl fmt::Debug for JobGuard {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("JobGuard")
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Repeats {
    #[default]
    Never,
    /// At least once.
    Times(u32),
    Endless,
}

/// Times in a calendar.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CronRule<'a> {
    pub expression: &'a str,
    pub time_zone: &'a str,
}

impl Repeats {
    pub fn times(count: u32) -> Repeats {
        match count {
            0 => Repeats::Never,
            count => Repeats::Times(count),
        }
    }

    /// What is left after one repetition; `None` if there is no repetition.
    pub(crate) fn after_one(self) -> Option<Repeats> {
        match self {
            Repeats::Never => None,
            Repeats::Times(count) => Some(Repeats::times(count.saturating_sub(1))),
            Repeats::Endless => Some(Repeats::Endless),
        }
    }
}

impl<'a> Schedule<'a> {
    /// The schedule in an envelope; `None` if the message is no job.
    pub fn of(envelope: &Envelope<'a>) -> Option<Schedule<'a>> {
        Schedule::decode(envelope.schedule?).ok()
    }

    /// Whether the job is due again after its next occurrence.
    pub fn continues(&self) -> bool {
        self.repeats != Repeats::Never || self.cron.is_some()
    }

    /// Whether the job is due more than once in its whole life.
    pub fn is_repeating(&self) -> bool {
        self.continues() || self.fired > 0
    }

    /// The user whose rights the next occurrence needs.
    pub(crate) fn guarded_sender(&self) -> Option<JobUser<&'a str>> {
        self.sender.filter(|_| self.is_repeating())
    }

    /// Tells jobs apart. Senders choose the names of jobs, and none may hide the job of another.
    pub(crate) fn identity(&self) -> u64 {
        let sender = self.sender.map_or("", |sender| sender.name);
        MessageGroupKey::of(format!("{sender}\0{}", self.job).as_bytes()).0
    }

    /// The bytes for [`Envelope::schedule`].
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.job.len() + 16);
        out.put_str(self.job);
        out.put_number(self.fired);
        let repeats = match self.repeats {
            Repeats::Never => Some(0),
            Repeats::Times(count) => Some(count),
            Repeats::Endless => None,
        };
        out.put_option(repeats, |out, count| out.put_number(count.into()));
        out.put_number(self.delay_ms);
        out.put_number(self.period_ms);
        out.put_option(self.ttl_ms, |out, ms| out.put_number(ms));
        out.put_option(self.cron, |out, rule| {
            out.put_str(rule.expression);
            out.put_str(rule.time_zone);
        });
        out.put_flag(self.creates_queue);
        // Earlier releases ignore the rest.
        if self.is_temporary || self.sender.is_some() {
            out.put_flag(self.is_temporary);
        }
        if let Some(JobUser { name, login }) = self.sender {
            out.put_str(name);
            out.put_str(login);
        }
        out
    }

    fn decode(bytes: &'a [u8]) -> Result<Schedule<'a>, Undecodable> {
        let mut reader = ByteReader::new(bytes);
        Ok(Schedule {
            job: reader.str()?,
            fired: reader.number()?,
            repeats: (reader.option(ByteReader::u32)?).map_or(Repeats::Endless, Repeats::times),
            delay_ms: reader.number()?,
            period_ms: reader.number()?,
            ttl_ms: reader.option(ByteReader::number)?,
            cron: reader.option(|reader| {
                Ok(CronRule {
                    expression: reader.str()?,
                    time_zone: reader.str()?,
                })
            })?,
            creates_queue: reader.flag()?,
            is_temporary: !reader.is_empty() && reader.flag()?,
            sender: match reader.is_empty() {
                true => None,
                false => Some(JobUser {
                    name: reader.str()?,
                    login: reader.str()?,
                }),
            },
        })
    }
}

/// Why the broker makes a copy of a job's message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JobCopy<'a> {
    /// The job is due at this time.
    Due(Millis),
    /// For a [`JobListing`], with its request. The first copy has the number 1.
    Listed { request: &'a [u8], number: u64 },
}

/// A message in its native format.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RewrittenMessage {
    pub native: Vec<u8>,
    pub body: Range<u32>,
}

/// A message that a job has sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobOccurrence {
    pub namespace: NamespaceId,
    pub address: Box<str>,
    pub key: Box<str>,
    pub message: RewrittenMessage,
    pub expires: Option<Millis>,
    /// Whether it has found a queue or a partition.
    pub is_routed: bool,
}

/// Delayed messages that match all given fields. Those that are due and wait for room never match.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DelayedSelection {
    pub message: Option<MessageRef>,
    /// Only these.
    pub among: Option<BTreeSet<MessageRef>>,
    /// Names one job at most.
    pub job: Option<Box<str>>,
    pub only_jobs: bool,
    /// Only the jobs of the user with this name.
    pub sender: Option<Box<str>>,
    pub due: Option<RangeInclusive<Millis>>,
    pub namespace: Option<NamespaceId>,
    pub address: Option<Box<str>>,
    pub key: Option<Box<str>>,
    /// Only what this user may read for a listing. For a cancellation, only its own jobs and those whose
    /// destination it may configure.
    pub user: Option<JobUser<Box<str>>>,
}

impl DelayedSelection {
    /// The conditions that need no record.
    pub fn may_match(&self, message: MessageRef, due: Millis) -> bool {
        self.message.is_none_or(|wanted| wanted == message)
            && self.among.as_ref().is_none_or(|it| it.contains(&message))
            && self.due.as_ref().is_none_or(|range| range.contains(&due))
    }

    /// The other conditions, except the user.
    pub fn matches(&self, envelope: &Envelope<'_>) -> bool {
        let is = |wanted: &Option<Box<str>>, text: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted == text)
        };
        let is_job = match Schedule::of(envelope) {
            Some(Schedule { job, sender, .. }) => {
                let is_sender = |wanted: &str| sender.is_some_and(|sender| sender.name == wanted);
                is(&self.job, job) && self.sender.as_deref().is_none_or(is_sender)
            }
            None => !self.only_jobs && self.job.is_none() && self.sender.is_none(),
        };
        is_job
            && self.namespace.is_none_or(|id| id == envelope.namespace)
            && is(&self.address, envelope.address)
            && is(&self.key, envelope.key)
    }

    /// Whether no further message can match after this many.
    pub(crate) fn ends_with(&self, matched: u64) -> bool {
        let has_all = |among: &BTreeSet<_>| matched >= among.len() as u64;
        self.message.is_some() || self.job.is_some() || self.among.as_ref().is_some_and(has_all)
    }
}

/// What happens to the delayed messages that are selected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DelayedAction {
    Cancel,
    /// Messages that are no jobs are left out.
    List(JobListing),
}

/// Sends a copy of each job, not persistent, to an address of the namespace that the selection names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobListing {
    pub address: Box<str>,
    pub key: Box<str>,
    /// For the front end, which gets it back in [`JobCopy::Listed`].
    pub request: Box<[u8]>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_schedule_stay_the_same() {
        let full = Schedule {
            job: "j",
            fired: 300,
            repeats: Repeats::Times(2),
            delay_ms: 3,
            period_ms: 4,
            ttl_ms: Some(5),
            cron: Some(CronRule {
                expression: "*",
                time_zone: "Z",
            }),
            creates_queue: true,
            is_temporary: false,
            sender: None,
        };
        let endless = Schedule {
            repeats: Repeats::Endless,
            ..Schedule::default()
        };
        for (schedule, golden) in [
            (full, "016a ac02 0102 03 04 0105 01012a015a 01"),
            (endless, "00 00 00 00 00 00 00 00"),
            (Schedule::default(), "00 00 0100 00 00 00 00 00"),
        ] {
            let bytes = schedule.encode();
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, golden.replace(' ', ""));
            assert_eq!(Schedule::decode(&bytes), Ok(schedule));
            assert!((0..bytes.len()).all(|end| Schedule::decode(&bytes[..end]).is_err()));
            let sender = Some(JobUser {
                name: "u",
                login: "l",
            });
            let sent = Schedule { sender, ..schedule };
            assert_eq!(sent.encode(), [&bytes[..], b"\x00\x01u\x01l"].concat());
            assert_eq!(Schedule::decode(&sent.encode()), Ok(sent));
        }
    }
}
