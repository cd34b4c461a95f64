//! Measures what the export of spans adds to the CPU time per message. All messages have a `traceparent`.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::thread;

use super::load::{self, LoadShape, median};
use super::peer::ONE_PAIR;
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject};
use crate::peers::brokers::{RunningBroker, troika_binary};

const METRICS: [&str; 2] = ["troika_spans_exported_total", "troika_spans_dropped_total"];

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = troika_binary(plan.troika.as_deref())?;
    let collector = start_collector().map_err(|error| format!("the collector: {error}"))?;
    let mut table = String::from(
        "| sampled | CPU per message without the export, µs | with | ratio | spans per 100 messages | dropped |\n\
         |---|---:|---:|---:|---:|---:|\n",
    );
    for (title, options) in [("1 %", &["--sampled", "100"]), ("all", &["--sampled", "1"])] {
        if plan.only.as_ref().is_some_and(|only| !title.contains(only)) {
            continue;
        }
        let shape = LoadShape {
            options,
            ..ONE_PAIR
        };
        let mut rounds = Vec::new();
        for _ in 0..plan.rounds {
            let [off, ..] = measure(None, &shape, plan, &troika)?;
            let [on, exported, dropped] = measure(Some(collector), &shape, plan, &troika)?;
            if exported == 0.0 {
                return Err("no span was exported".into());
            }
            rounds.push([off, on, on / off, exported, dropped]);
        }
        let [off, on, ratio, exported, dropped] =
            [0, 1, 2, 3, 4].map(|at| median(rounds.iter().map(|round| round[at]).collect()));
        let [off, on] = [off, on].map(shown);
        table +=
            &format!("| {title} | {off} | {on} | {ratio:.2} × | {exported:.2} | {dropped:.2} |\n");
    }
    let text = format!("{}\n{table}", report::conditions(plan));
    report::publish(BenchSubject::Traces, &text, plan)
}

/// The microseconds per message, and the exported and dropped spans per 100 messages.
fn measure(
    collector: Option<SocketAddr>,
    shape: &LoadShape,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<[f64; 3], String> {
    let running = RunningBroker::with_collector(troika, collector)?;
    let warmup = load::confirmed_in(&running, shape, plan.warmup_s, troika)?;
    let before = running.tree.usage();
    let messages = load::confirmed_in(&running, shape, plan.seconds, troika)?;
    let spent = before.until(&running.tree.usage());
    let spans = running.metric_sums(METRICS)?;
    let [exported, dropped] = spans.map(|spans| 100.0 * spans / (warmup + messages));
    Ok([spent.cpu_s * 1e6 / messages, exported, dropped])
}

/// It serves one server at a time, until this process ends.
fn start_collector() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            // A server is killed at its end.
            let _ = discard_requests(&socket);
        }
    });
    Ok(address)
}

fn discard_requests(mut socket: &TcpStream) -> io::Result<()> {
    let (mut reader, mut line, mut length) = (BufReader::new(socket), String::new(), 0);
    while reader.read_line(&mut line)? > 0 {
        if let Some(number) = line.strip_prefix("content-length:") {
            length = number.trim().parse().map_err(io::Error::other)?;
        } else if line == "\r\n" {
            io::copy(&mut reader.by_ref().take(length), &mut io::sink())?;
            socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")?;
        }
        line.clear();
    }
    Ok(())
}
