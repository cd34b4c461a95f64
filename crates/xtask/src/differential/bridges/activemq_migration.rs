//! `troika migrate` from the original ActiveMQ under load. The program starts both brokers itself.

use std::fs;
use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::program::ProgramLaunch;
use conformance::server::ServerPorts;

use crate::differential::several_brokers::play;
use crate::peers::{install, paths};

const SET: &str = "compile";

pub fn run(only: &str, troika: &Path) -> Result<(), String> {
    let version = install::ACTIVEMQ_DISTRIBUTION;
    let name = format!("migration from ActiveMQ {version}");
    if !name.contains(only) {
        return Ok(());
    }
    println!("{name}");
    for need in ProgramLanguage::Java.prerequisites(SET) {
        need.installed()?;
    }
    install::activemq_distribution()?;
    let dir = std::env::temp_dir().join(format!("troika-migration-{}", std::process::id()));
    let failed = |error| format!("{}: {error}", dir.display());
    fs::create_dir(&dir).map_err(failed)?;
    let result = play(ProgramLaunch {
        language: ProgramLanguage::Java,
        program: "ends.Migration",
        set: SET,
        arguments: vec![
            format!("troika={}", troika.display()),
            format!("activemq={}", paths::activemq_home(version).display()),
        ],
        ports: ServerPorts::free(),
        standby: None,
        network: None,
        run: "",
        dir: &dir,
    });
    result.and(fs::remove_dir_all(&dir).map_err(failed))
}
