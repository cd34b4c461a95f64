//! The course of a soak: ordinary days, incidents, and a quiet end.

use std::thread;
use std::time::{Duration, Instant};

use support::Rng;

use super::SoakPlan;
use super::calendar::{self, BurstRemoval, SoakIncident};
use super::flows::{
    BURST_MESSAGE_BYTES, BURST_QUEUE, BURST_TOPIC, BUSY_QUEUE, ConsumerHabit, FlowLifetime,
    LIFETIME_DAYS_MAX, SoakFlow, TOPIC_DAYS,
};
use super::usage::{MB, METERS, SoakSample};
use super::watch::SoakWatch;
use crate::cluster::shown_times;
use crate::stall::STALL_LIMIT;

/// A day takes at least this long, and longer on a busy machine.
const DAY: Duration = Duration::from_millis(350);
const ABSENCE_DAYS: u32 = 5;
/// A kill comes within this time after the publishers have begun.
const KILL_DELAY_MS_MAX: u64 = 30;

/// At 40 MB a second, the alarm comes before a write fails, as on a large disk.
const BURST_STEP_MESSAGES: u64 = 2 * MB / BURST_MESSAGE_BYTES;
const BURST_STEP: Duration = Duration::from_millis(50);
/// When a step has taken this long, the harness asks for the alarm.
const BURST_BLOCKED: Duration = Duration::from_millis(500);

pub struct SoakCourse<'a, 'b> {
    watch: &'a mut SoakWatch<'b>,
    plan: &'a SoakPlan,
    random: Rng,
    /// The end of each ordinary day since the last restart.
    evenings: Vec<SoakSample>,
    /// The days at whose end a disk was above its promised size for a while.
    days_above: u32,
    /// From the removal of each burst to the next confirm.
    recoveries: Vec<Duration>,
}

impl<'a, 'b> SoakCourse<'a, 'b> {
    pub fn new(watch: &'a mut SoakWatch<'b>, plan: &'a SoakPlan) -> Self {
        SoakCourse {
            watch,
            plan,
            random: Rng::new(plan.seed),
            evenings: Vec::new(),
            days_above: 0,
            recoveries: Vec::new(),
        }
    }

    /// Returns a summary.
    pub fn run(mut self) -> Result<String, String> {
        // Durable subscriptions begin with the first visit.
        self.visit(|_| true)?;
        self.set_timers()?;
        for (day, incident) in calendar::draw(self.plan, &mut self.random) {
            self.pass_days_until(day)?;
            self.watch.wait_until_whole()?;
            self.watch.mark(format!("{incident:?}"));
            self.suffer(incident)?;
        }
        self.pass_days_until(self.plan.days)?;
        let trends = METERS.iter().map(|meter| meter.judge(&self.evenings));
        let trends = trends.collect::<Result<Vec<_>, _>>()?;
        let days = self.watch.today;
        self.end()?;
        let ledgers = self.watch.clients.ledgers.iter();
        let messages: u64 = ledgers.clone().map(|it| it.confirmed).sum();
        let bytes: u64 = ledgers.map(|it| it.confirmed * it.flow.message_bytes).sum();
        Ok(format!(
            "{days} days, {messages} messages, {} MB; a confirm {} after the removal of a burst; \
             waited for space on {} days; {}",
            bytes / MB,
            shown_times(&self.recoveries),
            self.days_above,
            trends.join("; ")
        ))
    }

    /// Passes at least one day.
    fn pass_days_until(&mut self, day: u32) -> Result<(), String> {
        for _ in 0..day.saturating_sub(self.watch.today).max(1) {
            let began = Instant::now();
            self.begin_day()?;
            self.end_day()?;
            thread::sleep(DAY.saturating_sub(began.elapsed()));
            self.evenings.push(self.watch.sample()?);
        }
        Ok(())
    }

    fn begin_day(&mut self) -> Result<(), String> {
        self.watch.move_clocks(1)?;
        let (today, clients) = (self.watch.today, &mut self.watch.clients);
        clients.consume(|flow| flow.is_read_on(today));
        clients.send_daily(today, |flow| !flow.is_delayed());
        Ok(())
    }

    fn end_day(&mut self) -> Result<(), String> {
        self.set_timers()?;
        self.visit(|_| false)?;
        self.days_above += u32::from(!self.watch.keeps_promise());
        self.watch.wait_for_space()
    }

    /// Waits for the timers that are due, which prove that the server's time has reached today. Then it sets new ones,
    /// and waits for all flows.
    fn set_timers(&mut self) -> Result<(), String> {
        self.watch.wait_for_flows(SoakFlow::is_delayed)?;
        self.watch
            .clients
            .send_daily(self.watch.today, SoakFlow::is_delayed);
        self.watch.wait_for_flows(|_| true)
    }

    /// Lets the chosen occasional consumers take their messages. The others leave.
    fn visit(&mut self, is_chosen: impl Fn(&SoakFlow) -> bool) -> Result<(), String> {
        self.watch.clients.consume(|flow| match flow.consumer {
            ConsumerHabit::Always => true,
            ConsumerHabit::Every(_) => is_chosen(flow),
            ConsumerHabit::Never => false,
        });
        self.watch.wait_for_flows(|_| true)
    }

