//! `cargo xtask differential amqp10`: runs the scenarios of AMQP 1.0 with RabbitMQ and with ActiveMQ, each in its
//! dialect, and compares the outcome of each step with that of Troika.

use std::fs;
use std::path::{Path, PathBuf};

use conformance::program::ProgramLaunch;
use conformance::scenarios::amqp10::{Amqp10Program, PROGRAMS};
use conformance::server::{ServerPorts, ServerUnderTest, TroikaProcess};
use conformance::toolchain;

use super::outcomes::{self, ComparedOriginal, StepOutcomes, StepTotals};
use crate::peers::brokers::from_xml::{XmlBroker, XmlBrokerFiles};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::{install, paths};

/// `only` chooses the programs, or the original, that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = troika_binary(troika)?;
    let mut verdicts = Vec::new();
    for (dialect, original) in [
        ("rabbitmq", outcomes::RABBITMQ_AMQP10),
        ("activemq", outcomes::ACTIVEMQ_AMQP10),
    ] {
        let programs = PROGRAMS.iter().filter(|it| it.originals.contains(&dialect));
        let programs = programs.filter(|it| dialect == only || it.name.contains(only));
        let programs = Vec::from_iter(programs);
        if programs.is_empty() {
            continue;
        }
        let comparison = DialectComparison {
            dialect,
            original,
            programs,
            troika: &troika,
            dir: paths::runs().join(format!("amqp10-{}", std::process::id())),
        };
        let verdict = comparison.run();
        let _ = fs::remove_dir_all(&comparison.dir);
        verdicts.push(verdict.map(|line| println!("{dialect}: {line}")));
    }
    if verdicts.is_empty() {
        return Err("no program or original has such a name".into());
    }
    let failures = Vec::from_iter(verdicts.into_iter().filter_map(Result::err));
    failures.is_empty().then_some(()).ok_or(failures.join("\n"))
}

struct DialectComparison<'a> {
    dialect: &'static str,
    original: ComparedOriginal,
    programs: Vec<&'a Amqp10Program>,
    troika: &'a Path,
    /// For the files of Troika and of the programs.
    dir: PathBuf,
}

impl DialectComparison<'_> {
    fn run(&self) -> Result<String, String> {
        let known = outcomes::known_differences(self.original)?;
        for program in &self.programs {
            toolchain::prepare(&program.language.prerequisites(program.set))?;
        }
        fs::create_dir_all(&self.dir).map_err(|error| format!("{:?}: {error}", self.dir))?;
        let theirs = match self.dialect {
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

    fn with_rabbitmq(&self) -> Result<Vec<StepOutcomes>, String> {
        let broker = RunningBroker::conda_rabbitmq(&install::conda_rabbitmq()?)?;
        println!("RabbitMQ {} and Troika", install::CONDA_RABBITMQ);
        self.play_all(ServerPorts {
            amqp: broker.ports.amqp(),
            ..ServerPorts::free()
        })
    }

    fn with_activemq(&self) -> Result<Vec<StepOutcomes>, String> {
        install::activemq_distribution()?;
        let files = XmlBrokerFiles {
            xml: conformance::paths::crate_dir().join("activemq/amqp10.xml"),
            key_store: PathBuf::new(),
            troika: self.troika.into(),
        };
        let broker = XmlBroker::start(ComparedBroker::ActiveMqDistribution, &files)?;
        println!("{} and Troika", ComparedBroker::ActiveMqDistribution.name());
        self.play_all(broker.ports)
    }

    fn play_all(&self, ports: ServerPorts) -> Result<Vec<StepOutcomes>, String> {
        self.programs
            .iter()
            .map(|it| self.play(it, ports))
            .collect()
    }

    fn play(&self, program: &Amqp10Program, ports: ServerPorts) -> Result<StepOutcomes, String> {
        let launch = ProgramLaunch {
            language: program.language,
            program: program.name,
            set: program.set,
            arguments: vec![format!("original={}", self.dialect)],
            ports,
            standby: None,
            network: None,
            run: "",
            dir: &self.dir,
        };
        StepOutcomes::of_program(&launch)
    }
}
