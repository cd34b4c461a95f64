//! Measures how long a publisher goes without a confirm when the leader of its queue ends.
//!
//! The client is `java/Failover.java`, for both brokers. Before each end, the queue has all its members.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use super::foreign::{self, GeneratorProcesses, SILENCE_MAX};
use super::load::median;
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject};
use crate::peers::brokers::ComparedBroker::{self, RabbitMq, Troika};
use crate::peers::brokers::cluster::{NODES, RunningCluster};
use crate::peers::brokers::troika_binary;
use crate::peers::{install, paths};
use ClientNode::{Follower, Leader};
use LeaderEnd::{Handover, Hang, Kill};

const QUEUE: &str = "failover";
/// Lets the node that was started last catch up, and take part in elections.
const SETTLING: Duration = Duration::from_secs(2);
/// Then the confirms that were on their way have arrived.
const AFTER_END: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LeaderEnd {
    Kill,
    /// Only of Troika, as is the next.
    Handover,
    Hang,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ClientNode {
    Leader,
    Follower,
}

type FailoverCase = (ComparedBroker, LeaderEnd, ClientNode);

const CASES: [FailoverCase; 6] = [
    (RabbitMq, Kill, Leader),
    (Troika, Kill, Leader),
    (RabbitMq, Kill, Follower),
    (Troika, Kill, Follower),
    (Troika, Handover, Leader),
    (Troika, Hang, Follower),
];

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::rabbitmq()?;
    install::perftest()?;
    let (ends, troika) = (plan.rounds, &troika_binary(plan.troika.as_deref())?);
    let mut table = format!(
        "{}.\n\n| how the leader ends | the client's node | broker | median, ms | shortest, ms | longest, ms | \
         rounds with a lost connection |\n|---|---|---|---:|---:|---:|---:|\n",
        report::method(plan)
    );
    for case @ (broker, end, node) in CASES {
        let (mut times, losses) = measure(case, ends, troika)?;
        times.sort_by(f64::total_cmp);
        let (shortest, longest) = (times[0], times[ends - 1]);
        let cells = [median(times), shortest, longest].map(shown).join(" | ");
        let end = match end {
            Kill => "kill -9",
            Handover => "troika cluster lead",
            Hang => "kill -STOP",
        };
        let node = match node {
            Leader => "the leader",
            Follower => "a follower",
        };
        let broker = broker.name();
        table += &format!("| `{end}` | {node} | {broker} | {cells} | {losses} |\n");
    }
    report::publish(BenchSubject::Failover, &table, plan)
}

/// The longest wait of each round in milliseconds, and the number of rounds in which the connection was lost.
fn measure(case: FailoverCase, ends: usize, troika: &Path) -> Result<(Vec<f64>, usize), String> {
    let (broker, end, node) = case;
    let mut cluster = RunningCluster::start(broker, troika)?;
    cluster.serving_leader()?;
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
    let mut order = |line: &str| writeln!(orders, "{line}").map_err(|it| format!("java: {it}"));
    let (tell, lines) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(answers).lines().map_while(Result::ok) {
            let _ = tell.send(line);
        }
    });
    // The other lines are the library's log.
    let numbers_after = |word: &str| loop {
        let silent = |_| format!("the client of {} has not said {word}", broker.name());
        let line = lines.recv_timeout(SILENCE_MAX).map_err(silent)?;
        if let Some(rest) = line.strip_prefix(word) {
            let numbers = rest.split_whitespace().map(str::parse);
            let numbers = numbers.collect::<Result<Vec<f64>, _>>();
            return numbers.map_err(|error| format!("{line}: {error}"));
        }
    };
    numbers_after("declared")?;
    let (mut times, mut losses) = (Vec::new(), 0);
    for round in 1..=ends {
        let leader = cluster.leader(QUEUE)?;
        cluster.serving_leader()?;
        // Both followers get their turn, because either can win the election.
        order(match node {
            Leader => &addresses[leader],
            Follower => &addresses[(leader + 1 + round % 2) % NODES],
        })?;
        thread::sleep(SETTLING);
        order("begin")?;
        numbers_after("waited")?;
        match end {
            Kill => cluster.kill_node(leader),
            Handover => cluster.hand_over(leader)?,
            Hang => cluster.suspend_node(leader)?,
        }
        thread::sleep(AFTER_END);
        order("end")?;
        let [us, lost] = numbers_after("waited")?[..] else {
            return Err("the client's answer needs two numbers".into());
        };
        println!("  {round} {case:?}: {:.0} ms, {lost} lost", us / 1e3);
        times.push(us / 1e3);
        losses += usize::from(lost > 0.0);
        if end == Hang {
            cluster.kill_node(leader);
        }
        if end != Handover && round < ends {
            cluster.start_nodes(&[leader])?;
        }
    }
    Ok((times, losses))
}
