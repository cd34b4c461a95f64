//! `cargo xtask differential stream`: runs the scenarios of the stream protocol with RabbitMQ, and compares the outcome
//! of each step with that of Troika.

use std::fs;
use std::path::Path;

use conformance::program::ProgramLaunch;
use conformance::scenarios::stream::{PROGRAMS, StreamProgram};
use conformance::server::{ServerPorts, ServerUnderTest, TroikaProcess};
use conformance::toolchain;

use super::outcomes::{self, RABBITMQ_STREAM, StepOutcomes, StepTotals};
use crate::peers::brokers::{RunningBroker, troika_binary};
use crate::peers::{install, paths};

/// `only` chooses the programs that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let programs = Vec::from_iter(PROGRAMS.iter().filter(|it| it.name.contains(only)));
    let dir = paths::runs().join(format!("stream-{}", std::process::id()));
    fs::create_dir_all(&dir).map_err(|error| format!("{dir:?}: {error}"))?;
    let verdict = compare(&programs, &troika_binary(troika)?, &dir);
    let _ = fs::remove_dir_all(&dir);
    verdict.map(|line| println!("{line}"))
}

fn compare(programs: &[&StreamProgram], troika: &Path, dir: &Path) -> Result<String, String> {
    let known = outcomes::known_differences(RABBITMQ_STREAM)?;
    for program in programs {
        toolchain::prepare(&program.case(&[]).prerequisites())?;
    }
    install::rabbitmq()?;
    let rabbitmq = RunningBroker::managed_rabbitmq_with_streams()?;
    println!("{} and Troika", rabbitmq.broker.name());
    let their_ports = ServerPorts {
        amqp: rabbitmq.ports.amqp(),
        management: rabbitmq.ports.management(),
        stream: rabbitmq.ports.stream(),
        ..ServerPorts::free()
    };
    let troika = ServerUnderTest::Troika(TroikaProcess::fresh(troika, dir, Vec::new()).started()?);
    let mut totals = StepTotals::new(RABBITMQ_STREAM);
    for program in programs {
        let play = |ports| {
            StepOutcomes::of_program(&ProgramLaunch {
                language: program.language,
                program: program.name,
                set: program.set,
                arguments: vec!["original=rabbitmq".into()],
                ports,
                standby: None,
                network: None,
                run: "",
                dir,
            })
        };
        let (theirs, ours) = (play(their_ports)?, play(troika.ports())?);
        print!("{}", totals.compare(program.name, &theirs, &ours, &known));
    }
    totals.verdict()
}
