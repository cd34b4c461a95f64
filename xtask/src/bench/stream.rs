//! Compares the stream protocol with RabbitMQ's, on one node and on three.
//!
//! RabbitMQ takes long to start. So the loads with the same nodes and size share a broker, each with a new stream. The
//! first is the one with a single consumer: its memory has nothing left over from another load.

use std::path::Path;

use super::load::{self, BenchLoad, LoadProtocol, LoadShape, Measurement};
use super::report::{self, shown};
use super::{BenchAmount, BenchPlan, BenchSubject};
use crate::peers::brokers::cluster::RunningCluster;
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install;

const BROKERS: [ComparedBroker; 2] = [ComparedBroker::RabbitMq, ComparedBroker::Troika];
/// The name that `troika bench` gives its stream.
const STREAM: &str = "bench";
/// As in RabbitMQ's Java client.
const WINDOW: u32 = 10_000;
/// Without it, three nodes could fill the disk.
const RETENTION: &str = "--max-length-bytes=2000000000";
const SMALL: &[&str] = &["--keep", RETENTION, "--size=100"];
const LARGE: &[&str] = &["--keep", RETENTION, "--size=1024"];
const PACKED: &[&str] = &["--keep", RETENTION, "--size=100", "--sub-entries=100"];
const REMOVING: &[&str] = &[RETENTION];

#[derive(Clone, Copy, PartialEq)]
enum StreamLoad {
    /// One publisher, and this many consumers at the end.
    Flow(u32),
    /// One consumer reads this many messages from the start, again and again.
    Backlog(u64),
}

/// A name for `--only`, a title, the load, and options of `troika bench stream`.
type StreamRow = (
    &'static str,
    &'static str,
    StreamLoad,
    &'static [&'static str],
);

/// The loads of one start of a broker, and whether it has three nodes.
#[rustfmt::skip]
const GROUPS: [(&[StreamRow], bool); 4] = [
    (&[
        ("one-node-100", "100 B, one node", StreamLoad::Flow(1), SMALL),
        ("consumers-100", "100 B, 10 consumers", StreamLoad::Flow(10), SMALL),
        ("backlog-100", "100 B, a backlog", StreamLoad::Backlog(2_000_000), SMALL),
        ("sub-entries-100", "100 B, sub-entry batches", StreamLoad::Flow(1), PACKED),
    ], false),
    (&[
        ("one-node-1k", "1 KB, one node", StreamLoad::Flow(1), LARGE),
        ("consumers-1k", "1 KB, 10 consumers", StreamLoad::Flow(10), LARGE),
        ("backlog-1k", "1 KB, a backlog", StreamLoad::Backlog(500_000), LARGE),
    ], false),
    (&[("three-nodes-100", "100 B, three nodes", StreamLoad::Flow(1), SMALL)], true),
    (&[("three-nodes-1k", "1 KB, three nodes", StreamLoad::Flow(1), LARGE)], true),
];

struct StreamBench<'a> {
    plan: &'a BenchPlan,
    troika: &'a Path,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let groups = GROUPS.map(|(rows, is_cluster)| (wanted(rows, plan.only.as_deref()), is_cluster));
    if groups.iter().all(|(rows, _)| rows.is_empty()) {
        let names = GROUPS
            .iter()
            .flat_map(|(rows, _)| rows.iter().map(|row| row.0));
        return Err(format!(
            "--only matches none of {}",
            Vec::from_iter(names).join(", ")
        ));
    }
    install::rabbitmq()?;
    let troika = &troika_binary(plan.troika.as_deref())?;
    let bench = StreamBench { plan, troika };
    let mut table = String::from(
        "| load | broker | messages per second | CPU per message, µs | peak memory, MB | confirm p99, µs | \
         generator's CPU, µs |\n|---|---|---:|---:|---:|---:|---:|\n",
    );
    let mut fans = String::new();
    for (rows, is_cluster) in groups.iter().filter(|(rows, _)| !rows.is_empty()) {
        let medians = bench.medians(rows, *is_cluster)?;
        for ((_, title, load, _), pair) in rows.iter().zip(&medians) {
            table += &table_rows(title, pair);
            if *load == StreamLoad::Flow(10) {
                let [peer, own] = [0, 1].map(|at| shown(pair[at].cpu_us / medians[0][at].cpu_us));
                fans += &format!(
                    "- {title}: {peer} times the CPU of one in RabbitMQ, {own} times in Troika.\n"
                );
            }
        }
    }
    let text = format!("{}\n{table}\n{fans}", report::conditions(plan));
    report::publish(BenchSubject::Stream, &text, plan)
}

/// Ten consumers are compared with the first row, which has one.
fn wanted(rows: &[StreamRow], only: Option<&str>) -> Vec<StreamRow> {
    let is_named = |row: &StreamRow| only.is_none_or(|only| row.0.contains(only));
    let needs_first = rows
        .iter()
        .any(|row| is_named(row) && row.2 == StreamLoad::Flow(10));
    let rows = rows
        .iter()
        .enumerate()
        .filter(|(at, row)| is_named(row) || (*at == 0 && needs_first));
    rows.map(|(_, row)| *row).collect()
}

