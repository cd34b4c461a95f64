//! Measures the time from SIGKILL of a queue's leader until a client has a confirm again.
//!
//! The client is `java/Failover.java`, for both brokers. Before each kill, the queue has all its members,
//! and the client publishes at the leader.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use super::foreign::{self, GeneratorProcesses, SILENCE_MAX};
use crate::peers::brokers::ComparedBroker;
use crate::peers::brokers::cluster::RunningCluster;
use crate::peers::{install, paths};

const QUEUE: &str = "failover";
/// Lets the node that was started last catch up, and take part in elections.
const SETTLING: Duration = Duration::from_secs(2);

/// The time of each kill, in milliseconds.
pub fn measure(broker: ComparedBroker, kills: usize, troika: &Path) -> Result<Vec<f64>, String> {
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
    for kill in 1..=kills {
        let leader = cluster.leader(QUEUE)?;
        writeln!(orders, "{}", addresses[leader]).map_err(|error| format!("java: {error}"))?;
        wait_for("confirmed")?;
        thread::sleep(SETTLING);
        let killed = cluster.kill_node(leader);
        let waited = wait_for("resumed")?.checked_duration_since(killed);
        let waited = waited.ok_or("the client lost its connection before the kill")?;
        let ms = waited.as_secs_f64() * 1e3;
        println!("  {kill} {:<15} {ms:>6.0} ms", broker.name());
        times.push(ms);
        if kill < kills {
            cluster.start_nodes(&[leader])?;
        }
    }
    Ok(times)
}
