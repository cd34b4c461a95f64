//! Compares bridges between two Troikas with those between two originals, and measures the memory of idle links.
//! It fails if a message does not arrive, or if that memory exceeds its limit.
//!
//! A pass fills a queue of the source while nothing is forwarded. Then the bridge moves that backlog to a consumer
//! at the target, and only this is measured. So no producer competes with the bridge, or runs ahead of it. The rate
//! of a pass sets the backlog of the next, which then takes about the planned time.
//!
//! Caveat: a shovel runs before `rabbitmqctl` has ended, and the clock starts after that. RabbitMQ's takes longer
//! to end, which is in its favour.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::load::{self, LoadProtocol, LoadShape, Measurement};
use super::report::{self, shown};
use super::{BenchPlan, BenchSubject, ReportTarget};
use crate::peers::brokers::bridged::{BridgedPair, PairSetup};
use crate::peers::brokers::{ComparedBroker, troika_binary};
use crate::peers::{install, paths};

/// The name of the queue at both ends, and of the bridge.
const NAME: &str = "bridged";
const FIRST_BACKLOG: u64 = 2_000;
/// Each broker writes 2 GB for it.
const BACKLOG_MAX: u64 = 2_000_000;
/// By then, the source knows that the consumer of the last pass has left.
const DEMAND_ENDS: Duration = Duration::from_secs(1);

const IDLE: &str = "idle-links";
const IDLE_LINKS: u32 = 1000;
/// Each link has moved so many messages before it is idle, so it has used its buffers.
const MESSAGES_PER_IDLE_LINK: u64 = 20;
const IDLE_MB_MAX: f64 = 50.0;
const IDLE_START_MAX: Duration = Duration::from_secs(120);
/// By then, a server has returned unused memory.
const REST: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum MeasuredBridge {
    Shovel,
    FederatedQueue,
    Network,
}

impl MeasuredBridge {
    const ALL: [MeasuredBridge; 3] = [
        MeasuredBridge::Shovel,
        MeasuredBridge::FederatedQueue,
        MeasuredBridge::Network,
    ];

    fn name(self) -> &'static str {
        match self {
            MeasuredBridge::Shovel => "shovel",
            MeasuredBridge::FederatedQueue => "federated queue",
            MeasuredBridge::Network => "network of brokers",
        }
    }

    fn original(self) -> ComparedBroker {
        match self {
            MeasuredBridge::Shovel | MeasuredBridge::FederatedQueue => ComparedBroker::RabbitMq,
            MeasuredBridge::Network => ComparedBroker::ActiveMq,
        }
    }

    fn setup(self) -> PairSetup {
        match self {
            MeasuredBridge::Shovel => PairSetup::Plugin("rabbitmq_shovel"),
            MeasuredBridge::FederatedQueue => PairSetup::Plugin("rabbitmq_federation"),
            MeasuredBridge::Network => PairSetup::Network,
        }
    }

    /// The producers and the consumer of a pass. ActiveMQ shares a sync only among connections.
    fn shapes(self) -> (LoadShape, LoadShape) {
        let (protocol, producers) = match self {
            MeasuredBridge::Shovel | MeasuredBridge::FederatedQueue => (LoadProtocol::Amqp, 1),
            MeasuredBridge::Network => (LoadProtocol::Openwire, 8),
        };
        shapes(protocol, producers, 1)
    }

    /// Medians of the original and of Troika.
    fn compare(self, plan: &BenchPlan, troika: &Path) -> Result<[Measurement; 2], String> {
        match self {
            MeasuredBridge::Shovel | MeasuredBridge::FederatedQueue => install::rabbitmq()?,
            MeasuredBridge::Network => install::activemq()?,
        }
        println!("{}", self.name());
        let brokers = [self.original(), ComparedBroker::Troika];
        let mut runs = [Vec::new(), Vec::new()];
        for round in 1..=plan.rounds {
            for (broker, runs) in brokers.into_iter().zip(&mut runs) {
                let measured = self.measure(broker, plan, troika)?;
                let (name, figures) = (broker.name(), report::short(&measured));
                println!("  {round} {name:<15} {figures}");
                runs.push(measured);
            }
        }
        Ok(runs.map(|runs| Measurement::median(&runs)))
    }

    fn measure(
        self,
        broker: ComparedBroker,
        plan: &BenchPlan,
        troika: &Path,
    ) -> Result<Measurement, String> {
        let pair = BridgedPair::start(broker, self.setup(), troika)?;
        if self == MeasuredBridge::FederatedQueue {
            let upstream = json!({"uri": pair.source_uri()}).to_string();
            pair.control(&["set_parameter", "federation-upstream", NAME, &upstream])?;
            let policy = json!({"federation-upstream": NAME}).to_string();
            pair.control(&["set_policy", NAME, NAME, &policy])?;
        }
        let mut last = self.pass(&pair, FIRST_BACKLOG, troika)?;
        for seconds in [plan.warmup_s, plan.seconds] {
            let backlog = (last.per_second * seconds as f64) as u64;
            last = self.pass(&pair, backlog.clamp(FIRST_BACKLOG, BACKLOG_MAX), troika)?;
        }
        Ok(last)
    }

    /// A shovel exists only while it is measured. The others forward only while the target has a consumer.
    fn pass(self, pair: &BridgedPair, messages: u64, troika: &Path) -> Result<Measurement, String> {
        let (producers, consumer) = self.shapes();
        load::send(&pair.source, &producers, messages, troika)?;
        pair.tree.reset_peak();
        let before = pair.tree.usage();
        if self == MeasuredBridge::Shovel {
            let shovel = shovel(pair, NAME).to_string();
            pair.control(&["set_parameter", "shovel", NAME, &shovel])?;
        }
        let start = Instant::now();
        load::receive(&pair.target, &consumer, messages, troika)?;
        let per_second = messages as f64 / start.elapsed().as_secs_f64();
        let (spent, peak) = (before.until(&pair.tree.usage()), pair.tree.peak_bytes());
        thread::sleep(DEMAND_ENDS);
        if self == MeasuredBridge::Shovel {
            pair.control(&["clear_parameter", "shovel", NAME])?;
        }
        Ok(Measurement::new(&spent, per_second, messages as f64, peak))
    }

    /// The rows of the table of figures.
    fn figures(self, [original, troika]: &[Measurement; 2]) -> String {
        let cells = |m: &Measurement| [m.per_second, m.cpu_us, m.peak_mb].map(shown).join(" | ");
        format!(
            "| {} | {} | {} |\n| | Troika | {} |\n",
            self.name(),
            self.original().name(),
            cells(original),
            cells(troika)
        )
    }
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let troika = troika_binary(plan.troika.as_deref())?;
    let is_wanted = |name: &str| plan.only.as_ref().is_none_or(|only| name.contains(only));
    let mut figures = String::new();
    for bridge in MeasuredBridge::ALL {
        if is_wanted(bridge.name()) {
            let compared = bridge.compare(plan, &troika)?;
            figures += &bridge.figures(&compared);
        }
    }
    let mut text = String::new();
    if !figures.is_empty() {
        text = format!(
            "{}\n| bridge | brokers | messages per second | CPU per message, µs | peak memory, MB |\n\
             |---|---|---:|---:|---:|\n{figures}\n",
            report::conditions(plan)
        );
        // A failure of the next step must not lose these results.
        print!("{text}");
    }
    let mut is_small = true;
    if is_wanted(IDLE) {
        let (before_mb, idle_mb) = idle_memory(&troika)?;
        is_small = idle_mb - before_mb <= IDLE_MB_MAX;
        let sentence = format!(
            "{} idle shovels, each with a connection and a local queue, add {} MB to a server.\n",
            shown(f64::from(IDLE_LINKS)),
            shown(idle_mb - before_mb)
        );
        print!("{sentence}");
        text += &sentence;
    }
    if plan.target == ReportTarget::Documents {
        report::replace(BenchSubject::Bridges.name(), &text)?;
    }
    match is_small {
        true => Ok(()),
        false => Err(format!("idle links need more than {IDLE_MB_MAX} MB")),
    }
}

