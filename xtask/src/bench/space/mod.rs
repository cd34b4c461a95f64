//! Measures how space follows the messages: the end of a disk alarm, the disk under load and at rest, what a slow
//! queue costs a busy one, and the memory of a start. Each row has its goal, and says whether it is met.
//!
//! Caveats: each figure is from one run. The small disk is in memory. Only bodies count as live bytes.

pub(super) mod server;

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use conformance::toolchain::{self, ScenarioNeed, quiet};

use super::report::{self, shown};
use super::{BenchAmount, BenchPlan};
use crate::peers::brokers::troika_binary;
use server::{SpaceQueue, SpaceServer};

const MB: u64 = 1 << 20;
const QUIET_TIME: Duration = Duration::from_secs(60);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

const RECOVERY_S_MAX: f64 = 5.0;
const RATE_SHARE_MIN: f64 = 0.8;
const START_MEMORY_SHARE_MAX: f64 = 1.2;

const BUSY: SpaceQueue = queue("busy", 4096);
const SLOW: SpaceQueue = queue("slow", 200);
const BACKLOG: SpaceQueue = queue("backlog", 65_536);
/// The slow queue gets one message for this many of the busy one.
const BUSY_PER_SLOW: u64 = 16;
const ENDLESS: &str = "--fill 1000000000";

const fn queue(name: &'static str, message_bytes: u64) -> SpaceQueue {
    SpaceQueue {
        name,
        message_bytes,
    }
}

struct SpaceBench<'a> {
    troika: &'a Path,
    small_disk_bytes: u64,
    /// What passes the busy queue, on the large disk and on the small one.
    passing_bytes: [u64; 2],
    /// What is purged on the large disk.
    backlog_bytes: u64,
    /// Each goes to 1,000 queues.
    fanout_messages: u64,
}

#[derive(Clone, Copy)]
struct SpaceReading {
    live_bytes: u64,
    used_bytes: u64,
    promised_bytes: u64,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    toolchain::prepare(&[ScenarioNeed::Namespaces])?;
    let troika = &troika_binary(plan.troika.as_deref())?;
    let bench = match plan.amount {
        BenchAmount::Quick => SpaceBench {
            troika,
            small_disk_bytes: 240 * MB,
            passing_bytes: [100 * MB, 200 * MB],
            backlog_bytes: 100 * MB,
            fanout_messages: 1000,
        },
        BenchAmount::Million | BenchAmount::Long => SpaceBench {
            troika,
            small_disk_bytes: 800 * MB,
            passing_bytes: [20_480 * MB, 4096 * MB],
            backlog_bytes: 2048 * MB,
            fanout_messages: 40_000,
        },
    };
    let parts = [
        ("alarm", SpaceBench::alarm as fn(&_) -> _),
        ("disk", SpaceBench::disk),
        ("start", SpaceBench::start),
    ];
    let only = plan.only.as_deref().unwrap_or_default();
    let chosen = Vec::from_iter(parts.iter().filter(|(name, _)| name.contains(only)));
    if chosen.is_empty() {
        return Err("space has the parts alarm, disk and start".into());
    }
    println!(
        "{}.\n\n| | measured | goal | met |\n|---|---|---|---|",
        report::machine()
    );
    chosen.iter().try_for_each(|(_, part)| part(&bench))
}

