//! `cargo xtask differential several-brokers`: two Troikas and a broker of Apache's serve one topic, and each is
//! killed in turn. The program starts the servers itself.

use std::fs;
use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::program::{ProgramEvent, ProgramLaunch};
use conformance::server::ServerPorts;

use crate::peers::brokers::rocketmq_compared::apache_jars;
use crate::peers::brokers::troika_binary;

const SET: &str = "rocketmq-5.3";

/// Apache's version, whose name server it is, and whether Apache's broker compresses its registration.
/// Brokers of 5.x do not say in the header that they compress.
const ROUNDS: [(&str, &str, bool); 4] = [
    ("5.5.0", "troika", false),
    ("4.9.7", "apache", false),
    ("4.9.7", "troika", true),
    ("5.5.0", "apache", false),
];

/// `only` chooses the rounds that have it in their name.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let troika = troika_binary(troika)?;
    for (version, names, is_compressed) in ROUNDS {
        let name = format!("RocketMQ {version}, name server of {names}");
        if name.contains(only) {
            println!("{name}");
            let arguments = vec![
                format!("names={names}"),
                format!("compressed={is_compressed}"),
            ];
            play_alone("rocketmq.SeveralBrokers", arguments, version, &troika)?;
        }
    }
    Ok(())
}

/// Runs a Java program that starts Troika and this version of Apache's servers itself.
pub(super) fn play_alone(
    program: &'static str,
    mut arguments: Vec<String>,
    version: &str,
    troika: &Path,
) -> Result<(), String> {
    for need in ProgramLanguage::Java.prerequisites(SET) {
        need.installed()?;
    }
    let troika = std::path::absolute(troika).map_err(|error| error.to_string())?;
    arguments.push(format!("troika={}", troika.display()));
    arguments.push(format!("apache={}", apache_jars(version)?.display()));
    let dir = std::env::temp_dir().join(format!("troika-brokers-{}", std::process::id()));
    fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let result = play(ProgramLaunch {
        language: ProgramLanguage::Java,
        program,
        set: SET,
        arguments,
        ports: ServerPorts::free(),
        standby: None,
        network: None,
        run: "",
        dir: &dir,
    });
    let removed = fs::remove_dir_all(&dir);
    result.and(removed.map_err(|error| format!("{}: {error}", dir.display())))
}

pub(super) fn play(launch: ProgramLaunch<'_>) -> Result<(), String> {
    let mut running = launch.start()?;
    loop {
        match running.next_event() {
            ProgramEvent::Line(line) if line.starts_with("ok ") => println!("  {line}"),
            ProgramEvent::Line(_) => {}
            ProgramEvent::Ended { passed: true } => return Ok(()),
            ProgramEvent::Ended { passed: false } => return Err(running.tail()),
        }
    }
}
