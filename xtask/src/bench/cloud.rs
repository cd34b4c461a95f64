//! Everyday AMQP loads on a simulated cloud volume, beside RabbitMQ's classic and quorum queues. In `xtask/python`,
//! `volume.py` is the volume, and `shapes.py` has the loads.
//!
//! Caveat: it needs root, `/dev/fuse`, a loop device and 3 GB of memory.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use super::report::{self, shown};
use super::{BenchPlan, BenchSubject};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::{install, paths};

/// Milliseconds for each request, requests a second, and MB a second.
const VOLUME: &str = "1,3000,125";

/// A load, a figure, and their names in the answer of `shapes.py`.
#[rustfmt::skip]
const ROWS: [(&str, &str, &str, &str); 13] = [
    ("A batch job sends 260 MB of persistent messages.", "messages a second", "flood", "per_second"),
    ("", "another client's longest confirm, ms", "flood", "longest_ms"),
    ("Transient messages of 64 KB pass a durable queue.", "messages a second", "bulk", "per_second"),
    ("", "another client's mean confirm, ms", "bulk", "mean_ms"),
    ("Three quarters of 800 MB are deleted.", "another client's longest confirm, ms", "cleaning", "longest_ms"),
    ("One of 40 backlogs is drained from the disk.", "messages a second", "cold", "per_second"),
    ("50 senders wait for each confirm.", "messages a second", "waiting", "per_second"),
    ("A persistent message passes every 20 ms.", "from send to receipt, ms", "lone", "median_ms"),
    ("", "flushes of the disk", "lone", "flushes"),
    ("", "CPU time, µs", "lone", "cpu_us"),
    ("A transient message passes every 20 ms.", "from send to receipt, ms", "transient", "median_ms"),
    ("", "flushes of the disk", "transient", "flushes"),
    ("", "CPU time, µs", "transient", "cpu_us"),
];

struct Contender {
    title: String,
    broker: ComparedBroker,
    /// Of Troika.
    binary: PathBuf,
    queue_type: &'static str,
    rounds: Vec<Value>,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = troika_binary(plan.troika.as_deref())?;
    let only = plan.only.as_deref().unwrap_or_default();
    install::python()?;
    if !only.starts_with("Troika") {
        install::rabbitmq()?;
    }
    let contender = |title: String, broker, binary: &Path, queue_type| Contender {
        title,
        broker,
        binary: binary.to_owned(),
        queue_type,
        rounds: Vec::new(),
    };
    let own =
        |title: &str, binary| contender(title.into(), ComparedBroker::Troika, binary, "classic");
    let mut all = vec![own("Troika", &troika)];
    all.extend(
        plan.baseline
            .as_deref()
            .map(|it| own("Troika, baseline", it)),
    );
    all.extend(["classic", "quorum"].map(|kind| {
        let rabbitmq = ComparedBroker::RabbitMq;
        contender(
            format!("{}, {kind}", rabbitmq.name()),
            rabbitmq,
            &troika,
            kind,
        )
    }));
    all.retain(|it| it.title.contains(only));
    for _ in 0..plan.rounds {
        for one in &mut all {
            println!("  {}", one.title);
            one.rounds.push(measure(one, &troika)?);
        }
    }
    let text = format!("{}.\n\n{}", report::method(plan), table(&all));
    report::publish(BenchSubject::Cloud, &text, plan)
}

fn script(name: &str) -> Command {
    let mut command = Command::new("python3");
    command.arg("-B").arg(paths::script(name));
    command
}

/// It is unmounted when this is dropped, or this process ends.
struct MountedVolume(Child);

impl MountedVolume {
    /// Also returns the file with the kernel's counts.
    fn at(dir: &Path) -> Result<(MountedVolume, String), String> {
        let failed = |error: std::io::Error| format!("the simulated volume: {error}");
        std::fs::create_dir_all(dir).map_err(failed)?;
        let mut command = script("volume.py");
        command
            .arg(dir)
            .arg(VOLUME)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut volume = MountedVolume(command.spawn().map_err(failed)?);
        let output = volume.0.stdout.take().expect("it is piped");
        let counts = BufReader::new(output).lines().next();
        let counts =
            counts.ok_or("the simulated volume needs root, /dev/fuse and a loop device")?;
        Ok((volume, counts.map_err(failed)?))
    }
}

impl Drop for MountedVolume {
    fn drop(&mut self) {
        // This closes its input.
        let _ = self.0.wait();
    }
}

fn measure(one: &Contender, generator: &Path) -> Result<Value, String> {
    let dir = one.broker.runs_dir();
    let (_volume, counts) = MountedVolume::at(&dir)?;
    let running = RunningBroker::start(one.broker, &one.binary)?;
    let mut command = script("shapes.py");
    command.arg(generator).arg(running.ports.amqp().to_string());
    command.arg(one.queue_type).arg(&dir).arg(counts);
    command.args(running.tree.processes().iter().map(u32::to_string));
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("shapes.py: {error}"))?;
    serde_json::from_slice(&output.stdout)
        .map_err(|_| format!("a load has failed on {}", one.title))
}

fn table(all: &[Contender]) -> String {
    let titles = Vec::from_iter(all.iter().map(|it| it.title.as_str()));
    let rule = "---:|".repeat(all.len());
    let mut text = format!(
        "| load | figure | {} |\n|---|---|{rule}\n",
        titles.join(" | ")
    );
    for (load, figure, shape, key) in ROWS {
        let cells = all.iter().map(|one| {
            let rounds = one.rounds.iter();
            let mut values = Vec::from_iter(rounds.filter_map(|it| it[shape][key].as_f64()));
            values.sort_by(f64::total_cmp);
            shown(values.get(values.len() / 2).copied().unwrap_or(f64::NAN))
        });
        text += &format!(
            "| {load} | {figure} | {} |\n",
            Vec::from_iter(cells).join(" | ")
        );
    }
    text
}
