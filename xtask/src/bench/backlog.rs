//! Measures a RocketMQ topic with 100 million messages: the memory for it, and what reading it from the start
//! costs the consumers of new messages. It fails if that memory exceeds its limit.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::load::median;
use super::report::{self, shown};
use super::{BenchAmount, BenchPlan, BenchSubject, ReportTarget};
use crate::peers::brokers::{ComparedBroker, RunningBroker, guarded, troika_binary};
use crate::peers::paths;

const MEMORY_MB_MAX: f64 = 100.0;
const FILL: &str = "--queue backlog --keep --producers 4 --consumers 0 --batch 32 --quiet";
const TAIL: &str = "--queue tail --producers 64 --window 1 --consumers 8 --quiet";
/// It continues at its group's offsets, so each round reads what no round has read.
const READER: &str = "--queue backlog --producers 0 --consumers 1 --drain";
/// Until the reader has begun.
const LEAD: Duration = Duration::from_secs(1);

/// Messages received per second.
struct BacklogRound {
    tail_alone: f64,
    tail_beside: f64,
    reader: f64,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let messages: u64 = match plan.amount {
        BenchAmount::Quick => 10_000_000,
        BenchAmount::Million | BenchAmount::Long => 100_000_000,
    };
    let troika = troika_binary(plan.troika.as_deref())?;
    let running = RunningBroker::start(ComparedBroker::Troika, &troika)?;
    let fill = format!("{FILL} --messages {messages}");
    let filled = results(generator(&running, &troika, &fill))?;
    if filled["confirmed"] != messages {
        return Err(format!(
            "only {} messages were confirmed",
            filled["confirmed"]
        ));
    }
    let rounds = (0..plan.rounds).map(|_| round(&running, &troika, plan.seconds));
    let rounds = rounds.collect::<Result<Vec<_>, _>>()?;
    let of = |figure: fn(&BacklogRound) -> f64| median(rounds.iter().map(figure).collect());
    let peak_mb = running.tree.peak_bytes() as f64 / 1e6;
    let text = format!(
        "{}. Medians of {} rounds of {} s.\n\n| with {} messages of 128 B in one topic | measured |\n|---|---:|\n\
         | peak memory, from the first send to the last read | {} MB |\n\
         | consumers of new messages, alone | {} a second |\n\
         | the same, while the backlog is read | {} a second, {:.2} × |\n\
         | the reader of the backlog meanwhile | {} a second |\n",
        report::machine(),
        plan.rounds,
        plan.seconds,
        shown(messages as f64),
        shown(peak_mb),
        shown(of(|round| round.tail_alone)),
        shown(of(|round| round.tail_beside)),
        of(|round| round.tail_beside / round.tail_alone),
        shown(of(|round| round.reader)),
    );
    println!("{text}");
    if plan.target == ReportTarget::Documents {
        report::replace(BenchSubject::Backlog.name(), &text)?;
    }
    match peak_mb <= MEMORY_MB_MAX {
        true => Ok(()),
        false => Err(format!("the limit is {MEMORY_MB_MAX} MB")),
    }
}

fn round(running: &RunningBroker, troika: &Path, seconds: u64) -> Result<BacklogRound, String> {
    let tail = || {
        let options = format!("{TAIL} --time {seconds}");
        let told = results(generator(running, troika, &options))?;
        let rate = told["rates"]["received"].as_f64();
        rate.ok_or_else(|| "troika bench tells no rate".to_owned())
    };
    let tail_alone = tail()?;
    let file = paths::runs().join("reader.txt");
    let failed = |error: std::io::Error| format!("the reader of the backlog: {error}");
    let mut reader = generator(running, troika, READER);
    reader.stdout(File::create(&file).map_err(failed)?);
    let mut reader = reader.spawn().map_err(failed)?;
    thread::sleep(LEAD);
    let tail_beside = tail();
    let ended = reader.try_wait().map_err(failed)?;
    let _ = reader.kill();
    reader.wait().map_err(failed)?;
    let said = fs::read_to_string(&file).map_err(failed)?;
    if let Some(status) = ended {
        return Err(format!("the reader ended too early, {status}:\n{said}"));
    }
    Ok(BacklogRound {
        tail_alone,
        tail_beside: tail_beside?,
        reader: median(said.lines().filter_map(received).collect()),
    })
}

fn generator(running: &RunningBroker, troika: &Path, options: &str) -> Command {
    let port = running.ports.nameserver().to_string();
    let mut command = guarded(troika);
    command.args(["bench", "rocketmq", "--size", "128", "--port", &port]);
    command.args(options.split(' '));
    command
}

fn results(mut generator: Command) -> Result<Value, String> {
    let file = paths::runs().join("generator.json");
    let failed = |error: &dyn std::fmt::Display| format!("troika bench: {error}");
    let output = generator.arg("--json").arg(&file).output();
    let output = output.map_err(|error| failed(&error))?;
    if !output.status.success() {
        return Err(failed(&String::from_utf8_lossy(&output.stderr)));
    }
    let told = fs::read_to_string(&file).map_err(|error| failed(&error))?;
    serde_json::from_str(&told).map_err(|error| failed(&error))
}

/// From the line that `troika bench` prints each second.
fn received(line: &str) -> Option<f64> {
    let (_, rest) = line.split_once(" received ")?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::received;

    #[test]
    fn the_rate_is_read_from_the_line_of_a_second() {
        let line =
            "    2 s  sent        0  confirmed        0  received    40192  confirm p50       0";
        assert_eq!(received(line), Some(40192.0));
        assert_eq!(received("rocketmq drain at 127.0.0.1:9876"), None);
    }
}
