//! Compares MQTT with Mosquitto's and RabbitMQ's, and measures how its costs grow with what a broker holds.
//!
//! A thousand sessions take long to open and to close. So the broker's usage is read when `troika bench` prints the
//! line of a second, and not around its whole run.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::load::Measurement;
use super::report::{self, shown};
use super::{BenchAmount, BenchPlan, BenchSubject};
use crate::peers::brokers::mqtt::MqttBroker;
use crate::peers::brokers::{RunningBroker, guarded, troika_binary};

/// How long `troika bench` may take to prepare and to end.
const GRACE_S: u64 = 300;
/// The options of all loads.
const COMMON: &str = "--size 64 --keep";
/// RabbitMQ has its cheap queues only for clean sessions.
const QOS_0: &str = "--qos 0 --volatile-queues";
const QOS_1: &str = "--qos 1";

/// A name for `--only`, a title, and options of `troika bench mqtt`.
type MqttLoad = (&'static str, &'static str, [&'static str; 2]);

const LOADS: [MqttLoad; 6] = [
    ("qos0-pair", "QoS 0, 1 to 1", [QOS_0, ""]),
    ("qos0-in", "QoS 0, 1,000 to 1", [QOS_0, "--producers 1000"]),
    (
        "qos0-out",
        "QoS 0, 1 to 1,000",
        [QOS_0, "--consumers 1000 --backlog 20"],
    ),
    ("qos1-pair", "QoS 1, 1 to 1", [QOS_1, ""]),
    (
        "qos1-in",
        "QoS 1, 1,000 to 1",
        [QOS_1, "--producers 1000 --backlog 10000"],
    ),
    (
        "qos1-out",
        "QoS 1, 1 to 1,000",
        [QOS_1, "--consumers 1000 --backlog 20"],
    ),
];

/// Loads whose last option takes a size n, and the smaller size. The first also shows the memory of a connection.
const GROWING: [(MqttLoad, u64); 3] = [
    (
        (
            "idle",
            "one message at a time, beside n idle connections",
            [QOS_0, "--backlog 1 --pause 0 --idle"],
        ),
        1_000,
    ),
    (
        (
            "subscriptions",
            "route a message beside n subscriptions",
            [QOS_0, "--topics 1000000 --subscriptions"],
        ),
        10_000,
    ),
    (
        (
            "retained",
            "fetch one of n retained messages",
            ["--churn queues", "--retained"],
        ),
        10_000,
    ),
];

struct MqttBench<'a> {
    plan: &'a BenchPlan,
    troika: &'a Path,
}

/// Raises the limit of open files, which the brokers inherit.
pub fn allow_all_files() -> Result<(), String> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    setrlimit(Resource::Nofile, Rlimit { current, maximum })
        .map_err(|error| format!("the limit of open files: {error}"))
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    allow_all_files()?;
    let troika = &troika_binary(plan.troika.as_deref())?;
    let bench = MqttBench { plan, troika };
    let compared = bench.compared()?;
    let text = format!(
        "{}\n{compared}\n{}",
        report::conditions(plan),
        bench.growth()?
    );
    report::publish(BenchSubject::Mqtt, &text, plan)
}

