//! `cargo xtask test` builds what the chosen tests need, runs them, and adds up the results.
//!
//! ```text
//! harness ─┬─ server ──────────┬─ scenarios
//!          │                   ├─ build of the Rust tests ─┬─ Rust tests
//!          │                   │                           └─ format and lints (`ci` only)
//!          └─ foreign clients ─┴─ parts: console, packages
//! ```
//!
//! Scenarios mostly wait, so they start first, and compilers get the time that they leave. All tests use
//! the same unoptimized server. With `--long`, scenarios and packages use a release build.

mod parts;
mod phases;
mod rust_tests;
mod selection;
mod slowest;

use std::path::PathBuf;
use std::sync::Mutex;
use std::thread;

use crate::{CLIPPY, FORMAT, USAGE, target, tidy};
use parts::TestPart;
use phases::PhasePriority::{Idle, Low, Normal};
use phases::{TestPhase, TestPhases};
use rust_tests::{RustTests, RustTotals};
use slowest::TestTimes;

pub use parts::run_part;

/// What a run includes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TestScope {
    Tests,
    /// Format and lints, too.
    Everything,
}

struct TestOptions<'a> {
    filter: Option<&'a str>,
    is_long: bool,
    /// The arguments for the harness.
    scenario_words: &'a [&'a str],
}

impl<'a> TestOptions<'a> {
    fn parse(words: &'a [&'a str]) -> Result<TestOptions<'a>, String> {
        let mut options = TestOptions {
            filter: None,
            is_long: false,
            scenario_words: words,
        };
        let mut rest = words.iter().copied();
        while let Some(word) = rest.next() {
            let mut value = || rest.next().ok_or(format!("{word} needs a value\n{USAGE}"));
            match word {
                "--long" => options.is_long = true,
                "--filter" => options.filter = Some(value()?),
                "--jobs" => _ = value()?,
                other => return Err(format!("unknown argument \"{other}\"\n{USAGE}")),
            }
        }
        Ok(options)
    }

    fn chooses(&self, name: &str) -> bool {
        self.filter.is_none_or(|text| name.contains(text))
    }

    /// The server of scenarios and packages.
    fn troika(&self) -> PathBuf {
        let profile = if self.is_long { "release" } else { "debug" };
        target().join(profile).join("troika")
    }
}

/// One run, and its results so far.
struct TestRun<'a> {
    options: TestOptions<'a>,
    phases: TestPhases,
    rust: Mutex<RustTotals>,
    times: Mutex<TestTimes>,
    /// The last line of the harness.
    scenario_totals: Mutex<Option<String>>,
}

pub fn run(words: &[&str], scope: TestScope) -> Result<(), String> {
    let options = TestOptions::parse(words)?;
    tidy()?;
    let run = TestRun {
        options,
        phases: TestPhases::new(),
        rust: Mutex::default(),
        times: Mutex::default(),
        scenario_totals: Mutex::default(),
    };
    let has_others = run.all_phases(scope)?;
    run.finish(has_others)
}

impl TestRun<'_> {
    /// Returns whether anything but Rust tests was chosen.
    fn all_phases(&self, scope: TestScope) -> Result<bool, String> {
        let (options, phases) = (&self.options, &self.phases);
        let rust = RustTests::choose(options.filter)?;
        let servers = phases.run("build the harness", Normal, |phase| self.servers(phase));
        let mut servers = servers.ok_or("no test has run")?;
        let has_scenarios = !servers.is_empty();
        let (last_parts, parts): (Vec<&TestPart>, _) = parts::ALL
            .iter()
            .filter(|part| options.chooses(part.name) && (options.is_long || !part.is_long))
            .partition(|part| part.runs_alone);
        if parts.iter().any(|part| part.needs_server) {
            servers.push("troika".into());
        }
        thread::scope(|threads| {
            let clients = threads.spawn(|| {
                if options.filter.is_none() {
                    let install = |phase: &TestPhase| phase.show(harness(), &["--install"]);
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
            threads.spawn(|| self.rust_tests_and_lints(&rust, scope));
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
        harness.args(self.options.scenario_words).arg("--servers");
        let mut lines = Vec::new();
        match phase.read(&mut harness, |line| lines.push(line.to_owned())) {
            Ok(()) => Ok(lines),
            Err(reason) => Err(format!("{reason}\n{}", lines.join("\n"))),
        }
    }

    fn build_servers(&self, phase: &TestPhase, packages: &[String]) -> Result<(), String> {
        let is_release = |package: &&String| self.options.is_long && *package == "troika";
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
        harness.args(self.options.scenario_words);
        harness.arg("--troika").arg(self.options.troika());
        phase.read(&mut harness, |line| {
            self.times.lock().expect("no panic").read_scenario(line);
            match line.split(' ').collect::<Vec<_>>()[..] {
                [number, "passed,", _, "failed"] if number.parse::<u32>().is_ok() => {
                    *self.scenario_totals.lock().expect("no panic") = Some(line.to_owned());
                }
                _ => println!("{line}"),
            }
        })
    }

    fn rust_tests_and_lints(&self, rust: &RustTests, scope: TestScope) {
        let phases = &self.phases;
        let programs = match rust.is_empty() {
            true => None,
            false => phases.run("build the Rust tests", Low, |phase| rust.build(phase)),
        };
        thread::scope(|threads| {
            if let Some(programs) = programs {
                let run = |phase: &TestPhase| rust.run(phase, programs, &self.rust);
                threads.spawn(|| phases.run("Rust tests", Normal, run));
            }
            if scope == TestScope::Everything {
                phases.run("format", Idle, |phase| phase.show("cargo", FORMAT));
                phases.run("clippy", Idle, |phase| phase.show("cargo", CLIPPY));
                let xtask = target().join("debug").join("xtask");
                phases.run("other lints", Idle, |phase| phase.show(xtask, &["lint"]));
            }
        });
    }

    fn parts(&self, parts: &[&TestPart]) {
        let troika = self.options.troika();
        for part in parts {
            self.phases
                .run(part.name, part.priority, |phase| part.start(phase, &troika));
        }
    }

    /// Prints the summary. Its last lines are the totals.
    fn finish(self, has_others: bool) -> Result<(), String> {
        let rust = self.rust.into_inner().expect("no panic");
        let failed = self.phases.failed();
        if let Some(text) = self.options.filter
            && failed.is_empty()
            && rust.passed == 0
            && !has_others
        {
            return Err(format!("no test is named like \"{text}\""));
        }
        let times = self.times.into_inner().expect("no panic");
        times.with(rust.times).print();
        self.phases.print();
        if !failed.is_empty() {
            println!("FAILED, see above: {}", failed.join(", "));
        }
        if let Some(totals) = self.scenario_totals.into_inner().expect("no panic") {
            println!("{totals}");
        }
        println!("rust tests: {} passed, {} failed", rust.passed, rust.failed);
        failed.is_empty().then_some(()).ok_or_else(String::new)
    }
}

/// The program of crate `conformance`.
pub fn harness() -> PathBuf {
    target().join("debug").join("conformance")
}
