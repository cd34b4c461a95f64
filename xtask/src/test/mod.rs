//! `cargo xtask test` builds what the chosen tests need, runs them, and adds up the results.
//!
//! ```text
//! harness ─┬─ server ──────────┬─ scenarios
//!          │                   ├─ build of the Rust tests ─┬─ Rust tests
//!          │                   │                           └─ lints (`ci` only)
//!          └─ foreign clients ─┴─ parts: console, packages, `cargo doc`
//! ```
//!
//! In `ci`, the quick checks precede all this.
//! The [`Tier`] selects scenarios, parts and seeds. Scenarios mostly wait, so they start first. Compilers and lints
//! get the time that they leave.
//! All tests use the same unoptimized server. With `--long`, scenarios and packages use a release build.

mod backups;
mod container_trials;
mod failures;
mod last_release;
mod last_run;
mod options;
mod parts;
mod phases;
mod rust_tests;
mod rust_tiers;
mod seeds;
mod selection;
mod slowest;

use std::path::PathBuf;
use std::sync::Mutex;
use std::{env, thread};

use conformance::tier::Tier;
use conformance::toolchain::CANNOT_RUN;

use crate::{CLIPPY, FORMAT, target, tidy};
use failures::FailedScenarios;
use last_run::{LastRun, RunExtent};
use options::{TestOptions, TestScope};
use parts::TestPart;
use phases::PhasePriority::{Low, Normal};
use phases::{PhasePriority, TestPhase, TestPhases};
use rust_tests::{RustTests, RustTotals};
use slowest::TestTimes;

pub use parts::run_part;

const BUILD_SERVER: &str = "build the server";
/// Their tests check the architecture and the manual, and are built in seconds.
const QUICK_PACKAGES: [&str; 3] = ["xtask", "site", "conformance"];

/// One run, and its results so far.
struct TestRun<'a> {
    options: TestOptions<'a>,
    phases: TestPhases,
    rust: Mutex<RustTotals>,
    times: Mutex<TestTimes>,
    failures: Mutex<FailedScenarios>,
    /// The passed and the failed scenarios, once the harness has reported them.
    scenario_totals: Mutex<Option<(u32, u32)>>,
}

/// `words` begin with `quick`, `test` or `ci`.
pub fn run(words: &[&str]) -> Result<(), String> {
    let options = TestOptions::parse(&words[1..], TestScope::of(words[0]))?;
    let extent = if options.filter.is_some() || options.scope == TestScope::Quick {
        RunExtent::Narrow
    } else {
        RunExtent::Whole
    };
    run_recorded(&LastRun::begin(&target(), extent, words)?, words)
}

pub fn repeat_failed() -> Result<(), String> {
    let unfinished = LastRun::unfinished(&target());
    if unfinished.is_empty() {
        println!("no failed run is on record");
    }
    for (record, words) in unfinished {
        println!(
            "repeating what has not passed in `cargo xtask {}`",
            words.join(" ")
        );
        run_recorded(&record, &Vec::from_iter(words.iter().map(String::as_str)))?;
    }
    Ok(())
}

fn run_recorded(record: &LastRun, words: &[&str]) -> Result<(), String> {
    let passed = record.passed().display().to_string();
    // A later `--resume` replaces this one.
    let arguments = [&["--resume", &passed], &words[1..]].concat();
    let run = TestRun {
        options: TestOptions::parse(&arguments, TestScope::of(words[0]))?,
        phases: TestPhases::new(),
        rust: Mutex::default(),
        times: Mutex::default(),
        failures: Mutex::default(),
        scenario_totals: Mutex::default(),
    };
    tidy()?;
    if run.options.scope != TestScope::Tests {
        run.quick_checks()?;
    }
    if run.options.scope != TestScope::Quick && run.phases.failed().is_empty() {
        run.all_phases()?;
    }
    if run.failed().is_empty() {
        let has_run = !run.options.passed.names().is_empty() || !run.phases.prevented().is_empty();
        record.remove();
        if let Some(text) = run.options.filter.filter(|_| !has_run) {
            return Err(format!(
                "no test is named like \"{text}\"; a long test needs --long, or its whole name"
            ));
        }
    }
    run.finish()
}

