//! The brokers whose MQTT is measured, each at [`BrokerPorts::mqtt`].

use std::path::Path;

use super::{BrokerPorts, ComparedBroker, RunningBroker};
use crate::peers::install;
use crate::peers::usage::ProcessTree;

/// By default, Mosquitto has 20 messages in flight, drops those above 1,000 in a queue, and delays small packets.
const MOSQUITTO_SETTINGS: &str =
    "max_inflight_messages 1000\nmax_queued_messages 1000000\nset_tcp_nodelay true\nlog_type error";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MqttBroker {
    Mosquitto,
    RabbitMq,
    Troika,
}

impl MqttBroker {
    pub fn name(self) -> String {
        match self {
            MqttBroker::Mosquitto => format!("Mosquitto {}", install::CONDA_MOSQUITTO),
            MqttBroker::RabbitMq => ComparedBroker::RabbitMq.name(),
            MqttBroker::Troika => ComparedBroker::Troika.name(),
        }
    }

    /// Installs it if necessary, and starts it with an empty data directory.
    pub fn start(self, troika: &Path) -> Result<RunningBroker, String> {
        let ports = BrokerPorts::free();
        let running = match self {
            MqttBroker::Mosquitto => {
                let prefix = install::conda_mosquitto()?;
                let mut running =
                    RunningBroker::conda_mosquitto(&prefix, ports.mqtt(), MOSQUITTO_SETTINGS)?;
                running.ports = ports;
                running
            }
            MqttBroker::RabbitMq => {
                install::rabbitmq()?;
                let mut running = RunningBroker::new(ComparedBroker::RabbitMq, ports)?;
                running.rabbitmq(&["rabbitmq_mqtt"])?;
                running
            }
            MqttBroker::Troika => {
                let mut running = RunningBroker::new(ComparedBroker::Troika, ports)?;
                running.flags = vec!["--mqtt-port".into(), ports.mqtt().to_string()];
                running.troika(troika)?;
                running
            }
        };
        running.with_mqtt_ready()
    }
}

impl RunningBroker {
    /// Kills a Troika that serves MQTT, and starts it with the same data.
    pub fn restart_with_mqtt(mut self, troika: &Path) -> Result<RunningBroker, String> {
        for mut child in self.children.drain(..) {
            child
                .kill()
                .and_then(|()| child.wait())
                .map_err(|error| error.to_string())?;
        }
        self.troika(troika)?;
        self.with_mqtt_ready()
    }

    /// The RabbitMQ of conda-forge, which loads this file at its start. Of its `ports`, only MQTT's is valid.
    pub fn rabbitmq_for_fleet(definitions: &Path) -> Result<RunningBroker, String> {
        let ports = BrokerPorts::free();
        let settings = format!(
            "mqtt.listeners.tcp.1 = 127.0.0.1:{}\nmqtt.tcp_listen_options.backlog = 4096\nload_definitions = {}",
            ports.mqtt(),
            definitions.display()
        );
        let prefix = install::conda_rabbitmq()?;
        let mut running = RunningBroker::conda_rabbitmq_with(&prefix, "rabbitmq_mqtt", &settings)?;
        running.ports = ports;
        running.with_mqtt_ready()
    }

    fn with_mqtt_ready(mut self) -> Result<RunningBroker, String> {
        self.wait_for(&[self.ports.mqtt()])?;
        let roots = self.children.iter().map(|child| child.id()).collect();
        self.tree = ProcessTree::new(roots, &self.dir);
        Ok(self)
    }
}
