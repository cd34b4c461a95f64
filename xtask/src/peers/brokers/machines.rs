//! Several Troikas that share one load. Each has a small share of a core, and so stands for a machine.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};

use serde_json::json;

use super::{BrokerPorts, ComparedBroker, RunningBroker, cluster, guarded};
use crate::peers::cpu_share::CpuShare;
use crate::peers::usage::ProcessTree;

pub const CORE_PERCENT: u32 = 5;
/// Each master has so many of its topic.
const TOPIC_QUEUES: u32 = 4;

/// On drop, the processes are killed and their data deleted.
pub struct RunningMachines {
    pub brokers: Vec<RunningBroker>,
    /// The processes that have a share.
    pub tree: ProcessTree,
    _shares: Vec<CpuShare>,
}

impl RunningMachines {
    /// RocketMQ's masters with one topic. They are all in one of `brokers`, whose name server has no share.
    pub fn masters(count: usize, topic: &str, troika: &Path) -> Result<RunningMachines, String> {
        let mut all = RunningBroker::new(ComparedBroker::Troika, BrokerPorts::free())?;
        let name_server = all.ports.nameserver();
        let start = |all: &mut RunningBroker, script: &str, settings: &str, port: u16| {
            let mut command = guarded(troika);
            command.args([script, "-c"]).env("HOME", &all.dir);
            let settings = format!("listenPort={port}\nbindAddress=127.0.0.1\n{settings}");
            all.rocketmq_with_file(command, &format!("{script}-{port}"), &settings, port)
        };
        start(&mut all, "mqnamesrv", "", name_server)?;
        for number in 0..count {
            let ports = BrokerPorts::free();
            let settings = format!(
                "brokerClusterName=DefaultCluster\nbrokerName=broker-{number}\nbrokerId=0\nflushDiskType=SYNC_FLUSH\n\
                 brokerIP1=127.0.0.1\nhaListenPort={}\nnamesrvAddr=127.0.0.1:{name_server}\nstorePathRootDir={}\n",
                ports.remoting() + 1,
                all.dir.join(format!("store-{number}")).display(),
            );
            start(&mut all, "mqbroker", &settings, ports.remoting())?;
            all.create_topic_at(ports, topic, TOPIC_QUEUES)?;
        }
        let masters = Vec::from_iter(all.children[1..].iter().map(Child::id));
        all.tree = ProcessTree::new(masters.clone(), &all.dir);
        RunningMachines::limited(vec![all], masters)
    }

    /// Each has a network connector to all others.
    pub fn network(count: usize, troika: &Path) -> Result<RunningMachines, String> {
        let all = Vec::from_iter((0..count).map(|_| BrokerPorts::free()));
        let mut brokers = Vec::new();
        for (number, ports) in all.iter().enumerate() {
            let mut broker = RunningBroker::new(ComparedBroker::Troika, *ports)?;
            let mut settings = format!("[activemq]\nbroker_name = \"broker-{number}\"\n");
            for other in all.iter().filter(|other| other.base != ports.base) {
                settings += &format!(
                    "[[activemq.network_connectors]]\nname = \"to-{0}\"\nuri = \"static:(tcp://127.0.0.1:{0})\"\n\
                     user_name = \"admin\"\npassword = \"admin\"\n",
                    other.openwire()
                );
            }
            let file = broker.dir.join("troika.toml");
            fs::write(&file, settings).map_err(|error| format!("{}: {error}", file.display()))?;
            broker.troika(troika)?;
            brokers.push(broker);
        }
        let processes = Vec::from_iter(brokers.iter().map(RunningBroker::process_id));
        RunningMachines::limited(brokers, processes)
    }

    /// One broker for each queue, which has shovels from that queue of all others.
    pub fn shovels(queues: &[&str], troika: &Path) -> Result<RunningMachines, String> {
        let start = |_| RunningBroker::start(ComparedBroker::Troika, troika);
        let brokers: Vec<_> = queues.iter().map(start).collect::<Result<_, _>>()?;
        for (owner, queue) in brokers.iter().zip(queues) {
            let others = brokers.iter().map(|other| other.ports.amqp());
            for port in others.filter(|port| *port != owner.ports.amqp()) {
                let source = format!("amqp://guest:guest@127.0.0.1:{port}");
                let shovel = json!({"src-uri": source, "src-queue": queue, "dest-uri": "amqp://", "dest-queue": queue});
                let words = [
                    "set_parameter",
                    "shovel",
                    &format!("from-{port}"),
                    &shovel.to_string(),
                ];
                cluster::output(Command::new(owner.rabbitmqctl()).args(words))?;
            }
        }
        let processes = Vec::from_iter(brokers.iter().map(RunningBroker::process_id));
        RunningMachines::limited(brokers, processes)
    }

    fn limited(
        brokers: Vec<RunningBroker>,
        processes: Vec<u32>,
    ) -> Result<RunningMachines, String> {
        let limit = |process: &u32| CpuShare::limit(*process, CORE_PERCENT);
        Ok(RunningMachines {
            _shares: processes.iter().map(limit).collect::<Result<_, _>>()?,
            tree: ProcessTree::new(processes, &brokers[0].dir),
            brokers,
        })
    }
}
