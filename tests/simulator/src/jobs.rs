//! Jobs that repeat, and their cancellation, across crashes and changes of the lead, on one node and on three.
//!
//! Their queue is read only at the end. The rules:
//! - A job that is not cancelled is due exactly as often as it says; an unconfirmed one may be missing whole.
//! - No occurrence comes before its period has passed.
//! - A sender's lost right keeps no single message back. It pauses a repeating job, which loses no occurrence.
//! - A cancellation finds every confirmed job that has not ended, and its answer is final.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, Destination, Exclusivity, IfDeleted, PublishCommand,
    StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{ConsumerId, Millis, NamespaceId, SessionId, Token};
use broker::record::{Envelope, Language, Record};
use broker::schedule::{DelayedAction, DelayedSelection, JobGuard, JobUser, Repeats, Schedule};
use gateway::frontends::Frontends;

use super::cluster::ALL_DATA;
use super::counters::SimCounters;
use super::failure::{SimFailure, SimResult, ensure};
use super::node::{InjectedBug, SimNode, SimSetup};
use super::run_all;

const STEPS: u64 = 120;
const RESTARTS_MAX: usize = 12;
const SESSION: SessionId = SessionId(1);
const QUEUE: &str = "jobs";
/// The longer ones begin in a coarse bucket.
const PERIODS_MS: [u64; 5] = [0, 40, 700, 4200, 9000];
/// One sender never has the right, and the other has it at times.
const DELETED: &str = "deleted";
const REVOKED: &str = "revoked";

#[derive(Debug)]
struct SimJob {
    /// It repeats, and its sender is deleted.
    is_paused: bool,
    repeats: Repeats,
    period_ms: u64,
    first_due: Millis,
    is_confirmed: bool,
    /// A cancellation was sent that has no answer.
    may_be_cancelled: bool,
    is_cancelled: bool,
    /// When its occurrences were stored.
    occurrences: Vec<Millis>,
}

struct JobScenario {
    node: SimNode,
    counters: SimCounters,
    jobs: Vec<SimJob>,
    /// The job of each command without an answer. For a cancellation, also whether it must find the job.
    pending: BTreeMap<Token, (usize, bool)>,
}

