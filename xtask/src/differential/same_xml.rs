//! `cargo xtask differential activemq-xml`: starts ActiveMQ and Troika with the same file, runs the same programs
//! with both, and compares the outcome of each step.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use conformance::case::ProgramLanguage;
use conformance::program::{ProgramEvent, ProgramLaunch};
use conformance::scenarios::compared::{ComparedProgram, GROUPS, JARS};
use conformance::toolchain::{self, ScenarioNeed, system};

use super::outcomes::{self, StepOutcomes, StepTotals};
use crate::peers::brokers::from_xml::{XmlBroker, XmlBrokerFiles};
use crate::peers::brokers::{ComparedBroker, troika_binary};
use crate::peers::{install, paths};

/// `only` chooses the programs that have it in their name, or in that of their file.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let known = outcomes::known_differences(outcomes::ACTIVEMQ)?;
    install::activemq_distribution()?;
    let (troika, key_store) = (troika_binary(troika)?, key_store()?);
    let mut totals = StepTotals::new(outcomes::ACTIVEMQ);
    for group in GROUPS {
        let mut programs = group.programs.to_vec();
        programs.retain(|(_, name, _)| group.xml.contains(only) || name.contains(only));
        if programs.is_empty() {
            continue;
        }
        programs.iter().try_for_each(install_clients)?;
        let files = XmlBrokerFiles {
            xml: conformance::paths::crate_dir().join(group.xml),
            key_store: key_store.clone(),
            troika: troika.clone(),
        };
        println!("{}", group.xml);
        // A broker ends with the thread that has started it.
        let (theirs, ours) = thread::scope(|scope| {
            let theirs =
                scope.spawn(|| play_all(ComparedBroker::ActiveMqDistribution, &files, &programs));
            let ours = play_all(ComparedBroker::Troika, &files, &programs);
            (theirs.join().expect("it does not panic"), ours)
        });
        for ((_, name, _), both) in programs.iter().zip(theirs?.into_iter().zip(ours?)) {
            print!("{}", totals.compare(name, &both.0, &both.1, &known));
        }
    }
    let _ = fs::remove_file(key_store);
    totals.verdict().map(|line| println!("{line}"))
}

fn install_clients((language, ..): &ComparedProgram) -> Result<(), String> {
    let mut needs = language.prerequisites(JARS);
    if let ProgramLanguage::Ruby = language {
        needs.push(ScenarioNeed::Tool(system::RUBY_STOMP));
    }
    needs.iter().try_for_each(|need| need.installed().map(drop))
}

/// A new one in Java's own format, with a certificate for the loopback address. Clients trust the same file.
fn key_store() -> Result<PathBuf, String> {
    let path = paths::runs().join(format!("broker-{}.ks", std::process::id()));
    fs::create_dir_all(paths::runs()).map_err(|error| error.to_string())?;
    let _ = fs::remove_file(&path);
    let options = "-genkeypair -keyalg RSA -dname CN=localhost -ext san=ip:127.0.0.1 -storetype JKS \
                   -storepass password -keypass password -keystore";
    toolchain::quiet(Command::new("keytool").args(options.split(' ')).arg(&path))?;
    Ok(path)
}

fn play_all(
    kind: ComparedBroker,
    files: &XmlBrokerFiles,
    programs: &[ComparedProgram],
) -> Result<Vec<StepOutcomes>, String> {
    let mut broker = XmlBroker::start(kind, files)?;
    let play = |program| play(&mut broker, program, &files.key_store);
    programs.iter().map(play).collect()
}

fn play(
    broker: &mut XmlBroker,
    &(language, program, arguments): &ComparedProgram,
    key_store: &Path,
) -> Result<StepOutcomes, String> {
    let mut arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
    arguments.push(format!("key_store={}", key_store.display()));
    let launch = ProgramLaunch {
        language,
        program,
        set: JARS,
        arguments,
        ports: broker.ports,
        standby: None,
        network: None,
        run: "",
        dir: broker.dir(),
    };
    let mut running = launch.start()?;
    let mut outcomes = StepOutcomes::default();
    loop {
        match running.next_event() {
            ProgramEvent::Line(line) if line == "KILL ME" => {
                broker.kill_and_restart()?;
                running.send_line("RESTARTED");
            }
            ProgramEvent::Line(line) => outcomes.read(&line),
            ProgramEvent::Ended { passed } => {
                let failure = || format!("{}\nthe broker said{}", running.tail(), broker.output());
                outcomes.failure = (!passed).then(failure);
                return Ok(outcomes);
            }
        }
    }
}
