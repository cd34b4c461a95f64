//! The verbs of scripts for jobs, and scans of more messages than a step takes.

use std::sync::Arc;

use broker::command_batch::{Command, Destination};
use broker::event::CommandAnswer;
use broker::id::SessionId;
use broker::record::{Envelope, Language};
use broker::schedule::{
    CronRule, DelayedAction, DelayedSelection, JobGuard, JobListing, JobUser, Repeats, Schedule,
};

use super::script_words::ScriptWords;
use super::script_world::ScriptWorld;
use super::test_node::{START, TestNode, queue};

impl ScriptWorld {
    /// `job NAME KEY delay=1s [address=a] [repeat=2|endless] [period=1s] [ttl=1s] [cron=1m] [creating]
    /// [temporary] [user=u]`.
    /// The rule `cron=1m` means each whole minute.
    pub fn job(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let (name, key, now) = (words.plain[1], words.plain[2], self.world.now);
        let delay_ms = words.time("delay").expect("delay=");
        let schedule = Schedule {
            job: name,
            fired: 0,
            repeats: match words.value("repeat") {
                Some("endless") => Repeats::Endless,
                _ => Repeats::times(words.number("repeat").unwrap_or(0) as u32),
            },
            delay_ms,
            period_ms: words.time("period").unwrap_or(0),
            ttl_ms: words.time("ttl"),
            cron: words.value("cron").map(|expression| CronRule {
                expression,
                time_zone: "",
            }),
            creates_queue: words.has("creating"),
            is_temporary: words.has("temporary"),
            sender: words.value("user").map(|name| JobUser { name, login: "" }),
        };
        let schedule = schedule.encode();
        let envelope = Envelope {
            persistent: true,
            namespace: self.world.namespace,
            schedule: Some(&schedule),
            ..Envelope::new(Language(1), words.value("address").unwrap_or(""), key, now)
        };
        let token = self.world.token();
        self.pending_commands.insert(token, name.into());
        let timer = [Destination::Timer(now.plus(delay_ms))];
        (self.world).publish(session, Some(token), &envelope, &timer, name);
    }

    /// `guard-jobs u:Write:KEY …` permits only these.
    pub fn guard_jobs(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let permitted = Vec::from_iter(words.plain[1..].iter().map(ToString::to_string));
        let guard = JobGuard(Arc::new(move |_, user, action, job| {
            permitted.contains(&format!("{}:{action:?}:{}", user.name, job.key))
        }));
        self.world.commands.push(session, Command::GuardJobs(guard));
    }

    /// `cancel-delayed` or `list-jobs QUEUE`, with `[job=NAME] [key=KEY] [until=1s] [only-jobs]
    /// [user=u]`.
    pub fn scan_delayed(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let selection = DelayedSelection {
            job: words.value("job").map(Into::into),
            key: words.value("key").map(Into::into),
            only_jobs: words.has("only-jobs"),
            due: words.time("until").map(|ms| START..=START.plus(ms)),
            namespace: Some(self.world.namespace),
            user: words.value("user").map(|name| JobUser {
                name: name.into(),
                login: "".into(),
            }),
            ..DelayedSelection::default()
        };
        let action = match words.plain[0] {
            "list-jobs" => DelayedAction::List(JobListing {
                address: "".into(),
                key: words.plain[1].into(),
                request: [].into(),
            }),
            _ => DelayedAction::Cancel,
        };
        self.ask(session, line, |token| Command::ScanDelayed {
            token,
            selection: Box::new(selection),
            action: Box::new(action),
        });
    }
}

fn cancel(world: &mut TestNode, selection: DelayedSelection) -> u64 {
    let answer = world.done(SessionId(1), |token| Command::ScanDelayed {
        token,
        selection: Box::new(selection),
        action: Box::new(DelayedAction::Cancel),
    });
    match answer {
        Some(Ok(CommandAnswer::Purged { messages })) => messages,
        other => panic!("{other:?}"),
    }
}

/// The buckets are reached during the scan, so their messages move and fire under it.
#[test]
fn a_scan_reads_pages_and_records_and_overtakes_no_message() {
    const EACH: u64 = 6000;
    let mut world = TestNode::new();
    world.fill_queue(SessionId(1), queue("kept"), 0, "");
    for number in 0..2 * EACH {
        let key = ["kept", "cancelled"][number as usize % 2];
        let envelope = Envelope::new(Language(1), "", key, world.now);
        let timer = [Destination::Timer(START.plus(300_000 + number))];
        world.publish(SessionId(1), None, &envelope, &timer, key);
    }
    world.run();
    world.restart_cold();
    world.now = START.plus(300_000);
    let by_key = DelayedSelection {
        key: Some("cancelled".into()),
        ..DelayedSelection::default()
    };
    assert_eq!(cancel(&mut world, by_key), EACH);
    world.crash();
    world.tick(3 * EACH);
    let report = world.node.queue_report(world.queue("kept"));
    assert_eq!(report.unwrap().status.ready, EACH);
    assert_eq!(world.node.delayed_messages(), 0);
    assert_eq!(cancel(&mut world, DelayedSelection::default()), 0);
    world.compare_with_replay();
}

#[test]
fn a_removal_by_name_reads_no_other_job_twice() {
    const JOBS: u64 = 3000;
    let mut world = TestNode::new();
    let schedule = |world: &mut TestNode, number: u64| {
        let job = number.to_string();
        let schedule = Schedule {
            job: &job,
            ..Schedule::default()
        };
        let schedule = schedule.encode();
        let envelope = Envelope {
            schedule: Some(&schedule),
            ..Envelope::new(Language(1), "", "q", world.now)
        };
        let timer = [Destination::Timer(
            START.plus(3_600_000 + number % 7 * 200_000),
        )];
        world.publish(SessionId(1), None, &envelope, &timer, &job);
    };
    let remove = |world: &mut TestNode, number: u64| {
        let selection = DelayedSelection {
            job: Some(number.to_string().into()),
            ..DelayedSelection::default()
        };
        cancel(world, selection)
    };
    (0..JOBS).for_each(|number| schedule(&mut world, number));
    world.run();
    world.restart_cold();
    assert_eq!(remove(&mut world, JOBS), 0);
    schedule(&mut world, JOBS);
    for number in [JOBS, 0, 1500, JOBS - 1] {
        let loads = world.loads;
        assert_eq!([1, 0], [(); 2].map(|()| remove(&mut world, number)));
        assert!(world.loads - loads <= 8, "{} loads", world.loads - loads);
    }
    // The others move to finer buckets, where they are found, too.
    world.tick(3_599_000);
    assert_eq!(remove(&mut world, 7), 1);
    assert_eq!(world.node.delayed_messages(), JOBS - 4);
}
