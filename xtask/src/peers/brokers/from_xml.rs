//! ActiveMQ or Troika, started with a given `activemq.xml`. Both find the ports and the key store that the file
//! names in their environment.

use std::path::{Path, PathBuf};
use std::process::Command;

use conformance::server::ServerPorts;

use super::{BrokerPorts, ComparedBroker, RunningBroker, guarded, kill};
use crate::peers::{install, paths};

pub struct XmlBroker {
    running: RunningBroker,
    pub ports: ServerPorts,
    files: XmlBrokerFiles,
}

#[derive(Clone)]
pub struct XmlBrokerFiles {
    pub xml: PathBuf,
    pub key_store: PathBuf,
    pub troika: PathBuf,
}

impl XmlBroker {
    /// `broker` is Troika or ActiveMQ's distribution.
    pub fn start(broker: ComparedBroker, files: &XmlBrokerFiles) -> Result<XmlBroker, String> {
        let ports = ServerPorts::free();
        let mut started = XmlBroker {
            running: RunningBroker::new(broker, BrokerPorts { base: ports.amqp })?,
            ports,
            files: files.clone(),
        };
        started.launch()?;
        Ok(started)
    }

    /// It is deleted with the broker.
    pub fn dir(&self) -> &Path {
        &self.running.dir
    }

    /// The end of what the broker has printed, after a colon.
    pub fn output(&self) -> String {
        self.running.output()
    }

    pub fn kill_and_restart(&mut self) -> Result<(), String> {
        kill(&mut self.running.children, &self.running.dir);
        self.running.children.clear();
        self.launch()
    }

    fn launch(&mut self) -> Result<(), String> {
        let mut command = match self.running.broker == ComparedBroker::Troika {
            true => self.troika(),
            false => self.activemq(),
        };
        for (name, port) in [
            ("amqp", self.ports.amqp),
            ("openwire", self.ports.openwire),
            ("ssl", self.ports.openwires),
            ("stomp", self.ports.stomp),
            ("stomps", self.ports.stomps),
            ("ws", self.ports.stomp_ws),
            ("mqtt", self.ports.mqtt),
            ("auto", self.ports.auto),
        ] {
            command.env(format!("{name}.port"), port.to_string());
        }
        command.env("key.store", &self.files.key_store);
        self.running.spawn(command, "broker")?;
        self.running.wait_for(&[self.ports.openwire])
    }

    fn troika(&self) -> Command {
        let mut command = guarded(&self.files.troika);
        command.args(["serve", "--config"]).arg(&self.files.xml);
        command.arg("--data-dir").arg(self.dir().join("data"));
        for (flag, port) in [
            ("--amqp-port", self.ports.amqp),
            ("--nameserver-port", self.ports.nameserver),
            ("--remoting-port", self.ports.remoting),
            ("--remoting-vip-port", self.ports.remoting_vip),
            ("--management-port", self.ports.management),
            ("--metrics-port", self.ports.metrics),
            ("--activemq-api-port", self.ports.activemq_api),
        ] {
            command.args([flag, &port.to_string()]);
        }
        command
    }

    fn activemq(&self) -> Command {
        let home = paths::activemq_home(install::ACTIVEMQ_DISTRIBUTION);
        let xml = &self.files.xml;
        let mut command = guarded(Path::new("java"));
        for (name, path) in [
            ("activemq.home", &*home),
            ("activemq.base", self.dir()),
            ("activemq.conf", xml.parent().unwrap_or(xml)),
            ("activemq.data", &self.dir().join("data")),
            (
                "java.security.auth.login.config",
                &xml.with_file_name("login.config"),
            ),
        ] {
            command.arg(format!("-D{name}={}", path.display()));
        }
        command.args(conformance::toolchain::JVM_OPTIONS);
        command.args(["-Xmx512M", "-jar"]);
        command.arg(home.join("bin/activemq.jar")).arg("start");
        command.arg(format!("xbean:file:{}", xml.display()));
        command
    }
}
