//! The clients of a cluster. They start once, and reconnect through all faults.
//!
//! A program gets `ways=list,proxy`, the hosts of each way as `list=A,B,C`, the directory `records`, and `pause_ms`
//! between two sends. For each way it runs its flows: one publisher and one exclusive consumer of a queue or topic
//! named `FLOW-WAY`. They write the records that [`delivery_check`] reads, and their failures to files that end in
//! `.errors`.
//!
//! After a line on its input, a program ends its publishers and prints `READY`; after a second line it ends.
//!
//! An application would repeat what was not confirmed, and the broker could not know the copy. These programs go on
//! with the next id instead, so every duplicate is the broker's. Only JMS `failover:` resends, which the broker must
//! recognize.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use super::nodes::{NODES, PROXY, TestCluster, expect};
use super::{at_path, proxy};
use crate::case::ProgramLanguage;
use crate::delivery_check::{self, CheckResult, DeliveryOrder};
use crate::network::BridgedNetwork;
use crate::process::ChildProcess;
use crate::program::{self, RunningProgram};

const PAUSE_MS: u32 = 100;

/// How clients find the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClientWay {
    List,
    Proxy,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FlowKind {
    Queue,
    Transactions,
    Partitions,
}

/// One program of the load; the fields are those of [`crate::case::Program`].
pub struct LoadClient {
    pub language: ProgramLanguage,
    pub program: &'static str,
    pub set: &'static str,
    flows: &'static [(&'static str, FlowKind)],
}

pub const GO: LoadClient = LoadClient {
    language: ProgramLanguage::Go,
    program: "cluster_load",
    set: "",
    flows: &[("go", FlowKind::Queue)],
};

pub const ROCKETMQ: LoadClient = LoadClient {
    language: ProgramLanguage::Java,
    program: "cluster.RocketMq",
    set: "rocketmq-5.3",
    flows: &[("rocketmq", FlowKind::Partitions)],
};

pub const ALL_CLIENTS: &[LoadClient] = &[
    ROCKETMQ,
    LoadClient {
        language: ProgramLanguage::Java,
        program: "cluster.Jms",
        set: "openwire-5.18",
        flows: &[("jms", FlowKind::Queue), ("jmstx", FlowKind::Transactions)],
    },
    LoadClient {
        language: ProgramLanguage::Java,
        program: "cluster.Amqp",
        set: "amqp-5",
        flows: &[
            ("amqp", FlowKind::Queue),
            ("amqptx", FlowKind::Transactions),
        ],
    },
    LoadClient {
        language: ProgramLanguage::Python,
        program: "cluster_load",
        set: "",
        flows: &[("pika", FlowKind::Queue)],
    },
    GO,
];

impl ClientWay {
    fn name(self) -> &'static str {
        match self {
            ClientWay::List => "list",
            ClientWay::Proxy => "proxy",
        }
    }

    fn hosts(self) -> String {
        match self {
            ClientWay::List => NODES.map(BridgedNetwork::address).join(","),
            ClientWay::Proxy => BridgedNetwork::address(PROXY),
        }
    }
}

pub struct ClusterLoad {
    records: PathBuf,
    clients: &'static [LoadClient],
    ways: &'static [ClientWay],
    programs: Vec<RunningProgram>,
    proxy: Option<ChildProcess>,
}

impl ClusterLoad {
    pub fn new(
        dir: &Path,
        clients: &'static [LoadClient],
        ways: &'static [ClientWay],
    ) -> ClusterLoad {
        ClusterLoad {
            records: dir.join("records"),
            clients,
            ways,
            programs: Vec::new(),
            proxy: None,
        }
    }

    pub fn start(&mut self, cluster: &TestCluster) -> Result<(), String> {
        fs::create_dir_all(&self.records).map_err(at_path(&self.records))?;
        if self.ways.contains(&ClientWay::Proxy) {
            self.proxy = Some(proxy::start(cluster)?);
        }
        let names: Vec<&str> = self.ways.iter().map(|way| way.name()).collect();
        for client in self.clients {
            let mut command =
                program::command(client.language, client.program, client.set, &cluster.dir)?;
            command
                .arg(format!("ways={}", names.join(",")))
                .args(
                    self.ways
                        .iter()
                        .map(|way| format!("{}={}", way.name(), way.hosts())),
                )
                .arg(format!("records={}", self.records.display()))
                .arg(format!("pause_ms={PAUSE_MS}"));
            let command = cluster.at_clients(&command);
            self.programs
                .push(RunningProgram::start(command, program::ends_a_step)?);
        }
        Ok(())
    }

