//! Measures what the history of a queue costs in CPU time and memory, and the rate of a replay.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::load::{self, LoadShape, median};
use super::peer::ONE_PAIR;
use super::report::{self, shown};
use super::{BenchAmount, BenchPlan};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};

const WITH_HISTORY: LoadShape = LoadShape {
    options: &["--keep", "--argument", "x-history=1h"],
    ..ONE_PAIR
};
/// It is full before the warm-up ends.
const WITH_FULL_HISTORY: LoadShape = LoadShape {
    options: &["--keep", "--argument", "x-history-bytes=100000000"],
    ..ONE_PAIR
};
/// The messages in the smaller history.
const MESSAGES: u64 = 200_000;
/// The server checkpoints and frees memory in this time.
const REST: Duration = Duration::from_secs(3);

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = &troika_binary(plan.troika.as_deref())?;
    let mut cpu_us = [const { Vec::new() }; 3];
    for _ in 0..plan.rounds {
        for (shape, runs) in [ONE_PAIR, WITH_HISTORY, WITH_FULL_HISTORY]
            .iter()
            .zip(&mut cpu_us)
        {
            runs.push(cpu_per_message(shape, plan, troika)?);
        }
    }
    let [without, growing, full] = cpu_us.map(median);
    let (memory_mb, rates) = grow_and_replay(plan, troika)?;
    println!("{}\n| | | | ratio | goal |", report::conditions(plan));
    println!("|---|---:|---:|---:|---:|");
    for (what, [before, after], goal) in [
        (
            "µs of CPU per message: without history, with a growing one",
            [without, growing],
            "≤ 1.1",
        ),
        (
            "the same with a full one of 100 MB",
            [without, full],
            "≤ 1.1",
        ),
        ("messages per second: publishing, replay", rates, "≥ 0.5"),
        ("MB of memory: a history, 10 × as much", memory_mb, "≤ 1.2"),
    ] {
        let (values, ratio) = ([before, after].map(shown).join(" | "), after / before);
        println!("| {what} | {values} | {ratio:.2} | {goal} |");
    }
    Ok(())
}

fn cpu_per_message(shape: &LoadShape, plan: &BenchPlan, troika: &Path) -> Result<f64, String> {
    let running = RunningBroker::start(ComparedBroker::Troika, troika)?;
    load::confirmed_in(&running, shape, plan.warmup_s, troika)?;
    let before = running.tree.usage();
    let messages = load::confirmed_in(&running, shape, plan.seconds, troika)?;
    Ok(before.until(&running.tree.usage()).cpu_s * 1e6 / messages)
}

/// Returns the memory with a history and with ten times as much, and the rates of publishing and of a replay. Both
/// fill a queue without a consumer.
fn grow_and_replay(plan: &BenchPlan, troika: &Path) -> Result<([f64; 2], [f64; 2]), String> {
    let messages = match plan.amount {
        BenchAmount::Quick => MESSAGES / 10,
        BenchAmount::Million | BenchAmount::Long => MESSAGES,
    };
    let running = RunningBroker::start(ComparedBroker::Troika, troika)?;
    let mut memory_mb = [0.0; 2];
    for (parts, memory_mb) in [1, 9].into_iter().zip(&mut memory_mb) {
        for _ in 0..parts {
            load::send(
                &running,
                &LoadShape {
                    consumers: 0,
                    ..WITH_HISTORY
                },
                messages,
                troika,
            )?;
            load::receive(
                &running,
                &LoadShape {
                    producers: 0,
                    ..WITH_HISTORY
                },
                messages,
                troika,
            )?;
        }
        sleep(REST);
        *memory_mb = running.resident_bytes() as f64 / 1e6;
    }
    let all = 10 * messages;
    let started = Instant::now();
    load::fill(&running, all, troika)?;
    let published = all as f64 / started.elapsed().as_secs_f64();
    operate(&running, "queue purge backlog", troika)?;
    let started = Instant::now();
    let replay = operate(
        &running,
        "queue replay bench --since 1h --to backlog",
        troika,
    )?;
    let replayed = all as f64 / started.elapsed().as_secs_f64();
    match replay["sent"] == all {
        true => Ok((memory_mb, [published, replayed])),
        false => Err(format!("the replay has not sent {all} messages: {replay}")),
    }
}

fn operate(running: &RunningBroker, words: &str, troika: &Path) -> Result<Value, String> {
    let mut command = Command::new(troika);
    command
        .args(words.split(' '))
        .args(["--json", "--data-dir"]);
    let output = command.arg(running.data_dir()).output();
    let output = output.map_err(|error| format!("{}: {error}", troika.display()))?;
    serde_json::from_slice(&output.stdout).map_err(|_| format!("troika {words}: {output:?}"))
}
