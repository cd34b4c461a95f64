//! Compares three nodes of Troika with three of RabbitMQ, and with a single one of Troika.
//!
//! Each run has a new cluster. It fails unless the queue, at the end, has a member on every node and is led
//! by the clients' node.

use std::path::Path;

use super::load::{BenchLoad, LoadShape, Measurement, median};
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject, ReportTarget, failover};
use crate::peers::brokers::cluster::RunningCluster;
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install;

/// Of both generators.
const QUEUE: &str = "bench";
const FAILOVER: &str = "cluster-failover";
const BROKERS: [ComparedBroker; 2] = [ComparedBroker::RabbitMq, ComparedBroker::Troika];

struct ClusterScenario {
    name: &'static str,
    title: &'static str,
    load_words: &'static str,
    load: BenchLoad,
    /// Whether a single node of Troika gets the load, too.
    has_single: bool,
}

const SCENARIOS: [ClusterScenario; 2] = [
    ClusterScenario {
        name: "cluster-perftest",
        title: "PerfTest",
        load_words: "1 producer, 1 consumer, persistent, 1 KB, confirms in a window of 1000, manual acks, \
                     prefetch 1000",
        load: BenchLoad::PerfTest {
            pairs: 1,
            options: &["--queue-args", "x-queue-type=quorum"],
        },
        has_single: false,
    },
    ClusterScenario {
        name: "cluster-ours",
        title: "Lean generator",
        load_words: "the same with `troika bench amqp`",
        load: BenchLoad::Ours {
            shape: LoadShape {
                subject: BenchSubject::Cluster,
                producers: 1,
                consumers: 1,
                queues: 1,
                window: 1000,
                options: &["--argument", "x-queue-type=quorum", "--keep"],
            },
        },
        has_single: true,
    },
];

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::rabbitmq()?;
    install::perftest()?;
    let troika = troika_binary(plan.troika.as_deref())?;
    let is_wanted = |name: &str| plan.only.as_ref().is_none_or(|only| name.contains(only));
    let (mut table, mut loads) = (String::from(report::TABLE_HEAD), String::new());
    for scenario in SCENARIOS.iter().filter(|one| is_wanted(one.name)) {
        println!("{}: {}", scenario.name, scenario.title);
        table += &rows(scenario, plan, &troika)?;
        loads += &format!("- {}: {}.\n", scenario.title, scenario.load_words);
    }
    let mut text = match loads.is_empty() {
        true => String::new(),
        false => format!("{}\n{table}\n{loads}", report::conditions(plan)),
    };
    if is_wanted(FAILOVER) {
        println!("{FAILOVER}: from SIGKILL of the leader to the next confirm");
        text += &failover_table(2 * plan.rounds + 1, &troika)?;
    }
    match plan.target {
        ReportTarget::Documents => report::replace(BenchSubject::Cluster.name(), &text)?,
        ReportTarget::Printed => println!("{text}"),
    }
    Ok(())
}

fn rows(scenario: &ClusterScenario, plan: &BenchPlan, troika: &Path) -> Result<String, String> {
    let mut runs: Vec<(String, Vec<Measurement>)> = Vec::new();
    for round in 1..=plan.rounds {
        let mut note = |name: String, measured: Measurement| {
            println!("  {round} {name:<24} {}", report::short(&measured));
            match runs.iter_mut().find(|(known, _)| *known == name) {
                Some((_, earlier)) => earlier.push(measured),
                None => runs.push((name, vec![measured])),
            }
        };
        for broker in BROKERS {
            let measured = measure(broker, scenario.load, plan, troika)?;
            note(format!("{}, 3 nodes", broker.name()), measured);
        }
        if scenario.has_single {
            let running = RunningBroker::start(ComparedBroker::Troika, troika)?;
            let measured = scenario.load.measure(&running, plan, troika)?;
            note("Troika, 1 node".into(), measured);
        }
    }
    let mut title = format!(" {} ", scenario.title);
    let mut rows = String::new();
    for (name, runs) in runs {
        let cells = report::cells(&Measurement::median(&runs));
        rows += &format!("|{title}| {name} | {cells} |\n");
        title = " ".into();
    }
    Ok(rows)
}

fn measure(
    broker: ComparedBroker,
    load: BenchLoad,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<Measurement, String> {
    let cluster = RunningCluster::start(broker, troika)?;
    let leader = cluster.first_leader()?;
    let measured = load.measure(&cluster.nodes[leader], plan, troika)?;
    match cluster.leader(QUEUE)? == leader {
        true => Ok(measured),
        false => Err(format!("the leader of {} has changed", broker.name())),
    }
}

fn failover_table(kills: usize, troika: &Path) -> Result<String, String> {
    let mut table = format!(
        "\nFrom `kill -9` of the leader until a publisher has a confirm again, in {kills} kills. The publisher \
         uses RabbitMQ's Java client,\nand tries the addresses of all nodes every 5 ms.\n\n\
         | broker | median, ms | shortest, ms | longest, ms |\n|---|---:|---:|---:|\n"
    );
    for broker in BROKERS {
        let mut times = failover::measure(broker, kills, troika)?;
        times.sort_by(f64::total_cmp);
        let (shortest, longest) = (times[0], times[kills - 1]);
        let cells = [median(times), shortest, longest].map(shown);
        table += &format!("| {} | {} |\n", broker.name(), cells.join(" | "));
    }
    Ok(table)
}
