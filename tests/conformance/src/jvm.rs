//! Starts Java programs cheaply.
//!
//! A scenario spends most of its processor time on loading the client's classes. So the first scenario with
//! a set of jars lists the classes that it loads, and the later ones map an archive of them (class data
//! sharing). The JVM loads other classes as usual.
//!
//! Scenarios do not share a JVM. That would save a third of a second for each one with JMS or AMQP, and RocketMQ's
//! clients keep their addresses, keys and TLS settings in static fields.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, OnceLock};

use crate::cache::CacheEntry;
use crate::toolchain::{JVM_OPTIONS, ScenarioNeed, captured, quiet};

/// The sets that many scenarios use. An archive costs as much as a few starts.
const ARCHIVED: [&str; 6] = [
    "amqp-5",
    "openwire-5.15",
    "openwire-5.18",
    "rocketmq-4.9",
    "rocketmq-5.3",
    "rocketmq-grpc",
];

/// Methods are compiled after ten times the usual calls. Most that a start makes warm are not called again.
const LATE_COMPILATION: [&str; 3] = [
    "-XX:Tier3InvocationThreshold=2000",
    "-XX:Tier3MinInvocationThreshold=1000",
    "-XX:Tier3CompileThreshold=15000",
];

/// The file in an entry of the cache.
const ARCHIVE: &str = "classes.jsa";

/// The command for a class below package `troika`. `dir` is the directory of its scenario.
pub fn command(class: &str, set: &'static str, dir: &Path) -> Result<Command, String> {
    let classes = ScenarioNeed::classes_for(set).installed()?;
    let jars = class_path(set)?;
    let mut java = java();
    let archive = entry(set, &jars).path().join(ARCHIVE);
    if archive.exists() {
        java.arg(format!("-XX:SharedArchiveFile={}", archive.display()));
    } else if ARCHIVED.contains(&set) && fs::File::create_new(list(set, dir)).is_ok() {
        java.arg(format!(
            "-XX:DumpLoadedClassList={}",
            list(set, dir).display()
        ));
    }
    if set == "rocketmq-4.4" {
        // Its Netty is older than Java's modules.
        java.arg("--add-opens=java.base/java.nio=ALL-UNNAMED");
    }
    // The RocketMQ client writes its log and broadcast offsets to the home directory.
    java.arg(format!("-Duser.home={}", dir.display()));
    // The class path must begin like that of the archive.
    java.args(["-cp", &format!("{jars}:{}", classes.display())]);
    java.arg(format!("troika.{class}"));
    Ok(java)
}

/// Archives the classes that the scenario in `dir` has listed. A failure only costs time, and is shown once.
pub fn archive_classes(dir: &Path) {
    static TRIED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    for set in ARCHIVED {
        if list(set, dir).exists()
            && TRIED.lock().is_ok_and(|mut tried| tried.insert(set))
            && let Err(reason) = archive(set, &list(set, dir))
        {
            println!("no archive of the classes of {set}: {reason}");
        }
    }
}

fn archive(set: &'static str, list: &Path) -> Result<PathBuf, String> {
    let jars = class_path(set)?;
    entry(set, &jars).fill(|into| {
        let mut java = java();
        java.args(["-Xshare:dump", "-cp", &jars]);
        java.arg(format!("-XX:SharedClassListFile={}", list.display()));
        quiet(java.arg(format!(
            "-XX:SharedArchiveFile={}",
            into.join(ARCHIVE).display()
        )))
    })
}

fn java() -> Command {
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS).args(LATE_COMPILATION);
    java.arg("-Xmx384m");
    java
}

fn list(set: &str, dir: &Path) -> PathBuf {
    dir.join(format!("classes-{set}"))
}

fn entry(set: &str, jars: &str) -> CacheEntry {
    static VERSION: OnceLock<Result<String, String>> = OnceLock::new();
    let version = VERSION.get_or_init(|| captured(java().arg("--version")));
    CacheEntry::foreign(&format!("classes-{set}"), (jars, version, JVM_OPTIONS))
}

/// The jars of a set, in a fixed order.
fn class_path(set: &'static str) -> Result<String, String> {
    let dir = ScenarioNeed::Jars(set).installed()?;
    let files = fs::read_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let mut jars: Vec<String> = files
        .flatten()
        .map(|file| file.path().display().to_string())
        .collect();
    jars.sort();
    Ok(jars.join(":"))
}
