//! Compares three nodes of Troika with three of RabbitMQ, and with a master and a slave of RocketMQ.

use std::path::Path;
use std::thread;
use std::time::Duration;

use super::cluster_layout::MeasuredLayout::{
    self, Backlog, Copying, Direct, RabbitMq, Relayed, RocketMq,
};
use super::load::{BenchLoad, LoadProtocol, LoadShape, Measurement};
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject, ReportTarget};
use crate::peers::brokers::cluster::RunningCluster;
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install;

const COPY: &str = "cluster-copy";
const IDLE: &str = "cluster-idle";
const IDLE_TIME: Duration = Duration::from_secs(5);
pub const LEAN_AMQP: BenchLoad = BenchLoad::Ours {
    shape: LoadShape {
        protocol: LoadProtocol::Amqp,
        producers: 1,
        consumers: 1,
        queues: 1,
        window: 1000,
        options: &["--argument", "x-queue-type=quorum", "--keep"],
    },
};

struct ClusterScenario {
    name: &'static str,
    title: &'static str,
    load_words: &'static str,
    load: BenchLoad,
    /// The other broker is the first.
    layouts: &'static [MeasuredLayout],
}

const SCENARIOS: [ClusterScenario; 4] = [
    ClusterScenario {
        name: "cluster-perftest",
        title: "PerfTest",
        load_words: "1 producer, 1 consumer, persistent, 1 KB, confirms in a window of 1000, manual acks, \
                     prefetch 1000",
        load: BenchLoad::PerfTest {
            pairs: 1,
            options: &["--queue-args", "x-queue-type=quorum"],
        },
        layouts: &[RabbitMq, Direct, Relayed],
    },
    ClusterScenario {
        name: "cluster-amqp",
        title: "Lean, AMQP",
        load_words: "the same with `troika bench amqp`",
        load: LEAN_AMQP,
        layouts: &[RabbitMq, Direct],
    },
    ClusterScenario {
        name: "cluster-apache",
        title: "Apache's Producer",
        load_words: "`benchmark.Producer -w 64 -s 1024` on 8 queues, `benchmark.Consumer` at the same time",
        load: BenchLoad::Apache { threads: 64 },
        layouts: &[RocketMq, Direct],
    },
    ClusterScenario {
        name: "cluster-rocketmq",
        title: "Lean, RocketMQ",
        load_words: "`troika bench rocketmq`, 64 synchronous senders and 8 consumers, 1 KB, 8 queues",
        load: BenchLoad::Ours {
            shape: LoadShape {
                protocol: LoadProtocol::Rocketmq,
                producers: 64,
                consumers: 8,
                queues: 1,
                window: 1,
                options: &[],
            },
        },
        layouts: &[RocketMq, Direct, Relayed],
    },
];

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::rabbitmq()?;
    install::perftest()?;
    install::rocketmq()?;
    let troika = troika_binary(plan.troika.as_deref())?;
    let is_wanted = |name: &str| plan.only.as_ref().is_none_or(|only| name.contains(only));
    let (mut rows, mut loads, mut latencies) = (String::new(), String::new(), String::new());
    for scenario in SCENARIOS.iter().filter(|one| is_wanted(one.name)) {
        println!("{}: {}", scenario.name, scenario.title);
        let medians = medians(scenario.layouts, scenario.load, plan, &troika)?;
        rows += &table_rows(scenario.title, scenario.layouts, &medians, report::cells);
        loads += &format!("- {}: {}.", scenario.title, scenario.load_words);
        if scenario.load.is_for_rocketmq() {
            let times = Vec::from_iter(medians.iter().map(|it| shown(it.warmed_s))).join(", ");
            loads += &format!(" The warm-ups of its rows took {times} s.");
        }
        loads.push('\n');
        if let BenchLoad::Ours { shape } = scenario.load {
            let rate = (medians[0].per_second / 2.0).round();
            latencies += &latency_rows(scenario, shape, rate, plan, &troika)?;
        }
    }
    let mut text = String::new();
    if !rows.is_empty() {
        text += &format!(
            "{}\n{}{rows}\n{loads}",
            report::conditions(plan),
            report::TABLE_HEAD
        );
    }
    if !latencies.is_empty() {
        text += "\nConfirms at half of the other broker's maximum, in an open loop:\n\n\
                 | load | broker | messages per second | p50, µs | p99, µs |\n|---|---|---:|---:|---:|\n";
        text += &latencies;
    }
    if is_wanted(IDLE) {
        text += &idle_memory(&troika)?;
    }
    let show = |section: &str, text: &str| match plan.target {
        ReportTarget::Documents => report::replace(section, text),
        ReportTarget::Printed => {
            println!("{text}");
            Ok(())
        }
    };
    show(BenchSubject::Cluster.name(), &text)?;
    if is_wanted(COPY) {
        println!("{COPY}: the load of cluster-amqp beside a backlog");
        show(COPY, &copy_table(plan, &troika)?)?;
    }
    Ok(())
}

/// It has more rounds than the others, because it looks for a small difference.
fn copy_table(plan: &BenchPlan, troika: &Path) -> Result<String, String> {
    let plan = BenchPlan {
        rounds: 2 * plan.rounds + 1,
        ..plan.clone()
    };
    let layouts = [Backlog, Copying];
    let medians = medians(&layouts, LEAN_AMQP, &plan, troika)?;
    let rows = table_rows("Lean, AMQP", &layouts, &medians, report::cells);
    let conditions = report::conditions(&plan);
    Ok(format!("{conditions}\n{}{rows}", report::TABLE_HEAD))
}

/// One for each layout. They take turns.
fn medians(
    layouts: &[MeasuredLayout],
    load: BenchLoad,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<Vec<Measurement>, String> {
    let mut runs = vec![Vec::new(); layouts.len()];
    for round in 1..=plan.rounds {
        for (layout, runs) in layouts.iter().zip(&mut runs) {
            let measured = layout.measure(load, plan, troika)?;
            println!(
                "  {round} {:<34} {}",
                layout.name(),
                report::short(&measured)
            );
            runs.push(measured);
        }
    }
    Ok(runs.iter().map(|runs| Measurement::median(runs)).collect())
}

fn latency_rows(
    scenario: &ClusterScenario,
    shape: LoadShape,
    rate: f64,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<String, String> {
    let layouts = [scenario.layouts[0], Direct];
    let medians = medians(&layouts, BenchLoad::Paced { shape, rate }, plan, troika)?;
    let cells = |m: &Measurement| [m.per_second, m.p50_us, m.p99_us].map(shown).join(" | ");
    Ok(table_rows(scenario.title, &layouts, &medians, cells))
}

fn table_rows(
    title: &str,
    layouts: &[MeasuredLayout],
    medians: &[Measurement],
    cells: fn(&Measurement) -> String,
) -> String {
    let mut title = format!(" {title} ");
    let mut rows = String::new();
    for (layout, median) in layouts.iter().zip(medians) {
        rows += &format!("|{title}| {} | {} |\n", layout.name(), cells(median));
        title = " ".into();
    }
    rows
}

fn idle_memory(troika: &Path) -> Result<String, String> {
    let cluster = RunningCluster::start(ComparedBroker::Troika, troika)?;
    cluster.first_leader()?;
    thread::sleep(IDLE_TIME);
    let megabytes = |node: &RunningBroker| node.resident_bytes() as f64 / 1e6;
    let largest = cluster.nodes.iter().map(megabytes).fold(0.0, f64::max);
    Ok(format!(
        "\nIdle, the largest of three members needs {} MB.\n",
        shown(largest)
    ))
}
