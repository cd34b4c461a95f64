//! Measures the time from the end of a queue's leader until a client has a confirm again.
//!
//! The client is `java/Failover.java`, for both brokers. Before each end, the queue has all its members,
//! and the client publishes at the leader.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use super::foreign::{self, GeneratorProcesses, SILENCE_MAX};
use super::load::median;
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject};
use crate::peers::brokers::cluster::RunningCluster;
use crate::peers::brokers::{ComparedBroker, troika_binary};
use crate::peers::{install, paths};

const QUEUE: &str = "failover";
/// Lets the node that was started last catch up, and take part in elections.
const SETTLING: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LeaderEnd {
    Kill,
    /// Only of Troika.
    Handover,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::rabbitmq()?;
    install::perftest()?;
    let (ends, troika) = (plan.rounds, &troika_binary(plan.troika.as_deref())?);
    let mut table = format!(
        "{}.\n\n| broker | how the leader ends | median, ms | shortest, ms | longest, ms |\n\
         |---|---|---:|---:|---:|\n",
        report::method(plan)
    );
    for (broker, end, words) in [
        (ComparedBroker::RabbitMq, LeaderEnd::Kill, "kill -9"),
        (ComparedBroker::Troika, LeaderEnd::Kill, "kill -9"),
        (
            ComparedBroker::Troika,
            LeaderEnd::Handover,
            "troika cluster lead",
        ),
    ] {
        let mut times = measure(broker, end, ends, troika)?;
        times.sort_by(f64::total_cmp);
        let (shortest, longest) = (times[0], times[ends - 1]);
        let cells = [median(times), shortest, longest].map(shown).join(" | ");
        table += &format!("| {} | `{words}` | {cells} |\n", broker.name());
    }
    report::publish(BenchSubject::Failover, &table, plan)
}

/// The time of each end, in milliseconds.
fn measure(
    broker: ComparedBroker,
    end: LeaderEnd,
    ends: usize,
    troika: &Path,
) -> Result<Vec<f64>, String> {
    let mut cluster = RunningCluster::start(broker, troika)?;
    cluster.first_leader()?;
    let addresses: Vec<String> = (cluster.nodes.iter())
        .map(|node| format!("127.0.0.1:{}", node.ports.amqp()))
        .collect();
    let mut client = foreign::java(&paths::class_path(None, install::PERFTEST))
        .arg(paths::java().join("Failover.java"))
        .args([QUEUE, &addresses.join(",")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| format!("java: {error}"))?;
    let pipes = client.stdin.take().zip(client.stdout.take());
    let _client = GeneratorProcesses(vec![client]);
    let (mut orders, answers) = pipes.ok_or("the client has no pipes")?;
    let (tell, lines) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(answers).lines().map_while(Result::ok) {
            let _ = tell.send((line, Instant::now()));
        }
    });
    // The other lines are the library's log.
    let wait_for = |word: &str| loop {
        match lines.recv_timeout(SILENCE_MAX) {
            Ok((line, at)) if line == word => return Ok(at),
            Ok(_) => {}
            Err(_) => return Err(format!("the client of {} has not {word}", broker.name())),
        }
    };
    wait_for("declared")?;
    let mut times = Vec::new();
    for round in 1..=ends {
        let leader = cluster.leader(QUEUE)?;
        writeln!(orders, "{}", addresses[leader]).map_err(|error| format!("java: {error}"))?;
        wait_for("confirmed")?;
        thread::sleep(SETTLING);
        let ended = match end {
            LeaderEnd::Kill => cluster.kill_node(leader),
            LeaderEnd::Handover => cluster.hand_over(leader)?,
        };
        let waited = wait_for("resumed")?.checked_duration_since(ended);
        let waited = waited.ok_or("the client lost its connection too early")?;
        let ms = waited.as_secs_f64() * 1e3;
        println!("  {round} {:<15} {end:?} {ms:>6.0} ms", broker.name());
        times.push(ms);
        if end == LeaderEnd::Kill && round < ends {
            cluster.start_nodes(&[leader])?;
        }
    }
    Ok(times)
}
