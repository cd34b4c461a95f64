//! `cargo xtask differential mqtt`: runs the scenarios of MQTT with Mosquitto, RabbitMQ and ActiveMQ, and compares the
//! outcome of each step with that of Troika.

use std::fs;
use std::path::{Path, PathBuf};

use conformance::program::ProgramLaunch;
use conformance::scenarios::mqtt::{MqttProgram, PROGRAMS};
use conformance::server::{ServerPorts, ServerUnderTest, TroikaProcess};
use conformance::toolchain;

use super::outcomes::{self, ComparedOriginal, StepOutcomes, StepTotals};
use crate::peers::brokers::from_xml::{XmlBroker, XmlBrokerFiles};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::{install, paths};

const RABBITMQ_PLUGINS: &str = "rabbitmq_mqtt,rabbitmq_web_mqtt,rabbitmq_stomp,rabbitmq_management";

/// `only` chooses the programs, or the original, that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = troika_binary(troika)?;
    let mut verdicts = Vec::new();
    for (name, original) in outcomes::MQTT_ORIGINALS {
        let programs = PROGRAMS.iter();
        let programs = Vec::from_iter(programs.filter(|it| name == only || it.name.contains(only)));
        if programs.is_empty() {
            continue;
        }
        let comparison = MqttComparison {
            name,
            original,
            programs,
            troika: &troika,
            dir: paths::runs().join(format!("mqtt-{}", std::process::id())),
        };
        let verdict = comparison.run();
        let _ = fs::remove_dir_all(&comparison.dir);
        verdicts.push(verdict.map(|line| println!("{name}: {line}")));
    }
    if verdicts.is_empty() {
        return Err("no program or original has such a name".into());
    }
    let failures = Vec::from_iter(verdicts.into_iter().filter_map(Result::err));
    failures.is_empty().then_some(()).ok_or(failures.join("\n"))
}

struct MqttComparison<'a> {
    /// The value of the programs' argument `original`.
    name: &'static str,
    original: ComparedOriginal,
    programs: Vec<&'a MqttProgram>,
    troika: &'a Path,
    /// For the files of Troika and of the programs.
    dir: PathBuf,
}

impl MqttComparison<'_> {
    fn run(&self) -> Result<String, String> {
        let known = outcomes::known_differences(self.original)?;
        for program in &self.programs {
            toolchain::prepare(&program.case().prerequisites())?;
        }
        fs::create_dir_all(&self.dir).map_err(|error| format!("{:?}: {error}", self.dir))?;
        let theirs = match self.name {
            "mosquitto" => self.with_mosquitto()?,
            "rabbitmq" => self.with_rabbitmq()?,
            _ => self.with_activemq()?,
        };
        let troika = TroikaProcess::fresh(self.troika, &self.dir, Vec::new()).started()?;
        let troika = ServerUnderTest::Troika(troika);
        let ours = self.play_all(troika.ports())?;
        let mut totals = StepTotals::new(self.original);
        for (program, (theirs, ours)) in self.programs.iter().zip(theirs.iter().zip(&ours)) {
            print!("{}", totals.compare(program.name, theirs, ours, &known));
        }
        totals.verdict()
    }

    fn with_mosquitto(&self) -> Result<Vec<StepOutcomes>, String> {
        let (prefix, ports) = (install::conda_mosquitto()?, ServerPorts::free());
        let _broker = RunningBroker::conda_mosquitto(&prefix, ports.mqtt, "")?;
        println!("Mosquitto {} and Troika", install::CONDA_MOSQUITTO);
        self.play_all(ports)
    }

    fn with_rabbitmq(&self) -> Result<Vec<StepOutcomes>, String> {
        let (prefix, ports) = (install::conda_rabbitmq()?, ServerPorts::free());
        let settings = format!(
            "mqtt.listeners.tcp.1 = 127.0.0.1:{}\nstomp.listeners.tcp.1 = 127.0.0.1:{}\n\
             web_mqtt.tcp.ip = 127.0.0.1\nweb_mqtt.tcp.port = {}\n\
             management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {}\n",
            ports.mqtt, ports.stomp, ports.web_mqtt, ports.management
        );
        // It opens the port of AMQP after those of its plugins.
        let broker = RunningBroker::conda_rabbitmq_with(&prefix, RABBITMQ_PLUGINS, &settings)?;
        println!("RabbitMQ {} and Troika", install::CONDA_RABBITMQ);
        self.play_all(ServerPorts {
            amqp: broker.ports.amqp(),
            ..ports
        })
    }

    fn with_activemq(&self) -> Result<Vec<StepOutcomes>, String> {
        install::activemq_distribution()?;
        let files = XmlBrokerFiles {
            xml: conformance::paths::crate_dir().join("activemq/mqtt.xml"),
            key_store: PathBuf::new(),
            troika: self.troika.into(),
        };
        let broker = XmlBroker::start(ComparedBroker::ActiveMqDistribution, &files)?;
        println!("{} and Troika", ComparedBroker::ActiveMqDistribution.name());
        self.play_all(ServerPorts {
            web_mqtt: broker.ports.stomp_ws,
            ..broker.ports
        })
    }

    fn play_all(&self, ports: ServerPorts) -> Result<Vec<StepOutcomes>, String> {
        let play = |program: &&MqttProgram| {
            let mut arguments = program.case().installed_arguments()?;
            arguments.push(format!("original={}", self.name));
            StepOutcomes::of_program(&ProgramLaunch {
                language: program.language,
                program: program.name,
                set: program.set(),
                arguments,
                ports,
                standby: None,
                network: None,
                run: "",
                dir: &self.dir,
            })
        };
        self.programs.iter().map(play).collect()
    }
}
