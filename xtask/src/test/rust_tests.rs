//! Builds the programs of Rust tests and runs them side by side, which `cargo test` does not.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::thread;

use conformance::tier::Tier;
use serde_json::Value;

use super::phases::{TestPhase, prevented_test};
use super::selection::CargoTarget;
use super::slowest::TestTimes;

/// What has to be built for the tests whose name contains a filter.
pub struct RustTests<'a> {
    filter: Option<&'a str>,
    tier: Tier,
    /// The arguments of each build.
    builds: Vec<Vec<String>>,
    /// Packages with examples in their documentation.
    documented: Vec<String>,
}

/// A built program of tests.
pub struct TestProgram {
    file: PathBuf,
    /// The folder of its package.
    home: PathBuf,
}

/// The results of all programs.
#[derive(Default)]
pub struct RustTotals {
    pub passed: u64,
    pub failed: u64,
    pub times: TestTimes,
}

impl<'a> RustTests<'a> {
    pub fn choose(filter: Option<&'a str>, tier: Tier) -> Result<RustTests<'a>, String> {
        let targets = CargoTarget::all()?;
        let documented = targets.iter().filter(|target| target.has_examples());
        let builds = match filter {
            None => vec![vec!["--workspace".into(), "--tests".into()]],
            Some(text) => {
                let mut packages: BTreeMap<&str, Vec<String>> = BTreeMap::new();
                for target in targets.iter().filter(|target| target.may_match(text)) {
                    let package = || vec![format!("--package={}", target.package)];
                    let arguments = packages.entry(&target.package).or_insert_with(package);
                    arguments.push(target.argument.clone());
                }
                packages.into_values().collect()
            }
        };
        Ok(RustTests {
            filter,
            tier,
            builds,
            documented: documented.map(|target| target.package.clone()).collect(),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.builds.is_empty() && self.documented.is_empty()
    }

    pub fn build(&self, phase: &TestPhase) -> Result<Vec<TestProgram>, String> {
        let mut programs = Vec::new();
        for arguments in &self.builds {
            let mut cargo = phase.command("cargo");
            cargo.args(["test", "--quiet", "--no-run"]).args(arguments);
            cargo.arg("--message-format=json-render-diagnostics");
            phase.read(&mut cargo, |line| match serde_json::from_str(line) {
                Ok(message @ Value::Object(_)) => programs.extend(TestProgram::new(&message)),
                _ => println!("{line}"),
            })?;
        }
        Ok(programs)
    }

    /// Runs as many programs at a time as there are cores. Large ones tend to be slow, and start first.
    pub fn run(
        &self,
        phase: &TestPhase,
        mut programs: Vec<TestProgram>,
        totals: &Mutex<RustTotals>,
    ) -> Result<(), String> {
        programs.sort_by_key(|program| fs::metadata(&program.file).map_or(0, |file| file.len()));
        let waiting = Mutex::new(programs);
        let next = || waiting.lock().expect("no panic").pop();
        let run = |command: &mut _| {
            let mut lines = Vec::new();
            let outcome = phase.read(command, |line| lines.push(line.to_owned()));
            totals.lock().expect("no panic").count(&lines, outcome);
        };
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().map_or(2, usize::from) {
                scope.spawn(|| {
                    while let Some(program) = next() {
                        let mut command = phase.command(&program.file);
                        // The runner reports the time of each test only with its unstable options.
                        command.args(["-Zunstable-options", "--report-time"]);
                        command.env("RUSTC_BOOTSTRAP", "1");
                        command.env("CARGO_MANIFEST_DIR", &program.home);
                        command.envs((self.tier >= Tier::All).then_some(("TROIKA_ALL_SEEDS", "1")));
                        run(command.args(self.filter).current_dir(&program.home));
                    }
                });
            }
        });
        for package in &self.documented {
            let mut cargo = phase.command("cargo");
            cargo.args(["test", "--quiet", "--doc", "--package", package, "--"]);
            run(cargo.args(self.filter));
        }
        match totals.lock().expect("no panic").failed {
            0 => Ok(()),
            failed => Err(format!("{failed} failed")),
        }
    }
}

impl TestProgram {
    /// From cargo's message about something that it has built.
    fn new(message: &Value) -> Option<TestProgram> {
        let program = TestProgram {
            file: message["executable"].as_str()?.into(),
            home: Path::new(message["manifest_path"].as_str()?)
                .parent()?
                .into(),
        };
        (message["profile"]["test"] == true).then_some(program)
    }
}

impl RustTotals {
    /// Counts the output of one program. If it has failed, shows all lines but those of passed tests.
    fn count(&mut self, lines: &[String], outcome: Result<(), String>) {
        let results = lines
            .iter()
            .filter_map(|line| line.strip_prefix("test result:"));
        let sum = |word| {
            results
                .clone()
                .map(|result| count(result, word))
                .sum::<u64>()
        };
        // The runner takes a test that cannot run for passed.
        let prevented = lines.iter().filter_map(|line| prevented_test(line));
        let names = prevented.map(|test| test.split(": ").next());
        self.passed += sum("passed").saturating_sub(BTreeSet::from_iter(names).len() as u64);
        let others = lines.iter().filter(|line| !self.times.read_rust(line));
        let others: Vec<&str> = others.map(String::as_str).collect();
        if let Err(reason) = outcome {
            // A program that has crashed prints no result.
            self.failed += sum("failed").max(1);
            println!("{}\n{reason}", others.join("\n"));
        }
    }
}

/// The number before `word` in `ok. 3 passed; 0 failed; …`.
fn count(result: &str, word: &str) -> u64 {
    result
        .split([';', '.'])
        .filter_map(|part| part.trim().strip_suffix(word))
        .find_map(|number| number.trim().parse().ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::RustTotals;

    #[test]
    fn totals_are_read_from_the_runner() {
        let mut totals = RustTotals::default();
        let line = "test result: FAILED. 12 passed; 3 failed; 0 ignored; 0 filtered out; finished in 0.09s";
        totals.count(&[line.into()], Err("status 101".into()));
        totals.count(&["test result: ok. 5 passed; 0 failed".into()], Ok(()));
        assert_eq!((totals.passed, totals.failed), (17, 3));
    }

    #[test]
    fn a_test_that_cannot_run_has_not_passed() {
        let mut totals = RustTotals::default();
        let lines = [
            "CANNOT RUN disk::fills: no mounts; permit them",
            "CANNOT RUN disk::fills: no tool; install it",
            "test result: ok. 5 passed; 0 failed",
        ];
        totals.count(&lines.map(String::from), Ok(()));
        assert_eq!((totals.passed, totals.failed), (4, 0));
    }

    #[test]
    fn a_crash_is_a_failure() {
        let mut totals = RustTotals::default();
        totals.count(&["running 9 tests".into()], Err("SIGABRT".into()));
        assert_eq!((totals.passed, totals.failed), (0, 1));
    }
}
