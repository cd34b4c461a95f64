//! The project's own commands: `cargo xtask quick`, `check`, `test`, `ci`, `bench`, `fuzz`, `soak` and others.
//!
//! `check` runs no tests: format, lints and tidy. `test` runs the Rust tests of the workspace beside a few
//! scenarios of crate `conformance` with real clients; a higher tier adds the other scenarios, and the checks of the
//! console's sources and of the packages. `ci` begins with `quick`, and adds the lints. Only a failure of `quick` ends
//! the run. Its last lines are the slowest tests, the times of its phases and the totals.
//! Nothing is skipped silently: root installs missing tools from Debian packages, and the run lists each
//! test that the machine cannot run, with the command that mends it. Such a test fails `ci`.
//! `bench` compares the speed with the original brokers, `differential` the answers. `dist` makes the
//! packages of a release. `hot-functions` updates a list for the linker. `soak` simulates a year of operation.
//! `release-check` runs all that CI leaves out.

mod apple;
mod bench;
mod console;
mod differential;
#[cfg(test)]
mod features;
#[cfg(test)]
mod figures;
mod fuzz;
mod hot_functions;
mod lint;
mod package;
mod peers;
mod release;
mod soak;
mod test;
mod tidy;

use std::path::PathBuf;
use std::process::{Command, ExitCode};

const USAGE: &str = "usage: cargo xtask quick|check|lint
       cargo xtask test|ci [--short|--ci|--all|--long] [--filter TEXT] [--io-threads 0|2|8|auto] [--jobs N]
                           [--resume FILE]
       cargo xtask test --failed
       cargo xtask hot-functions

quick   format, tidy, and the tests of the architecture, the manual and these commands
check   cargo fmt --check, clippy and cargo doc with warnings denied, tidy, lint
lint    the linters of the other languages
test    runs a tier of tests; each tier includes those before it
        --short        the default: unit tests, transcripts, regression seeds, and a few scenarios with real clients
        --ci           the other Rust tests, the scenarios, \"console build\", \"packages\" and \"containers\"
        --all          all client versions, the foreign Rust suites, \"cargo doc\", more seeds and rounds
        --long         a release build, hours of faults, thousands of simulated nodes, \"last release\",
                       \"instructions per message\", \"hot functions\" and \"cargo install\"
        --filter X     the tests of --all with X in their name; a whole name finds a test of any tier
        --io-threads   their number in all servers; by default, each test draws 0, 2 or 8
        --jobs N       scenarios side by side
        --resume F     leaves out what this file lists as passed, and adds to it
        --failed       repeats what has not passed in the last run
ci      quick, and then test --ci, clippy and lint side by side; a test that this machine cannot run fails it
hot-functions   lists the functions of a busy server, which are linked next to each other";

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let verdict = match words.split_first() {
        Some((&"check", [])) => check(),
        Some((&"lint", [])) => lint::run(),
        Some((&("test" | "ci"), ["--failed"])) => test::repeat_failed(),
        Some((&("test" | "ci"), _) | (&"quick", [])) => test::run(&words),
        Some((&"part", [name, troika])) => test::run_part(name, troika),
        Some((&"bench", rest)) => bench::run(rest),
        Some((&"fuzz", rest)) => fuzz::run(rest),
        Some((&"soak", rest)) => soak::run(rest),
        Some((&"differential", rest)) => differential::run(rest),
        Some((&"hot-functions", [])) => hot_functions::update(),
        Some((&"dist", rest)) => package::dist(rest),
        Some((&"release-check", rest)) => release::run(rest),
        Some((&"release-action", rest)) => release::run_action(rest),
        _ => Err(format!(
            "{USAGE}\n\n{}\n{}\n\n{}\n{}\n\n{}\n{}\n\n{}\n{}\n\n{}\n{}\n\n{}\n{}",
            bench::USAGE,
            bench::HELP,
            fuzz::USAGE,
            fuzz::HELP,
            soak::USAGE,
            soak::HELP,
            differential::USAGE,
            differential::HELP,
            package::USAGE,
            package::HELP,
            release::USAGE,
            release::HELP
        )),
    };
    match verdict {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            // A test run has printed its own summary.
            if !reason.is_empty() {
                eprintln!("{reason}");
            }
            ExitCode::FAILURE
        }
    }
}

/// The root of the checkout.
fn root() -> PathBuf {
    let crate_dir = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    crate_dir.parent().map_or(crate_dir.clone(), PathBuf::from)
}

fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// Downloads and tools. Several checkouts can share them.
fn cache() -> PathBuf {
    let chosen = std::env::var_os("TROIKA_TEST_CACHE").filter(|path| !path.is_empty());
    root().join(chosen.unwrap_or("target".into()))
}

const FORMAT: &[&str] = &["fmt", "--all", "--check"];
const CLIPPY: &[&str] = &[
    "clippy",
    "--quiet",
    "--workspace",
    "--all-targets",
    "--",
    "-D",
    "warnings",
];

fn check() -> Result<(), String> {
    cargo(FORMAT)?;
    cargo(CLIPPY)?;
    tidy()?;
    lint::run()?;
    lint::documentation()
}

fn tidy() -> Result<(), String> {
    let breaches = tidy::violations(&root())?;
    if breaches.is_empty() {
        println!("tidy: no violations");
        return Ok(());
    }
    Err(format!("tidy:\n{}", breaches.join("\n")))
}

fn cargo(words: &[&str]) -> Result<(), String> {
    let status = Command::new("cargo")
        .args(words)
        .current_dir(root())
        .status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("cargo {} ended with {status}", words.join(" "))),
        Err(error) => Err(format!("cargo: {error}")),
    }
}
