//! The brokers whose stream protocol is measured, each at [`BrokerPorts::stream`].

use std::path::Path;

use super::cluster::RunningCluster;
use super::{BrokerPorts, ComparedBroker, RunningBroker};
use crate::peers::usage::ProcessTree;

const PLUGINS: [&str; 1] = ["rabbitmq_stream"];

fn flags(ports: BrokerPorts) -> Vec<String> {
    vec![format!("--stream-port={}", ports.stream())]
}

impl RunningBroker {
    /// Troika, which then serves MQTT, too, or RabbitMQ.
    pub fn with_streams(broker: ComparedBroker, troika: &Path) -> Result<RunningBroker, String> {
        let ports = BrokerPorts::free();
        let mut running = RunningBroker::new(broker, ports)?;
        if broker == ComparedBroker::Troika {
            running.flags = flags(ports);
            running.flags.push(format!("--mqtt-port={}", ports.mqtt()));
            running.troika(troika)?;
        } else {
            running.rabbitmq(&PLUGINS)?;
        }
        running.wait_for(&[ports.stream()])?;
        let roots = running.children.iter().map(|child| child.id()).collect();
        running.tree = ProcessTree::new(roots, &running.dir);
        Ok(running)
    }

    /// With its HTTP API, too.
    pub fn managed_rabbitmq_with_streams() -> Result<RunningBroker, String> {
        let mut running = RunningBroker::new(ComparedBroker::RabbitMq, BrokerPorts::free())?;
        running.rabbitmq(&[PLUGINS[0], "rabbitmq_management"])?;
        running.wait_for(&[running.ports.stream(), running.ports.management()])?;
        Ok(running)
    }
}

impl RunningCluster {
    /// With the node to which clients connect.
    pub fn with_streams(
        broker: ComparedBroker,
        troika: &Path,
    ) -> Result<(RunningCluster, usize), String> {
        let mut cluster = RunningCluster::start_with(broker, troika, &PLUGINS, flags)?;
        let leader = cluster.first_leader()?;
        let node = &mut cluster.nodes[leader];
        node.wait_for(&[node.ports.stream()])?;
        Ok((cluster, leader))
    }
}