impl MqttBench<'_> {
    fn wants(&self, (name, ..): MqttLoad) -> bool {
        (self.plan.only.as_ref()).is_none_or(|only| name.contains(only))
    }

    /// A table with its loads.
    fn compared(&self) -> Result<String, String> {
        const BROKERS: [MqttBroker; 3] = [
            MqttBroker::Mosquitto,
            MqttBroker::RabbitMq,
            MqttBroker::Troika,
        ];
        let mut table = String::from(
            "| load | broker | deliveries per second | CPU per delivery, µs | peak memory, MB |\n\
             |---|---|---:|---:|---:|\n",
        );
        let mut loads = String::new();
        for load @ (name, title, options) in LOADS {
            if !self.wants(load) {
                continue;
            }
            println!("{name}: {title}");
            let options = options.join(" ");
            let medians = self.medians(BROKERS.map(|broker| (broker, options.clone())))?;
            for (at, (broker, m)) in BROKERS.iter().zip(&medians).enumerate() {
                let cells = [m.per_second, m.cpu_us, m.peak_mb].map(shown).join(" | ");
                let title = if at == 0 { title } else { "" };
                table += &format!("| {title} | {} | {cells} |\n", broker.name());
            }
            loads += &format!("- {title}: `{}`.\n", options.trim());
        }
        Ok(format!("{table}\n{loads}"))
    }

    /// RabbitMQ is left out: it takes minutes to make so many bindings.
    fn growth(&self) -> Result<String, String> {
        let mut table = String::from(
            "| CPU, µs | n | broker | at n | at 10 n | growth |\n|---|---:|---|---:|---:|---:|\n",
        );
        let (mut loads, mut memory) = (String::new(), String::new());
        for (at, (load @ (name, title, options), size)) in GROWING.into_iter().enumerate() {
            if !self.wants(load) {
                continue;
            }
            println!("{name}: {title}");
            let options = options.join(" ");
            let size = match self.plan.amount {
                BenchAmount::Quick => size / 10,
                BenchAmount::Million | BenchAmount::Long => size,
            };
            for broker in [MqttBroker::Mosquitto, MqttBroker::Troika] {
                let [small, large] =
                    self.medians([size, 10 * size].map(|n| (broker, format!("{options} {n}"))))?;
                let cells = [small.cpu_us, large.cpu_us, large.cpu_us / small.cpu_us].map(shown);
                let (n, name) = (size as f64, broker.name());
                table += &format!(
                    "| {title} | {} | {name} | {} |\n",
                    shown(n),
                    cells.join(" | ")
                );
                if at == 0 {
                    let kilobytes = shown((large.peak_mb - small.peak_mb) * 1e3 / (9.0 * n));
                    memory +=
                        &format!("- Each further idle connection adds {kilobytes} KB to {name}.\n");
                }
            }
            loads += &format!("- To {title}: `{options} n`.\n");
        }
        Ok(format!("{table}\n{loads}{memory}"))
    }

    /// The runs take turns, each with a new broker.
    fn medians<const N: usize>(
        &self,
        runs: [(MqttBroker, String); N],
    ) -> Result<[Measurement; N], String> {
        let mut rounds = [const { Vec::new() }; N];
        for round in 1..=self.plan.rounds {
            for ((broker, options), rounds) in runs.iter().zip(&mut rounds) {
                let measured = self.measure(&broker.start(self.troika)?, options);
                let measured =
                    measured.map_err(|error| format!("{}, {options}: {error}", broker.name()))?;
                println!(
                    "  {round} {:<16} {}",
                    broker.name(),
                    report::short(&measured)
                );
                rounds.push(measured);
            }
        }
        Ok(rounds.map(|rounds| Measurement::median(&rounds)))
    }

    fn measure(&self, running: &RunningBroker, options: &str) -> Result<Measurement, String> {
        let (first, last) = (self.plan.warmup_s, self.plan.warmup_s + self.plan.seconds);
        let mut generator = guarded(Path::new("timeout"))
            .arg((last + GRACE_S).to_string())
            .arg(self.troika)
            .args(["bench", "mqtt", "--port", &running.ports.mqtt().to_string()])
            .args(["--time", &format!("{last}.2")])
            .args(COMMON.split(' ').chain(options.split_whitespace()))
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| format!("troika bench: {error}"))?;
        let lines = BufReader::new(generator.stdout.take().expect("it is piped")).lines();
        let (mut before, mut done, mut measured) = (running.tree.usage(), 0.0, None);
        for (second, count) in lines
            .map_while(Result::ok)
            .filter_map(|line| done_in(&line, options))
        {
            done += count;
            if second == first {
                running.tree.reset_peak();
                (before, done) = (running.tree.usage(), 0.0);
            } else if second == last && done > 0.0 {
                let (spent, peak) = (
                    before.until(&running.tree.usage()),
                    running.tree.peak_bytes(),
                );
                measured = Some(Measurement::new(&spent, done / spent.elapsed_s, done, peak));
            }
        }
        let status = generator.wait().map_err(|error| error.to_string())?;
        match status.success() {
            true => measured.ok_or("nothing was delivered in the measured seconds".into()),
            false => Err(format!("troika bench: {status}")),
        }
    }
}

/// The number of a second in the generator's line, and its deliveries, or its cycles if the options ask for churn.
fn done_in(line: &str, options: &str) -> Option<(u64, f64)> {
    let words = Vec::from_iter(line.split_whitespace());
    let [
        second,
        "s",
        "sent",
        _,
        "confirmed",
        cycles,
        "received",
        deliveries,
        ..,
    ] = words[..]
    else {
        return None;
    };
    let done = if options.contains("--churn") {
        cycles
    } else {
        deliveries
    };
    Some((second.parse().ok()?, done.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::done_in;

    #[test]
    fn the_line_of_a_second_is_read() {
        let line = "   12 s  sent       30  confirmed       20  received    10000  confirm p50     1 p99     2 µs";
        assert_eq!(done_in(line, "--qos 1"), Some((12, 10_000.0)));
        assert_eq!(done_in(line, "--churn queues"), Some((12, 20.0)));
        assert_eq!(done_in("  sent   400000   15602.5   16.0", ""), None);
    }
}