impl JobScenario {
    fn run(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimCounters> {
        let mut scenario = JobScenario {
            node: SimNode::new(setup, seed, bug, |_| Frontends::default())?,
            counters: SimCounters::default(),
            jobs: Vec::new(),
            pending: BTreeMap::new(),
        };
        for _ in 0..STEPS {
            if let Err(failure) = scenario.step() {
                scenario.restart_after(failure)?;
            }
        }
        scenario.finish()?;
        scenario.node.report(&mut scenario.counters);
        Ok(scenario.counters)
    }

    fn step(&mut self) -> SimResult {
        self.node.disturb();
        let is_permitted = !self.node.once_in(4);
        self.guard(if is_permitted { REVOKED } else { "" });
        match self.node.rng.below(10) {
            0..3 => self.schedule(),
            3..5 if !self.jobs.is_empty() => {
                let back = self.node.rng.below(self.jobs.len().min(8) as u64);
                self.cancel(self.jobs.len() - 1 - back as usize);
            }
            _ => self.node.now = self.node.now.plus(self.node.rng.below(1500)),
        }
        for _ in 0..3 {
            self.node.turn()?;
            self.check_events()?;
            if !self.node.once_in(3) {
                self.node.disk_works();
            }
        }
        self.node.checkpoint_if_due();
        match self.node.rng.below(100) {
            0..5 => self.node.checkpoint(),
            5..9 => {
                self.counters.count("crash");
                self.pending.clear();
                self.node.crash()?;
            }
            9..12 => self.node.cut_power_soon(),
            12 => self.node.fail_sync_soon(),
            13 => self.node.fill_disk(),
            14..20 => self.node.free_disk(),
            20..24 if !self.node.may_fail() => {
                self.counters.count("change of the lead");
                self.pending.clear();
                self.node.change_lead()?;
            }
            _ => {}
        }
        Ok(())
    }

    fn restart_after(&mut self, mut failure: SimFailure) -> SimResult {
        for _ in 0..RESTARTS_MAX {
            self.node.excuse(failure)?;
            self.check_events()?;
            self.pending.clear();
            self.node.free_disk();
            match self.node.crash() {
                Ok(()) => return Ok(()),
                Err(next) => failure = next,
            }
        }
        Err(SimFailure::Violation("it never starts again".into()))
    }

    /// Each lead needs it again.
    fn guard(&mut self, permitted: &'static str) {
        let guard = JobGuard(Arc::new(move |_, user, _, _| user.name == permitted));
        self.node.batch().push(SESSION, Command::GuardJobs(guard));
    }

    fn schedule(&mut self) {
        let (number, now) = (self.jobs.len(), self.node.now);
        let period_ms = PERIODS_MS[self.node.rng.below(5) as usize];
        let repeats = match period_ms > 0 && self.node.once_in(3) {
            true => Repeats::Endless,
            false => Repeats::times(self.node.rng.below(5) as u32),
        };
        let name = number.to_string();
        let sender = [None, None, Some(REVOKED), Some(DELETED)][self.node.rng.below(4) as usize];
        let schedule = Schedule {
            sender: sender.map(|name| JobUser { name, login: "" }),
            job: &name,
            repeats,
            period_ms,
            creates_queue: true,
            ..Schedule::default()
        };
        let (schedule, token) = (schedule.encode(), self.node.token());
        let first_due = now.plus(self.node.rng.below(6000));
        let publish = PublishCommand {
            token: Some(token),
            envelope: &Envelope {
                persistent: true,
                schedule: Some(&schedule),
                ..Envelope::new(Language(0), "", QUEUE, now)
            },
            destinations: &[Destination::Timer(first_due)],
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let batch = self.node.batch();
        batch.publish(SESSION, publish, &[name.as_bytes()]);
        self.pending.insert(token, (number, false));
        self.jobs.push(SimJob {
            is_paused: sender == Some(DELETED) && repeats != Repeats::Never,
            repeats,
            period_ms,
            first_due,
            is_confirmed: false,
            may_be_cancelled: false,
            is_cancelled: false,
            occurrences: Vec::new(),
        });
    }

    fn cancel(&mut self, number: usize) {
        let (job, token) = (&mut self.jobs[number], self.node.token());
        let is_untouched = !std::mem::replace(&mut job.may_be_cancelled, true) && !job.is_cancelled;
        let must_find = job.is_confirmed && is_untouched && job.never_ends();
        self.pending.insert(token, (number, must_find));
        let command = Command::ScanDelayed {
            token,
            selection: Box::new(DelayedSelection {
                job: Some(number.to_string().into()),
                ..DelayedSelection::default()
            }),
            action: Box::new(DelayedAction::Cancel),
        };
        self.node.batch().push(SESSION, command);
    }

    fn check_events(&mut self) -> SimResult {
        for seen in std::mem::take(&mut self.node.events) {
            match seen.event {
                Event::Stored { token, .. } => {
                    self.jobs[self.pending[&token].0].is_confirmed = true
                }
                Event::Done {
                    token,
                    result: Ok(CommandAnswer::Purged { messages }),
                    ..
                } => {
                    let (number, must_find) = self.pending[&token];
                    let job = &mut self.jobs[number];
                    let allowed = u64::from(must_find)..=u64::from(!job.is_cancelled);
                    ensure(allowed.contains(&messages), || {
                        format!("{messages} are cancelled of job {number}: {job:?}")
                    })?;
                    if messages == 1 {
                        job.is_cancelled = true;
                        self.counters.count("cancelled");
                    }
                }
                Event::Deliver(_) => {
                    let record = Record::decode(&seen.records[0]).expect("a record");
                    let name = str::from_utf8(record.native).expect("a number");
                    let job = &mut self.jobs[name.parse::<usize>().expect("a number")];
                    job.occurrences.push(record.envelope.received);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn pass(&mut self, ms: u64) -> SimResult {
        self.node.now = self.node.now.plus(ms);
        self.node.run_until_idle()?;
        self.check_events()
    }

    fn finish(&mut self) -> SimResult {
        self.node.disable_faults();
        self.node.is_time_stopped = true;
        self.restart_after(SimFailure::LeadEnded)?;
        self.guard(REVOKED);
        for number in 0..self.jobs.len() {
            let job = &self.jobs[number];
            if job.never_ends() || job.is_cancelled {
                self.cancel(number);
            }
        }
        // A paused job is tried again after a minute.
        for _ in 0..6 + 8 {
            self.pass(10_000)?;
        }
        let left = self.node.engine().node().delayed_messages();
        ensure(left == 0, || format!("{left} jobs are left"))?;
        let topology = self.node.engine().topology();
        let queue = topology.scope(NamespaceId::DEFAULT).queue(QUEUE);
        let queue = queue.ok_or_else(|| "no job was due".to_owned())?.id;
        let attach = Command::Attach {
            token: self.node.token(),
            consumer: ConsumerId(1),
            queue,
            options: ConsumerOptions {
                ack_mode: AckMode::Auto,
                exclusivity: Exclusivity::Shared,
                priority: 0,
                filter: None,
                credit: Credit::Unlimited,
                start: StreamStart::Next,
                ack_timeout_ms: None,
            },
        };
        self.node.batch().push(SESSION, attach);
        self.pass(0)?;
        for (number, job) in self.jobs.iter().enumerate() {
            ensure(job.is_right(), || format!("job {number}: {job:?}"))?;
            if job.occurrences.len() > 1 {
                self.counters.count("repeated");
            }
        }
        Ok(())
    }
}

impl SimJob {
    fn never_ends(&self) -> bool {
        self.is_paused || self.repeats == Repeats::Endless
    }

    fn is_right(&self) -> bool {
        let count = self.occurrences.len();
        let all = match self.repeats {
            Repeats::Never => 1,
            Repeats::Times(repeats) => repeats as usize + 1,
            Repeats::Endless => usize::MAX,
        };
        let is_complete = match (self.is_cancelled, self.may_be_cancelled) {
            (true, _) => count < all,
            (false, true) => count <= all,
            (false, false) => count == all || (count == 0 && !self.is_confirmed),
        };
        let mut pairs = self.occurrences.windows(2);
        is_complete
            && (count == 0 || !self.is_paused)
            && self.occurrences.iter().all(|at| *at >= self.first_due)
            && pairs.all(|pair| pair[1] >= pair[0].plus(self.period_ms))
    }
}

/// Every third seed has a cluster.
#[test]
fn random_scenarios() {
    let expected = [
        "cancelled",
        "change of the lead",
        "crash",
        "lead",
        "repeated",
    ];
    run_all(0..12, &expected, "jobs", |seed| {
        let setup = match seed % 3 {
            0 => SimSetup::Cluster(ALL_DATA),
            _ => SimSetup::Single,
        };
        JobScenario::run(setup, seed, InjectedBug::NoBug)
            .map_err(|failure| format!("seed {seed}: {failure}"))
    });
}

#[test]
fn a_job_that_is_confirmed_too_early_is_detected() {
    let is_detected = |seed| {
        let result = JobScenario::run(SimSetup::Single, seed, InjectedBug::EarlyConfirms);
        result.is_err_and(|failure| failure.to_string().contains("is_confirmed: true"))
    };
    assert!((0..24).any(is_detected));
}
