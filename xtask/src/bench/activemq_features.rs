//! Compares STOMP, XA and scheduled messages with ActiveMQ's, and measures the memory for a million
//! scheduled messages. It fails if Troika loses a message, or if that memory exceeds its limit.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use super::load::{self, BenchLoad, LoadProtocol, LoadShape};
use super::report::{self, shown};
use super::scenarios::{BenchScenario, ScenarioLoad};
use super::{BenchAmount, BenchPlan, BenchSubject, ReportTarget, compare};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install;

const MEMORY: &str = "scheduled-memory";
const MEMORY_MB_MAX: f64 = 35.0;
/// By then, a server has returned unused memory.
const REST: Duration = Duration::from_secs(3);

pub fn scenarios() -> Vec<BenchScenario> {
    let scenario = |name, title, load_words, protocol, pairs, options| BenchScenario {
        name,
        title,
        load_words,
        peer: ComparedBroker::ActiveMqWithFeatures,
        load: ScenarioLoad::Full(BenchLoad::Ours {
            shape: LoadShape {
                protocol,
                producers: pairs,
                consumers: pairs,
                queues: 8,
                window: 1,
                options,
            },
        }),
    };
    let (stomp, openwire) = (LoadProtocol::Stomp, LoadProtocol::Openwire);
    let more = "the same with 64 producers and 64 consumers on the 8 queues";
    let delayed: &[&str] = &["--delay", "500"];
    vec![
        scenario(
            "stomp-8",
            "STOMP, 8 producers",
            "`troika bench stomp --window 1`: 8 consumers, 8 queues, persistent, 1 KB; every SEND waits for \
             its RECEIPT, and every message gets an ACK",
            stomp,
            8,
            &[],
        ),
        scenario("stomp-64", "STOMP, 64 producers", more, stomp, 64, &[]),
        scenario(
            "xa-8",
            "XA, 8 producers",
            "`troika bench openwire --xa --window 1`: 8 consumers, 8 queues, persistent, 1 KB; a message is \
             sent in one two-phase transaction, and acknowledged in another",
            openwire,
            8,
            &["--xa"],
        ),
        scenario("xa-64", "XA, 64 producers", more, openwire, 64, &["--xa"]),
        scenario(
            "scheduled-8",
            "Scheduled, 8 producers",
            "`troika bench openwire --delay 500 --window 1`: 8 consumers, 8 queues, persistent, 1 KB; every \
             send waits, and its message is due after 500 ms. The rate counts the time until the last delivery",
            openwire,
            8,
            delayed,
        ),
        scenario(
            "scheduled-64",
            "Scheduled, 64 producers",
            more,
            openwire,
            64,
            delayed,
        ),
    ]
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::activemq()?;
    let troika = troika_binary(plan.troika.as_deref())?;
    let compared = compare::measure(BenchSubject::ActivemqFeatures, plan, &troika)?;
    let text = report::tables(&compared, plan);
    if !compared.is_empty() {
        // A failure of the next step must not lose these results.
        println!("{text}");
    }
    if plan.only.as_ref().is_none_or(|only| MEMORY.contains(only)) {
        // It is only printed, because the section `memory` has this figure.
        println!("{}", scheduled_memory(plan, &troika)?);
    }
    match plan.target {
        ReportTarget::Documents => report::replace(BenchSubject::ActivemqFeatures.name(), &text),
        ReportTarget::Printed => Ok(()),
    }
}

/// Of Troika alone: ActiveMQ would take many minutes to accept the messages.
fn scheduled_memory(plan: &BenchPlan, troika: &Path) -> Result<String, String> {
    let messages = match plan.amount {
        BenchAmount::Quick => 100_000,
        BenchAmount::Million | BenchAmount::Long => 1_000_000,
    };
    let shape = LoadShape {
        protocol: LoadProtocol::Openwire,
        producers: 1,
        consumers: 0,
        queues: 1,
        window: 1000,
        options: &["--delay", "7200000", "--keep"],
    };
    let running = RunningBroker::start(ComparedBroker::Troika, troika)?;
    load::send(&running, &shape, messages, troika)?;
    thread::sleep(REST);
    let peak_mb = running.tree.peak_bytes() as f64 / 1e6;
    let resident_mb = running.resident_bytes() as f64 / 1e6;
    check_scheduled(&running, messages, troika)?;
    let sentence = format!(
        "With {} scheduled messages of 1 KB, sent over OpenWire, Troika needs {} MB {} s after the last, \
         and {} MB at its peak.\n",
        shown(messages as f64),
        shown(resident_mb),
        REST.as_secs(),
        shown(peak_mb)
    );
    match resident_mb <= MEMORY_MB_MAX {
        true => Ok(sentence),
        false => Err(format!("{sentence}The limit is {MEMORY_MB_MAX} MB")),
    }
}

fn check_scheduled(running: &RunningBroker, messages: u64, troika: &Path) -> Result<(), String> {
    let output = Command::new(troika)
        .args(["scheduled", "list", "--limit", "1", "--data-dir"])
        .arg(running.data_dir())
        .output()
        .map_err(|error| format!("{}: {error}", troika.display()))?;
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match said.contains(&format!(" {messages} ")) {
        true => Ok(()),
        false => Err(format!("not all {messages} messages are scheduled: {said}")),
    }
}
