//! Measures how the cost of an operator's jobs grows, and how long each holds the event loop.
//!
//! Each job runs over HTTP on a new server, at one size and at ten times that size. Its cost is the CPU
//! time of the whole server, until the work that the job has left behind is done, too.
//!
//! In one more run of the large size, a probe asks the event loop again and again. The most CPU time that
//! the loop spends between two answers is an upper bound for its longest turn. Unlike the time of an
//! answer, that does not depend on other processes.
//!
//! Caveat: the bound includes the pause between two probes, and several short turns in a row.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::load::median;
use super::operator_jobs::{JOBS, OperatorJob, OperatorStep};
use super::report::shown;
use super::{BenchPlan, ReportTarget, report};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};

const GROWTH: usize = 10;
/// `guest:guest`.
const CREDENTIALS: &str = "Z3Vlc3Q6Z3Vlc3Q=";
const ANSWER_TIME_MAX: Duration = Duration::from_secs(600);
const PROBE_PAUSE: Duration = Duration::from_micros(500);
/// The server is idle if it uses less than `IDLE_MS_MAX` of CPU time within `IDLE_WINDOW`.
const IDLE_WINDOW: Duration = Duration::from_millis(100);
const IDLE_MS_MAX: f64 = 1.0;
const IDLE_WINDOWS_MAX: usize = 600;

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = troika_binary(plan.troika.as_deref())?;
    let mut text = format!(
        "Measured on {}. CPU time of the server in milliseconds; the median of {} runs.\n\n\
         | job | n | at n | at {GROWTH} n | growth | longest turn |\n|---|---:|---:|---:|---:|---:|\n",
        report::machine(),
        plan.rounds
    );
    print!("{text}");
    let is_wanted = |job: &&OperatorJob| {
        plan.only
            .as_ref()
            .is_none_or(|only| job.name.contains(only))
    };
    for job in JOBS.iter().filter(is_wanted) {
        let row =
            row(job, plan.rounds, &troika).map_err(|error| format!("{}: {error}", job.name))?;
        print!("{row}");
        text += &row;
    }
    match plan.target {
        ReportTarget::Documents => report::replace("operator", &text),
        ReportTarget::Printed => Ok(()),
    }
}

fn row(job: &OperatorJob, rounds: usize, troika: &Path) -> Result<String, String> {
    let (mut small, mut large, mut turns) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..rounds {
        let prepared = |size| PreparedJob::new(job, size, troika);
        small.push(prepared(job.size)?.cost()?.0);
        let (cost_ms, windows) = prepared(GROWTH * job.size)?.cost()?;
        large.push(cost_ms);
        turns.push(prepared(GROWTH * job.size)?.longest_turn_ms(windows)?);
    }
    let (small, large) = (median(small), median(large));
    let figures = [small, large, large / small, median(turns)].map(shown);
    Ok(format!(
        "| {} | {} | {} |\n",
        job.name,
        job.size,
        figures.join(" | ")
    ))
}

/// An idle server that has what a job needs.
struct PreparedJob<'t> {
    running: RunningBroker,
    pid: u32,
    troika: &'t Path,
    steps: Vec<OperatorStep>,
}