fn shapes(protocol: LoadProtocol, producers: u32, queues: u32) -> (LoadShape, LoadShape) {
    let shape = |producers, consumers| LoadShape {
        protocol,
        producers,
        consumers,
        queues,
        window: 1000,
        options: &["--queue", NAME, "--keep"],
    };
    (shape(producers, 0), shape(0, 1))
}

/// It runs in the target, with the defaults: a window of 1,000, and acknowledgements after the confirm.
fn shovel(pair: &BridgedPair, queue: &str) -> Value {
    json!({"src-uri": pair.source_uri(), "src-queue": queue, "dest-uri": "amqp://", "dest-queue": queue})
}

/// The resident megabytes of a Troika without links, and with idle ones.
fn idle_memory(troika: &Path) -> Result<(f64, f64), String> {
    let setup = MeasuredBridge::Shovel.setup();
    let pair = BridgedPair::start(ComparedBroker::Troika, setup, troika)?;
    let rested_mb = || {
        thread::sleep(REST);
        pair.target.resident_bytes() as f64 / 1e6
    };
    let before_mb = rested_mb();
    let parameter = |number| {
        let name = format!("{NAME}-{number}");
        json!({"vhost": "/", "component": "shovel", "name": name, "value": shovel(&pair, &name)})
    };
    let definitions = json!({"parameters": (0..IDLE_LINKS).map(parameter).collect::<Vec<_>>()});
    let file = paths::runs().join("idle-links.json");
    fs::write(&file, definitions.to_string())
        .map_err(|error| format!("{}: {error}", file.display()))?;
    pair.control(&["import_definitions", &file.display().to_string()])?;
    await_idle_links(&pair)?;
    let (producer, consumer) = shapes(LoadProtocol::Amqp, 1, IDLE_LINKS);
    let messages = u64::from(IDLE_LINKS) * MESSAGES_PER_IDLE_LINK;
    load::send(&pair.source, &producer, messages, troika)?;
    load::receive(&pair.target, &consumer, messages, troika)?;
    let idle_mb = rested_mb();
    // Links that had failed meanwhile would need less.
    match running_shovels(&pair)? {
        IDLE_LINKS => Ok((before_mb, idle_mb)),
        count => Err(format!("only {count} of {IDLE_LINKS} shovels still run")),
    }
}

fn await_idle_links(pair: &BridgedPair) -> Result<(), String> {
    let deadline = Instant::now() + IDLE_START_MAX;
    loop {
        match running_shovels(pair)? {
            IDLE_LINKS => return Ok(()),
            count if Instant::now() > deadline => {
                return Err(format!("only {count} of {IDLE_LINKS} shovels run"));
            }
            _ => thread::sleep(Duration::from_secs(1)),
        }
    }
}

fn running_shovels(pair: &BridgedPair) -> Result<u32, String> {
    let output = pair.control(&["shovel_status", "--formatter", "json"])?;
    let rows: Vec<Value> =
        serde_json::from_slice(&output).map_err(|error| format!("shovel_status: {error}"))?;
    Ok(rows.iter().filter(|row| row["state"] == "running").count() as u32)
}
