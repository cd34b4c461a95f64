//! Measures what I/O threads take from the deciding thread: its CPU time per message with them and without.
//!
//! The deciding thread is the process's first. Its time shows what a larger machine can gain, also on a
//! machine with too few cores to gain anything.

use std::fs;
use std::path::Path;

use super::load::{self, LoadShape, median};
use super::peer::{LARGE_BODIES, ONE_PAIR};
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject};
use crate::peers::brokers::{AmqpTransport, RunningBroker, troika_binary};

/// One for the producers' connections, one for the consumers'.
const IO_THREADS: usize = 2;

const WAITING_SENDS: LoadShape = LoadShape {
    producers: 8,
    consumers: 8,
    queues: 8,
    window: 1,
    ..ONE_PAIR
};

/// The CPU time of one run, in microseconds per message.
#[derive(Clone, Copy)]
struct ThreadCosts {
    deciding_us: f64,
    process_us: f64,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = troika_binary(plan.troika.as_deref())?;
    let mut table = String::from(
        "| CPU per message, µs | deciding thread, without I/O threads | with | ratio | \
         whole process, without | with |\n|---|---:|---:|---:|---:|---:|\n",
    );
    for (transport, suffix) in [(AmqpTransport::Plain, ""), (AmqpTransport::Tls, ", TLS")] {
        for (title, shape) in [
            ("1 KB", ONE_PAIR),
            ("64 KB", LARGE_BODIES),
            ("1 KB, each send waits", WAITING_SENDS),
        ] {
            let title = format!("{title}{suffix}");
            if plan.only.as_ref().is_none_or(|only| title.contains(only)) {
                let row = format!("| {title} | {} |", cells(&shape, transport, plan, &troika)?);
                println!("{row}");
                table += &format!("{row}\n");
            }
        }
    }
    let text = format!("{}\n{table}", report::conditions(plan));
    report::publish(BenchSubject::Threads, &text, plan)
}

fn cells(
    shape: &LoadShape,
    transport: AmqpTransport,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<String, String> {
    let mut runs = [Vec::new(), Vec::new()];
    for _ in 0..plan.rounds {
        for (io_threads, runs) in [0, IO_THREADS].into_iter().zip(&mut runs) {
            let running = RunningBroker::with_io_threads(troika, io_threads, transport)?;
            runs.push(measure(&running, shape, plan, troika)?);
        }
    }
    let [off, on] = runs.map(|runs| ThreadCosts {
        deciding_us: median(runs.iter().map(|run| run.deciding_us).collect()),
        process_us: median(runs.iter().map(|run| run.process_us).collect()),
    });
    let ratio = on.deciding_us / off.deciding_us;
    let deciding = [off.deciding_us, on.deciding_us].map(shown).join(" | ");
    let process = [off.process_us, on.process_us].map(shown).join(" | ");
    Ok(format!("{deciding} | {ratio:.2} × | {process}"))
}

fn measure(
    running: &RunningBroker,
    shape: &LoadShape,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<ThreadCosts, String> {
    load::confirmed_in(running, shape, plan.warmup_s, troika)?;
    let (before, deciding_before) = (running.tree.usage(), first_thread_us(running)?);
    let messages = load::confirmed_in(running, shape, plan.seconds, troika)?;
    let spent = before.until(&running.tree.usage());
    Ok(ThreadCosts {
        deciding_us: (first_thread_us(running)? - deciding_before) / messages,
        process_us: spent.cpu_s * 1e6 / messages,
    })
}

/// The file begins with the nanoseconds that the thread has run.
fn first_thread_us(running: &RunningBroker) -> Result<f64, String> {
    let pid = running.process_id();
    let file = format!("/proc/{pid}/task/{pid}/schedstat");
    let text = fs::read_to_string(&file).map_err(|error| format!("{file}: {error}"))?;
    let nanos = text.split(' ').next().and_then(|it| it.parse::<f64>().ok());
    let nanos = nanos.ok_or_else(|| format!("{file} has no time: {text}"))?;
    Ok(nanos / 1e3)
}