impl TestRun<'_> {
    fn quick_checks(&self) -> Result<(), String> {
        let rust = RustTests::choose(&self.options, |package| QUICK_PACKAGES.contains(&package))?;
        thread::scope(|threads| {
            threads.spawn(|| {
                self.phases
                    .run("format", Normal, |phase| phase.show("cargo", FORMAT))
            });
            self.phases.run("quick tests", Normal, |phase| {
                rust.run(phase, rust.build(phase)?, &self.rust)
            });
        });
        Ok(())
    }

    fn all_phases(&self) -> Result<(), String> {
        let (options, phases) = (&self.options, &self.phases);
        let rust = RustTests::choose(options, |_| true)?;
        let servers = phases.run("build the harness", Normal, |phase| self.servers(phase));
        let mut servers = servers.ok_or("no test has run")?;
        let has_scenarios = !servers.is_empty();
        let (last_parts, parts): (Vec<&TestPart>, _) = parts::all()
            .filter(|part| options.chooses(part))
            .partition(|part| part.runs_alone);
        if parts
            .iter()
            .chain(&last_parts)
            .any(|part| part.needs_server)
        {
            servers.push("troika".into());
        }
        thread::scope(|threads| {
            let clients = threads.spawn(|| {
                if options.filter.is_none() && has_scenarios {
                    let words = [&options.harness_words[..], &["--install"]].concat();
                    let install = |phase: &TestPhase| phase.show(harness(), &words);
                    phases.run("install foreign clients", Normal, install);
                }
            });
            let build = |phase: &TestPhase| self.build_servers(phase, &servers);
            if !servers.is_empty() && phases.run(BUILD_SERVER, Normal, build).is_none() {
                return;
            }
            if has_scenarios {
                threads.spawn(|| phases.run("scenarios", Normal, |phase| self.scenarios(phase)));
            }
            threads.spawn(|| self.rust_tests_and_lints(&rust));
            // Parts install Debian packages, too, and only one program at a time can do so.
            clients.join().expect("no panic");
            self.parts(&parts);
        });
        if !phases.failed().contains(&BUILD_SERVER) {
            self.parts(&last_parts);
        }
        Ok(())
    }

    /// Builds the harness, and returns the packages with the servers that the chosen scenarios start.
    fn servers(&self, phase: &TestPhase) -> Result<Vec<String>, String> {
        phase.show("cargo", &["build", "--quiet", "--package=conformance"])?;
        let mut harness = phase.command(harness());
        harness.args(&self.options.harness_words).arg("--servers");
        let mut lines = Vec::new();
        match phase.read(&mut harness, |line| lines.push(line.to_owned())) {
            Ok(()) => Ok(lines),
            Err(reason) => Err(format!("{reason}\n{}", lines.join("\n"))),
        }
    }

    fn build_servers(&self, phase: &TestPhase, packages: &[String]) -> Result<(), String> {
        let mut words = vec!["build", "--quiet"];
        words.extend((self.options.tier == Tier::Long).then_some("--release"));
        words.extend(packages.iter().flat_map(|package| ["--package", package]));
        phase.show("cargo", &words)
    }

    /// Shows the output of the harness, except its totals.
    fn scenarios(&self, phase: &TestPhase) -> Result<(), String> {
        let mut harness = phase.command(harness());
        harness.args(&self.options.harness_words);
        harness.arg("--troika").arg(self.options.troika());
        phase.read(&mut harness, |line| {
            self.times.lock().expect("no panic").read_scenario(line);
            match read_totals(line) {
                None => {
                    self.failures.lock().expect("no panic").read(line);
                    println!("{line}");
                }
                totals => *self.scenario_totals.lock().expect("no panic") = totals,
            }
        })
    }

    fn rust_tests_and_lints(&self, rust: &RustTests) {
        let phases = &self.phases;
        // A scenario under load costs more CPU time the longer it takes, so the many of a higher tier have precedence.
        let priority = if self.options.tier == Tier::Short {
            Normal
        } else {
            Low
        };
        let build = || phases.run("build the Rust tests", priority, |phase| rust.build(phase));
        let programs = (!rust.is_empty()).then(build).flatten();
        thread::scope(|threads| {
            if let Some(programs) = programs {
                let run = |phase: &TestPhase| rust.run(phase, programs, &self.rust);
                threads.spawn(|| phases.run("Rust tests", Normal, run));
            }
            if self.options.scope == TestScope::Everything {
                self.run_once("clippy", Low, |phase| phase.show("cargo", clippy()));
                let xtask = target().join("debug").join("xtask");
                self.run_once("other lints", Low, |phase| phase.show(xtask, &["lint"]));
            }
        });
    }

    fn parts(&self, parts: &[&TestPart]) {
        let troika = self.options.troika();
        for part in parts {
            self.run_once(part.name, part.priority, |phase| part.start(phase, &troika));
        }
    }

    /// Runs a phase that a resumed run leaves out if it passes.
    fn run_once(
        &self,
        name: &'static str,
        priority: PhasePriority,
        work: impl FnOnce(&TestPhase) -> Result<(), String>,
    ) {
        let is_whole = |phase: &TestPhase| work(phase).map(|()| phase.is_whole());
        if !self.options.passed.names().contains(name)
            && self.phases.run(name, priority, is_whole) == Some(true)
        {
            self.options.passed.add(name);
        }
    }

    fn failed(&self) -> Vec<&'static str> {
        self.options
            .scope
            .failures(self.phases.failed(), &self.phases.prevented())
    }

    /// Prints the summary. Its last lines are the totals.
    fn finish(self) -> Result<(), String> {
        let (failed, prevented) = (self.failed(), self.phases.prevented());
        let rust = self.rust.into_inner().expect("no panic");
        let times = self.times.into_inner().expect("no panic");
        times.with(rust.times).print();
        self.phases.print();
        if !prevented.is_empty() {
            println!("not run, each with the reason and the command that mends it:");
            prevented
                .iter()
                .for_each(|test| println!("    {CANNOT_RUN}{test}"));
        }
        self.failures.into_inner().expect("no panic").print();
        if !rust.failed.is_empty() {
            println!("failed Rust tests:\n  {}", rust.failed.join("\n  "));
        }
        if !failed.is_empty() {
            println!("FAILED, see above: {}", failed.join(", "));
            println!("`cargo xtask test --failed` repeats only what has not passed");
        }
        if let Some((passed, failed)) = self.scenario_totals.into_inner().expect("no panic") {
            println!("{passed} passed, {failed} failed");
        }
        println!(
            "rust tests: {} passed, {} failed",
            rust.passed,
            rust.failed.len()
        );
        failed.is_empty().then_some(()).ok_or_else(String::new)
    }
}

/// The cargo command that lints the Rust code. In `.ci/run`, clippy is the compiler, so it only builds the programs
/// that no test has needed.
fn clippy() -> &'static [&'static str] {
    match env::var_os("RUSTC_WORKSPACE_WRAPPER") {
        Some(wrapper) if wrapper == "clippy-driver" => {
            &["build", "--quiet", "--workspace", "--bins", "--examples"]
        }
        _ => CLIPPY,
    }
}

/// Reads the last line of the harness: `3 passed, 0 failed`.
fn read_totals(line: &str) -> Option<(u32, u32)> {
    let (passed, failed) = line.strip_suffix(" failed")?.split_once(" passed, ")?;
    passed.parse().ok().zip(failed.parse().ok())
}

/// The program of crate `conformance`.
pub fn harness() -> PathBuf {
    target().join("debug").join("conformance")
}
