//! Builds the programs of Rust tests and runs them side by side, which `cargo test` does not.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::thread;

use conformance::admission::CaseAdmission;
use conformance::tier::Tier;
use serde_json::Value;

use super::options::TestOptions;
use super::phases::{TestPhase, prevented_test};
use super::rust_tiers;
use super::selection::CargoTarget;
use super::slowest::TestTimes;

/// The Rust tests that a run has chosen.
pub struct RustTests<'a> {
    options: &'a TestOptions<'a>,
    /// What has passed before: single tests, and whole programs in a tier.
    passed: BTreeSet<String>,
    targets: Vec<CargoTarget>,
}

/// A built program of tests.
pub struct TestProgram<'a> {
    target: &'a CargoTarget,
    file: PathBuf,
    /// The folder of its package.
    home: PathBuf,
    /// The chosen tests, each with its lowest tier.
    tests: Vec<(Tier, String)>,
}

/// The results of all programs.
#[derive(Default)]
pub struct RustTotals {
    pub passed: usize,
    /// Each with the arguments of `cargo test` that choose it.
    pub failed: Vec<String>,
    pub times: TestTimes,
}

impl<'a> RustTests<'a> {
    pub fn choose(
        options: &'a TestOptions<'a>,
        has_package: fn(&str) -> bool,
    ) -> Result<RustTests<'a>, String> {
        let (passed, mut targets) = (options.passed.names(), CargoTarget::all()?);
        targets.retain(|target| {
            has_package(&target.package)
                && rust_tiers::of_program(&target.name()) <= options.tier
                && !passed.contains(&whole_name(target, options.tier))
                && target.may_match(options.filter.unwrap_or_default())
        });
        Ok(RustTests {
            options,
            passed,
            targets,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    pub fn build(&self, phase: &TestPhase) -> Result<Vec<TestProgram<'_>>, String> {
        // Cargo applies each choice of targets to all packages, so each kind has a build.
        let mut builds: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for target in &self.targets {
            let kind = target.argument.split('=').next().unwrap_or_default();
            let arguments = [
                format!("--package={}", target.package),
                target.argument.clone(),
            ];
            builds.entry(kind).or_default().extend(arguments);
        }
        let mut programs = Vec::new();
        for arguments in builds.values() {
            let mut cargo = phase.command("cargo");
            cargo.args(["test", "--quiet", "--no-run"]).args(arguments);
            cargo.arg("--message-format=json-render-diagnostics");
            phase.read(&mut cargo, |line| match serde_json::from_str(line) {
                Ok(message @ Value::Object(_)) => {
                    programs.extend(TestProgram::new(&message, &self.targets))
                }
                _ => println!("{line}"),
            })?;
        }
        if programs.len() != self.targets.len() {
            return Err(format!(
                "cargo has built {} of {} programs",
                programs.len(),
                self.targets.len()
            ));
        }
        for program in &mut programs {
            program.tests = self.chosen_tests(phase, program)?;
        }
        Ok(programs)
    }

    fn chosen_tests(
        &self,
        phase: &TestPhase,
        program: &TestProgram,
    ) -> Result<Vec<(Tier, String)>, String> {
        let (name, mut listed) = (program.target.name(), Vec::new());
        phase.read(phase.command(&program.file).arg("--list"), |line| {
            listed.extend(line.strip_suffix(": test").map(str::to_owned));
        })?;
        let mut tests = rust_tiers::assign(&name, listed)?;
        tests.retain(|(tier, test)| {
            *tier <= self.options.tier
                && test.contains(self.options.filter.unwrap_or_default())
                && !self.passed.contains(&format!("{name} {test}"))
        });
        Ok(tests)
    }

    /// Runs as many programs at a time as there are cores, and only one on a busy machine. The tests of the short run
    /// start first. Large programs tend to be slow, and precede the others.
    pub fn run(
        &self,
        phase: &TestPhase,
        mut programs: Vec<TestProgram>,
        totals: &Mutex<RustTotals>,
    ) -> Result<(), String> {
        programs.sort_by_key(|program| {
            Reverse(fs::metadata(&program.file).map_or(0, |file| file.len()))
        });
        let runs = [true, false].into_iter().flat_map(|is_short| {
            programs.iter().map(move |program| {
                let tests = program
                    .tests
                    .iter()
                    .filter(|(tier, _)| (*tier == Tier::Short) == is_short);
                (
                    program,
                    Vec::from_iter(tests.map(|(_, test)| test.as_str())),
                )
            })
        });
        let waiting = Mutex::new(runs.filter(|(_, tests)| !tests.is_empty()));
        let (next, admission) = (
            || waiting.lock().expect("no panic").next(),
            CaseAdmission::new(1),
        );
        thread::scope(|scope| {
            for _ in 0..cores() {
                scope.spawn(|| {
                    let run_next = || {
                        next()
                            .map(|(program, tests)| self.run_tests(phase, program, &tests, totals))
                    };
                    while admission.run(run_next).is_some() {}
                });
            }
        });
        let passed = self.options.passed.names();
        for TestProgram { target, tests, .. } in
            programs.iter().filter(|_| self.options.filter.is_none())
        {
            if target.has_examples() {
                phase.show(
                    "cargo",
                    &["test", "--quiet", "--doc", "--package", &target.package],
                )?;
            }
            if tests
                .iter()
                .all(|(_, test)| passed.contains(&format!("{} {test}", target.name())))
            {
                self.options
                    .passed
                    .add(&whole_name(target, self.options.tier));
            }
        }
        match totals.lock().expect("no panic").failed.len() {
            0 => Ok(()),
            failed => Err(format!("{failed} failed")),
        }
    }

    fn run_tests(
        &self,
        phase: &TestPhase,
        program: &TestProgram,
        tests: &[&str],
        totals: &Mutex<RustTotals>,
    ) {
        let (name, mut lines) = (program.target.name(), Vec::new());
        let outcome = phase.measure(self.command(phase, program).args(tests), |line| {
            lines.push(line.to_owned())
        });
        let count = tests.len();
        let outcome =
            outcome.map(|cpu| println!("{name}: {count} tests, CPU {:.1} s", cpu.as_secs_f64()));
        let passed = totals
            .lock()
            .expect("no panic")
            .count(&name, tests, &lines, outcome);
        for test in passed {
            self.options.passed.add(&format!("{name} {test}"));
        }
    }

    fn command(&self, phase: &TestPhase, program: &TestProgram) -> Command {
        let mut command = phase.command(&program.file);
        // The runner reports the time of each test only with its unstable options.
        command.args(["-Zunstable-options", "--report-time", "--exact"]);
        command.env("RUSTC_BOOTSTRAP", "1");
        if program.target.name() == rust_tiers::OPERATOR {
            // These tests mostly wait for their servers.
            command.arg(format!("--test-threads={}", 2 * cores()));
        }
        command
            .env("CARGO_MANIFEST_DIR", &program.home)
            .current_dir(&program.home);
        command.envs((self.options.tier >= Tier::All).then_some(("TROIKA_ALL_SEEDS", "1")));
        let threads = self.options.io_threads.variable();
        command.envs(threads.map(|(_, count)| (support::io_threads::VARIABLE, count)));
        command
    }
}

fn cores() -> usize {
    thread::available_parallelism().map_or(2, usize::from)
}

/// Stands for all tests that a program has in a tier, so that a resumed run need not build it.
fn whole_name(target: &CargoTarget, tier: Tier) -> String {
    format!("{} {}", target.name(), tier.flag())
}

impl<'a> TestProgram<'a> {
    /// From cargo's message about something that it has built.
    fn new(message: &Value, targets: &'a [CargoTarget]) -> Option<TestProgram<'a>> {
        let source = Path::new(message["target"]["src_path"].as_str()?);
        let program = TestProgram {
            target: targets.iter().find(|target| target.source == source)?,
            file: message["executable"].as_str()?.into(),
            home: Path::new(message["manifest_path"].as_str()?)
                .parent()?
                .into(),
            tests: Vec::new(),
        };
        (message["profile"]["test"] == true).then_some(program)
    }
}

impl RustTotals {
    /// Counts the output of one program, and returns those of `tests` that have passed. If it has failed, shows all
    /// lines but those of passed tests.
    fn count<'t>(
        &mut self,
        program: &str,
        tests: &[&'t str],
        lines: &[String],
        outcome: Result<(), String>,
    ) -> Vec<&'t str> {
        let lines = lines.iter().map(String::as_str);
        let others = Vec::from_iter(lines.clone().filter(|line| !self.times.read_rust(line)));
        let mut passed = tests.to_vec();
        if outcome.is_err()
            || !others
                .iter()
                .any(|line| line.starts_with("test result: ok"))
        {
            println!(
                "{}\n{}",
                others.join("\n"),
                outcome.err().unwrap_or_default()
            );
            // The runner ends with a list of the failed tests, unless it has crashed.
            let list = Vec::from_iter(
                others
                    .iter()
                    .skip_while(|line| **line != "failures:")
                    .map(|line| line.trim()),
            );
            let failed = Vec::from_iter(passed.extract_if(.., |test| list.contains(test)));
            self.failed
                .extend(failed.iter().map(|test| format!("{program} {test}")));
            if failed.is_empty() {
                self.failed.push(program.into());
                passed.clear();
            }
        }
        // The runner takes a test that cannot run for passed.
        let prevented =
            Vec::from_iter(lines.filter_map(|line| prevented_test(line)?.split(": ").next()));
        passed.retain(|test| !prevented.iter().any(|name| test.ends_with(name)));
        self.passed += passed.len();
        passed
    }
}

#[cfg(test)]
mod tests {
    use super::RustTotals;

    fn check(output: &str, outcome: Result<(), String>, passed: &[&str], failed: &[&str]) {
        let (mut totals, lines) = (
            RustTotals::default(),
            Vec::from_iter(output.lines().map(String::from)),
        );
        assert_eq!(
            totals.count("it", &["a", "disk::fills"], &lines, outcome),
            passed
        );
        assert_eq!(totals.passed, passed.len());
        assert_eq!(totals.failed, failed);
    }

    #[test]
    fn failures_are_read_from_the_runner() {
        let output = "failures:\n\n---- a stdout ----\n\nfailures:\n    a\n\ntest result: FAILED.";
        check(
            output,
            Err("status 101".into()),
            &["disk::fills"],
            &["it a"],
        );
    }

    #[test]
    fn a_test_that_cannot_run_has_not_passed() {
        check(
            "CANNOT RUN disk::fills: no mounts; permit them\ntest result: ok.",
            Ok(()),
            &["a"],
            &[],
        );
    }

    #[test]
    fn a_crash_or_an_early_exit_is_a_failure() {
        check("running 2 tests", Err("SIGABRT".into()), &[], &["it"]);
        check("running 2 tests", Ok(()), &[], &["it"]);
    }
}