    fn suffer(&mut self, incident: SoakIncident) -> Result<(), String> {
        let node = self.random.choose(&self.watch.cluster.members);
        match incident {
            SoakIncident::Kill => {
                let leader = self.watch.cluster.wait_for_leader()?;
                self.begin_day_and_kill(leader)?;
                self.start(leader)?;
                self.end_day()
            }
            SoakIncident::Absence => {
                self.begin_day_and_kill(node)?;
                self.end_day()?;
                self.pass_days_until(self.watch.today + ABSENCE_DAYS)?;
                self.start(node)
            }
            SoakIncident::Wipe => {
                self.begin_day_and_kill(node)?;
                self.watch.cluster.nodes[node].wipe()?;
                self.start(node)?;
                self.end_day()
            }
            SoakIncident::Burst(removal) => {
                self.fill_disk(removal)?;
                self.remove_burst(removal)
            }
            SoakIncident::BurstAndKill(removal) => {
                self.fill_disk(removal)?;
                self.watch.cluster.kill(node);
                self.start(node)?;
                self.watch.cluster.wait_for_leader()?;
                self.remove_burst(removal)
            }
        }
    }

    fn begin_day_and_kill(&mut self, node: usize) -> Result<(), String> {
        self.begin_day()?;
        thread::sleep(Duration::from_millis(
            self.random.between(0, KILL_DELAY_MS_MAX),
        ));
        self.watch.cluster.kill(node);
        Ok(())
    }

    fn start(&mut self, node: usize) -> Result<(), String> {
        self.evenings.clear();
        self.watch.cluster.start(node)
    }

    /// Sends until an alarm blocks the publisher. The server must take a third of its disk before that.
    fn fill_disk(&mut self, removal: BurstRemoval) -> Result<(), String> {
        let name = match removal {
            BurstRemoval::Consumer | BurstRemoval::Purge => BURST_QUEUE,
            BurstRemoval::Retention => BURST_TOPIC,
        };
        // These messages could expire together with the burst.
        self.visit(|flow| matches!(flow.lifetime, FlowLifetime::Retained(_)))?;
        let watch = &mut *self.watch;
        watch
            .clients
            .consume(|flow| flow.consumer == ConsumerHabit::Always && flow.name != name);
        watch.may_be_full = true;
        let (first, mut asked) = (watch.clients.ledger(name).confirmed, Instant::now());
        watch.wait(STALL_LIMIT, BURST_STEP, |watch| {
            let ledger = watch.clients.ledger(name);
            let bytes = (ledger.confirmed - first) * BURST_MESSAGE_BYTES;
            // A server that drops the messages would never block them.
            if ledger.unconfirmed() == 0 && bytes < 2 * watch.disk_bytes {
                watch.clients.send(name, BURST_STEP_MESSAGES, watch.today);
                asked = Instant::now();
            } else if asked.elapsed() > BURST_BLOCKED && bytes > watch.disk_bytes / 3 {
                if watch.alarms().any(|alarm| alarm == Some(true)) {
                    return None;
                }
                asked = Instant::now();
            }
            Some(format!(
                "a burst ends after {bytes} bytes, too early or without an alarm"
            ))
        })
    }

    fn remove_burst(&mut self, removal: BurstRemoval) -> Result<(), String> {
        let watch = &mut *self.watch;
        watch.cluster.tell("the burst is removed");
        match removal {
            BurstRemoval::Consumer => {
                let last = watch.clients.ledger(BURST_QUEUE).confirmed;
                watch
                    .clients
                    .consume(|flow| flow.consumer == ConsumerHabit::Always);
                watch.wait(STALL_LIMIT, BURST_STEP, |watch| {
                    watch.clients.ledger(BURST_QUEUE).lacks(last)
                })?;
            }
            BurstRemoval::Purge => {
                watch.cluster.operate(&["queue", "purge", BURST_QUEUE])?;
                watch.clients.ledger(BURST_QUEUE).purge();
            }
            BurstRemoval::Retention => watch.move_clocks(TOPIC_DAYS + 1)?,
        }
        let removed = Instant::now();
        watch.wait_quietly("the disk alarm outlasts its cause", |watch| {
            watch.alarms().all(|alarm| alarm == Some(false))
        })?;
        watch.clients.send(BUSY_QUEUE, 1, watch.today);
        watch.wait_for_flows(|flow| flow.name == BUSY_QUEUE)?;
        self.recoveries.push(removed.elapsed());
        watch.wait_for_space()?;
        watch.may_be_full = false;
        self.set_timers()
    }

    /// After a kill of all nodes, every message must still come. Then only time passes, and nothing may remain.
    fn end(&mut self) -> Result<(), String> {
        self.watch.wait_until_whole()?;
        self.watch.mark("Kill of all".into());
        self.watch.cluster.kill_all();
        self.watch.cluster.start_all()?;
        self.visit(|_| true)?;
        self.watch.mark("Silence".into());
        // RocketMQ's timed messages are retained from their delivery on.
        for days in [TOPIC_DAYS, LIFETIME_DAYS_MAX] {
            self.watch.move_clocks(days)?;
            self.watch.wait_for_flows(|_| true)?;
        }
        self.watch
            .wait_quietly("a topic keeps expired messages", |watch| {
                watch.retained_messages() == Some(0)
            })?;
        self.watch
            .wait_quietly("a queue keeps consumed or expired messages", |watch| {
                watch.cluster.messages("queue-") == Ok(0)
            })?;
        self.watch.wait_for_space()
    }
}
