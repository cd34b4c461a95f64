//! Shovels from and to the original ActiveMQ and RocketMQ, which are killed and paused. The program is that of the
//! scenario between two Troikas, and starts the servers itself.

use std::fs;
use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::program::ProgramLaunch;
use conformance::server::ServerPorts;
use conformance::toolchain;

use crate::differential::several_brokers::play;
use crate::peers::{install, paths};

const SET: &str = "compile";

/// The versions of ActiveMQ and RocketMQ, and that of RocketMQ's access control.
const ROUNDS: [(&str, &str, u8); 2] = [
    (install::ACTIVEMQ_DISTRIBUTION, "4.9.7", 1),
    ("6.3.1", "5.5.0", 2),
];

/// `only` chooses the rounds that have it in their name.
pub fn run(only: &str, troika: &Path) -> Result<(), String> {
    let pom = conformance::paths::crate_dir().join("rocketmq/pom.xml");
    for (activemq, rocketmq, acl) in ROUNDS {
        let name = format!("ends: ActiveMQ {activemq} and RocketMQ {rocketmq}");
        if !name.contains(only) {
            continue;
        }
        println!("{name}");
        for need in ProgramLanguage::Java.prerequisites(SET) {
            need.installed()?;
        }
        let jars = toolchain::jars(&pom, &format!("apache-{rocketmq}"))?;
        let arguments = vec![
            format!("troika={}", troika.display()),
            format!("apache={}", jars.display()),
            format!("acl={acl}"),
            activemq_argument(activemq)?,
            "silence=true".into(),
        ];
        let dir = std::env::temp_dir().join(format!("troika-ends-{}", std::process::id()));
        fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let result = play(ProgramLaunch {
            language: ProgramLanguage::Java,
            program: "ends.ForeignEnds",
            set: SET,
            arguments,
            ports: ServerPorts::free(),
            standby: None,
            network: None,
            run: "",
            dir: &dir,
        });
        let removed = fs::remove_dir_all(&dir);
        result.and(removed.map_err(|error| format!("{}: {error}", dir.display())))?;
    }
    Ok(())
}

fn activemq_argument(version: &str) -> Result<String, String> {
    if version == install::ACTIVEMQ_DISTRIBUTION {
        install::activemq_distribution()?;
        return Ok(format!(
            "activemq={}",
            paths::activemq_home(version).display()
        ));
    }
    install::activemq()?;
    let classes = paths::class_path(Some(&paths::classes()), install::ACTIVEMQ);
    Ok(format!("activemq_classes={classes}"))
}
