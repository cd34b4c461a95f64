//! `cargo xtask test` builds what the chosen tests need, runs them, and adds up the results.
//!
//! ```text
//! harness ─┬─ server ──────────┬─ scenarios
//!          │                   ├─ build of the Rust tests ─┬─ Rust tests
//!          │                   │                           └─ format and lints (`ci` only)
//!          └─ foreign clients ─┴─ parts: console, packages, `cargo doc`
//! ```
//!
//! The [`Tier`] selects scenarios, parts and seeds. Scenarios mostly wait, so they start first. Compilers and lints
//! get the time that they leave.
//! All tests use the same unoptimized server. With `--long`, scenarios and packages use a release build.

mod container_trials;
mod failures;
mod options;
mod parts;
mod phases;
mod rust_tests;
mod selection;
mod slowest;

use std::path::PathBuf;
use std::sync::Mutex;
use std::thread;

use conformance::tier::Tier;
use conformance::toolchain::CANNOT_RUN;

use crate::{CLIPPY, FORMAT, target, tidy};
use failures::FailedScenarios;
use options::TestOptions;
use parts::TestPart;
use phases::PhasePriority::{Low, Normal};
use phases::{PhasePriority, TestPhase, TestPhases};
use rust_tests::{RustTests, RustTotals};
use slowest::TestTimes;

pub use options::TestScope;
pub use parts::run_part;

const RUST_TESTS: &str = "Rust tests";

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

pub fn run(words: &[&str], scope: TestScope) -> Result<(), String> {
    let options = TestOptions::parse(words, scope)?;
    tidy()?;
    let run = TestRun {
        options,
        phases: TestPhases::new(),
        rust: Mutex::default(),
        times: Mutex::default(),
        failures: Mutex::default(),
        scenario_totals: Mutex::default(),
    };
    let has_others = run.all_phases()?;
    run.finish(has_others)
}

impl TestRun<'_> {
    /// Returns whether anything but Rust tests was chosen.
    fn all_phases(&self) -> Result<bool, String> {
        let (options, phases) = (&self.options, &self.phases);
        let rust = RustTests::choose(options.filter, options.tier)?;
        let servers = phases.run("build the harness", Normal, |phase| self.servers(phase));
        let mut servers = servers.ok_or("no test has run")?;
        let has_scenarios = !servers.is_empty();
        let (last_parts, parts): (Vec<&TestPart>, _) = parts::all()
            .filter(|part| options.chooses(part))
            .partition(|part| part.runs_alone);
        if parts.iter().any(|part| part.needs_server) {
            servers.push("troika".into());
        }
        thread::scope(|threads| {
            let clients = threads.spawn(|| {
                if options.filter.is_none() {
                    let words = [&options.harness_words[..], &["--install"]].concat();
                    let install = |phase: &TestPhase| phase.show(harness(), &words);
                    phases.run("install foreign clients", Normal, install);
                }
            });
            let build = |phase: &TestPhase| self.build_servers(phase, &servers);
            if !servers.is_empty() && phases.run("build the server", Normal, build).is_none() {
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
        self.parts(&last_parts);
        Ok(has_scenarios || !parts.is_empty() || !last_parts.is_empty())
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
        let is_release =
            |package: &&String| self.options.tier == Tier::Long && *package == "troika";
        let (release, dev): (Vec<&String>, _) = packages.iter().partition(is_release);
        for (profile, packages) in [("--profile=release", release), ("--profile=dev", dev)] {
            let mut words = vec!["build", "--quiet", profile];
            words.extend(packages.iter().flat_map(|package| ["--package", package]));
            if !packages.is_empty() {
                phase.show("cargo", &words)?;
            }
        }
        Ok(())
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
        let programs = match rust.is_empty() || self.options.passed.contains(RUST_TESTS) {
            true => None,
            false => phases.run("build the Rust tests", priority, |phase| rust.build(phase)),
        };
        thread::scope(|threads| {
            if let Some(programs) = programs {
                let run = |phase: &TestPhase| rust.run(phase, programs, &self.rust);
                threads.spawn(|| self.run_once(RUST_TESTS, Normal, run));
            }
            if self.options.scope == TestScope::Everything {
                phases.run("format", Low, |phase| phase.show("cargo", FORMAT));
                phases.run("clippy", Low, |phase| phase.show("cargo", CLIPPY));
                let xtask = target().join("debug").join("xtask");
                phases.run("other lints", Low, |phase| phase.show(xtask, &["lint"]));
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
        if self.phases.run(name, priority, is_whole) == Some(true) && self.options.filter.is_none()
        {
            self.options.passed.add(name);
        }
    }

    /// Prints the summary. Its last lines are the totals.
    fn finish(self, has_others: bool) -> Result<(), String> {
        let rust = self.rust.into_inner().expect("no panic");
        let (failed, prevented) = (self.phases.failed(), self.phases.prevented());
        if let Some(text) = self.options.filter
            && failed.is_empty()
            && prevented.is_empty()
            && rust.passed == 0
            && !has_others
        {
            return Err(format!(
                "no test is named like \"{text}\"; a long test needs --long, or its whole name"
            ));
        }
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
        let failed = self.options.scope.failures(failed, &prevented);
        if !failed.is_empty() {
            println!("FAILED, see above: {}", failed.join(", "));
        }
        if let Some((passed, failed)) = self.scenario_totals.into_inner().expect("no panic") {
            println!("{passed} passed, {failed} failed");
        }
        println!("rust tests: {} passed, {} failed", rust.passed, rust.failed);
        failed.is_empty().then_some(()).ok_or_else(String::new)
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