impl SpaceBench<'_> {
    fn alarm(&self) -> Result<(), String> {
        self.recover("a purge", |server| {
            server.operate("queue purge backlog").map(drop)
        })?;
        self.recover("the last acknowledgement", |server| {
            let _consumer = server.spawn(BACKLOG, "--drain --prefetch 100")?;
            server.wait("the end of the backlog", || {
                Ok(server.live_bytes(&[BACKLOG])? == 0)
            })
        })
    }

    fn recover(
        &self,
        removal: &str,
        remove: fn(&SpaceServer) -> Result<(), String>,
    ) -> Result<(), String> {
        let server = SpaceServer::start(self.troika, Some(self.small_disk_bytes))?;
        // At this rate, the alarm comes before a write fails, as on a large disk.
        let publisher = server.spawn(BACKLOG, &format!("{ENDLESS} --window 8 --rate 640"))?;
        server.wait("the alarm", || {
            Ok(server.ask("status")?["disk_alarm"] == true)
        })?;
        drop(publisher);
        remove(&server)?;
        let (removed, mut is_confirmed) = (Instant::now(), false);
        // The generator gives up after ten seconds.
        while !is_confirmed && removed.elapsed() < QUIET_TIME {
            is_confirmed = quiet(&mut server.generator(SLOW, "--fill 1")).is_ok();
        }
        let seconds = removed.elapsed().as_secs_f64();
        let disk = megabytes(self.small_disk_bytes);
        row(
            &format!("from {removal} to the next confirm, on a full disk of {disk}"),
            &format!(
                "{}{seconds:.1} s",
                if is_confirmed { "" } else { "none in " }
            ),
            &format!("at most {RECOVERY_S_MAX} s"),
            seconds <= RECOVERY_S_MAX,
        );
        Ok(())
    }

    fn disk(&self) -> Result<(), String> {
        let [on_large, on_small] = self.passing_bytes;
        let (alone, _) = pass(&SpaceServer::start(self.troika, None)?, on_large)?;
        let small_disk = format!("a disk of {}", megabytes(self.small_disk_bytes));
        let large = SpaceServer::start(self.troika, None)?;
        let beside = pass_beside_slow(&large, "a large disk", on_large, alone)?;
        row(
            &format!(
                "a busy queue beside a slow one, over {}",
                megabytes(on_large)
            ),
            &format!(
                "{} messages a second, alone {}: {:.2} ×",
                shown(beside),
                shown(alone),
                beside / alone
            ),
            &format!("at least {RATE_SHARE_MIN} ×"),
            beside / alone >= RATE_SHARE_MIN,
        );
        let small = SpaceServer::start(self.troika, Some(self.small_disk_bytes))?;
        pass_beside_slow(&small, &small_disk, on_small, alone)?;
        for (server, bytes) in [
            (&large, self.backlog_bytes),
            (&small, self.small_disk_bytes / 2),
        ] {
            let fill = format!("--window 32 --fill {}", bytes / BACKLOG.message_bytes);
            quiet(&mut server.generator(BACKLOG, &fill))?;
            server.operate("queue purge backlog")?;
        }
        thread::sleep(QUIET_TIME);
        for (server, disk) in [(&large, "a large disk"), (&small, &small_disk)] {
            SpaceReading::of(server)?.print(&format!("{disk}, a quiet minute after a purge"), "");
        }
        Ok(())
    }

    fn start(&self) -> Result<(), String> {
        let mut server = SpaceServer::start(self.troika, None)?;
        let fill = format!(
            "--fanout --queues 1000 --window 100 --consumers 0 --messages {}",
            self.fanout_messages
        );
        quiet(&mut server.generator(queue("fanout", 100), &fill))?;
        let running = server.peak_memory_bytes();
        server.kill_and_start()?;
        let starting = server.peak_memory_bytes();
        if server.live_bytes(&[queue("fanout-999", 1)])? != self.fanout_messages {
            return Err("the last queue lacks messages after the start".into());
        }
        let share = starting as f64 / running as f64;
        row(
            &format!(
                "memory of a start after SIGKILL, with {} messages in each of 1,000 queues",
                shown(self.fanout_messages as f64)
            ),
            &format!(
                "{}, the run {}: {share:.2} ×",
                megabytes(starting),
                megabytes(running)
            ),
            &format!("at most {START_MEMORY_SHARE_MAX} ×"),
            share <= START_MEMORY_SHARE_MAX,
        );
        Ok(())
    }
}

/// Passes these bytes through the busy queue at full speed. Returns its messages per second, and the disk meanwhile.
fn pass(server: &SpaceServer, bytes: u64) -> Result<(f64, Vec<SpaceReading>), String> {
    let messages = bytes / BUSY.message_bytes;
    let mut generator = server.generator(BUSY, &format!("--messages {messages}"));
    let began = Instant::now();
    let load = thread::spawn(move || quiet(&mut generator).map(|()| began.elapsed()));
    let mut readings = vec![SpaceReading::of(server)?];
    while !load.is_finished() {
        thread::sleep(SAMPLE_INTERVAL);
        readings.push(SpaceReading::of(server)?);
    }
    let time = load.join().expect("no panic");
    let time = time.map_err(|reason| format!("{reason}\n{}", server.log()))?;
    Ok((messages as f64 / time.as_secs_f64(), readings))
}

/// Like [`pass`], while nobody reads the slow queue. Prints the reading that is worst for its promise.
fn pass_beside_slow(
    server: &SpaceServer,
    disk: &str,
    bytes: u64,
    rate_alone: f64,
) -> Result<f64, String> {
    let slow_rate = (rate_alone as u64 / BUSY_PER_SLOW).max(1);
    let mut slow = server.spawn(SLOW, &format!("{ENDLESS} --pause 1000 --rate {slow_rate}"))?;
    let (rate, readings) = pass(server, bytes)?;
    if !slow.is_running() {
        return Err(format!(
            "the slow queue's publisher has ended:\n{}",
            server.log()
        ));
    }
    let quarters = readings.chunks(readings.len().div_ceil(4));
    let peaks = quarters.filter_map(|part| part.iter().map(|it| it.used_bytes).max());
    let peaks = Vec::from_iter(peaks.map(megabytes)).join(", ");
    let worst = readings
        .iter()
        .max_by_key(|it| it.used_bytes as i64 - it.promised_bytes as i64);
    worst.expect("a first reading").print(
        &format!(
            "{disk}, while {} pass beside a slow queue",
            megabytes(bytes)
        ),
        &format!("; peaks of the run's quarters: {peaks}"),
    );
    Ok(rate)
}

impl SpaceReading {
    fn of(server: &SpaceServer) -> Result<SpaceReading, String> {
        let live_bytes = server.live_bytes(&[BUSY, SLOW, BACKLOG])?;
        Ok(SpaceReading {
            live_bytes,
            used_bytes: server.used_bytes(),
            promised_bytes: server.promised_bytes(live_bytes)?,
        })
    }

    fn print(self, what: &str, remark: &str) {
        let [live, used, promised] =
            [self.live_bytes, self.used_bytes, self.promised_bytes].map(megabytes);
        row(
            what,
            &format!("{used} for {live} of messages{remark}"),
            &format!("at most {promised}"),
            self.used_bytes <= self.promised_bytes,
        );
    }
}

fn row(what: &str, measured: &str, goal: &str, is_met: bool) {
    let verdict = if is_met { "yes" } else { "**no**" };
    println!("| {what} | {measured} | {goal} | {verdict} |");
}

fn megabytes(bytes: u64) -> String {
    format!("{} MB", shown((bytes / MB) as f64))
}
