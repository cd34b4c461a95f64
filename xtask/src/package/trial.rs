//! Installs the packages and uses the servers, as an administrator would.
//!
//! Each package is installed in a system of its own: systemd starts from a copy of this machine's
//! files that exists only in memory, so that the unit runs with all its restrictions. The container has
//! a read-only root and no network. The scripts' time limits are a quarter of an hour, for steps that take
//! seconds: they only end a hang. `xtask/tests/containers` has the trials of the image with networks.
//!
//! An emulator runs the packages for another processor. Caveat: it needs more memory than the server, and
//! it must generate code, so the memory is not measured, and the unit's restriction against that is lifted.
//! The start without systemd is not tried there.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use conformance::stall::{STALL_LIMIT, StallClock};

use super::debian::DebianCompression;
use super::image::podman;
use super::static_binary::Processor;
use super::{debian, files, image, red_hat, run, work};
use crate::peers::install;
use crate::test::harness;
use crate::{cargo, root};

/// Starts the system. Its parts are mounted for this script and its children only.
const BOOT: &str = include_str!("trial/boot.sh");
/// These run in the system: one for each package, and a part of both.
const DEBIAN: &str = include_str!("trial/administrator.sh");
const RED_HAT: &str = include_str!("trial/red_hat.sh");
const TOOLS: &str = include_str!("trial/tools.sh");
const SERVICE: &str = include_str!("trial/trial.service");

/// Messages from clients of each protocol to RocketMQ's, and from those to the others.
const SCENARIOS: &str = "matrix rocketmq-topic";

pub fn check_debian(binary: &Path) -> Result<(), String> {
    install::containers()?;
    debian_package(binary, Processor::native()?)?;
    println!("the Debian package works");
    Ok(())
}

/// The second release is for the upgrade.
pub fn check_rpm(binary: &Path) -> Result<(), String> {
    install::containers()?;
    install::rpm()?;
    let (processor, packages) = (Processor::native()?, packages_folder()?);
    let package = red_hat::package(binary, processor.name, 1, &packages)?;
    red_hat::package(binary, processor.name, 2, &packages)?;
    let guide = guide_commands("rpm")?.replace("x86_64", processor.name);
    boot(&package, processor, RED_HAT, &guide)?;
    println!("the RPM works");
    Ok(())
}

/// Uses the archive of the image, and the packages of this binary. The RPM for another processor is not tried.
pub fn run_with(binary: &Path, image: &Path, processor: &Processor) -> Result<(), String> {
    container(image, processor)?;
    debian_package(binary, processor)?;
    let Some(emulator) = processor.emulator() else {
        println!("the container image and the Debian package work");
        return check_rpm(binary);
    };
    println!(
        "the container image and the Debian package work, run by {emulator}; the memory was not measured"
    );
    Ok(())
}

/// Real clients of all protocols send messages through this binary.
pub fn send_messages(binary: &Path, processor: &Processor) -> Result<(), String> {
    let mut program = binary.to_owned();
    if let Some(emulator) = processor.emulator() {
        program = work().join("trial").join("troika");
        let script = format!("#!/bin/sh\nexec {emulator} {} \"$@\"\n", binary.display());
        files::written(&program, &script, 0o755)?;
    }
    cargo(&["build", "--quiet", "--package", "conformance"])?;
    let mut scenarios = Command::new(harness());
    scenarios.args(["--filter", SCENARIOS, "--troika"]);
    print!("{}", run(scenarios.arg(&program))?);
    Ok(())
}

fn debian_package(binary: &Path, processor: &Processor) -> Result<(), String> {
    let package = debian::package(
        binary,
        processor.debian,
        DebianCompression::None,
        &packages_folder()?,
    )?;
    let guide = guide_commands("package")?.replace("amd64", processor.debian);
    boot(&package, processor, DEBIAN, &guide)
}

/// An empty folder, whose files the system gets.
fn packages_folder() -> Result<PathBuf, String> {
    let folder = work().join("trial/packages");
    let _ = fs::remove_dir_all(&folder);
    files::folder(&folder)?;
    Ok(folder)
}