    fn flows(&self) -> Vec<(String, FlowKind)> {
        let flows = self.clients.iter().flat_map(|client| client.flows);
        let named = flows.flat_map(|(flow, kind)| {
            self.ways
                .iter()
                .map(move |way| (format!("{flow}-{}", way.name()), *kind))
        });
        named.collect()
    }

    /// Waits until each publisher and each consumer has recorded another answer of the broker.
    pub fn wait_for_answers(&mut self, cluster: &mut TestCluster) -> Result<(), String> {
        let mut waiting = Vec::new();
        for (flow, _) in self.flows() {
            for role in ["published", "consumed"] {
                let name = format!("{flow}.{role}");
                let length = fs::metadata(self.records.join(&name)).map_or(0, |file| file.len());
                waiting.push((name, length));
            }
        }
        cluster.wait("all clients get answers", |_| {
            if self.proxy.as_mut().is_some_and(|proxy| !proxy.is_running()) {
                return Ok(Err("HAProxy has ended; see haproxy.log".into()));
            }
            for program in &mut self.programs {
                if !program.is_running() {
                    program.finish();
                    return Ok(Err(format!("a client has ended:\n{}", program.tail())));
                }
            }
            waiting.retain(|(name, length)| !has_answer(&self.records.join(name), *length));
            let Some((first, _)) = waiting.first() else {
                return Ok(Ok(()));
            };
            let names: Vec<&str> = waiting.iter().map(|(name, _)| name.as_str()).collect();
            let errors = fs::read_to_string(self.records.join(format!("{first}.errors")))
                .unwrap_or_default();
            Err(format!(
                "not {}; {}",
                names.join(", "),
                errors.lines().last().unwrap_or("no error")
            ))
        })?
    }

    /// Ends the publishers, lets the consumers empty the queues, and checks the records. Returns a summary.
    pub fn finish(&mut self, cluster: &mut TestCluster) -> Result<String, String> {
        if self.programs.is_empty() {
            return Ok(String::new());
        }
        self.wait_for_answers(cluster)?;
        self.programs
            .iter_mut()
            .for_each(|program| program.send_line("drain"));
        self.programs
            .iter_mut()
            .try_for_each(RunningProgram::until_ready)?;
        for way in self.ways {
            cluster.wait("the queues are empty", |cluster| {
                let messages = cluster.messages(&format!("-{}", way.name()))?;
                expect(messages == 0, format!("they have {messages} messages"))
            })?;
        }
        for mut program in self.programs.drain(..) {
            program.send_line("stop");
            expect(program.finish(), program.tail())?;
        }
        let verdicts = self
            .flows()
            .into_iter()
            .map(|(flow, kind)| self.judge(&flow, kind));
        delivery_check::summarize(verdicts.collect())
    }

    fn judge(&self, flow: &str, kind: FlowKind) -> CheckResult {
        let read = |role: &str| {
            let path = self.records.join(format!("{flow}.{role}"));
            fs::read_to_string(&path).map_err(|error| vec![at_path(&path)(error)])
        };
        let (published, consumed, order) = (
            read("published")?,
            read("consumed")?,
            DeliveryOrder::FirstAsSent,
        );
        match kind {
            FlowKind::Queue => delivery_check::queue(flow, &published, &consumed, order),
            FlowKind::Transactions => {
                delivery_check::transactions(flow, &published, &consumed, order)
            }
            FlowKind::Partitions => {
                delivery_check::partitions(flow, &published, &consumed, &read("drained")?)
            }
        }
    }
}

/// Whether the records after this position have a confirm, a commit, a settlement or a stored offset.
fn has_answer(path: &Path, position: u64) -> bool {
    let mut text = String::new();
    let read = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(position))?;
        file.read_to_string(&mut text)
    });
    read.is_ok() && text.contains(['c', 'C', 'a', 'o'])
}
