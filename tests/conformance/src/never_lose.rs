//! Kill rounds: load from clients, SIGKILL at a random time, restart; at the end all records are
//! checked. There is a load from all front ends, and there are others: see [`BrokerLoad`].
//!
//! The load programs run through every kill and reconnect by themselves. After the last round they
//! stop, drains read the remaining messages, and [`delivery_check`] checks the records.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use support::Rng;

use crate::case::ProgramLanguage;
use crate::delivery_check::{self, CheckResult, DeliveryOrder};
use crate::program::{ProgramLaunch, RunningProgram};
use crate::progress::{LoadRecords, wait_until};
use crate::random;
use crate::server::ServerUnderTest;
use crate::toolchain::{GO_AMQP10, MQTT_CLIENTS, ScenarioNeed};

/// How long the load runs before each kill.
const LOAD_MS_MIN: u64 = 1500;
const LOAD_MS_MAX: u64 = 5000;

/// The programs that work during the rounds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BrokerLoad {
    /// One queue or topic of each protocol, transactions, scheduled messages that repeat, and recalls.
    Protocols,
    /// AMQP queues with priorities, length limits, delayed messages and dead letters, and a stream,
    /// while their policies change.
    QueueOptions,
    /// Two queues of STOMP clients, one with transactions.
    Stomp,
    /// A named publisher of the stream protocol, and a consumer that stores its offset.
    Stream,
    /// XA transactions that send, acknowledge, or do both, and are mostly prepared.
    Xa,
    /// RocketMQ's POP with and without order; some messages expire.
    Pop,
}

/// Runs the rounds and returns a summary.
pub fn run(
    server: &mut ServerUnderTest,
    dir: &Path,
    load: BrokerLoad,
    rounds: u32,
    names: &str,
) -> Result<String, String> {
    let seed = random::new_seed();
    let mut random = Rng::new(seed);
    let records = load.records(dir)?;
    let mut running = load.start(server, dir, names, &["mode=load"])?;
    records.wait_for_progress(&[])?;
    records.wait_for_offset()?;
    for round in 1..=rounds {
        let before = records.confirmed()?;
        thread::sleep(Duration::from_millis(
            random.between(LOAD_MS_MIN, LOAD_MS_MAX),
        ));
        // On a slow machine, the clients may not have reconnected yet.
        wait_until("the load goes on", || Ok(records.confirmed()? != before))?;
        server
            .kill_and_restart()
            .map_err(|reason| format!("round {round}, seed {seed}: {reason}"))?;
    }
    records.wait_for_progress(&records.confirmed()?)?;
    for program in &mut running {
        program.send_line("stop");
    }
    records.finish(&mut running)?;
    records.finish(&mut load.start(server, dir, names, &["mode=drain"])?)?;
    load.check(&records)
        .map_err(|reason| format!("{reason}\nseed {seed}, {rounds} rounds"))
}

/// On a disk that ignores syncs, all confirmed messages are lost; the check must detect it.
pub fn must_fail(server: &mut ServerUnderTest, dir: &Path, names: &str) -> Result<String, String> {
    match run(server, dir, BrokerLoad::Protocols, 1, names) {
        // A message is missing, or another one has its offset.
        Err(reason) if reason.contains("lost") || reason.contains("was confirmed at") => {
            Ok("\n    the loss was found".into())
        }
        Err(reason) => Err(format!("it failed otherwise than by a loss: {reason}")),
        Ok(summary) => Err(format!(
            "the check did not detect that everything was lost:{summary}"
        )),
    }
}