/// Starts the system, in which the script `administrator` runs.
fn boot(
    package: &Path,
    processor: &Processor,
    administrator: &str,
    guide: &str,
) -> Result<(), String> {
    let folder = work().join("trial");
    for (name, text) in [
        ("boot.sh", BOOT),
        ("administrator.sh", administrator),
        ("guide.sh", guide),
        ("tools.sh", TOOLS),
        ("trial.service", SERVICE),
    ] {
        files::written(&folder.join(name), text, 0o644)?;
    }
    run(Command::new("unshare")
        .args(["--mount", "sh"])
        .arg(folder.join("boot.sh"))
        .arg(&folder)
        .arg(package)
        .arg(processor.debian)
        .args(processor.emulator()))
    .map(drop)
}

fn container(archive: &Path, processor: &Processor) -> Result<(), String> {
    let name = format!("troika-trial-{}", std::process::id());
    run(podman(&["load", "--input"]).arg(archive))?;
    run(&mut podman(&["tag", image::TAG, &name]))?;
    let outcome = use_container(&name, processor);
    // It may have ended already.
    let _ = run(&mut podman(&["rm", "--force", "--time", "10", &name]));
    run(&mut podman(&["rmi", "--force", &name, image::TAG]))?;
    outcome
}

/// The block of `docs/operate/deploy.md` with this word after its language.
fn guide_commands(kind: &str) -> Result<String, String> {
    let path = root().join("docs/operate/deploy.md");
    let failed = |reason: String| format!("{}: {reason}", path.display());
    let text = fs::read_to_string(&path).map_err(|error| failed(error.to_string()))?;
    let block = text.split_once(&format!("```sh {kind}\n"));
    let block = block.and_then(|(_, rest)| rest.split_once("```"));
    let (commands, _) = block.ok_or_else(|| failed(format!("no block \"sh {kind}\"")))?;
    Ok(commands.to_owned())
}

/// The program in the image.
const PROGRAM: &str = "/usr/bin/troika";

fn use_container(name: &str, processor: &Processor) -> Result<(), String> {
    // A machine may forbid the limits that podman sets by default.
    let limits = ["--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024"];
    let start = [&["run", "--read-only", "--network=none"][..], &limits].concat();
    // The image's own commands, with the emulator before them.
    let emulator = processor.emulator();
    let emulated = emulator.as_deref().map(|emulator| {
        [
            format!("--platform=linux/{}", processor.debian),
            format!("--volume={emulator}:{emulator}:ro"),
            format!("--entrypoint=[\"{emulator}\", \"{PROGRAM}\"]"),
            format!("--health-cmd=[\"{emulator}\", \"{PROGRAM}\", \"status\"]"),
        ]
    });
    let emulated = emulated.iter().flatten().map(String::as_str);
    let start: Vec<&str> = start.into_iter().chain(emulated).collect();
    // Another entry point discards the image's command.
    let command = emulator.as_deref().map(|_| "serve");
    let refused = run(podman(&start).args(["--rm", name]).args(command));
    let refused = refused.err().unwrap_or_default();
    if !refused.contains("nobody may log in from there") {
        return Err(format!(
            "without a user, the container must refuse to start: {refused}"
        ));
    }
    let user = ["--env=TROIKA_USER=ops", "--env=TROIKA_PASSWORD=secret"];
    let named = ["--detach", "--name", name, name];
    run(podman(&start).args(user).args(named).args(command))?;
    let mut clock = StallClock::new(STALL_LIMIT);
    while let Err(unhealthy) = run(&mut podman(&["healthcheck", "run", name])) {
        if clock.has_expired() {
            let log = run(&mut podman(&["logs", name]));
            return Err(format!("{unhealthy}\n{log:?}"));
        }
        thread::sleep(Duration::from_millis(100));
    }
    let program: Vec<&str> = emulator.as_deref().into_iter().chain([PROGRAM]).collect();
    let troika = |words: &[&str]| run(podman(&["exec", name]).args(&program).args(words));
    troika(&["queue", "declare", "orders"])?;
    troika(&["send", "queue://orders", "--body", "hello"])?;
    let users = troika(&["list", "users"])?;
    let shown = troika(&["queue", "peek", "orders"])?;
    match users.contains("ops") && shown.contains("hello") {
        true => Ok(()),
        false => Err(format!(
            "the container has other users or messages:\n{users}\n{shown}"
        )),
    }
}