impl<'t> PreparedJob<'t> {
    fn new(job: &OperatorJob, size: usize, troika: &'t Path) -> Result<PreparedJob<'t>, String> {
        let running = RunningBroker::start(ComparedBroker::Troika, troika)?;
        let pid = running.tree.processes().first().copied();
        let prepared = PreparedJob {
            pid: pid.ok_or("the server has ended")?,
            running,
            troika,
            steps: (job.steps)(size),
        };
        // The first login hashes the password.
        prepared.request("GET", "/api/whoami", "")?;
        prepared.perform(&(job.setup)(size))?;
        prepared.wait_until_idle()?;
        Ok(prepared)
    }

    /// The CPU time in milliseconds, and for how many windows the server was busy after its last answer.
    fn cost(&self) -> Result<(f64, u32), String> {
        let before = self.threads_ms();
        self.perform(&self.steps)?;
        let windows = self.wait_until_idle()?;
        Ok((self.spent_ms(&before), windows))
    }

    fn longest_turn_ms(&self, busy_windows: u32) -> Result<f64, String> {
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            let probe = scope.spawn(|| self.probe(&is_done));
            let performed = self.perform(&self.steps);
            thread::sleep(IDLE_WINDOW * busy_windows);
            is_done.store(true, Ordering::Relaxed);
            performed.and(probe.join().expect("the probe does not panic"))
        })
    }

    /// The event loop is the main thread.
    fn probe(&self, is_done: &AtomicBool) -> Result<f64, String> {
        let loop_ms = || thread_ms(self.pid, self.pid).ok_or("the server has ended");
        let (mut before, mut longest) = (loop_ms()?, 0.0_f64);
        while !is_done.load(Ordering::Relaxed) {
            thread::sleep(PROBE_PAUSE);
            // A loop that is held for seconds fails the probe; its turn goes on.
            if self.request("GET", "/health/live", "").is_ok() {
                let now = loop_ms()?;
                longest = longest.max(now - std::mem::replace(&mut before, now));
            }
        }
        Ok(longest.max(loop_ms()? - before))
    }

    /// Returns the number of windows that it has waited for.
    fn wait_until_idle(&self) -> Result<u32, String> {
        for windows in 1..=IDLE_WINDOWS_MAX {
            let before = self.threads_ms();
            thread::sleep(IDLE_WINDOW);
            if self.spent_ms(&before) < IDLE_MS_MAX {
                return Ok(windows as u32);
            }
        }
        Err("the server does not become idle".into())
    }

    fn threads_ms(&self) -> BTreeMap<u32, f64> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid));
        let threads = threads.into_iter().flatten().flatten();
        let ids = threads.filter_map(|thread| thread.file_name().to_str()?.parse().ok());
        ids.filter_map(|id| Some((id, thread_ms(self.pid, id)?)))
            .collect()
    }

    fn spent_ms(&self, before: &BTreeMap<u32, f64>) -> f64 {
        let threads = self.threads_ms().into_iter();
        threads
            .map(|(id, ms)| ms - before.get(&id).unwrap_or(&0.0))
            .sum()
    }

    fn perform(&self, steps: &[OperatorStep]) -> Result<(), String> {
        steps.iter().try_for_each(|step| match step {
            OperatorStep::Request { method, path, body } => self.request(method, path, body),
            OperatorStep::Fill { queue, messages } => self.fill(queue, *messages),
        })
    }

    fn request(&self, method: &str, path: &str, body: &str) -> Result<(), String> {
        let exchange = || {
            let mut stream = TcpStream::connect(("127.0.0.1", self.running.ports.management()))?;
            stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
            let request = format!(
                "{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Basic {CREDENTIALS}\r\n\
                 Content-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(request.as_bytes())?;
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).map(|_| answer)
        };
        let answer = exchange().map_err(|error| format!("{method} {path}: {error}"))?;
        match answer.starts_with(b"HTTP/1.1 2") {
            true => Ok(()),
            false => Err(format!(
                "{method} {path}: {:.1000}",
                String::from_utf8_lossy(&answer)
            )),
        }
    }

    fn fill(&self, queue: &str, messages: usize) -> Result<(), String> {
        let output = Command::new(self.troika)
            .args([
                "bench",
                "amqp",
                "--port",
                &self.running.ports.amqp().to_string(),
            ])
            .args(["--queue", queue, "--fill", &messages.to_string()])
            .args(["--size", "64", "--keep", "--quiet"])
            .output()
            .map_err(|error| format!("{}: {error}", self.troika.display()))?;
        match output.status.success() {
            true => Ok(()),
            false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    }
}

/// The CPU time of a thread so far.
fn thread_ms(pid: u32, thread: u32) -> Option<f64> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{thread}/schedstat")).ok()?;
    let nanoseconds: f64 = text.split(' ').next()?.parse().ok()?;
    Some(nanoseconds / 1e6)
}