impl BrokerLoad {
    /// Language, program and set.
    fn programs(self) -> &'static [(ProgramLanguage, &'static str, &'static str)] {
        use ProgramLanguage::{Go, Java, Python};
        match self {
            BrokerLoad::Protocols => &[
                (Java, "neverlose.Amqp", "amqp-5"),
                (Go, "amqp10_load", GO_AMQP10),
                (Go, "mqtt_load", MQTT_CLIENTS),
                (Java, "neverlose.Jms", "openwire-5.18"),
                (Java, "neverlose.RocketMq", "rocketmq-5.3"),
            ],
            BrokerLoad::QueueOptions => &[(Java, "neverlose.QueueOptions", "amqp-5")],
            BrokerLoad::Stomp => &[(Python, "stomp_load", "")],
            BrokerLoad::Stream => &[(Python, "stream_load", "")],
            BrokerLoad::Xa => &[(Java, "neverlose.Xa", "openwire-5.18")],
            BrokerLoad::Pop => &[(Java, "rocketmq5.PopLoad", "rocketmq-grpc")],
        }
    }

    pub fn prerequisites(self) -> Vec<ScenarioNeed> {
        let programs = self.programs().iter();
        programs
            .flat_map(|(language, _, set)| language.prerequisites(set))
            .collect()
    }

    /// The files that the programs will write, in a new folder.
    pub fn records(self, dir: &Path) -> Result<LoadRecords, String> {
        let (publishers, offsets): (&[_], _) = match self {
            BrokerLoad::Protocols => (
                &[
                    "amqp.published",
                    "amqptx.published",
                    "amqp10.published",
                    "mqtt.published",
                    "jms.published",
                    "jmstx.published",
                    "jobs.published",
                    "rocketmq.published",
                    "recalls.published",
                ],
                Some("rocketmq.consumed"),
            ),
            BrokerLoad::QueueOptions => (
                &[
                    "priority.published",
                    "limited.published",
                    "delayed.published",
                    "dead.published",
                    "stream.published",
                ],
                Some("stream.consumed"),
            ),
            BrokerLoad::Stomp => (&["stomp.published", "stomptx.published"], None),
            BrokerLoad::Stream => (&["stream.published"], Some("stream.consumed")),
            BrokerLoad::Xa => (&["xa.published"], None),
            BrokerLoad::Pop => (&["pop.published", "popfifo.published"], None),
        };
        let dir = dir.join("records");
        fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        Ok(LoadRecords {
            dir,
            publishers,
            offsets,
        })
    }

    /// Starts the programs.
    pub fn start(
        self,
        server: &ServerUnderTest,
        dir: &Path,
        names: &str,
        words: &[&str],
    ) -> Result<Vec<RunningProgram>, String> {
        let launch = |&(language, program, set): &(ProgramLanguage, &'static str, &'static str)| {
            let records = dir.join("records");
            ProgramLaunch {
                language,
                program,
                set,
                arguments: words
                    .iter()
                    .map(ToString::to_string)
                    .chain([format!("records={}", records.display())])
                    .collect(),
                ports: server.ports(),
                standby: server.standby_ports(),
                network: server.network(),
                run: names,
                dir,
            }
            .start()
        };
        self.programs().iter().map(launch).collect()
    }

    /// Checks all records; returns a summary.
    pub fn check(self, records: &LoadRecords) -> Result<String, String> {
        let read = |name: &str, role: &str| {
            let path = records.dir.join(format!("{name}.{role}"));
            fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))
        };
        let queue = |name: &str, order| -> Result<CheckResult, String> {
            let (published, consumed) = (read(name, "published")?, read(name, "consumed")?);
            Ok(delivery_check::queue(name, &published, &consumed, order))
        };
        let transactions = |name: &str| -> Result<CheckResult, String> {
            let (published, consumed) = (read(name, "published")?, read(name, "consumed")?);
            Ok(delivery_check::transactions(
                name,
                &published,
                &consumed,
                DeliveryOrder::AsSent,
            ))
        };
        let partitions = |name: &str| -> Result<CheckResult, String> {
            let (published, consumed) = (read(name, "published")?, read(name, "consumed")?);
            let drained = read(name, "drained")?;
            let found = delivery_check::partitions(name, &published, &consumed, &drained);
            Ok(found)
        };
        let verdicts = match self {
            BrokerLoad::Protocols => vec![
                queue("amqp", DeliveryOrder::AsSent)?,
                transactions("amqptx")?,
                queue("amqp10", DeliveryOrder::AsSent)?,
                queue("mqtt", DeliveryOrder::AsSent)?,
                queue("jms", DeliveryOrder::AsSent)?,
                transactions("jmstx")?,
                delivery_check::jobs(
                    "jobs",
                    &read("jobs", "published")?,
                    &read("jobs", "consumed")?,
                ),
                partitions("rocketmq")?,
                delivery_check::recalls(
                    "recalls",
                    &read("recalls", "published")?,
                    &read("recalls", "drained")?,
                ),
            ],
            BrokerLoad::QueueOptions => vec![
                queue("priority", DeliveryOrder::ByPriority)?,
                queue("limited", DeliveryOrder::AsSent)?,
                queue("delayed", DeliveryOrder::Any)?,
                queue("dead", DeliveryOrder::Any)?,
                partitions("stream")?,
            ],
            BrokerLoad::Stomp => vec![
                queue("stomp", DeliveryOrder::AsSent)?,
                transactions("stomptx")?,
            ],
            BrokerLoad::Stream => vec![partitions("stream")?],
            BrokerLoad::Pop => vec![
                queue("pop", DeliveryOrder::Any)?,
                queue("popfifo", DeliveryOrder::FirstAsSent)?,
            ],
            BrokerLoad::Xa => {
                let (sent, consumed) = (read("xa", "published")?, read("xa", "consumed")?);
                let records = [&*sent, &*consumed, &*read("xa", "branches")?];
                vec![delivery_check::branches(
                    "xa",
                    records,
                    DeliveryOrder::AsSent,
                )]
            }
        };
        delivery_check::summarize(verdicts)
    }
}
