//! RocketMQ's `2m-2s-sync` on this machine: two name servers, and two masters with a slave each.
//!
//! Troika and Apache's broker get the same files. They are those of the guides, but Apache's version 5 waits for a
//! slave only with `inSyncReplicas=2`.

use std::path::Path;
use std::process::Child;

use super::rocketmq::{BROKER, BROKER_MEMORY, NAME_SERVER};
use super::{BrokerPorts, ComparedBroker, RunningBroker, guarded};
use crate::peers::usage::ProcessTree;

const NAMES: [&str; 2] = ["broker-a", "broker-b"];

/// On drop, the processes are killed and their data deleted.
pub struct RunningMasters {
    /// Has all six processes, and the ports of the first name server.
    pub all: RunningBroker,
    /// Each of a master and a name server.
    masters: [BrokerPorts; 2],
}

impl RunningMasters {
    /// Starts Troika or RocketMQ with empty stores, and waits until both slaves are in sync.
    pub fn start(broker: ComparedBroker, troika: &Path) -> Result<RunningMasters, String> {
        let masters = [(); 2].map(|()| BrokerPorts::free());
        let all = RunningBroker::new(broker, masters[0])?;
        let mut running = RunningMasters { all, masters };
        for port in masters.map(BrokerPorts::nameserver) {
            let settings = format!("listenPort={port}\nbindAddress=127.0.0.1\n");
            running.start_process(("mqnamesrv", &NAME_SERVER), &settings, port, troika)?;
        }
        let java = [&BROKER_MEMORY[..], &BROKER].concat();
        for (name, master) in NAMES.into_iter().zip(masters) {
            for (id, ports) in [(0, master), (1, BrokerPorts::free())] {
                let settings = running.broker_settings(name, id, ports.remoting());
                running.start_process(("mqbroker", &java), &settings, ports.remoting(), troika)?;
            }
        }
        let roots = running.all.children.iter().map(Child::id).collect();
        running.all.tree = ProcessTree::new(roots, &running.all.dir);
        running.wait_for_slaves()?;
        Ok(running)
    }

    fn broker_settings(&self, name: &str, id: u8, port: u16) -> String {
        let (role, flush) = match id {
            0 => ("SYNC_MASTER", "SYNC_FLUSH"),
            _ => ("SLAVE", "ASYNC_FLUSH"),
        };
        let name_servers = (self.masters).map(|ports| format!("127.0.0.1:{}", ports.nameserver()));
        format!(
            "brokerClusterName=DefaultCluster\nbrokerName={name}\nbrokerId={id}\nbrokerRole={role}\n\
             flushDiskType={flush}\ntotalReplicas=2\ninSyncReplicas=2\n\
             brokerIP1=127.0.0.1\nbrokerIP2=127.0.0.1\nbindAddress=127.0.0.1\n\
             listenPort={port}\nhaListenPort={}\nnamesrvAddr={}\nstorePathRootDir={}\n\
             mappedFileSizeCommitLog=134217728\n",
            port + 1,
            name_servers.join(";"),
            self.all.dir.join(format!("store-{port}")).display(),
        )
    }

    /// `script` is Troika's command, and `java` are the words for Apache's.
    fn start_process(
        &mut self,
        (script, java): (&str, &[&str]),
        settings: &str,
        port: u16,
        troika: &Path,
    ) -> Result<(), String> {
        let (all, name) = (&mut self.all, format!("{script}-{port}"));
        if all.broker != ComparedBroker::Troika {
            return all.rocketmq_process(&name, java, settings, port);
        }
        let mut command = guarded(troika);
        command.args([script, "-c"]).env("HOME", &all.dir);
        all.rocketmq_with_file(command, &name, settings, port)
    }

    pub fn wait_for_slaves(&self) -> Result<(), String> {
        (self.masters.iter()).try_for_each(|master| self.all.wait_for_slave(*master))
    }

    /// Gives each master four queues of its topic. The two may be the same.
    pub fn create_topics(&self, topics: [&str; 2]) -> Result<(), String> {
        let mut places = self.masters.into_iter().zip(topics);
        places.try_for_each(|(master, topic)| self.all.create_topic_at(master, topic, 4))
    }
}