fn table_rows(title: &str, [peer, own]: &[Measurement; 2]) -> String {
    let cells = |m: &Measurement| format!("{} | {}", report::cells(m), shown(m.generator_us));
    let ratios = [
        own.per_second / peer.per_second,
        own.cpu_us / peer.cpu_us,
        own.peak_mb / peer.peak_mb,
    ];
    format!(
        "| {title} | {} | {} |\n| | Troika | {} |\n| | ratio | {} | | |\n",
        BROKERS[0].name(),
        cells(peer),
        cells(own),
        ratios.map(shown).join(" | ")
    )
}

impl StreamBench<'_> {
    /// For each row, those of both brokers. They take turns.
    fn medians(
        &self,
        rows: &[StreamRow],
        is_cluster: bool,
    ) -> Result<Vec<[Measurement; 2]>, String> {
        let mut rounds = vec![[Vec::new(), Vec::new()]; rows.len()];
        for _ in 0..self.plan.rounds {
            for (at, broker) in BROKERS.into_iter().enumerate() {
                let measured = self.round(broker, rows, is_cluster);
                let measured = measured.map_err(|error| format!("{}: {error}", broker.name()))?;
                rounds
                    .iter_mut()
                    .zip(measured)
                    .for_each(|(pair, one)| pair[at].push(one));
            }
        }
        let medians = rounds
            .into_iter()
            .map(|pair| pair.map(|all| Measurement::median(&all)));
        Ok(medians.collect())
    }

    fn round(
        &self,
        broker: ComparedBroker,
        rows: &[StreamRow],
        is_cluster: bool,
    ) -> Result<Vec<Measurement>, String> {
        if !is_cluster {
            return self.measure_all(&RunningBroker::with_streams(broker, self.troika)?, rows);
        }
        let (cluster, leader) = RunningCluster::with_streams(broker, self.troika)?;
        let measured = self.measure_all(&cluster.nodes[leader], rows)?;
        // This also proves that the stream has three members.
        match cluster.leader(STREAM)? == leader {
            true => Ok(measured),
            false => Err("the clients were not connected to the leader".into()),
        }
    }

    fn measure_all(
        &self,
        running: &RunningBroker,
        rows: &[StreamRow],
    ) -> Result<Vec<Measurement>, String> {
        let mut all = Vec::new();
        for &(name, _, load, options) in rows {
            if !all.is_empty() {
                load::send(running, &shape(1, 0, REMOVING), 1, self.troika)?;
            }
            let measured = match load {
                StreamLoad::Flow(consumers) => {
                    let shape = shape(1, consumers, options);
                    BenchLoad::Ours { shape }.measure(running, self.plan, self.troika)?
                }
                StreamLoad::Backlog(messages) => self.backlog(running, messages, options)?,
            };
            let (broker, generator_us) = (running.broker.name(), measured.generator_us);
            println!(
                "  {name:<16} {broker:<16} {}, generator {generator_us:.2} µs",
                report::short(&measured)
            );
            // The generator counts deliveries, and the table messages.
            let copies = match load {
                StreamLoad::Flow(consumers) => consumers,
                StreamLoad::Backlog(_) => 1,
            };
            all.push(Measurement {
                generator_us: generator_us * f64::from(copies),
                ..measured
            });
        }
        Ok(all)
    }

    /// One reading takes a fraction of a second, so it is repeated for the time of the plan.
    fn backlog(
        &self,
        running: &RunningBroker,
        messages: u64,
        options: &'static [&'static str],
    ) -> Result<Measurement, String> {
        let messages = match self.plan.amount {
            BenchAmount::Quick => messages / 10,
            BenchAmount::Million | BenchAmount::Long => messages,
        };
        load::send(running, &shape(1, 0, options), messages, self.troika)?;
        let read = || load::drained(running, &shape(0, 1, options), messages, self.troika);
        read()?;
        running.tree.reset_peak();
        let before = running.tree.usage();
        let (mut seconds, mut readings) = (0.0, Vec::new());
        while before.at.elapsed().as_secs() < self.plan.seconds {
            let reading = read()?;
            seconds += messages as f64 / reading.per_second;
            readings.push(reading);
        }
        let (spent, total) = (
            before.until(&running.tree.usage()),
            readings.len() as f64 * messages as f64,
        );
        Ok(Measurement {
            generator_us: Measurement::median(&readings).generator_us,
            peak_mb: readings
                .iter()
                .map(|reading| reading.peak_mb)
                .fold(0.0, f64::max),
            ..Measurement::new(&spent, total / seconds, total, 0)
        })
    }
}

fn shape(producers: u32, consumers: u32, options: &'static [&'static str]) -> LoadShape {
    LoadShape {
        protocol: LoadProtocol::Stream,
        producers,
        consumers,
        queues: 1,
        window: WINDOW,
        options,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_consumers_bring_the_row_with_one() {
        let names = |only| Vec::from_iter(wanted(GROUPS[0].0, Some(only)).iter().map(|row| row.0));
        assert_eq!(names("consumers"), ["one-node-100", "consumers-100"]);
        assert_eq!(names("backlog"), ["backlog-100"]);
        assert!(names("1k").is_empty());
    }
}
